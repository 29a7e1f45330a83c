//! Generates small scenarios about applications and their operation: [`Kind::Deployments`](super::Kind).

use reports::model::CauseKind;
use scenarios::faults::{self, HostFault};
use scenarios::model::{
    Fault, FaultAction, Micros, Operation, PartitionIndex, PartitionRef, ResetTo, RollingMode, Target,
    Trigger,
};

use super::{RandomScenario, SimRng, errors};
use crate::seed::Seed;

const LIBRARIES: [&str; 3] = ["java", "java", "librdkafka"];
const CONSUMER_CONFIG: &str = "auto.offset.reset = \"earliest\", max.poll.interval.ms = 20000";
const CLASSIC_SESSION: &str = "session.timeout.ms = 6000, heartbeat.interval.ms = 1000";

/// An addition to some of the plans.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Extra {
    None,
    /// A slow record, and rollouts that wait for readiness and kill after a grace period.
    Slow,
    /// A network that drops connections between the producer's records.
    IdleTimeout,
    /// An operator resets the group's offsets, or deletes the group.
    OffsetChange,
    /// An operator deletes a topic that clients use.
    TopicDeletion,
    /// All clients have one `client.id`, for which an operator sets a quota.
    SharedQuota,
    /// Members that exit when a commit fails.
    ExitOnCommit,
    /// A rolling restart of brokers on ephemeral storage.
    EphemeralDisks,
    /// Workers that commit their offsets out of order.
    Workers,
    /// Sessions that are long enough for a run to suggest shorter ones.
    LongSessions,
    /// A stream application with short timeouts, and an outage that can outlast them.
    StreamTimeouts,
    /// An operator deletes the group of a stream application.
    StreamDeletion,
    /// A transform with a poison record.
    TransformPoison,
}

struct Deployment {
    rng: SimRng,
    text: String,
    faults: Vec<Fault>,
    /// The clients that faults can stop.
    clients: Vec<&'static str>,
    /// The kinds of the clients, as the table of reactions names them.
    client_kinds: Vec<&'static str>,
    /// Whether members that use librdkafka store their offsets after processing.
    stores_offsets: bool,
    extra: Extra,
    /// The `bootstrap.servers` entry of the clients, with its comma; empty for all brokers.
    bootstrap: &'static str,
}

/// Generates a cluster with one or two producers, an application that reads from them, and a few faults.
pub(super) fn generate(seed: u64) -> RandomScenario {
    // The seed's last digit selects the additions, because the seeds that tests name must keep their plans.
    let extra = match seed % 10 {
        0 if seed % 20 == 10 => Extra::StreamTimeouts,
        0 if seed % 40 == 20 => Extra::TransformPoison,
        0 if seed.is_multiple_of(40) => Extra::StreamDeletion,
        1 if seed % 20 == 11 => Extra::ExitOnCommit,
        2 if seed % 20 == 12 => Extra::EphemeralDisks,
        3 => Extra::IdleTimeout,
        4 => Extra::TopicDeletion,
        5 if seed % 20 == 15 => Extra::Workers,
        6 if seed % 20 == 6 => Extra::SharedQuota,
        7 => Extra::Slow,
        8 => Extra::OffsetChange,
        9 => Extra::LongSessions,
        _ => Extra::None,
    };
    let rng = SimRng::new(Seed(seed), "soak/deployments");
    let stores_offsets = rng.independent().one_in(3);
    let mut plan = Deployment {
        rng,
        text: String::new(),
        faults: Vec::new(),
        clients: Vec::new(),
        client_kinds: Vec::new(),
        stores_offsets,
        extra,
        bootstrap: "",
    };
    plan.cluster();
    plan.producer();
    let has_transform = plan.rng.one_in(4) || extra == Extra::TransformPoison;
    match has_transform {
        _ if matches!(extra, Extra::StreamTimeouts | Extra::StreamDeletion) => plan.stream(),
        true => plan.transform(),
        false => plan.group(),
    }
    for target in ["clients", "brokers"] {
        if plan.rng.one_in(3) {
            plan.restart_policy(target);
        }
    }
    for _ in 0..plan.rng.between(1, 3) {
        plan.fault();
    }
    if extra == Extra::OffsetChange {
        plan.change_offsets(if has_transform { "copy" } else { "billing" });
    }
    if extra == Extra::StreamDeletion {
        plan.change_offsets("copy");
    }
    if extra == Extra::TopicDeletion {
        plan.delete_topic(if has_transform { &["orders", "copies"] } else { &["orders"] });
    }
    if extra == Extra::StreamTimeouts {
        plan.long_outage();
    }
    if extra == Extra::EphemeralDisks {
        plan.replace_disks();
    }
    if extra == Extra::SharedQuota {
        plan.share_quota();
    }
    if extra == Extra::LongSessions {
        plan.text = (plan.text.replace("session.timeout.ms = 6000", "session.timeout.ms = 30000"))
            .replace("max.poll.interval.ms = 20000", "max.poll.interval.ms = 30000");
    }
    let accepted: Vec<&str> = CauseKind::ALL.iter().map(|cause| cause.name()).collect();
    let footer = format!(
        "[[phase]]\nname = \"chaos\"\nfor = \"23s\"\n\n\
         [checks]\nliveness = {{ level = \"error\", settle_within = \"1m\" }}\n\n\
         [expect]\nunfired = \"accepted\"\naccept = {accepted:?}\n"
    );
    RandomScenario { header: plan.text, faults: plan.faults, footer }
}

