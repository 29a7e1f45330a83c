//! What conditions and targets can see, folded from facts.
//!
//! | file | what it has |
//! |---|---|
//! | `distance.rs` | how near the cluster is to losing what it has committed |
//! | `questions.rs` | what can be asked |
//! | `settled.rs` | whether the cluster is whole and everything is read |
//! | `shape.rs` | what two states have in common that differ only in how far the cluster has come |
//! | `writers.rs` | the applications that write what they have read |

mod distance;
mod questions;
mod settled;
mod shape;
mod writers;

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::group::OFFSETS_TOPIC;
use broker::ids::{LeaderEpoch, LogId, NodeId, Offset, TopicId, TopicPartition};
use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use broker::node::SHUTTING_DOWN;

use broker::trace::{MetadataFact, Observation, PartitionFact, QuorumRole, TransactionState};
use broker::transaction::TRANSACTION_STATE_TOPIC;

use self::settled::Late;
use self::writers::Writer;
use super::Change;
use crate::trace::Blocked;

use crate::history::{HistoryEvent, StreamEvent};
use crate::plan::{HostId, Plan};
use crate::trace::{Cluster, CrashMode, Fact, HostState, StopKind, WorldFact};

use crate::world::Control;

/// One partition, as committed.
#[derive(Debug, Clone)]
struct Partition {
    log: LogId,
    state: PartitionFact,
}

/// One replica's log.
#[derive(Debug, Clone, Copy, Default, Hash)]
struct Replica {
    high_watermark: Offset,
    log_end: Offset,
    /// How far it was last synced.
    flushed: Offset,
    /// The highest high watermark that it ever had.
    committed: Offset,
    /// The first record whose transaction is not decided.
    undecided: Option<Offset>,
    /// In which epoch it leads, as far as it knows.
    leads: Option<LeaderEpoch>,
}

/// What became of one task of the operator.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Report {
    /// Id of the fault.
    pub fault: String,
    /// Kafka's error, if it was refused.
    pub refused: Option<String>,
    /// What Kafka said to that.
    pub words: Option<String>,
}

/// Who reads what, as the plan says.
#[derive(Debug, Clone)]
struct Reads {
    host: HostId,
    topic: String,
    partitions: Option<Vec<u32>>,
}

/// A consumer group: whoever of it reads a partition reads it for all.
#[derive(Debug, Clone)]
struct GroupReads {
    name: String,
    members: VecSet<HostId>,
    topics: VecSet<String>,
}

/// What conditions and targets can see. Cluster state is what the quorum has committed.
#[derive(Debug, Clone)]
pub struct ClusterView {
    /// What the machines are called.
    names: Vec<String>,
    cluster: Cluster,
    /// The last fact was a committed record of the metadata log that nobody had stated before.
    is_news: bool,
    /// Every partition that there should be, with its number of replicas: those of the plan, and what the operator has
    /// made of them since.
    wanted: VecMap<TopicPartition, usize>,
    topics: VecSet<String>,
    reads: Vec<Reads>,
    readers: Vec<(HostId, TopicPartition)>,
    groups: Vec<GroupReads>,
    writers: Vec<Writer>,
    /// Partitions that nobody may lead.
    given_up: VecSet<TopicPartition>,
    operated: Vec<Report>,
    /// Machines that are not in service from the start.
    standby: VecSet<HostId>,
    partitions: VecMap<TopicPartition, Partition>,
    /// Brokers that ask the controller to let them go.
    leaving: VecSet<HostId>,
    /// The newest epoch of the metadata quorum that any node is in.
    quorum_epoch: LeaderEpoch,
    /// A controller leads without the metadata that were committed: there is nothing left to wait for.
    is_lost: bool,
    /// Brokers that crashed and are not yet back in the ISR of all their partitions; true: they may have lost something.
    shaken: VecMap<NodeId, bool>,
    /// The committed voters of the metadata quorum, and the offset at which they were named.
    voters: (Offset, Vec<NodeId>),
    /// Voters that a node knows of and has not seen committed.
    named_voters: VecMap<HostId, (Offset, Vec<NodeId>)>,
    replicas: VecMap<TopicPartition, Vec<Replica>>,
    acked: VecMap<String, u64>,
    acked_total: u64,
    marks: VecMap<String, u64>,
    /// Messages that a fault has caught.
    caught: VecMap<String, u64>,
    in_flight: VecMap<HostId, u64>,
    /// What the checker has found to be blocked: for good, and for now.
    blocked: [Blocked; 2],
    /// Transactions that are open, or of whose end not every partition knows.
    transactions: VecSet<Arc<str>>,
    /// How far who has read a partition.
    caught_up: VecMap<TopicPartition, VecMap<HostId, Offset>>,
    /// Which topic a client means by a name.
    known: VecMap<HostId, VecMap<String, TopicId>>,
    /// What members of groups read at present.
    shares: VecMap<HostId, VecSet<TopicPartition>>,
    /// Members whose applications take their time.
    workers: VecSet<HostId>,
    /// How far who has ever read a partition.
    farthest: VecMap<TopicPartition, VecMap<HostId, Offset>>,
    /// How often somebody got further than anybody before him: with work, with records to write, to read or to copy.
    steps: u64,
    /// Who stood in the way last, and is asked first: conditions about everybody are looked at after every change, and of
    /// ten thousand partitions the same one mostly is the last.
    late: Late,
    change: Change,
}

