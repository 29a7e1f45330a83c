//! The logical form of a SQL script: what it computes, independently of how.

use std::cmp::Ordering::Equal;
use std::collections::BTreeMap;

use crate::expression::{Expr, Operator};
use crate::format::Schema;
use crate::types::{Column, Type};
use crate::value::{Key, Millis, Position, Record, Value};

/// All statements of an application. Queries refer to relations by their index in `relations`, and are
/// connected only through topics.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Script {
    pub relations: Vec<Relation>,
    pub queries: Vec<Query>,
    pub pulls: Vec<PullQuery>,
    /// Sentences about what the script names but is not simulated.
    pub notes: Vec<String>,
}

impl Script {
    /// Returns the relation with this name, which is to be a global table (KIP-99).
    ///
    /// # Errors
    ///
    /// Returns why it cannot be one.
    pub fn global_table(&self, name: &str) -> Result<usize, String> {
        let found = self
            .relations
            .iter()
            .position(|relation| relation.name.eq_ignore_ascii_case(name) && relation.is_table);
        let table = found.ok_or_else(|| format!("the script has no table named {name}"))?;
        let readers = || self.queries.iter().filter(|query| query.inputs().any(|input| input == table));
        if self.queries.iter().any(|query| query.into == table) {
            Err(format!("{name} is the result of a query"))
        } else if let Some(query) = readers().find(|query| self.relations[query.from].is_table) {
            Err(format!("{} reads {name} without joining a stream with it", self.relations[query.into].name))
        } else if readers().next().is_none() {
            Err(format!("no query joins a stream with {name}"))
        } else {
            Ok(table)
        }
    }
}

/// A stream or a table: a topic with a schema.
#[derive(Debug, Clone, PartialEq)]
pub struct Relation {
    /// The name as it is written.
    pub name: String,
    /// The name by which statements refer to the relation, which is in upper case unless it was quoted.
    pub identifier: String,
    pub topic: String,
    pub is_table: bool,
    pub schema: Schema,
    /// The declared partition count (`PARTITIONS`), if any.
    pub partitions: Option<u32>,
    /// The declared replication factor (`REPLICAS`), if any.
    pub replicas: Option<u32>,
    /// The byte range of the relation's name in the script.
    pub span: std::ops::Range<usize>,
}

/// A persistent query. Its clauses apply in the order of the fields, to rows in the form of
/// [`Schema::widen`].
#[derive(Debug, Clone, PartialEq)]
pub struct Query {
    pub from: usize,
    /// The joins. The left side of each is the result of the earlier ones.
    pub joins: Vec<Join>,
    /// The `WHERE` condition.
    pub filter: Option<Expr>,
    /// The key expressions of `GROUP BY` or `PARTITION BY`. `None` if the records already have the required
    /// key.
    pub new_key: Option<Vec<Expr>>,
    pub grouping: Option<Grouping>,
    /// The arrays of `EXPLODE`, allowed only on a stream without grouping.
    pub explode: Vec<Expr>,
    /// The value columns of the result.
    pub select: Vec<Expr>,
    pub into: usize,
}

impl Query {
    /// Returns the relations that the query reads.
    pub fn inputs(&self) -> impl Iterator<Item = usize> {
        [self.from].into_iter().chain(self.joins.iter().map(|join| join.with))
    }
}

/// One join of a query. Each two-element array holds the left side's value, then the right side's.
#[derive(Debug, Clone, PartialEq)]
pub struct Join {
    /// The index of the right-hand relation.
    pub with: usize,
    /// The join expression over each side's row, or `None` to join on that side's key. On a left table, an
    /// expression is a foreign key (KIP-213).
    pub on: [Option<Expr>; 2],
    /// Whether each side's rows are also emitted without a match.
    pub is_outer: [bool; 2],
    /// The number of fields in each side's rows.
    pub widths: [usize; 2],
    /// The join window. It is set exactly for stream-stream joins.
    pub within: Option<JoinWindow>,
}

/// The window of a stream-stream join (`JoinWindows`): the right record is at most `before` earlier and at
/// most `after` later than the left one.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct JoinWindow {
    pub before: Millis,
    pub after: Millis,
    pub grace: Millis,
    /// Whether an unmatched record is emitted immediately, although a match may still arrive. This is the
    /// behaviour without `GRACE PERIOD` (before KIP-633).
    pub is_eager: bool,
}

