//! Generates the clients of a random scenario.

use reports::model::CauseKind;

use super::base::BaseScenario;
use super::queries;
use super::rng::SimRng;
use super::sequences::Needs;

/// The id of the share group.
pub(super) const SHARE_GROUP: &str = "jobs";

const CLASSIC_SESSION: &str = "config.session.timeout.ms = 4000 \n config.heartbeat.interval.ms = 800";
const LONG_SESSION: &str = "config.session.timeout.ms = 9000 \n config.heartbeat.interval.ms = 800";
const ISOLATION: &str = "config.isolation.level = 'read_<committed|uncommitted>'";

/// The records that random queries read.
const ROWS: &str = "keys = { dist = 'uniform', n = 5 }
    values = { g = ['k0', 'k1', 'k2', 'k9'], n = { uniform = [0, 9] } }";

/// Records that an application fails to process, or processes slowly.
const BAD_RECORDS: [&str; 3] = [
    "poison = { at = '<1|3|6>s', on_failure = '<retry|crash|skip>' }",
    "poison = { at = '<1|3|6>s', on_failure = { attempts = <1|3>, backoff = '<0|1|12>s', then = '<exit|crash|skip>' } }",
    "slow_record = { at = '3s', takes = '<12|25>s', once = <true|false|false> }",
];

/// Ways in which an application commits its offsets itself.
const MANUAL_COMMITS: [&str; 2] = [
    "in_background = true \n out_of_order = true \n slow_record = { at = '3s', takes = '9s' }",
    "in_background = <true|false> \n on_commit_failure = '<exit|crash>'",
];

/// Timeouts of a stream application that an outage can outlast.
const STREAM_TIMEOUTS: &str = "uncaught_exception_handler = '<shutdown_client|replace_thread>'
    config.default.api.timeout.ms = 3000
    config.max.block.ms = 4000
    config.delivery.timeout.ms = 6000
    config.task.timeout.ms = 5000";

const RESTART_POLICY: &str = "restart = <true|true|true|true|false>
    backoff = '1s'
    max_backoff = '8s'
    <grace_period = '2s'|||>
    <probe = { initial_delay = '20s', period = '3s' }||>";

/// How the members of one `[[group]]` table work.
#[derive(Clone, Copy)]
struct Members {
    strategy: &'static str,
    commits_automatically: bool,
    has_consumer_protocol: bool,
}

impl BaseScenario {
    pub fn add_clients(&mut self, rng: &mut SimRng) {
        let has = self.has;
        if has.deployment {
            self.deployment(rng);
        }
        self.producer(rng);
        if rng.one_in(2) {
            self.consumer("c", "orders", rng);
            self.clients.push("c-0".to_owned());
        }
        if has.tiered_storage {
            self.consumer("late", "orders", rng);
        }
        let needs_group = has.long_pause || has.mirror || has.needs.is_some_and(Needs::has_group);
        if rng.one_in(3)
            || has.plain && has.needs.is_none() && rng.one_in(2)
            || needs_group
            || has.deployment && !has.transform && !has.stream
        {
            self.group("billing", rng);
        }
        if rng.one_in(5) && has.needs.is_none() {
            self.group("audit", rng);
        }
        if has.transform {
            self.transform(rng);
        }
        if has.share_group {
            self.share_group(rng);
        }
        if has.stream {
            self.stream(rng);
        }
    }

    fn deployment(&mut self, rng: &mut SimRng) {
        self.client_id = rng.one_in(5).then_some("shop");
        for target in ["clients", "brokers"] {
            if rng.one_in(3) {
                self.add(&format!("[[restart_policy]] \n target = '{target}' \n {RESTART_POLICY}"), rng);
            }
        }
    }

    /// Returns whether clients may have settings with which a fault can make them exit. A static member exits when it
    /// restarts before its session in a consumer group is over, or when the coordinator changes during its return. A transactional
    /// client exits when its transaction times out.
    fn allows_exits(&self) -> bool {
        !self.has.safety
    }

