//! The breakdowns of a migration from ZooKeeper to KRaft that Kafka allows, and the reasons for its delays.

use plan::trace::MigrationBreakdown;
use state::{ContributingEvent, Model};

use super::outages::WriteBehind;
use super::{Cause, Observed, Taint};
use crate::anomaly::Subject;

/// Returns the cause to record if the migration has broken down. Unless that was unavoidable, an operator must
/// have deleted a znode.
pub(super) fn breakdown_taint(Observed { event, model, .. }: Observed<'_>) -> Option<Taint> {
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
    let taint = Taint::new(Cause::MigrationBrokeDown(breakdown), Subject::Quorum.whole(), event.event);
    Some(taint.with_responsible([responsible]))
}

/// Returns what has happened, and what would have prevented it.
pub(super) fn describe(breakdown: MigrationBreakdown) -> (&'static str, &'static str) {
    match breakdown {
        MigrationBreakdown::StaleZnode => (
            "/migration was left from an earlier attempt, so the new quorum took over without copying (KAFKA-17146)",
            "deleting /migration in the rollback",
        ),
        MigrationBreakdown::CopyNotRecorded => (
            "the active controller changed after it had committed the copy and before it recorded that in /migration",
            "a rollback, and then another attempt",
        ),
        MigrationBreakdown::ZnodeDeleted => (
            "/migration was deleted while the KRaft quorum was running",
            "stopping the quorum before /migration is deleted",
        ),
        MigrationBreakdown::TwoControllers => (
            "/controller was deleted while the KRaft quorum was running",
            "stopping the quorum before /controller is deleted",
        ),
        MigrationBreakdown::ChangesDiscarded => (
            "the rollback discarded changes that the KRaft quorum had not written to ZooKeeper",
            "waiting until ZkWriteBehindLag is 0 before the quorum is stopped",
        ),
        MigrationBreakdown::DeletionUndone => (
            "a broker accepted the deletion of a topic after the KRaft controller had read the topics from ZooKeeper",
            "deleting no topic until the metadata is copied",
        ),
    }
}

/// Returns why brokers in ZooKeeper mode wait for changes that the quorum has committed, if they do.
pub(super) fn write_behind(model: &Model) -> Option<WriteBehind> {
    model.write_behind_since()?;
    let has_failed =
        model.cluster().kraft_controller().is_some_and(|host| model.cluster().needs_restart(host));
    Some(match () {
        () if !model.has_zookeeper_quorum() => WriteBehind::NoZooKeeperQuorum,
        () if has_failed => WriteBehind::DriverFailed,
        () => WriteBehind::Backlog,
    })
}
