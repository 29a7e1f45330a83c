//! Finds groups, translates their committed offsets, and commits the results on the target
//! (`MirrorCheckpointConnector`, `MirrorCheckpointTask`, KIP-545).

use broker::collections::{VecMap, VecSet};
use broker::defects::Defect;
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::timing::Periodic;
use broker::wire::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, GroupId, ListGroupsRequest,
};
use broker::wire::{ErrorCode, Response};
use broker::zookeeper_controller::Shared;
use plan::history::MirrorEvent;

use super::admin::{AdminClient, AdminResult, MAX_BACKOFF, To, body, check, only, text};
use super::internal_topics::{
    self, PartitionKey, TopicReader, TopicWriter, key_of, partition_of, worker_producer,
};
use super::node::Context;
use super::translation::{KeptSyncs, OffsetPair};
use super::worker::WorkerHandle;

/// A group and a source partition.
type CheckpointKey = (String, PartitionKey);

/// The state that the threads of a checkpoint task share.
#[derive(Default)]
struct Stores {
    /// Whether both topics have been read to their end. Nothing is translated before (KAFKA-13659).
    is_loaded: bool,
    syncs: VecMap<PartitionKey, KeptSyncs>,
    /// The last checkpoints of each group.
    checkpoints: VecMap<String, VecMap<PartitionKey, OffsetPair>>,
}

impl Stores {
    fn add_syncs(&mut self, syncs: Vec<(PartitionKey, OffsetPair)>) {
        for (partition, sync) in syncs {
            self.syncs
                .entry(partition)
                .and_modify(|kept| kept.add(sync))
                .or_insert_with(|| KeptSyncs::new(sync));
        }
    }

    /// Translates a committed offset. Records and returns the result if it is the first, is higher than the
    /// last, or follows a rewind of the group.
    fn checkpoint(
        &mut self,
        context: &Context,
        (group, partition): &CheckpointKey,
        upstream: Offset,
    ) -> Option<Offset> {
        let downstream = match self.syncs.get(partition) {
            Some(kept) => kept.translate(upstream, &context.defects)?,
            None if context.defects.has(Defect::CheckpointWithoutSync) => upstream,
            None => return None,
        };
        let checkpoints = self.checkpoints.entry(group.clone()).or_default();
        let is_new = checkpoints
            .get(partition)
            .is_none_or(|last| upstream < last.upstream || downstream > last.downstream);
        if !is_new || downstream == 0 && context.defects.has(Defect::ZeroOffsetNotCheckpointed) {
            return None;
        }
        checkpoints.insert(partition.clone(), OffsetPair { upstream, downstream });
        Some(downstream)
    }
}

/// Runs the connector. After the first refresh, one that fails is left to the next interval.
pub(super) async fn run_connector(context: &Context, worker: &WorkerHandle) {
    internal_topics::create(context, &context.config.checkpoints_topic(&context.source.alias)).await;
    let mut source = AdminClient::new(context, &context.source);
    while refresh_groups(context, &mut source, worker).await.is_err() {
        context.sleep(MAX_BACKOFF).await;
    }
    if !context.config.refreshes_groups {
        return;
    }
    loop {
        context
            .sleep_until(
                context.next_run(Periodic::MirrorGroupRefresh, context.config.refresh_groups_interval),
            )
            .await;
        _ = refresh_groups(context, &mut source, worker).await;
    }
}

/// Publishes the classic and consumer groups that have a committed offset for a selected topic.
async fn refresh_groups(
    context: &Context,
    source: &mut AdminClient,
    worker: &WorkerHandle,
) -> AdminResult<()> {
    let config = &context.config;
    let mut listed = VecSet::new();
    for broker in source.metadata().await?.brokers {
        let request = ListGroupsRequest::default().with_types_filter(vec![text("classic"), text("consumer")]);
        let read = |response| {
            let body = body!(ListGroups, response);
            check(body.error_code).map(|()| body.groups)
        };
        for group in source.call(To::Broker(NodeId(broker.node_id.0)), request, read).await? {
            if matches!(group.protocol_type.as_str(), "" | "consumer")
                && config.mirrors_group(&group.group_id)
            {
                listed.insert(group.group_id.as_str().to_owned());
            }
        }
    }
    let mut groups = Vec::new();
    while let Some(group) = listed.pop_first() {
        let offsets = source.committed_offsets(&group).await?;
        if offsets.keys().any(|partition| config.selects_topic(&partition.topic)) {
            groups.push(group);
        }
    }
    worker.publish(|results| results.groups = Some(groups));
    Ok(())
}

