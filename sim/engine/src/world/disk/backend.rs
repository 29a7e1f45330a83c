//! What outlives the process: a disk that is told to a [`DiskBackend`] as well.

use broker::collections::VecMap;
use broker::io::{DiskError, FileId, SyncToken};
use bytes::Bytes;

/// Keeps one machine's files somewhere else. It is told every change, in order; paths are those of [`broker::io::Disk`]. An
/// error is the disk's error.
///
/// What it is told outlives the process at once. That it is durable too the backend says later, through whoever drives the world:
/// each [`SyncToken`] comes back, with an error if what it covers is not durable.
pub trait DiskBackend: Send {
    /// Adds to a file, which may be new. Nothing: there is such a file.
    fn append(&mut self, path: &str, bytes: &[u8]) -> Result<(), DiskError>;
    /// Exactly these bytes of a file that was there at the start, or was appended to since it was last replaced.
    fn read(&self, path: &str, at: u64, len: usize) -> Result<Bytes, DiskError>;
    /// Cuts a file to `len` bytes.
    fn truncate(&mut self, path: &str, len: u64) -> Result<(), DiskError>;
    /// Removes a file.
    fn remove(&mut self, path: &str) -> Result<(), DiskError>;
    /// Renames a file over another.
    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError>;
    /// Replaces a whole file some time before the next sync of its directory is through: whoever looks finds the old content or
    /// the new.
    fn replace(&mut self, path: &str, bytes: Bytes) -> Result<(), DiskError>;
    /// Begins to make a file's content durable.
    fn sync(&mut self, path: &str, token: SyncToken) -> Result<(), DiskError>;
    /// Begins to make a directory's names durable.
    fn sync_dir(&mut self, dir: &str, token: SyncToken) -> Result<(), DiskError>;
    /// Forgets everything.
    fn clear(&mut self) -> Result<(), DiskError>;
}

/// The files that a backend has at the start, by path.
pub enum Kept {
    /// Their lengths. Whatever is appended to a file is with the backend only; the power of this machine must never fail.
    Lengths(Vec<(String, u64)>),
    /// Their contents. Everything is in memory too, where it is known what a power loss leaves.
    Contents(Vec<(String, Bytes)>),
}

/// A backend that knows open files.
pub(super) struct BackendFiles {
    backend: Box<dyn DiskBackend>,
    paths: VecMap<FileId, String>,
    /// See [`Kept::Lengths`].
    pub(super) has_only_copy: bool,
}

impl BackendFiles {
    pub(super) fn new(backend: Box<dyn DiskBackend>, has_only_copy: bool) -> BackendFiles {
        BackendFiles { backend, paths: VecMap::new(), has_only_copy }
    }

    fn path(&self, file: FileId) -> Result<String, DiskError> {
        self.paths.get(&file).cloned().ok_or_else(|| DiskError::NotFound(format!("file handle {}", file.0)))
    }

    pub(super) fn opened(&mut self, file: FileId, path: &str) -> Result<(), DiskError> {
        let is_known = self.paths.insert(file, path.to_owned()).is_some_and(|known| known == path);
        if is_known { Ok(()) } else { self.backend.append(path, &[]) }
    }

    pub(super) fn append(&mut self, file: FileId, bytes: &[u8]) -> Result<(), DiskError> {
        let path = self.path(file)?;
        self.backend.append(&path, bytes)
    }

    pub(super) fn read(&self, file: FileId, at: u64, len: usize) -> Result<Bytes, DiskError> {
        self.backend.read(&self.path(file)?, at, len)
    }

    pub(super) fn read_file(&self, path: &str, len: u64) -> Result<Bytes, DiskError> {
        self.backend.read(path, 0, len as usize)
    }

    pub(super) fn truncate(&mut self, file: FileId, len: u64) -> Result<(), DiskError> {
        let path = self.path(file)?;
        self.backend.truncate(&path, len)
    }

    pub(super) fn sync(&mut self, file: FileId, token: SyncToken) -> Result<(), DiskError> {
        let path = self.path(file)?;
        self.backend.sync(&path, token)
    }

    pub(super) fn sync_dir(&mut self, dir: &str, token: SyncToken) -> Result<(), DiskError> {
        self.backend.sync_dir(dir, token)
    }

    pub(super) fn remove(&mut self, path: &str) -> Result<(), DiskError> {
        self.paths.retain(|_, known| known != path);
        self.backend.remove(path)
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        self.paths.retain(|_, known| known != to);
        self.paths.values_mut().filter(|known| *known == from).for_each(|known| *known = to.to_owned());
        self.backend.rename(from, to)
    }

    pub(super) fn replace(&mut self, path: &str, bytes: Bytes) -> Result<(), DiskError> {
        self.paths.retain(|_, known| known != path);
        self.backend.replace(path, bytes)
    }

    /// A simulated power loss or a new disk: from now on there is this and nothing else.
    pub(super) fn start_anew(
        &mut self,
        files: impl Iterator<Item = (String, Bytes)>,
    ) -> Result<(), DiskError> {
        self.paths.clear();
        self.backend.clear()?;
        files.into_iter().try_for_each(|(path, bytes)| self.backend.append(&path, &bytes))
    }
}
