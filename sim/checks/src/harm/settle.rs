//! Settles the harm at the end of a run: each harmed record is listed once, and counts as lost only if the ledger has
//! lost it.

use broker::collections::VecMap;
use reports::model::{Anomaly, CauseKind, EffectKind, HarmSubject, PartitionName};
use state::Model;
use state::ledger::Losses;
use state::ranges::RangeSet;

use super::{Harm, LostPart};
use crate::causes::mirror::MirrorCause;
use crate::{Cause, Finding};

/// The checks that count records lost by producers. With `acks=0` they know no offsets.
const PRODUCER_LOSS_CHECKS: [&str; 2] = ["acked-writes-durable", "writes-succeed"];
/// The check that counts the records of aborted transactions.
const ABORT_CHECK: &str = "transactions-commit";

/// The lost records of each cluster, with its name. The first cluster has none.
pub type ClusterLosses<'a> = Vec<(Option<&'a str>, Losses)>;

/// Returns the harm that the checks have found, without repetitions.
pub fn listed(findings: &[Finding]) -> Vec<&Harm> {
    let all: Vec<&Harm> = findings.iter().flat_map(|finding| &finding.harms).collect();
    let is_alike =
        |left: &Harm, right: &Harm| (left.anomaly, &left.subject) == (right.anomaly, &right.subject);
    // The records that a new leader lacks are the same ones that producers lost, even if the two checks
    // name different causes.
    let is_missed = |lacked: &Harm| {
        all.iter().any(|harm| {
            let (from, to) = harm.offsets;
            let overlaps = from < 0 || (from <= lacked.offsets.1 && lacked.offsets.0 <= to);
            PRODUCER_LOSS_CHECKS.contains(&harm.check) && is_alike(harm, lacked) && overlaps
        })
    };
    let mut listed: Vec<&Harm> = Vec::new();
    for harm in all.iter().filter(|harm| harm.check != "leader-complete" || !is_missed(harm)) {
        // Several checks may report the loss of the same records.
        let is_known = |known: &&Harm| {
            is_alike(known, harm)
                && (known.offsets, known.effect, &known.reason) == (harm.offsets, harm.effect, &harm.reason)
        };
        if !listed.iter().any(is_known) {
            listed.push(harm);
        }
    }
    listed
}

/// Returns the harm that the checks have found, without repetitions. A loss keeps no more exact `effect` only if the
/// report's figures count it as lost. `losses` is `None` if the ledger lacks records, and so cannot decide that.
pub fn settle(findings: &[Finding], losses: Option<ClusterLosses<'_>>) -> Vec<Harm> {
    let mut harms: Vec<Harm> = listed(findings).into_iter().cloned().collect();
    for harm in harms.iter_mut().filter(|harm| harm.anomaly == Anomaly::Lost && !harm.counts_records()) {
        let is_of_group = matches!(harm.subject, HarmSubject::Group(_));
        harm.effect.get_or_insert(if is_of_group {
            EffectKind::OffsetsLost
        } else {
            EffectKind::InternalStateLost
        });
    }
    match losses {
        Some(losses) => split_losses(harms, losses),
        None => harms,
    }
}

/// Splits each loss into the records that the ledger has lost, and those that exist at the end of the run.
///
/// A check reports a loss when a leader lacks records. They may come back with another leader or through a retry, or still
/// be on the source of a flow.
fn split_losses(harms: Vec<Harm>, losses: ClusterLosses<'_>) -> Vec<Harm> {
    let counts = count_lost(&harms, losses);
    let mut settled = Vec::new();
    for (harm, lost) in harms.into_iter().zip(counts) {
        if !is_in_ledger(&harm) {
            settled.push(harm);
            continue;
        }
        if lost > 0 {
            settled.push(Harm { effect: None, records: lost, ..harm.clone() });
        }
        if lost < harm.records {
            settled.push(Harm { effect: Some(effect_if_found(&harm)), records: harm.records - lost, ..harm });
        }
    }
    settled
}

/// Returns the number of lost records of each harm. A lost record belongs to the last harm that names it, or else to the
/// last one that has its offset. If there is none, its loss has violated an invariant.
fn count_lost(harms: &[Harm], mut losses: ClusterLosses<'_>) -> Vec<u64> {
    let mut counts = vec![0; harms.len()];
    for has_ids in [true, false] {
        for (harm, lost) in harms.iter().zip(&mut counts).rev().filter(|(harm, _)| is_in_ledger(harm)) {
            let cluster = harm.subject.partition().and_then(PartitionName::cluster);
            let Some((_, losses)) = losses.iter_mut().find(|(name, _)| *name == cluster) else { continue };
            for part in harm.lost_parts.iter().filter(|part| part.ids.is_empty() != has_ids) {
                *lost += claim(harm, part, losses);
            }
        }
    }
    counts
}

