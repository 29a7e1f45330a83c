//! Semantic analysis of statements: what each adds to the script.

use std::collections::BTreeSet;

use super::scope::is_reserved;
use super::select::AnalyzedSelect;
use super::syntax::{ColumnDef, CreateHeader, Name, Select, Span, Statement, TypeName};
use super::{Compiler, suggest};
use crate::cast::MAX_PRECISION;
use crate::format::{Encoding, Schema};
use crate::query::{Query, Relation};
use crate::types::{Column, Type};

impl Compiler<'_> {
    pub(super) fn statement(&mut self, statement: &Statement) {
        let (head, created) = match statement {
            Statement::Declare(head, columns) => (head, self.declare(head, columns)),
            Statement::Derive(head, select) => {
                (head, self.select(select, true).map(|selected| self.derive(head, selected, true)))
            }
            Statement::Insert(name, select) => return self.insert(name, select),
            Statement::Select((select, span)) => return self.bare_select(select, *span),
            Statement::Set(name, value) => return self.set(name, value),
            Statement::CreateType(name, kind) => {
                let is_known = Type::NAMED.iter().any(|(type_name, _)| *type_name == name.text)
                    || self.types.iter().any(|declared| declared.name == name.text);
                self.check(name.span, [(is_known, "this type already exists", "rename this one")]);
                let kind = self.resolve_type(kind);
                return self.types.extend(kind.map(|kind| Column::new(&name.text, kind)));
            }
        };
        if created.is_none() {
            self.failed_relations.push(head.name.text.clone());
        }
    }

    pub(super) fn resolve_type(&mut self, written: &TypeName) -> Option<Type> {
        Some(match written {
            TypeName::Array(element) => Type::Array(self.resolve_type(element)?.into()),
            TypeName::Map(key, value) => {
                Type::Map(self.resolve_type(key)?.into(), self.resolve_type(value)?.into())
            }
            TypeName::Struct(fields) => {
                let fields = fields
                    .iter()
                    .map(|(name, kind)| Some((name, self.resolve_type(kind)?)))
                    .collect::<Option<Vec<_>>>()?;
                self.struct_of(fields)?
            }
            TypeName::Named(name, parameters) if name.text == "DECIMAL" => match parameters[..] {
                [precision @ 1..=MAX_PRECISION, scale] if scale <= precision => {
                    Type::Decimal { precision, scale }
                }
                _ => {
                    let help = format!(
                        "write DECIMAL(precision, scale), with a precision from the scale up to {MAX_PRECISION}"
                    );
                    self.error(name.span, "this decimal type is invalid", help);
                    return None;
                }
            },
            TypeName::Named(name, _) => {
                let types: Vec<_> = Type::NAMED
                    .map(|(name, kind)| Column::new(name, kind))
                    .into_iter()
                    .chain(self.types.clone())
                    .collect();
                let Some(found) = types.iter().find(|candidate| candidate.name == name.text) else {
                    let help = suggest(
                        &name.text,
                        types
                            .iter()
                            .map(|candidate| candidate.name.as_str())
                            .chain(["DECIMAL", "ARRAY", "MAP", "STRUCT"]),
                    );
                    self.error(name.span, format!("unknown type `{}`", name.written), help);
                    return None;
                };
                found.kind.clone()
            }
        })
    }

    pub(super) fn struct_of<'n>(
        &mut self,
        fields: impl IntoIterator<Item = (&'n Name, Type)>,
    ) -> Option<Type> {
        let mut all = Vec::<Column>::new();
        for (name, kind) in fields {
            if all.iter().any(|field| field.name == name.text) {
                self.error(name.span, format!("duplicate field `{}`", name.written), "rename this one");
                return None;
            }
            all.push(Column::new(&name.text, kind));
        }
        Some(Type::Struct(all.into()))
    }

    pub(super) fn relation(&mut self, name: &Name) -> Option<usize> {
        let relations = &mut self.script.relations;
        let found = relations.iter().position(|relation| relation.identifier == name.text);
        if found.is_some() || self.failed_relations.contains(&name.text) {
            return found;
        }
        let is_free = |relation: &&Relation| relations.iter().all(|other| other.topic != relation.topic);
        if let Some(implied) = self
            .implied
            .iter()
            .filter(is_free)
            .find(|relation| relation.name.eq_ignore_ascii_case(&name.text))
        {
            relations.push(implied.clone());
            return Some(relations.len() - 1);
        }
        let candidates = relations.iter().chain(self.implied.iter().filter(is_free));
        let help = suggest(&name.text, candidates.map(|relation| relation.name.as_str()));
        self.error(name.span, format!("unknown stream or table `{}`", name.written), help);
        None
    }

    fn declare(&mut self, head: &CreateHeader, columns: &[ColumnDef]) -> Option<()> {
        let mut keys = Vec::new();
        let mut values = Vec::new();
        let mut is_complete = true;
        for (n, ColumnDef { name, kind, key }) in columns.iter().enumerate() {
            let constraint = if head.is_table {
                "the key of a table is a PRIMARY KEY"
            } else {
                "the key of a stream is a KEY"
            };
            let rules = [
                (
                    columns[..n].iter().any(|earlier| earlier.name.text == name.text),
                    format!("duplicate column `{}`", name.written),
                    "rename this one",
                ),
                (
                    is_reserved(&name.text),
                    format!("`{}` is a reserved column name", name.written),
                    "rename it",
                ),
                (*key == Some(!head.is_table), constraint.to_owned(), "write that after the type"),
            ];
            self.check(name.span, rules);
            let column = self.resolve_type(kind).map(|kind| Column::new(&name.text, kind));
            is_complete &= column.is_some();
            if key.is_some() { keys.extend(column) } else { values.extend(column) }
        }
        let lacks_key = head.is_table && columns.iter().all(|column| column.key.is_none());
        self.check(
            head.name.span,
            [(lacks_key, "a table needs a primary key", "write PRIMARY KEY after the type of a column")],
        );
        let [key_encoding, value_encoding] =
            self.default_encodings.map(|encoding| encoding.unwrap_or(Encoding::Json { is_wrapped: true }));
        self.create(head, Schema { key_encoding, value_encoding, ..Schema::new(keys, values) }, true);
        if !is_complete {
            self.script.relations.pop();
            return None;
        }
        Some(())
    }

    /// Adds a query and its result. That of a persistent query has the formats of its source, unless it names others.
    fn derive(
        &mut self,
        head: &CreateHeader,
        AnalyzedSelect { query, is_table, mut schema }: AnalyzedSelect,
        is_persistent: bool,
    ) {
        if head.is_table != is_table {
            let kind = if is_table { "TABLE" } else { "STREAM" };
            let or =
                if head.is_table { ", add GROUP BY, or declare its source with CREATE TABLE" } else { "" };
            self.error(
                head.name.span,
                format!("this query produces a {}", kind.to_lowercase()),
                format!("write CREATE {kind}{or}"),
            );
        }
        let source = &self.script.relations[query.from];
        if is_persistent && !self.implied.contains(source) {
            schema.key_encoding = source.schema.key_encoding;
            schema.value_encoding = source.schema.value_encoding;
        }
        self.create(head, schema, false);
        self.script.queries.push(query);
    }

    /// Handles a bare `SELECT`, which is either a pull query on a table or a push query, whose result is a relation with a
    /// generated name.
    fn bare_select(&mut self, select: &Select, span: Span) {
        let Some(from) = self.relation(&select.from.name) else { return };
        let is_plain = select.emit.is_none() && select.joins.is_empty() && select.group_by.is_empty();
        if is_plain && self.script.relations[from].is_table {
            let pull = self.pull(select, from, span);
            self.script.pulls.extend(pull);
        } else if let Some(selected) = self.select(select, false) {
            let written = format!("query_{}", self.script.queries.len() + 1);
            let name = Name { text: written.to_uppercase(), written, span };
            let head = CreateHeader {
                name,
                is_table: selected.is_table,
                is_read_only: false,
                properties: Vec::new(),
            };
            self.derive(&head, selected, false);
        }
    }

    fn insert(&mut self, name: &Name, select: &Select) {
        let (Some(into), Some(selected)) = (self.relation(name), self.select(select, true)) else { return };
        let target = &self.script.relations[into];
        let [has, gets] = [&target.schema, &selected.schema].map(|schema| {
            let keys = schema.keys.iter().map(|column| format!("{column} KEY"));
            keys.chain(schema.values.iter().map(Column::to_string)).collect::<Vec<_>>().join(", ")
        });
        let rules = [
            (
                target.is_table || selected.is_table,
                "INSERT INTO is supported only for streams".to_owned(),
                "write CREATE TABLE ... AS SELECT",
            ),
            (
                self.read_only.contains(&into),
                "a SOURCE stream is read-only".to_owned(),
                "declare it without SOURCE",
            ),
            (
                self.reads(&selected.query, into),
                "this query would read its own output".to_owned(),
                "insert into another stream",
            ),
            (
                has != gets || target.schema.is_windowed != selected.schema.is_windowed,
                format!("`{}` has columns ({has}), but the query produces ({gets})", name.written),
                "select columns with the target's names and types, in the same order",
            ),
        ];
        match rules.into_iter().find(|(is_broken, ..)| *is_broken) {
            Some((_, message, help)) => self.error(name.span, message, help),
            None => self.script.queries.push(Query { into, ..selected.query }),
        }
    }

    /// Returns whether a query reads a relation, directly or through other queries.
    fn reads(&self, query: &Query, relation: usize) -> bool {
        let mut waiting: Vec<_> = query.inputs().collect();
        let mut seen = BTreeSet::new();
        while let Some(next) = waiting.pop() {
            if seen.insert(next) {
                waiting.extend(
                    self.script.queries.iter().filter(|query| query.into == next).flat_map(Query::inputs),
                );
            }
        }
        seen.contains(&relation)
    }

    fn create(&mut self, head: &CreateHeader, schema: Schema, is_declared: bool) {
        let Name { text: identifier, written: name, span } = head.name.clone();
        let schema = Schema { has_position: self.uses_position, ..schema };
        let is_table = head.is_table;
        let mut relation = Relation {
            topic: name.clone(),
            name,
            identifier,
            is_table,
            schema,
            partitions: None,
            replicas: None,
            span: span.start..span.end,
        };
        self.apply_properties(&mut relation, head, is_declared);
        let others = &self.script.relations;
        let is_legal = |name: &str| {
            (1..=100).contains(&name.len())
                && name
                    .chars()
                    .all(|character| character.is_ascii_alphanumeric() || "._-".contains(character))
        };
        if others.iter().any(|other| other.identifier == relation.identifier) {
            self.error(
                span,
                format!("a stream or table named `{}` already exists", relation.name),
                "rename this one",
            );
        } else if let Some(other) = others.iter().find(|other| other.topic == relation.topic) {
            self.error(
                span,
                format!("`{}` already uses the same topic", other.name),
                "use that, or INSERT INTO it",
            );
        } else if !is_legal(&relation.name) || !is_legal(&relation.topic) {
            self.error(
                span,
                "this is not a valid topic name",
                "use up to 100 of a-z, A-Z, 0-9, `.`, `_` and `-`",
            );
        }
        if head.is_read_only {
            self.read_only.push(self.script.relations.len());
        }
        self.script.relations.push(relation);
    }
}
