//! `replication-throttled` (KIP-73): a reassignment copies no faster than its throttle allows.

use broker::collections::{VecMap, VecSet};
use broker::ids::TopicPartition;
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use scenarios::model::Operation;
use state::{Model, ModelStep};
use thiserror::Error;

use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum ThrottleViolation {
    #[error(
        "{partition}: {host} fetched again after {bytes} bytes within {} s, expected at most {limit} with a \
         throttle of {rate} bytes/s",
        window.as_secs()
    )]
    RateExceeded {
        partition: TopicPartition,
        host: String,
        bytes: u64,
        window: Duration,
        limit: u64,
        rate: u64,
    },
}

/// The longest time from a leader's Fetch response to the follower's append. Source: ours.
const DELIVERY_TIME: Duration = Duration::from_secs(1);

/// Checks that a replica which a throttled reassignment adds gets records only while those of the last quota window are
/// within the rate. Source: KIP-73, `ReplicaManager.shouldLeaderThrottle`.
///
/// Limit (checks): `replication-throttled` covers a reassignment in KRaft mode that is the first request of an operator,
/// until the next fault.
#[derive(Debug, Default)]
pub struct ReplicationThrottled {
    /// By log and new replica, the time and the bytes of each recent append.
    appends: VecMap<(usize, HostId), Vec<(Instant, u64)>>,
    reported: VecSet<usize>,
}

/// Returns the throttle of the reassignment that is adding a replica, in bytes per second.
fn throttle_of(log: usize, host: HostId, model: &Model) -> Option<u64> {
    let (firing, Operation::Reassign { throttle, .. }) = model.firings.requests().next()? else {
        return None;
    };
    let state = model.log(log).partition.as_ref()?;
    let node = model.node_of(host)?;
    let is_copying = state.adding.contains(&node) && !state.isr.contains(&node);
    let is_in_force = model.fault_free_since() == Some(firing.start.at) && !model.is_settling();
    if is_copying && is_in_force && !model.config().is_zookeeper_mode() { *throttle } else { None }
}

impl Check for ReplicationThrottled {
    fn interest(&self) -> Interest {
        Interest::FOLLOWER_APPENDED
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let EventData::Node(Observation::Appended { batch, .. }) = &event.data else { return };
        let Some((log, host)) = step.log.zip(event.host) else { return };
        let Some(rate) = throttle_of(log, host, model) else { return };
        let (shortest, _) = model.config().replication_quota_windows(-1);
        let (_, longest) = model.config().replication_quota_windows(1);
        let appends = self.appends.entry((log, host)).or_default();
        appends.retain(|(at, _)| event.at - *at + DELIVERY_TIME < shortest);
        // The batches of one response are appended at one instant.
        let earlier = appends.iter().filter(|(at, _)| *at < event.at);
        let bytes: u64 = earlier.map(|(_, bytes)| bytes).sum();
        appends.push((event.at, batch.bytes.into()));
        findings.count_comparison(1);
        let limit = rate.saturating_mul(longest.as_secs());
        if bytes > limit && self.reported.insert(log) {
            let problem = ThrottleViolation::RateExceeded {
                partition: model.log(log).id.partition.clone(),
                host: model.name(host),
                bytes,
                window: shortest,
                limit,
                rate,
            };
            findings.report(event, model, Some(log), problem);
        }
    }
}
