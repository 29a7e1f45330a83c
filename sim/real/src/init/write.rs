//! Generates the text of the scenario, formatted for editing by hand.

use std::collections::{BTreeMap, BTreeSet};

use scenarios::model::ConfigMap;
use serde_json::json;

use super::application::Application;
use super::mirrors::Flow;
use super::{ClusterDescription, fault_variants};
use crate::remote::in_scenario_order;

/// Returns the text of a scenario file that models the described real cluster.
pub fn scenario(description: &ClusterDescription, name: &str) -> String {
    let ids = in_scenario_order(description.brokers.keys().copied(), &description.voters);
    let mut out =
        "# Written by `kafkasim init`. The scenario has no faults; each variant adds a failure.\n".to_owned();
    out.extend(description.remarks().iter().map(|remark| format!("# - {remark}\n")));
    out += &format!("format = 1\nname = \"{}\"\ntime_limit = \"1h\"\n", sanitize(name));
    out += "# The variant slow-followers deliberately keeps the followers in the ISR.\n";
    out += "allow = [\"partition_shorter_than_lag\"]\n";
    let headers =
        description.cluster_names().into_iter().map(|name| format!("[[cluster]]\nname = \"{name}\""));
    let single_header = if description.flows.is_empty() { Some("[cluster]".to_owned()) } else { None };
    for header in headers.chain(single_header) {
        out += &cluster(&header, description, &ids);
    }
    for Flow { from, to, values, .. } in &description.flows {
        out += &format!("\n[[mirror]]\nfrom = \"{from}\"\nto = \"{to}\"\n");
        out += table("mirror.config", values).trim_start();
    }
    out += &(node_configs(description, &ids) + &topics(description, &ids) + &clients(description));
    out.extend(description.application.as_ref().map(stream));
    for variant in fault_variants(description) {
        let faults: String = variant.faults.iter().map(|fault| format!("  {{ {fault} }},\n")).collect();
        out += &format!(
            "\n# {}\n[[variant]]\nname = \"{}\"\nset.fault = [\n{faults}]\n",
            variant.title, variant.name
        );
    }
    out
}

/// Sanitises a name so that it can be used in targets and `--set` paths.
pub(super) fn sanitize(name: &str) -> String {
    name.replace(|c: char| !c.is_ascii_alphanumeric() && !"_-".contains(c), "-")
}

/// Formats a TOML table, or nothing if there are no settings. A name that is a prefix of another is quoted,
/// because it cannot be a dotted key. If it is a single word, quotes change nothing, so the other gets them too.
fn table(title: &str, settings: impl IntoIterator<Item = (impl ToString, impl ToString)>) -> String {
    let settings: ConfigMap =
        settings.into_iter().map(|(name, value)| (name.to_string(), value.to_string())).collect();
    let lines = settings.iter().map(|(name, value)| {
        let is_prefix = settings.keys().any(|other| other.starts_with(&format!("{name}.")));
        let extends_word = name.split_once('.').is_some_and(|(word, _)| settings.contains_key(word));
        let is_bare = value.parse::<i64>().is_ok_and(|number| number.to_string() == *value)
            || value.parse::<bool>().is_ok();
        let quoted =
            |text: &String, is_quoted| if is_quoted { json!(text).to_string() } else { text.clone() };
        format!("{} = {}\n", quoted(name, is_prefix || extends_word), quoted(value, !is_bare))
    });
    if settings.is_empty() { String::new() } else { format!("\n[{title}]\n{}", lines.collect::<String>()) }
}

fn cluster(header: &str, description: &ClusterDescription, ids: &[i32]) -> String {
    let brokers = || ids.iter().map(|id| &description.brokers[id]).enumerate();
    let mode = if description.is_combined() && !description.uses_zookeeper { "combined" } else { "isolated" };
    let mut out = format!("\n{header}\nbrokers = {}  # counted from 0; their node.id: {ids:?}\n", ids.len());
    out += &if description.uses_zookeeper {
        format!("coordination = \"zookeeper\"\nzookeepers = {}\n", description.hints.controllers)
    } else {
        format!("controllers = {}\n", description.voters.len())
    };
    out += &format!("release = \"{}\"\n", description.release);
    out += &format!("mode = \"{mode}\"\n");
    let mut racks: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for (number, broker) in brokers() {
        if let Some(rack) = &broker.rack {
            racks.entry(sanitize(rack)).or_default().push(number);
        }
    }
    out.extend(racks.iter().map(|(rack, numbers)| format!("racks.{rack} = {numbers:?}\n")));
    for (rack, numbers) in &description.controller_racks {
        out += &format!("controller_racks.{rack} = {numbers:?}\n");
    }
    out + &table("cluster.features", &description.features)
}

