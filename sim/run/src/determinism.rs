//! The determinism check: runs a plan twice and finds the first difference.

use plan::Plan;
use plan::trace::{Checkpoint, Fingerprint};

use super::outcome::RunOutcome;
use super::recorder::EventLine;
use super::simulate::{RunOptions, RunSetup, replay};

/// The result of comparing two runs of one plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Comparison {
    /// The runs are identical.
    Same { fingerprint: String },
    /// The runs differ.
    Differs(Box<Divergence>),
}

/// The point at which two runs of one plan diverge.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Divergence {
    /// The fingerprints of both runs.
    pub fingerprints: [String; 2],
    /// The number of the last event up to which the checkpoints agree.
    pub agree_up_to: u64,
    /// The first differing event as each run saw it, with `None` for a run that had already ended. The whole
    /// field is `None` if repeating the runs showed no difference in that range.
    pub first: Option<[Option<EventLine>; 2]>,
}

/// Runs the plan twice, concurrently on two threads. If the runs differ, runs it twice more to find the first
/// differing event.
pub fn check(plan: &Plan, setup: &RunSetup<'_>, options: RunOptions) -> Comparison {
    let [(left, _), (right, _)] = run_twice(plan, setup, options, None);
    if is_same(&left, &right) {
        return Comparison::Same { fingerprint: left.fingerprint };
    }
    let agree_up_to = last_common_event(&left.checkpoints, &right.checkpoints);
    let window = (agree_up_to + 1, agree_up_to + Fingerprint::INTERVAL);
    let [(_, left_lines), (_, right_lines)] = run_twice(plan, setup, options, Some(window));
    let fingerprints = [left.fingerprint, right.fingerprint];
    let first = first_difference(&left_lines, &right_lines);
    Comparison::Differs(Box::new(Divergence { fingerprints, agree_up_to, first }))
}

fn is_same(left: &RunOutcome, right: &RunOutcome) -> bool {
    left.fingerprint == right.fingerprint
        && left.checkpoints == right.checkpoints
        && left.conclusion == right.conclusion
        && left.check_results == right.check_results
}

type RecordedRun = (RunOutcome, Vec<EventLine>);

fn run_twice(
    plan: &Plan,
    setup: &RunSetup<'_>,
    options: RunOptions,
    lines: Option<(u64, u64)>,
) -> [RecordedRun; 2] {
    std::thread::scope(|scope| {
        let second = scope.spawn(|| replay(plan, setup, options, lines));
        let first = replay(plan, setup, options, lines);
        let second = second.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        [first, second]
    })
}

/// Returns the number of the last event up to which both runs have the same checkpoints.
fn last_common_event(left: &[Checkpoint], right: &[Checkpoint]) -> u64 {
    let same = left.iter().zip(right).take_while(|(a, b)| a == b);
    same.last().map_or(0, |(checkpoint, _)| checkpoint.event)
}

fn first_difference(left: &[EventLine], right: &[EventLine]) -> Option<[Option<EventLine>; 2]> {
    let longest = left.len().max(right.len());
    let differs = |i: &usize| left.get(*i) != right.get(*i);
    (0..longest).find(differs).map(|i| [left.get(i).cloned(), right.get(i).cloned()])
}

#[cfg(test)]
mod tests {
    use broker::time::Instant;

    use super::*;

    fn line(event: u64, what: &str) -> EventLine {
        EventLine { event, at: Instant(event), host: String::new(), what: what.into() }
    }

    #[test]
    fn the_first_difference_is_named_even_if_one_run_was_over() {
        let left = [line(1, "a"), line(2, "b")];
        assert_eq!(first_difference(&left, &left), None);
        let right = [line(1, "a"), line(2, "c")];
        assert_eq!(first_difference(&left, &right), Some([Some(line(2, "b")), Some(line(2, "c"))]));
        assert_eq!(first_difference(&left, &left[..1]), Some([Some(line(2, "b")), None]));
    }

    #[test]
    fn checkpoints_narrow_the_search() {
        let at = |event: u64, hash: &str| Checkpoint { event, at: Instant(event), hash: hash.into() };
        let left = [at(65_536, "x"), at(131_072, "y")];
        assert_eq!(last_common_event(&left, &[at(65_536, "x"), at(131_072, "z")]), 65_536);
        assert_eq!(last_common_event(&left, &[at(65_536, "w"), at(131_072, "y")]), 0);
    }
}
