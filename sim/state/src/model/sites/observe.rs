//! Updates the model of all clusters with each event.

use std::sync::Arc;

use broker::group::OFFSETS_TOPIC;
use broker::ids::{LogId, Offset, TopicPartition};
use broker::time::Instant;
use broker::trace::{MetadataEvent, Observation};
use plan::history::{Acks, HistoryEvent, MirrorEvent, PositionReason};
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use plan::{HostId, MirrorConfig};

use super::flow::{AckedCopy, Flow, Read};
use super::groups::{Delivery, GroupCommit, Jump};
use super::{Ack, SiteLog, SiteModel, TopicConfigs};
use crate::ContributingEvent;

impl SiteModel {
    /// Processes an event of a cluster, or of a client that uses it.
    pub fn observe(&mut self, cluster: usize, event: &TraceEvent) {
        self.advance_time(event);
        match (&event.data, event.host) {
            (
                EventData::Node(Observation::OffsetCommitAccepted {
                    group, partition, offset, member, ..
                }),
                _,
            ) => {
                let known = self
                    .offsets
                    .entry((cluster, group.clone(), partition.clone()))
                    .or_insert((*offset, event.at));
                if known.0 != *offset {
                    *known = (*offset, event.at);
                }
                let Some(log) = self.log_of(cluster, partition) else { return };
                let commits = self.commits.entry((cluster, group.clone(), partition.clone())).or_default();
                if commits.last().is_none_or(|last| (last.offset, last.log) != (Some(*offset), log)) {
                    let is_by_mirror = member.is_empty()
                        && !self.requested_offsets.contains(&(group.clone(), partition.clone(), *offset));
                    commits.push(GroupCommit { offset: Some(*offset), log, is_by_mirror, at: event.at });
                }
                if cluster == 0 && self.groups_at.is_none() {
                    self.groups
                        .get_mut(group)
                        .into_iter()
                        .for_each(|group| _ = group.passed.insert(log, *offset));
                }
            }
            (EventData::Node(Observation::OffsetForgotten { group, partition }), _) => {
                self.offsets.remove(&(cluster, group.clone(), partition.clone()));
                self.forget_commits(event.at, |key| (key.0, &key.1, &key.2) == (cluster, group, partition));
            }
            (EventData::Node(Observation::GroupDeleted { group }), _) => {
                self.forget_commits(event.at, |key| (key.0, &key.1) == (cluster, group))
            }
            (
                EventData::Node(Observation::TransactionChanged {
                    transactional_id, producer_id, state, ..
                }),
                _,
            ) => {
                self.transactions.insert((cluster, *producer_id), *state);
                let Some((source, task)) = MirrorConfig::task_of(transactional_id) else {
                    return;
                };
                let is_own = |flow: &&mut Flow| {
                    flow.planned.to == cluster && self.sites.all[flow.planned.from].name == source
                };
                if let Some(flow) = self.flows.iter_mut().find(is_own) {
                    flow.on_transaction(task, *state, event.at);
                }
            }
            (EventData::Node(observation), host) => {
                if let Some(id) = SiteLog::subject(observation) {
                    let log = self.log_with_id(cluster, id);
                    self.logs[log].observe(host, observation, event.at);
                    if self.logs[log].losses.last() == Some(&event.at) {
                        self.track_availability(event.at);
                    }
                }
            }
            (EventData::Client(HistoryEvent::Mirror(data)), Some(host)) => {
                self.on_mirror_event(host, event, data)
            }
            (EventData::Client(data), Some(host)) => self.on_client_event(cluster, host, event, data),
            (EventData::World(data), _) => {
                self.on_world_event(cluster, event, data);
                self.track_interruptions(cluster, event, data);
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
    pub fn observe_metadata(&mut self, cluster: usize, event: &TraceEvent) {
        let EventData::Node(Observation::MetadataCommitted { record, .. }) = &event.data else { return };
        match record {
            MetadataEvent::TopicCreated { topic, .. } => {
                self.configs.entry((cluster, topic.clone())).or_default().created_at = event.at;
                for flow in self.flows.iter_mut().filter(|flow| flow.planned.from == cluster) {
                    let copy = self.sites.copy_of(&flow.planned, topic);
                    flow.topics.extend(copy.map(|copy| (topic.as_str().into(), copy.into())));
                }
            }
            MetadataEvent::PartitionChanged { log, state, .. } => {
                let log = self.log_with_id(cluster, log);
                self.logs[log].on_partition_changed(state, event.at);
            }
            MetadataEvent::TopicDeleted { topic, topic_id } => {
                self.configs.remove(&(cluster, topic.clone()));
                self.offsets.retain(|(own, _, partition), _| *own != cluster || *partition.topic != **topic);
                let own =
                    self.logs.iter_mut().filter(|log| (log.cluster, log.id.topic_id) == (cluster, *topic_id));
                own.for_each(|log| log.on_deleted(event.at));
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
            _ => return,
        }
        self.track_availability(event.at);
    }

    fn log_with_id(&mut self, cluster: usize, id: &LogId) -> usize {
        let newest =
            self.log_of(cluster, &id.partition).filter(|log| self.logs[*log].id.topic_id == id.topic_id);
        let known =
            newest.or_else(|| self.logs.iter().position(|log| log.cluster == cluster && log.id == *id));
        known.unwrap_or_else(|| {
            self.newest[cluster].insert(id.partition.clone(), self.logs.len());
            self.logs.push(SiteLog::new(cluster, id.clone()));
            self.logs.len() - 1
        })
    }

    fn on_world_event(&mut self, cluster: usize, event: &TraceEvent, data: &WorldEvent) {
        if matches!(data, WorldEvent::Stopped { .. }) {
            let own = self.logs.iter_mut().filter(|log| log.cluster == cluster);
            own.for_each(|log| log.on_host_stopped(event.host, event.at));
        }
        if let Some(host) = event.host {
            let runs =
                self.client_runs.entry((cluster, self.sites.all[cluster].ids.to_cluster(host))).or_default();
            match (data, runs.last_mut()) {
                (WorldEvent::ErrorInjected { .. }, _) => {
                    _ = self.injected_errors.entry(host).or_insert(event.at)
                }
                (WorldEvent::Started { .. }, _) => runs.push(event.at..Instant::NEVER),
                (WorldEvent::Stopped { .. }, Some(run)) => run.end = run.end.min(event.at),
                _ => {}
            }
        }
        let mut flow =
            event.host.and_then(|host| self.flows.iter_mut().find(|flow| flow.planned.nodes.contains(&host)));
        if let (Some(flow), Some(node)) = (&mut flow, event.host)
            && !self.lost.contains_key(&flow.planned.from)
        {
            flow.on_process_event(node, data, event.at);
        }
        match (data, flow) {
            (WorldEvent::Stopped { kind: StopKind::End }, _) => {}
            (WorldEvent::Started { .. }, Some(flow)) => flow.running.extend(event.host),
            (WorldEvent::Stopped { .. }, Some(flow)) => {
                flow.stop(event, None, None);
                flow.running.retain(|host| Some(*host) != event.host);
            }
            (WorldEvent::Stopped { kind: kind @ StopKind::Halt { reason } }, None)
                if kind.is_error_exit() =>
            {
                if let Some(group) = event.host.and_then(|host| self.groups.get_mut(self.members.get(&host)?))
                {
                    group.exit = Some(reason.to_string());
                }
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
                let own = self.flows[index].partition(partition);
                let Some(pass) = own.passes.iter().rposition(|pass| pass.host == event.host) else { return };
                let at = event.at;
                own.reads.extend(records.iter().map(|&(offset, value)| Read {
                    offset,
                    value,
                    log,
                    pass,
                    at,
                }));
            }
            MirrorEvent::Copied { partition, records } => {
                let Some(log) = self.target_log(&self.flows[index], partition) else { return };
                let (at, is_transactional) = (event.at, self.flows[index].config().is_exactly_once);
                let own = self.flows[index].partition(partition);
                let started =
                    own.passes.iter().rposition(|pass| pass.host == event.host && pass.reset_to.is_none());
                let Some(pass) = started else { return };
                own.copies.extend(records.iter().map(|&record| AckedCopy { record, log, pass, at }));
                if self.flows_of(self.logs[log].cluster, &self.logs[log].id.partition).next().is_some() {
                    let acks = records.iter().map(|one| Ack {
                        offset: one.downstream,
                        value: one.value,
                        at,
                        is_transactional,
                        is_copy: true,
                    });
                    self.logs[log].acks.extend(acks);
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
                self.logs[log].sent_without_acks.extend(values.iter().map(|value| (*value, event.at)));
            }
            HistoryEvent::Acked { partition, base_offset: Some(base), values, .. } => {
                let Some(log) = self.log_of(cluster, partition) else { return };
                let (at, is_transactional) = (event.at, self.transactional.contains(&host));
                let acks = (*base..).zip(values).map(|(offset, &value)| Ack {
                    offset,
                    value,
                    at,
                    is_transactional,
                    is_copy: false,
                });
                self.logs[log].acks.extend(acks);
            }
            HistoryEvent::ResetRequested { group, offsets, .. } => {
                for (partition, offset) in offsets {
                    self.requested_offsets.insert((group.clone(), partition.clone(), *offset));
                    let jump = self.jump(
                        cluster,
                        (partition, *offset),
                        event,
                        &format!("an operator resets group {group}"),
                    );
                    if let Some((jump, group)) = jump.zip(self.groups.get_mut(group)) {
                        group.reset_by_request(jump);
                    }
                }
            }
            HistoryEvent::Polled { partition, .. }
            | HistoryEvent::CaughtUp { partition, .. }
            | HistoryEvent::Positioned { partition, .. } => {
                self.on_member_event(cluster, (host, partition), event, data);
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
        let logs = || self.logs.iter().enumerate().filter(|(_, log)| log.cluster == cluster);
        let has_lost_offsets =
            logs().any(|(_, log)| !log.losses.is_empty() && *log.id.partition.topic == *OFFSETS_TOPIC);
        let mut deleted = logs().filter(|(_, log)| log.is_deleted && log.id.partition == *partition);
        deleted.any(|(index, _)| {
            let commits =
                self.commits_of(cluster, group, partition).iter().filter(|commit| commit.log == index);
            let mut offsets = commits.rev().filter_map(|commit| commit.offset);
            if has_lost_offsets { offsets.any(|own| own == offset) } else { offsets.next() == Some(offset) }
        })
    }

    fn on_member_event(
        &mut self,
        cluster: usize,
        (host, partition): (HostId, &TopicPartition),
        event: &TraceEvent,
        data: &HistoryEvent,
    ) -> Option<()> {
        let (id, log) = (self.members.get(&host)?, self.log_of(cluster, partition)?);
        if let HistoryEvent::Positioned { offset, .. } = data {
            self.groups.get_mut(id)?.first_positions.entry(log).or_insert((*offset, event.at));
        }
        match data {
            HistoryEvent::Polled { records, .. } => {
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
                let jump = self.jump(
                    cluster,
                    (partition, *offset),
                    event,
                    &format!("auto.offset.reset moves group {id}"),
                )?;
                match self.groups_at {
                    Some(_) => self.groups.get_mut(id)?.resets.push(jump),
                    None => _ = self.groups.get_mut(id)?.passed.insert(log, *offset),
                }
            }
            HistoryEvent::Positioned { offset, reason: PositionReason::Committed, .. }
                if self.groups_at.is_some()
                    && self.is_offset_in_deleted_topic(cluster, id, partition, *offset) =>
            {
                let jump = self.jump(
                    cluster,
                    (partition, *offset),
                    event,
                    &format!("an old commit moves group {id}"),
                )?;
                self.groups.get_mut(id)?.stale_positions.push(jump);
            }
            _ => {}
        }
        Some(())
    }

    fn jump(
        &self,
        cluster: usize,
        (partition, offset): (&TopicPartition, Offset),
        event: &TraceEvent,
        what: &str,
    ) -> Option<Jump> {
        let event = ContributingEvent::event(
            event,
            format!("{what} to offset {offset} of {partition} on {}", self.name(cluster)),
        );
        Some(Jump { log: self.log_of(cluster, partition)?, offset, event })
    }
}
