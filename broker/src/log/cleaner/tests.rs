//! Cleaner tests for crashes, truncation, corruption and codecs. `tests/suite/storage/` compares the retained
//! records with Kafka's.

use std::collections::BTreeMap;

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::rewrite::with_records;
use crate::config::CleanupPolicy;
use crate::disk::UnsyncedData;
use crate::ids::{LeaderEpoch, Offset};
use crate::io::Disk;
use crate::log::compression::decompressed;
use crate::log::fixture::{Fixture, NOW};
use crate::log::*;
use crate::time::Duration;

/// Returns a compacted log with three batches per segment, which is cleaned at any dirty ratio.
fn compacted() -> Fixture {
    Fixture::new(LogSettings {
        segment_bytes: 220,
        cleanup_policy: CleanupPolicy { deletes: false, compacts: true },
        compaction: CompactionSettings { min_dirty_ppm: 0, ..CompactionSettings::default() },
        ..LogSettings::default()
    })
}

impl Fixture {
    /// Commits a batch for each key.
    fn write(&mut self, keys: &[u8], epoch: LeaderEpoch) {
        for key in keys {
            let mut batch = BatchBuilder::new();
            batch.push(NOW.as_unix_ms(), Some(&[*key]), Some(b"v"), &[]);
            self.append(batch.build(), epoch).unwrap();
        }
        self.log.set_high_watermark(Offset::MAX, None, &mut self.out);
    }

    /// Runs at most `steps` steps of a pass, leaving the syncs of the last step in flight.
    fn clean(&mut self, steps: usize) -> Result<CleaningStatus, LogError> {
        let Some(dirty_range) = self.log.dirty_range(NOW) else { return Ok(CleaningStatus::Finished) };
        self.log.begin_cleaning(dirty_range, NOW, &mut self.disk, &mut self.out)?;
        (0..steps).try_fold(CleaningStatus::Syncing, |_, _| {
            for token in self.disk.complete_all() {
                self.log.on_synced(token, &Ok(()), &mut self.out);
                self.log.delete_obsolete_segments(&mut self.disk, &mut self.out)?;
            }
            self.log.clean(NOW, &mut self.disk, &mut self.out)
        })
    }

    /// Key and offset of each record.
    fn records(&self) -> Vec<(u8, Offset)> {
        let mut next = self.log.log_start_offset();
        let mut all = Vec::new();
        while let Some(Ok(batch)) = batches(self.read(next, Offset::MAX, 1, true)).next() {
            batch.validate().unwrap();
            all.extend(batch.records().flatten().map(|record| (record.key.unwrap()[0], record.offset)));
            next = batch.header.next_offset();
        }
        all
    }

    fn table(&self) -> BTreeMap<u8, Offset> {
        self.records().into_iter().collect()
    }
}

const ALL: usize = 100;

#[test]
fn crashes_at_any_step_lose_no_key_no_offset_and_no_epoch() {
    for seed in 0..400 {
        let mut log = compacted();
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        for epoch in 0..10 {
            let keys: Vec<u8> = (0..rng.gen_range(1..9)).map(|_| rng.gen_range(0..4)).collect();
            log.write(&keys, epoch);
            log.flush();
            let before = (log.table(), log.log.log_end_offset(), log.log.epochs().clone());
            log.clean(rng.gen_range(0..14)).unwrap();
            for _ in 0..rng.gen_range(1..4) {
                if rng.gen_ratio(1, 2) {
                    log.disk.power_loss(UnsyncedData::Random(&mut rng));
                }
                log.reopen(RecoveryHints::default()).unwrap();
                assert_eq!(
                    (log.table(), log.log.log_end_offset(), log.log.epochs().clone()),
                    before,
                    "seed {seed}"
                );
                assert!(log.disk.list("orders-0").iter().all(|name| !name.contains(".log.")));
            }
        }
        assert!(log.log.has_gaps());
    }
}

#[test]
fn truncation_at_any_offset_aborts_the_pass_and_survives_a_restart() {
    for (steps, to) in (0..12).flat_map(|steps| (0..16).map(move |to| (steps, to))) {
        let mut log = compacted();
        log.write(b"aaxaaayaaa", 0);
        log.clean(ALL).unwrap();
        log.write(b"zaaaaa", 0);
        log.clean(steps).unwrap();
        let mut expected = log.records();
        log.truncate(to);
        assert_eq!(log.log.log_end_offset(), to, "also in a gap");
        assert_eq!(log.log.clean(NOW, &mut log.disk, &mut log.out), Ok(CleaningStatus::Finished));
        expected.retain(|(_, offset)| *offset < to);
        expected.push((b'n', log.log.log_end_offset()));
        log.write(b"n", 1);
        log.reopen(RecoveryHints::default()).unwrap();
        assert_eq!(log.records(), expected, "{steps} steps, truncated to {to}");
        assert!(log.log.first_dirty_offset() <= to);
    }
}

