//! Progress: what must be true once everything is healed, and within bounds while faults are active.
//!
//! A run that never reached its settle phase is not checked at its end, and work that is younger than [`PATIENCE`] is taken to be
//! in progress.
//!
//! | file | checks |
//! |---|---|
//! | `clients.rs` | `writes-resolve`, `groups-converge` |
//! | `failover.rs` | `leader-elected`, `partitions-reassigned` |
//! | `overall.rs` | `liveness` |
//! | `partitions.rs` | `brokers-unfenced`, `isr-proposals-resolve`, `replicas-converge`, `reassignment-completes`, `isr-full` |
//! | `quorum.rs` | `metadata-converges`, `quorum-leader-elected`, `quorum-progress`, `voter-changes-complete`, `prospective-leaves` |

mod clients;
mod failover;
mod overall;
mod partitions;
mod quorum;

pub use clients::{GroupsConverge, WritesResolve};
pub use failover::{LeaderElected, PartitionsReassigned};
pub use overall::Liveness;
pub use partitions::{
    BrokersUnfenced, IsrFull, IsrProposalsResolve, ReassignmentCompletes, ReplicasConverge,
};
pub use quorum::{
    MetadataConverges, ProspectiveLeaves, QuorumLeaderElected, QuorumProgress, VoterChangesComplete,
};

use broker::ids::NodeId;
use broker::time::{Duration, Instant};
use engine::plan::HostId;

use super::model::LogModel;
use super::{EndOfRun, Findings, Model, Responsible};
use crate::anomaly::{Anomaly, AnomalyKind, Scope};

/// What is younger than this at the end is work in progress: elections, registrations and fetches take seconds.
const PATIENCE: Duration = Duration::from_secs(20);

/// The host of a node that runs.
fn running(model: &Model, node: NodeId) -> Option<HostId> {
    model.host_of(node).filter(|host| model.runs(*host))
}

/// Every machine with a node on it that runs.
fn running_nodes(model: &Model) -> impl Iterator<Item = (HostId, NodeId)> {
    let hosts = (0..model.config().hosts.len() as u32).map(HostId);
    hosts.filter(|host| model.runs(*host)).filter_map(|host| Some((host, model.node_of(host)?)))
}

/// Every partition that exists.
fn partitions(model: &Model) -> impl Iterator<Item = (usize, &LogModel)> {
    model.logs().filter(|(_, log)| log.partition.is_some() && !log.id.is_metadata())
}

/// One thing that was looked at.
struct Looked {
    /// The log that it is about.
    log: Option<usize>,
    /// What is wrong, and since when at the latest; `None`: it came true.
    wrong: Option<(Instant, String)>,
}

impl Looked {
    fn right(log: Option<usize>) -> Looked {
        Looked { log, wrong: None }
    }

    /// Wrong, nobody knows since when.
    fn wrong(log: Option<usize>, what: String) -> Looked {
        Looked { log, wrong: Some((Instant::ZERO, what)) }
    }
}

/// Reports what has not come true in time. No cause explains it.
fn judge(looked: impl IntoIterator<Item = Looked>, end: &EndOfRun, found: &mut Findings) {
    looked.into_iter().for_each(|looked| judge_one(looked, PATIENCE, Vec::new(), end, found));
}

/// Reports one thing if it has been wrong for `grace` since the settle phase began. A cause in these scopes explains it.
fn judge_one(
    Looked { log, wrong }: Looked,
    grace: Duration,
    scopes: Vec<Scope>,
    end: &EndOfRun,
    found: &mut Findings,
) {
    let Some(started) = end.settle_started else { return };
    found.examined += 1;
    let Some((since, what)) = wrong else { return found.evaluations += 1 };
    let waited = end.at - since.max(started);
    if waited >= grace {
        found.evaluations += 1;
        found.anomaly(stalled(end, started, waited, scopes, &what).in_log(log));
    }
}

/// Returns the anomaly of something that is still wrong this long after the settle phase began at `started`.
fn stalled(end: &EndOfRun, started: Instant, waited: Duration, scopes: Vec<Scope>, what: &str) -> Anomaly {
    let summary = format!("{} s after everything was healed: {what}", waited.as_secs());
    let begins = Responsible {
        fault: None,
        event: end.event,
        at: started,
        what: "the settle phase begins".to_owned(),
    };
    Anomaly::new(AnomalyKind::Stalled, scopes, summary).with_evidence([begins])
}
