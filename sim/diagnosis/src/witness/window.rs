//! Finds where an explanation starts, and its key events.

use broker::collections::{VecSet, sort};
use broker::ids::{Offset, TopicPartition};
use broker::trace::{AppendRole, Observation};
use broker::zookeeper_client::ZooKeeperEvent;
use checks::EvidenceKind;
use plan::HostId;
use plan::history::{ExternalEvent, HistoryEvent};
use plan::trace::{EventData, TraceEvent};

use super::cluster_state::PartitionState;
use super::query::ExplainQuery;

/// The trace indexes of an explanation's start and key events.
#[derive(Debug, Clone, Default)]
pub(super) struct Window {
    /// The first trace index in the explanation, apart from faults already in effect.
    pub start: usize,
    /// The index of the record's append.
    pub append: Option<usize>,
    /// The index of the record's acknowledgement.
    pub ack: Option<usize>,
    /// The index at which the high watermark passed the record.
    pub commit: Option<usize>,
    /// The index at which a leader of a later epoch appended a different record at the offset.
    pub overwrite: Option<usize>,
    /// The indexes of the last few deliveries, position changes or quorum events.
    pub others: Vec<usize>,
}

/// Maximum number of quorum events in an explanation.
const QUORUM_EVENTS: usize = 8;
/// Maximum number of consumer events in an explanation.
const READS: usize = 3;

/// Finds the start and key events of a finding's explanation.
pub(super) fn find(
    query: &ExplainQuery<'_>,
    evidence_kinds: &[EvidenceKind],
    trace: &[TraceEvent],
) -> Window {
    let mut window = Window::default();
    let Some(partition) = query.partition.as_ref() else {
        if evidence_kinds.contains(&EvidenceKind::Quorum) {
            window.others = last(trace, QUORUM_EVENTS, is_quorum);
            window.start = window.others.first().copied().unwrap_or(trace.len());
        }
        return window;
    };
    if let Some((first, _)) = query.offsets {
        find_record_events(&mut window, partition, first, evidence_kinds, trace);
    }
    if evidence_kinds.contains(&EvidenceKind::Read) {
        window.others =
            external_reads(query, partition, trace).unwrap_or_else(|| reads(query, partition, trace));
    }
    if evidence_kinds.contains(&EvidenceKind::Quorum) {
        window.others = last(trace, QUORUM_EVENTS, is_quorum);
    }
    let begins = [window.append, window.ack, window.others.first().copied()];
    let begin = begins.into_iter().flatten().min();
    window.start = under_replicated_since(begin, partition, trace);
    window
}

/// Finds the append, acknowledgement, commit and overwrite of the record at `offset`.
fn find_record_events(
    window: &mut Window,
    partition: &TopicPartition,
    offset: Offset,
    evidence_kinds: &[EvidenceKind],
    trace: &[TraceEvent],
) {
    if evidence_kinds.contains(&EvidenceKind::Ack) {
        window.ack = trace.iter().position(|event| acks(event, partition, offset));
    }
    if evidence_kinds.contains(&EvidenceKind::Commit) {
        window.commit = trace.iter().position(|event| commits(event, partition, offset));
    }
    let confirmed_at = window.ack.or(window.commit).unwrap_or(trace.len());
    let is_append = |event: &TraceEvent| appends(event, partition, offset).is_some();
    window.append = trace[..confirmed_at].iter().rposition(is_append);
    let Some(append) = window.append else { return };
    if !evidence_kinds.contains(&EvidenceKind::Overwrite) {
        return;
    }
    let epoch = appends(&trace[append], partition, offset);
    let is_other = |event: &TraceEvent| {
        appends(event, partition, offset).is_some_and(|appended_epoch| Some(appended_epoch) != epoch)
    };
    window.overwrite = trace[append..].iter().position(is_other).map(|at| append + at);
}

/// Returns the leader epoch if the event is a leader's append of the record at `offset`.
fn appends(event: &TraceEvent, partition: &TopicPartition, offset: Offset) -> Option<i32> {
    match &event.data {
        EventData::Node(Observation::Appended { log, role: AppendRole::Leader(epoch), batch })
            if log.partition == *partition && (batch.base_offset..=batch.last_offset).contains(&offset) =>
        {
            Some(*epoch)
        }
        _ => None,
    }
}

/// Returns whether the event acknowledges the record at `offset`.
fn acks(event: &TraceEvent, partition: &TopicPartition, offset: Offset) -> bool {
    match &event.data {
        EventData::Client(HistoryEvent::Acked { partition: of, base_offset: Some(base), values, .. }) => {
            of == partition && (*base..base + values.len() as Offset).contains(&offset)
        }
        _ => false,
    }
}

