//! Incoming connections. Each processes one request at a time and responds in order.
//!
//! As in Kafka (`SocketServer`, `RequestChannel`), a channel is muted from reading a request until its
//! response is sent, so pipelined requests are processed strictly in sequence. The channel of a client that
//! exceeded its quota stays muted for the throttle time after the response (KIP-219).

use std::collections::VecDeque;

use bytes::Bytes;

use super::screen::Amendment;
use crate::collections::VecMap;
use crate::io::{ConnectionId, Effect, Effects, Listener};
use crate::quota::ClientIdentity;
use crate::rpc::ReplyTo;
use crate::security::Session;
use crate::time::{Instant, TimerQueue};
use crate::wire::messages::SaslAuthenticateRequest;
use crate::wire::{self, ApiKey, Request, RequestHead, Response, StrBytes, WireError};

/// The size in bytes of each frame's length prefix.
const LENGTH_PREFIX: usize = 4;
/// The version under which a SASL message without a header is handled as a SaslAuthenticate request.
const BARE_TOKEN_VERSION: i16 = -1;

#[derive(Debug)]
struct IncomingConnection {
    listener: Listener,
    /// `client.id` of the last request.
    client_id: Option<StrBytes>,
    /// Size of the last request without its length prefix.
    request_bytes: usize,
    /// The request in progress. While it is set the channel is muted.
    in_progress: Option<ReplyTo>,
    waiting: VecDeque<Bytes>,
    /// The session of an external client, if the cluster has security settings.
    session: Option<Box<Session>>,
    /// What must be done to the response of the request in progress.
    amendment: Option<Box<Amendment>>,
}

/// What to do with the next frame of a connection.
#[derive(Debug)]
pub enum NextRequest {
    /// There is no request to handle: the channel is muted, unknown or empty.
    Nothing,
    /// A request to handle. The channel is muted until [`Server::reply`].
    Request { to: ReplyTo, request: Request },
}

/// The connections that peers opened to this node.
#[derive(Debug, Default)]
pub struct Server {
    /// They are boxed, so that a search among hundreds reads little memory.
    connections: VecMap<ConnectionId, Box<IncomingConnection>>,
    /// The throttled channels, each with the time at which it is unmuted.
    throttled: TimerQueue<ConnectionId>,
    /// The client connections accepted during startup, which are not read before [`Server::release`].
    held: Vec<ConnectionId>,
}

impl Server {
    /// Registers a new incoming connection.
    pub(super) fn accepted(
        &mut self,
        connection: ConnectionId,
        listener: Listener,
        session: Option<Session>,
    ) {
        let accepted = IncomingConnection {
            listener,
            client_id: None,
            request_bytes: 0,
            in_progress: None,
            waiting: VecDeque::new(),
            session: session.map(Box::new),
            amendment: None,
        };
        self.connections.insert(connection, Box::new(accepted));
    }

    /// Returns the session of a connection, if it has one.
    pub(super) fn session(&mut self, connection: ConnectionId) -> Option<&mut Session> {
        self.connections.get_mut(&connection)?.session.as_deref_mut()
    }

    /// Keeps an amendment until the request in progress ends.
    pub(super) fn set_amendment(&mut self, connection: ConnectionId, amendment: Amendment) {
        if let Some(accepted) = self.connections.get_mut(&connection) {
            accepted.amendment = Some(Box::new(amendment));
        }
    }

    /// Returns the amendment of the request in progress.
    pub(super) fn amendment(&self, connection: ConnectionId) -> Option<&Amendment> {
        self.connections.get(&connection)?.amendment.as_deref()
    }

    /// Removes and returns the amendment of a request, if it is in progress.
    pub(super) fn take_amendment(&mut self, to: ReplyTo) -> Option<Box<Amendment>> {
        self.connections
            .get_mut(&to.connection)
            .filter(|connection| connection.in_progress == Some(to))?
            .amendment
            .take()
    }

    /// Returns the `client.id` of the connection's last request, or an empty string if it had none.
    pub fn client_id(&self, connection: ConnectionId) -> &str {
        self.connections.get(&connection).and_then(|accepted| accepted.client_id.as_deref()).unwrap_or("")
    }

    /// Returns the sender of the connection's last request.
    pub fn client_identity(&self, connection: ConnectionId) -> ClientIdentity {
        let Some(accepted) = self.connections.get(&connection) else { return ClientIdentity::default() };
        ClientIdentity {
            principal: accepted.session.as_ref().map(|session| session.principal.clone()),
            client_id: accepted.client_id.clone().unwrap_or_default(),
        }
    }

    /// Returns the size in bytes of the connection's last request.
    pub fn request_bytes(&self, connection: ConnectionId) -> usize {
        self.connections.get(&connection).map_or(0, |accepted| accepted.request_bytes)
    }

