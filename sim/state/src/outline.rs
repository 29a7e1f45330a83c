//! The properties of a plan that decide whether a remedy is sufficient.

use std::collections::BTreeMap;
use std::fmt;

use broker::collections::{VecMap, VecSet};
use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use broker::time::Duration;
use plan::{ClientNames, HostId, Plan, PlannedFault, PlannedMember, PlannedTrigger, ProducerExit};
use scenarios::model::{
    DiskMode, FaultAction, FaultType, Links, Operation, PartitionIndex, PartitionShape, RollingMode, Target,
};

/// An estimate of the bytes that a record needs in a log besides its value, if it has a batch of its own.
const RECORD_OVERHEAD_BYTES: u64 = 100;

/// The load and the kinds of faults of a plan. Only advice depends on it, and no verdict.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PlanOutline {
    /// The names of client configs in texts.
    pub names: ClientNames,
    /// The replication factors of `__consumer_offsets` and `__transaction_state`.
    pub internal_replication: (i32, i32),
    /// The bytes per second that producers write, by topic.
    pub write_rates: BTreeMap<String, u64>,
    /// The capacity of the smallest disk in bytes, if a fault limits it.
    pub disk_bytes: Option<u64>,
    /// The ids of the faults that slow or stall a disk.
    pub slow_disks: Vec<String>,
    /// The highest `max.in.flight.requests.per.connection` of any producer.
    pub max_in_flight: u32,
    /// The most records, and bytes, that a producer writes within its `delivery.timeout.ms`.
    pub max_unexpired: (u64, u64),
    /// The groups that process records more slowly than they are written.
    pub overloads: BTreeMap<String, Overload>,
    /// The `fetch.max.wait.ms` of each consumer that lets a broker delay available records for a second or more.
    pub fetch_waits: BTreeMap<HostId, Duration>,
    /// The `request.timeout.ms` of each consumer.
    pub fetch_timeouts: BTreeMap<HostId, Duration>,
    /// The `metadata.max.age.ms` of each consumer.
    pub metadata_ages: BTreeMap<HostId, Duration>,
    /// The consumers that keep a preferred read replica for a time that no config changes, with that time.
    pub fixed_replica_leases: BTreeMap<HostId, Duration>,
    /// The brokers' bounds on session timeouts that the scenario sets, by name.
    pub session_bounds: BTreeMap<String, Duration>,
    /// The stream instances that do not leave their group when they close.
    pub staying_instances: VecSet<HostId>,
    /// The timeouts of each stream instance.
    pub instance_limits: VecMap<HostId, InstanceLimits>,
    /// The stream applications without standby replicas.
    pub without_standbys: VecSet<String>,
    /// Whether `[data] task_state` makes the restoration of a task take time.
    pub has_task_state: bool,
    /// Whether a Java consumer can commit records that it has not processed.
    pub java_commits_early: bool,
    /// Whether a rolling restart of nodes does not wait until they are back in their ISRs.
    pub has_unready_roll: bool,
    /// Whether a rolling restart gives each node an empty disk.
    pub has_wiping_roll: bool,
    /// The number of faults.
    pub fault_count: usize,
    /// Whether a fault does anything but set a quota.
    pub has_faults_besides_quotas: bool,
    /// The groups in which a member gives up all its partitions in every rebalance.
    pub eager_groups: VecSet<String>,
    /// The `commit.interval.ms` of each stream application that has a record cache.
    pub cache_intervals: BTreeMap<String, Duration>,
    /// By topic, the lowest bandwidth in bytes per second that a fault gives to a producer that writes more.
    pub saturated_links: BTreeMap<String, u64>,
    /// The ids of the faults that limit the bandwidth between nodes, and of no client.
    pub slow_replication_links: Vec<String>,
    /// The members that keep polling while they process records.
    pub background_members: VecSet<HostId>,
    /// The network faults that affect only one kind of traffic, by fault id.
    limited_faults: BTreeMap<String, Traffic>,
    /// The producers that exit without a flush or a commit.
    pub unflushed_exits: Vec<HostId>,
    /// Whether the plan has no fault.
    pub is_fault_free: bool,
    /// If a fault targets a rack: the topics that have two replicas of a partition in one rack without need.
    pub crowded_topics: VecSet<String>,
    /// Whether a fault targets a rack, and the loss of one rack leaves no majority of the controllers.
    pub has_majority_in_one_rack: bool,
    /// Whether a fault does anything but stop, pause and start machines.
    pub has_other_faults: bool,
    /// Whether a fault would stop more brokers if partitions had more replicas.
    pub targets_all_replicas: bool,
    /// Whether a fault would stop more machines, or other ones, if the cluster had more nodes.
    pub targets_all_nodes: bool,
    /// The most brokers that faults can stop in a rerun; 0 if a rerun stops the same ones at the same times.
    pub max_stopped: usize,
    /// Like `max_stopped`, but counts only unclean shutdowns.
    pub max_crashed: usize,
    /// Whether at most one fault fires, apart from restarts.
    pub has_single_fault: bool,
    /// Whether an operator changes the replicas of a partition, or which of them may lead.
    pub changes_replication: bool,
}

