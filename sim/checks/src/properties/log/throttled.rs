//! `replication-throttled` (KIP-73): an out-of-sync follower gets no records while a throttle is exceeded.
//!
//! The checker sees a Fetch response only as the follower's appends at one instant. A follower has one request
//! in flight, so brokers decided on that response, and charged it, after the follower's previous appends.

use std::collections::VecDeque;

use broker::collections::{VecMap, VecSet};
use broker::config::ThrottleSide;
use broker::ids::{NodeId, Offset};
use broker::time::{Duration, Instant};
use broker::trace::{BatchSummary, MetadataEvent, Observation};
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use scenarios::model::Operation;
use state::{CheckerConfig, LOAD_TIME, LogModel, Model, ModelStep, is_throttle_config};

use crate::{Check, Findings, Interest};

/// The resolution of the times from which a broker computes a rate.
const ROUNDING: Duration = Duration::from_millis(1);
/// Checks that a throttled, out-of-sync follower gets records only if the traffic of the last quota window is
/// within the rate, and that the controller commits only throttle configs that were requested. Source: KIP-73,
/// `ReplicaManager.shouldLeaderThrottle`, `RemoteLeaderEndPoint.shouldFollowerThrottle`.
#[derive(Debug, Default)]
pub struct ReplicationThrottled {
    is_enabled: bool,
    metadata: MetadataProgress,
    /// By log and host, the followers that have appended since they and their leader applied the metadata.
    followers: VecMap<(usize, HostId), Follower>,
    traffic: VecMap<Throttle, Traffic>,
    reported: VecSet<Throttle>,
}

/// The metadata changes that affect throttling.
#[derive(Debug, Default)]
struct MetadataProgress {
    /// The offset of the last change of a throttle config.
    config_offset: Offset,
    /// The time of that change.
    config_changed_at: Instant,
    /// By log, the offset of the partition's last change, and its replicas before that change. In ZooKeeper
    /// mode, the new leader epoch that follows a new assignment belongs to that change.
    partitions: VecMap<usize, (Offset, Vec<NodeId>)>,
}

impl MetadataProgress {
    /// Returns whether brokers in ZooKeeper mode learn of changes of configs and of this log without delay:
    /// nothing but the reassignment has disturbed the cluster for one session.
    fn is_notified_at_once(&self, log: &LogModel, model: &Model) -> bool {
        let oldest = model.disturbed_for(model.config().broker_session_timeout, &[]);
        let last = model
            .firings
            .requests()
            .rfind(|(_, operation)| matches!(operation, Operation::Reassign { throttle: Some(_), .. }));
        let is_only_reassignment = last
            .map(|(firing, _)| firing.start.at)
            .is_some_and(|at| oldest == Some(model.now() - at) && model.fault_free_since(&[]) == Some(at));
        model.config().has_steady_network
            && model.has_zookeeper_quorum()
            && log.resent_write.is_none()
            && (oldest.is_none() || is_only_reassignment)
    }

    /// Returns whether a follower that has just appended fetches from the current leader, both have the current
    /// throttles, and the leader has the current ISR.
    fn is_applied(&self, log: usize, leader: HostId, follower: HostId, model: &Model) -> bool {
        let Some((changed, old_replicas)) = self.partitions.get(&log) else { return false };
        let Some(state) = &model.log(log).partition else { return false };
        // Brokers in ZooKeeper mode do not report what they have applied, so only time without faults shows
        // it.
        let is_zookeeper_mode = model.cluster().is_zookeeper_mode();
        if is_zookeeper_mode && !self.is_notified_at_once(model.log(log), model) {
            return false;
        }
        let has_applied = |host: HostId, offset: Offset| match is_zookeeper_mode {
            true => model.now() - self.config_changed_at.max(model.log(log).changed_at) >= LOAD_TIME,
            false => model.host(host).is_some_and(|host| host.applied_metadata > offset),
        };
        // A new replica gets records only once both brokers have applied the change that added it.
        let is_new = *changed > self.config_offset
            && model
                .node_of(follower)
                .is_some_and(|node| !old_replicas.contains(&node) && state.replicas.contains(&node));
        model
            .log(log)
            .replica(follower)
            .is_some_and(|replica| replica.fetch_epoch == Some(state.leader_epoch))
            && (is_new
                || has_applied(follower, self.config_offset)
                    && has_applied(leader, self.config_offset.max(*changed)))
    }
}

/// One side's rate on one broker, in bytes per second.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Throttle {
    by: HostId,
    side: ThrottleSide,
    rate: u64,
}

#[derive(Debug)]
struct Follower {
    throttles: Vec<Throttle>,
    last: Response,
    previous: Option<Response>,
}

