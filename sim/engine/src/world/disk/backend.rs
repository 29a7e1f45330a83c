//! Persistence beyond the simulator process: disk operations are mirrored to a [`DiskBackend`].

use broker::collections::VecMap;
use broker::io::{DiskError, FileId, SyncToken};
use bytes::Bytes;

/// External storage for one machine's files. It receives every change in order; paths are those of
/// [`broker::io::Disk`]. Its errors become disk errors.
///
/// A change survives the process as soon as the call returns. Durability is reported later, through the
/// driver of the world: each [`SyncToken`] is returned, with an error if the sync failed.
pub trait DiskBackend: Send {
    /// Appends to a file, creating it if necessary. Empty `bytes` only ensure that the file exists.
    fn append(&mut self, path: &str, bytes: &[u8]) -> Result<(), DiskError>;
    /// Reads exactly these bytes of a file that existed at the start, or was appended to since it was last
    /// replaced.
    fn read(&self, path: &str, at: u64, len: usize) -> Result<Bytes, DiskError>;
    /// Truncates a file to `len` bytes.
    fn truncate(&mut self, path: &str, len: u64) -> Result<(), DiskError>;
    /// Removes a file.
    fn remove(&mut self, path: &str) -> Result<(), DiskError>;
    /// Renames a file over another.
    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError>;
    /// Replaces a whole file atomically, at the latest when the next sync of its directory completes.
    fn replace(&mut self, path: &str, bytes: Bytes) -> Result<(), DiskError>;
    /// Starts syncing a file's content.
    fn sync(&mut self, path: &str, token: SyncToken) -> Result<(), DiskError>;
    /// Starts syncing a directory's entries.
    fn sync_dir(&mut self, dir: &str, token: SyncToken) -> Result<(), DiskError>;
    /// Removes all files.
    fn clear(&mut self) -> Result<(), DiskError>;
}

/// The files that a backend has at the start, by path.
pub enum StoredFiles {
    /// The file lengths. Appended data is stored only in the backend, so this machine must never lose power.
    Lengths(Vec<(String, u64)>),
    /// The file contents. All data is also kept in memory, where power loss is simulated.
    Contents(Vec<(String, Bytes)>),
}

/// A backend together with the paths of the open files.
pub(super) struct BackendFiles {
    backend: Box<dyn DiskBackend>,
    paths: VecMap<FileId, String>,
    /// See [`StoredFiles::Lengths`].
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
        let is_known = self.paths.insert(file, path.to_owned()).is_some_and(|previous| previous == path);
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
        self.paths.retain(|_, open_path| open_path != path);
        self.backend.remove(path)
    }

    pub(super) fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        self.paths.retain(|_, open_path| open_path != to);
        for open_path in self.paths.values_mut().filter(|current| *current == from) {
            *open_path = to.to_owned();
        }
        self.backend.rename(from, to)
    }

    pub(super) fn replace(&mut self, path: &str, bytes: Bytes) -> Result<(), DiskError> {
        self.paths.retain(|_, open_path| open_path != path);
        self.backend.replace(path, bytes)
    }

    /// Replaces the backend's contents with these files, after a simulated power loss or disk replacement.
    pub(super) fn reset_files(
        &mut self,
        files: impl Iterator<Item = (String, Bytes)>,
    ) -> Result<(), DiskError> {
        self.paths.clear();
        self.backend.clear()?;
        files.into_iter().try_for_each(|(path, bytes)| self.backend.append(&path, &bytes))
    }
}
