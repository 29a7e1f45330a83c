//! The interfaces through which a run observes and controls the world.

use std::any::Any;

use broker::ids::TopicPartition;
use broker::io::{Effect, Input};
use broker::log::LogDir;
use broker::time::{Duration, Instant};
use plan::seed::Seed;
use plan::trace::{CrashMode, EventData, HostState};
use plan::{HostId, NodeMode};
use scenarios::model::{DiskMode, Milli};

use super::latency::LatencyDist;
use super::skip::SkipWindow;

/// Classes of traffic that a fault can pick. A connection belongs to the class of the listener that it
/// reaches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TrafficClass {
    /// Clients to brokers.
    Client,
    /// Follower fetches.
    Replication,
    /// Quorum traffic and brokers to the controller.
    Controller,
    /// Brokers to ZooKeeper servers, and between the servers. Its frames are not Kafka messages.
    ZooKeeper,
    /// The attempts to open a connection of any class. Only a partition that names this class affects them.
    Connect,
}

/// A one-way network partition: frames of these classes from any host of `from` to any of `to` are not
/// delivered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkPartition {
    /// The sending hosts.
    pub from: Vec<HostId>,
    /// The receiving hosts.
    pub to: Vec<HostId>,
    /// The affected traffic classes; empty means all.
    pub classes: Vec<TrafficClass>,
}

/// A network partition of a run, and when it was in effect.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionPeriod {
    /// The links that were cut.
    pub links: NetworkPartition,
    /// The time of the injection.
    pub start: Instant,
    /// The time at which it was healed, if it was.
    pub end: Option<Instant>,
}

/// A one-way link degradation. Delays of several effects add up; losses combine as 1-(1-p)(1-q).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkEffect {
    /// The sending hosts.
    pub from: Vec<HostId>,
    /// The receiving hosts.
    pub to: Vec<HostId>,
    /// Extra latency, sampled for each frame.
    pub delay: Option<LatencyDist>,
    /// Probability of losing a transmission, in parts per million. The transport retransmits: loss shows as
    /// delay.
    pub loss_ppm: u32,
    /// A bandwidth limit in bits per second; frames are sent one after another. The lowest of several limits
    /// applies.
    pub bandwidth_bps: Option<u64>,
}

/// The action taken on an intercepted message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InterceptAction {
    /// The message, and everything after it on the same connection, is held until the rule is removed.
    Hold,
    /// The message's connection is reset instead of delivering it.
    Reset,
    /// The message is dropped silently; the connection stays open.
    Drop,
    /// The message, a client's request, is answered with an error.
    Error(ErrorRule),
}

/// The error with which requests are answered.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ErrorRule {
    /// Kafka's error code.
    pub code: i16,
    /// The `client.id` that the rule is limited to; `None`: any.
    pub client_id: Option<String>,
    /// Whether the broker still receives the request.
    pub is_applied: bool,
}

/// A rule that intercepts messages of one kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Intercept {
    /// The id of the fault that installed the rule, reported in events.
    pub fault: String,
    /// The display name of the message kind.
    pub message: String,
    /// The Kafka API key of the message.
    pub api_key: i16,
    /// Whether the rule matches responses rather than requests.
    pub is_response: bool,
    /// Senders of the message; `None`: any host.
    pub from: Option<Vec<HostId>>,
    /// Receivers of the message; `None`: any host.
    pub to: Option<Vec<HostId>>,
    /// The traffic class that the rule is limited to; `None`: any.
    pub class: Option<TrafficClass>,
    /// If set, only the n-th matching message is intercepted, counting from 1.
    pub nth: Option<u32>,
    /// The action taken on a matching message.
    pub action: InterceptAction,
}

/// A message in flight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InFlightMessage {
    /// The sending host.
    pub from: HostId,
    /// The receiving host.
    pub to: HostId,
    /// The traffic class of the message's connection.
    pub class: TrafficClass,
    /// The Kafka API key of the message.
    pub api_key: i16,
    /// Whether the message is a response rather than a request.
    pub is_response: bool,
}

/// A disk fault that lasts until it is healed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskImpairment {
    /// Each sync takes this much longer, and with `blocks_appends` so does each append.
    Slow { delay_us: u64, blocks_appends: bool },
    /// New syncs do not complete.
    Stalled,
    /// The total file size is limited to this many bytes; `None`: to the current size.
    Full { bytes: Option<u64> },
    /// All writes fail.
    Failing,
    /// Syncs of partition segments are acknowledged but not performed.
    IgnoresSyncs,
    /// The machine's calls to the object store fail or are slow.
    ObjectStore(super::StoreImpairment),
}

/// Identifies an active network partition, link effect, interception, or disk or clock fault, so that it can
/// be healed individually.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct EffectId(pub u64);

