//! Chooses a record's partition (`BuiltInPartitioner`, KIP-794).
//!
//! A keyed record goes to the partition given by a hash of its key. Records without a key stick to one
//! partition, for `batch.size` bytes in Java and for `sticky.partitioning.linger.ms` in librdkafka; then
//! another is chosen at random. Java prefers the partitions with few queued batches, and so avoids a slow broker.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::NodeId;
use broker::time::{Duration, Instant};
use plan::config::{KeyHash, ProducerConfig, murmur2};
use plan::seed::ChaCha8Rng;
use rand::Rng;

use crate::client::metadata::TopicMetadata;

#[derive(Debug)]
struct Sticky {
    partition: i32,
    bytes: usize,
    since: Instant,
}

/// How long each leader has not taken the records that were ready for it (`RecordAccumulator.NodeLatencyStats`).
#[derive(Debug)]
pub(super) struct Availability {
    /// `partitioner.availability.timeout.ms`, where zero means no limit.
    timeout: Duration,
    /// When each leader last took records, and when records were last ready for it.
    times: VecMap<NodeId, (Instant, Instant)>,
}

impl Availability {
    pub(super) fn new(timeout: Duration) -> Self {
        Availability { timeout, times: VecMap::new() }
    }

    /// Notes that records are ready for a leader, and whether it takes them.
    pub(super) fn note(&mut self, leader: NodeId, takes_them: bool, now: Instant) {
        if !self.timeout.is_zero() {
            let (drained_at, ready_at) = self.times.get_or_insert_with(&leader, || (now, now));
            *ready_at = now;
            if takes_them {
                *drained_at = now;
            }
        }
    }

    /// Returns whether a leader has taken no records for longer than the timeout.
    pub(super) fn is_overdue(&self, leader: NodeId) -> bool {
        self.times.get(&leader).is_some_and(|(drained_at, ready_at)| *ready_at - *drained_at > self.timeout)
    }
}

/// Chooses partitions for one producer.
#[derive(Debug)]
pub(super) struct Partitioner {
    batch_size: usize,
    hash: Option<KeyHash>,
    hashes_keyless: bool,
    /// The planted bug `murmur2-keeps-sign-bit`.
    pub(super) keeps_sign_bit: bool,
    /// How long the sticky partitioner stays on one partition; `None` if it does not switch by time.
    sticky_time: Option<Duration>,
    sticky: VecMap<Arc<str>, Sticky>,
    rng: ChaCha8Rng,
}

impl Partitioner {
    pub(super) fn new(config: &ProducerConfig, rng: ChaCha8Rng) -> Self {
        Partitioner {
            batch_size: config.batch_size as usize,
            hash: config.key_hash(),
            hashes_keyless: config.partitioner.is_some_and(|partitioner| !partitioner.spreads_keyless),
            sticky_time: config.partitioner.map(|_| config.sticky_linger),
            keeps_sign_bit: false,
            sticky: VecMap::new(),
            rng,
        }
    }

    /// Returns the partition for a record; `None` if the topic has no partitions. `queued` returns the number of a
    /// partition's unsent batches, 0 if they do not matter, or `None` if the partition is to be avoided.
    pub(super) fn choose(
        &mut self,
        name: &Arc<str>,
        topic: &TopicMetadata,
        key: Option<&[u8]>,
        now: Instant,
        queued: impl Fn(i32) -> Option<usize>,
    ) -> Option<i32> {
        if topic.partitions.is_empty() {
            return None;
        }
        if (key.is_some() || self.hashes_keyless)
            && let Some(hash) = self.hash
        {
            let key = key.unwrap_or_default();
            let hashed =
                if self.keeps_sign_bit && hash == KeyHash::Murmur2 { murmur2(key) } else { hash.of(key) };
            return Some((hashed % topic.partitions.len() as u32) as i32);
        }
        let is_kept = |sticky: &&Sticky| self.sticky_time.is_none_or(|time| now < sticky.since + time);
        if let Some(sticky) = self.sticky.get(name).filter(is_kept) {
            return Some(sticky.partition);
        }
        let partition = self.random_partition(topic, queued);
        self.sticky.insert(name.clone(), Sticky { partition, bytes: 0, since: now });
        Some(partition)
    }

    /// Accounts for an appended record without a key. `is_batch_full`: the partition's last batch is now
    /// full.
    pub(super) fn appended(&mut self, name: &Arc<str>, bytes: usize, is_batch_full: bool) {
        let Some(sticky) = self.sticky.get_mut(name) else { return };
        sticky.bytes += bytes;
        let is_enough = sticky.bytes >= self.batch_size && is_batch_full;
        if is_enough || sticky.bytes >= self.batch_size.saturating_mul(2) {
            self.sticky.remove(name);
        }
    }

