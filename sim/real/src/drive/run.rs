//! The main loop of `drive`: runs the phases, heals the faults and performs the final read.

#![expect(clippy::disallowed_types, reason = "a real cluster runs in real time")]

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant as Wall, UNIX_EPOCH};

use broker::ids::TopicPartition;
use broker::io::Input;
use broker::time::{Instant, START_UNIX_MS};
use plan::PlannedPhase;
use plan::trace::EventData;
use reports::time::seconds;
use scenarios::model::{FaultAction, PhaseEnd, PhaseKind};
use serde_json::json;

use super::clients::{Client, ConnectionContext, Role, bootstrap_aliases, create_clients};
use super::faults::{FaultScheduler, FaultStep};
use super::progress::partitions;
use super::recorder::{Recorder, key};
use super::resolver::{ResolvedTarget, Resolver};
use super::snapshot::{ClusterSnapshot, watch};
use super::{TargetCluster, hook};
use crate::remote::{RemoteError, VersionConverter};

/// The maximum interval between checks for due faults and Ctrl-C.
const TICK: Duration = Duration::from_millis(10);
/// A log that ends before its last acknowledged offset is accepted as final once the ISR has been full, and
/// the log has not grown, for this long. With default configs, lagging followers would have left the ISR by
/// then. Source: ours.
const SHORT_LOG_GRACE_PERIOD: Duration = Duration::from_secs(46);

