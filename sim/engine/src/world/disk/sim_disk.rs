//! The disk that a machine sees.

use std::collections::VecDeque;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{LogId, METADATA_TOPIC};
use broker::io::{Disk, DiskError, FileId, SyncToken};
use broker::log::{LogDir, find_logs};
use broker::tiered::ObjectStore;
use broker::time::Duration;
use broker::{LostData, MemoryDisk, UnsyncedData};
use bytes::Bytes;
use plan::seed::{ChaCha8Rng, Seed};
use plan::trace::WorldEvent;
use scenarios::model::DiskMode;

use super::backend::{BackendFiles, DiskBackend, StoredFiles};
use super::object_store::{SharedStore, StoreClient};
use crate::world::latency::Sampler;
use crate::world::{DiskImpairment, EffectId};

/// The delay, in microseconds, from which a slow disk counts as hung: its syncs also complete when the fault ends.
const HANG_US: u64 = 10_000_000;

/// The directories of KRaft's metadata log and of a ZooKeeper server, whose syncs no fault ignores.
const METADATA_DIRS: [&str; 2] = [METADATA_TOPIC, "version-2"];

/// One machine's disk: a [`MemoryDisk`] with sync latency and injectable faults.
pub(crate) struct SimDisk {
    memory: MemoryDisk,
    write: Arc<Sampler>,
    fsync: Arc<Sampler>,
    latency_rng: ChaCha8Rng,
    loss_rng: ChaCha8Rng,
    /// The syncs requested but not yet scheduled: (token, latency in microseconds, log directory).
    requested: VecDeque<(SyncToken, u64, LogDir)>,
    /// The pending syncs of a hung disk, each with its latency without the fault.
    hung: Vec<(SyncToken, u64, LogDir)>,
    /// The backend to which all changes are mirrored.
    backend: Option<BackendFiles>,
    /// The path and content of each file at the last backup.
    backup: Option<Vec<(String, Bytes)>>,
    /// The active faults, each with the log directory that it is limited to, if any.
    impairments: VecMap<EffectId, (Option<LogDir>, DiskImpairment)>,
    store: Option<Box<StoreClient>>,
}

impl SimDisk {
    pub(crate) fn new(seed: Seed, host: u32, write: Arc<Sampler>, fsync: Arc<Sampler>) -> SimDisk {
        SimDisk {
            memory: MemoryDisk::new(),
            write,
            fsync,
            latency_rng: seed.stream(&format!("disk/{host}/latency")),
            loss_rng: seed.stream(&format!("disk/{host}/power-loss")),
            requested: VecDeque::new(),
            hung: Vec::new(),
            backend: None,
            backup: None,
            impairments: VecMap::new(),
            store: None,
        }
    }

    /// Switches to the random streams of this seed.
    pub(crate) fn reseed(&mut self, seed: Seed, host: u32) {
        let fresh = SimDisk::new(seed, host, self.write.clone(), self.fsync.clone());
        self.latency_rng = fresh.latency_rng;
        self.loss_rng = fresh.loss_rng;
        if let Some(store) = &mut self.store {
            store.reseed(seed, host);
        }
    }

    /// Gives the machine access to an object store.
    pub(crate) fn connect(&mut self, store: Option<SharedStore>, seed: Seed, host: u32) {
        self.store = store.map(|store| Box::new(StoreClient::new(store, seed, host)));
    }

    /// Attaches a backend whose existing files are `stored`. Call it before the first boot.
    pub(crate) fn attach_backend(&mut self, backend: Box<dyn DiskBackend>, stored: StoredFiles) {
        self.backend = Some(BackendFiles::new(backend, matches!(stored, StoredFiles::Lengths(_))));
        match stored {
            StoredFiles::Lengths(files) => {
                for (path, len) in files {
                    self.memory.preload_external(path, len);
                }
            }
            StoredFiles::Contents(files) => {
                for (path, bytes) in files {
                    self.memory.preload(path, bytes);
                }
            }
        }
    }

    /// Returns the backend if it has the only copy of appended data.
    fn only_copy(&self) -> Option<&BackendFiles> {
        self.backend.as_ref().filter(|backend| backend.has_only_copy)
    }

