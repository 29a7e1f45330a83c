//! Connection resets between running machines.

use plan::HostId;

use super::connection::{EndState, Phase};
use super::sim_net::{NetContext, SimNet};
use crate::world::event_queue::{Event, NetEvent};

impl SimNet {
    /// Ends the open connections between machines of `from` and of `to`. Returns how many there were.
    pub(crate) fn reset_between(
        &mut self,
        ctx: &mut NetContext<'_>,
        from: &[HostId],
        to: &[HostId],
        notifies_peer: bool,
    ) -> usize {
        let mut count = 0;
        for slot in 0..self.connections.len() as u32 {
            let connection = &self.connections[slot as usize];
            let host = |end: usize| HostId(connection.ends[end].host);
            let is_it = |end: &usize| {
                from.contains(&host(*end))
                    && to.contains(&host(1 - end))
                    && connection.ends[*end].state == EndState::Open
            };
            let end = if connection.phase == Phase::Established { (0..2).find(is_it) } else { None };
            let Some(end) = end else { continue };
            count += 1;
            if notifies_peer {
                self.reset_both(ctx, slot, end);
            } else {
                self.forget_segments(slot);
                self.end_closed(ctx, slot, end);
            }
        }
        count
    }

    /// Discards the segments in flight in both directions.
    fn forget_segments(&mut self, slot: u32) {
        for flow in &mut self.connections[slot as usize].flows {
            flow.window += 1;
            flow.in_flight = 0;
            flow.held_len = 0;
            flow.held_by.clear();
            flow.fifo.clear();
        }
    }

    /// Resets a connection: the end `first` notices now, the other after one trip. Segments in flight are
    /// lost.
    pub(super) fn reset_both(&mut self, ctx: &mut NetContext<'_>, slot: u32, first: usize) {
        let handle = self.handle(slot);
        self.forget_segments(slot);
        let (source, target, class) = self.connections[slot as usize].route(first);
        self.end_closed(ctx, slot, first);
        if let Some(latency) = self.links.transmit(source, target, class) {
            let event = NetEvent::Reset { at: 1 - first as u8 };
            ctx.event_queue.schedule(ctx.now + latency, Event::Net(handle, event));
        }
    }
}
