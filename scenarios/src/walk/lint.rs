//! Lints: warnings for valid scenario files that probably do not say what was meant. Each one comes from a
//! real mistake.

use super::chaos::{allows_none_down, may_lose_power};
use super::names::value_of;
use super::{Walk, fault::longest};
use crate::catalogue::{ConfigRole, Section};
use crate::diagnostic::Diagnostic;
use crate::model::{
    Compare, Condition, Consumer, Coordination, CrashMode, DiskFault, DiskMode, ExpectedVerdict, Fault,
    FaultAction, Links, Measure, Micros, Mode, Operation, RollingMode, Scenario, Span, Target, Topic,
    Trigger,
};
use crate::syntax::tree::{Node, Table};

/// Runs all lints and reports their findings.
pub(super) fn check(walk: &mut Walk<'_>, scenario: &Scenario, root: &Table) {
    for fault in &scenario.faults {
        crash_shorter_than_session(walk, scenario, fault);
        when_before_lag(walk, scenario, fault);
        partition_shorter_than_lag(walk, scenario, fault);
        fault_after_time_limit(walk, scenario, fault);
        recreated_by_clients(walk, scenario, fault);
        unknown_log_dir(walk, scenario, fault);
    }
    for topic in &scenario.topics {
        min_isr(walk, scenario, topic);
    }
    config_without_reader(walk, scenario, root);
    min_isr_in_brokers_files(walk, scenario, root);
    elr_lowers_min_isr(walk, scenario);
    super::startup::check(walk, scenario, root);
    flush_without_scheduler(walk, scenario);
    internal_topic_rf_above_brokers(walk, scenario, root);
    control_differs_by_more_than_fix(walk, scenario);
    // Another cluster may reach a goal.
    if walk.sites.clusters.len() < 2 {
        reach_unreachable(walk, scenario, root);
    }
}

/// The lints that a file may suppress with `allow`, by code without the `scn::` prefix.
pub const LINTS: &[&str] = &[
    "acks_all_min_isr_1",
    "config_without_reader",
    "control_differs_by_more_than_fix",
    "crash_shorter_than_session",
    "elr_lowers_min_isr",
    "fault_after_time_limit",
    "flush_without_scheduler",
    "heartbeat_above_session",
    "ignored_by_release",
    "internal_topic_rf_above_brokers",
    "min_isr_above_rf",
    "min_isr_in_brokers_files",
    "partition_shorter_than_lag",
    "reach_unreachable",
    "read_only_config",
    "recreated_by_clients",
    "refused_by_brokers",
    "when_before_lag",
];

/// Removes the warnings that the file suppresses with `allow`.
pub(super) fn allow(walk: &mut Walk<'_>, node: Option<&Node>) {
    let Some(items) = node.and_then(|node| walk.list(node, "`allow` must be a list of warning names")) else {
        return;
    };
    for item in items {
        let Some(name) = walk.text(item) else { continue };
        if LINTS.contains(&name.as_str()) {
            walk.findings.retain(|finding| finding.code.strip_prefix("scn::") != Some(&name));
        } else {
            walk.unknown_word("scn::unknown_lint", "warning", &name, LINTS, item.span);
        }
    }
}

impl Walk<'_> {
    /// Returns the value that the scenario sets for a config: in its controller configs if only controllers use
    /// the config, otherwise in its broker configs. If nodes may run in combined mode (broker and controller in
    /// one process), each of the two sets of configs is the fallback for the other.
    fn node_config<'s>(&self, scenario: &'s Scenario, name: &str) -> Option<&'s str> {
        let (own, other) = match self.language.configs.role(name) {
            ConfigRole::Controllers => (&scenario.controller_config, &scenario.broker_config),
            ConfigRole::Brokers | ConfigRole::Both => (&scenario.broker_config, &scenario.controller_config),
        };
        own.get(name)
            .or_else(|| if may_be_combined(scenario) { other.get(name) } else { None })
            .map(String::as_str)
    }

    /// Returns a millisecond config's value on the nodes that use it, or else its default.
    pub(super) fn node_ms(&self, scenario: &Scenario, name: &str) -> Micros {
        let text = self.node_config(scenario, name).or(self.language.configs.default(Section::Broker, name));
        Micros(text.and_then(|text| text.parse::<u64>().ok()).unwrap_or(0).saturating_mul(1_000))
    }
}