/// Returns a library's config for how long a request waits for its response.
fn response_timeout(library: &str) -> &'static str {
    if library == "java" { "request.timeout.ms" } else { "socket.timeout.ms" }
}

impl Deployment {
    fn cluster(&mut self) {
        let brokers: u32 = self.rng.pick(&[1, 1, 3]);
        let (controllers, majority) = (self.rng.pick(&[1, brokers]), brokers / 2 + 1);
        if brokers > 1 && self.rng.independent().one_in(3) {
            self.bootstrap = ", bootstrap.servers = \"broker-0:9092\"";
        }
        let mode = self.rng.pick(&["combined", "combined", "isolated"]);
        self.text += &format!(
            "[cluster]\nbrokers = {brokers}\ncontrollers = {controllers}\nmode = \"{mode}\"\n\n\
             [broker.config]\noffsets.topic.num.partitions = 1\noffsets.topic.replication.factor = {brokers}\n\
             transaction.state.log.num.partitions = 1\ntransaction.state.log.replication.factor = {brokers}\n\
             transaction.state.log.min.isr = {majority}\ngroup.initial.rebalance.delay.ms = 500\n\
             group.consumer.session.timeout.ms = 6000\ngroup.consumer.heartbeat.interval.ms = 1000\n\n"
        );
        for name in ["orders", "copies"] {
            let (partitions, replicas) = (self.rng.between(1, 2), self.rng.between(majority, brokers));
            let min_isr = self.rng.between(1, majority);
            self.text += &format!(
                "[[topic]]\nname = \"{name}\"\npartitions = {partitions}\nreplication_factor = {replicas}\n\
                 config = {{ min.insync.replicas = {min_isr} }}\n\n"
            );
        }
    }

    fn producer(&mut self) {
        let kind = self.rng.pick(&["plain", "idempotent", "transactional"]);
        let (library, flushes) = (self.rng.pick(&LIBRARIES), !self.rng.one_in(6));
        let mut rate = "5/s";
        if self.extra == Extra::IdleTimeout {
            self.text += &format!("[network]\nidle_timeout = \"{}s\"\n\n", self.rng.between(2, 4));
            rate = self.rng.pick(&["13/m", "1/s"]);
        }
        self.text += &format!(
            "[[producer]]\ntopic = \"orders\"\nrate = \"{rate}\"\nkeys = {{ dist = \"uniform\", n = 20 }}\n\
             client = \"{library}\"\nflush_on_exit = {flushes}\n"
        );
        let mut config = format!("enable.idempotence = {}{}", kind != "plain", self.bootstrap);
        if kind == "transactional" {
            self.text += &format!("checkpoints = {}\ncommit_interval = \"2s\"\n", self.rng.one_in(2));
            if self.rng.independent().one_in(4) {
                // The two producers fence each other.
                self.text += "count = 2\n";
            }
            config += ", transactional.id = \"job\", transaction.timeout.ms = 10000";
        }
        let timeout = response_timeout(library);
        self.text += &format!("config = {{ {config}, {timeout} = 3000, delivery.timeout.ms = 8000 }}\n\n");
        self.clients.push("p-0");
        self.client_kinds.push(kind);
    }

