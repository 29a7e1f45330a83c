//! Who waits for what never comes, because an internal topic is not what it was.

use broker::group::{OFFSETS_TOPIC, partition_of};
use broker::ids::{LeaderEpoch, LogId, Offset, TopicPartition};
use broker::transaction::TRANSACTION_STATE_TOPIC;

use super::ClusterView;
use crate::plan::{HostId, Plan};
use crate::workload::obstacle;

/// An application that reads and writes in transactions.
#[derive(Debug, Clone)]
pub(super) struct Transform {
    host: HostId,
    /// `None`: of a stream application that works at least once, and is held up by its topics all the same.
    transactional_id: Option<String>,
    /// It is an instance of a stream application.
    is_stream: bool,
    /// Where it writes.
    to: String,
    /// For which partition it has made its newest record since it started.
    writes_to: Option<i32>,
    /// Nobody waits for the end of its transactions: it never gets one done, or its coordinator has forgotten the last ones, partitions
    /// refuse what it says about them, and they stay open.
    is_stranded: bool,
}

impl Transform {
    /// All of a plan.
    pub(super) fn all(plan: &Plan) -> Vec<Transform> {
        let written = plan.members.iter().flat_map(|member| member.writes().map(move |to| (member, to)));
        let transforms = written.map(|(member, to)| Transform {
            host: member.host,
            transactional_id: member.transactional_id().map(str::to_owned),
            is_stream: member.stream.is_some(),
            to: to.clone(),
            writes_to: None,
            is_stranded: obstacle(plan, &member.group).is_some(),
        });
        transforms.collect()
    }
}

impl ClusterView {
    /// Does the application on this host write in transactions?
    pub(super) fn is_transforming(&self, host: HostId) -> bool {
        self.transforms.iter().any(|one| one.host == host)
    }

    /// Is it a stream application?
    pub(super) fn is_streaming(&self, host: HostId) -> bool {
        self.transforms.iter().any(|one| one.host == host && one.is_stream)
    }

    /// Is this where such an application writes?
    pub(super) fn is_written_in_transactions(&self, topic: &str) -> bool {
        self.transforms.iter().any(|one| one.to == topic)
    }

    /// A broker begins to lead. Where transactions are written down and it has not everything that was committed there, those of
    /// this partition are stranded; elsewhere the end of a transaction may be lost.
    pub(super) fn begins_to_lead(&mut self, host: HostId, log: &LogId, epoch: LeaderEpoch) {
        // Who has old metadata leads nobody.
        let is_late = self.partitions.get(&log.partition).is_some_and(|one| epoch < one.state.leader_epoch);
        if is_late || !self.lacks_committed(host, log) {
            return;
        }
        self.torn.insert(log.partition.clone());
        if *log.partition.topic == *TRANSACTION_STATE_TOPIC {
            self.strand(&log.partition);
        }
    }

    /// Does the log end on this host before what was once committed?
    pub(super) fn lacks_committed(&mut self, host: HostId, log: &LogId) -> bool {
        let replicas = self.replicas.get(&log.partition);
        let committed = replicas.into_iter().flatten().map(|replica| replica.committed).max();
        self.replica(host, log).log_end < committed.unwrap_or(0)
    }

    /// Nobody may lead this partition any more, or somebody may again.
    pub(super) fn has_candidates(&mut self, partition: &TopicPartition, is_so: bool) {
        match is_so {
            true => _ = self.given_up.remove(partition),
            false => _ = self.given_up.insert(partition.clone()),
        }
        if *partition.topic == *TRANSACTION_STATE_TOPIC && !is_so {
            self.strand(partition);
        } else if *partition.topic == *OFFSETS_TOPIC {
            let count = self.count_of(OFFSETS_TOPIC);
            let falls_here = |name: &str| partition_of(name, count) == partition.partition;
            let groups = self.groups.iter_mut().filter(|group| falls_here(&group.name));
            groups.for_each(|group| group.has_home = is_so);
        }
    }

    /// Has the log of this group's offsets lost the end of a transaction? Then nobody is told what the group has committed, and its
    /// members wait for ever (KIP-447).
    pub(super) fn is_unstable(&self, group: &str) -> bool {
        if self.torn.is_empty() {
            return false;
        }
        let home = TopicPartition::new(OFFSETS_TOPIC, partition_of(group, self.count_of(OFFSETS_TOPIC)));
        self.torn.contains(&home) && self.is_undecided(&home)
    }

