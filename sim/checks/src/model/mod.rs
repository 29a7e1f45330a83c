//! The judge's own picture of the cluster, folded once per event from the trace and shared by all checks.
//!
//! Everything here costs O(log n) per event at most (opening a log costs its length, as the fact itself does).

use std::collections::VecDeque;

use broker::collections::VecMap;
use broker::group::{OFFSETS_TOPIC, partition_of};
use broker::ids::{LogId, NodeId, Offset, TopicPartition};
use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use broker::time::Instant;
use broker::trace::{AppendRole, Observation, QuorumRole, TruncationReason};
use broker::transaction::TRANSACTION_STATE_TOPIC;
use engine::history::HistoryEvent;
use engine::plan::{HostId, HostKind};
use engine::trace::{Cluster, Fact, HostState, TraceEvent};

mod aborted;
pub mod budget;
mod chain;
mod cluster;
mod compacted;
mod deletions;
mod fenced;
mod logs;
mod quotas;
mod renumbered;
mod replica;
mod step;
mod streams;
mod topics;
mod unclean;

use super::{ConsumerFacts, EvidenceStep, JudgeConfig, ProducerFacts, Responsible};

use deletions::DeletionRules;
use quotas::Quotas;
use renumbered::Sequences;
use unclean::UncleanRules;

pub use chain::Chain;
pub use compacted::{Compacted, Standing};
pub use quotas::{CONSUMER_RATE, PRODUCER_RATE};
pub use replica::{Line, LogModel, Loss, Lost, Mistrust, Permit, Placed, Replica, Unclean};
pub use step::{Deletion, Host, PartitionStep, QuorumState, Reopened, Step};
pub use topics::{ACKED_BY_NOBODY, Told, TopicGone, Topics};

/// The judge's picture.
#[derive(Debug, Clone)]
pub struct Model {
    config: JudgeConfig,
    cluster: Cluster,
    hosts: Vec<Host>,
    logs: Vec<LogModel>,
    restored_short: VecMap<String, Permit>,
    index: VecMap<LogId, usize>,
    newest: VecMap<TopicPartition, usize>,
    /// Eligible leader replicas are on, as far as partitions were looked at for it.
    keeps_eligible: bool,
    lost_metadata: Option<Permit>,
    unclean: UncleanRules,
    /// `min.insync.replicas` of this resource changed last, and when.
    min_isr_changed: Option<(String, Instant)>,
    deletions: DeletionRules,
    /// Who had a topic deleted, by its name.
    topics_gone: VecMap<String, Permit>,
    quotas: Quotas,
    /// Members that ended for good since another one had their `group.instance.id`, and why that may be; `None`: it may not.
    fenced: VecMap<HostId, Option<Permit>>,
    sequences: Sequences,
    /// The partition for which each client has made its newest record since it started.
    writes_to: VecMap<HostId, i32>,
    /// When the last event was.
    now: Instant,
    story: VecDeque<(Option<usize>, EvidenceStep)>,
}

impl Model {
    /// Events kept for evidence.
    const STORY: usize = 256;

    /// The picture before anything happened.
    pub fn new(config: JudgeConfig) -> Model {
        let count = config.hosts.len();
        Model {
            cluster: Cluster::new((0..count).map(|host| config.node_of(HostId(host as u32))).collect()),
            config,
            hosts: vec![Host::default(); count],
            logs: Vec::new(),
            restored_short: Default::default(),
            index: VecMap::new(),
            newest: VecMap::new(),
            keeps_eligible: false,
            lost_metadata: None,
            unclean: UncleanRules::default(),
            min_isr_changed: None,
            deletions: DeletionRules::default(),
            topics_gone: VecMap::new(),
            quotas: Quotas::default(),
            fenced: VecMap::new(),
            sequences: Sequences::default(),
            writes_to: VecMap::new(),
            now: Instant::ZERO,
            story: VecDeque::new(),
        }
    }

    /// What the judge was told of the run.
    pub fn config(&self) -> &JudgeConfig {
        &self.config
    }

    pub(super) fn reconfigure(&mut self, config: JudgeConfig) {
        self.config = config;
    }

