//! The changes of dynamic configs and quotas that count.
//!
//! A metadata record only tells when a requested value took effect. A value that was not requested is ignored, and
//! a request that succeeded counts even without a record. The plan lacks the requests of external clients and of
//! MirrorMaker, so their values are those of the records.

use std::collections::BTreeMap;

use broker::TRANSACTION_STATE_TOPIC;
use broker::config::ThrottleSide;
use broker::group::OFFSETS_TOPIC;
use broker::ids::NodeId;
use broker::metadata::{ELIGIBLE_LEADER_REPLICAS, QuotaEntity, QuotaName};
use broker::share::SHARE_STATE_TOPIC;
use broker::tiered::{REMOTE_METADATA_TOPIC, metadata_topic_configs};
use broker::trace::{ConfigResource, MetadataEvent, Observation};
use plan::Plan;
use plan::history::HistoryEvent;
use plan::trace::{EventData, TraceEvent, WorldEvent};
use scenarios::model::{AlterTarget, ConfigMap, Operation};

use super::{Model, ModelStep};

const MIN_ISR: &str = "min.insync.replicas";

/// Values by name of the config; `None` removes one.
type Edits = Vec<(String, Option<String>)>;

/// Returns whether a config is the rate or the list of replicas of a replication throttle.
pub fn is_throttle_config(name: &str) -> bool {
    ThrottleSide::ALL.iter().any(|side| name == side.rate_config() || name == side.replicas_config())
}

/// Returns the owner of the quotas of a `client.id`, or of the default quotas.
pub(super) fn quota_resource(client: Option<&str>) -> ConfigResource {
    let client_id = client.map_or(QuotaName::Default, |id| QuotaName::Named(id.to_owned()));
    ConfigResource::Quota(QuotaEntity { client_id, ..QuotaEntity::default() }.to_string())
}

/// Returns the configs with which each topic is created, internal topics included.
pub(super) fn initial_overrides(plan: &Plan) -> BTreeMap<String, ConfigMap> {
    let broker = plan.first_broker_config();
    let internal = [
        (OFFSETS_TOPIC, "cleanup.policy", "compact".to_owned()),
        (TRANSACTION_STATE_TOPIC, "cleanup.policy", "compact".to_owned()),
        (TRANSACTION_STATE_TOPIC, "unclean.leader.election.enable", "false".to_owned()),
        (TRANSACTION_STATE_TOPIC, MIN_ISR, broker.transaction_topic_min_isr.to_string()),
        (SHARE_STATE_TOPIC, "cleanup.policy", "delete".to_owned()),
        (SHARE_STATE_TOPIC, "retention.ms", "-1".to_owned()),
        (SHARE_STATE_TOPIC, MIN_ISR, broker.share_topic_min_isr.to_string()),
    ];
    let remote = metadata_topic_configs(broker).map(|(name, value)| (REMOTE_METADATA_TOPIC, name, value));
    let mut topics: BTreeMap<String, ConfigMap> = BTreeMap::new();
    for (topic, name, value) in internal.into_iter().chain(remote) {
        topics.entry(topic.to_owned()).or_default().insert(name.to_owned(), value);
    }
    topics.extend(plan.topics.iter().map(|topic| (topic.name.clone(), topic.config.clone())));
    topics
}

/// Returns what has changed once an operation has succeeded.
fn effect_of(operation: &Operation) -> Option<(ConfigResource, Edits)> {
    match operation {
        Operation::Alter { whose, config } => {
            let resource = match whose {
                AlterTarget::Topic(topic) => ConfigResource::Topic(topic.clone()),
                AlterTarget::Broker(broker) => ConfigResource::Broker(NodeId(*broker as i32)),
                AlterTarget::Brokers => ConfigResource::Brokers,
            };
            Some((resource, config.iter().map(|(name, value)| (name.clone(), Some(value.clone()))).collect()))
        }
        Operation::Quota { client, rates } => {
            let rates =
                rates.iter().map(|(name, rate)| (name.clone(), (*rate > 0).then(|| rate.to_string())));
            Some((quota_resource(client.as_deref()), rates.collect()))
        }
        Operation::Reassign { partition, throttle: Some(_), .. } => {
            let lists =
                ThrottleSide::ALL.map(|side| (side.replicas_config().to_owned(), Some(String::new())));
            Some((ConfigResource::Topic(partition.topic.clone()), lists.into()))
        }
        _ => None,
    }
}

impl Model {
    /// Processes an event before [`Model::firings`] has seen it.
    pub(super) fn track_config_changes(&mut self, event: &TraceEvent, step: &ModelStep) {
        match &event.data {
            EventData::Client(HistoryEvent::Operated { fault, n, refused: None, .. }) => {
                let request =
                    self.firings.requests().rfind(|(firing, _)| (&firing.id, firing.n) == (fault, *n));
                if let Some((firing, operation)) = request
                    && firing.start.event != self.settings.last_request
                    && let Some((resource, edits)) = effect_of(operation)
                {
                    self.edit_configs(&resource, edits);
                }
            }
            EventData::Node(Observation::MetadataCommitted { record, .. }) if step.is_new_metadata => {
                match record {
                    MetadataEvent::ConfigChanged { resource, name, value } => {
                        self.on_config_record(resource, (name.clone(), value.clone()))
                    }
                    // A client may have created it, without overrides. Those of the plan follow in the same batch.
                    MetadataEvent::TopicCreated { topic, .. } if self.is_topic_deleted(topic) => {
                        self.change_configs(&ConfigResource::Topic(topic.clone()), ConfigMap::clear)
                    }
                    _ => {}
                }
            }
            EventData::World(WorldEvent::Installed { release }) => {
                if let Some(host) = event.host {
                    self.change_release(host, *release);
                }
            }
            EventData::World(_) => self.is_settling |= event.starts_settle_phase(),
            _ => {}
        }
    }

