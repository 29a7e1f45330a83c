//! Labels the work that is left at the end of a run with the reason of its wait, where no cause has done so.

use checks::causes::stalls::StallCause;
use checks::causes::unknown::{Stalled, Unknown};
use checks::{Cause, CheckResults, Harm, Measurements};
use reports::model::{Anomaly, CauseKind, WaitReason};
use state::Model;

/// Replaces the cause `unknown` of each stall whose wait reason was measured. A fault that has been healed is no label,
/// and neither is the wait of a group that violates `groups-read`: nothing in the run accounts for it.
pub(crate) fn label(CheckResults { findings, measurements, .. }: &mut CheckResults, model: &Model) {
    let violations =
        findings.iter().filter(|finding| finding.check == "groups-read").flat_map(|found| &found.violations);
    let stuck: Vec<Stalled> =
        violations.filter_map(|violation| violation.group.clone().map(Stalled::Group)).collect();
    let is_stuck = |loss: &Harm| matches!(&loss.cause, Cause::Unknown(Unknown { stalled: Some(who), .. }) if stuck.contains(who));
    for finding in findings.iter_mut().filter(|finding| finding.causes.contains(&CauseKind::Unknown)) {
        for loss in finding.harms.iter_mut().filter(|loss| !is_stuck(loss)) {
            if let Some((wait, reason)) = wait_of(loss, measurements, model)
                && (wait != WaitReason::Fault || model.has_active_fault())
            {
                loss.cause = StallCause::Wait(wait, reason.clone()).into();
                loss.reason = reason;
                finding.causes.insert(CauseKind::Blocked);
            }
        }
        if finding.harms.iter().all(|loss| loss.cause.kind() != CauseKind::Unknown) {
            finding.causes.remove(&CauseKind::Unknown);
        }
    }
}

fn wait_of(loss: &Harm, measured: &Measurements, model: &Model) -> Option<(WaitReason, String)> {
    let Cause::Unknown(Unknown { stalled: Some(stalled), .. }) = &loss.cause else { return None };
    let partition = loss.subject.partition();
    match stalled {
        Stalled::Group(id) => {
            let of_share_group = measured.share_groups.get(id).map(|group| &group.stalls);
            let stalls = of_share_group.or(measured.groups.get(id).map(|group| &group.stalls));
            let open =
                stalls.into_iter().flatten().filter(|stall| !stall.is_resolved && stall.wait.is_some());
            let Some(stall) =
                open.max_by_key(|stall| (Some(&stall.partition) == partition, stall.duration_us()))
            else {
                let is_down =
                    model.config().groups.get(id)?.members.iter().all(|member| model.is_retired(*member));
                return is_down.then(|| (WaitReason::NotRunning, WaitReason::NotRunning.label().to_owned()));
            };
            stall.wait.zip(stall.reason.clone())
        }
        Stalled::Client if loss.anomaly == Anomaly::Unread => {
            let consumers = model.config().plan.consumers.iter();
            let mut readers = consumers.filter(|consumer| Some(&*consumer.topic) == loss.subject.topic());
            if readers.any(|consumer| !consumer.is_verifier && model.is_retired(consumer.host)) {
                return Some((WaitReason::NotRunning, WaitReason::NotRunning.label().to_owned()));
            }
            let reads = measured.availability.get(partition?)?;
            reads.unreadable_wait.zip(reads.unreadable_reason.clone())
        }
        Stalled::Client => {
            let topic = loss.subject.topic()?;
            let of_topic = measured.availability.iter().filter(|(partition, _)| partition.topic() == topic);
            let window = of_topic
                .flat_map(|(_, availability)| &availability.windows)
                .max_by_key(|window| window.to_us)?;
            Some((window.cause?, window.reason.clone()))
        }
    }
}
