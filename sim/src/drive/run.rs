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
use reports::time::seconds;
use scenarios::model::{PhaseEnd, PhaseKind, Verb};
use serde_json::json;

use super::clients::{Client, Role, Wiring, create_clients};
use super::faults::{FaultAction, Faults};
use super::progress::partitions;
use super::recorder::{Recorder, key};
use super::resolver::{Resolver, Victim};
use super::snapshot::{ClusterSnapshot, watch};
use super::{Site, hook};
use crate::plan::PlannedPhase;
use crate::remote::{Dialect, RemoteError};

/// The maximum interval between checks for due faults and Ctrl-C.
const TICK: Duration = Duration::from_millis(10);
/// A log that ends before its last acknowledged offset is accepted as final once the ISR has been full, and
/// the log has not grown, for this long. With default configs, lagging followers would have left the ISR by
/// then. Source: ours.
const SHORT_FOR: Duration = Duration::from_secs(46);

/// The reason a scenario cannot be run against a real cluster.
#[derive(Debug, thiserror::Error)]
pub enum DriveError {
    /// The cluster does not respond, or rejects a request.
    #[error(transparent)]
    Remote(#[from] RemoteError),
    /// The scenario needs more brokers than the cluster has, or has an invalid client config.
    #[error("{0}")]
    Misfit(String),
    /// The history file cannot be written.
    #[error("failed to write the history: {0}")]
    History(#[from] io::Error),
}

/// A message from a helper thread to the main loop.
pub enum Arrival {
    Input {
        client: usize,
        incarnation: u32,
        input: Input,
    },
    ClusterSnapshot(ClusterSnapshot),
    /// The user's `--on-fault` command has exited.
    Done(FaultAction, Result<(), String>),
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
    site: &mut Site,
    hook: Option<&str>,
    file: &mut dyn Write,
    interrupted: &AtomicBool,
) -> Result<(), DriveError> {
    let (arrivals, inbox) = channel();
    let _watching = watch(site, arrivals.clone());
    let snapshot = first_snapshot(site, &inbox)?;
    site.learn_configs();
    let dialect = Arc::new(Dialect { topics: snapshot.topics.clone().into_iter().collect() });
    let unix = UNIX_EPOCH.elapsed().unwrap_or_default();
    let mut run = Run {
        clients: create_clients(site)?,
        wiring: Wiring { site, dialect, arrivals },
        recorder: Recorder::new(site),
        faults: Faults::new(&site.plan),
        began: Wall::now(),
        origin: Instant::ZERO + unix.saturating_sub(Duration::from_millis(START_UNIX_MS as u64)),
        phase: None,
        stable_since: Duration::ZERO,
        unsure: Vec::new(),
        has_fatal_error: false,
        written: Ok(()),
        site,
        snapshot,
        inbox,
        hook,
        file,
        interrupted,
    };
    site.plan.phases.iter().filter(|phase| phase.kind == PhaseKind::Run).for_each(|phase| run.play(phase));
    run.settle();
    Ok(run.end()?)
}

fn first_snapshot(site: &Site, inbox: &Receiver<Arrival>) -> Result<ClusterSnapshot, RemoteError> {
    let began = Wall::now();
    let mut in_time =
        inbox.iter().take_while(|_| began.elapsed() < Duration::from_micros(site.plan.settle_within_us));
    let whole = in_time.find_map(|arrival| match arrival {
        Arrival::ClusterSnapshot(snapshot) if snapshot.is_whole(&site.plan) => Some(snapshot),
        _ => None,
    });
    whole.ok_or_else(|| {
        RemoteError::Refused("to get the new topics in sync".into(), "are all brokers running?".into())
    })
}

struct Run<'a> {
    site: &'a Site,
    wiring: Wiring<'a>,
    inbox: Receiver<Arrival>,
    clients: Vec<Client>,
    recorder: Recorder<'a>,
    faults: Faults<'a>,
    hook: Option<&'a str>,
    file: &'a mut dyn Write,
    written: io::Result<()>,
    interrupted: &'a AtomicBool,
    began: Wall,
    /// The clients' clock at the start of the run. Records need real timestamps, or retention would delete
    /// them.
    origin: Instant,
    phase: Option<(&'a str, u64)>,
    snapshot: ClusterSnapshot,
    /// The time since which every ISR has been full and the final verifying consumers have received nothing
    /// new.
    stable_since: Duration,
    unsure: Vec<String>,
    has_fatal_error: bool,
}

impl<'a> Run<'a> {
    fn play(&mut self, phase: &'a PlannedPhase) {
        let since = self.now_us();
        self.phase = Some((&phase.name, since));
        phase.heal.iter().for_each(|heal| self.faults.heal(heal));
        while !self.has_fatal_error && self.written.is_ok() {
            let now = self.now_us();
            let (is_over, is_late) = match &phase.end {
                PhaseEnd::For { length } => (now - since >= length.0, false),
                PhaseEnd::Until { condition, within } => {
                    let resolver = Resolver {
                        site: self.site,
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
                    now >= at_most.0 || self.faults.over_since().is_some_and(|at| now - at >= quiet.0),
                    false,
                ),
            };
            if is_over {
                return;
            } else if self.interrupted.load(Ordering::Relaxed) {
                return self.doubt("the run was interrupted".into());
            } else if is_late || now >= self.site.plan.time_limit_us {
                return self.doubt(format!("phase {} did not end in time", phase.name));
            }
            self.turn();
        }
    }

    fn settle(&mut self) {
        let plan = &self.site.plan;
        self.phase = None;
        self.say("undoing the remaining faults and reading all topics once more");
        self.tell(|role| *role == Role::Producer, Client::stop);
        if !self.wait(|run| run.faults.is_healed()) {
            self.doubt("--on-fault did not return in time: faults may still be in place".into());
        }
        if self.has_fatal_error || self.written.is_err() {
            return;
        }
        self.tell(|role| *role == Role::Producer, Client::stop);
        // Sends still in flight after this wait have an unknown outcome. A cluster that does not recover can
        // still be read.
        self.wait(|run| {
            run.snapshot.is_whole(plan) && !run.clients.iter().any(|client| run.recorder.is_waiting(client))
        });
        self.tell(|role| *role == Role::Producer, Client::kill);
        self.tell(|role| *role == Role::LastReader, Client::start);
        let is_all_read = |run: &Run<'_>| partitions(plan).all(|partition| run.is_read(&partition));
        self.wait(|run| is_all_read(run) && run.recorder.progress.straggler(plan).is_none());
        if let Some((reader, partition)) = self.recorder.progress.straggler(plan) {
            self.doubt(format!("{reader} did not reach the end of {}", key(&partition)));
        }
        let is_member = |role: &Role| matches!(role, Role::Member { .. });
        self.tell(is_member, Client::stop);
        self.wait(|run| {
            is_all_read(run)
                && !run.clients.iter().any(|client| is_member(&client.role) && client.is_running())
        });
    }

    /// Returns whether the end of this partition is known for certain. A hanging transaction may hide later
    /// records.
    fn is_read(&self, partition: &TopicPartition) -> bool {
        let progress = &self.recorder.progress;
        let is_final = self.recorder.now >= self.stable_since + SHORT_FOR
            && !self.site.is_transactional(&partition.topic);
        progress.ends.contains_key(partition) && (is_final || !progress.is_short(partition))
    }

    fn end(mut self) -> io::Result<()> {
        self.recorder.give_up();
        self.unsure.extend(self.faults.unfired());
        let (read, unread): (Vec<_>, Vec<_>) =
            partitions(&self.site.plan).partition(|partition| self.is_read(partition));
        self.unsure.extend(
            unread.first().map(|first| format!("the final read did not reach the end of {}", key(first))),
        );
        let ends: BTreeMap<_, _> =
            read.iter().map(|one| (key(one), self.recorder.progress.ends[one])).collect();
        self.recorder.line("end", json!({"log_end": ends, "unsure": self.unsure}));
        self.written.and_then(|()| self.recorder.flush(self.file))
    }

    /// Runs until the condition holds or the plan's settle timeout expires. Returns whether the condition
    /// holds.
    fn wait(&mut self, is_so: impl Fn(&Run<'_>) -> bool) -> bool {
        let deadline = self.now_us().saturating_add(self.site.plan.settle_within_us);
        while !is_so(self) && self.now_us() < deadline {
            self.turn();
        }
        is_so(self)
    }

    /// Waits for the next input or deadline, then processes everything that is due.
    fn turn(&mut self) {
        let now = self.origin + self.began.elapsed();
        let pause = self
            .clients
            .iter()
            .filter_map(Client::next_deadline)
            .map(|at| at.saturating_since(now))
            .fold(TICK, Duration::min);
        let arrivals: Vec<Arrival> =
            self.inbox.recv_timeout(pause).into_iter().chain(self.inbox.try_iter()).collect();
        self.recorder.now = self.began.elapsed();
        arrivals.into_iter().for_each(|arrival| self.take(arrival));
        for number in 0..self.clients.len() {
            let client = &mut self.clients[number];
            match client.turn(number, self.origin + self.recorder.now, &self.wiring) {
                Ok(events) => {
                    if client.role == Role::LastReader && !events.is_empty() {
                        self.stable_since = self.recorder.now;
                    }
                    events.into_iter().for_each(|event| self.recorder.record(client, event));
                }
                Err(why) => self.doubt(why.to_string()),
            }
        }
        let resolver = Resolver {
            site: self.site,
            snapshot: &self.snapshot,
            acked: &self.recorder.progress.acked,
            now_us: self.now_us(),
        };
        if let Some(action) = self.faults.next(&resolver, self.phase) {
            self.carry_out(action);
        }
        if self.written.is_ok() {
            self.written = self.recorder.flush(self.file);
        }
    }

    fn take(&mut self, arrival: Arrival) {
        match arrival {
            Arrival::Input { client, incarnation, input } => self.clients[client].receive(incarnation, input),
            Arrival::ClusterSnapshot(snapshot) => {
                if !snapshot.is_whole(&self.site.plan) {
                    self.stable_since = self.recorder.now;
                }
                self.snapshot = snapshot;
            }
            Arrival::Done(action, result) => {
                self.faults.done(action, self.now_us());
                result.unwrap_or_else(|why| self.doubt(why));
            }
            Arrival::Fatal(why) => {
                self.has_fatal_error = true;
                self.doubt(why);
            }
        }
    }

    fn carry_out(&mut self, action: FaultAction) {
        let (verb, told) = (&self.site.plan.faults[action.fault].verb, hook::variables(&action, self.site));
        let whom = [("node", &told["nodes"]), ("client", &told["clients"])]
            .into_iter()
            .filter(|(_, names)| !names.is_empty());
        let whom: String = whom.map(|(kind, names)| format!(", {kind} {names}")).collect();
        self.say(&format!("{} {}: {}{whom}", told["action"], told["fault"], told["verb"]));
        self.recorder.line("fault", json!({"f": told["verb"], "value": told}));
        let own: Option<fn(&mut Client)> = match verb {
            Verb::Crash { .. } if !action.is_undo => Some(Client::kill),
            Verb::Shutdown { .. } if !action.is_undo => Some(Client::stop),
            Verb::Pause { .. } if !action.is_undo => Some(|client| client.is_paused = true),
            Verb::Crash { .. }
            | Verb::Shutdown { .. }
            | Verb::Pause { .. }
            | Verb::Restart { .. }
            | Verb::Heal { .. } => Some(Client::start),
            _ => None,
        };
        if let Some(own) = own {
            self.clients
                .iter_mut()
                .filter(|client| action.victims.contains(&Victim::Client(client.host)))
                .for_each(own);
        }
        match self.hook.filter(|_| own.is_none() || !told["nodes"].is_empty()) {
            Some(command) => {
                let (command, arrivals) = (command.to_owned(), self.wiring.arrivals.clone());
                let silenced = hook::silenced(&action, self.site);
                std::thread::spawn(move || {
                    let result =
                        hook::call(&command, &told).and_then(|()| hook::verify(&told["fault"], &silenced));
                    _ = arrivals.send(Arrival::Done(action, result))
                });
            }
            None => self.faults.done(action, self.now_us()),
        }
    }

    fn tell(&mut self, is_meant: impl Fn(&Role) -> bool, what: fn(&mut Client)) {
        self.clients.iter_mut().filter(|client| is_meant(&client.role)).for_each(what);
    }

    fn now_us(&self) -> u64 {
        self.recorder.now.as_micros() as u64
    }

    fn doubt(&mut self, why: String) {
        if !self.unsure.contains(&why) {
            self.say(&why);
            self.unsure.push(why);
        }
    }

    fn say(&self, what: &str) {
        eprintln!("kafkasim: {:>8}  {what}", seconds(self.now_us()));
    }
}
