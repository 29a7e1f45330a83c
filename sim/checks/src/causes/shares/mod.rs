//! Causes in share groups (KIP-932).
//!
//! | file | contents |
//! |---|---|
//! | `stored_state.rs` | state that was never stored, was lost or is stale, and offsets that are reused |
//! | `discards.rs` | records that reach the delivery limit, and dead letters that are dropped |
//! | `blocked.rs` | members that exit, and groups that cannot make progress |

mod blocked;
mod discards;
mod stored_state;

use broker::trace::Observation;
use plan::history::HistoryEvent;
use plan::trace::EventData;

use super::cause::{Cause, ShareCause};
use super::taint::TaintId;
use super::{Observed, Taint, Taints};
use crate::anomaly::{Reader, Subject};
use state::{Model, ShareKey};

/// The offsets of a share-partition that its group does not get.
fn reads((group, log): &ShareKey) -> Subject {
    Subject::Reads(*log, Reader::Group(group.clone()))
}

#[derive(Debug, Default)]
pub(super) struct Shares {
    state: stored_state::StoredState,
    discards: discards::Discards,
}

impl Shares {
    /// Processes an event that has discarded committed records for the cause `branch`.
    pub(super) fn on_fork(&mut self, branch: TaintId, observed: Observed<'_>, taints: &mut Taints) {
        self.state.on_fork(taints.get(branch).clone(), observed, taints);
    }

    /// Processes an event of a share-partition or of a member.
    pub(super) fn observe(&mut self, observed: Observed<'_>, taints: &mut Taints) {
        let Observed { event, model, .. } = observed;
        match (&event.data, event.host) {
            (EventData::Node(Observation::Share(share)), Some(broker)) => {
                let Some((key, partition)) = model.share_partition(share) else { return };
                self.state.observe((&key, partition), (broker, &share.change), observed, taints);
                self.discards.observe(&key, &share.change, observed);
            }
            (EventData::Client(HistoryEvent::Share(data)), Some(member)) => {
                self.discards.observe_member(member, data, model)
            }
            _ => {}
        }
    }

    /// Records the causes that depend on how the run ends.
    pub(super) fn finish(&self, model: &Model, taints: &mut Taints) {
        self.discards.finish(model, taints);
        let is_uncommitted =
            |id| model.config().share_groups.get(id).is_some_and(|group| !group.is_read_committed());
        for key in model.shares().partitions.keys().filter(|(id, _)| is_uncommitted(id)) {
            taints.add(Taint::new(Cause::ShareGroup(ShareCause::ReadUncommitted), reads(key).whole(), 0));
        }
    }
}
