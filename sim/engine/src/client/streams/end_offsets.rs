//! Looks up changelog end offsets (`Admin.listOffsets`). The end is the high watermark, because committed
//! records may follow a transaction that is still open (KAFKA-10167). A cached leader is used until it
//! returns an error (`PartitionLeaderCache`).

use broker::collections::VecMap;
use broker::ids::{NodeId, Offset, TopicPartition};
use broker::io::Input;
use broker::time::{Duration, Instant, earliest};
use broker::wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use broker::wire::messages::{BrokerId, ListOffsetsRequest, TopicName};
use broker::wire::{NO_ERROR, Response, StrBytes};

use super::Application;
use crate::client::ClusterClient;
use crate::client::cluster::ClusterSettings;
use crate::host::Outputs;

/// `ListOffsetsRequest.LATEST_TIMESTAMP`.
const LATEST: i64 = -1;
/// The first connection id, distinct from those of the instance's other clients.
const CONNECTIONS: u64 = 2 << 60;

#[derive(Debug, Clone, Copy, PartialEq)]
enum EndOffset {
    Needed,
    /// A ListOffsets request with this tag is in flight.
    Requested(u64),
    Known(Offset, NodeId),
}

pub(super) struct EndOffsets {
    cluster: ClusterClient<u64>,
    ends: VecMap<TopicPartition, EndOffset>,
    request_count: u64,
    backoff: Duration,
    retry_at: Option<Instant>,
}

impl EndOffsets {
    pub fn new(application: &Application, name: &str, seed: u64) -> EndOffsets {
        let mut cluster = ClusterClient::new(
            ClusterSettings::of_consumer(&application.consumer, name),
            &application.brokers,
            seed,
        );
        cluster.set_first_connection_id(CONNECTIONS);
        EndOffsets {
            cluster,
            ends: VecMap::new(),
            request_count: 0,
            backoff: application.consumer.retry_backoff,
            retry_at: None,
        }
    }

    /// Discards a partition's end offset, so that the next [`EndOffsets::pump`] requests it.
    pub fn look_up(&mut self, partition: TopicPartition) {
        self.cluster.add_topic(&partition.topic);
        self.ends.insert(partition, EndOffset::Needed);
    }

    /// Returns a partition's end offset and the broker that reported it.
    pub fn get(&self, partition: &TopicPartition) -> Option<(Offset, NodeId)> {
        if let EndOffset::Known(end, by) = self.ends.get(partition)? { Some((*end, *by)) } else { None }
    }

    pub fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        for completed in self.cluster.step(now, input, out) {
            let Some(end) = self.ends.values_mut().find(|end| **end == EndOffset::Requested(completed.tag))
            else {
                continue;
            };
            let entry = match &completed.result {
                Ok(Response::ListOffsets(response)) => {
                    response.topics.first().and_then(|topic| topic.partitions.first())
                }
                _ => None,
            };
            *end = entry
                .filter(|entry| entry.error_code == NO_ERROR)
                .map_or(EndOffset::Needed, |entry| EndOffset::Known(entry.offset, completed.node));
            if *end == EndOffset::Needed {
                self.retry_at = Some(now + self.backoff);
                self.cluster.request_update();
            }
        }
    }

    pub fn pump(&mut self, now: Instant, out: &mut Outputs) {
        self.retry_at.take_if(|at| *at <= now);
        for (partition, end) in
            self.ends.iter_mut().filter(|(_, end)| **end == EndOffset::Needed && self.retry_at.is_none())
        {
            match self.cluster.metadata().leader(partition) {
                Some((node, _)) if self.cluster.ready(node, now, out) => {
                    self.request_count += 1;
                    *end = EndOffset::Requested(self.request_count);
                    self.cluster.send(node, request(partition), self.request_count, now, out);
                }
                Some(_) => {}
                None => self.cluster.request_update(),
            }
        }
        self.cluster.refresh(now, out);
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        earliest(self.retry_at, self.cluster.next_deadline())
    }
}

fn request(partition: &TopicPartition) -> ListOffsetsRequest {
    let request =
        ListOffsetsPartition::default().with_partition_index(partition.partition).with_timestamp(LATEST);
    let name = TopicName(StrBytes::from_string(partition.topic.to_string()));
    let topic = ListOffsetsTopic::default().with_name(name).with_partitions(vec![request]);
    ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic])
}