    /// The node on a host.
    pub fn node_of(&self, host: HostId) -> Option<NodeId> {
        self.cluster.node_of(host)
    }

    /// The host of a node.
    pub fn host_of(&self, node: NodeId) -> Option<HostId> {
        self.cluster.host_of(node)
    }

    /// One machine.
    pub fn host(&self, host: HostId) -> Option<&Host> {
        self.hosts.get(host.0 as usize)
    }

    /// A host's name, for people.
    pub fn name(&self, host: HostId) -> String {
        if let Some(name) = self.config.names.get(host.0 as usize) {
            return name.clone();
        }
        match self.node_of(host) {
            Some(node) => format!("node {node}"),
            None => format!("host {}", host.0),
        }
    }

    /// Who runs, and what is committed.
    pub fn cluster(&self) -> &Cluster {
        &self.cluster
    }

    /// One log.
    pub fn log(&self, index: usize) -> &LogModel {
        &self.logs[index]
    }

    /// Every log that exists.
    pub fn logs(&self) -> impl Iterator<Item = (usize, &LogModel)> {
        self.logs.iter().enumerate().filter(|(_, log)| !log.is_deleted)
    }

    /// The newest log of each partition of a topic.
    pub fn logs_of(&self, topic: &str) -> impl Iterator<Item = &LogModel> {
        let first = TopicPartition::new(topic, 0);
        let all = self.newest.range(first.clone()..).take_while(move |(one, _)| one.topic == first.topic);
        all.map(|(_, log)| &self.logs[*log])
    }

    /// How many partitions a topic has.
    pub fn partition_count(&self, topic: &str) -> usize {
        self.logs_of(topic).filter(|log| !log.is_deleted).count()
    }

    /// Was there a topic of this name, and is there none any more?
    pub fn is_topic_deleted(&self, topic: &str) -> bool {
        let mut newest = self.logs_of(topic).peekable();
        newest.peek().is_some() && newest.all(|log| log.is_deleted)
    }

    /// The newest log of a partition.
    pub fn log_of(&self, partition: &TopicPartition) -> Option<usize> {
        self.newest.get(partition).copied()
    }

    /// The logs of this partition that went with their topics.
    pub fn old_logs(&self, partition: &TopicPartition) -> impl Iterator<Item = &LogModel> {
        self.logs.iter().filter(|log| log.is_deleted && log.id.partition == *partition)
    }

    /// Where partitions of this name ended that are deleted, at the most.
    pub fn end_of_old(&self, partition: &TopicPartition) -> Offset {
        self.old_logs(partition).map(|log| log.stated).max().unwrap_or(0)
    }

    /// Has a partition that was created again had fewer leaders so far than the old one? Whoever begins there at an offset that was
    /// committed with an epoch of the old one takes every leader for a deposed one (`Metadata.updateLastSeenEpochIfNewer`).
    pub fn is_below_old_epoch(&self, partition: &TopicPartition) -> bool {
        let old = self.old_logs(partition);
        let new = self.log_of(partition).map(|log| self.log(log)).filter(|log| !log.is_deleted);
        new.is_some_and(|new| old.map(|log| log.newest_epoch).max() > Some(new.newest_epoch))
    }

    /// Did a topic of this name ever let records go: with itself, by retention, by compaction or by request?
    pub fn has_let_go(&self, topic: &str) -> bool {
        let mut own = self.logs.iter().filter(|log| *log.id.partition.topic == *topic);
        own.any(|log| log.is_deleted || log.start > 0 || log.compacted.end > 0)
    }

    /// Were eligible leader replicas on, and are they off now?
    pub fn lost_elr(&self) -> bool {
        self.cluster.feature(ELIGIBLE_LEADER_REPLICAS) == Some(0)
    }

    /// The log of an internal topic on which a key falls: the name of a group, or a `transactional.id`.
    pub fn home_of(&self, topic: &str, key: &str) -> Option<usize> {
        let count = self.partition_count(topic);
        self.log_of(&TopicPartition::new(topic, partition_of(key, count as i32)))
    }

