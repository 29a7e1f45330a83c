//! `transaction-timeouts` (KIP-98): an open transaction is not aborted before `transaction.timeout.ms`.

use std::sync::Arc;

use broker::TRANSACTION_STATE_TOPIC;
use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, ProducerEpoch, ProducerId};
use broker::time::{Duration, Instant};
use broker::trace::{Observation, TransactionState};
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::{Model, ModelStep};
use thiserror::Error;

use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum TimeoutViolation {
    #[error(
        "the transaction of {transactional_id} timed out after at most {} ms, expected no timeout before \
         transaction.timeout.ms={}",
        elapsed.as_millis(),
        timeout.as_millis()
    )]
    TimedOutEarly { transactional_id: String, elapsed: Duration, timeout: Duration },
}

/// A coordinator times out a transaction no earlier than the producer's `transaction.timeout.ms` after it
/// began. One that stays open leaves records unread, which is harm. Source: KIP-98;
/// `TransactionCoordinator.abortTimedOutTransactions`.
#[derive(Debug, Default)]
pub struct TransactionTimeouts {
    reported: VecMap<(HostId, Arc<str>), Reported>,
    /// Each broker's last load of a partition of `__transaction_state` that was not empty.
    loads: VecMap<(HostId, usize), Load>,
}

/// The load of a partition by its new coordinator.
#[derive(Debug, Clone, Copy)]
struct Load {
    at: Instant,
    /// When the loaded states were reported. They are committed together, before any new state.
    reported_at: Option<Instant>,
}

/// What one broker last reported of a transactional id.
#[derive(Debug, Clone, Copy)]
struct Reported {
    coordinator_epoch: LeaderEpoch,
    producer: (ProducerId, ProducerEpoch),
    is_open: bool,
    /// When this state was first reported, or was loaded if no transaction is open.
    since: Instant,
    /// The time at which the previous state was reported. `None` if this coordinator loaded the state from
    /// the log.
    after: Option<Instant>,
}

/// Returns the `transaction.timeout.ms` of the producer that has the reported epoch of this id.
fn timeout_of(transactional_id: &str, reported: &Reported, model: &Model) -> Option<Duration> {
    let config = model.config();
    let owner = model.epoch_owner(reported.producer);
    let mut producers = config.producers_with_id(transactional_id);
    let producer =
        producers.find(|producer| Some(producer.host) == owner || !config.has_shared_id(producer.host));
    producer.map(|producer| producer.transaction_timeout)
}

/// Returns by how much clock faults and rounding can change a time that a transaction coordinator measures
/// since an instant.
pub(super) fn measurement_error(transactional_id: &str, since: Instant, model: &Model) -> Duration {
    model.coordinator_clock_error(TRANSACTION_STATE_TOPIC, transactional_id, since) + Duration::from_millis(1)
}

impl TransactionTimeouts {
    fn changed(&mut self, key: (HostId, Arc<str>), mut now: Reported, model: &Model) {
        let before =
            self.reported.get(&key).filter(|before| before.coordinator_epoch == now.coordinator_epoch);
        // A loaded state is reported when it is committed, and the next transaction can begin before that.
        if before.is_none()
            && let Some(log) = model.transaction_log(&key.1)
            && let Some(load) = self.loads.get_mut(&(key.0, log))
            && *load.reported_at.get_or_insert(now.since) == now.since
            && !now.is_open
        {
            now.since = load.at;
        }
        if before.is_none_or(|before| !(before.is_open && now.is_open && before.producer == now.producer)) {
            let after = before.filter(|before| !before.is_open).map(|before| before.since);
            self.reported.insert(key, Reported { after, ..now });
        }
    }

    fn timed_out(&self, event: &TraceEvent, key: (HostId, Arc<str>), model: &Model, findings: &mut Findings) {
        let Some(reported) = self.reported.get(&key).filter(|reported| reported.is_open) else { return };
        let Some((after, timeout)) = reported.after.zip(timeout_of(&key.1, reported, model)) else { return };
        let error = measurement_error(&key.1, after, model);
        findings.count_comparison(1);
        if (event.at - after).saturating_add(error) < timeout {
            let problem = TimeoutViolation::TimedOutEarly {
                transactional_id: key.1.to_string(),
                elapsed: event.at - after,
                timeout,
            };
            findings.report(event, model, model.transaction_log(&key.1), problem);
        }
    }
}