/// The rates of a group whose members cannot keep up with the producers, in records per minute.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overload {
    pub capacity: u64,
    pub written: u64,
    /// The number of members that would keep up, and of the partitions that they would share.
    pub needed_members: u64,
    pub partitions: u64,
}

/// How long a stream instance waits before its thread fails, and whether a restart policy applies to it.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InstanceLimits {
    /// `None` if the value overflows, and acts like 0.
    pub task_timeout: Option<Duration>,
    pub api_timeout: Duration,
    pub max_block: Duration,
    pub delivery_timeout: Duration,
    pub has_restart_policy: bool,
}

impl fmt::Display for Overload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Overload { capacity, written, needed_members, partitions } = self;
        let more = if needed_members > partitions { "members and as many partitions" } else { "members" };
        write!(
            f,
            "it can process {capacity} of the {written} records per minute, and needs faster processing or at least \
             {needed_members} {more}"
        )
    }
}

impl Overload {
    /// Returns the overload of a member's group, if all members are like this one and poll in the foreground. After a
    /// rolling update only the new members count. Producers of a short burst are ignored. The load of a stream
    /// application that reads its own output, such as a repartition topic, is unknown.
    fn of(plan: &Plan, member: &PlannedMember) -> Option<Overload> {
        const MINUTE_US: u64 = 60_000_000;
        let mut outputs = member.stream.iter().flat_map(|stream| &stream.writes);
        let reads_own_output = outputs.any(|topic| member.topics.contains(topic));
        let work = member.work().filter(|work| !work.in_background && !reads_own_output)?;
        let new = plan.faults.iter().find_map(|fault| match &fault.action {
            FaultAction::RollingRestart { replace_with: Some(name), .. } => {
                Some(plan.clients_of_table(name)).filter(|new| new.contains(&member.host))
            }
            _ => None,
        });
        let members = || {
            plan.members.iter().filter(|other| {
                other.group == member.group && new.as_ref().is_none_or(|new| new.contains(&other.host))
            })
        };
        members()
            .all(|other| {
                (&other.processing, &other.config, &other.topics)
                    == (&member.processing, &member.config, &member.topics)
            })
            .then_some(())?;
        let of_poll =
            plan::usual_range(&work.time).0 / u64::from(member.config.typed().consumer.max_poll_records);
        let record_us = of_poll.saturating_add(work.per_record.map_or(0, |time| time.0));
        let topics = plan.topics.iter().filter(|topic| member.topics.contains(&topic.name));
        let partitions: u64 = topics.map(|topic| u64::from(topic.partitions)).sum();
        let producers = plan.producers.iter().filter(|one| {
            member.topics.contains(&one.topic)
                && one.records.is_none_or(|count| count.saturating_mul(one.interval_us) >= MINUTE_US / 2)
        });
        let written: u64 = producers.map(|one| MINUTE_US / one.interval_us.max(1)).sum();
        let capacity = (MINUTE_US * partitions.min(members().count() as u64)).checked_div(record_us)?;
        let needed_members = written.saturating_mul(record_us) / MINUTE_US + 1;
        (capacity < written).then_some(Overload { capacity, written, needed_members, partitions })
    }
}

