//! Chooses the remedy for each anomaly and outage. This happens at the end of the run, because a remedy must
//! be sufficient for all of the run's faults. Soak tests apply each one and run the plan again.
//!
//! | file | remedies for |
//! |---|---|
//! | `mod.rs` | causes that one setting removes |
//! | `durability.rs` | lost committed records and metadata |
//! | `availability.rs`, `diagnosis.rs`, `partition_waits.rs`, `host_failures.rs` | outages and failed sends |
//! | `bootstrap.rs` | clients that could not connect |
//! | `exits.rs` | clients that exited |
//! | `mirror.rs` | MirrorMaker and failovers |
//! | `procedures.rs` | outages for which no setting is sufficient |
//! | `suggestions.rs` | causes for which no change is known to be sufficient |

mod availability;
mod bootstrap;
mod diagnosis;
mod durability;
pub mod exits;
pub mod host_failures;
mod mirror;
pub mod partition_waits;
mod procedures;
mod suggestions;

use broker::defects::TieringDefect;
use broker::time::{Duration, Instant};
use broker::wire::ErrorCode;
use checks::Measurements;
use checks::anomaly::QueryRule;
use checks::causes::blocked::BlockReason;
use checks::causes::blocked::fencing::FencedBy;
use checks::causes::blocked::permanent::HostLoss;
use checks::causes::blocked::quotas::CONSUMER_RATE;
use checks::causes::client_setting::aborts::AbortReason;
use checks::causes::client_setting::{ClientSetting, ResetOccasion};
use checks::causes::metadata_lost::ReplacedDisks;
use checks::causes::offsets_reset::{OffsetChange, ResetGroup};
use checks::causes::retention::RetentionRule;
use checks::causes::send_failed::{Limit, SendFailure};
use checks::causes::sequence_reset::ResetTrigger;
use checks::causes::shares::ShareCause;
use checks::causes::stale_authority::StaleRole;
use checks::causes::state_expired::Expiry;
use checks::causes::topic_replaced::{Carryover, ReplacedTopic};
use checks::causes::{Cause, Causes};
use plan::history::Acks;
use plan::{ClientNames, Fix, MetadataQuorum};
use reports::model::{OutageCause, Window};
use state::outline::Overload;
use state::{EndOfRun, Model, NotIdempotent, SendLimits};
use streams::reference::DifferenceCause;

use crate::{Change, Remedy};
use host_failures::HostFailures;
use partition_waits::PartitionWaits;

const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";

/// The default of `delete.retention.ms` and `producer.id.expiration.ms`.
const DAY: Duration = Duration::from_secs(86_400);

/// Chooses remedies for a run that has ended.
pub struct Remedies<'a> {
    causes: &'a Causes,
    partition_waits: &'a PartitionWaits,
    hosts: &'a HostFailures,
    model: &'a Model,
    /// The longest write outage of the run, if there was one.
    longest_outage: Option<Duration>,
    /// The partitions with an outage that lasted until the final recovery (settle) phase undid a fault.
    ended_by_settle: Vec<String>,
}

fn clients(name: &'static str, value: impl ToString) -> Change {
    Change::Clients(name, value.to_string())
}

fn topics(name: &'static str, value: impl ToString) -> Change {
    Change::Topics(name, value.to_string())
}

fn brokers(name: &'static str, value: impl ToString) -> Change {
    Change::Brokers(name, value.to_string())
}

