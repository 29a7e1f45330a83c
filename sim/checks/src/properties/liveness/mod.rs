//! Liveness checks: what must be true after all faults have healed, and within time bounds while faults are
//! active.
//!
//! A run that never reached its settle phase is not checked at its end, and work that is younger than
//! `GRACE_PERIOD` is treated as in progress.
//!
//! | file | checks |
//! |---|---|
//! | `clients.rs` | `writes-resolve`, `groups-converge` |
//! | `failover.rs` | `leader-elected`, `partitions-reassigned` |
//! | `overall.rs`, `permanent.rs` | `liveness` |
//! | `partitions.rs` | `brokers-unfenced`, `isr-proposals-resolve`, `replicas-converge`, `reassignment-completes`, `isr-full` |
//! | `quorum.rs` | `metadata-converges`, `quorum-leader-elected`, `quorum-progress`, `voter-changes-complete`, `prospective-leaves` |
//! | `readers.rs` | `readers-progress` |

mod clients;
mod failover;
mod overall;
mod partitions;
mod permanent;
mod quorum;
mod readers;

pub use clients::{GroupsConverge, WritesResolve};
pub use failover::{LeaderElected, PartitionsReassigned};
pub use overall::Liveness;
pub use partitions::{
    BrokersUnfenced, IsrFull, IsrProposalsResolve, ReassignmentCompletes, ReplicasConverge,
};
pub use quorum::{
    MetadataConverges, ProspectiveLeaves, QuorumLeaderElected, QuorumProgress, VoterChangesComplete,
};
pub use readers::ReadersProgress;

use broker::ids::NodeId;
use broker::time::{Duration, Instant};
use plan::HostId;
use state::{ContributingEvent, EndOfRun, LogModel, Model};

use crate::Findings;
use crate::anomaly::{Anomaly, AnomalyKind, Scope, Subject};

/// The grace period at the end of a run. Anything younger is still in progress, because elections,
/// registrations and fetches take seconds.
const GRACE_PERIOD: Duration = Duration::from_secs(20);

/// The reason for skipping an unmet condition that depends on an impaired host.
const IMPAIRED: &str = "a permanent network, disk or clock fault may prevent the recovery";

/// Returns whether a host runs, and has no permanent network, disk or clock fault.
fn must_recover(model: &Model, host: HostId) -> bool {
    model.is_running(host) && !model.is_impaired(host)
}

/// Returns whether a permanent network, disk or clock fault affects the metadata quorum, this log's partition or
/// the clients in `scopes`, so that a liveness condition may stay unmet.
fn is_impaired(log: Option<usize>, scopes: &[Scope], model: &Model) -> bool {
    model.is_quorum_impaired()
        || log.is_some_and(|log| model.is_partition_impaired(model.log(log)))
        || scopes.iter().any(|scope| match &scope.subject {
            Subject::Client(host) => model.are_clients_impaired(&[*host]),
            Subject::Group(name) => model.are_clients_impaired(&model.config().groups[&**name].members),
            _ => false,
        })
}

/// Returns the host of a node that [must recover](must_recover).
fn running_host(model: &Model, node: NodeId) -> Option<HostId> {
    model.host_of(node).filter(|host| must_recover(model, *host))
}

/// Returns every node that [must recover](must_recover), with its host.
fn running_nodes(model: &Model) -> impl Iterator<Item = (HostId, NodeId)> {
    let hosts = (0..model.config().plan.hosts.len() as u32).map(HostId);
    hosts.filter(|host| must_recover(model, *host)).filter_map(|host| Some((host, model.node_of(host)?)))
}

/// Returns every existing partition, except the metadata log.
fn partitions(model: &Model) -> impl Iterator<Item = (usize, &LogModel)> {
    model.logs().filter(|(_, log)| log.partition.is_some() && !log.id.is_metadata())
}

/// Returns the anomaly of something that is still wrong `waited` after all faults were healed at `started`.
fn stalled(
    end: &EndOfRun,
    started: Instant,
    waited: Duration,
    scopes: Vec<Scope>,
    description: &str,
) -> Anomaly {
    let summary = format!("{} s after all faults healed: {description}", waited.as_secs());
    let begins = ContributingEvent::at(end.event, started, "the settle phase begins".to_owned());
    let group = scopes.first().and_then(|scope| match &scope.subject {
        Subject::Group(group) => Some(group.to_string()),
        _ => None,
    });
    Anomaly { group, ..Anomaly::new(AnomalyKind::Stalled, scopes, summary).with_evidence([begins]) }
}

/// Since when a condition has been unmet, and a description. It is `None` if the condition is met.
type Problem = Option<(Instant, String)>;

/// Evaluates conditions that must hold at the end of the settle phase.
struct Conditions<'a> {
    end: &'a EndOfRun,
    model: &'a Model,
    findings: &'a mut Findings,
}

impl Conditions<'_> {
    /// Evaluates a condition that has the usual grace period, and whose failure no cause can explain.
    fn require(&mut self, log: Option<usize>, problem: Problem) {
        self.require_within(GRACE_PERIOD, log, problem, Vec::new());
    }

    /// Counts conditions that were met during the run.
    fn count_met(&mut self, count: u64) {
        for _ in 0..count {
            self.require(None, None);
        }
    }

    /// Reports a condition that has been unmet for `grace` since all faults were healed. A cause in these scopes
    /// explains it.
    fn require_within(&mut self, grace: Duration, log: Option<usize>, problem: Problem, scopes: Vec<Scope>) {
        let Conditions { end, model, ref mut findings } = *self;
        let Some(started) = end.settle_started else { return };
        if model.is_quorum_lost_permanently()
            && !scopes.iter().any(|scope| scope.subject.works_without_controller(model))
        {
            return;
        }
        findings.examined += 1;
        let Some((since, description)) = problem else { return findings.evaluations += 1 };
        let waited = end.at - since.max(started);
        if waited >= grace && is_impaired(log, &scopes, model) {
            findings.skip(1, IMPAIRED);
        } else if waited >= grace {
            findings.evaluations += 1;
            findings.anomaly(stalled(end, started, waited, scopes, &description).in_log(log));
        }
    }
}
