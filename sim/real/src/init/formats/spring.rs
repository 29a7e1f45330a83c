//! Reads the `spring.kafka` properties of a Spring Boot application. Source: Spring Boot's `KafkaProperties`.

use broker::config::split_list;
use scenarios::catalogue::Section;
use scenarios::model::ConfigMap;
use simulator::language::LANGUAGE;

use super::{RISKY_CLIENT_CONFIGS, count, environment, letters};
use crate::init::description::is_modelled;
use crate::init::{ClusterDescription, FileError};

/// The properties that Spring passes to a client, with Kafka's names. All others belong under `properties`.
const RENAMED: [(&str, &str); 16] = [
    ("producer.acks", "acks"),
    ("producer.batchsize", "batch.size"),
    ("producer.buffermemory", "buffer.memory"),
    ("producer.compressiontype", "compression.type"),
    ("producer.retries", "retries"),
    ("producer.transactionidprefix", "transactional.id"),
    ("consumer.autocommitinterval", "auto.commit.interval.ms"),
    ("consumer.autooffsetreset", "auto.offset.reset"),
    ("consumer.enableautocommit", "enable.auto.commit"),
    ("consumer.fetchmaxwait", "fetch.max.wait.ms"),
    ("consumer.fetchminsize", "fetch.min.bytes"),
    ("consumer.groupid", "group.id"),
    ("consumer.heartbeatinterval", "heartbeat.interval.ms"),
    ("consumer.isolationlevel", "isolation.level"),
    ("consumer.maxpollinterval", "max.poll.interval.ms"),
    ("consumer.maxpollrecords", "max.poll.records"),
];

/// Returns whether flattened properties belong to Spring Boot.
pub fn is_spring(document: &ConfigMap) -> bool {
    document.keys().any(|key| key.starts_with("spring."))
}

/// Adds the clients of one application. `profiles` replaces `spring.profiles.active` unless it is empty.
pub fn read(
    description: &mut ClusterDescription,
    documents: &[ConfigMap],
    profiles: &[String],
    variables: &ConfigMap,
) -> Result<(), FileError> {
    let mut all = active_properties(description, documents, profiles, variables)?;
    all.extend(overrides(variables));
    if all
        .keys()
        .any(|key| key.starts_with("spring.cloud.stream.") || key.starts_with("spring.kafka.streams."))
    {
        return Err(FileError::Unsupported {
            what: "Spring Cloud Stream and Kafka Streams",
            remedy: "remove their properties, and describe those clients in the scenario",
        });
    }
    let mut kafka = ConfigMap::new();
    for (key, value) in &all {
        match key.strip_prefix("spring.kafka.") {
            Some(key) => {
                if value.contains('$') {
                    description.note_variables();
                }
                kafka.insert(key.to_owned(), resolve(value, &all, variables, 0));
            }
            None if key == "spring.config.import" => {
                description.note("spring.config.import is assumed to add no Kafka settings")
            }
            None if key.contains("kafka") && !key.starts_with("logging.") => {
                description.skip("read only by the application's own code", key)
            }
            None => {}
        }
    }
    if kafka.is_empty() {
        return Err(FileError::Unsupported {
            what: "an application without active spring.kafka properties",
            remedy: "choose a profile with --profile, or give the clients' properties",
        });
    }
    description.note("the application's code is assumed not to change Spring's settings");
    require_bound(&all)?;
    let has_listener = kafka.keys().any(|key| match key.strip_prefix("properties.") {
        Some(name) => is_only_for(Section::Consumer, name),
        None => key.starts_with("consumer.") || key.starts_with("listener."),
    });
    let topic = kafka.remove("template.defaulttopic").filter(|name| !name.contains('$'));
    let producer = client_settings(description, &mut kafka, Section::Producer);
    if !has_listener || topic.is_some() || !producer.is_empty() {
        description.add_producer(topic, producer, false);
    }
    if has_listener {
        listener(description, &mut kafka)?;
    }
    for key in kafka.keys().filter(|key| !key.contains("properties.")) {
        description.skip("not simulated", key);
    }
    Ok(())
}

/// Adds the clients that the variables of a Compose service configure, if they set more than a connection.
pub fn read_service(description: &mut ClusterDescription, variables: &ConfigMap) -> Result<(), FileError> {
    let is_relevant = |key: &String| match key.split_once(".properties.") {
        Some((_, name)) => is_modelled(Section::Producer, name) || is_modelled(Section::Consumer, name),
        None => RENAMED.iter().any(|(spring_name, _)| key.ends_with(spring_name)),
    };
    if !overrides(variables).keys().any(is_relevant) {
        return Ok(());
    }
    description.note("a service with SPRING_KAFKA_ variables gets clients of its own; to combine them with its application.yml, give them as a .env file");
    read(description, &[], &[], variables)
}

