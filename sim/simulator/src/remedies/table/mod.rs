//! The changes to try against each cause, wait reason and kind of effect, the most promising first.
//!
//! The first part of a change is followed by those without which Kafka would refuse it. A change need not be sufficient,
//! nor apply to the scenario: the editor drops what a file already has, and reruns drop what does not help.

mod causes;
mod changes;
mod effects;

use checks::Cause;
use plan::PlannedMember;
use reports::model::{DelayKind, EffectKind, EffectSubject, EffectUnit, Report, RunEffect, WaitReason};
use run::RunOutcome;

use super::editor::ChangePart::{self, *};
use super::editor::Value::{self, AtLeast, AtMost, Is};

/// The changes to try, each as its parts.
type Changes<'a> = Vec<Vec<ChangePart<'a>>>;

const ON: Value<'static> = Is("true");
const OFF: Value<'static> = Is("false");
const UNLIMITED: Value<'static> = AtLeast(i32::MAX as u64);
const MIB: u64 = 1 << 20;
const DAY_MS: u64 = 86_400_000;
const IN_FLIGHT: &str = "max.in.flight.requests.per.connection";
const ASSIGNORS: &str = "partition.assignment.strategy";
/// Just above the default time to fence a broker.
const SHORT_REQUESTS: ChangePart<'static> = Affected("request.timeout.ms", AtMost(10_000));
/// The default before Kafka 2.5.
const SHORT_LAG: ChangePart<'static> = Brokers("replica.lag.time.max.ms", AtMost(10_000));
const FRESH_METADATA: ChangePart<'static> = Affected("metadata.max.age.ms", AtMost(5_000));
const EARLIEST: ChangePart<'static> = Clients("auto.offset.reset", Is("earliest"));
const APPEND_TIME: ChangePart<'static> = Topic("message.timestamp.type", Is("LogAppendTime"));
const NO_AUTO_CREATION: ChangePart<'static> = Brokers("auto.create.topics.enable", OFF);
const DYNAMIC_MEMBERS: ChangePart<'static> = Existing(".static", Some(OFF));
const JAVA_PARTITIONER: ChangePart<'static> = Clients("partitioner", Is("murmur2_random"));

/// Returns each part as a change of its own.
fn any<const N: usize>(parts: [ChangePart<'_>; N]) -> Changes<'_> {
    parts.into_iter().map(|part| vec![part]).collect()
}

/// Returns one change with all of these parts.
fn together<const N: usize>(parts: [ChangePart<'_>; N]) -> Changes<'_> {
    vec![parts.into()]
}

/// Returns one change with those of these parts that a file lacks.
fn missing<const N: usize>(parts: [ChangePart<'_>; N]) -> Changes<'_> {
    any([All(parts.into())])
}

/// Returns the wait that a latency amounts to.
fn wait_of(kind: EffectKind) -> Option<WaitReason> {
    match kind {
        EffectKind::Delay(DelayKind::SlowDisk) => Some(WaitReason::SlowDisk),
        EffectKind::Delay(DelayKind::Reassignment) => Some(WaitReason::SlowReplication),
        _ => None,
    }
}

/// The changes for one effect of the run of one cluster.
pub(super) struct Table<'a> {
    pub report: &'a Report,
    pub run: &'a RunOutcome,
    pub effect: &'a RunEffect,
    pub topic: Option<&'a str>,
    pub group: Option<&'a str>,
}

impl<'a> Table<'a> {
    /// Returns the changes against the effect, which has these causes.
    pub fn changes(&self, causes: &[&'a Cause]) -> Changes<'a> {
        let mut all = self
            .effect
            .wait
            .or(wait_of(self.effect.kind))
            .map(|reason| self.of_wait(reason))
            .unwrap_or_default();
        all.extend(causes.iter().flat_map(|cause| self.of_cause(cause)));
        all.extend(self.errors().flat_map(Self::of_error));
        [all, self.of_kind()].concat()
    }

    /// Returns the errors of an exit or a refusal.
    fn errors(&self) -> impl Iterator<Item = &'a str> {
        let exits = self.report.run.operations.exits.iter().filter(|exit| {
            self.effect.kind == EffectKind::Exit
                && self.effect.subject == EffectSubject::Host(exit.host.clone())
        });
        let group = if self.effect.kind == EffectKind::Refused {
            self.group.and_then(|id| self.report.clients.groups.get(id))
        } else {
            None
        };
        exits
            .map(|exit| &exit.error)
            .chain(group.into_iter().flat_map(|group| group.refused.values()))
            .map(String::as_str)
    }

    /// Returns the members of the group, or else those that read the topic.
    fn members(&self) -> impl Iterator<Item = &'a PlannedMember> {
        self.run.plan.members.iter().filter(|member| match self.group {
            Some(id) => member.group == id,
            None => member.topics.iter().any(|topic| Some(&**topic) == self.topic),
        })
    }

    /// Returns a limit that the largest record fits in.
    fn record_bytes(&self) -> u64 {
        let sizes = self.run.plan.producers.iter().map(|producer| u64::from(producer.value_bytes.max));
        (sizes.max().unwrap_or(0) + 1_024).next_multiple_of(MIB)
    }

    /// Returns one and a half times the longest wait or fault of the run.
    fn longest_wait_ms(&self) -> u64 {
        let waits = self
            .report
            .effects
            .iter()
            .filter(|effect| effect.unit == EffectUnit::Microseconds)
            .map(|effect| effect.size);
        let faults =
            self.report.faults.iter().filter_map(|fault| fault.healed_at_us?.checked_sub(fault.fired_at_us));
        (waits.chain(faults).max().unwrap_or(0) / 2_000 * 3).next_multiple_of(10_000)
    }

    /// Returns the first multiple of `unit_ms` above the length of the run.
    fn beyond_run_ms(&self, unit_ms: u64) -> u64 {
        (self.report.run.time.end_us / 1_000 + 1).next_multiple_of(unit_ms)
    }
}