    /// Mutes a connection until `until`.
    pub fn throttle(&mut self, connection: ConnectionId, until: Instant) {
        if self.connections.contains_key(&connection) {
            self.throttled.schedule(connection, until);
        }
    }

    /// Stops reading from a client connection until [`Server::release`], which is called once the broker has
    /// started.
    pub fn hold(&mut self, connection: ConnectionId) {
        self.held.push(connection);
    }

    /// Unmutes and returns the client connections that were accepted while the broker was starting.
    pub fn release(&mut self) -> Vec<ConnectionId> {
        std::mem::take(&mut self.held)
    }

    fn is_muted(&self, connection: ConnectionId) -> bool {
        self.throttled.deadline(&connection).is_some() || self.held.contains(&connection)
    }

    /// Removes and returns one connection whose throttle time has ended.
    pub fn pop_throttled(&mut self, now: Instant) -> Option<ConnectionId> {
        self.throttled.pop_due(now)
    }

    /// Returns when the next throttle time ends.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.throttled.next_deadline()
    }

    /// Removes a closed connection. Returns `true` if it was known.
    pub fn closed(&mut self, connection: ConnectionId) -> bool {
        self.throttled.cancel(&connection);
        self.connections.remove(&connection).is_some()
    }

    /// Handles a received frame. One that cannot be decoded closes the connection.
    pub fn received(&mut self, connection: ConnectionId, frame: Bytes, out: &mut Effects) -> NextRequest {
        let is_muted = self.is_muted(connection);
        let Some(accepted) = self.connections.get_mut(&connection) else { return NextRequest::Nothing };
        if accepted.in_progress.is_some() || is_muted {
            accepted.waiting.push_back(frame);
            return NextRequest::Nothing;
        }
        self.decode_request(connection, frame, out)
    }

    /// Sends the response to the request in progress and unmutes the channel. Responses to closed connections
    /// are dropped.
    pub fn reply(&mut self, to: ReplyTo, response: &Response, out: &mut Effects) {
        if self.unmute(to) {
            let frame = match response {
                Response::SaslAuthenticate(body) if to.api_version == BARE_TOKEN_VERSION => {
                    Ok([&(body.auth_bytes.len() as u32).to_be_bytes()[..], &body.auth_bytes[..]]
                        .concat()
                        .into())
                }
                _ => wire::encode_response(response, to.api_version, to.correlation_id),
            };
            self.send(to, frame, out);
        }
    }

    /// Like [`Server::reply`], but with an already encoded response body.
    pub fn reply_encoded(&mut self, to: ReplyTo, body: &[u8], out: &mut Effects) {
        if self.unmute(to) {
            self.send(to, wire::frame_body(to.api_key, to.api_version, to.correlation_id, body), out);
        }
    }

    fn send(&mut self, to: ReplyTo, frame: Result<Bytes, WireError>, out: &mut Effects) {
        match frame {
            Ok(frame) => out.push(Effect::Send { connection: to.connection, frame }),
            Err(error) => {
                tracing::warn!(%error, api = ?to.api_key, version = to.api_version, "a response cannot be encoded in its API version");
                self.disconnect(to.connection, out);
            }
        }
    }

    /// Unmutes a channel without sending a response, as for acks=0. Returns `false` if the request is not in
    /// progress.
    pub fn unmute(&mut self, to: ReplyTo) -> bool {
        match self.connections.get_mut(&to.connection) {
            Some(accepted) if accepted.in_progress == Some(to) => {
                accepted.in_progress = None;
                accepted.amendment = None;
                true
            }
            _ => false,
        }
    }

    /// Returns the next pipelined request of a channel, unless it is muted.
    pub fn next(&mut self, connection: ConnectionId, out: &mut Effects) -> NextRequest {
        let is_muted = self.is_muted(connection);
        let Some(accepted) = self.connections.get_mut(&connection) else { return NextRequest::Nothing };
        if accepted.in_progress.is_some() || is_muted {
            return NextRequest::Nothing;
        }
        match accepted.waiting.pop_front() {
            Some(frame) => self.decode_request(connection, frame, out),
            None => NextRequest::Nothing,
        }
    }

    /// Closes a connection from this side.
    pub fn disconnect(&mut self, connection: ConnectionId, out: &mut Effects) {
        if self.closed(connection) {
            out.push(Effect::Close { connection });
        }
    }

    fn decode_request(&mut self, connection: ConnectionId, frame: Bytes, out: &mut Effects) -> NextRequest {
        let Some(accepted) = self.connections.get_mut(&connection) else { return NextRequest::Nothing };
        accepted.request_bytes = frame.len().saturating_sub(LENGTH_PREFIX);
        let decoded = if accepted.session.as_ref().is_some_and(|session| session.expects_bare_token()) {
            Ok(bare_token(frame))
        } else {
            wire::decode_request(frame)
        };
        match decoded {
            Ok((head, request)) => {
                let to = ReplyTo {
                    connection,
                    correlation_id: head.correlation_id,
                    api_key: head.api_key,
                    api_version: head.api_version,
                    listener: accepted.listener,
                };
                accepted.client_id = head.client_id;
                accepted.in_progress = Some(to);
                NextRequest::Request { to, request }
            }
            Err(WireError::UnsupportedVersion { api_key: ApiKey::ApiVersions, correlation_id, .. }) => {
                match wire::unsupported_version_response(correlation_id) {
                    Ok(frame) => out.push(Effect::Send { connection, frame }),
                    Err(_) => self.disconnect(connection, out),
                }
                self.next(connection, out)
            }
            Err(error) => {
                tracing::debug!(%error, %connection, "closing a connection on an unreadable frame");
                self.disconnect(connection, out);
                NextRequest::Nothing
            }
        }
    }
}

