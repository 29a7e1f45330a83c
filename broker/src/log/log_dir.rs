//! Where on a node's disk each of `log.dirs` lies.

/// One of a broker's `log.dirs`, by its place in that list. The first is the root of the [`Disk`](crate::io::Disk), and has the
/// metadata log too; the others are mounted at `log-dir.1/`, `log-dir.2/`, ..., as no partition is called.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct LogDir(pub u32);

const MOUNT: &str = "log-dir.";

impl LogDir {
    /// The one without which a node cannot run.
    pub const FIRST: LogDir = LogDir(0);

    /// The one in which a path lies.
    pub fn of(path: &str) -> LogDir {
        let number = path.strip_prefix(MOUNT).and_then(|rest| rest.split('/').next()?.parse().ok());
        LogDir(number.unwrap_or(0))
    }

    /// Its own path.
    pub fn root(self) -> String {
        if self == LogDir::FIRST { String::new() } else { format!("{MOUNT}{}", self.0) }
    }

    /// The path of something in it.
    pub fn path(self, name: &str) -> String {
        if self == LogDir::FIRST { name.to_owned() } else { format!("{}/{name}", self.root()) }
    }
}

/// Where a log lies. Of two with one id the greater one counts: the other is what a move or a failure has left.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Home {
    /// Since when, in microseconds of the broker's clock; 0 on a broker with one directory.
    pub since: u64,
    /// In which directory.
    pub log_dir: LogDir,
}
