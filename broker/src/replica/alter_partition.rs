//! Sends AlterPartition requests to the controller, one at a time, each with all pending ISR proposals
//! (KIP-497).

use crate::collections::VecMap;
use crate::defects::{Defect, DefectSet};
use crate::ids::{BrokerEpoch, NodeId, TopicId};
use crate::io::Listener;
use crate::replica::PartitionKey;
use crate::replica::partition::{IsrProposal, IsrResponse};
use crate::rpc::{Call, CallResult, Caller, Outbox};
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
    /// Whether the known bug R23 is enabled: any AlterPartition response is treated as the response to the
    /// current proposal.
    accepts_any_response: bool,
    waiting: VecMap<PartitionKey, IsrProposal>,
    in_flight: Option<InFlight>,
    calls: u64,
    controller: Option<NodeId>,
    /// Whether a new controller is used only once a request to the previous one has failed.
    keeps_controller: bool,
    /// The controller to use after the next failure.
    next_controller: Option<NodeId>,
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

    /// Makes the manager keep its controller until a request fails (`NodeToControllerRequestThread`). In
    /// ZooKeeper mode a replaced controller may not know of its successor, and keeps responding (KAFKA-14154).
    pub fn keeping_controller(self, keeps_controller: bool) -> Self {
        AlterPartitionManager { keeps_controller, ..self }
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

    /// Sets the active controller. If it changed, the in-flight request is dropped and its response will be
    /// ignored.
    pub fn set_controller(&mut self, controller: Option<NodeId>) {
        if self.keeps_controller && self.controller.is_some() {
            self.next_controller = controller;
        } else if controller != self.controller {
            self.controller = controller;
            self.in_flight = None;
            self.not_before = Instant::ZERO;
        }
    }

    /// Sends the pending proposals unless a request is in flight. While backing off, returns the time at
    /// which to retry.
    pub fn send(
        &mut self,
        me: NodeId,
        broker_epoch: BrokerEpoch,
        timeout: Duration,
        now: Instant,
        out: &mut Outbox,
    ) -> Option<Instant> {
        if self.in_flight.is_some() || self.waiting.is_empty() || broker_epoch < 0 {
            return None;
        }
        let to = self.controller?;
        if now < self.not_before {
            return Some(self.not_before);
        }
        self.calls += 1;
        let sent = self.waiting.iter().map(|(key, proposal)| (*key, proposal.number)).collect();
        self.in_flight = Some(InFlight { id: self.calls, sent });
        out.call(Call {
            caller: Caller::AlterPartition,
            id: self.calls,
            to,
            listener: Listener::Controller,
            request: self.request(me, broker_epoch).into(),
            timeout,
        });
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
        self.controller = self.next_controller.take().or(self.controller);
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

    /// Sends proposal 1 to a controller that responds only after it has been replaced and proposal 2 is in
    /// flight. Returns the result of handling that late response.
    fn late_response(defects: &DefectSet) -> Vec<ProposalResponse> {
        let mut alter = AlterPartitionManager::new(defects);
        let mut out = Outbox::default();
        for (controller, proposal) in [(9, proposal(1, &[1, 2])), (8, proposal(2, &[1, 2, 3]))] {
            alter.set_controller(Some(NodeId(controller)));
            alter.submit(KEY, proposal);
            assert_eq!(alter.send(NodeId(1), 100, Duration::from_secs(30), Instant::ZERO, &mut out), None);
        }
        assert_eq!(out.list.len(), 2, "both proposals were sent");
        alter.completed(1, granted(&[1, 2]), Instant::ZERO)
    }

    #[test]
    fn response_to_a_dropped_request_is_ignored() {
        assert_eq!(late_response(&DefectSet::none()), []);
    }

    #[test]
    fn r23_matches_a_late_response_to_the_next_proposal() {
        let defects = DefectSet::of([Defect::UnmatchedIsrResponse]);
        let taken = late_response(&defects);
        assert_eq!(taken.len(), 1);
        assert_eq!((taken[0].0, taken[0].1, &taken[0].2.isr[..]), (KEY, 2, &[NodeId(1), NodeId(2)][..]));
    }
}
