//! Updates the model of all clusters with each event.

use std::sync::Arc;

use broker::group::OFFSETS_TOPIC;
use broker::ids::{LogId, Offset, TopicPartition};
use broker::share::ShareEvent;
use broker::time::Instant;
use broker::trace::{MetadataEvent, Observation};
use plan::HostId;
use plan::history::{Acks, HistoryEvent, MirrorEvent, PositionReason, ShareMemberEvent};
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};

use super::flow::{AckedCopy, Read};
use super::groups::{Delivery, GroupCommit, Jump};
use super::{Ack, LogKey, SiteModel, TopicConfigs};
use crate::{ContributingEvent, ModelStep};

impl SiteModel {
    /// Processes an event of a cluster, or of a client that uses it.
    pub fn observe(&mut self, cluster: usize, event: &TraceEvent) {
        self.advance_time(event);
        let mut step = ModelStep::default();
        if !matches!(event.data, EventData::Client(_)) {
            self.models[cluster].observe(event, &mut step);
        }
        match (&event.data, event.host) {
            (EventData::Node(observation), _) => self.on_node_event(cluster, event, observation, &step),
            (EventData::Client(HistoryEvent::Mirror(data)), Some(host)) => {
                self.on_mirror_event(host, event, data)
            }
            (EventData::Client(data), Some(host)) => self.on_client_event(cluster, host, event, data),
            (EventData::World(data), Some(host)) => self.on_process_event(host, event, data),
            (_, None) => {}
        }
        self.track_interruptions(cluster, event);
    }

    fn on_node_event(
        &mut self,
        cluster: usize,
        event: &TraceEvent,
        observation: &Observation,
        step: &ModelStep,
    ) {
        if let Some(index) = step.log
            && let log = self.models[cluster].log(index)
            && !log.id.is_metadata()
        {
            self.histories.entry(LogKey { cluster, index }).or_default().observe(event, step, log);
        }
        match observation {
            Observation::MetadataCommitted { record, .. } if step.is_new_metadata => {
                self.on_metadata(cluster, event, record)
            }
            Observation::OffsetCommitAccepted { group, partition, offset, member, .. } => {
                let Some(log) = self.log_of(cluster, partition) else { return };
                let commits = self.commits.entry((cluster, group.clone(), partition.clone())).or_default();
                if commits.last().is_none_or(|last| (last.offset, last.log) != (Some(*offset), log)) {
                    let is_by_mirror = member.is_empty()
                        && !self.requested_offsets.contains(&(group.clone(), partition.clone(), *offset));
                    commits.push(GroupCommit { offset: Some(*offset), log, is_by_mirror, at: event.at });
                }
                if cluster == 0
                    && self.groups_at.is_none()
                    && let Some(group) = self.groups.get_mut(group)
                {
                    group.passed.insert(log, *offset);
                }
            }
            Observation::OffsetForgotten { group, partition } => {
                self.forget_commits(event.at, |key| (key.0, &key.1, &key.2) == (cluster, group, partition))
            }
            Observation::GroupDeleted { group } => {
                self.forget_commits(event.at, |key| (key.0, &key.1) == (cluster, group))
            }
            Observation::Share(share) if cluster == self.groups_at.unwrap_or(0) => {
                _ = self.on_share_event(cluster, event, share)
            }
            Observation::TransactionChanged { producer_id, state, .. } => {
                self.transactions.insert((cluster, *producer_id), *state);
            }
            _ => {}
        }
    }

    /// Follows the start offset of a share-partition, which the checks of its cluster verify.
    fn on_share_event(&mut self, cluster: usize, event: &TraceEvent, share: &ShareEvent) -> Option<()> {
        let id = &share.group;
        let model = &self.models[cluster];
        let partition = &share.log.partition;
        let log = LogKey { cluster, index: model.index_of(&share.log)? };
        let key = (id.clone(), log.index);
        let start = model.first_share_start(&key)?;
        if self.groups_at.is_none() || start == 0 {
            self.groups.get_mut(id)?.passed.insert(log, model.shares().partitions.get(&key)?.max_start);
        } else if !self.groups.get(id)?.first_positions.contains_key(&log) {
            let newest = self.log_of(cluster, partition)?;
            let jump = self.jump(newest, start, event, &format!("share.auto.offset.reset moves group {id}"));
            let group = self.groups.get_mut(id)?;
            group.first_positions.insert(log, (start, event.at));
            group.resets.push(jump);
        }
        if self.groups[id].is_resuming && self.has_group_caught_up(cluster, id) {
            self.groups.get_mut(id)?.resume(event.at);
        }
        Some(())
    }

    fn on_process_event(&mut self, host: HostId, event: &TraceEvent, data: &WorldEvent) {
        match data {
            WorldEvent::Started { .. } => _ = self.client_starts.entry(host).or_insert(event.at),
            WorldEvent::Stopped { kind } if *kind != StopKind::End => {
                for flow in &mut self.flows {
                    flow.stop(event, None, None);
                }
                if let Some(group) = self.members.get(&host).and_then(|id| self.groups.get_mut(id)) {
                    group.has_exited |= kind.is_error_exit();
                }
            }
            _ => {}
        }
    }

