//! Administrative actions. The nemesis resolves their targets and submits a task to the operator's machine.
//! The outcome appears in the history, where the [`super::Director`] reads it.

use broker::collections::sort;
use broker::ids::TopicPartition;
use broker::io::Listener;
use plan::{HostId, HostKind};
use scenarios::model::{AlterTarget, ElectionKind, Operation, PartitionRef, Replicas, ResetTo, Target};

use super::injection::{Injection, InjectionOutcome};
use super::target::partitions;
use crate::client::{AdminStep, AdminTask, ConfigTarget, GroupAction};

/// An operator task: its description, its steps and the affected hosts.
struct TaskSpec {
    what: String,
    steps: Vec<AdminStep>,
    targets: Vec<HostId>,
}

/// Submits the task for an operation to the operator.
pub(super) fn operate(injection: &mut Injection<'_>, operation: &Operation) -> InjectionOutcome {
    let Some(operator) = injection.plan.operator else { return InjectionOutcome::NoEffect };
    let Some(TaskSpec { what, steps, targets }) = build_task(injection, operation) else {
        return InjectionOutcome::NoTarget;
    };
    let task = AdminTask { fault: injection.fault.to_owned(), n: injection.n, steps };
    injection.control.deliver(operator, task.to_input());
    InjectionOutcome::Applied { targets, what, undo: Vec::new(), isolated: Vec::new() }
}

