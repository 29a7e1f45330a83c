//! Reports what clients exchange with coordinators, so that the checker need not take that from either of them.

use std::sync::Arc;

use broker::time::Instant;
use broker::wire::{ApiKey, ClientError, ErrorCode, Request, decode_request, decode_response, first_error};
use bytes::Bytes;
use plan::HostId;
use plan::trace::{CoordinatorError, WorldEvent};

use super::connection::Connection;
use super::intercept::{be_i16, be_i32, request_head};

/// The APIs whose errors are reported.
const APIS: [ApiKey; 10] = [
    ApiKey::InitProducerId,
    ApiKey::JoinGroup,
    ApiKey::SyncGroup,
    ApiKey::Heartbeat,
    ApiKey::ConsumerGroupHeartbeat,
    ApiKey::StreamsGroupHeartbeat,
    ApiKey::OffsetCommit,
    ApiKey::TxnOffsetCommit,
    ApiKey::AddPartitionsToTxn,
    ApiKey::EndTxn,
];

/// A request to a coordinator that has no response yet.
#[derive(Debug)]
pub(super) struct CoordinatorRequest {
    api: ApiKey,
    correlation_id: i32,
    frame: Bytes,
    sent_at: Instant,
}

impl Connection {
    /// Notes a request that a client sends.
    pub(super) fn on_client_request(&mut self, frame: &Bytes, sent_at: Instant) {
        if let Some((key, correlation_id)) = request_head(frame)
            && let Some(api) = APIS.into_iter().find(|api| *api as i16 == key)
        {
            let request = CoordinatorRequest { api, correlation_id, frame: frame.clone(), sent_at };
            self.pending_requests.to_coordinators.push(request);
        }
    }

    /// Returns the event that reports the arrival of a request, if it can fence a producer.
    pub(super) fn arrival_of(&self, frame: &Bytes) -> Option<WorldEvent> {
        let mut requests = self.pending_requests.to_coordinators.iter();
        let sent = requests.find(|sent| sent.api == ApiKey::InitProducerId && sent.frame == *frame)?;
        let Ok((_, Request::InitProducerId(request))) = decode_request(frame.clone()) else { return None };
        Some(WorldEvent::InitProducerIdArrived {
            transactional_id: request.transactional_id?.as_str().into(),
            broker: HostId(self.route(0).1),
            connection: self.ends[1].id,
            sent_at: sent.sent_at,
            is_bump: request.producer_epoch >= 0,
        })
    }

    /// Removes and returns the request to a coordinator that a response is for.
    pub(super) fn take_coordinator_request(&mut self, response: &[u8]) -> Option<CoordinatorRequest> {
        let requests = &mut self.pending_requests.to_coordinators;
        let index =
            requests.iter().position(|request| be_i32(response, 4) == Some(request.correlation_id))?;
        Some(requests.remove(index))
    }
}

impl CoordinatorRequest {
    /// Returns the event that reports the error in a broker's response, unless the client simply retries.
    pub fn error_in(self, response: &Bytes, broker: HostId) -> Option<WorldEvent> {
        let (_, response) = decode_response(self.api, be_i16(&self.frame, 6)?, response.clone()).ok()?;
        let error = ClientError::Code(first_error(&response)?);
        if error.is_retriable() || error == ErrorCode::MemberIdRequired {
            return None;
        }
        let instance = match decode_request(self.frame).ok()?.1 {
            Request::ConsumerGroupHeartbeat(request) => request.instance_id.map(|id| Arc::from(id.as_str())),
            Request::StreamsGroupHeartbeat(request) => request.instance_id,
            _ => None,
        };
        let api = self.api;
        let requested_at = self.sent_at;
        Some(WorldEvent::ErrorReceived(CoordinatorError { broker, api, error, requested_at, instance }))
    }
}
