//! Chooses the target of a step: usually the previous target, or a leader, coordinator or the active
//! controller.

use broker::ids::{NodeId, TopicPartition};
use broker::time::Duration;
use broker::wire::ApiKey;
use engine::world::InFlightMessage;
use plan::{HostId, Plan, PlannedMember};
use run::RunState;
use scenarios::faults::{self, HostFault};
use scenarios::model::{Failover, Message, MessageFilter, Micros, PartitionRef, Target};
use simulator::language::{request, response};

use crate::random_scenarios::{SimRng, messages};

/// The context for choosing a step's targets at one point in the run.
pub(super) struct TargetPicker<'a> {
    pub run_state: &'a RunState<'a>,
    pub in_flight: Vec<InFlightMessage>,
    /// The partition that this run focuses on.
    pub partition: Option<&'a TopicPartition>,
    /// The group that this run focuses on.
    pub group: Option<&'a str>,
    /// The hosts that steps have targeted so far, most recent last.
    pub targeted: &'a mut Vec<HostId>,
    pub rng: &'a mut SimRng,
}

/// A class of hosts from which a target is chosen.
#[derive(Debug, Clone, Copy)]
pub(super) enum Role {
    Broker,
    /// A follower of the partition that the run focuses on.
    Follower,
    /// A KRaft controller or a ZooKeeper server.
    Controller,
    Voter,
    /// A controller that is not a voter.
    Observer,
    Client,
    /// A client that reads records.
    Consumer,
    /// A member of the group that the run focuses on.
    Member,
    /// A broker, an initial voter or a client.
    Any,
}

