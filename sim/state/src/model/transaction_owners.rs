//! Which producer a transaction in a log belongs to.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, ProducerId};

use super::{LogModel, Model};
use crate::ProducerSpec;

/// The `transactional.id` of each producer id that a coordinator has assigned.
pub(super) type TransactionalIds = VecMap<ProducerId, Arc<str>>;

impl Model {
    /// Returns the producer of the transaction that has the committed record at this offset. Of several producers with
    /// one `transactional.id`, it returns the first.
    pub fn transaction_owner(&self, log: &LogModel, offset: Offset) -> Option<&ProducerSpec> {
        let id = self.transactional_ids.get(&log.batch_at(&log.committed, offset)?.producer_id)?;
        self.config.producers_with_id(id).find(|one| one.topic == *log.id.partition.topic)
    }
}
