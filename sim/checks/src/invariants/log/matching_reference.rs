//! A reference implementation of `log-matching` that keeps and compares whole logs. It must agree with the
//! check on any history.
//!
//! The check compares one hash per event with what it has recorded about leaders and the committed log. The
//! reference keeps only the logs themselves, batch by batch, and compares all of them after every step. Both
//! are given random histories, most of them faulty: followers sometimes append a different batch than their
//! leader's.

use broker::ids::Offset;
use broker::trace::{AppendRole, BatchSummary};

use crate::fixture::*;

/// A small random number generator for generated histories (SplitMix64).
struct Rng(u64);

impl Rng {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut x = self.0;
        x = (x ^ (x >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        x = (x ^ (x >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (x ^ (x >> 31)) % limit
    }
}

/// The reference model: three whole logs, everything that leaders wrote, and the committed log.
#[derive(Default)]
struct Reference {
    logs: [Vec<BatchSummary>; 3],
    high_watermarks: [Offset; 3],
    /// The log of each epoch's leader, at its greatest length.
    leader_logs: Vec<Vec<BatchSummary>>,
    committed: Vec<BatchSummary>,
    has_violation: bool,
}

impl Reference {
    fn end(&self, host: usize) -> Offset {
        self.logs[host].last().map_or(0, |batch| batch.last_offset + 1)
    }

    /// Checks that each batch and everything below it matches the leader of its epoch (P-6), and that each
    /// log matches the committed log below its high watermark (P-5).
    fn compare(&mut self) {
        for (log, high_watermark) in self.logs.iter().zip(self.high_watermarks) {
            for (at, batch) in log.iter().enumerate() {
                let leader_log = self.leader_logs.get(batch.leader_epoch as usize);
                let is_written =
                    leader_log.is_some_and(|leader_log| leader_log.get(..=at) == Some(&log[..=at]));
                self.has_violation |= !is_written;
            }
            let mut below =
                log.iter().zip(&self.committed).filter(|(batch, _)| batch.last_offset < high_watermark);
            self.has_violation |= below.any(|(batch, committed)| batch != committed);
        }
    }
}

/// Runs one random history. Returns whether the check and whether the reference found a violation. One in
/// `corrupt_one_in` replicated batches is corrupted.
fn history(seed: u64, corrupt_one_in: u64) -> (bool, bool) {
    let mut rng = Rng(seed);
    let mut reference = Reference { leader_logs: vec![Vec::new()], ..Reference::default() };
    let mut trace = TraceBuilder::started(config());
    let mut leader = 0_usize;
    let mut crc = 0;
    for _ in 0..120 {
        let epoch = reference.leader_logs.len() as i32 - 1;
        match rng.below(8) {
            0..=2 => {
                crc += 1;
                let batch = batch(reference.end(leader), 1 + rng.below(3) as i64, epoch, crc);
                reference.logs[leader].push(batch);
                reference.leader_logs[epoch as usize] = reference.logs[leader].clone();
                trace.append(leader as u32, AppendRole::Leader(epoch), batch);
            }
            3..=5 => {
                let host = (leader + 1 + rng.below(2) as usize) % 3;
                let at = reference.logs[host].len();
                let Some(mut next) = reference.logs[leader].get(at).copied() else { continue };
                if corrupt_one_in > 0 && rng.below(corrupt_one_in) == 0 {
                    next.crc = 1_000_000 + crc;
                }
                reference.logs[host].push(next);
                trace.append(host as u32, AppendRole::Follower, next);
            }
            6 => {
                // Commit what all three replicas have, and let one follower learn of it.
                let shared = (0..3).map(|host| reference.end(host)).min().unwrap_or(0);
                let batches = reference.logs[leader].iter().take_while(|batch| batch.last_offset < shared);
                let batches = batches.copied().collect::<Vec<_>>();
                let before = reference.high_watermarks[leader];
                let to = batches.last().map_or(0, |batch| batch.last_offset + 1);
                if to <= before {
                    continue;
                }
                reference.committed = batches;
                reference.high_watermarks[leader] = to;
                trace.commit(leader as u32, epoch, before, to);
                let host = (leader + 1) % 3;
                if to <= reference.end(host) {
                    trace.high_watermark(
                        host as u32,
                        reference.high_watermarks[host],
                        to,
                        reference.end(host),
                        None,
                    );
                    reference.high_watermarks[host] = to;
                }
            }
            _ => {
                // Elect another leader. Each replica truncates what that leader lacks (KIP-101).
                leader = (leader + 1) % 3;
                let leader_log = reference.logs[leader].clone();
                for host in 0..3 {
                    let same =
                        reference.logs[host].iter().zip(&leader_log).take_while(|(a, b)| a == b).count();
                    let from = reference.end(host);
                    let is_truncated = same < reference.logs[host].len();
                    reference.logs[host].truncate(same);
                    let to = reference.end(host);
                    reference.high_watermarks[host] = reference.high_watermarks[host].min(to);
                    if is_truncated {
                        trace.truncate(host as u32, from, to);
                    }
                }
                reference.leader_logs.push(leader_log);
                let next = epoch + 1;
                trace.elect(Some(leader as i32), next, &[0, 1, 2]).lead(
                    leader as u32,
                    next,
                    reference.end(leader),
                );
            }
        }
        reference.compare();
    }
    (trace.verdict("log-matching").count > 0, reference.has_violation)
}

#[test]
fn both_accept_valid_histories() {
    for seed in 0..150 {
        assert_eq!(history(seed, 0), (false, false), "seed {seed}");
    }
}

#[test]
fn the_check_and_the_reference_agree_on_faulty_histories() {
    let mut violations = 0;
    for seed in 0..400 {
        let (check, reference) = history(seed, 40);
        assert_eq!(check, reference, "seed {seed}");
        violations += u32::from(check);
    }
    assert!(
        (50..400).contains(&violations),
        "{violations} of 400 histories have violations, so the comparison is meaningless"
    );
}
