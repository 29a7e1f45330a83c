//! Type checking of operators, casts and constructors.

use std::cmp::Ordering;
use std::sync::Arc;

use super::scope::{Scope, Typed};
use super::suggest;
use super::syntax::{Form, Name, Node, Span};
use super::unify::unify;
use crate::expression::{Expr, Operator};
use crate::time::parse_iso_timestamp;
use crate::types::{Column, Type};
use crate::value::Value;

const USE_CAST: &str = "use CAST to convert a value";

impl Scope<'_, '_> {
    /// Checks a node whose children are these operands.
    pub(super) fn operation(&mut self, node: &Node, mut operands: Vec<Typed>) -> Option<Typed> {
        let span = node.span;
        let (operator, kind) = match &node.form {
            Form::Cast(name) => {
                return self
                    .compiler
                    .resolve_type(name)
                    .and_then(|to| self.explicit_cast(operands.pop()?, &to, span));
            }
            Form::Sign(sign) => return self.signed(*sign, operands.pop()?, span),
            Form::Field(name) => return self.struct_field(operands.pop()?, name, span),
            Form::Struct(names) => (Operator::Row, self.struct_type(names, &operands)?),
            Form::Array => (Operator::Row, Type::Array(self.elements(operands.iter_mut().collect(), span)?)),
            Form::Operator(operator) => {
                self.convert_times(node, &mut operands)?;
                (*operator, self.result_type(*operator, &mut operands, span)?)
            }
            _ => return None,
        };
        Some(Typed::call(operator, operands, kind, span))
    }

    fn result_type(&mut self, operator: Operator, operands: &mut [Typed], span: Span) -> Option<Type> {
        let kinds: Vec<_> = operands.iter().map(|operand| operand.kind.clone()).collect();
        let kind = match (operator, &kinds[..]) {
            (Operator::Arithmetic(symbol), [left, right]) => arithmetic_type(symbol, left, right),
            (Operator::Compare(_) | Operator::IsDistinct | Operator::Between, _) => {
                return self.comparison(operator, &kinds, span);
            }
            (Operator::In, _) => {
                self.convert_to_common_type(operands.iter_mut().collect()).map(|_| Some(Type::Boolean))?
            }
            (Operator::Like(_), [Type::String, Type::String]) | (Operator::IsNull, _) => Some(Type::Boolean),
            (Operator::Not | Operator::And | Operator::Or, _) => {
                return operands
                    .iter()
                    .try_fold(Type::Boolean, |_, operand| Some(self.boolean(operand.clone())?.kind));
            }
            (Operator::Case, _) => return self.case_type(operands, span),
            (Operator::Subscript, [Type::Array(element), Type::Int | Type::Bigint]) => {
                Some((**element).clone())
            }
            (Operator::Subscript, [Type::Map(key, value), index]) if **key == *index => {
                Some((**value).clone())
            }
            (Operator::Map, _) => {
                let key = self.elements(operands.iter_mut().step_by(2).collect(), span)?;
                Some(Type::Map(key, self.elements(operands.iter_mut().skip(1).step_by(2).collect(), span)?))
            }
            _ => None,
        };
        let kinds = kinds.iter().map(Type::to_string).collect::<Vec<_>>().join(" and ");
        kind.or_else(|| self.error(span, format!("this operator does not accept {kinds}"), USE_CAST))
    }

    fn comparison(&mut self, operator: Operator, kinds: &[Type], span: Span) -> Option<Type> {
        use Ordering::{Equal, Greater, Less};
        let is_equality =
            matches!(operator, Operator::IsDistinct | Operator::Compare([Equal, Equal] | [Less, Greater]));
        let first = &kinds[0];
        let is_day = |kind: &Type| matches!(kind, Type::Date | Type::Timestamp);
        let is_valid = |other: &Type| match (first, other) {
            (Type::Null, _) => false,
            (Type::String, time) | (time, Type::String) if time.is_time() => true,
            _ => {
                if first.is_number() && other.is_number() || is_day(first) && is_day(other) {
                    true
                } else {
                    std::mem::discriminant(first) == std::mem::discriminant(other)
                        && (is_equality || !first.is_nested() && *first != Type::Boolean)
                }
            }
        };
        let Some(other) = kinds[1..].iter().find(|other| !is_valid(other)) else {
            return Some(Type::Boolean);
        };
        let help = if [first, other].contains(&&Type::Null) {
            "write IS NULL or IS NOT NULL"
        } else if first == other {
            "values of this type can only be tested for equality"
        } else {
            USE_CAST
        };
        self.error(span, format!("{first} cannot be compared with {other} in this way"), help)
    }

    /// Converts the strings that `ROWTIME` or a window bound is compared with to milliseconds.
    fn convert_times(&mut self, node: &Node, operands: &mut [Typed]) -> Option<()> {
        let is_time = |child: &Node| matches!(&child.form, Form::Column(_, name) if ["ROWTIME", "WINDOWSTART", "WINDOWEND"].contains(&&*name.text));
        let is_comparison = matches!(
            node.form,
            Form::Operator(Operator::Compare(_) | Operator::Between | Operator::IsDistinct)
        );
        if is_comparison && node.children.iter().any(is_time) {
            for operand in operands.iter_mut() {
                let Expr::Literal(Value::Text(text)) = &operand.expr else { continue };
                let Some(at) = parse_iso_timestamp(text) else {
                    return self.error(
                        operand.span,
                        format!("'{text}' is not a time"),
                        "write any beginning of '2020-05-26T23:59:58.000+0200'",
                    );
                };
                operand.expr = Expr::Literal(at.into());
                operand.kind = Type::Bigint;
            }
        }
        Some(())
    }

