//! A compiler from ksqlDB's SQL to a [`Script`], which reports all errors at once.
//!
//! | file | purpose |
//! |---|---|
//! | `syntax/` | the parser |
//! | `statement.rs`, `properties.rs` | what each statement adds to the script |
//! | `select.rs`, `from.rs`, `projection.rs` | analysis of `SELECT` |
//! | `scope.rs` | name resolution in expressions |
//! | `operators.rs`, `unify.rs` | type checking of operators |
//! | `calls.rs`, `signature.rs` | type checking of function calls |
//!
//! Differs from ksqlDB: a topic without `KAFKA_TOPIC` has the name of its relation as it is written, not in upper case, and
//! needs no `VALUE_FORMAT`: its values are JSON.
//!
//! Limit (SQL): `DROP`, `ALTER`, `DEFINE`, `LIMIT`, `INSERT ... VALUES`, header columns, joins of windowed
//! streams, two relations on one topic, and `SET` of anything but the default formats are not supported.
//!
//! Limit (SQL): functions that are not in the list of SQL functions, such as `CORRELATION`, `STDDEV_SAMPLE`,
//! `MD5`, `RANDOM` and `UUID`, are not supported.

mod calls;
mod from;
mod operators;
mod projection;
mod properties;
mod scope;
mod select;
mod signature;
mod statement;
mod syntax;
mod unify;

use self::syntax::{Item, Span, Statement};
use crate::format::{Encoding, Schema};
use crate::query::{Relation, Script};
use crate::types::Column;

/// A compile error in a SQL script.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SqlError {
    /// The byte range of the error in the script.
    pub span: std::ops::Range<usize>,
    /// The error message, in lower case and without a full stop.
    pub message: String,
    /// A hint on how to fix the error.
    pub help: String,
}

/// Compiles SQL text to a script. `implied` lists the relations that it may use without declaring them.
///
/// # Errors
///
/// Returns all errors in source order. A statement that cannot be parsed contributes only its first error.
pub fn compile(text: &str, implied: &[Relation]) -> Result<Script, Vec<SqlError>> {
    let statements = syntax::parse(text);
    let uses_position = uses_position(text, statements.iter().flatten());
    let with_position = |relation: &Relation| Relation {
        schema: Schema { has_position: uses_position, ..relation.schema.clone() },
        ..relation.clone()
    };
    let mut compiler = Compiler {
        text,
        implied: implied.iter().map(with_position).collect(),
        script: Script::default(),
        errors: Vec::new(),
        failed_relations: Vec::new(),
        read_only: Vec::new(),
        types: Vec::new(),
        default_encodings: properties::DEFAULT_ENCODINGS,
        uses_position,
    };
    for statement in statements {
        match statement {
            Ok(statement) => compiler.statement(&statement),
            Err(syntax_error) => {
                compiler.error(
                    syntax_error.span,
                    syntax_error.message,
                    "see docs/guides/streams.md for the grammar",
                );
                compiler.failed_relations.extend(syntax_error.name);
            }
        }
    }
    if compiler.errors.is_empty() && compiler.script.queries.is_empty() && compiler.script.pulls.is_empty() {
        compiler.error(Span::default(), "the script has no query", "add `CREATE TABLE name AS SELECT ...;`");
    }
    compiler.errors.sort_by_key(|error| error.span.start);
    compiler.errors.dedup();
    if compiler.errors.is_empty() { Ok(compiler.script) } else { Err(compiler.errors) }
}

/// Returns whether a script can read `ROWPARTITION` or `ROWOFFSET`: by name, or by `*` in a join with `PARTITION BY`.
fn uses_position<'a>(text: &str, mut statements: impl Iterator<Item = &'a Statement>) -> bool {
    let selects_all = |statement: &Statement| match statement {
        Statement::Derive(_, select) | Statement::Insert(_, select) | Statement::Select((select, _)) => {
            !select.joins.is_empty()
                && !select.partition_by.is_empty()
                && select.items.0.iter().any(|item| matches!(item, Item::All(_)))
        }
        _ => false,
    };
    ["ROWPARTITION", "ROWOFFSET"].iter().any(|name| text.to_uppercase().contains(name))
        || statements.any(selects_all)
}

struct Compiler<'a> {
    text: &'a str,
    implied: Vec<Relation>,
    script: Script,
    errors: Vec<SqlError>,
    /// The relations whose definitions failed to compile. Using them causes no further error.
    failed_relations: Vec<String>,
    /// The relations that were created with `SOURCE`.
    read_only: Vec<usize>,
    /// The types of `CREATE TYPE`.
    types: Vec<Column>,
    /// The formats of keys and of values where a declaration names none.
    default_encodings: [Option<Encoding>; 2],
    uses_position: bool,
}

impl Compiler<'_> {
    fn error(&mut self, span: Span, message: impl Into<String>, help: impl Into<String>) {
        self.errors.push(SqlError { span: span.start..span.end, message: message.into(), help: help.into() });
    }

    /// Reports the rules that are broken. Each says whether it is, and has a message and a help.
    fn check<const N: usize>(&mut self, span: Span, rules: [(bool, impl Into<String>, &str); N]) {
        for (_, message, help) in rules.into_iter().filter(|(is_broken, ..)| *is_broken) {
            self.error(span, message, help);
        }
    }
}

/// Returns the hint for an unknown name: the closest of the `known` names, or a list of them.
fn suggest<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let mut known: Vec<&str> = known.into_iter().collect();
    known.dedup();
    let distance = |other: &&&str| strsim::osa_distance(&name.to_lowercase(), &other.to_lowercase());
    match known.iter().min_by_key(distance) {
        Some(near) if distance(&near) <= name.len().div_ceil(3) => format!("did you mean `{near}`?"),
        Some(_) => format!("expected one of: {}", known.join(", ")),
        None => "declare it first".to_owned(),
    }
}
