//! `share-members-agree`: leaders and members have the same account of each delivery.

use std::ops::Range;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::{LogId, Offset};
use broker::share::{ShareChange, Trigger};
use broker::wire::share::AcquiredRecords;
use plan::history::{HistoryEvent, ProcessingOutcome, ShareMemberEvent};
use plan::trace::{EventData, TraceEvent, offset_runs};
use plan::{HostId, PlannedShareMember};
use scenarios::model::OnPoison;
use state::ranges::RangeSet;
use state::{Model, ModelStep, batch_offsets};
use thiserror::Error;

use super::Changed;
use crate::{Check, Findings, Interest, Problem};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum MemberViolation {
    #[error("expected the record at offset {offset} to be polled")]
    RecordTakenForGap { offset: Offset },
    #[error("expected the application to have acknowledged offset {offset} so")]
    NotAcknowledgedSo { offset: Offset },
    #[error("one fetch acquires {count} records, expected it to stop at max.poll.records={limit}")]
    TooManyRecords { count: i64, limit: i64 },
    #[error("{host} receives offset {from} of {log}, expected only records that it has acquired")]
    PolledWithoutAcquiring { host: String, from: Offset, log: LogId },
}

/// A poll returns only records that the member has acquired, and a leader applies the acknowledgement that the application
/// gave. Source: KIP-932, KIP-1206, KIP-1222.
#[derive(Debug, Default)]
pub struct MembersAgree {
    /// The processes of members, by member id.
    members: VecMap<Arc<str>, Member>,
    /// The id of the running member on each host.
    ids: VecMap<HostId, Arc<str>>,
}

/// The offsets that one member has had in one log.
#[derive(Debug, Default)]
struct Deliveries {
    acquired: RangeSet,
    accepted: RangeSet,
    released: RangeSet,
    rejected: RangeSet,
}

#[derive(Debug)]
struct Member {
    planned: PlannedShareMember,
    logs: VecMap<usize, Deliveries>,
}

impl Member {
    fn on_processed(&mut self, log: usize, offsets: Range<Offset>, outcome: ProcessingOutcome) {
        let deliveries = self.logs.entry(log).or_default();
        let acknowledged = match (outcome, self.planned.work.poison) {
            (ProcessingOutcome::Accepted, _) => &mut deliveries.accepted,
            (ProcessingOutcome::Rejected, _) | (ProcessingOutcome::Poison, Some((_, OnPoison::Reject))) => {
                &mut deliveries.rejected
            }
            (ProcessingOutcome::Released | ProcessingOutcome::Poison, _) => &mut deliveries.released,
        };
        acknowledged.insert_range(offsets.start, offsets.end);
    }

    /// Returns why the reason that a leader states for the end of a delivery is not true, if that is so.
    fn wrong_trigger(
        &self,
        changed: &Changed<'_>,
        trigger: Trigger,
        offsets: Range<Offset>,
    ) -> Option<MemberViolation> {
        let deliveries = self.logs.get(&changed.key.1)?;
        let log = changed.log();
        let given = match trigger {
            Trigger::Accept => &deliveries.accepted,
            Trigger::Release => &deliveries.released,
            Trigger::Reject => &deliveries.rejected,
            Trigger::Gap => {
                let record = log.first_readable(offsets.start, offsets.end, false)?;
                return if !log.is_forked_at(record) {
                    Some(MemberViolation::RecordTakenForGap { offset: record })
                } else {
                    None
                };
            }
            Trigger::Expiry | Trigger::SessionClosed | Trigger::FailedWrite => return None,
        };
        let (other, _) = *given.gaps(offsets.start, offsets.end).first()?;
        Some(MemberViolation::NotAcknowledgedSo { offset: other })
    }

