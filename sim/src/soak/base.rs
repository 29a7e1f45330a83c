//! Generates the base of a random scenario: its cluster, topics and clients.

use broker::release::Release;

use super::Kind;
use super::rng::SimRng;

/// A generated base scenario: its TOML text, and the properties that the fault generators need.
pub(super) struct BaseScenario {
    /// `Safe` or `Any`.
    pub kind: Kind,
    /// Whether the cluster is in ZooKeeper mode, in which `controllers` counts the servers.
    pub is_zookeeper: bool,
    /// Whether the cluster migrates to KRaft, with as many controllers as it has servers.
    pub migrates: bool,
    /// Whether machines boot and shut down at once.
    pub is_instant: bool,
    /// The number of brokers, excluding standby brokers, which are numbered after them.
    pub brokers: u32,
    pub standby: u32,
    /// The number of controllers, excluding observers, which are numbered after them.
    pub controllers: u32,
    pub observers: u32,
    pub is_isolated: bool,
    pub has_racks: bool,
    /// Whether eligible leader replicas are enabled (KIP-966).
    pub has_elr: bool,
    /// Whether the application resends records that the producer has failed.
    pub resends: bool,
    /// Whether `orders` and the coordinators' internal topics are compacted during the run.
    pub is_compacted: bool,
    /// Whether brokers have the log directories `/a` and `/b`.
    pub has_log_dirs: bool,
    /// The retention setting of every topic, if it is short.
    pub retention: Option<&'static str>,
    /// Whether `orders` has a `min.compaction.lag.ms`.
    has_compaction_lag: bool,
    /// Whether producer state can expire between two batches of a producer.
    expires_producers: bool,
    /// Whether there is a stream application.
    pub has_stream: bool,
    /// Whether there is a share group.
    pub has_share_group: bool,
    /// Whether the share group has a poison record.
    pub has_poison: bool,
    /// Whether the topics use tiered storage.
    pub is_tiered: bool,
    pub topics: Vec<Topic>,
    pub groups: Vec<&'static str>,
    /// Whether a classic group has static members, one of which computes the assignment.
    pub has_static_leader: bool,
    /// Whether a group has static members that get a fatal error if they restart before their old session expires
    /// (KIP-848).
    pub has_exclusive_instances: bool,
    pub transforms: Vec<&'static str>,
    /// The names of all clients.
    pub clients: Vec<String>,
    pub text: String,
}

#[derive(Clone, Copy)]
pub(super) struct Topic {
    pub name: &'static str,
    pub partitions: u32,
    pub replicas: u32,
}

/// A consistent set of timeouts, in milliseconds.
struct Timeouts {
    session: u32,
    heartbeat: u32,
    lag: u32,
    fetch_wait: u32,
    fetch_backoff: u32,
}

const TIMEOUTS: [Timeouts; 4] = [
    Timeouts { session: 900, heartbeat: 150, lag: 800, fetch_wait: 200, fetch_backoff: 100 },
    Timeouts { session: 2_000, heartbeat: 400, lag: 2_000, fetch_wait: 300, fetch_backoff: 200 },
    Timeouts { session: 2_000, heartbeat: 400, lag: 8_000, fetch_wait: 200, fetch_backoff: 1_000 },
    Timeouts { session: 9_000, heartbeat: 2_000, lag: 30_000, fetch_wait: 500, fetch_backoff: 1_000 },
];

/// Short retention settings. Segments are small and roll often, so the log start offset also advances into
/// open transactions.
const RETENTIONS: [&str; 3] = ["retention.ms = 2000", "retention.ms = 8000", "retention.bytes = 10000"];

const LATENCIES: [&str; 5] = [
    "\"500us\"",
    "{ dist = \"lognormal\", median = \"400us\", p99 = \"6ms\" }",
    "{ dist = \"lognormal\", median = \"5ms\", p99 = \"50ms\" }",
    "{ dist = \"lognormal\", median = \"20ms\", p99 = \"200ms\" }",
    "{ dist = \"exp\", mean = \"30ms\" }",
];

/// Optional keys of a stream application.
const STREAM_FEATURES: [&str; 5] = [
    "",
    "processing_per_record = \"2ms\"\n",
    "slow_record = { at = \"3s\", takes = \"25s\", once = true }\n",
    "pull_queries = { rate = \"2/s\" }\n",
    "pull_queries = { rate = \"2/s\", standby_reads = true }\n",
];

