//! The state of a share group, which is derived entirely from its records, and the records that change it.

use std::sync::Arc;

use super::assignor::assign;
use super::record::NamedPartitions;
use super::record::{ShareAssignment, ShareGroupEpoch, ShareRecord, ShareSubscription, StatePartitions};
use crate::collections::{VecMap, VecSet};
use crate::group::consumer::{Assignment, TargetEpoch, topics_hash};
use crate::ids::TopicId;
use crate::metadata::MetadataImage;
use crate::time::{Duration, Instant};
use crate::timing::ProcessTiming;
use crate::wire::share::by_topic;

/// A member of a share group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShareMember {
    /// Its metadata and subscription.
    pub subscription: ShareSubscription,
    /// Its epoch and partitions.
    pub current: ShareAssignment,
}

/// The partitions of a group that have, or may have, state at the share coordinator.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct KnownPartitions {
    pub initializing: Assignment,
    pub initialized: Assignment,
    /// The topics that count as initialized, although AlterShareGroupOffsets named only partitions that they lack.
    pub without_partitions: VecSet<TopicId>,
    pub deleting: VecSet<TopicId>,
}

/// Groups partitions by topic and adds the names. Omits topics that no longer exist.
pub(super) fn with_names(partitions: &Assignment, image: &MetadataImage) -> Vec<NamedPartitions> {
    let topics = by_topic(partitions.iter().copied()).into_iter().filter_map(|(topic_id, partitions)| {
        Some(NamedPartitions { topic_id, topic_name: image.topic(&topic_id)?.name.clone(), partitions })
    });
    topics.collect()
}

impl KnownPartitions {
    fn from_stored(stored: &StatePartitions) -> KnownPartitions {
        let each = |topics: &[NamedPartitions]| {
            topics
                .iter()
                .flat_map(|topic| topic.partitions.iter().map(|index| (topic.topic_id, *index)))
                .collect()
        };
        let deleting = stored.deleting.iter().map(|(topic, _)| *topic).collect();
        let empty = stored.initialized.iter().filter(|topic| topic.partitions.is_empty());
        KnownPartitions {
            without_partitions: empty.map(|topic| topic.topic_id).collect(),
            initializing: each(&stored.initializing),
            initialized: each(&stored.initialized),
            deleting,
        }
    }

    /// Returns the record that stores these partitions, without those of deleted topics.
    pub fn to_record(&self, image: &MetadataImage) -> ShareRecord {
        let initializing = with_names(&self.initializing, image);
        let mut initialized = with_names(&self.initialized, image);
        for topic in self.without_partitions.iter().filter_map(|id| image.topic(id)) {
            if initialized.iter().all(|other| other.topic_id != topic.id) {
                let topic_name = topic.name.clone();
                initialized.push(NamedPartitions { topic_id: topic.id, topic_name, partitions: Vec::new() });
            }
        }
        let deleting =
            self.deleting.iter().filter_map(|id| Some((*id, image.topic(id)?.name.clone()))).collect();
        ShareRecord::State { value: Some(StatePartitions { initializing, initialized, deleting }) }
    }

    /// Returns the topics that may have state.
    pub fn topics(&self) -> VecSet<TopicId> {
        let with_state = self.initializing.iter().chain(self.initialized.iter()).map(|(topic, _)| topic);
        with_state.chain(self.without_partitions.iter()).chain(self.deleting.iter()).copied().collect()
    }

    /// Returns whether the group has initialized a topic.
    pub fn is_initialized(&self, topic: TopicId) -> bool {
        self.without_partitions.contains(&topic) || self.initialized.iter().any(|(other, _)| *other == topic)
    }
}

/// A share group (KIP-932).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShareGroup {
    /// The group epoch, with the hash of the subscribed topics' metadata in that epoch.
    pub epoch: ShareGroupEpoch,
    /// The group epoch for which the target assignment was computed, and when.
    pub target_epoch: TargetEpoch,
    /// The members by member id.
    pub members: VecMap<Arc<str>, ShareMember>,
    targets: VecMap<Arc<str>, Assignment>,
    pub(super) known: KnownPartitions,
}

impl ShareGroup {
    /// Creates a group with no records. It starts in epoch 1, with an empty target assignment (KIP-1263).
    pub fn initial() -> Self {
        let target_epoch = TargetEpoch { epoch: 1, timestamp_ms: 0 };
        let epoch = ShareGroupEpoch { epoch: 1, metadata_hash: 0 };
        ShareGroup { epoch, target_epoch, ..Self::default() }
    }

    /// Applies one record to the group.
    pub fn replay(&mut self, record: &ShareRecord) {
        match record.clone() {
            ShareRecord::Group { value } => self.epoch = value.unwrap_or_default(),
            ShareRecord::TargetEpoch { value } => self.target_epoch = value.unwrap_or_default(),
            ShareRecord::Member { member, value: Some(value) } => {
                self.members.entry(member).or_default().subscription = value
            }
            ShareRecord::Member { member, value: None } => _ = self.members.remove(&member),
            ShareRecord::Target { member, value: Some(value) } => _ = self.targets.insert(member, value),
            ShareRecord::Target { member, value: None } => _ = self.targets.remove(&member),
            ShareRecord::Current { member, value: Some(value) } => {
                self.members.entry(member).or_default().current = value
            }
            // The member's own tombstone follows.
            ShareRecord::Current { value: None, .. } => {}
            ShareRecord::State { value } => {
                self.known = KnownPartitions::from_stored(&value.unwrap_or_default())
            }
        }
    }

