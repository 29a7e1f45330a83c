//! The settings and rules for share groups (KIP-932).

use broker::metadata::SHARE_VERSION;
use broker::share::ACCEPTS_DEAD_LETTERS;
use broker::time::Duration;
use reports::model::CauseKind::{
    Blocked, ClientSetting, DeadLetterDropped, DeliveryLimit, Retention, ShareStartReset,
};
use reports::model::FailureMode::Rebalance;
use scenarios::model::OnPoison;

use super::recovery::INTERRUPTIONS;
use super::rules::{Rule, Setting, Settings, with_remedy};
use super::settings::{Log, Writer, has_transactional_writer, short_retention};
use crate::plan::{Plan, PlannedShareGroup, PlannedShareMember, PlannedTopic};

const RENEWAL: &str = "share.renew.acknowledge.enable";

/// A share group in its plan.
pub(super) struct ShareGroup<'a> {
    pub plan: &'a Plan,
    pub group: &'a PlannedShareGroup,
}

impl Settings for ShareGroup<'_> {
    fn records(&self) -> &'static str {
        "records"
    }
}

impl ShareGroup<'_> {
    fn has_member(&self, is_wanted: impl Fn(&PlannedShareMember) -> bool) -> bool {
        self.group.members.iter().any(is_wanted)
    }

    fn reacts_to_poison(&self, reactions: &[OnPoison]) -> bool {
        self.has_member(|member| {
            member.work.poison.is_some_and(|(_, reaction)| reactions.contains(&reaction))
        })
    }

    fn delivery_limit(&self) -> i32 {
        let own = self.group.config.get("share.delivery.count.limit").and_then(|limit| limit.parse().ok());
        own.unwrap_or(self.plan.first_broker_config().group_share_delivery_limit)
    }

    fn lock_duration(&self) -> Duration {
        self.group.duration(
            "share.record.lock.duration.ms",
            self.plan.first_broker_config().group_share_lock_duration,
        )
    }

    fn dead_letter_topic(&self) -> Option<&PlannedTopic> {
        self.plan.topics.iter().find(|topic| Some(topic.name.as_str()) == self.group.dead_letter_topic())
    }

    /// Returns why the group's topic does not accept dead letters, if that is so.
    fn invalid_dead_letter_topic(&self) -> Option<Setting> {
        let (name, broker) = (self.group.dead_letter_topic()?, self.plan.first_broker_config());
        let prefix = &broker.dead_letter_prefix;
        let (because, remedy) = match self.dead_letter_topic() {
            _ if self.plan.initial_level(SHARE_VERSION) < 2 => {
                ("share.version=1".to_owned(), "share.version=2".to_owned())
            }
            _ if !name.starts_with(prefix) => {
                (format!("the topic name {name}"), format!("a name that begins with {prefix}"))
            }
            None if !broker.dead_letter_auto_create => {
                (format!("no topic {name}"), format!("creating {name}"))
            }
            Some(topic) if topic.config.get(ACCEPTS_DEAD_LETTERS).is_none_or(|accepts| accepts != "true") => {
                (format!("{ACCEPTS_DEAD_LETTERS}=false"), format!("{ACCEPTS_DEAD_LETTERS}=true"))
            }
            Some(topic) if topic.config.get("cleanup.policy").is_some_and(|all| all.contains("compact")) => {
                (format!("cleanup.policy=compact of {name}"), "cleanup.policy=delete".to_owned())
            }
            _ => return None,
        };
        Some(with_remedy(because, remedy))
    }

    /// Returns the replication of the dead-letter topic, if one broker's outage stops its writes.
    fn fragile_dead_letter_topic(&self) -> Option<Setting> {
        let topic = self.dead_letter_topic()?;
        let Log { replicas, min_isr, .. } = Log::of_topic(self.plan, topic, Writer::default());
        let because =
            format!("replication.factor={replicas} with min.insync.replicas={min_isr} of {}", topic.name);
        if replicas > min_isr {
            return None;
        }
        Some(with_remedy(because, format!("replication.factor={} for {}", min_isr + 1, topic.name)))
    }

    /// Returns the lock duration, if a member can exceed it without a renewal.
    fn short_lock(&self) -> Option<Setting> {
        let lock = self.lock_duration();
        let can_renew = self.group.config.get(RENEWAL).is_none_or(|is_enabled| is_enabled == "true");
        let unrenewed_us = |member: &PlannedShareMember| {
            let renewal_us = match member.work.renew_every {
                Some(every) if can_renew => every.0,
                _ => u64::MAX,
            };
            renewal_us.min(member.max_processing_us())
        };
        if !self.has_member(|member| u128::from(unrenewed_us(member)) >= lock.as_micros()) {
            return None;
        }
        let because = format!("a poll that can exceed share.record.lock.duration.ms={}", lock.as_millis());
        let because = if can_renew { because } else { format!("{because}, with {RENEWAL}=false") };
        Some(with_remedy(because, "a longer lock, a lower max.poll.records, or renewals"))
    }

    fn unstored_start(&self) -> Option<Setting> {
        let policy = self.group.reset_policy();
        if policy == "earliest" {
            return None;
        }

        Some(
            with_remedy(format!("share.auto.offset.reset={policy}"), "share.auto.offset.reset=earliest")
                .only("before the first acknowledgement has stored the start offset"),
        )
    }
}

