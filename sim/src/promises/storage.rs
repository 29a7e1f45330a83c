//! The rules for compaction, timestamps and disk space. Their failure modes are reported only for topics that
//! the scenario exposes to them.

use broker::config::TopicConfig;
use broker::time::Duration;
use reports::model::CauseKind::{Retention, SendFailed, StateExpired};
use reports::model::FailureMode::{self, ClockSkew, LimitedDiskSpace, LongOutage, ProducerRetry};
use scenarios::model::FaultAction;

use super::rules::{Rule, Setting, Settings, with_remedy};
use super::settings::Writer;
use crate::plan::{Plan, PlannedTopic, clock_errors};

/// The failure modes that only these rules and those of tiered storage cover.
pub(super) const FAILURE_MODES: [FailureMode; 5] =
    [LongOutage, ClockSkew, LimitedDiskSpace, FailureMode::ObjectStoreOutage, FailureMode::MoveToObjectStore];

/// The storage settings of a topic, together with one of its writers. Times are in milliseconds.
pub(super) struct Storage {
    config: TopicConfig,
    /// How far a record timestamp may lag behind a broker's clock.
    behind: i64,
    /// How far a record timestamp may be ahead of a broker's clock.
    ahead: i64,
    /// How far the clocks of two machines may be apart.
    clock_skew: i64,
    /// `producer.id.expiration.ms`, if the writer is idempotent.
    expiration: Option<i64>,
    /// How long the writer retries a batch.
    delivery_timeout: i64,
    max_downtime: i64,
    has_transactions: bool,
    /// The smallest disk size in the scenario.
    pub disk_bytes: Option<u64>,
    /// For each topic, the maximum size of one replica of all its partitions, or `None` if it is unlimited.
    sizes: Vec<(String, Option<u64>)>,
}

impl Storage {
    pub fn of(plan: &Plan, topic: &PlannedTopic, writer: &Writer) -> Storage {
        let broker = plan.first_broker_config();
        let config_of =
            |topic: &PlannedTopic| TopicConfig::resolve(broker, &topic.config).unwrap_or_default();
        let ms = |time: Duration| time.as_millis() as i64;
        let (config, clock_skew) = (config_of(topic), clock_errors(plan).max_skew);
        let off = |own: Duration| ms(if config.log_append_time { clock_skew } else { clock_skew + own });
        let disks = plan.faults.iter().filter_map(|fault| match &fault.action {
            FaultAction::Disk(disk) => disk.bytes,
            _ => None,
        });
        let disk_bytes = disks.min();
        let sharing = if disk_bytes.is_some() { &plan.topics[..] } else { &[] };
        Storage {
            behind: off(writer.timestamps_behind),
            ahead: off(writer.timestamps_ahead),
            clock_skew: ms(clock_skew),
            expiration: if writer.config.enable_idempotence {
                Some(ms(broker.producer_id_expiration))
            } else {
                None
            },
            delivery_timeout: ms(writer.config.delivery_timeout),
            max_downtime: TopicConfig::default().delete_retention_ms.min((plan.time_limit_us / 1_000) as i64),
            has_transactions: plan
                .members
                .iter()
                .flat_map(|member| &member.transform)
                .any(|copy| copy.to == topic.name)
                || writer.config.transactional_id.is_some(),
            disk_bytes,
            sizes: sharing
                .iter()
                .map(|sharer| (sharer.name.clone(), max_topic_bytes(&config_of(sharer), sharer.partitions)))
                .collect(),
            config,
        }
    }

    /// Returns whether the scenario exposes the topic to a failure mode.
    pub fn is_exposed_to(&self, failure_mode: FailureMode, writer: &Writer) -> bool {
        match failure_mode {
            LongOutage => {
                self.config.cleanup_policy.compacts
                    || short_retention(&self.config, self.max_downtime).is_some()
            }
            ClockSkew => self.behind > 0 || !(writer.timestamps_behind + writer.timestamps_ahead).is_zero(),
            LimitedDiskSpace => self.disk_bytes.is_some(),
            _ => true,
        }
    }

    /// Returns the setting that limits how long a reader of a compacted topic may be offline.
    pub fn downtime_limit(&self) -> String {
        let TopicConfig { retention_ms, delete_retention_ms, .. } = self.config;
        if self.config.cleanup_policy.deletes && (0..delete_retention_ms).contains(&retention_ms) {
            return format!("retention.ms={retention_ms}");
        }
        format!("delete.retention.ms={delete_retention_ms}")
    }
}

impl Settings for Storage {
    fn records(&self) -> &'static str {
        "records"
    }
}

/// Returns the maximum size of a topic's partitions. Retention deletes whole segments, so each may exceed
/// `retention.bytes` by one segment.
fn max_topic_bytes(config: &TopicConfig, partitions: u32) -> Option<u64> {
    let limit = config.tiering().map_or(config.retention_bytes, |tiering| tiering.local_retention_bytes);
    let kept = u64::try_from(limit).ok()?;
    if !config.cleanup_policy.deletes {
        return None;
    }
    Some((kept + config.segment_bytes as u64).saturating_mul(partitions.into()))
}

