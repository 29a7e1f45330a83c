//! `migration-copy-complete`: the copy of the metadata equals ZooKeeper.

use broker::collections::{VecMap, VecSet};
use broker::ids::LogId;
use broker::metadata::ZkMigrationState;
use broker::time::Instant;
use broker::trace::{ConfigResource, MetadataEvent, Observation, PartitionSnapshot};
use plan::trace::{EventData, TraceEvent};
use state::cluster::Commit;
use state::{Model, ModelStep};

use crate::{Check, Findings, Interest};

/// The value of each dynamic config, by resource and name.
type Configs = VecMap<(ConfigResource, String), String>;

/// Checks that the quorum commits the copy at once, that the copy has the partitions and configs that ZooKeeper
/// had at the takeover, and that the migration state only moves forward. `producer-id-unique` covers the producer ids. Source:
/// KIP-866, KIP-868.
#[derive(Debug, Default)]
pub struct CopyComplete {
    /// The last migration state, with the attempt that committed it.
    state: (u32, ZkMigrationState),
    configs: Configs,
    copy: Copied,
}

/// What the quorum has committed of the copy.
#[derive(Debug, Default)]
struct Copied {
    began: Option<Instant>,
    partitions: VecSet<LogId>,
    configs: Configs,
    /// The configs that a broker has written since the takeover, so that the copy may have either value.
    late_configs: VecSet<(ConfigResource, String)>,
}

fn apply_config(configs: &mut Configs, record: &MetadataEvent) {
    match record {
        MetadataEvent::ConfigChanged { resource, name, value } => {
            let key = (resource.clone(), name.clone());
            configs.remove(&key);
            configs.extend(value.clone().map(|value| (key, value)));
        }
        MetadataEvent::TopicDeleted { topic, .. } => {
            configs.retain(|(resource, _), _| resource.topic() != Some(topic));
        }
        _ => {}
    }
}

impl CopyComplete {
    /// Processes a record of the quorum that precedes the end of the copy.
    fn on_copied(&mut self, record: &MetadataEvent, model: &Model) -> Option<String> {
        apply_config(&mut self.copy.configs, record);
        let MetadataEvent::PartitionChanged { log, state, .. } = record else { return None };
        self.copy.began.get_or_insert(model.now());
        self.copy.partitions.insert(log.clone());
        let stored = model.index_of(log).map(|index| model.log(index)).filter(|log| !log.is_deleted);
        match stored.and_then(|log| log.partition.as_ref()) {
            Some(stored) if *stored == (PartitionSnapshot { min_isr: stored.min_isr, ..state.clone() }) => {
                None
            }
            Some(stored) => {
                Some(format!("{log} was copied as {state:?}, expected {stored:?} as in ZooKeeper"))
            }
            None => Some(format!("{log} was copied, although ZooKeeper no longer has it")),
        }
    }

    /// Processes a record of the side that has the valid metadata.
    fn on_stored(&mut self, record: &MetadataEvent, model: &Model) {
        apply_config(&mut self.configs, record);
        let is_copying = model.cluster().is_zookeeper_mode() && model.cluster().migration().is_claimed();
        if let (MetadataEvent::ConfigChanged { resource, name, .. }, true) = (record, is_copying) {
            self.copy.late_configs.insert((resource.clone(), name.clone()));
        }
    }

    fn on_copy_ended(&mut self, model: &Model) -> Option<String> {
        let copy = std::mem::take(&mut self.copy);
        let mut stored = model.logs().filter(|(_, log)| log.partition.is_some());
        if let Some((_, log)) = stored.find(|(_, log)| !copy.partitions.contains(&log.id)) {
            return Some(format!("the copy lacks {}, which ZooKeeper has", log.id));
        }
        if copy.began.is_some_and(|began| began != model.now()) {
            return Some("the copy was committed in several parts, expected one".to_owned());
        }
        let mut keys =
            self.configs.keys().chain(copy.configs.keys()).filter(|key| !copy.late_configs.contains(*key));
        let key @ (resource, name) = keys.find(|key| self.configs.get(*key) != copy.configs.get(*key))?;
        let [seen, expected] =
            [&copy.configs, &self.configs].map(|all| all.get(key).map_or("unset", |it| it));
        Some(format!("{name} of {resource} is {seen} in the copy, expected {expected} as in ZooKeeper"))
    }

    fn on_state_changed(&mut self, state: ZkMigrationState, model: &Model) -> Option<String> {
        let now = (model.cluster().migration().attempt(), state);
        let before = std::mem::replace(&mut self.state, now);
        if now <= before {
            return Some(format!("the migration state went from {} to {state}", before.1));
        }
        match state {
            ZkMigrationState::PreMigration => {
                self.copy = Copied::default();
                None
            }
            ZkMigrationState::Migration => self.on_copy_ended(model),
            _ => None,
        }
    }
}

impl Check for CopyComplete {
    fn interest(&self) -> Interest {
        Interest::METADATA
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let EventData::Node(Observation::MetadataCommitted { record, .. }) = &event.data else { return };
        let is_of_quorum = event.host.is_some_and(|host| model.node_of(host).is_some());
        let problem = if step.commit == Commit::None {
            return;
        } else {
            match record {
                MetadataEvent::MigrationStateChanged { state } => self.on_state_changed(*state, model),
                _ => {
                    if is_of_quorum && model.cluster().is_zookeeper_mode() {
                        self.on_copied(record, model)
                    } else if step.commit == Commit::Valid {
                        return self.on_stored(record, model);
                    } else {
                        return;
                    }
                }
            }
        };
        findings.compared(event, model, None, problem);
    }
}
