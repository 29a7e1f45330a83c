//! The check of the configs of copies, as the clusters have committed them.

use broker::ids::TopicPartition;
use broker::time::Instant;
use plan::history::{HistoryEvent, MirrorEvent};
use plan::trace::EventData;
use scenarios::model::{AlterTarget, Operation};
use state::sites::{Flow, SiteModel, TopicConfigs as Overrides};
use thiserror::Error;

use super::{SiteCheck, violation};
use crate::Findings;
use crate::anomaly::ObservedAnomaly;

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum ConfigViolation {
    #[error("created the copy of {topic} without {name}, which the topic overrides with {value}")]
    OverrideMissing { topic: String, name: String, value: String },
    #[error("created the copy of {topic} without retention.ms, expected it by use.defaults.from=source")]
    SourceDefaultMissing { topic: String },
    #[error("created the copy of {topic} with {replicas} replicas, expected replication.factor={factor}")]
    WrongReplicationFactor { topic: String, replicas: usize, factor: usize },
    #[error("created {excess}, expected only the {count} partitions of {topic}")]
    ExcessPartition { excess: TopicPartition, count: i32, topic: String },
    #[error("changed {name} of the copy of {topic}, which config.properties.exclude lists")]
    ExcludedConfigChanged { name: String, topic: String },
}

/// The prefixes of the broker configs that provide the default of a topic config which is copied.
const TOPIC_DEFAULTS: [&str; 3] = ["log.", "message.", "compression."];

/// A copy is created with the overrides of its source, so that no default deletes its records before the first config
/// sync (KAFKA-12254). No excluded config is ever changed.
#[derive(Debug, Default)]
pub struct TopicConfigs;

impl SiteCheck for TopicConfigs {
    fn check(sites: &SiteModel, findings: &mut Findings) {
        for flow in &sites.flows {
            for (topic, name) in
                flow.topics.iter().filter(|(topic, _)| !flow.config().is_heartbeats_topic(topic))
            {
                let Some(source) = sites.configs.get(&(flow.planned.from, topic.to_string())) else {
                    continue;
                };
                let Some(target) = sites.configs.get(&(flow.planned.to, name.to_string())) else { continue };
                let copy = TopicCopy { sites, flow, topic, name, source, target };
                findings.count_comparison(1);
                findings.anomalies.extend(copy.excluded_change());
                if !copy.is_refused() {
                    findings.anomalies.extend(copy.wrong_creation());
                }
            }
        }
    }
}

/// A topic and its copy.
struct TopicCopy<'a> {
    sites: &'a SiteModel,
    flow: &'a Flow,
    topic: &'a str,
    /// The name of the copy.
    name: &'a str,
    source: &'a Overrides,
    target: &'a Overrides,
}

