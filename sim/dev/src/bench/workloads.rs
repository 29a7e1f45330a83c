//! The benchmark scenarios. They are TOML text so that they can also be copied to a file and run.

use scenarios::Parsed;

use super::BenchError;
use kafkasim::explore::SearchSpace;
use kafkasim::language::LANGUAGE;
use kafkasim::plan::Plan;
use kafkasim::seed::Seed;

/// A built-in benchmark scenario.
pub struct BenchScenario {
    /// The file name under which the scenario is parsed.
    pub name: &'static str,
    text: &'static str,
    /// Overrides applied to the text: paths and values as `--set` takes them.
    set: &'static [(&'static str, &'static str)],
    /// Whether producers send as fast as their limit on in-flight requests allows.
    is_full_speed: bool,
}

impl BenchScenario {
    fn internal(&self, why: String) -> BenchError {
        BenchError::BenchScenario { name: self.name, why }
    }

    fn parsed(&self) -> Result<Parsed, BenchError> {
        let set = self.set.iter().map(|(path, value)| ((*path).to_owned(), (*value).to_owned())).collect();
        let overrides = scenarios::Overrides { variant: None, set };
        let parsed = LANGUAGE.parse_with(self.name, self.text, &overrides);
        parsed.map_err(|report| self.internal(report.to_string()))
    }

    /// Returns the search space of this scenario's cluster, without its faults.
    pub fn search_space(&self) -> Result<SearchSpace, BenchError> {
        SearchSpace::of(&self.parsed()?).map_err(|error| self.internal(error.to_string()))
    }

    /// Returns this scenario's plan for a seed.
    pub fn plan(&self, seed: u64) -> Result<Plan, BenchError> {
        let mut plan =
            Plan::build(&self.parsed()?, Seed(seed)).map_err(|error| self.internal(error.to_string()))?;
        if self.is_full_speed {
            for producer in &mut plan.producers {
                producer.interval_us = 0;
            }
        }
        Ok(plan)
    }
}

/// The shipped quickstart.
pub const QUICKSTART: BenchScenario = BenchScenario {
    name: "quickstart.toml",
    is_full_speed: false,
    set: &[],
    text: include_str!("../../../../scenarios/quickstart.toml"),
};

/// The quickstart, mirrored to a second cluster of the same size.
pub const QUICKSTART_MIRRORED: BenchScenario = BenchScenario {
    set: &[("cluster", "[{ name = 'a' }, { name = 'b' }]"), ("mirror", "[{ from = 'a', to = 'b' }]")],
    ..QUICKSTART
};

/// The quickstart in ZooKeeper mode.
pub const QUICKSTART_ZOOKEEPER: BenchScenario =
    BenchScenario { set: &[("cluster.coordination", "zookeeper")], ..QUICKSTART };

/// A scenario with one record per Produce request and three leader crashes.
pub const REQUESTS: BenchScenario = BenchScenario {
    name: "requests.toml",
    is_full_speed: true,
    set: &[],
    text: r#"
format = 1
name   = "bench/requests"

[cluster]
machine = "instant"
brokers     = 3
controllers = 3
mode        = "isolated"

[broker.config]
broker.session.timeout.ms    = 2000
broker.heartbeat.interval.ms = 500

[[topic]]
name               = "orders"
partitions         = 3
replication_factor = 3
config             = { min.insync.replicas = 2 }

[[producer]]
topic       = "orders"
count       = 3
value_bytes = 100
config      = { acks = "all", enable.idempotence = true, linger.ms = 0, batch.size = 0 }

[[consumer]]
topic  = "orders"
config = { auto.offset.reset = "earliest" }

[[phase]]
name = "run"
for  = "30s"

[[fault]]
id    = "chase-leader"
every = "8s"
count = 3
crash = "leader(orders/0)"
for   = "4s"
"#,
};

/// The `REQUESTS` scenario with about a hundred records of 100 bytes per request. The batch size allows for
/// the record format's overhead.
pub const RECORDS: BenchScenario = BenchScenario {
    name: "records.toml",
    set: &[("producer.p.config.linger.ms", "5"), ("producer.p.config.batch.size", "11000")],
    ..REQUESTS
};

/// Builds a scenario with a topic of JSON orders and the given application that reads it.
macro_rules! orders {
    ($application:literal) => {
        concat!(
            r#"
format = 1
name   = "bench/orders"

[broker.config]
offsets.topic.num.partitions         = 1
transaction.state.log.num.partitions = 1
group.initial.rebalance.delay.ms     = 0

[[topic]]
name               = "orders"
partitions         = 3
replication_factor = 3
config             = { min.insync.replicas = 2 }

[[topic]]
name               = "out"
partitions         = 3
replication_factor = 3
config             = { min.insync.replicas = 2 }

[[producer]]
topic   = "orders"
rate    = "10000/s"
records = 100000
keys    = { dist = "uniform", n = 100 }
values  = { amount = { uniform = [1, 100] } }

[[phase]]
name = "run"
for  = "12s"
"#,
            $application
        )
    };
}

/// A scenario that copies the orders topic exactly once.
pub const COPY: BenchScenario = BenchScenario {
    name: "copy.toml",
    is_full_speed: false,
    set: &[],
    text: orders!(
        r#"
[[transform]]
from   = "orders"
to     = "out"
config = { auto.offset.reset = "earliest" }
"#
    ),
};

