//! What can befall a cluster, as a certificate counts it.

use broker::collections::sort;
use broker::time::Duration;
use scenarios::model::{Micros, PartitionIndex, Target, Verb};

use super::aim::{applications, brokers, may_forget, name, requests};
use super::ground::{Ground, GroundError, Own};
use crate::plan::{HostId, Plan};
use crate::seed::Seed;

/// So many machines of a kind are struck by name; in a larger cluster the others are like them.
const VICTIMS: usize = 5;

/// One kind of trouble, whomever it befalls.
#[derive(Debug, Clone)]
pub(super) struct Trouble {
    pub name: String,
    /// Each verb and how long it lasts, as a scenario file says it; none if it names whom another fault has struck.
    pub moves: Vec<String>,
    pub leaders: Leaders,
    /// It is over after so long, or ended then.
    pub length: Duration,
    /// What it does, if it is a fault of the file.
    pub own: Option<Verb>,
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
    /// Every kind that this cluster can have, and then the faults of its file that are none of those.
    pub fn all(ground: &Ground, seed: Seed, outage: Duration) -> Result<Vec<Trouble>, GroundError> {
        let own_plan = ground.own_plan(seed)?;
        let own_verbs: Vec<&str> = own_plan.faults.iter().map(|fault| fault.verb.word()).collect();
        let mut all = Trouble::usual(&ground.plan(seed, &[], None)?, outage, &own_verbs);
        for own @ Own { fault, verb } in ground.own_faults().filter(|own| is_unusual(&own.fault.verb)) {
            let planned = own_plan.faults.iter().find(|planned| planned.id == fault.id);
            let length = planned.and_then(|planned| planned.hold_us);
            let lasts = length.map(|us| format!("\nfor = \"{}\"", Micros(us))).unwrap_or_default();
            let moves = Vec::from_iter(ground.bears(&own).then(|| format!("{verb}{lasts}")));
            if moves.is_empty() || all.iter().all(|known| known.moves != moves) {
                all.push(Trouble {
                    name: format!("the file's {} ({})", fault.verb.word(), fault.id),
                    moves,
                    leaders: Leaders::Move,
                    length: length.map_or(outage, Duration::from_micros).max(outage),
                    own: Some(fault.verb.clone()),
                });
            }
        }
        Ok(all)
    }

    /// Does it take an operator?
    pub fn is_request(&self) -> bool {
        matches!(self.own, Some(Verb::Operate { .. }))
    }

    /// Those that may befall anybody; the rarer ones only if the file has a fault with such a verb.
    fn usual(plan: &Plan, outage: Duration, own_verbs: &[&str]) -> Vec<Trouble> {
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
            (true, "any 1 answer to a producer lost", Stay, vec![lost("Produce")]),
            (true, "any 1 answer to a group's member lost", Stay, answers_to_members(plan)),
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
        let trouble = |(_, name, leaders, moves): (_, &str, _, _)| Trouble {
            name: name.to_owned(),
            moves,
            leaders,
            length: outage,
            own: None,
        };
        possible.map(trouble).collect()
    }
}

/// Is it something else than what the usual troubles do to any one machine?
fn is_unusual(verb: &Verb) -> bool {
    match verb.word() {
        "restart" | "heal" => false,
        "crash" | "shutdown" | "pause" | "fence" | "metadata_lag" => {
            verb.targets().into_iter().any(may_be_several)
        }
        _ => true,
    }
}

fn may_be_several(target: &Target) -> bool {
    use Target::*;
    match target {
        Broker(_) | Controller(_) | Client(_) | ActiveController => false,
        Coordinator(_) | TransactionCoordinator(_) => false,
        Leader(of) | PreferredLeader(of) | Replica(of, _) => of.partition == PartitionIndex::All,
        Random { count, .. } => *count > 1,
        _ => true,
    }
}

/// The next answer of this API does not arrive.
fn lost(api: &str) -> String {
    format!("drop = {{ message = \"{api} response\", nth = 1 }}")
}

/// Each kind of answer by which a member learns of its partitions, or that its offsets and transactions count.
fn answers_to_members(plan: &Plan) -> Vec<String> {
    let mut apis: Vec<&str> =
        plan.members.iter().flat_map(requests).filter(|api| *api != "Produce").collect();
    sort(&mut apis);
    apis.dedup();
    apis.into_iter().map(lost).collect()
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