/// Returns whether a broker may also be a controller, as every broker may in ZooKeeper mode.
fn may_be_combined(scenario: &Scenario) -> bool {
    scenario.cluster.coordination == Coordination::Zookeeper
        || scenario.cluster.mode.literals().iter().any(|mode| **mode != Mode::Isolated)
}

fn crash_shorter_than_session(walk: &mut Walk<'_>, scenario: &Scenario, fault: &Fault) {
    let name = if scenario.has_migration() {
        // Which of the two timeouts applies depends on the phase of the migration.
        return;
    } else {
        match scenario.cluster.coordination {
            Coordination::Kraft => "broker.session.timeout.ms",
            Coordination::Zookeeper => "zookeeper.session.timeout.ms",
        }
    };
    let session = walk.node_ms(scenario, name);
    let is_crash =
        matches!(&fault.action, FaultAction::Crash { target, .. } if !has_no_broker_session(target));
    if is_crash && fault.duration.is_some() && longest(&fault.duration) < session {
        let message = format!("this crash is shorter than {name} ({session})");
        let finding =
            Diagnostic::warning("scn::crash_shorter_than_session", message).at(fault.action_span, "");
        walk.report(
            finding.help("the controller may not detect the crash, so a leader failover is not guaranteed"),
        );
    }
}

/// Returns whether a target has no broker session to expire. The quorum detects a failed controller itself,
/// and controllers do not track clients.
fn has_no_broker_session(target: &Target) -> bool {
    match target {
        Target::Controller(_) | Target::Controllers | Target::ActiveController => true,
        Target::Zookeeper(_) | Target::Zookeepers | Target::ZookeeperLeader => true,
        Target::Client(_) | Target::Clients | Target::Members(_) => true,
        Target::Random { of, .. } => has_no_broker_session(of),
        Target::Union(a, b) => has_no_broker_session(a) && has_no_broker_session(b),
        Target::Minus(a, _) => has_no_broker_session(a),
        _ => false,
    }
}

fn when_before_lag(walk: &mut Walk<'_>, scenario: &Scenario, fault: &Fault) {
    let (Trigger::When { condition, within: Some(within), .. }
    | Trigger::After { condition: Some(condition), within: Some(within), .. }) = &fault.trigger
    else {
        return;
    };
    let lag = walk.node_ms(scenario, "replica.lag.time.max.ms");
    let shrink = Micros(lag.0.saturating_add(lag.0 / 2));
    if waits_for_shrink(scenario, condition) && *within < shrink {
        let message = format!("an ISR shrink takes up to 1.5 x replica.lag.time.max.ms ({shrink})");
        let finding = Diagnostic::warning("scn::when_before_lag", message).at(fault.trigger_span, "");
        walk.report(finding.help("increase `within`, or lower replica.lag.time.max.ms"));
    }
}

/// Returns whether the condition waits for an ISR that is smaller than the replica set.
fn waits_for_shrink(scenario: &Scenario, condition: &Condition) -> bool {
    use crate::model::Operand;
    match condition {
        Condition::And(parts) => parts.iter().any(|part| waits_for_shrink(scenario, part)),
        Condition::Compare { left: Operand::Measure(measure), op, right } => {
            let (Measure::Isr(partition) | Measure::IsrSize(partition)) = measure else { return false };
            let replicas = scenario
                .topic(&partition.topic)
                .and_then(|topic| topic.replication_factor.min())
                .unwrap_or(0);
            let replicas = i64::from(replicas);
            match (op, right) {
                (Compare::Equal, Operand::Set(ids)) => i64::try_from(ids.len()).is_ok_and(|n| n < replicas),
                (Compare::Equal | Compare::LessOrEqual, Operand::Int(n)) => *n < replicas,
                (Compare::Less, Operand::Int(n)) => *n <= replicas,
                _ => false,
            }
        }
        _ => false,
    }
}

