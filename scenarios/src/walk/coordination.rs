//! Refuses the settings, targets and faults that a cluster with KRaft, or one with ZooKeeper, does not have.
//!
//! Limit (ZooKeeper mode): a cluster that starts in ZooKeeper mode runs Kafka 3.9, and cannot be upgraded.
//! After a migration it keeps the features of that release: classic groups, no eligible leader replicas, and
//! a static quorum. Migrate in one scenario, and upgrade in another.

use super::Walk;
use super::names::value_of;
use crate::catalogue::Section;
use crate::diagnostic::Diagnostic;
use crate::model::{Coordination, Fault, FaultAction, Links, Operation, Scenario, Span};
use crate::syntax::tree::Table;

const USE_ZOOKEEPER: &str = "set `coordination = \"zookeeper\"` in [cluster]";

/// Checks a scenario against its `coordination`, after the whole file has been read.
pub(super) fn check(walk: &mut Walk<'_>, scenario: &Scenario, root: &Table) {
    let coordination = scenario.cluster.coordination;
    check_configs(walk, coordination, scenario.has_migration());
    if coordination == Coordination::Zookeeper {
        check_zookeeper_cluster(walk, scenario, root);
    }
    for fault in &scenario.faults {
        check_fault(walk, scenario, fault);
    }
}

/// Checks one fault against the scenario's `coordination`.
pub(super) fn check_fault(walk: &mut Walk<'_>, scenario: &Scenario, fault: &Fault) {
    super::migration::check_fault(walk, scenario, fault);
    match scenario.cluster.coordination {
        Coordination::Kraft => check_kraft_fault(walk, fault),
        Coordination::Zookeeper => check_zookeeper_fault(walk, fault, scenario.has_migration()),
    }
}

/// Checks a reference to a ZooKeeper server. `servers` is the largest size of the ensemble, if there is one.
pub(super) fn check_server(walk: &mut Walk<'_>, id: u32, servers: Option<u32>, span: Span) {
    let finding = match servers {
        Some(count) if id < count => return,
        Some(count) => {
            let last = count.saturating_sub(1);
            let message = format!("there is no ZooKeeper server {id}: servers are numbered from 0 to {last}");
            Diagnostic::error("scn::unknown_node", message)
        }
        None => Diagnostic::error("scn::unknown_node", "a cluster with KRaft has no ZooKeeper servers").help(
            format!("{USE_ZOOKEEPER}, or write `controllers` or `controller(n)`, which fit both kinds"),
        ),
    };
    walk.report(finding.at(span, ""));
}

fn refuse_with_zookeeper(walk: &mut Walk<'_>, what: &str, reason: &str, span: Span) {
    let message = format!("{what} does not exist in ZooKeeper mode (Kafka 3.9): {reason}");
    let finding = Diagnostic::error("scn::not_in_this_mode", message).at(span, "");
    walk.report(finding.help("remove it, or set `coordination = \"kraft\"` in [cluster]"));
}

/// Refuses the configs that ZooKeeper mode lacks. Those that KRaft lacks only get a warning, because they
/// remain in the files of migrated brokers. A migration brings those of KRaft itself.
fn check_configs(walk: &mut Walk<'_>, coordination: Coordination, has_migration: bool) {
    for (section, name, value, span) in walk.configs.clone() {
        let is_of_node = matches!(section, Section::Broker | Section::Controller);
        let missing = if is_of_node { walk.language.lacks_config(coordination, &name) } else { None };
        match (coordination, missing) {
            (Coordination::Kraft, Some(reason)) => {
                walk.warn_ignored(section, &[(&name, span)], &format!("no effect with KRaft: {reason}"));
            }
            (Coordination::Zookeeper, Some(_)) if has_migration && !is_newer_than_migration(&name) => {}
            (Coordination::Zookeeper, Some(reason)) => {
                refuse_with_zookeeper(walk, &format!("`{name}`"), reason, span);
            }
            (Coordination::Zookeeper, None) if name == "group.protocol" && value != "classic" => {
                let what = format!("`group.protocol = \"{value}\"`");
                refuse_with_zookeeper(walk, &what, "brokers support only the classic protocol", span);
            }
            _ => {}
        }
    }
}

/// Returns whether a config belongs to a feature that a cluster still lacks after its migration.
fn is_newer_than_migration(name: &str) -> bool {
    name.starts_with("group.") || name == "cordoned.log.dirs"
}

fn check_zookeeper_cluster(walk: &mut Walk<'_>, scenario: &Scenario, root: &Table) {
    let entry = |key| value_of(root, "cluster")?.as_table()?.get(key);
    if let Some(entry) = entry("observers")
        && scenario.cluster.observers.max() > Some(0)
    {
        refuse_with_zookeeper(walk, "`observers`", "there are no KRaft controllers", entry.key_span);
    }
    let Some(entry) = entry("features") else { return };
    for (name, level) in scenario.cluster.features.iter().filter(|(_, level)| **level > 0) {
        let span = walk.config_span(Some(&entry.node), name).unwrap_or(entry.key_span);
        refuse_with_zookeeper(
            walk,
            &format!("level {level} of `{name}`"),
            "only KRaft has feature levels",
            span,
        );
    }
}

fn check_zookeeper_fault(walk: &mut Walk<'_>, fault: &Fault, has_migration: bool) {
    if fault.action.new_release().is_some() {
        let message = "`upgrade` is not simulated for a cluster that starts in ZooKeeper mode";
        let finding = Diagnostic::error("scn::not_in_this_mode", message).at(fault.action_span, "");
        return walk.report(
            finding.help("rehearse it in a scenario with `coordination = \"kraft\"` and `release = \"3.9\"`"),
        );
    }
    let FaultAction::Operate { operation, .. } = &fault.action else { return };
    let (what, reason) = match operation {
        Operation::Finalize { .. } => ("`finalize`", "no feature level can be changed"),
        Operation::Unregister { .. } => ("`unregister`", "a registration ends with its session"),
        Operation::UpdateFeature { .. } => ("`update_feature`", "no feature level can be changed"),
        Operation::AddVoter { .. } => ("`add_voter`", "there is no KRaft quorum"),
        Operation::RemoveVoter { .. } => ("`remove_voter`", "there is no KRaft quorum"),
        _ => return,
    };
    if !has_migration {
        return refuse_with_zookeeper(walk, what, reason, fault.action_span);
    }
    let message = format!("{what} is not simulated in a scenario that migrates to KRaft");
    let finding = Diagnostic::error("scn::not_in_this_mode", message).at(fault.action_span, "");
    walk.report(finding.help("move it to a scenario with `coordination = \"kraft\"`"));
}

fn check_kraft_fault(walk: &mut Walk<'_>, fault: &Fault) {
    let (what, instead) = match &fault.action {
        FaultAction::ExpireSession { .. } => ("`expire_session`", ", or use `fence`"),
        FaultAction::BackupZookeeper { .. } => ("`backup_zookeeper`", ""),
        FaultAction::RestoreZookeeper { .. } => ("`restore_zookeeper`", ""),
        FaultAction::Migrate(_) => ("`migrate`", ""),
        FaultAction::Znode(_) => ("`znode`", ""),
        FaultAction::Partition { links: Links::Zookeeper, .. } => {
            ("`links = \"zookeeper\"`", ", or use `links = \"controller\"`")
        }
        _ => return,
    };
    let message = format!("{what} needs ZooKeeper, and this cluster uses KRaft");
    let finding = Diagnostic::error("scn::not_in_this_mode", message).at(fault.action_span, "");
    walk.report(finding.help(format!("{USE_ZOOKEEPER}{instead}")));
}