/// Returns the properties that variables such as `SPRING_KAFKA_PRODUCER_ACKS` set. They override all files.
fn overrides(variables: &ConfigMap) -> ConfigMap {
    let property = |(name, value): (&String, &String)| {
        let name = name.strip_prefix("SPRING_KAFKA_")?.to_ascii_lowercase();
        let (section, rest) = name.split_once('_')?;
        if matches!(section, "bootstrap" | "streams") {
            return None;
        }
        let key = if name.contains("properties_") {
            name.replace('_', ".")
        } else {
            format!("{section}.{}", letters(rest))
        };
        Some((format!("spring.kafka.{key}"), value.clone()))
    };
    variables.iter().filter_map(property).collect()
}

/// Fails if a client config that affects durability is set only under keys that Spring does not bind, because the
/// application's own code may still read those keys.
fn require_bound(all: &ConfigMap) -> Result<(), FileError> {
    let is_bound = |key: &String| {
        ["producer", "consumer", "properties"]
            .iter()
            .any(|part| key.starts_with(&format!("spring.kafka.{part}.")))
    };
    for name in RISKY_CLIENT_CONFIGS {
        let endings = [format!(".{name}"), format!(".{}", letters(name))];
        let mut keys = all.keys().filter(|key| endings.iter().any(|ending| key.ends_with(ending))).peekable();
        if keys.peek().is_some() && !keys.any(is_bound) {
            return Err(FileError::Unread(name));
        }
    }
    Ok(())
}

/// Returns one spelling for all that Spring's relaxed binding accepts. Kafka's names are not relaxed.
fn canonical(key: &str) -> String {
    let key = key.replace(".[", ".").replace('[', ".").replace(']', "");
    let (spring_part, kafka) = key.split_at(key.find(".properties.").unwrap_or(key.len()));
    spring_part.replace(['-', '_'], "").to_ascii_lowercase() + kafka
}

/// Substitutes `${name:default}` with a variable or another property.
fn resolve(value: &str, all: &ConfigMap, variables: &ConfigMap, depth: usize) -> String {
    environment::substitute(value, |contents| {
        let (name, default) =
            contents.split_once(':').map_or((contents, None), |(name, default)| (name, Some(default)));
        let property = || {
            if depth < 4 {
                all.get(&canonical(name)).map(|value| resolve(value, all, variables, depth + 1))
            } else {
                None
            }
        };
        variables.get(name).cloned().or_else(property).or(default.map(str::to_owned))
    })
}

/// The canonical key that restricts a document to some profiles.
pub const ON_PROFILE: &str = "spring.config.activate.onprofile";

/// Merges the documents that apply to the active profiles.
fn active_properties(
    description: &mut ClusterDescription,
    documents: &[ConfigMap],
    profiles: &[String],
    variables: &ConfigMap,
) -> Result<ConfigMap, FileError> {
    let relaxed = |document: &ConfigMap| {
        document.iter().map(|(key, value)| (canonical(key), value.clone())).collect::<ConfigMap>()
    };
    let documents: Vec<_> = documents.iter().map(relaxed).collect();
    let condition =
        |document: &ConfigMap| document.get(ON_PROFILE).or(document.get("spring.profiles")).cloned();
    let base: ConfigMap = documents
        .iter()
        .filter(|document| condition(document).is_none())
        .flat_map(ConfigMap::clone)
        .collect();
    let list = |key: &str| {
        base.get(&canonical(&format!("spring.profiles.{key}"))).map(|list| resolve(list, &base, variables, 0))
    };
    let chosen = Some(profiles.join(","))
        .filter(|list| !list.is_empty())
        .or(variables.get("SPRING_PROFILES_ACTIVE").cloned());
    let chosen = chosen.or(list("active")).or(list("default")).unwrap_or("default".into());
    let groups = split_list(&chosen).filter_map(|name| list(&format!("group.{name}")));
    let active = groups.chain(list("include")).chain([chosen.clone()]).collect::<Vec<_>>().join(",");
    let holds = |term: &str| {
        split_list(&active).any(|name| name == term.trim_matches(['!', ' '])) != term.contains('!')
    };
    let mut all = ConfigMap::new();
    for document in documents {
        match condition(&document) {
            Some(expression) if expression.contains('(') => {
                return Err(FileError::Unsupported {
                    what: "a profile expression with parentheses",
                    remedy: "remove the documents that do not apply",
                });
            }
            Some(expression) if !expression.split([',', '|']).any(|terms| terms.split('&').all(holds)) => {
                description.note(format!("profile `{expression}` is assumed to be inactive (--profile)"));
            }
            _ => all.extend(document),
        }
    }
    Ok(all)
}

