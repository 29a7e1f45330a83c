//! The columns of a `SELECT`: what `*` stands for, and the names of columns without an alias.

use super::scope::{Role, Scope, Typed, WINDOW_BOUNDS, is_reserved};
use super::select::KeyPart;
use super::syntax::{Form, Item, Name, Node, Span};
use crate::expression::{Expr, Operator};
use crate::types::{Column, Type};

/// A selected expression with the name of its column.
pub(super) type Selected = (String, Typed);

/// Splits a name such as `A_2` into its stem and its number, which is 0 if it has none.
fn numbered(name: &str) -> (&str, u32) {
    name.rsplit_once('_').and_then(|(stem, digits)| Some((stem, digits.parse().ok()?))).unwrap_or((name, 0))
}

impl Scope<'_, '_> {
    fn is_join(&self) -> bool {
        self.fields.iter().any(|field| field.alias != self.fields[0].alias)
    }

    /// Returns the name of a column without an alias. In a join it has the relation's alias as a prefix if several
    /// relations have such a column.
    pub(super) fn name_of(&self, expr: &Expr) -> Option<String> {
        let Expr::Column(n) = expr else { return None };
        let name = &self.fields.get(*n)?.column.name;
        let is_shared = self.fields.iter().filter(|other| other.column.name == *name).count() > 1;
        Some(if is_shared { self.prefixed_name(*n) } else { name.clone() })
    }

    fn prefixed_name(&self, n: usize) -> String {
        let field = &self.fields[n];
        if self.is_join() {
            format!("{}_{}", field.alias, field.column.name)
        } else {
            field.column.name.clone()
        }
    }

    /// Returns the first name with this stem that neither a source column nor `generated` has.
    pub(super) fn unused_name(&self, stem: &str, generated: &[String]) -> String {
        let names = self.fields.iter().map(|field| &field.column.name).chain(generated);
        let used: Vec<_> = names
            .map(|name| numbered(name))
            .filter(|(other, _)| *other == stem)
            .map(|(_, number)| number)
            .collect();
        match (0..).find(|number| !used.contains(number)) {
            Some(0) if stem != "KSQL_COL" => stem.to_owned(),
            number => format!("{stem}_{}", number.unwrap_or_default()),
        }
    }

    /// Returns the name that ksqlDB gives an expression without an alias, and adds a new name to `generated`.
    pub(super) fn generate_name(&self, node: &Node, expr: &Expr, generated: &mut Vec<String>) -> String {
        let stem = match &node.form {
            Form::Column(_, name) => return self.name_of(expr).unwrap_or_else(|| name.text.clone()),
            Form::Field(name) => numbered(&name.text).0,
            _ => "KSQL_COL",
        };
        generated.push(self.unused_name(stem, generated));
        generated[generated.len() - 1].clone()
    }

    /// Returns the selected columns. `new_key` is that of `PARTITION BY`, if the query has it.
    pub(super) fn items(&mut self, items: &[Item], new_key: Option<&[KeyPart]>) -> Option<Vec<Selected>> {
        let mut generated = Vec::new();
        let mut columns = |item: &Item| match item {
            Item::All((of, span)) => self.all_columns(of.as_ref(), new_key, *span),
            Item::Fields(node) => {
                let base = self.bind(node)?;
                let field = |(n, field): (usize, &Column)| {
                    (
                        field.name.clone(),
                        Typed::call(Operator::Field(n), vec![base.clone()], field.kind.clone(), node.span),
                    )
                };
                Some(self.struct_fields(&base)?.iter().enumerate().map(field).collect())
            }
            Item::One(node, alias) => {
                let typed = self.bind(node)?;
                let name = alias.as_ref().map_or_else(
                    || self.generate_name(node, &typed.expr, &mut generated),
                    |alias| alias.text.clone(),
                );
                Some(vec![(name, typed)])
            }
        };
        items
            .iter()
            .map(&mut columns)
            .collect::<Vec<_>>()
            .into_iter()
            .collect::<Option<Vec<_>>>()
            .map(|all| all.concat())
    }

    /// Expands `*` or `alias.*`.
    fn all_columns(
        &mut self,
        of: Option<&Name>,
        new_key: Option<&[KeyPart]>,
        span: Span,
    ) -> Option<Vec<Selected>> {
        let fields = self.fields_of(of)?;
        let column = |n: &usize| (self.prefixed_name(*n), self.field(*n, span));
        let with_role = |role: Role| {
            fields
                .iter()
                .filter(|n| self.fields[**n].role == role)
                .map(column)
                .collect::<Vec<_>>()
                .into_iter()
        };
        let definitions = if of.is_none() { &self.definitions[..] } else { &[] };
        let synthetic = definitions.iter().cloned();
        let bounds =
            if self.has_windows && self.aggregates.is_none() { Vec::from(WINDOW_BOUNDS) } else { Vec::new() };
        let bounds = bounds
            .into_iter()
            .map(|(name, expr)| (name.to_owned(), Typed { expr, kind: Type::Bigint, span }));
        let Some(new_key) = new_key else {
            return Some(if self.is_join() {
                synthetic
                    .chain(fields.iter().filter(|n| self.fields[**n].role != Role::Pseudo).map(column))
                    .collect()
            } else {
                with_role(Role::Key).chain(bounds).chain(with_role(Role::Value)).collect()
            });
        };
        let keys = new_key.iter().map(|KeyPart { column: key_column, forms }| match forms[0] {
            Expr::Column(n) => column(&n),
            _ => (
                key_column.name.clone(),
                Typed { expr: forms[0].clone(), kind: key_column.kind.clone(), span },
            ),
        });
        // The old key becomes the last value columns of its relation.
        let mut others = Vec::new();
        for relation in fields.chunk_by(|field, next| self.fields[*field].alias == self.fields[*next].alias) {
            for role in [Role::Value, Role::Pseudo, Role::Key] {
                others.extend(relation.iter().filter(|n| self.fields[**n].role == role).map(column));
            }
        }
        let is_kept = |(name, typed): &Selected| {
            !is_reserved(name) && new_key.iter().all(|part| part.forms[0] != typed.expr)
        };
        Some(keys.chain(bounds).chain(others.into_iter().chain(synthetic).filter(is_kept)).collect())
    }

    /// Checks the names and types of the selected columns. A persistent query can have a reserved name only for the
    /// pseudo column that is its `key`.
    pub(super) fn check_columns(&mut self, columns: &[Selected], key: &[KeyPart], is_persistent: bool) {
        for (n, (name, typed)) in columns.iter().enumerate() {
            let is_key = key.iter().any(|part| part.column.name == *name && part.forms.contains(&typed.expr));
            let rules = [
                (
                    columns[..n].iter().any(|(other, _)| other == name),
                    format!("two columns are called `{name}`"),
                    "rename one with AS",
                ),
                (
                    is_persistent && is_reserved(name) && !is_key,
                    format!("`{name}` is a reserved column name"),
                    "rename it with AS",
                ),
                (
                    typed.kind == Type::Null,
                    "the type of this column is unknown".to_owned(),
                    "write `CAST(NULL AS type)`",
                ),
            ];
            self.compiler.check(typed.span, rules);
        }
    }
}
