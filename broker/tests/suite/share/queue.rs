//! A cluster with the topic `t` and the share group `g`, and the requests that tests send to it.

use std::collections::BTreeMap;

use bytes::Bytes;
use kafkasim_broker::InVersion;
use kafkasim_broker::config::BrokerConfig;
use kafkasim_broker::ids::{NodeId, Offset, TopicId};
use kafkasim_broker::io::{ConnectionId, Listener};
use kafkasim_broker::log::{Batch, BatchBuilder, batches};
use kafkasim_broker::share::{SHARE_STATE_TOPIC, ShareStateRecord};
use kafkasim_broker::testing::{decode_record, text};
use kafkasim_broker::time::Duration;
use kafkasim_broker::wire::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafkasim_broker::wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use kafkasim_broker::wire::messages::{
    BrokerId, CreateTopicsRequest, IncrementalAlterConfigsRequest, TopicName,
};
use kafkasim_broker::wire::share::*;
use kafkasim_broker::wire::{self, ErrorCode, Request, Response};

use crate::conformance::samples::{TIMEOUT, encode, produce_request};
use crate::harness::net::{self, TestCluster};

pub const SECOND: Duration = Duration::from_secs(1);
/// The broker with the controller and the group coordinator.
pub const FIRST: NodeId = NodeId(0);
const GROUP_RESOURCE: i8 = 32;

pub type Configs<'a> = &'a [(&'a str, &'a str)];

/// Sends a request over a new connection and returns the body of its response.
macro_rules! call {
    ($queue:expr, $node:expr, $api:ident, $request:expr) => {
        match $queue.cluster.call($node, $request.into()) {
            Some(kafkasim_broker::wire::Response::$api(response)) => *response,
            other => panic!("expected a response to {}, got {other:?}", stringify!($api)),
        }
    };
}
pub(super) use call;

/// A member's connection and session.
#[derive(Debug, Clone, Copy)]
pub struct Session {
    connection: ConnectionId,
    pub epoch: i32,
}

pub struct Queue {
    pub cluster: TestCluster,
    pub topic: TopicId,
    /// The broker to which members open their next connections.
    pub leader: NodeId,
    sessions: BTreeMap<String, Session>,
}

/// Returns Kafka's name of an error code.
pub fn error_name(code: i16) -> String {
    let name = ErrorCode::try_from_code(code).map_or("None".to_owned(), |error| format!("{error:?}"));
    let words = name
        .chars()
        .flat_map(|c| c.is_uppercase().then_some('_').into_iter().chain([c.to_ascii_uppercase()]));
    words.skip(1).collect()
}

/// Formats a range of offsets as `3-5`, or `3`.
pub fn range(first: Offset, last: Offset) -> String {
    if first == last { first.to_string() } else { format!("{first}-{last}") }
}

/// Formats acquired ranges as `0-4 x1, 7 x2`.
pub fn ranges(acquired: &[AcquiredRecords]) -> String {
    let each = acquired.iter().map(|acquired| {
        format!("{} x{}", range(acquired.first_offset, acquired.last_offset), acquired.delivery_count)
    });
    each.into_iter().collect::<Vec<_>>().join(", ")
}

impl Queue {
    /// Starts three brokers, with `t` and the state topic on the given replicas, and lets the member A join.
    pub fn new(broker: Configs<'_>, group: Configs<'_>, [replicas, state_replicas]: [&[i32]; 2]) -> Queue {
        let values = broker.iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
        let mut cluster = TestCluster::configured(3, 1, &BrokerConfig::from_map(&values).unwrap());
        cluster.run_for(SECOND * 10);
        let mut queue =
            Queue { cluster, topic: TopicId::nil(), leader: NodeId(replicas[0]), sessions: BTreeMap::new() };
        queue.create("__consumer_offsets", &[0], &[]);
        queue.create("__transaction_state", &[0], &[]);
        queue.create(SHARE_STATE_TOPIC, state_replicas, &[("retention.ms", "-1")]);
        queue.topic = queue.create("t", replicas, &[]);
        queue.configure(group);
        queue.heartbeat("A", 0);
        queue.cluster.run_for(SECOND);
        queue
    }

