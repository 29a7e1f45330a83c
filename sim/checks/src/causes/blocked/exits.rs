//! Clients that exit with an error. An exit is explained only if the error was itself legitimate.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::LeaderEpoch;
use broker::io::ExitReason;
use broker::metadata::STREAMS_VERSION;
use broker::time::Instant;
use broker::trace::{Observation, TransactionState};
use plan::HostId;
use plan::history::{FENCED_INSTANCE_ID, HistoryEvent, error_codes, error_name};
use plan::trace::{EventData, HostState, StopKind, WorldEvent};
use reports::model::ProcessExit;
use state::{ContributingEvent, Model};
use streams::topology::Topology;

use super::exit_cause::{CommitFailure, ExitCause};
use crate::anomaly::Subject;
use crate::causes::behaviour::CauseDescription;
use crate::causes::blocked::BlockReason;
use crate::causes::blocked::failed_commits::ProcessChanges;
use crate::causes::blocked::refused_members::{OldSession, UNRELEASED_INSTANCE_ID};
use crate::causes::blocked::shared_ids::SharedIds;
use crate::causes::client_setting::aborts::expired_id;
use crate::causes::deleted_by_request::has_deleted_sequence;
use crate::causes::partial_metadata::partial_topology;
use crate::causes::scopes::records_of;
use crate::causes::send_failed::{RECORD_TOO_LARGE, SendFailure, exceeded_size_limit};
use crate::causes::stale_authority::{fenced_by_late_join, fenced_by_new_coordinator};
use crate::causes::taint::TaintId;
use crate::causes::{Cause, Context, Observed, Taint, Taints};

/// The error for a producer id that the transaction coordinator does not know.
const UNKNOWN_ID: &str = "INVALID_PRODUCER_ID_MAPPING";

/// What happened to one client since it started.
#[derive(Debug, Default)]
struct Incarnation {
    /// The errors with which the client's sends failed, each with its cause if it had one.
    failures: VecMap<String, Option<Cause>>,
    transaction_began: Option<Instant>,
    /// Whether a transaction since its last commit lasted for `transaction.timeout.ms`.
    has_timed_out: bool,
    /// Whether it gave up its last transaction after a fault had answered with [`UNKNOWN_ID`]. It then asks for a
    /// new epoch, which the coordinator answers by aborting the open transaction and fencing the old epoch.
    has_abandoned_transaction: bool,
    /// The leader epoch of its partition of `__transaction_state` when it aborted, until it begins again.
    aborted_in: Option<LeaderEpoch>,
    /// Whether a coordinator has bumped its epoch since that abort.
    was_bumped: bool,
    /// Whether a fault may have delayed a request of its previous incarnation beyond its start.
    has_late_predecessor: bool,
    /// Whether a recorded cause explains the last sequence gap that a broker reported to the client.
    has_explained_gap: bool,
    paused_at: Instant,
    resumed_at: Option<Instant>,
    /// The session that an earlier process of this static member may have left at the group coordinator.
    old_session: OldSession,
    /// The error of its first commit that failed for a legitimate reason, with that reason.
    failed_commit: Option<(String, CommitFailure)>,
    /// The recorded cause that explains why the client exited.
    exit: Option<TaintId>,
}

/// The exit of a client whose error has several possible reasons, with the one that applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExplainedExit {
    /// The client that exited.
    pub host: HostId,
    /// When it exited.
    pub at: Instant,
    /// Why it got the error.
    pub reason: String,
    /// What to try; `None` if it was fenced by a producer with the same `transactional.id`.
    pub suggestion: Option<String>,
}

#[derive(Debug, Default)]
pub struct Exits {
    clients: VecMap<HostId, Incarnation>,
    changes: ProcessChanges,
    pub explained: Vec<ExplainedExit>,
    /// The group and time of each failed upgrade that has not explained an exit yet.
    failed_upgrades: Vec<(Arc<str>, Instant)>,
}

