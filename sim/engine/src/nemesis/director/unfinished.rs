//! What the scenario asks for and is not done yet: the default phase waits for it, and other phases report it.

use broker::time::Instant;
use broker::wire::{ClientError, ErrorCode};
use plan::{HostId, PlannedProducer, PlannedTrigger};
use reports::model::StuckOperation;
use reports::time::seconds;
use scenarios::model::Micros;

use super::Director;
use crate::nemesis::ClusterView;
use crate::nemesis::rolling::RollingRestart;

/// A producer may take twice the time that its rate implies to send its `records`, plus this margin in
/// microseconds. Source: ours.
const SENDING_MARGIN_US: u64 = 60_000_000;

impl Director {
    /// Returns the running producers that have not sent their `records` yet, each with that number.
    fn unfinished_producers(&self, view: &ClusterView) -> impl Iterator<Item = (&PlannedProducer, u64)> {
        let limited = self.plan.producers.iter().filter_map(|producer| Some((producer, producer.records?)));
        limited.filter(|(producer, records)| view.sent(producer.host).is_some_and(|sent| sent < *records))
    }

    /// Returns until when the default run phase waits for producers to send their `records`.
    pub(super) fn sending_deadline(&self, view: &ClusterView) -> Option<Instant> {
        let times = self
            .unfinished_producers(view)
            .map(|(producer, records)| producer.interval_us.saturating_mul(records));
        Some(Instant(times.max()?.saturating_mul(2).saturating_add(self.first_run?.0 + SENDING_MARGIN_US)))
    }

    /// Notes the rolling restarts, migrations, repetitions and producers that the settle phase cuts short.
    pub(super) fn note_cut_work(&mut self, view: &ClusterView, now: Instant) {
        let mut cut = Vec::new();
        let at = seconds(now.0);
        for rolling in &self.rolling {
            let left: Vec<&str> = rolling.unfinished().map(|host| self.plan.host_name(host)).collect();
            if let Some(stuck) = self.stuck_update(rolling, view) {
                self.operations.stuck.push(stuck);
            } else if let Some(partition) = rolling.blocking_partition(view) {
                let id = &self.plan.faults[rolling.fault].id;
                let next = &left[0];
                cut.push(format!(
                    "rolling restart `{id}` still waited at {at} to stop {next}: {partition} would fall below min.insync.replicas"
                ));
            } else if !left.is_empty() {
                let id = &self.plan.faults[rolling.fault].id;
                let left = left.join(", ");
                cut.push(match rolling.awaited().and_then(|host| Some((host, view.why_not_ready(host)?))) {
                    Some((host, why)) => {
                        let name = self.plan.host_name(host);
                        self.operations.never_ready.push(name.to_owned());
                        format!(
                            "rolling restart `{id}` still waited at {at} for {name} to become ready: {why}"
                        )
                    }
                    None => format!(
                        "rolling restart `{id}` was cut short at {at}, before it had restarted {left}"
                    ),
                });
            }
        }
        for (index, (fault, watch)) in self.plan.faults.iter().zip(&self.triggers).enumerate() {
            if self.migration.is_pending(index) && !self.plan.producers.is_empty() {
                cut.push(format!(
                    "the producers stopped at {at}, before migration `{}` was complete",
                    fault.id
                ));
            }
            if let PlannedTrigger::Every { count: Some(count), .. } = fault.trigger
                && (1..count).contains(&watch.attempts)
            {
                cut.push(format!(
                    "fault `{}` was cut short after {} of {count} firings",
                    fault.id, watch.attempts
                ));
            }
        }
        for (producer, records) in self.unfinished_producers(view) {
            let name = self.plan.host_name(producer.host);
            let sent = view.sent(producer.host).unwrap_or(0);
            cut.push(format!("producer {name} was cut short at {at}, after {sent} of {records} records"));
        }
        cut.extend(self.unsent_slow_record(now).map(|group| {
            format!("the producers stopped at {at}, before the slow_record of group {group} was due")
        }));
        self.operations.cut_short.extend(cut);
    }

    /// Describes a rolling update that waits for a new member, if that has no protocol in common with an old
    /// member that is stopped only afterwards.
    fn stuck_update(&self, rolling: &RollingRestart, view: &ClusterView) -> Option<StuckOperation> {
        const ERROR: ClientError = ClientError::Code(ErrorCode::InconsistentGroupProtocol);
        let host = rolling.awaited().filter(|host| !view.is_ready(*host))?;
        let name = self.plan.host_name(host);
        let is_refused = view.join_refusal(host) == Some(ERROR)
            || self.exits.all.iter().any(|exit| exit.host == name && exit.error == ERROR.to_string());
        let assignors = |host: HostId| {
            let config =
                &self.plan.members.iter().find(|member| member.host == host)?.config.typed().consumer;
            if config.is_assigned_by_broker() { None } else { Some(&config.assignors) }
        };
        if !is_refused {
            return None;
        }
        let supported = assignors(host)?;
        let old = rolling.unfinished().filter(|old| view.is_ready(*old) && view.is_in_service(*old)).find(
            |old| {
                assignors(*old)
                    .is_some_and(|others| !others.iter().any(|assignor| supported.contains(assignor)))
            },
        )?;
        Some(StuckOperation {
            description: format!(
                "the rolling update cannot complete: {name} is refused with {ERROR}, because its \
                 partition.assignment.strategy has no assignor in common with that of {}",
                self.plan.host_name(old)
            ),
        })
    }

    /// Returns a group whose slow record is not due yet.
    fn unsent_slow_record(&self, now: Instant) -> Option<&str> {
        self.plan.members.iter().find_map(|member| {
            let (number, n, _) = member.work()?.slow_record?;
            let producer = self.plan.producers.iter().find(|producer| producer.number == number)?;
            if producer.interval_us.saturating_mul(n) > now.0 - self.first_run?.0 {
                Some(member.group.as_str())
            } else {
                None
            }
        })
    }

    /// Notes the faults whose `for` has not elapsed. One that repeats until its phase ends is cut short only
    /// if it has never completed.
    pub(super) fn note_cut_durations(&mut self, now: Instant) {
        for (index, fault) in self.plan.faults.iter().enumerate().filter(|(_, fault)| !fault.is_chaos) {
            let is_endless = matches!(
                fault.trigger,
                PlannedTrigger::Every { count: None, .. }
                    | PlannedTrigger::When { once: false, .. }
                    | PlannedTrigger::After { once: false, .. }
            );
            let is_running = self.expiries.iter().any(|(_, other, _)| *other == index);
            if is_running && !(is_endless && self.triggers[index].completed.is_some()) {
                let id = &fault.id;
                let at = seconds(now.0);
                let length = Micros(fault.hold_us.unwrap_or(0));
                let text = format!("fault `{id}` was cut short at {at}, before it had lasted {length}");
                self.operations.cut_short.push(text);
            }
        }
    }
}
