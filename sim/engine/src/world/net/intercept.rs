//! Message interception: a message is held, dropped, answered with an error, or lost in a connection reset.
//!
//! A frame is matched when it would arrive, so frames already in flight when a fault fires are intercepted
//! too. Each rule counts a frame once: a frame that was held and is released is matched only against newer
//! rules.

use std::collections::VecDeque;

use broker::collections::{VecMap, sort};
use plan::HostId;
use plan::trace::{EventData, WorldEvent};

use super::connection::{Connection, Phase, Segment};
use super::coordinators::CoordinatorRequest;
use super::injected_errors::{Replacement, log_request};
use super::sim_net::{NetContext, SimNet};
use crate::world::control::{EffectId, InFlightMessage, Intercept, InterceptAction, TrafficClass};
use crate::world::host_slot::HostSlot;

/// The requests of one connection without a response, oldest first. Needed because a response does not carry
/// its API key.
#[derive(Debug, Default)]
pub(super) struct PendingRequests {
    pending: VecDeque<(i32, i16)>,
    /// The injected errors that replace the responses to some of the pending requests.
    replacements: Vec<Replacement>,
    pub to_coordinators: Vec<CoordinatorRequest>,
}

/// The maximum number of tracked requests (`acks=0` gets no response); the oldest are forgotten.
const MAX_PENDING_REQUESTS: usize = 1_024;

pub(super) fn be_i16(frame: &[u8], at: usize) -> Option<i16> {
    Some(i16::from_be_bytes(frame.get(at..at + 2)?.try_into().ok()?))
}

pub(super) fn be_i32(frame: &[u8], at: usize) -> Option<i32> {
    Some(i32::from_be_bytes(frame.get(at..at + 4)?.try_into().ok()?))
}

/// Returns the API key and correlation id of a request, which follow the length in every header version. A pull
/// query has a negative key, and is no Kafka request.
pub(super) fn request_head(frame: &[u8]) -> Option<(i16, i32)> {
    Some((be_i16(frame, 4).filter(|api_key| *api_key >= 0)?, be_i32(frame, 8)?))
}

impl PendingRequests {
    /// Records the correlation id and API key of a request sent on this connection.
    pub(super) fn on_request(&mut self, frame: &[u8]) {
        let Some((api_key, correlation_id)) = request_head(frame) else { return };
        if self.pending.len() == MAX_PENDING_REQUESTS {
            self.pending.pop_front();
        }
        self.pending.push_back((correlation_id, api_key));
    }

    /// Returns whether a request other than Produce, which gets none with `acks=0`, awaits its response.
    pub(super) fn awaits_response(&self) -> bool {
        self.pending.iter().any(|(_, api_key)| *api_key != broker::wire::ApiKey::Produce as i16)
    }

    /// Returns the API key of a response.
    fn api_of(&self, frame: &[u8]) -> Option<i16> {
        let id = be_i32(frame, 4)?;
        self.pending.iter().find(|(pending, _)| *pending == id).map(|(_, api_key)| *api_key)
    }

    /// Takes the error that replaces this response, if there is one.
    pub(super) fn take_replacement(&mut self, frame: &[u8]) -> Option<Replacement> {
        let place = self
            .replacements
            .iter()
            .position(|replacement| be_i32(frame, 4) == Some(replacement.correlation_id))?;
        Some(self.replacements.remove(place))
    }

    /// Records a response. Kafka responds in order, so earlier requests will get none.
    pub(super) fn on_response(&mut self, frame: &[u8]) {
        let Some(id) = be_i32(frame, 4) else { return };
        if let Some(place) = self.pending.iter().position(|(pending, _)| *pending == id) {
            self.pending.drain(..=place);
        }
    }
}

#[derive(Debug)]
struct Rule {
    what: Intercept,
    /// The number of messages that have matched the rule.
    seen: u32,
}

impl Rule {
    fn matches(&self, message: &InFlightMessage) -> bool {
        let what = &self.what;
        let includes =
            |hosts: &Option<Vec<HostId>>, host| hosts.as_ref().is_none_or(|hosts| hosts.contains(&host));
        let is_of_type = what.api_key == message.api_key && what.is_response == message.is_response;
        let is_of_class = what.class.is_none_or(|class| class == message.class);
        is_of_type && is_of_class && includes(&what.from, message.from) && includes(&what.to, message.to)
    }