    fn advance_time(&mut self, event: &TraceEvent) {
        use Observation::{BecameLeader, LogStartAdvanced, MetadataCommitted};
        if let EventData::World(_)
        | EventData::Node(BecameLeader { .. } | LogStartAdvanced { .. } | MetadataCommitted { .. })
        | EventData::Client(HistoryEvent::Mirror(_) | HistoryEvent::Positioned { .. }) = event.data
        {
            self.events.push((event.at, event.event));
            for flow in &mut self.flows {
                flow.interruptions.now = event.at;
            }
        }
    }

    fn forget_commits(
        &mut self,
        at: Instant,
        is_selected: impl Fn(&(usize, Arc<str>, TopicPartition)) -> bool,
    ) {
        for (_, commits) in self.commits.iter_mut().filter(|(key, _)| is_selected(key)) {
            commits.extend(commits.last().map(|last| GroupCommit { offset: None, at, ..*last }));
        }
    }

    /// Processes the first report of a committed metadata record.
    fn on_metadata(&mut self, cluster: usize, event: &TraceEvent, record: &MetadataEvent) {
        match record {
            MetadataEvent::TopicCreated { topic, .. } => {
                self.configs.entry((cluster, topic.clone())).or_default().created_at = event.at;
                for flow in self.flows.iter_mut().filter(|flow| flow.planned.from == cluster) {
                    let copy = self.sites.copy_of(&flow.planned, topic);
                    flow.topics.extend(copy.map(|copy| (topic.as_str().into(), copy.into())));
                }
            }

            MetadataEvent::TopicDeleted { topic, .. } => {
                self.configs.remove(&(cluster, topic.clone()));
                for (key, log) in self.histories.iter_mut() {
                    if self.models[key.cluster].log(key.index).is_deleted {
                        log.deleted_at.get_or_insert(event.at);
                    }
                }
            }
            MetadataEvent::ConfigChanged { resource, name, value } => {
                let Some(topic) = resource.topic() else { return };
                let new = || TopicConfigs { created_at: event.at, ..TopicConfigs::default() };
                let configs = self.configs.entry((cluster, topic.to_owned())).or_insert_with(new);
                if let Some(value) = value {
                    configs.current.insert(name.clone(), value.clone());
                } else {
                    configs.deleted.extend(configs.current.remove_entry(name));
                }
                configs.history.push((event.at, configs.current.clone()));
            }
            _ => {}
        }
    }

    fn on_mirror_event(&mut self, host: HostId, event: &TraceEvent, data: &MirrorEvent) {
        let Some(index) = self.flows.iter().position(|flow| flow.planned.nodes.contains(&host)) else {
            return;
        };
        match data {
            MirrorEvent::Read { partition, records } => {
                let Some(log) = self.log_of(self.flows[index].planned.from, partition) else { return };
                let mirrored = self.flows[index].partition(partition);
                let Some(pass) = mirrored.passes.iter().rposition(|pass| pass.host == event.host) else {
                    return;
                };
                let at = event.at;
                mirrored.reads.extend(records.iter().map(|&(offset, value)| Read {
                    offset,
                    value,
                    log,
                    pass,
                    at,
                }));
            }
            MirrorEvent::Copied { partition, records } => {
                let Some(log) = self.target_log(&self.flows[index], partition) else { return };
                let at = event.at;
                let is_transactional = self.flows[index].config().is_exactly_once;
                let mirrored = self.flows[index].partition(partition);
                let started = mirrored
                    .passes
                    .iter()
                    .rposition(|pass| pass.host == event.host && pass.reset_to.is_none());
                let Some(pass) = started else { return };
                mirrored.copies.extend(records.iter().map(|&record| AckedCopy { record, log, pass, at }));
                if self.flows_of(log.cluster, &self.log(log).id.partition).next().is_some() {
                    let acks = records.iter().map(|record| Ack {
                        offset: record.downstream,
                        value: record.value,
                        at,
                        is_transactional,
                        is_weak: false,
                        is_copy: true,
                    });
                    self.histories.entry(log).or_default().acks.extend(acks);
                }
                self.progress_at = at;
            }
            _ => self.flows[index].observe(event, data),
        }
    }

