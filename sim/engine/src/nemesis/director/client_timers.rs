//! Follows the events that start and end what is [pending](super::pending) for clients.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{LogId, Offset, TopicId, TopicPartition};
use broker::time::{Duration, Instant};
use broker::trace::{MetadataEvent, Observation};
use plan::history::{Acks, HistoryEvent};
use plan::trace::{EventData, HostState, StopKind, WorldEvent};
use plan::{HostId, Plan, PlannedMember};

use super::pending::{Pending, PendingKind};
use crate::nemesis::ClusterView;

/// The time that is allowed for a rebalance between two polls. Source: ours.
const REBALANCE_TIME: Duration = Duration::from_secs(30);
/// The time that is allowed for a broker to append the next request after a throttle. Source: ours.
const UNMUTE_TIME: Duration = Duration::from_millis(100);

/// The progress of a group with slow members in a partition.
#[derive(Debug, Default)]
struct Progress {
    received: Offset,
    committed: Offset,
    /// The commit of `received`.
    commit: Option<Pending>,
}

/// The timers of clients that can outlast a run.
#[derive(Debug, Default)]
pub(super) struct ClientTimers {
    partition_counts: VecMap<TopicId, i32>,
    /// The first partition of a topic that a client has not used since its creation, with the refresh that reveals it.
    refreshes: Vec<(TopicPartition, Pending)>,
    /// The last member that each partition was assigned to, by group.
    owners: VecMap<Arc<str>, VecMap<TopicPartition, HostId>>,
    /// The end of the session of each member that has stopped without leaving its group.
    sessions: VecMap<HostId, Instant>,
    stopped_at: VecMap<HostId, Instant>,
    /// Each slow member, with the time and the number of records of its last poll.
    slow_members: VecMap<HostId, (PlannedMember, Instant, u64)>,
    progress: VecMap<(String, TopicPartition), Progress>,
    /// When a broker reads the next request of a throttled producer with `acks=0`, which no client waits for.
    pub unmuted_at: Instant,
}

impl ClientTimers {
    /// Creates the state of a run that has not started.
    pub fn new(plan: &Plan) -> ClientTimers {
        let mut timers = ClientTimers::default();
        // A stream thread reports by itself that it has uncommitted work.
        for member in plan.slow_members().filter(|member| member.stream.is_none()) {
            timers.slow_members.insert(member.host, (member.clone(), Instant::ZERO, 0));
        }
        timers
    }

    /// Returns the refreshes, sessions and slow polls.
    pub fn pending(&self, plan: &Plan, view: &ClusterView) -> Vec<Pending> {
        let mut pending: Vec<_> = self.slow_polls().collect();
        for (partition, refresh) in &self.refreshes {
            if view.partition(partition).is_some() && !has_sent_all(refresh.client, plan, view) {
                pending.push(*refresh);
            }
        }
        for (&client, &due) in &self.sessions {
            if self.withholds_partitions(client, view) {
                pending.push(Pending { kind: PendingKind::SessionExpiry, client, due });
            }
        }
        pending
    }

    /// Returns the polls of slow members whose records are not committed.
    pub fn slow_polls(&self) -> impl Iterator<Item = Pending> {
        let uncommitted = self.progress.values().filter(|progress| progress.committed < progress.received);
        uncommitted.filter_map(|progress| progress.commit)
    }

    /// Returns when a host stopped, if it is down.
    pub fn stopped_at(&self, host: HostId) -> Option<Instant> {
        self.stopped_at.get(&host).copied()
    }

    /// Returns whether a dead member has partitions that a running one could take over.
    fn withholds_partitions(&self, dead: HostId, view: &ClusterView) -> bool {
        let Some(group) = view.groups.iter().find(|group| group.members.contains(&dead)) else {
            return false;
        };
        let Some(owners) = self.owners.get(group.name.as_str()) else { return false };
        owners.values().any(|owner| *owner == dead)
            && group.members.iter().any(|member| view.cluster.state(*member).is_running())
    }

    /// Processes an event that `view` includes already.
    pub fn observe(
        &mut self,
        plan: &Plan,
        view: &ClusterView,
        now: Instant,
        host: Option<HostId>,
        data: &EventData,
    ) {
        match (data, host) {
            (
                EventData::Node(Observation::MetadataCommitted {
                    record: MetadataEvent::PartitionChanged { log, .. },
                    ..
                }),
                _,
            ) => self.on_partition(log, plan, view, now),
            (
                EventData::Node(Observation::QuotaChecked {
                    quota: "producer_byte_rate", throttle_time, ..
                }),
                _,
            ) if !throttle_time.is_zero()
                && plan.producers.iter().any(|producer| producer.config.typed().acks == Acks::None) =>
            {
                self.unmuted_at = self.unmuted_at.max(now + *throttle_time + UNMUTE_TIME)
            }
            (EventData::World(WorldEvent::Started { .. }), Some(host)) => _ = self.stopped_at.remove(&host),
            (EventData::World(WorldEvent::Stopped { kind }), Some(host)) => {
                self.on_stop(host, kind, plan, now)
            }
            (EventData::Client(event), Some(host)) => {
                self.refreshes
                    .retain(|(new, refresh)| !shows_refresh(event, host, new, refresh.client, plan));
                self.follow_slow_member(host, event, now);
                if let HistoryEvent::GroupAssigned { group, partitions, .. } = event {
                    self.sessions.remove(&host);
                    let owners = self.owners.entry(group.clone()).or_default();
                    owners.extend(partitions.iter().map(|partition| (partition.clone(), host)));
                }
            }
            _ => {}
        }
    }