/// Returns whether the ledger decides if the records of a harm are lost.
fn is_in_ledger(harm: &Harm) -> bool {
    harm.anomaly == Anomaly::Lost
        && matches!(harm.effect, None | Some(EffectKind::NotMirrored))
        && harm.counts_records()
        && harm.records > 0
}

/// Claims the lost records of a part, and returns their number.
fn claim(harm: &Harm, part: &LostPart, losses: &mut Losses) -> u64 {
    let Some(topic) = harm.subject.topic() else { return 0 };
    match &part.place {
        Some((log, offsets)) if part.ids.is_empty() => {
            losses.claim(topic, &losses.ids_at(*log, offsets), part.count)
        }
        _ => losses.claim(topic, &part.ids, part.count),
    }
}

/// Returns what a reported loss is if its records exist at the end.
fn effect_if_found(harm: &Harm) -> EffectKind {
    match harm.cause.kind() {
        CauseKind::NotMirrored | CauseKind::MirrorGap => EffectKind::NotMirrored,
        _ => EffectKind::Missing,
    }
}

/// Removes the records that are reported as lost from the aborted transactions that had them, so that they count once.
pub(crate) fn remove_lost_from_aborted(findings: &mut [Finding], losses: &Losses) {
    if !findings.iter().flat_map(|finding| &finding.harms).any(is_in_ledger) {
        return;
    }
    let has_others = |harm: &mut Harm| {
        let Some(topic) = harm.subject.topic().filter(|_| harm.check == ABORT_CHECK) else { return true };
        let lost: u64 = harm.lost_parts.iter().map(|part| losses.count(topic, &part.ids)).sum();
        harm.records -= lost;
        lost == 0 || harm.records > 0
    };
    for finding in findings {
        finding.harms.retain_mut(has_others);
    }
}

fn is_deletion(cause: &Cause) -> bool {
    matches!(cause.kind(), CauseKind::DeletedByRequest | CauseKind::Retention)
}

/// Leaves each deleted record in only one loss, however many readers and flows have missed it.
pub(crate) fn list_deletions_once(findings: &mut [Finding], model: &Model) {
    let mut listed = VecMap::<usize, RangeSet>::new();
    for finding in findings.iter_mut() {
        for loss in finding.harms.iter_mut().filter(|loss| is_deletion(&loss.cause)) {
            for LostPart { place, count: records, .. } in &loss.lost_parts {
                let Some((log, offsets)) = place else { continue };
                let listed = listed.entry(*log).or_default();
                let shared = listed.overlaps(offsets.start, offsets.end).into_iter();
                let count: u64 =
                    shared.map(|(from, to)| model.log(*log).readable_between(from, to, false)).sum();
                loss.records -= count.min(*records);
                listed.insert_range(offsets.start, offsets.end);
            }
        }
        let is_placed = |loss: &Harm| loss.lost_parts.iter().any(|part| part.place.is_some());
        finding.harms.retain(|loss| loss.records > 0 || !is_deletion(&loss.cause) || !is_placed(loss));
    }
    remove_uncopied(findings);
}

/// Removes the records that the first cluster deleted before they were copied from its own losses, so that the totals
/// count them once.
fn remove_uncopied(findings: &mut [Finding]) {
    let is_uncopied = |loss: &&Harm| {
        loss.cause == Cause::Mirror(MirrorCause::SourceDeleted)
            && loss.subject.partition().is_some_and(|partition| partition.cluster().is_none())
    };
    for uncopied in
        findings.iter().flat_map(|finding| &finding.harms).filter(is_uncopied).cloned().collect::<Vec<_>>()
    {
        let has_others = |loss: &mut Harm| {
            let shared = loss.offsets.1.min(uncopied.offsets.1) + 1 - loss.offsets.0.max(uncopied.offsets.0);
            if !is_deletion(&loss.cause)
                || loss.anomaly != Anomaly::Lost
                || loss.subject != uncopied.subject
                || shared <= 0
            {
                return true;
            }
            loss.records = loss.records.saturating_sub(uncopied.records.min(shared as u64));
            loss.records > 0
        };
        for finding in findings.iter_mut() {
            finding.harms.retain_mut(has_others);
        }
    }
}
