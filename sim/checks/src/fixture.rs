//! Hand-written traces for tests: three brokers on hosts 0-2, a controller on host 3, a producer on host 4
//! and a consumer on host 5.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use broker::ids::{LogId, NodeId, Offset, TopicId, TopicPartition};
use broker::io::ExitReason;
use broker::time::{Duration, Instant};
use broker::trace::{
    AppendRole, BatchSummary, Election, ExpiredSegment, LeaderView, MetadataEvent, Observation,
    PartitionSnapshot, TruncationReason,
};
use broker::wire::{ClientError, ErrorCode};
use plan::history::{Acks, HistoryEvent, Value};
use plan::trace::{CrashMode, EventData, StopKind, TraceEvent, WorldEvent};
use plan::{HostId, HostKind, Plan, PlannedFault, PlannedHost, Seed};
use scenarios::Language;
use scenarios::model::{AlterTarget, FaultAction, FaultType, Operation, PartitionIndex, PartitionRef};
use state::{
    CheckerConfig, ConsumerSpec, EndOfRun, FinalLogs, FinalRecord, GroupSpec, ProducerSpec, SendLimits,
};

use crate::{CheckResult, CheckResults, Checker, Finding};

pub const CONTROLLER: u32 = 3;
pub const PRODUCER: u32 = 4;
pub const CONSUMER: u32 = 5;

/// The ids of an operator's faults, for [`TraceBuilder::fire_admin_fault`].
pub const DELETE_TOPIC: &str = "drop";
pub const DELETE_RECORDS: &str = "trim";
pub const CONFIGURE: &str = "configure";

/// The size of one record in a [`batch`].
pub const RECORD_BYTES: u32 = 100;

/// Returns a batch without a producer id, with the timestamp of the start of the run.
pub fn batch(base: Offset, records: i64, epoch: i32, crc: u32) -> BatchSummary {
    BatchSummary {
        base_offset: base,
        last_offset: base + records - 1,
        leader_epoch: epoch,
        producer_id: -1,
        producer_epoch: -1,
        base_sequence: -1,
        crc,
        is_control: false,
        bytes: RECORD_BYTES * records as u32,
        max_timestamp: Instant::ZERO.as_unix_ms(),
    }
}

pub fn log() -> LogId {
    LogId { partition: partition(), topic_id: TopicId::from_u128(77) }
}

pub fn partition() -> TopicPartition {
    TopicPartition::new("orders", 0)
}

/// The producer number of workload 1 in its third incarnation. It differs from the workload number, so that a
/// check that confuses the two fails.
pub const PRODUCER_NUMBER: u32 = Value::INCARNATIONS + 2;

pub fn values(range: std::ops::Range<u64>) -> Vec<Value> {
    range.map(|n| Value::new(PRODUCER_NUMBER, n)).collect()
}

/// Returns the defaults of the Java producer, for small records with keys.
fn default_limits() -> SendLimits {
    SendLimits {
        delivery_timeout: Duration::from_secs(120),
        max_block: Duration::from_secs(60),
        request_timeout: Duration::from_secs(30),
        max_recovery_time: Duration::from_secs(100),
        retries: i32::MAX as u32,
        batch_size: 16_384,
        max_request_size: 1 << 20,
        buffer_memory: 32 << 20,
        queue_max_messages: 100_000,
        max_record_bytes: RECORD_BYTES.into(),
        splits_batches: true,
        is_librdkafka: false,
        has_keys: true,
        ..SendLimits::default()
    }
}

/// Returns the plan of a small cluster with the topic `orders` and these faults, as TOML tables.
fn plan_with(faults: &str) -> Plan {
    let text = format!(
        "format = 1\nname = 'test'\ntopic = [{{ name = 'orders', partitions = 1, replication_factor = 3 }}]\n\
         producer = [{{ topic = 'orders' }}]\nfault = [{faults}]"
    );
    static LANGUAGE: LazyLock<Language> = LazyLock::new(Language::default);
    Plan::build(&LANGUAGE.parse("test.toml", &text).expect("the scenario is valid"), Seed(1))
        .expect("it has a plan")
}

