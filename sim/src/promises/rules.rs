//! The rules that say which setting breaks which guarantee.
//!
//! Each rule examines one setting. A guarantee holds only if none of its rules is broken.

use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use reports::model::CauseKind::{
    self, Blocked, ClientSetting, CommittedSuffixLost, MetadataLost, Retention, SendFailed, SequenceReset,
    StaleAuthority, StateExpired, WeakAck,
};
use reports::model::FailureMode::{
    self, BrokerCrash, BrokerPowerLoss, ClusterPowerLoss, DiskLoss, MultipleBrokerCrashes, NodeOutage,
    ProducerRetry, RackLoss, RackOutage, Rebalance,
};
use reports::model::Guarantee;
use reports::render::counted;

use super::racks::IN_SYNC_IN_RACK;
use super::recovery::INTERRUPTIONS;
use super::remedy::Change;
use super::settings::{Group, Log, Quorum};
use crate::client::{Assignor, ProducerConfig};
use crate::history::{Acks, STAYS_PAUSED};
use crate::plan::ReplicationKeys;

/// The setting responsible for a risk, and its remedy.
#[derive(Debug, Clone)]
pub(super) struct Setting {
    pub because: String,
    pub remedy: Vec<Change>,
    /// What the risk needs besides the failure, as a clause that follows the name of the failure mode.
    pub condition: Option<&'static str>,
}

impl Setting {
    /// Returns a setting whose risk needs no further condition.
    pub fn new(because: impl Into<String>, remedy: Vec<Change>) -> Setting {
        Setting { because: because.into(), remedy, condition: None }
    }

    /// Limits the risk to a condition.
    pub fn only(self, condition: &'static str) -> Setting {
        Setting { condition: Some(condition), ..self }
    }

    /// Adds the remedy of another setting that has the same effect.
    pub fn with_remedy_of(mut self, other: Setting) -> Setting {
        self.remedy.extend(other.remedy);
        self
    }
}

const ONE_IN_SYNC: &str = "while only one replica is in sync";

/// A rule: if `setting` finds an unsafe setting, each of the failure modes in `modes` may have the effect
/// `effect`.
pub(super) struct Rule<F> {
    pub modes: &'static [FailureMode],
    /// The effect, as the rest of a sentence that starts with [`Settings::records`].
    pub effect: &'static str,
    pub setting: fn(&F) -> Option<Setting>,
    /// The causes with which the checker explains the resulting anomalies.
    pub causes: &'static [CauseKind],
    pub source: &'static str,
}

/// A risk in a configuration: its possible effect, the setting responsible and the remedy.
#[derive(Debug, Clone)]
pub(super) struct BrokenRule {
    pub effect: String,
    /// The internal topic that is at risk, if any.
    pub internal_topic: Option<&'static str>,
    pub setting: Setting,
    /// The causes with which the checker explains the resulting anomalies.
    pub causes: &'static [CauseKind],
    pub source: &'static str,
}

/// The settings that a table of rules examines.
pub(super) trait Settings {
    /// Returns the noun for the data at risk, for messages.
    fn records(&self) -> &'static str;

    /// Returns the internal topic that stores the data, if any.
    fn internal_topic(&self) -> Option<&'static str> {
        None
    }
}

impl Settings for Log {
    fn records(&self) -> &'static str {
        self.records
    }

    fn internal_topic(&self) -> Option<&'static str> {
        self.internal_topic
    }
}

impl Settings for Group {
    fn records(&self) -> &'static str {
        "records"
    }
}

impl Settings for Quorum {
    fn records(&self) -> &'static str {
        "metadata"
    }
}

/// Returns the risks that the settings have under one failure mode, one for each rule that finds an unsafe
/// setting.
pub(super) fn broken<F: Settings>(
    rules: &[Rule<F>],
    settings: &F,
    failure_mode: FailureMode,
) -> Vec<BrokenRule> {
    let applicable = rules.iter().filter(|rule| rule.modes.contains(&failure_mode));
    let broken = applicable.filter_map(|rule| {
        let setting = (rule.setting)(settings)?;
        let effect = format!("{} {}", settings.records(), rule.effect);
        Some(BrokenRule {
            effect,
            internal_topic: settings.internal_topic(),
            setting,
            causes: rule.causes,
            source: rule.source,
        })
    });
    broken.collect()
}

/// The failures of one machine, regardless of the state of the others.
const ONE_MACHINE: &[FailureMode] = &[BrokerCrash, BrokerPowerLoss, DiskLoss];