impl Reads {
    fn covers(&self, partition: &TopicPartition) -> bool {
        let listed = |list: &Vec<u32>| list.contains(&(partition.partition as u32));
        *partition.topic == *self.topic && self.partitions.as_ref().is_none_or(listed)
    }
}

/// Topics whose partitions count: those of the plan, and those that its groups and its transactions cause.
fn topics_of(plan: &Plan) -> VecSet<String> {
    let own = plan.topics.iter().map(|topic| topic.name.clone());
    let has_transactions = plan.members.iter().any(|member| member.transactional_id().is_some());
    let caused = [(!plan.members.is_empty(), OFFSETS_TOPIC), (has_transactions, TRANSACTION_STATE_TOPIC)];
    own.chain(caused.into_iter().filter(|(is_so, _)| *is_so).map(|(_, topic)| topic.to_owned())).collect()
}

fn groups_of(plan: &Plan) -> Vec<GroupReads> {
    let mut groups: Vec<GroupReads> = Vec::new();
    for member in &plan.members {
        match groups.last_mut().filter(|group| group.name == member.group) {
            Some(group) => {
                group.members.insert(member.host);
                group.topics.extend(member.topics.iter().cloned());
            }
            None => groups.push(GroupReads {
                name: member.group.clone(),
                members: VecSet::from_iter([member.host]),
                topics: member.topics.iter().cloned().collect(),
            }),
        }
    }
    groups
}

