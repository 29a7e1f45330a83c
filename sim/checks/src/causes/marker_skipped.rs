//! `marker-skipped`: a transaction has ended without its marker in one partition (KAFKA-20734).
//!
//! The transaction stays open there until the producer's next marker, which then commits or aborts both transactions.

use std::ops::Range;
use std::sync::Arc;

use broker::group::OFFSETS_TOPIC;
use broker::ids::{Offset, ProducerId, TopicPartition};
use broker::trace::Observation;
use plan::trace::EventData;
use reports::model::CauseKind;
use state::{ContributingEvent, LogModel, Model};

use super::behaviour::{ABORTED, Explains, LOST, NO_PROGRESS, OFFSETS_REMOVED, UNREAD, WRONG_RESULTS};
use super::{Behaviour, CauseRow, Context, Detector, Label, Labels, Observed};
use crate::anomaly::{AnomalyKind, Subject};

/// The partition that did not get a marker.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SkippedMarker {
    partition: TopicPartition,
    is_commit: bool,
}

impl Behaviour for SkippedMarker {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::MarkerSkipped,
        recorded_when: "A transaction coordinator skips the marker of a partition without a leader, in which the \
            transaction has written.",
        source: "KAFKA-20734",
    }];
    const LIMITS: &[&str] =
        &["A marker that `__consumer_offsets` misses covers all later commits of the producer's group."];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[
            &[(AbortedRead, ABORTED), (Skipped, UNREAD), (OutputNotDelivered, LOST), (Uncommitted, LOST)],
            &[(OffsetRewound, None)],
            OFFSETS_REMOVED,
            WRONG_RESULTS,
            NO_PROGRESS,
        ]
    }

    fn text(&self) -> String {
        let marker = if self.is_commit { "commit" } else { "abort" };
        format!("{} had no leader, and missed its {marker} marker (KAFKA-20734)", self.partition)
    }
}

/// Records the records and offset commits whose marker was skipped.
#[derive(Debug, Default)]
pub struct SkippedMarkers;

impl Detector for SkippedMarkers {
    fn observe(&mut self, Observed { event, model, .. }: Observed<'_>, _: &Context, labels: &mut Labels) {
        let EventData::Node(Observation::MarkerSkipped {
            transactional_id,
            producer_id,
            partition,
            is_commit,
        }) = &event.data
        else {
            return;
        };
        let Some(log) = model.log_of(partition) else { return };
        let cause = SkippedMarker { partition: partition.clone(), is_commit: *is_commit };
        let skip = ContributingEvent::event(
            event,
            format!("transaction {transactional_id} ends without a marker in {partition}"),
        );
        let batches = unmarked_batches(model.log(log), *producer_id);
        let mut scopes: Vec<_> =
            batches.into_iter().map(|offsets| Subject::Transactions(log).over(offsets)).collect();
        if *partition.topic == *OFFSETS_TOPIC && !scopes.is_empty() {
            scopes.extend(committed_by(transactional_id, model).into_iter().map(Subject::whole));
        }
        for scope in scopes {
            labels.add(Label::caused_by(cause.clone(), scope, skip.clone()));
        }
    }
}

/// Returns the offsets of a producer's batches after its last marker, on any replica.
fn unmarked_batches(log: &LogModel, producer_id: ProducerId) -> Vec<Range<Offset>> {
    let mut found = Vec::new();
    for replica in log.replicas.values() {
        let mut open = Vec::new();
        let offsets = replica.first_unstable_offset.unwrap_or(Offset::MAX)..replica.chain.end();
        for batch in log.batches(&replica.chain, offsets).filter(|batch| batch.producer_id == producer_id) {
            if batch.is_control {
                open.clear();
            } else {
                open.push(batch.base..batch.end());
            }
        }
        open.retain(|offsets| !found.contains(offsets));
        found.append(&mut open);
    }
    found
}

/// Returns the commits and the input of the groups that commit their offsets with this transactional id.
fn committed_by(transactional_id: &str, model: &Model) -> Vec<Subject> {
    let mut subjects = Vec::new();
    for producer in model.config().producers_with_id(transactional_id) {
        let Some(group) = model.config().group_of(producer.host).map(Arc::<str>::from) else { continue };
        subjects.extend(model.logs().map(|(input, _)| Subject::Input(input, group.clone())));
        subjects.push(Subject::Commits(group, None));
    }
    subjects
}
