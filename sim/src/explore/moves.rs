//! What can be done to a cluster in one move. Whom a `<word>` means is decided when the move is made: `aim.rs`.

use crate::plan::Plan;
use crate::soak::Dice;

/// A kind of move: its weight, and the verbs that are one, as a scenario file says them.
type Kind = (u32, &'static [&'static str]);

/// What sets things in motion: somebody is away for so long that others notice.
pub(super) const OPENINGS: &[&str] = &[CRASH, STARVE, r#"crash = "<machine>""#];

const CRASH: &str = r#"crash = "<broker>""#;
const STARVE: &str = r#"partition = { isolate = "<broker>", from = "brokers", links = "replication" }"#;
const DEPOSE: &str = r#"partition = { isolate = "<broker>", from = "brokers + controllers" }"#;
const LAG: &str = r#"metadata_lag = "<broker>""#;
const SLOW: &str = r#"link = { between = ["brokers", "brokers"], delay = "<beats>" }"#;
const MOVE_LEADER: &str = r#"move_leader = { partition = "<partition>", to = "<follower>" }"#;
const HEAL: &str = r#"heal = "all""#;
/// What is on its way at this moment comes later, or never.
const CATCH: &[&str] = &["hold = { <passing> }", "hold = { <passing> }", "drop = { <passing>, nth = 1 }"];
/// By these messages the controller learns who has what.
const NEWS: &[&str] = &[
    r#"hold = { message = "AlterPartition request" }"#,
    r#"hold = { message = "AlterPartition response" }"#,
];

/// Copies go, and the news of who has one is late.
const COPIES: &[Kind] = &[
    (3, &[r#"crash = { target = "<broker>", mode = "<loss>" }"#]),
    (3, &[STARVE, STARVE, r#"hold = { message = "Fetch <way>", from = "brokers", to = "brokers" }"#]),
    (3, NEWS),
    (2, &[CRASH, r#"crash = "brokers - <broker>""#, r#"crash = { target = "<broker>", mode = "power" }"#]),
    (1, &[r#"fence = "<broker>""#, r#"hold = { message = "BrokerRegistration <way>" }"#]),
    (1, CATCH),
    (1, &[HEAL]),
];

/// Leaders change, and not everybody hears of it.
const LEADERS: &[Kind] = &[
    (4, &[MOVE_LEADER]),
    (3, &[LAG]),
    (3, &[STARVE, STARVE, SLOW]),
    (2, &[CRASH, r#"crash = "brokers - <broker>""#, r#"shutdown = "<broker>""#]),
    (2, &[r#"fence = "<broker>""#, r#"pause = "<broker>""#, DEPOSE]),
    (1, CATCH),
    (1, &[HEAL]),
];

/// An operator changes topics while brokers are not there to see it.
const TOPICS: &[Kind] = &[
    (2, &[r#"admin = { recreate_topic = "<topic>" }"#]),
    (1, &[r#"admin = { delete_records = { partition = "<partition>" } }"#]),
    (1, &[MOVE_LEADER]),
    (3, &[CRASH, r#"shutdown = "<broker>""#]),
    (2, &[LAG, STARVE]),
];

/// Clients come and go, and have to find whom to ask.
const CLIENTS: &[Kind] = &[
    (4, &[r#"crash = "<client>""#, r#"crash = "<reader>""#, r#"shutdown = "<reader>""#]),
    (2, &[r#"pause = "<client>""#, r#"partition = { isolate = "<client>" }"#]),
    (2, &[r#"hold = { message = "<talk>" }"#, r#"drop = { message = "<talk>", nth = 1 }"#]),
    (3, &[MOVE_LEADER, CRASH]),
    (2, &[DEPOSE, DEPOSE, LAG]),
    (3, &[STARVE, SLOW]),
];

/// What the group's coordinator and this member have to say to each other comes later, or never.
const OWN: &[&str] = &["hold = { <own> }", "hold = { <own> }", "drop = { <own>, nth = 1 }"];

/// Members of one group come and go, while some of them are not heard.
const REBALANCES: &[Kind] = &[
    (5, &[r#"shutdown = "<member>""#, r#"shutdown = "<member>""#, r#"crash = "<member>""#]),
    (4, OWN),
    (1, &[r#"pause = "<member>""#]),
    (1, &[CRASH, LAG]),
];

/// A member stops in the middle of its work, and others take that over.
const ZOMBIES: &[Kind] = &[
    (4, &[r#"pause = "<member>""#, r#"crash = "<member>""#]),
    (3, OWN),
    (2, &[r#"hold = { message = "WriteTxnMarkers request" }"#]),
    (1, &[CRASH, DEPOSE, SLOW]),
];

/// Logs are opened again, with what had become durable.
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
/// What the quorum writes is committed late.
const STALL: &[&str] = &[
    r#"hold = { message = "Fetch <way>", from = "controllers", to = "controllers" }"#,
    r#"link = { between = ["controllers", "controllers"], delay = "<beats>" }"#,
];

/// Another controller takes over while brokers want something.
const CONTROLLERS: &[Kind] = &[
    (3, BEHEAD),
    (1, STALL),
    (1, &[r#"crash = "controllers""#]),
    (2, NEWS),
    (3, &[STARVE, CRASH]),
    (1, CATCH),
    (1, &[HEAL]),
];

/// Voters change while the quorum is in trouble.
const VOTERS: &[Kind] = &[
    (4, &[r#"admin = { remove_voter = "<voter>" }"#, r#"admin = { add_voter = "<observer>" }"#]),
    (2, BEHEAD),
    (3, STALL),
    (2, &[r#"reset = "brokers""#, r#"reset = "controllers""#]),
    (1, CATCH),
];

/// The moves of one run. They have one subject, since moves that have nothing to do with each other seldom add up, and some
/// kinds are left out, since one undoes what another one needs (swarm testing, Groce et al. 2012).
#[derive(Debug, Clone)]
pub(super) struct Hand(Vec<&'static [&'static str]>);

impl Hand {
    /// One that fits this cluster.
    pub fn deal(plan: &Plan, dice: &mut Dice) -> Hand {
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
        // The first kind is what the subject is about.
        let kinds = dice.pick(&subjects).iter().enumerate().filter(|(n, _)| *n == 0 || !dice.one_in(4));
        Hand(kinds.flat_map(|(_, (weight, verbs))| std::iter::repeat_n(*verbs, *weight as usize)).collect())
    }

    /// One of its verbs.
    pub fn draw(&self, dice: &mut Dice) -> &'static str {
        let verbs = dice.pick(&self.0);
        dice.pick(verbs)
    }
}

/// Is there something to undo after this verb?
pub(super) fn lasts(verb: &str) -> bool {
    !["admin", "move_leader", "heal", "reset", "drop"].iter().any(|word| verb.starts_with(word))
}
