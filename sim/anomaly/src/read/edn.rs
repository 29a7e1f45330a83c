//! EDN as Clojure prints it, to a tape. Our own reader, because those of crates build trees.
//!
//! Tags are dropped, sets are lists, keywords are their names, and escapes stay as they are: strings are only compared.

use super::tape::{Tape, Token};

/// No history nests deeper; the stack would not stand every depth.
const DEPTH_MAX: usize = 128;

/// By byte.
static ENDS_WORD: [bool; 256] = {
    let (mut table, mut bytes) = ([false; 256], b" ,\n\t\r;\"[](){}".as_slice());
    while let [byte, rest @ ..] = bytes {
        (table[*byte as usize], bytes) = (true, rest);
    }
    table
};

/// Why a text is no EDN.
#[derive(Debug, thiserror::Error)]
pub enum EdnError {
    #[error("it ends too soon")]
    End,
    #[error("`{0}` closes nothing")]
    Bracket(char),
    #[error("a key of a map has no value")]
    OddMap,
    #[error("it is nested more than {DEPTH_MAX} deep")]
    Depth,
}

/// A place in a text.
pub struct Edn<'a> {
    text: &'a str,
    at: usize,
    /// From 1.
    pub line: usize,
}

impl<'a> Edn<'a> {
    pub fn new(text: &'a str) -> Self {
        Edn { text, at: 0, line: 1 }
    }

    fn byte(&self) -> Option<u8> {
        self.text.as_bytes().get(self.at).copied()
    }

    /// What comes after blanks and comments.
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

    /// Goes over this bracket if it comes next.
    pub fn takes(&mut self, bracket: u8) -> bool {
        let is_next = self.peek() == Some(bracket);
        self.at += usize::from(is_next);
        is_next
    }

    /// Adds the next value to the tape; nothing if it is discarded (`#_`).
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
                self.until(b'}', tape, depth)?.is_multiple_of(2).then_some(()).ok_or(EdnError::OddMap)
            }),
            b']' | b')' | b'}' => Err(EdnError::Bracket(first.into())),
            b'"' => self.string(tape),
            b':' => {
                tape.push_text(self.word(self.at));
                Ok(())
            }
            b'#' if !matches!(self.byte(), Some(b'#' | b'\'')) => self.dispatch(tape, depth),
            _ => {
                // A character may be a bracket.
                self.at += usize::from(first == b'\\' && self.byte().is_some());
                atom(self.word(start), tape);
                Ok(())
            }
        }
    }

    /// Reads up to a closing bracket; says how many values came.
    fn until(&mut self, bracket: u8, tape: &mut Tape, depth: usize) -> Result<usize, EdnError> {
        let mut count = 0;
        while !self.takes(bracket) {
            let before = tape.tokens.len();
            if self.pair(tape).is_none() {
                self.value(tape, depth + 1)?;
            }
            count += usize::from(tape.tokens.len() > before);
        }
        Ok(count)
    }

    /// Takes `[12 7]` if that comes next. Nearly all of a history is such pairs: a short cut past [`Edn::value`].
    fn pair(&mut self, tape: &mut Tape) -> Option<()> {
        let rest = self.text.as_bytes().get(self.at..)?.strip_prefix(b"[")?;
        let (first, rest) = digits(rest, b' ')?;
        let (second, rest) = digits(rest, b']')?;
        tape.tokens.extend([Token::List(2), Token::Number(first), Token::Number(second)]);
        self.at = self.text.len() - rest.len();
        Some(())
    }

    /// After `#`: a set, something discarded, or a tag.
    fn dispatch(&mut self, tape: &mut Tape, depth: usize) -> Result<(), EdnError> {
        if self.takes(b'{') {
            tape.nest(Token::List, |tape| self.until(b'}', tape, depth).map(drop))
        } else if self.takes(b'_') {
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

/// The number that stands before `end`, if it is short and plain, and what comes after.
fn digits(bytes: &[u8], end: u8) -> Option<(i64, &[u8])> {
    let mut number = 0;
    for (at, byte) in bytes.iter().enumerate().take(18) {
        if !byte.is_ascii_digit() {
            return (at > 0 && *byte == end).then(|| (number, &bytes[at + 1..]));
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