/// Returns the rules that detect the settings with which a share group does not process every record.
pub(super) fn rules<'a>() -> [Rule<ShareGroup<'a>>; 11] {
    [
        Rule {
            modes: &[Rebalance],
            effect: "may be skipped",
            setting: |group| Some(group.unstored_start()?.only("before the first fetch")),
            causes: &[ShareStartReset],
            source: "KIP-932",
        },
        Rule {
            modes: &[Rebalance],
            effect: "may be deleted unread while the group is down or behind",
            setting: |ShareGroup { plan, group }| {
                group.members.iter().find_map(|member| short_retention(plan, &member.topics))
            },
            causes: &[Retention],
            source: "retention.ms",
        },
        Rule {
            modes: INTERRUPTIONS,
            effect: "may be skipped",
            setting: ShareGroup::unstored_start,
            causes: &[ShareStartReset],
            source: "recipe P38",
        },
        Rule {
            modes: &[Rebalance],
            effect: "may reach the delivery limit, because their locks expire",
            setting: ShareGroup::short_lock,
            causes: &[DeliveryLimit],
            source: "KIP-932",
        },
        Rule {
            modes: &[Rebalance],
            effect: "may reach the delivery limit unseen, because a poll that renews locks acquires and hides them",
            setting: |group| {
                let hides =
                    group.has_member(|member| member.work.renew_every.is_some() && !member.work.commit_sync);
                if !hides {
                    return None;
                }
                Some(with_remedy("RENEW without commitSync()", "commit_sync=true"))
            },
            causes: &[DeliveryLimit],
            source: "recipe P40",
        },
        Rule {
            modes: &[Rebalance],
            effect: "may reach the delivery limit together with a poison record",
            setting: |group| {
                let is_batch = group.delivery_limit() <= 2 && group.reacts_to_poison(&[OnPoison::ReleaseAll]);
                if !is_batch {
                    return None;
                }
                Some(with_remedy("share.delivery.count.limit=2", "share.delivery.count.limit=5"))
            },
            causes: &[DeliveryLimit],
            source: "recipe P39",
        },
        Rule {
            modes: &[Rebalance],
            effect: "may stay unprocessed, because each member that gets the poison record exits",
            setting: |group| {
                if !group.reacts_to_poison(&[OnPoison::Crash]) {
                    return None;
                }
                Some(with_remedy("a poison record", "poison.on_failure=reject"))
            },
            causes: &[Blocked, DeliveryLimit],
            source: "KIP-932",
        },
        Rule {
            modes: &[Rebalance],
            effect: "that keep failing are dropped at the delivery limit",
            setting: |group| {
                let releases = group.reacts_to_poison(&[OnPoison::Release, OnPoison::ReleaseAll])
                    || group.has_member(|member| member.work.releases.0 > 0);
                if !releases || group.group.dead_letter_topic().is_some() {
                    return None;
                }
                Some(with_remedy("no dead-letter topic", "errors.deadletterqueue.topic.name"))
            },
            causes: &[DeliveryLimit],
            source: "KIP-1191",
        },
        Rule {
            modes: &[Rebalance],
            effect: "that are rejected or reach the delivery limit may get no dead letter",
            setting: ShareGroup::invalid_dead_letter_topic,
            causes: &[DeadLetterDropped],
            source: "KIP-1191",
        },
        Rule {
            modes: INTERRUPTIONS,
            effect: "may lose their dead letters, which are not retried below min.insync.replicas",
            setting: ShareGroup::fragile_dead_letter_topic,
            causes: &[DeadLetterDropped],
            source: "recipe P41",
        },
        Rule {
            modes: &[Rebalance],
            effect: "of aborted transactions are delivered",
            setting: |ShareGroup { plan, group }| {
                let mut topics = group.members.iter().flat_map(|member| &member.topics);
                if group.is_read_committed() || !topics.any(|topic| has_transactional_writer(plan, topic)) {
                    return None;
                }

                Some(with_remedy(
                    "share.isolation.level=read_uncommitted",
                    "share.isolation.level=read_committed",
                ))
            },
            causes: &[ClientSetting],
            source: "KIP-98",
        },
    ]
}
