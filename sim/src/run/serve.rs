//! A cluster for clients from outside, in real time.

use std::collections::BTreeMap;
use std::sync::mpsc::Receiver;

use broker::io::Address;
use broker::time::WORLD_BEGINS_UNIX_MS;

use super::outcome::Outcome;
use super::programs::node_program;
use super::recorder::{Keep, Recorder};
use super::simulate::{End, conclude};
use super::world_spec::world_spec;
use super::{Cast, KafkaCast, KafkaJudge, RunOptions};
use crate::host::{self, Arrival, KeptDisk};
use crate::plan::{HostId, Plan};
use crate::seed::Seed;
use crate::trace::Fingerprint;
use crate::world::{Boot, Program};

/// How clients from outside get in.
pub struct Doors<'a> {
    /// Under which address each broker tells clients to reach it.
    pub advertised: BTreeMap<HostId, Address>,
    /// Disks that outlive the process; the others are gone with it.
    pub disks: Vec<KeptDisk>,
    /// What they do.
    pub arrivals: &'a Receiver<Arrival>,
    /// Milliseconds since 1970: brokers put them into records.
    pub unix_ms: i64,
    /// Decides what is random in nodes, such as the ids that they hand out: another one each time, since clients and disks may have
    /// known the cluster before.
    pub entropy: Seed,
    /// Every fact is kept.
    pub has_trace: bool,
}

/// Plays a plan in real time until the operator stops it. `outside` is the machine of the plan through which clients come in.
/// What checks say of nodes holds as in a simulation; what clients from outside were told nobody here knows.
/// Errors: a host that cannot be played.
pub fn serve(plan: &Plan, outside: HostId, doors: Doors<'_>) -> Result<Outcome, String> {
    let trace_until = doors.has_trace.then_some(u64::MAX);
    let options = RunOptions { trace_until, ..RunOptions::default() };
    let cast = ServedCast { advertised: &doors.advertised, outside };
    let mut spec = world_spec(plan, &cast, options.wall_watchdog)?;
    spec.seed = doors.entropy;
    for host in &mut spec.hosts {
        host.starts |= host.id == outside;
        host.clock.offset_us = (doors.unix_ms - WORLD_BEGINS_UNIX_MS) * 1_000;
    }
    let judge = Box::new(KafkaJudge::of_open(plan));
    let mut recorder = Recorder::new(plan.clone(), false, judge, Keep { trace_until, ..Keep::default() });
    recorder.fingerprint = Fingerprint::counting();
    let run = host::live(spec, Box::new(recorder), outside, &doors.advertised, doors.disks, doors.arrivals);
    let end = End {
        reason: run.reason.clone(),
        at: run.at,
        inputs: run.inputs,
        frames: run.frames,
        traffic: run.traffic.clone(),
        disks: Vec::new(),
    };
    let recorder = run.observer_as::<Recorder>().ok_or("the world did not give the recorder back")?;
    Ok(conclude(*recorder, end, options).0)
}

/// Nodes that know where clients from outside find them.
struct ServedCast<'a> {
    advertised: &'a BTreeMap<HostId, Address>,
    outside: HostId,
}

/// Stands where nothing runs.
struct Nobody;

impl Program for Nobody {
    fn boot(&self, _: Boot<'_>) -> Result<Box<dyn crate::world::Machine>, String> {
        Err("nothing runs here".to_owned())
    }
}

impl Cast for ServedCast<'_> {
    fn program(&self, plan: &Plan, host: HostId) -> Result<Box<dyn Program>, String> {
        match self.advertised.get(&host) {
            _ if host == self.outside => Ok(Box::new(Nobody)),
            Some(address) => node_program(plan, host, Some(address.clone())),
            None => KafkaCast.program(plan, host),
        }
    }
}