impl Exits {
    /// Processes one event. `known` is the cause of the exit that it reports, if another module has found it.
    pub fn observe(
        &mut self,
        observed: Observed<'_>,
        known: Option<Taint>,
        context: &Context,
        taints: &mut Taints,
    ) {
        let Observed { event, model, .. } = observed;
        let Some(host) = event.host else { return };
        if let EventData::Node(data) = &event.data {
            return self.on_node_event(data, model);
        }
        self.follow(host, observed, context, taints);
        let exit = match &event.data {
            _ if known.is_some() => known,
            EventData::Client(HistoryEvent::GroupFenced { group, is_written }) => {
                let is_overtaken = self.clients[&host].has_late_predecessor;
                fenced_by_new_coordinator(host, group, *is_written, observed, taints)
                    .or_else(|| fenced_by_late_join(host, group, observed).filter(|_| is_overtaken))
                    .or_else(|| self.explain_error(host, &ExitReason::fatal(FENCED_INSTANCE_ID), observed))
            }
            EventData::World(WorldEvent::Stopped { kind: kind @ StopKind::Halt { reason } })
                if kind.is_error_exit() && !model.is_server(host) =>
            {
                // `GroupFenced` has reported it.
                if reason.error() == Some(FENCED_INSTANCE_ID)
                    && reason.detail() != Some(ProcessExit::FAILED_COMMIT)
                {
                    return;
                }
                self.explain(host, reason, observed, context, taints)
            }
            _ => return,
        };
        self.clients.entry(host).or_default().exit = exit.and_then(|taint| taints.add(taint));
    }

    fn on_node_event(&mut self, data: &Observation, model: &Model) {
        match data {
            Observation::GroupUpgradeFailed { group } => {
                self.failed_upgrades.push((group.clone(), model.now()))
            }
            Observation::TransactionChanged { transactional_id, state: TransactionState::Empty, .. } => {
                for producer in model.config().producers_with_id(transactional_id) {
                    self.clients.entry(producer.host).or_default().was_bumped = true;
                }
            }
            _ => {}
        }
    }

    /// Updates what is known of a client's process.
    fn follow(&mut self, host: HostId, observed: Observed<'_>, context: &Context, taints: &mut Taints) {
        use WorldEvent::{Paused, Resumed, Started, Stopped};
        let (Observed { event, model, .. }, own) = (observed, self.clients.entry(host).or_default());
        own.old_session.observe(host, observed);
        if let EventData::World(Started { .. } | Stopped { .. } | Paused | Resumed) = event.data {
            self.changes.0.insert(host, event.at);
        }
        match &event.data {
            EventData::World(Started { incarnation }) => {
                let is_paused = |(_, node)| model.cluster().state(node) == HostState::Paused;
                let has_late_predecessor = *incarnation > 0
                    && (model.undisturbed_since().is_none() || model.cluster().nodes().any(is_paused));
                let Incarnation { exit, old_session, .. } = std::mem::take(own);
                *own = Incarnation { has_late_predecessor, old_session, ..Incarnation::default() };
                if let Some(exit) = exit {
                    taints.get_mut(exit).closed = Some(event.event);
                }
            }
            EventData::World(Paused) => own.paused_at = event.at,
            EventData::World(Resumed) => own.resumed_at = Some(event.at),
            EventData::Client(
                data @ (HistoryEvent::Failed { .. }
                | HistoryEvent::TransactionBegun
                | HistoryEvent::TransactionEnded { .. }),
            ) => own.observe(host, data, context.failure.clone(), model),
            EventData::Client(HistoryEvent::OutOfSequence { partition, first, identity, .. }) => {
                let cause = taints.at(&Subject::Records(Some(partition.clone())), first.0 as i64);
                own.has_explained_gap = cause.is_some() || has_deleted_sequence(partition, identity.0, model);
            }
            EventData::Client(HistoryEvent::CommitFailed { error }) => {
                if let Some(why) = self.changes.explain((host, error), own.received_since(event.at), model) {
                    own.failed_commit.get_or_insert((error.clone(), why));
                }
            }
            _ => {}
        }
    }

