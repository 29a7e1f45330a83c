//! Clients that exit with an error. An exit is explained only if the error was itself legitimate.

use broker::collections::VecMap;
use broker::ids::LeaderEpoch;
use broker::io::ExitReason;
use broker::metadata::STREAMS_VERSION;
use broker::time::Instant;
use broker::trace::{Observation, TransactionState};
use broker::wire::{ClientError, ErrorCode};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, HostState, StopKind, WorldEvent};
use state::{ContributingEvent, Model, ProducerSpec};

use super::exit_cause::{CommitFailure, ExitCause};
use crate::anomaly::Subject;
use crate::causes::blocked::BlockReason;
use crate::causes::blocked::failed_commits::Generations;
use crate::causes::blocked::refused_members::{OldSession, RefusalReason, has_twin};
use crate::causes::client_setting::aborts::expired_id;
use crate::causes::deleted_by_request::has_deleted_sequence;
use crate::causes::partial_metadata::partial_topology;
use crate::causes::scopes::records_of;
use crate::causes::send_failed::{SendFailure, exceeded_size_limit};
use crate::causes::stale_authority::{fenced_by_late_join, fenced_by_new_coordinator};
use crate::causes::taint::TaintId;
use crate::causes::{Cause, Context, Observed, Taint, Taints};

/// What happened to one client since it started.
#[derive(Debug, Default)]
struct Incarnation {
    /// The errors with which the client's sends failed, each with its cause if it had one.
    failures: Vec<(ClientError, Option<Cause>)>,
    transaction_began: Option<Instant>,
    /// Whether a transaction since its last commit lasted for `transaction.timeout.ms`.
    has_timed_out: bool,
    /// Whether it gave up its last transaction after a fault had answered with `INVALID_PRODUCER_ID_MAPPING`. It then
    /// asks for a new epoch, which the coordinator answers by aborting the open transaction and fencing the old epoch.
    has_abandoned_transaction: bool,
    /// The leader epoch of its partition of `__transaction_state` when it aborted, until it begins again.
    aborted_in: Option<LeaderEpoch>,
    /// Whether a coordinator has bumped its epoch since that abort.
    was_bumped: bool,
    /// When a fault may have delayed a JoinGroup: of its previous incarnation, or its own after its session had ended.
    late_join_at: Option<Instant>,
    /// Whether a recorded cause explains the last sequence gap that a broker reported to the client.
    has_explained_gap: bool,
    paused_at: Instant,
    resumed_at: Option<Instant>,
    /// The session that an earlier process of this static member may have left at the group coordinator.
    old_session: OldSession,
    /// The error of its first commit that failed for a legitimate reason, with that reason.
    failed_commit: Option<(ClientError, CommitFailure)>,
    /// The recorded cause that explains why the client exited.
    exit: Option<TaintId>,
}

/// The exit of a client, with its cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExplainedExit {
    /// The client that exited.
    pub host: HostId,
    /// When it exited.
    pub at: Instant,
    /// Why it got the error.
    pub cause: Cause,
}