    /// Returns the name of the group's state.
    pub fn state(&self) -> &'static str {
        if self.members.is_empty() { "Empty" } else { "Stable" }
    }

    fn subscribed_topics(&self) -> VecSet<&Arc<str>> {
        self.members.values().flat_map(|member| member.subscription.topics.iter()).collect()
    }

    /// Returns all partitions of the subscribed topics.
    pub(super) fn subscribed_partitions(&self, image: &MetadataImage) -> Assignment {
        let topics = self.subscribed_topics();
        let topics = topics.iter().filter_map(|name| image.topic_by_name(name));
        topics.flat_map(|topic| topic.partitions.keys().map(|partition| (topic.id, *partition))).collect()
    }

    fn assignable_partitions(&self, image: &MetadataImage) -> Assignment {
        self.subscribed_partitions(image).intersection(&self.known.initialized).copied().collect()
    }

    /// Returns the record that starts the next group epoch.
    pub(super) fn next_epoch(&self, image: &MetadataImage) -> ShareRecord {
        let metadata_hash = topics_hash(self.subscribed_topics().iter().copied(), image);
        ShareRecord::Group { value: Some(ShareGroupEpoch { epoch: self.epoch.epoch + 1, metadata_hash }) }
    }

    /// Returns whether a subscribed topic has changed, or the target assignment lacks initialized partitions.
    pub(super) fn is_outdated(&self, image: &MetadataImage) -> bool {
        let assigned =
            || self.targets.values().flat_map(|target| target.iter().copied()).collect::<Assignment>();
        topics_hash(self.subscribed_topics().iter().copied(), image) != self.epoch.metadata_hash
            || self.target_epoch.epoch == self.epoch.epoch
                && !self.assignable_partitions(image).is_subset(&assigned())
    }

    /// Returns the records of a new target assignment, if the current one is stale and at least `interval` old.
    pub(super) fn assign(
        &self,
        interval: Duration,
        image: &MetadataImage,
        timing: ProcessTiming,
        now: Instant,
    ) -> Vec<ShareRecord> {
        if self.target_epoch.epoch == self.epoch.epoch || self.target_epoch.is_within(interval, now) {
            return Vec::new();
        }
        let topic_ids = |member: &ShareMember| {
            member.subscription.topics.iter().filter_map(|name| image.topic_id(name)).collect()
        };
        let subscriptions = self.members.iter().map(|(id, member)| (id.clone(), topic_ids(member))).collect();
        let targets = assign(&subscriptions, &self.assignable_partitions(image), &self.targets, timing);
        let changed = targets.into_iter().filter(|(member, target)| self.targets.get(member) != Some(target));
        let epoch = TargetEpoch { epoch: self.epoch.epoch, timestamp_ms: now.as_unix_ms() };
        let records = changed.map(|(member, target)| ShareRecord::Target { member, value: Some(target) });
        records.chain([ShareRecord::TargetEpoch { value: Some(epoch) }]).collect()
    }

    /// Returns the record that gives a member its target assignment, without topics to which it no longer subscribes.
    pub(super) fn reconcile(&self, id: &Arc<str>, image: &MetadataImage) -> Option<ShareRecord> {
        let ShareMember { subscription, current } = self.members.get(id)?;
        let is_subscribed = |(topic, _): &&(TopicId, i32)| {
            image.topic(topic).is_some_and(|registered| subscription.topics.contains(&registered.name))
        };
        let partitions: Assignment = self
            .targets
            .get(id)
            .into_iter()
            .flat_map(|all| all.iter())
            .filter(is_subscribed)
            .copied()
            .collect();
        let epoch = self.target_epoch.epoch;
        if (epoch, &partitions) == (current.epoch, &current.partitions) {
            return None;
        }
        let previous_epoch = if epoch == current.epoch { current.previous_epoch } else { current.epoch };
        Some(ShareRecord::Current {
            member: id.clone(),
            value: Some(ShareAssignment { epoch, previous_epoch, partitions }),
        })
    }

    /// Returns the records that remove a member.
    pub(super) fn remove(member: &Arc<str>) -> Vec<ShareRecord> {
        vec![
            ShareRecord::Current { member: member.clone(), value: None },
            ShareRecord::Target { member: member.clone(), value: None },
            ShareRecord::Member { member: member.clone(), value: None },
        ]
    }

    /// Returns the records that delete an empty group.
    pub(super) fn tombstones() -> Vec<ShareRecord> {
        vec![
            ShareRecord::TargetEpoch { value: None },
            ShareRecord::State { value: None },
            ShareRecord::Group { value: None },
        ]
    }
}
