//! Finds when a failure became inevitable: counts how many continuations from a point in the run fail even
//! though no further fault fires.

use broker::collections::VecMap;
use broker::time::Instant;
use reports::model::{CriticalEvent, CurvePoint, Effect, Sample};

use super::ExplainContext;
use super::reruns::{Continuation, Reruns};
use crate::nemesis::SuppressedFaults;
use crate::trace::{EventData, TraceEvent, WorldEvent};

/// The number of intervals into which the time up to the symptom is divided before the steepest one is
/// bisected.
const PARTS: u64 = 6;

/// The fewest reruns on each side of an event that can show a significant rise.
const CONFIRMING_RUNS: u32 = 4;

/// Measures how often reruns fail, depending on the event after which they diverge from the failing run.
/// Returns that curve and, if it rises, the event at which it rises most.
pub(super) fn measure(context: &ExplainContext<'_>) -> (Vec<CurvePoint>, Option<CriticalEvent>) {
    let trace = context.trace();
    let mut curve = Curve { context, trace: &trace, points: VecMap::new() };
    match context.effort.runs {
        Some(_) => curve.survey(),
        None => curve.bisect(),
    };
    let critical_event =
        curve.steepest().filter(|[(from, _), (to, _)]| from + 1 == *to).map(|[(_, before), (to, after)]| {
            CriticalEvent { step: context.step(decisive_event(&trace[to..])), before, after }
        });
    let point = |(place, reruns): (usize, Sample)| CurvePoint {
        event: trace[place].event,
        t_us: trace[place].at.0,
        reruns,
    };
    (curve.points.into_iter().map(point).collect(), critical_event)
}

/// Returns the first of these events or, if that only ends a fault or a phase, the fault that fires in the
/// same step as a result.
fn decisive_event<'a>(events: &[&'a TraceEvent]) -> &'a TraceEvent {
    let is_boundary = |event: &&TraceEvent| {
        matches!(
            event.data,
            EventData::World(WorldEvent::FaultHealed { .. } | WorldEvent::PhaseStarted { .. })
        )
    };
    let next =
        events.iter().copied().take_while(|event| event.at == events[0].at).find(|event| !is_boundary(event));
    next.filter(|event| matches!(event.data, EventData::World(WorldEvent::FaultFired { .. })))
        .unwrap_or(events[0])
}

struct Curve<'a> {
    context: &'a ExplainContext<'a>,
    trace: &'a [&'a TraceEvent],
    /// The reruns, by the trace index after which they diverge.
    points: VecMap<usize, Sample>,
}

impl Curve<'_> {
    /// Returns the time at which the symptom was found. A check at the end of the run may name an earlier one.
    fn end(&self) -> Instant {
        self.trace.last().map_or(Instant::ZERO, |last| last.at).max(self.context.symptom.at())
    }

    /// Measures evenly spaced points, then bisects the steepest rise. Returns `None` if it has to stop.
    fn survey(&mut self) -> Option<()> {
        let (trace, end) = (self.trace, self.end().0);
        let between = (0..PARTS).map(|part| trace.partition_point(|event| event.at.0 < end * part / PARTS));
        for place in between.chain([trace.len()]) {
            self.measure(place.min(trace.len() - 1), 1)?;
        }
        while let Some([(from, _), (to, _)]) = self.steepest().filter(|[(from, _), (to, _)]| from + 1 < *to) {
            self.measure(self.between(from, to), 1)?;
        }
        Some(())
    }

    /// Bisects with one rerun for each step, and confirms the result with more. Returns `None` if it has to stop.
    fn bisect(&mut self) -> Option<()> {
        let last = self.trace.len().checked_sub(1)?;
        let (mut from, mut to) = (0, last);
        self.measure(last, 1)?;
        while from + 1 < to {
            let middle = self.between(from, to);
            if self.measure(middle, 1)?.always_fails() { to = middle } else { from = middle }
        }
        self.measure(to, CONFIRMING_RUNS)?;
        self.measure(from, CONFIRMING_RUNS).map(drop)
    }

    /// Measures a point with `--runs` reruns, or else with `runs`. Returns `None` if none was possible.
    fn measure(&mut self, place: usize, runs: u32) -> Option<Sample> {
        let (context, start) = (self.context, self.trace[place]);
        (context.effort.progress)(&format!(
            "rerunning from {} with other seeds",
            reports::time::seconds(start.at.0)
        ));
        // A rerun without faults would otherwise wait until every trigger has timed out.
        let horizon = Instant(self.end().0 / 4 * 5);
        let until =
            Some(horizon).filter(|horizon| context.effort.runs.is_none() && *horizon < context.outcome.at);
        let (plan, left_out) = (&context.outcome.plan, SuppressedFaults::AllHarmful);
        let mut reruns =
            Reruns { sample: self.points.get(&place).copied().unwrap_or_default(), ..Reruns::default() };
        let continuation = Continuation { plan, after: start.event, left_out, until };
        context.sample(continuation, &mut reruns, &|reruns| reruns.sample.runs >= runs);
        let sample = Some(reruns.sample).filter(|sample| sample.runs > 0)?;
        self.points.insert(place, sample);
        Some(sample)
    }

    /// Returns the two adjacent points between which the curve rises most; `None` if no rise is statistically
    /// significant.
    fn steepest(&self) -> Option<[(usize, Sample); 2]> {
        let points = || self.points.iter().map(|(place, sample)| (*place, *sample));
        let pairs = points().zip(points().skip(1)).map(<[_; 2]>::from);
        let rises = pairs.filter(|[(_, before), (_, after)]| Effect::of(*before, *after) <= Effect::Reduces);
        rises.max_by_key(|[(_, before), (_, after)]| after.failed.saturating_sub(before.failed))
    }

    /// Chooses the next trace index to measure: just before or after a fault if one is in the range, since
    /// the curve usually jumps there.
    fn between(&self, from: usize, to: usize) -> usize {
        let place = |event| self.trace.partition_point(|data| data.event < event);
        let firings = self.context.firings().iter().map(|firing| place(firing.event));
        let edges = firings.flat_map(|place| [place.saturating_sub(1), place]);
        let edges: Vec<usize> = edges.filter(|edge| (from + 1..to).contains(edge)).collect();
        edges.get(edges.len() / 2).copied().unwrap_or(from.midpoint(to))
    }
}