impl Check for TransactionTimeouts {
    fn interest(&self) -> Interest {
        Interest::OTHER_NODE.and(Interest::BECAME_LEADER)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (Some(host), EventData::Node(data)) = (event.host, &event.data) else { return };
        match data {
            // A broker that restarts can load the log again in the same epoch.
            Observation::BecameLeader { log, epoch_start, .. }
                if *log.partition.topic == *TRANSACTION_STATE_TOPIC =>
            {
                let load = Load { at: event.at, reported_at: None };
                if *epoch_start > 0 {
                    self.loads.extend(step.log.map(|log| ((host, log), load)));
                }
                self.reported
                    .retain(|(other, id), _| *other != host || model.transaction_log(id) != step.log);
            }
            &Observation::TransactionChanged {
                ref transactional_id,
                producer_id,
                producer_epoch,
                state,
                coordinator_epoch,
                ..
            } => {
                let producer = (producer_id, producer_epoch);
                let is_open = state == TransactionState::Ongoing;
                let now = Reported { coordinator_epoch, producer, is_open, since: event.at, after: None };
                self.changed((host, transactional_id.clone()), now, model);
            }
            Observation::TransactionTimedOut { transactional_id } => {
                self.timed_out(event, (host, transactional_id.clone()), model, findings)
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::{LogId, TopicId, TopicPartition};

    use super::*;
    use crate::fixture::Outcome::{Held, Violated};
    use crate::fixture::*;

    /// Returns a trace in which broker 0 has loaded this many records of `__transaction_state`.
    fn loaded(records: i64) -> TraceBuilder {
        let mut config = config();
        config.producers[0].transactional_id = Some("copy".to_owned());
        let mut trace = TraceBuilder::started(config);
        let topic_id = TopicId::from_u128(77);
        let log = LogId { partition: TopicPartition::new(TRANSACTION_STATE_TOPIC, 0), topic_id };
        trace.create(TRANSACTION_STATE_TOPIC, topic_id, records);
        trace.node(
            0,
            Observation::BecameLeader { log, leader_epoch: 0, partition_epoch: 0, epoch_start: records },
        );
        trace
    }

    fn changed(transactional_id: &str, state: TransactionState) -> Observation {
        Observation::TransactionChanged {
            transactional_id: transactional_id.into(),
            producer_id: 1,
            producer_epoch: 0,
            state,
            coordinator_epoch: 0,
            partitions: Vec::new(),
        }
    }

    /// Begins a transaction with a timeout of 60 s.
    fn begin(mut trace: TraceBuilder) -> TraceBuilder {
        for state in [TransactionState::Empty, TransactionState::Ongoing] {
            trace.node(0, changed("copy", state));
        }
        trace
    }

    #[test]
    fn only_a_loaded_state_is_dated_from_the_load() {
        for (is_loaded, expected) in [(true, Held), (false, Violated)] {
            let mut trace = loaded(1);
            if !is_loaded {
                trace.node(0, changed("other", TransactionState::Empty));
            }
            trace.wait(60_000);
            let mut trace = begin(trace);
            trace.node(0, Observation::TransactionTimedOut { transactional_id: "copy".into() });
            assert_eq!(trace.outcome("transaction-timeouts"), expected, "loaded: {is_loaded}");
        }
    }

    #[test]
    fn a_transaction_does_not_time_out_early() {
        for (ms, expected) in [(60_000, Held), (59_000, Violated)] {
            let mut trace = begin(loaded(0));
            trace.wait(ms).node(0, Observation::TransactionTimedOut { transactional_id: "copy".into() });
            assert_eq!(trace.outcome("transaction-timeouts"), expected, "{ms} ms");
        }
    }
}
