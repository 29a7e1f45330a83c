//! Determines why a reader makes no progress in a partition.

use broker::ids::{NodeId, Offset};
use checks::causes::write_wait::WriteWait;
use checks::measure::readers::Cursor;
use plan::trace::{HostFailure, HostState};
use plan::{HostId, SlowPoll};
use reports::model::{StallKind, WaitReason};
use scenarios::model::FaultType;
use state::Traffic;
use state::{LogModel, Model, ProducerSpec};

use super::condition::Condition;
use super::reader::{Partition, Reader};
use crate::measure::tiered::MAX_RETRY_PAUSE;

/// The fault types that delay a client's requests until they are healed.
const NETWORK_FAULTS: [FaultType; 3] = [FaultType::Partition, FaultType::Link, FaultType::Hold];

/// The current state of one reader in one partition.
pub(super) struct Diagnosis<'a> {
    pub reader: &'a Reader,
    pub partition: &'a Partition,
    pub processed: Cursor,
    pub model: &'a Model,
}

impl Diagnosis<'_> {
    /// Returns the condition that delays the partition now, if one is known.
    pub fn reason(&self, kind: StallKind) -> Option<Condition> {
        let Diagnosis { reader, partition, model, .. } = *self;
        if partition.has_failed_again && partition.failing.is_some_and(|offset| offset >= self.processed.next)
        {
            return Some(WaitReason::FailingRecord.into());
        }
        if self.is_out_of_range() {
            return Some(WaitReason::OutOfRange.into());
        }
        if reader.planned.group.as_ref().is_some_and(|id| model.lacks_start_offset(id, partition.log)) {
            return Some(WaitReason::NoStartOffset.into());
        }
        if reader.planned.hosts.iter().all(|host| model.cluster().state(*host) == HostState::Down) {
            // A probe kills a member again each time that it gets the slow records.
            let is_killed = model.out_of_service().any(|(host, state)| {
                reader.planned.hosts.contains(&host)
                    && state.failure.as_ref().is_some_and(HostFailure::is_probe_kill)
            });
            let slow = if is_killed { reader.repeated_slow_poll.as_ref() } else { None };
            let mut stopped = reader.planned.hosts.iter().filter(|host| model.has_stopped(**host));
            let reason = if stopped.all(|host| model.was_shut_down(*host)) {
                WaitReason::ShutDown
            } else {
                WaitReason::NotRunning
            };
            return Some(slow.map_or(reason.into(), slow_poll_reason));
        }
        if let Some(reason) = self.unconnected_consumer().or_else(|| self.restoring_global_tables()) {
            return Some(reason);
        }
        let no_coordinator = self.unavailable_coordinator();
        if reader.planned.is_share_group {
            return self.of_share_group().or(no_coordinator);
        }
        if no_coordinator.is_none()
            && let Some(reason) = self.slow_poll().or_else(|| self.dropped_connection())
        {
            return Some(reason);
        }
        match reader.owner(partition) {
            None => no_coordinator.or_else(|| self.without_owner()).or(Some(WaitReason::Unassigned.into())),
            Some((owner, _)) if model.cluster().state(owner) == HostState::Paused => no_coordinator
                .or_else(|| self.rebalance_after_expiry())
                .or(Some(Condition::at(WaitReason::OwnerPaused, owner))),
            Some((owner, since)) if !model.is_running(owner) || model.client(owner).started > since => {
                no_coordinator
                    .or_else(|| self.rebalance_after_expiry())
                    .or(Some(Condition::at(WaitReason::OwnerDown, owner)))
            }
            Some((owner, _)) if kind == StallKind::Commit => no_coordinator.or_else(|| self.of_commit(owner)),
            Some((owner, _)) => self.of_processing(owner, no_coordinator),
        }
    }

    /// Returns why no member of a share group finishes a record.
    fn of_share_group(&self) -> Option<Condition> {
        let Diagnosis { reader, partition, model, .. } = *self;
        let log = self.log();
        if let Some(host) = self.paused_consumer() {
            return Some(Condition::at(WaitReason::Paused, host));
        }
        let Some(leader) = model.leader_of(log).filter(|leader| model.is_running(*leader)) else {
            return Some(WaitReason::NoLeader.into());
        };
        let key = (reader.planned.group.as_deref()?.into(), partition.log);
        if let Some(state) = model.share_state_log(&key).filter(|state| !model.is_writable(model.log(*state)))
        {
            return Some(unavailable(state));
        }
        if let Some(fault) =
            reader.planned.hosts.iter().chain([&leader]).find_map(|host| self.fault_at(*host))
        {
            return Some(during_fault(fault));
        }
        let next = self.processed.wait?.offset;
        if let Some(first) = model.first_unstable_offset(log)
            && reader.planned.is_read_committed
            && first <= next
        {
            return Some(open_transaction(log, first, model));
        }
        let load = model.shares().partitions.get(&key)?.loads.get(&leader)?;
        let default = model.config().broker().group_share_max_record_locks;
        let limit =
            model.config().share_groups.get(&key.0)?.value("share.partition.max.record.locks", default);
        if load.acquired.end() - next >= i64::from(limit) / 2 && log.committed.end() - next > i64::from(limit)
        {
            let text = format!("a few polls held all group.share.partition.max.record.locks={limit}");
            return Some(Condition::described(WaitReason::LockLimit, text));
        }
        if load.acquired.contains(next) { Some(WaitReason::Acquired.into()) } else { self.remote_read() }
    }

    fn log(&self) -> &LogModel {
        self.model.log(self.partition.log)
    }

    fn offsets_log(&self) -> Option<&LogModel> {
        Some(self.model.log(self.model.offsets_log(self.reader.planned.group.as_ref()?)?))
    }

    /// Returns the description of a network fault that affects a host.
    fn fault_at(&self, host: HostId) -> Option<String> {
        let fault = self.model.active_faults().iter().find(|fault| {
            NETWORK_FAULTS.contains(&fault.kind)
                && fault.targets.contains(&host)
                && fault.may_affect(Traffic::Clients)
        })?;
        Some(fault.start.description.clone())
    }

    /// Returns the reason of one running consumer, if none of them reaches a broker to which it is limited.
    fn unconnected_consumer(&self) -> Option<Condition> {
        let running = self.reader.planned.hosts.iter().copied().filter(|host| self.model.is_running(*host));
        let reasons = running.map(|host| {
            let list = self.model.unusable_list(host, |broker| self.fault_at(broker).is_some())?;
            Some(Condition::described(WriteWait::from(list).reason(), list.describe(host, self.model)))
        });
        reasons.collect::<Option<Vec<_>>>()?.into_iter().next()
    }

    fn restoring_global_tables(&self) -> Option<Condition> {
        if !self.model.awaits_global_tables(self.reader.planned.group.as_ref()?) {
            return None;
        }
        Some(WaitReason::RestoringGlobalTables.into())
    }

    /// Returns why the group's coordinator does not serve requests, if it does not.
    fn unavailable_coordinator(&self) -> Option<Condition> {
        let log = self.offsets_log()?;
        if self.model.is_writable(log) {
            return if self.model.awaits_coordinator_load(&self.reader.planned.hosts) {
                Some(WaitReason::CoordinatorLoading.into())
            } else {
                None
            };
        }
        let led = log.partition.as_ref().filter(|state| state.leader.is_some());
        let small = led.filter(|state| state.isr.len() < state.replicas.len().min(state.min_isr as usize));
        let state = small
            .map_or("unavailable".to_owned(), |state| format!("below min.insync.replicas={}", state.min_isr));
        Some(Condition::described(
            WaitReason::NoCoordinator,
            format!("its partition of __consumer_offsets was {state}"),
        ))
    }

    fn unreachable_coordinator(&self) -> Option<Condition> {
        let broker = self.model.leader_of(self.offsets_log()?)?;
        let text = format!(
            "its coordinator, {}, was behind the fault: {}",
            self.model.name(broker),
            self.fault_at(broker)?
        );
        Some(Condition::described(WaitReason::CoordinatorUnreachable, text))
    }

    fn slow_poll(&self) -> Option<Condition> {
        let (spec, model) = (self.reader.spec(self.model)?, self.model);
        let earlier =
            if self.partition.is_redelivered { self.reader.repeated_slow_poll.as_ref() } else { None };
        let slow = model.slow_poll(spec).or_else(|| model.overlong_poll(spec)).or(earlier)?;
        Some(slow_poll_reason(slow))
    }

    fn is_out_of_range(&self) -> bool {
        self.processed.next < self.log().start
            && self
                .reader
                .planned
                .group
                .as_ref()
                .is_some_and(|id| self.model.may_stop_out_of_range(id, self.partition.log))
    }

    fn dropped_connection(&self) -> Option<Condition> {
        let owner = self.reader.owner(self.partition).map(|(owner, _)| [owner]);
        let hosts = owner.as_ref().map_or(&self.reader.planned.hosts[..], |owner| owner);
        let root = WriteWait::idle_connection(self.model.open_dropped_connection(hosts)?.idle_timeout);
        Some(Condition::described(root.reason(), root.to_string()))
    }

    /// Returns why no running member has the partition.
    fn without_owner(&self) -> Option<Condition> {
        let Diagnosis { reader, partition, model, .. } = *self;
        if self.offsets_log().is_none() {
            return Some(WaitReason::NoOffsetsTopic.into());
        }
        if reader.is_undiscovered(partition, self.processed.wait, model) {
            return Some(WaitReason::Undiscovered.into());
        }
        if let Some(host) = reader.dead_owner(partition) {
            return Some(Condition::at(WaitReason::OwnerDown, host));
        }
        if let Some(host) = reader.absent_static_owner(partition, model) {
            return Some(Condition::at(WaitReason::Reserved, host));
        }
        if let Some(condition) = self.unreachable_coordinator() {
            return Some(condition);
        }
        if let Some(host) = reader.awaited_member(model) {
            return Some(Condition::at(WaitReason::AwaitedMember, host));
        }
        self.paused_consumer().map(|host| Condition::at(WaitReason::Paused, host))
    }

    /// Returns what a rebalance waits for, once a session has expired while the records waited.
    fn rebalance_after_expiry(&self) -> Option<Condition> {
        let since = self.processed.wait?.since;
        self.reader.session_expired_at.filter(|at| *at > since)?;
        self.reader
            .awaited_member(self.model)
            .map(|host| Condition::at(WaitReason::AwaitedMember, host))
            .or_else(|| self.unreplicated_offsets())
    }

    fn unreplicated_offsets(&self) -> Option<Condition> {
        if !awaits_follower(self.offsets_log()?, self.model) {
            return None;
        }
        Some(WaitReason::OffsetsNotReplicated.into())
    }

    /// Returns a paused consumer, if none is running.
    fn paused_consumer(&self) -> Option<HostId> {
        let mut hosts = self.reader.planned.hosts.iter().copied();
        let is_any_running = hosts.clone().any(|host| self.model.is_running(host));
        hosts.find(|host| !is_any_running && self.model.cluster().state(*host) == HostState::Paused)
    }

    /// Returns why a running member does not commit what it has processed.
    fn of_commit(&self, owner: HostId) -> Option<Condition> {
        let Diagnosis { reader, partition, model, .. } = *self;
        let is_in_poll = reader.spec(model)?.processing.per_record_members.contains(&owner)
            && model.client(owner).is_processing;
        if let Some(condition) =
            self.fault_at(owner).map(during_fault).or_else(|| self.unreachable_coordinator())
        {
            return Some(condition);
        }
        if partition.is_repeating() {
            return Some(WaitReason::Redelivery.into());
        }
        if let Some(condition) = self.unreplicated_offsets() {
            return Some(condition);
        }
        if is_in_poll {
            return Some(WaitReason::Processing.into());
        }
        if model.client(owner).is_in_round {
            return Some(WaitReason::ProcessingRound.into());
        }
        self.unavailable_output(owner).or_else(|| self.former_coordinator(owner)).or_else(|| {
            self.of_delivery(owner)
                .filter(|own| matches!(own.reason, WaitReason::Restoring | WaitReason::Locked))
        })
    }

    /// Returns why a running member does not finish its next record.
    fn of_processing(&self, owner: HostId, no_coordinator: Option<Condition>) -> Option<Condition> {
        let (model, fault) = (self.model, self.fault_at(owner));
        // A transaction cannot commit its offsets without the group coordinator.
        if self.reader.planned.is_transactional && no_coordinator.is_some() {
            return no_coordinator;
        }
        if self.reader.planned.is_transactional && self.awaits_stable_offsets(owner) {
            return Some(WaitReason::UnstableOffsets.into());
        }
        self.of_delivery(owner)
            .filter(|own| own.is_in_application() || own.reason == WaitReason::NoLeader || fault.is_none())
            .or(fault.map(|fault| Condition {
                text: Some(fault),
                ..Condition::at(WaitReason::OwnerIsolated, owner)
            }))
            .or_else(|| self.fault_at(model.leader_of(self.log())?).map(during_fault))
            .or_else(|| self.former_source())
            .or(no_coordinator)
            .or_else(|| self.unreachable_coordinator())
            .or_else(|| self.unavailable_output(owner))
            .or_else(|| {
                if self.reader.is_busy(owner, model) { Some(WaitReason::Processing.into()) } else { None }
            })
            .or_else(|| self.remote_read())
            .or_else(|| self.fetch_wait(owner))
    }

    /// Returns whether the owner has no position since its assignment, and a transaction is open in its offsets log.
    fn awaits_stable_offsets(&self, owner: HostId) -> bool {
        !self.partition.has_position
            && self.fault_at(owner).is_none()
            && self.offsets_log().is_some_and(|log| self.model.first_unstable_offset(log).is_some())
    }

    /// Returns the reason in the partition or in the application, if there is one.
    fn of_delivery(&self, owner: HostId) -> Option<Condition> {
        let Diagnosis { reader, partition, model, .. } = *self;
        let (log, next) = (model.log(partition.log), self.processed.next);
        let is_throttled = model.client(owner).throttled_until.is_some_and(|until| until > model.now());
        let is_blocking = |first: &i64| {
            reader.planned.is_read_committed && log.first_readable(next.min(*first), *first, true).is_none()
        };
        if partition.is_left_paused {
            Some(WaitReason::LeftPaused.into())
        } else if model.leader_of(log).is_none_or(|leader| !model.is_running(leader)) {
            Some(WaitReason::NoLeader.into())
        } else if let Some(holder) = reader.lock_holder(owner, &log.id.partition, model) {
            Some(Condition::at(WaitReason::Locked, holder))
        } else if let Some(changelogs) = reader.restored_changelogs(owner, &log.id.partition, model) {
            let is_blocked = changelogs
                .iter()
                .any(|changelog| model.first_unstable_offset(model.log(*changelog)).is_some());
            let offline =
                changelogs.iter().find(|changelog| model.leader_of(model.log(**changelog)).is_none());
            let reason = if is_blocked {
                WaitReason::OpenChangelogTransaction.into()
            } else if model.client(owner).is_in_round {
                // The thread starts a restored task only between two records.
                WaitReason::ProcessingRound.into()
            } else {
                self.restoration(owner)
            };
            Some(offline.map_or(reason, |log| unavailable(*log)))
        } else if reader.planned.is_transactional
            && lacks_coordinator(|producer| producer.host == owner, model)
        {
            Some(WaitReason::NoTransactionCoordinator.into())
        } else if partition.is_repeating() {
            Some(WaitReason::Redelivery.into())
        } else if model.client(owner).is_in_round {
            Some(WaitReason::ProcessingRound.into())
        } else if partition.delivered > next {
            Some(WaitReason::Processing.into())
        } else if let Some(first) = model.first_unstable_offset(log).filter(is_blocking) {
            Some(open_transaction(log, first, model))
        } else if let Some(node) = partition.read_replica.filter(|node| lacks(log, *node, next, model)) {
            Some(Condition::at(WaitReason::LaggingFollower, model.host_of(node)?))
        } else {
            if is_throttled {
                Some(Condition::at(WaitReason::Throttled, owner))
            } else {
                self.failing_remote_reads()
            }
        }
    }

    /// Returns the reason if the leader must read the next record from the object store.
    fn remote_read(&self) -> Option<Condition> {
        let (log, next) = (self.log(), self.processed.wait?.offset);
        let leader = log.replica(self.model.leader_of(log)?)?;
        if (log.start..leader.local_start).contains(&next)
            && log.not_uploaded(&leader.chain, next..next + 1).is_empty()
        {
            Some(WaitReason::RemoteRead.into())
        } else {
            None
        }
    }

    /// Returns the reason if the owner's last fetch has needed the object store, and got no records.
    fn failing_remote_reads(&self) -> Option<Condition> {
        let (at, timeout) =
            self.partition.wait(StallKind::Processing, self.processed.wait?)?.failed_remote_read?;
        if self.model.now() - at > MAX_RETRY_PAUSE + timeout.unwrap_or_default() {
            return None;
        }
        Some(match timeout {
            None => WaitReason::FailedRemoteRead.into(),
            Some(wait) => Condition::described(
                WaitReason::SlowRemoteRead,
                format!("remote reads exceeded remote.fetch.max.wait.ms={}", wait.as_millis()),
            ),
        })
    }

    /// Describes a restoration, with the reason if the current process of the instance has lost state that it had.
    fn restoration(&self, owner: HostId) -> Condition {
        let Diagnosis { reader, model, .. } = *self;
        let mut text = WaitReason::Restoring.label().to_owned();
        if model.was_disk_replaced(owner) {
            text += ", without a persistent state directory";
        } else if reader.planned.is_transactional {
            if reader.lost_tasks.get(&owner) == Some(&model.client(owner).started) {
                text += "; exactly_once_v2 discards the state of a task whose transaction fails";
            } else if model.has_stopped(owner) && !model.was_shut_down(owner) {
                text += "; exactly_once_v2 discards the local state after a crash";
            }
        }
        Condition::described(WaitReason::Restoring, text)
    }

    /// Returns the condition of a consumer that lets a broker delay available records for a second or more.
    fn fetch_wait(&self, owner: HostId) -> Option<Condition> {
        let (_, config) = self.model.config().plan.consumer_configs().find(|(host, _)| *host == owner)?;
        let (name, ms) =
            (self.model.config().names.name("fetch.max.wait.ms"), config.fetch_max_wait.as_millis());
        if config.fetch_min_bytes <= 1 || ms < 1_000 {
            return None;
        }
        Some(Condition::described(
            WaitReason::FetchWait,
            format!("{}: {name}={ms}", WaitReason::FetchWait.label()),
        ))
    }

    /// Returns the reason if the broker that last served the partition is fenced and still acts as its leader.
    /// An owner that has received nothing yet may have sent its first fetch to a former leader.
    fn former_source(&self) -> Option<Condition> {
        let (model, log) = (self.model, self.log());
        let mut replicas = log.partition.as_ref()?.replicas.iter().filter_map(|node| model.host_of(*node));
        let is_former_leader = |host: &HostId| {
            Some(*host) != model.leader_of(log)
                && log.replica(*host).is_some_and(|own| own.led_until == u64::MAX)
        };
        let broker = self.partition.source.or_else(|| replicas.find(is_former_leader))?;
        if is_stale_leader(broker, log, model) {
            return Some(Condition::at(WaitReason::StaleLeader, broker));
        }
        let why = "which a reassignment had removed; it missed StopReplica and still acted as the leader";
        if !is_removed_leader(broker, log, model) {
            return None;
        }

        Some(Condition::described(
            WaitReason::StaleLeader,
            format!("it kept fetching from {}, {why}", model.name(broker)),
        ))
    }

    /// Returns the reason if a partition of a topic that the member writes to accepts no writes.
    fn unavailable_output(&self, owner: HostId) -> Option<Condition> {
        let model = self.model;
        let topics = model
            .config()
            .producers
            .iter()
            .filter(|producer| producer.host == owner)
            .map(|producer| &producer.topic);
        let log = topics
            .flat_map(|topic| model.logs_of(topic))
            .find(|log| !log.is_deleted && !model.is_writable(log))?;
        model.index_of(&log.id).map(unavailable)
    }

    /// Returns the reason if the broker that took the last commit is no longer the coordinator, and does not know that.
    fn former_coordinator(&self, owner: HostId) -> Option<Condition> {
        let log = self.offsets_log()?;
        let broker = self
            .reader
            .last_coordinators
            .get(&owner)
            .copied()
            .filter(|broker| Some(*broker) != self.model.leader_of(log))?;

        if !is_stale_leader(broker, log, self.model) {
            return None;
        }
        Some(Condition::at(WaitReason::StaleCoordinator, broker))
    }
}