impl TargetPicker<'_> {
    /// Chooses a flow from the first cluster, and returns the names of its source and target.
    pub fn flow(&mut self) -> Option<[String; 2]> {
        let sites = self.run_state.plan.sites.as_ref()?;
        let targets: Vec<_> =
            sites.mirrors.iter().filter(|mirror| mirror.from == 0).map(|mirror| mirror.to).collect();
        if targets.is_empty() {
            return None;
        }
        Some([0, self.rng.pick(&targets)].map(|cluster| sites.all[cluster].name.clone()))
    }

    /// Chooses a failover that can be simulated.
    pub fn failover(&mut self) -> Option<Failover> {
        let plan = self.run_state.plan;
        let [_, to] = self.flow()?;
        let target = plan.clusters().nth(plan.sites.as_ref()?.index_of(&to))?;
        let failover = Failover::to(&to);
        if !plan.can_fail_over_to(target) {
            return None;
        }
        Some(failover)
    }

    /// Chooses a node of MirrorMaker.
    pub fn mirror_node(&mut self) -> Option<Target> {
        let plan = self.run_state.plan;
        let nodes: Vec<_> = plan.sites.as_ref()?.mirrors.iter().flat_map(|mirror| &mirror.nodes).collect();
        if nodes.is_empty() {
            return None;
        }
        host_target(plan, *self.rng.pick(&nodes))
    }

    /// Samples a host with this role. Returns `None` if there is none now.
    pub fn host(&mut self, role: Role) -> Option<Target> {
        host_target(self.run_state.plan, self.choose_host(&self.hosts(role))?)
    }

    /// Returns the partition that the run focuses on.
    pub fn partition(&self) -> Option<PartitionRef> {
        self.partition.map(|partition| PartitionRef::new(&partition.topic, partition.partition as u32))
    }

    /// Samples a network delay that is shorter than the broker session timeout.
    pub fn delay(&mut self) -> Micros {
        micros(tick(self.run_state.plan) * self.rng.pick(&[1, 3]))
    }

    /// Returns the generator of a disk loss, or of a power loss if some broker is also a controller.
    pub fn worst_crash(&self) -> HostFault {
        let plan = self.run_state.plan;
        let may_wipe = brokers(plan).iter().all(|broker| may_lose_disk(plan, *broker));
        if may_wipe { faults::disk_loss } else { faults::power_loss }
    }

    /// Samples either the requests or the responses of an API.
    pub fn message_of(&mut self, api: ApiKey) -> Message {
        if self.rng.one_in(2) { request(api) } else { response(api) }
    }

    /// Samples a filter for either the Fetch requests or the Fetch responses between these nodes.
    pub fn fetch_among(&mut self, nodes: Target) -> MessageFilter {
        MessageFilter { from: Some(nodes.clone()), to: Some(nodes), ..self.message_of(ApiKey::Fetch).into() }
    }

    /// Samples a kind of message that the plan's clients cause.
    pub fn client_message(&mut self) -> Message {
        self.rng.pick(&client_messages(self.run_state.plan))
    }

    fn hosts(&self, role: Role) -> Vec<HostId> {
        let RunState { plan, view, .. } = self.run_state;
        let hosts =
            |nodes: &[NodeId]| nodes.iter().filter_map(|node| view.host_of(*node)).collect::<Vec<_>>();
        let except =
            |all: Vec<HostId>, not: Vec<HostId>| all.into_iter().filter(|host| !not.contains(host)).collect();
        let state = self.partition.and_then(|partition| view.partition(partition));
        match role {
            Role::Broker => brokers(plan),
            Role::Follower => state.map_or(Vec::new(), |partition| {
                except(hosts(&partition.replicas), hosts(partition.leader.as_slice()))
            }),
            Role::Controller => [plan.quorum_hosts(), plan.migration_controllers()].concat(),
            Role::Voter => hosts(view.voters()),
            Role::Observer => except(plan.controllers(), hosts(view.voters())),
            Role::Client => applications(plan),
            Role::Consumer => {
                except(applications(plan), plan.producers.iter().map(|producer| producer.host).collect())
            }
            Role::Member => {
                let is_member =
                    |host: &HostId| plan.group_of(*host).is_some_and(|id| Some(id.as_str()) == self.group);
                plan.clients().into_iter().filter(is_member).collect()
            }
            Role::Any => {
                [brokers(plan), plan.quorum_members(), plan.migration_controllers(), applications(plan)]
                    .concat()
            }
        }
    }

    fn choose_host(&mut self, among: &[HostId]) -> Option<HostId> {
        let is_candidate = |host: &HostId| among.contains(host);
        let likely: Vec<HostId> = match self.rng.between(1, 4) {
            1 | 2 => self.targeted.iter().copied().rfind(is_candidate).into_iter().collect(),
            3 => self.leaders_and_coordinators().into_iter().filter(is_candidate).collect(),
            _ => Vec::new(),
        };
        let host = any(&likely, self.rng).or_else(|| any(among, self.rng))?;
        self.targeted.push(host);
        Some(host)
    }

    /// Returns the hosts of the partition's leader, the active controller and the group and share coordinators.
    fn leaders_and_coordinators(&self) -> Vec<HostId> {
        let RunState { plan, view, .. } = self.run_state;
        let leader = self.partition.and_then(|partition| view.partition(partition)?.leader);
        let coordinators = plan.members.iter().map(|member| view.coordinator(&member.group));
        let of_share_group = |id: &String| {
            [view.coordinator(id), self.partition.and_then(|partition| view.share_coordinator(id, partition))]
        };
        let coordinators = coordinators.chain(plan.share_groups.keys().flat_map(of_share_group));
        let nodes = [leader, view.active_controller()].into_iter().chain(coordinators);
        nodes.filter_map(|node| view.host_of(node?)).collect()
    }

    /// Returns a filter for one of the messages currently in flight.
    pub fn in_flight_message(&mut self) -> Option<MessageFilter> {
        let InFlightMessage { from, to, api_key, is_response, .. } = any(&self.in_flight, self.rng)?;
        let message = Message { is_response, ..request(ApiKey::from_code(api_key)?) };
        let from = host_target(self.run_state.plan, from)?;
        let to = host_target(self.run_state.plan, to)?;
        Some(MessageFilter { message, from: Some(from), to: Some(to), nth: None })
    }

    /// Returns a filter for a request that a member of the group sends, or for its response.
    pub fn member_message(&mut self) -> Option<MessageFilter> {
        let plan = self.run_state.plan;
        let host = self.choose_host(&self.hosts(Role::Member))?;
        let member = plan.members.iter().find(|member| member.host == host);
        let api = self.rng.pick(&member.map_or(SHARE_REQUESTS.to_vec(), requests));
        let message = self.message_of(api);
        let member = Some(host_target(plan, host)?);
        let (from, to) = if message.is_response { (None, member) } else { (member, None) };
        Some(MessageFilter { message, from, to, nth: None })
    }
}

