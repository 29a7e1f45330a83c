//! An object store in memory, for tests of brokers without the simulator.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::tiered::{ObjectStore, StoreError, StoreOperation};
use crate::time::Duration;
use crate::zookeeper_controller::Shared;

/// The content and the faults of an object store in memory.
#[derive(Debug, Default)]
pub struct MemoryStore {
    /// The objects by key.
    pub objects: BTreeMap<String, Bytes>,
    /// How long each call takes.
    pub delay: Duration,
    /// The calls that fail.
    pub failing: Vec<StoreOperation>,
}

impl ObjectStore for Shared<MemoryStore> {
    fn latency(&self) -> Duration {
        Duration::ZERO
    }

    fn delay(&self, _: StoreOperation) -> Duration {
        self.with(|store| store.delay)
    }

    fn admit(&self, operation: StoreOperation) -> Result<(), StoreError> {
        if self.with(|store| store.failing.contains(&operation)) { Err(StoreError) } else { Ok(()) }
    }

    fn put(&self, key: &str, content: Bytes) -> Result<(), StoreError> {
        self.with(|store| store.objects.insert(key.to_owned(), content));
        Ok(())
    }

    fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        self.with(|store| store.objects.get(key).cloned()).ok_or(StoreError)
    }

    fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.with(|store| store.objects.remove(key));
        Ok(())
    }
}
