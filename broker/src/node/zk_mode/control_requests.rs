//! The requests that a broker receives from the controller. LeaderAndIsr sets the roles of its replicas, and
//! UpdateMetadata what it tells clients, so the two can disagree.

use std::collections::VecDeque;

use rand_chacha::ChaCha8Rng;

use super::metadata_cache;
use crate::config::Delay;
use crate::ids::{BrokerEpoch, LogId, NodeId, TopicPartition};
use crate::metadata::ResourceType;
use crate::node::broker_role::BrokerRole;
use crate::node::control_plane::Context;
use crate::rpc::{Outbox, ReplyTo};
use crate::time::Instant;
use crate::trace::Observation;
use crate::wire::control::{
    LeaderAndIsrRequest, LeaderAndIsrResponse, StopReplicaRequest, StopReplicaResponse,
    UpdateMetadataRequest, UpdateMetadataResponse,
};
use crate::wire::{ErrorCode, NO_ERROR, Request, Response};
use crate::zookeeper_controller::{ConfigWatcher, Entity, ZkModeEvent};

/// The sender and the addressee of a control request.
#[derive(Clone, Copy)]
struct Header {
    api: &'static str,
    controller: NodeId,
    is_kraft: bool,
    controller_epoch: i32,
    broker_epoch: BrokerEpoch,
}

/// The epochs of a broker's registrations.
#[derive(Clone, Copy, Default)]
pub(super) struct BrokerEpochs {
    pub zookeeper: BrokerEpoch,
    /// That with the KRaft quorum, if the broker is migrating.
    pub quorum: Option<BrokerEpoch>,
}

/// The kind of controller that has last sent UpdateMetadata (`CachedControllerId`).
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum KnownController {
    ZooKeeper,
    KRaft,
}

/// The control requests that have not been applied yet, and the state that fences them.
pub(super) struct ControlRequests {
    /// The highest controller epoch that this process has seen.
    controller_epoch: i32,
    controller: KnownController,
    broker_epochs: BrokerEpochs,
    /// The requests in order of arrival, each with the time at which it has been processed.
    received: VecDeque<(Instant, ReplyTo, Request)>,
    delay: Delay,
    rng: ChaCha8Rng,
    /// The LeaderAndIsr requests that wait for the configs of their new logs, which Kafka reads from ZooKeeper
    /// on the request's thread.
    awaiting_configs: Vec<(ReplyTo, Request)>,
}

impl ControlRequests {
    /// `delay` is how long the broker takes to process a request.
    pub fn new(delay: Delay, rng: ChaCha8Rng) -> ControlRequests {
        let controller = KnownController::ZooKeeper;
        let (broker_epochs, received, awaiting_configs) = Default::default();
        ControlRequests {
            controller_epoch: 0,
            controller,
            broker_epochs,
            received,
            delay,
            rng,
            awaiting_configs,
        }
    }

    pub fn controller(&self) -> KnownController {
        self.controller
    }

    pub fn submit(&mut self, to: ReplyTo, request: Request, now: Instant) {
        self.received.push_back((now + self.delay.sample(&mut self.rng), to, request));
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.received.front().map(|(at, ..)| *at)
    }

    /// Applies the requests that need not wait.
    pub fn poll(
        &mut self,
        epochs: BrokerEpochs,
        configs: &mut ConfigWatcher,
        broker: &mut BrokerRole,
        cx: &mut Context<'_>,
    ) {
        self.broker_epochs = epochs;
        if configs.is_idle() {
            for (to, request) in std::mem::take(&mut self.awaiting_configs) {
                self.respond(to, &request, configs, broker, cx);
            }
        }
        while let Some((_, to, request)) = self.received.pop_front_if(|(at, ..)| *at <= cx.now) {
            let new_topics = match &request {
                Request::LeaderAndIsr(request) => topics_without_logs(request, broker),
                _ => Vec::new(),
            };
            if new_topics.is_empty() {
                self.respond(to, &request, configs, broker, cx);
            } else {
                for topic in new_topics {
                    configs.load(topic);
                }
                self.awaiting_configs.push((to, request));
            }
        }
    }

    fn respond(
        &mut self,
        to: ReplyTo,
        request: &Request,
        configs: &mut ConfigWatcher,
        broker: &mut BrokerRole,
        cx: &mut Context<'_>,
    ) {
        let Some((header, refuse)) = describe(request) else { return };
        let error = self.check(header).err();
        let Header { api, controller, is_kraft, controller_epoch, broker_epoch } = header;
        let name = error.map(|(_, name)| name);
        let event = ZkModeEvent::ControlRequest {
            api,
            controller,
            is_kraft,
            controller_epoch,
            broker_epoch,
            error: name,
        };
        cx.out.emit(Observation::ZkMode(event));
        if let Some((error, _)) = error {
            return cx.out.reply(to, refuse(error.code()));
        }
        match request {
            Request::UpdateMetadata(request) => {
                self.controller = if is_kraft { KnownController::KRaft } else { KnownController::ZooKeeper };
                update_metadata(request, configs, broker, cx);
                cx.out.reply(to, UpdateMetadataResponse::default());
            }
            Request::LeaderAndIsr(request) => {
                broker.with_replica(cx.now, cx.disk, cx.out, |replica, scope| {
                    let response = replica.leader_and_isr(request, scope);
                    scope.out.reply(to, response);
                })
            }
            Request::StopReplica(request) => {
                broker.with_replica(cx.now, cx.disk, cx.out, |replica, scope| {
                    let response = replica.stop_replicas(request, scope);
                    report_deletions(request, &response, scope.out);
                    scope.out.reply(to, response);
                })
            }
            _ => {}
        }
    }

