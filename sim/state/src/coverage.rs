//! Counters of the situations that a run reached, for the goals of `[expect] reach`.

use broker::collections::VecSet;
use broker::ids::{LeaderEpoch, Offset};
use broker::trace::{Election, Observation, TruncationReason};
use plan::history::HistoryEvent;
use plan::trace::{CrashMode, EventData, StopKind, TraceEvent, WorldEvent};
use scenarios::model::FaultType;

use crate::{Model, ModelStep};

/// The coverage counters of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Coverage {
    /// Committed changes from one leader to another.
    pub leader_changes: u64,
    /// Leader changes to a replica outside the ISR.
    pub unclean_elections: u64,
    /// Committed ISR changes that removed a member, excluding unclean elections.
    pub isr_shrinks: u64,
    /// Committed ISR changes that added a member, excluding unclean elections.
    pub isr_expands: u64,
    /// Records acknowledged to producers (any `acks` but 0).
    pub acked_records: u64,
    /// Records delivered to consumers.
    pub consumed_records: u64,
    /// Hosts crashed by a fault, including power losses.
    pub crashes: u64,
    /// Crashes that were power losses.
    pub power_losses: u64,
    /// Network partitions that were injected.
    pub partitions: u64,
    /// Host pauses.
    pub pauses: u64,
    /// Epochs of the metadata quorum in which a controller became active.
    pub controller_elections: u64,
    /// Voter sets that were written to the metadata log.
    pub voter_changes: u64,
    /// Truncations of partition logs, excluding recovery after a crash.
    pub truncations: u64,
    /// Records removed by those truncations.
    pub truncated_records: u64,
    /// Messages that a fault held back.
    pub held_messages: u64,
    /// Messages that a fault dropped.
    pub dropped_messages: u64,
    /// Disks replaced.
    pub wipes: u64,
    /// Controlled shutdowns of nodes, including rolling restarts.
    pub shutdowns: u64,
    /// Times that a consumer was redirected to read a partition from a replica other than the leader.
    pub referrals: u64,
    /// Records that cleaners removed, counted on each replica.
    pub compacted_records: u64,
    /// Segments that retention deleted, counted on each replica.
    pub expired_segments: u64,
    /// Log directories that a broker took offline.
    pub failed_log_dirs: u64,
    /// Logs that moved to another log directory.
    pub moved_logs: u64,
    controller_epochs: VecSet<LeaderEpoch>,
    named_voters: VecSet<Offset>,
}

impl Coverage {
    /// Returns the counter of a goal, or `None` if there is no such goal.
    pub fn get(&self, goal: &str) -> Option<u64> {
        self.all().into_iter().find(|(name, _)| *name == goal).map(|(_, count)| count)
    }

