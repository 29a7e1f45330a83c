//! Compares the sends that applications report with the batches that their clients have sent.
//!
//! Each report is one record. Records are matched by topic, key and value, because an application knows no offset
//! after a failure or with `acks=0`. Equal records are counted. A record without a report may be of a process
//! that was killed, so it is no anomaly.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use broker::collections::sort_by_key;
use broker::ids::Offset;
use broker::time::Instant;
use plan::history::{Acks, ContentDigest, ExternalEvent, ReportedSend, SentBatch};

use super::writes::{Affected, Placed};
use crate::model::Model;

/// The sends of one producer to one topic that have failed, or have succeeded although no broker acknowledged them.
#[derive(Debug, Clone)]
pub struct UnwrittenSends {
    /// The first of them.
    pub first: Arc<ReportedSend>,
    /// The event and the time of its report.
    pub seen: (u64, Instant),
    /// Their number.
    pub count: u64,
    /// The `acks` of the producer's other records; `None` if no Produce request has any record of its reports.
    pub acks: Option<Acks>,
    /// Whether they were written, but their transaction was aborted.
    pub is_aborted: bool,
}

/// One record in a log.
struct RecordCopy<'a> {
    record: Affected,
    location: (usize, Offset),
    batch: &'a SentBatch,
}

/// The reports and the records that have one content.
#[derive(Default)]
struct EqualRecords<'a> {
    reports: Vec<&'a ReportedSend>,
    /// The producer numbers and record numbers under which they were sent.
    numbers: BTreeSet<(u32, i64)>,
    acks: Option<Acks>,
    /// How many were acknowledged, or sent with `acks=0`.
    confirmed: usize,
    /// How many of those are in aborted transactions.
    aborted: usize,
    copies: Vec<RecordCopy<'a>>,
}

/// Single records by log and offset.
type ByLocation = BTreeMap<(usize, Offset), Affected>;

/// The sends that applications have reported, and the batches to compare them with.
#[derive(Debug, Clone, Default)]
pub struct ReportedSends {
    /// The sends that have failed or are lost. Complete only at the end of the run.
    pub unwritten: Vec<UnwrittenSends>,
    /// The number of successful sends that may be among the forgotten batches.
    pub undecided: u64,
    reports: Vec<(Arc<ReportedSend>, (u64, Instant))>,
    /// The batches that were sent, and again those that were acknowledged. `true`: the sender takes it as written.
    batches: Vec<(Arc<SentBatch>, bool)>,
    /// The batches that have lasted, each with its log.
    kept: Vec<(usize, Placed)>,
    /// The batches of aborted transactions.
    aborted: Vec<Arc<SentBatch>>,
    written_topics: BTreeSet<Arc<str>>,
    has_forgotten: bool,
}

impl ReportedSends {
    pub(super) fn observe(&mut self, event: &ExternalEvent, seen: (u64, Instant)) {
        match event {
            ExternalEvent::SendReported(send) => self.reports.push((send.clone(), seen)),
            ExternalEvent::Sent(batch) => {
                self.written_topics.insert(batch.producer.partition.topic.clone());
                self.batches.push((batch.clone(), batch.producer.acks == Acks::None));
            }
            ExternalEvent::Acked { batch, .. } => self.batches.push((batch.clone(), true)),
            _ => {}
        }
    }

    pub(super) fn on_kept(&mut self, log: usize, placed: &Placed) {
        self.kept.push((log, placed.clone()));
    }

    pub(super) fn on_aborted(&mut self, batch: &Arc<SentBatch>) {
        self.aborted.push(batch.clone());
    }

    /// Returns whether an application reports its sends to a topic.
    pub fn covers(&self, topic: &str) -> bool {
        self.reports.iter().any(|(send, _)| *send.topic == *topic)
    }

    /// Forgets the batches unless an application reports its sends, so that retention bounds the memory.
    pub(super) fn forget_if_unused(&mut self) {
        if self.reports.is_empty() {
            self.batches.clear();
            self.kept.clear();
            self.aborted.clear();
            self.has_forgotten = true;
        }
    }

    /// Returns the number of reports.
    pub fn count(&self) -> u64 {
        self.reports.len() as u64
    }

    /// Returns the topics that clients have written to, and for which no send was reported.
    pub(super) fn unreported_topics(&self) -> BTreeSet<String> {
        let reported: BTreeSet<_> = self.reports.iter().map(|(send, _)| send.topic.clone()).collect();
        self.written_topics.difference(&reported).map(ToString::to_string).collect()
    }

    /// Finds the unwritten sends, and corrects the duplicated and reordered records that the requests have shown.
    pub(super) fn finish(
        &mut self,
        duplicated: &mut Vec<Affected>,
        reordered: &mut Vec<Affected>,
        model: &Model,
    ) {
        if self.reports.is_empty() {
            return;
        }
        let contents = self.by_content();
        let mut duplicates = split(duplicated);
        let mut late = split(reordered);
        for equal in contents.values() {
            equal.correct(&mut duplicates, &mut late);
        }
        add_overtaken(&contents, &duplicates, &mut late);
        *duplicated = join(duplicates, model);
        *reordered = join(late, model);
        (self.unwritten, self.undecided) = self.find_unwritten(&contents);
    }

