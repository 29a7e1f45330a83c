//! The checks of tiered storage (KIP-405). `retention-legal` covers the limits of remote retention.

use std::ops::Range;

use broker::collections::VecMap;
use broker::config::Tiering;
use broker::ids::{LeaderEpoch, LogId, Offset, ProducerId};
use broker::tiered::{PrefixSource, RemoteSegment, SegmentState, TieredChange};
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::{EndOfRun, LogModel, Model, ModelStep, Replica, agreeing, upload_settings};
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Subject};
use crate::{Check, Findings, Interest, Problem};

/// The ways in which the checks of this file can be violated.
#[derive(Debug, Error)]
enum TieredViolation {
    #[error("but its last stable offset is {stable}")]
    UploadUnstable { stable: Offset },
    #[error(
        "as {segment_bytes} bytes up to timestamp {segment_timestamp}, expected {bytes} bytes up to \
         {max_timestamp}"
    )]
    WrongSegmentMetadata { segment_bytes: u64, segment_timestamp: i64, bytes: u64, max_timestamp: i64 },
    #[error("with the leader epochs {epochs:?}, expected those of its log")]
    WrongSegmentEpochs { epochs: Vec<(LeaderEpoch, Offset)> },
    #[error("expected no upload yet by remote.log.copy.disable and remote.copy.lag.*")]
    UploadEarly,
    #[error("offsets {gap:?} of {log} are neither on the leader's disk nor in the object store")]
    InNoTier { gap: Range<Offset>, log: LogId },
    #[error(
        "{host} deletes offsets {offsets:?} of {log} from its disk, expected local.retention.ms and \
         local.retention.bytes to keep them"
    )]
    LocalDeletionEarly { host: String, offsets: Range<Offset>, log: LogId },
    #[error("{host} deletes offsets {gap:?} of {log} from its disk, but no remote segment has these records")]
    DeletedBeforeUpload { host: String, gap: Range<Offset>, log: LogId },
    #[error(
        "{host} serves offsets {offsets:?} of {log} from a remote segment that has other records there than \
         the log"
    )]
    WrongRemoteRead { host: String, offsets: Range<Offset>, log: LogId },
    #[error("expected it to continue after the remote segments, at offset {end}")]
    UploadRepeated { end: Offset },
    #[error(
        "the remote copy of offsets {gap:?} of {log} is deleted, but the log start offset is {log_start}"
    )]
    RemoteDeletionEarly { gap: Range<Offset>, log: LogId, log_start: Offset },
    #[error(
        "{host} starts {log} from remote state at offset {start}, without the leader epoch of offset \
         {offset}"
    )]
    LeaderEpochMissing { host: String, log: LogId, start: Offset, offset: Offset },
    #[error(
        "{host} starts {log} from remote state at offset {start}, without the producer state of offset \
         {offset}"
    )]
    ProducerStateMissing { host: String, log: LogId, start: Offset, offset: Offset },
}

/// The replica that an event is about.
struct Place<'a> {
    index: usize,
    log: &'a LogModel,
    host: HostId,
    replica: &'a Replica,
}

/// Returns the change in an event of a tiered partition, unless its topic is deleted.
fn change<'a>(
    event: &'a TraceEvent,
    step: &ModelStep,
    model: &'a Model,
) -> Option<(&'a TieredChange, Place<'a>)> {
    let EventData::Node(Observation::Tiered(tiered)) = &event.data else { return None };
    let (index, host) = step.log.zip(event.host)?;
    let log = Some(model.log(index)).filter(|log| !log.is_deleted)?;
    Some((&tiered.change, Place { index, log, host, replica: log.replica(host)? }))
}

fn anomaly(
    kind: AnomalyKind,
    log: usize,
    offsets: Range<Offset>,
    problem: TieredViolation,
) -> ObservedAnomaly {
    let records = (offsets.end - offsets.start).unsigned_abs();
    let anomaly = ObservedAnomaly::new(kind, [Subject::Remote(log).over(offsets.clone())], problem);
    ObservedAnomaly { is_passed: true, ..anomaly.at(log, offsets).with_record_count(records) }
}

