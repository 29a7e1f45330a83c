//! The rules: which setting breaks which promise.
//!
//! A rule looks at one setting. A promise is kept if no rule is broken; if several are, each of them has to be mended.

use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use reports::model::CauseKind::{
    self, Blocked, ClientSetting, CommittedSuffixLost, MetadataLost, SendFailed, SequenceReset,
    StaleAuthority, StateExpired, WeakAck,
};
use reports::model::Ordeal::{
    self, Absence, BrokerCrash, LostDisk, PowerLossOfAll, PowerLossOfOne, Rebalance, Retry, SeveralCrashes,
};

use super::facts::{Log, Quorum, Readers};
use crate::client::{Assignor, ProducerConfig};
use crate::history::{Acks, STAYS_PAUSED};
use crate::plan::KeptBy;

/// The setting responsible, and what would help.
pub(super) type Setting = (String, String);

/// One row: under these ordeals this may happen, if the settings are so.
pub(super) struct Rule<F> {
    pub ordeals: &'static [Ordeal],
    /// Of the records that are meant.
    pub otherwise: &'static str,
    pub setting: fn(&F) -> Option<Setting>,
    /// The causes by which the checker explains what then happens.
    pub allows: &'static [CauseKind],
    pub source: &'static str,
}

/// A rule that a configuration breaks.
#[derive(Debug, Clone)]
pub(super) struct Broken {
    pub otherwise: String,
    pub because: String,
    pub remedy: String,
    /// The causes by which the checker explains what then happens.
    pub allows: &'static [CauseKind],
    pub source: &'static str,
}

/// What the rules are about.
pub(super) trait Facts {
    /// What may be lost, for sentences.
    fn records(&self) -> &'static str;
}

impl Facts for Log {
    fn records(&self) -> &'static str {
        self.records
    }
}

impl Facts for Readers {
    fn records(&self) -> &'static str {
        "records"
    }
}

impl Facts for Quorum {
    fn records(&self) -> &'static str {
        "elections"
    }
}

/// The rules that matter under this ordeal and are broken.
pub(super) fn broken<F: Facts>(rules: &[Rule<F>], facts: &F, ordeal: Ordeal) -> Vec<Broken> {
    let mattering = rules.iter().filter(|rule| rule.ordeals.contains(&ordeal));
    let broken = mattering.filter_map(|rule| {
        let (because, remedy) = (rule.setting)(facts)?;
        let otherwise = format!("{} {}", facts.records(), rule.otherwise);
        Some(Broken { otherwise, because, remedy, allows: rule.allows, source: rule.source })
    });
    broken.collect()
}

/// What happens to one machine, in whatever state the others are.
const ONE_MACHINE: &[Ordeal] = &[BrokerCrash, PowerLossOfOne, LostDisk];

/// Whatever ends at least one process.
const CRASHES: &[Ordeal] = &[BrokerCrash, SeveralCrashes, PowerLossOfOne, PowerLossOfAll, LostDisk];

