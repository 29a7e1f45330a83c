//! Client connections over real sockets: passes request frames to the simulation and writes the brokers'
//! responses back.
//!
//! As in Kafka, a connection has one request in progress at a time; the next one is read ahead and waits. A
//! client that sends too fast or does not read its responses therefore holds at most two requests and one
//! response, and does not delay other clients. An invalid frame closes only its own connection.

use std::cell::RefCell;
use std::future::Future;
use std::io;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::Sender;
use std::time::Duration;

use broker::collections::VecMap;
use broker::config::SocketLimits;
use broker::io::{Address, Peer};
use broker::wire::{Request, decode_request};
use bytes::{Buf, Bytes, BytesMut};
use engine::host::ExternalInput;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::runtime::Runtime;
use tokio::sync::mpsc::{self, UnboundedReceiver, unbounded_channel};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;

/// The minimum size of a read buffer, in bytes.
const MIN_READ_BYTES: usize = 65_536;

/// The length of a listener's queue of connections, as in the standard library.
const BACKLOG: u32 = 128;

/// A broker's client listener.
pub struct Endpoint {
    /// The listening socket.
    pub listener: TcpListener,
    /// The broker's advertised address, which also identifies it.
    pub address: Address,
    /// The limits on connections and requests.
    pub limits: SocketLimits,
    /// The TLS settings, if the listener uses TLS.
    pub tls: Option<Arc<ServerConfig>>,
}

/// The state that a broker's connections share.
struct Broker {
    address: Address,
    limits: SocketLimits,
    tls: Option<TlsAcceptor>,
    /// The memory pool for requests in progress (`queued.max.request.bytes`); `None` if unlimited.
    memory: Option<Arc<Semaphore>>,
    /// The number of connections accepted so far by all brokers.
    clients: Arc<AtomicU64>,
    arrivals: Sender<ExternalInput>,
}

/// The part of `queued.max.request.bytes` that a request holds.
type Memory = Option<OwnedSemaphorePermit>;

/// The ports of all brokers. Clients are served until it is dropped.
pub struct Sockets {
    /// The runtime on which connections are served.
    pub runtime: Runtime,
    ports: Vec<Port>,
}

/// A broker's port.
struct Port {
    broker: Arc<Broker>,
    local: SocketAddr,
    state: RefCell<PortState>,
}

enum PortState {
    /// This task accepts connections.
    Open(JoinHandle<()>),
    /// Connections are refused. The socket is bound without listening, so that the port is not given to another.
    Closed(io::Result<TcpSocket>),
}

impl Sockets {
    /// Opens or closes the port of the broker with this advertised address, unless it is in that state.
    pub fn set_open(&self, address: &Address, is_open: bool) {
        let Some(port) = self.ports.iter().find(|port| port.broker.address == *address) else { return };
        let mut state = port.state.borrow_mut();
        if matches!(*state, PortState::Open(_)) == is_open {
            return;
        }
        let _here = self.runtime.enter();
        let unbound = PortState::Closed(Err(io::ErrorKind::NotConnected.into()));
        *state = match std::mem::replace(&mut *state, unbound) {
            PortState::Open(task) => {
                task.abort();
                // The listener is closed once its task has ended.
                let _ = self.runtime.block_on(task);
                PortState::Closed(bind(port.local))
            }
            PortState::Closed(socket) => {
                let socket = socket.or_else(|_| bind(port.local));
                let broker = port.broker.clone();
                let listener = socket.and_then(|socket| socket.listen(BACKLOG));
                PortState::Open(self.runtime.spawn(async move {
                    match listener {
                        Ok(listener) => accept(listener, broker).await,
                        Err(error) => {
                            tracing::error!(%error, port = broker.address.port, "failed to listen again")
                        }
                    }
                }))
            }
        };
    }
}

fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = if address.is_ipv4() { TcpSocket::new_v4()? } else { TcpSocket::new_v6()? };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket)
}

