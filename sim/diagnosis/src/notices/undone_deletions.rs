//! Detects records that are readable again after DeleteRecords. Kafka writes a log start offset to disk only every
//! `log.flush.start.offset.checkpoint.interval.ms`, so a replica that crashes before that and then leads serves them.

use broker::collections::VecMap;
use broker::ids::Offset;
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use reports::model::{Notice, NoticeKind};
use scenarios::model::Operation;
use state::Model;
use state::ranges::RangeSet;

/// The collector of the deleted records that a leader has served again.
#[derive(Debug, Clone, Default)]
pub(super) struct UndoneDeletions {
    /// The offset to which each replica has last advanced its log start offset, by log and host.
    starts: VecMap<(usize, HostId), Offset>,
    /// The offsets that have come back, by log.
    returned: VecMap<usize, RangeSet>,
}

impl UndoneDeletions {
    /// Processes one event.
    pub fn observe(&mut self, event: &TraceEvent, model: &Model) {
        let (EventData::Node(observation), Some(host)) = (&event.data, event.host) else { return };
        match observation {
            Observation::LogStartAdvanced { log, to, .. } if has_deletion(&log.partition.topic, model) => {
                self.starts.extend(model.index_of(log).map(|index| ((index, host), *to)));
            }
            Observation::BecameLeader { log, .. } => {
                if let Some(index) = model.index_of(log)
                    && let Some(before) = self.starts.get(&(index, host))
                    && let Some(replica) = model.log(index).replica(host)
                {
                    let end = replica.chain.end().min(*before);
                    if replica.start < end {
                        self.returned.entry(index).or_default().insert_range(replica.start, end);
                    }
                }
            }
            _ => {}
        }
    }

    /// Ends the run, and returns the notice if any record has come back.
    pub fn finish(self) -> Option<Notice> {
        let count: u64 = self.returned.values().map(RangeSet::count).sum();
        let records = if count == 1 { "record was" } else { "records were" };
        if count == 0 {
            return None;
        }
        let description = format!("{count} deleted {records} readable again after a crash");
        let detail =
            "DeleteRecords reaches the disk only every log.flush.start.offset.checkpoint.interval.ms";
        Some(super::notice(NoticeKind::DeletionUndone, description, detail))
    }
}

/// Returns whether an operator has asked to delete records of this topic.
fn has_deletion(topic: &str, model: &Model) -> bool {
    model.firings.requests().any(|(_, operation)| {
        matches!(operation, Operation::DeleteRecords { partition, .. } if partition.topic == topic)
    })
}
