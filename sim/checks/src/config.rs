//! What the judge must know of a run besides what happens in it.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::config::BrokerConfig;
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::metadata::STREAMS_VERSION;
use broker::time::Duration;
use engine::history::{Acks, Value};
use engine::plan::{HostId, HostKind};
use engine::trace::{Fact, TraceEvent, WorldFact};
use scenarios::model::{ConfigMap, Configured, Level};

/// What a topic promises.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TopicFacts {
    /// `unclean.leader.election.enable`.
    pub unclean_elections: bool,
    /// `min.insync.replicas`.
    pub min_isr: i32,
    /// Replicas per partition.
    pub replication_factor: u32,
    /// Number of partitions.
    pub partitions: u32,
}

/// The settings of a plan, from which the checker derives what each topic promises.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PlannedSettings {
    /// The distinct configurations of brokers and controllers.
    pub nodes: Vec<BrokerConfig>,
    /// The topic-level overrides of each topic, internal topics included.
    pub topics: BTreeMap<String, ConfigMap>,
    /// The faults that change a configuration, by fault id.
    pub changes: BTreeMap<String, (Configured, ConfigMap)>,
}

/// The most that all firings of one fault can do to the clock of a target.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ClockFault {
    /// How far it can put the clock ahead.
    pub gain: Duration,
    /// How late it can make a timer.
    pub loss: Duration,
    /// Whether it changes the clock's speed. Otherwise it is over when it has fired.
    pub is_gradual: bool,
}

/// The settings and record properties that can make a send fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct SendLimits {
    /// `delivery.timeout.ms`.
    pub delivery_timeout: Duration,
    /// `max.block.ms`.
    pub max_block: Duration,
    /// `request.timeout.ms`.
    pub request_timeout: Duration,
    /// The longest that the producer needs to reach a working leader after a fault.
    pub recovery: Duration,
    /// `retries`.
    pub retries: u32,
    /// `batch.size`, in bytes.
    pub batch_size: u64,
    /// `max.request.size`, in bytes.
    pub max_request_size: u64,
    /// `buffer.memory`, in bytes.
    pub buffer_memory: u64,
    /// An upper bound on the size of a batch of one record, in bytes.
    pub largest_record: u64,
    /// Whether every record has a key.
    pub has_keys: bool,
    /// How far a timestamp can be behind a broker's clock when the record is sent.
    pub timestamps_behind: Duration,
    /// How far it can be ahead.
    pub timestamps_ahead: Duration,
}

impl SendLimits {
    /// Returns how far apart the timestamps in one batch can be, in milliseconds.
    pub fn timestamp_spread_ms(&self) -> i64 {
        let spread = self
            .delivery_timeout
            .saturating_add(self.timestamps_behind)
            .saturating_add(self.timestamps_ahead);
        i64::try_from(spread.as_millis()).unwrap_or(i64::MAX)
    }
}

/// The setting that turns idempotence off (KAFKA-13598).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NotIdempotent {
    /// `enable.idempotence=false`.
    Disabled,
    /// `acks` is 0 or 1.
    Acks(Acks),
    /// `retries=0`.
    NoRetries,
    /// `max.in.flight.requests.per.connection` is above 5.
    InFlight(u32),
}

/// An operator wants records gone (KIP-107).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordsDeletion {
    /// The topic.
    pub topic: String,
    /// Which partition; `None`: all.
    pub partition: Option<i32>,
    /// The first offset that stays; `None`: everything committed may go.
    pub before: Option<Offset>,
}

/// What a producer was promised.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProducerFacts {
    /// Its number in the plan, as in [`engine::history::Value::load`].
    pub number: u32,
    /// Where it runs.
    pub host: HostId,
    /// Where it writes.
    pub topic: String,
    /// `acks`.
    pub acks: Acks,
    /// Why it is not idempotent; `None` if it is.
    pub not_idempotent: Option<NotIdempotent>,
    /// Whether a retry cannot overtake a later batch: `acks=all` and `max.in.flight.requests.per.connection=1`.
    pub retries_in_order: bool,
    /// Whether the application sends failed records again.
    pub resends: bool,
    /// Whether the key of a record decides its partition.
    pub partitions_by_key: bool,
    /// What can make a send fail.
    pub limits: SendLimits,
    /// `transactional.id`: with it a producer has the same id after every restart.
    pub transactional_id: Option<String>,
    /// `transaction.timeout.ms`.
    pub transaction_timeout: Duration,
}

