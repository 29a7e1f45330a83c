//! The rules about compaction, time and room. Their ordeals are told only of topics that the scenario exposes to them.

use broker::config::TopicConfig;
use broker::time::Duration;
use reports::model::CauseKind::{Retention, SendFailed, StateExpired};
use reports::model::Ordeal::{self, LongAbsence, Retry, SmallDisk, WrongTime};
use scenarios::model::Verb;

use super::facts::Writer;
use super::rules::{Facts, Rule, Setting};
use crate::plan::{Plan, PlannedTopic, clock_errors};

/// The ordeals that are about nothing else.
pub(super) const ORDEALS: [Ordeal; 3] = [LongAbsence, WrongTime, SmallDisk];

/// A topic with one of its writers. Times are in milliseconds.
pub(super) struct Stored {
    config: TopicConfig,
    /// How much older a record may look to a broker than it is.
    behind: i64,
    /// How much younger.
    ahead: i64,
    /// How far the clocks of two machines may be apart.
    apart: i64,
    /// After which an idempotent writer is forgotten.
    expiration: Option<i64>,
    longest_absence: i64,
    has_transactions: bool,
    /// The smallest that the scenario names.
    disk_bytes: Option<u64>,
    /// Of every topic: what a replica of all its partitions may grow to; `None`: there is no limit.
    sizes: Vec<(String, Option<u64>)>,
}

impl Stored {
    pub fn of(plan: &Plan, topic: &PlannedTopic, writer: &Writer) -> Stored {
        let broker = plan.first_broker();
        let config_of = |topic: &PlannedTopic| TopicConfig::over(&broker, &topic.config).unwrap_or_default();
        let ms = |time: Duration| time.as_millis() as i64;
        let (config, apart) = (config_of(topic), clock_errors(plan).apart);
        let off = |own: Duration| ms(if config.log_append_time { apart } else { apart + own });
        let disks = plan.faults.iter().filter_map(|fault| match &fault.verb {
            Verb::Disk(disk) => disk.bytes,
            _ => None,
        });
        let disk_bytes = disks.min();
        let sharing = plan.topics.iter().filter(|_| disk_bytes.is_some());
        Stored {
            behind: off(writer.behind),
            ahead: off(writer.ahead),
            apart: ms(apart),
            expiration: writer.config.enable_idempotence.then(|| ms(broker.producer_id_expiration)),
            longest_absence: TopicConfig::default()
                .delete_retention_ms
                .min((plan.time_limit_us / 1_000) as i64),
            has_transactions: plan
                .members
                .iter()
                .flat_map(|member| &member.transform)
                .any(|copy| copy.to == topic.name),
            disk_bytes,
            sizes: sharing.map(|one| (one.name.clone(), largest(&config_of(one), one.partitions))).collect(),
            config,
        }
    }

    /// Can this befall it?
    pub fn faces(&self, ordeal: Ordeal, writer: &Writer) -> bool {
        match ordeal {
            LongAbsence => self.config.cleanup_policy.compacts,
            WrongTime => self.behind > 0 || !(writer.behind + writer.ahead).is_zero(),
            SmallDisk => self.disk_bytes.is_some(),
            _ => true,
        }
    }
}

impl Facts for Stored {
    fn records(&self) -> &'static str {
        "records"
    }
}

/// Retention removes whole segments only.
fn largest(config: &TopicConfig, partitions: u32) -> Option<u64> {
    let kept = u64::try_from(config.retention_bytes).ok().filter(|_| config.cleanup_policy.deletes)?;
    Some((kept + config.segment_bytes as u64).saturating_mul(partitions.into()))
}

/// What is kept, and for how long.
pub(super) const RULES: &[Rule<Stored>] = &[
    Rule {
        ordeals: &[LongAbsence],
        otherwise: "that were deleted may stay with a reader",
        setting: short_memory,
        allows: &[StateExpired],
        source: "KIP-534",
    },
    Rule {
        ordeals: &[LongAbsence],
        otherwise: "of aborted transactions may be read",
        setting: |topic| short_memory(topic).filter(|_| topic.has_transactions),
        allows: &[StateExpired],
        source: "recipe P35",
    },
    Rule {
        ordeals: &[WrongTime],
        otherwise: "may be deleted at once",
        setting: |topic| {
            beyond(topic.behind, "retention.ms", topic.config.retention_ms)
                .filter(|_| topic.config.cleanup_policy.deletes)
        },
        allows: &[Retention],
        source: "KIP-32",
    },
    Rule {
        ordeals: &[WrongTime],
        otherwise: "may stay, neither deleted nor compacted",
        setting: |topic| beyond(topic.ahead, "segment.ms", topic.config.segment_ms),
        allows: &[],
        source: "KIP-937",
    },
    Rule {
        ordeals: &[WrongTime],
        otherwise: "that were deleted may stay with a reader",
        setting: |topic| {
            beyond(topic.apart, "delete.retention.ms", topic.config.delete_retention_ms)
                .filter(|_| topic.config.cleanup_policy.compacts)
        },
        allows: &[StateExpired],
        source: "KIP-534",
    },
    Rule {
        ordeals: &[WrongTime],
        otherwise: "may be refused",
        setting: out_of_range,
        allows: &[SendFailed],
        source: "KIP-937",
    },
    Rule {
        ordeals: &[Retry],
        otherwise: "may be written twice",
        setting: |topic| beyond(topic.behind, "producer.id.expiration.ms", topic.expiration?),
        allows: &[StateExpired],
        source: "KIP-854",
    },
    Rule {
        ordeals: &[SmallDisk],
        otherwise: "wait until somebody makes room",
        setting: overfull,
        allows: &[SendFailed],
        source: "recipe P31",
    },
];

fn short_memory(topic: &Stored) -> Option<Setting> {
    let (own, kafkas) = (topic.config.delete_retention_ms, TopicConfig::default().delete_retention_ms);
    (own < topic.longest_absence)
        .then(|| (format!("delete.retention.ms={own}"), format!("delete.retention.ms={kafkas}")))
}

/// Timestamps are further `off` than a setting bears; one of -1 bears all.
fn beyond(off: i64, name: &str, limit: i64) -> Option<Setting> {
    (off > 0 && (0..=off).contains(&limit)).then(|| {
        (format!("timestamps that are off by {name}={limit} or more"), format!("{name} above {off}"))
    })
}

fn out_of_range(topic: &Stored) -> Option<Setting> {
    let early = beyond(topic.behind, "message.timestamp.before.max.ms", topic.config.timestamp_before_max_ms);
    let late = beyond(topic.ahead, "message.timestamp.after.max.ms", topic.config.timestamp_after_max_ms);
    early.or(late).filter(|_| !topic.config.log_append_time)
}

fn overfull(topic: &Stored) -> Option<Setting> {
    let disk = topic.disk_bytes?;
    let all = topic.sizes.iter().filter_map(|(_, size)| *size).fold(0, u64::saturating_add);
    let because = match topic.sizes.iter().find(|(_, size)| size.is_none()) {
        Some((name, _)) => format!("no retention.bytes in force for {name}"),
        None if all >= disk => format!("retention.bytes and segment.bytes of {all} in all"),
        None => return None,
    };
    Some((because, format!("retention.bytes and segment.bytes well below {disk} in all")))
}
