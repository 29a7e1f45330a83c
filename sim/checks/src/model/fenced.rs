//! Static members that a new coordinator takes for impostors (KIP-345).

use super::Permit;
use crate::group::home_of;
use crate::{Model, Responsible};
use engine::plan::HostId;
use engine::trace::TraceEvent;

/// What allows it, and what would prevent it.
const UNWRITTEN: (&str, &str) = (
    "group.instance.id, and a coordinator that was lost before it had written down a new member",
    "a group without group.instance.id",
);

impl Model {
    /// A member ends for good: its group has another one with its `group.instance.id`. The coordinator of a classic group tells who joins
    /// a new `member.id` and writes it down when the rebalance is over. If it is lost before, its successor knows the old one. Whoever was
    /// written down is forgotten only with what the log may lose. Source: recipe P24, `completeClassicGroupJoin`.
    pub(super) fn member_fenced(&mut self, event: &TraceEvent, host: HostId, group: &str, is_written: bool) {
        let home = home_of(group, self).map(|index| self.log(index));
        let had_another = home.is_some_and(|home| home.leaders.len() > 1);
        let permit = match is_written {
            true => home.and_then(|home| home.floor_permit.clone()),
            false => had_another.then(|| {
                let what = format!("{} is taken for an impostor by a new coordinator", self.name(host));
                let cause = Responsible { fault: None, event: event.event, at: event.at, what };
                let (reason, otherwise) = (UNWRITTEN.0.to_owned(), UNWRITTEN.1.to_owned());
                Permit { responsible: vec![cause], ..Permit::setting((reason, otherwise)) }
            }),
        };
        self.fenced.insert(host, permit);
    }

    /// Why all members of a group may have ended for good.
    pub(super) fn fenced_group(&self, group: &str) -> Option<Permit> {
        let members = &self.config.groups.get(group)?.members;
        let permits: Option<Vec<&Permit>> =
            members.iter().map(|member| self.fenced.get(member)?.as_ref()).collect();
        permits?.first().copied().cloned()
    }
}

#[cfg(test)]
mod tests {
    use crate::CheckResult;
    use crate::fixture::{CONSUMER, TraceBuilder, partition};
    use crate::group::fixture::{GROUP, group_config};
    use engine::history::HistoryEvent;

    #[test]
    fn kip_345_only_who_was_not_written_down_may_be_taken_for_an_impostor_and_only_by_a_new_coordinator() {
        for (is_written, is_new, wanted) in [
            (false, true, CheckResult::Vacuous),
            (true, true, CheckResult::Violated),
            (false, false, CheckResult::Violated),
        ] {
            let mut trace = TraceBuilder::started(group_config());
            trace.coordinate(0).owns(1, vec![partition()]);
            if is_new {
                trace.coordinate(1);
            }
            let group = GROUP.into();
            trace.client(CONSUMER, HistoryEvent::GroupRevoked { group, is_lost: true, is_saved: true });
            trace.client(CONSUMER, HistoryEvent::GroupFenced { group: GROUP.into(), is_written });
            assert_eq!(
                trace.verdict_after(60_000, "groups-converge").result,
                wanted,
                "{is_written} {is_new}"
            );
        }
    }
}
