//! Connection setup: a round trip, a refusal, or no response until the process or its kernel gives up.

use std::sync::Arc;

use broker::io::{Address, ConnectionId, Input, Listener, Peer};
use plan::trace::HostState;

use super::connection::{Connection, End, EndState, Flow, Phase, Segment, class_of};
use super::sim_net::{NetContext, SimNet};
use crate::world::control::TrafficClass;
use crate::world::event_queue::{Event, NetEvent};

/// The time after which Linux gives up (`tcp_syn_retries`). Kafka's nodes and clients have shorter timeouts.
const CONNECT_TIMEOUT_US: u64 = 131_000_000;
/// The retransmissions of a SYN after which its timeout starts to double. Source: Linux's `tcp_syn_linear_timeouts`.
const LINEAR_SYN_TIMEOUTS: u32 = 4;

impl SimNet {
    /// Starts opening a connection for a machine.
    ///
    /// # Errors
    ///
    /// Fails if the id is in use or is not an outgoing one, which is a bug in the machine.
    pub(crate) fn connect(
        &mut self,
        ctx: &mut NetContext<'_>,
        host: u32,
        id: ConnectionId,
        to: &Address,
    ) -> Result<(), String> {
        self.connect_for(ctx, host, id, to, None)
    }

    /// Like [`SimNet::connect`], but on behalf of a client outside the simulation if `external` is given.
    pub(crate) fn connect_for(
        &mut self,
        ctx: &mut NetContext<'_>,
        host: u32,
        id: ConnectionId,
        to: &Address,
        external: Option<Arc<Peer>>,
    ) -> Result<(), String> {
        if !id.is_outgoing() || self.find(host, id).is_some() {
            return Err(format!("asked for connection {id}, which is not free or not its own to open"));
        }
        let (target, listener) = match self.advertised.get(to) {
            Some(host) => (Some(*host), Some(Listener::Client)),
            None => (self.names.get(&to.host).copied(), Listener::from_port(to.port)),
        };
        let class = listener.map_or(TrafficClass::Client, class_of);
        let handle = self.allocate(|generation| Connection {
            generation,
            phase: Phase::Connecting,
            class,
            listener,
            external,
            ends: [
                End { host, id, state: EndState::Open },
                End { host: target.unwrap_or(host), id: ConnectionId::incoming(0), state: EndState::Closed },
            ],
            pending_requests: Default::default(),
            flows: [Flow::default(), Flow::default()],
            syns_sent: 0,
            idle: Default::default(),
        });
        self.remember_port(host, id, handle.slot);
        if target.is_none_or(|target| self.links.is_partitioned(host, target, TrafficClass::Connect)) {
            ctx.event_queue.schedule(ctx.now, Event::Net(handle, NetEvent::Refused));
            return Ok(());
        }
        ctx.event_queue.schedule(ctx.now + CONNECT_TIMEOUT_US, Event::Net(handle, NetEvent::ConnectTimeout));
        self.send_syn(ctx, handle.slot);
        Ok(())
    }

    pub(super) fn send_syn(&mut self, ctx: &mut NetContext<'_>, slot: u32) {
        let handle = self.handle(slot);
        let connection = &mut self.connections[slot as usize];
        let doublings = connection.syns_sent.saturating_sub(LINEAR_SYN_TIMEOUTS);
        let rto_us = (self.timing.syn_rto_us << doublings).min(self.timing.rto_max_us);
        connection.syns_sent += 1;
        ctx.event_queue.schedule(ctx.now + rto_us, Event::Net(handle, NetEvent::SynRetry));
        let (from, to, class) = connection.route(0);
        if let Some(latency) = self.links.transmit(from, to, class) {
            ctx.event_queue.schedule(ctx.now + latency, Event::Net(handle, NetEvent::Syn));
        }
    }

    pub(super) fn syn(&mut self, ctx: &mut NetContext<'_>, slot: u32) {
        let connection = &self.connections[slot as usize];
        let (opener, target, class) = connection.route(0);
        let host = &ctx.hosts[target as usize];
        if self.links.is_partitioned(opener, target, class) || !host.is_powered {
            return;
        }
        // The kernel of a paused process accepts a connection, and the first request then gets no response.
        let accepts = matches!(host.state, HostState::Up | HostState::Paused)
            && (host.is_node || host.program.listens())
            && connection.listener.is_some();
        let reply =
            if accepts { NetEvent::SynAck { incarnation: host.incarnation } } else { NetEvent::Refused };
        if let Some(latency) = self.links.transmit(target, opener, class) {
            ctx.event_queue.schedule(ctx.now + latency, Event::Net(self.handle(slot), reply));
        }
    }

    pub(super) fn syn_ack(&mut self, ctx: &mut NetContext<'_>, slot: u32, incarnation: u32) {
        let connection = &mut self.connections[slot as usize];
        let (opener, target, class) = connection.route(0);
        if self.links.is_partitioned(target, opener, class) {
            return;
        }
        connection.phase = Phase::Established;
        let host = &ctx.hosts[target as usize];
        if host.state != HostState::Down && host.incarnation == incarnation {
            connection.ends[1].state = EndState::Pending;
        }
        connection.flows[0].fifo.push_front(Segment::Open);
        let id = connection.ends[0].id;
        ctx.hosts[opener as usize].enqueue(Input::ConnectionOpened { connection: id }, ctx.event_queue);
        self.transmit(ctx, slot, 0);
        self.watch_idle(ctx, slot);
    }

    pub(super) fn refused(&mut self, ctx: &mut NetContext<'_>, slot: u32) {
        let (opener, target, class) = self.connections[slot as usize].route(0);
        if !self.links.is_partitioned(target, opener, class) {
            self.fail_connect(ctx, slot);
        }
    }

    pub(super) fn fail_connect(&mut self, ctx: &mut NetContext<'_>, slot: u32) {
        self.end_closed(ctx, slot, 0);
    }
}
