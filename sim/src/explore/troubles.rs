//! What can befall a cluster, as a certificate counts it.

use broker::collections::sort;
use broker::time::Duration;

use super::aim::{applications, brokers, may_forget, name};
use crate::plan::{HostId, Plan};

/// So many machines of a kind are struck by name; in a larger cluster the others are like them.
const VICTIMS: usize = 5;

/// One kind of trouble, whomever it befalls.
#[derive(Debug, Clone)]
pub(super) struct Trouble {
    pub name: &'static str,
    /// Each verb and how long it lasts, as a scenario file says it.
    pub moves: Vec<String>,
    pub leaders: Leaders,
}

/// What a trouble does to those who lead partitions.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Leaders {
    /// Nothing.
    Stay,
    /// One may be replaced, and is copied from no more as soon as it begins.
    Move,
    /// One may go on as before, until it is replaced.
    MoveLater,
}

impl Trouble {
    /// Every kind that this cluster can have; the rarer ones only if its file has a fault with such a verb.
    pub fn all(plan: &Plan, outage: Duration, own_verbs: &[&str]) -> Vec<Trouble> {
        use Leaders::*;
        let has = |verb| own_verbs.contains(&verb);
        let some = |hosts: Vec<HostId>| hosts.into_iter().take(VICTIMS).collect::<Vec<_>>();
        let (servers, clients) = (some(brokers(plan)), some(applications(plan)));
        let mut machines = [servers.clone(), some(plan.voters())].concat();
        sort(&mut machines);
        machines.dedup();
        let disks: Vec<HostId> = machines.iter().copied().filter(|host| may_forget(plan, *host)).collect();
        let each = |who: &[HostId], verb: &str| {
            let text = format!("{verb}\nfor = \"{}ms\"", outage.as_millis());
            who.iter().filter_map(|host| Some(text.replace("{}", &name(plan, *host)?))).collect::<Vec<_>>()
        };
        let all = "crash = { target = \"brokers + controllers\", mode = \"power\" }\nfor = \"1s\"".to_owned();
        let lost = "drop = { message = \"Produce response\", nth = 1 }".to_owned();
        let (crash, pause) = ("crash = \"{}\"", "pause = \"{}\"");
        let troubles = [
            (true, "any 1 crash", Move, each(&machines, crash)),
            (
                true,
                "any 1 power loss",
                Move,
                each(&machines, "crash = { target = \"{}\", mode = \"power\" }"),
            ),
            (
                true,
                "loss of any 1 broker's disk",
                Move,
                each(&disks, "crash = { target = \"{}\", mode = \"wipe\" }"),
            ),
            (true, "any 1 machine cut off", Move, each(&machines, "partition = { isolate = \"{}\" }")),
            (true, "power loss of all machines", Move, vec![all]),
            (true, "any 1 answer to a producer lost", Stay, vec![lost]),
            (true, "crash of any 1 application", Stay, each(&clients, crash)),
            (
                has("shutdown") || has("rolling_restart"),
                "any 1 shutdown",
                Move,
                each(&machines, "shutdown = \"{}\""),
            ),
            (has("pause"), "any 1 machine paused", Move, each(&machines, pause)),
            (has("pause"), "any 1 application paused", Stay, each(&clients, pause)),
            (has("fence"), "any 1 broker fenced", MoveLater, each(&servers, "fence = \"{}\"")),
            (
                has("metadata_lag"),
                "any 1 broker without news",
                MoveLater,
                each(&servers, "metadata_lag = \"{}\""),
            ),
        ];
        let possible = troubles.into_iter().filter(|(is_asked, _, _, moves)| *is_asked && !moves.is_empty());
        possible.map(|(_, name, leaders, moves)| Trouble { name, moves, leaders }).collect()
    }
}

/// How long copies may be late without anybody being to blame, and by how much. Source: ours; far below `replica.lag.time.max.ms`.
pub(super) const LATE: Duration = Duration::from_millis(500);

/// Brokers hear of each other late: networks may do that at any time.
pub(super) fn lateness() -> String {
    format!(
        "link = {{ between = [\"brokers\", \"brokers\"], delay = \"300ms\" }}\nfor = \"{}ms\"",
        LATE.as_millis()
    )
}

/// How long somebody is away whom others miss.
pub(super) fn absence(plan: &Plan) -> Duration {
    plan.first_controller().session_timeout * 5 / 4
}
