//! A node's entire interface to the outside world: inputs, effects and the disk.
//!
//! Ordering rules: the effects of one step are executed in the order in which they were emitted. Frames sent
//! on one connection arrive in order or not at all. A disk write is immediately visible to reads (the page
//! cache), but is durable only after the [`SyncToken`] of a later sync has come back as
//! [`Input::DiskSynced`]. A node that guarantees durability waits for that.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::net::IpAddr;
use std::sync::Arc;

use bytes::Bytes;

use crate::log::LogDir;
use crate::tiered::ObjectStore;
use crate::time::Duration;
use crate::trace::Observation;
use crate::wire::ClientError;

/// A connection as one side sees it. The two ends use different ids for the same connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ConnectionId(u64);

impl ConnectionId {
    const OUTGOING: u64 = 1 << 63;
    /// The lowest of the eight bits that hold a tag.
    const TAG_SHIFT: u32 = 48;

    /// Returns the id of a connection that this side opened. `n` is this side's own counter.
    pub fn outgoing(n: u64) -> Self {
        ConnectionId(n | Self::OUTGOING)
    }

    /// Returns the id of a connection that this side accepted. `n` is the driver's counter.
    pub fn incoming(n: u64) -> Self {
        ConnectionId(n & !Self::OUTGOING)
    }

    /// Returns whether this side opened the connection.
    pub fn is_outgoing(self) -> bool {
        self.0 & Self::OUTGOING != 0
    }

    /// Returns this id with another tag. A process whose threads count their connections separately tags each
    /// with its thread. New ids have the tag 0.
    pub fn with_tag(self, tag: u8) -> Self {
        ConnectionId(self.0 & !(0xff << Self::TAG_SHIFT) | u64::from(tag) << Self::TAG_SHIFT)
    }

    /// Returns the [tag](Self::with_tag).
    pub fn tag(self) -> u8 {
        (self.0 >> Self::TAG_SHIFT) as u8
    }
}

impl fmt::Display for ConnectionId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", if self.is_outgoing() { "out-" } else { "in-" }, self.0 & !Self::OUTGOING)
    }
}

/// Which of a node's listeners a connection reaches (`listeners`, `inter.broker.listener.name`,
/// `controller.listener.names`). Network faults can target the traffic of one listener.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Listener {
    /// The listener for clients.
    Client,
    /// The inter-broker listener, used for replication.
    Replication,
    /// The controller listener, used by voters, observers and brokers.
    Controller,
    /// A ZooKeeper server's client port.
    ZooKeeper,
    /// A ZooKeeper server's port for the other servers. It also carries leader elections.
    ZooKeeperPeer,
}

impl Listener {
    /// Returns the port that this project uses for the listener by convention.
    pub fn port(self) -> u16 {
        match self {
            Listener::Client => 9092,
            Listener::Replication => 9091,
            Listener::Controller => 9093,
            Listener::ZooKeeper => 2181,
            Listener::ZooKeeperPeer => 2888,
        }
    }

    /// Returns the listener that uses this port by convention, if any.
    pub fn from_port(port: u16) -> Option<Listener> {
        use Listener::*;
        [Client, Replication, Controller, ZooKeeper, ZooKeeperPeer].into_iter().find(|l| l.port() == port)
    }
}

/// Host and port of a listener, as Kafka's metadata carries them.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Address {
    /// A host name that the driver can resolve.
    pub host: Arc<str>,
    /// A TCP port.
    pub port: u16,
}

impl Address {
    /// Creates an address from a host and port.
    pub fn new(host: impl Into<Arc<str>>, port: u16) -> Self {
        Address { host: host.into(), port }
    }
}

/// What the sockets know about a client outside the simulation.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Peer {
    /// The client's IP address.
    pub host: IpAddr,
    /// The distinguished name in the client's TLS certificate, if it has presented a trusted one.
    pub certificate_subject: Option<String>,
}

/// The id of a requested sync, returned in [`Input::DiskSynced`] when the sync completes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct SyncToken(pub u64);

/// An input to a node. A node handles one input at a time.
#[derive(Debug, Clone)]
pub enum Input {
    /// A peer connected to `listener`.
    ConnectionAccepted { connection: ConnectionId, listener: Listener },
    /// A client outside the simulation connected to the client listener. Only such clients are authenticated
    /// and authorized.
    ExternalClientAccepted { connection: ConnectionId, peer: Arc<Peer> },
    /// A connection that this node opened is established.
    ConnectionOpened { connection: ConnectionId },
    /// A connection ended or could not be opened; nothing more will come from it.
    ConnectionClosed { connection: ConnectionId },
    /// One whole frame: a 4-byte big-endian length, then that many bytes.
    FrameReceived { connection: ConnectionId, frame: Bytes },
    /// The time of the node's next timer has come.
    TimerDue,
    /// A sync that the node requested has completed or failed.
    DiskSynced { token: SyncToken, result: Result<(), DiskError> },
    /// The operator requests a controlled shutdown.
    ShutdownRequested,
    /// A fault makes a timeout of a coordinator pass at once.
    Expire(Box<Expiry>),
}

