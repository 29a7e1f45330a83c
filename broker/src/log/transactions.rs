//! The open and aborted transactions of a log, derived from its batches (KIP-98, TXN-6, TXN-7).
//!
//! Differs from Kafka: a Fetch response lists aborted transactions only up to its last record. Kafka may list
//! later ones.

use bytes::{BufMut, Bytes, BytesMut};

use super::batch::{Batch, BatchHeader};
use super::batch_builder::BatchBuilder;
use crate::collections::VecMap;
use crate::ids::*;
use crate::time::Instant;

/// Version of the key and of the value of a marker's record.
const VERSION: i16 = 0;
/// Types of control records that end a transaction (`ControlRecordType`).
const ABORT: i16 = 0;
const COMMIT: i16 = 1;

/// A transaction marker: the control record that the transaction coordinator writes to each partition of a
/// transaction to end it. Source: `EndTransactionMarker`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Marker {
    /// True for COMMIT, false for ABORT.
    pub is_commit: bool,
    /// The leader epoch in which the coordinator leads its partition of `__transaction_state`.
    pub coordinator_epoch: LeaderEpoch,
}

impl Marker {
    /// Builds the control batch that ends the given producer's transaction.
    pub fn to_batch(self, id: ProducerId, epoch: ProducerEpoch, now: Instant) -> Bytes {
        let mut key = BytesMut::new();
        let mut value = BytesMut::new();
        key.put_i16(VERSION);
        key.put_i16(if self.is_commit { COMMIT } else { ABORT });
        value.put_i16(VERSION);
        value.put_i32(self.coordinator_epoch);
        let mut batch = BatchBuilder::new().producer(id, epoch, -1).transactional().control();
        batch.push(now.as_unix_ms(), Some(&key), Some(&value), &[]);
        batch.build()
    }

    /// Parses the marker in a batch. Returns `None` if there is none or its type is unknown.
    pub fn of(batch: &Batch) -> Option<Marker> {
        if !is_marker(&batch.header) {
            return None;
        }
        let record = batch.records().next()?.ok()?;
        let is_commit = match record.key?.get(2..4)? {
            [0, 0] => false,
            [0, 1] => true,
            _ => return None,
        };
        let coordinator_epoch = i32::from_be_bytes(record.value?.get(2..6)?.try_into().ok()?);
        Some(Marker { is_commit, coordinator_epoch })
    }
}

/// Returns whether the header is that of a transaction marker. Control batches in the metadata log are not
/// transactional.
pub(super) fn is_marker(header: &BatchHeader) -> bool {
    header.is_control() && header.is_transactional()
}

/// An aborted transaction, whose records `read_committed` consumers must skip.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// The transaction's producer id.
    pub producer_id: ProducerId,
    /// The offset of the transaction's first record.
    pub first_offset: Offset,
    /// The offset of the transaction's abort marker.
    pub last_offset: Offset,
}

/// The transactions of one log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Transactions {
    /// The offset of the first record of each producer's open transaction.
    pub(super) open: VecMap<ProducerId, Offset>,
    /// Transactions whose marker was not yet replicated when the high watermark last moved, as a map from
    /// marker offset to first offset.
    unreplicated: VecMap<Offset, Offset>,
    /// The aborted transactions, ordered by marker offset.
    aborted: Vec<AbortedTransaction>,
    /// The offset of each producer's last marker, even if that marker ended no transaction.
    last_markers: VecMap<ProducerId, Offset>,
}

impl Transactions {
    /// Updates the state with a batch and its marker, if any. Returns the transaction that the marker aborts.
    pub(super) fn update(
        &mut self,
        header: &BatchHeader,
        marker: Option<Marker>,
    ) -> Option<AbortedTransaction> {
        if !header.is_transactional() {
            return None;
        }
        let producer_id = header.producer_id;
        if !header.is_control() {
            self.open.entry(producer_id).or_insert(header.base_offset);
            return None;
        }
        let last_offset = header.base_offset;
        self.last_markers.insert(producer_id, last_offset);
        let is_commit = marker?.is_commit;
        let first_offset = self.open.remove(&producer_id)?;
        self.unreplicated.insert(last_offset, first_offset);
        let aborted = (!is_commit).then_some(AbortedTransaction { producer_id, first_offset, last_offset });
        self.aborted.extend(aborted);
        aborted
    }

    /// Returns whether the producer has an open transaction.
    pub fn is_open(&self, producer_id: ProducerId) -> bool {
        self.open.contains_key(&producer_id)
    }

    /// The offset of the first record of the producer's open transaction.
    pub fn current_txn_first_offset(&self, producer_id: ProducerId) -> Option<Offset> {
        self.open.get(&producer_id).copied()
    }

