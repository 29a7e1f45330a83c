//! The reason why a write waits, with the values that its text names.

use std::fmt;

use broker::time::Duration;
use plan::MetadataQuorum;
use reports::model::WaitReason;
use state::BrokerList;

/// What a write waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteWait(pub WaitReason, pub Detail);

/// The circumstances of a [`WriteWait`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Detail {
    None,
    Note(&'static str),
    Quorum {
        quorum: MetadataQuorum,
        running: usize,
        voters: usize,
    },
    Isr {
        wanted: usize,
        in_sync: usize,
    },
    /// The idle time after which the network drops a connection.
    Idle(Duration),
}

impl From<WaitReason> for WriteWait {
    fn from(reason: WaitReason) -> WriteWait {
        WriteWait(reason, Detail::None)
    }
}

impl From<BrokerList> for WriteWait {
    fn from(list: BrokerList) -> WriteWait {
        let note = match list {
            BrokerList::Bootstrap => "it knew only bootstrap.servers",
            BrokerList::Known => "metadata.recovery.strategy=none",
        };
        WriteWait(WaitReason::NoKnownBroker, Detail::Note(note))
    }
}

impl WriteWait {
    /// The wait of a batch that a later one has overtaken.
    pub const OVERTAKEN: WriteWait = WriteWait(WaitReason::Overtaken, Detail::Note("KAFKA-14312"));

    pub fn reason(self) -> WaitReason {
        self.0
    }

    pub fn idle_connection(timeout: Duration) -> WriteWait {
        WriteWait(WaitReason::IdleConnection, Detail::Idle(timeout))
    }
}

impl fmt::Display for WriteWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let label = self.reason().label();
        match self.1 {
            Detail::None => f.write_str(label),
            Detail::Note(text) => write!(f, "{label} ({text})"),
            Detail::Quorum { quorum, running, voters } => {
                let (label, members) = match quorum {
                    MetadataQuorum::KRaft => (label, "voters"),
                    MetadataQuorum::ZooKeeper => ("no ZooKeeper quorum", "servers"),
                };
                let but = if running * 2 > voters { ", but none stayed the leader" } else { "" };
                write!(f, "{label} ({running} of {voters} {members} running{but})")
            }
            Detail::Isr { wanted, in_sync } => {
                write!(f, "{label}={wanted} ({in_sync} in sync, NOT_ENOUGH_REPLICAS)")
            }
            Detail::Idle(time) => write!(f, "{label} (idle_timeout={time:?})"),
        }
    }
}
