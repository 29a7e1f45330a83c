//! Plans share groups: their members, their group configs, and what they need from the cluster.

use std::collections::BTreeMap;

use broker::config::{ConfigDef, check_configs};
use broker::group::OFFSETS_TOPIC;
use broker::share::SHARE_STATE_TOPIC;
use broker::time::Duration;
use scenarios::model::{ConfigMap, Distribution, Micros, OnPoison, Ppm, Scenario, ShareGroup};
use serde::{Deserialize, Serialize};

use super::application::Input;
use super::build::{known_topic, parse_configs, push_client};
use super::sample::sample_value;
use super::{HostId, HostKind, Plan, PlanError};
use crate::config::{Configs, ShareConsumerConfig};

/// The time for which a leader retries a request to a share coordinator, or a dead letter. Source: `PersisterStateManager`.
const RETRY_TIME: Duration = Duration::from_secs(30);

/// One share group of a plan.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedShareGroup {
    /// The group configs that the scenario sets.
    pub config: ConfigMap,
    /// The members.
    pub members: Vec<PlannedShareMember>,
}

/// One member of a share group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannedShareMember {
    /// The host that runs the member.
    pub host: HostId,
    /// The subscribed topics.
    pub topics: Vec<String>,
    /// What its application does with records.
    pub work: ShareWork,
    /// Consumer configs.
    pub config: Configs<ShareConsumerConfig>,
}

/// The number of a producer, and the index of one of its records.
type RecordNumber = (u32, u64);

/// What the application of a share group's member does with records. The fields are keys of `[[share_group]]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShareWork {
    /// The time for each poll, in microseconds.
    pub processing: Option<Distribution>,
    /// The additional time for each record.
    pub per_record: Micros,
    /// The probability that a delivery is released.
    pub releases: Ppm,
    /// The probability that a delivery is rejected.
    pub rejects: Ppm,
    /// The poison record, and the reaction to it.
    pub poison: Option<(RecordNumber, OnPoison)>,
    /// The slow record, its time, and whether only its first delivery is slow.
    pub slow_record: Option<(RecordNumber, Micros, bool)>,
    /// The time between two renewals of the locks of unfinished records.
    pub renew_every: Option<Micros>,
    /// Whether the application calls `commitSync()` before it polls.
    pub commit_sync: bool,
}

impl PlannedShareMember {
    /// Returns the longest usual time for the records of one poll, in microseconds.
    pub fn max_processing_us(&self) -> u64 {
        let ShareWork { processing, per_record, slow_record, .. } = &self.work;
        let of_records = per_record.0.saturating_mul(self.config.typed().consumer.max_poll_records.into());
        let of_poll = processing.as_ref().map_or(0, |time| super::usual_range(time).1);
        of_poll.saturating_add(of_records).saturating_add(slow_record.map_or(0, |(_, time, _)| time.0))
    }
}

impl PlannedShareGroup {
    /// Returns whether any member subscribes to a topic.
    pub fn subscribes_to(&self, topic: &str) -> bool {
        self.members.iter().flat_map(|member| &member.topics).any(|subscribed| subscribed == topic)
    }

    /// Returns `share.auto.offset.reset`.
    pub fn reset_policy(&self) -> &str {
        self.config.get("share.auto.offset.reset").map_or("latest", String::as_str)
    }

    /// Returns whether `share.isolation.level` is `read_committed`.
    pub fn is_read_committed(&self) -> bool {
        self.config.get("share.isolation.level").is_some_and(|level| level == "read_committed")
    }

    /// Returns `errors.deadletterqueue.topic.name`, if it is set.
    pub fn dead_letter_topic(&self) -> Option<&str> {
        self.config
            .get("errors.deadletterqueue.topic.name")
            .map(String::as_str)
            .filter(|name| !name.is_empty())
    }

    /// Returns `errors.deadletterqueue.copy.record.enable`.
    pub fn copies_dead_letters(&self) -> bool {
        self.value("errors.deadletterqueue.copy.record.enable", false)
    }

    /// Returns a group config that is a number or a flag, or else the broker's default.
    pub fn value<T: std::str::FromStr>(&self, name: &str, default: T) -> T {
        self.config.get(name).and_then(|text| text.trim().to_lowercase().parse().ok()).unwrap_or(default)
    }

    /// Returns a group config in milliseconds, or else the broker's default.
    pub fn duration(&self, name: &str, default: Duration) -> Duration {
        self.config.get(name).and_then(|ms| ms.parse().ok()).map_or(default, Duration::from_millis)
    }
}

fn work(table: &ShareGroup, plan: &Plan) -> Result<ShareWork, PlanError> {
    // `add_share_groups` reads the members and their configs, and `add_standby_clients` `standby`.
    let ShareGroup {
        id: group,
        name: _,
        standby: _,
        members: _,
        topics,
        processing,
        processing_per_record,
        releases,
        rejects,
        poison,
        slow_record,
        renew_every,
        commit_sync,
        config: _,
        span: _,
    } = table;
    let input = Input { group, topics, producers: &plan.producers };
    let id = |key, at| input.record(key, at);
    Ok(ShareWork {
        processing: processing.clone(),
        per_record: processing_per_record.unwrap_or_default(),
        releases: *releases,
        rejects: *rejects,
        poison: poison
            .as_ref()
            .map(|poison| Ok((id("poison", poison.at)?, poison.on_failure)))
            .transpose()?,
        slow_record: slow_record
            .as_ref()
            .map(|slow| Ok((id("slow_record", slow.at)?, slow.takes, slow.once)))
            .transpose()?,
        renew_every: *renew_every,
        commit_sync: *commit_sync,
    })
}

