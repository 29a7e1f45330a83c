//! The directory in which a cluster lives on (`--data-dir`): `DIR/broker-0/...`, and whose disks these are.

use std::fs::{self, File, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::mpsc::Sender;

use scenarios::model::{CrashMode, RollingMode, Verb};

use super::ServeError;
use super::files::Files;
use crate::host::{Arrival, KeptDisk};
use crate::plan::{HostId, Plan};
use crate::world::Kept;

/// Held by the process that uses the directory.
const LOCK: &str = ".lock";
/// Says to which cluster the disks belong, in words.
const CLUSTER: &str = "cluster";

/// A directory that nobody else uses as long as this lives.
pub struct DataDir {
    root: PathBuf,
    _lock: File,
}

impl DataDir {
    /// Takes the directory for the cluster of this plan; makes it if there is none. Errors: it cannot be written, another process
    /// uses it, or another cluster lives there.
    pub fn open(root: &Path, plan: &Plan) -> Result<DataDir, ServeError> {
        let fail = |why: String| ServeError::DataDir { what: "use", path: root.to_owned(), why };
        let unusable = |error: io::Error| fail(format!("{error}; name another --data-dir"));
        fs::create_dir_all(root).map_err(unusable)?;
        let lock = OpenOptions::new().create(true).truncate(false).write(true).open(root.join(LOCK));
        let lock = lock.map_err(unusable)?;
        lock.try_lock()
            .map_err(|_| fail("another process uses it; stop that one, or name another --data-dir".into()))?;
        let ours = describe(plan);
        match fs::read_to_string(root.join(CLUSTER)) {
            Ok(theirs) if theirs == ours => {}
            Ok(theirs) => {
                let (theirs, ours) = (theirs.trim_end(), ours.trim_end());
                return Err(fail(format!(
                    "it belongs to {theirs}, and this is {ours}; serve that cluster, or name another --data-dir"
                )));
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                reports::write::write_atomically(root, CLUSTER, ours.as_bytes())?;
            }
            Err(error) => return Err(unusable(error)),
        }
        Ok(DataDir { root: root.to_owned(), _lock: lock })
    }

    /// The disks of all nodes, as the last process left them. Syncs come back through `arrivals`. Errors: they cannot be read.
    pub fn disks(&self, plan: &Plan, arrivals: &Sender<Arrival>) -> Result<Vec<KeptDisk>, ServeError> {
        let nodes = plan.hosts().filter(|(host, _)| plan.node_id(*host).is_some());
        let disks = nodes.map(|(host, _)| self.disk(plan, host, arrivals)).collect();
        // What is synced below a directory lasts no longer than its name.
        let named = File::open(&self.root).and_then(|root| root.sync_all());
        named.map_err(ServeError::data_dir("sync", &self.root))?;
        disks
    }

    fn disk(&self, plan: &Plan, host: HostId, arrivals: &Sender<Arrival>) -> Result<KeptDisk, ServeError> {
        let root = self.root.join(plan.host_name(host));
        let read = fs::create_dir_all(&root)
            .and_then(|()| Ok((held(&root, plan)?, Files::new(root.clone(), host, arrivals.clone())?)));
        let (held, files) = read.map_err(ServeError::data_dir("read", &root))?;
        Ok((host, Box::new(files), held))
    }
}

/// A cluster as its disks know it: another one cannot go on with them.
fn describe(plan: &Plan) -> String {
    let ids = |hosts: Vec<HostId>| {
        let ids = hosts.into_iter().filter_map(|host| plan.node_id(host));
        ids.map(|id| id.0.to_string()).collect::<Vec<_>>().join(",")
    };
    let (brokers, controllers) = (ids(plan.brokers()), ids(plan.controllers()));
    format!("cluster {} with brokers {brokers} and controllers {controllers}\n", plan.cluster_id())
}

/// What a disk has. It is read only where the plan has the power fail.
fn held(root: &Path, plan: &Plan) -> io::Result<Kept> {
    let mut lengths = Vec::new();
    list_all(root, "", &mut lengths)?;
    let is_power = |verb: &Verb| match verb {
        Verb::Crash { mode, .. } => *mode == CrashMode::Power,
        Verb::RollingRestart { mode, .. } => *mode == RollingMode::Power,
        Verb::Disk(disk) => disk.mode.is_damage(),
        _ => false,
    };
    if !plan.faults.iter().any(|fault| is_power(&fault.verb)) {
        return Ok(Kept::Lengths(lengths));
    }
    let contents =
        lengths.into_iter().map(|(path, _)| fs::read(root.join(&path)).map(|bytes| (path, bytes.into())));
    contents.collect::<io::Result<_>>().map(Kept::Contents)
}

fn list_all(root: &Path, below: &str, held: &mut Vec<(String, u64)>) -> io::Result<()> {
    for entry in fs::read_dir(root.join(below))? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if name.starts_with('.') && name.ends_with(".tmp") {
            fs::remove_file(entry.path())?; // the process died while it replaced a file
            continue;
        }
        let path = if below.is_empty() { name } else { format!("{below}/{name}") };
        if entry.file_type()?.is_dir() {
            list_all(root, &path, held)?;
        } else {
            held.push((path, entry.metadata()?.len()));
        }
    }
    Ok(())
}
