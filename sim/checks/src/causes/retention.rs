//! `retention`: `retention.ms` or `retention.bytes` deleted segments.
//!
//! Retention is evaluated on the sizes and timestamps that the checker saw when the batches were appended, and on the
//! settings of the plan. What a broker reports about its segments is not consulted.

use broker::ids::Offset;
use plan::HostId;
use reports::model::CauseKind;
use state::{LogModel, Model};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{Explains, LOST};
use crate::causes::{Behaviour, CauseRow, Label, Labels, Observed};

/// What a deletion of the oldest records explains. Only those that an application had yet to read are lost.
pub(super) const DELETED_FROM_START: Explains = {
    use AnomalyKind::*;
    &[&[
        (Removed, None),
        (Lost, LOST),
        (LostAfterRead, None),
        (Unread, LOST),
        (Skipped, None),
        (OutputNotProduced, None),
        (OutputNotDelivered, None),
    ]]
};

/// The retention rule that deleted segments.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RetentionRule {
    /// `retention.bytes`.
    Bytes(i64),
    /// `retention.ms`. `is_backdated`: the run is shorter than that, and only the timestamps are old.
    Age { ms: i64, is_backdated: bool },
}

impl Behaviour for RetentionRule {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::Retention,
        recorded_when: "The log start offset advances.",
        source: "`UnifiedLog.deleteOldSegments`",
    }];

    fn explains(&self) -> Explains {
        DELETED_FROM_START
    }

    fn text(&self) -> String {
        match *self {
            RetentionRule::Bytes(bytes) => format!("retention.bytes={bytes}"),
            RetentionRule::Age { ms, is_backdated } => {
                let backdated = if is_backdated {
                    " and record timestamps backdated beyond the retention time"
                } else {
                    ""
                };
                format!("retention.ms={ms}{backdated}")
            }
        }
    }
}

/// Records how much of the deletion of `from..to` retention covers, from offset `next` on.
pub fn record_retention(
    index: usize,
    from: Offset,
    to: Offset,
    mut next: Offset,
    Observed { event, model, .. }: Observed<'_>,
    labels: &mut Labels,
) {
    let (log, Some(host)) = (model.log(index), event.host) else { return };
    for rule in [size_retention_limit, time_retention_limit] {
        let Some((rule, end)) = rule(log, host, next, model) else { continue };
        let description = format!("{} deletes offsets {from}..{to} of {}", model.name(host), log.id);
        let scope = Subject::Log(index).over(next..end.min(to));
        labels.add(Label::at_event(rule, scope, event, description));
        next = next.max(end);
    }
}

/// Returns the smallest value of a retention setting that may be in force; `None` if it is off.
fn retention(
    log: &LogModel,
    host: HostId,
    model: &Model,
    value: fn(&broker::config::TopicConfig) -> i64,
) -> Option<i64> {
    let configs: Vec<_> = model.topic_configs_on(host, &log.id.partition.topic, model.now()).collect();
    let deletes = configs.iter().any(|config| config.cleanup_policy.deletes);
    configs.into_iter().map(value).filter(|value| deletes && *value >= 0).min()
}

/// Returns the offset up to which a replica can be deleted from `from` on and still hold `retention.bytes`.
fn size_retention_limit(
    log: &LogModel,
    host: HostId,
    from: Offset,
    model: &Model,
) -> Option<(RetentionRule, Offset)> {
    let chain = &log.replica(host)?.chain;
    let retention_bytes = retention(log, host, model, |config| config.retention_bytes)?;
    let batches = || log.batches(chain, from..chain.end());
    // Remote segments that overlap all count (`RemoteLogManager.buildRetentionSizeData`).
    let repeated =
        log.uploaded_twice(chain, from).into_iter().flat_map(|offsets| log.batches(chain, offsets));
    let mut left: i64 = batches().chain(repeated).map(|batch| i64::from(batch.bytes)).sum();
    let surplus = batches().take_while(|batch| {
        left -= i64::from(batch.bytes);
        left >= retention_bytes
    });
    Some((RetentionRule::Bytes(retention_bytes), surplus.last()?.end()))
}

/// Returns the offset up to which every batch from `from` on is older than `retention.ms`, or was compacted
/// away.
fn time_retention_limit(
    log: &LogModel,
    host: HostId,
    from: Offset,
    model: &Model,
) -> Option<(RetentionRule, Offset)> {
    let chain = &log.replica(host)?.chain;
    let ms = retention(log, host, model, |config| config.retention_ms)?;
    let now_ms = model.max_wall_clock_ms(host);
    let old = log.batches(chain, from..chain.end()).take_while(|batch| {
        log.max_retained_timestamp(chain, batch).is_none_or(|timestamp| now_ms.saturating_sub(timestamp) > ms)
    });
    let is_backdated = ms as u64 > model.now().as_micros() / 1_000;
    Some((RetentionRule::Age { ms, is_backdated }, old.last()?.end()))
}
