//! The actions from which a random walk chooses its steps, grouped by theme.

use broker::wire::ApiKey;
use plan::Plan;
use scenarios::faults::{self, admin};
use scenarios::model::Target::{self, Brokers, Controllers};
use scenarios::model::{DiskMode, FaultAction, Heal, Links, Operation, SiteAction, StoreCall};
use simulator::language::{request, response};

use super::targets::Role::{Any, Broker, Client, Consumer, Controller, Follower, Member, Observer, Voter};
use super::targets::TargetPicker;
use crate::random_scenarios::SimRng;

/// Builds an action for the current state of the run, or returns `None` if the action has no target now.
pub(super) type Generator = fn(&mut TargetPicker<'_>) -> Option<FaultAction>;

/// A kind of action: its weight, and its equally likely generators.
type ActionKind = (u32, &'static [Generator]);

/// The first steps of a walk: each takes a node away for long enough that others detect it.
pub(super) const FIRST_ACTIONS: &[Generator] =
    &[CRASH, BLOCK_REPLICATION, |pick| pick.host(Any).map(faults::crash)];

const CRASH: Generator = |pick| pick.host(Broker).map(faults::crash);
const CRASH_OTHERS: Generator = |pick| Some(faults::crash(Brokers - pick.host(Broker)?));
const POWER_LOSS: Generator = |pick| pick.host(Broker).map(faults::power_loss);
const DISK_LOSS: Generator = |pick| pick.host(Broker).map(pick.worst_crash());
const SHUTDOWN: Generator = |pick| pick.host(Broker).map(faults::shutdown);
const FENCE: Generator = |pick| pick.host(Broker).map(faults::fence);
const BLOCK_REPLICATION: Generator =
    |pick| Some(faults::isolate_from(pick.host(Broker)?, Brokers, Links::Replication));
const ISOLATE_FROM_NODES: Generator =
    |pick| Some(faults::isolate_from(pick.host(Broker)?, Target::nodes(), Links::All));
const METADATA_LAG: Generator = |pick| pick.host(Broker).map(faults::metadata_lag);
const DELAY_REPLICATION: Generator = |pick| Some(faults::slow_links(Brokers, pick.delay()));
const MOVE_LEADER: Generator =
    |pick| Some(admin(Operation::MoveLeader { partition: pick.partition()?, to: pick.host(Follower)? }));
const HEAL: Generator = |_| Some(FaultAction::Heal { heal: Heal::All });
/// Actions that delay or drop a message that is currently in flight.
const INTERCEPT_IN_FLIGHT: &[Generator] = &[
    |pick| pick.in_flight_message().map(faults::hold),
    |pick| pick.in_flight_message().map(faults::hold),
    |pick| pick.in_flight_message().map(faults::drop_next),
];
/// Actions that delay AlterPartition, by which the controller learns of ISR changes.
const HOLD_ALTER_PARTITION: &[Generator] = &[
    |_| Some(faults::hold(request(ApiKey::AlterPartition))),
    |_| Some(faults::hold(response(ApiKey::AlterPartition))),
];

/// Actions that lose replicas while ISR changes are delayed.
const REPLICA_LOSS: &[ActionKind] = &[
    (3, &[DISK_LOSS]),
    (3, &[BLOCK_REPLICATION, BLOCK_REPLICATION, |pick| Some(faults::hold(pick.fetch_among(Brokers)))]),
    (3, HOLD_ALTER_PARTITION),
    (2, &[CRASH, CRASH_OTHERS, POWER_LOSS]),
    (1, &[FENCE, |pick| Some(faults::hold(pick.message_of(ApiKey::BrokerRegistration)))]),
    (1, INTERCEPT_IN_FLIGHT),
    (1, &[HEAL]),
];

/// Actions that change leaders while some nodes have stale metadata.
const LEADER_CHANGES: &[ActionKind] = &[
    (4, &[MOVE_LEADER]),
    (3, &[METADATA_LAG]),
    (3, &[BLOCK_REPLICATION, BLOCK_REPLICATION, DELAY_REPLICATION]),
    (2, &[CRASH, CRASH_OTHERS, SHUTDOWN]),
    (2, &[FENCE, |pick| pick.host(Broker).map(faults::pause), ISOLATE_FROM_NODES]),
    (1, INTERCEPT_IN_FLIGHT),
    (1, &[HEAL]),
];

/// Actions that change topics while brokers are down or have stale metadata.
const TOPICS: &[ActionKind] = &[
    (2, &[|pick| Some(admin(Operation::RecreateTopic { topic: pick.partition()?.topic }))]),
    (1, &[|pick| Some(admin(Operation::DeleteRecords { partition: pick.partition()?, before: -1 }))]),
    (1, &[MOVE_LEADER]),
    (3, &[CRASH, SHUTDOWN]),
    (2, &[METADATA_LAG, BLOCK_REPLICATION]),
];

/// Actions that restart clients and make them rediscover leaders and coordinators.
const CLIENTS: &[ActionKind] = &[
    (
        4,
        &[
            |pick| pick.host(Client).map(faults::crash),
            |pick| pick.host(Consumer).map(faults::crash),
            |pick| pick.host(Consumer).map(faults::shutdown),
        ],
    ),
    (2, &[|pick| pick.host(Client).map(faults::pause), |pick| pick.host(Client).map(faults::isolate)]),
    (
        2,
        &[
            |pick| Some(faults::hold(pick.client_message())),
            |pick| Some(faults::drop_next(pick.client_message())),
        ],
    ),
    (3, &[MOVE_LEADER, CRASH]),
    (2, &[ISOLATE_FROM_NODES, ISOLATE_FROM_NODES, METADATA_LAG]),
    (3, &[BLOCK_REPLICATION, DELAY_REPLICATION]),
];

/// Actions that delay or drop a group member's own requests and responses.
const INTERCEPT_MEMBER: &[Generator] = &[
    |pick| pick.member_message().map(faults::hold),
    |pick| pick.member_message().map(faults::hold),
    |pick| pick.member_message().map(faults::drop_next),
];

/// Actions that make members join and leave a group while messages of other members are delayed.
const REBALANCES: &[ActionKind] = &[
    (
        5,
        &[
            |pick| pick.host(Member).map(faults::shutdown),
            |pick| pick.host(Member).map(faults::shutdown),
            |pick| pick.host(Member).map(faults::crash),
        ],
    ),
    (4, INTERCEPT_MEMBER),
    (1, &[|pick| pick.host(Member).map(faults::pause)]),
    (1, &[CRASH, METADATA_LAG]),
];

/// Actions that stall a member in the middle of its work, so that others take over its partitions.
const ZOMBIES: &[ActionKind] = &[
    (4, &[|pick| pick.host(Member).map(faults::pause), |pick| pick.host(Member).map(faults::crash)]),
    (3, INTERCEPT_MEMBER),
    (2, &[|_| Some(faults::hold(request(ApiKey::WriteTxnMarkers)))]),
    (1, &[CRASH, ISOLATE_FROM_NODES, DELAY_REPLICATION]),
];

/// Actions that interrupt MirrorMaker, and move the clients between its clusters.
const MIRRORS: &[ActionKind] = &[
    (4, &[|pick| pick.mirror_node().map(faults::crash), |pick| pick.mirror_node().map(faults::pause)]),
    (2, &[|pick| Some(FaultAction::Site(SiteAction::Partition(pick.flow()?)))]),
    (2, &[|pick| Some(FaultAction::Site(SiteAction::Failover(pick.failover()?)))]),
    (1, &[|pick| pick.flow().map(|[from, _]| FaultAction::Site(SiteAction::Lose(from)))]),
    (2, &[CRASH, MOVE_LEADER]),
];

/// Actions that make brokers recover their logs from what was durable.
const RESTARTS: &[ActionKind] = &[
    (3, &[POWER_LOSS]),
    (4, &[CRASH, SHUTDOWN]),
    (2, &[BLOCK_REPLICATION]),
    (1, &[MOVE_LEADER]),
    (1, &[|pick| Some(faults::disk_failure(pick.host(Broker)?, DiskMode::Stall, None))]),
    (1, &[|pick| pick.host(Client).map(faults::pause), |pick| pick.host(Client).map(faults::crash)]),
];

/// Actions that change leaders and replace replicas while the object store fails or is slow.
const TIERING: &[ActionKind] = &[
    (
        3,
        &[
            |_| Some(faults::store_outage(Brokers)),
            |pick| pick.host(Broker).map(faults::store_outage),
            |pick| Some(faults::store_fault(Brokers, &StoreCall::ALL, Some(pick.delay()))),
        ],
    ),
    (3, &[MOVE_LEADER, CRASH, SHUTDOWN]),
    (2, &[DISK_LOSS, POWER_LOSS]),
    (2, &[BLOCK_REPLICATION, METADATA_LAG, |pick| pick.host(Broker).map(faults::pause)]),
    (1, &[HEAL]),
];

const FAIL_CONTROLLER: &[Generator] = &[
    |pick| pick.host(Controller).map(faults::power_loss),
    |pick| pick.host(Controller).map(faults::pause),
    |pick| pick.host(Controller).map(faults::isolate),
    |pick| Some(faults::isolate_from(pick.host(Controller)?, Controllers, Links::All)),
];
/// Actions that delay commits in the metadata quorum.
const DELAY_QUORUM: &[Generator] = &[
    |pick| Some(faults::hold(pick.fetch_among(Controllers))),
    |pick| Some(faults::slow_links(Controllers, pick.delay())),
];

/// Actions that cause a controller failover while broker requests are pending.
const CONTROLLERS: &[ActionKind] = &[
    (3, FAIL_CONTROLLER),
    (1, DELAY_QUORUM),
    (1, &[|_| Some(faults::crash(Controllers))]),
    (2, HOLD_ALTER_PARTITION),
    (3, &[BLOCK_REPLICATION, CRASH]),
    (1, INTERCEPT_IN_FLIGHT),
    (1, &[HEAL]),
];

/// Actions that change the voter set while the quorum is disrupted.
const VOTERS: &[ActionKind] = &[
    (
        4,
        &[
            |pick| Some(admin(Operation::RemoveVoter { target: pick.host(Voter)? })),
            |pick| Some(admin(Operation::AddVoter { target: pick.host(Observer)? })),
        ],
    ),
    (2, FAIL_CONTROLLER),
    (3, DELAY_QUORUM),
    (2, &[|_| Some(faults::reset(Brokers)), |_| Some(faults::reset(Controllers))]),
    (1, INTERCEPT_IN_FLIGHT),
];

/// Actions that end sessions and move the controller in ZooKeeper mode, while broker requests are pending.
const SESSIONS: &[ActionKind] = &[
    (
        3,
        &[
            |_| Some(faults::expire_session(Target::ActiveController)),
            |pick| pick.host(Broker).map(faults::expire_session),
        ],
    ),
    (3, &[FENCE, |_| Some(faults::fence(Target::ActiveController))]),
    (
        2,
        &[
            |_| Some(faults::crash(Target::ActiveController)),
            |_| Some(faults::pause(Target::ActiveController)),
        ],
    ),
    (2, FAIL_CONTROLLER),
    (2, HOLD_ALTER_PARTITION),
    (2, &[BLOCK_REPLICATION, CRASH, METADATA_LAG]),
    (1, INTERCEPT_IN_FLIGHT),
    (1, &[HEAL]),
];

/// The actions available to one run. They share a theme, as unrelated ones rarely combine into a failure.
/// Some kinds are left out, because one kind can undo what another needs (swarm testing, Groce et al. 2012).
#[derive(Debug, Clone)]
pub(super) struct ActionSet(Vec<&'static [Generator]>);

impl ActionSet {
    /// Samples a set of actions that suits this cluster.
    pub fn for_plan(plan: &Plan, rng: &mut SimRng) -> ActionSet {
        let mut themes = vec![
            REPLICA_LOSS,
            REPLICA_LOSS,
            LEADER_CHANGES,
            LEADER_CHANGES,
            CLIENTS,
            CLIENTS,
            TOPICS,
            RESTARTS,
        ];
        if plan.migrates() {
            // The quorum of a migration is static.
            themes.extend([CONTROLLERS].repeat(6));
        } else if plan.controllers().len() > 1 {
            themes.extend([CONTROLLERS, VOTERS].repeat(4));
        }
        if plan.is_zookeeper_mode() {
            themes.extend([SESSIONS].repeat(6));
        }
        if plan.has_other_clusters() {
            themes.extend([MIRRORS].repeat(16));
        }
        if plan.has_tiered_storage() {
            themes.extend([TIERING].repeat(8));
        }
        if plan.has_group_members() {
            themes.extend([CLIENTS, REBALANCES].repeat(4));
        }
        if plan.members.iter().any(|member| member.number().is_some()) {
            themes.extend([ZOMBIES].repeat(8));
        }
        if plan.topics.iter().any(|topic| topic.config.iter().any(|(name, _)| name.starts_with("segment."))) {
            themes.extend([RESTARTS].repeat(themes.len() / 2));
        }
        // The first kind defines the theme, so it is always kept.
        let kinds = rng.pick(&themes).iter().enumerate().filter(|(n, _)| *n == 0 || !rng.one_in(4));
        ActionSet(
            kinds
                .flat_map(|(_, (weight, generators))| std::iter::repeat_n(*generators, *weight as usize))
                .collect(),
        )
    }

    /// Samples one generator from the set.
    pub fn sample(&self, rng: &mut SimRng) -> Generator {
        let generators = rng.pick(&self.0);
        rng.pick(generators)
    }
}
