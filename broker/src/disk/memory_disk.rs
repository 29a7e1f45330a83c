//! The in-memory implementation of a node's disk.

use bytes::{Bytes, BytesMut};

use super::content::Content;
use super::namespace::{self, Change, Namespace};
use super::power_loss::{self, LostData, UnsyncedData};
use crate::collections::VecMap;
use crate::io::{Disk, DiskError, FileId, SyncToken};

/// A file, independent of the paths that refer to it.
#[derive(Debug, Default)]
pub(super) struct Inode {
    pub(super) cache: Content,
    /// The durable content, unless that is the first `clean` bytes of the cache.
    pub(super) diverged: Option<Content>,
    /// The length of the prefix in which the cached and durable content are identical.
    pub(super) clean: u64,
    /// The file's handle, if the current process has it open.
    pub(super) handle: Option<FileId>,
    /// The latest completed sync of the file.
    pub(super) synced: Option<SyncToken>,
}

impl Inode {
    /// Creates a file whose whole content is durable.
    fn from_durable_bytes(bytes: Bytes) -> Inode {
        let content = Content::from_bytes(bytes);
        Inode { clean: content.len(), cache: content, ..Inode::default() }
    }

    /// Returns the content that survives any power loss.
    pub(super) fn durable(&self) -> Content {
        self.diverged.clone().unwrap_or_else(|| self.cache.prefix(self.clean))
    }

    /// Keeps the durable content before the cache changes from byte position `at` on.
    fn prepare_change(&mut self, at: u64) {
        if at < self.clean {
            self.diverged.get_or_insert_with(|| self.cache.prefix(self.clean));
            self.clean = at;
        }
    }
}

/// What a sync will make durable.
#[derive(Debug)]
enum PendingSync {
    /// The first `len` bytes of a file's cached content, as it was before any later truncation.
    File { inode: usize, len: u64, before: Option<PreTruncation> },
    /// The sync makes nothing durable and fails with this error.
    Failure(DiskError),
    /// There is nothing to make durable.
    Nothing,
    /// The file creations, renames and removals in directory `path`, up to change number `upto`.
    Directory { path: String, upto: u64 },
}

/// A file's cached content from before a truncation that happened while a sync was in flight.
#[derive(Debug)]
struct PreTruncation {
    content: Content,
    /// The shortest length that the file has been truncated to since. The content below it is unchanged.
    truncated_to: u64,
}

/// An in-memory disk with a page cache and explicit durability. A sync completes only when its owner calls
/// [`complete`](MemoryDisk::complete).
#[derive(Debug, Default)]
pub struct MemoryDisk {
    inodes: Vec<Option<Inode>>,
    /// The indexes of unused slots in `inodes`.
    free: Vec<usize>,
    /// The inodes of unlinked files. They are kept while a power loss could still undo the unlink.
    orphans: Vec<usize>,
    names: Namespace,
    handles: Vec<Option<usize>>,
    syncs_in_flight: VecMap<SyncToken, PendingSync>,
    tokens: u64,
    fails_with: Option<DiskError>,
    /// An estimate of the memory that all appends so far would take without packing, in bytes.
    appended: u64,
    /// Whether [`MemoryDisk::start_packing`] was called.
    is_in_long_run: bool,
    /// The object store that the machine can reach.
    pub object_store: Option<crate::zookeeper_controller::Shared<super::MemoryStore>>,
}

/// The [`MemoryDisk::appended`] from which older appends are packed. Shorter runs are faster without that.
const PACKING_START: u64 = 8 << 20;
/// The bytes of a file that are packed together. Up to twice as many stay unpacked.
const PACKED_BYTES: u64 = 128 * 1024;
/// The same in a long run, where memory matters more than the speed of reading the newest appends.
const LONG_RUN_PACKED_BYTES: u64 = 16 * 1024;
/// The memory that an append takes in addition to its bytes, mainly for the frame that they came in.
const APPEND_OVERHEAD: u64 = 256;

impl MemoryDisk {
    /// Creates an empty disk.
    pub fn new() -> MemoryDisk {
        MemoryDisk::default()
    }

    /// Packs older appends from now on, and sooner than the disk does anyway once it has grown. That changes only its use of memory.
    pub fn start_packing(&mut self) {
        self.is_in_long_run = true;
    }

