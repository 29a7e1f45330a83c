//! Recovery of logs whose files were corrupted offline. It must keep exactly what was written from the log
//! start to the first corruption, and the log must accept appends from there.

use bytes::{Bytes, BytesMut};
use kafkasim_broker::ids::*;
use kafkasim_broker::io::Disk;
use kafkasim_broker::log::*;
use kafkasim_broker::time::Instant;
use kafkasim_broker::trace::TruncationReason;
use kafkasim_broker::{MemoryDisk, Outbox};
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

use super::cases;
use super::mutations::{Mutation, mutated, mutation};
use super::records::read_batches;

const NOW: Instant = Instant(1_000_000);
const DIR: &str = "orders-0";
/// The position of the magic byte in a batch. The offset and leader epoch before it are not covered by the
/// checksum.
const AT_MAGIC: usize = 16;

/// A corruption of the files in a log's directory.
#[derive(Debug, Clone)]
enum Damage {
    Changed(Index, Vec<Mutation>),
    Garbage(Index, Vec<u8>),
    Swapped(Index, Index),
    Missing(Index),
}

fn damage() -> impl Strategy<Value = Damage> {
    let file = any::<Index>;
    prop_oneof![
        4 => (file(), vec(mutation(), 1..3)).prop_map(|(file, changes)| Damage::Changed(file, changes)),
        2 => (file(), vec(any::<u8>(), 1..100)).prop_map(|(file, bytes)| Damage::Garbage(file, bytes)),
        1 => (file(), file()).prop_map(|(left, right)| Damage::Swapped(left, right)),
        1 => file().prop_map(Damage::Missing),
    ]
}

/// The operations performed on a log before it is corrupted.
#[derive(Debug, Clone)]
struct Workload {
    batches: usize,
    /// The truncation point after half of the batches, as a percentage of the log.
    truncate_at: Option<i64>,
    /// The final log start offset, as a percentage of the log.
    start: Option<i64>,
}

fn workload() -> impl Strategy<Value = Workload> {
    let percent = || proptest::option::of(0..100i64);
    (1..16usize, percent(), percent()).prop_map(|(batches, truncate_at, start)| Workload {
        batches,
        truncate_at,
        start,
    })
}

fn open(disk: &mut MemoryDisk, hints: RecoveryHints) -> Result<PartitionLog, LogError> {
    disk.process_crash();
    let id = LogId { partition: TopicPartition::new("orders", 0), topic_id: Uuid::from_u128(7) };
    // Two or three batches per segment.
    let settings = LogSettings { segment_bytes: 300, ..LogSettings::default() };
    PartitionLog::open(id, settings, hints, NOW, disk, &mut Outbox::default())
}

fn append(log: &mut PartitionLog, disk: &mut MemoryDisk, epoch: LeaderEpoch, value: &[u8]) -> AppendInfo {
    let mut builder = BatchBuilder::new();
    builder.push(NOW.as_unix_ms(), None, Some(value), &[]);
    builder.push(NOW.as_unix_ms(), Some(value), None, &[]);
    log.append_as_leader(builder.build(), epoch, NOW, disk, &mut Outbox::default()).expect("a good batch")
}

impl Workload {
    /// Performs the operations and returns the resulting disk.
    fn run_workload(&self) -> MemoryDisk {
        let mut disk = MemoryDisk::new();
        let mut out = Outbox::default();
        let mut log = open(&mut disk, RecoveryHints::default()).expect("a new log");
        let at = |log: &PartitionLog, percent: i64| log.log_end_offset() * percent / 100;
        for n in 0..self.batches {
            if let Some(percent) = self.truncate_at
                && n == self.batches / 2
            {
                let to = at(&log, percent);
                log.truncate_to(to, TruncationReason::DivergingEpoch, &mut disk, &mut out).expect("a cut");
            }
            append(&mut log, &mut disk, n as i32 / 3, &[n as u8; 9]);
        }
        log.set_high_watermark(log.log_end_offset(), None, &mut out);
        if let Some(percent) = self.start {
            let to = at(&log, percent);
            log.advance_log_start(to, &mut disk, &mut out).expect("below the high watermark");
            log.checkpoint_log_start(&mut disk).expect("a disk that works");
        }
        disk
    }
}

