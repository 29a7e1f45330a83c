//! Follows the metadata log of a real cluster, and reports it with the events of a simulated controller.

use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use broker::apply_committed;
use broker::config::BrokerConfig;
use broker::defects::DefectSet;
use broker::ids::{LeaderEpoch, LogId, Offset};
use broker::io::Listener;
use broker::log::batches;
use broker::metadata::{MetadataImage, MetadataRecord, RecordError};
use broker::trace::Observation;
use broker::wire::NO_ERROR;
use broker::wire::messages::fetch_request::FetchPartition;
use broker::wire::messages::fetch_response::PartitionData;
use plan::{HostId, Plan};

use super::logs::{client, fetch};
use super::{ConfirmError, Network};
use crate::remote::ClusterClient;

/// The pauses between two fetches from the active controller and from another one.
const ACTIVE_PAUSE: Duration = Duration::from_millis(40);
const STANDBY_PAUSE: Duration = Duration::from_millis(300);

/// The record types whose versions differ only in tagged fields, with these versions and the one that we decode.
const EQUIVALENT_VERSIONS: [(u8, RangeInclusive<u8>, u8); 4] =
    [(0, 3..=4, 3), (3, 1..=2, 2), (5, 0..=2, 2), (17, 0..=3, 2)];

/// What has been read of the log.
#[derive(Default)]
struct LogState {
    image: MetadataImage,
    config: BrokerConfig,
    next: Offset,
    /// The epoch of the last batch.
    epoch: LeaderEpoch,
    events: Vec<(HostId, Observation)>,
    error: Option<RecordError>,
}

/// A reader with a thread for each controller. The threads end when it is dropped.
pub(super) struct MetadataReader(Arc<Mutex<LogState>>);

impl MetadataReader {
    pub fn start(plan: &Plan, network: &Network) -> MetadataReader {
        let state = LogState { config: plan.first_controller_config().clone(), ..LogState::default() };
        let state = Arc::new(Mutex::new(state));
        for host in plan.controllers() {
            let state = Arc::downgrade(&state);
            let controller = client(network.address(host, Listener::Controller));
            std::thread::spawn(move || follow(host, controller, &state));
        }
        MetadataReader(state)
    }

    /// Returns the events since the last call.
    pub fn take_events(&self) -> Result<Vec<(HostId, Observation)>, ConfirmError> {
        let mut state = lock(&self.0);
        match &state.error {
            None => Ok(std::mem::take(&mut state.events)),
            Some(error) => Err(ConfirmError::Environment(format!(
                "failed to read the metadata log: {error}; its release is not supported"
            ))),
        }
    }
}

fn lock(state: &Mutex<LogState>) -> MutexGuard<'_, LogState> {
    state.lock().expect("no thread panics while it has the lock")
}

#[expect(clippy::disallowed_methods, reason = "a real cluster runs in real time")]
fn follow(host: HostId, mut controller: ClusterClient, state: &Weak<Mutex<LogState>>) {
    let mut epoch = 0;
    let mut was_active = false;
    while let Some(state) = state.upgrade() {
        let position = lock(&state).position(epoch);
        if let Some(response) = fetch(&mut controller, &LogId::metadata(), position, 500) {
            let mut state = lock(&state);
            let active = response.error_code == NO_ERROR;
            if std::mem::replace(&mut was_active, active) != active {
                state.events.push((host, Observation::ControllerActive { epoch, active }));
            }
            epoch = epoch.max(response.current_leader.leader_epoch);
            if active && let Err(error) = state.apply(host, response) {
                state.error = Some(error);
            }
        }
        drop(state);
        std::thread::sleep(if was_active { ACTIVE_PAUSE } else { STANDBY_PAUSE });
    }
}

impl LogState {
    fn position(&self, leader_epoch: LeaderEpoch) -> FetchPartition {
        FetchPartition::default()
            .with_current_leader_epoch(leader_epoch.max(self.epoch))
            .with_fetch_offset(self.next)
            .with_last_fetched_epoch(self.epoch)
    }

    /// Applies the batches that are new and committed.
    fn apply(&mut self, host: HostId, response: PartitionData) -> Result<(), RecordError> {
        for batch in batches(response.records.unwrap_or_default()).map_while(Result::ok) {
            let end = batch.header.next_offset();
            if end <= self.next || end > response.high_watermark {
                continue;
            }
            self.next = end;
            self.epoch = batch.header.leader_epoch;
            if batch.header.is_control() {
                continue;
            }
            for entry in batch.records().map_while(Result::ok) {
                let Some(record) = decode(entry.value.unwrap_or_default())? else { continue };
                let offset = entry.offset;
                let delta = &mut Default::default();
                let event = apply_committed(
                    &mut self.image,
                    offset,
                    &record,
                    delta,
                    &self.config,
                    &DefectSet::none(),
                );
                self.events
                    .extend(event.map(|record| (host, Observation::MetadataCommitted { offset, record })));
            }
        }
        Ok(())
    }
}

/// Decodes a record. Returns `None` for the types that the simulator lacks, none of which changes a leader or an ISR.
fn decode(value: &[u8]) -> Result<Option<MetadataRecord>, RecordError> {
    let mut bytes = value.to_vec();
    if let [_frame, kind, version, ..] = &mut bytes[..]
        && let Some((.., ours)) = EQUIVALENT_VERSIONS
            .iter()
            .find(|(request_kind, versions, _)| request_kind == kind && versions.contains(version))
    {
        *version = *ours;
    }
    match MetadataRecord::decode(bytes.into()) {
        Err(RecordError::UnknownRecord(_)) => Ok(None),
        result => result.map(Some),
    }
}
