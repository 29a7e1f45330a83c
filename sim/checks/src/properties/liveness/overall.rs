//! The `liveness` check: the cluster settles within the time limit.

use std::collections::BTreeMap;

use broker::ids::Offset;
use broker::time::Instant;
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use state::{EndOfRun, Model, ModelStep, PartitionKey};

use super::{IMPAIRED, stalled};
use crate::anomaly::{Anomaly, AnomalyKind, ReaderClass, Scope, Subject};
use crate::{Check, Findings, Interest};

/// Checks that after all faults are healed the cluster recovers within the time limit, the planned topics
/// exist, and standalone consumers have read everything. Source: L-Q1, L-P1 to L-P7. The other checks of this
/// module report the specific conditions that are unmet.
#[derive(Debug, Default)]
pub struct Liveness {
    /// The next offset of each consumer.
    read: BTreeMap<(HostId, PartitionKey), Offset>,
}

/// Returns whether only transforms write to a topic, and each is stuck because of a setting. Their unread
/// input is reported, so their uncommitted output is not counted again.
fn has_only_stuck_writers(topic: &str, model: &Model) -> bool {
    let config = model.config();
    config.producers.iter().filter(|producer| producer.topic == topic).all(|producer| {
        config.group_of(producer.host).is_some_and(|name| {
            let group = &config.groups[name];
            group.transform.output_topic.is_some()
                && (model.blocking_setting(name).is_some() || model.repeated_slow_poll(group).is_some())
        })
    })
}

impl Liveness {
    /// Reports the records that running consumers have not read.
    fn check_consumers(&self, end: &EndOfRun, started: Instant, model: &Model, findings: &mut Findings) {
        let is_quorum_lost = model.is_quorum_lost_permanently();
        let must_read = |host| model.is_running(host) && !(is_quorum_lost && model.needs_controller(host));
        for consumer in model.config().consumers.iter().filter(|consumer| must_read(consumer.host)) {
            for (index, log) in model.logs().filter(|(_, log)| consumer.reads(&log.id.partition)) {
                let next =
                    self.read.get(&(consumer.host, model.key_of(&log.id.partition))).copied().unwrap_or(0);
                let (offsets, is_read_committed) =
                    (next.max(log.start)..log.committed.end(), consumer.is_read_committed);
                if offsets.is_empty() {
                    continue;
                }
                if model.are_clients_impaired(&[consumer.host]) {
                    findings.skip(1, IMPAIRED);
                    continue;
                }
                let description = format!(
                    "the consumer on {} has not read {} up to its end offset {}",
                    model.name(consumer.host),
                    log.id,
                    offsets.end
                );
                let mut scopes = Scope::of_unread(index, offsets.clone(), is_read_committed);
                scopes.retain(|scope| match scope.subject {
                    Subject::Reads(_, ReaderClass::ReadCommitted) | Subject::Log(_) => true,
                    Subject::Reads(_, ReaderClass::Standalone) => model.config().has_external_clients,
                    _ => false,
                });
                scopes
                    .push(Subject::Reads(index, ReaderClass::Consumer(consumer.host)).over(offsets.clone()));
                scopes.push(Subject::Client(consumer.host).over(offsets.clone()));
                let anomaly = stalled(end, started, end.at.saturating_since(started), scopes, &description);
                // No application depends on the verifier, but an open transaction blocks every reader.
                let is_harm = log.leaderless.is_none()
                    && !(consumer.is_verifier && model.permanent_outage(log).is_some())
                    && (!consumer.is_verifier
                        || model.first_unstable_offset(log).is_some()
                            && !has_only_stuck_writers(&consumer.topic, model));
                let (kind, evidence) = if is_harm {
                    (AnomalyKind::Unread, Vec::new())
                } else {
                    (anomaly.kind, anomaly.evidence.clone())
                };
                findings.anomaly(Anomaly {
                    kind,
                    evidence,
                    ..anomaly.at(index, offsets).counting_readable(is_read_committed)
                });
            }
        }
    }
}

