//! Measures the periods in which no controller could change the metadata.

use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use reports::model::ControllerOutage;
use state::Model;

use crate::notices::brokers::quorum_without_majority;

/// The shortest outage that is listed. A KRaft quorum usually replaces its leader sooner.
const MIN_OUTAGE: Duration = Duration::from_secs(5);

/// The outages so far, in order of time.
#[derive(Debug, Default)]
pub struct ControllerMeter {
    /// The last KRaft controller that became active, until it resigns or stops.
    kraft: Option<HostId>,
    /// The same for ZooKeeper mode. During a migration, both are active, and one of them has the valid metadata.
    zookeeper: Option<HostId>,
    has_had_controller: bool,
    current: Option<ControllerOutage>,
    outages: Vec<ControllerOutage>,
}

impl ControllerMeter {
    /// Processes one event.
    pub fn observe(&mut self, event: &TraceEvent, model: &Model) {
        match &event.data {
            EventData::Node(Observation::ControllerActive { active: true, .. }) => {
                if event.host.is_some_and(|host| model.cluster().is_zookeeper_broker(host)) {
                    self.zookeeper = event.host;
                } else {
                    self.kraft = event.host;
                }
                self.has_had_controller = true;
            }
            EventData::World(WorldEvent::Stopped { kind: StopKind::End }) => return,
            EventData::Node(Observation::ControllerActive { .. })
            | EventData::World(WorldEvent::Stopped { .. }) => {
                self.kraft.take_if(|host| Some(*host) == event.host);
                self.zookeeper.take_if(|host| Some(*host) == event.host);
            }
            // The commit of the copied metadata hands the cluster over to the quorum.
            EventData::Node(Observation::MetadataCommitted { .. }) if model.cluster().migrates() => {}
            EventData::World(WorldEvent::Started { .. } | WorldEvent::Paused | WorldEvent::Resumed) => {}
            _ => return,
        }
        if !self.has_had_controller {
            return;
        }
        let lacks_majority = quorum_without_majority(model).is_some();
        let active = if model.cluster().is_zookeeper_mode() { self.zookeeper } else { self.kraft };
        if lacks_majority || !active.is_some_and(|host| model.is_running(host)) {
            let outage =
                self.current.get_or_insert(ControllerOutage { from_us: event.at.0, ..Default::default() });
            outage.lacked_majority |= lacks_majority;
        } else {
            self.end_outage(event.at);
        }
    }

    fn end_outage(&mut self, now: Instant) {
        if let Some(outage) = self.current.take().filter(|outage| now - Instant(outage.from_us) >= MIN_OUTAGE)
        {
            self.outages.push(ControllerOutage { to_us: now.0, ..outage });
        }
    }

    /// Ends the run, and returns the outages.
    pub fn finish(mut self, now: Instant) -> Vec<ControllerOutage> {
        self.end_outage(now);
        self.outages
    }
}