/// Returns a host with the default configs.
pub fn planned_host(name: &str, kind: HostKind) -> PlannedHost {
    PlannedHost { name: name.to_owned(), kind, rack: None, config: Default::default() }
}

pub fn config() -> CheckerConfig {
    let node = |id: i32| {
        planned_host(
            &format!("node {id}"),
            HostKind::Node { node_id: NodeId(id), is_broker: id < 3, is_controller: id >= 3 },
        )
    };
    let client = |name: &str| planned_host(name, HostKind::Client { name: name.to_owned() });
    let hosts = vec![node(0), node(1), node(2), node(3000), client("host 4"), client("host 5")];
    CheckerConfig {
        plan: Plan {
            hosts,
            time_limit_us: 3_600_000_000,
            checks: BTreeMap::new(),
            producers: Vec::new(),
            ..plan_with("")
        },
        streams: Default::default(),
        share_groups: Default::default(),
        tiered_storage: None,
        producers: vec![ProducerSpec {
            number: 1,
            host: HostId(PRODUCER),
            topic: "orders".to_owned(),
            acks: Acks::All,
            not_idempotent: None,
            retries_in_order: false,
            resends: false,
            partitions_by_key: false,
            key_hash: Some(plan::config::KeyHash::Fnv1a),
            transactions: None,
            limits: default_limits(),
            transactional_id: None,
            transaction_timeout: Duration::from_secs(60),
        }],
        consumers: vec![ConsumerSpec {
            is_verifier: false,
            host: HostId(CONSUMER),
            topic: "orders".to_owned(),
            partitions: None,
            is_read_committed: false,
            resets_to_latest: false,
            blocking_setting: None,
        }],
        groups: BTreeMap::new(),
        has_external_clients: false,
        has_mirrors: false,
        has_compaction: false,
        has_tombstones: false,
        broker_session_timeout: Duration::from_secs(9),
        harmless_delay: Duration::from_micros(150),
        first_fetch_delays: Default::default(),
        client_ids: Default::default(),
        bootstrap_lists: Default::default(),
        quorum_blocking_setting: None,
        has_steady_network: true,
        round_trip: Duration::from_millis(100),
        has_lossy_network: false,
        recent_records: None,
        outline: Default::default(),
        bounds: BTreeMap::new(),
    }
    .with_setting("min.insync.replicas", "2")
    .with_node_setting("offsets.retention.minutes", "1")
    .with_node_setting("replica.lag.time.max.ms", "10000")
    .with_operation(DELETE_TOPIC, Operation::RecreateTopic { topic: "orders".to_owned() })
}

/// Edits of the configuration of a test.
pub trait ConfigEdits {
    /// Sets a topic-level setting of `orders`.
    fn with_setting(self, name: &str, value: &str) -> CheckerConfig;
    /// Sets a config in the file of every node.
    fn with_node_setting(self, name: &str, value: &str) -> CheckerConfig;
    /// Plans a fault, given the keys of its table in a scenario.
    fn with_fault(self, id: &str, keys: &str) -> CheckerConfig;
    /// Plans a request of the operator, in place of any other fault with this id.
    fn with_operation(self, id: &str, operation: Operation) -> CheckerConfig;
    /// Plans the fault [`CONFIGURE`], which changes one setting.
    fn with_change(self, of: AlterTarget, name: &str, value: &str) -> CheckerConfig;
    /// Plans the fault [`DELETE_RECORDS`], which deletes the records of `orders/0` below an offset.
    fn with_records_deletion(self, before: Option<Offset>) -> CheckerConfig;
    /// Enables unclean elections for every topic.
    fn with_unclean_elections(self) -> CheckerConfig;
    /// Changes the first producer.
    fn with_producer(self, change: impl FnOnce(&mut ProducerSpec)) -> CheckerConfig;
    /// Changes every group.
    fn with_group(self, change: impl FnMut(&mut GroupSpec)) -> CheckerConfig;
}

impl ConfigEdits for CheckerConfig {
    fn with_setting(mut self, name: &str, value: &str) -> CheckerConfig {
        self.plan.topics[0].config.insert(name.to_owned(), value.to_owned());
        self
    }

    fn with_node_setting(mut self, name: &str, value: &str) -> CheckerConfig {
        for host in &mut self.plan.hosts {
            host.config = host.config.with(name, value).expect("the value is valid");
        }
        self
    }

