//! What must come true once everything is healed: one check for each promise of liveness. The overall one is
//! [`Liveness`]; these name what exactly did not come. A run that never got to its settle phase is not judged, and a
//! settle phase that was over before [`PATIENCE`] accuses nobody: it only shows what did come true.
//!
//! | file | checks |
//! |---|---|
//! | `clients.rs` | `writes-resolve`, `groups-converge` |
//! | `overall.rs` | `liveness` |
//! | `partitions.rs` | `brokers-unfenced`, `isr-proposals-resolve`, `replicas-converge`, `reassignment-completes`, `isr-full` |
//! | `quorum.rs` | `metadata-converges`, `quorum-leader-elected`, `quorum-progress`, `voter-changes-complete`, `prospective-leaves` |

mod clients;
mod overall;
mod partitions;
mod quorum;

pub use clients::{GroupsConverge, WritesResolve};
pub use overall::Liveness;
pub use partitions::{
    BrokersUnfenced, IsrFull, IsrProposalsResolve, ReassignmentCompletes, ReplicasConverge,
};
pub use quorum::{
    MetadataConverges, ProspectiveLeaves, QuorumLeaderElected, QuorumProgress, VoterChangesComplete,
};

use broker::collections::sort_by_key;
use broker::ids::NodeId;
use broker::time::{Duration, Instant};
use engine::plan::HostId;

use super::model::LogModel;
use super::{EndOfRun, EvidenceStep, Findings, Model, Violation};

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

/// Says what did not come true in time.
fn judge(looked: impl IntoIterator<Item = Looked>, end: &EndOfRun, model: &Model, found: &mut Findings) {
    let Some(started) = end.settle_started else { return };
    for Looked { log, wrong } in looked {
        found.examined += 1;
        let Some((since, what)) = wrong else {
            found.evaluations += 1;
            continue;
        };
        let waited = end.at - since.max(started);
        if waited < PATIENCE {
            continue;
        }
        found.evaluations += 1;
        let seconds = waited.as_secs();
        found.violation(since_heal(end, started, model, log, format!("{seconds} s"), &what));
    }
}

/// This is still wrong `waited` after the settle phase has begun.
fn since_heal(
    end: &EndOfRun,
    started: Instant,
    model: &Model,
    log: Option<usize>,
    waited: String,
    what: &str,
) -> Violation {
    let summary = format!("{waited} after everything was healed: {what}");
    let mut violation = Violation::seen_at_end(end, model, log, summary);
    let begins = EvidenceStep::new(end.event, started, None, "the settle phase begins".to_owned());
    violation.steps.push(begins);
    sort_by_key(&mut violation.steps, |step| step.at);
    violation
}
