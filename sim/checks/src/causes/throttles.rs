//! Replication throttles that keep a follower from catching up (KIP-73).

use broker::collections::VecMap;
use broker::config::TopicConfig;
use broker::trace::{MetadataEvent, Observation};
use engine::trace::EventData;
use scenarios::model::ConfigMap;

use super::cause::{BlockReason, Cause};
use super::{Observed, Taint, Taints};
use crate::anomaly::Subject;
use crate::model::{Model, ThrottledFollower};

/// Every value that a throttle config has had in the committed metadata, by resource and name. A broker that
/// is cut off from the controller may still apply an old one.
#[derive(Debug, Default)]
pub(super) struct Throttles(VecMap<(String, String), Vec<String>>);

impl Throttles {
    pub(super) fn observe(&mut self, Observed { event, step, model }: Observed<'_>, taints: &mut Taints) {
        if let EventData::Node(Observation::MetadataCommitted { record, .. }) = &event.data
            && let MetadataEvent::ConfigChanged { resource, name, value: Some(value) } = record
            && step.is_new_metadata
            && name.contains(".replication.throttled.")
        {
            self.0.entry((resource.clone(), name.clone())).or_default().push(value.clone());
        }
        if !event.starts_settle_phase() {
            return;
        }
        for one in model.followers_not_catching_up().iter().filter(|one| self.is_configured(one, model)) {
            let reason = BlockReason::ReplicationThrottle {
                config: one.side.rate_config(),
                rate: one.rate,
                follower: model.name(one.follower),
            };
            let scope = Subject::Replica(one.log, one.follower).over(model.missing_offsets(one));
            taints.add_for_current_event(Taint::new(Cause::Blocked(reason), scope, event.event));
        }
    }

    fn values(&self, resource: String, name: &str) -> &[String] {
        self.0.get(&(resource, name.to_owned())).map_or(&[], Vec::as_slice)
    }

    /// Returns whether the broker that throttles a follower was given that rate, and the topic lists its replica.
    fn is_configured(&self, one: &ThrottledFollower, model: &Model) -> bool {
        let Some(broker) = model.node_of(one.by) else { return false };
        let (side, partition) = (one.side, &model.log(one.log).id.partition);
        let has_rate = |resource| self.values(resource, side.rate_config()).contains(&one.rate.to_string());
        let is_static = model.config().settings.nodes.iter().any(|node| side.rate(node) == Some(one.rate));
        let lists_replica = |list: &String| {
            let config =
                TopicConfig::from_map(&ConfigMap::from([(side.replicas_config().to_owned(), list.clone())]));
            config.is_ok_and(|config| side.applies_to(&config, partition.partition, broker))
        };
        (is_static || has_rate("broker".to_owned()) || has_rate(format!("broker {broker}")))
            && self
                .values(format!("topic {}", partition.topic), side.replicas_config())
                .iter()
                .any(lists_replica)
    }
}

#[cfg(test)]
mod tests {
    use broker::config::ThrottleSide;
    use broker::ids::NodeId;
    use engine::trace::WorldEvent;

    use super::*;
    use crate::CheckResult;
    use crate::fixture::{TraceBuilder, batch, config, log, partition};

    /// Returns the result of `isr-full` if leader 0 throttles broker 2 at 100 bytes per second under these
    /// configs, and the settle phase ends with this ISR.
    fn result(rate: &str, replicas: &str, final_isr: &[i32]) -> CheckResult {
        let (mut trace, side) = (TraceBuilder::started(config()), ThrottleSide::Leader);
        let topic = format!("topic {}", partition().topic);
        for (resource, name, value) in
            [("broker".to_owned(), side.rate_config(), rate), (topic, side.replicas_config(), replicas)]
        {
            trace.commit_metadata(MetadataEvent::ConfigChanged {
                resource,
                name: name.to_owned(),
                value: Some(value.to_owned()),
            });
        }
        trace.elect(Some(0), 0, &[0, 1]);
        for offset in 0..4 {
            trace.write(0, &[1], batch(offset, 1, 0, 1)).commit(0, 0, offset, offset + 1);
            trace
                .node(0, Observation::ReplicaThrottled { log: log(), follower: NodeId(2), side, rate: 100 })
                .wait(10_000);
        }
        trace.event(None, EventData::World(WorldEvent::PhaseStarted { name: "settle".to_owned() }));
        trace.elect(Some(0), 0, final_isr);
        trace.verdict_after(60_000, "isr-full").result
    }

    #[test]
    fn a_configured_throttle_explains_a_lagging_follower() {
        assert_eq!(result("100", "0:0", &[0, 1, 2]), CheckResult::PermittedLoss);
    }

    #[test]
    fn a_throttle_with_another_rate_or_replica_explains_nothing() {
        assert_eq!(result("200", "0:0", &[0, 1, 2]), CheckResult::Violated);
        assert_eq!(result("100", "0:1", &[0, 1, 2]), CheckResult::Violated);
    }

    #[test]
    fn the_follower_must_rejoin_once_the_throttle_is_removed() {
        assert_eq!(result("100", "0:0", &[0, 1]), CheckResult::Violated);
    }
}
