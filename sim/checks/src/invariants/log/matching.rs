//! Checks that the replicas of a partition do not diverge.
//!
//! - `log-matching` (P-5, P-6): logs with the same leader epoch at an offset are identical up to that offset.
//! - `true-high-watermark-monotone` (P-7): committed records stay committed.
//! - `log-bounds` (P-8): log start offset <= high watermark <= log end offset, and logs have no gaps.

use broker::collections::VecSet;
use broker::ids::{LeaderEpoch, LogId, Offset};
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::dense_map::slot;
use state::{LogModel, Model, ModelStep};
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::{Check, Findings, Interest};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum MatchingViolation {
    #[error("the log of {log} on {host} diverges from the log of the leader of that epoch")]
    DivergesFromLeader { log: LogId, host: String },
    #[error("the log of {log} on {host} diverges from the committed log below its high watermark")]
    DivergesFromCommitted { log: LogId, host: String },
    #[error("the leader's high watermark of {log} decreased from {from} to {to} within epoch {epoch}")]
    HighWatermarkDecreased { log: LogId, from: Offset, to: Offset, epoch: LeaderEpoch },
    #[error(
        "the leader's high watermark of {log} is {to} in epoch {epoch}, although offsets below {committed} \
         were already committed"
    )]
    HighWatermarkBelowCommitted { log: LogId, to: Offset, epoch: LeaderEpoch, committed: Offset },
    #[error("high watermark {high_watermark} of {log} is outside the log's offsets {log_start}..={log_end}")]
    HighWatermarkOutsideLog { high_watermark: Offset, log: LogId, log_start: Offset, log_end: Offset },
    #[error("the log start offset of {log} advanced to {to}, above its high watermark {high_watermark}")]
    LogStartAboveHighWatermark { log: LogId, to: Offset, high_watermark: Offset },
    #[error("batch {base}..={last_offset} was appended to {log}, whose log end offset is {end}")]
    BatchNotAtLogEnd { base: Offset, last_offset: Offset, log: LogId, end: Offset },
    #[error("a batch of leader epoch {leader_epoch} was appended after one of epoch {newer} in {log}")]
    OlderEpochAppended { leader_epoch: LeaderEpoch, newer: LeaderEpoch, log: LogId },
}

/// Checks that each batch that a replica appends, and everything below it, matches the log of the leader of
/// the batch's epoch (P-6), and that below its high watermark a replica matches the committed log (P-5).
/// Source: KIP-101, KIP-279, KIP-320.
#[derive(Debug, Default)]
pub struct LogMatching {
    /// The replicas that were already reported. Each is reported once, because everything above a divergence
    /// differs too.
    reported: VecSet<(usize, HostId)>,
}

/// Returns whether a replica agrees with what is committed below its high watermark; `None` if there is
/// nothing to compare.
pub fn agrees_below_high_watermark(log: &LogModel, host: HostId) -> Option<bool> {
    let replica = log.replica(host)?;
    let below = log.committed.batch_boundary(replica.high_watermark.min(log.committed.end()));
    if below == log.committed.start() || !(replica.chain.is_anchored() && log.committed.is_anchored()) {
        return None;
    }
    Some(replica.chain.hash_at(below) == log.committed.hash_at(below))
}

impl Check for LogMatching {
    fn interest(&self) -> Interest {
        Interest::PARTITION_APPENDED.and(Interest::PARTITION_HIGH_WATERMARK)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((observation, index, host)) = step.replica_event(event) else { return };
        let log = model.log(index);
        let (agrees, is_append) = match observation {
            Observation::Appended { .. } => (step.matches_leader, true),
            Observation::HighWatermark { .. } => (agrees_below_high_watermark(log, host), false),
            _ => return,
        };
        let Some(agrees) = agrees else { return };
        findings.count_comparison(1);
        let Some(replica) = log.replica(host) else { return };
        if agrees {
            return;
        }
        let common = replica.chain.divergence_offset(&log.committed);
        let name = model.name(host);
        let problem = if is_append {
            MatchingViolation::DivergesFromLeader { log: log.id.clone(), host: name }
        } else {
            MatchingViolation::DivergesFromCommitted { log: log.id.clone(), host: name }
        };
        if step.matches_leader.is_none() {
            let offsets = common..replica.high_watermark.min(log.committed.end()).max(common + 1);
            findings.anomaly(ObservedAnomaly::of_offsets(
                AnomalyKind::Conflict,
                Subject::Branch,
                index,
                offsets,
                problem,
            ));
        } else if self.reported.insert((index, host)) {
            findings.report_offsets(event, model, Some(index), problem, common..replica.chain.end());
        }
    }
}

