//! The description of each condition of a stall.

use broker::time::Duration;
use checks::causes::blocked::quotas::{CONSUMER_RATE, describe_quota};
use plan::HostId;
use plan::SlowPoll;
use plan::history::STAYS_PAUSED;
use reports::model::WaitReason;
use scenarios::model::Heartbeats;
use state::{GroupSpec, Model};

use super::condition::Condition;
use super::reader::Reader;

/// A wait of a reader for the records of a topic.
pub(super) struct Subject<'a> {
    pub reader: &'a Reader,
    pub topic: &'a str,
    /// The length of the wait.
    pub time: Duration,
    pub model: &'a Model,
}

impl Subject<'_> {
    /// Returns the text of a condition of the wait.
    pub fn text(&self, condition: &Condition) -> String {
        use WaitReason::*;
        let (model, config, label) = (self.model, self.model.config(), condition.reason.label());
        let name = condition.host.map(|host| model.name(host)).unwrap_or_default();
        let fenced = if model.cluster().is_zookeeper_mode() { "had lost its session" } else { "was fenced" };
        let expired = if self.reader.has_session_expired(model) { self.spec().map(session) } else { None };
        let metadata_age = config.names.name("metadata.max.age.ms");
        match (condition.reason, &condition.text) {
            (OwnerIsolated, Some(fault)) => {
                let until = expired.map(|session| format!(", until {session} removed it from the group,"));
                format!("{name} got no records{} during the fault: {fault}", until.unwrap_or_default())
            }
            (_, Some(text)) => text.clone(),
            _ if let Some(log) = condition.log => {
                format!("it waited for {}, which was unavailable", model.log(log).id.partition)
            }
            (Paused, _) => format!("{name} was paused, and no other consumer was running"),
            (OwnerDown | OwnerPaused, _) => self.absent_owner(&name, condition.reason == OwnerPaused),
            (Reserved, _) => {
                let until = expired.map(|session| format!(": {session}")).unwrap_or_default();
                format!("the partition was kept for the static member {name}, which was down{until}")
            }
            (OffsetsNotReplicated, _) => format!(
                "{label}: replica.lag.time.max.ms={}",
                config.broker().replica_lag_time_max.as_millis()
            ),
            (StaleCoordinator, _) => {
                format!("its commits went to {name}, which {fenced} and still acted as the coordinator")
            }
            (StaleLeader, _) => {
                format!("it kept fetching from {name}, which {fenced} and still acted as the leader")
            }
            (AwaitedMember, _) => {
                format!("a rebalance waited for {name}, which was still processing records")
            }
            (Undiscovered, _) if let Some(spec) = self.spec() => {
                format!("{label}: {metadata_age}={}", spec.partition_discovery_time.as_millis())
            }
            (Locked, _) => format!("{name} still had the task's state directory locked"),
            (LeftPaused, _) => STAYS_PAUSED.0.to_owned(),
            (Processing, _) => self.processing(),
            (OpenTransaction, _) => {
                let producer = config.producers.iter().find(|producer| Some(producer.host) == condition.host);
                config.describe_open_transaction(producer, self.time)
            }
            (NoTransactionCoordinator, _) => {
                "an open transaction whose coordinator was unavailable".to_owned()
            }
            (LaggingFollower, _) => self.lagging_follower(&name, metadata_age),
            (Throttled, _) if let Some(host) = condition.host => self.quota(host),
            _ => label.to_owned(),
        }
    }

    /// Describes why the reader is this far behind, with its capacity if that is too low.
    pub fn delay(&self, condition: &Condition) -> String {
        let overload = self.reader.overload(self.model);
        // More members do not help against a hot partition.
        match overload {
            Some(overload) if describe_skew(self.topic, self.model).is_none() => {
                format!("{}; {overload}", self.text(condition))
            }
            _ => self.text(condition),
        }
    }

    fn spec(&self) -> Option<&GroupSpec> {
        self.reader.spec(self.model)
    }

    fn absent_owner(&self, name: &str, is_paused: bool) -> String {
        let state = match self.spec() {
            _ if is_paused => "was paused and still assigned the partition",
            Some(spec) if spec.is_static && spec.stream_commit_interval.is_some() => {
                "stopped and kept its tasks as a static member"
            }
            _ => "stopped and was still assigned the partition",
        };
        // A session is counted from the last heartbeat, which precedes the wait.
        match self.spec().filter(|spec| self.time + spec.session_timeout.1 / 8 >= spec.session_timeout.1) {
            Some(spec) => format!("{name} {state}: {}", session(spec)),
            None => format!("{name} {state}"),
        }
    }

    fn processing(&self) -> String {
        if self.reader.planned.is_transactional {
            return "its transaction had not committed".to_owned();
        }
        let eviction = self.spec().and_then(|spec| describe_eviction(spec, self.time));
        let idle = self
            .reader
            .idle_members(self.model)
            .map(|(idle, members)| format!("; {idle} of {members} members had no partition"));
        let detail = eviction.or_else(|| describe_skew(self.topic, self.model)).or(idle);
        format!("{}{}", WaitReason::Processing.label(), detail.unwrap_or_default())
    }

    fn lagging_follower(&self, name: &str, metadata_age: &str) -> String {
        let lags = format!("its preferred read replica, {name}, had fallen behind");
        let mut own = self
            .model
            .config()
            .plan
            .consumer_configs()
            .filter(|(host, _)| self.reader.planned.hosts.contains(host));
        match own.find_map(|(_, config)| config.fixed_replica_lease()) {
            Some(lease) => format!("{lags}, and librdkafka keeps it for {} s", lease.as_secs()),
            None => format!("{lags} and is kept for {metadata_age}"),
        }
    }

    fn quota(&self, host: HostId) -> String {
        let config = self.model.config();
        let rates = config.quotas_of(host).filter(|(name, rate)| *name == CONSUMER_RATE && **rate > 0);
        let clients = config.consumers_sharing_quota(host).len();
        let value = rates.min().map(|(name, rate)| format!(": {}", describe_quota(name, *rate, clients)));
        format!("the consumer was throttled by its quota{}", value.unwrap_or_default())
    }
}

