//! The causes of tiered storage: turning it off, and the three defects of Kafka 4.4.0.
//!
//! A defect that the scenario corrects explains nothing.

use std::ops::Range;

use broker::collections::{VecMap, VecSet};
use broker::defects::TieringDefect;
use broker::ids::{Offset, TopicPartition};
use broker::tiered::{REMOTE_METADATA_TOPIC, RemoteSegment, TieredChange, metadata_partition};
use broker::trace::Observation;
use plan::HostId;
use reports::model::CauseKind;
use scenarios::model::Correction;
use state::{ContributingEvent, EndOfRun, Model, agreeing};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{ABORTED, Explains, LOST, NO_PROGRESS, UNREAD, WRONG_RESULTS};
use crate::causes::deleted_by_request::DeletionTarget;
use crate::causes::label::LabelId;
use crate::causes::{Behaviour, Cause, CauseRow, Context, Detector, Label, Labels, Observed};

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
    /// By first offset of a remote segment, the end of the metadata partition when a broker last read of it.
    recorded: VecMap<Offset, Offset>,
    /// The end of the last discarded branch of the metadata partition, and its label. A broker that had read that branch
    /// skips new records below its end (`ConsumerTask.shouldProcess`).
    discarded: Option<(Offset, LabelId)>,
}

/// The state of the detectors, by log.
#[derive(Debug, Default)]
pub struct Tiered(VecMap<usize, TieredLog>);

fn is_simulated(defect: Correction, model: &Model) -> bool {
    model.config().tiered_storage.as_ref().is_some_and(|storage| !storage.corrected.contains(&defect))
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
    labels: &mut Labels,
) {
    for subject in [Subject::Remote(log), Subject::Log(log)] {
        labels.add(Label::caused_by(cause.clone(), subject.over(offsets.clone()), since.clone()));
    }
}

