//! The causes of tiered storage: turning it off, the three defects of Kafka 4.4.0, and a store that is too slow.
//!
//! A defect that the scenario corrects explains nothing.

use std::ops::Range;

use broker::collections::{VecMap, VecSet};
use broker::defects::TieringDefect;
use broker::ids::{Offset, TopicPartition};
use broker::tiered::{REMOTE_METADATA_TOPIC, RemoteSegment, TieredChange, metadata_partition};
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::history::{HistoryEvent, PositionReason};
use plan::trace::EventData;
use plan::{Fix, HostId, Misconfiguration};
use reports::model::CauseKind;
use scenarios::model::Correction;
use state::{ContributingEvent, Model, agreeing};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{ABORTED, Explains, LOST, NO_PROGRESS, UNREAD, WRONG_RESULTS};
use crate::causes::blocked::BlockReason;
use crate::causes::blocked::unreadable::{block_readers_below, has_follower_below};
use crate::causes::deleted_by_request::DeletionTarget;
use crate::causes::taint::TaintId;
use crate::causes::{Behaviour, Blocking, Cause, CauseRow, Context, Detector, Observed, Taint, Taints};

/// How long after a timeout a reader still counts as blocked.
const RECENT: Duration = Duration::from_secs(5);
/// After this many resets to one offset, consumers count as caught between it and a gap. Source: ours.
const ENDLESS_RESETS: u32 = 100;
const TURNED_OFF: Cause = Cause::DeletedByRequest(DeletionTarget::RemoteSegments);

#[derive(Debug, Default)]
struct TieredLog {
    /// The end of the highest upload that has begun.
    upload_end: Offset,
    /// `upload_end` when tiered storage was last turned off, and that event.
    turned_off: Option<(Offset, ContributingEvent)>,
    /// The replicas that have not applied that change yet.
    unaware: VecSet<HostId>,
    /// The highest uploaded offset of each running replica.
    highest: VecMap<HostId, Offset>,
    /// The offsets that running replicas have truncated and still count as uploaded.
    stale: Vec<(HostId, Range<Offset>, ContributingEvent)>,
    /// The last remote read that has timed out, and its `remote.fetch.max.wait.ms`.
    timed_out: Option<(Instant, Duration)>,
    /// By first offset of a remote segment, the end of the metadata partition when a broker last read of it.
    recorded: VecMap<Offset, Offset>,
    /// The offset to which a consumer was last reset, and how many resets in a row have led there.
    resets: (Offset, u32),
}

/// The state of the detectors, by log.
#[derive(Debug, Default)]
pub struct Tiered(VecMap<usize, TieredLog>);

fn is_simulated(defect: Correction, model: &Model) -> bool {
    model.config().tiered_storage.as_ref().is_some_and(|own| !own.corrected.contains(&defect))
}

/// Returns the partition of `__remote_log_metadata` that describes a log.
fn metadata_log(index: usize, model: &Model) -> Option<usize> {
    let id = &model.log(index).id;
    let count = model.logs_of(REMOTE_METADATA_TOPIC).count();
    let number = metadata_partition((id.topic_id, id.partition.partition), count);
    model.log_of(&TopicPartition::new(REMOTE_METADATA_TOPIC, number))
}

/// Records why these offsets are in no tier.
fn add_loss(
    cause: Cause,
    log: usize,
    offsets: Range<Offset>,
    since: &ContributingEvent,
    taints: &mut Taints,
) {
    for subject in [Subject::Remote(log), Subject::Log(log)] {
        taints.add(Taint::caused_by(cause.clone(), subject.over(offsets.clone()), since.clone()));
    }
}

impl Detector for Tiered {
    fn observe(&mut self, observed: Observed<'_>, context: &Context, taints: &mut Taints) {
        if let Some(branch) = context.branch {
            self.on_fork(branch, observed, taints);
        }
        let Observed { event, step, model } = observed;
        if let EventData::Client(HistoryEvent::Positioned {
            partition,
            offset,
            reason: PositionReason::Reset,
        }) = &event.data
            && let Some(state) = model.log_of(partition).and_then(|log| self.0.get_mut(&log))
        {
            state.resets = (*offset, if state.resets.0 == *offset { state.resets.1 + 1 } else { 1 });
        }
        let Some((data, index, host)) = step.replica_event(event) else { return };
        if let Observation::Tiered(tiered) = data {
            return self.0.entry(index).or_default().on_change(
                (index, host),
                &tiered.change,
                observed,
                taints,
            );
        }
        let Some(state) = self.0.get_mut(&index) else { return };
        match data {
            Observation::LogOpened { .. } | Observation::LogCreated { .. } => {
                state.highest.remove(&host);
                state.unaware.remove(&host);
                state.stale.retain(|(own, ..)| *own != host);
            }
            Observation::Truncated { log, to, .. } if is_simulated(Correction::StaleUploadOffset, model) => {
                let Some(highest) = state.highest.get(&host).filter(|highest| *highest >= to) else { return };
                let text = format!(
                    "{} truncates {log} to offset {to}, and still counts it as uploaded up to {highest}",
                    model.name(host)
                );
                state.stale.push((host, *to..highest + 1, ContributingEvent::event(event, text)));
            }
            _ => {}
        }
    }