    fn case_type(&mut self, operands: &[Typed], span: Span) -> Option<Type> {
        let (otherwise, branches) = operands.split_last()?;
        for condition in branches.iter().step_by(2) {
            self.boolean(condition.clone())?;
        }
        let mut results =
            branches.iter().skip(1).step_by(2).chain([otherwise]).filter(|branch| branch.kind != Type::Null);
        let Some(first) = results.next() else {
            return self.error(span, "every result of CASE is NULL", "CAST one of them");
        };
        match results.find(|other| other.kind != first.kind) {
            Some(other) => self.error(
                other.span,
                format!("this result is {}, but an earlier one is {}", other.kind, first.kind),
                USE_CAST,
            ),
            None => Some(first.kind.clone()),
        }
    }

    fn explicit_cast(&mut self, inner: Typed, to: &Type, span: Span) -> Option<Typed> {
        if inner.kind.can_cast(to) {
            Some(Typed::call(Operator::Cast, vec![inner], to.clone(), span))
        } else {
            self.error(
                span,
                format!("{} cannot be cast to {to}", inner.kind),
                "see docs/guides/streams.md for the casts",
            )
        }
    }

    fn signed(&mut self, sign: char, inner: Typed, span: Span) -> Option<Typed> {
        let zero = Typed { expr: Expr::Literal(Value::Int(0)), kind: Type::Int, span };
        let kind = inner.kind.clone();
        if kind.is_number() {
            Some(Typed::call(Operator::Arithmetic(sign), vec![zero, inner], kind, span))
        } else {
            self.error(span, format!("a sign needs a number, not {kind}"), USE_CAST)
        }
    }

    pub(super) fn struct_field(&mut self, base: Typed, name: &Name, span: Span) -> Option<Typed> {
        let fields = self.struct_fields(&base)?;
        match fields.iter().position(|field| field.name == name.text) {
            Some(n) => Some(Typed::call(Operator::Field(n), vec![base], fields[n].kind.clone(), span)),
            None => {
                let help = suggest(&name.text, fields.iter().map(|field| field.name.as_str()));
                self.error(name.span, format!("unknown field `{}`", name.written), help)
            }
        }
    }

    pub(super) fn struct_fields(&mut self, base: &Typed) -> Option<Arc<[Column]>> {
        match &base.kind {
            Type::Struct(fields) => Some(fields.clone()),
            other => self.error(
                base.span,
                format!("`->` needs a STRUCT, not {other}"),
                "use `[...]` for an array or a map",
            ),
        }
    }

    fn struct_type(&mut self, names: &[Name], fields: &[Typed]) -> Option<Type> {
        match fields.iter().find(|field| field.kind == Type::Null) {
            Some(null) => {
                self.error(null.span, "the type of this field is unknown", "write `CAST(NULL AS type)`")
            }
            None => self.compiler.struct_of(names.iter().zip(fields.iter().map(|field| field.kind.clone()))),
        }
    }

    /// Converts the elements, keys or values of a constructor to their common type, and returns that.
    fn elements(&mut self, all: Vec<&mut Typed>, span: Span) -> Option<Arc<Type>> {
        match self.convert_to_common_type(all)? {
            Type::Null => self.error(
                span,
                "the type of this array or map is unknown",
                "give it a value, such as `CAST(NULL AS type)`",
            ),
            kind => Some(kind.into()),
        }
    }

    fn convert_to_common_type(&mut self, all: Vec<&mut Typed>) -> Option<Type> {
        let common = all.iter().try_fold(Type::Null, |so_far, operand| {
            let message = || format!("this value cannot be converted from {} to {so_far}", operand.kind);
            unify(&so_far, &operand.kind, Some(&operand.expr))
                .or_else(|| self.error(operand.span, message(), USE_CAST))
        })?;
        for operand in all {
            *operand = operand.clone().cast(&common);
        }
        Some(common)
    }
}

/// Returns the type of an arithmetic result. That of decimals has enough digits for any operands, except in a division.
fn arithmetic_type(symbol: char, left: &Type, right: &Type) -> Option<Type> {
    if (symbol, left, right) == ('+', &Type::String, &Type::String) {
        return Some(Type::String);
    }
    let Type::Decimal { precision, scale } = left.wider(right)? else { return left.wider(right) };
    let (whole, places) = left.digits()?;
    let (other_whole, other_places) = right.digits()?;
    let (whole, scale) = match symbol {
        '*' => (whole + other_whole + 1, places + other_places),
        '/' => (whole + other_places, (places + other_whole + other_places + 1).max(6)),
        '%' => (whole.min(other_whole), scale),
        _ => (precision - scale + 1, scale),
    };
    if whole + scale <= crate::cast::MAX_PRECISION { Some(Type::decimal(whole, scale)) } else { None }
}
