//! The disk that a machine sees.

use std::collections::VecDeque;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::disk::{Lost, MemoryDisk, Remains};
use broker::ids::{LogId, METADATA_TOPIC};
use broker::io::{Disk, DiskError, FileId, SyncToken};
use broker::log::{LogDir, find_logs};
use bytes::Bytes;
use scenarios::model::DiskMode;

use super::backend::{BackendFiles, DiskBackend, Kept};
use crate::seed::{ChaCha8Rng, Seed};
use crate::trace::WorldFact;
use crate::world::latency::Sampler;
use crate::world::{CutId, DiskImpairment};

/// One machine's disk: a [`MemoryDisk`] with sync latency and injectable faults.
pub(crate) struct SimDisk {
    memory: MemoryDisk,
    write: Arc<Sampler>,
    fsync: Arc<Sampler>,
    latency_rng: ChaCha8Rng,
    loss_rng: ChaCha8Rng,
    /// The syncs requested but not yet scheduled: (token, latency in microseconds, log directory).
    requested: VecDeque<(SyncToken, u64, LogDir)>,
    /// The backend to which all changes are mirrored.
    backend: Option<BackendFiles>,
    /// The active faults, each with the log directory that it is limited to, if any.
    impairments: VecMap<CutId, (Option<LogDir>, DiskImpairment)>,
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
            backend: None,
            impairments: VecMap::new(),
        }
    }

    /// Switches to the random streams of this seed.
    pub(crate) fn reseed(&mut self, seed: Seed, host: u32) {
        let fresh = SimDisk::new(seed, host, self.write.clone(), self.fsync.clone());
        (self.latency_rng, self.loss_rng) = (fresh.latency_rng, fresh.loss_rng);
    }

    /// Attaches a backend whose existing files are `held`. Call it before the first boot.
    pub(crate) fn keep(&mut self, backend: Box<dyn DiskBackend>, held: Kept) {
        self.backend = Some(BackendFiles::new(backend, matches!(held, Kept::Lengths(_))));
        match held {
            Kept::Lengths(files) => {
                files.into_iter().for_each(|(path, len)| self.memory.hold_elsewhere(path, len))
            }
            Kept::Contents(files) => {
                files.into_iter().for_each(|(path, bytes)| self.memory.hold(path, bytes))
            }
        }
    }

    /// Returns the backend if it has the only copy of appended data.
    fn only_copy(&self) -> Option<&BackendFiles> {
        self.backend.as_ref().filter(|backend| backend.has_only_copy)
    }

    /// Injects a lasting fault.
    pub(crate) fn impairment(&mut self, id: CutId, dir: Option<LogDir>, mut impairment: DiskImpairment) {
        if let DiskImpairment::Full { bytes } = &mut impairment {
            bytes.get_or_insert(self.used(dir));
        }
        self.impairments.insert(id, (dir, impairment));
    }

    /// Heals a fault; returns `false` if it does not apply to this disk. A disk that ignored syncs writes its
    /// data back.
    pub(crate) fn heal_fault(&mut self, id: CutId) -> bool {
        let impairment = self.impairments.remove(&id);
        if matches!(impairment, Some((_, DiskImpairment::Lying))) {
            self.memory.write_back();
        }
        impairment.is_some()
    }

    /// Returns the lost-sync events that a power loss would cause now.
    pub(crate) fn lies(&self) -> Vec<WorldFact> {
        let lying = self.impairments.values().filter(|(_, impairment)| *impairment == DiskImpairment::Lying);
        lying
            .map(|(dir, _)| {
                dir.map_or(WorldFact::SyncsLost, |dir| WorldFact::SyncsLostOf { logs: self.logs_in(dir) })
            })
            .collect()
    }

    /// Corrupts a batch or wipes a log directory while the machine is off.
    pub(crate) fn damage(&mut self, dir: Option<LogDir>, mode: DiskMode) -> Option<WorldFact> {
        let fact = match dir.filter(|_| mode == DiskMode::Wipe) {
            Some(dir) => {
                let logs = self.logs_in(dir);
                self.memory.wipe(|path| LogDir::of(path) == dir);
                Some(WorldFact::LogDirWiped { logs })
            }
            None => super::damage::damage(&mut self.memory, dir, mode, &mut self.loss_rng),
        };
        self.tell_loss();
        fact
    }

    fn logs_in(&self, dir: LogDir) -> Vec<LogId> {
        let own = find_logs(self).into_iter().filter(|(log, home)| home.log_dir == dir && !log.is_metadata());
        own.map(|(log, _)| log).collect()
    }

    fn used(&self, dir: Option<LogDir>) -> u64 {
        self.memory.used(|path| dir.is_none_or(|dir| dir == LogDir::of(path)))
    }

    fn impairments_of(&self, dir: LogDir) -> impl Iterator<Item = (Option<LogDir>, DiskImpairment)> {
        self.impairments.values().copied().filter(move |(only, _)| only.is_none_or(|only| only == dir))
    }

    fn is(&self, dir: LogDir, impairment: DiskImpairment) -> bool {
        self.impairments_of(dir).any(|(_, own)| own == impairment)
    }

    /// Returns a file's log directory. The lookup is slow, so it is done only if a fault is limited to one
    /// directory.
    fn dir_of(&self, file: FileId) -> LogDir {
        let matters = self.impairments.values().any(|(only, _)| only.is_some());
        matters.then(|| self.memory.path_of(file)).flatten().map_or(LogDir::FIRST, LogDir::of)
    }

    /// Checks whether the active faults allow writing this many bytes to a log directory.
    fn admit(&self, dir: LogDir, more: usize) -> Result<(), DiskError> {
        self.impairments_of(dir).try_for_each(|(only, impairment)| match impairment {
            DiskImpairment::Failing => Err(DiskError::Io("the disk".to_owned())),
            DiskImpairment::Full { bytes } if Some(self.used(only) + more as u64) > bytes => {
                Err(DiskError::Full)
            }
            _ => Ok(()),
        })
    }

    /// Rewrites the backend's files after data loss.
    fn tell_loss(&mut self) {
        if let Some(backend) = &mut self.backend {
            // If this fails the next write fails too, which the node notices.
            let _ = backend.reset_files(self.memory.files());
        }
    }

    /// Takes the oldest unscheduled sync that is not stalled, with its latency in microseconds.
    pub(crate) fn take_requested(&mut self) -> Option<(SyncToken, u64)> {
        let first = self.requested.iter().position(|(.., dir)| !self.is(*dir, DiskImpairment::Stalled))?;
        self.requested.remove(first).map(|(token, latency, _)| (token, latency))
    }

    /// Completes a sync with the backend's result. Returns `None` if it is no longer awaited.
    pub(crate) fn kept(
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
        self.memory.complete(token)
    }

    /// Handles the end of the process: closes its files and drops its pending syncs.
    pub(crate) fn process_stopped(&mut self) {
        self.memory.process_crash();
        self.requested.clear();
    }

    /// Handles a power loss and returns what was lost.
    pub(crate) fn power_lost(&mut self) -> Lost {
        assert!(self.only_copy().is_none(), "power loss on a disk that keeps no copy of its data in memory");
        self.process_stopped();
        let lost = self.memory.power_loss(Remains::Drawn(&mut self.loss_rng));
        self.tell_loss();
        lost
    }

    /// Replaces the disk with an empty one.
    pub(crate) fn replaced(&mut self) {
        self.process_stopped();
        self.memory.replaced();
        self.tell_loss();
    }

    /// Registers a sync. `keep` forwards it to the backend, if there is one, which then determines when it
    /// completes.
    fn asked(
        &mut self,
        token: SyncToken,
        dir: LogDir,
        keep: impl FnOnce(&mut BackendFiles, SyncToken) -> Result<(), DiskError>,
    ) -> SyncToken {
        let write = self.write.sample(&mut self.latency_rng);
        let latency = write.saturating_add(self.fsync.sample(&mut self.latency_rng));
        let latency = self.impairments_of(dir).fold(latency, |latency, (_, impairment)| match impairment {
            DiskImpairment::Slow { delay_us } => latency.saturating_add(delay_us),
            _ => latency,
        });
        // While a fault is active it determines when the sync completes, and the backend's result is ignored.
        let kept = if self.impairments.is_empty() { token } else { SyncToken(u64::MAX) };
        match self.backend.as_mut().map(|backend| keep(backend, kept)) {
            Some(Ok(())) if kept == token => return token,
            Some(Err(error)) => self.memory.fail_sync(token, error),
            _ => {}
        }
        self.requested.push_back((token, latency, dir));
        token
    }

    /// Applies an operation to the backend first, so that it does not happen in memory if the backend fails.
    fn told(
        &mut self,
        tell: impl FnOnce(&mut BackendFiles) -> Result<(), DiskError>,
    ) -> Result<(), DiskError> {
        self.backend.as_mut().map_or(Ok(()), tell)
    }
}

