//! Fault types and their parameters. `CONTRIBUTING.md` says how to add one.

use serde::{Deserialize, Serialize};

use super::hardware::{CLOCK_FAULT, DISK_FAULT};
use super::message::{DROP, ERROR_FAULT, ErrorFault, HOLD};
use super::migration::{MIGRATE, MIGRATION_PHASES, Migrate, ZNODE, ZnodeEdit};
use super::mirror::{FAILOVER, SiteAction};
use super::operation::{ELECT, MOVE_LEADER, REASSIGN};
use super::tiered::{STORE_FAULT, StoreFault};
use super::upgrade::{FINALIZE, FINALIZED_FEATURES, UPGRADE};
use super::{ClockFault, DiskFault, Distribution, FaultType, MessageFilter, Micros, Operation, Ppm, Target};
use crate::spec::{ADMIN, ALTER, KeySpec, Kind, TableSpec, action, not_yet, optional, required};
use crate::table::table;

/// The action of a fault: its type and parameters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FaultAction {
    /// `crash = "TARGET"` or `crash = { target, mode, as }`: the process dies.
    Crash { target: Target, mode: CrashMode, bind: Option<String> },
    /// `restart = "TARGET"`: starts nodes that are down.
    Restart { target: Target },
    /// `shutdown = "TARGET"` or `{ target, as }`: a controlled shutdown. With `for`, the nodes restart
    /// afterwards.
    Shutdown { target: Target, bind: Option<String> },
    /// `rolling_restart = { target, mode, gap, down }`: restarts the nodes one by one, each once the previous
    /// one is back in service and `gap` has passed.
    /// With `replace_with`, the members of that `[[group]]` table start in their place.
    RollingRestart {
        target: Target,
        mode: RollingMode,
        gap: Micros,
        down: Micros,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        replace_with: Option<String>,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        surge: bool,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        await_ready: bool,
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        await_min_isr: bool,
        /// `upgrade = { to, target, gap, down }`: the Kafka release with which each node starts again.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        release: Option<String>,
    },
    /// `pause = "TARGET"` or `pause = { target, as }`: the process is suspended and keeps its memory (a GC
    /// pause).
    Pause { target: Target, bind: Option<String> },
    /// `partition = { ... }`: partitions the network.
    Partition { shape: PartitionShape, one_way: Option<Direction>, links: Links, bind: Option<String> },
    /// `link = { ... }`: makes links slow or lossy. `delay` is added to every message, `loss` is the
    /// probability that a message is lost, and `bandwidth` is in bits per second for each direction of each
    /// link. At least one is given.
    Link { scope: LinkScope, delay: Option<Distribution>, loss: Ppm, bandwidth: Option<u64> },
    /// `reset = "TARGET"` or `{ between = [A, B] }`: resets their connections, and both ends are notified.
    Reset { scope: LinkScope },
    /// `half_open = ...`, with the syntax of `reset`: the target (or the first side) drops its connections
    /// silently. The other end notices only when it sends something.
    HalfOpen { scope: LinkScope },
    /// `hold = { message, from, to, nth, as }`: holds matching messages, and those behind them on the same
    /// connection, until the fault ends, then delivers them in order. A hold that never held a message counts
    /// as unfired.
    Hold { what: MessageFilter, bind: Option<String> },
    /// `drop = { message, from, to, nth, as }`: the connection is reset instead of delivering a message of a
    /// kind.
    Drop { what: MessageFilter, bind: Option<String> },
    /// `error = { request, code, from, to, client_id, nth, applied }`: clients get an error response.
    Error(ErrorFault),
    /// `metadata_lag = "TARGET"` or `{ target, as }`: holds the controllers' responses to these brokers'
    /// metadata fetches. Heartbeats continue.
    MetadataLag { target: Target, bind: Option<String> },
    /// `fence = "TARGET"` or `{ target, as }`: blocks only the heartbeats of these brokers.
    Fence { target: Target, bind: Option<String> },
    /// `expire_session = "TARGET"`: ZooKeeper ends the sessions of these brokers at once.
    ExpireSession { target: Target },
    /// `backup_zookeeper = "TARGET"`: copies the data directories of these ZooKeeper servers.
    BackupZookeeper { target: Target },
    /// `restore_zookeeper = "TARGET"`: restarts these ZooKeeper servers from their last copies.
    RestoreZookeeper { target: Target },
    /// `migrate = "PHASE"` or `{ to, gap, keep_migration_znode }`: migrates to KRaft, or rolls back.
    Migrate(Migrate),
    /// `znode = { controller_epoch, delete }`: edits znodes.
    Znode(ZnodeEdit),
    /// `lose_site`, `partition_sites`, `failover`: an action that concerns several clusters.
    Site(SiteAction),
    /// `disk = { target, mode, delay, bytes, as }`: a disk failure.
    Disk(DiskFault),
    /// `clock = { target, jump, drift, freeze, as }`: a clock fault.
    Clock(ClockFault),
    /// `heal = "all"`, `heal = "id"` or a list of ids: undoes faults that are still in effect.
    Heal { heal: Heal },
    /// `elect`, `move_leader`, `reassign`, `alter`, `admin`: an admin operation, which is retried until it
    /// succeeds or is rejected. `refused` is the Kafka error with which it must be rejected.
    Operate { operation: Operation, refused: Option<String> },
    /// `expire = { group, client_id }` or `{ transaction }`: sessions or a transaction time out at once.
    Expire(Expire),
    /// `object_store = "TARGET"` or `{ target, calls, delay, errors }`: the store of tiered storage fails or is slow.
    ObjectStore(StoreFault),
}

