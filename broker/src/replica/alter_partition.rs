//! Sends AlterPartition requests to the controller, one at a time, each with all pending ISR proposals
//! (KIP-497).

use crate::collections::VecMap;
use crate::defects::{Defect, DefectSet};
use crate::ids::{BrokerEpoch, NodeId, TopicId};
use crate::replica::PartitionKey;
use crate::replica::partition::{IsrProposal, IsrResponse};
use crate::rpc::{CallResult, Caller, Outbox};
use crate::time::{Duration, Instant};
use crate::wire::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};
use crate::wire::messages::{AlterPartitionRequest, AlterPartitionResponse};
use crate::wire::{ErrorCode, Response};

/// The backoff before an AlterPartition request is retried. Source: Kafka's `DefaultAlterPartitionManager`
/// (50 ms).
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// The pending ISR proposals (Kafka's `AlterPartitionManager`).
///
/// A proposal stays here until it gets a definitive response. It is never dropped on a timeout, because the
/// controller may have applied it. It is resent instead (REP-9).
#[derive(Debug, Default)]
pub struct AlterPartitionManager {
    /// Whether the known bug R23 is enabled: a new proposal is sent while another is in flight, and any
    /// AlterPartition response is treated as the response to the current proposal.
    accepts_any_response: bool,
    waiting: VecMap<PartitionKey, IsrProposal>,
    in_flight: Option<InFlight>,
    calls: u64,
    not_before: Instant,
}

#[derive(Debug)]
struct InFlight {
    id: u64,
    sent: Vec<(PartitionKey, u64)>,
}

/// The response to one proposed ISR change: the partition, the proposal number and the controller's result.
pub type ProposalResponse = (PartitionKey, u64, IsrResponse);

impl AlterPartitionManager {
    /// Creates a manager with no pending ISR changes.
    pub fn new(defects: &DefectSet) -> Self {
        AlterPartitionManager {
            accepts_any_response: defects.has(Defect::UnmatchedIsrResponse),
            ..Self::default()
        }
    }

    /// Queues an ISR change to send to the controller, replacing any older one for the same partition.
    pub fn submit(&mut self, key: PartitionKey, proposal: IsrProposal) {
        self.waiting.insert(key, proposal);
    }

    /// Removes the partition's queued ISR change. If `number` is given, only the proposal with that number is
    /// removed.
    pub fn withdraw(&mut self, key: &PartitionKey, number: Option<u64>) {
        if number.is_none_or(|number| self.waiting.get(key).is_some_and(|p| p.number == number)) {
            self.waiting.remove(key);
        }
    }

    /// Sends the pending proposals unless a request is in flight. While backing off, returns the time at
    /// which to retry.
    pub fn send(
        &mut self,
        me: NodeId,
        broker_epoch: BrokerEpoch,
        now: Instant,
        out: &mut Outbox,
    ) -> Option<Instant> {
        let is_sent = |call: &InFlight| {
            self.waiting.iter().all(|(key, proposal)| call.sent.contains(&(*key, proposal.number)))
        };
        let must_wait =
            self.in_flight.as_ref().is_some_and(|call| !self.accepts_any_response || is_sent(call));
        if must_wait || self.waiting.is_empty() || broker_epoch < 0 {
            return None;
        }
        if now < self.not_before {
            return Some(self.not_before);
        }
        self.calls += 1;
        let sent = self.waiting.iter().map(|(key, proposal)| (*key, proposal.number)).collect();
        self.in_flight = Some(InFlight { id: self.calls, sent });
        out.call_controller(Caller::AlterPartition, self.calls, self.request(me, broker_epoch));
        None
    }

    fn request(&self, me: NodeId, broker_epoch: BrokerEpoch) -> AlterPartitionRequest {
        let mut topics: Vec<TopicData> = Vec::new();
        for ((topic_id, partition), proposal) in &self.waiting {
            let members = proposal.isr.iter().map(|(id, epoch)| {
                BrokerState::default().with_broker_id(id.0.into()).with_broker_epoch(*epoch)
            });
            let data = PartitionData::default()
                .with_partition_index(*partition)
                .with_leader_epoch(proposal.leader_epoch)
                .with_new_isr_with_epochs(members.collect())
                .with_leader_recovery_state(0)
                .with_partition_epoch(proposal.partition_epoch);
            match topics.last_mut().filter(|topic| topic.topic_id == *topic_id) {
                Some(topic) => topic.partitions.push(data),
                None => {
                    topics.push(TopicData::default().with_topic_id(*topic_id).with_partitions(vec![data]));
                }
            }
        }
        AlterPartitionRequest::default()
            .with_broker_id(me.0.into())
            .with_broker_epoch(broker_epoch)
            .with_topics(topics)
    }

