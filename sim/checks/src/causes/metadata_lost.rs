//! `metadata-lost`: the quorum lacks committed metadata, or a migration to KRaft has broken down.

use plan::trace::{CrashMode, EventData, StopKind, WorldEvent};
use plan::{HostId, MetadataQuorum};
use reports::model::CauseKind;
use state::ContributingEvent;
use state::cluster::MigrationBreakdown;

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{Explains, LOST};
use crate::causes::{Behaviour, Cause, CauseRow, Label, Observed};

/// `lost` of `controllers` voters had their disks replaced; `lost` is 0 if an operator had left a single voter.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplacedDisks {
    pub lost: usize,
    pub controllers: usize,
    pub quorum: MetadataQuorum,
}

impl Behaviour for ReplacedDisks {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::MetadataLost,
        recorded_when: "The disk of a voter or ZooKeeper server was replaced or restored, and it has not fetched \
                the committed metadata again.",
        source: "KIP-853",
    }];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[&[(Lost, LOST), (Incomplete, None)]]
    }

    fn text(&self) -> String {
        match self {
            ReplacedDisks { lost: 0, .. } => "the disk of the only voter was replaced".to_owned(),
            ReplacedDisks { lost, controllers, quorum: MetadataQuorum::ZooKeeper } => {
                format!("the disks of {lost} of {controllers} ZooKeeper servers were replaced or restored")
            }
            ReplacedDisks { lost, controllers, .. } => {
                format!("the disks of {lost} of {controllers} controllers were replaced")
            }
        }
    }
}

/// Returns the cause to record while some voter lacks metadata that was on its replaced disk. Such a voter
/// can help to elect a leader without them; Kafka requires it to be removed before its disk is replaced
/// (KIP-853).
pub fn quorum_label(Observed { event, model, .. }: Observed<'_>) -> Option<Label> {
    if !model.has_replaced_disks() {
        return None;
    }
    // A migration has both kinds of quorum.
    let members = |quorum: MetadataQuorum| quorum.hosts(model.config().kinds());
    let mut quorums = [MetadataQuorum::KRaft, MetadataQuorum::ZooKeeper].into_iter();
    let quorum = quorums.find(|quorum| members(*quorum).any(|host| Some(host) == event.host));
    let quorum = quorum.unwrap_or(model.cluster().quorum());
    let wiped: Vec<HostId> = members(quorum).filter(|host| model.has_lost_metadata(*host)).collect();
    let is_wipe = matches!(
        event.data,
        EventData::World(WorldEvent::Stopped { kind: StopKind::Crash(CrashMode::Wipe) })
    );
    let lost =
        if is_wipe && event.host.is_some_and(|host| model.was_last_voter(host)) { 0 } else { wiped.len() };
    let responsible: Vec<ContributingEvent> =
        wiped.iter().filter_map(|host| model.fault_at(*host, u64::MAX)).collect();
    let cause = Cause::MetadataLost(ReplacedDisks { lost, controllers: members(quorum).count(), quorum });
    if responsible.is_empty() {
        return None;
    }
    Some(Label::new(cause, Subject::Quorum.whole(), event.event).with_responsible(responsible))
}

impl Behaviour for MigrationBreakdown {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::MetadataLost,
        recorded_when: "A migration breaks down: an operator left `/migration` behind, deleted `/controller` while \
                the quorum runs, or rolled back while ZooKeeper lacked changes; the controller changed between \
                committing the copy and recording it; or the copy has a topic whose deletion a broker accepted \
                after the takeover.",
        source: "KIP-866, KAFKA-17146",
    }];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[&[(Lost, LOST), (Incomplete, None)]]
    }

    fn text(&self) -> String {
        let reason = match self {
            MigrationBreakdown::StaleZnode => {
                "/migration was left from an earlier attempt, so the new quorum took over without copying (KAFKA-17146)"
            }
            MigrationBreakdown::CopyNotRecorded => {
                "the active controller changed after it had committed the copy and before it recorded that in /migration"
            }
            MigrationBreakdown::ZnodeDeleted => "/migration was deleted while the KRaft quorum was running",
            MigrationBreakdown::TwoControllers => {
                "/controller was deleted while the KRaft quorum was running"
            }
            MigrationBreakdown::ChangesDiscarded => {
                "the rollback discarded changes that the KRaft quorum had not written to ZooKeeper"
            }
            MigrationBreakdown::DeletionUndone => {
                "a broker accepted the deletion of a topic after the KRaft controller had read the topics from ZooKeeper"
            }
        };
        reason.to_owned()
    }
}

/// Returns the cause to record if the migration has broken down. Unless that was unavoidable, an operator must
/// have deleted a znode.
pub fn breakdown_label(Observed { event, model, .. }: Observed<'_>) -> Option<Label> {
    let breakdown = model.cluster().migration().breakdown()?;
    let responsible = match breakdown {
        MigrationBreakdown::CopyNotRecorded => {
            ContributingEvent::event(event, "a new controller finds the copy unrecorded".to_owned())
        }
        MigrationBreakdown::DeletionUndone => ContributingEvent::event(
            event,
            "the quorum copies a topic that is marked for deletion".to_owned(),
        ),
        _ => model.znode_fault()?.clone(),
    };
    let label = Label::new(Cause::MigrationBrokeDown(breakdown), Subject::Quorum.whole(), event.event);
    Some(label.with_responsible([responsible]))
}
