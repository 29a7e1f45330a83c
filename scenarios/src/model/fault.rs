//! Scripted faults, each with exactly one trigger and one action. `action.rs` defines the actions.

use serde::{Deserialize, Serialize};

use super::{Condition, FaultAction, Micros, PartitionRef, Span, Target, Value};
use crate::table::table;

/// A scripted fault: `[[fault]]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// The unique id, which also names the fault's random stream. Default `fault-N`, with N counted from 1
    /// over all faults.
    pub id: String,
    /// The phase in which the fault may fire. Default: any after `start`.
    pub phase: Option<String>,
    /// The trigger that fires the fault.
    pub trigger: Trigger,
    /// The fault's action.
    pub action: FaultAction,
    /// `for`: the time after which the fault is undone: a crashed node restarts, a paused one resumes, a
    /// partitioned or slowed link heals. By default it lasts until `heal`, `restart` or the settle phase,
    /// which does not restart nodes unless it has `heal`.
    pub duration: Option<Value<Micros>>,
    /// `for = "forever"`: no heal undoes the fault.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_permanent: bool,
    /// The span of the whole table.
    pub span: Span,
    /// The span of the trigger's key and value.
    pub trigger_span: Span,
    /// The span of the action's key and value.
    pub action_span: Span,
}

impl Fault {
    /// Creates a fault that has no phase and no source text. Its id is empty and is not printed; set one
    /// before adding the fault to a [`Scenario`](super::Scenario).
    pub fn new(trigger: Trigger, action: FaultAction, duration: Option<Micros>) -> Fault {
        let id = String::new();
        let duration = duration.map(Value::Fixed);
        let span = Span::default();
        Fault {
            id,
            phase: None,
            trigger,
            action,
            duration,
            is_permanent: false,
            span,
            trigger_span: span,
            action_span: span,
        }
    }
}

/// The trigger of a fault. Times count from the start of the fault's phase or, if it names none, from the
/// start of the run (simulated time zero, as in reports).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Trigger {
    /// `at = "10s"`: once, at this time.
    At { at: Value<Micros> },
    /// `every = "25s"`: fires after each period. `jitter` delays each firing by up to that much. `count`
    /// limits the number of firings (default: until the phase ends).
    Every { every: Value<Micros>, jitter: Micros, count: Option<u32> },
    /// `when = "..."`: fires as soon as the condition becomes true. With `once` (the default) it fires only
    /// the first time, otherwise at each change from false to true. `within` limits the wait, counted from
    /// the start of the phase or run (default: until the phase ends); after it the fault is reported as
    /// unfired.
    When { condition: Condition, once: bool, within: Option<Micros> },
    /// `after = "id"`: fires when that fault has completed, that is, it has fired and any `for` has elapsed.
    /// With `when` it then waits for the condition, repeatedly unless `once`. `within` counts from that
    /// completion.
    After { fault: String, condition: Option<Condition>, once: bool, within: Option<Micros> },
    /// `on = { point, node, partition, nth }`: fires at the matching event. With `after`, only events after
    /// that fault has completed count. `within` limits the wait.
    On { point: Point, after: Option<String>, within: Option<Micros> },
}

impl Trigger {
    /// Returns the id of the fault that this trigger waits for.
    pub fn after(&self) -> Option<&str> {
        match self {
            Trigger::After { fault, .. } | Trigger::On { after: Some(fault), .. } => Some(fault),
            _ => None,
        }
    }

    /// Creates a trigger that fires at a fixed time.
    pub fn at(time: Micros) -> Trigger {
        Trigger::At { at: Value::Fixed(time) }
    }

    /// Creates a trigger that fires at an injection point.
    pub fn on(point: Point) -> Trigger {
        Trigger::On { point, after: None, within: None }
    }

    /// Creates a trigger that fires the first time that a condition is true.
    pub fn when(condition: Condition) -> Trigger {
        Trigger::When { condition, once: true, within: None }
    }
}

table! {
    /// An injection point: a specific event on a node.
    ON "on" => struct Point {
        /// The name of the event, as listed by `kafkasim list points`.
        point: String = point_name() as Point;
        /// The nodes on which the event must occur; resolved at each event.
        node: Option<Target> = target() else None as Target, "any";
        /// The partition that the event must concern, as topic/number or topic/*.
        partition: Option<PartitionRef> = partition() else None as Text, "any";
        /// Which occurrence of the event, counted from 1.
        nth: u32 = small_int(1, u32::MAX) else None as Int, "1", 1;
    }
}

impl std::fmt::Display for Point {
    /// Formats the point in scenario file syntax.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Point { point, node, partition, nth } = self;
        let node = node.as_ref().map(|node| format!(", node = \"{node}\"")).unwrap_or_default();
        let partition =
            partition.as_ref().map(|partition| format!(", partition = \"{partition}\"")).unwrap_or_default();
        write!(f, "{{ point = \"{point}\"{node}{partition}, nth = {nth} }}")
    }
}