/// Builds the task for an operation. Returns `None` if its target does not exist.
fn build_task(injection: &mut Injection<'_>, operation: &Operation) -> Option<TaskSpec> {
    let of_topic = |topic: &String, what: &str, steps: Vec<AdminStep>| {
        Some(TaskSpec { what: format!("{what} topic {topic}"), steps, targets: Vec::new() })
    };
    match operation {
        Operation::Elect { partition, kind } => {
            let selected = existing(injection, partition);
            let (topic, partitions) = of_one_topic(&selected);
            let is_unclean = *kind == ElectionKind::Unclean;
            let kind = if is_unclean { "unclean" } else { "preferred" };
            let steps = vec![AdminStep::Elect { topic, partitions, is_unclean, is_needed: true }];
            let targets = leaders(injection, &selected);
            if selected.is_empty() {
                None
            } else {
                Some(TaskSpec { what: format!("{kind} election of {partition}"), steps, targets })
            }
        }
        Operation::MoveLeader { partition, to } => {
            let to = *brokers(injection, to).first()?;
            let selected = existing(injection, partition);
            let steps: Vec<AdminStep> =
                selected.iter().flat_map(|partition| move_leader(injection, partition, to)).collect();
            let what = format!("move leadership of {partition} to broker {to}");
            let targets = leaders(injection, &selected);
            if steps.is_empty() { None } else { Some(TaskSpec { what, steps, targets }) }
        }
        Operation::Reassign { partition, replicas, throttle } => {
            let replicas: Vec<i32> = match replicas {
                Replicas::Listed(ids) => ids.iter().map(|id| *id as i32).collect(),
                Replicas::Target(target) => brokers(injection, target),
            };
            let selected = existing(injection, partition);
            if replicas.is_empty() || selected.is_empty() {
                return None;
            }
            let mut what = format!("reassign {partition} to replicas {replicas:?}");
            let mut steps = reassign(&selected, &replicas);
            if let Some(rate) = *throttle {
                what.push_str(&format!(" at {rate} bytes/s"));
                steps = super::throttles::throttled(steps, &selected, &replicas, rate, injection.view);
            }
            Some(TaskSpec { what, steps, targets: leaders(injection, &selected) })
        }
        Operation::DeleteTopic { topic } => {
            of_topic(topic, "delete", vec![AdminStep::DeleteTopic { topic: topic.clone() }])
        }
        Operation::RecreateTopic { topic } => {
            let steps = vec![
                AdminStep::DeleteTopic { topic: topic.clone() },
                AdminStep::CreateTopic {
                    topic: topic.clone(),
                    awaits_deletion: injection.plan.is_zookeeper_mode(),
                },
            ];
            of_topic(topic, "delete and re-create", steps)
        }
        Operation::Alter { whose, config } => {
            let (whose, of) = match whose {
                AlterTarget::Topic(topic) => (ConfigTarget::Topic(topic.clone()), format!("topic {topic}")),
                AlterTarget::Broker(id) => (ConfigTarget::Broker(Some(*id as i32)), format!("broker {id}")),
                AlterTarget::Brokers => (ConfigTarget::Broker(None), "all brokers".to_owned()),
            };
            let set: Vec<String> = config.iter().map(|(name, value)| format!("{name}={value}")).collect();
            let steps = vec![AdminStep::Alter { whose, configs: config.clone() }];
            Some(TaskSpec { what: format!("{of}: {}", set.join(", ")), steps, targets: Vec::new() })
        }
        Operation::UpdateFeature { name, level } => {
            let is_upgrade = *level > injection.view.feature_level(name);
            let steps = vec![AdminStep::UpdateFeatures { levels: vec![(name.clone(), *level)], is_upgrade }];
            Some(TaskSpec { what: format!("feature {name} to level {level}"), steps, targets: Vec::new() })
        }
        Operation::Finalize { features, to } => {
            let release = super::upgrade::finalized_release(to.as_deref(), injection.plan, injection.view);
            let levels = super::upgrade::finalized_levels(release, *features);
            let what = match &levels[..] {
                [(name, _)] => format!("finalize {name} for Kafka {release}"),
                _ => format!("finalize all features for Kafka {release}"),
            };
            Some(TaskSpec {
                what,
                steps: vec![AdminStep::UpdateFeatures { levels, is_upgrade: true }],
                targets: Vec::new(),
            })
        }
        Operation::Quota { client, rates } => {
            let what: Vec<String> = rates
                .iter()
                .map(|(key, rate)| match rate {
                    0 => format!("no {key}"),
                    rate => format!("{key}={rate}"),
                })
                .collect();
            let of = client.as_ref().map_or("each client".to_owned(), |client| format!("client {client}"));
            let steps = vec![AdminStep::Limit { client: client.clone(), rates: rates.clone() }];
            Some(TaskSpec { what: format!("{of}: {}", what.join(", ")), steps, targets: Vec::new() })
        }
        Operation::AddPartitions { topic, count } => {
            let step = AdminStep::AddPartitions { topic: topic.clone(), count: *count as i32 };
            let what = format!("increase topic {topic} to {count} partitions");
            Some(TaskSpec { what, steps: vec![step], targets: Vec::new() })
        }
        Operation::DeleteRecords { partition, before } => {
            let selected = existing(injection, partition);
            let below = |partition: &TopicPartition| AdminStep::DeleteRecords {
                topic: partition.topic.to_string(),
                partition: partition.partition,
                before: *before,
            };
            let steps: Vec<AdminStep> = selected.iter().map(below).collect();
            let what = match before {
                ..0 => format!("delete records of {partition} below the high watermark"),
                _ => format!("delete records of {partition} below offset {before}"),
            };
            if steps.is_empty() {
                None
            } else {
                Some(TaskSpec { what, steps, targets: leaders(injection, &selected) })
            }
        }
        Operation::MoveLog { partition, target, dir } => move_log(injection, partition, target, dir),
        Operation::ResetOffsets { group, partition, to } => {
            reset_offsets(injection, group, partition.as_ref(), *to)
        }
        Operation::DeleteGroup { group } => {
            let steps = vec![AdminStep::Group { group: group.clone(), action: GroupAction::Delete }];
            Some(TaskSpec { what: format!("delete group {group}"), steps, targets: Vec::new() })
        }
        Operation::Unregister { target } => {
            let step = |broker: i32, _: &Injection<'_>, _| AdminStep::Unregister { broker };
            for_each(injection, target, "unregister broker", is_broker, step)
        }
        Operation::AddVoter { target } => {
            let step = |controller: i32, injection: &Injection<'_>, host: HostId| {
                let host = injection.plan.host_name(host).to_owned();
                let port = Listener::Controller.port();
                AdminStep::AddVoter { controller, host, port }
            };
            for_each(injection, target, "add voter", is_controller, step)
        }
        Operation::RemoveVoter { target } => {
            let step = |controller: i32, _: &Injection<'_>, _| AdminStep::RemoveVoter { controller };
            for_each(injection, target, "remove voter", is_controller, step)
        }
    }
}

/// Builds the reset of a group's offsets. Returns `None` if the named partitions do not exist.
fn reset_offsets(
    injection: &Injection<'_>,
    group: &str,
    reference: Option<&PartitionRef>,
    to: ResetTo,
) -> Option<TaskSpec> {
    let partitions = reference.map(|reference| of_one_topic(&existing(injection, reference)));
    if partitions.as_ref().is_some_and(|(_, numbers)| numbers.is_empty()) {
        return None;
    }
    let of = reference.map(|reference| format!(" in {reference}")).unwrap_or_default();
    let steps =
        vec![AdminStep::Group { group: group.to_owned(), action: GroupAction::Reset { partitions, to } }];
    Some(TaskSpec {
        what: format!("reset the offsets of group {group}{of} {to}"),
        steps,
        targets: Vec::new(),
    })
}

/// Builds one log directory move for each matching replica on the target brokers.
fn move_log(
    injection: &mut Injection<'_>,
    reference: &PartitionRef,
    target: &Target,
    dir: &str,
) -> Option<TaskSpec> {
    let mut steps = Vec::new();
    let mut hosts = Vec::new();
    for (host, broker) in nodes(injection, target, is_broker) {
        for partition in existing(injection, reference) {
            if injection.view.partition(&partition)?.replicas.iter().any(|id| id.0 == broker) {
                steps.push(AdminStep::MoveLog {
                    broker,
                    topic: partition.topic.to_string(),
                    partition: partition.partition,
                    dir: dir.to_owned(),
                });
                hosts.push(host);
            }
        }
    }
    hosts.dedup();
    let what = format!("{reference} moves to {dir} of {}", injection.names(&hosts));
    if steps.is_empty() {
        return None;
    }
    Some(TaskSpec { what, steps, targets: Vec::new() })
}

