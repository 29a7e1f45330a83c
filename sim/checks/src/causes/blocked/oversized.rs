//! Groups whose metadata or offsets do not fit into one batch of `__consumer_offsets`.
//!
//! The coordinator answers `UNKNOWN_SERVER_ERROR` (`handleOperationException`). Seen with Kafka 4.4.0 for
//! SyncGroup, ConsumerGroupHeartbeat and OffsetCommit.

use std::sync::Arc;

use broker::collections::VecMap;
use broker::group::OFFSETS_TOPIC;
use broker::time::Instant;
use broker::trace::Observation;
use plan::trace::EventData;
use plan::{Fix, Misconfiguration};
use state::{ContributingEvent, Model};

use crate::anomaly::Subject;
use crate::causes::blocked::BlockReason;
use crate::causes::{Cause, Observed, Taint};

/// The size in bytes and the event of the last rejected batch of each group.
#[derive(Debug, Default)]
pub struct OversizedBatches(VecMap<Arc<str>, (usize, ContributingEvent)>);

impl OversizedBatches {
    pub fn observe(&mut self, Observed { event, .. }: Observed<'_>) {
        if let EventData::Node(Observation::GroupBatchTooLarge { group, bytes }) = &event.data {
            let text = format!("{OFFSETS_TOPIC} rejects a batch of {bytes} bytes for group {group}");
            self.0.insert(group.clone(), (*bytes, ContributingEvent::event(event, text)));
        }
    }

    /// Returns the cause to record for `subject` if a batch of the group was rejected within one session
    /// timeout before `at`, or later, and exceeds the limit that the plan and the operator have set.
    pub fn taint(&self, group: &str, subject: Subject, at: Instant, model: &Model) -> Option<Taint> {
        let (bytes, rejection) = self.0.get(group)?;
        let limit = model.topic_configs(OFFSETS_TOPIC).iter().map(|config| config.max_message_bytes).min()?;
        let is_recent = at <= rejection.at + model.config().groups.get(group)?.session_timeout.1;
        (is_recent && *bytes as i64 > limit.into()).then(|| {
            let setting = Misconfiguration {
                reason: format!(
                    "the metadata or offsets of group {group} exceed max.message.bytes={limit} of {OFFSETS_TOPIC}"
                ),
                fix: Fix::Other("a higher message.max.bytes".into()),
            };
            Taint::caused_by(Cause::Blocked(BlockReason::Setting(setting)), subject.whole(), rejection.clone())
        })
    }
}