/// The fault types, each with its key, value type, description and reader.
pub(crate) const ACTIONS: &[KeySpec] = &[
    action(
        "crash",
        Kind::TargetOr(&CRASH.spec),
        "Action: the process dies; with `mode` the machine loses power (`power`) or its disk (`wipe`).",
        |walk, node| walk.target_or_table(node, &CRASH),
    ),
    action("restart", Kind::Target, "Action: machines that are down boot.", |walk, node| {
        walk.target(node).map(|target| FaultAction::Restart { target })
    }),
    action(
        "shutdown",
        Kind::TargetOr(&SHUTDOWN.spec),
        "Action: a controlled shutdown: leaders move away first.",
        |walk, node| walk.target_or_table(node, &SHUTDOWN),
    ),
    action(
        "rolling_restart",
        Kind::Table(&ROLLING_RESTART.spec),
        "Action: nodes stop and boot again, one after another.",
        |walk, node| walk.table(node, &ROLLING_RESTART),
    ),
    action(
        "pause",
        Kind::TargetOr(&PAUSE.spec),
        "Action: the process is suspended and keeps its memory.",
        |walk, node| walk.target_or_table(node, &PAUSE),
    ),
    action(
        "partition",
        Kind::Table(&PARTITION),
        "Action: the network is partitioned, in one or both directions, for all traffic or one class.",
        |walk, node| walk.partition_action(node),
    ),
    action(
        "link",
        Kind::Table(&LINK),
        "Action: links get extra latency, loss or a bandwidth limit.",
        |walk, node| walk.link(node),
    ),
    action(
        "reset",
        Kind::TargetOr(&RESET),
        "Action: connections are reset; both ends are notified.",
        |walk, node| walk.reset_scope(&RESET, node).map(|scope| FaultAction::Reset { scope }),
    ),
    action(
        "half_open",
        Kind::TargetOr(&HALF_OPEN),
        "Action: one end drops its connections and the other is not notified.",
        |walk, node| walk.reset_scope(&HALF_OPEN, node).map(|scope| FaultAction::HalfOpen { scope }),
    ),
    action(
        "hold",
        Kind::Table(&HOLD.spec),
        "Action: matching messages and those behind them are held, then delivered in order.",
        |walk, node| walk.messages(node, &HOLD).map(|(what, bind)| FaultAction::Hold { what, bind }),
    ),
    action(
        "drop",
        Kind::Table(&DROP.spec),
        "Action: the connection is reset instead of delivering a message of a kind.",
        |walk, node| walk.messages(node, &DROP).map(|(what, bind)| FaultAction::Drop { what, bind }),
    ),
    action(
        "error",
        Kind::Table(&ERROR_FAULT.spec),
        "Action: requests of clients are answered with an error code, before or after they are applied.",
        |walk, node| walk.table(node, &ERROR_FAULT).map(FaultAction::Error),
    ),
    action(
        "metadata_lag",
        Kind::TargetOr(&METADATA_LAG.spec),
        "Action: brokers keep running but receive no metadata updates.",
        |walk, node| walk.target_or_table(node, &METADATA_LAG),
    ),
    action(
        "fence",
        Kind::TargetOr(&FENCE.spec),
        "Action: heartbeats are blocked, so the controller fences brokers that still run and fetch.",
        |walk, node| walk.target_or_table(node, &FENCE),
    ),
    action(
        "heal",
        Kind::Ids,
        "Action: active faults are undone: those with the given ids, or all with `heal = \"all\"`.",
        |walk, node| walk.heal(node).map(|heal| FaultAction::Heal { heal }),
    ),
    action(
        "elect",
        Kind::Table(&ELECT.spec),
        "Action: an operator requests a leader election.",
        |walk, node| walk.operate(node, &ELECT),
    ),
    action(
        "move_leader",
        Kind::Table(&MOVE_LEADER.spec),
        "Action: an operator makes a broker the leader of a partition.",
        |walk, node| walk.operate(node, &MOVE_LEADER),
    ),
    action("reassign", Kind::Table(&REASSIGN.spec), "Action: an operator moves replicas.", |walk, node| {
        walk.operate(node, &REASSIGN)
    }),
    action("alter", Kind::Table(&ALTER), "Action: an operator changes configs.", |walk, node| {
        walk.alter(node)
    }),
    action(
        "admin",
        Kind::Table(&ADMIN),
        "Action: an operator changes topics, quotas, features or voters, or deletes records.",
        |walk, node| walk.admin(node),
    ),
    action(
        "disk",
        Kind::Table(&DISK_FAULT.spec),
        "Action: a disk is slow, stalls, is full, fails, ignores syncs or is corrupted.",
        |walk, node| walk.table(node, &DISK_FAULT).map(FaultAction::Disk),
    ),
    action(
        "clock",
        Kind::Table(&CLOCK_FAULT.spec),
        "Action: a clock jumps, drifts or freezes.",
        |walk, node| walk.table(node, &CLOCK_FAULT).map(FaultAction::Clock),
    ),
    action(
        "object_store",
        Kind::TargetOr(&STORE_FAULT.spec),
        "Action: the calls of brokers to the object store of tiered storage fail or are slow.",
        |walk, node| walk.value_or_table(node, "target", &STORE_FAULT).map(FaultAction::ObjectStore),
    ),
    action(
        "expire_session",
        Kind::Target,
        "Action: the ZooKeeper sessions of brokers expire at once.",
        |walk, node| walk.target(node).map(|target| FaultAction::ExpireSession { target }),
    ),
    action(
        "backup_zookeeper",
        Kind::Target,
        "Action: the data directories of ZooKeeper servers are copied.",
        |walk, node| walk.target(node).map(|target| FaultAction::BackupZookeeper { target }),
    ),
    action(
        "restore_zookeeper",
        Kind::Target,
        "Action: ZooKeeper servers restart from the copies that `backup_zookeeper` made.",
        |walk, node| walk.target(node).map(|target| FaultAction::RestoreZookeeper { target }),
    ),
    action(
        "migrate",
        Kind::WordOr(MIGRATION_PHASES, &MIGRATE.spec),
        "Action: an operator migrates the cluster from ZooKeeper to KRaft up to a phase, or rolls back.",
        |walk, node| walk.value_or_table(node, "to", &MIGRATE).map(FaultAction::Migrate),
    ),
    action(
        "upgrade",
        Kind::Table(&UPGRADE.spec),
        "Action: nodes restart with another Kafka release, one after another.",
        |walk, node| walk.table(node, &UPGRADE),
    ),
    action(
        "finalize",
        Kind::WordOr(FINALIZED_FEATURES, &FINALIZE.spec),
        "Action: an operator raises the feature levels after an upgrade: all, or only metadata.version.",
        |walk, node| walk.operate(&node.or_table_with("features"), &FINALIZE),
    ),
    action(
        "lose_site",
        Kind::Text,
        "Action: a cluster and all clients at its site are gone for good.",
        |walk, node| walk.cluster_name(node).map(SiteAction::Lose).map(FaultAction::Site),
    ),
    action(
        "partition_sites",
        Kind::Texts,
        "Action: the network between the sites of two clusters fails.",
        |walk, node| walk.two_clusters(node).map(SiteAction::Partition).map(FaultAction::Site),
    ),
    action(
        "failover",
        Kind::Table(&FAILOVER.spec),
        "Action: an operator moves producers and consumer groups to another cluster.",
        |walk, node| walk.table(node, &FAILOVER).map(SiteAction::Failover).map(FaultAction::Site),
    ),
    action(
        "znode",
        Kind::Table(&ZNODE.spec),
        "Action: an operator deletes /controller or /migration, or raises /controller_epoch.",
        |walk, node| walk.table(node, &ZNODE).map(FaultAction::Znode),
    ),
    action(
        "expire",
        Kind::Table(&EXPIRE.spec),
        "Action: the sessions of your own application's group, or its open transaction, time out at once.",
        |walk, node| walk.table(node, &EXPIRE).map(FaultAction::Expire),
    ),
];

