//! Estimates how close a cluster is to losing committed records.

use broker::trace::PartitionSnapshot;
use state::cluster::ReplicaOffsets;

use super::ClusterView;

/// The properties of a replica that determine whether it can lead, and with what data.
#[derive(Debug, Clone, Copy)]
struct ReplicaStatus {
    /// Whether its log contains everything that was ever committed.
    has_all: bool,
    /// Whether it is in the ISR or an eligible leader replica.
    may_lead: bool,
    is_in_service: bool,
}

impl ClusterView {
    /// Returns the minimum number of state changes until some partition can only be led by a replica that
    /// lacks committed records; `None` without partitions. Logs are compared only by length: this is a search
    /// heuristic, not a check.
    pub fn distance_to_loss(&self) -> Option<u32> {
        let of_each = self.partitions.iter().filter_map(|(name, partition)| {
            distance(&self.replica_statuses(&partition.state, self.replicas.get(name)?))
        });
        of_each.min()
    }

    /// Returns the state of each replica of a partition.
    fn replica_statuses(&self, state: &PartitionSnapshot, replicas: &[ReplicaOffsets]) -> Vec<ReplicaStatus> {
        let committed = replicas.iter().map(|replica| replica.committed).max().unwrap_or(0);
        let replica_statuses = state.replicas.iter().filter_map(|node| {
            let host = self.host_of(*node)?;
            Some(ReplicaStatus {
                has_all: replicas[host.0 as usize].log_end >= committed,
                may_lead: state.isr.contains(node) || state.elr.contains(node),
                is_in_service: self.is_in_service(host),
            })
        });
        replica_statuses.collect()
    }
}

/// Returns the minimum number of replica state changes until a partition loses committed records: one replica
/// must lack records, be electable and be in service, and every complete electable replica must fail.
fn distance(replica_statuses: &[ReplicaStatus]) -> Option<u32> {
    let guards =
        |replica: &ReplicaStatus| u32::from(replica.has_all && replica.may_lead && replica.is_in_service);
    let all: u32 = replica_statuses.iter().map(guards).sum();
    let steps_for = |replica: &ReplicaStatus| {
        u32::from(replica.has_all) + u32::from(!replica.may_lead) + u32::from(!replica.is_in_service)
    };
    replica_statuses.iter().map(|replica| steps_for(replica) + all - guards(replica)).min()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_lost_replica_reduces_the_distance_to_loss() {
        let whole = ReplicaStatus { has_all: true, may_lead: true, is_in_service: true };
        let down = ReplicaStatus { is_in_service: false, ..whole };
        let empty = ReplicaStatus { has_all: false, ..whole };
        assert_eq!(distance(&[whole, whole, whole]), Some(3));
        assert_eq!(distance(&[whole, whole, down]), Some(2));
        assert_eq!(distance(&[down, down, ReplicaStatus { may_lead: false, ..empty }]), Some(1));
        assert_eq!(distance(&[down, down, empty]), Some(0));
    }
}