    fn blocks(&self, taints: &Taints, model: &Model) -> Vec<Blocking> {
        let mut all = Vec::new();
        for (&index, state) in &self.0 {
            let log = model.log(index);
            if let Some(block) = state.slow_reads(index, model) {
                let remote_end = log.replicas.values().map(|replica| replica.local_start).max().unwrap_or(0);
                all.extend(block_readers_below(&block, index, remote_end, model));
            }
            let leader = model.leader_of(log).and_then(|host| log.replica(host));
            for gap in model.offsets_in_no_tier(log) {
                let is_cause = |taint: &&Taint| {
                    matches!(taint.cause, Cause::Tiering(_)) && taint.scope.range.contains(&(gap.end - 1))
                };
                let Some(taint) = taints.of(&Subject::Log(index)).find(is_cause) else { continue };
                let block = Blocking::permanent(taint.clone());
                if leader.is_some_and(|leader| leader.local_start == gap.end)
                    && has_follower_below(log, gap.end, model)
                {
                    all.extend(
                        [Subject::Isr(index), Subject::Remote(index)]
                            .map(|subject| block.derive(subject.whole())),
                    );
                }
                all.extend(block_readers_below(&block, index, gap.end, model));
            }
            let is_forgotten = |taint: &&Taint| {
                taint.cause == Cause::SegmentsForgotten(ForgottenSegments)
                    && taint.scope.range.end > log.start
            };
            for block in
                taints.of(&Subject::Log(index)).filter(is_forgotten).cloned().map(Blocking::temporary)
            {
                all.extend(
                    [Subject::Isr(index), Subject::Remote(index)]
                        .map(|subject| block.derive(subject.whole())),
                );
                let is_permanent = state.resets.0 >= log.start && state.resets.1 >= ENDLESS_RESETS;
                let end = block.taint.scope.range.end;
                all.extend(block_readers_below(&Blocking { is_permanent, ..block }, index, end, model));
            }
        }
        all
    }
}

impl Tiered {
    /// Records the offsets whose remote segments a discarded branch of `__remote_log_metadata` may describe.
    pub fn on_fork(
        &self,
        branch: TaintId,
        Observed { event, step, model }: Observed<'_>,
        taints: &mut Taints,
    ) {
        let Some(fork) = &step.fork else { return };
        for (&index, state) in self.0.iter().filter(|(index, _)| metadata_log(**index, model) == step.log) {
            if let Some((first, _)) = state.recorded.iter().find(|(_, end)| **end > fork.offsets.start) {
                for subject in [Subject::Remote(index), Subject::Log(index)] {
                    let scope = subject.over(*first..state.upload_end);
                    let loss = taints.get(branch).responsible.clone();
                    taints.add(Taint::new(ForgottenSegments, scope, event.event).with_responsible(loss));
                }
            }
        }
    }
}

impl TieredLog {
    fn on_change(
        &mut self,
        (index, host): (usize, HostId),
        change: &TieredChange,
        observed: Observed<'_>,
        taints: &mut Taints,
    ) {
        match change {
            TieredChange::UploadBegan(segment) => self.upload_end = self.upload_end.max(segment.offsets.end),
            TieredChange::HighestUploaded { offset } => {
                _ = self.highest.insert(host, (self.upload_end - 1).min(*offset))
            }
            TieredChange::ReadFailed { timeout: Some(wait), .. } => {
                self.timed_out = Some((observed.event.at, *wait))
            }
            TieredChange::Disabled => self.on_disabled((index, host), observed, taints),
            TieredChange::Recorded(segment, _) => {
                if let Some(metadata) = metadata_log(index, observed.model) {
                    self.recorded.insert(segment.offsets.start, observed.model.log(metadata).committed.end());
                }
                if observed.step.is_remote_deletion {
                    self.on_remote_deletion(index, segment, observed, taints);
                }
            }
            TieredChange::LocalDeleted { offsets } => {
                self.on_local_deletion((index, host), offsets, observed.model, taints)
            }
            TieredChange::Read { segment, offsets } => {
                on_read((index, host), segment, offsets, observed, taints)
            }
            _ => {}
        }
    }

