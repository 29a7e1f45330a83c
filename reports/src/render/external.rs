//! Describes what external clients have written, read and processed.

use super::style::counted;
use super::style::list;
use crate::model::{ExternalClient, ExternalClients, TransactionTotals};

/// The most clients that get a line of their own.
const MAX_LINES: usize = 8;

/// Returns a sentence for each `transactional.id`, for each client and for each group that reports its processing.
pub(super) fn lines(external: &ExternalClients) -> Vec<String> {
    let mut lines: Vec<String> =
        external.clients.iter().take(MAX_LINES).map(|(id, totals)| client(id, totals)).collect();
    let mut omitted = external.clients.len() - lines.len();
    // What did not commit is more important than the totals of clients.
    let mut ids: Vec<_> = external.transactions.iter().collect();
    ids.sort_by_key(|(_, totals)| std::cmp::Reverse(totals.aborted + totals.fenced));
    omitted += ids.len().saturating_sub(MAX_LINES);
    lines.splice(0..0, ids.into_iter().take(MAX_LINES).map(|(id, totals)| transactions(id, totals)));
    if omitted > 0 {
        lines.push(format!("{} in report.json", counted(omitted as u64, "more client")));
    }
    lines.extend(external.groups.iter().map(|(id, group)| {
        let processed = format!("group {id} processed {}", counted(group.processed, "record"));
        match group.processed_again {
            0 => processed,
            again => format!("{processed}, and {again} again"),
        }
    }));
    lines.extend(missing_reports(external).into_iter().map(|(_, sentence)| sentence));
    lines
}

/// Returns each report that applications have not made, as its path and a sentence on what is unknown without it.
pub(super) fn missing_reports(external: &ExternalClients) -> Vec<(&'static str, String)> {
    let reports = [
        ("/sent", &external.unreported_sends, "sends that fail, or are lost or reordered in the client"),
        (
            "/processed",
            &external.unreported_processing,
            "records that the application skips, or gets although aborted",
        ),
    ];
    let mut missing = Vec::new();
    for (path, topics, unknown) in reports {
        if !topics.is_empty() {
            let topics = list(&topics.iter().map(String::as_str).collect::<Vec<_>>());
            missing.push((path, format!("not seen without POST {path}: {unknown} ({topics})")));
        }
    }
    missing
}

fn transactions(id: &str, totals: &TransactionTotals) -> String {
    let TransactionTotals { committed, aborted, timed_out, fenced, aborted_records } = *totals;
    let mut text = format!("transactions of {id}: {committed} committed, {aborted} aborted");
    if aborted > 0 {
        text += &format!(" ({timed_out} timed out) with {}", counted(aborted_records, "record"));
    }
    if fenced > 0 {
        text += &format!("; {} fenced", counted(fenced, "request"));
    }
    text
}

fn client(id: &str, totals: &ExternalClient) -> String {
    let retries = if totals.retries > 0 { format!(", {} sent again", totals.retries) } else { String::new() };
    let sent = format!("sent {} ({} acknowledged{retries})", counted(totals.sent, "record"), totals.acked);
    let fetched = format!("fetched {}", counted(totals.fetched, "record"));
    let what = match (totals.sent, totals.fetched) {
        (0, _) => fetched,
        (_, 0) => sent,
        _ => format!("{sent} and {fetched}"),
    };
    format!("client {} {what}", if id.is_empty() { "without client.id" } else { id })
}
