//! What the director reports at the end of a run.

use reports::model::{Operations, StuckOperation, UnfiredFault, UnfiredReason};
use scenarios::model::{FaultAction, Operation, PartitionRef};
use state::{SettleEnd, Unsettled};

use super::Director;
use crate::nemesis::{ClusterView, PhaseRecord, target};

/// Whether and how the run has ended.
#[derive(Default)]
pub(super) struct Ending {
    /// Whether the run is over.
    pub(super) is_ended: bool,
    /// How the settle phase has ended.
    pub(super) settle: SettleEnd,
    /// See [`Director::hit_time_limit`].
    pub(super) hit_time_limit: bool,
}

impl Director {
    /// Returns the exits of processes, and the faults that were kept, undone or cut short.
    pub fn operations(&self, view: &ClusterView) -> Operations {
        let mut operations = Operations { exits: self.exits.all.clone(), ..self.operations.clone() };
        let pending = self.operator.pending.iter().map(|index| &self.plan.faults[*index].action);
        operations.stuck.extend(pending.filter_map(|action| self.stuck_operation(action, view)));
        operations.unsettled = self.stuck(view).iter().map(Unsettled::to_string).collect();
        operations
    }

    /// Returns the phases that have started, in order.
    pub fn phases(&self) -> &[PhaseRecord] {
        &self.phases
    }

    /// Returns whether the cluster recovered in the final (settle) phase: by default, all ISRs are full and
    /// all records are read.
    pub fn is_settled(&self) -> bool {
        self.ending.settle == SettleEnd::Settled
    }

    /// Returns the reasons why the cluster has not recovered by the end of the run.
    pub fn unsettled(&self, view: &ClusterView) -> Vec<Unsettled> {
        if self.is_settled() {
            return Vec::new();
        }
        let mut reasons = view.unsettled();
        if !self.plan.is_zookeeper_mode() {
            for host in view.nodes_without_metadata(self.settle.metadata_end) {
                reasons.push(Unsettled::MetadataBehind { host: view.name(host).to_owned() });
            }
        }
        for (index, fault) in self.plan.faults.iter().enumerate() {
            if self.operator.pending.contains(&index) {
                reasons.push(Unsettled::AdminOperation { fault: fault.id.clone() });
            }
        }
        reasons.extend(self.migration.pending_step(&self.plan, view));
        reasons
    }

    /// Returns what the settle phase has given up on. It is empty unless that phase ended as [`SettleEnd::Stuck`].
    pub fn stuck(&self, view: &ClusterView) -> Vec<Unsettled> {
        if self.settle_end() == SettleEnd::Stuck { self.unsettled(view) } else { Vec::new() }
    }

    /// Returns how the settle phase has ended.
    pub fn settle_end(&self) -> SettleEnd {
        self.ending.settle
    }

    /// Returns whether the run ended at the plan's time limit.
    pub fn hit_time_limit(&self) -> bool {
        self.ending.hit_time_limit
    }

    /// Returns the number of random faults that were skipped because they would have exceeded the plan's
    /// limits.
    pub fn skipped(&self) -> u64 {
        self.skipped
    }