    /// Expects a refresh of each running client of a topic, if this partition is new.
    fn on_partition(&mut self, log: &LogId, plan: &Plan, view: &ClusterView, now: Instant) {
        let count = self.partition_counts.entry(log.topic_id).or_default();
        if log.partition.partition < *count {
            return;
        }
        let new = TopicPartition::new(log.partition.topic.clone(), *count);
        *count = log.partition.partition + 1;
        self.refreshes.retain(|(_, refresh)| refresh.due > now);
        for (client, age) in plan.discovery_times(&new.topic) {
            let is_expected = self
                .refreshes
                .iter()
                .any(|(other, refresh)| refresh.client == client && other.topic == new.topic);
            if !is_expected && view.cluster.state(client) != HostState::Down {
                let refresh = Pending { kind: PendingKind::NewPartitions, client, due: now + age };
                self.refreshes.push((new.clone(), refresh));
            }
        }
    }

    fn on_stop(&mut self, host: HostId, kind: &StopKind, plan: &Plan, now: Instant) {
        self.stopped_at.insert(host, now);
        self.refreshes.retain(|(_, refresh)| refresh.client != host);
        let Some(member) = plan.members.iter().find(|member| member.host == host) else { return };
        let never_leaves =
            member.is_static || member.stream.as_ref().is_some_and(|stream| !stream.leaves_group);
        if never_leaves || matches!(kind, StopKind::Crash(_)) {
            let (_, timeout) = member.config.typed().consumer.session(plan.first_broker_config());
            self.sessions.insert(host, now + timeout);
        }
    }

    fn follow_slow_member(&mut self, client: HostId, event: &HistoryEvent, now: Instant) {
        let Some((member, polled_at, count)) = self.slow_members.get_mut(&client) else { return };
        let key = |partition: &TopicPartition| (member.group.clone(), partition.clone());
        match event {
            HistoryEvent::Polled { partition, records, .. } => {
                *count = records.len() as u64 + if *polled_at == now { *count } else { 0 };
                *polled_at = now;
                let due = now + Duration::from_micros(member.processing_us(*count)) * 2 + REBALANCE_TIME;
                let progress = self.progress.entry(key(partition)).or_default();
                if let Some((last, _)) = records.last().filter(|(last, _)| *last >= progress.received) {
                    progress.received = last + 1;
                    progress.commit = Some(Pending { kind: PendingKind::SlowPoll, client, due });
                }
            }
            HistoryEvent::OffsetsCommitted { offsets, .. } => {
                for (partition, offset) in offsets {
                    self.progress.entry(key(partition)).or_default().committed = *offset;
                }
            }
            _ => {}
        }
    }
}

/// Returns whether a client is a producer that has sent its `records`.
fn has_sent_all(client: HostId, plan: &Plan, view: &ClusterView) -> bool {
    let Some(sent) = view.sent(client) else { return false };
    plan.producers.iter().any(|producer| producer.host == client && producer.records <= Some(sent))
}

/// Returns whether an event of `host` shows that `client`, or its group, knows the partitions from `new` on.
fn shows_refresh(
    event: &HistoryEvent,
    host: HostId,
    new: &TopicPartition,
    client: HostId,
    plan: &Plan,
) -> bool {
    let is_new =
        |partition: &TopicPartition| partition.topic == new.topic && partition.partition >= new.partition;
    let is_same_application =
        || host == client || plan.group_of(host).is_some_and(|group| plan.group_of(client) == Some(group));
    match event {
        HistoryEvent::Sent { partition, .. } | HistoryEvent::Positioned { partition, .. } => {
            host == client && is_new(partition)
        }
        HistoryEvent::TopicFound { topic, .. } => host == client && **topic == *new.topic,
        // A member without partitions need not notice that.
        HistoryEvent::TopicReplaced { topic, .. } => **topic == *new.topic && is_same_application(),
        HistoryEvent::GroupAssigned { partitions, .. } => {
            partitions.iter().any(is_new) && is_same_application()
        }
        _ => false,
    }
}
