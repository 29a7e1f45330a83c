//! Which records a result is computed from.
//!
//! Every record that an application writes has the timestamp of one of its input records. So timestamps link a result
//! to its input, and to the repartition and changelog records in between.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::{Logs, rows};
use crate::query::{Query, Script};
use crate::topology::{TopicId, Topology};
use crate::value::{Key, Millis, Record};

/// The records that can have affected a result: those of some topics that have some timestamps.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lineage {
    /// The topics from which tasks received them.
    pub read: BTreeSet<TopicId>,
    /// The topics to which tasks wrote them.
    pub written: BTreeSet<TopicId>,
    /// The timestamps, as ranges that do not overlap.
    pub timestamps: Vec<RangeInclusive<Millis>>,
    /// Whether a received record changes the count of the result by at most one.
    pub counts_records: bool,
}

const ALWAYS: RangeInclusive<Millis> = Millis::MIN..=Millis::MAX;

impl Lineage {
    /// Returns the topics of the queries that write `relation`, from their inputs up to the topic `last`.
    pub(super) fn up_to(topology: &Topology, relation: usize, last: TopicId) -> Lineage {
        let mut lineage = Lineage { written: [last].into(), ..Lineage::default() };
        for (query, internal) in topology.script.queries.iter().zip(&topology.internal_topics) {
            if query.into != relation {
                continue;
            }
            lineage.read.extend(query.inputs());
            for topic in internal.clone().take_while(|topic| *topic != last) {
                lineage.written.insert(topic);
                if !topology.topics[topic].is_compacted {
                    lineage.read.insert(topic);
                }
            }
        }
        lineage
    }

    /// Returns the topics of an aggregation of a stream, which is compared with what it has received from `input`.
    pub(super) fn of_aggregation(topology: &Topology, relation: usize, input: TopicId) -> Lineage {
        let mut written = Lineage::up_to(topology, relation, relation).written;
        written.retain(|topic| *topic == relation || *topic > input);
        Lineage { read: [input].into(), written, ..Lineage::default() }
    }

    /// Returns the lineage of the records with the timestamp `at` that the queries of `relation` write to `topic`.
    /// `is_surplus`: there are too many.
    pub(super) fn of_stream(
        topology: &Topology,
        relation: usize,
        topic: TopicId,
        at: Millis,
        is_surplus: bool,
    ) -> Lineage {
        let queries: Vec<_> = topology.script.queries.iter().filter(|query| query.into == relation).collect();
        let mut first = at;
        let mut last = at;
        for join in queries.iter().flat_map(|query| &query.joins) {
            let Some(within) = join.within else { continue };
            first = first.saturating_sub(within.before.max(within.after));
            // Any later record can be the one after which a record without a match is emitted.
            if is_surplus && join.is_outer.contains(&true) {
                last = Millis::MAX;
            }
        }
        let counts_records =
            matches!(queries[..], [query] if query.joins.is_empty() && query.explode.is_empty());
        Lineage {
            timestamps: vec![RangeInclusive::new(first, last)],
            counts_records,
            ..Lineage::up_to(topology, relation, topic)
        }
    }

    /// Returns the lineage of one row of a query on tables.
    pub(super) fn of_table(topology: &Topology, query: &Query, key: &Key, received: &Logs) -> Lineage {
        let counts_records = query.grouping.is_some() && query.joins.is_empty();
        let lineage = Lineage { counts_records, ..Lineage::up_to(topology, query.into, query.into) };
        // The key of the result, or of a further table, then depends on the order in which the tables changed.
        let is_rekeyed_after_join = query.grouping.is_some() && !query.joins.is_empty()
            || query.joins.iter().skip(1).any(|join| join.on[0].is_some());
        if is_rekeyed_after_join {
            lineage.always()
        } else {
            lineage.at(versions_of_row(&topology.script, query, key, received))
        }
    }

    pub(super) fn at(self, timestamps: BTreeSet<Millis>) -> Lineage {
        Lineage { timestamps: timestamps.into_iter().map(|at| at..=at).collect(), ..self }
    }

    pub(super) fn always(self) -> Lineage {
        Lineage { timestamps: vec![ALWAYS], ..self }
    }
}

/// Returns the timestamps of all versions of the rows that have ever contributed to the result with this key.
fn versions_of_row(script: &Script, query: &Query, key: &Key, received: &Logs) -> BTreeSet<Millis> {
    let versions = |relation: usize| {
        let schema = &script.relations[relation].schema;
        received[relation].iter().flatten().map(|entry| schema.widen(entry.record.clone(), entry.position))
    };
    let mut keys = BTreeSet::from([key.value.clone()]);
    if query.new_key.is_some() {
        let is_in_group =
            |row: &Record| rows::filter_and_rekey(query, row.clone()).is_some_and(|row| row.key == *key);
        keys = versions(query.from).filter(is_in_group).map(|row| row.key.value).collect();
    }
    let lefts: Vec<_> = versions(query.from).filter(|row| keys.contains(&row.key.value)).collect();
    let mut timestamps: BTreeSet<_> = lefts.iter().map(|row| row.timestamp).collect();
    for join in &query.joins {
        let joined = match &join.on[0] {
            Some(on) => lefts.iter().map(|row| on.eval(&row.key, &row.value)).collect(),
            None => keys.clone(),
        };
        timestamps.extend(
            versions(join.with).filter(|row| joined.contains(&row.key.value)).map(|row| row.timestamp),
        );
    }
    timestamps
}
