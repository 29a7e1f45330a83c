//! The syntax tree and parser of statements. `sqlparser` has none of ksqlDB's clauses, so they are parsed
//! here on top of its parser.

use sqlparser::ast::{Expr, Ident};
use sqlparser::dialect::Dialect;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Span, Token, TokenWithSpan, Tokenizer};

use crate::format::MAX_TIMESTAMP;
use crate::query::{JoinWindow, Windows};
use crate::value::Millis;

/// The limits on a statement's size, which keep expressions from overflowing the stack. Source: this
/// project's choice.
const MAX_TOKENS: usize = 1_000;
const MAX_NESTING: usize = 16;
const DAY: Millis = 86_400_000;
const UNITS: [(&str, Millis); 5] =
    [("MILLISECOND", 1), ("SECOND", 1_000), ("MINUTE", 60_000), ("HOUR", 3_600_000), ("DAY", DAY)];
/// The keywords that cannot be used as an alias.
const CLAUSES: &str =
    "FROM JOIN INNER LEFT RIGHT FULL WITHIN ON WINDOW WHERE GROUP PARTITION HAVING EMIT ORDER LIMIT";

#[derive(Debug)]
struct KsqlDialect;

impl Dialect for KsqlDialect {
    fn is_identifier_start(&self, letter: char) -> bool {
        letter.is_alphabetic() || letter == '_'
    }

    fn is_identifier_part(&self, letter: char) -> bool {
        letter.is_alphanumeric() || letter == '_'
    }
}

/// A value with its source location.
pub(super) type Spanned<T> = (T, Span);

pub(super) enum Statement {
    Declare(CreateHeader, Vec<ColumnDef>),
    Derive(CreateHeader, Select),
    Insert(Ident, Select),
    Select(Spanned<Select>),
    /// A statement with no effect, namely `SET 'auto.offset.reset' = 'earliest'`, which is the default.
    NoOp,
}

/// The name, kind and `WITH` properties of a `CREATE STREAM` or `CREATE TABLE` statement.
pub(super) struct CreateHeader {
    pub name: Ident,
    pub is_table: bool,
    pub properties: Vec<(Ident, Spanned<String>)>,
}

pub(super) struct ColumnDef {
    pub name: Ident,
    pub kind: Spanned<String>,
    pub is_key: bool,
}

pub(super) struct Select {
    pub items: Vec<Item>,
    pub from: Source,
    pub join: Option<JoinClause>,
    /// The `WINDOW` clause, with its grace period if one is given.
    pub windows: Option<Spanned<(Windows, Option<Millis>)>>,
    pub filter: Option<Spanned<Expr>>,
    pub group_by: Vec<Spanned<Expr>>,
    pub partition_by: Vec<Spanned<Expr>>,
    pub having: Option<Spanned<Expr>>,
    /// The `EMIT` clause: true for `FINAL`, false for `CHANGES`.
    pub emit: Option<Spanned<bool>>,
}

pub(super) enum Item {
    /// `*`, or `alias.*`.
    All(Spanned<Option<Ident>>),
    One(Box<Spanned<Expr>>, Option<Ident>),
}

pub(super) struct Source {
    pub name: Ident,
    pub alias: Ident,
}

pub(super) struct JoinClause {
    pub with: Source,
    pub is_outer: [bool; 2],
    pub within: Option<JoinWindow>,
    pub on: Spanned<Expr>,
}

/// A syntax error in a statement.
pub(super) struct SyntaxError {
    pub span: Span,
    pub message: String,
    /// The name of the relation that the statement would have created.
    pub name: Option<String>,
}

type Parsed<T> = Result<T, SyntaxError>;

/// Returns the default grace period for a window of this size: 24 hours minus the size (as before KIP-633).
pub(super) fn default_grace(size: Millis) -> Millis {
    (DAY - size).max(0)
}

