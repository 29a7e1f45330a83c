//! Scalar SQL expressions. Operators are treated as functions, and each is one row of [`FUNCTIONS`]. As in
//! ksqlDB, an undefined result (division by zero, an invalid cast) is null, a comparison with null is false,
//! and integers wrap on overflow.

use crate::value::{Key, Record, Type, Value};

/// A type-checked expression with resolved column names.
#[derive(Debug, Clone, PartialEq)]
pub enum Expr {
    Literal(Value),
    /// The field of the row at this index.
    Column(usize),
    /// In a grouped query: the result of the aggregate at this index.
    Aggregate(usize),
    /// In a grouped query: the group's key, or one column of a multi-column key.
    Key(Option<usize>),
    WindowStart,
    WindowEnd,
    Cast(Box<Expr>, Type),
    Call(&'static Function, Vec<Expr>),
}

impl Expr {
    /// Evaluates the expression for one record.
    pub fn eval(&self, key: &Key, row: &Value) -> Value {
        match self {
            Expr::Literal(value) => value.clone(),
            Expr::Column(n) | Expr::Aggregate(n) => row.field(*n),
            Expr::Key(part) => part.map_or_else(|| key.value.clone(), |n| key.value.field(n)),
            Expr::WindowStart => key.window.map_or(Value::Null, |(start, _)| Value::Int(start)),
            Expr::WindowEnd => key.window.map_or(Value::Null, |(_, end)| Value::Int(end)),
            Expr::Cast(inner, to) => inner.eval(key, row).cast(*to).unwrap_or_default(),
            Expr::Call(function, arguments) => {
                let arguments: Vec<Value> = arguments.iter().map(|one| one.eval(key, row)).collect();
                (function.eval)(&arguments).unwrap_or_default()
            }
        }
    }

    /// Returns whether the row is not null and the expression is true for it.
    pub fn is_true(&self, key: &Key, row: &Value) -> bool {
        !row.is_null() && self.eval(key, row) == TRUE
    }
}

/// Evaluates the expressions into a new row. A null row gives null.
pub fn project(columns: &[Expr], key: &Key, row: &Value) -> Value {
    if row.is_null() { Value::Null } else { Value::row(columns.iter().map(|one| one.eval(key, row))) }
}

/// Returns one record for each element of an array, with the element appended as an extra field
/// (`flatMapValues`).
pub fn explode(array: &Expr, record: &Record) -> Vec<Record> {
    let elements = if record.value.is_null() { Value::Null } else { array.eval(&record.key, &record.value) };
    let with = |element| Value::row(record.value.fields().iter().chain([element]).cloned());
    elements.fields().iter().map(|element| Record { value: with(element), ..record.clone() }).collect()
}

/// Evaluates the expressions into a record key. The key is null if the row or any of the values is null.
pub fn key_of(columns: &[Expr], key: &Key, row: &Value) -> Value {
    match columns {
        [only] if !row.is_null() => only.eval(key, row),
        _ => Some(project(columns, key, row))
            .filter(|key| !key.fields().contains(&Value::Null))
            .unwrap_or_default(),
    }
}

/// The type of a function's parameter or result.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum ParamType {
    Is(Type),
    /// Any type, as long as all parameters and results declared this way have the same one. Integers mixed
    /// with doubles are converted to doubles.
    Same,
    /// Like [`ParamType::Same`], but the type must be numeric.
    Number,
    /// Any number of further arguments of the preceding parameter's type.
    More,
}

/// One overload of a scalar function or operator.
#[derive(Debug)]
pub struct Function {
    pub name: &'static str,
    pub takes: &'static [ParamType],
    pub gives: ParamType,
    eval: fn(&[Value]) -> Option<Value>,
}

impl PartialEq for Function {
    fn eq(&self, other: &Function) -> bool {
        (self.name, self.takes) == (other.name, other.takes)
    }
}

use ParamType::{More, Number, Same};
const TRUE: Value = Value::Bool(true);
const ARRAY: ParamType = ParamType::Is(Type::Array);
const BOOL: ParamType = ParamType::Is(Type::Boolean);
const DOUBLE: ParamType = ParamType::Is(Type::Double);
const INT: ParamType = ParamType::Is(Type::Bigint);
const TEXT: ParamType = ParamType::Is(Type::Varchar);

macro_rules! functions {
    ($($name:literal $takes:tt -> $gives:expr, $eval:expr;)+) => {
        /// All supported scalar functions and operators, as defined in ksqlDB's reference.
        pub static FUNCTIONS: &[Function] = &[$(Function { name: $name, takes: &$takes, gives: $gives, eval: $eval }),+];
    };
}

