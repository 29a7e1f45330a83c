//! A machine's disk, backed by real files.
//!
//! Brokers read their logs from these files, as in Kafka, so the only cache is the page cache. Writes reach
//! the kernel before they are acknowledged, so killing the process loses nothing. Syncs take as long as the
//! device needs: each disk has a thread that performs them while the broker continues.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{Receiver, Sender, channel};

use broker::collections::{VecMap, VecSet};
use broker::io::{DiskError, SyncToken};
use bytes::Bytes;
use engine::host::ExternalInput;
use engine::world::DiskBackend;
use plan::HostId;

/// The maximum number of open files per disk. A process may be limited to 1,024, shared by all disks and
/// client connections.
const OPEN_MAX: usize = 64;

/// A slow operation, performed in order by the disk's thread.
enum Task {
    Sync {
        path: String,
        token: SyncToken,
    },
    SyncDirectory {
        path: String,
        token: SyncToken,
    },
    Replace {
        path: String,
        bytes: Bytes,
    },
    /// A barrier: signals the sender once all earlier tasks are done.
    Barrier(Sender<()>),
}

/// One machine's files.
pub struct FileDisk {
    root: PathBuf,
    /// The files that are open for appending.
    open: VecMap<String, File>,
    /// The files whose replacement may still be pending.
    replaced: VecSet<String>,
    tasks: Sender<Task>,
}

impl FileDisk {
    /// Creates a disk for the files below `root`. Sync completions are sent to `arrivals`.
    ///
    /// # Errors
    ///
    /// Fails if the disk's thread cannot be spawned.
    pub fn new(root: PathBuf, host: HostId, arrivals: Sender<ExternalInput>) -> io::Result<FileDisk> {
        let (tasks, inbox) = channel();
        let below = root.clone();
        let name = format!("disk-{}", host.0);
        std::thread::Builder::new().name(name).spawn(move || run_tasks(&inbox, &below, host, &arrivals))?;
        Ok(FileDisk { root, open: VecMap::new(), replaced: VecSet::new(), tasks })
    }

    /// Returns the open file. Waits for a pending replacement first, so that new writes go to the new file.
    fn file(&mut self, path: &str) -> io::Result<&File> {
        if !self.open.contains_key(path) {
            self.await_replaced(path);
            if self.open.len() >= OPEN_MAX {
                self.open.clear();
            }
            let full_path = self.root.join(path);
            fs::create_dir_all(full_path.parent().unwrap_or(&self.root))?;
            let file = OpenOptions::new().create(true).read(true).append(true).open(full_path)?;
            self.open.insert(path.to_owned(), file);
        }
        Ok(&self.open[path])
    }

    fn await_replaced(&mut self, path: &str) {
        if self.replaced.contains(path) {
            self.finish();
        }
    }

    /// Waits until all queued tasks are done.
    fn finish(&mut self) {
        let (done, is_done) = channel();
        // If the thread has exited there is nothing to wait for, and the next sync reports the error.
        if self.tasks.send(Task::Barrier(done)).is_ok() {
            let _ = is_done.recv();
        }
        self.replaced.clear();
    }

    fn submit(&self, path: &str, task: Task) -> Result<(), DiskError> {
        self.tasks.send(task).map_err(|_| DiskError::Io(format!("{path} (the sync thread has exited)")))
    }
}

impl Drop for FileDisk {
    /// Finishes the queued tasks, so that a clean shutdown leaves nothing half done.
    fn drop(&mut self) {
        self.finish();
    }
}

/// The main loop of a disk's thread. After a failure it is unknown what is durable, so every later sync fails
/// too.
fn run_tasks(tasks: &Receiver<Task>, root: &Path, host: HostId, arrivals: &Sender<ExternalInput>) {
    let mut health = Ok(());
    for task in tasks {
        let (result, token) = match task {
            Task::Sync { path, token } => (to_disk_result(&path, sync_file(&root.join(&path))), Some(token)),
            Task::SyncDirectory { path, token } => {
                (to_disk_result(&path, sync_directory(root, &path)), Some(token))
            }
            Task::Replace { path, bytes } => (replace(root, &path, &bytes), None),
            Task::Barrier(done) => {
                let _ = done.send(()); // the waiter may be gone
                continue;
            }
        };
        health = health.and(result);
        let Some(token) = token else { continue };
        if arrivals.send(ExternalInput::Synced { host, token, result: health.clone() }).is_err() {
            return; // the run has ended
        }
    }
}

/// Syncs a file. A file that has been removed in the meantime needs no sync.
fn sync_file(path: &Path) -> io::Result<()> {
    match File::open(path).and_then(|file| file.sync_data()) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result,
    }
}

/// Syncs a directory and its ancestors, since the directory itself may be new.
fn sync_directory(root: &Path, path: &str) -> io::Result<()> {
    Path::new(path).ancestors().try_for_each(|directory| File::open(root.join(directory))?.sync_all())
}

fn replace(root: &Path, path: &str, bytes: &[u8]) -> Result<(), DiskError> {
    let full_path = root.join(path);
    let name = full_path.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
    reports::write::write_atomically(full_path.parent().unwrap_or(root), &name, bytes)
        .map(|_| ())
        .map_err(|error| DiskError::Io(format!("{path} ({error})")))
}

fn read(mut file: &File, at: u64, len: usize) -> io::Result<Bytes> {
    let mut bytes = vec![0; len];
    file.seek(SeekFrom::Start(at))?;
    file.read_exact(&mut bytes)?;
    Ok(bytes.into())
}