/// The keys of an application that has `orders` as a global table, without the end of its script.
const GLOBAL_JOIN: &str = "global_tables = [\"orders\"]\n\
    sql = \"CREATE STREAM visits (id STRING); CREATE TABLE orders (id STRING PRIMARY KEY, shop STRING); \
    SELECT COUNT(*) FROM visits JOIN orders ON visits.id = orders.id GROUP BY shop";

impl BaseScenario {
    /// Generates a `Safe` or `Any` base for a plan of this `class`.
    pub fn generate(kind: Kind, class: Kind, rng: &mut SimRng) -> BaseScenario {
        let (is_zookeeper, migrates) =
            (matches!(class, Kind::ZooKeeper | Kind::Migration), class == Kind::Migration);
        let brokers = if kind == Kind::Safe { rng.between(3, 5) } else { rng.between(1, 5) };
        let is_isolated = rng.one_in(2);
        let controllers = rng.pick(if is_isolated || brokers >= 3 { &[1, 3] } else { &[1] });
        let timeouts = &TIMEOUTS[rng.index(TIMEOUTS.len())];
        let mut storage = rng.independent();
        let mut base = BaseScenario {
            kind,
            is_zookeeper,
            migrates,
            is_instant: migrates && !rng.one_in(3),
            brokers,
            standby: u32::from(rng.one_in(5)),
            controllers,
            observers: u32::from(rng.one_in(5)),
            is_isolated,
            has_racks: rng.one_in(4),
            has_elr: !rng.one_in(4),
            resends: rng.one_in(8),
            is_compacted: storage.one_in(5) && class != Kind::Tiered,
            has_log_dirs: storage.one_in(4),
            retention: storage
                .one_in(if class == Kind::Tiered { 2 } else { 6 })
                .then(|| storage.pick(&RETENTIONS)),
            has_compaction_lag: storage.one_in(3),
            expires_producers: storage.one_in(8) && kind == Kind::Any,
            has_stream: false,
            has_share_group: class == Kind::Shares,
            has_poison: false,
            is_tiered: class == Kind::Tiered,
            topics: Vec::new(),
            groups: Vec::new(),
            has_static_leader: false,
            has_exclusive_instances: false,
            transforms: Vec::new(),
            clients: Vec::new(),
            text: String::new(),
        };
        if is_zookeeper {
            (base.controllers, base.observers, base.has_elr) = (rng.pick(&[1, 3, 3, 3, 5]), 0, false);
        }
        base.cluster(timeouts, rng);
        base.topics(rng);
        base.producers(rng);
        base.consumers(rng);
        if base.has_share_group {
            base.share_group(rng);
        }
        base
    }

    pub fn is_safe(&self) -> bool {
        self.kind == Kind::Safe
    }

