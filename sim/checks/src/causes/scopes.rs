//! Scopes that several detectors use.

use std::ops::Range;
use std::sync::Arc;

use broker::ids::{Offset, TopicPartition};
use plan::history::Value;
use state::{Model, ProducerSpec};

use crate::anomaly::{ReaderClass, Scope, Subject};

/// Returns the offsets of a log that a group does not receive.
pub fn group_reads(group: &Arc<str>, log: usize) -> Subject {
    Subject::Reads(log, ReaderClass::Group(group.clone()))
}

/// Returns the scope of the input from `offset` on that a group has received so far.
pub fn input_from(
    group: &Arc<str>,
    partition: &TopicPartition,
    offset: Offset,
    model: &Model,
) -> Option<Scope> {
    let log = model.log_of(partition)?;
    Some(Subject::Input(log, group.clone()).over(offset..model.highest_read(group, log)))
}

/// Returns the identities of all records of a producer, in every incarnation.
pub fn records_of(producer: &ProducerSpec) -> Range<i64> {
    let first = |load: u32| Value::new(load * Value::INCARNATIONS, 0).0 as i64;
    first(producer.number)..first(producer.number + 1)
}