    /// Returns how many further records of this size leave the sticky partition as it is, unless they fill a batch.
    pub(super) fn remaining_records(&self, name: &Arc<str>, bytes: usize) -> u64 {
        let Some(sticky) = self.sticky.get(name) else { return 0 };
        (self.batch_size.saturating_mul(2).saturating_sub(sticky.bytes + 1) / bytes) as u64
    }

    /// Draws a partition with a weight that falls by one for each queued batch, down to 1 for the longest queue
    /// (`BuiltInPartitioner.updatePartitionLoadStats`).
    fn random_partition(&mut self, topic: &TopicMetadata, queued: impl Fn(i32) -> Option<usize>) -> i32 {
        let led = topic.partitions.iter().filter(|(_, p)| p.leader.is_some());
        let available: Vec<(i32, usize)> = led.filter_map(|(n, _)| Some((*n, queued(*n)?))).collect();
        let all = || topic.partitions.keys().map(|n| (*n, queued(*n).unwrap_or(0))).collect();
        let candidates: Vec<(i32, usize)> = if available.is_empty() { all() } else { available };
        let longest = candidates.iter().map(|(_, length)| *length).max().unwrap_or(0);
        let mut total = 0;
        let mut limits = Vec::with_capacity(candidates.len());
        for (_, length) in &candidates {
            total += longest + 1 - length;
            limits.push(total);
        }
        let draw = self.rng.gen_range(0..total);
        candidates[limits.partition_point(|limit| *limit <= draw)].0
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::TopicId;
    use plan::seed::Seed;

    use super::*;
    use crate::client::metadata::PartitionMetadata;

    fn topic(partitions: i32) -> TopicMetadata {
        let led = PartitionMetadata { leader: Some(NodeId(1)), leader_epoch: 0 };
        TopicMetadata { topic_id: TopicId::nil(), partitions: (0..partitions).map(|p| (p, led)).collect() }
    }

    #[test]
    fn murmur2_agrees_with_the_java_client() {
        // The vectors of Kafka's own UtilsTest.
        for (text, expected) in [
            ("21", -973_932_308i32),
            ("foobar", -790_332_482),
            ("a-little-bit-long-string", -985_981_536),
            ("a-little-bit-longer-string", -1_486_304_829),
            ("lkjh234lh9fiuh90y23oiuhsafujhadof229phr9h19h89h8", -58_897_971),
            ("abc", 479_470_107),
        ] {
            assert_eq!(murmur2(text.as_bytes()) as i32, expected, "{text}");
        }
    }

    #[test]
    fn without_a_key_a_partition_is_kept_for_a_batch() {
        let name: Arc<str> = Arc::from("t");
        let mut partitioner = Partitioner::new(
            &ProducerConfig { batch_size: 100, ..ProducerConfig::default() },
            Seed(3).stream("test"),
        );
        let mut chosen = Vec::new();
        for _ in 0..400 {
            let partition = partitioner.choose(&name, &topic(4), None, Instant::ZERO, |_| Some(0)).unwrap();
            chosen.push(partition);
            partitioner.appended(&name, 50, true);
        }
        assert!(chosen.chunks(2).all(|pair| pair[0] == pair[1]));
        let used: broker::collections::VecSet<_> = chosen.iter().collect();
        assert_eq!(used.len(), 4);
    }

    #[test]
    fn partitions_are_those_measured_with_librdkafka() {
        for line in include_str!("../../../../interop/librdkafka/partitions.tsv").lines().skip(1) {
            let (name, measured) = line.split_once('\t').unwrap();
            let mut config = ProducerConfig::default();
            config.set("partitioner", name).unwrap();
            let mut partitioner = Partitioner::new(&config, Seed(3).stream("test"));
            let mut choose = |key: Option<&[u8]>, n: u64| {
                partitioner
                    .choose(&Arc::from("t"), &topic(12), key, Instant(n * 10_000), |_| Some(0))
                    .unwrap()
                    .to_string()
            };
            let keyed: Vec<_> = (0..20).map(|n| choose(Some(format!("k{n}").as_bytes()), 0)).collect();
            let first = choose(None, 0);
            let keyless = if (1..50).all(|n| choose(None, n) == first) { &first } else { "any" };
            assert_eq!(format!("{}\t{keyless}", keyed.join(" ")), measured, "{name}");
        }
    }
}
