//! Why a group starts on its new cluster beyond records that it has not received.

use std::sync::Arc;

use state::sites::{Flow, FlowPartition, Jump, MissingOffset, MovableGroup, Record};

use super::{FlowCauses, MirrorCause};

impl FlowCauses<'_> {
    pub(super) fn of_group(&mut self, id: &Arc<str>, group: &MovableGroup) {
        let sites = self.sites;
        let copied = self.copied;
        let (flow, Some(failover)) = (copied.flow.map(|flow| &sites.flows[flow]), sites.failovers.first())
        else {
            return;
        };
        let is_unreachable = flow.is_none() && sites.groups_at != Some(copied.cluster);
        let cause = MirrorCause::OtherCluster { group: id.clone(), has_moved: sites.groups_at.is_some() };
        self.add_at(cause, &failover.began, |_, record| is_unreachable || record.survives_elsewhere);
        if copied.target.is_some_and(|copy| !group.reads(&sites.log(copy))) {
            return self.add_at(MirrorCause::RenamedCopy(id.clone()), &failover.began, |_, _| true);
        }
        if let Some((flow, history)) =
            flow.and_then(|flow| Some((flow, flow.partitions.get(&copied.partition)?)))
        {
            self.of_retention(flow);
            self.of_reused_offsets();
            self.of_translations(flow, history);
        }
        self.add(MirrorCause::GoneBeforeRead(id.clone()), None, |_, record| {
            let (log, offset) =
                copied.target.zip(record.copies.last().copied()).unwrap_or((record.log, record.offset));
            let log = sites.log(log);
            let rewritten_at = if log.is_rewritten(offset) { log.reused_at(offset) } else { None };
            rewritten_at.into_iter().chain(log.removed_at(offset)).min()
        });
        self.of_positions(id, group, flow);
        self.of_shared_topic(id);
    }

    /// Records what is below a position that the group has not got from a translation.
    fn of_positions(&mut self, id: &Arc<str>, group: &MovableGroup, flow: Option<&Flow>) {
        let sites = self.sites;
        let copied = self.copied;
        let is_below = |record: &Record, jump: &Jump| {
            let places =
                [Some((record.log, record.offset)), copied.target.zip(record.copies.last().copied())];
            places.into_iter().flatten().any(|(log, offset)| log == jump.log && offset < jump.offset)
        };
        for jump in &group.resets {
            let Some(policy) = group.reset_policy.clone() else { break };
            let why = if sites.plans[0].share_groups.contains_key(&**id) {
                MissingOffset::ShareGroup
            } else {
                match flow {
                    Some(flow) if Some(jump.log) == copied.target => {
                        sites.why_no_offset(flow, id, &copied.partition, jump.event.at)
                    }
                    _ => MissingOffset::OwnTopic,
                }
            };
            self.add_at(
                MirrorCause::NoOffset { group: id.clone(), policy, why },
                &jump.event,
                |_, record| is_below(record, jump),
            );
        }
        for jump in &group.stale_positions {
            self.add_at(MirrorCause::StaleOffset(id.clone()), &jump.event, |_, record| {
                is_below(record, jump)
            });
        }
        for jump in &group.requested_resets {
            let cause = |is_rewind| MirrorCause::GroupReset { group: id.clone(), is_rewind };
            self.add_at(cause(true), &jump.event, |_, record| {
                record.log == jump.log && group.replays.contains(&record.value())
            });
            self.add_at(cause(false), &jump.event, |_, record| is_below(record, jump));
        }
    }

    /// Records the copies that precede the copy in an older record's offset sync: a lost one, or a repeated one.
    fn of_translations(&mut self, flow: &Flow, history: &FlowPartition) {
        let sites = self.sites;
        let lost: Vec<_> = history
            .copies
            .iter()
            .filter(|copy| {
                sites.log(copy.log).is_deleted
                    || !sites.log(copy.log).has_kept(copy.record.downstream, copy.record.value)
            })
            .collect();
        for run in lost.chunk_by(|copy, next| copy.record.downstream < next.record.downstream) {
            let first = run[0];
            let last = run[run.len() - 1].record.downstream;
            let at = sites.log(first.log).truncated_at(last, first.at).unwrap_or(first.at);
            self.add(self.target_lost(flow), None, |_, record| {
                if first.record.upstream > record.offset || *record.copies.last()? > last {
                    return None;
                }
                Some(at)
            });
        }
        let mut newest = None;
        self.add(MirrorCause::Overtaken, None, |_, record| {
            let last = *record.copies.last()?;
            if record.copies.len() > 1 + record.other_offsets.len() || record.read_again_by.is_some() {
                newest = newest.max(Some(last));
            }
            if Some(last) < newest { record.copied_at.or(record.acked_at) } else { None }
        });
    }

    /// Records the target's own records below a translated offset, in a topic that also has copies.
    fn of_shared_topic(&mut self, id: &Arc<str>) {
        let commits = self.sites.commits_of(self.copied.cluster, id, &self.copied.partition);
        self.add(MirrorCause::SharedTopic(id.clone()), None, |_, record| {
            Some(commits.iter().find(|commit| commit.is_by_mirror && commit.offset > Some(record.offset))?.at)
        });
    }
}
