//! `transaction-states` (TXN-1, TXN-3, TXN-5): the coordinator's state transitions for a transactional id are legal.

use std::sync::Arc;

use broker::TRANSACTION_STATE_TOPIC;
use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, ProducerEpoch, ProducerId, TopicPartition};
use broker::metadata::TRANSACTION_VERSION;
use broker::time::{Duration, Instant};
use broker::trace::{Observation, TransactionState};
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::{Model, ModelStep};
use thiserror::Error;

use super::markers::PendingMarkers;
use super::timeouts::measurement_error;
use crate::{Check, Findings, Interest, Problem};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum StateViolation {
    #[error("made an illegal state transition from {from:?} to {to:?}")]
    IllegalTransition { from: TransactionState, to: TransactionState },
    #[error("went back from producer epoch {epoch} to {next_epoch}, expected no decrease")]
    EpochDecreased { epoch: ProducerEpoch, next_epoch: ProducerEpoch },
    #[error("is {state:?} in producer epoch {epoch}, which fenced its producer; expected a later epoch")]
    FencingEpochReused { state: TransactionState, epoch: ProducerEpoch },
    #[error(
        "expired at most {} ms after its last change, earlier than transactional.id.expiration.ms allows",
        idle.as_millis()
    )]
    ExpiredEarly { idle: Duration },
    #[error(
        "is {state:?} without a marker in {partition}, expected one in each partition of the transaction"
    )]
    MarkerMissing { state: TransactionState, partition: TopicPartition },
}

/// Under one coordinator, a transaction goes through its states in order, its producer epoch never decreases,
/// and its transactional id expires only after `transactional.id.expiration.ms` without a change. No producer
/// is given the epoch in which the coordinator aborted a transaction to fence its producer (KAFKA-6119). That
/// is checked only until `transaction.version` has been 2, at which a producer continues in that epoch. It still does after
/// a downgrade, until it has learned of it. A transaction is complete only when each of its partitions has a marker.
///
/// Only changes that one broker commits in one coordinator epoch are compared, so the property also holds for
/// a stale coordinator and after lost state. Source: TXN-1, TXN-3, TXN-5; KIP-98,
/// `TransactionState.validPreviousStates`.
#[derive(Debug, Default)]
pub struct TransactionStates {
    reported: VecMap<(HostId, Arc<str>), Reported>,
    /// The highest epoch of each producer ID that any coordinator has given to a producer.
    given_epochs: VecMap<ProducerId, ProducerEpoch>,
    has_had_version_2: bool,
    markers: PendingMarkers,
}

/// What one broker last reported of a transactional id.
#[derive(Debug, Clone, Copy)]
struct Reported {
    coordinator_epoch: LeaderEpoch,
    producer: (ProducerId, ProducerEpoch),
    state: TransactionState,
    /// Whether the coordinator raised the epoch to this value to fence the producer.
    is_fencing_epoch: bool,
    /// The time at which the state was committed. `None` for the first report, which may have been loaded
    /// from the log.
    committed_at: Option<Instant>,
    /// The earliest time at which the state can have been written: when the change before it was committed
    /// (TXN-2).
    written_after: Option<Instant>,
}

fn is_valid_transition(before: TransactionState, state: TransactionState) -> bool {
    use TransactionState::*;
    match before {
        Empty | CompleteCommit | CompleteAbort => matches!(state, Empty | Ongoing | PrepareAbort | Dead),
        Ongoing => matches!(state, Ongoing | PrepareCommit | PrepareAbort),
        PrepareCommit => state == CompleteCommit,
        PrepareAbort => state == CompleteAbort,
        Dead => state == Empty,
    }
}

/// Returns whether a state shows that a producer has the epoch.
fn is_in_use(state: TransactionState) -> bool {
    matches!(state, TransactionState::Empty | TransactionState::Ongoing)
}

/// Returns whether a change aborts an open transaction in an epoch that its producer did not request.
fn is_fencing_abort(before: &Reported, after: &Reported) -> bool {
    (before.state, after.state) == (TransactionState::Ongoing, TransactionState::PrepareAbort)
        && before.producer != after.producer
}