fn other_client(section: Section) -> Section {
    if section == Section::Producer { Section::Consumer } else { Section::Producer }
}

/// Returns whether a config applies to this kind of client and not to the other.
fn is_only_for(section: Section, name: &str) -> bool {
    section == Section::Consumer && ["group.id", "group.instance.id"].contains(&name)
        || is_modelled(section, name) && !is_modelled(other_client(section), name)
}

/// Takes the configs of a client. In rising precedence: `properties`, Spring's own names, and the client's
/// `properties`.
fn client_settings(
    description: &mut ClusterDescription,
    kafka: &mut ConfigMap,
    section: Section,
) -> ConfigMap {
    let under = |prefix: &str| {
        kafka
            .iter()
            .filter_map(|(key, value)| Some((key.strip_prefix(prefix)?.to_owned(), value.clone())))
            .collect::<ConfigMap>()
    };
    let client = section.name();
    let other = other_client(section);
    let mut settings = under("properties.");
    let client_properties = under(&format!("{client}.properties."));
    settings.retain(|name, _| !is_only_for(other, name));
    for (key, value) in under(&format!("{client}.")) {
        let path = format!("{client}.{key}");
        let misplaced = LANGUAGE
            .configs
            .of(section)
            .iter()
            .map(|config| config.name)
            .find(|name| letters(name) == letters(&key) && is_modelled(section, name));
        match (RENAMED.iter().find(|(spring_name, _)| *spring_name == path), misplaced) {
            (Some((_, name)), _) => _ = settings.insert((*name).to_owned(), kafka_value(name, &value)),
            (None, Some(name)) => description.note(format!("{name} directly under spring.kafka.{client} has NO EFFECT: Spring passes it on only from `properties`")),
            (None, None) => continue,
        }
        kafka.remove(&path);
    }
    settings.extend(client_properties);
    for key in settings.keys().filter(|key| key.contains(['-', '_'])) {
        let name = key.replace(['-', '_'], ".");
        if is_modelled(section, &name) {
            description.note(format!("{key} under `properties` has NO EFFECT: Kafka's name is {name}"));
        }
    }
    settings
}

/// Converts Spring's durations to milliseconds, its sizes to bytes, and its enum constants to Kafka's words.
fn kafka_value(name: &str, value: &str) -> String {
    const UNITS: [(&str, u64); 9] = [
        ("ms", 1),
        ("s", 1_000),
        ("m", 60_000),
        ("h", 3_600_000),
        ("d", 86_400_000),
        ("b", 1),
        ("kb", 1 << 10),
        ("mb", 1 << 20),
        ("gb", 1 << 30),
    ];
    let lower = value.to_ascii_lowercase();
    let scaled = |(unit, size): &(&str, u64)| {
        lower.trim_start_matches("pt").strip_suffix(unit)?.trim().parse::<u64>().ok()?.checked_mul(*size)
    };
    match name {
        "group.id" => value.to_owned(),
        "isolation.level" => lower.replace('-', "_"),
        _ => UNITS.iter().find_map(scaled).map_or(value.to_owned(), |number| number.to_string()),
    }
}

fn listener(description: &mut ClusterDescription, kafka: &mut ConfigMap) -> Result<(), FileError> {
    let mut settings = client_settings(description, kafka, Section::Consumer);
    let members =
        count(kafka.remove("listener.concurrency").as_deref(), "listener.concurrency")?.unwrap_or(1);
    description
        .note(format!("one instance of the application is assumed: its group has members = {members}"));
    // The id is often in the `@KafkaListener` annotation.
    settings.entry("group.id".into()).or_insert("listeners".into());
    // Spring's listener containers disable automatic commits, and commit after processing each poll.
    settings.entry("enable.auto.commit".into()).or_insert("false".into());
    if kafka.remove("listener.ackmode").is_some_and(|mode| !mode.eq_ignore_ascii_case("batch")) {
        description
            .note("listener.ack-mode is not simulated: a commit after processing each poll is assumed");
    }
    description.add_consumer(members, settings, false);
    Ok(())
}