/// Starts accepting clients.
///
/// # Errors
///
/// Fails if the operating system cannot provide a thread or socket.
pub fn open(endpoints: Vec<Endpoint>, arrivals: &Sender<ExternalInput>) -> io::Result<Sockets> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let _here = runtime.enter();
    let clients = Arc::new(AtomicU64::new(0));
    let mut ports = Vec::new();
    for Endpoint { listener, address, limits, tls } in endpoints {
        listener.set_nonblocking(true)?;
        let local = listener.local_addr()?;
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let memory = limits.queued_request_bytes_max.map(|bytes| Arc::new(Semaphore::new(bytes as usize)));
        let clients = clients.clone();
        let arrivals = arrivals.clone();
        let tls = tls.map(TlsAcceptor::from);
        let broker = Arc::new(Broker { address, limits, tls, memory, clients, arrivals });
        let state = RefCell::new(PortState::Open(runtime.spawn(accept(listener, broker.clone()))));
        ports.push(Port { broker, local, state });
    }
    Ok(Sockets { runtime, ports })
}

/// Accepts connections. Those beyond `max.connections` wait in the backlog; those beyond
/// `max.connections.per.ip` are closed. Source: `ConnectionQuotas`.
async fn accept(listener: tokio::net::TcpListener, broker: Arc<Broker>) {
    let permits = Arc::new(Semaphore::new(broker.limits.connections_max as usize));
    let max_per_ip = broker.limits.connections_per_ip_max as usize;
    let mut of_ip: VecMap<IpAddr, Arc<Semaphore>> = VecMap::new();
    while let Ok(permit) = permits.clone().acquire_owned().await {
        let Ok((stream, from)) = listener.accept().await else {
            // Usually out of file descriptors, which are freed when a client disconnects.
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        of_ip.retain(|_, permits| permits.available_permits() < max_per_ip);
        let permits = of_ip.entry(from.ip()).or_insert_with(|| Arc::new(Semaphore::new(max_per_ip)));
        let Ok(ip_permit) = permits.clone().try_acquire_owned() else { continue };
        let broker = broker.clone();
        tokio::spawn(async move {
            if let Err(error) = serve_connection(stream, from, &broker).await {
                tracing::info!(%error, %from, "failed to set up a client's connection");
            }
            drop((permit, ip_permit));
        });
    }
}

/// Serves a connection until it ends. Fails if it cannot be set up, as when the TLS handshake fails.
async fn serve_connection(mut stream: TcpStream, from: SocketAddr, broker: &Broker) -> io::Result<()> {
    let host = from.ip().to_canonical();
    let port = from.port();
    stream.set_nodelay(true)?;
    let Some(acceptor) = &broker.tls else {
        let (reader, writer) = stream.split();
        exchange_frames(reader, writer, Peer { host, certificate_subject: None }, port, broker).await;
        return Ok(());
    };
    let stream = with_idle_timeout(broker.limits.idle_max, || false, acceptor.accept(stream)).await?;
    let certificate = stream.get_ref().1.peer_certificates().and_then(<[_]>::first);
    let subject = certificate.map(|der| super::tls::subject(der).ok_or(io::ErrorKind::InvalidData));
    let peer = Peer { host, certificate_subject: subject.transpose()? };
    let (reader, writer) = tokio::io::split(stream);
    exchange_frames(reader, writer, peer, port, broker).await;
    Ok(())
}

async fn exchange_frames(
    reader: impl AsyncRead + Unpin,
    writer: impl AsyncWrite + Unpin,
    peer: Peer,
    port: u16,
    broker: &Broker,
) {
    let client = broker.clients.fetch_add(1, Ordering::Relaxed);
    let (respond, responses) = unbounded_channel();
    let to = broker.address.clone();
    let respond = Box::new(move |frame| _ = respond.send(frame));
    if broker
        .arrivals
        .send(ExternalInput::Connected { client, port, to, peer: Arc::new(peer), respond })
        .is_err()
    {
        return;
    }
    let (slots, in_flight) = mpsc::channel(1);
    let requests = RequestReader { reader, received: BytesMut::new(), broker, slots };
    // The connection ends when either direction ends.
    tokio::select! {
        _ = requests.forward(client) => {}
        _ = write_responses(writer, responses, in_flight, broker.limits.idle_max) => {}
    }
    let _ = broker.arrivals.send(ExternalInput::Closed { client });
}

/// The reading half of a client connection.
struct RequestReader<'a, R> {
    reader: R,
    received: BytesMut,
    broker: &'a Broker,
    /// A channel with one slot, held by the request in progress.
    slots: mpsc::Sender<Memory>,
}

