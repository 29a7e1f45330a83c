//! When a coordinator may forget a group: nobody of it was there for as long as offsets are kept (OFF-4).

use std::sync::Arc;

use broker::collections::{VecMap, VecSet};
use broker::ids::TopicPartition;
use broker::time::Instant;
use broker::trace::Observation;
use engine::plan::HostId;
use engine::trace::{Fact, TraceEvent, WorldFact};

use super::{GroupPartition, Model};

/// Who of each group is there. A member that runs need not be in its group: its messages may not arrive.
#[derive(Debug, Default)]
pub struct Absence(VecMap<Arc<str>, Attendance>);

#[derive(Debug, Default)]
struct Attendance {
    running: VecSet<HostId>,
    /// Since when none runs.
    alone_since: Option<Instant>,
    /// Whom the coordinator has, if it assigns (KIP-848).
    members: VecSet<Arc<str>>,
    /// From when the time of its offsets counts, while the coordinator has nobody.
    empty_since: Option<Instant>,
    /// The last commit of each partition.
    committed_at: VecMap<TopicPartition, Instant>,
}

impl Absence {
    /// Takes one event in. Returns a group whose first member is back when its offsets may have expired.
    pub fn observe(&mut self, event: &TraceEvent, model: &Model) -> Option<Arc<str>> {
        let host = event.host?;
        let (group, since) = match &event.fact {
            Fact::World(fact) => {
                let group: Arc<str> = model.config().group_of(host)?.into();
                (group.clone(), self.0.entry(group).or_default().runs(host, fact, event.at)?)
            }
            Fact::Node(
                fact @ (Observation::GroupEmpty { group }
                | Observation::GroupAssigned { group, .. }
                | Observation::GroupMembers { group, .. }
                | Observation::OffsetCommitAccepted { group, .. }),
            ) if model.is_coordinator(host, group) => {
                (group.clone(), self.0.entry(group.clone()).or_default().is_known(fact, event.at)?)
            }
            _ => return None,
        };
        is_too_old(since, event.at, model).then_some(group)
    }

    /// Was this offset committed too lately to have expired, whoever was there?
    pub fn is_fresh(&self, (group, partition): &GroupPartition, now: Instant, model: &Model) -> bool {
        let committed_at = self.0.get(group).and_then(|group| group.committed_at.get(partition));
        committed_at.is_some_and(|at| !is_too_old(*at, now, model))
    }
}

fn is_too_old(since: Instant, now: Instant, model: &Model) -> bool {
    now - since + model.nodes_clock_gain() >= model.config().offsets_retention
}

impl Attendance {
    /// A member's machine starts or stops. If it is the first to run: since when none did.
    fn runs(&mut self, host: HostId, fact: &WorldFact, now: Instant) -> Option<Instant> {
        match fact {
            WorldFact::Started { .. } | WorldFact::Resumed => {
                self.running.insert(host);
                return self.alone_since.take();
            }
            WorldFact::Stopped { .. } | WorldFact::Paused => {
                self.running.remove(&host);
                if self.running.is_empty() {
                    self.alone_since = Some(now);
                }
            }
            _ => {}
        }
        None
    }

    /// The coordinator speaks of the group. If that has a member again: from when the time of its offsets counted.
    fn is_known(&mut self, fact: &Observation, now: Instant) -> Option<Instant> {
        match fact {
            Observation::OffsetCommitAccepted { partition, .. } => {
                self.committed_at.insert(partition.clone(), now);
            }
            Observation::GroupEmpty { .. } => _ = self.empty_since.get_or_insert(now),
            Observation::GroupMembers { is_all, members, .. } => {
                if *is_all {
                    self.members.clear();
                }
                for member in members {
                    match member.epoch {
                        Some(_) => self.members.insert(member.member.clone()),
                        None => self.members.remove(&member.member),
                    };
                }
                if !self.members.is_empty() {
                    return self.empty_since.take();
                }
                // Nobody writes down when the last member of such a group left: offsets count from their commits.
                self.empty_since = Some(self.committed_at.values().min().copied().unwrap_or(now));
            }
            _ => return self.empty_since.take(),
        }
        None
    }
}
