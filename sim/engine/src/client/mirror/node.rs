//! Runs MirrorMaker's threads within the steps of one machine.
//!
//! A thread is an `async fn` that owns its [`Client`]s. It is polled only when one of them has input, at its
//! deadline, or when another thread wakes it.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::ops::Deref;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;

use broker::collections::{VecMap, VecSet};
use broker::io::{ConnectionId, Disk, Effect, ExitReason, Input};
use broker::time::{Duration, Instant, earliest};
use broker::timing::Periodic;
use broker::zookeeper_controller::{Shared, Task};
use plan::history::{HistoryEvent, MirrorEvent};

use super::{MirrorEndpoint, MirrorLoad, worker};
use crate::client::{Consumer, ConsumerConfig, Producer, ProducerConfig};
use crate::host::{Machine, Outputs};

/// The number of a thread or a client, unique within an incarnation.
type Id = u64;

/// The number of connection ids that each client has.
const CONNECTIONS_PER_CLIENT: u64 = 1 << 24;
/// The id of the first thread.
const MAIN: Id = 1;

/// What the threads share with their node.
#[derive(Default)]
struct Scheduler {
    now: Instant,
    last_id: Id,
    out: Outputs,
    /// The threads that have neither finished nor been cancelled.
    threads: VecMap<Id, ThreadState>,
    spawned: Vec<(Id, Task<()>)>,
    woken: VecSet<Id>,
    /// The thread and the client that own each connection.
    connections: VecMap<ConnectionId, (Id, Id)>,
    /// The input that each client has yet to handle.
    inboxes: VecMap<Id, VecDeque<Input>>,
}

struct ThreadState {
    parent: Id,
    deadline: Option<Instant>,
    is_stopping: bool,
}

impl Scheduler {
    fn next_id(&mut self) -> Id {
        self.last_id += 1;
        self.last_id
    }

    /// Queues an input, and wakes the threads that it concerns.
    fn deliver(&mut self, now: Instant, input: Input) {
        self.now = now;
        let owner = match &input {
            Input::ConnectionOpened { connection } | Input::FrameReceived { connection, .. } => {
                self.connections.get(connection).copied()
            }
            Input::ConnectionClosed { connection } => self.connections.remove(connection),
            _ => {
                let due =
                    self.threads.iter().filter(|(_, thread)| thread.deadline.is_some_and(|at| at <= now));
                return self.woken.extend(due.map(|(id, _)| *id));
            }
        };
        if let Some((thread, client)) = owner {
            self.inboxes.entry(client).or_default().push_back(input);
            self.woken.insert(thread);
        }
    }

    /// Takes the next thread that was woken, and returns whether it is still to run.
    fn next_woken(&mut self) -> Option<(Id, bool)> {
        let id = self.woken.pop_first()?;
        let Some(thread) = self.threads.get_mut(&id) else { return Some((id, false)) };
        thread.deadline = None;
        Some((id, true))
    }
}

/// A MirrorMaker process. On a shutdown request its tasks store their positions; then it halts.
pub struct MirrorNode {
    main: Thread,
    tasks: VecMap<Id, Task<()>>,
}

impl MirrorNode {
    /// Creates a node, which starts with its first step.
    pub fn new(load: MirrorLoad, incarnation: u32, seed: u64) -> MirrorNode {
        Self::with_main(load, seed, |context| worker::run(context, incarnation))
    }

    /// Creates a process that halts when the thread `main` has finished.
    pub(super) fn with_main<F>(load: MirrorLoad, seed: u64, main: impl FnOnce(Context) -> F) -> MirrorNode
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let root = Context { load: Arc::new(load), scheduler: Shared::default(), thread: 0, seed };
        MirrorNode { main: root.spawn(main), tasks: VecMap::new() }
    }
}

