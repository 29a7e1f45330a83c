//! The followers that a replication throttle delays, and the partitions that coordinators are loading.

use broker::TRANSACTION_STATE_TOPIC;
use broker::collections::VecMap;
use broker::config::ThrottleSide;
use broker::ids::{LogId, NodeId, Offset, TopicPartition};
use broker::time::{Duration, Instant};
use plan::HostId;

use super::Model;

/// A follower that was not throttled for this long is no longer throttled. It exceeds the default quota window.
const THROTTLE_GAP: Duration = Duration::from_secs(15);
/// How long a follower must have been throttled before its lag shows a trend. It fetches in bursts.
const TREND_TIME: Duration = Duration::from_secs(30);
/// The time that a load may take beyond what its size requires. Source: ours.
const LOAD_SLACK: Duration = Duration::from_secs(1);

/// A follower of a log that one broker throttles.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ThrottledFollower {
    /// The index of the log.
    pub log: usize,
    /// The follower's host.
    pub follower: HostId,
    /// The broker that enforces the throttle.
    pub by: HostId,
    /// Whether the broker enforces the throttle as the leader or as the follower.
    pub side: ThrottleSide,
    /// The throttle rate that the broker reports, in bytes per second.
    pub rate: i64,
}

#[derive(Debug, Clone, Copy)]
struct Period {
    first: Instant,
    last: Instant,
    first_lag: Offset,
}

#[derive(Debug, Clone, Default)]
pub(super) struct DataWork {
    throttled: VecMap<ThrottledFollower, Period>,
    /// The loading coordinators, each with the index of its log, and the latest time at which it should finish.
    loading: VecMap<(HostId, usize), Instant>,
    /// When the last load of each log ended.
    loaded_at: VecMap<usize, Instant>,
}

impl Model {
    /// Returns the committed offsets that a follower lacks.
    pub fn missing_offsets(&self, throttled: &ThrottledFollower) -> std::ops::Range<Offset> {
        let log = self.log(throttled.log);
        log.replica(throttled.follower).map_or(0, |replica| replica.chain.end())..log.committed.end()
    }

    fn lag(&self, throttled: &ThrottledFollower) -> Offset {
        let missing = self.missing_offsets(throttled);
        missing.end - missing.start
    }

    pub(super) fn on_throttled(
        &mut self,
        by: HostId,
        log: &LogId,
        follower: NodeId,
        side: ThrottleSide,
        rate: i64,
    ) {
        let Some(follower) = self.host_of(follower) else { return };
        let (throttled, now) =
            (ThrottledFollower { log: self.index(log), follower, by, side, rate }, self.now);
        let current = self
            .data_work
            .throttled
            .get(&throttled)
            .copied()
            .filter(|period| now - period.last <= THROTTLE_GAP);
        let period = current.unwrap_or(Period { first: now, last: now, first_lag: self.lag(&throttled) });
        self.data_work.throttled.insert(throttled, Period { last: now, ..period });
    }

    /// Returns when a follower was last throttled.
    pub fn last_throttled_at(&self, follower: &ThrottledFollower) -> Instant {
        self.data_work.throttled.get(follower).map_or(self.now, |period| period.last)
    }

    /// Returns the running followers outside the ISR whose lag has not shrunk since they were first throttled.
    pub fn followers_not_catching_up(&self) -> Vec<ThrottledFollower> {
        let is_outside_isr = |throttled: &ThrottledFollower| {
            let state = self.log(throttled.log).partition.as_ref().zip(self.node_of(throttled.follower));
            state.is_some_and(|(state, node)| state.replicas.contains(&node) && !state.isr.contains(&node))
        };
        let behind = self.data_work.throttled.iter().filter(|(throttled, period)| {
            self.now - period.last <= THROTTLE_GAP
                && self.now - period.first >= TREND_TIME
                && self.lag(throttled) >= period.first_lag.max(1)
                && self.is_running(throttled.follower)
                && is_outside_isr(throttled)
        });
        let mut followers: Vec<_> = behind.map(|(throttled, _)| *throttled).collect();
        followers.dedup_by_key(|throttled| (throttled.log, throttled.follower));
        followers
    }

