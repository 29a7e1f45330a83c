//! Reads tokens, names, lists and types.

use super::lexer::{Token, tokens};
use super::{Name, Span, Spanned, SyntaxError, TypeName};

/// The limit on nested brackets and operators, which keeps the parser from overflowing the stack. Source: this project's choice.
const MAX_NESTING: usize = 48;

pub(in crate::sql) type Parsed<T> = Result<T, SyntaxError>;

/// A position in the tokens of one statement.
pub(in crate::sql) struct Parser<'a> {
    text: &'a str,
    tokens: Vec<Spanned<Token<'a>>>,
    next: usize,
    nesting: usize,
    /// The name of the relation that the statement creates, once it is known.
    pub(super) created: Option<String>,
}

impl<'a> Parser<'a> {
    /// Returns a parser for each statement of a text.
    pub fn of_statements(text: &'a str) -> Vec<Parser<'a>> {
        let all = tokens(text);
        let statements =
            all.split(|(token, _)| *token == Token::Symbol(";")).filter(|tokens| !tokens.is_empty());
        statements
            .map(|tokens| Parser { text, tokens: tokens.to_vec(), next: 0, nesting: 0, created: None })
            .collect()
    }

    /// Returns the token that is this far ahead.
    pub(super) fn peek(&self, ahead: usize) -> &Token<'a> {
        self.tokens.get(self.next + ahead).map_or(&Token::End, |(token, _)| token)
    }

    pub(super) fn advance(&mut self) {
        self.next += 1;
    }

    /// Returns whether the next tokens match `keywords`, which are separated by spaces. `_` matches any name.
    pub fn peek_is(&self, keywords: &str) -> bool {
        keywords.split(' ').enumerate().all(|(n, wanted)| match self.peek(n) {
            Token::Word(_) | Token::QuotedName(_) if wanted == "_" => true,
            Token::Word(text) | Token::Symbol(text) => text.eq_ignore_ascii_case(wanted),
            _ => false,
        })
    }

    /// Consumes `keywords` if they are next, and returns whether they were.
    pub fn eat(&mut self, keywords: &str) -> bool {
        let is_there = self.peek_is(keywords);
        self.next += if is_there { keywords.split(' ').count() } else { 0 };
        is_there
    }

    pub fn expect(&mut self, keywords: &str) -> Parsed<()> {
        let missing = keywords.split(' ').find(|word| !self.eat(word));
        missing.map_or(Ok(()), |word| self.expected(&format!("`{word}`")))
    }

    /// Consumes one of two keywords and returns whether it was `first`.
    pub(super) fn either(&mut self, first: &str, second: &str) -> Parsed<bool> {
        let is_first = self.eat(first);
        if is_first || self.eat(second) {
            Ok(is_first)
        } else {
            self.expected(&format!("{second} or {first}"))
        }
    }

    pub(super) fn after<T>(
        &mut self,
        keywords: &str,
        read: impl FnOnce(&mut Self) -> Parsed<T>,
    ) -> Parsed<Option<T>> {
        if self.eat(keywords) { read(self).map(Some) } else { Ok(None) }
    }

    /// Reads with `read`, or reads nothing if that fails.
    pub fn attempt<T>(&mut self, read: impl FnOnce(&mut Self) -> Parsed<T>) -> Option<T> {
        let start = self.next;
        read(self).inspect_err(|_| self.next = start).ok()
    }

    pub(super) fn list<T>(&mut self, mut read: impl FnMut(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let mut all = vec![read(self)?];
        while self.eat(",") {
            all.push(read(self)?);
        }
        Ok(all)
    }

    /// Reads a list that may be empty, and the symbol that ends it.
    pub fn list_until<T>(&mut self, end: &str, read: impl FnMut(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let all = if self.peek_is(end) { Vec::new() } else { self.list(read)? };
        self.expect(end).map(|()| all)
    }

    pub(super) fn bracketed<T>(&mut self, read: fn(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        self.expect("(")?;
        let all = self.list(read)?;
        self.expect(")").map(|()| all)
    }

    pub(super) fn spanned<T>(&mut self, read: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<Spanned<T>> {
        let start = self.span();
        Ok((read(self)?, self.since(start)))
    }

    pub(super) fn nested<T>(&mut self, read: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<T> {
        self.nesting += 1;
        let result = if self.nesting > MAX_NESTING {
            Err(self.error("this statement is nested too deeply"))
        } else {
            read(self)
        };
        self.nesting -= 1;
        result
    }

    pub(super) fn name(&mut self) -> Parsed<Name> {
        let (text, written) = match self.peek(0) {
            Token::Word(word) => (word.to_uppercase(), (*word).to_owned()),
            Token::QuotedName(name) => (name.clone(), name.clone()),
            _ => return self.expected("a name"),
        };
        let span = self.span();
        self.advance();
        Ok(Name { text, written, span })
    }

    pub(super) fn string(&mut self) -> Parsed<String> {
        let Token::Text(text) = self.peek(0).clone() else { return self.expected("text in single quotes") };
        self.advance();
        Ok(text)
    }

    pub(super) fn whole_number<T: std::str::FromStr>(&mut self) -> Parsed<T> {
        let number = if let Token::Number(digits) = self.peek(0) { digits.parse().ok() } else { None };
        let Some(number) = number else { return self.expected("a whole number") };
        self.advance();
        Ok(number)
    }

    pub fn type_name(&mut self) -> Parsed<TypeName> {
        self.nested(|parser| {
            if parser.eat("ARRAY <") {
                let element = Box::new(parser.type_name()?);
                parser.expect(">").map(|()| TypeName::Array(element))
            } else if parser.eat("MAP <") {
                let key = Box::new(parser.type_name()?);
                parser.expect(",")?;
                let value = Box::new(parser.type_name()?);
                parser.expect(">").map(|()| TypeName::Map(key, value))
            } else if parser.eat("STRUCT <") {
                parser
                    .list_until(">", |parser| Ok((parser.name()?, parser.type_name()?)))
                    .map(TypeName::Struct)
            } else {
                let name = parser.name()?;
                let has_parameters = !parser.eat("( STRING )") && parser.peek_is("(");
                Ok(TypeName::Named(
                    name,
                    if has_parameters { parser.bracketed(Self::whole_number)? } else { Vec::new() },
                ))
            }
        })
    }

    /// Returns the location of the next token, or of the last one at the end.
    pub(super) fn span(&self) -> Span {
        self.tokens[self.next.min(self.tokens.len() - 1)].1
    }

    /// Returns the location from `start` to the last token that was read.
    pub(super) fn since(&self, start: Span) -> Span {
        Span { start: start.start, end: self.tokens[self.next - 1].1.end }
    }

    pub(super) fn expected<T>(&self, what: &str) -> Parsed<T> {
        let Span { start, end } = self.span();
        Err(self.error(match self.peek(0) {
            Token::End => format!("expected {what}, found the end"),
            Token::Unterminated => "this quote or comment does not end".to_owned(),
            _ => format!("expected {what}, found `{}`", &self.text[start..end]),
        }))
    }

    pub(super) fn error(&self, message: impl Into<String>) -> SyntaxError {
        SyntaxError { span: self.span(), message: message.into(), name: self.created.clone() }
    }
}
