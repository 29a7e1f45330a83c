//! The produce purgatory: Produce and WriteTxnMarkers requests that are appended and wait for the high
//! watermark (REP-10), or for a flush.

use crate::collections::VecSet;
use crate::ids::Offset;
use crate::io::ConnectionId;
use crate::replica::PartitionKey;
use crate::replica::leader_hint::LeaderHint;
use crate::replica::partition::Partition;
use crate::replica::partitions::Partitions;
use crate::replica::purgatory::{OperationId, Purgatory};
use crate::rpc::{Outbox, ReplyTo};
use crate::time::Instant;
use crate::wire::messages::{ProduceResponse, WriteTxnMarkersResponse};
use crate::wire::{ErrorCode, Response};

/// The offset of a log that a delayed produce waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AwaitedOffset {
    /// The high watermark, with acks=all.
    HighWatermark,
    /// The recovery point, with acks=1 during a flush that `flush.messages` requires.
    ///
    /// Differs from Kafka: a Produce request that waits for a flush (`flush.messages`) can time out in the
    /// broker, when its client gives up too. In Kafka the append blocks during the flush.
    RecoveryPoint,
}

/// One partition of a delayed produce. It completes when the [`AwaitedOffset`] reaches `required` (REP-10).
#[derive(Debug, Clone)]
pub struct PendingPartition {
    /// The partition.
    pub key: PartitionKey,
    /// The offset that must be reached: one past the request's last record, or the end of the flush.
    pub required: Offset,
    /// The position of this partition in the response: indexes into the topic list and that topic's partition
    /// list.
    pub at: (usize, usize),
}

/// The response to a delayed request, as it will be sent if replication succeeds.
#[derive(Debug)]
pub enum PendingResponse {
    /// A Produce response.
    Produce(ProduceResponse),
    /// A WriteTxnMarkers response. Each marker's partitions are indexed consecutively across its topics.
    Markers(WriteTxnMarkersResponse),
}

impl PendingResponse {
    /// Sets the error code of one partition in the response.
    fn set_error(&mut self, at: (usize, usize), error: ErrorCode) {
        let code = match self {
            PendingResponse::Produce(response) => {
                let topic = response.responses.get_mut(at.0);
                topic
                    .and_then(|topic| topic.partition_responses.get_mut(at.1))
                    .map(|entry| &mut entry.error_code)
            }
            PendingResponse::Markers(response) => {
                let topics = response.markers.get_mut(at.0).map(|marker| marker.topics.iter_mut());
                let mut partitions = topics.into_iter().flatten().flat_map(|topic| &mut topic.partitions);
                partitions.nth(at.1).map(|entry| &mut entry.error_code)
            }
        };
        if let Some(code) = code {
            *code = error.code();
        }
    }

    fn into_response(self) -> Response {
        match self {
            PendingResponse::Produce(response) => response.into(),
            PendingResponse::Markers(response) => response.into(),
        }
    }
}

/// A Produce or WriteTxnMarkers request that is appended but not yet replicated or flushed.
#[derive(Debug)]
pub struct DelayedProduce {
    /// The destination of the response.
    pub to: ReplyTo,
    /// The response to send if replication succeeds.
    pub response: PendingResponse,
    /// What the request waits for.
    pub until: AwaitedOffset,
    /// The partitions whose high watermark or recovery point has not reached the required offset.
    pub awaited: Vec<PendingPartition>,
    /// The time at which the request's `timeout_ms` expires.
    pub deadline: Instant,
}

impl DelayedProduce {
    fn try_complete(
        &mut self,
        key: &PartitionKey,
        up_to: Offset,
        error: Option<ErrorCode>,
        leader: Option<&LeaderHint>,
    ) {
        let response = &mut self.response;
        let to = &self.to;
        self.awaited.retain(|awaited| {
            if awaited.key != *key || awaited.required > up_to {
                return true;
            }
            if let Some(error) = error {
                response.set_error(awaited.at, error);
            }
            if let (Some(leader), PendingResponse::Produce(response)) = (leader, &mut *response) {
                leader.add_to_produce_response(response, awaited.at, to);
            }
            false
        });
    }
}

/// All delayed produces, indexed by deadline and by partition.
#[derive(Debug, Default)]
pub(super) struct DelayedProduces {
    produces: Purgatory<DelayedProduce>,
    watched: VecSet<(PartitionKey, AwaitedOffset, Offset, OperationId)>,
}