/// Returns whether the partition of `__transaction_state` of one of these producers is unavailable.
fn lacks_coordinator(is_meant: impl Fn(&ProducerSpec) -> bool, model: &Model) -> bool {
    let producers = model.config().producers.iter().filter(|producer| is_meant(producer));
    let mut logs =
        producers.filter_map(|producer| model.transaction_log(producer.transactional_id.as_ref()?));
    logs.any(|log| !model.is_writable(model.log(log)))
}

/// Returns why the transaction that begins at `first` is still open.
fn open_transaction(log: &LogModel, first: Offset, model: &Model) -> Condition {
    let Some(owner) = model.transaction_owner(log, first) else { return WaitReason::OpenTransaction.into() };
    let state = owner.transactional_id.as_ref().and_then(|id| model.transaction_log(id));
    let has_loss = !log.forks.is_empty() || state.is_some_and(|state| !model.log(state).forks.is_empty());
    let interval = model.config().nodes().map(|node| node.transaction_abort_interval).max();
    let limit = owner.transaction_timeout + interval.unwrap_or_default();
    let age_ms = log
        .batch_at(&log.committed, first)
        .map_or(0, |batch| model.now().as_unix_ms().saturating_sub(batch.max_timestamp));
    if lacks_coordinator(|producer| producer.host == owner.host, model) {
        WaitReason::NoTransactionCoordinator.into()
    } else if has_loss && age_ms > limit.as_millis() as i64 && model.is_fault_free_for(limit, &[]) {
        WaitReason::HangingTransaction.into()
    } else {
        Condition::at(WaitReason::OpenTransaction, owner.host)
    }
}