    fn transaction_timeout(&mut self, rng: &mut SimRng) {
        let timeout_ms = if self.allows_exits() { 10_000 } else { 120_000 };
        self.add(&format!("config.transaction.timeout.ms = {timeout_ms}"), rng);
        if !self.allows_exits() {
            self.add("config.max.block.ms = 600000", rng);
        }
    }

    fn name_clients(&mut self, prefix: &str, count: u32) {
        self.clients.extend((0..count).map(|n| format!("{prefix}-{n}")));
    }

    /// Adds a library, its timeout for a response and the common configs to the last table. Returns whether it is Java.
    fn library(&mut self, timeout_ms: u32, rng: &mut SimRng) -> bool {
        // The inputs of a join must have the same partitioner.
        let is_java = !self.has.deployment || self.has.stream || !rng.one_in(3);
        let (library, timeout) = if is_java { ("java", "request") } else { ("librdkafka", "socket") };
        self.add(&format!("client = '{library}' \n config.{timeout}.timeout.ms = {timeout_ms}"), rng);
        if let Some(id) = self.client_id {
            self.add(&format!("config.client.id = '{id}'"), rng);
        }
        if self.has.deployment {
            self.add("<config.bootstrap.servers = 'broker-0:9092'|||||>", rng);
        }
        is_java
    }

    fn producer(&mut self, rng: &mut SimRng) {
        let has = self.has;
        // Two transactional producers fence each other.
        let count = if has.transactional_producer && !has.deployment { 1 } else { rng.pick(&[1, 1, 1, 2]) };
        let is_costly = has.stream
            || has.mirror
            || has.migration
            || has.deployment
            || has.long_pause
            || has.upgrade_to.is_some()
            || has.needs.is_some_and(|needs| needs.has_group() || needs == Needs::Transform);
        let rate = if is_costly { "<2|5|5>" } else { "<5|10|20|50>" };
        self.add(&format!("[[producer]] \n topic = 'orders' \n count = {count} \n rate = '{rate}/s'"), rng);
        self.name_clients("p", count);
        if has.stream {
            self.add(&format!("{ROWS} \n <timestamps.jitter = '2s'|>"), rng);
        } else if self.is_compacted || rng.one_in(2) {
            self.add("keys = { dist = 'uniform', n = 20 }", rng);
        }
        if self.is_compacted {
            self.add("tombstones = 0.1", rng);
        }
        if has.deployment {
            self.add("<flush_on_exit = false|||||>", rng);
        }
        let timeout = rng.pick(&[1_000, 3_000, 7_000]);
        self.library(timeout, rng);
        let longer = if has.transactional_producer { "" } else { "|30000|60000" };
        // After a failed send it asks for a new epoch, and exits if the coordinator reloads its state before the retry of that
        // request. In ZooKeeper mode, many changes of the ISR make it do so.
        let must_not_fail = has.transactional_producer && has.zookeeper && !self.allows_exits();
        let delivery_ms = if must_not_fail { 120_000 } else { timeout + 1_000 };
        self.add(&format!("config.delivery.timeout.ms = <{delivery_ms}{longer}>"), rng);
        self.add("config.linger.ms = <0|5|100>", rng);
        self.guarantees(rng);
    }

    /// Adds the keys that determine a producer's delivery guarantees.
    fn guarantees(&mut self, rng: &mut SimRng) {
        let (kind, keys) = if self.has.transactional_producer {
            // The application does not send the records of an aborted transaction again.
            self.causes.insert(CauseKind::ClientSetting);
            let keys = "checkpoints = <true|false>
                commit_interval = '2s'
                config.transactional.id = 'job'";
            self.transaction_timeout(rng);
            ("transactional", keys)
        } else if self.has.safety || rng.one_in(3) {
            ("idempotent", "config.max.in.flight.requests.per.connection = <1|5>")
        } else {
            let keys = "config.acks = '<0|1|all>'
                config.max.in.flight.requests.per.connection = <1|5|10>
                <config.retries = 0||||>";
            ("plain", keys)
        };
        self.add(&format!("config.enable.idempotence = {} \n {keys}", kind != "plain"), rng);
        self.client_kinds.push(kind);
        if !self.has.transactional_producer && rng.one_in(8) {
            self.add("resends = true", rng);
            self.causes.insert(CauseKind::ClientSetting);
        }
    }

