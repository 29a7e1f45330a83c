//! The catalogue of moves, as fault templates. `aim.rs` fills in each `<word>` placeholder when the move is
//! made.

use crate::plan::Plan;
use crate::soak::SimRng;

/// A kind of move: its weight and its fault templates, in scenario file syntax.
type Kind = (u32, &'static [&'static str]);

/// The first moves of a walk: each takes a node away for long enough that others detect it.
pub(super) const OPENINGS: &[&str] = &[CRASH, STARVE, r#"crash = "<machine>""#];

const CRASH: &str = r#"crash = "<broker>""#;
const STARVE: &str = r#"partition = { isolate = "<broker>", from = "brokers", links = "replication" }"#;
const DEPOSE: &str = r#"partition = { isolate = "<broker>", from = "brokers + controllers" }"#;
const LAG: &str = r#"metadata_lag = "<broker>""#;
const SLOW: &str = r#"link = { between = ["brokers", "brokers"], delay = "<beats>" }"#;
const MOVE_LEADER: &str = r#"move_leader = { partition = "<partition>", to = "<follower>" }"#;
const HEAL: &str = r#"heal = "all""#;
/// Moves that delay or drop a message that is currently in flight.
const CATCH: &[&str] = &["hold = { <passing> }", "hold = { <passing> }", "drop = { <passing>, nth = 1 }"];
/// Moves that delay AlterPartition, by which the controller learns of ISR changes.
const NEWS: &[&str] = &[
    r#"hold = { message = "AlterPartition request" }"#,
    r#"hold = { message = "AlterPartition response" }"#,
];

/// Moves that lose replicas while ISR changes are delayed.
const COPIES: &[Kind] = &[
    (3, &[r#"crash = { target = "<broker>", mode = "<loss>" }"#]),
    (3, &[STARVE, STARVE, r#"hold = { message = "Fetch <way>", from = "brokers", to = "brokers" }"#]),
    (3, NEWS),
    (2, &[CRASH, r#"crash = "brokers - <broker>""#, r#"crash = { target = "<broker>", mode = "power" }"#]),
    (1, &[r#"fence = "<broker>""#, r#"hold = { message = "BrokerRegistration <way>" }"#]),
    (1, CATCH),
    (1, &[HEAL]),
];

/// The faults from which the search picks to change leaders while some nodes have stale metadata.
const LEADERS: &[Kind] = &[
    (4, &[MOVE_LEADER]),
    (3, &[LAG]),
    (3, &[STARVE, STARVE, SLOW]),
    (2, &[CRASH, r#"crash = "brokers - <broker>""#, r#"shutdown = "<broker>""#]),
    (2, &[r#"fence = "<broker>""#, r#"pause = "<broker>""#, DEPOSE]),
    (1, CATCH),
    (1, &[HEAL]),
];

/// Moves that change topics while brokers are down or have stale metadata.
const TOPICS: &[Kind] = &[
    (2, &[r#"admin = { recreate_topic = "<topic>" }"#]),
    (1, &[r#"admin = { delete_records = { partition = "<partition>" } }"#]),
    (1, &[MOVE_LEADER]),
    (3, &[CRASH, r#"shutdown = "<broker>""#]),
    (2, &[LAG, STARVE]),
];

/// Moves that restart clients and make them rediscover leaders and coordinators.
const CLIENTS: &[Kind] = &[
    (4, &[r#"crash = "<client>""#, r#"crash = "<reader>""#, r#"shutdown = "<reader>""#]),
    (2, &[r#"pause = "<client>""#, r#"partition = { isolate = "<client>" }"#]),
    (2, &[r#"hold = { message = "<talk>" }"#, r#"drop = { message = "<talk>", nth = 1 }"#]),
    (3, &[MOVE_LEADER, CRASH]),
    (2, &[DEPOSE, DEPOSE, LAG]),
    (3, &[STARVE, SLOW]),
];

/// Moves that delay or drop a group member's own requests and responses.
const OWN: &[&str] = &["hold = { <own> }", "hold = { <own> }", "drop = { <own>, nth = 1 }"];

/// Moves that make members join and leave a group while messages of other members are delayed.
const REBALANCES: &[Kind] = &[
    (5, &[r#"shutdown = "<member>""#, r#"shutdown = "<member>""#, r#"crash = "<member>""#]),
    (4, OWN),
    (1, &[r#"pause = "<member>""#]),
    (1, &[CRASH, LAG]),
];

/// Moves that stall a member in the middle of its work, so that others take over its partitions.
const ZOMBIES: &[Kind] = &[
    (4, &[r#"pause = "<member>""#, r#"crash = "<member>""#]),
    (3, OWN),
    (2, &[r#"hold = { message = "WriteTxnMarkers request" }"#]),
    (1, &[CRASH, DEPOSE, SLOW]),
];

/// Moves that make brokers recover their logs from what was durable.
const RESTARTS: &[Kind] = &[
    (3, &[r#"crash = { target = "<broker>", mode = "power" }"#]),
    (4, &[CRASH, r#"shutdown = "<broker>""#]),
    (2, &[STARVE]),
    (1, &[MOVE_LEADER]),
    (1, &[r#"disk = { target = "<broker>", mode = "stall" }"#]),
    (1, &[r#"pause = "<client>""#, r#"crash = "<client>""#]),
];

const BEHEAD: &[&str] = &[
    r#"crash = { target = "<controller>", mode = "power" }"#,
    r#"pause = "<controller>""#,
    r#"partition = { isolate = "<controller>" }"#,
    r#"partition = { isolate = "<controller>", from = "controllers" }"#,
];
/// Moves that delay commits in the metadata quorum.
const STALL: &[&str] = &[
    r#"hold = { message = "Fetch <way>", from = "controllers", to = "controllers" }"#,
    r#"link = { between = ["controllers", "controllers"], delay = "<beats>" }"#,
];

/// Moves that cause a controller failover while broker requests are pending.
const CONTROLLERS: &[Kind] = &[
    (3, BEHEAD),
    (1, STALL),
    (1, &[r#"crash = "controllers""#]),
    (2, NEWS),
    (3, &[STARVE, CRASH]),
    (1, CATCH),
    (1, &[HEAL]),
];

/// Moves that change the voter set while the quorum is disrupted.
const VOTERS: &[Kind] = &[
    (4, &[r#"admin = { remove_voter = "<voter>" }"#, r#"admin = { add_voter = "<observer>" }"#]),
    (2, BEHEAD),
    (3, STALL),
    (2, &[r#"reset = "brokers""#, r#"reset = "controllers""#]),
    (1, CATCH),
];

/// The moves available to one run. They share a theme, because unrelated moves rarely combine into a failure.
/// Some kinds are left out, because one kind can undo what another needs (swarm testing, Groce et al. 2012).
#[derive(Debug, Clone)]
pub(super) struct MoveSet(Vec<&'static [&'static str]>);

impl MoveSet {
    /// Samples a set of moves that suits this cluster.
    pub fn deal(plan: &Plan, rng: &mut SimRng) -> MoveSet {
        let mut subjects = vec![COPIES, COPIES, LEADERS, LEADERS, CLIENTS, CLIENTS, TOPICS, RESTARTS];
        if plan.controllers().len() > 1 {
            subjects.extend([CONTROLLERS, VOTERS].repeat(4));
        }
        if !plan.members.is_empty() {
            subjects.extend([CLIENTS, REBALANCES].repeat(4));
        }
        if plan.members.iter().any(|member| member.number().is_some()) {
            subjects.extend([ZOMBIES].repeat(8));
        }
        if plan.topics.iter().any(|topic| topic.config.iter().any(|(name, _)| name.starts_with("segment."))) {
            subjects.extend([RESTARTS].repeat(subjects.len() / 2));
        }
        // The first kind defines the theme, so it is always kept.
        let kinds = rng.pick(&subjects).iter().enumerate().filter(|(n, _)| *n == 0 || !rng.one_in(4));
        MoveSet(
            kinds.flat_map(|(_, (weight, verbs))| std::iter::repeat_n(*verbs, *weight as usize)).collect(),
        )
    }

    /// Samples one fault template from the set.
    pub fn draw(&self, rng: &mut SimRng) -> &'static str {
        let verbs = rng.pick(&self.0);
        rng.pick(verbs)
    }
}

/// Returns whether this fault has a duration, that is, must be undone later.
pub(super) fn lasts(verb: &str) -> bool {
    !["admin", "move_leader", "heal", "reset", "drop"].iter().any(|word| verb.starts_with(word))
}