    /// Handles the response to request `id`. Proposals that it does not cover stay pending and are resent
    /// after the backoff.
    pub fn completed(&mut self, id: u64, result: CallResult, now: Instant) -> Vec<ProposalResponse> {
        let call = match self.in_flight.take_if(|call| call.id == id) {
            Some(call) => call,
            None if self.accepts_any_response => InFlight { id, sent: Vec::new() },
            None => return Vec::new(),
        };
        let response = match result {
            Ok(Response::AlterPartition(response)) if response.error_code == 0 => response,
            _ => {
                self.back_off(now);
                return Vec::new();
            }
        };
        let mut responses = responses_by_partition(&response);
        if self.accepts_any_response {
            let pending = self.waiting.iter().map(|(key, proposal)| (*key, proposal.number));
            return pending
                .filter_map(|(key, number)| Some((key, number, responses.remove(&key)?)))
                .collect();
        }
        let completed: Vec<ProposalResponse> = call
            .sent
            .iter()
            .filter_map(|(key, number)| responses.remove(key).map(|response| (*key, *number, response)))
            .collect();
        if completed.len() < call.sent.len() {
            self.back_off(now);
        }
        completed
    }

    /// Starts the retry backoff.
    pub fn back_off(&mut self, now: Instant) {
        self.not_before = now + RETRY_BACKOFF;
    }
}

fn responses_by_partition(response: &AlterPartitionResponse) -> VecMap<(TopicId, i32), IsrResponse> {
    let mut responses = VecMap::new();
    for topic in &response.topics {
        for data in &topic.partitions {
            let response = IsrResponse {
                error: ErrorCode::try_from_code(data.error_code),
                leader_epoch: data.leader_epoch,
                partition_epoch: data.partition_epoch,
                isr: data.isr.iter().map(|id| NodeId(id.0)).collect(),
            };
            responses.insert((topic.topic_id, data.partition_index), response);
        }
    }
    responses
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Uuid;
    use crate::wire::messages::alter_partition_response as responses;

    const KEY: PartitionKey = (Uuid::from_u128(7), 0);

    fn proposal(number: u64, isr: &[i32]) -> IsrProposal {
        let isr = isr.iter().map(|id| (NodeId(*id), 100)).collect();
        IsrProposal { number, leader_epoch: 3, partition_epoch: 5, isr }
    }

    fn granted(isr: &[i32]) -> CallResult {
        let data = responses::PartitionData::default()
            .with_leader_epoch(3)
            .with_partition_epoch(6)
            .with_isr(isr.iter().map(|id| (*id).into()).collect());
        let topic = responses::TopicData::default().with_topic_id(KEY.0).with_partitions(vec![data]);
        Ok(AlterPartitionResponse::default().with_topics(vec![topic]).into())
    }

    /// Sends proposal 1, replaces it with proposal 2, and returns the result of handling the response to the first.
    fn late_response(defects: &DefectSet) -> Vec<ProposalResponse> {
        let mut alter = AlterPartitionManager::new(defects);
        let mut out = Outbox::default();
        for proposal in [proposal(1, &[1, 2]), proposal(2, &[1, 2, 3])] {
            alter.submit(KEY, proposal);
            assert_eq!(alter.send(NodeId(1), 100, Instant::ZERO, &mut out), None);
        }
        assert_eq!(out.list.len(), 1 + usize::from(alter.accepts_any_response));
        alter.completed(1, granted(&[1, 2]), Instant::ZERO)
    }

    #[test]
    fn a_response_belongs_to_the_proposal_that_was_sent() {
        assert!(matches!(late_response(&DefectSet::none())[..], [(KEY, 1, _)]));
    }

    #[test]
    fn r23_matches_a_late_response_to_the_next_proposal() {
        let defects = DefectSet::of([Defect::UnmatchedIsrResponse]);
        let taken = late_response(&defects);
        assert_eq!(taken.len(), 1);
        assert_eq!((taken[0].0, taken[0].1, &taken[0].2.isr[..]), (KEY, 2, &[NodeId(1), NodeId(2)][..]));
    }
}
