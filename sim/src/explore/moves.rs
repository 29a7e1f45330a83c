//! The actions from which a random walk chooses its moves, grouped by theme.

use broker::wire::ApiKey;
use scenarios::faults::{self, admin};
use scenarios::model::Target::{Brokers, Controllers};
use scenarios::model::{DiskMode, Heal, Links, Operation, Target, Verb};

use super::aim::Aim;
use super::aim::Role::{Any, Broker, Client, Consumer, Controller, Follower, Member, Observer, Voter};
use crate::language::{request, response};
use crate::plan::Plan;
use crate::soak::SimRng;

/// Builds an action for the current state of the run, or returns `None` if the action has no target now.
pub(super) type Generator = fn(&mut Aim<'_>) -> Option<Verb>;

/// A kind of move: its weight, and its equally likely generators.
type Kind = (u32, &'static [Generator]);

/// The first moves of a walk: each takes a node away for long enough that others detect it.
pub(super) const OPENINGS: &[Generator] = &[CRASH, STARVE, |pick| pick.host(Any).map(faults::crash)];

const CRASH: Generator = |pick| pick.host(Broker).map(faults::crash);
const CRASH_OTHERS: Generator = |pick| Some(faults::crash(Brokers - pick.host(Broker)?));
const POWER_LOSS: Generator = |pick| pick.host(Broker).map(faults::power_loss);
const DISK_LOSS: Generator = |pick| pick.host(Broker).map(pick.worst_crash());
const SHUTDOWN: Generator = |pick| pick.host(Broker).map(faults::shutdown);
const FENCE: Generator = |pick| pick.host(Broker).map(faults::fence);
const STARVE: Generator = |pick| Some(faults::isolate_from(pick.host(Broker)?, Brokers, Links::Replication));
const DEPOSE: Generator = |pick| Some(faults::isolate_from(pick.host(Broker)?, Target::nodes(), Links::All));
const LAG: Generator = |pick| pick.host(Broker).map(faults::metadata_lag);
const SLOW: Generator = |pick| Some(faults::slow_links(Brokers, pick.delay()));
const MOVE_LEADER: Generator =
    |pick| Some(admin(Operation::MoveLeader { partition: pick.partition()?, to: pick.host(Follower)? }));
const HEAL: Generator = |_| Some(Verb::Heal { heal: Heal::All });
/// Moves that delay or drop a message that is currently in flight.
const CATCH: &[Generator] = &[
    |pick| pick.in_flight_message().map(faults::hold),
    |pick| pick.in_flight_message().map(faults::hold),
    |pick| pick.in_flight_message().map(faults::drop_next),
];
/// Moves that delay AlterPartition, by which the controller learns of ISR changes.
const NEWS: &[Generator] = &[
    |_| Some(faults::hold(request(ApiKey::AlterPartition))),
    |_| Some(faults::hold(response(ApiKey::AlterPartition))),
];

/// Moves that lose replicas while ISR changes are delayed.
const COPIES: &[Kind] = &[
    (3, &[DISK_LOSS]),
    (3, &[STARVE, STARVE, |pick| Some(faults::hold(pick.fetch_among(Brokers)))]),
    (3, NEWS),
    (2, &[CRASH, CRASH_OTHERS, POWER_LOSS]),
    (1, &[FENCE, |pick| Some(faults::hold(pick.message_of(ApiKey::BrokerRegistration)))]),
    (1, CATCH),
    (1, &[HEAL]),
];

/// The faults from which the search picks to change leaders while some nodes have stale metadata.
const LEADERS: &[Kind] = &[
    (4, &[MOVE_LEADER]),
    (3, &[LAG]),
    (3, &[STARVE, STARVE, SLOW]),
    (2, &[CRASH, CRASH_OTHERS, SHUTDOWN]),
    (2, &[FENCE, |pick| pick.host(Broker).map(faults::pause), DEPOSE]),
    (1, CATCH),
    (1, &[HEAL]),
];

/// Moves that change topics while brokers are down or have stale metadata.
const TOPICS: &[Kind] = &[
    (2, &[|pick| Some(admin(Operation::RecreateTopic { topic: pick.partition()?.topic }))]),
    (1, &[|pick| Some(admin(Operation::DeleteRecords { partition: pick.partition()?, before: -1 }))]),
    (1, &[MOVE_LEADER]),
    (3, &[CRASH, SHUTDOWN]),
    (2, &[LAG, STARVE]),
];

/// Moves that restart clients and make them rediscover leaders and coordinators.
const CLIENTS: &[Kind] = &[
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
    (2, &[DEPOSE, DEPOSE, LAG]),
    (3, &[STARVE, SLOW]),
];

/// Moves that delay or drop a group member's own requests and responses.
const OWN: &[Generator] = &[
    |pick| pick.member_message().map(faults::hold),
    |pick| pick.member_message().map(faults::hold),
    |pick| pick.member_message().map(faults::drop_next),
];

/// Moves that make members join and leave a group while messages of other members are delayed.
const REBALANCES: &[Kind] = &[
    (
        5,
        &[
            |pick| pick.host(Member).map(faults::shutdown),
            |pick| pick.host(Member).map(faults::shutdown),
            |pick| pick.host(Member).map(faults::crash),
        ],
    ),
    (4, OWN),
    (1, &[|pick| pick.host(Member).map(faults::pause)]),
    (1, &[CRASH, LAG]),
];

/// Moves that stall a member in the middle of its work, so that others take over its partitions.
const ZOMBIES: &[Kind] = &[
    (4, &[|pick| pick.host(Member).map(faults::pause), |pick| pick.host(Member).map(faults::crash)]),
    (3, OWN),
    (2, &[|_| Some(faults::hold(request(ApiKey::WriteTxnMarkers)))]),
    (1, &[CRASH, DEPOSE, SLOW]),
];

/// Moves that make brokers recover their logs from what was durable.
const RESTARTS: &[Kind] = &[
    (3, &[POWER_LOSS]),
    (4, &[CRASH, SHUTDOWN]),
    (2, &[STARVE]),
    (1, &[MOVE_LEADER]),
    (1, &[|pick| Some(faults::disk_failure(pick.host(Broker)?, DiskMode::Stall, None))]),
    (1, &[|pick| pick.host(Client).map(faults::pause), |pick| pick.host(Client).map(faults::crash)]),
];

const BEHEAD: &[Generator] = &[
    |pick| pick.host(Controller).map(faults::power_loss),
    |pick| pick.host(Controller).map(faults::pause),
    |pick| pick.host(Controller).map(faults::isolate),
    |pick| Some(faults::isolate_from(pick.host(Controller)?, Controllers, Links::All)),
];
/// Moves that delay commits in the metadata quorum.
const STALL: &[Generator] = &[
    |pick| Some(faults::hold(pick.fetch_among(Controllers))),
    |pick| Some(faults::slow_links(Controllers, pick.delay())),
];

/// Moves that cause a controller failover while broker requests are pending.
const CONTROLLERS: &[Kind] = &[
    (3, BEHEAD),
    (1, STALL),
    (1, &[|_| Some(faults::crash(Controllers))]),
    (2, NEWS),
    (3, &[STARVE, CRASH]),
    (1, CATCH),
    (1, &[HEAL]),
];

/// Moves that change the voter set while the quorum is disrupted.
const VOTERS: &[Kind] = &[
    (
        4,
        &[
            |pick| Some(admin(Operation::RemoveVoter { target: pick.host(Voter)? })),
            |pick| Some(admin(Operation::AddVoter { target: pick.host(Observer)? })),
        ],
    ),
    (2, BEHEAD),
    (3, STALL),
    (2, &[|_| Some(faults::reset(Brokers)), |_| Some(faults::reset(Controllers))]),
    (1, CATCH),
];

/// The moves available to one run. They share a theme, because unrelated moves rarely combine into a failure.
/// Some kinds are left out, because one kind can undo what another needs (swarm testing, Groce et al. 2012).
#[derive(Debug, Clone)]
pub(super) struct MoveSet(Vec<&'static [Generator]>);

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
            kinds
                .flat_map(|(_, (weight, generators))| std::iter::repeat_n(*generators, *weight as usize))
                .collect(),
        )
    }

    /// Samples one generator from the set.
    pub fn draw(&self, rng: &mut SimRng) -> Generator {
        let generators = rng.pick(&self.0);
        rng.pick(generators)
    }
}
