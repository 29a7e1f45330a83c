//! The readers of a group member, one for each subscribed topic.
//!
//! A member may subscribe to hundreds of topics, and an input concerns at most one of them. So a reader that only waits
//! for a response or a deadline is left out of the member's steps until one of these comes, or until it is changed.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::io::{ConnectionId, Input};
use broker::time::{Instant, earliest};

use crate::client::consumer::Consumer;
use crate::host::Outputs;

/// The size of the range of connection ids that is reserved for each subscribed topic.
const CONNECTIONS: u64 = 1 << 32;

/// The readers of a member, by topic.
pub(super) struct Readers(VecMap<Arc<str>, Reader>);

struct Reader {
    consumer: Box<Consumer>,
    /// The number of its first connection.
    first_connection: u64,
    /// If it is waiting, its next deadline, which may be [`Instant::NEVER`].
    waits_until: Option<Instant>,
}

impl Reader {
    fn activate(&mut self) -> &mut Consumer {
        self.waits_until = None;
        &mut self.consumer
    }

    fn is_due(&self, now: Instant) -> bool {
        self.waits_until.is_none_or(|until| until <= now)
    }

    fn has_connection(&self, connection: ConnectionId) -> bool {
        let first = ConnectionId::outgoing(self.first_connection);
        let end = ConnectionId::outgoing(self.first_connection + CONNECTIONS);
        (first..end).contains(&connection)
    }
}

impl Readers {
    /// Creates a reader for each topic.
    pub fn new(topics: &[Arc<str>], create: impl Fn(&Arc<str>) -> Consumer) -> Readers {
        let mut readers = VecMap::new();
        for (topic, number) in topics.iter().zip(1..) {
            let first_connection = number * CONNECTIONS;
            let mut consumer = Box::new(create(topic));
            consumer.set_first_connection_id(first_connection);
            readers.insert(topic.clone(), Reader { consumer, first_connection, waits_until: None });
        }
        Readers(readers)
    }

    pub fn get(&self, topic: &str) -> Option<&Consumer> {
        self.0.get(topic).map(|reader| &*reader.consumer)
    }

    pub fn get_mut(&mut self, topic: &str) -> Option<&mut Consumer> {
        self.0.get_mut(topic).map(Reader::activate)
    }

    /// Returns all readers, in the order of their topics.
    pub fn all(&self) -> impl Iterator<Item = &Consumer> {
        self.0.values().map(|reader| &*reader.consumer)
    }

    /// Returns all readers with their topics, to change them.
    pub fn all_mut(&mut self) -> impl Iterator<Item = (&Arc<str>, &mut Consumer)> {
        self.0.iter_mut().map(|(topic, reader)| (topic, reader.activate()))
    }

    /// Sets whether positions wait to be reset or validated.
    pub fn defer_positions(&mut self, is_deferred: bool) {
        for reader in self.0.values_mut().filter(|reader| reader.consumer.defers_positions() != is_deferred) {
            reader.activate().defer_positions(is_deferred);
        }
    }

    /// Returns the readers that may have records or an exception.
    pub fn active(&self) -> impl Iterator<Item = &Consumer> {
        self.0.values().filter(|reader| reader.waits_until.is_none()).map(|reader| &*reader.consumer)
    }

    /// Returns the readers that may have something to do at `now`.
    pub fn due(&mut self, now: Instant) -> impl Iterator<Item = &mut Consumer> {
        self.0.values_mut().filter(move |reader| reader.is_due(now)).map(Reader::activate)
    }

    /// Passes an input to the reader that it concerns, and to those that may have something to do.
    pub fn step(&mut self, now: Instant, input: &Input, out: &mut Outputs) {
        let connection = match input {
            Input::ConnectionOpened { connection }
            | Input::ConnectionClosed { connection }
            | Input::FrameReceived { connection, .. } => Some(*connection),
            _ => None,
        };
        for reader in self.0.values_mut() {
            if reader.is_due(now) || connection.is_some_and(|id| reader.has_connection(id)) {
                reader.activate().step(now, input.clone(), out);
            }
        }
    }

    /// Sends the fetches of a poll, and notes which readers only wait afterwards.
    pub fn fetch(&mut self, now: Instant, out: &mut Outputs) {
        for reader in self.0.values_mut().filter(|reader| reader.is_due(now)) {
            let consumer = reader.activate();
            consumer.fetch(now, out);
            if consumer.is_waiting() {
                reader.waits_until = Some(consumer.next_deadline().unwrap_or(Instant::NEVER));
            }
        }
    }

    /// Keeps the fetches in flight from sleeping, because the application is processing records.
    pub fn await_fetches(&mut self, out: &mut Outputs) {
        for reader in self.0.values_mut() {
            reader.consumer.await_fetches(true, out);
        }
    }

    /// Returns when a reader next needs `Input::TimerDue`.
    pub fn next_deadline(&self) -> Option<Instant> {
        let mut next = None;
        for reader in self.0.values() {
            next = earliest(next, reader.waits_until.or_else(|| reader.consumer.next_deadline()));
        }
        next.filter(|at| *at < Instant::NEVER)
    }
}
