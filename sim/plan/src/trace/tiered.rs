//! Describes the events of tiered partitions.

use std::ops::Range;

use broker::ids::Offset;
use broker::tiered::{RemoteSegment, SegmentState, StoreOperation, TieredChange, TieredEvent};

/// Describes what a broker did, without naming the broker.
pub fn describe_tiered(TieredEvent { log, change }: &TieredEvent) -> String {
    let span = |offsets: &Range<Offset>| format!("{}-{} of {log}", offsets.start, offsets.end - 1);
    let name = |segment: &RemoteSegment| {
        let epochs: Vec<_> = segment.epochs.iter().map(|(epoch, _)| epoch.to_string()).collect();
        format!("segment {} (epoch {})", span(&segment.offsets), epochs.join(", "))
    };
    match change {
        TieredChange::UploadBegan(segment) => format!("begins to upload {}", name(segment)),
        TieredChange::Stored(segment) => format!("has uploaded {}", name(segment)),
        TieredChange::Removed(segment) => format!("has deleted remote {}", name(segment)),
        TieredChange::Recorded(segment, state) => {
            format!("reads {} for {}", state_name(*state), name(segment))
        }
        TieredChange::HighestUploaded { offset } => format!("counts {log} as uploaded up to offset {offset}"),
        TieredChange::LocalDeleted { offsets } => {
            format!("deletes its local copy of offsets {}", span(offsets))
        }
        TieredChange::Expiring { to } => format!("expires the remote segments of {log} below offset {to}"),
        TieredChange::Disabled => format!("turns tiered storage off for {log}"),
        TieredChange::PrefixLoaded { offsets, .. } => {
            format!("has offsets {} only in the object store", span(offsets))
        }
        TieredChange::Read { segment, offsets } => {
            format!("serves offsets {}-{} from remote {}", offsets.start, offsets.end - 1, name(segment))
        }
        TieredChange::ReadFailed { client_id, offset, timeout } => {
            let how = timeout.map_or("fails".to_owned(), |wait| {
                format!("exceeds remote.fetch.max.wait.ms={}", wait.as_millis())
            });
            format!("the remote read of {log}@{offset} for {client_id} {how}")
        }
        TieredChange::CallFailed(StoreOperation::Read) => format!("fails to read a remote segment of {log}"),
        TieredChange::CallFailed(StoreOperation::Write) => format!("fails to upload a segment of {log}"),
        TieredChange::CallFailed(StoreOperation::Delete) => {
            format!("fails to delete a remote segment of {log}")
        }
        TieredChange::Usage(usage) => format!(
            "has {} bytes of {log} on disk, {} beyond local retention",
            usage.bytes, usage.excess_bytes
        ),
    }
}

fn state_name(state: SegmentState) -> &'static str {
    match state {
        SegmentState::CopyStarted => "COPY_SEGMENT_STARTED",
        SegmentState::CopyFinished => "COPY_SEGMENT_FINISHED",
        SegmentState::DeleteStarted => "DELETE_SEGMENT_STARTED",
        SegmentState::DeleteFinished => "DELETE_SEGMENT_FINISHED",
    }
}
