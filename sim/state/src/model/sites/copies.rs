//! Joins the records of each source partition with their copies, at the end of a run.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use plan::history::Value;

use super::flow::FlowPartition;
use super::{Flow, LogKey, SiteModel};
use crate::ranges::RangeSet;

/// One record of a source partition, and what a flow has done with it.
#[derive(Debug, Clone, Default)]
pub struct Record {
    /// The record's id, as a number.
    id: u64,
    /// The source log.
    pub log: LogKey,
    pub offset: Offset,
    /// The further offsets at which the flow has read it, because its producer wrote it again.
    pub other_offsets: Vec<Offset>,
    pub acked_at: Option<Instant>,
    /// The same time, or that of the records directly before it which compaction has removed before they were copied.
    pub waiting_since: Option<Instant>,
    /// Whether the source has acknowledged and committed it, and neither a leader change nor compaction has removed it.
    pub is_durable: bool,
    /// The index of its first read in the flow.
    pub first_read: Option<usize>,
    /// The index of the newest pass that has read it, if it was read more than once.
    pub read_again_by: Option<usize>,
    /// When the flow last read it, sent it again or got an acknowledgement for it.
    pub last_handled_at: Instant,
    /// When the target first acknowledged a copy that it has kept.
    pub copied_at: Option<Instant>,
    /// The offsets of the copies that a `read_committed` consumer could get, in ascending order.
    pub copies: Vec<Offset>,
    /// For each copy that the target has acknowledged and then lost, the period in which it had the copy.
    pub lost_copies: Vec<Range<Instant>>,
    /// Whether its site was lost before this flow had copied it, and another site has a copy.
    pub survives_elsewhere: bool,
    /// When a shorter retention on the target deleted its last copy, if the source has kept the record.
    pub expired_at: Option<Instant>,
}

impl Record {
    /// Returns the record's id.
    pub fn value(&self) -> Value {
        Value(self.id)
    }

    /// Returns whether the copies of the record had expired by this time.
    pub fn has_expired_by(&self, time: Instant) -> bool {
        self.expired_at.is_some_and(|at| at <= time)
    }
}

/// The records of one partition of one cluster, with their copies by one flow.
#[derive(Debug, Clone)]
pub struct CopiedPartition {
    pub cluster: usize,
    /// The name of the cluster, unless it is the first.
    pub label: Option<String>,
    pub partition: TopicPartition,
    /// The index of the flow; `None` for the records as their producers wrote them, without any copies.
    pub flow: Option<usize>,
    /// The log with the copies, if it exists.
    pub target: Option<LogKey>,
    /// The records, in the order of the source.
    pub records: Vec<Record>,
    /// The offsets of the target whose records the flow has never read.
    pub unknown_copies: Vec<Offset>,
}

impl CopiedPartition {
    /// Returns the indexes of the records that have a key, as ranges with consecutive offsets and equal keys.
    pub fn select<K: PartialEq>(
        &self,
        mut key_of: impl FnMut(usize, &Record) -> Option<K>,
    ) -> Vec<(Range<usize>, K)> {
        let mut ranges: Vec<(Range<usize>, K)> = Vec::new();
        for (index, record) in self.records.iter().enumerate() {
            let Some(key) = key_of(index, record) else { continue };
            match ranges.last_mut() {
                Some((last, last_key))
                    if last.end == index
                        && *last_key == key
                        && self.records[index - 1].offset + 1 == record.offset =>
                {
                    last.end += 1
                }
                _ => ranges.push((index..index + 1, key)),
            }
        }
        ranges
    }

    /// Returns the index after the last record that has a copy: the position of the flow.
    pub fn position(&self) -> usize {
        self.records.iter().rposition(|record| !record.copies.is_empty()).map_or(0, |last| last + 1)
    }
}

type Records = BTreeMap<Value, Record>;

impl SiteModel {
    /// Returns whether a record's site was lost after the copies of the record had expired.
    pub fn had_expired_at_loss(&self, record: &Record) -> bool {
        self.lost.get(&record.log.cluster).is_some_and(|loss| record.has_expired_by(loss.at))
    }

