//! Determines why a reader makes no progress in a partition.

use broker::ids::{NodeId, Offset};
use broker::time::Duration;
use checks::measure::readers::Cursor;
use plan::trace::{HostFailure, HostState};
use plan::{HostId, SlowPoll};
use reports::model::StallKind;
use scenarios::model::FaultType;
use state::outline::Traffic;
use state::{LogModel, Model, ProducerSpec};

use super::reader::{Partition, Reader};
use super::reason::{Reason, StateLoss};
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
    pub fn reason(&self, kind: StallKind) -> Option<Reason> {
        let Diagnosis { reader, partition, model, .. } = *self;
        if partition.has_failed_again && partition.failing.is_some_and(|offset| offset >= self.processed.next)
        {
            return Some(Reason::FailingRecord);
        }
        if self.is_out_of_range() {
            return Some(Reason::OutOfRange);
        }
        if reader.planned.group.as_ref().is_some_and(|id| model.lacks_start_offset(id, partition.log)) {
            return Some(Reason::NoStartOffset);
        }
        if reader.planned.hosts.iter().all(|host| model.cluster().state(*host) == HostState::Down) {
            // A probe kills a member again each time that it gets the slow records.
            let is_killed = model.out_of_service().any(|(host, state)| {
                reader.planned.hosts.contains(&host)
                    && state.failure.as_ref().is_some_and(HostFailure::is_probe_kill)
            });
            let slow = reader.repeated_slow_poll.as_ref().filter(|_| is_killed);
            return Some(slow.map_or(Reason::NotRunning, slow_poll_reason));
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
            None => no_coordinator.or_else(|| self.without_owner()).or(Some(Reason::Unassigned)),
            Some((owner, _)) if model.cluster().state(owner) == HostState::Paused => {
                no_coordinator.or_else(|| self.rebalance_after_expiry()).or(Some(Reason::OwnerPaused(owner)))
            }
            Some((owner, since)) if !model.is_running(owner) || model.client(owner).started > since => {
                no_coordinator.or_else(|| self.rebalance_after_expiry()).or(Some(Reason::OwnerDown(owner)))
            }
            Some((owner, _)) if kind == StallKind::Commit => no_coordinator.or_else(|| self.of_commit(owner)),
            Some((owner, _)) => self.of_processing(owner, no_coordinator),
        }
    }

    /// Returns why no member of a share group finishes a record.
    fn of_share_group(&self) -> Option<Reason> {
        let Diagnosis { reader, partition, model, .. } = *self;
        let log = self.log();
        if let Some(host) = self.paused_consumer() {
            return Some(Reason::Paused(host));
        }
        let Some(leader) = model.leader_of(log).filter(|leader| model.is_running(*leader)) else {
            return Some(Reason::NoLeader);
        };
        let key = (reader.planned.group.as_deref()?.into(), partition.log);
        if let Some(state) = model.share_state_log(&key).filter(|state| !model.is_writable(model.log(*state)))
        {
            return Some(Reason::UnavailableOutput(state));
        }
        if let Some(fault) =
            reader.planned.hosts.iter().chain([&leader]).find_map(|host| self.fault_at(*host))
        {
            return Some(Reason::Network(fault));
        }
        let next = self.processed.wait?.offset;
        if let Some(first) = model.first_unstable_offset(log)
            && reader.planned.is_read_committed
            && first <= next
        {
            return Some(open_transaction(log, first, model));
        }
        model
            .shares()
            .partitions
            .get(&key)?
            .loads
            .get(&leader)?
            .acquired
            .contains(next)
            .then_some(Reason::Acquired)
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
                && self.model.config().outline.may_affect(&fault.id, Traffic::Clients)
        })?;
        Some(fault.start.description.clone())
    }

    /// Returns the reason of one running consumer, if none of them reaches a broker to which it is limited.
    fn unconnected_consumer(&self) -> Option<Reason> {
        let running = self.reader.planned.hosts.iter().copied().filter(|host| self.model.is_running(*host));
        let reasons = running.map(|host| {
            let list = self.model.unusable_list(host, |broker| self.fault_at(broker).is_some())?;
            Some(Reason::NoListedBroker(host, list))
        });
        reasons.collect::<Option<Vec<_>>>()?.into_iter().next()
    }

    fn restoring_global_tables(&self) -> Option<Reason> {
        self.model
            .awaits_global_tables(self.reader.planned.group.as_ref()?)
            .then_some(Reason::RestoringGlobalTables)
    }

    /// Returns why the group's coordinator does not serve requests, if it does not.
    fn unavailable_coordinator(&self) -> Option<Reason> {
        let log = self.offsets_log()?;
        if self.model.is_writable(log) {
            return self
                .model
                .awaits_coordinator_load(&self.reader.planned.hosts)
                .then_some(Reason::CoordinatorLoading);
        }
        let led = log.partition.as_ref().filter(|state| state.leader.is_some());
        let small = led.filter(|state| state.isr.len() < state.replicas.len().min(state.min_isr as usize));
        Some(small.map_or(Reason::NoCoordinator, |state| Reason::OffsetsBelowMinIsr(state.min_isr)))
    }

    fn unreachable_coordinator(&self) -> Option<Reason> {
        let broker = self.model.leader_of(self.offsets_log()?)?;
        Some(Reason::CoordinatorUnreachable(broker, self.fault_at(broker)?))
    }

    fn slow_poll(&self) -> Option<Reason> {
        let (spec, model) = (self.reader.spec(self.model)?, self.model);
        let earlier = self.reader.repeated_slow_poll.as_ref().filter(|_| self.partition.is_redelivered);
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

    fn dropped_connection(&self) -> Option<Reason> {
        let owner = self.reader.owner(self.partition).map(|(owner, _)| [owner]);
        let hosts = owner.as_ref().map_or(&self.reader.planned.hosts[..], |owner| owner);
        Some(Reason::DroppedConnection(self.model.open_dropped_connection(hosts)?.idle_timeout))
    }

    /// Returns why no running member has the partition.
    fn without_owner(&self) -> Option<Reason> {
        let Diagnosis { reader, partition, model, .. } = *self;
        (self.offsets_log().is_none().then_some(Reason::NoOffsetsTopic))
            .or_else(|| {
                reader.is_undiscovered(partition, self.processed.wait, model).then_some(Reason::Undiscovered)
            })
            .or_else(|| reader.dead_owner(partition).map(Reason::OwnerDown))
            .or_else(|| reader.absent_static_owner(partition, model).map(Reason::Reserved))
            .or_else(|| self.unreachable_coordinator())
            .or_else(|| reader.awaited_member(model).map(Reason::AwaitedMember))
            .or_else(|| self.paused_consumer().map(Reason::Paused))
    }

    /// Returns what a rebalance waits for, once a session has expired while the records waited.
    fn rebalance_after_expiry(&self) -> Option<Reason> {
        let since = self.processed.wait?.since;
        self.reader.session_expired_at.filter(|at| *at > since)?;
        self.reader
            .awaited_member(self.model)
            .map(Reason::AwaitedMember)
            .or_else(|| self.unreplicated_offsets())
    }

    fn unreplicated_offsets(&self) -> Option<Reason> {
        awaits_follower(self.offsets_log()?, self.model).then_some(Reason::OffsetsNotReplicated)
    }

    /// Returns a paused consumer, if none is running.
    fn paused_consumer(&self) -> Option<HostId> {
        let mut hosts = self.reader.planned.hosts.iter().copied();
        let is_any_running = hosts.clone().any(|host| self.model.is_running(host));
        hosts.find(|host| !is_any_running && self.model.cluster().state(*host) == HostState::Paused)
    }

    /// Returns why a running member does not commit what it has processed.
    fn of_commit(&self, owner: HostId) -> Option<Reason> {
        let Diagnosis { reader, partition, model, .. } = *self;
        let is_in_poll =
            reader.spec(model)?.per_record_members.contains(&owner) && model.client(owner).is_processing;
        (self.fault_at(owner).map(Reason::Network))
            .or_else(|| self.unreachable_coordinator())
            .or(partition.is_repeating().then_some(Reason::Redelivery))
            .or_else(|| self.unreplicated_offsets())
            .or(is_in_poll.then_some(Reason::Processing))
            .or(model.client(owner).is_in_round.then_some(Reason::ProcessingRound))
            .or_else(|| self.unavailable_output(owner))
            .or_else(|| self.former_coordinator(owner))
            .or_else(|| {
                self.of_delivery(owner)
                    .filter(|reason| matches!(reason, Reason::Restoring(_) | Reason::Locked(_)))
            })
    }

    /// Returns why a running member does not finish its next record.
    fn of_processing(&self, owner: HostId, no_coordinator: Option<Reason>) -> Option<Reason> {
        let (model, fault) = (self.model, self.fault_at(owner));
        // A transaction cannot commit its offsets without the group coordinator.
        if self.reader.planned.is_transactional && no_coordinator.is_some() {
            return no_coordinator;
        }
        if self.reader.planned.is_transactional && self.awaits_stable_offsets(owner) {
            return Some(Reason::UnstableOffsets);
        }
        self.of_delivery(owner)
            .filter(|reason| reason.is_in_application() || *reason == Reason::NoLeader || fault.is_none())
            .or(fault.map(|fault| Reason::OwnerIsolated(owner, fault)))
            .or_else(|| self.fault_at(model.leader_of(self.log())?).map(Reason::Network))
            .or_else(|| self.former_source(owner))
            .or(no_coordinator)
            .or_else(|| self.unreachable_coordinator())
            .or_else(|| self.unavailable_output(owner))
            .or_else(|| self.reader.is_busy(owner, model).then_some(Reason::Processing))
            .or_else(|| self.fetch_lost_with_power(owner))
            .or_else(|| self.remote_read())
            .or_else(|| model.config().outline.fetch_waits.get(&owner).copied().map(Reason::FetchWait))
    }

    /// Returns whether the owner has no position since its assignment, and a transaction is open in its offsets log.
    fn awaits_stable_offsets(&self, owner: HostId) -> bool {
        !self.partition.has_position
            && self.fault_at(owner).is_none()
            && self.offsets_log().is_some_and(|log| self.model.first_unstable_offset(log).is_some())
    }

    /// Returns the reason in the partition or in the application, if there is one.
    fn of_delivery(&self, owner: HostId) -> Option<Reason> {
        let Diagnosis { reader, partition, model, .. } = *self;
        let (log, next) = (model.log(partition.log), self.processed.next);
        let is_throttled = model.client(owner).throttled_until.is_some_and(|until| until > model.now());
        let is_blocking = |first: &i64| {
            reader.planned.is_read_committed && log.first_readable(next.min(*first), *first, true).is_none()
        };
        if partition.is_left_paused {
            Some(Reason::LeftPaused)
        } else if model.leader_of(log).is_none_or(|leader| !model.is_running(leader)) {
            Some(Reason::NoLeader)
        } else if let Some(holder) = reader.lock_holder(owner, &log.id.partition, model) {
            Some(Reason::Locked(holder))
        } else if let Some(changelogs) = reader.restored_changelogs(owner, &log.id.partition, model) {
            let is_blocked =
                changelogs.iter().any(|one| model.first_unstable_offset(model.log(*one)).is_some());
            let offline = changelogs.iter().find(|one| model.leader_of(model.log(**one)).is_none());
            let reason = if is_blocked {
                Reason::OpenChangelogTransaction
            } else if model.client(owner).is_in_round {
                // The thread starts a restored task only between two records.
                Reason::ProcessingRound
            } else {
                Reason::Restoring(self.state_loss(owner))
            };
            Some(offline.map_or(reason, |log| Reason::UnavailableOutput(*log)))
        } else if reader.planned.is_transactional && lacks_coordinator(|one| one.host == owner, model) {
            Some(Reason::NoTransactionCoordinator)
        } else if partition.is_repeating() {
            Some(Reason::Redelivery)
        } else if model.client(owner).is_in_round {
            Some(Reason::ProcessingRound)
        } else if partition.delivered > next {
            Some(Reason::Processing)
        } else if let Some(first) = model.first_unstable_offset(log).filter(is_blocking) {
            Some(open_transaction(log, first, model))
        } else if let Some(node) = partition.read_replica.filter(|node| lacks(log, *node, next, model)) {
            Some(Reason::LaggingFollower(node))
        } else {
            is_throttled.then_some(Reason::Throttled(owner)).or_else(|| self.failing_remote_reads())
        }
    }

    /// Returns the reason if the leader must read the next record from the object store.
    fn remote_read(&self) -> Option<Reason> {
        let (log, next) = (self.log(), self.processed.wait?.offset);
        let leader = log.replica(self.model.leader_of(log)?)?;
        ((log.start..leader.local_start).contains(&next)
            && log.not_uploaded(&leader.chain, next..next + 1).is_empty())
        .then_some(Reason::RemoteRead)
    }

    /// Returns the reason if the owner's last fetch has needed the object store, and got no records.
    fn failing_remote_reads(&self) -> Option<Reason> {
        let (at, timeout) =
            self.partition.wait(StallKind::Processing, self.processed.wait?)?.failed_remote_read?;
        (self.model.now() - at <= MAX_RETRY_PAUSE + timeout.unwrap_or_default())
            .then(|| timeout.map_or(Reason::FailedRemoteRead, Reason::SlowRemoteRead))
    }

    /// Returns why the current process of a stream instance has lost state that it had, if it has.
    fn state_loss(&self, owner: HostId) -> Option<StateLoss> {
        let Diagnosis { reader, model, .. } = *self;
        match () {
            () if !reader.planned.is_transactional || model.was_disk_replaced(owner) => None,
            () if reader.lost_tasks.get(&owner) == Some(&model.client(owner).started) => {
                Some(StateLoss::FailedTransaction)
            }
            () => (model.has_stopped(owner) && !model.was_shut_down(owner)).then_some(StateLoss::Crash),
        }
    }

    /// Returns the reason if the broker that last served the partition is silent, or fenced and still acts as its leader.
    /// An owner that has received nothing yet may have sent its first fetch to a former leader.
    fn former_source(&self, owner: HostId) -> Option<Reason> {
        let (model, log) = (self.model, self.log());
        let mut replicas = log.partition.as_ref()?.replicas.iter().filter_map(|node| model.host_of(*node));
        let is_former_leader = |host: &HostId| {
            Some(*host) != model.leader_of(log)
                && log.replica(*host).is_some_and(|own| own.led_until == u64::MAX)
        };
        let broker = self.partition.source.or_else(|| replicas.find(is_former_leader))?;
        if let Some(timeout) = self.awaited_timeout(owner, broker, self.log()) {
            return Some(Reason::LostFetch(broker, timeout));
        }
        if is_stale_leader(broker, log, model) {
            return Some(Reason::StaleLeader(broker));
        }
        is_removed_leader(broker, log, model).then_some(Reason::RemovedLeader(broker))
    }

    /// Returns the reason if a replica's broker lost power less than a request timeout ago. Its restart closes no
    /// connection, so a fetch may still wait for it.
    fn fetch_lost_with_power(&self, owner: HostId) -> Option<Reason> {
        let (model, timeout) = (self.model, *self.model.config().outline.fetch_timeouts.get(&owner)?);
        let brokers = self.log().partition.as_ref()?.replicas.iter().filter_map(|node| model.host_of(*node));
        let (at, broker) = brokers.filter_map(|host| Some((model.host(host)?.lost_power_at?, host))).max()?;
        (model.now() - at <= timeout).then_some(Reason::LostFetch(broker, timeout))
    }

    /// Returns the reason if a partition of a topic that the member writes to accepts no writes.
    fn unavailable_output(&self, owner: HostId) -> Option<Reason> {
        let model = self.model;
        let topics = model.config().producers.iter().filter(|one| one.host == owner).map(|one| &one.topic);
        let log = topics
            .flat_map(|topic| model.logs_of(topic))
            .find(|log| !log.is_deleted && !model.is_writable(log))?;
        model.index_of(&log.id).map(Reason::UnavailableOutput)
    }

    /// Returns the reason if the broker that took the last commit is no longer the coordinator, and is silent or does not know that.
    fn former_coordinator(&self, owner: HostId) -> Option<Reason> {
        let log = self.offsets_log()?;
        let broker = self
            .reader
            .last_coordinators
            .get(&owner)
            .copied()
            .filter(|broker| Some(*broker) != self.model.leader_of(log))?;
        let silent = self
            .awaited_timeout(owner, broker, log)
            .map(|timeout| Reason::FormerCoordinator(broker, timeout));
        silent
            .or_else(|| is_stale_leader(broker, log, self.model).then_some(Reason::StaleCoordinator(broker)))
    }

    /// Returns the `request.timeout.ms` of a client if a broker with a replica of `log` leaves its requests without a
    /// response. Unlike a process crash, a pause, a network fault or a power loss does not close the connection.
    fn awaited_timeout(&self, client: HostId, broker: HostId, log: &LogModel) -> Option<Duration> {
        let (model, timeout) = (self.model, *self.model.config().outline.fetch_timeouts.get(&client)?);
        let has_no_power = log.replica(broker).is_some_and(|replica| replica.power_loss.is_some());
        let is_silent = model.cluster().state(broker) == HostState::Paused
            || self.fault_at(broker).is_some()
            || !model.is_running(broker) && has_no_power;
        is_silent.then_some(timeout)
    }
}

