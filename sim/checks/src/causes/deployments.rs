//! Groups whose members differ: topics that no running member subscribes to.

use broker::collections::VecMap;
use plan::HostId;
use plan::trace::{EventData, TraceEvent, WorldEvent};
use state::Model;

use super::Taint;
use super::cause::{BlockReason, Cause};
use crate::anomaly::{Reader, Subject};

/// The trace event at which each client last stopped.
#[derive(Debug, Default)]
pub(super) struct Deployments(VecMap<HostId, u64>);

impl Deployments {
    /// Processes a client or world event.
    pub(super) fn observe(&mut self, event: &TraceEvent) {
        if let (Some(host), EventData::World(WorldEvent::Stopped { .. })) = (event.host, &event.data) {
            self.0.insert(host, event.event);
        }
    }

    /// Returns the partitions that a group with standby members does not read, because no subscriber is running.
    pub(super) fn blocks(&self, model: &Model) -> Vec<Taint> {
        let mut all = Vec::new();
        for (name, group) in model.config().groups.iter().filter(|(_, group)| group.has_standby_members) {
            for topic in &group.topics {
                let hosts = || {
                    group.subscriptions.iter().filter(|(_, own)| own.contains(topic)).map(|(host, _)| *host)
                };
                if hosts().any(|host| model.is_running(host)) {
                    continue;
                }
                let since = hosts().filter_map(|host| self.0.get(&host).copied()).max().unwrap_or(0);
                let cause =
                    Cause::Blocked(BlockReason::NoSubscriber { group: name.clone(), topic: topic.clone() });
                let logs = model.logs().filter(|(_, log)| *log.id.partition.topic == **topic);
                let reads = logs.map(|(log, _)| Subject::Reads(log, Reader::Group(name.as_str().into())));
                let is_down = !group.members.iter().any(|host| model.is_running(*host));
                let subjects = reads.chain(is_down.then(|| Subject::Group(name.as_str().into())));
                all.extend(subjects.map(|subject| Taint::new(cause.clone(), subject.whole(), since)));
            }
        }
        all
    }
}