fn slow_poll_reason(slow: &SlowPoll) -> Condition {
    Condition::described(WaitReason::SlowPoll, &slow.setting.reason)
}

/// Returns whether a running broker is fenced and replaced, and still acts as the leader of a partition.
fn is_stale_leader(broker: HostId, log: &LogModel, model: &Model) -> bool {
    model.is_running(broker)
        && model.leader_of(log) != Some(broker)
        && log.replica(broker).is_some_and(|replica| replica.led_until == u64::MAX)
        && model.node_of(broker).and_then(|node| model.cluster().is_fenced(node)) == Some(true)
}

/// Returns whether a running broker in ZooKeeper mode acts as the leader of a partition of which it is no replica.
fn is_removed_leader(broker: HostId, log: &LogModel, model: &Model) -> bool {
    let assignment = model.node_of(broker).zip(log.partition.as_ref());
    model.is_running(broker)
        && model.cluster().is_zookeeper_broker(broker)
        && log.replica(broker).is_some_and(|replica| replica.led_until == u64::MAX)
        && assignment.is_some_and(|(node, state)| !state.replicas.contains(&node))
}

/// Returns whether the leader of a partition has records that are not committed yet.
fn awaits_follower(log: &LogModel, model: &Model) -> bool {
    let leader = model.leader_of(log).and_then(|host| log.replica(host));
    leader.is_some_and(|replica| replica.chain.end() > log.committed.end())
}

/// Returns whether a broker's replica cannot serve this offset yet.
fn lacks(log: &LogModel, node: NodeId, offset: i64, model: &Model) -> bool {
    let host = model.host_of(node).filter(|host| model.is_running(*host));
    host.and_then(|host| log.replica(host)).is_some_and(|replica| replica.high_watermark <= offset)
}

fn during_fault(fault: String) -> Condition {
    Condition::described(WaitReason::Network, format!("during the fault: {fault}"))
}

fn unavailable(log: usize) -> Condition {
    Condition { log: Some(log), ..WaitReason::UnavailableOutput.into() }
}
