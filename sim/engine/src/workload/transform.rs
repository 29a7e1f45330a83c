//! Makes one record of each that it reads, exactly once (KIP-98, KIP-447).

use std::collections::VecDeque;
use std::sync::Arc;

use broker::ids::{LeaderEpoch, Offset, TopicPartition};
use broker::io::{Address, Disk, Effect, Input};
use broker::time::{Duration, Instant, earliest};
use scenarios::model::Distribution;

use super::keys::{KeyDraw, Keys};
use crate::client::{
    ConsumerConfig, GroupConsumer, GroupMember, Polled, Producer, ProducerConfig, TransactionStage,
};
use crate::history::{HistoryEvent, Value};
use crate::host::{Boot, Machine, Outputs, Program};
use crate::plan::sample;
use crate::seed::{ChaCha8Rng, Seed};

/// The producer's connections are numbered from here, above those of the consumer.
const PRODUCER_CONNECTIONS: u64 = 1 << 60;

/// With librdkafka a transaction that the coordinator has aborted for its time ends the process, as a second instance would.
const FATAL: &str = "librdkafka's fatal _FENCED, which also follows transaction.timeout.ms";

/// The program of a machine that is a member of a group and writes what it makes of its records, with the group's offsets, in
/// transactions. Asked to shut down it finishes its transaction, leaves the group and ends. So it does, with the error, when what
/// it writes is refused for a setting: to read and write the same again would never end.
///
/// It works on one record after the other, and writes what it made of each at once: so its transaction is open while it works.
///
/// The value of a record is its own identity in eight bytes, then the partition (four bytes), offset (eight) and topic of the
/// record that it was made of, all big-endian.
#[derive(Debug, Clone)]
pub struct TransformLoad {
    /// Who it is in its group.
    pub member: GroupMember,
    /// Unique among those that write in a run, as [`super::ProduceLoad::number`].
    pub number: u32,
    /// `bootstrap.servers`.
    pub bootstrap: Vec<Address>,
    /// Settings of the consumer, which commits nothing by itself.
    pub consumer: ConsumerConfig,
    /// Settings of the producer.
    pub producer: ProducerConfig,
    /// Where to.
    pub to: Arc<str>,
    /// How what it writes gets keys.
    pub keys: Keys,
    /// `transactional.id`.
    pub transactional_id: String,
    /// The cluster's `transaction.version`.
    pub transaction_version: i16,
    /// How long it works on what one poll returned; `None`: no time.
    pub processing: Option<Distribution>,
}

impl Program for TransformLoad {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, String> {
        let name = &self.member.client_id;
        let number = Value::producer_number(self.number, boot.incarnation)
            .ok_or_else(|| format!("{name}: no producer number left for boot {}", boot.incarnation))?;
        let producer = Producer::new(self.producer.clone(), name, &self.bootstrap, boot.seed, boot.now);
        let mut producer = producer.in_transactions(&self.transactional_id, self.transaction_version);
        producer.number_connections_from(PRODUCER_CONNECTIONS);
        producer.want(&self.to);
        producer.pump(boot.now, boot.out);
        let (member, consumer) = (self.member.clone(), self.consumer.clone());
        Ok(Box::new(TransformMachine {
            consumer: GroupConsumer::new(member, consumer, &self.bootstrap, boot.seed),
            producer,
            number,
            count: 0,
            keys: KeyDraw::new(&self.keys),
            rng: Seed(boot.seed).stream("workload/transform"),
            work: None,
            is_undone: false,
            is_stopping: false,
            misfit: None,
            now: boot.now,
            load: self.clone(),
        }))
    }
}

/// What one poll returned, and with it one transaction.
struct Work {
    done_at: Instant,
    /// Records of which nothing was made yet, each with the moment at which the work on it is done.
    inputs: VecDeque<(Instant, TopicPartition, Offset)>,
    /// Where the group goes on when the transaction is committed.
    places: Vec<(TopicPartition, (Offset, LeaderEpoch))>,
}

struct TransformMachine {
    load: TransformLoad,
    consumer: GroupConsumer,
    producer: Producer,
    number: u32,
    count: u64,
    keys: KeyDraw,
    rng: ChaCha8Rng,
    work: Option<Work>,
    /// A transaction was aborted: what was read for it is to be read again.
    is_undone: bool,
    is_stopping: bool,
    /// The error for which it ends.
    misfit: Option<String>,
    now: Instant,
}

