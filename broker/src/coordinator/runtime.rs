//! The coordinator runtime, which manages all partitions of one internal topic that this broker leads.

use bytes::Bytes;

use super::active::LoadedShard;
use super::entry::{Entry, WriteBatch};
use crate::collections::{VecMap, VecSet};
use crate::defects::{Defect, DefectSet};
use crate::ids::{LeaderEpoch, Offset, ProducerId};
use crate::log::{BatchError, batches};
use crate::records::Malformed;
use crate::rpc::Outbox;
use crate::time::{Duration, Instant};
use crate::wire::ErrorCode;

/// The error for a record in a coordinator's log that cannot be decoded.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ShardLoadError {
    /// The batch that contains the record is corrupt.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The record itself is malformed.
    #[error(transparent)]
    Record(#[from] Malformed),
}

/// A coordinator's state for one partition, derived only by replaying that partition's records onto an empty
/// state.
pub trait Shard: Clone {
    /// The decoded record type of this coordinator.
    type Record: Clone + std::fmt::Debug;

    /// Encodes a record as its key and value in the log. A missing value is a tombstone.
    fn encode(record: &Self::Record) -> (Bytes, Option<Bytes>);

    /// Decodes a record from its key and value. Returns `None` for an unknown record type, which is skipped
    /// as in Kafka (KIP-915).
    ///
    /// # Errors
    ///
    /// Fails if the record has a known type but is malformed.
    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self::Record>, ShardLoadError>;

    /// Applies one record to the state.
    fn replay(&mut self, record: &Self::Record);

    /// Applies a record that takes effect only when the producer's transaction commits. Does nothing by
    /// default, since only some coordinators' topics take part in transactions.
    fn replay_in_transaction(&mut self, _producer: ProducerId, _record: &Self::Record) {}

    /// Applies the marker that commits or aborts a producer's transaction.
    fn end_transaction(&mut self, _producer: ProducerId, _is_commit: bool) {}

    /// Reports that the log rejected a batch of this size, which begins with this record, as too large.
    fn report_too_large(_first: &Self::Record, _bytes: usize, _out: &mut Outbox) {}
}

/// A coordinator's access to the logs of its internal topic. The broker's replicas implement it, and tests
/// use an in-memory list.
pub trait CoordinatorLog {
    /// Appends a batch and returns the offset after it. The batch is not yet committed on return.
    ///
    /// # Errors
    ///
    /// Fails if this broker does not lead the partition, the batch is too large, or the write needs a larger ISR.
    fn append(&mut self, partition: i32, batch: Bytes, out: &mut Outbox) -> Result<Offset, ErrorCode>;

    /// Reads whole batches starting at offset `from`. Returns no bytes at the log end.
    ///
    /// # Errors
    ///
    /// Fails if this broker has no replica of the partition.
    fn read(&self, partition: i32, from: Offset) -> Result<Bytes, ErrorCode>;
}

/// The shards of one internal topic on one broker. `W` is an operation that waits for records to be
/// committed. The runtime treats it as opaque and returns it when it completes.
#[derive(Debug)]
pub struct CoordinatorRuntime<S: Shard, W> {
    empty: S,
    shards: VecMap<i32, LoadedShard<S, W>>,
    /// The shards in which an operation may be waiting with a deadline.
    active: VecSet<i32>,
    loading: VecSet<i32>,
    defects: DefectSet,
}

impl<S: Shard + Default, W> Default for CoordinatorRuntime<S, W> {
    fn default() -> Self {
        CoordinatorRuntime::new(S::default(), &DefectSet::none())
    }
}

impl<S: Shard, W> CoordinatorRuntime<S, W> {
    /// Creates a runtime with no partitions loaded. Every shard starts as a copy of `empty`.
    pub fn new(empty: S, defects: &DefectSet) -> Self {
        CoordinatorRuntime {
            empty,
            shards: VecMap::new(),
            active: VecSet::new(),
            loading: VecSet::new(),
            defects: defects.clone(),
        }
    }

    /// Returns the state of a loaded partition.
    ///
    /// # Errors
    ///
    /// COORDINATOR_LOAD_IN_PROGRESS or NOT_COORDINATOR if the partition is not loaded.
    pub fn shard(&self, partition: i32) -> Result<&LoadedShard<S, W>, ErrorCode> {
        self.shards.get(&partition).ok_or_else(|| {
            if self.loading.contains(&partition) {
                ErrorCode::CoordinatorLoadInProgress
            } else {
                ErrorCode::NotCoordinator
            }
        })
    }

    /// Marks a partition as loading, until the next election or resignation.
    pub fn mark_loading(&mut self, partition: i32) {
        self.loading.insert(partition);
    }

    /// Returns the partitions that this broker coordinates, in order.
    pub fn partitions(&self) -> impl Iterator<Item = (i32, &LoadedShard<S, W>)> {
        self.shards.iter().map(|(partition, shard)| (*partition, shard))
    }

