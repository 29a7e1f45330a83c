//! Connects a broker's group, transaction and share coordinators to their internal topics.

use bytes::Bytes;

use super::broker_role::BrokerRole;
use crate::coordinator::CoordinatorLog;
use crate::group::OFFSETS_TOPIC;
use crate::ids::Offset;
use crate::io::{Disk, Expiry};
use crate::metadata::MetadataImage;
use crate::replica::{PartitionKey, ReplicaManager, Scope};
use crate::rpc::Outbox;
use crate::share::SHARE_STATE_TOPIC;
use crate::time::Instant;
use crate::wire::ErrorCode;

/// The partitions of an internal topic on this broker.
pub(super) struct InternalLog<'a> {
    pub topic: &'static str,
    pub replica: &'a mut ReplicaManager,
    pub image: &'a MetadataImage,
    pub now: Instant,
    pub disk: &'a mut dyn Disk,
}

impl InternalLog<'_> {
    fn key(&self, partition: i32) -> Result<PartitionKey, ErrorCode> {
        let topic = self.image.topic_id(self.topic).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        Ok((topic, partition))
    }
}

impl CoordinatorLog for InternalLog<'_> {
    fn append(&mut self, partition: i32, batch: Bytes, out: &mut Outbox) -> Result<Offset, ErrorCode> {
        let key = self.key(partition)?;
        let mut scope = Scope { image: self.image, now: self.now, disk: self.disk, out };
        self.replica.append_internally(key, batch, &mut scope)
    }

    fn read(&self, partition: i32, from: Offset) -> Result<Bytes, ErrorCode> {
        self.replica.read_internally(&self.key(partition)?, from, self.disk)
    }
}

impl BrokerRole {
    /// Lets the coordinator of a group or a transaction act as if its timeout had passed.
    pub(super) fn expire(&mut self, expiry: &Expiry, now: Instant, disk: &mut dyn Disk, out: &mut Outbox) {
        match expiry {
            Expiry::Sessions { group, client_id } => self.with_groups(now, disk, out, |groups, scope| {
                groups.expire_sessions(group, client_id.as_deref(), scope)
            }),
            Expiry::Transaction(id) => {
                self.with_transactions(now, disk, out, |all, scope| all.expire_transaction(id, scope))
            }
        }
    }

    /// Notifies each coordinator of changes in the leadership and high watermark of its partitions. Repeats
    /// until idle, because a coordinator's reaction can cause further changes.
    pub(super) fn update_coordinators(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Outbox) {
        loop {
            while let Some(update) =
                self.replica.next_coordinator_update().or_else(|| self.loads.pop_finished(now, out))
            {
                let partition = update.partition;
                let leadership = update.leadership;
                if self.loads.update(update, now, out) {
                    match update.topic {
                        OFFSETS_TOPIC => self.groups.mark_loading(partition),
                        SHARE_STATE_TOPIC => self.share_coordinator.mark_loading(partition),
                        _ => self.with_transactions(now, disk, out, |all, scope| {
                            all.begin_loading(partition, scope)
                        }),
                    }
                } else if update.topic == OFFSETS_TOPIC {
                    self.with_groups(now, disk, out, |groups, scope| {
                        groups.update_leadership(partition, leadership, scope)
                    });
                } else if update.topic == SHARE_STATE_TOPIC {
                    self.with_share_coordinator(now, disk, out, |all, scope| {
                        all.update_leadership(partition, leadership, scope)
                    });
                } else {
                    self.with_transactions(now, disk, out, |all, scope| {
                        all.update_leadership(partition, leadership, scope)
                    });
                }
            }
            if !self.transactions.has_markers(&self.image, now) {
                return;
            }
            self.with_transactions(now, disk, out, |all, scope| all.write_markers(scope));
        }
    }
}