impl PlanOutline {
    /// Returns the outline of a plan.
    pub fn of(plan: &Plan) -> PlanOutline {
        let mut outline = PlanOutline { targets_all_nodes: !plan.standby.is_empty(), ..Default::default() };
        let broker = plan.first_broker_config();
        outline.names = ClientNames::of(plan);
        outline.internal_replication =
            (broker.offsets_topic_replication_factor, broker.transaction_topic_replication_factor);
        for producer in &plan.producers {
            let bytes = u64::from(producer.value_bytes.max) + RECORD_OVERHEAD_BYTES;
            let rate = (bytes * 1_000_000).div_ceil(producer.interval_us.max(1));
            *outline.write_rates.entry(producer.topic.clone()).or_default() += rate;
            let limit = lowest_bandwidth(plan, producer.host).filter(|limit| *limit < rate);
            outline.saturated_links.extend(limit.map(|limit| (producer.topic.clone(), limit)));
            let timeout = producer.config.typed().delivery_timeout.as_micros() as u64;
            let count = (timeout / producer.interval_us.max(1)).min(producer.records.unwrap_or(u64::MAX));
            let (most, most_bytes) = outline.max_unexpired;
            outline.max_unexpired = (most.max(count), most_bytes.max(count.saturating_mul(bytes)));
            let in_flight = producer.config.typed().max_in_flight_requests_per_connection;
            outline.max_in_flight = outline.max_in_flight.max(in_flight);
            outline
                .unflushed_exits
                .extend((producer.exit == Some(ProducerExit::WithoutFlush)).then_some(producer.host));
        }
        outline.add_consumers(plan);
        outline.add_group_settings(plan);
        (outline.is_fault_free, outline.crowded_topics) = (plan.faults.is_empty(), crowded_topics(plan));
        outline.has_majority_in_one_rack = has_majority_in_one_rack(plan);
        let traffic = |fault: &PlannedFault| Some((fault.id.clone(), Traffic::of(&fault.action)?));
        outline.limited_faults = plan.faults.iter().filter_map(traffic).collect();
        plan.faults.iter().for_each(|fault| outline.add_fault(&fault.id, &fault.action));
        let of_type = |types: &[FaultType]| -> Vec<&PlannedFault> {
            let faults = plan.faults.iter().filter(|fault| !outline.slow_disks.contains(&fault.id));
            faults.filter(|fault| types.contains(&fault.action.fault_type())).collect()
        };
        let (stops, crashes) = (
            of_type(&[
                FaultType::Crash,
                FaultType::Shutdown,
                FaultType::Pause,
                FaultType::RollingRestart,
                FaultType::Migrate,
            ]),
            of_type(&[FaultType::Crash, FaultType::Disk]),
        );
        outline.max_stopped = max_brokers_hit(plan, &stops);
        outline.max_crashed = max_brokers_hit(plan, &crashes);
        outline.has_single_fault =
            !outline.has_other_faults && stops.iter().map(|fault| max_firings(fault)).sum::<usize>() <= 1;
        outline
    }

    /// Returns whether a network fault can affect this traffic.
    pub fn may_affect(&self, fault: &str, traffic: Traffic) -> bool {
        self.limited_faults.get(fault).is_none_or(|only| *only == traffic)
    }

    fn add_consumers(&mut self, plan: &Plan) {
        self.has_task_state = plan.data.task_state > 0;
        for (host, config) in plan.consumer_configs() {
            self.fetch_timeouts.insert(host, config.response_timeout());
            self.metadata_ages.insert(host, config.metadata_max_age);
            self.fixed_replica_leases.extend(config.fixed_replica_lease().map(|time| (host, time)));
            if config.fetch_min_bytes > 1 && config.fetch_max_wait >= Duration::from_secs(1) {
                self.fetch_waits.insert(host, config.fetch_max_wait);
            }
        }
        for member in plan.members.chunk_by(|one, other| one.group == other.group).filter_map(<[_]>::last) {
            self.overloads.extend(Overload::of(plan, member).map(|one| (member.group.clone(), one)));
        }
        for member in plan.members.iter().filter(|member| member.stream.is_some()) {
            let config = &member.config.typed().streams;
            self.cache_intervals
                .extend((config.cache_bytes > 0).then(|| (member.group.clone(), config.commit_interval)));
        }
        for member in plan.members.iter().filter(|member| member.stream.is_none()) {
            let config = &member.config.typed().consumer;
            if !config.is_assigned_by_broker() && !config.is_cooperative() {
                self.eager_groups.insert(member.group.clone());
            }
            if member.processing.as_ref().is_some_and(|work| work.in_background) {
                self.background_members.insert(member.host);
            }
        }
    }

    fn add_group_settings(&mut self, plan: &Plan) {
        let configs = plan.hosts.iter().flat_map(|host| host.config.iter());
        let bounds = configs.filter(|(name, _)| name.ends_with(".session.timeout.ms"));
        self.session_bounds = bounds
            .filter_map(|(name, ms)| Some((name.clone(), Duration::from_millis(ms.parse().ok()?))))
            .collect();
        for member in &plan.members {
            let config = member.config.typed();
            self.java_commits_early |=
                member.client.is_java() && member.may_commit_early() && config.consumer.enable_auto_commit;
            let Some(stream) = &member.stream else { continue };
            self.staying_instances.extend((!stream.leaves_group).then_some(member.host));
            let limits = InstanceLimits {
                task_timeout: config.streams.task_timeout,
                api_timeout: config.streams.api_timeout,
                max_block: config.producer.max_block,
                delivery_timeout: config.producer.delivery_timeout,
                has_restart_policy: plan.restart_policy(member.host).is_some(),
            };
            self.instance_limits.insert(member.host, limits);
            let lacks_standbys = match config.consumer.is_assigned_by_broker() {
                true => plan.first_broker_config().group_streams_standby_replicas == 0,
                false => config.streams.standby_replicas == 0,
            };
            if lacks_standbys {
                self.without_standbys.insert(member.group.clone());
            }
        }
    }