    fn transform(&mut self) {
        let (members, library) = (self.rng.between(1, 2), self.rng.pick(&LIBRARIES));
        self.text += &format!(
            "[[transform]]\nname = \"copy\"\nmembers = {members}\nfrom = \"orders\"\nto = \"copies\"\n\
             client = \"{library}\"\nconfig = {{ {CONSUMER_CONFIG}, {CLASSIC_SESSION}, \
             transaction.timeout.ms = 10000, {} = 3000{} }}\n\n",
            response_timeout(library),
            self.bootstrap
        );
        self.slow_record();
        if self.extra == Extra::TransformPoison {
            self.poison();
        }
        self.clients.push("copy-0");
        self.client_kinds.extend(["classic", "transactional"]);
    }

    fn stream(&mut self) {
        self.text = self.text.replace("[[producer]]\n", "[[producer]]\nvalues = { n = [1] }\n");
        let query = self.rng.pick(&[
            "STREAM copies AS SELECT * FROM orders",
            "TABLE copies AS SELECT id, COUNT(*) AS n FROM orders GROUP BY id",
        ]);
        let guarantee = self.rng.pick(&["at_least_once", "exactly_once_v2"]);
        let handler = self.rng.pick(&["shutdown_client", "replace_thread"]);
        let (instances, cache) = (self.rng.between(1, 2), self.rng.pick(&[0, 1_000_000]));
        self.text += &format!(
            "[[stream]]\nname = \"copy\"\ninstances = {instances}\n\
             uncaught_exception_handler = \"{handler}\"\n\
             sql = \"CREATE STREAM orders (id VARCHAR KEY, n BIGINT); CREATE {query};\"\n\
             config = {{ {CONSUMER_CONFIG}, {CLASSIC_SESSION}, processing.guarantee = \"{guarantee}\", \
             statestore.cache.max.bytes = {cache}, commit.interval.ms = 1000, request.timeout.ms = 3000, \
             default.api.timeout.ms = 3000, max.block.ms = 4000, delivery.timeout.ms = 6000, \
             task.timeout.ms = 5000, num.stream.threads = {}{} }}\n\n",
            self.rng.between(1, 2),
            self.bootstrap
        );
        self.clients.push("copy-0");
        self.client_kinds.push("classic");
    }

    /// Stops one broker or all of them, for long enough that a stream thread can fail.
    fn long_outage(&mut self) {
        let stops: [HostFault; 2] = [faults::crash, faults::pause];
        let stop = self.rng.pick(&stops)(self.rng.pick(&[Target::Brokers, Target::Brokers.random(1)]));
        let at_ms = self.rng.between(2_000, 6_000);
        self.schedule_at(at_ms, stop, Some(17), false);
    }

    /// Adds a group, and to half of the plans a rolling update that replaces its members.
    fn group(&mut self) {
        let (members, is_static) = (self.rng.between(1, 2), self.rng.one_in(3));
        let keys = format!("members = {members}\nstatic = {is_static}\n");
        let config = format!(
            "{CONSUMER_CONFIG}, enable.auto.commit = {}, isolation.level = \"{}\"",
            self.rng.one_in(2) && !matches!(self.extra, Extra::ExitOnCommit | Extra::Workers),
            self.rng.pick(&["read_committed", "read_uncommitted"])
        );
        self.members(&keys, &config);
        self.clients.push("billing-0");
        if self.rng.one_in(2) {
            let instances = if is_static && self.rng.one_in(2) { "instances_of = \"billing\"\n" } else { "" };
            self.members(&format!("name = \"v2\"\n{keys}{instances}"), &config);
            let update = FaultAction::RollingRestart {
                target: Target::Members("billing".to_owned()),
                mode: RollingMode::Shutdown,
                gap: Micros::from_secs(1),
                down: Micros::from_secs(1),
                replace_with: Some("v2".to_owned()),
                surge: self.rng.one_in(2),
                await_ready: self.extra == Extra::Slow,
            };
            self.schedule(update, None, false);
        }
    }