    fn with_fault(mut self, id: &str, keys: &str) -> CheckerConfig {
        let fault = plan_with(&format!("{{ at = '5s', {keys} }}")).faults.remove(0);
        self.plan.faults.retain(|other| other.id != id);
        self.plan.faults.insert(0, PlannedFault { id: id.to_owned(), ..fault });
        self
    }

    fn with_operation(self, id: &str, operation: Operation) -> CheckerConfig {
        let mut config = self.with_fault(id, "crash = 'broker(0)'");
        config.plan.faults[0].action = FaultAction::Operate { operation, refused: None };
        config
    }

    fn with_change(self, whose: AlterTarget, name: &str, value: &str) -> CheckerConfig {
        self.with_operation(
            CONFIGURE,
            Operation::Alter { whose, config: [(name.to_owned(), value.to_owned())].into() },
        )
    }

    fn with_records_deletion(self, before: Option<Offset>) -> CheckerConfig {
        let partition = PartitionRef { topic: "orders".to_owned(), partition: PartitionIndex::One(0) };
        self.with_operation(
            DELETE_RECORDS,
            Operation::DeleteRecords { partition, before: before.unwrap_or(-1) },
        )
    }

    fn with_unclean_elections(self) -> CheckerConfig {
        self.with_node_setting("unclean.leader.election.enable", "true")
    }

    fn with_producer(mut self, change: impl FnOnce(&mut ProducerSpec)) -> CheckerConfig {
        change(&mut self.producers[0]);
        self
    }

    fn with_group(mut self, change: impl FnMut(&mut GroupSpec)) -> CheckerConfig {
        self.groups.values_mut().for_each(change);
        self
    }
}

/// Returns [`config`] with a transactional application on the producer's host that copies `orders` to
/// `copies`. The consumer reads `copies` with `read_committed`.
pub fn transform_config() -> CheckerConfig {
    let group = GroupSpec {
        members: vec![HostId(PRODUCER)],
        topics: vec!["orders".to_owned()],
        output_topic: Some("copies".to_owned()),
        ..GroupSpec::default()
    };
    let mut config = CheckerConfig { groups: BTreeMap::from([("copy".to_owned(), group)]), ..config() };
    (config.consumers[0].topic, config.consumers[0].is_read_committed) = ("copies".to_owned(), true);
    config
}

/// Returns [`config`] with the three brokers as the voters of the metadata quorum. Host 3 is unused.
pub fn quorum() -> CheckerConfig {
    let mut config = config();
    for (id, host) in config.plan.hosts.iter_mut().enumerate().take(3) {
        host.kind = HostKind::Node { node_id: NodeId(id as i32), is_broker: true, is_controller: true };
    }
    config.plan.hosts[CONTROLLER as usize].kind = HostKind::Client { name: "other".to_owned() };
    config
}

pub fn nodes(ids: &[i32]) -> Vec<NodeId> {
    ids.iter().copied().map(NodeId).collect()
}

/// Makes the controller commit one record in each of these seconds.
pub fn run_quorum(trace: &mut TraceBuilder, seconds: std::ops::Range<Offset>) {
    for offset in seconds {
        trace.wait(1_000).quorum_append(CONTROLLER, AppendRole::Leader(1), batch(offset, 1, 1, 1));
        trace.quorum_commit(CONTROLLER, 1, offset + 1);
    }
}

/// Returns a trace of three voters in which node 0 leads epoch 1 and has committed one batch, which nodes 0
/// and 1 have on disk.
pub fn committed_quorum() -> TraceBuilder {
    let mut trace = TraceBuilder::with(quorum());
    for (host, role) in [(0, AppendRole::Leader(1)), (1, AppendRole::Follower)] {
        trace.quorum_append(host, role, batch(0, 1, 1, 1)).quorum_flush(host, 1);
    }
    trace.quorum_commit(0, 1, 1);
    trace
}

/// A builder for hand-written traces. Each event comes one millisecond after the previous one.
pub struct TraceBuilder {
    checker: Checker,
    /// The events so far.
    pub events: Vec<TraceEvent>,
    event: u64,
    metadata: Offset,
    partition_epoch: i32,
    isr: Vec<i32>,
    waited_us: u64,
    registration: Option<PartitionSnapshot>,
    final_logs: FinalLogs,
}

