//! What a node of the quorum has in every role: its name, its log, who votes, what it has promised, and what it has yet to say.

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

/// What waits for the quorum state to become durable: messages, facts, events, in order.
#[derive(Debug, Default)]
pub struct Held {
    pub outbox: Outbox,
    pub events: Vec<RaftEvent>,
}

impl Held {
    pub fn fact(&mut self, fact: Observation) {
        self.outbox.fact(fact);
    }

    pub fn reply(&mut self, to: ReplyTo, response: impl Into<Response>) {
        self.outbox.reply(to, response);
    }
}

/// What outlasts the roles. Each of them is handed it for a step.
#[derive(Debug)]
pub struct RaftState {
    pub me: NodeId,
    pub cluster_id: String,
    /// Which disk this is (KIP-853).
    pub directory_id: Uuid,
    pub membership: Membership,
    pub timing: Timing,
    pub quorum: QuorumState,
    pub log: MetadataLog,
    pub snapshot_policy: SnapshotPolicy,
    pub held: Held,
    /// What the node may take.
    pub events: Vec<RaftEvent>,
    /// Set when the node shuts down in an orderly way: until when it waits for somebody else to lead.
    pub shutdown_deadline: Option<Instant>,
    pub defects: DefectSet,
    handed_up_to: Offset,
    next_call: u64,
}

impl RaftState {
    /// What a log and its newest snapshot say, with no epoch yet. Errors: the disk's.
    pub fn open(
        config: &NodeConfig,
        (seed, directory_id): (u64, Uuid),
        (log, snapshot): (MetadataLog, Option<SnapshotContent>),
        now: Instant,
        disk: &dyn Disk,
    ) -> Result<RaftState, RaftError> {
        let mut state = RaftState {
            me: config.node_id,
            cluster_id: config.cluster_id.clone(),
            directory_id,
            membership: Membership::new(config, directory_id),
            timing: Timing::new(&config.broker, &config.defects, seed),
            quorum: QuorumState::default(),
            log,
            snapshot_policy: SnapshotPolicy::new(&config.broker, now),
            held: Held::default(),
            events: Vec::new(),
            shutdown_deadline: None,
            defects: config.defects.clone(),
            handed_up_to: 0,
            next_call: 0,
        };
        if let Some(content) = snapshot {
            state.load(content);
        }
        let unread = state.log.control_batches(state.handed_up_to, disk)?;
        state.note_appended(state.handed_up_to, unread);
        let (offset, voters) = state.membership.known();
        state.held.fact(Observation::VotersKnown { offset, voters });
        Ok(state)
    }

    /// Epoch and leader as they are recorded: also a leader that has resigned since.
    pub fn recorded(&self) -> Leadership {
        Leadership { epoch: self.quorum.epoch, leader: self.quorum.leader }
    }

    /// The leader of `at` and where it is reached, if others cannot know that from their configuration (KIP-853).
    pub fn endpoint_to_tell(&self, at: Leadership) -> Option<(NodeId, &Address)> {
        let leader = at.leader.filter(|leader| !self.membership.sets().is_configured(*leader))?;
        Some((leader, self.membership.address_of(leader)?))
    }

    /// Asks `to`; returns the call's id.
    pub fn call(&mut self, to: NodeId, request: impl Into<Request>) -> u64 {
        self.next_call += 1;
        let timeout = self.timing.request_timeout;
        let (id, request) = (self.next_call, request.into());
        let call = Call { caller: Caller::Raft, id, to, listener: Listener::Controller, request, timeout };
        self.held.outbox.call(call);
        id
    }

    /// Is the request meant for this cluster and this node? A node that does not say is believed (KIP-595).
    pub fn misdirected(&self, cluster_id: Option<&StrBytes>, voter_id: BrokerId) -> Option<ErrorCode> {
        if cluster_id.is_some_and(|id| id.as_str() != self.cluster_id) {
            Some(ErrorCode::InconsistentClusterId)
        } else if voter_id.0 >= 0 && voter_id.0 != self.me.0 {
            Some(ErrorCode::InvalidVoterKey)
        } else {
            None
        }
    }

    /// Hands up every committed batch that was not handed up yet.
    pub fn hand_up_committed(&mut self, disk: &dyn Disk) -> Result<(), RaftError> {
        if self.handed_up_to < self.log.high_watermark() {
            self.membership.note_committed(self.log.high_watermark());
            for batch in self.log.committed_from(self.handed_up_to, disk)? {
                self.handed_up_to = batch.last_offset + 1;
                self.snapshot_policy.committed(&batch);
                self.held.events.push(RaftEvent::Committed(batch));
            }
        }
        Ok(())
    }

    /// The log starts anew behind a snapshot of the leader; everything in it is committed.
    /// Errors: it ends below what is known to be committed here; the disk's.
    pub fn install_snapshot(
        &mut self,
        content: SnapshotContent,
        disk: &mut dyn Disk,
    ) -> Result<(), RaftError> {
        self.may_begin_at(content.metadata.end_offset)?;
        self.log.start_anew(content.id(), disk, &mut self.held.outbox)?;
        self.load(content);
        Ok(())
    }

    /// May a snapshot that ends here take the place of the log? Errors: more is known to be committed.
    pub fn may_begin_at(&self, to: Offset) -> Result<(), RaftError> {
        let high_watermark = self.log.high_watermark();
        if to < high_watermark {
            return Err(RaftError::TruncationBelowHighWatermark { to, high_watermark });
        }
        Ok(())
    }

    /// Hands a snapshot up: its voters count, and what comes next continues at its end.
    fn load(&mut self, SnapshotContent { metadata, voters }: SnapshotContent) {
        let (offset, epoch, digest) = (metadata.end_offset, metadata.epoch, metadata.digest());
        let before = self.membership.sets().latest().clone();
        self.membership.sets_mut().restart(offset, voters);
        if *self.membership.sets().latest() != before {
            self.voters_changed();
        }
        self.handed_up_to = offset;
        self.held.fact(Observation::SnapshotLoaded { offset, epoch, digest });
        self.held.events.push(RaftEvent::SnapshotLoaded(metadata));
    }

    /// What was appended from `from` to the end of the log may name voters.
    pub fn note_appended(&mut self, from: Offset, appended: Bytes) {
        let mut has_changed = false;
        for batch in batches(appended).map_while(Result::ok) {
            let is_in_log = from <= batch.header.base_offset && batch.header.last_offset() < self.log.end();
            if batch.header.is_control() && is_in_log {
                for (offset, set) in sets_in(&batch) {
                    self.membership.sets_mut().note(offset, set);
                    has_changed = true;
                }
            }
        }
        if has_changed {
            self.voters_changed();
        }
    }

    /// The log was cut: a set whose record is gone counts no more (KIP-853).
    pub fn note_truncated(&mut self) {
        let before = self.membership.sets().latest_offset();
        self.membership.sets_mut().truncate(self.log.end());
        if self.membership.sets().latest_offset() != before {
            self.voters_changed();
        }
    }

    /// Another set counts.
    pub fn voters_changed(&mut self) {
        self.membership.adopt_latest(self.log.high_watermark());
        let (offset, voters) = self.membership.known();
        self.held.fact(Observation::VotersChanged { offset, voters });
    }
}