    /// Injects a lasting fault.
    pub(crate) fn impairment(&mut self, id: EffectId, dir: Option<LogDir>, mut impairment: DiskImpairment) {
        if let (DiskImpairment::ObjectStore(fault), Some(store)) = (impairment, &mut self.store) {
            store.faults.insert(id, fault);
            return;
        }
        if let DiskImpairment::Full { bytes } = &mut impairment {
            bytes.get_or_insert(self.used(dir));
        }
        self.impairments.insert(id, (dir, impairment));
    }

    /// Tells the disk that the run is long, so that it saves memory.
    pub(crate) fn start_packing(&mut self) {
        self.memory.start_packing();
    }

    /// Returns whether a fault impairs the disk.
    pub(crate) fn has_fault(&self) -> bool {
        !self.impairments.is_empty()
    }

    /// Heals a fault; returns `false` if it does not apply to this disk. A disk that ignored syncs writes its
    /// data back.
    pub(crate) fn heal_fault(&mut self, id: EffectId) -> bool {
        let impairment = self.impairments.remove(&id);
        if matches!(impairment, Some((_, DiskImpairment::IgnoresSyncs))) {
            self.memory.write_back();
        }
        let (hung, released) = std::mem::take(&mut self.hung)
            .into_iter()
            .partition(|(.., dir)| self.sync_delay_us(*dir) >= HANG_US);
        self.hung = hung;
        self.requested.extend(released);
        impairment.is_some() || self.store.as_mut().is_some_and(|store| store.faults.remove(&id).is_some())
    }

    /// Returns the lost-sync events that a power loss would cause now.
    pub(crate) fn lost_sync_events(&self) -> Vec<WorldEvent> {
        let lying =
            self.impairments.values().filter(|(_, impairment)| *impairment == DiskImpairment::IgnoresSyncs);
        lying
            .map(|(dir, _)| {
                dir.map_or(WorldEvent::SyncsLost, |dir| WorldEvent::SyncsLostOf { logs: self.logs_in(dir) })
            })
            .collect()
    }

    /// Corrupts a batch or wipes a log directory while the machine is off.
    pub(crate) fn damage(&mut self, dir: Option<LogDir>, mode: DiskMode) -> Option<WorldEvent> {
        let data = match dir {
            Some(dir) if mode == DiskMode::Wipe => {
                let logs = self.logs_in(dir);
                self.memory.wipe(|path| LogDir::of(path) == dir);
                Some(WorldEvent::LogDirWiped { logs })
            }
            _ => super::damage::damage(&mut self.memory, dir, mode, &mut self.loss_rng),
        };
        self.rewrite_backend();
        data
    }

    fn logs_in(&self, dir: LogDir) -> Vec<LogId> {
        let in_dir = find_logs(self)
            .into_iter()
            .filter(|(log, location)| location.log_dir == dir && !log.is_metadata());
        in_dir.map(|(log, _)| log).collect()
    }

    fn used(&self, dir: Option<LogDir>) -> u64 {
        self.memory.used_bytes(|path| dir.is_none_or(|dir| dir == LogDir::of(path)))
    }

    fn impairments_of(&self, dir: LogDir) -> impl Iterator<Item = (Option<LogDir>, DiskImpairment)> {
        self.impairments.values().copied().filter(move |(only, _)| only.is_none_or(|only| only == dir))
    }

    fn sync_delay_us(&self, dir: LogDir) -> u64 {
        self.impairments_of(dir).fold(0, |total, (_, impairment)| match impairment {
            DiskImpairment::Slow { delay_us, .. } => total.saturating_add(delay_us),
            _ => total,
        })
    }

    fn has_impairment(&self, dir: LogDir, impairment: DiskImpairment) -> bool {
        self.impairments_of(dir).any(|(_, active)| active == impairment)
    }

    /// Returns a file's log directory. The lookup is slow, so it is done only if a fault is limited to one
    /// directory.
    fn dir_of(&self, file: FileId) -> LogDir {
        let matters = self.impairments.values().any(|(only, _)| only.is_some());
        if !matters {
            return LogDir::FIRST;
        }
        self.memory.path_of(file).map_or(LogDir::FIRST, LogDir::of)
    }

