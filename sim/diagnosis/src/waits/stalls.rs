//! Selects the stalls that a report shows, and describes them.

use std::mem::{Discriminant, discriminant};

use broker::collections::{VecMap, VecSet};
use broker::time::{Duration, Instant};
use checks::measure::micros;
use checks::measure::readers::GRACE;
use reports::model::{Group, Stall, StallKind};
use state::Model;

use super::reader::Reader;
use super::reason::Reason;
use super::text::{Subject, Text, session};
use super::wait::Wait;
use crate::Symptom;

/// The shortest stall for which the summary gives a suggestion. Source: ours.
const MIN_ADVISED: Duration = Duration::from_secs(15);

/// The name of the symptom that sums the waits of all partitions for rebalances.
const REBALANCES: &str = "total wait for rebalances";

/// The kind of a stall, whether it was resolved, and whether it was a wait for a rebalance.
type Class = (StallKind, bool, bool);

/// A wait for processing in one log.
#[derive(Debug, Clone)]
struct Period {
    log: usize,
    from: Instant,
    to: Instant,
    reason: Option<Discriminant<Reason>>,
}

impl Period {
    fn of(log: usize, wait: &Wait, to: Instant) -> Period {
        Period { log, from: wait.since, to, reason: wait.reason().map(discriminant) }
    }

    /// Returns whether another log waited for the same reason during at least half of this period.
    fn is_shared_by(&self, other: &Period) -> bool {
        let overlap = self.to.min(other.to).saturating_since(self.from.max(other.from));
        other.log != self.log && other.reason == self.reason && overlap * 2 >= self.to - self.from
    }
}

/// The stalls of one reader.
#[derive(Debug, Clone, Default)]
pub(super) struct Stalls {
    /// The longest stall of each class.
    longest: VecMap<Class, (Stall, Period)>,
    /// Every wait for processing that lasted [`GRACE`].
    long_waits: Vec<Period>,
    /// The symptom of the longest stall of each class.
    advised: VecMap<Class, Option<Symptom>>,
    /// The longest time for which each condition has held in one wait, by its name.
    longest_by_reason: VecMap<String, Duration>,
    /// The time for which records have waited for rebalances, summed over the partitions.
    rebalance_time: Duration,
}

fn class((kind, is_resolved): (StallKind, bool), wait: &Wait) -> Class {
    (kind, is_resolved, kind == StallKind::Processing && wait.reason().is_some_and(Reason::is_rebalance))
}

/// Returns the name of the symptom for the condition with this name.
fn longest_wait(reason: &str) -> String {
    format!("longest wait ({reason})")
}

impl Stalls {
    /// Notes a wait that ends at `to`, and returns whether it is the longest of its class.
    pub fn note(&mut self, key: (StallKind, bool), log: usize, wait: &Wait, to: Instant) -> bool {
        for (reason, time) in wait.reasons_lasting(Duration::ZERO) {
            let longest = self.longest_by_reason.entry(reason.name()).or_default();
            *longest = time.max(*longest);
            if key.0 == StallKind::Processing && reason.is_rebalance() {
                self.rebalance_time += time;
            }
        }
        if key.0 == StallKind::Processing && to - wait.since >= GRACE {
            self.long_waits.push(Period::of(log, wait, to));
        }
        self.longest
            .get(&class(key, wait))
            .is_none_or(|(known, _)| known.duration_us() < micros(to - wait.since))
    }

    /// Keeps a stall as the longest of its class, with the suggestion of its symptom.
    pub fn keep(&mut self, mut stall: Stall, symptom: Option<Symptom>, log: usize, wait: &Wait) {
        let (period, class) =
            (Period::of(log, wait, Instant(stall.to_us)), class((stall.kind, stall.is_resolved), wait));
        stall.suggestion = symptom.as_ref().and_then(|one| Some(one.suggestion.as_ref()?.to_string()));
        self.longest.insert(class, (stall, period));
        self.advised.insert(class, symptom);
    }

    /// Returns the number of other times at which a log waited at least half as long for the same reason.
    fn recurrences(&self, period: &Period) -> u32 {
        let is_similar = |one: &&Period| {
            one.reason == period.reason
                && (one.to - one.from) * 2 >= period.to - period.from
                && (one.to <= period.from || one.from >= period.to)
        };
        // The waits are in the order of their ends.
        let (mut count, mut end) = (0, Instant::ZERO);
        for one in self.long_waits.iter().filter(is_similar) {
            if one.from >= end {
                (count, end) = (count + 1, one.to);
            }
        }
        count
    }

    /// Returns the longest stall of each class. Of two that differ only in their reason, the shorter one must be long.
    pub fn finish(&self) -> Vec<Stall> {
        let shown = self.longest.iter().filter(|((kind, is_resolved, is_rebalance), (stall, _))| {
            let other = self.longest.get(&(*kind, *is_resolved, !is_rebalance));
            stall.duration_us() >= micros(GRACE * 3 / 2)
                || other.is_none_or(|(other, _)| {
                    (other.duration_us(), *is_rebalance) < (stall.duration_us(), true)
                })
        });
        let with_others = |(stall, period): &(Stall, Period)| {
            let others = self.long_waits.iter().filter(|_| stall.kind == StallKind::Processing);
            let logs: VecSet<usize> =
                others.filter(|one| period.is_shared_by(one)).map(|one| one.log).collect();
            let recurrences = if stall.kind == StallKind::Processing { self.recurrences(period) } else { 0 };
            Stall { other_partitions: logs.len() as u32, recurrences, ..stall.clone() }
        };
        shown.map(|(_, kept)| with_others(kept)).collect()
    }
}

