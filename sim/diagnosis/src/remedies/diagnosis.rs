//! Divides the time of one write outage among its causes, in the cluster and in the producers.

use broker::collections::{VecMap, sort_by_key};
use broker::time::{Duration, Instant};
use checks::causes::blocked::quotas::PRODUCER_RATE;
use checks::causes::outages::{RootCause, idle_connection, main_cause};
use checks::measure::corrections::stopped_high_watermark;
use plan::ClientRole;
use plan::history::Acks;
use reports::model::{Availability, Window};
use state::ProducerSpec;

use super::Remedies;
use crate::Symptom;

/// The time from which a cause is named beside the main one.
const NOTABLE: Duration = Duration::from_secs(5);

impl Remedies<'_> {
    /// Returns the main cause of an outage of a log, and a description of all its notable causes.
    pub(super) fn diagnose(&self, log: usize, window: &Window) -> Option<(RootCause, String)> {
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

    /// Adds the root cause to a read outage that no write outage accounts for.
    pub(super) fn explain_read_outage(&self, log: usize, partition: &mut Availability) -> Option<Symptom> {
        let topic = &*self.model.log(log).id.partition.topic;
        let root = stopped_high_watermark(log, partition, &self.causes.context.outages)?;
        let suggestion = self.procedure(root, topic);
        let advice = suggestion.as_ref().map(|text| format!("; try {text}")).unwrap_or_default();
        let cause = match root {
            RootCause::BelowMinIsr { wanted, .. } => format!("{}={wanted}", root.kind().label()),
            _ => root.to_string(),
        };
        partition.unreadable_reason = Some(format!("the high watermark did not advance: {cause}{advice}"));
        let name = format!("the longest read outage of {topic} ({})", root.kind().label());
        Some(Symptom::lasting(name, Duration::from_micros(partition.unreadable_us), suggestion))
    }

    /// Returns how long each cause held. A cause in a producer gets only the time that the cluster does not explain.
    fn durations(&self, log: usize, window: &Window) -> VecMap<RootCause, Duration> {
        let (model, outages) = (self.model, &self.causes.context.outages);
        let period @ (from, to) = (Instant(window.from_us), Instant(window.to_us));
        let producers = Vec::from_iter(model.config().producers.iter().filter(|one| {
            one.topic == *model.log(log).id.partition.topic
                && window.producer.as_ref().is_none_or(|name| *name == model.name(one.host))
        }));
        let needs_isr = producers.is_empty() || producers.iter().any(|one| one.acks == Acks::All);
        let (waits, partition) = (self.partition_waits, &model.log(log).id.partition);
        let deleted = waits.time_deleted(partition, period);
        if deleted > (to - from) / 2 {
            return VecMap::from_iter([(RootCause::TopicDeleted, deleted)]);
        }
        let mut times = outages.durations([log], period, needs_isr);
        if window.producer.is_some() {
            // The other causes would have stopped every producer.
            times.retain(|cause, _| {
                matches!(cause, RootCause::LeaderUnreachable | RootCause::ProducerIsolated)
            });
        }
        let rest = (to - from).saturating_sub(times.values().copied().sum());
        let last = (Instant(to.0 - rest.as_micros() as u64), to);
        let paused =
            producers.iter().map(|one| self.hosts.paused_time(one.host, period)).max().unwrap_or_default();
        // After a failed send, the outage lasts until the next record, however late that is.
        let dropped = producers.iter().find_map(|one| {
            idle_connection(one.host, period, rest.min(one.limits.delivery_timeout) / 2, model)
        });
        let unconnected =
            producers.iter().find_map(|one| outages.bootstrap_waits.longer_than(rest / 2, one.host, period));
        let waits_for_follower =
            needs_isr && rest >= NOTABLE && waits.time_until_first_commit(partition, last) > rest * 3 / 4;
        let in_producer = match self.lowest_quota(&producers, from) {
            _ if unconnected.is_some() && !rest.is_zero() => unconnected.map(RootCause::from),
            _ if paused > rest / 2 => Some(RootCause::ProducerPaused),
            _ if dropped.is_some() => dropped,
            Some(quota) => main_cause(&times, to - from).is_none().then_some(quota),
            None if self.time_without_coordinator(&producers, period) > rest / 2 && rest >= NOTABLE => {
                Some(RootCause::NoTransactionCoordinator)
            }
            None if rest >= NOTABLE && waits.time_out_of_sequence(partition, last) > rest / 2 => {
                Some(RootCause::SequenceGap)
            }
            None => self
                .hosts
                .offline_follower(&partition.topic, period, model)
                .filter(|_| needs_isr && rest > (to - from) / 2)
                .or(waits_for_follower.then_some(RootCause::FollowerNotFetching))
                .or_else(|| self.former_leader(log, &producers, period)),
        };
        times.extend(in_producer.map(|cause| (cause, rest)));
        times
    }

    /// Returns the lowest quota of the producers that have been throttled since this time.
    fn lowest_quota(&self, producers: &[&ProducerSpec], since: Instant) -> Option<RootCause> {
        let throttled =
            producers.iter().filter(|one| self.model.client(one.host).throttled_until > Some(since));
        let config = self.model.config();
        let of = |host| {
            let rates = config.quotas_of(host).filter(|(name, rate)| *name == PRODUCER_RATE && **rate > 0);
            Some(RootCause::Throttled(*rates.min()?.1, config.producers_sharing_quota(host).len()))
        };
        throttled.filter_map(|one| of(one.host)).min()
    }

    /// Returns the longest time within a period for which one of these producers had no transaction coordinator.
    fn time_without_coordinator(&self, producers: &[&ProducerSpec], period: (Instant, Instant)) -> Duration {
        let logs =
            producers.iter().filter_map(|one| self.model.transaction_log(one.transactional_id.as_ref()?));
        logs.map(|log| self.causes.context.outages.durations([log], period, true).values().copied().sum())
            .max()
            .unwrap_or_default()
    }

    /// Returns the cause of an outage that outlasted an election and a request timeout. A transactional producer may
    /// have waited for its coordinator instead.
    fn former_leader(
        &self,
        log: usize,
        producers: &[&ProducerSpec],
        (from, to): (Instant, Instant),
    ) -> Option<RootCause> {
        let timeout = producers.iter().map(|one| one.limits.request_timeout).min()?;
        // librdkafka also stops waiting when the record expires.
        let wait = producers.iter().map(|one| one.limits.delivery_timeout).fold(timeout, Duration::min);
        let is_during = |at: Instant| from < at + NOTABLE && at + NOTABLE < to;
        if self.causes.context.outages.zombie_elections.iter().any(|(own, at)| *own == log && is_during(*at))
        {
            return Some(RootCause::ZombieLeader);
        }
        let has_waited = self.causes.context.outages.elections(log).any(is_during)
            && to - from >= wait - wait / 10
            && to < self.model.now();
        (has_waited && producers.iter().all(|one| one.transactional_id.is_none()))
            .then_some(RootCause::FormerLeader(self.names().response_timeout(ClientRole::Writers), timeout))
    }
}
