//! Derives the guarantees of a configuration from its plan, without running it.
//!
//! A [`Guarantee`] says whether a topic or group survives one failure mode. If not, it names the
//! settings responsible and their remedies. It must hold for the whole run, so config changes by an operator
//! count. It covers one failure at a time: a second failure before the replicas are back in sync may do more
//! harm. A loss that the checker permits (`sim/checks/src/causes/committed_suffix_lost/budget.rs`) must not be guaranteed against
//! here. Random scenarios with a single fault keep the two consistent.
//!
//! | file | contents |
//! |---|---|
//! | `settings.rs` | the effective settings of a topic, a producer, a group and the quorum |
//! | `rules.rs` | the rules: failure modes, effect, setting responsible and source |
//! | `storage.rs` | settings and rules for compaction, timestamps and disk space |
//! | `shares.rs` | settings and rules for share groups |
//! | `mirrors.rs` | settings and rules for MirrorMaker flows |
//! | `tiered.rs` | settings and rules for tiered topics |
//! | `racks.rs` | rules for the placement of replicas and controllers in racks |
//! | `recovery.rs` | rules for restart policies and replication throttles |
//! | `timeouts.rs` | rules for producers that give up during a failover |
//! | `idle.rs` | rules for idle connections that the network drops |
//! | `removal.rs` | rules for nodes that are shut down for good |
//! | `zookeeper.rs` | rules for the ZooKeeper ensemble |
//! | `remedy.rs` | adds the remedies that other remedies make necessary |
//! | `operator.rs` | the effect of admin operations on the configuration |
//! | `conditions.rs` | the conditions under which guarantees hold |
//! | `known_bugs.rs` | the known bugs that a release still has |
//! | `injected.rs` | the failure modes of the faults of a run |
//! | `contradiction.rs` | compares a run that has one fault with the guarantees |

mod conditions;
mod contradiction;
mod idle;
mod injected;
mod known_bugs;
mod mirrors;
mod operator;
mod racks;
mod recovery;
mod remedy;
mod removal;
mod rules;
mod settings;
mod shares;
mod storage;
mod tiered;
mod timeouts;
mod zookeeper;

use broker::collections::VecSet;
use reports::model::{FailureMode, Guarantee, GuaranteeDetails, GuaranteeSubject};
use scenarios::model::FaultAction;

use crate::plan::{MetadataQuorum, Plan, PlannedTopic};
pub use contradiction::contradiction;
pub use injected::injected_failures;
pub use known_bugs::known_bugs;
use rules::BrokenRule;
use settings::{Group, Log, Quorum, Writer};
use storage::Storage;

/// Returns all guarantees of a plan, both kept and broken: flows, then the topics, groups and quorum of each cluster.
/// Returns none if the plan has an [uncovered library](uncovered_library).
pub fn promises(plan: &Plan) -> Vec<Guarantee> {
    if uncovered_library(plan).is_some() {
        return Vec::new();
    }
    // The clients that a failback starts have the settings of their originals.
    let mut first = plan.clone();
    first.producers.retain(|producer| !plan.multi_cluster.moved_clients.contains(&producer.host));
    first.members.retain(|member| !plan.multi_cluster.moved_clients.contains(&member.host));
    let mut all = [mirrors::promises(plan), of_cluster(&first)].concat();
    for (other, site) in plan.sites.iter().flat_map(|sites| sites.others.iter().zip(&sites.all[1..])) {
        for mut promise in of_cluster(other) {
            promise.subject += &format!("@{}", site.name);
            promise.details.cluster = Some(site.name.clone());
            all.push(promise);
        }
    }
    all
}

/// Returns the name of a client library of the plan for which the rules do not hold. They know Java and librdkafka.
pub fn uncovered_library(plan: &Plan) -> Option<&'static str> {
    plan.clusters().flat_map(Plan::libraries).find_map(|library| Some(library.row()?.name))
}

/// Describes the change that turns a feature on in a cluster of this release.
pub fn describe_feature(feature: &str, release: broker::release::Release) -> String {
    match release.needed_for(feature) {
        Some(first) => format!("{feature}=1 (needs Kafka {first})"),
        None => format!("{feature}=1"),
    }
}

fn of_cluster(plan: &Plan) -> Vec<Guarantee> {
    let mut all = of_initial_config(plan);
    let mut changed = plan.clone();
    for fault in &plan.faults {
        let is_changed = match &fault.action {
            FaultAction::Operate { operation, refused: None } => operator::apply(&mut changed, operation),
            FaultAction::Migrate(action) => operator::migrate(&mut changed, action.to),
            action => operator::upgrade(&mut changed, action),
        };
        if !is_changed {
            continue;
        }
        for later in of_initial_config(&changed) {
            let same = |known: &&mut Guarantee| {
                (&known.subject, known.failure_mode) == (&later.subject, later.failure_mode)
            };
            if let Some(kept) = all.iter_mut().find(same).filter(|known| strength(&later) < strength(known)) {
                let because = later.reason.map(|because| format!("{because} after fault {}", fault.id));
                let details = GuaranteeDetails { initially_unsynced: false, ..later.details };
                *kept = Guarantee { reason: because, details, ..later };
            }
        }
    }
    all
}

