//! Situations that were measured with MirrorMaker 4.3.2, between two clusters of one node each.

mod configs;
mod data;
mod offsets;

use std::ops::Range;

use broker::config::BrokerConfig;
use broker::ids::{Offset, TopicPartition};
use broker::io::Input;
use broker::log::batches;
use broker::time::Duration;
use broker::wire::Request;
use broker::wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use broker::wire::messages::delete_topics_request::DeleteTopicState;
use broker::wire::messages::{DeleteRecordsRequest, DeleteTopicsRequest, TopicName};
use broker::zookeeper_controller::Shared;
use plan::config::{FromConfigMap, MirrorConfig};
use plan::history::{HistoryEvent, MirrorEvent, Value};
use scenarios::model::ConfigMap;

use super::admin::{AdminClient, BACKOFF, To, text};
use super::node::{Client, Context};
use super::{MirrorEndpoint, MirrorLoad, MirrorNode, source_connector};
use crate::client::bench::{Bench, NodeProgram, address};
use crate::client::{
    Consumer, ConsumerConfig, NewRecord, OffsetReset, Producer, ProducerConfig, TransactionStage, records_of,
};
use crate::host::Program;

// The machines: two clusters, two nodes of the flow from A to B, one of the flow back, and the test's client.
const A: usize = 0;
const B: usize = 1;
const NODE: usize = 2;
const SECOND_NODE: usize = 3;
const REVERSE_NODE: usize = 4;
const CLIENT: usize = 5;

const BROKERS: &str = "offsets.topic.num.partitions=1 offsets.topic.replication.factor=1 \
    transaction.state.log.num.partitions=1 transaction.state.log.replication.factor=1 \
    transaction.state.log.min.isr=1 group.initial.rebalance.delay.ms=0 log.cleaner.backoff.ms=1000";
const FLOW: &str = "replication.factor=1 offset-syncs.topic.replication.factor=1 \
    checkpoints.topic.replication.factor=1 heartbeats.topic.replication.factor=1 \
    offset.storage.replication.factor=1 emit.heartbeats.enabled=false sync.group.offsets.enabled=true \
    emit.checkpoints.interval.seconds=2 sync.group.offsets.interval.seconds=2 \
    refresh.topics.interval.seconds=5 refresh.groups.interval.seconds=2 sync.topic.configs.interval.seconds=5";
const EXACTLY_ONCE: &str = "exactly.once.source.support=enabled";