impl Default for TraceBuilder {
    fn default() -> TraceBuilder {
        TraceBuilder::new()
    }
}

impl TraceBuilder {
    pub fn new() -> TraceBuilder {
        TraceBuilder::with(config())
    }

    pub fn with(config: CheckerConfig) -> TraceBuilder {
        let checker = Checker::new(config);
        let (isr, registration, final_logs) = (Vec::new(), None, FinalLogs::new());
        TraceBuilder {
            checker,
            events: Vec::new(),
            event: 0,
            metadata: 0,
            partition_epoch: 0,
            isr,
            waited_us: 0,
            registration,
            final_logs,
        }
    }

    /// Returns a trace in which all hosts are running, the brokers are registered, and broker 0 leads epoch 0
    /// with a full ISR.
    pub fn started(config: CheckerConfig) -> TraceBuilder {
        let mut trace = TraceBuilder::with(config);
        for host in 0..=CONSUMER {
            trace.world(host, WorldEvent::Started { incarnation: 0 });
        }
        trace.node(CONTROLLER, Observation::ControllerActive { epoch: 1, active: true });
        for broker in 0..3 {
            trace.register(broker);
        }
        for broker in 0..3 {
            trace.node(broker, Observation::LogCreated { log: log() });
        }
        trace.elect(Some(0), 0, &[0, 1, 2]);
        trace.lead(0, 0, 0);
        trace
    }

    /// Returns [`TraceBuilder::started`] with a producer that partitions by key and a planned fault for
    /// [`TraceBuilder::grow`].
    pub fn keyed(config: CheckerConfig) -> TraceBuilder {
        let config =
            config.with_operation("grow", Operation::AddPartitions { topic: "orders".to_owned(), count: 2 });
        TraceBuilder::started(config.with_producer(|one| one.partitions_by_key = true))
    }

    /// Adds a second partition to `orders` at an operator's request.
    pub fn grow(&mut self) -> &mut TraceBuilder {
        self.fire_admin_fault("grow").add_partition()
    }

    /// Makes the controller create `orders/1`.
    pub fn add_partition(&mut self) -> &mut TraceBuilder {
        let state = self.registration();
        let log = LogId { partition: TopicPartition::new("orders", 1), ..log() };
        self.commit_metadata(MetadataEvent::PartitionChanged { log, election: Election::Clean, state })
    }

    pub fn model(&self) -> &state::Model {
        self.checker.model()
    }

    /// Returns the last committed state of `orders/0`.
    pub fn registration(&self) -> PartitionSnapshot {
        self.registration.clone().expect("elect a leader first")
    }

    pub fn at(&self) -> Instant {
        Instant(self.event * 1_000 + self.waited_us)
    }

    /// Advances the time by `ms` milliseconds.
    pub fn wait(&mut self, ms: u64) -> &mut TraceBuilder {
        self.waited_us += ms * 1_000;
        self
    }

    /// Gives the next event the same time as the previous one. Requires an earlier wait of at least a
    /// millisecond.
    pub fn at_same_time(&mut self) -> &mut TraceBuilder {
        self.waited_us -= 1_000;
        self
    }

    pub fn event(&mut self, host: Option<u32>, data: EventData) -> &mut TraceBuilder {
        self.event += 1;
        let event = TraceEvent { event: self.event, at: self.at(), host: host.map(HostId), data };
        self.checker.observe(&event, &mut ());
        self.events.push(event);
        self
    }

    pub fn node(&mut self, host: u32, observation: Observation) -> &mut TraceBuilder {
        self.event(Some(host), EventData::Node(observation))
    }

    pub fn client(&mut self, host: u32, event: HistoryEvent) -> &mut TraceBuilder {
        self.event(Some(host), EventData::Client(event))
    }

    pub fn world(&mut self, host: u32, data: WorldEvent) -> &mut TraceBuilder {
        self.event(Some(host), EventData::World(data))
    }

