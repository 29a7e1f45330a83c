//! Evaluates scenario conditions against the current cluster state.

use broker::ids::TopicPartition;
use broker::time::Instant;
use plan::{HostId, Plan, PlannedPoint};
use scenarios::model::{Compare, Condition, Measure, NodeState, Operand, PartitionRef, Target};
use state::run_state::ClusterState;

use super::target::{Bindings, partitions, resolve};
use super::{ClusterView, StateChanges};

/// The value of one operand of a scenario condition, such as `isr_size(orders/0)`. The parser ensures that
/// only values of the same kind are compared.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum OperandValue {
    Int(i64),
    Set(Vec<u32>),
    NoLeader,
    State(&'static str),
    Micros(u64),
}

/// The context in which conditions are evaluated.
pub struct ConditionContext<'a> {
    pub plan: &'a Plan,
    pub view: &'a ClusterView,
    pub bindings: &'a Bindings,
    /// The node events occurring right now, among those that conditions refer to.
    pub events: &'a [PlannedPoint],
    pub now: Instant,
}

/// Returns the kinds of change that can affect a condition's value.
pub(super) fn depends_on(condition: &Condition) -> StateChanges {
    match condition {
        Condition::Drained => {
            StateChanges::CLIENTS.union(StateChanges::OFFSETS).union(StateChanges::METADATA)
        }
        Condition::AllIsrFull => StateChanges::METADATA,
        // The director re-evaluates conditions whenever such an event occurs.
        Condition::Event(_) => StateChanges::NONE,
        Condition::And(parts) | Condition::Or(parts) => {
            parts.iter().map(depends_on).fold(StateChanges::NONE, StateChanges::union)
        }
        Condition::Not(inner) => depends_on(inner),
        Condition::Compare { left, right, .. } => of_operand(left).union(of_operand(right)),
    }
}

fn of_operand(operand: &Operand) -> StateChanges {
    match operand {
        Operand::Measure(measure) => match measure {
            Measure::IsrSize(_)
            | Measure::Isr(_)
            | Measure::Elr(_)
            | Measure::Leader(_)
            | Measure::LeaderEpoch(_)
            | Measure::Voters => StateChanges::METADATA,
            Measure::HighWatermark(..) | Measure::LogEndOffset(..) | Measure::LastStableOffset(..) => {
                StateChanges::OFFSETS.union(StateChanges::METADATA)
            }
            Measure::State(_) => StateChanges::HOSTS.union(StateChanges::METADATA),
            Measure::Caught(_) => StateChanges::HOSTS,
            Measure::Acked(_) | Measure::AckedSince(_) => StateChanges::CLIENTS,
            Measure::Lag(_) => {
                StateChanges::CLIENTS.union(StateChanges::OFFSETS).union(StateChanges::METADATA)
            }
            Measure::Committed(..) | Measure::GroupSize(_) => StateChanges::CLIENTS,
            Measure::Time => StateChanges::ALL,
        },
        _ => StateChanges::NONE,
    }
}

/// Collects the times (in microseconds) at which a condition can change through time alone.
pub(super) fn time_marks(condition: &Condition, marks: &mut Vec<u64>) {
    // `time() > t` becomes true one tick later.
    marks.extend(condition.times().into_iter().flat_map(|time| [time.0, time.0 + 1]));
}

fn set(ids: impl Iterator<Item = u32>) -> OperandValue {
    let mut ids: Vec<u32> = ids.collect();
    ids.sort_unstable();
    OperandValue::Set(ids)
}

