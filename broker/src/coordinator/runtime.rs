//! Every partition of one internal topic that this broker coordinates.

use bytes::Bytes;

use super::active::Active;
use super::entry::{Entry, Writing};
use crate::collections::VecMap;
use crate::defects::{Defect, DefectSet};
use crate::ids::{LeaderEpoch, Offset, ProducerId};
use crate::log::{BatchError, batches};
use crate::records::Malformed;
use crate::rpc::Outbox;
use crate::time::{Duration, Instant, earliest};
use crate::wire::ErrorCode;

/// A record in the log that cannot be understood.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Unreadable {
    /// The batch around it is damaged.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// The record itself is malformed.
    #[error(transparent)]
    Record(#[from] Malformed),
}

/// What a coordinator knows of one partition: a pure fold of that partition's records, from a blank one on.
pub trait Shard: Clone {
    /// One record, as the shard understands it.
    type Record: Clone + std::fmt::Debug;

    /// Key and value as they stand in the log; no value is a tombstone.
    fn encode(record: &Self::Record) -> (Bytes, Option<Bytes>);

    /// The other way round. `None`: a kind of record that is not known here and passed over, as Kafka does (KIP-915).
    /// Errors: the record is of a known kind and malformed.
    fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<Self::Record>, Unreadable>;

    /// Takes one record in.
    fn replay(&mut self, record: &Self::Record);

    /// Takes one record in that counts when the producer's transaction is committed. Only the topics of some coordinators
    /// are part of transactions.
    fn replay_in_transaction(&mut self, _producer: ProducerId, _record: &Self::Record) {}

    /// The producer's transaction ended.
    fn end_transaction(&mut self, _producer: ProducerId, _is_commit: bool) {}
}

/// The partitions' logs as a coordinator needs them. The replicas implement it; tests bring a list.
pub trait CoordinatorLog {
    /// Appends a batch under acks=all and returns the offset after it. Nothing is committed yet. Errors: this broker does
    /// not lead the partition, too few replicas are in sync, the batch is too large.
    fn append(&mut self, partition: i32, batch: Bytes, out: &mut Outbox) -> Result<Offset, ErrorCode>;

    /// Whole batches from `from` on; empty at the log end. Errors: this broker does not have the partition.
    fn read(&self, partition: i32, from: Offset) -> Result<Bytes, ErrorCode>;
}

/// The shards of one internal topic on one broker. `W` is what waits for records to become committed: the runtime hands it
/// back and knows nothing of it.
#[derive(Debug)]
pub struct Runtime<S: Shard, W> {
    blank: S,
    shards: VecMap<i32, Active<S, W>>,
    defects: DefectSet,
}

impl<S: Shard + Default, W> Default for Runtime<S, W> {
    fn default() -> Self {
        Runtime::new(S::default(), &DefectSet::none())
    }
}

impl<S: Shard, W> Runtime<S, W> {
    /// Coordinates nothing yet. Every shard begins as a copy of `blank`.
    pub fn new(blank: S, defects: &DefectSet) -> Self {
        Runtime { blank, shards: VecMap::new(), defects: defects.clone() }
    }

    /// The state of a partition. Errors: NOT_COORDINATOR.
    pub fn shard(&self, partition: i32) -> Result<&Active<S, W>, ErrorCode> {
        self.shards.get(&partition).ok_or(ErrorCode::NotCoordinator)
    }

    /// The partitions that this broker coordinates, in order.
    pub fn partitions(&self) -> impl Iterator<Item = (i32, &Active<S, W>)> {
        self.shards.iter().map(|(partition, shard)| (*partition, shard))
    }

    /// This broker leads the partition in `epoch`: folds all of its log. Returns who waited for records of an earlier
    /// epoch, of which nobody knows whether they survived. Errors: a record cannot be read.
    pub fn elected(
        &mut self,
        partition: i32,
        epoch: LeaderEpoch,
        log: &dyn CoordinatorLog,
    ) -> Result<Vec<W>, Unreadable> {
        if self.shards.get(&partition).is_some_and(|shard| shard.epoch == epoch) {
            return Ok(Vec::new());
        }
        let led_before = self.shards.contains_key(&partition);
        let before = self.resigned(partition);
        let mut shard = Active::new(epoch, &self.blank);
        load(&mut shard, partition, log, self.defects.has(Defect::LastBatchLoaded))?;
        if led_before && self.defects.has(Defect::UnloadAfterLoad) {
            shard.forget(&self.blank);
        }
        self.shards.insert(partition, shard);
        Ok(before)
    }

