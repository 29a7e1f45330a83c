//! The cluster's finalized feature levels (KIP-584, KIP-778, KIP-1022).

use super::api_error::ApiError;
use super::{ControllerContext, ControllerResult, configs};
use crate::collections::{VecMap, VecSet, sort_by_key};
use crate::metadata::{
    ELIGIBLE_LEADER_REPLICAS, FeatureLevelRecord, KRAFT_VERSION, METADATA_VERSION, MetadataLog,
    MetadataRecord, NoOpRecord, SupportedLevels, required_metadata_version,
};
use crate::release::Release;
use crate::wire::messages::update_features_request::FeatureUpdateKey;
use crate::wire::messages::update_features_response::UpdatableFeatureResult;
use crate::wire::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};
use crate::wire::{ErrorCode, StrBytes};

/// The first UpdateFeatures version that uses `upgrade_type` instead of `allow_downgrade`.
const UPGRADE_TYPE_VERSION: i16 = 1;
/// The first UpdateFeatures version whose response has no per-feature results.
const ONE_RESULT_VERSION: i16 = 2;

/// The direction of a feature update (`FeatureUpdate.UpgradeType`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UpgradeType {
    Upgrade,
    SafeDowngrade,
    UnsafeDowngrade,
}

impl UpgradeType {
    fn of(update: &FeatureUpdateKey, version: i16) -> Option<Self> {
        match (version < UPGRADE_TYPE_VERSION, update.allow_downgrade, update.upgrade_type) {
            (true, true, _) | (false, _, 2) => Some(UpgradeType::SafeDowngrade),
            (true, false, _) | (false, _, 1) => Some(UpgradeType::Upgrade),
            (false, _, 3) => Some(UpgradeType::UnsafeDowngrade),
            _ => None,
        }
    }
}

/// Returns the records with a new cluster's feature levels, which its first active controller writes. The release's
/// defaults apply unless `given` overrides them. Disabled features get no record. Unsupported names and
/// levels in `given` are ignored.
pub(super) fn initial_levels(release: Release, given: &VecMap<String, i16>) -> Vec<MetadataRecord> {
    let supported =
        |name: &str| given.get(name).copied().filter(|level| release.supported_levels(name).contains(*level));
    let mut records = Vec::new();
    for name in release.features().filter(|name| *name != KRAFT_VERSION) {
        let level = release.initial_level(name, supported);
        if level > 0 {
            records.push(FeatureLevelRecord { name: name.into(), level }.into());
        }
    }
    records
}

/// Handles an UpdateFeatures request of the given version. Errors: INVALID_UPDATE_VERSION, INVALID_REQUEST. Source:
/// KIP-584, `FeatureControlManager.updateFeatures`.
///
/// The request is atomic, except for `kraft.version`, which changes as soon as its own update is found valid.
pub(super) fn update_features(
    context: ControllerContext<'_>,
    log: &mut dyn MetadataLog,
    version: i16,
    request: &UpdateFeaturesRequest,
) -> ControllerResult {
    let mut updates: Vec<_> = request.feature_updates.iter().collect();
    if updates.iter().map(|update| update.feature.as_str()).collect::<VecSet<_>>().len() < updates.len() {
        return error_result(&ApiError::new(
            ErrorCode::InvalidRequest,
            "The feature is named more than once.",
        ));
    }
    sort_by_key(&mut updates, |update| hash_map_position(&update.feature));
    let mut records = Vec::new();
    for update in updates {
        let change = Update { context, request, name: &update.feature, level: update.max_version_level };
        match change.apply(UpgradeType::of(update, version), log) {
            Ok(feature_records) => records.extend(feature_records),
            Err(reason) => {
                let message =
                    format!("Invalid update version {} for feature {}. {reason}", change.level, change.name);
                return error_result(&ApiError::new(ErrorCode::InvalidUpdateVersion, message));
            }
        }
    }
    if request.validate_only {
        records.clear();
    }
    let response =
        UpdateFeaturesResponse::default().with_error_message(None).with_results(results(version, request));
    ControllerResult { records, response: response.into() }
}

