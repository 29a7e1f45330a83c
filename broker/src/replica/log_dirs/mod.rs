//! A broker's log directories (KIP-112, KIP-858). A failed directory and its replicas stay offline until the
//! broker restarts.
//!
//! | file | responsibility |
//! |---|---|
//! | here | the list of directories; placement of new logs |
//! | `assignments.rs` | reports each replica's directory to the controller |
//! | `moves.rs` | AlterReplicaLogDirs |
//! | `describe.rs` | DescribeLogDirs |
//!
//! Differs from Kafka: `metadata.log.dir` is always the first directory.

mod assignments;
mod describe;
mod moves;

pub(super) use assignments::AssignmentsManager;
pub(super) use describe::describe;
pub(super) use moves::LogDirMoves;

use crate::config::BrokerConfig;
use crate::ids::Uuid;
use crate::io::{Disk, DiskError};
use crate::log::LogDir;
use crate::metadata::LOST_DIR;
use crate::raft::directory::Directory;

/// The ids of a broker's log directories, as reported to the controller.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LogDirIds {
    /// The online directories.
    pub online: Vec<Uuid>,
    /// The directories that have failed since boot.
    pub offline: Vec<Uuid>,
    /// The cordoned directories, which get no new logs (KIP-1066).
    pub cordoned: Vec<Uuid>,
}

/// One log directory and its state.
#[derive(Debug)]
pub(super) struct LogDirState {
    pub log_dir: LogDir,
    /// The path as configured in `log.dirs`.
    pub path: String,
    /// The directory id, or [`LOST_DIR`] if it has not been read.
    pub id: Uuid,
    pub is_online: bool,
}

impl LogDirState {
    /// Returns whether the directory is cordoned, meaning that it gets no new logs.
    ///
    /// Differs from Kafka: `cordoned.log.dirs` may be altered to a directory that does not exist.
    pub fn is_cordoned(&self, config: &BrokerConfig) -> bool {
        config.cordoned_log_dirs.iter().any(|path| path == "*" || *path == self.path)
    }
}

/// All log directories, in the order of `log.dirs`.
#[derive(Debug)]
pub(super) struct LogDirs(Vec<LogDirState>);

impl LogDirs {
    pub fn new(config: &BrokerConfig) -> LogDirs {
        let dir = |(log_dir, path): (u32, &String)| LogDirState {
            log_dir: LogDir(log_dir),
            path: path.clone(),
            id: LOST_DIR,
            is_online: true,
        };
        LogDirs((0..).zip(config.effective_log_dirs()).map(dir).collect())
    }

    /// Reads a log directory's id, or generates one if it has none. Fails on a disk error.
    pub fn load_directory_id(
        &mut self,
        log_dir: LogDir,
        seed: u64,
        disk: &mut dyn Disk,
    ) -> Result<(), DiskError> {
        // With one directory only KRaft needs an id, and has just written it.
        let id = if self.is_jbod() {
            Some(Directory::open_in(log_dir, seed, disk)?.id)
        } else {
            Directory::stored_id(log_dir, disk)?
        };
        self.0[log_dir.0 as usize].id = id.unwrap_or(LOST_DIR);
        Ok(())
    }

    pub fn is_jbod(&self) -> bool {
        self.0.len() > 1
    }

    pub fn all(&self) -> &[LogDirState] {
        &self.0
    }

    pub fn get(&self, log_dir: LogDir) -> &LogDirState {
        &self.0[log_dir.0 as usize]
    }

    pub fn online(&self) -> impl Iterator<Item = &LogDirState> {
        self.0.iter().filter(|dir| dir.is_online)
    }

    pub fn has_failed(&self) -> bool {
        self.0.iter().any(|dir| !dir.is_online)
    }

    pub fn fail(&mut self, log_dir: LogDir) {
        self.0[log_dir.0 as usize].is_online = false;
    }

    /// Chooses the directory for a new log: the `assigned` one if it is online, otherwise the uncordoned one
    /// with the fewest `logs`. Source: `LogManager.nextLogDirs`.
    pub fn choose(&self, assigned: Uuid, config: &BrokerConfig, logs: impl Fn(LogDir) -> usize) -> LogDir {
        let emptiest =
            || self.online().filter(|dir| !dir.is_cordoned(config)).min_by_key(|dir| logs(dir.log_dir));
        self.online()
            .find(|dir| dir.id == assigned)
            .or_else(emptiest)
            .map_or(LogDir::FIRST, |dir| dir.log_dir)
    }

    pub fn ids(&self, config: &BrokerConfig) -> LogDirIds {
        let ids_where = |predicate: &dyn Fn(&LogDirState) -> bool| {
            self.0.iter().filter(|dir| predicate(dir)).map(|dir| dir.id).collect()
        };
        LogDirIds {
            online: ids_where(&|dir| dir.is_online && dir.id != LOST_DIR),
            offline: ids_where(&|dir| !dir.is_online && dir.id != LOST_DIR),
            cordoned: ids_where(&|dir| dir.is_cordoned(config)),
        }
    }
}