/// Orders guarantees from an unconditional risk to an unconditional guarantee.
fn strength(guarantee: &Guarantee) -> u8 {
    match (guarantee.holds, &guarantee.condition) {
        (false, None) => 0,
        (false, Some(_)) => 1,
        (true, Some(_)) => 2,
        (true, None) => 3,
    }
}

fn of_initial_config(plan: &Plan) -> Vec<Guarantee> {
    let mut all: Vec<Guarantee> = plan.topics.iter().flat_map(|topic| of_topic(plan, topic)).collect();
    let mut groups = VecSet::new();
    for member in plan.members.iter().filter(|member| groups.insert(&member.group)) {
        let mut kinds: Vec<_> = plan.members.iter().filter(|other| other.group == member.group).collect();
        kinds.dedup_by(|left, right| {
            (&left.config, &left.topics, &left.processing, left.is_static)
                == (&right.config, &right.topics, &right.processing, right.is_static)
        });
        let settings: Vec<Group> = kinds.into_iter().map(|member| Group::of(plan, member)).collect();
        let transactions =
            if member.transactional_id().is_some() { Some(Log::of_transactions(plan)) } else { None };
        let logs: Vec<Log> = std::iter::once(Log::of_offsets(plan)).chain(transactions).collect();
        let mut own = of_group(plan, &member.group, &logs, rules::GROUPS, &settings);
        // A group that cannot work at all survives nothing.
        if settings.iter().all(|group| group.blocking_setting.is_some()) {
            own.retain(|guarantee| !guarantee.holds);
        }
        all.extend(own);
    }
    for (id, group) in &plan.share_groups {
        let logs = [
            Log { records: "group memberships in __consumer_offsets", ..Log::of_offsets(plan) },
            Log::of_share_state(plan),
        ];
        all.extend(of_group(plan, id, &logs, &shares::rules(), &[shares::ShareGroup { plan, group }]));
    }
    let tables = match plan.quorum() {
        MetadataQuorum::KRaft => &[rules::QUORUM, racks::QUORUM, removal::QUORUM][..],
        MetadataQuorum::ZooKeeper => &[zookeeper::ENSEMBLE],
    };
    let of_quorum = |failure_mode| {
        let broken = tables.iter().flat_map(|all| rules::broken(all, &Quorum::of(plan), failure_mode));
        promise(&GuaranteeSubject::Cluster, failure_mode, broken.collect())
    };
    let mut own = Vec::from([FailureMode::DiskLoss, FailureMode::NodeOutage].map(of_quorum));
    own.extend(racks::FAILURE_MODES.map(of_quorum));
    conditions::add_for_quorum(&mut own, plan);
    all.extend(own);
    all.retain(|promise| !plan.racks.is_empty() || !racks::FAILURE_MODES.contains(&promise.failure_mode));
    all
}

/// Returns the guarantees of a group, from the internal topics that store it and the settings of its members.
fn of_group<S: rules::Settings>(
    plan: &Plan,
    id: &str,
    logs: &[Log],
    table: &[rules::Rule<S>],
    settings: &[S],
) -> Vec<Guarantee> {
    let subject = GuaranteeSubject::Group { id: id.to_owned() };
    let modes = FailureMode::ALL.into_iter().filter(|failure_mode| {
        *failure_mode != FailureMode::ProducerRetry && !storage::FAILURE_MODES.contains(failure_mode)
    });
    let of_mode = |failure_mode| {
        let of_logs = logs.iter().flat_map(|log| remedy::broken_rules(log, failure_mode));
        let of_members = settings.iter().flat_map(|group| rules::broken(table, group, failure_mode));
        promise(&subject, failure_mode, of_logs.chain(of_members).collect())
    };
    let mut own = Vec::from_iter(modes.map(of_mode));
    conditions::add_for_group(&mut own, plan, id);
    own
}

