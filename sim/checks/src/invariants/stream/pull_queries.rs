//! `pull-query-results`, `pull-query-availability`: checks of the pull queries that instances respond to.

use std::collections::BTreeMap;

use broker::collections::{VecMap, VecSet};
use broker::ids::{Offset, TopicPartition};
use plan::HostId;
use plan::history::{HistoryEvent, ServedQuery, StoreRole, StreamEvent};
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use reports::time::seconds;
use state::{CheckerConfig, EndOfRun, Model, ModelStep, PullTracker};
use streams::Value;
use streams::assignor::TaskId;
use streams::reference::StoreHistory;
use thiserror::Error;

use super::{StaleStore, committed_records};
use crate::problem::display_or;
use crate::{Check, Findings, Interest, Violation};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum PullQueryViolation {
    #[error(
        "{thread} responds to a pull query as the active task with {changelog} below offset {offset}, \
         expected all that was committed before it got the task: up to offset {due}"
    )]
    ActiveStoreBehind { thread: String, changelog: TopicPartition, offset: Offset, due: Offset },
    #[error(
        "{instance} responds to `{query}` with {}, expected {} from the committed content of {changelog} \
         below offset {offset}",
        display_or(seen, "no further row"),
        display_or(expected, "no further row")
    )]
    WrongRow {
        instance: String,
        query: String,
        seen: Option<Value>,
        expected: Option<Value>,
        changelog: TopicPartition,
        offset: Offset,
    },
    #[error(
        "pull queries of {application}: `{query}` failed for {} from {} on, because {reason}; expected at \
         most max_unavailable = {}",
        seconds(*duration_us),
        seconds(*since_us),
        seconds(*limit_us)
    )]
    Unavailable {
        application: String,
        query: String,
        duration_us: u64,
        since_us: u64,
        reason: String,
        limit_us: u64,
    },
    #[error(
        "pull queries of {application}: a result was stale by {}; expected at most max_staleness = {}",
        seconds(*staleness_us),
        seconds(*limit_us)
    )]
    Stale { application: String, staleness_us: u64, limit_us: u64 },
}

/// The events that [`PullTracker::observe`] needs.
const TRACKED_EVENTS: Interest = Interest::STREAM
    .and(Interest::STOPPED)
    .and(Interest::FAULT)
    .and(Interest::PARTITION_HIGH_WATERMARK)
    .and(Interest::ACKED)
    .and(Interest::READS)
    .and(Interest::GROUP_CLIENT);

/// A store responds with the rows that its committed changelog has at the store's offset. That of an active task has
/// at least what was committed before the task was assigned. Source: KIP-67, KIP-535.
///
/// Rows that the task has changed since its last commit are not compared. With `at_least_once`, neither are those of a
/// task that has failed, was corrupted or has had two owners, after which its stores can differ from their changelogs.
#[derive(Debug, Default)]
pub struct PullQueryResults {
    tracker: PullTracker,
    /// The active tasks of each thread, with the committed changelog offsets at the time of their assignment.
    active: VecMap<(HostId, TaskId), VecMap<TopicPartition, Offset>>,
    /// The tasks of each `at_least_once` application whose stores may differ from their changelogs.
    diverged: VecSet<(String, TaskId)>,
    /// The responses to compare at the end of the run, by changelog, with the events that report them.
    responses: BTreeMap<TopicPartition, Vec<TraceEvent>>,
    stale: Vec<StaleStore>,
}

impl PullQueryResults {
    /// Returns whether a client sends pull queries.
    pub fn applies(config: &CheckerConfig) -> bool {
        !config.plan.pull_clients.is_empty()
    }

    fn on_opened(&mut self, name: &str, thread: HostId, task: TaskId, model: &Model) {
        let members = &model.config().groups[name].members;
        if members.iter().any(|other| self.active.contains_key(&(*other, task))) {
            self.diverged.insert((name.to_owned(), task));
        }
        self.active.insert((thread, task), self.tracker.committed_ends(name, task));
    }

    /// Removes the tasks of a thread that are selected by `is_closed`.
    fn on_closed(&mut self, name: &str, thread: HostId, is_clean: bool, is_closed: impl Fn(TaskId) -> bool) {
        self.active.retain(|(owner, task), _| {
            let is_gone = *owner == thread && is_closed(*task);
            if is_gone && !is_clean {
                self.diverged.insert((name.to_owned(), *task));
            }
            !is_gone
        });
    }

    fn on_served(
        &mut self,
        name: &str,
        thread: HostId,
        event: &TraceEvent,
        model: &Model,
        findings: &mut Findings,
    ) {
        let Some(served @ ServedQuery { task, changelog, offset, .. }) = served_by(event) else { return };
        let due = self.active.get(&(thread, *task)).and_then(|ends| ends.get(changelog));
        if let Some(due) = due
            && served.role == StoreRole::Active
            && let Some(log) = model.log_of(changelog)
        {
            findings.count_comparison(1);
            if offset < due {
                let problem = PullQueryViolation::ActiveStoreBehind {
                    thread: model.name(thread),
                    changelog: changelog.clone(),
                    offset: *offset,
                    due: *due,
                }
                .into();
                self.stale.push(StaleStore { log, offset: due - 1, seen: event.clone(), problem });
            }
        }
        if served.is_uncommitted {
            findings.skip(1, "the task had changed the queried rows since its last commit");
        } else if !model.config().streams[name].is_exactly_once
            && self.diverged.contains(&(name.to_owned(), *task))
        {
            findings.skip(1, "with at_least_once, the task had failed, been corrupted or had two owners");
        } else {
            self.responses.entry(changelog.clone()).or_default().push(event.clone());
        }
    }
}

