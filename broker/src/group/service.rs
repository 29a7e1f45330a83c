//! The coordinator of the groups that fall on this broker.

use std::collections::BTreeMap;
use std::sync::Arc;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::classic::{ClassicGroup, GroupTimer, Store, Turn};
use super::deletions::Deletions;
use super::member_timers::MemberTimer;
use super::record::GroupRecord;
use super::shard::GroupShard;
use super::streams_membership::Unwritten;
use crate::collections::VecMap;
use crate::config::{BrokerConfig, NodeConfig};
use crate::coordinator::{CoordinatorLog, Runtime, Writing};
use crate::defects::{Defect, DefectSet};
use crate::ids::{LeaderEpoch, Offset};
use crate::metadata::{MetadataImage, ResourceType};
use crate::rpc::{Outbox, ReplyTo};
use crate::time::{Duration, Instant, TimerQueue, earliest};
use crate::trace::Observation;
use crate::wire::{ErrorCode, Response};

/// The topic in which groups and offsets are kept.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// What one call of the coordinator may use.
pub struct Scope<'a> {
    /// The logs of [`OFFSETS_TOPIC`].
    pub log: &'a mut dyn CoordinatorLog,
    /// The committed metadata.
    pub image: &'a MetadataImage,
    /// Now.
    pub now: Instant,
    /// Answers go here.
    pub out: &'a mut Outbox,
}

/// Who waits for records to become committed.
#[derive(Debug)]
pub(super) enum Waiting {
    /// Nobody.
    Nobody,
    /// A client: gets `done`, or `failed` with an error filled in.
    Client { to: ReplyTo, done: Response, failed: fn(Response, ErrorCode) -> Response },
    /// The members of a group, who want to know their part in this generation.
    Members { group: Arc<str>, generation: i32 },
    /// A static member that came back to its group with this id, and had that one before.
    Returned { group: Arc<str>, id: Arc<str>, before: Arc<str> },
    /// Observers: these are facts then.
    Facts(Vec<Observation>),
    /// The operator who wants groups deleted, of which this is one: see [`Deletions`].
    Deleted { deletion: u64, place: usize },
}

/// A group whose members are known, and the partition on which it falls.
#[derive(Debug)]
pub(super) struct Live {
    pub(super) partition: i32,
    pub(super) group: ClassicGroup,
}

/// Coordinates every group whose partition of [`OFFSETS_TOPIC`] this broker leads.
#[derive(Debug)]
pub struct GroupCoordinator {
    pub(super) config: BrokerConfig,
    pub(super) defects: DefectSet,
    pub(super) runtime: Runtime<GroupShard, Waiting>,
    pub(super) groups: BTreeMap<Arc<str>, Live>,
    pub(super) streams: VecMap<Arc<str>, Unwritten>,
    pub(super) deletions: Deletions,
    pub(super) timers: TimerQueue<GroupTimer>,
    pub(super) member_timers: TimerQueue<MemberTimer>,
    /// The offset of the metadata at which topics last came or went, and how many there are since.
    pub(super) topics_version: Offset,
    pub(super) topic_count: usize,
    pub(super) rng: ChaCha8Rng,
    retention_due: Instant,
}

/// The partition of [`OFFSETS_TOPIC`] on which a name falls: the absolute value of Java's `String.hashCode` (`partitionFor`).
pub fn partition_of(group: &str, partitions: i32) -> i32 {
    let hash =
        group.encode_utf16().fold(0_i32, |hash, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)));
    hash.checked_abs().unwrap_or(0) % partitions.max(1)
}

/// What an operator has set on this group, or on all brokers while they run (KIP-848).
pub(super) fn own_config<'a>(group: &str, name: &str, image: &'a MetadataImage) -> Option<&'a str> {
    let of_all =
        || image.broker_config(None).iter().find(|(twin, _)| twin.strip_prefix("group.") == Some(name));
    Some(image.config(ResourceType::Group, group).get_key_value(name).or_else(of_all)?.1)
}

/// The same of a time.
pub(super) fn own_time(group: &str, name: &str, image: &MetadataImage) -> Option<Duration> {
    crate::config::ms(name, own_config(group, name, image)?).ok()
}

/// What clients are told about a failed append: only errors that make them look for the coordinator again or wait
/// (`handleOperationException`).
pub(super) fn told(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut
        | ErrorCode::UnknownTopicOrPartition => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        other => other,
    }
}

