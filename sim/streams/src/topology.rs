//! Compiles a script to a topology of processors, state stores and topics (`InternalTopologyBuilder`).
//!
//! Differs from ksqlDB: all queries of a script form one application. The result of a stream-stream join is
//! always repartitioned before it is aggregated. Internal topics are named
//! `APPLICATION-RELATION-STEP-repartition` and `...-changelog`.

use std::ops::Range;
use std::sync::Arc;

use crate::expression::Expr;
use crate::format::Codec;
use crate::query::{Grouping, Join, JoinWindow, PullQuery, Query, Script};

/// An index into [`Topology::topics`]. A relation has the same index in its script, and a store is identified
/// by the index of its changelog.
pub type TopicId = usize;
pub(crate) type NodeId = usize;

/// A topic that the topology reads or writes.
#[derive(Debug, Clone, PartialEq)]
pub struct Topic {
    pub name: Arc<str>,
    pub codec: Codec,
    /// Whether only the last record of each key matters.
    pub is_compacted: bool,
    /// Whether the application writes to the topic.
    pub is_written: bool,
    /// An earlier topic whose partition count this topic inherits.
    partitioned_like: Option<TopicId>,
}

/// The operation of one processor. In joins, side 0 is left and side 1 is right.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Processor {
    Source(TopicId),
    Sink(TopicId),
    Filter(Expr),
    Explode(Vec<Expr>),
    Project(Vec<Expr>),
    /// `PARTITION BY`.
    PartitionBy(Vec<Expr>),
    /// The key of a group or of a join.
    SelectKey {
        by: Vec<Expr>,
        keeps_null: bool,
    },
    Materialize {
        store: TopicId,
        is_cached: bool,
    },
    Aggregate {
        store: TopicId,
        grouping: Grouping,
    },
    Suppress {
        store: TopicId,
        grouping: Grouping,
    },
    StreamJoin {
        join: Join,
        within: JoinWindow,
        side: usize,
        stores: [TopicId; 2],
        unmatched: Option<TopicId>,
    },
    Lookup {
        join: Join,
        table: TopicId,
    },
    GlobalLookup(Join),
    TableJoin {
        join: Join,
        side: usize,
        other: TopicId,
    },
    Subscribe {
        by: Expr,
        is_outer: bool,
    },
    Subscribed {
        subscriptions: TopicId,
        table: TopicId,
    },
    Publish {
        subscriptions: TopicId,
    },
    Resolve {
        join: Join,
        table: TopicId,
    },
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Node {
    pub step: Processor,
    pub children: Vec<NodeId>,
}

/// A set of processors that are connected directly or through shared stores, with no topic between them. It
/// has one task per partition.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct SubTopology {
    pub sources: Vec<TopicId>,
    pub stores: Vec<TopicId>,
}

/// The topics in which a query's aggregation can be observed: its input and its store's changelog.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Aggregation {
    /// The topic that the aggregating task reads.
    pub input: TopicId,
    pub store: TopicId,
}

/// The compiled processor topology of a streams application.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Topology {
    pub script: Script,
    pub topics: Vec<Topic>,
    pub subtopologies: Vec<SubTopology>,
    /// The aggregation of each query, if it has one.
    pub aggregations: Vec<Option<Aggregation>>,
    /// For each query on tables, the store of each join's result, or of its source if it has no join.
    pub table_stores: Vec<Vec<TopicId>>,
    /// The repartition topics and changelogs of each query, in the order in which its records pass them.
    pub internal_topics: Vec<Range<TopicId>>,
    /// The tables that every instance reads completely (KIP-99). They belong to no sub-topology.
    pub global_tables: Vec<TopicId>,
    /// The processors, with parents before their children.
    pub(crate) nodes: Vec<Node>,
    /// The pairs of joined topics, which must be co-partitioned.
    pub copartitioned: Vec<[TopicId; 2]>,
}

impl Topology {
    /// Builds the topology of a script for this `application.id`.
    pub fn new(application: &str, script: Script) -> Topology {
        Topology::with_global_tables(application, script, Vec::new())
    }

    /// Builds a topology in which these results of [`Script::global_table`] are global. A join with one needs no
    /// repartitioning, and gives the rows and keys that it gives with any other table.
    pub fn with_global_tables(application: &str, script: Script, global_tables: Vec<TopicId>) -> Topology {
        let mut builder = Builder::default();
        builder.built.global_tables = global_tables;
        builder.built.topics.extend(script.relations.iter().map(|relation| Topic {
            name: relation.topic.as_str().into(),
            codec: Codec::Declared(relation.schema.clone()),
            is_compacted: relation.is_table,
            is_written: false,
            partitioned_like: None,
        }));
        for (n, query) in script.queries.iter().enumerate() {
            let is_first = !builder.built.topics[query.into].is_written;
            let name = format!("{application}-{}", script.relations[query.into].name);
            builder.prefix = if is_first { name } else { format!("{name}-{n}") };
            let first = builder.built.topics.len();
            builder.query(&script, query);
            builder.built.internal_topics.push(first..builder.built.topics.len());
        }
        Topology { script, ..builder.built }
    }

