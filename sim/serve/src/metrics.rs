//! The endpoints at which Prometheus scrapes the nodes, as it would their JMX exporters.

use std::net::{SocketAddr, TcpListener};
use std::sync::mpsc::Sender;

use axum::Router;
use axum::http::StatusCode;
use engine::host::ExternalInput;
use plan::HostId;
use simulator::metrics::{Naming, exposition};
use tokio::sync::mpsc::unbounded_channel;

use super::{ServeError, ServedCluster, listen};
use crate::http::{self, Reply};

impl ServedCluster {
    /// Opens an endpoint for each broker and controller, on consecutive ports of the address `bind`, and returns their
    /// addresses. Port 0 selects free ports.
    ///
    /// # Errors
    ///
    /// Fails if a port is taken.
    pub fn open_metrics(
        &self,
        bind: &str,
        first: u16,
        naming: &Naming,
    ) -> Result<Vec<SocketAddr>, ServeError> {
        let nodes = self.plan.hosts().filter(|(_, host)| host.kind.node_id().is_some());
        let mut addresses = Vec::new();
        for ((host, _), offset) in nodes.zip(0_u16..) {
            let port = if first == 0 { 0 } else { listen::nth_port("--metrics", first, offset)? };
            let failed = |error| {
                ServeError::Socket(format!(
                    "failed to listen on {bind}:{port}: {error}; choose other ports with --metrics"
                ))
            };
            let listener = TcpListener::bind((bind, port)).map_err(failed)?;
            addresses.push(listener.local_addr().map_err(failed)?);
            let arrivals = self.arrivals.clone();
            let naming = naming.clone();
            let router = Router::new().fallback(move || respond(host, arrivals, naming));
            http::serve(listener, &self.sockets.runtime, router).map_err(failed)?;
        }
        Ok(addresses)
    }
}

/// Returns the metrics of a node, or an error that fails the scrape if it is down or paused.
async fn respond(host: HostId, arrivals: Sender<ExternalInput>, naming: Naming) -> Reply {
    let (responder, mut response) = unbounded_channel();
    // If the cluster has stopped, the responder is dropped.
    _ = arrivals
        .send(ExternalInput::Call(Box::new(move |_, control| _ = responder.send(control.scrape(host)))));
    match response.recv().await.flatten() {
        Some(scrape) => Reply::text("text/plain; version=0.0.4; charset=utf-8", exposition(scrape, &naming)),
        None => Reply::error(StatusCode::SERVICE_UNAVAILABLE, "the node is down or paused"),
    }
}