    fn on_disabled(
        &mut self,
        (index, host): (usize, HostId),
        Observed { event, model, .. }: Observed<'_>,
        taints: &mut Taints,
    ) {
        let log = model.log(index);
        let topic = &log.id.partition.topic;
        let is_requested = model.topic_configs(topic).iter().any(|config| !config.is_tiered)
            && model.past_topic_configs(topic).iter().any(|config| config.deletes_on_disable);
        if !model.config().has_external_clients && !is_requested {
            return;
        }
        if !self.unaware.remove(&host) {
            self.unaware = log.replicas.keys().copied().filter(|other| *other != host).collect();
        }
        let since = ContributingEvent::event(event, format!("tiered storage is turned off for {}", log.id));
        let remote_end = log.replicas.values().map(|replica| replica.local_start).max().unwrap_or(0);
        add_loss(TURNED_OFF, index, log.start..remote_end, &since, taints);
        self.turned_off = Some((self.upload_end, since));
    }

    fn on_remote_deletion(
        &mut self,
        index: usize,
        segment: &RemoteSegment,
        Observed { event, model, .. }: Observed<'_>,
        taints: &mut Taints,
    ) {
        let log = model.log(index);
        let began = log.remote.segments.get(&segment.id).and_then(|known| known.began);
        if began.is_none() && segment.offsets.end > log.start {
            // An earlier run of a served cluster may have turned tiered storage off.
            let since = ContributingEvent::event(event, format!("remote segments of {} are deleted", log.id));
            self.upload_end = self.upload_end.max(segment.offsets.end);
            self.turned_off = Some((self.upload_end, since));
        }
        if let Some((_, since)) = self.turned_off.as_ref().filter(|(_, since)| began < Some(since.event)) {
            let scope = Subject::Remote(index).over(segment.offsets.clone());
            taints.add_for_current_event(Taint::caused_by(TURNED_OFF, scope, since.clone()));
        }
    }

    fn on_local_deletion(
        &self,
        (index, host): (usize, HostId),
        offsets: &Range<Offset>,
        model: &Model,
        taints: &mut Taints,
    ) {
        let log = model.log(index);
        let Some(replica) = log.replica(host) else { return };
        match &self.turned_off {
            Some((end, since)) if self.unaware.contains(&host) => {
                add_loss(TURNED_OFF, index, offsets.start..offsets.end.min(*end), since, taints)
            }
            Some((end, since)) if is_simulated(Correction::TieringReenabled, model) => add_loss(
                Cause::Tiering(TieringDefect::Reenabled),
                index,
                offsets.start..offsets.end.min(*end),
                since,
                taints,
            ),
            _ => {}
        }
        for (_, stale, since) in self.stale.iter().filter(|(own, ..)| *own == host) {
            for gap in
                log.not_uploaded(&replica.chain, offsets.start.max(stale.start)..offsets.end.min(stale.end))
            {
                add_loss(Cause::Tiering(TieringDefect::StaleUploadOffset), index, gap, since, taints);
            }
        }
    }

    /// Returns the block of readers whose remote reads time out even without a fault.
    fn slow_reads(&self, index: usize, model: &Model) -> Option<Blocking> {
        let latency = Duration::from_micros(model.config().tiered_storage.as_ref()?.typical_latency().0);
        let (_, wait) =
            self.timed_out.filter(|(at, wait)| model.now() - *at < RECENT + *wait && latency >= *wait)?;
        let mut brokers =
            model.cluster().nodes().flat_map(|(_, host)| model.broker_configs_on(host, Instant::ZERO));
        if brokers.all(|broker| broker.remote_fetch_max_wait != wait) {
            return None;
        }
        let setting = Misconfiguration {
            reason: format!("remote reads take longer than remote.fetch.max.wait.ms={}", wait.as_millis()),
            fix: Fix::Broker("remote.fetch.max.wait.ms", (3 * latency.as_millis()).to_string()),
        };
        Some(Blocking::temporary(Taint::new(
            BlockReason::Setting(setting),
            Subject::Remote(index).whole(),
            0,
        )))
    }
}

