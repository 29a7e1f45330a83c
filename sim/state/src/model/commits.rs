//! The offset commits that coordinators accepted.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;

use super::Model;

/// A group, and a partition that it reads.
pub type GroupPartition = (Arc<str>, TopicPartition);

/// One offset that a coordinator accepted.
#[derive(Debug, Clone, Copy)]
pub struct Commit {
    /// The committed offset.
    pub offset: Offset,
    /// The event at which the coordinator accepted the commit, which identifies it.
    pub event: u64,
    /// Whether a member sent it, and not an operator or MirrorMaker.
    pub is_by_member: bool,
    /// The time at which a client first received the acknowledgement.
    pub acked_at: Option<Instant>,
}

/// The commits of each group and partition, in the order in which coordinators accepted them.
#[derive(Debug, Clone, Default)]
pub(super) struct Commits(VecMap<GroupPartition, Vec<Commit>>);

impl Commits {
    pub(super) fn accepted(
        &mut self,
        group: &Arc<str>,
        partition: &TopicPartition,
        offset: Offset,
        event: u64,
        is_by_member: bool,
    ) {
        self.0.entry((group.clone(), partition.clone())).or_default().push(Commit {
            offset,
            event,
            is_by_member,
            acked_at: None,
        });
    }

    pub(super) fn acked(&mut self, key: &GroupPartition, offset: Offset, at: Instant) {
        let commits = self.0.get_mut(key).into_iter().flatten();
        if let Some(commit) = commits.rev().find(|commit| commit.offset == offset) {
            commit.acked_at.get_or_insert(at);
        }
    }
}

impl Model {
    /// Returns the commits of a group for one partition, oldest first.
    pub fn commits(&self, key: &GroupPartition) -> &[Commit] {
        self.commits.0.get(key).map_or(&[], Vec::as_slice)
    }

    /// Returns the event at which MirrorMaker committed this offset of a copy, if that is a group's last commit.
    pub fn translated_commit(&self, key: &GroupPartition, offset: Offset) -> Option<u64> {
        let last = self.commits(key).last().filter(|last| last.offset == offset && !last.is_by_member)?;
        let is_reset = self.offset_moves_of(&key.0, &key.1).any(|moved| moved.event == last.event);
        if !self.config.is_copy(&key.1.topic) || is_reset {
            return None;
        }
        Some(last.event)
    }

    /// Returns every partition for which a group has committed, with the commits.
    pub fn commits_of(&self, group: &str) -> impl Iterator<Item = (&GroupPartition, &[Commit])> {
        self.commits
            .0
            .iter()
            .filter(move |(key, _)| *key.0 == *group)
            .map(|(key, commits)| (key, &commits[..]))
    }
}
