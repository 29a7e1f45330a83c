//! Runs a world from first boot to end.

use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};

use broker::io::Disk;
use broker::time::{Duration, Instant};
use madsim::plugin::simulator;
use madsim::runtime::Runtime;

use super::scheduler::Scheduler;
use crate::world::core::{Core, EndReason};
use crate::world::panics::install_hook;
use crate::world::plugin::{Shared, Sim, WorldPlugin};
use crate::world::{Observer, Outputs, PartitionPeriod, SampledMetrics, Traffic, WorldSpec};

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
    let world = match World::new(spec, observer) {
        Ok(world) => world,
        Err(end) => return *end,
    };
    let (done, is_done) = channel();
    let thread_world = world.clone();
    let thread = std::thread::Builder::new().name("simulation".to_owned()).spawn(move || {
        let result = thread_world.drive();
        // Sending fails only if the caller's thread has died.
        let _ = done.send(());
        result
    });
    let result = match thread {
        Err(error) => Err(format!("failed to start a thread: {error}")),
        Ok(thread) => {
            if let Some(reason) = watch(&world.shared, &is_done, watchdog, monitor) {
                let _ = world.shared.stop.set(reason);
            }
            thread.join().unwrap_or_else(|payload| Err(message_of(payload.as_ref())))
        }
    };
    finish(&world.shared, result)
}

/// Waits until a run is done. Returns early with a reason if the monitor has one, or if the run takes `watchdog`
/// for [`WATCHDOG_PROGRESS`] of simulated time.
fn watch(
    shared: &Shared,
    is_done: &Receiver<()>,
    watchdog: Duration,
    monitor: &mut dyn FnMut(Instant) -> Option<EndReason>,
) -> Option<EndReason> {
    let interval = MONITOR_INTERVAL.min(watchdog);
    let mut since = Instant::ZERO;
    let mut waited = Duration::ZERO;
    while is_done.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
        let now = Instant(shared.now.load(Ordering::Relaxed));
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
    match World::new(spec, observer) {
        Ok(world) => finish(&world.shared, world.drive()),
        Err(end) => *end,
    }
}

/// A world that has not started running.
#[derive(Clone)]
struct World {
    shared: Arc<Shared>,
    schedule_seed: u64,
}

impl World {
    fn new(spec: WorldSpec, observer: Box<dyn Observer>) -> Result<World, Box<RunEnd>> {
        if let Some((index, host)) = spec.hosts.iter().enumerate().find(|(i, host)| host.id.0 as usize != *i)
        {
            let message =
                format!("host {} ({}) is at index {index}, which differs from its id", host.id.0, host.name);
            let reason = EndReason::Failed { message };
            let end = RunEnd {
                observer,
                reason,
                at: Instant::ZERO,
                skipped_us: 0,
                inputs: 0,
                traffic: Vec::new(),
                disks: Vec::new(),
                metrics: SampledMetrics::new(),
                partitions: Vec::new(),
            };
            return Err(Box::new(end));
        }
        install_hook();
        let schedule_seed = spec.seed.derive("schedule");
        let sim = Sim { core: Core::new(spec), observer: Some(observer), outputs: Outputs::default() };
        Ok(World { shared: Arc::new(Shared::new(sim)), schedule_seed })
    }

    fn drive(&self) -> Result<(), String> {
        // The runtime comes first: it fixes the keys of every hash map that madsim makes on this thread.
        let runtime = Runtime::with_seed_and_config(self.schedule_seed, madsim::Config::default());
        runtime.add_simulator::<WorldPlugin>();
        let result = catch_unwind(AssertUnwindSafe(|| {
            let world = self.shared.clone();
            runtime.block_on(async { Scheduler::new(world, simulator::<WorldPlugin>()).run().await })
        }));
        drop(runtime);
        result.map_err(|payload| message_of(payload.as_ref()))
    }
}

fn finish(shared: &Shared, result: Result<(), String>) -> RunEnd {
    let mut sim = shared.lock();
    let core = &mut sim.core;
    // After a panic of the simulator the tasks may still hold the world: leave nothing of the machines in it.
    let disks = core.hosts.drain(..).map(|host| -> Box<dyn Disk> { Box::new(host.disk) }).collect();
    let reason = match result {
        Err(message) => EndReason::Failed { message },
        Ok(()) => core.end.take().unwrap_or(EndReason::Quiet),
    };
    let at = Instant(core.now);
    let inputs = core.inputs;
    let observer = sim.observer.take().unwrap_or_else(|| Box::new(NullObserver));
    RunEnd {
        observer,
        reason,
        at,
        skipped_us: sim.core.skipper.skipped_us,
        inputs,
        traffic: sim.core.net.traffic(),
        disks,
        metrics: sim.core.metrics.take().map(|sampler| sampler.series).unwrap_or_default(),
        partitions: sim.core.partitions.values().cloned().collect(),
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