impl TransformMachine {
    /// Does what can be done now. As in Kafka's examples the application polls only between transactions: a group that
    /// rebalances waits until its transaction is over.
    fn go_on(&mut self, now: Instant, out: &mut Outputs) {
        self.now = now;
        loop {
            let may_go_on = match self.producer.transaction() {
                Some(TransactionStage::Ready) => self.begin(now, out),
                Some(TransactionStage::Open) => self.finish(now, out),
                Some(TransactionStage::Failed) => {
                    self.undo();
                    self.misfit = self.producer.misfit();
                    self.is_stopping |= self.misfit.is_some();
                    self.producer.abort(now, out);
                    true
                }
                Some(TransactionStage::Fenced) if !self.load.member.library.is_java() => {
                    out.effects.push(Effect::Halt { reason: FATAL.to_owned() });
                    false
                }
                Some(TransactionStage::Fenced) => {
                    // Whoever looks after the application starts it again.
                    self.undo();
                    self.producer.start_over(now, out);
                    true
                }
                _ => false,
            };
            if !may_go_on {
                return;
            }
        }
    }

    fn undo(&mut self) {
        (self.work, self.is_undone) = (None, true);
    }

    /// Polls, and begins a transaction if there is something to do.
    fn begin(&mut self, now: Instant, out: &mut Outputs) -> bool {
        if std::mem::take(&mut self.is_undone) {
            self.consumer.go_back_to_committed(now, out);
        }
        if self.is_stopping {
            self.consumer.close(now, out);
            return false;
        }
        let told = out.history.len();
        let polled = self.consumer.poll(now, out);
        if polled.is_empty() {
            return false;
        }
        let inputs: Vec<_> = out.history[told..].iter().flat_map(offsets_of).collect();
        let place = |one: Polled| (one.partition, (one.next, one.leader_epoch));
        let time_us = self.load.processing.as_ref().map_or(0, |time| sample(time, &mut self.rng));
        let places = polled.into_iter().map(place).collect();
        let inputs_count = inputs.len() as u64;
        let inputs = (1..).zip(inputs).map(|(done, (partition, offset))| {
            let share = time_us * done / inputs_count;
            (now + Duration::from_micros(share), partition, offset)
        });
        self.work =
            Some(Work { done_at: now + Duration::from_micros(time_us), inputs: inputs.collect(), places });
        self.producer.begin(out);
        true
    }

    /// Hands over what it has made, and commits when that is all.
    fn finish(&mut self, now: Instant, out: &mut Outputs) -> bool {
        let Some(work) = self.work.as_mut() else { return false };
        while let Some((_, partition, offset)) = work.inputs.front().filter(|(done_at, ..)| *done_at <= now) {
            let id = Value::new(self.number, self.count);
            let value = value(id, partition, *offset);
            let key = self.keys.next(&mut self.rng);
            if self.producer.send(now, &self.load.to, key.as_deref(), &value, id, out).is_err() {
                // It is blocked until there is room, or metadata.
                self.producer.pump(now, out);
                return false;
            }
            let (from, offset) = (partition.clone(), *offset);
            out.history.push(HistoryEvent::Derived { value: id, from, offset });
            self.count += 1;
            work.inputs.pop_front();
        }
        if work.done_at > now {
            return false;
        }
        let places = std::mem::take(&mut work.places);
        self.work = None;
        self.producer.send_offsets(now, places, self.consumer.metadata());
        self.producer.commit(now, out);
        true
    }
}

/// Every record that was delivered, if this tells of some.
fn offsets_of(event: &HistoryEvent) -> Vec<(TopicPartition, Offset)> {
    match event {
        HistoryEvent::Polled { partition, records } => {
            records.iter().map(|(offset, _)| (partition.clone(), *offset)).collect()
        }
        _ => Vec::new(),
    }
}

fn value(id: Value, from: &TopicPartition, offset: Offset) -> Vec<u8> {
    let number = from.partition.to_be_bytes();
    [&id.0.to_be_bytes()[..], &number, &offset.to_be_bytes(), from.topic.as_bytes()].concat()
}

impl Machine for TransformMachine {
    fn step(&mut self, now: Instant, input: Input, _disk: &mut dyn Disk, out: &mut Outputs) {
        if matches!(input, Input::ShutdownRequested) {
            self.is_stopping = true;
        }
        self.consumer.step(now, input.clone(), out);
        self.producer.step(now, input, out);
        self.go_on(now, out);
        if self.consumer.is_closed() {
            let reason = self.misfit.take().unwrap_or_else(|| "controlled shutdown".to_owned());
            out.effects.push(Effect::Halt { reason });
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        let done_at = |work: &Work| work.inputs.front().map_or(work.done_at, |(done_at, ..)| *done_at);
        let work = self.work.as_ref().map(done_at).filter(|at| *at > self.now);
        earliest(work, earliest(self.consumer.next_deadline(), self.producer.next_deadline()))
    }
}