impl Machine for MirrorNode {
    fn step(&mut self, now: Instant, input: Input, _: &mut dyn Disk, out: &mut Outputs) {
        if matches!(input, Input::ShutdownRequested) {
            self.main.stop();
        }
        let shared = &self.main.0.scheduler;
        shared.with(|scheduler| scheduler.deliver(now, input));
        while let Some((id, is_alive)) = shared.with(|scheduler| {
            self.tasks.extend(scheduler.spawned.drain(..));
            scheduler.next_woken()
        }) {
            if !is_alive || self.tasks.get_mut(&id).and_then(Task::poll).is_some() {
                self.tasks.remove(&id);
                shared.with(|scheduler| {
                    scheduler.woken.extend(scheduler.threads.remove(&id).map(|thread| thread.parent))
                });
            }
        }
        shared.with(|scheduler| {
            out.effects.list.append(&mut scheduler.out.effects.list);
            out.history.append(&mut scheduler.out.history);
        });
        if !self.tasks.contains_key(&MAIN) {
            out.effects.push(Effect::Halt { reason: ExitReason::ControlledShutdown });
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        self.main
            .0
            .scheduler
            .with(|scheduler| scheduler.threads.values().filter_map(|thread| thread.deadline).min())
    }
}

/// The handle of a thread. Dropping it cancels the thread. A thread that finishes wakes its parent.
pub(super) struct Thread(Context);

impl Thread {
    /// Ends the thread's [`Context::until_stopped`].
    pub fn stop(&self) {
        self.0.state(|thread| thread.is_stopping = true);
        self.0.wake();
    }

    pub fn is_finished(&self) -> bool {
        self.0.state(|_| ()).is_none()
    }
}

impl Drop for Thread {
    fn drop(&mut self) {
        self.0.scheduler.with(|scheduler| scheduler.threads.remove(&self.0.thread));
        self.0.wake();
    }
}

/// One thread's access to its node. It dereferences to the node's settings.
#[derive(Clone)]
pub(super) struct Context {
    load: Arc<MirrorLoad>,
    scheduler: Shared<Scheduler>,
    thread: Id,
    seed: u64,
}

impl Deref for Context {
    type Target = MirrorLoad;

    fn deref(&self) -> &MirrorLoad {
        &self.load
    }
}

impl Context {
    pub fn now(&self) -> Instant {
        self.scheduler.with(|scheduler| scheduler.now)
    }

    /// Adds an event to the history.
    pub fn report(&self, event: MirrorEvent) {
        self.scheduler.with(|scheduler| scheduler.out.history.push(HistoryEvent::Mirror(event)));
    }

    /// Ends the process with an error.
    pub fn exit(&self, reason: ExitReason) {
        self.scheduler.with(|scheduler| scheduler.out.effects.push(Effect::Halt { reason }));
    }

    /// Adds an event about a source topic to the history, unless that topic has heartbeats.
    pub fn report_about(&self, topic: &str, event: MirrorEvent) {
        if !self.config.is_heartbeats_topic(topic) {
            self.report(event);
        }
    }

    /// Starts a child thread.
    pub fn spawn<F>(&self, run: impl FnOnce(Context) -> F) -> Thread
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let child = Context { thread: self.scheduler.with(Scheduler::next_id), ..self.clone() };
        let task = Task::new(run(child.clone()));
        self.scheduler.with(|scheduler| {
            let state = ThreadState { parent: self.thread, deadline: None, is_stopping: false };
            scheduler.threads.insert(child.thread, state);
            scheduler.spawned.push((child.thread, task));
        });
        child.wake();
        Thread(child)
    }

    fn state<R>(&self, call: impl FnOnce(&mut ThreadState) -> R) -> Option<R> {
        self.scheduler.with(|scheduler| scheduler.threads.get_mut(&self.thread).map(call))
    }

    fn is_stopping(&self) -> bool {
        self.state(|thread| thread.is_stopping) == Some(true)
    }

    /// Ends this thread's [`Context::wait`].
    pub fn wake(&self) {
        self.scheduler.with(|scheduler| scheduler.woken.insert(self.thread));
    }

    fn wake_at(&self, deadline: Option<Instant>) {
        self.state(|thread| thread.deadline = earliest(thread.deadline, deadline));
    }

    /// Waits until one of the thread's clients has input, the thread is woken, or `deadline` has come.
    pub async fn wait(&self, deadline: Option<Instant>) {
        self.wake_at(deadline);
        let mut result = Poll::Pending;
        poll_fn(|_| std::mem::replace(&mut result, Poll::Ready(()))).await;
    }

    pub async fn sleep_until(&self, end: Instant) {
        while self.now() < end {
            self.wait(Some(end)).await;
        }
    }

    pub async fn sleep(&self, time: Duration) {
        self.sleep_until(self.now() + time).await;
    }

    /// Returns the result of `work`, or abandons it when `limit` has passed.
    pub async fn timeout<T>(&self, limit: Duration, work: impl Future<Output = T>) -> Option<T> {
        let end = self.now() + limit;
        let mut work = pin!(work);
        poll_fn(|waker| match work.as_mut().poll(waker) {
            Poll::Ready(result) => Poll::Ready(Some(result)),
            Poll::Pending if self.now() >= end => Poll::Ready(None),
            Poll::Pending => {
                self.wake_at(Some(end));
                Poll::Pending
            }
        })
        .await
    }

