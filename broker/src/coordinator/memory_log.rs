//! An in-memory log of an internal topic, for the tests of all coordinators.

use std::collections::VecDeque;

use bytes::Bytes;

use crate::collections::VecMap;
use crate::coordinator::CoordinatorLog;
use crate::ids::Offset;
use crate::log::{BatchHeader, stamp};
use crate::rpc::Outbox;
use crate::wire::ErrorCode;

/// The partitions of an internal topic as lists of batches. The test decides when they are committed.
#[derive(Default)]
pub struct MemoryLog {
    partitions: VecMap<i32, Vec<Bytes>>,
    /// The errors with which the next appends fail.
    pub append_errors: VecDeque<ErrorCode>,
}

impl MemoryLog {
    /// Returns the batches of a partition.
    pub fn batches(&self, partition: i32) -> &[Bytes] {
        self.partitions.get(&partition).map_or(&[], Vec::as_slice)
    }

    /// Truncates a partition to its first `count` batches.
    pub fn truncate(&mut self, partition: i32, count: usize) {
        self.partitions.entry(partition).or_default().truncate(count);
    }

    fn end(&self, partition: i32) -> Offset {
        self.batches(partition).last().map_or(0, |batch| header(batch).next_offset())
    }
}

impl CoordinatorLog for MemoryLog {
    fn append(&mut self, partition: i32, batch: Bytes, _: &mut Outbox) -> Result<Offset, ErrorCode> {
        if let Some(error) = self.append_errors.pop_front() {
            return Err(error);
        }
        let placed = stamp(batch, self.end(partition), 0);
        self.partitions.entry(partition).or_default().push(placed);
        Ok(self.end(partition))
    }

    fn read(&self, partition: i32, from: Offset) -> Result<Bytes, ErrorCode> {
        let batches = self.batches(partition);
        let next = batches.partition_point(|batch| header(batch).base_offset < from);
        Ok(batches.get(next).cloned().unwrap_or_default())
    }
}

fn header(batch: &Bytes) -> BatchHeader {
    BatchHeader::parse(batch).expect("coordinators write whole batches")
}