/// Runs a checkpoint task for these groups.
pub(super) async fn run_task(context: &Context, groups: Vec<String>) {
    let config = &context.config;
    let stores = Shared::<Stores>::default();
    let _reader = context.spawn(|context| read_stores(context, groups.clone(), stores.clone()));
    let mut source = AdminClient::new(context, &context.source);
    let mut writer =
        TopicWriter::new(context, config.checkpoints_topic(&context.source.alias), worker_producer());
    loop {
        let due = context.next_run(Periodic::MirrorCheckpoint, config.checkpoint_interval);
        context.timeout(config.checkpoint_interval, writer.flush()).await;
        context.sleep_until(due).await;
        if !stores.with(|stores| stores.is_loaded) {
            continue;
        }
        for group in &groups {
            for (partition, upstream) in source.committed_offsets(group).await.unwrap_or_default() {
                let key = (group.clone(), key_of(&partition));
                if config.selects_topic(&partition.topic)
                    && let Some(downstream) = stores.with(|stores| stores.checkpoint(context, &key, upstream))
                {
                    writer.write(key, OffsetPair { upstream, downstream });
                    let topic = partition.topic.clone();
                    let group = group.as_str().into();
                    context.report_about(
                        &topic,
                        MirrorEvent::Checkpointed { group, partition, upstream, downstream },
                    );
                }
            }
        }
    }
}

/// Loads the checkpoints and the offset syncs, starts the group offset sync, and then reads new offset syncs.
async fn read_stores(context: Context, groups: Vec<String>, stores: Shared<Stores>) {
    let topic = context.config.checkpoints_topic(&context.source.alias);
    let checkpoints: Vec<(CheckpointKey, OffsetPair)> = TopicReader::new(&context, topic).read_to_end().await;
    let mut reader = TopicReader::new(&context, context.syncs_topic());
    let syncs = reader.read_to_end().await;
    stores.with(|stores| {
        for ((group, partition), checkpoint) in checkpoints {
            stores.checkpoints.entry(group).or_default().insert(partition, checkpoint);
        }
        stores.add_syncs(syncs);
        stores.is_loaded = true;
    });
    let is_syncing = context.config.syncs_group_offsets;
    let _group_sync = if is_syncing {
        Some(context.spawn(|context| sync_groups(context, groups, stores.clone())))
    } else {
        None
    };
    loop {
        context.wait(reader.next_deadline()).await;
        stores.with(|stores| stores.add_syncs(reader.poll()));
    }
}

/// Commits the last checkpoints on the target at each interval. The source is not needed for that.
///
/// Differs from Kafka: the offsets of a group that cannot be described on the target are synced at the next
/// interval. Kafka commits all its checkpoints.
async fn sync_groups(context: Context, groups: Vec<String>, stores: Shared<Stores>) {
    let mut target = AdminClient::new(&context, &context.target);
    let mut due = context.now();
    loop {
        due = context
            .timing
            .next(Periodic::MirrorGroupSync, context.config.group_sync_interval, due)
            .max(context.now());
        context.sleep_until(due).await;
        for group in &groups {
            let Ok(target_offsets) = offsets_if_empty(&mut target, group).await else { continue };
            let mut offsets = Vec::new();
            let checkpoints = stores.with(|stores| stores.checkpoints.get(group).cloned());
            for (key, OffsetPair { downstream, .. }) in checkpoints.unwrap_or_default() {
                let copy = TopicPartition::new(context.remote_topic(&key.0), key.1);
                let current = target_offsets.get(&copy).copied();
                if current < Some(downstream) {
                    offsets.push((copy, downstream));
                    let group = group.as_str().into();
                    let partition = partition_of(&key);
                    context.report_about(
                        &key.0,
                        MirrorEvent::GroupOffsetSent { group, partition, downstream, current },
                    );
                }
            }
            if !offsets.is_empty() {
                _ = target.commit_offsets(group, &offsets).await;
            }
        }
    }
}

/// Returns the committed offsets of a group without members, and none of any other group.
async fn offsets_if_empty(
    admin: &mut AdminClient,
    group: &str,
) -> AdminResult<VecMap<TopicPartition, Offset>> {
    // The offsets are read again, because the last member may commit and leave in between.
    if admin.committed_offsets(group).await?.is_empty() || state_of(admin, group).await? != "Empty" {
        return Ok(VecMap::new());
    }
    admin.committed_offsets(group).await
}

/// Returns the state of a classic or consumer group.
async fn state_of(admin: &mut AdminClient, group: &str) -> AdminResult<String> {
    let to = To::Coordinator(group);
    let ids = vec![GroupId(text(group))];
    let read = |response| {
        let body = body!(DescribeGroups, response);
        let group = only(&body.groups)?;
        check(group.error_code).map(|()| group.group_state.to_string())
    };
    match admin.call(to, DescribeGroupsRequest::default().with_groups(ids.clone()), read).await {
        Err(ErrorCode::GroupIdNotFound) => {}
        classic => return classic,
    }
    let read = |response| {
        let body = body!(ConsumerGroupDescribe, response);
        let group = only(&body.groups)?;
        check(group.error_code).map(|()| group.group_state.to_string())
    };
    admin.call(to, ConsumerGroupDescribeRequest::default().with_group_ids(ids), read).await
}
