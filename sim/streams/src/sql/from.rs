//! Semantic analysis of `FROM` and `JOIN`.

use std::cmp::Ordering::Equal;

use super::scope::{Field, PSEUDO_COLUMNS, Role, Scope, Typed};
use super::select::KeyPart;
use super::syntax::{Form, JoinClause, Source, Span};
use crate::expression::{Expr, Operator};
use crate::format::Encoding;
use crate::query::{Join, Relation};
use crate::types::{Column, Type};

/// The records that result from `FROM` and the joins so far.
pub(super) struct Input {
    pub is_table: bool,
    pub key: Vec<KeyPart>,
    pub joins: Vec<Join>,
    /// The expressions that the records are partitioned by, if their key has one column.
    equal_to_key: Vec<Expr>,
    /// The key of a join that no column is equal to.
    pub synthetic_key: Option<Typed>,
}

impl Scope<'_, '_> {
    fn relation(&self, index: usize) -> &Relation {
        &self.compiler.script.relations[index]
    }

    /// Adds a relation's columns to the scope, and returns its records.
    pub(super) fn add(&mut self, relation: usize, source: &Source) -> Input {
        let Relation { schema, is_table, .. } = self.relation(relation).clone();
        let first = self.fields.len();
        let pseudo = PSEUDO_COLUMNS.map(|(name, kind)| Column::new(name, kind));
        let pseudo = &pseudo[..if schema.has_position { pseudo.len() } else { 1 }];
        for (columns, role) in
            [(&schema.keys[..], Role::Key), (&schema.values, Role::Value), (pseudo, Role::Pseudo)]
        {
            self.fields.extend(columns.iter().map(|column| Field {
                alias: source.alias.text.clone(),
                column: column.clone(),
                role,
            }));
        }
        let key: Vec<_> = (first..)
            .zip(schema.keys)
            .map(|(n, column)| KeyPart { column, forms: vec![Expr::Column(n)] })
            .collect();
        let equal_to_key = if let [only] = &key[..] { only.forms.clone() } else { Vec::new() };
        Input { is_table, key, joins: Vec::new(), equal_to_key, synthetic_key: None }
    }

    /// Joins `left` with a further relation. `earlier` are the relations that it already has.
    pub(super) fn join(
        &mut self,
        left: &mut Input,
        clause: &JoinClause,
        with: usize,
        earlier: &[usize],
    ) -> Option<()> {
        let left_width = self.fields.len();
        let right = self.add(with, &clause.with);
        self.check_relations(left, clause, with, earlier);
        let sides = self.join_operands(clause, left_width)?;
        let mut on = [(&*left, &sides[0]), (&right, &sides[1])].map(|(input, side)| {
            if input.equal_to_key.contains(&side.expr) { None } else { Some(side.expr.clone()) }
        });
        if let Some(expr) = &mut on[1] {
            expr.walk(&mut |part| {
                if let Expr::Column(n) = part {
                    *n -= left_width;
                }
            });
        }
        let join = Join {
            with,
            on,
            is_outer: clause.is_outer,
            widths: [left_width, self.fields.len() - left_width],
            within: clause.within,
        };
        self.check_keys(left, clause, &join, earlier[0]);
        if !left.is_table || join.on[0].is_none() {
            self.rekey(left, &join, sides);
        }
        left.joins.push(join);
        Some(())
    }

    fn check_relations(&mut self, left: &Input, clause: &JoinClause, with: usize, earlier: &[usize]) {
        let is_table = self.relation(with).is_table;
        let has_window = clause.within.is_some();
        let has = |condition: fn(&Relation) -> bool| {
            earlier.iter().chain([&with]).any(|relation| condition(self.relation(*relation)))
        };
        let pseudo_columns = self
            .fields
            .iter()
            .filter(|field| field.alias == clause.with.alias.text && field.column.name == "ROWTIME");
        let rules = [
            (
                earlier.contains(&with),
                "a stream or table cannot be joined with itself",
                "copy it with CREATE ... AS SELECT *",
            ),
            (
                pseudo_columns.count() > 1 && !earlier.contains(&with),
                "two relations have this alias",
                "rename this one",
            ),
            (
                left.is_table && !is_table,
                "a table cannot be joined with a stream",
                "put the stream on the left side of the join",
            ),
            (
                !left.is_table && !is_table && !has_window,
                "a join of streams needs WITHIN",
                "add `WITHIN 1 MINUTE` before ON",
            ),
            (is_table && has_window, "WITHIN is allowed only in a stream-stream join", "leave it out"),
            (
                has(|relation| relation.schema.is_windowed),
                "joins of windowed streams are not supported",
                "declare the topic without WINDOW_TYPE",
            ),
        ];
        self.compiler.check(clause.with.name.span, rules);
    }

