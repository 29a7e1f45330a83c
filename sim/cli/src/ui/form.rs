//! The settings, faults and targets that the page offers for a scenario.

use std::collections::BTreeMap;

use plan::{HostId, HostKind, Plan};
use scenarios::catalogue::Section;
use scenarios::draft::{Draft, Part};
use scenarios::model::{ClientLibrary, Scenario, Target, Trigger};
use serde::Serialize;
use simulator::language::LANGUAGE;
use simulator::remedies::clients::tables as client_tables;
use simulator::remedies::cluster::ClusterTables;

use super::action::FaultKind;

/// The kinds of configs that the page can add.
pub(super) const SECTIONS: [Section; 9] = [
    Section::Broker,
    Section::Controller,
    Section::Topic,
    Section::Producer,
    Section::Consumer,
    Section::ShareGroup,
    Section::Transform,
    Section::Stream,
    Section::Mirror,
];

/// What can be changed.
#[derive(Debug, Serialize)]
pub(super) struct Form {
    tables: Vec<FormTable>,
    faults: Vec<FormFault>,
    /// The faults that a machine of the picture can have, by its name.
    machines: BTreeMap<String, Menu>,
    /// The same for racks.
    racks: BTreeMap<String, Menu>,
    variants: Vec<String>,
}

/// The fields of one table of the file.
#[derive(Debug, Serialize)]
struct FormTable {
    title: String,
    fields: Vec<Field>,
    /// The path of its `config` table, and the name of their [`Section`].
    config: (String, &'static str),
}

#[derive(Debug, Serialize)]
struct Field {
    label: String,
    path: String,
    /// The value in the file, or else the one in effect.
    value: String,
    /// The possible values; empty if any can be typed.
    choices: Vec<&'static str>,
}

/// A `[[fault]]` table.
#[derive(Debug, Serialize)]
struct FormFault {
    /// The id by which the report refers to it.
    id: String,
    path: String,
    /// The line that says what happens.
    label: String,
    /// The value of `at`. It is empty if a time can replace another trigger, and null if the fault repeats.
    at: Option<String>,
    /// The value of `for`. It is empty if there is none, and null if the fault cannot have one.
    duration: Option<String>,
}

/// A target expression, with the faults that it can have and their labels.
#[derive(Debug, Serialize)]
struct Menu {
    target: String,
    faults: Vec<(FaultKind, &'static str)>,
}

impl Form {
    /// Returns the form with the values in a text, and the tables and defaults of a scenario; `None` if the text is not TOML.
    pub fn of(text: &str, scenario: &Scenario, plan: &Plan) -> Option<Form> {
        let draft = Draft::parse(text).ok()?;
        let file = File { draft: &draft, parts: draft.parts() };
        let mut form = Form {
            tables: Vec::new(),
            faults: Vec::new(),
            machines: BTreeMap::new(),
            racks: BTreeMap::new(),
            variants: scenario.variants.iter().map(|variant| variant.name.clone()).collect(),
        };
        for cluster in ClusterTables::all(&draft, scenario, plan) {
            form.tables.extend(file.nodes(cluster, plan.seed.0));
            form.tables.extend(file.topics(cluster));
            form.tables.extend(file.clients(cluster));
            form.faults.extend(file.faults(cluster));
        }
        for (index, mirror) in scenario.sites.mirrors.iter().enumerate() {
            let title = format!("MirrorMaker {}", mirror.name);
            let config = format!("mirror.{index}.config");
            form.tables.push(file.table(title, Vec::new(), config, Section::Mirror));
        }
        // The simulator's own clients have no table, and are no targets.
        let tables = client_tables(&ClusterTables::all(&draft, scenario, plan).take(1).collect::<Vec<_>>());
        let clients: Vec<_> = tables.iter().flat_map(|table| plan.clients_of_table(table.name)).collect();
        for (id, host) in plan.hosts().filter(|(id, host)| host.kind.is_server() || clients.contains(id)) {
            if let Some(target) = target_of(plan, id, &host.kind) {
                form.machines.insert(host.name.clone(), menu(plan, &target));
            }
        }
        for rack in plan.racks.keys() {
            form.racks.insert(rack.clone(), menu(plan, &Target::Rack(rack.clone())));
        }
        Some(form)
    }
}

/// Returns the expression that names exactly this host, if there is one.
fn target_of(plan: &Plan, host: HostId, kind: &HostKind) -> Option<Target> {
    let target = match kind {
        HostKind::Node { node_id, is_broker: true, .. } => Target::Broker(node_id.0.try_into().ok()?),
        HostKind::Node { .. } => Target::Controller(
            plan.controller_targets().iter().position(|controller| *controller == host)? as u32,
        ),
        HostKind::ZooKeeper { id } => Target::Zookeeper(*id),
        HostKind::Client { name } => Target::Client(name.clone()),
    };
    plan.static_members(&target).contains(&host).then_some(target)
}

fn menu(plan: &Plan, target: &Target) -> Menu {
    use FaultKind::*;
    let mut kinds = vec![Crash, PowerLoss, Shutdown, Pause, Isolate, IsolateFromBrokers, ReplaceDisk];
    if matches!(target, Target::Client(_)) {
        kinds.retain(|kind| ![PowerLoss, ReplaceDisk].contains(kind));
    }
    let members = plan.static_members(target);
    let brokers = plan.brokers();
    if !brokers.iter().any(|host| members.contains(host)) || brokers.iter().all(|host| members.contains(host))
    {
        kinds.retain(|kind| *kind != IsolateFromBrokers);
    }
    Menu { target: target.to_string(), faults: kinds.into_iter().map(|kind| (kind, kind.label())).collect() }
}

/// A scenario file with all its keys.
struct File<'a> {
    draft: &'a Draft,
    parts: Vec<Part>,
}

impl File<'_> {
    /// Returns the value at a path as the user would type it.
    fn value(&self, path: &str) -> Option<String> {
        let toml = self.draft.get(path)?.value;
        Some(serde_json::from_str(&toml).unwrap_or(toml))
    }

