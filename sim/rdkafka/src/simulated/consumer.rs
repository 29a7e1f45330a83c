//! A consumer in a group.

use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use application::client::{Handle, check_subscription, processed};
use broker::ids::{NO_EPOCH, TopicPartition};
use engine::client::GroupMetadata;

use super::config::{FromClientConfig, FromClientConfigAndContext};
use super::error::{KafkaError, KafkaResult, RDKafkaErrorCode as Code};
use super::member::{Event, Member, Position};
use super::message::BorrowedMessage;
use super::{ClientConfig, ClientContext, Message, Offset, TopicPartitionList};
use crate::ext::ConsumerExt;

/// The paths under which rdkafka defines its consumer.
pub mod stream_consumer {
    pub use super::{MessageStream, StreamConsumer};
}

/// A change of a consumer's assignment.
#[derive(Debug, Clone)]
pub enum Rebalance<'a> {
    /// The consumer gets these partitions.
    Assign(&'a TopicPartitionList),
    /// The consumer gives up these partitions.
    Revoke(&'a TopicPartitionList),
    /// The rebalance has failed.
    Error(KafkaError),
}

/// The callbacks of a consumer. They run while the application waits for a record.
pub trait ConsumerContext: ClientContext + Sized {
    /// Runs before the assignment changes. The group waits for a commit that is made here.
    fn pre_rebalance(&self, _consumer: &BaseConsumer<Self>, _rebalance: &Rebalance<'_>) {}

    /// Runs after the assignment has changed.
    fn post_rebalance(&self, _consumer: &BaseConsumer<Self>, _rebalance: &Rebalance<'_>) {}

    /// Runs after a commit. Differs from rdkafka: the list of a failed commit is empty.
    fn commit_callback(&self, _result: KafkaResult<()>, _offsets: &TopicPartitionList) {}
}

/// A context without callbacks.
#[derive(Debug, Clone, Default)]
pub struct DefaultConsumerContext;

impl ClientContext for DefaultConsumerContext {}
impl ConsumerContext for DefaultConsumerContext {}

/// How a commit is made. `Sync` would block: use [`ConsumerExt::commit_and_wait`].
#[derive(Debug, Clone, Copy)]
pub enum CommitMode {
    /// The call returns at once, and [`ConsumerContext::commit_callback`] gets the result.
    Async,
}

/// A member's identity in its group, with which a transaction commits offsets (KIP-447).
pub struct ConsumerGroupMetadata(pub(crate) GroupMetadata);

/// The methods of a consumer that do not block.
pub trait Consumer<C: ConsumerContext = DefaultConsumerContext> {
    #[doc(hidden)]
    fn base(&self) -> &BaseConsumer<C>;

    /// Returns the context.
    fn context(&self) -> &Arc<C> {
        &self.base().context
    }

    /// Returns the member's current identity.
    fn group_metadata(&self) -> Option<ConsumerGroupMetadata> {
        Some(ConsumerGroupMetadata(self.base().member.call(|member, _, _| member.metadata())))
    }

    /// Subscribes to topics. Differs from rdkafka: a pattern and a second subscription are errors.
    fn subscribe(&self, topics: &[&str]) -> KafkaResult<()> {
        let member = &self.base().member;
        let group = member.call(|member, now, out| {
            member.subscribe(topics, now, out).map(|()| member.identity.group.clone())
        })?;
        for topic in topics {
            check_subscription(&group, topic);
        }
        Ok(())
    }

    /// Commits offsets, each of which is that of the next record to read.
    fn commit(&self, offsets: &TopicPartitionList, _mode: CommitMode) -> KafkaResult<()> {
        self.base().member.call(|member, now, out| member.commit(offsets.positions(), now, out));
        Ok(())
    }

    /// Commits the stored offsets.
    fn commit_consumer_state(&self, _mode: CommitMode) -> KafkaResult<()> {
        self.base().member.call(|member, now, out| {
            member.commit(member.stored.clone().into_iter().collect::<Vec<_>>(), now, out)
        });
        Ok(())
    }

    /// Commits the offset after a record.
    fn commit_message(&self, message: &BorrowedMessage<'_>, _mode: CommitMode) -> KafkaResult<()> {
        let next = (message.record.place.clone(), (message.offset() + 1, message.leader_epoch));
        self.base().member.call(|member, now, out| member.commit(vec![next], now, out));
        Ok(())
    }

    /// Stores the offset after this one for the next commit. Fails if the partition is not assigned.
    fn store_offset(&self, topic: &str, partition: i32, offset: i64) -> KafkaResult<()> {
        self.base().store(vec![(TopicPartition::new(topic, partition), (offset.saturating_add(1), NO_EPOCH))])
    }

    /// Stores the offset after a record for the next commit. Fails if the partition is not assigned.
    fn store_offset_from_message(&self, message: &BorrowedMessage<'_>) -> KafkaResult<()> {
        self.store_offset(message.topic(), message.partition(), message.offset())
    }

    /// Stores these offsets for the next commit. Fails with `enable.auto.offset.store=true`, or if none of
    /// the partitions is assigned.
    fn store_offsets(&self, offsets: &TopicPartitionList) -> KafkaResult<()> {
        if self.base().member.call(|member, _, _| member.stores_deliveries) {
            Err(KafkaError::StoreOffset(Code::InvalidArgument))
        } else {
            self.base().store(offsets.positions())
        }
    }

    /// Returns the assigned partitions.
    fn assignment(&self) -> KafkaResult<TopicPartitionList> {
        Ok(self.base().member.call(|member, _, _| TopicPartitionList::of_partitions(&member.assigned)))
    }

    /// Returns whether the partitions that are being revoked may already belong to other members.
    fn assignment_lost(&self) -> bool {
        self.base().member.call(|member, _, _| member.is_lost)
    }

    /// Returns the offset after the last delivered record of each assigned partition.
    fn position(&self) -> KafkaResult<TopicPartitionList> {
        Ok(self.base().member.call(|member, _, _| {
            let position = |partition| {
                member.positions.get(partition).map_or(Offset::Invalid, |next| Offset::Offset(*next))
            };
            TopicPartitionList::of(
                member.assigned.iter().map(|partition| (partition.clone(), position(partition))),
            )
        }))
    }

    /// Stops delivering the records of these partitions.
    fn pause(&self, partitions: &TopicPartitionList) -> KafkaResult<()> {
        self.base().member.call(|member, now, out| member.pause(partitions, true, now, out));
        Ok(())
    }

    /// Delivers the records of these partitions again.
    fn resume(&self, partitions: &TopicPartitionList) -> KafkaResult<()> {
        self.base().member.call(|member, now, out| member.pause(partitions, false, now, out));
        Ok(())
    }
}

/// The consumer as its callbacks get it. It cannot be created, because its `poll` would block.
pub struct BaseConsumer<C: ConsumerContext = DefaultConsumerContext> {
    member: Handle<Member>,
    context: Arc<C>,
}

impl<C: ConsumerContext> BaseConsumer<C> {
    fn store(&self, positions: Vec<(TopicPartition, Position)>) -> KafkaResult<()> {
        let count = positions.len();
        let stored = self.member.call(|member, _, _| {
            positions
                .into_iter()
                .map(|(partition, position)| usize::from(member.store(partition, position)))
                .sum::<usize>()
        });
        if stored == 0 && count > 0 { Err(KafkaError::StoreOffset(Code::State)) } else { Ok(()) }
    }

    fn revoke(&self, partitions: &[TopicPartition]) {
        let list = TopicPartitionList::of_partitions(partitions);
        self.context.pre_rebalance(self, &Rebalance::Revoke(&list));
        self.member.call(|member, now, out| member.release(partitions, now, out));
        self.context.post_rebalance(self, &Rebalance::Revoke(&list));
    }

    fn assign(&self, partitions: Vec<TopicPartition>) {
        let list = TopicPartitionList::of_partitions(&partitions);
        self.context.pre_rebalance(self, &Rebalance::Assign(&list));
        self.member.call(|member, _, _| member.assigned.extend(partitions));
        self.context.post_rebalance(self, &Rebalance::Assign(&list));
    }
}

impl<C: ConsumerContext> Consumer<C> for BaseConsumer<C> {
    fn base(&self) -> &BaseConsumer<C> {
        self
    }
}

/// A consumer in a group. Dropping it revokes its partitions, makes the last automatic commit and leaves the
/// group.
///
/// Differs from rdkafka: `drop` does not block. The process exits only after the consumer has left.
pub struct StreamConsumer<C: ConsumerContext = DefaultConsumerContext>(BaseConsumer<C>);

impl FromClientConfig for StreamConsumer {
    fn from_config(config: &ClientConfig) -> KafkaResult<Self> {
        StreamConsumer::from_config_and_context(config, DefaultConsumerContext)
    }
}

impl<C: ConsumerContext> FromClientConfigAndContext<C> for StreamConsumer<C> {
    fn from_config_and_context(config: &ClientConfig, context: C) -> KafkaResult<Self> {
        let member = Handle::new(|name, seed, _| Member::new(config, name, seed))?;
        Ok(StreamConsumer(BaseConsumer { member, context: Arc::new(context) }))
    }
}

impl<C: ConsumerContext> StreamConsumer<C> {
    /// Waits for the next record, and runs the callbacks meanwhile. It can be cancelled without losing a
    /// record.
    pub async fn recv(&self) -> Result<BorrowedMessage<'_>, KafkaError> {
        loop {
            match self.0.member.wait(None, Member::next_event).await {
                Some(Event::Received(result)) => return result,
                Some(Event::Revoke(partitions)) => self.0.revoke(&partitions),
                Some(Event::Assign(partitions)) => self.0.assign(partitions),
                Some(Event::Commit(result, offsets)) => self.0.context.commit_callback(result, &offsets),
                None => {}
            }
        }
    }

    /// Returns the results of [`StreamConsumer::recv`] as a stream.
    pub fn stream(&self) -> MessageStream<'_, C> {
        MessageStream(self)
    }
}

impl<C: ConsumerContext> Consumer<C> for StreamConsumer<C> {
    fn base(&self) -> &BaseConsumer<C> {
        &self.0
    }
}

impl<C: ConsumerContext> Drop for StreamConsumer<C> {
    fn drop(&mut self) {
        let assigned =
            self.0.member.call(|member, _, _| member.assigned.clone().into_iter().collect::<Vec<_>>());
        if !assigned.is_empty() && !self.0.member.is_killed() && !std::thread::panicking() {
            self.0.revoke(&assigned);
        }
    }
}

impl<C: ConsumerContext> ConsumerExt for StreamConsumer<C> {
    fn processed(&self, message: &impl Message) {
        let group = self.0.member.call(|member, _, _| member.identity.group.clone());
        processed(&group, TopicPartition::new(message.topic(), message.partition()), message.offset());
    }

    async fn commit_and_wait(&self, offsets: &TopicPartitionList) -> KafkaResult<()> {
        self.commit(offsets, CommitMode::Async)?;
        self.0
            .member
            .wait(None, |member, _, _| member.commit_result())
            .await
            .unwrap_or(Err(KafkaError::Canceled))
    }

    async fn seek_and_wait(
        &self,
        topic: &str,
        partition: i32,
        offset: i64,
        timeout: Duration,
    ) -> KafkaResult<()> {
        let partition = TopicPartition::new(topic, partition);
        let sought =
            self.0.member.wait(Some(timeout), |member, now, out| member.seek(&partition, offset, now, out));
        sought.await.unwrap_or_else(|| Err(KafkaError::Seek("Local: Timed out".to_owned())))
    }
}

/// The records of a consumer, as an endless stream.
pub struct MessageStream<'a, C: ConsumerContext>(&'a StreamConsumer<C>);

impl<'a, C: ConsumerContext> futures_core::Stream for MessageStream<'a, C> {
    type Item = KafkaResult<BorrowedMessage<'a>>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let consumer = self.0;
        pin!(consumer.recv()).poll(context).map(Some)
    }
}