    /// Returns the result of `work`, or abandons it at [`Thread::stop`].
    pub async fn until_stopped<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        let mut work = pin!(work);
        poll_fn(
            |waker| if self.is_stopping() { Poll::Ready(None) } else { work.as_mut().poll(waker).map(Some) },
        )
        .await
    }

    /// Returns when a periodic task that is scheduled now runs next.
    pub fn next_run(&self, timer: Periodic, period: Duration) -> Instant {
        self.timing.next(timer, period, self.now())
    }

    /// Creates a client of this thread. `create` receives its seed and its first connection id.
    pub fn client<C>(&self, create: impl FnOnce(u64, u64) -> C) -> Client<C> {
        let id = self.scheduler.with(Scheduler::next_id);
        let inner = create(self.seed.wrapping_add(id), id * CONNECTIONS_PER_CLIENT);
        Client { inner, out: Outputs::default(), fatal_error: None, context: self.clone(), id }
    }

    /// Creates a producer, which asks brokers to create missing topics.
    pub fn producer(
        &self,
        cluster: &MirrorEndpoint,
        config: ProducerConfig,
        transactional_id: Option<&str>,
    ) -> Client<Producer> {
        self.client(|seed, first_connection| {
            let mut producer = Producer::new(config, &self.name, &cluster.bootstrap, seed, self.now());
            producer.set_first_connection_id(first_connection);
            producer.set_timing(self.timing);
            producer.allow_topic_creation(true);
            match transactional_id {
                Some(id) => producer.transactional(id, cluster.transaction_version),
                None => producer,
            }
        })
    }

    /// Creates a consumer without partitions, which delivers records when it is polled.
    pub fn consumer(
        &self,
        cluster: &MirrorEndpoint,
        config: ConsumerConfig,
        topic: Arc<str>,
    ) -> Client<Consumer> {
        self.client(|seed, first_connection| {
            let mut consumer =
                Consumer::new(config, &self.name, &cluster.bootstrap, topic, Some(Vec::new()), seed);
            consumer.set_timing(self.timing);
            consumer.set_first_connection_id(first_connection);
            consumer.deliver_on_poll();
            consumer
        })
    }
}

/// A Kafka client that belongs to a thread. Dropping it closes its connections.
pub(super) struct Client<C> {
    pub inner: C,
    /// The client's output. Its history is for the thread alone.
    pub out: Outputs,
    /// The error with which the client would have ended an application.
    pub fatal_error: Option<String>,
    context: Context,
    id: Id,
}

impl<C> Client<C> {
    /// Calls the client, and passes its effects to the node.
    pub fn call<R>(&mut self, call: impl FnOnce(&mut C, Instant, &mut Outputs) -> R) -> R {
        let result = call(&mut self.inner, self.context.now(), &mut self.out);
        for effect in self.out.effects.list.drain(..) {
            self.context.scheduler.with(|scheduler| {
                match &effect {
                    Effect::Connect { connection, .. } => {
                        scheduler.connections.insert(*connection, (self.context.thread, self.id));
                    }
                    Effect::Close { connection } => _ = scheduler.connections.remove(connection),
                    Effect::Halt { reason } => return self.fatal_error = Some(reason.to_string()),
                    _ => {}
                }
                scheduler.out.effects.push(effect);
            });
        }
        result
    }

    /// Calls `step` with each queued input, and then with a timer if the client's deadline has come. Returns
    /// whether there was any.
    pub fn handle_input(
        &mut self,
        deadline: impl Fn(&C) -> Option<Instant>,
        mut step: impl FnMut(&mut C, Instant, Input, &mut Outputs),
    ) -> bool {
        let mut has_input = false;
        while let Some(input) =
            self.context.scheduler.with(|scheduler| scheduler.inboxes.get_mut(&self.id)?.pop_front())
        {
            self.call(|client, now, out| step(client, now, input, out));
            has_input = true;
        }
        let is_due = deadline(&self.inner).is_some_and(|at| at <= self.context.now());
        if is_due {
            self.call(|client, now, out| step(client, now, Input::TimerDue, out));
        }
        has_input || is_due
    }
}

impl<C> Drop for Client<C> {
    fn drop(&mut self) {
        self.context.scheduler.with(|Scheduler { connections, inboxes, out, .. }| {
            inboxes.remove(&self.id);
            connections.retain(|connection, (_, client)| {
                if *client == self.id {
                    out.effects.push(Effect::Close { connection: *connection });
                }
                *client != self.id
            });
        });
    }
}