    /// What keeps a group from ever getting a record done, and what would prevent that: a setting of its members, the level of the
    /// feature without which no coordinator assigns (KIP-848), offsets, transactions or members that nobody knows any more, a quota of its
    /// members.
    pub fn obstacle(&self, group: &str) -> Option<Permit> {
        let facts = self.config.groups.get(group)?;
        let off = facts.feature.filter(|name| !self.cluster.is_on(name));
        let off = off.map(|name| (format!("{name}=0"), format!("{name}=1")));
        let home = self.home_of(OFFSETS_TOPIC, group).map(|index| &self.logs[index]);
        let own = facts.obstacle.clone().or(off).map(Permit::setting);
        own.or_else(|| home?.abandoned.clone())
            .or_else(|| self.unstable(home?))
            .or_else(|| self.stranded_group(group))
            .or_else(|| self.fenced_group(group))
            .or_else(|| self.slowed_group(group))
    }

    /// Why nobody is told what a group has committed: its log has lost the end of a transaction, and a coordinator that has written
    /// it does not do it again. Source: KIP-447, `UNSTABLE_OFFSET_COMMIT`.
    fn unstable(&self, home: &LogModel) -> Option<Permit> {
        let permit = home.floor_permit.as_ref().filter(|_| self.is_undecided(home))?;
        let reason = format!("{}, and with it the end of a transaction", permit.reason);
        Some(Permit { reason, ..permit.clone() })
    }

    /// What keeps a consumer from reading on: a setting of its own, or its quota.
    pub fn held_back(&self, consumer: &ConsumerFacts) -> Option<Permit> {
        let own = consumer.obstacle.clone().map(Permit::setting);
        own.or_else(|| self.slowed(consumer.host, CONSUMER_RATE))
    }

    /// Why the cluster never came to be: no controller was elected, for a setting.
    pub fn unborn(&self) -> Option<Permit> {
        let is_unborn = !self.cluster.has_metadata() && self.cluster.controller().is_none();
        self.config.quorum_obstacle.clone().filter(|_| is_unborn).map(Permit::setting)
    }

    /// Why the transactions of some member of a group may never end.
    pub fn stranded_group(&self, group: &str) -> Option<Permit> {
        self.config.groups.get(group)?.members.iter().find_map(|member| self.stranded(*member))
    }

    /// Why a transaction of a group's member may be aborted after it was told that it is committed: its coordinator's log has lost records.
    pub fn undone_in(&self, group: &str) -> Option<&Permit> {
        let members = &self.config.groups.get(group)?.members;
        let own = self.config.producers.iter().filter(|producer| members.contains(&producer.host));
        let mut homes =
            own.filter_map(|one| self.home_of(TRANSACTION_STATE_TOPIC, one.transactional_id.as_ref()?));
        homes.find_map(|home| self.logs[home].floor_permit.as_ref())
    }

    /// Why the transactions of a client may never end: where it writes was deleted, or nobody may lead there, or in the log in which its
    /// coordinator writes them down, or that has lost what was committed there. Partitions refuse what a coordinator says that has
    /// forgotten the last epoch, and it gives up. Source: `TransactionMarkerRequestCompletionHandler`.
    ///
    /// A topic that was created again can have fewer partitions. Who writes without keys stays with one until it has `batch.size` for it,
    /// also if that one is gone, and waits `delivery.timeout.ms` each time. Source: `BuiltInPartitioner`.
    pub fn stranded(&self, client: HostId) -> Option<Permit> {
        self.config
            .producers
            .iter()
            .filter(|producer| producer.host == client)
            .find_map(|producer| self.stranded_in(producer))
    }

    fn stranded_in(&self, producer: &ProducerFacts) -> Option<Permit> {
        // A plain producer gives records up, and goes on.
        if producer.transactional_id.is_none()
            && !self.config.streams.contains_key(self.config.group_of(producer.host)?)
        {
            return None;
        }
        let partition =
            self.writes_to.get(&producer.host).map(|number| TopicPartition::new(&*producer.topic, *number));
        let log = partition.and_then(|partition| self.log_of(&partition));
        if self.is_topic_deleted(&producer.topic) || log.is_some_and(|log| self.logs[log].is_deleted) {
            return self.topics_gone.get(&producer.topic).cloned();
        }
        let Some(transactional_id) = &producer.transactional_id else {
            return self.logs_of(&producer.topic).find_map(|log| log.abandoned.clone());
        };
        let home = self.home_of(TRANSACTION_STATE_TOPIC, transactional_id)?;
        let home = &self.logs[home];
        let logs = self.logs_of(&producer.topic).chain([home]);
        let permit = logs.filter_map(|log| log.abandoned.as_ref()).next().or(home.floor_permit.as_ref())?;
        let reason = format!("{}, and with it transactions", permit.reason);
        Some(Permit { reason, ..permit.clone() })
    }

