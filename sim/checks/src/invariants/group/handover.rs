//! Checks of the handover of a partition from one member to the next.
//!
//! - `group-hands-over` (G-11): an automatic commit covers everything that the member has consumed.
//! - `group-resumes` (G-8): the new owner of a partition resumes at the group's committed offset.

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use plan::HostId;
use plan::history::{HistoryEvent, PositionReason};
use plan::trace::{EventData, TraceEvent, WorldEvent};
use state::{Model, ModelStep, PartitionKey};
use thiserror::Error;

use crate::problem::display_or;
use crate::{Check, Findings, Interest};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum HandoverViolation {
    #[error(
        "{host} committed offset {committed} of {partition} automatically, but had consumed up to offset \
         {read}"
    )]
    AutoCommitBehind { host: String, committed: Offset, partition: TopicPartition, read: Offset },
    #[error(
        "{host} committed offset {committed} of {partition} and revoked it, but had consumed up to offset \
         {read}"
    )]
    RevokedBehind { host: String, committed: Offset, partition: TopicPartition, read: Offset },
    #[error(
        "{host} started to read {partition} at offset {offset}, but OffsetFetch returned {}",
        display_or(committed, "nothing")
    )]
    StartedElsewhere { host: String, partition: TopicPartition, offset: Offset, committed: Option<Offset> },
}

/// When a member's commit must cover what it has consumed.
#[derive(Debug, Clone, Copy)]
enum Occasion {
    AutoCommit,
    Revocation,
}

/// Checks that an automatic commit covers every record that the member has consumed when it starts. If the member
/// revokes its partitions as soon as the commit is acknowledged, it has read nothing beyond it meanwhile, so that the
/// next owner repeats nothing. Source: KAFKA-14196; the rule number is ours.
#[derive(Debug, Default)]
pub struct GroupHandsOver {
    /// The offset after the last record that each member has consumed: received, or processed if it stores its own offsets.
    read: VecMap<(HostId, PartitionKey), Offset>,
    /// Each member's last acknowledged commit, with the time of the acknowledgement.
    acked_commits: VecMap<HostId, (Instant, Vec<(TopicPartition, Offset)>)>,
}

impl GroupHandsOver {
    /// Compares a member's commit with what it has consumed.
    fn compare(
        &self,
        host: HostId,
        offsets: &[(TopicPartition, Offset)],
        occasion: Occasion,
        event: &TraceEvent,
        model: &Model,
        findings: &mut Findings,
    ) {
        for (partition, committed) in offsets {
            let Some(read) = self.read.get(&(host, model.key_of(partition))) else { continue };
            findings.evaluations += 1;
            if committed < read {
                let host = model.name(host);
                let problem = match occasion {
                    Occasion::AutoCommit => HandoverViolation::AutoCommitBehind {
                        host,
                        committed: *committed,
                        partition: partition.clone(),
                        read: *read,
                    },
                    Occasion::Revocation => HandoverViolation::RevokedBehind {
                        host,
                        committed: *committed,
                        partition: partition.clone(),
                        read: *read,
                    },
                };
                findings.report_offsets(event, model, model.log_of(partition), problem, *committed..*read);
            }
        }
    }
}

impl Check for GroupHandsOver {
    fn interest(&self) -> Interest {
        Interest::GROUP_CLIENT.and(Interest::READS)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(host) = event.host else { return };
        let Some(group) = model.config().group_of(host) else { return };
        let spec = &model.config().groups[group];
        let stores_offsets = spec.processing.storing_members.contains(&host);
        match &event.data {
            EventData::Client(HistoryEvent::Processed { partition, offsets: (_, end) }) if stores_offsets => {
                self.read.insert((host, model.key_of(partition)), *end);
            }
            EventData::Client(HistoryEvent::AutoCommitStarted { offsets }) => {
                self.compare(host, offsets, Occasion::AutoCommit, event, model, findings)
            }
            EventData::Client(HistoryEvent::Polled { partition, records, .. }) if !stores_offsets => {
                if let Some((last, _)) = records.last() {
                    findings.examined += records.len() as u64;
                    self.read.insert((host, model.key_of(partition)), last + 1);
                }
            }
            // Records after the new position will be read again, and skipped ones were never delivered.
            EventData::Client(HistoryEvent::Positioned { partition, offset, .. }) => {
                let read = self.read.get_mut(&(host, model.key_of(partition)));
                if let Some(read) = read {
                    *read = (*read).min(*offset);
                }
            }
            EventData::Client(HistoryEvent::OffsetsCommitted { offsets, .. }) => {
                self.acked_commits.insert(host, (event.at, offsets.clone()));
            }
            EventData::Client(HistoryEvent::GroupRevoked { is_lost, is_saved, .. }) => {
                // A member stops waiting for its final commit after `max.poll.interval.ms`.
                if !is_lost
                    && *is_saved
                    && spec.auto_commits
                    && !stores_offsets
                    && let Some((at, offsets)) = self.acked_commits.get(&host)
                    && *at == event.at
                {
                    self.compare(host, offsets, Occasion::Revocation, event, model, findings);
                }
                self.read.retain(|(reader, _), _| *reader != host);
            }
            _ => {}
        }
    }
}

/// Checks that a member starts at the offset that OffsetFetch returned, and uses `auto.offset.reset` only if
/// there is none. [`super::CommittedOffsetsDurable`] checks the response itself. Together they ensure that no
/// member re-reads what its group had committed when it started. Source: G-8, OFF-2; the client's half is
/// ours.
#[derive(Debug, Default)]
pub struct GroupResumes {
    /// The OffsetFetch results that members have not yet applied.
    fetched_offsets: VecMap<(HostId, PartitionKey), Option<Offset>>,
}