    fn cluster(&mut self, timeouts: &Timeouts, rng: &mut SimRng) {
        let mode = if self.is_isolated { "isolated" } else { "combined" };
        let racks = if self.has_racks { self.racks() } else { String::new() };
        let elr = u32::from(self.has_elr);
        let latency = rng.pick(&LATENCIES);
        let (brokers, controllers) = (self.brokers, self.controllers);
        let (standby, observers) = (self.standby, self.observers);
        let coordination = if self.is_zookeeper { "coordination = \"zookeeper\"\n" } else { "" };
        let machine = if self.is_instant { "machine = \"instant\"\n" } else { "" };
        self.text += &format!(
            "[cluster]\n{coordination}{machine}brokers = {brokers}\ncontrollers = {controllers}\nmode = \"{mode}\"\nstandby = {standby}\n\
             observers = {observers}\n{racks}features = {{ eligible.leader.replicas.version = {elr} }}\n\n\
             [network]\nlatency = {latency}\n\n"
        );
        let internal = self.brokers.min(3);
        let min_isr = if self.is_safe() { 2 } else { 1 };
        let mut both = vec![format!("min.insync.replicas = {min_isr}")];
        if !self.is_safe() && rng.one_in(4) {
            both.push("unclean.leader.election.enable = true".to_owned());
        }
        if self.has_share_group {
            both.extend(super::shares::broker_configs(internal, min_isr, rng));
        }
        if self.is_tiered {
            self.text += &super::tiered::store(rng);
            both.extend(super::tiered::broker_configs(internal, min_isr, rng));
        }
        let controller = [
            format!("broker.session.timeout.ms = {}", timeouts.session),
            format!("metadata.log.max.record.bytes.between.snapshots = {}", rng.pick(&[2_000, 20_971_520])),
            format!("controller.quorum.fetch.timeout.ms = {}", rng.pick(&[1_000, 2_000])),
        ];
        let broker = [
            format!("broker.heartbeat.interval.ms = {}", timeouts.heartbeat),
            format!("replica.lag.time.max.ms = {}", timeouts.lag),
            format!("replica.fetch.wait.max.ms = {}", timeouts.fetch_wait),
            format!("replica.fetch.backoff.ms = {}", timeouts.fetch_backoff),
            format!("offsets.topic.num.partitions = {}", rng.between(1, 3)),
            format!("offsets.topic.replication.factor = {internal}"),
            format!("transaction.state.log.num.partitions = {}", rng.between(1, 2)),
            format!("transaction.state.log.replication.factor = {internal}"),
            format!("transaction.state.log.min.isr = {min_isr}"),
            "transaction.abort.timed.out.transaction.cleanup.interval.ms = 2000".to_owned(),
            "group.min.session.timeout.ms = 1000".to_owned(),
            "group.initial.rebalance.delay.ms = 500".to_owned(),
            "group.consumer.session.timeout.ms = 5000".to_owned(),
            "group.consumer.heartbeat.interval.ms = 1000".to_owned(),
            "group.streams.session.timeout.ms = 5000".to_owned(),
            "group.streams.heartbeat.interval.ms = 1000".to_owned(),
            "group.streams.num.standby.replicas = 1".to_owned(),
        ];
        both.extend(self.is_zookeeper.then(|| super::zookeeper::session_config(rng)));
        let release = if self.is_zookeeper { Release::ZooKeeper } else { Release::KRaft };
        let exists = |line: &&String| {
            let name = line.split(' ').next().unwrap_or_default();
            release.lacks_config(name).is_none() || self.migrates && !name.starts_with("group.")
        };
        let lines =
            |own: &[String]| Vec::from_iter(own.iter().chain(&both).filter(exists).cloned()).join("\n");
        self.text += &format!(
            "[controller.config]\n{}\n\n[broker.config]\n{}\n\n",
            lines(&controller),
            lines(&broker) + &self.storage()
        );
    }

    /// Returns the storage-related lines of the brokers' config.
    fn storage(&self) -> String {
        let cleaner =
            "\nlog.cleaner.backoff.ms = 1000\nlog.cleaner.min.cleanable.ratio = 0.2\nlog.roll.ms = 3000";
        let retention = "\nlog.retention.check.interval.ms = 1000\nlog.initial.task.delay.ms = 1000";
        let expiry = "\nproducer.id.expiration.ms = 1500\nproducer.id.expiration.check.interval.ms = 500";
        let parts = [
            (self.is_compacted, cleaner),
            (self.has_log_dirs, "\nlog.dirs = [\"/a\", \"/b\"]"),
            (self.retention.is_some() || self.is_tiered, retention),
            (self.expires_producers, expiry),
        ];
        parts.into_iter().filter_map(|(is_enabled, lines)| is_enabled.then_some(lines)).collect()
    }

    /// Returns the line that assigns each broker to one of two racks.
    fn racks(&self) -> String {
        // Only KRaft places replicas beside a broker without a rack.
        let count = if self.is_zookeeper { self.brokers + self.standby } else { self.brokers };
        let ids = |rest: u32| -> Vec<u32> { (0..count).filter(|id| id % 2 == rest).collect() };
        format!("racks = {{ a = {:?}, b = {:?} }}\n", ids(0), ids(1))
    }

    fn topics(&mut self, rng: &mut SimRng) {
        let has_copies = rng.one_in(3);
        for name in ["orders", "copies"].into_iter().take(1 + usize::from(has_copies)) {
            let replicas = if self.is_safe() { 3 } else { rng.between(1, self.brokers.min(4)) };
            let min_isr = if self.is_safe() { 2 } else { rng.between(1, replicas) };
            let partitions = rng.pick(&[1, 1, 2, 5]);
            let mut config = vec![format!("min.insync.replicas = {min_isr}")];
            if !self.is_safe() && rng.one_in(5) {
                config.push("unclean.leader.election.enable = true".to_owned());
            }
            if rng.one_in(6) {
                config.push("flush.messages = 1".to_owned());
            }
            if self.is_compacted && name == "orders" {
                config.push("cleanup.policy = \"compact,delete\"".to_owned());
                config.extend(self.has_compaction_lag.then(|| "min.compaction.lag.ms = 4000".to_owned()));
            }
            config.extend(self.retention.map(|retention| format!("{retention}, segment.ms = 1000")));
            config.extend(self.is_tiered.then(|| super::tiered::topic_configs(rng)));
            // Kafka requires at least 1 MB (KIP-1030). Here a segment only has to hold a batch of the usual
            // size.
            if rng.one_in(6) {
                config.push("segment.bytes = 20000".to_owned());
            }
            let config = config.join(", ");
            self.text += &format!(
                "[[topic]]\nname = \"{name}\"\npartitions = {partitions}\nreplication_factor = {replicas}\n\
                 config = {{ {config} }}\n\n"
            );
            self.topics.push(Topic { name, partitions, replicas });
        }
    }