    /// Why transactions may stay open in this log, for ever or as long as a quota has it: for those who write there, or since it has lost
    /// their ends. A coordinator that has written the end of a transaction everywhere does not do it again.
    pub fn undecided(&self, log: &LogModel) -> Option<Permit> {
        let topic = &*log.id.partition.topic;
        let writes_there =
            |producer: &&ProducerFacts| producer.topic == topic && producer.transactional_id.is_some();
        let writers = self.config.producers.iter().filter(writes_there);
        let mut hosts = writers.map(|producer| producer.host);
        hosts
            .find_map(|host| self.restless(host))
            .or_else(|| log.floor_permit.clone().filter(|_| self.is_undecided(log)))
    }

    /// Why a client may be in the middle of something whenever one looks: its transactions never end, its quota has it wait, or its
    /// group never gets a record done and begins one transaction after the other.
    pub fn restless(&self, client: HostId) -> Option<Permit> {
        let obstacle = || self.config.groups.get(self.config.group_of(client)?)?.obstacle.clone();
        let own = self.stranded(client).or_else(|| self.slowed(client, PRODUCER_RATE));
        own.or_else(|| obstacle().map(Permit::setting))
    }

    /// Is there a transaction in this log that its leader has no end of?
    fn is_undecided(&self, log: &LogModel) -> bool {
        let leader = log.partition.as_ref().and_then(|state| self.host_of(state.leader?));
        leader.and_then(|host| log.replica(host)).is_some_and(|replica| replica.undecided.is_some())
    }

    /// Why there are no metadata any more: a leader of the quorum has not what was committed, and may lack it. All that the cluster
    /// had is gone with them: what happens afterwards happens in another cluster.
    pub fn lost_metadata(&self) -> Option<&Permit> {
        self.lost_metadata.as_ref()
    }

    /// The metadata log.
    pub fn metadata_log(&self) -> Option<(usize, &LogModel)> {
        let index = *self.index.get(&LogId::metadata())?;
        Some((index, &self.logs[index]))
    }

    /// A node's place in the metadata quorum, as long as it lives.
    pub fn quorum_state(&self, host: HostId) -> Option<&QuorumState> {
        self.host(host)?.quorum_state.as_ref()
    }

    /// Whom a node takes for the voters of the metadata quorum; empty if it has not said so in this boot.
    pub fn voters(&self, host: HostId) -> &[NodeId] {
        self.host(host).map_or(&[], |host| &host.voters)
    }

    /// Is the machine up, and not paused?
    pub fn runs(&self, host: HostId) -> bool {
        self.cluster.state(host) == HostState::Up
    }

    /// Was the machine's disk ever replaced by an empty one?
    pub fn lost_disk(&self, host: HostId) -> bool {
        self.disk(host) > 0
    }

    /// Which disk the machine has, counted from 0: what the node knew before is not on a new one.
    pub fn disk(&self, host: HostId) -> u32 {
        self.host(host).map_or(0, |host| host.lost_disks)
    }

    /// The machines that can be voters of the metadata quorum.
    pub fn controllers(&self) -> impl Iterator<Item = HostId> {
        let hosts = self.config.hosts.iter().enumerate();
        let is_one = |kind: &HostKind| matches!(kind, HostKind::Node { is_controller: true, .. });
        hosts.filter(move |(_, kind)| is_one(kind)).map(|(index, _)| HostId(index as u32))
    }

    /// How many machines can hold replicas.
    pub fn broker_count(&self) -> usize {
        self.config.hosts.iter().filter(|kind| matches!(kind, HostKind::Node { is_broker: true, .. })).count()
    }

