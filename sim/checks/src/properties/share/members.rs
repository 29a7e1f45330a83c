//! `share-members-agree`: leaders and members have the same account of each delivery.

use std::ops::Range;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::Offset;
use broker::share::{ShareChange, Trigger};
use broker::time::{Duration, Instant};
use broker::wire::share::AcquiredRecords;
use plan::history::{HistoryEvent, ProcessingOutcome, ShareMemberEvent};
use plan::trace::{EventData, TraceEvent, WorldEvent, offset_runs};
use plan::{HostId, PlannedShareMember};
use scenarios::model::OnPoison;
use state::ranges::{RangeMap, RangeSet};
use state::{Lock, Model, ModelStep, batch_offsets};

use super::Changed;
use crate::{Check, Findings, Interest, Violation};

/// The time allowed for requests, state writes and a remote read, on top of `fetch.max.wait.ms`. Source: ours.
const SLACK: Duration = Duration::from_secs(3);

/// A poll returns only records that the member has acquired, and a leader applies the acknowledgement that the application
/// gave. On a working connection, a session closes only when its member stops, and a lock expires only if the application is busy and
/// does not renew it. So each failed delivery that counts towards the limit has really failed. Source: KIP-932, KIP-1206,
/// KIP-1222.
#[derive(Debug, Default)]
pub struct MembersAgree {
    /// The processes of members, by member id.
    members: VecMap<Arc<str>, Member>,
    /// The id of the running member on each host.
    ids: VecMap<HostId, Arc<str>>,
    /// When a write of a leader last failed or was found to be slow. Responses wait for such writes.
    slow_write_at: Instant,
}

/// The offsets that one member has had in one log.
#[derive(Debug, Default)]
struct Deliveries {
    /// The leader and the time of the first acquisition of each.
    acquired: RangeMap<(HostId, Instant)>,
    /// Those of the current poll that the application has not finished.
    unfinished: RangeMap<()>,
    accepted: RangeSet,
    released: RangeSet,
    rejected: RangeSet,
}

#[derive(Debug)]
struct Member {
    planned: PlannedShareMember,
    logs: VecMap<usize, Deliveries>,
    /// The start of the current poll, and the number of its unfinished records.
    poll: (Instant, usize),
    /// The earlier periods in which the application was processing.
    busy: Vec<Range<Instant>>,
    /// Whether it is closing its consumer, or has stopped.
    is_stopping: bool,
    /// When one of its locks last expired. An acknowledgement of that record fails the others in its request too.
    expired_at: Option<Instant>,
    /// By leader, the time of the first acquisition that has reached the member since the last fault.
    reconnected_at: VecMap<HostId, Instant>,
    /// When it last polled records that were acquired before the end of a fault. A commit of those may hang.
    stale_poll_at: Instant,
}

impl Member {
    fn on_processed(&mut self, log: usize, offsets: Range<Offset>, outcome: ProcessingOutcome, now: Instant) {
        let own = self.logs.entry(log).or_default();
        let acknowledged = match (outcome, self.planned.work.poison) {
            (ProcessingOutcome::Accepted, _) => &mut own.accepted,
            (ProcessingOutcome::Rejected, _) | (ProcessingOutcome::Poison, Some((_, OnPoison::Reject))) => {
                &mut own.rejected
            }
            (ProcessingOutcome::Released | ProcessingOutcome::Poison, _) => &mut own.released,
        };
        acknowledged.insert_range(offsets.start, offsets.end);
        own.unfinished.set(offsets.clone(), None);
        self.finish(offsets.count(), now);
    }

    /// Notes that the application is done with this many records of its poll.
    fn finish(&mut self, records: usize, now: Instant) {
        let (began, unfinished) = self.poll;
        if (1..=records).contains(&unfinished) && began < now {
            self.busy.push(began..now);
        }
        self.poll.1 = unfinished.saturating_sub(records);
    }

    /// Returns the longest that an acknowledgement or a renewal waits for fetches that are in flight.
    fn send_time(&self, model: &Model) -> Duration {
        self.planned.config.typed().consumer.fetch_max_wait * 2 + model.round_trips(20) + SLACK
    }

    /// Notes that a poll has returned records which this leader gave out at this time.
    fn on_received(&mut self, (leader, at): (HostId, Instant), model: &Model) {
        let Some(healed) = model.fault_free_since(&[self.planned.host]).filter(|healed| *healed < at) else {
            self.stale_poll_at = model.now();
            return;
        };
        if self.reconnected_at.get(&leader).is_none_or(|known| *known <= healed.max(self.stale_poll_at)) {
            self.reconnected_at.insert(leader, at);
        }
    }

