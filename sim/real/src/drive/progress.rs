//! Tracks how far clients have written and read. Topics and groups have the plan's names, without the run's
//! prefix.

use broker::collections::VecMap;
use broker::ids::{Offset, TopicPartition};
use plan::Plan;

use super::clients::{Client, Role};

#[derive(Default)]
pub struct Progress {
    /// The number of acknowledged records, by topic.
    pub acked: VecMap<String, i64>,
    /// The end offset of each partition, as seen by the final verifying consumers.
    pub ends: VecMap<TopicPartition, Offset>,
    /// The minimum end offset of each partition, given the acknowledged records.
    min_ends: VecMap<TopicPartition, Offset>,
    /// The offset at which each consumer or group last caught up with a partition.
    reached: VecMap<(String, TopicPartition), Offset>,
}

/// Returns every partition of a plan.
pub fn partitions(plan: &Plan) -> impl Iterator<Item = TopicPartition> + '_ {
    plan.topics
        .iter()
        .flat_map(|topic| (0..topic.partitions as i32).map(|n| TopicPartition::new(&*topic.name, n)))
}

impl Progress {
    /// Notes that a record was acknowledged or its transaction committed.
    pub fn on_written(&mut self, partition: &TopicPartition, offset: Option<Offset>) {
        let min_ends = self.min_ends.entry(partition.clone()).or_default();
        *min_ends = offset.map_or(0, |offset| offset.saturating_add(1)).max(*min_ends);
    }

    pub fn on_caught_up(&mut self, client: &Client, partition: TopicPartition, offset: Offset) {
        match &client.role {
            Role::Verifier => self.ends.insert(partition, offset),
            Role::Member { group } => self.reached.insert((group.clone(), partition), offset),
            _ => self.reached.insert((client.name.clone(), partition), offset),
        };
    }

    /// Returns whether the final verifying consumer has not yet reached the last acknowledged offset.
    pub fn is_verifier_behind(&self, partition: &TopicPartition) -> bool {
        self.ends.get(partition) < self.min_ends.get(partition)
    }

    /// Returns a consumer or group that has not read to the end of a partition, with that partition.
    pub fn lagging_consumer(&self, plan: &Plan) -> Option<(String, TopicPartition)> {
        self.ends.iter().find_map(|(partition, end)| {
            let is_listed = |list: &Vec<u32>| list.contains(&(partition.partition as u32));
            let consumers = plan.consumers.iter().filter(|consumer| {
                *consumer.topic == *partition.topic && consumer.partitions.as_ref().is_none_or(is_listed)
            });
            let members = plan
                .members
                .iter()
                .filter(|member| member.topics.iter().any(|topic| **topic == *partition.topic));
            let names = consumers
                .map(|consumer| plan.host_name(consumer.host))
                .chain(members.map(|member| &*member.group));
            let goal = self.min_ends.get(partition).min(Some(end));
            names
                .map(|name| (name.to_owned(), partition.clone()))
                .find(|reader| self.reached.get(reader) < goal)
        })
    }
}