    /// Runs, registered in this boot, and not fenced: what it says counts.
    pub fn is_serving(&self, node: NodeId) -> bool {
        let is_up = |host| self.cluster.state(host) != HostState::Down;
        self.host_of(node).is_some_and(is_up)
            && self.cluster.is_fenced(node) == Some(false)
            && !self.cluster.is_returning(node)
    }

    /// Does a broker's replica of this log lie in a directory that has failed?
    pub fn is_offline(&self, log: &LogModel, node: NodeId) -> bool {
        self.host_of(node).and_then(|host| log.replica(host)).is_some_and(|replica| replica.is_offline)
    }

    /// The last fault that named the host at or before `event`.
    pub fn fault_at(&self, host: HostId, event: u64) -> Option<Responsible> {
        let faults = &self.hosts.get(host.0 as usize)?.faults;
        faults.iter().rev().find(|fault| fault.event <= event).or(faults.first()).cloned()
    }

    /// The last notable events of a log and of the world, oldest first, at most `count`.
    pub fn evidence(&self, log: Option<usize>, count: usize) -> Vec<EvidenceStep> {
        let is_about = |of: &Option<usize>| of.is_none() || *of == log;
        let about = self.story.iter().rev().filter(|(of, _)| is_about(of)).take(count);
        let mut steps: Vec<EvidenceStep> = about.map(|(_, step)| step.clone()).collect();
        steps.reverse();
        steps
    }

    /// A topic was deleted.
    pub fn topic_gone(&mut self, gone: &TopicGone) {
        let permit = gone.permit.as_ref().map(|permit| {
            let reason = format!("deletion of {} by request", gone.topic);
            (gone.topic.clone(), Permit { reason, ..permit.clone() })
        });
        self.topics_gone.extend(permit);
    }

    /// Takes one event in and says what it meant.
    pub fn observe(&mut self, event: &TraceEvent) -> Step {
        self.stream_instance(event);
        let mut step = Step::default();
        self.now = event.at;
        step.is_first = self.cluster.observe(event.host, &event.fact);
        match (&event.fact, event.host) {
            (Fact::Node(observation), Some(host)) => self.node(event, host, observation, &mut step),
            (Fact::World(fact), host) => self.world(event, host, fact),
            (Fact::Client(HistoryEvent::Operated { fault, n, .. }), _) => self.election_answered(fault, *n),
            (Fact::Client(HistoryEvent::Sent { value, partition }), Some(host)) => {
                self.sequences.handed_over(*value);
                self.writes_to.insert(host, partition.partition);
            }
            (Fact::Client(HistoryEvent::Failed { partition, error, setting, values, .. }), _) => {
                self.given_up(partition, error, setting.as_deref(), values);
            }
            (
                Fact::Client(HistoryEvent::Acked {
                    partition,
                    is_idempotent: true,
                    base_offset: Some(base),
                    values,
                    ..
                }),
                _,
            ) => self.sequences.acked(partition, self.log_of(partition), *base, values),
            (Fact::Client(HistoryEvent::OutOfSequence { partition, first, identity, by }), _) => {
                self.out_of_sequence(partition, *first, *identity, *by);
            }
            (Fact::Client(HistoryEvent::TopicReplaced { topic, topic_id }), Some(host)) => {
                self.led_astray(host, topic, *topic_id);
            }
            (Fact::Client(HistoryEvent::GroupFenced { group, is_written }), Some(host)) => {
                self.member_fenced(event, host, group, *is_written);
            }
            (Fact::Client(HistoryEvent::Throttled { until }), Some(host)) => {
                self.hosts[host.0 as usize].throttled = Some(*until);
            }
            (Fact::Node(_), None) | (Fact::Client(_), _) => {}
        }
        step
    }

    fn index(&mut self, id: &LogId) -> usize {
        if let Some(index) = self.index.get(id) {
            return *index;
        }
        let index = self.logs.len();
        self.logs.push(LogModel::new(id.clone()));
        self.index.insert(id.clone(), index);
        self.newest.entry(id.partition.clone()).or_insert(index);
        index
    }