    fn by_content(&self) -> BTreeMap<ContentDigest, EqualRecords<'_>> {
        let mut contents = BTreeMap::<_, EqualRecords<'_>>::new();
        for (send, _) in &self.reports {
            contents.entry(send.content).or_default().reports.push(send);
        }
        for (batch, is_confirmed) in &self.batches {
            for (number, content) in batch.numbered_contents() {
                let Some(equal) = contents.get_mut(&content) else { continue };
                equal.numbers.insert((batch.producer.number, number));
                equal.acks = Some(batch.producer.acks);
                equal.confirmed += usize::from(*is_confirmed);
            }
        }
        for content in self.aborted.iter().flat_map(|batch| &batch.contents) {
            if let Some(equal) = contents.get_mut(content) {
                equal.aborted += 1;
            }
        }
        for (log, placed) in &self.kept {
            for ((location, record), content) in
                split(&placed.runs(*log)).into_iter().zip(&placed.batch.contents)
            {
                if let Some(equal) = contents.get_mut(content) {
                    equal.copies.push(RecordCopy { record, location, batch: &placed.batch });
                }
            }
        }
        contents
    }

    /// Returns the unwritten sends, and the number of undecided ones.
    fn find_unwritten(
        &self,
        contents: &BTreeMap<ContentDigest, EqualRecords<'_>>,
    ) -> (Vec<UnwrittenSends>, u64) {
        let mut unwritten = BTreeMap::new();
        let mut undecided = 0;
        let mut successes = BTreeMap::<_, usize>::new();
        let mut acks = BTreeMap::new();
        for (send, seen) in &self.reports {
            let equal = &contents[&send.content];
            acks.extend(equal.acks.map(|value| ((&send.producer, &send.topic), value)));
            if send.error.is_none() {
                let count = successes.entry(send.content).or_default();
                *count += 1;
                // The loss of a confirmed record is found without reports.
                if *count <= equal.confirmed.saturating_sub(equal.aborted).max(equal.copies.len()) {
                    continue;
                }
                if self.has_forgotten {
                    undecided += 1;
                    continue;
                }
            }
            let is_aborted = send.error.is_none() && equal.aborted > 0;
            let first = UnwrittenSends { first: send.clone(), seen: *seen, count: 0, acks: None, is_aborted };
            let key = ((&send.producer, &send.topic), (send.error.is_some(), is_aborted));
            unwritten.entry(key).or_insert(first).count += 1;
        }
        let with_acks = |((sender, _), sends)| UnwrittenSends { acks: acks.get(&sender).copied(), ..sends };
        (unwritten.into_iter().map(with_acks).collect(), undecided)
    }
}

impl EqualRecords<'_> {
    /// Makes the number of copies that are no duplicates equal to the number of reports, as far as the requests
    /// have left open what is a retry.
    fn correct(&self, duplicates: &mut ByLocation, reordered: &mut ByLocation) {
        let mut originals = self.originals(duplicates).max(1);
        for (index, copy) in self.copies.iter().enumerate() {
            let is_duplicate = duplicates.contains_key(&copy.location);
            if is_duplicate && originals < self.reports.len() {
                duplicates.remove(&copy.location);
                originals += 1;
            } else if !is_duplicate && index > 0 && originals > self.reports.len() && self.may_be_retry(copy)
            {
                duplicates.insert(copy.location, Affected { is_by_client: true, ..copy.record.clone() });
                originals -= 1;
            }
        }
        // A new record was taken for the retry of an equal one.
        if self.reports.len() > self.numbers.len().max(1) {
            for copy in self.copies.iter().filter(|copy| copy.batch.retries > 0) {
                reordered.remove(&copy.location);
            }
        }
    }

    fn originals(&self, duplicates: &ByLocation) -> usize {
        self.copies.iter().filter(|copy| !duplicates.contains_key(&copy.location)).count()
    }

    /// Returns whether a further copy followed a failure, or the only reported one on the same connection.
    /// KafkaJS retries there after a timeout, while the first response is still to come.
    fn may_be_retry(&self, RecordCopy { record, batch, .. }: &RecordCopy<'_>) -> bool {
        let is_on_same_connection =
            self.reports.len() == 1 && batch.connection == self.copies[0].batch.connection;
        batch.possible_retries.binary_search(&record.records.start).is_ok()
            || is_on_same_connection && !batch.is_transactional
    }
}

/// Adds the records that are in their log after one that their producer reports with a higher sequence.
fn add_overtaken(
    contents: &BTreeMap<ContentDigest, EqualRecords<'_>>,
    duplicates: &ByLocation,
    reordered: &mut ByLocation,
) {
    let mut ordered = Vec::new();
    for equal in contents.values().filter(|equal| equal.originals(duplicates) == 1) {
        if let [send] = equal.reports[..]
            && let Some(sequence) = send.sequence
            && let Some(original) = equal.copies.iter().find(|copy| !duplicates.contains_key(&copy.location))
        {
            ordered.push((original, &send.producer, sequence));
        }
    }
    sort_by_key(&mut ordered, |(copy, ..)| copy.location);
    let mut highest = BTreeMap::new();
    for (copy, producer, sequence) in ordered {
        let highest = highest.entry((producer, copy.location.0)).or_insert(sequence);
        if sequence < *highest {
            reordered.entry(copy.location).or_insert(Affected { is_by_client: true, ..copy.record.clone() });
        }
        *highest = sequence.max(*highest);
    }
}

fn split(list: &[Affected]) -> ByLocation {
    let records = list.iter().flat_map(|run| (0..run.count() as i64).map(|index| run.record(index)));
    records.filter_map(|record| Some((record.location?, record))).collect()
}

fn join(records: ByLocation, model: &Model) -> Vec<Affected> {
    let mut list = Vec::new();
    for record in records.into_values() {
        record.add_to(&mut list, model);
    }
    list
}