    /// Returns the faults that never had an effect, in plan order. Random faults that had no target or came
    /// too late are omitted, because scenarios do not rely on them.
    pub fn unfired(&self, view: &ClusterView) -> Vec<UnfiredFault> {
        let mut unfired = Vec::new();
        for (index, (fault, watch)) in self.plan.faults.iter().zip(&self.triggers).enumerate() {
            // A message fault that intercepted nothing had no effect.
            let is_empty = watch.fired > 0
                && only_intercepts(&fault.action, &self.plan)
                && view.intercepted(&fault.id) == 0;
            let named = self.plan.external_clients_in(&fault.action);
            let absent_client = named.iter().find(|id| watch.fired > 0 && !view.has_external_client(id));
            let failure = match &watch.refusal {
                Some(_) => Some(UnfiredReason::Rejected),
                None if absent_client.is_some() => Some(UnfiredReason::NoTarget),
                None if self.migration.is_pending(index) => Some(UnfiredReason::Unfinished),
                None if self.operator.pending.contains(&index)
                    && self.stuck_operation(&fault.action, view).is_none() =>
                {
                    Some(UnfiredReason::Unfinished)
                }
                None => None,
            };
            let did = watch.fired > 0 && !is_empty && failure.is_none();
            if did || watch.is_withdrawn || (fault.is_chaos && !(self.is_inert && watch.attempts > 0)) {
                continue;
            }
            let missed = failure.or(watch.missed).unwrap_or(UnfiredReason::ConditionUnmet);
            let reason = if is_empty { UnfiredReason::NoEffect } else { missed };
            let detail = if let Some(id) = absent_client {
                format!("no client with client.id={id} has connected")
            } else if is_empty {
                "the fault fired, but no matching message was sent".to_owned()
            } else {
                match reason {
                    UnfiredReason::Rejected => watch.refusal.clone().unwrap_or_default(),
                    UnfiredReason::Unfinished if self.migration.is_pending(index) => {
                        self.migration.describe_wait(&self.plan, view)
                    }
                    UnfiredReason::Unfinished => {
                        "the admin operation was still in progress when the run ended".to_owned()
                    }
                    UnfiredReason::ConditionUnmet => format!("the trigger never fired: {}", fault.trigger),
                    UnfiredReason::NoTarget => "the fault was due, but no host matched its target".to_owned(),
                    UnfiredReason::NoEffect => "the fault was due, but changed nothing".to_owned(),
                }
            };
            let kind = fault.action.fault_type().key().to_owned();
            let trigger = Some(fault.trigger.to_string());
            unfired.push(UnfiredFault { id: fault.id.clone(), kind, trigger, reason, detail });
        }
        unfired
    }

    /// Describes an operation that has taken effect and can never complete.
    fn stuck_operation(&self, action: &FaultAction, view: &ClusterView) -> Option<StuckOperation> {
        match action {
            FaultAction::Operate { operation: Operation::Reassign { partition, .. }, .. } => {
                self.stuck_reassignment(partition, view)
            }
            FaultAction::Operate { operation: Operation::RemoveVoter { .. }, .. } => {
                let host = view.uncommitted_own_removal().filter(|_| view.active_controller().is_none())?;
                let voter = self.plan.host_name(host);
                let description =
                    format!("the removal of {voter} from the voters has no leader to commit it");
                Some(StuckOperation { description })
            }
            _ => None,
        }
    }

    /// Describes a reassignment that adds a replica which it also removes, or on a broker that can never copy it.
    fn stuck_reassignment(&self, partition: &PartitionRef, view: &ClusterView) -> Option<StuckOperation> {
        target::partitions(partition, view).iter().find_map(|partition| {
            let state = view.partition(partition)?;
            if let Some(node) = state.adding.iter().find(|node| state.removing.contains(node)) {
                let description = format!(
                    "the reassignment of {partition} cannot complete: it adds and removes broker {node}"
                );
                return Some(StuckOperation { description });
            }
            let missing = state.adding.iter().filter(|node| !state.isr.contains(node));
            let (host, why) = missing
                .filter_map(|node| view.host_of(*node))
                .find_map(|host| Some((host, view.why_unable_to_replicate(host)?)))?;
            let broker = self.plan.host_name(host);
            Some(StuckOperation {
                description: format!(
                    "the reassignment of {partition} cannot complete: it waits for {broker}, which {why}"
                ),
            })
        })
    }
}

/// Returns whether this fault type only intercepts messages and has no effect otherwise.
fn only_intercepts(action: &FaultAction, plan: &plan::Plan) -> bool {
    matches!(
        action,
        FaultAction::Hold { .. }
            | FaultAction::Drop { .. }
            | FaultAction::Error(_)
            | FaultAction::MetadataLag { .. }
    ) || matches!(action, FaultAction::Fence { .. }) && !plan.is_zookeeper_mode()
}
