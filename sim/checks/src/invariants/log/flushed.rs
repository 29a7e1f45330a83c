//! `flushed-before-ack` (D-2): replicas sync their logs as often as `flush.messages` requires.

use broker::collections::{VecMap, VecSet};
use broker::ids::{Offset, TopicPartition};
use broker::trace::{AppendRole, BatchSummary, LeaderView, Observation};
use plan::HostId;
use plan::history::{Acks, HistoryEvent};
use plan::trace::{EventData, TraceEvent};
use state::{CheckerConfig, Model, ModelStep};
use thiserror::Error;

use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum FlushViolation {
    #[error(
        "{partition}: {host} acknowledged {unsynced} unsynced record(s), expected at most {allowed} with \
         flush.messages={flush_messages}"
    )]
    AckedUnsynced {
        partition: TopicPartition,
        host: String,
        unsynced: i64,
        allowed: i64,
        flush_messages: i64,
    },
}

/// The index of a log, and the host of one of its replicas.
type ReplicaKey = (usize, HostId);

/// Checks that the syncs which the planned `flush.messages` requires have completed on every ISR member
/// before the high watermark advances, and on the leader before an `acks=1` response. `recovery-is-prefix`
/// checks that those syncs made the records durable. Source: D-2, `UnifiedLog.append`.
#[derive(Debug, Default)]
pub struct FlushedBeforeAck {
    is_enabled: bool,
    tails: VecMap<ReplicaKey, UnsyncedTail>,
    reported: VecSet<usize>,
}

/// The unsynced records that a replica has appended under one value of `flush.messages`, since its log was
/// last opened or truncated.
#[derive(Debug)]
struct UnsyncedTail {
    from: Offset,
    flush_messages: i64,
    /// The role of the last append.
    role: AppendRole,
}

impl FlushedBeforeAck {
    fn on_append(&mut self, replica: ReplicaKey, role: AppendRole, batch: &BatchSummary, model: &Model) {
        let configs =
            model.topic_configs_on(replica.1, &model.log(replica.0).id.partition.topic, model.now());
        let flush_messages = configs.map(|config| config.flush_messages).max().unwrap_or(i64::MAX);
        match self.tails.get_mut(&replica) {
            Some(tail) if tail.flush_messages == flush_messages => tail.role = role,
            _ => {
                if flush_messages == i64::MAX {
                    _ = self.tails.remove(&replica);
                } else {
                    _ = self
                        .tails
                        .insert(replica, UnsyncedTail { from: batch.base_offset, flush_messages, role })
                }
            }
        }
    }

    /// Returns the leader that appended the batch at this offset, unless there are several candidates or it
    /// has appended in another role since.
    fn leader_of_batch(&self, partition: &TopicPartition, base: Offset, model: &Model) -> Option<ReplicaKey> {
        let log = model.log_of(partition)?;
        let mut epochs =
            model.log(log).appends_by_epoch.iter().filter(|(_, appends)| appends.at(base).is_some());
        let (epoch, appends) = epochs.next()?;
        let replica = (log, appends.leader);
        let is_certain = self.tails.get(&replica)?.role == AppendRole::Leader(*epoch)
            && epochs.next().is_none()
            && !model.was_deleted(partition);
        if is_certain { Some(replica) } else { None }
    }

    /// Checks a replica that has acknowledged the offsets below `end`.
    fn check(
        &mut self,
        replica: ReplicaKey,
        end: Offset,
        event: &TraceEvent,
        model: &Model,
        findings: &mut Findings,
    ) {
        let Some(&UnsyncedTail { from, flush_messages, .. }) = self.tails.get(&replica) else { return };
        findings.count_comparison(1);
        let unsynced = end - from;
        let allowed = flush_messages - 1;
        if unsynced <= allowed {
            return;
        }
        let (log, host) = replica;
        if model.has_inherited_logs {
            findings.skip(1, "an earlier run may have changed flush.messages");
        } else if self.reported.insert(log) {
            let problem = FlushViolation::AckedUnsynced {
                partition: model.log(log).id.partition.clone(),
                host: model.name(host),
                unsynced,
                allowed,
                flush_messages,
            };
            findings.report_offsets(event, model, Some(log), problem, from..end);
        }
    }
}

