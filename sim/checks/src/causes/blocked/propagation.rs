//! Clients, groups and partitions that cannot make progress now.
//!
//! These taints last as long as their condition, so they are computed from the current state. The settle
//! phase and the liveness checks use the same list.

use std::sync::Arc;

use broker::ids::{Offset, TopicPartition};
use plan::trace::Blocked;
use plan::{HostId, Misconfiguration};
use state::{GroupSpec, LogModel, Model, ProducerSpec};

use crate::anomaly::{ReaderClass, Subject};
use crate::causes::blocked::quotas::{CONSUMER_RATE, PRODUCER_RATE};
use crate::causes::blocked::{BlockReason, bootstrap, permanent};
use crate::causes::no_eligible_leader::{leaderless, without_leader};
use crate::causes::taint::Consequence;
use crate::causes::{Blocking, Cause, Causes, Detector, Taint};

fn blocked_by_setting(blocking_setting: &Option<Misconfiguration>, subject: Subject) -> Option<Blocking> {
    let cause = Cause::Blocked(BlockReason::Setting(blocking_setting.clone()?));
    Some(Blocking::permanent(Taint::new(cause, subject.whole(), 0)))
}

fn delayed_by_setting(setting: &Misconfiguration, subject: Subject) -> Option<Blocking> {
    blocked_by_setting(&Some(setting.clone()), subject).map(|block| Blocking::temporary(block.taint))
}

/// Returns the partitions in which a group with `auto.offset.reset=none` stops at `OFFSET_OUT_OF_RANGE`.
fn out_of_range(group: &Arc<str>, model: &Model) -> Vec<Blocking> {
    let stopped = model.logs().filter(|(index, _)| model.may_stop_out_of_range(group, *index));
    let block = |(index, log): (usize, &LogModel)| {
        let setting = Misconfiguration {
            reason:
                "the group's offset is no longer in the log (OFFSET_OUT_OF_RANGE), and auto.offset.reset=none"
                    .to_owned(),
            ..Misconfiguration::no_reset_policy()
        };
        let scope = Subject::Reads(index, ReaderClass::Group(group.clone())).over(log.start..Offset::MAX);
        Blocking::permanent(Taint::new(BlockReason::Setting(setting), scope, 0))
    };
    stopped.map(block).collect()
}

impl Causes {
    /// Returns everything that is blocked now.
    pub fn blocks(&self, model: &Model) -> Vec<Blocking> {
        let config = model.config();
        let mut all = permanent::partition_blocks(model);
        all.extend(self.detectors.blocks(&self.taints, model));
        if !model.has_had_controller() {
            all.extend(blocked_by_setting(&config.quorum_blocking_setting, Subject::Quorum));
        }
        for consumer in &config.consumers {
            all.extend(blocked_by_setting(&consumer.blocking_setting, Subject::Client(consumer.host)));
            all.extend(
                self.exits.of(consumer.host).map(|exit| Blocking::permanent(self.taints.get(exit).clone())),
            );
            all.extend(self.throttled(consumer.host, CONSUMER_RATE, model));
        }
        for producer in &config.producers {
            all.extend(self.producer_blocks(producer, model));
        }
        for (index, log) in
            model.logs().filter(|(_, log)| log.leaderless.is_some() || log.has_open_transaction())
        {
            all.extend(without_leader(index, model).map(Blocking::permanent));
            all.extend(self.open_transaction(index, log, &all, model));
        }
        for (name, spec) in &config.groups {
            all.extend(self.group_blocks(&name.as_str().into(), spec, &all, model));
        }
        // After the groups, because the other members must take over from one that stays down or cannot connect.
        all.extend(bootstrap::blocks(model));
        all.extend(permanent::host_blocks(&all, model));
        let exit_of = |host| self.exits.of(host).map(|exit| self.taints.get(exit).clone());
        all.extend(self.detectors.shares.blocks(&all, exit_of, &self.taints, model));
        all
    }

    fn throttled(&self, host: HostId, name: &'static str, model: &Model) -> Option<Blocking> {
        let (rate, request) = self.context.quotas.throttling(host, name, model)?;
        let cause = Cause::Blocked(BlockReason::Quota(name, *rate));
        Some(Blocking::temporary(Taint::caused_by(cause, Subject::Client(host).whole(), request.clone())))
    }

