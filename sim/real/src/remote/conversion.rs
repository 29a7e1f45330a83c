//! Converts between the newest message versions and those of older brokers.
//!
//! Most older versions only lack fields, which the codec omits. The messages here changed shape: topics have
//! ids (KIP-516), and coordinators and offsets are requested in batches (KIP-699, KIP-709).

use std::mem::take;

use broker::ids::TopicId;
use broker::wire::messages::find_coordinator_response::Coordinator;
use broker::wire::messages::offset_fetch_request::OffsetFetchRequestTopic;
use broker::wire::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartitions, OffsetFetchResponseTopics,
};
use broker::wire::messages::{FindCoordinatorResponse, GroupId, OffsetFetchResponse, TopicName};
use broker::wire::{Request, Response, StrBytes};

/// The first version of Produce and Fetch that uses topic ids.
const TOPIC_IDS_SINCE: i16 = 13;
const COORDINATOR_BATCHES_SINCE: i16 = 4;
const OFFSET_BATCHES_SINCE: i16 = 8;

/// A converter between message versions.
#[derive(Debug, Default)]
pub struct VersionConverter {
    /// The name and id of every topic that is written or read.
    pub topics: Vec<(TopicName, TopicId)>,
}

impl VersionConverter {
    /// Down-converts a request to `version`. Returns the coordinator key or group id that the old response
    /// omits, for [`VersionConverter::up_convert`].
    pub fn down_convert(&self, request: &mut Request, version: i16) -> StrBytes {
        match request {
            Request::Produce(produce) if version < TOPIC_IDS_SINCE => {
                for topic in &mut produce.topic_data {
                    self.resolve_topic(&mut topic.name, &mut topic.topic_id);
                }
            }
            Request::Fetch(fetch) if version < TOPIC_IDS_SINCE => {
                for topic in &mut fetch.topics {
                    self.resolve_topic(&mut topic.topic, &mut topic.topic_id);
                }
                for topic in &mut fetch.forgotten_topics_data {
                    self.resolve_topic(&mut topic.topic, &mut topic.topic_id);
                }
                let partitions = fetch.topics.iter_mut().flat_map(|topic| &mut topic.partitions);
                if version < 12 {
                    for partition in partitions {
                        partition.last_fetched_epoch = -1;
                    }
                }
            }
            Request::DeleteTopics(delete) if version < 6 => {
                delete.topic_names = delete.topics.drain(..).filter_map(|topic| topic.name).collect();
            }
            Request::FindCoordinator(find) if version < COORDINATOR_BATCHES_SINCE => {
                find.key = find.coordinator_keys.pop().unwrap_or_default();
                return find.key.clone();
            }
            Request::OffsetFetch(fetch) if version < OFFSET_BATCHES_SINCE => {
                let group = fetch.groups.pop().unwrap_or_default();
                let old = |name, partitions| {
                    OffsetFetchRequestTopic::default().with_name(name).with_partition_indexes(partitions)
                };
                fetch.topics = group.topics.map(|all| {
                    all.into_iter().map(|topic| old(topic.name, topic.partition_indexes)).collect()
                });
                fetch.group_id = group.group_id;
                return fetch.group_id.0.clone();
            }
            _ => {}
        }
        StrBytes::default()
    }

    /// Up-converts a response from `version` to the newest version.
    pub fn up_convert(&self, response: &mut Response, version: i16, subject: StrBytes) {
        match response {
            Response::Produce(produce) => {
                for topic in &mut produce.responses {
                    self.resolve_topic(&mut topic.name, &mut topic.topic_id);
                }
            }
            Response::Fetch(fetch) => {
                for topic in &mut fetch.responses {
                    self.resolve_topic(&mut topic.topic, &mut topic.topic_id);
                }
            }
            Response::Metadata(metadata) => {
                for topic in metadata.topics.iter_mut().filter(|topic| topic.topic_id.is_nil()) {
                    let hash = blake3::hash(super::name_of(topic).as_bytes());
                    topic.topic_id = TopicId::from_bytes(std::array::from_fn(|at| hash.as_bytes()[at]));
                }
            }
            Response::FindCoordinator(found) if version < COORDINATOR_BATCHES_SINCE => {
                let FindCoordinatorResponse { error_code, node_id, host, port, .. } = take(&mut **found);
                let coordinator = Coordinator::default().with_key(subject).with_error_code(error_code);
                found.coordinators = vec![coordinator.with_node_id(node_id).with_host(host).with_port(port)];
            }
            Response::OffsetFetch(fetched) if version < OFFSET_BATCHES_SINCE => {
                fetched.groups = vec![as_group(take(fetched)).with_group_id(GroupId(subject))];
            }
            _ => {}
        }
    }

