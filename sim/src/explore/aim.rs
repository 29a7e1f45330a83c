//! Chooses the target of a move: usually the previous target, or a leader, coordinator or the active
//! controller.

use broker::ids::{NodeId, TopicPartition};
use broker::time::Duration;

use crate::language::LANGUAGE;
use crate::plan::{HostId, Plan, PlannedMember};
use crate::run::RunState;
use crate::soak::{MESSAGES, SimRng};
use crate::world::InFlightMessage;

/// The context for choosing a move's targets at one point in the run.
pub(super) struct Aim<'a> {
    pub run_state: &'a RunState<'a>,
    pub passing: Vec<InFlightMessage>,
    /// The partition that this run focuses on.
    pub partition: Option<&'a TopicPartition>,
    /// The group that this run focuses on.
    pub group: Option<&'a str>,
    /// The hosts that moves have targeted so far, most recent last.
    pub targeted: &'a mut Vec<HostId>,
    pub rng: &'a mut SimRng,
}

impl Aim<'_> {
    /// Replaces each `<word>` placeholder in a fault template. Returns `None` if a placeholder has no
    /// candidate now.
    pub fn fill(&mut self, verb: &str) -> Option<String> {
        let parts = verb.split(['<', '>']).enumerate();
        parts.map(|(n, part)| if n % 2 == 0 { Some(part.to_owned()) } else { self.word(part) }).collect()
    }

    fn word(&mut self, word: &str) -> Option<String> {
        let plan = self.run_state.plan;
        match word {
            "topic" => Some(self.partition?.topic.to_string()),
            "partition" => self.partition.map(|one| format!("{}/{}", one.topic, one.partition)),
            "way" => Some(self.rng.pick(&["request", "response"]).to_owned()),
            "talk" => Some(self.rng.pick(&talk(plan)).to_owned()),
            "beats" => Some(format!("{}us", (beat(plan) * self.rng.number(&[1, 3])).as_micros())),
            "loss" => Some(
                if brokers(plan).iter().all(|one| may_forget(plan, *one)) { "wipe" } else { "power" }
                    .to_owned(),
            ),
            "passing" => self.message(),
            "own" => self.own_message(),
            _ => name(plan, self.victim(&self.hosts(word))?),
        }
    }

    /// Returns all hosts that a placeholder can stand for.
    fn hosts(&self, word: &str) -> Vec<HostId> {
        let RunState { plan, view, .. } = self.run_state;
        let hosts =
            |nodes: &[NodeId]| nodes.iter().filter_map(|node| view.host_of(*node)).collect::<Vec<_>>();
        let but =
            |all: Vec<HostId>, not: Vec<HostId>| all.into_iter().filter(|one| !not.contains(one)).collect();
        let state = self.partition.and_then(|partition| view.partition(partition));
        match word {
            "broker" => brokers(plan),
            "follower" => {
                state.map_or(Vec::new(), |one| but(hosts(&one.replicas), hosts(one.leader.as_slice())))
            }
            "controller" => plan.controllers(),
            "voter" => hosts(view.voters()),
            "observer" => but(plan.controllers(), hosts(view.voters())),
            "client" => applications(plan),
            "reader" => but(applications(plan), plan.producers.iter().map(|one| one.host).collect()),
            "member" => {
                let members = plan.members.iter().filter(|one| Some(one.group.as_str()) == self.group);
                members.map(|one| one.host).collect()
            }
            "machine" => [brokers(plan), plan.voters(), applications(plan)].concat(),
            _ => unreachable!("unknown placeholder <{word}> in a move"),
        }
    }

    fn victim(&mut self, among: &[HostId]) -> Option<HostId> {
        let is_one = |host: &HostId| among.contains(host);
        let likely: Vec<HostId> = match self.rng.between(1, 4) {
            1 | 2 => self.targeted.iter().copied().rfind(is_one).into_iter().collect(),
            3 => self.pillars().into_iter().filter(is_one).collect(),
            _ => Vec::new(),
        };
        let victim = any(&likely, self.rng).or_else(|| any(among, self.rng))?;
        self.targeted.push(victim);
        Some(victim)
    }

    /// Returns the hosts of the partition's leader, the active controller and the group coordinators.
    fn pillars(&self) -> Vec<HostId> {
        let RunState { plan, view, .. } = self.run_state;
        let leader = self.partition.and_then(|partition| view.partition(partition)?.leader);
        let coordinators = plan.members.iter().map(|member| view.coordinator(&member.group));
        let nodes = [leader, view.active_controller()].into_iter().chain(coordinators);
        nodes.filter_map(|node| view.host_of(node?)).collect()
    }

    /// Returns a filter for one of the messages currently in flight.
    fn message(&mut self) -> Option<String> {
        let InFlightMessage { from, to, api_key, is_response, .. } = any(&self.passing, self.rng)?;
        let (api, _) = LANGUAGE.apis.iter().find(|(_, key)| *key == api_key)?;
        let way = if is_response { "response" } else { "request" };
        let (from, to) = (name(self.run_state.plan, from)?, name(self.run_state.plan, to)?);
        Some(format!("message = \"{api} {way}\", from = \"{from}\", to = \"{to}\""))
    }

    /// Returns a filter for a request that a member of the group sends, or for its response.
    fn own_message(&mut self) -> Option<String> {
        let (plan, host) = (self.run_state.plan, self.victim(&self.hosts("member"))?);
        let api = self.rng.pick(&requests(plan.members.iter().find(|one| one.host == host)?));
        let (way, end) = if self.rng.one_in(2) { ("request", "from") } else { ("response", "to") };
        Some(format!("message = \"{api} {way}\", {end} = \"{}\"", name(plan, host)?))
    }
}

