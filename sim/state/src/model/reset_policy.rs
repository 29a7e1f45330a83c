//! What `auto.offset.reset=none` keeps a group from reading, given the offsets that it has.

use broker::ids::Offset;
use plan::Misconfiguration;

use super::{LogModel, Model};
use crate::GroupSpec;

impl Model {
    /// Returns the setting that keeps a group from making any progress. `auto.offset.reset=none` does so only while a
    /// partition has no committed offset.
    pub fn blocking_setting(&self, group: &str) -> Option<Misconfiguration> {
        let spec = self.config.groups.get(group)?;
        let mut logs = spec.topics.iter().flat_map(|topic| self.logs_of(topic));
        let has_offsets = has_no_reset_policy(spec)
            && !self.may_have_lost_offsets(group)
            && logs.all(|log| !log.is_deleted && self.committed_offset(group, log).is_some());
        if has_offsets {
            return None;
        }
        spec.blocking_setting.clone().or_else(|| self.setting_of_remaining_members(spec))
    }

    /// Returns the setting that stops every member that a rolling update or a shutdown has left.
    fn setting_of_remaining_members(&self, spec: &GroupSpec) -> Option<Misconfiguration> {
        let mut setting = None;
        for host in spec.members.iter().filter(|host| !self.is_retired(**host)) {
            setting = Some(spec.blocked_members.get(host)?);
        }
        setting.cloned()
    }

    /// Returns whether a group has `auto.offset.reset=none`, and no committed offset at or above the log start offset.
    pub fn lacks_valid_offset(&self, group: &str, log: &LogModel) -> bool {
        self.config.groups.get(group).is_some_and(has_no_reset_policy)
            && self.committed_offset(group, log).is_none_or(|offset| offset < log.start)
    }

    fn committed_offset(&self, group: &str, log: &LogModel) -> Option<Offset> {
        Some(self.commits(&(group.into(), log.id.partition.clone())).last()?.offset)
    }

    /// Returns whether a group's offsets can have expired, been deleted, or been lost with their partition's records.
    fn may_have_lost_offsets(&self, group: &str) -> bool {
        self.now.0 >= self.config.broker().offsets_retention.as_micros() as u64
            || self.group_deletion(group).is_some()
            || self.offsets_log(group).is_some_and(|log| !self.log(log).forks.is_empty())
    }
}

fn has_no_reset_policy(group: &GroupSpec) -> bool {
    group.blocking_setting.as_ref().is_some_and(|setting| *setting == Misconfiguration::no_reset_policy())
}
