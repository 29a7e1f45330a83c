//! `share-dead-letters`: what the dead-letter topics hold.

use broker::collections::VecSet;
use broker::ids::{Offset, TopicPartition};
use broker::share::ShareChange;
use broker::trace::Observation;
use broker::wire::share::RecordState;
use plan::trace::{EventData, TraceEvent};
use state::{DeadLetter, EndOfRun, Model, ModelStep, ShareKey, batch_offsets};
use thiserror::Error;

use super::Changed;
use crate::{Check, Findings, Interest, Problem, Violation};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum DeadLetterViolation {
    #[error("the dead letter of offset {from} counts as written, expected it to be committed in its topic")]
    NotCommitted { from: Offset },
    #[error("has delivery count {count}, expected a record that was given up with that count")]
    WrongDeliveryCount { count: i16 },
    #[error("gives a REJECT as its reason, expected the delivery limit")]
    NotRejected,
    #[error("gives the delivery limit as its reason, expected the REJECT")]
    RejectNotStated,
    #[error("is in {target}, expected partition {number} modulo {partition_count} of {topic}")]
    WrongPartition { target: TopicPartition, number: i32, partition_count: i32, topic: String },
    #[error("has a key or a value, expected none without errors.deadletterqueue.copy.record.enable")]
    UnexpectedContent,
    #[error("has another key or value, expected those of the record")]
    ContentDiffers,
}

/// A dead letter that a leader takes as written is committed in the group's topic. Each names a record that was rejected or
/// has reached the limit, with that reason and its delivery count, and has its key and value exactly if copying is enabled. Source: KIP-1191.
#[derive(Debug, Default)]
pub struct DeadLetters {
    /// The records that have needed a dead letter, with their delivery counts.
    expected: VecSet<(ShareKey, Offset, i16)>,
    /// The dead letters to compare with their records at the end.
    copies: Vec<DeadLetter>,
}

fn report(
    letter: &DeadLetter,
    problem: DeadLetterViolation,
    event: &TraceEvent,
    model: &Model,
    findings: &mut Findings,
) {
    let DeadLetter { source: (group, log), source_offset: offset, .. } = letter;
    let problem = Problem::by(
        format!("share group {group}, {}: the dead letter of offset {offset}", model.log(*log).id.partition),
        problem,
    );
    findings.violation(
        Violation::detected_at(event, model, Some(*log), problem)
            .with_offsets(*offset, offset.saturating_add(1))
            .in_group(group),
    );
}

impl DeadLetters {
    fn on_change(&mut self, changed: &Changed<'_>, findings: &mut Findings) {
        match changed.change {
            ShareChange::Changed { records, .. } => {
                for (_, batch) in records.iter().filter(|(_, batch)| batch.state == RecordState::Archiving) {
                    self.expected.extend(
                        batch_offsets(batch)
                            .map(|offset| (changed.key.clone(), offset, batch.delivery_count)),
                    );
                }
            }
            ShareChange::DeadLettered { offsets: (first, last), dropped: None } => {
                findings.count_comparison(1);
                if let Some(&(from, to)) = changed.partition.dead_letters.gaps(*first, last + 1).first() {
                    let problem = DeadLetterViolation::NotCommitted { from };
                    findings.violation(changed.violation(from..to, problem));
                }
            }
            _ => {}
        }
    }

    /// Returns what is wrong with a dead letter that is appended to `target`.
    fn check_letter(
        &mut self,
        letter: &DeadLetter,
        target: &TopicPartition,
        model: &Model,
    ) -> Option<DeadLetterViolation> {
        let config = model.config();
        let source = model.log(letter.source.1);
        let group = config.share_groups.get(&letter.source.0)?;
        let offset = letter.source_offset;
        let count = letter.delivery_count;
        if !self.expected.contains(&(letter.source.clone(), offset, count)) {
            return Some(DeadLetterViolation::WrongDeliveryCount { count });
        }
        // The reason is not stored, so a later leader takes a REJECT of the last delivery for the limit.
        let partition = model.shares().partitions.get(&letter.source)?;
        if letter.is_rejected && !partition.rejected.contains(offset) {
            return Some(DeadLetterViolation::NotRejected);
        }
        if !letter.is_rejected && count < partition.max_limit && partition.rejected.contains(offset) {
            return Some(DeadLetterViolation::RejectNotStated);
        }
        // The sender may not know yet that partitions were added.
        let most = model.partition_count(&target.topic) as i32;
        let fewest = config.plan.topic(&target.topic).map_or(most, |topic| most.min(topic.partitions as i32));
        let topic = group.dead_letter_topic().unwrap_or("no topic");
        let number = source.id.partition.partition;
        if *target.topic != *topic
            || (fewest..=most).all(|count| number.checked_rem(count) != Some(target.partition))
        {
            return Some(DeadLetterViolation::WrongPartition {
                target: target.clone(),
                number,
                partition_count: most,
                topic: topic.to_owned(),
            });
        }
        let is_empty = letter.content == [None, None];
        if !group.copies_dead_letters() {
            return if !is_empty { Some(DeadLetterViolation::UnexpectedContent) } else { None };
        }
        // A leader cannot copy what the object store does not return, or what it does not know to be committed yet.
        let may_be_unreadable = source.replicas.values().any(|replica| offset < replica.local_start)
            || !model.do_share_requests_succeed();
        if !is_empty || !may_be_unreadable {
            self.copies.push(letter.clone());
        }
        None
    }
}

impl Check for DeadLetters {
    fn interest(&self) -> Interest {
        Interest::SHARE
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        if model.config().has_external_clients {
            return;
        }
        if let Some(changed) = Changed::of(event, model) {
            return self.on_change(&changed, findings);
        }
        let (EventData::Node(Observation::DeadLettersAppended { log, batches }), Some(index)) =
            (&event.data, step.log)
        else {
            return;
        };
        let batches = broker::log::batches(batches.clone()).map_while(Result::ok);
        for letter in batches.flat_map(|batch| model.dead_letters_in(index, &batch)) {
            // A header may also mean a deleted topic of the same name.
            if !model.was_deleted(&model.log(letter.source.1).id.partition)
                && let Some(problem) = self.check_letter(&letter, &log.partition, model)
            {
                report(&letter, problem, event, model, findings);
            }
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for letter in &self.copies {
            let log = model.log(letter.source.1);
            let offset = letter.source_offset;
            let records = end.contents.get(&log.id.partition).map_or(&[][..], Vec::as_slice);
            match records.binary_search_by_key(&offset, |(offset, ..)| *offset) {
                Ok(index) if !log.is_deleted && !log.is_forked_at(offset) => {
                    findings.count_comparison(1);
                    let (.., record) = &records[index];
                    if letter.content.each_ref() != [&record.key, &record.value] {
                        report(letter, DeadLetterViolation::ContentDiffers, &end.as_event(), model, findings);
                    }
                }
                _ => findings.skip(1, "the record that a dead letter copies is no longer in the log"),
            }
        }
    }
}