/// The last high watermark that a leader reported.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
struct ReportedHighWatermark {
    by: Option<HostId>,
    epoch: LeaderEpoch,
    high_watermark: Offset,
    event: u64,
}

/// Checks that once the newest leader's high watermark has reached the start of its epoch, it is not below
/// what an earlier leader committed, and that it never decreases within an epoch. Source: P-7, KIP-207, VK
/// 966 §6.4.
///
/// Before that, a new leader's high watermark may be below acknowledged records, because it learned the value
/// as a follower.
#[derive(Debug, Default)]
pub struct TrueHighWatermarkMonotone {
    /// The last reported high watermark, by log.
    last_high_watermarks: Vec<ReportedHighWatermark>,
    reported: VecSet<(usize, LeaderEpoch)>,
}

impl Check for TrueHighWatermarkMonotone {
    fn interest(&self) -> Interest {
        Interest::PARTITION_HIGH_WATERMARK
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((observation, index, host)) = step.replica_event(event) else { return };
        let Observation::HighWatermark { to, leader: Some(view), .. } = observation else { return };
        if !step.is_current_leader {
            return;
        }
        let log = model.log(index);
        findings.count_comparison(1);
        let now = ReportedHighWatermark {
            by: event.host,
            epoch: view.leader_epoch,
            high_watermark: *to,
            event: event.event,
        };
        let before = std::mem::replace(slot(&mut self.last_high_watermarks, index), now);
        let committed = log.committed.end();
        let is_applied = log.epoch_start.is_some_and(|start| *to >= start);
        // In ZooKeeper mode a restarted leader can continue its epoch, from its checkpointed high watermark.
        let has_resumed = model.cluster().is_zookeeper_broker(host) && log.takeover.event > before.event;
        let is_same_term = before.by == now.by && before.epoch == now.epoch && !has_resumed;
        let problem = if is_same_term && *to < before.high_watermark {
            MatchingViolation::HighWatermarkDecreased {
                log: log.id.clone(),
                from: before.high_watermark,
                to: *to,
                epoch: now.epoch,
            }
        } else if is_applied && *to < committed {
            MatchingViolation::HighWatermarkBelowCommitted {
                log: log.id.clone(),
                to: *to,
                epoch: now.epoch,
                committed,
            }
        } else {
            return;
        };
        if self.reported.insert((index, now.epoch)) {
            findings.report_offsets(
                event,
                model,
                Some(index),
                problem,
                *to..committed.max(before.high_watermark),
            );
        }
    }
}

/// Checks that log start offset <= high watermark <= log end offset, and that each batch starts where the
/// previous one ended and has no older leader epoch. Source: P-8, `UnifiedLog`.
#[derive(Debug, Default)]
pub struct LogBounds;

