//! A task runs one partition of a sub-topology (`StreamTask`). Each record passes through the processors
//! depth-first.
//!
//! | file | processors |
//! |---|---|
//! | `rows.rs` | projections, new keys and `EXPLODE` |
//! | `aggregate.rs` | unwindowed, hopping-window and session aggregations; suppression for final results |
//! | `accumulate.rs` | how each aggregate changes with a value |
//! | `sliding.rs` | sliding windows |
//! | `join.rs` | joins by key |
//! | `foreign_key.rs` | foreign-key joins |

mod accumulate;
mod aggregate;
mod foreign_key;
mod join;
mod rows;
mod sliding;

use std::collections::BTreeMap;

use self::rows::{explode, group_key, partition_key, project};
use crate::expression::Expr;
use crate::format::Codec;
use crate::query::PullQuery;
use crate::store::Store;
use crate::topology::{Node, NodeId, Processor, TopicId, Topology};
use crate::value::{Millis, Position, Record, Value};

/// The assumed size of a cached row.
///
/// Differs from Kafka: the record cache assumes a fixed size for each row. Kafka measures rows, and has one
/// budget for all stores.
pub const CACHED_ROW_BYTES: u64 = 128;

/// An instance's copy of each global table, with one store for each partition.
pub type GlobalStores = BTreeMap<TopicId, Vec<Store>>;

/// A stream task: the state stores and pending output of one partition of a sub-topology.
#[derive(Debug, Clone, Default)]
pub struct Task {
    /// The state stores by changelog topic. They must be restored before the first record is processed.
    pub stores: BTreeMap<TopicId, Store>,
    /// The records to produce, in order, to changelog, repartition and sink topics. The caller drains them.
    pub output: Vec<(TopicId, Record)>,
    cached_rows: usize,
    /// The stream time of each store's processor: the highest timestamp that it has seen. As in Kafka it is
    /// not in any changelog, so a restarted task treats late records as on time (KAFKA-9368).
    stream_times: BTreeMap<TopicId, Millis>,
    scans: BTreeMap<TopicId, join::UnmatchedScan>,
}

impl Task {
    /// Creates a task with empty stores and this `statestore.cache.max.bytes`.
    pub fn new(cache_bytes: u64) -> Task {
        Task { cached_rows: (cache_bytes / CACHED_ROW_BYTES) as usize, ..Task::default() }
    }

    /// Processes one record from a position in a topic. `now` is the wall-clock time.
    pub fn process(
        &mut self,
        topology: &Topology,
        global_stores: &GlobalStores,
        topic: TopicId,
        position: Position,
        mut record: Record,
        now: Millis,
    ) {
        if let Some(node) = topology.nodes.iter().position(|node| node.step == Processor::Source(topic)) {
            if let Codec::Declared(schema) = &topology.topics[topic].codec {
                record = schema.widen(record, position);
            }
            ProcessorContext { topology, global_stores, task: self, node, now }.process(record);
        }
    }

    /// Flushes the record caches, upstream first. Call this before each commit.
    pub fn flush(&mut self, topology: &Topology, now: Millis) {
        let global_stores = &GlobalStores::new();
        for (node, definition) in topology.nodes.iter().enumerate() {
            if let Processor::Materialize { store, .. } | Processor::Aggregate { store, .. } = definition.step
                && self.stores.contains_key(&store)
            {
                ProcessorContext { topology, global_stores, task: self, node, now }.flush_cache(store);
            }
        }
    }

    /// Evaluates a pull query on the store of its table (KIP-67). The rows of the store pass through the processors
    /// between the store and the table's topic. Returns nothing unless [`Topology::queried_store`] succeeds.
    ///
    /// Differs from ksqlDB: windows beyond their retention are returned too.
    pub fn query(&self, topology: &Topology, pull: &PullQuery) -> Vec<Value> {
        let Ok(store) = topology.queried_store(pull) else { return Vec::new() };
        let writes_store = |node: &Node| matches!(node.step, Processor::Materialize { store: written, .. } | Processor::Aggregate { store: written, .. } if written == store);
        let (Some(rows), Some(node)) =
            (self.stores.get(&store), topology.nodes.iter().position(writes_store))
        else {
            return Vec::new();
        };
        let key = pull.key(&topology.script);
        let mut results = Task::default();
        let rows = rows.rows_from(key.clone().unwrap_or_default().into());
        for row in rows.take_while(|row| key.as_ref().is_none_or(|key| row.key.value == *key)) {
            ProcessorContext {
                topology,
                global_stores: &GlobalStores::new(),
                task: &mut results,
                node,
                now: 0,
            }
            .forward(row);
        }
        pull.evaluate(&topology.script, results.output.into_iter().map(|(_, record)| record))
    }
}

/// The context of one processor while it handles a record (`ProcessorContext`).
struct ProcessorContext<'a> {
    topology: &'a Topology,
    global_stores: &'a GlobalStores,
    task: &'a mut Task,
    node: NodeId,
    now: Millis,
}