    /// Returns what blocks a producer. A standalone producer fails its records and continues, but that of a
    /// consume-transform-produce application cannot skip output.
    fn producer_blocks(&self, producer: &ProducerSpec, model: &Model) -> Vec<Blocking> {
        let client = || Subject::Client(producer.host);
        let mut all = Vec::from_iter(self.throttled(producer.host, PRODUCER_RATE, model));
        // An abort waits for AddPartitionsToTxn, which is retried for as long as the partition is unknown.
        let failed = if producer.transactional_id.is_some() {
            model.client(producer.host).failed_in_deleted_log
        } else {
            None
        };
        if let Some(deletion) = failed.and_then(|log| self.taints.of(&Subject::Log(log)).next_back()) {
            let cause = Cause::Blocked(BlockReason::OutputDeleted(producer.topic.as_str().into()));
            all.push(Blocking::temporary(Taint { cause, ..deletion.derive(client().whole()) }));
        }
        let group = model.config().group_of(producer.host);
        // A transaction ends only when each of its partitions has got a marker.
        if group.is_some() || producer.transactional_id.is_some() {
            let state = producer.transactional_id.as_ref().and_then(|id| model.transaction_log(id));
            let logs = model.logs_of(&producer.topic).chain(state.map(|log| model.log(log)));
            for taint in logs.filter(|log| !log.is_deleted).filter_map(|log| leaderless(log, client())) {
                all.push(Blocking::permanent(taint.derive_as(Consequence::Transactions, client().whole())));
            }
        }
        let Some(group) = group else { return all };
        all.extend(blocked_by_setting(&model.blocking_setting(group), client()));
        let slow = model.repeated_slow_poll(&model.config().groups[group]);
        all.extend(slow.and_then(|slow| delayed_by_setting(&slow.setting, client())));
        if self.context.sends.invalid_timestamps.contains(&producer.host)
            && producer.transactional_id.is_some()
        {
            let cause = Cause::Blocked(BlockReason::InvalidTimestamps(producer.topic.as_str().into()));
            all.push(Blocking::temporary(Taint::new(cause, client().whole(), 0)));
        }
        // A re-created topic can have fewer partitions, and a producer without keys stays with its last one
        // (`BuiltInPartitioner`).
        let number = model.client(producer.host).last_partition;
        let last = number.and_then(|number| model.log_of(&TopicPartition::new(&*producer.topic, number)));
        let first = model.log_of(&TopicPartition::new(&*producer.topic, 0));
        let deleted = first.into_iter().chain(last).filter(|log| model.log(*log).is_deleted);
        let deleted = deleted.filter_map(|log| self.taints.of(&Subject::Log(log)).next_back());
        let cause = || Cause::Blocked(BlockReason::OutputDeleted(producer.topic.as_str().into()));
        let deleted = deleted.map(|taint| Taint {
            cause: cause(),
            ..taint.derive_as(Consequence::Transactions, client().whole())
        });
        all.extend(deleted.map(Blocking::permanent));
        let lost = self
            .detectors
            .coordinators
            .lost
            .iter()
            .filter(|lost| lost.client == producer.host && lost.commits_to_recover > 0);
        all.extend(
            lost.map(|lost| Blocking::temporary(self.taints.get(lost.records).derive(client().whole()))),
        );
        all
    }

    /// Returns why the oldest open transaction of a log may stay open: its marker or its state was lost, or
    /// its producer is blocked.
    fn open_transaction(
        &self,
        index: usize,
        log: &LogModel,
        known: &[Blocking],
        model: &Model,
    ) -> Vec<Blocking> {
        let Some(first) = model.first_unstable_offset(log) else { return Vec::new() };
        let scope = || Subject::Reads(index, ReaderClass::ReadCommitted).over(first..Offset::MAX);
        let lost = self.taints.at(&Subject::Transactions(index), first).or_else(|| {
            let batch = log.batch_at(&log.committed, first)?;
            self.detectors.coordinators.loss_of((batch.producer_id, batch.producer_epoch), &self.taints)
        });
        let mut all = Vec::from_iter(
            lost.map(|taint| Blocking::permanent(taint.derive_as(Consequence::OpenTransaction, scope()))),
        );
        for writer in model.config().producers.iter().filter(|producer| producer.transactional_id.is_some()) {
            let commits_here = || {
                model.config().group_of(writer.host).and_then(|group| model.offsets_log(group)) == Some(index)
            };
            if writer.topic == *log.id.partition.topic || commits_here() {
                let blocked =
                    known.iter().filter(|block| block.taint.scope.subject == Subject::Client(writer.host));
                all.extend(blocked.map(|block| block.derive(scope())));
            }
        }
        all
    }

