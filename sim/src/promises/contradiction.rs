//! Compares the anomalies of a run that has a single fault with the guarantees for that fault.

use broker::group::OFFSETS_TOPIC;
use broker::share::SHARE_STATE_TOPIC;
use reports::model::{Anomaly, CauseKind, FailureMode, Guarantee, GuaranteeSubject};

use super::injected::injections;
use crate::checks::{Cause, PermittedLoss};
use crate::plan::PlannedMember;
use crate::run::RunOutcome;

/// Returns a guarantee that holds for the only fault of a run, and a permitted anomaly that contradicts it.
///
/// Returns `None` if several faults have fired, or if the fault is no instance of a failure mode.
pub fn contradiction<'a>(
    outcome: &'a RunOutcome,
    guarantees: &'a [Guarantee],
) -> Option<(&'a Guarantee, &'a PermittedLoss)> {
    let [injection] = &injections(outcome)[..] else { return None };
    let mode = injection.exact_mode()?;
    for (check, loss) in outcome.losses() {
        let Some(mode) = covering_mode(mode, loss) else { continue };
        let of_mode = || guarantees.iter().filter(|guarantee| guarantee.failure_mode == mode);
        let own =
            Vec::from_iter(of_mode().filter(|guarantee| is_affected(guarantee, (check, loss), outcome)));
        let mut concerned =
            of_mode().filter(|guarantee| is_relied_on(guarantee, loss)).chain(own.iter().copied());
        if concerned.all(|guarantee| guarantee.holds && !guarantee.causes.contains(&loss.cause.kind()))
            && let Some(guarantee) = own.first()
        {
            return Some((guarantee, loss));
        }
    }
    None
}

/// Returns the failure mode whose guarantees cover an anomaly after the injected failure.
fn covering_mode(injected: FailureMode, loss: &PermittedLoss) -> Option<FailureMode> {
    match (injected, loss.anomaly, loss.cause.kind()) {
        // Such results differ from those of a batch query without any failure.
        (_, _, CauseKind::QuerySemantics) => None,
        (FailureMode::NodeOutage | FailureMode::RackOutage, ..) => Some(injected),
        // The records of a failed send were not acknowledged, so only guarantees of availability cover them.
        (_, Anomaly::Failed, _) => None,
        (FailureMode::Rebalance, Anomaly::Lost, CauseKind::Retention) => Some(FailureMode::LongOutage),
        _ => Some(injected),
    }
}

/// Returns whether an anomaly is one of a guarantee's subject. If it names no group, all that it can be about count.
fn is_affected(guarantee: &Guarantee, (check, loss): (&str, &PermittedLoss), outcome: &RunOutcome) -> bool {
    let is_of_mirror = loss.is_written_by_mirror || matches!(loss.cause, Cause::Mirror(_));
    // `exactly-once` names the input that an application has processed twice or not at all.
    let is_of_reader = loss.group.is_some()
        || matches!(loss.anomaly, Anomaly::Unread | Anomaly::Aborted)
        || check == "exactly-once";
    let topic = &*loss.partition.topic;
    match &guarantee.details.subject {
        GuaranteeSubject::Mirror { .. } => is_of_mirror,
        _ if is_of_mirror || guarantee.details.cluster != loss.cluster => false,
        GuaranteeSubject::Cluster => loss.cause.kind() == CauseKind::MetadataLost,
        GuaranteeSubject::Topic { name, .. } => name == topic && !is_of_reader,
        GuaranteeSubject::Group { id } if loss.group.is_some() => loss.group.as_ref() == Some(id),
        GuaranteeSubject::Group { id } => {
            let uses_topic = |member: &PlannedMember| {
                member.writes().any(|output| output == topic)
                    || is_of_reader && member.topics.iter().any(|input| input == topic)
            };
            let mut members = outcome.plan.clusters().flat_map(|plan| &plan.members);
            [OFFSETS_TOPIC, SHARE_STATE_TOPIC].contains(&topic)
                || members.any(|member| member.group == *id && uses_topic(member))
        }
    }
}

/// Returns whether a guarantee is about the topic or the quorum on which the affected subject relies.
fn is_relied_on(guarantee: &Guarantee, loss: &PermittedLoss) -> bool {
    match &guarantee.details.subject {
        _ if guarantee.details.cluster != loss.cluster => false,
        GuaranteeSubject::Topic { name, .. } => **name == *loss.partition.topic,
        subject => *subject == GuaranteeSubject::Cluster,
    }
}