impl DelayedProduces {
    /// Responds immediately if everything is already replicated, and otherwise adds the request to the
    /// purgatory.
    pub fn complete_or_park(
        &mut self,
        partitions: &Partitions,
        mut produce: DelayedProduce,
        out: &mut Outbox,
    ) {
        let mut awaited = std::mem::take(&mut produce.awaited);
        awaited.retain(|part| {
            let Some(partition) = partitions.get(&part.key) else { return true };
            if produce.until == AwaitedOffset::RecoveryPoint || partition.log.high_watermark() < part.required
            {
                return true;
            }
            if let Some(error) = min_isr_error(partition) {
                produce.response.set_error(part.at, error);
            }
            false
        });
        if awaited.is_empty() {
            out.reply(produce.to, produce.response.into_response());
        } else {
            self.park(DelayedProduce { awaited, ..produce });
        }
    }

    /// Adds a produce to the purgatory. It must await at least one partition.
    fn park(&mut self, produce: DelayedProduce) {
        crate::invariant!(!produce.awaited.is_empty(), "a delayed produce awaits no partition");
        let until = produce.until;
        let deadline = produce.deadline;
        let id = self.produces.park(produce, deadline);
        for awaited in self.produces.get(id).into_iter().flat_map(|produce| &produce.awaited) {
            self.watched.insert((awaited.key, until, awaited.required, id));
        }
    }

    /// Completes the delayed produces that the partition's high watermark has reached.
    pub fn try_complete(&mut self, partitions: &Partitions, key: &PartitionKey, out: &mut Outbox) {
        let partition = partitions.get(key);
        let reached = partition.map_or(0, |partition| partition.log.high_watermark());
        self.replicated(key, reached, partition.and_then(min_isr_error), out);
    }

    /// Completes this partition in all produces that wait for `high_watermark` or less. `error` is set if the
    /// ISR has since fallen below the minimum.
    fn replicated(
        &mut self,
        key: &PartitionKey,
        high_watermark: Offset,
        error: Option<ErrorCode>,
        out: &mut Outbox,
    ) {
        self.complete_up_to(key, AwaitedOffset::HighWatermark, high_watermark, error, None, out);
    }

    /// Completes this partition in all produces that wait for a flush up to `recovery_point` or less.
    pub fn flushed(&mut self, key: &PartitionKey, recovery_point: Offset, out: &mut Outbox) {
        self.complete_up_to(key, AwaitedOffset::RecoveryPoint, recovery_point, None, None, out);
    }

    /// Fails this partition with NOT_LEADER_OR_FOLLOWER in the produces that wait for replication, after leadership is
    /// lost. Whether their records were replicated is unknown. Produce responses name the new leader. A produce that
    /// waits for a flush still succeeds, because in Kafka the change of role waits for its append.
    pub fn fail(&mut self, key: &PartitionKey, leader: &LeaderHint, out: &mut Outbox) {
        let error = Some(ErrorCode::NotLeaderOrFollower);
        self.complete_up_to(key, AwaitedOffset::HighWatermark, Offset::MAX, error, Some(leader), out);
    }

    fn complete_up_to(
        &mut self,
        key: &PartitionKey,
        until: AwaitedOffset,
        up_to: Offset,
        error: Option<ErrorCode>,
        leader: Option<&LeaderHint>,
        out: &mut Outbox,
    ) {
        let range = (*key, until, Offset::MIN, 0)..=(*key, until, up_to, OperationId::MAX);
        while let Some(&entry) = self.watched.range(range.clone()).next() {
            self.watched.remove(&entry);
            let Some(produce) = self.produces.get_mut(entry.3) else { continue };
            produce.try_complete(key, up_to, error, leader);
            if produce.awaited.is_empty() {
                self.respond(entry.3, out);
            }
        }
    }

    fn respond(&mut self, id: OperationId, out: &mut Outbox) {
        if let Some(produce) = self.remove(id) {
            out.reply(produce.to, produce.response.into_response());
        }
    }

    fn remove(&mut self, id: OperationId) -> Option<DelayedProduce> {
        let produce = self.produces.take(id)?;
        for awaited in &produce.awaited {
            self.watched.remove(&(awaited.key, produce.until, awaited.required, id));
        }
        Some(produce)
    }

    /// Returns the earliest deadline of a delayed produce.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.produces.next_deadline()
    }

    /// Responds to expired requests with REQUEST_TIMED_OUT.
    pub fn expire(&mut self, now: Instant, out: &mut Outbox) {
        for id in self.produces.due(now) {
            let Some(mut produce) = self.remove(id) else { continue };
            for awaited in &produce.awaited {
                produce.response.set_error(awaited.at, ErrorCode::RequestTimedOut);
            }
            out.reply(produce.to, produce.response.into_response());
        }
    }

    /// Drops the delayed produces of a closed connection.
    pub fn connection_closed(&mut self, connection: ConnectionId) {
        for id in self.produces.find(|produce| produce.to.connection == connection) {
            self.remove(id);
        }
    }
}