    /// Preloads a file whose content and directory entry are already durable.
    pub fn preload(&mut self, path: String, bytes: Bytes) {
        let inode = self.new_inode(Inode::from_durable_bytes(bytes));
        self.names.cached.insert(path.clone(), inode);
        self.names.durable.insert(path, inode);
    }

    /// Preloads a file whose `len` bytes are stored externally. Such a file supports neither reads through
    /// this disk nor simulated power loss.
    pub fn preload_external(&mut self, path: String, len: u64) {
        self.preload(path.clone(), Bytes::new());
        if let Some(file) = &mut self.inodes[self.names.cached[&path]] {
            file.cache.extend_external(len);
        }
    }

    /// Like [`Disk::append`], but for `len` bytes that are stored externally.
    pub fn append_external(&mut self, file: FileId, len: u64) -> Result<u64, DiskError> {
        let inode = self.inode_of(file).and_then(|inode| self.inodes[inode].as_mut());
        let cache = &mut inode.ok_or_else(|| unknown_handle(file))?.cache;
        cache.extend_external(len);
        Ok(cache.len() - len)
    }

    /// Returns the length of a file if any of its content is stored externally.
    pub fn external_len(&self, path: &str) -> Option<u64> {
        let cache = &self.inodes[*self.names.cached.get(path)?].as_ref()?.cache;
        if cache.has_gaps() { Some(cache.len()) } else { None }
    }

    /// Returns whether a file exists at `path`.
    pub fn exists(&self, path: &str) -> bool {
        self.names.cached.contains_key(path)
    }

