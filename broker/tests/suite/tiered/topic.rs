//! A tiered topic `t` on brokers 1 and 2. Broker 0 has the controller and the metadata topic.

use kafkasim_broker::config::BrokerConfig;
use kafkasim_broker::ids::{NodeId, Offset, TopicId};
use kafkasim_broker::log::{BatchBuilder, batches};
use kafkasim_broker::tiered::StoreOperation;
use kafkasim_broker::time::Duration;
use kafkasim_broker::wire::messages::*;
use kafkasim_broker::wire::{ApiKey, ErrorCode, Request, Response, StrBytes, versions};

use crate::harness::net::{self, TestCluster};

const CONTROLLER: NodeId = NodeId(0);

/// Sends a request and returns the response of the given API.
macro_rules! call {
    ($topic:expr, $to:expr, $api:ident, $request:expr) => {
        match $topic.cluster.call_in(versions(ApiKey::$api).1, $to, Request::from($request)) {
            Some(Response::$api(response)) => response,
            other => panic!("unexpected response {other:?}"),
        }
    };
}

/// Splits configs of the form `a=1 b=2`.
fn pairs(configs: &str) -> impl Iterator<Item = (&str, &str)> {
    configs.split_whitespace().filter_map(|pair| pair.split_once('='))
}

fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}

fn result(code: i16) -> Result<(), ErrorCode> {
    ErrorCode::try_from_code(code).map_or(Ok(()), Err)
}

pub struct Topic {
    pub cluster: TestCluster,
    id: TopicId,
    /// The broker that gets the requests.
    pub leader: NodeId,
    /// The partition that gets the writes.
    pub partition: i32,
}

impl Topic {
    /// Creates the topic with one partition on broker 1, and writes this many records.
    pub fn new(configs: &str, records: usize) -> Topic {
        let mut topic = Topic::create("", configs, &[&[1]]).expect("the configs are valid");
        topic.write(b'a', records).wait(6);
        topic
    }

    /// Starts the cluster, and creates the topic with these replicas for each partition.
    pub fn create(broker: &str, configs: &str, partitions: &[&[i32]]) -> Result<Topic, ErrorCode> {
        let common = "remote.log.storage.system.enable=true remote.log.manager.task.interval.ms=2000 \
                      log.retention.check.interval.ms=2000 log.segment.bytes=10800 \
                      rlmm.config.remote.log.metadata.topic.num.partitions=2 \
                      rlmm.config.remote.log.metadata.topic.replication.factor=1";
        let values = pairs(common).chain(pairs(broker)).map(|(name, value)| (name.into(), value.into()));
        let cluster = TestCluster::configured(1, 1, &BrokerConfig::from_map(&values.collect()).unwrap());
        let mut topic = Topic { cluster, id: TopicId::nil(), leader: NodeId(1), partition: 0 };
        topic.wait(5).cluster.add_broker();
        topic.cluster.add_broker();
        let assignments = partitions.iter().zip(0..).map(|(replicas, index)| {
            let assignment =
                create_topics_request::CreatableReplicaAssignment::default().with_partition_index(index);
            assignment.with_broker_ids(replicas.iter().copied().map(BrokerId).collect())
        });
        let configs = pairs("remote.storage.enable=true").chain(pairs(configs)).map(|(name, value)| {
            create_topics_request::CreatableTopicConfig::default()
                .with_name(text(name))
                .with_value(Some(text(value)))
        });
        let new = create_topics_request::CreatableTopic::default()
            .with_name(TopicName(text("t")))
            .with_num_partitions(-1)
            .with_replication_factor(-1)
            .with_assignments(assignments.collect())
            .with_configs(configs.collect());
        let created = call!(
            topic.wait(5),
            CONTROLLER,
            CreateTopics,
            CreateTopicsRequest::default().with_topics(vec![new])
        );
        topic.wait(1).id = created.topics[0].topic_id;
        result(created.topics[0].error_code).map(|()| topic)
    }

    pub fn wait(&mut self, seconds: u64) -> &mut Topic {
        self.cluster.run_for(Duration::from_secs(seconds));
        self
    }

    /// Makes exactly these calls to the store fail.
    pub fn fail(&mut self, operations: &[StoreOperation]) -> &mut Topic {
        self.cluster.store.with(|store| store.failing = operations.to_vec());
        self
    }

    /// Sets how long each call to the store takes.
    pub fn delay(&mut self, ms: u64) -> &mut Topic {
        self.cluster.store.with(|store| store.delay = Duration::from_millis(ms));
        self
    }

    /// Writes records that consist of a letter, each in a batch of its own. Ten of them fill a segment.
    pub fn write(&mut self, letter: u8, count: usize) -> &mut Topic {
        for _ in 0..count {
            self.write_at(letter, self.cluster.now().as_unix_ms());
        }
        self
    }

