//! Reads `.properties` files and detects whether each belongs to a broker, controller, producer or consumer.

use std::path::Path;

use broker::collections::sort;
use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use scenarios::catalogue::Section;
use scenarios::model::ConfigMap;

use super::properties;
use super::survey::{Broker, Group, Survey};
use crate::language::LANGUAGE;

/// What the nodes' files reveal about nodes that have no file.
#[derive(Default)]
struct Hints {
    /// The number of controllers that are listed without their ids (KIP-853).
    controllers: usize,
    has_controller_file: bool,
    has_combined_file: bool,
}

/// Builds a cluster description from the files (name and text) of brokers, controllers, producers and
/// consumers. `brokers` is the broker count, if the user gave one. Brokers without a file get the first
/// broker's configs.
///
/// # Errors
///
/// Returns a message that names the file and the remedy.
pub fn from_files(files: &[(String, String)], brokers: Option<usize>) -> Result<Survey, String> {
    let (mut survey, mut hints) = (Survey::default(), Hints::default());
    for (name, text) in files {
        let settings = properties::parse(text);
        match whose(name, &settings).map_err(|why| format!("{name}: {why}"))? {
            Section::Producer => {
                let config = survey.take_over(Section::Producer, settings);
                survey.producers.push(config);
            }
            Section::Consumer => consumer(&mut survey, settings),
            _ => node(&mut survey, &mut hints, settings).map_err(|why| format!("{name}: {why}"))?,
        }
    }
    add_unseen_nodes(&mut survey, &hints, brokers)?;
    Ok(survey)
}

/// Classifies a file by the section that knows most of its config names, or by its file name on a tie.
fn whose(file: &str, settings: &ConfigMap) -> Result<Section, &'static str> {
    let called = Path::new(file).file_name().unwrap_or_default().to_string_lossy();
    let mut ranks = [Section::Broker, Section::Producer, Section::Consumer].map(|section| {
        let known = settings.keys().filter(|name| LANGUAGE.configs.find(section, name).is_some()).count();
        ((known, called.contains(section.word())), section)
    });
    sort(&mut ranks);
    match ranks {
        [.., ((0, false), _)] => {
            Err("the file contains no Kafka config; expected lines such as process.roles=broker or acks=all")
        }
        [_, (second, _), (first, _)] if first == second => {
            Err("cannot determine what the file configures; put broker, producer or consumer into its name")
        }
        [.., (_, section)] => Ok(section),
    }
}

fn consumer(survey: &mut Survey, mut settings: ConfigMap) {
    let (id, is_static) = (settings.remove("group.id"), settings.remove("group.instance.id").is_some());
    let config = survey.take_over(Section::Consumer, settings);
    match id {
        Some(id) => survey.groups.push(Group { id, is_static, config, ..Group::default() }),
        None => survey.consumers.push(config),
    }
}

fn node(survey: &mut Survey, hints: &mut Hints, mut settings: ConfigMap) -> Result<(), String> {
    let mut take = |name| settings.remove(name).filter(|value| !value.is_empty());
    let roles = take("process.roles").unwrap_or_else(|| "broker".into());
    let id = take("node.id").or(take("broker.id")).and_then(|id| id.parse().ok()).filter(|id| *id >= 0);
    for voter in take("controller.quorum.voters").iter().flat_map(|voters| voters.split(',')) {
        let id = voter.split_once('@').and_then(|(id, _)| id.trim().parse().ok());
        survey.voters.insert(id.ok_or("controller.quorum.voters must be a list of ID@HOST:PORT")?);
    }
    let servers = take("controller.quorum.bootstrap.servers").map_or(0, |servers| servers.split(',').count());
    hints.controllers = hints.controllers.max(servers);
    if take("zookeeper.connect").is_some() {
        survey.features.insert(ELIGIBLE_LEADER_REPLICAS.into(), 0);
        survey.note("ZooKeeper is not simulated: this is the cluster after a migration to KRaft");
    }
    let rack = take("broker.rack");
    let config = survey.take_over(Section::Broker, settings);
    let (is_broker, is_controller) = (roles.contains("broker"), roles.contains("controller"));
    let voter = survey.voters.iter().copied().find(|id| is_controller && !survey.brokers.contains_key(id));
    let id = id.or(voter).unwrap_or_else(|| free_id(survey));
    if is_controller {
        survey.voters.insert(id);
    }
    if is_broker {
        hints.has_combined_file |= is_controller;
        if survey.brokers.insert(id, Broker { rack, config }).is_some() {
            return Err(format!("another file has node.id={id} too; give each node's file once"));
        }
    } else if !is_controller {
        return Err("process.roles must be broker, controller or both".into());
    } else if !std::mem::replace(&mut hints.has_controller_file, true) {
        survey.controller = config;
    } else if survey.controller != config {
        survey.note("the controllers' files differ: the first one is used for all");
    }
    Ok(())
}

fn free_id(survey: &Survey) -> i32 {
    let is_free = |id: &i32| !survey.brokers.contains_key(id) && !survey.voters.contains(id);
    let first = survey.brokers.keys().next().copied().unwrap_or(0);
    (first..i32::MAX).chain(0..first).find(is_free).expect("there are more ids than nodes")
}

fn add_unseen_nodes(survey: &mut Survey, hints: &Hints, told: Option<usize>) -> Result<(), String> {
    let Some(first) = survey.brokers.values().next() else { return Ok(()) };
    let (like, files) = (Broker { rack: None, ..first.clone() }, survey.brokers.len());
    while survey.voters.len() < hints.controllers {
        survey.voters.insert(free_id(survey));
    }
    if hints.has_combined_file && !hints.has_controller_file {
        survey.voters.iter().for_each(|id| _ = survey.brokers.entry(*id).or_insert_with(|| like.clone()));
    } else if !hints.has_controller_file {
        survey.note("the controllers have Kafka's defaults: add --from controller.properties");
    }
    let known = survey.brokers.len();
    let usual = if files == 1 && !hints.has_combined_file { 3 } else { known };
    let count =
        told.unwrap_or_else(|| usual.max(survey.highest("default.replication.factor").unwrap_or(0).min(100)));
    if count < known {
        return Err(format!("the files describe {known} brokers; --brokers cannot be less"));
    }
    for _ in known..count {
        survey.brokers.insert(free_id(survey), like.clone());
    }
    if count > files {
        survey.note(format!(
            "{count} brokers are assumed (--brokers); those without a file get the first broker's configs"
        ));
    }
    Ok(())
}
