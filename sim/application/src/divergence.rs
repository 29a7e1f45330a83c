//! Finds the application that makes two runs of a seed differ.

use std::fmt;
use std::sync::{Arc, Mutex};

use broker::io::{Address, Effect};
use broker::time::Instant;
use broker::wire::ApiKey;
use bytes::Bytes;
use engine::world::Outputs;
use plan::history::{ExternalEvent, HistoryEvent};

use crate::process::lock;

/// The outputs of all applications of one run, in order.
#[derive(Clone, Default)]
pub(crate) struct Journal(Arc<Mutex<Vec<Entry>>>);

#[derive(PartialEq)]
struct Entry {
    at: Instant,
    instance: String,
    output: Output,
}

#[derive(PartialEq)]
enum Output {
    Connect(Address),
    Send(Bytes),
    Close,
    Exit(String),
    Event(HistoryEvent),
}

impl Journal {
    /// Records the outputs of one step of an instance.
    pub fn record(&self, instance: &str, at: Instant, outputs: &Outputs) {
        let effects = outputs.effects.list.iter().filter_map(|effect| match effect {
            Effect::Connect { to, .. } => Some(Output::Connect(to.clone())),
            Effect::Send { frame, .. } => Some(Output::Send(frame.clone())),
            Effect::Close { .. } => Some(Output::Close),
            Effect::Halt { reason } => Some(Output::Exit(reason.to_string())),
            Effect::Observe(_) | Effect::AwaitFetch { .. } => None,
        });
        let all = effects.chain(outputs.history.iter().cloned().map(Output::Event));
        lock(&self.0).extend(all.map(|output| Entry { at, instance: instance.to_owned(), output }));
    }

    /// Describes the first output in which another run differs, if there is one.
    pub fn first_difference(&self, other: &Journal) -> Option<String> {
        let first = lock(&self.0);
        let second = lock(&other.0);
        let index =
            (0..first.len().max(second.len())).find(|index| first.get(*index) != second.get(*index))?;
        let pair = [first.get(index), second.get(index)];
        let instance = &pair.iter().flatten().min_by_key(|entry| entry.at)?.instance;
        let [first, second] =
            pair.map(|entry| entry.map_or("no further output".to_owned(), Entry::to_string));
        let second = if first == second { "the same, with other contents" } else { &second };
        Some(format!("{instance} is not deterministic\n  first run   {first}\n  second run  {second}"))
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "at {}, {} ", self.at, self.instance)?;
        match &self.output {
            Output::Connect(to) => write!(f, "connects to {}:{}", to.host, to.port),
            Output::Send(frame) => {
                let key = frame.get(4..).and_then(<[u8]>::first_chunk).map(|key| i16::from_be_bytes(*key));
                let api = key.and_then(ApiKey::from_code).map(|api| format!(" ({api:?})"));
                write!(f, "sends a request of {} bytes{}", frame.len(), api.unwrap_or_default())
            }
            Output::Close => f.write_str("closes a connection"),
            Output::Exit(reason) => write!(f, "exits: {reason}"),
            Output::Event(HistoryEvent::External(ExternalEvent::Processed { partition, offset, .. })) => {
                write!(f, "has processed offset {offset} of {partition}")
            }
            Output::Event(HistoryEvent::External(ExternalEvent::SendCompleted { record, .. })) => {
                write!(f, "completes a send to {}", record.topic)
            }
            Output::Event(_) => f.write_str("has finished"),
        }
    }
}
