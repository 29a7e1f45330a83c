//! Measures the latency of the writes that producers send while a disk or a link is slow, or during a reassignment.

use broker::collections::VecMap;
use broker::ids::TopicPartition;
use broker::time::Instant;
use plan::history::Acks;
use plan::trace::WorldEvent;
use plan::{HostId, Plan, PlannedProducer};
use reports::model::{Delay, DelayKind};
use reports::stats::Histogram;
use reports::time::seconds;
use scenarios::model::{DiskMode, FaultAction, Operation};

/// The periods with a slow disk or link.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct FaultLatency {
    periods: Vec<Period>,
    /// The median latency of all writes before the first period, in microseconds.
    usual_us: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Period {
    /// The id of the fault and the number of its firing.
    fault: (String, u32),
    kind: DelayKind,
    description: String,
    start: Instant,
    end: Option<Instant>,
    latencies_us: VecMap<HostId, VecMap<TopicPartition, Histogram>>,
}

fn median(latencies: &Histogram) -> Option<u64> {
    Some(latencies.quantiles()?.p50)
}

/// Returns whether a scripted fault limits a bandwidth. Otherwise copying a replica delays nothing.
fn has_bandwidth_limit(plan: &Plan) -> bool {
    let mut scripted = plan.faults.iter().filter(|fault| !fault.is_chaos);
    scripted.any(|fault| matches!(fault.action, FaultAction::Link { bandwidth: Some(_), .. }))
}

impl FaultLatency {
    /// Starts or ends a period. `latencies_us` are those of all writes so far.
    pub(super) fn observe(&mut self, plan: &Plan, at: Instant, event: &WorldEvent, latencies_us: &Histogram) {
        match event {
            WorldEvent::FaultFired { id, n, what, .. } => {
                let Some(planned) = plan.faults.iter().find(|fault| fault.id == *id) else { return };
                let (kind, description) = match &planned.action {
                    FaultAction::Disk(disk) if disk.mode == DiskMode::Slow => {
                        (DelayKind::SlowDisk, what.clone())
                    }
                    FaultAction::Link { .. } if !planned.is_chaos => {
                        (DelayKind::SlowNetwork, format!("degraded links of {id}"))
                    }
                    FaultAction::Operate { operation: Operation::Reassign { .. }, .. }
                        if has_bandwidth_limit(plan) =>
                    {
                        (DelayKind::Reassignment, "reassignment in progress".to_owned())
                    }
                    _ => return,
                };
                if self.periods.is_empty() {
                    self.usual_us = median(latencies_us);
                }
                self.periods.push(Period {
                    fault: (id.clone(), *n),
                    kind,
                    description,
                    start: at,
                    end: None,
                    latencies_us: VecMap::new(),
                });
            }
            WorldEvent::FaultHealed { id, n } => self.end(id, *n, at),
            _ => {}
        }
    }

    /// Ends the period of a fault's `n`-th firing.
    pub(super) fn end(&mut self, id: &str, n: u32, at: Instant) {
        let ended = self.periods.iter_mut().filter(|period| period.fault.0 == id && period.fault.1 == n);
        for period in ended {
            period.end = Some(at);
        }
    }

    /// Counts records that were sent at `sent` and acknowledged at `at`.
    pub(super) fn acknowledged(
        &mut self,
        host: HostId,
        partition: &TopicPartition,
        sent: Instant,
        at: Instant,
        count: u64,
    ) {
        for period in self
            .periods
            .iter_mut()
            .filter(|period| period.start <= sent && period.end.is_none_or(|end| sent < end))
        {
            let latencies =
                period.latencies_us.entry(host).or_default().entry(partition.clone()).or_default();
            latencies.add((at - sent).as_micros() as u64, count);
        }
    }

    /// Returns one delay for each period and producer.
    pub(super) fn delays(&self, plan: &Plan) -> Vec<Delay> {
        let pairs = self
            .periods
            .iter()
            .flat_map(|period| plan.producers.iter().map(move |producer| (period, producer)));
        pairs.filter_map(|(period, producer)| self.delay(period, producer, plan)).collect()
    }

    fn delay(&self, period: &Period, producer: &PlannedProducer, plan: &Plan) -> Option<Delay> {
        let partitions = period.latencies_us.get(&producer.host)?;
        let medians = || partitions.iter().filter_map(|(partition, all)| Some((median(all)?, partition)));
        let (least, fastest) = medians().min()?;
        let (most, slowest) = medians().max()?;
        let host = plan.host_name(producer.host).to_owned();
        let acks = match producer.config.typed().acks {
            Acks::None => "0",
            Acks::Leader => "1",
            Acks::All => "all",
        };
        let mut detail = format!("median for producer {host} on {slowest}");
        if fastest != slowest {
            detail.push_str(&format!(", {} on its fastest partition {fastest}", seconds(least)));
        }
        let longest =
            partitions.values().filter_map(Histogram::quantiles).map(|quantiles| quantiles.max).max()?;
        detail.push_str(&format!("; at most {}", seconds(longest)));
        detail.extend(self.usual_us.map(|usual| format!("; {} before the fault", seconds(usual))));
        Some(Delay {
            kind: period.kind,
            host,
            start_us: period.start.0,
            duration_us: most,
            is_finished: true,
            description: format!("acks={acks} latency was {} with the {}", seconds(most), period.description),
            detail,
        })
    }
}
