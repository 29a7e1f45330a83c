//! The pauses and unanswered requests of clients, and the failures of log directories, which explain some outages.

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use broker::wire::ApiKey;
use checks::causes::Observed;
use checks::causes::write_wait::{Detail, WriteWait};
use plan::HostId;
use plan::history::UnansweredRequest;
use plan::trace::{EventData, WorldEvent};
use reports::model::WaitReason;
use state::{LogModel, Model};

/// What has happened to the hosts so far.
#[derive(Debug, Default)]
pub struct HostFailures {
    /// The time at which each log directory failed, and the logs that it had.
    failed_log_dirs: Vec<(Instant, Vec<usize>)>,
    /// The long waits of each client for a response, each with its end.
    unanswered: VecMap<HostId, Vec<(Instant, UnansweredRequest)>>,
    /// The pauses of each host: their start, and their end if they have ended.
    pauses: VecMap<HostId, Vec<(Instant, Option<Instant>)>>,
}

impl HostFailures {
    /// Processes one event.
    pub fn observe(&mut self, Observed { event, step, model }: Observed<'_>) {
        match (&event.data, event.host) {
            _ if step.fault.is_some() => {}
            (EventData::World(data), Some(host)) => self.track_pause(host, data, event.at),
            (EventData::Node(Observation::LogDirFailed { logs, .. }), _) => {
                self.failed_log_dirs
                    .push((model.now(), logs.iter().filter_map(|log| model.index_of(log)).collect()));
            }
            _ => {}
        }
    }

    /// Notes the end of a long wait, unless it is one of a consumer.
    pub fn on_unanswered(&mut self, at: Instant, host: HostId, request: &UnansweredRequest) {
        if !matches!(request.api_key, Some(ApiKey::Fetch | ApiKey::JoinGroup | ApiKey::Heartbeat)) {
            self.unanswered.entry(host).or_default().push((at, *request));
        }
    }

    /// Returns the longest wait of a client for a response, if its waits cover half of a period.
    pub fn unanswered_during(
        &self,
        host: HostId,
        (from, to): (Instant, Instant),
    ) -> Option<&UnansweredRequest> {
        let overlap = |(end, request): &(Instant, UnansweredRequest)| {
            request.waited.min(end.saturating_since(from)).saturating_sub(end.saturating_since(to))
        };
        let all = self.unanswered.get(&host)?;
        let (_, longest) = all.iter().max_by_key(|wait| overlap(wait))?;
        if all.iter().map(overlap).sum::<Duration>() * 2 > to - from { Some(longest) } else { None }
    }

    /// Returns how long a client was paused during a period.
    pub fn paused_time(&self, host: HostId, (from, to): (Instant, Instant)) -> Duration {
        let pauses = self.pauses.get(&host).into_iter().flatten();
        pauses.map(|(start, end)| to.min(end.unwrap_or(to)).saturating_since(from.max(*start))).sum()
    }

    fn track_pause(&mut self, host: HostId, data: &WorldEvent, now: Instant) {
        match (data, self.pauses.get_mut(&host).and_then(|pauses| pauses.last_mut())) {
            (WorldEvent::Paused, _) => self.pauses.entry(host).or_default().push((now, None)),
            (WorldEvent::Resumed | WorldEvent::Stopped { .. }, Some((_, end @ None))) => *end = Some(now),
            _ => {}
        }
    }

    /// Returns the cause of an outage that began when a replicated log of its topic went offline on one broker, and
    /// lasted for about `replica.lag.time.max.ms`. The other partitions wait behind that log's requests.
    /// Source: `Partition.maybeIncrementLeaderHW`, which waits for a caught-up follower that has left the ISR.
    pub fn offline_follower(
        &self,
        topic: &str,
        (from, to): (Instant, Instant),
        model: &Model,
    ) -> Option<WriteWait> {
        let lag = model.config().broker().replica_lag_time_max;
        let is_replicated = |log: &LogModel| {
            *log.id.partition.topic == *topic
                && log.partition.as_ref().is_some_and(|state| state.replicas.len() > 1)
        };
        let is_start = |(at, logs): &(Instant, Vec<usize>)| {
            from < *at + lag / 2
                && *at < from + lag / 4
                && to >= *at + lag * 3 / 4
                && logs.iter().any(|log| is_replicated(model.log(*log)))
        };
        if !self.failed_log_dirs.iter().any(is_start) {
            return None;
        }
        Some(WriteWait(WaitReason::OfflineFollower, Detail::Timeout("replica.lag.time.max.ms", lag)))
    }
}