/// Parses each statement of a script.
pub(super) fn parse(text: &str) -> Vec<Parsed<Statement>> {
    let mut tokens = match Tokenizer::new(&KsqlDialect, text).tokenize_with_location() {
        Ok(tokens) => tokens,
        Err(error) => {
            let span = Span::new(error.location, error.location);
            return vec![Err(SyntaxError { span, message: error.message.to_lowercase(), name: None })];
        }
    };
    tokens.retain(|one| !matches!(one.token, Token::Whitespace(_)));
    let statement = |tokens: &[TokenWithSpan]| {
        let parser = Parser::new(&KsqlDialect).with_recursion_limit(MAX_NESTING);
        let parser = parser.with_tokens_with_locations(tokens.to_vec());
        let mut reader = StatementParser { parser, last: tokens.last()?.span, name: None };
        Some(match tokens.len() {
            ..=MAX_TOKENS => reader.statement(),
            _ => Err(reader.error(format!("this statement has more than {MAX_TOKENS} tokens"))),
        })
    };
    tokens.split(|one| one.token == Token::SemiColon).filter_map(statement).collect()
}

struct StatementParser {
    parser: Parser<'static>,
    last: Span,
    name: Option<String>,
}

impl StatementParser {
    fn statement(&mut self) -> Parsed<Statement> {
        let statement = if self.eat("CREATE") {
            self.create()?
        } else if self.eat("INSERT INTO") {
            Statement::Insert(self.name()?, self.select()?)
        } else if self.peek_is("SELECT") {
            Statement::Select(self.spanned(Self::select)?)
        } else if self.eat("SET 'auto.offset.reset' = 'earliest'") {
            Statement::NoOp
        } else if self.peek_is("SET") {
            return Err(
                self.error("SET is not supported: put settings in the `config` of a [[stream]]".to_owned())
            );
        } else {
            return self.expected("CREATE, INSERT INTO or SELECT");
        };
        if self.parser.peek_token().token == Token::EOF { Ok(statement) } else { self.expected("`;`") }
    }

    fn create(&mut self) -> Parsed<Statement> {
        // These keywords have no effect: a script starts with no relations, and nothing is ever inserted into
        // a source.
        self.eat("OR REPLACE");
        self.eat("SOURCE");
        let is_table = self.either("TABLE", "STREAM")?;
        self.eat("IF NOT EXISTS");
        let name = self.name()?;
        self.name = Some(name.value.clone());
        let columns = if self.peek_is("(") { Some(self.bracketed(Self::column)?) } else { None };
        let properties = self.after("WITH", |own| own.bracketed(Self::property))?.unwrap_or_default();
        let head = CreateHeader { name, is_table, properties };
        match columns {
            Some(columns) => Ok(Statement::Declare(head, columns)),
            None if self.eat("AS") => Ok(Statement::Derive(head, self.select()?)),
            None => self.expected("columns in brackets, or AS SELECT"),
        }
    }

    fn column(&mut self) -> Parsed<ColumnDef> {
        let name = self.name()?;
        let (kind, span) = self.spanned(|own| own.delegate(Parser::parse_data_type))?;
        Ok(ColumnDef {
            name,
            kind: (kind.to_string(), span),
            is_key: self.eat("PRIMARY KEY") || self.eat("KEY"),
        })
    }

    fn property(&mut self) -> Parsed<(Ident, Spanned<String>)> {
        let name = self.name()?;
        self.expect("=")?;
        match self.parser.peek_token().token {
            Token::SingleQuotedString(text) | Token::Number(text, _) => {
                Ok((name, (text, self.parser.next_token().span)))
            }
            _ => self.expected("a number, or text in single quotes"),
        }
    }

    fn select(&mut self) -> Parsed<Select> {
        self.expect("SELECT")?;
        let items = self.list(Self::item)?;
        self.expect("FROM")?;
        let (from, join) = (self.source()?, self.join()?);
        let second = self.error(
            "a query can have only one join: name the first join's result with CREATE, and join that"
                .to_owned(),
        );
        if self.join()?.is_some() {
            return Err(second);
        }
        Ok(Select {
            items,
            from,
            join,
            windows: self.after("WINDOW", |own| own.spanned(Self::windows))?,
            filter: self.after("WHERE", Self::expression)?,
            group_by: self.after("GROUP BY", |own| own.list(Self::expression))?.unwrap_or_default(),
            partition_by: self.after("PARTITION BY", |own| own.list(Self::expression))?.unwrap_or_default(),
            having: self.after("HAVING", Self::expression)?,
            emit: self.after("EMIT", |own| own.spanned(|own| own.either("FINAL", "CHANGES")))?,
        })
    }

