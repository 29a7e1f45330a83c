//! The HTTP server of the control port and of the metrics.

use std::io;
use std::net::TcpListener;
use std::time::Duration;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::{TokioIo, TokioTimer};
use tokio::runtime::Runtime;

/// Responds to the requests on a port until the runtime is dropped. An error of `respond` closes the connection.
pub(super) fn serve<R>(
    listener: TcpListener,
    runtime: &Runtime,
    respond: impl Fn(Request<Incoming>) -> R + Clone + Send + 'static,
) -> io::Result<()>
where
    R: Future<Output = io::Result<Response<Full<Bytes>>>> + Send + 'static,
{
    let _here = runtime.enter();
    listener.set_nonblocking(true)?;
    let listener = tokio::net::TcpListener::from_std(listener)?;
    runtime.spawn(async move {
        loop {
            let Ok((stream, _)) = listener.accept().await else {
                // Usually out of file descriptors, which are freed when a client disconnects.
                tokio::time::sleep(Duration::from_millis(100)).await;
                continue;
            };
            _ = stream.set_nodelay(true);
            let mut server = hyper::server::conn::http1::Builder::new();
            let service = service_fn(respond.clone());
            tokio::spawn(server.timer(TokioTimer::new()).serve_connection(TokioIo::new(stream), service));
        }
    });
    Ok(())
}
