//! What a client needs to make progress, and how long it may take when it has all of that.

use broker::ids::NodeId;
use broker::time::{Duration, Instant};
use plan::HostId;
use plan::trace::HostState;

use super::{LogModel, Model};
use crate::{GroupSpec, ProducerSpec};

/// An upper bound on the round trips from a consumer's start to its first records, replication included.
const STARTUP_ROUND_TRIPS: u32 = 30;
/// The time that brokers get to handle those requests. Source: ours.
const STARTUP_SLACK: Duration = Duration::from_secs(3);

impl Model {
    fn group_with(&self, host: HostId) -> Option<(&String, &GroupSpec)> {
        self.config.groups.get_key_value(self.config.group_of(host)?)
    }

    /// Returns the members of a client's group, or else the client itself.
    fn peers_of(&self, host: HostId) -> Vec<HostId> {
        self.group_with(host).map_or(vec![host], |(_, group)| group.members.clone())
    }

    /// Returns the topics that a client or its group reads.
    pub fn topics_read_by(&self, host: HostId) -> Vec<&str> {
        let own = self
            .config
            .consumers
            .iter()
            .filter(|consumer| consumer.host == host)
            .map(|consumer| &consumer.topic);
        let subscribed = self.group_with(host).into_iter().flat_map(|(_, group)| &group.topics);
        own.chain(subscribed).map(String::as_str).collect()
    }

    fn producers_with(&self, host: HostId) -> impl Iterator<Item = &ProducerSpec> {
        let peers = self.peers_of(host);
        self.config.producers.iter().filter(move |producer| peers.contains(&producer.host))
    }

    /// Returns the nodes that have ever registered as brokers.
    pub(super) fn known_brokers(&self) -> impl Iterator<Item = (NodeId, HostId)> {
        self.cluster.nodes().filter(|(node, _)| self.cluster.is_fenced(*node).is_some())
    }

    /// Returns whether a partition is writable with a full ISR, so that no expansion of the ISR can be pending.
    fn is_intact(&self, log: &LogModel) -> bool {
        !log.is_deleted
            && self.is_writable(log)
            && self.permanent_outage(log).is_none()
            && log.partition.as_ref().is_some_and(|state| state.isr.len() == state.replicas.len())
    }

    /// Returns whether every partition that a client or its group uses exists and is intact, those of its
    /// coordinators included. Always `false` for a stream application, which also creates topics.
    fn has_intact_partitions(&self, host: HostId) -> bool {
        let has_log = |log: Option<usize>| log.is_some_and(|log| self.is_intact(self.log(log)));
        let has_topic = |topic: &str| {
            self.logs_of(topic).next().is_some() && self.logs_of(topic).all(|log| self.is_intact(log))
        };
        self.topics_read_by(host).into_iter().all(has_topic)
            && self.group_with(host).is_none_or(|(name, _)| {
                !self.config.streams.contains_key(name) && has_log(self.offsets_log(name))
            })
            && self.producers_with(host).all(|producer| {
                let id = producer.transactional_id.as_ref();
                has_topic(&producer.topic) && id.is_none_or(|id| has_log(self.transaction_log(id)))
            })
    }

    /// Returns whether every broker that is not down serves requests with the latest metadata.
    fn are_brokers_current(&self) -> bool {
        let mut up = self.known_brokers().filter(|(_, host)| self.cluster.state(*host) != HostState::Down);
        up.all(|(node, host)| {
            let replica = self.metadata_log().and_then(|(_, log)| log.replica(host));
            self.is_serving(node)
                && !self.is_node_out_of_service(node)
                && match self.cluster.is_zookeeper_broker(host) {
                    true => self.is_informed(host),
                    false => replica.is_some_and(|replica| replica.high_watermark > self.cluster.last_change),
                }
        })
    }