/// The failures that terminate at least one process.
const CRASHES: &[FailureMode] =
    &[BrokerCrash, MultipleBrokerCrashes, BrokerPowerLoss, ClusterPowerLoss, DiskLoss, RackLoss];

/// The rules that detect producer and replication settings that put a guarantee at risk.
pub(super) const LOGS: &[Rule<Log>] = &[
    Rule {
        modes: &[
            BrokerCrash,
            MultipleBrokerCrashes,
            BrokerPowerLoss,
            ClusterPowerLoss,
            DiskLoss,
            NodeOutage,
            RackOutage,
            RackLoss,
            ProducerRetry,
        ],
        effect: "may be lost without an error to the producer",
        setting: |log| {
            if log.writer.config.acks == Acks::None {
                Some(with_remedy("acks=0", Change::AcksAll))
            } else {
                None
            }
        },
        causes: &[WeakAck],
        source: "recipe P02",
    },
    Rule {
        modes: INTERRUPTIONS,
        effect: "may be lost",
        setting: |log| {
            let is_alone = log.writer.config.acks == Acks::Leader && log.replicas > 1;
            if !is_alone {
                return None;
            }
            Some(with_remedy("acks=1", Change::AcksAll))
        },
        causes: &[WeakAck],
        source: "KAFKA-4793",
    },
    Rule {
        modes: ONE_MACHINE,
        effect: "may be lost",
        // With a minimum ISR of 2 and ELR, the controller knows another replica that has all committed
        // records.
        setting: |log| {
            let setting = unclean(log)?;
            if log.min_isr < 2 || !log.has_elr { Some(setting.only(ONE_IN_SYNC)) } else { None }
        },
        causes: &[CommittedSuffixLost],
        source: "KIP-106, KIP-966",
    },
    Rule {
        modes: &[MultipleBrokerCrashes, ClusterPowerLoss],
        effect: "may be lost",
        setting: unclean,
        causes: &[CommittedSuffixLost],
        source: "KIP-106",
    },
    Rule {
        modes: &[BrokerPowerLoss],
        effect: "may be lost",
        setting: |log| if unsynced(log).is_some() { single_copy(log) } else { None },
        causes: &[CommittedSuffixLost],
        source: "KIP-966",
    },
    Rule {
        modes: &[DiskLoss],
        effect: "may be lost",
        setting: single_copy,
        causes: &[CommittedSuffixLost],
        source: "KIP-966",
    },
    Rule {
        modes: &[BrokerPowerLoss],
        effect: "may be lost",
        setting: |log| if unsynced(log).is_some() { elr_disabled(log) } else { None },
        causes: &[CommittedSuffixLost],
        source: "KIP-966, KAFKA-15332",
    },
    Rule {
        modes: &[RackLoss],
        effect: "may be lost",
        setting: |log| Some(elr_disabled(log)?.only(IN_SYNC_IN_RACK)),
        causes: &[CommittedSuffixLost],
        source: "KIP-966, KAFKA-15332",
    },
    Rule {
        modes: &[DiskLoss],
        effect: "may be lost",
        setting: elr_disabled,
        causes: &[CommittedSuffixLost],
        source: "KIP-966, KAFKA-15332",
    },
    Rule {
        modes: &[ClusterPowerLoss],
        effect: "may be lost",
        setting: unsynced,
        causes: &[CommittedSuffixLost],
        source: "KIP-966",
    },
    Rule {
        modes: &[ProducerRetry],
        effect: "may be duplicated or reordered",
        setting: |log| without_idempotence(&log.writer.config),
        causes: &[ClientSetting],
        source: "KIP-98, KAFKA-13598",
    },
    Rule {
        modes: &[ProducerRetry],
        effect: "may be duplicated",
        setting: resent_after_timeout,
        causes: &[ClientSetting, SendFailed],
        source: "KIP-91",
    },
    Rule {
        modes: &[ProducerRetry],
        effect: "are aborted when their producers fence each other (PRODUCER_FENCED), even without a fault",
        setting: |log| {
            let because = format!("shared transactional.id={}", log.writer.shared_transactional_id.as_ref()?);
            Some(with_remedy(because, "a transactional.id of its own for each producer"))
        },
        causes: &[ClientSetting, Blocked],
        source: "KIP-98",
    },
    Rule {
        modes: &[ProducerRetry],
        effect: "may be rejected with RECORD_LIST_TOO_LARGE, and others duplicated",
        setting: |log| {
            let batch = log.writer.config.batch_size;
            let is_refused = log.writer.config.enable_idempotence && i64::from(batch) > log.segment_bytes;
            let because = format!("batch.size={batch} above segment.bytes={}", log.segment_bytes);
            if !is_refused {
                return None;
            }
            Some(with_remedy(because, format!("segment.bytes of at least {batch}")))
        },
        causes: &[SendFailed, SequenceReset],
        source: "KIP-360",
    },
    Rule {
        modes: &[ProducerRetry],
        effect: "may be rejected with MESSAGE_TOO_LARGE, because librdkafka does not split a batch",
        setting: |log| {
            let (config, limit) = (&log.writer.config, log.max_message_bytes);
            let because = format!("batch.size={} above max.message.bytes={limit}", config.batch_size);
            if config.is_java() || i64::from(config.batch_size) <= limit {
                return None;
            }
            Some(with_remedy(because, format!("batch.size={limit}")))
        },
        causes: &[SendFailed, SequenceReset],
        source: "KIP-126",
    },
    Rule {
        modes: &[NodeOutage],
        effect: "cannot be written until the broker is back",
        setting: |log| {
            let name = log.replication_keys.factor;
            if log.replicas != 1 {
                return None;
            }
            Some(with_remedy(format!("{name}=1"), Change::Replicas(name, 3)))
        },
        causes: &[],
        source: "recipe P08",
    },
    Rule {
        modes: &[NodeOutage],
        effect: "cannot be written until the broker is back",
        setting: |log| {
            let needs_all =
                log.writer.config.acks == Acks::All && log.replicas > 1 && log.min_isr == log.replicas;
            let ReplicationKeys { factor, min_isr } = log.replication_keys;
            let remedy =
                if log.replicas > 2 { Change::MinIsr(min_isr, 2) } else { Change::Replicas(factor, 3) };
            if !needs_all {
                return None;
            }
            Some(with_remedy(format!("{min_isr}={0} of {0} replicas", log.replicas), remedy))
        },
        causes: &[],
        source: "recipe P20",
    },
];