    pub fn consumer(&mut self, name: &str, topic: &str, rng: &mut SimRng) {
        self.add(&format!("[[consumer]] \n name = '{name}' \n topic = '{topic}'"), rng);
        self.add(&format!("config.auto.offset.reset = 'earliest' \n {ISOLATION}"), rng);
    }

    fn group(&mut self, id: &'static str, rng: &mut SimRng) {
        let needs = self.has.needs;
        let members = rng.between(if needs.is_some_and(Needs::has_group) { 2 } else { 1 }, 3);
        let is_static = rng.one_in(4) && self.allows_exits() || needs == Some(Needs::StaticGroup);
        // It is also the timeout of a rebalance.
        let poll_interval_ms = if matches!(needs, Some(Needs::ClassicGroup | Needs::LongSession)) {
            6_000
        } else {
            rng.pick(&[20_000, 6_000])
        };
        let commits_automatically = rng.one_in(2);
        let topics = if self.topics.len() > 1 { "'orders'<, 'copies'||>" } else { "'orders'" };
        let (reset, isolation) = if self.has.safety {
            ("earliest", "config.isolation.level = 'read_committed'")
        } else {
            ("<earliest|earliest|latest>", ISOLATION)
        };
        let table = rng.expand(&format!(
            "[[group]]
            id = '{id}'
            members = {members}
            topics = [{topics}]
            static = {is_static}
            config.auto.offset.reset = '{reset}'
            {isolation}
            config.enable.auto.commit = {commits_automatically}
            config.auto.commit.interval.ms = 1000
            config.max.poll.interval.ms = {poll_interval_ms}"
        ));
        let is_mixed = needs == Some(Needs::MixedGroup);
        // A group whose assignor has user data cannot change its protocol.
        let strategy = rng
            .pick(&["range", "roundrobin", "sticky", "cooperative-sticky"][..if is_mixed { 2 } else { 4 }]);
        let has_consumer_protocol = |rng: &mut SimRng| match needs {
            Some(Needs::ClassicGroup | Needs::LongSession) => false,
            Some(Needs::StaticGroup) if self.has.safety => false,
            Some(Needs::ConsumerGroup) => true,
            _ => rng.one_in(2),
        };
        let [first, second] = [has_consumer_protocol(rng), has_consumer_protocol(rng)];
        let application = Members { strategy, commits_automatically, has_consumer_protocol: first };
        self.members(&table, application, rng);
        self.groups.push(id);
        self.name_clients(id, members);
        if id == "billing" && (is_mixed || !self.has.safety && needs.is_none() && rng.one_in(3)) {
            let application =
                Members { has_consumer_protocol: if is_mixed { !first } else { second }, ..application };
            let instances = if is_static { "<instances_of = 'billing'|>" } else { "" };
            self.members(&format!("{table} \n name = 'v2' \n {instances}"), application, rng);
            self.has_new_members = true;
        }
    }

