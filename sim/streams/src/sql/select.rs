//! Semantic analysis of `SELECT`.

use super::Compiler;
use super::calls::EVERY_ROW;
use super::from::Input;
use super::projection::Selected;
use super::scope::{Scope, Typed, WINDOW_BOUNDS};
use super::syntax::{Select, Source, Span, WindowClause, default_grace};
use crate::expression::Expr;
use crate::format::Schema;
use crate::query::{Aggregate, Grouping, Limit, PullQuery, Query, Windows};
use crate::types::{Column, Type};
use crate::value::Millis;

/// The limit on the number of hopping windows that one record may fall into. Source: this project's choice.
const MAX_OVERLAP: i64 = 10_000;

/// An analysed query, with the kind and schema of its result.
pub(super) struct AnalyzedSelect {
    /// The query, whose target is the next relation to be added to the script.
    pub query: Query,
    pub is_table: bool,
    pub schema: Schema,
}

/// One column of the records' current key, with the expressions that can stand for it, the preferred one first.
pub(super) struct KeyPart {
    pub column: Column,
    pub forms: Vec<Expr>,
}

impl Compiler<'_> {
    /// Analyses a `SELECT`. One that `is_persistent` must select its key. Returns `None` after an error that leaves its columns unknown.
    pub(super) fn select(&mut self, select: &Select, is_persistent: bool) -> Option<AnalyzedSelect> {
        let sources = [&select.from].into_iter().chain(select.joins.iter().map(|join| &join.with));
        let relations = sources
            .map(|source| self.input(source))
            .collect::<Vec<_>>()
            .into_iter()
            .collect::<Option<Vec<_>>>()?;
        let from = relations[0];
        let into = self.script.relations.len();
        let is_persistent = is_persistent && !self.implied.contains(&self.script.relations[from]);
        let is_windowed = self.script.relations[from].schema.is_windowed;
        let mut scope = Scope { has_windows: is_windowed, ..Scope::new(self) };
        let mut input = scope.add(from, &select.from);
        scope.compiler.check_clauses(select, input.is_table);
        for (n, clause) in select.joins.iter().enumerate() {
            scope.join(&mut input, clause, relations[n + 1], &relations[..=n])?;
        }
        let filter =
            select.filter.as_ref().and_then(|filter| scope.condition(filter)).map(|filter| filter.expr);
        let new_key = scope.new_key(select, &mut input, is_windowed)?;
        let is_grouped = !select.group_by.is_empty();
        scope.has_windows = if is_grouped { select.windows.is_some() } else { is_windowed };
        scope.aggregates =
            if is_grouped { Some(vec![((Aggregate::Count, EVERY_ROW), Span::default())]) } else { None };
        scope.exploded = (!input.is_table && !is_grouped).then(Vec::new);
        let items = scope.items(&select.items.0, (!select.partition_by.is_empty()).then_some(&input.key));
        let explode = scope.exploded.take().unwrap_or_default();
        let grouping = if is_grouped { Some(scope.grouping(select, &input)) } else { None };
        let mut items = items?;
        if is_persistent {
            scope.check_state_format(&relations, is_grouped, select.from.name.span);
            for (_, typed) in
                items.iter().filter(|(_, typed)| matches!(typed.expr, Expr::WindowStart | Expr::WindowEnd))
            {
                let message = "as in ksqlDB, a query with a join cannot select window bounds";
                scope.compiler.check(
                    typed.span,
                    [(!select.joins.is_empty(), message, "name the join with CREATE, and group that")],
                );
            }
            items.retain(|(name, typed)| is_grouped || !WINDOW_BOUNDS.contains(&(name, typed.expr.clone())));
        }
        scope.check_columns(&items, &input.key, is_persistent);
        let keys = scope.take_keys(&input.key, &mut items, is_persistent.then_some(select.items.1));
        let values = items.iter().map(|(name, typed)| Column::new(name, typed.kind.clone())).collect();
        let schema = Schema { is_windowed: scope.has_windows, ..Schema::new(keys, values) };
        let select = items
            .into_iter()
            .map(|(_, typed)| if is_grouped { scope.of_group(typed, &input.key) } else { typed.expr })
            .collect();
        let query = Query { from, joins: input.joins, filter, new_key, grouping, explode, select, into };
        Some(AnalyzedSelect { query, is_table: input.is_table || is_grouped, schema })
    }

    pub(super) fn pull(&mut self, select: &Select, from: usize, span: Span) -> Option<PullQuery> {
        self.check_clauses(select, true);
        let text = self.text[span.start..span.end].to_owned();
        let mut scope =
            Scope { has_windows: self.script.relations[from].schema.is_windowed, ..Scope::new(self) };
        scope.add(from, &select.from);
        let filter =
            select.filter.as_ref().and_then(|filter| scope.condition(filter)).map(|filter| filter.expr);
        let items = scope.items(&select.items.0, None)?;
        scope.check_columns(&items, &[], false);
        let is_position = |n: &usize| ["ROWPARTITION", "ROWOFFSET"].contains(&&*scope.fields[*n].column.name);
        let uses_position = items
            .iter()
            .map(|(_, typed)| &typed.expr)
            .chain(&filter)
            .any(|expr| expr.columns().iter().any(is_position));
        self.check(
            span,
            [(
                uses_position,
                "a pull query cannot use ROWPARTITION or ROWOFFSET",
                "select it into a table first",
            )],
        );
        let (columns, select) =
            items.into_iter().map(|(name, expr)| (Column::new(name, expr.kind), expr.expr)).unzip();
        Some(PullQuery { text, from, filter, columns, select })
    }

    fn input(&mut self, source: &Source) -> Option<usize> {
        let found = self.relation(&source.name)?;
        let relation = &self.script.relations[found];
        let help = "as in ksqlDB, a windowed table supports only pull queries: SELECT without EMIT";
        self.check(
            source.name.span,
            [(
                relation.is_table && relation.schema.is_windowed,
                "a persistent query cannot read a windowed table",
                help,
            )],
        );
        Some(found)
    }

    fn check_clauses(&mut self, select: &Select, reads_table: bool) {
        let is_grouped = !select.group_by.is_empty();
        if let Some((WindowClause { windows, .. }, span)) = select.windows {
            let (size, advance) = match windows {
                Windows::Hopping { size, advance } => (size, advance),
                Windows::Sliding { size } | Windows::Session { gap: size } => (size, size),
            };
            let rules = [
                (!is_grouped, "WINDOW needs GROUP BY", "add it after WHERE"),
                (reads_table, "WINDOW cannot be applied to a table", "declare the topic as a STREAM"),
                (size == 0, "the window size is zero", "use at least 1 MILLISECOND"),
                (
                    advance > size,
                    "ADVANCE BY is larger than the window size",
                    "set ADVANCE BY to at most the window size",
                ),
                (
                    size / MAX_OVERLAP >= advance && size > 0,
                    "a record would fall into too many windows",
                    "increase ADVANCE BY",
                ),
            ];
            self.check(span, rules);
        }
        if let Some(having) = &select.having {
            self.check(having.span, [(!is_grouped, "HAVING needs GROUP BY", "use WHERE")]);
        }
        if let Some(first) = select.partition_by.first() {
            let message = "PARTITION BY is allowed only in a query that produces a stream";
            self.check(
                first.span,
                [(reads_table || is_grouped, message, "use GROUP BY to set a table's key")],
            );
        }
        if let Some((is_final, span)) = select.emit {
            self.check(
                span,
                [(is_final && select.windows.is_none(), "EMIT FINAL needs WINDOW", "write EMIT CHANGES")],
            );
        }
    }
}