const CRASH_MODES: &[&str] = &["process", "power", "wipe"];

table! {
    /// The process dies.
    CRASH "crash" => make FaultAction::Crash {
        /// The target of the fault.
        target = target() as Target;
        /// What is lost: process keeps the page cache, power loses unsynced data, wipe the whole disk.
        mode = one_of(CRASH_MODES) as Word(CRASH_MODES), "process", CrashMode::Process;
        /// A name by which later faults can refer to the affected nodes: $name.
        bind "as" = name() as Text, "none";
    }
}

table! {
    /// A controlled shutdown: leaders move away first.
    SHUTDOWN "shutdown" => make FaultAction::Shutdown {
        /// The target of the fault.
        target = target() as Target;
        /// A name by which later faults can refer to the affected nodes: $name.
        bind "as" = name() as Text, "none";
    }
}

const ROLLING_MODES: &[&str] = &["shutdown", "process", "power", "wipe"];

table! {
    /// Nodes stop and boot again, one after another.
    ROLLING_RESTART "rolling_restart" => make FaultAction::RollingRestart {
        /// The nodes to restart, in order of id.
        target = target() as Target;
        /// How each node stops. `wipe` is a controlled shutdown, and a start with an empty disk.
        mode = one_of(ROLLING_MODES) as Word(ROLLING_MODES), "shutdown", RollingMode::Shutdown;
        /// How long each node is back in service before the next one stops.
        gap = duration() as Duration, "5s", Micros::from_secs(5);
        /// How long each node is down.
        down = duration() as Duration, "1s", Micros::from_secs(1);
        /// For a rolling update: the `name` of the `[[group]]` table whose members replace the targets.
        replace_with = name() as Text, "none";
        /// With `replace_with`: whether each new member starts `gap` before an old one stops.
        surge = boolean() as Bool, "false", false;
        /// Whether `gap` begins only when a broker is back in all its ISRs, or a member has joined its group.
        await_ready = boolean() as Bool, "false", false;
        /// Whether a broker stops only when no partition would then fall below `min.insync.replicas`, as with Strimzi.
        /// A partition that has no more replicas than that does not delay it.
        await_min_isr = boolean() as Bool, "false", false;
        with release = None;
    }
}

