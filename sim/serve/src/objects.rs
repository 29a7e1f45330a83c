//! A directory as the object store of tiered storage, with one subdirectory for each partition.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Component, Path, PathBuf};

use broker::tiered::StoreError;
use bytes::Bytes;
use engine::world::Objects;

/// The objects below this directory. A key is a relative path.
pub(super) struct ObjectDir(pub PathBuf);

impl ObjectDir {
    /// Runs an operation on an object's file. Keys come from a topic that clients can write to, so one that leaves the
    /// directory fails.
    fn with_file<T>(
        &self,
        key: &str,
        operation: impl FnOnce(&Path) -> io::Result<T>,
    ) -> Result<T, StoreError> {
        if !Path::new(key).components().all(|part| matches!(part, Component::Normal(_))) {
            return Err(StoreError);
        }
        operation(&self.0.join(key)).map_err(|_| StoreError)
    }
}

impl Objects for ObjectDir {
    fn put(&mut self, key: &str, content: Bytes) -> Result<(), StoreError> {
        self.with_file(key, |path| {
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            File::create(path)?.write_all(&content)?;
            // The file, its partition's directory, the store and the data directory.
            path.ancestors().take(4).try_for_each(|entry| File::open(entry)?.sync_all())
        })
    }

    fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        self.with_file(key, |path| fs::read(path).map(Bytes::from))
    }

    fn delete(&mut self, key: &str) -> Result<(), StoreError> {
        self.with_file(key, |path| match fs::remove_file(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn objects_persist_and_stay_within_the_directory() {
        let root = tempfile::tempdir().unwrap();
        let open = || ObjectDir(root.path().join("remote"));
        open().put("t-0/a.log", "records".into()).unwrap();
        assert_eq!(open().get("t-0/a.log"), Ok("records".into()));
        assert_eq!(open().get("../remote/t-0/a.log"), Err(StoreError));
        assert_eq!([open().delete("t-0/a.log"), open().delete("t-0/a.log")], [Ok(()); 2]);
        assert_eq!(open().get("t-0/a.log"), Err(StoreError));
    }
}