impl Check for GroupResumes {
    fn interest(&self) -> Interest {
        Interest::GROUP_CLIENT.and(Interest::POSITIONED).and(Interest::STARTED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(host) = event.host else { return };
        match &event.data {
            EventData::Client(HistoryEvent::OffsetsFetched { offsets, .. }) => {
                findings.examined += offsets.len() as u64;
                let fetched_offsets =
                    offsets.iter().map(|(partition, offset)| ((host, model.key_of(partition)), *offset));
                self.fetched_offsets.extend(fetched_offsets);
            }
            EventData::Client(HistoryEvent::Positioned { partition, offset, reason }) => {
                let Some(fetched_offsets) = self.fetched_offsets.remove(&(host, model.key_of(partition)))
                else {
                    return;
                };
                findings.evaluations += 1;
                let resumes = (*reason == PositionReason::Committed).then_some(*offset);
                if resumes != fetched_offsets {
                    let problem = HandoverViolation::StartedElsewhere {
                        host: model.name(host),
                        partition: partition.clone(),
                        offset: *offset,
                        committed: fetched_offsets,
                    };
                    findings.report(event, model, model.log_of(partition), problem);
                }
            }
            EventData::Client(HistoryEvent::GroupRevoked { .. })
            | EventData::World(WorldEvent::Started { .. }) => {
                self.fetched_offsets.retain(|(member, _), _| *member != host);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixture::{GROUP, group_config};
    use super::*;
    use crate::fixture::Outcome;
    use crate::fixture::{CONSUMER, ConfigEdits, TraceBuilder, partition, values};

    mod hand_over {
        use super::*;

        /// Runs a trace in which a member reads four records, gets this commit acknowledged, and revokes its
        /// partitions, possibly with another commit in flight.
        fn outcome(committed: i64, at_once: bool, is_saved: bool) -> Outcome {
            let mut trace =
                TraceBuilder::started(group_config().with_group(|group| group.auto_commits = true));
            trace.positioned(0).poll(0, values(0..4)).wait(1).commit_acked(committed);
            if at_once {
                trace.at_same_time();
            }
            trace.client(
                CONSUMER,
                HistoryEvent::GroupRevoked { group: GROUP.into(), is_lost: false, is_saved },
            );
            trace.outcome("group-hands-over")
        }

        #[test]
        fn an_automatic_commit_covers_what_was_received_or_stored() {
            for (storing_members, consumed) in [(vec![], 4), (vec![HostId(CONSUMER)], 2)] {
                for (offset, expected) in [(consumed, Outcome::Held), (consumed - 1, Outcome::Violated)] {
                    let config = group_config()
                        .with_group(|group| group.processing.storing_members = storing_members.clone());
                    let mut trace = TraceBuilder::started(config);
                    trace.positioned(0).poll(0, values(0..4));
                    trace.client(
                        CONSUMER,
                        HistoryEvent::Processed { partition: partition(), offsets: (0, 2) },
                    );
                    trace.client(
                        CONSUMER,
                        HistoryEvent::AutoCommitStarted { offsets: vec![(partition(), offset)] },
                    );
                    assert_eq!(trace.outcome("group-hands-over"), expected, "offset {offset}");
                }
            }
        }

        #[test]
        fn kafka_14196_records_read_after_the_final_commit_are_rejected() {
            assert_eq!(outcome(4, true, true), Outcome::Held);
            assert_eq!(outcome(3, true, true), Outcome::Violated);
            assert_eq!(
                outcome(3, false, true),
                Outcome::Vacuous,
                "that was not the last commit, or it failed"
            );
            assert_eq!(outcome(3, true, false), Outcome::Vacuous, "the final commit timed out");
        }

        #[test]
        fn skipped_offsets_do_not_count_as_read() {
            for (reads_on, wanted) in [(false, Outcome::Held), (true, Outcome::Violated)] {
                let mut trace =
                    TraceBuilder::started(group_config().with_group(|group| group.auto_commits = true));
                trace.positioned(0).poll(0, values(0..4)).positioned(9);
                if reads_on {
                    trace.poll(9, values(9..10));
                }
                let group = GROUP.into();
                let is_lost = false;
                let is_saved = true;
                trace.wait(1).commit_acked(4).at_same_time();
                trace.client(CONSUMER, HistoryEvent::GroupRevoked { group, is_lost, is_saved });
                assert_eq!(trace.outcome("group-hands-over"), wanted, "{reads_on}");
            }
        }
    }

    mod resumes {
        use super::*;

        fn outcome(fetched_offset: Option<i64>, offset: i64, reason: PositionReason) -> Outcome {
            let mut trace = TraceBuilder::started(group_config());
            let now = trace.at();
            trace.offset_fetched(now, fetched_offset).move_to(offset, reason);
            trace.outcome("group-resumes")
        }

        #[test]
        fn starting_at_the_committed_offset_or_anywhere_without_one_is_accepted() {
            assert_eq!(outcome(Some(5), 5, PositionReason::Committed), Outcome::Held);
            assert_eq!(outcome(None, 9, PositionReason::Start), Outcome::Held);
        }

        #[test]
        fn g_8_starting_elsewhere_than_the_committed_offset_is_rejected() {
            assert_eq!(outcome(Some(5), 4, PositionReason::Committed), Outcome::Violated);
            assert_eq!(outcome(Some(5), 0, PositionReason::Start), Outcome::Violated);
            assert_eq!(outcome(None, 0, PositionReason::Committed), Outcome::Violated);
        }
    }
}
