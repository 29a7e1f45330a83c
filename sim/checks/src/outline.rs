//! The properties of a plan that decide whether a remedy is sufficient.

use std::collections::BTreeMap;

use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use engine::plan::Plan;
use scenarios::model::{DiskMode, FaultAction, Operation, PartitionIndex, Target};

/// An estimate of the bytes that a record needs in a log besides its value, if it has a batch of its own.
const RECORD_OVERHEAD_BYTES: u64 = 100;

/// The load and the kinds of faults of a plan. Only advice depends on it, and no verdict.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct PlanOutline {
    /// The bytes per second that producers write, by topic.
    pub(crate) write_rates: BTreeMap<String, u64>,
    /// The capacity of the smallest disk in bytes, if a fault limits it.
    pub(crate) disk_bytes: Option<u64>,
    /// The ids of the faults that slow or stall a disk.
    pub(crate) slow_disks: Vec<String>,
    /// The highest `max.in.flight.requests.per.connection` of any producer.
    pub(crate) max_in_flight: u32,
    /// Whether a fault does anything but stop, pause and start machines.
    pub(crate) has_other_faults: bool,
    /// Whether a fault would stop more brokers if partitions had more replicas.
    pub(crate) targets_all_replicas: bool,
    /// Whether a fault would stop more machines, or other ones, if the cluster had more nodes.
    pub(crate) targets_all_nodes: bool,
    /// Whether an operator changes the replicas of a partition, or which of them may lead.
    pub(crate) changes_replication: bool,
}

impl PlanOutline {
    /// Returns the outline of a plan.
    pub fn of(plan: &Plan) -> PlanOutline {
        let mut outline = PlanOutline { targets_all_nodes: !plan.standby.is_empty(), ..Default::default() };
        for producer in &plan.producers {
            let bytes = u64::from(producer.value_bytes.max) + RECORD_OVERHEAD_BYTES;
            *outline.write_rates.entry(producer.topic.clone()).or_default() +=
                (bytes * 1_000_000).div_ceil(producer.interval_us.max(1));
            let in_flight = producer.config.typed().max_in_flight_requests_per_connection;
            outline.max_in_flight = outline.max_in_flight.max(in_flight);
        }
        plan.faults.iter().for_each(|fault| outline.add_fault(&fault.id, &fault.action));
        outline
    }

    fn add_fault(&mut self, id: &str, action: &FaultAction) {
        let stops = matches!(action.keyword(), "crash" | "shutdown" | "pause");
        self.has_other_faults |=
            !stops && !matches!(action.keyword(), "rolling_restart" | "restart" | "heal");
        if stops || matches!(action.keyword(), "disk" | "rolling_restart") {
            action.targets().into_iter().for_each(|target| self.add_target(target));
        }
        match action {
            FaultAction::Disk(disk) if disk.mode == DiskMode::Full => {
                self.disk_bytes = self.disk_bytes.into_iter().chain([disk.bytes.unwrap_or(0)]).min();
            }
            FaultAction::Disk(disk) if disk.delay.is_some() || disk.mode == DiskMode::Stall => {
                self.slow_disks.push(id.to_owned());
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
            Brokers | Controllers => self.targets_all_nodes = true,
            Leader(of) | PreferredLeader(of) | Replica(of, _) => {
                self.targets_all_nodes |= of.partition == PartitionIndex::All
            }
            Union(one, other) | Intersection(one, other) => {
                self.add_target(one);
                self.add_target(other);
            }
            Minus(all, _) => self.add_target(all),
            _ => {}
        }
    }
}
