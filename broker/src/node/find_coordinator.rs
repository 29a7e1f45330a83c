//! FindCoordinator: looks up the coordinator of a group, a transactional id or a share-partition.

use crate::group::{OFFSETS_TOPIC, partition_in};
use crate::ids::NodeId;
use crate::io::Listener;
use crate::metadata::MetadataImage;
use crate::rpc::{Outbox, ReplyTo};
use crate::share::{SHARE_STATE_TOPIC, ShareKey, check_enabled};
use crate::transaction::TRANSACTION_STATE_TOPIC;
use crate::wire::messages::find_coordinator_response::Coordinator;
use crate::wire::messages::{BrokerId, FindCoordinatorRequest, FindCoordinatorResponse};
use crate::wire::{ErrorCode, NO_ERROR, StrBytes};

/// The first FindCoordinator version that looks up several keys in one request (KIP-699).
const MANY_KEYS_VERSION: i16 = 4;
/// The `CoordinatorType` codes for a group, a transactional id and a share-partition.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;
/// The first FindCoordinator version for share-partitions (KIP-932).
const SHARE_VERSION: i16 = 6;
const NO_NODE: i32 = -1;

/// Responds to a FindCoordinator request. The coordinator is the leader of the internal topic's partition to
/// which the key hashes. A request for a missing internal topic triggers its creation: see [`missing_topic`].
pub(super) fn find_coordinator(
    to: ReplyTo,
    request: &FindCoordinatorRequest,
    image: &MetadataImage,
    out: &mut Outbox,
) {
    if to.api_version >= MANY_KEYS_VERSION {
        let found =
            request.coordinator_keys.iter().map(|key| find(key, request.key_type, to.api_version, image));
        return out.reply(to, FindCoordinatorResponse::default().with_coordinators(found.collect()));
    }
    let found = find(&request.key, request.key_type, to.api_version, image);
    let response = FindCoordinatorResponse::default()
        .with_error_code(found.error_code)
        .with_error_message(found.error_message)
        .with_node_id(found.node_id)
        .with_host(found.host)
        .with_port(found.port);
    out.reply(to, response);
}

/// Returns the internal topic whose partition leaders are the coordinators for this key, if it is valid.
fn topic_of(key: &str, key_type: i8, version: i16, image: &MetadataImage) -> Option<&'static str> {
    match key_type {
        GROUP => Some(OFFSETS_TOPIC),
        TRANSACTION => Some(TRANSACTION_STATE_TOPIC),
        SHARE if version >= SHARE_VERSION && check_enabled(image).is_ok() => {
            ShareKey::parse(key).map(|_| SHARE_STATE_TOPIC)
        }
        _ => None,
    }
}

/// Returns the internal topic that must be created before this request can succeed, if any.
pub(super) fn missing_topic(
    request: &FindCoordinatorRequest,
    version: i16,
    image: &MetadataImage,
) -> Option<&'static str> {
    let key = request.coordinator_keys.first().unwrap_or(&request.key);
    topic_of(key, request.key_type, version, image).filter(|topic| image.topic_id(topic).is_none())
}

/// Looks up the coordinator of one key. The result has COORDINATOR_NOT_AVAILABLE if the internal topic or its
/// leader is missing, and INVALID_REQUEST for an unknown key type.
fn find(key: &StrBytes, key_type: i8, version: i16, image: &MetadataImage) -> Coordinator {
    let found = match topic_of(key, key_type, version, image) {
        Some(topic) => coordinator_of(key, topic, image).ok_or(ErrorCode::CoordinatorNotAvailable),
        None => Err(ErrorCode::InvalidRequest),
    };
    let response = Coordinator::default().with_key(key.clone()).with_node_id(BrokerId(NO_NODE)).with_port(-1);
    match found {
        Ok((node, host, port)) => response
            .with_error_code(NO_ERROR)
            .with_node_id(BrokerId(node.0))
            .with_host(StrBytes::from_string(host))
            .with_port(port),
        Err(error) => response.with_error_code(error.code()),
    }
}

pub(super) fn coordinator_of(
    name: &str,
    topic: &str,
    image: &MetadataImage,
) -> Option<(NodeId, String, i32)> {
    let topic = image.topic_by_name(topic)?;
    let partition = topic.partitions.get(&partition_in(topic, name, image))?;
    let broker = image.broker(partition.leader?).filter(|broker| !broker.fenced)?;
    let address = broker.address(Listener::Client)?;
    Some((broker.id, address.host.to_string(), i32::from(address.port)))
}