    fn group_blocks(
        &self,
        name: &Arc<str>,
        spec: &GroupSpec,
        known: &[Blocking],
        model: &Model,
    ) -> Vec<Blocking> {
        let group = || Subject::Group(name.clone());
        let mut all = Vec::from_iter(blocked_by_setting(&model.blocking_setting(name), group()));
        all.extend(out_of_range(name, model));
        let oversized =
            spec.members.iter().find_map(|host| self.context.refusals.oversized(*host, group(), model));
        all.extend(oversized.map(Blocking::temporary));
        let slow = model.repeated_slow_poll(spec);
        all.extend(slow.and_then(|slow| delayed_by_setting(&slow.setting, group())));
        if let Some(feature) = spec
            .feature
            .filter(|feature| model.cluster().has_metadata() && !model.cluster().is_feature_enabled(feature))
        {
            all.push(Blocking::permanent(Taint::new(BlockReason::FeatureOff(feature), group().whole(), 0)));
        }
        let exit_of =
            |member: &HostId| model.config().threads_with(*member).find_map(|thread| self.exits.of(thread));
        let remaining =
            spec.members.iter().filter(|host| exit_of(host).is_some() || !model.is_retired(**host));
        let exits: Option<Vec<_>> = remaining.map(exit_of).collect();
        let first_exit =
            exits.into_iter().flatten().map(|exit| self.taints.get(exit)).min_by_key(|taint| taint.opened);
        all.extend(first_exit.map(|taint| Blocking::permanent(taint.derive(group().whole()))));
        let throttled =
            spec.members.iter().filter_map(|member| self.throttled(*member, CONSUMER_RATE, model));
        all.extend(throttled.map(|block| block.derive(group().whole())));
        let offsets = model.offsets_log(name);
        let mut writers =
            model.config().producers.iter().filter(|producer| producer.transactional_id.is_some());
        let writes_in_transactions = writers.any(|producer| spec.members.contains(&producer.host));
        for block in known {
            let is_changelog = |log: usize| {
                model
                    .config()
                    .streams
                    .get(&**name)
                    .is_some_and(|stream| stream.is_changelog(&model.log(log).id.partition.topic))
            };
            let delays_start = |log: usize| {
                let stream = model.config().streams.get(&**name);
                stream.is_some_and(|stream| stream.is_global(&model.log(log).id.partition.topic))
                    && model.awaits_global_tables(name)
            };
            match block.taint.scope.subject {
                Subject::Client(host) if spec.members.contains(&host) => {
                    all.push(block.derive(group().whole()))
                }
                // Without its offsets no member can start (KIP-447, `UNSTABLE_OFFSET_COMMIT`), and no client
                // can commit.
                Subject::Log(log) if Some(log) == offsets => all.push(block.derive(group().whole())),
                Subject::Reads(log, _) if Some(log) == offsets && writes_in_transactions => {
                    all.push(Blocking::temporary(block.taint.derive(group().whole())));
                }
                // A task restores up to the high watermark, and cannot read past an open transaction
                // (KAFKA-10167).
                Subject::Reads(log, _) if is_changelog(log) => {
                    all.push(Blocking::temporary(block.taint.derive(group().whole())))
                }
                // An instance starts its threads only once it has read its global tables to their end.
                Subject::Log(log) | Subject::Reads(log, _) if delays_start(log) => {
                    all.push(Blocking::temporary(block.taint.derive(group().whole())))
                }
                _ => {}
            }
        }
        if spec.is_static {
            let missed = model.logs().filter(|(_, log)| {
                spec.subscribes_to(&log.id.partition.topic)
                    && self
                        .detectors
                        .assignments
                        .static_assignments
                        .may_omit(name, &model.key_of(&log.id.partition))
            });
            let taint = |log| {
                Taint::new(
                    BlockReason::StaticAssignment,
                    Subject::Reads(log, ReaderClass::Group(name.clone())).whole(),
                    0,
                )
            };
            all.extend(missed.map(|(log, _)| Blocking::temporary(taint(log))));
        }
        all
    }
}

/// Collects the blocked clients, groups and partitions, which the end of the run need not wait for.
pub fn summary<'a>(blocks: impl Iterator<Item = &'a Blocking>, model: &Model) -> Blocked {
    let mut blocked = Blocked::default();
    let partition = |log: &usize| model.log(*log).id.partition.clone();
    for block in blocks {
        let is_outage =
            matches!(block.taint.cause, Cause::Blocked(BlockReason::OutOfService(_)) | Cause::ResentWrite(_));
        match &block.taint.scope.subject {
            Subject::Quorum => blocked.is_quorum_lost |= is_outage,
            Subject::Log(log) if is_outage => {
                blocked.unwritable.insert(partition(log));
                if block.taint.scope.range.start < 0 {
                    blocked.unreadable.insert(partition(log));
                }
                blocked.stuck.extend(model.election_block(model.log(*log)).map(|_| partition(log)));
            }
            Subject::Reads(log, ReaderClass::Standalone) => _ = blocked.unreadable.insert(partition(log)),
            Subject::Reads(log, ReaderClass::Consumer(host)) => {
                _ = blocked.consumer_reads.insert((*host, partition(log)))
            }
            Subject::Isr(log) => _ = blocked.stuck.insert(partition(log)),
            Subject::Client(host) => blocked.clients.extend(model.config().threads_with(*host)),
            Subject::Group(group) => {
                blocked.groups.insert(group.to_string());
                let members = model.config().groups[&**group].members.iter();
                blocked.clients.extend(members.flat_map(|member| model.config().threads_with(*member)));
            }
            Subject::Reads(log, ReaderClass::Group(group)) => {
                _ = blocked.reads.insert((group.to_string(), partition(log)))
            }
            Subject::Reads(log, ReaderClass::ReadCommitted) => {
                let hosts = model.clients().map(|(host, _)| host);
                let unaffected = hosts.filter(|host| model.config().isolation(*host) == Some(false));
                blocked.open_transactions.insert(partition(log), unaffected.collect());
            }
            _ => {}
        }
    }
    blocked
}