    fn tell(&mut self, event: &TraceEvent, log: Option<usize>, what: String) {
        if self.story.len() == Self::STORY {
            self.story.pop_front();
        }
        let step = EvidenceStep::new(event.event, event.at, event.host, what);
        self.story.push_back((log, step));
    }

    fn node(&mut self, event: &TraceEvent, host: HostId, observation: &Observation, step: &mut Step) {
        match observation {
            Observation::LogOpened { log, log_start, log_end, high_watermark, batches } => {
                let index = self.index(log);
                step.log = Some(index);
                self.opened(index, host, (*log_start, *log_end, *high_watermark), batches, step);
                self.begins(event, index, host, *log_start, step);
            }
            Observation::LogCreated { log } => {
                let index = self.index(log);
                step.log = Some(index);
                self.opened(index, host, (0, 0, 0), &[], step);
            }
            Observation::LogDeleted { log } => {
                let index = self.index(log);
                step.log = Some(index);
                let log = &mut self.logs[index];
                if let Some(replica) = log.replicas.remove(&host) {
                    log.remember(replica.before_cuts.into_iter().chain([replica.chain]));
                }
            }
            Observation::Appended { log, role, batch } => {
                let index = self.index(log);
                step.log = Some(index);
                if *role != AppendRole::Follower {
                    self.sequences.written(index, batch);
                }
                self.appended(event, index, host, *role, batch, step);
            }
            Observation::Truncated { log, from, to, reason } => {
                let index = self.index(log);
                step.log = Some(index);
                if *reason != TruncationReason::Recovery {
                    step.cut_from_high_watermark =
                        self.logs[index].replica(host).map(|replica| replica.high_watermark);
                    self.truncated(index, host, *to, *reason);
                    if *reason == TruncationReason::OutOfRange {
                        self.begins(event, index, host, *to, step);
                    }
                    let what = format!("{} cuts {log} from {from} to {to} ({reason:?})", self.name(host));
                    self.tell(event, Some(index), what);
                }
            }
            Observation::Flushed { log, up_to } => {
                let index = self.index(log);
                step.log = Some(index);
                let replica = self.logs[index].replica_mut(host);
                replica.flushed = replica.flushed.max(*up_to);
            }
            Observation::HighWatermark { log, to, leader, .. } => {
                let index = self.index(log);
                step.log = Some(index);
                if leader.is_none() {
                    self.logs[index].pass_over_start(host);
                }
                self.logs[index].replica_mut(host).high_watermark = *to;
                self.logs[index].stated = self.logs[index].stated.max(*to);
                if let Some(view) = leader {
                    self.committed(index, host, *to, view, step);
                    if step.is_current_leader && self.logs[index].is_early(view) {
                        let what =
                            format!("{} has not heard of a larger min.insync.replicas", self.name(host));
                        let cause = Responsible { fault: None, event: event.event, at: event.at, what };
                        self.logs[index].committed_early.get_or_insert_with(|| Permit {
                            reason: "min.insync.replicas was raised, and the leader had not heard of it"
                                .to_owned(),
                            prevented_by: Some("raising it while all replicas are in sync".to_owned()),
                            responsible: vec![cause],
                        });
                    }
                    if view.leader_epoch == self.logs[index].newest_epoch {
                        let log = &mut self.logs[index];
                        log.look_at_leader(host, event.at);
                        let end = log.replica(host).map_or(0, |replica| replica.chain.end());
                        log.commits(*to, end, event.at);
                    }
                }
            }
            Observation::BecameLeader { log, leader_epoch, epoch_start, .. } => {
                let index = self.index(log);
                step.log = Some(index);
                let what =
                    format!("{} leads {log} in epoch {leader_epoch} from {epoch_start}", self.name(host));
                self.tell(event, Some(index), what);
                let log = &mut self.logs[index];
                log.begun_epoch = log.begun_epoch.max(*leader_epoch);
                if *leader_epoch == log.newest_epoch {
                    log.epoch_start = Some(*epoch_start);
                    log.look_at_leader(host, event.at);
                }
                self.took_over(index, host, *leader_epoch, step);
            }
            Observation::LogStartAdvanced { log, to, .. } => {
                let index = self.index(log);
                step.log = Some(index);
                self.begins(event, index, host, *to, step);
                self.logs[index].replica_mut(host).start = *to;
                if self.config.is_open {
                    self.logs[index].forget();
                }
            }
            Observation::TransactionAborted { log, producer_id, first_offset, last_offset } => {
                let index = self.index(log);
                step.log = Some(index);
                self.logs[index].aborts(host, *producer_id, *first_offset, *last_offset);
            }
            Observation::CleaningBegan { log, .. }
            | Observation::SegmentCleaned { log, .. }
            | Observation::Cleaning { log, .. }
            | Observation::Uncleanable { log, .. }
            | Observation::FoundCompacted { log, .. } => {
                let index = self.index(log);
                self.cleaning(event, (index, host), observation, step);
            }
            Observation::SegmentsExpired { log, segments } => {
                let index = self.index(log);
                step.log = Some(index);
                let ages = segments.iter().map(|segment| segment.age_ms.max(0) as u64);
                self.logs[index].expired_age_ms = ages.fold(self.logs[index].expired_age_ms, u64::max);
            }
            Observation::LogDirFailed { path, logs, .. } => self.log_dir_failed(event, host, path, logs),
            Observation::LogMoved { log, path } => {
                let index = self.index(log);
                self.tell(event, Some(index), format!("{} has moved {log} to {path}", self.name(host)));
            }
            Observation::FirstUndecided { log, offset } => {
                let index = self.index(log);
                step.log = Some(index);
                self.logs[index].replica_mut(host).undecided = *offset;
            }
            Observation::IsrProposed { log, from, to, .. } => {
                let index = self.index(log);
                step.log = Some(index);
                let joining = to.iter().filter(|node| !from.contains(node));
                joining
                    .filter_map(|node| self.cluster.host_of(*node))
                    .for_each(|host| self.logs[index].pass_over_start(host));
            }
            Observation::FetcherChanged { log, leader_epoch, leader } => {
                let index = self.index(log);
                step.log = Some(index);
                if let Some(replica) = self.logs[index].replicas.get_mut(&host) {
                    replica.fetches_in = leader.map(|_| *leader_epoch);
                }
            }
            Observation::BecameFollower { log, .. }
            | Observation::ProducerStates { log, .. }
            | Observation::IsrCommitted { log, .. } => step.log = Some(self.index(log)),
            Observation::MetadataCommitted { fact, .. } if step.is_first => self.metadata(event, fact, step),
            Observation::QuorumRoleChanged { epoch, role, leader } => {
                let quorum_state =
                    QuorumState { epoch: *epoch, role: *role, leader: *leader, since: event.at };
                if let Some(host) = self.hosts.get_mut(host.0 as usize) {
                    step.quorum_state_before = host.quorum_state.replace(quorum_state);
                }
                if *role == QuorumRole::Leader {
                    self.leads_quorum(host, *epoch);
                }
            }
            Observation::VotersKnown { voters, .. } | Observation::VotersChanged { voters, .. } => {
                if let Some(host) = self.hosts.get_mut(host.0 as usize) {
                    host.voters.clone_from(voters);
                }
            }
            Observation::QuorumStatePersisted { .. }
            | Observation::VoteGranted { .. }
            | Observation::PreVoteGranted { .. }
            | Observation::QuorumFetched { .. }
            | Observation::SnapshotWritten { .. }
            | Observation::SnapshotLoaded { .. }
            | Observation::MetadataApplied { .. }
            | Observation::FetchSessionPartitions { .. }
            | Observation::GroupAssigned { .. }
            | Observation::AssignmentStands { .. }
            | Observation::GroupTarget { .. }
            | Observation::GroupMembers { .. }
            | Observation::GroupEmpty { .. }
            | Observation::OffsetCommitAccepted { .. }
            | Observation::OffsetForgotten { .. }
            | Observation::TransactionChanged { .. }
            | Observation::ControllerActive { .. }
            | Observation::MetadataCommitted { .. }
            | Observation::BrokerState { .. }
            | Observation::LogCopied { .. }
            | Observation::BrokerReplaced => {}
        }
    }
}