    pub fn commit_metadata(&mut self, data: MetadataEvent) -> &mut TraceBuilder {
        self.metadata += 1;
        let offset = self.metadata;
        self.node(CONTROLLER, Observation::MetadataCommitted { offset, record: data })
    }

    pub fn register(&mut self, broker: u32) -> &mut TraceBuilder {
        let node = NodeId(broker as i32);
        let broker_epoch = self.metadata;
        self.commit_metadata(MetadataEvent::BrokerRegistered { broker: node, broker_epoch });
        self.commit_metadata(MetadataEvent::BrokerUnfenced { broker: node })
    }

    pub fn elect(&mut self, leader: Option<i32>, epoch: i32, isr: &[i32]) -> &mut TraceBuilder {
        let is_in = leader.is_none_or(|leader| self.isr.is_empty() || self.isr.contains(&leader));
        self.change(if is_in { Election::Clean } else { Election::Unclean }, leader, epoch, isr)
    }

    pub fn change(
        &mut self,
        election: Election,
        leader: Option<i32>,
        epoch: i32,
        isr: &[i32],
    ) -> &mut TraceBuilder {
        self.partition_epoch += 1;
        self.isr = isr.to_vec();
        let state = PartitionSnapshot {
            leader: leader.map(NodeId),
            leader_epoch: epoch,
            partition_epoch: self.partition_epoch,
            replicas: vec![NodeId(0), NodeId(1), NodeId(2)],
            isr: isr.iter().copied().map(NodeId).collect(),
            min_isr: 2,
            elr: vec![],
            last_known_elr: vec![],
            adding: vec![],
            removing: vec![],
            is_recovering: false,
        };
        self.registration = Some(state.clone());
        self.commit_metadata(MetadataEvent::PartitionChanged { log: log(), election, state })
    }

    /// Commits a change to the partition's registration without an election.
    pub fn register_partition(&mut self, change: impl FnOnce(&mut PartitionSnapshot)) -> &mut TraceBuilder {
        let mut state = self.registration();
        self.partition_epoch += 1;
        state.partition_epoch = self.partition_epoch;
        change(&mut state);
        self.registration = Some(state.clone());
        self.commit_metadata(MetadataEvent::PartitionChanged { log: log(), election: Election::None, state })
    }

    /// Fires the operator fault with this id.
    pub fn fire_admin_fault(&mut self, id: &str) -> &mut TraceBuilder {
        self.fire(id, FaultType::Admin, &[])
    }

    /// Fires a fault for the next time.
    pub fn fire(&mut self, id: &str, kind: FaultType, targets: &[u32]) -> &mut TraceBuilder {
        let n = self.model().firings.0.iter().filter(|firing| firing.id == id).count() as u32 + 1;
        let (id, what, targets) =
            (id.to_owned(), format!("request {id}"), targets.iter().copied().map(HostId).collect());
        self.event(None, EventData::World(WorldEvent::FaultFired { id, n, kind, what, targets }))
    }

    /// Heals the first firing of a fault.
    pub fn heal(&mut self, id: &str) -> &mut TraceBuilder {
        self.event(None, EventData::World(WorldEvent::FaultHealed { id: id.to_owned(), n: 1 }))
    }

    /// Fires the operator fault with this id, and lets its request succeed.
    pub fn operate(&mut self, id: &str) -> &mut TraceBuilder {
        let done = HistoryEvent::Operated { fault: id.to_owned(), n: 1, refused: None, message: None };
        self.fire_admin_fault(id).event(None, EventData::Client(done))
    }

    /// Advances the log start offset of a replica.
    pub fn advance_start(&mut self, host: u32, from: Offset, to: Offset) -> &mut TraceBuilder {
        self.node(host, Observation::LogStartAdvanced { log: log(), from, to })
    }

    /// Makes broker 0 delete a segment for retention. It reports the maximum age and size, which the checker
    /// must ignore.
    pub fn expire(&mut self, from: Offset, to: Offset) -> &mut TraceBuilder {
        let segments = vec![ExpiredSegment { end: to, age_ms: i64::MAX, bytes_left: u64::MAX }];
        self.node(0, Observation::SegmentsExpired { log: log(), segments }).advance_start(0, from, to)
    }

