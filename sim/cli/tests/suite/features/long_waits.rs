//! The long waits that the summaries of random plans report: they agree with the trace, and they have reasons. This
//! covers combinations of faults that no other test names.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;

use plan::Plan;
use plan::history::{Acks, HistoryEvent};
use plan::seed::Seed;
use plan::trace::EventData;
use reports::model::StallKind;
use run::{RunOptions, RunOutcome, RunSetup, simulate, suite};
use search::random_scenarios::{Kind, file};
use simulator::language::LANGUAGE;

/// The length from which the verdict line names a wait.
const LONG_US: u64 = 15_000_000;
/// The time by which the ends of a reported wait may differ from the trace.
const SLACK_US: u64 = 2_000_000;

/// Returns the time, the client's name and the contents of each event of a client.
fn history(run: &RunOutcome) -> impl Iterator<Item = (u64, &str, &HistoryEvent)> {
    run.trace.iter().flatten().filter_map(|event| match &event.data {
        EventData::Client(data) => Some((event.at.0, run.plan.host_name(event.host?), data)),
        _ => None,
    })
}

/// Describes each long wait of a record for any `acks=all` acknowledgement of its partition that no outage covers.
fn missing_outages(run: &RunOutcome) -> Vec<String> {
    let mut sent = BTreeMap::new();
    let mut acked = BTreeMap::new();
    let mut missing = Vec::new();
    for (at, _, data) in history(run) {
        match data {
            HistoryEvent::Sent { values, .. } => sent.extend(values.iter().map(|value| (value, at))),
            HistoryEvent::Acked { partition, values, acks: Acks::All, .. } => {
                let from = acked.insert(partition, at).unwrap_or(0).max(sent[&values[0]]);
                let reported =
                    run.check_results.measurements.availability.get(&state::partition_name(partition));
                let windows = reported.into_iter().flat_map(|availability| &availability.windows);
                let covered: u64 =
                    windows.map(|window| window.to_us.min(at).saturating_sub(window.from_us.max(from))).sum();
                if at - from >= LONG_US && covered + SLACK_US < at - from {
                    missing.push(format!(
                        "expected an outage of {partition} from {from} to {at} us, got {covered} us"
                    ));
                }
            }
            _ => {}
        }
    }
    missing
}

/// Describes each reported stall during which a member finished a new record. Transactions finish theirs at a commit.
fn false_stalls(run: &RunOutcome) -> Vec<String> {
    let mut found = Vec::new();
    // A member learns of its eviction when it polls, which is at the instant at which it has finished its records.
    let lost =
        history(run).filter(|(.., data)| matches!(data, HistoryEvent::GroupRevoked { is_lost: true, .. }));
    let evictions: BTreeSet<_> = lost.map(|(at, name, _)| (at, name)).collect();
    for (id, group) in
        run.check_results.measurements.groups.iter().filter(|(_, group)| !group.is_transactional)
    {
        let is_member = |name| {
            run.plan
                .members
                .iter()
                .any(|member| member.group == *id && run.plan.host_name(member.host) == name)
        };
        for stall in group.stalls.iter().filter(|stall| stall.kind == StallKind::Processing) {
            // What an evicted member finishes is no progress of the group, and no longer new when it is repeated.
            let mut highest = 0;
            let mut evicted = BTreeSet::new();
            let progress = history(run).find(|(at, name, data)| {
                if evictions.contains(&(*at, *name)) {
                    evicted.insert(*name);
                }
                if matches!(data, HistoryEvent::GroupAssigned { .. }) {
                    evicted.remove(name);
                }
                let (partition, end) = match data {
                    HistoryEvent::Processed { partition, offsets } => (partition, offsets.1),
                    HistoryEvent::RecordProcessed { partition, offset } => (partition, offset + 1),
                    _ => return false,
                };
                let is_new =
                    end > highest && state::partition_name(partition) == stall.partition && is_member(*name);
                if is_new {
                    highest = end;
                }
                let is_during_stall = stall.from_us + SLACK_US < *at && at + SLACK_US < stall.to_us;
                is_new && is_during_stall && !evicted.contains(name)
            });
            found.extend(progress.map(|(at, name, _)| {
                format!(
                    "expected no progress of {id} on {} from {} us, got some by {name} at {at}",
                    stall.partition, stall.from_us
                )
            }));
        }
    }
    found
}

/// Returns each long write outage and stall: what waited, and whether it has a reason.
fn long_waits(run: &RunOutcome) -> Vec<(String, bool)> {
    let measured = &run.check_results.measurements;
    let outages = measured.availability.iter().flat_map(|(partition, availability)| {
        let windows = availability.windows.iter();
        windows.map(move |window| {
            (format!("writes to {partition}"), window.from_us, window.to_us, window.cause.is_some())
        })
    });
    let stalls = measured.groups.iter().flat_map(|(name, group)| {
        group
            .stalls
            .iter()
            .map(move |stall| (format!("group {name}"), stall.from_us, stall.to_us, stall.reason.is_some()))
    });
    let long = outages.chain(stalls).filter(|(_, from, to, _)| to - from >= LONG_US);
    long.map(|(what, from, to, is_explained)| (format!("{what} from {from} to {to} us"), is_explained))
        .collect()
}

/// Runs a random plan. Returns the waits that disagree with its trace, and its long waits.
fn examine(kind: Kind, seed: u64) -> (Vec<String>, Vec<(String, bool)>) {
    let text = file(kind, seed);
    let parsed = LANGUAGE.parse("plan.toml", &text).expect("a random scenario is a valid file");
    let plan = Plan::build(&parsed, Seed(seed)).expect("a random scenario is a valid plan");
    let run = simulate(
        &plan,
        &RunSetup::kafka(),
        RunOptions { trace_until: Some(u64::MAX), ..RunOptions::default() },
    );
    let named = |text: String| format!("{kind}-{seed}: {text}");
    // The history names partitions, so it does not tell those of a deleted topic from their successors.
    let deletes_topic = ["delete_topic", "recreate_topic"].iter().any(|key| text.contains(key));
    let wrong = if deletes_topic { Vec::new() } else { [missing_outages(&run), false_stalls(&run)].concat() };
    let waits = long_waits(&run).into_iter().map(|(text, is_explained)| (named(text), is_explained));
    (wrong.into_iter().map(named).collect(), waits.collect())
}

#[test]
#[ignore = "a campaign"]
fn long_waits_agree_with_the_trace_and_nearly_all_have_a_reason() {
    let plans = [(Kind::Deployments, 1000), (Kind::Safe, 300)];
    let plans: Vec<_> =
        plans.into_iter().flat_map(|(kind, count)| (0..count).map(move |seed| (kind, seed))).collect();
    let results = suite::parallel_map(plans.len(), 2, &AtomicBool::new(false), |index| {
        examine(plans[index].0, plans[index].1)
    });
    let (wrong, waits): (Vec<_>, Vec<_>) = results.into_iter().flatten().unzip();
    let wrong = wrong.concat();
    let waits = waits.concat();
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
    let unexplained: Vec<_> =
        waits.iter().filter(|(_, is_explained)| !is_explained).map(|(wait, _)| &**wait).collect();
    let count = waits.len();
    let list = unexplained.join("\n");
    assert!(count > plans.len() / 10, "expected a long wait in every tenth plan, got {count}");
    assert!(
        unexplained.len() * 50 <= count,
        "expected a reason for 98 % of {count} long waits, got none for:\n{list}"
    );
}
