//! The requests, responses, errors and watch notifications of ZooKeeper's client protocol.
//!
//! Differs from ZooKeeper: there are no ACLs, containers, TTLs or persistent watches.

use bytes::Bytes;

/// The id of a transaction: its leader's epoch in the upper 32 bits, and a counter in the lower 32.
pub type Zxid = i64;
/// The id of a session. It is never 0.
pub type SessionId = i64;
/// The id of a request within its session.
pub type Xid = i32;
/// The number of times that a znode's data has been set.
pub type Version = i32;

/// The expected version that matches any version.
pub const ANY_VERSION: Version = -1;

/// The lifetime and naming of a new znode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum CreateMode {
    /// The znode exists until it is deleted.
    Persistent,
    /// The znode is deleted when the session that created it ends.
    Ephemeral,
    /// As `Persistent`, with the parent's ten-digit counter appended to the name.
    PersistentSequential,
    /// As `Ephemeral`, with the parent's ten-digit counter appended to the name.
    EphemeralSequential,
}

/// The metadata of a znode.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Stat {
    /// The transaction that created the znode.
    pub czxid: Zxid,
    /// The transaction that last set its data.
    pub mzxid: Zxid,
    /// The transaction that last created or deleted one of its children.
    pub pzxid: Zxid,
    /// The version of its data.
    pub version: Version,
    /// The session that owns an ephemeral znode, or 0.
    pub ephemeral_owner: SessionId,
}

/// One operation of a transaction. It fails with [`KeeperError::BadVersion`] unless `version` matches.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Op {
    /// Creates a znode, whose parent must exist.
    Create { path: String, data: Bytes, mode: CreateMode },
    /// Deletes a znode that has no children.
    Delete { path: String, version: Version },
    /// Replaces a znode's data.
    SetData { path: String, data: Bytes, version: Version },
    /// Changes nothing. Valid only in a [`Request::Multi`].
    Check { path: String, version: Version },
}

/// The result of a successful [`Op`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum OpResult {
    /// The znode was created with this path.
    Created { path: String },
    /// The znode was deleted.
    Deleted,
    /// The data was set, and the znode now has this metadata.
    DataSet(Stat),
    /// The version matched.
    Checked,
}

/// A client's request. Reads are served by the connected server and may be stale. With `watch`, the client
/// is notified once of the next change.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Request {
    /// Applies one operation.
    Write(Op),
    /// Applies all operations as one transaction, or none.
    Multi(Vec<Op>),
    /// Reads a znode's metadata. The watch is set even if the znode does not exist.
    Exists { path: String, watch: bool },
    /// Reads a znode's data.
    GetData { path: String, watch: bool },
    /// Reads the names of a znode's children.
    GetChildren { path: String, watch: bool },
}

/// The response to a successful [`Request`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Response {
    /// The result of a [`Request::Write`].
    Written(OpResult),
    /// The results of a [`Request::Multi`], or the index and error of the operation that failed.
    Multi(Result<Vec<OpResult>, (usize, KeeperError)>),
    /// The metadata of a znode that exists.
    Exists(Stat),
    /// A znode's data and metadata.
    Data(Bytes, Stat),
    /// The names of a znode's children, sorted.
    Children(Vec<String>),
}

/// The reason why a request failed (`KeeperException.Code`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, thiserror::Error)]
pub enum KeeperError {
    /// The connection closed before the response arrived. A write may have been applied.
    #[error("ConnectionLoss")]
    ConnectionLoss,
    /// The session has ended.
    #[error("SessionExpired")]
    SessionExpired,
    /// The session is now connected to another server.
    #[error("SessionMoved")]
    SessionMoved,
    /// The path is invalid.
    #[error("BadArguments")]
    BadArguments,
    /// The znode, or the parent of a new one, does not exist.
    #[error("NoNode")]
    NoNode,
    /// The znode exists already.
    #[error("NodeExists")]
    NodeExists,
    /// The znode has another version than the expected one.
    #[error("BadVersion")]
    BadVersion,
    /// The znode has children.
    #[error("NotEmpty")]
    NotEmpty,
    /// The parent of a new znode is ephemeral.
    #[error("NoChildrenForEphemerals")]
    NoChildrenForEphemerals,
}

/// The change that triggered a watch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum WatchKind {
    /// The znode was created.
    Created,
    /// The znode was deleted.
    Deleted,
    /// The znode's data was set.
    DataChanged,
    /// A child of the znode was created or deleted.
    ChildrenChanged,
}

/// The notification of a watch. It carries no data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WatchedEvent {
    /// The path of the watched znode.
    pub path: String,
    /// What changed.
    pub kind: WatchKind,
}
