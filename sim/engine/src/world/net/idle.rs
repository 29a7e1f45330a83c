//! Idle client connections: either end closes one after its `connections.max.idle.ms`, and a NAT gateway,
//! load balancer or firewall drops one without notifying either end.
//!
//! A request that awaits its response does not keep a connection open. Source:
//! `Selector.maybeCloseOldestConnection`; `rd_kafka_broker_idle_check`.
//!
//! Differs from Kafka: idle connections are closed on time, and the client notices a broker's close at once.
//! The Java client closes them when it next polls, up to `request.timeout.ms` later, and librdkafka up to 2 s
//! earlier.

use broker::io::ConnectionId;
use broker::time::Duration;
use broker::wire::{Request, decode_request};
use bytes::Bytes;
use plan::HostId;
use plan::trace::{EventData, HostState, WorldEvent};

use super::connection::{Connection, EndState};
use super::sim_net::{NetContext, SimNet};
use crate::world::control::TrafficClass;
use crate::world::event_queue::{Event, NetEvent};
use crate::world::spec::IdleLimits;

/// How long a kernel retransmits without an acknowledgement until it closes the connection. Source: Linux,
/// `tcp_retries2=15`.
const RETRANSMIT_TIME_US: u64 = 924_600_000;
/// How long a kernel sends keepalive probes without a response until it closes the connection. Source: Linux,
/// `tcp_keepalive_probes=9` and `tcp_keepalive_intvl=75`.
const PROBE_TIME_US: u64 = 675_000_000;
/// The time until a close or a drop that was due, but not possible, is tried again.
const RECHECK_US: u64 = 100_000;

const CLIENT: usize = 0;
const BROKER: usize = 1;

/// The idle state of one connection.
#[derive(Debug, Default)]
pub(super) struct Idle {
    /// When each end last wrote or read a frame.
    pub(super) active_at: [u64; 2],
    /// Whether the network discards every segment of the connection.
    pub(super) is_dropped: bool,
    /// Whether the drop has affected a request, and the client has not closed the connection since.
    has_lost_request: bool,
}

impl SimNet {
    /// Starts the idle timer of a connection that has just been established, if any limit applies to it.
    pub(super) fn watch_idle(&mut self, ctx: &mut NetContext<'_>, slot: u32) {
        let connection = &mut self.connections[slot as usize];
        connection.idle.active_at = [ctx.now; 2];
        let opener = connection.ends[CLIENT].host;
        if connection.class == TrafficClass::Client
            && !ctx.hosts[opener as usize].is_node
            && self.idle.hosts.contains_key(&HostId(opener))
        {
            self.schedule_idle_timer(ctx, slot);
        }
    }

    /// Counts a host's connection as in use during `skipped_us` of skipped steady state.
    pub(crate) fn keep_in_use(&mut self, host: u32, id: ConnectionId, skipped_us: u64) {
        if let Some(slot) = self.find(host, id) {
            for at in &mut self.connections[slot as usize].idle.active_at {
                *at += skipped_us;
            }
        }
    }

    /// Closes or drops a connection if it has been idle for long enough.
    pub(super) fn on_idle_timer(&mut self, ctx: &mut NetContext<'_>, slot: u32) {
        let connection = &self.connections[slot as usize];
        let is_due = |at: Option<u64>| at.is_some_and(|at| at <= ctx.now);
        let closes = |end| is_due(self.close_time(connection, end)) && self.can_close(ctx, connection, end);
        if closes(CLIENT) {
            let end = &connection.ends[CLIENT];
            let host = end.host;
            let id = end.id;
            self.close(ctx, host, id);
            ctx.hosts[host as usize]
                .enqueue(broker::io::Input::ConnectionClosed { connection: id }, ctx.event_queue);
        } else if closes(BROKER) {
            let notifies_client = !connection.idle.is_dropped;
            self.end_closed(ctx, slot, BROKER);
            if notifies_client {
                self.end_closed(ctx, slot, CLIENT);
            }
        } else if is_due(self.drop_time(connection))
            && connection.flows.iter().all(|flow| flow.fifo.is_empty())
        {
            let is_waiting = connection.pending_requests.awaits_response();
            self.connections[slot as usize].idle.is_dropped = true;
            if is_waiting {
                self.report_loss(ctx, slot, Vec::new());
            }
        }
        self.schedule_idle_timer(ctx, slot);
    }

