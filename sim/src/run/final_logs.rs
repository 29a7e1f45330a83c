//! Reads the logs at the end of a run. They are the final evidence of which records were written, how often
//! and in which order.

use broker::ids::{LogId, Offset};
use broker::io::Disk;
use broker::log::{
    LogError, LogLocation, LogSettings, PartitionLog, Record, RecoveryHints, batches, find_logs,
};
use broker::rpc::Outbox;
use broker::time::Instant;

use crate::checks::{FinalLogs, FinalRecord, StreamContents};
use crate::history::{Value, raw};
use crate::nemesis::ClusterView;
use crate::plan::{HostId, Plan};
use crate::workload::key_number;

/// Reads the committed records of each partition leader's log, as the next boot would recover it. Internal
/// topics are skipped. An unreadable log counts as empty.
pub(super) fn logs(
    plan: &Plan,
    view: &ClusterView,
    disks: Vec<Box<dyn Disk>>,
) -> (FinalLogs, StreamContents) {
    let (mut held, mut contents) = (FinalLogs::new(), StreamContents::new());
    for (host, mut disk) in (0..).map(HostId).zip(disks) {
        for (log, location) in find_logs(&*disk) {
            let partition = log.partition.clone();
            let leader = view.partition(&partition).and_then(|state| state.leader);
            let is_leader = leader.is_some_and(|leader| view.host_of(leader) == Some(host));
            let committed = view.high_watermark(&partition, Some(host)).unwrap_or(0);
            if is_leader && !partition.topic.starts_with("__") {
                let mut whole = plan
                    .is_streamed(&partition.topic)
                    .then(|| contents.entry(partition.clone()).or_default());
                let readable = match plan.is_streamed_uncommitted(&partition.topic) {
                    true => committed,
                    false => view.last_stable_offset(&partition, Some(host)).unwrap_or(0),
                };
                let keep = |one: &Record<'_>| {
                    if let Some(all) = whole.as_mut().filter(|_| one.offset < readable) {
                        all.push((one.offset, Value::of_record(one), raw(one)));
                    }
                };
                let mut records = records(location, log, committed, &mut *disk, keep).unwrap_or_default();
                // The records of external clients do not begin with an id.
                records.retain(|record| plan.external_hosts.is_empty() || is_simulated(plan, record.value));
                held.insert(partition, records);
            }
        }
    }
    (held, contents)
}

/// Returns whether one of the plan's own clients may have written a record with this id.
fn is_simulated(plan: &Plan, value: Value) -> bool {
    plan.producers.iter().any(|one| one.number == value.load())
        || plan.members.iter().any(|one| one.number() == Some(value.load()))
}

fn records(
    location: LogLocation,
    id: LogId,
    committed: Offset,
    disk: &mut dyn Disk,
    mut keep: impl FnMut(&Record<'_>),
) -> Result<Vec<FinalRecord>, LogError> {
    let (hints, out) = (RecoveryHints::default(), &mut Outbox::default());
    let log = PartitionLog::open_at(location, id, LogSettings::default(), hints, Instant::ZERO, disk, out)?;
    let (mut held, mut next) = (Vec::new(), log.log_start_offset());
    // Reading one batch at a time avoids a copy.
    while let Some(Ok(batch)) = batches(log.read(next, committed, 1, true, disk)?).next() {
        next = batch.header.next_offset();
        if batch.header.is_control() {
            continue;
        }
        let known = batch.records().map_while(Result::ok).inspect(&mut keep).filter_map(|record| {
            let (offset, key) = (record.offset, record.key.and_then(key_number));
            Some(FinalRecord { offset, value: Value::of_record(&record)?, key })
        });
        held.extend(known);
    }
    Ok(held)
}