functions! {
    "+" [Number, Number] -> Same, |v| Some(add(&v[0], &v[1], 1));
    // As in Java, a null operand is concatenated as the text "null".
    "+" [TEXT, TEXT] -> TEXT, |v| text(format!("{}{}", v[0], v[1]));
    "+" [Number] -> Same, |v| Some(v[0].clone());
    "-" [Number, Number] -> Same, |v| Some(add(&v[0], &v[1], -1));
    "-" [Number] -> Same, |v| Some(add(&Value::Int(0), &v[0], -1));
    "*" [Number, Number] -> Same, |v| binary(v, |a, b| Some(a.wrapping_mul(b)), |a, b| a * b);
    "/" [Number, Number] -> Same, |v| binary(v, i64::checked_div, |a, b| a / b);
    "%" [Number, Number] -> Same, |v| binary(v, i64::checked_rem, |a, b| a % b);
    "=" [Same, Same] -> BOOL, |v| compared(v, v[0] == v[1]);
    "<>" [Same, Same] -> BOOL, |v| compared(v, v[0] != v[1]);
    "<" [Same, Same] -> BOOL, |v| compared(v, v[0] < v[1]);
    "<=" [Same, Same] -> BOOL, |v| compared(v, v[0] <= v[1]);
    ">" [Same, Same] -> BOOL, |v| compared(v, v[0] > v[1]);
    ">=" [Same, Same] -> BOOL, |v| compared(v, v[0] >= v[1]);
    "BETWEEN" [Same, Same, Same] -> BOOL, |v| compared(v, v[1] <= v[0] && v[0] <= v[2]);
    "IN" [Same, Same, More] -> BOOL, |v| compared(&v[..1], v[1..].contains(&v[0]));
    "LIKE" [TEXT, TEXT] -> BOOL, |v| Some(Value::Bool(is_like(v[0].text()?, v[1].text()?)));
    "IS NULL" [Same] -> BOOL, |v| Some(Value::Bool(v[0].is_null()));
    "IS DISTINCT FROM" [Same, Same] -> BOOL, |v| Some(Value::Bool(v[0] != v[1]));
    "AND" [BOOL, BOOL] -> BOOL, |v| Some(Value::Bool(v == [TRUE, TRUE]));
    "OR" [BOOL, BOOL] -> BOOL, |v| Some(Value::Bool(v.contains(&TRUE)));
    "NOT" [BOOL] -> BOOL, |v| compared(v, v[0] != TRUE);
    "CASE" [BOOL, Same, Same] -> Same, |v| Some(v[if v[0] == TRUE { 1 } else { 2 }].clone());
    "COALESCE" [Same, More] -> Same, |v| known(v).next();
    "IFNULL" [Same, Same] -> Same, |v| known(v).next();
    "NULLIF" [Same, Same] -> Same, |v| (v[0] != v[1]).then(|| v[0].clone());
    "GREATEST" [Same, More] -> Same, |v| known(v).max();
    "LEAST" [Same, More] -> Same, |v| known(v).min();
    "ABS" [Number] -> Same, |v| unary(v, i64::wrapping_abs, f64::abs);
    "CEIL" [Number] -> Same, |v| unary(v, |a| a, f64::ceil);
    "FLOOR" [Number] -> Same, |v| unary(v, |a| a, f64::floor);
    "ROUND" [Number] -> INT, |v| unary(v, |a| a, |a| (a + 0.5).floor())?.cast(Type::Bigint);
    "ROUND" [Number, INT] -> DOUBLE, |v| round(v[0].number()?, v[1].int()?);
    "SIGN" [Number] -> INT, |v| Some(Value::Int(v[0].number()?.total_cmp(&0.0) as i64));
    "SQRT" [Number] -> DOUBLE, |v| Some(Value::double(v[0].number()?.sqrt()));
    "CONCAT" [TEXT, More] -> TEXT, |v| text(v.iter().filter_map(Value::text).collect());
    "CONCAT_WS" [TEXT, TEXT, More] -> TEXT, |v| text(v[1..].iter().filter_map(Value::text).collect::<Vec<_>>().join(v[0].text()?));
    "UCASE" [TEXT] -> TEXT, |v| text(v[0].text()?.to_uppercase());
    "LCASE" [TEXT] -> TEXT, |v| text(v[0].text()?.to_lowercase());
    "TRIM" [TEXT] -> TEXT, |v| Some(v[0].text()?.trim().into());
    "LEN" [TEXT] -> INT, |v| Some(Value::Int(v[0].text()?.chars().count() as i64));
    "REPLACE" [TEXT, TEXT, TEXT] -> TEXT, |v| text(v[0].text()?.replace(v[1].text()?, v[2].text()?));
    "INSTR" [TEXT, TEXT] -> INT, |v| Some(Value::Int(position(v[0].text()?, v[1].text()?)));
    "SUBSTRING" [TEXT, INT] -> TEXT, |v| substring(v[0].text()?, v[1].int()?, i64::MAX);
    "SUBSTRING" [TEXT, INT, INT] -> TEXT, |v| substring(v[0].text()?, v[1].int()?, v[2].int()?);
    "SPLIT" [TEXT, TEXT] -> ARRAY, |v| Some(split(v[0].text()?, v[1].text()?));
    "[]" [ARRAY, INT] -> TEXT, |v| element(v[0].fields(), v[1].int()?);
    "ARRAY_LENGTH" [ARRAY] -> INT, |v| known(v).next().map(|all| Value::Int(all.fields().len() as i64));
    "ARRAY_CONTAINS" [ARRAY, TEXT] -> BOOL, |v| Some(Value::Bool(v[0].fields().contains(&v[1])));
    "AS_VALUE" [Same] -> Same, |v| Some(v[0].clone());
}