/// Returns the log's files, with the segments first and in order.
fn files(disk: &MemoryDisk) -> Vec<(String, Bytes)> {
    let paths = disk.list(DIR).into_iter().map(|name| format!("{DIR}/{name}"));
    let read = |path: String| Some((path.clone(), disk.read_file(&path).ok()??));
    paths.filter_map(read).collect()
}

fn corrupt(damage: &Damage, disk: &mut MemoryDisk) {
    let files = files(disk);
    let Some(most) = files.len().checked_sub(1) else { return };
    let pick = |file: &Index| &files[file.index(most + 1)];
    let mut write = |path: &str, bytes: Bytes| _ = disk.replace(path, bytes).expect("a disk that works");
    match damage {
        Damage::Changed(file, changes) => {
            let (path, content) = pick(file);
            write(path, mutated(content, changes).freeze());
        }
        Damage::Garbage(file, bytes) => {
            let (path, content) = pick(file);
            write(path, [&content[..], &bytes[..]].concat().into());
        }
        Damage::Swapped(left, right) => {
            let (left, first) = pick(left);
            let (right, second) = pick(right);
            write(left, second.clone());
            write(right, first.clone());
        }
        Damage::Missing(file) => disk.remove(&pick(file).0).expect("a disk that works"),
    }
}

/// Returns the offset of the first corruption: the end of the last intact batch before it.
fn first_damage(before: &[(String, Bytes)], disk: &MemoryDisk) -> Offset {
    let mut end = 0;
    for (path, content) in before.iter().filter(|(path, _)| path.ends_with(".log")) {
        let now = disk.read_file(path).expect("a disk that works").unwrap_or_default();
        let same = content.iter().zip(&now).take_while(|(before, after)| before == after).count();
        end = batches(content.slice(..same)).flatten().last().map_or(end, |batch| batch.header.next_offset());
        if now != *content {
            break;
        }
    }
    end
}

/// Reads the whole log as a consumer does.
fn read(log: &PartitionLog, disk: &MemoryDisk) -> Vec<Batch> {
    let mut from = log.log_start_offset();
    let end = log.log_end_offset();
    let mut found = Vec::new();
    while from < end {
        let bytes = log.read(from, end, 1, true, disk).expect("offsets of the log");
        let batch = Batch::parse(&bytes).expect("whole batches");
        assert!((batch.header.base_offset..=batch.header.last_offset()).contains(&from));
        from = batch.header.next_offset();
        found.push(batch);
    }
    found
}