    /// Counts a matching message and returns whether the rule intercepts it.
    fn count(&mut self) -> bool {
        self.seen = self.seen.saturating_add(1);
        self.what.nth.is_none_or(|nth| nth == self.seen)
    }
}

impl Connection {
    /// Identifies the Kafka message in a segment from this end, if there is one.
    fn message(&self, from: usize, segment: &Segment) -> Option<InFlightMessage> {
        let Segment::Frame { frame, .. } = segment else { return None };
        let (source, target, class) = self.route(from);
        let is_response = from == 1;
        if class == TrafficClass::ZooKeeper {
            return None;
        }
        let api_key = if is_response { self.pending_requests.api_of(frame)? } else { request_head(frame)?.0 };
        Some(InFlightMessage { from: HostId(source), to: HostId(target), class, api_key, is_response })
    }
}

/// All active interception rules.
#[derive(Debug, Default)]
pub(super) struct Intercepts {
    rules: VecMap<EffectId, Rule>,
}

/// What the active message faults do to an arriving frame.
enum InterceptDecision {
    Pass,
    Hold(Vec<EffectId>),
    Reset,
    Drop,
}

impl SimNet {
    /// Returns all messages in flight, sorted.
    pub(crate) fn in_flight_messages(&self) -> Vec<InFlightMessage> {
        let mut all = Vec::new();
        for connection in self.connections.iter().filter(|connection| connection.phase != Phase::Free) {
            for (from, flow) in connection.flows.iter().enumerate() {
                all.extend(flow.fifo.iter().filter_map(|segment| connection.message(from, segment)));
            }
        }
        sort(&mut all);
        all
    }

    /// Installs an interception rule.
    pub(crate) fn intercept(&mut self, what: Intercept) -> EffectId {
        let id = self.links.next_id();
        self.intercepts.rules.insert(id, Rule { what, seen: 0 });
        id
    }

    /// Returns whether no message is undelivered. Responses to a machine without power do not count: no process waits for them.
    pub(crate) fn is_quiet(&self, hosts: &[HostSlot]) -> bool {
        self.connections.iter().all(|connection| {
            let [requests, responses] = &connection.flows;
            let is_opener_off = || !hosts[connection.ends[0].host as usize].is_powered;
            connection.is_over() || requests.fifo.is_empty() && (responses.fifo.is_empty() || is_opener_off())
        })
    }

    /// Returns whether a fault affects any link or message.
    pub(crate) fn has_fault(&self) -> bool {
        self.links.has_fault() || !self.intercepts.rules.is_empty()
    }

    /// Removes a rule and releases the messages that it held. Returns `false` if there is no such rule.
    pub(crate) fn heal_intercept(&mut self, ctx: &mut NetContext<'_>, id: EffectId) -> bool {
        if self.intercepts.rules.remove(&id).is_none() {
            return false;
        }
        for slot in 0..self.connections.len() as u32 {
            for from in 0..2 {
                let flow = &mut self.connections[slot as usize].flows[from];
                let was_held = !flow.held_by.is_empty();
                flow.held_by.retain(|holder| *holder != id);
                if was_held && flow.held_by.is_empty() {
                    self.release_held(ctx, slot, from);
                }
            }
        }
        true
    }

    /// Releases held segments. If the sender is gone, lost ones are not retransmitted.
    fn release_held(&mut self, ctx: &mut NetContext<'_>, slot: u32, from: usize) {
        let flow = &mut self.connections[slot as usize].flows[from];
        flow.held_len = 0;
        if !flow.is_orphaned {
            return self.transmit(ctx, slot, from);
        }
        let (source, target, class) = self.connections[slot as usize].route(from);
        for _ in 0..self.connections[slot as usize].flows[from].fifo.len() {
            match self.links.transmit(source, target, class) {
                Some(latency) => self.schedule_arrival(ctx, slot, from, latency),
                None => {
                    let flow = &mut self.connections[slot as usize].flows[from];
                    flow.fifo.truncate(flow.in_flight);
                    return;
                }
            }
        }
    }

