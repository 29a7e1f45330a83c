//! The rules for settings that keep a broker, a follower or a member from recovering after a failure.

use broker::config::ThrottleSide;
use reports::model::CauseKind::Blocked;
use reports::model::FailureMode::{
    self, BrokerCrash, BrokerPowerLoss, ClusterPowerLoss, DiskLoss, MultipleBrokerCrashes, NodeOutage,
    RackLoss, RackOutage,
};
use scenarios::model::Micros;

use super::rules::{Rule, Setting, with_remedy};
use super::settings::Log;
use crate::plan::{Plan, PlannedMember, PlannedProducer, PlannedTopic};

/// The size of a batch of one record without its value, rounded up: the headers and a short key.
const OVERHEAD_BYTES: u64 = 100;

/// The failures that make a broker unreachable for a while.
pub(super) const INTERRUPTIONS: &[FailureMode] = &[
    BrokerCrash,
    MultipleBrokerCrashes,
    BrokerPowerLoss,
    ClusterPowerLoss,
    DiskLoss,
    NodeOutage,
    RackOutage,
    RackLoss,
];

/// The rules for restart policies and replication throttles.
pub(super) const LOGS: &[Rule<Log>] = &[
    Rule {
        modes: &[BrokerCrash, MultipleBrokerCrashes, BrokerPowerLoss, ClusterPowerLoss],
        effect: "may stay under-replicated or offline, because a crashed broker never returns",
        setting: |log| log.failing_restart.clone(),
        causes: &[Blocked],
        source: "deployments/probe-kills-recovering-broker",
    },
    Rule {
        modes: INTERRUPTIONS,
        effect: "may stay under-replicated, because a follower that leaves the ISR never catches up",
        setting: |log| if log.replicas > 1 { log.low_throttle.clone() } else { None },
        causes: &[Blocked],
        source: "KIP-73",
    },
];

/// Returns the setting that keeps a crashed broker down: no restart, or a probe that ends its log recovery.
pub(super) fn failing_restart(plan: &Plan) -> Option<Setting> {
    let policies = Vec::from_iter(plan.brokers().into_iter().filter_map(|host| plan.restart_policy(host)));
    if policies.iter().any(|policy| !policy.restart) {
        return Some(with_remedy("restart=false", "restart=true"));
    }
    let probed = policies.iter().filter(|policy| policy.probe.is_some());
    let allowed = probed.map(|policy| policy.startup_limit().0 / 1_000_000).min()?;
    let broker = plan.first_broker_config();
    let threads =
        broker.effective_log_dirs().len() as u64 * u64::from(broker.recovery_threads.unsigned_abs());
    let recovery = (plan.data.unflushed / threads.max(1)).div_ceil(plan.data.recovery_rate).max(1);
    // The broker cannot register until its previous session has expired.
    let delay = recovery * 2 + plan.broker_session_timeout().as_secs();
    if allowed > recovery {
        return None;
    }
    let because = format!("a liveness probe that allows {allowed}s for a start of {recovery}s");
    Some(with_remedy(because, format!("probe.initial_delay={delay}s")))
}

/// Returns the liveness probe of a member if it can end the processing of a record, or the restoration of a task.
pub(super) fn short_probe(plan: &Plan, member: &PlannedMember) -> Option<Setting> {
    let policy = plan.restart_policy(member.host)?;
    let probe = policy.probe.as_ref()?;
    let (allowed, work) =
        (probe.period.saturating_mul(probe.failure_threshold.into()), member.processing_us(1));
    if allowed.0 <= work {
        let because = format!("a liveness probe that allows {allowed} for processing of {}", Micros(work));
        return Some(with_remedy(because, format!("probe.failure_threshold={}", work / probe.period.0 + 2)));
    }
    let restoration = plan.data.task_state.div_ceil(plan.data.restore_rate);
    let allowed = policy.startup_limit().0 / 1_000_000;
    if member.stream.is_none() || restoration <= allowed {
        return None;
    }
    let because = format!("a liveness probe that allows {allowed}s for restoring a task in {restoration}s");
    Some(with_remedy(because, "a probe that outlasts the restoration of all tasks of an instance"))
}

/// Returns the replication throttles of a topic that its regular traffic can use up. All throttled partitions
/// are assumed to share a broker, which is the worst case.
pub(super) fn low_throttle(plan: &Plan, topic: &PlannedTopic) -> Option<Setting> {
    let broker = plan.first_broker_config();
    let of_side = |side: ThrottleSide| {
        let rate = side.rate(broker)?.unsigned_abs();
        let is_throttled = |topic: &PlannedTopic| {
            topic.config.get(side.replicas_config()).is_some_and(|list| !list.is_empty())
        };
        let traffic = |topic: &PlannedTopic| match side {
            ThrottleSide::Leader => {
                write_rate(plan, &topic.name) * u64::from(topic.replication_factor.saturating_sub(1))
            }
            ThrottleSide::Follower => write_rate(plan, &topic.name),
        };
        let needed: u64 = plan.topics.iter().filter(|topic| is_throttled(topic)).map(traffic).sum();
        let name = side.rate_config();
        if is_throttled(topic) && rate <= needed {
            Some(with_remedy(format!("{name}={rate}"), format!("{name}={}", needed * 2)))
        } else {
            None
        }
    };
    ThrottleSide::ALL.into_iter().filter_map(of_side).reduce(|leader, follower| Setting {
        because: format!("{} and {}", leader.because, follower.because),
        ..leader.with_remedy_of(follower)
    })
}

/// Returns the bytes per second that are written to a topic. An application's output is assumed to be as large
/// as all input.
fn write_rate(plan: &Plan, topic: &str) -> u64 {
    let is_output = plan.members.iter().any(|member| member.writes().any(|to| to == topic));
    let rate = |producer: &PlannedProducer| {
        let value = u64::from(producer.value_bytes.min.midpoint(producer.value_bytes.max));
        ((value + OVERHEAD_BYTES) * 1_000_000).div_ceil(producer.interval_us.max(1))
    };
    plan.producers.iter().filter(|producer| is_output || producer.topic == topic).map(rate).sum()
}