    fn item(&mut self) -> Parsed<Item> {
        let span = self.current_span();
        if self.eat("*") {
            return Ok(Item::All((None, span)));
        }
        if matches!(self.parser.peek_tokens(), [_, Token::Period, Token::Mul]) {
            let of = self.name()?;
            return self.expect(". *").map(|()| Item::All((Some(of), span)));
        }
        Ok(Item::One(Box::new(self.expression()?), self.alias()?))
    }

    fn source(&mut self) -> Parsed<Source> {
        let name = self.name()?;
        Ok(Source { alias: self.alias()?.unwrap_or_else(|| name.clone()), name })
    }

    fn alias(&mut self) -> Parsed<Option<Ident>> {
        let is_name = matches!(self.parser.peek_token().token, Token::Word(_)) && !self.peek_is_clause();
        (self.eat("AS") || is_name).then(|| self.name()).transpose()
    }

    fn join(&mut self) -> Parsed<Option<JoinClause>> {
        let kinds =
            [("INNER", [false; 2]), ("LEFT", [true, false]), ("RIGHT", [false, true]), ("FULL", [true; 2])];
        let is_outer = match kinds.into_iter().find(|(word, _)| self.eat(word)) {
            Some((_, is_outer)) => is_outer,
            None if self.peek_is("JOIN") => [false; 2],
            None => return Ok(None),
        };
        self.eat("OUTER");
        self.expect("JOIN")?;
        let (with, within) = (self.source()?, self.after("WITHIN", Self::within)?);
        self.expect("ON")?;
        Ok(Some(JoinClause { with, is_outer, within, on: self.expression()? }))
    }

    fn within(&mut self) -> Parsed<JoinWindow> {
        let (before, after) = match self.after("(", Self::duration)? {
            Some(before) => {
                let after = self.duration_after(",")?;
                self.expect(")").map(|()| (before, after))?
            }
            None => self.duration().map(|both| (both, both))?,
        };
        let grace = self.after("GRACE PERIOD", Self::duration)?;
        Ok(JoinWindow {
            before,
            after,
            grace: grace.unwrap_or(default_grace(before + after)),
            is_eager: grace.is_none(),
        })
    }

    fn windows(&mut self) -> Parsed<(Windows, Option<Millis>)> {
        let windows = if self.eat("TUMBLING") {
            self.duration_after("( SIZE").map(|size| Windows::Hopping { size, advance: size })?
        } else if self.eat("HOPPING") {
            Windows::Hopping {
                size: self.duration_after("( SIZE")?,
                advance: self.duration_after(", ADVANCE BY")?,
            }
        } else if self.eat("SLIDING") {
            self.expect("(")?;
            self.eat("SIZE");
            Windows::Sliding { size: self.duration()? }
        } else if self.eat("SESSION") {
            Windows::Session { gap: self.duration_after("(")? }
        } else {
            return self.expected("TUMBLING, HOPPING, SLIDING or SESSION");
        };
        // `RETENTION` is ignored: closed windows stay in their topic, from which pull queries are served.
        self.after(", RETENTION", Self::duration)?;
        let grace = self.after(",", |own| own.duration_after("GRACE PERIOD"))?;
        self.expect(")").map(|()| (windows, grace))
    }

    fn duration_after(&mut self, keywords: &str) -> Parsed<Millis> {
        self.expect(keywords)?;
        self.duration()
    }

    fn duration(&mut self) -> Parsed<Millis> {
        let too_long = self.error("this duration is too long".to_owned());
        let Ok(number) = self.parser.peek_token().to_string().parse::<Millis>() else {
            return self.expected("a whole number");
        };
        self.parser.next_token();
        match UNITS.into_iter().find(|(unit, _)| self.eat(unit) || self.eat(&format!("{unit}S"))) {
            Some((_, unit)) => number.checked_mul(unit).filter(|time| *time < MAX_TIMESTAMP).ok_or(too_long),
            None => self.expected("MILLISECONDS, SECONDS, MINUTES, HOURS or DAYS"),
        }
    }

