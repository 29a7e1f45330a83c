//! Finds the model of a log by its id or its partition.

use broker::collections::{VecMap, VecSet};
use broker::ids::{LogId, TopicPartition};

use super::LogModel;

/// The positions of logs in the model's list of logs.
#[derive(Debug, Clone, Default)]
pub(super) struct LogIndex {
    /// Every log.
    pub(super) by_id: VecMap<LogId, usize>,
    /// The newest log of each partition.
    pub(super) newest: VecMap<TopicPartition, usize>,
    /// The metadata log.
    pub(super) metadata: Option<usize>,
    /// The logs of deleted topics.
    pub(super) deleted: VecSet<usize>,
    /// The index of the log that was looked up last, as a cache.
    last_lookup: usize,
}

impl LogIndex {
    /// Returns the index of a log in `logs`, to which it is appended if it is new.
    pub(super) fn find_or_add(&mut self, id: &LogId, logs: &mut Vec<LogModel>) -> usize {
        if logs.get(self.last_lookup).is_some_and(|log| log.id == *id) {
            return self.last_lookup;
        }
        if let Some(index) = self.by_id.get(id) {
            self.last_lookup = *index;
            return *index;
        }
        let index = logs.len();
        if self.metadata.is_none() && id.is_metadata() {
            self.metadata = Some(index);
        }
        logs.push(LogModel::new(id.clone()));
        self.by_id.insert(id.clone(), index);
        self.newest.entry(id.partition.clone()).or_insert(index);
        index
    }
}
