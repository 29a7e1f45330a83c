//! Splits a file with several `[[cluster]]` tables into one tree for each cluster, and checks what spans clusters.

use super::Walk;
use crate::diagnostic::Diagnostic;
use crate::model::{FaultAction, Micros, Phase, PhaseEnd, PhaseKind, Scenario, SiteAction};
use crate::overrides::element_name;
use crate::syntax::tree::{Entry, Node, Table, Val};

/// The lists whose tables may name their cluster, each with the key that has a default by position.
const DIVIDED: [(&str, Option<&str>); 9] = [
    ("topic", None),
    ("producer", Some("name")),
    ("consumer", Some("name")),
    ("group", None),
    ("share_group", None),
    ("transform", Some("name")),
    ("stream", None),
    ("restart_policy", None),
    ("fault", Some("id")),
];
/// The top-level keys that every cluster reads. The first cluster reads the others.
const SHARED: [&str; 9] =
    ["format", "name", "timing", "defects", "allow", "broker", "controller", "data", "checks"];

/// The names that a cluster's faults may use although it does not declare them.
#[derive(Debug, Default)]
pub(super) struct SiteNames {
    pub clusters: Vec<String>,
    topics: Vec<String>,
    pub groups: Vec<String>,
    /// The name and size of each client table that a failover can move.
    pub movable_clients: Vec<(String, u32)>,
}

impl SiteNames {
    /// Adds the names of what a failover can move away from the first cluster.
    pub fn add_movable_clients(&mut self, first: &Scenario) {
        for (table, count) in super::names::client_names(first) {
            let mut staying = first
                .consumers
                .iter()
                .map(|consumer| &consumer.name)
                .chain(first.sites.mirrors.iter().map(|mirror| &mirror.name));
            if staying.all(|name| name != table) {
                self.movable_clients.push((table.to_owned(), count));
            }
        }
        self.groups.extend(first.group_ids().map(|id| id.to_string()));
        self.groups.extend(first.share_groups.iter().map(|group| group.id.clone()));
        self.topics.extend(first.stream_topics.keys().cloned());
    }

    /// Returns whether any cluster has a topic with this name, or it names a copy of one.
    pub fn has_topic(&self, name: &str) -> bool {
        let is_copy = |cluster: &String| {
            name.strip_prefix(cluster)
                .and_then(|rest| rest.strip_prefix('.'))
                .is_some_and(|rest| self.has_topic(rest))
        };
        self.topics.iter().any(|topic| topic == name) || self.clusters.iter().any(is_copy)
    }
}

fn list<'t>(root: &'t Table, key: &str) -> &'t [Node] {
    root.get(key).and_then(|entry| entry.node.as_array()).unwrap_or_default()
}

fn text<'t>(node: &'t Node, key: &str) -> Option<&'t str> {
    child(node, key)?.as_str()
}

/// Sorts the `[[cluster]]` tables, so that their order in the file has no effect on a run. The first stays in place if
/// another table belongs to it by default.
pub(crate) fn order_clusters(root: &mut Table) {
    let Some(declared) = list(root, "cluster").first() else { return };
    let first = if uses_default_cluster(root) { text(declared, "name") } else { cluster_of_clients(root) };
    let first = first.map(str::to_owned);
    for entry in root.entries.iter_mut().filter(|entry| entry.key == "cluster") {
        if let Val::Array(clusters) = &mut entry.node.value {
            clusters.sort_by_key(|cluster| {
                let name = text(cluster, "name").map(str::to_owned);
                (name != first, name)
            });
        }
    }
}

fn child<'t>(node: &'t Node, key: &str) -> Option<&'t Node> {
    Some(&node.as_table()?.get(key)?.node)
}