    /// Returns the index of the topic with this name.
    pub fn find(&self, name: &str) -> Option<TopicId> {
        self.topics.iter().position(|topic| *topic.name == *name)
    }

    /// Returns the index of the sub-topology that reads a topic or uses it as a changelog.
    pub fn subtopology_of(&self, topic: TopicId) -> Option<usize> {
        self.subtopologies.iter().position(|subtopology| {
            subtopology.sources.contains(&topic) || subtopology.stores.contains(&topic)
        })
    }

    /// Returns the store from which an instance responds to a pull query.
    ///
    /// # Errors
    ///
    /// Returns why no store has the rows of the query's table.
    pub fn queried_store(&self, pull: &PullQuery) -> Result<TopicId, &'static str> {
        let n = self.script.queries.iter().position(|query| query.into == pull.from);
        let n = n.ok_or("it is not the result of a query")?;
        if self.script.queries[n].grouping.as_ref().is_some_and(|grouping| grouping.is_final) {
            return Err("it has EMIT FINAL, and its store also has the open windows");
        }
        let store = self.aggregations[n].map(|aggregation| aggregation.store);
        store.or(self.table_stores[n].last().copied()).ok_or("it has no store")
    }

    /// Returns the required partition count of each topic, given the counts of the topics that exist.
    ///
    /// # Errors
    ///
    /// Returns the topic that would stop Kafka Streams from running, and the reason: a source topic is
    /// missing, joined topics are not co-partitioned (`CopartitionedTopicsEnforcer`), or an internal topic
    /// has the wrong count (`InternalTopicManager`).
    pub fn partitions(&self, existing: impl Fn(&str) -> Option<u32>) -> Result<Vec<u32>, (TopicId, String)> {
        let mut counts: Vec<u32> = Vec::new();
        for (id, topic) in self.topics.iter().enumerate() {
            let declared = self
                .script
                .relations
                .get(id)
                .and_then(|relation| existing(&relation.topic).or(relation.partitions));
            let count = declared.or(topic.partitioned_like.map(|partitioned_like| counts[partitioned_like]));
            counts.push(count.ok_or_else(|| (id, format!("topic {} does not exist", topic.name)))?);
        }
        for subtopology in &self.subtopologies {
            let tasks = subtopology.tasks(&counts);
            for store in &subtopology.stores {
                counts[*store] = tasks;
            }
        }
        let describe = |id: TopicId| format!("{} ({})", self.topics[id].name, counts[id]);
        if let Some(&[left, right]) =
            self.copartitioned.iter().find(|pair| counts[pair[0]] != counts[pair[1]])
        {
            return Err((
                right,
                format!(
                    "joined topics {} and {} have different partition counts",
                    describe(left),
                    describe(right)
                ),
            ));
        }
        for (id, Topic { name, .. }) in self.topics.iter().enumerate() {
            if let Some(has) = existing(name).filter(|has| *has != counts[id]) {
                return Err((id, format!("topic {name} has {has} partitions, expected {}", counts[id])));
            }
        }
        Ok(counts)
    }
}

impl SubTopology {
    /// Returns the number of tasks, given the partition counts from [`Topology::partitions`].
    pub fn tasks(&self, counts: &[u32]) -> u32 {
        self.sources.iter().map(|source| counts[*source]).max().unwrap_or(0)
    }
}

/// A point in the data flow while building: the processors that emit the records, and the topic whose
/// partitioning they follow.
#[derive(Clone)]
struct Flow {
    nodes: Vec<NodeId>,
    topic: TopicId,
    /// Whether a join has changed the keys since that topic.
    is_rekeyed: bool,
}

#[derive(Default)]
struct Builder {
    built: Topology,
    /// The name prefix of the current query's internal topics.
    prefix: String,
}