/// The rules for retention, compaction, timestamps and disk space.
pub(super) const RULES: &[Rule<Storage>] = &[
    Rule {
        modes: &[LongOutage],
        effect: "may be deleted unread",
        setting: |topic| short_retention(&topic.config, topic.max_downtime),
        causes: &[Retention],
        source: "retention.ms",
    },
    Rule {
        modes: &[LongOutage],
        effect: "that were deleted may stay in a consumer's state, because it misses the tombstone",
        setting: short_delete_retention,
        causes: &[StateExpired],
        source: "KIP-534",
    },
    Rule {
        modes: &[LongOutage],
        effect: "of aborted transactions may be consumed",
        setting: |topic| if topic.has_transactions { short_delete_retention(topic) } else { None },
        causes: &[StateExpired],
        source: "recipe P35",
    },
    Rule {
        modes: &[ClockSkew],
        effect: "may be deleted by retention immediately",
        setting: |topic| {
            if !topic.config.cleanup_policy.deletes {
                return None;
            }
            skew_exceeds(topic.behind, "retention.ms", topic.config.retention_ms)
        },
        causes: &[Retention],
        source: "KIP-32",
    },
    Rule {
        modes: &[ClockSkew],
        effect: "may be neither deleted nor compacted",
        setting: |topic| skew_exceeds(topic.ahead, "segment.ms", topic.config.segment_ms),
        causes: &[],
        source: "KIP-937",
    },
    Rule {
        modes: &[ClockSkew],
        effect: "that were deleted may stay in a consumer's state, because it misses the tombstone",
        setting: |topic| {
            if !topic.config.cleanup_policy.compacts {
                return None;
            }
            skew_exceeds(topic.clock_skew, "delete.retention.ms", topic.config.delete_retention_ms)
        },
        causes: &[StateExpired],
        source: "KIP-534",
    },
    Rule {
        modes: &[ClockSkew],
        effect: "may be rejected with INVALID_TIMESTAMP",
        setting: out_of_range,
        causes: &[SendFailed],
        source: "KIP-937",
    },
    Rule {
        modes: &[ProducerRetry],
        effect: "may be duplicated",
        setting: short_expiration,
        causes: &[StateExpired],
        source: "KIP-854",
    },
    Rule {
        modes: &[LimitedDiskSpace],
        effect: "cannot be written until disk space is freed",
        setting: exceeds_disk,
        causes: &[SendFailed],
        source: "recipe P31",
    },
];

const BEYOND_RETENTION: &str = "if the lag exceeds the retention";

/// Returns the retention that can delete records while their reader is offline for this long.
pub(super) fn short_retention(config: &TopicConfig, downtime_ms: i64) -> Option<Setting> {
    let mut limits = Vec::new();
    if (0..downtime_ms).contains(&config.retention_ms) {
        limits.push(with_remedy(format!("retention.ms={}", config.retention_ms), "retention.ms=604800000"));
    }
    if config.retention_bytes >= 0 {
        limits.push(with_remedy(format!("retention.bytes={}", config.retention_bytes), "retention.bytes=-1"));
    }
    let setting = limits.into_iter().reduce(Setting::with_remedy_of)?;
    if !config.cleanup_policy.deletes {
        return None;
    }
    Some(setting.only(BEYOND_RETENTION))
}

fn short_delete_retention(topic: &Storage) -> Option<Setting> {
    let (own, default) = (topic.config.delete_retention_ms, TopicConfig::default().delete_retention_ms);
    if !topic.config.cleanup_policy.compacts || own >= topic.max_downtime {
        return None;
    }

    Some(
        with_remedy(format!("delete.retention.ms={own}"), format!("delete.retention.ms={default}"))
            .only(BEYOND_RETENTION),
    )
}

/// Returns the config `name` if a timestamp skew of `off` reaches its `limit`. A limit of -1 is unlimited.
fn skew_exceeds(off: i64, name: &str, limit: i64) -> Option<Setting> {
    if off <= 0 || !(0..=off).contains(&limit) {
        return None;
    }

    Some(with_remedy(
        format!("timestamps that are off by {name}={limit} or more"),
        format!("{name} above {off}"),
    ))
}

/// Returns the setting with which a partition can forget a producer that still retries.
fn short_expiration(topic: &Storage) -> Option<Setting> {
    const NAME: &str = "producer.id.expiration.ms";
    let (limit, needed) = (topic.expiration?, topic.delivery_timeout.min(topic.max_downtime));
    skew_exceeds(topic.behind, NAME, limit).or_else(|| {
        if limit >= needed {
            return None;
        }
        Some(with_remedy(format!("{NAME}={limit}"), format!("{NAME} above delivery.timeout.ms")))
    })
}

fn out_of_range(topic: &Storage) -> Option<Setting> {
    let early =
        skew_exceeds(topic.behind, "message.timestamp.before.max.ms", topic.config.timestamp_before_max_ms);
    let late =
        skew_exceeds(topic.ahead, "message.timestamp.after.max.ms", topic.config.timestamp_after_max_ms);
    if topic.config.log_append_time {
        return None;
    }
    early.into_iter().chain(late).reduce(Setting::with_remedy_of)
}

fn exceeds_disk(topic: &Storage) -> Option<Setting> {
    let disk = topic.disk_bytes?;
    let all = topic.sizes.iter().filter_map(|(_, size)| *size).fold(0, u64::saturating_add);
    let unlimited =
        Vec::from_iter(topic.sizes.iter().filter(|(_, size)| size.is_none()).map(|(name, _)| &**name));
    let because = match unlimited.len() {
        0 if all < disk => return None,
        0 => format!("retention.bytes and segment.bytes totalling {all} bytes"),
        1..=3 => format!("no retention.bytes in effect for {}", unlimited.join(", ")),
        many => format!("no retention.bytes in effect for {many} topics"),
    };
    Some(with_remedy(because, format!("retention.bytes and segment.bytes totalling well below {disk} bytes")))
}
