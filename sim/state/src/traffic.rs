//! The traffic that a network fault affects.

use scenarios::model::{FaultAction, Links, PartitionShape, Target};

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
    pub fn of(action: &FaultAction) -> Option<Traffic> {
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
        let sides: Vec<_> = action.targets().into_iter().map(Traffic::at).collect();
        match sides[..] {
            [Some(Traffic::Nodes), Some(Traffic::Nodes)] => Some(Traffic::Nodes),
            _ => {
                if sides.contains(&Some(Traffic::Clients)) {
                    Some(Traffic::Clients)
                } else {
                    None
                }
            }
        }
    }

    /// Returns whether a target has only clients or only nodes; `None` if it may have both.
    fn at(target: &Target) -> Option<Traffic> {
        match target {
            Target::Client(_) | Target::Members(_) | Target::Clients => Some(Traffic::Clients),
            Target::Random { of, .. } | Target::Minus(of, _) | Target::Intersection(of, _) => Traffic::at(of),
            Target::Union(left, right) => {
                Traffic::at(left).filter(|traffic| Traffic::at(right) == Some(*traffic))
            }
            Target::Bound(_) => None,
            _ => Some(Traffic::Nodes),
        }
    }
}
