//! The interface for crates that offer a Kafka client to applications, such as `kafkasim-rdkafka`.
//!
//! A [`Client`] is a state machine that the host drives, as a client library's background thread would. The
//! application's tasks reach it through a [`Handle`].

use std::any::Any;
use std::marker::PhantomData;

use broker::ids::{Offset, TopicPartition};
use broker::io::Input;
use broker::time::{Duration, Instant};
use broker::timing::ProcessTiming;
use engine::world::Outputs;
use plan::PlannedApplication;
use plan::history::{ExternalEvent, HistoryEvent};

use crate::process::{ClientIndex, Process, State};

/// A client without I/O. The ids of its connections need to be unique only among its own.
pub trait Client: Any + Send {
    /// Sets the phases of its periodic timers, if it has any.
    fn set_timing(&mut self, _timing: ProcessTiming) {}

    /// Handles an event of one of its connections, or its deadline.
    fn step(&mut self, now: Instant, input: Input, out: &mut Outputs);

    /// Returns when the client next needs `Input::TimerDue`.
    fn next_deadline(&self) -> Option<Instant>;

    /// Begins to close the client, because its handle was dropped.
    fn close(&mut self, _now: Instant, _out: &mut Outputs) {}

    /// Returns whether closing has finished. The host then closes the connections, and the process can exit.
    fn is_closed(&self) -> bool {
        true
    }
}

/// The owner of a client of the current process. Dropping it closes the client.
pub struct Handle<C> {
    process: Process,
    index: ClientIndex,
    client: PhantomData<fn() -> C>,
}

fn current() -> Process {
    Process::current().expect(
        "a simulated Kafka client is used outside of an application: use it in the function that is passed to \
         Test::application",
    )
}

impl<C: Client> Handle<C> {
    /// Adds the client that `create` builds from the host's name, a seed and the time.
    ///
    /// # Errors
    ///
    /// Returns the error of `create`.
    ///
    /// # Panics
    ///
    /// Panics outside of an application.
    pub fn new<E>(create: impl FnOnce(&str, u64, Instant) -> Result<C, E>) -> Result<Handle<C>, E> {
        let process = current();
        let index = process.call(|state| state.add_client(create))?;
        Ok(Handle { process, index, client: PhantomData })
    }

    /// Runs `act` on the client. It must not use a handle itself.
    pub fn call<T>(&self, act: impl FnOnce(&mut C, Instant, &mut Outputs) -> T) -> T {
        self.process.call(|state| self.act(state, act))
    }

    /// Runs `ready` after each change of the client until it returns a value. Returns `None` after `timeout`.
    pub async fn wait<T>(
        &self,
        timeout: Option<Duration>,
        mut ready: impl FnMut(&mut C, Instant, &mut Outputs) -> Option<T>,
    ) -> Option<T> {
        self.process.wait(timeout, |state| self.act(state, &mut ready)).await
    }

    /// Returns whether the process has crashed, so that its values are dropped only to free their memory.
    pub fn is_killed(&self) -> bool {
        self.process.state().is_killed
    }

    fn act<T>(&self, state: &mut State, act: impl FnOnce(&mut C, Instant, &mut Outputs) -> T) -> T {
        state.with_client(self.index, |client, now, out| {
            let client: &mut dyn Any = client;
            act(client.downcast_mut().expect("the handle was created with the client"), now, out)
        })
    }
}

impl<C> Drop for Handle<C> {
    fn drop(&mut self) {
        self.process.state().close_client(self.index);
    }
}

/// Notes that the application has received a result other than through a [`Handle`], and may start a timer.
pub fn note_result() {
    current().state().note_call();
}

/// Reports that the current application has finished a record that it read as a member of `group`.
pub fn processed(group: &str, partition: TopicPartition, offset: Offset) {
    let event = ExternalEvent::Processed { group: group.into(), partition, offset };
    current().call(|state| state.outputs.history.push(HistoryEvent::External(event)));
}

/// Compares a subscription of the current application with its `[[application]]` table.
///
/// # Panics
///
/// Panics if the end of the run would wait for another group, or would not notice that the consumer is stuck.
pub fn check_subscription(group: &str, topic: &str) {
    let process = current();
    let PlannedApplication { name, group: declared, reads, finishes, .. } = process.planned();
    let is_declared_group = declared == group;
    let is_declared_topic = reads.iter().any(|read| read == topic);
    assert!(
        is_declared_group || !is_declared_topic,
        "`{name}` reads {topic} with group.id={group}, expected {declared}: set group = {group:?} in its \
         [[application]]"
    );
    let is_additional_consumer = !is_declared_group && !reads.is_empty();
    assert!(
        is_declared_topic || *finishes || is_additional_consumer,
        "`{name}` subscribes to {topic}, but nothing checks that it reads to the end: add {topic:?} to `reads` \
         in its [[application]]"
    );
}
