//! Benchmarks of partition logs on an in-memory disk, without a cluster.

use broker::config::CleanupPolicy;
use broker::ids::{LogId, Offset, TopicId, TopicPartition};
use broker::log::{BatchBuilder, CleaningStatus, LogSettings, PartitionLog, RecoveryHints, list_partitions};
use broker::time::Instant;
use broker::{MemoryDisk, Outbox};

use super::{BenchError, Stopwatch};

const NOW: Instant = Instant::ZERO;

fn failed(why: impl ToString) -> BenchError {
    BenchError::BenchScenario { name: "storage", why: why.to_string() }
}

fn open(id: LogId, disk: &mut MemoryDisk) -> Result<PartitionLog, BenchError> {
    let cleanup_policy = CleanupPolicy { deletes: false, compacts: true };
    let settings = LogSettings { segment_bytes: 1 << 20, cleanup_policy, ..LogSettings::default() };
    PartitionLog::open(id, settings, RecoveryHints::default(), NOW, disk, &mut Outbox::default())
        .map_err(failed)
}

/// Creates a log of `batches` committed batches of 10 records of 100 bytes, with 100,000 keys in scattered
/// order.
fn filled_log(partition: i32, batches: u64, disk: &mut MemoryDisk) -> Result<PartitionLog, BenchError> {
    let mut log = open(
        LogId { partition: TopicPartition::new("table", partition), topic_id: TopicId::from_u128(7) },
        disk,
    )?;
    for number in 0..batches {
        let mut batch = BatchBuilder::new();
        for record in number * 10..(number + 1) * 10 {
            batch.push(
                NOW.as_unix_ms(),
                Some(&(record * 7_919 % 100_000).to_be_bytes()),
                Some(&[0; 100]),
                &[],
            );
        }
        log.append_as_leader(batch.build(), 0, NOW, disk, &mut Outbox::default()).map_err(failed)?;
    }
    log.set_high_watermark(Offset::MAX, None, &mut Outbox::default());
    Ok(log)
}

/// Returns the records that one pass of the log cleaner processes per second of CPU time.
pub(super) fn cleaning() -> Result<u64, BenchError> {
    let (disk, out) = (&mut MemoryDisk::new(), &mut Outbox::default());
    let mut log = filled_log(0, 100_000, disk)?;
    let clock = Stopwatch::start();
    let dirty_range = log.dirty_range(NOW).ok_or_else(|| failed("nothing is dirty"))?;
    log.begin_cleaning(dirty_range, NOW, disk, out).map_err(failed)?;
    while log.clean(NOW, disk, out).map_err(failed)? != CleaningStatus::Finished {
        for token in disk.complete_all() {
            _ = log.on_synced(token, &Ok(()), out);
        }
    }
    Ok(log.first_dirty_offset() as u64 * 1_000_000 / clock.cpu_us().max(1))
}

/// Returns the CPU time, in milliseconds, needed to recover 1,000 logs.
pub(super) fn recovery() -> Result<u64, BenchError> {
    let disk = &mut MemoryDisk::new();
    for partition in 0..1_000 {
        filled_log(partition, 100, disk)?;
    }
    disk.process_crash();
    let clock = Stopwatch::start();
    for id in list_partitions(disk) {
        open(id, disk)?;
    }
    Ok(clock.cpu_us().div_ceil(1_000))
}
