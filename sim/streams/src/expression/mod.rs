//! Scalar SQL expressions and their evaluation.
//!
//! As in ksqlDB, an expression can fail, for example by a division by zero or by arithmetic with null. That makes its whole
//! column null, and its condition false. A failure inside a cast, a constructor, or a function that is the argument of
//! another one only makes that part null.

mod operators;

use std::cmp::Ordering;

use crate::functions::{Arguments, Function};
use crate::types::Type;
use crate::value::{Key, Value};

/// The most bytes or elements of a computed value, above which its expression fails. Source: this project's choice.
pub(crate) const MAX_LENGTH: i64 = 1 << 20;

/// A type-checked expression with resolved column names.
#[derive(Debug, Clone, PartialEq)]
pub enum Expr {
    Literal(Value),
    /// The field of the row at this index.
    Column(usize),
    /// In a grouped query: the result of the aggregate at this index.
    Aggregate(usize),
    /// The record's key, or one column of a multi-column key.
    Key(Option<usize>),
    WindowStart,
    WindowEnd,
    /// A parameter of the enclosing lambdas, counted from the outermost.
    Variable(usize),
    Call(Box<Call>),
}

/// An operator with its arguments.
#[derive(Debug, Clone, PartialEq)]
pub struct Call {
    pub operator: Operator,
    pub arguments: Vec<Expr>,
    /// The type of each argument.
    pub types: Vec<Type>,
    pub result: Type,
}

/// What a [`Call`] computes from its arguments.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Operator {
    /// One of `+`, `-`, `*`, `/` and `%`.
    Arithmetic(char),
    /// A comparison, which is true for either of these results.
    Compare([Ordering; 2]),
    Between,
    In,
    /// `LIKE`, with its escape character.
    Like(Option<char>),
    IsNull,
    IsDistinct,
    Not,
    And,
    Or,
    /// Pairs of a condition and its result, followed by the result of `ELSE`.
    Case,
    Cast,
    /// An element of an array, or a value of a map.
    Subscript,
    /// The field of a struct at this index.
    Field(usize),
    /// The constructor of an array or of a struct.
    Row,
    /// The constructor of a map, from alternating keys and values.
    Map,
    /// The only argument, or null if it fails.
    OrNull,
    /// The body of a lambda, which the function that receives it evaluates.
    Lambda,
    Function(&'static Function),
}

/// What the names in an expression refer to.
#[derive(Clone, Copy)]
pub(crate) struct Bindings<'a> {
    pub key: &'a Key,
    pub row: &'a Value,
    pub variables: &'a [Value],
}

impl Expr {
    /// Evaluates the expression for one record. The result is null if it fails.
    pub fn eval(&self, key: &Key, row: &Value) -> Value {
        self.try_eval(Bindings { key, row, variables: &[] }).unwrap_or_default()
    }

    pub(crate) fn try_eval(&self, bindings: Bindings<'_>) -> Option<Value> {
        let Bindings { key, row, variables } = bindings;
        Some(match self {
            Expr::Literal(value) => value.clone(),
            Expr::Column(n) | Expr::Aggregate(n) => row.field(*n),
            Expr::Key(part) => part.map_or_else(|| key.value.clone(), |n| key.value.field(n)),
            Expr::WindowStart => key.window.map(|(start, _)| start).into(),
            Expr::WindowEnd => key.window.map(|(_, end)| end).into(),
            Expr::Variable(n) => variables[*n].clone(),
            Expr::Call(call) => call.eval(bindings).filter(|value| length(value) as i64 <= MAX_LENGTH)?,
        })
    }

    /// Returns whether the row is not null and the expression is true for it.
    pub fn is_true(&self, key: &Key, row: &Value) -> bool {
        !row.is_null() && self.eval(key, row) == Value::Bool(true)
    }

    /// Visits the expression and its subexpressions in pre-order.
    pub(crate) fn walk(&mut self, visit: &mut impl FnMut(&mut Expr)) {
        visit(self);
        if let Expr::Call(call) = self {
            for argument in &mut call.arguments {
                argument.walk(visit);
            }
        }
    }

    /// Returns the indices of the row's fields that the expression reads.
    pub(crate) fn columns(&self) -> Vec<usize> {
        match self {
            Expr::Column(n) => vec![*n],
            Expr::Call(call) => call.arguments.iter().flat_map(Expr::columns).collect(),
            _ => Vec::new(),
        }
    }
}

impl Call {
    fn eval(&self, bindings: Bindings<'_>) -> Option<Value> {
        let argument = |n: usize| self.arguments[n].try_eval(bindings);
        let condition = |n| if let Value::Bool(truth) = argument(n)? { Some(truth) } else { None };
        let or_null = |n| argument(n).unwrap_or_default();
        let count = self.arguments.len();
        Some(match self.operator {
            Operator::Not => (!condition(0)?).into(),
            Operator::And => (condition(0)? && condition(1)?).into(),
            Operator::Or => (condition(0)? || condition(1)?).into(),
            Operator::Case => {
                for n in (1..count).step_by(2) {
                    if condition(n - 1)? {
                        return argument(n);
                    }
                }
                argument(count - 1)?
            }
            Operator::Cast => crate::cast::cast(&or_null(0), &self.types[0], &self.result).into(),
            Operator::Row => Value::row((0..count).map(or_null)),
            Operator::Map => Value::map((1..count).step_by(2).map(|n| (or_null(n - 1), or_null(n)))),
            Operator::OrNull => or_null(0),
            Operator::Lambda => Value::Null,
            _ => {
                let values = (0..count).map(argument).collect::<Option<Vec<_>>>()?;
                match self.operator {
                    Operator::Function(function) => {
                        function.call(&Arguments { values, call: self, bindings })?
                    }
                    _ => operators::apply(self, &values)?,
                }
            }
        })
    }
}

fn length(value: &Value) -> usize {
    match value {
        Value::Text(text) => text.len(),
        Value::Bytes(bytes) => bytes.len(),
        other => other.fields().len(),
    }
}