/// Returns whether a run that has lost its quorum must still settle: some client can work, and no transaction
/// or re-created topic may be waiting for a controller.
fn must_settle_without_quorum(model: &Model) -> bool {
    let config = model.config();
    let members = config.groups.values().flat_map(|group| group.members.iter().copied());
    let mut readers = config.consumers.iter().map(|consumer| consumer.host).chain(members);
    let mut writers = config.producers.iter().filter(|producer| producer.transactional_id.is_some());
    readers.any(|host| !model.needs_controller(host))
        && !writers.any(|producer| model.needs_controller(producer.host))
        && config.deleted_topics().next().is_none()
        && !config.has_streams()
}

impl Check for Liveness {
    fn interest(&self) -> Interest {
        Interest::POLLED.and(Interest::OTHER_CLIENT).and(Interest::STOPPED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, _findings: &mut Findings) {
        let Some(host) = event.host else { return };
        match &event.data {
            EventData::Client(HistoryEvent::CaughtUp { partition, offset }) => {
                self.read.insert((host, model.key_of(partition)), *offset);
            }
            EventData::Client(HistoryEvent::Polled { partition, records, .. }) => {
                let next = records.last().map_or(0, |(offset, _)| offset + 1);
                self.read.insert((host, model.key_of(partition)), next);
            }
            EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End => {
                self.read.retain(|(reader, _), _| *reader != host);
            }
            _ => {}
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        super::permanent::report_unavailable(model, findings);
        let Some(started) = end.settle_started else { return };
        findings.examined = model.logs().count() as u64 + 1;
        findings.evaluations = findings.examined;
        if model.has_impairment() {
            // The other checks report the conditions that do not depend on an impaired host.
            findings.skip(1, IMPAIRED);
            return self.check_consumers(end, started, model, findings);
        }
        if model.is_quorum_lost_permanently() && !must_settle_without_quorum(model) {
            return self.check_consumers(end, started, model, findings);
        }
        let mut report = |description: String| {
            findings.anomaly(stalled(
                end,
                started,
                end.at.saturating_since(started),
                Vec::new(),
                &description,
            ))
        };
        if !end.settled && !end.is_unsettled_by_cause {
            report(format!("the cluster did not settle ({})", end.reason));
        }
        for wanted in model.config().plan.topics.iter().filter(|topic| !model.is_topic_deleted(&topic.name)) {
            let topic = &wanted.name;
            let exist = model.logs_of(topic).filter(|log| !log.is_deleted && log.partition.is_some()).count();
            let defaults = model.config().nodes().map(|node| node.num_partitions as u32);
            let wanted = match defaults.min() {
                Some(default) if model.is_auto_created(topic) => default,
                _ => wanted.partitions,
            };
            if exist < wanted as usize {
                report(format!("only {exist} of {wanted} partitions of {topic} exist"));
            }
        }
        self.check_consumers(end, started, model, findings);
    }
}

#[cfg(test)]
mod tests {
    use broker::trace::{LeaderView, Observation, QuorumRole};
    use plan::history::Value;

    use super::*;
    use crate::fixture::*;

    fn settled_trace() -> TraceBuilder {
        let mut trace = TraceBuilder::started(config());
        for value in values(1..3) {
            trace.client(PRODUCER, HistoryEvent::Sent { partition: partition(), values: value.into() });
        }
        trace
            .write(0, &[1, 2], batch(0, 2, 0, 1))
            .commit(0, 0, 0, 2)
            .ack(0, values(1..3))
            .poll(0, values(1..3));
        trace.client(CONSUMER, HistoryEvent::CaughtUp { partition: partition(), offset: 2 });
        trace
    }

    #[track_caller]
    fn assert_settled(trace: TraceBuilder) {
        let findings = trace.finish().findings;
        for check in ["liveness", "isr-full", "replicas-converge", "writes-resolve"] {
            let finding = findings.iter().find(|finding| finding.check == check).unwrap();
            assert_eq!(finding.outcome(), Outcome::Held, "{finding:?}");
        }
    }

    #[test]
    fn a_settled_cluster_is_accepted() {
        assert_settled(settled_trace());
    }

    #[test]
    fn the_last_commit_of_a_stale_leader_counts_for_its_successor() {
        let mut trace = settled_trace();
        trace.elect(None, 1, &[0, 1]).write(0, &[1, 2], batch(2, 2, 0, 5));
        let stale = LeaderView {
            leader_epoch: 0,
            isr: nodes(&[0, 1, 2]),
            maximal_isr: nodes(&[0, 1, 2]),
            min_isr: 2,
        };
        trace.high_watermark(0, 2, 4, 4, Some(stale)).high_watermark(1, 2, 4, 4, None);
        trace.client(CONSUMER, HistoryEvent::CaughtUp { partition: partition(), offset: 4 });
        trace.elect(Some(1), 2, &[0, 1, 2]).lead(1, 2, 4);
        assert_settled(trace);
    }

    /// A group member commits its offset after everything else has settled. Found by the random plan
    /// safe-670005620.
    #[test]
    fn a_recent_append_may_still_be_in_flight() {
        let mut trace = settled_trace();
        trace.write(0, &[1], batch(2, 1, 0, 5)).wait(900);
        assert_settled(trace);
    }

    #[test]
    fn stops_at_the_end_of_the_run_are_ignored() {
        let mut trace = settled_trace();
        for host in 0..=CONSUMER {
            trace.world(host, WorldEvent::Stopped { kind: StopKind::End });
        }
        assert_settled(trace);
    }

    #[test]
    fn l_every_unmet_liveness_condition_is_rejected() {
        type Breaks = fn(&mut TraceBuilder);
        let broken: [(&str, &str, Breaks); 8] = [
            ("isr-full", "no running leader", |trace| {
                trace.elect(None, 1, &[0]);
            }),
            ("isr-full", "not in the ISR", |trace| {
                trace.elect(Some(0), 0, &[0, 1]);
            }),
            ("replicas-converge", "on broker 2 ends at offset 2", |trace| {
                trace.write(0, &[1], batch(2, 1, 0, 5)).wait(1_000);
            }),
            ("replicas-converge", "on broker 2 ends at offset 2", |trace| {
                trace.write(0, &[1], batch(2, 1, 0, 5)).commit(0, 0, 2, 3);
            }),
            ("replicas-converge", "is 2, expected the log end offset 3", |trace| {
                trace.write(0, &[1, 2], batch(2, 1, 0, 5)).wait(1_000);
            }),
            ("writes-resolve", "still waits for the outcome", |trace| {
                trace.client(
                    PRODUCER,
                    HistoryEvent::Sent { partition: partition(), values: Value::new(1, 9).into() },
                );
            }),
            ("liveness", "has not read", |trace| {
                trace.write(0, &[1, 2], batch(2, 1, 0, 5)).commit(0, 0, 2, 3);
            }),
            ("quorum-leader-elected", "has no leader", |trace| {
                let role = QuorumRole::Unattached;
                trace.node(CONTROLLER, Observation::QuorumRoleChanged { epoch: 2, role, leader: None });
            }),
        ];
        for (check, expected, breaks) in broken {
            let mut trace = settled_trace();
            breaks(&mut trace);
            let result =
                trace.verdict_after(if check == "quorum-leader-elected" { 20_000 } else { 0 }, check);
            let summaries: Vec<&str> =
                result.violations.iter().map(|violation| violation.summary.as_str()).collect();
            assert!(summaries.iter().any(|summary| summary.contains(expected)), "{expected}: {summaries:?}");
        }
    }

    #[test]
    fn a_run_without_a_settle_phase_is_not_checked() {
        let trace = settled_trace();
        let end = EndOfRun { settle_started: None, ..trace.end() };
        assert_eq!(trace.verdict_at(&end, "liveness").outcome(), Outcome::Vacuous);
        let trace = settled_trace();
        let end = EndOfRun { settled: false, ..trace.end() };
        assert_eq!(trace.verdict_at(&end, "liveness").outcome(), Outcome::Violated);
    }
}
