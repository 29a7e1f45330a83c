//! Detects configs for which a coordinator refuses a member.

use broker::wire::ErrorCode;
use plan::{Plan, PlannedMember};

use super::misconfiguration::{invalid_session_timeout, invalid_transaction_timeout};
use crate::client::GroupProtocol;

/// Returns the errors with which a coordinator may refuse this member because of a config.
pub fn possible_refusals(plan: &Plan, member: &PlannedMember) -> Vec<ErrorCode> {
    use ErrorCode::*;
    let (config, broker) = (&member.config.typed().consumer, plan.first_broker_config());
    let group = plan.members.iter().filter(|other| other.group == member.group);
    let max_size = max_group_size(plan, member);
    let differs = |other: &PlannedMember| {
        let other = &other.config.typed().consumer;
        other.protocol != config.protocol || other.assignors != config.assignors
    };
    let instance = |member: &PlannedMember| {
        if member.is_static {
            Some(member.instance_id.clone().unwrap_or_else(|| plan.host_name(member.host).to_owned()))
        } else {
            None
        }
    };
    let shares_instance =
        member.is_static && group.clone().filter(|other| instance(other) == instance(member)).count() > 1;
    let is_unknown = |assignor: &String| !broker.group_consumer_assignors.contains(assignor);
    // A member that restarts has two sessions for a while.
    let may_be_full =
        max_size < i32::MAX && !plan.faults.is_empty() || group.clone().count() > max_size as usize;
    [
        (InvalidSessionTimeout, invalid_session_timeout(config, broker).is_some()),
        (InvalidTransactionTimeout, invalid_transaction_timeout(member, broker).is_some()),
        (UnsupportedAssignor, config.remote_assignor.as_ref().is_some_and(is_unknown)),
        (InconsistentGroupProtocol, group.clone().any(differs)),
        (GroupMaxSizeReached, may_be_full),
        (UnreleasedInstanceId, shares_instance),
        (FencedInstanceId, shares_instance),
    ]
    .into_iter()
    .filter(|(_, is_possible)| *is_possible)
    .map(|(error, _)| error)
    .collect()
}

/// Returns the highest number of members that the coordinator allows in this member's group.
pub fn max_group_size(plan: &Plan, member: &PlannedMember) -> i32 {
    match member.config.typed().consumer.protocol {
        GroupProtocol::Streams => plan.first_broker_config().group_streams_max_size,
        _ => plan.first_broker_config().group_consumer_max_size,
    }
}