    /// Checks whether the active faults allow writing this many bytes to a log directory.
    fn check_write(&self, dir: LogDir, more: usize) -> Result<(), DiskError> {
        self.impairments_of(dir).try_for_each(|(only, impairment)| match impairment {
            DiskImpairment::Failing => Err(DiskError::Io("the disk".to_owned())),
            DiskImpairment::Full { bytes } if Some(self.used(only) + more as u64) > bytes => {
                Err(DiskError::Full)
            }
            _ => Ok(()),
        })
    }

    /// Rewrites the backend's files after data loss.
    fn rewrite_backend(&mut self) {
        if let Some(backend) = &mut self.backend {
            // If this fails the next write fails too, which the node notices.
            let _ = backend.reset_files(self.memory.files());
        }
    }

    /// Takes the oldest unscheduled sync that is not stalled, with its latency in microseconds.
    pub(crate) fn take_requested(&mut self) -> Option<(SyncToken, u64)> {
        let first = self
            .requested
            .iter()
            .position(|(.., dir)| !self.has_impairment(*dir, DiskImpairment::Stalled))?;
        self.requested.remove(first).map(|(token, latency, _)| (token, latency))
    }

    /// Completes a sync with the backend's result. Returns `None` if it is no longer awaited.
    pub(crate) fn on_backend_synced(
        &mut self,
        token: SyncToken,
        result: Result<(), DiskError>,
    ) -> Option<Result<(), DiskError>> {
        if let Err(error) = result {
            self.memory.fail_sync(token, error);
        }
        self.complete(token)
    }

    /// Completes a sync. Returns `None` if it is no longer awaited.
    pub(crate) fn complete(&mut self, token: SyncToken) -> Option<Result<(), DiskError>> {
        self.hung.retain(|(other, ..)| *other != token);
        self.memory.complete(token)
    }

    /// Handles the end of the process: closes its files and drops its pending syncs.
    pub(crate) fn process_stopped(&mut self) {
        self.memory.process_crash();
        self.requested.clear();
        self.hung.clear();
    }

    /// Handles a power loss and returns what was lost.
    pub(crate) fn power_lost(&mut self) -> LostData {
        assert!(self.only_copy().is_none(), "power loss on a disk that keeps no copy of its data in memory");
        self.process_stopped();
        let lost = self.memory.power_loss(UnsyncedData::Random(&mut self.loss_rng));
        self.rewrite_backend();
        lost
    }

    /// Replaces the disk with an empty one.
    pub(crate) fn replaced(&mut self) {
        self.process_stopped();
        self.memory.replace_with_empty();
        self.rewrite_backend();
    }

    /// Copies all files, in place of the last copy.
    pub(crate) fn back_up(&mut self) {
        self.backup = Some(self.memory.files().collect());
    }

    pub(crate) fn has_backup(&self) -> bool {
        self.backup.is_some()
    }

    /// Writes the last copy to a disk that has just been replaced.
    pub(crate) fn restore(&mut self) {
        for (path, bytes) in self.backup.iter().flatten() {
            self.memory.preload(path.clone(), bytes.clone());
        }
        self.rewrite_backend();
    }

    /// Registers a sync. `forward` forwards it to the backend, if there is one, which then determines when it
    /// completes.
    fn request_sync(
        &mut self,
        token: SyncToken,
        dir: LogDir,
        forward: impl FnOnce(&mut BackendFiles, SyncToken) -> Result<(), DiskError>,
    ) -> SyncToken {
        let write = self.write.sample(&mut self.latency_rng);
        let latency = write.saturating_add(self.fsync.sample(&mut self.latency_rng));
        let delay = self.sync_delay_us(dir);
        if delay >= HANG_US {
            self.hung.push((token, latency, dir));
        }
        // While a fault is active it determines when the sync completes, and the backend's result is ignored.
        let backend_token = if self.impairments.is_empty() { token } else { SyncToken(u64::MAX) };
        match self.backend.as_mut().map(|backend| forward(backend, backend_token)) {
            Some(Ok(())) if backend_token == token => return token,
            Some(Err(error)) => self.memory.fail_sync(token, error),
            _ => {}
        }
        self.requested.push_back((token, latency.saturating_add(delay), dir));
        token
    }

    /// Applies an operation to the backend first, so that it does not happen in memory if the backend fails.
    fn with_backend(
        &mut self,
        operation: impl FnOnce(&mut BackendFiles) -> Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        self.backend.as_mut().map_or(Ok(()), operation)
    }
}