    /// Takes in what others wrote into the partition since: the markers of transactions. To be called before the
    /// coordinator writes again. Errors: a record cannot be read.
    pub fn catch_up(&mut self, partition: i32, log: &dyn CoordinatorLog) -> Result<(), Unreadable> {
        self.shards.get_mut(&partition).map_or(Ok(()), |shard| load(shard, partition, log, false))
    }

    /// This broker does not lead the partition any more: returns who waited there.
    pub fn resigned(&mut self, partition: i32) -> Vec<W> {
        self.shards.remove(&partition).map(Active::into_waiting).unwrap_or_default()
    }

    /// Writes records and has `who` wait until they are committed; without records, until everything is on which the
    /// decision was made: see [`Runtime::settled`]. With [`Duration::MAX`] there is no time-out.
    /// Errors: nothing was written, and `who` comes back.
    #[expect(clippy::too_many_arguments, reason = "what is written, who waits, and the world around")]
    pub fn write(
        &mut self,
        partition: i32,
        writing: impl Into<Writing<S::Record>>,
        who: W,
        timeout: Duration,
        log: &mut dyn CoordinatorLog,
        now: Instant,
        out: &mut Outbox,
    ) -> Result<(), (ErrorCode, W)> {
        let Some(shard) = self.shards.get_mut(&partition) else {
            return Err((ErrorCode::NotCoordinator, who));
        };
        let writing = writing.into();
        if !writing.records.is_empty() {
            match log.append(partition, writing.to_batch::<S>(now), out) {
                Ok(end) => shard.wrote(end, writing.into_entry()),
                Err(error) => return Err((error, who)),
            }
        }
        shard.wait(who, now + timeout);
        Ok(())
    }

    /// Everything below `high_watermark` of a partition is committed: returns who waited for that, in order.
    pub fn committed(&mut self, partition: i32, high_watermark: Offset) -> Vec<W> {
        self.shards.get_mut(&partition).map(|shard| shard.commit(high_watermark)).unwrap_or_default()
    }

    /// Who waits although everything is committed already, since nothing had to be written for them.
    pub fn settled(&mut self, partition: i32) -> Vec<W> {
        self.shards.get_mut(&partition).map(Active::settled).unwrap_or_default()
    }

    /// Who has waited for too long.
    pub fn expire(&mut self, now: Instant) -> Vec<W> {
        let due = |shard: &&mut Active<S, W>| shard.next_deadline().is_some_and(|at| at <= now);
        self.shards.values_mut().filter(due).flat_map(|shard| shard.expire(now)).collect()
    }

    /// When to call [`Runtime::expire`] next.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.shards.values().map(Active::next_deadline).fold(None, earliest)
    }
}