impl TopicCopy<'_> {
    fn violation(&self, at: Instant, problem: ConfigViolation) -> Option<ObservedAnomaly> {
        Some(violation(self.sites, self.flow, at, problem))
    }

    /// Returns the name of each override that either topic has had.
    fn names(&self) -> impl Iterator<Item = &String> {
        [self.source, self.target]
            .into_iter()
            .flat_map(|topic| topic.current.keys().chain(topic.deleted.keys()))
    }

    fn is_declared(&self) -> bool {
        self.sites.plans[self.flow.planned.to].topics.iter().any(|topic| topic.name == self.name)
    }

    /// Returns whether the target has refused a request for a reason: a fault, or a config that only the source supports.
    fn is_refused(&self) -> bool {
        let source = &self.sites.plans[self.flow.planned.from];
        let target = &self.sites.plans[self.flow.planned.to];
        let differs = source.has_tiered_storage() || source.is_zookeeper_mode() != target.is_zookeeper_mode();
        self.flow.requests.iter().any(|event| {
            matches!(&event.data, EventData::Client(HistoryEvent::Mirror(MirrorEvent::TopicConfigsRefused { topic, .. })) if **topic == *self.topic)
                && (differs || self.flow.interruptions.affect(event.at))
        })
    }

    fn wrong_creation(&self) -> Option<ObservedAnomaly> {
        let topic = self.topic;
        let created = self.target.created_at;
        let config = self.flow.config();
        if self.is_declared()
            || self.sites.plans[self.flow.planned.to].deletes_topic(self.name)
            || created < self.source.created_at
        {
            return None;
        }
        for name in self.names().filter(|name| config.copies_config(name)) {
            let values = self.source.values(name, self.source.created_at..=created);
            if let Some(Some(value)) = values.last()
                && !values.contains(&None)
                && !values.contains(&self.target.values(name, created..=created)[0])
            {
                return self.violation(
                    created,
                    ConfigViolation::OverrideMissing {
                        topic: topic.to_owned(),
                        name: name.clone(),
                        value: value.to_string(),
                    },
                );
            }
        }
        if config.uses_source_defaults
            && self.has_builtin_defaults()
            && config.copies_config("retention.ms")
            && self.target.values("retention.ms", created..=created) == [None]
        {
            let problem = ConfigViolation::SourceDefaultMissing { topic: topic.to_owned() };
            return self.violation(created, problem);
        }
        if let Some(anomaly) = self.excess_partition() {
            return Some(anomaly);
        }
        let (_, replicas) = self
            .sites
            .logs_of(self.flow.planned.to, &TopicPartition::new(self.name, 0))
            .next()?
            .history
            .created?;
        let factor = usize::try_from(config.replication_factor).ok().filter(|factor| *factor != replicas)?;
        self.violation(
            created,
            ConfigViolation::WrongReplicationFactor { topic: topic.to_owned(), replicas, factor },
        )
    }

    /// Returns the first partition of the copy that the source never had, and that no other client can have created.
    fn excess_partition(&self) -> Option<ObservedAnomaly> {
        let sites = self.sites;
        let planned = &self.flow.planned;
        let plan = &sites.plans[planned.to];
        if self.flow.config().is_identity_policy
            || plan.operations().any(|operation| matches!(operation, Operation::AddPartitions { .. }))
        {
            return None;
        }
        let originals = sites.logs(planned.from).filter(|log| *log.id.partition.topic == *self.topic);
        let count = originals.map(|log| log.id.partition.partition + 1).max()?;
        let excess = TopicPartition::new(self.name, count.max(plan.first_broker_config().num_partitions));
        let (at, _) = sites.logs_of(planned.to, &excess).next()?.history.created?;
        self.violation(at, ConfigViolation::ExcessPartition { excess, count, topic: self.topic.to_owned() })
    }

    /// Returns whether the source describes a config that its topic does not override as `DEFAULT_CONFIG`, so that
    /// `use.defaults.from` applies to it.
    fn has_builtin_defaults(&self) -> bool {
        let plan = &self.sites.plans[self.flow.planned.from];
        let mut names = plan.hosts.iter().flat_map(|host| host.config.keys());
        let alters_brokers = plan.operations().any(|operation| {
            matches!(operation, Operation::Alter { whose: AlterTarget::Brokers | AlterTarget::Broker(_), .. })
        });
        !(alters_brokers || names.any(|name| TOPIC_DEFAULTS.iter().any(|prefix| name.starts_with(prefix))))
    }

    /// Returns the first value of an excluded config that the target's own plan does not give to the copy.
    fn excluded_change(&self) -> Option<ObservedAnomaly> {
        let plan = &self.sites.plans[self.flow.planned.to];
        let mut planned: Vec<_> =
            plan.topics.iter().filter(|topic| topic.name == self.name).map(|topic| &topic.config).collect();
        for operation in plan.operations() {
            match operation {
                Operation::Alter { config, .. } => planned.push(config),
                Operation::Reassign { throttle: Some(_), .. } => return None,
                _ => {}
            }
        }
        self.names().filter(|name| !self.flow.config().copies_config(name)).find_map(|name| {
            let mut changes = self.target.history.iter().skip_while(|(_, all)| !all.contains_key(name));
            let (at, _) = changes.find(|(_, all)| {
                !all.contains_key(name) || planned.iter().all(|config| config.get(name) != all.get(name))
            })?;
            self.violation(
                *at,
                ConfigViolation::ExcludedConfigChanged { name: name.clone(), topic: self.topic.to_owned() },
            )
        })
    }
}
