//! A consumer's Fetch requests: one fetch session per node (KIP-227).

use broker::collections::{VecMap, VecSet};
use broker::ids::{NodeId, Offset, TopicId};
use broker::time::Instant;
use broker::wire::StrBytes;
use broker::wire::messages::FetchRequest;
use broker::wire::messages::fetch_request::FetchPartition;
use broker::{FetchSessionHandler, PartitionKey};

use super::fetcher::{Consumer, RequestTag, RequestedPosition, millis};
use super::position::Stage;
use crate::host::Outputs;

/// The fetch session and related state for one node.
#[derive(Debug, Default)]
pub(super) struct NodeFetchState {
    pub session: FetchSessionHandler,
    /// Whether a fetch is in flight; there is at most one.
    pub is_fetching: bool,
    /// Whether that fetch is known to need its response on time.
    is_awaited: bool,
    /// The topic id and position last requested for each partition in the session.
    pub requested: VecMap<i32, (TopicId, RequestedPosition)>,
    /// Partitions that were added or updated and have not appeared in a response since.
    pub awaiting_response: VecSet<i32>,
    /// The last reported end offset of each partition; a session omits a partition while it is unchanged.
    pub ends: VecMap<i32, Offset>,
    /// Partitions whose entry in the next fetch may have changed.
    changed: VecSet<i32>,
}

impl NodeFetchState {
    /// Returns whether no fetch is to be sent: one is in flight, or there is nothing to fetch.
    pub fn is_waiting(&self) -> bool {
        self.is_fetching || (self.changed.is_empty() && self.session.is_idle())
    }

    /// Sets a partition's entry for the next fetch; `None` removes the partition.
    fn set_entry(&mut self, number: i32, requested: Option<(TopicId, RequestedPosition, FetchPartition)>) {
        let topic_id = requested.as_ref().map(|(topic_id, ..)| *topic_id);
        let before = self.requested.get(&number).map(|(topic_id, _)| *topic_id);
        if before != topic_id
            && let Some(before) = before
        {
            self.session.set_partition((before, number), None);
            self.requested.remove(&number);
            self.awaiting_response.remove(&number);
        }
        if let Some((topic_id, fetch_position, partition)) = requested {
            self.session.set_partition((topic_id, number), Some(partition));
            self.requested.insert(number, (topic_id, fetch_position));
            self.awaiting_response.insert(number);
        }
    }

    /// Marks a partition as present in the response and returns the position that was requested.
    pub fn on_partition_response(&mut self, key: &PartitionKey) -> Option<RequestedPosition> {
        self.awaiting_response.remove(&key.1);
        self.requested
            .get(&key.1)
            .filter(|(topic_id, _)| *topic_id == key.0)
            .map(|(_, fetch_position)| *fetch_position)
    }
}

impl Consumer {
    /// Returns the node to fetch a partition from: the preferred read replica if it is live and the
    /// preference is not older than `metadata.max.age.ms`, otherwise the leader (`selectReadReplica`).
    pub(super) fn select_read_replica(&mut self, number: i32, leader: NodeId, now: Instant) -> NodeId {
        let Some(position) = self.positions.get_mut(&number) else { return leader };
        let Some((preferred, until)) = position.preferred else { return leader };
        if until > now && self.cluster.metadata().nodes().contains(&preferred) {
            return preferred;
        }
        if until > now {
            self.cluster.request_update();
        }
        position.preferred = None;
        leader
    }

    /// Moves a partition to the fetch session of this node, or out of all sessions.
    pub(super) fn fetch_from(&mut self, number: i32, node: Option<NodeId>) {
        let Some(position) = self.positions.get_mut(&number) else { return };
        let before = std::mem::replace(&mut position.fetched_from, node);
        if let Some(before) = before.and_then(|before| self.fetch_states.get_mut(&before)) {
            before.changed.insert(number);
        }
        if let Some(node) = node {
            self.fetch_states.entry(node).or_default().changed.insert(number);
        }
    }

