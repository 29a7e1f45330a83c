//! The state that a process shares with its tasks: its time, its clients and their connections.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};

use broker::io::{ConnectionId, Effect, Input};
use broker::time::{Duration, Instant, earliest};
use broker::timing::ProcessTiming;
use engine::world::{Boot, Outputs};
use plan::PlannedApplication;
use plan::history::HistoryEvent;
use plan::seed::Seed;

use crate::client::Client;

/// The number of calls at one instant at which an application counts as never waiting. Source: ours.
const MAX_CALLS_PER_STEP: u64 = 5_000_000;

thread_local! {
    static CURRENT: RefCell<Option<Process>> = const { RefCell::new(None) };
}

/// Locks a mutex, also after a panic of the application.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// A handle to the state of one process.
#[derive(Clone)]
pub(crate) struct Process(Arc<Mutex<State>>, Arc<PlannedApplication>);

/// The index of a client among those that its process has created.
pub(crate) type ClientIndex = u64;

struct Slot {
    client: Box<dyn Client>,
    is_closing: bool,
}

/// The state of one process.
#[derive(Default)]
pub(crate) struct State {
    /// The name of the host.
    pub name: String,
    pub now: Instant,
    seed: u64,
    timing: ProcessTiming,
    clients: BTreeMap<ClientIndex, Slot>,
    next_client: ClientIndex,
    /// For each open connection of the host, its client and the id that the client uses for it.
    connections: BTreeMap<ConnectionId, (ClientIndex, ConnectionId)>,
    next_connection: u64,
    /// What the process has output in the current step.
    pub outputs: Outputs,
    /// The tasks that wait for a change of this state, and the first of their deadlines.
    waiters: Vec<Waker>,
    wait_deadline: Option<Instant>,
    /// How often the application's code was seen to run in the current step.
    pub calls: u64,
    pub handles_shutdown: bool,
    pub is_shutdown_requested: bool,
    /// Whether the process has ended without a chance to close its clients.
    pub is_killed: bool,
}

/// Keeps a process current on this thread.
pub(crate) struct Entered;

impl Drop for Entered {
    fn drop(&mut self) {
        CURRENT.take();
    }
}

impl Process {
    pub fn new(name: &str, planned: &PlannedApplication, boot: &Boot<'_>) -> Process {
        let state = State {
            name: name.to_owned(),
            seed: boot.seed,
            timing: boot.timing,
            now: boot.now,
            ..State::default()
        };
        Process(Arc::new(Mutex::new(state)), Arc::new(planned.clone()))
    }

    /// Returns what the scenario declares about the application.
    pub fn planned(&self) -> &PlannedApplication {
        &self.1
    }

    /// Returns the process whose code runs on this thread, if any.
    pub fn current() -> Option<Process> {
        CURRENT.with_borrow(Clone::clone)
    }

    pub fn enter(&self) -> Entered {
        CURRENT.set(Some(self.clone()));
        Entered
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.0)
    }

    /// Changes the state on behalf of the application.
    pub fn call<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = self.state();
        let result = change(&mut state);
        state.note_call();
        state.wake_waiters();
        result
    }

    /// Evaluates `ready` after each change until it returns a value. Returns `None` after `timeout`.
    pub async fn wait<T>(
        &self,
        timeout: Option<Duration>,
        mut ready: impl FnMut(&mut State) -> Option<T>,
    ) -> Option<T> {
        let deadline = timeout.map(|timeout| self.state().now + timeout);
        poll_fn(|context| {
            let mut state = self.state();
            let result = ready(&mut state);
            if result.is_none() && deadline.is_none_or(|deadline| state.now < deadline) {
                state.waiters.push(context.waker().clone());
                state.wait_deadline = earliest(state.wait_deadline, deadline);
                return Poll::Pending;
            }
            state.note_call();
            state.wake_waiters();
            Poll::Ready(result)
        })
        .await
    }
}

impl State {
    /// Notes that the application's code runs.
    pub fn note_call(&mut self) {
        self.calls += 1;
        assert!(
            self.calls != MAX_CALLS_PER_STEP,
            "the application is in a loop that never waits, so simulated time cannot pass: add a sleep"
        );
    }

    fn wake_waiters(&mut self) {
        self.wait_deadline = None;
        for waker in self.waiters.drain(..) {
            waker.wake();
        }
    }

    /// Returns the wakers of the tasks that wait for a change of this state.
    pub fn waiters(&self) -> &[Waker] {
        &self.waiters
    }

