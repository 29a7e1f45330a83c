//! Sets and removes replication throttles as an operator does (KIP-73).

use broker::collections::{VecMap, VecSet};
use broker::config::ThrottleSide;
use broker::ids::TopicPartition;
use plan::{HostId, Plan};

use super::view::ClusterView;
use crate::client::{AdminStep, AdminTask, ConfigTarget};
use crate::world::Control;

/// The default of the leader and follower replication throttle rates: no limit.
const UNLIMITED: u64 = i64::MAX as u64;

fn set_rates(broker: i32, rate: u64) -> AdminStep {
    let configs = ThrottleSide::ALL.map(|side| (side.rate_config().to_owned(), rate.to_string()));
    AdminStep::Alter { whose: ConfigTarget::Broker(Some(broker)), configs: configs.into() }
}

/// Returns the steps of a reassignment to `replicas` with a throttle of `rate` bytes per second. The present
/// replicas are throttled as leaders and the new ones as followers, as by `kafka-reassign-partitions
/// --throttle`. Afterwards the throttle is removed, as by `--verify`.
pub(super) fn throttled(
    mut reassignment: Vec<AdminStep>,
    partitions: &[TopicPartition],
    replicas: &[i32],
    rate: u64,
    view: &ClusterView,
) -> Vec<AdminStep> {
    let Some(first) = partitions.first() else { return reassignment };
    let mut leaders = Vec::new();
    let mut followers = Vec::new();
    let mut brokers = VecSet::new();
    for partition in partitions {
        let present: Vec<i32> =
            view.partition(partition).iter().flat_map(|state| &state.replicas).map(|id| id.0).collect();
        let pair = |broker: &i32| format!("{}:{broker}", partition.partition);
        leaders.extend(present.iter().map(pair));
        let added = replicas.iter().filter(|id| !present.contains(id));
        followers.extend(added.clone().map(pair));
        if let Some(AdminStep::AwaitReplicas { in_sync, .. }) = reassignment.last_mut()
            && present.iter().all(|id| replicas.contains(id))
        {
            in_sync.extend(added.map(|broker| (partition.partition, *broker)));
        }
        brokers.extend(present.iter().chain(replicas).copied());
    }
    let configure = |lists: [String; 2], rate| {
        let configs =
            ThrottleSide::ALL.iter().map(|side| side.replicas_config().to_owned()).zip(lists).collect();
        let topic = AdminStep::Alter { whose: ConfigTarget::Topic(first.topic.to_string()), configs };
        std::iter::once(topic).chain(brokers.iter().map(move |broker: &i32| set_rates(*broker, rate)))
    };
    let set = configure([leaders.join(","), followers.join(",")], rate);
    set.chain(reassignment).chain(configure(Default::default(), UNLIMITED)).collect()
}

/// Removes throttles in the settle phase, so that the final checks apply to every replica. `isr-full` has
/// reported by then the followers that a throttle kept from catching up.
#[derive(Debug, Default)]
pub(super) struct ThrottleRemoval {
    /// How often each broker had throttled a replica when its throttle was last removed.
    handled: VecMap<HostId, u64>,
}

impl ThrottleRemoval {
    /// Removes the rates of the brokers that have throttled a replica since the last call.
    pub(super) fn run(&mut self, plan: &Plan, view: &ClusterView, control: &mut dyn Control) {
        for (host, count) in &view.throttled {
            if self.handled.insert(*host, *count) != Some(*count)
                && let Some((operator, broker)) = plan.operator.zip(plan.node_id(*host))
            {
                let steps = vec![set_rates(broker.0, UNLIMITED)];
                control.deliver(
                    operator,
                    AdminTask { fault: "throttle removal".to_owned(), n: 1, steps }.to_input(),
                );
            }
        }
    }
}