/// Parses `name=value` pairs with spaces between them.
fn map(pairs: &str) -> ConfigMap {
    let pairs = pairs.split_whitespace().map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

fn flow(name: &str, source: usize, config: &MirrorConfig) -> MirrorLoad {
    let [source, target] = [source, 1 - source].map(|site| MirrorEndpoint {
        alias: ["A", "B"][site].to_owned(),
        bootstrap: vec![address(site as i32 + 1)],
        transaction_version: 2,
    });
    MirrorLoad {
        timing: Default::default(),
        name: name.to_owned(),
        source,
        target,
        config: config.clone(),
        joins_late: false,
        node_order: Default::default(),
        defects: Default::default(),
    }
}

/// How a test writes records to `t` on A.
#[derive(Clone, Copy, Default)]
struct Write {
    partition: i32,
    padding: usize,
    age_ms: i64,
    /// The number of different keys; 0 for records without a key.
    keys: u64,
    is_tombstone: bool,
    is_aborted: bool,
}

/// A record that a test has read.
#[derive(Debug, Clone, PartialEq)]
struct Stored {
    id: u64,
    timestamp: i64,
    key: Option<Vec<u8>>,
    value: Option<Vec<u8>>,
}

struct Sites {
    bench: Bench,
    config: MirrorConfig,
}

impl Sites {
    /// Starts both clusters, and creates `t` with one partition on A. No MirrorMaker node runs yet.
    fn new(flow_configs: &str, topic_configs: &str, configs_of_a: &str) -> Sites {
        let config = MirrorConfig::from_config_map(&map(&format!("{FLOW} {flow_configs}"))).unwrap();
        let mut programs: Vec<Box<dyn Program>> = Vec::new();
        for (id, cluster_configs) in [(1, configs_of_a), (2, "")] {
            let config = BrokerConfig::from_map(&map(&format!("{BROKERS} {cluster_configs}"))).unwrap();
            programs.push(Box::new(NodeProgram { id, voters: id..=id, config }));
        }
        for (name, source) in [("mm-0", A), ("mm-1", A), ("back-0", B), ("client", A)] {
            programs.push(Box::new(flow(name, source, &config)));
        }
        let mut sites = Sites { bench: Bench::new(programs), config };
        for machine in NODE..=CLIENT {
            sites.bench.crash(machine);
        }
        sites.pass(3);
        sites.create(topic_configs);
        sites
    }

    /// Returns clusters with a running node that has copied this many records.
    fn mirrored(flow_configs: &str, count: u64) -> Sites {
        let mut sites = Sites::new(flow_configs, "", "");
        sites.start(NODE);
        sites.write(0..count);
        sites
    }

    fn pass(&mut self, seconds: u64) {
        self.bench.pass(seconds);
    }

    fn start(&mut self, node: usize) {
        self.bench.boot(node);
        self.pass(4);
    }

    fn stop(&mut self, node: usize) {
        self.bench.step(node, Input::ShutdownRequested);
        self.pass(1);
        assert!(!self.bench.is_running(node));
    }

    /// Runs a client to its end. `site` is the source of its context.
    fn run<T, F>(&mut self, site: usize, client: impl FnOnce(Context, AdminClient) -> F) -> T
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        let result = Shared::default();
        let machine = MirrorNode::with_main(flow("client", site, &self.config), 1, |context| {
            let work = client(context.clone(), AdminClient::new(&context, &context.source));
            let result = result.clone();
            async move {
                let value = work.await;
                result.with(|result| *result = Some(value));
                context.sleep(BACKOFF).await;
            }
        });
        self.bench.run_to_end(CLIENT, Box::new(machine));
        result.with(Option::take).unwrap()
    }

    fn send(&mut self, site: usize, request: impl Into<Request>) {
        let request: Request = request.into();
        self.run(site, |_, mut admin| async move { admin.call(To::AnyBroker, request, Ok).await }).unwrap();
    }

    fn create(&mut self, configs: &str) {
        let configs = map(configs);
        self.run(A, |_, mut admin| async move { admin.create_topic("t", 1, 1, configs).await }).unwrap();
    }

    fn delete(&mut self) {
        let topic = DeleteTopicState::default().with_name(Some(TopicName(text("t"))));
        self.send(A, DeleteTopicsRequest::default().with_timeout_ms(5_000).with_topics(vec![topic]));
    }

    fn add_partitions(&mut self, count: i32) {
        self.run(
            A,
            |_, mut admin| async move { source_connector::add_partitions(&mut admin, "t", count).await },
        )
        .unwrap();
    }

    fn delete_records(&mut self, topic: &str, before: Offset) {
        let partition = DeleteRecordsPartition::default().with_offset(before);
        let topic =
            DeleteRecordsTopic::default().with_name(TopicName(text(topic))).with_partitions(vec![partition]);
        self.send(A, DeleteRecordsRequest::default().with_timeout_ms(5_000).with_topics(vec![topic]));
    }

    fn alter(&mut self, site: usize, topic: &str, configs: &str) {
        let topic = topic.to_owned();
        let set = map(configs);
        self.run(site, |_, mut admin| async move {
            source_connector::alter_configs(&mut admin, topic, &set, &[]).await
        })
        .unwrap();
    }

    /// Returns the configs that are set on a topic itself.
    fn overrides(&mut self, site: usize, topic: &'static str) -> ConfigMap {
        let all = self.run(site, |_, mut admin| async move {
            source_connector::describe_configs(&mut admin, topic).await
        });
        all.unwrap()
            .into_iter()
            .filter(|(.., source)| *source == 1)
            .map(|(name, value, _)| (name, value))
            .collect()
    }

    fn end(&mut self, site: usize, topic: &str) -> Offset {
        let partition = TopicPartition::new(topic, 0);
        self.run(site, |_, mut admin| async move { admin.end_offset(&partition).await }).unwrap()
    }

    /// Commits an offset of `t` on A, or of its copy on B.
    fn commit(&mut self, site: usize, group: &str, offset: Offset) {
        let group = group.to_owned();
        let offsets = [(TopicPartition::new(["t", "A.t"][site], 0), offset)];
        self.run(site, |_, mut admin| async move { admin.commit_offsets(&group, &offsets).await }).unwrap();
    }

    fn committed(&mut self, site: usize, group: &str) -> Option<Offset> {
        let group = group.to_owned();
        let all = self.run(site, |_, mut admin| async move { admin.committed_offsets(&group).await });
        all.unwrap().into_values().next()
    }

    /// Commits an offset on A, and returns the group's offset on B after a refresh and a sync.
    fn translate(&mut self, group: &str, offset: Offset) -> Option<Offset> {
        self.commit(A, group, offset);
        self.pass(7);
        self.committed(B, group)
    }

    fn write(&mut self, ids: Range<u64>) {
        self.write_with(ids, Write::default());
    }

    /// Writes records in batches of 100.
    fn write_with(&mut self, ids: Range<u64>, how: Write) {
        self.run(A, |context, _| write(context, ids, how));
        self.pass(1);
    }

    fn read(&mut self, site: usize, topic: &str, partition: i32, is_read_committed: bool) -> Vec<Stored> {
        let partition = TopicPartition::new(topic, partition);
        self.run(site, |context, _| read(context, partition, is_read_committed))
    }

    /// Returns the committed records of a partition of the copy, as the first and last id of each run.
    fn copy(&mut self, partition: i32) -> Vec<(u64, u64)> {
        let records = self.read(B, "A.t", partition, true);
        records
            .chunk_by(|record, next| record.id + 1 == next.id)
            .map(|run| (run[0].id, run[run.len() - 1].id))
            .collect()
    }

    fn events(&self) -> impl Iterator<Item = &MirrorEvent> {
        self.bench.history.iter().map(|event| match event {
            HistoryEvent::Mirror(event) => event,
            other => panic!("a node has reported {other:?}"),
        })
    }

    fn failures(&self) -> Vec<&str> {
        self.events()
            .filter_map(|event| match event {
                MirrorEvent::TaskStopped { error, .. } => Some(error.as_ref()?.text.as_str()),
                _ => None,
            })
            .collect()
    }

    fn checkpoints(&self) -> Vec<(Offset, Offset)> {
        self.events()
            .filter_map(|event| match event {
                MirrorEvent::Checkpointed { upstream, downstream, .. } => Some((*upstream, *downstream)),
                _ => None,
            })
            .collect()
    }
}

