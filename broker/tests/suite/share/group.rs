//! The steps of the sequences in `recorded.rs`.

use std::ops::RangeInclusive;

use kafkasim_broker::ids::{NodeId, Offset};
use kafkasim_broker::log::{BatchBuilder, batches};
use kafkasim_broker::share::ShareStateRecord;
use kafkasim_broker::testing::text;
use kafkasim_broker::time::Duration;
use kafkasim_broker::wire::messages::elect_leaders_request::TopicPartitions;
use kafkasim_broker::wire::messages::{ElectLeadersRequest, EndTxnRequest, InitProducerIdRequest, TopicName};
use kafkasim_broker::wire::share::{FetchedPartition, StateBatch};

use super::ACCEPTS;
use super::queue::{Configs, FIRST, Queue, SECOND, call, error_name, range, ranges};
use crate::conformance::samples::delete_records;
use crate::harness::net;

/// MaxRecords and BatchSize of a fetch, unless a test gives another number.
const MAX_RECORDS: i32 = 500;

/// A [`Queue`] in which 10 ms pass before each step.
pub struct ShareGroup {
    queue: Queue,
    /// The id and epoch of the transactional producer.
    producer: (i64, i16),
}

impl ShareGroup {
    /// Starts a cluster with these group configs and these replicas of the topic.
    pub fn new(configs: Configs<'_>, replicas: &[i32]) -> ShareGroup {
        let broker = [("group.share.min.record.lock.duration.ms", "1000")];
        let mut queue = Queue::new(&broker, configs, [replicas, &[0]]);
        queue.cluster.run_for(SECOND / 10);
        ShareGroup { queue, producer: (-1, -1) }
    }

    fn step(&mut self) -> &mut Queue {
        self.queue.cluster.run_for(SECOND / 100);
        &mut self.queue
    }

    pub fn wait(&mut self, time: Duration) {
        self.step().cluster.run_for(time);
    }

    pub fn create_dead_letter_topic(&mut self) {
        self.queue.create("dlq.t", &[0], &[ACCEPTS]);
    }

    pub fn dead_letters(&mut self) -> Vec<String> {
        self.step().dead_letters()
    }

    /// Sets configs of the group, and returns the name of the error.
    pub fn configure(&mut self, configs: Configs<'_>) -> String {
        self.step().configure(configs)
    }

    /// Returns the start offset and the lag, according to DescribeShareGroupOffsets.
    pub fn offsets(&mut self) -> String {
        self.step().offsets()
    }

    /// Sends DeleteRecords, and returns the log start offset.
    pub fn delete_records(&mut self, before: Offset) -> Offset {
        let deleted = call!(self.step(), FIRST, DeleteRecords, delete_records("t", before));
        deleted.topics[0].partitions[0].low_watermark
    }

    fn end_offset(&mut self) -> Offset {
        self.queue
            .cluster
            .call(self.queue.leader, net::list_end_offset("t"))
            .and_then(net::listed_offset)
            .unwrap()
    }

    /// Writes one batch, and returns its offsets.
    pub fn write(&mut self, records: i64) -> RangeInclusive<Offset> {
        self.write_batches(1, records)
    }

    /// Writes batches of `records` records each, and returns their offsets.
    pub fn write_batches(&mut self, batches: usize, records: i64) -> RangeInclusive<Offset> {
        self.step();
        let first = self.end_offset();
        for _ in 0..batches {
            self.queue.write(records, BatchBuilder::new());
        }
        first..=self.end_offset() - 1
    }

    /// Begins a transaction with one batch, and returns its offsets.
    pub fn write_in_transaction(&mut self, records: i64) -> RangeInclusive<Offset> {
        self.step();
        let first = self.end_offset();
        self.producer = self.init_producer_id();
        let (id, epoch) = self.producer;
        self.queue.write(records, BatchBuilder::new().producer(id, epoch, 0).transactional());
        first..=self.end_offset() - 1
    }

