//! Checks of the controller and the brokers in ZooKeeper mode.
//!
//! | file | checks |
//! |---|---|
//! | `fences.rs` | `controller-epochs-fenced`, `control-requests-fenced` |
//! | `partitions.rs` | `partition-writes-legal`, `high-watermark-follows-shrink` |
//! | `deletion.rs` | `topic-deletion-confirmed`, `topic-deletion-completes` |
//! | `convergence.rs` | `controller-elected`, `broker-views-converge` |

mod convergence;
mod deletion;
mod fences;
mod partitions;
#[cfg(test)]
mod tests;

pub use convergence::{BrokerViews, Converges, OneController};
pub use deletion::{DeletionConfirmed, DeletionsComplete};
pub use fences::{ControlRequestsFenced, ControllerEpochsFenced};
pub use partitions::{HighWatermarkFollowsShrink, PartitionWritesLegal};

use broker::trace::Observation;
use broker::zk::{ZkModeEvent, ZnodeWrite};
use broker::zookeeper::Zxid;
use engine::trace::{EventData, TraceEvent};

use crate::{Check, CheckerConfig, Findings, Interest, Model, Step};

/// A check that sees events only while the cluster is in ZooKeeper mode, and costs nothing in other runs.
#[derive(Debug, Default)]
pub struct InZooKeeperMode<C>(Option<C>);

impl<C: Check + Default> Check for InZooKeeperMode<C> {
    fn new(config: &CheckerConfig) -> Self {
        InZooKeeperMode(config.is_zookeeper_mode().then(|| C::new(config)))
    }

    fn interest(&self) -> Interest {
        self.0.as_ref().map_or(Interest::NOTHING, C::interest)
    }

    fn observe(&mut self, event: &TraceEvent, step: &Step, model: &Model, findings: &mut Findings) {
        if let Some(check) = self.0.as_mut().filter(|_| model.cluster().is_zookeeper_mode()) {
            check.observe(event, step, model, findings);
        }
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        if let Some(check) = self.0.as_mut().filter(|_| model.cluster().is_zookeeper_mode()) {
            check.tick(event, model, findings);
        }
    }
}

fn zk_mode_event(event: &TraceEvent) -> Option<&ZkModeEvent> {
    match &event.data {
        EventData::Node(Observation::ZkMode(event)) => Some(event),
        _ => None,
    }
}

/// Selects the first report of each committed write. Every server reports it, and again after a restart.
#[derive(Debug, Default)]
struct Writes {
    last: Zxid,
}

impl Writes {
    fn first_report<'a>(&mut self, event: &'a TraceEvent) -> Option<&'a ZnodeWrite> {
        let ZkModeEvent::Committed { zxid, write } = zk_mode_event(event)? else { return None };
        let is_first = *zxid > self.last;
        self.last = self.last.max(*zxid);
        is_first.then_some(write)
    }
}