table! {
    /// The process is suspended and keeps its memory.
    PAUSE "pause" => make FaultAction::Pause {
        /// The target of the fault.
        target = target() as Target;
        /// A name by which later faults can refer to the affected nodes: $name.
        bind "as" = name() as Text, "none";
    }
}

table! {
    /// Brokers keep running but get no metadata updates: their metadata fetch responses are held.
    METADATA_LAG "metadata_lag" => make FaultAction::MetadataLag {
        /// The target of the fault.
        target = target() as Target;
        /// A name by which later faults can refer to the affected nodes: $name.
        bind "as" = name() as Text, "none";
    }
}

table! {
    /// Heartbeats of brokers are blocked: the controller fences them while they still run and fetch.
    FENCE "fence" => make FaultAction::Fence {
        /// The target of the fault.
        target = target() as Target;
        /// A name by which later faults can refer to the affected nodes: $name.
        bind "as" = name() as Text, "none";
    }
}

table! {
    /// A timeout of an external client or an application passes at once.
    EXPIRE "expire" => struct Expire {
        /// The group whose members' sessions expire.
        group: Option<String> = text() as Text, "none";
        /// With `group`: only the members with this client.id.
        client_id: Option<String> = text() as Text, "all members";
        /// The transactional.id whose open transaction is aborted.
        transaction: Option<String> = text() as Text, "none";
        rule expire_keys_fit();
    }
}