/// Returns `one + times * other`, or null if either value is not a number.
pub(crate) fn add(one: &Value, other: &Value, times: i64) -> Value {
    match (one, other) {
        (Value::Int(one), Value::Int(other)) => Value::Int(one.wrapping_add(other.wrapping_mul(times))),
        _ => {
            one.number().zip(other.number()).map_or(Value::Null, |(a, b)| Value::double(a + b * times as f64))
        }
    }
}

fn unary(values: &[Value], whole: fn(i64) -> i64, double: fn(f64) -> f64) -> Option<Value> {
    match &values[0] {
        Value::Int(number) => Some(Value::Int(whole(*number))),
        other => Some(Value::double(double(other.number()?))),
    }
}

fn binary(
    values: &[Value],
    whole: fn(i64, i64) -> Option<i64>,
    double: fn(f64, f64) -> f64,
) -> Option<Value> {
    match values {
        [Value::Int(one), Value::Int(other)] => whole(*one, *other).map(Value::Int),
        _ => Some(Value::double(double(values[0].number()?, values[1].number()?))),
    }
}

fn compared(values: &[Value], is_true: bool) -> Option<Value> {
    Some(Value::Bool(is_true && !values.contains(&Value::Null)))
}

fn known(values: &[Value]) -> impl Iterator<Item = Value> {
    values.iter().filter(|value| !value.is_null()).cloned()
}

fn text(text: String) -> Option<Value> {
    Some(Value::Text(text.into()))
}

/// Rounds half up to `places` decimal places. A negative `places` rounds to the left of the decimal point.
fn round(number: f64, places: i64) -> Option<Value> {
    let power = (0..places.unsigned_abs().min(18)).fold(1.0, |power, _| power * 10.0);
    let rounded = if places < 0 {
        (number / power + 0.5).floor() * power
    } else {
        (number * power + 0.5).floor() / power
    };
    Some(Value::double(rounded))
}

/// Returns the 1-based position of `part` in `whole`, or 0 if it does not occur.
fn position(whole: &str, part: &str) -> i64 {
    whole.find(part).map_or(0, |at| whole[..at].chars().count() as i64 + 1)
}

/// Returns a substring. `from` is 1-based, and counts from the end if negative.
fn substring(whole: &str, from: i64, length: i64) -> Option<Value> {
    let skipped = if from < 0 { whole.chars().count() as i64 + from } else { from - 1 };
    text(whole.chars().skip(skipped.max(0) as usize).take(length.max(0) as usize).collect())
}

/// Splits a string into an array. An empty delimiter splits it into single characters.
fn split(whole: &str, delimiter: &str) -> Value {
    Value::row(
        whole.split(delimiter).filter(|part| !delimiter.is_empty() || !part.is_empty()).map(Value::from),
    )
}

/// Returns an array element. `n` is 1-based, and counts from the end if negative.
fn element(all: &[Value], n: i64) -> Option<Value> {
    all.get(usize::try_from(if n < 0 { all.len() as i64 + n } else { n - 1 }).ok()?).cloned()
}

fn is_like(text: &str, pattern: &str) -> bool {
    let text: Vec<char> = text.chars().collect();
    // The lengths of the text's prefixes that the pattern so far can match, in ascending order.
    let mut lengths = vec![0];
    for wanted in pattern.chars() {
        let fits = |at: &usize| text.get(*at).is_some_and(|one| wanted == '_' || *one == wanted);
        lengths = match (wanted, lengths.first()) {
            ('%', Some(least)) => (*least..=text.len()).collect(),
            _ => lengths.into_iter().filter(fits).map(|at| at + 1).collect(),
        };
    }
    lengths.contains(&text.len())
}