impl<'a> Remedies<'a> {
    /// Prepares to choose remedies, from the state and the measurements at the end of a run.
    pub fn new(
        causes: &'a Causes,
        partition_waits: &'a PartitionWaits,
        hosts: &'a HostFailures,
        model: &'a Model,
        measurements: &Measurements,
        end: &EndOfRun,
    ) -> Remedies<'a> {
        let windows = measurements.availability.values().flat_map(|partition| &partition.windows);
        let longest_outage = windows.map(|window| Duration::from_micros(window.to_us - window.from_us)).max();
        let healed_at = end
            .settle_started
            .filter(|start| model.firings.0.iter().any(|fault| fault.healed_at >= Some(*start)));
        let is_ended =
            |window: &Window| healed_at.is_some_and(|at| (window.from_us..window.to_us).contains(&at.0));
        let ended = measurements.availability.iter().filter(|(_, one)| one.windows.iter().any(is_ended));
        Remedies {
            causes,
            partition_waits,
            hosts,
            model,
            longest_outage,
            ended_by_settle: ended.map(|(name, _)| name.clone()).collect(),
        }
    }

    /// Returns the remedy for the anomalies that a cause has produced in a topic.
    pub fn of_cause(&self, cause: &Cause, topic: &str) -> Remedy {
        let remedy = match cause {
            Cause::OffsetsReset(ResetGroup(_, OffsetChange::GroupDeleted { reset_policy: Some(_) })) => {
                Some(Remedy::Changes {
                    changes: vec![clients("auto.offset.reset", "earliest")],
                    trade_off: Some("the group consumes every record again".to_owned()),
                })
            }
            Cause::DeletedByRequest(_)
            | Cause::OffsetsReset(_)
            | Cause::Repartitioned(_)
            | Cause::Blocked(BlockReason::OutputDeleted(_)) => Some(Remedy::Unavoidable),
            Cause::Blocked(BlockReason::InvalidTimestamps(output)) => {
                let failure = SendFailure { error: ErrorCode::InvalidTimestamp.into(), limit: Limit::Timestamp, names: self.names() };
                Some(self.of_cause(&Cause::SendFailed(failure), output))
            }
            Cause::CommittedSuffixLost(reason) => self.of_loss_affecting(*reason, topic),
            Cause::Mirror(cause) => mirror::remedy(cause),
            Cause::Tiering(TieringDefect::DivergentRead | TieringDefect::StaleUploadOffset) => {
                self.of_discarded_branch(topic)
            }
            Cause::WeakAck(_) => Some(self.of_weak_ack(topic)),
            Cause::SentOnDroppedConnection(_) => self.shorter_idle_time(),
            Cause::MetadataLost(ReplacedDisks { quorum, .. }) if self.model.config().outline.has_wiping_roll => {
                Some(Remedy::suggest(format!("persistent volumes for the {}s", quorum.host_name())))
            }
            Cause::MetadataLost(ReplacedDisks { controllers: 1, quorum: MetadataQuorum::KRaft, .. }) => self.of_lost_metadata(),
            Cause::SendFailed(failure) => self.of_failed_send(&failure.limit, topic),
            Cause::SequenceReset(ResetTrigger::After(cause)) => match &**cause {
                // A batch that expires in any outage resets the sequences.
                Cause::SendFailed(SendFailure { limit: Limit::DeliveryTimeout { ms, .. }, .. }) => {
                    let longer = self.sufficient_timeout(topic).filter(|longer| longer > ms);
                    longer.map(|ms| Remedy::of([self.producers("delivery.timeout.ms", ms)]))
                }
                other => Some(self.of_cause(other, topic)),
            },
            Cause::ClientSetting(ClientSetting::NotIdempotent { .. }) => Some(self.idempotence()),
            Cause::ClientSetting(ClientSetting::Aborted(AbortReason::Timeout { ms, is_checkpointed })) => {
                self.of_removed_producer(topic, *is_checkpointed).or_else(|| self.longer_transactions(*ms))
            }
            Cause::Blocked(BlockReason::OutOfService(HostLoss::Outage(_)))
                if self.causes.context.outages.are_lost_nodes_full(self.model) =>
            {
                Some(Remedy::suggest(
                    "adding space to the full disks and restarting their nodes".to_owned(),
                ))
            }
            Cause::Blocked(BlockReason::OutOfService(HostLoss::Failed(failure))) if failure.is_probe_kill() => {
                self.against_slow_records()
            }
            Cause::ClientSetting(ClientSetting::OffsetReset { occasion: ResetOccasion::OutOfRange, .. })
                if let Some((group, overload)) = self.overloaded_reader(topic) =>
            {
                Some(Remedy::suggest(format!(
                    "more capacity in group {group} (with auto.offset.reset=earliest, retention deletes them instead): {overload}"
                )))
            }
            Cause::Blocked(BlockReason::OutOfService(_)) => {
                cause.outage().and_then(|outage| self.of_permanent_outage(outage, topic))
            }
            Cause::QuerySemantics(QueryRule::Row(DifferenceCause::Late)) => self.correct_timestamps(),
            Cause::Blocked(BlockReason::Exited { .. }) if self.has_grown_stream_input() => Some(Remedy::suggest(
                "resetting the application (kafka-streams-application-reset), so that it creates its internal topics \
                 with the new partition count"
                    .to_owned(),
            )),
            Cause::ClientSetting(ClientSetting::Aborted(AbortReason::LongDowntime { .. })) => {
                self.of_removed_producer(topic, false)
            }
            Cause::Blocked(BlockReason::Setting(setting))
                if let Some(remedy) = self.longer_timeouts(&setting.fix, topic) =>
            {
                Some(remedy)
            }
            Cause::ShareGroup(ShareCause::StartReset { .. }) => Some(Remedy::Changes {
                changes: vec![clients("share.auto.offset.reset", "earliest")],
                trade_off: Some("a new group gets all records that the topic already has".to_owned()),
            }),
            Cause::ShareGroup(ShareCause::ReadUncommitted) => {
                Some(Remedy::of([clients("share.isolation.level", "read_committed")]))
            }
            Cause::Retention(rule) => Some(self.longer_retention(*rule, topic)),
            _ => self.single_change(cause).map(|change| Remedy::of([change])),
        };
        let remedy = remedy.map(|remedy| self.unless_auto_created(remedy));
        remedy.or_else(|| suggestions::of_cause(cause, self.names()).map(Remedy::suggest)).unwrap_or_default()
    }

    /// Returns the remedy for the loss of committed records in a topic, if all such losses have the same reason.
    fn of_discarded_branch(&self, topic: &str) -> Option<Remedy> {
        let logs = self.model.logs_of(topic).filter_map(|log| self.model.index_of(&log.id));
        let taints = logs.flat_map(|log| self.causes.taints().of(&checks::anomaly::Subject::Branch(log)));
        let mut losses =
            taints.map(|taint| &taint.cause).filter(|cause| matches!(cause, Cause::CommittedSuffixLost(_)));
        let first = losses.next()?;
        let remedy = losses.all(|other| other == first).then(|| self.of_cause(first, topic))?;
        // A replica that has lost data can become the leader without an unclean election too.
        let mut hosts = self.model.logs_of(topic).flat_map(|log| log.replicas.keys());
        let has_crash = hosts.any(|host| self.model.has_stopped(*host) && !self.model.was_shut_down(*host));
        Some(remedy.prevented_by().filter(|_| has_crash).map_or(remedy, Remedy::suggest))
    }

    /// Returns the remedy for a topic and for the outputs of the transforms that read it, where they stay unavailable.
    fn of_permanent_outage(&self, outage: OutageCause, topic: &str) -> Option<Remedy> {
        let model = self.model;
        let is_out = |topic: &str| model.logs_of(topic).any(|log| model.permanent_outage(log).is_some());
        let mut remedy = self.of_outage(outage, topic)?;
        let Remedy::Changes { changes, .. } = &mut remedy else { return Some(remedy) };
        let readers = model.config().groups.values().filter(|group| group.subscribes_to(topic));
        for output in
            readers.filter_map(|group| group.output_topic.as_deref()).filter(|output| is_out(output))
        {
            changes.push(self.of_outage(outage, output)?.changes().first()?.clone());
        }
        // The topic's own settings do not help if its readers only wait for another topic.
        is_out(topic).then_some(remedy)
    }

    /// Returns the suggestion for a member that its probe has killed, if the same records are slow at every attempt.
    fn against_slow_records(&self) -> Option<Remedy> {
        let mut slow = self.model.config().groups.values().flat_map(|group| &group.slow_polls);
        let slow =
            slow.find(|slow| slow.repeats && self.model.out_of_service().any(|(host, _)| host == slow.host))?;
        let reason = &slow.setting.reason;
        Some(Remedy::suggest(format!(
            "bounding or skipping the slow records, which every restart gets again: {reason}"
        )))
    }

    /// Adds the other timeout to a fix of `max.poll.interval.ms` or `transaction.timeout.ms`, if a transform
    /// that reads the topic exceeds both.
    fn longer_timeouts(&self, fix: &Fix, topic: &str) -> Option<Remedy> {
        let Fix::Client(name @ ("max.poll.interval.ms" | "transaction.timeout.ms"), value) = fix else {
            return None;
        };
        let groups = self.model.config().groups.values();
        let transforms = groups.filter(|group| group.output_topic.is_some() && group.subscribes_to(topic));
        let mut limits = transforms.flat_map(|group| group.slow_polls.iter().chain(&group.slow_transactions));
        limits.find_map(|slow| match &slow.setting.fix {
            Fix::Client(other, longer) if other != name => {
                Some(Remedy::of([clients(name, value), clients(other, longer)]))
            }
            _ => None,
        })
    }

    /// Returns a group that reads a topic and cannot process its records as fast as they are written.
    fn overloaded_reader(&self, topic: &str) -> Option<(&String, &Overload)> {
        let config = self.model.config();
        config.outline.overloads.iter().find(|(id, _)| config.groups[*id].subscribes_to(topic))
    }

    /// Replaces a remedy that changes how a topic is declared, if a client has re-created that topic.
    fn unless_auto_created(&self, remedy: Remedy) -> Remedy {
        let recreated = remedy.changes().iter().find_map(|change| match change {
            Change::MinIsr { topic, .. }
            | Change::Replicas { topic, .. }
            | Change::SizeLimit { topic, .. } => self.model.is_auto_created(topic).then(|| topic.clone()),
            _ => None,
        });
        recreated.map_or(remedy, |topic| {
            Remedy::suggest(format!("creating {topic} with its own settings before a client does"))
        })
    }

    fn single_change(&self, cause: &Cause) -> Option<Change> {
        Some(match cause {
            Cause::TopicReplaced(ReplacedTopic(_, Carryover::PartitionCount)) => {
                brokers("auto.create.topics.enable", false)
            }
            Cause::TopicReplaced(ReplacedTopic(_, Carryover::Assignment)) => {
                clients("group.protocol", "classic")
            }
            Cause::StaleAuthority(StaleRole::LateJoin | StaleRole::UnpersistedMember)
            | Cause::Blocked(BlockReason::StaticAssignment) => Change::DynamicMembers,
            Cause::SequenceReset(ResetTrigger::TooManyInFlight) => clients(IN_FLIGHT, 1),
            Cause::SequenceReset(ResetTrigger::Compaction) | Cause::StateExpired(Expiry::EpochStart) => {
                topics("min.compaction.lag.ms", self.above_any_age(DAY / 24))
            }
            Cause::ClientSetting(ClientSetting::OffsetReset {
                occasion: ResetOccasion::Expiry { .. },
                ..
            })
            | Cause::StateExpired(Expiry::Offsets { .. }) => {
                brokers("offsets.retention.minutes", self.above_any_age(DAY * 7) / 60_000)
            }
            Cause::ClientSetting(ClientSetting::OffsetReset { .. }) => {
                clients("auto.offset.reset", "earliest")
            }
            Cause::ClientSetting(ClientSetting::Partitioners(_)) => clients("partitioner", "murmur2_random"),
            Cause::ClientSetting(ClientSetting::Aborted(AbortReason::Fenced { fencing, .. }))
            | Cause::Blocked(BlockReason::Fenced(fencing))
                if matches!(fencing.by, FencedBy::Producer(_)) =>
            {
                Change::OwnTransactionalIds
            }
            Cause::ClientSetting(ClientSetting::EarlyCommit)
                if self.model.config().outline.java_commits_early =>
            {
                clients("enable.auto.commit", false)
            }
            Cause::ClientSetting(ClientSetting::EarlyCommit) => clients("enable.auto.offset.store", false),
            Cause::ClientSetting(ClientSetting::OutOfOrderCommit) => Change::OrderedCommits,
            Cause::ClientSetting(ClientSetting::ReadUncommitted) => {
                clients("isolation.level", "read_committed")
            }
            Cause::ClientSetting(ClientSetting::AtLeastOnce | ClientSetting::ZombieWrite { .. }) => {
                clients("processing.guarantee", "exactly_once_v2")
            }
            Cause::StateExpired(Expiry::Producer { .. }) => {
                brokers("producer.id.expiration.ms", i32::try_from(self.above_any_age(DAY)).ok()?)
            }
            Cause::StateExpired(Expiry::Tombstone { .. } | Expiry::Marker) => {
                topics("delete.retention.ms", self.above_any_age(DAY))
            }
            Cause::Blocked(BlockReason::Setting(setting)) => match &setting.fix {
                Fix::Client(name, value) => clients(name, value),
                Fix::Broker(name, value) => brokers(name, value),
                Fix::Other(_) => return None,
            },
            Cause::Blocked(BlockReason::NoListedBroker(list, _)) => Change::to_connect(*list),
            Cause::Blocked(BlockReason::FeatureOff(name)) => Change::Feature(name),
            Cause::Blocked(BlockReason::ReplicationThrottle { .. }) => Change::NoThrottle,
            Cause::Blocked(BlockReason::Quota(name, _)) => self.sufficient_quota(name),
            _ => return None,
        })
    }

    /// Returns whether an operator adds partitions to a topic that a stream application reads.
    fn has_grown_stream_input(&self) -> bool {
        let config = self.model.config();
        let is_read =
            |topic: &str| config.streams.keys().any(|name| config.groups[name].subscribes_to(topic));
        config.grown_topics().any(is_read)
    }

    /// Returns every change that the producers need to be idempotent (KAFKA-13598).
    fn idempotence(&self) -> Remedy {
        let config = self.model.config();
        let all = || config.producers.iter();
        let is_disabled = all().any(|one| one.not_idempotent == Some(NotIdempotent::Disabled));
        let changes = [
            is_disabled.then(|| clients("enable.idempotence", true)),
            all().any(|one| one.acks != Acks::All).then(|| clients("acks", "all")),
            all().any(|one| one.limits.retries == 0).then(|| clients("retries", i32::MAX)),
            (config.outline.max_in_flight > 5).then(|| clients(IN_FLIGHT, 5)),
        ];
        Remedy::of(changes.into_iter().flatten())
    }

    /// Returns the advice if a transactional producer of the topic never returns, so that no timeout is enough.
    fn of_removed_producer(&self, topic: &str, is_checkpointed: bool) -> Option<Remedy> {
        let (model, config) = (self.model, self.model.config());
        let producers =
            config.producers.iter().filter(|one| one.topic == topic && one.transactions.is_some());
        let host = producers.map(|one| one.host).find(|host| {
            self.causes.detectors.aborts.is_abandoned(*host)
                || model.out_of_service().any(|(other, _)| other == *host)
                || is_checkpointed && config.outline.unflushed_exits.contains(host)
        })?;
        let change = match is_checkpointed {
            true if config.outline.unflushed_exits.contains(&host) => {
                format!("a commit before {} exits", model.name(host))
            }
            true => format!("restarting {} within that timeout", model.name(host)),
            false => "sending the records again".to_owned(),
        };
        Some(Remedy::suggest(format!(
            "{change}: once the producer is gone, a longer timeout only blocks read_committed consumers for longer"
        )))
    }

    /// Returns a `transaction.timeout.ms` that outlasts the run, with the broker limit that allows it.
    fn longer_transactions(&self, current_ms: u128) -> Option<Remedy> {
        let config = self.model.config();
        let allowed = config.nodes().next()?.transaction_max_timeout_ms as u128;
        let run = (self.model.now() - Instant::ZERO).as_millis()
            + plan::clock_errors(&config.plan).gain.as_millis();
        let ms = (run.max(current_ms) + 1)
            .checked_next_multiple_of(allowed)
            .filter(|ms| *ms <= i32::MAX as u128)?;
        let mut changes = vec![clients("transaction.timeout.ms", ms)];
        changes.extend((ms > allowed).then(|| brokers("transaction.max.timeout.ms", ms)));
        let trade_off = Some("read_committed consumers wait while a transaction is open".to_owned());
        Some(Remedy::Changes { changes, trade_off })
    }

    /// Returns the advice for late records if clocks differ or a producer's timestamps are in the future.
    fn correct_timestamps(&self) -> Option<Remedy> {
        let seconds = self.highest(|limits| limits.timestamps_ahead).as_secs();
        let text = format!(
            "message.timestamp.type=LogAppendTime on the input, or a longer GRACE PERIOD: timestamps are wrong \
             by up to {seconds}s, and the highest one closes the windows of every key in its partition"
        );
        (seconds > 0).then_some(Remedy::suggest(text))
    }

    fn longer_retention(&self, rule: RetentionRule, topic: &str) -> Remedy {
        let name = if matches!(rule, RetentionRule::Bytes(_)) { "retention.bytes" } else { "retention.ms" };
        let config = self.model.config();
        if !config.has_consumer_of(topic) && !config.is_read_by_groups(topic) {
            return Remedy::suggest(format!(
                "adding the consumers of {topic} to the scenario: without one, every record that retention deletes \
                 counts as lost"
            ));
        }
        if let Some((group, overload)) = self.overloaded_reader(topic) {
            return Remedy::suggest(format!(
                "more capacity in group {group}, which fell behind the retention (a higher {name} only delays that): \
                 {overload}"
            ));
        }
        let members = config
            .groups
            .values()
            .filter(|group| group.subscribes_to(topic))
            .flat_map(|group| &group.members);
        let throttled = members.filter(|host| self.model.client(**host).throttled_until.is_some());
        let quota = throttled
            .flat_map(|host| config.quotas_of(*host))
            .find(|(name, rate)| *name == CONSUMER_RATE && **rate > 0);
        let trade_off = quota.map(|(name, rate)| {
            format!("{name}={rate} still throttles the consumers: raise it above the write rate")
        });
        if trade_off.is_none() && config.outline.disk_bytes.is_some() {
            return Remedy::suggest(format!(
                "a consumer that reads the records in time: a higher {name} needs larger disks"
            ));
        }
        let trade_off = trade_off.or_else(|| Some("the log needs more disk space".to_owned()));
        let limit = match rule {
            RetentionRule::Bytes(_) => topics(name, -1),
            RetentionRule::Age { .. } => topics(name, self.above_any_age(DAY * 7)),
        };
        Remedy::Changes { changes: vec![limit], trade_off }
    }

    /// Returns a multiple of `unit`, in milliseconds, above the age that anything in this run can appear to
    /// have.
    fn above_any_age(&self, unit: Duration) -> u128 {
        let config = self.model.config();
        let behind = self.highest(|limits| limits.timestamps_behind);
        let parts = [config.time_limit(), plan::clock_errors(&config.plan).max_skew, behind];
        (parts.iter().map(Duration::as_millis).sum::<u128>() + 1).next_multiple_of(unit.as_millis())
    }

    fn names(&self) -> ClientNames {
        self.model.config().outline.names
    }

    /// Returns the change of a producer config, given Java's name and unit.
    fn producers(&self, java: &'static str, value: impl Into<u128>) -> Change {
        let (name, value) = self.names().setting(java, value.into());
        clients(name, value)
    }

    /// Returns the highest value that any producer has for a limit.
    fn highest<T: Ord + Default>(&self, limit: fn(&SendLimits) -> T) -> T {
        self.model.config().producers.iter().map(|one| limit(&one.limits)).max().unwrap_or_default()
    }
}
