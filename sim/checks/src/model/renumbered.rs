//! Sequences that do not say which record it is: an idempotent producer sends one again under another, which a broker writes
//! once more; or it sends another one under the same, which a broker takes for written.

use std::collections::{BTreeMap, VecDeque};

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, NodeId, Offset, ProducerEpoch, ProducerId, TopicId, TopicPartition};
use broker::trace::BatchFact;
use broker::transaction::TRANSACTION_STATE_TOPIC;
use engine::history::Value;
use engine::plan::HostId;

use super::Permit;
use crate::producer::writes_succeed::{reason, remedy};
use crate::{JudgeConfig, Model, Waiver};

/// A broker knows a retry only of one of a producer's last so many batches. Source: `ProducerStateEntry.NUM_BATCHES_TO_RETAIN`.
const KNOWN_BATCHES: usize = 5;
/// More are never without an answer: five for each of several leaders. Source: ours.
const RECENT_BATCHES: usize = 32;

/// Producer id, producer epoch and first sequence of a batch.
type Identity = (ProducerId, ProducerEpoch, i32);

/// What idempotent producers have under way, and which of it they may have written twice.
#[derive(Debug, Clone, Default)]
pub(super) struct Sequences {
    /// The newest record that was handed to each producer.
    handed_over: VecMap<u32, Value>,
    /// The newest record of each producer that a partition has acknowledged.
    acked: VecMap<(u32, TopicPartition), Acked>,
    renumbered: VecMap<(u32, TopicPartition), Renumbered>,
    /// The last batches that leaders have appended to each log for each producer, oldest first.
    recent: BTreeMap<(usize, ProducerId), VecDeque<(Identity, LeaderEpoch)>>,
}

/// A record, and where it was said to be.
#[derive(Debug, Clone, Copy)]
struct Acked {
    value: Value,
    /// The partition's newest log at that time.
    log: Option<usize>,
    offset: Offset,
}

/// Records of one producer in one partition.
#[derive(Debug, Clone)]
struct Renumbered {
    /// They come after this one; `None`: from the first one on.
    after: Option<Value>,
    /// The last of them; `None`: the producer still waits for an answer, and all that it has may be among them.
    newest: Option<Value>,
    waiver: Waiver,
}

impl Sequences {
    pub(super) fn handed_over(&mut self, value: Value) {
        self.handed_over.insert(value.producer(), value);
    }

    pub(super) fn acked(
        &mut self,
        partition: &TopicPartition,
        log: Option<usize>,
        base: Offset,
        values: &[Value],
    ) {
        let Some(last) = values.last().copied() else { return };
        let key = (last.producer(), partition.clone());
        if let Some(open) = self.renumbered.get_mut(&key).filter(|known| known.newest.is_none()) {
            open.newest = self.handed_over.get(&last.producer()).copied();
        }
        self.acked.insert(key, Acked { value: last, log, offset: base + values.len() as Offset - 1 });
    }

    pub(super) fn written(&mut self, log: usize, batch: &BatchFact) {
        if batch.base_sequence < 0 {
            return;
        }
        let identity = (batch.producer_id, batch.producer_epoch, batch.base_sequence);
        let recent = self.recent.entry((log, batch.producer_id)).or_default();
        // What a leader does not continue it has not got.
        while recent.back().is_some_and(|(last, _)| *last >= identity) {
            recent.pop_back();
        }
        recent.push_back((identity, batch.leader_epoch));
        if recent.len() > RECENT_BATCHES {
            recent.pop_front();
        }
    }

    /// Was this batch written, and followed by as many as a broker knows, the last of them under a later leader?
    fn is_forgotten(&self, log: usize, identity: Identity) -> bool {
        let recent = self.recent.get(&(log, identity.0)).into_iter().flatten();
        let epochs: Vec<LeaderEpoch> =
            recent.skip_while(|(one, _)| *one != identity).map(|(_, epoch)| *epoch).collect();
        epochs.len() > KNOWN_BATCHES && epochs.first() < epochs.last()
    }

    /// The producer may begin anew with all that it has under way to this partition.
    fn begin_anew(&mut self, producer: u32, partition: &TopicPartition, waiver: Waiver) -> &mut Renumbered {
        let key = (producer, partition.clone());
        let after = self.acked.get(&key).map(|acked| acked.value);
        let known = self.renumbered.entry(key).or_insert(Renumbered { after, newest: None, waiver });
        known.newest = None;
        known
    }

