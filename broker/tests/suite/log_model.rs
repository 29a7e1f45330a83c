//! Tests [`PartitionLog`] against a naive model: a list of batches.
//!
//! Appends, truncations, flushes, process crashes and power failures run in any order. After each step the
//! log must equal the list. After a crash it must be a prefix of an earlier version of the list (D-1) and
//! contain everything that was flushed (D-2). The epoch cache, producer state and transactions must match the
//! surviving batches (D-3).

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use kafkasim_broker::ids::*;
use kafkasim_broker::log::*;
use kafkasim_broker::testing::Outgoing;
use kafkasim_broker::time::{Duration, Instant};
use kafkasim_broker::trace::{BatchSummary, Observation, TruncationReason};
use kafkasim_broker::{MemoryDisk, Outbox, UnsyncedData};
use proptest::prelude::*;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

const NOW: Instant = Instant(1_000_000);

#[derive(Debug, Clone)]
enum Op {
    BecomeLeader,
    Produce { records: u8, bytes: u8, producer: Option<u8> },
    Retry { producer: u8 },
    Gap { producer: u8 },
    Transact { producer: u8 },
    EndTransaction { producer: u8, is_commit: bool },
    Follow { batches: Vec<(u8, u8, bool)> },
    Truncate { percent: u8 },
    Reset { ahead: u8 },
    HighWatermark { percent: u8 },
    Flush,
    CompleteSyncs { count: u8 },
    ProcessCrash { is_clean: bool },
    PowerLoss { seed: u64 },
}

fn op() -> impl Strategy<Value = Op> {
    let small = 1u8..5;
    prop_oneof![
        2 => Just(Op::BecomeLeader),
        8 => (small.clone(), any::<u8>(), proptest::option::of(0u8..3))
            .prop_map(|(records, bytes, producer)| Op::Produce { records, bytes, producer }),
        2 => (0u8..3).prop_map(|producer| Op::Retry { producer }),
        1 => (0u8..3).prop_map(|producer| Op::Gap { producer }),
        4 => (10u8..13).prop_map(|producer| Op::Transact { producer }),
        3 => (10u8..13, any::<bool>())
            .prop_map(|(producer, is_commit)| Op::EndTransaction { producer, is_commit }),
        4 => proptest::collection::vec((small, 0u8..200, any::<bool>()), 1..5)
            .prop_map(|batches| Op::Follow { batches }),
        3 => (0u8..110).prop_map(|percent| Op::Truncate { percent }),
        1 => (0u8..40).prop_map(|ahead| Op::Reset { ahead }),
        2 => (0u8..120).prop_map(|percent| Op::HighWatermark { percent }),
        4 => Just(Op::Flush),
        4 => (1u8..6).prop_map(|count| Op::CompleteSyncs { count }),
        1 => any::<bool>().prop_map(|is_clean| Op::ProcessCrash { is_clean }),
        3 => any::<u64>().prop_map(|seed| Op::PowerLoss { seed }),
    ]
}

/// Per producer: epoch, and (first sequence, base offset, last offset) of its last five batches.
type Producers = BTreeMap<ProducerId, (ProducerEpoch, Vec<(i32, Offset, Offset)>)>;

/// The list that the log has to equal.
#[derive(Debug, Clone, Default, PartialEq)]
struct Model {
    start: Offset,
    batches: Vec<BatchSummary>,
}

impl Model {
    fn end(&self) -> Offset {
        self.batches.last().map_or(self.start, |batch| batch.last_offset + 1)
    }

    fn epochs(&self) -> Vec<(LeaderEpoch, Offset)> {
        let mut epochs: Vec<(LeaderEpoch, Offset)> = Vec::new();
        for batch in &self.batches {
            if epochs.last().is_none_or(|(epoch, _)| *epoch != batch.leader_epoch) {
                epochs.push((batch.leader_epoch, batch.base_offset));
            }
        }
        epochs
    }

    fn producers(&self) -> Producers {
        let mut producers = Producers::new();
        for batch in self.batches.iter().filter(|batch| batch.producer_id >= 0) {
            let (epoch, batches) =
                producers.entry(batch.producer_id).or_insert((batch.producer_epoch, Vec::new()));
            if *epoch != batch.producer_epoch {
                *epoch = batch.producer_epoch;
                batches.clear();
            }
            if !batch.is_control {
                batches.push((batch.base_sequence, batch.base_offset, batch.last_offset));
            }
            if batches.len() > 5 {
                batches.remove(0);
            }
        }
        producers
    }

    fn is_prefix_of(&self, other: &Model) -> bool {
        self.batches.is_empty() || self.start == other.start && other.batches.starts_with(&self.batches)
    }
}