    /// Makes the producer report these records as failed.
    pub fn fail(&mut self, error: ClientError, values: Vec<Value>) -> &mut TraceBuilder {
        let partition = partition();
        self.client(
            PRODUCER,
            HistoryEvent::Failed { partition, is_definite: false, error, setting: None, values },
        )
    }

    /// Makes a client exit with this error.
    pub fn halt(&mut self, host: u32, error: impl Into<ClientError>) -> &mut TraceBuilder {
        self.exit(host, ExitReason::client(error))
    }

    /// Records that a host's process exits.
    pub fn exit(&mut self, host: u32, reason: ExitReason) -> &mut TraceBuilder {
        self.world(host, WorldEvent::Stopped { kind: StopKind::Halt { reason } })
    }

    /// Deletes the topic of [`log`].
    pub fn delete_topic(&mut self) -> &mut TraceBuilder {
        let log = log();
        self.commit_metadata(MetadataEvent::TopicDeleted {
            topic: log.partition.topic.to_string(),
            topic_id: log.topic_id,
        })
    }

    /// Creates a topic with one partition, in which broker 0 commits `records` records.
    pub fn create(&mut self, topic: &str, topic_id: TopicId, records: i64) -> &mut TraceBuilder {
        let before = self.registration();
        let state = PartitionSnapshot { leader_epoch: 0, ..before };
        let log = LogId { partition: TopicPartition::new(topic, 0), topic_id };
        self.commit_metadata(MetadataEvent::TopicCreated { topic: topic.to_owned(), topic_id });
        self.commit_metadata(MetadataEvent::PartitionChanged {
            log: log.clone(),
            election: Election::Clean,
            state,
        });
        let (role, batch) = (AppendRole::Leader(0), batch(0, records, 0, 9));
        self.node(0, Observation::Appended { log: log.clone(), role, batch });
        let isr = nodes(&[0]);
        let leader = Some(LeaderView { leader_epoch: 0, isr: isr.clone(), maximal_isr: isr, min_isr: 1 });
        let to = records;
        self.node(0, Observation::HighWatermark { log, from: 0, to, log_start: 0, log_end: to, leader })
    }

    pub fn feature(&mut self, name: &str, level: i16) -> &mut TraceBuilder {
        self.commit_metadata(MetadataEvent::FeatureChanged { name: name.to_owned(), level })
    }

    pub fn isr_committed(&mut self, host: u32, leader_epoch: i32, isr: &[i32]) -> &mut TraceBuilder {
        let (partition_epoch, isr) = (self.partition_epoch, nodes(isr));
        self.node(host, Observation::IsrCommitted { log: log(), leader_epoch, partition_epoch, isr })
    }

    pub fn quorum_append(&mut self, host: u32, role: AppendRole, batch: BatchSummary) -> &mut TraceBuilder {
        self.node(host, Observation::Appended { log: LogId::metadata(), role, batch })
    }

    pub fn quorum_flush(&mut self, host: u32, up_to: Offset) -> &mut TraceBuilder {
        self.node(host, Observation::Flushed { log: LogId::metadata(), up_to })
    }

    pub fn quorum_high_watermark(
        &mut self,
        host: u32,
        from: Offset,
        to: Offset,
        leader: Option<LeaderView>,
    ) -> &mut TraceBuilder {
        let log = LogId::metadata();
        self.node(
            host,
            Observation::HighWatermark { log, from, to, log_start: 0, log_end: to.max(from), leader },
        )
    }

    /// Advances the high watermark of the quorum leader. Nodes 0 to 2 are the voters.
    pub fn quorum_commit(&mut self, host: u32, leader_epoch: i32, to: Offset) -> &mut TraceBuilder {
        let voters = nodes(&[0, 1, 2]);
        let view = LeaderView { leader_epoch, isr: voters.clone(), maximal_isr: voters, min_isr: 2 };
        self.quorum_high_watermark(host, 0, to, Some(view))
    }

    pub fn lead(&mut self, host: u32, leader_epoch: i32, epoch_start: Offset) -> &mut TraceBuilder {
        let partition_epoch = self.partition_epoch;
        self.node(host, Observation::BecameLeader { log: log(), leader_epoch, partition_epoch, epoch_start })
    }