    fn on_config_record(&mut self, resource: &ConfigResource, edit: (String, Option<String>)) {
        // The operator works on one request at a time, and an `alter` takes effect as a whole.
        let current = self.firings.requests().find(|(firing, _)| firing.end.is_none());
        if let Some((firing, operation @ Operation::Alter { .. })) = current
            && let Some((edited, edits)) = effect_of(operation)
            && edited == *resource
            && edits.contains(&edit)
        {
            self.settings.last_request = firing.start.event;
            self.edit_configs(resource, edits);
        } else if let Some(topic) = resource.topic().filter(|topic| self.is_topic_deleted(topic))
            && let Some(planned) = self.config.plan.topic(topic).map(|topic| topic.config.clone())
            && !self.config.has_external_clients
        {
            self.change_configs(resource, |values| *values = planned);
        } else if self.is_config_requested(resource, &edit.0, edit.1.as_deref()) {
            self.edit_configs(resource, vec![edit]);
        }
    }

    fn edit_configs(&mut self, resource: &ConfigResource, edits: Edits) {
        self.change_configs(resource, |values| {
            for (name, value) in edits {
                match value {
                    Some(value) => values.insert(name, value),
                    None => values.remove(&name),
                };
            }
        });
    }

    /// Returns whether the plan, or the operator so far, has asked for this value of a config. A broker may apply an attempt
    /// that has timed out after the requests that followed it.
    pub fn is_config_requested(&self, resource: &ConfigResource, name: &str, value: Option<&str>) -> bool {
        let is_rate = |rate: u64| is_throttle_config(name) && value == Some(&rate.to_string());
        let is_unlimited = is_rate(i64::MAX as u64);
        let is_set_by = |operation: &Operation| match (operation, resource.topic()) {
            (Operation::Reassign { partition, throttle: Some(_), .. }, Some(topic)) => {
                is_throttle_config(name) && partition.topic == topic
            }
            (_, None) if operation.may_enable(ELIGIBLE_LEADER_REPLICAS) => {
                name == MIN_ISR && self.is_unified_min_isr(resource, value)
            }
            (Operation::Reassign { throttle: Some(rate), .. }, None) => is_unlimited || is_rate(*rate),
            _ => effect_of(operation).is_some_and(|(edited, edits)| {
                edited == *resource && edits.contains(&(name.to_owned(), value.map(str::to_owned)))
            }),
        };
        let is_throttle_lifted_by_settle = is_unlimited && self.is_settling;
        let is_set_at_creation =
            || resource.topic().is_some_and(|topic| self.is_set_by_creator(topic, name, value));
        let is_set_by_operator = || self.firings.requests().any(|(_, operation)| is_set_by(operation));
        self.config.has_external_clients
            || is_throttle_lifted_by_settle
            || is_set_at_creation()
            || is_set_by_operator()
    }

    /// Returns whether enabling eligible leader replicas gives a resource this `min.insync.replicas`: no broker keeps
    /// its own, and a cluster without a default gets the value in a controller's file (KIP-966).
    fn is_unified_min_isr(&self, resource: &ConfigResource, value: Option<&str>) -> bool {
        let plan = &self.config.plan;
        let is_of_controller = |host: plan::HostId| {
            value == Some(&plan.hosts[host.0 as usize].config.typed().min_insync_replicas.to_string())
        };
        match resource {
            ConfigResource::Broker(_) => value.is_none(),
            ConfigResource::Brokers => plan.controllers().into_iter().any(is_of_controller),
            _ => false,
        }
    }

    /// Returns whether the creator of a topic may give it this value. Any broker may create the topic of a coordinator,
    /// with its own `min.insync.replicas` (`AutoTopicCreationManager`).
    fn is_set_by_creator(&self, topic: &str, name: &str, value: Option<&str>) -> bool {
        let is_min_isr = |count: i32| name == MIN_ISR && value == Some(&count.to_string());
        match (topic, self.config.plan.topic(topic)) {
            (OFFSETS_TOPIC | REMOTE_METADATA_TOPIC, _) => false,
            (TRANSACTION_STATE_TOPIC, _) => {
                self.config.nodes().any(|node| is_min_isr(node.transaction_topic_min_isr))
            }
            (SHARE_STATE_TOPIC, _) => self.config.nodes().any(|node| is_min_isr(node.share_topic_min_isr)),
            (_, Some(planned)) if !self.config.is_copy(topic) => {
                self.partition_count(topic) == 0 && planned.config.get(name).map(String::as_str) == value
            }
            _ => self.config.plan.has_other_clusters(),
        }
    }
}