    /// Returns every counter with its name.
    pub fn all(&self) -> [(&'static str, u64); 23] {
        self.clone().counters().map(|(name, count)| (name, *count))
    }

    /// Adds the counters of another cluster.
    pub fn add(&mut self, other: &Coverage) {
        for ((_, count), (_, more)) in self.counters().into_iter().zip(other.all()) {
            *count += more;
        }
    }

    fn counters(&mut self) -> [(&'static str, &mut u64); 23] {
        [
            ("leader_changes", &mut self.leader_changes),
            ("unclean_elections", &mut self.unclean_elections),
            ("isr_shrinks", &mut self.isr_shrinks),
            ("isr_expands", &mut self.isr_expands),
            ("acked_records", &mut self.acked_records),
            ("consumed_records", &mut self.consumed_records),
            ("crashes", &mut self.crashes),
            ("power_losses", &mut self.power_losses),
            ("network_partitions", &mut self.partitions),
            ("pauses", &mut self.pauses),
            ("controller_elections", &mut self.controller_elections),
            ("voter_changes", &mut self.voter_changes),
            ("truncations", &mut self.truncations),
            ("truncated_records", &mut self.truncated_records),
            ("held_messages", &mut self.held_messages),
            ("dropped_messages", &mut self.dropped_messages),
            ("wipes", &mut self.wipes),
            ("shutdowns", &mut self.shutdowns),
            ("read_replica_redirects", &mut self.referrals),
            ("compacted_records", &mut self.compacted_records),
            ("expired_segments", &mut self.expired_segments),
            ("failed_log_dirs", &mut self.failed_log_dirs),
            ("moved_logs", &mut self.moved_logs),
        ]
    }

    pub fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model) {
        match &event.data {
            EventData::Node(Observation::ControllerActive { epoch, active: true }) => {
                self.controller_elections += u64::from(self.controller_epochs.insert(*epoch));
            }
            EventData::Node(Observation::VotersChanged { offset: offset @ 0.., .. }) => {
                self.voter_changes += u64::from(self.named_voters.insert(*offset));
            }
            EventData::Node(Observation::Truncated { log, from, to, reason })
                if !log.is_metadata() && *reason != TruncationReason::Recovery && from != to =>
            {
                // A replica that jumps ahead drops its whole log. Those records were deleted everywhere else,
                // so they do not count.
                self.truncations += 1;
                self.truncated_records += u64::try_from(from - to).unwrap_or(0);
            }
            EventData::Client(HistoryEvent::Acked { values, base_offset: Some(_), .. }) => {
                self.acked_records += values.len() as u64;
            }
            EventData::Client(
                HistoryEvent::Polled { records, .. }
                | HistoryEvent::Share(plan::history::ShareMemberEvent::Polled { records, .. }),
            ) => {
                self.consumed_records += records.len() as u64;
            }
            EventData::Client(HistoryEvent::Referred { .. }) => self.referrals += 1,
            EventData::World(WorldEvent::Stopped { kind: StopKind::Crash(mode) }) => {
                self.crashes += 1;
                self.power_losses += u64::from(*mode == CrashMode::Power);
                self.wipes += u64::from(*mode == CrashMode::Wipe);
            }
            EventData::Node(Observation::SegmentCleaned { .. }) => {
                self.compacted_records += step.removed.len() as u64
            }
            EventData::Node(Observation::SegmentsExpired { segments, .. }) => {
                self.expired_segments += segments.len() as u64
            }
            EventData::World(WorldEvent::LogDirWiped { .. }) => self.wipes += 1,
            EventData::Node(Observation::LogDirFailed { .. }) => self.failed_log_dirs += 1,
            EventData::Node(Observation::LogMoved { .. }) => self.moved_logs += 1,
            EventData::World(WorldEvent::Paused) => self.pauses += 1,
            EventData::World(WorldEvent::MessageHeld { .. }) => self.held_messages += 1,
            EventData::World(WorldEvent::MessageDropped { .. }) => self.dropped_messages += 1,
            EventData::World(WorldEvent::Stopped { kind }) if kind.is_controlled_shutdown() => {
                self.shutdowns += 1
            }
            EventData::World(WorldEvent::FaultFired {
                kind: FaultType::Partition | FaultType::PartitionSites,
                ..
            }) => self.partitions += 1,
            _ => {}
        }
        self.partition(step, model);
    }

    fn partition(&mut self, step: &ModelStep, model: &Model) {
        let Some(change) = &step.partition else { return };
        let Some(now) = model.log(change.log).partition.as_ref() else { return };
        let Some(before) = &change.before else { return };
        if now.leader.is_some() && now.leader != change.last_leader {
            self.leader_changes += 1;
            self.unclean_elections += u64::from(change.election == Election::Unclean);
        }
        let lost = before.isr.iter().any(|member| !now.isr.contains(member));
        let gained = now.isr.iter().any(|member| !before.isr.contains(member));
        if change.election != Election::Unclean {
            self.isr_shrinks += u64::from(lost);
            self.isr_expands += u64::from(gained);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn goals_are_found_by_name() {
        let coverage = Coverage { wipes: 2, ..Coverage::default() };
        assert_eq!((coverage.get("wipes"), coverage.get("miracles")), (Some(2), None));
    }
}
