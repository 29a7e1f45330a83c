//! Formats the events of external clients as trace lines.

use broker::ids::{Offset, TopicPartition};
use plan::history::{AdminRequest, ExternalEvent, SentBatch};
use reports::render::counted;

use super::TraceLevel::{self, Debug, Info};

/// Describes an event, and returns the lowest level that shows it.
pub(super) fn describe(event: &ExternalEvent) -> (TraceLevel, String) {
    match event {
        ExternalEvent::Identified { client } => (Debug, format!("{client} sends its first request")),
        ExternalEvent::Sent(batch) => (Debug, format!("{} sent", records(batch))),
        ExternalEvent::Acked { batch, base_offset } => {
            (Debug, format!("{} acknowledged at offset {base_offset}", records(batch)))
        }
        ExternalEvent::Failed { batch, error } => {
            let error = error.map_or("connection closed".to_owned(), |error| error.to_string());
            (Info, format!("{} failed: {error}", records(batch)))
        }
        ExternalEvent::Disconnected { .. } => (Debug, "a connection with acks=0 writes is closed".to_owned()),
        ExternalEvent::Positioned { client, partition, offset } => {
            (Info, format!("{client} fetches {partition} from offset {offset}"))
        }
        ExternalEvent::Fetched { client, fetched } => {
            (Debug, format!("{client} receives offsets {:?} of {}", fetched.offsets, fetched.partition))
        }
        ExternalEvent::Joining { client, group, .. } => {
            (Info, format!("{client} requests to join group {group}"))
        }
        ExternalEvent::OffsetsFetched { client, group, offsets } => {
            let committed =
                list(offsets.iter().filter_map(|(partition, offset)| Some((partition, (*offset)?))));
            (Info, format!("{client} fetches the committed offsets of group {group}: [{committed}]"))
        }
        ExternalEvent::Committed { client, group, offsets, .. } => {
            let offsets = list(offsets.iter().map(|(partition, offset)| (partition, *offset)));
            (Debug, format!("{client} commits {offsets} for group {group}"))
        }
        ExternalEvent::OffsetsAdded { producer_id, offsets } => {
            let added = list(offsets.offsets.iter().map(|(partition, offset)| (partition, *offset)));
            (
                Debug,
                format!("producer {producer_id} adds {added} of group {} to its transaction", offsets.group),
            )
        }
        ExternalEvent::Fenced { transactional_id } => {
            (Info, format!("a request of {transactional_id} is fenced"))
        }
        ExternalEvent::Processed { group, partition, offset } => {
            (Debug, format!("group {group} has processed {partition}@{offset}"))
        }
        ExternalEvent::SendCompleted { record, error: None } => {
            (Debug, format!("a send to {} succeeds", record.topic))
        }
        ExternalEvent::SendCompleted { record, error: Some(error) } => {
            (Info, format!("a send to {} fails: {error}", record.topic))
        }
        ExternalEvent::SendReported(send) => match &send.error {
            None => (Debug, format!("{} reports a send to {}", send.producer, send.topic)),
            Some(error) => {
                (Info, format!("{} reports a failed send to {}: {error}", send.producer, send.topic))
            }
        },
        ExternalEvent::TopicIdRefused { client, partition } => {
            (Info, format!("{client} fails to fetch {partition}: UNKNOWN_TOPIC_ID"))
        }
        ExternalEvent::Evicted { client, group } => {
            (Info, format!("{client} was evicted from group {group}"))
        }
        ExternalEvent::AdminRequested { client, request } => {
            (Info, format!("{client} requests {}", action(request)))
        }
        ExternalEvent::ElectionAnswered(request) => (Debug, format!("{} is answered", action(request))),
        ExternalEvent::Finished => (Info, "the application has finished".to_owned()),
    }
}

fn action(request: &AdminRequest) -> String {
    match request {
        AdminRequest::ElectUnclean(None) => "an unclean election in all topics".to_owned(),
        AdminRequest::ElectUnclean(Some(topics)) => format!("an unclean election in {}", topics.join(", ")),
        AdminRequest::DeleteTopics(topics) => format!("the deletion of topic {}", topics.join(", ")),
        AdminRequest::DeleteGroups(groups) => format!("the deletion of group {}", groups.join(", ")),
        AdminRequest::ResetOffsets { group, .. } => {
            format!("a commit for group {group} without being a member")
        }
    }
}

fn records(batch: &SentBatch) -> String {
    let producer = &batch.producer;
    format!("{} of {} to {}", counted(batch.record_count(), "record"), producer.client, producer.partition)
}

fn list<'a>(offsets: impl Iterator<Item = (&'a TopicPartition, Offset)>) -> String {
    offsets.map(|(partition, offset)| format!("{partition}@{offset}")).collect::<Vec<_>>().join(", ")
}