impl Plan {
    /// Returns every member of a share group, with its group's id.
    pub fn share_members(&self) -> impl Iterator<Item = (&String, &PlannedShareMember)> {
        self.share_groups.iter().flat_map(|(id, group)| group.members.iter().map(move |member| (id, member)))
    }

    /// Returns whether the dead letters of some share group copy the records of a topic.
    pub fn has_copying_dead_letters(&self, topic: &str) -> bool {
        self.share_groups.values().any(|group| group.copies_dead_letters() && group.subscribes_to(topic))
    }

    /// Returns the group configs that are set before the topics are created, by group id.
    pub fn group_configs(&self) -> BTreeMap<String, ConfigMap> {
        let configured = self.share_groups.iter().filter(|(_, group)| !group.config.is_empty());
        configured.map(|(id, group)| (id.clone(), group.config.clone())).collect()
    }

    /// Adds the share groups of a scenario, and the time that they may need to recover.
    pub(super) fn add_share_groups(
        &mut self,
        scenario: &Scenario,
        tables: &[ShareGroup],
    ) -> Result<(), PlanError> {
        for table in tables {
            table.topics.iter().try_for_each(|topic| known_topic(scenario, &table.id, topic))?;
            let (of_group, of_client): (ConfigMap, ConfigMap) =
                table.config.clone().into_iter().partition(|(name, _)| ShareGroup::is_group_config(name));
            let work = work(table, self)?;
            let config = parse_configs(&table.id, of_client)?;
            let name = table.name();
            let group = self.share_groups.entry(table.id.clone()).or_default();
            group.config.extend(of_group);
            for n in
                0..sample_value(&table.members, &mut self.seed.stream(&format!("plan/client/{name}/count")))
            {
                let host = push_client(&mut self.hosts, format!("{name}-{n}"));
                let topics = table.topics.clone();
                let work = work.clone();
                let config = config.clone();
                group.members.push(PlannedShareMember { host, topics, work, config });
            }
        }
        self.share_groups.retain(|_, group| !group.members.is_empty());
        for (id, group) in &self.share_groups {
            self.check_share_group(group).map_err(|reason| PlanError::Client { name: id.clone(), reason })?;
        }
        let wait_us =
            self.share_groups.values().map(|group| self.share_recovery_us(group)).max().unwrap_or(0);
        self.settle_within_us = self.settle_within_us.saturating_add(wait_us);
        self.time_limit_us = self.time_limit_us.saturating_add(wait_us.saturating_mul(4));
        Ok(())
    }

    /// Returns how long a record may wait after the last fault, in microseconds: for the session and the lock of a dead
    /// member, for retries, and for the poll of a slow one.
    fn share_recovery_us(&self, group: &PlannedShareGroup) -> u64 {
        let broker = self.first_broker_config();
        let session = group.duration("share.session.timeout.ms", broker.group_share_session_timeout);
        let lock = group.duration("share.record.lock.duration.ms", broker.group_share_lock_duration);
        let poll_us = group.members.iter().map(PlannedShareMember::max_processing_us).max().unwrap_or(0);
        ((session + lock + RETRY_TIME).as_micros() as u64).saturating_add(poll_us.saturating_mul(2))
    }

    /// Checks that the cluster accepts a group's configs and members, and can create the topics of its coordinators.
    pub(super) fn check_share_group(&self, group: &PlannedShareGroup) -> Result<(), String> {
        check_configs("group", &group.config).map_err(|error| error.to_string())?;
        group.config.iter().try_for_each(|(name, value)| self.check_bounds(name, value))?;
        if group.dead_letter_topic().is_some_and(|name| name.starts_with("__")) {
            return Err(
                "errors.deadletterqueue.topic.name cannot begin with __: choose another name".to_owned()
            );
        }
        let broker = self.first_broker_config();
        let members = group.members.len();
        let most = broker.group_share_max_size;
        if members > most as usize {
            return Err(format!(
                "the group has {members} members: raise the brokers' group.share.max.size={most}"
            ));
        }
        let factors = [
            (OFFSETS_TOPIC, broker.offsets_topic_replication_factor),
            (SHARE_STATE_TOPIC, broker.share_topic_replication_factor),
        ];
        factors.into_iter().try_for_each(|(topic, factor)| match self.excess_replicas(topic, factor) {
            None => Ok(()),
            Some(remedy) => Err(format!(
                "the members would never get an assignment, because {topic} cannot be created: {remedy}"
            )),
        })
    }

    /// Checks a group config against the controllers' `group.share.min.*` and `group.share.max.*`.
    fn check_bounds(&self, name: &str, value: &str) -> Result<(), String> {
        let (Some(rest), Ok(value)) = (name.strip_prefix("share."), value.parse::<i64>()) else {
            return Ok(());
        };
        let controller =
            self.hosts.iter().find(|host| matches!(host.kind, HostKind::Node { is_controller: true, .. }));
        for (end, beyond) in [("min", std::cmp::Ordering::Less), ("max", std::cmp::Ordering::Greater)] {
            let key = format!("group.share.{end}.{rest}");
            let given = controller.and_then(|host| host.config.get(&key)).map(String::as_str);
            let bound = given.or(ConfigDef::find("broker", &key).map(|definition| definition.default));
            if let Some(bound) =
                bound.and_then(|text| text.parse().ok()).filter(|bound| value.cmp(bound) == beyond)
            {
                return Err(format!(
                    "{name}={value} is refused with INVALID_CONFIG, because {key}={bound}: change it, or set that bound in \
                     [controller.config]"
                ));
            }
        }
        Ok(())
    }
}