    /// Returns whether its session with the leader has been open and has got responses in time for as long as a lock lasted.
    fn is_connected(&self, lock: &Lock, changed: &Changed<'_>, slow_write_at: Instant) -> bool {
        let model = changed.model;
        let reconnected =
            self.reconnected_at.get(&changed.broker).zip(model.fault_free_since(&[self.planned.host]));
        let has_recovered = reconnected
            .is_some_and(|(at, healed)| healed.max(self.stale_poll_at) < *at && *at <= lock.since)
            && slow_write_at.max(changed.log().changed_at) < lock.since
            && model.leader_of(changed.log()) == Some(changed.broker);
        let (host, config) = (self.planned.host, &self.planned.config.typed().consumer);
        config.request_timeout > self.send_time(model)
            && config.max_idle.is_none_or(|idle| idle > model.now() - lock.since)
            && model.host(host).is_some_and(|state| {
                state.lost_power_at.is_none_or(|at| at + self.send_time(model) < lock.since)
            })
            && (has_recovered || model.do_share_requests_succeed(&[host]))
    }

    /// Describes why one of its locks should not have expired, if that is so.
    fn needless_expiry(
        &mut self,
        changed: &Changed<'_>,
        offset: Offset,
        lock: &Lock,
        is_connected: bool,
    ) -> Option<String> {
        let (now, model) = (changed.event.at, changed.model);
        let idle_since = |since: Instant| {
            let current = (self.poll.1 > 0).then_some(self.poll.0..now);
            let periods =
                current.iter().chain(self.busy.iter().rev()).take_while(|period| period.end > since);
            periods
                .fold(now - since, |idle, period| idle.saturating_sub(period.end - period.start.max(since)))
        };
        let (idle, send_time) = (idle_since(lock.since), self.send_time(model));
        let is_consequence = self.expired_at.is_some_and(|at| idle_since(at) <= idle + send_time);
        self.expired_at = Some(now);
        if is_consequence || !is_connected {
            return None;
        }
        if let Some(every) = self.planned.work.renew_every.map(|every| Duration::from_micros(every.0)) {
            // A fetch during a renewal can remove a partition with locks from the session, whose end then leaves them.
            if self.is_stopping || !changed.planned()?.value("share.renew.acknowledge.enable", true) {
                return None;
            }
            let is_unfinished =
                self.logs.get(&changed.key.1)?.unfinished.entries().any(|(own, ())| own.contains(&offset));
            if is_unfinished && now - lock.since.max(self.poll.0) > every + send_time {
                return Some(format!("expected a renewal every {} ms", every.as_millis()));
            }
        }
        if idle <= send_time {
            return None;
        }

        Some(format!(
            "expected an acknowledgement or a release in the {} ms in which it processed nothing",
            idle.as_millis()
        ))
    }

    /// Describes why the reason that a leader states for the end of a delivery is not true, if that is so.
    fn wrong_trigger(
        &mut self,
        changed: &Changed<'_>,
        trigger: Trigger,
        offsets: Range<Offset>,
        lock: &Lock,
        is_connected: bool,
    ) -> Option<String> {
        let (own, log) = (self.logs.get(&changed.key.1)?, changed.log());
        let given = match trigger {
            Trigger::Accept => &own.accepted,
            Trigger::Release => &own.released,
            Trigger::Reject => &own.rejected,
            Trigger::Gap => {
                let record = log.first_readable(offsets.start, offsets.end, false)?;
                return if !log.is_forked_at(record) {
                    Some(format!("expected the record at offset {record} to be polled"))
                } else {
                    None
                };
            }
            Trigger::SessionClosed if !self.is_stopping && is_connected => {
                return Some(
                    "expected the session of a running member to stay open without a fault".to_owned(),
                );
            }
            // Retention has moved the start offset, below which a leader ignores acknowledgements.
            Trigger::Expiry if offsets.start < log.start.min(changed.partition.max_start) => return None,
            Trigger::Expiry => return self.needless_expiry(changed, offsets.start, lock, is_connected),
            Trigger::SessionClosed | Trigger::FailedWrite => return None,
        };
        let (other, _) = *given.gaps(offsets.start, offsets.end).first()?;
        Some(format!("expected the application to have acknowledged offset {other} so"))
    }

