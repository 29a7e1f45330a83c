//! Fault targets. A target is a set of nodes or clients, resolved when the fault fires and fixed from then
//! on.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A target expression. `Display` prints it as it is written in a file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Target {
    /// `broker(2)`: one broker.
    Broker(u32),
    /// `controller(0)`: one controller, or in ZooKeeper mode without a migration one ZooKeeper server.
    Controller(u32),
    /// `zookeeper(0)`: one ZooKeeper server.
    Zookeeper(u32),
    /// `zookeepers` (also `zookeeper`): all ZooKeeper servers.
    Zookeepers,
    /// `zookeeper_leader`: the leader of the ZooKeeper ensemble; empty while there is none.
    ZookeeperLeader,
    /// `client(p-1)`: one client, by name.
    Client(String),
    /// `rack(a)`: the brokers of a rack.
    Rack(String),
    /// `leader(orders/0)`: the partition's leader; empty while there is none.
    Leader(PartitionRef),
    /// `follower(orders/0)`: replicas that do not lead.
    Follower(PartitionRef),
    /// `isr_follower(orders/0)`: followers in the committed ISR.
    IsrFollower(PartitionRef),
    /// `non_isr(orders/0)`: replicas outside of the committed ISR.
    NonIsr(PartitionRef),
    /// `replica(orders/0, 1)`: the replica at this 0-based index of the assignment.
    Replica(PartitionRef, u32),
    /// `preferred_leader(orders/0)`: the first replica of the assignment.
    PreferredLeader(PartitionRef),
    /// `active_controller`: the leader of the metadata quorum, or in ZooKeeper mode the broker that is
    /// controller; empty while there is none.
    ActiveController,
    /// `members(billing)`: the clients of a group, whether or not they have currently joined it.
    Members(String),
    /// `coordinator(group:billing)`: the broker that coordinates a group; empty while there is none.
    Coordinator(String),
    /// `coordinator(txn:copy-0)`: the broker that coordinates the transactions of this id; empty while there
    /// is none.
    TransactionCoordinator(String),
    /// `coordinator(share:jobs:orders/0)`: the broker that stores the state of a share group in a partition; empty while
    /// there is none.
    ShareCoordinator(String, PartitionRef),
    /// `brokers` (also `broker`): all brokers.
    Brokers,
    /// `controllers` (also `controller`): all controllers, or in ZooKeeper mode without a migration all
    /// ZooKeeper servers.
    Controllers,
    /// `clients` (also `client`): all clients.
    Clients,
    /// `random(EXPR)` or `random(n, EXPR)`: `count` (by default 1) distinct random members, or all if there
    /// are fewer.
    Random { count: u32, of: Box<Target> },
    /// `a + b`: the union of two targets.
    Union(Box<Target>, Box<Target>),
    /// `a - b`: the members of `a` that are not in `b`.
    Minus(Box<Target>, Box<Target>),
    /// `a & b`: the intersection of two targets.
    Intersection(Box<Target>, Box<Target>),
    /// `$victim`: the hosts that a fault bound with `as = "victim"`; empty until it fires.
    Bound(String),
}

impl Target {
    /// Returns the target for all nodes: `brokers + controllers`.
    pub fn nodes() -> Target {
        Target::Brokers + Target::Controllers
    }

    /// Returns the target for `count` random members of this one.
    pub fn random(self, count: u32) -> Target {
        Target::Random { count, of: Box::new(self) }
    }

    /// Calls `visit` for this target and for every target inside it.
    pub fn walk(&self, visit: &mut dyn FnMut(&Target)) {
        visit(self);
        match self {
            Target::Random { of, .. } => of.walk(visit),
            Target::Union(a, b) | Target::Minus(a, b) | Target::Intersection(a, b) => {
                a.walk(visit);
                b.walk(visit);
            }
            _ => {}
        }
    }

    /// Returns the partition that this target refers to, if any.
    pub fn partition(&self) -> Option<&PartitionRef> {
        match self {
            Target::Leader(p)
            | Target::Follower(p)
            | Target::IsrFollower(p)
            | Target::NonIsr(p)
            | Target::Replica(p, _)
            | Target::ShareCoordinator(_, p)
            | Target::PreferredLeader(p) => Some(p),
            _ => None,
        }
    }