impl ClusterView {
    /// The view of a world in which nothing has happened yet.
    pub fn new(plan: &Plan) -> ClusterView {
        let mut wanted = VecMap::new();
        for topic in &plan.topics {
            for partition in 0..topic.partitions {
                let assigned = topic.assignment.as_ref().and_then(|lists| lists.get(partition as usize));
                let replicas = assigned.map_or(topic.replication_factor as usize, Vec::len);
                wanted.insert(TopicPartition::new(topic.name.as_str(), partition as i32), replicas);
            }
        }
        let reads: Vec<Reads> = plan
            .consumers
            .iter()
            .map(|consumer| Reads {
                host: consumer.host,
                topic: consumer.topic.clone(),
                partitions: consumer.partitions.clone(),
            })
            .collect();
        let mut readers = Vec::new();
        for own in &reads {
            let of_it = wanted.keys().filter(|partition| own.covers(partition));
            readers.extend(of_it.map(|partition| (own.host, partition.clone())));
        }
        let groups = groups_of(plan);
        ClusterView {
            names: plan.hosts.iter().map(|host| host.name.clone()).collect(),
            cluster: Cluster::new(plan.hosts().map(|(host, _)| plan.node_id(host)).collect()),
            is_news: false,
            wanted,
            topics: topics_of(plan),
            reads,
            readers,
            late: Late::new(groups.len()),
            groups,
            writers: Writer::all(plan),
            given_up: VecSet::new(),

            operated: Vec::new(),
            standby: plan.standby.iter().copied().collect(),
            partitions: VecMap::new(),
            leaving: VecSet::new(),
            quorum_epoch: 0,
            is_lost: false,
            shaken: VecMap::new(),

            voters: (-1, plan.voters().into_iter().filter_map(|host| plan.node_id(host)).collect()),
            named_voters: VecMap::new(),
            replicas: VecMap::new(),
            acked: VecMap::new(),
            acked_total: 0,
            marks: VecMap::new(),
            caught: VecMap::new(),
            in_flight: VecMap::new(),
            blocked: Default::default(),

            transactions: VecSet::new(),
            caught_up: VecMap::new(),
            known: VecMap::new(),

            shares: VecMap::new(),
            workers: plan.members.iter().filter(|one| one.processing.is_some()).map(|one| one.host).collect(),
            farthest: VecMap::new(),
            steps: 0,
            change: Change::ALL,
        }
    }

    /// What changed since the last call.
    pub fn take_change(&mut self) -> Change {
        std::mem::take(&mut self.change)
    }

    /// Takes one fact in.
    pub fn observe(&mut self, host: Option<HostId>, fact: &Fact) {
        self.is_news = self.cluster.observe(host, fact);
        let change = match (fact, host) {
            (Fact::Node(observation), Some(host)) => self.node(host, observation),
            (Fact::Client(event), Some(host)) => self.client(host, event),
            (Fact::World(fact), _) => self.world(host, fact),
            _ => Change::NONE,
        };
        self.change = self.change.and(change);
    }

    fn replica(&mut self, host: HostId, log: &LogId) -> &mut Replica {
        let hosts = self.names.len();
        // `get_mut` first: an entry would clone the name for every batch.
        if !self.replicas.contains_key(&log.partition) {
            self.replicas.insert(log.partition.clone(), vec![Replica::default(); hosts]);
        }
        let replicas = self.replicas.get_mut(&log.partition).expect("inserted above");
        &mut replicas[host.0 as usize]
    }

