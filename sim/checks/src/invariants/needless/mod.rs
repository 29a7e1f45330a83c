//! Checks that the cluster has a reason to remove someone. They apply before the first fault, and once the faults are
//! long enough ago.
//!
//! | file | check |
//! |---|---|
//! | `replicas.rs` | `isr-stable` |
//! | `members.rs` | `members-kept` |

mod members;
mod replicas;

pub use members::MembersKept;
pub use replicas::IsrStable;

use broker::SHUTTING_DOWN;
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use state::{CheckerConfig, Model};

use crate::Interest;

/// Returns whether only a fault can make a request late: the network is reliable, and no host runs in real time.
pub fn has_reliable_hosts(config: &CheckerConfig) -> bool {
    config.has_reliable_network() && !config.has_external_clients
}

/// When a fault last began or ended, or a host last began to shut down, stopped, started again or was paused.
#[derive(Debug, Default)]
struct LastFault(Option<Instant>);

impl LastFault {
    const INTEREST: Interest = Interest::FAULT.and(Interest::HOST_STATE).and(Interest::OTHER_NODE);

    fn observe(&mut self, event: &TraceEvent) {
        match &event.data {
            EventData::World(
                WorldEvent::Started { incarnation: 0 } | WorldEvent::Stopped { kind: StopKind::End },
            ) => {}
            // Only the first step of a rolling restart is the event of a fault.
            EventData::World(_) | EventData::Node(Observation::BrokerState { state: SHUTTING_DOWN }) => {
                self.0 = Some(event.at)
            }
            _ => {}
        }
    }

    /// Returns whether there has been no fault at all, or none from `before` ahead of `at` until now.
    fn is_over(&self, before: Duration, at: Instant, model: &Model) -> bool {
        let is_over = |last: Instant| {
            model.is_healed() && model.fault_free_since().is_some_and(|since| since.max(last) + before < at)
        };
        has_reliable_hosts(model.config()) && self.0.is_none_or(is_over)
    }
}
