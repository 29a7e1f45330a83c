//! The causes that can explain an anomaly. `docs/concepts/verdicts-and-causes.md` describes them for users.
//!
//! Each cause has a module of its name. It implements [`Behaviour`], which gives its source, the anomalies that it can
//! explain, its text and its limits, and [`Detector`], which records each occurrence as a [`Label`] with an exact scope.
//! [`Labels::explain`] alone decides whether a label explains an anomaly. What it does not explain is harm with the cause
//! [`unknown`] for a check of harm, and otherwise a violation.
//! `mirror/`, `shares/`, `tiered.rs` and `external.rs` have the causes of one feature each.
//!
//! A cause is a label, and a best effort. Only the fault budget, the deletions and the causes that safe random scenarios
//! accept need exact scopes. A new cause needs its module, its lines in the two lists below, and its name in
//! [`CauseKind`].

#[macro_use]
mod macros;

pub mod application;
pub mod behaviour;
pub mod bootstrap_waits;
pub mod client_setting;
pub mod committed_suffix_lost;
pub mod compaction;
pub mod deleted_by_request;
pub mod detector;
pub mod disk_damaged;
pub mod external;
pub mod false_duplicate;
pub mod kafka_hang;
pub mod label;
pub mod lost_state;
pub mod marker_skipped;
pub mod metadata_lost;
pub mod mirror;
pub mod no_eligible_leader;
pub mod offsets_reset;
pub mod outages;
pub mod partial_metadata;
pub mod poison;
pub mod query_semantics;
pub mod repartitioned;
pub mod reprocessing;
pub mod resent_write;
pub mod retention;
pub mod scopes;
pub mod send_failed;
pub mod sequence_reset;
pub mod shares;
pub mod stale_authority;
pub mod stalls;
pub mod state_expired;
#[cfg(test)]
mod tests;
pub mod tiered;
pub mod topic_replaced;
pub mod unknown;
pub mod weak_ack;
pub mod write_wait;

use broker::defects::{Hang, TieringDefect};
use plan::history::Acks;
use plan::trace::TraceEvent;
use reports::model::{CauseKind, WaitReason};
use state::cluster::MigrationBreakdown;
use state::{CheckerConfig, EndOfRun, Model, ModelStep};

use crate::anomaly::{AnomalyKind, ApplicationError, QueryRule};
use crate::causes::send_failed::Delay;
use crate::causes::stalls::StallCause;
pub use behaviour::{Behaviour, CauseRow};
use behaviour::{Entry, Explains};
pub use detector::{Context, Detector, Observed};
pub use label::{ExplainedPart, Label, Labels};

causes! {
    CommittedSuffixLost(committed_suffix_lost::LossReason),
    WeakAck(Acks),
    SentOnDroppedConnection(weak_ack::DroppedConnection),
    Retention(retention::RetentionRule),
    Compaction(compaction::CompactedTopic),
    DeletedByRequest(deleted_by_request::DeletionTarget),
    TopicReplaced(topic_replaced::ReplacedTopic),
    StaleAuthority(stale_authority::StaleRole),
    SequenceReset(sequence_reset::ResetTrigger),
    ClientSetting(client_setting::ClientSetting),
    Library(client_setting::library::LibraryCause),
    SendFailed(send_failed::SendFailure),
    FalseDuplicate(false_duplicate::FalseDuplicate),
    ReportedFailure(external::ReportedFailure),
    StateExpired(state_expired::Expiry),
    Repartitioned(repartitioned::GrownTopic),
    NoEligibleLeader(no_eligible_leader::ClearedElr),
    Stall(stalls::StallCause),
    MetadataLost(metadata_lost::ReplacedDisks),
    MigrationBrokeDown(MigrationBreakdown),
    DiskDamaged(disk_damaged::DamagedBatch),
    QuerySemantics(QueryRule),
    OffsetsReset(offsets_reset::ResetGroup),
    ResentWrite(resent_write::AbandonedWrite),
    Mirror(mirror::MirrorCause),
    PartialMetadata(partial_metadata::PartialTopic),
    MarkerSkipped(marker_skipped::SkippedMarker),
    KafkaHang(Hang),
    ShareGroup(shares::ShareCause),
    Tiering(TieringDefect),
    SegmentsLost(tiered::LostSegments),
    Application(ApplicationError),
    Unknown(unknown::Unknown),
}