    /// Has a changelog of this instance lost the end of a transaction? It is restored up to its high watermark, and nothing can be read
    /// beyond that transaction: the task never runs. Source: KAFKA-10167.
    pub(super) fn cannot_restore(&self, host: HostId) -> bool {
        let changelogs =
            || self.transforms.iter().filter(|one| one.host == host && one.to.ends_with("-changelog"));
        self.torn.iter().any(|torn| changelogs().any(|one| *one.to == *torn.topic) && self.is_undecided(torn))
    }

    fn is_undecided(&self, partition: &TopicPartition) -> bool {
        self.last_stable_offset(partition, None) < self.high_watermark(partition, None)
    }

    fn strand(&mut self, partition: &TopicPartition) {
        let count = self.count_of(TRANSACTION_STATE_TOPIC);
        for one in &mut self.transforms {
            one.is_stranded |= one
                .transactional_id
                .as_ref()
                .is_some_and(|id| partition_of(id, count) == partition.partition);
        }
    }

    fn count_of(&self, topic: &str) -> i32 {
        self.partitions.keys().filter(|partition| *partition.topic == *topic).count().max(1) as i32
    }

    /// Was there a topic of this name, and is there none any more?
    fn is_gone(&self, topic: &str) -> bool {
        let had_it = self.old_epochs.keys().any(|partition| *partition.topic == *topic);
        had_it && !self.partitions.keys().any(|partition| *partition.topic == *topic)
    }

    /// An application has made a record for this partition, or has none yet.
    pub(super) fn writes_to(&mut self, host: HostId, partition: Option<&TopicPartition>) {
        let of_it = self.transforms.iter_mut().filter(|one| one.host == host);
        of_it.for_each(|one| {
            one.writes_to = partition.filter(|own| *own.topic == *one.to).map(|own| own.partition)
        });
    }

    /// Does it stay with a partition that its topic had before it was created again, and has no more?
    fn stays_behind(&self, one: &Transform) -> bool {
        let partition = one.writes_to.map(|number| TopicPartition::new(&*one.to, number));
        partition.is_some_and(|partition| !self.partitions.contains_key(&partition))
    }

    /// Those whose transactions never end, or not soon: they are stranded, or nobody may lead a partition to which they write, or what they
    /// write to is deleted.
    fn stranded(&self) -> impl Iterator<Item = &Transform> {
        let is_barred = |one: &Transform| {
            self.given_up.iter().any(|partition| *partition.topic == *one.to)
                || self.is_gone(&one.to)
                || self.stays_behind(one)
        };
        self.transforms.iter().filter(move |one| one.is_stranded || is_barred(one))
    }

    /// Does this application wait for the end of a transaction that never comes?
    pub(super) fn is_stranded(&self, host: HostId) -> bool {
        self.stranded().any(|one| one.host == host)
    }

    /// Does this transaction never end?
    pub(super) fn is_open_for_good(&self, transactional_id: &str) -> bool {
        self.stranded().any(|one| one.transactional_id.as_deref() == Some(transactional_id))
    }

    /// The application with this `transactional.id`.
    pub(super) fn writer(&self, transactional_id: &str) -> Option<HostId> {
        self.transforms
            .iter()
            .find(|one| one.transactional_id.as_deref() == Some(transactional_id))
            .map(|one| one.host)
    }

    /// How far a partition can be read, if it has a leader: no further than a transaction that stays open, since its end was lost or never
    /// comes, or that of an application for which nobody waits.
    pub(super) fn readable_end(
        &self,
        partition: &TopicPartition,
        is_excused: &dyn Fn(HostId) -> bool,
    ) -> Option<Offset> {
        let slow = self.transforms.iter().filter(|one| is_excused(one.host));
        let is_held_up = self.torn.contains(partition)
            || self.stranded().chain(slow).any(|one| one.to == *partition.topic);
        match is_held_up {
            true => self.last_stable_offset(partition, None),
            false => self.high_watermark(partition, None),
        }
    }
}