    /// Returns the cause to record for an exit, if it is legitimate.
    fn explain(
        &mut self,
        host: HostId,
        reason: &ExitReason,
        observed: Observed<'_>,
        context: &Context,
        taints: &Taints,
    ) -> Option<Taint> {
        let Observed { event, model, .. } = observed;
        if let Some(taint) = self.explain_error(host, reason, observed) {
            return Some(taint);
        }
        if let Some(taint) = fenced_by_initialisation(host, reason, &context.shared_ids, observed) {
            let CauseDescription { reason, suggestion } = taint.text();
            self.explained.push(ExplainedExit { host, at: event.at, reason, suggestion });
            return Some(taint);
        }
        let own = self.clients.get_mut(&host)?;
        if reason.error() == Some("UNKNOWN_SERVER_ERROR")
            && let Some(group) = model.config().group_of(host)
            && let Some(taint) =
                context.oversized.taint(group, Subject::Client(host), own.received_since(event.at), model)
        {
            return Some(taint);
        }
        own.exit_taint(host, reason, observed, taints)
    }

    /// Returns the cause to record if the client exits with an error code that it could legitimately receive.
    fn explain_error(
        &mut self,
        host: HostId,
        reason: &ExitReason,
        Observed { event, model, .. }: Observed<'_>,
    ) -> Option<Taint> {
        let (error, own) = (reason.error()?, self.clients.get(&host)?);
        let since = own.received_since(event.at);
        let mut refusals = model.config().groups.values().flat_map(|group| &group.refusals);
        let cause = match error {
            _ if reason.detail() == Some(ProcessExit::FAILED_COMMIT)
                && let Some((failed, why)) = &own.failed_commit
                && failed == error =>
            {
                ExitCause::FailedCommit(*why)
            }
            _ if model.client(host).was_injected(error, since) => ExitCause::Injected,
            _ if refusals.any(|(member, refusal)| *member == host && refusal == error) => {
                ExitCause::RefusedConfig
            }
            UNRELEASED_INSTANCE_ID if own.old_session.may_be_open(host, model) => ExitCause::OldSession,
            "PRODUCER_FENCED" if own.has_abandoned_transaction => ExitCause::AbandonedTransaction,
            "PRODUCER_FENCED" if own.has_retried_bump(host, model) => ExitCause::RetriedBump,
            "OUT_OF_ORDER_SEQUENCE_NUMBER" if own.has_explained_gap => ExitCause::SequenceGap,
            "UNKNOWN_SERVER_ERROR" if take_failed_upgrade(&mut self.failed_upgrades, host, since, model) => {
                ExitCause::FailedUpgrade
            }
            _ => return None,
        };
        if let Some((why, suggestion)) = cause.reason().zip(cause.suggestion()) {
            self.explained.push(ExplainedExit {
                host,
                at: event.at,
                reason: why.to_owned(),
                suggestion: Some(suggestion.to_owned()),
            });
        }
        let exit = ContributingEvent::event(event, format!("{} exits: {reason}", model.name(host)));
        Some(Taint::caused_by(exited(error, cause), Subject::Client(host).whole(), exit))
    }

    /// Returns the recorded cause of a client's exit, if it was legitimate and the client has not restarted.
    pub fn of(&self, host: HostId) -> Option<TaintId> {
        self.clients.get(&host)?.exit
    }
}

/// Returns whether an upgrade of this member's group failed within one session timeout before `since`, or later.
/// Each failure explains one exit.
fn take_failed_upgrade(
    failures: &mut Vec<(Arc<str>, Instant)>,
    host: HostId,
    since: Instant,
    model: &Model,
) -> bool {
    let Some(group) = model.config().group_of(host) else { return false };
    let session = model.config().groups[group].session_timeout.1;
    let index = failures.iter().position(|(name, at)| **name == *group && since <= *at + session);
    index.map(|index| failures.remove(index)).is_some()
}

