//! Groups of any protocol, as far as their offsets care.

use std::sync::Arc;

use super::classic::GroupState;
use super::record::GroupRecord;
use super::service::{GroupCoordinator, Scope, Waiting};
use crate::collections::VecSet;
use crate::metadata::MetadataImage;
use crate::wire::ErrorCode;

/// Who reads with the offsets of a group.
#[derive(Debug)]
pub(super) struct Readers {
    /// The partition on which the group falls.
    pub home: i32,
    /// Nobody.
    pub is_empty: bool,
    /// What the members want to read; `None`: they did not say it in a way that is understood here.
    topics: Option<VecSet<Arc<str>>>,
}

impl Readers {
    /// May some member read this topic?
    pub fn read(&self, topic: &str) -> bool {
        !self.is_empty && self.topics.as_ref().is_none_or(|topics| topics.contains(topic))
    }
}

impl GroupCoordinator {
    /// Every group that this broker coordinates.
    pub(super) fn group_ids(&self) -> Vec<Arc<str>> {
        let assigned = self.runtime.partitions().flat_map(|(_, shard)| shard.written.assigned_groups());
        self.groups.keys().chain(assigned).cloned().collect()
    }

    /// Who is in a group, if it exists and is here.
    pub(super) fn readers(&self, id: &str, image: &MetadataImage) -> Option<Readers> {
        let home = self.home(id, image).ok()?;
        if let Some(group) = self.consumer_group(home, id) {
            let topics = group.subscribed_topics().into_iter().cloned().collect();
            return Some(Readers { home, is_empty: group.members.is_empty(), topics: Some(topics) });
        }
        if let Some(group) = self.streams_group(home, id) {
            return Some(Readers { home, is_empty: group.members.is_empty(), topics: Some(group.sources()) });
        }
        let group = &self.groups.get(id)?.group;
        let is_empty = group.state() == GroupState::Empty;
        Some(Readers { home, is_empty, topics: group.subscribed_topics() })
    }

    /// Writes the tombstones of a group whose coordinator assigns, if this is one. Errors: those of the log.
    pub(super) fn dissolve(
        &mut self,
        home: i32,
        id: &Arc<str>,
        scope: &mut Scope<'_>,
    ) -> Result<(), ErrorCode> {
        if self.consumer_group(home, id).is_some() {
            self.advance(home, id, scope, |group| Ok(group.dissolve()))?;
        }
        if let Some(group) = self.streams_group(home, id) {
            self.write_streams(home, id, group.dissolve(), scope)?;
            self.streams.remove(id);
        }
        Ok(())
    }

    /// Nothing is left of a group without members but its offsets, if it has any.
    pub(super) fn forget_group(&mut self, home: i32, id: &Arc<str>, scope: &mut Scope<'_>) {
        // A log that takes nothing now keeps the group, which costs nobody anything.
        let _ = self.dissolve(home, id, scope);
        self.groups.remove(id);
        let is_stored = self.runtime.shard(home).is_ok_and(|shard| shard.written.groups.contains_key(id));
        if is_stored {
            let gone = GroupRecord::Group { group: id.clone(), value: None };
            self.write(home, vec![gone], Waiting::Nobody, scope);
        }
    }
}
