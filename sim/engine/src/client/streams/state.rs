//! The state stores of one task on the instance's disk (`ProcessorStateManager`).
//!
//! A store keeps its writes in memory, together with the changelog offsets of its last commit, its *checkpoint*
//! (KIP-1035). Both reach the disk when the store is closed or its write buffer is full, whether or not the writes are
//! committed, so a crash sets the store back to that moment. With exactly-once there is no checkpoint while a task
//! runs, and stores without one are wiped (KIP-129).
//!
//! Limit (simulation): a task's state is one file of record batches instead of RocksDB and a checkpoint file,
//! and it is never synced.

use std::collections::BTreeMap;

use broker::defects::Defect;
use broker::ids::Offset;
use broker::io::{Disk, FileId};
use broker::log::{BatchBuilder, batches};
use plan::history::{raw, task_name};
use streams::assignor::TaskId;
use streams::format::RawRecord;
use streams::{Task, TopicId};

use super::Application;

/// For each store the next offset of its changelog.
pub(super) type Offsets = BTreeMap<TopicId, Offset>;

/// The size of a record of `[data] task_state`, for comparing it with `acceptable.recovery.lag`. Source: ours.
const DECLARED_RECORD_BYTES: u64 = 100;
/// `RocksDBStore.WRITE_BUFFER_SIZE`.
const WRITE_BUFFER_BYTES: usize = 16 << 20;

#[derive(Default)]
pub(super) struct TaskState {
    pub task: Task,
    pub offsets: Offsets,
    /// Whether the stores contain only data read from their changelogs.
    pub is_restored_only: bool,
    /// The bytes of `[data] task_state` that the stores lack.
    pub missing_bytes: u64,
    /// The state file; `None` after a disk failure, which leaves the file as it was.
    file: Option<FileId>,
    /// Records not yet written to the file. A row names its store in a header; a record without a header is a
    /// checkpoint or its removal, and has the missing bytes as its key.
    unwritten: Option<BatchBuilder>,
}

impl TaskState {
    /// Loads a task's state from disk if it is valid; otherwise returns empty stores.
    pub fn load(application: &Application, id: TaskId, disk: &mut dyn Disk) -> TaskState {
        let path = task_name(id);
        let empty = Task::new(application.config.cache_bytes);
        let needs_checkpoint =
            application.config.is_exactly_once && !application.defects.has(Defect::StoreSurvivesCrash);
        let declared = application.changelogs(id).next().map_or(0, |_| application.data.task_state);
        let found = read(application, empty.clone(), &path, disk);
        let found = found.filter(|(_, checkpoint, _)| checkpoint.is_some() || !needs_checkpoint);
        let is_usable = found.is_some() || disk.open(&path, true).and_then(|_| disk.remove(&path)).is_ok();
        let (task, checkpoint, missing_bytes) = found.unwrap_or((empty, None, None));
        let file = disk.open(&path, true).ok().filter(|_| is_usable);
        TaskState {
            is_restored_only: task.stores.is_empty(),
            task,
            missing_bytes: checkpoint.as_ref().and(missing_bytes).unwrap_or(declared),
            offsets: checkpoint.unwrap_or_default(),
            file,
            unwritten: None,
        }
    }

    pub fn offset(&self, store: TopicId) -> Offset {
        self.offsets.get(&store).copied().unwrap_or(0)
    }

    /// Returns the sum of the changelog offsets, from which the assignor computes the task's lag.
    pub fn offset_sum(&self) -> i64 {
        self.offsets.values().sum::<i64>() - (self.missing_bytes / DECLARED_RECORD_BYTES) as i64
    }

    /// Applies a changelog record to its store.
    pub fn restore(&mut self, application: &Application, store: TopicId, row: &RawRecord) {
        put(application, &mut self.task, store, row);
        self.buffer_update(store, row);
    }

    /// Buffers a store update for writing to disk.
    pub fn buffer_update(&mut self, store: TopicId, row: &RawRecord) {
        let header = [(&(store as u32).to_be_bytes()[..], None)];
        self.unwritten.get_or_insert_with(BatchBuilder::new).push(
            row.timestamp,
            row.key.as_deref(),
            row.value.as_deref(),
            &header,
        );
    }

    /// Writes the checkpoint, or removes it.
    pub fn checkpoint(&mut self, is_present: bool) {
        let offsets = serde_json::to_vec(&self.offsets).ok().filter(|_| is_present);
        let key = self.missing_bytes.to_be_bytes();
        self.unwritten.get_or_insert_with(BatchBuilder::new).push(0, Some(&key), offsets.as_deref(), &[]);
    }

    /// Returns whether the buffered records are written now. The stores of `[data] task_state` have been filling their
    /// buffer since before the run, and two known bugs need uncommitted writes on disk, so these are written at once.
    pub fn needs_flush(&self, application: &Application) -> bool {
        application.data.task_state > 0
            || application.defects.has(Defect::StoreSurvivesCrash)
            || application.defects.has(Defect::CheckpointWhileRunning)
            || self.unwritten.as_ref().is_some_and(|batch| batch.size_bytes_estimate() >= WRITE_BUFFER_BYTES)
    }

    /// Writes the buffered records to disk.
    pub fn save(&mut self, disk: &mut dyn Disk) {
        if let Some(batch) = self.unwritten.take() {
            self.file = self.file.filter(|file| disk.append(*file, batch.build()).is_ok());
        }
    }
}

fn put(application: &Application, task: &mut Task, store: TopicId, row: &RawRecord) {
    if let Some(record) = application.topology.topics[store].codec.decode(row) {
        task.stores.entry(store).or_default().put(&record);
    }
}

/// Reads a task's stores, checkpoint and missing bytes. Returns `None` if the file is missing or corrupt.
fn read(
    application: &Application,
    mut task: Task,
    path: &str,
    disk: &dyn Disk,
) -> Option<(Task, Option<Offsets>, Option<u64>)> {
    let mut checkpoint = None;
    let mut missing_bytes = None;
    for batch in batches(disk.read_file(path).ok()??) {
        let batch = batch.ok().filter(|batch| batch.validate().is_ok())?;
        for record in batch.records().map_while(Result::ok) {
            match record.headers.first() {
                Some((store, _)) => put(
                    application,
                    &mut task,
                    u32::from_be_bytes(*store.first_chunk()?) as usize,
                    &raw(&record),
                ),
                None => {
                    checkpoint = record.value.and_then(|offsets| serde_json::from_slice(offsets).ok());
                    missing_bytes = Some(u64::from_be_bytes(*record.key?.first_chunk()?));
                }
            }
        }
    }
    Some((task, checkpoint, missing_bytes))
}
