//! The functions of ksqlDB. Each is one row of a table, from which `docs/reference/sql-functions.md` is generated.
//!
//! | file | functions of |
//! |---|---|
//! | `numbers.rs` | numbers |
//! | `strings.rs` | strings and bytes |
//! | `patterns.rs` | regular expressions and URLs |
//! | `json.rs` | JSON text |
//! | `times.rs` | dates and times |
//! | `collections.rs` | arrays and maps, and nulls |
//! | `aggregates.rs` | groups |

/// Defines `FUNCTIONS`. A row has the name, the signatures, the description and the result, in which `?` ends the call
/// with null if an argument is null, and makes it fail otherwise.
macro_rules! functions {
    ($($name:literal $signatures:literal $description:literal |$arguments:pat_param| $result:expr;)+) => {
        pub(super) static FUNCTIONS: &[super::Function] = &[$(super::Function {
            header: super::Header { name: $name, signatures: $signatures, description: $description },
            eval: |$arguments| Some(crate::value::Value::from($result)),
        }),+];
    };
}

pub(crate) mod aggregates;
mod collections;
mod json;
mod numbers;
mod patterns;
mod strings;
mod times;

use crate::expression::{Bindings, Call, Expr, MAX_LENGTH};
use crate::types::Type;
use crate::value::Value;

static SECTIONS: [(&str, &[Function]); 6] = [
    ("Numbers", numbers::FUNCTIONS),
    ("Strings and bytes", strings::FUNCTIONS),
    ("Regular expressions and URLs", patterns::FUNCTIONS),
    ("JSON", json::FUNCTIONS),
    ("Dates and times", times::FUNCTIONS),
    ("Arrays, maps and nulls", collections::FUNCTIONS),
];

/// The name, the signatures and the description of a function.
#[derive(Debug)]
pub struct Header {
    pub name: &'static str,
    /// The parameters and the result of each overload, in the notation of the reference page.
    pub signatures: &'static str,
    pub description: &'static str,
}

/// A function of the values of one row.
#[derive(Debug)]
pub struct Function {
    pub header: Header,
    eval: fn(&Arguments<'_>) -> Option<Value>,
}

impl PartialEq for Function {
    fn eq(&self, other: &Function) -> bool {
        self.header.name == other.header.name
    }
}

impl Function {
    /// The functions whose array gives one row for each of its elements.
    pub(crate) const EXPLODING: [&str; 2] = ["EXPLODE", "CUBE_EXPLODE"];

    pub(crate) fn all() -> impl Iterator<Item = &'static Function> {
        SECTIONS.iter().flat_map(|(_, functions)| *functions)
    }

    /// Returns the result, or `None` if the call fails.
    pub(crate) fn call(&self, arguments: &Arguments<'_>) -> Option<Value> {
        let is_null = |n: usize| arguments[n].is_null() && arguments.lambda(n).is_none();
        (self.eval)(arguments).or_else(|| (0..arguments.len()).any(is_null).then_some(Value::Null))
    }
}

/// Returns the titles of the reference page's sections, each with its functions.
pub fn sections() -> Vec<(&'static str, Vec<&'static Header>)> {
    let scalar =
        SECTIONS.iter().map(|(title, all)| (*title, all.iter().map(|function| &function.header).collect()));
    scalar
        .chain([("Aggregates", aggregates::AGGREGATES.iter().map(|aggregate| &aggregate.header).collect())])
        .collect()
}

/// The arguments of one call. Each accessor returns `None` for null.
pub(crate) struct Arguments<'a> {
    pub values: Vec<Value>,
    pub call: &'a Call,
    pub bindings: Bindings<'a>,
}

impl std::ops::Deref for Arguments<'_> {
    type Target = [Value];

    fn deref(&self) -> &[Value] {
        &self.values
    }
}

impl Arguments<'_> {
    fn text(&self, n: usize) -> Option<&str> {
        self[n].text()
    }

    fn int(&self, n: usize) -> Option<i64> {
        self[n].int()
    }

    fn number(&self, n: usize) -> Option<f64> {
        self[n].number()
    }

    /// Returns an optional string, or `default` if it was left out.
    fn text_or<'a>(&'a self, n: usize, default: &'a str) -> Option<&'a str> {
        self.get(n).map_or(Some(default), Value::text)
    }

    /// Returns an optional integer, or `default` if it was left out.
    fn int_or(&self, n: usize, default: i64) -> Option<i64> {
        self.get(n).map_or(Some(default), Value::int)
    }

    /// Returns the third argument as the replacement of this many matches, unless the result would be too long.
    fn replacement(&self, matches: usize) -> Option<&str> {
        self.text(2).filter(|text| (text.len() as i64).saturating_mul(matches as i64) <= MAX_LENGTH)
    }

    fn bytes(&self, n: usize) -> Option<&[u8]> {
        if let Value::Bytes(bytes) = &self[n] { Some(bytes) } else { None }
    }

    /// Returns the elements of an array, or the entries of a map.
    fn items(&self, n: usize) -> Option<&[Value]> {
        if let Value::Row(items) = &self[n] { Some(items) } else { None }
    }

    /// Returns the arguments from this one on that are not null.
    fn known(&self, from: usize) -> impl Iterator<Item = Value> {
        self[from..].iter().filter(|argument| !argument.is_null()).cloned()
    }

    fn kind(&self, n: usize) -> &Type {
        &self.call.types[n]
    }

    fn lambda(&self, n: usize) -> Option<&Expr> {
        let Expr::Call(call) = &self.call.arguments[n] else { return None };
        if call.operator == crate::expression::Operator::Lambda { Some(&call.arguments[0]) } else { None }
    }

    /// Calls the lambda that is this argument.
    fn apply(&self, n: usize, parameters: &[Value]) -> Option<Value> {
        let variables = &[self.bindings.variables, parameters].concat();
        self.lambda(n)?.try_eval(Bindings { variables, ..self.bindings })
    }
}
