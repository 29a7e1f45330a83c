//! Decides whether the cluster is healthy and all records have been read. Evaluated after every change.

use std::cell::{Cell, RefCell};

use broker::collections::VecMap;
use broker::group::OFFSETS_TOPIC;
use broker::ids::{NodeId, Offset, TopicPartition};
use plan::HostId;
use plan::trace::Blocked;
use scenarios::model::NodeState;
use state::run_state::GroupReads;

use super::ClusterView;

/// The first item that failed each check last time (ISR, high watermark, consumers, each group), to be
/// checked first next time.
#[derive(Debug, Clone, Default)]
pub(super) struct LastUnsettled {
    /// The index of the condition of [`ClusterView::drained`] that was false at the last evaluation.
    part: Cell<usize>,
    isr: RefCell<Option<TopicPartition>>,
    committed: RefCell<Option<TopicPartition>>,
    reader: Cell<usize>,
    groups: Vec<RefCell<Option<TopicPartition>>>,
}

impl LastUnsettled {
    /// Creates an empty cache for this many consumer groups.
    pub(super) fn new(groups: usize) -> LastUnsettled {
        LastUnsettled { groups: vec![RefCell::default(); groups], ..LastUnsettled::default() }
    }
}

/// Returns whether every expected partition is ready, starting with the one that was not ready last time.
fn all_ready(
    late: &RefCell<Option<TopicPartition>>,
    expected: &VecMap<TopicPartition, usize>,
    is_ready: impl Fn(&TopicPartition, usize) -> bool,
) -> bool {
    let is_late = |(partition, replicas): &(&TopicPartition, &usize)| !is_ready(partition, **replicas);
    let last = late.take();
    let next = match &last {
        Some(last) => expected.range(last..).chain(expected.range(..last)).find(is_late),
        None => expected.iter().find(is_late),
    };
    let is_ready = next.is_none();
    *late.borrow_mut() = next.map(|(partition, _)| partition.clone());
    is_ready
}

impl ClusterView {
    /// Returns whether every expected partition has a leader and all its replicas in the committed ISR, as far
    /// as the hosts that stay out of service allow.
    pub fn all_isr_full(&self) -> bool {
        self.is_metadata_lost()
            || self.is_quorum_lost()
            || all_ready(&self.last_unsettled.isr, &self.expected, |partition, replicas| {
                self.partition(partition).is_some_and(|state| self.has_best_isr(partition, state, replicas))
            })
    }

    /// Returns whether no records or transactions are in flight, every leader's high watermark is at its log
    /// end, and consumers have read up to it.
    pub fn drained(&self) -> bool {
        self.is_drained(&self.blocked[0])
    }

    /// Like [`ClusterView::drained`], but also ignores what is only temporarily blocked, such as a throttled
    /// client.
    pub fn drained_except_blocked(&self) -> bool {
        self.is_drained(&self.blocked[1])
    }

    /// Like [`ClusterView::drained_except_blocked`], but also ignores these consumers and their groups, and the
    /// unread records of these partitions.
    pub fn drained_except(&self, consumers: &[HostId], partitions: Vec<TopicPartition>) -> bool {
        let mut blocked = self.blocked[1].clone();
        blocked.unreadable.extend(partitions);
        blocked.clients.extend(consumers.iter().copied());
        for group in
            self.groups.iter().filter(|group| consumers.iter().any(|host| group.members.contains(host)))
        {
            blocked.groups.insert(group.name.clone());
            blocked.clients.extend(group.members.iter().copied());
        }
        self.is_drained(&blocked)
    }

    /// Returns the partitions that a running broker in ZooKeeper mode has led, and still has a log of, although
    /// it is no longer a replica.
    pub fn partitions_with_removed_leader(&self) -> Vec<TopicPartition> {
        let is_removed_leader =
            |partition: &TopicPartition, replicas: &[NodeId], (node, host): (NodeId, HostId)| {
                !replicas.contains(&node)
                    && self.cluster.is_zookeeper_broker(host)
                    && self.state(host) == NodeState::Running
                    && self.replicas.get(partition).is_some_and(|all| all[host.0 as usize].leads.is_some())
            };
        let affected = self.named_partitions().filter(|(partition, state)| {
            self.cluster.nodes().any(|node| is_removed_leader(partition, &state.replicas, node))
        });
        affected.map(|(partition, _)| partition.clone()).collect()
    }

    /// Returns whether any client is blocked at present.
    pub(in crate::nemesis) fn has_blocked_clients(&self) -> bool {
        !self.blocked[1].clients.is_empty()
    }