impl Detector for Tiered {
    fn observe(&mut self, observed: Observed<'_>, context: &Context, labels: &mut Labels) {
        if let Some(branch) = context.branch {
            self.on_fork(branch, observed, labels);
        }
        let Observed { event, step, model } = observed;
        let Some((data, index, host)) = step.replica_event(event) else { return };
        if let Observation::Tiered(tiered) = data {
            return self.0.entry(index).or_default().on_change(index, host, &tiered.change, observed, labels);
        }
        let Some(state) = self.0.get_mut(&index) else { return };
        match data {
            Observation::LogOpened { .. } | Observation::LogCreated { .. } => {
                state.highest.remove(&host);
                state.unaware.remove(&host);
                state.stale.retain(|(holder, ..)| *holder != host);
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

    fn finish(&self, _: &EndOfRun, _: &Context, _: &Model, labels: &mut Labels) {
        // Readers and followers can stop at the offsets that are in no tier.
        for &index in self.0.keys() {
            let is_gap = |label: &&Label| matches!(label.cause, Cause::Tiering(_) | Cause::SegmentsLost(_));
            let Some(gap) = labels.of(&Subject::Log(index)).find(is_gap).cloned() else { continue };
            for subject in [Subject::Log(index), Subject::Isr(index)] {
                labels.add(gap.derive(subject.whole()).stalling());
            }
        }
    }
}

impl Tiered {
    /// Records the offsets whose remote segments a discarded branch of `__remote_log_metadata` may describe.
    pub fn on_fork(&mut self, branch: LabelId, observed: Observed<'_>, labels: &mut Labels) {
        let Observed { step, model, .. } = observed;
        let Some(fork) = &step.fork else { return };
        for (&index, state) in self.0.iter_mut().filter(|(index, _)| metadata_log(**index, model) == step.log)
        {
            state.discarded = Some((fork.offsets.end, branch));
            if let Some((first, _)) = state.recorded.iter().find(|(_, end)| **end > fork.offsets.start) {
                add_forgotten(index, *first..state.upload_end, branch, observed, labels);
            }
        }
    }
}

/// Records that brokers may not know the remote segments of these offsets, because of a discarded branch.
fn add_forgotten(
    log: usize,
    offsets: Range<Offset>,
    branch: LabelId,
    observed: Observed<'_>,
    labels: &mut Labels,
) {
    for subject in [Subject::Remote(log), Subject::Log(log)] {
        let label = Label::new(LostSegments::Forgotten, subject.over(offsets.clone()), observed.event.event);
        labels.add(label.with_responsible(labels.get(branch).responsible.clone()));
    }
}

impl TieredLog {
    fn on_change(
        &mut self,
        index: usize,
        host: HostId,
        change: &TieredChange,
        observed: Observed<'_>,
        labels: &mut Labels,
    ) {
        match change {
            TieredChange::UploadBegan(segment) => {
                self.upload_end = self.upload_end.max(segment.offsets.end);
                if let Some((end, branch)) = self.discarded
                    && let Some(metadata) = metadata_log(index, observed.model)
                    && observed.model.log(metadata).committed.end() < end
                {
                    add_forgotten(index, segment.offsets.clone(), branch, observed, labels);
                }
            }
            TieredChange::HighestUploaded { offset } => {
                _ = self.highest.insert(host, (self.upload_end - 1).min(*offset))
            }
            TieredChange::Disabled => self.on_disabled(index, host, observed, labels),
            TieredChange::Recorded(segment, _) => {
                if let Some(metadata) = metadata_log(index, observed.model) {
                    self.recorded.insert(segment.offsets.start, observed.model.log(metadata).committed.end());
                }
                if observed.step.is_remote_deletion {
                    self.on_remote_deletion(index, segment, observed, labels);
                }
            }
            TieredChange::LocalDeleted { offsets } => {
                self.on_local_deletion(index, host, offsets, observed.model, labels)
            }
            TieredChange::Read { segment, offsets } => {
                on_read(index, host, segment, offsets, observed, labels)
            }
            _ => {}
        }
    }

    fn on_disabled(
        &mut self,
        index: usize,
        host: HostId,
        Observed { event, model, .. }: Observed<'_>,
        labels: &mut Labels,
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
        add_loss(TURNED_OFF, index, log.start..remote_end, &since, labels);
        self.turned_off = Some((self.upload_end, since));
    }

    fn on_remote_deletion(
        &mut self,
        index: usize,
        segment: &RemoteSegment,
        Observed { event, model, .. }: Observed<'_>,
        labels: &mut Labels,
    ) {
        let log = model.log(index);
        // A replica that still has a discarded branch relies on its segments, and can be elected uncleanly.
        for (epoch, offsets) in segment.epoch_ranges() {
            for fork in log.forks.iter().filter(|fork| fork.contains_batch(offsets.end - 1, epoch)) {
                let text = format!("a remote segment of a discarded branch of {} is deleted", log.id);
                let since = ContributingEvent::event(event, text);
                let discarded = offsets.start.max(fork.offsets.start)..offsets.end;
                add_loss(LostSegments::Unreferenced.into(), index, discarded, &since, labels);
            }
        }
        let began = log.remote.segments.get(&segment.id).and_then(|uploaded| uploaded.began);
        if began.is_none() && segment.offsets.end > log.start {
            // An earlier run of a served cluster may have turned tiered storage off.
            let since = ContributingEvent::event(event, format!("remote segments of {} are deleted", log.id));
            self.upload_end = self.upload_end.max(segment.offsets.end);
            self.turned_off = Some((self.upload_end, since));
        }
        if let Some((_, since)) = self.turned_off.as_ref().filter(|(_, since)| began < Some(since.event)) {
            let scope = Subject::Remote(index).over(segment.offsets.clone());
            labels.add_for_current_event(Label::caused_by(TURNED_OFF, scope, since.clone()));
        }
    }

    fn on_local_deletion(
        &self,
        index: usize,
        host: HostId,
        offsets: &Range<Offset>,
        model: &Model,
        labels: &mut Labels,
    ) {
        let log = model.log(index);
        let Some(replica) = log.replica(host) else { return };
        match &self.turned_off {
            Some((end, since)) if self.unaware.contains(&host) => {
                add_loss(TURNED_OFF, index, offsets.start..offsets.end.min(*end), since, labels)
            }
            Some((end, since)) if is_simulated(Correction::TieringReenabled, model) => add_loss(
                Cause::Tiering(TieringDefect::Reenabled),
                index,
                offsets.start..offsets.end.min(*end),
                since,
                labels,
            ),
            _ => {}
        }
        for (_, stale, since) in self.stale.iter().filter(|(holder, ..)| *holder == host) {
            for gap in
                log.not_uploaded(&replica.chain, offsets.start.max(stale.start)..offsets.end.min(stale.end))
            {
                add_loss(Cause::Tiering(TieringDefect::StaleUploadOffset), index, gap, since, labels);
            }
        }
    }
}

/// Records a read that begins in the broker's history and continues into a discarded branch.
fn on_read(
    index: usize,
    host: HostId,
    segment: &RemoteSegment,
    offsets: &Range<Offset>,
    Observed { event, model, .. }: Observed<'_>,
    labels: &mut Labels,
) {
    let log = model.log(index);
    let Some(end) = log.replica(host).map(|replica| agreeing(segment, &replica.chain).end) else { return };
    if offsets.start < end && log.is_forked_at(end) && is_simulated(Correction::DivergentRemoteRead, model) {
        let election =
            labels.at(&Subject::Branch(index), end).map(|fork| fork.responsible.clone()).unwrap_or_default();
        for subject in [Subject::Remote(index), Subject::Branch(index)] {
            let label = Label::new(TieringDefect::DivergentRead, subject.over(end..offsets.end), event.event);
            labels.add(label.with_responsible(election.clone()));
        }
    }
}

impl Behaviour for TieringDefect {
    const SITUATIONS: &[CauseRow] = &[
        CauseRow {
            kind: CauseKind::TieringReenabled,
            recorded_when: "Tiered storage was turned off and on, and a replica deletes local records that are not in the store.",
            source: "recipe P43",
        },
        CauseRow {
            kind: CauseKind::DivergentRemoteRead,
            recorded_when: "A remote read begins in the leader's history and continues into a discarded branch.",
            source: "recipe P44",
        },
        CauseRow {
            kind: CauseKind::StaleUploadOffset,
            recorded_when: "A replica truncates below its highest uploaded offset and, without a restart, deletes local \
                            records that are not in the store.",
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

/// How a loss of committed records has made remote segments unavailable.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum LostSegments {
    /// `__remote_log_metadata` has lost the records about them.
    Forgotten,
    /// A leader without their epochs has deleted them. Source:
    /// `RemoteLogManager.deleteLogSegmentsDueToLeaderEpochCacheTruncation`.
    Unreferenced,
}

impl Behaviour for LostSegments {
    const SITUATIONS: &[CauseRow] = &[];

    fn kind(&self) -> CauseKind {
        CauseKind::CommittedSuffixLost
    }

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[
            &[(InNoTier, LOST), (NotUploaded, None), (Removed, None), (Lost, LOST), (LostAfterRead, LOST)],
            &[(Skipped, None), (Rewind, None), (OutputNotDelivered, None)],
            NO_PROGRESS,
        ]
    }

    fn text(&self) -> String {
        let text = match self {
            LostSegments::Forgotten => "__remote_log_metadata lost the records of their remote segments",
            LostSegments::Unreferenced => "an uncleanly elected leader deleted their remote segments",
        };
        text.to_owned()
    }
}