    pub fn append(&mut self, host: u32, role: AppendRole, batch: BatchSummary) -> &mut TraceBuilder {
        self.node(host, Observation::Appended { log: log(), role, batch })
    }

    /// Appends a batch on the leader and then on these followers.
    pub fn write(&mut self, leader: u32, followers: &[u32], batch: BatchSummary) -> &mut TraceBuilder {
        self.append(leader, AppendRole::Leader(batch.leader_epoch), batch);
        for follower in followers {
            self.append(*follower, AppendRole::Follower, batch);
        }
        self
    }

    /// Appends a transactional record at `base`, and then its transaction marker, on broker 0 and its
    /// followers.
    pub fn transaction(&mut self, base: Offset, is_aborted: bool) -> &mut TraceBuilder {
        let written = |base: Offset, is_control| BatchSummary {
            producer_id: 9,
            is_control,
            ..batch(base, 1, 0, base as u32 + 100)
        };
        self.write(0, &[1, 2], written(base, false)).write(0, &[1, 2], written(base + 1, true));
        if is_aborted {
            let (log, producer_id) = (log(), 9);
            let (first_offset, last_offset) = (base, base + 1);
            self.node(0, Observation::TransactionAborted { log, producer_id, first_offset, last_offset });
        }
        self
    }

    /// Moves the leader's high watermark.
    pub fn commit(&mut self, host: u32, epoch: i32, from: Offset, to: Offset) -> &mut TraceBuilder {
        let isr: Vec<NodeId> = self.isr.iter().copied().map(NodeId).collect();
        let view = LeaderView { leader_epoch: epoch, isr: isr.clone(), maximal_isr: isr, min_isr: 2 };
        self.high_watermark(host, from, to, to.max(from), Some(view))
    }

    pub fn high_watermark(
        &mut self,
        host: u32,
        from: Offset,
        to: Offset,
        log_end: Offset,
        leader: Option<LeaderView>,
    ) -> &mut TraceBuilder {
        let observation = Observation::HighWatermark { log: log(), from, to, log_start: 0, log_end, leader };
        self.node(host, observation)
    }

    pub fn truncate(&mut self, host: u32, from: Offset, to: Offset) -> &mut TraceBuilder {
        let reason = TruncationReason::DivergingEpoch;
        self.node(host, Observation::Truncated { log: log(), from, to, reason })
    }

    pub fn crash(&mut self, host: u32, mode: CrashMode) -> &mut TraceBuilder {
        let fired = WorldEvent::FaultFired {
            id: format!("crash-{host}"),
            n: 1,
            kind: FaultType::Crash,
            what: format!("{mode:?} crash"),
            targets: vec![HostId(host)],
        };
        self.event(None, EventData::World(fired));
        self.world(host, WorldEvent::Stopped { kind: StopKind::Crash(mode) })
    }

    pub fn open(&mut self, host: u32, incarnation: u32, batches: &[BatchSummary]) -> &mut TraceBuilder {
        self.world(host, WorldEvent::Started { incarnation });
        let log_end = batches.last().map_or(0, |batch| batch.last_offset + 1);
        let batches = batches.to_vec();
        self.node(
            host,
            Observation::LogOpened { log: log(), log_start: 0, log_end, high_watermark: 0, batches },
        )
    }

    /// Makes the producer send these records, with one event per record.
    pub fn send(&mut self, values: Vec<Value>) -> &mut TraceBuilder {
        for value in values {
            self.client(PRODUCER, HistoryEvent::Sent { partition: partition(), values: value.into() });
        }
        self
    }

    pub fn retry(&mut self, values: Vec<Value>) -> &mut TraceBuilder {
        let (records, error) = ((values[0], values[values.len() - 1]), ErrorCode::RequestTimedOut.into());
        self.client(PRODUCER, HistoryEvent::Retried { partition: partition(), records, error })
    }

    pub fn ack(&mut self, base: Offset, values: Vec<Value>) -> &mut TraceBuilder {
        self.ack_as(Acks::All, base, values)
    }

    pub fn ack_as(&mut self, acks: Acks, base: Offset, values: Vec<Value>) -> &mut TraceBuilder {
        let event = HistoryEvent::Acked {
            partition: partition(),
            acks,
            is_idempotent: self.model().config().producers[0].is_idempotent(),
            base_offset: Some(base),
            values,
        };
        self.client(PRODUCER, event)
    }

