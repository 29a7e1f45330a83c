//! How long the configured timeouts and backoffs can delay a recovery.

use broker::time::Duration;
use scenarios::model::{Operation, Processing};

use super::{HostId, Plan, usual_range};
use crate::config::ConsumerConfig;

/// The longest session timeout of a broker that the ordinary settle timeout covers. Source: ours.
const ORDINARY_WAIT: Duration = Duration::from_secs(30);
/// The longest wait for a metadata refresh that the ordinary time limit covers: Kafka's default.
const ORDINARY_REFRESH: Duration = Duration::from_secs(300);
/// A consumer may retry each of: metadata, finding its coordinator, joining, offsets and the fetch.
const RETRIES: u32 = 5;
/// The time that a restarted process gets to work once the sessions of its predecessors have expired. Source: ours.
const CRASH_LOOP_MARGIN: Duration = Duration::from_secs(60);
/// How many dropped connections an application may try in turn during the settle phase. Source: ours.
const DROPPED_CONNECTIONS: u32 = 10;
/// With more packet loss than this, consecutive retransmissions can outlast a session. Source: ours.
const HARMLESS_LOSS_PPM: u32 = 10_000;

fn first_backoff(config: &ConsumerConfig) -> Duration {
    config.retry_backoff.min(config.retry_backoff_max).max(config.reconnect_backoff)
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

impl Plan {
    /// Returns the longest time for which a timeout or a backoff can keep a reader or a broker from making progress.
    /// The delivery timeouts of producers are left out: the settle phase adds them while records are in flight.
    pub(super) fn longest_timeout(&self) -> Duration {
        let mut timeouts = Vec::new();
        let session = self.broker_session_timeout();
        if session > ORDINARY_WAIT {
            // The controller looks for expired sessions eight times in each session.
            timeouts.push(session + session / 8);
        }
        let attempts = if self.infrastructure.network.idle.is_some() { DROPPED_CONNECTIONS } else { 1 };
        for (host, config) in self.consumer_configs() {
            let is_verifier =
                self.consumers.iter().any(|consumer| consumer.host == host && consumer.is_verifier);
            if !is_verifier {
                timeouts.push(config.metadata_max_age);
                timeouts.push(config.response_timeout().saturating_mul(attempts));
                timeouts.push(first_backoff(config).saturating_mul(RETRIES));
            }
        }
        for member in &self.members {
            let config = &member.config.typed().consumer;
            timeouts.push(config.max_poll_interval);
            // A member that dies while it joins stays for a second session.
            timeouts.push(config.session(self.first_broker_config()).1.saturating_mul(2));
        }
        if !self.applications.is_empty() {
            timeouts.push(ORDINARY_REFRESH);
        }
        timeouts.retain(|timeout| Plan::awaits(*timeout));
        timeouts.extend(self.abort_times().map(|(.., time)| time));
        timeouts.into_iter().max().unwrap_or_default()
    }

    /// Returns for how long restarts may fail at the end of a run before a crash loop counts as permanent. A new process
    /// waits for no response to its predecessor, but may wait for its sessions.
    pub fn crash_loop_timeout(&self) -> Duration {
        let members = self
            .members
            .iter()
            .map(|member| member.config.typed().consumer.session(self.first_broker_config()).1);
        let session = members.fold(self.broker_session_timeout(), Duration::max);
        CRASH_LOOP_MARGIN.saturating_add(session.saturating_mul(2))
    }

    /// Returns the highest usual latency of any link, without faults.
    pub fn max_latency(&self) -> Duration {
        let network = &self.infrastructure.network;
        let of_links = network.links.iter().filter_map(|link| link.latency.as_ref());
        let slowest = of_links.chain([&network.latency]).map(|latency| usual_range(latency).1).max();
        Duration::from_micros(slowest.unwrap_or(0))
    }

    /// Returns whether some link loses so many packets that a session can expire without a fault.
    pub fn has_lossy_network(&self) -> bool {
        let network = &self.infrastructure.network;
        let of_links = network.links.iter().filter_map(|link| link.loss_ppm);
        of_links.chain([network.loss_ppm]).any(|ppm| ppm > HARMLESS_LOSS_PPM)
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
}
