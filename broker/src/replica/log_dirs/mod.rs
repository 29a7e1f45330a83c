//! A broker's log directories (KIP-112, KIP-858). One that fails is offline with its replicas until the broker restarts.
//!
//! | file | job |
//! |---|---|
//! | here | which there are, and where a new log goes |
//! | `assignments.rs` | the controller is told where each replica lies |
//! | `moves.rs` | AlterReplicaLogDirs |
//! | `describe.rs` | DescribeLogDirs |
//!
//! Differs from Kafka: a broker with one directory names none to the controller, and `metadata.log.dir` is always the first one.

mod assignments;
mod describe;
mod moves;

pub(super) use assignments::Assignments;
pub(super) use describe::describe;
pub(super) use moves::Moves;

use crate::config::BrokerConfig;
use crate::ids::Uuid;
use crate::io::{Disk, DiskError};
use crate::log::LogDir;
use crate::metadata::LOST_DIR;
use crate::raft::directory::Directory;

/// What the controller is told of a broker's log directories.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LogDirIds {
    /// Those in use; empty if the broker has only one.
    pub online: Vec<Uuid>,
    /// Those that have failed since the boot.
    pub offline: Vec<Uuid>,
    /// Those that get no new logs (KIP-1066).
    pub cordoned: Vec<Uuid>,
}

/// One directory.
#[derive(Debug)]
pub(super) struct Dir {
    pub place: LogDir,
    /// As `log.dirs` has it.
    pub path: String,
    /// [`LOST_DIR`] unless it was read.
    pub id: Uuid,
    pub is_online: bool,
}

impl Dir {
    /// Is it to get no new logs?
    pub fn is_cordoned(&self, config: &BrokerConfig) -> bool {
        config.cordoned_log_dirs.iter().any(|path| path == "*" || *path == self.path)
    }
}

/// All of them, in the order of `log.dirs`.
#[derive(Debug)]
pub(super) struct LogDirs(Vec<Dir>);

impl LogDirs {
    pub fn new(config: &BrokerConfig) -> LogDirs {
        let dir = |(place, path): (u32, &String)| Dir {
            place: LogDir(place),
            path: path.clone(),
            id: LOST_DIR,
            is_online: true,
        };
        LogDirs((0..).zip(config.effective_log_dirs()).map(dir).collect())
    }

    /// Reads the id of one, or gives it one. Errors: the disk's.
    pub fn identify(&mut self, place: LogDir, seed: u64, disk: &mut dyn Disk) -> Result<(), DiskError> {
        if self.are_several() {
            self.0[place.0 as usize].id = Directory::open_in(place, seed, disk)?.id;
        }
        Ok(())
    }

    pub fn are_several(&self) -> bool {
        self.0.len() > 1
    }

    pub fn all(&self) -> &[Dir] {
        &self.0
    }

    pub fn get(&self, place: LogDir) -> &Dir {
        &self.0[place.0 as usize]
    }

    pub fn online(&self) -> impl Iterator<Item = &Dir> {
        self.0.iter().filter(|dir| dir.is_online)
    }

    pub fn has_failed(&self) -> bool {
        self.0.iter().any(|dir| !dir.is_online)
    }

    pub fn fail(&mut self, place: LogDir) {
        self.0[place.0 as usize].is_online = false;
    }

    /// Where a new log goes: where the metadata have it, else where there are the fewest `logs`. Source: `LogManager.nextLogDirs`.
    pub fn choose(&self, assigned: Uuid, config: &BrokerConfig, logs: impl Fn(LogDir) -> usize) -> LogDir {
        let emptiest =
            || self.online().filter(|dir| !dir.is_cordoned(config)).min_by_key(|dir| logs(dir.place));
        self.online().find(|dir| dir.id == assigned).or_else(emptiest).map_or(LogDir::FIRST, |dir| dir.place)
    }

    pub fn ids(&self, config: &BrokerConfig) -> LogDirIds {
        let those = |is_one: &dyn Fn(&Dir) -> bool| {
            self.0.iter().filter(|dir| is_one(dir)).map(|dir| dir.id).collect()
        };
        LogDirIds {
            online: those(&|dir| dir.is_online && dir.id != LOST_DIR),
            offline: those(&|dir| !dir.is_online && dir.id != LOST_DIR),
            cordoned: those(&|dir| dir.is_cordoned(config)),
        }
    }
}