impl GroupCoordinator {
    /// Coordinates nothing yet. The seed is for the ids of members.
    pub fn new(config: &NodeConfig, seed: u64, now: Instant) -> Self {
        GroupCoordinator {
            config: config.broker.clone(),
            defects: config.defects.clone(),
            runtime: Runtime::new(GroupShard::blank(config.defects.clone()), &config.defects),
            groups: BTreeMap::new(),
            streams: VecMap::new(),
            deletions: Deletions::default(),
            timers: TimerQueue::default(),
            member_timers: TimerQueue::default(),
            topics_version: 0,
            topic_count: 0,
            rng: ChaCha8Rng::seed_from_u64(seed),
            retention_due: now + config.broker.offsets_retention_check_interval,
        }
    }

    /// This broker leads a partition of [`OFFSETS_TOPIC`] in this epoch, and its high watermark stands there; `None`: it
    /// does not lead it. Called whenever one of the two has changed.
    pub fn follow(&mut self, partition: i32, lead: Option<(LeaderEpoch, Offset)>, scope: &mut Scope<'_>) {
        let Some((epoch, high_watermark)) = lead else {
            let waiting = self.runtime.resigned(partition);
            self.finish(waiting, Err(ErrorCode::NotCoordinator), scope);
            return self.close(partition, scope);
        };
        if self.runtime.shard(partition).is_ok_and(|shard| shard.epoch == epoch) {
            if let Err(error) = self.runtime.catch_up(partition, scope.log) {
                tracing::error!(partition, %error, "a partition of {OFFSETS_TOPIC} cannot be read");
            }
            let waiting = self.runtime.committed(partition, high_watermark);
            return self.finish(waiting, Ok(()), scope);
        }
        match self.runtime.elected(partition, epoch, scope.log) {
            Ok(waiting) => {
                self.finish(waiting, Err(ErrorCode::NotCoordinator), scope);
                self.close(partition, scope);
                let waiting = self.runtime.committed(partition, high_watermark);
                self.finish(waiting, Ok(()), scope);
                self.open(partition, scope);
            }
            // As in Kafka the groups of this partition then have no coordinator.
            Err(error) => tracing::error!(partition, %error, "a partition of {OFFSETS_TOPIC} cannot be read"),
        }
    }

    /// The members that an earlier coordinator knew have a session to be heard of.
    fn open(&mut self, partition: i32, scope: &mut Scope<'_>) {
        let Ok(shard) = self.runtime.shard(partition) else { return };
        let mut turn = turn(&self.config, &self.defects, &mut self.timers, scope);
        for (id, stored) in &shard.written.groups {
            let group = ClassicGroup::of_stored(id.clone(), stored, &mut turn);
            self.groups.insert(id.clone(), Live { partition, group });
        }
        self.open_assigned_groups(partition, scope);
    }

    /// The groups of a partition are somebody else's now: who waits is told so.
    fn close(&mut self, partition: i32, scope: &mut Scope<'_>) {
        self.streams.retain(|_, unwritten| unwritten.home != partition);
        let is_gone = |_: &Arc<str>, live: &mut Live| live.partition == partition;
        let gone: Vec<_> = self.groups.extract_if(.., is_gone).collect();
        let mut turn = turn(&self.config, &self.defects, &mut self.timers, scope);
        gone.into_iter().for_each(|(_, live)| live.group.close(ErrorCode::NotCoordinator, &mut turn));
    }

    /// How many topics there were when it last heard of them.
    pub fn topic_count(&self) -> usize {
        self.topic_count
    }

    /// Where a group is kept. Errors: NOT_COORDINATOR.
    pub(super) fn home(&self, group: &str, image: &MetadataImage) -> Result<i32, ErrorCode> {
        let topic = image.topic_by_name(OFFSETS_TOPIC).ok_or(ErrorCode::NotCoordinator)?;
        let partition = partition_of(group, topic.partitions.len() as i32);
        self.runtime.shard(partition).map(|_| partition)
    }

