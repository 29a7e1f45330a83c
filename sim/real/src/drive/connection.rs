//! A client connection with one writer and one reader thread. Requests that are too new for the broker are
//! down-converted.

use std::io::Write;
use std::net::{IpAddr, Shutdown};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use broker::io::{Address, ConnectionId, Input};
use broker::wire::{
    Request, RequestHead, StrBytes, decode_request, decode_response, encode_request, encode_response,
};
use bytes::Bytes;

use super::run::LoopMessage;
use crate::remote::{BrokerConnection, ClientSecurity, RemoteError, VersionConverter, read_frame};

/// How long a thread tries to open a connection. Its client gives up earlier, unless it has unusual timeouts.
const SETUP_TIMEOUT: Duration = Duration::from_secs(130);

/// An in-flight request: its original header, the version in which it was sent, and the value that
/// [`VersionConverter::down_convert`] returned.
type InFlightRequest = (RequestHead, i16, StrBytes);

/// A connection, identified by its client, the client's incarnation and the connection id.
pub struct Connection {
    pub client: usize,
    pub incarnation: u32,
    pub id: ConnectionId,
    pub converter: Arc<VersionConverter>,
    pub arrivals: Sender<LoopMessage>,
}

impl Connection {
    /// Starts connecting. Frames are sent through the returned channel; dropping it closes the connection.
    pub fn open(self, source: Option<IpAddr>, to: Address, security: ClientSecurity) -> Sender<Bytes> {
        let (sender, frames) = channel();
        std::thread::spawn(move || self.connect(source, &to, &security, &frames));
        sender
    }

    fn connect(
        &self,
        source: Option<IpAddr>,
        to: &Address,
        security: &ClientSecurity,
        frames: &Receiver<Bytes>,
    ) {
        // As in the Java client, the request timeout applies to ApiVersions, and not the connection setup timeout.
        let on_connected = || self.deliver(Input::ConnectionOpened { connection: self.id });
        match BrokerConnection::open_from(source, to, security, SETUP_TIMEOUT, on_connected) {
            // The client enforces its own timeouts.
            Ok(link) if link.stream.socket.set_read_timeout(None).is_ok() => self.run(&link, frames),
            // As in the Java client, a failed authentication is fatal (KIP-152).
            Err(error) if error.is_refusal() => _ = self.arrivals.send(LoopMessage::Fatal(error.to_string())),
            _ => self.deliver(Input::ConnectionClosed { connection: self.id }),
        }
    }

    fn deliver(&self, input: Input) {
        // The receiver is gone once the run is over.
        let _ = self.arrivals.send(LoopMessage::Input {
            client: self.client,
            incarnation: self.incarnation,
            input,
        });
    }

    fn run(&self, link: &BrokerConnection, frames: &Receiver<Bytes>) {
        let (in_flight, pending) = channel();
        std::thread::scope(|scope| {
            scope.spawn(move || {
                while let Some(frame) = self.read_response(link, &pending) {
                    self.deliver(Input::FrameReceived { connection: self.id, frame });
                }
                self.deliver(Input::ConnectionClosed { connection: self.id });
            });
            if let Err(error) = self.write(link, frames, &in_flight) {
                let _ = self.arrivals.send(LoopMessage::Fatal(error.to_string()));
            }
            let _ = link.stream.socket.shutdown(Shutdown::Both);
        });
    }

    /// Writes frames until either side closes the connection.
    ///
    /// # Errors
    ///
    /// Fails if the broker supports no usable version of a request.
    fn write(
        &self,
        link: &BrokerConnection,
        frames: &Receiver<Bytes>,
        in_flight: &Sender<InFlightRequest>,
    ) -> Result<(), RemoteError> {
        for mut frame in frames {
            let (head, mut request) =
                decode_request(frame.clone()).expect("requests encoded by our clients can be decoded");
            let version = link.version(head.api_key, head.api_version)?;
            let mut subject = StrBytes::default();
            if version < head.api_version {
                subject = self.converter.down_convert(&mut request, version);
                frame = encode_request(
                    &request,
                    version,
                    head.correlation_id,
                    &head.client_id.clone().unwrap_or_default(),
                )
                .map_err(|_| RemoteError::Unsupported(head.api_key))?;
            }
            let expects_response = !matches!(request, Request::Produce(produce) if produce.acks == 0);
            if (expects_response && in_flight.send((head, version, subject)).is_err())
                || (&link.stream).write_all(&frame).is_err()
            {
                break;
            }
        }
        Ok(())
    }

    /// Reads the next response and converts it to the version that the client expects.
    fn read_response(&self, link: &BrokerConnection, pending: &Receiver<InFlightRequest>) -> Option<Bytes> {
        let frame = read_frame(&link.stream).ok()?;
        let (head, version, subject) = pending.try_recv().ok()?;
        if version == head.api_version {
            return Some(frame);
        }
        let (correlation_id, mut response) = decode_response(head.api_key, version, frame).ok()?;
        self.converter.up_convert(&mut response, version, subject);
        encode_response(&response, head.api_version, correlation_id).ok()
    }
}
