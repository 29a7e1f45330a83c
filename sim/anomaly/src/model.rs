//! The in-memory representation of a history. Repeated items are interned as indices into the lists of
//! [`History`].

use std::collections::BTreeMap;

use broker::ids::Offset;

use super::Anomaly;

/// A parsed client history: the operations that clients invoked, and their results.
#[derive(Debug, Default)]
pub struct History {
    /// The options for checking the history, initially those in its header.
    pub options: Options,
    /// The operations, in the order in which they began.
    pub(super) ops: Vec<Op>,
    /// The invocations and completions, in file order.
    pub(super) events: Vec<Event>,
    pub(super) keys: Vec<Key>,
    pub(super) records: Vec<Record>,
    pub(super) observations: Vec<Observation>,
    pub(super) texts: Vec<String>,
    pub(super) faults: u64,
    /// The number of lines of an unknown kind, or with an operation that does not concern records.
    pub(super) ignored_lines: u64,
    /// Whether the recorder reports each partition's final log end offset in [`Key::log_end`].
    pub(super) reports_log_ends: bool,
    /// Whether the history file is incomplete: its header announces a final `end` line, which is missing.
    pub(super) is_truncated: bool,
    /// Problems reported by the recorder that make the result inconclusive.
    pub(super) inconclusive_reasons: Vec<String>,
}

/// The options that define which guarantees a history is checked against.
#[derive(Debug, Clone, Default)]
pub struct Options {
    /// Whether rebalances may move a consumer's position unannounced (Jepsen's `sub-via`). `None` means true
    /// if any client subscribes.
    pub subscribes: Option<bool>,
    /// Whether log order creates write-write dependencies between operations (Jepsen's `ww-deps`).
    pub has_ww_deps: bool,
    /// Whether consumers use `isolation.level=read_uncommitted`.
    pub reads_uncommitted: bool,
    /// Whether all operations are transactions, or none. With `None`, those called `txn` and those with
    /// several sends are.
    pub has_transactions: Option<bool>,
    /// Whether to report only what Jepsen's checker finds, with its severities.
    pub is_jepsen_compatible: bool,
    /// The anomalies that the user tolerates.
    pub tolerated: Vec<Anomaly>,
}

/// The identifier of a process, a group or a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Name {
    Number(i64),
    /// A string, as an index into [`History::texts`].
    Text(usize),
}

/// A partition, which Jepsen calls a key.
#[derive(Debug, Default)]
pub(super) struct Key {
    pub name: String,
    /// The setting that permits each record outcome (`lost`, `duplicated` or `reordered`) in this partition.
    pub permits: BTreeMap<String, String>,
    pub is_compacted: bool,
    /// The known log start offsets, each with the event from which it applies. Both increase.
    pub log_starts: Vec<(usize, Offset)>,
    /// The log end offset at the end of the history.
    pub log_end: Option<Offset>,
}

impl Key {
    /// Returns whether compaction or retention may have deleted the record at this offset.
    pub fn may_be_deleted(&self, offset: Option<Offset>) -> bool {
        self.is_compacted || self.log_starts.last().is_some_and(|(_, start)| offset.unwrap_or(0) < *start)
    }
}

/// A record, identified by its key (partition) and value.
#[derive(Debug, Clone, Copy)]
pub(super) struct Record {
    pub key: usize,
    pub value: Name,
}

/// A distinct observation of a record at an offset, shared by all operations that saw it there.
#[derive(Debug, Clone, Copy)]
pub(super) struct Observation {
    pub key: usize,
    pub record: usize,
    pub offset: Option<Offset>,
}

/// The outcome of an operation. `Info` means unknown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OperationOutcome {
    Ok,
    Fail,
    Info,
}

/// The type of an operation.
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

/// One line of the history: an operation's invocation or completion.
#[derive(Debug, Clone, Copy)]
pub(super) struct Event {
    pub op: usize,
    /// The event's index as given in the file.
    pub index: i64,
    pub line: usize,
}

/// An operation: an invocation and its completion. At least one of the two is known.
#[derive(Debug)]
pub(super) struct Op {
    pub process: Name,
    pub function: Function,
    pub outcome: OperationOutcome,
    /// The invocation, as an index into [`History::events`].
    pub invoked: Option<usize>,
    pub completed: Option<usize>,
    /// Whether the process may start other operations before this one completes.
    pub is_pipelined: bool,
    /// The records sent, as indices into [`History::observations`]. They are 32-bit because there are
    /// millions.
    pub sends: Vec<u32>,
    pub reads: Vec<u32>,
    /// The sorted partitions that are assigned or subscribed to. For other operations, the partitions
    /// rebalanced while it ran.
    pub keys: Vec<usize>,
    pub seeks_to_beginning: bool,
    /// The offset committed or seeked to, for each partition.
    pub offsets: Vec<(usize, Offset)>,
    pub group: Option<Name>,
    pub generation: Option<i64>,
}

impl Op {
    pub fn is_ok(&self) -> bool {
        self.outcome == OperationOutcome::Ok
    }

    /// Returns whether the operation sends or polls records.
    pub fn sends_or_polls(&self) -> bool {
        matches!(self.function, Function::Send | Function::Poll | Function::Txn)
    }

    /// Returns whether the operation may have changed the partitions that its client reads.
    pub fn reassigns(&self) -> bool {
        matches!(self.function, Function::Assign | Function::Subscribe)
            && self.outcome != OperationOutcome::Fail
    }

    pub fn has_key(&self, key: usize) -> bool {
        self.keys.binary_search(&key).is_ok()
    }

    pub fn last_event(&self) -> usize {
        self.completed.or(self.invoked).expect("an operation has at least one event")
    }

    /// Returns whether this operation completed before `other` began.
    pub fn precedes(&self, other: &Op) -> bool {
        self.completed.zip(other.invoked).is_some_and(|(end, start)| end < start)
    }
}

impl History {
    pub(super) fn seen<'a>(&'a self, list: &'a [u32]) -> impl Iterator<Item = Observation> + 'a {
        list.iter().map(|number| self.observations[*number as usize])
    }

    pub(super) fn is_transaction(&self, op: &Op) -> bool {
        self.options.has_transactions.unwrap_or(op.function == Function::Txn || op.sends.len() > 1)
    }

    /// Returns whether consumers may see this operation's records whatever its outcome, as with a transaction
    /// under `read_uncommitted`.
    pub(super) fn is_visible_uncommitted(&self, op: &Op) -> bool {
        self.options.reads_uncommitted && !self.options.is_jepsen_compatible && self.is_transaction(op)
    }

    pub(super) fn text(&self, name: Name) -> String {
        match name {
            Name::Number(number) => number.to_string(),
            Name::Text(at) => self.texts[at].clone(),
        }
    }

    /// Returns a record's value as it appears in the history.
    pub(super) fn value(&self, record: usize) -> serde_json::Value {
        match self.records[record].value {
            Name::Number(number) => number.into(),
            name => self.text(name).into(),
        }
    }

    /// Formats an observed record's value, partition and offset, like `7 at orders/0@12`.
    pub(super) fn describe(&self, seen: Observation) -> String {
        let value = self.text(self.records[seen.record].value);
        let key = &self.keys[seen.key].name;
        seen.offset.map_or_else(|| format!("{value} in {key}"), |offset| format!("{value} at {key}@{offset}"))
    }
}