// A detector can derive from the labels of those before it.
detectors! {
    leaderless_partitions: no_eligible_leader::LeaderlessPartitions,
    skipped_markers: marker_skipped::SkippedMarkers,
    hangs: kafka_hang::Hangs,
    lost_state: lost_state::LostState,
    shares: shares::Shares,
    weak_acks: weak_ack::WeakAcks,
    planned_settings: client_setting::planned::PlannedSettings,
    query_rules: query_semantics::QueryRules,
    libraries: client_setting::library::Libraries,
    retries: client_setting::retries::Retries,
    tiered: tiered::Tiered,
    cleaned_logs: compaction::CleanedLogs,
    deletions: deleted_by_request::Deletions,
    added_partitions: repartitioned::AddedPartitions,
    damaged_batches: disk_damaged::DamagedBatches,
    expired_state: state_expired::ExpiredState,
    stale_responses: stale_authority::StaleResponses,
    replaced_topics: topic_replaced::ReplacedTopics,
    early_commits: client_setting::early_commits::EarlyCommits,
    auto_resets: client_setting::resets::AutoResets,
    offset_resets: offsets_reset::OffsetResets,
    false_duplicates: false_duplicate::FalseDuplicates,
    sequences: sequence_reset::Sequences,
    aborts: client_setting::aborts::Aborts,
    resent_writes: resent_write::ResentWrites,
    partial_topics: partial_metadata::PartialTopics,
    external_clients: external::ExternalClients,
    poison_records: poison::PoisonRecords,
    mirrors: mirror::Mirrors,
    reprocessing: reprocessing::Reprocessing,
    stalls: stalls::Stalls,
}

/// Returns whether two values are the same variant. All values of a struct are.
fn same_variant<T>(a: &T, b: &T) -> bool {
    std::mem::discriminant(a) == std::mem::discriminant(b)
}

impl Cause {
    /// Returns how a report lists an anomaly of this kind; `None` if the cause cannot explain it.
    pub(crate) fn entry(&self, kind: AnomalyKind) -> Option<&'static Entry> {
        self.explains().iter().copied().flatten().find(|(listed, _)| *listed == kind)
    }

    /// Returns the name of the producer config whose limit made a send fail, if this is such a failure.
    pub fn exceeded_config(&self) -> Option<&'static str> {
        let Cause::SendFailed(failure) = self else { return None };
        failure.exceeded().map(|(name, _)| name)
    }

    /// Returns the group whose subscription or processing is the cause, if any.
    pub fn group(&self) -> Option<&str> {
        match self {
            Cause::Stall(StallCause::PoisonRecord { group, .. }) => Some(group),
            _ => None,
        }
    }

    /// Returns the root cause, if this is a permanent outage or a send that failed in an outage.
    pub fn outage(&self) -> Option<WaitReason> {
        match self {
            Cause::SendFailed(failure) => match failure.limit.delay()? {
                Delay::Outage(root) => Some(root.reason()),
                Delay::TopicDeleted => None,
            },
            Cause::Stall(StallCause::Outage(wait)) => Some(wait.reason()),
            Cause::Stall(StallCause::Wait(reason, _)) => Some(*reason),
            _ => None,
        }
    }
}

/// Detects the documented behaviours of Kafka that can explain anomalies, and records each occurrence in a run.
#[derive(Debug, Default)]
pub struct Causes {
    labels: Labels,
    /// What all detectors know.
    pub context: Context,
    /// The detectors.
    pub detectors: Detectors,
    /// Whether the quorum has lost committed metadata, because the disks of voters were replaced, or a migration has
    /// broken down.
    is_metadata_lost: bool,
}

impl Causes {
    /// Returns the causes before the first event: those that follow from the plan.
    pub fn new(config: &CheckerConfig) -> Causes {
        let mut causes = Causes::default();
        Detectors::start(config, &mut causes.labels);
        causes
    }

    /// Processes one event. Call it after the model is updated and before the checks run.
    pub fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model) {
        let observed = Observed { event, step, model };
        let labels = &mut self.labels;
        labels.next_event();
        self.context.outages.observe(observed);
        if let Some(label) = metadata_lost::quorum_label(observed) {
            self.is_metadata_lost = step.is_quorum_incomplete;
            labels.add_for_current_event(label);
        }
        if let Some(label) = metadata_lost::breakdown_label(observed) {
            labels.add_for_current_event(label);
        }
        self.is_metadata_lost |= model.cluster().migration().breakdown().is_some();
        if step.log.is_some_and(|log| model.log(log).id.is_metadata()) {
            return;
        }
        self.context.observe(observed, labels);
        self.detectors.observe(observed, &self.context, labels);
    }

    /// Records the causes that depend on the state in which the run ends.
    pub fn finish(&mut self, end: &EndOfRun, model: &Model) {
        self.labels.next_event();
        self.context.forks.finish(end, model, &mut self.labels);
        self.detectors.finish(end, &self.context, model, &mut self.labels);
    }

    /// Returns the occurrences of causes that have been recorded so far.
    pub fn labels(&self) -> &Labels {
        &self.labels
    }

    /// Returns whether committed metadata was lost. After that, the cluster is effectively a different one.
    pub fn is_metadata_lost(&self) -> bool {
        self.is_metadata_lost
    }
}