    /// Adds a `[[group]]` table with a library, a protocol and an application of its own.
    fn members(&mut self, table: &str, members: Members, rng: &mut SimRng) {
        let Members { strategy, commits_automatically, has_consumer_protocol } = members;
        self.add(&format!("{table} \n processing = '<0|20|300>ms'"), rng);
        let is_java = self.library(5_000, rng);
        if has_consumer_protocol && self.has.enables(broker::metadata::GROUP_VERSION) {
            self.assign_by_broker("consumer", rng);
            self.client_kinds.push("consumer");
        } else {
            let strategy = if !is_java && strategy == "sticky" { "range" } else { strategy };
            let session =
                if self.has.needs == Some(Needs::LongSession) { LONG_SESSION } else { CLASSIC_SESSION };
            self.add(&format!("config.partition.assignment.strategy = '{strategy}' \n {session}"), rng);
            self.client_kinds.push("classic");
        }
        if self.has.mirror {
            self.add("config.metadata.max.age.ms = 10000", rng);
        }
        if self.has.deployment && !commits_automatically && rng.one_in(3) {
            return self.add(rng.pick(&MANUAL_COMMITS), rng);
        }
        if !is_java {
            self.add("<config.enable.auto.offset.store = false||>", rng);
        }
        self.bad_record(rng);
    }

    fn assign_by_broker(&mut self, protocol: &str, rng: &mut SimRng) {
        self.add(&format!("config.group.protocol = '{protocol}'"), rng);
    }

    fn bad_record(&mut self, rng: &mut SimRng) {
        if self.has.deployment && rng.one_in(3) {
            self.add(rng.pick(&BAD_RECORDS), rng);
        }
    }

    fn transform(&mut self, rng: &mut SimRng) {
        let members = rng.between(if self.has.needs == Some(Needs::Transform) { 2 } else { 1 }, 2);
        let table = format!(
            "[[transform]]
            name = 'copy'
            members = {members}
            from = 'orders'
            to = 'copies'
            processing = '<20|200>ms'
            config.auto.offset.reset = 'earliest'
            config.max.poll.interval.ms = 20000
            {CLASSIC_SESSION}"
        );
        self.add(&table, rng);
        self.transaction_timeout(rng);
        self.library(3_000, rng);
        self.bad_record(rng);
        self.groups.push("copy");
        self.name_clients("copy", members);
        self.client_kinds.extend(["classic", "transactional"]);
    }

    /// Adds a share group that reads all topics, and sometimes its dead-letter topic.
    fn share_group(&mut self, rng: &mut SimRng) {
        let members = rng.between(1, 4);
        let is_explicit = !rng.one_in(3);
        let topics: Vec<_> = self.topics.iter().map(|topic| topic.name).collect();
        let or_default = if self.has.safety { "" } else { "|" };
        let table = format!(
            "[[share_group]]
            id = '{SHARE_GROUP}'
            members = {members}
            topics = {topics:?}
            <processing = {{ dist = 'exp', mean = '50ms' }}||>
            <processing_per_record = '2ms'||>
            <slow_record = {{ at = '3s', takes = '12s', once = true }}||>
            <commit_sync = true||>
            <config.share.acquire.mode = 'record_limit'||>
            <config.max.poll.records = 3||>
            <config.share.auto.offset.reset = 'earliest'{or_default}>
            <config.share.isolation.level = 'read_committed'{or_default}>"
        );
        self.add(&table, rng);
        self.name_clients(SHARE_GROUP, members);
        // Every share group has a delivery limit, and dead letters are best effort.
        self.causes.extend([CauseKind::DeliveryLimit, CauseKind::DeadLetterDropped]);
        if is_explicit {
            self.add("config.share.acknowledgement.mode = 'explicit'", rng);
            self.add("<releases = 0.05||> \n <rejects = 0.02||> \n <renew_every = '1s'||>", rng);
        }
        if !self.has.safety {
            self.add(
                "<config.share.delivery.count.limit = 2||> \n <config.max.poll.interval.ms = 5000||>",
                rng,
            );
            self.add("<config.share.partition.max.record.locks = 100||>", rng);
        }
        if rng.one_in(4) && !self.has.safety {
            let reaction = if is_explicit { "<release|release_all|reject|crash>" } else { "crash" };
            self.add(&format!("poison = {{ at = '2s', on_failure = '{reaction}' }}"), rng);
        }
        if rng.one_in(2) {
            let (replicas, _) = self.internal_replication();
            self.add("config.errors.deadletterqueue.topic.name = 'dlq.jobs'", rng);
            self.add(&format!("[[topic]] \n name = 'dlq.jobs' \n replication_factor = {replicas}"), rng);
            self.add("config.errors.deadletterqueue.group.enable = true", rng);
            if rng.one_in(2) {
                self.consumer("dead-letters", "dlq.jobs", rng);
            }
        }
    }

