//! Phases and scripted faults.

use super::{KeySpec, Kind, TableSpec, joined, optional, required};
use crate::model::tables::{ON, VERBS};

/// The keys of `[[phase]]`.
pub(crate) static PHASE: TableSpec = TableSpec {
    name: "[[phase]]",
    about: "A part of the run. `start` comes first and `settle` last; they are added if the file has none.",
    keys: &[
        required("name", Kind::Text, "Unique name."),
        optional("for", Kind::Duration, "none", "How long it lasts."),
        optional("until", Kind::Condition, "none", "What it waits for."),
        optional("within", Kind::Duration, "the rest of the time limit", "Bound of the wait."),
        optional(
            "heal",
            Kind::Ids,
            "\"all\" in settle, else nothing",
            "What is undone when it begins: \"all\" or fault ids.",
        ),
    ],
};

/// The keys of `[[fault]]`.
pub(crate) static FAULT: TableSpec = TableSpec {
    name: "[[fault]]",
    about: "A scripted fault: exactly one trigger, exactly one verb.",
    keys: &joined::<{ FAULT_KEYS.len() + VERBS.len() }>(FAULT_KEYS, VERBS),
};

/// The keys of `[[fault]]` other than its action: id, phase, triggers and duration.
const FAULT_KEYS: &[KeySpec] = &[
    optional("id", Kind::Text, "fault-N", "Unique id; names its random stream."),
    optional(
        "phase",
        Kind::Text,
        "any after start",
        "The phase in which it may fire; times then count from its start.",
    ),
    optional("at", Kind::DurationDraw, "none", "Trigger: at this time."),
    optional("every", Kind::DurationDraw, "none", "Trigger: again and again."),
    optional("jitter", Kind::Duration, "0s", "With every: how much later each may come."),
    optional("count", Kind::Int, "no limit", "With every: how often."),
    optional("when", Kind::Condition, "none", "Trigger: as soon as this becomes true."),
    optional("once", Kind::Bool, "true", "With when: only the first time."),
    optional("within", Kind::Duration, "until the phase ends", "With when, on or after: bound of the wait."),
    optional(
        "after",
        Kind::Text,
        "none",
        "Trigger: when that fault has completed; may be combined with when.",
    ),
    optional("on", Kind::Table(&ON.spec), "none", "Trigger: at the very event; may be combined with after."),
    optional("for", Kind::DurationDraw, "until healed", "How long it lasts; a crashed node then restarts."),
];
