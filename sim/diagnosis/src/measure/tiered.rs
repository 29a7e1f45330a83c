//! Measures tiered topics: local disk use, upload lag, unreferenced segments and stalled remote reads.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::collections::{VecMap, sort_by_key};
use broker::ids::Offset;
use broker::tiered::{LocalUsage, SegmentState, TieredChange};
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use reports::model::{RemoteReadStall, TieredTopic};
use state::{Model, ModelStep, agreeing};

/// The shortest stall that is reported, in microseconds.
const MIN_STALL_US: u64 = 1_000_000;
/// The longest pause between two fetches of one stall.
const MAX_RETRY_PAUSE: Duration = Duration::from_secs(5);

#[derive(Debug, Clone, Default)]
struct TopicMeter {
    result: TieredTopic,
    /// The size of each replica, by host and log.
    usage: VecMap<(HostId, usize), LocalUsage>,
    /// By log, the time of the first attempt since the last upload.
    uploading_since: VecMap<usize, Instant>,
    /// By log and `client.id`, the offset at which the last stall is, and its start.
    stalls: VecMap<(usize, Arc<str>), (Offset, Instant, RemoteReadStall)>,
}

/// The measurements of all tiered topics, by name.
#[derive(Debug, Clone, Default)]
pub struct TieredMeter(VecMap<Arc<str>, TopicMeter>);

impl TieredMeter {
    #[inline]
    pub fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model) {
        if let (EventData::Node(Observation::Tiered(tiered)), Some(log), Some(host)) =
            (&event.data, step.log, event.host)
        {
            self.0.entry(tiered.log.partition.topic.clone()).or_default().observe(
                host,
                log,
                &tiered.change,
                model,
            );
        }
    }

    pub fn finish(self, model: &Model) -> BTreeMap<String, TieredTopic> {
        self.0.into_iter().map(|(name, meter)| (name.to_string(), meter.finish(&name, model))).collect()
    }
}

impl TopicMeter {
    fn observe(&mut self, host: HostId, log: usize, change: &TieredChange, model: &Model) {
        match change {
            TieredChange::UploadBegan(_) => _ = self.uploading_since.entry(log).or_insert(model.now()),
            TieredChange::Stored(_) => {
                self.result.uploaded_segments += 1;
                self.end_lag(log, model);
            }
            TieredChange::Disabled => self.end_lag(log, model),
            TieredChange::CallFailed(_) => self.result.failed_calls += 1,
            TieredChange::Usage(usage) => self.on_usage(host, log, *usage, model),
            TieredChange::ReadFailed { client_id, offset, timeout } => {
                self.on_failed_read(log, client_id, *offset, *timeout, model)
            }
            _ => {}
        }
    }

    fn end_lag(&mut self, log: usize, model: &Model) {
        let lag_us = self.uploading_since.remove(&log).map_or(0, |since| model.now().0 - since.0);
        self.result.longest_upload_lag_us = self.result.longest_upload_lag_us.max(lag_us);
    }

    fn on_usage(&mut self, host: HostId, log: usize, usage: LocalUsage, model: &Model) {
        let is_leader = model.leader_of(model.log(log)) == Some(host);
        self.usage.insert(
            (host, log),
            LocalUsage { pending_bytes: if is_leader { usage.pending_bytes } else { 0 }, ..usage },
        );
        let total = |part: fn(&LocalUsage) -> u64| {
            let of_host = self.usage.range((host, 0)..(host, usize::MAX));
            of_host
                .filter(|((_, log), _)| model.log(*log).replica(host).is_some())
                .map(|(_, usage)| part(usage))
                .sum()
        };
        let result = &mut self.result;
        result.peak_local_bytes = result.peak_local_bytes.max(total(|usage| usage.bytes));
        result.peak_excess_bytes = result.peak_excess_bytes.max(total(|usage| usage.excess_bytes));
        result.peak_upload_lag_bytes = result.peak_upload_lag_bytes.max(total(|usage| usage.pending_bytes));
    }

    fn on_failed_read(
        &mut self,
        log: usize,
        client_id: &Arc<str>,
        offset: Offset,
        timeout: Option<Duration>,
        model: &Model,
    ) {
        let key = (log, client_id.clone());
        let now = model.now();
        let fetched_at = Instant(now.0.saturating_sub(timeout.unwrap_or_default().as_micros() as u64));
        let ongoing = self.stalls.remove(&key).filter(|(stalled_offset, since, stall)| {
            *stalled_offset == offset && fetched_at <= Instant(since.0 + stall.duration_us) + MAX_RETRY_PAUSE
        });
        let (_, since, mut stall) = ongoing.unwrap_or_else(|| {
            let client_id = client_id.to_string();
            let partition = model.log(log).id.partition.to_string();
            (offset, fetched_at, RemoteReadStall { client_id, partition, ..RemoteReadStall::default() })
        });
        stall.duration_us = now.0 - since.0;
        stall.timeouts += u64::from(timeout.is_some());
        stall.errors += u64::from(timeout.is_none());
        match self.result.stalled_consumers.iter_mut().find(|longest| longest.client_id == stall.client_id) {
            Some(longest) if longest.duration_us < stall.duration_us => longest.clone_from(&stall),
            None if stall.duration_us >= MIN_STALL_US => self.result.stalled_consumers.push(stall.clone()),
            _ => {}
        }
        self.stalls.insert(key, (offset, since, stall));
    }

    fn finish(mut self, topic: &str, model: &Model) -> TieredTopic {
        for (index, log) in model.all_logs().filter(|(_, log)| *log.id.partition.topic == *topic) {
            if !log.is_deleted {
                self.end_lag(index, model);
            }
            let newest = log.remote.segments.values().filter_map(|remote| remote.began).max();
            // If an earlier run has committed all records, only the replicas know the log.
            let chain = if log.committed.end() == 0 { log.replicas.values().next() } else { None };
            let chain = chain.map_or(&log.committed, |replica| &replica.chain);
            for stored in log.remote.segments.values().filter(|remote| remote.is_stored) {
                let agreed = agreeing(&stored.segment, chain);
                let is_live = stored.state == SegmentState::CopyFinished
                    || stored.state == SegmentState::CopyStarted && stored.began == newest;
                self.result.remote_bytes += stored.segment.bytes;
                if log.is_deleted || !is_live || agreed.end <= agreed.start.max(log.start) {
                    self.result.unreferenced_segments += 1;
                    self.result.unreferenced_bytes += stored.segment.bytes;
                }
            }
        }
        sort_by_key(&mut self.result.stalled_consumers, |stall| std::cmp::Reverse(stall.duration_us));
        self.result
    }
}
