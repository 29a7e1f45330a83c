//! Coordinator state that was lost with a discarded branch of a log: transaction markers, offset commits,
//! group membership and transaction state.
//!
//! Each consequence of a loss gets its own taint, derived from the taint of the branch. A branch without such
//! records has none.

use std::ops::Range;
use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, Offset, ProducerEpoch, ProducerId};
use broker::trace::{AppendRole, Observation, TransactionState};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::EventData;
use state::{Fork, LogModel, Model};

use crate::anomaly::Subject;
use crate::causes::scopes::records_of;
use crate::causes::taint::{Consequence, TaintId};
use crate::causes::{Context, Detector, Observed, Taint, Taints};

/// State that a coordinator stored in its log, in the batch at `offset` or an earlier one that was committed
/// with it.
#[derive(Debug)]
struct StoredState {
    offset: Offset,
    epoch: LeaderEpoch,
    content: State,
}

#[derive(Debug)]
enum State {
    /// The commits that were accepted at these events.
    Commits(Arc<str>, Range<u64>),
    /// The membership that was reported at this event.
    Membership(Arc<str>, u64),
    /// A state of the transaction of this client.
    Transaction(HostId, Producer, TransactionStart),
}

type Producer = (ProducerId, ProducerEpoch);

/// Where a transaction begins: the event, and the identity of its first record.
#[derive(Debug, Clone, Copy, Default)]
struct TransactionStart {
    event: u64,
    record: i64,
}

/// The transactions of one client.
#[derive(Debug, Default)]
struct Transactions {
    /// The last two transactions that the client began. The coordinator may still be working on the earlier
    /// one.
    recent: [TransactionStart; 2],
    /// The earliest possible start of the transaction that the coordinator has in state Ongoing.
    ongoing: TransactionStart,
    last: Option<(Producer, TransactionState)>,
}

/// A transactional producer whose coordinator has lost state.
///
/// The coordinator may abort a transaction that it had committed, and reuses epochs that partitions already
/// know. The partitions then treat new batches as retries, or reject markers. That ends when transactions
/// commit in an epoch beyond the lost ones. Source: `TransactionMetadata.prepareIncrementProducerEpoch`,
/// `TransactionMarkerRequestCompletionHandler`.
#[derive(Debug)]
pub struct LostState {
    pub client: HostId,
    /// The recorded cause that explains anomalies in the producer's records.
    pub records: TaintId,
    /// The recorded cause that explains anomalies in the offsets that the producer commits.
    commits: Option<TaintId>,
    /// The newest producer id and epoch that is affected.
    producer: Producer,
    /// The number of transactions that must still commit before the producer has recovered. One may reuse the
    /// last lost epoch, so it starts at 2.
    pub commits_to_recover: u8,
}

#[derive(Debug, Default)]
pub struct Coordinators {
    /// The stored state that is not known to be lost, by log.
    stored: VecMap<usize, Vec<StoredState>>,
    /// Commits that a coordinator has accepted and is about to append.
    accepted: Option<(HostId, Arc<str>, Range<u64>)>,
    transactions: VecMap<HostId, Transactions>,
    pub lost: Vec<LostState>,
    /// The newest epoch of each producer id whose state was lost, and the recorded cause.
    lost_epochs: Vec<(Producer, TaintId)>,
    /// For each `transactional.id` of MirrorMaker or a moved producer: its newest producer epoch, and the log, offset and
    /// leader epoch of that state. A coordinator that has lost it reports older ones again.
    foreign: VecMap<Arc<str>, (Producer, usize, Offset, LeaderEpoch)>,
}

