//! Discarded branches of logs that the fault budget allows, tracked from the fork until no replica or client
//! can still observe them.

use std::ops::Range;

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, Offset};
use broker::time::Instant;
use broker::trace::{Election, Observation};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, TraceEvent};
use state::{EndOfRun, Fork, LogModel, Model, Replica};

use crate::anomaly::{Observer, Scope, Subject};
use crate::causes::committed_suffix_lost::budget::{self, LossAllowance};
use crate::causes::label::LabelId;
use crate::causes::{Cause, Label, Labels, Observed};

/// A leader change after which later commits by the previous leaders may be discarded.
#[derive(Debug)]
struct LeaderChange {
    /// The epoch of the new leader.
    epoch: LeaderEpoch,
    allowance: LossAllowance,
    /// Whether it is an unclean election whose leader has not taken over yet.
    is_pending: bool,
}

#[derive(Debug)]
struct Branch {
    label: LabelId,
    /// The time at which the last replica truncated the divergent records.
    truncated: Option<Instant>,
    /// The offsets of the branch, and why they could be discarded.
    offsets: Range<Offset>,
    allowance: LossAllowance,
    /// The replicas that still have records of the branch.
    holders: Vec<HostId>,
    /// Once a holder has become the leader, the branch is committed again. These members of the ISR had
    /// truncated it, and have not fetched it again yet.
    lacking: Vec<HostId>,
}

#[derive(Debug, Default)]
pub struct Forks {
    leader_changes: VecMap<usize, Vec<LeaderChange>>,
    branches: VecMap<usize, Vec<Branch>>,
}

fn label(allowance: LossAllowance, scope: Scope, event: u64) -> Label {
    Label::new(Cause::CommittedSuffixLost(allowance.reason), scope, event)
        .with_responsible(allowance.responsible)
}

impl Forks {
    /// Processes one event. If it discarded committed records for an allowed reason, returns the recorded
    /// cause.
    pub fn observe(&mut self, observed: Observed<'_>, labels: &mut Labels) -> Option<LabelId> {
        let Observed { event, step, model } = observed;
        if let Some(change) = step.partition.as_ref().filter(|change| change.election == Election::Unclean) {
            let log = model.log(change.log);
            let elected = budget::unclean_election_allowance(event, log, model)
                .map(|allowance| LeaderChange { epoch: log.newest_epoch, allowance, is_pending: true });
            self.leader_changes.entry(change.log).or_default().extend(elected);
        }
        let opened =
            step.log.zip(step.fork.as_ref()).and_then(|(log, fork)| self.open(log, fork, observed, labels));
        if let Some(log) = step.log
            && step.takeover.is_some()
            && let Some(leader_changes) = self.leader_changes.get_mut(&log)
        {
            for leader_change in leader_changes.iter_mut() {
                leader_change.is_pending = false;
            }
        }
        if !self.branches.is_empty() {
            self.track_returned_branches(observed);
        }
        if step.started_serving.is_some() {
            for (log, _) in model.logs() {
                self.allow_replicas(log, event.event, model, labels);
            }
        } else if let EventData::Node(
            Observation::MetadataCommitted { .. }
            | Observation::IsrCommitted { .. }
            | Observation::Truncated { .. }
            | Observation::LogOpened { .. },
        ) = &event.data
            && let Some(log) = step.log
        {
            self.allow_replicas(log, event.event, model, labels);
        }
        if !self.branches.is_empty() {
            self.update_branches(observed, labels);
        }
        opened
    }

    /// Records, at the end of the run, which committed records each replica is allowed to lack.
    pub fn finish(&self, end: &EndOfRun, model: &Model, labels: &mut Labels) {
        for (log, _) in model.logs() {
            self.allow_replicas(log, end.event, model, labels);
        }
    }

