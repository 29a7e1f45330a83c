//! The conditions of guarantees that hold. Those of risks are part of their rules.

use broker::collections::sort;
use reports::model::CauseKind::{self, Blocked, ClientSetting, SendFailed, SequenceReset};
use reports::model::FailureMode::{
    self, ClusterPowerLoss, LongOutage, MultipleBrokerCrashes, NodeOutage, ProducerRetry, RackLoss, Rebalance,
};
use reports::model::Guarantee;
use scenarios::model::OnFailure;

use super::recovery::INTERRUPTIONS;
use super::settings::{Quorum, Writer};
use super::storage::Storage;
use crate::plan::Plan;

/// Adds the conditions of the guarantees of a topic with one of its writers.
pub(super) fn add_for_topic(own: &mut [Guarantee], plan: &Plan, writer: &Writer, storage: &Storage) {
    let stopping = stopping_modes(own, plan);
    if writer.is_producer || risk(own, NodeOutage).is_some() {
        let config = &writer.config;
        let mut limit = format!("{}={}", writer.delivery_timeout_key(), config.delivery_timeout.as_millis());
        let mut causes = vec![SendFailed, SequenceReset];
        if writer.transaction_length.is_some() {
            limit += &format!(
                " or a transaction reaches transaction.timeout.ms={}",
                config.transaction_timeout.as_millis()
            );
            causes.extend([ClientSetting, Blocked]);
        }
        add(own, stopping, &format!("unless writes stop for {limit}"), &causes);
    }
    if writer.has_keys && plan.is_zookeeper_mode() {
        let condition =
            "unless a broker lists too few partitions, which reorders keys (a defect of Kafka 3.9)";
        add(own, INTERRUPTIONS, condition, &[CauseKind::PartialMetadata]);
    }
    add(own, &[LongOutage], &format!("unless the lag exceeds {}", storage.downtime_limit()), &[]);
    add_consequences(own, &[ProducerRetry, LongOutage]);
}

/// Adds the conditions of the guarantees of a group.
pub(super) fn add_for_group(own: &mut [Guarantee], plan: &Plan, id: &str) {
    let members = Vec::from_iter(plan.members.iter().filter(|member| member.group == id));
    let mut poisons = members.iter().filter_map(|member| member.processing.as_ref()?.poison);
    if poisons.any(|(.., reaction)| reaction == OnFailure::Skip) {
        add(own, &FailureMode::ALL, "except for the poison record, which is skipped", &[Blocked]);
    }
    let policy = members.iter().find_map(|member| member.config.typed().consumer.skipping_reset_policy());
    if let Some(policy) = policy
        && plan.groups_with_offsets.iter().any(|group| group == id)
    {
        add(
            own,
            &FailureMode::ALL,
            &format!("while every partition has a valid committed offset ({policy})"),
            &[ClientSetting],
        );
    }
    for topic in plan
        .topics
        .iter()
        .filter(|topic| members.iter().any(|member| member.writes().any(|name| *name == topic.name)))
    {
        if topic.replication_factor as i32 <= plan.topic_config(topic).min_insync_replicas {
            add(
                own,
                INTERRUPTIONS,
                &format!("unless it takes {} out of service", topic.name),
                &[SendFailed, Blocked],
            );
            break;
        }
    }
    if members.iter().any(|member| member.stream.is_some()) {
        let stopping = stopping_modes(own, plan);
        add(
            own,
            stopping,
            "unless a timeout ends a stream thread while its topics are unavailable",
            &[Blocked],
        );
    }
    add_consequences(own, &[Rebalance]);
}

/// Adds the conditions of the guarantees of a mirror flow.
pub(super) fn add_for_flow(own: &mut [Guarantee]) {
    add(own, &FailureMode::ALL, "unless the lag exceeds the source's retention", &[CauseKind::MirrorGap]);
}

/// Adds the conditions of the guarantees of the metadata quorum.
pub(super) fn add_for_quorum(own: &mut [Guarantee], plan: &Plan) {
    if plan.is_zookeeper_mode() {
        let condition = "unless the controller is disconnected during a write (a defect of Kafka 3.9)";
        add(own, &FailureMode::ALL, condition, &[CauseKind::ResentWrite]);
    }
}

/// Returns the failure modes that can stop a subject's clients for as long as they last.
fn stopping_modes(own: &[Guarantee], plan: &Plan) -> &'static [FailureMode] {
    if risk(own, NodeOutage).is_some() || Quorum::of(plan).voters < 3 {
        return INTERRUPTIONS;
    }
    &[MultipleBrokerCrashes, ClusterPowerLoss, RackLoss]
}

/// Excepts the subject's risks under these failure modes, which other failures can bring about.
fn add_consequences(own: &mut [Guarantee], consequences: &[FailureMode]) {
    let risks = Vec::from_iter(consequences.iter().filter_map(|mode| risk(own, *mode)));
    let causes = Vec::from_iter(risks.iter().flat_map(|risk| risk.causes.clone()));
    if let Some(names) = super::join_distinct(risks.iter().map(|risk| risk.failure_mode), " and of ") {
        add(own, &FailureMode::ALL, &format!("except for the risks of {names}"), &causes);
    }
}

fn risk(own: &[Guarantee], mode: FailureMode) -> Option<&Guarantee> {
    own.iter().find(|guarantee| guarantee.failure_mode == mode && !guarantee.holds)
}

/// Adds a condition, and the causes that it excepts, to the guarantees that hold for these failure modes.
fn add(own: &mut [Guarantee], modes: &[FailureMode], condition: &str, causes: &[CauseKind]) {
    for guarantee in
        own.iter_mut().filter(|guarantee| guarantee.holds && modes.contains(&guarantee.failure_mode))
    {
        guarantee.condition =
            super::join_distinct(guarantee.condition.as_deref().into_iter().chain([condition]), ", and ");
        guarantee.causes.extend(causes);
        sort(&mut guarantee.causes);
        guarantee.causes.dedup();
    }
}
