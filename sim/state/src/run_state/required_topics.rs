//! The topics that must be healthy at the end of a run.

use broker::TRANSACTION_STATE_TOPIC;
use broker::collections::VecSet;
use broker::group::OFFSETS_TOPIC;
use broker::share::SHARE_STATE_TOPIC;
use broker::tiered::REMOTE_METADATA_TOPIC;
use plan::Plan;

/// The topics that the end of a run waits for.
#[derive(Debug, Clone, Default)]
pub(super) struct RequiredTopics {
    /// The topics of the plan, and the internal topics that it needs.
    pub(super) planned: VecSet<String>,
    /// Whether topics that the plan lacks must be healthy too, because external clients or MirrorMaker can create them.
    pub(super) includes_all: bool,
    /// Whether those topics are MirrorMaker's own.
    pub(super) has_mirrors: bool,
}

impl RequiredTopics {
    pub(super) fn new(plan: &Plan) -> RequiredTopics {
        RequiredTopics {
            planned: topics_of(plan),
            includes_all: !plan.external_hosts.is_empty() || plan.has_other_clusters(),
            has_mirrors: plan.has_other_clusters(),
        }
    }

    /// Returns whether a topic must be healthy.
    pub(super) fn includes(&self, topic: &str) -> bool {
        self.includes_all || self.planned.contains(topic)
    }

    /// Returns whether a topic is one of MirrorMaker's own.
    pub(super) fn is_of_mirror(&self, topic: &str) -> bool {
        self.has_mirrors && !self.planned.contains(topic)
    }
}

/// Returns the topics that must be healthy at the end of a run: those of the plan, and the internal topics
/// that its groups and transactions need.
fn topics_of(plan: &Plan) -> VecSet<String> {
    let declared = plan.topics.iter().map(|topic| &topic.name).chain(&plan.multi_cluster.copies).cloned();
    let has_transactions = plan.has_transactions();
    let caused = [
        (plan.has_group_members(), OFFSETS_TOPIC),
        (has_transactions, TRANSACTION_STATE_TOPIC),
        (!plan.share_groups.is_empty(), SHARE_STATE_TOPIC),
        (plan.has_tiered_storage(), REMOTE_METADATA_TOPIC),
    ];
    declared
        .chain(caused.into_iter().filter(|(is_so, _)| *is_so).map(|(_, topic)| topic.to_owned()))
        .collect()
}
