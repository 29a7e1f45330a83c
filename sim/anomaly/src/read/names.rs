//! Interns keys, values, sends and polls as numbers. Error messages include how to fix the problem.

use ahash::AHashMap;
use broker::ids::Offset;

use super::tape::{Item, Token};
use crate::model::{History, Key, Name, Observation, Op, Record};

const SEND: &str =
    "malformed send: expected [send, KEY, OFFSET, VALUE], [send, KEY, [OFFSET, VALUE]] or [send, KEY, VALUE]";
const POLL: &str = "malformed poll: expected [poll] or [poll, {KEY: [[OFFSET, VALUE], ...]}]";
const MICRO_OPS: &str =
    "expected a list of [send ...] and [poll ...]; only histories of Jepsen's Kafka workload can be checked";

/// A history under construction, with the lookup tables for its interned names.
#[derive(Default)]
pub struct Interner {
    pub history: History,
    texts: AHashMap<String, usize>,
    keys: AHashMap<Name, usize>,
    /// The record index of each value. There is one small map per key, since few keys are in use at a time.
    records: Vec<AHashMap<Name, usize>>,
    observations: Vec<AHashMap<(Name, Option<Offset>), u32>>,
    /// A lookup cache: for each observed pair of record and offset, the index of the pair that last followed
    /// it in a poll of the same partition, or its own index.
    successors: Vec<u32>,
}

impl Interner {
    pub fn name(&mut self, item: Item<'_>) -> Result<Name, &'static str> {
        if let Some(number) = item.number() {
            return Ok(Name::Number(number));
        }
        let text = item.text().or(item.is_nil().then_some("null"));
        let text = text
            .ok_or("keys, values and clients must be integers or strings; write a hash of anything else")?;
        if let Some(index) = self.texts.get(text) {
            return Ok(Name::Text(*index));
        }
        self.texts.insert(text.to_owned(), self.history.texts.len());
        self.history.texts.push(text.to_owned());
        Ok(Name::Text(self.history.texts.len() - 1))
    }

    /// Returns the index of a key (Jepsen's term for a partition), adding it if it is new. `7` and `"7"` are
    /// the same key, because JSON map keys are always strings.
    pub fn key(&mut self, item: Item<'_>) -> Result<usize, &'static str> {
        let plain = item.text().filter(|text| *text == "0" || !text.starts_with(['0', '+']));
        let name = match plain.and_then(|text| text.parse().ok()) {
            Some(number) => Name::Number(number),
            None => self.name(item)?,
        };
        Ok(*self.keys.entry(name).or_insert_with(|| {
            self.history.keys.push(Key { name: self.history.text(name), ..Key::default() });
            self.records.push(AHashMap::new());
            self.observations.push(AHashMap::new());
            self.history.keys.len() - 1
        }))
    }

    /// Parses a map of the form `{KEY: OFFSET}`.
    pub fn offsets(&mut self, map: Item<'_>) -> Result<Vec<(usize, Offset)>, &'static str> {
        let shape = "expected offsets as {KEY: OFFSET}";
        if !map.is_map() {
            return Err(shape);
        }
        map.entries().map(|(key, offset)| Ok((self.key(key)?, offset.number().ok_or(shape)?))).collect()
    }

    /// Parses a list of sends and polls into `op`.
    pub fn micro_ops(&mut self, list: Item<'_>, op: &mut Op) -> Result<(), &'static str> {
        let Token::List(tokens) = list.token() else { return Err(MICRO_OPS) };
        for micro_op in list.items() {
            let mut parts = micro_op.items();
            match (parts.next().and_then(Item::text), parts.next()) {
                (Some("send"), key) => {
                    let key = self.key(key.ok_or(SEND)?)?;
                    let (offset, value) = match (parts.next().ok_or(SEND)?, parts.next(), parts.next()) {
                        (offset, Some(value), None) => (Some(offset), value),
                        (single, None, _) => {
                            single.pair().map_or((None, single), |(offset, value)| (Some(offset), value))
                        }
                        _ => return Err(SEND),
                    };
                    op.sends.push(self.observation(key, offset, value)?);
                }
                (Some("poll"), Some(polled)) if polled.is_map() => {
                    // A read takes three tokens.
                    op.reads.reserve_exact(tokens / 3 - op.reads.len());
                    self.poll(polled, &mut op.reads)?;
                }
                (Some("poll"), polled) if polled.is_none_or(Item::is_nil) => {}
                (Some("poll"), _) => return Err(POLL),
                _ => return Err(MICRO_OPS),
            }
        }
        Ok(())
    }

    fn poll(&mut self, polled: Item<'_>, reads: &mut Vec<u32>) -> Result<(), &'static str> {
        for (key, records) in polled.entries() {
            let key = self.key(key)?;
            if !records.is_list() && !records.is_nil() {
                return Err(POLL);
            }
            let mut last = None;
            for record in records.items() {
                let number = match last.and_then(|last| self.successor(last, record)) {
                    Some(number) => number,
                    None => {
                        let (offset, value) = record.pair().ok_or(POLL)?;
                        self.observation(key, Some(offset), value)?
                    }
                };
                if let Some(last) = last.replace(number) {
                    self.successors[last as usize] = number;
                }
                reads.push(number);
            }
        }
        Ok(())
    }

    /// Returns the index of the observed record that previously followed `last`, if it matches `record`.
    /// Consumers read the same sequences, so this usually avoids a hash lookup.
    fn successor(&self, last: u32, record: Item<'_>) -> Option<u32> {
        let (offset, value) = record.numbers()?;
        let number = self.successors[last as usize];
        let seen = self.history.observations[number as usize];
        if seen.offset == Some(offset) && self.history.records[seen.record].value == Name::Number(value) {
            Some(number)
        } else {
            None
        }
    }

    fn observation(
        &mut self,
        key: usize,
        offset: Option<Item<'_>>,
        value: Item<'_>,
    ) -> Result<u32, &'static str> {
        let offset = match offset.map(Item::token) {
            // Kafka uses -1 for an unknown offset.
            None | Some(Token::Nil | Token::Number(-1)) => None,
            Some(Token::Number(offset @ 0..)) => Some(offset),
            _ => return Err("an offset must be a non-negative integer; write null if it is unknown"),
        };
        let value = self.name(value)?;
        if let Some(index) = self.observations[key].get(&(value, offset)) {
            return Ok(*index);
        }
        let History { records, observations, .. } = &mut self.history;
        let record = *self.records[key].entry(value).or_insert_with(|| {
            records.push(Record { key, value });
            records.len() - 1
        });
        let number =
            u32::try_from(observations.len()).map_err(|_| "too many records; split the history by key")?;
        observations.push(Observation { key, record, offset });
        self.successors.push(number);
        self.observations[key].insert((value, offset), number);
        Ok(number)
    }
}
