//! The members of share groups that exit, and the share-partitions that cannot make progress.

use broker::metadata::SHARE_VERSION;
use broker::wire::{ClientError, ErrorCode};
use plan::HostId;
use plan::trace::{EventData, StopKind, WorldEvent};
use scenarios::model::{OnFailure, OnPoison};
use state::{ContributingEvent, Model, ShareKey};

use super::reads;
use crate::anomaly::Subject;
use crate::causes::blocked::{BlockReason, permanent};
use crate::causes::shares::Shares;
use crate::causes::{Blocking, Cause, Observed, Taint, Taints};

impl Shares {
    /// Returns the cause if this event is the exit of a member: at the poison record, with share groups turned off, or because
    /// its coordinator has lost the group.
    pub(in crate::causes) fn exit(
        &self,
        Observed { event, model, .. }: Observed<'_>,
        taints: &Taints,
    ) -> Option<Taint> {
        let EventData::World(WorldEvent::Stopped { kind: StopKind::Halt { reason } }) = &event.data else {
            return None;
        };
        let (group, member) = model.config().share_group_of(event.host?)?;
        reason.error()?;
        let scope = Subject::Client(member.host).whole();
        let block = match reason.client_error().and_then(ClientError::code) {
            Some(ErrorCode::GroupIdNotFound) => {
                return self.state.lost_record(group, None, model, taints).map(|lost| lost.derive(scope));
            }
            Some(ErrorCode::UnsupportedVersion) if model.may_be_feature_off(SHARE_VERSION) => {
                BlockReason::FeatureOff(SHARE_VERSION)
            }
            _ => {
                let (at, log, offset) = self.discards.last_poison.get(&member.host)?;
                member.work.poison.filter(|(_, reaction)| *reaction == OnPoison::Crash && *at == event.at)?;
                let (group, partition) = (group.clone(), log.partition.clone());
                BlockReason::PoisonRecord { group, partition, offset: *offset, reaction: OnFailure::Crash }
            }
        };
        let exit =
            ContributingEvent::event(event, format!("{} exits with {reason}", model.name(member.host)));
        Some(Taint::caused_by(Cause::Blocked(block), scope, exit))
    }

    /// Returns the share-partitions that cannot make progress. `known` are the blocks of hosts and logs, and `exit_of` returns
    /// why a client has exited.
    pub(in crate::causes) fn blocks(
        &self,
        known: &[Blocking],
        exit_of: impl Fn(HostId) -> Option<Taint>,
        taints: &Taints,
        model: &Model,
    ) -> Vec<Blocking> {
        let mut all = Vec::new();
        for (id, group) in &model.config().share_groups {
            for (index, _) in model.logs().filter(|(_, log)| group.subscribes_to(&log.id.partition.topic)) {
                let key = (id.clone(), index);
                let blocks = self.of_coordinators(&key, known, taints, model).into_iter();
                let blocks = blocks.chain(of_members(&key, known, &exit_of, model));
                all.extend(blocks.map(|block| block.derive(reads(&key).whole())));
            }
        }
        all
    }

    /// Returns what may keep a share-partition from being assigned, loaded or stored.
    fn of_coordinators(
        &self,
        key: &ShareKey,
        known: &[Blocking],
        taints: &Taints,
        model: &Model,
    ) -> Vec<Blocking> {
        let logs = [model.offsets_log(&key.0), model.share_state_log(key)];
        let needed = known.iter().filter(|block| match block.taint.scope.subject {
            Subject::Log(log) => logs.contains(&Some(log)),
            Subject::Quorum => true,
            _ => false,
        });
        let lost = self.state.lost_initialization(key, taints).or(self.state.lost_record(
            &key.0,
            Some(key.1),
            model,
            taints,
        ));
        let missing = if logs.contains(&None) {
            permanent::missing_internal_topic(reads(key).whole(), model)
        } else {
            None
        };
        let is_off = model.cluster().has_metadata() && !model.cluster().is_feature_enabled(SHARE_VERSION);
        let off = if is_off {
            Some(Taint::new(BlockReason::FeatureOff(SHARE_VERSION), reads(key).whole(), 0))
        } else {
            None
        };
        let all = needed.map(|block| &block.taint).chain(lost).cloned().chain(missing).chain(off);
        all.map(Blocking::temporary).collect()
    }
}

/// Returns why no subscriber of a share-partition can fetch, if that is so.
fn of_members(
    key @ (id, log): &ShareKey,
    known: &[Blocking],
    exit_of: impl Fn(HostId) -> Option<Taint>,
    model: &Model,
) -> Option<Blocking> {
    let (members, topic) = (&model.config().share_groups[id].members, &*model.log(*log).id.partition.topic);
    let block_of = |host| {
        let of_host = known.iter().find(|block| block.taint.scope.subject == Subject::Client(host));
        exit_of(host).map(Blocking::permanent).or(of_host.cloned())
    };
    let subscribers = || {
        members.iter().filter(|member| member.topics.iter().any(|own| own == topic)).map(|member| member.host)
    };
    if subscribers().any(|host| model.is_running(host) && block_of(host).is_none()) {
        return None;
    }
    subscribers().filter_map(block_of).max_by_key(|block| block.taint.opened).or_else(|| {
        let reason = BlockReason::NoSubscriber { group: id.to_string(), topic: topic.to_owned() };
        if !subscribers().all(|host| model.is_retired(host)) {
            return None;
        }
        Some(Blocking::temporary(Taint::new(Cause::Blocked(reason), reads(key).whole(), 0)))
    })
}
