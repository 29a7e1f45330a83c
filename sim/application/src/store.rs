//! A key-value store that survives crashes.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use broker::time::Duration;
use plan::sample;
use plan::seed::{ChaCha8Rng, Seed};
use scenarios::model::Distribution;

use crate::process::{Process, lock};

/// The contents of the store of one run.
pub(crate) type Entries = Arc<Mutex<BTreeMap<String, Vec<u8>>>>;

/// A key-value store that stands in for an application's database. It starts empty, all applications of a run
/// share it, and no fault affects it.
///
/// Each operation is atomic, takes the application's `store_latency`, and is applied halfway through. So an
/// operation that a crash interrupts may or may not have been applied.
#[derive(Clone)]
pub struct Store {
    entries: Entries,
    process: Process,
    latency: Arc<(Distribution, Mutex<ChaCha8Rng>)>,
}

impl Store {
    pub(crate) fn new(entries: &Entries, process: &Process, latency: &Distribution, seed: u64) -> Store {
        let latency = Arc::new((latency.clone(), Mutex::new(Seed(seed).stream("store"))));
        Store { entries: entries.clone(), process: process.clone(), latency }
    }

    /// Reads and changes any entries atomically, and returns the result of `change`.
    pub async fn transaction<T>(&self, change: impl FnOnce(&mut BTreeMap<String, Vec<u8>>) -> T) -> T {
        let half = Duration::from_micros(sample(&self.latency.0, &mut lock(&self.latency.1)) / 2);
        self.process.wait(Some(half), |_| None::<()>).await;
        let result = change(&mut lock(&self.entries));
        self.process.wait(Some(half), |_| None::<()>).await;
        result
    }

    /// Returns the value of a key.
    pub async fn get(&self, key: &str) -> Option<Vec<u8>> {
        self.transaction(|entries| entries.get(key).cloned()).await
    }

    /// Sets the value of a key, and returns its previous value.
    pub async fn put(&self, key: &str, value: impl Into<Vec<u8>>) -> Option<Vec<u8>> {
        self.transaction(|entries| entries.insert(key.to_owned(), value.into())).await
    }

    /// Removes a key, and returns its value.
    pub async fn remove(&self, key: &str) -> Option<Vec<u8>> {
        self.transaction(|entries| entries.remove(key)).await
    }

    /// Returns the entries whose keys start with `prefix`, in the order of their keys.
    pub async fn scan(&self, prefix: &str) -> Vec<(String, Vec<u8>)> {
        self.transaction(|entries| {
            let found = entries.range(prefix.to_owned()..).take_while(|(key, _)| key.starts_with(prefix));
            found.map(|(key, value)| (key.clone(), value.clone())).collect()
        })
        .await
    }
}
