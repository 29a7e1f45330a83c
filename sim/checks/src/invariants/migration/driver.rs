//! `migration-driver-works`: the migration driver fails only as Kafka's does, and otherwise keeps writing.

use broker::collections::VecMap;
use broker::ids::LeaderEpoch;
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use broker::zookeeper_client::ZooKeeperEvent;
use broker::zookeeper_controller::migration::{DriverState, Failure, MigrationEvent};
use broker::zookeeper_controller::{ZkModeEvent, ZnodeWrite};
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use reports::model::HarmSubject;
use state::cluster::MigrationBreakdown;
use state::{Model, ModelStep};
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::invariants::zk_mode::Writes;
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum DriverViolation {
    #[error(
        "the migration driver of {host} stopped: {failure}; expected to learn the version by an \
         unconditional write after its takeover"
    )]
    ConflictBeforeFirstWrite { host: String, failure: Failure },
    #[error(
        "the migration driver of {host} stopped: {failure}; expected no conflict, because it wrote last and \
         did not lose its connection"
    )]
    ConflictAsLastWriter { host: String, failure: Failure },
    #[error("the migration driver of {host} stopped: {failure}; expected to keep /controller")]
    Replaced { host: String, failure: Failure },
    #[error("the migration broke down ({breakdown:?}), which no fault explains")]
    BrokeDown { breakdown: MigrationBreakdown },
    #[error(
        "the migration driver has written nothing for {} s although changes wait, expected a write within \
         {} s",
        waited.as_secs(),
        bound.as_secs()
    )]
    NoProgress { waited: Duration, bound: Duration },
}

/// The time for a driver to make its next write, beyond a ZooKeeper session timeout. Source: ours.
const SLACK: Duration = Duration::from_secs(20);

/// Checks that the migration does not break down, and that the driver makes progress while changes wait for it and
/// nothing is disturbed (`ZkWriteBehindLag`).
///
/// A version conflict on `/migration` stops the driver, as in Kafka. It is accepted only after the driver's own
/// first write, and only if it has lost its connection since, or a former driver has written last. Source: KIP-866,
/// KAFKA-16171, KAFKA-16667.
#[derive(Debug, Default)]
pub struct DriverWorks {
    writes: Writes,
    terms: VecMap<HostId, DriverTerm>,
    /// The quorum epoch of the controller that last wrote `/migration`.
    last_writer: Option<LeaderEpoch>,
    /// The last time that a driver wrote, or could not be expected to.
    progressed_at: Instant,
    is_reported: bool,
}

/// What is known of the driver of one controller since it became active.
#[derive(Debug, Default)]
struct DriverTerm {
    epoch: LeaderEpoch,
    has_written: bool,
    was_disconnected: bool,
    has_failed: bool,
}

impl DriverWorks {
    fn on_write(&mut self, write: &ZnodeWrite) {
        let ZnodeWrite::Migration(progress) = write else { return };
        self.last_writer = progress.map(|progress| progress.kraft_controller_epoch);
        for term in self.terms.values_mut().filter(|term| Some(term.epoch) == self.last_writer) {
            term.has_written = true;
        }
    }

    /// Returns why a driver should not have failed, unless Kafka's would have failed too.
    fn on_failure(&mut self, host: HostId, failure: Failure, model: &Model) -> Option<DriverViolation> {
        let is_deposed = model.cluster().kraft_controller() != Some(host);
        let term = self.terms.get_mut(&host)?;
        term.has_failed = true;
        if is_deposed {
            return None;
        }
        match failure {
            Failure::VersionConflict if !term.has_written => {
                Some(DriverViolation::ConflictBeforeFirstWrite { host: model.name(host), failure })
            }
            Failure::VersionConflict => {
                if !term.was_disconnected && self.last_writer == Some(term.epoch) {
                    Some(DriverViolation::ConflictAsLastWriter { host: model.name(host), failure })
                } else {
                    None
                }
            }
            Failure::Replaced => model
                .znode_fault()
                .is_none()
                .then(|| DriverViolation::Replaced { host: model.name(host), failure }),
            // Unless the migration has broken down, the driver has read `/migration` from a server that lags.
            Failure::CopyNotRecorded => None,
        }
    }

    fn on_driver_event(
        &mut self,
        host: HostId,
        event: &MigrationEvent,
        model: &Model,
    ) -> Option<DriverViolation> {
        self.progressed_at = model.now();
        match event {
            MigrationEvent::State(DriverState::WaitForControllerQuorum) => {
                let epoch = model.quorum_state(host).map_or(-1, |state| state.epoch);
                self.terms.insert(host, DriverTerm { epoch, ..DriverTerm::default() });
            }
            // What it wrote before was the creation of `/migration`.
            MigrationEvent::Claimed { .. } => self.terms.get_mut(&host)?.has_written = false,
            MigrationEvent::Failed(failure) => return self.on_failure(host, *failure, model),
            _ => {}
        }
        None
    }
}

impl Check for DriverWorks {
    fn interest(&self) -> Interest {
        Interest::OTHER_NODE.and(Interest::METADATA).and(Interest::TICK)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (EventData::Node(observation), Some(host)) = (&event.data, event.host) else { return };
        if let Some(breakdown) = model.cluster().migration().breakdown() {
            let problem = DriverViolation::BrokeDown { breakdown };
            let lost =
                ObservedAnomaly::new(AnomalyKind::Lost, [Subject::Quorum.whole()], problem).at(None, 0..0);
            findings.count_comparison(1);
            return findings.anomaly(lost.harming(HarmSubject::Migration).with_record_count(1));
        }
        if let Some(write) = self.writes.first_report(event) {
            self.on_write(write);
        }
        match observation {
            Observation::ZooKeeper(ZooKeeperEvent::Disconnected { .. }) => {
                if let Some(term) = self.terms.get_mut(&host) {
                    term.was_disconnected = true;
                }
            }
            Observation::ZkMode(ZkModeEvent::Migration(data)) => {
                findings.compared(event, model, None, self.on_driver_event(host, data, model));
            }
            _ => {}
        }
    }

    fn tick(&mut self, event: &TraceEvent, model: &Model, findings: &mut Findings) {
        let migration = model.cluster().migration();
        let term = model.cluster().kraft_controller().and_then(|host| self.terms.get(&host));
        let has_pending_writes = model.is_dual_writing()
            && (migration.is_zookeeper_behind() || model.write_behind_since().is_some());
        let is_driver_running = term.is_some_and(|term| !term.has_failed);
        let is_due = has_pending_writes && is_driver_running && model.has_zookeeper_quorum();
        let undisturbed = if is_due { model.fault_free_since() } else { None };
        let Some(undisturbed) = undisturbed else {
            return self.progressed_at = event.at;
        };
        let waited = event.at - self.progressed_at.max(undisturbed);
        let bound = model.config().broker_session_timeout + SLACK;
        if waited > bound && !std::mem::replace(&mut self.is_reported, true) {
            let problem = DriverViolation::NoProgress { waited, bound };
            findings.report(event, model, None, problem);
        }
    }
}