    fn is_drained(&self, blocked: &Blocked) -> bool {
        let is_read = |(reader, partition): &(HostId, TopicPartition)| {
            let end = self.readable_end([*reader], partition, blocked);
            end.is_some_and(|end| self.is_read_to(end, self.caught_up_offset(*reader, partition), partition))
                || !self.is_awaited(*reader, blocked)
                || blocked.is_unreadable_for(*reader, partition)
        };
        let is_committed = |partition: &TopicPartition, _| {
            if blocked.unwritable.contains(partition) {
                let has_no_leader =
                    blocked.stuck.contains(partition) && self.leader_replica(partition).is_none();
                return self.is_quorum_lost()
                    || self.has_no_broker_left()
                    || has_no_leader
                    || self.is_replicated(partition);
            }
            let led =
                self.leader_replica(partition).filter(|replica| replica.log_end == replica.high_watermark);
            led.is_some_and(|leader| !self.has_pending_truncation(partition, leader.log_end))
        };
        let all_read = || {
            let last = self.last_unsettled.reader.get().min(self.readers.len());
            let late = (last..self.readers.len()).chain(0..last).find(|n| !is_read(&self.readers[*n]));
            self.last_unsettled.reader.set(late.unwrap_or(0));
            late.is_none()
        };
        let have_groups_read = || {
            self.groups.iter().zip(&self.last_unsettled.groups).all(|(group, late)| {
                blocked.groups.contains(&group.name)
                    || self.has_offsets_topic()
                        && all_ready(late, &self.expected, |partition, _| {
                            self.has_read(group, partition, blocked)
                        })
            })
        };
        let parts: [&dyn Fn() -> bool; 7] = [
            &|| self.busy_clients(blocked).next().is_none(),
            &|| self.incomplete_transactions(blocked).next().is_none(),
            &|| all_ready(&self.last_unsettled.committed, &self.expected, is_committed),
            &all_read,
            &have_groups_read,
            &|| self.unfinished_shares(blocked).next().is_none(),
            &|| self.unfinished_applications(blocked).next().is_none(),
        ];
        let last = self.last_unsettled.part.get();
        let late =
            (last..parts.len()).chain(0..last).find(|part| !self.is_metadata_lost() && !parts[*part]());
        self.last_unsettled.part.set(late.unwrap_or(last));
        late.is_none()
    }

    /// Returns whether every ISR member has the leader's log, if there is a leader.
    fn is_replicated(&self, partition: &TopicPartition) -> bool {
        let Some(state) = self.partition(partition).filter(|state| state.leader.is_some()) else {
            return true;
        };
        self.leader_replica(partition).is_some_and(|leader| {
            state.isr.iter().all(|node| self.log_end(partition, self.host_of(*node)) == Some(leader.log_end))
        })
    }

    /// Returns whether an ISR member's log extends beyond the leader's log `end`, so that it must still
    /// truncate.
    fn has_pending_truncation(&self, partition: &TopicPartition, end: Offset) -> bool {
        let isr = self.partition(partition).into_iter().flat_map(|state| &state.isr);
        isr.filter_map(|node| self.host_of(*node)).any(|host| self.log_end(partition, Some(host)) > Some(end))
    }

    /// Returns whether a consumer at `next` has read everything below `end`. A position beyond the high
    /// watermark does not count: the log was truncated, and the consumer will read again.
    fn is_read_to(&self, end: Offset, next: Offset, partition: &TopicPartition) -> bool {
        next >= end && next <= self.high_watermark(partition, None).unwrap_or(Offset::MAX)
    }

    /// Returns how far all these consumers can read a partition, if it has a leader.
    fn readable_end(
        &self,
        readers: impl IntoIterator<Item = HostId>,
        partition: &TopicPartition,
        blocked: &Blocked,
    ) -> Option<Offset> {
        let unaffected = blocked.open_transactions.get(partition);
        match unaffected.is_some_and(|hosts| readers.into_iter().any(|reader| !hosts.contains(&reader))) {
            true => self.last_stable_offset(partition, None),
            false => self.high_watermark(partition, None),
        }
    }

    /// Returns whether a member has read the partition to its end. Also true if the group does not subscribe
    /// to it or is blocked on it.
    fn has_read(&self, group: &GroupReads, partition: &TopicPartition, blocked: &Blocked) -> bool {
        let is_blocked =
            blocked.reads.iter().any(|(name, unread)| *name == group.name && unread == partition);
        if is_blocked
            || blocked.unreadable.contains(partition)
            || !group.topics.iter().any(|topic| **topic == *partition.topic)
        {
            return true;
        }
        let Some(end) = self.readable_end(group.members.iter().copied(), partition, blocked) else {
            return false;
        };
        let readers = self.caught_up_readers(partition);
        let mut read = readers.filter(|(reader, _)| group.members.contains(reader));
        end == 0 || read.any(|(_, next)| self.is_read_to(end, *next, partition))
    }

