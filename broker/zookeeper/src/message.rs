//! Transactions, and the messages between servers.

use broker::zookeeper_client::jute::{Jute, Malformed, frame, get, unframe};
use broker::zookeeper_client::wire::Packet;
use broker::zookeeper_client::{KeeperError, ServerRole, SessionId, Xid, Zxid};
use bytes::Bytes;

/// The number of a leadership.
pub(crate) type Epoch = i64;

pub(crate) fn epoch_of(zxid: Zxid) -> Epoch {
    zxid >> 32
}

/// Defines a struct or enum that is encoded as its fields in order, after the tag of the variant.
macro_rules! record {
    ($(#[$meta:meta])* struct $name:ident { $($(#[$doc:meta])* $field:ident: $type:ty,)+ }) => {
        $(#[$meta])*
        pub(crate) struct $name { $($(#[$doc])* pub $field: $type,)+ }

        impl Jute for $name {
            fn put(&self, out: &mut Vec<u8>) {
                $(self.$field.put(out);)+
            }

            fn get(input: &mut Bytes) -> Result<Self, Malformed> {
                Ok($name { $($field: get(input)?,)+ })
            }
        }
    };
    ($(#[$meta:meta])* enum $name:ident {
        $($(#[$doc:meta])* $tag:literal => $variant:ident $({ $($field:ident: $type:ty),+ })?,)+
    }) => {
        $(#[$meta])*
        pub(crate) enum $name { $($(#[$doc])* $variant $({ $($field: $type),+ })?,)+ }

        impl Jute for $name {
            fn put(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$variant $({ $($field),+ })? => {
                        out.push($tag);
                        $($($field.put(out);)+)?
                    })+
                }
            }

            fn get(input: &mut Bytes) -> Result<Self, Malformed> {
                match u8::get(input)? {
                    $($tag => Ok(Self::$variant $({ $($field: get(input)?),+ })?),)+
                    _ => Err(Malformed),
                }
            }
        }
    };
}
pub(crate) use record;

record! {
    /// What a transaction does.
    #[derive(Debug, Clone)]
    enum Action {
        1 => OpenSession { timeout_ms: i32 },
        /// A client's write, or the end of its session.
        2 => Execute { packet: Packet },
        /// Nothing: the session has ended or moved.
        3 => Reject { error: KeeperError },
    }
}

record! {
    /// An entry of the replicated history.
    ///
    /// Differs from ZooKeeper: it holds the request, which every server evaluates when it applies it. There
    /// the leader evaluates it in advance. In both, a write that fails also takes a zxid.
    #[derive(Debug, Clone)]
    struct Txn {
        zxid: Zxid,
        session: SessionId,
        /// The client's request, or 0.
        xid: Xid,
        action: Action,
    }
}

record! {
    /// A candidate. The greatest vote wins.
    #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
    struct Vote {
        current_epoch: Epoch,
        last_zxid: Zxid,
        leader: u32,
    }
}

record! {
    /// A server's state in an election, or the result of its last one.
    #[derive(Debug, Clone, Copy)]
    struct Notification {
        from: u32,
        role: ServerRole,
        round: u64,
        vote: Vote,
    }
}

record! {
    /// The part of a follower's history after which the leader's transactions are appended.
    #[derive(Debug)]
    enum Base {
        /// All of it.
        1 => Diff,
        /// The part up to this transaction.
        2 => Trunc { zxid: Zxid },
        /// None: this encoded tree replaces it.
        3 => Snap { tree: Bytes },
    }
}

record! {
    /// The state of a follower's history.
    #[derive(Debug, Clone, Copy)]
    struct Position {
        current_epoch: Epoch,
        last_zxid: Zxid,
        applied_zxid: Zxid,
    }
}

record! {
    /// A message between servers. A follower joins a leader with `FollowerInfo` to `Commit`, in this order.
    #[derive(Debug)]
    enum Message {
        1 => Election { notification: Notification },
        2 => FollowerInfo { id: u32, accepted_epoch: Epoch },
        3 => LeaderInfo { epoch: Epoch },
        /// `is_first` is false if the follower had accepted the epoch before, perhaps from another leader.
        4 => AckEpoch { is_first: bool, position: Position },
        5 => NewLeader { base: Base, txns: Vec<Txn> },
        /// The history is durable up to `zxid`. The first one acknowledges `NewLeader`.
        6 => Ack { zxid: Zxid },
        /// The history is committed up to `zxid`. The first one is ZooKeeper's `UPTODATE`.
        7 => Commit { zxid: Zxid },
        8 => Proposal { txn: Txn },
        9 => Request { session: SessionId, xid: Xid, action: Action },
        10 => Ping,
        /// The sessions whose clients the follower has heard from since the last ping.
        11 => Touched { sessions: Vec<SessionId> },
        /// A client wants to resume its session on the follower.
        12 => Revalidate { session: SessionId },
        13 => Revalidated { session: SessionId, is_valid: bool },
    }
}

impl Message {
    pub fn encode(&self) -> Bytes {
        frame(|out| self.put(out))
    }

    pub fn decode(frame: Bytes) -> Result<Message, Malformed> {
        get(&mut unframe(frame)?)
    }
}
