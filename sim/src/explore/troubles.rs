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
    /// Copies of records are gone, for a while or for good.
    pub takes_copies: bool,
}

impl Trouble {
    /// Every kind that this cluster can have; the rarer ones only if its file has a fault with such a verb.
    pub fn all(plan: &Plan, own_verbs: &[&str]) -> Vec<Trouble> {
        let some = |hosts: Vec<HostId>| hosts.into_iter().take(VICTIMS).collect::<Vec<_>>();
        let (servers, clients) = (some(brokers(plan)), some(applications(plan)));
        let mut machines = [servers.clone(), some(plan.voters())].concat();
        sort(&mut machines);
        machines.dedup();
        let disks: Vec<HostId> = machines.iter().copied().filter(|host| may_forget(plan, *host)).collect();
        let each = |who: &[HostId], verb: &str| {
            let text = format!("{verb}\nfor = \"{}ms\"", absence(plan).as_millis());
            who.iter().filter_map(|host| Some(text.replace("{}", &name(plan, *host)?))).collect::<Vec<_>>()
        };
        let all = "crash = { target = \"brokers + controllers\", mode = \"power\" }\nfor = \"1s\"".to_owned();
        let lost = "drop = { message = \"Produce response\", nth = 1 }".to_owned();
        let troubles = [
            ("any 1 crash", true, each(&machines, "crash = \"{}\"")),
            ("any 1 power loss", true, each(&machines, "crash = { target = \"{}\", mode = \"power\" }")),
            ("loss of any 1 disk", true, each(&disks, "crash = { target = \"{}\", mode = \"wipe\" }")),
            ("any 1 machine cut off", false, each(&machines, "partition = { isolate = \"{}\" }")),
            ("power loss of all machines", false, vec![all]),
            ("any 1 answer to a producer lost", false, vec![lost]),
            ("crash of any 1 application", false, each(&clients, "crash = \"{}\"")),
        ];
        let rarer = [
            (&["shutdown", "rolling_restart"][..], "any 1 shutdown", each(&machines, "shutdown = \"{}\"")),
            (&["pause"], "any 1 machine paused", each(&machines, "pause = \"{}\"")),
            (&["pause"], "any 1 application paused", each(&clients, "pause = \"{}\"")),
            (&["fence"], "any 1 broker fenced", each(&servers, "fence = \"{}\"")),
            (&["metadata_lag"], "any 1 broker without news", each(&servers, "metadata_lag = \"{}\"")),
        ];
        let own = rarer.into_iter().filter(|(verbs, ..)| verbs.iter().any(|verb| own_verbs.contains(verb)));
        let troubles = troubles.into_iter().chain(own.map(|(_, name, moves)| (name, false, moves)));
        let possible = troubles.filter(|(_, _, moves)| !moves.is_empty());
        possible.map(|(name, takes_copies, moves)| Trouble { name, moves, takes_copies }).collect()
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
