//! `migration-copy-complete`: the copy of the metadata equals ZooKeeper.

use broker::collections::{VecMap, VecSet};
use broker::ids::LogId;
use broker::metadata::ZkMigrationState;
use broker::time::Instant;
use broker::trace::{ConfigResource, MetadataEvent, Observation, PartitionSnapshot};
use plan::trace::{EventData, TraceEvent};
use state::cluster::Commit;
use state::{Model, ModelStep};
use thiserror::Error;

use crate::problem::display_or;
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum CopyViolation {
    #[error("{log} was copied as {copied:?}, expected {stored:?} as in ZooKeeper")]
    PartitionDiffers { log: LogId, copied: Box<PartitionSnapshot>, stored: Box<PartitionSnapshot> },
    #[error("{log} was copied, although ZooKeeper no longer has it")]
    DeletedPartitionCopied { log: LogId },
    #[error("the copy lacks {log}, which ZooKeeper has")]
    PartitionMissing { log: LogId },
    #[error("the copy was committed in several parts, expected one")]
    NotAtomic,
    #[error(
        "{name} of {resource} is {} in the copy, expected {} as in ZooKeeper",
        display_or(seen, "unset"),
        display_or(expected, "unset")
    )]
    ConfigDiffers { name: String, resource: ConfigResource, seen: Option<String>, expected: Option<String> },
    #[error("the migration state went from {before} to {state}")]
    StateNotAdvanced { before: ZkMigrationState, state: ZkMigrationState },
}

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
    fn on_copied(&mut self, record: &MetadataEvent, model: &Model) -> Option<CopyViolation> {
        apply_config(&mut self.copy.configs, record);
        let MetadataEvent::PartitionChanged { log, state, .. } = record else { return None };
        self.copy.began.get_or_insert(model.now());
        self.copy.partitions.insert(log.clone());
        let stored = model.index_of(log).map(|index| model.log(index)).filter(|log| !log.is_deleted);
        match stored.and_then(|log| log.partition.as_ref()) {
            Some(stored) if *stored == (PartitionSnapshot { min_isr: stored.min_isr, ..state.clone() }) => {
                None
            }
            Some(stored) => Some(CopyViolation::PartitionDiffers {
                log: log.clone(),
                copied: Box::new(state.clone()),
                stored: Box::new(stored.clone()),
            }),
            None => Some(CopyViolation::DeletedPartitionCopied { log: log.clone() }),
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

    fn on_copy_ended(&mut self, model: &Model) -> Option<CopyViolation> {
        let copy = std::mem::take(&mut self.copy);
        let mut stored = model.logs().filter(|(_, log)| log.partition.is_some());
        if let Some((_, log)) = stored.find(|(_, log)| !copy.partitions.contains(&log.id)) {
            return Some(CopyViolation::PartitionMissing { log: log.id.clone() });
        }
        if copy.began.is_some_and(|began| began != model.now()) {
            return Some(CopyViolation::NotAtomic);
        }
        let mut keys =
            self.configs.keys().chain(copy.configs.keys()).filter(|key| !copy.late_configs.contains(*key));
        let key @ (resource, name) = keys.find(|key| self.configs.get(*key) != copy.configs.get(*key))?;
        let seen = copy.configs.get(key).cloned();
        let expected = self.configs.get(key).cloned();
        Some(CopyViolation::ConfigDiffers { name: name.clone(), resource: resource.clone(), seen, expected })
    }

    fn on_state_changed(&mut self, state: ZkMigrationState, model: &Model) -> Option<CopyViolation> {
        let now = (model.cluster().migration().attempt(), state);
        let before = std::mem::replace(&mut self.state, now);
        if now <= before {
            return Some(CopyViolation::StateNotAdvanced { before: before.1, state });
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
