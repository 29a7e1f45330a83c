//! Selects the reports of committed metadata that count.

use broker::ids::Offset;
use broker::trace::Observation;
use plan::HostId;
use plan::trace::EventData;

use super::Migration;

/// What a report of a committed metadata record means.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Commit {
    /// The event is no such report, or the record has been reported before.
    #[default]
    None,
    /// The first report of a change of the cluster's metadata.
    Valid,
    /// The first report of a record by the side of a migration that is not in charge: the KRaft quorum before the
    /// copy is complete, and ZooKeeper after that.
    Inactive,
}

/// Deduplicates committed metadata records, which every controller or ZooKeeper server reports, and reports
/// again after a restart.
#[derive(Debug, Clone, Default)]
pub struct CommittedMetadata {
    /// The highest offset of the quorum or ensemble with which the cluster started.
    last: Option<Offset>,
    migration: Migration,
}

impl CommittedMetadata {
    /// Processes any event.
    pub fn observe(&mut self, host: Option<HostId>, data: &EventData) -> Commit {
        let EventData::Node(Observation::MetadataCommitted { offset, record }) = data else {
            self.migration.observe(host, data);
            return Commit::None;
        };
        if host.is_some_and(|host| self.migration.is_configured(host)) {
            return self.migration.on_commit(*offset, record);
        }
        if self.last >= Some(*offset) {
            return Commit::None;
        }
        self.last = Some(*offset);
        self.migration.on_zookeeper_commit(record)
    }

    /// Returns whether any record has been committed.
    pub fn has_any(&self) -> bool {
        self.last.is_some()
    }

    /// Returns the state of the migration to KRaft.
    pub fn migration(&self) -> &Migration {
        &self.migration
    }
}
