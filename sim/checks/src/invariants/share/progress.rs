//! `share-acknowledged-once`, `share-start-offset`: what is complete stays complete, and nothing else is passed.

use std::ops::Range;

use broker::collections::VecMap;
use broker::ids::{LeaderEpoch, LogId, Offset};
use broker::share::ShareChange;
use broker::wire::share::RecordState;
use plan::HostId;
use plan::history::{HistoryEvent, ShareMemberEvent};
use plan::trace::{EventData, TraceEvent};
use reports::time::seconds;
use state::{Acknowledgement, Model, ModelStep, ShareKey, batch_offsets};
use thiserror::Error;

use super::{ALL, Changed};
use crate::anomaly::{AnomalyKind, Subject};
use crate::{Check, Findings, Interest};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum ProgressViolation {
    #[error(
        "share group {group}, {log}: the acknowledgement of offset {offset} succeeds, expected an error, \
         because it was not stored"
    )]
    AcknowledgedWithoutStoring { group: String, log: LogId, offset: Offset },
    #[error(
        "the acknowledgement of offset {from} succeeds in leader epoch {leader_epoch}, expected it to be \
         fenced, because {successor} has delivered the record again in epoch {successor_epoch}"
    )]
    NotFenced { from: Offset, leader_epoch: LeaderEpoch, successor: String, successor_epoch: LeaderEpoch },
    #[error(
        "{member} acquires offset {offset}, expected no delivery after its successful acknowledgement at {}",
        seconds(*acknowledged_us)
    )]
    DeliveredAfterAcknowledgement { member: String, offset: Offset, acknowledged_us: u64 },
    #[error(
        "the stored start offset is {start_offset}, expected at least {stored}, that of a successful write"
    )]
    StoredStartTooLow { start_offset: Offset, stored: Offset },
    #[error(
        "the start offset advances to {to}, expected it to stop at offset {first}, whose acknowledgement is \
         not stored yet"
    )]
    PassedUnstored { to: Offset, first: Offset },
    #[error(
        "the start offset advances to {to}, expected it to stop at offset {first}, which is still in flight"
    )]
    PassedInFlight { to: Offset, first: Offset },
    #[error(
        "the start offset advances to {to}, expected it to stop at offset {first}, which was never \
         delivered"
    )]
    PassedUndelivered { to: Offset, first: Offset },
    #[error("the stored start offset is {start_offset}, expected at most {highest}, that of a leader")]
    StoredStartTooHigh { start_offset: Offset, highest: Offset },
    #[error("offset {from} is stored as complete, expected a leader to have completed it")]
    StoredAsComplete { from: Offset },
}

/// The holder's ACCEPT or REJECT succeeds only once it is stored, and the record is then not delivered again. None succeeds at
/// a leader whose successor has delivered the record. Source: KIP-932, KAFKA-17796, KAFKA-19476.
#[derive(Debug, Default)]
pub struct AcknowledgedOnce;

impl AcknowledgedOnce {
    /// Reports records that are delivered in spite of the state that was stored at the event `stored`.
    fn report(
        changed: &Changed<'_>,
        stored: u64,
        offsets: Range<Offset>,
        problem: ProgressViolation,
        findings: &mut Findings,
    ) {
        let scope = Subject::ShareState(changed.key.1, changed.key.0.clone()).at(stored as i64);
        let count = (offsets.end - offsets.start) as u64;
        findings.anomaly(
            changed.anomaly(AnomalyKind::Duplicate, vec![scope], offsets, problem).with_record_count(count),
        );
    }

    fn check_response(event: &TraceEvent, model: &Model, findings: &mut Findings) -> Option<()> {
        let EventData::Client(HistoryEvent::Share(ShareMemberEvent::Acknowledged { log, offsets })) =
            &event.data
        else {
            return None;
        };
        let key = model.share_key(event.host?, log).filter(|(_, log)| !model.log(*log).is_deleted)?;
        let partition = model.shares().partitions.get(&key)?;
        // A leader ignores acknowledgements below its start offset.
        let offset = offsets
            .iter()
            .find(|offset| **offset >= partition.max_start && !partition.acknowledged.contains(**offset))?;
        let problem = ProgressViolation::AcknowledgedWithoutStoring {
            group: key.0.to_string(),
            log: log.clone(),
            offset: *offset,
        };
        findings.report_in_group(event, model, Some(key.1), problem, &key.0);
        Some(())
    }

    fn check_fencing(changed: &Changed<'_>, stored: &Acknowledgement, findings: &mut Findings) {
        for (successor, load) in
            changed.partition.loads.iter().filter(|(_, load)| load.leader_epoch > stored.leader_epoch)
        {
            for (from, to) in
                stored.offsets.iter().flat_map(|range| load.acquired.overlaps(range.start, range.end))
            {
                let problem = ProgressViolation::NotFenced {
                    from,
                    leader_epoch: stored.leader_epoch,
                    successor: changed.model.name(*successor),
                    successor_epoch: load.leader_epoch,
                };
                Self::report(changed, load.event, from..to, problem, findings);
            }
        }
    }
}