    /// Returns the reason why the replica on `host` may lack the committed record at `from`.
    fn allowance(&self, log: usize, host: HostId, from: Offset, model: &Model) -> Option<LossAllowance> {
        let mut leader_changes = self.leader_changes.get(&log).into_iter().flatten().rev();
        let pending = leader_changes.find(|change| change.is_pending).map(|change| change.allowance.clone());
        let truncated = || {
            let mut branches = self.branches.get(&log)?.iter();
            let branch =
                branches.find(|branch| branch.lacking.contains(&host) && branch.offsets.contains(&from))?;
            Some(branch.allowance.clone())
        };
        pending.or_else(|| budget::replica_allowance(model.log(log), host, from, model)).or_else(truncated)
    }

    /// Updates [`Branch::lacking`] for the log of this event.
    fn track_returned_branches(&mut self, Observed { step, model, .. }: Observed<'_>) {
        let Some((index, branches)) = step.log.and_then(|log| Some((log, self.branches.get_mut(&log)?)))
        else {
            return;
        };
        let log = model.log(index);
        let isr =
            || log.partition.iter().flat_map(|state| &state.isr).filter_map(|node| model.host_of(*node));
        let is_complete =
            |host| log.replica(host).is_some_and(|replica| replica.chain.contains(&log.committed));
        for branch in branches {
            if step.takeover.is_some_and(|leader| branch.holders.contains(&leader)) {
                branch.lacking = isr().filter(|host| !branch.holders.contains(host)).collect();
            }
            branch.lacking.retain(|host| isr().any(|member| member == *host) && !is_complete(*host));
        }
    }

    fn open(
        &mut self,
        log: usize,
        fork: &Fork,
        observed: Observed<'_>,
        labels: &mut Labels,
    ) -> Option<LabelId> {
        let Observed { event, step, model } = observed;
        let leader = model.leader_of(model.log(log));
        let of_leader = leader.and_then(|leader| self.allowance(log, leader, fork.offsets.start, model));
        let leader_changes = self.leader_changes.entry(log).or_default();
        let allowance = match &step.takeover {
            Some(_) => {
                let epoch = model.log(log).newest_epoch;
                let allowance = of_leader?;
                leader_changes.push(LeaderChange { epoch, allowance: allowance.clone(), is_pending: false });
                allowance
            }
            None if step.is_current_leader => of_leader?,
            None => leader_changes
                .iter()
                .find(|change| change.epoch > fork.epoch)
                .map(|change| change.allowance.clone())
                .or(of_leader)?,
        };
        let scope = Scope { epoch: Some(fork.epoch), ..Subject::Branch(log).over(fork.offsets.clone()) };
        let id = labels.add(label(allowance.clone(), scope, event.event))?;
        let branches = self.branches.entry(log).or_default();
        if branches.iter().all(|branch| branch.label != id) {
            let offsets = fork.offsets.clone();
            let holders = Vec::new();
            let lacking = Vec::new();
            branches.push(Branch { label: id, truncated: None, offsets, allowance, holders, lacking });
        }
        Some(id)
    }

    /// Returns whether anything has happened to a log after which a replica may lack committed records.
    fn may_replicas_lack_records(&self, index: usize, log: &LogModel) -> bool {
        let has_pending_leader_change =
            self.leader_changes.get(&index).is_some_and(|all| all.iter().any(|change| change.is_pending));
        let has_incomplete_branch =
            || self.branches.get(&index).into_iter().flatten().any(|branch| !branch.lacking.is_empty());
        let has_weak_commit =
            log.copies.committed_under_old_min_isr.is_some() || !log.committed_without.is_empty();
        let has_lost_tail = || log.replicas.values().any(|replica| replica.lost.is_some());
        has_pending_leader_change || has_incomplete_branch() || has_weak_commit || has_lost_tail()
    }

    /// Records, for this event, the committed records that each replica may lack before any leader has
    /// started without them.
    fn allow_replicas(&self, index: usize, event: u64, model: &Model, labels: &mut Labels) {
        let log = model.log(index);
        if !self.may_replicas_lack_records(index, log) {
            return;
        }
        let nodes = log.partition.iter().flat_map(|state| &state.replicas);
        for host in nodes.filter_map(|node| model.host_of(*node)) {
            let common =
                log.replica(host).map_or(0, |replica| replica.chain.divergence_offset(&log.committed));
            let from = common.max(log.start);
            let direct = self.allowance(index, host, from, model);
            if let Some(allowance) = direct.or_else(|| stale_leader_allowance(log, host, from, model)) {
                labels.add_for_current_event(label(
                    allowance,
                    Subject::Replica(index, host).over(common..log.max_high_watermark),
                    event,
                ));
            }
        }
    }