    /// Sends every fetch that can be sent.
    pub(super) fn send_fetches(&mut self, now: Instant, out: &mut Outputs) {
        let is_free = |(node, state): (&NodeId, &NodeFetchState)| (!state.is_fetching).then_some(*node);
        for node in self.fetch_states.iter().filter_map(is_free).collect::<Vec<_>>() {
            self.update_session(node);
            let Some(fetch_state) = self.fetch_states.get_mut(&node) else { continue };
            if fetch_state.session.is_idle() || !self.cluster.ready(node, now, out) {
                continue;
            }
            let request = FetchRequest::default()
                .with_max_wait_ms(millis(self.config.fetch_max_wait))
                .with_min_bytes(self.config.fetch_min_bytes as i32)
                .with_max_bytes(self.config.fetch_max_bytes as i32)
                .with_isolation_level(i8::from(self.config.is_read_committed))
                .with_rack_id(StrBytes::from_string(self.config.client_rack.clone()));
            fetch_state.is_fetching = true;
            let is_behind =
                |number: &i32| self.positions.get(number).is_none_or(|position| !position.is_at_end());
            // An empty response tells the consumer that it has reached the end.
            let is_awaited = fetch_state.awaiting_response.iter().any(is_behind);
            fetch_state.is_awaited = is_awaited;
            let request = fetch_state.session.build_request(request);
            self.cluster.send_with_timeout(
                self.config.fetch_timeout(),
                node,
                request,
                RequestTag::Fetch,
                now,
                out,
            );
            if is_awaited {
                self.cluster.await_fetch(node, out);
            }
        }
    }

    /// Keeps the fetches in flight from sleeping that will not be repeated unchanged: those whose partitions have changed,
    /// or all if the Java client's application is processing records instead of polling.
    pub fn await_fetches(&mut self, is_processing: bool, out: &mut Outputs) {
        let is_last = is_processing && !self.library.is_librdkafka();
        for (node, state) in self.fetch_states.iter_mut() {
            if state.is_fetching && !state.is_awaited && (is_last || !state.changed.is_empty()) {
                state.is_awaited = true;
                self.cluster.await_fetch(*node, out);
            }
        }
    }

    /// Returns whether a fetch in flight is the last for now: its partition was paused, or the Java client's
    /// application is processing records instead of polling.
    pub(super) fn has_last_fetch(&self, is_processing: bool) -> bool {
        let is_paused = |number: &i32| self.positions.get(number).is_some_and(|position| position.is_paused);
        let mut in_flight = self.fetch_states.values().filter(|state| state.is_fetching);
        in_flight.any(|state| {
            is_processing && !self.library.is_librdkafka() || state.changed.iter().any(is_paused)
        })
    }

    /// Applies pending partition changes to a node's fetch session.
    fn update_session(&mut self, node: NodeId) {
        let Some(fetch_state) = self.fetch_states.get_mut(&node) else { return };
        let changed = std::mem::take(&mut fetch_state.changed);
        for number in changed {
            let requested = self.entry(number, node);
            if let Some(fetch_state) = self.fetch_states.get_mut(&node) {
                fetch_state.set_entry(number, requested);
            }
        }
    }

    fn entry(&self, number: i32, node: NodeId) -> Option<(TopicId, RequestedPosition, FetchPartition)> {
        self.positions.get(&number).filter(|position| position.fetched_from == Some(node))?;
        let topic_id = self.topic_id()?;
        let fetch_position = *self.positions_to_request(&[number], |stage| stage == Stage::Fetch).first()?;
        let partition = FetchPartition::default()
            .with_partition(number)
            .with_current_leader_epoch(fetch_position.leader.1)
            .with_fetch_offset(fetch_position.offset)
            .with_partition_max_bytes(self.config.max_partition_fetch_bytes as i32);
        Some((topic_id, fetch_position, partition))
    }
}