/// The time at which a follower appended a response, and the leader's high watermark at that time.
#[derive(Debug, Clone, Copy)]
struct Response {
    at: Instant,
    high_watermark: Offset,
}

/// Bytes that were charged to a throttle at some time from `earliest` to `latest`.
#[derive(Debug)]
struct Charge {
    earliest: Instant,
    latest: Instant,
    bytes: u64,
}

/// The recent charges to one throttle, oldest first.
#[derive(Debug, Default)]
struct Traffic(VecDeque<Charge>);

impl Traffic {
    fn add(&mut self, charge: Charge, window: Duration) {
        while self.0.pop_front_if(|old| charge.latest - old.latest > window).is_some() {}
        match self.0.back_mut() {
            Some(last) if (last.earliest, last.latest) == (charge.earliest, charge.latest) => {
                last.bytes += charge.bytes
            }
            _ => self.0.push_back(charge),
        }
    }

    /// Returns the bytes that were in a broker's quota window at every time from `since` until now.
    fn bytes_in_window(&self, by: HostId, since: Instant, window: Duration, model: &Model) -> u64 {
        let charged = self.0.iter().take_while(|charge| charge.latest <= since);
        charged
            .filter(|charge| model.elapsed_on(by, charge.earliest) < window - ROUNDING)
            .map(|charge| charge.bytes)
            .sum()
    }
}

impl Throttle {
    /// Returns the throttle that applies to a broker's replica of a log on this side.
    fn of(log: usize, by: HostId, side: ThrottleSide, model: &Model) -> Option<Throttle> {
        let (partition, rate) =
            (&model.log(log).id.partition, side.rate(model.broker_configs_on(by, model.now()).last()?)?);
        let is_listed = side.applies_to(
            &model.topic_config_on(by, &partition.topic)?,
            partition.partition,
            model.node_of(by)?,
        );
        if rate < i64::MAX && is_listed {
            Some(Throttle { by, side, rate: rate.unsigned_abs().max(1) })
        } else {
            None
        }
    }

    /// Returns the most bytes that a quota window can hold within the rate. Its oldest sample may begin before it.
    fn limit(self, config: &CheckerConfig) -> u64 {
        let (_, longest) = config.replication_quota_windows(1);
        self.rate.saturating_mul((longest + ROUNDING).as_millis() as u64) / 1_000
    }
}

impl ReplicationThrottled {
    fn restart_measurements(&mut self) {
        (self.followers, self.traffic) = (VecMap::new(), VecMap::new());
    }

    /// Starts to measure a follower, if it and its leader know the current throttles and partition state.
    fn add_follower(&mut self, (log, host): (usize, HostId), leader: HostId, last: Response, model: &Model) {
        if self.metadata.is_applied(log, leader, host, model) {
            let sides = [(leader, ThrottleSide::Leader), (host, ThrottleSide::Follower)];
            let throttles =
                sides.into_iter().filter_map(|(by, side)| Throttle::of(log, by, side, model)).collect();
            self.followers.insert((log, host), Follower { throttles, last, previous: None });
        }
    }

    fn record_append(&mut self, key: (usize, HostId), batch: &BatchSummary, model: &Model) {
        let log = model.log(key.0);
        let Some(leader) = model.leader_of(log) else { return };
        let high_watermark = log.replica(leader).map_or(0, |replica| replica.high_watermark);
        let response = Response { at: model.now(), high_watermark };
        let Some(follower) = self.followers.get_mut(&key) else {
            return self.add_follower(key, leader, response, model);
        };
        if follower.last.at < response.at {
            follower.previous = Some(std::mem::replace(&mut follower.last, response));
        }
        let Some(previous) = follower.previous else { return };
        for throttle in &follower.throttles {
            let charge = Charge { earliest: previous.at, latest: response.at, bytes: batch.bytes.into() };
            self.traffic
                .entry(*throttle)
                .or_default()
                .add(charge, model.config().replication_quota_windows(0).0);
        }
    }