impl Builder {
    fn query(&mut self, script: &Script, query: &Query) {
        let is_table = script.relations[query.from].is_table;
        let (mut flow, stores) = if query.joins.is_empty() && is_table {
            let (flow, store) = self.table(query.from, "source");
            (flow, vec![store])
        } else if is_table {
            self.join_tables(query.from, &query.joins)
        } else {
            (self.join_streams(query.from, &query.joins), Vec::new())
        };
        self.built.table_stores.push(stores);
        if let Some(filter) = &query.filter {
            flow = self.then(&flow, Processor::Filter(filter.clone()));
        }
        if let Some(by) = query.new_key.clone() {
            let step = if query.grouping.is_some() {
                Processor::SelectKey { by, keeps_null: false }
            } else {
                Processor::PartitionBy(by)
            };
            flow = self.then(&flow, step);
        }
        let aggregation = query.grouping.as_ref().map(|grouping| {
            if query.new_key.is_some() {
                flow = self.repartition(&flow, "group", flow.topic);
            }
            self.aggregate(&mut flow, grouping)
        });
        self.built.aggregations.push(aggregation);
        if !query.explode.is_empty() {
            flow = self.then(&flow, Processor::Explode(query.explode.clone()));
        }
        flow = self.then(&flow, Processor::Project(query.select.clone()));
        self.then(&flow, Processor::Sink(query.into));
        let sink = &mut self.built.topics[query.into];
        // As in ksqlDB, rounding can give a decimal one digit more than its type has. Differs from ksqlDB: it can still be read.
        if let (false, Codec::Declared(schema)) = (sink.is_written, &mut sink.codec) {
            for column in schema.keys.iter_mut().chain(&mut schema.values) {
                column.kind = column.kind.with_carry_digit();
            }
        }
        sink.is_written = true;
        if sink.partitioned_like.is_none() && query.from < query.into {
            sink.partitioned_like = Some(query.from);
        }
    }

    fn aggregate(&mut self, flow: &mut Flow, grouping: &Grouping) -> Aggregation {
        let store = self.store(flow, "aggregate");
        *flow = self.then(flow, Processor::Aggregate { store, grouping: grouping.clone() });
        if grouping.is_final {
            let store = self.store(flow, "suppress");
            *flow = self.then(flow, Processor::Suppress { store, grouping: grouping.clone() });
        }
        if let Some(having) = &grouping.having {
            *flow = self.then(flow, Processor::Filter(having.clone()));
        }
        Aggregation { input: flow.topic, store }
    }

    /// Builds something whose internal topics have the number of a join in their names, unless it is the first.
    fn of_join<T>(&mut self, n: usize, build: impl FnOnce(&mut Self) -> T) -> T {
        let length = self.prefix.len();
        if n > 0 {
            self.prefix.push_str(&format!("-join{}", n + 1));
        }
        let built = build(self);
        self.prefix.truncate(length);
        built
    }

    fn join_streams(&mut self, from: TopicId, joins: &[Join]) -> Flow {
        let source = self.source(from);
        joins
            .iter()
            .enumerate()
            .fold(source, |left, (n, join)| self.of_join(n, |builder| builder.join_stream(left, join)))
    }

    fn join_stream(&mut self, left: Flow, join: &Join) -> Flow {
        if self.built.global_tables.contains(&join.with) {
            let left = self.with_join_key(left, join, 0);
            return self.then(&left, Processor::GlobalLookup(join.clone()));
        }
        let partitioned_like = if join.on[1].is_none() { join.with } else { left.topic };
        let left = self.keyed(left, join, 0, partitioned_like);
        let Some(within) = join.within else {
            let (right, table) = self.table(join.with, "right");
            self.merge_subtopologies(&left, &right);
            return self.then(&left, Processor::Lookup { join: join.clone(), table });
        };
        let right = self.source(join.with);
        let right = self.keyed(right, join, 1, partitioned_like);
        let stores = [self.store(&left, "left"), self.store(&right, "right")];
        let waits = join.is_outer.contains(&true) && !within.is_eager;
        let unmatched = if waits { Some(self.store(&left, "unmatched")) } else { None };
        let step = |side| Processor::StreamJoin { join: join.clone(), within, side, stores, unmatched };
        self.merge([(&left, step(0)), (&right, step(1))])
    }

    /// Builds one side of a join, repartitioned unless it already is partitioned by its join expression.
    fn keyed(&mut self, flow: Flow, join: &Join, side: usize, partitioned_like: TopicId) -> Flow {
        let flow = self.with_join_key(flow, join, side);
        if flow.is_rekeyed {
            self.repartition(&flow, ["left", "right"][side], partitioned_like)
        } else {
            flow
        }
    }

    fn with_join_key(&mut self, flow: Flow, join: &Join, side: usize) -> Flow {
        let Some(by) = join.on[side].clone() else { return flow };
        let keeps_null = join.is_outer.contains(&true);
        Flow { is_rekeyed: true, ..self.then(&flow, Processor::SelectKey { by: vec![by], keeps_null }) }
    }

    /// Returns the joined flow and the store of each join's result. Only the last result has a cache, for the reason
    /// that a source has none.
    fn join_tables(&mut self, from: TopicId, joins: &[Join]) -> (Flow, Vec<TopicId>) {
        let (mut left, mut store) = self.table(from, "left");
        let mut stores = Vec::new();
        for (n, join) in joins.iter().enumerate() {
            (left, store) =
                self.of_join(n, |builder| builder.join_table(left, store, join, n + 1 == joins.len()));
            stores.push(store);
        }
        (left, stores)
    }