    /// Applies the rules to the oldest in-flight frame as it arrives. Returns whether it was intercepted.
    pub(super) fn is_intercepted(&mut self, ctx: &mut NetContext<'_>, slot: u32, from: usize) -> bool {
        if self.intercepts.rules.is_empty() {
            return false;
        }
        match self.rule(ctx, slot, from) {
            InterceptDecision::Pass => return false,
            InterceptDecision::Hold(holders) => {
                let flow = &mut self.connections[slot as usize].flows[from];
                flow.held_by = holders;
                flow.held_len = flow.in_flight;
                // Later segments wait behind it; the sender's kernel does not treat that as a loss.
                flow.window += 1;
                flow.in_flight = 0;
            }
            InterceptDecision::Reset => self.reset_both(ctx, slot, 1 - from),
            InterceptDecision::Drop => {
                let flow = &mut self.connections[slot as usize].flows[from];
                flow.fifo.pop_front();
                flow.in_flight -= 1;
            }
        }
        true
    }

    fn rule(&mut self, ctx: &mut NetContext<'_>, slot: u32, from: usize) -> InterceptDecision {
        let connection = &mut self.connections[slot as usize];
        let message = connection.flows[from].fifo.front().and_then(|first| connection.message(from, first));
        let (Some(message), Some(Segment::Frame { last_rule_id, frame })) =
            (message, connection.flows[from].fifo.front_mut())
        else {
            return InterceptDecision::Pass;
        };
        let InFlightMessage { from, to, .. } = message;
        if *last_rule_id == 0 && message.class == TrafficClass::Client && !message.is_response {
            log_request(frame);
        }
        let mut holders = Vec::new();
        for (id, rule) in self.intercepts.rules.range_mut(EffectId(*last_rule_id + 1)..) {
            if !rule.matches(&message) {
                continue;
            }
            if let InterceptAction::Error(error) = &rule.what.action {
                if let Some(replacement) = Replacement::new(&rule.what.fault, error, frame, to)
                    && rule.count()
                {
                    *frame = replacement.request.clone();
                    connection.pending_requests.replacements.push(replacement);
                    break;
                }
            } else if rule.count() {
                let fault = rule.what.fault.to_string();
                let message = rule.what.message.to_string();
                let data = match rule.what.action {
                    InterceptAction::Hold => WorldEvent::MessageHeld { fault, message, from, to },
                    _ => WorldEvent::MessageDropped { fault, message, from, to },
                };
                ctx.events.push((Some(to), EventData::World(data)));
                match rule.what.action {
                    InterceptAction::Hold => holders.push(*id),
                    InterceptAction::Reset => return InterceptDecision::Reset,
                    _ => return InterceptDecision::Drop,
                }
            }
        }
        *last_rule_id = self.links.last_id();
        if holders.is_empty() { InterceptDecision::Pass } else { InterceptDecision::Hold(holders) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(api_key: i16, correlation_id: i32) -> Vec<u8> {
        let mut frame = vec![0, 0, 0, 8];
        frame.extend(api_key.to_be_bytes());
        frame.extend([0, 0]);
        frame.extend(correlation_id.to_be_bytes());
        frame
    }

    fn response(correlation_id: i32) -> Vec<u8> {
        let mut frame = vec![0, 0, 0, 4];
        frame.extend(correlation_id.to_be_bytes());
        frame
    }

    #[test]
    fn a_response_is_identified_by_its_request() {
        let mut pending_requests = PendingRequests::default();
        for (key, id) in [(0, 1), (1, 2), (63, 3)] {
            pending_requests.on_request(&request(key, id));
        }
        assert_eq!(pending_requests.api_of(&response(2)), Some(1));
        pending_requests.on_response(&response(2));
        assert_eq!(pending_requests.api_of(&response(1)), None, "acks=0 gets no response");
        assert_eq!(pending_requests.api_of(&response(3)), Some(63));
        assert_eq!(pending_requests.api_of(&[1, 2]), None, "not a Kafka frame");
    }

    #[test]
    fn requests_without_responses_do_not_pile_up() {
        let mut pending_requests = PendingRequests::default();
        for id in 0..5_000 {
            pending_requests.on_request(&request(0, id));
        }
        assert_eq!(pending_requests.pending.len(), MAX_PENDING_REQUESTS);
        assert_eq!(pending_requests.api_of(&response(4_999)), Some(0));
    }
}