/// Returns the bucket of a name in a small Java `HashMap`, which is the order in which Kafka processes the updates.
fn hash_map_position(name: &str) -> u32 {
    let hash = crate::group::java_hash(name).cast_unsigned();
    (hash ^ hash >> 16) % 16
}

fn error_result(error: &ApiError) -> ControllerResult {
    let message = format!(
        "The update failed for all features since the following feature had an error: {}",
        error.message
    );
    let response = UpdateFeaturesResponse::default()
        .with_error_code(error.code.code())
        .with_error_message(Some(StrBytes::from_string(message)));
    ControllerResult { records: Vec::new(), response: response.into() }
}

/// Returns the per-feature results of a successful request. A failed one has none.
fn results(version: i16, request: &UpdateFeaturesRequest) -> Vec<UpdatableFeatureResult> {
    if version >= ONE_RESULT_VERSION {
        return Vec::new();
    }
    let result = |update: &FeatureUpdateKey| {
        UpdatableFeatureResult::default().with_feature(update.feature.clone()).with_error_message(None)
    };
    request.feature_updates.iter().map(result).collect()
}

/// The update of one feature in a request.
struct Update<'a> {
    context: ControllerContext<'a>,
    request: &'a UpdateFeaturesRequest,
    name: &'a str,
    level: i16,
}

