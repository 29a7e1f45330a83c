//! Produces and markers that are appended and wait for the high watermark (REP-10).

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

/// One partition of a waiting produce: answered when the high watermark reaches `required` (REP-10).
#[derive(Debug, Clone)]
pub struct Awaited {
    /// The partition.
    pub key: PartitionKey,
    /// One past the last appended offset.
    pub required: Offset,
    /// Where its answer is in the response: topic, then partition.
    pub at: (usize, usize),
}

/// The answer about something appended, as it will be if all goes well.
#[derive(Debug)]
pub enum Appended {
    /// What a producer sent.
    Produce(ProduceResponse),
    /// The markers of transactions. The partitions of each are counted through all of its topics.
    Markers(WriteTxnMarkersResponse),
}

impl Appended {
    /// Puts an error into the answer for one partition.
    fn set_error(&mut self, at: (usize, usize), error: ErrorCode) {
        let code = match self {
            Appended::Produce(response) => {
                let topic = response.responses.get_mut(at.0);
                topic
                    .and_then(|topic| topic.partition_responses.get_mut(at.1))
                    .map(|answer| &mut answer.error_code)
            }
            Appended::Markers(response) => {
                let topics = response.markers.get_mut(at.0).map(|marker| marker.topics.iter_mut());
                let mut partitions = topics.into_iter().flatten().flat_map(|topic| &mut topic.partitions);
                partitions.nth(at.1).map(|answer| &mut answer.error_code)
            }
        };
        if let Some(code) = code {
            *code = error.code();
        }
    }

    fn into_response(self) -> Response {
        match self {
            Appended::Produce(response) => response.into(),
            Appended::Markers(response) => response.into(),
        }
    }
}

/// A produce with acks=all, or markers, appended and not yet replicated.
#[derive(Debug)]
pub struct DelayedProduce {
    /// Who asked.
    pub to: ReplyTo,
    /// The answer as it will be if all goes well.
    pub response: Appended,
    /// What is still missing.
    pub awaited: Vec<Awaited>,
    /// `timeout_ms` of the request.
    pub deadline: Instant,
}

impl DelayedProduce {
    fn settle(
        &mut self,
        key: &PartitionKey,
        up_to: Offset,
        error: Option<ErrorCode>,
        leader: Option<&LeaderHint>,
    ) {
        let (response, to) = (&mut self.response, &self.to);
        self.awaited.retain(|awaited| {
            if awaited.key != *key || awaited.required > up_to {
                return true;
            }
            if let Some(error) = error {
                response.set_error(awaited.at, error);
            }
            if let (Some(leader), Appended::Produce(response)) = (leader, &mut *response) {
                leader.tell_producer(response, awaited.at, to);
            }
            false
        });
    }
}

/// Every produce that waits, found by deadline, connection and partition.
#[derive(Debug, Default)]
pub(super) struct DelayedProduces {
    produces: Purgatory<DelayedProduce>,
    watched: VecSet<(PartitionKey, Offset, OperationId)>,
}

