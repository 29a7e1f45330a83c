//! Keeps a broker's dynamic configs and quotas equal to those in ZooKeeper (`ZkConfigManager`).
//!
//! Differs from Kafka: config change notifications are never purged. A broker reads all configs again in each
//! new session, and watches for a config that it expects but does not find, because its server may lag.

use super::registration::create_if_missing;
use super::znodes::{self, ConfigChange, EntityConfig};
use super::{Entity, Task, Zk, ZkResult};
use crate::collections::{VecMap, VecSet};
use crate::metadata::MetadataRecord;
use crate::zookeeper_client::WatchedEvent;

/// What has to be read from ZooKeeper.
#[derive(Debug, Default, PartialEq)]
struct Due {
    everything: bool,
    notifications: bool,
    entities: VecSet<Entity>,
}

/// The name of the last notification, and the configs that were read.
type Loaded = (String, Vec<(Entity, EntityConfig)>);

/// Reads the configs that change, and converts them to metadata records.
pub struct ConfigWatcher {
    zk: Zk,
    applied: VecMap<Entity, EntityConfig>,
    last_notification: String,
    due: Due,
    task: Task<ZkResult<Loaded>>,
}

impl ConfigWatcher {
    /// Creates a watcher that knows no configs.
    pub fn new(zk: Zk) -> ConfigWatcher {
        let (applied, last_notification, due, task) = Default::default();
        ConfigWatcher { zk, applied, last_notification, due, task }
    }

    /// Reads all configs and sets the watch. Call it in each new session.
    pub fn load_all(&mut self) {
        self.due.everything = true;
    }

    /// Reads one config for which there may be no notification, such as that of a new topic.
    pub fn load(&mut self, entity: Entity) {
        self.due.entities.insert(entity);
    }

    /// Handles the notification of a watch, and ignores those of other znodes.
    pub fn on_watch(&mut self, event: &WatchedEvent) {
        self.due.notifications |= event.path == znodes::CONFIG_CHANGES;
        self.due.entities.extend(Entity::at(&event.path));
    }

    /// Returns whether everything that was asked for has been read.
    pub fn is_idle(&self) -> bool {
        !self.task.is_running() && self.due == Due::default()
    }

    /// Continues reading, and returns the changes.
    pub fn poll(&mut self) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        while !self.is_idle() {
            if !self.task.is_running() {
                let due = std::mem::take(&mut self.due);
                self.task = Task::new(read(self.zk.clone(), due, self.last_notification.clone()));
            }
            match self.task.poll() {
                None => break,
                Some(Err(_)) => self.load_all(),
                Some(Ok((last, configs))) => {
                    self.last_notification = last;
                    for (entity, config) in configs {
                        let applied = self.applied.entry(entity.clone()).or_default();
                        records.extend(entity.records(applied, &config));
                        *applied = config;
                    }
                }
            }
        }
        records
    }
}

async fn read(zk: Zk, mut due: Due, mut last: String) -> ZkResult<Loaded> {
    if due.everything && zk.exists(znodes::CONFIG_CHANGES, false).await?.is_none() {
        create_if_missing(&zk, znodes::CONFIG_CHANGES, Default::default()).await?;
    }
    if due.everything || due.notifications {
        let names = zk.children(znodes::CONFIG_CHANGES, true).await?;
        let new = names.iter().filter(|name| !due.everything && **name > last);
        let paths = new.map(|name| format!("{}/{name}", znodes::CONFIG_CHANGES)).collect();
        let changes = zk.all_data(paths, false).await?.into_iter().flatten();
        let changes = changes.filter_map(|(data, _)| znodes::decode::<ConfigChange>(&data));
        due.entities.extend(changes.filter_map(|change| Entity::parse(&change.entity_path)));
        last = names.last().cloned().unwrap_or_default();
    }
    if due.everything {
        due.entities.extend(all_entities(&zk).await?);
    }
    let (entities, paths): (Vec<_>, Vec<_>) =
        due.entities.into_iter().filter_map(|entity| entity.path().map(|path| (entity, path))).unzip();
    let mut configs = Vec::new();
    for ((entity, path), mut data) in
        entities.into_iter().zip(&paths).zip(zk.all_data(paths.clone(), false).await?)
    {
        if data.is_none() && zk.exists(path, true).await?.is_some() {
            data = zk.data(path, false).await?;
        }
        configs.extend(data.map(|(data, _)| (entity, znodes::decode(&data).unwrap_or_default())));
    }
    Ok((last, configs))
}

/// Returns every entity that has a config znode.
pub(super) async fn all_entities(zk: &Zk) -> ZkResult<Vec<Entity>> {
    let mut parents: Vec<String> = Entity::TYPES.map(|kind| format!("{}/{kind}", znodes::CONFIG)).into();
    let mut entities = Vec::new();
    while let Some(parent) = parents.pop() {
        for name in zk.children(&parent, false).await? {
            let path = format!("{parent}/{name}");
            entities.extend(Entity::at(&path));
            if parent == format!("{}/users", znodes::CONFIG) {
                parents.push(format!("{path}/clients"));
            }
        }
    }
    Ok(entities)
}
