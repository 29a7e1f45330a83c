//! Checks of the controller and the brokers in ZooKeeper mode.
//!
//! | file | checks |
//! |---|---|
//! | `fences.rs` | `controller-epochs-fenced`, `control-requests-fenced` |
//! | `partitions.rs` | `partition-writes-legal`, `high-watermark-follows-shrink` |
//! | `deletion.rs` | `topic-deletion-confirmed`, `topic-deletion-completes` |
//! | `duties.rs` | `controller-acts` |
//! | `convergence.rs` | `controller-elected`, `broker-views-converge` |

mod convergence;
mod deletion;
mod duties;
mod fences;
mod partitions;
#[cfg(test)]
mod shared_checks;
#[cfg(test)]
pub(crate) mod tests;

pub use convergence::{BrokerViews, Converges, OneController};
pub use deletion::{DeletionConfirmed, DeletionsComplete};
pub use duties::ControllerActs;
pub use fences::{ControlRequestsFenced, ControllerEpochsFenced};
pub use partitions::{HighWatermarkFollowsShrink, PartitionWritesLegal};

use broker::trace::Observation;
use broker::zookeeper_client::Zxid;
use broker::zookeeper_controller::{ZkModeEvent, ZnodeWrite};
use plan::trace::{EventData, TraceEvent};
use state::{CheckerConfig, Model, ModelStep};

use crate::{Check, Findings, Interest};

/// A check that sees events for as long as the cluster uses ZooKeeper, and costs nothing in other runs.
#[derive(Debug, Default)]
pub struct WithZooKeeper<C>(Option<C>);

impl<C> WithZooKeeper<C> {
    fn current(&mut self, model: &Model) -> Option<&mut C> {
        if model.uses_zookeeper() { self.0.as_mut() } else { None }
    }
}

impl<C: Check + Default> Check for WithZooKeeper<C> {
    fn new(config: &CheckerConfig) -> Self {
        WithZooKeeper(if config.is_zookeeper_mode() { Some(C::new(config)) } else { None })
    }

    fn interest(&self) -> Interest {
        self.0.as_ref().map_or(Interest::NOTHING, C::interest)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        if let Some(check) = self.current(model) {
            check.observe(event, step, model, findings);
        }
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        if let Some(check) = self.current(model) {
            check.tick(event, model, findings);
        }
    }
}

/// A check of the ZooKeeper controller. While a KRaft controller has taken over, it follows the znodes and the
/// brokers for a rollback, and reports nothing.
#[derive(Debug, Default)]
pub struct OfZkController<C>(C);

impl<C: Check + Default> Check for OfZkController<C> {
    fn interest(&self) -> Interest {
        self.0.interest()
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        if model.controllers().any(|host| Some(host) == event.host) {
            return;
        }
        if model.cluster().migration().is_claimed() {
            self.0.observe(event, step, model, &mut Findings::default());
        } else {
            self.0.observe(event, step, model, findings);
        }
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        if !model.cluster().migration().is_claimed() {
            self.0.tick(event, model, findings);
        }
    }
}

fn zk_mode_event(event: &TraceEvent) -> Option<&ZkModeEvent> {
    match &event.data {
        EventData::Node(Observation::ZkMode(event)) => Some(event),
        _ => None,
    }
}

/// Selects the first report of the first write of each transaction. Every server reports it, and again after a restart.
#[derive(Debug, Default)]
pub(crate) struct Writes {
    last: Zxid,
}

impl Writes {
    pub fn first_report<'a>(&mut self, event: &'a TraceEvent) -> Option<&'a ZnodeWrite> {
        let ZkModeEvent::Committed { zxid, write } = zk_mode_event(event)? else { return None };
        let is_first = *zxid > self.last;
        self.last = self.last.max(*zxid);
        if is_first { Some(write) } else { None }
    }
}