    /// Discards a frame that one end writes to a dropped connection.
    pub(super) fn lose_frame(&mut self, ctx: &mut NetContext<'_>, slot: u32, from: usize, frame: Bytes) {
        if from == BROKER {
            return self.report_loss(ctx, slot, Vec::new());
        }
        // Of these timers, that of the first write closes the connection.
        let timeout = Event::Net(self.handle(slot), NetEvent::RetransmitTimeout);
        ctx.event_queue.schedule(ctx.now + RETRANSMIT_TIME_US, timeout);
        self.report_loss(ctx, slot, produced_partitions(frame));
    }

    fn report_loss(&mut self, ctx: &mut NetContext<'_>, slot: u32, partitions: Vec<i32>) {
        let Connection { ends: [client, broker], idle, .. } = &mut self.connections[slot as usize];
        if client.state != EndState::Open {
            return;
        }
        idle.has_lost_request = true;
        let event = WorldEvent::DroppedConnectionUsed {
            connection: client.id,
            broker: HostId(broker.host),
            idle_timeout: Duration::from_micros(self.idle.drop_after_us.unwrap_or(0)),
            partitions,
        };
        ctx.events.push((Some(HostId(client.host)), EventData::World(event)));
    }

    /// Reports that the client no longer uses a dropped connection. Call it when an end closes.
    pub(super) fn report_close(&mut self, ctx: &mut NetContext<'_>, slot: u32, end: usize) {
        let Connection { ends: [client, _], idle, .. } = &mut self.connections[slot as usize];
        if end == CLIENT && std::mem::take(&mut idle.has_lost_request) {
            let event = WorldEvent::DroppedConnectionClosed { connection: client.id };
            ctx.events.push((Some(HostId(client.host)), EventData::World(event)));
        }
    }

    fn schedule_idle_timer(&mut self, ctx: &mut NetContext<'_>, slot: u32) {
        let connection = &self.connections[slot as usize];
        let closes = [CLIENT, BROKER].map(|end| self.close_time(connection, end));
        if let Some(at) = closes.into_iter().chain([self.drop_time(connection)]).flatten().min() {
            let at = if at > ctx.now { at } else { ctx.now + RECHECK_US };
            ctx.event_queue.schedule(at, Event::Net(self.handle(slot), NetEvent::IdleTimer));
        }
    }

    fn limits(&self, connection: &Connection, end: usize) -> IdleLimits {
        self.idle.hosts.get(&HostId(connection.ends[end].host)).copied().unwrap_or_default()
    }

    /// Returns when an end closes the connection if it stays idle: at its own limit, or after keepalive
    /// probes that get no response.
    fn close_time(&self, connection: &Connection, end: usize) -> Option<u64> {
        let IdleLimits { close_after_us, keepalive_us } = self.limits(connection, end);
        let probes = if connection.idle.is_dropped { keepalive_us } else { None };
        let limit =
            probes.map(|us| us.saturating_add(PROBE_TIME_US)).into_iter().chain(close_after_us).min()?;
        let is_open = connection.ends[end].state != EndState::Closed;
        if !is_open {
            return None;
        }
        Some(connection.idle.active_at[end].saturating_add(limit))
    }

    /// Returns when the network drops the connection if it stays idle.
    fn drop_time(&self, connection: &Connection) -> Option<u64> {
        if self.keeps_idle_connections {
            return None;
        }
        let timeout = self.idle.drop_after_us?;
        let idle = &connection.idle;
        let is_kept_alive = self.limits(connection, CLIENT).keepalive_us.is_some_and(|us| us < timeout);
        if idle.is_dropped || is_kept_alive || connection.is_over() {
            return None;
        }
        Some(idle.active_at[CLIENT].max(idle.active_at[BROKER]).saturating_add(timeout))
    }

    /// Returns whether an end can close the connection now, without losing a request that the client writes
    /// before it notices.
    fn can_close(&self, ctx: &NetContext<'_>, connection: &Connection, end: usize) -> bool {
        let (from, to, class) = connection.route(end);
        let client = &ctx.hosts[connection.ends[CLIENT].host as usize];
        let is_quiet = connection.flows.iter().all(|flow| flow.fifo.is_empty());
        ctx.hosts[from as usize].state == HostState::Up
            && client.mailbox.is_empty()
            && (end == CLIENT || is_quiet && !self.links.is_partitioned(from, to, class))
    }
}

/// Returns the partition numbers in a Produce request; none for another request.
fn produced_partitions(frame: Bytes) -> Vec<i32> {
    let Ok((_, Request::Produce(request))) = decode_request(frame) else { return Vec::new() };
    request.topic_data.iter().flat_map(|topic| &topic.partition_data).map(|data| data.index).collect()
}
