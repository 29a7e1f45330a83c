//! Transactional offset commits: TxnOffsetCommit, and the offsets that are pending until the transaction
//! marker is written (OFF-3, KIP-98, KIP-447).
//!
//! Differs from Kafka: if a TxnOffsetCommit has both oversized metadata and a stale epoch, the oversized
//! metadata is reported.

use std::sync::Arc;

use super::context::CoordinatorContext;
use super::groups::{Groups, PendingOperation};
use super::offsets::accept_offsets;
use super::record::{CommittedOffset, GroupRecord};
use crate::collections::VecMap;
use crate::coordinator::WriteBatch;
use crate::ids::ProducerId;
use crate::rpc::ReplyTo;
use crate::wire::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use crate::wire::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use crate::wire::messages::{
    OffsetCommitRequest, OffsetCommitResponse, TxnOffsetCommitRequest, TxnOffsetCommitResponse,
};
use crate::wire::{ErrorCode, NO_ERROR, Response};

/// Group, topic and partition of an offset.
type OffsetKey = (Arc<str>, Arc<str>, i32);

/// The offsets committed in transactions that are still open.
#[derive(Debug, Default, Clone)]
pub struct PendingOffsets {
    /// The pending offsets by producer. `None` marks one that a later non-transactional commit has
    /// superseded.
    by_producer: VecMap<ProducerId, VecMap<OffsetKey, Option<CommittedOffset>>>,
}

impl PendingOffsets {
    /// Adds an offset to a producer's open transaction.
    pub(super) fn add(&mut self, producer: ProducerId, record: &GroupRecord) {
        if let GroupRecord::Offset { group, topic, partition, value: Some(value) } = record {
            let offsets = self.by_producer.entry(producer).or_default();
            offsets.insert((group.clone(), topic.clone(), *partition), Some(value.clone()));
        }
    }

    /// Marks a partition's pending offsets as superseded by a non-transactional commit.
    pub(super) fn supersede(&mut self, group: &Arc<str>, topic: &Arc<str>, partition: i32) {
        if self.by_producer.is_empty() {
            return;
        }
        let key = (group.clone(), topic.clone(), partition);
        for offset in self.by_producer.values_mut().filter_map(|offsets| offsets.get_mut(&key)) {
            *offset = None;
        }
    }

    /// Removes and returns a producer's pending offsets when its transaction ends.
    pub(super) fn take(&mut self, producer: ProducerId) -> impl Iterator<Item = GroupRecord> + use<> {
        let offsets = self.by_producer.remove(&producer).unwrap_or_default();
        offsets.into_iter().filter_map(|((group, topic, partition), value)| {
            value.map(|value| GroupRecord::Offset { group, topic, partition, value: Some(value) })
        })
    }

    /// Returns whether an open transaction has a pending offset for this group and partition.
    pub fn has(&self, group: &str, topic: &str, partition: i32) -> bool {
        !self.by_producer.is_empty() && {
            let key = (Arc::from(group), Arc::from(topic), partition);
            self.by_producer.values().any(|offsets| offsets.contains_key(&key))
        }
    }

    /// Returns whether an open transaction has any pending offset for this group.
    pub(super) fn has_any(&self, group: &str) -> bool {
        self.groups().any(|id| **id == *group)
    }

    /// Returns the group of each pending offset.
    pub(super) fn groups(&self) -> impl Iterator<Item = &Arc<str>> {
        self.by_producer.values().flat_map(|offsets| offsets.keys()).map(|(group, ..)| group)
    }
}

/// Sets `error` on every partition of a TxnOffsetCommit response that does not already have an error.
fn commit_failed(response: Response, error: ErrorCode) -> Response {
    let Response::TxnOffsetCommit(mut response) = response else { return response };
    for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        if partition.error_code == NO_ERROR {
            partition.error_code = error.code();
        }
    }
    Response::TxnOffsetCommit(response)
}

/// Handles TxnOffsetCommit. The offsets take effect when the transaction's commit marker is written. If the
/// request names a member, it is fenced as in OffsetCommit (KIP-447). `verified` is the result of the
/// transaction coordinator's verification (KIP-890).
pub(super) fn commit_offsets_in_transaction(
    groups: &mut Groups,
    to: ReplyTo,
    request: &TxnOffsetCommitRequest,
    verified: Result<(), ErrorCode>,
    context: &mut CoordinatorContext<'_>,
) {
    let (checked, accepted) =
        accept_offsets(groups, &as_plain(request), to.api_version, Some(verified), context);
    let response: Response = as_transactional(checked).into();
    let Some((partition, records)) = accepted else { return context.out.reply(to, response) };
    let transaction = Some((request.producer_id.0, request.producer_epoch));
    let operation = PendingOperation::Client { to, response, on_error: commit_failed };
    groups.write(partition, WriteBatch { records, transaction }, operation, context);
}

fn as_plain(request: &TxnOffsetCommitRequest) -> OffsetCommitRequest {
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            OffsetCommitRequestPartition::default()
                .with_partition_index(partition.partition_index)
                .with_committed_offset(partition.committed_offset)
                .with_committed_leader_epoch(partition.committed_leader_epoch)
                .with_committed_metadata(partition.committed_metadata.clone())
        });
        OffsetCommitRequestTopic::default()
            .with_name(topic.name.clone())
            .with_partitions(partitions.collect())
    });
    OffsetCommitRequest::default()
        .with_group_id(request.group_id.clone())
        .with_generation_id_or_member_epoch(request.generation_id_or_member_epoch)
        .with_member_id(request.member_id.clone())
        .with_group_instance_id(request.group_instance_id.clone())
        .with_topics(topics.collect())
}