/// Formats a group's session timeout as `name=value`.
pub(super) fn session(spec: &GroupSpec) -> String {
    format!("{}={}", spec.session_timeout.0, spec.session_timeout.1.as_millis())
}

/// Describes the poll interval of a member whose poll can exceed it, if processing has lasted that long.
fn describe_eviction(spec: &GroupSpec, time: Duration) -> Option<String> {
    let leaves = |slow: &&SlowPoll| spec.behaviour(slow.host).heartbeats == Heartbeats::UntilPollInterval;
    let slow = spec.processing.slow_polls.iter().filter(leaves).find(|slow| {
        (slow.limit - slow.limit / 10..=slow.limit * 2).contains(&time) || !slow.repeats && time >= slow.limit
    })?;
    let session = if slow.awaits_session {
        Some(format!(", and in librdkafka then for {}", session(spec)))
    } else {
        None
    };
    Some(format!(
        "; a member that does not poll keeps its partitions for max.poll.interval.ms={}{}",
        slow.limit.as_millis(),
        session.unwrap_or_default()
    ))
}

/// Describes a hot partition: one with at least three times the average number of records of the others.
fn describe_skew(topic: &str, model: &Model) -> Option<String> {
    /// With fewer records, the difference may be chance.
    const MIN_RECORDS: i64 = 100;
    // Records without a key go to one partition only until a batch is full (KIP-794).
    model.config().producers.iter().find(|producer| producer.topic == topic && producer.partitions_by_key)?;
    let logs = || model.logs_of(topic).filter(|log| !log.is_deleted);
    let hot = logs().max_by_key(|log| log.committed.end())?;
    let (most, total) = (hot.committed.end(), logs().map(|log| log.committed.end()).sum::<i64>());
    let others = logs().count() as i64 - 1;
    if others <= 0 || most < MIN_RECORDS || most * others < 3 * (total - most) {
        return None;
    }
    let (partition, share) = (&hot.id.partition, most * 100 / total);
    Some(format!("; {partition} has {share}% of them, and only one member can read it"))
}