/// Returns a random element, or `None` if the slice is empty.
pub(super) fn any<T: Clone>(all: &[T], rng: &mut SimRng) -> Option<T> {
    if all.is_empty() {
        return None;
    }
    Some(rng.pick(all))
}

/// Returns the time unit of steps, a "tick": a tenth of the broker session timeout.
pub(super) fn tick(plan: &Plan) -> Duration {
    plan.broker_session_timeout() / 10
}

/// Converts a duration to the scenario language's type.
pub(super) fn micros(duration: Duration) -> Micros {
    Micros(duration.as_micros() as u64)
}

/// Returns the target that names a host; `None` for a client that the scenario does not declare.
pub(super) fn host_target(plan: &Plan, host: HostId) -> Option<Target> {
    let client = || {
        if applications(plan).contains(&host) {
            Some(Target::Client(plan.host_name(host).to_owned()))
        } else {
            None
        }
    };
    let index = |all: Vec<HostId>| Some(all.iter().position(|candidate| *candidate == host)? as u32);
    let controller = || index(plan.controllers()).map(Target::Controller);
    let zookeeper = || index(plan.zookeepers()).map(Target::Zookeeper);
    plan.broker_id(host).map(Target::Broker).or_else(controller).or_else(zookeeper).or_else(client)
}

/// Returns the brokers that are in service, excluding standby brokers.
pub(super) fn brokers(plan: &Plan) -> Vec<HostId> {
    plan.brokers().into_iter().filter(|host| !plan.standby.contains(host)).collect()
}

/// Returns the clients that the scenario declares, excluding verifying consumers.
pub(super) fn applications(plan: &Plan) -> Vec<HostId> {
    let is_verifier =
        |host: &HostId| plan.consumers.iter().any(|consumer| consumer.host == *host && consumer.is_verifier);
    plan.clients().into_iter().filter(|host| !is_verifier(host)).collect()
}

/// Returns whether the host's disk may be wiped. Controllers and ZooKeeper servers are excluded: one that
/// forgets its vote breaks the quorum's safety.
pub(super) fn may_lose_disk(plan: &Plan, host: HostId) -> bool {
    !plan.quorum_hosts().contains(&host) && !plan.migration_controllers().contains(&host)
}

/// Returns the kinds of messages that this plan's clients cause.
fn client_messages(plan: &Plan) -> Vec<Message> {
    let has_transactions = plan.has_transactions();
    let is_sent = |message: &Message| match &message.api {
        name if name.contains("Txn") => has_transactions,
        name if name.contains("Group") || name.contains("Offset") => !plan.members.is_empty(),
        name => name.contains("Produce"),
    };
    let mut sent: Vec<Message> = messages().into_iter().filter(is_sent).collect();
    if !plan.share_groups.is_empty() {
        for api in
            SHARE_REQUESTS.into_iter().chain([ApiKey::ReadShareGroupState, ApiKey::WriteShareGroupState])
        {
            sent.extend([request(api), Message { is_response: true, ..request(api) }]);
        }
    }
    sent
}

/// The APIs by which a member of a share group gets its assignment and its records, and acknowledges them.
pub(super) const SHARE_REQUESTS: [ApiKey; 3] =
    [ApiKey::ShareGroupHeartbeat, ApiKey::ShareFetch, ApiKey::ShareAcknowledge];

/// Returns the APIs by which a group member gets its assignment and commits its progress.
pub(super) fn requests(member: &PlannedMember) -> Vec<ApiKey> {
    let joins: &[ApiKey] = if member.config.get("group.protocol").is_none_or(|name| name == "classic") {
        &[ApiKey::JoinGroup, ApiKey::SyncGroup]
    } else {
        &[ApiKey::ConsumerGroupHeartbeat]
    };
    let commits: &[ApiKey] = match (member.transactional_id(), member.number()) {
        (Some(_), _) => &[ApiKey::Produce, ApiKey::TxnOffsetCommit, ApiKey::EndTxn],
        (None, Some(_)) => &[ApiKey::Produce, ApiKey::OffsetCommit],
        (None, None) => &[ApiKey::OffsetCommit],
    };
    [joins, commits].concat()
}