fn partition_shorter_than_lag(walk: &mut Walk<'_>, scenario: &Scenario, fault: &Fault) {
    let FaultAction::Partition { links: Links::Replication, .. } = &fault.action else { return };
    let lag = walk.node_ms(scenario, "replica.lag.time.max.ms");
    if fault.duration.is_some() && longest(&fault.duration) < lag {
        let message = format!("this network partition is shorter than replica.lag.time.max.ms ({lag})");
        let finding =
            Diagnostic::warning("scn::partition_shorter_than_lag", message).at(fault.action_span, "");
        walk.report(finding.help("it is too short to remove a follower from the ISR"));
    }
}

fn fault_after_time_limit(walk: &mut Walk<'_>, scenario: &Scenario, fault: &Fault) {
    if let Trigger::At { at } = &fault.trigger
        && at.min().is_some_and(|at| at >= scenario.time_limit)
    {
        let message = format!("this fault fires after the time limit ({})", scenario.time_limit);
        walk.report(Diagnostic::warning("scn::fault_after_time_limit", message).at(fault.trigger_span, ""));
    }
}

/// Warns when a topic that a stream application writes is deleted. The producer of Kafka Streams would create
/// it again, but the simulated one does not.
fn recreated_by_clients(walk: &mut Walk<'_>, scenario: &Scenario, fault: &Fault) {
    const SETTING: &str = "auto.create.topics.enable";
    let FaultAction::Operate { operation: Operation::DeleteTopic { topic }, refused: None } = &fault.action
    else {
        return;
    };
    let has_producer = scenario.producers.iter().any(|producer| producer.topic == *topic);
    if scenario.stream_topics.contains_key(topic)
        && !has_producer
        && walk.node_config(scenario, SETTING) != Some("false")
    {
        let message = format!(
            "with {SETTING}=true, Kafka Streams would immediately re-create `{topic}` if it writes to it"
        );
        let finding = Diagnostic::warning("scn::recreated_by_clients", message).at(fault.action_span, "");
        walk.report(finding.help("the simulated stream application does not"));
    }
}

const MIN_ISR: &str = "min.insync.replicas";
const ELR: &str = "eligible.leader.replicas.version";

/// Returns whether `min.insync.replicas` in the brokers' static config is ignored. With eligible leader
/// replicas enabled, the cluster has its own value, initialised from the controller's config (KIP-966).
fn has_cluster_min_isr(walk: &Walk<'_>, scenario: &Scenario) -> bool {
    let may_be_isolated = scenario.cluster.mode.literals().iter().any(|mode| **mode == Mode::Isolated);
    may_be_isolated && walk.initial_level(scenario, ELR) > 0
}

/// Returns where the file sets a config for all brokers of a cluster.
pub(super) fn broker_config_span(walk: &Walk<'_>, root: &Table, name: &str) -> Option<Span> {
    let config = |table| value_of(value_of(root, table)?.as_table()?, "config");
    ["cluster", "broker"].into_iter().find_map(|table| walk.config_span(config(table), name))
}

fn min_isr_in_brokers_files(walk: &mut Walk<'_>, scenario: &Scenario, root: &Table) {
    let place = broker_config_span(walk, root, MIN_ISR);
    let Some(span) = place else { return };
    if !has_cluster_min_isr(walk, scenario) {
        return;
    }
    let message =
        "with isolated controllers, `min.insync.replicas` in the brokers' static config has no effect";
    let finding = Diagnostic::warning("scn::min_isr_in_brokers_files", message).at(span, "");
    walk.report(finding.help("set it on the topic, or for the whole cluster in [controller.config]"));
}