impl ProducerFacts {
    /// Returns the effective `enable.idempotence`.
    pub fn is_idempotent(&self) -> bool {
        self.not_idempotent.is_none()
    }
}

/// Who reads what.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsumerFacts {
    /// Where it runs.
    pub host: HostId,
    /// What it reads.
    pub topic: String,
    /// Which partitions; `None`: all.
    pub partitions: Option<Vec<u32>>,
    /// `isolation.level=read_committed`.
    pub is_read_committed: bool,
    /// `auto.offset.reset=latest`.
    pub begins_at_end: bool,
    /// The setting that keeps it from reading on, and what would prevent that.
    pub obstacle: Option<(String, String)>,
    /// It reads for the judge; no application depends on it.
    pub is_verifier: bool,
}

impl ConsumerFacts {
    /// Does it read this partition?
    pub fn reads(&self, partition: &TopicPartition) -> bool {
        let is_listed =
            |list: &Vec<u32>| list.iter().any(|number| i64::from(*number) == i64::from(partition.partition));
        self.topic == *partition.topic && self.partitions.as_ref().is_none_or(is_listed)
    }
}

/// A consumer group.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct GroupFacts {
    /// The hosts of its members, in ascending order.
    pub members: Vec<HostId>,
    /// The topics that any of them subscribes to.
    pub topics: Vec<String>,
    /// Those of the topics that some member does not subscribe to.
    pub partial_topics: Vec<String>,
    /// Whether any member uses the classic protocol.
    pub has_classic_members: bool,
    /// Whether its members subscribe by name and use the `uniform` assignor (KIP-848).
    pub is_uniform: bool,
    /// Whether EndTxn leaves the epoch of its members' producers unchanged, as below `transaction.version` 2.
    pub keeps_producer_epoch: bool,
    /// Members keep their place over a restart (KIP-345).
    pub is_static: bool,
    /// If its coordinator assigns (KIP-848, KIP-1071): the feature without which that cannot be.
    pub feature: Option<&'static str>,
    /// Its application is not done with records as soon as it has them.
    pub takes_time: bool,
    /// It polls on while it works.
    pub works_in_background: bool,
    /// `enable.auto.commit`.
    pub commits_by_itself: bool,
    /// `auto.commit.interval.ms`; who commits otherwise does so without delay.
    pub commit_interval: Duration,
    /// `auto.offset.reset` with its value, if that passes records over.
    pub skips: Option<String>,
    /// The duration of `auto.offset.reset=by_duration:...`.
    pub reset_duration: Option<Duration>,
    /// `isolation.level=read_committed`.
    pub is_read_committed: bool,
    /// How long its coordinator waits for a member that is gone, and the name of that setting.
    pub session: (String, Duration),
    /// The least time from a disturbance to the end of a session: the session timeout less two heartbeat intervals.
    pub shortest_session: Duration,
    /// `max.poll.interval.ms`: so long a group waits for a member that has to join again, and a member for the answer.
    pub rejoin: Duration,
    /// The longest that its application works on what one poll returned.
    pub work: Duration,
    /// How long it may take until it knows that a topic has more partitions: `metadata.max.age.ms`, unless the coordinator assigns.
    pub notices_partitions: Duration,
    /// A setting with which it never gets a record done, and what would prevent that.
    pub obstacle: Option<(String, String)>,
    /// Its members make records of this topic of what they read, in transactions.
    pub transforms_to: Option<String>,
    /// Whether its members exit when their producer is fenced, as with librdkafka.
    pub exits_when_fenced: bool,
}

impl GroupFacts {
    /// Adds a member that subscribes to these topics.
    pub fn add_member(&mut self, host: HostId, topics: &[String]) {
        let new: Vec<String> = topics.iter().filter(|topic| !self.wants(topic)).cloned().collect();
        if !self.members.is_empty() {
            let missing = self.topics.iter().filter(|topic| !topics.contains(topic));
            for topic in missing.chain(&new) {
                if !self.partial_topics.contains(topic) {
                    self.partial_topics.push(topic.clone());
                }
            }
        }
        self.topics.extend(new);
        self.members.push(host);
    }

    /// Returns whether every member subscribes to this topic.
    pub fn all_want(&self, topic: &str) -> bool {
        self.wants(topic) && self.partial_topics.iter().all(|partial| partial != topic)
    }