    fn check_keys(&mut self, left: &Input, clause: &JoinClause, join: &Join, first: usize) {
        let is_foreign = left.is_table && join.on[0].is_some();
        let is_table = self.relation(join.with).is_table;
        let is_one_way = is_foreign || !left.is_table && is_table;
        let counts = self.relation(first).partitions.zip(self.relation(join.with).partitions);
        let is_mismatch = left.joins.iter().chain([join]).all(|join| join.on == [None, None])
            && counts.is_some_and(|(left_count, right_count)| left_count != right_count);
        let rules = [
            (
                is_mismatch,
                "the joined topics have different partition counts",
                "give them the same PARTITIONS",
            ),
            (
                is_one_way && join.is_outer[1],
                "a stream-table or foreign-key join cannot be a RIGHT or FULL join",
                "write JOIN or LEFT JOIN",
            ),
            (
                is_table && join.on[1].is_some(),
                "the right table must be joined on its primary key",
                "compare with its only PRIMARY KEY column",
            ),
            (
                is_foreign && !left.joins.is_empty(),
                "only the first join of tables can use a foreign key",
                "name the earlier joins with CREATE, and join that",
            ),
        ];
        self.compiler.check(clause.on.span, rules);
    }

    /// Sets the key to that of a join with these operands. It is one of the columns that equal it, or else a synthetic one.
    fn rekey(&mut self, input: &mut Input, join: &Join, [left, right]: [Typed; 2]) {
        let is_full = join.is_outer == [true; 2];
        if join.on[0].is_some() || is_full {
            input.equal_to_key.clear();
        }
        let added = [&left, &right].map(|side| side.expr.clone()).into_iter();
        input
            .equal_to_key
            .extend(added.filter(|expr| !is_full && !input.equal_to_key.contains(expr)).collect::<Vec<_>>());
        let mut forms: Vec<_> =
            input.equal_to_key.iter().filter(|expr| matches!(expr, Expr::Column(_))).cloned().collect();
        let kind = left.kind.clone();
        let span = left.span;
        input.synthetic_key = if forms.is_empty() {
            let time = self
                .fields
                .iter()
                .rposition(|field| field.column.name == "ROWTIME")
                .expect("every relation has it");
            let is_unmatched =
                Typed::call(Operator::IsNull, vec![self.field(time, span)], Type::Boolean, span);
            Some(Typed::call(Operator::Case, vec![is_unmatched, left, right], kind.clone(), span))
        } else {
            None
        };
        forms.extend(input.synthetic_key.iter().map(|key| key.expr.clone()));
        let name = self.name_of(&forms[0]).unwrap_or_else(|| self.unused_name("ROWKEY", &[]));
        input.key = vec![KeyPart { column: Column::new(name, kind), forms }];
    }

    /// Returns the two operands of `ON`, left first.
    fn join_operands(&mut self, clause: &JoinClause, left_width: usize) -> Option<[Typed; 2]> {
        let refuse = |scope: &mut Self| {
            scope.error(
                clause.on.span,
                "ON needs one `=` between the two sides",
                "move other conditions to WHERE",
            )
        };
        if !matches!(clause.on.form, Form::Operator(Operator::Compare([Equal, Equal]))) {
            return refuse(self);
        }
        let [first_side, second_side] = self.bind_all(&clause.on.children)?.try_into().ok()?;
        // Each operand must use exactly one relation.
        let is_right = |side: &Typed| {
            let columns = side.expr.columns();
            let first = *columns.first()?;
            let is_of_one_relation =
                columns.iter().all(|n| self.fields[*n].alias == self.fields[first].alias);
            is_of_one_relation.then_some(first >= left_width)
        };
        match [&first_side, &second_side].map(is_right) {
            [Some(first), Some(second)] if first != second && first_side.kind != second_side.kind => self
                .error(
                    clause.on.span,
                    format!("the join compares {} with {}", first_side.kind, second_side.kind),
                    "CAST one side",
                ),
            [Some(false), Some(true)] => Some([first_side, second_side]),
            [Some(true), Some(false)] => Some([second_side, first_side]),
            _ => refuse(self),
        }
    }

    /// Checks that ksqlDB could keep the state of a persistent query, for which it uses the value format of its sources.
    pub(super) fn check_state_format(&mut self, relations: &[usize], is_grouped: bool, span: Span) {
        let encodings: Vec<_> =
            relations.iter().map(|relation| self.relation(*relation).schema.value_encoding).collect();
        let help = "copy it first, with CREATE STREAM ... WITH (value_format='JSON') AS SELECT";
        let is_kafka = (is_grouped || relations.len() > 1) && encodings.contains(&Encoding::Kafka);
        self.compiler.check(
            span,
            [(is_kafka, "as in ksqlDB, values in the KAFKA format cannot be joined or grouped", help)],
        );
        let nested =
            self.aggregate_calls.iter().find(|name| !["COUNT", "SUM", "MIN", "MAX"].contains(&&*name.text));
        if let Some(name) = nested
            && matches!(encodings[0], Encoding::Delimited(_))
        {
            self.compiler.error(
                name.span,
                format!("as in ksqlDB, {} does not support a DELIMITED source", name.text),
                help,
            );
        }
    }
}
