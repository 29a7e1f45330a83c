//! Answers a client's request with an error code in place of the broker's response.
//!
//! Responses must keep the order of their requests. So a request that must not be applied is replaced by an
//! ApiVersions request, which has no effect, and the error takes the place of that response.

use broker::log::Batch;
use broker::wire::messages::ApiVersionsRequest;
use broker::wire::{ErrorCode, Request, decode_request, encode_request, encode_response, error_response};
use bytes::Bytes;
use plan::HostId;
use plan::history::Value;
use plan::trace::{RequestPart, WorldEvent};

use crate::world::control::ErrorRule;

/// The log target of the requests that clients send while a message fault is active, and of injected errors.
const LOG: &str = "requests";

/// An injected error response that is delivered in place of the broker's response to the same request.
#[derive(Debug)]
pub(super) struct Replacement {
    /// The request that the broker receives.
    pub request: Bytes,
    pub correlation_id: i32,
    response: Bytes,
    client_id: String,
    event: WorldEvent,
}

/// Returns the `client.id` of a request frame, which has the same place in every header version.
pub(super) fn client_id(frame: &[u8]) -> Option<&[u8]> {
    let (length, rest) = frame.get(12..)?.split_first_chunk()?;
    rest.get(..usize::try_from(i16::from_be_bytes(*length)).ok()?)
}

/// Logs a client's request, which shows how the client reacts to a fault.
pub(super) fn log_request(frame: &Bytes) {
    if tracing::enabled!(target: LOG, tracing::Level::DEBUG)
        && let Ok((head, _)) = decode_request(frame.clone())
    {
        tracing::debug!(target: LOG, "{} sends {:?}", head.client_id.unwrap_or_default().as_str(), head.api_key);
    }
}

/// Returns the batches of a Produce request, or the partitions of a Fetch request.
fn parts_of(request: &Request) -> Vec<RequestPart> {
    let last_record = |bytes: &Bytes| Batch::parse(bytes).ok()?.map_records(Value::of_record)?.pop()?;
    let mut parts = Vec::new();
    if let Request::Produce(request) = request {
        for data in request.topic_data.iter().flat_map(|topic| &topic.partition_data) {
            parts.extend(data.records.as_ref().and_then(last_record).map(RequestPart::Batch));
        }
    } else if let Request::Fetch(request) = request {
        for topic in &request.topics {
            parts.extend(
                topic.partitions.iter().map(|read| RequestPart::Partition(topic.topic_id, read.partition)),
            );
        }
    }
    parts
}

impl Replacement {
    /// Prepares the error for a request to `broker`. Returns `None` if the rule is for another `client.id`, or
    /// the request cannot get the error.
    pub fn new(fault: &str, rule: &ErrorRule, frame: &Bytes, broker: HostId) -> Option<Replacement> {
        if rule.client_id.as_ref().is_some_and(|id| client_id(frame) != Some(id.as_bytes())) {
            return None;
        }
        let (head, request) = decode_request(frame.clone()).ok()?;
        let client_id = head.client_id.unwrap_or_default();
        let correlation_id = head.correlation_id;
        let error = ErrorCode::try_from_code(rule.code)?;
        let response =
            encode_response(&error_response(&request, error)?, head.api_version, correlation_id).ok()?;
        let parts = parts_of(&request);
        let request = if rule.is_applied {
            frame.clone()
        } else {
            encode_request(&ApiVersionsRequest::default().into(), 0, correlation_id, &client_id).ok()?
        };
        let event = WorldEvent::ErrorInjected {
            fault: fault.to_owned(),
            api: head.api_key,
            error: error.into(),
            is_applied: rule.is_applied,
            broker,
            parts,
        };
        Some(Replacement { request, correlation_id, response, client_id: client_id.to_string(), event })
    }

    /// Returns the error response and the event that reports its delivery.
    pub fn deliver(self) -> (Bytes, WorldEvent) {
        tracing::debug!(target: LOG, "{} receives an injected error", self.client_id);
        (self.response, self.event)
    }
}
