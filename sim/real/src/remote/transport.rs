//! A TCP connection, with or without TLS, that one thread can read while another writes.

use std::io::{self, Read, Write};
use std::net::{IpAddr, SocketAddr, TcpStream, ToSocketAddrs};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use broker::io::Address;
use socket2::{Domain, Socket, Type};
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, ClientConnection};

/// A byte stream to a broker. A reference to it reads and writes.
pub struct Transport {
    /// The socket. Its read timeout is the one with which the connection was opened.
    pub socket: TcpStream,
    /// The lock is never held while the socket blocks.
    tls: Option<Mutex<ClientConnection>>,
}

impl Transport {
    /// Connects from the local address `source` or from any, and completes the TLS handshake.
    pub(super) fn open(
        source: Option<IpAddr>,
        address: &Address,
        tls: Option<Arc<ClientConfig>>,
        timeout: Duration,
    ) -> io::Result<Transport> {
        let mut socket = Err(io::ErrorKind::AddrNotAvailable.into());
        for place in (&*address.host, address.port).to_socket_addrs()? {
            socket = socket.or_else(|_| connect(source, place, timeout));
        }
        let mut socket = socket?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(timeout))?;
        let Some(config) = tls else { return Ok(Transport { socket, tls: None }) };
        let name = ServerName::try_from(address.host.to_string()).map_err(io::Error::other)?;
        let mut session = ClientConnection::new(config, name).map_err(io::Error::other)?;
        while session.is_handshaking() {
            session.complete_io(&mut socket)?;
        }
        Ok(Transport { socket, tls: Some(Mutex::new(session)) })
    }
}

fn connect(source: Option<IpAddr>, to: SocketAddr, timeout: Duration) -> io::Result<TcpStream> {
    let socket = Socket::new(Domain::for_address(to), Type::STREAM, None)?;
    if let Some(source) = source {
        socket.bind(&SocketAddr::new(source, 0).into())?;
    }
    socket.connect_timeout(&to.into(), timeout)?;
    Ok(socket.into())
}

fn lock(tls: &Mutex<ClientConnection>) -> MutexGuard<'_, ClientConnection> {
    tls.lock().expect("no thread panics while it has the lock")
}

impl Read for &Transport {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let Some(tls) = &self.tls else { return (&self.socket).read(buffer) };
        loop {
            match lock(tls).reader().read(buffer) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                result => return result,
            }
            self.socket.peek(&mut [0])?;
            let mut session = lock(tls);
            session.read_tls(&mut &self.socket)?;
            session.process_new_packets().map_err(io::Error::other)?;
        }
    }
}

impl Write for &Transport {
    fn write(&mut self, buffer: &[u8]) -> io::Result<usize> {
        let Some(tls) = &self.tls else { return (&self.socket).write(buffer) };
        let mut session = lock(tls);
        let mut records = Vec::new();
        let count = session.writer().write(buffer)?;
        while session.wants_write() {
            session.write_tls(&mut records)?;
        }
        drop(session);
        (&self.socket).write_all(&records)?;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
