//! `voters-one-at-a-time`: the metadata quorum's voter set changes by one voter at a time.

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, NodeId, Offset};
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, TraceEvent, WorldEvent};
use state::{Model, ModelStep, node_ids};
use thiserror::Error;

use crate::{Check, Findings, Interest, Problem};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum VoterChangeViolation {
    #[error("the voter set changes from {old:?} to {new:?} in one step, expected one voter at a time")]
    SeveralVotersChanged { old: Vec<i32>, new: Vec<i32> },
    #[error("the voter set changes at offset {offset} before the change at offset {old_offset} is committed")]
    PreviousChangeUncommitted { offset: Offset, old_offset: Offset },
    #[error("the voter set changes before any record of epoch {epoch} is committed")]
    EpochUncommitted { epoch: LeaderEpoch },
}

/// A leader writes a new voter set only if the previous one is committed, a record of its own epoch is
/// committed, and the two sets differ by one voter. Every majority of one set then overlaps every majority of
/// the other. Source: Q-16, KIP-853, VK 853.
#[derive(Debug, Default)]
pub struct VotersOneAtATime {
    /// Each node's latest voter set, with the offset of its record.
    voter_sets: VecMap<HostId, (Offset, Vec<NodeId>)>,
}

fn check_voter_change(
    model: &Model,
    host: HostId,
    offset: Offset,
    old_offset: Offset,
    old: &[NodeId],
    new: &[NodeId],
) -> Option<VoterChangeViolation> {
    let removed = old.iter().filter(|voter| !new.contains(voter)).count();
    let added = new.iter().filter(|voter| !old.contains(voter)).count();
    if removed + added > 1 {
        return Some(VoterChangeViolation::SeveralVotersChanged { old: node_ids(old), new: node_ids(new) });
    }
    let (_, log) = model.metadata_log()?;
    let replica = log.replica(host)?;
    let high_watermark = replica.high_watermark;
    if removed + added == 1 && old_offset >= high_watermark {
        return Some(VoterChangeViolation::PreviousChangeUncommitted { offset, old_offset });
    }
    let epoch = model.quorum_state(host)?.epoch;
    let committed = replica.chain.epoch_at(high_watermark - 1);
    if removed + added != 1 || committed == Some(epoch) {
        return None;
    }
    Some(VoterChangeViolation::EpochUncommitted { epoch })
}

impl Check for VotersOneAtATime {
    fn interest(&self) -> Interest {
        Interest::VOTERS.and(Interest::STARTED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(host) = event.host else { return };
        let (offset, voters) = match &event.data {
            EventData::Node(Observation::VotersChanged { offset, voters }) => (*offset, voters),
            EventData::Node(Observation::VotersKnown { offset, voters }) => {
                self.voter_sets.insert(host, (*offset, voters.clone()));
                return;
            }
            EventData::World(WorldEvent::Started { .. }) => {
                self.voter_sets.remove(&host);
                return;
            }
            _ => return,
        };
        let before = self.voter_sets.insert(host, (offset, voters.clone()));
        let Some((old_offset, old)) = before else { return };
        // Followers may fetch, or truncate, several changes at once.
        let leads = model.leads_quorum(host);
        if !leads || offset <= old_offset {
            return;
        }
        let problem = check_voter_change(model, host, offset, old_offset, &old, voters);
        let problem = problem.map(|problem| Problem::about(model.name(host), problem));
        findings.compared(event, model, model.metadata_log().map(|(log, _)| log), problem);
    }
}

#[cfg(test)]
mod tests {
    use broker::trace::QuorumRole;

    use super::*;
    use crate::fixture::*;

    const NAME: &str = "voters-one-at-a-time";

    fn voters(offset: Offset, ids: &[i32]) -> Observation {
        Observation::VotersChanged { offset, voters: nodes(ids) }
    }

    /// Node 0 leads `epoch`; a record of epoch 1 is committed; it booted with three voters.
    fn leading(epoch: i32) -> TraceBuilder {
        let mut trace = committed_quorum();
        let leader = Some(NodeId(0));
        trace.node(0, Observation::QuorumRoleChanged { epoch, role: QuorumRole::Leader, leader });
        trace.node(0, Observation::VotersKnown { offset: -1, voters: nodes(&[0, 1, 2]) });
        trace
    }

    #[test]
    fn one_change_that_waits_for_the_one_before_is_accepted() {
        let mut trace = leading(1);
        trace.node(0, voters(1, &[0, 1, 2, 3]));
        assert_eq!(trace.outcome(NAME), Outcome::Held);
    }

    #[test]
    fn q_16_two_voters_at_once_are_rejected() {
        let mut trace = leading(1);
        trace.node(0, voters(1, &[0, 1, 3]));
        assert_eq!(trace.outcome(NAME), Outcome::Violated);
    }

    #[test]
    fn k09b_a_second_change_before_the_first_is_committed_is_rejected() {
        let mut trace = leading(1);
        trace.node(0, voters(1, &[0, 1, 2, 3])).node(0, voters(2, &[0, 1, 2]));
        assert_eq!(trace.verdict(NAME).count, 1);
    }

    #[test]
    fn k09_a_change_before_anything_of_the_epoch_is_committed_is_rejected() {
        let mut trace = leading(2);
        trace.node(0, voters(1, &[0, 1, 2, 3]));
        assert_eq!(trace.outcome(NAME), Outcome::Violated);
    }
}
