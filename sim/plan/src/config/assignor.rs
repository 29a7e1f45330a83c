//! The values of `partition.assignment.strategy`.

/// A partition assignment strategy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Assignor {
    /// Consecutive partitions per topic; the first members get one more (`RangeAssignor`).
    Range,
    /// All partitions of all topics in turn (`RoundRobinAssignor`).
    RoundRobin,
    /// Balanced assignments with as few moves as possible (`StickyAssignor`).
    Sticky,
    /// Like [`Assignor::Sticky`], but members keep reading their retained partitions during a rebalance
    /// (`CooperativeStickyAssignor`).
    CooperativeSticky,
}

impl Assignor {
    /// Every assignor.
    pub const ALL: [Assignor; 4] =
        [Assignor::Range, Assignor::RoundRobin, Assignor::Sticky, Assignor::CooperativeSticky];

    /// Returns the protocol name used in JoinGroup.
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Range => "range",
            Assignor::RoundRobin => "roundrobin",
            Assignor::Sticky => "sticky",
            Assignor::CooperativeSticky => "cooperative-sticky",
        }
    }

    /// Returns the assignor with this protocol name or Java class name.
    pub fn find(name: &str) -> Option<Assignor> {
        let class = name.strip_prefix("org.apache.kafka.clients.consumer.");
        Assignor::ALL.into_iter().find(|assignor| assignor.name() == name || class == Some(assignor.class()))
    }

    /// Returns the name of the Java class, without its package.
    pub fn class(self) -> &'static str {
        match self {
            Assignor::Range => "RangeAssignor",
            Assignor::RoundRobin => "RoundRobinAssignor",
            Assignor::Sticky => "StickyAssignor",
            Assignor::CooperativeSticky => "CooperativeStickyAssignor",
        }
    }
}
