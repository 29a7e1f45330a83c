//! Type checking of function calls.

use super::scope::{Scope, Typed};
use super::signature::{Parameter, Signature, Variables};
use super::suggest;
use super::syntax::{Form, Name, Node, Parser, Span};
use crate::expression::{Expr, Operator};
use crate::functions::aggregates::{AGGREGATES, AggregateFunction, Definition};
use crate::functions::{Function, Header};
use crate::query::Aggregate;
use crate::time::{LETTERS, Pattern, unit};
use crate::types::{Column, Type};
use crate::value::Value;

/// The argument used for `COUNT(*)`, which is never null.
pub(super) const EVERY_ROW: Expr = Expr::Literal(Value::Int(1));

/// An argument whose type does not depend on the overload, or a lambda.
enum Argument<'a> {
    Value(Typed),
    Lambda(&'a [Name], &'a Node),
}

impl Scope<'_, '_> {
    pub(super) fn function(&mut self, name: &Name, nodes: &[Node], span: Span) -> Option<Typed> {
        if let Some(function) = AGGREGATES.iter().find(|function| function.header.name == name.text) {
            return self.aggregate(function, name, nodes, span);
        }
        let Some(function) = Function::all().find(|function| function.header.name == name.text) else {
            let functions = Function::all()
                .map(|function| function.header.name)
                .chain(AGGREGATES.iter().map(|function| function.header.name));
            let help = Some(suggest(&name.text, functions)).filter(|help| help.ends_with('?'));
            let help =
                help.unwrap_or_else(|| "docs/reference/sql-functions.md lists the functions".to_owned());
            return self.error(name.span, format!("unknown function `{}`", name.written), help);
        };
        let is_exploding = Function::EXPLODING.contains(&function.header.name);
        let outside = self.exploded.take_if(|_| is_exploding);
        let resolved = self.overload(&function.header, name, nodes);
        self.exploded = outside.or(self.exploded.take());
        let (arguments, kind) = resolved?;
        let call = Typed::call(Operator::Function(function), arguments, kind, span);
        if !is_exploding {
            return Some(call);
        }
        let exploded = if self.variables.is_empty() { self.exploded.as_mut() } else { None };
        let Some(arrays) = exploded else {
            let help = "use it in the SELECT of a stream without GROUP BY, and do not nest it";
            return self.error(name.span, format!("{} is not allowed here", name.text), help);
        };
        arrays.push(call.expr);
        Some(Typed { expr: Expr::Column(self.fields.len() + arrays.len() - 1), ..call })
    }