fn exited(error: impl ToString, cause: ExitCause) -> Cause {
    Cause::Blocked(BlockReason::Exited { error: error.to_string(), cause })
}

/// Returns the leader epoch of a transactional producer's partition of `__transaction_state`.
fn coordinator_epoch(host: HostId, model: &Model) -> Option<LeaderEpoch> {
    let id = model.config().producers.iter().find(|one| one.host == host)?.transactional_id.as_ref()?;
    Some(model.log(model.transaction_log(id)?).partition.as_ref()?.leader_epoch)
}

impl Incarnation {
    fn observe(&mut self, host: HostId, data: &HistoryEvent, failure: Option<Cause>, model: &Model) {
        if !matches!(data, HistoryEvent::Failed { .. }) {
            let is_abort = matches!(data, HistoryEvent::TransactionEnded { is_committed: Some(false) });
            (self.aborted_in, self.was_bumped) =
                (is_abort.then(|| coordinator_epoch(host, model)).flatten(), false);
        }
        match data {
            HistoryEvent::Failed { error, .. } => _ = self.failures.insert(error.clone(), failure),
            HistoryEvent::TransactionBegun => {
                (self.transaction_began, self.has_abandoned_transaction) = (Some(model.now()), false);
            }
            HistoryEvent::TransactionEnded { is_committed: None | Some(false) } => {
                self.has_abandoned_transaction = model.client(host).was_injected(UNKNOWN_ID, model.now());
                self.end_transaction(host, model);
            }
            HistoryEvent::TransactionEnded { is_committed: Some(true) } => {
                (self.transaction_began, self.has_timed_out) = (None, false);
            }
            _ => self.end_transaction(host, model),
        }
    }

    fn end_transaction(&mut self, host: HostId, model: &Model) {
        let Some(began) = self.transaction_began.take() else { return };
        let lasted = model.elapsed_for_transactions(host, began);
        let mut producers = model.config().producers.iter();
        self.has_timed_out |= producers.any(|one| one.host == host && lasted >= one.transaction_timeout);
    }

    /// Returns the earliest arrival of a response that the client reads now. Only a pause delays reading.
    fn received_since(&self, now: Instant) -> Instant {
        if self.resumed_at == Some(now) { self.paused_at } else { now }
    }

    /// Returns whether the producer's epoch was bumped after an abort, and its coordinator has changed since.
    fn has_retried_bump(&self, host: HostId, model: &Model) -> bool {
        self.was_bumped
            && self.aborted_in.is_some_and(|epoch| coordinator_epoch(host, model) > Some(epoch))
            && !model.config().has_shared_id(host)
    }

    /// Returns the cause to record if an earlier event can make a client that produces exit with this error.
    fn exit_taint(
        &mut self,
        host: HostId,
        reason: &ExitReason,
        observed: Observed<'_>,
        taints: &Taints,
    ) -> Option<Taint> {
        let Observed { event, model, .. } = observed;
        self.end_transaction(host, model);
        let (config, scope) = (model.config(), Subject::Client(host).whole());
        let (name, producer) = (config.group_of(host), config.producers.iter().find(|one| one.host == host)?);
        let exit = ContributingEvent::event(event, format!("{} exits: {reason}", model.name(host)));
        let error = reason.error()?;
        let is_fenced = is_fencing_error(error, name.is_some());
        // An application passes on the error of a send as it is.
        let cause = if let Some(failure) = self.failures.get(error).filter(|_| reason.detail().is_none()) {
            failure.clone()?
        } else if error == RECORD_TOO_LARGE {
            Cause::SendFailed(SendFailure {
                error: error.to_owned(),
                limit: exceeded_size_limit(&producer.limits, producer.limits.max_record_bytes)?,
            })
        } else if let Some(name) = name.filter(|name| config.streams.contains_key(*name)) {
            match follows_topic_change(error, name, model, taints) {
                true => exited(reason, ExitCause::TopicChange),
                false => partial_topology(name, model).filter(|_| !is_error_code(error))?,
            }
        } else if is_fenced
            && self.has_timed_out
            && name.is_none_or(|name| config.groups[name].exits_when_fenced)
        {
            exited(reason, ExitCause::TransactionTimeout)
        } else if let Some(cause) = expired_id(host, model).filter(|_| error == UNKNOWN_ID) {
            cause
        } else if is_fenced || error == UNKNOWN_ID {
            // A coordinator that has lost the producer's id or epoch fences it.
            let newest =
                model.client(host).newest.map_or(records_of(producer).start, |newest| newest.0 as i64);
            let mut lost = taints.of(&Subject::Records(None)).filter(|taint| taint.consequence.is_some());
            let lost = lost.find(|taint| taint.scope.range.contains(&newest))?;
            return Some(lost.derive(scope).with_responsible([exit]));
        } else {
            return None;
        };
        Some(Taint::caused_by(cause, scope, exit))
    }
}

