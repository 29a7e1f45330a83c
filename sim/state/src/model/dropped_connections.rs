//! The periods in which a client uses a connection that the network has dropped for being idle.

use broker::io::ConnectionId;
use broker::time::{Duration, Instant};
use plan::HostId;
use plan::trace::WorldEvent;

use super::Model;

/// The time from the first lost request or response of a dropped connection until the client closes it.
#[derive(Debug, Clone)]
pub struct DroppedConnection {
    pub client: HostId,
    id: ConnectionId,
    /// The idle time after which the network drops a connection.
    pub idle_timeout: Duration,
    pub from: Instant,
    /// The end of the period; `None` while the client has the connection open.
    pub to: Option<Instant>,
}

impl Model {
    pub(super) fn track_dropped_connections(&mut self, client: HostId, data: &WorldEvent) {
        let all = &mut self.dropped_connections;
        let mut open = all.iter_mut().filter(|dropped| dropped.client == client && dropped.to.is_none());
        match *data {
            WorldEvent::DroppedConnectionUsed { connection: id, idle_timeout, .. }
                if open.all(|dropped| dropped.id != id) =>
            {
                all.push(DroppedConnection { client, id, idle_timeout, from: self.now, to: None });
            }
            WorldEvent::DroppedConnectionClosed { connection } => {
                for dropped in open.filter(|dropped| dropped.id == connection) {
                    dropped.to = Some(self.now);
                }
            }
            WorldEvent::Stopped { .. } => {
                for dropped in open {
                    dropped.to = Some(self.now);
                }
            }
            _ => {}
        }
    }

    /// Returns the dropped connections that clients have used, oldest first.
    pub fn dropped_connections(&self) -> &[DroppedConnection] {
        &self.dropped_connections
    }

    /// Returns a dropped connection that one of these clients is using now.
    pub fn open_dropped_connection(&self, clients: &[HostId]) -> Option<&DroppedConnection> {
        self.dropped_connections
            .iter()
            .rfind(|dropped| dropped.to.is_none() && clients.contains(&dropped.client))
    }

    /// Returns for how much of a period a client was using at least one dropped connection.
    pub fn time_on_dropped_connections(&self, client: HostId, period: (Instant, Instant)) -> Duration {
        let (from, to) = period;
        let mut counted_to = from;
        let mut time = Duration::ZERO;
        for dropped in self.dropped_connections.iter().filter(|dropped| dropped.client == client) {
            let end = dropped.to.unwrap_or(to).min(to);
            time += end.saturating_since(dropped.from.max(counted_to));
            counted_to = counted_to.max(end);
        }
        time
    }
}