impl Check for LogBounds {
    fn interest(&self) -> Interest {
        Interest::APPENDED.and(Interest::HIGH_WATERMARK).and(Interest::LOG_OPENED).and(Interest::LOG_START)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let EventData::Node(observation) = &event.data else { return };
        let (offsets, problem) = match observation {
            Observation::HighWatermark { log, to, log_start, log_end, .. }
            | Observation::LogOpened { log, high_watermark: to, log_start, log_end, .. } => {
                let is_in = log_start <= to && to <= log_end;
                let problem = if !is_in {
                    Some(MatchingViolation::HighWatermarkOutsideLog {
                        high_watermark: *to,
                        log: log.clone(),
                        log_start: *log_start,
                        log_end: *log_end,
                    })
                } else {
                    None
                };
                ((*to, *to), problem)
            }
            Observation::LogStartAdvanced { log, from, to } => {
                let replica = step.log.zip(event.host).and_then(|(at, host)| model.log(at).replica(host));
                let high_watermark = replica.map_or(*to, |replica| replica.high_watermark);
                let problem = if *to > high_watermark {
                    Some(MatchingViolation::LogStartAboveHighWatermark {
                        log: log.clone(),
                        to: *to,
                        high_watermark,
                    })
                } else {
                    None
                };
                ((*from, *to - 1), problem)
            }
            Observation::Appended { log, batch, .. } => {
                let Some((end, epoch)) = step.appended_at else { return };
                let base = batch.base_offset;
                let problem = if base != end || batch.last_offset < base {
                    Some(MatchingViolation::BatchNotAtLogEnd {
                        base,
                        last_offset: batch.last_offset,
                        log: log.clone(),
                        end,
                    })
                } else {
                    let newer = epoch.filter(|epoch| *epoch > batch.leader_epoch);
                    newer.map(|newer| MatchingViolation::OlderEpochAppended {
                        leader_epoch: batch.leader_epoch,
                        newer,
                        log: log.clone(),
                    })
                };
                ((base, batch.last_offset), problem)
            }
            _ => return,
        };
        findings.count_comparison(1);
        if let Some(problem) = problem {
            findings.report_offsets(event, model, step.log, problem, offsets.0..offsets.1 + 1);
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::trace::{AppendRole, Observation};
    use plan::trace::{CrashMode, WorldEvent};

    use crate::fixture::*;

    mod log_matching {
        use super::*;

        #[test]
        fn identical_replicas_are_accepted() {
            let mut trace = TraceBuilder::started(config());
            trace.commit_two_batches();
            trace.high_watermark(1, 0, 4, 4, None);
            let result = trace.verdict("log-matching");
            assert_eq!(result.outcome(), Outcome::Held);
            assert!(result.evaluations >= 5, "{}", result.evaluations);
        }

        #[test]
        fn p_6_other_content_at_the_same_offset_and_epoch_is_rejected_once() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[], batch(0, 2, 0, 1)).append(1, AppendRole::Follower, batch(0, 2, 0, 9));
            trace.write(0, &[1], batch(2, 2, 0, 2));
            assert_eq!(trace.verdict("log-matching").count, 1);
        }

        #[test]
        fn p_6_a_divergent_prefix_below_the_same_batch_is_rejected() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[], batch(0, 2, 0, 1)).write(1, &[], batch(0, 2, 1, 7));
            trace.append(1, AppendRole::Follower, batch(2, 2, 0, 2)).append(
                0,
                AppendRole::Leader(0),
                batch(2, 2, 0, 2),
            );
            trace.append(2, AppendRole::Follower, batch(0, 2, 1, 7)).append(
                2,
                AppendRole::Follower,
                batch(2, 2, 0, 2),
            );
            assert_eq!(trace.outcome("log-matching"), Outcome::Violated);
        }

        #[test]
        fn kip_107_records_below_the_log_start_offset_may_differ() {
            for (log_start, expected) in [(0, Outcome::Violated), (2, Outcome::Held)] {
                let mut trace = TraceBuilder::started(config());
                // Broker 2 led epoch 0, alone with its batch.
                trace.write(2, &[], batch(0, 2, 0, 9)).elect(Some(0), 1, &[0, 1]);
                trace.write(0, &[1], batch(0, 2, 1, 1)).commit(0, 1, 0, 2);
                if log_start > 0 {
                    trace.node(0, Observation::LogStartAdvanced { log: log(), from: 0, to: log_start });
                }
                trace.write(0, &[1, 2], batch(2, 2, 1, 2));
                trace.crash(2, CrashMode::Process).world(2, WorldEvent::Started { incarnation: 1 });
                let batches = vec![batch(0, 2, 0, 9), batch(2, 2, 1, 2)];
                trace.node(
                    2,
                    Observation::LogOpened { log: log(), log_start, log_end: 4, high_watermark: 2, batches },
                );
                trace.write(0, &[1, 2], batch(4, 2, 1, 3));
                assert_eq!(trace.outcome("log-matching"), expected);
            }
        }

        #[test]
        fn kip_107_a_follower_may_learn_the_high_watermark_before_the_log_start_offset() {
            for (log_start, expected) in [(1, Outcome::Violated), (2, Outcome::Held)] {
                let mut trace = TraceBuilder::started(config());
                trace.write(2, &[], batch(0, 2, 0, 9)).elect(Some(0), 1, &[0, 1]);
                trace.write(0, &[1], batch(0, 2, 1, 1)).commit(0, 1, 0, 2);
                trace.node(0, Observation::LogStartAdvanced { log: log(), from: 0, to: log_start });
                trace.high_watermark(2, 0, 2, 2, None);
                assert_eq!(trace.outcome("log-matching"), expected);
            }
        }

        #[test]
        fn p_5_a_replica_that_diverges_below_its_high_watermark_is_rejected() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
            trace.append(1, AppendRole::Leader(5), batch(0, 2, 5, 8)).high_watermark(1, 0, 2, 2, None);
            assert_eq!(trace.verdict("log-matching").violations[0].offsets, Some((0, 1)));
        }
    }

    mod true_high_watermark {
        use super::*;

        const NAME: &str = "true-high-watermark-monotone";

        /// Runs a trace in which broker 1 leads epoch 1 from offset `start`, after four offsets were
        /// committed, and reports the high watermark `to`.
        fn outcome(start: i64, to: i64) -> Outcome {
            let mut trace = TraceBuilder::started(config());
            trace.commit_two_batches();
            trace.elect(Some(1), 1, &[1, 2]).lead(1, 1, start).commit(1, 1, 0, to);
            trace.outcome(NAME)
        }

        #[test]
        fn an_old_high_watermark_below_the_start_of_the_epoch_is_accepted() {
            assert_eq!(outcome(4, 2), Outcome::Held);
            assert_eq!(outcome(4, 4), Outcome::Held);
        }

        #[test]
        fn p_7_a_caught_up_high_watermark_below_the_committed_offset_is_rejected() {
            assert_eq!(outcome(2, 2), Outcome::Violated);
        }

        #[test]
        fn p_7_a_high_watermark_that_decreases_within_an_epoch_is_rejected() {
            let mut trace = TraceBuilder::started(config());
            trace.commit_two_batches().commit(0, 0, 4, 2);
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }
    }

    mod log_bounds {
        use super::*;

        #[test]
        fn a_high_watermark_within_the_log_is_accepted() {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).commit(0, 0, 0, 2);
            assert_eq!(trace.outcome("log-bounds"), Outcome::Held);
        }

        #[test]
        fn d_7_a_start_above_the_high_watermark_is_rejected() {
            for (to, outcome) in [(1, Outcome::Held), (2, Outcome::Violated)] {
                let mut trace = TraceBuilder::started(config());
                trace.write(0, &[], batch(0, 2, 0, 1)).high_watermark(0, 0, 1, 2, None);
                trace.node(0, Observation::LogStartAdvanced { log: log(), from: 0, to });
                assert_eq!(trace.outcome("log-bounds"), outcome, "{to}");
            }
        }

        #[test]
        fn p_8_a_high_watermark_above_the_end_a_gap_and_an_older_epoch_are_rejected() {
            let mut trace = TraceBuilder::started(config());
            trace.high_watermark(0, 0, 3, 2, None);
            assert_eq!(trace.outcome("log-bounds"), Outcome::Violated);
            for second in [batch(3, 1, 0, 2), batch(1, 2, 0, 2), batch(2, 1, -1, 2)] {
                let mut trace = TraceBuilder::started(config());
                trace.write(0, &[], batch(0, 2, 0, 1)).write(0, &[], second);
                assert_eq!(trace.outcome("log-bounds"), Outcome::Violated, "{second:?}");
            }
        }
    }
}