impl Disk for SimDisk {
    fn open(&mut self, path: &str, create: bool) -> Result<FileId, DiskError> {
        let file = self.memory.open(path, create)?;
        self.told(|backend| backend.opened(file, path))?;
        Ok(file)
    }

    fn append(&mut self, file: FileId, bytes: Bytes) -> Result<u64, DiskError> {
        self.admit(self.dir_of(file), bytes.len())?;
        self.told(|backend| backend.append(file, &bytes))?;
        match self.only_copy() {
            Some(_) => self.memory.append_elsewhere(file, bytes.len() as u64),
            None => self.memory.append(file, bytes),
        }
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
            self.told(|backend| backend.truncate(file, len))?;
        }
        self.memory.truncate(file, len)
    }

    fn remove(&mut self, path: &str) -> Result<(), DiskError> {
        if self.memory.has(path) {
            self.told(|backend| backend.remove(path))?;
        }
        self.memory.remove(path)
    }

    fn remove_dir(&mut self, dir: &str) -> Result<(), DiskError> {
        // A backend removes one file at a time, and the process can be killed in between. In this order
        // `partition.metadata` is removed before the segments, which are then not treated as a log.
        for name in self.memory.list(dir).iter().rev() {
            self.told(|backend| backend.remove(&format!("{dir}/{name}")))?;
        }
        self.memory.remove_dir(dir)
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        if from != to && self.memory.has(from) {
            self.told(|backend| backend.rename(from, to))?;
        }
        self.memory.rename(from, to)
    }

    fn list(&self, dir: &str) -> Vec<String> {
        self.memory.list(dir)
    }

    fn sync(&mut self, file: FileId) -> SyncToken {
        let dir = self.dir_of(file);
        let is_lie = self.is(dir, DiskImpairment::Lying)
            && self.memory.path_of(file).is_some_and(|path| !path.starts_with(METADATA_TOPIC));
        let token = if is_lie { self.memory.feign_sync() } else { self.memory.sync(file) };
        self.asked(token, dir, |backend, token| backend.sync(file, token))
    }

    fn sync_dir(&mut self, dir: &str) -> SyncToken {
        let token = self.memory.sync_dir(dir);
        self.asked(token, LogDir::of(dir), |backend, token| backend.sync_dir(dir, token))
    }

    fn replace(&mut self, path: &str, bytes: Bytes) -> Result<SyncToken, DiskError> {
        self.admit(LogDir::of(path), bytes.len())?;
        self.told(|backend| backend.replace(path, bytes.clone()))?;
        let token = self.memory.replace(path, bytes)?;
        let dir = path.rsplit_once('/').map_or("", |(dir, _)| dir);
        Ok(self.asked(token, LogDir::of(dir), |backend, token| backend.sync_dir(dir, token)))
    }

    fn read_file(&self, path: &str) -> Result<Option<Bytes>, DiskError> {
        match self.only_copy().and_then(|backend| Some((backend, self.memory.len_elsewhere(path)?))) {
            Some((backend, len)) => backend.read_file(path, len).map(Some),
            None => self.memory.read_file(path),
        }
    }
}