/// What is written, and where it is kept.
pub(super) const LOGS: &[Rule<Log>] = &[
    Rule {
        ordeals: &[BrokerCrash, SeveralCrashes, PowerLossOfOne, PowerLossOfAll, LostDisk, Retry],
        otherwise: "may be lost, and nobody is told",
        setting: |log| (log.writer.config.acks == Acks::None).then(|| named("acks=0", "acks=all")),
        allows: &[WeakAck],
        source: "recipe P02",
    },
    Rule {
        ordeals: CRASHES,
        otherwise: "may be lost",
        setting: |log| {
            let is_alone = log.writer.config.acks == Acks::Leader && log.replicas > 1;
            is_alone.then(|| named("acks=1", "acks=all"))
        },
        allows: &[WeakAck],
        source: "KAFKA-4793",
    },
    Rule {
        ordeals: ONE_MACHINE,
        otherwise: "may be lost",
        // Somebody else who has everything is elected as long as two must have it and the controller knows who they are.
        setting: |log| unclean(log).filter(|_| log.min_isr < 2 || !log.has_elr),
        allows: &[CommittedSuffixLost],
        source: "KIP-106, KIP-966",
    },
    Rule {
        ordeals: &[SeveralCrashes, PowerLossOfAll],
        otherwise: "may be lost",
        setting: unclean,
        allows: &[CommittedSuffixLost],
        source: "KIP-106",
    },
    Rule {
        ordeals: &[PowerLossOfOne],
        otherwise: "may be lost",
        setting: |log| one_copy(log).filter(|_| unsynced(log).is_some()),
        allows: &[CommittedSuffixLost],
        source: "KIP-966",
    },
    Rule {
        ordeals: &[LostDisk],
        otherwise: "may be lost",
        setting: one_copy,
        allows: &[CommittedSuffixLost],
        source: "KIP-966",
    },
    Rule {
        ordeals: &[PowerLossOfOne],
        otherwise: "may be lost",
        setting: |log| last_in_sync(log).filter(|_| unsynced(log).is_some()),
        allows: &[CommittedSuffixLost],
        source: "KIP-966, KAFKA-15332",
    },
    Rule {
        ordeals: &[LostDisk],
        otherwise: "may be lost",
        setting: last_in_sync,
        allows: &[CommittedSuffixLost],
        source: "KIP-966, KAFKA-15332",
    },
    Rule {
        ordeals: &[PowerLossOfAll],
        otherwise: "may be lost",
        setting: unsynced,
        allows: &[CommittedSuffixLost],
        source: "KIP-966",
    },
    Rule {
        ordeals: &[Retry],
        otherwise: "may be written twice, or out of order",
        setting: |log| without_idempotence(&log.writer.config),
        allows: &[ClientSetting],
        source: "KIP-98, KAFKA-13598",
    },
    Rule {
        ordeals: &[Retry],
        otherwise: "may be written twice",
        setting: sent_again,
        allows: &[ClientSetting, SendFailed],
        source: "KIP-91",
    },
    Rule {
        ordeals: &[Retry],
        otherwise: "may be refused, and others written twice",
        setting: |log| {
            let batch = log.writer.config.batch_size;
            let is_refused = log.writer.config.enable_idempotence && i64::from(batch) > log.segment_bytes;
            let because = format!("batch.size={batch} above segment.bytes={}", log.segment_bytes);
            is_refused.then(|| (because, format!("segment.bytes of at least {batch}")))
        },
        allows: &[SendFailed, SequenceReset],
        source: "KIP-360",
    },
    Rule {
        ordeals: &[Absence],
        otherwise: "wait until it is back",
        setting: |log| {
            let name = log.kept_by.factor;
            (log.replicas == 1).then(|| (format!("{name}=1"), format!("{name}=3")))
        },
        allows: &[],
        source: "recipe P08",
    },
    Rule {
        ordeals: &[Absence],
        otherwise: "wait until it is back",
        setting: |log| {
            let needs_all =
                log.writer.config.acks == Acks::All && log.replicas > 1 && log.min_isr == log.replicas;
            let KeptBy { factor, min_isr } = log.kept_by;
            let remedy = if log.replicas > 2 { format!("{min_isr}=2") } else { format!("{factor}=3") };
            needs_all.then(|| (format!("{min_isr}={0} of {0} replicas", log.replicas), remedy))
        },
        allows: &[],
        source: "recipe P20",
    },
];

/// Who reads.
pub(super) const READERS: &[Rule<Readers>] = &[
    Rule {
        ordeals: &[Rebalance],
        otherwise: "are never done with, whatever happens",
        setting: |group| group.obstacle.clone(),
        allows: &[Blocked],
        source: "KIP-62, KIP-98",
    },
    Rule {
        ordeals: CRASHES,
        otherwise: "may be read by nobody: a member that starts anew just then may be fenced for good",
        setting: |group| {
            let is_at_risk = group.is_static && !group.config.is_assigned_by_broker();
            is_at_risk.then(|| named("group.instance.id", "members without it"))
        },
        allows: &[StaleAuthority],
        source: "KIP-345, recipe P24",
    },
    Rule {
        ordeals: &[Rebalance],
        otherwise: "may be read by nobody",
        setting: |group| {
            let is_cooperative = group.config.assignors.first() == Some(&Assignor::CooperativeSticky);
            let is_at_risk = group.is_static && is_cooperative && !group.config.is_assigned_by_broker();
            is_at_risk.then(|| named("group.instance.id with cooperative-sticky", "members without it"))
        },
        allows: &[Blocked],
        source: "KIP-345, KIP-429",
    },
    Rule {
        ordeals: &[Rebalance],
        otherwise: "that are being worked on may be lost",
        setting: |group| {
            let is_early = group.works_in_background && group.config.enable_auto_commit && !group.transforms;
            is_early.then(|| {
                named("enable.auto.commit=true with work in the background", "enable.auto.commit=false")
            })
        },
        allows: &[ClientSetting],
        source: "KIP-62",
    },
    Rule {
        ordeals: &[Rebalance],
        otherwise: "may stay unread",
        setting: |group| group.keeps_pauses.then(|| named(STAYS_PAUSED.0, STAYS_PAUSED.1)),
        allows: &[Blocked],
        source: "rd_kafka_pause_partitions",
    },
    Rule {
        ordeals: &[Rebalance],
        otherwise: "may be skipped",
        setting: |group| group.config.skips().map(|setting| named(&setting, "auto.offset.reset=earliest")),
        allows: &[ClientSetting],
        source: "KAFKA-12261, KIP-1327",
    },
    Rule {
        ordeals: &[Rebalance],
        otherwise: "may be skipped or read again after a long absence",
        setting: |group| {
            let minutes = group.offsets_retention.as_micros() / 60_000_000;
            let is_short = group.offsets_retention < group.longest_absence;
            is_short.then(|| {
                (format!("offsets.retention.minutes={minutes}"), "offsets.retention.minutes=10080".to_owned())
            })
        },
        allows: &[StateExpired, ClientSetting],
        source: "KIP-186, KIP-211",
    },
    Rule {
        ordeals: &[Rebalance],
        otherwise: "of aborted transactions are read",
        setting: |group| {
            let is_dirty = group.reads_transactions && !group.config.is_read_committed;
            is_dirty.then(|| named("isolation.level=read_uncommitted", "isolation.level=read_committed"))
        },
        allows: &[ClientSetting],
        source: "KIP-98",
    },
];

