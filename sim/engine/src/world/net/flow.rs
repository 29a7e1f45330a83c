//! Segments in flight: delivered in order, retransmitted when lost, and reset if the receiver does not know
//! the connection.

use broker::io::{ConnectionId, Input};
use plan::HostId;
use plan::trace::EventData;

use super::connection::{EndState, Segment};
use super::sim_net::{NetContext, SimNet};
use crate::world::control::EffectId;
use crate::world::event_queue::{Event, NetEvent};

/// The sender closes the connection when nothing was delivered for this long. Source: ours (`tcp_retries2`
/// gives about 15 minutes; a run is shorter, and Kafka's `request.timeout.ms` of 30 s acts long before
/// either).
const RETRANSMIT_LIMIT_US: u64 = 60_000_000;

impl SimNet {
    /// Transmits the queued segments, up to the first loss.
    pub(super) fn transmit(&mut self, ctx: &mut NetContext<'_>, slot: u32, from: usize) {
        let connection = &self.connections[slot as usize];
        if !connection.flows[from].held_by.is_empty() {
            return;
        }
        let (source, target, class) = connection.route(from);
        while self.connections[slot as usize].flows[from].in_flight
            < self.connections[slot as usize].flows[from].fifo.len()
        {
            let flow = &self.connections[slot as usize].flows[from];
            let bytes = flow.fifo[flow.in_flight].bytes();
            match self.links.transmit_bytes(ctx.now, source, target, class, bytes) {
                Some(latency) => self.schedule_arrival(ctx, slot, from, latency),
                None => return self.retry_later(ctx, slot, from),
            }
        }
    }

    /// Ends a network partition or a link fault. The segments that waited for bandwidth are sent at the new rate.
    /// Returns whether the fault was active.
    pub(crate) fn heal_links(&mut self, ctx: &mut NetContext<'_>, id: EffectId) -> bool {
        let queued = self.links.clear_queues(id, ctx.now);
        let was_active = self.links.heal(id);
        for slot in 0..self.connections.len() as u32 {
            for from in 0..2 {
                let connection = &mut self.connections[slot as usize];
                let (source, target, _) = connection.route(from);
                let flow = &mut connection.flows[from];
                if flow.in_flight > 0 && queued.contains(&(source, target)) {
                    flow.window += 1;
                    flow.in_flight = 0;
                    flow.last_arrival = ctx.now;
                    self.transmit(ctx, slot, from);
                }
            }
        }
        was_active
    }

    /// Transmits the first queued segment with this latency.
    pub(super) fn schedule_arrival(
        &mut self,
        ctx: &mut NetContext<'_>,
        slot: u32,
        from: usize,
        latency: u64,
    ) {
        let handle = self.handle(slot);
        let flow = &mut self.connections[slot as usize].flows[from];
        flow.last_arrival = flow.last_arrival.max(ctx.now + latency);
        flow.in_flight += 1;
        let event = NetEvent::Arrive { from: from as u8, window: flow.window };
        ctx.event_queue.schedule(flow.last_arrival, Event::Net(handle, event));
    }

    /// Handles the arrival of the oldest in-flight segment.
    pub(super) fn arrive(&mut self, ctx: &mut NetContext<'_>, slot: u32, from: usize, window: u32) {
        let connection = &mut self.connections[slot as usize];
        let (source, target, class) = connection.route(from);
        let flow = &mut connection.flows[from];
        if flow.window != window || flow.in_flight == 0 {
            return;
        }
        if connection.idle.is_dropped {
            flow.in_flight -= 1;
            flow.fifo.pop_front();
            return;
        }
        if self.links.is_partitioned(source, target, class) || !ctx.hosts[target as usize].is_powered {
            return self.lose_window(ctx, slot, from);
        }
        if connection.ends[1 - from].state == EndState::Closed {
            return self.arrive_at_closed_end(ctx, slot, from);
        }
        if self.is_intercepted(ctx, slot, from) {
            return;
        }
        let connection = &mut self.connections[slot as usize];
        let flow = &mut connection.flows[from];
        flow.in_flight -= 1;
        flow.blocked_since = None;
        flow.rto_us = None;
        let segment = flow.fifo.pop_front();
        let id = connection.ends[1 - from].id;
        match segment {
            Some(Segment::Frame { mut frame, .. }) => {
                connection.idle.active_at[1 - from] = ctx.now;
                if from == 1 {
                    connection.pending_requests.on_response(&frame);
                    let request = connection.take_coordinator_request(&frame);
                    if let Some(replacement) = connection.pending_requests.take_replacement(&frame) {
                        let (response, event) = replacement.deliver();
                        frame = response;
                        ctx.events.push((Some(HostId(target)), EventData::World(event)));
                    } else if let Some(event) = request.and_then(|sent| sent.error_in(&frame, HostId(source)))
                    {
                        ctx.events.push((Some(HostId(target)), EventData::World(event)));
                    }
                } else if let Some(event) = connection.arrival_of(&frame) {
                    ctx.events.push((Some(HostId(source)), EventData::World(event)));
                }
                connection.flows[from].delivered_bytes += frame.len() as u64;
                ctx.hosts[target as usize]
                    .enqueue(Input::FrameReceived { connection: id, frame }, ctx.event_queue);
            }
            Some(Segment::Open) => self.accept(ctx, slot),
            Some(Segment::Fin | Segment::Rst) => self.end_closed(ctx, slot, 1 - from),
            None => {}
        }
    }