/// Warns if enabling eligible leader replicas replaces the brokers' `min.insync.replicas` with the lower value of
/// dedicated controllers (KIP-966).
fn elr_lowers_min_isr(walk: &mut Walk<'_>, scenario: &Scenario) {
    let min_isr = |config: &crate::model::ConfigMap| {
        config.get(MIN_ISR).and_then(|value| value.parse().ok()).unwrap_or(1)
    };
    let of_brokers: u32 = min_isr(&scenario.broker_config);
    let of_controllers: u32 = min_isr(&scenario.controller_config);
    let may_be_isolated = scenario.cluster.mode.literals().iter().any(|mode| **mode == Mode::Isolated);
    let fault = scenario.faults.iter().find(|fault| {
        matches!(&fault.action, FaultAction::Operate { operation, refused: None } if operation.may_enable(ELR))
    });
    if let Some(fault) = fault
        && may_be_isolated
        && of_controllers < of_brokers
        && walk.initial_level(scenario, ELR) == 0
    {
        let message = format!(
            "enabling ELR lowers {MIN_ISR} from the brokers' {of_brokers} to the controllers' {of_controllers}"
        );
        let finding = Diagnostic::warning("scn::elr_lowers_min_isr", message).at(fault.action_span, "");
        walk.report(finding.help("set it in [controller.config] too, or on each topic"));
    }
}

/// Warns about a flush interval that no scheduler checks. Source: `LogManager.flushDirtyLogs`.
fn flush_without_scheduler(walk: &mut Walk<'_>, scenario: &Scenario) {
    const SCHEDULER: &str = "log.flush.scheduler.interval.ms";
    let is_interval = |name: &str, value: &str| {
        matches!(name, "flush.ms" | "log.flush.interval.ms") && value.parse() != Ok(i64::MAX)
    };
    let interval = walk.configs.iter().find(|(_, name, value, _)| is_interval(name, value));
    if let Some((_, name, _, span)) = interval.filter(|_| !scenario.broker_config.contains_key(SCHEDULER)) {
        let message = format!("{name} syncs nothing, as in Kafka, because {SCHEDULER} is not set");
        let finding = Diagnostic::warning("scn::flush_without_scheduler", message).at(*span, "");
        walk.report(finding.help(format!("set {SCHEDULER} in [broker.config]; its default is never")));
    }
}

fn min_isr(walk: &mut Walk<'_>, scenario: &Scenario, topic: &Topic) {
    let of_brokers =
        if has_cluster_min_isr(walk, scenario) { None } else { scenario.broker_config.get(MIN_ISR) };
    let set = topic.config.get(MIN_ISR).or(scenario.controller_config.get(MIN_ISR)).or(of_brokers);
    let min_isr: u32 = set.and_then(|text| text.parse().ok()).unwrap_or(1);
    let span = walk.first_line(topic.span);
    let replicas = topic.replication_factor.max().unwrap_or(0);
    if min_isr > replicas {
        let message = format!(
            "topic `{}` has min.insync.replicas = {min_isr} but only {replicas} replicas",
            topic.name
        );
        let finding = Diagnostic::warning("scn::min_isr_above_rf", message).at(span, "");
        walk.report(finding.help("writes with acks=all are rejected as soon as any replica leaves the ISR"));
    }
    let acks_all = |config: &crate::model::ConfigMap| config.get("acks").is_none_or(|acks| acks == "all");
    let has_writer = scenario.producers.iter().any(|p| p.topic == topic.name && acks_all(&p.config));
    // An explicit value of 1 is a choice, but the default is often an oversight.
    if set.is_none() && replicas > 1 && has_writer {
        let message = format!("`{}` is written with acks=all and min.insync.replicas is 1", topic.name);
        let finding = Diagnostic::warning("scn::acks_all_min_isr_1", message).at(span, "");
        walk.report(finding.help(
            "the leader may acknowledge writes alone: set min.insync.replicas explicitly, even if to 1",
        ));
    }
}

fn internal_topic_rf_above_brokers(walk: &mut Walk<'_>, scenario: &Scenario, root: &Table) {
    let brokers = scenario.cluster.brokers.min().unwrap_or(0);
    for name in ["offsets.topic.replication.factor", "transaction.state.log.replication.factor"] {
        let replicas: u32 = scenario.broker_config.get(name).and_then(|text| text.parse().ok()).unwrap_or(0);
        let Some(node) = value_of(root, "broker") else { continue };
        if replicas > brokers {
            let message = format!("`{name}` is {replicas}, but there may be only {brokers} brokers");
            let span = walk.first_line(node.span);
            walk.report(Diagnostic::warning("scn::internal_topic_rf_above_brokers", message).at(span, ""));
        }
    }
}