    /// Returns whether a client may be unable to make progress without a controller. The result is the same
    /// for all members of a group.
    pub fn needs_controller(&self, host: HostId) -> bool {
        let is_affected = |host: HostId| {
            // Brokers get their producer ids from the controller (KIP-730).
            let lacks_id = |producer: &ProducerSpec| {
                producer.is_idempotent() && self.client(producer.host).acked.is_empty()
            };
            !self.has_intact_partitions(host) || self.producers_with(host).any(lacks_id)
        };
        let is_behind_transaction = |topic: &str| {
            let mut writers = self.config.producers.iter().filter(|producer| producer.topic == topic);
            self.logs_of(topic).any(|log| log.has_open_transaction())
                && (self.config.has_streams() || writers.any(|producer| is_affected(producer.host)))
        };
        !self.are_brokers_current()
            || is_affected(host)
            || self.topics_read_by(host).into_iter().any(is_behind_transaction)
    }

    /// Returns whether a stream thread has not started, and an open transaction keeps its instance from reading a global
    /// table to its end.
    pub fn awaits_global_transaction(&self, host: HostId) -> bool {
        let Some(stream) = self.config.group_of(host).and_then(|name| self.config.streams.get(name)) else {
            return false;
        };
        !self.client(host).is_thread_started
            && self.logs().any(|(_, log)| {
                stream.is_global(&log.id.partition.topic) && self.first_unstable_offset(log).is_some()
            })
    }

    /// Returns whether every broker runs and serves, so that a new client can bootstrap from any of them.
    pub fn are_all_brokers_available(&self) -> bool {
        self.known_brokers().all(|(node, host)| {
            self.is_serving(node) && self.cluster().state(host) == plan::trace::HostState::Up
        })
    }

    /// Returns the network time that a new consumer may need until its first fetch.
    pub fn startup_latency(&self) -> Duration {
        self.round_trips(STARTUP_ROUND_TRIPS)
    }

    /// Returns whether a running consumer has had the time to receive the records that wait for it. Always
    /// `false` during a fault, while a broker is down, and for a client with a quota or a refused config.
    pub(super) fn is_poll_overdue(&self, host: HostId) -> bool {
        let (peers, group) = (self.peers_of(host), self.group_with(host).map(|(_, group)| group));
        let delay = peers.iter().filter_map(|peer| self.config.first_fetch_delays.get(peer)).max();
        let (Some(delay), Some(healed)) = (delay, self.fault_free_since(&peers)) else { return false };
        let client = self.client(host);
        let since = healed.max(client.started_at).max(client.polled_at);
        let ready = group.map_or(since, |group| self.rebalanced_by(host, group, since));
        let slack = self.startup_latency() + STARTUP_SLACK + self.clock_loss();
        self.now.saturating_since(ready) > delay.saturating_add(slack)
            && self.has_intact_partitions(host)
            && self.known_brokers().all(|(node, _)| self.is_serving(node))
            && peers.iter().all(|peer| self.config.quotas_of(*peer).next().is_none())
            && group.is_none_or(|group| group.refusals.iter().all(|(member, _)| *member != host))
    }

    /// Returns when a member must have its partitions and offsets, if only its group has delayed it after
    /// `since`.
    fn rebalanced_by(&self, host: HostId, group: &GroupSpec, since: Instant) -> Instant {
        let nodes = self.config.nodes();
        let initial_delay = nodes.map(|node| node.group_initial_rebalance_delay).max().unwrap_or_default();
        // A member that dies while it joins stays for a second session, and a cooperative handover has two rounds.
        let rounds = (group.session_timeout.1 + group.processing.max_time) * 2 + initial_delay;
        // The offsets of a dead member's transaction are unstable until it is aborted (KIP-447).
        let transaction = self.producers_with(host).map(|producer| producer.transaction_timeout).max();
        let stops = group.members.iter().filter_map(|member| self.client(*member).stopped_at);
        let removed = stops.max().map_or(since, |at| at + rounds + transaction.unwrap_or_default());
        let others = group.members.iter().filter(|other| **other != host && self.is_running(**other));
        let last_start = others.map(|other| self.client(*other).started_at).max();
        let rejoined = last_start.map_or(since, |at| at.max(since) + rounds);
        since.max(removed).max(rejoined) + initial_delay + group.processing.max_time
    }
}