    /// Returns the offset of the producer's last marker, if it is still in the log.
    pub fn last_marker(&self, producer_id: ProducerId) -> Option<Offset> {
        self.last_markers.get(&producer_id).copied()
    }

    /// Treats the transactions whose markers are below `high_watermark` as complete, so that they no longer
    /// hold back the last stable offset.
    pub(super) fn on_high_watermark_updated(&mut self, high_watermark: Offset) {
        self.unreplicated.retain(|marker, _| *marker >= high_watermark);
    }

    /// Returns the first unstable offset: the start of the earliest transaction that is open or whose marker
    /// is not yet replicated (TXN-7).
    pub fn first_unstable_offset(&self) -> Option<Offset> {
        self.open.values().chain(self.unreplicated.values()).min().copied()
    }

    /// The aborted transactions with records in `from..until`, in the order of their markers, as in
    /// Kafka's transaction index. A consumer has to sort them.
    pub fn aborted(&self, from: Offset, until: Offset) -> Vec<AbortedTransaction> {
        let first = self.aborted.partition_point(|aborted| aborted.last_offset < from);
        let overlaps = |aborted: &&AbortedTransaction| aborted.first_offset < until;
        self.aborted[first..].iter().filter(overlaps).copied().collect()
    }

    /// Drops the aborted transactions with these marker offsets (ascending), whose records the cleaner has
    /// removed. A consumer that received an aborted transaction without its marker would treat the producer's
    /// next transaction as aborted.
    pub(super) fn remove_aborted(&mut self, markers: &[Offset]) {
        self.aborted.retain(|aborted| markers.binary_search(&aborted.last_offset).is_err());
    }

