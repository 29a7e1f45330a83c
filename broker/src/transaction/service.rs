//! The coordinator of the transactional ids that fall on this broker.

use std::sync::Arc;

use super::markers::Markers;
use super::metadata::TransactionMetadata;
use super::record::{TransactionRecord, TransactionShard};
use super::state::TransactionState;
use crate::config::{BrokerConfig, NodeConfig};
use crate::coordinator::{CoordinatorLog, Runtime};
use crate::group::partition_of;
use crate::ids::{LeaderEpoch, NodeId, Offset, ProducerId};
use crate::metadata::MetadataImage;
use crate::rpc::{CallResult, Outbox, ReplyTo};
use crate::time::{Duration, Instant, earliest};
use crate::trace::Observation;
use crate::wire::{ErrorCode, Response};

/// The topic in which transactions are kept.
pub const TRANSACTION_STATE_TOPIC: &str = "__transaction_state";

/// What one call of the coordinator may use.
pub struct Scope<'a> {
    /// The logs of [`TRANSACTION_STATE_TOPIC`].
    pub log: &'a mut dyn CoordinatorLog,
    /// A producer id that nobody had (IDM-5); `None` while there is none at hand.
    pub new_producer_id: &'a mut dyn FnMut() -> Option<ProducerId>,
    /// The committed metadata.
    pub image: &'a MetadataImage,
    /// Now.
    pub now: Instant,
    /// Answers go here.
    pub out: &'a mut Outbox,
}

/// A client that waits until what it wanted is committed: gets `done`, or `failed` with an error filled in.
#[derive(Debug)]
pub(super) struct Client {
    pub(super) to: ReplyTo,
    pub(super) done: Response,
    pub(super) failed: fn(Response, ErrorCode) -> Response,
}

/// Who waits for records to become committed.
#[derive(Debug)]
pub(super) enum Waiting {
    /// The transaction itself: it stands there now, and may have to go on.
    Changed { home: i32, record: TransactionRecord },
    /// A client.
    Client(Client),
}

/// Coordinates every transactional id whose partition of [`TRANSACTION_STATE_TOPIC`] this broker leads.
#[derive(Debug)]
pub struct TransactionCoordinator {
    pub(super) config: BrokerConfig,
    pub(super) runtime: Runtime<TransactionShard, Waiting>,
    markers: Markers,
    abort_due: Instant,
    expiration_due: Instant,
}

/// What clients are told about a failed append (`TransactionStateManager.appendTransactionToLog`).
fn told(error: ErrorCode) -> ErrorCode {
    match error {
        ErrorCode::NotEnoughReplicas
        | ErrorCode::NotEnoughReplicasAfterAppend
        | ErrorCode::RequestTimedOut
        | ErrorCode::UnknownTopicOrPartition => ErrorCode::CoordinatorNotAvailable,
        ErrorCode::NotLeaderOrFollower | ErrorCode::KafkaStorageError => ErrorCode::NotCoordinator,
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => ErrorCode::UnknownServerError,
        other => other,
    }
}

impl TransactionCoordinator {
    /// Coordinates nothing yet.
    pub fn new(config: &NodeConfig, now: Instant) -> Self {
        TransactionCoordinator {
            config: config.broker.clone(),
            runtime: Runtime::new(TransactionShard::default(), &config.defects),
            markers: Markers::new(config.broker.request_timeout),
            abort_due: now + config.broker.transaction_abort_interval,
            expiration_due: now + config.broker.transactional_id_expiration_interval,
        }
    }

    /// This broker leads a partition of [`TRANSACTION_STATE_TOPIC`] in this epoch, and its high watermark stands there;
    /// `None`: it does not lead it. Called whenever one of the two has changed.
    pub fn follow(&mut self, home: i32, lead: Option<(LeaderEpoch, Offset)>, scope: &mut Scope<'_>) {
        let Some((epoch, high_watermark)) = lead else {
            self.markers.resigned(home);
            let waiting = self.runtime.resigned(home);
            return self.finish(waiting, Err(ErrorCode::NotCoordinator), scope);
        };
        if self.runtime.shard(home).is_ok_and(|shard| shard.epoch == epoch) {
            let waiting = self.runtime.committed(home, high_watermark);
            return self.finish(waiting, Ok(()), scope);
        }
        self.markers.resigned(home);
        match self.runtime.elected(home, epoch, scope.log) {
            Ok(waiting) => {
                self.finish(waiting, Err(ErrorCode::NotCoordinator), scope);
                self.find_all(home, scope);
                let waiting = self.runtime.committed(home, high_watermark);
                self.finish(waiting, Ok(()), scope);
            }
            // As in Kafka the transactional ids of this partition then have no coordinator.
            Err(error) => {
                tracing::error!(home, %error, "a partition of {TRANSACTION_STATE_TOPIC} cannot be read");
            }
        }
    }

