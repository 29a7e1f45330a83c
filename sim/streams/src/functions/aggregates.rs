//! The aggregate functions.

use super::Header;
use crate::query::{Aggregate, Limit};
use crate::value::Value;

/// An aggregate function of SQL.
pub(crate) struct AggregateFunction {
    pub header: Header,
    pub definition: Definition,
}

/// How an aggregate function is computed.
pub(crate) enum Definition {
    /// As one aggregate of its first argument, given the values of the further arguments. Those must be literals, and `None`
    /// means that they are invalid.
    Stored(fn(&[Value]) -> Option<Aggregate>),
    /// As an expression of other aggregates, in which `X` and `Y` are the arguments.
    Derived(&'static str),
}

use Definition::{Derived, Stored};

macro_rules! aggregates {
    ($($name:literal $signatures:literal $description:literal $definition:expr;)+) => {
        pub(crate) static AGGREGATES: &[AggregateFunction] = &[$(AggregateFunction {
            header: Header { name: $name, signatures: $signatures, description: $description },
            definition: $definition,
        }),+];
    };
}

aggregates! {
    "ATTR" "(T) T" "The value that all rows have, or null if they differ."
        Derived("CASE WHEN ARRAY_LENGTH(ARRAY_DISTINCT(COLLECT_LIST(X))) = 1 THEN COLLECT_LIST(X)[1] END");
    "AVG" "(INT) DOUBLE | (BIGINT) DOUBLE | (DOUBLE) DOUBLE" "The mean, or 0 if all values are null."
        Derived("CAST(SUM(X) AS DOUBLE) / GREATEST(COUNT(X), CAST(1 AS BIGINT))");
    "COLLECT_LIST" "(T) ARRAY<T>" "All values, including nulls." Stored(|_| Some(Aggregate::List { limit: Limit::None, keeps_nulls: true }));
    "COLLECT_SET" "(T) ARRAY<T>" "The distinct values, including null. Not for tables." Stored(|_| Some(Aggregate::Set));
    "COUNT" "(ANY?) BIGINT" "The number of values, or with `*` of rows." Stored(|_| Some(Aggregate::Count));
    "COUNT_DISTINCT" "(T) BIGINT" "The number of distinct values. Not for tables. Differs from ksqlDB, which estimates it."
        Derived("CAST(ARRAY_LENGTH(ARRAY_REMOVE(COLLECT_SET(X), NULL)) AS BIGINT)");
    "EARLIEST_BY_OFFSET" "(T, BOOLEAN?) T | (T, INT, BOOLEAN?) ARRAY<T>"
        "The first value, or a number of them. With `false`, nulls count. Not for tables or sessions."
        Stored(|options| by_offset(options, Limit::First, Aggregate::Earliest { keeps_nulls: keeps_nulls(options) }));
    "HISTOGRAM" "(STRING) MAP<STRING, BIGINT>" "How often each value occurs. Differs from ksqlDB, which keeps 1,000 values." Stored(|_| Some(Aggregate::Histogram));
    "LATEST_BY_OFFSET" "(T, BOOLEAN?) T | (T, INT, BOOLEAN?) ARRAY<T>"
        "The last value, or a number of them. With `false`, nulls count. Not for tables or sessions."
        Stored(|options| by_offset(options, Limit::Last, Aggregate::Latest { keeps_nulls: keeps_nulls(options) }));
    "MAX" "(P) P" "The highest value. Not for tables." Stored(|_| Some(Aggregate::Max));
    "MIN" "(P) P" "The lowest value. Not for tables." Stored(|_| Some(Aggregate::Min));
    "SUM" "(N) N" "The sum, or 0 if all values are null." Stored(|_| Some(Aggregate::Sum));
    "TOPK" "(P, ANY..., INT) ARRAY<P>"
        "A number of highest values. With further columns, each is a struct of `sort_col`, `col0` and so on, and sessions are not supported. Not for tables."
        Stored(|options| Some(Aggregate::Top { count: count(options)?, is_distinct: false }));
    "TOPKDISTINCT" "(P, INT) ARRAY<P>" "A number of highest distinct values. Not for tables."
        Stored(|options| Some(Aggregate::Top { count: count(options)?, is_distinct: true }));
}

fn count(options: &[Value]) -> Option<usize> {
    usize::try_from(options.first()?.int()?).ok().filter(|count| *count > 0)
}

fn keeps_nulls(options: &[Value]) -> bool {
    options.contains(&Value::Bool(false))
}

/// Returns a list with this limit if the options have a count, and else `single`.
fn by_offset(options: &[Value], limit: fn(usize) -> Limit, single: Aggregate) -> Option<Aggregate> {
    match options.first() {
        Some(Value::Int(_)) => {
            Some(Aggregate::List { limit: limit(count(options)?), keeps_nulls: keeps_nulls(options) })
        }
        _ => Some(single),
    }
}