impl ProcessorContext<'_> {
    fn process(&mut self, record: Record) {
        let topology = self.topology;
        match &topology.nodes[self.node].step {
            Processor::Source(_) => self.forward(record),
            Processor::Sink(topic) => self.task.output.push((*topic, record)),
            Processor::Filter(condition) => self.filter(condition, record),
            Processor::Explode(array) => {
                for exploded in explode(array, &record) {
                    self.forward(exploded);
                }
            }
            Processor::Project(columns) => {
                let row = project(columns, &record.key, &record.value);
                self.forward(Record::new(record.key, row, record.timestamp));
            }
            Processor::PartitionBy(by) => {
                self.forward(Record { key: partition_key(by, &record.key, &record.value), ..record })
            }
            Processor::SelectKey { by, keeps_null } => self.select_key(by, *keeps_null, record),
            Processor::Materialize { .. } | Processor::Aggregate { .. } if record.key.value.is_null() => {}
            Processor::Materialize { store, is_cached: true } => self.update(*store, record),
            Processor::Materialize { store, is_cached: false } => {
                let old = self.write(*store, record.clone());
                self.forward(Record { old, ..record });
            }
            Processor::Aggregate { store, grouping } => self.aggregate(*store, grouping, &record),
            Processor::Suppress { store, grouping } => self.suppress(*store, grouping, record),
            &Processor::StreamJoin { ref join, within, side, stores, unmatched } => {
                join::StreamJoin { join, within, side, stores, unmatched }.process(self, record);
            }
            Processor::Lookup { join, table } => self.look_up(join, *table, record),
            Processor::GlobalLookup(join) => self.look_up_globally(join, record),
            Processor::TableJoin { join, side, other } => self.join_tables(join, *side, *other, record),
            Processor::Subscribe { by, is_outer } => self.subscribe(by, *is_outer, &record),
            Processor::Subscribed { subscriptions, table } => {
                self.receive_subscription(*subscriptions, *table, &record)
            }
            Processor::Publish { subscriptions } => self.publish(*subscriptions, &record),
            Processor::Resolve { join, table } => self.resolve(join, *table, record),
        }
    }

    fn forward(&mut self, record: Record) {
        let topology = self.topology;
        let global_stores = self.global_stores;
        let now = self.now;
        let children = &topology.nodes[self.node].children;
        for (&node, record) in children.iter().zip(std::iter::repeat_n(record, children.len())) {
            ProcessorContext { topology, global_stores, task: self.task, node, now }.process(record);
        }
    }

    /// Filters a record. A table row that passed before and no longer does is deleted (`KTableFilter`).
    fn filter(&mut self, condition: &Expr, record: Record) {
        let passed = |row: Value| if condition.is_true(&record.key, &row) { row } else { Value::Null };
        let value = passed(record.value);
        let old = passed(record.old);
        if !value.is_null() || !old.is_null() {
            self.forward(Record { value, old, ..record });
        }
    }

    /// Re-keys a record. A table row that changes its group is first removed from the old one
    /// (`KTableRepartitionMap`, KIP-904).
    fn select_key(&mut self, by: &[Expr], keeps_null: bool, mut record: Record) {
        let from = group_key(by, &record.key, &record.old);
        let to = group_key(by, &record.key, &record.value);
        if from != to {
            let old = std::mem::take(&mut record.old);
            if !from.is_null() {
                self.forward(Record { old, ..Record::new(from, Value::Null, record.timestamp) });
            }
        }
        if keeps_null || !to.is_null() {
            self.forward(Record { key: to.into(), ..record });
        }
    }

    fn store(&mut self, store: TopicId) -> &mut Store {
        self.task.stores.entry(store).or_default()
    }

    /// Advances the stream time of a store's processor to at least `timestamp`, and returns it.
    fn advance_stream_time(&mut self, store: TopicId, timestamp: Millis) -> Millis {
        let time = self.task.stream_times.entry(store).or_default();
        *time = timestamp.max(*time);
        *time
    }

    /// Writes to a store and its changelog, and returns the previous row.
    fn write(&mut self, store: TopicId, record: Record) -> Value {
        let old = self.store(store).put(&record);
        self.task.output.push((store, record));
        old
    }

    /// Writes to a store through its cache. The change reaches the changelog and the next processors when the
    /// cache is flushed (KIP-63).
    fn update(&mut self, store: TopicId, mut change: Record) {
        change.old = self.store(store).put(&change);
        if self.task.cached_rows == 0 {
            self.log_and_forward(store, change);
        } else if self.store(store).cache(change) > self.task.cached_rows {
            self.flush_cache(store);
        }
    }

    fn flush_cache(&mut self, store: TopicId) {
        for change in self.store(store).flush_cache() {
            self.log_and_forward(store, change);
        }
    }

    fn log_and_forward(&mut self, store: TopicId, change: Record) {
        self.task.output.push((store, change.clone()));
        self.forward(change);
    }
}
