//! Forwards admin requests to the active controller, and its responses back to the client.
//!
//! Differs from Kafka: there is no Envelope request (KIP-590), since a broker authorizes an admin request
//! before it forwards it.

use crate::collections::VecMap;
use crate::controller::not_controller::rejection;
use crate::ids::{NodeId, Uuid};
use crate::io::ConnectionId;
use crate::metadata::ResourceType;
use crate::rpc::{CallResult, Caller, Outbox, Outgoing, ReplyTo};
use crate::wire::messages::DescribeQuorumResponse;
use crate::wire::messages::delete_topics_request::DeleteTopicState;
use crate::wire::messages::incremental_alter_configs_request::AlterConfigsResource;
use crate::wire::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use crate::wire::messages::update_features_request::FeatureUpdateKey;
use crate::wire::messages::update_features_response::UpdatableFeatureResult;
use crate::wire::{ErrorCode, NO_ERROR, Request, Response, StrBytes};

/// A stand-in for the latest version of any API.
const LATEST: i16 = i16::MAX;

#[derive(Debug)]
struct ForwardedRequest {
    to: ReplyTo,
    request: Request,
    /// The responses for the resources that were removed from the request.
    refused: Vec<AlterConfigsResourceResponse>,
}

/// Forwards client requests to the active controller and tracks those in flight.
#[derive(Debug)]
pub struct Forwarder {
    node_id: NodeId,
    next_call: u64,
    forwarded: VecMap<u64, ForwardedRequest>,
}

impl Forwarder {
    /// Creates a forwarder with no requests in flight.
    pub fn new(node_id: NodeId) -> Self {
        Forwarder { node_id, next_call: 0, forwarded: VecMap::new() }
    }

    /// Forwards a client's request.
    pub fn forward(&mut self, to: ReplyTo, request: Request, out: &mut Outbox) {
        let mut request = to_latest_version(request, to.api_version);
        let refused = refuse_other_brokers(&mut request, self.node_id);
        self.next_call += 1;
        out.call_controller(Caller::Forward, self.next_call, request.clone());
        self.forwarded.insert(self.next_call, ForwardedRequest { to, request, refused });
    }

    /// Sends the client the controller's response, or REQUEST_TIMED_OUT if the channel has given the request up.
    pub fn handle_result(&mut self, id: u64, result: CallResult, out: &mut Outbox) {
        let Some(forwarded) = self.forwarded.remove(&id) else { return };
        match result {
            Ok(mut response) => {
                if let Response::IncrementalAlterConfigs(body) = &mut response {
                    body.responses.extend(forwarded.refused);
                }
                out.reply(
                    forwarded.to,
                    to_client_version(forwarded.to.api_version, &forwarded.request, response),
                );
            }
            Err(_) => respond_timed_out(forwarded.to, &forwarded.request, out),
        }
    }

    /// Drops the forwarded requests of a closed client connection.
    pub fn connection_closed(&mut self, connection: ConnectionId) {
        self.forwarded.retain(|_, forwarded| forwarded.to.connection != connection);
    }
}

/// Removes the configs of other brokers from an IncrementalAlterConfigs request, and returns their responses. Only the
/// broker itself can validate them (`ConfigAdminManager.preprocess`).
fn refuse_other_brokers(request: &mut Request, node_id: NodeId) -> Vec<AlterConfigsResourceResponse> {
    let Request::IncrementalAlterConfigs(request) = request else { return Vec::new() };
    let is_other_broker = |resource: &mut AlterConfigsResource| {
        ResourceType::from_code(resource.resource_type) == Some(ResourceType::Broker)
            && resource.resource_name.parse().is_ok_and(|id| NodeId(id) != node_id)
    };
    let mut responses = Vec::new();
    for resource in request.resources.extract_if(.., is_other_broker) {
        let message =
            format!("Unexpected broker id, expected {node_id}, but received {}", resource.resource_name);
        responses.push(
            AlterConfigsResourceResponse::default()
                .with_error_code(ErrorCode::InvalidRequest.code())
                .with_error_message(Some(StrBytes::from_string(message)))
                .with_resource_type(resource.resource_type)
                .with_resource_name(resource.resource_name),
        );
    }
    responses
}

/// Converts a request to the layout of its latest version, in which it is forwarded. DeleteTopics had a
/// separate list of names before KIP-516, and UpdateFeatures used `allow_downgrade` before KIP-778.
fn to_latest_version(request: Request, version: i16) -> Request {
    match request {
        Request::DeleteTopics(mut request) => {
            let names = std::mem::take(&mut request.topic_names);
            let by_name = |name| DeleteTopicState::default().with_name(Some(name));
            request.topics.extend(names.into_iter().map(by_name));
            Request::DeleteTopics(request)
        }
        Request::UpdateFeatures(mut request) if version == 0 => {
            for update in &mut request.feature_updates {
                update.upgrade_type = if std::mem::take(&mut update.allow_downgrade) { 2 } else { 1 };
            }
            Request::UpdateFeatures(request)
        }
        other => other,
    }
}

/// Clears the fields of a DescribeQuorum response that do not exist before version 2 (KIP-853).
pub(super) fn clear_v2_quorum_fields(response: &mut DescribeQuorumResponse) {
    response.nodes.clear();
    for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
        for replica in partition.current_voters.iter_mut().chain(&mut partition.observers) {
            replica.replica_directory_id = Uuid::nil();
        }
    }
}

/// Converts a response to the layout of the client's version. Before version 2, UpdateFeatures has
/// per-feature results and DescribeQuorum has no directory ids or listeners. Before version 1, ElectLeaders
/// has only per-partition errors.
fn to_client_version(version: i16, request: &Request, response: Response) -> Response {
    match (request, response) {
        (Request::UpdateFeatures(update_request), Response::UpdateFeatures(mut body)) if version < 2 => {
            let code = body.error_code;
            let message = body.error_message.clone();
            let result = |update: &FeatureUpdateKey| {
                UpdatableFeatureResult::default()
                    .with_feature(update.feature.clone())
                    .with_error_code(code)
                    .with_error_message(message.clone())
            };
            body.results = update_request.feature_updates.iter().map(result).collect();
            Response::UpdateFeatures(body)
        }
        (_, Response::DescribeQuorum(mut body)) if version < 2 => {
            clear_v2_quorum_fields(&mut body);
            Response::DescribeQuorum(body)
        }
        (_, Response::ElectLeaders(mut body)) if version < 1 => {
            body.error_code = NO_ERROR;
            Response::ElectLeaders(body)
        }
        (_, other) => other,
    }
}

/// Responds with REQUEST_TIMED_OUT (`ForwardingManagerImpl`). Only controller requests are forwarded, so any other
/// request closes the connection.
fn respond_timed_out(to: ReplyTo, request: &Request, out: &mut Outbox) {
    match rejection(LATEST, request, ErrorCode::RequestTimedOut) {
        Some(refusal) => out.reply(to, to_client_version(to.api_version, request, refusal)),
        None => out.list.push(Outgoing::Disconnect { to }),
    }
}
