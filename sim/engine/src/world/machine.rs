//! The interface of what a host runs: a sans-IO state machine that uses the broker's I/O types.

use std::ops::Range;

use broker::IdleTimers;
use broker::io::{Disk, Effects, Input};
use broker::time::{Duration, Instant};
use broker::timing::ProcessTiming;
use plan::history::{HistoryEvent, Value};
use plan::{HostId, NodeMode};

use super::{FetchLag, Leaders};

/// The output of one step of a machine: effects for the world, and history events for the checker.
#[derive(Debug, Default)]
pub struct Outputs {
    /// The effects to execute, in order.
    pub effects: Effects,
    /// The history events of the client on this machine, in order. Empty for nodes.
    pub history: Vec<HistoryEvent>,
    /// The history events of a machine with [threads](Program::threads), each with the thread that reports it.
    pub thread_history: Vec<(HostId, HistoryEvent)>,
    /// The thread whose failure halts the process, if it has several.
    pub failed_thread: Option<HostId>,
}

/// A running state machine: a Kafka node or a client.
pub trait Machine: Send {
    /// Handles one input. `now` is this machine's own clock.
    fn step(&mut self, now: Instant, input: Input, disk: &mut dyn Disk, out: &mut Outputs);

    /// Returns when the machine next needs `Input::TimerDue`, by its own clock. Called after every step.
    fn next_deadline(&self) -> Option<Instant>;

    /// Lists the timers that only run in steady state (see [`IdleTimers`]). The default prevents skipping.
    fn idle_timers(&mut self, idle: &mut IdleTimers) {
        idle.prevent_if(true);
    }

    /// Returns whether a client knows these leaders, and waits for nothing that larger batches would postpone.
    fn is_steady(&self, _now: Instant, _leaders: &Leaders) -> bool {
        false
    }

    /// Makes a producer send the records of this period together at its end, with their own timestamps. It replaces the
    /// last period, whose records are sent at once. Returns whether the machine has records left to send.
    fn hold_records(&mut self, _period: Range<Instant>) -> bool {
        false
    }

    /// Returns the Kafka node that the machine is, to tell it what the simulation leaves out.
    fn as_node_mut(&mut self) -> Option<&mut broker::Node> {
        None
    }

    /// Returns the Kafka node that the machine is, to read its metrics.
    fn as_node(&self) -> Option<&broker::Node> {
        None
    }

    /// Returns the lag of a Java consumer since the last call; `None` for any other machine.
    fn take_fetch_lag(&mut self) -> Option<FetchLag> {
        None
    }

    /// Sets how far the wall clock lags the monotonic clock. Needed only by machines that write timestamps.
    fn set_wall_clock_lag(&mut self, _behind: Duration) {}

    /// Returns the records that are certainly lost if the process ends now.
    fn buffered_records(&self) -> Vec<Value> {
        Vec::new()
    }
}

/// The environment of a booting machine.
pub struct Boot<'a> {
    /// The current time on the machine's own clock.
    pub now: Instant,
    /// How far its wall clock has been set back.
    pub wall_clock_lag: Duration,
    /// The machine's disk as the last incarnation left it, minus anything lost in a power loss.
    pub disk: &'a mut dyn Disk,
    /// The machine's seed, different for each incarnation.
    pub seed: u64,
    /// The phases of its timers, and the orders that Kafka leaves open.
    pub timing: ProcessTiming,
    /// The incarnation number; 0 for the first boot.
    pub incarnation: u32,
    /// Receives the effects of booting.
    pub out: &'a mut Outputs,
}

/// The reason why the process of a simulated host cannot start.
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// A Kafka node cannot open its logs.
    #[error(transparent)]
    Node(#[from] broker::BootError),
    /// A ZooKeeper server cannot read its data directory.
    #[error("{0}")]
    ZooKeeper(String),
    /// A producer has restarted so often that its records would no longer get unique ids.
    #[error(
        "{client} starts more than {incarnation} times, which is the simulator's limit for a client that produces; restart it less often"
    )]
    TooManyRestarts { client: String, incarnation: u32 },
    /// The host only stands for external clients, or for a thread of another host.
    #[error("the host has no program")]
    NoProgram,
}

/// A factory that creates one machine per incarnation.
pub trait Program: Send {
    /// Boots an incarnation.
    ///
    /// # Errors
    ///
    /// Fails if the machine cannot start.
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError>;

    /// Sets the mode of the incarnations that boot from now on. Only Kafka nodes have one.
    fn set_mode(&mut self, _mode: NodeMode) {}

    /// Sets the release of the incarnations that boot from now on. Only Kafka nodes have one.
    fn set_release(&mut self, _release: broker::release::Release) {}

    /// Returns the hosts that stand for further threads of the machine. Their own programs never run: they start,
    /// pause and stop with this one.
    fn threads(&self) -> Vec<HostId> {
        Vec::new()
    }

    /// Returns whether the machine accepts connections although it is no node.
    fn listens(&self) -> bool {
        false
    }
}