/// The transaction state derived by scanning the whole log.
#[derive(Default)]
struct Naive {
    open: BTreeMap<ProducerId, Offset>,
    /// First offset, offset of the marker, and whether it is committed.
    ended: Vec<(Offset, Offset, bool)>,
}

impl Naive {
    fn read(&mut self, batch: &Batch) {
        let header = &batch.header;
        if let Some(marker) = Marker::of(batch) {
            let first = self.open.remove(&header.producer_id);
            self.ended.extend(first.map(|first| (first, header.base_offset, marker.is_commit)));
        } else if header.is_transactional() {
            self.open.entry(header.producer_id).or_insert(header.base_offset);
        }
    }
}

struct World {
    disk: MemoryDisk,
    log: PartitionLog,
    model: Model,
    /// Every past version of the list, since a power failure may undo truncations that were not synced.
    versions: Vec<Model>,
}

fn settings() -> LogSettings {
    LogSettings { segment_bytes: 700, ..LogSettings::default() }
}

fn log_id() -> LogId {
    LogId { partition: TopicPartition::new("orders", 3), topic_id: Uuid::from_u128(7) }
}

fn batch(
    base: Offset,
    epoch: LeaderEpoch,
    producer: Option<(ProducerId, i32)>,
    records: u8,
    bytes: u8,
) -> Bytes {
    let mut builder = BatchBuilder::new().base_offset(base).leader_epoch(epoch);
    if let Some((id, sequence)) = producer {
        builder = builder.producer(id, 0, sequence);
    }
    for i in 0..records {
        builder.push(NOW.as_unix_ms(), None, Some(&vec![i; usize::from(bytes) / 2]), &[]);
    }
    builder.build()
}

impl World {
    fn new() -> World {
        let mut disk = MemoryDisk::new();
        let hints = RecoveryHints::default();
        let mut out = Outbox::default();
        let log = PartitionLog::open(log_id(), settings(), hints, NOW, &mut disk, &mut out).unwrap();
        World { disk, log, model: Model::default(), versions: vec![Model::default()] }
    }

    fn epoch(&self) -> LeaderEpoch {
        self.log.latest_epoch().unwrap_or(0)
    }

    fn next_sequence(&self, producer: ProducerId) -> i32 {
        let producers = self.model.producers();
        let last = producers.get(&producer).and_then(|(_, batches)| batches.last().copied());
        last.map_or(0, |(sequence, base, end)| sequence + (end - base) as i32 + 1)
    }

    fn append(&mut self, batch: Bytes) -> Result<AppendInfo, AppendError> {
        let epoch = self.epoch();
        self.log.append_as_leader(batch, epoch, NOW, &mut self.disk, &mut Outbox::default())
    }

    /// Adds the appended batches to the model.
    fn expect_appended(&mut self, stamped: &[Bytes]) {
        for bytes in stamped {
            self.model.batches.push(BatchHeader::parse(bytes).unwrap().summary());
        }
    }