/// Returns whether a producer can get this error once its coordinator no longer has its transaction open.
fn is_fencing_error(error: &str, sends_offsets: bool) -> bool {
    match error {
        "PRODUCER_FENCED" | "INVALID_PRODUCER_EPOCH" | "INVALID_TXN_STATE" => true,
        // `sendOffsetsToTransaction` gives up after `max.block.ms`.
        "TimeoutException" => sends_offsets,
        _ => false,
    }
}

/// Returns the cause to record if a producer exits because its id was initialised again.
fn fenced_by_initialisation(
    host: HostId,
    reason: &ExitReason,
    shared_ids: &SharedIds,
    Observed { event, model, .. }: Observed<'_>,
) -> Option<Taint> {
    reason.error().filter(|error| is_fencing_error(error, false))?;
    let (fencing, initialisation) = shared_ids.fencing_of_process(host, model)?;
    let exit = ContributingEvent::event(event, format!("{} exits: {reason}", model.name(host)));
    let cause = Cause::Blocked(BlockReason::Fenced(fencing));
    Some(
        Taint::new(cause, Subject::Client(host).whole(), event.event)
            .with_responsible([initialisation, exit]),
    )
}

/// Returns whether deleted topics or added partitions can end a stream application with this error.
fn follows_topic_change(error: &str, application: &str, model: &Model, taints: &Taints) -> bool {
    let config = model.config();
    let topology = &config.streams[application].topology;
    let topics = || topology.topics.iter().map(|topic| &*topic.name);
    let is_deleted = topics().any(|topic| was_deleted(topic, model, taints));
    let mut grown = topics().filter(|topic| {
        config.plan.topic(topic).is_some_and(|spec| model.logs_of(topic).count() > spec.partitions as usize)
    });
    match error {
        // The member reports a task for which the coordinator's metadata has no partition (KIP-1071).
        "INVALID_REQUEST" => {
            config.groups[application].feature == Some(STREAMS_VERSION)
                && (is_deleted || grown.next().is_some())
        }
        _ if is_error_code(error) => false,
        // The assignor has no error code for topics that are missing or have the wrong partition counts.
        _ => is_deleted || grown.any(|topic| !tolerates_growth(topology, topic, model)),
    }
}

fn is_error_code(error: &str) -> bool {
    error_codes().any(|code| error_name(code) == error)
}

/// Returns whether a topology can run if only this topic has grown. An assignor can see that state even if the
/// other topics grow too.
fn tolerates_growth(topology: &Topology, topic: &str, model: &Model) -> bool {
    let count = |name: &str| {
        let planned = model.config().plan.topic(name)?.partitions;
        Some(if name == topic { model.logs_of(name).count() as u32 } else { planned })
    };
    topology.partitions(count).is_ok()
}

/// Returns whether an operator has deleted a topic of this name.
fn was_deleted(topic: &str, model: &Model, taints: &Taints) -> bool {
    taints.all().iter().any(|taint| {
        let Subject::Log(log) = taint.scope.subject else { return false };
        model.log(log).is_deleted && *model.log(log).id.partition.topic == *topic
    })
}