/// The rules that detect consumer group settings that put a guarantee at risk.
pub(super) const GROUPS: &[Rule<Group>] = &[
    Rule {
        modes: &[Rebalance],
        effect: "are never fully processed, even without a fault",
        setting: |group| {
            group
                .blocking_setting
                .as_ref()
                .map(|setting| with_remedy(&setting.reason, setting.fix.to_string()))
        },
        causes: &[Blocked],
        source: "KIP-62, KIP-98",
    },
    Rule {
        modes: &[Rebalance],
        effect: "may be delivered again indefinitely, because a member leaves the group during each poll",
        setting: |group| {
            let slow = group.slow_poll.as_ref()?;
            if group.blocking_setting.is_some() {
                return None;
            }
            let because = format!("a poll that can exceed max.poll.interval.ms={}", slow.limit.as_millis());
            Some(with_remedy(because, slow.setting.fix.to_string()))
        },
        causes: &[Blocked],
        source: "KIP-62",
    },
    Rule {
        modes: &[Rebalance],
        effect: "after a record that cannot be processed stay unconsumed, even without a fault",
        setting: |group| {
            if !group.stops_at_poison {
                return None;
            }
            Some(with_remedy("a poison record", "poison.on_failure=skip"))
        },
        causes: &[Blocked],
        source: "deployments/poison-pill",
    },
    Rule {
        modes: &[Rebalance],
        effect: "may stay unconsumed, because a member is killed before it makes progress",
        setting: |group| group.short_probe.clone(),
        causes: &[Blocked],
        source: "[[restart_policy]]",
    },
    Rule {
        modes: &[Rebalance],
        effect: "may stay unconsumed: a static member that restarts within its session exits with UNRELEASED_INSTANCE_ID",
        setting: |group| {
            if !group.is_static || !group.config.is_assigned_by_broker() {
                None
            } else if group.stays_down {
                Some(with_remedy(
                    "group.instance.id, and no restart after an exit",
                    "a [[restart_policy]] with restart=true",
                ))
            } else {
                if group.replaces_threads {
                    Some(with_remedy("group.instance.id with replace_thread", "static=false"))
                } else {
                    None
                }
            }
        },
        causes: &[Blocked],
        source: "KIP-848",
    },
    Rule {
        modes: CRASHES,
        effect: "may stay unconsumed: the member may fail with FENCED_INSTANCE_ID",
        setting: |group| {
            let is_at_risk = group.is_static && !group.config.is_assigned_by_broker();
            if !is_at_risk {
                return None;
            }

            Some(
                with_remedy("group.instance.id", "members without group.instance.id")
                    .only("while a static member restarts"),
            )
        },
        causes: &[StaleAuthority],
        source: "KIP-345, recipe P24",
    },
    Rule {
        modes: &[Rebalance],
        effect: "may stay unconsumed",
        setting: |group| {
            // In Kafka Streams, the next owner of a task starts the second rebalance too.
            let is_cooperative =
                !group.is_stream && group.config.assignors.first() == Some(&Assignor::CooperativeSticky);
            let is_at_risk = group.is_static && is_cooperative && !group.config.is_assigned_by_broker();
            if !is_at_risk {
                return None;
            }

            Some(
                with_remedy("group.instance.id with cooperative-sticky", "members without group.instance.id")
                    .only("while a static member restarts"),
            )
        },
        causes: &[Blocked],
        source: "KIP-345, KIP-429",
    },
    Rule {
        modes: &[Rebalance],
        effect: "that are still being processed may be lost",
        setting: |group| {
            if group.commits_out_of_order {
                return Some(with_remedy("workers that commit out of order", "out_of_order=false"));
            }
            let is_early =
                group.may_commit_early && group.config.enable_auto_commit && !group.is_transactional;
            if !is_early {
                return None;
            }
            Some(match group.is_java {
                true => with_remedy(
                    "enable.auto.commit=true with background processing",
                    "enable.auto.commit=false",
                ),
                false => with_remedy(
                    "enable.auto.commit=true with enable.auto.offset.store=true",
                    "enable.auto.offset.store=false",
                ),
            })
        },
        causes: &[ClientSetting],
        source: "KIP-62",
    },
    Rule {
        modes: &[Rebalance],
        effect: "may stay unconsumed",
        setting: |group| {
            if group.keeps_pauses { Some(with_remedy(STAYS_PAUSED.0, STAYS_PAUSED.1)) } else { None }
        },
        causes: &[Blocked],
        source: "rd_kafka_pause_partitions",
    },
    Rule {
        modes: &[Rebalance],
        effect: "may be skipped",
        setting: |group| {
            if group.has_offsets {
                return None;
            }
            group.config.skipping_reset_policy().map(|setting| {
                with_remedy(setting, "auto.offset.reset=earliest")
                    .only("while a partition has no valid committed offset")
            })
        },
        causes: &[ClientSetting],
        source: "KAFKA-12261, KIP-1327",
    },
    Rule {
        modes: &[Rebalance],
        effect: "may be skipped or consumed again",
        setting: |group| {
            let minutes = group.offsets_retention.as_micros() / 60_000_000;
            let is_short = group.offsets_retention < group.max_downtime;
            if !is_short {
                return None;
            }

            Some(
                with_remedy(
                    format!("offsets.retention.minutes={minutes}"),
                    "offsets.retention.minutes=10080",
                )
                .only("after the committed offsets have expired"),
            )
        },
        causes: &[StateExpired, ClientSetting],
        source: "KIP-186, KIP-211",
    },
    Rule {
        modes: &[Rebalance],
        effect: "may be deleted unread while the group is down or behind",
        setting: |group| group.short_retention.clone(),
        causes: &[Retention],
        source: "retention.ms",
    },
    Rule {
        modes: &[Rebalance],
        effect: "may be processed twice, and results may be duplicated or overwritten",
        setting: |group| {
            if !group.is_stream || group.is_transactional {
                return None;
            }

            Some(with_remedy("processing.guarantee=at_least_once", "processing.guarantee=exactly_once_v2"))
        },
        causes: &[ClientSetting],
        source: "KIP-129",
    },
    Rule {
        modes: &[Rebalance],
        effect: "of aborted transactions are consumed",
        setting: |group| {
            let is_dirty = group.reads_transactions && !group.config.is_read_committed;
            if !is_dirty {
                return None;
            }
            Some(with_remedy("isolation.level=read_uncommitted", "isolation.level=read_committed"))
        },
        causes: &[ClientSetting],
        source: "KIP-98",
    },
];

