//! Preferred and unclean elections: those that an operator requests (KIP-460), and the periodic ones.

use super::event::{Handled, Output};
use super::leaders::{self, Strategy};
use super::term::Term;
use crate::collections::{VecMap, VecSet};
use crate::controller::elect_leaders::error_response;
use crate::ids::{NodeId, TopicPartition};
use crate::wire::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use crate::wire::messages::{ElectLeadersRequest, ElectLeadersResponse, TopicName};
use crate::wire::{ErrorCode, NO_ERROR, StrBytes};

impl Term {
    /// Handles an ElectLeaders request. A null partition list means all partitions, and those that need no
    /// election are then omitted from the response.
    pub(super) async fn elect_leaders(
        &mut self,
        version: i16,
        request: &ElectLeadersRequest,
    ) -> Handled<ElectLeadersResponse> {
        let (strategy, failure) = match request.election_type {
            0 => (Strategy::Preferred, ErrorCode::PreferredLeaderNotAvailable),
            1 => (Strategy::Unclean, ErrorCode::EligibleLeadersNotAvailable),
            _ => return Ok(error_response(version, request, ErrorCode::InvalidRequest)),
        };
        let mut checked = VecMap::new();
        for topic in request.topic_partitions.iter().flatten() {
            let ids =
                topic.partitions.iter().map(|number| TopicPartition::new(topic.topic.as_str(), *number));
            checked.extend(ids.map(|id| (id.clone(), self.check_election(&id, strategy))));
        }
        if request.topic_partitions.is_none() {
            let needed = self.context.select(|id, _| self.check_election(id, strategy).is_ok());
            checked.extend(needed.into_iter().map(|id| (id, Ok(()))));
        }
        let needed: Vec<_> =
            checked.iter().filter(|(_, result)| result.is_ok()).map(|(id, _)| id.clone()).collect();
        let elected: VecSet<_> = self.elect(&needed, strategy).await?.into_iter().collect();
        let mut topics: VecMap<_, Vec<PartitionResult>> = VecMap::new();
        for (id, checked) in checked {
            let error = match checked {
                Err(error) => Some(error),
                Ok(_) if elected.contains(&id) => None,
                Ok(_) => Some(failure),
            };
            let result = PartitionResult::default().with_partition_id(id.partition).with_error_message(None);
            topics
                .entry(id.topic)
                .or_default()
                .push(result.with_error_code(error.map_or(NO_ERROR, |error| error.code())));
        }
        let topics = topics.into_iter().map(|(topic, results)| {
            let name = TopicName(StrBytes::from_string(topic.to_string()));
            ReplicaElectionResult::default().with_topic(name).with_partition_result(results)
        });
        Ok(ElectLeadersResponse::default().with_replica_election_results(topics.collect()))
    }

    /// Returns the reason why a partition has no election of this type, if there is one.
    fn check_election(&self, id: &TopicPartition, strategy: Strategy) -> Result<(), ErrorCode> {
        let partition = self.context.partitions.get(id).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        if self.context.is_being_deleted(&id.topic) {
            return Err(ErrorCode::InvalidTopicException);
        }
        let has_leader = partition.leader().is_some_and(|leader| match strategy {
            Strategy::Preferred => partition.assignment.replicas.first() == Some(&leader),
            _ => self.context.is_live(leader),
        });
        if has_leader { Err(ErrorCode::ElectionNotNeeded) } else { Ok(()) }
    }

    /// Returns leaderships to each broker that does not lead more than
    /// `leader.imbalance.per.broker.percentage` of the partitions for which it is the preferred leader.
    pub(super) async fn rebalance_leaders(&mut self) -> Handled {
        self.host.output(Output::ScheduleRebalance(self.host.settings.leader_imbalance_check_interval));
        for broker in self.context.broker_ids() {
            let ids = self.partitions_to_return(broker);
            self.elect(&ids, Strategy::Preferred).await?;
        }
        Ok(())
    }

    fn partitions_to_return(&self, broker: NodeId) -> Vec<TopicPartition> {
        let context = &self.context;
        let mut ids = context.select(|id, partition| {
            partition.assignment.replicas.first() == Some(&broker) && !context.is_being_deleted(&id.topic)
        });
        let tolerated =
            ids.len() * usize::try_from(self.host.settings.leader_imbalance_percentage).unwrap_or(0);
        ids.retain(|id| context.leadership(id).is_some_and(|leadership| leadership.state.leader != broker));
        let is_imbalanced = ids.len() * 100 > tolerated;
        ids.retain(|id| {
            let elect = |current| leaders::elect(context, id, current, Strategy::Preferred);
            is_imbalanced && context.leadership(id).and_then(elect).is_some()
        });
        ids
    }
}
