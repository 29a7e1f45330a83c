//! Replication throttles that keep a follower from catching up (KIP-73).

use std::collections::VecDeque;

use broker::collections::{VecMap, VecSet};
use broker::config::ThrottleSide;
use broker::time::{Duration, Instant};
use broker::trace::{AppendRole, Observation};
use plan::HostId;
use plan::trace::EventData;
use state::{Model, ThrottledFollower};

use crate::anomaly::Subject;
use crate::causes::blocked::BlockReason;
use crate::causes::{Cause, Context, Detector, Observed, Taint, Taints};

/// How long an exceeded rate still explains a lagging follower. Source: ours.
const EFFECT_TIME: Duration = Duration::from_secs(30);
/// The minimum time between two measurements of an exceeded rate.
const MEASURE_INTERVAL: Duration = Duration::from_secs(5);

/// A batch that a follower appended.
#[derive(Debug)]
struct Transfer {
    at: Instant,
    log: usize,
    leader: Option<HostId>,
    follower: HostId,
    bytes: u32,
}

/// The replication traffic as the checker measures it.
#[derive(Debug, Default)]
pub struct Throttles {
    /// The transfers of the last quota window, oldest first.
    transfers: VecDeque<Transfer>,
    /// When each broker last throttled a follower with enough traffic to exceed its rate.
    exceeded_at: VecMap<(HostId, ThrottleSide), Instant>,
}

/// Returns the shortest and the longest period over which a broker computes its rate.
fn quota_window(model: &Model) -> (Duration, Duration) {
    (model.config().replication_quota_windows(-1).0, model.config().replication_quota_windows(2).1)
}

impl Detector for Throttles {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, taints: &mut Taints) {
        self.count_transfer(observed);
        let Observed { event, model, .. } = observed;
        match &event.data {
            EventData::Node(Observation::ReplicaThrottled { side, rate, .. }) => {
                let Some(by) = event.host else { return };
                if !self.was_exceeded(by, *side, MEASURE_INTERVAL, model)
                    && self.may_exceed(by, *side, *rate, model)
                {
                    self.exceeded_at.insert((by, *side), event.at);
                }
            }
            _ if event.starts_settle_phase() => self.record_lagging(observed, taints),
            _ => {}
        }
    }
}

impl Throttles {
    /// Records a follower's append, once a throttle has been configured.
    fn count_transfer(&mut self, Observed { event, step, model }: Observed<'_>) {
        if let EventData::Node(Observation::Appended { role: AppendRole::Follower, batch, .. }) = &event.data
            && model.has_throttle_configs()
            && let Some((log, follower)) = step.log.zip(event.host)
        {
            let (at, leader, (_, window)) = (event.at, model.leader_of(model.log(log)), quota_window(model));
            while self.transfers.front().is_some_and(|oldest| at - oldest.at > window) {
                self.transfers.pop_front();
            }
            self.transfers.push_back(Transfer { at, log, leader, follower, bytes: batch.bytes });
        }
    }

    fn was_exceeded(&self, by: HostId, side: ThrottleSide, within: Duration, model: &Model) -> bool {
        self.exceeded_at.get(&(by, side)).is_some_and(|at| model.now() - *at <= within)
    }

    /// Returns whether a broker's throttled traffic can exceed a rate. Up to half of a Fetch response can be
    /// a partial batch, which is not appended. A leader also counts the responses that a fault loses.
    fn may_exceed(&self, by: HostId, side: ThrottleSide, rate: i64, model: &Model) -> bool {
        let (shortest, longest) = quota_window(model);
        let logs: VecSet<usize> = model
            .logs()
            .map(|(log, _)| log)
            .filter(|log| model.is_throttled_replica(*log, by, side, model.ago(longest)))
            .collect();
        let own = self.transfers.iter().filter(|transfer| match side {
            ThrottleSide::Leader => transfer.leader == Some(by),
            ThrottleSide::Follower => transfer.follower == by,
        });
        let bytes: u64 = own
            .filter(|transfer| logs.contains(&transfer.log))
            .map(|transfer| u64::from(transfer.bytes))
            .sum();
        2 * bytes >= rate.unsigned_abs().saturating_mul(shortest.as_secs())
            || side == ThrottleSide::Leader && !model.is_fault_free_for(longest, &[])
    }