/// Returns why a state change that is being committed to `__transaction_state` is illegal, if it is.
fn check_transition(
    transactional_id: &str,
    before: &Reported,
    after: &Reported,
    model: &Model,
) -> Option<StateViolation> {
    let (id, epoch) = before.producer;
    let (next_id, next_epoch) = after.producer;
    if !is_valid_transition(before.state, after.state) {
        return Some(StateViolation::IllegalTransition { from: before.state, to: after.state });
    }
    if id == next_id && next_epoch < epoch {
        return Some(StateViolation::EpochDecreased { epoch, next_epoch });
    }
    if after.is_fencing_epoch && is_in_use(after.state) {
        return Some(StateViolation::FencingEpochReused { state: after.state, epoch });
    }
    let since = before.written_after?;
    if after.state != TransactionState::Dead {
        return None;
    }
    let idle = model.now() - since;
    let error = measurement_error(transactional_id, since, model);
    if !model.config().nodes().all(|node| idle + error < node.transactional_id_expiration) {
        return None;
    }

    Some(StateViolation::ExpiredEarly { idle })
}

impl TransactionStates {
    /// Returns whether no producer may have the epoch after a change. A coordinator that has lost state can abort in an
    /// epoch that a producer already has.
    fn is_fencing_epoch(&self, before: &Reported, after: &Reported) -> bool {
        if before.producer == after.producer {
            return before.is_fencing_epoch;
        }
        let (id, epoch) = after.producer;
        let was_given = self.given_epochs.get(&id).is_some_and(|given| *given >= epoch);
        !self.has_had_version_2 && !was_given && is_fencing_abort(before, after)
    }
}