/// Who decides.
pub(super) const QUORUM: &[Rule<Quorum>] = &[
    Rule {
        ordeals: &[LostDisk],
        otherwise: "begin without topics and records, if it is the controller's",
        setting: |quorum| (quorum.voters == 1).then(|| named("1 controller", "3 controllers")),
        allows: &[MetadataLost],
        source: "KIP-853",
    },
    Rule {
        ordeals: &[Absence],
        otherwise: "wait until it is back, if it is a controller",
        setting: |quorum| {
            let because = if quorum.voters == 1 { "1 controller" } else { "2 controllers" };
            (quorum.voters <= 2).then(|| named(because, "3 controllers"))
        },
        allows: &[],
        source: "KIP-595",
    },
];

fn named(because: &str, remedy: &str) -> Setting {
    (because.to_owned(), remedy.to_owned())
}

fn unsynced(log: &Log) -> Option<Setting> {
    match (log.is_synced, log.syncs_lie) {
        (false, false) => Some(named("flush.messages above 1", "flush.messages=1")),
        (_, true) => {
            Some(named("syncs that do nothing", "flush.messages=1 on disks that keep what is synced"))
        }
        (true, false) => None,
    }
}

fn unclean(log: &Log) -> Option<Setting> {
    let is_open = log.is_unclean && log.replicas > 1;
    let name = "unclean.leader.election.enable";
    is_open.then(|| (format!("{name}=true"), format!("{name}=false")))
}

/// What one machine alone has is as good as its disk.
fn one_copy(log: &Log) -> Option<Setting> {
    let KeptBy { factor, min_isr } = log.kept_by;
    match (log.replicas, log.min_isr) {
        (1, _) => Some((format!("{factor}=1"), format!("{factor}=3 and {min_isr}=2"))),
        (_, 1) => Some((format!("{min_isr}=1"), format!("{min_isr}=2"))),
        _ => None,
    }
}

/// The last member stays in the ISR, whatever it loses, unless others are known to have everything.
fn last_in_sync(log: &Log) -> Option<Setting> {
    let is_stuck = !log.has_elr && log.replicas > 1;
    is_stuck.then(|| (format!("{ELIGIBLE_LEADER_REPLICAS}=0"), format!("{ELIGIBLE_LEADER_REPLICAS}=1")))
}

/// Idempotence that nobody asked for gives way in silence.
fn without_idempotence(config: &ProducerConfig) -> Option<Setting> {
    if config.enable_idempotence || config.retries == 0 || config.acks == Acks::None {
        return None;
    }
    let in_flight = config.max_in_flight_requests_per_connection;
    if config.given.contains_key("enable.idempotence") {
        Some(named("enable.idempotence=false", "enable.idempotence=true"))
    } else if config.acks == Acks::Leader {
        Some(named("acks=1, which switches idempotence off", "acks=all"))
    } else {
        let name = "max.in.flight.requests.per.connection";
        Some((format!("{name}={in_flight}, which switches idempotence off"), format!("{name}=5")))
    }
}

/// For Kafka a record that the application sends again is a new one, and a time-out does not say that it is not there.
fn sent_again(log: &Log) -> Option<Setting> {
    let (own, kafkas) = (log.writer.config.delivery_timeout, ProducerConfig::default().delivery_timeout);
    let ms = own.as_micros() / 1_000;
    let is_early = log.writer.resends && own < kafkas;
    let because = format!("delivery.timeout.ms={ms} in an application that sends again");
    is_early.then(|| (because, format!("delivery.timeout.ms={}", kafkas.as_micros() / 1_000)))
}
