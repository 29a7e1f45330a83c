//! A connection to one broker, and the API versions that the broker supports (KIP-35).

use std::io::{self, Read, Write};
use std::net::IpAddr;
use std::time::Duration;

use broker::io::Address;
use broker::wire::messages::{ApiVersionsRequest, ApiVersionsResponse};
use broker::wire::{ApiKey, Request, Response, decode_response, encode_request, sent_version, versions};
use bytes::Bytes;

use super::{ClientSecurity, Transport, VersionConverter, text};

/// The maximum frame size: larger than any response, and smaller than the first bytes of TLS or HTTP read as
/// a length.
const FRAME_BYTES_MAX: u32 = 256 << 20;

/// The reason a cluster returned no usable response.
#[derive(Debug, thiserror::Error)]
pub enum RemoteError {
    /// No broker responded, or the listener has other security settings.
    #[error("no response from {}:{}: {why}; {remedy}", at.host, at.port)]
    NoResponse { at: Address, why: io::Error, remedy: String },
    /// The broker's part of the SCRAM exchange is invalid.
    #[error("the broker has not proven that it has the user's SCRAM credential; check its address")]
    Unproven,
    /// The broker supports no version of this API that can express the request.
    #[error("the cluster supports no usable version of {0:?}; remove the part of the scenario that needs it")]
    Unsupported(ApiKey),
    /// The cluster rejected a request. Holds a description of the request and Kafka's error.
    #[error("the cluster refused {0}: {1}")]
    Rejected(String, String),
}

impl RemoteError {
    /// Returns whether a broker is not trusted or has refused the client, which no retry changes.
    pub fn is_refusal(&self) -> bool {
        match self {
            RemoteError::NoResponse { why, .. } => {
                why.get_ref().is_some_and(|inner| inner.is::<tokio_rustls::rustls::Error>())
            }
            _ => true,
        }
    }
}

/// An address that does not have the form `HOST:PORT`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("expected HOST:PORT, such as localhost:9092")]
pub struct AddressError;

/// Parses `HOST:PORT`, with an IPv6 host in brackets.
///
/// # Errors
///
/// Fails if the host or the port is missing or invalid.
pub fn parse_address(text: &str) -> Result<Address, AddressError> {
    let parts = text.rsplit_once(':').filter(|(host, _)| !host.is_empty() && !host.contains('/'));
    let address =
        parts.and_then(|(host, port)| Some(Address::new(host.trim_matches(['[', ']']), port.parse().ok()?)));
    address.ok_or(AddressError)
}

/// Reads one frame, including its length prefix.
///
/// # Errors
///
/// Fails on an I/O error or if the length is not plausible for a Kafka response.
pub fn read_frame(mut stream: &Transport) -> io::Result<Bytes> {
    let mut length = [0; 4];
    stream.read_exact(&mut length)?;
    let size @ 4..=FRAME_BYTES_MAX = u32::from_be_bytes(length) else {
        return Err(io::Error::other("the response is not in Kafka's protocol"));
    };
    let mut frame = vec![0; 4 + size as usize];
    frame[..4].copy_from_slice(&length);
    stream.read_exact(&mut frame[4..])?;
    Ok(frame.into())
}

/// A connection to one broker.
pub struct BrokerConnection {
    /// The byte stream, after the authentication.
    pub stream: Transport,
    protocol: &'static str,
    address: Address,
    api_versions: ApiVersionsResponse,
}

impl BrokerConnection {
    /// Connects, sends ApiVersions and authenticates, each step within `timeout`.
    ///
    /// # Errors
    ///
    /// Fails if the broker does not respond, is not trusted, or refuses the login.
    pub fn open(
        address: &Address,
        security: &ClientSecurity,
        timeout: Duration,
    ) -> Result<BrokerConnection, RemoteError> {
        Self::open_from(None, address, security, timeout, || {})
    }

    /// Like [`open`](Self::open), from a local address. Calls `on_connected` before the first request.
    pub(crate) fn open_from(
        source: Option<IpAddr>,
        address: &Address,
        security: &ClientSecurity,
        timeout: Duration,
        on_connected: impl FnOnce(),
    ) -> Result<BrokerConnection, RemoteError> {
        let protocol = security.protocol();
        let stream = Transport::open(source, address, security.tls.clone(), timeout)
            .map_err(|why| no_response(address, protocol, why))?;
        on_connected();
        let mut link = BrokerConnection {
            stream,
            protocol,
            address: address.clone(),
            api_versions: ApiVersionsResponse::default(),
        };
        if let Response::ApiVersions(api_versions) =
            link.exchange(&ApiVersionsRequest::default().into(), 0)?
        {
            link.api_versions = *api_versions;
        }
        if let Some(login) = &security.login {
            login.authenticate(&mut link)?;
        }
        Ok(link)
    }

    /// Returns the newest version, up to `wanted`, that both sides support.
    ///
    /// # Errors
    ///
    /// Fails if there is no such version.
    pub fn version(&self, api: ApiKey, wanted: i16) -> Result<i16, RemoteError> {
        let theirs = self.api_versions.api_keys.iter().find(|versions| versions.api_key == api as i16);
        let both = theirs.map(|theirs| {
            let min = versions(api).0;
            let max = sent_version(api);
            min.max(theirs.min_version)..=max.min(theirs.max_version).min(wanted)
        });
        both.and_then(Iterator::max).ok_or(RemoteError::Unsupported(api))
    }

    /// Sends a request and waits for its response. Both have the shape of their newest version.
    ///
    /// # Errors
    ///
    /// Fails if there is no response or no common version.
    pub fn send(&mut self, request: impl Into<Request>) -> Result<Response, RemoteError> {
        let mut request = request.into();
        let converter = VersionConverter::default();
        let version = self.version(request.api_key(), i16::MAX)?;
        let subject = converter.down_convert(&mut request, version);
        let mut response = self.exchange(&request, version)?;
        converter.up_convert(&mut response, version, subject);
        Ok(response)
    }

    fn exchange(&mut self, request: &Request, version: i16) -> Result<Response, RemoteError> {
        let api = request.api_key();
        let frame = encode_request(request, version, 0, &text("kafkasim"))
            .map_err(|_| RemoteError::Unsupported(api))?;
        let received = (&self.stream).write_all(&frame).and_then(|()| read_frame(&self.stream));
        let received =
            received.and_then(|frame| decode_response(api, version, frame).map_err(io::Error::other));
        received.map(|(_, response)| response).map_err(|why| no_response(&self.address, self.protocol, why))
    }
}

/// Describes the failure of a connection with this `security.protocol`.
fn no_response(at: &Address, protocol: &str, why: io::Error) -> RemoteError {
    let remedy = match why.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(error) => super::tls::remedy(error).to_owned(),
        None => format!(
            "expected a running broker whose listener has security.protocol={protocol} (see --command-config)"
        ),
    };
    let why = match why.kind() {
        io::ErrorKind::UnexpectedEof => io::Error::other("it closed the connection"),
        io::ErrorKind::WouldBlock => io::ErrorKind::TimedOut.into(),
        _ => why,
    };
    RemoteError::NoResponse { at: at.clone(), why, remedy }
}
