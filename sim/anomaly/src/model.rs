//! A history in memory. Everything that occurs again and again is a number: its place in one of the lists of [`History`].

use std::collections::BTreeMap;

use broker::ids::Offset;

use super::Anomaly;

/// What clients asked and were told.
#[derive(Debug, Default)]
pub struct History {
    /// How it is to be judged, as far as the file says.
    pub options: Options,
    /// In the order in which they began.
    pub(super) ops: Vec<Op>,
    /// Invocations and completions, in the order of the file.
    pub(super) events: Vec<Event>,
    pub(super) keys: Vec<Key>,
    pub(super) records: Vec<Record>,
    pub(super) sightings: Vec<Sighting>,
    pub(super) texts: Vec<String>,
    pub(super) faults: u64,
    /// Its recorder says how far it has read in the end: [`Key::log_end`].
    pub(super) tells_ends: bool,
    /// Its recorder has promised a last line, and there is none.
    pub(super) is_cut_off: bool,
    /// What its recorder says has gone wrong.
    pub(super) unsure: Vec<String>,
}

/// What the clients of a history could expect.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Rebalances may move readers without a word (Jepsen's `sub-via`); `None`: if anybody subscribes.
    pub subscribes: Option<bool>,
    /// The order of a log is a dependency between its writers (Jepsen's `ww-deps`).
    pub has_ww_deps: bool,
    /// Readers have `isolation.level=read_uncommitted`.
    pub reads_uncommitted: bool,
    /// Is every operation a transaction, or none? `None`: those called `txn`, and those with several sends.
    pub has_transactions: Option<bool>,
    /// Only what Jepsen's checker finds, weighed as it does.
    pub is_jepsen_compatible: bool,
    /// What the user accepts.
    pub tolerated: Vec<Anomaly>,
}

/// A process, a group or a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Name {
    Number(i64),
    /// In [`History::texts`].
    Text(usize),
}

/// A partition.
#[derive(Debug, Default)]
pub(super) struct Key {
    pub name: String,
    /// `lost`, `doubled` or `reordered`, to the setting that allows it.
    pub permits: BTreeMap<String, String>,
    pub is_compacted: bool,
    /// From which event on the log begins where; both rise.
    pub log_starts: Vec<(usize, Offset)>,
    /// Where the log ended when all was over.
    pub log_end: Option<Offset>,
}

impl Key {
    /// May the cluster have deleted what was at this offset?
    pub fn may_lack(&self, offset: Option<Offset>) -> bool {
        self.is_compacted || self.log_starts.last().is_some_and(|(_, start)| offset.unwrap_or(0) < *start)
    }
}

/// A value in a key.
#[derive(Debug, Clone, Copy)]
pub(super) struct Record {
    pub key: usize,
    pub value: Name,
}

/// A record at an offset, however many have seen it there.
#[derive(Debug, Clone, Copy)]
pub(super) struct Sighting {
    pub key: usize,
    pub record: usize,
    pub offset: Option<Offset>,
}

/// How an operation ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Ok,
    Fail,
    Info,
}

/// What an operation is for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Function {
    Send,
    Poll,
    Txn,
    Assign,
    Subscribe,
    Seek,
    Commit,
}

/// One line about an operation.
#[derive(Debug, Clone, Copy)]
pub(super) struct Event {
    pub op: usize,
    /// What the file numbers it.
    pub index: i64,
    pub line: usize,
}

/// An invocation with its completion. At least one of the two is known.
#[derive(Debug)]
pub(super) struct Op {
    pub process: Name,
    pub function: Function,
    pub outcome: Outcome,
    /// In [`History::events`].
    pub invoked: Option<usize>,
    pub completed: Option<usize>,
    /// Its process does not wait for it.
    pub is_pipelined: bool,
    /// In [`History::sightings`]. Narrow, for there are millions.
    pub sends: Vec<u32>,
    pub reads: Vec<u32>,
    /// What is assigned or subscribed to; of other operations, what was rebalanced meanwhile. Sorted.
    pub keys: Vec<usize>,
    pub seeks_to_beginning: bool,
    /// What is committed or sought, by key.
    pub offsets: Vec<(usize, Offset)>,
    pub group: Option<Name>,
    pub generation: Option<i64>,
}

impl Op {
    pub fn is_ok(&self) -> bool {
        self.outcome == Outcome::Ok
    }

    /// Does it send or poll?
    pub fn moves_records(&self) -> bool {
        matches!(self.function, Function::Send | Function::Poll | Function::Txn)
    }

    /// May its process read other keys from here on?
    pub fn reassigns(&self) -> bool {
        matches!(self.function, Function::Assign | Function::Subscribe) && self.outcome != Outcome::Fail
    }

    pub fn has_key(&self, key: usize) -> bool {
        self.keys.binary_search(&key).is_ok()
    }

    pub fn last_event(&self) -> usize {
        self.completed.or(self.invoked).expect("an operation comes of an event")
    }

    /// Was it over before the other one began?
    pub fn precedes(&self, other: &Op) -> bool {
        self.completed.zip(other.invoked).is_some_and(|(end, start)| end < start)
    }
}

impl History {
    pub(super) fn seen<'a>(&'a self, list: &'a [u32]) -> impl Iterator<Item = Sighting> + 'a {
        list.iter().map(|number| self.sightings[*number as usize])
    }

    pub(super) fn is_transaction(&self, op: &Op) -> bool {
        self.options.has_transactions.unwrap_or(op.function == Function::Txn || op.sends.len() > 1)
    }

    /// May readers get what this operation sends, whatever comes of it?
    pub(super) fn is_read_early(&self, op: &Op) -> bool {
        self.options.reads_uncommitted && !self.options.is_jepsen_compatible && self.is_transaction(op)
    }

    pub(super) fn text(&self, name: Name) -> String {
        match name {
            Name::Number(number) => number.to_string(),
            Name::Text(at) => self.texts[at].clone(),
        }
    }

    /// A record's value, as the history writes it.
    pub(super) fn value(&self, record: usize) -> serde_json::Value {
        match self.records[record].value {
            Name::Number(number) => number.into(),
            name => self.text(name).into(),
        }
    }

    /// `7 at orders/0@12`.
    pub(super) fn describe(&self, seen: Sighting) -> String {
        let (value, key) = (self.text(self.records[seen.record].value), &self.keys[seen.key].name);
        seen.offset.map_or_else(|| format!("{value} in {key}"), |offset| format!("{value} at {key}@{offset}"))
    }
}
