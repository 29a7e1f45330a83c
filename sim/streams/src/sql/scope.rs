//! Name resolution and type checking of expressions. An expression with an error gives `None`, so that it causes no
//! follow-up errors.

use super::syntax::{Form, Name, Node, Span, Spanned};
use super::{Compiler, suggest};
use crate::cast::cast;
use crate::expression::{Call, Expr, Operator};
use crate::query::Aggregate;
use crate::types::{Column, Type};

/// The columns that every row has besides the declared ones, in the order of [`Schema::widen`](crate::format::Schema::widen).
pub(super) const PSEUDO_COLUMNS: [(&str, Type); 3] =
    [("ROWTIME", Type::Bigint), ("ROWPARTITION", Type::Int), ("ROWOFFSET", Type::Bigint)];
pub(super) const WINDOW_BOUNDS: [(&str, Expr); 2] =
    [("WINDOWSTART", Expr::WindowStart), ("WINDOWEND", Expr::WindowEnd)];

/// Returns whether no declared column may have this name.
pub(super) fn is_reserved(name: &str) -> bool {
    PSEUDO_COLUMNS.iter().any(|(reserved, _)| *reserved == name)
        || WINDOW_BOUNDS.iter().any(|(reserved, _)| *reserved == name)
}

/// An expression with its type and source location.
#[derive(Clone)]
pub(super) struct Typed {
    pub expr: Expr,
    pub kind: Type,
    pub span: Span,
}

impl Typed {
    /// Applies an operator.
    pub fn call(operator: Operator, arguments: Vec<Typed>, kind: Type, span: Span) -> Typed {
        let (arguments, types) = arguments.into_iter().map(|argument| (argument.expr, argument.kind)).unzip();
        Typed {
            expr: Expr::Call(Box::new(Call { operator, arguments, types, result: kind.clone() })),
            kind,
            span,
        }
    }