    fn add_fault(&mut self, id: &str, action: &FaultAction) {
        self.fault_count += 1;
        self.has_faults_besides_quotas |=
            !matches!(action, FaultAction::Operate { operation: Operation::Quota { .. }, .. });
        if let FaultAction::RollingRestart { target, await_ready: false, .. } = action {
            self.has_unready_roll |= Traffic::at(target) == Some(Traffic::Nodes);
        }
        if let FaultAction::RollingRestart { target, mode: RollingMode::Wipe, .. } = action {
            self.has_wiping_roll |= Traffic::at(target) == Some(Traffic::Nodes);
        }
        let stops = matches!(action.fault_type(), FaultType::Crash | FaultType::Shutdown | FaultType::Pause);
        self.has_other_faults |= !stops
            && !matches!(
                action.fault_type(),
                FaultType::RollingRestart | FaultType::Restart | FaultType::Heal
            );
        if stops || matches!(action.fault_type(), FaultType::Disk | FaultType::RollingRestart) {
            action.targets().into_iter().for_each(|target| self.add_target(target));
        }
        match action {
            FaultAction::Disk(disk) if disk.mode == DiskMode::Full => {
                self.disk_bytes = self.disk_bytes.into_iter().chain([disk.bytes.unwrap_or(0)]).min();
            }
            FaultAction::Disk(disk) if disk.delay.is_some() || disk.mode == DiskMode::Stall => {
                self.slow_disks.push(id.to_owned());
            }
            FaultAction::Link { bandwidth: Some(_), .. } if Traffic::of(action) == Some(Traffic::Nodes) => {
                self.slow_replication_links.push(id.to_owned());
            }
            FaultAction::Operate { operation, .. } => {
                self.changes_replication |= match operation {
                    Operation::Reassign { .. } | Operation::Unregister { .. } => true,
                    Operation::Alter { config, .. } => config.contains_key("min.insync.replicas"),
                    Operation::UpdateFeature { name, .. } => name == ELIGIBLE_LEADER_REPLICAS,
                    _ => false,
                }
            }
            _ => {}
        }
    }

    fn add_target(&mut self, target: &Target) {
        use Target::*;
        match target {
            Follower(_) | IsrFollower(_) | NonIsr(_) => self.targets_all_replicas = true,
            Brokers | Controllers | Zookeepers => self.targets_all_nodes = true,
            Union(one, other) | Intersection(one, other) => {
                self.add_target(one);
                self.add_target(other);
            }
            Minus(all, _) => self.add_target(all),
            _ => {}
        }
    }
}

/// Returns the lowest bandwidth that a scripted fault gives to the links of a client, in bytes per second.
fn lowest_bandwidth(plan: &Plan, host: HostId) -> Option<u64> {
    let limits = plan.faults.iter().filter(|fault| !fault.is_chaos).filter_map(|fault| match &fault.action {
        action @ FaultAction::Link { bandwidth: Some(bits), .. } => action
            .targets()
            .iter()
            .any(|target| plan.static_members(target).contains(&host))
            .then_some(bits / 8),
        _ => None,
    });
    limits.min()
}

fn has_rack_fault(plan: &Plan) -> bool {
    plan.faults
        .iter()
        .flat_map(|fault| fault.action.targets())
        .any(|target| matches!(target, Target::Rack(_)))
}

/// Returns [`PlanOutline::has_majority_in_one_rack`].
fn has_majority_in_one_rack(plan: &Plan) -> bool {
    let voters = plan.quorum_members();
    let mut counts = plan.racks.values().map(|rack| voters.iter().filter(|host| rack.contains(host)).count());
    has_rack_fault(plan) && counts.any(|count| count * 2 >= voters.len())
}