    fn producers(&mut self, rng: &mut SimRng) {
        let count = rng.pick(&[1, 1, 2]);
        let rate = rng.pick(&[5, 20, 50]);
        let mut config = self.guarantees(rng);
        config.push(format!("linger.ms = {}", rng.pick(&[0, 5, 100])));
        let request = rng.pick(&[1_000, 3_000, 10_000]);
        config.push(format!("request.timeout.ms = {request}"));
        config.push(format!("delivery.timeout.ms = {}", rng.pick(&[request + 1_000, 30_000, 60_000])));
        let tombstones = if self.is_compacted { "tombstones = 0.1\n" } else { "" };
        let keys =
            if rng.one_in(2) || self.is_compacted { "keys = { dist = \"uniform\", n = 20 }\n" } else { "" };
        let (config, resends) = (config.join(", "), self.resends);
        self.text += &format!(
            "[[producer]]\ntopic = \"orders\"\ncount = {count}\nrate = \"{rate}/s\"\n{keys}{tombstones}resends = {resends}\nconfig = {{ {config} }}\n\n"
        );
        self.clients.extend((0..count).map(|n| format!("p-{n}")));
    }

    /// Samples the producer configs that determine its delivery guarantees.
    fn guarantees(&self, rng: &mut SimRng) -> Vec<String> {
        let is_idempotent = self.is_safe() || rng.one_in(3);
        let acks = if is_idempotent { "all" } else { rng.pick(&["0", "1", "all"]) };
        let in_flight = rng.pick(if is_idempotent { &[1, 5] } else { &[1, 5, 10] });
        let mut config = vec![
            format!("acks = \"{acks}\""),
            format!("enable.idempotence = {is_idempotent}"),
            format!("max.in.flight.requests.per.connection = {in_flight}"),
        ];
        if !is_idempotent && rng.one_in(5) {
            config.push("retries = 0".to_owned());
        }
        config
    }

    fn consumers(&mut self, rng: &mut SimRng) {
        if rng.one_in(2) {
            let level = rng.pick(&["read_committed", "read_uncommitted"]);
            self.text += &format!(
                "[[consumer]]\ntopic = \"orders\"\nconfig = {{ auto.offset.reset = \"earliest\", isolation.level = \"{level}\" }}\n\n"
            );
            self.clients.push("c-0".to_owned());
        }
        for id in ["billing", "audit"] {
            if rng.one_in(3) {
                self.group(id, rng);
            }
        }
        if self.topics.len() > 1 && rng.one_in(2) {
            self.transform(rng);
        }
    }

    fn group(&mut self, id: &'static str, rng: &mut SimRng) {
        let members = rng.between(1, 3);
        let topics =
            if self.topics.len() > 1 && rng.one_in(3) { "\"orders\", \"copies\"" } else { "\"orders\"" };
        let reset = if self.is_safe() { "earliest" } else { rng.pick(&["earliest", "earliest", "latest"]) };
        let mut config = vec![
            format!("auto.offset.reset = \"{reset}\""),
            format!("enable.auto.commit = {}", rng.one_in(2)),
            "auto.commit.interval.ms = 1000".to_owned(),
            "max.poll.interval.ms = 20000".to_owned(),
            "request.timeout.ms = 5000".to_owned(),
        ];
        if self.is_safe() {
            config.push("isolation.level = \"read_committed\"".to_owned());
        }
        let is_assigned_by_broker = rng.one_in(2) && !self.is_zookeeper;
        if is_assigned_by_broker {
            config.push("group.protocol = \"consumer\"".to_owned());
        } else {
            let strategy = rng.pick(&["range", "roundrobin", "sticky", "cooperative-sticky"]);
            config.push(format!("partition.assignment.strategy = \"{strategy}\""));
            config.push("session.timeout.ms = 4000, heartbeat.interval.ms = 800".to_owned());
        }
        let is_static = rng.one_in(5);
        let work = rng.pick(&["0ms", "20ms", "300ms"]);
        let config = config.join(", ");
        self.text += &format!(
            "[[group]]\nid = \"{id}\"\nmembers = {members}\ntopics = [{topics}]\nstatic = {is_static}\nprocessing = \"{work}\"\n\
             config = {{ {config} }}\n\n"
        );
        self.groups.push(id);
        self.has_static_leader |= is_static && !is_assigned_by_broker;
        self.has_exclusive_instances |= is_static && is_assigned_by_broker;
        self.clients.extend((0..members).map(|n| format!("{id}-{n}")));
    }

