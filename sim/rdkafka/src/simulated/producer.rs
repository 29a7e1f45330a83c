//! A producer whose records have futures.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use application::client::{Handle, note_result};
use broker::time::Instant;
use engine::world::Outputs;
use tokio::sync::oneshot;

use self::future_producer::OwnedDeliveryResult;
use super::client::DefaultClientContext;
use super::config::{FromClientConfig, FromClientConfigAndContext};
use super::consumer::ConsumerGroupMetadata;
use super::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code, Recovery};
use super::message::{OwnedHeaders, OwnedMessage, ToBytes};
use super::sender::{NO_OFFSET, Sender};
use super::util::Timeout;
use super::{ClientConfig, ClientContext, Timestamp, TopicPartitionList};
use crate::ext::ProducerExt;

/// The results of records, and the paths under which rdkafka defines its producer.
pub mod future_producer {
    pub use super::{DeliveryFuture, FutureProducer, FutureRecord};
    use crate::Timestamp;
    use crate::error::KafkaError;
    use crate::message::OwnedMessage;

    /// Where a record was written.
    #[derive(Debug, PartialEq, Eq)]
    pub struct Delivery {
        /// The number of the partition.
        pub partition: i32,
        /// The offset; negative with `acks=0`.
        pub offset: i64,
        /// The timestamp. Differs from rdkafka: it is the producer's, also with `LogAppendTime`.
        pub timestamp: Timestamp,
    }

    /// The result of a record. An error includes the record.
    pub type OwnedDeliveryResult = Result<Delivery, (KafkaError, OwnedMessage)>;
}

/// A record to be sent.
#[derive(Debug)]
pub struct FutureRecord<'a, K: ToBytes + ?Sized, P: ToBytes + ?Sized> {
    /// The topic.
    pub topic: &'a str,
    /// The partition; `None` leaves the choice to the `partitioner`.
    pub partition: Option<i32>,
    /// The value.
    pub payload: Option<&'a P>,
    /// The key.
    pub key: Option<&'a K>,
    /// The timestamp, in milliseconds since the Unix epoch; `None` is the current time.
    pub timestamp: Option<i64>,
    /// The headers.
    pub headers: Option<OwnedHeaders>,
}

impl<'a, K: ToBytes + ?Sized, P: ToBytes + ?Sized> FutureRecord<'a, K, P> {
    /// Creates an empty record for a topic.
    pub fn to(topic: &'a str) -> Self {
        FutureRecord { topic, partition: None, payload: None, key: None, timestamp: None, headers: None }
    }

    /// Sets the partition.
    pub fn partition(self, partition: i32) -> Self {
        FutureRecord { partition: Some(partition), ..self }
    }

    /// Sets the value.
    pub fn payload(self, payload: &'a P) -> Self {
        FutureRecord { payload: Some(payload), ..self }
    }

    /// Sets the key.
    pub fn key(self, key: &'a K) -> Self {
        FutureRecord { key: Some(key), ..self }
    }

    /// Sets the timestamp.
    pub fn timestamp(self, timestamp: i64) -> Self {
        FutureRecord { timestamp: Some(timestamp), ..self }
    }

    /// Sets the headers.
    pub fn headers(self, headers: OwnedHeaders) -> Self {
        FutureRecord { headers: Some(headers), ..self }
    }

    fn to_message(&self, now: Instant) -> OwnedMessage {
        OwnedMessage::new(
            self.payload.map(|payload| payload.to_bytes().to_vec()),
            self.key.map(|key| key.to_bytes().to_vec()),
            self.topic.to_owned(),
            Timestamp::CreateTime(self.timestamp.unwrap_or(now.as_unix_ms())),
            self.partition.unwrap_or(-1),
            NO_OFFSET,
            self.headers.clone(),
        )
    }
}

/// The methods of a producer that do not block. [`ProducerExt`] has the others.
pub trait Producer {
    /// Returns the number of records without a result.
    fn in_flight_count(&self) -> i32;

    /// Begins a transaction. Fails if the last one has not ended.
    fn begin_transaction(&self) -> KafkaResult<()>;
}

/// A producer. Dropping its last clone fails the records that have no result yet.
#[must_use]
pub struct FutureProducer<C: ClientContext = DefaultClientContext>(Arc<(Handle<Sender>, C)>);

impl<C: ClientContext> Clone for FutureProducer<C> {
    fn clone(&self) -> Self {
        FutureProducer(self.0.clone())
    }
}

impl FromClientConfig for FutureProducer {
    fn from_config(config: &ClientConfig) -> KafkaResult<Self> {
        FutureProducer::from_config_and_context(config, DefaultClientContext)
    }
}

impl<C: ClientContext> FromClientConfigAndContext<C> for FutureProducer<C> {
    fn from_config_and_context(config: &ClientConfig, context: C) -> KafkaResult<Self> {
        let sender = Handle::new(|name, seed, now| Sender::new(config, name, seed, now))?;
        Ok(FutureProducer(Arc::new((sender, context))))
    }
}