    fn node(&mut self, host: HostId, observation: &Observation) -> Change {
        match observation {
            // The log of a topic that was created anew is not the one that goes, or that lay in a directory that had failed.
            Observation::LogOpened { log, .. } | Observation::LogDeleted { log } if self.is_replaced(log) => {
                return Change::NONE;
            }
            Observation::LogOpened { log, log_end, high_watermark, .. } => {
                let (replica, high_watermark) = (self.replica(host, log), *high_watermark);
                *replica =
                    Replica { high_watermark, log_end: *log_end, undecided: None, leads: None, ..*replica };
            }
            Observation::LogCreated { log } | Observation::LogDeleted { log } => {
                let replica = self.replica(host, log);
                *replica = Replica { committed: replica.committed, ..Replica::default() };
            }
            Observation::BrokerState { state: SHUTTING_DOWN } => _ = self.leaving.insert(host),
            Observation::QuorumRoleChanged { epoch, role, .. } => {
                // Who learns too late that it was elected leads nobody.
                let is_late = *epoch < self.quorum_epoch && !self.cluster.may_elect_again(*epoch);
                self.quorum_epoch = self.quorum_epoch.max(*epoch);
                if *role != QuorumRole::Leader || is_late {
                    return Change::NONE;
                }
                self.is_lost |= self.lacks_committed(host, &LogId::metadata());
            }
            Observation::BecameLeader { log, leader_epoch, .. } => {
                self.replica(host, log).leads = Some(*leader_epoch);
            }
            Observation::Appended { log, batch, .. } => {
                self.replica(host, log).log_end = batch.last_offset + 1
            }
            Observation::Truncated { log, to, .. } => {
                let replica = self.replica(host, log);
                replica.log_end = *to;
                replica.high_watermark = replica.high_watermark.min(*to);
            }
            Observation::HighWatermark { log, to, log_end, leader, .. } => {
                let replica = self.replica(host, log);
                (replica.high_watermark, replica.log_end) = (*to, *log_end);
                let is_further = replica.committed < *to;
                replica.committed = replica.committed.max(*to);
                self.steps += u64::from(is_further && leader.is_none() && self.has_an_end(log));
                if log.is_metadata() {
                    return Change::OFFSETS.and(self.commit_voters(host, *to));
                }
            }
            Observation::Flushed { log, up_to } => {
                self.replica(host, log).flushed = *up_to;
                return Change::NONE;
            }
            Observation::FirstUndecided { log, offset } => self.replica(host, log).undecided = *offset,
            Observation::VotersChanged { offset, voters } => {
                self.named_voters.insert(host, (*offset, voters.clone()));
                let committed = self.replica(host, &LogId::metadata()).high_watermark;
                return self.commit_voters(host, committed);
            }
            Observation::TransactionChanged { transactional_id, state, .. } => {
                use TransactionState::*;
                match state {
                    Ongoing | PrepareCommit | PrepareAbort => {
                        self.transactions.insert(transactional_id.clone());
                    }
                    Empty | CompleteCommit | CompleteAbort | Dead => {
                        self.transactions.remove(transactional_id);
                    }
                }
            }
            Observation::LogDirFailed { .. } => {
                if let Some(node) = self.node_of(host) {
                    self.shaken.entry(node).or_default();
                }
                return Change::METADATA;
            }
            Observation::ControllerActive { .. } | Observation::BrokerReplaced => return Change::METADATA,
            Observation::MetadataCommitted { fact, .. } if self.is_news => return self.metadata(fact),
            _ => return Change::NONE,
        }
        Change::OFFSETS
    }

    /// Returns whether the log ends on this host before what was once committed.
    fn lacks_committed(&mut self, host: HostId, log: &LogId) -> bool {
        let replicas = self.replicas.get(&log.partition);
        let committed = replicas.into_iter().flatten().map(|replica| replica.committed).max();
        self.replica(host, log).log_end < committed.unwrap_or(0)
    }

    /// The node knows that everything below `committed` is: the voters that it was told of may be among it.
    fn commit_voters(&mut self, host: HostId, committed: Offset) -> Change {
        match self.named_voters.get(&host) {
            Some(named) if named.0 < committed && named.0 > self.voters.0 => {
                self.voters = named.clone();
                Change::METADATA
            }
            _ => Change::NONE,
        }
    }

    fn metadata(&mut self, fact: &MetadataFact) -> Change {
        match fact {
            MetadataFact::TopicDeleted { topic, topic_id } => {
                self.partitions.retain(|_, partition| partition.log.topic_id != *topic_id);
                self.given_up.retain(|partition| *partition.topic != **topic);

                self.wanted.retain(|partition, _| *partition.topic != **topic);
                self.readers.retain(|(_, partition)| *partition.topic != **topic);
                self.caught_up.retain(|partition, _| *partition.topic != **topic);
            }
            MetadataFact::PartitionChanged { log, state, .. } => {
                let partition = Partition { log: log.clone(), state: state.clone() };
                self.partitions.insert(log.partition.clone(), partition);
                match state.knows_nobody(self.has_eligible_replicas()) {
                    true => self.give_up(&log.partition),
                    false => self.want(&log.partition, state.replicas.len()),
                }
                self.calm();
            }
            MetadataFact::FeatureChanged { name, .. } if name == ELIGIBLE_LEADER_REPLICAS => {
                let is_on = self.has_eligible_replicas();
                let lost = self.partitions.iter().filter(|(_, one)| one.state.knows_nobody(is_on));
                let lost: Vec<TopicPartition> = lost.map(|(partition, _)| partition.clone()).collect();
                lost.iter().for_each(|partition| self.give_up(partition));
            }
            MetadataFact::FeatureChanged { .. }
            | MetadataFact::BrokerRegistered { .. }
            | MetadataFact::BrokerUnregistered { .. }
            | MetadataFact::BrokerFenced { .. }
            | MetadataFact::BrokerUnfenced { .. }
            | MetadataFact::TopicCreated { .. }
            | MetadataFact::ProducerIdsAllocated { .. }
            | MetadataFact::BrokerShuttingDown { .. }
            | MetadataFact::ConfigChanged { .. } => {}
        }
        Change::METADATA
    }

