//! Scripted faults: exactly one trigger and one verb each; what verbs do is said in `verb.rs`.

use serde::{Deserialize, Serialize};

use super::{Condition, Micros, PartitionRef, Span, Target, Value, Verb};
use crate::table::table;

/// `[[fault]]`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fault {
    /// Unique id; names the fault's random stream. Default `fault-N`, N counted from 1 over all faults.
    pub id: String,
    /// The phase in which the fault may fire. Default: any after `start`.
    pub phase: Option<String>,
    /// When it fires.
    pub trigger: Trigger,
    /// What it does.
    pub verb: Verb,
    /// `for`: how long it lasts, then it is undone by itself: a crashed node restarts, a paused one resumes, a cut
    /// or slowed link heals. Default: none, it lasts until `heal`, `restart` or the settle phase.
    pub duration: Option<Value<Micros>>,
    /// The whole table.
    pub span: Span,
    /// The trigger's key and value.
    pub trigger_span: Span,
    /// The verb's key and value.
    pub verb_span: Span,
}

/// When a fault fires. Times count from the start of the named phase, or from the start of the run (simulated
/// time zero, the times that reports show) if the fault names no phase.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Trigger {
    /// `at = "10s"`: once, at this time.
    At { at: Value<Micros> },
    /// `every = "25s"`: first after one period, then again after each; `jitter` moves each by up to that much
    /// later. `count` limits how often (default: until the phase ends).
    Every { every: Value<Micros>, jitter: Micros, count: Option<u32> },
    /// `when = "..."`: as soon as the condition becomes true. `once` (default true): only the first time,
    /// otherwise at each change from false to true. `within` bounds the wait, from the start of the phase (or run):
    /// if it was never true by then the fault is reported as unfired. Default: until the end of its phase.
    When { condition: Condition, once: bool, within: Option<Micros> },
    /// `after = "id"`: when that fault has completed (it fired, and its `for` is over if it has one). With `when`
    /// it then waits for the condition; `within` counts from that completion.
    After { fault: String, condition: Option<Condition>, within: Option<Micros> },
    /// `on = { point, node, partition, nth }`: at the very event. With `after` only what happens after that fault has
    /// completed counts. `within` as above.
    On { point: Point, after: Option<String>, within: Option<Micros> },
}

table! {
    /// The very event at which a node does something.
    ON "on" => struct Point {
        /// What, as listed by `kafkasim list points`.
        point: String = point_name() as Point;
        /// On which nodes; resolved at each event.
        node: Option<Target> = target() else None as Target, "any";
        /// Of which partition, as topic/number or topic/*.
        partition: Option<PartitionRef> = partition() else None as Text, "any";
        /// The how many-th time.
        nth: u32 = small_int(1, u32::MAX) else None as Int, "1", 1;
    }
}

impl std::fmt::Display for Point {
    /// As a scenario file writes it.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Point { point, node, partition, nth } = self;
        let node = node.as_ref().map(|node| format!(", node = \"{node}\"")).unwrap_or_default();
        let partition = partition.as_ref().map(|one| format!(", partition = \"{one}\"")).unwrap_or_default();
        write!(f, "{{ point = \"{point}\"{node}{partition}, nth = {nth} }}")
    }
}