    fn init_producer_id(&mut self) -> (i64, i16) {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(text("X").into()))
            .with_transaction_timeout_ms(60_000);
        // The first attempt finds the coordinator without producer ids.
        for _ in 0..3 {
            self.queue.cluster.run_for(SECOND / 10);
            let response = call!(self.queue, FIRST, InitProducerId, request.clone());
            if response.error_code == 0 {
                return (response.producer_id.0, response.producer_epoch);
            }
        }
        panic!("InitProducerId failed three times")
    }

    /// Commits the transaction, and returns the offset of its marker.
    pub fn commit(&mut self) -> Offset {
        self.end_transaction(true)
    }

    /// Aborts the transaction, and returns the offset of its marker.
    pub fn abort(&mut self) -> Offset {
        self.end_transaction(false)
    }

    fn end_transaction(&mut self, is_commit: bool) -> Offset {
        let (id, epoch) = self.producer;
        let request = EndTxnRequest::default()
            .with_transactional_id(text("X").into())
            .with_producer_id(id.into())
            .with_producer_epoch(epoch)
            .with_committed(is_commit);
        call!(self.step(), FIRST, EndTxn, request);
        self.queue.cluster.run_for(SECOND / 10);
        self.end_offset() - 1
    }

    /// Reassigns the partition and elects its preferred leader. Returns the leader and its epoch.
    pub fn move_leader(&mut self, replicas: &[i32]) -> (NodeId, i32) {
        let queue = self.step();
        queue.cluster.call(FIRST, net::reassign("t", replicas));
        let partition = TopicPartitions::default().with_topic(TopicName(text("t"))).with_partitions(vec![0]);
        call!(
            queue,
            FIRST,
            ElectLeaders,
            ElectLeadersRequest::default().with_topic_partitions(Some(vec![partition]))
        );
        queue.cluster.run_for(SECOND);
        let state = &call!(queue, FIRST, Metadata, net::metadata("t")).topics[0].partitions[0];
        queue.leader = NodeId(state.leader_id.0);
        (queue.leader, state.leader_epoch)
    }

    pub fn fetch(&mut self, member: &str) -> String {
        self.fetch_up_to(member, MAX_RECORDS)
    }

    /// Fetches in the batch-optimised mode.
    pub fn fetch_up_to(&mut self, member: &str, max_records: i32) -> String {
        describe_fetch(&self.step().fetch_up_to(member, max_records, false))
    }

    pub fn fetch_with_record_limit(&mut self, member: &str, max_records: i32) -> String {
        describe_fetch(&self.step().fetch_up_to(member, max_records, true))
    }

    /// Fetches with session epoch 0, on the same connection.
    pub fn fetch_in_new_session(&mut self, member: &str) -> String {
        self.queue.session(member).epoch = 0;
        self.fetch(member)
    }

    /// Accepts all that a fetch acquires, and returns the ranges.
    pub fn fetch_and_accept(&mut self, member: &str) -> String {
        let fetched = self.step().fetch_up_to(member, MAX_RECORDS, false);
        for acquired in &fetched.acquired_records {
            let offsets = range(acquired.first_offset, acquired.last_offset);
            assert_eq!(self.queue.acknowledge(member, &format!("ACCEPT {offsets}")), "NONE");
        }
        ranges(&fetched.acquired_records)
    }

    /// Closes the connection right after a fetch, and returns the acquired ranges.
    pub fn fetch_and_disconnect(&mut self, member: &str) -> String {
        let acquired = self.step().fetch(member);
        self.queue.disconnect(member);
        acquired
    }

    pub fn acknowledge(&mut self, member: &str, acknowledgements: &str) -> String {
        self.step().acknowledge(member, acknowledgements)
    }

    pub fn acknowledge_in_epoch(&mut self, member: &str, epoch: i32, acknowledgements: &str) -> String {
        self.step().acknowledge_in(member, Some(epoch), acknowledgements)
    }

    pub fn close_session(&mut self, member: &str, acknowledgements: &str) -> String {
        self.acknowledge_in_epoch(member, -1, acknowledgements)
    }

    pub fn disconnect(&mut self, member: &str) {
        self.step().disconnect(member);
    }

    /// Leaves the group, and returns the member epoch of the response.
    pub fn leave(&mut self, member: &str) -> i32 {
        self.step().heartbeat(member, -1).member_epoch
    }

    /// Asserts which records the state topic has.
    #[track_caller]
    pub fn assert_stored(&mut self, expected: &[&str]) {
        let stored: Vec<_> = self.queue.stored().iter().map(describe_record).collect();
        assert_eq!(stored, expected);
    }
}

fn describe_fetch(fetched: &FetchedPartition) -> String {
    let sent = batches(fetched.records.clone()).map(|batch| {
        let header = batch.unwrap().header;
        range(header.base_offset, header.last_offset()) + if header.is_control() { " (marker)" } else { "" }
    });
    let acquired = ranges(&fetched.acquired_records);
    let (leader, epoch) = fetched.current_leader;
    match fetched.error_code {
        0 if acquired.is_empty() => "nothing".to_owned(),
        0 => format!("{acquired}; sent: {}", sent.collect::<Vec<_>>().join(", ")),
        code => format!("{}, current leader {leader}, epoch {epoch}", error_name(code)),
    }
}

fn describe_record(record: &ShareStateRecord) -> String {
    let (kind, leader_epoch, start, count, batches) = match record {
        ShareStateRecord::Snapshot { value: Some(snapshot), .. } => (
            format!("snapshot state-epoch={}", snapshot.state_epoch),
            snapshot.leader_epoch,
            snapshot.start_offset,
            snapshot.complete_count.0,
            &snapshot.batches,
        ),
        ShareStateRecord::Update { value: Some(update), .. } => (
            "update".to_owned(),
            update.leader_epoch,
            update.start_offset,
            update.complete_count.0,
            &update.batches,
        ),
        tombstone => panic!("{tombstone:?}"),
    };
    let each = |batch: &StateBatch| {
        format!(
            "{} {} x{}",
            range(batch.first_offset, batch.last_offset),
            format!("{:?}", batch.state).to_uppercase(),
            batch.delivery_count
        )
    };
    let batches = batches.iter().map(each).collect::<Vec<_>>().join(", ");
    format!("{kind} leader-epoch={leader_epoch} start={start} complete={count} [{batches}]")
}