/// Folds the rest of a partition's log. `only_last`: of each piece that is read only the last batch (G03).
fn load<S: Shard, W>(
    shard: &mut Active<S, W>,
    partition: i32,
    log: &dyn CoordinatorLog,
    only_last: bool,
) -> Result<(), Unreadable> {
    while let Ok(bytes) = log.read(partition, shard.end())
        && !bytes.is_empty()
    {
        let mut read = batches(bytes).collect::<Result<Vec<_>, _>>()?;
        if only_last {
            read.drain(..read.len().saturating_sub(1));
        }
        for batch in read {
            shard.wrote(batch.header.next_offset(), Entry::read::<S>(&batch)?);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::MemoryLog;

    /// Remembers the last number that it was told.
    #[derive(Debug, Default, Clone, PartialEq)]
    struct Last(Option<u8>);

    impl Shard for Last {
        type Record = u8;

        fn encode(record: &u8) -> (Bytes, Option<Bytes>) {
            (Bytes::from_static(b"n"), Some(Bytes::copy_from_slice(&[*record])))
        }

        fn decode(key: &[u8], value: Option<&[u8]>) -> Result<Option<u8>, Unreadable> {
            if key != b"n" {
                return Ok(None);
            }
            value
                .and_then(|value| value.first().copied())
                .map(Some)
                .ok_or(Unreadable::Record(Malformed("no number")))
        }

        fn replay(&mut self, record: &u8) {
            self.0 = Some(*record);
        }
    }

    const NOW: Instant = Instant(1_000);
    const PATIENCE: Duration = Duration::from_secs(5);

    fn write(
        runtime: &mut Runtime<Last, &'static str>,
        log: &mut MemoryLog,
        records: Vec<u8>,
        who: &'static str,
    ) -> Result<(), ErrorCode> {
        let written = runtime.write(0, records, who, PATIENCE, log, NOW, &mut Outbox::default());
        written.map_err(|(error, _)| error)
    }

    #[test]
    fn who_writes_is_answered_when_the_records_are_committed() {
        let (mut runtime, mut log) = (Runtime::<Last, _>::default(), MemoryLog::default());
        assert_eq!(write(&mut runtime, &mut log, vec![1], "early"), Err(ErrorCode::NotCoordinator));
        assert!(runtime.elected(0, 3, &log).unwrap().is_empty());
        write(&mut runtime, &mut log, vec![1], "one").unwrap();
        write(&mut runtime, &mut log, vec![2], "two").unwrap();
        write(&mut runtime, &mut log, vec![], "reads two").unwrap();
        let shard = runtime.shard(0).unwrap();
        assert_eq!((&shard.written, &shard.committed), (&Last(Some(2)), &Last(None)));
        assert_eq!(runtime.committed(0, 1), ["one"]);
        assert_eq!(runtime.shard(0).unwrap().committed, Last(Some(1)));
        assert!(runtime.settled(0).is_empty());
        assert_eq!(runtime.committed(0, 2), ["two", "reads two"]);
        write(&mut runtime, &mut log, vec![], "reads again").unwrap();
        assert_eq!(runtime.settled(0), ["reads again"]);
    }

    #[test]
    fn what_cannot_be_appended_changes_nothing() {
        let (mut runtime, mut log) = (Runtime::<Last, _>::default(), MemoryLog::default());
        runtime.elected(0, 3, &log).unwrap();
        log.refusals.push_back(ErrorCode::NotEnoughReplicas);
        assert_eq!(write(&mut runtime, &mut log, vec![1], "one"), Err(ErrorCode::NotEnoughReplicas));
        assert_eq!(runtime.shard(0).unwrap().written, Last(None));
        assert!(runtime.committed(0, 10).is_empty());
    }

    #[test]
    fn the_next_epoch_begins_with_the_log_and_nobody_waits_on() {
        let (mut runtime, mut log) = (Runtime::<Last, _>::default(), MemoryLog::default());
        runtime.elected(0, 3, &log).unwrap();
        write(&mut runtime, &mut log, vec![1], "one").unwrap();
        assert_eq!(runtime.elected(0, 3, &log).unwrap(), Vec::<&str>::new(), "the same epoch is no news");
        assert_eq!(runtime.elected(0, 4, &log).unwrap(), ["one"]);
        let shard = runtime.shard(0).unwrap();
        assert_eq!((&shard.written, &shard.committed, shard.epoch), (&Last(Some(1)), &Last(None), 4));
        runtime.committed(0, 1);
        assert_eq!(runtime.shard(0).unwrap().committed, Last(Some(1)));
        assert!(runtime.resigned(0).is_empty() && runtime.shard(0).is_err());
    }

    #[test]
    fn patience_ends() {
        let (mut runtime, mut log) = (Runtime::<Last, _>::default(), MemoryLog::default());
        runtime.elected(0, 3, &log).unwrap();
        write(&mut runtime, &mut log, vec![1], "one").unwrap();
        assert_eq!(runtime.next_deadline(), Some(NOW + PATIENCE));
        assert!(runtime.expire(NOW).is_empty());
        assert_eq!(runtime.expire(NOW + PATIENCE), ["one"]);
        assert_eq!((runtime.next_deadline(), runtime.committed(0, 1).len()), (None, 0));
    }
}
