//! The remote reads that Fetch and ListOffsets requests wait for (`DelayedRemoteFetch`, `DelayedRemoteListOffsets`).

use crate::collections::VecMap;
use crate::replica::partitions::Partitions;
use crate::replica::purgatory::Purgatory;
use crate::replica::{PartitionKey, Scope, offsets};
use crate::rpc::ReplyTo;
use crate::tiered::{CallId, Pool, StoreError};
use crate::time::{Duration, Instant};
use crate::wire::messages::ListOffsetsRequest;

/// The remote reads of one request, by partition.
#[derive(Debug, Default)]
pub(in crate::replica) struct RemoteReads(VecMap<PartitionKey, CallId>);

impl RemoteReads {
    /// Starts one read for each of these hosted partitions.
    pub fn start(keys: &[PartitionKey], partitions: &mut Partitions, now: Instant) -> RemoteReads {
        let mut reads = VecMap::new();
        for key in keys {
            let log = partitions[key].log.id().clone();
            reads.entry(*key).or_insert_with(|| partitions.remote.calls.start(Pool::Readers, &log, now));
        }
        RemoteReads(reads)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the result of a partition's read, if it has one that has ended.
    pub fn result(&self, key: &PartitionKey, partitions: &Partitions) -> Option<Result<(), StoreError>> {
        partitions.remote.calls.result(*self.0.get(key)?)
    }

    /// Returns each partition with the result of its read, if that has ended.
    pub fn results(
        &self,
        partitions: &Partitions,
    ) -> impl Iterator<Item = (&PartitionKey, Option<Result<(), StoreError>>)> {
        self.0.keys().map(move |key| (key, self.result(key, partitions)))
    }

    /// Returns whether there are reads and all of them have ended.
    pub fn are_done(&self, partitions: &Partitions) -> bool {
        !self.is_empty() && self.results(partitions).all(|(_, result)| result.is_some())
    }

    /// Discards the results, also those that are still to come.
    pub fn release(&self, partitions: &mut Partitions) {
        for call in self.0.values() {
            partitions.remote.calls.release(*call);
        }
    }
}

/// The ListOffsets requests that wait for the object store.
#[derive(Debug, Default)]
pub(in crate::replica) struct DelayedLookups(Purgatory<(ReplyTo, ListOffsetsRequest, RemoteReads)>);

impl DelayedLookups {
    /// Responds to a ListOffsets request, or delays it if a timestamp is in a remote segment.
    pub fn list_offsets(
        &mut self,
        partitions: &mut Partitions,
        to: ReplyTo,
        request: ListOffsetsRequest,
        scope: &mut Scope<'_>,
    ) {
        let mut keys = Vec::new();
        for topic in &request.topics {
            let Some(id) = scope.image.topic_id(topic.name.0.as_str()) else { continue };
            for requested in topic.partitions.iter().filter(|requested| requested.timestamp >= 0) {
                let key = (id, requested.partition_index);
                let remote = match partitions.remote_log(&key) {
                    Ok(remote) if partitions[&key].is_leader() => Some(remote),
                    _ => None,
                };
                keys.extend(
                    remote.and_then(|remote| remote.segment_for_timestamp(requested.timestamp)).map(|_| key),
                );
            }
        }
        let reads = RemoteReads::start(&keys, partitions, scope.now);
        if reads.is_empty() {
            return offsets::list_offsets(partitions, to, request, &reads, scope);
        }
        let timeout = u64::try_from(request.timeout_ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis);
        let deadline = scope.now + timeout.unwrap_or(partitions.config().remote_list_offsets_timeout);
        self.0.park((to, request, reads), deadline);
    }

    /// Responds to the requests whose reads have ended or whose time is up.
    pub fn complete(&mut self, partitions: &mut Partitions, scope: &mut Scope<'_>) {
        for id in [self.0.find(|(.., reads)| reads.are_done(partitions)), self.0.due(scope.now)].concat() {
            if let Some((to, request, reads)) = self.0.take(id) {
                offsets::list_offsets(partitions, to, request, &reads, scope);
                reads.release(partitions);
            }
        }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        self.0.next_deadline()
    }
}