fn as_transactional(response: OffsetCommitResponse) -> TxnOffsetCommitResponse {
    let topics = response.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|partition| {
            TxnOffsetCommitResponsePartition::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(partition.error_code)
        });
        TxnOffsetCommitResponseTopic::default().with_name(topic.name).with_partitions(partitions.collect())
    });
    TxnOffsetCommitResponse::default().with_topics(topics.collect())
}

#[cfg(test)]
mod tests {
    use super::super::tests::Harness;
    use super::*;
    use crate::defects::{Defect, DefectSet};
    use crate::testing::text;
    use crate::wire::ApiKey;
    use crate::wire::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopics};
    use crate::wire::messages::txn_offset_commit_request::{
        TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
    };
    use crate::wire::messages::{GroupId, OffsetFetchRequest, TopicName};

    const PRODUCER: i64 = 7;

    /// Creates a harness in which offset 5 is committed and a member of this generation has committed offset
    /// 9 in an open transaction.
    fn harness(defects: DefectSet, generation: i32) -> Harness {
        let mut harness = Harness::with(defects);
        harness.commit("g", 0, 5, -1);
        harness.set_leadership(Some(1));
        harness.responses.clear();
        let partition =
            TxnOffsetCommitRequestPartition::default().with_partition_index(0).with_committed_offset(9);
        let topic = TxnOffsetCommitRequestTopic::default()
            .with_name(TopicName(text("orders")))
            .with_partitions(vec![partition]);
        let request = TxnOffsetCommitRequest::default()
            .with_group_id(GroupId(text("g")))
            .with_producer_id(PRODUCER.into())
            .with_generation_id_or_member_epoch(generation)
            .with_topics(vec![topic]);
        let to = harness.to(ApiKey::TxnOffsetCommit, 3);
        harness.call(|groups, context| groups.commit_offsets_in_transaction(to, &request, Ok(()), context));
        harness.set_leadership(Some(1));
        harness
    }

    fn committed_in_transaction(harness: &mut Harness) -> i16 {
        let Some(Response::TxnOffsetCommit(response)) = harness.responses.pop() else {
            panic!("no response")
        };
        response.topics[0].partitions[0].error_code
    }

    /// Returns the offset or error code that OffsetFetch returns for the partition.
    fn offset(harness: &mut Harness, require_stable: bool) -> Result<i64, i16> {
        let topic = OffsetFetchRequestTopics::default()
            .with_name(TopicName(text("orders")))
            .with_partition_indexes(vec![0]);
        let requested = OffsetFetchRequestGroup::default()
            .with_group_id(GroupId(text("g")))
            .with_topics(Some(vec![topic]));
        let request = OffsetFetchRequest::default().with_groups(vec![requested]);
        let response = harness.fetch(request.with_require_stable(require_stable));
        let partition = &response.groups[0].topics[0].partitions[0];
        if partition.error_code == NO_ERROR {
            Ok(partition.committed_offset)
        } else {
            Err(partition.error_code)
        }
    }

    const UNSTABLE: Result<i64, i16> = Err(88);

    #[test]
    fn off_3_offsets_take_effect_when_their_transaction_commits() {
        for (is_commit, wanted) in [(true, 9), (false, 5)] {
            let mut harness = harness(DefectSet::none(), -1);
            assert_eq!(committed_in_transaction(&mut harness), NO_ERROR);
            assert_eq!((offset(&mut harness, false), offset(&mut harness, true)), (Ok(5), UNSTABLE));
            harness.end_transaction("g", PRODUCER, is_commit);
            harness.set_leadership(Some(1));
            assert_eq!(offset(&mut harness, true), Ok(wanted));
            harness.set_leadership(Some(2));
            assert_eq!(offset(&mut harness, true), Ok(wanted), "the next coordinator loads the same offset");
        }
    }

    #[test]
    fn off_3_pending_offsets_survive_a_coordinator_change() {
        let mut harness = harness(DefectSet::none(), -1);
        harness.set_leadership(Some(2));
        assert_eq!(offset(&mut harness, true), UNSTABLE);
        harness.end_transaction("g", PRODUCER, true);
        harness.set_leadership(Some(3));
        assert_eq!(offset(&mut harness, true), Ok(9));
    }

    #[test]
    fn a_later_non_transactional_commit_wins() {
        let mut harness = harness(DefectSet::none(), -1);
        harness.commit("g", 0, 12, -1);
        harness.end_transaction("g", PRODUCER, true);
        harness.set_leadership(Some(1));
        assert_eq!(offset(&mut harness, true), Ok(12));
    }

    #[test]
    fn g06_members_are_fenced_within_transactions_too() {
        let mut right = harness(DefectSet::none(), 3);
        assert_eq!(committed_in_transaction(&mut right), ErrorCode::UnknownMemberId.code());
        assert_eq!(offset(&mut right, true), Ok(5));
        let mut wrong = harness(DefectSet::of([Defect::TxnCommitWithoutFencing]), 3);
        assert_eq!(committed_in_transaction(&mut wrong), NO_ERROR);
    }

    #[test]
    fn g07_a_stale_offset_is_returned_while_a_transaction_is_pending() {
        let mut harness = harness(DefectSet::of([Defect::OffsetFetchUnstable]), -1);
        assert_eq!(offset(&mut harness, true), Ok(5));
    }
}