    /// Loads a partition that this broker now leads in `epoch` by replaying its log. Returns the operations
    /// that were waiting in an earlier epoch, whose outcome is unknown.
    ///
    /// # Errors
    ///
    /// Fails if a record cannot be decoded.
    pub fn on_election(
        &mut self,
        partition: i32,
        epoch: LeaderEpoch,
        log: &dyn CoordinatorLog,
    ) -> Result<Vec<W>, ShardLoadError> {
        if self.shards.get(&partition).is_some_and(|shard| shard.epoch == epoch) {
            return Ok(Vec::new());
        }
        let led_before = self.shards.contains_key(&partition);
        let before = self.on_resignation(partition);
        let mut shard = LoadedShard::new(epoch, &self.empty);
        load(&mut shard, partition, log, self.defects.has(Defect::LastBatchLoaded))?;
        if led_before && self.defects.has(Defect::UnloadAfterLoad) {
            shard.reset(&self.empty);
        }
        self.shards.insert(partition, shard);
        Ok(before)
    }

    /// Replays what other writers have appended to the partition: transaction markers. Call this before the
    /// coordinator writes again.
    ///
    /// # Errors
    ///
    /// Fails if a record cannot be decoded.
    pub fn catch_up(&mut self, partition: i32, log: &dyn CoordinatorLog) -> Result<(), ShardLoadError> {
        self.shards.get_mut(&partition).map_or(Ok(()), |shard| load(shard, partition, log, false))
    }

    /// Unloads a partition that this broker no longer leads, and returns the operations that were waiting on
    /// it.
    pub fn on_resignation(&mut self, partition: i32) -> Vec<W> {
        self.loading.remove(&partition);
        self.shards.remove(&partition).map(LoadedShard::into_waiting).unwrap_or_default()
    }

    /// Appends records and registers the operation `operation` to wait until they are committed. With no
    /// records, it waits until all earlier writes are committed: see [`CoordinatorRuntime::take_completed`].
    /// A timeout of [`Duration::MAX`] means no timeout.
    ///
    /// # Errors
    ///
    /// Returns the error together with `operation` if the partition is not loaded, a key is too long, or the append fails.
    /// Nothing is written then.
    #[expect(
        clippy::too_many_arguments,
        reason = "takes the records, the waiting operation and the call's context"
    )]
    pub fn write(
        &mut self,
        partition: i32,
        batch: impl Into<WriteBatch<S::Record>>,
        operation: W,
        timeout: Duration,
        log: &mut dyn CoordinatorLog,
        now: Instant,
        out: &mut Outbox,
    ) -> Result<(), (ErrorCode, W)> {
        let Some(shard) = self.shards.get_mut(&partition) else {
            return Err((ErrorCode::NotCoordinator, operation));
        };
        let batch = batch.into();
        if let Some(first) = batch.records.first() {
            let Some(encoded) = batch.to_batch::<S>(now) else {
                return Err((ErrorCode::InvalidRequest, operation));
            };
            let bytes = encoded.len();
            match log.append(partition, encoded, out) {
                Ok(end) => shard.apply_written(end, batch.into_entry()),
                Err(error) => {
                    if error == ErrorCode::MessageTooLarge {
                        S::report_too_large(first, bytes, out);
                    }
                    return Err((error, operation));
                }
            }
        }
        shard.wait(operation, now + timeout);
        self.active.insert(partition);
        Ok(())
    }

    /// Advances a partition's committed state to `high_watermark` and returns the operations that this
    /// completes, in order.
    pub fn on_high_watermark(&mut self, partition: i32, high_watermark: Offset) -> Vec<W> {
        let Some(shard) = self.shards.get_mut(&partition) else { return Vec::new() };
        let completed = shard.commit(high_watermark);
        if shard.next_deadline().is_none() {
            self.active.remove(&partition);
        }
        completed
    }

    /// Removes and returns the operations that need not wait, because they wrote nothing and all earlier
    /// records are committed.
    pub fn take_completed(&mut self, partition: i32) -> Vec<W> {
        self.shards.get_mut(&partition).map(LoadedShard::take_completed).unwrap_or_default()
    }

    /// Removes and returns the operations that have timed out.
    pub fn expire(&mut self, now: Instant) -> Vec<W> {
        let due = |shard: &&mut LoadedShard<S, W>| shard.next_deadline().is_some_and(|at| at <= now);
        self.shards.values_mut().filter(due).flat_map(|shard| shard.expire(now)).collect()
    }

    /// Returns when to call [`CoordinatorRuntime::expire`] next.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.active.iter().filter_map(|partition| self.shards.get(partition)?.next_deadline()).min()
    }
}