/// Returns whether any table refers to the first cluster without naming it.
fn uses_default_cluster(root: &Table) -> bool {
    let keys = ["cluster", "lose_site", "partition_sites", "failover"];
    let mut tables = DIVIDED.iter().flat_map(|(key, _)| list(root, key));
    tables.any(|table| keys.iter().all(|key| child(table, key).is_none()))
        || list(root, "phase").iter().any(|phase| child(phase, "until").is_some())
        || root.get("network").is_some_and(|network| child(&network.node, "link").is_some())
        || root.get("application").is_some()
}

/// Returns the cluster that the first failover leaves or, without one, the cluster of the first topic.
fn cluster_of_clients(root: &Table) -> Option<&str> {
    let target = list(root, "fault").iter().find_map(|fault| text(child(fault, "failover")?, "to"));
    match list(root, "mirror").iter().find(|mirror| text(mirror, "to") == target) {
        Some(mirror) => text(mirror, "from"),
        None => text(list(root, "topic").first()?, "cluster"),
    }
}

/// Returns the tree of each cluster, as a file with only that cluster would have it. There is at least one.
pub(super) fn split(walk: &mut Walk<'_>, mut root: Table) -> Vec<Table> {
    order_clusters(&mut root);
    let clusters = list(&root, "cluster");
    if clusters.is_empty() {
        return vec![root];
    }
    super::names::unique(walk, &root, "cluster", "cluster", "name");
    super::names::unique(walk, &root, "fault", "fault", "id");
    for unnamed in clusters.iter().filter(|node| text(node, "name").is_none()) {
        let finding = Diagnostic::error("scn::missing_key", "[[cluster]] is missing the required key `name`");
        walk.report(
            finding.at(walk.first_line(unnamed.span), "").help("MirrorMaker uses it as the cluster's alias"),
        );
    }
    let names =
        |key, name| list(&root, key).iter().filter_map(|node| text(node, name)).map(str::to_owned).collect();
    walk.sites = SiteNames {
        clusters: names("cluster", "name"),
        topics: names("topic", "name"),
        groups: names("group", "id"),
        movable_clients: Vec::new(),
    };
    let cluster_names = &walk.sites.clusters;
    clusters
        .iter()
        .enumerate()
        .map(|(index, cluster)| tree_of(&root, cluster, index == 0, cluster_names))
        .collect()
}

fn tree_of(root: &Table, cluster: &Node, is_first: bool, cluster_names: &[String]) -> Table {
    // The first cluster reports an unknown name.
    let is_own = |node: &Node| match text(node, "cluster")
        .filter(|name| cluster_names.iter().any(|cluster| cluster == name))
    {
        None => is_first,
        name => name == text(cluster, "name"),
    };
    let entry = |entry: &Entry| {
        let value = match (DIVIDED.iter().find(|(key, _)| *key == entry.key), entry.node.as_array()) {
            (Some((key, id)), Some(items)) => {
                let of_cluster = items.iter().enumerate().filter(|(_, node)| is_own(node));
                Val::Array(
                    of_cluster
                        .map(|(index, node)| with_default(node, *id, element_name(node, key, index)))
                        .collect(),
                )
            }
            _ => {
                if entry.key == "cluster" {
                    return Some(Entry { node: cluster.clone(), ..entry.clone() });
                } else if is_first || SHARED.contains(&entry.key.as_str()) {
                    entry.node.value.clone()
                } else {
                    return None;
                }
            }
        };
        Some(Entry { node: Node { span: entry.node.span, value }, ..entry.clone() })
    };
    Table { entries: root.entries.iter().filter_map(entry).collect() }
}

/// Returns a table with this value for a key that it lacks.
fn with_default(node: &Node, key: Option<&str>, value: String) -> Node {
    let mut node = node.clone();
    if let (Val::Table(table), Some(key)) = (&mut node.value, key)
        && table.get(key).is_none()
    {
        let value = Node { span: node.span, value: Val::Str(value) };
        table.entries.push(Entry { key: key.to_owned(), key_span: node.span, node: value });
    }
    node
}