    /// Did its members ask for this topic?
    pub fn wants(&self, topic: &str) -> bool {
        self.topics.iter().any(|wanted| wanted == topic)
    }
}

/// What the judge must know of a run besides what happens in it.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct JudgeConfig {
    /// Every machine; its place is its [`HostId`].
    pub hosts: Vec<HostKind>,
    /// The name of every machine, for sentences.
    pub names: Vec<String>,
    /// Level of each check; [`Level::Error`] for those that are not listed.
    pub levels: BTreeMap<String, Level>,
    /// Topics by name.
    pub topics: BTreeMap<String, TopicFacts>,
    /// Every producer.
    pub producers: Vec<ProducerFacts>,
    /// Every consumer.
    pub consumers: Vec<ConsumerFacts>,
    /// Consumer groups by `group.id`.
    pub groups: BTreeMap<String, GroupFacts>,
    /// Those of them that are stream applications.
    pub streams: BTreeMap<String, super::StreamFacts>,
    /// Faults that delete a topic: fault to topic.
    pub deletions: BTreeMap<String, String>,
    /// Faults that give a topic more partitions: fault to topic.
    pub growths: BTreeMap<String, String>,
    /// Faults that delete records.
    pub records_deletions: BTreeMap<String, RecordsDeletion>,
    /// Faults that change quotas: fault to whose (`None`: everybody's who has no own), and the rates by name; 0 takes one away.
    pub quotas: BTreeMap<String, (Option<String>, BTreeMap<String, u64>)>,
    /// Clients from outside take part: they may ask for anything, and nobody here sees it, or asks at the end what became of it.
    pub is_open: bool,
    /// `unclean.leader.election.enable` of topics that the plan does not have, such as `__consumer_offsets`.
    pub unclean_by_default: bool,
    /// Faults that have a leader elected uncleanly: fault to topic.
    pub unclean_requests: BTreeMap<String, String>,
    /// `controller.quorum.fetch.timeout.ms`.
    pub quorum_fetch_timeout: Duration,
    /// Why controllers may never elect one of them, and what would prevent that.
    pub quorum_obstacle: Option<(String, String)>,
    /// Some log may be compacted.
    pub has_compaction: bool,
    /// How far faults may put a clock ahead.
    pub clocks_gain: Duration,
    /// How far faults may take the dates of two machines apart.
    pub clocks_apart: Duration,
    /// How far faults may leave a clock behind: so late a timer can be.
    pub clocks_lose: Duration,
    /// The faults that change clocks, by fault id.
    pub clock_faults: BTreeMap<String, ClockFault>,
    /// Topic and broker settings.
    pub settings: PlannedSettings,
    /// Some producer deletes keys.
    pub has_tombstones: bool,
    /// `producer.id.expiration.ms`.
    pub producer_id_expiration: Duration,
    /// `broker.session.timeout.ms`.
    pub broker_session_timeout: Duration,
    /// `offsets.retention.minutes`.
    pub offsets_retention: Duration,
    /// `replica.lag.time.max.ms`.
    pub replica_lag_time: Duration,
    /// Followers and heartbeats are in time as long as nothing is wrong.
    pub has_steady_network: bool,
    /// The longest that the run can take, in simulated time.
    pub time_limit: Duration,
    /// How many of the newest records of each partition are always known one by one. Older ones may be summarised as ranges;
    /// `None`: never.
    pub recent_records: Option<Offset>,
    /// Bounds that the scenario sets, by check and name: counts, or microseconds.
    pub bounds: BTreeMap<String, BTreeMap<String, u64>>,
}

impl JudgeConfig {
    /// Returns whether the scenario has a stream application.
    pub fn has_streams(&self) -> bool {
        !self.streams.is_empty()
    }

    /// Returns the stream application of the instance that reported this event.
    pub(crate) fn stream_of(&self, event: &TraceEvent) -> Option<(&String, &super::StreamFacts)> {
        self.streams.get_key_value(self.group_of(event.host.filter(|_| self.has_streams())?)?)
    }

    /// Level of a check.
    pub fn level(&self, check: &str) -> Level {
        self.levels.get(check).copied().unwrap_or_default()
    }

    /// A bound of a check: a count, or microseconds; `None`: the scenario sets none.
    pub fn bound(&self, check: &str, name: &str) -> Option<u64> {
        self.bounds.get(check)?.get(name).copied()
    }

