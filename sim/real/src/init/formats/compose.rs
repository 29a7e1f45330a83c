//! Reads Compose files: each service that runs Kafka is a node.

use std::collections::BTreeSet;

use scenarios::model::ConfigMap;
use serde_json::{Value, json};

use super::yaml::{self, entries, items, text};
use super::{count, environment, properties};
use crate::init::files::SideFiles;
use crate::init::nodes::{SINGLE_REPLICA, add_node, mark_ephemeral};
use crate::init::{ClusterDescription, FileError};

/// Returns whether a document is a Compose file.
pub fn is_compose(document: &Value) -> bool {
    let is_service = |service: &Value| {
        ["image", "build"].iter().any(|key| service[key].is_string())
            || ["environment", "extends"].iter().any(|key| !service[key].is_null())
    };
    // A file that others are merged with need not have services.
    let is_shared = |key: &str| ["networks", "volumes", "secrets", "configs"].contains(&key);
    let is_known =
        |key: &str| is_shared(key) || ["name", "version", "services"].contains(&key) || key.starts_with("x-");
    entries(&document["services"]).any(|(_, service)| is_service(service))
        || entries(document).all(|(key, _)| is_known(key)) && entries(document).any(|(key, _)| is_shared(key))
}

/// Adds the nodes and topics of a project. Later documents override earlier ones.
pub fn read(
    description: &mut ClusterDescription,
    documents: &[Value],
    side: &mut SideFiles,
) -> Result<(), FileError> {
    let mut services = json!({});
    let variables = side.variables();
    for (name, service) in documents.iter().flat_map(|document| entries(&document["services"])) {
        if service.is_object() {
            yaml::merge(&mut services[name], &normalized(service, &variables));
        }
    }
    let mut nodes = Vec::new();
    let mut quorums = BTreeSet::new();
    for (name, service) in entries(&services) {
        if !service["extends"].is_null()
            && ["kafka", "broker", "controller"]
                .iter()
                .any(|word| name.contains(word) || yaml::mentions(&service["extends"], word))
        {
            return Err(FileError::Unsupported {
                what: "`extends`",
                remedy: "use the output of `docker compose config`",
            });
        }
        created_topics(description, service)?;
        if !runs_kafka(service) {
            description.skip("services that are not Kafka nodes", name);
            super::spring::read_service(description, &yaml::flatten(&service["environment"]))?;
            continue;
        }
        let settings = settings(description, service, side)?;
        let hosts =
            ["controller.quorum.voters", "zookeeper.connect"].iter().find_map(|name| settings.get(*name));
        quorums.extend(
            hosts.map(|hosts| hosts.split(',').map(|host| host.trim().to_owned()).collect::<BTreeSet<_>>()),
        );
        let replicas =
            count(service["deploy"]["replicas"].as_str().or(service["scale"].as_str()), "replicas")?;
        nodes.extend(std::iter::repeat_n((service, settings), replicas.unwrap_or(1)));
    }
    if quorums.iter().any(|quorum| quorums.iter().any(|other| quorum.is_disjoint(other))) {
        return Err(FileError::SeveralClusters);
    }
    if nodes.is_empty() {
        return Err(FileError::Unsupported {
            what: "a Compose file in which no service runs Apache Kafka",
            remedy: "give the brokers' file",
        });
    }
    for (service, settings) in nodes {
        let image = text(&service["image"]);
        description
            .hints
            .release
            .read_tag(&image, image.split('@').next().and_then(|image| image.rsplit(':').next()));
        let is_in_memory = has_logs_in_tmpfs(service, &settings);
        let id = add_node(description, settings)?;
        if is_in_memory {
            mark_ephemeral(description, id);
        }
        description.require_read(service)?;
        if service["deploy"]["mode"] == "global" || !service["profiles"].is_null() {
            description.note("services with `profiles` or `mode: global` are assumed to run once each");
        }
    }
    if documents.iter().any(|document| document.to_string().contains("${")) {
        description.note_variables();
    }
    Ok(())
}

/// Returns a service with its variables substituted, and with `environment` as a mapping.
fn normalized(service: &Value, variables: &ConfigMap) -> Value {
    let mut service = service.clone();
    let listed = items(&service["environment"]).iter().filter_map(Value::as_str);
    let listed =
        listed.map(|line| line.split_once('=').map_or((line, None), |(name, value)| (name, Some(value))));
    let mapped = entries(&service["environment"]).map(|(name, value)| (name.as_str(), value.as_str()));
    // A name without a value is taken from the shell.
    let all = listed
        .chain(mapped)
        .map(|(name, value)| (name.trim(), value.map_or(format!("${name}"), str::to_owned)));
    service["environment"] = all.into_iter().collect();
    interpolate(&mut service, variables);
    service
}

fn interpolate(value: &mut Value, variables: &ConfigMap) {
    match value {
        Value::String(text) => *text = environment::interpolate(text, variables),
        Value::Array(items) => {
            for item in items.iter_mut() {
                interpolate(item, variables);
            }
        }
        Value::Object(map) => {
            for item in map.values_mut() {
                interpolate(item, variables);
            }
        }
        _ => {}
    }
}

/// Returns a service's entry point and command, without comments.
fn command(service: &Value) -> String {
    let parts =
        ["entrypoint", "command"].into_iter().flat_map(|key| items(&service[key])).filter_map(Value::as_str);
    parts
        .flat_map(str::lines)
        .filter(|line| !line.trim_start().starts_with('#'))
        .collect::<Vec<_>>()
        .join(" ")
}

