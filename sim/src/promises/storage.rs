//! The rules for compaction, timestamps and disk space. Their failure modes are reported only for topics that
//! the scenario exposes to them.

use broker::config::TopicConfig;
use broker::time::Duration;
use reports::model::CauseKind::{Retention, SendFailed, StateExpired};
use reports::model::FailureMode::{self, ClockSkew, LimitedDiskSpace, LongOutage, ProducerRetry};
use scenarios::model::Verb;

use super::rules::{Rule, Setting, Settings};
use super::settings::Writer;
use crate::plan::{Plan, PlannedTopic, clock_errors};

/// The failure modes that only these rules cover.
pub(super) const FAILURE_MODES: [FailureMode; 3] = [LongOutage, ClockSkew, LimitedDiskSpace];

/// The storage settings of a topic, together with one of its writers. Times are in milliseconds.
pub(super) struct Storage {
    config: TopicConfig,
    /// How far a record timestamp may lag behind a broker's clock.
    behind: i64,
    /// How far a record timestamp may be ahead of a broker's clock.
    ahead: i64,
    /// How far the clocks of two machines may be apart.
    apart: i64,
    /// `producer.id.expiration.ms`, if the writer is idempotent.
    expiration: Option<i64>,
    longest_absence: i64,
    has_transactions: bool,
    /// The smallest disk size in the scenario.
    disk_bytes: Option<u64>,
    /// For each topic, the maximum size of one replica of all its partitions, or `None` if it is unlimited.
    sizes: Vec<(String, Option<u64>)>,
}

impl Storage {
    pub fn of(plan: &Plan, topic: &PlannedTopic, writer: &Writer) -> Storage {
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
        Storage {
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

    /// Returns whether the scenario exposes the topic to a failure mode.
    pub fn is_exposed_to(&self, ordeal: FailureMode, writer: &Writer) -> bool {
        match ordeal {
            LongOutage => self.config.cleanup_policy.compacts,
            ClockSkew => self.behind > 0 || !(writer.behind + writer.ahead).is_zero(),
            LimitedDiskSpace => self.disk_bytes.is_some(),
            _ => true,
        }
    }
}

impl Settings for Storage {
    fn records(&self) -> &'static str {
        "records"
    }
}

/// Returns the maximum size of a topic's partitions. Retention deletes whole segments, so each may exceed
/// `retention.bytes` by one segment.
fn largest(config: &TopicConfig, partitions: u32) -> Option<u64> {
    let kept = u64::try_from(config.retention_bytes).ok().filter(|_| config.cleanup_policy.deletes)?;
    Some((kept + config.segment_bytes as u64).saturating_mul(partitions.into()))
}

/// The rules for retention, compaction, timestamps and disk space.
pub(super) const RULES: &[Rule<Storage>] = &[
    Rule {
        modes: &[LongOutage],
        otherwise: "that were deleted may stay in a consumer's state, because it misses the tombstone",
        setting: short_delete_retention,
        allows: &[StateExpired],
        source: "KIP-534",
    },
    Rule {
        modes: &[LongOutage],
        otherwise: "of aborted transactions may be consumed",
        setting: |topic| short_delete_retention(topic).filter(|_| topic.has_transactions),
        allows: &[StateExpired],
        source: "recipe P35",
    },
    Rule {
        modes: &[ClockSkew],
        otherwise: "may be deleted by retention immediately",
        setting: |topic| {
            beyond(topic.behind, "retention.ms", topic.config.retention_ms)
                .filter(|_| topic.config.cleanup_policy.deletes)
        },
        allows: &[Retention],
        source: "KIP-32",
    },
    Rule {
        modes: &[ClockSkew],
        otherwise: "may be neither deleted nor compacted",
        setting: |topic| beyond(topic.ahead, "segment.ms", topic.config.segment_ms),
        allows: &[],
        source: "KIP-937",
    },
    Rule {
        modes: &[ClockSkew],
        otherwise: "that were deleted may stay in a consumer's state, because it misses the tombstone",
        setting: |topic| {
            beyond(topic.apart, "delete.retention.ms", topic.config.delete_retention_ms)
                .filter(|_| topic.config.cleanup_policy.compacts)
        },
        allows: &[StateExpired],
        source: "KIP-534",
    },
    Rule {
        modes: &[ClockSkew],
        otherwise: "may be rejected with INVALID_TIMESTAMP",
        setting: out_of_range,
        allows: &[SendFailed],
        source: "KIP-937",
    },
    Rule {
        modes: &[ProducerRetry],
        otherwise: "may be duplicated",
        setting: |topic| beyond(topic.behind, "producer.id.expiration.ms", topic.expiration?),
        allows: &[StateExpired],
        source: "KIP-854",
    },
    Rule {
        modes: &[LimitedDiskSpace],
        otherwise: "cannot be written until disk space is freed",
        setting: overfull,
        allows: &[SendFailed],
        source: "recipe P31",
    },
];

fn short_delete_retention(topic: &Storage) -> Option<Setting> {
    let (own, default) = (topic.config.delete_retention_ms, TopicConfig::default().delete_retention_ms);
    (own < topic.longest_absence)
        .then(|| (format!("delete.retention.ms={own}"), format!("delete.retention.ms={default}")))
}

/// Returns the config `name` if a timestamp skew of `off` reaches its `limit`. A limit of -1 is unlimited.
fn beyond(off: i64, name: &str, limit: i64) -> Option<Setting> {
    (off > 0 && (0..=off).contains(&limit)).then(|| {
        (format!("timestamps that are off by {name}={limit} or more"), format!("{name} above {off}"))
    })
}

fn out_of_range(topic: &Storage) -> Option<Setting> {
    let early = beyond(topic.behind, "message.timestamp.before.max.ms", topic.config.timestamp_before_max_ms);
    let late = beyond(topic.ahead, "message.timestamp.after.max.ms", topic.config.timestamp_after_max_ms);
    early.or(late).filter(|_| !topic.config.log_append_time)
}

fn overfull(topic: &Storage) -> Option<Setting> {
    let disk = topic.disk_bytes?;
    let all = topic.sizes.iter().filter_map(|(_, size)| *size).fold(0, u64::saturating_add);
    let because = match topic.sizes.iter().find(|(_, size)| size.is_none()) {
        Some((name, _)) => format!("no retention.bytes in force for {name}"),
        None if all >= disk => format!("retention.bytes and segment.bytes totalling {all}"),
        None => return None,
    };
    Some((because, format!("retention.bytes and segment.bytes totalling well below {disk}")))
}
