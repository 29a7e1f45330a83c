//! The fetches of a consumer: one session with every node that is read from (KIP-227).

use broker::collections::{VecMap, VecSet};
use broker::ids::{NO_EPOCH, NodeId, Offset, TopicId};
use broker::replica::PartitionKey;
use broker::replica::session::SessionHandler;
use broker::time::Instant;
use broker::wire::StrBytes;
use broker::wire::messages::FetchRequest;
use broker::wire::messages::fetch_request::FetchPartition;

use super::fetcher::{About, Ask, Consumer, millis};
use super::position::Stage;
use crate::host::Outputs;

/// What is read from one node.
#[derive(Debug, Default)]
pub(super) struct Conversation {
    pub session: SessionHandler,
    /// A fetch is under way; there is never more than one.
    pub is_fetching: bool,
    /// What the fetch under way, or an earlier one of the session, asks for, and under which name.
    pub asked: VecMap<i32, (TopicId, About)>,
    /// Those that were asked for anew and of which nothing was heard yet.
    pub unanswered: VecSet<i32>,
    /// Where partitions end, as it was last told: as long as that holds a session says nothing more of them.
    pub ends: VecMap<i32, Offset>,
    /// Those of which the next fetch may have to say something else.
    changed: VecSet<i32>,
}

impl Conversation {
    /// The next fetch asks for this of a partition; `None`: nothing.
    fn ask(&mut self, number: i32, asked: Option<(TopicId, About, FetchPartition)>) {
        let topic_id = asked.as_ref().map(|(topic_id, ..)| *topic_id);
        let before = self.asked.get(&number).map(|(topic_id, _)| *topic_id);
        if let Some(before) = before.filter(|_| before != topic_id) {
            self.session.want((before, number), None);
            self.asked.remove(&number);
            self.unanswered.remove(&number);
        }
        if let Some((topic_id, about, partition)) = asked {
            self.session.want((topic_id, number), Some(partition));
            self.asked.insert(number, (topic_id, about));
            self.unanswered.insert(number);
        }
    }

    /// A partition is answered: what was asked for.
    pub fn take_answered(&mut self, key: &PartitionKey) -> Option<About> {
        self.unanswered.remove(&key.1);
        self.asked.get(&key.1).filter(|(topic_id, _)| *topic_id == key.0).map(|(_, about)| *about)
    }
}

impl Consumer {
    /// Where a partition is read: at the replica that its leader prefers, as long as that is known to be alive and the
    /// preference is not older than `metadata.max.age.ms`, else at the leader (`selectReadReplica`).
    pub(super) fn closest(&mut self, number: i32, leader: NodeId, now: Instant) -> NodeId {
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

    /// From now on a partition is read from this node, or from none.
    pub(super) fn fetch_from(&mut self, number: i32, node: Option<NodeId>) {
        let Some(position) = self.positions.get_mut(&number) else { return };
        let before = std::mem::replace(&mut position.fetched_from, node);
        if let Some(before) = before.and_then(|before| self.conversations.get_mut(&before)) {
            before.changed.insert(number);
        }
        if let Some(node) = node {
            self.conversations.entry(node).or_default().changed.insert(number);
        }
    }

    /// Sends every fetch that can be sent.
    pub(super) fn ask_records(&mut self, now: Instant, out: &mut Outputs) {
        let is_free = |(node, known): (&NodeId, &Conversation)| (!known.is_fetching).then_some(*node);
        for node in self.conversations.iter().filter_map(is_free).collect::<Vec<_>>() {
            self.take_changed(node);
            let Some(conversation) = self.conversations.get_mut(&node) else { continue };
            if conversation.session.is_idle() || !self.cluster.ready(node, now, out) {
                continue;
            }
            let request = FetchRequest::default()
                .with_max_wait_ms(millis(self.config.fetch_max_wait))
                .with_min_bytes(self.config.fetch_min_bytes as i32)
                .with_max_bytes(self.config.fetch_max_bytes as i32)
                .with_isolation_level(i8::from(self.config.is_read_committed))
                .with_rack_id(StrBytes::from_string(self.config.client_rack.clone()));
            conversation.is_fetching = true;
            let request = conversation.session.complete(request);
            self.cluster.ask(node, request, Ask::Fetch, now, out);
        }
    }

    /// Brings what is asked of a node up to date.
    fn take_changed(&mut self, node: NodeId) {
        let Some(conversation) = self.conversations.get_mut(&node) else { return };
        let changed = std::mem::take(&mut conversation.changed);
        for number in changed {
            let asked = self.entry(number, node);
            if let Some(conversation) = self.conversations.get_mut(&node) {
                conversation.ask(number, asked);
            }
        }
    }

    fn entry(&self, number: i32, node: NodeId) -> Option<(TopicId, About, FetchPartition)> {
        let position = self.positions.get(&number).filter(|position| position.fetched_from == Some(node))?;
        let topic_id = self.topic_id()?;
        let about = *self.about(&[number], |stage| stage == Stage::Fetch).first()?;
        // A follower may lack what was read from the leader: that its log ends earlier is no divergence.
        let last_fetched_epoch = if position.preferred.is_some() { NO_EPOCH } else { position.offset_epoch };
        let partition = FetchPartition::default()
            .with_partition(number)
            .with_current_leader_epoch(about.leader.1)
            .with_fetch_offset(about.offset)
            .with_last_fetched_epoch(last_fetched_epoch)
            .with_partition_max_bytes(self.config.max_partition_fetch_bytes as i32);
        Some((topic_id, about, partition))
    }
}