    fn field(&self, label: &str, path: String, default: impl ToString, choices: &[&'static str]) -> Field {
        let value = self.value(&path).unwrap_or_else(|| default.to_string());
        Field { label: label.to_owned(), path, value, choices: choices.to_vec() }
    }

    /// Creates a table with these fields, and with one for each other config that the file sets in it.
    fn table(&self, title: String, mut fields: Vec<Field>, config: String, section: Section) -> FormTable {
        for part in &self.parts {
            if let Some(name) = part.path.strip_prefix(&config).and_then(|rest| rest.strip_prefix('.'))
                && !fields.iter().any(|field| part.path == field.path)
                && self.draft.get(&config).is_some_and(|table| table.depth() + 1 == part.depth())
            {
                fields.push(self.field(name, part.path.clone(), "", &[]));
            }
        }
        FormTable { title, fields, config: (config, section.name()) }
    }

    fn nodes(&self, cluster: ClusterTables<'_>, seed: u64) -> Vec<FormTable> {
        let path = |key: &str| cluster.path(format!("cluster.{key}"));
        let releases: Vec<_> = LANGUAGE.releases.iter().map(|release| release.name).collect();
        let mut fields = vec![
            self.field("release", path("release"), cluster.plan.release, &releases),
            self.field("brokers", path("brokers"), cluster.plan.initial_broker_count(), &[]),
        ];
        if cluster.index == 0 {
            fields.push(self.field("seed", "seed".to_owned(), seed, &[]));
        }
        let mut tables = Vec::new();
        let mut title = "cluster";
        if let Some(name) = &cluster.scenario.cluster.name {
            tables.push(self.table(format!("cluster {name}"), fields, path("config"), Section::Broker));
            fields = Vec::new();
            title = "all brokers";
        }
        if cluster.index > 0 {
            return tables;
        }
        tables.push(self.table(title.to_owned(), fields, "broker.config".to_owned(), Section::Broker));
        if !cluster.plan.is_zookeeper_mode() {
            let config = "controller.config".to_owned();
            tables.push(self.table("controllers".to_owned(), Vec::new(), config, Section::Controller));
        }
        tables
    }

    fn topics(&self, cluster: ClusterTables<'_>) -> Vec<FormTable> {
        let mut tables = Vec::new();
        for (index, topic) in cluster.indexes("topic").zip(&cluster.plan.topics) {
            let field =
                |label, key, default: u32| self.field(label, format!("topic.{index}.{key}"), default, &[]);
            let min_isr = cluster.plan.topic_config(topic).min_insync_replicas;
            let fields = vec![
                field("partitions", "partitions", topic.partitions),
                field("replication factor", "replication_factor", topic.replication_factor),
                field("min.insync.replicas", "config.min.insync.replicas", min_isr as u32),
            ];
            let title = format!("topic {}", topic.name);
            let config = format!("topic.{index}.config");
            tables.push(self.table(title, fields, config, Section::Topic));
        }
        tables
    }

    fn clients(&self, cluster: ClusterTables<'_>) -> Vec<FormTable> {
        let libraries =
            [&[ClientLibrary::Java, ClientLibrary::Librdkafka][..], &ClientLibrary::WITH_ROW].concat();
        let libraries: Vec<_> = libraries.into_iter().map(ClientLibrary::name).collect();
        let mut tables = Vec::new();
        for client in client_tables(&[cluster]) {
            let path = &client.path;
            let mut fields = Vec::new();
            if ["producer", "group", "transform"].contains(&client.list) {
                fields.push(self.field("client library", format!("{path}.client"), libraries[0], &libraries));
            }
            if let Some((key, acks)) = client.config("acks", self.draft)
                && client.list == "producer"
            {
                fields.push(self.field("acks", format!("{path}.config.{key}"), acks, &["all", "1", "0"]));
            }
            let title = format!("{} {}", client.list.replace('_', " "), client.name);
            tables.push(self.table(title, fields, format!("{path}.config"), client.section));
        }
        tables
    }

    fn faults(&self, cluster: ClusterTables<'_>) -> Vec<FormFault> {
        let mut faults = Vec::new();
        for (index, fault) in cluster.indexes("fault").zip(&cluster.scenario.faults) {
            let path = format!("fault.{index}");
            let key = fault.action.key();
            let value = |key| self.value(&format!("{path}.{key}")).unwrap_or_default();
            let repeats = matches!(
                fault.trigger,
                Trigger::Every { .. }
                    | Trigger::When { once: false, .. }
                    | Trigger::After { once: false, .. }
            );
            faults.push(FormFault {
                id: fault.id.clone(),
                label: format!("{key} {}", value(key)),
                at: if repeats { None } else { Some(value("at")) },
                duration: if fault.action.lasts() { Some(value("for")) } else { None },
                path,
            });
        }
        faults
    }
}
