//! What the failovers of one run, or of many, cost.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Availability, Failover, IsrChange};
use crate::stats::Quantiles;

/// All failovers of a run together.
///
/// Each duration counts from the moment at which the fault struck the old leader; from the election, if the cluster moved the
/// leadership by itself. Failovers without that moment are left out; null when none has it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FailoverSummary {
    /// Changes of leader.
    pub count: u64,
    /// Those with a new leader from the ISR.
    pub clean: u64,
    /// Those with a new leader from outside of it.
    pub unclean: u64,
    /// Until the controller fenced the old leader.
    pub to_detected_us: Option<Quantiles>,
    /// Until the new leader was committed.
    pub to_elected_us: Option<Quantiles>,
    /// Until the new leader had applied that.
    pub to_active_us: Option<Quantiles>,
    /// Until the first acks=all success.
    pub to_first_ack_us: Option<Quantiles>,
    /// Until the first consumer got a record that the new leader took.
    pub to_first_read_us: Option<Quantiles>,
    /// How long producers waited.
    pub unavailable_us: Option<Quantiles>,
    /// Simulated time without a leader, summed over partitions, with or without a failover.
    pub leaderless_us: u64,
    /// Simulated time in which acks=all writes had to wait, summed over partitions, with or without a failover.
    pub unwritable_us: u64,
    /// How often an ISR lost a member, by reason.
    pub isr_shrinks: BTreeMap<String, u64>,
    /// How often an ISR won a member and lost none, by reason.
    pub isr_expands: BTreeMap<String, u64>,
    /// Records that replicas cut off to follow a new leader, summed over replicas.
    pub truncated_records: u64,
}

impl Failover {
    /// Time from the fault, or else from the election, to a moment of this failover.
    pub fn until(&self, moment: Option<u64>) -> Option<u64> {
        moment?.checked_sub(self.fault_us.or(self.elected_us)?)
    }
}

impl FailoverSummary {
    /// Adds up what one run went through.
    pub fn of(
        failovers: &[Failover],
        availability: &BTreeMap<String, Availability>,
        isr_changes: &[IsrChange],
    ) -> FailoverSummary {
        let quantiles = |duration: &dyn Fn(&Failover) -> Option<u64>| {
            Quantiles::of(&mut failovers.iter().filter_map(duration).collect::<Vec<u64>>())
        };
        let unclean = failovers.iter().filter(|failover| failover.unclean).count() as u64;
        let (shrinks, expands): (Vec<_>, Vec<_>) = isr_changes
            .iter()
            .filter(|change| change.from != change.to)
            .partition(|change| change.from.iter().any(|member| !change.to.contains(member)));
        FailoverSummary {
            count: failovers.len() as u64,
            clean: failovers.len() as u64 - unclean,
            unclean,
            to_detected_us: quantiles(&|failover| failover.until(failover.detected_us)),
            to_elected_us: quantiles(&|failover| failover.until(failover.elected_us)),
            to_active_us: quantiles(&|failover| failover.until(failover.leader_active_us)),
            to_first_ack_us: quantiles(&|failover| failover.until(failover.first_ack_us)),
            to_first_read_us: quantiles(&|failover| failover.until(failover.first_read_us)),
            unavailable_us: quantiles(&|failover| failover.unavailable_us),
            leaderless_us: availability.values().map(|partition| partition.leaderless_us).sum(),
            unwritable_us: availability.values().map(|partition| partition.unwritable_us).sum(),
            isr_shrinks: by_reason(&shrinks),
            isr_expands: by_reason(&expands),
            truncated_records: failovers.iter().map(|failover| failover.truncated_records).sum(),
        }
    }
}

fn by_reason(changes: &[&IsrChange]) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for change in changes {
        *counts.entry(change.reason.clone()).or_default() += 1;
    }
    counts
}

/// The failovers of one scenario over many seeds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SeedFailovers {
    /// The scenario's name.
    pub scenario: String,
    /// The variant, if one ran.
    pub variant: Option<String>,
    /// Runs with a failover.
    pub runs: u64,
    /// Failovers of all runs.
    pub count: u64,
    /// Those with a new leader from outside of the ISR.
    pub unclean: u64,
    /// The longest that producers waited for one failover, over runs.
    pub unavailable_us: Option<Quantiles>,
    /// Time without a leader, summed over partitions, over runs.
    pub leaderless_us: Option<Quantiles>,
    /// Time in which writes had to wait, summed over partitions, over runs.
    pub unwritable_us: Option<Quantiles>,
    /// Records that replicas cut off, summed over runs.
    pub truncated_records: u64,
}

/// What a suite keeps of the failovers of one run.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RunFailovers {
    /// Changes of leader.
    pub count: u64,
    /// Those with a new leader from outside of the ISR.
    pub unclean: u64,
    /// The longest until a controller fenced the old leader.
    #[serde(default)]
    pub detected_us: Option<u64>,
    /// The longest until a new leader was committed.
    #[serde(default)]
    pub elected_us: Option<u64>,
    /// The longest until the first success of a write.
    #[serde(default)]
    pub first_ack_us: Option<u64>,
    /// The longest until a consumer got the first record of the new leader.
    #[serde(default)]
    pub first_read_us: Option<u64>,
    /// The longest that producers waited for one of them; null when nobody did.
    pub unavailable_us: Option<u64>,
    /// Time without a leader, summed over partitions.
    pub leaderless_us: u64,
    /// Time in which writes had to wait, summed over partitions.
    pub unwritable_us: u64,
    /// Records that replicas cut off.
    pub truncated_records: u64,
}

