//! The changes that may reduce the effects of a run. Nothing here predicts whether one helps: reruns decide that
//! ([`crate::report::Reruns`]).
//!
//! | file | contents |
//! |---|---|
//! | `table.rs` | the settings to try for each cause, wait reason and kind of effect |
//! | `procedures.rs` | what to try where a scenario cannot express the change |
//! | `editor.rs`, `clients.rs`, `cluster.rs` | turn settings into a change of the user's file |
//! | `change.rs` | [`Change`]: edits of a scenario file |

mod change;
pub(crate) mod clients;
pub(crate) mod cluster;
mod editor;
mod procedures;
mod table;

use checks::causes::mirror::{FlowWait, MirrorCause};
use checks::causes::offsets_reset::{OffsetChange, ResetGroup};
use checks::causes::stalls::StallCause;
use reports::effects::anomalies_of;
use reports::model::{
    AdvisedChange, ChangeStatus, EffectKind, EffectLevel, EffectSubject, Report, RunEffect, WITHIN_LIMITS,
    WaitReason,
};
use scenarios::Parsed;
use scenarios::draft::Draft;

use crate::checks::{Cause, PermittedLoss};
use crate::plan::ClientNames;
use crate::run::RunOutcome;
pub use change::Change;
pub(crate) use clients::mirror_keys;
use cluster::ClusterTables;
use editor::Editor;
use table::Table;

/// The number of effects that get advice, counted from the worst.
const MAX_EFFECTS: usize = 12;

/// A change that may reduce some effects of a run.
#[derive(Debug, Clone)]
pub struct Candidate {
    /// The change.
    pub change: Change,
    /// The indexes of the effects in the report, in ascending order.
    pub effects: Vec<usize>,
}

impl Candidate {
    /// Returns the entry of a report for a candidate that has not been rerun.
    pub fn untested(&self) -> AdvisedChange {
        AdvisedChange {
            description: self.change.to_string(),
            status: if self.change.is_manual() { ChangeStatus::Manual } else { ChangeStatus::Untested },
            effects: self.effects.clone(),
            reductions: Vec::new(),
            new_effects: Vec::new(),
            other_seeds: Vec::new(),
        }
    }
}

/// Returns the candidates for the effects of a run, those for the worst first. No setting helps against a violation,
/// except that of a limit.
pub fn candidates(report: &Report, outcome: &RunOutcome, parsed: &Parsed) -> Vec<Candidate> {
    let count =
        report.effects.iter().take(MAX_EFFECTS).filter(|effect| effect.level < EffectLevel::Minor).count();
    if count == 0 || report.violated().any(|check| check.name != WITHIN_LIMITS) {
        return Vec::new();
    }
    let draft = Draft::of(parsed);
    let parts = draft.parts();
    let clusters: Vec<_> = ClusterTables::all(&draft, &parsed.scenario, &outcome.plan).collect();
    let clients = clients::tables(&clusters);
    let file = editor::File { draft: &draft, parts: &parts, clusters: &clusters, clients: &clients };
    of_effects(&report.effects[..count], report, outcome, file)
}

fn of_effects(
    effects: &[RunEffect],
    report: &Report,
    outcome: &RunOutcome,
    file: editor::File<'_>,
) -> Vec<Candidate> {
    let losses = outcome.losses();
    let mut all: Vec<Candidate> = Vec::new();
    for (index, effect) in effects.iter().enumerate() {
        let mut parts = Vec::from_iter(anomalies_of(effect, report));
        parts.sort_by_key(|(_, part)| std::cmp::Reverse(part.count));
        let own = Vec::from_iter(parts.iter().map(|(index, _)| losses[*index].1));
        for change in changes_for(effect, &own, report, outcome, file) {
            match all.iter_mut().find(|known| known.change == change) {
                Some(known) if known.effects.contains(&index) => {}
                Some(known) => known.effects.push(index),
                None => all.push(Candidate { change, effects: vec![index] }),
            }
        }
    }
    all
}

/// Returns the changes to try against one effect, which adds up these losses.
fn changes_for(
    effect: &RunEffect,
    losses: &[&PermittedLoss],
    report: &Report,
    outcome: &RunOutcome,
    file: editor::File<'_>,
) -> Vec<Change> {
    let mut editor = Editor::new(file, effect);
    editor.group = editor.group.or(losses.iter().find_map(|loss| loss.group.as_deref()));
    let run = outcome.clusters().nth(editor.cluster.index).unwrap_or(outcome);
    let exits = run.diagnosis.exits.iter();
    let exits = exits.filter(
        |exit| matches!(&effect.subject, EffectSubject::Host(name) if name == run.plan.host_name(exit.host)),
    );
    let mut causes =
        Vec::from_iter(losses.iter().map(|loss| &loss.cause).chain(exits.flat_map(|exit| &exit.cause)));
    causes.dedup();
    let table = Table { report, run, effect, topic: editor.topic, group: editor.group };
    let mut changes =
        Vec::from_iter(table.options(&causes).iter().filter_map(|settings| editor.change(settings)));
    let of_causes = causes.iter().filter_map(|cause| procedures::of_cause(cause, ClientNames::of(&run.plan)));
    // A leader that an election has replaced need not be moved.
    let is_failover = run
        .check_results
        .measurements
        .failovers
        .iter()
        .any(|failover| failover.partition.split('/').next() == editor.topic);
    let of_wait = effect
        .wait
        .filter(|wait| !is_failover || *wait != WaitReason::LeaderUnreachable)
        .or(procedures::wait_of(effect.kind))
        .and_then(procedures::of_wait);
    let mut advice = Vec::from_iter(of_causes);
    advice.extend(of_wait.map(str::to_owned));
    // A stuck operation has more exact advice against the same error.
    if report.operations.stuck.is_empty() {
        advice.extend(table.errors().filter_map(procedures::of_error).map(str::to_owned));
    }
    if effect.kind == EffectKind::NoUploads && effect.level == EffectLevel::Warning {
        advice.push(procedures::DISK_FOR_OUTAGE.to_owned());
    }
    if effect.kind == EffectKind::StuckOperation {
        advice.extend(report.operations.stuck.iter().map(|stuck| stuck.suggestion.clone()));
    }
    changes.extend(advice.into_iter().map(Change::manual));
    changes
}

/// Returns whether a cause is the direct effect of a request, so that no setting prevents it.
pub(crate) fn is_requested(cause: &Cause) -> bool {
    match cause {
        Cause::OffsetsReset(ResetGroup(_, change)) => {
            !matches!(change, OffsetChange::GroupDeleted { reset_policy: Some(_) })
        }
        Cause::Mirror(MirrorCause::SiteLost { wait, .. }) => {
            matches!(wait, None | Some(FlowWait::LostTarget))
        }
        Cause::Mirror(MirrorCause::GroupReset { is_rewind, .. }) => !is_rewind,
        _ => matches!(
            cause,
            Cause::DeletedByRequest(_) | Cause::Repartitioned(_) | Cause::Stall(StallCause::OutputDeleted(_))
        ),
    }
}
