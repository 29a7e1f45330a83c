//! The object store that the brokers of a world share, with each machine's latency and faults.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use broker::collections::VecMap;
use broker::tiered::{ObjectStore, StoreError, StoreOperation};
use broker::time::Duration;
use bytes::Bytes;
use plan::below;
use plan::seed::{ChaCha8Rng, Seed};

use crate::world::latency::Sampler;
use crate::world::{EffectId, LatencyDist};

/// Where the objects are kept: in memory, or for `serve` in a directory.
pub trait Objects: Send {
    /// Stores an object durably.
    fn put(&mut self, key: &str, content: Bytes) -> Result<(), StoreError>;
    /// Returns an object. Fails if there is none.
    fn get(&self, key: &str) -> Result<Bytes, StoreError>;
    /// Deletes an object, if it exists.
    fn delete(&mut self, key: &str) -> Result<(), StoreError>;
}

impl Objects for BTreeMap<String, Bytes> {
    fn put(&mut self, key: &str, content: Bytes) -> Result<(), StoreError> {
        self.insert(key.to_owned(), content);
        Ok(())
    }

    fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        BTreeMap::get(self, key).cloned().ok_or(StoreError)
    }

    fn delete(&mut self, key: &str) -> Result<(), StoreError> {
        self.remove(key);
        Ok(())
    }
}

/// An object store without faults. Its clones share the objects.
#[derive(Clone)]
pub struct SharedStore {
    objects: Arc<Mutex<Box<dyn Objects>>>,
    latency: Arc<Sampler>,
    error_ppm: u32,
}

impl SharedStore {
    /// Creates an empty store in memory, whose calls fail with this probability in parts per million.
    pub fn new(latency: &LatencyDist, error_ppm: u32) -> SharedStore {
        let objects: Box<dyn Objects> = Box::new(BTreeMap::new());
        SharedStore {
            objects: Arc::new(Mutex::new(objects)),
            latency: Arc::new(Sampler::new(latency)),
            error_ppm,
        }
    }

    /// Replaces the objects of the store and of all its clones.
    pub fn replace_objects(&self, objects: Box<dyn Objects>) {
        *self.objects() = objects;
    }

    fn objects(&self) -> MutexGuard<'_, Box<dyn Objects>> {
        self.objects.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A fault of one machine's calls to the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StoreImpairment {
    /// The kind of call that is affected.
    pub operation: StoreOperation,
    /// The extra latency in microseconds.
    pub delay_us: u64,
    /// The probability that a call fails, in parts per million.
    pub error_ppm: u32,
}

/// One machine's access to the store.
pub(super) struct StoreClient {
    store: SharedStore,
    rng: RefCell<ChaCha8Rng>,
    pub faults: VecMap<EffectId, StoreImpairment>,
}

impl StoreClient {
    pub fn new(store: SharedStore, seed: Seed, host: u32) -> StoreClient {
        StoreClient { store, rng: seed.stream(&format!("object-store/{host}")).into(), faults: VecMap::new() }
    }

    /// Switches to the random stream of this seed.
    pub fn reseed(&mut self, seed: Seed, host: u32) {
        self.rng = StoreClient::new(self.store.clone(), seed, host).rng;
    }

    fn faults_of(&self, operation: StoreOperation) -> impl Iterator<Item = &StoreImpairment> {
        self.faults.values().filter(move |fault| fault.operation == operation)
    }
}

impl ObjectStore for StoreClient {
    fn latency(&self) -> Duration {
        Duration::from_micros(self.store.latency.sample(&mut *self.rng.borrow_mut()))
    }

    fn delay(&self, operation: StoreOperation) -> Duration {
        self.faults_of(operation).map(|fault| Duration::from_micros(fault.delay_us)).sum()
    }

    fn admit(&self, operation: StoreOperation) -> Result<(), StoreError> {
        let mut rates = self.faults_of(operation).map(|fault| fault.error_ppm).chain([self.store.error_ppm]);
        let rng = &mut *self.rng.borrow_mut();
        if rates.any(|ppm| below(1_000_000, rng) < u64::from(ppm)) { Err(StoreError) } else { Ok(()) }
    }

    fn put(&self, key: &str, content: Bytes) -> Result<(), StoreError> {
        self.store.objects().put(key, content)
    }

    fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        self.store.objects().get(key)
    }

    fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.store.objects().delete(key)
    }
}