impl From<&FailoverSummary> for RunFailovers {
    fn from(summary: &FailoverSummary) -> RunFailovers {
        let longest = |quantiles: Option<Quantiles>| quantiles.map(|quantiles| quantiles.max);
        RunFailovers {
            count: summary.count,
            unclean: summary.unclean,
            detected_us: longest(summary.to_detected_us),
            elected_us: longest(summary.to_elected_us),
            first_ack_us: longest(summary.to_first_ack_us),
            first_read_us: longest(summary.to_first_read_us),
            unavailable_us: longest(summary.unavailable_us),
            leaderless_us: summary.leaderless_us,
            unwritable_us: summary.unwritable_us,
            truncated_records: summary.truncated_records,
        }
    }
}

impl SeedFailovers {
    /// `<scenario>[@variant]`.
    pub fn name(&self) -> String {
        super::scenario_key(&self.scenario, self.variant.as_deref())
    }

    /// Adds up the runs of one scenario; `None` if none had a failover.
    pub fn of(scenario: &str, variant: Option<&str>, runs: &[RunFailovers]) -> Option<SeedFailovers> {
        let struck: Vec<&RunFailovers> = runs.iter().filter(|run| run.count > 0).collect();
        let over = |value: &dyn Fn(&RunFailovers) -> Option<u64>| {
            Quantiles::of(&mut struck.iter().filter_map(|run| value(run)).collect::<Vec<u64>>())
        };
        let sum = |value: &dyn Fn(&RunFailovers) -> u64| struck.iter().map(|run| value(run)).sum();
        (!struck.is_empty()).then(|| SeedFailovers {
            scenario: scenario.to_owned(),
            variant: variant.map(str::to_owned),
            runs: struck.len() as u64,
            count: sum(&|run| run.count),
            unclean: sum(&|run| run.unclean),
            unavailable_us: over(&|run| run.unavailable_us),
            leaderless_us: over(&|run| Some(run.leaderless_us)),
            unwritable_us: over(&|run| Some(run.unwritable_us)),
            truncated_records: sum(&|run| run.truncated_records),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Struck at 1 s, elected `after` microseconds later, no clients.
    fn failover(after: u64, unclean: bool) -> Failover {
        let elected_us = Some(1_000_000 + after);
        Failover {
            fault_us: Some(1_000_000),
            elected_us,
            unclean,
            truncated_records: 2,
            ..Failover::default()
        }
    }

    fn change(from: &[i32], to: &[i32], reason: &str) -> IsrChange {
        IsrChange { from: from.into(), to: to.into(), reason: reason.into(), ..IsrChange::default() }
    }

    #[test]
    fn a_run_is_added_up() {
        let failovers = [failover(30, false), failover(10, true), failover(20, false)];
        let lasted = Availability { leaderless_us: 7, unwritable_us: 9, ..Availability::default() };
        let availability = BTreeMap::from([("a/0".to_owned(), lasted.clone()), ("a/1".to_owned(), lasted)]);
        let isr = [
            change(&[0, 1, 2], &[1, 2], "fenced"),
            change(&[0, 1, 2], &[1, 2, 3], "reassignment"),
            change(&[1, 2], &[0, 1, 2], "caught up"),
            change(&[1, 0], &[1], "fenced"),
        ];
        let summary = FailoverSummary::of(&failovers, &availability, &isr);
        assert_eq!((summary.count, summary.clean, summary.unclean), (3, 2, 1));
        assert_eq!(summary.to_elected_us, Some(Quantiles { p50: 20, p99: 30, max: 30 }));
        assert_eq!((summary.to_first_ack_us, summary.unavailable_us), (None, None));
        assert_eq!((summary.leaderless_us, summary.unwritable_us, summary.truncated_records), (14, 18, 6));
        let counted = |count: &BTreeMap<String, u64>| format!("{count:?}");
        assert_eq!(counted(&summary.isr_shrinks), r#"{"fenced": 2, "reassignment": 1}"#);
        assert_eq!(counted(&summary.isr_expands), r#"{"caught up": 1}"#);
    }

    #[test]
    fn a_move_without_a_fault_counts_from_the_election() {
        let by_itself = Failover { elected_us: Some(50), first_ack_us: Some(80), ..Failover::default() };
        assert_eq!((by_itself.until(by_itself.elected_us), by_itself.until(Some(80))), (Some(0), Some(30)));
        assert_eq!(by_itself.until(None), None);
    }

    #[test]
    fn runs_without_a_failover_do_not_flatter_the_others() {
        let run = |count, waited| RunFailovers { count, unavailable_us: waited, ..RunFailovers::default() };
        assert_eq!(SeedFailovers::of("a", None, &[run(0, None)]), None);
        let seeds =
            SeedFailovers::of("a", None, &[run(2, Some(9)), run(0, None), run(1, Some(5)), run(1, None)]);
        let seeds = seeds.unwrap();
        assert_eq!((seeds.runs, seeds.count), (3, 4));
        assert_eq!(seeds.unavailable_us, Some(Quantiles { p50: 5, p99: 9, max: 9 }));
    }
}
