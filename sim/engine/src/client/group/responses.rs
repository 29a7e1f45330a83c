//! Handles the group coordinator's responses to a member.

use std::sync::Arc;

use broker::collections::VecSet;
use broker::defects::Defect;
use broker::time::Instant;
use broker::wire::messages::{JoinGroupResponse, SyncGroupResponse};
use broker::wire::{ApiKey, ErrorCode, NO_ERROR, Response};
use plan::history::HistoryEvent;

use super::Assignor;
use super::assignor::MemberAssignments;
use super::coordinator::{Coordinator, RequestTag};
use super::membership::{Membership, Stage};
use super::subscription::{MemberAssignment, assigned, assignment, subscriber};
use crate::client::cluster::ClientResponse;
use crate::client::reactions::{ClientKind, Reaction};
use crate::host::Outputs;

/// A JoinGroup response that made this member the leader while it lacked the metadata of a subscribed topic.
/// It waits for one metadata update before it assigns. Source: `ConsumerCoordinator.updateGroupSubscription`.
#[derive(Debug)]
pub(super) struct DeferredAssignment {
    response: JoinGroupResponse,
    attempt: u64,
    metadata_version: u64,
}

impl Membership {
    /// Handles the response to one of the member's requests.
    pub fn on_response(
        &mut self,
        completed: ClientResponse<RequestTag>,
        coordinator: &mut Coordinator,
        now: Instant,
        out: &mut Outputs,
    ) {
        let attempt = self.attempt;
        match (completed.tag, completed.result) {
            (RequestTag::JoinGroup { attempt: of }, Ok(Response::JoinGroup(response))) if of == attempt => {
                self.on_join_response(&response, coordinator, now, out);
            }
            (RequestTag::SyncGroup { attempt: of }, Ok(Response::SyncGroup(response))) if of == attempt => {
                self.on_sync_response(&response, coordinator, now);
            }
            // A member that is waiting for its assignment already knows about the rebalance.
            (RequestTag::Heartbeat { attempt: of }, Ok(Response::Heartbeat(response)))
                if of == attempt
                    && self.stage == Stage::Syncing
                    && response.error_code == ErrorCode::RebalanceInProgress.code() =>
            {
                coordinator.on_success(now);
            }
            (RequestTag::Heartbeat { attempt: of }, Ok(Response::Heartbeat(response))) if of == attempt => {
                if [NO_ERROR, ErrorCode::RebalanceInProgress.code()].contains(&response.error_code) {
                    self.confirmed_at = now;
                }
                self.on_error_code(ApiKey::Heartbeat, response.error_code, coordinator, now);
            }
            (RequestTag::GroupHeartbeat { attempt: of }, result) if of == attempt => {
                self.on_heartbeat_response(result, coordinator, now, out);
            }
            (RequestTag::FindCoordinator, Ok(Response::FindCoordinator(response))) => {
                let error = response
                    .coordinators
                    .first()
                    .and_then(|coordinator| ErrorCode::try_from_code(coordinator.error_code));
                if let Some(error) =
                    error.filter(|error| self.reaction(ApiKey::FindCoordinator, *error).is_fatal)
                {
                    self.fail(error);
                }
            }
            (RequestTag::LeaveGroup, _) if self.stage == Stage::Leaving => self.stage = Stage::Closed,
            // No response: restart the join.
            (RequestTag::JoinGroup { attempt: of } | RequestTag::SyncGroup { attempt: of }, Err(_))
                if of == attempt =>
            {
                self.stage = Stage::Unjoined;
                coordinator.back_off(now);
            }
            // Responses to earlier attempts are obsolete, and a lost heartbeat is followed by another.
            _ => {}
        }
    }

    fn on_join_response(
        &mut self,
        response: &JoinGroupResponse,
        coordinator: &mut Coordinator,
        now: Instant,
        out: &mut Outputs,
    ) {
        if response.error_code == ErrorCode::MemberIdRequired.code() {
            self.member_id = Arc::from(response.member_id.as_str());
            self.stage = Stage::Unjoined;
            return;
        }
        if response.error_code != NO_ERROR {
            if let Some(error @ (ErrorCode::InconsistentGroupProtocol | ErrorCode::GroupMaxSizeReached)) =
                ErrorCode::try_from_code(response.error_code)
                && !self.reaction(ApiKey::JoinGroup, error).is_fatal
            {
                out.history.push(HistoryEvent::JoinRefused { error: error.into() });
            }
            return self.on_error_code(ApiKey::JoinGroup, response.error_code, coordinator, now);
        }
        coordinator.on_success(now);
        self.member_id = Arc::from(response.member_id.as_str());
        self.generation = response.generation_id;
        self.compared_metadata_version = None;
        if let Some(assignor) = response.protocol_name.as_deref().and_then(Assignor::find) {
            let others = response.members.iter().flat_map(|member| subscriber(assignor, member).topics);
            let topics: VecSet<_> = others.chain(self.member.topics.iter().cloned()).collect();
            coordinator.set_group_topics(topics.into_iter().collect());
        }
        if *response.leader == *response.member_id && !coordinator.knows_topics() {
            coordinator.request_update();
            self.deferred_assignment = Some(DeferredAssignment {
                response: response.clone(),
                attempt: self.attempt,
                metadata_version: coordinator.metadata_version(),
            });
            self.stage = Stage::Syncing;
            self.schedule_heartbeat(self.config.heartbeat_interval, now);
            return;
        }
        self.assign(response, coordinator, now, out);
    }

