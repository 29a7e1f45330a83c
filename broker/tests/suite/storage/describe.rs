//! Describes a test case's log in the format of its file.

use kafkasim_broker::ids::TopicPartition;
use kafkasim_broker::log::{Batch, CLEANER_OFFSETS, Marker, batches, read_offset_checkpoint};
use kafkasim_broker::wire::{Request, Response};

use super::execute::{NODE, Node, TOPIC};
use crate::harness::net;

fn records(batch: &Batch, from: i64) -> Vec<String> {
    let text = |bytes: Option<&[u8]>| String::from_utf8_lossy(bytes.unwrap_or(b"null")).into_owned();
    let all = batch.records().map(|record| record.expect("a whole record"));
    let shown = all.filter(|record| !batch.header.is_control() && record.offset >= from);
    shown.map(|record| format!("{}: {}={}", record.offset, text(record.key), text(record.value))).collect()
}

fn list(items: &[String], none: &str) -> String {
    if items.is_empty() { none.to_owned() } else { items.join(", ") }
}

impl Node {
    /// Sends ListOffsets and returns the offset and timestamp.
    pub fn offset(&mut self, timestamp: i64) -> (i64, i64) {
        let Request::ListOffsets(mut request) = net::list_end_offset(TOPIC) else { unreachable!() };
        request.topics[0].partitions[0].timestamp = timestamp;
        let Response::ListOffsets(response) = self.call(Request::ListOffsets(request)) else {
            unreachable!()
        };
        (response.topics[0].partitions[0].offset, response.topics[0].partitions[0].timestamp)
    }

    pub fn checkpoint(&self) -> i64 {
        read_offset_checkpoint(CLEANER_OFFSETS, self.cluster.disk(NODE))[&TopicPartition::new(TOPIC, 0)]
    }

    /// Returns what a consumer reads from the beginning, fetching one batch at a time.
    pub fn read(&mut self, is_read_committed: bool) -> String {
        let mut next = self.offset(-2).0;
        let mut read = Vec::new();
        loop {
            let Request::Fetch(mut request) = net::fetch(self.topic_id, next) else { unreachable!() };
            request.isolation_level = is_read_committed.into();
            request.max_wait_ms = 0;
            let Response::Fetch(mut response) = self.call(Request::Fetch(request)) else { unreachable!() };
            let data = response.responses.remove(0).partitions.remove(0);
            let Some(Ok(batch)) = batches(data.records.unwrap_or_default()).next() else {
                return list(&read, "nothing");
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

    /// Returns a table row for each batch on disk.
    pub fn batches(&self) -> Vec<String> {
        let disk = self.cluster.disk(NODE);
        let mut rows = Vec::new();
        for name in disk.list(&format!("{TOPIC}-0")).iter().filter(|name| name.ends_with(".log")) {
            let base: i64 = name.trim_end_matches(".log").parse().expect("Kafka's name of a segment");
            let bytes = disk.read_file(&format!("{TOPIC}-0/{name}")).ok().flatten().expect("it was listed");
            if bytes.is_empty() {
                rows.push(format!("| {base} | (empty file) | | | | | | |"));
            }
            rows.extend(
                batches(bytes)
                    .map(|batch| format!("| {base} | {} |", self.row(&batch.expect("a whole batch")))),
            );
        }
        rows
    }

    fn row(&self, batch: &Batch) -> String {
        let header = batch.header;
        assert_eq!(batch.validate(), Ok(()));
        let producer = match self.producers.values().position(|(id, ..)| *id == header.producer_id) {
            Some(place) => format!("P{} | {} | {}", place + 1, header.producer_epoch, header.base_sequence),
            None => "- | - | -".to_owned(),
        };
        let marker =
            Marker::of(batch).map(|marker| if marker.is_commit { "marker COMMIT" } else { "marker ABORT" });
        let notes = [
            marker.or(header.is_transactional().then_some("transactional")),
            header.delete_horizon().map(|_| "delete horizon set"),
        ];
        let records = list(&records(batch, 0), "-");
        let notes = notes.into_iter().flatten().collect::<Vec<_>>().join(" ");
        format!(
            "{}-{} | {records} | {} | {producer} | {notes}",
            header.base_offset,
            header.last_offset(),
            header.record_count
        )
    }
}