    /// Returns the converted arguments and the result type of the overload that fits. An exact one is preferred.
    fn overload(&mut self, header: &Header, name: &Name, nodes: &[Node]) -> Option<(Vec<Typed>, Type)> {
        let signatures = Signature::of(header);
        let takes_unit = signatures[0]
            .parameters(nodes.len())
            .is_some_and(|all| all.iter().any(|parameter| parameter.is("UNIT")));
        let arguments: Vec<_> =
            nodes.iter().enumerate().map(|(n, node)| self.argument(node, takes_unit && n == 0)).collect();
        let arguments = arguments.into_iter().collect::<Option<Vec<_>>>()?;
        let errors = self.compiler.errors.len();
        for may_widen in [false, true] {
            let mut found: Vec<_> = signatures
                .iter()
                .filter_map(|signature| self.apply(signature, &arguments, may_widen))
                .collect();
            if found.len() > 1 {
                let message = format!("several signatures of `{}` accept these arguments", name.written);
                return self.error(name.span, message, "use CAST to choose one");
            }
            if !found.is_empty() || self.compiler.errors.len() > errors {
                return found.pop();
            }
        }
        let kind = |argument: &Argument<'_>| {
            if let Argument::Value(typed) = argument { typed.kind.to_string() } else { "lambda".to_owned() }
        };
        let given = arguments.iter().map(kind).collect::<Vec<_>>().join(", ");
        let help = format!("its signatures are {}; use CAST to convert an argument", header.signatures);
        self.error(name.span, format!("`{}` does not accept arguments of type ({given})", name.written), help)
    }

    fn argument<'n>(&mut self, node: &'n Node, is_unit: bool) -> Option<Argument<'n>> {
        let span = node.span;
        Some(Argument::Value(match &node.form {
            Form::Lambda(names) => return Some(Argument::Lambda(names, &node.children[0])),
            form if is_unit => {
                let length = if let Form::Column(None, name) = form { unit(&name.text) } else { None };
                let length = length.or_else(|| {
                    self.error(
                        span,
                        "this is not a unit",
                        "write MILLISECONDS, SECONDS, MINUTES, HOURS or DAYS",
                    )
                })?;
                Typed { expr: Expr::Literal(length.into()), kind: Type::Bigint, span }
            }
            Form::Call(_) => self
                .bind(node)
                .map(|call| Typed::call(Operator::OrNull, vec![call.clone()], call.kind, span))?,
            _ => self.bind(node)?,
        }))
    }

    fn apply(
        &mut self,
        signature: &Signature,
        arguments: &[Argument<'_>],
        may_widen: bool,
    ) -> Option<(Vec<Typed>, Type)> {
        let mut variables = Variables::default();
        let mut all = Vec::new();
        let parameters = signature.parameters(arguments.len())?;
        for (parameter, argument) in parameters.iter().zip(arguments) {
            let typed = match argument {
                Argument::Value(typed) if parameter.inputs.is_empty() => typed.clone(),
                Argument::Lambda(names, body) if names.len() == parameter.inputs.len() => {
                    self.lambda(names, parameter.inputs.iter().map(|input| variables.resolve(input)), body)?
                }
                _ => return None,
            };
            let is_exact = variables.accept(&parameter.kind, &typed.kind, false);
            let is_widened = !is_exact
                && may_widen
                && parameter.inputs.is_empty()
                && variables.accept(&parameter.kind, &typed.kind, true);
            all.push(if is_widened {
                typed.cast(&variables.resolve(&parameter.kind))
            } else if is_exact {
                typed
            } else {
                return None;
            });
        }
        parameters
            .iter()
            .zip(&all)
            .try_for_each(|(parameter, typed)| self.check_pattern(parameter, typed))?;
        let result = variables.resolve(&signature.result);
        if result.contains(&|kind| *kind == Type::Null) { None } else { Some((all, result)) }
    }

    fn lambda(&mut self, names: &[Name], kinds: impl Iterator<Item = Type>, body: &Node) -> Option<Typed> {
        let outer = self.variables.len();
        for (name, kind) in names.iter().zip(kinds) {
            let mut columns = self.variables.iter().chain(self.fields.iter().map(|field| &field.column));
            if columns.any(|function| function.name == name.text) {
                self.compiler.error(
                    name.span,
                    format!("`{}` is already a column or a parameter", name.written),
                    "rename this one",
                );
            }
            self.variables.push(Column::new(&name.text, kind));
        }
        let body = self.bind(body);
        self.variables.truncate(outer);
        body.map(|body| Typed::call(Operator::Lambda, vec![body.clone()], body.kind, body.span))
    }

    /// Refuses a literal pattern that cannot be used, because every call with it would fail.
    fn check_pattern(&mut self, parameter: &Parameter, argument: &Typed) -> Option<()> {
        let Expr::Literal(Value::Text(text)) = &argument.expr else { return Some(()) };
        if parameter.is("PATTERN") && Pattern::new(text, LETTERS).is_none() {
            return self.error(
                argument.span,
                "this pattern is not supported",
                format!("use the letters {LETTERS}, and quote other ones"),
            );
        }
        if parameter.is("REGEX")
            && let Err(error) = regex_lite::Regex::new(text)
        {
            return self.error(argument.span, "this regular expression is not supported", error.to_string());
        }
        Some(())
    }

    fn aggregate(
        &mut self,
        function: &AggregateFunction,
        name: &Name,
        nodes: &[Node],
        span: Span,
    ) -> Option<Typed> {
        // The arguments are evaluated for each record, so they cannot use aggregates, window bounds or a lambda's parameters.
        let outside = (
            self.aggregates.take(),
            std::mem::take(&mut self.has_windows),
            std::mem::take(&mut self.variables),
        );
        let resolved = self.overload(&function.header, name, nodes);
        (self.aggregates, self.has_windows, self.variables) = outside;
        self.aggregate_calls.push(name.clone());
        let (arguments, kind) = resolved?;
        if self.aggregates.is_none() {
            let help =
                "use aggregates only in the SELECT or HAVING of a query with GROUP BY, and do not nest them";
            return self.error(name.span, format!("aggregate {} is not allowed here", name.text), help);
        }
        let result = match function.definition {
            Definition::Derived(text) => self.derived(text, arguments, name.span)?,
            Definition::Stored(aggregate) => self.stored(aggregate, arguments, kind, name)?,
        };
        Some(Typed { span, ..result })
    }

    fn derived(&mut self, definition: &str, arguments: Vec<Typed>, span: Span) -> Option<Typed> {
        let node =
            Parser::of_statements(definition)[0].expression().expect("the table's definitions are valid");
        let definitions = ["X", "Y"].map(str::to_owned).into_iter().zip(arguments).collect();
        let outside = std::mem::replace(&mut self.definitions, definitions);
        let calls = self.aggregate_calls.len();
        let count_before = self.aggregates.as_ref()?.len();
        let result = self.bind(&node);
        self.definitions = outside;
        self.aggregate_calls.truncate(calls);
        for (_, aggregate_span) in &mut self.aggregates.as_mut()?[count_before..] {
            *aggregate_span = span;
        }
        result
    }

    fn stored(
        &mut self,
        build: fn(&[Value]) -> Option<Aggregate>,
        mut arguments: Vec<Typed>,
        mut kind: Type,
        name: &Name,
    ) -> Option<Typed> {
        let span = name.span;
        let options = arguments.split_off(if name.text == "TOPK" {
            arguments.len() - 1
        } else {
            arguments.len().min(1)
        });
        let literal = |argument: &Typed| {
            if let Expr::Literal(value) = &argument.expr { Some(value.clone()) } else { None }
        };
        let Some(aggregate) =
            options.iter().map(literal).collect::<Option<Vec<_>>>().and_then(|options| build(&options))
        else {
            return self.error(
                span,
                format!("the options of {} are invalid", name.text),
                "write literals, and a count above 0",
            );
        };
        if arguments.len() > 1 {
            let names = ["sort_col".to_owned()].into_iter().chain((0..).map(|n| format!("col{n}")));
            let element = Type::Struct(
                names
                    .zip(&arguments)
                    .map(|(name, argument)| Column::new(name, argument.kind.clone()))
                    .collect(),
            );
            arguments = vec![Typed::call(Operator::Row, arguments, element.clone(), span)];
            kind = Type::Array(element.into());
        }
        let wanted = (aggregate, arguments.pop().map_or(EVERY_ROW, |argument| argument.expr));
        let all = self.aggregates.as_mut()?;
        let n = all.iter().position(|(aggregate, _)| *aggregate == wanted).unwrap_or(all.len());
        if n == all.len() {
            all.push((wanted, span));
        }
        let result = Typed { expr: Expr::Aggregate(n), kind: kind.clone(), span };
        // An empty sum is the integer 0, and that of INT values is kept with 64 bits.
        Some(if aggregate == Aggregate::Sum {
            Typed::call(Operator::Cast, vec![result], kind, span)
        } else {
            result
        })
    }
}