/// Warns about configs set for a role that does not use them. If controllers may share a process with
/// brokers, both tables apply to both roles.
fn config_without_reader(walk: &mut Walk<'_>, scenario: &Scenario, root: &Table) {
    if may_be_combined(scenario) {
        return;
    }
    for (table, role, other, other_role) in [
        ("broker", "broker", "controller", ConfigRole::Controllers),
        ("cluster", "broker", "controller", ConfigRole::Controllers),
        ("controller", "controller", "broker", ConfigRole::Brokers),
    ] {
        let config = value_of(root, table).and_then(|node| node.as_table()?.get("config")?.node.as_table());
        let mut entries = Vec::new();
        if let Some(config) = config {
            walk.flatten(config, "", &mut entries);
        }
        for (name, span, _) in
            entries.into_iter().filter(|(name, _, _)| walk.language.configs.role(name) == other_role)
        {
            let message = format!("`{name}` has no effect on a {role}: only {other}s use it");
            let finding = Diagnostic::warning("scn::config_without_reader", message).at(span, "");
            walk.report(finding.help(format!("move it to [{other}.config]")));
        }
    }
}

fn control_differs_by_more_than_fix(walk: &mut Walk<'_>, scenario: &Scenario) {
    let expects_loss = matches!(scenario.expect.verdict, ExpectedVerdict::Violation | ExpectedVerdict::Harm);
    let passes = |expect: &crate::model::Expect| expect.verdict == ExpectedVerdict::Pass;
    let has_control = scenario.variants.iter().any(|variant| variant.expect.as_ref().is_some_and(passes));
    if !expects_loss || !has_control {
        return;
    }
    for fault in &scenario.faults {
        if let FaultAction::Crash { mode: CrashMode::Power | CrashMode::Wipe, .. }
        | FaultAction::RollingRestart { mode: RollingMode::Power | RollingMode::Wipe, .. } = fault.action
        {
            let message = "a power loss can lose acknowledged records on its own";
            let finding = Diagnostic::warning("scn::control_differs_by_more_than_fix", message)
                .at(fault.action_span, "");
            walk.report(
                finding.help("the control variant may fail for another reason: use mode = \"process\""),
            );
        }
    }
}

fn reach_unreachable(walk: &mut Walk<'_>, scenario: &Scenario, root: &Table) {
    let Some(expect) =
        value_of(root, "expect").and_then(|node| node.as_table()?.get("reach")?.node.as_table())
    else {
        return;
    };
    for (goal, wanted) in &scenario.expect.reach {
        let wants_some = wanted.iter().any(|comparison| !comparison.holds(0));
        if wants_some
            && !is_reachable(walk, scenario, goal)
            && let Some(entry) = expect.entries.iter().find(|entry| entry.key.as_str() == goal)
        {
            let message = format!("nothing in this scenario can reach the goal `{goal}`");
            walk.report(Diagnostic::warning("scn::reach_unreachable", message).at(entry.key_span, ""));
        }
    }
}

/// Checks that the log directory that a fault names exists on some broker.
fn unknown_log_dir(walk: &mut Walk<'_>, scenario: &Scenario, fault: &Fault) {
    let (dir, is_wipe) = match &fault.action {
        FaultAction::Disk(DiskFault { dir: Some(dir), mode, .. }) => (dir, *mode == DiskMode::Wipe),
        FaultAction::Operate { operation: Operation::MoveLog { dir, .. }, refused: None } => (dir, false),
        _ => return,
    };
    let configs = scenario.broker_overrides.iter().map(|some| &some.config).chain([&scenario.broker_config]);
    let lists = configs.filter_map(|config| config.get("log.dirs").or(config.get("log.dir")));
    let (message, help) =
        match lists.filter_map(|list| list.split(',').position(|path| path.trim() == dir)).min() {
            None => (
                format!("no broker has the log directory `{dir}`"),
                "list it in `log.dirs` of `[broker.config]`",
            ),
            Some(0) if is_wipe => (
                format!("`{dir}` holds the metadata log and cannot be wiped on its own"),
                "name another log directory, or leave `dir` out",
            ),
            Some(_) => return,
        };
    walk.report(Diagnostic::error("scn::bad_log_dir", message).at(fault.action_span, "").help(help));
}