    fn step(&mut self, op: &Op) {
        let mut out = Outbox::default();
        match op {
            Op::BecomeLeader => {
                let epoch = self.epoch() + 1;
                let end = self.log.log_end_offset();
                self.log.assign_epoch(epoch, end, &mut self.disk).unwrap();
                assert_eq!(self.log.latest_epoch(), Some(epoch));
            }
            Op::Produce { records, bytes, producer } => {
                let producer = producer.map(|id| (i64::from(id), self.next_sequence(i64::from(id))));
                let epoch = self.epoch();
                let end = self.log.log_end_offset();
                let info = self.append(batch(0, 0, producer, *records, *bytes)).unwrap();
                assert_eq!((info.base_offset, info.duplicate), (end, false));
                self.expect_appended(&[batch(end, epoch, producer, *records, *bytes)]);
            }
            Op::Retry { producer } => self.retry(i64::from(*producer)),
            Op::Gap { producer } => {
                let id = i64::from(*producer);
                if self.model.producers().contains_key(&id) {
                    let sequence = self.next_sequence(id) + 1;
                    let result = self.append(batch(0, 0, Some((id, sequence)), 1, 0));
                    assert!(matches!(result, Err(AppendError::OutOfOrderSequence { .. })), "{result:?}");
                }
            }
            Op::Transact { producer } => {
                let id = i64::from(*producer);
                let mut record = BatchBuilder::new().producer(id, 0, self.next_sequence(id)).transactional();
                record.push(NOW.as_unix_ms(), None, None, &[]);
                let epoch = self.epoch();
                let end = self.log.log_end_offset();
                let record = record.build();
                self.append(record.clone()).unwrap();
                self.expect_appended(&[stamp(record, end, epoch)]);
            }
            Op::EndTransaction { producer, is_commit } => {
                let marker = Marker { is_commit: *is_commit, coordinator_epoch: 0 };
                let marker = marker.to_batch(i64::from(*producer), 0, NOW);
                let epoch = self.epoch();
                let end = self.log.log_end_offset();
                self.log.append_as_coordinator(marker.clone(), epoch, NOW, &mut self.disk, &mut out).unwrap();
                self.expect_appended(&[stamp(marker, end, epoch)]);
            }
            Op::Follow { batches } => self.follow(batches),
            Op::Truncate { percent } => {
                let span = self.model.end() - self.model.start;
                let to = self.model.start + span * i64::from(*percent) / 100;
                let reason = TruncationReason::DivergingEpoch;
                self.log.truncate_to(to, reason, &mut self.disk, &mut out).unwrap();
                self.model.batches.retain(|batch| batch.last_offset < to);
            }
            Op::Reset { ahead } => {
                let start = self.model.end() / 2 + i64::from(*ahead);
                self.log.truncate_fully_and_start_at(start, &mut self.disk, &mut out).unwrap();
                self.model = Model { start, batches: vec![] };
            }
            Op::HighWatermark { percent } => {
                let to = self.model.end() * i64::from(*percent) / 100;
                self.log.set_high_watermark(to, None, &mut out);
            }
            Op::Flush => {
                self.log.flush(&mut self.disk);
            }
            Op::CompleteSyncs { count } => {
                for token in self.disk.pending_syncs().into_iter().take(usize::from(*count)) {
                    self.disk.complete(token);
                    assert!(self.log.on_synced(token, &Ok(()), &mut out), "unexpected sync token");
                }
            }
            Op::ProcessCrash { is_clean } => self.crash(*is_clean, None),
            Op::PowerLoss { seed } => self.crash(false, Some(*seed)),
        }
        self.versions.push(self.model.clone());
    }

    fn retry(&mut self, id: ProducerId) {
        let Some((_, batches)) = self.model.producers().remove(&id) else { return };
        // After a snapshot, only the last of them are known.
        let known = self.log.producers().get(id).map_or(0, |state| state.batches.len()).max(1);
        for (sequence, base, last) in batches.into_iter().rev().take(known) {
            let records = (last - base + 1) as u8;
            let info = self.append(batch(0, 0, Some((id, sequence)), records, 9)).unwrap();
            assert_eq!((info.duplicate, info.base_offset, info.last_offset), (true, base, last));
        }
    }

    fn follow(&mut self, batches: &[(u8, u8, bool)]) {
        let mut end = self.log.log_end_offset();
        let mut epoch = self.epoch();
        let mut sent = Vec::new();
        let mut all = BytesMut::new();
        for (records, bytes, is_new_epoch) in batches {
            epoch += i32::from(*is_new_epoch);
            let bytes = batch(end, epoch, None, *records, *bytes);
            end += i64::from(*records);
            all.extend_from_slice(&bytes);
            sent.push(bytes);
        }
        let mut out = Outbox::default();
        self.log.append_as_follower(all.freeze(), NOW, &mut self.disk, &mut out).unwrap();
        assert_eq!(out.list.len(), batches.len());
        self.expect_appended(&sent);
    }

    /// Restarts the log. `power` is set if power also fails, and seeds which unsynced data is lost.
    fn crash(&mut self, is_clean: bool, power: Option<u64>) {
        if is_clean {
            // The marker of a clean shutdown is written only after everything is durable.
            self.log.flush(&mut self.disk);
            for token in self.disk.complete_all() {
                self.log.on_synced(token, &Ok(()), &mut Outbox::default());
            }
            assert_eq!(self.log.recovery_point(), self.log.log_end_offset());
            assert_eq!(self.log.flush(&mut self.disk), None);
        }
        let flushed = self.log.recovery_point();
        let hints = RecoveryHints {
            clean_shutdown: is_clean,
            recovery_point: flushed,
            high_watermark: self.log.high_watermark(),
        };
        match power {
            None => self.disk.process_crash(),
            Some(seed) => {
                self.disk.power_loss(UnsyncedData::Random(&mut ChaCha8Rng::seed_from_u64(seed)));
            }
        }
        let mut out = Outbox::default();
        let now = NOW + Duration::from_millis(self.versions.len() as u64);
        self.log = PartitionLog::open(log_id(), settings(), hints, now, &mut self.disk, &mut out).unwrap();
        let survived =
            Model { start: self.log.log_start_offset(), batches: self.log.batch_summaries().collect() };
        check_opened(&out, &survived);
        if power.is_none() {
            assert_eq!(survived, self.model, "a process crash must lose nothing");
        }
        assert!(
            self.versions.iter().any(|version| survived.is_prefix_of(version)),
            "D-1: {survived:?} is not a prefix of any earlier state of the log"
        );
        if flushed > self.model.start {
            let durable: Vec<_> = self.model.batches.iter().filter(|b| b.last_offset < flushed).collect();
            assert!(survived.batches.len() >= durable.len(), "D-2: flushed {flushed} lost: {survived:?}");
            assert!(
                survived.batches.iter().zip(&durable).all(|(a, b)| a == *b),
                "D-2: flushed content differs"
            );
        }
        self.model = survived;
    }

