//! The events of brokers and the controller in ZooKeeper mode, for checkers and traces.

use std::fmt;

use crate::ids::{BrokerEpoch, NodeId};

/// An event of a broker in ZooKeeper mode.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum ZkModeEvent {
    /// The broker has created its znode, and has this broker epoch.
    Registered { broker_epoch: BrokerEpoch },
    /// The broker has received a LeaderAndIsr, UpdateMetadata or StopReplica request that was addressed to
    /// `broker_epoch`. It has applied the request unless `error` is set.
    ControlRequest {
        api: &'static str,
        controller: NodeId,
        controller_epoch: i32,
        broker_epoch: BrokerEpoch,
        error: Option<&'static str>,
    },
}

impl fmt::Display for ZkModeEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Registered { broker_epoch } => {
                write!(f, "registers in ZooKeeper with broker epoch {broker_epoch}")
            }
            Self::ControlRequest { api, controller, controller_epoch, error, .. } => {
                let verb = if error.is_some() { "rejects" } else { "applies" };
                write!(f, "{verb} {api} from controller {controller} (controller epoch {controller_epoch})")?;
                error.map_or(Ok(()), |error| write!(f, ": {error}"))
            }
        }
    }
}
