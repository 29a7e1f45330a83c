//! The rules for the failure of a whole rack, zone or site. They apply only to clusters that have racks.

use reports::model::CauseKind::{CommittedSuffixLost, MetadataLost};
use reports::model::FailureMode::{self, RackLoss, RackOutage};

use super::remedy::Change;
use super::rules::{Rule, Setting, with_remedy};
use super::settings::{Log, Quorum};
use crate::history::Acks;
use crate::plan::{HostId, Plan, PlannedTopic};

/// The failure modes that need racks.
pub(super) const FAILURE_MODES: [FailureMode; 2] = [RackOutage, RackLoss];

/// The condition under which the loss of a rack loses records that have replicas elsewhere.
pub(super) const IN_SYNC_IN_RACK: &str = "while all in-sync replicas are in that rack";

/// Returns the largest number of these hosts that share a rack.
pub(super) fn most_in_one_rack(plan: &Plan, hosts: &[HostId]) -> usize {
    let counts = plan.racks.values().map(|rack| hosts.iter().filter(|host| rack.contains(host)).count());
    counts.max().unwrap_or(0)
}

/// Returns the number of these hosts that are in no rack.
pub(super) fn without_rack(plan: &Plan, hosts: &[HostId]) -> usize {
    hosts.iter().filter(|host| plan.racks.values().all(|rack| !rack.contains(host))).count()
}

/// Returns the most replicas that a partition of the topic can have in one rack.
pub(super) fn most_replicas_in_one_rack(plan: &Plan, topic: &PlannedTopic) -> usize {
    let mut brokers = plan.brokers();
    if let Some(assignment) = &topic.assignment {
        let hosts = |ids: &[u32]| Vec::from_iter(ids.iter().filter_map(|id| plan.broker(*id)));
        return assignment.iter().map(|ids| most_in_one_rack(plan, &hosts(ids))).max().unwrap_or(0);
    }
    // The controller takes one broker from each rack in turn (KIP-36). Brokers without a rack count as one.
    brokers.retain(|broker| !plan.standby.contains(broker));
    let sizes = plan.racks.values().map(|rack| brokers.iter().filter(|host| rack.contains(host)).count());
    let sizes: Vec<usize> = sizes.chain([without_rack(plan, &brokers)]).collect();
    let placed = |turns: usize| sizes.iter().map(|size| turns.min(*size)).sum::<usize>();
    let largest = most_in_one_rack(plan, &brokers);
    (1..largest).find(|turns| placed(*turns) >= topic.replication_factor as usize).unwrap_or(largest)
}

/// The rules for the placement of replicas.
pub(super) const LOGS: &[Rule<Log>] = &[
    Rule {
        modes: &[RackOutage],
        effect: "cannot be written until the rack is back",
        setting: |log| {
            let needed = if log.writer.config.acks == Acks::All { log.min_isr } else { 1 };
            if log.replicas >= log.most_in_rack + needed {
                return None;
            }
            Some(with_remedy(placement(log), Change::ThreeRacks(log.replication_keys)))
        },
        causes: &[],
        source: "KIP-36",
    },
    Rule {
        modes: &[RackLoss],
        effect: "may be lost",
        setting: |log| {
            // The other racks must still be able to satisfy the higher minimum.
            let remedy = match log.most_in_rack * 2 < log.replicas {
                true => Change::MinIsr(log.replication_keys.min_isr, log.most_in_rack + 1),
                false => Change::ThreeRacks(log.replication_keys),
            };
            let condition = (log.most_in_rack < log.replicas).then_some(IN_SYNC_IN_RACK);
            if log.most_in_rack < log.min_isr {
                return None;
            }
            Some(Setting { condition, ..with_remedy(placement(log), remedy) })
        },
        causes: &[CommittedSuffixLost],
        source: "KIP-36, KIP-966",
    },
];

/// The rules for the placement of controllers. One whose rack is not given may be in any rack.
pub(super) const QUORUM: &[Rule<Quorum>] = &[
    Rule {
        modes: &[RackOutage],
        effect: "cannot change while half of the controllers are down, so no leader can be elected",
        setting: voters_in_one_rack,
        causes: &[],
        source: "KIP-595",
    },
    Rule {
        modes: &[RackLoss],
        effect: "may be lost with half of the controllers, and the others cannot form a quorum",
        setting: voters_in_one_rack,
        causes: &[MetadataLost],
        source: "KIP-595, KIP-853",
    },
];

fn placement(log: &Log) -> String {
    let Log { most_in_rack, replicas, min_isr, replication_keys, .. } = log;
    format!("{most_in_rack} of {replicas} replicas in one rack with {}={min_isr}", replication_keys.min_isr)
}

/// Returns the placement of the controllers if the loss of one rack can leave them without a majority.
pub(super) fn voters_in_one_rack(quorum: &Quorum) -> Option<Setting> {
    let Quorum { voters, most_in_rack, without_rack, noun, .. } = *quorum;
    let because = match most_in_rack * 2 >= voters {
        true => format!("{most_in_rack} of {voters} {noun}s in one rack"),
        false => format!("{noun}s without a rack in [cluster] controller_racks"),
    };
    if (most_in_rack + without_rack) * 2 < voters {
        return None;
    }
    Some(with_remedy(because, format!("3 {noun}s in 3 racks")))
}