proptest! {
    #![proptest_config(cases(2_000))]

    #[test]
    fn recovery_keeps_what_was_written_up_to_the_first_damage(
        workload in workload(),
        damages in vec(damage(), 1..4),
        // Segments below the recovery point are not verified.
        recovery_point in ..=0_i64,
        high_watermark: i64,
    ) {
        let mut disk = workload.run_workload();
        let before = files(&disk);
        for damage in &damages { corrupt(damage, &mut disk); }
        let is_intact = |name: &str| {
            let path = format!("{DIR}/{name}");
            let content = before.iter().find(|(found, _)| *found == path).map(|(_, content)| content);
            disk.read_file(&path).expect("a disk that works").as_ref() == content
        };
        let has_identity = is_intact("partition.metadata");
        let has_start = is_intact("log-start-offset");
        let damage = first_damage(&before, &disk);

        let hints = RecoveryHints { clean_shutdown: false, recovery_point, high_watermark };
        let mut log = match open(&mut disk, hints) {
            Ok(log) => log,
            Err(LogError::Metadata(_) | LogError::InconsistentTopicId { .. }) if !has_identity => return Ok(()),
            Err(error) => panic!("{error}"),
        };
        let written: Vec<Batch> = before.iter().flat_map(|(_, bytes)| batches(bytes.clone()).flatten()).collect();
        for batch in read(&log, &disk) {
            // The checksum does not cover the offset, so damage can move an intact batch to the next offset.
            let offset = batch.header.base_offset;
            let is_same = |other: &Batch| {
                other.bytes[AT_MAGIC..] == batch.bytes[AT_MAGIC..] && (other.header.base_offset == offset || offset >= damage)
            };
            prop_assert!(written.iter().any(is_same), "{batch:?} was never written");
        }
        let start = log.log_start_offset();
        let end = log.log_end_offset();
        prop_assert!((start..=end).contains(&log.high_watermark()));
        prop_assert!(end >= damage || !has_identity || !has_start, "{end}, but the first damage is at {damage}");

        let epoch = log.latest_epoch().unwrap_or(0);
        prop_assert_eq!(append(&mut log, &mut disk, epoch, b"goes on").base_offset, end);
        let kept = read(&log, &disk);
        let log = open(&mut disk, hints).expect("the same log");
        prop_assert_eq!(read(&log, &disk), kept);
    }

    /// After a clean shutdown, and below the recovery point, the files are trusted. Corrupt data may be served, but
    /// must not crash the broker.
    #[test]
    fn corruption_of_trusted_segments_does_not_crash(
        workload in workload(),
        damages in vec(damage(), 1..4),
        clean_shutdown: bool,
        recovery_point: i64,
    ) {
        let mut disk = workload.run_workload();
        for damage in &damages { corrupt(damage, &mut disk); }
        let hints = RecoveryHints { clean_shutdown, recovery_point, ..RecoveryHints::default() };
        let Ok(log) = open(&mut disk, hints) else { return Ok(()) };
        for timestamp in [0, NOW.as_unix_ms(), i64::MAX] {
            let _ = log.offset_for_timestamp(timestamp, &disk);
        }
        for batch in read(&log, &disk) { read_batches(batch.bytes); }
    }
}

#[test]
fn the_start_offset_of_a_deleted_log_does_not_apply_to_the_next() {
    let mut disk = Workload { batches: 2, truncate_at: None, start: Some(50) }.run_workload();
    for (path, _) in files(&disk).iter().filter(|(path, _)| !path.ends_with("log-start-offset")) {
        disk.remove(path).expect("a disk that works");
    }
    let mut log = open(&mut disk, RecoveryHints::default()).expect("a new log");
    append(&mut log, &mut disk, 0, b"new");
    let log = open(&mut disk, RecoveryHints::default()).expect("the same log");
    assert_eq!((log.log_start_offset(), read(&log, &disk).len()), (0, 1));
}

#[test]
fn zeros_after_the_log_start_offset_are_no_remote_prefix() {
    let mut disk = Workload { batches: 8, truncate_at: None, start: Some(7) }.run_workload();
    let path = format!("{DIR}/log-start-offset");
    let content = disk.read_file(&path).expect("a disk that works").expect("the log start has advanced");
    disk.replace(&path, [&content[..], &[0; 34]].concat().into()).expect("a disk that works");
    let log = open(&mut disk, RecoveryHints::default()).expect("the same log");
    assert_eq!(read(&log, &disk).len(), 8);
}

/// With any byte changed, a checkpoint yields either as many partitions as before or none.
#[test]
fn a_damaged_checkpoint_is_whole_or_nothing() {
    let mut disk = MemoryDisk::new();
    let offsets = [(TopicPartition::new("orders", 0), 5), (TopicPartition::new("orders", 1), 7)];
    write_offset_checkpoint("checkpoint", &offsets, &mut disk).expect("a disk that works");
    let good = disk.read_file("checkpoint").expect("a disk that works").expect("just written");
    for at in 0..good.len() {
        for mask in 1..=255 {
            let mut bytes = BytesMut::from(&good[..]);
            bytes[at] ^= mask;
            disk.replace("checkpoint", bytes.freeze()).expect("a disk that works");
            let found = read_offset_checkpoint("checkpoint", &disk);
            assert!(found.is_empty() || found.len() == offsets.len(), "{found:?}");
        }
    }
}