/// Returns whether the event advances a leader's high watermark past the record at `offset`.
fn commits(event: &TraceEvent, partition: &TopicPartition, offset: Offset) -> bool {
    match &event.data {
        EventData::Node(Observation::HighWatermark { log, from, to, leader: Some(_), .. }) => {
            log.partition == *partition && (*from..*to).contains(&offset)
        }
        _ => false,
    }
}

fn is_quorum(event: &TraceEvent) -> bool {
    use broker::trace::QuorumRole::{Candidate, Leader, Resigned};
    match &event.data {
        EventData::Node(Observation::QuorumRoleChanged { role, .. }) => {
            matches!(role, Leader | Candidate | Resigned)
        }
        EventData::Node(
            Observation::VoteGranted { .. } | Observation::ZooKeeper(ZooKeeperEvent::RoleChanged { .. }),
        ) => true,
        _ => false,
    }
}

/// Returns the consumer's last reads and position changes for `reads-monotonic`, and otherwise the last
/// deliveries of the affected offsets.
fn reads(query: &ExplainQuery<'_>, partition: &TopicPartition, trace: &[TraceEvent]) -> Vec<usize> {
    let host: Option<HostId> = if query.check == "reads-monotonic" { query.host } else { None };
    let (low, high) = query.offsets.unwrap_or((Offset::MIN, Offset::MAX));
    last(trace, READS, |event| match &event.data {
        EventData::Client(HistoryEvent::Polled { partition: of, records, .. }) if of == partition => {
            match host {
                Some(host) => event.host == Some(host),
                None => records.iter().any(|(offset, _)| (low..=high).contains(offset)),
            }
        }
        EventData::Client(HistoryEvent::Positioned { partition: of, .. }) => {
            of == partition && host.is_some() && event.host == host
        }
        _ => false,
    })
}

/// Returns how an external group has passed the first affected offset: the first commit beyond it, the last
/// Fetch response before that commit which contains it, and the first position of a member beyond it. Returns
/// `None` if the finding is not about such a group.
fn external_reads(
    query: &ExplainQuery<'_>,
    partition: &TopicPartition,
    trace: &[TraceEvent],
) -> Option<Vec<usize>> {
    let (group, (first, _)) = query.group.zip(query.offsets)?;
    let events = || {
        trace.iter().enumerate().filter_map(|(at, event)| match &event.data {
            EventData::Client(HistoryEvent::External(data)) => Some((at, data)),
            _ => None,
        })
    };
    let (commit, reader) = events().find_map(|(at, data)| match data {
        ExternalEvent::Committed { client, group: of, offsets, .. } if **of == *group => {
            if offsets.iter().any(|(of, offset)| of == partition && *offset > first) {
                Some((at, client))
            } else {
                None
            }
        }
        _ => None,
    })?;
    let fetch = events().rfind(|(at, data)| {
        matches!(data, ExternalEvent::Fetched { client, fetched } if *at < commit && client == reader
            && fetched.partition == *partition && fetched.offsets.contains(&first))
    });
    let members: VecSet<_> = events()
        .filter_map(|(_, data)| match data {
            ExternalEvent::OffsetsFetched { client, group: of, .. } if **of == *group => Some(client),
            _ => None,
        })
        .collect();
    let skip = events().find(|(_, data)| {
        matches!(data, ExternalEvent::Positioned { client, partition: of, offset }
            if members.contains(&client) && of == partition && *offset > first)
    });
    let mut indexes: Vec<_> = [fetch, skip].into_iter().flatten().map(|(at, _)| at).chain([commit]).collect();
    sort(&mut indexes);
    Some(indexes)
}

fn last(trace: &[TraceEvent], count: usize, predicate: impl Fn(&TraceEvent) -> bool) -> Vec<usize> {
    let all = trace.iter().enumerate().rev().filter(|(_, event)| predicate(event));
    let mut indexes: Vec<usize> = all.map(|(at, _)| at).take(count).collect();
    indexes.reverse();
    indexes
}

/// Returns the trace index since which the partition has been under-replicated at `begin`, or `begin` if its
/// ISR was full then. Without `begin`, falls back to the partition's second-to-last change.
fn under_replicated_since(begin: Option<usize>, partition: &TopicPartition, trace: &[TraceEvent]) -> usize {
    let mut state = PartitionState::default();
    let mut changes = Vec::new();
    let mut since = None;
    for (at, event) in trace.iter().enumerate() {
        if begin.is_some_and(|begin| at >= begin) {
            break;
        }
        if state.observe(partition, event) {
            changes.push(at);
            let is_full =
                state.registration.as_ref().is_some_and(|state| state.isr.len() == state.replicas.len());
            since = if is_full { None } else { since.or(Some(at)) };
        }
    }
    let fallback = || changes.len().checked_sub(2).and_then(|at| changes.get(at)).copied().unwrap_or(0);
    since.or(begin).unwrap_or_else(fallback)
}