impl Scope<'_, '_> {
    /// Analyses `GROUP BY` or `PARTITION BY`, and sets the input's key. Returns [`Query::new_key`].
    fn new_key(
        &mut self,
        select: &Select,
        input: &mut Input,
        is_windowed: bool,
    ) -> Option<Option<Vec<Expr>>> {
        let nodes: Vec<_> = select.group_by.iter().chain(&select.partition_by).collect();
        self.definitions
            .extend(input.synthetic_key.take().map(|key| (input.key[0].column.name.clone(), key)));
        let mut by = self.bind_all(nodes.iter().copied())?;
        if by.is_empty() {
            return Some(None);
        }
        if select.group_by.is_empty() && by.len() == 1 {
            by.retain(|only| only.kind != Type::Null);
        }
        for (n, key_expr) in by.iter().enumerate() {
            let rules = [
                (key_expr.kind == Type::Null, "NULL cannot be part of a key", "leave it out"),
                (
                    by[..n].iter().any(|other| other.expr == key_expr.expr),
                    "this expression is already part of the key",
                    "leave it out",
                ),
            ];
            self.compiler.check(key_expr.span, rules);
        }
        let old_key = std::mem::take(&mut input.key);
        let mut generated = Vec::new();
        for (node, key_expr) in nodes.iter().zip(&by) {
            let column =
                Column::new(self.generate_name(node, &key_expr.expr, &mut generated), key_expr.kind.clone());
            input.key.push(KeyPart { column, forms: vec![key_expr.expr.clone()] });
        }
        let is_same = by.iter().map(|typed| &typed.expr).eq(old_key.iter().map(|part| &part.forms[0]));
        let is_plain = input.joins.is_empty() && !input.is_table;
        if is_same && is_plain && (!is_windowed || select.group_by.is_empty()) {
            return Some(None);
        }
        let mut by: Vec<_> = by.into_iter().map(|typed| typed.expr).collect();
        if is_plain && select.group_by.is_empty() {
            // A record without a value still has its key.
            for expr in &mut by {
                read_from_key(expr, &old_key);
            }
        }
        Some(Some(by))
    }

