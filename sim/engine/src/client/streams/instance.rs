//! An instance of a streams application (`KafkaStreams`): a process whose threads share a state directory and the
//! global tables.
//!
//! Differs from Kafka: when a thread fails and is not replaced, the process exits at once. Kafka Streams lets
//! the other threads commit first.
//!
//! Limit (simulation): the process of a stream application exits when its instance fails, so a restart policy
//! applies at once. A real process runs on in the state `ERROR` or `PENDING_ERROR` unless the application ends it.

use std::sync::Arc;

use broker::defects::Defect;
use broker::io::{ConnectionId, Disk, Effect, ExitReason, Input};
use broker::time::{Instant, earliest};
use broker::timing::ProcessTiming;
use plan::HostId;
use streams::GlobalStores;

use super::directory::StateDirectory;
use super::global::GlobalThread;
use super::thread::StreamThread;
use super::{Application, queries};
use crate::client::GroupMember;
use crate::host::{Boot, Machine, Outputs};

/// The tag of the global thread's connections. Those of a stream thread have its index.
const GLOBAL_TAG: u8 = u8::MAX;

/// The identity of a stream thread.
#[derive(Debug, Clone)]
pub struct ThreadSpec {
    /// The host id under which it reports its events.
    pub host: HostId,
    /// Its identity in the group.
    pub member: GroupMember,
    /// The number that identifies its producer in record ids.
    pub number: u32,
}

/// What the stream threads of an instance share.
pub(super) struct Shared<'a> {
    pub disk: &'a mut dyn Disk,
    pub directory: &'a mut StateDirectory,
    pub global_stores: &'a GlobalStores,
}

/// One instance of a streams application. On shutdown every thread commits and writes checkpoints; then it halts.
pub struct StreamInstance {
    application: Arc<Application>,
    specs: Vec<ThreadSpec>,
    /// The stream threads; `None` for one that has shut down. Empty until the global tables are restored.
    threads: Vec<Option<StreamThread>>,
    global: Option<(HostId, GlobalThread)>,
    global_stores: GlobalStores,
    directory: StateDirectory,
    seed: u64,
    timing: ProcessTiming,
    is_first_start: bool,
    /// The output of the thread that is taking a step.
    outputs: Outputs,
}

impl StreamInstance {
    /// Starts an instance. The first thread gives it its name.
    pub fn boot(
        application: Arc<Application>,
        specs: Vec<ThreadSpec>,
        global_thread: Option<HostId>,
        Boot { now, disk, seed, timing, out, incarnation, .. }: Boot<'_>,
    ) -> StreamInstance {
        let mut global_stores = GlobalStores::new();
        let name = format!("{}-global", specs[0].member.client_id);
        let global = global_thread.map(|host| {
            (
                host,
                GlobalThread::new(
                    application.clone(),
                    &name,
                    thread_seed(seed, GLOBAL_TAG),
                    &mut global_stores,
                ),
            )
        });
        let mut instance = StreamInstance {
            directory: StateDirectory::load(&application, disk),
            threads: Vec::new(),
            is_first_start: incarnation == 0,
            outputs: Outputs::default(),
            application,
            specs,
            global,
            global_stores,
            seed,
            timing,
        };
        instance.step(now, Input::TimerDue, disk, out);
        instance
    }

    /// Starts the stream threads once the global tables are restored.
    fn start_threads(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Outputs) {
        let is_restoring = self.global.as_ref().is_some_and(|(_, global)| !global.is_restored());
        if is_restoring && !self.application.defects.has(Defect::TasksBeforeGlobalTables) {
            return;
        }
        for (spec, tag) in self.specs.iter().zip(0..) {
            let place = (self.specs[0].member.client_id.clone(), tag);
            let seed = thread_seed(self.seed, tag);
            let mut thread =
                StreamThread::new(self.application.clone(), spec, place, self.is_first_start, seed, now);
            thread.set_timing(self.timing);
            self.threads.push(Some(thread));
        }
        for index in 0..self.threads.len() {
            self.step_thread(index, now, Input::TimerDue, disk, out);
        }
    }