    fn record_lagging(&self, Observed { event, model, .. }: Observed<'_>, taints: &mut Taints) {
        let is_legitimate = |follower: &&ThrottledFollower| {
            let at = model.last_throttled_at(follower);
            model
                .broker_configs_on(follower.by, at)
                .any(|config| follower.side.rate(config) == Some(follower.rate))
                && model.is_throttled_replica(follower.log, follower.by, follower.side, at)
                && self.was_exceeded(follower.by, follower.side, EFFECT_TIME, model)
        };
        for follower in model.followers_not_catching_up().iter().filter(is_legitimate) {
            let state = model.log(follower.log).partition.as_ref().zip(model.node_of(follower.follower));
            let reason = BlockReason::ReplicationThrottle {
                config: follower.side.rate_config(),
                rate: follower.rate,
                follower: model.name(follower.follower),
                is_new: state.is_some_and(|(state, node)| state.adding.contains(&node)),
            };
            let scope =
                Subject::Replica(follower.log, follower.follower).over(model.missing_offsets(follower));
            taints.add_for_current_event(Taint::new(Cause::Blocked(reason), scope, event.event));
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::ids::NodeId;
    use broker::trace::{ConfigResource, MetadataEvent};
    use plan::trace::WorldEvent;
    use scenarios::model::{AlterTarget, ConfigMap, Operation};

    use super::*;
    use crate::fixture::Outcome;
    use crate::fixture::{ConfigEdits, TraceBuilder, batch, config, log};

    /// Returns the result of `isr-full` if leader 0 throttles broker 2 at 100 bytes per second, the rate in the
    /// metadata, after the operator has set these configs. The leader writes this many records every 10 s,
    /// and the settle phase ends with this ISR.
    fn result(rates: &[&str], replicas: &str, records: i64, final_isr: &[i32]) -> Outcome {
        let (mut config, side) = (config(), ThrottleSide::Leader);
        let config_with = |name: &str, value: &str| ConfigMap::from([(name.to_owned(), value.to_owned())]);
        config = config.with_setting(side.replicas_config(), replicas);
        for rate in rates {
            config = config.with_operation(
                rate,
                Operation::Alter {
                    whose: AlterTarget::Brokers,
                    config: config_with(side.rate_config(), rate),
                },
            );
        }
        let mut trace = TraceBuilder::started(config);
        trace.commit_metadata(MetadataEvent::ConfigChanged {
            resource: ConfigResource::Brokers,
            name: side.rate_config().to_owned(),
            value: Some("100".to_owned()),
        });
        for rate in rates {
            trace.operate(rate);
        }
        trace.elect(Some(0), 0, &[0, 1]);
        for offset in (0..4).map(|n| n * records) {
            trace.write(0, &[1], batch(offset, records, 0, 1)).commit(0, 0, offset, offset + records);
            trace
                .node(0, Observation::ReplicaThrottled { log: log(), follower: NodeId(2), side, rate: 100 })
                .wait(10_000);
        }
        trace.event(None, EventData::World(WorldEvent::PhaseStarted { name: "settle".to_owned() }));
        trace.elect(Some(0), 0, final_isr);
        trace.verdict_after(60_000, "isr-full").outcome()
    }

    #[test]
    fn a_configured_throttle_explains_a_lagging_follower() {
        assert_eq!(result(&["100"], "0:0", 20, &[0, 1, 2]), Outcome::Harm);
    }

    #[test]
    fn a_throttle_with_another_rate_or_replica_explains_nothing() {
        assert_eq!(result(&["200"], "0:0", 20, &[0, 1, 2]), Outcome::Violated);
        assert_eq!(result(&["100"], "0:1", 20, &[0, 1, 2]), Outcome::Violated);
    }

    #[test]
    fn a_rate_that_only_the_controller_reports_explains_nothing() {
        assert_eq!(result(&[], "0:0", 20, &[0, 1, 2]), Outcome::Violated);
    }

    #[test]
    fn the_follower_must_rejoin_once_the_throttle_is_removed() {
        assert_eq!(result(&["100"], "0:0", 20, &[0, 1]), Outcome::Violated);
    }

    #[test]
    fn a_rate_that_the_traffic_does_not_reach_explains_nothing() {
        assert_eq!(result(&["100"], "0:0", 2, &[0, 1, 2]), Outcome::Violated);
    }

    #[test]
    fn a_rate_that_was_replaced_explains_nothing() {
        assert_eq!(result(&["100", "900"], "0:0", 20, &[0, 1, 2]), Outcome::Violated);
    }
}
