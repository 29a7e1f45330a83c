//! Reads Kafka releases, and reports the settings that a scenario's releases lack.

use super::Walk;
use super::names::value_of;
use crate::catalogue::Section;
use crate::diagnostic::Diagnostic;
use crate::language::KafkaRelease;
use crate::model::{Coordination, FaultAction, Operation, Scenario, Span};
use crate::syntax::tree::{Node, Table, Val};

impl<'a> Walk<'a> {
    /// Reads a version such as `"3.9"`, `3.9` or `"3.9.1"`, and returns the name of its release.
    pub(crate) fn release(&mut self, node: &Node) -> Option<String> {
        let (Val::Str(version) | Val::Decimal(version)) = &node.value else {
            self.wrong_type(node, "a release is a version such as \"3.9\"");
            return None;
        };
        match (self.language.release_rules.find)(version) {
            Ok(name) => Some(name.to_owned()),
            Err(nearest) => {
                let names: Vec<_> = self.language.releases.iter().map(|release| release.name).collect();
                let finding =
                    Diagnostic::error("scn::unknown_release", format!("Kafka {version} is not simulated"));
                let help =
                    format!("the nearest release is \"{nearest}\"; the others are {}", names.join(", "));
                self.report(finding.at(node.span, "").help(help));
                None
            }
        }
    }

    /// Reads the release of an `upgrade`.
    pub(crate) fn new_release(&mut self, node: &Node) -> Option<Option<String>> {
        self.release(node).map(Some)
    }

    /// Returns the release with which a cluster starts.
    pub(super) fn initial_release(&self, scenario: &Scenario) -> Option<&'a KafkaRelease> {
        let is_selected = |release: &&KafkaRelease| match &scenario.cluster.release {
            Some(name) => release.name == name,
            None => release.has_zookeeper_mode || scenario.cluster.coordination == Coordination::Kraft,
        };
        self.language.releases.iter().rfind(is_selected)
    }

    /// Returns the level of a feature at the start of a run.
    pub(super) fn initial_level(&self, scenario: &Scenario, feature: &str) -> i16 {
        let given = &scenario.cluster.features;
        self.initial_release(scenario)
            .map_or(0, |release| (self.language.release_rules.initial_level)(release.name, feature, given))
    }

    fn cluster_span(&self, root: &Table, key: &str) -> Option<Span> {
        Some(value_of(value_of(root, "cluster")?.as_table()?, key)?.span)
    }
}

/// Checks a scenario against its releases, after the whole file has been read.
pub(super) fn check(walk: &mut Walk<'_>, scenario: &Scenario, root: &Table) {
    let Some(initial) = walk.initial_release(scenario) else { return };
    if scenario.cluster.coordination == Coordination::Zookeeper {
        check_zookeeper_mode(walk, initial, root);
    } else {
        check_features(walk, scenario, initial, root);
    }
    check_configs(walk, scenario, initial);
}

fn check_zookeeper_mode(walk: &mut Walk<'_>, release: &KafkaRelease, root: &Table) {
    let simulated = walk.language.releases.iter().rfind(|other| other.has_zookeeper_mode);
    if let (false, Some(simulated), Some(span)) =
        (release.has_zookeeper_mode, simulated, walk.cluster_span(root, "release"))
    {
        let message = format!(
            "ZooKeeper mode is simulated only for Kafka {}, the last release that has it",
            simulated.name
        );
        let help = format!("set `release = \"{}\"`, or `coordination = \"kraft\"`", simulated.name);
        walk.report(Diagnostic::error("scn::not_in_this_release", message).at(span, "").help(help));
    }
}

/// Reports the initial feature levels that `kafka-storage format` refuses.
fn check_features(walk: &mut Walk<'_>, scenario: &Scenario, release: &KafkaRelease, root: &Table) {
    let table =
        value_of(root, "cluster").and_then(Node::as_table).and_then(|table| value_of(table, "features"));
    for (name, level) in &scenario.cluster.features {
        let Some(span) = walk.config_span(table, name).or(table.map(|table| table.span)) else { continue };
        let required = (walk.language.release_rules.required_metadata_version)(name, *level);
        let (message, help) = if *level > release.max_level(name) {
            let Some(first) = walk.language.releases.iter().find(|other| *level <= other.max_level(name))
            else {
                continue;
            };
            (
                format!("Kafka {} does not support level {level} of `{name}`", release.name),
                format!(
                    "give a level of at most {}, or set `release = \"{}\"`",
                    release.max_level(name),
                    first.name
                ),
            )
        } else if walk.initial_level(scenario, "metadata.version") < required {
            (
                format!("level {level} of `{name}` depends on metadata.version {required}"),
                "remove one of the two".to_owned(),
            )
        } else {
            continue;
        };
        walk.report(Diagnostic::error("scn::bad_feature_level", message).at(span, "").help(help));
    }
}

/// Reports the configs that were added later. A node ignores such a config in its file, and a request fails.
fn check_configs(walk: &mut Walk<'_>, scenario: &Scenario, initial: &KafkaRelease) {
    let is_used = |release: &&KafkaRelease| {
        let mut upgrades = scenario.faults.iter().filter_map(|fault| fault.action.new_release());
        release.name == initial.name || upgrades.any(|name| name == release.name)
    };
    let newest = walk.language.releases.iter().rfind(is_used).unwrap_or(initial);
    let is_altered = |name: &str| {
        scenario.faults.iter().any(|fault| {
            matches!(&fault.action, FaultAction::Operate { operation: Operation::Alter { config, .. }, .. } if config.contains_key(name))
        })
    };
    for (section, name, value, span) in walk.configs.clone() {
        if name == "unclean.leader.election.enable" && value == "true" && !newest.elects_uncleanly {
            let first = walk.language.releases.iter().find(|other| other.elects_uncleanly);
            warn_ignored(walk, &name, first.unwrap_or(newest), span);
        }
        let is_created =
            section == Section::Topic && scenario.topics.iter().any(|topic| topic.config.contains_key(&name));
        let release = if is_created { initial } else { newest };
        // In ZooKeeper mode, `coordination.rs` gives the reason for most of them.
        let is_reported = walk.language.lacks_config(scenario.cluster.coordination, &name).is_some();
        if is_reported || !release.predates(section, &name) {
            continue;
        }
        let Some(first) =
            walk.language.releases.iter().rev().take_while(|other| !other.predates(section, &name)).last()
        else {
            continue;
        };
        if is_created || is_altered(&name) {
            let message = format!(
                "`{name}` does not exist in Kafka {}, and is rejected with INVALID_CONFIG",
                release.name
            );
            let help = format!("remove it, or set `release = \"{}\"` in [cluster]", first.name);
            walk.report(Diagnostic::error("scn::not_in_this_release", message).at(span, "").help(help));
        } else {
            warn_ignored(walk, &name, first, span);
        }
    }
}

fn warn_ignored(walk: &mut Walk<'_>, name: &str, first: &KafkaRelease, span: Span) {
    let message = format!("`{name}` has no effect before Kafka {}", first.name);
    walk.report(Diagnostic::warning("scn::ignored_by_release", message).at(span, ""));
}
