//! `truncation-legal`: a replica gives up only the records that it must.

use broker::collections::{VecMap, VecSet};
use broker::ids::{LeaderEpoch, LogId, NodeId, Offset};
use broker::trace::Observation;
use plan::HostId;
use plan::trace::TraceEvent;
use state::{Model, ModelStep};
use thiserror::Error;

use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum TruncationViolation {
    #[error("{host} truncates {log} to offset {to}, expected it to keep what its leader {leader} has")]
    TruncatedTooFar { host: String, log: LogId, to: Offset, leader: String },
    #[error("{host} deletes {log}, expected it to keep a replica that is assigned to it")]
    AssignedReplicaDeleted { host: String, log: LogId },
}

/// Checks that a replica truncates no batch that its last leader has, and that its log is deleted only after a reassignment
/// or with its topic. An unclean election may lose whatever the new leader lacks, so that must not be more than it failed to
/// fetch. Source: KIP-101, KIP-279, KIP-455.
#[derive(Debug, Default)]
pub struct TruncationLegal {
    /// The leader epoch in which each replica last fetched, by log and host.
    fetch_epochs: VecMap<(usize, HostId), LeaderEpoch>,
    /// The replicas that a reassignment has added or removed. Their brokers may learn of that at any later time.
    reassigned: VecSet<(usize, NodeId)>,
}

impl TruncationLegal {
    /// Returns the replica's last leader, if that has the batch with this end and hash, and has not fetched it since.
    fn leader_with(
        &self,
        index: usize,
        host: HostId,
        end: Offset,
        hash: u64,
        model: &Model,
    ) -> Option<HostId> {
        let log = model.log(index);
        let epoch = self.fetch_epochs.get(&(index, host))?;
        let leader = model.host_of(*log.leaders.get(epoch)?)?;
        let has_fetched = self.fetch_epochs.get(&(index, leader)) > Some(epoch);
        if has_fetched || !log.replica(leader)?.chain.has_hash_at(end, hash) {
            return None;
        }
        Some(leader)
    }
}

impl Check for TruncationLegal {
    fn interest(&self) -> Interest {
        Interest::TRUNCATED.and(Interest::LOG_OPENED).and(Interest::FETCHER).and(Interest::METADATA)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((data, index, host)) = step.replica_event(event) else { return };
        let log = model.log(index);
        let Some(state) = &log.partition else { return };
        if let Some(before) = step.partition.as_ref().and_then(|change| change.before.as_ref()) {
            let removed = before.replicas.iter().filter(|node| !state.replicas.contains(node));
            self.reassigned
                .extend(removed.chain(&state.adding).chain(&state.removing).map(|node| (index, *node)));
        }
        match data {
            Observation::FetcherChanged { leader_epoch, leader: Some(_), .. } => {
                _ = self.fetch_epochs.insert((index, host), *leader_epoch)
            }
            // A leader may lack the epochs of deleted and compacted records.
            Observation::Truncated { to, .. }
                if let Some((end, hash)) = step.first_truncated
                    && *to >= log.start.max(log.compacted.end).max(log.summary.end) =>
            {
                findings.count_comparison(1);
                if let Some(leader) = self.leader_with(index, host, end, hash, model) {
                    let problem = TruncationViolation::TruncatedTooFar {
                        host: model.name(host),
                        log: log.id.clone(),
                        to: *to,
                        leader: model.name(leader),
                    };
                    findings.report_offsets(event, model, step.log, problem, *to..end);
                }
            }
            Observation::LogDeleted { .. } if let Some(node) = model.node_of(host) => {
                findings.count_comparison(1);
                if state.replicas.contains(&node) && !self.reassigned.contains(&(index, node)) {
                    let problem = TruncationViolation::AssignedReplicaDeleted {
                        host: model.name(host),
                        log: log.id.clone(),
                    };
                    findings.report(event, model, step.log, problem);
                }
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fixture::Outcome::{Held, Violated};
    use crate::fixture::*;

    #[test]
    fn a_follower_truncates_only_what_its_leader_lacks() {
        for (to, expected) in [(2, Held), (0, Violated)] {
            let mut trace = TraceBuilder::started(config());
            trace.write(0, &[1, 2], batch(0, 2, 0, 1)).write(0, &[2], batch(2, 2, 0, 2));
            trace.elect(Some(1), 1, &[1]).lead(1, 1, 2);
            trace.node(
                2,
                Observation::FetcherChanged { log: log(), leader_epoch: 1, leader: Some(NodeId(1)) },
            );
            trace.truncate(2, 4, to);
            assert_eq!(trace.outcome("truncation-legal"), expected);
        }
    }

    #[test]
    fn only_a_replica_that_was_removed_is_deleted() {
        for (host, expected) in [(2, Held), (1, Violated)] {
            let mut trace = TraceBuilder::started(config());
            trace.register_partition(|state| state.removing = nodes(&[2]));
            trace.node(host, Observation::LogDeleted { log: log() });
            assert_eq!(trace.outcome("truncation-legal"), expected);
        }
    }
}
