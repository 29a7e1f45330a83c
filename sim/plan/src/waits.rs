//! How long the configured timeouts and backoffs can delay a recovery.

use broker::time::Duration;
use scenarios::model::{Operation, Processing};

use super::{HostId, Plan};
use crate::config::ConsumerConfig;

/// The longest session timeout or backoff that the ordinary settle timeout covers. Source: ours.
const ORDINARY_WAIT: Duration = Duration::from_secs(30);
/// The longest wait for the abort of a transaction that the ordinary time limit covers. Source: ours.
const ORDINARY_ABORT: Duration = Duration::from_secs(120);
/// The longest wait for a metadata refresh that the ordinary time limit covers: Kafka's default.
const ORDINARY_REFRESH: Duration = Duration::from_secs(300);
/// A consumer may retry each of: metadata, finding its coordinator, joining, offsets and the fetch.
const RETRIES: u32 = 5;

fn first_backoff(config: &ConsumerConfig) -> Duration {
    config.retry_backoff.min(config.retry_backoff_max).max(config.reconnect_backoff)
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

impl Plan {
    /// Returns how long a restarted broker may wait for its old session to expire, in microseconds. A session
    /// timeout of up to 30 s gives 0.
    pub fn long_session_us(&self) -> u64 {
        let session = self.broker_session_timeout();
        // The controller looks for expired sessions eight times in each session.
        if session > ORDINARY_WAIT { micros(session + session / 8) } else { 0 }
    }

    /// Returns the consumers with a backoff above 30 s, each with the most that its backoffs may delay its
    /// recovery, in microseconds.
    pub fn long_backoffs_us(&self) -> impl Iterator<Item = (HostId, u64)> {
        self.consumer_configs()
            .filter(|(_, config)| first_backoff(config) > ORDINARY_WAIT)
            .map(|(host, config)| (host, micros(first_backoff(config).saturating_mul(RETRIES))))
    }

    /// Returns the members of `[[group]]` tables that can take 10 s or more for a poll. In the background 3 s suffice:
    /// such a member has read everything long before it has processed it, and the settle phase could end in between.
    pub fn slow_members(&self) -> impl Iterator<Item = &super::PlannedMember> {
        let limit_us = |host| if self.processes_in_background(host) { 3_000_000 } else { 10_000_000 };
        let varies = |work: &Processing| work.per_record.is_some() || work.slow_record.is_some();
        let slow =
            self.members.iter().filter(move |member| member.max_processing_us() >= limit_us(member.host));
        slow.filter(move |member| {
            member.transform.is_none() || member.processing.as_ref().is_some_and(varies)
        })
    }

    /// Returns the largest of [`Plan::long_backoffs_us`], or 0.
    pub fn longest_backoffs_us(&self) -> u64 {
        self.long_backoffs_us().map(|(_, time)| time).max().unwrap_or(0)
    }

    /// Returns the transactional producers, each with its `transactional.id` and the longest time until
    /// the coordinator aborts its transaction.
    pub fn abort_times(&self) -> impl Iterator<Item = (HostId, &str, Duration)> {
        let standalone = self.producers.iter().map(|producer| {
            (producer.host, producer.config.typed().transactional_id.as_deref(), producer.config.typed())
        });
        let members = self
            .members
            .iter()
            .map(|member| (member.host, member.transactional_id(), &member.config.typed().producer));
        let interval = self.first_broker_config().transaction_abort_interval;
        standalone
            .chain(members)
            .filter_map(move |(host, id, config)| Some((host, id?, config.transaction_timeout + interval)))
    }

    /// Returns the longest time of [`Plan::abort_times`] in microseconds. One of up to 120 s gives 0.
    pub(super) fn longest_transaction_us(&self) -> u64 {
        self.abort_times()
            .map(|(.., time)| time)
            .max()
            .filter(|time| *time > ORDINARY_ABORT)
            .map_or(0, micros)
    }

    /// Returns the applications' clients that find new partitions of a topic only by a metadata refresh, each with
    /// its `metadata.max.age.ms`.
    pub fn discovery_times(&self, topic: &str) -> Vec<(HostId, Duration)> {
        let mut times = Vec::new();
        for producer in self.producers.iter().filter(|producer| producer.topic == topic) {
            times.push((producer.host, producer.config.typed().metadata_max_age));
        }
        for consumer in self.consumers.iter().filter(|consumer| consumer.topic == topic) {
            if !consumer.is_verifier && consumer.partitions.is_none() {
                times.push((consumer.host, consumer.config.typed().metadata_max_age));
            }
        }
        for member in &self.members {
            let config = member.config.typed();
            if member.writes().any(|written| written == topic) {
                times.push((member.host, config.producer.metadata_max_age));
            } else if member.topics.iter().any(|read| read == topic)
                && !config.consumer.is_assigned_by_broker()
            {
                times.push((member.host, config.consumer.metadata_max_age));
            }
        }
        times
    }

    /// Returns the longest time until a client finds added partitions, in microseconds. One of up to 300 s gives 0.
    pub(super) fn longest_discovery_us(&self) -> u64 {
        let mut longest = Duration::ZERO;
        for operation in self.operations() {
            if let Operation::AddPartitions { topic, .. } = operation {
                longest =
                    self.discovery_times(topic).iter().map(|(_, time)| *time).fold(longest, Duration::max);
            }
        }
        if longest > ORDINARY_REFRESH { micros(longest) } else { 0 }
    }

    /// Returns the settle timeout if every long backoff is taken, in microseconds.
    pub fn max_settle_us(&self) -> u64 {
        self.settle_within_us.saturating_add(self.longest_backoffs_us())
    }

    /// Returns for each consumer how long its backoffs and `fetch.max.wait.ms` can delay its first records.
    pub fn first_fetch_delays(&self) -> impl Iterator<Item = (HostId, Duration)> {
        self.consumer_configs().map(|(host, config)| {
            (host, first_backoff(config).saturating_mul(RETRIES).saturating_add(config.fetch_max_wait))
        })
    }
}