impl Check for TransactionStates {
    fn interest(&self) -> Interest {
        Interest::OTHER_NODE.and(Interest::BECAME_LEADER).and(Interest::LEADER_APPENDED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (Some(host), EventData::Node(data)) = (event.host, &event.data) else { return };
        let unmarked = self.markers.observe(host, data, model);
        if let Observation::Appended { .. } = data {
            return;
        }
        self.has_had_version_2 |= model.cluster().feature(TRANSACTION_VERSION) >= Some(2);
        match data {
            // A broker that restarts can load the log again in the same epoch.
            Observation::BecameLeader { log, .. } if *log.partition.topic == *TRANSACTION_STATE_TOPIC => {
                self.reported.retain(|(other, _), _| *other != host);
            }
            &Observation::TransactionChanged {
                ref transactional_id,
                producer_id,
                producer_epoch,
                state,
                coordinator_epoch,
                ..
            } => {
                let key = (host, transactional_id.clone());
                let before =
                    self.reported.get(&key).filter(|before| before.coordinator_epoch == coordinator_epoch);
                let mut after = Reported {
                    coordinator_epoch,
                    producer: (producer_id, producer_epoch),
                    state,
                    is_fencing_epoch: false,
                    committed_at: before.map(|_| event.at),
                    written_after: before.and_then(|before| before.committed_at),
                };
                if let Some(before) = before {
                    findings.count_comparison(1);
                    after.is_fencing_epoch = self.is_fencing_epoch(before, &after);
                    let missing =
                        unmarked.map(|partition| StateViolation::MarkerMissing { state, partition });
                    if let Some(problem) =
                        check_transition(transactional_id, before, &after, model).or(missing)
                    {
                        let log = model.transaction_log(transactional_id);
                        let problem = Problem::by(format!("transactional id {transactional_id}"), problem);
                        findings.report(event, model, log, problem);
                    }
                }
                if is_in_use(state) {
                    let given = self.given_epochs.entry(producer_id).or_default();
                    *given = producer_epoch.max(*given);
                }
                self.reported.insert(key, after);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::trace::BatchSummary;

    use super::TransactionState::*;
    use super::*;
    use crate::fixture::Outcome::{self, Held, Violated};
    use crate::fixture::{ConfigEdits, TraceBuilder, batch, config, partition};

    /// Runs the check on these changes, each given as coordinator epoch, producer epoch, state and the
    /// milliseconds that pass before it.
    fn outcome(changes: &[(LeaderEpoch, ProducerEpoch, TransactionState, u64)]) -> Outcome {
        outcome_with(2, changes)
    }

    fn outcome_with(
        transaction_version: i16,
        changes: &[(LeaderEpoch, ProducerEpoch, TransactionState, u64)],
    ) -> Outcome {
        let mut config = config();
        config.producers[0].transactional_id = Some("copy-0".to_owned());
        config = config.with_node_setting("transactional.id.expiration.ms", "10000");
        let mut trace = TraceBuilder::with(config);
        trace.feature(TRANSACTION_VERSION, transaction_version);
        for &(coordinator_epoch, producer_epoch, state, ms) in changes {
            let change = Observation::TransactionChanged {
                transactional_id: "copy-0".into(),
                producer_id: if state == Dead { -1 } else { 7 },
                producer_epoch,
                state,
                coordinator_epoch,
                partitions: Vec::new(),
            };
            trace.wait(ms).node(0, change);
        }
        trace.outcome("transaction-states")
    }

    #[test]
    fn txn_1_only_a_new_coordinator_may_report_any_state() {
        let then = |last| outcome(&[(0, 1, Ongoing, 0), (0, 2, PrepareCommit, 0), last]);
        assert_eq!(then((0, 2, CompleteCommit, 0)), Held);
        assert_eq!(then((0, 2, CompleteAbort, 0)), Violated);
        assert_eq!(then((0, 2, PrepareCommit, 0)), Violated);
        assert_eq!(then((0, 1, CompleteCommit, 0)), Violated);
        assert_eq!(then((1, 1, Ongoing, 0)), Held);
    }

    #[test]
    fn txn_5_a_transaction_is_complete_only_after_its_markers() {
        let change = |state, partitions| Observation::TransactionChanged {
            transactional_id: "copy-0".into(),
            producer_id: 7,
            producer_epoch: 1,
            state,
            coordinator_epoch: 0,
            partitions,
        };
        for (producer_id, is_control, expected) in
            [(7, true, Held), (7, false, Violated), (8, true, Violated)]
        {
            let mut config = config();
            config.producers[0].transactional_id = Some("copy-0".to_owned());
            let mut trace = TraceBuilder::started(config);
            trace.node(0, change(PrepareCommit, vec![partition()]));
            trace.write(0, &[], BatchSummary { producer_id, is_control, ..batch(0, 1, 0, 1) });
            trace.node(0, change(CompleteCommit, Vec::new()));
            assert_eq!(trace.outcome("transaction-states"), expected, "{producer_id} {is_control}");
        }
    }

    #[test]
    fn kafka_6119_no_producer_gets_the_epoch_that_fenced_it() {
        // `transaction.version`, the epoch of the abort, and that after InitProducerId.
        for (level, aborted, next, expected) in
            [(1, 2, 3, Held), (1, 2, 2, Violated), (1, 1, 1, Held), (2, 2, 2, Held)]
        {
            let prepared = (0, aborted, PrepareAbort, 0);
            let complete = (0, aborted, CompleteAbort, 0);
            let changes = [(0, 1, Ongoing, 0), prepared, complete, (0, next, Empty, 0)];
            assert_eq!(outcome_with(level, &changes), expected, "{level} {aborted} {next}");
        }
    }

    #[test]
    fn a_producer_keeps_an_epoch_that_the_coordinator_has_lost() {
        let after_loss =
            [(1, 0, Ongoing, 0), (1, 1, PrepareAbort, 0), (1, 1, CompleteAbort, 0), (1, 1, Ongoing, 0)];
        for (given, expected) in [(1, Held), (0, Violated)] {
            let changes = [&[(0, given, Empty, 0)], &after_loss[..]].concat();
            assert_eq!(outcome_with(1, &changes), expected, "{given}");
        }
    }

    #[test]
    fn kip_98_an_id_expires_only_when_it_has_been_idle() {
        for (commit_ms, idle_ms, expected) in [(0, 10_000, Held), (6_000, 4_000, Held), (0, 9_000, Violated)]
        {
            let open = (0, 1, Ongoing, 0);
            let prepared = (0, 1, PrepareCommit, 0);
            let changes = [open, prepared, (0, 1, CompleteCommit, commit_ms), (0, -1, Dead, idle_ms)];
            assert_eq!(outcome(&changes), expected, "{commit_ms} {idle_ms}");
        }
    }
}