/// Records a read that begins in the broker's history and continues into a discarded branch.
fn on_read(
    (index, host): (usize, HostId),
    segment: &RemoteSegment,
    offsets: &Range<Offset>,
    Observed { event, model, .. }: Observed<'_>,
    taints: &mut Taints,
) {
    let log = model.log(index);
    let Some(end) = log.replica(host).map(|replica| agreeing(segment, &replica.chain).end) else { return };
    if offsets.start < end && log.is_forked_at(end) && is_simulated(Correction::DivergentRemoteRead, model) {
        let election =
            taints.at(&Subject::Branch(index), end).map(|fork| fork.responsible.clone()).unwrap_or_default();
        for subject in [Subject::Remote(index), Subject::Branch(index)] {
            let taint = Taint::new(TieringDefect::DivergentRead, subject.over(end..offsets.end), event.event);
            taints.add(taint.with_responsible(election.clone()));
        }
    }
}

impl Behaviour for TieringDefect {
    const SITUATIONS: &[CauseRow] = &[
        CauseRow {
            kind: CauseKind::TieringReenabled,
            recorded_when: "Tiered storage was turned off and on, and a replica deletes local records that are not in the store.",
            scope: "Those of them whose upload had begun before it was turned off. While the leader lacks them: the readers \
                    that have not passed them, and followers that need them to start.",
            closes: "Never.",
            explains: "Lost records, offset resets, consumers and followers that stall",
            source: "recipe P43",
        },
        CauseRow {
            kind: CauseKind::DivergentRemoteRead,
            recorded_when: "A remote read begins in the leader's history and continues into a discarded branch.",
            scope: "The offsets of that read on the discarded branch.",
            closes: "Never.",
            explains: "Unread records, two records at one offset, aborted reads",
            source: "recipe P44",
        },
        CauseRow {
            kind: CauseKind::StaleUploadOffset,
            recorded_when: "A replica truncates below its highest uploaded offset and, without a restart, deletes local \
                            records that are not in the store.",
            scope: "Those of them between the two offsets. While the leader lacks them: as for `tiering-reenabled`.",
            closes: "Never.",
            explains: "Lost records, offset resets, consumers and followers that stall",
            source: "recipe P45",
        },
    ];

    fn kind(&self) -> CauseKind {
        match self {
            TieringDefect::Reenabled => CauseKind::TieringReenabled,
            TieringDefect::DivergentRead => CauseKind::DivergentRemoteRead,
            TieringDefect::StaleUploadOffset => CauseKind::StaleUploadOffset,
        }
    }

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        match self {
            TieringDefect::DivergentRead => &[
                &[(Misread, UNREAD), (Skipped, None), (Unread, None), (Rewind, None), (AbortedRead, ABORTED)],
                &[(OutputNotProduced, None), (OutputNotDelivered, None)],
                WRONG_RESULTS,
            ],
            TieringDefect::Reenabled | TieringDefect::StaleUploadOffset => &[
                &[
                    (InNoTier, LOST),
                    (NotUploaded, None),
                    (Removed, None),
                    (Lost, None),
                    (LostAfterRead, None),
                ],
                &[(Rewind, None), (OutputNotDelivered, None)],
                NO_PROGRESS,
            ],
        }
    }

    fn text(&self) -> String {
        let reason = match self {
            TieringDefect::Reenabled => {
                "after tiered storage was turned off and on, brokers deleted local segments as if they were still uploaded"
            }
            TieringDefect::DivergentRead => {
                "a remote read returned the discarded records of an earlier leader in their place"
            }
            TieringDefect::StaleUploadOffset => {
                "a replica kept its highest uploaded offset across a truncation, and deleted them without an upload"
            }
        };
        format!("{reason} (a known defect of Kafka 4.4.0)")
    }
}

/// `__remote_log_metadata` has lost committed records about remote segments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ForgottenSegments;

impl Behaviour for ForgottenSegments {
    const SITUATIONS: &[CauseRow] = &[];

    fn kind(&self) -> CauseKind {
        CauseKind::CommittedSuffixLost
    }

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[
            &[(Removed, None), (Lost, LOST), (LostAfterRead, LOST)],
            &[(Skipped, None), (Rewind, None), (OutputNotDelivered, None)],
            NO_PROGRESS,
        ]
    }

    fn text(&self) -> String {
        "__remote_log_metadata lost the records of their remote segments".to_owned()
    }
}
