//! Partition directory names, and the `partition.metadata` file that records a directory's topic id
//! (KIP-516).

use bytes::Bytes;

use super::log_dir::{LogDir, LogLocation};
use crate::collections::VecMap;
use crate::ids::*;
use crate::io::{Disk, DiskError};

const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// Returns the path of a partition's directory in `log_dir`.
pub fn directory(log_dir: LogDir, partition: &TopicPartition) -> String {
    log_dir.path(&format!("{}-{}", partition.topic, partition.partition))
}

/// The path of a log's `partition.metadata`.
pub(super) fn metadata_path(dir: &str) -> String {
    format!("{dir}/partition.metadata")
}

/// The content of `partition.metadata`, in Kafka's text format.
///
/// Differs from Kafka: with several log directories, `partition.metadata` has a third line, which says since
/// when the log is in its directory.
pub(super) fn metadata_text(topic_id: TopicId, location: LogLocation) -> Bytes {
    let since = if location.since > 0 { format!("since: {}\n", location.since) } else { String::new() };
    format!("version: 0\ntopic_id: {}\n{since}", encode_id(topic_id)).into()
}

/// Reads the content of `partition.metadata`; `None` if it is malformed.
pub(super) fn parse_metadata(content: &[u8]) -> Option<TopicId> {
    let text = std::str::from_utf8(content).ok()?;
    let mut lines = text.lines();
    if lines.next()? != "version: 0" {
        return None;
    }
    decode_id(lines.next()?.strip_prefix("topic_id: ")?)
}

/// Scans the disk for logs, as a broker does at startup, in order of directory name. Skips directories
/// without a readable `partition.metadata`, because nothing in them was ever reported as durable.
pub fn find_logs(disk: &dyn Disk) -> Vec<(LogId, LogLocation)> {
    let mounted = disk.list("").into_iter().map(|name| LogDir::of(&name)).filter(|dir| *dir != LogDir::FIRST);
    let mut found = Vec::new();
    for log_dir in [LogDir::FIRST].into_iter().chain(mounted) {
        found.extend(disk.list(&log_dir.root()).iter().filter_map(|name| log_in(log_dir, name, disk)));
    }
    let mut newest: VecMap<LogId, LogLocation> = VecMap::new();
    for (id, location) in &found {
        let latest = newest.entry(id.clone()).or_default();
        *latest = (*latest).max(*location);
    }
    found.retain(|(id, location)| newest[id] == *location);
    found
}

/// Returns the ids of all logs on the disk.
pub fn list_partitions(disk: &dyn Disk) -> Vec<LogId> {
    find_logs(disk).into_iter().map(|(id, _)| id).collect()
}

/// Deletes the log of a partition, whatever its topic id, from the disk of a stopped broker.
///
/// # Errors
///
/// Any disk error.
pub fn delete_log(partition: &TopicPartition, disk: &mut dyn Disk) -> Result<(), DiskError> {
    for (_, location) in find_logs(disk).into_iter().filter(|(id, _)| id.partition == *partition) {
        disk.remove_dir(&directory(location.log_dir, partition))?;
        super::checkpoint::remove_partition(location.log_dir, partition, disk)?;
    }
    Ok(())
}

fn log_in(log_dir: LogDir, name: &str, disk: &dyn Disk) -> Option<(LogId, LogLocation)> {
    let (topic, number) = name.rsplit_once('-')?;
    let partition = TopicPartition::new(topic, number.parse().ok()?);
    let content = disk.read_file(&metadata_path(&log_dir.path(name))).ok()??;
    let since = std::str::from_utf8(&content)
        .ok()?
        .lines()
        .find_map(|line| line.strip_prefix("since: ")?.parse().ok());
    Some((
        LogId { partition, topic_id: parse_metadata(&content)? },
        LogLocation { since: since.unwrap_or(0), log_dir },
    ))
}

/// Encodes a topic id as Kafka does, in URL-safe base64 without padding: 22 characters, the last one holding
/// two bits.
pub(crate) fn encode_id(id: TopicId) -> String {
    let bits = id.as_u128();
    let digits = (0..21).map(|i| (bits >> (122 - 6 * i)) as usize & 63).chain([(bits as usize & 3) << 4]);
    digits.map(|digit| char::from(ALPHABET[digit])).collect()
}

/// Decodes a topic id from Kafka's text form.
pub(crate) fn decode_id(text: &str) -> Option<TopicId> {
    if text.len() != 22 {
        return None;
    }
    let mut bits = 0u128;
    for (i, character) in text.bytes().enumerate() {
        let digit = ALPHABET.iter().position(|c| *c == character)? as u128;
        bits = if i < 21 { bits << 6 | digit } else { bits << 2 | digit >> 4 };
    }
    Some(TopicId::from_u128(bits))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::disk::MemoryDisk;

    #[test]
    fn ids_are_written_as_kafka_writes_them() {
        assert_eq!(encode_id(METADATA_TOPIC_ID), "AAAAAAAAAAAAAAAAAAAAAQ");
        assert_eq!(encode_id(Uuid::from_u128(u128::MAX)), "_____________________w");
        assert_eq!(decode_id("AAAA"), None);
        assert_eq!(decode_id("AAAAAAAAAAAAAAAAAAAA!Q"), None);
    }

    #[test]
    fn logs_are_found_by_their_partition_metadata() {
        let mut disk = MemoryDisk::new();
        let id = Uuid::from_u128(5);
        for dir in ["with-dash-12", "plain-0", "nothing", "bad-x"] {
            disk.replace(&metadata_path(dir), metadata_text(id, LogLocation::default())).unwrap();
        }
        disk.open("remains-0/00000000000000000000.log", true).unwrap();
        disk.replace(&metadata_path("torn-0"), "version: 0\n".into()).unwrap();
        let found: Vec<String> = list_partitions(&disk).iter().map(|log| log.to_string()).collect();
        assert_eq!(found, ["plain/0", "with-dash/12"]);
    }

    proptest! {
        #[test]
        fn topic_ids_round_trip(bits in any::<u128>()) {
            let id = Uuid::from_u128(bits);
            prop_assert_eq!(parse_metadata(&metadata_text(id, LogLocation::default())), Some(id));
        }
    }
}
