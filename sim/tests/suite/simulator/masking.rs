//! A legitimate cause must not hide a bug: every museum scenario runs again after an instance of every cause
//! that applies to it, and must fail by the same check.
//!
//! A prelude is a scenario fragment in `masking/`. It runs in a phase of its own before the scenario's
//! clients start, once for each topic of the scenario. Its clients are its own, and it leaves the cluster
//! healthy. The campaigns (`-- --ignored`) run all preludes in sequence before each scenario, and also
//! each alone; `ONLY=R17` selects some of those. `masking/overlap.rs` runs them during and after the bug.

mod overlap;
mod preludes;

use std::sync::atomic::AtomicBool;

use broker::ids::LogId;
use broker::trace::{MetadataEvent, Observation};
use broker::zk::ZkModeEvent;
use kafkasim::language::LANGUAGE;
use kafkasim::plan::{
    FaultScope, HostId, HostKind, Plan, PlannedPhase, PlannedProducer, PlannedTopic, PlannedTrigger,
};
use kafkasim::run::suite::{self, SuiteOptions};
use kafkasim::run::{RunOptions, RunOutcome, RunSetup, simulate};
use kafkasim::seed::Seed;
use kafkasim::trace::EventData;
use reports::model::{CauseKind, CheckResult, DelayKind, UnfiredFault, UnfiredReason};
use scenarios::model::{Condition, Measure, Micros, Operand, PhaseEnd, PhaseKind};
use toml::{Table, Value};

use super::runs::rotated;
use preludes::{ALONE, Needs, Prelude, SEQUENCE};

/// The name of the phase, and the prefix of the prelude's faults.
const PRELUDE: &str = "prelude";
/// A bug that depends on a race may need another seed after a prelude.
const SEEDS: u64 = 4;
/// The time after a fault until the bounds of a mirror flow apply again.
const FLOW_RECOVERY: Micros = Micros(180_000_000);

/// Preludes after which a schedule no longer triggers its bug, with the ids of the bugs.
const PREVENTED: &[(&[&str], &[&str])] = &[
    // The stream application exits, because its topics are no longer co-partitioned.
    (&["add-partitions"], &["W01", "W02", "W03", "W04", "W05", "W06", "W07", "W08", "W10"]),
    // The bug needs a partition that MirrorMaker has never copied.
    (&["mirror-restart"], &["M02"]),
    // The bug needs a stopped group at the first copied record. One prelude deletes that record, and after the other
    // no fault can stop the group.
    (&["mirror-restart", "groups-fail-over"], &["M03"]),
    // The transform copies the backlog in batches that are larger than a segment of its output.
    (&["steady-load"], &["S06"]),
    // The bug needs controllers that started together.
    (&["controller-disk"], &["K07"]),
    // The bug needs a log that begins in leader epoch 0. With R22 `replicas-converge` fails instead, and with
    // S03 the follower truncates too much instead of too little.
    (&["unclean-election", "weak-ack", "stale-leader"], &["R22", "S03"]),
    (&["unclean-election-with-loss", "no-eligible-leader"], &["R22"]),
    // The prelude itself triggers the bug, and `replicas-converge` fails.
    (&["unclean-election-with-loss"], &["R15"]),
];

/// Preludes that run alone instead of in the sequence, with the ids of the bugs. These schedules need writes to
/// partition 0 or to a partition with the same leaders, and after the sequence the producer may pick another.
const OUTSIDE_SEQUENCE: &[(&[&str], &[&str])] = &[(&["add-partitions"], &["R16", "S03"])];

/// One prelude for one topic.
#[derive(Clone, Copy)]
struct Part<'a> {
    prelude: &'static Prelude,
    topic: &'a PlannedTopic,
}

/// One scenario after a sequence of preludes.
struct Case {
    title: String,
    /// The length of each prelude.
    lengths_us: Vec<u64>,
    /// The merged scenario, as JSON.
    text: String,
}

impl Prelude {
    fn text(&self) -> String {
        read(&format!("sim/tests/suite/simulator/masking/{}.toml", self.name))
    }