    /// Checks a follower's append at log end offset `end`, if it is the first one of a response.
    fn check_append(
        &mut self,
        (log, host): (usize, HostId),
        end: Offset,
        event: &TraceEvent,
        model: &Model,
        findings: &mut Findings,
    ) {
        let Some(follower) = self.followers.get(&(log, host)).filter(|follower| follower.last.at < event.at)
        else {
            return;
        };
        let state = model.log(log).partition.as_ref().zip(model.node_of(host));
        let is_out_of_sync = |throttle: &&Throttle| match throttle.side {
            ThrottleSide::Leader => state.is_some_and(|(state, node)| !state.isr.contains(&node)),
            // The last response had at least the high watermark from before it was requested.
            ThrottleSide::Follower => follower.previous.is_some_and(|previous| end < previous.high_watermark),
        };
        for throttle in follower.throttles.iter().filter(is_out_of_sync) {
            let Some(traffic) = self.traffic.get(throttle) else { continue };
            findings.count_comparison(1);
            let (window, _) = model.config().replication_quota_windows(0);
            let bytes = traffic.bytes_in_window(throttle.by, follower.last.at, window, model);
            let limit = throttle.limit(model.config());
            if bytes > limit && self.reported.insert(*throttle) {
                let summary = format!(
                    "{}: {} is out of sync and fetched again after {bytes} throttled bytes within {} s, expected at most {limit} with {}={} on {}",
                    model.log(log).id.partition,
                    model.name(host),
                    window.as_secs(),
                    throttle.side.rate_config(),
                    throttle.rate,
                    model.name(throttle.by)
                );
                findings.report(event, model, Some(log), summary);
            }
        }
    }
}

impl Check for ReplicationThrottled {
    fn new(config: &CheckerConfig) -> Self {
        ReplicationThrottled { is_enabled: config.has_replication_throttles(), ..Self::default() }
    }

    fn interest(&self) -> Interest {
        let all = Interest::FOLLOWER_APPENDED.and(Interest::METADATA).and(Interest::LOG_OPENED);
        if self.is_enabled { all } else { Interest::NOTHING }
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let EventData::Node(observation) = &event.data else { return };
        match observation {
            Observation::Appended { batch, .. } => {
                let Some(key) = step.log.zip(event.host) else { return };
                self.check_append(key, batch.base_offset, event, model, findings);
                self.record_append(key, batch, model);
            }
            // A restarted broker has an empty quota window.
            Observation::LogOpened { .. } => self.restart_measurements(),
            Observation::MetadataCommitted {
                offset,
                record: MetadataEvent::ConfigChanged { resource, name, value },
            } if step.is_new_metadata && is_throttle_config(name) => {
                (self.metadata.config_offset, self.metadata.config_changed_at) = (*offset, event.at);
                self.restart_measurements();
                if !model.is_config_requested(resource, name, value.as_deref()) {
                    let value = value.as_deref().unwrap_or_default();
                    let summary = format!(
                        "{resource}: the controller committed {name}={value}, expected a value that the scenario has set"
                    );
                    findings.report(event, model, None, summary);
                }
            }
            Observation::MetadataCommitted {
                offset,
                record: MetadataEvent::MigrationStateChanged { .. },
            } if step.is_new_metadata => {
                self.metadata.config_offset = *offset;
                for (changed, _) in self.metadata.partitions.values_mut() {
                    *changed = *offset;
                }
            }
            Observation::MetadataCommitted { offset, .. } => {
                let Some(change) = &step.partition else { return };
                let replicas =
                    change.before.as_ref().map(|before| before.replicas.clone()).unwrap_or_default();
                let is_announcement = model.cluster().is_zookeeper_mode()
                    && change.before.as_ref().zip(model.log(change.log).partition.as_ref()).is_some_and(
                        |(old, new)| {
                            (old.leader, &old.isr, &old.replicas) == (new.leader, &new.isr, &new.replicas)
                        },
                    );
                if !is_announcement {
                    self.metadata.partitions.insert(change.log, (*offset, replicas));
                }
                self.followers.retain(|(log, _), _| *log != change.log);
            }
            _ => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use broker::trace::ConfigResource;
    use scenarios::model::AlterTarget;

    use super::MetadataEvent;
    use crate::fixture::Outcome;
    use crate::fixture::{CONFIGURE, ConfigEdits, TraceBuilder, config};

    #[test]
    fn the_controller_may_commit_only_a_rate_that_was_requested() {
        let name = "leader.replication.throttled.rate";
        for (rate, is_requested, is_legal) in
            [("800", true, true), ("100", true, false), ("800", false, false)]
        {
            let config = config().with_setting("leader.replication.throttled.replicas", "*");
            let mut trace = TraceBuilder::started(config.with_change(AlterTarget::Brokers, name, "800"));
            if is_requested {
                trace.fire_admin_fault(CONFIGURE);
            }
            let (resource, name, value) = (ConfigResource::Brokers, name.to_owned(), Some(rate.to_owned()));
            trace.commit_metadata(MetadataEvent::ConfigChanged { resource, name, value });
            let result = trace.outcome("replication-throttled");
            assert_eq!(result != Outcome::Violated, is_legal, "{rate} {is_requested}");
        }
    }
}