impl Detector for Coordinators {
    fn observe(&mut self, observed: Observed<'_>, context: &Context, taints: &mut Taints) {
        let Observed { event, step, model } = observed;
        if let (Some(branch), Some(log), Some(fork)) = (context.branch, step.log, &step.fork) {
            for offsets in transactions_without_marker(model.log(log), fork) {
                let scope = Subject::Transactions(log).over(offsets);
                taints.add(taints.get(branch).derive_as(Consequence::OpenTransaction, scope));
            }
            self.derive(log, 0, model, taints);
        }
        let Some(host) = event.host else { return };
        match &event.data {
            EventData::Node(data) => self.on_node_event(host, data, observed, taints),
            // The coordinator reports nothing when it stores the new member id of a static member without a rebalance.
            EventData::Client(HistoryEvent::GroupAssigned { group, .. }) => {
                let log = model.offsets_log(group);
                let Some(coordinator) = log.and_then(|log| model.leader_of(model.log(log))) else { return };
                let content = State::Membership(group.clone(), event.event);
                self.record_committed_state(log, coordinator, content, model, taints);
            }
            EventData::Client(HistoryEvent::TransactionBegun) => {
                let record = model.client(host).newest.map_or(0, |newest| newest.0 as i64 + 1);
                let recent = &mut self.transactions.entry(host).or_default().recent;
                *recent = [recent[1], TransactionStart { event: event.event, record }];
            }
            _ => {}
        }
    }
}

impl Coordinators {
    /// Returns the `transactional.id`s whose producers have not recovered from a loss of their state. No coordinator
    /// may know their open transactions.
    pub fn lost_ids<'a>(&'a self, model: &'a Model) -> impl Iterator<Item = &'a str> {
        let is_lost =
            move |host| self.lost.iter().any(|lost| lost.client == host && lost.commits_to_recover > 0);
        let producers = model.config().producers.iter().filter(move |producer| is_lost(producer.host));
        let foreign = self.foreign.iter().filter(|(_, (_, log, offset, epoch))| {
            model.log(*log).forks.iter().any(|fork| fork.contains_batch(*offset, *epoch))
        });
        producers
            .filter_map(|producer| producer.transactional_id.as_deref())
            .chain(foreign.map(|(id, _)| &**id))
    }