impl<R: AsyncRead + Unpin> RequestReader<'_, R> {
    /// Passes each request to the simulation once the previous one has its response.
    async fn forward(mut self, client: u64) -> io::Result<()> {
        loop {
            let (frame, memory) = self.next().await?;
            let slot = self.slots.clone().reserve_owned().await.map_err(|_| io::ErrorKind::BrokenPipe)?;
            let taken: Option<Box<dyn Send>> = if expects_response(&frame) {
                slot.send(memory);
                None
            } else {
                Some(Box::new((slot, memory)))
            };
            let sent = self.broker.arrivals.send(ExternalInput::Frame { client, frame, taken });
            sent.map_err(|_| io::ErrorKind::BrokenPipe)?;
        }
    }

    /// Reads the next frame, including its length prefix, and reserves memory for it.
    ///
    /// # Errors
    ///
    /// Fails on an I/O error or an invalid frame length.
    async fn next(&mut self) -> io::Result<(Bytes, Memory)> {
        self.receive(4).await?;
        let len = u32::try_from((&self.received[..]).get_i32()).ok();
        let len = len.filter(|len| *len <= self.broker.limits.request_max_bytes);
        let len = len.ok_or(io::ErrorKind::InvalidData)?;
        let memory = match &self.broker.memory {
            Some(memory) => memory.clone().acquire_many_owned(len).await.ok(),
            None => None,
        };
        self.receive(len as usize + 4).await?;
        Ok((self.received.split_to(len as usize + 4).freeze(), memory))
    }

    /// Reads until `len` bytes are buffered. Logs retain slices of this buffer, so it must not be
    /// over-allocated.
    async fn receive(&mut self, len: usize) -> io::Result<()> {
        if self.received.capacity() < len {
            self.received.reserve((len - self.received.len()).max(MIN_READ_BYTES));
        }
        while self.received.len() < len {
            let is_waiting = || self.slots.capacity() == 0;
            let read = self.reader.read_buf(&mut self.received);
            if with_idle_timeout(self.broker.limits.idle_max, is_waiting, read).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(())
    }
}

/// Returns whether the request gets a response. Produce with `acks=0` does not. An undecodable request closes
/// the connection, which counts as a response.
fn expects_response(frame: &Bytes) -> bool {
    const PRODUCE: [u8; 2] = [0, 0];
    frame.get(4..6) != Some(&PRODUCE)
        || !matches!(decode_request(frame.clone()), Ok((_, Request::Produce(request))) if request.acks == 0)
}

/// Writes responses to the client as fast as it reads them.
async fn write_responses(
    mut writer: impl AsyncWrite + Unpin,
    mut responses: UnboundedReceiver<Option<Bytes>>,
    mut in_flight: mpsc::Receiver<Memory>,
    idle_max: Option<Duration>,
) -> io::Result<()> {
    while let Some(mut frame) = responses.recv().await.flatten() {
        while frame.has_remaining() {
            with_idle_timeout(idle_max, || false, writer.write_buf(&mut frame)).await?;
        }
        // TLS buffers what the socket does not take at once.
        with_idle_timeout(idle_max, || false, writer.flush()).await?;
        drop(in_flight.recv().await);
    }
    with_idle_timeout(idle_max, || false, writer.shutdown()).await
}