    /// Returns whether the matching hosts are known before the run: the expression has no role such as
    /// `leader(...)`, no `$name` and no random choice.
    pub fn is_static(&self) -> bool {
        let mut is_static = true;
        self.walk(&mut |target| {
            is_static &= target.partition().is_none()
                && !matches!(
                    target,
                    Target::ActiveController
                        | Target::ZookeeperLeader
                        | Target::Coordinator(_)
                        | Target::TransactionCoordinator(_)
                        | Target::Random { .. }
                        | Target::Bound(_)
                );
        });
        is_static
    }
}

impl std::ops::Add for Target {
    type Output = Target;

    fn add(self, other: Target) -> Target {
        Target::Union(Box::new(self), Box::new(other))
    }
}

impl std::ops::Sub for Target {
    type Output = Target;

    fn sub(self, other: Target) -> Target {
        Target::Minus(Box::new(self), Box::new(other))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Broker(id) => write!(f, "broker({id})"),
            Target::Controller(id) => write!(f, "controller({id})"),
            Target::Zookeeper(id) => write!(f, "zookeeper({id})"),
            Target::Zookeepers => write!(f, "zookeepers"),
            Target::ZookeeperLeader => write!(f, "zookeeper_leader"),
            Target::Client(name) => write!(f, "client({name})"),
            Target::Rack(name) => write!(f, "rack({name})"),
            Target::Leader(p) => write!(f, "leader({p})"),
            Target::Follower(p) => write!(f, "follower({p})"),
            Target::IsrFollower(p) => write!(f, "isr_follower({p})"),
            Target::NonIsr(p) => write!(f, "non_isr({p})"),
            Target::Replica(p, index) => write!(f, "replica({p}, {index})"),
            Target::PreferredLeader(p) => write!(f, "preferred_leader({p})"),
            Target::ActiveController => write!(f, "active_controller"),
            Target::Coordinator(group) => write!(f, "coordinator(group:{group})"),
            Target::TransactionCoordinator(id) => write!(f, "coordinator(txn:{id})"),
            Target::ShareCoordinator(id, partition) => write!(f, "coordinator(share:{id}:{partition})"),
            Target::Members(group) => write!(f, "members({group})"),
            Target::Brokers => write!(f, "brokers"),
            Target::Controllers => write!(f, "controllers"),
            Target::Clients => write!(f, "clients"),
            Target::Random { count: 1, of } => write!(f, "random({of})"),
            Target::Random { count, of } => write!(f, "random({count}, {of})"),
            Target::Union(a, b) => write!(f, "{a} + {}", Operand(b)),
            Target::Minus(a, b) => write!(f, "{a} - {}", Operand(b)),
            Target::Intersection(a, b) => write!(f, "{} & {}", Operand(a), Operand(b)),
            Target::Bound(name) => write!(f, "${name}"),
        }
    }
}

/// A set expression inside another one, in parentheses where it needs them.
struct Operand<'a>(&'a Target);

impl fmt::Display for Operand<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Target::Union(..) | Target::Minus(..) | Target::Intersection(..) => write!(f, "({})", self.0),
            plain => write!(f, "{plain}"),
        }
    }
}

/// A reference to partitions: `orders/0`, or `orders/*` for all partitions of the topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct PartitionRef {
    /// Topic name.
    pub topic: String,
    /// The selected partitions of the topic.
    pub partition: PartitionIndex,
}

/// One partition or all of a topic.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum PartitionIndex {
    /// One partition, as in `/3`.
    One(u32),
    /// All partitions: `/*`. A target is then the union over them, and a condition must hold for each.
    All,
}

impl PartitionRef {
    /// Creates a reference to one partition of a topic.
    pub fn new(topic: &str, index: u32) -> PartitionRef {
        PartitionRef { topic: topic.to_owned(), partition: PartitionIndex::One(index) }
    }
}

impl fmt::Display for PartitionRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.partition {
            PartitionIndex::One(index) => write!(f, "{}/{index}", self.topic),
            PartitionIndex::All => write!(f, "{}/*", self.topic),
        }
    }
}
