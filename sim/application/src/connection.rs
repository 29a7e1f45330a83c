//! A byte stream to a broker over the simulated network.

use std::convert::Infallible;
use std::io::{self, ErrorKind};
use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use broker::io::{Address, ConnectionId, Effect, Input};
use broker::time::Instant;
use bytes::BytesMut;
use engine::world::Outputs;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::client::{Client, Handle};

/// The size of the length that precedes each Kafka message.
const LENGTH_BYTES: usize = 4;

/// A connection to a broker, in place of a `TcpStream`. Network faults affect it, and dropping it closes it.
///
/// Differs from TCP: bytes are sent once they complete a Kafka message, a write never waits, and `shutdown`
/// closes both directions.
pub struct Connection(Handle<Socket>);

#[derive(Default)]
struct Socket {
    is_opened: bool,
    is_closed: bool,
    received: BytesMut,
    unsent: BytesMut,
}

/// Returns the id of a socket's only connection.
fn id() -> ConnectionId {
    ConnectionId::outgoing(0)
}

impl Client for Socket {
    fn step(&mut self, _now: Instant, input: Input, _out: &mut Outputs) {
        match input {
            Input::ConnectionOpened { .. } => self.is_opened = true,
            Input::ConnectionClosed { .. } => self.is_closed = true,
            Input::FrameReceived { frame, .. } => self.received.extend_from_slice(&frame),
            _ => {}
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        None
    }
}

impl Socket {
    fn write(&mut self, bytes: &[u8], out: &mut Outputs) -> io::Result<usize> {
        if self.is_closed {
            return Err(ErrorKind::BrokenPipe.into());
        }
        self.unsent.extend_from_slice(bytes);
        while let Some(length) = self.unsent.first_chunk().map(|length| u32::from_be_bytes(*length) as usize)
            && self.unsent.len() - LENGTH_BYTES >= length
        {
            let frame = self.unsent.split_to(LENGTH_BYTES + length).freeze();
            out.effects.push(Effect::Send { connection: id(), frame });
        }
        Ok(bytes.len())
    }
}

impl Connection {
    pub(crate) async fn open(host: &str, port: u16) -> io::Result<Connection> {
        let Ok(socket) = Handle::new(|_, _, _| Ok::<_, Infallible>(Socket::default()));
        let to = Address::new(host, port);
        socket.call(|_, _, out| out.effects.push(Effect::Connect { connection: id(), to }));
        match socket
            .wait(None, |state, _, _| (state.is_opened || state.is_closed).then_some(state.is_opened))
            .await
        {
            Some(true) => Ok(Connection(socket)),
            _ => Err(io::Error::new(
                ErrorKind::ConnectionRefused,
                format!("failed to connect to {host}:{port}"),
            )),
        }
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let read = self.0.wait(None, |socket, _, _| {
            let count = socket.received.len().min(buffer.remaining());
            let is_ready = socket.is_closed || !socket.received.is_empty();
            if !is_ready {
                return None;
            }
            buffer.put_slice(&socket.received.split_to(count));
            Some(())
        });
        pin!(read).poll(context).map(|_| Ok(()))
    }
}

impl AsyncWrite for Connection {
    fn poll_write(self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Poll::Ready(self.0.call(|socket, _, out| socket.write(bytes, out)))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.0.call(|socket, _, out| {
            socket.is_closed = true;
            out.effects.push(Effect::Close { connection: id() });
        });
        Poll::Ready(Ok(()))
    }
}