    /// Returns the path and content of every file, including unsynced writes.
    pub fn files(&self) -> impl Iterator<Item = (String, Bytes)> + '_ {
        self.names.cached.iter().filter_map(|(path, inode)| {
            Some((path.clone(), self.inodes[*inode].as_ref()?.cache.read(0, usize::MAX)))
        })
    }

    /// Makes every modifying operation fail with `error`, until called with `None`.
    pub fn fail_writes_with(&mut self, error: Option<DiskError>) {
        self.fails_with = error;
    }

    /// Returns the in-flight syncs, oldest first.
    pub fn pending_syncs(&self) -> Vec<SyncToken> {
        self.syncs_in_flight.keys().copied().collect()
    }

    /// Returns the total size in bytes of the files whose paths match the predicate.
    pub fn used_bytes(&self, predicate: impl Fn(&str) -> bool) -> u64 {
        let named = self.names.cached.iter().filter(|(path, _)| predicate(path));
        named.filter_map(|(_, inode)| self.inodes[*inode].as_ref()).map(|file| file.cache.len()).sum()
    }

    /// Permanently removes the files whose paths match the predicate, as if their device had been replaced.
    pub fn wipe(&mut self, predicate: impl Fn(&str) -> bool) {
        self.names.wipe(predicate);
    }

    /// Returns the path of an open file.
    pub fn path_of(&self, file: FileId) -> Option<&str> {
        let inode = self.inode_of(file)?;
        self.names.cached.iter().find(|(_, named)| **named == inode).map(|(path, _)| path.as_str())
    }

    /// Starts a sync that will report success without making anything durable.
    pub fn fake_sync(&mut self) -> SyncToken {
        self.pending(PendingSync::Nothing)
    }

    /// Makes the content of every file durable, regardless of in-flight syncs.
    pub fn write_back(&mut self) {
        for file in self.inodes.iter_mut().flatten() {
            file.diverged = None;
            file.clean = file.cache.len();
            file.synced = Some(SyncToken(self.tokens));
        }
    }

    /// Makes an in-flight sync fail with `error` when it completes.
    pub fn fail_sync(&mut self, token: SyncToken, error: DiskError) {
        if let Some(pending) = self.syncs_in_flight.get_mut(&token) {
            *pending = PendingSync::Failure(error.clone());
        }
    }

    /// Completes a sync, making what it covers durable unless it fails. Returns `None` if the sync is no
    /// longer in flight.
    pub fn complete(&mut self, token: SyncToken) -> Option<Result<(), DiskError>> {
        match self.syncs_in_flight.remove(&token)? {
            PendingSync::Failure(error) => return Some(Err(error)),
            PendingSync::Nothing => {}
            PendingSync::File { inode, len, before } => self.file_synced(token, inode, len, before),
            PendingSync::Directory { path, upto } => {
                self.names.synced(&path, upto);
                self.free_orphans();
            }
        }
        Some(Ok(()))
    }

    /// Completes all in-flight syncs in the order in which they were requested.
    pub fn complete_all(&mut self) -> Vec<SyncToken> {
        let tokens = self.pending_syncs();
        for token in &tokens {
            self.complete(*token);
        }
        tokens
    }

    /// Simulates a process crash: closes all files and drops in-flight syncs. The page cache survives but
    /// does not become durable.
    pub fn process_crash(&mut self) {
        self.syncs_in_flight.clear();
        self.handles.clear();
        for inode in self.inodes.iter_mut().flatten() {
            inode.handle = None;
        }
    }

    /// Simulates a power loss. `unsynced` determines how much unsynced data survives.
    pub fn power_loss(&mut self, unsynced: UnsyncedData<'_>) -> LostData {
        self.process_crash();
        let lost = power_loss::apply_power_loss(&mut self.inodes, &mut self.names, unsynced);
        self.orphans = (0..self.inodes.len()).filter(|&inode| self.inodes[inode].is_some()).collect();
        self.free_orphans();
        self.orphans.clear();
        lost
    }

    /// Simulates replacing the disk with an empty one.
    pub fn replace_with_empty(&mut self) {
        self.process_crash();
        self.inodes.clear();
        self.free.clear();
        self.orphans.clear();
        self.names = Namespace::default();
    }

    /// Corrupts one byte of a file for subsequent reads. Returns false if the byte does not exist.
    pub fn corrupt_byte(&mut self, path: &str, at: u64) -> bool {
        let inode = self.names.cached.get(path).and_then(|inode| self.inodes[*inode].as_mut());
        let Some(inode) = inode.filter(|inode| at < inode.cache.len()) else { return false };
        let mut bytes = BytesMut::from(&inode.cache.read(0, usize::MAX)[..]);
        bytes[at as usize] ^= 0x55;
        inode.prepare_change(at);
        inode.cache = Content::from_bytes(bytes.freeze());
        true
    }

    fn check(&self) -> Result<(), DiskError> {
        self.fails_with.clone().map_or(Ok(()), Err)
    }

    fn file_synced(&mut self, token: SyncToken, inode: usize, len: u64, before: Option<PreTruncation>) {
        let Some(Some(file)) = self.inodes.get_mut(inode) else { return };
        if file.synced.is_some_and(|later| later > token) {
            return; // a later sync completed first and covered this one
        }
        file.synced = Some(token);
        (file.diverged, file.clean) = match before {
            Some(before) => (Some(before.content.prefix(len)), before.truncated_to.min(len)),
            None => (None, len),
        };
    }

    /// Frees the unlinked files that a power loss can no longer restore.
    fn free_orphans(&mut self) {
        if self.orphans.is_empty() {
            return;
        }
        let linked = self.names.linked(self.inodes.len());
        let before = self.free.len();
        self.orphans.retain(|&inode| {
            let is_named = linked[inode];
            // A power loss between two renames can leave a file with two names, so it may be listed twice.
            if !is_named && self.inodes[inode].take().is_some() {
                self.free.push(inode);
            }
            is_named
        });
        if self.free.len() == before {
            return;
        }
        // A sync of a file that is gone must not reach the next file in its slot.
        for pending in self.syncs_in_flight.values_mut() {
            if matches!(pending, PendingSync::File { inode, .. } if self.inodes[*inode].is_none()) {
                *pending = PendingSync::Nothing;
            }
        }
    }

    fn new_inode(&mut self, inode: Inode) -> usize {
        match self.free.pop() {
            Some(slot) => {
                self.inodes[slot] = Some(inode);
                slot
            }
            None => {
                self.inodes.push(Some(inode));
                self.inodes.len() - 1
            }
        }
    }

    fn inode_of(&self, file: FileId) -> Option<usize> {
        self.handles.get(file.0 as usize).copied().flatten()
    }

    fn file(&self, file: FileId) -> Result<&Inode, DiskError> {
        let inode = self.inode_of(file).and_then(|inode| self.inodes[inode].as_ref());
        inode.ok_or_else(|| unknown_handle(file))
    }

    fn pending(&mut self, pending: PendingSync) -> SyncToken {
        let token = SyncToken(self.tokens);
        self.tokens += 1;
        self.syncs_in_flight.insert(token, pending);
        token
    }

    /// Unlinks the file at `path` before the path is removed or reused.
    fn unlink(&mut self, path: &str) {
        let Some(&inode) = self.names.cached.get(path) else { return };
        self.orphans.push(inode);
        if let Some(handle) = self.inodes[inode].as_mut().and_then(|file| file.handle.take()) {
            self.handles[handle.0 as usize] = None;
        }
    }
}