    /// The records below `to` are deleted. A replica that begins there knows nothing of a batch whose answer was lost; as the
    /// leader it calls the sequence out of order, and the producer begins anew with all that it has under way.
    /// Source: `truncateFullyAndStartAt`, `ProducerAppendInfo.checkSequence`, KIP-360.
    pub(super) fn deleted(
        &mut self,
        (log, partition): (usize, &TopicPartition),
        to: Offset,
        permit: &Permit,
        config: &JudgeConfig,
    ) {
        let has_lost = |(producer, newest): &(&u32, &Value)| {
            // An offset of a topic that is gone says nothing about this one.
            let is_behind = |acked: &Acked| acked.log != Some(log) || acked.offset + 1 < to;
            let acked = self.acked.get(&(**producer, partition.clone()));
            acked.is_none_or(|acked| acked.value < **newest && is_behind(acked))
                && config.writer_of(**newest).is_some_and(|writer| writer.is_idempotent)
        };
        let producers: Vec<u32> = self.handed_over.iter().filter(has_lost).map(|(one, _)| *one).collect();
        for producer in producers {
            let waiver = Waiver { reason: permit.reason.clone(), prevented_by: permit.prevented_by.clone() };
            self.begin_anew(producer, partition, waiver);
        }
    }
}

impl Model {
    /// A batch that expires by itself leaves the sequences behind it alone; one that a broker refuses, last or for good, does not: what is under
    /// way behind it is sent under new ones. Source: KAFKA-14397, open in 4.4.0.
    pub(super) fn given_up(
        &mut self,
        partition: &TopicPartition,
        error: &str,
        setting: Option<&str>,
        values: &[Value],
    ) {
        let Some(first) = values.first().copied().filter(|_| error != "TimeoutException") else { return };
        let is_idempotent = self.config.writer_of(first).is_some_and(|writer| writer.is_idempotent);
        let waiver = match (setting, error) {
            (Some(setting), _) if setting.starts_with("delivery.timeout.ms") => {
                Some(Waiver::new(setting, "a longer delivery.timeout.ms"))
            }
            (_, "RECORD_LIST_TOO_LARGE" | "MESSAGE_TOO_LARGE" | "INVALID_TIMESTAMP" | "INVALID_RECORD") => {
                Some(Waiver {
                    reason: format!("new sequences after {}", reason(error, setting)),
                    prevented_by: remedy(error, setting),
                })
            }
            _ => None,
        };
        if let Some(waiver) = waiver.filter(|_| is_idempotent) {
            let newest = self.sequences.handed_over.get(&first.producer()).copied().unwrap_or(first);
            let key = (first.producer(), partition.clone());
            // A refusal may come while older batches wait to be sent again.
            let acked = self.sequences.acked.get(&key).map(|acked| acked.value);
            let known = self.sequences.renumbered.entry(key);
            let behind_it = Renumbered { after: acked.min(Some(first)), newest: None, waiver };
            known.or_insert(behind_it).newest = Some(newest);
        }
    }

    /// A client takes a name for a topic that was deleted, since it has asked a broker that has not heard of it. What an idempotent
    /// producer has under way it sends to that one, where its sequences are out of order; then it begins anew with all of it, and finds
    /// back. Source: KIP-360, `TransactionManager.canRetry`.
    pub(super) fn led_astray(&mut self, host: HostId, topic: &str, topic_id: TopicId) {
        let is_back = self.logs_of(topic).any(|log| !log.is_deleted && log.id.topic_id != topic_id);
        let is_its = |newest: &Value| {
            self.config.writer_of(*newest).is_some_and(|writer| writer.host == host && writer.is_idempotent)
        };
        let own = self.sequences.handed_over.iter().filter(|(_, newest)| is_its(newest));
        let writers: Vec<u32> = own.map(|(writer, _)| *writer).collect();
        if !is_back || writers.is_empty() {
            return;
        }
        let partitions: Vec<TopicPartition> =
            self.logs_of(topic).map(|log| log.id.partition.clone()).collect();
        let waiver = Waiver { reason: format!("{topic} was created again"), prevented_by: None };
        for writer in writers {
            partitions.iter().for_each(|one| _ = self.sequences.begin_anew(writer, one, waiver.clone()));
        }
    }

