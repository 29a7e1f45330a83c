//! The name and format of a snapshot file (KIP-630).
//!
//! The file is named `<20 digits of the end offset>-<10 digits of the epoch>.checkpoint` and is stored next
//! to the segments, as in Kafka. It is a sequence of record batches: a control batch with the header (and the
//! voter set, if the log ever had one), the metadata records, and a control batch with the footer. A file
//! without the footer is invalid.
//!
//! Differs from Kafka: snapshot files have no timestamps, so equal states give identical files.

use bytes::{Bytes, BytesMut};

use super::control_records::{ControlRecord, control_batch, read_control_batch};
use super::voters::VoterSet;
use crate::ids::{LeaderEpoch, Offset};
use crate::log::{BatchBuilder, batches};
use crate::metadata::MetadataSnapshot;

/// The number of records per batch in a snapshot. This project's choice, not Kafka's.
const RECORDS_PER_BATCH: usize = 500;
/// The timestamp of all batches in a snapshot.
const NO_TIMESTAMP: i64 = -1;

/// The id of a snapshot, which covers all records below `end_offset`. The last of them has epoch `epoch`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SnapshotId {
    /// The offset after the last record that the snapshot covers.
    pub end_offset: Offset,
    /// The epoch of the last record that the snapshot covers.
    pub epoch: LeaderEpoch,
}

impl SnapshotId {
    /// Returns the path of the snapshot's file in `dir`.
    pub fn path(&self, dir: &str) -> String {
        format!("{dir}/{:020}-{:010}.checkpoint", self.end_offset, self.epoch)
    }

    /// Parses a snapshot file name. Returns `None` for any other name.
    pub fn parse(file_name: &str) -> Option<SnapshotId> {
        let (offset, epoch) = file_name.strip_suffix(".checkpoint")?.split_once('-')?;
        let is_number = |text: &str, digits| text.len() == digits && text.bytes().all(|b| b.is_ascii_digit());
        if !is_number(offset, 20) || !is_number(epoch, 10) {
            return None;
        }
        Some(SnapshotId { end_offset: offset.parse().ok()?, epoch: epoch.parse().ok()? })
    }
}

/// The content of a snapshot.
#[derive(Debug, Clone, PartialEq)]
pub struct SnapshotContent {
    /// The metadata state.
    pub metadata: MetadataSnapshot,
    /// The voter set, if a record below the end offset defined one (KIP-853).
    pub voters: Option<VoterSet>,
}

impl SnapshotContent {
    /// Returns the snapshot's id.
    pub fn id(&self) -> SnapshotId {
        SnapshotId { end_offset: self.metadata.end_offset, epoch: self.metadata.epoch }
    }

    /// Encodes the snapshot as the content of its file.
    pub fn encode(&self) -> Bytes {
        let mut file = BytesMut::new();
        let mut offset = 0;
        let mut add = |batch: BatchBuilder| {
            let count = batch.len() as Offset;
            file.extend_from_slice(&batch.base_offset(offset).leader_epoch(self.metadata.epoch).build());
            offset += count;
        };
        let mut head = vec![ControlRecord::SnapshotHeader];
        if let Some(voters) = &self.voters {
            head.extend([ControlRecord::KRaftVersion(1), ControlRecord::Voters(voters.clone())]);
        }
        add(control_batch(&head, NO_TIMESTAMP));
        for records in self.metadata.records.chunks(RECORDS_PER_BATCH) {
            let mut batch = BatchBuilder::new();
            for record in records {
                batch.push(NO_TIMESTAMP, None, Some(record), &[]);
            }
            add(batch);
        }
        add(control_batch(&[ControlRecord::SnapshotFooter], NO_TIMESTAMP));
        file.freeze()
    }

    /// Decodes a snapshot file. Returns `None` if it is corrupt or incomplete.
    pub fn decode(id: SnapshotId, file: Bytes) -> Option<SnapshotContent> {
        let mut voters = None;
        let mut records = Vec::new();
        let mut is_begun = false;
        let mut is_complete = false;
        for batch in batches(file) {
            let batch = batch.ok()?;
            batch.validate().ok()?;
            if is_complete || batch.header.leader_epoch != id.epoch {
                return None;
            }
            if !batch.header.is_control() {
                if !is_begun {
                    return None;
                }
                for record in batch.records() {
                    records.push(batch.bytes.slice_ref(record.ok()?.value?));
                }
                continue;
            }
            for record in read_control_batch(&batch)? {
                match record {
                    ControlRecord::SnapshotHeader if !is_begun => is_begun = true,
                    ControlRecord::SnapshotFooter if is_begun => is_complete = true,
                    ControlRecord::Voters(set) if is_begun => voters = Some(set),
                    ControlRecord::KRaftVersion(_) | ControlRecord::Unknown(_) if is_begun => {}
                    _ => return None,
                }
            }
        }
        let metadata = MetadataSnapshot { end_offset: id.end_offset, epoch: id.epoch, records };
        if is_complete { Some(SnapshotContent { metadata, voters }) } else { None }
    }
}

#[cfg(test)]
mod tests {
    use super::super::voters::Voter;
    use super::*;
    use crate::ids::{NodeId, Uuid};

    fn content(records: usize, with_voters: bool) -> SnapshotContent {
        let voter = Voter { directory_id: Uuid::from_u128(3), address: None };
        SnapshotContent {
            metadata: MetadataSnapshot {
                end_offset: 77,
                epoch: 4,
                records: (0..records).map(|n| Bytes::from(format!("record {n}"))).collect(),
            },
            voters: with_voters.then(|| [(NodeId(1), voter)].into()),
        }
    }

    #[test]
    fn a_snapshot_round_trips() {
        for content in [content(0, false), content(1, true), content(1_700, false)] {
            assert_eq!(SnapshotContent::decode(content.id(), content.encode()), Some(content));
        }
    }

    #[test]
    fn a_truncated_or_corrupt_file_is_rejected() {
        let content = content(3, true);
        let file = content.encode();
        for length in 0..file.len() {
            assert_eq!(
                SnapshotContent::decode(content.id(), file.slice(..length)),
                None,
                "truncated to {length}"
            );
        }
        for at in 0..file.len() {
            let mut damaged = file.to_vec();
            damaged[at] ^= 1;
            if let Some(read) = SnapshotContent::decode(content.id(), damaged.into()) {
                // The base offset is not covered by the checksum, and is not used.
                assert_eq!(read, content, "byte {at}");
            }
        }
        let twice = [file.clone(), file].concat();
        assert_eq!(SnapshotContent::decode(content.id(), twice.into()), None);
    }

    #[test]
    fn file_names_match_kafkas() {
        let id = SnapshotId { end_offset: 77, epoch: 4 };
        assert_eq!(id.path("d"), "d/00000000000000000077-0000000004.checkpoint");
        assert_eq!(SnapshotId::parse("00000000000000000077-0000000004.checkpoint"), Some(id));
        for other in ["77-4.checkpoint", "00000000000000000077-0000000004.log", "x.checkpoint"] {
            assert_eq!(SnapshotId::parse(other), None);
        }
        assert!(id < SnapshotId { end_offset: 78, epoch: 3 });
    }
}