/// The aggregation of a query (`GROUP BY`). A group's row holds the results of its aggregates.
#[derive(Debug, Clone, PartialEq)]
pub struct Grouping {
    /// The aggregate functions with their arguments. The first is always `COUNT(*)`, the number of records
    /// that have contributed.
    pub aggregates: Vec<(Aggregate, Expr)>,
    pub windows: Option<Windows>,
    /// The grace period: how long after its end a window still accepts records.
    pub grace: Millis,
    /// `RETENTION`: how long after its start a window stays in the store. It matters only for final results.
    pub retention: Millis,
    /// Whether only each window's final result is emitted (`EMIT FINAL`).
    pub is_final: bool,
    pub having: Option<Expr>,
}

/// What a group keeps of the values of one expression. Nulls are ignored unless a variant says otherwise.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Aggregate {
    Count,
    Sum,
    Min,
    Max,
    Earliest {
        keeps_nulls: bool,
    },
    Latest {
        keeps_nulls: bool,
    },
    /// An array of the values, in the order of their arrival.
    List {
        limit: Limit,
        keeps_nulls: bool,
    },
    /// An array of the distinct values, including null, in the order of their first arrival.
    Set,
    /// An array of the highest values in descending order. Structs are ordered by their first field, and then by their arrival.
    Top {
        count: usize,
        is_distinct: bool,
    },
    /// A map from each value, including null, to how often it occurs.
    Histogram,
}

/// The values that an [`Aggregate::List`] keeps.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Limit {
    None,
    First(usize),
    Last(usize),
}

/// The window type of an aggregation.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Windows {
    /// Hopping windows, which are tumbling if `advance` equals `size`.
    Hopping {
        size: Millis,
        advance: Millis,
    },
    /// Sliding windows: one for each set of records that are at most `size` apart (KIP-450). Differs from
    /// ksqlDB, which lacks them.
    Sliding {
        size: Millis,
    },
    Session {
        gap: Millis,
    },
}

/// A pull query: a `SELECT` without `EMIT`, which reads a table's current contents.
#[derive(Debug, Clone, PartialEq)]
pub struct PullQuery {
    /// The query's source text.
    pub text: String,
    pub from: usize,
    pub filter: Option<Expr>,
    pub columns: Vec<Column>,
    pub select: Vec<Expr>,
}

impl PullQuery {
    /// Evaluates the query on the table that results from `changes`, and returns the rows in key order.
    pub fn evaluate(&self, script: &Script, changes: impl IntoIterator<Item = Record>) -> Vec<Value> {
        let schema = &script.relations[self.from].schema;
        let rows = table(changes.into_iter().map(|record| schema.widen(record, Position::default())));
        let rows = rows
            .iter()
            .filter(|(key, row)| self.filter.as_ref().is_none_or(|filter| filter.is_true(key, row)));
        rows.map(|(key, row)| Value::row(self.select.iter().map(|column| column.eval(key, row)))).collect()
    }

    /// Returns the only key that the query can select, if its condition compares the only key column with a literal.
    /// Any other query scans all partitions.
    pub fn key(&self, script: &Script) -> Option<Value> {
        let [column] = &script.relations[self.from].schema.keys[..] else { return None };
        let mut conditions: Vec<_> = self.filter.iter().collect();
        while let Some(condition) = conditions.pop() {
            let Expr::Call(call) = condition else { continue };
            match (call.operator, &call.arguments[..], &column.kind) {
                (Operator::And, both, _) => conditions.extend(both),
                (
                    Operator::Compare([Equal, Equal]),
                    [Expr::Column(0), Expr::Literal(key)] | [Expr::Literal(key), Expr::Column(0)],
                    kind,
                ) if matches!(
                    (key, kind),
                    (Value::Text(_), Type::String) | (Value::Int(_), Type::Int | Type::Bigint)
                ) =>
                {
                    return Some(key.clone());
                }
                _ => {}
            }
        }
        None
    }
}

/// Returns the table that results from applying these changes in order.
pub fn table(changes: impl IntoIterator<Item = Record>) -> BTreeMap<Key, Value> {
    let mut rows = BTreeMap::new();
    rows.extend(changes.into_iter().map(|record| (record.key, record.value)));
    rows.retain(|key, row| !key.value.is_null() && !row.is_null());
    rows
}