    /// Returns the key columns of a result. A selected item that stands for a key column names that column and is removed
    /// from the value columns. With the location of the items, each key column and a value column must be selected.
    fn take_keys(
        &mut self,
        key: &[KeyPart],
        items: &mut Vec<Selected>,
        required: Option<Span>,
    ) -> Vec<Column> {
        let mut columns = Vec::new();
        for KeyPart { column: Column { name, kind }, forms } in key {
            let position =
                |items: &[Selected], form: &Expr| items.iter().position(|(_, item)| item.expr == *form);
            let selected = forms.iter().find_map(|form| position(items, form)).map(|n| items.remove(n));
            let again = selected.as_ref().and_then(|(_, typed)| position(items, &typed.expr));
            if let Some(span) = required {
                let missing = format!("the key column `{name}` is missing from the projection");
                self.compiler.check(
                    span,
                    [(
                        selected.is_none(),
                        missing,
                        "as in ksqlDB, select it; it is not repeated in the value",
                    )],
                );
                let span = again.map_or(span, |n| items[n].1.span);
                self.compiler.check(
                    span,
                    [(
                        again.is_some(),
                        "this key column is selected twice",
                        "copy it into the value with AS_VALUE",
                    )],
                );
            }
            let is_taken = items.iter().any(|(other, _)| other == name);
            let unselected = || if is_taken { format!("{name}_KEY") } else { name.clone() };
            columns.push(Column::new(selected.map_or_else(unselected, |(name, _)| name), kind.clone()));
        }
        if let Some(span) = required {
            self.compiler.check(
                span,
                [(items.is_empty(), "the projection has no value column", "copy a key column with AS_VALUE")],
            );
        }
        columns
    }

    fn grouping(&mut self, select: &Select, input: &Input) -> Grouping {
        let having = select.having.as_ref().and_then(|having| self.condition(having));
        let having = having.map(|having| self.of_group(having, &input.key));
        let windows = select.windows.map(|(clause, _)| clause.windows);
        let aggregates = self.aggregates.take().unwrap_or_default();
        let is_session = matches!(windows, Some(Windows::Session { .. }));
        let has_none = self.aggregate_calls.is_empty();
        self.compiler.check(
            select.group_by[0].span,
            [(has_none, "GROUP BY needs an aggregate", "add one, such as COUNT(*)")],
        );
        for ((aggregate, argument), span) in &aggregates {
            let can_subtract = matches!(
                aggregate,
                Aggregate::Count
                    | Aggregate::Sum
                    | Aggregate::Histogram
                    | Aggregate::List { limit: Limit::None, .. }
            );
            let needs_order = match aggregate {
                Aggregate::Top { .. } => matches!(argument, Expr::Call(call) if call.result.is_nested()),
                Aggregate::List { limit, .. } => *limit != Limit::None,
                other => matches!(other, Aggregate::Earliest { .. } | Aggregate::Latest { .. }),
            };
            let rules = [
                (
                    input.is_table && !can_subtract,
                    "this aggregate is not supported on a table",
                    "use one that can subtract a row when it changes, such as COUNT or SUM",
                ),
                (
                    is_session && needs_order,
                    "this aggregate is not supported in session windows",
                    "use MIN or MAX",
                ),
            ];
            self.compiler.check(*span, rules);
        }
        let is_final = select.emit.is_some_and(|(is_final, _)| is_final);
        let (grace, retention) =
            select.windows.map_or((0, 0), |(clause, span)| self.grace_and_retention(clause, span, is_final));
        Grouping {
            aggregates: aggregates.into_iter().map(|(aggregate, _)| aggregate).collect(),
            windows,
            grace,
            retention,
            is_final,
            having,
        }
    }

    /// Returns the grace period and the retention of a window, with their defaults.
    fn grace_and_retention(&mut self, clause: WindowClause, span: Span, is_final: bool) -> (Millis, Millis) {
        let (Windows::Hopping { size, .. } | Windows::Sliding { size } | Windows::Session { gap: size }) =
            clause.windows;
        let grace = clause.grace.unwrap_or(if is_final { 0 } else { default_grace(size) });
        let retention = clause.retention.unwrap_or(size + grace);
        let message = format!(
            "RETENTION is {retention} ms, expected at least the window plus its grace period, {} ms",
            size + grace
        );
        self.compiler
            .check(span, [(retention < size + grace, message, "raise it, or set a shorter GRACE PERIOD")]);
        (grace, retention)
    }

    /// Rewrites an expression to be evaluated on a group's key and aggregates.
    fn of_group(&mut self, Typed { mut expr, span, .. }: Typed, key: &[KeyPart]) -> Expr {
        read_from_key(&mut expr, key);
        if let Some(n) = expr.columns().first() {
            let message =
                format!("column `{}` is neither grouped nor aggregated", self.fields[*n].column.name);
            self.compiler.error(span, message, "add it to GROUP BY, or put it into an aggregate");
        }
        expr
    }
}

/// Replaces the parts of an expression that equal a key column with that column.
fn read_from_key(expr: &mut Expr, key: &[KeyPart]) {
    expr.walk(&mut |inner| {
        if let Some(n) = key.iter().position(|part| part.forms.contains(inner)) {
            *inner = Expr::Key((key.len() > 1).then_some(n));
        }
    });
}
