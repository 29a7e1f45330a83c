//! The part of a plan that concerns tiered storage (KIP-405).

use broker::config::{TopicConfig, check_tiering};
use broker::defects::TieringDefect;
use broker::tiered::REMOTE_METADATA_TOPIC;
use scenarios::model::{ConfigMap, Correction, FaultAction, Operation, Ppm, Scenario};

use super::{Plan, PlanError, ReplicationKeys};

const SYSTEM_ENABLE: &str = "remote.log.storage.system.enable";

/// Returns the config of a dedicated controller. It validates topic configs, so it shares the brokers' switch.
pub(super) fn controller_config(scenario: &Scenario) -> ConfigMap {
    let mut config = scenario.controller_config.clone();
    if let Some(value) = scenario.broker_config.get(SYSTEM_ENABLE) {
        config.entry(SYSTEM_ENABLE.to_owned()).or_insert_with(|| value.clone());
    }
    config
}

/// The topic configs that Kafka 3.9 refuses with ZooKeeper (KIP-950) or does not have (KIP-1241).
///
/// Limit (ZooKeeper mode): `serve` accepts the topic configs of tiered storage that need KRaft from its
/// clients. Only a scenario that has them is refused.
const KRAFT_ONLY: [&str; 4] = [
    "remote.log.copy.disable",
    "remote.log.delete.on.disable",
    "remote.copy.lag.ms",
    "remote.copy.lag.bytes",
];

/// Checks that no topic and no operator uses a config of tiered storage that needs KRaft.
fn check_zookeeper_mode(scenario: &Scenario) -> Result<(), PlanError> {
    let mut configs: Vec<_> = scenario.topics.iter().map(|topic| (&topic.config, topic.span)).collect();
    for fault in &scenario.faults {
        if let FaultAction::Operate { operation: Operation::Alter { config, .. }, .. } = &fault.action {
            if config.get("remote.storage.enable").is_some_and(|value| value == "false") {
                let reason =
                    "turning tiered storage off is not simulated with ZooKeeper: use KRaft".to_owned();
                return Err(PlanError::TieredStorage { reason, span: Some(fault.span) });
            }
            configs.push((config, fault.span));
        }
    }
    for (config, span) in configs {
        if let Some(name) =
            KRAFT_ONLY.iter().find(|name| config.get(**name).is_some_and(|value| value != "false"))
        {
            let reason = format!(
                "Kafka 3.9 with ZooKeeper refuses {name} with INVALID_CONFIG: remove it, or use KRaft"
            );
            return Err(PlanError::TieredStorage { reason, span: Some(span) });
        }
    }
    Ok(())
}

impl Plan {
    /// Returns whether the brokers have tiered storage.
    pub fn has_tiered_storage(&self) -> bool {
        self.first_broker_config().has_tiered_storage
    }

    /// Returns the defects of tiered storage that the scenario corrects.
    pub(crate) fn corrected_tiering(&self) -> impl Iterator<Item = TieringDefect> {
        self.infrastructure.tiered_storage.corrected.iter().map(|correction| match correction {
            Correction::TieringReenabled => TieringDefect::Reenabled,
            Correction::DivergentRemoteRead => TieringDefect::DivergentRead,
            Correction::StaleUploadOffset => TieringDefect::StaleUploadOffset,
        })
    }

    /// Checks that the cluster accepts the tiered topics and can create the metadata topic.
    pub(super) fn check_tiered_storage(&self, scenario: &Scenario) -> Result<(), PlanError> {
        let refuse = |span, reason| Err(PlanError::TieredStorage { reason, span });
        let broker = self.first_broker_config();
        if self.is_zookeeper_mode() {
            check_zookeeper_mode(scenario)?;
        }
        for topic in self.topics.iter().filter(|topic| topic.config.contains_key("remote.storage.enable")) {
            let name = &topic.name;
            let config = TopicConfig::resolve(broker, &topic.config).unwrap_or_default();
            let span = scenario.topics.iter().find(|table| table.name == *name).map(|table| table.span);
            check_tiering(&config, false, broker)
                .or_else(|why| refuse(span, format!("topic {name} is refused with INVALID_CONFIG: {why}")))?;
        }
        let fault = scenario.faults.iter().find(|fault| matches!(fault.action, FaultAction::ObjectStore(_)));
        let factor = broker.remote_topic_replication_factor;
        let brokers = self.initial_broker_count();
        let has_store_faults = fault.is_some() || scenario.chaos.object_store.is_some();
        let is_tiered = self.has_tiered_storage();
        if !is_tiered && has_store_faults {
            return refuse(
                fault.map(|fault| fault.span),
                format!("an object_store fault needs {SYSTEM_ENABLE} = true in [broker.config]"),
            );
        }
        if is_tiered && factor as usize > brokers {
            return refuse(
                None,
                format!(
                    "the brokers would stop, because {REMOTE_METADATA_TOPIC} cannot be created: lower {}={factor} to the \
                     number of brokers, {brokers}",
                    ReplicationKeys::of(REMOTE_METADATA_TOPIC).factor
                ),
            );
        }
        if is_tiered && self.infrastructure.tiered_storage.errors.0 > Ppm::ONE.0 / 2 {
            return refuse(
                None,
                "`errors` in [tiered_storage] is above 0.5: use an object_store fault for an outage"
                    .to_owned(),
            );
        }
        Ok(())
    }
}
