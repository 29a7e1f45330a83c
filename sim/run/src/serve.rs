//! Runs a plan for external clients: in real time, or on a clock that it shares with their processes.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::mpsc::Receiver;

use broker::config::SecurityConfig;
use broker::io::Address;
use broker::time::{Duration, Instant, START_UNIX_MS};
use engine::client::SlowRecordsSeen;
use engine::host::{ExternalInput, Live, PersistentDisk, Processes, RunEnd};
use engine::world::{Boot, Objects, Observer, Program, StartError};
use plan::seed::Seed;
use plan::trace::{EventData, Fingerprint, TraceEvent, WorldEvent};
use plan::{HostId, Plan};

use super::monitor::{Monitor, ShowProgress};
use super::outcome::RunOutcome;
use super::programs::node_program;
use super::recorder::{Recorder, RecorderOptions};
use super::simulate::{SimulationEnd, build_outcome};
use super::world_spec::world_spec;
use super::{KafkaChecker, KafkaPrograms, ProgramFactory, RunError, RunOptions, Session};

/// The simulated time between two checks of the progress and the memory of a run with processes.
const MONITOR_INTERVAL: Duration = Duration::from_secs(1);

/// The links between a served cluster and the outside: addresses, disks, client input and the wall clock.
pub struct ExternalIo<'a> {
    /// The address that each broker advertises to clients.
    pub advertised: BTreeMap<HostId, Address>,
    /// How the nodes authenticate and authorize external clients, if they do.
    pub security: Option<Arc<SecurityConfig>>,
    /// The disks that persist beyond the process. All other disks are in memory.
    pub disks: Vec<PersistentDisk>,
    /// The objects of tiered storage, if they persist beyond the process.
    pub objects: Option<Box<dyn Objects>>,
    /// The channel on which client connections, requests and disk completions arrive.
    pub arrivals: &'a Receiver<ExternalInput>,
    /// Opens (`true`) or closes the port of the broker with this advertised address.
    pub set_port_open: &'a dyn Fn(&Address, bool),
    /// The wall-clock time at the start, in milliseconds since 1970. Brokers use it for record timestamps.
    pub unix_ms: i64,
    /// The seed for the nodes' randomness, such as the ids they generate. It must differ on each start, since
    /// clients and disks may know ids from an earlier one.
    pub entropy: Seed,
    /// Whether to keep a trace of all events.
    pub has_trace: bool,
}

/// Runs the plan of a served cluster ([`Plan::with_external_clients`]) in real time until it is stopped. Calls
/// `on_ready` before it accepts clients, with whether the cluster became ready in its start phase.
///
/// # Errors
///
/// Fails if a host's program cannot be created.
pub fn serve(
    plan: &Plan,
    external: ExternalIo<'_>,
    on_ready: impl FnOnce(bool),
) -> Result<RunOutcome, RunError> {
    let readiness = |observer: &dyn Observer| {
        let director = &(observer as &dyn Any).downcast_ref::<Session>()?.recorder.nemesis;
        if !director.has_started() {
            return None;
        }
        Some(director.phases()[0].is_met)
    };
    run_live(plan, external, |mut live| {
        if let Some(is_ready) = live.start(readiness) {
            on_ready(is_ready);
        }
        live.serve()
    })
}

/// Runs a plan to its end, with a real process for each instance of its `[[application]]`s.
///
/// # Errors
///
/// Fails if a host's program cannot be created.
pub fn run_with_processes(
    plan: &Plan,
    external: ExternalIo<'_>,
    processes: &mut dyn Processes,
    progress: Option<ShowProgress>,
) -> Result<RunOutcome, RunError> {
    let mut monitor = Monitor::new(plan, progress);
    let mut due = Instant::ZERO;
    let mut check = |now: Instant| {
        if now < due {
            return None;
        }
        due = now + MONITOR_INTERVAL;
        monitor.check(now)
    };
    let mut seen = 0;
    let mut marks = |observer: &dyn Observer| {
        let Some(session) = (observer as &dyn Any).downcast_ref::<Session>() else { return Vec::new() };
        session.recorder.events_after(seen).inspect(|_| seen += 1).filter_map(fault_mark).collect()
    };
    run_live(plan, external, |live| live.run_processes(processes, &mut marks, &mut check))
}

/// Describes the start or the end of a fault.
fn fault_mark(event: &TraceEvent) -> Option<(Instant, String)> {
    let text = match &event.data {
        EventData::World(WorldEvent::FaultFired { id, what, .. }) => format!("fault {id} begins: {what}"),
        EventData::World(WorldEvent::FaultHealed { id, .. }) => format!("fault {id} ends"),
        _ => return None,
    };
    Some((event.at, text))
}

fn run_live(
    plan: &Plan,
    external: ExternalIo<'_>,
    run: impl FnOnce(Live<'_>) -> RunEnd,
) -> Result<RunOutcome, RunError> {
    let trace_until = external.has_trace.then_some(u64::MAX);
    let options = RunOptions { trace_until, ..RunOptions::default() };
    let factory = ServedPrograms { advertised: &external.advertised, security: external.security.clone() };
    let mut spec = world_spec(plan, &factory, options.wall_watchdog)?;
    spec.seed = external.entropy;
    if let Some((store, objects)) =
        spec.hosts.iter().find_map(|host| host.object_store.as_ref()).zip(external.objects)
    {
        store.replace_objects(objects);
    }
    for host in &mut spec.hosts {
        host.starts |= plan.served.is_some() && plan.external_hosts.contains(&host.id);
        host.clock.offset_us = (external.unix_ms - START_UNIX_MS) * 1_000;
    }
    let keep = RecorderOptions { trace_until, ..RecorderOptions::default() };
    let mut recorder = Recorder::new(plan.clone(), false, KafkaChecker::boxed(plan), keep);
    *recorder.fingerprint = Fingerprint::counting();
    let session = Box::new(Session::new(recorder));
    let hosts = plan.external_hosts.clone();
    let live = Live::new(
        spec,
        session,
        hosts,
        &external.advertised,
        external.disks,
        external.arrivals,
        external.set_port_open,
    );
    let mut run = run(live);
    let end = SimulationEnd {
        skipped_us: 0,
        reason: run.reason.clone(),
        at: run.at,
        inputs: run.inputs,
        traffic: run.traffic.clone(),
        disks: std::mem::take(&mut run.disks),
    };
    let partitions = std::mem::take(&mut run.partitions);
    let session = run.observer_as::<Session>().ok_or(RunError::NoRecorder)?;
    Ok(RunOutcome { partitions, ..build_outcome(session.recorder, end, options).0 })
}

/// A program factory whose nodes advertise external addresses.
struct ServedPrograms<'a> {
    advertised: &'a BTreeMap<HostId, Address>,
    security: Option<Arc<SecurityConfig>>,
}

/// A placeholder program for the hosts that stand for external clients.
struct NoProgram;

impl Program for NoProgram {
    fn boot(&self, _: Boot<'_>) -> Result<Box<dyn engine::world::Machine>, StartError> {
        Err(StartError::NoProgram)
    }
}

impl ProgramFactory for ServedPrograms<'_> {
    fn program(
        &self,
        plan: &Plan,
        host: HostId,
        seen: &SlowRecordsSeen,
    ) -> Result<Box<dyn Program>, RunError> {
        if plan.external_hosts.contains(&host) {
            return Ok(Box::new(NoProgram));
        }
        match plan.node_id(host) {
            Some(_) => node_program(plan, host, self.advertised.get(&host).cloned(), self.security.clone()),
            None => KafkaPrograms.program(plan, host, seen),
        }
    }
}