/// Wraps a SASL message that follows SaslHandshake v0 in a request.
fn bare_token(frame: Bytes) -> (RequestHead, Request) {
    let api_key = ApiKey::SaslAuthenticate;
    let api_version = BARE_TOKEN_VERSION;
    let token = frame.slice(LENGTH_PREFIX.min(frame.len())..);
    let request = SaslAuthenticateRequest::default().with_auth_bytes(token);
    (RequestHead { api_key, api_version, correlation_id: 0, client_id: None }, request.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::messages::{ApiVersionsRequest, ApiVersionsResponse};
    use bytes::BytesMut;

    fn frame(correlation: i32) -> Bytes {
        let client = wire::StrBytes::from_static_str("c");
        wire::encode_request(&ApiVersionsRequest::default().into(), 3, correlation, &client).unwrap()
    }

    fn server() -> (Server, ConnectionId) {
        let mut server = Server::default();
        let connection = ConnectionId::incoming(1);
        server.accepted(connection, Listener::Client, None);
        (server, connection)
    }

    #[test]
    fn pipelined_requests_wait_for_the_previous_response() {
        let (mut server, connection) = server();
        let mut out = Effects::default();
        let NextRequest::Request { to, .. } = server.received(connection, frame(1), &mut out) else {
            panic!("first")
        };
        assert!(matches!(server.received(connection, frame(2), &mut out), NextRequest::Nothing));
        assert!(matches!(server.next(connection, &mut out), NextRequest::Nothing));
        server.reply(to, &ApiVersionsResponse::default().into(), &mut out);
        let NextRequest::Request { to, .. } = server.next(connection, &mut out) else { panic!("second") };
        assert_eq!((to.correlation_id, out.list.len()), (2, 1));
    }

    #[test]
    fn a_throttled_connection_is_read_again_when_its_time_is_over() {
        let (mut server, connection) = server();
        let mut out = Effects::default();
        let NextRequest::Request { to, .. } = server.received(connection, frame(1), &mut out) else {
            panic!("first")
        };
        server.throttle(connection, Instant(500));
        server.reply(to, &ApiVersionsResponse::default().into(), &mut out);
        assert!(matches!(server.received(connection, frame(2), &mut out), NextRequest::Nothing));
        assert_eq!((server.pop_throttled(Instant(499)), server.next_deadline()), (None, Some(Instant(500))));
        assert_eq!(server.pop_throttled(Instant(500)), Some(connection));
        assert!(matches!(server.next(connection, &mut out), NextRequest::Request { .. }));
        server.throttle(connection, Instant(900));
        server.disconnect(connection, &mut out);
        assert_eq!(server.next_deadline(), None);
    }

    #[test]
    fn an_unreadable_frame_closes_the_connection() {
        let (mut server, connection) = server();
        let mut out = Effects::default();
        let garbage = Bytes::from_static(&[0, 0, 0, 4, 0x7f, 0x7f, 0, 0]);
        assert!(matches!(server.received(connection, garbage, &mut out), NextRequest::Nothing));
        assert!(matches!(out.list[..], [Effect::Close { .. }]));
    }

    #[test]
    fn an_unknown_version_of_api_versions_gets_a_v0_response() {
        let (mut server, connection) = server();
        let mut out = Effects::default();
        let mut bytes = BytesMut::from(&frame(9)[..]);
        bytes[6..8].copy_from_slice(&77i16.to_be_bytes());
        assert!(matches!(server.received(connection, bytes.freeze(), &mut out), NextRequest::Nothing));
        let [Effect::Send { frame, .. }] = &out.list[..] else { panic!("expected one response") };
        let (correlation, response) = wire::decode_response(ApiKey::ApiVersions, 0, frame.clone()).unwrap();
        let Response::ApiVersions(response) = response else { panic!("ApiVersions") };
        assert_eq!((correlation, response.error_code), (9, 35));
    }
}