impl Place<'_> {
    /// Returns whether the plan has the topic's settings, and the model has these batches as they are on the disk.
    fn is_known_from(&self, offset: Offset, model: &Model) -> bool {
        !model.config().has_external_clients
            && self.replica.chain.is_anchored()
            && offset >= self.log.summary.end.max(self.log.compacted.end).max(self.log.start)
    }

    /// Returns whether, by a configuration with uploads that may be in force, each batch in `offsets` has reached the age in
    /// milliseconds, or is followed by the bytes, that `limits` selects. A limit of -1 is never reached.
    fn has_reached(
        &self,
        offsets: &Range<Offset>,
        model: &Model,
        limits: impl Fn(Tiering) -> (i64, i64),
    ) -> bool {
        let chain = &self.replica.chain;
        let now_ms = model.max_wall_clock_ms(self.host);
        let total: i64 =
            self.log.batches(chain, offsets.start..chain.end()).map(|batch| i64::from(batch.bytes)).sum();
        let configs = model.topic_configs(&self.log.id.partition.topic).iter().filter_map(upload_settings);
        configs.map(limits).any(|(ms, bytes)| {
            let mut newer = total;
            self.log.batches(chain, offsets.clone()).all(|batch| {
                newer -= i64::from(batch.bytes);
                (0..=(now_ms - batch.max_timestamp).max(0)).contains(&ms) || (0..=newer).contains(&bytes)
            })
        })
    }

    /// Returns why a segment may not be uploaded now or with this metadata, if that is so.
    fn wrong_upload(&self, segment: &RemoteSegment, model: &Model) -> Option<TieredViolation> {
        let Replica { chain, high_watermark, first_unstable_offset, .. } = self.replica;
        let offsets = &segment.offsets;
        let stable = first_unstable_offset.unwrap_or(Offset::MAX).min(*high_watermark);
        if offsets.end > stable {
            return Some(TieredViolation::UploadUnstable { stable });
        }
        if !self.is_known_from(offsets.start, model) {
            return None;
        }
        let bytes: u64 = self.log.batches(chain, offsets.clone()).map(|batch| u64::from(batch.bytes)).sum();
        let newest = self.log.batches(chain, offsets.clone()).map(|batch| batch.max_timestamp).max()?;
        if (segment.bytes, segment.max_timestamp) != (bytes, newest) {
            return Some(TieredViolation::WrongSegmentMetadata {
                segment_bytes: segment.bytes,
                segment_timestamp: segment.max_timestamp,
                bytes,
                max_timestamp: newest,
            });
        }
        if agreeing(segment, chain) != *offsets {
            return Some(TieredViolation::WrongSegmentEpochs { epochs: segment.epochs.clone() });
        }
        // A timestamp in the future does not delay the upload.
        let is_future = newest >= model.wall_clock_ms(self.host);
        let lag =
            |tiering: Tiering| (if is_future { 0 } else { tiering.copy_lag_ms }, tiering.copy_lag_bytes);
        if self.has_reached(offsets, model, lag) {
            return None;
        }
        Some(TieredViolation::UploadEarly)
    }
}

/// Checks that every offset from the log start offset on is on the leader's disk or in a readable remote segment of
/// the leader's history. It is evaluated when a replica deletes segments or becomes the leader, and at the end.
#[derive(Debug, Default)]
pub struct LogComplete {
    /// By log, the end of the offsets that were reported.
    reported: VecMap<usize, Offset>,
}

impl LogComplete {
    fn evaluate(&mut self, index: usize, model: &Model, findings: &mut Findings) {
        let log = model.log(index);
        findings.evaluations +=
            u64::from(log.replicas.values().any(|replica| replica.local_start > replica.start));
        for gap in model.offsets_in_no_tier(log) {
            let reported = self.reported.entry(index).or_default();
            let gap = gap.start.max(*reported)..gap.end;
            if !gap.is_empty() {
                *reported = gap.end;
                let problem = TieredViolation::InNoTier { gap: gap.clone(), log: log.id.clone() };
                findings
                    .anomaly(anomaly(AnomalyKind::InNoTier, index, gap, problem).counting_readable(false));
            }
        }
    }
}

impl Check for LogComplete {
    fn interest(&self) -> Interest {
        Interest::TIERED.and(Interest::BECAME_LEADER)
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let has_deleted = matches!(
            change(event, step, model),
            Some((TieredChange::LocalDeleted { .. } | TieredChange::Removed(_), _))
        );
        if let Some(index) = step.log
            && (has_deleted || step.takeover.is_some())
        {
            self.evaluate(index, model, findings);
        }
    }

    fn finish(&mut self, _end: &EndOfRun, model: &Model, findings: &mut Findings) {
        for (index, _) in model.logs() {
            self.evaluate(index, model, findings);
        }
    }
}

