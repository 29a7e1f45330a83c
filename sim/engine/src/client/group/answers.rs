//! Handles the group coordinator's responses to a member.

use std::sync::Arc;

use broker::defects::Defect;
use broker::time::Instant;
use broker::wire::messages::{JoinGroupResponse, SyncGroupResponse};
use broker::wire::{ErrorCode, NO_ERROR, Response};

use super::Assignor;
use super::assignor::MemberAssignments;
use super::coordinator::{Ask, Coordinator};
use super::membership::{Membership, Stage};
use super::subscription::{Share, assigned, assignment, subscriber};
use crate::client::cluster::Answer;
use crate::host::Outputs;

/// A JoinGroup response that made this member the leader while it lacked the metadata of a subscribed topic.
/// It waits for one metadata update before it assigns. Source: `ConsumerCoordinator.updateGroupSubscription`.
#[derive(Debug)]
pub(super) struct Election {
    response: JoinGroupResponse,
    attempt: u64,
    metadata_version: u64,
}

impl Membership {
    /// Handles the response to one of the member's requests.
    pub fn answered(
        &mut self,
        answer: Answer<Ask>,
        coordinator: &mut Coordinator,
        now: Instant,
        out: &mut Outputs,
    ) {
        let attempt = self.attempt;
        match (answer.tag, answer.result) {
            (Ask::Join { attempt: of }, Ok(Response::JoinGroup(response))) if of == attempt => {
                self.joined(&response, coordinator, now, out);
            }
            (Ask::Sync { attempt: of }, Ok(Response::SyncGroup(response))) if of == attempt => {
                self.synced(&response, coordinator, now);
            }
            // A member that is waiting for its assignment already knows about the rebalance.
            (Ask::Heartbeat { attempt: of }, Ok(Response::Heartbeat(response)))
                if of == attempt
                    && self.stage == Stage::Syncing
                    && response.error_code == ErrorCode::RebalanceInProgress.code() =>
            {
                coordinator.heard(now);
            }
            (Ask::Heartbeat { attempt: of }, Ok(Response::Heartbeat(response))) if of == attempt => {
                self.refused(response.error_code, coordinator, now);
            }
            (Ask::RemoteHeartbeat { attempt: of }, result) if of == attempt => {
                self.remote_answered(result, coordinator, now);
            }
            (Ask::Leave, _) if self.stage == Stage::Leaving => self.stage = Stage::Gone,
            // No response: restart the join.
            (Ask::Join { attempt: of } | Ask::Sync { attempt: of }, Err(_)) if of == attempt => {
                self.stage = Stage::Outside;
                coordinator.back_off(now);
            }
            // Responses to earlier attempts are obsolete, and a lost heartbeat is followed by another.
            _ => {}
        }
    }

    fn joined(
        &mut self,
        response: &JoinGroupResponse,
        coordinator: &mut Coordinator,
        now: Instant,
        out: &mut Outputs,
    ) {
        if response.error_code == ErrorCode::MemberIdRequired.code() {
            self.member_id = Arc::from(response.member_id.as_str());
            self.stage = Stage::Outside;
            return;
        }
        if response.error_code != NO_ERROR {
            return self.refused(response.error_code, coordinator, now);
        }
        coordinator.heard(now);
        self.member_id = Arc::from(response.member_id.as_str());
        self.generation = response.generation_id;
        if *response.leader == *response.member_id && !coordinator.knows_topics() {
            coordinator.request_update();
            self.election = Some(Election {
                response: response.clone(),
                attempt: self.attempt,
                metadata_version: coordinator.metadata_version(),
            });
            self.stage = Stage::Syncing;
            self.heartbeat_at = now + self.config.heartbeat_interval;
            return;
        }
        self.assign(response, coordinator, now, out);
    }

    /// Continues a rebalance once the leader has received the metadata that it was waiting for.
    pub fn resume_election(&mut self, coordinator: &mut Coordinator, now: Instant, out: &mut Outputs) {
        let (attempt, is_syncing) = (self.attempt, self.stage == Stage::Syncing);
        self.election.take_if(|election| election.attempt != attempt || !is_syncing);
        let is_due = |election: &mut Election| {
            election.metadata_version < coordinator.metadata_version() && coordinator.ready(now, out)
        };
        if let Some(election) = self.election.take_if(is_due) {
            self.assign(&election.response, coordinator, now, out);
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
        self.decided_on = leads.then(|| coordinator.partition_counts());
        if leads && self.custom.is_some() {
            return self.ask_application(response);
        }
        let assignor = protocol.as_deref().and_then(Assignor::find);
        let shares = match assignor.filter(|_| leads && !response.skip_assignment) {
            Some(assignor) => self.compute_assignment(assignor, response, coordinator),
            None => MemberAssignments::new(),
        };
        let shares = shares.into_iter().map(|(id, share)| (id, assignment(&share))).collect();
        self.sync(shares, protocol, coordinator, now, out);
    }

    /// Computes the assignment of all members, as the group leader.
    ///
    /// Differs from Kafka: the leader assigns only the topics that it subscribes to itself.
    fn compute_assignment(
        &self,
        assignor: Assignor,
        response: &JoinGroupResponse,
        coordinator: &Coordinator,
    ) -> MemberAssignments {
        let members: Vec<_> = response.members.iter().map(|member| subscriber(assignor, member)).collect();
        let believes = self.member.defects.has(Defect::OldClaimsBelieved);
        assignor.assign(&members, &coordinator.partition_counts(), believes)
    }

    fn synced(&mut self, response: &SyncGroupResponse, coordinator: &mut Coordinator, now: Instant) {
        if response.error_code != NO_ERROR {
            return self.refused(response.error_code, coordinator, now);
        }
        coordinator.heard(now);
        self.written_id = self.member_id.clone();
        self.last = Share { generation: self.generation, partitions: assigned(&response.assignment) };
        self.custom.iter_mut().for_each(|custom| custom.given = response.assignment.clone());
        self.is_given = true;
        self.heartbeat_at = now + self.config.heartbeat_interval;
        self.stage = Stage::Stable;
    }

    /// Handles an error code from the coordinator, or [`NO_ERROR`] in response to a heartbeat or a commit.
    pub fn refused(&mut self, code: i16, coordinator: &mut Coordinator, now: Instant) {
        use ErrorCode::*;
        if code == NO_ERROR {
            return coordinator.heard(now);
        }
        let was_stable = self.stage == Stage::Stable;
        let is_joining = matches!(self.stage, Stage::Joining | Stage::Syncing);
        if !was_stable && !is_joining {
            return;
        }
        match ErrorCode::try_from_code(code) {
            Some(RebalanceInProgress) => {
                coordinator.heard(now);
                self.must_join = true;
            }
            Some(error @ (UnknownMemberId | IllegalGeneration | FencedMemberEpoch | GroupIdNotFound)) => {
                // Kafka's consumer treats its partitions as lost only if it is not joining; otherwise it
                // keeps reading and claims them until it gets a new assignment (KAFKA-12984). A stateful
                // application is notified immediately.
                self.is_lost |= was_stable || self.custom.is_some();
                let id = self.member_id.clone();
                self.forget();
                if error == IllegalGeneration {
                    self.member_id = id;
                }
                self.stage = Stage::Outside;
            }
            Some(FencedInstanceId) => {
                (self.is_lost, self.is_fenced) = (true, true);
                self.stage = Stage::Gone;
            }
            _ => coordinator.refused(code, now),
        }
        if matches!(self.stage, Stage::Joining | Stage::Syncing) {
            self.stage = Stage::Outside;
        }
    }
}