fn unknown_handle(file: FileId) -> DiskError {
    DiskError::NotFound(format!("file handle {}", file.0))
}

impl Disk for MemoryDisk {
    fn object_store(&self) -> Option<&dyn crate::tiered::ObjectStore> {
        Some(self.object_store.as_ref()?)
    }

    fn open(&mut self, path: &str, create: bool) -> Result<FileId, DiskError> {
        let inode = match self.names.cached.get(path) {
            Some(&inode) => inode,
            None if !create => return Err(DiskError::NotFound(path.to_owned())),
            None => {
                self.check()?;
                let inode = self.new_inode(Inode::default());
                self.names.change(Change::Create { path: path.to_owned(), inode });
                inode
            }
        };
        let next = FileId(self.handles.len() as u32);
        let Some(file) = self.inodes[inode].as_mut() else {
            return Err(DiskError::NotFound(path.to_owned()));
        };
        let handle = *file.handle.get_or_insert(next);
        if handle == next {
            self.handles.push(Some(inode));
        }
        Ok(handle)
    }

    fn append(&mut self, file: FileId, bytes: Bytes) -> Result<u64, DiskError> {
        self.check()?;
        let inode = self.inode_of(file).and_then(|inode| self.inodes[inode].as_mut());
        let inode = inode.ok_or_else(|| unknown_handle(file))?;
        let at = inode.cache.len();
        self.appended += bytes.len() as u64 + APPEND_OVERHEAD;
        inode.cache.append(bytes);
        if self.is_in_long_run {
            inode.cache.pack_older(LONG_RUN_PACKED_BYTES);
        } else if self.appended >= PACKING_START {
            inode.cache.pack_older(PACKED_BYTES);
        }
        Ok(at)
    }

    fn read(&self, file: FileId, at: u64, len: usize) -> Result<Bytes, DiskError> {
        Ok(self.file(file)?.cache.read(at, len))
    }

    fn len(&self, file: FileId) -> u64 {
        self.file(file).map_or(0, |inode| inode.cache.len())
    }

    fn truncate(&mut self, file: FileId, len: u64) -> Result<(), DiskError> {
        self.check()?;
        let truncated = self.inode_of(file);
        let inode =
            truncated.and_then(|inode| self.inodes[inode].as_mut()).ok_or_else(|| unknown_handle(file))?;
        if len >= inode.cache.len() {
            return Ok(());
        }
        for pending in self.syncs_in_flight.values_mut() {
            if let PendingSync::File { inode: syncing, len: until, before } = pending
                && Some(*syncing) == truncated
                && *until > len
            {
                let before = before
                    .get_or_insert_with(|| PreTruncation { content: inode.cache.clone(), truncated_to: len });
                before.truncated_to = before.truncated_to.min(len);
            }
        }
        inode.prepare_change(len);
        inode.cache.truncate(len);
        Ok(())
    }

    fn remove(&mut self, path: &str) -> Result<(), DiskError> {
        self.check()?;
        if !self.exists(path) {
            return Err(DiskError::NotFound(path.to_owned()));
        }
        self.unlink(path);
        self.names.change(Change::Remove { path: path.to_owned() });
        Ok(())
    }

    fn remove_dir(&mut self, dir: &str) -> Result<(), DiskError> {
        self.check()?;
        for name in &self.list(dir) {
            self.unlink(&format!("{dir}/{name}"));
        }
        self.names.change(Change::RemoveDirectory { path: dir.to_owned() });
        Ok(())
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        self.check()?;
        let Some(&inode) = self.names.cached.get(from) else {
            return Err(DiskError::NotFound(from.to_owned()));
        };
        if from != to {
            self.unlink(to);
            self.names.change(Change::Rename { from: from.to_owned(), to: to.to_owned(), inode });
        }
        Ok(())
    }

