//! Every fault type with every kind of target: the fault acts on its target, or the run is refused or inconclusive.

use broker::time::Instant;
use plan::Plan;
use plan::seed::Seed;
use plan::trace::{EventData, TraceEvent, WorldEvent};
use reports::model::Verdict;
use run::{RunOptions, RunOutcome, RunSetup, Until, simulate};
use scenarios::model::FaultType;
use simulator::language::LANGUAGE;

/// When the fault fires, and until when its effect is looked for.
const FROM: Instant = Instant(3_000_000);
const UNTIL: Instant = Instant(7_000_000);

const CLUSTER: &str = r#"
    format = 1
    name = "targets"
    allow = ["crash_shorter_than_session"]
    skip_steady_state = false
    cluster = { machine = "instant", brokers = 2, controllers = 1, mode = "isolated" }
    topic = [{ name = "t", assignment = [[0, 1]] }, { name = "out", assignment = [[0, 1]] }]
    phase = [{ name = "run", for = "8s" }]
    [broker.config]
    offsets.topic.num.partitions = 1
    offsets.topic.replication.factor = 1
    transaction.state.log.num.partitions = 1
    transaction.state.log.replication.factor = 1
    transaction.state.log.min.isr = 1
    group.initial.rebalance.delay.ms = 0
    [[producer]]
    topic = "t"
    rate = "4/s"
    keys = { dist = "uniform", n = 2 }
    values.a = [1, 2]