/// Returns [`PlanOutline::crowded_topics`].
fn crowded_topics(plan: &Plan) -> VecSet<String> {
    let (has_rack_fault, brokers) = (has_rack_fault(plan), plan.brokers());
    let racks = || plan.racks.values().filter(|rack| rack.iter().any(|host| brokers.contains(host)));
    let is_crowded = |ids: &Vec<u32>| {
        let hosts = || ids.iter().filter_map(|id| plan.broker(*id));
        ids.len() <= racks().count()
            && racks().any(|rack| hosts().filter(|host| rack.contains(host)).count() > 1)
    };
    let topics = plan
        .topics
        .iter()
        .filter(|topic| has_rack_fault && topic.assignment.iter().flatten().any(is_crowded));
    topics.map(|topic| topic.name.clone()).collect()
}

/// The traffic that a network fault is limited to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Traffic {
    /// Between clients and nodes.
    Clients,
    /// Between nodes.
    Nodes,
}

impl Traffic {
    /// Returns the only traffic that a network fault affects; `None` if it may affect both kinds.
    fn of(action: &FaultAction) -> Option<Traffic> {
        match action {
            FaultAction::Partition { links: Links::Client, .. } => return Some(Traffic::Clients),
            FaultAction::Partition {
                links: Links::Replication | Links::Controller | Links::Zookeeper,
                ..
            } => {
                return Some(Traffic::Nodes);
            }
            FaultAction::Partition { shape: PartitionShape::Isolate { .. }, .. }
            | FaultAction::Link { .. } => {}
            _ => return None,
        }
        let sides = Vec::from_iter(action.targets().into_iter().map(Traffic::at));
        match sides[..] {
            [Some(Traffic::Nodes), Some(Traffic::Nodes)] => Some(Traffic::Nodes),
            _ => sides.contains(&Some(Traffic::Clients)).then_some(Traffic::Clients),
        }
    }

    /// Returns whether a target has only clients or only nodes; `None` if it may have both.
    fn at(target: &Target) -> Option<Traffic> {
        match target {
            Target::Client(_) | Target::Members(_) | Target::Clients => Some(Traffic::Clients),
            Target::Random { of, .. } | Target::Minus(of, _) | Target::Intersection(of, _) => Traffic::at(of),
            Target::Union(one, other) => Traffic::at(one).filter(|own| Traffic::at(other) == Some(*own)),
            Target::Bound(_) => None,
            _ => Some(Traffic::Nodes),
        }
    }
}

/// Returns the most brokers that these faults can hit, or 0 if neither their targets nor their times depend on
/// the run.
fn max_brokers_hit(plan: &Plan, faults: &[&PlannedFault]) -> usize {
    let (mut named, mut chosen, mut rolling) = (VecSet::new(), 0, 0);
    for fault in faults {
        if matches!(fault.action.fault_type(), FaultType::RollingRestart | FaultType::Migrate) {
            rolling += max_firings(fault);
            continue;
        }
        for target in fault.action.targets() {
            named.extend(plan.static_members(target));
            chosen += max_chosen_brokers(plan, target) * max_firings(fault);
        }
    }
    let is_scheduled = faults.iter().all(|fault| matches!(fault.trigger, PlannedTrigger::At { .. }));
    if chosen == 0 && is_scheduled {
        return 0;
    }
    plan.brokers().into_iter().filter(|broker| named.contains(broker)).count() + chosen + rolling
}

fn max_firings(fault: &PlannedFault) -> usize {
    /// A number larger than the broker count of any cluster.
    const UNLIMITED: usize = 10_000;
    match fault.trigger {
        PlannedTrigger::Every { count, .. } => count.map_or(UNLIMITED, |count| count as usize),
        PlannedTrigger::When { once: false, .. } => UNLIMITED,
        _ => 1,
    }
}

/// Returns the most brokers of a target that are chosen during the run.
fn max_chosen_brokers(plan: &Plan, target: &Target) -> usize {
    use Target::*;
    match target {
        Broker(_) | Controller(_) | Client(_) | Rack(_) | Members(_) | Brokers | Controllers | Clients => 0,
        Zookeeper(_) | Zookeepers | ZookeeperLeader => 0,
        Random { of, .. } if matches!(**of, Members(_) | Clients | Zookeepers) => 0,
        Random { count, .. } => *count as usize,
        Leader(of) | PreferredLeader(of) | Replica(of, _) if of.partition == PartitionIndex::All => {
            plan.brokers().len()
        }
        Follower(_) | IsrFollower(_) | NonIsr(_) => plan.brokers().len() - 1,
        Union(one, other) | Intersection(one, other) => {
            max_chosen_brokers(plan, one) + max_chosen_brokers(plan, other)
        }
        Minus(all, _) => max_chosen_brokers(plan, all),
        _ => 1,
    }
}