    fn on_acquired(&mut self, changed: &Changed<'_>, records: &[AcquiredRecords], findings: &mut Findings) {
        let config = self.planned.config.typed();
        let log = changed.log();
        let limit = i64::from(config.consumer.max_poll_records);
        let mut count = 0;
        let acquired = &mut self.logs.entry(changed.key.1).or_default().acquired;
        for range in records {
            let offsets = range.first_offset..range.last_offset + 1;
            acquired.insert_range(offsets.start, offsets.end);
            // `batch_optimized` rounds up to the end of a producer batch, or of the batch of an earlier delivery.
            let counted = if config.modes.is_record_limit {
                offsets.end - offsets.start
            } else if range.delivery_count == 1 && log.forks.is_empty() {
                log.committed.batch_boundary(range.last_offset) + 1 - offsets.start
            } else {
                0
            };
            let is_exceeded = counted > 0 && count + counted > limit;
            count += offsets.end - offsets.start;
            if is_exceeded {
                let problem = MemberViolation::TooManyRecords { count, limit };
                findings.violation(changed.violation(offsets, problem));
            }
        }
    }
}

impl MembersAgree {
    fn on(&mut self, host: HostId) -> Option<&mut Member> {
        self.members.get_mut(self.ids.get(&host)?)
    }

    fn on_change(&mut self, changed: &Changed<'_>, findings: &mut Findings) {
        if let ShareChange::Acquired { member, records, .. } = changed.change
            && let Some(member) = self.members.get_mut(member)
        {
            member.on_acquired(changed, records, findings);
        }
        let ShareChange::Changed { records, .. } = changed.change else { return };
        for (trigger, batch) in records {
            for (offsets, record) in changed.before(batch_offsets(batch)) {
                let Some(lock) = record.and_then(|record| record.lock.as_ref()) else { continue };
                let Some(member) = self.members.get_mut(&lock.member) else { continue };
                findings.count_comparison(1);
                if let Some(problem) = member.wrong_trigger(changed, *trigger, offsets.clone()) {
                    let problem = Problem::by(
                        format!(
                            "the delivery of offset {} to {} ends with {trigger},",
                            offsets.start, lock.member
                        ),
                        problem,
                    );
                    findings.violation(changed.violation(offsets, problem));
                }
            }
        }
    }

    /// Reports a poll with records that the member has not acquired.
    fn on_member_event(
        &mut self,
        event: &TraceEvent,
        data: &ShareMemberEvent,
        model: &Model,
        findings: &mut Findings,
    ) -> Option<()> {
        let host = event.host?;
        match data {
            ShareMemberEvent::Assigned { member: id, .. } if !self.members.contains_key(id) => {
                let planned = model.config().share_group_of(host)?.1.clone();
                self.members.insert(id.clone(), Member { planned, logs: VecMap::new() });
                self.ids.insert(host, id.clone());
            }
            ShareMemberEvent::Processed { log, records, outcome } => {
                for offsets in offset_runs(records) {
                    self.on(host)?.on_processed(model.index_of(log)?, offsets, *outcome);
                }
            }
            ShareMemberEvent::Polled { log, records } => {
                let member = self.on(host)?;
                let index = model.index_of(log)?;
                let deliveries = member.logs.entry(index).or_default();
                let (from, to) = offset_runs(records)
                    .flat_map(|run| deliveries.acquired.gaps(run.start, run.end))
                    .next()?;
                if !model.log(index).is_deleted {
                    let problem = MemberViolation::PolledWithoutAcquiring {
                        host: model.name(host),
                        from,
                        log: log.clone(),
                    };
                    findings.report_offsets(event, model, Some(index), problem, from..to);
                }
            }
            _ => {}
        }
        Some(())
    }
}

impl Check for MembersAgree {
    fn interest(&self) -> Interest {
        Interest::SHARE.and(Interest::SHARE_MEMBER)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        if let Some(changed) = Changed::of(event, model) {
            self.on_change(&changed, findings);
        } else if let EventData::Client(HistoryEvent::Share(data)) = &event.data {
            self.on_member_event(event, data, model, findings);
        }
    }
}
