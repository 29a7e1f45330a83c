//! Checks of the migration from ZooKeeper to KRaft (KIP-866).
//!
//! | file | checks |
//! |---|---|
//! | `copy.rs` | `migration-copy-complete` |
//! | `dual_write.rs` | `migration-writes-ordered` |
//! | `driver.rs` | `migration-driver-works` |

mod copy;
mod driver;
mod dual_write;
#[cfg(test)]
mod tests;

pub use copy::CopyComplete;
pub use driver::DriverWorks;
pub use dual_write::WritesOrdered;

use plan::trace::TraceEvent;
use state::{CheckerConfig, EndOfRun, Model, ModelStep};

use crate::{Check, Findings, Interest};

/// A check of the KRaft quorum. In a migration it begins again with each quorum that is provisioned, and sees
/// nothing while there is none.
#[derive(Debug, Default)]
pub struct OfQuorum<C> {
    check: C,
    attempt: u32,
}

impl<C: Check + Default> OfQuorum<C> {
    fn current(&mut self, model: &Model) -> Option<&mut C> {
        let migration = model.cluster().migration();
        if self.attempt != migration.attempt() {
            self.check = C::new(model.config());
            self.attempt = migration.attempt();
        }
        if self.attempt == 0 || migration.has_quorum() { Some(&mut self.check) } else { None }
    }
}

impl<C: Check + Default> Check for OfQuorum<C> {
    fn new(config: &CheckerConfig) -> Self {
        OfQuorum { check: C::new(config), attempt: 0 }
    }

    fn interest(&self) -> Interest {
        self.check.interest()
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

    /// A quorum that is lost before it is in charge need not recover.
    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        let is_lost = model.cluster().is_zookeeper_mode() && model.is_kraft_quorum_lost();
        if let Some(check) = self.current(model)
            && !is_lost
        {
            check.finish(end, model, findings);
        }
    }
}