    /// Returns the loss of a state of a producer that has written with this epoch before.
    pub fn loss_of<'a>(&self, (id, epoch): Producer, taints: &'a Taints) -> Option<&'a Taint> {
        let is_affected = |newest: &Producer| newest.0 == id && epoch <= newest.1.saturating_add(1);
        if let Some((_, records)) = self.lost_epochs.iter().find(|(newest, _)| is_affected(newest)) {
            return Some(taints.get(*records));
        }
        let (_, log, offset, leader_epoch) =
            self.foreign.values().find(|(newest, ..)| is_affected(newest))?;
        taints
            .of(&Subject::Branch(*log))
            .rfind(|taint| taint.scope.range.contains(offset) && Some(*leader_epoch) <= taint.scope.epoch)
    }

    fn record_foreign_state(
        &mut self,
        id: &Arc<str>,
        producer: Producer,
        coordinator: HostId,
        model: &Model,
    ) -> Option<()> {
        let log = model.transaction_log(id)?;
        let replica = model.log(log).replica(coordinator)?;
        let offset = replica.high_watermark - 1;
        if self.foreign.get(id).is_none_or(|(newest, ..)| newest.0 != producer.0 || newest.1 <= producer.1) {
            self.foreign.insert(id.clone(), (producer, log, offset, replica.chain.epoch_at(offset)?));
        }
        Some(())
    }

    fn on_node_event(
        &mut self,
        host: HostId,
        data: &Observation,
        observed: Observed<'_>,
        taints: &mut Taints,
    ) {
        let Observed { event, step, model } = observed;
        match data {
            Observation::OffsetCommitAccepted { group, .. } => {
                let same = self.accepted.take().filter(|(by, of, _)| (*by, of) == (host, group));
                let first = same.map_or(event.event, |(.., events)| events.start);
                self.accepted = Some((host, group.clone(), first..event.event + 1));
            }
            Observation::Appended { role: AppendRole::Leader(epoch), batch, .. } => {
                if let Some(((_, group, events), log)) =
                    self.accepted.take_if(|(by, ..)| *by == host).zip(step.log)
                {
                    let stored = StoredState {
                        offset: batch.last_offset,
                        epoch: *epoch,
                        content: State::Commits(group, events),
                    };
                    self.stored.entry(log).or_default().push(stored);
                }
            }
            Observation::GroupAssigned { group, .. }
            | Observation::GroupTarget { group, .. }
            | Observation::GroupMembers { group, .. } => {
                let content = State::Membership(group.clone(), event.event);
                self.record_committed_state(model.offsets_log(group), host, content, model, taints);
            }
            Observation::TransactionChanged {
                transactional_id, producer_id, producer_epoch, state, ..
            } => {
                let producer = (*producer_id, *producer_epoch);
                let mut clients = Vec::from_iter(
                    model.config().producers_with_id(transactional_id).map(|producer| producer.host),
                );
                clients.dedup();
                if clients.is_empty() && model.config().plan.has_other_clusters() {
                    self.record_foreign_state(transactional_id, producer, host, model);
                }
                for client in clients {
                    let Some(begin) = self.transactions.entry(client).or_default().change(producer, *state)
                    else {
                        continue;
                    };
                    let log = model.transaction_log(transactional_id);
                    if *state == TransactionState::CompleteCommit
                        && log.and_then(|log| model.leader_of(model.log(log))) == Some(host)
                    {
                        self.recover(client, producer, observed, taints);
                    }
                    let content = State::Transaction(client, producer, begin);
                    self.record_committed_state(log, host, content, model, taints);
                }
            }
            _ => {}
        }
    }

    /// Records state that the coordinator on `host` reports as committed, which places it below its high
    /// watermark.
    fn record_committed_state(
        &mut self,
        log: Option<usize>,
        host: HostId,
        content: State,
        model: &Model,
        taints: &mut Taints,
    ) {
        let Some((log, replica)) = log.and_then(|log| Some((log, model.log(log).replica(host)?))) else {
            return;
        };
        let offset = replica.high_watermark - 1;
        let Some(epoch) = replica.chain.epoch_at(offset) else { return };
        let stored = self.stored.entry(log).or_default();
        stored.push(StoredState { offset, epoch, content });
        // A stale coordinator may have committed the state on a branch that is already discarded.
        let last = stored.len() - 1;
        if !model.log(log).forks.is_empty() {
            self.derive(log, last, model, taints);
        }
    }

    /// Records a cause for each coordinator record that was lost from a log, starting at entry `first` of
    /// `stored`.
    fn derive(&mut self, log: usize, first: usize, model: &Model, taints: &mut Taints) {
        let mut lost = Vec::new();
        let stored = self.stored.entry(log).or_default();
        for commit in stored.split_off(first) {
            let holds = |taint: &&Taint| {
                taint.scope.range.contains(&commit.offset) && Some(commit.epoch) <= taint.scope.epoch
            };
            let without_marker = || match commit.content {
                State::Commits(..) => taints.at(&Subject::Transactions(log), commit.offset),
                _ => None,
            };
            match taints.of(&Subject::Branch(log)).rev().find(holds).or_else(without_marker) {
                Some(parent) => lost.push((Taint { consequence: None, ..parent.clone() }, commit.content)),
                None => stored.push(commit),
            }
        }
        for (parent, content) in lost {
            match content {
                State::Commits(group, events) => lose_commits(&parent, &group, &events, model, taints),
                State::Membership(group, event) => {
                    _ = taints.add(parent.derive(Subject::Membership(group).at(event as i64)))
                }
                State::Transaction(client, producer, begin) => {
                    self.lose_transaction(&parent, client, (producer, begin), model, taints)
                }
            }
        }
    }

    fn lose_transaction(
        &mut self,
        parent: &Taint,
        client: HostId,
        (producer, begin): (Producer, TransactionStart),
        model: &Model,
        taints: &mut Taints,
    ) {
        let config = model.config();
        let Some(all) = config.producers.iter().find(|producer| producer.host == client).map(records_of)
        else {
            return;
        };
        let child =
            |subject: Subject, range| parent.derive_as(Consequence::Transactions, subject.over(range));
        let Some(records) = taints.add(child(Subject::Records(None), begin.record.max(all.start)..all.end))
        else {
            return;
        };
        let commits = config.group_of(client).map(|group| Subject::Commits(group.into(), None));
        let commits = commits.and_then(|subject| taints.add(child(subject, begin.event as i64..i64::MAX)));
        let newest = self
            .transactions
            .get(&client)
            .and_then(|known| known.last)
            .map_or(producer, |(last, _)| last.max(producer));
        self.lost_epochs.push((newest, records));
        self.lost.retain(|lost| lost.records != records);
        self.lost.push(LostState { client, records, commits, producer: newest, commits_to_recover: 2 });
        for pending in
            self.lost.iter_mut().filter(|lost| lost.client == client && lost.commits_to_recover > 0)
        {
            (pending.producer, pending.commits_to_recover) = (newest, 2);
        }
    }

    /// Counts a committed transaction of this client toward closing the taints of its lost transaction state.
    /// Once its producer epoch is beyond the lost ones, the lost state explains no further anomalies.
    fn recover(
        &mut self,
        client: HostId,
        producer: Producer,
        Observed { event, model, .. }: Observed<'_>,
        taints: &mut Taints,
    ) {
        let is_passed = |lost: &&mut LostState| {
            lost.client == client
                && lost.commits_to_recover > 0
                && (producer.0 != lost.producer.0 || producer >= lost.producer)
        };
        for lost in self.lost.iter_mut().filter(is_passed) {
            lost.commits_to_recover -= 1;
            if lost.commits_to_recover == 0 {
                let newest = model.client(client).newest.map_or(0, |newest| newest.0 as i64);
                taints.get_mut(lost.records).scope.range.end = newest + 1;
                if let Some(id) = lost.commits {
                    taints.get_mut(id).scope.range.end = event.event as i64;
                }
            }
        }
    }
}

