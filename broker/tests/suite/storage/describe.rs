//! Describes the log of a [`Node`].

use std::ops::Range;

use kafkasim_broker::ids::TopicPartition;
use kafkasim_broker::log::{Batch, CLEANER_OFFSETS, Marker, batches, read_offset_checkpoint};
use kafkasim_broker::wire::{Request, Response};

use super::node::{NODE, Node, TOPIC};
use crate::harness::net;

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

fn records(batch: &Batch, from: i64) -> Vec<String> {
    let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or(b"null")).into_owned();
    let all = batch.records().map(|record| record.expect("a whole record"));
    let shown = all.filter(|record| !batch.header.is_control() && record.offset >= from);
    shown.map(|record| format!("{}: {}={}", record.offset, text(record.key), text(record.value))).collect()
}

impl Node {
    /// Sends ListOffsets and returns the offset and timestamp.
    fn list_offset(&mut self, timestamp: i64) -> (i64, i64) {
        let Request::ListOffsets(mut request) = net::list_end_offset(TOPIC) else { unreachable!() };
        request.topics[0].partitions[0].timestamp = timestamp;
        let Response::ListOffsets(response) = self.call(Request::ListOffsets(request)) else {
            unreachable!()
        };
        (response.topics[0].partitions[0].offset, response.topics[0].partitions[0].timestamp)
    }

    /// Returns the log start offset and the log end offset.
    pub fn offsets(&mut self) -> Range<i64> {
        self.list_offset(EARLIEST).0..self.list_offset(LATEST).0
    }

    /// Returns the offset and the timestamp of the first record that is not older than `timestamp`.
    pub fn offset_for_time(&mut self, timestamp: i64) -> Option<(i64, i64)> {
        match self.list_offset(timestamp) {
            (-1, _) => None,
            found => Some(found),
        }
    }

    pub fn cleaner_checkpoint(&self) -> i64 {
        read_offset_checkpoint(CLEANER_OFFSETS, self.cluster.disk(NODE))[&TopicPartition::new(TOPIC, 0)]
    }

    pub fn read_uncommitted(&mut self) -> String {
        self.read(false)
    }

    pub fn read_committed(&mut self) -> String {
        self.read(true)
    }

    /// Returns what a consumer reads from the beginning, as `0: k=A, 2: k=B`. It fetches one batch at a time.
    fn read(&mut self, is_read_committed: bool) -> String {
        let mut next = self.list_offset(EARLIEST).0;
        let mut read = Vec::new();
        loop {
            let Request::Fetch(mut request) = net::fetch(self.topic_id, next) else { unreachable!() };
            request.isolation_level = is_read_committed.into();
            request.max_wait_ms = 0;
            let Response::Fetch(mut response) = self.call(Request::Fetch(request)) else { unreachable!() };
            let data = response.responses.remove(0).partitions.remove(0);
            let Some(Ok(batch)) = batches(data.records.unwrap_or_default()).next() else {
                return read.join(", ");
            };
            let mut aborted = data.aborted_transactions.iter().flatten();
            if !aborted.any(|transaction| {
                transaction.producer_id.0 == batch.header.producer_id
                    && transaction.first_offset <= batch.header.base_offset
            }) {
                read.extend(records(&batch, next));
            }
            next = batch.header.next_offset();
        }
    }

    /// Asserts which batches are on disk. Producers are numbered from 1.
    #[track_caller]
    pub fn assert_batches(&self, expected: &[&str]) {
        let disk = self.cluster.disk(NODE);
        let mut rows = Vec::new();
        for name in disk.list(&format!("{TOPIC}-0")).iter().filter(|name| name.ends_with(".log")) {
            let base: i64 = name.trim_end_matches(".log").parse().expect("Kafka's name of a segment");
            let bytes = disk.read_file(&format!("{TOPIC}-0/{name}")).ok().flatten().expect("it was listed");
            if bytes.is_empty() {
                rows.push(format!("segment={base} empty"));
            }
            rows.extend(
                batches(bytes)
                    .map(|batch| format!("segment={base} {}", self.row(&batch.expect("a whole batch")))),
            );
        }
        assert_eq!(rows, expected);
    }

    fn row(&self, batch: &Batch) -> String {
        let header = batch.header;
        assert_eq!(batch.validate(), Ok(()));
        let offsets = format!("{}-{}", header.base_offset, header.last_offset());
        let mut row =
            format!("offsets={offsets} count={} [{}]", header.record_count, records(batch, 0).join(", "));
        if let Some(index) = self.producers.values().position(|state| state.id == header.producer_id) {
            row += &format!(
                " producer={} epoch={} sequence={}",
                index + 1,
                header.producer_epoch,
                header.base_sequence
            );
        }
        if let Some(marker) = Marker::of(batch) {
            row += if marker.is_commit { " COMMIT" } else { " ABORT" };
        } else if header.is_transactional() {
            row += " transactional";
        }
        if header.delete_horizon().is_some() {
            row += " delete-horizon";
        }
        row
    }
}
