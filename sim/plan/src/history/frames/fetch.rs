//! Derives positions and delivered offsets from Fetch requests and responses.

use std::ops::Range;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, Offset, TopicPartition};
use broker::log::batches;
use broker::wire::ErrorCode;
use broker::wire::messages::fetch_response::PartitionData;
use broker::wire::messages::{FetchRequest, FetchResponse};

use super::TopicNames;
use crate::history::aborted::{AbortedFilter, aborted_in};
use crate::history::{ExternalEvent, FetchedRecords};

/// The offset at which each client is expected to continue in each partition.
#[derive(Debug, Default)]
pub(super) struct Positions(VecMap<(Arc<str>, TopicPartition), Offset>);

impl Positions {
    /// Returns an event if a client fetches from another offset than expected.
    pub(super) fn on_fetch(
        &mut self,
        client: &Arc<str>,
        partition: &TopicPartition,
        offset: Offset,
    ) -> Option<ExternalEvent> {
        let has_moved = self.0.insert((client.clone(), partition.clone()), offset) != Some(offset);
        if !has_moved {
            return None;
        }
        Some(ExternalEvent::Positioned { client: client.clone(), partition: partition.clone(), offset })
    }

    /// Returns the event for records that a client has received.
    pub(super) fn on_records(&mut self, client: &Arc<str>, fetched: FetchedRecords) -> ExternalEvent {
        self.0.insert((client.clone(), fetched.partition.clone()), fetched.offsets.end);
        ExternalEvent::Fetched { client: client.clone(), fetched: Box::new(fetched) }
    }

    /// Forgets the positions in partitions whose committed offsets a client has fetched, as it does when they
    /// are assigned to it.
    pub(super) fn forget_if_assigned(&mut self, event: &ExternalEvent) {
        if let ExternalEvent::OffsetsFetched { client, offsets, .. } = event {
            for (partition, _) in offsets.iter() {
                self.0.remove(&(client.clone(), partition.clone()));
            }
        }
    }
}

/// Returns the fetch offsets in a request.
pub(super) fn offsets(request: &FetchRequest, topics: &TopicNames) -> Vec<(TopicPartition, Offset)> {
    let all = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().filter_map(|data| {
            Some((topics.partition(&topic.topic, topic.topic_id, data.partition)?, data.fetch_offset))
        })
    });
    all.collect()
}

/// Returns the records in a response, for the partitions that have any.
pub(super) fn records(
    response: &FetchResponse,
    is_read_committed: bool,
    fetch_offsets: &VecMap<TopicPartition, Offset>,
    topics: &TopicNames,
) -> Vec<FetchedRecords> {
    let all = response.responses.iter().flat_map(|topic| {
        topic.partitions.iter().filter(|data| data.error_code == 0).filter_map(|data| {
            let partition = topics.partition(&topic.topic, topic.topic_id, data.partition_index)?;
            of_partition(data, fetch_offsets.get(&partition).copied(), partition, is_read_committed)
        })
    });
    all.collect()
}

/// Returns an event for each partition of a response whose topic id the broker does not know.
pub(super) fn refusals(
    client: &Arc<str>,
    response: &FetchResponse,
    topics: &TopicNames,
) -> Vec<ExternalEvent> {
    let mut events = Vec::new();
    for topic in &response.responses {
        for data in &topic.partitions {
            if data.error_code == ErrorCode::UnknownTopicId.code()
                && let Some(partition) = topics.partition(&topic.topic, topic.topic_id, data.partition_index)
            {
                events.push(ExternalEvent::TopicIdRefused { client: client.clone(), partition });
            }
        }
    }
    events
}

fn of_partition(
    data: &PartitionData,
    fetch_offset: Option<Offset>,
    partition: TopicPartition,
    is_read_committed: bool,
) -> Option<FetchedRecords> {
    let mut batches = batches(data.records.clone()?).map_while(Result::ok).peekable();
    let from = fetch_offset.unwrap_or(batches.peek()?.header.base_offset);
    let aborted = aborted_in(data);
    let mut filter = AbortedFilter::new(&aborted);
    let mut end = from;
    let mut records = 0;
    let mut delivered = Vec::<Range<Offset>>::new();
    let mut epochs = Vec::<(Range<Offset>, LeaderEpoch)>::new();
    for batch in batches {
        let offsets = batch.header.base_offset.max(from)..batch.header.next_offset();
        let previous_end = end;
        end = end.max(offsets.end);
        match epochs.last_mut().filter(|(_, epoch)| *epoch == batch.header.leader_epoch) {
            Some((last, _)) => last.end = end,
            None => epochs.push((previous_end..end, batch.header.leader_epoch)),
        }
        if filter.is_aborted(&batch) || offsets.is_empty() {
            continue;
        }
        if !batch.header.is_control() {
            records += (offsets.end - offsets.start).min(batch.header.record_count.into()) as u64;
        }
        match delivered.last_mut().filter(|last| last.end == offsets.start) {
            Some(last) => last.end = offsets.end,
            None => delivered.push(offsets),
        }
    }
    Some(FetchedRecords { partition, offsets: from..end, delivered, epochs, records, is_read_committed })
}