/// Waits for the client for at most `connections.max.idle.ms`. Time in which the client waits for a response
/// is not idle time.
async fn with_idle_timeout<T>(
    idle_max: Option<Duration>,
    is_waiting: impl Fn() -> bool,
    act: impl Future<Output = io::Result<T>>,
) -> io::Result<T> {
    let mut act = std::pin::pin!(act);
    let Some(idle_max) = idle_max else { return act.await };
    // Poll in tenths of the limit, so that idle time counts from our last response.
    let mut idle_tenths = 0;
    loop {
        match tokio::time::timeout(idle_max / 10, &mut act).await {
            Ok(done) => return done,
            Err(_) if is_waiting() => idle_tenths = 0,
            Err(_) if idle_tenths < 10 => idle_tenths += 1,
            Err(_) => return Err(io::ErrorKind::TimedOut.into()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read, Write};
    use std::net::TcpStream;
    use std::sync::mpsc::{Receiver, channel};

    use engine::host::ResponseCallback;

    use super::*;

    /// Listeners without a cluster behind them: the test plays the brokers.
    struct TestServer {
        ports: Vec<u16>,
        inbox: Receiver<ExternalInput>,
        _sockets: Sockets,
    }

    impl TestServer {
        fn new(limits: &[(&str, &str)]) -> TestServer {
            let limits =
                limits.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
            let (arrivals, inbox) = channel();
            let endpoint = |_| {
                let listener = TcpListener::bind("127.0.0.1:0").unwrap();
                let address = Address::new("127.0.0.1", listener.local_addr().unwrap().port());
                Endpoint { listener, address, limits: SocketLimits::from_map(&limits).unwrap(), tls: None }
            };
            let endpoints: Vec<Endpoint> = (0..2).map(endpoint).collect();
            let ports = endpoints.iter().map(|endpoint| endpoint.address.port).collect();
            TestServer { ports, inbox, _sockets: open(endpoints, &arrivals).unwrap() }
        }

        fn client(&self, endpoint: usize) -> (TcpStream, ResponseCallback) {
            let stream = TcpStream::connect(("127.0.0.1", self.ports[endpoint])).unwrap();
            let ExternalInput::Connected { respond, .. } = self.next() else {
                panic!("expected a connection")
            };
            (stream, respond)
        }

        fn next(&self) -> ExternalInput {
            self.inbox.recv_timeout(Duration::from_secs(30)).expect("expected an arrival")
        }

        fn frame(&self) -> Bytes {
            let ExternalInput::Frame { frame, .. } = self.next() else { panic!("expected a frame") };
            frame
        }

        /// Asserts that a client of the other listener is served a thousand times and that nothing else
        /// arrives.
        fn is_quiet(&self, (friend, respond): &mut (TcpStream, ResponseCallback)) {
            for _ in 0..1_000 {
                friend.write_all(&request(b"friend")).unwrap();
                assert_eq!(self.frame(), request(b"friend"));
                respond(Some(Bytes::from_static(b"x")));
                friend.read_exact(&mut [0]).unwrap();
            }
        }
    }

    fn request(text: &[u8]) -> Bytes {
        [&(text.len() as u32).to_be_bytes(), text].concat().into()
    }

    #[test]
    fn a_client_that_does_not_read_responses_is_muted_without_affecting_others() {
        let server = TestServer::new(&[]);
        let mut friend = server.client(1);
        let (mut greedy, respond) = server.client(0);
        greedy.write_all(&[request(b"first"), request(b"second")].concat()).unwrap();
        assert_eq!(server.frame(), request(b"first"));
        server.is_quiet(&mut friend);
        // More than the socket buffers can hold.
        let response = vec![7; 50_000_000];
        respond(Some(response.clone().into()));
        server.is_quiet(&mut friend);
        let mut taken = vec![0; response.len()];
        greedy.read_exact(&mut taken).unwrap();
        assert_eq!(server.frame(), request(b"second"));
    }

    #[test]
    fn requests_beyond_queued_max_request_bytes_are_not_read_until_memory_is_free() {
        let server =
            TestServer::new(&[("socket.request.max.bytes", "1000"), ("queued.max.request.bytes", "1000")]);
        let mut friend = server.client(1);
        let (mut large, respond) = server.client(0);
        let (mut small, _respond) = server.client(0);
        large.write_all(&request(&[1; 1000])).unwrap();
        assert_eq!(server.frame(), request(&[1; 1000]));
        small.write_all(&request(b"small")).unwrap();
        server.is_quiet(&mut friend);
        respond(Some(Bytes::from_static(b"x")));
        assert_eq!(server.frame(), request(b"small"));
    }

    #[test]
    fn acks_0_requests_are_read_as_fast_as_the_broker_handles_them() {
        use broker::wire::messages::ProduceRequest;
        let server = TestServer::new(&[]);
        let mut friend = server.client(1);
        let (mut careless, _respond) = server.client(0);
        let produce = Request::from(ProduceRequest::default().with_acks(0));
        let client = broker::wire::StrBytes::from_static_str("c");
        let frame = broker::wire::encode_request(&produce, 9, 1, &client).unwrap();
        careless.write_all(&[&frame[..], &frame[..]].concat()).unwrap();
        let ExternalInput::Frame { taken, .. } = server.next() else { panic!("expected a frame") };
        server.is_quiet(&mut friend);
        drop(taken);
        assert_eq!(server.frame(), frame);
    }
}
