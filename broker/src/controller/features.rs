//! The cluster's finalized feature levels (KIP-584, KIP-778, KIP-1022).

use super::ControllerResult;
use super::api_error::ApiError;
use crate::collections::{VecMap, VecSet};
use crate::metadata::{
    FEATURES, Feature, FeatureLevelRecord, METADATA_VERSION, MetadataImage, MetadataRecord, find_feature,
};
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

/// Returns the records with a new cluster's feature levels, which its first active controller writes. Kafka's
/// defaults apply unless `overrides` overrides them. Disabled features get no record. Unsupported names and
/// levels in `overrides` are ignored.
pub(super) fn initial_levels(overrides: &VecMap<String, i16>) -> Vec<MetadataRecord> {
    let level_of = |feature: &Feature| {
        let supported = |level: &i16| feature.supports(*level);
        overrides.get(feature.name).copied().filter(supported).unwrap_or(feature.initial)
    };
    FEATURES
        .iter()
        .map(|feature| FeatureLevelRecord { name: feature.name.into(), level: level_of(feature) })
        .filter(|record| record.level > 0)
        .map(MetadataRecord::from)
        .collect()
}

/// Handles an UpdateFeatures request of the given version atomically. Errors: INVALID_UPDATE_VERSION,
/// INVALID_REQUEST. Source: KIP-584, `FeatureControlManager.updateFeatures`.
///
/// Differs from Kafka (affects results): `metadata.version` is never downgraded (Kafka allows it if no
/// metadata is lost), and raising `eligible.leader.replicas.version` does not rewrite `min.insync.replicas`.
pub(super) fn update_features(
    image: &MetadataImage,
    version: i16,
    request: &UpdateFeaturesRequest,
) -> ControllerResult {
    let mut seen = VecSet::new();
    let mut records = Vec::new();
    for update in &request.feature_updates {
        let record = if seen.insert(update.feature.as_str()) {
            check_update(image, version, update)
        } else {
            Err(ApiError::new(ErrorCode::InvalidRequest, "The feature is named more than once."))
        };
        match record {
            Ok(record) => records.extend(record.map(MetadataRecord::from)),
            Err(error) => return error_result(&error),
        }
    }
    if request.validate_only {
        records.clear();
    }
    let response =
        UpdateFeaturesResponse::default().with_error_message(None).with_results(results(version, request));
    ControllerResult { records, response: response.into() }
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

/// Validates one feature update and returns the record to write, or `None` if the level is unchanged.
fn check_update(
    image: &MetadataImage,
    version: i16,
    update: &FeatureUpdateKey,
) -> Result<Option<FeatureLevelRecord>, ApiError> {
    let (name, wanted) = (update.feature.as_str(), update.max_version_level);
    let invalid = |reason: &str| {
        let message = format!("Invalid update version {wanted} for feature {name}. {reason}");
        Err(ApiError::new(ErrorCode::InvalidUpdateVersion, message))
    };
    let Some(kind) = UpgradeType::of(update, version) else {
        return invalid("The controller does not support the given upgrade type.");
    };
    let Some(feature) = find_feature(name) else { return invalid("Unsupported feature.") };
    if !feature.supports(wanted) {
        let levels = feature.supported;
        return invalid(&format!("The controller only supports versions {}-{}.", levels.min, levels.max));
    }
    let unable = image.brokers.values().find(|broker| {
        let levels = broker.features.get(name).map_or((0, 0), |levels| (levels.min, levels.max));
        wanted != 0 && !(levels.0..=levels.1).contains(&wanted)
    });
    if let Some(broker) = unable {
        return invalid(&format!("Broker {} does not support this version.", broker.id));
    }
    let current = image.features.get(name).copied().unwrap_or(0);
    match (wanted.cmp(&current), kind) {
        (std::cmp::Ordering::Less, UpgradeType::Upgrade) => invalid(
            "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe \
             downgrade.",
        ),
        (std::cmp::Ordering::Greater, UpgradeType::SafeDowngrade | UpgradeType::UnsafeDowngrade) => {
            invalid("Can't downgrade to a newer version.")
        }
        (std::cmp::Ordering::Less, _) if name == METADATA_VERSION => invalid(
            "Refusing to perform the requested downgrade because it might delete metadata information.",
        ),
        (std::cmp::Ordering::Equal, _) => Ok(None),
        _ => Ok(Some(FeatureLevelRecord { name: name.into(), level: wanted })),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn levels(records: Vec<MetadataRecord>) -> Vec<(String, i16)> {
        let level = |record| match record {
            MetadataRecord::FeatureLevel(r) => (r.name, r.level),
            other => panic!("{other:?}"),
        };
        records.into_iter().map(level).collect()
    }

    #[test]
    fn only_a_successful_update_has_results() {
        for (feature, count) in [("group.version", 1), ("unknown", 0)] {
            let update = FeatureUpdateKey::default()
                .with_feature(StrBytes::from_static_str(feature))
                .with_max_version_level(1);
            let request = UpdateFeaturesRequest::default().with_feature_updates(vec![update]);
            let response = update_features(&MetadataImage::default(), 1, &request).response;
            let crate::wire::Response::UpdateFeatures(response) = response else { panic!("{response:?}") };
            assert_eq!(response.results.len(), count, "{response:?}");
        }
    }

    #[test]
    fn a_new_cluster_has_kafkas_default_levels_unless_overridden() {
        let own = |name: &str, level| (name.to_string(), level);
        let defaults = levels(initial_levels(&VecMap::new()));
        assert_eq!(defaults[0], own("metadata.version", 33));
        assert!(defaults.contains(&own("eligible.leader.replicas.version", 1)));
        let overrides =
            [own("eligible.leader.replicas.version", 0), own("group.version", 99), own("what", 1)];
        let ours = levels(initial_levels(&overrides.into_iter().collect()));
        assert_eq!(
            ours,
            [
                own("metadata.version", 33),
                own("transaction.version", 2),
                own("group.version", 1),
                own("streams.version", 1)
            ]
        );
    }
}
