//! The followers and readers that need offsets which a leader cannot serve.

use std::sync::Arc;

use broker::ids::Offset;
use plan::HostId;
use state::{LogModel, Model};

use crate::anomaly::{ReaderClass, Subject};
use crate::causes::Blocking;

/// Returns whether an assigned replica lacks committed records below an offset.
pub fn has_follower_below(log: &LogModel, offset: Offset, model: &Model) -> bool {
    log.partition.iter().flat_map(|state| &state.replicas).any(|node| {
        let replica = model.replica_on(log, *node);
        replica.is_none_or(|replica| replica.chain.divergence_offset(&log.committed) < offset)
    })
}

/// Applies a block to each reader of a log that is not known to have reached an offset.
pub fn block_readers_below(block: &Blocking, index: usize, offset: Offset, model: &Model) -> Vec<Blocking> {
    let (config, log) = (model.config(), model.log(index));
    let (partition, topic) = (&log.id.partition, &log.id.partition.topic);
    let position = |host: &HostId| model.client(*host).reads.get(&index)?.position;
    let share_start = |id: &Arc<str>| {
        Some(model.shares().partitions.get(&(id.clone(), index))?.loads.get(&model.leader_of(log)?)?.start)
    };
    let mut readers = Vec::new();
    for consumer in config.consumers.iter().filter(|consumer| consumer.reads(partition)) {
        readers.push((ReaderClass::Consumer(consumer.host), position(&consumer.host)));
    }
    for (id, group) in &config.groups {
        // A store can be restored from the start at any time.
        if config.streams.get(id).is_some_and(|stream| stream.is_changelog(topic) || stream.is_global(topic))
        {
            readers.push((ReaderClass::Group(id.as_str().into()), None));
        } else if group.subscribes_to(topic) {
            readers.push((
                ReaderClass::Group(id.as_str().into()),
                group.members.iter().filter_map(position).min(),
            ));
        }
    }
    for (id, _) in config.share_groups.iter().filter(|(_, group)| group.subscribes_to(topic)) {
        readers.push((ReaderClass::Group(id.clone()), share_start(id)));
    }
    if config.has_external_clients {
        readers.push((ReaderClass::Standalone, None));
    }
    readers.retain(|(_, position)| *position < Some(offset));
    readers.into_iter().map(|(reader, _)| block.derive(Subject::Reads(index, reader).whole())).collect()
}