    /// Returns whether `__consumer_offsets` exists. Until then groups have no coordinator and read nothing.
    fn has_offsets_topic(&self) -> bool {
        self.partitions.keys().any(|partition| *partition.topic == *OFFSETS_TOPIC)
    }

    /// Returns whether a client has unacknowledged records and is not blocked, for example by its quota.
    pub(in crate::nemesis) fn is_delivering(&self, host: HostId) -> bool {
        self.busy_clients(&self.blocked[1]).any(|busy| busy == host)
    }

    /// Returns the reasons why the cluster is not drained and healthy, one line each.
    pub fn unsettled(&self) -> Vec<String> {
        let (mut lines, blocked) = (Vec::new(), &self.blocked[0]);
        for (partition, replicas) in
            self.expected.iter().filter(|(partition, _)| !blocked.unreadable.contains(*partition))
        {
            let ends = (self.high_watermark(partition, None), self.log_end(partition, None));
            match self.partition(partition) {
                None => lines.push(format!("{partition} does not exist")),
                Some(state) if state.leader.is_none() => lines.push(format!("{partition} has no leader")),
                Some(state) if !self.has_best_isr(partition, state, *replicas) => {
                    lines.push(format!(
                        "{partition}: {} of {replicas} replicas are in the ISR",
                        state.isr.len()
                    ));
                }
                Some(_) if self.leader_replica(partition).is_none() => {
                    lines.push(format!("the elected leader of {partition} has not become leader yet"));
                }
                Some(_) if ends.0 != ends.1 && !blocked.unwritable.contains(partition) => {
                    lines.push(format!(
                        "{partition}: the high watermark is {:?}, the log ends at {:?}",
                        ends.0, ends.1
                    ));
                }
                Some(_) if ends.1.is_some_and(|end| self.has_pending_truncation(partition, end)) => {
                    lines.push(format!("a follower of {partition} has a longer log than its leader"));
                }
                Some(_) => {}
            }
        }
        lines.extend(self.unfinished_applications(blocked));
        let unfinished = self.unfinished_shares(blocked);
        lines.extend(
            unfinished.map(|(id, partition)| {
                format!("share group {id}: {partition} is not acknowledged to its end")
            }),
        );
        for host in self.busy_clients(blocked) {
            let what = if self.is_share_member(host) { "records to process" } else { "writes in flight" };
            lines.push(format!("{} still has {what}", self.name(host)));
        }
        lines.extend(
            self.incomplete_transactions(blocked).map(|id| format!("transaction {id} is not complete")),
        );
        for (host, partition) in self.readers.iter().filter(|(host, _)| self.is_awaited(*host, blocked)) {
            let end = self.high_watermark(partition, None).unwrap_or(0);
            let read = self.caught_up_offset(*host, partition);
            if !self.is_read_to(end, read, partition) && !blocked.is_unreadable_for(*host, partition) {
                lines.push(format!("{}: {partition} is read up to {read} of {end}", self.name(*host)));
            }
        }
        if !self.has_offsets_topic() && self.groups.iter().any(|group| !blocked.groups.contains(&group.name))
        {
            lines.push(format!("{OFFSETS_TOPIC} does not exist"));
        }
        for group in self.groups.iter().filter(|group| !blocked.groups.contains(&group.name)) {
            let unread = self.expected.keys().filter(|partition| !self.has_read(group, partition, blocked));
            lines.extend(
                unread.map(|partition| format!("group {}: {partition} is not read to its end", group.name)),
            );
        }
        for (node, host) in
            self.cluster.nodes().filter(|(_, host)| !self.is_standby(*host) && !self.is_out_of_service(*host))
        {
            let state = self.state(host);
            if state != NodeState::Running {
                lines.push(format!("node {node} is {}", state.name()));
            } else if !self.is_in_service(host) {
                lines.push(format!("node {node} has not registered since it booted"));
            }
        }
        let servers = self.ensemble().servers().iter().filter(|host| !self.is_out_of_service(**host));
        let absent = servers.filter(|host| !self.is_in_service(**host));
        lines.extend(absent.map(|host| format!("{} neither leads nor follows", self.name(*host))));
        lines
    }
}
