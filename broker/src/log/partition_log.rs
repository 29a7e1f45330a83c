//! [`PartitionLog`] and its state: offsets, leader epochs and the high watermark.

use super::cleaner::{CleaningPass, CompactionSettings};
use super::compression::Codec;
use super::error::LogError;
use super::flush::SyncState;
use super::leader_epochs::{EpochEnd, LeaderEpochCache};
use super::log_dir::{LogDir, LogLocation};
use super::partition_metadata::{metadata_path, metadata_text};
use super::producers::ProducerStates;
use super::segment::Segment;
use super::snapshot::RemotePrefix;
use super::start::StartState;
use super::transactions::Transactions;
use crate::config::{CleanupPolicy, Tiering};
use crate::defects::DefectSet;
use crate::ids::*;
use crate::io::{Disk, DiskError, SyncToken};
use crate::rpc::Outbox;
use crate::time::{Duration, Instant};
use crate::timing::ProcessTiming;
use crate::trace::{BatchSummary, LeaderView, Observation, ProducerSummary};

/// The settings of one log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogSettings {
    /// `segment.bytes`: the size at which a segment is rolled.
    pub segment_bytes: i32,
    /// `max.message.bytes`: the largest batch that a leader accepts from a client.
    pub max_message_bytes: i32,
    /// `flush.messages`: the number of unflushed records that triggers a flush.
    pub flush_messages: i64,
    /// `flush.ms`: the time after one run of the flush scheduler from which it flushes the log again.
    pub flush_interval: Duration,
    /// `producer.id.expiration.ms`: how long the state of an inactive producer is kept.
    pub producer_id_expiration: Duration,
    /// Whether `message.timestamp.type` is `LogAppendTime`.
    pub log_append_time: bool,
    /// The known bugs that are enabled.
    pub defects: DefectSet,
    /// `message.timestamp.before.max.ms`: how far a client's timestamp may lie in the past.
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`: how far a client's timestamp may lie in the future.
    pub timestamp_after_max_ms: i64,
    /// `segment.ms`: the span of timestamps that one segment may hold.
    pub segment_ms: i64,
    /// `file.delete.delay.ms`: how long a deleted segment stays on the disk.
    pub file_delete_delay: Duration,
    /// `compression.type`: the codec with which a client's batches are stored, or `None` for their own.
    pub codec: Option<Codec>,
    /// `cleanup.policy`: whether old records are deleted, compacted or both.
    pub cleanup_policy: CleanupPolicy,
    /// `retention.ms`: a segment is deleted once its newest record is older than this. -1 means no limit.
    pub retention_ms: i64,
    /// `retention.bytes`: the oldest segments are deleted as long as the rest is at least this large. -1
    /// means no limit.
    pub retention_bytes: i64,
    /// `segment.index.bytes`: a segment is rolled when its offset or time index would reach this size in
    /// Kafka.
    pub index_bytes: i32,
    /// `index.interval.bytes`: the bytes appended between two index entries.
    pub index_interval_bytes: i32,
    /// `producer.id.expiration.check.interval.ms`.
    pub producer_id_expiration_check: Duration,
    /// The phase of that check.
    pub timing: ProcessTiming,
    /// The compaction settings.
    pub compaction: CompactionSettings,
    /// How far the machine's wall clock has been set back. Timers are not affected.
    pub wall_clock_lag: Duration,
    /// The settings of tiered storage, if the log uses it.
    pub tiering: Option<Tiering>,
    /// `errors.deadletterqueue.group.enable`.
    pub accepts_dead_letters: bool,
}

impl LogSettings {
    /// Returns the wall-clock time at `now`, in milliseconds since the Unix epoch.
    pub(crate) fn wall_clock_ms(&self, now: Instant) -> i64 {
        now.wall_clock_ms(self.wall_clock_lag)
    }
}

impl Default for LogSettings {
    fn default() -> Self {
        LogSettings {
            segment_bytes: 1 << 30,
            timing: ProcessTiming::REGULAR,
            max_message_bytes: 1_048_588,
            flush_messages: i64::MAX,
            flush_interval: Duration::MAX,
            producer_id_expiration: Duration::from_secs(86_400),
            log_append_time: false,
            defects: DefectSet::none(),
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: i64::MAX,
            segment_ms: i64::MAX,
            file_delete_delay: Duration::ZERO,
            codec: None,
            cleanup_policy: CleanupPolicy::default(),
            retention_ms: -1,
            retention_bytes: -1,
            index_bytes: 10 << 20,
            index_interval_bytes: 4096,
            producer_id_expiration_check: Duration::from_secs(600),
            compaction: CompactionSettings::default(),
            wall_clock_lag: Duration::ZERO,
            tiering: None,
            accepts_dead_letters: false,
        }
    }
}

/// Checkpointed information about a log, used when opening it. All of it may be stale.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct RecoveryHints {
    /// Whether `.kafka_cleanshutdown` existed, in which case CRCs are not verified.
    pub clean_shutdown: bool,
    /// The recovery point from `recovery-point-offset-checkpoint`.
    pub recovery_point: Offset,
    /// The high watermark from `replication-offset-checkpoint`.
    pub high_watermark: Offset,
}

/// The result of an append (Kafka's `LogAppendInfo`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AppendInfo {
    /// Offset of the first record.
    pub base_offset: Offset,
    /// Offset of the last record (inclusive).
    pub last_offset: Offset,
    /// The log append time in milliseconds since the Unix epoch, or -1 with `CreateTime`.
    pub log_append_time: i64,
    /// Whether the batch was a duplicate. If so, nothing was appended and the offsets are those of the
    /// original (IDM-1).
    pub duplicate: bool,
    /// Number of records.
    pub record_count: i32,
}

/// The log of one partition on one node's disk.
///
/// *Invariants:* log start offset ≤ high watermark ≤ log end offset. Only compaction leaves offset gaps. The
/// leader epoch cache, producer state and transaction state are derived from the batches in the log, plus the
/// epoch of a leader that has not appended yet, minus expired producers.
#[derive(Debug)]
pub struct PartitionLog {
    pub(super) id: LogId,
    pub(super) location: LogLocation,
    pub(super) dir: String,
    /// Whether a [`FutureLog`](super::FutureLog) is copying this log.
    pub(super) is_moving: bool,
    pub(super) settings: LogSettings,
    /// The segments, oldest first. Never empty; the last one is active.
    pub(super) segments: Vec<Segment>,
    /// The local log start offset. The first segment's base offset may be lower.
    pub(super) log_start: Offset,
    /// The part of the log that is only in the object store, if there is one.
    pub(super) remote: Option<Box<RemotePrefix>>,
    /// The producers whose last batch was below the log start offset when that was last written. A log with a remote
    /// part has them there.
    pub(super) deleted_producers: ProducerStates,
    /// The highest offset that this process takes to be uploaded, or -1.
    pub(super) highest_uploaded: Offset,
    pub(super) start: StartState,
    pub(super) high_watermark: Offset,
    pub(super) epochs: LeaderEpochCache,
    pub(super) producers: ProducerStates,
    pub(super) producers_checked: Instant,
    pub(super) transactions: Transactions,
    /// The first unstable offset as last reported in an event.
    pub(super) first_unstable_offset: Option<Offset>,
    pub(super) sync: SyncState,
    /// Whether the next append must roll a new segment; see `truncate.rs`.
    pub(super) roll_next: bool,
    /// The highest generation used in a segment's file name. Each truncation starts a new generation.
    pub(super) generation: u64,
    /// Whether the log may have offset gaps, because it was compacted or replicated from a compacted log.
    pub(super) has_gaps: bool,
    pub(super) pass: Option<Box<CleaningPass>>,
    /// A pending sync, and the paths of replaced segments to delete once it completes.
    pub(super) replaced: Option<(SyncToken, Vec<String>)>,
}

impl PartitionLog {
    /// Returns the log's partition and topic id.
    pub fn id(&self) -> &LogId {
        &self.id
    }

    /// Returns the log directory that holds the log.
    pub fn log_dir(&self) -> LogDir {
        self.location.log_dir
    }

    /// Returns whether the log is being moved to another log directory. The cleaner must skip it meanwhile.
    pub fn is_moving(&self) -> bool {
        self.is_moving
    }

    /// Writes `partition.metadata`. No flush completes before that file is durable.
    ///
    /// # Errors
    ///
    /// Any disk error.
    pub fn write_partition_metadata(&mut self, disk: &mut dyn Disk) -> Result<SyncToken, DiskError> {
        let token =
            disk.replace(&metadata_path(&self.dir), metadata_text(self.id.topic_id, self.location))?;
        self.sync.note_metadata(token);
        Ok(token)
    }

    /// Returns the log start offset.
    pub fn log_start_offset(&self) -> Offset {
        self.remote.as_ref().map_or(self.log_start, |remote| remote.log_start)
    }

    /// Returns the log end offset (LEO), which the next record will get.
    pub fn log_end_offset(&self) -> Offset {
        self.active().next_offset()
    }

    /// Returns the high watermark. Records below it are replicated and visible to consumers.
    pub fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    /// Returns the last stable offset (LSO). Every transaction below it is committed or aborted for good
    /// (TXN-7).
    pub fn last_stable_offset(&self) -> Offset {
        let decided = self.transactions.first_unstable_offset().unwrap_or(Offset::MAX);
        decided.max(self.log_start).min(self.high_watermark)
    }

    /// Returns the recovery point. Records below it are durable on this disk.
    pub fn recovery_point(&self) -> Offset {
        self.sync.recovery_point()
    }

    /// Returns the latest leader epoch in the leader epoch cache.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest()
    }

    /// Returns the end offset of a leader epoch (KIP-101, LOG-2), or `None` if the log cannot determine it.
    pub fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> Option<EpochEnd> {
        self.epochs.end_offset_for(epoch, self.log_end_offset())
    }

    /// Returns the leader epoch of the record at `offset`, or the latest epoch at or beyond the log end
    /// offset.
    pub fn epoch_of(&self, offset: Offset) -> Option<LeaderEpoch> {
        self.epochs.epoch_of(offset)
    }

    /// Returns the leader epoch cache.
    pub fn epochs(&self) -> &LeaderEpochCache {
        &self.epochs
    }

    /// Returns the producer state.
    pub fn producers(&self) -> &ProducerStates {
        &self.producers
    }

    /// Returns the transaction state.
    pub fn transactions(&self) -> &Transactions {
        &self.transactions
    }

    /// Returns a summary of every batch from the log start offset on, in order.
    pub fn batch_summaries(&self) -> impl Iterator<Item = BatchSummary> + '_ {
        let headers = self.segments.iter().flat_map(|segment| segment.index.iter()).map(|entry| entry.header);
        headers.skip_while(|header| header.last_offset() < self.log_start).map(|header| header.summary())
    }

    /// Returns [`PartitionLog::batch_summaries`] in a vector without spare capacity, because a long log has many.
    pub(super) fn all_batch_summaries(&self) -> Vec<BatchSummary> {
        let mut all = Vec::with_capacity(self.segments.iter().map(|segment| segment.index.len()).sum());
        all.extend(self.batch_summaries());
        all
    }

    /// Returns the current settings.
    pub fn settings(&self) -> &LogSettings {
        &self.settings
    }

    /// Replaces the settings. They take effect from the next append.
    pub fn update_settings(&mut self, settings: LogSettings) {
        self.settings = settings;
    }

    /// Returns the total size of all segments in bytes.
    pub fn size_bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.size).sum()
    }

    pub(super) fn active(&self) -> &Segment {
        self.segments.last().expect("a log always has an active segment")
    }

    pub(super) fn active_mut(&mut self) -> &mut Segment {
        self.segments.last_mut().expect("a log always has an active segment")
    }

    /// Records that `epoch` starts at offset `start`. A new leader calls this before its first append.
    ///
    /// # Errors
    ///
    /// Any disk error.
    pub fn assign_epoch(
        &mut self,
        epoch: LeaderEpoch,
        start: Offset,
        disk: &mut dyn Disk,
    ) -> Result<(), LogError> {
        Ok(self.assign_epochs(&[(epoch, start)], disk)?)
    }

    pub(super) fn assign_epochs(
        &mut self,
        starts: &[(LeaderEpoch, Offset)],
        disk: &mut dyn Disk,
    ) -> Result<(), DiskError> {
        let mut epochs: Option<LeaderEpochCache> = None;
        for (epoch, start) in starts {
            if epochs.as_ref().unwrap_or(&self.epochs).needs_assign(*epoch, *start) {
                epochs.get_or_insert_with(|| self.epochs.clone()).assign(*epoch, *start);
            }
        }
        if let Some(epochs) = epochs {
            // Write the file first, so that a disk error leaves the cache unchanged.
            self.write_epochs(&epochs, disk)?;
            self.epochs = epochs;
        }
        Ok(())
    }

    pub(super) fn write_epochs(
        &mut self,
        epochs: &LeaderEpochCache,
        disk: &mut dyn Disk,
    ) -> Result<(), DiskError> {
        let token = disk.replace(&format!("{}/leader-epoch-checkpoint", self.dir), epochs.to_checkpoint())?;
        self.sync.note_side_file(token);
        Ok(())
    }

    /// Sets the high watermark to `to`, clamped to `[log start, log end]`. On a follower it may decrease.
    /// `leader` is the leader's view of its replicas at that time, for the emitted event. Source:
    /// `UnifiedLog.updateHighWatermark`, P-8.
    pub fn set_high_watermark(&mut self, to: Offset, leader: Option<LeaderView>, out: &mut Outbox) {
        let log_start = self.log_start_offset();
        let log_end = self.log_end_offset();
        let to = to.clamp(self.log_start, log_end);
        if to == self.high_watermark {
            return;
        }
        let from = std::mem::replace(&mut self.high_watermark, to);
        self.transactions.on_high_watermark_updated(to);
        self.emit_first_unstable_offset(out);
        out.emit(Observation::HighWatermark { log: self.id.clone(), from, to, log_start, log_end, leader });
    }

    /// Emits an event if the first unstable offset (the start of the earliest undecided transaction) has
    /// changed.
    pub(super) fn emit_first_unstable_offset(&mut self, out: &mut Outbox) {
        let offset = self.transactions.first_unstable_offset();
        if offset != self.first_unstable_offset {
            self.first_unstable_offset = offset;
            out.emit(Observation::FirstUndecided { log: self.id.clone(), offset });
        }
    }

    /// Emits the producer state as an event, so that a checker can compare it with the log's batches (IDM-4,
    /// D-3). Does nothing for the metadata log, which has no producers.
    pub fn emit_producer_state(&self, out: &mut Outbox) {
        if self.id.is_metadata() {
            return;
        }
        let states = self.producers.iter().map(|(producer_id, state)| ProducerSummary {
            producer_id,
            producer_epoch: state.epoch,
            last_sequence: state.last_sequence(),
            last_offset: state.last_offset(),
        });
        let log = self.id.clone();
        let log_end = self.log_end_offset();
        let states = states.collect();
        out.emit(Observation::ProducerStates { log, log_end, states });
    }

    /// Relabels the log with the id of a re-created topic, keeping its records. Used only to reproduce
    /// KAFKA-14616 (known bug R22).
    ///
    /// # Errors
    ///
    /// Any disk error.
    pub fn with_reassigned_topic_id(
        mut self,
        topic_id: TopicId,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<PartitionLog, LogError> {
        let token = disk.replace(&metadata_path(&self.dir), metadata_text(topic_id, self.location))?;
        self.sync.note_metadata(token);
        out.emit(Observation::LogDeleted { log: self.id.clone() });
        self.id.topic_id = topic_id;
        out.emit(Observation::LogOpened {
            log: self.id.clone(),
            log_start: self.log_start_offset(),
            log_end: self.log_end_offset(),
            high_watermark: self.high_watermark,
            batches: self.all_batch_summaries(),
        });
        Ok(self)
    }

    /// Deletes the log's directory and checkpoint entries.
    ///
    /// Source: `LogManager.asyncDelete`, which renames the directory so that a re-created topic never shares
    /// it.
    ///
    /// # Errors
    ///
    /// Any disk error. The log is unusable either way.
    pub fn delete(mut self, disk: &mut dyn Disk, out: &mut Outbox) -> Result<(), LogError> {
        self.abort_cleaning(disk)?;
        disk.remove_dir(&self.dir)?;
        disk.sync_dir(&self.dir);
        super::checkpoint::remove_partition(self.location.log_dir, &self.id.partition, disk)?;
        out.emit(Observation::LogDeleted { log: self.id });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::fixture::*;
    use super::*;
    use crate::io::DiskError;

    #[test]
    fn p_8_the_high_watermark_stays_between_the_ends() {
        let mut log = Fixture::new(LogSettings::default());
        log.log.truncate_fully_and_start_at(10, &mut log.disk, &mut log.out).unwrap();
        log.append_epochs(&[0, 0, 0]);
        for (to, expected) in [(12, 12), (99, 13), (11, 11), (3, 10)] {
            log.log.set_high_watermark(to, None, &mut log.out);
            assert_eq!((log.log.high_watermark(), log.log.last_stable_offset()), (expected, expected));
        }
    }

    #[test]
    fn unchanged_high_watermark_emits_no_event() {
        let mut log = Fixture::new(LogSettings::default());
        log.append_epochs(&[0]);
        log.events();
        let view = LeaderView {
            leader_epoch: 0,
            isr: vec![NodeId(1)],
            maximal_isr: vec![NodeId(1), NodeId(2)],
            min_isr: 1,
        };
        log.log.set_high_watermark(1, Some(view.clone()), &mut log.out);
        log.log.set_high_watermark(1, None, &mut log.out);
        log.log.set_high_watermark(5, None, &mut log.out);
        let id = log_id();
        let leader = Some(view);
        let moved = Observation::HighWatermark { log: id, from: 0, to: 1, log_start: 0, log_end: 1, leader };
        assert_eq!(log.events(), [moved]);
    }

    #[test]
    fn a_leaders_epoch_is_on_the_disk_before_it_is_in_memory() {
        let mut log = Fixture::new(LogSettings::default());
        log.disk.fail_writes_with(Some(DiskError::Full));
        assert_eq!(log.log.assign_epoch(3, 0, &mut log.disk), Err(LogError::Disk(DiskError::Full)));
        assert_eq!(log.log.latest_epoch(), None);
        log.disk.fail_writes_with(None);
        log.log.assign_epoch(3, 0, &mut log.disk).unwrap();
        assert_eq!(log.log.end_offset_for_epoch(3), Some(EpochEnd { epoch: 3, end_offset: 0 }));
        let file = log.disk.read_file("orders-0/leader-epoch-checkpoint").unwrap().unwrap();
        assert_eq!(file, "0\n1\n3 0\n");
    }

    #[test]
    fn new_settings_apply_from_the_next_append() {
        let mut log = Fixture::new(LogSettings::default());
        log.log.update_settings(LogSettings { max_message_bytes: 10, ..Default::default() });
        assert!(log.append(batch(1, 1), 0).is_err());
        log.log.update_settings(LogSettings::default());
        assert!(log.append(batch(1, 1), 0).is_ok());
    }
}
