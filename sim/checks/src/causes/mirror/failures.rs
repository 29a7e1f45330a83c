//! Why a source task may fail. The reason follows from the plan and the logs; the task's error is only quoted.

use broker::config::TopicConfig;
use broker::time::Instant;
use scenarios::model::Keys;
use state::sites::{Flow, FlowPartition, Pass};

use super::{FlowCauses, MirrorCause};

/// The bytes that a producer adds to a record when it estimates the size of a batch, with a key and an id. Source: ours.
const RECORD_OVERHEAD: u32 = 200;

/// A limit that fails a source task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TaskLimit {
    TransactionTimeout,
    LostWrites,
    Injected,
    Timeout,
    Retries,
    RequestSize,
    MessageSize,
    SegmentSize,
    Timestamp,
    MissingKey,
}

impl TaskLimit {
    /// Returns what follows the error in the description.
    pub fn detail(self) -> &'static str {
        match self {
            Self::TransactionTimeout => "because its transaction had timed out",
            Self::LostWrites => "because the target had lost its writes",
            _ => "which stops all its partitions",
        }
    }
}

impl FlowCauses<'_> {
    /// Records the batches that have failed, and what a failed task has not stored as copied.
    pub(super) fn of_failures(&mut self, flow: &Flow, history: &FlowPartition) {
        for (offsets, error, event) in &history.failed_batches {
            let pass = history.passes.iter().rfind(|pass| pass.began.at <= event.at);
            if let Some(limit) = pass.and_then(|pass| self.limit(flow, pass, event.at)) {
                let cause = MirrorCause::TaskFailed { error: error.clone(), limit };
                self.add_at(cause, event, |_, record| offsets.contains(&record.offset));
            }
        }
        if let Some(((error, event), pass)) = history.failure().zip(history.passes.last())
            && let Some(limit) = self.limit(flow, pass, event.at)
        {
            let (cause, position) =
                (MirrorCause::TaskFailed { error: error.clone(), limit }, self.copied.position());
            self.add_at(cause, event, |n, _| n >= position);
        }
    }

    /// Returns the limit that the task with this pass can have reached by a time.
    fn limit(&self, flow: &Flow, pass: &Pass, at: Instant) -> Option<TaskLimit> {
        let (producer, is_interrupted) = (&flow.config().producer, flow.interruptions.precede(at));
        if pass.is_timed_out {
            return Some(TaskLimit::TransactionTimeout);
        }
        if producer.enable_idempotence && self.state_losses(flow).iter().any(|loss| *loss <= at) {
            return Some(TaskLimit::LostWrites);
        }
        Some(match flow.topics.iter().find_map(|(topic, copy)| self.rejection(flow, topic, copy)) {
            Some(limit) => limit,
            None if self.sites.has_injected_error(pass.host, at) && is_interrupted => TaskLimit::Injected,
            None if producer.delivery_timeout.min(producer.max_block) <= at - pass.began.at
                && is_interrupted =>
            {
                TaskLimit::Timeout
            }
            None if producer.retries < i32::MAX as u32 => TaskLimit::Retries,
            None => return None,
        })
    }

    /// Returns the limit at which the flow's producer or a config of the copy can reject records of a topic.
    fn rejection(&self, flow: &Flow, topic: &str, copy: &str) -> Option<TaskLimit> {
        let (sites, from, producer) = (self.sites, flow.planned.from, &flow.config().producer);
        let writers = || sites.plans[from].producers.iter().filter(|writer| writer.topic == topic);
        let logs = sites.logs(from).filter(|log| *log.id.partition.topic == *topic);
        let sizes = logs
            .flat_map(|log| log.batches_from(0))
            .map(|batch| batch.bytes)
            .chain(writers().map(|writer| writer.value_bytes.max));
        let record = sizes.max()?.saturating_add(RECORD_OVERHEAD);
        if record > producer.max_request_size || u64::from(record) > producer.buffer_memory {
            return Some(TaskLimit::RequestSize);
        }
        let (batch, defaults) = (i64::from(record.max(producer.batch_size)), TopicConfig::default());
        let has_keyless = writers().any(|writer| writer.keys == Keys::None);
        sites.past_topic_configs(flow.planned.to, copy).iter().find_map(|config| {
            if batch > config.max_message_bytes.into() {
                Some(TaskLimit::MessageSize)
            } else if batch > config.segment_bytes.into() {
                Some(TaskLimit::SegmentSize)
            } else if config.timestamp_before_max_ms < defaults.timestamp_before_max_ms
                || config.timestamp_after_max_ms < sites.topic_config(from, topic)?.timestamp_after_max_ms
            {
                Some(TaskLimit::Timestamp)
            } else if config.cleanup_policy.compacts && has_keyless {
                Some(TaskLimit::MissingKey)
            } else {
                None
            }
        })
    }
}
