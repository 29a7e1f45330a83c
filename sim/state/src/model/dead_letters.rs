//! The dead letters of share groups, as the logs of their topics have them (KIP-1191).

use broker::ids::{LeaderEpoch, Offset, TopicPartition};
use broker::log::{Batch, Record};
use plan::HostId;

use super::{Model, ShareKey};

/// The value of the header `__dlq.errors.message` after a REJECT. Source: KIP-1191.
const REJECTED: &str = "Offset rejected by client.";

/// A record in a dead-letter topic, whose headers name a record of a share-partition.
#[derive(Debug, Clone)]
pub struct DeadLetter {
    /// The share-partition that it names.
    pub source: ShareKey,
    /// The offset that it names.
    pub source_offset: Offset,
    /// The delivery count that it names.
    pub delivery_count: i16,
    /// Whether it names a REJECT as the reason, and not the delivery limit.
    pub is_rejected: bool,
    /// Its key and its value.
    pub content: [Option<Vec<u8>>; 2],
    /// The index of its own log, its offset there and its leader epoch.
    position: (usize, Offset, LeaderEpoch),
}

fn header<T: std::str::FromStr>(record: &Record<'_>, name: &str) -> Option<T> {
    let (_, value) = record.headers.iter().find(|(key, _)| *key == name.as_bytes())?;
    str::from_utf8((*value)?).ok()?.parse().ok()
}

impl Model {
    /// Returns the dead letters in a batch of the log with this index.
    pub fn dead_letters_in(&self, log: usize, batch: &Batch) -> Vec<DeadLetter> {
        let parse = |record: Record<'_>| {
            let group: String = header(&record, "__dlq.errors.group")?;
            let topic: String = header(&record, "__dlq.errors.topic")?;
            let partition = TopicPartition::new(topic, header(&record, "__dlq.errors.partition")?);
            Some(DeadLetter {
                source: (group.into(), self.log_of(&partition)?),
                source_offset: header(&record, "__dlq.errors.offset")?,
                delivery_count: header(&record, "__dlq.errors.delivery.count")?,
                is_rejected: header::<String>(&record, "__dlq.errors.message")? == REJECTED,
                content: [record.key, record.value].map(|bytes| bytes.map(Vec::from)),
                position: (log, record.offset, batch.header.leader_epoch),
            })
        };
        batch.records().map_while(Result::ok).filter_map(parse).collect()
    }

    /// Counts the dead letters as written that a replica's high watermark has passed.
    pub(super) fn commit_dead_letters(&mut self, index: usize, host: HostId) {
        let shares = &mut self.shares;
        let log = &self.logs[index];
        let is_committed = |letter: &mut DeadLetter| {
            let (letter_log, offset, epoch) = letter.position;
            letter_log == index
                && log.replica(host).is_some_and(|replica| {
                    offset < replica.high_watermark && replica.chain.epoch_at(offset) == Some(epoch)
                })
        };
        for letter in shares.uncommitted_letters.extract_if(.., is_committed) {
            if let Some(partition) = shares.partitions.get_mut(&letter.source)
                && partition.completed.contains(letter.source_offset)
            {
                partition.dead_letters.insert(letter.source_offset);
            }
        }
    }
}
