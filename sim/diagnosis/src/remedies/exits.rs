//! Advice against the exits of clients.

use broker::time::{Duration, Instant};
use checks::Measurements;
use checks::causes::blocked::BlockReason;
use checks::causes::blocked::exit_cause::ExitCause;
use checks::causes::blocked::stream_timeouts::{Failure, needed_logs};
use checks::causes::{Cause, Causes, ExplainedExit};
use plan::HostId;
use reports::model::{Notice, NoticeKind};
use state::Model;

use super::suggestions;
use crate::{Change, Remedy, Suggestion, Symptom};

/// A suggested timeout is a multiple of this many milliseconds.
const TIMEOUT_STEP_MS: u128 = 600_000;

/// The shortest downtime against which a restart policy is suggested: well above its default backoff.
const MIN_DOWNTIME: Duration = Duration::from_secs(25);

/// The exit of a client whose error has several possible reasons, with the one that applied and its remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExitRemedy {
    /// The client that exited.
    pub host: HostId,
    /// When it exited.
    pub at: Instant,
    /// Why it got the error.
    pub reason: String,
    /// What can be done about it.
    pub remedy: Remedy,
}

/// Adds the symptoms of the exits and the notices of the replaced threads. Returns the exits with their
/// advice.
pub fn explain(
    causes: &Causes,
    measured: &mut Measurements,
    all_symptoms: &mut Vec<Symptom>,
    model: &Model,
) -> Vec<ExitRemedy> {
    let mut exits = Vec::from_iter(causes.exits.explained.iter().filter_map(|exit| of_exit(exit, model)));
    let failures = &causes.stream_timeouts.failures;
    for (index, failure) in failures.iter().enumerate() {
        let Failure { host, at, reason, is_replaced, .. } = failure;
        let is_same = |other: &&Failure| {
            (other.host, other.is_replaced, other.call.exception())
                == (*host, *is_replaced, failure.call.exception())
        };
        if failures[..index].iter().any(|other| is_same(&other)) {
            continue;
        }
        if *is_replaced {
            let count = failures.iter().filter(is_same).count();
            let times = if count == 1 { "once".to_owned() } else { format!("{count} times") };
            let (name, error) = (model.name(*host), failure.call.exception());
            let description = format!("{name} replaced its thread {times} after a {error}");
            measured.notices.push(Notice {
                kind: NoticeKind::ThreadReplaced,
                description,
                detail: reason.clone(),
            });
            continue;
        }
        let symptoms = symptoms(failure, model);
        let advice = symptoms.iter().filter_map(|one| Some(one.suggestion.as_ref()?.to_string()));
        let remedy =
            advice.reduce(|all, one| format!("{all}, or {one}")).map(Remedy::suggest).unwrap_or_default();
        exits.push(ExitRemedy { host: *host, at: *at, reason: reason.clone(), remedy });
        all_symptoms.extend(symptoms);
    }
    exits
}

/// Returns the exit once for each setting that avoids it, and the downtime that followed it.
fn symptoms(failure: &Failure, model: &Model) -> Vec<Symptom> {
    let (config, (name, since)) = (model.config(), failure.limit);
    let application = config.group_of(failure.host).unwrap_or_default();
    let exit = |change: Change| Symptom {
        name: format!("the exits of {application} after {name}"),
        size: 1,
        unit: "exits",
        suggestion: Some(change.into()),
    };
    // No timeout outlasts an outage that does not end.
    let has_ended = model.undisturbed_since().is_some()
        && needed_logs(failure.host, failure.call, model)
            .iter()
            .all(|log| log.is_some_and(|log| model.is_writable(model.log(log))));
    let ms = ((model.now() - since) + model.clock_gain_of(failure.host)).as_millis() + 1;
    let longer = has_ended.then(|| Change::Clients(name, ms.next_multiple_of(TIMEOUT_STEP_MS).to_string()));
    let downtime = failure.restarted_at.unwrap_or(model.now()) - failure.at;
    let lacks_policy =
        config.outline.instance_limits.get(&failure.host).is_some_and(|own| !own.has_restart_policy);
    let restart = (lacks_policy && downtime >= MIN_DOWNTIME)
        .then(|| Suggestion::from(Change::RestartPolicy(application.to_owned())));
    let downtime =
        Symptom::lasting(format!("the downtime of {}", model.name(failure.host)), downtime, restart);
    let handler = (!failure.may_be_closing).then_some(Change::ReplaceThread);
    longer.into_iter().chain(handler).map(exit).chain([downtime]).collect()
}

/// Returns the reason and the remedy of an exit whose error has several possible reasons.
fn of_exit(ExplainedExit { host, at, cause }: &ExplainedExit, model: &Model) -> Option<ExitRemedy> {
    let (reason, remedy) = match cause {
        Cause::Blocked(BlockReason::Fenced(_)) => {
            let own_ids = Remedy::of([Change::OwnTransactionalIds]);
            (
                cause.text(),
                suggestions::of_cause(cause, model.config().outline.names).map_or(own_ids, Remedy::suggest),
            )
        }
        Cause::Blocked(BlockReason::Exited { cause, .. }) => {
            let suggestion = match cause {
                ExitCause::FailedUpgrade => {
                    "starting it once the classic members have their assignments, or group.initial.rebalance.delay.ms=0"
                }
                ExitCause::RetriedBump => suggestions::NEW_PRODUCER,
                _ => return None,
            };
            (cause.reason()?.to_owned(), Remedy::suggest(suggestion))
        }
        _ => return None,
    };
    Some(ExitRemedy { host: *host, at: *at, reason, remedy })
}
