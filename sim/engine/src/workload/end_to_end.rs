//! Tests workloads against real nodes over a network that only delays, to check that client and broker agree
//! on every field.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::collections::VecMap;
use broker::config::BrokerConfig;
use broker::defects::DefectSet;
use broker::io::{Address, Input};
use broker::time::{Duration, Instant};
use plan::history::{HistoryEvent, Value};

use super::{ConsumeLoad, Gauge, Keys, ProduceLoad, Setup};
use crate::client::bench::{Bench, NodeProgram, address};
use crate::client::{AdminConfig, ConsumerConfig, NewTopic, OffsetReset, ProducerConfig};
use crate::host::Program;

const NODES: i32 = 3;

fn bootstrap() -> Vec<Address> {
    (1..=NODES).map(address).collect()
}

/// Three nodes, one topic of two partitions with three replicas, one producer, one consumer.
fn loaded(producer: ProducerConfig) -> (Bench, Gauge, Gauge) {
    let topic: Arc<str> = Arc::from("orders");
    let ready = Gauge::default();
    let load = Gauge::default();
    let mut programs: Vec<Box<dyn Program>> = Vec::new();
    for id in 1..=NODES {
        let config = BrokerConfig { session_timeout: Duration::from_secs(3), ..BrokerConfig::default() };
        programs.push(Box::new(NodeProgram { id, voters: 1..=NODES, config }));
    }
    let wanted = NewTopic {
        name: topic.clone(),
        partitions: 2,
        replication_factor: 3,
        assignments: VecMap::new(),
        configs: BTreeMap::from([("min.insync.replicas".to_string(), "2".to_string())]),
    };
    programs.push(Box::new(Setup {
        group_configs: Default::default(),
        initial_offsets: Default::default(),
        name: "setup".to_string(),
        bootstrap: bootstrap(),
        config: AdminConfig::default(),
        brokers: NODES as usize,
        topics: vec![wanted],
        gauge: ready.clone(),
    }));
    programs.push(Box::new(ProduceLoad {
        creates_topic: false,
        is_topic_deleted: false,
        partitions: None,
        library: Default::default(),
        name: "p-0".to_string(),
        number: 0,
        bootstrap: bootstrap(),
        config: producer,
        defects: DefectSet::none(),
        topic: topic.clone(),
        interval: Duration::from_millis(10),
        keys: Keys::Uniform { n: 20 },
        key_format: None,
        value_bytes: (8, 100),
        total: None,
        resends: false,
        exit: None,
        transactions: None,
        checkpoint: Default::default(),
        tombstones: None,
        values: None,
        templates: Vec::new(),
        has_text_ids: false,
        timestamps: None,
        start_at: Instant::ZERO,
        gauge: load.clone(),
    }));
    programs.push(Box::new(ConsumeLoad {
        catches_exceptions: false,
        name: "c-0".to_string(),
        bootstrap: bootstrap(),
        config: ConsumerConfig {
            auto_offset_reset: OffsetReset::Earliest,
            allow_auto_create_topics: false,
            ..ConsumerConfig::default()
        },
        defects: DefectSet::none(),
        topic,
        partitions: None,
    }));
    (Bench::new(programs), ready, load)
}

const PRODUCER: usize = NODES as usize + 1;

fn acked(history: &[HistoryEvent]) -> BTreeSet<Value> {
    let values = history.iter().filter_map(|event| match event {
        HistoryEvent::Acked { values, .. } => Some(values.iter().copied()),
        _ => None,
    });
    values.flatten().collect()
}

fn polled(history: &[HistoryEvent]) -> Vec<Value> {
    let records = history.iter().filter_map(|event| match event {
        HistoryEvent::Polled { records, .. } => Some(records.iter().map(|(_, value)| *value)),
        _ => None,
    });
    records.flatten().collect()
}

#[test]
fn acknowledged_records_are_read_exactly_once_across_crashes() {
    let (mut cluster, ready, load) = loaded(ProducerConfig::default());
    cluster.pass(15);
    assert!(ready.is_done(), "topics are there");
    assert!(acked(&cluster.history).len() > 200, "{} acknowledged", acked(&cluster.history).len());
    for node in 0..NODES as usize {
        let before = acked(&cluster.history).len();
        cluster.crash(node);
        cluster.pass(8);
        cluster.boot(node);
        cluster.pass(6);
        assert!(
            acked(&cluster.history).len() > before + 300,
            "acknowledgements go on after node {node} crashed"
        );
    }
    cluster.step(PRODUCER, Input::ShutdownRequested);
    cluster.pass(15);
    assert!(load.is_done(), "the load has drained");
    let acked = acked(&cluster.history);
    let polled = polled(&cluster.history);
    let read: BTreeSet<Value> = polled.iter().copied().collect();
    assert_eq!(read.len(), polled.len(), "idempotence: nothing is read twice");
    assert!(
        acked.is_subset(&read),
        "{} of {} acknowledged were not read",
        acked.difference(&read).count(),
        acked.len()
    );
}
