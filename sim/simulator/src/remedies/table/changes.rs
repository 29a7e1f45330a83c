//! The changes that depend on the scenario, or that several effects and causes share.

use broker::TRANSACTION_STATE_TOPIC;
use broker::group::OFFSETS_TOPIC;
use diagnosis::Overload;
use plan::PlannedProducer;
use reports::model::{EffectKind, ProcessExit};
use scenarios::model::{FaultAction, Heartbeats};

use super::{
    APPEND_TIME, ASSIGNORS, Changes, DAY_MS, FRESH_METADATA, MIB, Table, UNLIMITED, any, missing, together,
};
use crate::remedies::editor::ChangePart::*;
use crate::remedies::editor::Value::{self, AtLeast, AtMost, Is};

impl<'a> Table<'a> {
    pub(super) fn no_replication_throttle() -> Changes<'a> {
        any([Existing(".throttled.rate", Some(UNLIMITED)), Existing(".reassign.throttle", None)])
    }

    /// Returns more replicas for the internal topics of the coordinators that the scenario uses.
    pub(super) fn more_coordinator_replicas(&self) -> Changes<'a> {
        let mut all = Vec::new();
        if self.group.is_some() {
            all.extend(self.more_replicas(Some(OFFSETS_TOPIC)));
        }
        if self
            .report
            .cluster
            .availability
            .keys()
            .any(|partition| partition.topic() == TRANSACTION_STATE_TOPIC)
        {
            all.extend(self.more_replicas(Some(TRANSACTION_STATE_TOPIC)));
        }
        all
    }

    /// Returns the changes against a rebalance that waits for a member that is processing records.
    fn against_busy_members() -> Changes<'a> {
        any([Affected(ASSIGNORS, Is("cooperative-sticky")), Affected("max.poll.records", AtMost(1))])
    }

    /// Returns the changes against what a rebalance can wait for: new metadata, a busy member, a session or a JoinGroup response.
    pub(super) fn shorter_rebalances(&self) -> Changes<'a> {
        let mut all = Vec::new();

        if self.run.plan.operations().any(|operation| operation.expanded_topic().is_some()) {
            all.push(vec![FRESH_METADATA]);
        }
        if self.members().any(|member| member.processing.is_some()) {
            all.extend(Self::against_busy_members());
        }
        all.extend(self.session(AtMost(10_000)));
        if self.effect.size > 60_000_000 {
            all.push(vec![Affected("max.poll.interval.ms", AtMost(60_000))]);
        }
        all
    }

    /// Returns the default timeout of Kafka Streams with exactly-once, if the members write in transactions.
    pub(super) fn shorter_member_transactions(&self) -> Changes<'a> {
        if self.members().all(|member| member.transactional_id().is_none()) {
            return Vec::new();
        }
        any([Affected("transaction.timeout.ms", AtMost(10_000))])
    }

    pub(super) fn larger_batches() -> Changes<'a> {
        together([Writers("linger.ms", AtLeast(100)), Writers("batch.size", AtLeast(MIB / 4))])
    }

    pub(super) fn against_mirror_lag() -> Changes<'a> {
        any([
            Mirrors("replication.factor", AtLeast(3)),
            Mirrors("scheduled.rebalance.max.delay.ms", AtMost(0)),
            Mirrors("refresh.topics.interval.seconds", AtMost(10)),
        ])
    }

    pub(super) fn against_exit(&self) -> Changes<'a> {
        let mut all = Vec::new();
        for name in self.run.diagnosis.exits.iter().filter_map(|exit| exit.timeout) {
            all.extend(any([
                Clients(name, AtLeast(self.beyond_run_ms(600_000))),
                Key("stream", "uncaught_exception_handler", "", Is("replace_thread")),
            ]));
        }
        for exit in &self.report.run.operations.exits {
            all.extend(match &*exit.error {
                ProcessExit::PROBE => any([PatientProbes]),
                ProcessExit::GRACE_PERIOD => any([Existing(".grace_period", Some(Is("5m")))]),
                _ => {
                    if exit.follows_failed_commit() {
                        any([Existing(".on_commit_failure", Some(Is("continue")))])
                    } else {
                        self.size_limit()
                    }
                }
            });
        }
        all
    }

    /// Returns the changes that keep enough replicas of a topic available. None lowers `min.insync.replicas` to 1.
    pub(super) fn more_replicas(&self, topic: Option<&'a str>) -> Changes<'a> {
        let (Some(topic), plan) = (topic, &self.run.plan) else { return Vec::new() };
        let mut removed = Vec::new();
        for fault in self
            .report
            .faults
            .iter()
            .filter(|fault| self.report.run.operations.permanent_faults.contains(&fault.id))
        {
            if plan
                .fault(&fault.id)
                .is_some_and(|planned| matches!(planned.action, FaultAction::Shutdown { .. }))
            {
                let hosts = plan.hosts().filter(|(_, host)| fault.targets.contains(&host.name));
                removed.extend(hosts.filter_map(|(host, _)| plan.broker_id(host)));
            }
        }
        removed.sort_unstable();
        let more = plan
            .topic(topic)
            .map_or(0, |planned| planned.replication_factor as usize + 1)
            .min(plan.initial_broker_count());
        let parts =
            [Vacate(removed), Replicas(3), AwaitReady, RackAware, MinIsr(AtMost(2)), Replicas(more.max(3))];
        parts.map(|part| vec![On(topic), part]).into()
    }

    /// Returns a session timeout for each protocol of the group.
    pub(super) fn session(&self, value: Value<'a>) -> Changes<'a> {
        let (AtLeast(ms) | AtMost(ms)) = value else { return Vec::new() };
        let bounds = |min, max| [Brokers(min, AtMost(ms)), Brokers(max, AtLeast(ms))];
        let mut all = Vec::new();
        for member in self.members() {
            let (timeouts, bounds) =
                match (member.config.typed().consumer.is_assigned_by_broker(), &member.stream) {
                    (false, _) => (
                        vec![
                            Affected("session.timeout.ms", value),
                            Affected("heartbeat.interval.ms", AtMost(ms / 10 * 3)),
                        ],
                        bounds("group.min.session.timeout.ms", "group.max.session.timeout.ms"),
                    ),
                    (true, None) => (
                        vec![Brokers("group.consumer.session.timeout.ms", value)],
                        bounds(
                            "group.consumer.min.session.timeout.ms",
                            "group.consumer.max.session.timeout.ms",
                        ),
                    ),
                    (true, Some(_)) => (
                        vec![Brokers("group.streams.session.timeout.ms", value)],
                        bounds(
                            "group.streams.min.session.timeout.ms",
                            "group.streams.max.session.timeout.ms",
                        ),
                    ),
                };
            all.push([timeouts, bounds.into()].concat());
        }
        all.dedup();
        all
    }

    pub(super) fn standby_replica(&self) -> Changes<'a> {
        let standby = if self.members().any(|member| member.config.typed().consumer.is_assigned_by_broker()) {
            Brokers("group.streams.num.standby.replicas", AtLeast(1))
        } else {
            Affected("num.standby.replicas", AtLeast(1))
        };
        together([standby, Key("stream", "instances", "1", AtLeast(2))])
    }

    pub(super) fn longer_polls(&self) -> Changes<'a> {
        let silent = self
            .members()
            .filter(|member| member.client.behaviour().heartbeats == Heartbeats::BetweenRecords);
        let record_ms = silent.map(|member| member.processing_us(1) / 500).max();
        let session =
            record_ms.map(|ms| self.session(AtLeast(ms.next_multiple_of(1_000)))).unwrap_or_default();
        let ms = self.members().map(|member| member.max_uninterrupted_us() / 500).max().unwrap_or(0);
        let polls = any([
            Affected("max.poll.records", AtMost(10)),
            Affected("max.poll.interval.ms", AtLeast(ms.next_multiple_of(1_000))),
        ]);
        [session, polls].concat()
    }

    /// Returns smaller polls, and the longest lock that brokers accept by default.
    pub(super) fn longer_locks(&self) -> Changes<'a> {
        any([
            Affected("share.record.lock.duration.ms", AtLeast(60_000)),
            Affected("max.poll.records", AtMost(1)),
        ])
    }

    pub(super) fn longer_transactions(&self, current_ms: u64) -> Changes<'a> {
        let ms = AtLeast(self.beyond_run_ms(1).max(current_ms + 1).next_multiple_of(900_000));
        together([Writers("transaction.timeout.ms", ms), Brokers("transaction.max.timeout.ms", ms)])
    }

    pub(super) fn longer_offsets_retention(&self) -> Changes<'a> {
        any([Brokers("offsets.retention.minutes", AtLeast(self.beyond_run_ms(7 * DAY_MS) / 60_000))])
    }

    pub(super) fn more_capacity(&self) -> Changes<'a> {
        let mut all = self.more_members();
        if self.effect.kind == EffectKind::NoProgress && self.members().count() > 1 {
            all.extend(Self::against_busy_members());
        }
        // The range assignor divides each topic separately.
        if self.members().any(|member| member.topics.len() > 1) {
            all.push(vec![Affected(ASSIGNORS, Is("roundrobin"))]);
        }
        all
    }

    /// Returns the members and partitions that an overloaded group needs.
    pub(super) fn more_members(&self) -> Changes<'a> {
        let Some((member, overload)) =
            self.members().find_map(|member| Some((member, Overload::of(&self.run.plan, &member.group)?)))
        else {
            return Vec::new();
        };
        let count = overload.needed_members;
        let partitions: Vec<_> =
            member.topics.iter().flat_map(|topic| [On(topic), Partitions(count)]).collect();
        let keys = [("group", "members"), ("transform", "members"), ("stream", "instances")];
        let mut all = Vec::from(
            keys.map(|(list, key)| [vec![Key(list, key, "1", AtLeast(count))], partitions.clone()].concat()),
        );
        all.push(partitions);
        all
    }

    /// Returns quotas of twice the rate of all writes.
    pub(super) fn higher_quotas(&self) -> Changes<'a> {
        let rate = self
            .run
            .plan
            .producers
            .iter()
            .map(write_rate)
            .fold(0, u64::saturating_add)
            .clamp(10, u64::MAX / 8)
            * 2;
        let value = Some(AtLeast(rate.next_multiple_of(10u64.pow(rate.ilog10() - 1))));
        any([Existing(".producer_byte_rate", value), Existing(".consumer_byte_rate", value)])
    }

    /// Leaves a quarter of the idle timeout, because the Java client closes connections only when it polls.
    pub(super) fn shorter_idle_time(&self) -> Changes<'a> {
        let Some(idle) = &self.run.plan.infrastructure.network.idle else { return Vec::new() };
        let name = "connections.max.idle.ms";
        let value = AtMost(idle.timeout_us / 4_000 * 3);
        any([if self.group.is_some() || self.effect.kind == EffectKind::NoReads {
            Affected(name, value)
        } else {
            Writers(name, value)
        }])
    }

    /// Keeps the fastest-growing topic within half of the smallest disk. A partition may exceed its limit by a segment.
    pub(super) fn size_limit(&self) -> Changes<'a> {
        let plan = &self.run.plan;
        // No retention deletes a local segment before its upload.
        if self.report.effects.iter().any(|effect| effect.kind == EffectKind::NoUploads) {
            return Vec::new();
        }
        let fastest = plan.producers.iter().max_by_key(|producer| write_rate(producer));
        let Some((producer, disk)) = fastest.zip(plan.smallest_disk()) else { return Vec::new() };
        let share = disk / 4 / plan.topic(&producer.topic).map_or(1, |topic| u64::from(topic.partitions));
        let bytes = (share - share % MIB).max(MIB);
        let ms = (disk / write_rate(producer) / 8).max(1).saturating_mul(1_000);
        let mut all = missing([
            Topic("retention.bytes", AtMost(bytes)),
            Topic("segment.bytes", AtMost(bytes)),
            Brokers("log.retention.check.interval.ms", AtMost(ms)),
            Brokers("log.initial.task.delay.ms", AtMost(ms.saturating_mul(7))),
        ]);
        all.extend(producer.timestamps.iter().map(|_| vec![APPEND_TIME]));
        for change in all.iter_mut() {
            change.insert(0, On(&producer.topic));
        }
        all
    }
}

/// Returns about how many bytes per second a producer adds to a log, with a batch for each record.
fn write_rate(producer: &PlannedProducer) -> u64 {
    ((u64::from(producer.value_bytes.max) + 100) * 1_000_000).div_ceil(producer.interval_us.max(1))
}