    pub fn poll(&mut self, base: Offset, values: Vec<Value>) -> &mut TraceBuilder {
        let records = values.into_iter().enumerate().map(|(i, value)| (base + i as i64, value)).collect();
        self.client(CONSUMER, HistoryEvent::Polled { partition: partition(), records })
    }

    /// Makes the application of [`transform_config`] poll these offsets of `orders` and derive output
    /// records, numbered from `first` on.
    pub fn transform_input(&mut self, offsets: std::ops::Range<Offset>, first: u64) -> &mut TraceBuilder {
        let input = |offset: Offset| (offset, Value::new(0, offset as u64));
        let records = offsets.clone().map(input).collect();
        self.client(PRODUCER, HistoryEvent::Polled { partition: partition(), records });
        for (n, offset) in (first..).zip(offsets) {
            let value = Value::new(PRODUCER_NUMBER, n);
            self.client(PRODUCER, HistoryEvent::Derived { value, from: partition(), offset });
        }
        self
    }

    /// Makes broker 0 accept an offset commit from the application of [`transform_config`].
    pub fn commit_input(&mut self, offset: Offset) -> &mut TraceBuilder {
        let (group, partition, member) = ("copy".into(), partition(), "a".into());
        self.node(0, Observation::OffsetCommitAccepted { group, partition, offset, member, generation: 1 })
    }

    /// Delivers records of `copies` to the consumer.
    pub fn poll_output(&mut self, base: Offset, values: Vec<Value>) -> &mut TraceBuilder {
        let records = values.into_iter().enumerate().map(|(i, value)| (base + i as i64, value)).collect();
        let partition = TopicPartition::new("copies", 0);
        self.client(CONSUMER, HistoryEvent::Polled { partition, records })
    }

    /// Adds these records, all with this key, to the final contents of a partition of `orders`.
    pub fn add_final_records(
        &mut self,
        partition: i32,
        key: Option<u32>,
        values: Vec<Value>,
    ) -> &mut TraceBuilder {
        let log = self.final_logs.entry(TopicPartition::new("orders", partition)).or_default();
        let from = log.iter().count() as Offset;
        log.extend((from..).zip(values).map(|(offset, value)| FinalRecord { offset, value, key }));
        self
    }

    pub fn end(&self) -> EndOfRun {
        EndOfRun {
            event: self.event,
            at: self.at(),
            settle_started: Some(self.at()),
            settled: true,
            is_unsettled_by_cause: false,
            is_drained: true,
            is_site_lost: false,
            lost_with_site: Default::default(),
            reason: "ended".to_owned(),
            logs: Arc::new(self.final_logs.clone()),
            contents: Arc::default(),
            sites: None,
        }
    }

    pub fn finish(self) -> CheckResults {
        let end = self.end();
        self.finish_at(&end)
    }

    pub fn finish_at(mut self, end: &EndOfRun) -> CheckResults {
        self.checker.finish(end)
    }

    /// Ends the run and returns the finding of one check.
    pub fn verdict(self, check: &str) -> Finding {
        let end = self.end();
        self.verdict_at(&end, check)
    }

    pub fn verdict_at(mut self, end: &EndOfRun, check: &str) -> Finding {
        let finding = self.checker.finish(end).findings.into_iter().find(|finding| finding.check == check);
        finding.unwrap_or_else(|| panic!("no check {check}"))
    }

    /// Returns the finding of one check if the settle phase begins now and the run ends `ms` milliseconds
    /// later.
    pub fn verdict_after(self, ms: u64, check: &str) -> Finding {
        let mut end = self.end();
        end.at = Instant(end.at.as_micros() + ms * 1_000);
        self.verdict_at(&end, check)
    }

    /// Returns the finding of one check if the run ends before the clients have finished.
    pub fn verdict_undrained(self, check: &str) -> Finding {
        let end = EndOfRun { is_drained: false, ..self.end() };
        self.verdict_at(&end, check)
    }

    pub fn outcome(self, check: &str) -> CheckResult {
        self.verdict(check).result
    }
}