impl<C: ClientContext> FutureProducer<C> {
    fn sender(&self) -> &Handle<Sender> {
        &self.0.0
    }

    /// Sends a record and waits for its result. `queue_timeout` limits only the wait on a full queue.
    #[expect(clippy::result_large_err, reason = "the signature of rdkafka")]
    pub async fn send<K, P, T>(&self, record: FutureRecord<'_, K, P>, queue_timeout: T) -> OwnedDeliveryResult
    where
        K: ToBytes + ?Sized,
        P: ToBytes + ?Sized,
        T: Into<Timeout>,
    {
        let message = self.sender().call(|_, now, _| record.to_message(now));
        let queued = self.sender().wait(queue_timeout.into().limit(), |sender, now, out| {
            match sender.refusal(&message) {
                Some(Code::QueueFull) => None,
                Some(code) => Some(Err(code)),
                None => Some(Ok(sender.send(message.clone(), now, out))),
            }
        });
        match queued.await.unwrap_or(Err(Code::QueueFull)) {
            Ok(result) => DeliveryFuture(result).await.unwrap_or(Err((KafkaError::Canceled, message))),
            Err(code) => {
                self.sender().call(|sender, now, out| sender.on_refused(&message, code, now, out));
                Err((KafkaError::MessageProduction(code), message))
            }
        }
    }

    /// Queues a record, and returns the future of its result. An error includes the record.
    #[expect(clippy::result_large_err, reason = "the signature of rdkafka")]
    pub fn send_result<'a, K: ToBytes + ?Sized, P: ToBytes + ?Sized>(
        &self,
        record: FutureRecord<'a, K, P>,
    ) -> Result<DeliveryFuture, (KafkaError, FutureRecord<'a, K, P>)> {
        let queued = self.sender().call(|sender, now, out| {
            let message = record.to_message(now);
            let Some(code) = sender.refusal(&message) else { return Ok(sender.send(message, now, out)) };
            sender.on_refused(&message, code, now, out);
            Err(code)
        });
        queued.map(DeliveryFuture).map_err(|code| (KafkaError::MessageProduction(code), record))
    }

    /// Repeats a step of the transactional API until it has finished. After a timeout the call can be
    /// repeated.
    async fn transact(
        &self,
        timeout: Duration,
        mut advance: impl FnMut(&mut Sender, Instant, &mut Outputs) -> KafkaResult<bool>,
    ) -> KafkaResult<()> {
        let finished = self.sender().wait(Some(timeout), |sender, now, out| {
            advance(sender, now, out).map(|is_done| is_done.then_some(())).transpose()
        });
        finished.await.unwrap_or(Err(Recovery::Retry.after(Code::OperationTimedOut)))
    }
}

impl<C: ClientContext> Producer for FutureProducer<C> {
    fn in_flight_count(&self) -> i32 {
        i32::try_from(self.sender().call(|sender, _, _| sender.pending_count())).unwrap_or(i32::MAX)
    }

    fn begin_transaction(&self) -> KafkaResult<()> {
        self.sender().call(|sender, _, out| sender.begin_transaction(out))
    }
}

impl<C: ClientContext> ProducerExt for FutureProducer<C> {
    async fn flush_and_wait(&self, timeout: Duration) -> KafkaResult<()> {
        self.sender().call(|sender, now, out| sender.flush(true, now, out));
        let flushed = self
            .sender()
            .wait(Some(timeout), |sender, _, _| (sender.pending_count() == 0).then_some(()))
            .await;
        self.sender().call(|sender, now, out| sender.flush(false, now, out));
        flushed.ok_or(KafkaError::Flush(Code::OperationTimedOut))
    }

    async fn init_transactions_and_wait(&self, timeout: Duration) -> KafkaResult<()> {
        self.transact(timeout, Sender::init_transactions).await
    }

    async fn send_offsets_to_transaction_and_wait(
        &self,
        offsets: &TopicPartitionList,
        group: &ConsumerGroupMetadata,
        timeout: Duration,
    ) -> KafkaResult<()> {
        let mut offsets = offsets.positions();
        self.transact(timeout, |sender, now, out| sender.send_offsets(&mut offsets, &group.0, now, out)).await
    }

    async fn commit_transaction_and_wait(&self, timeout: Duration) -> KafkaResult<()> {
        self.transact(timeout, |sender, now, out| sender.end_transaction(true, now, out)).await
    }

    async fn abort_transaction_and_wait(&self, timeout: Duration) -> KafkaResult<()> {
        self.transact(timeout, |sender, now, out| sender.end_transaction(false, now, out)).await
    }
}

/// The result of a queued record. Dropping it does not cancel the record.
pub struct DeliveryFuture(oneshot::Receiver<OwnedDeliveryResult>);

impl Future for DeliveryFuture {
    /// Differs from rdkafka: the outer error is tokio's type, not that of `futures`.
    type Output = Result<OwnedDeliveryResult, oneshot::error::RecvError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let result = ready!(Pin::new(&mut self.0).poll(context));
        note_result();
        Poll::Ready(result)
    }
}
