//! The topics with which a real run and its simulations start.
//!
//! They include the coordinators' topics, whose placement decides which groups and transactions a fault affects.

use std::collections::BTreeMap;

use broker::group::OFFSETS_TOPIC;
use broker::wire::messages::TopicName;
use broker::{TRANSACTION_STATE_TOPIC, auto_created_topic};
use engine::client::SlowRecordsSeen;
use engine::host::Program;
use plan::{HostId, Plan, PlannedTopic};
use run::{KafkaPrograms, ProgramFactory, RunError};

use crate::remote::text;

/// The standard programs, with a setup client that creates these topics.
pub(super) struct InitialTopics(pub Vec<PlannedTopic>);

impl InitialTopics {
    /// Returns the topics of a plan, and the internal ones that it needs and has enough brokers for.
    pub fn of(plan: &Plan) -> InitialTopics {
        let mut topics = Vec::new();
        for (name, is_used) in
            [(OFFSETS_TOPIC, plan.has_group_members()), (TRANSACTION_STATE_TOPIC, plan.has_transactions())]
        {
            let topic = auto_created_topic(&TopicName(text(name)), plan.first_broker_config());
            if is_used && topic.replication_factor as usize <= plan.initial_broker_count() {
                let configs = topic.configs.into_iter();
                topics.push(PlannedTopic {
                    name: name.to_owned(),
                    partitions: topic.num_partitions as u32,
                    replication_factor: topic.replication_factor as u32,
                    assignment: None,
                    config: configs
                        .map(|config| (config.name.to_string(), config.value.unwrap_or_default().to_string()))
                        .collect(),
                });
            }
        }
        topics.extend(plan.topics.iter().cloned());
        InitialTopics(topics)
    }

    /// Fixes the replicas of every topic. Returns `None` if the assignment is for other topics.
    pub fn with_assignment(mut self, assignment: &BTreeMap<String, Vec<Vec<u32>>>) -> Option<InitialTopics> {
        for topic in &mut self.0 {
            let replicas =
                assignment.get(&topic.name).filter(|all| all.len() == topic.partitions as usize)?;
            topic.assignment = Some(replicas.clone());
        }
        Some(self)
    }
}

impl ProgramFactory for InitialTopics {
    fn program(
        &self,
        plan: &Plan,
        host: HostId,
        seen: &SlowRecordsSeen,
    ) -> Result<Box<dyn Program>, RunError> {
        if host == plan.setup {
            return KafkaPrograms.program(&Plan { topics: self.0.clone(), ..plan.clone() }, host, seen);
        }
        KafkaPrograms.program(plan, host, seen)
    }
}