/// Builds one step for each node of one kind among the target's hosts.
fn for_each(
    injection: &mut Injection<'_>,
    target: &Target,
    what: &str,
    has_role: fn(&HostKind) -> bool,
    step: impl Fn(i32, &Injection<'_>, HostId) -> AdminStep,
) -> Option<TaskSpec> {
    let members = nodes(injection, target, has_role);
    let steps: Vec<AdminStep> = members.iter().map(|(host, id)| step(*id, injection, *host)).collect();
    let ids: Vec<String> = members.iter().map(|(_, id)| id.to_string()).collect();
    let targets = members.iter().map(|(host, _)| *host).collect();
    if steps.is_empty() {
        return None;
    }
    Some(TaskSpec { what: format!("{what} {}", ids.join(", ")), steps, targets })
}

/// Builds the steps that make a broker the preferred replica and elect it. A broker without a replica
/// replaces the preferred leader.
fn move_leader(injection: &Injection<'_>, partition: &TopicPartition, to: i32) -> Vec<AdminStep> {
    let Some(state) = injection.view.partition(partition) else { return Vec::new() };
    let replicas: Vec<i32> = state.replicas.iter().map(|id| id.0).collect();
    let others: Vec<i32> = if replicas.contains(&to) {
        replicas.iter().copied().filter(|id| *id != to).collect()
    } else {
        replicas.iter().copied().skip(1).collect()
    };
    let wanted: Vec<i32> = std::iter::once(to).chain(others).collect();
    let selected = std::slice::from_ref(partition);
    let mut steps = if replicas == wanted { Vec::new() } else { reassign(selected, &wanted) };
    let (topic, partitions) = of_one_topic(selected);
    steps.push(AdminStep::Elect { topic, partitions, is_unclean: false, is_needed: false });
    steps
}

/// Builds the steps that reassign these partitions of one topic and wait for completion.
fn reassign(selected: &[TopicPartition], replicas: &[i32]) -> Vec<AdminStep> {
    let (topic, partitions) = of_one_topic(selected);
    let replicas = replicas.to_vec();
    vec![
        AdminStep::Reassign {
            topic: topic.clone(),
            partitions: partitions.clone(),
            replicas: replicas.clone(),
        },
        AdminStep::AwaitReplicas { topic, partitions, replicas, in_sync: Vec::new() },
    ]
}

/// Splits partitions, which must all be of one topic, into the topic name and partition numbers.
fn of_one_topic(selected: &[TopicPartition]) -> (String, Vec<i32>) {
    let topic = selected.first().map_or_else(String::new, |partition| partition.topic.to_string());
    (topic, selected.iter().map(|partition| partition.partition).collect())
}

/// Returns the referenced partitions that exist.
fn existing(injection: &Injection<'_>, reference: &PartitionRef) -> Vec<TopicPartition> {
    let mut selected = partitions(reference, injection.view);
    selected.retain(|partition| injection.view.partition(partition).is_some());
    selected
}

/// Returns the hosts that lead these partitions, so that leadership changes there are attributed to the
/// operator.
fn leaders(injection: &Injection<'_>, selected: &[TopicPartition]) -> Vec<HostId> {
    let states = selected.iter().filter_map(|partition| injection.view.partition(partition));
    let mut hosts: Vec<HostId> = states.filter_map(|state| injection.view.host_of(state.leader?)).collect();
    sort(&mut hosts);
    hosts.dedup();
    hosts
}

/// Returns the ids of the brokers among a target's hosts.
fn brokers(injection: &mut Injection<'_>, target: &Target) -> Vec<i32> {
    nodes(injection, target, is_broker).into_iter().map(|(_, id)| id).collect()
}

fn is_broker(kind: &HostKind) -> bool {
    matches!(kind, HostKind::Node { is_broker: true, .. })
}

fn is_controller(kind: &HostKind) -> bool {
    matches!(kind, HostKind::Node { is_controller: true, .. })
}

/// Returns the nodes of one kind among a target's hosts, with their ids.
fn nodes(
    injection: &mut Injection<'_>,
    target: &Target,
    has_role: fn(&HostKind) -> bool,
) -> Vec<(HostId, i32)> {
    let members = injection.resolve(target);
    let id = |host: HostId| match &injection.plan.hosts.get(host.0 as usize)?.kind {
        kind @ HostKind::Node { node_id, .. } if has_role(kind) => Some((host, node_id.0)),
        _ => None,
    };
    members.into_iter().filter_map(id).collect()
}