/// A timeout that a fault makes pass early.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Expiry {
    /// The sessions of a group's members, or only of those with this `client.id`.
    Sessions { group: Arc<str>, client_id: Option<Arc<str>> },
    /// The open transaction of this `transactional.id`.
    Transaction(Arc<str>),
}

/// An I/O action that a node outputs, for the simulator or the real-time server to perform.
#[derive(Debug, Clone)]
pub enum Effect {
    /// Open a connection. The node later receives `ConnectionOpened` or `ConnectionClosed`.
    Connect { connection: ConnectionId, to: Address },
    /// Close a connection and notify the peer.
    Close { connection: ConnectionId },
    /// Send one whole frame (length prefix included).
    Send { connection: ConnectionId, frame: Bytes },
    /// Tell a simulation that the Fetch request in flight must return on time, because the next one will differ. Nothing
    /// is sent. See [`Node::let_fetches_sleep`](crate::Node::let_fetches_sleep).
    AwaitFetch { connection: ConnectionId },
    /// Emit an event for checkers and traces. It never influences the run.
    Observe(Observation),
    /// Terminate the process, reporting `reason` to the operator.
    Halt { reason: ExitReason },
}

/// The reason why a broker, controller or client process exits.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExitReason {
    /// The process was asked to stop, and shut down cleanly.
    ControlledShutdown,
    /// The node was asked to stop before it had started. That is not a failure.
    ShutdownDuringStartup,
    /// The broker was asked to stop, and could not close the logs of a failed directory. The shutdown is not clean.
    ShutdownWithFailedLogDir,
    /// The broker has not registered with a controller within `initial.broker.registration.timeout.ms`.
    RegistrationTimeout,
    /// A client of Kafka or ZooKeeper has reported this error; with an optional explanation.
    Client { error: ClientError, detail: Option<&'static str> },
    /// The application exits when an offset commit fails, as one has with this error.
    FailedCommit(ClientError),
    /// A stream application cannot run, because a topic is missing, or else has the wrong partition count.
    InvalidTopics { is_missing: bool, message: String },
    /// Any other fatal error, with an optional explanation.
    Fatal { error: String, detail: Option<String> },
    /// An operation of a node, such as an append to a log, failed with this error.
    Failed { operation: String, error: String },
}

impl ExitReason {
    /// Returns an [`ExitReason::Fatal`] without an explanation.
    pub fn fatal(error: impl Into<String>) -> ExitReason {
        ExitReason::Fatal { error: error.into(), detail: None }
    }

    /// Returns an [`ExitReason::Failed`] for an operation and its error.
    pub fn failed(operation: impl Into<String>, error: impl ToString) -> ExitReason {
        ExitReason::Failed { operation: operation.into(), error: error.to_string() }
    }

    /// Returns an [`ExitReason::Client`] without an explanation.
    pub fn client(error: impl Into<ClientError>) -> ExitReason {
        ExitReason::Client { error: error.into(), detail: None }
    }

    /// Returns the error of a client that ended the process, if one did.
    pub fn client_error(&self) -> Option<ClientError> {
        match self {
            ExitReason::Client { error, .. } | ExitReason::FailedCommit(error) => Some(*error),
            _ => None,
        }
    }

    /// Describes the error that ended the process; `None` if it stopped on request.
    pub fn error(&self) -> Option<String> {
        match self {
            ExitReason::Fatal { error, .. } | ExitReason::Failed { error, .. } => Some(error.clone()),
            ExitReason::InvalidTopics { message, .. } => Some(message.clone()),
            ExitReason::RegistrationTimeout => {
                Some("not registered within initial.broker.registration.timeout.ms".to_owned())
            }
            _ => self.client_error().map(|error| error.to_string()),
        }
    }

    /// Returns the explanation of the error, or the operation that failed.
    pub fn detail(&self) -> Option<&str> {
        match self {
            ExitReason::Client { detail, .. } => *detail,
            ExitReason::FailedCommit(_) => Some("an offset commit failed"),
            ExitReason::Fatal { detail, .. } => detail.as_deref(),
            ExitReason::Failed { operation, .. } => Some(operation),
            _ => None,
        }
    }
}