/// Returns NOT_ENOUGH_REPLICAS_AFTER_APPEND if the ISR has fallen below `min.insync.replicas` since the
/// append (REP-10).
fn min_isr_error(partition: &Partition) -> Option<ErrorCode> {
    let members = partition.leadership()?.isr.maximal().len();
    if members < partition.effective_min_isr() { Some(ErrorCode::NotEnoughReplicasAfterAppend) } else { None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Uuid;
    use crate::io::Listener;
    use crate::rpc::Outgoing;
    use crate::testing::reply_to;
    use crate::wire::ApiKey;
    use crate::wire::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};

    const A: PartitionKey = (Uuid::from_u128(7), 0);
    const B: PartitionKey = (Uuid::from_u128(7), 1);

    /// A produce of connection 1.
    fn produce(awaited: &[(PartitionKey, Offset)]) -> DelayedProduce {
        let responses = vec![PartitionProduceResponse::default(); awaited.len()];
        let topic = TopicProduceResponse::default().with_partition_responses(responses);
        let awaited = awaited.iter().enumerate();
        DelayedProduce {
            until: AwaitedOffset::HighWatermark,
            to: reply_to(ApiKey::Produce, 12, Listener::Client),
            response: PendingResponse::Produce(ProduceResponse::default().with_responses(vec![topic])),
            awaited: awaited
                .map(|(n, (key, required))| PendingPartition { key: *key, required: *required, at: (0, n) })
                .collect(),
            deadline: Instant(100),
        }
    }

    fn waiting(purgatory: &DelayedProduces) -> usize {
        purgatory.produces.find(|_| true).len()
    }

    /// Returns the error codes of the responses that were sent.
    fn responses(out: &Outbox) -> Vec<Vec<i16>> {
        let of = |effect: &Outgoing| match effect {
            Outgoing::Reply { response: Response::Produce(entry), .. } => {
                entry.responses[0].partition_responses.iter().map(|data| data.error_code).collect()
            }
            other => panic!("{other:?}"),
        };
        out.list.iter().map(of).collect()
    }

    #[test]
    fn a_produce_to_two_partitions_waits_for_both() {
        let mut purgatory = DelayedProduces::default();
        let mut out = Outbox::default();
        purgatory.park(produce(&[(A, 5), (B, 3)]));
        purgatory.replicated(&A, 4, None, &mut out);
        purgatory.replicated(&B, 3, None, &mut out);
        assert!(responses(&out).is_empty());
        purgatory.replicated(&A, 9, Some(ErrorCode::NotEnoughReplicasAfterAppend), &mut out);
        assert_eq!(responses(&out), [[20, 0]]);
        assert_eq!((waiting(&purgatory), purgatory.next_deadline()), (0, None));
    }

    #[test]
    fn a_partition_named_twice_waits_for_the_later_records_too() {
        let mut purgatory = DelayedProduces::default();
        let mut out = Outbox::default();
        purgatory.park(produce(&[(A, 1), (A, 2)]));
        purgatory.replicated(&A, 1, None, &mut out);
        assert!(responses(&out).is_empty());
        purgatory.replicated(&A, 2, None, &mut out);
        assert_eq!(responses(&out), [[0, 0]]);
    }

    #[test]
    fn timeout_fails_only_the_unreplicated_partitions() {
        let mut purgatory = DelayedProduces::default();
        let mut out = Outbox::default();
        purgatory.park(produce(&[(A, 5), (B, 3)]));
        purgatory.replicated(&B, 3, None, &mut out);
        purgatory.expire(Instant(99), &mut out);
        assert_eq!(waiting(&purgatory), 1);
        assert!(responses(&out).is_empty());
        purgatory.expire(Instant(100), &mut out);
        assert_eq!(responses(&out), [[7, 0]]);
        purgatory.replicated(&A, 5, None, &mut out);
        assert_eq!(out.list.len(), 1, "the request gets one response");
    }

    #[test]
    fn lost_leadership_fails_only_that_partition() {
        let mut purgatory = DelayedProduces::default();
        let mut out = Outbox::default();
        purgatory.park(produce(&[(A, 5), (B, 3)]));
        purgatory.fail(&A, &LeaderHint::no_leader(), &mut out);
        purgatory.replicated(&B, 3, None, &mut out);
        assert_eq!(responses(&out), [[6, 0]]);
    }

    #[test]
    fn a_closed_connection_leaves_nothing_behind() {
        let mut purgatory = DelayedProduces::default();
        let mut out = Outbox::default();
        purgatory.park(produce(&[(A, 5)]));
        purgatory.connection_closed(ConnectionId::incoming(2));
        assert_eq!(waiting(&purgatory), 1);
        purgatory.connection_closed(ConnectionId::incoming(1));
        purgatory.replicated(&A, 5, None, &mut out);
        assert_eq!((waiting(&purgatory), purgatory.next_deadline(), out.list.len()), (0, None, 0));
    }
}