fn node_configs(description: &ClusterDescription, ids: &[i32]) -> String {
    let brokers = || ids.iter().map(|id| &description.brokers[id]).enumerate();
    let is_common = |(name, value): &(&String, &String)| {
        brokers().all(|(_, broker)| broker.config.get(*name) == Some(*value))
    };
    let mut out =
        table("broker.config", brokers().take(1).flat_map(|(_, first)| &first.config).filter(is_common));
    for (number, broker) in brokers() {
        let overrides =
            table("broker.override.config", broker.config.iter().filter(|entry| !is_common(entry)));
        if !overrides.is_empty() {
            out += &format!("\n[[broker.override]]\nbrokers = [{number}]{overrides}");
        }
    }
    if !description.is_combined() {
        out += &table("controller.config", &description.controller);
    }
    out
}

fn topics(description: &ClusterDescription, ids: &[i32]) -> String {
    let numbers = |replicas: &Vec<i32>| {
        replicas.iter().filter_map(|id| ids.iter().position(|broker_id| broker_id == id)).collect::<Vec<_>>()
    };
    let mut out = String::new();
    for topic in &description.topics {
        out += &format!("\n[[topic]]\nname = {}\n", json!(topic.name));
        if topic.assignment.is_empty() {
            out.extend(topic.partitions.map(|count| format!("partitions = {count}\n")));
            out.extend(topic.replication_factor.map(|count| format!("replication_factor = {count}\n")));
        } else {
            out += &format!("assignment = {:?}\n", topic.assignment.iter().map(numbers).collect::<Vec<_>>());
        }
        out += table("topic.config", &topic.config).trim_start();
    }
    out
}

fn stream(Application { name, sql, .. }: &Application) -> String {
    let sql = sql.replace("\r\n", "\n");
    let is_literal = !sql.contains("'''") && !sql.contains(|c: char| c.is_control() && !"\n\t".contains(c));
    let sql = if is_literal { format!("'''\n{}\n'''", sql.trim_end()) } else { json!(sql).to_string() };
    format!(
        "\n[[stream]]\nname = \"{name}\"\ninstances = 2\n\
         config.processing.guarantee = \"at_least_once\"  # or \"exactly_once_v2\"\nsql = {sql}\n"
    )
}

fn clients(description: &ClusterDescription) -> String {
    let mut out = String::new();
    let topic = json!(description.topics[0].name);
    let of_reader = |title, config: &ConfigMap| {
        let settings = config
            .iter()
            .map(|(name, value)| (name, if name == "client.rack" { sanitize(value) } else { value.clone() }));
        table(title, settings).trim_start().to_owned()
    };
    let library = |is_librdkafka: bool| if is_librdkafka { "client = \"librdkafka\"\n" } else { "" };
    for producer in &description.producers {
        let written_topic =
            description.topics.iter().find(|topic| Some(&topic.name) == producer.topic.as_ref());
        let topic = &written_topic.unwrap_or(&description.topics[0]).name;
        // With keys, every partition receives records continuously.
        let plain = "rate = \"50/s\"\nkeys = { dist = \"uniform\", n = 1000 }\n".to_owned();
        let records =
            description.source(topic).map_or(plain, |source| format!("rate = \"5/s\"\n{}", source.records));
        out += &format!("\n[[producer]]\ntopic = {}\n{records}", json!(topic));
        out += library(producer.is_librdkafka);
        out += table("producer.config", &producer.config).trim_start();
    }
    for config in &description.consumers {
        out += &format!("\n[[consumer]]\ntopic = {topic}\n{}", of_reader("consumer.config", config));
    }
    let mut taken = BTreeSet::new();
    for group in &description.groups {
        let mut id = sanitize(&group.id);
        while !taken.insert(id.clone()) {
            id.push('_');
        }
        let topics = if group.topics.is_empty() { json!([topic]) } else { json!(group.topics) };
        out += &format!(
            "\n[[group]]\nid = \"{id}\"\nmembers = {}\nstatic = {}\nhas_offsets = true  # false: a new group\n",
            group.members.max(1),
            group.is_static
        );
        out += library(group.is_librdkafka);
        out += &format!("topics = {topics}\n{}", of_reader("group.config", &group.config));
    }
    out
}