impl DelayedProduces {
    /// Parks a produce, or the markers of transactions, unless all of it is replicated already.
    pub fn answer_or_park(&mut self, partitions: &Partitions, mut produce: DelayedProduce, out: &mut Outbox) {
        let mut awaited = std::mem::take(&mut produce.awaited);
        awaited.retain(|part| {
            let Some(partition) = partitions.get(&part.key) else { return true };
            if partition.log.high_watermark() < part.required {
                return true;
            }
            if let Some(error) = after_append(partition) {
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

    /// Parks a produce. It must wait for something.
    fn park(&mut self, produce: DelayedProduce) {
        crate::invariant!(!produce.awaited.is_empty(), "a produce was parked that waits for nothing");
        let deadline = produce.deadline;
        let id = self.produces.park(produce, deadline);
        for awaited in self.produces.get(id).into_iter().flat_map(|produce| &produce.awaited) {
            self.watched.insert((awaited.key, awaited.required, id));
        }
    }

    /// The high watermark of a partition has moved: answers what it has passed.
    pub fn settle(&mut self, partitions: &Partitions, key: &PartitionKey, out: &mut Outbox) {
        let partition = partitions.get(key);
        let reached = partition.map_or(0, |partition| partition.log.high_watermark());
        self.replicated(key, reached, partition.and_then(after_append), out);
    }

    /// The high watermark of a partition reached `high_watermark`: what waited for it succeeds, or fails with `error` if
    /// too few are in sync by now.
    fn replicated(
        &mut self,
        key: &PartitionKey,
        high_watermark: Offset,
        error: Option<ErrorCode>,
        out: &mut Outbox,
    ) {
        self.settle_up_to(key, high_watermark, error, None, out);
    }

    /// Leadership of a partition is lost: nobody will ever know whether what waited was replicated. Producers are told
    /// who leads instead.
    pub fn fail(&mut self, key: &PartitionKey, leader: &LeaderHint, out: &mut Outbox) {
        let error = ErrorCode::NotLeaderOrFollower;
        self.settle_up_to(key, Offset::MAX, Some(error), Some(leader), out);
    }

    fn settle_up_to(
        &mut self,
        key: &PartitionKey,
        up_to: Offset,
        error: Option<ErrorCode>,
        leader: Option<&LeaderHint>,
        out: &mut Outbox,
    ) {
        let range = (*key, Offset::MIN, 0)..=(*key, up_to, OperationId::MAX);
        while let Some(&entry) = self.watched.range(range.clone()).next() {
            self.watched.remove(&entry);
            let Some(produce) = self.produces.get_mut(entry.2) else { continue };
            produce.settle(key, up_to, error, leader);
            if produce.awaited.is_empty() {
                self.answer(entry.2, out);
            }
        }
    }

    fn answer(&mut self, id: OperationId, out: &mut Outbox) {
        if let Some(produce) = self.remove(id) {
            out.reply(produce.to, produce.response.into_response());
        }
    }

    fn remove(&mut self, id: OperationId) -> Option<DelayedProduce> {
        let produce = self.produces.take(id)?;
        for awaited in &produce.awaited {
            self.watched.remove(&(awaited.key, awaited.required, id));
        }
        Some(produce)
    }

    /// The earliest deadline.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.produces.next_deadline()
    }

    /// Answers those whose time is up with REQUEST_TIMED_OUT.
    pub fn expire(&mut self, now: Instant, out: &mut Outbox) {
        for id in self.produces.due(now) {
            let Some(mut produce) = self.remove(id) else { continue };
            for awaited in &produce.awaited {
                produce.response.set_error(awaited.at, ErrorCode::RequestTimedOut);
            }
            out.reply(produce.to, produce.response.into_response());
        }
    }

    /// Drops what waits for a connection that ended.
    pub fn forget(&mut self, connection: ConnectionId) {
        for id in self.produces.find(|produce| produce.to.connection == connection) {
            self.remove(id);
        }
    }
}

/// What a replicated produce is told: success, or that meanwhile too few are in sync to keep the promise (REP-10).
fn after_append(partition: &Partition) -> Option<ErrorCode> {
    let members = partition.leadership()?.isr.maximal().len();
    (members < partition.effective_min_isr()).then_some(ErrorCode::NotEnoughReplicasAfterAppend)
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
        let answers = vec![PartitionProduceResponse::default(); awaited.len()];
        let topic = TopicProduceResponse::default().with_partition_responses(answers);
        let awaited = awaited.iter().enumerate();
        DelayedProduce {
            to: reply_to(ApiKey::Produce, 12, Listener::Client),
            response: Appended::Produce(ProduceResponse::default().with_responses(vec![topic])),
            awaited: awaited
                .map(|(n, (key, required))| Awaited { key: *key, required: *required, at: (0, n) })
                .collect(),
            deadline: Instant(100),
        }
    }

    fn waiting(purgatory: &DelayedProduces) -> usize {
        purgatory.produces.find(|_| true).len()
    }

    /// The error codes of the answers that went out.
    fn answers(out: &Outbox) -> Vec<Vec<i16>> {
        let of = |effect: &Outgoing| match effect {
            Outgoing::Reply { response: Response::Produce(answer), .. } => {
                answer.responses[0].partition_responses.iter().map(|data| data.error_code).collect()
            }
            other => panic!("{other:?}"),
        };
        out.list.iter().map(of).collect()
    }

    #[test]
    fn a_produce_to_two_partitions_waits_for_both() {
        let (mut purgatory, mut out) = (DelayedProduces::default(), Outbox::default());
        purgatory.park(produce(&[(A, 5), (B, 3)]));
        purgatory.replicated(&A, 4, None, &mut out);
        purgatory.replicated(&B, 3, None, &mut out);
        assert!(answers(&out).is_empty());
        purgatory.replicated(&A, 9, Some(ErrorCode::NotEnoughReplicasAfterAppend), &mut out);
        assert_eq!(answers(&out), [[20, 0]]);
        assert_eq!((waiting(&purgatory), purgatory.next_deadline()), (0, None));
    }

    #[test]
    fn a_partition_named_twice_waits_for_the_later_records_too() {
        let (mut purgatory, mut out) = (DelayedProduces::default(), Outbox::default());
        purgatory.park(produce(&[(A, 1), (A, 2)]));
        purgatory.replicated(&A, 1, None, &mut out);
        assert!(answers(&out).is_empty());
        purgatory.replicated(&A, 2, None, &mut out);
        assert_eq!(answers(&out), [[0, 0]]);
    }

    #[test]
    fn what_expires_tells_which_partitions_are_missing() {
        let (mut purgatory, mut out) = (DelayedProduces::default(), Outbox::default());
        purgatory.park(produce(&[(A, 5), (B, 3)]));
        purgatory.replicated(&B, 3, None, &mut out);
        purgatory.expire(Instant(99), &mut out);
        assert_eq!(waiting(&purgatory), 1);
        assert!(answers(&out).is_empty());
        purgatory.expire(Instant(100), &mut out);
        assert_eq!(answers(&out), [[7, 0]]);
        purgatory.replicated(&A, 5, None, &mut out);
        assert_eq!(out.list.len(), 1, "it is answered once");
    }

    #[test]
    fn a_lost_leadership_answers_for_its_partition_only() {
        let (mut purgatory, mut out) = (DelayedProduces::default(), Outbox::default());
        purgatory.park(produce(&[(A, 5), (B, 3)]));
        purgatory.fail(&A, &LeaderHint::nobody(), &mut out);
        purgatory.replicated(&B, 3, None, &mut out);
        assert_eq!(answers(&out), [[6, 0]]);
    }

    #[test]
    fn a_closed_connection_leaves_nothing_behind() {
        let (mut purgatory, mut out) = (DelayedProduces::default(), Outbox::default());
        purgatory.park(produce(&[(A, 5)]));
        purgatory.forget(ConnectionId::incoming(2));
        assert_eq!(waiting(&purgatory), 1);
        purgatory.forget(ConnectionId::incoming(1));
        purgatory.replicated(&A, 5, None, &mut out);
        assert_eq!((waiting(&purgatory), purgatory.next_deadline(), out.list.len()), (0, None, 0));
    }
}
