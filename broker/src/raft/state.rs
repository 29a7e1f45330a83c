//! The Raft state shared by all roles: the node's identity, log, voter set, quorum state and held outputs.

use bytes::Bytes;

use super::membership::Membership;
use super::metadata_log::MetadataLog;
use super::quorum_state::QuorumState;
use super::snapshot_file::SnapshotContent;
use super::snapshot_policy::SnapshotPolicy;
use super::timing::Timing;
use super::voters::sets_in;
use super::{Leadership, RaftError, RaftEvent};
use crate::config::NodeConfig;
use crate::defects::DefectSet;
use crate::ids::{NodeId, Offset, Uuid};
use crate::io::{Address, Disk, Listener};
use crate::log::batches;
use crate::rpc::{Call, Caller, Outbox, ReplyTo};
use crate::time::Instant;
use crate::trace::Observation;
use crate::wire::messages::BrokerId;
use crate::wire::{ErrorCode, Request, Response, StrBytes};

/// The messages, observer events and Raft events that are held, in order, until the quorum state is durable.
#[derive(Debug, Default)]
pub struct HeldOutputs {
    pub outbox: Outbox,
    pub events: Vec<RaftEvent>,
}

impl HeldOutputs {
    pub fn emit(&mut self, observation: Observation) {
        self.outbox.emit(observation);
    }

    pub fn reply(&mut self, to: ReplyTo, response: impl Into<Response>) {
        self.outbox.reply(to, response);
    }
}

/// The Raft state that outlives role changes. It is passed to the current role on each step.
#[derive(Debug)]
pub struct RaftState {
    pub me: NodeId,
    pub cluster_id: String,
    /// This node's directory id (KIP-853).
    pub directory_id: Uuid,
    pub membership: Membership,
    pub timing: Timing,
    pub quorum: QuorumState,
    pub log: MetadataLog,
    pub snapshot_policy: SnapshotPolicy,
    pub held: HeldOutputs,
    /// The events that are ready to be delivered to the node.
    pub events: Vec<RaftEvent>,
    /// During a graceful shutdown, the time until which the node waits for another leader.
    pub shutdown_deadline: Option<Instant>,
    pub defects: DefectSet,
    /// Whether this node's release runs and answers pre-votes (KIP-996).
    pub has_pre_vote: bool,
    delivered_to: Offset,
    next_call: u64,
}

impl RaftState {
    /// Builds the state from the log and its newest snapshot. The quorum state (epoch, leader, vote) is not
    /// set yet.
    ///
    /// # Errors
    ///
    /// Returns any disk error.
    pub fn open(
        config: &NodeConfig,
        seed: u64,
        directory_id: Uuid,
        log: MetadataLog,
        snapshot: Option<SnapshotContent>,
        now: Instant,
        disk: &dyn Disk,
    ) -> Result<RaftState, RaftError> {
        let mut state = RaftState {
            me: config.node_id,
            cluster_id: config.cluster_id.clone(),
            has_pre_vote: config.broker.release.behaviour().has_pre_vote,
            directory_id,
            membership: Membership::new(config, directory_id),
            timing: Timing::new(&config.broker, &config.defects, seed),
            quorum: QuorumState::default(),
            log,
            snapshot_policy: SnapshotPolicy::new(config, now),
            held: HeldOutputs::default(),
            events: Vec::new(),
            shutdown_deadline: None,
            defects: config.defects.clone(),
            delivered_to: 0,
            next_call: 0,
        };
        if let Some(content) = snapshot {
            state.load(content);
        }
        let unread = state.log.control_batches(state.delivered_to, disk)?;
        state.note_appended(state.delivered_to, unread);
        let (offset, voters) = state.membership.current_voters();
        state.held.emit(Observation::VotersKnown { offset, voters });
        Ok(state)
    }

    /// Returns the epoch and leader in the quorum state, even if that leader has since resigned.
    pub fn recorded_leadership(&self) -> Leadership {
        Leadership { epoch: self.quorum.epoch, leader: self.quorum.leader }
    }

    /// Returns the quorum leader named in `at` and its address, if peers cannot know the address from their
    /// configuration (KIP-853).
    pub fn leader_endpoint_hint(&self, at: Leadership) -> Option<(NodeId, &Address)> {
        let leader = at.leader.filter(|leader| !self.membership.sets().is_configured(*leader))?;
        Some((leader, self.membership.address_of(leader)?))
    }

