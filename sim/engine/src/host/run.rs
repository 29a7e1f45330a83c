//! Runs a world from first boot to end.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};

use broker::io::Disk;
use broker::time::{Duration, Instant};
use madsim::runtime::Runtime;

use super::scheduler::{Progress, run_to_end};
use super::step::Sim;
use crate::world::core::EndReason;
use crate::world::{Observer, PartitionPeriod, SampledMetrics, Traffic, WorldSpec};

/// The wall-clock time between two calls of a run's monitor.
const MONITOR_INTERVAL: Duration = Duration::from_millis(100);
/// The advance of simulated time that restarts the watchdog.
const WATCHDOG_PROGRESS: Duration = Duration::from_secs(10);

/// The result of one simulation run.
pub struct RunEnd {
    /// The observer, with everything that it recorded.
    pub observer: Box<dyn Observer>,
    /// The reason why the run ended.
    pub reason: EndReason,
    /// The simulated time at which the run ended.
    pub at: Instant,
    /// The simulated time that was skipped as steady state, in microseconds.
    pub skipped_us: u64,
    /// The number of inputs (frames, timers, connection and disk events) delivered to all hosts.
    pub inputs: u64,
    /// The traffic between each pair of machines that communicated.
    pub traffic: Vec<Traffic>,
    /// The disk of each machine, by host id; empty if the world could not be run.
    pub disks: Vec<Box<dyn Disk>>,
    /// The metrics, if they were sampled.
    pub metrics: SampledMetrics,
    /// The network partitions, in the order of their injection.
    pub partitions: Vec<PartitionPeriod>,
}

impl RunEnd {
    /// Downcasts the observer to its concrete type; `None` if it has a different type.
    pub fn observer_as<T: Observer>(self) -> Option<Box<T>> {
        let any: Box<dyn Any> = self.observer;
        any.downcast().ok()
    }
}

impl std::fmt::Debug for RunEnd {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RunEnd")
            .field("reason", &self.reason)
            .field("at", &self.at)
            .field("inputs", &self.inputs)
            .finish_non_exhaustive()
    }
}

/// Runs a world to its end on a new thread and waits for it.
///
/// The same specification and observer produce the same observer calls, in the same order and at the same
/// simulated times, unless the wall-clock watchdog fires. The watchdog is checked between events, so it
/// cannot interrupt a step that never returns. A machine's panic is an event of the run; a panic of the
/// observer or the simulator ends the run as [`EndReason::Failed`]. Source: ours.
pub fn run(spec: WorldSpec, observer: Box<dyn Observer>) -> RunEnd {
    run_monitored(spec, observer, &mut |_| None)
}

/// Like [`run`], but calls `monitor` with the simulated time about ten times a second. The run ends if it
/// returns a reason.
pub fn run_monitored(
    spec: WorldSpec,
    observer: Box<dyn Observer>,
    monitor: &mut dyn FnMut(Instant) -> Option<EndReason>,
) -> RunEnd {
    let watchdog = spec.wall_watchdog;
    let mut sim = match create(spec, observer) {
        Ok(sim) => sim,
        Err(end) => return *end,
    };
    let progress = Progress::default();
    let (done, is_done) = channel();
    let result = std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().name("simulation".to_owned()).spawn_scoped(scope, || {
            // The channel closes when the thread ends.
            let _done = done;
            drive(&mut sim, &progress)
        });
        let thread = thread.map_err(|error| format!("failed to start a thread: {error}"))?;
        if let Some(reason) = watch(&progress, &is_done, watchdog, monitor) {
            let _ = progress.stop.set(reason);
        }
        thread.join().unwrap_or_else(|payload| Err(message_of(payload.as_ref())))
    });
    finish(sim, result)
}

