//! Raft timeouts and backoffs, and their randomization.

use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::config::BrokerConfig;
use crate::defects::{Defect, DefectSet};
use crate::time::Duration;

/// How long a leader may hold a fetch that has nothing new (`KafkaRaftClient.MAX_FETCH_WAIT_MS`).
pub const MAX_FETCH_WAIT: Duration = Duration::from_millis(500);
/// The maximum number of bytes requested in one fetch (`KafkaRaftClient.MAX_FETCH_SIZE_BYTES`).
pub const MAX_FETCH_SIZE_BYTES: i32 = 8 * 1024 * 1024;
/// The base unit of the backoff between elections (`KafkaRaftClient.RETRY_BACKOFF_BASE_MS`).
const ELECTION_BACKOFF_UNIT_MS: u64 = 100;

/// The random stream for Raft, which separates it from other uses of the same seed ("raft" in ASCII).
const RNG_STREAM: u64 = 0x7261_6674;

/// The quorum's timeouts (`controller.quorum.*`) and the node's random number generator for Raft.
///
/// *Invariant:* all randomness in elections comes from here, so the seed determines every election.
#[derive(Debug, Clone)]
pub struct Timing {
    rng: ChaCha8Rng,
    /// Whether the known bug K07 is enabled: election timeouts are not randomized, so all nodes wait equally
    /// long.
    is_fixed: bool,
    election_timeout: Duration,
    backoff_max: Duration,
    /// `controller.quorum.fetch.timeout.ms`.
    pub fetch_timeout: Duration,
    /// `controller.quorum.append.linger.ms`.
    pub append_linger: Duration,
    /// `controller.quorum.request.timeout.ms`.
    pub request_timeout: Duration,
    /// `controller.quorum.retry.backoff.ms`.
    pub retry_backoff: Duration,
}

impl Timing {
    /// Creates the timing from a node's config and seed.
    pub fn new(config: &BrokerConfig, defects: &DefectSet, seed: u64) -> Self {
        // A separate stream, because other components of the node may use the same seed.
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(RNG_STREAM);
        Timing {
            rng,
            is_fixed: defects.has(Defect::FixedElectionTimeout),
            election_timeout: config.quorum_election_timeout,
            backoff_max: config.quorum_election_backoff_max,
            fetch_timeout: config.quorum_fetch_timeout,
            append_linger: config.quorum_append_linger,
            request_timeout: config.quorum_request_timeout,
            retry_backoff: config.quorum_retry_backoff,
        }
    }

    fn up_to(&mut self, limit: Duration) -> Duration {
        let micros = u64::try_from(limit.as_micros()).unwrap_or(u64::MAX);
        if micros == 0 { Duration::ZERO } else { Duration::from_micros(self.sample(0, micros - 1)) }
    }

    /// Returns a random number in `least..=most`.
    fn sample(&mut self, min: u64, max: u64) -> u64 {
        if self.is_fixed { min } else { self.rng.gen_range(min..=max) }
    }

    /// Returns how long a leader continues without fetches from a majority: 1.5 times the fetch timeout
    /// (`LeaderState.CHECK_QUORUM_TIMEOUT_FACTOR`, KAFKA-15489).
    pub fn check_quorum_timeout(&self) -> Duration {
        self.fetch_timeout + self.fetch_timeout / 2
    }

    /// Returns how long to wait for a leader or for votes: a random duration between one and two times the
    /// configured election timeout (KIP-595).
    pub fn election_timeout(&mut self) -> Duration {
        self.election_timeout + self.up_to(self.election_timeout)
    }

    /// Returns the backoff after `retries` lost elections: binary exponential, capped at
    /// `controller.quorum.election.backoff.max.ms` (KIP-595).
    pub fn election_backoff(&mut self, retries: u32) -> Duration {
        let units = self.sample(1, 1 << retries.min(16));
        Duration::from_millis(units * ELECTION_BACKOFF_UNIT_MS).min(self.backoff_max)
    }

    /// Returns how long a follower waits after EndQuorumEpoch before it starts an election. The first
    /// preferred successor does not wait. The last waits half the maximum backoff, and each earlier one half
    /// as long as the next (KIP-595). A voter that is not listed waits a random time up to the maximum
    /// backoff, which is this project's choice.
    pub fn succession_backoff(&mut self, position: Option<usize>, successors: usize) -> Duration {
        match position {
            None => self.up_to(self.backoff_max),
            Some(0) => Duration::ZERO,
            Some(k) => {
                let halvings = u32::try_from(successors.saturating_sub(k)).unwrap_or(u32::MAX).min(31);
                self.backoff_max / 2u32.saturating_pow(halvings)
            }
        }
    }

    /// Returns a random element of `choices`, or `None` if it is empty.
    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> Option<T> {
        if choices.is_empty() { None } else { Some(choices[self.rng.gen_range(0..choices.len())]) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn timing(seed: u64) -> Timing {
        Timing::new(&BrokerConfig::default(), &DefectSet::none(), seed)
    }

    #[test]
    fn k07_makes_every_node_wait_as_long_as_the_others() {
        let defects = DefectSet::of([Defect::FixedElectionTimeout]);
        let waits = |defects: &DefectSet, seed| {
            let mut timing = Timing::new(&BrokerConfig::default(), defects, seed);
            (0..9).map(|k| timing.election_timeout() + timing.election_backoff(k)).collect::<Vec<_>>()
        };
        assert_eq!(waits(&defects, 1), waits(&defects, 2));
        assert_ne!(waits(&DefectSet::none(), 1), waits(&DefectSet::none(), 2));
    }

    #[test]
    fn election_timeouts_are_one_to_two_times_the_config_and_determined_by_the_seed() {
        let sample = |seed| {
            let mut timing = timing(seed);
            (0..64).map(|_| timing.election_timeout()).collect::<Vec<_>>()
        };
        assert!(sample(1).iter().all(|d| (Duration::from_secs(1)..Duration::from_secs(2)).contains(d)));
        assert_eq!(sample(1), sample(1));
        assert_ne!(sample(1), sample(2));
    }

    #[test]
    fn the_backoff_grows_and_is_bounded() {
        let mut timing = timing(3);
        assert!((0..64).all(|_| timing.election_backoff(1) <= Duration::from_millis(200)));
        assert!((0..64).all(|_| timing.election_backoff(30) <= Duration::from_secs(1)));
    }

    #[test]
    fn successors_wait_in_their_order() {
        let mut timing = timing(3);
        let waits: Vec<_> = (0..4).map(|k| timing.succession_backoff(Some(k), 4).as_millis()).collect();
        assert_eq!(waits, [0, 125, 250, 500]);
    }
}
