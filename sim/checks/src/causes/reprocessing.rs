//! Why the results of a stream application may be wrong.
//!
//! A wrong result names the records that it is computed from, so a cause that loses or repeats one of those explains it
//! directly. This module adds what only stream applications do.

use std::collections::BTreeMap;

use broker::ids::{NodeId, Offset, TopicPartition};
use plan::history::{HistoryEvent, PositionReason, StreamEvent, Value};
use plan::trace::EventData;
use state::{EndOfRun, Model, StreamRecords, StreamSpec};

use crate::anomaly::Subject;
use crate::causes::client_setting::ClientSetting;
use crate::causes::stale_authority::StaleRole;
use crate::causes::{Cause, Context, Detector, Label, Labels, Observed};

/// Records the input that is processed again, and the rows that are restored or written out of date.
#[derive(Debug, Default)]
pub struct Reprocessing;

impl Detector for Reprocessing {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, labels: &mut Labels) {
        use PositionReason::{Reset, TruncationDetected};
        let Observed { event, model, .. } = observed;
        let EventData::Client(data) = &event.data else { return };
        let Some((name, spec)) = model.config().stream_of(event) else { return };
        let label = match data {
            HistoryEvent::Polled { partition, records, .. } if !spec.is_exactly_once => {
                read_again(name, partition, records, observed)
            }
            HistoryEvent::Positioned { partition, offset, reason: Reset | TruncationDetected } => {
                rewound_after_loss(name, partition, *offset, observed, labels)
            }
            HistoryEvent::Stream(StreamEvent::RestoredTo { changelog, end, by }) => {
                restored_from_stale_leader(name, changelog, *end, *by, observed)
            }
            _ => None,
        };
        // Each of these affects only results that had begun before this event.
        if let Some(label) = label {
            labels.add(Label { closed: Some(event.event), ..label });
        }
    }

    fn finish(&self, _: &EndOfRun, _: &Context, model: &Model, labels: &mut Labels) {
        for (name, spec) in model.config().streams.iter().filter(|(_, spec)| !spec.is_exactly_once) {
            let Some(records) = model.stream_records(name) else { continue };
            for label in zombie_writes(spec, records, model) {
                labels.add(label);
            }
        }
    }
}

/// Returns the cause for the records of a poll that an `at_least_once` application has received before.
fn read_again(
    name: &str,
    partition: &TopicPartition,
    polled: &[(Offset, Value)],
    Observed { event, model, .. }: Observed<'_>,
) -> Option<Label> {
    let input = model.stream_records(name)?.inputs.get(partition)?;
    let mut repeated =
        polled.iter().filter_map(|record| input.get(record)).filter(|record| record.deliveries > 1);
    let first = repeated.next()?;
    let offsets = first.offset..repeated.next_back().unwrap_or(first).offset + 1;
    let what = format!("{} reads {partition} again from offset {}", model.name(event.host?), first.offset);
    Some(Label::at_event(
        ClientSetting::AtLeastOnce,
        Subject::Results(first.log, name.into()).over(offsets),
        event,
        what,
    ))
}

/// Returns the cause for the input from `offset` on, if the application returns there from a discarded branch.
fn rewound_after_loss(
    name: &str,
    partition: &TopicPartition,
    offset: Offset,
    Observed { model, .. }: Observed<'_>,
    labels: &Labels,
) -> Option<Label> {
    let log = model.log_of(partition)?;
    let last = model.stream_records(name)?.inputs.get(partition)?.records.last()?.offset;
    let branch = labels.of(&Subject::Branch(log)).rfind(|branch| last < branch.scope.range.end)?;
    Some(branch.derive(Subject::Results(log, name.into()).over(offset..last + 1)))
}

/// Returns the cause for the rows that a store lacks because a stale leader has given it the end offset, which a task
/// cannot detect (`StoreChangelogReader`).
fn restored_from_stale_leader(
    name: &str,
    changelog: &TopicPartition,
    end: Offset,
    by: NodeId,
    Observed { event, model, .. }: Observed<'_>,
) -> Option<Label> {
    let index = model.log_of(changelog)?;
    let log = model.log(index);
    if log.last_leader == Some(by) || log.first_readable(end, log.committed.end(), true).is_none() {
        return None;
    }
    let what = format!("{} gets end offset {end} of {changelog} from node {by}", model.name(event.host?));
    Some(Label::at_event(
        StaleRole::ChangelogLeader,
        Subject::Results(index, name.into()).over(end..log.committed.end()),
        event,
        what,
    ))
}

/// Returns a cause for each row that follows a row of a later owner of its task in its log. An unacknowledged row that
/// is in no log counts if its task has had a later owner and the cleaner may have removed it.
fn zombie_writes(spec: &StreamSpec, records: &StreamRecords, model: &Model) -> Vec<Label> {
    let mut rows = BTreeMap::new();
    for (id, record) in &records.written {
        let topic = &spec.topology.topics[record.output.topic];
        if topic.is_compacted {
            rows.extend(record.positions.iter().map(|position| ((*position, *id), record)));
        }
        if record.positions.is_empty()
            && let Some(log) =
                model.log_of(&TopicPartition::new(topic.name.clone(), record.output.task.1 as i32))
            && model.log(log).compacted.end > 0
        {
            rows.insert(((log, Offset::MAX), *id), record);
        }
    }
    let mut newest_owners = BTreeMap::new();
    let mut labels = Vec::new();
    for (((log, _), id), record) in rows {
        let newest = newest_owners.entry((log, record.output.task)).or_insert(record.owner);
        *newest = record.owner.max(*newest);
        if record.owner < *newest {
            let is_in_changelog = spec.is_changelog(&model.log(log).id.partition.topic);
            let cause = Cause::ClientSetting(ClientSetting::ZombieWrite { is_in_changelog });
            let label = Label::new(cause, Subject::Records(None).at(id.0 as i64), *record.events.start());
            labels.push(Label { closed: Some(*record.events.end()), ..label });
        }
    }
    labels
}