/// Returns whether the partition of `__transaction_state` of one of these producers is unavailable.
fn lacks_coordinator(is_meant: impl Fn(&ProducerSpec) -> bool, model: &Model) -> bool {
    let producers = model.config().producers.iter().filter(|one| is_meant(one));
    let mut logs = producers.filter_map(|one| model.transaction_log(one.transactional_id.as_ref()?));
    logs.any(|log| !model.is_writable(model.log(log)))
}

/// Returns why the transaction that begins at `first` is still open.
fn open_transaction(log: &LogModel, first: Offset, model: &Model) -> Reason {
    let Some(owner) = model.transaction_owner(log, first) else { return Reason::OpenTransaction(None) };
    let state = owner.transactional_id.as_ref().and_then(|id| model.transaction_log(id));
    let has_loss = !log.forks.is_empty() || state.is_some_and(|state| !model.log(state).forks.is_empty());
    let interval = model.config().nodes().map(|node| node.transaction_abort_interval).max();
    let limit = owner.transaction_timeout + interval.unwrap_or_default();
    let age_ms = log
        .batch_at(&log.committed, first)
        .map_or(0, |batch| model.now().as_unix_ms().saturating_sub(batch.max_timestamp));
    if lacks_coordinator(|one| one.host == owner.host, model) {
        Reason::NoTransactionCoordinator
    } else if has_loss && age_ms > limit.as_millis() as i64 && model.is_fault_free_for(limit, &[]) {
        Reason::HangingTransaction
    } else {
        Reason::OpenTransaction(Some(owner.host))
    }
}

fn slow_poll_reason(slow: &SlowPoll) -> Reason {
    Reason::SlowPoll(slow.setting.reason.clone(), (&slow.setting.fix).into())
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
