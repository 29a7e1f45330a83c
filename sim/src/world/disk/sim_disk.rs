//! The disk that a machine sees.

use std::collections::VecDeque;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::disk::{Lost, MemoryDisk, Remains};
use broker::ids::METADATA_TOPIC;
use broker::io::{Disk, DiskError, FileId, SyncToken};
use bytes::Bytes;
use scenarios::model::DiskMode;

use super::keeper::{Keeper, Shadow};
use crate::seed::{ChaCha8Rng, Seed};
use crate::trace::WorldFact;
use crate::world::latency::Sampler;
use crate::world::{CutId, DiskTrouble};

/// One machine's disk: a [`MemoryDisk`] whose syncs take their time.
pub(crate) struct SimDisk {
    memory: MemoryDisk,
    write: Arc<Sampler>,
    fsync: Arc<Sampler>,
    latency_rng: ChaCha8Rng,
    loss_rng: ChaCha8Rng,
    /// Asked for since the driver last looked: (token, latency in microseconds).
    requested: VecDeque<(SyncToken, u64)>,
    /// Who is told everything too.
    shadow: Option<Shadow>,
    troubles: VecMap<CutId, DiskTrouble>,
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
            shadow: None,
            troubles: VecMap::new(),
        }
    }

    /// It draws from the streams of this seed from now on.
    pub(crate) fn reseed(&mut self, seed: Seed, host: u32) {
        let fresh = SimDisk::new(seed, host, self.write.clone(), self.fsync.clone());
        (self.latency_rng, self.loss_rng) = (fresh.latency_rng, fresh.loss_rng);
    }

    /// From now on this keeper is told everything. `held`: what it has already, path and content. Before the first boot.
    pub(crate) fn keep(&mut self, keeper: Box<dyn Keeper>, held: Vec<(String, Bytes)>) {
        held.into_iter().for_each(|(path, bytes)| self.memory.hold(path, bytes));
        self.shadow = Some(Shadow::new(keeper));
    }

    /// Something is wrong with it from now on.
    pub(crate) fn trouble(&mut self, id: CutId, mut trouble: DiskTrouble) {
        if let DiskTrouble::Full { bytes } = &mut trouble {
            bytes.get_or_insert(self.memory.used());
        }
        self.troubles.insert(id, trouble);
    }

    /// That is over; `false` if it was not this disk's. One that has lied makes up for it.
    pub(crate) fn mend(&mut self, id: CutId) -> bool {
        let trouble = self.troubles.remove(&id);
        if trouble == Some(DiskTrouble::Lying) {
            self.memory.write_back();
        }
        trouble.is_some()
    }

    /// Is this wrong with it now?
    pub(crate) fn is(&self, trouble: DiskTrouble) -> bool {
        self.troubles.values().any(|own| *own == trouble)
    }

    /// Spoils a batch, right after a power loss.
    pub(crate) fn damage(&mut self, mode: DiskMode) -> Option<WorldFact> {
        let fact = super::damage::damage(&mut self.memory, mode, &mut self.loss_rng);
        self.tell_loss();
        fact
    }

    /// May so many bytes be written?
    fn admit(&self, more: usize) -> Result<(), DiskError> {
        self.troubles.values().try_for_each(|trouble| match *trouble {
            DiskTrouble::Failing => Err(DiskError::Io("the disk".to_owned())),
            DiskTrouble::Full { bytes } if Some(self.memory.used() + more as u64) > bytes => {
                Err(DiskError::Full)
            }
            _ => Ok(()),
        })
    }

    /// The keeper has to follow a loss.
    fn tell_loss(&mut self) {
        if let Some(shadow) = &mut self.shadow {
            // If that fails the next write fails too, and the node hears of it.
            let _ = shadow.start_anew(self.memory.files());
        }
    }

    /// The oldest sync that the driver does not know of yet, with its latency in microseconds.
    pub(crate) fn take_requested(&mut self) -> Option<(SyncToken, u64)> {
        if self.is(DiskTrouble::Stalled) { None } else { self.requested.pop_front() }
    }

    /// The keeper is through with a sync, or failed. `None` if nobody waits for it any more.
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

    /// A sync is through. `None` if nobody waits for it any more.
    pub(crate) fn complete(&mut self, token: SyncToken) -> Option<Result<(), DiskError>> {
        self.memory.complete(token)
    }

    /// The process is gone: its open files and the syncs that it waited for go with it.
    pub(crate) fn process_stopped(&mut self) {
        self.memory.process_crash();
        self.requested.clear();
    }

    /// The machine lost power.
    pub(crate) fn power_lost(&mut self) -> Lost {
        self.process_stopped();
        let lost = self.memory.power_loss(Remains::Drawn(&mut self.loss_rng));
        self.tell_loss();
        lost
    }

    /// The disk is taken out and an empty one put in.
    pub(crate) fn replaced(&mut self) {
        self.process_stopped();
        self.memory.replaced();
        self.tell_loss();
    }

    /// `keep` asks the keeper for the same, if there is one: then the sync is through when the keeper says so.
    fn asked(
        &mut self,
        token: SyncToken,
        keep: impl FnOnce(&mut Shadow, SyncToken) -> Result<(), DiskError>,
    ) -> SyncToken {
        let write = self.write.sample(&mut self.latency_rng);
        let latency = write.saturating_add(self.fsync.sample(&mut self.latency_rng));
        let latency = self.troubles.values().fold(latency, |latency, trouble| match trouble {
            DiskTrouble::Slow { delay_us } => latency.saturating_add(*delay_us),
            _ => latency,
        });
        // With a keeper and a trouble, the trouble says when it is through: the keeper's answer is for nobody.
        let kept = if self.troubles.is_empty() { token } else { SyncToken(u64::MAX) };
        match self.shadow.as_mut().map(|shadow| keep(shadow, kept)) {
            Some(Ok(())) if kept == token => return token,
            Some(Err(error)) => self.memory.fail_sync(token, error),
            _ => {}
        }
        self.requested.push_back((token, latency));
        token
    }

    /// Tells the keeper first: what it cannot do does not happen.
    fn told(&mut self, tell: impl FnOnce(&mut Shadow) -> Result<(), DiskError>) -> Result<(), DiskError> {
        self.shadow.as_mut().map_or(Ok(()), tell)
    }
}

