//! What a configuration promises, whatever happens in a run: derived from the plan before anything runs.
//!
//! A promise says whether the records of one topic or group survive one kind of trouble; if not, which setting is responsible
//! and which one would help. What an operator changes later counts as well: a promise must hold from beginning to end. It is about
//! one trouble at a time: a second one that comes before replicas are in sync again may cost more. What the judge permits after a fault
//! (`sim/checks/src/causes/budget.rs`) must not be promised here; the shipped recipes hold the two together.
//!
//! | file | what |
//! |---|---|
//! | `facts.rs` | what the rules look at: effective settings of a log, a producer, a group, the quorum |
//! | `rules.rs` | the table: trouble, what may happen, the setting responsible, the source |
//! | `storage.rs` | facts and rules about compaction, time and room |
//! | `operator.rs` | the configuration as an operator leaves it |

mod facts;
mod operator;
mod rules;
mod storage;

use broker::collections::VecSet;
use reports::model::{Ordeal, Promise};
use scenarios::model::Verb;

use crate::plan::{Plan, PlannedTopic};
use facts::{Log, Quorum, Readers, Writer};
use rules::Broken;
use storage::Stored;

/// Everything that the configuration of a plan promises, and what it does not: topics first, then groups, then the cluster.
pub fn promises(plan: &Plan) -> Vec<Promise> {
    let mut all = at_once(plan);
    let mut changed = plan.clone();
    for fault in &plan.faults {
        let Verb::Operate { operation, refused: None } = &fault.verb else { continue };
        if !operator::carry_out(&mut changed, operation) {
            continue;
        }
        for later in at_once(&changed).into_iter().filter(|promise| !promise.is_kept) {
            let same =
                |known: &&mut Promise| (&known.subject, known.ordeal) == (&later.subject, later.ordeal);
            if let Some(kept) = all.iter_mut().find(same).filter(|known| known.is_kept) {
                let because = later.because.map(|because| format!("{because} after fault {}", fault.id));
                *kept = Promise { because, ..later };
            }
        }
    }
    all
}

fn at_once(plan: &Plan) -> Vec<Promise> {
    let mut all: Vec<Promise> = plan.topics.iter().flat_map(|topic| of_topic(plan, topic)).collect();
    let mut groups = VecSet::new();
    for member in plan.members.iter().filter(|member| groups.insert(&member.group)) {
        let readers = Readers::of(plan, member);
        let transactions = member.transactional_id().is_some().then(|| Log::of_transactions(plan));
        let logs: Vec<Log> = std::iter::once(Log::of_offsets(plan)).chain(transactions).collect();
        let subject = format!("group {}", member.group);
        let ordeals = Ordeal::ALL
            .into_iter()
            .filter(|ordeal| *ordeal != Ordeal::Retry && !storage::ORDEALS.contains(ordeal));
        all.extend(ordeals.map(|ordeal| {
            let of_logs = logs.iter().flat_map(|log| rules::broken(rules::LOGS, log, ordeal));
            let of_readers = rules::broken(rules::READERS, &readers, ordeal);
            promise(&subject, ordeal, of_logs.chain(of_readers).collect())
        }));
    }
    let of_quorum =
        |ordeal| promise("cluster", ordeal, rules::broken(rules::QUORUM, &Quorum::of(plan), ordeal));
    all.extend([Ordeal::LostDisk, Ordeal::Absence].map(of_quorum));
    all
}

/// What a topic promises to those who write to it; apart if it is not the same for all of them.
fn of_topic(plan: &Plan, topic: &PlannedTopic) -> Vec<Promise> {
    let mut writers = Writer::all(plan, &topic.name);
    if writers.is_empty() {
        // Whoever comes has Kafka's defaults.
        writers.push(Writer::default());
    }
    let mut kinds: Vec<(Vec<String>, Vec<Promise>)> = Vec::new();
    for writer in writers {
        let name = writer.name.clone();
        let promises = to_writer(plan, topic, writer);
        match kinds.iter_mut().find(|(_, known)| *known == promises) {
            Some((names, _)) => names.push(name),
            None => kinds.push((vec![name], promises)),
        }
    }
    let is_same_for_all = kinds.len() == 1;
    let named = |(names, promises): (Vec<String>, Vec<Promise>)| {
        let others = if names.len() > 1 { format!(" and {} more", names.len() - 1) } else { String::new() };
        let subject = match is_same_for_all {
            true => topic.name.clone(),
            false => format!("{} <- {}{others}", topic.name, names[0]),
        };
        promises.into_iter().map(move |promise| Promise { subject: subject.clone(), ..promise })
    };
    kinds.into_iter().flat_map(named).collect()
}

fn to_writer(plan: &Plan, topic: &PlannedTopic, writer: Writer) -> Vec<Promise> {
    let (stored, log) = (Stored::of(plan, topic, &writer), Log::of_topic(plan, topic, writer));
    let ordeals = Ordeal::ALL
        .into_iter()
        .filter(|ordeal| *ordeal != Ordeal::Rebalance && stored.faces(*ordeal, &log.writer));
    let broken = |ordeal| {
        [rules::broken(rules::LOGS, &log, ordeal), rules::broken(storage::RULES, &stored, ordeal)].concat()
    };
    ordeals.map(|ordeal| promise(&topic.name, ordeal, broken(ordeal))).collect()
}

/// Kept unless a rule is broken. All that are broken are named: only their remedies together help.
fn promise(subject: &str, ordeal: Ordeal, broken: Vec<Broken>) -> Promise {
    let joined = |part: fn(&Broken) -> &str, glue: &str| {
        let mut parts: Vec<&str> = Vec::new();
        for text in broken.iter().map(part) {
            if !parts.contains(&text) {
                parts.push(text);
            }
        }
        (!parts.is_empty()).then(|| parts.join(glue))
    };
    Promise {
        subject: subject.to_owned(),
        ordeal,
        is_kept: broken.is_empty(),
        otherwise: joined(|rule| &rule.otherwise, "; "),
        because: joined(|rule| &rule.because, " and "),
        remedy: joined(|rule| &rule.remedy, " and "),
        causes: broken
            .iter()
            .flat_map(|rule| rule.allows)
            .copied()
            .collect::<VecSet<_>>()
            .into_iter()
            .collect(),
        source: joined(|rule| rule.source, ", "),
    }
}

#[cfg(test)]
mod tests;