    /// Returns the topics of a plan for which this prelude runs.
    fn topics<'a>(&self, plan: &'a Plan) -> Vec<&'a PlannedTopic> {
        let controllers = plan
            .hosts()
            .filter(|(_, host)| matches!(host.kind, HostKind::Node { is_controller: true, .. }))
            .count();
        // Other producers do not write to the changelog of a stream application.
        let writes = self.text().contains("producer");
        let mut topics = plan.topics.iter().filter(|topic| !(writes && topic.name.ends_with("-changelog")));
        let replicated = |topic: &&PlannedTopic| topic.replication_factor >= 2;
        match self.needs {
            Needs::Topic => topics.collect(),
            Needs::ReplicatedTopic => topics.filter(replicated).collect(),
            Needs::EligibleLeaders if controllers > 0 => topics.filter(replicated).collect(),
            Needs::ZooKeeper if plan.is_zookeeper_mode() => Vec::from_iter(topics.find(replicated)),
            Needs::Mirror if plan.has_other_clusters() => Vec::from_iter(topics.next()),
            Needs::TieredTopic if plan.has_tiered_storage() => topics.filter(replicated).collect(),
            Needs::PartitionedTopic => topics.filter(|topic| topic.partitions >= 2).collect(),
            Needs::Coordinator if plan.has_group_members() => Vec::from_iter(topics.find(replicated)),
            Needs::ShareGroup if !plan.share_groups.is_empty() => Vec::from_iter(topics.next()),
            Needs::ThreeControllers if controllers >= 3 => Vec::from_iter(topics.next()),
            Needs::EligibleLeaders
            | Needs::ZooKeeper
            | Needs::Mirror
            | Needs::TieredTopic
            | Needs::Coordinator
            | Needs::ShareGroup
            | Needs::ThreeControllers => Vec::new(),
        }
    }
}

impl Part<'_> {
    /// Reads the fragment, with the placeholders replaced, and adds the faults that start its clients and
    /// restore the preferred leaders. Everything that it names begins with `name`.
    fn fragment(self, name: &str, plan: &Plan) -> Table {
        let Part { prelude, topic } = self;
        let config = |key: &str, default: &'static str| topic.config.get(key).map_or(default, String::as_str);
        let text = prelude
            .text()
            .replace("NAME", name)
            .replace("TOPIC", &topic.name)
            .replace("MORE_PARTITIONS", &(topic.partitions + 1).to_string())
            .replace("FETCH_RATE", if plan.share_groups.is_empty() { "50" } else { "0" })
            .replace("MIN_ISR", config("min.insync.replicas", "1"))
            .replace("CLEANUP_POLICY", config("cleanup.policy", "delete"))
            .replace("RETENTION_MS", config("retention.ms", "604800000"));
        let mut fragment: Table = text.parse().unwrap_or_else(|error| panic!("{}: {error}", prelude.name));
        let clients = ["producer", "consumer", "transform", "group", "share_group"]
            .map(|key| list(&mut fragment, key).clone())
            .concat();
        let starts = clients.iter().filter_map(|client| client.get("name").or(client.get("id"))?.as_str());
        let starts = starts.map(|name| format!("at = '0s'\nrestart = 'client({name}-0)'"));
        let elect = |topic: &PlannedTopic| {
            format!("at = '{}s'\nelect.partition = '{}/*'", prelude.seconds - 3, topic.name)
        };
        let parse = |text: String| Value::Table(text.parse().expect("valid TOML"));
        let faults = list(&mut fragment, "fault");
        faults.splice(0..0, starts.map(parse));
        faults.extend(plan.topics.iter().map(elect).map(parse));
        for (n, fault) in faults.iter_mut().enumerate() {
            fault.as_table_mut().expect("a table").insert("id".to_owned(), format!("{name}-{n}").into());
        }
        fragment
    }
}

fn read(path: &str) -> String {
    std::fs::read_to_string(crate::support::root().join(path))
        .unwrap_or_else(|error| panic!("{path}: {error}"))
}

fn list<'a>(table: &'a mut Table, key: &str) -> &'a mut Vec<Value> {
    table.entry(key).or_insert(Value::Array(Vec::new())).as_array_mut().expect("a list of tables")
}

