//! A server's files: a snapshot, the log of later transactions, and two epochs. Source: `FileTxnSnapLog`.
//!
//! Differs from ZooKeeper: there is one snapshot, which is replaced atomically. It holds only committed
//! state, followed by the transactions that were logged but not applied, and names the log that continues it.
//! A log is truncated by taking a snapshot.

use std::collections::VecDeque;

use broker::io::{Disk, DiskError, FileId, SyncToken};
use broker::zookeeper_client::Zxid;
use broker::zookeeper_client::jute::{Jute, Malformed, frame, get};
use bytes::Bytes;

use crate::message::{Epoch, Txn};
use crate::tree::DataTree;

const DIRECTORY: &str = "version-2";
const SNAPSHOT: &str = "version-2/snapshot";
const ACCEPTED_EPOCH: &str = "version-2/acceptedEpoch";
const CURRENT_EPOCH: &str = "version-2/currentEpoch";

/// The reason why a server cannot start.
#[derive(Debug, thiserror::Error)]
pub enum BootError {
    /// A file cannot be read or written.
    #[error("failed to open ZooKeeper's data directory: {0}")]
    Disk(#[from] DiskError),
    /// The snapshot or an epoch file has a wrong checksum.
    #[error("ZooKeeper's file {0} is corrupt")]
    Corrupt(&'static str),
}

/// A point in the sequence of writes. See [`Storage::is_durable`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Mark(u64);

/// A sync in flight. Once it and all earlier ones are done, every write before it is durable.
struct PendingSync {
    token: SyncToken,
    is_done: bool,
    last_zxid: Zxid,
    log_number: u64,
}

pub(crate) struct Storage {
    /// The highest epoch that a prospective leader has proposed to this server.
    pub accepted_epoch: Epoch,
    /// The epoch of the last leader whose history this server has adopted.
    pub current_epoch: Epoch,
    /// The last transaction written, and the last one that is durable.
    pub last_zxid: Zxid,
    pub durable_zxid: Zxid,
    /// The number of transactions in the current log.
    pub logged: u32,
    log: FileId,
    log_number: u64,
    /// The numbers of the log files that exist, in ascending order.
    logs: VecDeque<u64>,
    has_unsynced_txns: bool,
    syncs: VecDeque<PendingSync>,
    completed_syncs: u64,
}

fn log_path(number: u64) -> String {
    format!("{DIRECTORY}/log.{number}")
}

/// Returns a record: its length, a checksum and the bytes that `write` appends.
fn seal(write: impl FnOnce(&mut Vec<u8>)) -> Bytes {
    frame(|out| {
        0u32.put(out);
        let start = out.len();
        write(out);
        let checksum = crc32c::crc32c(&out[start..]);
        out[start - 4..start].copy_from_slice(&checksum.to_be_bytes());
    })
}

fn unseal<T: Jute>(input: &mut Bytes) -> Result<T, Malformed> {
    let mut record: Bytes = get(input)?;
    if u32::get(&mut record)? == crc32c::crc32c(&record) { get(&mut record) } else { Err(Malformed) }
}

fn read<T: Jute + Default>(disk: &dyn Disk, path: &'static str) -> Result<T, BootError> {
    let Some(mut bytes) = disk.read_file(path)? else { return Ok(T::default()) };
    unseal(&mut bytes).map_err(|Malformed| BootError::Corrupt(path))
}

/// Appends a log's transactions to `txns`, and truncates it at the first record that is torn.
fn recover_log(disk: &mut dyn Disk, log: FileId, txns: &mut Vec<Txn>) -> Result<(), DiskError> {
    let length = disk.len(log);
    let mut rest = disk.read(log, 0, length as usize)?;
    while !rest.is_empty() {
        let position = length - rest.len() as u64;
        match unseal(&mut rest) {
            Ok(txn) => txns.push(txn),
            Err(Malformed) => return disk.truncate(log, position),
        }
    }
    Ok(())
}

impl Storage {
    /// Opens the files, and returns the snapshot and the transactions after it.
    pub fn recover(disk: &mut dyn Disk) -> Result<(Storage, DataTree, Vec<Txn>), BootError> {
        let (log_number, tree, mut txns): (u64, DataTree, Vec<Txn>) = read(disk, SNAPSHOT)?;
        let log = disk.open(&log_path(log_number), true)?;
        recover_log(disk, log, &mut txns)?;
        let mut logs: Vec<u64> =
            disk.list(DIRECTORY).iter().filter_map(|name| name.strip_prefix("log.")?.parse().ok()).collect();
        broker::collections::sort(&mut logs);
        let mut storage = Storage {
            accepted_epoch: read(disk, ACCEPTED_EPOCH)?,
            current_epoch: read(disk, CURRENT_EPOCH)?,
            last_zxid: 0,
            durable_zxid: 0,
            logged: txns.len() as u32,
            log,
            log_number,
            logs: logs.into(),
            has_unsynced_txns: false,
            syncs: VecDeque::new(),
            completed_syncs: 0,
        };
        // After a process crash, what was just read may be in the page cache only.
        storage.track(disk.sync_dir(DIRECTORY));
        storage.last_zxid = txns.last().map_or(tree.zxid, |txn| txn.zxid);
        storage.track(disk.sync(log));
        Ok((storage, tree, txns))
    }

    pub fn append(&mut self, disk: &mut dyn Disk, txn: &Txn) -> Result<(), DiskError> {
        disk.append(self.log, seal(|out| txn.put(out)))?;
        self.last_zxid = txn.zxid;
        self.logged += 1;
        self.has_unsynced_txns = true;
        Ok(())
    }

    /// Atomically replaces the whole history by `tree` and the transactions after it.
    pub fn snapshot(
        &mut self,
        disk: &mut dyn Disk,
        tree: &DataTree,
        txns: Vec<Txn>,
    ) -> Result<(), DiskError> {
        self.mark(disk);
        // A power loss can leave the log of a snapshot that it has undone. Never continue such a log.
        self.log_number = self.logs.back().map_or(0, |last| last + 1);
        self.logs.push_back(self.log_number);
        self.log = disk.open(&log_path(self.log_number), true)?;
        self.logged = 0;
        self.last_zxid = txns.last().map_or(tree.zxid, |txn| txn.zxid);
        let content = seal(|out| {
            self.log_number.put(out);
            tree.put(out);
            txns.put(out);
        });
        self.replace(disk, SNAPSHOT, content)
    }

    pub fn set_accepted_epoch(&mut self, disk: &mut dyn Disk, epoch: Epoch) -> Result<(), DiskError> {
        self.accepted_epoch = epoch;
        self.replace(disk, ACCEPTED_EPOCH, seal(|out| epoch.put(out)))
    }

    pub fn set_current_epoch(&mut self, disk: &mut dyn Disk, epoch: Epoch) -> Result<(), DiskError> {
        self.current_epoch = epoch;
        self.replace(disk, CURRENT_EPOCH, seal(|out| epoch.put(out)))
    }

    fn replace(&mut self, disk: &mut dyn Disk, path: &str, content: Bytes) -> Result<(), DiskError> {
        self.mark(disk);
        self.track(disk.replace(path, content)?);
        Ok(())
    }

    /// Syncs the log unless a sync is in flight, so that the transactions of that time share the next one.
    pub fn flush(&mut self, disk: &mut dyn Disk) {
        if self.syncs.is_empty() {
            self.mark(disk);
        }
    }

    /// Starts to make all writes so far durable, and returns the point after them.
    pub fn mark(&mut self, disk: &mut dyn Disk) -> Mark {
        if std::mem::take(&mut self.has_unsynced_txns) {
            self.track(disk.sync(self.log));
        }
        Mark(self.completed_syncs + self.syncs.len() as u64)
    }

    /// Returns whether all writes before `mark` are durable.
    pub fn is_durable(&self, mark: Mark) -> bool {
        mark <= Mark(self.completed_syncs)
    }

    fn track(&mut self, token: SyncToken) {
        let Storage { last_zxid, log_number, .. } = *self;
        self.syncs.push_back(PendingSync { token, is_done: false, last_zxid, log_number });
    }

    /// Records a completed sync, and removes the logs that a durable snapshot has replaced.
    pub fn on_synced(&mut self, disk: &mut dyn Disk, token: SyncToken) -> Result<(), DiskError> {
        for sync in &mut self.syncs {
            sync.is_done |= sync.token == token;
        }
        while let Some(sync) = self.syncs.pop_front_if(|sync| sync.is_done) {
            self.completed_syncs += 1;
            self.durable_zxid = sync.last_zxid;
            while let Some(number) = self.logs.pop_front_if(|number| *number < sync.log_number) {
                disk.remove(&log_path(number))?;
            }
        }
        Ok(())
    }
}