impl fmt::Display for ExitReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ExitReason::ControlledShutdown => f.write_str("controlled shutdown"),
            ExitReason::ShutdownDuringStartup => f.write_str("shutdown requested during startup"),
            ExitReason::ShutdownWithFailedLogDir => f.write_str("shutdown with a failed log directory"),
            ExitReason::Failed { operation, error } => write!(f, "{operation}: {error}"),
            _ => {
                f.write_str(&self.error().unwrap_or_default())?;
                self.detail().map_or(Ok(()), |detail| write!(f, ": {detail}"))
            }
        }
    }
}

// The fingerprints in existing reports cover the text of the reason.
impl Hash for ExitReason {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.to_string().hash(state);
    }
}

/// The I/O actions that a node outputs while it handles one input, in order.
#[derive(Debug, Default)]
pub struct Effects {
    /// The effects, in execution order.
    pub list: Vec<Effect>,
}

impl Effects {
    /// Appends an I/O action to the node's output.
    pub fn push(&mut self, effect: Effect) {
        self.list.push(effect);
    }

    /// Adds an effect that emits an event.
    pub fn observe(&mut self, observation: Observation) {
        self.list.push(Effect::Observe(observation));
    }
}

/// An open file of one node's disk. Valid until the node's next boot.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileId(pub u32);

/// An error from a disk operation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DiskError {
    /// No such file or directory.
    #[error("no such file: {0}")]
    NotFound(String),
    /// The device reported an error (EIO).
    #[error("input/output error on {0}")]
    Io(String),
    /// No space left (ENOSPC).
    #[error("no space left on device")]
    Full,
}

/// One node's disk. Paths are relative, `/`-separated; a directory exists as soon as a file in it does.
///
/// Reads and writes are immediate (page cache), only durability is asynchronous: Kafka's own model.
/// Tests use [`crate::disk::MemoryDisk`]; the simulator and the real driver bring their own.
pub trait Disk {
    /// Opens a file for reading and appending, creating it if `create` is set.
    ///
    /// # Errors
    ///
    /// `NotFound`, `Io` or `Full`.
    fn open(&mut self, path: &str, create: bool) -> Result<FileId, DiskError>;
    /// Appends `bytes` to the file and returns the position at which `bytes` begin. On error nothing is
    /// appended. Keeps `bytes` without copying.
    fn append(&mut self, file: FileId, bytes: Bytes) -> Result<u64, DiskError>;
    /// Reads up to `len` bytes; fewer only at the end of the file. Avoids copying where possible.
    fn read(&self, file: FileId, at: u64, len: usize) -> Result<Bytes, DiskError>;
    /// The file's length in bytes.
    fn len(&self, file: FileId) -> u64;
    /// Truncates the file to `len` bytes. This is not durable until the next sync of the file.
    fn truncate(&mut self, file: FileId, len: u64) -> Result<(), DiskError>;
    /// Closes and removes a file; not durable before the next `sync_dir`.
    fn remove(&mut self, path: &str) -> Result<(), DiskError>;
    /// Closes and removes every file of a directory in one step, as renaming the directory does; not durable
    /// before the next `sync_dir` of that path. A power loss never leaves old files together with files that
    /// were created there afterwards.
    fn remove_dir(&mut self, dir: &str) -> Result<(), DiskError>;
    /// Renames a file over another; not durable before the next `sync_dir`.
    fn rename(&mut self, from: &str, to: &str) -> Result<(), DiskError>;
    /// Names of the files and directories directly in `dir` (`""` is the root), sorted. Empty if there is
    /// none.
    fn list(&self, dir: &str) -> Vec<String>;
    /// Starts a sync that makes everything written to the file so far durable.
    fn sync(&mut self, file: FileId) -> SyncToken;
    /// Starts a sync that makes the creations, renames and removals in `dir` so far durable.
    fn sync_dir(&mut self, dir: &str) -> SyncToken;
    /// Atomically replaces a small file (write a temporary file, sync it, rename it, sync the directory).
    /// Reads see the new content immediately. A power loss leaves either the old or the new content, and
    /// always the new one once the returned sync has completed.
    fn replace(&mut self, path: &str, bytes: Bytes) -> Result<SyncToken, DiskError>;
    /// The whole content of a file, or `None` if there is none.
    fn read_file(&self, path: &str) -> Result<Option<Bytes>, DiskError>;
    /// Returns the error that a write in this log directory would have at present, if any.
    fn check_writable(&self, _dir: LogDir) -> Result<(), DiskError> {
        Ok(())
    }
    /// How long an append in this log directory blocks at present, because writeback cannot keep up. The node
    /// waits that long before it calls [`Disk::append`].
    fn append_delay(&self, _dir: LogDir) -> Duration {
        Duration::ZERO
    }

    /// Returns the object store that this machine can reach, if there is one (KIP-405).
    fn object_store(&self) -> Option<&dyn ObjectStore> {
        None
    }
}