pub(crate) const DIRECTIONS: &[&str] = &["inbound", "outbound"];
pub(crate) const LINKS: &[&str] =
    &["all", "replication", "controller", "zookeeper", "client", "new", "group"];

/// The keys of `partition = { ... }`.
pub(crate) static PARTITION: TableSpec = TableSpec {
    name: "partition",
    about: "Partitions the network: isolate, halves, groups, bridge or ring.",
    keys: &[
        optional("isolate", Kind::Target, "none", "The hosts to isolate."),
        optional("from", Kind::Target, "all other hosts", "The hosts from which they are isolated."),
        optional("halves", Kind::TargetOrTwo, "none", "Nodes that are split at random, or two given sides."),
        optional(
            "one_way",
            Kind::Word(DIRECTIONS),
            "both ways",
            "Blocks only traffic into or out of the isolated (or first) side.",
        ),
        optional("links", Kind::Word(LINKS), "all", "The class of traffic to block."),
        optional(
            "as",
            Kind::Text,
            "none",
            "A name by which later faults can refer to the isolated (or first) side: $name.",
        ),
        optional("groups", Kind::Targets, "none", "Groups that do not reach each other."),
        optional(
            "bridge",
            Kind::Target,
            "none",
            "The nodes that stay connected to both sides when the other nodes are split in half at random.",
        ),
        optional(
            "ring",
            Kind::Target,
            "none",
            "The nodes of a ring, each of which reaches only its two neighbours.",
        ),
    ],
};

/// The keys of `reset = { ... }`.
pub(crate) static RESET: TableSpec = TableSpec {
    name: "reset",
    about: "Connections are reset; both ends are notified.",
    keys: &[required("between", Kind::TwoTargets, "The two ends.")],
};

/// The keys of `half_open = { ... }`.
pub(crate) static HALF_OPEN: TableSpec = TableSpec {
    name: "half_open",
    about: "One host silently drops its connections to a peer, which notices only when it next sends.",
    keys: &[required("between", Kind::TwoTargets, "The end that drops its connections, and the other end.")],
};

/// The keys of `link = { ... }`.
pub(crate) static LINK: TableSpec = TableSpec {
    name: "link",
    about: "Makes links slow or lossy, both ways.",
    keys: &[
        optional("between", Kind::TwoTargets, "none", "The two ends."),
        optional("target", Kind::Target, "none", "Every link of these nodes."),
        optional("delay", Kind::Distribution, "nothing", "Added to the latency of each message."),
        optional("loss", Kind::Probability, "0", "Probability that a message is lost."),
        optional("bandwidth", Kind::Bandwidth, "no limit", "Bits per second of each direction of each link."),
        not_yet("duplicate"),
        not_yet("reorder"),
        not_yet("corrupt"),
    ],
};

