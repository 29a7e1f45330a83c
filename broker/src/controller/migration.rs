//! The rules that the quorum controller follows during a migration from ZooKeeper (KIP-866). The driver that
//! copies and writes ZooKeeper's metadata is in [`crate::zookeeper_controller::migration`].

use crate::config::NodeConfig;
use crate::metadata::{
    METADATA_VERSION, MetadataImage, MetadataRecord, ZkMigrationState, ZkMigrationStateRecord,
};
use crate::wire::Request;
use crate::wire::messages::BrokerRegistrationRequest;

/// Returns the state that a controller writes when it becomes active (`ActivationRecordsGenerator`). An empty
/// log begins the migration, and the first controller without the migration flag finalizes it.
pub(super) fn activation_record(config: &NodeConfig, image: &MetadataImage) -> Option<MetadataRecord> {
    let state = match (config.is_migrating(), image.migration) {
        (true, _) if !image.features.contains_key(METADATA_VERSION) => ZkMigrationState::PreMigration,
        (false, ZkMigrationState::Migration) => ZkMigrationState::PostMigration,
        _ => return None,
    };
    Some(ZkMigrationStateRecord { state }.into())
}

/// Returns whether a request fails with NOT_CONTROLLER because the metadata has not been copied yet.
pub(super) fn is_premature(image: &MetadataImage, request: &Request) -> bool {
    image.migration == ZkMigrationState::PreMigration
        && !matches!(
            request,
            Request::BrokerRegistration(_) | Request::BrokerHeartbeat(_) | Request::UnregisterBroker(_)
        )
}

/// Returns whether a broker may register in its mode: in ZooKeeper mode until the migration is finalized, and
/// in KRaft mode once the metadata has been copied.
pub(super) fn allows_registration(image: &MetadataImage, request: &BrokerRegistrationRequest) -> bool {
    if request.is_migrating_zk_broker {
        image.migration.is_in_progress()
    } else {
        image.migration != ZkMigrationState::PreMigration
    }
}

#[cfg(test)]
mod tests {
    use super::ZkMigrationState::{Migration, None as Native, PostMigration, PreMigration};
    use super::*;

    #[test]
    fn a_broker_registers_only_in_a_mode_that_the_migration_state_allows() {
        let allowed = |is_zookeeper_mode| {
            let request = BrokerRegistrationRequest::default().with_is_migrating_zk_broker(is_zookeeper_mode);
            [Native, PreMigration, Migration, PostMigration].map(|migration| {
                allows_registration(&MetadataImage { migration, ..MetadataImage::default() }, &request)
            })
        };
        assert_eq!(allowed(true), [false, true, true, false]);
        assert_eq!(allowed(false), [true, false, true, true]);
    }
}