    /// Continues a rebalance once the leader has received the metadata that it was waiting for.
    pub fn resume_deferred_assignment(
        &mut self,
        coordinator: &mut Coordinator,
        now: Instant,
        out: &mut Outputs,
    ) {
        let attempt = self.attempt;
        let is_syncing = self.stage == Stage::Syncing;
        self.deferred_assignment.take_if(|deferred| deferred.attempt != attempt || !is_syncing);
        let is_due = |deferred: &mut DeferredAssignment| {
            deferred.metadata_version < coordinator.metadata_version() && coordinator.ready(now, out)
        };
        if let Some(deferred) = self.deferred_assignment.take_if(is_due) {
            self.assign(&deferred.response, coordinator, now, out);
        }
    }

    /// Sends SyncGroup, with the assignment if this member is the leader.
    fn assign(
        &mut self,
        response: &JoinGroupResponse,
        coordinator: &mut Coordinator,
        now: Instant,
        out: &mut Outputs,
    ) {
        let protocol = response.protocol_name.clone();
        // A leader that is told to skip the assignment sends none (KIP-814).
        let leads = *response.leader == *response.member_id;
        self.assigned_partition_counts = leads.then(|| coordinator.partition_counts());
        if leads && self.custom.is_some() {
            return self.start_custom_assignment(response);
        }
        let assignor = protocol.as_deref().and_then(Assignor::find);
        let assignments = match assignor {
            Some(assignor) if leads && !response.skip_assignment => {
                self.compute_assignment(assignor, response, coordinator)
            }
            _ => MemberAssignments::new(),
        };
        let assignments =
            assignments.into_iter().map(|(id, partitions)| (id, assignment(&partitions))).collect();
        self.sync(assignments, protocol, coordinator, now, out);
    }

    /// Computes the assignment of all members, as the group leader.
    fn compute_assignment(
        &self,
        assignor: Assignor,
        response: &JoinGroupResponse,
        coordinator: &Coordinator,
    ) -> MemberAssignments {
        let members: Vec<_> = response.members.iter().map(|member| subscriber(assignor, member)).collect();
        let accepts_stale_claims = self.member.defects.has(Defect::OldClaimsBelieved);
        super::assignor::assign(assignor, &members, &coordinator.partition_counts(), accepts_stale_claims)
    }

    fn on_sync_response(
        &mut self,
        response: &SyncGroupResponse,
        coordinator: &mut Coordinator,
        now: Instant,
    ) {
        if response.error_code != NO_ERROR {
            return self.on_error_code(ApiKey::SyncGroup, response.error_code, coordinator, now);
        }
        coordinator.on_success(now);
        self.confirmed_at = now;
        self.persisted_id = self.member_id.clone();
        self.last_assignment =
            MemberAssignment { generation: self.generation, partitions: assigned(&response.assignment) };
        if let Some(custom) = &mut self.custom {
            custom.encoded_assignment = response.assignment.clone();
        }
        self.has_new_assignment = true;
        self.schedule_heartbeat(self.config.heartbeat_interval, now);
        self.stage = Stage::Stable;
    }

    /// Returns how this member reacts to an error.
    pub fn reaction(&self, api: ApiKey, error: ErrorCode) -> Reaction {
        let client = if self.remote.is_some() { ClientKind::Consumer } else { ClientKind::Classic };
        Reaction::of(self.member.library, client, api, error)
    }

    fn fail(&mut self, error: ErrorCode) {
        self.is_lost = true;
        self.fatal_error = Some(error);
        self.stage = Stage::Closed;
    }

    /// Handles an error code from the coordinator, or [`NO_ERROR`] in response to a heartbeat or a commit.
    pub fn on_error_code(&mut self, api: ApiKey, code: i16, coordinator: &mut Coordinator, now: Instant) {
        use ErrorCode::*;
        let Some(error) = ErrorCode::try_from_code(code) else { return coordinator.on_success(now) };
        let is_joining = matches!(self.stage, Stage::Joining | Stage::Syncing);
        if self.stage != Stage::Stable && !is_joining {
            return;
        }
        let reaction = self.reaction(api, error);
        if reaction.is_fatal {
            return self.fail(error);
        }
        if reaction.loses || is_joining && matches!(error, UnknownMemberId | IllegalGeneration) {
            // Kafka's consumer treats its partitions as lost only if it is not joining; otherwise it
            // keeps reading and claims them until it gets a new assignment (KAFKA-12984). A stateful
            // application is notified immediately.
            self.is_lost |= !is_joining || self.custom.is_some();
            let id = self.member_id.clone();
            self.reset_generation();
            if error == IllegalGeneration {
                self.member_id = id;
            }
            self.stage = Stage::Unjoined;
        } else if reaction.rejoins || is_joining && error == RebalanceInProgress {
            coordinator.on_success(now);
            self.must_join = true;
        } else {
            coordinator.on_retriable_error(reaction.rediscovers, now);
        }
        if is_joining {
            self.stage = Stage::Unjoined;
        }
    }
}