    /// The host of a node.
    pub fn host_of(&self, node: NodeId) -> Option<HostId> {
        let is_it = |kind: &HostKind| matches!(kind, HostKind::Node { node_id, .. } if *node_id == node);
        self.hosts.iter().position(is_it).map(|index| HostId(index as u32))
    }

    /// The node on a host.
    pub fn node_of(&self, host: HostId) -> Option<NodeId> {
        match self.hosts.get(host.0 as usize)? {
            HostKind::Node { node_id, .. } => Some(*node_id),
            HostKind::Client { .. } => None,
        }
    }

    /// How long a transaction may stay open in this topic, if somebody writes there in transactions.
    pub fn may_stay_open(&self, topic: &str) -> Option<String> {
        let writers =
            self.producers.iter().filter(|one| one.topic == topic && one.transactional_id.is_some());
        let longest = writers.map(|one| one.transaction_timeout.as_millis()).max()?;
        Some(format!("an open transaction: transaction.timeout.ms={longest}"))
    }

    /// Returns the rates, by name, that the operator ever sets for a client or as the default.
    pub fn quotas_of(&self, client: HostId) -> impl Iterator<Item = (&String, &u64)> {
        let name = self.names.get(client.0 as usize);
        let own = self.quotas.values().filter(move |(of, _)| of.is_none() || of.as_ref() == name);
        own.flat_map(|(_, rates)| rates)
    }

    /// Returns whether the operator sets a quota.
    pub fn has_quotas(&self) -> bool {
        !self.quotas.is_empty()
    }

    /// Returns whether some group has `enable.auto.commit`.
    pub fn has_auto_commits(&self) -> bool {
        self.groups.values().any(|group| group.commits_by_itself)
    }

    /// Does anybody write?
    pub fn has_producers(&self) -> bool {
        !self.producers.is_empty()
    }

    /// Is anything written that a broker acknowledges?
    pub fn has_acknowledgements(&self) -> bool {
        self.producers.iter().any(|producer| producer.acks != Acks::None)
    }

    /// Is anything written with `acks=all`?
    pub fn promises_durability(&self) -> bool {
        self.producers.iter().any(|producer| producer.acks == Acks::All)
    }

    /// Does this client read without belonging to a group, and so without working on what it reads?
    pub fn reads_at_once(&self, client: HostId) -> bool {
        self.consumers.iter().any(|consumer| consumer.host == client)
    }

    /// Returns whether this reader has `auto.offset.reset=earliest`.
    pub fn resets_to_earliest(&self, reader: HostId) -> bool {
        let mut groups = self.groups.values();
        self.consumers.iter().any(|one| one.host == reader && !one.begins_at_end)
            || groups.any(|group| group.skips.is_none() && group.members.contains(&reader))
    }

    /// Does anybody read?
    pub fn has_readers(&self) -> bool {
        !self.consumers.is_empty()
    }

    /// Is anybody in a group?
    pub fn has_groups(&self) -> bool {
        !self.groups.is_empty()
    }

    /// Does a broker assign to some group (KIP-848)?
    pub fn has_consumer_groups(&self) -> bool {
        self.groups.values().any(|group| group.feature.is_some())
    }

    /// Returns whether the `uniform` assignor assigns the partitions of some group.
    pub fn has_uniform_groups(&self) -> bool {
        self.groups.values().any(|group| group.is_uniform)
    }

    /// Returns whether some group uses the streams protocol (KIP-1071).
    pub fn has_streams_groups(&self) -> bool {
        self.groups.values().any(|group| group.feature == Some(STREAMS_VERSION))
    }

    /// Does an application read this topic?
    pub fn is_read(&self, topic: &str) -> bool {
        let mut consumers = self.consumers.iter().filter(|consumer| !consumer.is_verifier);
        self.is_read_by_groups(topic) || consumers.any(|consumer| consumer.topic == topic)
    }

    /// Does some group read this topic?
    pub fn is_read_by_groups(&self, topic: &str) -> bool {
        self.groups.values().any(|group| group.wants(topic))
    }

    /// The group of which a member runs on a host.
    pub fn group_of(&self, host: HostId) -> Option<&str> {
        let found = self.groups.iter().find(|(_, group)| group.members.binary_search(&host).is_ok());
        found.map(|(id, _)| id.as_str())
    }

