//! The read-process-write applications of a plan.

use super::ClusterView;
use crate::plan::{HostId, Plan};

/// One member of a group, with one topic that it writes.
#[derive(Debug, Clone)]
pub(super) struct Writer {
    host: HostId,
    /// The `transactional.id`; `None` for an at-least-once streams application.
    transactional_id: Option<String>,
    is_stream: bool,
    topic: String,
}

impl Writer {
    /// Returns the writers of a plan.
    pub(super) fn all(plan: &Plan) -> Vec<Writer> {
        let written =
            plan.members.iter().flat_map(|member| member.writes().map(move |topic| (member, topic)));
        let writers = written.map(|(member, topic)| Writer {
            host: member.host,
            transactional_id: member.transactional_id().map(str::to_owned),
            is_stream: member.stream.is_some(),
            topic: topic.clone(),
        });
        writers.collect()
    }
}

impl ClusterView {
    /// Returns whether the application on this host writes what it has read.
    pub(super) fn is_transforming(&self, host: HostId) -> bool {
        self.writers.iter().any(|one| one.host == host)
    }

    /// Returns whether the application on this host is a streams application.
    pub(super) fn is_streaming(&self, host: HostId) -> bool {
        self.writers.iter().any(|one| one.host == host && one.is_stream)
    }

    /// Returns whether a read-process-write application writes this topic.
    pub(super) fn is_application_output(&self, topic: &str) -> bool {
        self.writers.iter().any(|one| one.topic == topic)
    }

    /// Returns the host of the application with this `transactional.id`.
    pub(super) fn writer(&self, transactional_id: &str) -> Option<HostId> {
        self.writers
            .iter()
            .find(|one| one.transactional_id.as_deref() == Some(transactional_id))
            .map(|one| one.host)
    }
}