    /// Closes the branches that this event ends, and reopens those that a replica brings back after a power
    /// loss.
    fn update_branches(&mut self, Observed { event, step, model }: Observed<'_>, labels: &mut Labels) {
        let index = match &event.data {
            EventData::Client(
                HistoryEvent::Polled { partition, .. }
                | HistoryEvent::Positioned { partition, .. }
                | HistoryEvent::Sent { partition, .. }
                | HistoryEvent::Acked { partition, .. },
            ) => model.log_of(partition),
            _ => step.log,
        };
        let Some((index, branches)) = index.and_then(|index| Some((index, self.branches.get_mut(&index)?)))
        else {
            return;
        };
        let log = model.log(index);
        for branch in branches {
            let label = labels.get_mut(branch.label);
            if label.closed.is_some() && step.reopened.is_none() {
                continue;
            }
            let holders = log.replicas.iter().filter(|(_, replica)| has_branch(replica, log, &label.scope));
            branch.holders = holders.map(|(host, _)| *host).collect();
            if !branch.holders.is_empty() {
                branch.truncated = None;
                label.closed = None;
                label.closed_for.clear();
                continue;
            }
            let truncated = *branch.truncated.get_or_insert(event.at);
            let end = label.scope.range.end;
            if let Some(observer) = observer_past_branch(event, truncated, model) {
                label.closed_for.entry(observer).or_insert(event.event);
            }
            if log.committed.end() >= end && are_clients_past_branch(index, end, truncated, model) {
                label.closed.get_or_insert(event.event);
            }
        }
    }
}

/// Returns why the leader of an old epoch lacks the committed record at `from`, if the replica on `host` follows it.
/// A new ZooKeeper controller first sends the state that it has read, so a follower can truncate to a restarted leader
/// before that leader starts the newest epoch, which is when the log forks.
fn stale_leader_allowance(
    log: &LogModel,
    host: HostId,
    from: Offset,
    model: &Model,
) -> Option<LossAllowance> {
    log.replica(host)?.fetch_epoch.filter(|epoch| *epoch < log.newest_epoch)?;
    let mut leaders = log.replicas.iter().filter(|(_, replica)| {
        replica.led_until == u64::MAX
            && replica.chain.divergence_offset(&log.committed).max(log.start) == from
    });
    leaders.find_map(|(leader, _)| budget::replica_allowance(log, *leader, from, model))
}

/// Returns whether a replica still has a record of the branch.
fn has_branch(replica: &Replica, log: &LogModel, branch: &Scope) -> bool {
    let first = replica.chain.divergence_offset(&log.committed).max(branch.range.start);
    first < branch.range.end && replica.chain.epoch_at(first).is_some_and(|epoch| Some(epoch) <= branch.epoch)
}

/// Returns the client that, after this event, can get no more responses from a branch that was truncated at
/// that time.
fn observer_past_branch(event: &TraceEvent, truncated: Instant, model: &Model) -> Option<Observer> {
    let host = event.host?;
    match &event.data {
        // A consumer discards what it has fetched when it sets its position.
        EventData::Client(HistoryEvent::Positioned { .. }) => Some(Observer::Consumer(host)),
        EventData::Client(HistoryEvent::Sent { partition, .. }) => {
            let [(_, oldest), _] = model.client(host).pending(partition)?;
            (oldest > truncated).then_some(Observer::Producer(host))
        }
        _ => None,
    }
}

/// Returns whether no response from a branch that ended at `end`, and was truncated at that time, can still
/// reach a client.
fn are_clients_past_branch(log: usize, end: Offset, truncated: Instant, model: &Model) -> bool {
    model.clients().all(|(_, client)| {
        let position = client.reads.get(&log).and_then(|read| read.position);
        let pending = client.pending(&model.log(log).id.partition);
        position.is_none_or(|position| position > end)
            && pending.is_none_or(|[(_, sent), _]| sent > truncated)
    })
}
