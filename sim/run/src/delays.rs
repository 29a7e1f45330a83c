//! Measures log recovery, coordinator loading, state restoration and throttled replication.

use broker::collections::VecMap;
use broker::ids::TopicPartition;
use broker::time::{Duration, Instant};
use broker::trace::{LeaderView, Load, Observation};
use plan::history::{HistoryEvent, StreamEvent, task_name};
use plan::trace::{EventData, TraceEvent, WorldEvent};
use plan::{HostId, Plan};
use reports::model::{Delay, DelayKind};
use reports::time::seconds;
use streams::assignor::TaskId;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Work {
    Load(Load),
    Restore(TaskId),
    CatchUp(TopicPartition),
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Started {
    host: String,
    at: Instant,
    detail: String,
}

/// Tracks how long log recovery, coordinator loading, state restoration and throttled replication take.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct DelayMeter {
    open: VecMap<(HostId, Work), Started>,
    ended: Vec<Delay>,
    is_settling: bool,
}

/// Formats a number of bytes with one decimal: `1.5GB`.
fn size(bytes: u64) -> String {
    let units =
        [("TB", 12), ("GB", 9), ("MB", 6), ("kB", 3)].map(|(name, digits)| (name, 10_u64.pow(digits)));
    let (name, unit) = units.into_iter().find(|(_, unit)| bytes >= *unit).unwrap_or(("B", 1));
    match bytes % unit * 10 / unit {
        0 => format!("{}{name}", bytes / unit),
        tenths => format!("{}.{tenths}{name}", bytes / unit),
    }
}

fn load_detail(plan: &Plan, load: &Load, bytes: u64, threads: u32, time: Duration) -> String {
    let need = format!("{} need {}", size(bytes), seconds(time.as_micros() as u64));
    match load {
        Load::Logs => format!(
            "{need} with num.recovery.threads.per.data.dir={threads} at an assumed recovery_rate of {}/s each",
            size(plan.data.recovery_rate)
        ),
        Load::Coordinator(_) => format!(
            "{need} at an assumed load_rate of {}/s; commits and joins get COORDINATOR_LOAD_IN_PROGRESS",
            size(plan.data.load_rate)
        ),
    }
}

impl DelayMeter {
    pub(super) fn observe(&mut self, plan: &Plan, event: &TraceEvent) {
        let at = event.at;
        match (&event.data, event.host) {
            (EventData::Node(observation), Some(host)) => self.node(plan, host, observation, at),
            (EventData::Client(HistoryEvent::Stream(stream)), Some(host)) => {
                self.stream(plan, host, stream, at)
            }
            (EventData::World(WorldEvent::Stopped { .. }), Some(host)) => {
                self.end(at, false, |other, _| other == host)
            }
            _ => {
                if event.starts_settle_phase() {
                    self.is_settling = true;
                    for (_, started) in
                        self.open.iter_mut().filter(|((_, work), _)| matches!(work, Work::CatchUp(_)))
                    {
                        started.detail.push_str("; the run then stopped the writes and removed the throttle");
                    }
                    self.end(at, false, |_, work| matches!(work, Work::CatchUp(_)));
                }
            }
        }
    }

    fn node(&mut self, plan: &Plan, host: HostId, observation: &Observation, at: Instant) {
        match observation {
            Observation::LoadStarted { load, bytes, threads, time } => self.start(
                plan,
                host,
                Work::Load(load.clone()),
                at,
                load_detail(plan, load, *bytes, *threads, *time),
            ),
            Observation::LoadEnded { load, is_finished } => {
                self.end_one(host, &Work::Load(load.clone()), at, *is_finished)
            }
            Observation::ReplicaThrottled { log, follower, side, rate } if !self.is_settling => {
                if let Some((host, _)) = plan.hosts().find(|(host, _)| plan.node_id(*host) == Some(*follower))
                {
                    self.start(
                        plan,
                        host,
                        Work::CatchUp(log.partition.clone()),
                        at,
                        format!("{}={rate}", side.rate_config()),
                    );
                }
            }
            // A high watermark advances only when every member of the ISR has caught up with it.
            Observation::IsrCommitted { log, isr, .. }
            | Observation::HighWatermark { log, leader: Some(LeaderView { isr, .. }), .. }
                if !self.open.is_empty() =>
            {
                let work = Work::CatchUp(log.partition.clone());
                self.end(at, true, |host, other| {
                    *other == work && plan.node_id(host).is_some_and(|node| isr.contains(&node))
                });
            }
            Observation::LogDeleted { log } => {
                self.end_one(host, &Work::CatchUp(log.partition.clone()), at, false)
            }
            _ => {}
        }
    }

    fn stream(&mut self, plan: &Plan, host: HostId, event: &StreamEvent, at: Instant) {
        match *event {
            StreamEvent::Restoring { task, bytes } => {
                let rate = size(plan.data.restore_rate);
                let detail =
                    format!("{} at an assumed restore_rate of {rate}/s for each instance", size(bytes));
                // The event follows the first second of the work.
                self.start(plan, host, Work::Restore(task), Instant(at.0.saturating_sub(1_000_000)), detail);
            }
            StreamEvent::Running { task, .. } => self.end_one(host, &Work::Restore(task), at, true),
            StreamEvent::Closed { task, .. } => self.end_one(host, &Work::Restore(task), at, false),
            _ => {}
        }
    }

    fn start(&mut self, plan: &Plan, host: HostId, work: Work, at: Instant, detail: String) {
        self.open.entry((host, work)).or_insert_with(|| Started {
            host: plan.host_name(host).to_owned(),
            at,
            detail,
        });
    }

    fn end_one(&mut self, host: HostId, work: &Work, at: Instant, is_finished: bool) {
        self.end(at, is_finished, |other_host, other| other_host == host && other == work);
    }

    fn end(&mut self, at: Instant, is_finished: bool, is_over: impl Fn(HostId, &Work) -> bool) {
        self.open.retain(|(host, work), started| {
            let is_over = is_over(*host, work);
            if is_over {
                self.ended.push(delay(work, started.clone(), at, is_finished));
            }
            !is_over
        });
    }

    /// Returns all delays of a run that ended at `end`.
    pub(super) fn finish(mut self, end: Instant) -> Vec<Delay> {
        self.end(end, false, |_, _| true);
        self.ended
    }
}

fn delay(work: &Work, Started { host, at, detail }: Started, end: Instant, is_finished: bool) -> Delay {
    let (kind, what) = match work {
        Work::Load(load @ Load::Logs) => (DelayKind::LogRecovery, load.to_string()),
        Work::Load(load) => (DelayKind::CoordinatorLoad, load.to_string()),
        Work::Restore(task) => (DelayKind::StateRestoration, format!("restoring task {}", task_name(*task))),
        Work::CatchUp(partition) => {
            (DelayKind::ReplicationThrottle, format!("throttled catch-up of {partition}"))
        }
    };
    let duration_us = (end - at).as_micros() as u64;
    let outcome = if is_finished { "took" } else { "was unfinished after" };
    let description = format!("{what} on {host} {outcome} {}", seconds(duration_us));
    Delay { kind, host, start_us: at.0, duration_us, is_finished, description, detail }
}