/// The rules that detect controller quorum settings that put a guarantee at risk.
pub(super) const QUORUM: &[Rule<Quorum>] = &[
    Rule {
        modes: &[DiskLoss],
        effect: "is lost with the controller's disk, and all topics with it",
        setting: |quorum| fewer_voters_than(2, quorum),
        causes: &[MetadataLost],
        source: "KIP-853",
    },
    Rule {
        modes: &[NodeOutage],
        effect: "cannot change while a controller is down, so no leader can be elected",
        setting: |quorum| fewer_voters_than(3, quorum),
        causes: &[],
        source: "KIP-595",
    },
];

/// Returns the number of controllers or ZooKeeper servers, if it is below `needed`.
pub(super) fn fewer_voters_than(needed: usize, quorum: &Quorum) -> Option<Setting> {
    if quorum.voters >= needed {
        return None;
    }
    Some(with_remedy(counted(quorum.voters as u64, quorum.noun), counted(3, quorum.noun)))
}

/// Returns a setting whose remedy is a single change.
pub(super) fn with_remedy(because: impl Into<String>, remedy: impl Into<Change>) -> Setting {
    Setting::new(because, vec![remedy.into()])
}

fn unsynced(log: &Log) -> Option<Setting> {
    match (log.is_synced, log.ignores_fsync) {
        (false, false) => Some(with_remedy(Guarantee::UNSYNCED, "flush.messages=1")),
        (_, true) => {
            Some(with_remedy("disks that ignore fsync", "flush.messages=1 on disks that honour fsync"))
        }
        (true, false) => None,
    }
}