    /// Was the last fact a committed record of the metadata log that nobody had stated before?
    pub fn is_news(&self) -> bool {
        self.is_news
    }

    fn client(&mut self, host: HostId, event: &HistoryEvent) -> Change {
        match event {
            HistoryEvent::Sent { .. } => {
                *self.in_flight.entry(host).or_default() += 1;
            }
            HistoryEvent::Acked { partition, values, .. } => {
                self.resolved(host, values.len() as u64);
                self.steps += u64::from(!self.is_transforming(host));
                self.acked_total += values.len() as u64;
                match self.acked.get_mut(&*partition.topic) {
                    Some(count) => *count += values.len() as u64,
                    None => {
                        self.acked.insert(partition.topic.to_string(), values.len() as u64);
                    }
                }
            }
            HistoryEvent::Failed { values, .. } => self.resolved(host, values.len() as u64),
            HistoryEvent::CaughtUp { partition, .. } if self.is_of_old(host, partition) => {
                return Change::NONE;
            }
            HistoryEvent::CaughtUp { partition, offset } => {
                self.caught_up.entry(partition.clone()).or_default().insert(host, *offset);
            }
            HistoryEvent::TopicFound { topic, topic_id } => self.learns(host, topic, *topic_id),
            HistoryEvent::TopicReplaced { topic, topic_id } => {
                self.learns(host, topic, *topic_id);
                self.forget_reads(host, Some(topic));
            }
            HistoryEvent::Operated { fault, refused, words, .. } => {
                let (fault, refused, words) = (fault.clone(), refused.clone(), words.clone());
                self.operated.push(Report { fault, refused, words });
            }
            HistoryEvent::Stream(StreamEvent::Busy(false)) => self.resolved(host, 1),
            HistoryEvent::TransactionBegun | HistoryEvent::Stream(StreamEvent::Busy(true)) => {
                *self.in_flight.entry(host).or_default() += 1
            }
            HistoryEvent::TransactionEnded { is_committed } => {
                self.resolved(host, 1);
                if *is_committed == Some(true) {
                    self.got_on(host);
                } else if !self.is_streaming(host) {
                    // What it has read is read again. A stream application has given up its share for that.
                    self.forget_reads(host, None);
                }
            }
            HistoryEvent::OffsetsCommitted { .. } if self.workers.contains(&host) => self.got_on(host),
            HistoryEvent::GroupAssigned { partitions, .. } => {
                self.has_share(host, partitions.iter().cloned().collect());
            }

            HistoryEvent::GroupRevoked { .. } => self.has_share(host, VecSet::new()),
            HistoryEvent::Polled { partition, records } => {
                self.reads_to(host, partition, records.last().map_or(0, |(offset, _)| offset + 1));
                return Change::NONE;
            }
            HistoryEvent::FromOtherTopic { .. }
            | HistoryEvent::GroupFenced { .. }
            | HistoryEvent::LeftPaused { .. }
            | HistoryEvent::Throttled { .. }
            | HistoryEvent::Stream(_)
            | HistoryEvent::Derived { .. }
            | HistoryEvent::Positioned { .. }
            | HistoryEvent::SentAgain { .. }
            | HistoryEvent::Refused { .. }
            | HistoryEvent::Blocked { .. }
            | HistoryEvent::Processed { .. }
            | HistoryEvent::OffsetsCommitted { .. }
            | HistoryEvent::OffsetsFetched { .. }
            | HistoryEvent::Referred { .. }
            | HistoryEvent::OutOfSequence { .. }
            | HistoryEvent::Retried { .. }
            | HistoryEvent::EndOffset { .. } => return Change::NONE,
        }
        Change::CLIENTS
    }

