//! The event queue: the future events of the whole world.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

/// A connection handle: its slot, and the generation of the connection in that slot.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ConnectionHandle {
    pub(crate) slot: u32,
    pub(crate) generation: u32,
}

/// A scheduled network event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum NetEvent {
    /// The oldest in-flight TCP segment from the connection end `from` arrives, unless the in-flight segments
    /// were discarded since, which `window` detects.
    Arrive { from: u8, window: u32 },
    /// The sender retransmits the undelivered segments.
    Retransmit { from: u8 },
    /// A reset (RST) reaches the end `at`.
    Reset { at: u8 },
    /// A connection attempt arrives at its target.
    Syn,
    /// The target's SYN-ACK reaches the opener; `incarnation` is the target's when it was sent.
    SynAck { incarnation: u32 },
    /// The opener retransmits its SYN.
    SynRetry,
    /// The target refused the connection, or does not exist.
    Refused,
    /// The connection attempt times out.
    ConnectTimeout,
    /// The connection may have been idle for long enough to be closed or dropped.
    IdleTimer,
    /// The opener's kernel stops retransmitting on a dropped connection, and closes it.
    RetransmitTimeout,
}

/// A scheduled event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Event {
    Net(ConnectionHandle, NetEvent),
    /// The boot delay of this machine may have elapsed.
    Booted {
        host: u32,
    },
    /// A disk sync of this incarnation completes.
    Disk {
        host: u32,
        incarnation: u32,
        token: u64,
    },
    /// A host's timer may be due; ignored if the host has restarted since it was set.
    Deadline {
        host: u32,
        incarnation: u32,
    },
    /// A fault is near. It only makes the scheduler look at what is [left out](super::calm).
    DetailReturns,
    /// The time that the run's observer requested with `Control::wake_at` has come.
    Alarm,
}

struct Entry {
    at: u64,
    sequence: u64,
    event: Event,
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for Entry {}

impl PartialOrd for Entry {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Entry {
    /// Reversed: the heap's greatest entry is the earliest.
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at, other.sequence).cmp(&(self.at, self.sequence))
    }
}

/// Events by simulated time (microseconds), ties in order of scheduling.
#[derive(Default)]
pub(crate) struct EventQueue {
    /// The hosts that may have a step to take now.
    ready: Vec<u32>,
    /// The timers of hosts. They are kept apart because skipping steady state ignores and replaces them.
    deadlines: BinaryHeap<Entry>,
    /// All other events.
    others: BinaryHeap<Entry>,
    /// The time of the observer's alarm. It fires after all other events at that time, so the order does not
    /// depend on when it was set.
    alarm: Option<u64>,
    sequence: u64,
}

impl EventQueue {
    /// A time beyond the end of any run; events at or after it are never scheduled.
    pub(crate) const NEVER: u64 = 1 << 53;

    pub(crate) fn schedule(&mut self, at: u64, event: Event) {
        if at < Self::NEVER {
            self.sequence += 1;
            let heap = match event {
                Event::Deadline { .. } => &mut self.deadlines,
                _ => &mut self.others,
            };
            heap.push(Entry { at, sequence: self.sequence, event });
        }
    }

    /// Adds a host to those that may have a step to take now.
    pub(crate) fn add_ready(&mut self, host: u32) {
        self.ready.push(host);
    }

    /// Takes one of those hosts. `choose` picks an index below its argument, if there are several.
    pub(crate) fn take_ready(&mut self, choose: impl FnOnce(u32) -> u32) -> Option<u32> {
        match self.ready.len() {
            0 | 1 => self.ready.pop(),
            count => Some(self.ready.swap_remove(choose(count as u32) as usize)),
        }
    }

    /// Sets the observer's alarm, replacing the previous one.
    pub(crate) fn set_alarm(&mut self, at: u64) {
        self.alarm = Some(at).filter(|at| *at < Self::NEVER);
    }

    fn next_entry(&self) -> Option<u64> {
        self.deadlines.peek().max(self.others.peek()).map(|entry| entry.at)
    }

    /// Returns the time of the next event.
    pub(crate) fn next_at(&self) -> Option<u64> {
        self.next_entry().into_iter().chain(self.alarm).min()
    }

    /// Returns the time of the next event that is not a host's timer.
    pub(crate) fn next_except_deadlines(&self) -> Option<u64> {
        self.others.peek().map(|entry| entry.at).into_iter().chain(self.alarm).min()
    }

    /// Removes the timer events of all hosts.
    pub(crate) fn remove_deadlines(&mut self) {
        self.deadlines.clear();
    }

    /// Takes the next event if its time has come.
    pub(crate) fn pop_due(&mut self, now: u64) -> Option<Event> {
        let at = self.next_at().filter(|at| *at <= now)?;
        if self.next_entry() == Some(at) {
            let is_deadline = self.deadlines.peek() > self.others.peek();
            let heap = if is_deadline { &mut self.deadlines } else { &mut self.others };
            return heap.pop().map(|entry| entry.event);
        }
        self.alarm = None;
        Some(Event::Alarm)
    }

    pub(crate) fn clear(&mut self) {
        *self = EventQueue::default();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn earlier_first_and_ties_in_order_of_scheduling() {
        let mut event_queue = EventQueue::default();
        let deadline = |host| Event::Deadline { host, incarnation: 0 };
        for (at, host) in [(20, 0), (10, 1), (10, 2), (u64::MAX, 3)] {
            event_queue.schedule(at, deadline(host));
        }
        assert_eq!(event_queue.pop_due(9), None);
        let order: Vec<_> = std::iter::from_fn(|| event_queue.pop_due(1 << 60)).collect();
        assert_eq!(order, [deadline(1), deadline(2), deadline(0)]);
    }

    #[test]
    fn timers_and_other_events_share_one_order() {
        let mut event_queue = EventQueue::default();
        let deadline = |host| Event::Deadline { host, incarnation: 0 };
        let events = [deadline(0), Event::Booted { host: 1 }, deadline(2), Event::Booted { host: 3 }];
        for (at, event) in [5, 10, 10, 10].into_iter().zip(events) {
            event_queue.schedule(at, event);
        }
        assert_eq!(event_queue.next_except_deadlines(), Some(10));
        let order: Vec<_> = std::iter::from_fn(|| event_queue.pop_due(10)).collect();
        assert_eq!(order, events);
    }

    #[test]
    fn only_the_last_alarm_counts_and_comes_after_what_happens_at_the_same_time() {
        let mut event_queue = EventQueue::default();
        let deadline = Event::Deadline { host: 0, incarnation: 0 };
        event_queue.set_alarm(5);
        event_queue.set_alarm(10);
        event_queue.schedule(10, deadline);
        assert_eq!((event_queue.next_at(), event_queue.pop_due(9)), (Some(10), None));
        assert_eq!([(); 3].map(|()| event_queue.pop_due(10)), [Some(deadline), Some(Event::Alarm), None]);
    }
}
