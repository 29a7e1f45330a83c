//! One term as the active controller.

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::alter_partition::alter_partition;
use super::brokers::{self, HeartbeatResult};
use super::deferred::DeferredQueue;
use super::elect_leaders::elect_leaders;
use super::preferred::balance_leaders;
use super::producer_ids::allocate_producer_ids;
use super::sessions::Sessions;
use super::unclean::elect_unclean_leaders;
use super::{
    ControllerContext, ControllerResult, acls, evaluate_admin_request, features, log_dirs, migration,
    reassignment, scram, unregister,
};
use crate::config::{BrokerConfig, NodeConfig};
use crate::defects::{Defect, DefectSet};
use crate::idle::IdleTimers;
use crate::ids::{LeaderEpoch, NodeId, Offset};
use crate::invariant;
use crate::metadata::{
    METADATA_VERSION, MetadataDelta, MetadataImage, MetadataLog, MetadataRecord, NoOpRecord, NotLeader,
};
use crate::rpc::{Outbox, ReplyTo};
use crate::time::{Duration, Instant, earliest};
use crate::timing::{Periodic, ProcessTiming};
use crate::wire::messages::{BrokerHeartbeatRequest, BrokerRegistrationRequest};
use crate::wire::{Request, Response};

/// The state that the active controller holds in addition to the committed metadata (CTL-1).
///
/// *Invariant:* `current` is the committed image plus every batch written in this term, applied in order.
/// `next_offset` is the offset of the next record in the log.
#[derive(Debug)]
pub(super) struct Term {
    cluster_id: String,
    node_id: NodeId,
    settings: BrokerConfig,
    defects: DefectSet,
    timing: ProcessTiming,
    epoch: LeaderEpoch,
    current: MetadataImage,
    next_offset: Offset,
    sessions: Sessions,
    deferred: DeferredQueue,
    next_noop: Option<Instant>,
    next_balance: Option<Instant>,
    next_unclean: Option<Instant>,
    rng: ChaCha8Rng,
}

/// Returns when the next no-op record is due after `now`, or `None` if `metadata.max.idle.interval.ms` is 0.
/// Source: KIP-835.
fn next_noop(settings: &BrokerConfig, timing: ProcessTiming, now: Instant) -> Option<Instant> {
    let interval = settings.metadata_max_idle_interval;
    if interval.is_zero() { None } else { Some(timing.next(Periodic::NoOpRecord, interval, now)) }
}

impl Term {
    /// Begins a term (one period as the active controller) on top of the committed image and writes a first
    /// batch, which establishes the log's end offset. The cluster's first term writes the initial feature
    /// levels and SCRAM credentials, and later terms write a no-op record. All broker sessions are reset
    /// (CTL-3). Fails if the node is no longer the quorum leader.
    pub(super) fn begin(
        config: &NodeConfig,
        seed: u64,
        committed: &MetadataImage,
        epoch: LeaderEpoch,
        now: Instant,
        log: &mut dyn MetadataLog,
    ) -> Result<Term, NotLeader> {
        let mut first = if committed.features.contains_key(METADATA_VERSION) {
            vec![NoOpRecord {}.into()]
        } else {
            let credentials = config.security.iter().flat_map(|security| &security.initial_credentials);
            features::initial_levels(config.broker.release, &config.features)
                .into_iter()
                .chain(credentials.cloned().map(Into::into))
                .collect()
        };
        first.extend(migration::activation_record(config, committed));
        let last = log.append(epoch, first.iter().map(MetadataRecord::encode).collect(), now)?;
        let mut current = committed.clone();
        for (offset, record) in (last + 1 - first.len() as i64..).zip(&first) {
            current.apply(offset, record, &mut MetadataDelta::default());
        }
        current.advance_applied(last, epoch);
        // One random stream per term, so a node that boots twice with the same seed never generates a
        // duplicate topic id.
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(u64::from(epoch.unsigned_abs()));
        let mut term = Term {
            cluster_id: config.cluster_id.clone(),
            node_id: config.node_id,
            settings: config.broker.clone(),
            defects: config.defects.clone(),
            timing: config.timing,
            epoch,
            sessions: Sessions::begin(config, &current, now),
            current,
            next_offset: last + 1,
            deferred: DeferredQueue::new(committed.applied_offset),
            next_noop: next_noop(&config.broker, config.timing, now),
            next_balance: None,
            next_unclean: None,
            rng,
        };
        term.schedule_elections(now);
        Ok(term)
    }

