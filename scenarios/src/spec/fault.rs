//! Phases and scripted faults.

use super::{KeySpec, Kind, TableSpec, concat_keys, optional, required};
use crate::model::tables::{ACTIONS, ON, ON_CLUSTER};

/// The keys of `[[phase]]`.
pub(crate) static PHASE: TableSpec = TableSpec {
    name: "[[phase]]",
    about: "A part of the run. `start` comes first and `settle` last; they are added if the file has none.",
    keys: &[
        required("name", Kind::Text, "Unique name."),
        optional("for", Kind::Duration, "none", "How long the phase lasts."),
        optional("until", Kind::Condition, "none", "The condition on which the phase ends."),
        optional(
            "within",
            Kind::Duration,
            "the rest of the time limit",
            "The maximum time to wait for the condition.",
        ),
        optional(
            "heal",
            Kind::Ids,
            "in the settle phase, all faults except node stops without `for`; in other phases, none",
            "The faults that are healed when the phase begins: fault ids, or `heal = \"all\"`.",
        ),
    ],
};

/// The keys of `[[fault]]`.
pub(crate) static FAULT: TableSpec = TableSpec {
    name: "[[fault]]",
    about: "A scripted fault: exactly one trigger and exactly one action.",
    keys: &concat_keys::<{ FAULT_KEYS.len() + ACTIONS.len() }>(FAULT_KEYS, ACTIONS),
};

/// The keys of `[[fault]]` other than its action: id, phase, triggers and duration.
const FAULT_KEYS: &[KeySpec] = &[
    optional("id", Kind::Text, "fault-N", "Unique id, which also names the fault's random stream."),
    ON_CLUSTER,
    optional(
        "phase",
        Kind::Text,
        "any after start",
        "The phase in which the fault may fire; times then count from its start.",
    ),
    optional("at", Kind::DurationDraw, "none", "Trigger: at this time."),
    optional("every", Kind::DurationDraw, "none", "Trigger: repeatedly, with this period."),
    optional("jitter", Kind::Duration, "0s", "With `every`: the maximum random delay of each firing."),
    optional("count", Kind::Int, "no limit", "With `every`: the number of firings."),
    optional("when", Kind::Condition, "none", "Trigger: as soon as this condition becomes true."),
    optional("once", Kind::Bool, "true", "With when: only the first time."),
    optional(
        "within",
        Kind::Duration,
        "until the phase ends",
        "With `when`, `on` or `after`: the maximum time to wait for the trigger.",
    ),
    optional(
        "after",
        Kind::Text,
        "none",
        "Trigger: when the fault with this id has completed; may be combined with `when`.",
    ),
    optional(
        "on",
        Kind::Table(&ON.spec),
        "none",
        "Trigger: at a specific event on a node; may be combined with after.",
    ),
    optional(
        "for",
        Kind::DurationDrawOrForever,
        "until healed",
        "How long the fault lasts; a crashed node then restarts. With \"forever\", no heal undoes it.",
    ),
];