    fn accept(&mut self, ctx: &mut NetContext<'_>, slot: u32) {
        let connection = &mut self.connections[slot as usize];
        let Some(listener) = connection.listener else { return };
        let host = connection.ends[1].host;
        let id = ConnectionId::incoming(self.accepted[host as usize]);
        self.accepted[host as usize] += 1;
        connection.ends[1].id = id;
        connection.ends[1].state = EndState::Open;
        let input = match connection.external.clone() {
            Some(peer) => Input::ExternalClientAccepted { connection: id, peer },
            None => Input::ConnectionAccepted { connection: id, listener },
        };
        self.remember_port(host, id, slot);
        ctx.hosts[host as usize].enqueue(input, ctx.event_queue);
    }

    /// Handles a segment that reaches a running machine whose end of the connection is closed.
    fn arrive_at_closed_end(&mut self, ctx: &mut NetContext<'_>, slot: u32, from: usize) {
        let handle = self.handle(slot);
        let connection = &mut self.connections[slot as usize];
        let (source, target, class) = connection.route(from);
        let is_closing = !connection.flows[1 - from].fifo.is_empty();
        let flow = &mut connection.flows[from];
        if is_closing {
            // The other direction carries the end of the connection; this segment comes too late to matter.
            flow.fifo.pop_front();
            flow.in_flight -= 1;
        } else if connection.ends[from].state == EndState::Closed {
            self.release(slot);
        } else if let Some(latency) = self.links.transmit(target, source, class) {
            flow.window += 1;
            flow.in_flight = 0;
            let at = connection.flows[1 - from].last_arrival.max(ctx.now + latency);
            ctx.event_queue.schedule(at, Event::Net(handle, NetEvent::Reset { at: from as u8 }));
        } else {
            self.lose_window(ctx, slot, from);
        }
    }

    /// Handles the arrival of a reset (RST).
    pub(super) fn reset(&mut self, ctx: &mut NetContext<'_>, slot: u32, at: usize) {
        let (to, from, class) = self.connections[slot as usize].route(at);
        if self.links.is_partitioned(from, to, class) {
            return self.lose_window(ctx, slot, at);
        }
        self.end_closed(ctx, slot, at);
    }

    /// Discards all in-flight segments, since those after a lost one have to wait for it anyway.
    fn lose_window(&mut self, ctx: &mut NetContext<'_>, slot: u32, from: usize) {
        let flow = &mut self.connections[slot as usize].flows[from];
        flow.window += 1;
        flow.in_flight = 0;
        if flow.is_orphaned {
            flow.fifo.clear();
        } else {
            self.retry_later(ctx, slot, from);
        }
    }

    fn retry_later(&mut self, ctx: &mut NetContext<'_>, slot: u32, from: usize) {
        let handle = self.handle(slot);
        let (source, target, _) = self.connections[slot as usize].route(from);
        let flow = &mut self.connections[slot as usize].flows[from];
        flow.blocked_since.get_or_insert(ctx.now);
        if flow.will_retry {
            return;
        }
        flow.will_retry = true;
        let rto_us = flow.rto_us.unwrap_or_else(|| {
            let mut rng = self.links.seed.stream(&format!("net/rto/{source}-{target}/{}", ctx.now));
            self.timing.first_rto.sample(&mut rng).as_micros() as u64
        });
        ctx.event_queue
            .schedule(ctx.now + rto_us, Event::Net(handle, NetEvent::Retransmit { from: from as u8 }));
        flow.rto_us = Some((rto_us * 2).min(self.timing.rto_max_us));
    }

    pub(super) fn retransmit(&mut self, ctx: &mut NetContext<'_>, slot: u32, from: usize) {
        let flow = &mut self.connections[slot as usize].flows[from];
        flow.will_retry = false;
        let has_timed_out = flow.blocked_since.is_some_and(|since| ctx.now >= since + RETRANSMIT_LIMIT_US);
        if flow.is_orphaned || flow.in_flight == flow.fifo.len() {
            return;
        }
        if has_timed_out {
            flow.window += 1;
            flow.in_flight = 0;
            flow.fifo.clear();
            flow.is_orphaned = true;
            return self.end_closed(ctx, slot, from);
        }
        self.transmit(ctx, slot, from);
    }
}