    fn on_client_event(&mut self, cluster: usize, host: HostId, event: &TraceEvent, data: &HistoryEvent) {
        if let Some(producer) = self.producers.get_mut(&host) {
            producer.observe(data, self.transactional.contains(&host), event.at);
        }
        match data {
            HistoryEvent::TransactionBegun => _ = self.transactional.insert(host),
            HistoryEvent::Acked { partition, acks: Acks::None, values, .. } => {
                let Some(log) = self.log_of(cluster, partition) else { return };
                self.histories
                    .entry(log)
                    .or_default()
                    .sent_without_acks
                    .extend(values.iter().map(|value| (*value, event.at)));
            }
            HistoryEvent::Acked { partition, base_offset: Some(base), values, acks, .. } => {
                let Some(log) = self.log_of(cluster, partition) else { return };
                let at = event.at;
                let is_weak = *acks != Acks::All;
                let is_transactional = self.transactional.contains(&host);
                let acks = (*base..).zip(values).map(|(offset, &value)| Ack {
                    offset,
                    value,
                    at,
                    is_transactional,
                    is_weak,
                    is_copy: false,
                });
                self.histories.entry(log).or_default().acks.extend(acks);
            }
            HistoryEvent::ResetRequested { group, offsets, .. } => {
                for (partition, offset) in offsets {
                    self.requested_offsets.insert((group.clone(), partition.clone(), *offset));
                    let Some(log) = self.log_of(cluster, partition) else { continue };
                    let jump = self.jump(log, *offset, event, &format!("an operator resets group {group}"));
                    if let Some(group) = self.groups.get_mut(group) {
                        group.reset_by_request(jump);
                    }
                }
            }
            HistoryEvent::Polled { partition, .. }
            | HistoryEvent::Share(ShareMemberEvent::Polled { log: LogId { partition, .. }, .. })
            | HistoryEvent::CaughtUp { partition, .. }
            | HistoryEvent::Positioned { partition, .. } => {
                self.on_member_event(cluster, host, partition, event, data);
            }
            _ => {}
        }
    }

    /// Returns whether this is what a coordinator keeps for a group if it is unavailable while the topic is deleted:
    /// the last committed offset, or an earlier one if `__consumer_offsets` has lost committed records.
    fn is_offset_in_deleted_topic(
        &self,
        cluster: usize,
        group: &Arc<str>,
        partition: &TopicPartition,
        offset: Offset,
    ) -> bool {
        let has_lost_offsets = self.models[cluster].logs_of(OFFSETS_TOPIC).any(|log| !log.forks.is_empty());
        self.logs_of(cluster, partition).filter(|log| log.is_deleted).any(|log| {
            let commits =
                self.commits_of(cluster, group, partition).iter().filter(|commit| commit.log == log.key);
            let mut offsets = commits.rev().filter_map(|commit| commit.offset);
            if has_lost_offsets {
                offsets.any(|stored| stored == offset)
            } else {
                offsets.next() == Some(offset)
            }
        })
    }

    fn on_member_event(
        &mut self,
        cluster: usize,
        host: HostId,
        partition: &TopicPartition,
        event: &TraceEvent,
        data: &HistoryEvent,
    ) -> Option<()> {
        let id = self.members.get(&host)?;
        let log = self.log_of(cluster, partition)?;
        if let HistoryEvent::Positioned { offset, .. } = data {
            let first = self.log(log).start.max(*offset);
            let is_translated =
                self.models[cluster].translated_commit(&(id.clone(), partition.clone()), *offset).is_some();
            let first_position =
                self.groups.get_mut(id)?.first_positions.entry(log).or_insert((first, event.at));
            if is_translated && first_position.0 < first {
                *first_position = (first, event.at);
            }
        }
        match data {
            HistoryEvent::Polled { records, .. }
            | HistoryEvent::Share(ShareMemberEvent::Polled { records, .. }) => {
                self.groups.get_mut(id)?.deliveries.push(Delivery {
                    log,
                    records: records.clone(),
                    at: event.at,
                });
                self.groups.get_mut(id)?.resume(event.at);
            }
            HistoryEvent::CaughtUp { offset, .. } => {
                self.groups.get_mut(id)?.caught_up.insert(log, *offset);
                if self.groups[id].is_resuming && self.has_group_caught_up(cluster, id) {
                    self.groups.get_mut(id)?.resume(event.at);
                }
            }
            HistoryEvent::Positioned {
                offset,
                reason: PositionReason::Start | PositionReason::Reset,
                ..
            } => {
                let jump = self.jump(log, *offset, event, &format!("auto.offset.reset moves group {id}"));
                match self.groups_at {
                    Some(_) => self.groups.get_mut(id)?.resets.push(jump),
                    None => _ = self.groups.get_mut(id)?.passed.insert(log, *offset),
                }
            }
            HistoryEvent::Positioned { offset, reason: PositionReason::Committed, .. }
                if self.groups_at.is_some()
                    && self.is_offset_in_deleted_topic(cluster, id, partition, *offset) =>
            {
                let jump = self.jump(log, *offset, event, &format!("an old commit moves group {id}"));
                self.groups.get_mut(id)?.stale_positions.push(jump);
            }
            _ => {}
        }
        Some(())
    }

    fn jump(&self, log: LogKey, offset: Offset, event: &TraceEvent, what: &str) -> Jump {
        let partition = &self.log(log).model.id.partition;
        let description = format!("{what} to offset {offset} of {partition} on {}", self.name(log.cluster));
        Jump { log, offset, event: ContributingEvent::event(event, description) }
    }
}
