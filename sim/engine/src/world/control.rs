//! What a run can see of the world and do to it.

use std::any::Any;

use broker::io::Input;
use broker::log::LogDir;
use broker::time::Instant;
use scenarios::model::{DiskMode, Milli};

use super::latency::LatencyDist;
use crate::plan::HostId;
use crate::seed::Seed;
use crate::trace::{CrashMode, Fact, HostState};

/// Classes of traffic that a fault can pick. A connection belongs to the class of the listener that it reaches.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TrafficClass {
    /// Clients to brokers.
    Client,
    /// Follower fetches.
    Replication,
    /// Quorum traffic and brokers to the controller.
    Controller,
}

/// A cut in one direction: frames from any of `from` to any of `to`, of these classes (empty: all), do not arrive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cut {
    /// Senders.
    pub from: Vec<HostId>,
    /// Receivers.
    pub to: Vec<HostId>,
    /// Empty means all.
    pub classes: Vec<TrafficClass>,
}

/// A worse link in one direction. Delays of several effects add; losses combine as 1-(1-p)(1-q).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LinkEffect {
    /// Senders.
    pub from: Vec<HostId>,
    /// Receivers.
    pub to: Vec<HostId>,
    /// Added to the latency, drawn for each frame.
    pub delay: Option<LatencyDist>,
    /// Probability of losing a transmission, in parts per million. The transport retransmits: loss shows as delay.
    pub loss_ppm: u32,
    /// Frames leave one after another at this rate, in bits per second. The narrowest of several counts.
    pub bandwidth_bps: Option<u64>,
}

/// What becomes of an intercepted message.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Fate {
    /// It waits until the rule is taken back, and so does what follows it on the same connection.
    Held,
    /// Its connection is reset instead.
    Reset,
    /// It vanishes; the connection lives on.
    Swallowed,
}

/// Messages of one kind that do not arrive as they should.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Intercept {
    /// The fault that wants it: facts name it.
    pub fault: String,
    /// The kind, in words.
    pub message: String,
    /// The API's key.
    pub api_key: i16,
    /// Its responses, otherwise its requests.
    pub is_response: bool,
    /// Senders of the message; `None`: anybody.
    pub from: Option<Vec<HostId>>,
    /// Receivers of the message; `None`: anybody.
    pub to: Option<Vec<HostId>>,
    /// Only on connections of this class.
    pub class: Option<TrafficClass>,
    /// Only the n-th that matches, from 1.
    pub nth: Option<u32>,
    /// What becomes of it.
    pub fate: Fate,
}

/// A message that was sent and has not arrived.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Passing {
    /// Its sender.
    pub from: HostId,
    /// Its receiver.
    pub to: HostId,
    /// The class of its connection.
    pub class: TrafficClass,
    /// The API's key.
    pub api_key: i16,
    /// A response, otherwise a request.
    pub is_response: bool,
}

/// What is wrong with a disk for some time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DiskTrouble {
    /// Each sync takes so much longer.
    Slow { delay_us: u64 },
    /// No new sync ends.
    Stalled,
    /// Its files may have so many bytes together; `None`: as many as they have.
    Full { bytes: Option<u64> },
    /// Nothing can be written.
    Failing,
    /// Syncs of partitions' segments do nothing.
    Lying,
}

/// Names a cut, link effect, interception, or trouble of a disk or clock so that it can be taken back alone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CutId(pub u64);

/// What can be done to the world. Each call takes effect at once and records its own facts
/// (`Started`, `Stopped`, `Paused`, ...); calls that change nothing return `false`.
pub trait Control {
    /// World time.
    fn now(&self) -> Instant;
    /// State of a machine.
    fn state(&self, host: HostId) -> HostState;
    /// Every message on its way, sorted.
    fn passing(&self) -> Vec<Passing>;
    /// Stops a machine. `false` if it is down; a disk is replaced in one that is down, too.
    fn crash(&mut self, host: HostId, mode: CrashMode) -> bool;
    /// Boots a machine that is down. `false` if it is not.
    fn start(&mut self, host: HostId) -> bool;
    /// `false` unless it is up.
    fn pause(&mut self, host: HostId) -> bool;
    /// `false` unless it is paused.
    fn resume(&mut self, host: HostId) -> bool;
    /// Cuts links; frames under way are held back too.
    fn cut(&mut self, cut: Cut) -> CutId;
    /// Makes links worse.
    fn degrade(&mut self, effect: LinkEffect) -> CutId;
    /// Keeps messages of a kind from arriving.
    fn intercept(&mut self, what: Intercept) -> CutId;
    /// Something is wrong with a machine's disks, or with that of one log directory, also after it has booted again.
    fn trouble_disk(&mut self, host: HostId, dir: Option<LogDir>, trouble: DiskTrouble) -> CutId;
    /// A machine loses power, and a batch on its disk is damaged, or the disk replaced. `false` as for [`Control::crash`].
    fn damage_disk(&mut self, host: HostId, dir: Option<LogDir>, mode: DiskMode) -> bool;
    /// Sets a machine's clock forward for good, and has it run at another speed for the time being.
    fn skew_clock(&mut self, host: HostId, jump_us: u64, speed: Option<Milli>) -> CutId;
    /// Sets a machine's date back for good.
    fn set_date_back(&mut self, host: HostId, back_us: u64);
    /// Takes one of all these back; what was held arrives. `false` if it is gone already.
    fn heal(&mut self, id: CutId) -> bool;
    /// Ends the open connections between machines of `from` and of `to`: the ends on `from` now; the others learn it after
    /// a trip or, unless `is_told`, when they next send something. Returns how many there were.
    fn reset(&mut self, from: &[HostId], to: &[HostId], is_told: bool) -> usize;
    /// Asks the operator's question to a machine (such as `ShutdownRequested`) as its next input.
    fn tell(&mut self, host: HostId, input: Input);
    /// Has [`Observer::alarm`] called at this world time, and not at the one that was asked for before.
    fn wake_at(&mut self, at: Instant);
    /// Network, disks, and programs that boot from now on draw from the streams of this seed.
    fn reseed(&mut self, seed: Seed);
    /// Ends the run: nothing more is delivered.
    fn end_run(&mut self);
}

/// Who watches a run: recorder, judge and nemesis behind one door.
///
/// It first gets to act after the first machine's boot. Facts of what it does are told to it as soon as it returns. `Any`
/// lets the caller of a run have its own type back.
pub trait Observer: Any + Send {
    /// A machine is about to be given an input. `host` and the input are part of the fingerprint.
    fn input(&mut self, at: Instant, host: HostId, input: &Input);
    /// Something happened.
    fn fact(&mut self, at: Instant, host: Option<HostId>, fact: Fact);
    /// A step is over and its effects are carried out: no other event lies between the facts of the step and this call,
    /// so a condition hits a window one event wide.
    fn after_step(&mut self, control: &mut dyn Control);
    /// A time asked for by `wake_at` has come.
    fn alarm(&mut self, control: &mut dyn Control);
}
