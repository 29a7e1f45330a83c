//! Faults that intercept selected messages: hold, drop, error, metadata lag, fence.

use broker::wire::ApiKey;
use plan::{HostId, MetadataQuorum, Plan};
use scenarios::model::{ErrorFault, MessageFilter, Target};

use super::active_faults::Undo;
use super::injection::{Injection, InjectionOutcome};
use crate::world::{EffectId, ErrorRule, Intercept, InterceptAction, NetworkPartition, TrafficClass};

/// Applies an action to the messages that match a filter.
pub(super) fn intercept(
    injection: &mut Injection<'_>,
    what: &MessageFilter,
    action: InterceptAction,
    label: &str,
) -> InjectionOutcome {
    let mut resolve = |target: &Option<Target>| target.as_ref().map(|target| injection.resolve(target));
    let from = resolve(&what.from);
    let to = resolve(&what.to);
    if from.as_ref().is_some_and(Vec::is_empty) || to.as_ref().is_some_and(Vec::is_empty) {
        return InjectionOutcome::NoTarget;
    }
    let names =
        |hosts: &Option<Vec<HostId>>| hosts.as_ref().map_or("any host".to_owned(), |h| injection.names(h));
    let which = what.nth.map_or(String::new(), |nth| format!(" no. {nth}"));
    let description = format!("{}{which} {label}: {} -> {}", what.message, names(&from), names(&to));
    let targets = from.clone().or_else(|| to.clone()).unwrap_or_default();
    let is_error = matches!(action, InterceptAction::Error(_));
    let from = if is_error { Some(without_verifiers(injection.plan, from)) } else { from };
    let rule = Intercept {
        fault: injection.fault.to_owned(),
        message: what.message.to_string(),
        api_key: what.message.key,
        is_response: what.message.is_response,
        from,
        to,
        class: is_error.then_some(TrafficClass::Client),
        nth: what.nth,
        action,
    };
    let undo = vec![Undo::Heal(injection.control.intercept(rule))];
    InjectionOutcome::Applied { targets, what: description, undo, isolated: Vec::new() }
}

/// Returns these hosts (`None`: all) except the consumers that verify the run, because an injected error could make
/// them exit.
fn without_verifiers(plan: &Plan, hosts: Option<Vec<HostId>>) -> Vec<HostId> {
    let mut hosts = hosts.unwrap_or_else(|| (0..plan.hosts.len() as u32).map(HostId).collect());
    hosts
        .retain(|host| !plan.consumers.iter().any(|consumer| consumer.is_verifier && consumer.host == *host));
    hosts
}

/// Answers the matching requests of clients with an error code.
pub(super) fn answer_with_error(injection: &mut Injection<'_>, fault: &ErrorFault) -> InjectionOutcome {
    let rule =
        ErrorRule { code: fault.code.code, client_id: fault.client_id.clone(), is_applied: fault.applied };
    let label =
        format!("{}answered with {}", if fault.applied { "applied and " } else { "" }, fault.code.name);
    intercept(injection, &fault.filter(), InterceptAction::Error(rule), &label)
}

/// Holds back the metadata updates for these brokers: the responses to their metadata fetches, or in ZooKeeper
/// mode the controller's requests. For the limits of random faults the brokers count as isolated, because they
/// miss all changes meanwhile.
pub(super) fn metadata_lag(injection: &mut Injection<'_>, target: &Target) -> InjectionOutcome {
    let controllers = injection.plan.controllers();
    let mut apis = Vec::new();
    if !controllers.is_empty() {
        apis.push(ApiKey::Fetch);
    }
    if injection.plan.is_zookeeper_mode() {
        apis.extend([ApiKey::LeaderAndIsr, ApiKey::UpdateMetadata, ApiKey::StopReplica]);
    }
    for_brokers(injection, target, "metadata withheld from", |injection, to| {
        let rule = |api: ApiKey| {
            let is_response = api == ApiKey::Fetch;
            Intercept {
                fault: injection.fault.to_owned(),
                message: format!("{api:?} {}", if is_response { "response" } else { "request" }),
                api_key: api as i16,
                is_response,
                from: is_response.then(|| controllers.clone()),
                to: Some(to.to_vec()),
                class: Some(TrafficClass::Controller),
                nth: None,
                action: InterceptAction::Hold,
            }
        };
        apis.into_iter().map(rule).map(|rule| injection.control.intercept(rule)).collect()
    })
}

/// Drops these brokers' heartbeats. Their connections stay open, and other traffic is not delayed. In ZooKeeper
/// mode any request counts as a heartbeat, so the brokers are partitioned from the servers.
pub(super) fn fence(injection: &mut Injection<'_>, target: &Target) -> InjectionOutcome {
    if injection.view.cluster.quorum() == MetadataQuorum::ZooKeeper {
        return for_brokers(injection, target, "ZooKeeper unreachable for", |injection, brokers| {
            let servers = injection.plan.zookeepers();
            let cut = |(from, to): (&[HostId], &[HostId])| NetworkPartition {
                from: from.to_vec(),
                to: to.to_vec(),
                classes: vec![TrafficClass::ZooKeeper],
            };
            let cuts = [(brokers, &servers[..]), (&servers[..], brokers)].map(cut);
            cuts.into_iter().map(|cut| injection.control.partition(cut)).collect()
        });
    }
    for_brokers(injection, target, "heartbeats dropped from", |injection, from| {
        vec![injection.control.intercept(Intercept {
            fault: injection.fault.to_owned(),
            message: "BrokerHeartbeat request".to_owned(),
            api_key: ApiKey::BrokerHeartbeat as i16,
            is_response: false,
            from: Some(from.to_vec()),
            to: None,
            class: None,
            nth: None,
            action: InterceptAction::Drop,
        })]
    })
}

/// Applies lasting effects to the brokers of a target.
fn for_brokers(
    injection: &mut Injection<'_>,
    target: &Target,
    label: &str,
    apply: impl FnOnce(&mut Injection<'_>, &[HostId]) -> Vec<EffectId>,
) -> InjectionOutcome {
    let brokers = injection.plan.brokers();
    let mut victims = injection.resolve(target);
    victims.retain(|host| brokers.contains(host));
    if victims.is_empty() {
        return InjectionOutcome::NoTarget;
    }
    if !injection.is_allowed(&victims) {
        return InjectionOutcome::Skipped;
    }
    let undo = apply(injection, &victims).into_iter().map(Undo::Heal).collect();
    let what = format!("{label} {}", injection.names(&victims));
    InjectionOutcome::Applied { targets: victims.clone(), what, undo, isolated: victims }
}