    /// Returns the clients whose group or transaction coordinator is the leader of this log.
    fn coordinated_by(&self, log: usize) -> Vec<HostId> {
        let groups = self.config.groups.iter().filter(|(name, _)| self.offsets_log(name) == Some(log));
        let producers = self.config.producers.iter().filter(|producer| {
            let id = producer.transactional_id.as_ref();
            id.and_then(|id| self.transaction_log(id)) == Some(log)
        });
        groups
            .flat_map(|(_, group)| group.members.iter().copied())
            .chain(producers.map(|producer| producer.host))
            .collect()
    }

    /// Returns whether any coordinator is loading its partition.
    pub(super) fn has_loading_coordinator(&self) -> bool {
        !self.data_work.loading.is_empty()
    }

    /// Returns whether a coordinator of one of these clients is loading its partition.
    pub fn awaits_coordinator_load(&self, clients: &[HostId]) -> bool {
        let mut waiting = self.data_work.loading.keys().flat_map(|(_, log)| self.coordinated_by(*log));
        waiting.any(|client| clients.contains(&client))
    }

    /// Returns when a coordinator of one of these clients last ended a load; zero if none has.
    pub fn coordinators_loaded_at(&self, clients: &[HostId]) -> Instant {
        let is_theirs = |log: usize| self.coordinated_by(log).iter().any(|client| clients.contains(client));
        let ends = self.data_work.loaded_at.iter().filter(|(log, _)| is_theirs(**log));
        ends.map(|(_, at)| *at).max().unwrap_or(Instant::ZERO)
    }

    /// Returns the longest time in which a broker reads the `declared` bytes and everything that it has appended,
    /// at `rate` bytes per second.
    fn max_read_time(&self, host: HostId, declared: u64, rate: u64) -> Duration {
        let bytes = declared.saturating_add(self.hosts[host.0 as usize].appended_bytes);
        Duration::from_millis(bytes.saturating_mul(1_000) / rate.max(1)) + LOAD_SLACK
    }

    /// Returns the longest time that a broker's log recovery may take.
    pub(super) fn max_recovery_time(&self, host: HostId) -> Duration {
        let data = &self.config.plan.data;
        let threads = self.config.node(host).map_or(1, |node| {
            node.effective_log_dirs().len() as u64 * u64::from(node.recovery_threads.unsigned_abs())
        });
        self.max_read_time(host, data.unflushed / threads.max(1), data.recovery_rate)
    }

    pub(super) fn on_load_started(&mut self, host: HostId, partition: &TopicPartition) {
        let Some(log) = self.log_of(partition) else { return };
        let data = &self.config.plan.data;
        let declared = match &*partition.topic {
            TRANSACTION_STATE_TOPIC => data.transactions_partition,
            _ => data.offsets_partition,
        };
        // A coordinator loads one partition at a time.
        let earlier = self.data_work.loading.iter().filter(|((other, log), _)| {
            *other == host && self.log(*log).id.partition.topic == partition.topic
        });
        let start = earlier.fold(self.now, |start, (_, end)| start.max(*end));
        let end = start + self.max_read_time(host, declared, data.load_rate);
        self.data_work.loading.insert((host, log), end);
        self.disturbances.load_started(self.coordinated_by(log), host, log, self.now);
    }

    /// Ends a broker's load of one partition, or of all.
    pub(super) fn end_loads(&mut self, host: HostId, partition: Option<&TopicPartition>) {
        self.end_loads_if(|model, other, log, _| {
            other == host && partition.is_none_or(|partition| model.log(log).id.partition == *partition)
        });
    }

    /// Ends the loads that take longer than their size requires, so that they explain no further delay.
    pub(super) fn end_overdue_loads(&mut self) {
        self.end_loads_if(|model, _, _, end| model.now > end + model.nodes_clock_loss());
    }

    fn end_loads_if(&mut self, is_over: impl Fn(&Model, HostId, usize, Instant) -> bool) {
        loop {
            let found =
                self.data_work.loading.iter().find(|((host, log), end)| is_over(self, *host, *log, **end));
            let Some((&(host, log), _)) = found else { return };
            self.data_work.loading.remove(&(host, log));
            self.data_work.loaded_at.insert(log, self.now);
            self.disturbances.load_ended(host, log, self.now);
        }
    }
}
