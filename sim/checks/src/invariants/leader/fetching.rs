//! Checks of replica fetchers and fetch sessions.
//!
//! - `fetcher-state` (P-17): a follower fetches from the leader of its epoch, and a leader does not fetch.
//! - `fetch-session-equivalence` (P-18): both ends of a fetch session agree on its partitions.

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, LogId, NodeId};
use broker::trace::{AppendRole, FetchSessionPartition, Observation};
use plan::HostId;
use plan::trace::{EventData, TraceEvent, WorldEvent};
use state::dense_map::slot;
use state::{Model, ModelStep};
use thiserror::Error;

use crate::{Check, Findings, Interest, Problem};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum FetchViolation {
    #[error("fetches from itself in epoch {epoch} ({log})")]
    FetchesFromItself { epoch: LeaderEpoch, log: LogId },
    #[error(
        "fetches from broker {target} in epoch {epoch}, but the leader of that epoch is broker {leader} \
         ({log})"
    )]
    FetchesFromNonLeader { target: NodeId, epoch: LeaderEpoch, leader: NodeId, log: LogId },
    #[error("appends as leader of epoch {epoch} but still fetches from broker {target} ({log})")]
    LeaderStillFetches { epoch: LeaderEpoch, target: NodeId, log: LogId },
    #[error("appends as a follower without an active fetcher ({log})")]
    AppendsWithoutFetcher { log: LogId },
    #[error(
        "appends records fetched from broker {target} in epoch {epoch}, but its current leader epoch is \
         {current_epoch} ({log})"
    )]
    AppendsFromOldEpoch { target: NodeId, epoch: LeaderEpoch, current_epoch: LeaderEpoch, log: LogId },
    #[error("{}, but the leader's session has {}", describe(missing), describe(surplus))]
    SessionDiffers { missing: FetchSessionPartition, surplus: FetchSessionPartition },
    #[error("{}, but the leader's session lacks it", describe(missing))]
    SessionLacksPartition { missing: FetchSessionPartition },
    #[error("no {}, but the leader's session has it", describe(surplus))]
    SessionHasSurplus { surplus: FetchSessionPartition },
}

fn describe(partition: &FetchSessionPartition) -> String {
    format!(
        "{} at offset {} in epoch {}",
        partition.log.partition, partition.fetch_offset, partition.leader_epoch
    )
}

/// One replica's fetcher.
#[derive(Debug, Clone, Copy, Default)]
struct Fetcher {
    /// Whether the broker has reported a fetcher state in this incarnation. Otherwise the state is unknown.
    is_reported: bool,
    target: Option<(NodeId, LeaderEpoch)>,
    /// The leader epoch that the broker has applied.
    epoch: LeaderEpoch,
}

/// Checks that a broker fetches a partition only from the committed leader of the fetch's epoch, and never
/// from itself. A follower appends only records fetched in its current epoch, and a leader has no fetcher.
/// Source: P-17, REP-1, REP-2, VK `ValidFetcherState`.
#[derive(Debug, Default)]
pub struct FetcherState {
    /// The fetchers, by log and then by host.
    fetchers: Vec<Vec<Fetcher>>,
    reported: VecSet<(usize, HostId)>,
}

fn check_target(
    model: &Model,
    log: usize,
    host: HostId,
    target: NodeId,
    epoch: LeaderEpoch,
) -> Option<FetchViolation> {
    let id = || model.log(log).id.clone();
    if model.node_of(host) == Some(target) {
        return Some(FetchViolation::FetchesFromItself { epoch, log: id() });
    }
    let leader = model.log(log).leaders.get(&epoch)?;
    if *leader == target {
        return None;
    }

    Some(FetchViolation::FetchesFromNonLeader { target, epoch, leader: *leader, log: id() })
}

fn check_append(fetcher: &Fetcher, role: AppendRole, log: &LogId) -> Option<FetchViolation> {
    if !fetcher.is_reported {
        return None;
    }
    match (role, fetcher.target) {
        (AppendRole::Leader(epoch), Some((target, _))) => {
            Some(FetchViolation::LeaderStillFetches { epoch, target, log: log.clone() })
        }
        (AppendRole::Follower, None) => Some(FetchViolation::AppendsWithoutFetcher { log: log.clone() }),
        (AppendRole::Follower, Some((target, epoch))) if epoch < fetcher.epoch => {
            let current_epoch = fetcher.epoch;
            Some(FetchViolation::AppendsFromOldEpoch { target, epoch, current_epoch, log: log.clone() })
        }
        _ => None,
    }
}