#[test]
fn recovery_keeps_a_prefix_of_the_log_after_any_corruption() {
    for seed in 0..2_000 {
        let mut log = compacted();
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        log.write(b"xaaaaayaazaaa", 0);
        log.clean(rng.gen_range(0..14)).unwrap();
        let mut files: Vec<_> = log.disk.files().filter(|(path, _)| !path.ends_with(".metadata")).collect();
        let (path, bytes) = files.swap_remove(rng.gen_range(0..files.len()));
        if rng.gen_ratio(1, 5) || !log.disk.corrupt_byte(&path, rng.gen_range(0..=bytes.len() as u64)) {
            log.disk.remove(&path).unwrap();
        }
        log.reopen(RecoveryHints::default()).unwrap();
        let unique: Vec<u8> =
            log.records().into_iter().map(|(key, _)| key).filter(|key| *key != b'a').collect();
        assert!(b"xyz".starts_with(&unique), "seed {seed}: {path}");
    }
}

#[test]
fn reappearing_old_segment_does_not_truncate_a_corrupt_cleaned_segment_further() {
    let mut log = compacted();
    log.write(b"abcdefghijk", 0);
    let mut segments = log.disk.files().filter(|(path, _)| path.ends_with(".log")).collect::<Vec<_>>();
    log.log.settings.segment_bytes = 1_000;
    log.clean(ALL).unwrap();
    let (copy, bytes) = log.disk.files().find(|(path, _)| *path == segments[0].0).unwrap();
    assert!(log.disk.corrupt_byte(&copy, bytes.len() as u64 - 2), "in the batch at 8");
    let (path, second) = segments.swap_remove(1);
    log.disk.preload(path, second);
    for _ in 0..2 {
        log.reopen(RecoveryHints::default()).unwrap();
        assert_eq!(log.log.log_end_offset(), 8);
    }
}

#[test]
fn a_follower_copies_gaps_and_keeps_them() {
    let mut leader = compacted();
    let mut follower = compacted();
    leader.write(b"aaaxaaaaab", 0);
    leader.clean(ALL).unwrap();
    while follower.log.log_end_offset() < 10 {
        follower.append_as_follower(leader.read(follower.log.log_end_offset(), 10, 1, true)).unwrap();
    }
    follower.reopen(RecoveryHints::default()).unwrap();
    assert_eq!(follower.records(), [(b'x', 3), (b'a', 8), (b'b', 9)]);
}

#[test]
fn a_damaged_batch_is_not_copied_under_a_new_checksum() {
    let mut log = compacted();
    log.write(b"aaaa", 0);
    log.disk.corrupt_byte("orders-0/00000000000000000000.log", 68);
    assert!(matches!(log.clean(ALL), Err(LogError::Corrupt(BatchError::Checksum { .. }))));
    assert!(!log.log.has_gaps());
}

#[test]
fn dirty_ratio_lags_and_throttle_schedule_cleaning() {
    let mut log = compacted();
    log.write(b"abcd", 0);
    log.clean(ALL).unwrap();
    log.write(b"efg", 0);
    let mut is_due = |min_dirty_ppm, min_lag_ms, max_lag_ms| {
        log.log.settings.compaction =
            CompactionSettings { min_dirty_ppm, min_lag_ms, max_lag_ms, ..CompactionSettings::default() };
        log.log.dirty_range(NOW + Duration::from_millis(100)).is_some()
    };
    assert!(!is_due(500_000, 0, 100) && is_due(499_999, 0, 100) && is_due(500_000, 0, 99));
    assert!(!is_due(0, 101, 200) && is_due(0, 100, 200) && is_due(0, 0, 200));
    log.log.settings.compaction.bytes_per_second = 70;
    assert_eq!(log.clean(ALL), Ok(CleaningStatus::Throttled(NOW + Duration::from_secs(3))));
}

#[test]
fn a_copy_keeps_codec_timestamps_and_headers() {
    let mut builder = BatchBuilder::new();
    builder.push(9, Some(b"a"), Some(b"1"), &[]).push(5, Some(b"b"), None, &[(b"h", Some(b"x"))]);
    let whole = Batch::parse(&builder.build()).unwrap();
    let kept: Vec<Record<'_>> = whole.records().flatten().skip(1).collect();
    let plain = with_records(&whole.header, &kept, Some(1_000)).unwrap();
    assert_eq!(plain.records().flatten().collect::<Vec<_>>(), kept);
    assert_eq!((plain.header.max_timestamp, plain.header.delete_horizon()), (5, Some(1_000)));
    for codec in 1..=ZSTD {
        let packed =
            with_records(&BatchHeader { attributes: codec, ..whole.header }, &kept, Some(1_000)).unwrap();
        assert_eq!(decompressed(packed.header.compression(), packed.body()).unwrap(), plain.body());
    }
}
