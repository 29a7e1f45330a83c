//! The logical form of a SQL script: what it computes, independently of how.

use std::collections::BTreeMap;

use crate::expression::{Expr, project};
use crate::format::Schema;
use crate::types::Column;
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

impl Join {
    /// Concatenates the left and right rows, with nulls for a missing side. Returns null if the join type
    /// requires the missing side.
    pub fn row(&self, rows: [&Value; 2]) -> Value {
        let is_kept =
            |side: usize| !rows[side].is_null() && (self.is_outer[side] || !rows[1 - side].is_null());
        let fields = |side: usize| (0..self.widths[side]).map(move |n| rows[side].field(n));
        if is_kept(0) || is_kept(1) { Value::row(fields(0).chain(fields(1))) } else { Value::Null }
    }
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
        let rows =
            rows.iter().filter(|(key, row)| self.filter.as_ref().is_none_or(|one| one.is_true(key, row)));
        rows.map(|(key, row)| project(&self.select, key, row)).collect()
    }
}

/// Returns the table that results from applying these changes in order.
pub fn table(changes: impl IntoIterator<Item = Record>) -> BTreeMap<Key, Value> {
    let mut rows = BTreeMap::new();
    rows.extend(changes.into_iter().map(|record| (record.key, record.value)));
    rows.retain(|key, row| !key.value.is_null() && !row.is_null());
    rows
}