fn is_reachable(walk: &Walk<'_>, scenario: &Scenario, goal: &str) -> bool {
    let scripted =
        |test: &dyn Fn(&FaultAction) -> bool| scenario.faults.iter().any(|fault| test(&fault.action));
    let chaos = &scenario.chaos;
    let may_crash = chaos.crash.is_some() && !allows_none_down(&scenario.swarm.max_down);
    let is_damage = |action: &FaultAction| matches!(action, FaultAction::Disk(disk) if disk.mode.is_damage());
    match goal {
        "acked_records" | "consumed_records" if !scenario.applications.is_empty() => true,
        "crashes" | "power_losses" | "wipes" if chaos.disk.is_some() || scripted(&is_damage) => true,
        "crashes" => {
            let crashes = |action: &FaultAction| match action {
                FaultAction::RollingRestart { mode, .. } => *mode != RollingMode::Shutdown,
                action => matches!(action, FaultAction::Crash { .. }),
            };
            may_crash || chaos.wipe.is_some() || scripted(&crashes)
        }
        "wipes" => {
            chaos.wipe.is_some()
                || scripted(&|action| {
                    matches!(
                        action,
                        FaultAction::Crash { mode: CrashMode::Wipe, .. }
                            | FaultAction::RollingRestart { mode: RollingMode::Wipe, .. }
                    )
                })
        }
        "shutdowns" => {
            chaos.shutdown.is_some()
                || scripted(&|action| {
                    matches!(
                        action,
                        FaultAction::Shutdown { .. }
                            | FaultAction::Migrate(_)
                            | FaultAction::RollingRestart {
                                mode: RollingMode::Shutdown | RollingMode::Wipe,
                                ..
                            }
                    )
                })
        }
        "power_losses" => {
            chaos.crash.as_ref().is_some_and(may_lose_power)
                || scripted(&|action| {
                    matches!(
                        action,
                        FaultAction::Crash { mode: CrashMode::Power, .. }
                            | FaultAction::RollingRestart { mode: RollingMode::Power, .. }
                    )
                })
        }
        "pauses" => chaos.pause.is_some() || scripted(&|action| matches!(action, FaultAction::Pause { .. })),
        "network_partitions" => {
            chaos.partition.is_some() || scripted(&|action| matches!(action, FaultAction::Partition { .. }))
        }
        "held_messages" => {
            chaos.hold.is_some()
                || chaos.metadata_lag.is_some()
                || scripted(&|action| {
                    matches!(action, FaultAction::Hold { .. } | FaultAction::MetadataLag { .. })
                })
        }
        "dropped_messages" => {
            chaos.fence.is_some()
                || scripted(&|action| matches!(action, FaultAction::Drop { .. } | FaultAction::Fence { .. }))
        }
        "acked_records" => !scenario.producers.is_empty(),
        "consumed_records" => {
            !scenario.producers.is_empty()
                && (!scenario.consumers.is_empty()
                    || !scenario.share_groups.is_empty()
                    || scenario.group_ids().next().is_some())
        }
        "failed_log_dirs"
        | "moved_logs"
        | "compacted_records"
        | "expired_segments"
        | "controller_elections" => true,
        "read_replica_redirects" => {
            let has_rack = |consumer: &Consumer| consumer.config.contains_key("client.rack");
            scenario.broker_config.contains_key("replica.selector.class")
                && scenario.consumers.iter().any(has_rack)
        }
        "unclean_elections" => {
            let name = "unclean.leader.election.enable";
            let is_on = |config: &crate::model::ConfigMap| config.get(name).is_some_and(|on| on == "true");
            let allowed = walk.node_config(scenario, name) == Some("true")
                || scenario.topics.iter().any(|topic| is_on(&topic.config));
            let requests_unclean = |action: &FaultAction| match action {
                FaultAction::Operate { operation: Operation::Alter { config, .. }, .. } => is_on(config),
                FaultAction::Operate { operation, .. } => operation.unclean_election_topic().is_some(),
                _ => false,
            };
            (allowed || scripted(&requests_unclean)) && scenario.has_faults()
        }
        _ => scenario.has_faults(),
    }
}