/// Returns the guarantees of a topic, listed separately for writers whose guarantees differ.
fn of_topic(plan: &Plan, topic: &PlannedTopic) -> Vec<Guarantee> {
    let mut writers = Writer::all(plan, &topic.name);
    if writers.is_empty() {
        // Assume a producer with Kafka's defaults.
        writers.push(Writer::default());
    }
    let mut kinds: Vec<(Vec<String>, Vec<Guarantee>)> = Vec::new();
    for writer in writers {
        let name = writer.name.clone();
        let promises = of_writer(plan, topic, writer);
        match kinds.iter_mut().find(|(_, known)| *known == promises) {
            Some((names, _)) => names.push(name),
            None => kinds.push((vec![name], promises)),
        }
    }
    let is_same_for_all = kinds.len() == 1;
    let named = |(names, promises): (Vec<String>, Vec<Guarantee>)| {
        let others = if names.len() > 1 { format!(" and {} more", names.len() - 1) } else { String::new() };
        let producers = (!is_same_for_all).then(|| format!("{}{others}", names[0]));
        let subject = GuaranteeSubject::Topic { name: topic.name.clone(), producers };
        promises.into_iter().map(move |promise| Guarantee {
            subject: subject.to_string(),
            details: GuaranteeDetails { subject: subject.clone(), ..promise.details },
            ..promise
        })
    };
    kinds.into_iter().flat_map(named).collect()
}

fn of_writer(plan: &Plan, topic: &PlannedTopic, writer: Writer) -> Vec<Guarantee> {
    let (topic_storage, log) = (Storage::of(plan, topic, &writer), Log::of_topic(plan, topic, writer));
    let tiered = tiered::Tiered::of(plan, topic, topic_storage.disk_bytes);
    let modes = FailureMode::ALL.into_iter().filter(|failure_mode| {
        *failure_mode != FailureMode::Rebalance
            && topic_storage.is_exposed_to(*failure_mode, &log.writer)
            && (tiered.is_some() || !tiered::FAILURE_MODES.contains(failure_mode))
    });
    let state =
        if log.writer.config.transactional_id.is_some() { Some(Log::of_transactions(plan)) } else { None };
    let broken = |failure_mode| {
        let of_state =
            state.as_ref().map(|state| remedy::broken_rules(state, failure_mode)).unwrap_or_default();
        [
            remedy::broken_rules(&log, failure_mode),
            of_state,
            rules::broken(storage::RULES, &topic_storage, failure_mode),
            tiered.iter().flat_map(|topic| rules::broken(tiered::RULES, topic, failure_mode)).collect(),
        ]
        .concat()
    };
    let subject = GuaranteeSubject::Topic { name: topic.name.clone(), producers: None };
    let mut own =
        Vec::from_iter(modes.map(|failure_mode| promise(&subject, failure_mode, broken(failure_mode))));
    conditions::add_for_topic(&mut own, plan, &log.writer, &topic_storage);
    own
}

/// Builds a guarantee from the rules that it breaks. All of them are named, because all their remedies are
/// needed. A condition that only some of them have is stated with their effects.
fn promise(subject: &GuaranteeSubject, failure_mode: FailureMode, broken: Vec<BrokenRule>) -> Guarantee {
    let internal_topics: VecSet<&str> = broken.iter().filter_map(|rule| rule.internal_topic).collect();
    let details = GuaranteeDetails {
        subject: subject.clone(),
        cluster: None,
        internal_topics: internal_topics.into_iter().map(str::to_owned).collect(),
        initially_unsynced: broken.iter().any(|rule| rule.setting.because == Guarantee::UNSYNCED),
    };
    let is_needed =
        |rule: &BrokenRule| broken.iter().all(|other| other.setting.condition == rule.setting.condition);
    let condition = broken.first().filter(|rule| is_needed(rule)).and_then(|rule| rule.setting.condition);
    let is_certain =
        |effect: &str| broken.iter().any(|rule| rule.effect == effect && rule.setting.condition.is_none());
    let effects = broken.iter().map(|rule| match rule.setting.condition {
        Some(own) if condition.is_none() && !is_certain(&rule.effect) => format!("{} {own}", rule.effect),
        _ => rule.effect.clone(),
    });
    Guarantee {
        subject: subject.to_string(),
        details,
        failure_mode,
        holds: broken.is_empty(),
        condition: condition.map(str::to_owned),
        risk: join_distinct(effects, "; "),
        reason: join_distinct(broken.iter().map(|rule| &rule.setting.because), " and "),
        remedy: join_distinct(broken.iter().flat_map(|rule| &rule.setting.remedy), " and "),
        causes: broken
            .iter()
            .flat_map(|rule| rule.causes)
            .copied()
            .collect::<VecSet<_>>()
            .into_iter()
            .collect(),
        source: join_distinct(broken.iter().flat_map(|rule| rule.source.split(", ")), ", "),
    }
}

/// Joins the parts in order, without repetitions. Returns `None` if there are none.
fn join_distinct(parts: impl Iterator<Item = impl ToString>, separator: &str) -> Option<String> {
    let mut seen = VecSet::new();
    let texts = Vec::from_iter(parts.map(|part| part.to_string()).filter(|text| seen.insert(text.clone())));
    if texts.is_empty() {
        return None;
    }
    Some(texts.join(separator))
}

#[cfg(test)]
mod tests;
