//! Reads `.properties` files and detects whether each belongs to a broker, controller, producer or consumer.

use std::path::Path;

use broker::collections::sort;
use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use scenarios::catalogue::Section;
use scenarios::model::ConfigMap;

use super::description::{Broker, ClusterDescription, Group};
use super::properties;
use crate::language::LANGUAGE;

/// What the nodes' files reveal about nodes that have no file.
#[derive(Default)]
struct Hints {
    /// The number of controllers that are listed without their ids (KIP-853).
    controllers: usize,
    has_controller_file: bool,
    has_combined_file: bool,
}

/// The reason why a set of properties files does not describe a cluster.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// The file with this name is not understood.
    #[error("{name}: {error}")]
    File { name: String, error: FileError },
    /// The files describe this many brokers, which is more than the user specified.
    #[error("the files describe {0} brokers; --brokers cannot be less")]
    TooFewBrokers(usize),
}

/// The reason why a properties file is not understood.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FileError {
    /// No line sets a known config.
    #[error("the file contains no Kafka config; expected lines such as process.roles=broker or acks=all")]
    NoConfig,
    /// The configs fit more than one of broker, producer and consumer.
    #[error("cannot determine what the file configures; put broker, producer or consumer into its name")]
    Ambiguous,
    /// `controller.quorum.voters` is malformed.
    #[error("controller.quorum.voters must be a list of ID@HOST:PORT")]
    Voters,
    /// `process.roles` names no known role.
    #[error("process.roles must be broker, controller or both")]
    Roles,
    /// Two files have this `node.id`.
    #[error("another file has node.id={0} too; give each node's file once")]
    DuplicateNodeId(i32),
}

/// Builds a cluster description from the files (name and text) of brokers, controllers, producers and
/// consumers. `brokers` is the broker count, if the user gave one. Brokers without a file get the first
/// broker's configs.
///
/// # Errors
///
/// Fails if a file is not understood, or the files describe more than `brokers` brokers.
pub fn from_files(
    files: &[(String, String)],
    brokers: Option<usize>,
) -> Result<ClusterDescription, ImportError> {
    let (mut description, mut hints) = (ClusterDescription::default(), Hints::default());
    for (name, text) in files {
        let in_file = |error| ImportError::File { name: name.clone(), error };
        let settings = properties::parse(text);
        match classify(name, &settings).map_err(in_file)? {
            Section::Producer => {
                let config = description.import_configs(Section::Producer, settings);
                description.producers.push(config);
            }
            Section::Consumer => consumer(&mut description, settings),
            _ => node(&mut description, &mut hints, settings).map_err(in_file)?,
        }
    }
    add_nodes_without_files(&mut description, &hints, brokers)?;
    Ok(description)
}

/// Classifies a file by the section that knows most of its config names, or by its file name on a tie.
fn classify(file: &str, settings: &ConfigMap) -> Result<Section, FileError> {
    let called = Path::new(file).file_name().unwrap_or_default().to_string_lossy();
    let mut ranks = [Section::Broker, Section::Producer, Section::Consumer].map(|section| {
        let known = settings.keys().filter(|name| LANGUAGE.configs.find(section, name).is_some()).count();
        ((known, called.contains(section.name())), section)
    });
    sort(&mut ranks);
    match ranks {
        [.., ((0, false), _)] => Err(FileError::NoConfig),
        [_, (second, _), (first, _)] if first == second => Err(FileError::Ambiguous),
        [.., (_, section)] => Ok(section),
    }
}

fn consumer(description: &mut ClusterDescription, mut settings: ConfigMap) {
    let (id, is_static) = (settings.remove("group.id"), settings.remove("group.instance.id").is_some());
    let config = description.import_configs(Section::Consumer, settings);
    match id {
        Some(id) => description.groups.push(Group { id, is_static, config, ..Group::default() }),
        None => description.consumers.push(config),
    }
}

fn node(
    description: &mut ClusterDescription,
    hints: &mut Hints,
    mut settings: ConfigMap,
) -> Result<(), FileError> {
    let mut take = |name| settings.remove(name).filter(|value| !value.is_empty());
    let roles = take("process.roles").unwrap_or_else(|| "broker".into());
    let id = take("node.id").or(take("broker.id")).and_then(|id| id.parse().ok()).filter(|id| *id >= 0);
    for voter in take("controller.quorum.voters").iter().flat_map(|voters| voters.split(',')) {
        let id = voter.split_once('@').and_then(|(id, _)| id.trim().parse().ok());
        description.voters.insert(id.ok_or(FileError::Voters)?);
    }
    let servers = take("controller.quorum.bootstrap.servers").map_or(0, |servers| servers.split(',').count());
    hints.controllers = hints.controllers.max(servers);
    if take("zookeeper.connect").is_some() {
        description.features.insert(ELIGIBLE_LEADER_REPLICAS.into(), 0);
        description.note("ZooKeeper is not simulated: this is the cluster after a migration to KRaft");
    }
    let rack = take("broker.rack");
    let config = description.import_configs(Section::Broker, settings);
    let (is_broker, is_controller) = (roles.contains("broker"), roles.contains("controller"));
    let voter =
        description.voters.iter().copied().find(|id| is_controller && !description.brokers.contains_key(id));
    let id = id.or(voter).unwrap_or_else(|| free_id(description));
    if is_controller {
        description.voters.insert(id);
    }
    if is_broker {
        hints.has_combined_file |= is_controller;
        if description.brokers.insert(id, Broker { rack, config }).is_some() {
            return Err(FileError::DuplicateNodeId(id));
        }
    } else if !is_controller {
        return Err(FileError::Roles);
    } else if !std::mem::replace(&mut hints.has_controller_file, true) {
        description.controller = config;
    } else if description.controller != config {
        description.note("the controllers' files differ: the first one is used for all");
    }
    Ok(())
}

fn free_id(description: &ClusterDescription) -> i32 {
    let is_free = |id: &i32| !description.brokers.contains_key(id) && !description.voters.contains(id);
    let first = description.brokers.keys().next().copied().unwrap_or(0);
    (first..i32::MAX).chain(0..first).find(is_free).expect("there are more ids than nodes")
}

fn add_nodes_without_files(
    description: &mut ClusterDescription,
    hints: &Hints,
    requested_brokers: Option<usize>,
) -> Result<(), ImportError> {
    let Some(first) = description.brokers.values().next() else { return Ok(()) };
    let (template, files) = (Broker { rack: None, ..first.clone() }, description.brokers.len());
    while description.voters.len() < hints.controllers {
        description.voters.insert(free_id(description));
    }
    if hints.has_combined_file && !hints.has_controller_file {
        description
            .voters
            .iter()
            .for_each(|id| _ = description.brokers.entry(*id).or_insert_with(|| template.clone()));
    } else if !hints.has_controller_file {
        description.note("the controllers have Kafka's defaults: add --from controller.properties");
    }
    let known = description.brokers.len();
    let usual = if files == 1 && !hints.has_combined_file { 3 } else { known };
    let count = requested_brokers.unwrap_or_else(|| {
        usual.max(description.highest("default.replication.factor").unwrap_or(0).min(100))
    });
    if count < known {
        return Err(ImportError::TooFewBrokers(known));
    }
    for _ in known..count {
        description.brokers.insert(free_id(description), template.clone());
    }
    if count > files {
        description.note(format!(
            "{count} brokers are assumed (--brokers); those without a file get the first broker's configs"
        ));
    }
    Ok(())
}
