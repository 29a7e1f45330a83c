//! The grammar of expressions, from the weakest operator to the strongest.

use std::cmp::Ordering::{self, Equal, Greater, Less};

use super::lexer::Token;
use super::{Form, Name, Node, Parsed, Parser, Span};
use crate::cast::{parse_decimal, rounded, type_of_decimal};
use crate::expression::Operator;
use crate::types::Type;
use crate::value::Value;

/// The limit on the levels of an expression, which keeps its evaluation from overflowing the stack. Source: this project's choice.
const MAX_HEIGHT: usize = 128;
const COMPARISONS: [(&str, [Ordering; 2]); 7] = [
    ("=", [Equal; 2]),
    ("<>", [Less, Greater]),
    ("!=", [Less, Greater]),
    ("<", [Less; 2]),
    ("<=", [Less, Equal]),
    (">", [Greater; 2]),
    (">=", [Greater, Equal]),
];

impl Parser<'_> {
    pub(in crate::sql) fn expression(&mut self) -> Parsed<Node> {
        self.nested(|parser| {
            parser.chain(&[("OR", Operator::Or)], |parser| {
                parser.chain(&[("AND", Operator::And)], Self::negation)
            })
        })
    }

    /// Creates a node that extends from `start` to the last token that was read.
    fn node(&self, start: Span, form: Form, children: Vec<Node>) -> Parsed<Node> {
        let height = children.iter().map(|child| child.height + 1).max().unwrap_or(0);
        let node = Node { form, children, span: self.since(start), height };
        if height > MAX_HEIGHT { Err(self.error("this expression has too many levels")) } else { Ok(node) }
    }

    /// Reads operands with left-associative operators between them.
    fn chain(
        &mut self,
        operators: &[(&str, Operator)],
        operand: fn(&mut Self) -> Parsed<Node>,
    ) -> Parsed<Node> {
        let start = self.span();
        let mut left = operand(self)?;
        while let Some((_, operator)) = operators.iter().find(|(symbol, _)| self.eat(symbol)) {
            let right = operand(self)?;
            left = self.node(start, Form::Operator(*operator), vec![left, right])?;
        }
        Ok(left)
    }

    fn negation(&mut self) -> Parsed<Node> {
        let start = self.span();
        match self.after("NOT", |parser| parser.nested(Self::negation))? {
            Some(inner) => self.node(start, Form::Operator(Operator::Not), vec![inner]),
            None => self.predicate(),
        }
    }

    fn predicate(&mut self) -> Parsed<Node> {
        let start = self.span();
        let first = self.value()?;
        let starts_with_is = self.eat("IS");
        let is_negated = self.eat("NOT");
        let (operator, others) = if starts_with_is {
            if self.either("NULL", "DISTINCT FROM")? {
                (Operator::IsNull, Vec::new())
            } else {
                (Operator::IsDistinct, vec![self.value()?])
            }
        } else if self.eat("IN") {
            (Operator::In, self.bracketed(Self::expression)?)
        } else if self.eat("LIKE") {
            self.like()?
        } else if self.eat("BETWEEN") {
            let low = self.value()?;
            self.expect("AND")?;
            (Operator::Between, vec![low, self.value()?])
        } else if is_negated {
            return self.expected("BETWEEN, IN or LIKE");
        } else {
            match COMPARISONS.into_iter().find(|(symbol, _)| self.eat(symbol)) {
                Some((_, accepted)) => (Operator::Compare(accepted), vec![self.value()?]),
                None => return Ok(first),
            }
        };
        let node = self.node(start, Form::Operator(operator), [first].into_iter().chain(others).collect())?;
        if is_negated { self.node(start, Form::Operator(Operator::Not), vec![node]) } else { Ok(node) }
    }

    fn like(&mut self) -> Parsed<(Operator, Vec<Node>)> {
        let pattern = self.value()?;
        let escape = self.after("ESCAPE", |parser| {
            let error = parser.error("ESCAPE takes one character");
            parser.string()?.parse().map_err(|_| error)
        })?;
        Ok((Operator::Like(escape), vec![pattern]))
    }

    /// Reads an expression that is not a condition, unless it is in brackets.
    pub(super) fn value(&mut self) -> Parsed<Node> {
        let start = self.span();
        let mut left = self.sum()?;
        while self.eat("||") {
            let name = Name { text: "CONCAT".to_owned(), written: "||".to_owned(), span: self.since(start) };
            let right = self.sum()?;
            left = self.node(start, Form::Call(name), vec![left, right])?;
        }
        Ok(left)
    }

    fn sum(&mut self) -> Parsed<Node> {
        use Operator::Arithmetic;
        self.chain(&[("+", Arithmetic('+')), ("-", Arithmetic('-'))], |parser| {
            parser.chain(
                &[("*", Arithmetic('*')), ("/", Arithmetic('/')), ("%", Arithmetic('%'))],
                Self::signed,
            )
        })
    }

    fn signed(&mut self) -> Parsed<Node> {
        let start = self.span();
        let Some(sign) = ['+', '-'].into_iter().find(|sign| self.eat(&sign.to_string())) else {
            return self.access();
        };
        if let Token::Number(digits) = *self.peek(0) {
            return self.number(start, &format!("{sign}{digits}"));
        }
        let inner = self.nested(Self::signed)?;
        self.node(start, Form::Sign(sign), vec![inner])
    }

    fn access(&mut self) -> Parsed<Node> {
        let start = self.span();
        let mut base = self.primary()?;
        loop {
            base = if self.eat("[") {
                let index = self.expression()?;
                self.expect("]")?;
                self.node(start, Form::Operator(Operator::Subscript), vec![base, index])?
            } else if !self.peek_is("-> *") && self.eat("->") {
                let field = Form::Field(self.name()?);
                self.node(start, field, vec![base])?
            } else {
                return Ok(base);
            };
        }
    }

    fn primary(&mut self) -> Parsed<Node> {
        let start = self.span();
        let (form, children) = match *self.peek(0) {
            Token::Number(digits) => return self.number(start, digits),
            Token::Text(_) => (Form::Literal(self.string()?.into(), Type::String), Vec::new()),
            Token::Symbol("(") => {
                self.advance();
                let inner = self.expression()?;
                return self.expect(")").map(|()| inner);
            }
            Token::Word(_) | Token::QuotedName(_) if !self.peek_is_clause() || self.peek_is("_ .") => {
                self.named()?
            }
            _ => return self.expected("an expression"),
        };
        self.node(start, form, children)
    }

    /// Reads an expression that starts with a keyword or a name.
    fn named(&mut self) -> Parsed<(Form, Vec<Node>)> {
        let constants = [
            ("NULL", Value::Null, Type::Null),
            ("TRUE", true.into(), Type::Boolean),
            ("FALSE", false.into(), Type::Boolean),
        ];
        if let Some((_, value, kind)) = constants.into_iter().find(|(word, ..)| self.eat(word)) {
            Ok((Form::Literal(value, kind), Vec::new()))
        } else if self.eat("CASE") {
            Ok((Form::Operator(Operator::Case), self.branches()?))
        } else if self.eat("CAST (") {
            let inner = self.expression()?;
            self.expect("AS")?;
            let to = self.type_name()?;
            self.expect(")").map(|()| (Form::Cast(to), vec![inner]))
        } else if self.eat("ARRAY [") {
            Ok((Form::Array, self.list_until("]", Self::expression)?))
        } else if self.eat("MAP (") {
            let entries = self.list_until(")", |parser| Ok([parser.expression()?, parser.assigned()?]))?;
            Ok((Form::Operator(Operator::Map), entries.into_iter().flatten().collect()))
        } else if self.eat("STRUCT (") {
            let (names, fields) =
                self.list_until(")", |parser| Ok((parser.name()?, parser.assigned()?)))?.into_iter().unzip();
            Ok((Form::Struct(names), fields))
        } else {
            let name = self.name()?;
            if self.eat("( * )") {
                Ok((Form::Call(name), Vec::new()))
            } else if self.eat("(") {
                Ok((Form::Call(name), self.list_until(")", Self::argument)?))
            } else if self.eat(".") {
                Ok((Form::Column(Some(name), self.name()?), Vec::new()))
            } else {
                Ok((Form::Column(None, name), Vec::new()))
            }
        }
    }

    fn assigned(&mut self) -> Parsed<Node> {
        self.expect(":=")?;
        self.expression()
    }

    fn branches(&mut self) -> Parsed<Vec<Node>> {
        if !self.peek_is("WHEN") {
            return Err(self.error("as in ksqlDB, CASE takes no operand: write `CASE WHEN x = 1 THEN ...`"));
        }
        let mut all = Vec::new();
        while self.eat("WHEN") {
            all.push(self.expression()?);
            self.expect("THEN")?;
            all.push(self.expression()?);
        }
        let null = self.node(self.span(), Form::Literal(Value::Null, Type::Null), Vec::new())?;
        all.push(self.after("ELSE", Self::expression)?.unwrap_or(null));
        self.expect("END").map(|()| all)
    }

    fn argument(&mut self) -> Parsed<Node> {
        let start = self.span();
        let parameters = self.attempt(|parser| {
            let names =
                if parser.peek_is("(") { parser.bracketed(Self::name)? } else { vec![parser.name()?] };
            parser.expect("=>").map(|()| names)
        });
        let body = self.expression()?;
        match parameters {
            Some(names) => self.node(start, Form::Lambda(names), vec![body]),
            None => Ok(body),
        }
    }

    /// Consumes a number: an integer, a decimal if it has a point, or a double if it has an exponent.
    fn number(&mut self, start: Span, text: &str) -> Parsed<Node> {
        let literal = if text.contains(['e', 'E']) {
            crate::cast::parse(text, &Type::Double).zip(Some(Type::Double))
        } else if text.contains('.') {
            parse_decimal(text).and_then(|number| {
                rounded(&number, &type_of_decimal(&number)).zip(Some(type_of_decimal(&number)))
            })
        } else {
            [Type::Int, Type::Bigint]
                .into_iter()
                .find_map(|kind| crate::cast::parse(text, &kind).zip(Some(kind)))
        };
        let (value, kind) = literal.ok_or_else(|| self.error("this number is too large for its type"))?;
        self.advance();
        self.node(start, Form::Literal(value, kind), Vec::new())
    }
}
