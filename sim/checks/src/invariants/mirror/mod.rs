//! The checks across clusters. They run at the end, on the [`SiteModel`] in [`EndOfRun::sites`]. Source: KIP-382, KIP-545.
//!
//! | file | checks |
//! |---|---|
//! | `tasks.rs` | `mirror-tasks` |
//! | `offsets.rs` | `mirror-offset-syncs`, `mirror-translation` |
//! | `configs.rs` | `mirror-topic-configs` |

mod configs;
#[cfg(test)]
pub(crate) mod fixture;
mod offsets;
mod tasks;
#[cfg(test)]
mod tests;

use std::ops::Range;

use broker::time::Instant;
use state::sites::{Flow, FlowPartition, Pass};

pub use configs::TopicConfigs;
pub use offsets::{OffsetSyncs, Translation};
pub use tasks::SourceTasks;

use state::sites::{CopiedPartition, SiteModel};
use state::{ContributingEvent, EndOfRun, Model};

use crate::anomaly::{AnomalyKind, ObservedAnomaly};
use crate::{Check, Findings, Interest, Problem};

/// A property of several clusters.
pub trait SiteCheck: Send {
    /// Evaluates the property for the whole run.
    fn check(sites: &SiteModel, findings: &mut Findings);
}

impl<C: SiteCheck> Check for C {
    fn interest(&self) -> Interest {
        Interest::NOTHING
    }

    fn finish(&mut self, end: &EndOfRun, _: &Model, findings: &mut Findings) {
        if let Some(sites) = &end.sites {
            C::check(sites, findings);
        }
    }
}

/// Returns an anomaly of a flow at this time, which no cause can explain. `problem` follows the flow's name.
fn violation(sites: &SiteModel, flow: &Flow, at: Instant, problem: impl Into<Problem>) -> ObservedAnomaly {
    let event = sites.event_at(at);
    let problem = Problem::by(&flow.name, problem);
    let evidence = ContributingEvent::at(event, at, problem.to_string());
    ObservedAnomaly::new(AnomalyKind::Conflict, [], problem).occurred_at(event).with_evidence([evidence])
}

/// One source partition of a flow.
#[derive(Clone, Copy)]
struct Mirrored<'a> {
    sites: &'a SiteModel,
    flow: &'a Flow,
    copied: &'a CopiedPartition,
    history: &'a FlowPartition,
}

impl<'a> Mirrored<'a> {
    /// Returns each partition that a flow has started to copy.
    fn all(sites: &'a SiteModel) -> impl Iterator<Item = Mirrored<'a>> {
        sites.mirrored().map(move |(_, copied, flow, history)| Mirrored { sites, flow, copied, history })
    }

    fn violation(self, at: Instant, problem: impl Into<Problem>) -> ObservedAnomaly {
        violation(self.sites, self.flow, at, problem)
    }

    /// Returns whether the task with this pass was the only one of the partition in a period, and was not reset.
    fn ran_alone(self, pass: usize, period: Range<Instant>) -> bool {
        let stop = |pass: &Pass| pass.stopped_at.unwrap_or(Instant::NEVER);
        let (earlier, later) = self.history.passes.split_at(pass);
        earlier.iter().all(|other| stop(other) <= period.start)
            && stop(&later[0]) >= period.end
            && later[1..].iter().all(|other| {
                other.began.at > period.end || other.began.at < period.start && other.host == later[0].host
            })
    }
}