    /// Sends a request to node `to` and returns the call id.
    pub fn call(&mut self, to: NodeId, request: impl Into<Request>) -> u64 {
        self.next_call += 1;
        let timeout = self.timing.request_timeout;
        let id = self.next_call;
        let request = request.into();
        let call = Call { caller: Caller::Raft, id, to, listener: Listener::Controller, request, timeout };
        self.held.outbox.call(call);
        id
    }

    /// Returns the error for a request addressed to another cluster or voter. An absent id is accepted
    /// (KIP-595).
    pub fn recipient_error(&self, cluster_id: Option<&StrBytes>, voter_id: BrokerId) -> Option<ErrorCode> {
        if cluster_id.is_some_and(|id| id.as_str() != self.cluster_id) {
            Some(ErrorCode::InconsistentClusterId)
        } else if voter_id.0 >= 0 && voter_id.0 != self.me.0 {
            Some(ErrorCode::InvalidVoterKey)
        } else {
            None
        }
    }

    /// Delivers to the node every committed batch that has not been delivered yet.
    pub fn deliver_committed(&mut self, disk: &dyn Disk) -> Result<(), RaftError> {
        if self.delivered_to < self.log.high_watermark() {
            self.membership.note_committed(self.log.high_watermark());
            for batch in self.log.committed_from(self.delivered_to, disk)? {
                self.delivered_to = batch.last_offset + 1;
                self.snapshot_policy.on_committed(&batch);
                self.held.events.push(RaftEvent::Committed(batch));
            }
        }
        Ok(())
    }

    /// Replaces the log with a snapshot fetched from the leader. Everything in the snapshot is committed.
    ///
    /// # Errors
    ///
    /// Fails on a disk error, or if the snapshot ends below the local high watermark.
    pub fn install_snapshot(
        &mut self,
        content: SnapshotContent,
        disk: &mut dyn Disk,
    ) -> Result<(), RaftError> {
        self.check_snapshot_end(content.metadata.end_offset)?;
        self.log.reset_to_snapshot(content.id(), disk, &mut self.held.outbox)?;
        self.load(content);
        Ok(())
    }

    /// Checks that a snapshot with end offset `to` may replace the log.
    ///
    /// # Errors
    ///
    /// Fails if `to` is below the local high watermark.
    pub fn check_snapshot_end(&self, to: Offset) -> Result<(), RaftError> {
        let high_watermark = self.log.high_watermark();
        if to < high_watermark {
            return Err(RaftError::TruncationBelowHighWatermark { to, high_watermark });
        }
        Ok(())
    }

    /// Delivers a snapshot to the node and adopts its voter set. Later batches continue from its end offset.
    fn load(&mut self, SnapshotContent { metadata, voters }: SnapshotContent) {
        let offset = metadata.end_offset;
        let epoch = metadata.epoch;
        let digest = metadata.digest();
        let before = self.membership.sets().latest().clone();
        self.membership.sets_mut().reset(offset, voters);
        if *self.membership.sets().latest() != before {
            self.voters_changed();
        }
        self.delivered_to = offset;
        self.held.emit(Observation::SnapshotLoaded { offset, epoch, digest });
        self.held.events.push(RaftEvent::SnapshotLoaded(metadata));
    }

    /// Applies any voter set records in the batches just appended, from offset `from` to the end of the log.
    pub fn note_appended(&mut self, from: Offset, appended: Bytes) {
        let mut has_changed = false;
        for batch in batches(appended).map_while(Result::ok) {
            let is_in_log = from <= batch.header.base_offset && batch.header.last_offset() < self.log.end();
            if batch.header.is_control() && is_in_log {
                for (offset, set) in sets_in(&batch) {
                    self.membership.sets_mut().add(offset, set);
                    has_changed = true;
                }
            }
        }
        if has_changed {
            self.voters_changed();
        }
    }

    /// Discards the voter sets whose records were removed by a truncation (KIP-853).
    pub fn note_truncated(&mut self) {
        let before = self.membership.sets().latest_offset();
        self.membership.sets_mut().truncate(self.log.end());
        if self.membership.sets().latest_offset() != before {
            self.voters_changed();
        }
    }

    /// Adopts the latest voter set and emits the event for the change.
    pub fn voters_changed(&mut self) {
        self.membership.adopt_latest(self.log.high_watermark());
        let (offset, voters) = self.membership.current_voters();
        self.held.emit(Observation::VotersChanged { offset, voters });
    }
}