impl Disk for SimDisk {
    fn open(&mut self, path: &str, create: bool) -> Result<FileId, DiskError> {
        let file = self.memory.open(path, create)?;
        self.with_backend(|backend| backend.opened(file, path))?;
        Ok(file)
    }

    fn append(&mut self, file: FileId, bytes: Bytes) -> Result<u64, DiskError> {
        self.check_write(self.dir_of(file), bytes.len())?;
        self.with_backend(|backend| backend.append(file, &bytes))?;
        match self.only_copy() {
            Some(_) => self.memory.append_external(file, bytes.len() as u64),
            None => self.memory.append(file, bytes),
        }
    }

    fn object_store(&self) -> Option<&dyn ObjectStore> {
        Some(self.store.as_deref()?)
    }

    fn check_writable(&self, dir: LogDir) -> Result<(), DiskError> {
        self.check_write(dir, 1)
    }

    fn append_delay(&self, dir: LogDir) -> Duration {
        let delays = self.impairments_of(dir).map(|(_, impairment)| match impairment {
            DiskImpairment::Slow { delay_us, blocks_appends: true } => Duration::from_micros(delay_us),
            _ => Duration::ZERO,
        });
        delays.sum()
    }

    fn read(&self, file: FileId, at: u64, len: usize) -> Result<Bytes, DiskError> {
        match self.only_copy() {
            Some(backend) => backend.read(file, at, len.min(self.len(file).saturating_sub(at) as usize)),
            None => self.memory.read(file, at, len),
        }
    }

    fn len(&self, file: FileId) -> u64 {
        self.memory.len(file)
    }

    fn truncate(&mut self, file: FileId, len: u64) -> Result<(), DiskError> {
        if len < self.memory.len(file) {
            self.with_backend(|backend| backend.truncate(file, len))?;
        }
        self.memory.truncate(file, len)
    }

    fn remove(&mut self, path: &str) -> Result<(), DiskError> {
        if self.memory.exists(path) {
            self.with_backend(|backend| backend.remove(path))?;
        }
        self.memory.remove(path)
    }

    fn remove_dir(&mut self, dir: &str) -> Result<(), DiskError> {
        // A backend removes one file at a time, and the process can be killed in between. In this order
        // `partition.metadata` is removed before the segments, which are then not treated as a log.
        for name in self.memory.list(dir).iter().rev() {
            self.with_backend(|backend| backend.remove(&format!("{dir}/{name}")))?;
        }
        self.memory.remove_dir(dir)
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        if from != to && self.memory.exists(from) {
            self.with_backend(|backend| backend.rename(from, to))?;
        }
        self.memory.rename(from, to)
    }

    fn list(&self, dir: &str) -> Vec<String> {
        self.memory.list(dir)
    }

    fn sync(&mut self, file: FileId) -> SyncToken {
        let dir = self.dir_of(file);
        let is_ignored = self.has_impairment(dir, DiskImpairment::IgnoresSyncs)
            && self
                .memory
                .path_of(file)
                .is_some_and(|path| !METADATA_DIRS.iter().any(|dir| path.starts_with(dir)));
        let token = if is_ignored { self.memory.fake_sync() } else { self.memory.sync(file) };
        self.request_sync(token, dir, |backend, token| backend.sync(file, token))
    }

    fn sync_dir(&mut self, dir: &str) -> SyncToken {
        let token = self.memory.sync_dir(dir);
        self.request_sync(token, LogDir::of(dir), |backend, token| backend.sync_dir(dir, token))
    }

    fn replace(&mut self, path: &str, bytes: Bytes) -> Result<SyncToken, DiskError> {
        self.check_write(LogDir::of(path), bytes.len())?;
        self.with_backend(|backend| backend.replace(path, bytes.clone()))?;
        let token = self.memory.replace(path, bytes)?;
        let dir = path.rsplit_once('/').map_or("", |(dir, _)| dir);
        Ok(self.request_sync(token, LogDir::of(dir), |backend, token| backend.sync_dir(dir, token)))
    }

    fn read_file(&self, path: &str) -> Result<Option<Bytes>, DiskError> {
        match self.only_copy().and_then(|backend| Some((backend, self.memory.external_len(path)?))) {
            Some((backend, len)) => backend.read_file(path, len).map(Some),
            None => self.memory.read_file(path),
        }
    }
}
