//! Names the limits of the simulation on which a scenario depends.
//!
//! Each is a comment beside its code, and an entry of `docs/reference/limits.md`. Those that only a config can reach
//! are named with the configs that are not simulated.

use engine::client::Assignor;
use plan::Plan;
use scenarios::model::{CrashMode, DiskMode, FaultAction, Operation};

/// The number of partitions from which the CPU time of a ZooKeeper controller adds seconds to a failover. Source: ours.
const MANY_PARTITIONS: u32 = 1_000;

/// Whether a plan depends on a limit, and what is not simulated.
type ScopeLimit = (fn(&Plan) -> bool, &'static str);

const LIMITS: [ScopeLimit; 11] = [
    (sets_clock_back, "the effect of a clock that is set back on timers"),
    (corrupts_disk, "corrupt index files, epoch caches and internal topics"),
    (is_large_zookeeper_cluster, "the CPU time of the controller for this many partitions"),
    (has_standbys_in_racks, "the placement of standby tasks by rack"),
    (cuts_power_of_stream, "RocksDB, and what a power loss leaves of it"),
    (restarts_stream, "a stream process that runs on after its instance has failed"),
    (grows_global_table, "reading the added partitions of a global table"),
    (changes_topic_of_librdkafka, "how librdkafka queues the records of a deleted or extended topic"),
    (has_checkpoints, "writing the next transaction during a commit, as Flink does"),
    (has_share_quota, "fetch quotas of share groups"),
    (has_sticky_racks, "the assignment by rack of the sticky assignors"),
];

/// Returns a warning for each limit on which the plan of one cluster depends.
pub(super) fn warnings(plan: &Plan) -> Vec<String> {
    let mut warnings = Vec::new();
    for (applies, subject) in LIMITS {
        if applies(plan) {
            warnings.push(format!("not simulated: {subject}"));
        }
    }
    let libraries = plan.producers.iter().map(|producer| producer.client);
    let mut libraries = libraries.chain(plan.members.iter().map(|member| member.client));
    if let Some(library) = libraries.find(|library| library.row().is_some()) {
        warnings.push(format!("{} is simulated with the error handling of the Java client", library.name()));
    }
    warnings
}

fn has_fault(plan: &Plan, is_wanted: impl Fn(&FaultAction) -> bool) -> bool {
    plan.faults.iter().any(|fault| !fault.is_chaos && is_wanted(&fault.action))
}

fn sets_clock_back(plan: &Plan) -> bool {
    has_fault(plan, |action| matches!(action, FaultAction::Clock(clock) if clock.back.is_some()))
}

fn corrupts_disk(plan: &Plan) -> bool {
    let modes = [DiskMode::Torn, DiskMode::Misdirected, DiskMode::BitRot];
    has_fault(plan, |action| matches!(action, FaultAction::Disk(disk) if modes.contains(&disk.mode)))
}

fn is_large_zookeeper_cluster(plan: &Plan) -> bool {
    let partitions: u32 = plan.topics.iter().map(|topic| topic.partitions).sum();
    plan.is_zookeeper_mode() && partitions >= MANY_PARTITIONS
}

fn has_standbys_in_racks(plan: &Plan) -> bool {
    !plan.racks.is_empty()
        && plan.members.iter().any(|member| member.config.typed().streams.standby_replicas > 0)
}

fn cuts_power_of_stream(plan: &Plan) -> bool {
    let is_stream = |host| plan.member(host).is_some_and(|member| member.stream.is_some());
    has_fault(plan, |action| match action {
        FaultAction::Crash { target, mode: CrashMode::Power, .. } => {
            plan.static_members(target).into_iter().any(is_stream)
        }
        _ => false,
    })
}

fn restarts_stream(plan: &Plan) -> bool {
    plan.members.iter().any(|member| member.stream.is_some() && plan.restart_policy(member.host).is_some())
}

fn grows_global_table(plan: &Plan) -> bool {
    let tables = plan.members.iter().filter_map(|member| member.stream.as_ref()?.global.as_ref());
    tables.flat_map(|tables| &tables.topics).any(|topic| plan.constant_partition_count(topic).is_none())
}

fn changes_topic_of_librdkafka(plan: &Plan) -> bool {
    let mut producers = plan.producers.iter().filter(|producer| producer.client.is_librdkafka());
    producers.any(|producer| {
        plan.deletes_topic(&producer.topic) || plan.constant_partition_count(&producer.topic).is_none()
    })
}

fn has_checkpoints(plan: &Plan) -> bool {
    let mut transactions = plan.producers.iter().filter_map(|producer| producer.transactions.as_ref());
    transactions.any(|transactions| transactions.commit_delay_us.is_some())
}

fn has_share_quota(plan: &Plan) -> bool {
    let limits_reads = |action: &FaultAction| match action {
        FaultAction::Operate { operation: Operation::Quota { rates, .. }, .. } => {
            rates.contains_key("consumer_byte_rate")
        }
        _ => false,
    };
    !plan.share_groups.is_empty() && has_fault(plan, limits_reads)
}

fn has_sticky_racks(plan: &Plan) -> bool {
    plan.members.iter().any(|member| {
        let config = &member.config.typed().consumer;
        let is_sticky =
            matches!(config.assignors.first(), Some(Assignor::Sticky | Assignor::CooperativeSticky));
        is_sticky && !config.client_rack.is_empty()
    })
}
