//! Remedies for outages and failed sends.

use broker::time::{Duration, Instant};
use checks::Measurements;
use checks::causes::blocked::quotas::PRODUCER_RATE;
use checks::causes::send_failed::{Delay, Limit};
use plan::MetadataQuorum;
use reports::model::{NoticeKind, OutageCause};
use state::{BrokerList, LogModel};

use super::{Remedies, brokers, clients, host_failures, topics};
use crate::{Change, OutageRemedy, Remedy, Suggestion, Symptom};

/// The default of `delivery.timeout.ms`. Suggested timeouts are multiples of it.
const DELIVERY_TIMEOUT_MS: u128 = 120_000;

/// The smallest `segment.bytes` that Kafka accepts (KIP-1030).
const MIN_SEGMENT_BYTES: u64 = 1 << 20;

/// The default of `segment.bytes`.
const DEFAULT_SEGMENT_BYTES: u64 = 1 << 30;

impl Remedies<'_> {
    /// Adds the root cause and the advice to each write outage, and returns the remedies. Removes the notice
    /// of a lost quorum if an outage names it, or has no replica that a quorum could elect.
    pub fn explain_outages(
        &self,
        measurements: &mut Measurements,
        symptoms: &mut Vec<Symptom>,
    ) -> Vec<OutageRemedy> {
        let Measurements { availability, notices, .. } = measurements;
        let mut remedies: Vec<OutageRemedy> = Vec::new();
        let is_newest =
            |(index, log): &(usize, &LogModel)| self.model.log_of(&log.id.partition) == Some(*index);
        for (index, log) in self.model.all_logs().filter(is_newest) {
            let Some(partition) = availability.get_mut(&log.id.partition.to_string()) else { continue };
            let topic = &*log.id.partition.topic;
            for window in &mut partition.windows {
                let Some((root, reason)) = self.diagnose(index, window) else { continue };
                let cause = root.kind();
                let known = remedies.iter().position(|one| one.topic == topic && one.cause == cause);
                let at = known.unwrap_or_else(|| {
                    let procedure = || self.procedure(root, topic).map(Remedy::suggest);
                    let remedy = self.of_outage(cause, topic).or_else(procedure).unwrap_or_default();
                    let remedy = self.unless_auto_created(remedy);
                    remedies.push(OutageRemedy { topic: topic.to_owned(), cause, remedy });
                    remedies.len() - 1
                });
                (window.cause, window.reason) = (Some(cause), reason);
                let time = Duration::from_micros(window.to_us - window.from_us);
                let suggestion = match &remedies[at].remedy {
                    Remedy::Suggestion(suggestion) => Some(suggestion.clone()),
                    _ => None,
                };
                let name = format!("the longest write outage of {topic} ({})", cause.label());
                symptoms.push(Symptom::lasting(name, time, suggestion));
                window.advice = remedies[at].remedy.advice();
            }
            symptoms.extend(self.explain_read_outage(index, partition));
        }
        let is_explained = remedies.iter().any(|one| {
            matches!(
                one.cause,
                OutageCause::NoQuorum | OutageCause::NoZookeeperQuorum | OutageCause::NoEligibleReplica
            )
        });
        notices.retain(|notice| notice.kind != NoticeKind::QuorumLost || !is_explained);
        remedies
    }

    pub(super) fn of_failed_send(&self, limit: &Limit, topic: &str) -> Option<Remedy> {
        let size = self.highest(|limits| limits.max_record_bytes.max(limits.batch_size));
        let change = match limit {
            Limit::DeliveryTimeout { ms, delay } => {
                return self.of_timeout((self.names().name("delivery.timeout.ms"), *ms), *delay, topic);
            }
            Limit::MaxBlock { ms, delay } => return self.of_timeout(("max.block.ms", *ms), *delay, topic),
            Limit::Retries { delay, .. } => return self.of_retries(*delay, topic),
            Limit::RequestSize(_) | Limit::BufferMemory(_) | Limit::MessageSize { .. } => {
                return Some(self.larger_records(topic));
            }
            Limit::Queue { name, value, .. } => {
                return Some(Remedy::Suggestion(self.larger_queue(name, *value)));
            }
            Limit::SegmentSize => topics("segment.bytes", size.next_multiple_of(MIN_SEGMENT_BYTES)),
            Limit::Timestamp => topics("message.timestamp.type", "LogAppendTime"),
            _ => return None,
        };
        Some(Remedy::of([change]))
    }

    /// Returns a size for librdkafka's queue that holds what a producer writes until a record expires.
    fn larger_queue(&self, name: &'static str, current: u64) -> Suggestion {
        let (records, bytes) = self.model.config().outline.max_unexpired;
        let size = if name.ends_with("kbytes") { bytes.div_ceil(1024) } else { records };
        let again = "polling and sending the record again";
        match i32::try_from((size.min(u64::from(u32::MAX)) * 2).next_multiple_of(1_000)) {
            Ok(limit) if size >= current => {
                Suggestion::from(clients(name, limit)).and(&format!(", or {again}"))
            }
            _ => again.into(),
        }
    }

    /// Returns a quota of twice the write rate. After another fault, clients catch up at any rate.
    pub(super) fn sufficient_quota(&self, name: &'static str) -> Change {
        let config = self.model.config();
        let written: u64 = config.outline.write_rates.values().sum();
        let rates = config.quotas().filter_map(|(_, rates)| rates.get(name));
        let is_known = !config.outline.has_faults_besides_quotas
            && config
                .groups
                .values()
                .all(|one| one.output_topic.is_none() && one.stream_commit_interval.is_none())
            && rates.filter(|rate| **rate > 0).min().is_some_and(|lowest| *lowest < written);
        if is_known { Change::quota_above(name, written) } else { Change::NoQuota(name) }
    }

    /// Returns a higher value for every size limit that the largest record, or librdkafka's largest batch, exceeds.
    fn larger_records(&self, topic: &str) -> Remedy {
        let size =
            self.highest(|own| own.max_record_bytes.max(if own.splits_batches { 0 } else { own.batch_size }));
        let limit = size.next_multiple_of(MIN_SEGMENT_BYTES);
        let producers = || self.model.config().producers.iter().map(|one| one.limits);
        let mut configs = self.model.past_topic_configs(topic).iter();
        let changes = [
            producers()
                .any(|own| own.max_request_size < own.max_record_bytes)
                .then(|| self.producers("max.request.size", limit)),
            producers()
                .any(|own| own.buffer_memory < own.max_record_bytes)
                .then(|| self.producers("buffer.memory", 32 * limit)),
            configs
                .any(|own| (own.max_message_bytes as u64) < size)
                .then(|| topics("max.message.bytes", limit)),
        ];
        Remedy::of(changes.into_iter().flatten())
    }

    /// Returns the remedy for the root cause, or else a timeout that outlasts the outage.
    fn of_timeout(
        &self,
        (name, ms): (&'static str, u128),
        delay: Option<Delay>,
        topic: &str,
    ) -> Option<Remedy> {
        let longer = self.sufficient_timeout(topic).filter(|sufficient| *sufficient > ms);
        let timeout = match delay {
            Some(Delay::TopicDeleted) => None,
            Some(Delay::Outage(root)) => match self.of_outage(root.kind(), topic) {
                Some(remedy) => return Some(self.with_time_for_failover(remedy, name, ms)),
                None => longer,
            },
            None if self.model.config().outline.is_fault_free && ms >= DELIVERY_TIMEOUT_MS / 24 => {
                return Some(Remedy::suggest(
                    "a higher linger.ms and batch.size: without any fault, the producer sent requests faster than \
                     its connection completed them"
                        .to_owned(),
                ));
            }
            // Without an outage, the producer may be writing more than the cluster can take.
            None => longer.filter(|_| ms < DELIVERY_TIMEOUT_MS / 2),
        };
        let procedure = match delay {
            Some(Delay::Outage(root)) => self.procedure(root, topic),
            _ => None,
        };
        let Some(timeout) = timeout else { return procedure.map(Remedy::suggest) };
        let shorter = procedure.map(|text| format!("; to shorten it, try {text}")).unwrap_or_default();
        let trade_off = Some(format!("sends wait until the outage ends{shorter}"));
        Some(Remedy::Changes { changes: vec![clients(name, timeout)], trade_off })
    }

    /// Adds a longer timeout to a remedy that needs a failover, if the current one would expire during it.
    fn with_time_for_failover(&self, mut remedy: Remedy, name: &'static str, ms: u128) -> Remedy {
        let request = self.highest(|limits| limits.request_timeout).as_millis();
        let failover = 2 * self.model.config().broker_session_timeout.as_millis() + request;
        if let Remedy::Changes { changes, .. } = &mut remedy
            && matches!(
                changes[..],
                [Change::Replicas { .. } | Change::MinIsr { .. } | Change::AllBootstrapServers]
            )
            && self.hosts.has_unannounced_stop
            && ms < failover
        {
            changes.push(clients(name, failover.next_multiple_of(DELIVERY_TIMEOUT_MS)));
        }
        remedy
    }

    fn of_retries(&self, delay: Option<Delay>, topic: &str) -> Option<Remedy> {
        let Some(timeout) = self.sufficient_timeout(topic) else {
            let Delay::Outage(root) = delay? else { return None };
            return self.of_outage(root.kind(), topic);
        };
        let mut producers = self.model.config().producers.iter();
        let is_short = producers.any(|one| one.limits.delivery_timeout.as_millis() < timeout);
        let timeout = is_short.then(|| self.producers("delivery.timeout.ms", timeout));
        Some(Remedy::of([clients("retries", i32::MAX)].into_iter().chain(timeout)))
    }

    /// Returns a timeout, in milliseconds, that outlasts every outage of the run. Returns `None` if an outage
    /// of the topic ended only with the run, if a partition no longer exists, or if a transaction would time out first.
    pub(super) fn sufficient_timeout(&self, topic: &str) -> Option<u128> {
        let (model, config) = (self.model, self.model.config());
        let mut logs = model.logs_of(topic).filter_map(|log| model.index_of(&log.id));
        let mut producers = config.producers.iter().filter(|one| one.topic == topic);
        let is_possible = logs.all(|log| self.causes.context.outages.is_available(log))
            && model
                .logs_of(topic)
                .all(|log| !log.is_deleted && !self.ended_by_settle.contains(&log.id.partition.to_string()))
            && producers.all(|one| one.transactional_id.is_none());
        let outage = self.longest_outage.unwrap_or(model.now() - Instant::ZERO);
        let recovery = self.highest(|limits| limits.request_timeout).as_millis();
        let ms = outage.as_millis() * 3 / 2 + recovery + plan::clock_errors(&config.plan).gain.as_millis();
        Some(ms.next_multiple_of(DELIVERY_TIMEOUT_MS)).filter(|ms| is_possible && *ms <= i32::MAX as u128)
    }

    pub(super) fn of_outage(&self, cause: OutageCause, topic: &str) -> Option<Remedy> {
        let suggest = |text: &str| Some(Remedy::suggest(text));
        let quorum = self.model.cluster().quorum();
        let hosts = match cause {
            OutageCause::NoZookeeperQuorum => MetadataQuorum::ZooKeeper.host_name(),
            _ => MetadataQuorum::KRaft.host_name(),
        };
        match cause {
            OutageCause::NoZookeeperQuorum if self.causes.context.outages.had_slow_majority => {
                suggest("faster disks for the ZooKeeper servers, which sync every write")
            }
            OutageCause::ZookeeperWriteBehind => suggest(
                "keeping ZooKeeper healthy and watching ZkWriteBehindLag until all brokers are in KRaft mode, \
                 and restarting the active controller if the lag keeps growing",
            ),
            OutageCause::HighQuorumEpoch => {
                suggest("raising /controller_epoch above the quorum's epoch before /controller is deleted")
            }
            OutageCause::FencedBeforeCopy => {
                suggest("restarting the last broker into migration mode only while all others are healthy")
            }
            OutageCause::UnfencedBeforeCopy => {
                suggest("a preferred leader election (kafka-leader-election) as soon as the copy is complete")
            }
            OutageCause::ResentWrite => suggest(
                "moving the leadership, or a new controller if no broker leads: Kafka 3.9 does not recover \
                 by itself",
            ),
            OutageCause::ZombieLeader => suggest(
                "stopping a broker that cannot reach ZooKeeper: it acts as the leader until it reconnects",
            ),
            OutageCause::NoQuorum if self.causes.context.outages.had_slow_majority => suggest(
                "faster disks for the controllers, or a controller.quorum.fetch.timeout.ms and \
                 controller.quorum.election.timeout.ms well above their fsync time",
            ),
            OutageCause::NoTransactionCoordinator => self
                .if_applicable(crate::suggestion::transaction_log_advice(self.model)?)
                .map(Remedy::Suggestion),
            OutageCause::NoEligibleReplica | OutageCause::BelowMinIsr
                if self.model.config().outline.crowded_topics.contains(topic) =>
            {
                suggest("one replica in each rack: a partition has several in the same rack")
            }
            OutageCause::NoQuorum | OutageCause::NoZookeeperQuorum
                if self.model.config().outline.targets_all_nodes =>
            {
                suggest(&format!("keeping a majority of the {hosts}s running and connected to each other"))
            }
            OutageCause::NoQuorum | OutageCause::NoZookeeperQuorum
                if self.model.config().outline.has_majority_in_one_rack =>
            {
                suggest(&format!(
                    "{hosts}s in three racks or sites: with fewer, one of them has the majority"
                ))
            }
            OutageCause::NoQuorum | OutageCause::NoZookeeperQuorum => suggest(&format!(
                "more {hosts}s or another placement, so that a majority stays running and connected{}",
                self.too_few_replicas(topic).unwrap_or_default()
            )),
            OutageCause::NoEligibleReplica | OutageCause::BelowMinIsr => {
                let pause = match quorum {
                    MetadataQuorum::KRaft => "writes still pause until a failed broker is fenced",
                    MetadataQuorum::ZooKeeper => "writes still pause until a failed broker's session expires",
                };
                let trade_off = self.hosts.has_unannounced_stop.then(|| pause.to_owned());
                Some(Remedy::Changes { changes: vec![self.enough_replicas(topic)?], trade_off })
            }
            OutageCause::DiskFull => {
                self.delayed_retention().or_else(|| self.size_limit()).or_else(|| suggest(&self.more_space()))
            }
            OutageCause::ReplicationThrottled => Some(Remedy::of([Change::NoThrottle])),
            OutageCause::SlowReplication => suggest(
                "more bandwidth between brokers, compression, or a replication throttle above the write rate if a \
                 reassignment fills the links",
            ),
            OutageCause::OfflineFollower => suggest(
                "a lower replica.lag.time.max.ms, or stopping a broker as soon as one of its disks fails",
            ),
            OutageCause::SlowDisk => suggest("stopping its broker, or moving the replicas off the slow disk"),
            OutageCause::Throttled => Some(Remedy::of([self.sufficient_quota(PRODUCER_RATE)])),
            OutageCause::NoBootstrapBroker => Some(Remedy::of([Change::to_connect(BrokerList::Bootstrap)])),
            OutageCause::NoKnownBroker => Some(Remedy::of([Change::to_connect(BrokerList::Known)])),
            OutageCause::FormerLeader => self.shorter_request(topic).map(Remedy::Suggestion),
            OutageCause::ProducerIsolated => {
                let outline = &self.model.config().outline;
                let (limit, rate) = (outline.saturated_links.get(topic)?, outline.write_rates.get(topic)?);
                suggest(&format!(
                    "compression or a faster link: about {rate} bytes/s are written, and it carries {limit}"
                ))
            }
            OutageCause::IdleConnection => self.shorter_idle_time(),
            OutageCause::SequenceGap => {
                let change = Suggestion::from(clients("max.in.flight.requests.per.connection", 1));
                Some(Remedy::Suggestion(
                    change.and(": the batches behind an expired one are rejected until they expire too"),
                ))
            }
            OutageCause::TopicDeleted
            | OutageCause::LeaderUnreachable
            | OutageCause::FollowerUnreachable
            | OutageCause::ProducerPaused => None,
        }
    }

    /// Returns a `connections.max.idle.ms` with which clients close a connection before the network drops it.
    /// A quarter of the time is left, because the Java client closes connections only when it polls.
    pub(super) fn shorter_idle_time(&self) -> Option<Remedy> {
        let ms = self.model.dropped_connections().first()?.idle_timeout.as_millis() * 3 / 4;
        // A paused process closes nothing, and the simulator applies no limit below a second.
        if self.hosts.has_paused_client() || ms < 1_000 {
            return Some(Remedy::suggest("TCP keepalive, with a tcp_keepalive_time below that".to_owned()));
        }
        Some(Remedy::of([clients("connections.max.idle.ms", ms)]))
    }

    /// Returns the change that keeps `min.insync.replicas` replicas of a topic available at the peak number of
    /// stopped brokers. Returns `None` if the run has network faults, which can shrink an ISR of any size.
    fn enough_replicas(&self, name: &str) -> Option<Change> {
        let config = self.model.config();
        let spec = config.plan.topic(name)?;
        if config.outline.has_other_faults
            || config.outline.targets_all_replicas
            || self.hosts.has_lost_majority
        {
            return None;
        }
        let (replicas, min_isr) = (
            spec.replication_factor as usize,
            usize::try_from(self.model.config().plan.topic_config(spec).min_insync_replicas).ok()?,
        );
        let brokers =
            host_failures::brokers(self.model).count().saturating_sub(self.hosts.removed_brokers.len());
        let out = self.hosts.most_brokers_out().max(config.outline.max_stopped);
        let topic = name.to_owned();
        if min_isr + out <= replicas {
            None
        } else if !self.hosts.removed_brokers.is_empty()
            && config.outline.max_stopped == 0
            && min_isr.min(replicas) + self.hosts.most_remaining_brokers_out() <= replicas
            && replicas <= brokers
        {
            Some(Change::Reassign(self.hosts.removed_brokers.iter().map(|node| node.0 as u32).collect()))
        } else if replicas >= out + 2 {
            Some(Change::MinIsr { topic, count: replicas - out })
        } else {
            let count = (min_isr + out).max(brokers.min(3));
            (count <= brokers).then_some(Change::Replicas { topic, count, needs_brokers: false })
        }
    }

    /// Returns the advice for a topic whose `retention.ms` would have freed space during the run, but for
    /// timestamps in the future.
    fn delayed_retention(&self) -> Option<Remedy> {
        let elapsed = self.model.now() - Instant::ZERO;
        let mut ahead =
            self.model.config().producers.iter().filter(|one| one.limits.timestamps_ahead > elapsed);
        ahead.find_map(|producer| {
            let (topic, config) = (&producer.topic, self.model.topic_configs(&producer.topic).first()?);
            let ms = u128::try_from(config.retention_ms).ok().filter(|ms| *ms < elapsed.as_millis())?;
            (config.cleanup_policy.deletes && !config.log_append_time).then(|| {
                let text = format!(
                    " on {topic}: timestamps in the future keep retention.ms={ms} from deleting records"
                );
                Remedy::Suggestion(
                    Suggestion::from(topics("message.timestamp.type", "LogAppendTime")).and(&text),
                )
            })
        })
    }

    /// Returns a clause about the replicas of a topic, if the stopped brokers alone can stop its writes.
    fn too_few_replicas(&self, topic: &str) -> Option<String> {
        let (spec, out) = (self.model.config().plan.topic(topic)?, self.hosts.most_brokers_out());
        let (replicas, min_isr) = (
            spec.replication_factor as usize,
            usize::try_from(self.model.config().plan.topic_config(spec).min_insync_replicas).ok()?,
        );
        (replicas > 1 && out + min_isr > replicas).then(|| {
            format!(
                ", and more replicas: {out} unavailable brokers can also leave fewer than min.insync.replicas={min_isr} of {replicas}"
            )
        })
    }

    /// Suggests larger disks, or a size limit for the fastest-growing topic, with the settings that delay its effect.
    fn more_space(&self) -> String {
        let config = self.model.config();
        let limit = config.outline.write_rates.iter().max_by_key(|(_, rate)| **rate).and_then(|(topic, _)| {
            let own = self.model.topic_configs(topic).first().filter(|own| own.cleanup_policy.deletes)?;
            if own.is_tiered {
                return Some(format!(
                    ", with space for all writes to {topic} during an outage of the object store: no retention deletes \
                     a segment before its upload"
                ));
            }
            let interval = config.nodes().next()?.retention_check_interval.as_millis();
            let bytes = if own.retention_bytes < 0 { "retention.bytes" } else { "a lower retention.bytes" };
            Some(format!(
                ", or {bytes} on {topic} together with values below segment.bytes={} and \
                 log.retention.check.interval.ms={interval}: retention deletes whole segments, at that interval",
                own.segment_bytes
            ))
        });
        format!("larger disks{}", limit.unwrap_or_default())
    }

    /// Returns the retention that keeps the fastest-growing topic within half of the smallest disk. A quarter
    /// is left for the other topics, and an eighth for what is written between two retention checks.
    fn size_limit(&self) -> Option<Remedy> {
        let config = self.model.config();
        let (disk, rates) = (config.outline.disk_bytes?, &config.outline.write_rates);
        let (topic, rate) = rates.iter().max_by_key(|(_, rate)| **rate)?;
        let total: u64 = rates.values().sum();
        let others = (total - rate).saturating_mul((self.model.now() - Instant::ZERO).as_secs());
        // A partition may exceed retention.bytes by one segment.
        let share = (disk / 4).checked_div(self.model.partition_count(topic) as u64)?;
        let bytes = (share - share % MIN_SEGMENT_BYTES).min(DEFAULT_SEGMENT_BYTES);
        let time_to_fill = Duration::from_secs(disk / total);
        let interval = Duration::from_secs(disk / total / 8);
        let deletes = self
            .model
            .past_topic_configs(topic)
            .iter()
            .all(|one| one.cleanup_policy.deletes && !one.is_tiered);
        if bytes == 0 || interval.is_zero() || others > disk / 4 || !deletes {
            return None;
        }
        let (node, ms) = (config.nodes().next()?, interval.as_millis());
        let changes = [
            Some(Change::SizeLimit { topic: topic.clone(), bytes }),
            (node.retention_check_interval > interval)
                .then(|| brokers("log.retention.check.interval.ms", ms)),
            (node.initial_task_delay > time_to_fill - interval)
                .then(|| brokers("log.initial.task.delay.ms", ms)),
        ];
        let trade_off = Some(format!("older records of {topic} are deleted"));
        Some(Remedy::Changes { changes: changes.into_iter().flatten().collect(), trade_off })
    }
}