/// Adds the entries of `added` to a table. Lists are concatenated, and other existing values are kept.
fn merge(table: &mut Table, added: Table) {
    for (key, added) in added {
        match (table.get_mut(&key), added) {
            (Some(Value::Array(list)), Value::Array(added)) => list.extend(added),
            (Some(Value::Table(table)), Value::Table(added)) => merge(table, added),
            (Some(_), _) => {}
            (None, added) => _ = table.insert(key, added),
        }
    }
}

fn draw(name: &str, text: &str, seed: u64) -> Plan {
    let parsed = LANGUAGE.parse(name, text).unwrap_or_else(|error| panic!("{name}: {error}"));
    Plan::build(&parsed, Seed(seed)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

impl Case {
    fn new(text: &str, plan: &Plan, parts: &[Part<'_>]) -> Case {
        let mut scenario: Table = text.parse().expect("it has been parsed before");
        scenario.remove("variant");
        for (n, part) in parts.iter().enumerate() {
            merge(&mut scenario, part.fragment(&format!("{PRELUDE}{n}"), plan));
        }
        let after = match parts {
            [Part { prelude, topic }] => format!("{} on {}", prelude.name, topic.name),
            _ => "every prelude".to_owned(),
        };
        Case {
            title: format!("{} with {after}", plan.source.scenario),
            lengths_us: parts.iter().map(|part| part.prelude.seconds * 1_000_000).collect(),
            text: serde_json::to_string(&scenario).expect("TOML values are JSON values"),
        }
    }

    fn is_selected(&self) -> bool {
        std::env::var("ONLY").unwrap_or_default().split(',').any(|only| self.title.contains(only))
    }

    /// Returns the plan in which each prelude has its phase, and everything else happens that much later.
    fn plan(&self, seed: u64) -> Plan {
        let mut plan = draw(&format!("{}.json", self.title), &self.text, seed);
        let total_us = self.lengths_us.iter().sum();
        for fault in &mut plan.faults {
            match fault.id.split_once('-').filter(|(phase, _)| phase.starts_with(PRELUDE)) {
                Some((phase, _)) => fault.scope = FaultScope::Phase(phase.to_owned()),
                None => delay(&mut fault.trigger, total_us, fault.scope == FaultScope::Run),
            }
        }
        for phase in &mut plan.phases {
            if let PhaseEnd::AfterFaults { at_most, .. } = &mut phase.end {
                at_most.0 += total_us;
            }
        }
        let phases = self.lengths_us.iter().enumerate().map(|(n, length)| PlannedPhase {
            name: format!("{PRELUDE}{n}"),
            kind: PhaseKind::Start,
            end: PhaseEnd::For { length: Micros(*length) },
            heal: None,
        });
        for other in plan.sites.iter_mut().flat_map(|sites| &mut sites.others) {
            other.phases.splice(1..1, phases.clone());
            await_flow_recovery(other);
        }
        if plan.has_other_clusters() {
            await_flow_recovery(&mut plan);
        }
        plan.phases.splice(1..1, phases);
        // A bug that a prelude has already triggered may keep the schedule waiting, and the settle phase
        // needs its time too.
        plan.time_limit_us = 2 * plan.time_limit_us + total_us;
        move_poison(&mut plan);
        shift_acked(&mut plan);
        shift_epochs(&mut plan);
        plan
    }
}

/// Adds a phase before the settle phase, so that a deadline which a prelude has postponed is within the run.
fn await_flow_recovery(plan: &mut Plan) {
    let end = PhaseEnd::For { length: FLOW_RECOVERY };
    let phase = PlannedPhase { name: "recovery".to_owned(), kind: PhaseKind::Run, end, heal: None };
    plan.phases.insert(plan.phases.len() - 1, phase);
    plan.time_limit_us += FLOW_RECOVERY.0;
}

/// Delays a trigger by the prelude. `is_absolute`: its times count from the start of the run.
fn delay(trigger: &mut PlannedTrigger, by_us: u64, is_absolute: bool) {
    let times = match trigger {
        PlannedTrigger::At { at_us } => vec![Some(at_us)],
        PlannedTrigger::When { within_us, .. } => vec![within_us.as_mut()],
        PlannedTrigger::On { after: None, from_us, within_us, .. } => {
            vec![from_us.as_mut(), within_us.as_mut()]
        }
        _ => Vec::new(),
    };
    if is_absolute {
        for time in times.into_iter().flatten() {
            *time += by_us;
        }
    }
    for (measure, constant) in comparisons(trigger) {
        if let (Measure::Time, Operand::Duration(time)) = (measure, constant) {
            time.0 += by_us;
        }
    }
}

/// Returns what the condition of a trigger measures, each with the constant that it is compared with.
fn comparisons(trigger: &mut PlannedTrigger) -> Vec<(&Measure, &mut Operand)> {
    fn of(condition: &mut Condition) -> Vec<(&Measure, &mut Operand)> {
        match condition {
            Condition::And(all) | Condition::Or(all) => all.iter_mut().flat_map(of).collect(),
            Condition::Not(inner) => of(inner),
            Condition::Compare { left: Operand::Measure(measure), right, .. } => vec![(&*measure, right)],
            _ => Vec::new(),
        }
    }
    match trigger {
        PlannedTrigger::When { condition, .. } | PlannedTrigger::After { condition: Some(condition), .. } => {
            of(condition)
        }
        _ => Vec::new(),
    }
}

/// Makes the poison record of a prelude one of its own producer, instead of the topic's first producer.
fn move_poison(plan: &mut Plan) {
    let prelude_of = |host: HostId| {
        plan.hosts[host.0 as usize].name.split('-').next().filter(|name| name.starts_with(PRELUDE))
    };
    for member in plan.members.iter_mut().filter(|member| prelude_of(member.host).is_some()) {
        let own = plan.producers.iter().find(|producer| prelude_of(producer.host) == prelude_of(member.host));
        if let Some((producer, ..)) =
            member.processing.as_mut().and_then(|processing| processing.poison.as_mut())
        {
            *producer = own.expect("a prelude with a poison record has a producer").number;
        }
    }
}

/// Makes the acknowledgements that a schedule waits for count from those of the preludes' producers.
fn shift_acked(plan: &mut Plan) {
    let is_of_prelude =
        |producer: &&PlannedProducer| plan.hosts[producer.host.0 as usize].name.starts_with(PRELUDE);
    for comparison in plan.faults.iter_mut().flat_map(|fault| comparisons(&mut fault.trigger)) {
        if let (Measure::Acked(topic), Operand::Int(wanted)) = comparison {
            let writers =
                plan.producers.iter().filter(is_of_prelude).filter(|producer| producer.topic == *topic);
            *wanted += writers.filter_map(|producer| producer.records).sum::<u64>() as i64;
        }
    }
}

/// Makes the leader epochs and log ends that a schedule waits for count from the end of the preludes, which
/// it runs to find them.
fn shift_epochs(plan: &mut Plan) {
    let mut measured = plan.faults.iter_mut().flat_map(|fault| comparisons(&mut fault.trigger));
    if !measured.any(|(measure, _)| matches!(measure, Measure::LeaderEpoch(_))) {
        return;
    }
    let mut preludes = plan.clone();
    preludes.phases.retain(|phase| phase.kind == PhaseKind::Start);
    let outcome = simulate(
        &preludes,
        &RunSetup::kafka(),
        RunOptions { trace_until: Some(u64::MAX), ..RunOptions::default() },
    );
    let (mut epoch, mut end) = (0, 0);
    let is_first = |log: &LogId| *log.partition.topic == plan.topics[0].name && log.partition.partition == 0;
    for event in outcome.trace.iter().flatten() {
        match &event.data {
            EventData::Node(Observation::MetadataCommitted {
                record: MetadataEvent::PartitionChanged { log, state, .. },
                ..
            }) if is_first(log) => epoch = state.leader_epoch,
            EventData::Node(Observation::Appended { log, batch, .. }) if is_first(log) => {
                end = batch.last_offset + 1
            }
            _ => {}
        }
    }
    for comparison in plan.faults.iter_mut().flat_map(|fault| comparisons(&mut fault.trigger)) {
        match comparison {
            (Measure::LeaderEpoch(_), Operand::Int(wanted)) => *wanted += i64::from(epoch),
            (Measure::LogEndOffset(..), Operand::Int(wanted)) => *wanted += end,
            _ => {}
        }
    }
}

/// Returns a scenario after all preludes that apply to it in sequence, or after each of them.
fn cases_of(file: &str, is_in_sequence: bool) -> Vec<Case> {
    let text = read(&format!("scenarios/{file}"));
    let plan = draw(file, &text, 1);
    let is_own = |id: &&str| file.starts_with(&format!("museum/{id}-"));
    let is_listed = |list: &[(&[&str], &[&str])], prelude: &Prelude| {
        list.iter().any(|(names, ids)| names.contains(&prelude.name) && ids.iter().any(is_own))
    };
    let (sequence, alone): (Vec<Part<'_>>, _) = SEQUENCE
        .iter()
        .chain(if is_in_sequence { &[] } else { ALONE })
        .filter(|prelude| !is_listed(PREVENTED, prelude))
        .flat_map(|prelude| prelude.topics(&plan).into_iter().map(move |topic| Part { prelude, topic }))
        .partition(|part| is_in_sequence && !is_listed(OUTSIDE_SEQUENCE, part.prelude));
    let all = std::iter::once(&sequence[..]).chain(alone.chunks(1));
    all.filter(|parts| !parts.is_empty()).map(|parts| Case::new(&text, &plan, parts)).collect()
}

fn run<T: Send>(cases: &[Case], seed: u64, keep: impl Fn(&RunOutcome) -> T + Sync) -> Vec<T> {
    let plans: Vec<Plan> = cases.iter().map(|case| case.plan(seed)).collect();
    let run = RunOptions { until_violation: true, ..RunOptions::default() };
    let options = SuiteOptions { workers: 2, run, interrupted: &AtomicBool::new(false) };
    suite::run(&plans, &RunSetup::kafka(), &options, |_, outcome| keep(&outcome))
        .into_iter()
        .flatten()
        .collect()
}

/// Returns what the checks reported, unless the scenario's own check is violated.
fn miss(outcome: &RunOutcome) -> Option<String> {
    let findings = &outcome.check_results.findings;
    let own = findings.iter().find(|finding| Some(finding.check) == outcome.plan.expect.check.as_deref());
    let own = own.expect("a museum scenario names its check");
    if own.result == CheckResult::Violated {
        return None;
    }
    let others: Vec<_> = findings
        .iter()
        .filter(|finding| finding.result == CheckResult::Violated)
        .map(|finding| finding.check)
        .collect();
    let unfired: Vec<_> =
        outcome.unfired.iter().map(|fault| &fault.id).filter(|id| !id.starts_with(PRELUDE)).collect();
    Some(format!(
        "{} is {:?}, explained {} by {:?}; violated: {others:?}; not fired: {unfired:?}",
        own.check, own.result, own.explained, own.causes
    ))
}

/// The sequence has unclean elections, which once disabled `remote-state-matches` for the rest of the run.
#[test]
fn an_earlier_loss_does_not_hide_a_wrong_remote_state() {
    museum_bugs_are_caught(museum_files().filter(|file| file.contains("/C31-")), true);
}

#[test]
#[ignore = "a campaign"]
fn all_preludes_in_sequence_hide_no_museum_bug() {
    museum_bugs_are_caught(museum_files(), true);
}

#[test]
#[ignore = "a campaign"]
fn no_single_prelude_hides_a_museum_bug() {
    museum_bugs_are_caught(rotated(museum_files()), false);
}

/// Museum scenarios with transactions, small segments or triggers on events do not allow batching.
#[test]
#[ignore = "a campaign"]
fn the_steady_load_is_batched_before_many_museum_bugs() {
    let mut cases = Vec::from_iter(museum_files().flat_map(|file| cases_of(&file, false)));
    cases.retain(|case| case.title.contains("steady-load"));
    let results = run(&cases, 1, |outcome| outcome.stats.batched.as_secs());
    let batched = results.iter().filter(|seconds| **seconds >= 60).count();
    println!("{batched} of {} runs have batched records", results.len());
    assert!(batched >= 20);
}

fn museum_files() -> impl Iterator<Item = String> {
    broker::defects::Defect::ALL.iter().map(|defect| format!("museum/{}-{}.toml", defect.id(), defect.name()))
}

/// A false alarm after the preludes would count as a caught bug in the tests above.
#[test]
#[ignore = "a campaign"]
fn without_the_bugs_nothing_is_violated_after_the_preludes() {
    let mut cases: Vec<Case> = rotated(museum_files()).flat_map(|file| cases_of(&file, true)).collect();
    for case in &mut cases {
        let mut scenario: serde_json::Value =
            serde_json::from_str(&case.text).expect("it was written as JSON");
        scenario["defects"] = serde_json::json!([]);
        case.text = scenario.to_string();
    }
    let alarms = cases.iter().zip(run(&cases, 1, violations)).filter(|(_, found)| !found.is_empty());
    let lines: Vec<String> = alarms.map(|(case, found)| format!("{}: {found:?}", case.title)).collect();
    assert!(lines.is_empty(), "\n{}", lines.join("\n"));
}

fn violations(outcome: &RunOutcome) -> Vec<String> {
    let violated =
        outcome.check_results.findings.iter().filter(|finding| finding.result == CheckResult::Violated);
    violated.map(|finding| format!("{}: {}", finding.check, finding.summary().unwrap_or_default())).collect()
}

fn museum_bugs_are_caught(files: impl Iterator<Item = String>, is_in_sequence: bool) {
    let mut cases: Vec<Case> = files.flat_map(|file| cases_of(&file, is_in_sequence)).collect();
    cases.retain(Case::is_selected);
    let mut misses = Vec::new();
    for seed in 1..=SEEDS {
        let results = run(&cases, seed, miss);
        (cases, misses) =
            cases.into_iter().zip(results).filter_map(|(case, miss)| Some((case, miss?))).unzip();
    }
    let lines: Vec<String> =
        cases.iter().zip(misses).map(|(case, miss)| format!("{}: {miss}", case.title)).collect();
    assert!(lines.is_empty(), "expected a violation on one of {SEEDS} seeds:\n{}", lines.join("\n"));
}

/// A prelude without an effect would make the tests above vacuous.
#[test]
#[ignore = "a campaign"]
fn every_prelude_has_its_effect() {
    let plan = cases_of("transactions/copy.toml", true)[0].plan(1);
    let outcome = &simulate(&plan, &RunSetup::kafka(), RunOptions::default());
    assert_eq!(violations(outcome), [""; 0]);
    let is_restoring = |fault: &&UnfiredFault| fault.detail.contains("ELECTION_NOT_NEEDED");
    let unfired: Vec<_> = outcome
        .unfired
        .iter()
        .filter(|fault| !is_restoring(fault) && fault.reason != UnfiredReason::NoEffect)
        .collect();
    assert!(unfired.is_empty(), "{unfired:#?}");
    let has_explained =
        |cause| outcome.check_results.findings.iter().any(|finding| finding.causes.contains(&cause));
    use CauseKind::*;
    for cause in
        [CommittedSuffixLost, WeakAck, Retention, DeletedByRequest, ClientSetting, SendFailed, Repartitioned]
    {
        assert!(has_explained(cause), "{cause} explained nothing");
    }
}

#[test]
fn the_preludes_of_share_groups_have_their_effect() {
    assert_preludes_explain(
        "museum/Q02-acquired-during-release.toml",
        SEQUENCE.iter().filter(|prelude| prelude.needs == Needs::ShareGroup),
    );
}

/// A lag that ends and a group that returns explain nothing.
#[test]
fn the_preludes_of_mirrors_have_their_effect() {
    let cases = cases_of("museum/M01-translation-adds-distance.toml", false);
    let after = |prelude: &str| {
        let case = cases.iter().find(|case| case.title.contains(prelude)).expect("the prelude applies");
        let plan = Plan { defects: Vec::new(), ..case.plan(1) };
        let outcome = simulate(&plan, &RunSetup::kafka(), RunOptions::default());
        assert_eq!(violations(&outcome), [""; 0], "{prelude}");
        outcome.check_results
    };
    let explained =
        Vec::from_iter(after("mirror-restart").findings.into_iter().flat_map(|finding| finding.causes));
    assert!(
        [CauseKind::MirroredAgain, CauseKind::MirrorGap].iter().all(|cause| explained.contains(cause)),
        "{explained:?}"
    );
    assert_eq!(
        after("groups-fail-over").measurements.mirroring.map(|mirroring| mirroring.failovers.len()),
        Some(2)
    );
}

#[test]
fn the_preludes_of_tiered_storage_have_their_effect() {
    assert_preludes_explain(
        "museum/T05-restart-forgets-remote-log.toml",
        SEQUENCE.iter().filter(|prelude| prelude.needs == Needs::TieredTopic),
    );
}

#[test]
#[ignore = "a campaign"]
fn the_preludes_outside_the_sequence_have_their_effect() {
    // The first run phase starts every client, so a member stays down only during or after a scenario.
    assert_preludes_explain(
        "transactions/copy.toml",
        ALONE.iter().filter(|prelude| prelude.name != "member-stays-down"),
    );
}

/// Asserts that the causes of each prelude explain something, before a scenario without its bug.
fn assert_preludes_explain(file: &str, preludes: impl IntoIterator<Item = &'static Prelude>) {
    let cases = cases_of(file, false);
    for Prelude { name, causes, .. } in preludes {
        let case = cases.iter().find(|case| case.title.contains(name)).expect("the prelude applies");
        let plan = Plan { defects: Vec::new(), ..case.plan(1) };
        let outcome = simulate(&plan, &RunSetup::kafka(), RunOptions::default());
        assert_eq!(violations(&outcome), [""; 0], "{name}");
        let explained =
            Vec::from_iter(outcome.check_results.findings.iter().flat_map(|finding| finding.causes.iter()));
        assert!(
            causes.iter().all(|(cause, _)| explained.contains(&cause)),
            "{name}: {explained:?}, not fired: {:?}",
            outcome.unfired
        );
    }
}

/// The first ends before the run does, and the second harms only a stream application, so neither explains
/// anything.
#[test]
fn the_preludes_of_zookeeper_mode_have_their_effect() {
    let cases = cases_of("zookeeper/ensemble-outage.toml", false);
    let events_in = |prelude: &str| {
        let case = cases.iter().find(|case| case.title.contains(prelude)).expect("the prelude applies");
        let mut plan = case.plan(1);
        plan.phases.retain(|phase| phase.kind == PhaseKind::Start);
        let options = RunOptions { trace_until: Some(u64::MAX), ..RunOptions::default() };
        let trace = simulate(&plan, &RunSetup::kafka(), options).trace.into_iter().flatten();
        trace.filter_map(|event| match event.data {
            EventData::Node(Observation::ZkMode(event)) => Some(event),
            _ => None,
        })
    };
    assert!(events_in("resent-write").any(|event| matches!(event, ZkModeEvent::WriteAbandoned { .. })));
    let is_failover = |event| matches!(event, ZkModeEvent::ControlRequest { controller_epoch: 2.., .. });
    assert!(events_in("partial-metadata").any(is_failover));
}

/// In a sequence, these effects could come from another prelude with the same cause.
#[test]
#[ignore = "a campaign"]
fn preludes_that_share_a_cause_have_their_effect_alone() {
    let cases = cases_of("transactions/copy.toml", false);
    let after = |prelude: &str| {
        let case = cases.iter().find(|case| case.title.contains(prelude)).expect("the prelude applies");
        let outcome = simulate(&case.plan(1), &RunSetup::kafka(), RunOptions::default());
        assert_eq!(violations(&outcome), [""; 0], "{prelude}");
        outcome
    };
    for (prelude, check, cause) in [
        ("injected-error", "no-duplicates", CauseKind::ClientSetting),
        ("two-partitioners", "key-order", CauseKind::ClientSetting),
        ("aborted-transaction", "transactions-commit", CauseKind::ClientSetting),
        ("poison-record", "group-reads-all", CauseKind::Blocked),
    ] {
        let findings = after(prelude).check_results.findings;
        let explained: Vec<_> = findings
            .iter()
            .filter(|finding| finding.causes.contains(&cause))
            .map(|finding| finding.check)
            .collect();
        assert!(
            explained.contains(&check),
            "{prelude}: expected {cause} for {check}, found it for {explained:?}"
        );
    }
    for (prelude, kind) in [
        ("replication-throttle", DelayKind::ReplicationThrottle),
        ("coordinator-load", DelayKind::CoordinatorLoad),
    ] {
        let outcome = after(prelude);
        let delays = outcome.stats.delays(&outcome.plan, outcome.at);
        let has_ended = delays.iter().any(|delay| delay.kind == kind && delay.is_finished);
        assert!(has_ended, "{prelude}: expected a finished {kind:?}, found {delays:?}");
    }
}