    /// Checks D-3 and P-8, and that the bytes read back are the model's batches.
    fn check(&self) {
        let events: Vec<BatchSummary> = self.log.batch_summaries().collect();
        assert_eq!(events, self.model.batches);
        let start = self.log.log_start_offset();
        let end = self.log.log_end_offset();
        let hw = self.log.high_watermark();
        assert_eq!((start, end), (self.model.start, self.model.end()));
        assert!(start <= hw && hw <= end, "P-8: {start} {hw} {end}");
        assert!(self.log.recovery_point() <= end);

        let epochs = self.log.epochs().entries().iter().map(|entry| (entry.epoch, entry.start_offset));
        let with_records: Vec<_> = epochs.filter(|(_, start)| *start < end).collect();
        assert_eq!(with_records, self.model.epochs());
        let mut producers = Producers::new();
        for (id, state) in self.log.producers().iter() {
            let batches = state.batches.iter().map(|b| (b.first_sequence, b.base_offset, b.last_offset));
            producers.insert(id, (state.epoch, batches.collect()));
        }
        // A snapshot has only the last batch of each producer, so the earlier ones may be missing.
        let mut expected = self.model.producers();
        for (id, (_, batches)) in &mut expected {
            let kept = producers.get(id).map_or(0, |(_, kept)| kept.len()).max(1);
            batches.drain(..batches.len().saturating_sub(kept));
        }
        assert_eq!(producers, expected);

        let mut read = Vec::new();
        let mut transactions = Naive::default();
        let mut from = start;
        while from < end {
            let bytes = self.log.read(from, end, 300, true, &self.disk).unwrap();
            assert!(!bytes.is_empty());
            for batch in batches(bytes) {
                let batch = batch.unwrap();
                batch.validate().unwrap();
                assert_eq!(batch.records().count() as i32, batch.header.record_count);
                from = batch.header.next_offset();
                transactions.read(&batch);
                read.push(batch.header.summary());
            }
        }
        assert_eq!(read, events);
        self.check_transactions(&transactions);
    }

    /// Checks TXN-7. A transaction once below the high watermark stays decided when a follower's high
    /// watermark falls, hence the two bounds.
    fn check_transactions(&self, naive: &Naive) {
        let stable = self.log.last_stable_offset();
        let high_watermark = self.log.high_watermark();
        let open = naive.open.values().min().copied().unwrap_or(Offset::MAX);
        assert!(stable <= open.min(high_watermark), "{stable}: open from {open} on");
        let undecided = naive.ended.iter().filter(|(_, marker, _)| *marker >= high_watermark);
        let undecided = undecided.map(|(first, ..)| *first).fold(open, Offset::min);
        assert!(stable >= undecided.min(high_watermark), "{stable}: undecided from {undecided} on");
        let aborted = naive.ended.iter().filter(|(.., is_commit)| !is_commit);
        let mut aborted: Vec<_> = aborted.map(|(first, marker, _)| (*first, *marker)).collect();
        // As in the transaction index of Kafka 4.4.0, the order is that of the markers.
        aborted.sort_unstable_by_key(|(_, marker)| *marker);
        let reported = self.log.transactions().aborted(0, Offset::MAX);
        let reported: Vec<_> =
            reported.iter().map(|reported| (reported.first_offset, reported.last_offset)).collect();
        assert_eq!(reported, aborted);
    }
}

fn check_opened(out: &Outbox, survived: &Model) {
    let opened = out.list.iter().find_map(|outgoing| match outgoing {
        Outgoing::Event(Observation::LogOpened { batches, .. }) => Some(batches.clone()),
        Outgoing::Event(Observation::LogCreated { .. }) => Some(vec![]),
        _ => None,
    });
    assert_eq!(opened.as_ref(), Some(&survived.batches));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1500, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn the_log_equals_its_model_through_crashes(ops in proptest::collection::vec(op(), 1..70)) {
        let mut world = World::new();
        for op in &ops {
            world.step(op);
            world.check();
        }
    }
}
