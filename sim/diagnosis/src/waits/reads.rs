//! Determines why a reader does not advance in a partition.

use broker::ids::Offset;
use checks::causes::Behaviour;
use checks::causes::write_wait::{Detail, WriteWait};
use checks::measure::readers::Cursor;
use plan::HostId;
use plan::trace::HostState;
use reports::model::{StallKind, WaitReason};
use scenarios::model::FaultType;
use state::{LogModel, Model, Traffic};

use super::reader::{Partition, Reader};
use super::reason::Reason;
use super::replicas::unavailable;

/// The fault types that delay a client's requests until they are healed.
const NETWORK_FAULTS: [FaultType; 3] = [FaultType::Partition, FaultType::Link, FaultType::Hold];

/// The current state of one reader in one partition.
pub(super) struct ReadState<'a> {
    pub reader: &'a Reader,
    pub partition: &'a Partition,
    pub processed: Cursor,
    pub model: &'a Model,
}

impl ReadState<'_> {
    /// Returns why the reader does not advance now, if the state shows that.
    pub fn reason(&self, kind: StallKind) -> Option<Reason> {
        let ReadState { reader, partition, model, .. } = *self;
        if let Some(reason) = self.of_position().or_else(|| self.of_processes()) {
            return Some(reason);
        }
        let no_coordinator = self.of_coordinator();
        if reader.planned.is_share_group {
            return self.of_leader().or_else(|| self.of_share_group()).or(no_coordinator);
        }
        if no_coordinator.is_none()
            && let Some(reason) = self.slow_poll().or_else(|| self.dropped_connection())
        {
            return Some(reason);
        }
        let Some(owner) = reader.running_owner(partition, model) else {
            return no_coordinator.or_else(|| Some(self.without_owner()));
        };
        // A transaction cannot commit its offsets without the group coordinator.
        if no_coordinator.is_some() && (kind == StallKind::Commit || reader.planned.is_transactional) {
            return no_coordinator;
        }
        if kind == StallKind::Commit {
            return self.of_commit(owner);
        }
        self.of_leader()
            .or_else(|| self.of_application(owner))
            .or_else(|| self.network_fault(owner))
            .or_else(|| self.of_fetch(owner))
            .or_else(|| self.replaced_leader())
            .or(no_coordinator)
            .or_else(|| self.unreplicated_offsets())
            .or_else(|| {
                (reader.is_busy(owner, model) && model.client(owner).is_processing)
                    .then(|| self.processing(owner))
            })
    }

    fn log(&self) -> &LogModel {
        self.model.log(self.partition.log)
    }

    fn offsets_log(&self) -> Option<usize> {
        self.model.offsets_log(self.reader.planned.group.as_ref()?)
    }

    /// Returns why no member can get past the group's position.
    fn of_position(&self) -> Option<Reason> {
        let partition = self.partition;
        if partition.has_failed_again && partition.failing >= Some(self.processed.next) {
            return Some(WaitReason::FailingRecord.into());
        }
        if !self.model.lacks_valid_offset(self.reader.planned.group.as_ref()?, self.log()) {
            return None;
        }
        let text = "the group had no committed offset within the log, and auto.offset.reset=none";
        Some(Reason::new(WaitReason::NoValidOffset, text))
    }

    /// Returns the reason if no consumer runs, or none that runs can connect.
    fn of_processes(&self) -> Option<Reason> {
        let model = self.model;
        let hosts = &self.reader.planned.hosts;
        if hosts.iter().all(|host| model.cluster().state(*host) == HostState::Down) {
            let is_shut_down =
                hosts.iter().all(|host| !model.has_stopped(*host) || model.was_shut_down(*host));
            return Some(if is_shut_down { WaitReason::ShutDown } else { WaitReason::NotRunning }.into());
        }
        let mut reason = None;
        for host in hosts.iter().filter(|host| model.is_running(**host)) {
            let list = model.unusable_list(*host, |broker| self.network_fault(broker).is_some())?;
            reason.get_or_insert(Reason::new(WaitReason::NoKnownBroker, list.describe(*host, model)));
        }
        if reason.is_none() && self.partition.owner.is_none() {
            return Some(Reason::new(WaitReason::NotRunning, "every consumer was paused or down"));
        }
        reason
    }

    /// Returns why the group's coordinator does not serve requests, if it does not.
    fn of_coordinator(&self) -> Option<Reason> {
        let index = self.offsets_log()?;
        let log = self.model.log(index);
        if self.model.is_writable(log) {
            return self.model.is_loading(index).then(|| WaitReason::CoordinatorLoading.into());
        }
        let text = format!("its partition of __consumer_offsets was {}", unavailable(log, self.model));
        Some(Reason::new(WaitReason::NoCoordinator, text))
    }

    /// Returns the reason if the group's coordinator has records that are not committed yet.
    fn unreplicated_offsets(&self) -> Option<Reason> {
        let log = self.model.log(self.offsets_log()?);
        if log.replica(self.model.leader_of(log)?)?.chain.end() <= log.committed.end() {
            return None;
        }
        let text = "its partition of __consumer_offsets waited for a follower";
        Some(Reason::new(WaitReason::FollowerUnreachable, text))
    }

    /// Returns the reason if the partition has no running leader.
    fn of_leader(&self) -> Option<Reason> {
        match self.model.leader_of(self.log()) {
            Some(leader) if self.model.is_running(leader) => None,
            Some(_) => Some(WaitReason::LeaderUnreachable.into()),
            None if self.log().partition.as_ref().is_some_and(|state| state.replicas.len() == 1) => {
                Some(WriteWait(WaitReason::NoEligibleReplica, Detail::Note("it has only one replica")).into())
            }
            None => Some(WaitReason::NoEligibleReplica.into()),
        }
    }

    /// Returns the reason if clients can reach a broker that still acts as the leader after its successor was elected.
    fn replaced_leader(&self) -> Option<Reason> {
        let model = self.model;
        let leader = model.leader_of(self.log())?;
        let (host, _) = self.log().replicas.iter().find(|(host, replica)| {
            **host != leader
                && replica.led_until == u64::MAX
                && model.is_running(**host)
                && self.network_fault(**host).is_none()
        })?;
        let text = format!(
            "{} did not learn that it had been replaced, and answered as the leader",
            model.name(*host)
        );
        Some(Reason::new(WaitReason::ReplacedLeader, text))
    }

    /// Returns the network fault that affects the requests of a client, or those to a broker.
    fn network_fault(&self, host: HostId) -> Option<Reason> {
        let fault = self.model.active_faults().iter().find(|fault| {
            NETWORK_FAULTS.contains(&fault.kind)
                && fault.targets.contains(&host)
                && fault.may_affect(Traffic::Clients)
        })?;
        Some(Reason::during(fault))
    }

    fn slow_poll(&self) -> Option<Reason> {
        let spec = self.reader.spec(self.model).filter(|_| self.reader.has_lost_member())?;
        let slow = self.model.slow_poll(spec).or_else(|| self.model.overlong_poll(spec))?;
        Some(Reason::new(WaitReason::SlowPoll, &slow.setting.reason))
    }

    fn dropped_connection(&self) -> Option<Reason> {
        let dropped = self.model.open_dropped_connection(&self.reader.planned.hosts)?;
        Some(WriteWait::idle_connection(dropped.idle_timeout).into())
    }

    /// Returns why no running member has the partition.
    fn without_owner(&self) -> Reason {
        if let Some(hang) = self.reader.hang {
            return Reason::new(WaitReason::KafkaHang, hang.text());
        }
        let Some(owner) = self.partition.owner else { return self.rebalancing() };
        let is_static = self.reader.spec(self.model).is_some_and(|spec| spec.is_static);
        let name = self.model.name(owner.host);
        let text = match self.model.cluster().state(owner.host) {
            HostState::Paused if !owner.is_revoked => {
                format!("{name} was paused and still assigned the partition")
            }
            HostState::Down if is_static => {
                format!("the partition was kept for the static member {name}, which was down")
            }
            // The new process of a static member replaces the old one at once.
            HostState::Down | HostState::Up if !is_static && !owner.is_revoked => {
                format!("{name} stopped and was still assigned the partition")
            }
            _ => return self.rebalancing(),
        };
        Reason::new(WaitReason::OwnerDown, text)
    }

    /// Returns the wait for a rebalance, with the member that keeps a classic group from completing it, if one does.
    fn rebalancing(&self) -> Reason {
        let ReadState { reader, model, .. } = *self;
        let is_working = |host: &&HostId| {
            let polls = model
                .config()
                .plan
                .member(**host)
                .and_then(|member| member.work())
                .is_none_or(|work| work.in_background);
            model.is_running(**host)
                && model.client(**host).is_processing
                && reader.is_busy(**host, model)
                && !polls
        };
        let members = reader
            .spec(model)
            .filter(|spec| spec.has_classic_members)
            .map_or(&[][..], |spec| &spec.processing.members);
        let mut reason = Reason::from(WaitReason::Unassigned);
        if let Some(host) = members.iter().find(is_working) {
            reason.text +=
                &format!(": the rebalance waited for {}, which was processing records", model.name(*host));
        }
        reason
    }

    /// Returns why a running member does not commit what it has processed.
    fn of_commit(&self, owner: HostId) -> Option<Reason> {
        if let Some(reason) = self.network_fault(owner).or_else(|| self.of_stream_output(owner)) {
            return Some(reason);
        }
        if self.partition.is_repeating() {
            return Some(WaitReason::Redelivery.into());
        }
        let client = self.model.client(owner);
        let is_in_poll = self.reader.spec(self.model)?.processing.per_record_members.contains(&owner)
            && client.is_processing;
        self.unreplicated_offsets()
            .or_else(|| (is_in_poll || client.is_in_round).then(|| self.processing(owner)))
    }

    /// Returns why the application of a running member does not finish its next record.
    fn of_application(&self, owner: HostId) -> Option<Reason> {
        let ReadState { reader, partition, model, .. } = *self;
        let is_in_round = model.client(owner).is_in_round;
        if partition.is_left_paused {
            Some(Reason::new(
                WaitReason::LeftPaused,
                "librdkafka keeps a partition paused across a rebalance",
            ))
        } else if partition.awaits_rejoin && !is_in_round {
            Some(WaitReason::Rejoining.into())
        } else if !is_in_round && reader.is_restoring(owner, &self.log().id.partition, model) {
            Some(WaitReason::Restoring.into())
        } else if reader.planned.is_transactional
            && let Some(state) = self.of_transaction_coordinator(owner)
        {
            Some(Reason::new(WaitReason::NoCoordinator, format!("its transaction coordinator was {state}")))
        } else if self.awaits_stable_offsets() {
            Some(Reason::new(
                WaitReason::OpenTransaction,
                "an open transaction had offsets pending in __consumer_offsets",
            ))
        } else if !is_in_round && let Some(reason) = self.of_stream_output(owner) {
            Some(reason)
        } else if partition.is_repeating() {
            Some(WaitReason::Redelivery.into())
        } else if is_in_round {
            Some(WaitReason::Processing.into())
        } else if partition.delivered > self.processed.next {
            Some(self.processing(owner))
        } else {
            None
        }
    }

    /// Returns whether a transactional member has no position yet, and a transaction is open in its offsets log (KIP-447).
    fn awaits_stable_offsets(&self) -> bool {
        let model = self.model;
        self.reader.planned.is_transactional
            && self.partition.owner.is_some_and(|owner| {
                model
                    .client(owner.host)
                    .reads
                    .get(&self.partition.log)
                    .is_none_or(|read| read.position.is_none())
            })
            && self.offsets_log().is_some_and(|log| model.first_unstable_offset(model.log(log)).is_some())
    }

    /// Returns what a member does that has unfinished records: it processes them, or waits for its transaction.
    fn processing(&self, owner: HostId) -> Reason {
        let ReadState { reader, model, .. } = *self;
        if !reader.planned.is_transactional || reader.is_working(owner, model) {
            return WaitReason::Processing.into();
        }
        self.of_output(owner).unwrap_or(WaitReason::Committing.into())
    }

    /// Returns the reason if a stream application cannot write its output, without which it does not commit.
    fn of_stream_output(&self, owner: HostId) -> Option<Reason> {
        self.reader.spec(self.model)?.stream_commit_interval.and_then(|_| self.of_output(owner))
    }

    /// Returns the reason if a partition of a topic to which a member writes accepts no writes.
    fn of_output(&self, owner: HostId) -> Option<Reason> {
        let model = self.model;
        let producers = model.config().producers.iter().filter(|producer| producer.host == owner);
        let mut outputs = producers.flat_map(|producer| model.logs_of(&producer.topic));
        let log = outputs.find(|log| !log.is_deleted && !model.is_writable(log))?;
        let kind = match &log.partition {
            Some(state) if state.leader.is_none() => WaitReason::NoEligibleReplica,
            Some(state) if state.isr.len() < state::effective_min_isr(state) => WaitReason::BelowMinIsr,
            _ if model.leader_of(log).is_some_and(|leader| model.is_running(leader)) => {
                WaitReason::FollowerUnreachable
            }
            _ => WaitReason::LeaderUnreachable,
        };
        Some(Reason::new(kind, format!("its output {} was {}", log.id.partition, unavailable(log, model))))
    }

    /// Returns why a fetch of a running member does not return the next record.
    fn of_fetch(&self, owner: HostId) -> Option<Reason> {
        let model = self.model;
        let next = self.processed.next;
        if let Some(reason) = self.open_transaction(next) {
            return Some(reason);
        }
        if let Some(follower) = self.partition.read_replica.and_then(|node| model.host_of(node))
            && model.is_running(follower)
            && self.log().replica(follower).is_some_and(|replica| replica.high_watermark <= next)
        {
            let text = format!("its preferred read replica, {}, had fallen behind", model.name(follower));
            return Some(Reason::new(WaitReason::LaggingFollower, text));
        }
        if model.client(owner).throttled_until > Some(model.now()) {
            return Some(WaitReason::Throttled.into());
        }
        self.remote_read()
    }

    /// Returns the reason if an open transaction hides all records from offset `next` on.
    fn open_transaction(&self, next: Offset) -> Option<Reason> {
        let model = self.model;
        let log = self.log();
        let first = model.first_unstable_offset(log)?;
        if !self.reader.planned.is_read_committed
            || log.first_readable(next.min(first), first, true).is_some()
        {
            return None;
        }
        let Some(producer) = model.transaction_owner(log, first) else {
            return Some(WaitReason::OpenTransaction.into());
        };
        if let Some(state) = self.of_transaction_coordinator(producer.host) {
            let text = format!("an open transaction whose coordinator was {state}");
            return Some(Reason::new(WaitReason::NoCoordinator, text));
        }
        let state = match model.cluster().state(producer.host) {
            HostState::Up => "",
            HostState::Paused => ", which was paused",
            HostState::Down | HostState::Starting => ", which was down",
        };
        let text =
            format!("read_committed waited for an open transaction of {}{state}", model.name(producer.host));
        Some(Reason::new(WaitReason::OpenTransaction, text))
    }

    /// Describes a client's partition of `__transaction_state` if it accepts no writes.
    fn of_transaction_coordinator(&self, host: HostId) -> Option<String> {
        let model = self.model;
        let producers = model.config().producers.iter().filter(|producer| producer.host == host);
        let mut logs =
            producers.filter_map(|producer| model.transaction_log(producer.transactional_id.as_ref()?));
        logs.find(|log| !model.is_writable(model.log(*log))).map(|log| unavailable(model.log(log), model))
    }

    /// Returns the reason if the leader must read the next record from the object store.
    fn remote_read(&self) -> Option<Reason> {
        let log = self.log();
        let next = self.processed.wait?.offset;
        let leader = log.replica(self.model.leader_of(log)?)?;
        let is_remote = (log.start..leader.local_start).contains(&next)
            && log.not_uploaded(&leader.chain, next..next + 1).is_empty();
        is_remote.then(|| WaitReason::RemoteRead.into())
    }

    /// Returns why no member of a share group finishes a record.
    fn of_share_group(&self) -> Option<Reason> {
        let model = self.model;
        let log = self.log();
        let key = (self.reader.planned.group.as_deref()?.into(), self.partition.log);
        if model.share_state_log(&key).is_some_and(|state| !model.is_writable(model.log(state))) {
            let text = "its partition of __share_group_state was unavailable";
            return Some(Reason::new(WaitReason::NoCoordinator, text));
        }
        let next = self.processed.wait?.offset;
        if let Some(reason) = self.open_transaction(next) {
            return Some(reason);
        }
        let load = model.shares().partitions.get(&key)?.loads.get(&model.leader_of(log)?)?;
        let default = model.config().broker().group_share_max_record_locks;
        let limit =
            model.config().share_groups.get(&key.0)?.value("share.partition.max.record.locks", default);
        if load.acquired.end() - next >= i64::from(limit) / 2 && log.committed.end() - next > i64::from(limit)
        {
            let text = format!("a few polls held all group.share.partition.max.record.locks={limit}");
            return Some(Reason::new(WaitReason::Acquired, text));
        }
        if load.acquired.contains(next) { Some(WaitReason::Acquired.into()) } else { self.remote_read() }
    }
}
