//! The time that a new coordinator takes to load its partition (`CoordinatorLoaderImpl`,
//! `TransactionStateManager`). Each coordinator loads one partition at a time. Only the transaction coordinator
//! loads a partition again when its leader epoch rises (`TransactionCoordinator.onElection`).
//!
//! Differs from Kafka: ListGroups and ListTransactions leave out a loading partition without an error.

use crate::collections::VecMap;
use crate::config::DataVolumes;
use crate::group::OFFSETS_TOPIC;
use crate::ids::{LeaderEpoch, TopicPartition};
use crate::replica::CoordinatorUpdate;
use crate::rpc::Outbox;
use crate::time::Instant;
use crate::trace::{Load, Observation};
use crate::transaction::TRANSACTION_STATE_TOPIC;

/// The name of an internal topic and the number of a partition.
type Key = (&'static str, i32);

/// The partitions of internal topics that a broker is loading.
pub(super) struct CoordinatorLoads {
    data: Option<DataVolumes>,
    /// The partitions that the broker leads, loaded or not, with their leader epochs.
    led: VecMap<Key, LeaderEpoch>,
    /// When each load ends, and the latest state of its partition.
    loading: VecMap<Key, (Instant, CoordinatorUpdate)>,
}

fn load((topic, partition): Key) -> Load {
    Load::Coordinator(TopicPartition::new(topic, partition))
}

impl CoordinatorLoads {
    pub fn new(data: Option<DataVolumes>) -> CoordinatorLoads {
        CoordinatorLoads { data, led: VecMap::new(), loading: VecMap::new() }
    }

    /// Starts or abandons a load as the change of a partition requires. Returns whether it is loading.
    pub fn update(&mut self, update: CoordinatorUpdate, now: Instant, out: &mut Outbox) -> bool {
        let key = (update.topic, update.partition);
        let Some((epoch, _)) = update.leadership else {
            self.led.remove(&key);
            self.abandon(key, out);
            return false;
        };
        let before = self.led.insert(key, epoch);
        if before.is_none() || update.topic == TRANSACTION_STATE_TOPIC && before != Some(epoch) {
            self.abandon(key, out);
            self.start(update, now, out);
        }
        let Some((_, latest)) = self.loading.get_mut(&key) else { return false };
        *latest = update;
        true
    }

    fn abandon(&mut self, key: Key, out: &mut Outbox) {
        if self.loading.remove(&key).is_some() {
            out.emit(Observation::LoadEnded { load: load(key), is_finished: false });
        }
    }

    fn start(&mut self, update: CoordinatorUpdate, now: Instant, out: &mut Outbox) {
        if update.bytes == 0 {
            return;
        }
        let Some(data) = self.data else { return };
        let declared = match update.topic {
            OFFSETS_TOPIC => data.offsets_partition,
            TRANSACTION_STATE_TOPIC => data.transactions_partition,
            _ => 0,
        };
        let key = (update.topic, update.partition);
        let bytes = update.bytes + declared;
        let Some(time) = DataVolumes::read_time(bytes, data.load_rate) else { return };
        let earlier = self.loading.values().filter(|(_, other)| other.topic == update.topic);
        let end = earlier.fold(now, |start, (end, _)| start.max(*end)) + time;
        self.loading.insert(key, (end, update));
        out.emit(Observation::LoadStarted { load: load(key), bytes, threads: 1, time: end - now });
    }

    /// Ends one load that is due, and returns the latest state of its partition.
    pub fn pop_finished(&mut self, now: Instant, out: &mut Outbox) -> Option<CoordinatorUpdate> {
        let key = *self.loading.iter().find(|(_, (end, _))| *end <= now)?.0;
        out.emit(Observation::LoadEnded { load: load(key), is_finished: true });
        self.loading.remove(&key).map(|(_, update)| update)
    }

    /// Returns when the next load ends.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.loading.values().map(|(end, _)| *end).min()
    }
}
