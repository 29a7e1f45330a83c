//! The grammar of statements.

use super::lexer::Token;
use super::{
    ColumnDef, CreateHeader, Item, JoinClause, Name, Node, Parsed, Parser, Select, Source, Spanned,
    Statement, WindowClause,
};
use crate::format::MAX_TIMESTAMP;
use crate::query::{JoinWindow, Windows};
use crate::time::{DAY, unit};
use crate::value::Millis;

/// The keywords that cannot be used as an alias.
const CLAUSES: &str =
    "FROM JOIN INNER LEFT RIGHT FULL WITHIN ON WINDOW WHERE GROUP PARTITION HAVING EMIT ORDER LIMIT";

/// Returns the default grace period for a window of this size: 24 hours minus the size (as before KIP-633).
pub(in crate::sql) fn default_grace(size: Millis) -> Millis {
    (DAY - size).max(0)
}

/// Parses each statement of a script.
pub(in crate::sql) fn parse(text: &str) -> Vec<Parsed<Statement>> {
    Parser::of_statements(text).iter_mut().map(Parser::statement).collect()
}

impl Parser<'_> {
    fn statement(&mut self) -> Parsed<Statement> {
        self.refuse(&[
            "DROP",
            "ALTER",
            "DEFINE",
            "TERMINATE",
            "CREATE SINK CONNECTOR",
            "CREATE SOURCE CONNECTOR",
        ])?;
        let statement = if self.eat("CREATE TYPE") {
            self.eat("IF NOT EXISTS");
            let name = self.name()?;
            self.expect("AS")?;
            Statement::CreateType(name, self.type_name()?)
        } else if self.eat("CREATE") {
            self.create()?
        } else if self.eat("INSERT INTO") {
            let name = self.name()?;
            if self.peek_is("(") || self.peek_is("VALUES") {
                return Err(self.error("INSERT ... VALUES is not supported"));
            }
            Statement::Insert(name, self.select()?)
        } else if self.peek_is("SELECT") {
            Statement::Select(self.spanned(Self::select)?)
        } else if self.eat("SET") {
            let name = self.spanned(Self::string)?;
            self.expect("=")?;
            Statement::Set(name, self.spanned(Self::string)?)
        } else {
            return self.expected("CREATE, INSERT INTO, SELECT or SET");
        };
        self.refuse(&["LIMIT"])?;
        if *self.peek(0) == Token::End { Ok(statement) } else { self.expected("`;`") }
    }

    /// Fails if one of these parts of ksqlDB's language is next.
    fn refuse(&self, keywords: &[&str]) -> Parsed<()> {
        let found = keywords.iter().find(|keyword| self.peek_is(keyword));
        found.map_or(Ok(()), |keyword| Err(self.error(format!("{keyword} is not supported"))))
    }

    fn create(&mut self) -> Parsed<Statement> {
        // `OR REPLACE` and `IF NOT EXISTS` have no effect, because a script starts with no relations.
        let is_read_only = !self.eat("OR REPLACE") && self.eat("SOURCE");
        let is_table = self.either("TABLE", "STREAM")?;
        self.eat("IF NOT EXISTS");
        let name = self.name()?;
        self.created = Some(name.text.clone());
        let columns = if self.peek_is("(") { Some(self.bracketed(Self::column)?) } else { None };
        let properties = self.after("WITH", |parser| parser.bracketed(Self::property))?.unwrap_or_default();
        let head = CreateHeader { name, is_table, is_read_only, properties };
        match columns {
            Some(columns) => Ok(Statement::Declare(head, columns)),
            None if !is_read_only && self.eat("AS") => Ok(Statement::Derive(head, self.select()?)),
            None if *self.peek(0) == Token::End => {
                Err(self.error("columns must be declared, because there is no schema registry"))
            }
            None => self.expected("columns in brackets, or AS SELECT"),
        }
    }

    fn column(&mut self) -> Parsed<ColumnDef> {
        let name = self.name()?;
        let kind = self.type_name()?;
        self.refuse(&["HEADERS", "HEADER"])?;
        let key = if self.eat("PRIMARY KEY") { Some(true) } else { self.eat("KEY").then_some(false) };
        Ok(ColumnDef { name, kind, key })
    }

    fn property(&mut self) -> Parsed<(Name, Spanned<String>)> {
        let name = self.name()?;
        self.expect("=")?;
        let value = match *self.peek(0) {
            Token::Number(text) => text,
            Token::Word(text) if self.peek_is("TRUE") || self.peek_is("FALSE") => text,
            _ => return Ok((name, self.spanned(Self::string)?)),
        };
        let span = self.span();
        self.advance();
        Ok((name, (value.to_owned(), span)))
    }

    fn select(&mut self) -> Parsed<Select> {
        self.expect("SELECT")?;
        let items = self.spanned(|parser| parser.list(Self::item))?;
        self.expect("FROM")?;
        Ok(Select {
            items,
            from: self.source()?,
            joins: std::iter::from_fn(|| self.join().transpose()).collect::<Parsed<_>>()?,
            windows: self.after("WINDOW", |parser| parser.spanned(Self::windows))?,
            filter: self.after("WHERE", Self::expression)?,
            group_by: self.after("GROUP BY", Self::key)?.unwrap_or_default(),
            partition_by: self.after("PARTITION BY", Self::key)?.unwrap_or_default(),
            having: self.after("HAVING", Self::expression)?,
            emit: self.after("EMIT", |parser| parser.spanned(|parser| parser.either("FINAL", "CHANGES")))?,
        })
    }

    /// Reads the expressions of a new key, which may be in brackets.
    fn key(&mut self) -> Parsed<Vec<Node>> {
        self.attempt(|parser| parser.list(Self::value)).map_or_else(
            || if self.peek_is("(") { self.bracketed(Self::value) } else { self.list(Self::value) },
            Ok,
        )
    }

    fn item(&mut self) -> Parsed<Item> {
        let span = self.span();
        if self.eat("*") {
            return Ok(Item::All((None, span)));
        }
        if self.peek_is("_ . *") {
            let of = self.name()?;
            return self.expect(". *").map(|()| Item::All((Some(of), self.since(span))));
        }
        let expression = self.expression()?;
        Ok(if self.eat("-> *") { Item::Fields(expression) } else { Item::One(expression, self.alias()?) })
    }

    fn source(&mut self) -> Parsed<Source> {
        let name = self.name()?;
        Ok(Source { alias: self.alias()?.unwrap_or_else(|| name.clone()), name })
    }

    fn alias(&mut self) -> Parsed<Option<Name>> {
        let has_alias = self.eat("AS") || self.peek_is("_") && !self.peek_is_clause();
        if has_alias { self.name().map(Some) } else { Ok(None) }
    }

    pub(super) fn peek_is_clause(&self) -> bool {
        let is_column = |word: &str| word == "PARTITION" && !self.peek_is("PARTITION BY");
        CLAUSES.split(' ').any(|word| self.peek_is(word) && !is_column(word))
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
        let with = self.source()?;
        let within = self.after("WITHIN", Self::within)?;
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

    fn windows(&mut self) -> Parsed<WindowClause> {
        if self.peek_is("_ _") {
            self.advance(); // The window's name has no effect.
        }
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
        let retention = self.after(", RETENTION", Self::duration)?;
        let grace = self.after(",", |parser| parser.duration_after("GRACE PERIOD"))?;
        self.expect(")").map(|()| WindowClause { windows, retention, grace })
    }

    fn duration_after(&mut self, keywords: &str) -> Parsed<Millis> {
        self.expect(keywords)?;
        self.duration()
    }

    pub(in crate::sql) fn duration(&mut self) -> Parsed<Millis> {
        let too_long = self.error("this duration is too long");
        let number: Millis = self.whole_number()?;
        let unit = if let Token::Word(name) = self.peek(0) { unit(&name.to_uppercase()) } else { None };
        let Some(unit) = unit else { return self.expected("MILLISECONDS, SECONDS, MINUTES, HOURS or DAYS") };
        self.advance();
        number.checked_mul(unit).filter(|time| *time < MAX_TIMESTAMP).ok_or(too_long)
    }
}
