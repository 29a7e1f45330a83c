//! Reads the high watermarks and the records of real partition leaders.

use std::collections::BTreeMap;
use std::time::Duration;

use broker::ids::{LeaderEpoch, LogId, Offset, TopicPartition};
use broker::io::{Address, Listener};
use broker::log::readable_batches;
use broker::wire::messages::fetch_request::{FetchPartition, FetchTopic};
use broker::wire::messages::fetch_response::PartitionData;
use broker::wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use broker::wire::messages::{BrokerId, FetchRequest, ListOffsetsRequest, TopicName};
use broker::wire::{NO_ERROR, Response};
use plan::{HostId, Plan};
use state::FinalLog;
use state::cluster::ReplicaOffsets;
use state::run_state::ClusterState;

use super::Network;
use super::measure::running_leader;
use crate::remote::{ClientSecurity, ClusterClient, text};

const TIMEOUT: Duration = Duration::from_secs(3);
/// The timestamps of ListOffsets for the high watermark and the log start offset.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// Returns a client of one node.
pub(super) fn client(address: Address) -> ClusterClient {
    ClusterClient::new(vec![address], &ClientSecurity::default(), TIMEOUT)
}

/// Fetches from one partition. Returns `None` if the node does not respond.
pub(super) fn fetch(
    node: &mut ClusterClient,
    log: &LogId,
    position: FetchPartition,
    max_wait_ms: i32,
) -> Option<PartitionData> {
    let position = position.with_partition(log.partition.partition).with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default().with_topic_id(log.topic_id).with_partitions(vec![position]);
    let request = FetchRequest::default().with_max_wait_ms(max_wait_ms).with_topics(vec![topic]);
    let Ok(Response::Fetch(mut response)) = node.send(request) else { return None };
    response.responses.pop()?.partitions.pop()
}

/// Returns the offsets that a broker has of these partitions.
fn list_offsets(
    broker: &mut ClusterClient,
    partitions: &[TopicPartition],
    timestamp: i64,
) -> Vec<(TopicPartition, Offset)> {
    let mut request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1));
    for of_topic in partitions.chunk_by(|a, b| a.topic == b.topic) {
        let mut topic = ListOffsetsTopic::default().with_name(TopicName(text(&of_topic[0].topic)));
        for partition in of_topic {
            let entry = ListOffsetsPartition::default().with_partition_index(partition.partition);
            topic.partitions.push(entry.with_timestamp(timestamp));
        }
        request.topics.push(topic);
    }
    let mut offsets = Vec::new();
    if !partitions.is_empty()
        && let Ok(Response::ListOffsets(response)) = broker.send(request)
    {
        for topic in &response.topics {
            for entry in topic.partitions.iter().filter(|entry| entry.error_code == NO_ERROR) {
                offsets.push((TopicPartition::new(topic.name.as_str(), entry.partition_index), entry.offset));
            }
        }
    }
    offsets
}

/// Returns the offsets of each of `hosts` hosts in a partition with this high watermark. Every member of the ISR has
/// the records below it, and the settle phase would wait for one that seemed to lack them.
fn replicas_at(end: Offset, hosts: usize, leader: HostId, leads: Option<LeaderEpoch>) -> Vec<ReplicaOffsets> {
    let mut replicas =
        vec![ReplicaOffsets { high_watermark: end, log_end: end, ..Default::default() }; hosts];
    replicas[leader.0 as usize].leads = leads;
    replicas
}

/// A connection to each broker.
pub(super) struct LogReader {
    brokers: BTreeMap<HostId, ClusterClient>,
    plan: Plan,
}

impl LogReader {
    pub fn new(plan: &Plan, network: &Network) -> LogReader {
        let brokers =
            plan.brokers().into_iter().map(|host| (host, client(network.address(host, Listener::Client))));
        LogReader { brokers: brokers.collect(), plan: plan.clone() }
    }

    /// Enters the offsets of the leaders that respond. A client cannot see a log beyond its high watermark.
    pub fn read_offsets(&mut self, state: &mut ClusterState) {
        for (host, broker) in &mut self.brokers {
            let led =
                state.partitions.keys().filter(|partition| running_leader(state, partition) == Some(*host));
            for (partition, end) in list_offsets(broker, &led.cloned().collect::<Vec<_>>(), LATEST) {
                let leads = state.partition(&partition).map(|partition| partition.leader_epoch);
                state.replicas.insert(partition, replicas_at(end, self.plan.hosts.len(), *host, leads));
            }
        }
    }

    /// Reads the records below the high watermark, including aborted ones. Returns `None` at an error.
    pub fn read_log(&mut self, leader: HostId, log: &LogId) -> Option<FinalLog> {
        let broker = self.brokers.get_mut(&leader)?;
        let (_, mut next) = list_offsets(broker, std::slice::from_ref(&log.partition), EARLIEST).pop()?;
        let mut records = FinalLog::default();
        loop {
            let from = next;
            let response = fetch(broker, log, FetchPartition::default().with_fetch_offset(from), 0)?;
            if response.error_code != NO_ERROR {
                return None;
            }
            for batch in readable_batches(response.records.unwrap_or_default()) {
                next = batch.header.next_offset();
                if !batch.header.is_control() {
                    records.add_batch(&batch, |record| self.plan.key_format(record.load()));
                }
            }
            if next == from {
                return Some(records);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn followers_have_the_committed_records_and_do_not_lead() {
        let replicas = replicas_at(7, 3, HostId(1), Some(2));
        let seen: Vec<_> = replicas.iter().map(|replica| (replica.log_end, replica.leads)).collect();
        assert_eq!(seen, [(7, None), (7, Some(2)), (7, None)]);
    }
}