    /// Returns the records that any of the selected flows has copied, except those whose copies had expired when
    /// their site was lost.
    pub fn copied_by(&self, is_selected: impl Fn(&Flow) -> bool) -> BTreeSet<Value> {
        let selected = self
            .copied
            .iter()
            .filter(|copied| copied.flow.is_some_and(|flow| is_selected(&self.flows[flow])));
        selected
            .flat_map(|copied| &copied.records)
            .filter(|record| !record.copies.is_empty() && !self.had_expired_at_loss(record))
            .map(Record::value)
            .collect()
    }

    /// Returns the records of which a site that is not lost has the original or a copy.
    pub fn survivors(&self) -> BTreeSet<Value> {
        let mut all = self.copied_by(|flow| !self.is_lost(flow.planned.to));
        let originals =
            self.copied.iter().filter(|copied| copied.flow.is_none() && !self.is_lost(copied.cluster));
        all.extend(
            originals
                .flat_map(|copied| &copied.records)
                .filter(|record| record.is_durable)
                .map(Record::value),
        );
        all
    }

    /// Returns the ids of the records that a cluster had when its site was lost, and that no other site has, by the
    /// index of their log.
    pub fn lost_with_site(&self, cluster: usize) -> VecMap<usize, RangeSet> {
        let mut lost = VecMap::<usize, RangeSet>::new();
        if !self.is_lost(cluster) {
            return lost;
        }
        let survivors = self.survivors();
        let originals =
            self.copied.iter().filter(|copied| copied.cluster == cluster && copied.flow.is_none());
        for record in originals.flat_map(|copied| &copied.records) {
            if record.is_durable && !survivors.contains(&record.value()) {
                lost.entry(record.log.index).or_default().insert(record.id as i64);
            }
        }
        lost
    }

    /// Sets [`Record::survives_elsewhere`].
    pub(super) fn mark_survivors(&mut self) {
        if self.lost.is_empty() {
            return;
        }
        let survivors = self.survivors();
        for copied in self.copied.iter_mut().filter(|copied| self.lost.contains_key(&copied.cluster)) {
            let position = copied.position();
            for record in &mut copied.records[position..] {
                record.survives_elsewhere = survivors.contains(&record.value());
            }
        }
    }

    /// Returns whether a record's transaction was aborted, or was open when its site was lost.
    pub fn is_never_committed(&self, record: &Record) -> bool {
        let log = self.log(record.log);
        let offset = record.offset;
        let is_transactional = || {
            log.producer_at(offset).is_some_and(|id| self.transactions.contains_key(&(log.key.cluster, id)))
        };
        (log.is_aborted(offset)
            || self.is_lost(log.key.cluster) && is_transactional() && !log.is_committed(offset))
            && log.has_kept(offset, record.value())
    }

    /// Returns a partition's records with their copies by a flow.
    pub(super) fn join(
        &self,
        cluster: usize,
        partition: &TopicPartition,
        flow: Option<usize>,
    ) -> CopiedPartition {
        let mut records = self.acked_records(cluster, partition, flow.is_some());
        let mut target = None;
        let mut unknown_copies = Vec::new();
        if let Some(flow) = flow.map(|flow| &self.flows[flow]) {
            target = self.target_log(flow, partition);
            if let Some(history) = flow.partitions.get(partition) {
                add_reads(&mut records, history);
                for record in records.values_mut().filter(|record| record.acked_at.is_none()) {
                    self.correct_log(record);
                }
                unknown_copies = self.add_copies(&mut records, flow, history, target);
            }
            if let Some(target) = target
                && self.shorter_retention(flow, &partition.topic).is_some()
            {
                for record in records
                    .values_mut()
                    .filter(|record| self.log(record.log).removed_at(record.offset).is_none())
                {
                    record.expired_at =
                        record.copies.last().and_then(|last| self.log(target).removed_at(*last));
                }
            }
        }
        let mut records: Vec<_> = records.into_values().collect();
        records.sort_by_key(|record| (record.log, record.offset));
        let mut compacted_since = None;
        for record in &mut records {
            record.waiting_since = compacted_since.or(record.acked_at);
            let is_compacted =
                record.copies.is_empty() && self.log(record.log).is_compacted_at(record.offset);
            compacted_since = if is_compacted { record.waiting_since } else { None };
        }
        let label = (cluster > 0).then(|| self.name(cluster).to_owned());
        CopiedPartition {
            cluster,
            label,
            partition: partition.clone(),
            flow,
            target,
            records,
            unknown_copies,
        }
    }