    /// Rejects a request for an earlier registration of this broker (KIP-380), or from a deposed controller.
    /// A broker that is not migrating rejects any of a KRaft controller. Returns the error with its name.
    fn check(&mut self, header: Header) -> Result<(), (ErrorCode, &'static str)> {
        let registered_epoch =
            if header.is_kraft { self.broker_epochs.quorum } else { Some(self.broker_epochs.zookeeper) };
        let broker_epoch = registered_epoch.ok_or((ErrorCode::UnknownServerError, "UNKNOWN_SERVER_ERROR"))?;
        if header.broker_epoch < broker_epoch {
            return Err((ErrorCode::StaleBrokerEpoch, "STALE_BROKER_EPOCH"));
        }
        if header.controller_epoch < self.controller_epoch {
            return Err((ErrorCode::StaleControllerEpoch, "STALE_CONTROLLER_EPOCH"));
        }
        self.controller_epoch = header.controller_epoch;
        Ok(())
    }
}

/// Builds the response that rejects a whole request with an error code.
type Refusal = fn(i16) -> Response;

/// Returns the header of a control request, and how to reject it.
fn describe(request: &Request) -> Option<(Header, Refusal)> {
    macro_rules! parts {
        ($api:literal, $request:ident, $response:ident) => {{
            let controller = $request.controller_id;
            let controller_epoch = $request.controller_epoch;
            let refuse: Refusal = |error_code| {
                let mut response = $response::default();
                response.error_code = error_code;
                response.into()
            };
            let is_kraft = $request.is_kraft_controller;
            let broker_epoch = $request.broker_epoch;
            Some((Header { api: $api, controller, is_kraft, controller_epoch, broker_epoch }, refuse))
        }};
    }
    match request {
        Request::LeaderAndIsr(request) => parts!("LeaderAndIsr", request, LeaderAndIsrResponse),
        Request::UpdateMetadata(request) => parts!("UpdateMetadata", request, UpdateMetadataResponse),
        Request::StopReplica(request) => parts!("StopReplica", request, StopReplicaResponse),
        _ => None,
    }
}

fn config_of(topic: &str) -> Entity {
    Entity::Resource(ResourceType::Topic, topic.to_owned())
}

/// Returns the topics of the partitions for which the broker has to create a log.
fn topics_without_logs(request: &LeaderAndIsrRequest, broker: &BrokerRole) -> Vec<Entity> {
    let lacks_log = |id, number| !broker.replica.has_log(&(id, number));
    let topics = request.topic_states.iter();
    topics
        .filter(|topic| {
            topic.partition_states.iter().any(|state| lacks_log(topic.topic_id, state.partition_index))
        })
        .map(|topic| config_of(&topic.topic_name))
        .collect()
}

/// Emits the replicas whose deletion the response confirms.
fn report_deletions(request: &StopReplicaRequest, response: &StopReplicaResponse, out: &mut Outbox) {
    let mut partitions = Vec::new();
    for topic in &request.topic_states {
        let deleted = topic.partition_states.iter().filter(|state| state.delete_partition);
        partitions.extend(
            deleted.map(|state| TopicPartition::new(topic.topic_name.clone(), state.partition_index)),
        );
    }
    for failed in response.partition_errors.iter().filter(|result| result.error_code != NO_ERROR) {
        partitions.retain(|id| (&id.topic, id.partition) != (&failed.topic_name, failed.partition_index));
    }
    if !partitions.is_empty() {
        out.emit(Observation::ZkMode(ZkModeEvent::ReplicasDeleted { partitions }));
    }
}

fn update_metadata(
    request: &UpdateMetadataRequest,
    configs: &mut ConfigWatcher,
    broker: &mut BrokerRole,
    cx: &mut Context<'_>,
) {
    let mut delta = metadata_cache::update(&mut broker.image, request, cx.config.node_id);
    let partitions = request.topic_states.iter().flat_map(|topic| {
        topic.partition_states.iter().filter_map(|state| {
            let cached = broker.image.partition(&topic.topic_id, state.partition_index)?;
            let partition = TopicPartition::new(topic.topic_name.clone(), state.partition_index);
            Some((LogId { partition, topic_id: topic.topic_id }, cached.partition_epoch))
        })
    });
    cx.out.emit(Observation::ZkMode(ZkModeEvent::MetadataCached { partitions: partitions.collect() }));
    for topic in &delta.changed_configs {
        configs.load(config_of(topic));
    }
    broker.topics_changed(&delta, cx.now, cx.disk, cx.out);
    // Only StopReplica deletes logs.
    delta.deleted_topics.clear();
    broker.with_replica(cx.now, cx.disk, cx.out, |replica, scope| replica.apply(&delta, scope));
}