fn served_by(event: &TraceEvent) -> Option<&ServedQuery> {
    match &event.data {
        EventData::Client(HistoryEvent::Stream(StreamEvent::PullServed(served))) => Some(served),
        _ => None,
    }
}

/// Compares the responses from the stores of one changelog partition with its committed records.
fn compare(
    changelog: &TopicPartition,
    events: &[TraceEvent],
    end: &EndOfRun,
    model: &Model,
    findings: &mut Findings,
) {
    let Some(((name, spec), index)) = model.config().stream_of(&events[0]).zip(model.log_of(changelog))
    else {
        return;
    };
    let log = model.log(index);
    let script = &spec.topology.script;
    let comparable = super::known_offsets(changelog, log, end, model);
    let records = committed_records(name, changelog, end, model);
    let history = StoreHistory::new(records.map(|(offset, _, record)| (offset, record)));
    let mut results = BTreeMap::new();
    for (event, ServedQuery { query, offset, rows, .. }) in
        events.iter().filter_map(|event| Some((event, served_by(event)?)))
    {
        if !comparable.contains(offset) {
            findings.skip(1, super::UNKNOWN_CHANGELOG);
            continue;
        }
        let pull = &script.pulls[*query];
        let expected = results.entry((query, offset)).or_insert_with(|| history.query(script, pull, *offset));
        findings.count_comparison(1);
        let Some(n) = (0..rows.len().max(expected.len())).find(|n| rows.get(*n) != expected.get(*n)) else {
            continue;
        };
        let [seen, due] = [rows, &*expected].map(|all| all.get(n).cloned());
        let instance = event.host.map(|host| model.name(host)).unwrap_or_default();
        let problem = PullQueryViolation::WrongRow {
            instance: instance.clone(),
            query: pull.text.clone(),
            seen,
            expected: due,
            changelog: changelog.clone(),
            offset: *offset,
        };
        let what = format!("{instance} responds to the pull query");
        findings.anomaly(super::store_conflict(index, *offset, event, what, problem, model));
    }
}

impl Check for PullQueryResults {
    fn interest(&self) -> Interest {
        TRACKED_EVENTS
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        self.tracker.observe(event, model);
        let Some(((name, _), thread)) = model.config().stream_of(event).zip(event.host) else { return };
        match &event.data {
            EventData::World(WorldEvent::Stopped { kind }) if *kind != StopKind::End => {
                self.on_closed(name, thread, false, |_| true)
            }
            EventData::Client(HistoryEvent::Stream(stream_event)) => match *stream_event {
                StreamEvent::Opened { task } => self.on_opened(name, thread, task, model),
                StreamEvent::Closed { task, is_clean } => {
                    self.on_closed(name, thread, is_clean, |closed| closed == task)
                }
                StreamEvent::Corrupted { task } => _ = self.diverged.insert((name.to_owned(), task)),
                _ => self.on_served(name, thread, event, model, findings),
            },
            _ => {}
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for store in &self.stale {
            store.report(model, findings);
        }
        for (changelog, events) in &self.responses {
            compare(changelog, events, end, model, findings);
        }
    }
}

/// Checks that no pull query fails for longer than `max_unavailable`, and that no result is staler than `max_staleness`.
/// A limit without a bound is not checked. Source: ours; the definitions are those of the report.
#[derive(Debug, Default)]
pub struct PullQueryAvailability(PullTracker);

impl PullQueryAvailability {
    /// The name of the check in scenarios.
    pub const NAME: &str = "pull-query-availability";

    /// Returns whether a client sends pull queries, and the scenario sets a bound.
    pub fn applies(config: &CheckerConfig) -> bool {
        PullQueryResults::applies(config)
            && config.bounds.get(Self::NAME).is_some_and(|bounds| !bounds.is_empty())
    }
}

impl Check for PullQueryAvailability {
    fn interest(&self) -> Interest {
        TRACKED_EVENTS
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, _findings: &mut Findings) {
        self.0.observe(event, model);
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for (name, measured) in self.0.finish(model) {
            findings.count_comparison(measured.sent);
            let limit = |bound| model.config().bound(Self::NAME, bound);
            let mut report = |problem: PullQueryViolation| {
                findings.violation(Violation::detected_at_end(end, model, None, problem).in_group(&name))
            };
            if let Some(outage) = measured.longest_outage()
                && let Some(limit_us) = limit("max_unavailable")
                && outage.duration_us > limit_us
            {
                report(PullQueryViolation::Unavailable {
                    application: name.clone(),
                    query: outage.query.clone(),
                    duration_us: outage.duration_us,
                    since_us: outage.t_us,
                    reason: outage.reason.to_string(),
                    limit_us,
                });
            }
            if let Some(limit_us) = limit("max_staleness")
                && measured.max_staleness_us > limit_us
            {
                report(PullQueryViolation::Stale {
                    application: name.clone(),
                    staleness_us: measured.max_staleness_us,
                    limit_us,
                });
            }
        }
    }
}
