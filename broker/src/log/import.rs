//! Imports a partition directory that Apache Kafka wrote, so that this broker can open it.

use super::cleaner::{Extent, write_extents_of};
use super::segment::{Segment, SegmentName};
use super::start::LogStartCheckpoint;
use crate::io::{Disk, DiskError};

/// Suffixes of the files that Kafka derives from segments. This broker does not maintain them, and Kafka
/// rebuilds them if they are missing.
const DERIVED: [&str; 4] = [".index", ".timeindex", ".txnindex", ".snapshot"];

/// Imports the directory if it contains index or snapshot files written by Kafka: records the first segment's
/// base offset as the log start offset, records that offset gaps between segments are not corruption, and
/// removes those files. Fails on a disk error.
pub(super) fn import_kafka_log(dir: &str, disk: &mut dyn Disk) -> Result<(), DiskError> {
    let (derived, others): (Vec<_>, Vec<_>) =
        disk.list(dir).into_iter().partition(|name| DERIVED.iter().any(|suffix| name.ends_with(suffix)));
    if derived.is_empty() {
        return Ok(());
    }
    let names: Vec<SegmentName> = others.iter().filter_map(|name| SegmentName::parse(name)).collect();
    let mut short = Vec::new();
    for pair in names.windows(2) {
        let (mut segment, has_bad_tail) = Segment::open(dir, pair[0], false, true, disk)?;
        if !has_bad_tail && segment.next_offset() < pair[1].base_offset {
            segment.extent =
                Some(Extent { end: pair[1].base_offset, generation: 0, digest: segment.digest() });
            short.push(segment);
        }
    }
    write_extents_of(short.iter(), dir, disk)?;
    if let Some(first) = names.first() {
        LogStartCheckpoint::within(first, first.base_offset).write(dir, disk)?;
    }
    derived.iter().try_for_each(|name| disk.remove(&format!("{dir}/{name}")))
}

#[cfg(test)]
mod tests {
    use crate::io::Disk;
    use crate::log::fixture::{Fixture, batch};
    use crate::log::{LogSettings, RecoveryHints, stamp};

    #[test]
    fn log_written_by_kafka_may_start_anywhere_and_have_gaps() {
        let mut log = Fixture::new(LogSettings::default());
        log.disk.remove(&format!("orders-0/{:020}.log", 0)).unwrap();
        for base in [10, 20] {
            log.disk.preload(format!("orders-0/{base:020}.log"), stamp(batch(1, 1), base + 3, 0));
            log.disk.preload(format!("orders-0/{base:020}.index"), "".into());
        }
        for _ in 0..2 {
            log.reopen(RecoveryHints::default()).unwrap();
            assert_eq!(log.log.log_start_offset(), 10);
            assert_eq!(
                log.log.batch_summaries().map(|batch| batch.base_offset).collect::<Vec<_>>(),
                [13, 23]
            );
        }
    }
}
