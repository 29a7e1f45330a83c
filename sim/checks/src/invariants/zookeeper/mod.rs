//! Checks of the ZooKeeper ensemble itself, which know nothing about Kafka.
//!
//! | file | checks |
//! |---|---|
//! | `broadcast.rs` | one leader per epoch; one history, which is synced on a majority and never lost |
//! | `sessions.rs` | the lifetime of ephemeral znodes and of sessions |

mod broadcast;
mod sessions;
#[cfg(test)]
mod tests;

use broker::trace::Observation;
use broker::zookeeper_client::ZooKeeperEvent;
use plan::HostId;
use plan::trace::{EventData, TraceEvent};

pub(crate) use self::broadcast::{CommitDurable, CommitOnQuorum, ElectionSafety, HistoriesAgree};
pub(crate) use self::sessions::{EphemeralsLegal, ExpiryLegal};
use reports::model::HarmSubject;
use state::{Model, ModelStep};

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::{Check, Findings, Interest, Problem};

/// The result of comparing one event with a property. A problem's message follows the name of the server.
pub(crate) enum Comparison {
    Holds,
    Violated(Problem),
    /// Violated, unless a server has lost its disk and, with it, the epochs and transactions it acknowledged.
    Inconsistent(Problem),
    /// As `Inconsistent`, and committed transactions are gone.
    Lost(Problem),
    /// Not compared, for this reason.
    Skipped(&'static str),
}

/// A property of the events of ZooKeeper's servers.
pub(crate) trait Property: Default + Send {
    /// Processes an event of a host. Returns `None` if the property says nothing about it.
    fn compare(&mut self, host: HostId, event: &ZooKeeperEvent, model: &Model) -> Option<Comparison>;
}

/// The check of a [`Property`].
#[derive(Default)]
pub(crate) struct EnsembleCheck<P>(P);

impl<P: Property> Check for EnsembleCheck<P> {
    fn interest(&self) -> Interest {
        Interest::OTHER_NODE
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (EventData::Node(Observation::ZooKeeper(data)), Some(host)) = (&event.data, event.host) else {
            return;
        };
        let by_server = |problem| Problem::by(model.name(host), problem);
        match self.0.compare(host, data, model) {
            None => return,
            Some(Comparison::Skipped(reason)) => return findings.skip(1, reason),
            Some(Comparison::Holds) => {}
            Some(Comparison::Violated(problem)) => {
                findings.report(event, model, None, by_server(problem));
            }
            Some(Comparison::Inconsistent(problem)) => {
                let subject = Subject::Quorum.whole();
                findings.anomaly(ObservedAnomaly::new(
                    AnomalyKind::Incomplete,
                    [subject],
                    by_server(problem),
                ));
            }
            Some(Comparison::Lost(problem)) => {
                let lost =
                    ObservedAnomaly::new(AnomalyKind::Lost, [Subject::Quorum.whole()], by_server(problem));
                findings.anomaly(lost.at(None, 0..0).harming(HarmSubject::Znodes).with_record_count(1));
            }
        }
        findings.count_comparison(1);
    }
}
