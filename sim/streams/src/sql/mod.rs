//! A compiler from ksqlDB's SQL to a [`Script`], which reports all errors at once.
//!
//! | file | purpose |
//! |---|---|
//! | `syntax.rs` | the statement parser; tokens and expressions come from `sqlparser` |
//! | `scope.rs` | name resolution and type checking of expressions |
//! | `select.rs` | analysis of `SELECT` |
//! | `statement.rs` | what each statement adds to the script |
//!
//! Differs from ksqlDB: names keep their case but match case-insensitively. A query has at most one join. A
//! key that is not selected remains the key.

mod scope;
mod select;
mod statement;
mod syntax;

use sqlparser::tokenizer::{Location, Span};

use crate::query::{Relation, Script};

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
    let mut compiler = Compiler {
        text,
        implied,
        script: Script::default(),
        errors: Vec::new(),
        failed_relations: Vec::new(),
    };
    for statement in syntax::parse(text) {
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
        compiler.error(Span::empty(), "the script has no query", "add `CREATE TABLE name AS SELECT ...;`");
    }
    compiler.errors.sort_by_key(|error| error.span.start);
    compiler.errors.dedup();
    if compiler.errors.is_empty() { Ok(compiler.script) } else { Err(compiler.errors) }
}

struct Compiler<'a> {
    text: &'a str,
    implied: &'a [Relation],
    script: Script,
    errors: Vec<SqlError>,
    /// The relations whose definitions failed to compile. Using them causes no further error.
    failed_relations: Vec<String>,
}

impl Compiler<'_> {
    fn error(&mut self, span: Span, message: impl Into<String>, help: impl Into<String>) {
        self.errors.push(SqlError { span: self.bytes(span), message: message.into(), help: help.into() });
    }

    fn bytes(&self, span: Span) -> std::ops::Range<usize> {
        let offset = |at: Location| {
            let lines = self.text.split_inclusive('\n').take(at.line.saturating_sub(1) as usize);
            let line: usize = lines.map(str::len).sum();
            let before = self.text[line..].chars().take(at.column.saturating_sub(1) as usize);
            line + before.map(char::len_utf8).sum::<usize>()
        };
        offset(span.start)..offset(span.end)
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
