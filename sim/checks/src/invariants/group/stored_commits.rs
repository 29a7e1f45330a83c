//! Compares the confirmed offset commits with the logs of `__consumer_offsets`, for `committed-offsets-durable` (G-8).

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, Offset, TopicPartition};
use broker::time::Instant;
use plan::HostId;
use plan::trace::TraceEvent;
use state::{GroupPartition, HashChain, Model};
use thiserror::Error;

use crate::Findings;
use crate::anomaly::{AnomalyKind, ObservedAnomaly, Scope, Subject};

/// The ways in which this part of the check can be violated.
#[derive(Debug, Error)]
enum StoredCommitViolation {
    #[error(
        "group {group}, {partition}: the commit of offset {offset} was confirmed, but {leader}, the next coordinator, \
         lacks it"
    )]
    NotOnLeader { group: Arc<str>, partition: TopicPartition, offset: Offset, leader: String },
}

/// One commit of an offset, in the log of the coordinator that accepted it.
#[derive(Debug, Clone, Copy)]
struct WrittenCommit {
    offset: Offset,
    /// The event at which it was accepted.
    event: u64,
    /// The end of its batch, the hash of the log up to there, and the leader epoch.
    end: Offset,
    hash: u64,
    epoch: LeaderEpoch,
}

impl WrittenCommit {
    fn is_in(&self, chain: &HashChain) -> bool {
        !chain.is_anchored() || chain.has_prefix(self.end, self.hash, self.epoch)
    }
}

/// The commits of one group and partition that a client has yet to see confirmed, or has last seen confirmed.
#[derive(Debug, Default)]
struct Commits {
    /// The index of the log that has them.
    log: usize,
    written: Vec<WrittenCommit>,
    /// The writes of the last confirmed offset. A member repeats an offset, so the confirmation can be that of any.
    confirmed: Vec<WrittenCommit>,
}

/// Follows each commit from its coordinator's log to the next leader of that log.
#[derive(Debug, Default)]
pub(super) struct StoredCommits {
    /// The commits that a coordinator has accepted in its current step, each with its offset and its event.
    accepted: Vec<(GroupPartition, Offset, u64)>,
    /// That coordinator, and the time of the step.
    accepted_by: Option<(HostId, Instant)>,
    commits: VecMap<GroupPartition, Commits>,
}

impl StoredCommits {
    /// How many written commits of one partition are kept. More are never in flight.
    const KEPT: usize = 16;

    /// Notes a commit that its coordinator appends next.
    pub fn on_accepted(&mut self, key: GroupPartition, offset: Offset, host: HostId, event: &TraceEvent) {
        if self.accepted_by.replace((host, event.at)) != Some((host, event.at)) {
            self.accepted.clear();
        }
        self.accepted.push((key, offset, event.event));
    }

    /// Places the accepted commits in the batch that a leader has just appended.
    pub fn on_appended(&mut self, log: usize, host: HostId, model: &Model) {
        if self.accepted.is_empty() || self.accepted_by != Some((host, model.now())) {
            return;
        }
        let Some(chain) = model.log(log).replica(host).map(|replica| &replica.chain) else { return };
        let Some(epoch) = chain.last_epoch().filter(|_| chain.is_anchored()) else { return };
        for (key, offset, event) in
            self.accepted.extract_if(.., |(key, ..)| model.offsets_log(&key.0) == Some(log))
        {
            let commits = self.commits.entry(key).or_default();
            commits.log = log;
            if commits.written.len() == Self::KEPT {
                commits.written.remove(0);
            }
            commits.written.push(WrittenCommit {
                offset,
                event,
                end: chain.end(),
                hash: chain.hash(),
                epoch,
            });
        }
    }

    /// Compares a commit that a client has seen confirmed with the present leader, which may already be the next one.
    pub fn on_confirmed(
        &mut self,
        key: &GroupPartition,
        offset: Offset,
        model: &Model,
        findings: &mut Findings,
    ) {
        let Some(commits) = self.commits.get_mut(key) else { return };
        let log = model.log(commits.log);
        let committed =
            commits.confirmed.iter().find(|commit| commit.offset == offset && commit.is_in(&log.committed));
        let written = commits.written.iter().filter(|commit| commit.offset == offset);
        commits.confirmed = committed.into_iter().chain(written).copied().collect();
        let is_leading =
            |host: &HostId| log.replica(*host).is_some_and(|replica| replica.led_until == u64::MAX);
        if let Some(leader) = model.leader_of(log).filter(is_leading).filter(|_| log.epoch_start.is_some()) {
            commits.compare(key, leader, model, findings);
        }
    }

    /// Compares the confirmed commits in a log with its new leader.
    pub fn on_takeover(&mut self, log: usize, leader: HostId, model: &Model, findings: &mut Findings) {
        for (key, commits) in self.commits.iter_mut().filter(|(_, commits)| commits.log == log) {
            commits.compare(key, leader, model, findings);
        }
    }
}

impl Commits {
    /// Reports the confirmed commit once if a leader lacks it. `leader-complete` reports a loss beyond the fault budget.
    fn compare(&mut self, key: &GroupPartition, leader: HostId, model: &Model, findings: &mut Findings) {
        let Some(replica) = model.log(self.log).replica(leader) else { return };
        let Some(&first) = self.confirmed.first() else { return };
        findings.count_comparison(1);
        if self.confirmed.iter().any(|commit| commit.is_in(&replica.chain)) {
            return;
        }
        self.confirmed.clear();
        let (group, partition) = key.clone();
        let problem = StoredCommitViolation::NotOnLeader {
            group,
            partition,
            offset: first.offset,
            leader: model.name(leader),
        };
        let in_log = [Subject::Branch(self.log), Subject::Replica(self.log, leader)];
        let scopes =
            Scope::of_commit(key, first.event).into_iter().chain(in_log.map(|log| log.at(first.end - 1)));
        let anomaly = ObservedAnomaly::new(AnomalyKind::OffsetRewound, scopes, problem);
        findings
            .anomaly(anomaly.in_offsets_of(&key.0).in_log(self.log).since(first.event).counted_elsewhere());
    }
}