    /// Adds a `[[group]]` table with these keys and configs, and with a library and protocol of its own.
    fn members(&mut self, keys: &str, config: &str) {
        let (kind, protocol) =
            self.rng.pick(&[("classic", CLASSIC_SESSION), ("consumer", "group.protocol = \"consumer\"")]);
        let (library, work) = (self.rng.pick(&LIBRARIES), self.rng.pick(&["0ms", "100ms"]));
        self.text += &format!(
            "[[group]]\nid = \"billing\"\n{keys}topics = [\"orders\"]\nclient = \"{library}\"\nprocessing = \"{work}\"\n"
        );
        if self.extra == Extra::Workers {
            self.text +=
                "in_background = true\nout_of_order = true\nslow_record = { at = \"3s\", takes = \"9s\" }\n";
        } else if self.rng.one_in(4) {
            self.poison();
        }
        self.slow_record();
        if self.extra == Extra::ExitOnCommit {
            let (reaction, in_background) = (self.rng.pick(&["exit", "crash"]), self.rng.one_in(2));
            self.text += &format!("on_commit_failure = \"{reaction}\"\nin_background = {in_background}\n");
        }
        let stores_offsets = library == "librdkafka" && self.stores_offsets;
        let store = if stores_offsets { ", enable.auto.offset.store = false" } else { "" };
        self.text += &format!("config = {{ {config}, {protocol}{store}{} }}\n\n", self.bootstrap);
        self.client_kinds.push(kind);
    }

    /// Adds a poison record to the last table.
    fn poison(&mut self) {
        let (at, reaction) = (self.rng.between(3, 12), self.rng.pick(&["retry", "crash", "skip"]));
        self.text += &format!("poison = {{ at = \"{at}s\", on_failure = \"{reaction}\" }}\n");
    }

    /// Adds a slow record to the last table, in the plans that have one.
    fn slow_record(&mut self) {
        if self.extra == Extra::Slow {
            let (seconds, once) = (self.rng.pick(&[12, 25]), self.rng.independent().one_in(3));
            self.text += &format!("slow_record = {{ takes = \"{seconds}s\", once = {once} }}\n");
        }
    }

    fn restart_policy(&mut self, target: &str) {
        let restarts = !self.rng.one_in(5);
        let grace = if self.extra == Extra::Slow { "grace_period = \"2s\"\n" } else { "" };
        let probe = self.rng.pick(&["", "", "probe = { initial_delay = \"20s\", period = \"3s\" }\n"]);
        self.text += &format!(
            "[[restart_policy]]\ntarget = \"{target}\"\nrestart = {restarts}\nbackoff = \"1s\"\nmax_backoff = \"8s\"\n{grace}{probe}\n"
        );
    }

    /// Adds an error response, or stops a host for a short time, for longer than its timeouts, or permanently.
    fn fault(&mut self) {
        if self.rng.one_in(2) {
            let error = errors::measured(&self.client_kinds, &mut self.rng);
            return self.schedule(error, Some(3), false);
        }
        let client = Target::Client(self.rng.pick(&self.clients).to_owned());
        let target = self.rng.pick(&[client, Target::Brokers.random(1)]);
        let stops: [HostFault; 4] = [faults::crash, faults::crash, faults::shutdown, faults::pause];
        let stop = self.rng.pick(&stops)(target);
        let seconds = self.rng.pick(&[None, None, Some(1), Some(12)]);
        let is_permanent = seconds.is_none() && self.rng.one_in(2);
        self.schedule(stop, seconds, is_permanent);
    }

