//! Parses EDN, as Clojure prints it, into a flat token tape. Existing EDN crates are not used because they
//! build trees.
//!
//! Tags are dropped, sets become lists, and keywords become their names. Escapes are left as they are, since
//! strings are only compared.

use super::tape::{Tape, Token};

/// The maximum nesting depth, which protects against stack overflow. No history nests deeper.
const DEPTH_MAX: usize = 128;

/// For each byte value, whether it terminates a word.
static ENDS_WORD: [bool; 256] = {
    let mut table = [false; 256];
    let mut bytes = b" ,\n\t\r;\"[](){}".as_slice();
    while let [byte, rest @ ..] = bytes {
        table[*byte as usize] = true;
        bytes = rest;
    }
    table
};

/// An EDN syntax error.
#[derive(Debug, thiserror::Error)]
pub enum EdnError {
    #[error("unexpected end of input")]
    End,
    #[error("unmatched `{0}`")]
    Bracket(char),
    #[error("a key of a map has no value")]
    OddMap,
    #[error("values are nested more than {DEPTH_MAX} levels deep")]
    Depth,
}

/// An EDN parser and its position in the text.
pub struct Edn<'a> {
    text: &'a str,
    at: usize,
    /// The current line number, starting at 1.
    pub line: usize,
}

impl<'a> Edn<'a> {
    pub fn new(text: &'a str) -> Self {
        Edn { text, at: 0, line: 1 }
    }

    fn byte(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    /// Skips whitespace and comments, and returns the next byte.
    #[inline(always)]
    pub fn peek(&mut self) -> Option<u8> {
        loop {
            match self.byte()? {
                b'\n' => self.line += 1,
                b' ' | b',' | b'\t' | b'\r' => {}
                b';' => self.at += self.text[self.at + 1..].bytes().take_while(|byte| *byte != b'\n').count(),
                byte => return Some(byte),
            }
            self.at += 1;
        }
    }

    /// Consumes `bracket` if it comes next, and returns whether it did.
    pub fn consume(&mut self, bracket: u8) -> bool {
        let is_next = self.peek() == Some(bracket);
        self.at += usize::from(is_next);
        is_next
    }

    /// Parses the next EDN value and appends its tokens to `tape`. A discarded value (`#_`) adds nothing.
    pub fn value(&mut self, tape: &mut Tape, depth: usize) -> Result<(), EdnError> {
        if depth > DEPTH_MAX {
            return Err(EdnError::Depth);
        }
        let first = self.peek().ok_or(EdnError::End)?;
        let start = self.at;
        self.at += 1;
        match first {
            b'[' => tape.nest(Token::List, |tape| self.until(b']', tape, depth).map(drop)),
            b'(' => tape.nest(Token::List, |tape| self.until(b')', tape, depth).map(drop)),
            b'{' => tape.nest(Token::Map, |tape| {
                let count = self.until(b'}', tape, depth)?;
                if count.is_multiple_of(2) { Ok(()) } else { Err(EdnError::OddMap) }
            }),
            b']' | b')' | b'}' => Err(EdnError::Bracket(first.into())),
            b'"' => self.string(tape),
            b':' => {
                tape.push_text(self.word(self.at));
                Ok(())
            }
            b'#' if !matches!(self.byte(), Some(b'#' | b'\'')) => self.dispatch(tape, depth),
            _ => {
                // A character literal may be a bracket.
                self.at += usize::from(first == b'\\' && self.byte().is_some());
                atom(self.word(start), tape);
                Ok(())
            }
        }
    }

    /// Parses values up to the closing `bracket` and returns their number.
    fn until(&mut self, bracket: u8, tape: &mut Tape, depth: usize) -> Result<usize, EdnError> {
        let mut count = 0;
        while !self.consume(bracket) {
            let before = tape.tokens.len();
            if self.pair(tape).is_none() {
                self.value(tape, depth + 1)?;
            }
            count += usize::from(tape.tokens.len() > before);
        }
        Ok(count)
    }

    /// Parses a pair of numbers like `[12 7]` if one comes next. Histories consist mostly of such pairs, so
    /// this is a fast path around [`Edn::value`].
    fn pair(&mut self, tape: &mut Tape) -> Option<()> {
        let rest = self.text.as_bytes().get(self.at..)?.strip_prefix(b"[")?;
        let (first, rest) = digits(rest, b' ')?;
        let (second, rest) = digits(rest, b']')?;
        tape.tokens.extend([Token::List(2), Token::Number(first), Token::Number(second)]);
        self.at = self.text.len() - rest.len();
        Some(())
    }

    /// Parses what follows `#`: a set, a discarded value or a tag.
    fn dispatch(&mut self, tape: &mut Tape, depth: usize) -> Result<(), EdnError> {
        if self.consume(b'{') {
            tape.nest(Token::List, |tape| self.until(b'}', tape, depth).map(drop))
        } else if self.consume(b'_') {
            self.value(&mut Tape::default(), depth + 1)
        } else {
            self.word(self.at);
            self.value(tape, depth + 1)
        }
    }

    fn word(&mut self, start: usize) -> &'a str {
        let rest = self.text.as_bytes()[self.at..].iter();
        self.at += rest.take_while(|byte| !ENDS_WORD[usize::from(**byte)]).count();
        &self.text[start..self.at]
    }

    fn string(&mut self, tape: &mut Tape) -> Result<(), EdnError> {
        let start = self.at;
        loop {
            match self.byte().ok_or(EdnError::End)? {
                b'"' => break,
                b'\\' => self.at += 1,
                b'\n' => self.line += 1,
                _ => {}
            }
            self.at += 1;
        }
        tape.push_text(&self.text[start..self.at]);
        self.at += 1;
        Ok(())
    }
}

/// Parses a short decimal number terminated by `end`, and returns it with the remaining bytes.
fn digits(bytes: &[u8], end: u8) -> Option<(i64, &[u8])> {
    let mut number = 0;
    for (at, byte) in bytes.iter().enumerate().take(18) {
        if !byte.is_ascii_digit() {
            return if at > 0 && *byte == end { Some((number, &bytes[at + 1..])) } else { None };
        }
        number = number * 10 + i64::from(byte - b'0');
    }
    None
}

fn atom(word: &str, tape: &mut Tape) {
    match (word.strip_suffix('N').unwrap_or(word).parse(), word) {
        (Ok(number), _) => tape.tokens.push(Token::Number(number)),
        (_, "nil") => tape.tokens.push(Token::Nil),
        (_, "true" | "false") => tape.tokens.push(Token::Bool(word == "true")),
        _ => tape.push_text(word),
    }
}