fn unclean(log: &Log) -> Option<Setting> {
    let is_open = log.is_unclean && log.replicas > 1;
    let name = "unclean.leader.election.enable";
    if !is_open {
        return None;
    }
    Some(with_remedy(format!("{name}=true"), format!("{name}=false")))
}

/// Returns the setting that lets a committed record exist on only one disk.
fn single_copy(log: &Log) -> Option<Setting> {
    let ReplicationKeys { factor, min_isr } = log.replication_keys;
    match (log.replicas, log.min_isr) {
        (1, _) => Some(Setting::new(
            format!("{factor}=1"),
            vec![Change::Replicas(factor, 3), Change::MinIsr(min_isr, 2)],
        )),
        (_, 1) => Some(with_remedy(format!("{min_isr}=1"), Change::MinIsr(min_isr, 2)).only(ONE_IN_SYNC)),
        _ => None,
    }
}

/// Returns the ELR feature level if it is disabled: the last ISR member then stays in the ISR even if it
/// loses data.
fn elr_disabled(log: &Log) -> Option<Setting> {
    let is_stuck = !log.has_elr && log.replicas > 1;
    if !is_stuck {
        return None;
    }
    Some(match log.is_zookeeper_mode {
        true => with_remedy("no eligible leader replicas in ZooKeeper mode", "cluster.coordination=kraft")
            .only("while only one replica is in sync or the controller misses the restart"),
        false => {
            let remedy = super::describe_feature(ELIGIBLE_LEADER_REPLICAS, log.release);
            with_remedy(format!("{ELIGIBLE_LEADER_REPLICAS}=0"), remedy).only(ONE_IN_SYNC)
        }
    })
}

/// Returns the setting that disables idempotence for a producer that retries. Unless `enable.idempotence` is
/// set explicitly, a conflicting config disables it silently.
fn without_idempotence(config: &ProducerConfig) -> Option<Setting> {
    // librdkafka retries after a leader change even with `retries=0`.
    if config.enable_idempotence || config.retries == 0 && config.is_java() || config.acks == Acks::None {
        return None;
    }
    let in_flight = config.max_in_flight_requests_per_connection;
    let name = "max.in.flight.requests.per.connection";
    let mut blocking_settings = Vec::new();
    if config.given.contains_key("enable.idempotence") {
        blocking_settings.push(with_remedy("enable.idempotence=false", Change::Idempotence));
    }
    if config.acks == Acks::Leader {
        blocking_settings.push(with_remedy("acks=1, which disables idempotence", Change::AcksAll));
    }
    if in_flight > 5 {
        let setting = format!("{name}={in_flight}, which disables idempotence");
        blocking_settings.push(with_remedy(setting, format!("{name}=5")));
    }
    blocking_settings.into_iter().reduce(Setting::with_remedy_of)
}

/// Returns a short `delivery.timeout.ms` if the application resends failed records. A timed-out record may be
/// in the log, and Kafka treats the resent record as a new one.
fn resent_after_timeout(log: &Log) -> Option<Setting> {
    let (own, default) = (log.writer.config.delivery_timeout, ProducerConfig::default().delivery_timeout);
    let ms = own.as_micros() / 1_000;
    let is_early = log.writer.resends && own < default;
    let name = log.writer.delivery_timeout_key();
    let because = format!("{name}={ms} in an application that resends failed records");
    if !is_early {
        return None;
    }
    Some(with_remedy(because, format!("{name}={}", default.as_micros() / 1_000)))
}
