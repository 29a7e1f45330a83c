//! Groups whose members differ: topics that no running member subscribes to.

use broker::collections::VecMap;
use plan::HostId;
use plan::trace::{EventData, WorldEvent};
use state::Model;

use crate::anomaly::{ReaderClass, Subject};
use crate::causes::blocked::BlockReason;
use crate::causes::{Blocking, Cause, Context, Detector, Observed, Taint, Taints};

/// The trace event at which each client last stopped.
#[derive(Debug, Default)]
pub struct Deployments(VecMap<HostId, u64>);

impl Detector for Deployments {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, _: &mut Taints) {
        let Observed { event, .. } = observed;
        if let (Some(host), EventData::World(WorldEvent::Stopped { .. })) = (event.host, &event.data) {
            self.0.insert(host, event.event);
        }
    }

    fn blocks(&self, _: &Taints, model: &Model) -> Vec<Blocking> {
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
                let reads =
                    logs.map(|(log, _)| Subject::Reads(log, ReaderClass::Group(name.as_str().into())));
                let is_down = !group.members.iter().any(|host| model.is_running(*host));
                let group_subject = if is_down { Some(Subject::Group(name.as_str().into())) } else { None };
                let subjects = reads.chain(group_subject);
                all.extend(
                    subjects.map(|subject| {
                        Blocking::permanent(Taint::new(cause.clone(), subject.whole(), since))
                    }),
                );
            }
        }
        all
    }
}