/// Waits until a producer knows `t` and has nothing in progress.
async fn settle(context: &Context, producer: &mut Client<Producer>) {
    producer.call(Producer::pump);
    while !producer.inner.is_idle()
        || producer.inner.partition_count("t").is_none()
        || matches!(
            producer.inner.transaction(),
            Some(TransactionStage::Starting | TransactionStage::Aborting)
        )
    {
        context.wait(producer.inner.next_deadline()).await;
        producer.handle_input(Producer::next_deadline, Producer::step);
    }
}

async fn write(context: Context, ids: Range<u64>, how: Write) {
    let config =
        ProducerConfig { max_request_size: 1 << 22, linger: Duration::from_millis(20), ..Default::default() };
    let mut producer = context.producer(&context.source, config, how.is_aborted.then_some("x"));
    let topic = "t".into();
    producer.inner.add_topic(&topic);
    settle(&context, &mut producer).await;
    producer.call(|producer, _, out| producer.begin(out));
    for id in ids {
        let key = id.checked_rem(how.keys).map(u64::to_be_bytes);
        let value = [&id.to_be_bytes()[..], &vec![0; how.padding]].concat();
        let key = key.as_ref().map(|key| &key[..]);
        let value = (!how.is_tombstone).then_some(&value[..]);
        producer.call(|producer, now, out| {
            let record = NewRecord {
                id: Value(id),
                timestamp_ms: now.as_unix_ms() - how.age_ms,
                key,
                value,
                headers: None,
            };
            producer.send_to_partition(now, &topic, Some(how.partition), record, out).unwrap();
        });
        if id % 100 == 99 {
            settle(&context, &mut producer).await;
        }
    }
    settle(&context, &mut producer).await;
    producer.call(Producer::abort);
    settle(&context, &mut producer).await;
}

async fn read(context: Context, from: TopicPartition, is_read_committed: bool) -> Vec<Stored> {
    let config = ConsumerConfig {
        auto_offset_reset: OffsetReset::Earliest,
        is_read_committed,
        allow_auto_create_topics: false,
        ..Default::default()
    };
    let mut consumer = context.consumer(&context.source, config, from.topic);
    let mut all = Vec::new();
    consumer.call(|consumer, _, out| consumer.assign(from.partition, None, out));
    while !consumer.inner.is_at_end(from.partition) {
        consumer.call(Consumer::fetch);
        context.wait(consumer.inner.next_deadline()).await;
        consumer.handle_input(Consumer::next_deadline, Consumer::step);
        for polled in consumer.call(|consumer, now, out| consumer.poll(usize::MAX, now, out)) {
            let mut delivered = records_of(&polled, &consumer.out.history).peekable();
            for batch in batches(polled.batches.clone()).flatten() {
                all.extend(batch.records().flatten().filter_map(|record| {
                    let (_, Value(id)) = *delivered.next_if(|(offset, _)| *offset == record.offset)?;
                    Some(Stored {
                        id,
                        timestamp: record.timestamp,
                        key: record.key.map(Vec::from),
                        value: record.value.map(Vec::from),
                    })
                }));
            }
        }
        consumer.out.history.clear();
    }
    all
}