#[derive(Debug, Default)]
pub struct Exits {
    clients: VecMap<HostId, Incarnation>,
    generations: Generations,
    /// The explained exits, oldest first.
    pub explained: Vec<ExplainedExit>,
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
        self.generations.observe(host, observed);
        if let EventData::Node(data) = &event.data {
            if let Observation::TransactionChanged {
                transactional_id, state: TransactionState::Empty, ..
            } = data
            {
                for producer in model.config().producers_with_id(transactional_id) {
                    self.clients.entry(producer.host).or_default().was_bumped = true;
                }
            }
            return;
        }
        let fenced = ExitReason::client(ErrorCode::FencedInstanceId);
        self.follow(host, observed, context, taints);
        let exit = match &event.data {
            _ if known.is_some() => known,
            EventData::Client(HistoryEvent::GroupFenced { group, is_written }) => {
                let late_join_at = self.clients[&host].late_join_at;
                fenced_by_new_coordinator(host, group, *is_written, observed, taints)
                    .or_else(|| fenced_by_late_join(host, group, late_join_at?, observed))
                    .or_else(|| self.explain(host, &fenced, observed, context, taints))
            }
            EventData::World(WorldEvent::Stopped { kind: kind @ StopKind::Halt { reason } })
                if kind.is_error_exit() && !model.is_server(host) =>
            {
                // `GroupFenced` has reported it.
                if *reason == fenced {
                    return;
                }
                self.explain(host, reason, observed, context, taints)
            }
            _ => return,
        };
        self.clients.entry(host).or_default().exit = exit.and_then(|taint| taints.add(taint));
    }

    /// Updates what is known of a client's process.
    fn follow(&mut self, host: HostId, observed: Observed<'_>, context: &Context, taints: &mut Taints) {
        use WorldEvent::{Paused, Resumed, Started};
        let (Observed { event, model, .. }, own) = (observed, self.clients.entry(host).or_default());
        own.old_session.observe(host, observed);
        match &event.data {
            EventData::World(Started { incarnation }) => {
                let is_paused = |(_, node)| model.cluster().state(node) == HostState::Paused;
                let may_have_late_join = *incarnation > 0
                    && (model.undisturbed_since().is_none() || model.cluster().nodes().any(is_paused));
                let Incarnation { exit, old_session, .. } = std::mem::take(own);
                *own = Incarnation {
                    late_join_at: may_have_late_join.then_some(event.at),
                    old_session,
                    ..Incarnation::default()
                };
                if let Some(exit) = exit {
                    taints.get_mut(exit).closed = Some(event.event);
                }
            }
            EventData::Client(HistoryEvent::GroupRevoked { is_lost: true, .. })
                if model.is_disturbed(|other| other == host) =>
            {
                own.late_join_at = Some(event.at)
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
                if let Some(why) = self.generations.explain(host, *error, own.received_since(event.at), model)
                {
                    own.failed_commit.get_or_insert((*error, why));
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
        Observed { event, model, .. }: Observed<'_>,
        context: &Context,
        taints: &Taints,
    ) -> Option<Taint> {
        let (own, error, scope) =
            (self.clients.get_mut(&host)?, reason.client_error(), Subject::Client(host).whole());
        let exit = ContributingEvent::event(event, format!("{} exits: {reason}", model.name(host)));
        let refusal = error.and_then(|error| context.refusals.reason_for(host, error.code()?, model));
        own.end_transaction(host, model);
        let taint = if let Some(cause) = own.cause_of_error(host, reason, refusal, model) {
            Taint::caused_by(exited(error?, cause), scope, exit)
        } else if let Some(feature) = missing_feature(host, error, model) {
            Taint::caused_by(Cause::Blocked(BlockReason::FeatureOff(feature)), scope, exit)
        } else if let Some((fencing, request)) = context.fencings.of_process(host)
            && error.is_some_and(is_fencing_error)
        {
            Taint::new(BlockReason::Fenced(fencing), scope, event.event).with_responsible([request, exit])
        } else if let Some(RefusalReason::OversizedBatch(..)) = refusal {
            context.refusals.oversized(host, Subject::Client(host), model)?
        } else if let Some(cause) = own.cause_of_writer(host, reason, model) {
            Taint::caused_by(cause, scope, exit)
        } else {
            lost_state(host, error?, model, taints)?.derive(scope).with_responsible([exit])
        };
        self.explained.push(ExplainedExit { host, at: event.at, cause: taint.cause.clone() });
        Some(taint)
    }

    /// Returns the recorded cause of a client's exit, if it was legitimate and the client has not restarted.
    pub fn of(&self, host: HostId) -> Option<TaintId> {
        self.clients.get(&host)?.exit
    }
}

/// Returns the feature of a member's group protocol, if it is off and the member got UNSUPPORTED_VERSION.
fn missing_feature(host: HostId, error: Option<ClientError>, model: &Model) -> Option<&'static str> {
    let feature = model.config().groups[model.config().group_of(host)?].feature?;
    if error? == ErrorCode::UnsupportedVersion && model.may_be_feature_off(feature) {
        Some(feature)
    } else {
        None
    }
}

fn exited(error: impl ToString, cause: ExitCause) -> Cause {
    Cause::Blocked(BlockReason::Exited { error: error.to_string(), cause })
}

/// Returns the newest epoch that a leader of a transactional producer's partition of `__transaction_state` has begun. The
/// coordinator loads its state then, which can be long after the controller has committed the epoch.
fn coordinator_epoch(host: HostId, model: &Model) -> Option<LeaderEpoch> {
    let id =
        model.config().producers.iter().find(|producer| producer.host == host)?.transactional_id.as_ref()?;
    Some(model.log(model.transaction_log(id)?).takeover.started_epoch)
}

impl Incarnation {
    fn observe(&mut self, host: HostId, data: &HistoryEvent, failure: Option<Cause>, model: &Model) {
        if !matches!(data, HistoryEvent::Failed { .. }) {
            let is_abort = matches!(data, HistoryEvent::TransactionEnded { is_committed: Some(false) });
            self.aborted_in = if is_abort { coordinator_epoch(host, model) } else { None };
            self.was_bumped = false;
        }
        match data {
            HistoryEvent::Failed { error, .. } => {
                self.failures.retain(|(earlier, _)| earlier != error);
                self.failures.push((*error, failure));
            }
            HistoryEvent::TransactionBegun => {
                (self.transaction_began, self.has_abandoned_transaction) = (Some(model.now()), false);
            }
            HistoryEvent::TransactionEnded { is_committed: None | Some(false) } => {
                self.has_abandoned_transaction =
                    model.client(host).was_injected(ErrorCode::InvalidProducerIdMapping, model.now());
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
        self.has_timed_out |=
            producers.any(|producer| producer.host == host && lasted >= producer.transaction_timeout);
    }

    /// Returns the earliest arrival of a response that the client reads now. Only a pause delays reading, and the
    /// other inputs that have arrived at the same time.
    fn received_since(&self, now: Instant) -> Instant {
        /// The scheduler advances the clock by a fraction of a microsecond for each step.
        const QUEUE_US: u64 = 10;
        let arrival = Instant(now.0.saturating_sub(QUEUE_US));
        if self.resumed_at >= Some(arrival) { self.paused_at } else { arrival }
    }

    /// Returns why the client could legitimately receive the error with which it exits.
    fn cause_of_error(
        &self,
        host: HostId,
        reason: &ExitReason,
        refusal: Option<&RefusalReason>,
        model: &Model,
    ) -> Option<ExitCause> {
        use ErrorCode::*;
        if let Some((error, why)) = self.failed_commit
            && *reason == ExitReason::FailedCommit(error)
        {
            return Some(ExitCause::FailedCommit(why));
        }
        let (error, config) = (reason.client_error()?.code()?, model.config());
        let group = config.group_of(host).map(|name| &config.groups[name]);
        Some(match error {
            _ if model.client(host).was_injected(error, self.received_since(model.now())) => {
                ExitCause::Injected
            }
            UnreleasedInstanceId | GroupMaxSizeReached if refusal.is_none() => return None,
            FencedInstanceId if !has_twin(host, group?, model) => return None,
            _ if group.is_some_and(|group| group.refusals.contains(&(host, error))) => {
                ExitCause::RefusedConfig
            }
            UnreleasedInstanceId if self.old_session.may_be_open(host, model) => ExitCause::OldSession,
            ProducerFenced if self.has_abandoned_transaction => ExitCause::AbandonedTransaction,
            ProducerFenced if self.has_retried_bump(host, model) => ExitCause::RetriedBump,
            OutOfOrderSequenceNumber if self.has_explained_gap => ExitCause::SequenceGap,
            UnknownServerError if matches!(refusal, Some(RefusalReason::FailedUpgrade)) => {
                ExitCause::FailedUpgrade
            }
            _ => return None,
        })
    }

    /// Returns the cause to record if an earlier event can make a client that produces exit for this reason.
    fn cause_of_writer(&self, host: HostId, reason: &ExitReason, model: &Model) -> Option<Cause> {
        let (config, group) = (model.config(), model.config().group_of(host));
        let producer = config.producers.iter().find(|producer| producer.host == host)?;
        // An application passes on the error of a send as it is.
        if let Some((_, cause)) =
            self.failures.iter().find(|(error, _)| *reason == ExitReason::client(*error))
        {
            return cause.clone();
        }
        if let Some(error @ ClientError::RecordTooLarge) = reason.client_error() {
            let limit = exceeded_size_limit(&producer.limits, producer.limits.max_record_bytes)?;
            return Some(Cause::SendFailed(SendFailure { error, limit, names: config.names }));
        }
        if let Some(application) = group.filter(|name| config.streams.contains_key(*name)) {
            return match reason {
                _ if follows_topic_change(reason, application, model) => {
                    Some(exited(reason, ExitCause::TopicChange))
                }
                ExitReason::InvalidTopics { .. } => partial_topology(application, model),
                _ => None,
            };
        }
        let error = reason.client_error()?;
        if error == ErrorCode::InvalidProducerIdMapping {
            return expired_id(host, model);
        }
        let exits = group.is_none_or(|name| config.groups[name].transform.exits_when_fenced);
        if !self.has_timed_out || !exits || !follows_abort(error, producer, model) {
            return None;
        }
        Some(exited(reason, ExitCause::TransactionTimeout))
    }

    /// Returns whether the producer's epoch was bumped after an abort, and its coordinator has changed since.
    fn has_retried_bump(&self, host: HostId, model: &Model) -> bool {
        self.was_bumped
            && self.aborted_in.is_some_and(|epoch| coordinator_epoch(host, model) > Some(epoch))
            && !model.config().has_shared_id(host)
    }
}

fn is_fencing_error(error: ClientError) -> bool {
    use ErrorCode::{InvalidProducerEpoch, InvalidTxnState, ProducerFenced};
    matches!(error.code(), Some(ProducerFenced | InvalidProducerEpoch | InvalidTxnState))
}

/// Returns whether a producer can get this error now, if its coordinator no longer has its transaction open.
fn follows_abort(error: ClientError, producer: &ProducerSpec, model: &Model) -> bool {
    // `sendOffsetsToTransaction` follows the last send, and gives up after `max.block.ms`.
    let waited = model.elapsed_on(producer.host, model.client(producer.host).last_sent_at);
    let sends_offsets = model.config().group_of(producer.host).is_some();
    is_fencing_error(error)
        || error == ClientError::Timeout && sends_offsets && waited >= producer.limits.max_block
}

/// Returns the loss of a producer's id or epoch, if its coordinator then answers with this error. A stream application
/// recovers from that.
fn lost_state<'a>(host: HostId, error: ClientError, model: &Model, taints: &'a Taints) -> Option<&'a Taint> {
    let config = model.config();
    let producer = config.producers.iter().find(|producer| producer.host == host)?;
    if config.group_of(host).is_some_and(|name| config.streams.contains_key(name))
        || !follows_abort(error, producer, model) && error != ErrorCode::InvalidProducerIdMapping
    {
        return None;
    }
    let newest = model.client(host).newest.map_or(records_of(producer).start, |newest| newest.0 as i64);
    taints
        .of(&Subject::Records(None))
        .find(|taint| taint.consequence.is_some() && taint.scope.range.contains(&newest))
}

/// Returns whether deleted topics or added partitions can end a stream application for this reason.
fn follows_topic_change(reason: &ExitReason, application: &str, model: &Model) -> bool {
    let (config, topology) = (model.config(), &model.config().streams[application].topology);
    let planned = |name: &str| config.plan.topic(name).map(|topic| topic.partitions);
    let has_moved = model.offsets_log(application).is_some_and(|log| model.log(log).leaders.len() > 1);
    topology.topics.iter().any(|topic| {
        let (mut counts, mut was_deleted) = (VecMap::new(), false);
        for (_, log) in model.all_logs().filter(|(_, log)| *log.id.partition.topic == *topic.name) {
            *counts.entry(log.id.topic_id).or_insert(0) += 1;
            was_deleted |= log.is_deleted;
        }
        let mut changed =
            counts.values().map(|count| Some(*count)).filter(|count| *count != planned(&topic.name));
        // A topic that was re-created and then grown has had a count that is no longer known.
        let is_unknown = was_deleted && config.grown_topics().any(|name| *name == *topic.name);
        match reason {
            ExitReason::InvalidTopics { is_missing: true, .. } => was_deleted,
            // An assignor can see this topic's new count before those of the others.
            ExitReason::InvalidTopics { .. } => {
                is_unknown
                    || changed.any(|count| {
                        topology
                            .partitions(|name| if *name == *topic.name { count } else { planned(name) })
                            .is_err()
                    })
            }
            // The member reports a task for which the coordinator's metadata has no partition (KIP-1071).
            _ => {
                *reason == ExitReason::client(ErrorCode::InvalidRequest)
                    && config.groups[application].feature == Some(STREAMS_VERSION)
                    && (is_unknown || changed.next().is_some() && (was_deleted || has_moved))
            }
        }
    })
}