    /// Drops the aborted transactions and markers below `log_start`.
    pub(super) fn truncate_from_start(&mut self, log_start: Offset) {
        self.aborted.retain(|aborted| aborted.last_offset >= log_start);
        self.last_markers.retain(|_, marker| *marker >= log_start);
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixture::*;
    use super::super::{AppendError, LogSettings, PartitionLog, RecoveryHints};
    use super::*;
    use crate::trace::Observation;

    const COORDINATOR: LeaderEpoch = 3;

    /// A transactional record of a producer; its sequence is given.
    fn record(id: ProducerId, epoch: ProducerEpoch, sequence: i32) -> Bytes {
        fill(BatchBuilder::new().producer(id, epoch, sequence).transactional(), 1, 1)
    }

    fn end(
        log: &mut Fixture,
        id: ProducerId,
        epoch: ProducerEpoch,
        is_commit: bool,
    ) -> Result<(), AppendError> {
        end_by(log, COORDINATOR, id, epoch, is_commit)
    }

    fn end_by(
        log: &mut Fixture,
        coordinator_epoch: LeaderEpoch,
        id: ProducerId,
        epoch: ProducerEpoch,
        is_commit: bool,
    ) -> Result<(), AppendError> {
        let marker = Marker { is_commit, coordinator_epoch }.to_batch(id, epoch, NOW);
        log.log.append_as_coordinator(marker, 0, NOW, &mut log.disk, &mut log.out).map(|_| ())
    }

    fn log() -> Fixture {
        Fixture::new(LogSettings::default())
    }

    fn replicate(log: &mut Fixture, high_watermark: Offset) -> Offset {
        log.log.set_high_watermark(high_watermark, None, &mut log.out);
        log.log.last_stable_offset()
    }

    fn aborted(log: &PartitionLog, from: Offset, until: Offset) -> Vec<(ProducerId, Offset)> {
        let found = log.transactions().aborted(from, until);
        found.iter().map(|aborted| (aborted.producer_id, aborted.first_offset)).collect()
    }

    #[test]
    fn the_bytes_of_a_marker_are_kafkas() {
        let bytes = Marker { is_commit: true, coordinator_epoch: 7 }.to_batch(5, 2, NOW);
        let batch = Batch::parse(&bytes).unwrap();
        let header = &batch.header;
        assert_eq!((header.attributes, header.base_sequence, header.record_count), (0x30, -1, 1));
        let record = batch.records().next().unwrap().unwrap();
        assert_eq!(record.key, Some(&[0, 0, 0, 1][..]));
        assert_eq!(record.value, Some(&[0, 0, 0, 0, 0, 7][..]));
        assert_eq!(Marker::of(&batch), Some(Marker { is_commit: true, coordinator_epoch: 7 }));
    }

    #[test]
    fn txn_7_nothing_is_stable_from_the_first_undecided_record_on() {
        let mut log = log();
        log.append(batch(1, 1), 0).unwrap();
        log.append(record(1, 0, 0), 0).unwrap();
        log.append(record(2, 0, 0), 0).unwrap();
        assert_eq!(replicate(&mut log, 3), 1);
        end(&mut log, 1, 0, true).unwrap();
        assert_eq!(log.log.last_stable_offset(), 1, "the marker may still be lost");
        assert_eq!(replicate(&mut log, 4), 2, "the other transaction is open");
        end(&mut log, 2, 0, false).unwrap();
        assert_eq!(replicate(&mut log, 5), 5);
    }

    #[test]
    fn txn_7_events_report_the_first_unstable_offset_and_aborts() {
        let mut log = log();
        log.append(record(1, 0, 0), 0).unwrap();
        log.append(record(2, 0, 0), 0).unwrap();
        end(&mut log, 1, 0, false).unwrap();
        replicate(&mut log, 3);
        let reported = log.events().into_iter().filter_map(|observation| match observation {
            Observation::FirstUndecided { offset, .. } => Some(("undecided", offset)),
            Observation::TransactionAborted { last_offset, .. } => Some(("aborted", Some(last_offset))),
            _ => None,
        });
        let wanted = [("undecided", Some(0)), ("aborted", Some(2)), ("undecided", Some(1))];
        assert_eq!(reported.collect::<Vec<_>>(), wanted);
    }

    #[test]
    fn aborted_transactions_are_returned_for_overlapping_reads() {
        let mut log = log();
        for (id, is_commit) in [(1, false), (2, true), (3, false)] {
            log.append(record(id, 0, 0), 0).unwrap();
            end(&mut log, id, 0, is_commit).unwrap();
        }
        assert_eq!(aborted(&log.log, 0, 6), [(1, 0), (3, 4)]);
        assert_eq!(aborted(&log.log, 2, 6), [(3, 4)]);
        assert_eq!(aborted(&log.log, 0, 4), [(1, 0)]);
        assert_eq!(aborted(&log.log, 1, 2), [(1, 0)], "from its marker on");
    }

    #[test]
    fn txn_6_a_marker_fences_older_epochs_of_its_producer_and_older_coordinators() {
        let mut log = log();
        log.append(record(1, 0, 0), 0).unwrap();
        end(&mut log, 1, 1, false).unwrap();
        let late = AppendError::InvalidProducerEpoch { known: 1, found: 0 };
        assert_eq!(log.append(record(1, 0, 1), 0), Err(late.clone()), "KAFKA-6119");
        assert_eq!(end(&mut log, 1, 0, true), Err(late));
        let old = AppendError::CoordinatorFenced { known: COORDINATOR, found: COORDINATOR - 1 };
        assert_eq!(end_by(&mut log, COORDINATOR - 1, 1, 1, true), Err(old));
        assert_eq!(end(&mut log, 1, 1, false), Ok(()), "a marker that ends nothing does no harm");
        assert_eq!(log.append(record(1, 1, 0), 0).map(|info| info.base_offset), Ok(3));
    }

    #[test]
    fn non_transactional_batch_is_rejected_during_an_open_transaction() {
        let mut log = log();
        log.append(record(1, 0, 0), 0).unwrap();
        assert_eq!(log.append(idempotent_batch(1, 0, 1, 1), 0), Err(AppendError::OutsideOfTransaction));
        end(&mut log, 1, 0, true).unwrap();
        assert!(log.append(idempotent_batch(1, 0, 1, 1), 0).is_ok());
    }

    #[test]
    fn clients_write_no_markers() {
        let marker = Marker { is_commit: true, coordinator_epoch: 0 }.to_batch(1, 0, NOW);
        assert!(matches!(log().append(marker, 0), Err(AppendError::InvalidRecord(_))));
    }

    #[test]
    fn idm_4_transaction_state_is_derived_from_the_log() {
        let mut log = log();
        log.append(record(1, 0, 0), 0).unwrap();
        end(&mut log, 1, 0, false).unwrap();
        log.append(record(2, 0, 0), 0).unwrap();
        let before = (log.log.producers().clone(), log.log.transactions().clone());
        end(&mut log, 2, 0, false).unwrap();
        log.truncate(3);
        assert_eq!(
            (log.log.producers().clone(), log.log.transactions().clone()),
            before,
            "after a truncation"
        );
        log.reopen(RecoveryHints::default()).unwrap();
        assert_eq!((log.log.producers().clone(), log.log.transactions().clone()), before, "after a crash");
        let mut follower = Fixture::new(LogSettings::default());
        follower.append_as_follower(log.read(0, 3, 10_000, true)).unwrap();
        assert_eq!(follower.log.transactions(), log.log.transactions(), "on a follower");
        assert_eq!(replicate(&mut follower, 3), 2);
    }
}
