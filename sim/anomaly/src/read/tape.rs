//! The tape: one history line as a flat list of tokens, reused for each line. A tree would need an allocation
//! for every read.

use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};

/// A token of a parsed JSON or EDN value. A list or map holds the number of tokens inside it, which follow
/// it.
#[derive(Debug, Clone, Copy)]
pub enum Token {
    Nil,
    Bool(bool),
    Number(i64),
    /// A string, a keyword, or a number that is not an `i64`, as a range in the tape's text.
    Text(u32, u32),
    List(usize),
    Map(usize),
}

#[derive(Debug, Default)]
pub struct Tape {
    pub tokens: Vec<Token>,
    text: String,
}

impl Tape {
    pub fn clear(&mut self) {
        self.tokens.clear();
        self.text.clear();
    }

    pub fn push_text(&mut self, text: &str) {
        let start = self.text.len() as u32;
        self.text.push_str(text);
        self.tokens.push(Token::Text(start, self.text.len() as u32));
    }

    /// Adds a list or map that contains the tokens added by `fill`.
    pub fn nest<E>(
        &mut self,
        token: impl Fn(usize) -> Token,
        fill: impl FnOnce(&mut Tape) -> Result<(), E>,
    ) -> Result<(), E> {
        let at = self.tokens.len();
        self.tokens.push(Token::Nil);
        fill(self)?;
        self.tokens[at] = token(self.tokens.len() - at - 1);
        Ok(())
    }

    /// Returns the top-level value. The tape must not be empty.
    pub fn root(&self) -> Item<'_> {
        Item { tape: self, at: 0 }
    }
}

/// A parsed JSON or EDN value: a position in the flat token list of a [`Tape`].
#[derive(Debug, Clone, Copy)]
pub struct Item<'a> {
    tape: &'a Tape,
    at: usize,
}

impl<'a> Item<'a> {
    pub fn token(self) -> Token {
        self.tape.tokens[self.at]
    }

    pub fn is_nil(self) -> bool {
        matches!(self.token(), Token::Nil)
    }

    pub fn is_list(self) -> bool {
        matches!(self.token(), Token::List(_))
    }

    pub fn is_map(self) -> bool {
        matches!(self.token(), Token::Map(_))
    }

    pub fn is_true(self) -> bool {
        matches!(self.token(), Token::Bool(true))
    }

    pub fn number(self) -> Option<i64> {
        let Token::Number(number) = self.token() else { return None };
        Some(number)
    }

    pub fn text(self) -> Option<&'a str> {
        let Token::Text(start, end) = self.token() else { return None };
        self.tape.text.get(start as usize..end as usize)
    }

    fn end(self) -> usize {
        match self.token() {
            Token::List(inside) | Token::Map(inside) => self.at + 1 + inside,
            _ => self.at + 1,
        }
    }

    /// Returns the elements of a list.
    pub fn items(self) -> impl Iterator<Item = Item<'a>> {
        let mut at = self.at + 1;
        let end = self.end();
        std::iter::from_fn(move || {
            if at >= end {
                return None;
            }
            let item = Item { tape: self.tape, at };
            at = item.end();
            Some(item)
        })
    }

    /// Returns the elements of a list that has exactly two.
    pub fn pair(self) -> Option<(Item<'a>, Item<'a>)> {
        let mut items = self.items();
        let pair = items.next().zip(items.next())?;
        if self.is_list() && items.next().is_none() { Some(pair) } else { None }
    }

    /// Returns the elements of a list of exactly two numbers.
    pub fn numbers(self) -> Option<(i64, i64)> {
        let [Token::List(2), Token::Number(first), Token::Number(second), ..] = self.tape.tokens[self.at..]
        else {
            return None;
        };
        Some((first, second))
    }

    /// Returns the key-value pairs of a map.
    pub fn entries(self) -> impl Iterator<Item = (Item<'a>, Item<'a>)> {
        let mut items = self.items();
        std::iter::from_fn(move || items.next().zip(items.next()))
    }

    /// Returns a map's value for the key `name`, unless it is absent or nil.
    pub fn get(self, name: &str) -> Option<Item<'a>> {
        self.entries()
            .find(|(key, value)| key.text() == Some(name) && !value.is_nil())
            .map(|(_, value)| value)
    }
}

impl<'de> DeserializeSeed<'de> for &mut Tape {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, from: D) -> Result<(), D::Error> {
        from.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut Tape {
    type Value = ();

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        self.tokens.push(Token::Nil);
        Ok(())
    }

    fn visit_bool<E>(self, value: bool) -> Result<(), E> {
        self.tokens.push(Token::Bool(value));
        Ok(())
    }

    fn visit_i64<E>(self, value: i64) -> Result<(), E> {
        self.tokens.push(Token::Number(value));
        Ok(())
    }

    fn visit_u64<E>(self, value: u64) -> Result<(), E> {
        match i64::try_from(value) {
            Ok(value) => self.tokens.push(Token::Number(value)),
            Err(_) => self.push_text(&value.to_string()),
        }
        Ok(())
    }

    fn visit_f64<E>(self, value: f64) -> Result<(), E> {
        self.push_text(&value.to_string());
        Ok(())
    }

    fn visit_str<E>(self, value: &str) -> Result<(), E> {
        self.push_text(value);
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        self.nest(Token::List, |tape| {
            while list.next_element_seed(&mut *tape)?.is_some() {}
            Ok(())
        })
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        self.nest(Token::Map, |tape| {
            while map.next_key_seed(&mut *tape)?.is_some() {
                map.next_value_seed(&mut *tape)?;
            }
            Ok(())
        })
    }
}