    /// Schedules the checks for preferred and for unclean elections, unless they are scheduled.
    fn schedule_elections(&mut self, now: Instant) {
        let is_periodic = self.settings.release.behaviour().has_periodic_elections;
        let partitions = || self.current.partitions().map(|(_, _, partition)| partition);
        if self.next_balance.is_none()
            && self.settings.auto_leader_rebalance
            && (is_periodic || partitions().any(|partition| partition.leader != partition.preferred()))
        {
            let interval = self.settings.leader_imbalance_check_interval.max(Duration::from_secs(1));
            self.next_balance = Some(self.timing.next(Periodic::LeaderImbalanceCheck, interval, now));
        }
        if self.next_unclean.is_none()
            && (is_periodic || partitions().any(|partition| partition.leader.is_none()))
        {
            let interval = self.settings.unclean_leader_election_interval.max(Duration::from_millis(1));
            self.next_unclean = Some(self.timing.next(Periodic::UncleanElection, interval, now));
        }
    }

    /// Returns the KRaft leader epoch in which this controller is active.
    pub(super) fn epoch(&self) -> LeaderEpoch {
        self.epoch
    }

    /// Returns the time since a broker's last heartbeat, at most the session timeout.
    pub(super) fn time_since_heartbeat(&self, broker: NodeId, now: Instant) -> Duration {
        self.settings.session_timeout.saturating_sub(self.sessions.time_left(broker, now))
    }

    /// Returns the metadata image including uncommitted records.
    pub(super) fn image(&self) -> &MetadataImage {
        &self.current
    }

