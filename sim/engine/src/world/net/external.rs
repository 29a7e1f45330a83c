//! The hosts at which the connections of `serve`'s clients begin.
//!
//! A connection is opened before its first request names the client, and a fault can name a client at any time.
//! So connections move from the default host to that of their client.

use broker::collections::VecMap;
use broker::io::ConnectionId;

use super::injected_errors::client_id;
use super::sim_net::SimNet;

#[derive(Debug, Default)]
pub(super) struct ExternalRoutes {
    /// The host of each `client.id` that has its own.
    hosts: VecMap<Vec<u8>, u32>,
    /// The host of each open connection, and its `client.id` once that is known.
    connections: VecMap<ConnectionId, (u32, Option<Vec<u8>>)>,
}

impl SimNet {
    /// Registers the connection of an external client, which begins at `host`.
    pub(crate) fn add_external(&mut self, id: ConnectionId, host: u32) {
        self.external.connections.insert(id, (host, None));
    }

    /// Forgets the connection of an external client, and returns its host.
    pub(crate) fn remove_external(&mut self, id: ConnectionId) -> Option<u32> {
        self.external.connections.remove(&id).map(|(host, _)| host)
    }

    /// Returns the host at which an external client's connection begins.
    pub(crate) fn external_host(&self, id: ConnectionId) -> Option<u32> {
        self.external.connections.get(&id).map(|(host, _)| *host)
    }

    /// Takes the `client.id` of a connection from its first request, and moves it to that client's host.
    pub(crate) fn identify_external(&mut self, id: ConnectionId, request: &[u8]) {
        let Some((_, stored_id @ None)) = self.external.connections.get_mut(&id) else { return };
        let client = stored_id.insert(client_id(request).unwrap_or_default().to_vec());
        if let Some(&host) = self.external.hosts.get(&*client) {
            self.move_external(id, host);
        }
    }

    /// See [`crate::world::Control::route_client`].
    pub(crate) fn route_client(&mut self, client_id: &str, host: u32) {
        self.external.hosts.insert(client_id.into(), host);
        let all = self.external.connections.iter();
        let of_client = all.filter(|(_, (_, stored_id))| stored_id.as_deref() == Some(client_id.as_bytes()));
        for id in of_client.map(|(id, _)| *id).collect::<Vec<_>>() {
            self.move_external(id, host);
        }
    }

    fn move_external(&mut self, id: ConnectionId, to: u32) {
        let Some((host, _)) = self.external.connections.get_mut(&id) else { return };
        let from = std::mem::replace(host, to);
        if let Some(slot) = self.find(from, id) {
            self.forget_port(from, id);
            self.remember_port(to, id, slot);
            self.connections[slot as usize].ends[0].host = to;
        }
    }
}