/// Checks that local retention deletes only records that are in readable remote segments of the replica's history, and
/// that breach `local.retention.ms` or `local.retention.bytes`.
#[derive(Debug, Default)]
pub struct LocalDeletionSafe;

impl Check for LocalDeletionSafe {
    fn interest(&self) -> Interest {
        Interest::TIERED
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((TieredChange::LocalDeleted { offsets }, at)) = change(event, step, model) else { return };
        findings.count_comparison((offsets.end - offsets.start).unsigned_abs());
        let retention = |tiering: Tiering| (tiering.local_retention_ms, tiering.local_retention_bytes);
        if at.is_known_from(offsets.start, model) && !at.has_reached(offsets, model, retention) {
            let problem = TieredViolation::LocalDeletionEarly {
                host: model.name(at.host),
                offsets: offsets.clone(),
                log: at.log.id.clone(),
            };
            findings.report_offsets(event, model, step.log, problem, offsets.clone());
        }
        for gap in at.log.not_uploaded(&at.replica.chain, offsets.clone()) {
            let problem = TieredViolation::DeletedBeforeUpload {
                host: model.name(at.host),
                gap: gap.clone(),
                log: at.log.id.clone(),
            };
            findings.anomaly(anomaly(AnomalyKind::NotUploaded, at.index, gap, problem));
        }
    }
}

/// Checks that a remote read returns batches of the leader epochs that the broker's log has at their offsets.
#[derive(Debug, Default)]
pub struct ReadsMatch {
    /// By log and first divergent offset, the end of the offsets that were reported.
    reported: VecMap<(usize, Offset), Offset>,
}

impl Check for ReadsMatch {
    fn interest(&self) -> Interest {
        Interest::TIERED
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((TieredChange::Read { segment, offsets }, at)) = change(event, step, model) else { return };
        findings.count_comparison((offsets.end - offsets.start).unsigned_abs());
        let divergence = agreeing(segment, &at.replica.chain).end;
        let reported = self.reported.get(&(at.index, divergence)).copied().unwrap_or(divergence);
        let wrong = reported.max(offsets.start).max(at.log.start)..offsets.end;
        if !wrong.is_empty() {
            self.reported.insert((at.index, divergence), wrong.end);
            let problem = TieredViolation::WrongRemoteRead {
                host: model.name(at.host),
                offsets: wrong.clone(),
                log: at.log.id.clone(),
            };
            let replaced = (wrong.end.min(at.log.committed.end()) - wrong.start).max(1).unsigned_abs();
            findings
                .anomaly(anomaly(AnomalyKind::Misread, at.index, wrong, problem).with_record_count(replaced));
        }
    }
}

/// Checks that a leader uploads only segments below its last stable offset and past the copy lag, and that their
/// metadata, on which remote retention and reads rely, describes their batches. A new leader continues after the
/// uploads that it knew of as a follower.
#[derive(Debug, Default)]
pub struct UploadsStable {
    /// By log and broker, the end of the last finished upload that the broker has read of as a follower.
    known_ends: VecMap<(usize, HostId), Offset>,
}

impl UploadsStable {
    /// Returns why a segment needs no upload, if that is so.
    fn repetition(&self, at: &Place<'_>, offsets: &Range<Offset>, model: &Model) -> Option<TieredViolation> {
        let end = *self.known_ends.get(&(at.index, at.host))?;
        let is_repeated = offsets.end <= end
            && at.is_known_from(offsets.start, model)
            && model.logs().all(|(_, log)| log.forks.is_empty());
        if !is_repeated {
            return None;
        }
        Some(TieredViolation::UploadRepeated { end })
    }
}

impl Check for UploadsStable {
    fn interest(&self) -> Interest {
        Interest::TIERED
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((change, at)) = change(event, step, model) else { return };
        if let TieredChange::Recorded(segment, SegmentState::CopyFinished) = change
            && at.replica.led_until != u64::MAX
        {
            self.known_ends.insert((at.index, at.host), segment.offsets.end);
        }
        let TieredChange::UploadBegan(segment) = change else { return };
        // A leader that has to fill a gap, such as a segment that its predecessor was deleting, goes on from there.
        let is_expired = segment.offsets.end <= at.log.start && segment.offsets.end > at.replica.start;
        if is_expired || !at.log.not_uploaded(&at.replica.chain, segment.offsets.clone()).is_empty() {
            self.known_ends.remove(&(at.index, at.host));
        }
        findings.count_comparison(1);
        if let Some(problem) =
            at.wrong_upload(segment, model).or_else(|| self.repetition(&at, &segment.offsets, model))
        {
            let offsets = &segment.offsets;
            let problem = Problem::by(
                format!("{} uploads offsets {offsets:?} of {},", model.name(at.host), at.log.id),
                problem,
            );
            findings.report_offsets(event, model, step.log, problem, offsets.clone());
        }
    }
}

