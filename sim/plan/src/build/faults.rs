//! Plans the phases and the scripted faults.

use scenarios::model::{Fault, Micros, Phase, Trigger};

use crate::sample::sample_value;
use crate::seed::Seed;
use crate::{FaultScope, PlannedFault, PlannedPhase, PlannedTrigger};

pub(super) fn phase(phase: &Phase) -> PlannedPhase {
    let Phase { name, kind, end, heal, span: _ } = phase;
    PlannedPhase { name: name.clone(), kind: *kind, end: end.clone(), heal: heal.clone() }
}

pub(crate) fn scripted(fault: &Fault, seed: Seed) -> PlannedFault {
    let Fault {
        id,
        phase,
        trigger,
        action,
        duration,
        is_permanent,
        span: _,
        trigger_span: _,
        action_span: _,
    } = fault;
    let stream = format!("fault/{}", *id);
    let micros = |what: &str, value: &scenarios::model::Value<Micros>| {
        sample_value(value, &mut seed.stream(&format!("{stream}/{what}"))).0
    };
    let trigger = match trigger {
        Trigger::At { at } => PlannedTrigger::At { at_us: micros("at", at) },
        Trigger::Every { every, jitter, count } => PlannedTrigger::Every {
            every_us: micros("every", every).max(1),
            jitter_us: jitter.0,
            count: *count,
        },
        Trigger::When { condition, once, within } => PlannedTrigger::When {
            condition: condition.clone(),
            once: *once,
            within_us: within.map(|within| within.0),
        },
        Trigger::On { point, after, within } => PlannedTrigger::On {
            point: point.clone(),
            after: after.clone(),
            from_us: None,
            within_us: within.map(|within| within.0),
        },
        Trigger::After { fault, condition, once, within } => PlannedTrigger::After {
            once: *once,
            fault: fault.clone(),
            condition: condition.clone(),
            within_us: within.map(|within| within.0),
        },
    };
    PlannedFault {
        id: id.clone(),
        is_chaos: false,
        scope: match phase {
            Some(phase) => FaultScope::Phase(phase.clone()),
            None => FaultScope::Run,
        },
        trigger,
        action: action.clone(),
        is_permanent: *is_permanent,
        hold_us: duration.as_ref().map(|duration| micros("for", duration)),
        stream,
    }
}