/// Returns a random element, or `None` if the slice is empty.
pub(super) fn any<T: Clone>(all: &[T], rng: &mut SimRng) -> Option<T> {
    (!all.is_empty()).then(|| all[rng.place(all.len())].clone())
}

/// Returns the time unit of moves, a "beat": a tenth of the broker session timeout.
pub(super) fn beat(plan: &Plan) -> Duration {
    plan.first_controller().session_timeout / 10
}

/// Returns the target expression for a host in a scenario file, if there is one.
pub(super) fn name(plan: &Plan, host: HostId) -> Option<String> {
    let numbered =
        |word: &str, all: Vec<HostId>| Some(format!("{word}({})", all.iter().position(|one| *one == host)?));
    let client = || applications(plan).contains(&host).then(|| format!("client({})", plan.host_name(host)));
    numbered("broker", plan.brokers()).or_else(|| numbered("controller", plan.controllers())).or_else(client)
}

/// Returns the brokers that are in service, excluding standby brokers.
pub(super) fn brokers(plan: &Plan) -> Vec<HostId> {
    plan.brokers().into_iter().filter(|host| !plan.standby.contains(host)).collect()
}

/// Returns the clients that the scenario declares, excluding verifying consumers.
pub(super) fn applications(plan: &Plan) -> Vec<HostId> {
    let is_verifier = |host: &HostId| plan.consumers.iter().any(|one| one.host == *host && one.is_verifier);
    plan.clients().into_iter().filter(|host| !is_verifier(host)).collect()
}

/// Returns whether the host's disk may be wiped. Controllers are excluded: a voter that forgets its vote
/// breaks the quorum's safety.
pub(super) fn may_forget(plan: &Plan, host: HostId) -> bool {
    !plan.controllers().contains(&host)
}

/// Returns the kinds of messages that this plan's clients cause.
fn talk(plan: &Plan) -> Vec<&'static str> {
    let has_transactions = plan.members.iter().any(|member| member.transactional_id().is_some());
    let is_sent = |message: &&str| match *message {
        name if name.contains("Txn") => has_transactions,
        name if name.contains("Group") || name.contains("Offset") => !plan.members.is_empty(),
        name => name.contains("Produce"),
    };
    MESSAGES.into_iter().filter(is_sent).collect()
}

/// Returns the APIs by which a group member gets its assignment and commits its progress.
pub(super) fn requests(member: &PlannedMember) -> Vec<&'static str> {
    let joins: &[&str] = match member.config.get("group.protocol").is_none_or(|name| name == "classic") {
        true => &["JoinGroup", "SyncGroup"],
        false => &["ConsumerGroupHeartbeat"],
    };
    let commits: &[&str] = match (member.transactional_id(), member.number()) {
        (Some(_), _) => &["Produce", "TxnOffsetCommit", "EndTxn"],
        (None, Some(_)) => &["Produce", "OffsetCommit"],
        (None, None) => &["OffsetCommit"],
    };
    [joins, commits].concat()
}
