//! The controller's events (`ControllerEvent`), and the outputs of their handlers.

use std::sync::Arc;

use crate::config::BrokerConfig;
use crate::defects::DefectSet;
use crate::ids::NodeId;
use crate::io::Address;
use crate::time::Duration;
use crate::wire::control::{LeaderAndIsrResponse, StopReplicaRequest, StopReplicaResponse};
use crate::wire::{Request, Response};
use crate::zookeeper_client::{KeeperError, WatchKind, WatchedEvent};
use crate::zookeeper_controller::{Shared, Zk, ZkModeEvent, znodes};

/// An entry of the controller's queue.
#[derive(Debug)]
pub(super) enum Event {
    /// The broker has registered, or `/controller` was deleted.
    Reelect,
    /// `/controller` was created or changed.
    ControllerChange,
    /// A broker has registered, or its znode is gone.
    BrokerChange,
    /// A topic's znode was created or deleted.
    TopicChange,
    /// The assignment of this topic has changed.
    PartitionModifications(Arc<str>),
    /// A deletion marker was created or deleted.
    TopicDeletion,
    /// A broker has reported a failed log directory.
    LogDirFailure,
    /// The periodic check for leader imbalance is due.
    AutoPreferredElection,
    /// `unclean.leader.election.enable` was turned on for this topic, or as the default.
    UncleanElectionEnabled(Option<Arc<str>>),
    /// A broker has responded to LeaderAndIsr.
    LeaderAndIsrResponse(NodeId, Box<LeaderAndIsrResponse>),
    /// A broker has responded to this StopReplica request.
    StopReplicaResponse(NodeId, Box<StopReplicaRequest>, Box<StopReplicaResponse>),
    /// A broker or an admin client has sent a request, in this version.
    Request(i16, Request),
}

impl Event {
    /// Returns the event for a notification, or `None` if the controller does not watch its path.
    pub(super) fn of_watch(watched: &WatchedEvent) -> Option<Event> {
        Some(match (watched.path.as_str(), watched.kind) {
            (znodes::CONTROLLER, WatchKind::Deleted) => Event::Reelect,
            (znodes::CONTROLLER, _) => Event::ControllerChange,
            (znodes::BROKER_IDS, WatchKind::ChildrenChanged) => Event::BrokerChange,
            (znodes::TOPICS, WatchKind::ChildrenChanged) => Event::TopicChange,
            (znodes::DELETE_TOPICS, WatchKind::ChildrenChanged) => Event::TopicDeletion,
            (znodes::LOG_DIR_EVENTS, WatchKind::ChildrenChanged) => Event::LogDirFailure,
            (path, WatchKind::DataChanged) => {
                Event::PartitionModifications(path.strip_prefix(znodes::TOPICS)?.strip_prefix('/')?.into())
            }
            _ => return None,
        })
    }
}

/// An action of an event handler, other than a ZooKeeper request.
#[derive(Debug)]
pub(super) enum Output {
    /// This broker has won the election for this controller epoch.
    Elected(i32),
    /// This broker is no longer the controller.
    Resigned,
    /// Open a queue for a broker, in place of any earlier one.
    AddChannel(NodeId, Option<Address>),
    /// Drop a broker's queue.
    RemoveChannel(NodeId),
    /// Queue a request for a broker.
    Send(NodeId, Request),
    /// Respond to the request that is being handled.
    Reply(Response),
    /// Check for leader imbalance after this time.
    ScheduleRebalance(Duration),
    /// Add an event to the trace.
    Emit(ZkModeEvent),
}

/// The reason why an event was not handled to its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Abort {
    /// Another controller has been elected (`ControllerMovedException`).
    Moved,
    /// A ZooKeeper request has failed unexpectedly.
    Failed(KeeperError),
}

impl From<KeeperError> for Abort {
    fn from(error: KeeperError) -> Self {
        Abort::Failed(error)
    }
}

/// The result of an event handler.
pub(super) type Handled<T = ()> = Result<T, Abort>;

/// The parts of the broker that event handlers use.
#[derive(Debug, Clone)]
pub(super) struct Host {
    pub(super) node_id: NodeId,
    pub(super) zk: Zk,
    pub(super) settings: Arc<BrokerConfig>,
    pub(super) defects: DefectSet,
    /// The broker's current default of `unclean.leader.election.enable`.
    pub(super) is_unclean_by_default: Shared<bool>,
    /// The number of unclean elections that this process has attempted.
    pub(super) unclean_elections: Shared<usize>,
    pub(super) outputs: Shared<Vec<Output>>,
}

impl Host {
    /// Queues an output, which takes effect when the handler next waits or ends.
    pub(super) fn output(&self, output: Output) {
        self.outputs.with(|all| all.push(output));
    }
}