    /// Converts the expression to a type. A literal remains one.
    pub fn cast(self, kind: &Type) -> Typed {
        let span = self.span;
        if self.kind == *kind {
            return self;
        }
        match &self.expr {
            Expr::Literal(value) => {
                Typed { expr: Expr::Literal(cast(value, &self.kind, kind).into()), kind: kind.clone(), span }
            }
            _ => Typed::call(Operator::Cast, vec![self], kind.clone(), span),
        }
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Role {
    Key,
    Value,
    Pseudo,
}

/// One field of the rows that a query reads.
pub(super) struct Field {
    /// The alias of its relation.
    pub alias: String,
    pub column: Column,
    pub role: Role,
}

/// The names that the expressions of one query can refer to.
pub(super) struct Scope<'a, 'b> {
    pub compiler: &'a mut Compiler<'b>,
    pub fields: Vec<Field>,
    /// The names that stand for expressions: a synthetic key, or the arguments of a derived aggregate.
    pub definitions: Vec<(String, Typed)>,
    /// The parameters of the enclosing lambdas.
    pub variables: Vec<Column>,
    pub has_windows: bool,
    /// The arrays whose elements become extra fields, or `None` where `EXPLODE` is not allowed.
    pub exploded: Option<Vec<Expr>>,
    /// The aggregates found so far, or `None` where aggregates are not allowed.
    pub aggregates: Option<Vec<Spanned<(Aggregate, Expr)>>>,
    /// The names of the aggregate functions that were called.
    pub aggregate_calls: Vec<Name>,
}

impl<'a, 'b> Scope<'a, 'b> {
    pub fn new(compiler: &'a mut Compiler<'b>) -> Self {
        let (fields, definitions, variables, aggregate_calls) = Default::default();
        Scope {
            compiler,
            fields,
            definitions,
            variables,
            has_windows: false,
            exploded: None,
            aggregates: None,
            aggregate_calls,
        }
    }

    /// Reports an error, and returns `None`.
    pub fn error<T>(&mut self, span: Span, message: impl Into<String>, help: impl Into<String>) -> Option<T> {
        self.compiler.error(span, message, help);
        None
    }

    pub fn condition(&mut self, node: &Node) -> Option<Typed> {
        self.bind(node).and_then(|typed| self.boolean(typed))
    }

    pub fn boolean(&mut self, typed: Typed) -> Option<Typed> {
        match &typed.kind {
            Type::Boolean => Some(typed),
            other => self.error(
                typed.span,
                format!("a condition must be BOOLEAN, not {other}"),
                "compare it with a value",
            ),
        }
    }

    /// Resolves and type-checks all of these expressions.
    pub fn bind_all<'n>(&mut self, nodes: impl IntoIterator<Item = &'n Node>) -> Option<Vec<Typed>> {
        nodes.into_iter().map(|node| self.bind(node)).collect::<Vec<_>>().into_iter().collect()
    }

    /// Resolves and type-checks an expression.
    pub fn bind(&mut self, node: &Node) -> Option<Typed> {
        let span = node.span;
        match &node.form {
            Form::Literal(value, kind) => {
                Some(Typed { expr: Expr::Literal(value.clone()), kind: kind.clone(), span })
            }
            Form::Column(of, name) => self.column(of.as_ref(), name, span),
            Form::Call(name) => self.function(name, &node.children, span),
            Form::Lambda(_) => {
                self.error(span, "a lambda is not allowed here", "use it in FILTER, REDUCE or TRANSFORM")
            }
            _ => self.bind_all(&node.children).and_then(|operands| self.operation(node, operands)),
        }
    }

    /// Returns a field of the row as an expression.
    pub fn field(&self, n: usize, span: Span) -> Typed {
        Typed { expr: Expr::Column(n), kind: self.fields[n].column.kind.clone(), span }
    }

    fn column(
        &mut self,
        of: Option<&Name>,
        Name { text: name, written, .. }: &Name,
        span: Span,
    ) -> Option<Typed> {
        if let Some((_, typed)) = self.definitions.iter().find(|(defined, _)| of.is_none() && defined == name)
        {
            return Some(Typed { span, ..typed.clone() });
        }
        if let Some(n) = self.variables.iter().position(|variable| of.is_none() && variable.name == *name) {
            return Some(Typed { expr: Expr::Variable(n), kind: self.variables[n].kind.clone(), span });
        }
        let candidates = self.fields_of(of)?;
        let found: Vec<_> =
            candidates.iter().copied().filter(|n| self.fields[*n].column.name == *name).collect();
        let bound = WINDOW_BOUNDS.into_iter().find(|(bound_name, _)| bound_name == name && self.has_windows);
        match (&found[..], bound) {
            (&[n], _) => Some(self.field(n, span)),
            (&[n, ..], _) => {
                let help = format!("qualify it, as in `{}.{written}`", self.fields[n].alias);
                self.error(span, format!("column `{written}` is ambiguous"), help)
            }
            ([], Some((_, expr))) => Some(Typed { expr, kind: Type::Bigint, span }),
            ([], None) => {
                let help = suggest(name, candidates.iter().map(|n| self.fields[*n].column.name.as_str()));
                self.error(span, format!("unknown column `{written}`"), help)
            }
        }
    }

    /// Returns the indices of the fields of the relation with this alias, or of all relations.
    pub fn fields_of(&mut self, of: Option<&Name>) -> Option<Vec<usize>> {
        let found: Vec<_> =
            (0..self.fields.len()).filter(|n| of.is_none_or(|of| of.text == self.fields[*n].alias)).collect();
        if !found.is_empty() {
            return Some(found);
        }
        let Some(of) = of else { return Some(found) };
        let help = suggest(&of.text, self.fields.iter().map(|field| field.alias.as_str()));
        self.error(of.span, format!("unknown stream, table or alias `{}`", of.written), help)
    }
}