    fn list(&self, dir: &str) -> Vec<String> {
        self.names.list(dir)
    }

    fn sync(&mut self, file: FileId) -> SyncToken {
        let pending = match self.inode_of(file) {
            Some(inode) => PendingSync::File { inode, len: self.len(file), before: None },
            None => PendingSync::Failure(unknown_handle(file)),
        };
        self.pending(pending)
    }

    fn sync_dir(&mut self, dir: &str) -> SyncToken {
        self.pending(PendingSync::Directory { path: dir.to_owned(), upto: self.names.latest() })
    }

    fn replace(&mut self, path: &str, bytes: Bytes) -> Result<SyncToken, DiskError> {
        self.check()?;
        self.unlink(path);
        // The content is synced before the rename, so the new name never refers to partial content.
        let inode = self.new_inode(Inode::from_durable_bytes(bytes));
        self.names.change(Change::Replace { path: path.to_owned(), inode });
        Ok(self.sync_dir(namespace::parent(path)))
    }

    fn read_file(&self, path: &str) -> Result<Option<Bytes>, DiskError> {
        let inode = self.names.cached.get(path).and_then(|&inode| self.inodes[inode].as_ref());
        Ok(inode.map(|file| file.cache.read(0, usize::MAX)))
    }
}

#[cfg(test)]
mod tests {
    use rand::{Rng, SeedableRng};
    use rand_chacha::ChaCha8Rng;

    use super::*;

    fn content(disk: &MemoryDisk, path: &str) -> Option<Bytes> {
        disk.read_file(path).unwrap()
    }

    #[test]
    fn a_power_loss_never_mixes_a_removed_directory_with_its_successor() {
        let mut outcomes = crate::collections::VecSet::new();
        for seed in 0..64 {
            let mut disk = MemoryDisk::new();
            disk.open("d/old-1", true).unwrap();
            disk.open("d/old-2", true).unwrap();
            disk.power_loss(UnsyncedData::Kept);
            disk.remove_dir("d").unwrap();
            disk.open("d/new", true).unwrap();
            disk.power_loss(UnsyncedData::Random(&mut ChaCha8Rng::seed_from_u64(seed)));
            outcomes.insert(disk.list("d").join(" "));
        }
        assert_eq!(outcomes.into_iter().collect::<Vec<_>>(), ["", "new", "old-1 old-2"]);
    }

    #[test]
    fn a_write_is_seen_at_once_and_durable_after_both_syncs() {
        let mut disk = MemoryDisk::new();
        let file = disk.open("d/a", true).unwrap();
        assert_eq!(disk.append(file, "one".into()), Ok(0));
        assert_eq!(disk.append(file, "two".into()), Ok(3));
        assert_eq!(disk.read(file, 1, 4), Ok("netw".into()));
        disk.sync(file);
        disk.sync_dir("d");
        assert_eq!(disk.complete_all().len(), 2);
        disk.append(file, "lost".into()).unwrap();
        assert_eq!(disk.power_loss(UnsyncedData::Dropped), LostData { bytes: 4, entries: 0 });
        assert_eq!(content(&disk, "d/a"), Some("onetwo".into()));
    }

    #[test]
    fn a_file_vanishes_whose_directory_was_not_synced() {
        let mut disk = MemoryDisk::new();
        let file = disk.open("d/a", true).unwrap();
        disk.append(file, "one".into()).unwrap();
        disk.sync(file);
        disk.complete_all();
        assert_eq!(disk.power_loss(UnsyncedData::Dropped).entries, 1);
        assert_eq!((content(&disk, "d/a"), disk.list("")), (None, vec![]));
        assert!(disk.append(file, "x".into()).is_err(), "file ids end with the boot");
    }

    #[test]
    fn a_sync_covers_only_what_came_before_it() {
        let mut disk = MemoryDisk::new();
        let file = disk.open("a", true).unwrap();
        disk.append(file, "one".into()).unwrap();
        disk.sync_dir("");
        disk.sync(file);
        disk.append(file, "two".into()).unwrap();
        disk.truncate(file, 1).unwrap();
        disk.complete_all();
        disk.power_loss(UnsyncedData::Dropped);
        assert_eq!(content(&disk, "a"), Some("one".into()));
    }