impl ConditionContext<'_> {
    /// Returns whether the condition holds now. A comparison is false if an operand cannot be read (no such
    /// partition, no leader, an empty target).
    pub fn holds(&self, condition: &Condition) -> bool {
        match condition {
            Condition::And(parts) => parts.iter().all(|part| self.holds(part)),
            Condition::Or(parts) => parts.iter().any(|part| self.holds(part)),
            Condition::Not(inner) => !self.holds(inner),
            Condition::Event(point) => self.events.contains(point),
            Condition::Drained => self.view.drained(),
            Condition::AllIsrFull => self.view.all_isr_full(),
            Condition::Compare { left, op, right } => self.compare(left, *op, right),
        }
    }

    fn compare(&self, left: &Operand, op: Compare, right: &Operand) -> bool {
        let (Some(left), Some(right)) = (self.read(left), self.read(right)) else { return false };
        let longest = left.len().max(right.len());
        if left.is_empty() || right.is_empty() {
            return false;
        }
        // Two wildcards are compared pairwise; a single value is compared with each value of the other side.
        let at = |side: &[OperandValue], i: usize| {
            side[if side.len() == 1 { 0 } else { i.min(side.len() - 1) }].clone()
        };
        (0..longest).all(|i| op.holds(&at(&left, i), &at(&right, i)))
    }

    /// Returns all values of an operand; `None` if one of them cannot be read.
    fn read(&self, operand: &Operand) -> Option<Vec<OperandValue>> {
        Some(match operand {
            Operand::Int(n) => vec![OperandValue::Int(*n)],
            Operand::Set(ids) => vec![OperandValue::Set(ids.clone())],
            Operand::None => vec![OperandValue::NoLeader],
            Operand::Duration(time) => vec![OperandValue::Micros(time.0)],
            Operand::State(state) => vec![OperandValue::State(state.name())],
            Operand::Measure(measure) => return self.measure(measure),
        })
    }

    fn measure(&self, measure: &Measure) -> Option<Vec<OperandValue>> {
        match measure {
            Measure::IsrSize(p) => {
                self.each(p, |v, p| Some(OperandValue::Int(v.partition(p)?.isr.len() as i64)))
            }
            Measure::Isr(p) => {
                self.each(p, |v, p| Some(set(v.partition(p)?.isr.iter().map(|id| id.0 as u32))))
            }
            Measure::Elr(p) => {
                self.each(p, |v, p| Some(set(v.partition(p)?.elr.iter().map(|id| id.0 as u32))))
            }
            Measure::Voters => {
                let places = self.plan.controller_targets().into_iter().zip(0..);
                let members = self.view.quorum_members();
                Some(vec![set(places.filter(|(host, _)| members.contains(host)).map(|(_, place)| place))])
            }
            Measure::Leader(p) => self.each(p, |v, p| {
                let leader = v.partition(p)?.leader;
                Some(leader.map_or(OperandValue::NoLeader, |id| OperandValue::Int(id.0.into())))
            }),
            Measure::LeaderEpoch(p) => {
                self.each(p, |v, p| Some(OperandValue::Int(i64::from(v.partition(p)?.leader_epoch))))
            }
            Measure::HighWatermark(p, node) => self.offsets(p, node.as_ref(), ClusterState::high_watermark),
            Measure::LastStableOffset(p, node) => {
                self.offsets(p, node.as_ref(), ClusterState::last_stable_offset)
            }
            Measure::LogEndOffset(p, node) => self.offsets(p, node.as_ref(), ClusterState::log_end),
            Measure::State(target) => {
                let states = self.hosts(target).into_iter().map(|host| self.view.state(host));
                Some(states.map(|state: NodeState| OperandValue::State(state.name())).collect())
            }
            Measure::Acked(topic) => Some(vec![OperandValue::Int(self.view.acked(topic) as i64)]),
            Measure::AckedSince(fault) => Some(vec![OperandValue::Int(self.view.acked_since(fault) as i64)]),
            Measure::Caught(fault) => Some(vec![OperandValue::Int(self.view.intercepted(fault) as i64)]),
            Measure::Lag(group) => {
                let lag = self.view.share_lag(group).or_else(|| self.view.group_lag(group))?;
                Some(vec![OperandValue::Int(lag as i64)])
            }
            Measure::Committed(group, p) => {
                self.each(p, |v, p| Some(OperandValue::Int(*v.group(group)?.offsets.get(p)?)))
            }
            Measure::GroupSize(group) => match self.view.group(group) {
                Some(group) if group.is_stable() => Some(vec![OperandValue::Int(group.members.len() as i64)]),
                Some(_) => None,
                None => Some(vec![OperandValue::Int(0)]),
            },
            Measure::Time => Some(vec![OperandValue::Micros(self.now.as_micros())]),
        }
    }

    fn each(
        &self,
        reference: &PartitionRef,
        read: impl Fn(&ClusterView, &TopicPartition) -> Option<OperandValue>,
    ) -> Option<Vec<OperandValue>> {
        partitions(reference, self.view).iter().map(|partition| read(self.view, partition)).collect()
    }

    fn offsets(
        &self,
        reference: &PartitionRef,
        node: Option<&Target>,
        read: impl Fn(&ClusterState, &TopicPartition, Option<HostId>) -> Option<i64>,
    ) -> Option<Vec<OperandValue>> {
        let hosts = match node {
            None => vec![None],
            Some(target) => self.hosts(target).into_iter().map(Some).collect(),
        };
        let partitions = partitions(reference, self.view);
        let pairs = partitions.iter().flat_map(|partition| hosts.iter().map(move |host| (partition, *host)));
        pairs.map(|(partition, host)| read(self.view, partition, host).map(OperandValue::Int)).collect()
    }

    /// Resolves a target. In a condition, `random(...)` selects the same hosts every time.
    fn hosts(&self, target: &Target) -> Vec<HostId> {
        let mut rng = self.plan.seed.stream("condition");
        resolve(target, self.plan, self.view, self.bindings, &mut rng)
    }
}
