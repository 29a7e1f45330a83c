//! Conditions that a fault or phase waits for. They are evaluated on every state change, so they catch states
//! that last for a single event.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{Micros, PartitionRef, Point, Target};

/// A condition. `Display` prints it as it is written in a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Condition {
    /// Holds if all of the conditions hold: `a && b`.
    And(Vec<Condition>),
    /// `a || b || ...`
    Or(Vec<Condition>),
    /// Holds if the inner condition does not: `!a`.
    Not(Box<Condition>),
    /// `left op right`. The parser checks that the two sides have comparable types. With wildcards or a
    /// target of several nodes, the comparison must hold for each.
    Compare { left: Operand, op: Compare, right: Operand },
    /// `event(isr.proposed, partition=orders/0, node=leader(orders/0))`: true only at the event that matches
    /// the injection point.
    Event(Point),
    /// `drained`: producers have nothing buffered or in flight and consumers have read up to the high
    /// watermark.
    Drained,
    /// `all_isr_full`: every partition has a leader and all its replicas in the committed ISR.
    AllIsrFull,
}

/// A comparison operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Compare {
    /// `==`
    Equal,
    /// `!=`
    NotEqual,
    /// `<`
    Less,
    /// `<=`
    LessOrEqual,
    /// `>`
    Greater,
    /// `>=`
    GreaterOrEqual,
}

impl Compare {
    /// Returns the operator as written in a file.
    pub fn symbol(self) -> &'static str {
        match self {
            Compare::Equal => "==",
            Compare::NotEqual => "!=",
            Compare::Less => "<",
            Compare::LessOrEqual => "<=",
            Compare::Greater => ">",
            Compare::GreaterOrEqual => ">=",
        }
    }

    /// Returns whether `left op right` holds.
    pub fn holds<T: Ord>(self, left: &T, right: &T) -> bool {
        match self {
            Compare::Equal => left == right,
            Compare::NotEqual => left != right,
            Compare::Less => left < right,
            Compare::LessOrEqual => left <= right,
            Compare::Greater => left > right,
            Compare::GreaterOrEqual => left >= right,
        }
    }
}

/// One side of a comparison.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Operand {
    /// A value that is read from the running cluster.
    Measure(Measure),
    /// An integer, such as `2`.
    Int(i64),
    /// `[0, 1]`: a set of broker or controller ids, sorted and without duplicates.
    Set(Vec<u32>),
    /// `none`: no leader.
    None,
    /// A duration such as `10s`, in microseconds.
    Duration(Micros),
    /// A state of a node.
    State(NodeState),
}

/// A value that a condition can read. Cluster state is what the active controller has committed. Offsets are
/// those of the current leader's log unless a node is named.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Measure {
    /// `isr_size(orders/0)`: the number of replicas in the partition's ISR.
    IsrSize(PartitionRef),
    /// `isr(orders/0)`: the broker ids in the partition's ISR.
    Isr(PartitionRef),
    /// `elr(orders/0)`: set of broker ids, the eligible leader replicas (KIP-966).
    Elr(PartitionRef),
    /// `leader(orders/0)`: broker id, or `none`.
    Leader(PartitionRef),
    /// `hw(orders/0)` or `hw(orders/0, broker(1))`: high watermark, an offset.
    HighWatermark(PartitionRef, Option<Target>),
    /// `leo(orders/0)` or `leo(orders/0, broker(1))`: log end offset.
    LogEndOffset(PartitionRef, Option<Target>),
    /// `lso(orders/0)` or `lso(orders/0, broker(1))`: last stable offset.
    LastStableOffset(PartitionRef, Option<Target>),
    /// `epoch(orders/0)`: leader epoch, integer.
    LeaderEpoch(PartitionRef),
    /// `state(broker(1))`: a [`NodeState`].
    State(Target),
    /// `acked(orders)`: records acknowledged to producers so far.
    Acked(String),
    /// `acked_since(starve)`: records acknowledged since this fault first fired; 0 until then.
    AckedSince(String),
    /// `caught(stall)`: the number of messages that this hold, drop, metadata lag or fence fault has
    /// intercepted so far.
    Caught(String),
    /// `voters()`: set of controllers that vote in the metadata quorum, numbered as in `controller(0)`
    /// (KIP-853).
    Voters,
    /// `time()`: simulated time since the run began, a duration.
    Time,
    /// `lag(billing)`: the number of offsets that a group has yet to commit, or a share group's start offsets have
    /// yet to pass, over all its partitions.
    Lag(String),
    /// `committed(billing, orders/0)`: the group's committed offset.
    Committed(String, PartitionRef),
    /// `group_size(billing)`: the number of members in the group's last completed rebalance.
    GroupSize(String),
}

/// The state of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NodeState {
    /// `running`: the process is running and not fenced.
    Running,
    /// `fenced`: the process is running, but the controller has fenced it.
    Fenced,
    /// `paused`: the process is suspended and keeps its memory.
    Paused,
    /// `down`: the process is not running.
    Down,
}

impl NodeState {
    /// Every state with its name in a file.
    pub const ALL: [(&'static str, NodeState); 4] = [
        ("running", NodeState::Running),
        ("fenced", NodeState::Fenced),
        ("paused", NodeState::Paused),
        ("down", NodeState::Down),
    ];

    /// Returns the state's name as written in a file.
    pub fn name(self) -> &'static str {
        match self {
            NodeState::Running => "running",
            NodeState::Fenced => "fenced",
            NodeState::Paused => "paused",
            NodeState::Down => "down",
        }
    }
}