    /// Returns whether the key of some record decides its partition.
    pub fn has_keys(&self) -> bool {
        self.producers.iter().any(|producer| producer.partitions_by_key)
    }

    /// Returns whether the plan or an operator sets `min.compaction.lag.ms`.
    pub fn has_compaction_lag(&self) -> bool {
        let PlannedSettings { nodes, topics, changes } = &self.settings;
        let configs = topics.values().chain(changes.values().map(|(_, change)| change));
        nodes.iter().any(|node| node.min_compaction_lag_ms > 0)
            || configs.flat_map(ConfigMap::keys).any(|name| name.ends_with("min.compaction.lag.ms"))
    }

    /// Returns whether some producer has a `transactional.id`.
    pub fn has_transactional_producers(&self) -> bool {
        self.producers.iter().any(|producer| producer.transactional_id.is_some())
    }

    /// Does some group transform records in transactions?
    pub fn has_transactions(&self) -> bool {
        self.groups.values().any(|group| group.transforms_to.is_some())
    }

    /// Is this topic written in transactions, of which this reader wants only what is committed? It passes over the rest.
    pub fn reads_transactions(&self, reader: HostId, topic: &str) -> bool {
        self.is_transactional(topic) && self.isolation(reader) == Some(true)
    }

    /// Is this topic written in transactions, and does this application read it whatever becomes of them?
    pub fn reads_aborted(&self, reader: HostId, topic: &str) -> bool {
        self.is_transactional(topic) && self.isolation(reader) == Some(false)
    }

    fn is_transactional(&self, topic: &str) -> bool {
        self.groups.values().any(|group| group.transforms_to.as_deref() == Some(topic))
            || self.producers.iter().any(|one| one.transactional_id.is_some() && one.topic == topic)
    }

    /// Does this reader want only what is committed? `None`: it does not, and no application depends on it.
    fn isolation(&self, reader: HostId) -> Option<bool> {
        let consumer = self.consumers.iter().find(|consumer| consumer.host == reader);
        let group = || self.groups.values().find(|group| group.members.contains(&reader));
        match consumer {
            Some(one) => (one.is_read_committed || !one.is_verifier).then_some(one.is_read_committed),
            None => Some(group()?.is_read_committed),
        }
    }

    /// The client that sent this record.
    pub fn writer_of(&self, value: Value) -> Option<&ProducerFacts> {
        self.producers.iter().find(|producer| producer.number == value.load())
    }

    /// Is there a metadata quorum?
    pub fn has_controllers(&self) -> bool {
        self.hosts.iter().any(|kind| matches!(kind, HostKind::Node { is_controller: true, .. }))
    }

    /// Is any producer idempotent?
    pub fn promises_no_duplicates(&self) -> bool {
        self.producers.iter().any(|producer| producer.is_idempotent())
    }
}

/// One committed record, as the leader's log holds it when the run is over.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeldRecord {
    /// Where it stands.
    pub offset: Offset,
    /// Which record it is.
    pub value: Value,
    /// The number of its key, if it has one.
    pub key: Option<u32>,
}

/// What the leaders' logs hold when the run is over, in order of offsets. Partitions without a leader are left out.
pub type HeldLogs = VecMap<TopicPartition, Vec<HeldRecord>>;

/// How a run ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndOfRun {
    /// Number of the last event.
    pub event: u64,
    /// World time.
    pub at: broker::time::Instant,
    /// When the settle phase began; `None`: the run never came so far, was over while somebody still got on, or was stopped.
    pub settle_started: Option<broker::time::Instant>,
    /// Did the settle phase reach its goal within its bound?
    pub settled: bool,
    /// Did it not for reasons that are permitted, or because the run was over before?
    pub is_excused: bool,
    /// Whether every client that is not blocked had finished writing and reading.
    pub is_drained: bool,
    /// What kept the cluster from settling, or else why the run ended, for people.
    pub reason: String,
    /// What was written in the end, whoever was told of it.
    pub logs: Arc<HeldLogs>,
    /// The same with keys and values, of the topics of stream applications.
    pub contents: Arc<crate::Contents>,
}

impl EndOfRun {
    /// Returns the end of the run as an event, at which the last anomalies are detected.
    pub(crate) fn as_event(&self) -> TraceEvent {
        let fact = Fact::World(WorldFact::PhaseStarted { name: "end".to_owned() });
        TraceEvent { event: self.event, at: self.at, host: None, fact }
    }
}