    /// Every transaction that an earlier coordinator has written down goes on from there as soon as that is committed (TXN-8).
    fn find_all(&mut self, home: i32, scope: &mut Scope<'_>) {
        let Ok(shard) = self.runtime.shard(home) else { return };
        for (id, value) in shard.written.transactions.clone() {
            let record = TransactionRecord { id, value: Some(value) };
            self.wait(home, Waiting::Changed { home, record }, Duration::MAX, scope);
        }
    }

    /// Where a transactional id is kept. Errors: INVALID_REQUEST without a name, NOT_COORDINATOR.
    pub(super) fn home(&self, id: &str, image: &MetadataImage) -> Result<i32, ErrorCode> {
        if id.is_empty() {
            return Err(ErrorCode::InvalidRequest);
        }
        let topic = image.topic_by_name(TRANSACTION_STATE_TOPIC).ok_or(ErrorCode::NotCoordinator)?;
        let home = partition_of(id, topic.partitions.len() as i32);
        self.runtime.shard(home).map(|_| home)
    }

    /// Where a transactional id is kept, and how it stands if it is known. Errors: those of
    /// [`TransactionCoordinator::home`]; CONCURRENT_TRANSACTIONS while a change is not committed yet (TXN-2).
    pub(super) fn find(
        &self,
        id: &str,
        image: &MetadataImage,
    ) -> Result<(i32, Option<Arc<TransactionMetadata>>), ErrorCode> {
        let home = self.home(id, image)?;
        let shard = self.runtime.shard(home)?;
        let (written, committed) = (shard.written.transactions.get(id), shard.committed.transactions.get(id));
        match written.map(Arc::as_ptr) == committed.map(Arc::as_ptr) {
            true => Ok((home, written.cloned())),
            false => Err(ErrorCode::ConcurrentTransactions),
        }
    }

    /// Writes down how a transaction stands from now on; `None`: it is forgotten. When that is committed the transaction
    /// goes on and the client, if there is one, has its answer. `false`: nothing has changed, and the client knows.
    pub(super) fn write(
        &mut self,
        home: i32,
        id: Arc<str>,
        value: Option<TransactionMetadata>,
        client: Option<Client>,
        scope: &mut Scope<'_>,
    ) -> bool {
        let patience = value.as_ref().map_or(0, |value| value.timeout_ms.max(0) as u64);
        let record = TransactionRecord { id, value: value.map(Arc::new) };
        let (records, who) = (vec![record.clone()], Waiting::Changed { home, record });
        let written = self.runtime.write(home, records, who, Duration::MAX, scope.log, scope.now, scope.out);
        let is_written = written.is_ok();
        match (client.map(Waiting::Client), written) {
            (None, _) => {}
            (Some(client), Err((error, _))) => self.finish(vec![client], Err(error), scope),
            (Some(client), Ok(())) => self.wait(home, client, Duration::from_millis(patience), scope),
        }
        is_written
    }

    /// `who` hears when everything that is written is committed.
    fn wait(&mut self, home: i32, who: Waiting, patience: Duration, scope: &mut Scope<'_>) {
        let waits = self.runtime.write(home, Vec::new(), who, patience, scope.log, scope.now, scope.out);
        if let Err((error, who)) = waits {
            self.finish(vec![who], Err(error), scope);
        }
    }

    fn finish(&mut self, waiting: Vec<Waiting>, result: Result<(), ErrorCode>, scope: &mut Scope<'_>) {
        for who in waiting {
            match (who, result) {
                (Waiting::Client(client), Ok(())) => scope.out.reply(client.to, client.done),
                (Waiting::Client(client), Err(error)) => {
                    scope.out.reply(client.to, (client.failed)(client.done, told(error)));
                }
                (Waiting::Changed { home, record }, Ok(())) => self.committed(home, record, scope),
                (Waiting::Changed { .. }, Err(_)) => {}
            }
        }
    }