    /// Lets a group act, and writes down what came of it.
    pub(super) fn act(
        &mut self,
        group: &Arc<str>,
        scope: &mut Scope<'_>,
        act: impl FnOnce(&mut ClassicGroup, &mut Turn<'_>) -> Store,
    ) {
        let Some(live) = self.groups.get_mut(group) else { return };
        let mut turn = turn(&self.config, &self.defects, &mut self.timers, scope);
        let who = match act(&mut live.group, &mut turn) {
            Store::No => return,
            Store::State => Waiting::Nobody,
            Store::Return { id, before } => Waiting::Returned { group: group.clone(), id, before },
            Store::Assignment => {
                Waiting::Members { group: group.clone(), generation: live.group.generation() }
            }
        };
        let value = Some(live.group.to_stored(scope.now));
        let (partition, record) = (live.partition, GroupRecord::Group { group: group.clone(), value });
        self.write(partition, vec![record], who, scope);
    }

    /// Writes records of a partition; whoever waits hears of it when they are committed, or at once if they cannot be
    /// written.
    pub(super) fn write(
        &mut self,
        partition: i32,
        writing: impl Into<Writing<GroupRecord>>,
        who: Waiting,
        scope: &mut Scope<'_>,
    ) {
        self.write_within(self.config.offsets_commit_timeout, partition, writing, who, scope);
    }

    /// Writes records for which nobody waits. Errors: those of the log: then nothing has changed.
    pub(super) fn append(
        &mut self,
        partition: i32,
        records: Vec<GroupRecord>,
        scope: &mut Scope<'_>,
    ) -> Result<(), ErrorCode> {
        let (nobody, timeout) = (Waiting::Nobody, self.config.offsets_commit_timeout);
        let written =
            self.runtime.write(partition, records, nobody, timeout, scope.log, scope.now, scope.out);
        written.map_err(|(error, _)| error)
    }

    /// As [`GroupCoordinator::write`], and whoever waits does so for this long.
    pub(super) fn write_within(
        &mut self,
        timeout: Duration,
        partition: i32,
        writing: impl Into<Writing<GroupRecord>>,
        who: Waiting,
        scope: &mut Scope<'_>,
    ) {
        let writing = writing.into();
        let is_new = !writing.records.is_empty();
        let written = self.runtime.write(partition, writing, who, timeout, scope.log, scope.now, scope.out);
        match written {
            Err((error, who)) => self.finish(vec![who], Err(error), scope),
            Ok(()) if self.defects.has(Defect::CommitAckedBeforeReplication) => {
                let waiting = self.runtime.committed(partition, Offset::MAX);
                self.finish(waiting, Ok(()), scope);
            }
            Ok(()) if is_new => {}
            Ok(()) => {
                let waiting = self.runtime.settled(partition);
                self.finish(waiting, Ok(()), scope);
            }
        }
    }

    fn finish(&mut self, waiting: Vec<Waiting>, result: Result<(), ErrorCode>, scope: &mut Scope<'_>) {
        let result = result.map_err(told);
        for who in waiting {
            match (who, result) {
                (Waiting::Nobody, _) | (Waiting::Facts(_), Err(_)) => {}
                (Waiting::Facts(facts), Ok(())) => facts.into_iter().for_each(|fact| scope.out.fact(fact)),
                (Waiting::Client { to, done, .. }, Ok(())) => scope.out.reply(to, done),
                (Waiting::Client { to, done, failed }, Err(error)) => {
                    scope.out.reply(to, failed(done, error))
                }
                (Waiting::Members { group, generation }, result) => {
                    self.act(&group, scope, |group, turn| group.assigned(generation, result, turn));
                }
                (Waiting::Returned { group, id, before }, result) => {
                    self.act(&group, scope, |group, turn| group.returned(&id, before, result, turn));
                }
                (Waiting::Deleted { deletion, place }, result) => {
                    self.deletions.settle(deletion, place, result, scope.out);
                }
            }
        }
    }

    /// When to call [`GroupCoordinator::handle_timer`] next.
    pub fn next_deadline(&self) -> Option<Instant> {
        let timers = earliest(self.timers.next_deadline(), self.member_timers.next_deadline());
        let has_groups =
            self.runtime.partitions().any(|(_, shard)| shard.written.assigned_groups().next().is_some())
                || !self.groups.is_empty();
        earliest(earliest(timers, self.runtime.next_deadline()), has_groups.then_some(self.retention_due))
    }

    /// Does what is due.
    pub fn handle_timer(&mut self, scope: &mut Scope<'_>) {
        let late = self.runtime.expire(scope.now);
        self.finish(late, Err(ErrorCode::RequestTimedOut), scope);
        while let Some(timer) = self.timers.pop_due(scope.now) {
            match timer {
                GroupTimer::Join(group) => self.act(&group, scope, ClassicGroup::join_due),
                GroupTimer::Sync(group) => self.act(&group, scope, ClassicGroup::sync_due),
                GroupTimer::Session(group, member) => {
                    self.act(&group, scope, |group, turn| group.session_due(&member, turn));
                }
            }
        }
        while let Some(timer) = self.member_timers.pop_due(scope.now) {
            self.member_due(timer, scope);
        }
        if self.retention_due <= scope.now {
            self.retention_due = scope.now + self.config.offsets_retention_check_interval;
            self.expire_offsets(scope);
        }
    }
}

/// What a classic group may use.
pub(super) fn turn<'a>(
    config: &BrokerConfig,
    defects: &'a DefectSet,
    timers: &'a mut TimerQueue<GroupTimer>,
    scope: &'a mut Scope<'_>,
) -> Turn<'a> {
    let initial_delay = config.group_initial_rebalance_delay;
    Turn { now: scope.now, initial_delay, timers, out: scope.out, defects }
}