    #[test]
    fn a_replaced_file_is_old_or_new() {
        for (unsynced, left) in [(UnsyncedData::Dropped, "old"), (UnsyncedData::Kept, "new")] {
            let mut disk = MemoryDisk::new();
            disk.replace("d/c", "old".into()).unwrap();
            disk.complete_all();
            disk.replace("d/c", "new".into()).unwrap();
            assert_eq!(content(&disk, "d/c"), Some("new".into()));
            disk.power_loss(unsynced);
            assert_eq!(content(&disk, "d/c"), Some(left.into()));
        }
    }

    #[test]
    fn process_crash_keeps_the_page_cache_unsynced() {
        let mut disk = MemoryDisk::new();
        let file = disk.open("a", true).unwrap();
        disk.append(file, "one".into()).unwrap();
        disk.rename("a", "b").unwrap();
        disk.process_crash();
        assert_eq!((content(&disk, "b"), content(&disk, "a")), (Some("one".into()), None));
        disk.power_loss(UnsyncedData::Dropped);
        assert_eq!(content(&disk, "b"), None);
    }

    /// A naive model of what the last completed sync guarantees.
    struct Model {
        text: Vec<u8>,
        /// The in-flight syncs: token, content at the time of the request, and shortest truncation since.
        requested: Vec<(SyncToken, Vec<u8>, usize)>,
        guaranteed: (Option<SyncToken>, Vec<u8>, usize),
    }

    fn history(seed: u64) {
        let mut disk = MemoryDisk::new();
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut file = disk.open("log", true).unwrap();
        let token = disk.sync_dir("");
        assert_eq!(disk.complete(token), Some(Ok(())));
        let mut model = Model { text: Vec::new(), requested: Vec::new(), guaranteed: (None, Vec::new(), 0) };
        for step in 0..200u8 {
            match rng.gen_range(0..20u32) {
                0..8 => {
                    let bytes = vec![step + 1; rng.gen_range(1..700)];
                    assert_eq!(disk.append(file, Bytes::from(bytes.clone())), Ok(model.text.len() as u64));
                    model.text.extend(bytes);
                }
                8..11 => {
                    let len = rng.gen_range(0..=model.text.len());
                    disk.truncate(file, len as u64).unwrap();
                    model.text.truncate(len);
                    for (.., truncated_to) in &mut model.requested {
                        *truncated_to = len.min(*truncated_to);
                    }
                    model.guaranteed.2 = len.min(model.guaranteed.2);
                }
                11..15 => model.requested.push((disk.sync(file), model.text.clone(), model.text.len())),
                15..19 if !model.requested.is_empty() => {
                    let (token, text, truncated_to) =
                        model.requested.remove(rng.gen_range(0..model.requested.len()));
                    assert_eq!(disk.complete(token), Some(Ok(())));
                    if model.guaranteed.0.is_none_or(|earlier| earlier < token) {
                        model.guaranteed = (Some(token), text, truncated_to);
                    }
                }
                19 => {
                    disk.power_loss(UnsyncedData::Random(&mut rng));
                    let found = disk.read_file("log").unwrap().unwrap().to_vec();
                    let (_, text, truncated_to) = &model.guaranteed;
                    assert_eq!(
                        found[..*truncated_to],
                        text[..*truncated_to],
                        "seed {seed}, step {step}: synced bytes are gone"
                    );
                    file = disk.open("log", false).unwrap();
                    model.requested.clear();
                    let len = found.len();
                    model.guaranteed = (model.guaranteed.0, found.clone(), len);
                    model.text = found;
                }
                _ => {}
            }
            assert_eq!(disk.read_file("log").unwrap().unwrap(), model.text, "seed {seed}, step {step}");
        }
    }

    #[test]
    fn synced_data_survives_any_power_loss() {
        for seed in 0..200 {
            history(seed);
        }
    }

    #[test]
    fn unlinked_files_are_freed() {
        let mut disk = MemoryDisk::new();
        for n in 0..100u8 {
            let token = disk.replace("meta", Bytes::from(vec![n])).unwrap();
            disk.complete(token);
        }
        assert_eq!(disk.inodes.len(), 2, "the file and its replacement");
        assert_eq!(disk.complete(SyncToken(7)), None, "a token comes back once");
    }
}