    pub fn write_at(&mut self, letter: u8, timestamp_ms: i64) -> &mut Topic {
        let mut batch = BatchBuilder::new();
        batch.push(timestamp_ms, None, Some(&[letter; 1_000]), &[]);
        let Request::Produce(mut request) = net::produce(self.id, -1, b"") else { unreachable!() };
        let data = &mut request.topic_data[0].partition_data[0];
        data.index = self.partition;
        data.records = Some(batch.build());
        assert_eq!(
            call!(self, self.leader, Produce, *request).responses[0].partition_responses[0].error_code,
            0
        );
        self
    }

    pub fn alter(&mut self, configs: &str) -> Result<(), ErrorCode> {
        use incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
        let configs = pairs(configs).map(|(name, value)| {
            AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)))
        });
        let resource = AlterConfigsResource::default().with_resource_type(2).with_resource_name(text("t"));
        let request = IncrementalAlterConfigsRequest::default()
            .with_resources(vec![resource.with_configs(configs.collect())]);
        result(call!(self, CONTROLLER, IncrementalAlterConfigs, request).responses[0].error_code)
    }

    pub fn reassign(&mut self, replicas: &[i32]) -> &mut Topic {
        self.cluster.call(CONTROLLER, net::reassign("t", replicas));
        self
    }

    /// Makes the first of these replicas the leader.
    pub fn elect(&mut self, replicas: &[i32]) -> &mut Topic {
        call!(
            self.reassign(replicas),
            CONTROLLER,
            ElectLeaders,
            ElectLeadersRequest::default().with_topic_partitions(None)
        );
        self.leader = NodeId(replicas[0]);
        self.wait(1)
    }

    pub fn delete(&mut self) -> &mut Topic {
        let topic = delete_topics_request::DeleteTopicState::default().with_name(None).with_topic_id(self.id);
        let deleted =
            call!(self, CONTROLLER, DeleteTopics, DeleteTopicsRequest::default().with_topics(vec![topic]));
        assert_eq!(deleted.responses[0].error_code, 0);
        self
    }

    pub fn delete_before(&mut self, offset: Offset) -> &mut Topic {
        let partition = delete_records_request::DeleteRecordsPartition::default().with_offset(offset);
        let topic = delete_records_request::DeleteRecordsTopic::default().with_name(TopicName(text("t")));
        call!(
            self,
            self.leader,
            DeleteRecords,
            DeleteRecordsRequest::default().with_topics(vec![topic.with_partitions(vec![partition])])
        );
        self
    }

    pub fn isr_size(&mut self) -> usize {
        call!(self, CONTROLLER, Metadata, net::metadata("t")).topics[0].partitions[0].isr_nodes.len()
    }

    /// Returns the offset that ListOffsets gives for a timestamp.
    pub fn offset(&mut self, timestamp: i64) -> Result<Offset, ErrorCode> {
        let Request::ListOffsets(mut request) = net::list_end_offset("t") else { unreachable!() };
        request.topics[0].partitions[0].timestamp = timestamp;
        let found = &call!(self, self.leader, ListOffsets, *request).topics[0].partitions[0];
        result(found.error_code).map(|()| found.offset)
    }

    /// Returns the log start offset and the local log start offset.
    pub fn starts(&mut self) -> [Offset; 2] {
        [-2, -4].map(|timestamp| self.offset(timestamp).unwrap())
    }

    /// Returns the first offset of each segment in the store.
    pub fn remote(&self) -> Vec<Offset> {
        let start = |key: &String| key.strip_suffix(".log")?.split_once('/')?.1[..20].parse().ok();
        self.cluster.store.with(|store| store.objects.keys().filter_map(start).collect())
    }

    /// Fetches from one offset in each of the first partitions, and returns the letters of each.
    pub fn fetch(&mut self, offsets: &[Offset], max_bytes: i32) -> Vec<Result<String, ErrorCode>> {
        let Request::Fetch(mut request) = net::fetch(self.id, 0) else { unreachable!() };
        let first = request.topics[0].partitions[0].clone();
        let each = offsets
            .iter()
            .zip(0..)
            .map(|(offset, n)| first.clone().with_partition(n).with_fetch_offset(*offset));
        request.topics[0].partitions = each.collect();
        request.max_bytes = max_bytes;
        let letters = |data: &fetch_response::PartitionData| {
            let all = batches(data.records.clone().unwrap_or_default());
            result(data.error_code).map(|()| all.map(|batch| char::from(batch.unwrap().bytes[500])).collect())
        };
        call!(self, self.leader, Fetch, *request).responses[0].partitions.iter().map(letters).collect()
    }

    /// Reads until a fetch returns no records, and describes them like `a0-24 b25-59`, followed by the error if any.
    pub fn read(&mut self, from: Offset) -> String {
        let mut letters = String::new();
        let error = loop {
            match self.fetch(&[from + letters.len() as Offset], i32::MAX).remove(0) {
                Ok(more) if !more.is_empty() => letters += &more,
                end => break end.err().map(|error| format!("{error:?}")),
            }
        };
        let runs = letters.as_bytes().chunk_by(u8::eq).scan(from, |next, run| {
            let first = std::mem::replace(next, *next + run.len() as Offset);
            Some(format!("{}{first}-{}", char::from(run[0]), *next - 1))
        });
        runs.chain(error).collect::<Vec<_>>().join(" ")
    }
}
