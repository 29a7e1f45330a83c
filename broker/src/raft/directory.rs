//! The identity of a log directory: `directory.id` in `meta.properties` (KIP-858, KIP-853).

use rand::{RngCore, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::ids::Uuid;
use crate::io::{Disk, DiskError, SyncToken};
use crate::log::LogDir;

const PATH: &str = "meta.properties";
/// The random stream for directory ids, which separates them from other uses of the same seed ("disk" in
/// ASCII).
const STREAM: u64 = 0x6469_736b;

/// The persistent id of one of a node's log directories.
///
/// Differs from Kafka: a directory id is generated at the first boot instead of by `kafka-storage.sh format`.
#[derive(Debug)]
pub struct Directory {
    /// The directory id.
    pub id: Uuid,
    writing: Option<SyncToken>,
}

impl Directory {
    /// Reads the id of the first log directory, or generates one. The file is always rewritten, because what
    /// was read may be unsynced page cache left by a crash.
    ///
    /// # Errors
    ///
    /// Returns any disk error.
    pub fn open(seed: u64, disk: &mut dyn Disk) -> Result<Directory, DiskError> {
        Directory::open_in(LogDir::FIRST, seed, disk)
    }

    /// Like [`Directory::open`], but for the given log directory.
    pub fn open_in(log_dir: LogDir, seed: u64, disk: &mut dyn Disk) -> Result<Directory, DiskError> {
        let path = log_dir.path(PATH);
        let id = Directory::stored_id(log_dir, disk)?.unwrap_or_else(|| {
            let mut rng = ChaCha8Rng::seed_from_u64(seed);
            rng.set_stream(STREAM + u64::from(log_dir.0));
            let mut bytes = [0; 16];
            rng.fill_bytes(&mut bytes);
            Uuid::from_bytes(bytes)
        });
        let writing = Some(disk.replace(&path, format!("version=1\ndirectory.id={id}\n").into())?);
        Ok(Directory { id, writing })
    }

    /// Returns the id of a log directory, if it has one. Fails on a disk error.
    pub fn stored_id(log_dir: LogDir, disk: &dyn Disk) -> Result<Option<Uuid>, DiskError> {
        let content = disk.read_file(&log_dir.path(PATH))?;
        Ok(content.and_then(|bytes| parse(std::str::from_utf8(&bytes).ok()?)))
    }

    /// Returns whether the directory id is not yet durable. Until it is, the node must not send it: after a
    /// crash it could have another id.
    pub fn is_writing(&self) -> bool {
        self.writing.is_some()
    }

    /// Handles a completed sync. Returns false if the token does not belong to this write.
    pub fn on_synced(&mut self, token: SyncToken) -> bool {
        self.writing.take_if(|mine| *mine == token).is_some()
    }
}

fn parse(text: &str) -> Option<Uuid> {
    text.lines().find_map(|line| line.strip_prefix("directory.id="))?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::MemoryDisk;

    #[test]
    fn a_disk_keeps_its_id_and_another_disk_has_another() {
        let mut disk = MemoryDisk::new();
        let first = Directory::open(1, &mut disk).unwrap();
        assert_eq!(Directory::open(2, &mut disk).unwrap().id, first.id);
        assert_ne!(Directory::open(2, &mut MemoryDisk::new()).unwrap().id, first.id);
        disk.replace(PATH, "version=1\n".into()).unwrap();
        assert_ne!(Directory::open(2, &mut disk).unwrap().id, first.id);
    }
}
