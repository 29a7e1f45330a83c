//! Estimates how close a cluster is to losing committed records.

use broker::trace::PartitionFact;

use super::{ClusterView, Replica};

/// The properties of a replica that determine whether it can lead, and with what data.
#[derive(Debug, Clone, Copy)]
struct Support {
    /// Whether its log contains everything that was ever committed.
    has_all: bool,
    /// Whether it is in the ISR or an eligible leader replica.
    may_lead: bool,
    is_at_work: bool,
}

impl ClusterView {
    /// Returns the minimum number of state changes until some partition can only be led by a replica that
    /// lacks committed records; `None` without partitions. Logs are compared only by length: this is a search
    /// heuristic, not a check.
    pub fn distance_to_loss(&self) -> Option<u32> {
        let of_each = self.partitions.iter().filter_map(|(name, partition)| {
            distance(&self.supports(&partition.state, self.replicas.get(name)?))
        });
        of_each.min()
    }

    /// Returns the state of each replica of a partition.
    fn supports(&self, state: &PartitionFact, replicas: &[Replica]) -> Vec<Support> {
        let committed = replicas.iter().map(|replica| replica.committed).max().unwrap_or(0);
        let supports = state.replicas.iter().filter_map(|node| {
            let host = self.host_of(*node)?;
            Some(Support {
                has_all: replicas[host.0 as usize].log_end >= committed,
                may_lead: state.isr.contains(node) || state.elr.contains(node),
                is_at_work: self.is_at_work(host),
            })
        });
        supports.collect()
    }
}

/// Returns the minimum number of replica state changes until a partition loses committed records: one replica
/// must lack records, be electable and be in service, and every complete electable replica must fail.
fn distance(supports: &[Support]) -> Option<u32> {
    let guards = |one: &Support| u32::from(one.has_all && one.may_lead && one.is_at_work);
    let all: u32 = supports.iter().map(guards).sum();
    let own = |one: &Support| u32::from(one.has_all) + u32::from(!one.may_lead) + u32::from(!one.is_at_work);
    supports.iter().map(|one| own(one) + all - guards(one)).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_lost_replica_reduces_the_distance_to_loss() {
        let whole = Support { has_all: true, may_lead: true, is_at_work: true };
        let (down, empty) = (Support { is_at_work: false, ..whole }, Support { has_all: false, ..whole });
        assert_eq!(distance(&[whole, whole, whole]), Some(3));
        assert_eq!(distance(&[whole, whole, down]), Some(2));
        assert_eq!(distance(&[down, down, Support { may_lead: false, ..empty }]), Some(1));
        assert_eq!(distance(&[down, down, empty]), Some(0));
    }
}