impl Update<'_> {
    /// Validates the update, and returns the records to write or Kafka's reason for the refusal.
    fn apply(
        &self,
        kind: Option<UpgradeType>,
        log: &mut dyn MetadataLog,
    ) -> Result<Vec<MetadataRecord>, String> {
        let kind = kind.ok_or("The controller does not support the given upgrade type.")?;
        self.check_support()?;
        let current =
            if self.name == KRAFT_VERSION { log.kraft_version() } else { self.finalized(self.name) };
        if self.level == current {
            return Ok(Vec::new());
        } else if self.level > current && kind != UpgradeType::Upgrade {
            return Err("Can't downgrade to a newer version.".into());
        } else if self.level < current {
            self.check_downgrade(kind, current)?;
        }
        if self.name == KRAFT_VERSION {
            let has_effect = self.context.settings.release.behaviour().upgrades_static_quorum;
            if has_effect && !log.make_quorum_dynamic(self.request.validate_only) {
                return Err("Not all of the voters support it.".into());
            }
            // The response waits for this record, and so for the voter set.
            return Ok(vec![NoOpRecord {}.into()]);
        }
        let required = required_metadata_version(self.name, self.level);
        if self.proposed(METADATA_VERSION) < required {
            return Err(format!("It depends on {METADATA_VERSION} level {required}."));
        }
        let is_elr_enabled = self.name == ELIGIBLE_LEADER_REPLICAS && self.level > 0;
        let mut records = if is_elr_enabled { configs::unify_min_isr(self.context) } else { Vec::new() };
        records.push(FeatureLevelRecord { name: self.name.into(), level: self.level }.into());
        Ok(records)
    }

    fn finalized(&self, name: &str) -> i16 {
        self.context.image.features.get(name).copied().unwrap_or(0)
    }

    /// Returns the level that a feature has if the whole request succeeds.
    fn proposed(&self, name: &str) -> i16 {
        let update = self.request.feature_updates.iter().find(|update| update.feature.as_str() == name);
        update.map_or(self.finalized(name), |update| update.max_version_level)
    }

    /// Checks that this controller and every registered broker support the level, whether the broker runs or not.
    ///
    /// Limit (simulation): controllers do not register, so the other controllers are not asked. A run in which
    /// one of them would refuse a level is INCONCLUSIVE.
    fn check_support(&self) -> Result<(), String> {
        if !Release::LATEST.features().any(|name| name == self.name) {
            return Err("Unsupported feature.".into());
        }
        let supported = self.context.settings.release.supported_levels(self.name);
        if !supported.contains(self.level) {
            return Err(format!(
                "The controller only supports versions {}-{}.",
                supported.min, supported.max
            ));
        }
        for broker in self.context.image.brokers.values() {
            let levels =
                broker.features.get(self.name).copied().unwrap_or(SupportedLevels { min: 0, max: 0 });
            if !levels.contains(self.level) {
                return Err(format!(
                    "Broker {} only supports versions {}-{}.",
                    broker.id, levels.min, levels.max
                ));
            }
        }
        Ok(())
    }

    fn check_downgrade(&self, kind: UpgradeType, current: i16) -> Result<(), &'static str> {
        let release = self.context.settings.release;
        if kind == UpgradeType::Upgrade {
            Err(
                "Can't downgrade the version of this feature without setting the upgrade type to either safe or \
                 unsafe downgrade.",
            )
        } else if self.name == KRAFT_VERSION {
            Err("Can't downgrade the version of this feature.")
        } else if self.name == METADATA_VERSION && release.downgrade_loses_metadata(current, self.level) {
            Err("Refusing to perform the requested downgrade because it might delete metadata information.")
        } else {
            Ok(())
        }
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;
    use crate::config::BrokerConfig;
    use crate::defects::DefectSet;
    use crate::ids::{NodeId, Uuid};
    use crate::metadata::{
        ConfigRecord, GROUP_VERSION, MetadataDelta, MetadataImage, NotLeader, RegisterBrokerRecord,
        ResourceType,
    };
    use crate::time::Instant;

    /// A cluster that was formatted by one release. Its controller runs the newest, and its broker a third.
    struct Cluster {
        image: MetadataImage,
        kraft_version: i16,
    }

    impl MetadataLog for i16 {
        fn append(&mut self, _: i32, _: Vec<Bytes>, _: Instant) -> Result<i64, NotLeader> {
            unreachable!("the term writes the records")
        }

        fn kraft_version(&self) -> i16 {
            *self
        }

        fn make_quorum_dynamic(&mut self, _: bool) -> bool {
            *self = 1;
            true
        }
    }

    impl Cluster {
        fn new(formatted_by: &str, broker: &str) -> Cluster {
            let broker: Release = broker.parse().unwrap();
            let features = broker.features().map(|name| (name.to_owned(), broker.supported_levels(name)));
            let mut cluster = Cluster { image: MetadataImage::default(), kraft_version: 0 };
            cluster.apply(initial_levels(formatted_by.parse().unwrap(), &VecMap::new()));
            cluster.apply([RegisterBrokerRecord {
                is_migrating_zk_broker: false,
                broker_id: NodeId(1),
                incarnation_id: Uuid::from_u128(1),
                broker_epoch: 1,
                endpoints: Vec::new(),
                features: features.collect(),
                rack: None,
                fenced: true,
                in_controlled_shutdown: false,
                log_dirs: Vec::new(),
                cordoned_log_dirs: Vec::new(),
            }
            .into()]);
            cluster
        }

        fn apply(&mut self, records: impl IntoIterator<Item = MetadataRecord>) {
            for record in records {
                self.image.apply(0, &record, &mut MetadataDelta::default());
            }
        }

        /// Sends one request, and returns whether it has succeeded.
        fn update(&mut self, levels: &[(&'static str, i16)], upgrade_type: i8) -> bool {
            let updates = levels.iter().map(|(name, level)| {
                let update = FeatureUpdateKey::default().with_feature(StrBytes::from_static_str(name));
                update.with_max_version_level(*level).with_upgrade_type(upgrade_type)
            });
            let request = UpdateFeaturesRequest::default().with_feature_updates(updates.collect());
            let settings = &BrokerConfig::default();
            let defects = &DefectSet::none();
            let context = ControllerContext { image: &self.image, node_id: None, settings, defects };
            let result = update_features(context, &mut self.kraft_version, 1, &request);
            let crate::wire::Response::UpdateFeatures(response) = result.response else {
                panic!("{result:?}")
            };
            self.apply(result.records);
            assert_eq!(response.results.len(), if response.error_code == 0 { levels.len() } else { 0 });
            response.error_code == 0
        }

        fn finalize(&mut self) -> bool {
            let release: Release = "4.4".parse().unwrap();
            self.update(
                &release.features().map(|name| (name, release.default_level(name))).collect::<Vec<_>>(),
                1,
            )
        }
    }

    #[test]
    fn a_new_cluster_has_the_levels_of_its_release_unless_overridden() {
        let given = [(ELIGIBLE_LEADER_REPLICAS, 0), (GROUP_VERSION, 99), ("what", 1)];
        let given = given.map(|(name, level)| (name.to_owned(), level)).into_iter().collect();
        let record = |name: &str, level| FeatureLevelRecord { name: name.into(), level }.into();
        let expected =
            [record(METADATA_VERSION, 27), record(GROUP_VERSION, 1), record("transaction.version", 2)];
        assert_eq!(initial_levels("4.1".parse().unwrap(), &given), expected);
    }

    #[test]
    fn a_refused_request_can_still_raise_kraft_version() {
        for (broker, succeeds, kraft_version) in [("4.4", true, 1), ("4.3", false, 1), ("3.9", false, 0)] {
            let mut cluster = Cluster::new("3.9", broker);
            assert_eq!((cluster.finalize(), cluster.kraft_version), (succeeds, kraft_version), "{broker}");
            assert_eq!(cluster.image.features[METADATA_VERSION], if succeeds { 33 } else { 21 });
        }
    }

    #[test]
    fn only_eligible_leader_replicas_depend_on_the_metadata_version() {
        let mut cluster = Cluster::new("3.9", "4.4");
        assert!(!cluster.update(&[(ELIGIBLE_LEADER_REPLICAS, 1)], 1));
        assert!(!cluster.update(&[("unknown", 1)], 1));
        assert!(cluster.update(&[(GROUP_VERSION, 1)], 1));
        assert!(cluster.update(&[(ELIGIBLE_LEADER_REPLICAS, 1), (METADATA_VERSION, 23)], 1));
    }

    #[test]
    fn a_downgrade_must_not_lose_metadata_or_make_the_quorum_static() {
        assert!(Cluster::new("4.2", "4.4").update(&[(METADATA_VERSION, 25)], 2));
        assert!(!Cluster::new("4.2", "4.4").update(&[(METADATA_VERSION, 22)], 3));
        assert!(!Cluster::new("4.4", "4.4").update(&[(METADATA_VERSION, 30)], 3));
        assert!(!Cluster { kraft_version: 1, ..Cluster::new("4.4", "4.4") }.update(&[(KRAFT_VERSION, 0)], 3));
    }

    #[test]
    fn enabling_elr_replaces_the_min_isr_of_brokers_with_that_of_the_controller() {
        let min_isr = |resource_name: &str, value: &str| {
            let name = "min.insync.replicas".to_owned();
            let value = Some(value.to_owned());
            ConfigRecord {
                resource_type: ResourceType::Broker,
                resource_name: resource_name.into(),
                name,
                value,
            }
            .into()
        };
        for (default, expected) in [(None, "1"), (Some("3"), "3")] {
            let mut cluster = Cluster::new("4.0", "4.4");
            cluster.apply(default.map(|value| min_isr("", value)).into_iter().chain([min_isr("1", "2")]));
            assert!(cluster.update(&[(ELIGIBLE_LEADER_REPLICAS, 1)], 1));
            assert_eq!(cluster.image.broker_config(None)["min.insync.replicas"], expected);
            assert!(cluster.image.broker_config(Some(NodeId(1))).is_empty());
        }
    }
}