impl FaultAction {
    /// Returns the key that names the action in a file.
    pub fn key(&self) -> &'static str {
        match self {
            FaultAction::RollingRestart { release: Some(_), .. } => "upgrade",
            FaultAction::Operate { operation: Operation::Finalize { .. }, .. } => "finalize",
            _ => self.fault_type().key(),
        }
    }

    /// Returns the Kafka release that an `upgrade` installs.
    pub fn new_release(&self) -> Option<&str> {
        match self {
            FaultAction::RollingRestart { release, .. } => release.as_deref(),
            _ => None,
        }
    }

    /// Returns the type of the fault.
    pub fn fault_type(&self) -> FaultType {
        match self {
            FaultAction::Crash { .. } => FaultType::Crash,
            FaultAction::Restart { .. } => FaultType::Restart,
            FaultAction::Shutdown { .. } => FaultType::Shutdown,
            FaultAction::RollingRestart { .. } => FaultType::RollingRestart,
            FaultAction::Pause { .. } => FaultType::Pause,
            FaultAction::Partition { .. } => FaultType::Partition,
            FaultAction::Link { .. } => FaultType::Link,
            FaultAction::Reset { .. } => FaultType::Reset,
            FaultAction::HalfOpen { .. } => FaultType::HalfOpen,
            FaultAction::Hold { .. } => FaultType::Hold,
            FaultAction::Drop { .. } => FaultType::Drop,
            FaultAction::Error(_) => FaultType::Error,
            FaultAction::MetadataLag { .. } => FaultType::MetadataLag,
            FaultAction::Fence { .. } => FaultType::Fence,
            FaultAction::Expire(_) => FaultType::Expire,
            FaultAction::ExpireSession { .. } => FaultType::ExpireSession,
            FaultAction::BackupZookeeper { .. } => FaultType::BackupZookeeper,
            FaultAction::RestoreZookeeper { .. } => FaultType::RestoreZookeeper,
            FaultAction::Migrate(_) => FaultType::Migrate,
            FaultAction::Site(action) => action.fault_type(),
            FaultAction::Znode(_) => FaultType::Znode,
            FaultAction::Disk(_) => FaultType::Disk,
            FaultAction::Clock(_) => FaultType::Clock,
            FaultAction::ObjectStore(_) => FaultType::ObjectStore,
            FaultAction::Heal { .. } => FaultType::Heal,
            FaultAction::Operate { operation, .. } => operation.fault_type(),
        }
    }

    /// Returns every target expression of the action, in file order.
    pub fn targets(&self) -> Vec<&Target> {
        match self {
            FaultAction::Crash { target, .. }
            | FaultAction::Restart { target }
            | FaultAction::Shutdown { target, .. }
            | FaultAction::RollingRestart { target, .. }
            | FaultAction::Pause { target, .. }
            | FaultAction::Disk(DiskFault { target, .. })
            | FaultAction::Clock(ClockFault { target, .. })
            | FaultAction::MetadataLag { target, .. }
            | FaultAction::ExpireSession { target }
            | FaultAction::BackupZookeeper { target }
            | FaultAction::RestoreZookeeper { target }
            | FaultAction::ObjectStore(StoreFault { target, .. })
            | FaultAction::Fence { target, .. } => vec![target],
            FaultAction::Error(error) => error.from.iter().chain(&error.to).collect(),
            FaultAction::Hold { what, .. } | FaultAction::Drop { what, .. } => {
                what.from.iter().chain(&what.to).collect()
            }
            FaultAction::Partition { shape: PartitionShape::Isolate { isolate, from }, .. } => {
                std::iter::once(isolate).chain(from).collect()
            }
            FaultAction::Partition { shape: PartitionShape::Halves(Halves::Drawn { of }), .. } => vec![of],
            FaultAction::Partition {
                shape: PartitionShape::Halves(Halves::Given { one: left, other: right }),
                ..
            } => {
                vec![left, right]
            }
            FaultAction::Partition { shape: PartitionShape::Groups(groups), .. } => groups.iter().collect(),
            FaultAction::Partition { shape: PartitionShape::Bridge { bridge }, .. } => vec![bridge],
            FaultAction::Partition { shape: PartitionShape::Ring { ring }, .. } => vec![ring],
            FaultAction::Link { scope, .. }
            | FaultAction::Reset { scope }
            | FaultAction::HalfOpen { scope } => match scope {
                LinkScope::Between { one: left, other: right } => vec![left, right],
                LinkScope::Node { target } => vec![target],
            },
            FaultAction::Heal { .. }
            | FaultAction::Site(_)
            | FaultAction::Migrate(_)
            | FaultAction::Znode(_)
            | FaultAction::Expire(_) => Vec::new(),
            FaultAction::Operate { operation, .. } => operation.target().into_iter().collect(),
        }
    }

    /// Returns the target of an action on hosts; `None` for network faults, heals and admin operations.
    pub fn host_target_mut(&mut self) -> Option<&mut Target> {
        match self {
            FaultAction::Crash { target, .. }
            | FaultAction::Restart { target }
            | FaultAction::Shutdown { target, .. }
            | FaultAction::RollingRestart { target, .. }
            | FaultAction::Pause { target, .. }
            | FaultAction::Disk(DiskFault { target, .. })
            | FaultAction::Clock(ClockFault { target, .. })
            | FaultAction::MetadataLag { target, .. }
            | FaultAction::ExpireSession { target }
            | FaultAction::BackupZookeeper { target }
            | FaultAction::RestoreZookeeper { target }
            | FaultAction::ObjectStore(StoreFault { target, .. })
            | FaultAction::Fence { target, .. } => Some(target),
            FaultAction::Partition { .. }
            | FaultAction::Link { .. }
            | FaultAction::Reset { .. }
            | FaultAction::HalfOpen { .. }
            | FaultAction::Hold { .. }
            | FaultAction::Drop { .. }
            | FaultAction::Error(_)
            | FaultAction::Heal { .. }
            | FaultAction::Site(_)
            | FaultAction::Migrate(_)
            | FaultAction::Znode(_)
            | FaultAction::Expire(_)
            | FaultAction::Operate { .. } => None,
        }
    }

    /// Returns whether the action stays in effect until it is undone, so that it needs a duration or a heal.
    pub fn lasts(&self) -> bool {
        match self {
            FaultAction::Restart { .. }
            | FaultAction::RollingRestart { .. }
            | FaultAction::Reset { .. }
            | FaultAction::HalfOpen { .. }
            | FaultAction::Heal { .. }
            | FaultAction::ExpireSession { .. }
            | FaultAction::BackupZookeeper { .. }
            | FaultAction::RestoreZookeeper { .. }
            | FaultAction::Migrate(_)
            | FaultAction::Znode(_)
            | FaultAction::Expire(_)
            | FaultAction::Operate { .. } => false,
            FaultAction::Site(action) => matches!(action, SiteAction::Partition(_)),
            FaultAction::Clock(clock) => clock.speed().is_some(),
            _ => true,
        }
    }

    /// Returns the name to which `as` binds the affected nodes.
    pub fn binding(&self) -> Option<&str> {
        match self {
            FaultAction::Crash { bind, .. }
            | FaultAction::Shutdown { bind, .. }
            | FaultAction::Pause { bind, .. }
            | FaultAction::Disk(DiskFault { bind, .. })
            | FaultAction::Clock(ClockFault { bind, .. })
            | FaultAction::Partition { bind, .. }
            | FaultAction::Hold { bind, .. }
            | FaultAction::Drop { bind, .. }
            | FaultAction::MetadataLag { bind, .. }
            | FaultAction::Fence { bind, .. } => bind.as_deref(),
            FaultAction::Restart { .. }
            | FaultAction::RollingRestart { .. }
            | FaultAction::ExpireSession { .. }
            | FaultAction::BackupZookeeper { .. }
            | FaultAction::RestoreZookeeper { .. }
            | FaultAction::Link { .. }
            | FaultAction::Error(_)
            | FaultAction::ObjectStore(_)
            | FaultAction::Reset { .. }
            | FaultAction::HalfOpen { .. }
            | FaultAction::Heal { .. }
            | FaultAction::Site(_)
            | FaultAction::Migrate(_)
            | FaultAction::Znode(_)
            | FaultAction::Expire(_)
            | FaultAction::Operate { .. } => None,
        }
    }
}