/// Replays the rest of a partition's log. With `only_last`, replays only the last batch of each read
/// (injected bug G03).
fn load<S: Shard, W>(
    shard: &mut LoadedShard<S, W>,
    partition: i32,
    log: &dyn CoordinatorLog,
    only_last: bool,
) -> Result<(), ShardLoadError> {
    while let Ok(bytes) = log.read(partition, shard.end())
        && !bytes.is_empty()
    {
        let mut read = batches(bytes).collect::<Result<Vec<_>, _>>()?;
        if only_last {
            read.drain(..read.len().saturating_sub(1));
        }
        for batch in read {
            shard.apply_written(batch.header.next_offset(), Entry::read::<S>(&batch)?);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::MemoryLog;

    /// A shard that keeps the last number replayed into it.
    #[derive(Debug, Default, Clone, PartialEq)]
    struct Last(Option<u8>);

    impl Shard for Last {
        type Record = u8;

        fn encode(record: &u8) -> (Bytes, Option<Bytes>) {
            (Bytes::from_static(b"n"), Some(Bytes::copy_from_slice(&[*record])))
        }

        fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<u8>, ShardLoadError> {
            if key != b"n" {
                return Ok(None);
            }
            value
                .and_then(|value| value.first().copied())
                .map(Some)
                .ok_or(ShardLoadError::Record(Malformed("no number")))
        }

        fn replay(&mut self, record: &u8) {
            self.0 = Some(*record);
        }
    }

    const NOW: Instant = Instant(1_000);
    const TIMEOUT: Duration = Duration::from_secs(5);

    fn write(
        runtime: &mut CoordinatorRuntime<Last, &'static str>,
        log: &mut MemoryLog,
        records: Vec<u8>,
        operation: &'static str,
    ) -> Result<(), ErrorCode> {
        let written = runtime.write(0, records, operation, TIMEOUT, log, NOW, &mut Outbox::default());
        written.map_err(|(error, _)| error)
    }

    #[test]
    fn a_write_completes_when_its_records_are_committed() {
        let mut runtime = CoordinatorRuntime::<Last, _>::default();
        let mut log = MemoryLog::default();
        assert_eq!(write(&mut runtime, &mut log, vec![1], "early"), Err(ErrorCode::NotCoordinator));
        assert!(runtime.on_election(0, 3, &log).unwrap().is_empty());
        write(&mut runtime, &mut log, vec![1], "one").unwrap();
        write(&mut runtime, &mut log, vec![2], "two").unwrap();
        write(&mut runtime, &mut log, vec![], "reads two").unwrap();
        let shard = runtime.shard(0).unwrap();
        assert_eq!((&shard.written, &shard.committed), (&Last(Some(2)), &Last(None)));
        assert_eq!(runtime.on_high_watermark(0, 1), ["one"]);
        assert_eq!(runtime.shard(0).unwrap().committed, Last(Some(1)));
        assert!(runtime.take_completed(0).is_empty());
        assert_eq!(runtime.on_high_watermark(0, 2), ["two", "reads two"]);
        write(&mut runtime, &mut log, vec![], "reads again").unwrap();
        assert_eq!(runtime.take_completed(0), ["reads again"]);
    }

    #[test]
    fn a_failed_append_changes_nothing() {
        let mut runtime = CoordinatorRuntime::<Last, _>::default();
        let mut log = MemoryLog::default();
        runtime.on_election(0, 3, &log).unwrap();
        log.append_errors.push_back(ErrorCode::NotEnoughReplicas);
        assert_eq!(write(&mut runtime, &mut log, vec![1], "one"), Err(ErrorCode::NotEnoughReplicas));
        assert_eq!(runtime.shard(0).unwrap().written, Last(None));
        assert!(runtime.on_high_watermark(0, 10).is_empty());
    }

    #[test]
    fn a_new_epoch_reloads_the_log_and_returns_waiting_operations() {
        let mut runtime = CoordinatorRuntime::<Last, _>::default();
        let mut log = MemoryLog::default();
        runtime.on_election(0, 3, &log).unwrap();
        write(&mut runtime, &mut log, vec![1], "one").unwrap();
        assert_eq!(
            runtime.on_election(0, 3, &log).unwrap(),
            Vec::<&str>::new(),
            "the same epoch changes nothing"
        );
        assert_eq!(runtime.on_election(0, 4, &log).unwrap(), ["one"]);
        let shard = runtime.shard(0).unwrap();
        assert_eq!((&shard.written, &shard.committed, shard.epoch), (&Last(Some(1)), &Last(None), 4));
        runtime.on_high_watermark(0, 1);
        assert_eq!(runtime.shard(0).unwrap().committed, Last(Some(1)));
        assert!(runtime.on_resignation(0).is_empty() && runtime.shard(0).is_err());
    }

    #[test]
    fn a_waiting_operation_times_out() {
        let mut runtime = CoordinatorRuntime::<Last, _>::default();
        let mut log = MemoryLog::default();
        runtime.on_election(0, 3, &log).unwrap();
        write(&mut runtime, &mut log, vec![1], "one").unwrap();
        assert_eq!(runtime.next_deadline(), Some(NOW + TIMEOUT));
        assert!(runtime.expire(NOW).is_empty());
        assert_eq!(runtime.expire(NOW + TIMEOUT), ["one"]);
        assert_eq!((runtime.next_deadline(), runtime.on_high_watermark(0, 1).len()), (None, 0));
    }
}
