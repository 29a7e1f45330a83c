//! Finds when a failure became inevitable: counts how many continuations from a point in the run fail even
//! though no further fault fires.

use broker::collections::VecMap;
use reports::model::{CriticalEvent, CurvePoint, Effect};

use super::ExplainContext;
use crate::nemesis::SuppressedFaults;
use crate::trace::{EventData, TraceEvent, WorldEvent};

/// The number of intervals into which the time up to the symptom is divided before the steepest one is
/// bisected.
const PARTS: u64 = 6;

/// Measures how often reruns fail, depending on the event after which they diverge from the failing run.
/// Returns that curve and, if it rises, the event at which it rises most.
pub(super) fn measure(context: &ExplainContext<'_>) -> Option<(Vec<CurvePoint>, Option<CriticalEvent>)> {
    let trace = context.trace();
    let mut curve = Curve { context, failed: VecMap::new() };
    let end = context.symptom.at().0;
    let between = (0..PARTS).map(|part| trace.partition_point(|event| event.at.0 < end * part / PARTS));
    for place in between.chain([trace.len()]) {
        curve.at(place.min(trace.len() - 1))?;
    }
    let mut turn = None;
    while let Some(((from, before), (to, after))) = curve.steepest() {
        if to == from + 1 {
            turn = Some(CriticalEvent { step: context.step(decisive_event(&trace[to..])), before, after });
            break;
        }
        curve.at(curve.between(from, to))?;
    }
    let point = |(place, failed): (usize, u32)| CurvePoint {
        event: trace[place].event,
        t_us: trace[place].at.0,
        failed,
    };
    Some((curve.failed.into_iter().map(point).collect(), turn))
}

/// Returns the first of these events or, if that only ends a fault or a phase, the fault that fires in the
/// same step as a result.
fn decisive_event(events: &[TraceEvent]) -> &TraceEvent {
    let is_boundary = |one: &&TraceEvent| {
        matches!(one.data, EventData::World(WorldEvent::FaultHealed { .. } | WorldEvent::PhaseStarted { .. }))
    };
    let next = events.iter().take_while(|one| one.at == events[0].at).find(|one| !is_boundary(one));
    next.filter(|one| matches!(one.data, EventData::World(WorldEvent::FaultFired { .. })))
        .unwrap_or(&events[0])
}

struct Curve<'a> {
    context: &'a ExplainContext<'a>,
    /// The number of failed continuations, by the trace index after which the run was continued.
    failed: VecMap<usize, u32>,
}

impl Curve<'_> {
    fn at(&mut self, place: usize) -> Option<()> {
        let (context, start) = (self.context, &self.context.trace()[place]);
        (context.effort.progress)(&format!(
            "rerunning from {} with other seeds",
            reports::time::seconds(start.at.0)
        ));
        let results =
            context.run_continuations(&context.outcome.plan, start.event, SuppressedFaults::AllHarmful)?;
        self.failed.insert(place, results.failed);
        Some(())
    }

    /// Returns the two adjacent points between which the curve rises most; `None` if no rise is statistically
    /// significant.
    fn steepest(&self) -> Option<((usize, u32), (usize, u32))> {
        let points = || self.failed.iter().map(|(place, failed)| (*place, *failed));
        let rise = |((_, before), (_, after)): &((usize, u32), (usize, u32))| after.saturating_sub(*before);
        let steepest = points().zip(points().skip(1)).max_by_key(rise);
        steepest.filter(|((_, before), (_, after))| {
            Effect::of(*before, *after, self.context.effort.runs) <= Effect::Reduces
        })
    }

    /// Chooses the next trace index to measure: just before or after a fault if one is in the range, since
    /// the curve usually jumps there.
    fn between(&self, from: usize, to: usize) -> usize {
        let place = |event| self.context.trace().partition_point(|data| data.event < event);
        let firings = self.context.firings().iter().map(|firing| place(firing.event));
        let edges = firings.flat_map(|place| [place.saturating_sub(1), place]);
        let edges: Vec<usize> = edges.filter(|edge| (from + 1..to).contains(edge)).collect();
        edges.get(edges.len() / 2).copied().unwrap_or(from.midpoint(to))
    }
}
