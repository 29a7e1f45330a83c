//! `group-balanced`: the `uniform` assignor spreads partitions evenly.

use std::sync::Arc;

use broker::ids::TopicPartition;
use broker::trace::Observation;
use plan::trace::{EventData, TraceEvent};
use state::{GroupSpec, Model, ModelStep};
use thiserror::Error;

use crate::{Check, Findings, Interest, Problem};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum BalanceViolation {
    #[error(
        "{owner} is assigned {many} partitions and {taker} only {few}, although {taker} could take \
         {partition}; expected a difference of at most 1"
    )]
    Unbalanced { owner: String, many: usize, taker: String, few: usize, partition: TopicPartition },
}

/// Checks that in a target assignment of the `uniform` assignor, no member has a partition that a member with
/// at least two fewer could take. Source: KIP-848, `UniformAssignor`.
///
/// The trace does not have the subscription of each member. A member counts as a subscriber of the topics
/// that all members subscribe to, and of those of which it is assigned a partition. Groups with a pattern
/// subscription, classic members or external clients are skipped.
#[derive(Debug, Default)]
pub struct GroupBalanced;

/// Returns a partition that could go to a member with at least two fewer.
fn imbalance(assignment: &[(Arc<str>, Vec<TopicPartition>)], group: &GroupSpec) -> Option<BalanceViolation> {
    let most = assignment.iter().map(|(_, partitions)| partitions.len()).max()?;
    assignment.iter().filter(|(_, few)| few.len() + 1 < most).find_map(|(taker, few)| {
        let may_take = |partition: &&TopicPartition| {
            group.all_subscribe_to(&partition.topic)
                || few.iter().any(|assigned| assigned.topic == partition.topic)
        };
        assignment.iter().filter(|(_, many)| few.len() + 1 < many.len()).find_map(|(owner, many)| {
            let partition = many.iter().find(may_take)?;
            let many = many.len();
            let few = few.len();
            Some(BalanceViolation::Unbalanced {
                owner: owner.to_string(),
                many,
                taker: taker.to_string(),
                few,
                partition: partition.clone(),
            })
        })
    })
}

impl Check for GroupBalanced {
    fn interest(&self) -> Interest {
        Interest::GROUP
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let EventData::Node(Observation::GroupTarget { group, group_epoch, assignment }) = &event.data else {
            return;
        };
        let config = model.config();
        let Some(spec) = config.groups.get(&**group) else { return };
        if config.has_external_clients || !spec.is_uniform || spec.has_classic_members || assignment.len() < 2
        {
            return;
        }
        findings.count_comparison(assignment.len() as u64);
        if let Some(problem) = imbalance(assignment, spec) {
            let problem = Problem::about(format!("group {group}, epoch {group_epoch}"), problem);
            findings.report_in_group(event, model, None, problem, group);
        }
    }
}

#[cfg(test)]
mod tests {
    use plan::HostId;

    use super::*;
    use crate::fixture::Outcome::{self, Held, Violated};
    use crate::fixture::{TraceBuilder, config};

    /// Checks a target of two members. Each letter is a topic of a subscription, or one partition of that
    /// topic.
    fn outcome(subscriptions: [&str; 2], targets: [&str; 2]) -> Outcome {
        let mut group = GroupSpec { is_uniform: true, ..GroupSpec::default() };
        for (host, topics) in (0..).zip(subscriptions) {
            group.add_member(HostId(host), &topics.chars().map(String::from).collect::<Vec<_>>());
        }
        let mut config = config();
        config.groups = state::GroupSpecs::new([("billing".to_owned(), group)].into());
        let target = |(member, topics): (&str, &str)| {
            let partitions =
                topics.chars().zip(0..).map(|(topic, n)| TopicPartition::new(topic.to_string(), n));
            (Arc::from(member), partitions.collect())
        };
        let assignment = ["one", "two"].into_iter().zip(targets).map(target).collect();
        let mut trace = TraceBuilder::with(config);
        trace.node(0, Observation::GroupTarget { group: "billing".into(), group_epoch: 2, assignment });
        trace.outcome("group-balanced")
    }

    #[test]
    fn members_with_the_same_subscription_differ_by_at_most_one_partition() {
        assert_eq!(outcome(["ab", "ab"], ["aab", "bb"]), Held);
        assert_eq!(outcome(["ab", "ab"], ["aaa", "b"]), Violated);
        assert_eq!(outcome(["a", "a"], ["", "aa"]), Violated);
    }

    #[test]
    fn a_member_may_have_more_of_topics_that_the_other_does_not_subscribe_to() {
        assert_eq!(outcome(["a", "ab"], ["a", "bbbb"]), Held);
        assert_eq!(outcome(["ab", "a"], ["bbbb", "a"]), Held);
        assert_eq!(outcome(["a", "ab"], ["a", "abbb"]), Violated);
    }
}