impl Condition {
    /// Returns the times that the condition compares `time()` with.
    pub fn times(&self) -> Vec<Micros> {
        use Operand::Duration;
        match self {
            Condition::And(parts) | Condition::Or(parts) => parts.iter().flat_map(Condition::times).collect(),
            Condition::Not(inner) => inner.times(),
            Condition::Compare { left: Operand::Measure(Measure::Time), right: Duration(time), .. }
            | Condition::Compare { left: Duration(time), right: Operand::Measure(Measure::Time), .. } => {
                vec![*time]
            }
            _ => Vec::new(),
        }
    }

    /// Calls `visit` for every cluster value that the condition reads, such as `isr_size(orders/0)`.
    pub fn visit_measures(&self, visit: &mut dyn FnMut(&Measure)) {
        match self {
            Condition::And(parts) | Condition::Or(parts) => {
                for part in parts.iter() {
                    part.visit_measures(visit);
                }
            }
            Condition::Not(inner) => inner.visit_measures(visit),
            Condition::Compare { left, right, .. } => {
                for side in [left, right] {
                    if let Operand::Measure(measure) = side {
                        visit(measure);
                    }
                }
            }
            Condition::Event(_) | Condition::Drained | Condition::AllIsrFull => {}
        }
    }

    /// Calls `visit` for every event in the condition.
    pub fn visit_events(&self, visit: &mut dyn FnMut(&Point)) {
        match self {
            Condition::And(parts) | Condition::Or(parts) => {
                for part in parts.iter() {
                    part.visit_events(visit);
                }
            }
            Condition::Not(inner) => inner.visit_events(visit),
            Condition::Event(point) => visit(point),
            Condition::Compare { .. } | Condition::Drained | Condition::AllIsrFull => {}
        }
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let joined = |f: &mut fmt::Formatter<'_>, parts: &[Condition], sign: &str| {
            for (index, part) in parts.iter().enumerate() {
                if index > 0 {
                    write!(f, " {sign} ")?;
                }
                match part {
                    Condition::And(_) | Condition::Or(_) => write!(f, "({part})")?,
                    _ => write!(f, "{part}")?,
                }
            }
            Ok(())
        };
        match self {
            Condition::And(parts) => joined(f, parts, "&&"),
            Condition::Or(parts) => joined(f, parts, "||"),
            Condition::Not(inner) => match **inner {
                Condition::Event(_) | Condition::Drained | Condition::AllIsrFull => write!(f, "!{inner}"),
                _ => write!(f, "!({inner})"),
            },
            Condition::Compare { left, op, right } => write!(f, "{left} {} {right}", op.symbol()),
            Condition::Event(point) => {
                write!(f, "event({}", point.point)?;
                if let Some(partition) = &point.partition {
                    write!(f, ", partition={partition}")?;
                }
                if let Some(node) = &point.node {
                    write!(f, ", node={node}")?;
                }
                write!(f, ")")
            }
            Condition::Drained => write!(f, "drained"),
            Condition::AllIsrFull => write!(f, "all_isr_full"),
        }
    }
}

impl fmt::Display for Operand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Operand::Measure(measure) => write!(f, "{measure}"),
            Operand::Int(n) => write!(f, "{n}"),
            Operand::Set(ids) => {
                let ids: Vec<String> = ids.iter().map(u32::to_string).collect();
                write!(f, "[{}]", ids.join(", "))
            }
            Operand::None => write!(f, "none"),
            Operand::Duration(time) => write!(f, "{time}"),
            Operand::State(state) => write!(f, "{}", state.name()),
        }
    }
}

impl fmt::Display for Measure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let offset =
            |f: &mut fmt::Formatter<'_>, name: &str, p: &PartitionRef, node: &Option<Target>| match node {
                Some(node) => write!(f, "{name}({p}, {node})"),
                None => write!(f, "{name}({p})"),
            };
        match self {
            Measure::IsrSize(p) => write!(f, "isr_size({p})"),
            Measure::Isr(p) => write!(f, "isr({p})"),
            Measure::Elr(p) => write!(f, "elr({p})"),
            Measure::Leader(p) => write!(f, "leader({p})"),
            Measure::HighWatermark(p, node) => offset(f, "hw", p, node),
            Measure::LogEndOffset(p, node) => offset(f, "leo", p, node),
            Measure::LastStableOffset(p, node) => offset(f, "lso", p, node),
            Measure::LeaderEpoch(p) => write!(f, "epoch({p})"),
            Measure::State(node) => write!(f, "state({node})"),
            Measure::Acked(topic) => write!(f, "acked({topic})"),
            Measure::AckedSince(fault) => write!(f, "acked_since({fault})"),
            Measure::Caught(fault) => write!(f, "caught({fault})"),
            Measure::Voters => write!(f, "voters()"),
            Measure::Time => write!(f, "time()"),
            Measure::Lag(group) => write!(f, "lag({group})"),
            Measure::Committed(group, p) => write!(f, "committed({group}, {p})"),
            Measure::GroupSize(group) => write!(f, "group_size({group})"),
        }
    }
}