    fn step_thread(
        &mut self,
        index: usize,
        now: Instant,
        input: Input,
        disk: &mut dyn Disk,
        out: &mut Outputs,
    ) {
        if out.failed_thread.is_some() {
            return;
        }
        let Some(thread) = self.threads.get_mut(index).and_then(Option::as_mut) else { return };
        let shared = &mut Shared { disk, directory: &mut self.directory, global_stores: &self.global_stores };
        thread.step(now, input, shared, &mut self.outputs);
        if self.forward_outputs(self.specs[index].host, index as u8, out) {
            self.threads[index] = None;
        }
    }

    fn step_global_thread(&mut self, now: Instant, input: &Input, out: &mut Outputs) {
        let Some((host, global)) = &mut self.global else { return };
        let host = *host;
        global.step(now, input, &mut self.global_stores, &mut self.outputs);
        self.forward_outputs(host, GLOBAL_TAG, out);
    }

    /// Passes on the output of a thread's step. Returns whether the thread has shut down on request.
    fn forward_outputs(&mut self, host: HostId, tag: u8, out: &mut Outputs) -> bool {
        let mut has_shut_down = false;
        for mut effect in self.outputs.effects.list.drain(..) {
            match &mut effect {
                Effect::Connect { connection, .. }
                | Effect::Close { connection }
                | Effect::AwaitFetch { connection }
                | Effect::Send { connection, .. } => *connection = connection.with_tag(tag),
                Effect::Halt { reason: ExitReason::ControlledShutdown } => {
                    has_shut_down = true;
                    continue;
                }
                Effect::Halt { .. } => out.failed_thread = Some(host),
                Effect::Observe(_) => {}
            }
            out.effects.push(effect);
        }
        out.thread_history.extend(self.outputs.history.drain(..).map(|event| (host, event)));
        has_shut_down
    }
}

fn thread_seed(seed: u64, tag: u8) -> u64 {
    seed ^ u64::from(tag).wrapping_mul(0x9e37_79b9_7f4a_7c15)
}

fn connection_of(input: &mut Input) -> Option<&mut ConnectionId> {
    match input {
        Input::ConnectionAccepted { connection, .. }
        | Input::ConnectionOpened { connection }
        | Input::ConnectionClosed { connection }
        | Input::FrameReceived { connection, .. } => Some(connection),
        _ => None,
    }
}

impl Machine for StreamInstance {
    fn step(&mut self, now: Instant, mut input: Input, disk: &mut dyn Disk, out: &mut Outputs) {
        let is_shutdown = matches!(input, Input::ShutdownRequested);
        match connection_of(&mut input) {
            Some(connection) if !connection.is_outgoing() => {
                let threads = self.specs.iter().zip(&self.threads);
                let running = threads.filter_map(|(spec, thread)| Some((spec.host, &thread.as_ref()?.tasks)));
                queries::respond(&self.application, running, &input, out);
            }
            Some(connection) => match std::mem::replace(connection, connection.with_tag(0)).tag() {
                GLOBAL_TAG => self.step_global_thread(now, &input, out),
                tag => self.step_thread(tag.into(), now, input, disk, out),
            },
            None => {
                self.step_global_thread(now, &input, out);
                for index in 0..self.threads.len() {
                    self.step_thread(index, now, input.clone(), disk, out);
                }
            }
        }
        if self.threads.is_empty() && !is_shutdown {
            self.start_threads(now, disk, out);
        } else if self.threads.iter().all(Option::is_none) {
            out.effects.push(Effect::Halt { reason: ExitReason::ControlledShutdown });
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        let global = self.global.as_ref().and_then(|(_, global)| global.next_deadline());
        self.threads.iter().flatten().map(StreamThread::next_deadline).fold(global, earliest)
    }
}