"#;
const ZOOKEEPER: (&str, &str) = ("mode = \"isolated\"", "coordination = \"zookeeper\"");
const STREAM: &str = r#"stream = [{ name = "s", config = { replication.factor = 1, commit.interval.ms = 500 }, sql = """
    CREATE STREAM t (id STRING KEY, a INT) WITH (kafka_topic = 't', value_format = 'json');
    CREATE STREAM b AS SELECT id, a FROM t;""" }]"#;

/// A kind of target: its expression, the host that it stands for, and the table that adds that host.
struct Target {
    expression: &'static str,
    host: &'static str,
    table: &'static str,
    is_zookeeper_mode: bool,
}

const fn target(expression: &'static str, host: &'static str, table: &'static str) -> Target {
    Target { expression, host, table, is_zookeeper_mode: false }
}

const TARGETS: [Target; 12] = [
    target("broker(0)", "broker-0", ""),
    target("active_controller", "controller-0", ""),
    Target { is_zookeeper_mode: true, ..target("broker(0)", "broker-0", "") },
    Target { is_zookeeper_mode: true, ..target("zookeeper(0)", "zookeeper-0", "") },
    target("client(p-0)", "p-0", ""),
    target("random(clients)", "p-0", ""),
    target("client(c-0)", "c-0", r#"consumer = [{ topic = "t" }]"#),
    target("members(g)", "g-0", r#"group = [{ id = "g", members = 1, topics = ["t"] }]"#),
    target(
        "members(g)",
        "g-0",
        r#"group = [{ id = "g", members = 1, topics = ["t"], client = "librdkafka" }]"#,
    ),
    target("client(x-0)", "x-0", r#"transform = [{ name = "x", members = 1, from = "t", to = "out" }]"#),
    target("client(s-0)", "s-0", STREAM),
    target(
        "members(w)",
        "w-0",
        r#"share_group = [{ id = "w", members = 1, topics = ["t"] }]
           [broker.config.share.coordinator.state.topic]
           replication.factor = 1
           min.isr = 1
           num.partitions = 1"#,
    ),
];

/// What shows that a fault has acted.
#[derive(Clone, Copy)]
enum Effect {
    Stops,
    StopsAndStarts,
    Pauses,
    /// The events of the target differ from those of a run in which the fault does nothing.
    BehavesDifferently,
    /// Any host's events differ, because another one carries the action out or notices it.
    ChangesTheRun,
}

/// Returns the faults that try a fault type on the target `T`, the last of which has that type. Returns `None` if the
/// type has no host as its target.
fn faults(kind: FaultType) -> Option<(&'static [&'static str], Effect)> {
    use Effect::*;
    use FaultType::*;
    Some(match kind {
        Crash => (&[r#"crash = "T""#], Stops),
        Restart => (&[r#"crash = "T""#, r#"restart = "T""#], StopsAndStarts),
        Shutdown => (&[r#"shutdown = "T""#], Stops),
        RollingRestart => (&[r#"rolling_restart = { target = "T", down = "100ms" }"#], StopsAndStarts),
        Pause => (&[r#"pause = "T""#], Pauses),
        Partition => (&[r#"partition.isolate = "T""#], BehavesDifferently),
        Link => (&[r#"link = { target = "T", delay = "100ms" }"#], BehavesDifferently),
        Reset => (&[r#"reset = "T""#], BehavesDifferently),
        HalfOpen => (&[r#"half_open = "T""#], BehavesDifferently),
        Hold => (&[r#"hold = { message = "Fetch request", from = "T" }"#], BehavesDifferently),
        Drop => (&[r#"drop = { message = "Fetch response", to = "T" }"#], BehavesDifferently),
        Error => (
            &[r#"error = { request = "Fetch", code = "NOT_LEADER_OR_FOLLOWER", from = "T" }"#],
            BehavesDifferently,
        ),
        MetadataLag => (&[r#"metadata_lag = "T""#], BehavesDifferently),
        Fence => (&[r#"fence = "T""#], ChangesTheRun),
        ExpireSession => (&[r#"expire_session = "T""#], BehavesDifferently),
        BackupZookeeper | RestoreZookeeper => {
            (&[r#"backup_zookeeper = "T""#, r#"restore_zookeeper = "T""#], StopsAndStarts)
        }
        Disk => (&[r#"disk = { target = "T", mode = "slow" }"#], BehavesDifferently),
        Clock => (&[r#"clock = { target = "T", jump = "1h" }"#], BehavesDifferently),
        ObjectStore => (&[r#"object_store = "T""#], BehavesDifferently),
        MoveLeader => (&[r#"move_leader = { partition = "t/0", to = "T" }"#], ChangesTheRun),
        Reassign => (&[r#"reassign = { partition = "t/0", replicas = "T" }"#], ChangesTheRun),
        Admin => (&[r#"admin.unregister = "T""#], ChangesTheRun),
        Expire | Migrate | Znode | Heal | Elect | Alter | LoseSite | PartitionSites | Failover => {
            return None;
        }
    })
}

/// Returns the plan with these faults, or `None` if the scenario is refused.
fn plan(target: &Target, faults: &[&str]) -> Option<Plan> {
    let (keys, tables) = CLUSTER.split_once("[broker.config]").unwrap();
    let (more_keys, more_tables) =
        target.table.split_at(target.table.find("[broker.").unwrap_or(target.table.len()));
    let mut text = format!("{keys}{more_keys}\n[broker.config]{tables}{more_tables}\n");
    if target.is_zookeeper_mode {
        text = text.replace(ZOOKEEPER.0, ZOOKEEPER.1);
    }
    for (n, fault) in faults.iter().enumerate() {
        let fault = fault.replace("\"T\"", &format!("\"{}\"", target.expression));
        text += &format!("[[fault]]\nat = \"{}us\"\n{fault}\n", FROM.0 + 500_000 * n as u64);
    }
    let parsed = LANGUAGE.parse("targets.toml", &text);
    let parsed =
        if faults.is_empty() { parsed.unwrap_or_else(|report| panic!("{report}")) } else { parsed.ok()? };
    Plan::build(&parsed, Seed(1)).ok()
}

fn run(plan: &Plan, inert_faults: bool) -> RunOutcome {
    let until = Some(Until::Time(UNTIL));
    let options = RunOptions { trace_until: Some(u64::MAX), until, inert_faults, ..RunOptions::default() };
    simulate(plan, &RunSetup::kafka(), options)
}

/// Returns the events of one host or of all from the time of the fault on, without their numbers.
fn events<'a>(outcome: &'a RunOutcome, host: Option<&str>) -> Vec<(Instant, &'a EventData)> {
    let is_selected = |event: &&TraceEvent| {
        let name = event.host.map(|id| outcome.plan.host_name(id));
        name.is_some() && (host.is_none() || name == host) && (FROM..UNTIL).contains(&event.at)
    };
    outcome.trace.iter().flatten().filter(is_selected).map(|event| (event.at, &event.data)).collect()
}

fn has_effect(effect: Effect, host: &str, outcome: &RunOutcome) -> bool {
    let own = events(outcome, Some(host));
    let has = |matches: fn(&WorldEvent) -> bool| {
        own.iter().any(|(_, data)| matches!(data, EventData::World(event) if matches(event)))
    };
    let stops = has(|event| matches!(event, WorldEvent::Stopped { .. }));
    match effect {
        Effect::Stops => stops,
        Effect::StopsAndStarts => stops && has(|event| matches!(event, WorldEvent::Started { .. })),
        Effect::Pauses => has(|event| matches!(event, WorldEvent::Paused)),
        Effect::BehavesDifferently => own != events(&run(&outcome.plan, true), Some(host)),
        Effect::ChangesTheRun => events(outcome, None) != events(&run(&outcome.plan, true), None),
    }
}

#[test]
fn every_fault_type_acts_on_every_kind_of_target_or_is_refused() {
    let mut silent = Vec::new();
    for target in &TARGETS {
        assert!(plan(target, &[]).is_some(), "the scenario of {} is valid", target.host);
    }
    for kind in FaultType::ALL {
        let Some((faults, effect)) = faults(*kind) else { continue };
        let mut accepted = 0;
        for target in &TARGETS {
            let Some(plan) = plan(target, faults) else { continue };
            accepted += 1;
            let outcome = run(&plan, false);
            if !outcome.unfired.is_empty() || has_effect(effect, target.host, &outcome) {
                continue;
            }
            // Only the end of a run shows that a fault has caught no message.
            if simulate(&plan, &RunSetup::kafka(), RunOptions::default()).conclusion.verdict
                != Verdict::Inconclusive
            {
                silent.push(format!("{kind} of {} ({})", target.host, target.expression));
            }
        }
        assert!(accepted > 0 || *kind == FaultType::ObjectStore, "no scenario with {kind} is valid");
    }
    assert_eq!(silent, [""; 0], "expected each fault to act or to be refused");
}