/// The kind of crash, which determines what data survives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CrashMode {
    /// The process dies. The page cache survives: everything written is still there. Peers get a reset. The
    /// default.
    Process,
    /// The machine loses power: unsynced bytes and directory entries are lost or torn. Peers get no reset.
    Power,
    /// The disk is replaced: nothing survives, and the machine loses power as well.
    Wipe,
}

/// How each machine of a rolling restart stops.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RollingMode {
    /// A controlled shutdown. The default.
    Shutdown,
    /// The process is killed.
    Process,
    /// The machine loses power.
    Power,
    /// A controlled shutdown on ephemeral storage: the machine starts again with an empty disk.
    Wipe,
}

/// The shape of a network partition: which links are blocked.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PartitionShape {
    /// `isolate = "TARGET"`, optionally with `from = "TARGET"` (default: all other nodes and clients): blocks
    /// every link between the two sets. They may overlap: `isolate = "brokers"` with `from = "brokers"`
    /// separates every pair of brokers.
    Isolate { isolate: Target, from: Option<Target> },
    /// `halves = ...`: two sides that cannot reach each other.
    Halves(Halves),
    /// `groups = ["T", "T", ...]`: members of different groups cannot reach each other. Hosts in no group
    /// reach all hosts.
    Groups(Vec<Target>),
    /// `bridge = "TARGET"`: all other nodes are split at random into two halves that do not reach each other;
    /// the target reaches both.
    Bridge { bridge: Target },
    /// `ring = "TARGET"`: in order of id, each member reaches only its two neighbours.
    Ring { ring: Target },
}