    /// An application has committed what it was done with.
    fn got_on(&mut self, host: HostId) {
        self.steps += u64::from(self.workers.contains(&host));
    }

    /// Whoever reads the same again and again gets no further.
    fn reads_to(&mut self, host: HostId, partition: &TopicPartition, offset: Offset) {
        if !self.farthest.contains_key(partition) {
            self.farthest.insert(partition.clone(), VecMap::new());
        }
        let readers = self.farthest.get_mut(partition).expect("inserted above");
        let farthest = readers.entry(host).or_default();
        self.steps += u64::from(*farthest < offset);
        *farthest = offset.max(*farthest);
    }

    /// Does this log end when producers have written what they have? Groups and transactions go on by themselves.
    fn has_an_end(&self, log: &LogId) -> bool {
        !log.partition.topic.starts_with("__") && !self.is_written_in_transactions(&log.partition.topic)
    }

    /// Forgets the crashes of brokers that are whole again.
    fn calm(&mut self) {
        let is_whole = |view: &ClusterView, node: NodeId| {
            let is_in = |state: &PartitionFact| !state.replicas.contains(&node) || state.isr.contains(&node);
            view.host_of(node).is_some_and(|host| view.is_at_work(host) && !view.cluster.is_outcast(host))
                && view.partitions().all(is_in)
        };
        let whole: Vec<NodeId> = self.shaken.keys().copied().filter(|node| is_whole(self, *node)).collect();
        whole.iter().for_each(|node| {
            self.shaken.remove(node);
        });
    }

    /// Nobody may ever lead this partition, unless somebody asks for an unclean election.
    fn give_up(&mut self, partition: &TopicPartition) {
        self.wanted.remove(partition);
        self.readers.retain(|(_, read)| read != partition);
        self.given_up.insert(partition.clone());
    }

    /// There should be this partition, with so many replicas. One that is new is read by whoever reads its topic.
    fn want(&mut self, partition: &TopicPartition, replicas: usize) {
        self.given_up.remove(partition);
        if let Some(wanted) = self.wanted.get_mut(partition) {
            *wanted = replicas;
        } else if self.topics.contains(&*partition.topic) {
            self.wanted.insert(partition.clone(), replicas);
            let readers = self.reads.iter().filter(|reads| reads.covers(partition));
            self.readers.extend(readers.map(|reads| (reads.host, partition.clone())));
        }
    }

    /// What somebody has read, of one topic or at all, does not count any more.
    fn forget_reads(&mut self, host: HostId, topic: Option<&str>) {
        let is_about = |partition: &TopicPartition| topic.is_none_or(|topic| *partition.topic == *topic);
        for (_, readers) in self.caught_up.iter_mut().filter(|(partition, _)| is_about(partition)) {
            readers.remove(&host);
        }
    }

    fn learns(&mut self, host: HostId, topic: &str, topic_id: TopicId) {
        self.known.entry(host).or_default().insert(topic.to_owned(), topic_id);
    }

    /// Does the client speak of a topic that is gone, and has not heard of it?
    fn is_of_old(&self, host: HostId, partition: &TopicPartition) -> bool {
        let known = self.known.get(&host).and_then(|topics| topics.get(&*partition.topic));
        let newest = self.partitions.get(partition).map(|partition| partition.log.topic_id);
        known.is_some_and(|id| Some(*id) != newest)
    }

