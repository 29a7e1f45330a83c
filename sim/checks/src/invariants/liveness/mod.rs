//! What must be true at the end of a run.
//!
//! The cluster must converge once it is [fully healed](Model::is_healed). What clients have left undone is harm.
//!
//! | file | checks |
//! |---|---|
//! | `failover.rs` | `leader-elected`, which applies during the run |
//! | `groups.rs` | `groups-read` |
//! | `partitions.rs` | `brokers-unfenced`, `isr-proposals-resolve`, `replicas-converge`, `reassignment-completes`, `isr-full` |
//! | `quorum.rs` | `metadata-converges`, `quorum-leader-elected`, `voter-changes-complete` |

mod failover;
mod groups;
mod partitions;
mod quorum;

pub use failover::LeaderElected;
pub use groups::GroupsRead;
pub use partitions::{
    BrokersUnfenced, IsrFull, IsrProposalsResolve, ReassignmentCompletes, ReplicasConverge,
};
pub use quorum::{MetadataConverges, QuorumLeaderElected, VoterChangesComplete};

use broker::ids::NodeId;
use broker::time::{Duration, Instant};
use plan::HostId;
use state::{ContributingEvent, EndOfRun, LogModel, Model};

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::{Findings, Problem};

/// The grace period at the end of a run. Anything younger is still in progress, because elections,
/// registrations and fetches take seconds.
const GRACE_PERIOD: Duration = Duration::from_secs(20);

/// Returns the host of a node that runs.
fn running_host(model: &Model, node: NodeId) -> Option<HostId> {
    model.host_of(node).filter(|host| model.is_running(*host))
}

/// Returns every running node with its host.
fn running_nodes(model: &Model) -> impl Iterator<Item = (HostId, NodeId)> {
    let hosts = (0..model.config().plan.hosts.len() as u32).map(HostId);
    hosts.filter(|host| model.is_running(*host)).filter_map(|host| Some((host, model.node_of(host)?)))
}

/// Returns every existing partition, except the metadata log.
pub(crate) fn partitions(model: &Model) -> impl Iterator<Item = (usize, &LogModel)> {
    model.logs().filter(|(_, log)| log.partition.is_some())
}

/// Since when a condition has been unmet, and how. It is `None` if the condition is met.
type Unmet = Option<(Instant, Problem)>;

/// Evaluates conditions that must hold at the end of the settle phase.
struct Conditions<'a> {
    end: &'a EndOfRun,
    model: &'a Model,
    findings: &'a mut Findings,
}

impl Conditions<'_> {
    /// Evaluates a condition that has the usual grace period.
    fn require(&mut self, log: Option<usize>, unmet: Unmet) {
        self.require_within(GRACE_PERIOD, log, unmet);
    }

    /// Counts conditions that were met during the run.
    fn count_met(&mut self, count: u64) {
        for _ in 0..count {
            self.require(None, None);
        }
    }

    /// Evaluates a condition that has this grace period.
    fn require_within(&mut self, grace: Duration, log: Option<usize>, unmet: Unmet) {
        self.require_of(None, grace, log, unmet);
    }

    /// Reports a condition that has been unmet for `grace` in a fully healed cluster. One that is unmet otherwise is not
    /// checked. A cause can explain it through the ISR of `log`, or through `subject`.
    fn require_of(&mut self, subject: Option<Subject>, grace: Duration, log: Option<usize>, unmet: Unmet) {
        let Conditions { end, model, ref mut findings } = *self;
        let Some(started) = end.settle_started else { return };
        let Some((since, problem)) = unmet else { return findings.count_comparison(1) };
        let waited = end.at - since.max(started);
        if !model.is_healed() {
            findings.not_checked = Some("the cluster was never fully healed");
        } else if waited < grace || !end.is_final() {
            findings.not_checked = Some("the run ended while the cluster was still converging");
        } else {
            findings.count_comparison(1);
            let problem = Problem::about(format!("{} s after all faults healed", waited.as_secs()), problem);
            let begins = ContributingEvent::at(end.event, started, "the settle phase begins".to_owned());
            let scopes = log.map(Subject::Isr).into_iter().chain(subject).map(Subject::whole);
            findings.anomaly(
                ObservedAnomaly::new(AnomalyKind::Stalled, scopes, problem)
                    .in_log(log)
                    .with_evidence([begins]),
            );
        }
    }
}
