//! Checks of the fences against stale controllers and stale requests.

use broker::collections::VecMap;
use broker::ids::{BrokerEpoch, TopicPartition};
use broker::trace::Observation;
use broker::zookeeper_controller::{ZkModeEvent, ZnodeWrite};
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::{Model, ModelStep};
use thiserror::Error;

use super::{Writes, zk_mode_event};
use crate::{Check, Findings, Interest};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum FencingViolation {
    #[error("{second} won controller epoch {epoch}, which {first} had already won")]
    EpochWonTwice { second: String, epoch: i32, first: String },
    #[error(
        "{partition}: the state was written in controller epoch {writer_epoch}, expected the current epoch \
         {current}"
    )]
    StaleWrite { partition: TopicPartition, writer_epoch: i32, current: i32 },
    #[error(
        "{host} applied {api} with controller epoch {controller_epoch} and broker epoch {broker_epoch}, \
         expected at least {min_controller_epoch} and {min_broker_epoch}"
    )]
    StaleRequest {
        host: String,
        api: String,
        controller_epoch: i32,
        broker_epoch: BrokerEpoch,
        min_controller_epoch: i32,
        min_broker_epoch: BrokerEpoch,
    },
}

/// Checks that at most one broker wins each controller epoch, and that ZooKeeper applies no partition state of
/// a controller once a later epoch exists. Several brokers may believe that they are the controller. Source:
/// KAFKA-6082.
#[derive(Debug, Default)]
pub struct ControllerEpochsFenced {
    writes: Writes,
    /// The value of `/controller_epoch`.
    epoch: i32,
    winners: VecMap<i32, HostId>,
}

impl Check for ControllerEpochsFenced {
    fn interest(&self) -> Interest {
        Interest::CONTROLLER.and(Interest::OTHER_NODE)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(host) = event.host else { return };
        let (log, problem) = match (&event.data, self.writes.first_report(event)) {
            (EventData::Node(Observation::ControllerActive { epoch, active: true }), _) => {
                let twice = |first| {
                    let first = model.name(first);
                    let second = model.name(host);
                    FencingViolation::EpochWonTwice { second, epoch: *epoch, first }
                };
                (None, self.winners.insert(*epoch, host).map(twice))
            }
            (_, Some(ZnodeWrite::ControllerEpoch(epoch))) => return self.epoch = *epoch,
            (_, Some(ZnodeWrite::State { partition, state, .. })) => {
                let writer = state.controller_epoch;
                let current = self.epoch;
                let stale = || FencingViolation::StaleWrite {
                    partition: partition.clone(),
                    writer_epoch: writer,
                    current,
                };
                (model.log_of(partition), (writer != current).then(stale))
            }
            _ => return,
        };
        findings.compared(event, model, log, problem);
    }
}

/// Checks that within one process a broker applies no request from a controller epoch below one that it has
/// applied, and none that is addressed to an earlier registration. Source: KIP-380.
#[derive(Debug, Default)]
pub struct ControlRequestsFenced {
    /// The highest controller epoch that each process has applied, and its broker epochs: that in ZooKeeper, and
    /// that in the quorum if it is migrating.
    epochs: VecMap<HostId, (i32, [BrokerEpoch; 2])>,
}

impl Check for ControlRequestsFenced {
    fn interest(&self) -> Interest {
        Interest::OTHER_NODE.and(Interest::STOPPED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(host) = event.host else { return };
        match zk_mode_event(event) {
            None if matches!(event.data, EventData::World(_)) => _ = self.epochs.remove(&host),
            Some(ZkModeEvent::Registered { broker_epoch }) => {
                self.epochs.entry(host).or_default().1[0] = *broker_epoch
            }
            Some(ZkModeEvent::RegisteredWithQuorum { broker_epoch }) => {
                self.epochs.entry(host).or_default().1[1] = *broker_epoch
            }
            Some(ZkModeEvent::ControlRequest {
                api,
                is_kraft,
                controller_epoch,
                broker_epoch,
                error: None,
                ..
            }) => {
                let (highest, broker_epochs) = self.epochs.entry(host).or_default();
                let registered = &broker_epochs[usize::from(*is_kraft)];
                findings.count_comparison(1);
                if controller_epoch < highest || broker_epoch < registered {
                    let problem = FencingViolation::StaleRequest {
                        host: model.name(host),
                        api: api.to_string(),
                        controller_epoch: *controller_epoch,
                        broker_epoch: *broker_epoch,
                        min_controller_epoch: *highest,
                        min_broker_epoch: *registered,
                    };
                    findings.report(event, model, None, problem);
                }
                *highest = *controller_epoch.max(highest);
            }
            _ => {}
        }
    }
}