    /// It is committed that a transaction stands like this: if it is decided, its partitions are to hear of it (TXN-5, TXN-8).
    fn committed(&mut self, home: i32, record: TransactionRecord, scope: &mut Scope<'_>) {
        let Ok(shard) = self.runtime.shard(home) else { return };
        let (coordinator_epoch, TransactionRecord { id, value }) = (shard.epoch, record);
        if let Some(decided) = value.as_ref().filter(|value| value.state.is_prepared()) {
            self.markers.decided(home, id.clone(), decided, coordinator_epoch);
        }
        let value = value.as_deref();
        scope.out.fact(Observation::TransactionChanged {
            transactional_id: id,
            producer_id: value.map_or(-1, |value| value.producer.id),
            producer_epoch: value.map_or(-1, |value| value.producer.epoch),
            state: value.map_or(TransactionState::Dead, |value| value.state),
            coordinator_epoch,
            partitions: value.iter().flat_map(|value| &value.partitions).cloned().collect(),
        });
    }

    /// Is there anything to do about decided transactions? Asked whenever anything has happened.
    pub fn has_markers(&self, image: &MetadataImage, now: Instant) -> bool {
        self.markers.is_due(image, now)
    }

    /// Completes what every partition knows of, and tells those that do not.
    pub fn write_markers(&mut self, scope: &mut Scope<'_>) {
        let now_ms = scope.now.as_unix_ms();
        for (home, id) in self.markers.acknowledged(scope.image, scope.now) {
            if let Ok(shard) = self.runtime.shard(home)
                && let Some(decided) = shard.written.transactions.get(&id)
            {
                let is_written = self.write(home, id.clone(), Some(decided.completed(now_ms)), None, scope);
                self.markers.completed(&id, is_written, scope.now);
            }
        }
        self.markers.send(scope.image, scope.now, scope.out);
    }

    /// A broker answered to markers, or did not.
    pub fn handle_result(&mut self, call: u64, from: NodeId, result: CallResult, now: Instant) {
        self.markers.handle_result(call, from, result, now);
    }

    /// When to call [`TransactionCoordinator::handle_timer`] next.
    pub fn next_deadline(&self) -> Option<Instant> {
        let has_any = self.runtime.partitions().any(|(_, shard)| !shard.written.transactions.is_empty());
        let scan = has_any.then_some(self.abort_due.min(self.expiration_due));
        earliest(earliest(self.runtime.next_deadline(), self.markers.next_deadline()), scan)
    }

    /// Does what is due. Pauses of markers end by themselves: see [`TransactionCoordinator::has_markers`].
    pub fn handle_timer(&mut self, scope: &mut Scope<'_>) {
        let late = self.runtime.expire(scope.now);
        self.finish(late, Err(ErrorCode::RequestTimedOut), scope);
        // What cannot be written now is found again the next time.
        let now_ms = scope.now.as_unix_ms();
        if self.abort_due <= scope.now {
            self.abort_due = scope.now + self.config.transaction_abort_interval;
            for (home, id, value) in self.settled(|value| value.is_overdue(now_ms)) {
                scope.out.fact(Observation::TransactionTimedOut { transactional_id: id.clone() });
                self.write(home, id, Some(value.fenced(now_ms)), None, scope);
            }
        }
        if self.expiration_due <= scope.now {
            self.expiration_due = scope.now + self.config.transactional_id_expiration_interval;
            let oldest_ms = now_ms - self.config.transactional_id_expiration.as_millis() as i64;
            for (home, id, _) in self.settled(|value| value.is_expired(oldest_ms)) {
                self.write(home, id, None, None, scope);
            }
        }
    }

    /// Transactions with no change under way that are wanted, each with the partition in which it is kept.
    fn settled(
        &self,
        is_wanted: impl Fn(&TransactionMetadata) -> bool,
    ) -> Vec<(i32, Arc<str>, Arc<TransactionMetadata>)> {
        let mut found = Vec::new();
        for (home, shard) in self.runtime.partitions() {
            for (id, value) in shard.committed.transactions.iter().filter(|(_, value)| is_wanted(value)) {
                if shard.written.transactions.get(id).is_some_and(|written| Arc::ptr_eq(written, value)) {
                    found.push((home, id.clone(), value.clone()));
                }
            }
        }
        found
    }
}