/// Returns the run phases of a further cluster. A phase ends when it is over in every cluster, and its condition is
/// about the first.
pub(super) fn run_phases(first: &Scenario) -> Vec<Phase> {
    let run_phase = |phase: &Phase| match phase.end {
        PhaseEnd::Until { .. } => Phase { end: PhaseEnd::For { length: Micros(0) }, ..phase.clone() },
        _ => phase.clone(),
    };
    first.phases.iter().filter(|phase| phase.kind == PhaseKind::Run).map(run_phase).collect()
}

/// Adds a further cluster to the scenario of the first, which gives it the settings of the whole run.
pub(super) fn add_cluster(walk: &mut Walk<'_>, first: &mut Scenario, mut other: Scenario) {
    for fault in other.faults.iter().filter(|fault| matches!(fault.action, FaultAction::Site(_))) {
        let message = format!(
            "`{}` names its own clusters: remove the fault's `cluster`",
            fault.action.fault_type().key()
        );
        walk.bad_value(fault.action_span, message);
    }
    other.network = first.network.clone();
    other.disk = first.disk.clone();
    other.chaos = first.chaos.clone();
    other.swarm = first.swarm.clone();
    other.tiered_storage = first.tiered_storage.clone();
    other.network.links.clear();
    for (other_phase, phase) in other.phases.iter_mut().zip(&first.phases) {
        other_phase.heal.clone_from(&phase.heal);
    }
    first.sites.others.push(other);
}

/// Checks the flows, and that one leads to the target of each failover.
pub(super) fn check(walk: &mut Walk<'_>, scenario: &Scenario) {
    let mirrors = &scenario.sites.mirrors;
    let first = scenario.cluster.name.as_deref().unwrap_or_default();
    for (index, mirror) in mirrors.iter().enumerate() {
        let span = walk.first_line(mirror.span);
        if mirror.from == mirror.to {
            walk.bad_value(span, "`from` and `to` must be different clusters");
        } else if mirrors[..index].iter().any(|other| (&other.from, &other.to) == (&mirror.from, &mirror.to))
        {
            walk.bad_value(
                span,
                format!("there is already a flow from `{}` to `{}`: merge the two", mirror.from, mirror.to),
            );
        }
    }
    for fault in &scenario.faults {
        let FaultAction::Site(SiteAction::Failover(failover)) = &fault.action else { continue };
        let to = &failover.to;
        if to != first && !mirrors.iter().any(|mirror| mirror.from == first && mirror.to == *to) {
            let finding =
                Diagnostic::error("scn::bad_value", format!("nothing is mirrored from `{first}` to `{to}`"));
            let help = format!("add a [[mirror]] with from = \"{first}\" and to = \"{to}\"");
            walk.report(finding.at(fault.action_span, "").help(help));
        }
    }
}

impl Walk<'_> {
    /// Reads the name of one of several clusters.
    pub(crate) fn cluster_name(&mut self, node: &Node) -> Option<String> {
        let name = self.text(node)?;
        let known = self.sites.clusters.clone();
        if known.len() < 2 {
            let finding = Diagnostic::error("scn::unknown_cluster", "the file has only one cluster");
            self.report(
                finding.at(node.span, "").help("declare each cluster in a [[cluster]] table with a `name`"),
            );
        } else if known.contains(&name) {
            return Some(name);
        } else {
            let known: Vec<_> = known.iter().map(String::as_str).collect();
            self.unknown_word("scn::unknown_cluster", "cluster", &name, &known, node.span);
        }
        None
    }

    /// Reads the names of two different clusters.
    pub(crate) fn two_clusters(&mut self, node: &Node) -> Option<[String; 2]> {
        match node.as_array() {
            Some([left, right]) if left.value != right.value => {
                Some([self.cluster_name(left)?, self.cluster_name(right)?])
            }
            _ => {
                self.bad_value(
                    node.span,
                    "expected the names of two clusters, such as [\"primary\", \"backup\"]",
                );
                None
            }
        }
    }
}
