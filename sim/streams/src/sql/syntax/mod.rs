//! The syntax tree of ksqlDB's SQL, and its parser.
//!
//! | file | purpose |
//! |---|---|
//! | `lexer.rs` | splits text into tokens |
//! | `parser.rs` | reads tokens, names, lists and types |
//! | `statements.rs` | the grammar of statements |
//! | `expressions.rs` | the grammar of expressions |
//!
//! Differs from ksqlDB: a keyword is a valid name wherever that is unambiguous.

mod expressions;
mod lexer;
mod parser;
mod statements;

pub(super) use self::parser::{Parsed, Parser};
pub(super) use self::statements::{default_grace, parse};
use crate::expression::Operator;
use crate::query::{JoinWindow, Windows};
use crate::types::Type;
use crate::value::{Millis, Value};

/// A range of bytes in the script.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Span {
    pub start: usize,
    pub end: usize,
}

/// A value with its source location.
pub(super) type Spanned<T> = (T, Span);

/// An identifier.
#[derive(Debug, Clone)]
pub(super) struct Name {
    /// The identifier, which is in upper case unless it was quoted.
    pub text: String,
    /// The identifier in its original case.
    pub written: String,
    pub span: Span,
}

/// A type as it is written.
#[derive(Debug, Clone)]
pub(super) enum TypeName {
    /// A name with its parameters, such as `DECIMAL(4, 2)`.
    Named(Name, Vec<u32>),
    Array(Box<TypeName>),
    Map(Box<TypeName>, Box<TypeName>),
    Struct(Vec<(Name, TypeName)>),
}

pub(super) enum Statement {
    Declare(CreateHeader, Vec<ColumnDef>),
    Derive(CreateHeader, Select),
    Insert(Name, Select),
    Select(Spanned<Select>),
    CreateType(Name, TypeName),
    /// `SET`, with the name of a property and its value.
    Set(Spanned<String>, Spanned<String>),
}

/// The name, kind and `WITH` properties of a `CREATE STREAM` or `CREATE TABLE` statement.
pub(super) struct CreateHeader {
    pub name: Name,
    pub is_table: bool,
    /// Whether nothing may be inserted (`SOURCE`).
    pub is_read_only: bool,
    pub properties: Vec<(Name, Spanned<String>)>,
}

pub(super) struct ColumnDef {
    pub name: Name,
    pub kind: TypeName,
    /// The constraint of a key column: true for `PRIMARY KEY`, false for `KEY`.
    pub key: Option<bool>,
}

pub(super) struct Select {
    pub items: Spanned<Vec<Item>>,
    pub from: Source,
    pub joins: Vec<JoinClause>,
    /// The `WINDOW` clause, with its grace period if one is given.
    pub windows: Option<Spanned<WindowClause>>,
    pub filter: Option<Node>,
    pub group_by: Vec<Node>,
    pub partition_by: Vec<Node>,
    pub having: Option<Node>,
    /// The `EMIT` clause: true for `FINAL`, false for `CHANGES`.
    pub emit: Option<Spanned<bool>>,
}

pub(super) enum Item {
    /// `*`, or `alias.*`.
    All(Spanned<Option<Name>>),
    /// `struct->*`.
    Fields(Node),
    One(Node, Option<Name>),
}

pub(super) struct Source {
    pub name: Name,
    pub alias: Name,
}

pub(super) struct JoinClause {
    pub with: Source,
    pub is_outer: [bool; 2],
    pub within: Option<JoinWindow>,
    pub on: Node,
}

/// An expression as it is written.
pub(super) struct Node {
    pub form: Form,
    pub children: Vec<Node>,
    pub span: Span,
    /// The number of levels of subexpressions.
    height: usize,
}

/// What a [`Node`] is.
pub(super) enum Form {
    Literal(Value, Type),
    /// A name, with the alias of its relation if it is qualified.
    Column(Option<Name>, Name),
    /// An operator. `Case` always has an `ELSE`.
    Operator(Operator),
    /// A sign before its operand: `+` or `-`.
    Sign(char),
    Call(Name),
    Lambda(Vec<Name>),
    Cast(TypeName),
    Array,
    Struct(Vec<Name>),
    Field(Name),
}

/// A syntax error in a statement.
#[derive(Debug)]
pub(super) struct SyntaxError {
    pub span: Span,
    pub message: String,
    /// The name of the relation that the statement would have created.
    pub name: Option<String>,
}

/// A `WINDOW` clause.
#[derive(Debug, Clone, Copy)]
pub(super) struct WindowClause {
    pub windows: Windows,
    pub retention: Option<Millis>,
    pub grace: Option<Millis>,
}