fn to_disk_result<T>(path: &str, result: io::Result<T>) -> Result<T, DiskError> {
    result.map_err(|error| match error.kind() {
        io::ErrorKind::StorageFull => DiskError::Full,
        _ => DiskError::Io(format!("{path} ({error})")),
    })
}

impl DiskBackend for FileDisk {
    fn append(&mut self, path: &str, bytes: &[u8]) -> Result<(), DiskError> {
        let written = self.file(path).and_then(|mut file| {
            let end = file.seek(SeekFrom::End(0))?;
            // Undo a partial write, which would shift all later data.
            file.write_all(bytes).or_else(|error| file.set_len(end).and(Err(error)))
        });
        to_disk_result(path, written)
    }

    fn read(&self, path: &str, at: u64, len: usize) -> Result<Bytes, DiskError> {
        to_disk_result(
            path,
            match self.open.get(path) {
                Some(file) => read(file, at, len),
                None => File::open(self.root.join(path)).and_then(|file| read(&file, at, len)),
            },
        )
    }

    fn truncate(&mut self, path: &str, len: u64) -> Result<(), DiskError> {
        let truncated = self.file(path).and_then(|file| file.set_len(len));
        to_disk_result(path, truncated)
    }

    fn remove(&mut self, path: &str) -> Result<(), DiskError> {
        self.await_replaced(path);
        self.open.remove(path);
        to_disk_result(path, fs::remove_file(self.root.join(path)))
    }

    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError> {
        self.finish(); // pending syncs use the old name
        let file = self.open.remove(from);
        self.open.remove(to);
        self.open.extend(file.map(|file| (to.to_owned(), file)));
        let target = self.root.join(to);
        let created = fs::create_dir_all(target.parent().unwrap_or(&self.root));
        to_disk_result(from, created.and_then(|()| fs::rename(self.root.join(from), target)))
    }

    fn replace(&mut self, path: &str, bytes: Bytes) -> Result<(), DiskError> {
        self.open.remove(path);
        self.replaced.insert(path.to_owned());
        self.submit(path, Task::Replace { path: path.to_owned(), bytes })
    }

    fn sync(&mut self, path: &str, token: SyncToken) -> Result<(), DiskError> {
        self.submit(path, Task::Sync { path: path.to_owned(), token })
    }

    fn sync_dir(&mut self, dir: &str, token: SyncToken) -> Result<(), DiskError> {
        self.submit(dir, Task::SyncDirectory { path: dir.to_owned(), token })
    }

    fn clear(&mut self) -> Result<(), DiskError> {
        self.finish();
        self.open.clear();
        to_disk_result("", fs::remove_dir_all(&self.root).and_then(|()| fs::create_dir_all(&self.root)))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn synced(inbox: &Receiver<ExternalInput>) -> (SyncToken, Result<(), DiskError>) {
        match inbox.recv_timeout(Duration::from_secs(30)) {
            Ok(ExternalInput::Synced { token, result, .. }) => (token, result),
            _ => panic!("a sync comes back"),
        }
    }

    #[test]
    fn changes_to_one_file_are_applied_in_request_order() {
        let root = tempfile::tempdir().unwrap();
        let (arrivals, inbox) = channel();
        let mut files = FileDisk::new(root.path().to_owned(), HostId(0), arrivals).unwrap();
        let read = |path: &str| fs::read(root.path().join(path));
        files.append("t-0/log", b"old").unwrap();
        files.replace("t-0/log", Bytes::from_static(b"new")).unwrap();
        files.append("t-0/log", b"er").unwrap();
        assert_eq!(read("t-0/log").unwrap(), b"newer");
        files.replace("t-0/meta", Bytes::from_static(b"1")).unwrap();
        files.remove("t-0/meta").unwrap();
        files.sync("t-0/log", SyncToken(1)).unwrap();
        files.sync_dir("t-0", SyncToken(2)).unwrap();
        assert_eq!([synced(&inbox), synced(&inbox)], [(SyncToken(1), Ok(())), (SyncToken(2), Ok(()))]);
        assert!(read("t-0/meta").is_err(), "it does not come back");
    }

    #[test]
    fn there_may_be_more_files_than_a_process_may_have_open() {
        let root = tempfile::tempdir().unwrap();
        let (arrivals, inbox) = channel();
        let mut files = FileDisk::new(root.path().to_owned(), HostId(0), arrivals).unwrap();
        let names: Vec<String> = (0..2 * OPEN_MAX).map(|n| format!("t-{n}/log")).collect();
        for text in [b"a", b"b"] {
            for name in &names {
                files.append(name, text).unwrap();
                assert!(files.open.len() <= OPEN_MAX);
            }
        }
        for (name, n) in names.iter().zip(0..) {
            files.sync(name, SyncToken(n)).unwrap();
            assert_eq!(synced(&inbox), (SyncToken(n), Ok(())));
            assert_eq!(fs::read(root.path().join(name)).unwrap(), b"ab");
        }
    }

    #[test]
    fn every_sync_after_a_failure_fails() {
        let root = tempfile::tempdir().unwrap();
        let (arrivals, inbox) = channel();
        let mut files = FileDisk::new(root.path().to_owned(), HostId(0), arrivals).unwrap();
        files.append("file", b"x").unwrap();
        files.replace("file/below", Bytes::new()).unwrap();
        files.sync("file", SyncToken(1)).unwrap();
        assert!(synced(&inbox).1.is_err());
    }
}