impl Check for FetcherState {
    fn interest(&self) -> Interest {
        Interest::FETCHER.and(Interest::PARTITION_APPENDED).and(Interest::REPLICA_ROLE).and(Interest::STARTED)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(host) = event.host else { return };
        if matches!(event.data, EventData::World(WorldEvent::Started { .. })) {
            let rows = self.fetchers.iter_mut().filter_map(|row| row.get_mut(host.0 as usize));
            for fetcher in rows {
                *fetcher = Fetcher::default();
            }
        }
        let (EventData::Node(observation), Some(index)) = (&event.data, step.log) else { return };
        let fetcher = slot(slot(&mut self.fetchers, index), host.0 as usize);
        let (problem, is_evaluated) = match observation {
            Observation::FetcherChanged { leader_epoch, leader, .. } => {
                let target = leader.map(|leader| (leader, *leader_epoch));
                fetcher.is_reported = true;
                fetcher.target = target;
                (target.and_then(|(leader, epoch)| check_target(model, index, host, leader, epoch)), true)
            }
            Observation::Appended { log, role, .. } => {
                (check_append(fetcher, *role, log), fetcher.is_reported)
            }
            Observation::BecameLeader { leader_epoch, .. }
            | Observation::BecameFollower { leader_epoch, .. } => {
                fetcher.epoch = *leader_epoch;
                (None, false)
            }
            _ => return,
        };
        findings.examined += 1;
        findings.evaluations += u64::from(is_evaluated);
        if let Some(problem) = problem
            && self.reported.insert((index, host))
        {
            let problem = Problem::by(model.name(host), problem);
            findings.report(event, model, Some(index), problem);
        }
    }
}

/// A fetch session: the leader, the follower and the session id.
type Session = (NodeId, NodeId, i32);

/// Checks that the leader expands an incremental fetch to what the follower would have requested in a full
/// one: the same partitions, offsets and epochs. Source: P-18, KIP-227.
#[derive(Debug, Default)]
pub struct FetchSessionEquivalence {
    /// Each follower's view of its last fetch: the session epoch and the partitions.
    follower_view: VecMap<Session, (i32, Vec<FetchSessionPartition>)>,
}

/// Returns the first partition on which the two sides disagree. Topics are compared by id, because a leader
/// with stale metadata may not know the name.
fn find_difference(
    follower_view: &[FetchSessionPartition],
    leader_view: &[FetchSessionPartition],
) -> Option<FetchViolation> {
    let key = |partition: &FetchSessionPartition| {
        (
            partition.log.topic_id,
            partition.log.partition.partition,
            partition.fetch_offset,
            partition.leader_epoch,
        )
    };
    if follower_view.iter().map(key).eq(leader_view.iter().map(key)) {
        return None;
    }
    let has = |all: &[FetchSessionPartition], partition| all.iter().any(|other| key(other) == key(partition));
    let missing = follower_view.iter().find(|partition| !has(leader_view, partition));
    let surplus = leader_view.iter().find(|partition| !has(follower_view, partition));
    let problem = match (missing, surplus) {
        (Some(missing), Some(surplus)) => {
            FetchViolation::SessionDiffers { missing: missing.clone(), surplus: surplus.clone() }
        }
        (Some(missing), None) => FetchViolation::SessionLacksPartition { missing: missing.clone() },
        (None, Some(surplus)) => FetchViolation::SessionHasSurplus { surplus: surplus.clone() },
        (None, None) => return None,
    };
    Some(problem)
}