impl Disk for SimDisk {
    fn open(&mut self, path: &str, create: bool) -> Result<FileId, DiskError> {
        let file = self.memory.open(path, create)?;
        self.told(|shadow| shadow.opened(file, path))?;
        Ok(file)
    }

    fn append(&mut self, file: FileId, bytes: Bytes) -> Result<u64, DiskError> {
        self.admit(bytes.len())?;
        self.told(|shadow| shadow.append(file, &bytes))?;
        self.memory.append(file, bytes)
    }

    fn read(&self, file: FileId, at: u64, len: usize) -> Result<Bytes, DiskError> {
        self.memory.read(file, at, len)
    }

    fn len(&self, file: FileId) -> u64 {
        self.memory.len(file)
    }

    fn truncate(&mut self, file: FileId, len: u64) -> Result<(), DiskError> {
        if len < self.memory.len(file) {
            self.told(|shadow| shadow.truncate(file, len))?;
        }
        self.memory.truncate(file, len)
    }

    fn remove(&mut self, path: &str) -> Result<(), DiskError> {
        if self.memory.has(path) {
            self.told(|shadow| shadow.remove(path))?;
        }
        self.memory.remove(path)
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        if from != to && self.memory.has(from) {
            self.told(|shadow| shadow.rename(from, to))?;
        }
        self.memory.rename(from, to)
    }

    fn list(&self, dir: &str) -> Vec<String> {
        self.memory.list(dir)
    }

    fn sync(&mut self, file: FileId) -> SyncToken {
        let is_lie = self.is(DiskTrouble::Lying)
            && self.memory.path_of(file).is_some_and(|path| !path.starts_with(METADATA_TOPIC));
        let token = if is_lie { self.memory.feign_sync() } else { self.memory.sync(file) };
        self.asked(token, |shadow, token| shadow.sync(file, token))
    }

    fn sync_dir(&mut self, dir: &str) -> SyncToken {
        let token = self.memory.sync_dir(dir);
        self.asked(token, |shadow, token| shadow.sync_dir(dir, token))
    }

    fn replace(&mut self, path: &str, bytes: Bytes) -> Result<SyncToken, DiskError> {
        self.admit(bytes.len())?;
        self.told(|shadow| shadow.replace(path, bytes.clone()))?;
        let token = self.memory.replace(path, bytes)?;
        let dir = path.rsplit_once('/').map_or("", |(dir, _)| dir);
        Ok(self.asked(token, |shadow, token| shadow.sync_dir(dir, token)))
    }

    fn read_file(&self, path: &str) -> Result<Option<Bytes>, DiskError> {
        self.memory.read_file(path)
    }
}