/// The two sides of a network partition that splits the hosts in two.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Halves {
    /// `halves = "TARGET"`: its members are split at random into two sides whose sizes differ by at most one.
    Drawn { of: Target },
    /// `halves = ["TARGET", "TARGET"]`: these two sides.
    Given { one: Target, other: Target },
}

/// The direction that a one-way partition blocks, relative to the isolated side (or the first of two halves).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Direction {
    /// The isolated side receives nothing, but its own messages arrive.
    Inbound,
    /// The isolated side's messages are blocked, but it still receives.
    Outbound,
}

/// The class of traffic that a network partition blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Links {
    /// All traffic. The default.
    All,
    /// Fetches of followers from leaders.
    Replication,
    /// Traffic from brokers to controllers and among voters: heartbeats, AlterPartition and the metadata log.
    /// In ZooKeeper mode: the traffic between the controller and brokers, and that of `Zookeeper`.
    Controller,
    /// Traffic from brokers to ZooKeeper servers and among the servers.
    Zookeeper,
    /// Traffic between clients and brokers.
    Client,
    /// New connections, which fail at once as after a DNS error. Open connections keep working.
    New,
}

/// The links to which a link fault applies, in both directions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LinkScope {
    /// `between = ["TARGET", "TARGET"]`: the links between two sets of hosts.
    Between { one: Target, other: Target },
    /// `target = "TARGET"`: every link of these nodes.
    Node { target: Target },
}

/// The active faults to undo, in a `heal` action or at the start of a phase.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Heal {
    /// Every fault; crashed nodes restart, paused ones resume.
    All,
    /// The faults with these ids. A link that another fault also blocks stays blocked.
    Faults(Vec<String>),
}