    fn schedule(&mut self, action: FaultAction, seconds: Option<u64>, is_permanent: bool) {
        // Clients send several kinds of requests only when they start.
        let at_ms = if self.rng.one_in(3) { 0 } else { self.rng.between(0, 10_000) };
        self.schedule_at(at_ms, action, seconds, is_permanent);
    }

    /// Stops a group for 9 s. Meanwhile, or as it returns, an operator resets its offsets or deletes it.
    fn change_offsets(&mut self, group: &str) {
        let stops: [HostFault; 3] = [faults::shutdown, faults::shutdown, faults::crash];
        let (stop, stopped_ms) = (self.rng.pick(&stops), self.rng.between(3_000, 10_000));
        self.schedule_at(stopped_ms, stop(Target::Members(group.to_owned())), Some(9), false);
        for _ in 0..self.rng.between(1, 2) {
            let (group, count) = (group.to_owned(), i64::from(self.rng.between(0, 40)));
            let to = self.rng.pick(&[
                ResetTo::Earliest,
                ResetTo::Latest,
                ResetTo::Offset(count),
                ResetTo::ShiftBy(count - 20),
                ResetTo::ByDuration(Micros::from_millis(300 * count as u64)),
            ]);
            let partition = self.rng.pick(&[None, Some(PartitionIndex::All), Some(PartitionIndex::One(0))]);
            let partition = partition.map(|partition| PartitionRef { topic: "orders".to_owned(), partition });
            let operation = match self.rng.one_in(5) || self.extra == Extra::StreamDeletion {
                true => Operation::DeleteGroup { group },
                false => Operation::ResetOffsets { group, partition, to },
            };
            let at_ms = stopped_ms + self.rng.between(5_000, 9_500);
            self.schedule_at(at_ms, faults::admin(operation), None, false);
        }
    }

    /// Deletes one of these topics, which clients then create again with one replica and up to three
    /// partitions.
    fn delete_topic(&mut self, topics: &[&str]) {
        let defaults = format!("[broker.config]\nnum.partitions = {}\n", self.rng.between(1, 3));
        self.text = self.text.replace("[broker.config]\n", &defaults);
        let topic = self.rng.pick(topics).to_owned();
        self.schedule(faults::admin(Operation::DeleteTopic { topic }), None, false);
    }

    /// Restarts the brokers in turn, each with an empty disk.
    fn replace_disks(&mut self) {
        self.text = self.text.replace("mode = \"combined\"", "mode = \"isolated\"");
        let restart = FaultAction::RollingRestart {
            target: Target::Brokers,
            mode: RollingMode::Wipe,
            gap: Micros(0),
            down: Micros::from_secs(1),
            replace_with: None,
            surge: false,
            await_ready: self.rng.one_in(2),
        };
        self.schedule(restart, None, false);
    }

    /// Adds a busy producer, gives all clients its `client.id`, and limits what they send or fetch.
    fn share_quota(&mut self) {
        self.text += "[[producer]]\nname = \"busy\"\ntopic = \"orders\"\nrate = \"5/s\"\nvalue_bytes = 2000\n\
                      config = { request.timeout.ms = 3000, delivery.timeout.ms = 8000 }\n\n";
        let tables = self.text.find("[[producer]]").unwrap_or(0);
        let clients = self.text.split_off(tables).replace("config = { ", "config = { client.id = \"shop\", ");
        self.text += &clients;
        let rate = self.rng.pick(&["producer_byte_rate", "consumer_byte_rate"]).to_owned();
        let quota = Operation::Quota { client: Some("shop".to_owned()), rates: [(rate, 6_000)].into() };
        self.schedule(faults::admin(quota), None, false);
    }

    fn schedule_at(&mut self, at_ms: u32, action: FaultAction, seconds: Option<u64>, is_permanent: bool) {
        let trigger = Trigger::at(Micros::from_millis(at_ms.into()));
        let (id, phase) = (format!("f{}", self.faults.len()), Some("chaos".to_owned()));
        let fault = Fault::new(trigger, action, seconds.map(Micros::from_secs));
        self.faults.push(Fault { id, phase, is_permanent, ..fault });
    }
}
