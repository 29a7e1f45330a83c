//! Sample requests of the APIs of share groups. Their behaviour is tested in `share/`.

use kafkasim_broker::InVersion;
use kafkasim_broker::ids::TopicId;
use kafkasim_broker::wire::share::*;
use kafkasim_broker::wire::{ApiKey, Request};

use super::samples::TOPIC;
use crate::share::admin;

/// Returns a well-formed request of this API, for partition 0 of a topic.
pub fn sample(api_key: ApiKey, topic: TopicId) -> Request {
    let group_id = std::sync::Arc::<str>::from("workers");
    let partition = 0;
    let group = Some(group_id.clone());
    let member_id = Some("m".into());
    let accepted = AcknowledgementBatch {
        first_offset: 0,
        last_offset: 1,
        acknowledge_types: vec![acknowledge_type::ACCEPT],
    };
    match api_key {
        ApiKey::ShareGroupHeartbeat => {
            let subscribed_topic_names = Some(vec![TOPIC.into()]);
            ShareGroupHeartbeatRequest {
                group_id,
                member_id: "m".into(),
                subscribed_topic_names,
                ..Default::default()
            }
            .into()
        }
        ApiKey::ShareGroupDescribe => admin::describe(&group_id).into(),
        ApiKey::ShareFetch => {
            let topics = by_topic([(topic, (partition, Vec::new()))]);
            ShareFetchRequest { group_id: group, member_id, topics, max_records: 1, ..Default::default() }
                .into()
        }
        ApiKey::ShareAcknowledge => {
            let topics = by_topic([(topic, (partition, vec![accepted]))]);
            ShareAcknowledgeRequest { group_id: group, member_id, topics, ..Default::default() }.into()
        }
        ApiKey::DescribeShareGroupOffsets => admin::describe_offsets(&group_id, None).into(),
        ApiKey::AlterShareGroupOffsets => admin::alter_offset(&group_id, TOPIC, partition, 0).into(),
        ApiKey::DeleteShareGroupOffsets => admin::delete_offsets(&group_id, TOPIC).into(),
        ApiKey::InitializeShareGroupState => {
            let topics =
                by_topic([(topic, InitializedPartition { partition, state_epoch: 1, start_offset: 0 })]);
            InitializeShareGroupStateRequest { group_id, topics }.into()
        }
        ApiKey::ReadShareGroupState => {
            ReadShareGroupStateRequest { group_id, topics: by_topic([(topic, (partition, 0))]) }.into()
        }
        ApiKey::WriteShareGroupState => {
            let state_batches = vec![StateBatch {
                first_offset: 0,
                last_offset: 1,
                state: RecordState::Archived,
                delivery_count: 1,
            }];
            let complete_count = InVersion::default();
            let entry = WrittenPartition {
                partition,
                state_epoch: 1,
                leader_epoch: 0,
                start_offset: 0,
                complete_count,
                state_batches,
            };
            WriteShareGroupStateRequest { group_id, topics: by_topic([(topic, entry)]) }.into()
        }
        ApiKey::DeleteShareGroupState => DeleteShareGroupStateRequest {
            group_id,
            topics: by_topic([(topic, DeletedPartition { partition })]),
        }
        .into(),
        ApiKey::ReadShareGroupStateSummary => {
            ReadShareGroupStateSummaryRequest { group_id, topics: by_topic([(topic, (partition, 0))]) }.into()
        }
        other => panic!("{other:?} is not about share groups"),
    }
}