/// Waits until a run is done. Returns early with a reason if the monitor has one, or if the run takes `watchdog`
/// for [`WATCHDOG_PROGRESS`] of simulated time.
fn watch(
    progress: &Progress,
    is_done: &Receiver<()>,
    watchdog: Duration,
    monitor: &mut dyn FnMut(Instant) -> Option<EndReason>,
) -> Option<EndReason> {
    let interval = MONITOR_INTERVAL.min(watchdog);
    let mut since = Instant::ZERO;
    let mut waited = Duration::ZERO;
    while is_done.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
        let now = Instant(progress.now.load(Ordering::Relaxed));
        (since, waited) =
            if now - since >= WATCHDOG_PROGRESS { (now, Duration::ZERO) } else { (since, waited + interval) };
        if let Some(reason) = monitor(now) {
            return Some(reason);
        }
        if waited >= watchdog {
            return Some(EndReason::WallWatchdog);
        }
    }
    None
}

/// Like [`run`], but on the current thread, which must not have run a world before, and without a watchdog.
/// An observer may then fork the process during the run, since a fork keeps only the calling thread.
pub fn run_on_current_thread(spec: WorldSpec, observer: Box<dyn Observer>) -> RunEnd {
    match create(spec, observer) {
        Ok(mut sim) => {
            let result = drive(&mut sim, &Progress::default());
            finish(sim, result)
        }
        Err(end) => *end,
    }
}

/// Creates a world that has not started, or returns the end of one whose hosts are not in the order of their ids.
fn create(spec: WorldSpec, observer: Box<dyn Observer>) -> Result<Sim, Box<RunEnd>> {
    let Some((index, host)) = spec.hosts.iter().enumerate().find(|(i, host)| host.id.0 as usize != *i) else {
        return Ok(Sim::new(spec, observer));
    };
    let message =
        format!("host {} ({}) is at index {index}, which differs from its id", host.id.0, host.name);
    Err(Box::new(RunEnd {
        observer,
        reason: EndReason::Failed { message },
        at: Instant::ZERO,
        skipped_us: 0,
        inputs: 0,
        traffic: Vec::new(),
        disks: Vec::new(),
        metrics: SampledMetrics::new(),
        partitions: Vec::new(),
    }))
}

/// Runs a world as the one task of a madsim runtime.
fn drive(sim: &mut Sim, progress: &Progress) -> Result<(), String> {
    // The runtime comes first: it fixes the keys of every hash map that is made on this thread.
    let runtime = Runtime::with_seed_and_config(sim.core.seed.derive("runtime"), madsim::Config::default());
    let result = catch_unwind(AssertUnwindSafe(|| runtime.block_on(async { run_to_end(sim, progress) })));
    result.map_err(|payload| message_of(payload.as_ref()))
}

fn finish(Sim { mut core, observer, .. }: Sim, result: Result<(), String>) -> RunEnd {
    let reason = match result {
        Err(message) => EndReason::Failed { message },
        Ok(()) => core.end.unwrap_or(EndReason::Quiet),
    };
    RunEnd {
        observer: observer.unwrap_or_else(|| Box::new(NullObserver)),
        reason,
        at: Instant(core.now),
        skipped_us: core.skipper.skipped_us,
        inputs: core.inputs,
        traffic: core.net.traffic(),
        disks: core.hosts.drain(..).map(|host| -> Box<dyn Disk> { Box::new(host.disk) }).collect(),
        metrics: core.metrics.map(|sampler| sampler.series).unwrap_or_default(),
        partitions: core.partitions.into_values().collect(),
    }
}

fn message_of(payload: &(dyn Any + Send)) -> String {
    let text =
        payload.downcast_ref::<String>().map(String::as_str).or(payload.downcast_ref::<&str>().copied());
    format!("the simulator panicked: {}", text.unwrap_or("without a message"))
}

/// A placeholder for an observer that was lost in a panic.
struct NullObserver;

impl Observer for NullObserver {
    fn input(&mut self, _: Instant, _: plan::HostId, _: &broker::io::Input) {}
    fn event(&mut self, _: Instant, _: Option<plan::HostId>, _: plan::trace::EventData) {}
    fn after_step(&mut self, _: &mut dyn crate::world::Control) {}
    fn alarm(&mut self, _: &mut dyn crate::world::Control) {}
}