/// A scenario that sums the orders topic by key exactly once.
pub const AGGREGATION: BenchScenario = BenchScenario {
    name: "aggregation.toml",
    text: orders!(
        r#"
[[stream]]
name   = "sums"
config = { processing.guarantee = "exactly_once_v2", replication.factor = 3 }
sql    = """
CREATE STREAM orders (shop VARCHAR KEY, amount BIGINT);
CREATE TABLE out AS SELECT shop, SUM(amount) AS total, COUNT(*) AS n FROM orders GROUP BY shop;
"""
"#
    ),
    ..COPY
};

/// A scenario in which a consumer group of three members reads the orders topic.
pub const CONSUMER_GROUP: BenchScenario = BenchScenario {
    name: "consumer-group.toml",
    text: orders!(
        r#"
[[group]]
id      = "workers"
members = 3
topics  = ["orders"]
config  = { group.protocol = "consumer", auto.offset.reset = "earliest" }
"#
    ),
    ..COPY
};

/// The same with a share group. Its second heartbeat brings the assignment, so a short interval lets it start as early.
pub const SHARE_GROUP: BenchScenario = BenchScenario {
    name: "share-group.toml",
    set: &[
        ("broker.config.share.coordinator.state.topic.num.partitions", "1"),
        ("broker.config.group.share.heartbeat.interval.ms", "500"),
    ],
    text: orders!(
        r#"
[[share_group]]
id      = "workers"
members = 3
topics  = ["orders"]
config  = { share.auto.offset.reset = "earliest" }
"#
    ),
    ..COPY
};

/// A scenario with a hundred Produce requests and one leader crash.
pub const FAILOVER: BenchScenario = BenchScenario {
    name: "failover.toml",
    is_full_speed: false,
    set: &[],
    text: r#"
format = 1
name   = "bench/failover"

[cluster]
machine = "instant"
brokers     = 3
controllers = 3
mode        = "isolated"

[[topic]]
name               = "orders"
partitions         = 1
replication_factor = 3
config             = { min.insync.replicas = 2 }

[[producer]]
topic       = "orders"
rate        = "10/s"
records     = 100
value_bytes = 100
config      = { acks = "all", enable.idempotence = true, linger.ms = 0, batch.size = 0 }

[[consumer]]
topic  = "orders"
config = { auto.offset.reset = "earliest" }

[[phase]]
name = "run"
for  = "20s"

[[fault]]
id    = "kill-leader"
at    = "6s"
crash = "leader(orders/0)"
for   = "12s"
"#,
};

/// A scenario with 100 brokers and 10,000 partitions in which one broker crashes and restarts.
pub const LARGE_CLUSTER: BenchScenario = BenchScenario {
    name: "cluster-100x10000.toml",
    is_full_speed: false,
    set: &[],
    text: r#"
format     = 1
name       = "bench/cluster-100x10000"
time_limit = "2m"

[cluster]
machine = "instant"
brokers     = 100
controllers = 3
mode        = "isolated"

[[topic]]
name               = "orders"
partitions         = 10000
replication_factor = 3
config             = { min.insync.replicas = 2 }

[[phase]]
name = "run"
for  = "20s"

[[fault]]
id    = "lose-a-broker"
at    = "6s"
crash = "broker(7)"

[[phase]]
name   = "settle"
heal   = "all"
until  = "all_isr_full"
within = "1m"
"#,
};

/// The large-cluster scenario with 10 brokers and 1,000 partitions.
pub const SMALL_CLUSTER: BenchScenario = BenchScenario {
    name: "cluster-10x1000.toml",
    set: &[("cluster.brokers", "10"), ("topic.orders.partitions", "1000")],
    ..LARGE_CLUSTER
};

/// A scenario with a consumer group of 100 members (KIP-848), a tenth of which crash.
pub const GROUP: BenchScenario = BenchScenario {
    name: "group-100x1000.toml",
    is_full_speed: false,
    set: &[],
    text: r#"
format     = 1
name       = "bench/group-100x1000"
time_limit = "3m"

[cluster]
machine = "instant"
brokers = 3

[broker.config]
offsets.topic.num.partitions      = 1
group.consumer.session.timeout.ms = 15000

[[topic]]
name               = "orders"
partitions         = 1000
replication_factor = 1

[[group]]
id      = "readers"
members = 100
topics  = ["orders"]
config  = { group.protocol = "consumer", auto.offset.reset = "earliest", fetch.max.wait.ms = 60000, request.timeout.ms = 90000 }

[[fault]]
id    = "lose-a-tenth"
at    = "30s"
crash = "random(10, members(readers))"

[[phase]]
name = "run"
for  = "60s"
"#,
};

/// The consumer group scenario with 1,000 members and 10,000 partitions.
pub const LARGE_GROUP: BenchScenario = BenchScenario {
    name: "group-1000x10000.toml",
    set: &[
        ("topic.orders.partitions", "10000"),
        ("group.readers.members", "1000"),
        ("fault.lose-a-tenth.crash", "\"random(100, members(readers))\""),
    ],
    ..GROUP
};

/// All benchmark scenarios.
pub const BENCH_SCENARIOS: [BenchScenario; 7] =
    [REQUESTS, RECORDS, FAILOVER, LARGE_CLUSTER, SMALL_CLUSTER, GROUP, LARGE_GROUP];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_benchmark_scenario_is_valid() {
        for scenario in BENCH_SCENARIOS {
            let plan = scenario.plan(1).unwrap();
            let is_full_speed = plan.producers.first().is_some_and(|producer| producer.interval_us == 0);
            assert_eq!(is_full_speed, scenario.is_full_speed, "{}", scenario.name);
        }
    }
}