/// Checks that the last remote copy of committed records is deleted only after the log start offset has passed them.
#[derive(Debug, Default)]
pub struct RemoteDeletionLegal;

impl Check for RemoteDeletionLegal {
    fn interest(&self) -> Interest {
        Interest::TIERED
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let (EventData::Node(Observation::Tiered(tiered)), Some(index)) = (&event.data, step.log) else {
            return;
        };
        let (TieredChange::Recorded(segment, _), log) = (&tiered.change, model.log(index)) else { return };
        if !step.is_remote_deletion || log.is_deleted {
            return;
        }
        findings.count_comparison(1);
        for gap in log.not_uploaded(&log.committed, agreeing(segment, &log.committed)) {
            let problem = TieredViolation::RemoteDeletionEarly {
                gap: gap.clone(),
                log: log.id.clone(),
                log_start: log.start,
            };
            findings.anomaly(anomaly(AnomalyKind::Removed, index, gap, problem));
        }
    }
}

/// Checks that a follower which starts from remote state gets the leader epochs and the producers of the records that
/// it does not copy. After a loss of committed records, only the records that have replaced them are compared.
#[derive(Debug, Default)]
pub struct StateMatches;

impl Check for StateMatches {
    fn interest(&self) -> Interest {
        Interest::TIERED
    }

    fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model, findings: &mut Findings) {
        let Some((
            TieredChange::PrefixLoaded { source: PrefixSource::Store, offsets, epochs, producers },
            at,
        )) = change(event, step, model)
        else {
            return;
        };
        let chain = &at.replica.chain;
        let last = offsets.end - 1;
        let loaded = |offset| epochs.iter().rfind(|(_, start)| *start <= offset).map(|(epoch, _)| *epoch);
        let is_discarded = |epoch| at.log.forks.iter().any(|fork| fork.contains_batch(last, epoch));
        if !chain.is_anchored()
            || [loaded(last), chain.epoch_at(last)].into_iter().flatten().any(is_discarded)
        {
            return findings.skip(1, "the state is that of discarded records, or was written before the run");
        }
        // A replica that truncates below its local log start offset forgets the producers of earlier records.
        let truncations = at.log.forks.iter().map(|fork| fork.offsets.start).filter(|start| *start <= last);
        let offsets = truncations.fold(offsets.start.max(at.log.start), Offset::max)..offsets.end;
        findings.count_comparison((epochs.len() + producers.len()) as u64);
        let mut lasts = at.log.batches(chain, offsets.clone()).map(|batch| batch.end().min(offsets.end) - 1);
        let wrong_epoch = lasts.find(|offset| loaded(*offset) != chain.epoch_at(*offset));
        if let Some(offset) = wrong_epoch.or_else(|| unknown_batch(&at, offsets.clone(), producers, model)) {
            let problem = if wrong_epoch.is_some() {
                TieredViolation::LeaderEpochMissing {
                    host: model.name(at.host),
                    log: at.log.id.clone(),
                    start: offsets.end,
                    offset,
                }
            } else {
                TieredViolation::ProducerStateMissing {
                    host: model.name(at.host),
                    log: at.log.id.clone(),
                    start: offsets.end,
                    offset,
                }
            };
            findings.report_offsets(event, model, step.log, problem, offset..offset + 1);
        }
    }
}

/// Returns the last offset of a producer's last batch in `offsets`, if it is not in `loaded` and cannot have expired.
fn unknown_batch(
    at: &Place<'_>,
    offsets: Range<Offset>,
    loaded: &[(ProducerId, Offset)],
    model: &Model,
) -> Option<Offset> {
    let mut lasts = VecMap::new();
    for batch in at.log.batches(&at.replica.chain, offsets).filter(|batch| batch.producer_id >= 0) {
        lasts.insert(batch.producer_id, batch);
    }
    let unknown = lasts.into_values().find(|batch| {
        !loaded
            .iter()
            .any(|(id, last)| *id == batch.producer_id && (batch.is_control || *last == batch.end() - 1))
            && !model.cluster().nodes().any(|(_, host)| model.may_have_expired(host, batch.max_timestamp))
    });
    unknown.map(|batch| batch.end() - 1)
}