/// The operations for controlling the world. Each call takes effect immediately and records its own events
/// (`Started`, `Stopped`, `Paused`, ...); calls that change nothing return `false`.
pub trait Control {
    /// Returns the current simulated time.
    fn now(&self) -> Instant;
    /// Returns the run state of a machine.
    fn state(&self, host: HostId) -> HostState;
    /// Returns the metrics of a node; `None` if it is down, paused or isolated.
    fn scrape(&self, _host: HostId) -> Option<broker::metrics::Scrape> {
        None
    }
    /// Returns all messages in flight, sorted.
    fn in_flight_messages(&self) -> Vec<InFlightMessage>;
    /// Crashes a machine. Returns `false` if it is already down, except that a wipe also applies to a machine
    /// that is down.
    fn crash(&mut self, host: HostId, mode: CrashMode) -> bool;
    /// Boots a machine that is down. `false` if it is not.
    fn start(&mut self, host: HostId) -> bool {
        self.start_after(host, Duration::ZERO)
    }
    /// Like [`Control::start`], but the boot takes `delay` longer.
    fn start_after(&mut self, host: HostId, delay: Duration) -> bool;
    /// Changes a node's config files, so that it has this mode from its next boot on.
    fn configure(&mut self, host: HostId, mode: NodeMode);
    /// Replaces a node's binaries, so that it runs this release from its next boot on.
    fn install(&mut self, host: HostId, release: broker::release::Release);
    /// Copies a machine's files, unsynced writes included, in place of its last copy.
    fn back_up_disk(&mut self, host: HostId);
    /// Stops a machine as a wipe does, and puts its last copy on the new disk. Returns `false` if it has no copy.
    fn restore_disk(&mut self, host: HostId) -> bool;
    /// Deletes the log of a partition from the disk of a machine that is down, unless that disk has failed.
    fn delete_log(&mut self, host: HostId, partition: &TopicPartition);
    /// Pauses a machine. Returns `false` unless it was up.
    fn pause(&mut self, host: HostId) -> bool;
    /// Resumes a machine. Returns `false` unless it was paused.
    fn resume(&mut self, host: HostId) -> bool;
    /// Partitions the network; frames already in flight are affected too.
    fn partition(&mut self, partition: NetworkPartition) -> EffectId;
    /// Adds latency, loss or a bandwidth limit to links.
    fn degrade(&mut self, effect: LinkEffect) -> EffectId;
    /// Installs a rule that holds or drops messages of one kind.
    fn intercept(&mut self, what: Intercept) -> EffectId;
    /// Injects a lasting fault into a machine's disks, or into one log directory. It persists across reboots.
    fn impair_disk(&mut self, host: HostId, dir: Option<LogDir>, impairment: DiskImpairment) -> EffectId;
    /// Cuts a machine's power and corrupts a batch on its disk, or replaces the disk. Returns `false` as for
    /// [`Control::crash`].
    fn damage_disk(&mut self, host: HostId, dir: Option<LogDir>, mode: DiskMode) -> bool;
    /// Moves a machine's clock forward permanently, and changes its speed until the fault is healed.
    fn skew_clock(&mut self, host: HostId, jump_us: u64, speed: Option<Milli>) -> EffectId;
    /// Sets a machine's wall clock back permanently.
    fn set_wall_clock_back(&mut self, host: HostId, back_us: u64);
    /// Heals the fault with this id and delivers any messages that it held. Returns `false` if it is already
    /// healed.
    fn heal(&mut self, id: EffectId) -> bool;
    /// Resets the open connections between the hosts of `from` and `to`, and returns their number. The ends
    /// on `from` notice immediately; the others after one trip or, unless `notifies_peer`, when they next
    /// send.
    fn reset(&mut self, from: &[HostId], to: &[HostId], notifies_peer: bool) -> usize;
    /// Moves the present and future connections of the external clients with this `client.id` to a host.
    fn route_client(&mut self, client_id: &str, host: HostId);
    /// Stops the network from dropping further idle connections. Those that it has dropped stay so.
    fn keep_idle_connections(&mut self);
    /// Delivers an input, such as `ShutdownRequested`, to a machine.
    fn deliver(&mut self, host: HostId, input: Input);
    /// Schedules [`Observer::alarm`] for this simulated time, replacing the previous alarm.
    fn wake_at(&mut self, at: Instant);
    /// Switches the network, the disks, and programs that boot from now on to the random streams of this
    /// seed.
    fn reseed(&mut self, seed: Seed);
    /// Ends the run: nothing more is delivered.
    fn end_run(&mut self);
}

/// The observer of a run: one interface for the recorder, the checker and the nemesis.
///
/// It can first act after the first machine has booted. The events caused by its actions are reported to it
/// as soon as it returns. `Any` lets the caller of a run recover the concrete type.
pub trait Observer: Any + Send {
    /// Called before a machine is given an input. `host` and the input are part of the fingerprint.
    fn input(&mut self, at: Instant, host: HostId, input: &Input);
    /// Called before a machine's effect on the network is executed. Not part of the fingerprint.
    fn effect(&mut self, _at: Instant, _host: HostId, _effect: &Effect) {}
    /// Called for each trace event of a node, a client or the simulator.
    fn event(&mut self, at: Instant, host: Option<HostId>, data: EventData);
    /// Called after a host has handled one input and its effects are applied. Nothing else runs in between,
    /// so a fault can be injected directly after a specific event.
    fn after_step(&mut self, control: &mut dyn Control);
    /// Called at the time requested with `wake_at`.
    fn alarm(&mut self, control: &mut dyn Control);
    /// Returns the period in which steady state may be skipped, if there is one now.
    fn skip_window(&self) -> Option<SkipWindow> {
        None
    }
    /// Returns the loads whose replicas and readers keep up; `None` if a fault may come before the end of the
    /// [window](Observer::skip_window).
    fn calm_loads(&mut self, _now: Instant) -> Option<Vec<super::CalmLoad>> {
        None
    }
    /// Called when steady state has been skipped until `at`, before any host's next step. Short skips are added up
    /// until they reach a second.
    fn skipped(&mut self, _at: Instant, _duration_us: u64) {}
}