    /// Joins a table, given as its flow and store, with a further one. Returns the result in the same form.
    fn join_table(&mut self, left: Flow, lefts: TopicId, join: &Join, is_cached: bool) -> (Flow, TopicId) {
        let (right, rights) = self.table(join.with, "right");
        let joined = match join.on[0].clone() {
            None => {
                let step = |side, other| Processor::TableJoin { join: join.clone(), side, other };
                self.merge([(&left, step(0, rights)), (&right, step(1, lefts))])
            }
            Some(by) => {
                let requests = self.then(&left, Processor::Subscribe { by, is_outer: join.is_outer[0] });
                let requests = self.repartition(&requests, "subscription", right.topic);
                let subscriptions = self.store(&right, "subscription");
                let responses = self.merge([
                    (&requests, Processor::Subscribed { subscriptions, table: rights }),
                    (&right, Processor::Publish { subscriptions }),
                ]);
                let responses = self.repartition(&responses, "response", left.topic);
                self.merge_subtopologies(&left, &responses);
                self.then(&responses, Processor::Resolve { join: join.clone(), table: lefts })
            }
        };
        let store = self.store(&joined, "join");
        (self.then(&joined, Processor::Materialize { store, is_cached }), store)
    }

    /// Materializes a source topic as a table, and returns its flow and store. Through the store's cache, a join sees
    /// changes that have not yet been forwarded to it, and can emit a result twice (KAFKA-4609).
    fn table(&mut self, topic: TopicId, name: &str) -> (Flow, TopicId) {
        let flow = self.source(topic);
        let store = self.store(&flow, name);
        (self.then(&flow, Processor::Materialize { store, is_cached: true }), store)
    }

    fn source(&mut self, topic: TopicId) -> Flow {
        if let Some(node) = self.built.nodes.iter().position(|node| node.step == Processor::Source(topic)) {
            return Flow { nodes: vec![node], topic, is_rekeyed: false };
        }
        self.built.subtopologies.push(SubTopology { sources: vec![topic], stores: Vec::new() });
        self.then(&Flow { nodes: Vec::new(), topic, is_rekeyed: false }, Processor::Source(topic))
    }

    fn then(&mut self, flow: &Flow, step: Processor) -> Flow {
        let node = self.built.nodes.len();
        self.built.nodes.push(Node { step, children: Vec::new() });
        for parent in &flow.nodes {
            self.built.nodes[*parent].children.push(node);
        }
        Flow { nodes: vec![node], ..*flow }
    }

    fn merge(&mut self, sides: [(&Flow, Processor); 2]) -> Flow {
        self.merge_subtopologies(sides[0].0, sides[1].0);
        let [left, right] = sides.map(|(flow, step)| self.then(flow, step));
        Flow { nodes: [left.nodes, right.nodes].concat(), topic: left.topic, is_rekeyed: false }
    }

    /// Merges the sub-topologies of two flows, so that the same task reads both.
    fn merge_subtopologies(&mut self, left: &Flow, right: &Flow) {
        self.built.copartitioned.push([left.topic, right.topic]);
        let first = self.subtopology(left);
        let second = self.subtopology(right);
        if first != second {
            let removed = self.built.subtopologies.remove(first.max(second));
            let kept = &mut self.built.subtopologies[first.min(second)];
            kept.sources.extend(removed.sources);
            kept.stores.extend(removed.stores);
        }
    }

    fn subtopology(&self, flow: &Flow) -> usize {
        self.built.subtopology_of(flow.topic).expect("every flow begins at a source")
    }

    fn repartition(&mut self, flow: &Flow, name: &str, partitioned_like: TopicId) -> Flow {
        let topic = self.internal(&format!("{name}-repartition"), Codec::Repartition, partitioned_like);
        self.then(flow, Processor::Sink(topic));
        self.source(topic)
    }

    fn store(&mut self, flow: &Flow, name: &str) -> TopicId {
        let store = self.internal(&format!("{name}-changelog"), Codec::Changelog, flow.topic);
        let subtopology = self.subtopology(flow);
        self.built.subtopologies[subtopology].stores.push(store);
        store
    }

    fn internal(&mut self, name: &str, codec: Codec, partitioned_like: TopicId) -> TopicId {
        let name = format!("{}-{name}", self.prefix).into();
        let is_compacted = codec == Codec::Changelog;
        self.built.topics.push(Topic {
            name,
            codec,
            is_compacted,
            is_written: true,
            partitioned_like: Some(partitioned_like),
        });
        self.built.topics.len() - 1
    }
}