    /// Returns the topic `visits` with its producer, whose records refer to keys of `orders`.
    fn visits(&self) -> String {
        format!(
            "[[topic]]\nname = \"visits\"\npartitions = 2\nreplication_factor = {}\n\n\
             [[producer]]\nname = \"visitor\"\ntopic = \"visits\"\nrate = \"5/s\"\nvalues = {{ id = [\"k1\", \"k2\"] }}\n\n",
            self.brokers.min(3)
        )
    }

    /// Adds a stream application that counts orders, and a producer of records that it can read.
    pub fn stream(&mut self, is_static: bool, rng: &mut SimRng) {
        let (instances, standbys, replicas) = (rng.between(1, 2), rng.between(0, 1), self.brokers.min(3));
        let guarantee = if self.is_safe() || rng.one_in(2) { "exactly_once_v2" } else { "at_least_once" };
        let (by, leaves) = (rng.pick(&["id", "shop"]), rng.one_in(2));
        let is_assigned_by_broker = rng.one_in(2) && !self.is_zookeeper;
        self.has_exclusive_instances |= is_static && is_assigned_by_broker;
        let protocol = match is_assigned_by_broker {
            true => "group.protocol = \"streams\"".to_owned(),
            false => format!(
                "num.standby.replicas = {standbys}, session.timeout.ms = 3000, heartbeat.interval.ms = 500"
            ),
        };
        // A table of orders has tombstones in its changelog, which tasks must restore.
        let is_table = self.is_compacted && rng.one_in(2);
        let (source, by, tombstones) = match is_table {
            true => ("TABLE orders (id STRING PRIMARY KEY, shop STRING)", "shop", "tombstones = 0.2\n"),
            false => ("STREAM orders (id STRING KEY, shop STRING)", by, ""),
        };
        self.has_stream = true;
        let (threads, features) = (rng.pick(&[1, 1, 2]), rng.pick(&STREAM_FEATURES));
        let (topic, sql) = match !is_table && rng.one_in(4) {
            true => (self.visits(), GLOBAL_JOIN.to_owned()),
            false => {
                (String::new(), format!("sql = \"CREATE {source}; SELECT COUNT(*) FROM orders GROUP BY {by}"))
            }
        };
        // The application would skip other producers' records unless they have JSON values.
        self.text = self.text.replace("[[producer]]\n", "[[producer]]\nvalues = { shop = [\"a\", \"d\"] }\n");
        self.text += &format!(
            "[[producer]]\nname = \"till\"\ntopic = \"orders\"\nrate = \"5/s\"\nkeys = {{ dist = \"uniform\", n = 20 }}\n\
             values = {{ shop = [\"a\", \"b\", \"c\"] }}\n{tombstones}\n\
             {topic}[[stream]]\nname = \"tally\"\ninstances = {instances}\nleaves_group = {leaves}\n\
             static = {is_static}\n{features}{sql}; SELECT * FROM query_1\"\n\
             config = {{ processing.guarantee = \"{guarantee}\", {protocol}, replication.factor = {replicas}, \
             commit.interval.ms = 1000, max.poll.interval.ms = 20000, request.timeout.ms = 3000, \
             num.stream.threads = {threads} }}\n\n"
        );
        self.clients.extend((0..instances).map(|n| format!("tally-{n}")));
    }

    fn transform(&mut self, rng: &mut SimRng) {
        let members = rng.between(1, 2);
        self.text += &format!(
            "[[transform]]\nname = \"copy\"\nmembers = {members}\nfrom = \"orders\"\nto = \"copies\"\nprocessing = \"20ms\"\n\
             config = {{ auto.offset.reset = \"earliest\", session.timeout.ms = 3000, heartbeat.interval.ms = 500, \
             max.poll.interval.ms = 20000, transaction.timeout.ms = 10000, request.timeout.ms = 3000 }}\n\n"
        );
        self.transforms.push("copy");
        self.clients.extend((0..members).map(|n| format!("copy-{n}")));
    }
}