/// Returns a leader and the members of its ISR that still fetch in its epoch.
fn in_sync_hosts(
    (log, leader): ReplicaKey,
    view: &LeaderView,
    model: &Model,
) -> impl Iterator<Item = HostId> {
    view.isr.iter().filter_map(move |node| model.host_of(*node)).filter(move |host| {
        *host == leader
            || model
                .log(log)
                .replica(*host)
                .is_some_and(|replica| replica.fetch_epoch == Some(view.leader_epoch))
    })
}

impl Check for FlushedBeforeAck {
    fn new(config: &CheckerConfig) -> Self {
        FlushedBeforeAck {
            is_enabled: config.has_flush_messages() || config.has_external_clients,
            ..Self::default()
        }
    }

    fn interest(&self) -> Interest {
        let writes = Interest::LOG_CONTENT;
        let acks = Interest::PARTITION_HIGH_WATERMARK.and(Interest::ACKED);
        if self.is_enabled { writes.and(acks).and(Interest::FLUSHED) } else { Interest::NOTHING }
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        if let EventData::Client(HistoryEvent::Acked {
            partition,
            acks: Acks::Leader,
            base_offset: Some(base),
            values,
            ..
        }) = &event.data
            && let Some(replica) = self.leader_of_batch(partition, *base, model)
        {
            self.check(replica, base + values.len() as Offset, event, model, findings);
        }
        let (EventData::Node(observation), Some(replica)) = (&event.data, step.log.zip(event.host)) else {
            return;
        };
        match observation {
            Observation::Appended { role, batch, .. } => self.on_append(replica, *role, batch, model),
            Observation::Flushed { up_to, .. } => {
                if let Some(tail) = self.tails.get_mut(&replica) {
                    tail.from = tail.from.max(*up_to);
                }
            }
            Observation::HighWatermark { to, leader: Some(view), .. } => {
                for host in in_sync_hosts(replica, view, model) {
                    self.check((replica.0, host), *to, event, model, findings);
                }
            }
            Observation::LogOpened { .. }
            | Observation::LogCreated { .. }
            | Observation::LogDeleted { .. }
            | Observation::Truncated { .. } => _ = self.tails.remove(&replica),
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use plan::trace::CrashMode;

    use super::{Acks, Observation};
    use crate::fixture::Outcome;
    use crate::fixture::{ConfigEdits, TraceBuilder, batch, config, log, values};

    #[test]
    fn fewer_than_flush_messages_records_are_unsynced_even_after_a_fault() {
        for (count, expected) in [(4, Outcome::Held), (5, Outcome::Violated)] {
            let mut trace = TraceBuilder::started(config().with_setting("flush.messages", "5"));
            trace.crash(2, CrashMode::Process).write(0, &[1], batch(0, count, 0, 1)).commit(0, 0, 0, count);
            assert_eq!(trace.outcome("flushed-before-ack"), expected, "{count} records");
        }
    }

    #[test]
    fn an_acks_1_response_needs_the_leaders_sync() {
        for (synced_host, expected) in [(0, Outcome::Held), (1, Outcome::Violated)] {
            let mut trace = TraceBuilder::started(config().with_setting("flush.messages", "1"));
            trace.send(values(0..2)).write(0, &[1], batch(0, 2, 0, 1));
            trace.node(synced_host, Observation::Flushed { log: log(), up_to: 2 });
            trace.ack_as(Acks::Leader, 0, values(0..2));
            assert_eq!(trace.outcome("flushed-before-ack"), expected, "broker {synced_host} synced");
        }
    }
}