    /// Adds the client that `create` builds from the host's name, a seed and the time.
    pub fn add_client<C: Client, E>(
        &mut self,
        create: impl FnOnce(&str, u64, Instant) -> Result<C, E>,
    ) -> Result<ClientIndex, E> {
        let index = self.next_client;
        let mut client = create(&self.name, Seed(self.seed).derive(&format!("client/{index}")), self.now)?;
        client.set_timing(self.timing);
        self.clients.insert(index, Slot { client: Box::new(client), is_closing: false });
        self.next_client += 1;
        Ok(index)
    }

    /// Lets a client act, and passes on what it sends. Of its history events only the external ones are
    /// kept, because the checks read the frames of an application.
    pub fn with_client<T>(
        &mut self,
        index: ClientIndex,
        act: impl FnOnce(&mut dyn Client, Instant, &mut Outputs) -> T,
    ) -> T {
        let slot =
            self.clients.get_mut(&index).expect("a client is kept while it has a handle or connections");
        let mut out = Outputs::default();
        let result = act(slot.client.as_mut(), self.now, &mut out);
        let is_closed = slot.is_closing && slot.client.is_closed();
        let external = out.history.into_iter().filter(|event| matches!(event, HistoryEvent::External(_)));
        self.outputs.history.extend(external);
        for effect in out.effects.list {
            self.pass_on(index, effect);
        }
        if is_closed {
            self.clients.remove(&index);
            let closed = self.connections.extract_if(.., |_, (client, _)| *client == index);
            self.outputs.effects.list.extend(closed.map(|(connection, _)| Effect::Close { connection }));
        }
        result
    }

    /// Outputs a client's effect under the host's id for its connection.
    fn pass_on(&mut self, index: ClientIndex, mut effect: Effect) {
        let (Effect::Connect { connection, .. }
        | Effect::Send { connection, .. }
        | Effect::Close { connection }) = &mut effect
        else {
            return;
        };
        let client_end = (index, *connection);
        let host_id =
            self.connections.iter().find(|(_, connection)| **connection == client_end).map(|(id, _)| *id);
        *connection = host_id.unwrap_or(ConnectionId::outgoing(self.next_connection));
        if host_id.is_none() && !matches!(effect, Effect::Connect { .. }) {
            return;
        }
        match effect {
            Effect::Connect { connection, .. } => {
                self.next_connection += 1;
                self.connections.insert(connection, client_end);
            }
            Effect::Close { connection } => _ = self.connections.remove(&connection),
            _ => {}
        }
        self.outputs.effects.push(effect);
    }

    /// Begins to close a client. It is removed when it has finished.
    pub fn close_client(&mut self, index: ClientIndex) {
        self.clients.entry(index).and_modify(|slot| slot.is_closing = true);
        self.with_client(index, |client, now, out| client.close(now, out));
    }

    pub fn has_closing_clients(&self) -> bool {
        self.clients.values().any(|slot| slot.is_closing)
    }

    /// Begins a step: passes an input to the clients that it concerns, and wakes the waiting tasks.
    pub fn receive(&mut self, now: Instant, mut input: Input) {
        self.now = now;
        self.calls = 0;
        let is_closed = matches!(input, Input::ConnectionClosed { .. });
        let clients: Vec<ClientIndex> = match &mut input {
            Input::ConnectionOpened { connection }
            | Input::ConnectionClosed { connection }
            | Input::FrameReceived { connection, .. } => {
                let client_end = if is_closed {
                    self.connections.remove(connection)
                } else {
                    self.connections.get(connection).copied()
                };
                let Some((index, client_connection)) = client_end else { return };
                *connection = client_connection;
                vec![index]
            }
            Input::TimerDue => {
                let is_due = |slot: &Slot| slot.client.next_deadline().is_some_and(|at| at <= now);
                self.clients.iter().filter(|(_, slot)| is_due(slot)).map(|(index, _)| *index).collect()
            }
            Input::ShutdownRequested => {
                self.is_shutdown_requested = true;
                Vec::new()
            }
            Input::ConnectionAccepted { .. }
            | Input::ExternalClientAccepted { .. }
            | Input::DiskSynced { .. }
            | Input::Expire(_) => Vec::new(),
        };
        for index in clients {
            self.with_client(index, |client, now, out| client.step(now, input.clone(), out));
        }
        self.wake_waiters();
    }

    /// Returns the first deadline of a client or a waiting task.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.clients.values().map(|slot| slot.client.next_deadline()).fold(self.wait_deadline, earliest)
    }
}