    fn context(&self) -> ControllerContext<'_> {
        ControllerContext {
            image: &self.current,
            node_id: Some(self.node_id),
            settings: &self.settings,
            defects: &self.defects,
        }
    }

    /// Ends the term and fails all pending requests with NOT_CONTROLLER. Returns the term's image, whose
    /// uncommitted changes must be discarded.
    pub(super) fn end(self, out: &mut Outbox) -> MetadataImage {
        self.deferred.fail_all(out);
        self.current
    }

    /// Sends the pending responses that wait for an offset up to `offset`, which is now committed.
    pub(super) fn complete_up_to(&mut self, offset: Offset, out: &mut Outbox) {
        self.deferred.complete_up_to(offset, out);
    }

    /// Advances `next_offset` past any control records that the Raft layer has appended itself (KIP-853).
    fn catch_up_with(&mut self, log: &dyn MetadataLog) {
        self.next_offset = log.next_offset().map_or(self.next_offset, |next| next.max(self.next_offset));
    }

    /// Appends a batch and applies it to the uncommitted image immediately. Fails without any change if the
    /// node is no longer the quorum leader.
    fn write(
        &mut self,
        records: &[MetadataRecord],
        now: Instant,
        log: &mut dyn MetadataLog,
    ) -> Result<(), NotLeader> {
        if records.is_empty() {
            return Ok(());
        }
        let last = log.append(self.epoch, records.iter().map(MetadataRecord::encode).collect(), now)?;
        invariant!(
            last + 1 == self.next_offset + records.len() as i64,
            "a batch of {} metadata records was expected to start at offset {}, but ends at offset {last}",
            records.len(),
            self.next_offset
        );
        let mut delta = MetadataDelta::default();
        for (offset, record) in (self.next_offset..).zip(records) {
            self.current.apply(offset, record, &mut delta);
        }
        self.current.advance_applied(last, self.epoch);
        self.next_offset = last + 1;
        self.schedule_elections(now);
        Ok(())
    }

    /// Writes the metadata that was copied from ZooKeeper. A rejected write is ignored, because the resignation
    /// will follow.
    pub(super) fn write_copy(&mut self, records: &[MetadataRecord], now: Instant, log: &mut dyn MetadataLog) {
        self.catch_up_with(log);
        let _ = self.write(records, now, log);
    }

    /// Writes the records that a request produced and sends its response once they are committed. A request
    /// without records may have read uncommitted state, so its response also waits
    /// (`QuorumController.ControllerWriteEvent`). Returns false if the write was rejected.
    fn write_and_respond(
        &mut self,
        to: ReplyTo,
        result: ControllerResult,
        error_response: Response,
        now: Instant,
        log: &mut dyn MetadataLog,
        out: &mut Outbox,
    ) -> bool {
        if self.write(&result.records, now, log).is_err() {
            out.reply(to, error_response);
            return false;
        }
        let offset = if self.defects.has(Defect::UncommittedReads) {
            self.deferred.committed()
        } else {
            self.next_offset - 1
        };
        self.deferred.respond_at(offset, to, result.response, error_response, out);
        true
    }

    /// Handles one request. `error_response` is its NOT_CONTROLLER response.
    pub(super) fn handle_request(
        &mut self,
        to: ReplyTo,
        request: Request,
        error_response: Response,
        now: Instant,
        log: &mut dyn MetadataLog,
        out: &mut Outbox,
    ) {
        self.catch_up_with(log);
        let result = if migration::is_premature(&self.current, &request) {
            return out.reply(to, error_response);
        } else {
            match &request {
                Request::BrokerRegistration(r) => return self.register(to, r, error_response, now, log, out),
                Request::BrokerHeartbeat(r) => return self.heartbeat(to, r, error_response, now, log, out),
                Request::AlterPartition(r) => alter_partition(self.context(), to.api_version, r),
                Request::ElectLeaders(r) => elect_leaders(self.context(), to.api_version, r),
                Request::AssignReplicasToDirs(r) => log_dirs::assign(self.context(), r),
                Request::UnregisterBroker(r) => unregister::unregister_broker(self.context(), r),
                Request::UpdateFeatures(r) => {
                    features::update_features(self.context(), log, to.api_version, r)
                }
                Request::AlterPartitionReassignments(r) => {
                    reassignment::alter_reassignments(self.context(), r)
                }
                Request::ListPartitionReassignments(r) => reassignment::list_reassignments(&self.current, r),
                Request::CreateAcls(r) => acls::create_acls(&self.current, &mut self.rng, r),
                Request::DeleteAcls(r) => acls::delete_acls(&self.current, r),
                Request::AlterUserScramCredentials(r) => scram::alter_credentials(&self.current, r),
                Request::AllocateProducerIds(r) => allocate_producer_ids(&self.current, r),
                _ => {
                    let context = ControllerContext {
                        image: &self.current,
                        node_id: Some(self.node_id),
                        settings: &self.settings,
                        defects: &self.defects,
                    };
                    match evaluate_admin_request(
                        context,
                        super::Placer::KRaft,
                        &mut self.rng,
                        to.api_version,
                        &request,
                    ) {
                        Some(result) => result,
                        None => return out.reply(to, error_response),
                    }
                }
            }
        };
        self.write_and_respond(to, result, error_response, now, log, out);
    }

    fn register(
        &mut self,
        to: ReplyTo,
        request: &BrokerRegistrationRequest,
        error_response: Response,
        now: Instant,
        log: &mut dyn MetadataLog,
        out: &mut Outbox,
    ) {
        let cluster =
            brokers::Cluster { id: &self.cluster_id, context: self.context(), sessions: &self.sessions };
        let registration = brokers::register(&cluster, self.next_offset, request, now);
        let written = self.write_and_respond(to, registration.result, error_response, now, log, out);
        if let (true, Some((broker, epoch))) = (written, registration.registered) {
            self.sessions.register(broker, epoch);
        }
    }

    fn heartbeat(
        &mut self,
        to: ReplyTo,
        request: &BrokerHeartbeatRequest,
        error_response: Response,
        now: Instant,
        log: &mut dyn MetadataLog,
        out: &mut Outbox,
    ) {
        if self.write(&log_dirs::heartbeat_records(self.context(), request), now, log).is_err() {
            return out.reply(to, error_response);
        }
        let HeartbeatResult { result, broker, next } =
            brokers::heartbeat(self.context(), &self.sessions, request);
        if !self.write_and_respond(to, result, error_response, now, log, out) {
            return;
        }
        if let Some(next) = next {
            self.sessions.touch(broker, next, request.current_metadata_offset, self.next_offset - 1, now);
        }
    }

    /// Runs the periodic tasks that are due: fencing brokers whose session expired (one batch each, as in
    /// Kafka), writing the no-op record, and preferred and unclean elections.
    pub(super) fn handle_timer(&mut self, now: Instant, log: &mut dyn MetadataLog) {
        self.catch_up_with(log);
        while let Some((broker, epoch)) = self.sessions.pop_expired(now) {
            let records = brokers::fence_expired(self.context(), broker, epoch);
            // A rejected write means that the term is over. The resignation will follow.
            if self.write(&records, now, log).is_err() {
                return;
            }
        }
        if self.next_noop.is_some_and(|at| at <= now) {
            self.next_noop = next_noop(&self.settings, self.timing, now);
            // A rejected write is ignored, because the resignation will follow.
            let _ = self.write(&[NoOpRecord {}.into()], now, log);
        }
        if self.next_balance.take_if(|at| *at <= now).is_some() {
            let records = balance_leaders(self.context());
            let _ = self.write(&records, now, log);
            self.schedule_elections(now);
        }
        if self.next_unclean.take_if(|at| *at <= now).is_some() {
            let records = elect_unclean_leaders(self.context());
            let _ = self.write(&records, now, log);
            self.schedule_elections(now);
        }
    }

    /// Returns when the next session expiry, no-op record or periodic election is due, whichever is first.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let elections = earliest(self.next_balance, self.next_unclean);
        earliest(elections, earliest(self.next_noop, self.sessions.next_deadline()))
    }

    /// Lists the next no-op record, the sessions of brokers, and the next preferred leader election.
    pub(super) fn idle_timers(&mut self, idle: &mut IdleTimers) {
        if let Some(at) = &mut self.next_noop {
            idle.timer(at);
        }
        self.sessions.idle_timers(idle);
        idle.change(self.next_balance, || !balance_leaders(self.context()).is_empty());
    }
}