    /// A broker that has not heard that it leads no more lacks what its successor has acknowledged, and calls the next sequence out of order.
    /// The producer begins anew with all that it has under way, although the true leader may have it; one with transactions aborts.
    /// Source: KIP-360, `TransactionManager.canRetry`.
    ///
    /// So does the true leader with a batch that it has forgotten: `max.in.flight.requests.per.connection` counts anew for a new leader, while
    /// the old one's answers are awaited. Seen with 4.4.0: `findings/six-batches-double.sh`.
    pub(super) fn out_of_sequence(
        &mut self,
        partition: &TopicPartition,
        first: Value,
        identity: Identity,
        by: NodeId,
    ) {
        let is_plain = self.config.writer_of(first).is_some_and(|writer| writer.transactional_id.is_none());
        let Some(log) = self.log_of(partition).filter(|_| is_plain) else { return };
        let waiver = if self.log(log).partition.as_ref().is_some_and(|state| state.leader != Some(by)) {
            let reason = "a deposed leader called a sequence out of order, and the producer began anew";
            Waiver { reason: reason.to_owned(), prevented_by: None }
        } else if self.sequences.is_forgotten(log, identity) {
            let reason = "more than five batches were under way to an old and a new leader, and the producer began anew";
            Waiver::new(reason, "max.in.flight.requests.per.connection=1")
        } else {
            return;
        };
        // Later batches may be acknowledged already.
        let before = first.n().checked_sub(1).map(|n| Value::new(first.producer(), n));
        let known = self.sequences.begin_anew(first.producer(), partition, waiver);
        known.after = known.after.min(before);
    }

    /// Why an idempotent producer may have sent a record under a new sequence, if it may.
    pub fn renumbered(&self, value: Value, partition: &TopicPartition) -> Option<&Waiver> {
        if let Some(waiver) = self.config.backfills.get(&value.load()) {
            return Some(waiver);
        }
        let known = self.sequences.renumbered.get(&(value.producer(), partition.clone()))?;
        let is_one = known.after < Some(value) && known.newest.is_none_or(|newest| value <= newest);
        is_one.then_some(&known.waiver)
    }

    /// Why an idempotent producer's record may be doubled or out of order in a log as it ends, if histories may differ at its offset.
    /// What clients were told of such offsets proves nothing; the log itself is one history. A leader that lacks records calls
    /// the next sequence out of order, and the producer begins anew with all that it has under way (KIP-360).
    pub fn renumbered_after_loss(
        &self,
        value: Value,
        partition: &TopicPartition,
        offset: Offset,
    ) -> Option<Waiver> {
        let log = Some(self.log(self.log_of(partition)?)).filter(|log| log.is_excused(offset))?;
        let by_loss = || match log.floor_permit.clone() {
            Some(Permit { reason, prevented_by, .. }) => Waiver { reason, prevented_by },
            None => Waiver { reason: "a leader from outside of the ISR".to_owned(), prevented_by: None },
        };
        Some(self.renumbered(value, partition).cloned().unwrap_or_else(by_loss))
    }

    /// May histories of this partition differ anywhere?
    pub fn has_forked(&self, partition: &TopicPartition) -> bool {
        self.log_of(partition).is_some_and(|log| self.log(log).floor.is_some())
    }

    /// Why a record in a transaction may be taken for an older one. A coordinator whose log has lost its end gives out an epoch again.
    /// Partitions know the epoch: they acknowledge the first records of the new producer at the offsets of those that had their
    /// sequences before, and take these for a part of its next transaction. Source: `TransactionMetadata.prepareIncrementProducerEpoch`,
    /// `ProducerStateEntry.findDuplicateBatch`.
    pub fn mistaken(&self, value: Value) -> Option<Permit> {
        let transactional_id = self.config.writer_of(value)?.transactional_id.as_ref()?;
        let home = self.log(self.home_of(TRANSACTION_STATE_TOPIC, transactional_id)?);
        let permit = home.floor_permit.as_ref()?;
        Some(Permit {
            reason: format!("{}, and with it epochs of producers", permit.reason),
            ..permit.clone()
        })
    }
}