    fn expression(&mut self) -> Parsed<Spanned<Expr>> {
        if self.peek_is_clause() && self.parser.peek_nth_token(1).token != Token::Period {
            return self.expected("an expression");
        }
        self.spanned(|own| own.delegate(Parser::parse_expr))
    }

    fn name(&mut self) -> Parsed<Ident> {
        self.delegate(Parser::parse_identifier)
    }

    /// Runs one of `sqlparser`'s parse functions. Its errors give their location only as text, so the span is
    /// recovered from that.
    fn delegate<T>(&mut self, read: fn(&mut Parser<'static>) -> Result<T, ParserError>) -> Parsed<T> {
        read(&mut self.parser).map_err(|error| {
            let ParserError::ParserError(message) = error else {
                return self.error("this statement is nested too deeply".to_owned());
            };
            let mut tokens =
                (0..MAX_TOKENS).map(|n| self.parser.token_at(n)).take_while(|one| one.token != Token::EOF);
            let spanned =
                tokens.find_map(|one| Some((message.strip_suffix(&one.span.start.to_string())?, one.span)));
            let (message, span) = spanned.unwrap_or((&message, self.last));
            let message = message
                .replace("Expected:", "expected")
                .replace(": EOF", " the end")
                .replace("found:", "found");
            SyntaxError { span, ..self.error(message) }
        })
    }

    fn spanned<T>(&mut self, read: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<Spanned<T>> {
        let start = self.current_span();
        Ok((read(self)?, start.union(&self.parser.get_current_token().span)))
    }

    fn after<T>(&mut self, keywords: &str, read: impl FnOnce(&mut Self) -> Parsed<T>) -> Parsed<Option<T>> {
        self.eat(keywords).then(|| read(self)).transpose()
    }

    fn list<T>(&mut self, read: fn(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        let mut all = vec![read(self)?];
        while self.eat(",") {
            all.push(read(self)?);
        }
        Ok(all)
    }

    fn bracketed<T>(&mut self, read: fn(&mut Self) -> Parsed<T>) -> Parsed<Vec<T>> {
        self.expect("(")?;
        let all = self.list(read)?;
        self.expect(")").map(|()| all)
    }

    /// Consumes one of two keywords and returns whether it was `one`.
    fn either(&mut self, one: &str, other: &str) -> Parsed<bool> {
        let is_one = self.eat(one);
        if is_one || self.eat(other) { Ok(is_one) } else { self.expected(&format!("{other} or {one}")) }
    }

    /// Returns whether the next tokens match `keywords`, which are separated by spaces.
    fn peek_is(&self, keywords: &str) -> bool {
        keywords
            .split(' ')
            .enumerate()
            .all(|(n, word)| self.parser.peek_nth_token(n).to_string().eq_ignore_ascii_case(word))
    }

    fn peek_is_clause(&self) -> bool {
        CLAUSES.split(' ').any(|word| self.peek_is(word))
    }

    fn eat(&mut self, keywords: &str) -> bool {
        let is_there = self.peek_is(keywords);
        if is_there {
            keywords.split(' ').for_each(|_| self.parser.advance_token());
        }
        is_there
    }

    fn expect(&mut self, keywords: &str) -> Parsed<()> {
        let missing = keywords.split(' ').find(|word| !self.eat(word));
        missing.map_or(Ok(()), |word| self.expected(&format!("`{word}`")))
    }

    fn expected<T>(&self, what: &str) -> Parsed<T> {
        Err(self.error(match self.parser.peek_token().token {
            Token::EOF => format!("expected {what}, found the end"),
            found => format!("expected {what}, found `{found}`"),
        }))
    }

    fn current_span(&self) -> Span {
        let next = self.parser.peek_token();
        if next.token == Token::EOF { self.last } else { next.span }
    }

    fn error(&self, message: String) -> SyntaxError {
        SyntaxError { span: self.current_span(), message, name: self.name.clone() }
    }
}