    fn on_acquired(&mut self, changed: &Changed<'_>, records: &[AcquiredRecords], findings: &mut Findings) {
        let (config, log) = (self.planned.config.typed(), changed.log());
        let (limit, mut count) = (i64::from(config.consumer.max_poll_records), 0);
        let acquired = &mut self.logs.entry(changed.key.1).or_default().acquired;
        for range in records {
            let offsets = range.first_offset..range.last_offset + 1;
            for (part, known) in acquired.parts(offsets.clone()) {
                acquired.set(part, known.or(Some((changed.broker, changed.event.at))));
            }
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
                let text = format!(
                    "one fetch acquires {count} records, expected it to stop at max.poll.records={limit}"
                );
                findings.violation(changed.violation(offsets, &text));
            }
        }
    }
}

/// Returns whether a write to a share coordinator has just failed, or has taken more than half of [`SLACK`].
fn has_slow_write(changed: &Changed<'_>) -> bool {
    let (model, shares) = (changed.model, changed.model.shares());
    let pending = shares.partitions.values().flat_map(|partition| partition.pending.iter());
    let running = pending.filter(|((leader, _), _)| model.is_running(*leader)).map(|(_, write)| write);
    matches!(changed.change, ShareChange::Written { error: Some(_), .. })
        || running.chain(&shares.step.stored).any(|write| model.now() - write.at > SLACK / 2)
}

impl MembersAgree {
    fn on(&mut self, host: HostId) -> Option<&mut Member> {
        self.members.get_mut(self.ids.get(&host)?)
    }

    fn on_change(&mut self, changed: &Changed<'_>, findings: &mut Findings) {
        if has_slow_write(changed) {
            self.slow_write_at = changed.event.at;
        }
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
                let is_connected = member.is_connected(lock, changed, self.slow_write_at);
                if let Some(expected) =
                    member.wrong_trigger(changed, *trigger, offsets.clone(), lock, is_connected)
                {
                    let text = format!(
                        "the delivery of offset {} to {} ends with {trigger}, {expected}",
                        offsets.start, lock.member
                    );
                    findings.violation(changed.violation(offsets, &text));
                }
            }
        }
    }

    /// Returns the violation if a poll has records that the member has not acquired.
    fn on_member_event(
        &mut self,
        event: &TraceEvent,
        data: &ShareMemberEvent,
        model: &Model,
    ) -> Option<Violation> {
        let host = event.host?;
        match data {
            ShareMemberEvent::Assigned { member: id, .. } if !self.members.contains_key(id) => {
                let planned = model.config().share_group_of(host)?.1.clone();
                let (logs, poll, busy) = Default::default();
                self.members.insert(
                    id.clone(),
                    Member {
                        planned,
                        logs,
                        poll,
                        busy,
                        is_stopping: false,
                        expired_at: None,
                        reconnected_at: VecMap::new(),
                        stale_poll_at: Instant::ZERO,
                    },
                );
                self.ids.insert(host, id.clone());
            }
            ShareMemberEvent::Processed { log, records, outcome } => {
                for offsets in offset_runs(records) {
                    self.on(host)?.on_processed(model.index_of(log)?, offsets, *outcome, event.at);
                }
            }
            ShareMemberEvent::Polled { log, records } => {
                let (member, index) = (self.on(host)?, model.index_of(log)?);
                member.poll = (event.at, member.poll.1 + records.len());
                for offsets in offset_runs(records) {
                    let own = member.logs.entry(index).or_default();
                    own.unfinished.set(offsets.clone(), Some(()));
                    for (Range { start: from, end: to }, acquisition) in own.acquired.parts(offsets) {
                        if let Some(acquisition) = acquisition {
                            member.on_received(acquisition, model);
                        } else if !model.log(index).is_deleted {
                            let summary = format!(
                                "{} receives offset {from} of {log}, expected only records that it has acquired",
                                model.name(host)
                            );
                            let violation = Violation::detected_at(event, model, Some(index), summary);
                            return Some(violation.with_offsets(from, to));
                        }
                    }
                }
            }
            _ => {}
        }
        None
    }
}

impl Check for MembersAgree {
    fn interest(&self) -> Interest {
        Interest::SHARE.and(Interest::SHARE_MEMBER).and(Interest::STOPPED)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        if let Some(changed) = Changed::of(event, model) {
            self.on_change(&changed, findings);
        } else if let EventData::Client(HistoryEvent::Share(ShareMemberEvent::Closing))
        | EventData::World(WorldEvent::Stopped { .. }) = &event.data
            && let Some(member) = event.host.and_then(|host| self.on(host))
        {
            member.is_stopping = true;
            member.finish(usize::MAX, event.at);
        } else if let EventData::Client(HistoryEvent::Share(data)) = &event.data
            && let Some(violation) = self.on_member_event(event, data, model)
        {
            findings.violation(violation);
        }
    }
}