    /// Fills in a topic's name from its id, or its id from its name.
    fn resolve_topic(&self, name: &mut TopicName, id: &mut TopicId) {
        if let Some(topic) = self.topics.iter().find(|entry| entry.0 == *name || entry.1 == *id) {
            (*name, *id) = topic.clone();
        }
    }
}

fn as_group(old: OffsetFetchResponse) -> OffsetFetchResponseGroup {
    let topics = old.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.into_iter().map(|old| {
            OffsetFetchResponsePartitions::default()
                .with_partition_index(old.partition_index)
                .with_committed_offset(old.committed_offset)
                .with_committed_leader_epoch(old.committed_leader_epoch)
                .with_error_code(old.error_code)
        });
        OffsetFetchResponseTopics::default().with_name(topic.name).with_partitions(partitions.collect())
    });
    OffsetFetchResponseGroup::default().with_error_code(old.error_code).with_topics(topics.collect())
}

#[cfg(test)]
mod tests {
    use broker::wire::messages::fetch_request::{FetchPartition, FetchTopic};
    use broker::wire::messages::fetch_response::FetchableTopicResponse;
    use broker::wire::messages::{FetchRequest, FetchResponse, FindCoordinatorRequest};
    use broker::wire::{decode_request, decode_response, encode_request, encode_response, sent_version};

    use super::*;
    use crate::remote::text;

    const ID: TopicId = TopicId::from_u128(7);

    /// Returns the request as an old broker receives it, and the response as the client receives it.
    fn round_trip(version: i16, mut request: Request, mut response: Response) -> (Request, Response) {
        let converter = VersionConverter { topics: vec![(TopicName(text("t")), ID)] };
        let subject = converter.down_convert(&mut request, version);
        converter.up_convert(&mut response, version, subject);
        let api = request.api_key();
        let sent = encode_request(&request, version, 0, &text("c")).unwrap();
        let newest = sent_version(api);
        (
            decode_request(sent).unwrap().1,
            decode_response(api, newest, encode_response(&response, newest, 0).unwrap()).unwrap().1,
        )
    }

    #[test]
    fn old_versions_use_topic_names_and_responses_regain_topic_ids() {
        let partitions = vec![FetchPartition::default().with_last_fetched_epoch(3)];
        let sent = FetchRequest::default()
            .with_topics(vec![FetchTopic::default().with_topic_id(ID).with_partitions(partitions)]);
        let received = FetchResponse::default()
            .with_responses(vec![FetchableTopicResponse::default().with_topic(TopicName(text("t")))]);
        let (Request::Fetch(sent), Response::Fetch(received)) = round_trip(11, sent.into(), received.into())
        else {
            panic!()
        };
        assert_eq!((sent.topics[0].topic.as_str(), received.responses[0].topic_id), ("t", ID));
    }

    #[test]
    fn old_find_coordinator_versions_use_a_single_key() {
        let sent = FindCoordinatorRequest::default().with_coordinator_keys(vec![text("g")]);
        let both = round_trip(3, sent.into(), FindCoordinatorResponse::default().with_port(9).into());
        let (Request::FindCoordinator(sent), Response::FindCoordinator(received)) = both else { panic!() };
        assert_eq!(
            (&*sent.key, &*received.coordinators[0].key, received.coordinators[0].port),
            ("g", "g", 9)
        );
    }
}
