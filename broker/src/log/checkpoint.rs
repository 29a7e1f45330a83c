//! Offset checkpoint files: one offset per partition, in Kafka's text format (LOG-5).
//!
//! `replication-offset-checkpoint` and `recovery-point-offset-checkpoint` use this format. They may be stale
//! after a crash, so readers must clamp the offsets to the log's range.

use super::log_dir::LogDir;
use crate::collections::VecMap;
use crate::ids::*;
use crate::io::{Disk, DiskError, SyncToken};

/// Name of the high watermark checkpoint file.
pub const HIGH_WATERMARKS: &str = "replication-offset-checkpoint";
/// Name of the checkpoint file that says how far each log is compacted.
///
/// Differs from Kafka: `cleaner-offset-checkpoint` is written but never relied on, because each log tracks
/// how far it is compacted.
pub const CLEANER_OFFSETS: &str = "cleaner-offset-checkpoint";
/// Name of the recovery point checkpoint file.
pub const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";

/// Reads a checkpoint file. A missing, unreadable or malformed file is treated as empty, because checkpoints
/// are only hints.
///
/// Differs from Kafka: a malformed offset checkpoint file counts as empty. Kafka takes the log directory
/// offline. No fault leaves such a file, because it is replaced atomically.
pub fn read_offset_checkpoint(path: &str, disk: &dyn Disk) -> VecMap<TopicPartition, Offset> {
    let content = disk.read_file(path).ok().flatten();
    content.and_then(|bytes| parse(std::str::from_utf8(&bytes).ok()?)).unwrap_or_default()
}

fn parse(text: &str) -> Option<VecMap<TopicPartition, Offset>> {
    let mut lines = text.lines();
    if lines.next()? != "0" {
        return None;
    }
    let count: usize = lines.next()?.parse().ok()?;
    let offsets: VecMap<_, _> = lines.map(parse_line).collect::<Option<_>>()?;
    if offsets.len() == count { Some(offsets) } else { None }
}

fn parse_line(line: &str) -> Option<(TopicPartition, Offset)> {
    let mut fields = line.split(' ');
    let partition = TopicPartition::new(fields.next()?, fields.next()?.parse().ok()?);
    let offset = fields.next()?.parse().ok()?;
    if fields.next().is_none() { Some((partition, offset)) } else { None }
}

/// Atomically replaces a checkpoint file: version 0, the entry count, then one `topic partition offset` line
/// per entry.
///
/// # Errors
///
/// Any disk error.
pub fn write_offset_checkpoint(
    path: &str,
    offsets: &[(TopicPartition, Offset)],
    disk: &mut dyn Disk,
) -> Result<SyncToken, DiskError> {
    let mut text = format!("0\n{}\n", offsets.len());
    text.reserve(offsets.iter().map(|(partition, _)| partition.topic.len() + 12).sum());
    let mut number = itoa::Buffer::new();
    let mut value = itoa::Buffer::new();
    for (partition, offset) in offsets {
        text.extend([
            &partition.topic,
            " ",
            number.format(partition.partition),
            " ",
            value.format(*offset),
            "\n",
        ]);
    }
    disk.replace(path, text.into())
}

/// Removes a partition from the high watermark and recovery point checkpoints. Entries are keyed by name, so
/// after a crash a re-created partition would otherwise treat records as committed or durable that are not.
/// Fails on a disk error.
pub(super) fn remove_partition(
    log_dir: LogDir,
    partition: &TopicPartition,
    disk: &mut dyn Disk,
) -> Result<(), DiskError> {
    for path in &[HIGH_WATERMARKS, RECOVERY_POINTS].map(|name| log_dir.path(name)) {
        let mut offsets = read_offset_checkpoint(path, disk);
        if offsets.remove(partition).is_some_and(|offset| offset > 0) {
            write_offset_checkpoint(path, &offsets.into_iter().collect::<Vec<_>>(), disk)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemoryDisk;

    #[test]
    fn checkpoint_round_trips() {
        let mut disk = MemoryDisk::new();
        let offsets = [(TopicPartition::new("a", 0), 5), (TopicPartition::new("b-1", 12), i64::MAX)];
        write_offset_checkpoint("replication-offset-checkpoint", &offsets, &mut disk).unwrap();
        let content = disk.read_file("replication-offset-checkpoint").unwrap().unwrap();
        assert_eq!(content, "0\n2\na 0 5\nb-1 12 9223372036854775807\n");
        assert_eq!(
            read_offset_checkpoint("replication-offset-checkpoint", &disk),
            offsets.into_iter().collect::<VecMap<_, _>>()
        );
    }

    #[test]
    fn malformed_checkpoint_reads_as_empty() {
        let mut disk = MemoryDisk::new();
        assert!(read_offset_checkpoint("missing", &disk).is_empty());
        for content in ["", "1\n0\n", "0\n2\na 0 5\n", "0\n1\na 0\n", "0\n1\na 0 5 6\n", "0\nx\n", "\u{1}"] {
            disk.replace("c", content.into()).unwrap();
            assert!(read_offset_checkpoint("c", &disk).is_empty(), "{content:?}");
        }
    }
}