/// The reason a scenario cannot be run against a real cluster.
#[derive(Debug, thiserror::Error)]
pub enum DriveError {
    /// The cluster does not respond, or rejects a request.
    #[error(transparent)]
    Remote(#[from] RemoteError),
    /// The scenario needs more brokers than the cluster has, or has an invalid client config.
    #[error("{0}")]
    Incompatible(String),
    /// The history file cannot be written.
    #[error("failed to write the history: {0}")]
    History(#[from] io::Error),
}

/// A message from a helper thread to the main loop.
pub enum LoopMessage {
    Input {
        client: usize,
        incarnation: u32,
        input: Input,
    },
    ClusterSnapshot(ClusterSnapshot),
    /// The user's `--on-fault` command has exited.
    HookExited(FaultStep, Result<(), hook::HookError>),
    /// A fatal error that ends the run, with its message.
    Fatal(String),
}

/// Runs the clients and faults against a cluster whose topics have been created, undoes the faults, reads all
/// topics once more, and writes the history to `file`.
///
/// Problems that occur once the clients are running are recorded in the history's last line. `hook` is the
/// `--on-fault` command, run with `sh`.
///
/// # Errors
///
/// Fails if the topics get no leaders, a client's config is invalid, or the file cannot be written.
pub fn drive(
    cluster: &mut TargetCluster,
    hook: Option<&str>,
    file: &mut dyn Write,
    interrupted: &AtomicBool,
    on_progress: &dyn Fn(&str),
) -> Result<(), DriveError> {
    let (arrivals, inbox) = channel();
    let _watching = watch(cluster, arrivals.clone());
    let snapshot = first_snapshot(cluster, &inbox)?;
    cluster.fetch_configs();
    let converter = Arc::new(VersionConverter { topics: snapshot.topics.clone().into_iter().collect() });
    let mut run = Run {
        clients: create_clients(cluster)?,
        context: ConnectionContext {
            aliases: bootstrap_aliases(cluster),
            sources: BTreeMap::new(),
            security: cluster.security.clone(),
            converter,
            arrivals,
        },
        recorder: Recorder::new(cluster),
        faults: FaultScheduler::new(&cluster.plan),
        began: Wall::now(),
        origin: client_time(),
        phase: None,
        stable_since: Duration::ZERO,
        inconclusive_reasons: Vec::new(),
        has_fatal_error: false,
        written: Ok(()),
        on_progress,
        cluster,
        snapshot,
        inbox,
        hook,
        file,
        interrupted,
    };
    for phase in cluster.plan.phases.iter().filter(|phase| phase.kind == PhaseKind::Run) {
        run.run_phase(phase);
    }
    run.settle();
    Ok(run.end()?)
}

/// Returns the wall clock as a client reads it. Records need real timestamps, or retention would delete them.
pub fn client_time() -> Instant {
    let unix = UNIX_EPOCH.elapsed().unwrap_or_default();
    Instant::ZERO + unix.saturating_sub(Duration::from_millis(START_UNIX_MS as u64))
}

fn first_snapshot(
    cluster: &TargetCluster,
    inbox: &Receiver<LoopMessage>,
) -> Result<ClusterSnapshot, RemoteError> {
    let began = Wall::now();
    let mut in_time =
        inbox.iter().take_while(|_| began.elapsed() < Duration::from_micros(cluster.plan.settle_within_us));
    let whole = in_time.find_map(|arrival| match arrival {
        LoopMessage::ClusterSnapshot(snapshot) if snapshot.is_fully_replicated(&cluster.plan) => {
            Some(snapshot)
        }
        _ => None,
    });
    whole.ok_or_else(|| {
        RemoteError::Rejected("to get the new topics in sync".into(), "are all brokers running?".into())
    })
}

struct Run<'a> {
    cluster: &'a TargetCluster,
    context: ConnectionContext,
    inbox: Receiver<LoopMessage>,
    clients: Vec<Client>,
    recorder: Recorder<'a>,
    faults: FaultScheduler<'a>,
    hook: Option<&'a str>,
    file: &'a mut dyn Write,
    written: io::Result<()>,
    interrupted: &'a AtomicBool,
    /// Receives a line for each fault and each step of the run, which starts with its time.
    on_progress: &'a dyn Fn(&str),
    began: Wall,
    /// The clients' clock at the start of the run.
    origin: Instant,
    phase: Option<(&'a str, u64)>,
    snapshot: ClusterSnapshot,
    /// The time since which every ISR has been full and the final verifying consumers have received nothing
    /// new.
    stable_since: Duration,
    inconclusive_reasons: Vec<String>,
    has_fatal_error: bool,
}

impl<'a> Run<'a> {
    fn run_phase(&mut self, phase: &'a PlannedPhase) {
        let since = self.now_us();
        self.phase = Some((&phase.name, since));
        if let Some(heal) = &phase.heal {
            self.faults.heal(heal);
        }
        while !self.has_fatal_error && self.written.is_ok() {
            let now = self.now_us();
            let (is_over, is_late) = match &phase.end {
                PhaseEnd::For { length } => (now - since >= length.0, false),
                PhaseEnd::Until { condition, within } => {
                    let resolver = Resolver {
                        cluster: self.cluster,
                        snapshot: &self.snapshot,
                        acked: &self.recorder.progress.acked,
                        now_us: now,
                    };
                    (
                        resolver.holds(condition, &self.faults.memory),
                        within.is_some_and(|within| now - since >= within.0),
                    )
                }
                PhaseEnd::AfterFaults { quiet, at_most } => (
                    now >= at_most.0 || self.faults.idle_since().is_some_and(|at| now - at >= quiet.0),
                    false,
                ),
            };
            if is_over {
                return;
            } else if self.interrupted.load(Ordering::Relaxed) {
                return self.mark_inconclusive("the run was interrupted".into());
            } else if is_late || now >= self.cluster.plan.time_limit_us {
                return self.mark_inconclusive(format!("phase {} did not end in time", phase.name));
            }
            self.poll();
        }
    }

    fn settle(&mut self) {
        let plan = &self.cluster.plan;
        self.phase = None;
        self.log("undoing the remaining faults and reading all topics once more");
        self.for_clients(|role| *role == Role::Producer, Client::stop);
        if !self.wait(|run| run.faults.is_healed()) {
            self.mark_inconclusive("--on-fault did not return in time: faults may still be in place".into());
        }
        if self.has_fatal_error || self.written.is_err() {
            return;
        }
        self.for_clients(|role| *role == Role::Producer, Client::stop);
        // Sends still in flight after this wait have an unknown outcome. A cluster that does not recover can
        // still be read.
        self.wait(|run| {
            run.snapshot.is_fully_replicated(plan)
                && !run.clients.iter().any(|client| run.recorder.has_in_flight(client))
        });
        self.for_clients(|role| *role == Role::Producer, Client::kill);
        self.for_clients(|role| *role == Role::Verifier, Client::start);
        let is_all_read = |run: &Run<'_>| partitions(plan).all(|partition| run.is_read(&partition));
        self.wait(|run| is_all_read(run) && run.recorder.progress.lagging_consumer(plan).is_none());
        if let Some((reader, partition)) = self.recorder.progress.lagging_consumer(plan) {
            self.mark_inconclusive(format!("{reader} did not reach the end of {}", key(&partition)));
        }
        let is_member = |role: &Role| matches!(role, Role::Member { .. });
        self.for_clients(is_member, Client::stop);
        self.wait(|run| {
            is_all_read(run)
                && !run.clients.iter().any(|client| is_member(&client.role) && client.is_running())
        });
    }

    /// Returns whether the end of this partition is known for certain. A hanging transaction may hide later
    /// records.
    fn is_read(&self, partition: &TopicPartition) -> bool {
        let progress = &self.recorder.progress;
        let is_final = self.recorder.now >= self.stable_since + SHORT_LOG_GRACE_PERIOD
            && !self.cluster.is_transactional(&partition.topic);
        progress.ends.contains_key(partition) && (is_final || !progress.is_verifier_behind(partition))
    }

    fn end(mut self) -> io::Result<()> {
        self.recorder.close_open_transactions();
        self.inconclusive_reasons.extend(self.faults.unfired());
        let (read, unread): (Vec<_>, Vec<_>) =
            partitions(&self.cluster.plan).partition(|partition| self.is_read(partition));
        self.inconclusive_reasons.extend(
            unread.first().map(|first| format!("the final read did not reach the end of {}", key(first))),
        );
        let ends: BTreeMap<_, _> =
            read.iter().map(|partition| (key(partition), self.recorder.progress.ends[partition])).collect();
        self.recorder.line("end", json!({"log_end": ends, "unsure": self.inconclusive_reasons}));
        self.written.and_then(|()| self.recorder.flush(self.file))
    }

    /// Runs until the condition holds or the plan's settle timeout expires. Returns whether the condition
    /// holds.
    fn wait(&mut self, condition: impl Fn(&Run<'_>) -> bool) -> bool {
        let deadline = self.now_us().saturating_add(self.cluster.plan.settle_within_us);
        while !condition(self) && self.now_us() < deadline {
            self.poll();
        }
        condition(self)
    }

    /// Waits for the next input or deadline, then processes everything that is due.
    fn poll(&mut self) {
        let now = self.origin + self.began.elapsed();
        let pause = self
            .clients
            .iter()
            .filter_map(Client::next_deadline)
            .map(|at| at.saturating_since(now))
            .fold(TICK, Duration::min);
        let arrivals: Vec<LoopMessage> =
            self.inbox.recv_timeout(pause).into_iter().chain(self.inbox.try_iter()).collect();
        self.recorder.now = self.began.elapsed();
        for arrival in arrivals {
            self.handle(arrival);
        }
        for number in 0..self.clients.len() {
            let client = &mut self.clients[number];
            match client.poll(number, self.origin + self.recorder.now, &self.context) {
                Ok(events) => {
                    if client.role == Role::Verifier && !events.is_empty() {
                        self.stable_since = self.recorder.now;
                    }
                    for event in events {
                        if let EventData::Client(event) = event {
                            self.recorder.record(client, event);
                        }
                    }
                }
                Err(why) => self.mark_inconclusive(why.to_string()),
            }
        }
        let resolver = Resolver {
            cluster: self.cluster,
            snapshot: &self.snapshot,
            acked: &self.recorder.progress.acked,
            now_us: self.now_us(),
        };
        if let Some(action) = self.faults.next(&resolver, self.phase) {
            self.inject(action);
        }
        if self.written.is_ok() {
            self.written = self.recorder.flush(self.file);
        }
    }

    fn handle(&mut self, arrival: LoopMessage) {
        match arrival {
            LoopMessage::Input { client, incarnation, input } => {
                self.clients[client].receive(incarnation, input)
            }
            LoopMessage::ClusterSnapshot(snapshot) => {
                if !snapshot.is_fully_replicated(&self.cluster.plan) {
                    self.stable_since = self.recorder.now;
                }
                self.snapshot = snapshot;
            }
            LoopMessage::HookExited(action, result) => {
                self.faults.done(action, self.now_us());
                result.unwrap_or_else(|error| self.mark_inconclusive(error.to_string()));
            }
            LoopMessage::Fatal(why) => {
                self.has_fatal_error = true;
                self.mark_inconclusive(why);
            }
        }
    }

    fn inject(&mut self, action: FaultStep) {
        let planned = &self.cluster.plan.faults[action.fault].action;
        let variables = hook::variables(&action, self.cluster);
        let targets = [("node", &variables["nodes"]), ("client", &variables["clients"])]
            .into_iter()
            .filter(|(_, names)| !names.is_empty());
        let targets: String = targets.map(|(kind, names)| format!(", {kind} {names}")).collect();
        self.log(&format!("{}: {}{targets}", hook::describe(&variables), variables["verb"]));
        self.recorder.line("fault", json!({"f": variables["verb"], "value": variables}));
        let client_action: Option<fn(&mut Client)> = match planned {
            FaultAction::Crash { .. } if !action.is_undo => Some(Client::kill),
            FaultAction::Shutdown { .. } if !action.is_undo => Some(Client::stop),
            FaultAction::Pause { .. } if !action.is_undo => Some(|client| client.is_paused = true),
            FaultAction::Crash { .. }
            | FaultAction::Shutdown { .. }
            | FaultAction::Pause { .. }
            | FaultAction::Restart { .. }
            | FaultAction::Heal { .. } => Some(Client::start),
            _ => None,
        };
        if let Some(act_on) = client_action {
            for client in self
                .clients
                .iter_mut()
                .filter(|client| action.targets.contains(&ResolvedTarget::Client(client.host)))
            {
                act_on(client);
            }
        }
        let hook = if client_action.is_none() || !variables["nodes"].is_empty() { self.hook } else { None };
        match hook {
            Some(command) => {
                let command = command.to_owned();
                let arrivals = self.context.arrivals.clone();
                let security = self.cluster.security.clone();
                let silenced = hook::expected_down(&action, self.cluster);
                std::thread::spawn(move || {
                    let result = hook::call(&command, &variables)
                        .and_then(|()| hook::verify(&variables["fault"], &silenced, &security));
                    _ = arrivals.send(LoopMessage::HookExited(action, result))
                });
            }
            None => self.faults.done(action, self.now_us()),
        }
    }

    fn for_clients(&mut self, is_selected: impl Fn(&Role) -> bool, what: fn(&mut Client)) {
        for client in self.clients.iter_mut().filter(|client| is_selected(&client.role)) {
            what(client);
        }
    }

    fn now_us(&self) -> u64 {
        self.recorder.now.as_micros() as u64
    }

    fn mark_inconclusive(&mut self, why: String) {
        if !self.inconclusive_reasons.contains(&why) {
            self.log(&why);
            self.inconclusive_reasons.push(why);
        }
    }

    fn log(&self, what: &str) {
        (self.on_progress)(&format!("{:>8}  {what}", seconds(self.now_us())));
    }
}
