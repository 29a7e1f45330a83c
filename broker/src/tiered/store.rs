//! The object store, and a broker's calls to it.

use bytes::Bytes;

use super::TieredChange;
use crate::collections::VecMap;
use crate::config::BrokerConfig;
use crate::ids::LogId;
use crate::io::Disk;
use crate::rpc::Outbox;
use crate::time::{Duration, Instant};
use crate::wire::ErrorCode;

/// How often a call that a fault delays looks whether the fault has ended.
const DELAY_CHECK: Duration = Duration::from_secs(1);

/// A kind of call to the object store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum StoreOperation {
    /// Reads a segment or its indexes.
    Read,
    /// Uploads a segment.
    Write,
    /// Deletes a segment.
    Delete,
}

/// The failure of a call to the object store (`RemoteStorageException`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the call to the object store failed")]
pub struct StoreError;

impl From<StoreError> for ErrorCode {
    fn from(_: StoreError) -> ErrorCode {
        ErrorCode::UnknownServerError
    }
}

/// One broker's access to the store that all brokers share (`RemoteStorageManager`).
///
/// No method blocks. The broker waits for `latency` and `delay`, calls `admit`, and then uses the objects.
pub trait ObjectStore {
    /// Samples the duration of one call.
    ///
    /// Limit (simulation): a call to the object store takes the same time for any size, and a remote read is
    /// one call. There are no copy and fetch quotas (KIP-956), and no index cache.
    fn latency(&self) -> Duration;
    /// Returns what faults add to the duration of a call at present.
    fn delay(&self, operation: StoreOperation) -> Duration;
    /// Decides whether a call that ends now succeeds.
    fn admit(&self, operation: StoreOperation) -> Result<(), StoreError>;
    /// Stores an object.
    fn put(&self, key: &str, content: Bytes) -> Result<(), StoreError>;
    /// Returns an object. Fails if there is none.
    fn get(&self, key: &str) -> Result<Bytes, StoreError>;
    /// Deletes an object, if it exists.
    fn delete(&self, key: &str) -> Result<(), StoreError>;
}

/// The threads that make a call in Kafka.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pool {
    Readers,
    Copiers,
    Expiration,
    Fetchers,
}

impl Pool {
    fn operation(self) -> StoreOperation {
        match self {
            Pool::Readers | Pool::Fetchers => StoreOperation::Read,
            Pool::Copiers => StoreOperation::Write,
            Pool::Expiration => StoreOperation::Delete,
        }
    }
}

/// The id of a call to the store.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct CallId(u64);

#[derive(Debug)]
struct StoreCall {
    pool: Pool,
    log: LogId,
    /// When the call ends unless a fault delays it; `None` while it waits for a thread.
    ends_at: Option<Instant>,
    is_abandoned: bool,
}

/// A broker's calls to the store. Each must be [released](StoreCalls::release).
#[derive(Debug, Default)]
pub(crate) struct StoreCalls {
    last: CallId,
    unfinished: VecMap<CallId, StoreCall>,
    results: VecMap<CallId, Result<(), StoreError>>,
    /// When [`StoreCalls::poll`] must next be called.
    pub due: Option<Instant>,
}

impl StoreCalls {
    /// Queues a call.
    pub fn start(&mut self, pool: Pool, log: &LogId, now: Instant) -> CallId {
        self.last.0 += 1;
        self.unfinished
            .insert(self.last, StoreCall { pool, log: log.clone(), ends_at: None, is_abandoned: false });
        self.due = Some(now);
        self.last
    }

    /// Returns the result of a call that has ended.
    pub fn result(&self, id: CallId) -> Option<Result<(), StoreError>> {
        self.results.get(&id).copied()
    }

    /// Forgets a call. A running read keeps its thread until it ends.
    pub fn release(&mut self, id: CallId) {
        self.results.remove(&id);
        match self.unfinished.get_mut(&id) {
            Some(call) if call.pool == Pool::Readers && call.ends_at.is_some() => call.is_abandoned = true,
            _ => _ = self.unfinished.remove(&id),
        }
    }

    /// Ends the calls whose time is over, and gives their threads to the next ones.
    pub fn poll(&mut self, config: &BrokerConfig, now: Instant, disk: &dyn Disk, out: &mut Outbox) {
        let store = disk.object_store();
        // By pool. A negative count is the length of the queue.
        let mut free = [
            config.remote_reader_threads,
            config.remote_copier_threads,
            config.remote_expiration_threads,
            i32::MAX,
        ];
        self.due = None;
        self.unfinished.retain(|id, call| {
            let operation = call.pool.operation();
            let free = &mut free[call.pool as usize];
            if call.ends_at.is_none() && *free > 0 {
                call.ends_at = store.map(|store| now + store.latency());
            }
            let result = match (store, call.ends_at) {
                (None, _) => Some(Err(StoreError)),
                (_, None) if call.pool == Pool::Readers && -*free >= config.remote_reader_max_pending => {
                    Some(Err(StoreError))
                }
                (_, None) => None,
                (Some(store), Some(at)) if at + store.delay(operation) <= now => Some(store.admit(operation)),
                (Some(store), Some(at)) => {
                    let next = (at + store.delay(operation)).min(now + DELAY_CHECK);
                    self.due = crate::time::earliest(self.due, Some(next));
                    None
                }
            };
            if let Some(Err(_)) = result {
                TieredChange::CallFailed(operation).emit(&call.log, out);
            }
            if let Some(result) = result
                && !call.is_abandoned
            {
                self.results.insert(*id, result);
            }
            *free -= i32::from(result.is_none());
            result.is_none()
        });
    }
}