    /// Assigns a record with `acks=0` to its deleted log, if the fetch response arrived after the topic was re-created.
    fn correct_log(&self, record: &mut Record) {
        let read_from = self.log(record.log);
        let value = record.value();
        let mut logs = self.logs(record.log.cluster);
        let sent_to = logs
            .find(|log| log.is_deleted && log.history.sent_without_acks.contains_key(&value))
            .map(|log| log.key);
        if let Some(sent_to) = sent_to
            && read_from.value_at(record.offset) != Some(value)
        {
            record.log = sent_to;
        }
    }

    fn acked_records(&self, cluster: usize, partition: &TopicPartition, with_copies: bool) -> Records {
        let acks = self
            .logs_of(cluster, partition)
            .flat_map(|log| log.history.acks.iter().map(move |ack| (log, ack)));
        let records = acks.filter(|(.., ack)| with_copies || !ack.is_copy).map(|(log, ack)| {
            let is_durable = log.has_kept_acked(ack)
                && !log.is_compacted_at(ack.offset)
                && (!ack.is_transactional || log.is_committed(ack.offset));
            let id = ack.value.0;
            let offset = ack.offset;
            let acked_at = Some(ack.at);
            (ack.value, Record { id, log: log.key, offset, acked_at, is_durable, ..Record::default() })
        });
        records.collect()
    }

    /// Adds the copies that the target has at the end, or had until they were deleted. Returns the offsets of its other
    /// records.
    fn add_copies(
        &self,
        records: &mut Records,
        flow: &Flow,
        history: &FlowPartition,
        target: Option<LogKey>,
    ) -> Vec<Offset> {
        let is_visible =
            |log: LogKey, offset| !flow.config().is_exactly_once || self.log(log).is_committed(offset);
        for copy in &history.copies {
            let log = self.log(copy.log);
            let offset = copy.record.downstream;
            let Some(record) = records.get_mut(&copy.record.value) else { continue };
            record.last_handled_at = record.last_handled_at.max(copy.at);
            if log.is_deleted || !log.has_kept(offset, copy.record.value) {
                record.lost_copies.push(copy.at..log.truncated_at(offset, copy.at).unwrap_or(copy.at));
            } else if is_visible(copy.log, offset) {
                record.copied_at.get_or_insert(copy.at);
                if log.value_at(offset).is_none() {
                    record.copies.push(offset);
                }
            }
        }
        let mut unknown = Vec::new();
        let Some(target) = target else { return unknown };
        for held in self.log(target).history.contents.iter().flat_map(|log| log.iter()) {
            match records.get_mut(&held.value).filter(|record| record.first_read.is_some()) {
                Some(record) if is_visible(target, held.offset) => record.copies.push(held.offset),
                Some(_) => {}
                None => unknown.push(held.offset),
            }
        }
        for record in records.values_mut() {
            record.copies.sort_unstable();
        }
        unknown
    }
}

fn add_reads(records: &mut Records, history: &FlowPartition) {
    for (index, read) in history.reads.iter().enumerate() {
        let record = records.entry(read.value).or_insert_with(|| Record {
            id: read.value.0,
            log: read.log,
            ..Record::default()
        });
        let retry = history.retries.iter().rfind(|(batch, _)| batch.contains(&read.offset));
        record.last_handled_at =
            record.last_handled_at.max(read.at).max(retry.map_or(read.at, |(_, at)| *at));
        if record.first_read.is_none() {
            record.first_read = Some(index);
            record.offset = read.offset;
        } else if record.offset == read.offset || record.other_offsets.contains(&read.offset) {
            record.read_again_by = record
                .read_again_by
                .max(Some(read.pass))
                .max(record.first_read.map(|first| history.reads[first].pass));
        } else {
            record.other_offsets.push(read.offset);
        }
    }
}