impl Reader {
    /// Describes the condition that held longest during a wait of this length, or all that had a large share of it.
    /// If most of the wait has no known reason, each one is given with its share.
    pub(super) fn describe(&self, wait: &Wait, topic: &str, time: Duration, model: &Model) -> Option<String> {
        let parts = Vec::from_iter(wait.reasons_lasting((time / 5).max(GRACE / 2)));
        // A member's session may have begun before it stopped, while the records waited for another reason.
        let length = |reason: &Reason, own| {
            if matches!(reason, Reason::OwnerDown(_) | Reason::OwnerPaused(_))
                && self.session_expired_at > Some(wait.since)
            {
                time
            } else {
                own
            }
        };
        let describe = |reason, time| Subject { reader: self, topic, time, model }.text(reason).0;
        let with_time = |(reason, time): (_, Duration)| {
            format!("for about {}s {}", time.as_secs(), describe(reason, length(reason, time)))
        };
        let (text, last) = match (wait.reason(), &parts[..]) {
            (Some(main), [] | [_]) => (describe(main, time), main),
            (_, [.., (last, _)]) => (Vec::from_iter(parts.iter().copied().map(with_time)).join("; "), *last),
            (None, []) => return None,
        };
        let rebalances = self.is_prolonged_by_rebalances(wait).then(|| {
            format!(", and {} rebalances revoked the partition before its turn came", wait.reassignments)
        });
        Some(text + &rebalances.or_else(|| self.awaited_session(last, wait, model)).unwrap_or_default())
    }

    /// Returns whether repeated rebalances have kept a busy owner from getting to the records. A transactional
    /// application also counts as busy while its commit is delayed, so this is unknown for it.
    fn is_prolonged_by_rebalances(&self, wait: &Wait) -> bool {
        wait.reassignments >= 2
            && wait.reason() == Some(&Reason::Processing)
            && !self.planned.is_transactional
    }

    /// Returns the name of a symptom of the reader.
    fn symptom_name(&self, what: &str) -> String {
        format!("the {what} of group {}", self.planned.group.as_deref().unwrap_or_default())
    }

    /// Returns the part of a long wait that its main condition accounts for, and the change that shortens it.
    pub(super) fn symptom(
        &self,
        wait: &Wait,
        topic: &str,
        length: Duration,
        model: &Model,
    ) -> Option<Symptom> {
        let main = wait.reason().filter(|_| length >= MIN_ADVISED)?;
        let subject = |wanted: &Reason| {
            let (_, time) = wait.reasons_lasting(Duration::ZERO).find(|(reason, _)| *reason == wanted)?;
            Some(Subject { reader: self, topic, time, model })
        };
        let (reason, suggestion) = match subject(main)?.text(main).1 {
            Some(suggestion) => (main, suggestion),
            None if self.is_prolonged_by_rebalances(wait) => (main, subject(main)?.cooperative_rebalances()?),
            None => {
                self.awaited_session(main, wait, model)?;
                (&Reason::Unassigned, subject(&Reason::Unassigned)?.shorter_session()?)
            }
        };
        // A partition that moves waits with any protocol.
        let what = match reason {
            Reason::AwaitedMember(_) => REBALANCES.to_owned(),
            _ => longest_wait(&reason.name()),
        };
        Some(Symptom::lasting(self.symptom_name(&what), subject(reason)?.time, Some(suggestion)))
    }

    /// Returns the size of every wait, with the suggestions that the report of the group gives.
    pub(super) fn symptoms(&self, stalls: &Stalls, delay: Option<&Text>, group: &Group) -> Vec<Symptom> {
        let of = |what: &str, time, suggestion| Symptom::lasting(self.symptom_name(what), time, suggestion);
        let is_reported = |symptom: &&Symptom| {
            let text = symptom.suggestion.as_ref().map(ToString::to_string);
            group.stalls.iter().any(|stall| stall.suggestion == text)
        };
        let behind = Duration::from_micros(group.max_delay_us);
        let is_far_behind = behind >= Duration::from_micros(group.longest_stall_us()) + MIN_ADVISED;
        let against_delay = delay.and_then(|(_, suggestion)| suggestion.clone()).filter(|_| is_far_behind);
        (stalls.longest_by_reason.iter().map(|(name, time)| of(&longest_wait(name), *time, None)))
            .chain([of(REBALANCES, stalls.rebalance_time, None), of("longest delay", behind, against_delay)])
            .chain(stalls.advised.values().flatten().filter(is_reported).cloned())
            .collect()
    }

    /// Returns a clause about the session timeout, if a partition was unassigned until a session expired just now.
    fn awaited_session(&self, reason: &Reason, wait: &Wait, model: &Model) -> Option<String> {
        self.session_expired_at.filter(|at| *at > wait.since + GRACE / 2 && model.now() - *at < GRACE / 2)?;
        wait.reasons_lasting(GRACE / 2).find(|(reason, _)| **reason == Reason::Unassigned)?;
        let spec = self.spec(model)?;
        let link = if *reason == Reason::Unassigned { ":" } else { ", and" };
        let member = if spec.is_static { "a static member that had not returned" } else { "a former member" };
        Some(format!("{link} the rebalance waited {} for {member}", session(spec)))
    }
}