    /// Declares the relations that a script reads. The first is on the topic of the producer or of the transform; each
    /// other one gets a topic and a producer.
    fn stream_sources(&mut self, sources: &[&'static str], rng: &mut SimRng) -> String {
        let mut sql = String::new();
        for &name in sources {
            let (kind, key, tombstones) = if queries::TABLES.contains(&name) {
                ("TABLE", "PRIMARY KEY", "tombstones = 0.15")
            } else {
                ("STREAM", "KEY", "")
            };
            let mut topic = if self.has.transform { "copies" } else { "orders" };
            if name != sources[0] {
                topic = name;
                self.topic(name, rng);
                self.add(
                    &format!("[[producer]] \n name = 'to-{name}' \n topic = '{name}' \n rate = '2/s'"),
                    rng,
                );
                self.add(&format!("{ROWS} \n timestamps.jitter = '2s' \n {tombstones}"), rng);
            }
            sql += &format!(
                "CREATE {kind} {name} (k STRING {key}, g STRING, n BIGINT) WITH (kafka_topic = '{topic}', format = 'JSON');\n"
            );
        }
        sql
    }

    fn stream(&mut self, rng: &mut SimRng) {
        let mut script = queries::generate(rng);
        // An application shuts down if retention passes its position in a global table.
        if self.has_retention && self.has.safety {
            script.global_tables.clear();
        }
        self.has_global_table = !script.global_tables.is_empty();
        let sql = self.stream_sources(&script.sources, rng) + &script.queries;
        let instances = rng.between(1, 3);
        let is_static = rng.one_in(4) && self.allows_exits();
        let (replicas, _) = self.internal_replication();
        let guarantee = if self.has.safety { "exactly_once_v2" } else { "<exactly_once_v2|at_least_once>" };
        self.text += &format!("\n[[stream]]\nname = 'app'\nsql = \"\"\"\n{sql}\"\"\"\n");
        let keys = format!(
            "instances = {instances}
            static = {is_static}
            leaves_group = <true|false>
            global_tables = {:?}
            <processing_per_record = '1ms'|processing_per_record = '30ms'|||>
            config.processing.guarantee = '{guarantee}'
            config.replication.factor = {replicas}
            config.commit.interval.ms = 1000
            config.max.poll.interval.ms = 20000
            config.request.timeout.ms = 3000
            config.statestore.cache.max.bytes = <0|500|10485760>
            config.num.stream.threads = <1|1|2>",
            script.global_tables
        );
        self.add(&keys, rng);
        // A slow record is one of a `[[producer]]`.
        if !self.has.transform {
            self.add("<slow_record = { at = '3s', takes = '25s', once = true }|||||>", rng);
        }
        if script.has_pull_queries && rng.one_in(2) {
            self.add("pull_queries = { rate = '2/s', standby_reads = <true|false> }", rng);
        }
        if rng.one_in(2) && self.has.enables(broker::metadata::STREAMS_VERSION) {
            self.assign_by_broker("streams", rng);
        } else {
            self.add(&format!("config.num.standby.replicas = <0|1> \n {CLASSIC_SESSION}"), rng);
            self.client_kinds.push("classic");
        }
        if self.has.deployment && rng.one_in(2) {
            self.add(STREAM_TIMEOUTS, rng);
        }
        if self.is_compacted {
            self.causes.insert(CauseKind::Compaction);
        }
        if script.may_differ {
            self.causes.insert(CauseKind::QuerySemantics);
        }
        self.groups.push("app");
        self.name_clients("app", instances);
    }
}
