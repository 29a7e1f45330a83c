//! Describes the events of share groups, for traces and explanations.

use std::ops::Range;

use broker::ids::Offset;
use broker::share::{DeadLetterDrop, ShareChange, ShareEvent};
use broker::wire::share::StateBatch;

use crate::history::{ProcessingOutcome, ShareMemberEvent, Value, error_name};

fn offsets(first: Offset, last: Offset) -> String {
    if first == last { first.to_string() } else { format!("{first}-{last}") }
}

fn state(batch: &StateBatch) -> String {
    let name = format!("{:?}", batch.state).to_uppercase();
    format!("{} {name} (count {})", offsets(batch.first_offset, batch.last_offset), batch.delivery_count)
}

/// Joins the first few items.
fn list(items: impl Iterator<Item = String>) -> String {
    const SHOWN: usize = 4;
    let all: Vec<_> = items.into_iter().collect();
    let more = if all.len() > SHOWN { format!(" and {} more", all.len() - SHOWN) } else { String::new() };
    all[..all.len().min(SHOWN)].join(", ") + &more
}

/// Returns the runs of consecutive offsets in a list of records.
pub fn offset_runs(records: &[(Offset, Value)]) -> impl Iterator<Item = Range<Offset>> {
    records.chunk_by(|previous, next| previous.0 + 1 == next.0).map(|run| run[0].0..run[run.len() - 1].0 + 1)
}

/// Describes why a dead letter is not written.
pub fn describe_drop(drop: DeadLetterDrop) -> String {
    match drop {
        DeadLetterDrop::InvalidTopic => {
            "the topic is missing, lacks errors.deadletterqueue.group.enable=true, or its \
                                         name lacks the required prefix"
                .to_owned()
        }
        DeadLetterDrop::Truncated => "the record is beyond the end of the leader's log".to_owned(),
        DeadLetterDrop::Failed(error) => format!("the write failed with {}", error_name(error.error())),
    }
}

/// Describes an event of a share-partition.
pub fn describe_share(ShareEvent { group, log, change }: &ShareEvent) -> String {
    let what = match change {
        ShareChange::Initialized { state_epoch, start_offset } => {
            format!("the state is initialized with start offset {start_offset} in state epoch {state_epoch}")
        }
        ShareChange::Loaded { leader_epoch, start_offset, is_reset, batches } => {
            let source = if *is_reset { "from share.auto.offset.reset" } else { "stored" };
            let states = if batches.is_empty() {
                String::new()
            } else {
                format!("; {}", list(batches.iter().map(state)))
            };
            format!(
                "loaded in leader epoch {leader_epoch} with start offset {start_offset} ({source}){states}"
            )
        }
        ShareChange::Acquired { member, records, .. } => {
            let ranges = records.iter().map(|batch| {
                format!("{} (count {})", offsets(batch.first_offset, batch.last_offset), batch.delivery_count)
            });
            format!("{member} acquires {}", list(ranges))
        }
        ShareChange::Renewed { member, offsets: (first, last), .. } => {
            format!("{member} renews {}", offsets(*first, *last))
        }
        ShareChange::Changed { member, records, .. } => {
            let by = member.as_ref().map(|member| format!(" of {member}")).unwrap_or_default();
            list(records.iter().map(|(trigger, batch)| format!("{} after {trigger}", state(batch)))) + &by
        }
        ShareChange::Written { error: None, .. } => "a change is stored".to_owned(),
        ShareChange::Written { error: Some(error), .. } => {
            format!("storing a change fails with {}", error_name(error.error()))
        }
        ShareChange::NoStartOffset { end } => {
            format!("the load fails with OFFSET_NOT_AVAILABLE: no record below offset {end} is young enough")
        }
        ShareChange::StartAdvanced { to, .. } => format!("the start offset advances to {to}"),
        ShareChange::DeadLettered { offsets: (first, last), dropped } => match dropped {
            None => format!("the dead letters of {} are written", offsets(*first, *last)),
            Some(drop) => format!(
                "the dead letters of {} are dropped: {}",
                offsets(*first, *last),
                describe_drop(*drop)
            ),
        },
    };
    format!("share group {group} in {}: {what}", log.partition)
}

/// Describes an event of a share group's member.
pub fn describe_share_member(event: &ShareMemberEvent) -> String {
    let runs = |records| list(offset_runs(records).map(|run| offsets(run.start, run.end - 1)));
    match event {
        ShareMemberEvent::Assigned { partitions, .. } if partitions.is_empty() => {
            "is assigned no partition".to_owned()
        }
        ShareMemberEvent::Assigned { partitions, .. } => {
            format!("is assigned {}", list(partitions.iter().map(ToString::to_string)))
        }
        ShareMemberEvent::Closing => "closes its consumer".to_owned(),
        ShareMemberEvent::Polled { log, records } => {
            format!("receives {} of {}", runs(records), log.partition)
        }
        ShareMemberEvent::Processed { log, records, outcome } => {
            let verb = match outcome {
                ProcessingOutcome::Accepted => "has processed",
                ProcessingOutcome::Released => "fails to process",
                ProcessingOutcome::Rejected => "rejects",
                ProcessingOutcome::Poison => "fails to process the poison record",
            };
            format!("{verb} {} of {}", runs(records), log.partition)
        }
        ShareMemberEvent::Hidden { log, offsets: (first, last) } => format!(
            "acquires {} of {} during a renewal, and does not return them",
            offsets(*first, *last),
            log.partition
        ),
        ShareMemberEvent::Acknowledged { log, offsets } => {
            format!("gets no error for its acknowledgements in {}, offsets: {}", log.partition, offsets.len())
        }
        ShareMemberEvent::AcknowledgeFailed { log, count, error } => {
            format!("gets {error} for its acknowledgements in {}, offsets: {count}", log.partition)
        }
    }
}
