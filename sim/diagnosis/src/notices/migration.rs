//! Notices about a migration from ZooKeeper to KRaft: a failed driver and the hazard of a rollback.

use broker::time::Instant;
use broker::trace::Observation;
use broker::zookeeper_controller::ZkModeEvent;
use broker::zookeeper_controller::migration::MigrationEvent;
use plan::trace::{EventData, TraceEvent};
use reports::model::{Notice, NoticeKind};
use reports::time::seconds;
use state::cluster::MigrationBreakdown;
use state::{ElectionBlock, Model};

use super::notice;

/// The collector of the notices about a migration. It keeps the first of each kind.
#[derive(Debug, Clone, Default)]
pub struct MigrationNotices {
    failed_driver: Option<Notice>,
    blocked_elections: Option<Notice>,
}

impl MigrationNotices {
    /// Processes one event.
    pub fn observe(&mut self, event: &TraceEvent, model: &Model) {
        let (EventData::Node(observation), Some(host)) = (&event.data, event.host) else { return };
        match observation {
            Observation::ZkMode(ZkModeEvent::Migration(MigrationEvent::Failed(failure)))
                if model.cluster().kraft_controller() == Some(host)
                    && model.cluster().migration().breakdown().is_none() =>
            {
                let time = seconds(event.at.0);
                let description = format!("the migration driver of {} stopped at {time}", model.name(host));
                let detail = format!(
                    "{failure}; ZooKeeper and the brokers in ZooKeeper mode get no changes until another \
                     controller becomes active, so restart this one"
                );
                self.failed_driver.get_or_insert(notice(
                    NoticeKind::MigrationDriverFailed,
                    description,
                    detail,
                ));
            }
            Observation::ControllerActive { active: true, .. } if self.blocked_elections.is_none() => {
                self.blocked_elections = blocked_elections(event.at, model);
            }
            _ => {}
        }
    }

    /// Returns the notices.
    pub fn finish(self) -> impl Iterator<Item = Notice> {
        self.failed_driver.into_iter().chain(self.blocked_elections)
    }
}

fn blocked_elections(now: Instant, model: &Model) -> Option<Notice> {
    if model.cluster().migration().handovers() == 0 {
        return None;
    }
    let blocked =
        model.logs().filter(|(_, log)| model.election_block(log) == Some(ElectionBlock::HighQuorumEpoch));
    let count = blocked.count();
    if count == 0 {
        return None;
    }
    let description = format!(
        "after the rollback at {}, the controller could not elect leaders for {count} of the partitions",
        seconds(now.0)
    );
    let detail = "their states have the KRaft quorum's epoch, which is above /controller_epoch (KAFKA-20488); raise \
                  /controller_epoch above it and delete /controller";
    Some(notice(NoticeKind::ElectionsBlocked, description, detail))
}

/// Returns what follows from a breakdown, for clients and for the metadata.
pub(super) fn effects(breakdown: MigrationBreakdown) -> (&'static str, &'static str) {
    match breakdown {
        MigrationBreakdown::StaleZnode => (
            "the quorum deletes every topic from ZooKeeper once its log has passed the offset in /migration",
            "no controller knows the topics, although their logs stay on the brokers' disks",
        ),
        MigrationBreakdown::CopyNotRecorded | MigrationBreakdown::ZnodeDeleted => (
            "brokers in ZooKeeper mode get no elections or other changes until a rollback",
            "every KRaft controller refuses to continue the migration",
        ),
        MigrationBreakdown::TwoControllers => (
            "a broker became a second controller, beside the KRaft quorum",
            "the two can elect different leaders",
        ),
        MigrationBreakdown::ChangesDiscarded => (
            "the ZooKeeper controller continues from older metadata than some brokers have",
            "it may elect a replica that had left the ISR",
        ),
        MigrationBreakdown::DeletionUndone => (
            "the deleted topic still exists, with its records",
            "the quorum has written it to ZooKeeper again",
        ),
    }
}