impl Transactions {
    /// Records a state that a coordinator reports. Returns where the transaction began, or `None` if nothing
    /// has changed.
    fn change(&mut self, producer: Producer, state: TransactionState) -> Option<TransactionStart> {
        let before = self.last.replace((producer, state));
        let was_ongoing = before.is_some_and(|(_, state)| state == TransactionState::Ongoing);
        if state == TransactionState::Ongoing && !was_ongoing {
            self.ongoing = self.recent[0];
        }
        if state == TransactionState::Ongoing || before != self.last { Some(self.ongoing) } else { None }
    }
}

/// Records that the commits accepted at these events are lost, and that the group processes their input
/// again.
fn lose_commits(parent: &Taint, group: &Arc<str>, events: &Range<u64>, model: &Model, taints: &mut Taints) {
    taints.add(
        parent.derive(Subject::Commits(group.clone(), None).over(events.start as i64..events.end as i64)),
    );
    for ((_, partition), commits) in model.commits_of(group) {
        let (before, rest) = commits.split_at(commits.partition_point(|commit| commit.event < events.start));
        let Some((lost, log)) =
            rest.first().filter(|commit| commit.event < events.end).zip(model.log_of(partition))
        else {
            continue;
        };
        let from =
            before.iter().rev().find(|commit| commit.acked_at.is_some()).map_or(0, |commit| commit.offset);
        let input = Subject::Input(log, group.clone()).over(from..lost.offset);
        taints.add(parent.derive(input).once_at(parent.opened.max(events.end)));
    }
}

/// Returns the offsets below a fork of the transactions whose markers were on the discarded branch. The
/// producer's next marker, if there is one, decides their outcome.
fn transactions_without_marker(log: &LogModel, fork: &Fork) -> Vec<Range<Offset>> {
    let markers = log.discarded_batches(fork).filter(|batch| batch.is_control);
    let producers: VecSet<ProducerId> = markers.map(|marker| marker.producer_id).collect();
    if producers.is_empty() {
        return Vec::new();
    }
    let mut open: VecMap<ProducerId, Offset> = VecMap::new();
    let below = log.batches(&log.committed, log.committed.start()..fork.offsets.start);
    for batch in below.filter(|batch| producers.contains(&batch.producer_id)) {
        match batch.is_control {
            true => _ = open.remove(&batch.producer_id),
            false => _ = open.entry(batch.producer_id).or_insert(batch.base),
        }
    }
    open.into_values().map(|first| first..fork.offsets.start).collect()
}
