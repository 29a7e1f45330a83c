//! Which producer a transaction in a log belongs to.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use broker::io::ConnectionId;
use broker::time::Instant;
use broker::trace::{Observation, TransactionState};
use plan::HostId;
use plan::trace::{EventData, TraceEvent, WorldEvent};

use super::{LogModel, Model};
use crate::ProducerSpec;

/// An InitProducerId request of a planned producer.
#[derive(Debug, Clone)]
pub struct InitRequest {
    /// The id that it initialises.
    pub transactional_id: Arc<str>,
    /// The producer that sent it.
    pub sender: HostId,
    /// When it was sent.
    pub sent_at: Instant,
    /// Whether it names the producer's current epoch (KIP-360).
    pub is_bump: bool,
}

/// Who has asked for, and who has got, each producer id and epoch.
#[derive(Debug, Clone, Default)]
pub(super) struct TransactionOwners {
    /// The `transactional.id` of each producer id that a coordinator has assigned.
    ids: VecMap<ProducerId, Arc<str>>,
    /// The last request on each connection of each broker.
    requests: VecMap<(HostId, ConnectionId), InitRequest>,
    /// The producer for which a broker has appended an epoch that is not committed yet.
    appended: VecMap<(HostId, (ProducerId, ProducerEpoch)), HostId>,
    /// The committed epochs of each producer id, oldest first, each with its coordinator epoch and its producer.
    granted: VecMap<ProducerId, Vec<(ProducerEpoch, LeaderEpoch, HostId)>>,
}

impl Model {
    pub(super) fn track_transaction_owners(&mut self, event: &TraceEvent) {
        let (Some(host), owners) = (event.host, &mut self.transaction_owners) else { return };
        match event.data {
            EventData::World(WorldEvent::InitProducerIdArrived {
                ref transactional_id,
                broker,
                connection,
                sent_at,
                is_bump,
            }) => {
                let mut producers =
                    self.config.producers_with_id(transactional_id).map(|producer| producer.host);
                owners.requests.remove(&(broker, connection));
                if let Some(sender) = producers.find(|thread| self.config.process_of(*thread) == host) {
                    let transactional_id = transactional_id.clone();
                    let request = InitRequest { transactional_id, sender, sent_at, is_bump };
                    owners.requests.insert((broker, connection), request);
                }
            }
            EventData::Node(Observation::ProducerInitialized { connection, producer, is_abort: false }) => {
                if let Some(request) = owners.requests.get(&(host, connection)) {
                    owners.appended.insert((host, producer), request.sender);
                }
            }
            EventData::Node(Observation::TransactionChanged {
                ref transactional_id,
                producer_id,
                producer_epoch,
                coordinator_epoch,
                state,
                ..
            }) => {
                owners.ids.entry(producer_id).or_insert_with(|| transactional_id.clone());
                let granted = owners.granted.entry(producer_id).or_default();
                // A later coordinator can have lost committed epochs.
                granted.retain(|(epoch, by, _)| *epoch <= producer_epoch || *by > coordinator_epoch);
                let sender = owners.appended.remove(&(host, (producer_id, producer_epoch)));
                if let (Some(sender), TransactionState::Empty) = (sender, state) {
                    granted.push((producer_epoch, coordinator_epoch, sender));
                }
            }
            _ => {}
        }
    }

    /// Returns the last InitProducerId request on a connection of a broker.
    pub fn init_request(&self, broker: HostId, connection: ConnectionId) -> Option<&InitRequest> {
        self.transaction_owners.requests.get(&(broker, connection))
    }

    /// Returns whether a request is from the current process of its sender, and no newer one has arrived.
    pub fn is_awaited(&self, request: &InitRequest) -> bool {
        let mut requests = self.transaction_owners.requests.values();
        request.sent_at >= self.client(request.sender).started_at
            && requests.all(|other| other.sender != request.sender || other.sent_at <= request.sent_at)
    }

    /// Returns the producer that has last initialised a producer id up to this epoch.
    pub fn epoch_owner(&self, producer: (ProducerId, ProducerEpoch)) -> Option<HostId> {
        let (id, epoch) = producer;
        let granted = self.transaction_owners.granted.get(&id)?;
        granted.iter().rfind(|(first, ..)| *first <= epoch).map(|(.., owner)| *owner)
    }

    /// Returns the producer of the transaction that has the committed record at this offset. Of several producers with
    /// one `transactional.id`, it returns the first.
    pub fn transaction_owner(&self, log: &LogModel, offset: Offset) -> Option<&ProducerSpec> {
        let id = self.transaction_owners.ids.get(&log.batch_at(&log.committed, offset)?.producer_id)?;
        self.config.producers_with_id(id).find(|producer| producer.topic == *log.id.partition.topic)
    }
}
