//! What a script means, without a word on how it is computed.

use std::collections::BTreeMap;

use crate::expression::{Expr, project};
use crate::format::Schema;
use crate::value::{Key, Millis, Record, Value};

/// All statements of an application. Queries name relations by their place here, and meet only in topics.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Script {
    pub relations: Vec<Relation>,
    pub queries: Vec<Query>,
    pub pulls: Vec<Pull>,
}

/// A stream or a table: a topic with a schema.
#[derive(Debug, Clone, PartialEq)]
pub struct Relation {
    pub name: String,
    pub topic: String,
    pub is_table: bool,
    pub schema: Schema,
    /// `PARTITIONS`.
    pub partitions: Option<u32>,
    /// `REPLICAS`.
    pub replicas: Option<u32>,
    /// Where its name stands in the script, in bytes.
    pub span: std::ops::Range<usize>,
}

/// A query that runs for good. Its parts take effect in this order; rows are those of [`Schema::widen`].
#[derive(Debug, Clone, PartialEq)]
pub struct Query {
    pub from: usize,
    pub join: Option<Join>,
    /// `WHERE`.
    pub filter: Option<Expr>,
    /// `GROUP BY` or `PARTITION BY`, unless records have that key already.
    pub new_key: Option<Vec<Expr>>,
    pub grouping: Option<Grouping>,
    /// The argument of `EXPLODE`; only of a stream, without join or grouping.
    pub explode: Option<Expr>,
    /// The value columns of the result.
    pub select: Vec<Expr>,
    pub into: usize,
}

/// Pairs of values are left, then right.
#[derive(Debug, Clone, PartialEq)]
pub struct Join {
    /// The right relation.
    pub with: usize,
    /// What must be equal, over the row of each side; `None`: its key. On a left table it is a foreign key (KIP-213).
    pub on: [Option<Expr>; 2],
    /// Rows of this side come out without a partner too.
    pub is_outer: [bool; 2],
    /// How many fields the rows have.
    pub widths: [usize; 2],
    /// Only, and always, between two streams.
    pub within: Option<Within>,
}

impl Join {
    /// Two rows as one, with nulls for one that is absent; no row if the join wants that one.
    pub fn row(&self, rows: [&Value; 2]) -> Value {
        let is_kept =
            |side: usize| !rows[side].is_null() && (self.is_outer[side] || !rows[1 - side].is_null());
        let fields = |side: usize| (0..self.widths[side]).map(move |n| rows[side].field(n));
        if is_kept(0) || is_kept(1) { Value::row(fields(0).chain(fields(1))) } else { Value::Null }
    }
}

/// `JoinWindows`: the right record is at most `before` earlier and `after` later than the left one.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Within {
    pub before: Millis,
    pub after: Millis,
    pub grace: Millis,
    /// Without `GRACE PERIOD` a record without a partner comes out at once, though one may follow (before KIP-633).
    pub is_eager: bool,
}

/// An aggregation. The row of a group has the results of its aggregates.
#[derive(Debug, Clone, PartialEq)]
pub struct Grouping {
    /// With their arguments. The first is always `COUNT(*)`: how many records have contributed.
    pub aggregates: Vec<(Aggregate, Expr)>,
    pub windows: Option<Windows>,
    /// How long after its end a window takes records.
    pub grace: Millis,
    /// `EMIT FINAL`.
    pub is_final: bool,
    pub having: Option<Expr>,
}

/// An aggregate function. All pass over nulls.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Aggregate {
    Count,
    Sum,
    Min,
    Max,
    Earliest,
    Latest,
}

/// How time is cut.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Windows {
    /// Tumbling if they advance by their size.
    Hopping {
        size: Millis,
        advance: Millis,
    },
    /// One for each set of records that are at most `size` apart (KIP-450). Differs from ksqlDB, which lacks them.
    Sliding {
        size: Millis,
    },
    Session {
        gap: Millis,
    },
}

/// `SELECT` without `EMIT`: asks a table as it stands.
#[derive(Debug, Clone, PartialEq)]
pub struct Pull {
    /// As it was written.
    pub text: String,
    pub from: usize,
    pub filter: Option<Expr>,
    pub names: Vec<String>,
    pub select: Vec<Expr>,
}

impl Pull {
    /// Its rows in the order of their keys, after these changes of its table.
    pub fn answer(&self, script: &Script, changes: impl IntoIterator<Item = Record>) -> Vec<Value> {
        let schema = &script.relations[self.from].schema;
        let rows = table(changes.into_iter().map(|record| schema.widen(record)));
        let rows =
            rows.iter().filter(|(key, row)| self.filter.as_ref().is_none_or(|one| one.holds(key, row)));
        rows.map(|(key, row)| project(&self.select, key, row)).collect()
    }
}

/// The rows that are left after these changes.
pub fn table(changes: impl IntoIterator<Item = Record>) -> BTreeMap<Key, Value> {
    let mut rows = BTreeMap::new();
    rows.extend(changes.into_iter().map(|record| (record.key, record.value)));
    rows.retain(|key, row| !key.value.is_null() && !row.is_null());
    rows
}
