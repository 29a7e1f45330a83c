//! Why the offset commit of a member that then exits could fail.

use broker::collections::VecMap;
use broker::time::Instant;
use plan::HostId;
use plan::history::{COMMIT_FAILED, FENCED_INSTANCE_ID, REBALANCING};
use state::{GroupSpec, Model};

use super::exit_cause::CommitFailure;

/// The errors of a commit whose member is not in the group's current generation.
const MEMBERSHIP_ERRORS: [&str; 6] = [
    "REBALANCE_IN_PROGRESS",
    "ILLEGAL_GENERATION",
    "UNKNOWN_MEMBER_ID",
    FENCED_INSTANCE_ID,
    COMMIT_FAILED,
    REBALANCING,
];

/// When each host last started, stopped, was paused or resumed.
#[derive(Debug, Default)]
pub struct ProcessChanges(pub VecMap<HostId, Instant>);

impl ProcessChanges {
    /// Returns why a commit of this member can fail with this error now, if the member exits at such a
    /// failure. `received_since` is the earliest arrival of the response.
    pub fn explain(
        &self,
        (host, error): (HostId, &str),
        received_since: Instant,
        model: &Model,
    ) -> Option<CommitFailure> {
        let config = model.config();
        let group = config.groups.values().find(|group| group.exit_on_failed_commit.contains(&host))?;
        if model.client(host).was_injected(error, received_since) {
            Some(CommitFailure::Injected)
        } else if error == "UNKNOWN_TOPIC_OR_PARTITION" {
            let mut deleted = model.all_logs().filter(|(_, log)| log.is_deleted);
            deleted
                .any(|(_, log)| group.subscribes_to(&log.id.partition.topic))
                .then_some(CommitFailure::TopicDeleted)
        } else {
            (MEMBERSHIP_ERRORS.contains(&error) && self.may_rebalance(group, model))
                .then_some(CommitFailure::Rebalance)
        }
    }

    /// Returns whether anything can have started a rebalance that a member notices only now.
    fn may_rebalance(&self, group: &GroupSpec, model: &Model) -> bool {
        let config = model.config();
        // A departure is noticed within a session, and a cooperative rebalance has two rounds (KIP-429).
        let time = group.session_timeout.1 + group.rebalance_timeout * 2 + group.max_processing_time;
        let has_changed = |host: &HostId| {
            let client = model.client(*host);
            self.0.get(host).is_some_and(|at| model.now() - *at <= time)
                || !client.injected.is_empty()
                || client.processing_time >= group.rebalance_timeout
        };
        let mut changed_topics = config.grown_topics().chain(config.deleted_topics());
        group.members.iter().any(has_changed)
            || !group.slow_polls.is_empty()
            || !model.is_fault_free_for(time, &group.members)
            || changed_topics.any(|topic| group.subscribes_to(topic))
    }
}