    /// Creates a topic with one partition, and returns its id.
    pub fn create(&mut self, name: &str, replicas: &[i32], configs: Configs<'_>) -> TopicId {
        let assignment = CreatableReplicaAssignment::default()
            .with_broker_ids(replicas.iter().map(|id| BrokerId(*id)).collect());
        let config = |(name, value): &(&str, &str)| {
            CreatableTopicConfig::default().with_name(text(name)).with_value(Some(text(value)))
        };
        let topic = CreatableTopic::default()
            .with_name(TopicName(text(name)))
            .with_num_partitions(-1)
            .with_replication_factor(-1);
        let topic =
            topic.with_assignments(vec![assignment]).with_configs(configs.iter().map(config).collect());
        let created =
            call!(self, FIRST, CreateTopics, CreateTopicsRequest::default().with_topics(vec![topic]));
        self.cluster.run_for(SECOND);
        created.topics[0].topic_id
    }

    /// Sets configs of the group, and returns the name of the error.
    pub fn configure(&mut self, configs: Configs<'_>) -> String {
        let config = |(name, value): &(&str, &str)| {
            AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)))
        };
        let resource =
            AlterConfigsResource::default().with_resource_type(GROUP_RESOURCE).with_resource_name(text("g"));
        let request = IncrementalAlterConfigsRequest::default()
            .with_resources(vec![resource.with_configs(configs.iter().map(config).collect())]);
        let code = call!(self, FIRST, IncrementalAlterConfigs, request).responses[0].error_code;
        self.cluster.run_for(SECOND / 10);
        error_name(code)
    }

    pub fn heartbeat(&mut self, member: &str, member_epoch: i32) -> ShareGroupHeartbeatResponse {
        let group_id = "g".into();
        let member_id = member.into();
        let subscribed_topic_names = Some(vec!["t".into()]);
        let request = ShareGroupHeartbeatRequest {
            group_id,
            member_id,
            member_epoch,
            rack_id: None,
            subscribed_topic_names,
        };
        call!(self, FIRST, ShareGroupHeartbeat, request)
    }

    /// Writes one batch in which the `n`-th record is `kn=vn` and has a header. Returns its base offset.
    pub fn write(&mut self, records: i64, mut batch: BatchBuilder) -> Offset {
        for n in 0..records {
            let key = format!("k{n}");
            let value = format!("v{n}");
            batch.push(
                self.cluster.now().as_unix_ms(),
                Some(key.as_bytes()),
                Some(value.as_bytes()),
                &[(b"own", None)],
            );
        }
        let Request::Produce(request) = produce_request(self.topic, 13, -1, batch.build()) else {
            unreachable!()
        };
        let request = request.with_transactional_id(Some(text("X").into()));
        let written = &call!(self, self.leader, Produce, request).responses[0].partition_responses[0];
        assert_eq!(error_name(written.error_code), "NONE");
        written.base_offset
    }

    /// Returns a member's session, after opening a connection if it has none.
    pub fn session(&mut self, member: &str) -> &mut Session {
        let connect = || Session { connection: self.cluster.dial(self.leader, Listener::Client), epoch: 0 };
        self.sessions.entry(member.to_owned()).or_insert_with(connect)
    }

    pub fn disconnect(&mut self, member: &str) {
        if let Some(session) = self.sessions.remove(member) {
            self.cluster.close(session.connection);
        }
        self.cluster.run_for(SECOND / 100);
    }

    fn exchange(&mut self, member: &str, request: Request) -> Response {
        let connection = self.session(member).connection;
        self.cluster.send(connection, encode(&request, 2));
        let frame = self.cluster.receive(connection, TIMEOUT).expect("a response");
        wire::decode_response(request.api_key(), 2, frame).unwrap().1
    }

    /// Fetches with a batch size of `max_records`. The first request of a session waits longer.
    pub fn fetch_up_to(&mut self, member: &str, max_records: i32, is_record_limit: bool) -> FetchedPartition {
        let epoch = self.session(member).epoch;
        let request = ShareFetchRequest {
            group_id: Some("g".into()),
            member_id: Some(member.into()),
            share_session_epoch: epoch,
            max_wait_ms: if epoch == 0 { 1_500 } else { 500 },
            min_bytes: 1,
            max_bytes: 1 << 20,
            max_records,
            batch_size: max_records,
            share_acquire_mode: InVersion(is_record_limit.into()),
            topics: vec![(self.topic, vec![(0, Vec::new())])],
            ..Default::default()
        };
        let Response::ShareFetch(response) = self.exchange(member, request.into()) else { unreachable!() };
        assert_eq!(error_name(response.error_code), "NONE");
        self.session(member).epoch += 1;
        each_partition(&response.responses).next().map(|(_, partition)| partition.clone()).unwrap_or_default()
    }

    /// Fetches, and returns the acquired ranges as text.
    pub fn fetch(&mut self, member: &str) -> String {
        let fetched = self.fetch_up_to(member, 500, false);
        if fetched.error_code == 0 {
            ranges(&fetched.acquired_records)
        } else {
            error_name(fetched.error_code)
        }
    }

    /// Sends acknowledgements like `ACCEPT 0-2, RELEASE 3`, in the session's epoch or another one. Returns the error's name.
    pub fn acknowledge_in(&mut self, member: &str, epoch: Option<i32>, acknowledgements: &str) -> String {
        let batches: Vec<_> = acknowledgements
            .split(", ")
            .filter_map(|acknowledgement| {
                let (kind, offsets) = acknowledgement.split_once(' ')?;
                let (first, last) = offsets.split_once('-').unwrap_or((offsets, offsets));
                let kind = ["GAP", "ACCEPT", "RELEASE", "REJECT", "RENEW"]
                    .iter()
                    .position(|name| *name == kind)
                    .unwrap();
                Some(AcknowledgementBatch {
                    first_offset: first.parse().unwrap(),
                    last_offset: last.parse().unwrap(),
                    acknowledge_types: vec![kind as i8],
                })
            })
            .collect();
        let share_session_epoch = epoch.unwrap_or(self.session(member).epoch);
        let request = ShareAcknowledgeRequest {
            group_id: Some("g".into()),
            member_id: Some(member.into()),
            share_session_epoch,
            is_renew_ack: InVersion(acknowledgements.contains("RENEW")),
            topics: if batches.is_empty() { Vec::new() } else { vec![(self.topic, vec![(0, batches)])] },
        };
        let Response::ShareAcknowledge(response) = self.exchange(member, request.into()) else {
            unreachable!()
        };
        if response.error_code != 0 {
            return format!("top-level {}", error_name(response.error_code));
        }
        self.session(member).epoch = share_session_epoch + 1;
        error_name(
            each_partition(&response.responses).next().map_or(0, |(_, partition)| partition.error_code),
        )
    }

    pub fn acknowledge(&mut self, member: &str, acknowledgements: &str) -> String {
        self.acknowledge_in(member, None, acknowledgements)
    }

    /// Returns the stored start offset and the lag as text.
    pub fn offsets(&mut self) -> String {
        let request = super::admin::describe_offsets("g", Some("t"));
        let partition =
            &call!(self, FIRST, DescribeShareGroupOffsets, request).groups[0].topics[0].partitions[0];
        let lag = if partition.lag < 0 { "no lag".to_owned() } else { format!("lag {}", partition.lag) };
        format!("start {}, {lag}", partition.start_offset)
    }

    /// Reads all batches of a topic whose leader is the first broker.
    pub fn read(&mut self, topic: &str) -> Vec<Batch> {
        let id = self.cluster.topic_id(FIRST, topic);
        let start = call!(self, FIRST, Fetch, net::fetch(id, 0)).responses[0].partitions[0].log_start_offset;
        let records: Option<Bytes> =
            call!(self, FIRST, Fetch, net::fetch(id, start)).responses[0].partitions[0].records.clone();
        batches(records.unwrap_or_default()).map(Result::unwrap).collect()
    }

    /// Returns the records of the state topic.
    pub fn stored(&mut self) -> Vec<ShareStateRecord> {
        let decoded = |batch: &Batch| {
            batch.map_records(|record| decode_record(record.key.unwrap(), record.value).unwrap().unwrap())
        };
        self.read(SHARE_STATE_TOPIC).iter().filter_map(decoded).flatten().collect()
    }

    /// Describes the records of the dead-letter topic `dlq.t`.
    pub fn dead_letters(&mut self) -> Vec<String> {
        let describe = |batch: &Batch| {
            batch.map_records(|record| {
                let text = |bytes: Option<&[u8]>| {
                    bytes.map_or("null".into(), |bytes| String::from_utf8(bytes.to_vec()).unwrap())
                };
                let headers: Vec<_> = record.headers.iter().map(|(_, value)| text(*value)).collect();
                let [topic, partition, offset, group, count, message] = &headers[..] else {
                    panic!("{headers:?}")
                };
                assert_eq!([topic, partition, group], ["t", "0", "g"]);
                let reason = if message.contains("rejected") { "rejected" } else { "limit reached" };
                format!(
                    "(offset {offset}, count {count}, key {}, value {}, {reason})",
                    text(record.key),
                    text(record.value)
                )
            })
        };
        self.read("dlq.t").iter().filter_map(describe).flatten().collect()
    }
}