    /// A member reads these partitions from now on, and no others: whoever has them next must read them to their ends.
    fn has_share(&mut self, host: HostId, share: VecSet<TopicPartition>) {
        let before = self.shares.remove(&host).unwrap_or_default();
        for partition in before.difference(&share) {
            self.caught_up.get_mut(partition).into_iter().for_each(|readers| _ = readers.remove(&host));
        }
        self.shares.insert(host, share);
    }

    /// How far somebody has read a partition.
    fn read_by(&self, host: HostId, partition: &TopicPartition) -> Offset {
        self.caught_up.get(partition).and_then(|readers| readers.get(&host)).copied().unwrap_or(0)
    }

    /// Is there another topic of the same name now?
    fn is_replaced(&self, log: &LogId) -> bool {
        self.partitions.get(&log.partition).is_some_and(|known| known.log.topic_id != log.topic_id)
    }

    /// What became of the operator's tasks, in order.
    pub fn operated(&self) -> &[Report] {
        &self.operated
    }

    fn resolved(&mut self, host: HostId, records: u64) {
        let waiting = self.in_flight.entry(host).or_default();
        *waiting = waiting.saturating_sub(records);
    }

    fn world(&mut self, host: Option<HostId>, fact: &WorldFact) -> Change {
        if let (WorldFact::Stopped { kind: StopKind::Crash(mode) }, Some(host)) = (fact, host)
            && let Some(node) = self.node_of(host)
        {
            *self.shaken.entry(node).or_default() |= *mode != CrashMode::Process;
        }
        match (fact, host) {
            (WorldFact::LogDirWiped { .. }, Some(host)) => {
                self.shaken.extend(self.node_of(host).map(|node| (node, true)))
            }
            (WorldFact::Stopped { kind: kind @ StopKind::Halt { .. } }, Some(host)) if !kind.is_orderly() => {
                if let Some(node) = self.node_of(host) {
                    self.shaken.entry(node).or_default();
                }
            }
            _ => {}
        }
        match fact {
            WorldFact::Stopped { kind: StopKind::End } => return Change::NONE,
            WorldFact::Stopped { .. } => host.into_iter().for_each(|host| self.is_down(host)),
            WorldFact::FaultFired { id, n: 1, .. } => {
                self.marks.insert(id.clone(), self.acked_total);
                return Change::CLIENTS.and(Change::HOSTS);
            }
            WorldFact::MessageHeld { fault, .. } | WorldFact::MessageDropped { fault, .. } => {
                *self.caught.entry(fault.clone()).or_default() += 1;
                return Change::HOSTS;
            }
            WorldFact::FaultFired { .. }
            | WorldFact::FaultHealed { .. }
            | WorldFact::PhaseStarted { .. }
            | WorldFact::DiskLost { .. }
            | WorldFact::SyncsLost
            | WorldFact::SyncsLostOf { .. }
            | WorldFact::LogDirWiped { .. }
            | WorldFact::BatchDamaged { .. } => return Change::HOSTS,
            WorldFact::Started { .. } | WorldFact::Resumed | WorldFact::Paused => {}
        }
        if host.is_some() { Self::OF_A_HOST } else { Change::NONE }
    }

    /// A machine does something else.
    const OF_A_HOST: Change = Change::HOSTS.and(Change::METADATA).and(Change::CLIENTS);

    fn is_down(&mut self, host: HostId) {
        self.leaving.remove(&host);
        // Nobody waits any more for what a dead client had under way.
        self.in_flight.remove(&host);
        self.forget_reads(host, None);
    }

    /// Looks at the machines themselves. What the nemesis does to them takes effect at once, the facts about it come
    /// later: a fault that strikes in the same event must not take a dead leader for a running one.
    pub fn look_at_hosts(&mut self, control: &dyn Control) {
        for host in (0..self.names.len()).map(|index| HostId(index as u32)) {
            let state = control.state(host);
            if state == self.cluster.state(host) {
                continue;
            }
            self.cluster.set_state(host, state);
            if state == HostState::Down {
                self.is_down(host);
            }
            self.change = self.change.and(Self::OF_A_HOST);
        }
    }
}