/// Returns each value of an option in a command line.
fn options<'a>(command: &'a str, option: &'a str) -> impl Iterator<Item = &'a str> {
    let values = command
        .split(option)
        .skip(1)
        .filter_map(|rest| rest.strip_prefix([' ', '='])?.split_whitespace().next());
    values.map(|value| value.trim_matches(['"', '\'', ';', '\\']))
}

/// Distinguishes nodes from clients and tools, which also use Kafka's images and `KAFKA_` variables.
fn runs_kafka(service: &Value) -> bool {
    let is_set = |name: &&str| {
        ["KAFKA_", "KAFKA_CFG_"]
            .iter()
            .any(|prefix| service["environment"][format!("{prefix}{name}")].is_string())
    };
    let image = text(&service["image"]);
    let command = command(service);
    let name = image.rsplit('/').next().and_then(|name| name.split([':', '@']).next()).unwrap_or_default();
    let is_kafka = ["kafka", "kafka-native", "cp-kafka", "cp-server", "confluent-local"].contains(&name);
    ["PROCESS_ROLES", "LISTENERS", "ADVERTISED_LISTENERS", "ADVERTISED_HOST_NAME"].iter().any(is_set)
        || command.contains("kafka-server-start")
        || is_kafka && (command.is_empty() || command.contains("/run"))
}

/// Returns a node's configs. In rising precedence: the image's file or a mounted one, `env_file`,
/// `environment`, `--override`.
fn settings(
    description: &mut ClusterDescription,
    service: &Value,
    side: &mut SideFiles,
) -> Result<ConfigMap, FileError> {
    let image = text(&service["image"]);
    let command = command(service);
    let mut variables = ConfigMap::new();
    for file in items(&service["env_file"]) {
        match side.find(&text(file.get("path").unwrap_or(file))) {
            None if file["required"] != "false" => return Err(FileError::Elsewhere("an env_file")),
            found => variables.extend(found.unwrap_or_default()),
        }
    }
    variables.extend(yaml::flatten(&service["environment"]));
    variables.remove("KAFKA_CREATE_TOPICS");
    let from_environment = environment::broker_settings(description, &image, &variables);
    let mut settings = ConfigMap::new();
    if let Some(path) = items(&service["volumes"]).iter().find_map(mounted_properties) {
        settings = side.find(&path).ok_or(FileError::Elsewhere("a mounted server.properties"))?;
    } else if from_environment.is_empty()
        || !["apache/", "confluentinc/cp-"].iter().any(|maker| image.contains(maker))
    {
        // Apache's and Confluent's images replace Kafka's sample file; the others edit it.
        settings = description.assume_defaults("the image", &SINGLE_REPLICA, &from_environment);
    }
    settings.extend(from_environment);
    settings.extend(options(&command, "--override").flat_map(properties::parse));
    if !settings.contains_key("zookeeper.connect") && !settings.contains_key("process.roles") {
        description.note("a service without process.roles is assumed to be both broker and controller");
        settings.insert("process.roles".into(), "broker,controller".into());
    }
    Ok(settings)
}

/// Returns whether a node's log directory is in a `tmpfs`. Without `log.dirs`, those of the common images count.
fn has_logs_in_tmpfs(service: &Value, settings: &ConfigMap) -> bool {
    const DEFAULTS: &str = "/var/lib/kafka/data,/bitnami/kafka/data,/tmp/kraft-combined-logs,/tmp/kafka-logs";
    let dirs = settings.get("log.dirs").or(settings.get("log.dir")).map_or(DEFAULTS, String::as_str);
    let volumes = items(&service["volumes"])
        .iter()
        .filter(|volume| volume["type"] == "tmpfs")
        .map(|volume| &volume["target"]);
    let mut mounts =
        items(&service["tmpfs"]).iter().chain(volumes).filter_map(|mount| mount.as_str()?.split(':').next());
    mounts
        .any(|mount| broker::config::split_list(dirs).any(|dir| std::path::Path::new(dir).starts_with(mount)))
}

/// Returns the path on the host of the `server.properties` that a volume provides.
fn mounted_properties(volume: &Value) -> Option<String> {
    let (source, target) = match volume.as_str() {
        Some(short) => short.split_once(':')?,
        None => (volume["source"].as_str()?, volume["target"].as_str()?),
    };
    if ["server.properties", "kafka.properties"].iter().any(|name| target.contains(name)) {
        return Some(source.to_owned());
    }
    if !target.starts_with("/mnt/shared/config") || !source.contains('/') {
        return None;
    }
    Some(format!("{source}/server.properties"))
}

/// Adds the topics of `kafka-topics --create` commands and of `KAFKA_CREATE_TOPICS`.
fn created_topics(description: &mut ClusterDescription, service: &Value) -> Result<(), FileError> {
    let script = command(service);
    if script.contains("--alter") {
        description.note("commands with --alter are NOT applied: add the output of kafka-topics --describe");
    }
    for command in script.split("kafka-topics").skip(1).filter(|command| command.contains("--create")) {
        let size = |option| count(options(command, option).next(), option);
        let name = options(command, "--topic")
            .next()
            .filter(|name| !name.contains('$'))
            .unwrap_or("created-by-script");
        let config = options(command, "--config").flat_map(properties::parse).collect();
        description.add_topic(name, size("--partitions")?, size("--replication-factor")?, config)?;
    }
    for topic in broker::config::split_list(&text(&service["environment"]["KAFKA_CREATE_TOPICS"])) {
        let part = |n| topic.trim_matches('"').split(':').nth(n);
        let size = |n| count(part(n), "KAFKA_CREATE_TOPICS");
        let config: ConfigMap =
            part(3).map(|policy| ("cleanup.policy".into(), policy.into())).into_iter().collect();
        description.add_topic(part(0).unwrap_or_default(), size(1)?, size(2)?, config)?;
    }
    Ok(())
}
