//! Divides the time of one write outage among its causes, in the cluster and in the producers.

pub mod host_failures;
pub mod partition_waits;

use broker::collections::{VecMap, sort_by_key};
use broker::ids::TopicPartition;
use broker::time::{Duration, Instant};
use broker::wire::ApiKey;
use checks::Measurements;
use checks::causes::Causes;
use checks::causes::blocked::quotas::PRODUCER_RATE;
use checks::causes::outages::{idle_connection, main_cause};
use checks::causes::write_wait::{Detail, WriteWait};
use checks::measure::corrections::stopped_high_watermark;
use plan::history::Acks;
use reports::model::{Availability, NoticeKind, WaitReason, Window};
use state::{Model, ProducerSpec};

use host_failures::HostFailures;
use partition_waits::PartitionWaits;

/// The time from which a cause is named beside the main one.
const NOTABLE: Duration = Duration::from_secs(5);

/// Finds the reasons for the outages of a run that has ended.
pub struct OutageReasons<'a> {
    pub causes: &'a Causes,
    pub partition_waits: &'a PartitionWaits,
    pub hosts: &'a HostFailures,
    pub model: &'a Model,
}

impl OutageReasons<'_> {
    /// Adds the reason to each outage. Removes the notice of a lost quorum if an outage names it, or has no replica that
    /// a quorum could elect.
    pub fn add_to(&self, measurements: &mut Measurements) {
        use WaitReason::{NoEligibleReplica, NoQuorum, NoZookeeperQuorum};
        self.add_bootstrap_waits(measurements);
        let Measurements { availability, notices, .. } = measurements;
        for (index, log) in
            self.model.all_logs().filter(|(index, log)| self.model.log_of(&log.id.partition) == Some(*index))
        {
            let Some(partition) = availability.get_mut(&log.id.partition.to_string()) else { continue };
            for window in &mut partition.windows {
                let affected = self.log_during(&log.id.partition, window).unwrap_or(index);
                let Some((root, reason)) = self.diagnose(affected, window) else { continue };
                (window.cause, window.reason) = (Some(root.reason()), reason);
                if matches!(root.reason(), NoQuorum | NoZookeeperQuorum | NoEligibleReplica) {
                    notices.retain(|notice| notice.kind != NoticeKind::QuorumLost);
                }
            }
            self.explain_read_outage(index, partition);
        }
    }

    /// Returns the log that a partition had in the middle of an outage. Its topic may have been re-created since.
    fn log_during(&self, partition: &TopicPartition, window: &Window) -> Option<usize> {
        let middle = Instant(window.from_us.midpoint(window.to_us));
        let mut logs = self.model.all_logs().filter(|(_, log)| log.id.partition == *partition);
        Some(logs.nth(self.partition_waits.recreations_before(partition, middle))?.0)
    }

    /// Adds the reason why a group had no consumer, if its members could not connect.
    fn add_bootstrap_waits(&self, measurements: &mut Measurements) {
        for (name, group) in &mut measurements.groups {
            let Some(spec) = self.model.config().groups.get(name) else { continue };
            let from = Instant(group.unconsumed_from_us);
            let length = Duration::from_micros(group.unconsumed_us.values().copied().max().unwrap_or(0));
            let waits = &self.causes.context.outages.bootstrap_waits;
            let list_of = |host| waits.longer_than(length / 2, host, (from, from + length));
            if spec
                .members
                .iter()
                .all(|host| list_of(*host).is_some() || self.model.client(*host).polled_at <= from)
                && let Some((member, list)) =
                    spec.members.iter().find_map(|host| Some((*host, list_of(*host)?)))
            {
                group.unconsumed_reason = Some(list.describe(member, self.model));
            }
        }
    }

    /// Returns the main cause of an outage of a log, and a description of all its notable causes.
    fn diagnose(&self, log: usize, window: &Window) -> Option<(WriteWait, String)> {
        let times = self.durations(log, window);
        let length = Instant(window.to_us) - Instant(window.from_us);
        let main = main_cause(&times, length)?;
        let mut parts = Vec::from_iter(times.iter().filter(|(_, time)| **time >= NOTABLE.max(length / 8)));
        sort_by_key(&mut parts, |(_, time)| std::cmp::Reverse(**time));
        let parts = Vec::from_iter(
            parts.iter().map(|(cause, time)| format!("for about {}s {cause}", time.as_secs())),
        );
        Some((main, if parts.len() > 1 { parts.join(", and ") } else { main.to_string() }))
    }

    /// Adds the reason to a read outage that no write outage accounts for.
    fn explain_read_outage(&self, log: usize, partition: &mut Availability) {
        let blocked = partition.windows.iter().find(|window| {
            window.cause == Some(WaitReason::NoTransactionCoordinator)
                && (window.to_us - window.from_us) * 2 > partition.unreadable_us
        });
        if let Some(window) = blocked
            && partition.unreadable_wait.is_none()
        {
            (partition.unreadable_wait, partition.unreadable_reason) =
                (window.cause, Some(window.reason.clone()));
        }
        let Some(root) = stopped_high_watermark(log, partition, &self.causes.context.outages) else { return };
        let cause = match root {
            WriteWait(_, Detail::Isr { wanted, in_sync }) => {
                format!("{}={wanted} ({in_sync} in sync)", root.reason().label())
            }
            _ => root.to_string(),
        };
        partition.unreadable_reason = Some(format!("the high watermark did not advance: {cause}"));
        partition.unreadable_wait = Some(root.reason());
    }

    /// Returns how long each cause held. A cause in a producer gets only the time that the cluster does not explain.
    fn durations(&self, log: usize, window: &Window) -> VecMap<WriteWait, Duration> {
        let (model, outages) = (self.model, &self.causes.context.outages);
        let period @ (from, to) = (Instant(window.from_us), Instant(window.to_us));
        let producers = Vec::from_iter(model.config().producers.iter().filter(|producer| {
            producer.topic == *model.log(log).id.partition.topic
                && window.producer.as_ref().is_none_or(|name| *name == model.name(producer.host))
        }));
        let needs_isr = producers.is_empty() || producers.iter().any(|producer| producer.acks == Acks::All);
        let (waits, partition) = (self.partition_waits, &model.log(log).id.partition);
        let deleted = waits.time_deleted(partition, period);
        if deleted > (to - from) / 2 {
            return VecMap::from_iter([(WaitReason::TopicDeleted.into(), deleted)]);
        }
        let mut times = outages.durations([log], period, needs_isr);
        if window.producer.is_some() {
            // The other causes would have stopped every producer.
            times.retain(|cause, _| {
                matches!(cause.reason(), WaitReason::LeaderUnreachable | WaitReason::ProducerIsolated)
            });
        }
        let rest = (to - from).saturating_sub(times.values().copied().sum());
        let last = (Instant(to.0 - rest.as_micros() as u64), to);
        let paused = producers
            .iter()
            .map(|producer| self.hosts.paused_time(producer.host, period))
            .max()
            .unwrap_or_default();
        // After a failed send, the outage lasts until the next record, however late that is.
        let dropped = producers.iter().find_map(|producer| {
            idle_connection(producer.host, period, rest.min(producer.limits.delivery_timeout) / 2, model)
        });
        let unconnected = producers
            .iter()
            .find_map(|producer| outages.bootstrap_waits.longer_than(rest / 2, producer.host, period));
        let waits_for_follower =
            needs_isr && rest >= NOTABLE && waits.time_until_first_commit(partition, last) > rest * 3 / 4;
        let in_producer = match self.lowest_quota(&producers, from) {
            _ if unconnected.is_some() && !rest.is_zero() => unconnected.map(WriteWait::from),
            _ if paused > rest / 2 => Some(WaitReason::ProducerPaused.into()),
            _ if dropped.is_some() => dropped,
            Some(quota) => main_cause(&times, to - from).is_none().then_some(quota),
            None if self.time_without_coordinator(&producers, period) > rest / 2 && rest >= NOTABLE => {
                Some(WaitReason::NoTransactionCoordinator.into())
            }
            None if rest >= NOTABLE && waits.time_out_of_sequence(partition, last) > rest / 2 => {
                Some(WaitReason::SequenceGap.into())
            }
            None => {
                let is_mostly_unexplained = needs_isr && rest > (to - from) / 2;
                match self.hosts.offline_follower(&partition.topic, period, model) {
                    Some(wait) if is_mostly_unexplained => Some(wait),
                    _ if waits_for_follower => Some(WriteWait(
                        WaitReason::FollowerUnreachable,
                        Detail::Note("it did not fetch from the new leader"),
                    )),
                    _ => self.unanswered(log, &producers, period, last),
                }
            }
        };
        times.extend(in_producer.map(|cause| (cause, rest)));
        times
    }

    /// Returns the lowest quota of the producers that have been throttled since this time.
    fn lowest_quota(&self, producers: &[&ProducerSpec], since: Instant) -> Option<WriteWait> {
        let throttled = producers
            .iter()
            .filter(|producer| self.model.client(producer.host).throttled_until > Some(since));
        let config = self.model.config();
        let of = |host| {
            let rates = config.quotas_of(host).filter(|(name, rate)| *name == PRODUCER_RATE && **rate > 0);
            Some(WriteWait::throttled(*rates.min()?.1, config.producers_sharing_quota(host).len()))
        };
        throttled.filter_map(|producer| of(producer.host)).min()
    }

    /// Returns the longest time within a period for which one of these producers had no transaction coordinator.
    fn time_without_coordinator(&self, producers: &[&ProducerSpec], period: (Instant, Instant)) -> Duration {
        let logs = producers
            .iter()
            .filter_map(|producer| self.model.transaction_log(producer.transactional_id.as_ref()?));
        logs.map(|log| self.causes.context.outages.durations([log], period, true).values().copied().sum())
            .max()
            .unwrap_or_default()
    }

    /// Returns the request that the producers have waited for during `last`, the unexplained end of an outage.
    fn unanswered(
        &self,
        log: usize,
        producers: &[&ProducerSpec],
        (from, to): (Instant, Instant),
        last: (Instant, Instant),
    ) -> Option<WriteWait> {
        let outages = &self.causes.context.outages;
        let is_during = |at: Instant| from < at + NOTABLE && at + NOTABLE < to;
        if outages.zombie_elections.iter().any(|(own, at)| *own == log && is_during(*at)) {
            return Some(WaitReason::ZombieLeader.into());
        }
        let requests =
            producers.iter().filter_map(|producer| self.hosts.unanswered_during(producer.host, last));
        let request = requests.max_by_key(|request| request.waited)?;
        let is_leader = outages.leader_at(log, to).is_none_or(|leader| leader == request.node);
        let reason = match request.api_key {
            Some(ApiKey::Produce | ApiKey::Metadata) | None
                if !is_leader && outages.elections(log).any(is_during) =>
            {
                WaitReason::FormerLeader
            }
            // The leader itself has waited, for its followers or its disk.
            Some(ApiKey::Produce) if request.waited < request.timeout => return None,
            _ => WaitReason::Unanswered,
        };
        Some(WriteWait(reason, Detail::Timeout(request.timeout_config(), request.timeout)))
    }
}
