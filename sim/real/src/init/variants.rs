//! The five failure variants that `init` generates for any cluster. Source: ours; they are the most common
//! ways in which the recipe scenarios lose data. A cluster with ZooKeeper also gets its migration to KRaft, and
//! a SQL script the crash of an instance.

use broker::config::BrokerConfig;
use plan::MetadataQuorum;

use super::ClusterDescription;
use super::write::sanitize;
use crate::remote::in_scenario_order;

/// A variant of the scenario that `init` generates, which adds one common failure such as a leader crash.
pub struct FaultVariant {
    /// The variant's name, as in `SCENARIO@VARIANT`.
    pub name: &'static str,
    /// The title shown to the user, such as "What if a whole rack loses power?".
    pub title: &'static str,
    /// The variant's faults, each as the contents of a TOML inline table.
    pub(super) faults: Vec<String>,
}

/// Returns the fault variants of the scenario that `init` generates for a real cluster. Their times are
/// derived from the cluster's timeouts.
pub fn fault_variants(description: &ClusterDescription) -> Vec<FaultVariant> {
    let seconds = |name: &str| {
        let default = || BrokerConfig::ROWS.iter().find(|row| row.name == name)?.default.parse().ok();
        description.highest(name).or_else(default).unwrap_or(0).div_ceil(1_000)
    };
    let quorum = if description.uses_zookeeper { MetadataQuorum::ZooKeeper } else { MetadataQuorum::KRaft };
    let down = seconds(quorum.session_config()) + 10;
    // The leader checks for lagging followers every half of `replica.lag.time.max.ms`.
    let shrink_time = seconds("replica.lag.time.max.ms") * 3 / 2 + 10;
    let topic = &description.topics[0];
    let leader = format!("leader({}/0)", topic.name);
    let crash = |at: usize, target: &str, mode: &str| {
        format!(r#"at = "{at}s", crash = {{ target = "{target}", mode = "{mode}" }}, for = "{down}s""#)
    };
    let isolate_then_crash = |time: usize, mode| {
        let isolation = format!(
            r#"at = "10s", partition = {{ isolate = "{leader}", from = "brokers", links = "replication" }}, for = "{}s""#,
            time + 1
        );
        let mut faults = Vec::new();
        if topic.replication_factor > Some(1) {
            faults.push(isolation);
        }
        faults.push(crash(10 + time, &leader, mode));
        faults
    };
    let first = topic.assignment.first().and_then(|replicas| description.brokers.get(replicas.first()?));
    let (title, power_target) =
        match first.or(description.brokers.values().next()).and_then(|broker| broker.rack.as_ref()) {
            Some(rack) => ("What if a whole rack loses power?", format!("rack({})", sanitize(rack))),
            None => ("What if all brokers lose power at once?", "brokers".to_owned()),
        };
    let migration = if description.uses_zookeeper {
        let fault = r#"at = "10s", migrate = "finalized""#.to_owned();
        Some(("migration", "Does the migration to KRaft affect clients?", vec![fault]))
    } else {
        None
    };
    let instance = description.application.as_ref().map(|application| {
        let fault = crash(40, &format!("client({}-0)", application.name), "process");
        ("instance-crash", "Are the results of the queries correct after an instance crashes?", vec![fault])
    });
    [
        (
            "leader-crash",
            "How long are partitions unavailable when a leader crashes?",
            vec![crash(10, &leader, "process")],
        ),
        ("rolling-restart", "Does a rolling restart affect clients?", rolling_restart(description)),
        (
            "slow-followers",
            "What if a leader crashes while its followers are behind?",
            isolate_then_crash(3, "process"),
        ),
        (
            "last-disk",
            "What if the ISR shrinks to the leader, which then loses its disk?",
            isolate_then_crash(shrink_time, "wipe"),
        ),
        ("power-loss", title, vec![crash(10, &power_target, "power")]),
    ]
    .into_iter()
    .chain(migration)
    .chain(instance)
    .map(|(name, title, faults)| FaultVariant { name, title, faults })
    .chain(description.failover_variants())
    .collect()
}

/// Returns the faults of a rolling restart, in which a broker with ephemeral storage loses its disk.
fn rolling_restart(description: &ClusterDescription) -> Vec<String> {
    if !description.brokers.values().any(|broker| broker.is_ephemeral) {
        return vec![r#"at = "10s", rolling_restart = { target = "brokers" }"#.to_owned()];
    }
    let mut faults = Vec::new();
    let mut trigger = r#"at = "10s""#.to_owned();
    for (n, id) in
        in_scenario_order(description.brokers.keys().copied(), &description.voters).iter().enumerate()
    {
        let broker = format!("broker({n})");
        faults.push(format!(r#"id = "stop-{n}", {trigger}, shutdown = "{broker}""#));
        trigger = format!(r#"after = "stop-{n}", when = "state({broker}) == down""#);
        if description.brokers[id].is_ephemeral {
            faults.push(format!(
                r#"id = "wipe-{n}", {trigger}, crash = {{ target = "{broker}", mode = "wipe" }}"#
            ));
            trigger = format!(r#"after = "wipe-{n}""#);
        }
        faults.push(format!(r#"id = "start-{n}", {trigger}, restart = "{broker}""#));
        trigger = format!(r#"after = "start-{n}", when = "state({broker}) == running && all_isr_full""#);
    }
    faults
}