impl Check for FetchSessionEquivalence {
    fn interest(&self) -> Interest {
        Interest::FETCH_SESSION
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let EventData::Node(Observation::FetchSessionPartitions {
            peer,
            session_id,
            session_epoch,
            is_leader,
            partitions,
        }) = &event.data
        else {
            return;
        };
        let Some(node) = event.host.and_then(|host| model.node_of(host)) else { return };
        findings.examined += partitions.len() as u64;
        if !is_leader {
            self.follower_view.insert((*peer, node, *session_id), (*session_epoch, partitions.clone()));
            return;
        }
        let follower_view = self.follower_view.get(&(node, *peer, *session_id));
        let Some((_, follower_view)) = follower_view.filter(|(epoch, _)| epoch == session_epoch) else {
            return;
        };
        findings.evaluations += 1;
        if let Some(problem) = find_difference(follower_view, partitions) {
            let problem = Problem::by(
                format!(
                    "fetch session {session_id}, epoch {session_epoch}: follower {peer} requested from leader {node}"
                ),
                problem,
            );
            findings.report(event, model, None, problem);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::*;

    mod fetcher_state {
        use super::*;

        const NAME: &str = "fetcher-state";

        fn fetches(leader_epoch: LeaderEpoch, leader: Option<i32>) -> Observation {
            Observation::FetcherChanged { log: log(), leader_epoch, leader: leader.map(NodeId) }
        }

        #[test]
        fn a_follower_that_becomes_leader_is_accepted() {
            let mut trace = TraceBuilder::started(config());
            trace.follow(1, 0, 0).node(1, fetches(0, Some(0))).write(0, &[1], batch(0, 2, 0, 1));
            trace.elect(Some(1), 1, &[0, 1]).lead(1, 1, 2).node(1, fetches(1, None)).write(
                1,
                &[],
                batch(2, 2, 1, 1),
            );
            assert_eq!(trace.outcome(NAME), Outcome::Held);
        }

        #[test]
        fn p_17_a_fetcher_with_another_target_is_rejected() {
            for target in [1, 2] {
                let mut trace = TraceBuilder::started(config());
                trace.follow(1, 0, 0).node(1, fetches(0, Some(target)));
                assert_eq!(trace.outcome(NAME), Outcome::Violated, "{target}");
            }
        }

        #[test]
        fn p_17_a_leader_that_fetches_is_rejected() {
            let mut trace = TraceBuilder::started(config());
            trace.node(1, fetches(0, Some(0))).elect(Some(1), 1, &[0, 1]).lead(1, 1, 0);
            trace.write(1, &[], batch(0, 2, 1, 1));
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }

        #[test]
        fn r16_an_append_from_an_older_epoch_or_without_a_fetcher_is_rejected() {
            let mut trace = TraceBuilder::started(config());
            trace.node(1, fetches(0, Some(0))).follow(1, 1, 2).write(0, &[1], batch(0, 2, 0, 1));
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
            let mut trace = TraceBuilder::started(config());
            trace.node(1, fetches(0, None)).write(0, &[1], batch(0, 2, 0, 1));
            assert_eq!(trace.outcome(NAME), Outcome::Violated);
        }
    }

    mod fetch_session {
        use super::*;

        fn report_session(is_leader: bool, session_epoch: i32, offsets: &[i64]) -> Observation {
            let partition_at =
                |offset: &i64| FetchSessionPartition { log: log(), fetch_offset: *offset, leader_epoch: 0 };
            let peer = NodeId(if is_leader { 1 } else { 0 });
            let partitions = offsets.iter().map(partition_at).collect();
            Observation::FetchSessionPartitions { peer, session_id: 9, session_epoch, is_leader, partitions }
        }

        /// Runs a trace in which broker 1 fetches from broker 0.
        fn outcome(follower_view: &[i64], epoch: i32, leader_view: &[i64]) -> Outcome {
            let mut trace = TraceBuilder::started(config());
            trace
                .node(1, report_session(false, 4, follower_view))
                .node(0, report_session(true, epoch, leader_view));
            trace.outcome("fetch-session-equivalence")
        }

        #[test]
        fn both_ends_that_agree_are_accepted() {
            assert_eq!(outcome(&[5], 4, &[5]), Outcome::Held);
            assert_eq!(outcome(&[5], 3, &[4]), Outcome::Vacuous, "an earlier fetch");
        }

        #[test]
        fn p_18_a_partition_more_or_less_or_at_another_offset_is_rejected() {
            for leader_view in [&[][..], &[4], &[5, 6]] {
                assert_eq!(outcome(&[5], 4, leader_view), Outcome::Violated, "{leader_view:?}");
            }
        }
    }
}
