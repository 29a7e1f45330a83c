//! The lines of a summary that describe tiered topics.

use super::style::counted;
use crate::model::{RemoteReadStall, Report, TieredTopic};
use crate::time::seconds;

/// Returns one line for each tiered topic, and one for its consumer with the longest stall.
pub(super) fn lines(report: &Report) -> impl Iterator<Item = String> {
    let all = report.cluster.tiered_topics.iter();
    all.flat_map(|(name, measured)| {
        [topic(name, measured)].into_iter().chain(stall(&measured.stalled_consumers))
    })
}

/// Formats a number of bytes with a decimal unit.
pub fn size(bytes: u64) -> String {
    let units = [(1_000_000_000, "GB"), (1_000_000, "MB"), (1_000, "kB")];
    match units.into_iter().find(|(unit, _)| bytes >= *unit) {
        Some((unit, name)) => format!("{}.{} {name}", bytes / unit, bytes % unit * 10 / unit),
        None => counted(bytes, "byte"),
    }
}

fn topic(name: &str, topic: &TieredTopic) -> String {
    let mut text = format!(
        "tiered topic {name}: {} uploaded; a broker needed up to {} of local disk, {} beyond local retention; up to \
         {} waited for upload, and an upload with its retries took up to {}",
        counted(topic.uploaded_segments, "segment"),
        size(topic.peak_local_bytes),
        size(topic.peak_excess_bytes),
        size(topic.peak_upload_lag_bytes),
        seconds(topic.longest_upload_lag_us),
    );
    if topic.failed_calls > 0 {
        text += &format!("; {} to the object store failed", counted(topic.failed_calls, "call"));
    }
    if topic.unreferenced_segments > 0 {
        let segments = counted(topic.unreferenced_segments, "unreferenced segment");
        text += &format!("; {segments} ({}) left in the store", size(topic.unreferenced_bytes));
    }
    text
}

fn stall(all: &[RemoteReadStall]) -> Option<String> {
    let (RemoteReadStall { client_id, partition, duration_us, timeouts, errors }, others) =
        all.split_first()?;
    let reason = if timeouts >= errors {
        format!("{} exceeded remote.fetch.max.wait.ms", counted(*timeouts, "remote read"))
    } else {
        format!("{} failed with UNKNOWN_SERVER_ERROR", counted(*errors, "remote read"))
    };
    let more = if !others.is_empty() {
        Some(format!("; {} stalled too", counted(others.len() as u64, "other consumer")))
    } else {
        None
    };
    Some(format!(
        "consumer {client_id} made no progress in {partition} for {}, without an exception: {reason}{}",
        seconds(*duration_us),
        more.unwrap_or_default()
    ))
}