impl Check for AcknowledgedOnce {
    fn interest(&self) -> Interest {
        Interest::SHARE.and(Interest::SHARE_MEMBER)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        Self::check_response(event, model, findings);
        let Some(changed) = Changed::of(event, model) else { return };
        if let Some(stored) = &model.shares().step.stored {
            Self::check_fencing(&changed, stored, findings);
        }
        let ShareChange::Acquired { member, records, .. } = changed.change else { return };
        for range in records {
            findings.count_comparison((range.last_offset - range.first_offset + 1) as u64);
            for (earlier, offsets) in
                changed.partition.acknowledgements_of(range.first_offset..range.last_offset + 1)
            {
                let problem = ProgressViolation::DeliveredAfterAcknowledgement {
                    member: member.to_string(),
                    offset: offsets.start,
                    acknowledged_us: earlier.at.0,
                };
                Self::report(&changed, earlier.event, offsets, problem, findings);
            }
        }
    }
}

/// The start offset passes only records whose delivery is complete and stored, and offsets without a record for the group.
/// The stored state claims no more than some leader had, and each write stores the leader's start offset.
/// Source: KIP-932, KAFKA-18494, KAFKA-19436.
#[derive(Debug, Default)]
pub struct StartOffset {
    /// The broker, the id and the start offset of the last write that has begun.
    writing: VecMap<ShareKey, (HostId, u64, Offset)>,
    /// The start offset of the last write that has succeeded while no other leader could be reading the state.
    stored: VecMap<ShareKey, Offset>,
}

impl StartOffset {
    fn check_stored(&mut self, changed: &Changed<'_>, findings: &mut Findings) {
        let key = &changed.key;
        let model = changed.model;
        match *changed.change {
            ShareChange::Changed { write: Some(write), .. }
                if let Some(load) = changed.partition.loads.get(&changed.broker) =>
            {
                self.writing.insert(key.clone(), (changed.broker, write, load.start));
            }
            ShareChange::Written { write, error: None } => {
                if let Some(&(broker, id, start)) = self.writing.get(key)
                    && (broker, id) == (changed.broker, write)
                    && model.do_share_requests_succeed()
                {
                    self.stored.insert(key.clone(), start);
                }
            }
            ShareChange::Initialized { .. } => _ = self.stored.remove(key),
            ShareChange::Loaded { start_offset, .. } => {
                if let Some(stored) = self.stored.remove(key)
                    && start_offset < stored
                    && changed.planned().is_some()
                    && model.logs().all(|(_, log)| log.forks.is_empty())
                {
                    let problem = ProgressViolation::StoredStartTooLow { start_offset, stored };
                    findings.violation(changed.violation(start_offset..stored, problem));
                }
            }
            _ => {}
        }
    }

    fn check_advance(changed: &Changed<'_>, to: Offset, findings: &mut Findings) {
        let (group, index) = &changed.key;
        let log = changed.model.log(*index);
        // An external group can change its isolation level, so it may always skip aborted records.
        let spec = changed.model.config().share_groups.get(group);
        let is_read_committed = spec.is_none_or(|spec| spec.is_read_committed());
        for (offsets, record) in changed.before(ALL) {
            findings.count_comparison((offsets.end - offsets.start) as u64);
            if record.is_some_and(|record| record.write.is_none() && record.state.is_terminal()) {
                continue;
            }
            let Some(first) =
                log.first_readable(offsets.start.max(log.start), offsets.end, is_read_committed)
            else {
                continue;
            };
            let problem = match record {
                Some(record) if record.write.is_some() => ProgressViolation::PassedUnstored { to, first },
                Some(_) => ProgressViolation::PassedInFlight { to, first },
                None => ProgressViolation::PassedUndelivered { to, first },
            };
            let scopes = [Subject::Branch(*index), Subject::Transactions(*index)]
                .map(|subject| subject.over(first..offsets.end));
            let anomaly = changed.anomaly(AnomalyKind::Skipped, scopes.into(), first..offsets.end, problem);
            findings.anomaly(anomaly.counting_readable(is_read_committed).since(0));
        }
    }
}

impl Check for StartOffset {
    fn interest(&self) -> Interest {
        Interest::SHARE
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some(changed @ Changed { partition, .. }) = Changed::of(event, model) else { return };
        self.check_stored(&changed, findings);
        match changed.change {
            ShareChange::StartAdvanced { to, .. } => Self::check_advance(&changed, *to, findings),
            // Without the initialization, the state is from an earlier process of `serve`.
            ShareChange::Loaded { start_offset, is_reset: false, batches, .. }
                if partition.state_epoch.is_some() =>
            {
                findings.count_comparison(1);
                let highest = model.shares().step.max_start;
                if *start_offset > highest {
                    let problem =
                        ProgressViolation::StoredStartTooHigh { start_offset: *start_offset, highest };
                    findings.violation(changed.violation(highest..*start_offset, problem));
                }
                let complete =
                    batches.iter().filter(|batch| batch.state > RecordState::Acquired).map(batch_offsets);
                for (from, to) in
                    complete.flat_map(|offsets| partition.completed.gaps(offsets.start, offsets.end))
                {
                    let problem = ProgressViolation::StoredAsComplete { from };
                    findings.violation(changed.violation(from..to, problem));
                }
            }
            _ => {}
        }
    }
}
