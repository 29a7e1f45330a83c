//! Follows the loads whose records may be batched, and decides which of them are calm.

use std::sync::Arc;

use broker::collections::{VecMap, sort};
use broker::ids::{Offset, TopicPartition};
use broker::time::{Duration, Instant};
use broker::trace::{MetadataEvent, Observation};
use plan::trace::EventData;
use plan::{Batching, HostId, Plan};

use crate::nemesis::ClusterView;
use crate::world::{CalmLoad, Leaders};

/// The time in which records must be committed and read for their load to count as calm.
const PACE: Duration = Duration::from_secs(1);

/// One partition of a load.
#[derive(Debug)]
struct Partition {
    name: TopicPartition,
    /// The hosts of each consumer and group that reads it, sorted.
    readers: Vec<Arc<[HostId]>>,
    /// Its log end offset at [`Load::measured_at`], if it was still to be read then.
    unread_end: Option<Offset>,
    /// Its log end offset at that time.
    end: Offset,
}

#[derive(Debug)]
struct Load {
    batching: Arc<Batching>,
    partitions: Vec<Partition>,
    /// The time of the last event of its partitions or clients that was not routine.
    disturbed_at: Instant,
    /// When the ends of its partitions were noted, if that was since then.
    measured_at: Option<Instant>,
    /// When its readers first kept up.
    first_kept_up_at: Option<Instant>,
    /// The leaders, while the load is calm.
    leaders: Option<Arc<Leaders>>,
}

impl Load {
    fn new(batching: Batching, plan: &Plan) -> Load {
        let mut partitions = Vec::new();
        for topic in batching.topics.iter().filter_map(|name| plan.topic(name)) {
            let mut groups = VecMap::<&str, Vec<HostId>>::new();
            for member in plan.members.iter().filter(|member| member.topics.contains(&topic.name)) {
                groups.entry(&member.group).or_default().push(member.host);
            }
            groups.values_mut().for_each(|hosts| sort(hosts));
            let groups: Vec<Arc<[HostId]>> = groups.into_values().map(Arc::from).collect();
            let consumers: Vec<_> =
                plan.consumers.iter().filter(|consumer| consumer.topic == topic.name).collect();
            let name: Arc<str> = topic.name.as_str().into();
            for number in 0..topic.partitions {
                let own = consumers
                    .iter()
                    .filter(|consumer| consumer.partitions.as_ref().is_none_or(|all| all.contains(&number)));
                let readers =
                    own.map(|consumer| Arc::from([consumer.host])).chain(groups.iter().cloned()).collect();
                let name = TopicPartition::new(name.clone(), number as i32);
                partitions.push(Partition { name, readers, unread_end: None, end: 0 });
            }
        }
        Load {
            batching: Arc::new(batching),
            partitions,
            disturbed_at: Instant::ZERO,
            measured_at: None,
            first_kept_up_at: None,
            leaders: None,
        }
    }

    /// Notes an event that is not routine. Returns whether the load was calm.
    fn disturb(&mut self, now: Instant) -> bool {
        self.disturbed_at = now;
        self.measured_at = None;
        self.leaders.take().is_some()
    }

    /// Tests whether the records of the last measurement are committed and read, if it is old enough, and measures again.
    fn measure(&mut self, view: &ClusterView, now: Instant) {
        let is_due = self
            .measured_at
            .map_or(now >= self.disturbed_at + self.batching.commit_time, |at| now >= at + PACE);
        if !is_due {
            return;
        }
        let is_read = |partition: &Partition| {
            let readers = partition.readers.iter().map(|hosts| &**hosts);
            partition.unread_end.is_none_or(|end| view.is_read_up_to(&partition.name, end, readers))
        };
        let keeps_up = self.measured_at.replace(now).is_some() && self.partitions.iter().all(is_read);
        // The first commit comes after a part of an interval, so only the second shows the usual lag.
        if !keeps_up || now + PACE < *self.first_kept_up_at.get_or_insert(now) + self.batching.commit_time {
            self.leaders = None;
        } else if self.leaders.is_none() {
            let leader =
                |partition: &Partition| Some((partition.name.clone(), view.settled_leader(&partition.name)?));
            self.leaders = self.partitions.iter().map(leader).collect::<Option<Leaders>>().map(Arc::new);
        }
        for partition in &mut self.partitions {
            let end = view.log_end(&partition.name, None).unwrap_or(0);
            partition.unread_end = Some(end).filter(|end| !keeps_up || *end != partition.end);
            partition.end = end;
        }
    }
}

/// The loads of a plan whose records may be batched.
#[derive(Debug, Default)]
pub(super) struct Loads {
    all: Vec<Load>,
    by_client: VecMap<HostId, usize>,
    by_topic: VecMap<Arc<str>, usize>,
}

impl Loads {
    /// Finds the loads of a plan.
    pub fn new(plan: &Plan) -> Loads {
        let all: Vec<Load> =
            Batching::of(plan).into_iter().map(|batching| Load::new(batching, plan)).collect();
        let numbered = || all.iter().map(|load| &load.batching).zip(0..);
        let clients = numbered().flat_map(|(load, number)| {
            load.producers.iter().chain(&load.readers).map(move |host| (*host, number))
        });
        let topics = numbered()
            .flat_map(|(load, number)| load.topics.iter().map(move |topic| (topic.clone(), number)));
        Loads { by_client: clients.collect(), by_topic: topics.collect(), all }
    }

    /// Returns whether no records may be batched.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Notes an event that is not routine for the loads that it concerns. Returns whether one of them was calm.
    pub fn observe(&mut self, now: Instant, host: Option<HostId>, data: &EventData) -> bool {
        let number = match data {
            EventData::Node(Observation::MetadataCommitted { record, .. }) => match record {
                MetadataEvent::PartitionChanged { log, .. } => self.by_topic.get(&log.partition.topic),
                _ => None,
            },
            _ => host.and_then(|host| self.by_client.get(&host)),
        };
        match (number, data) {
            (Some(number), _) => self.all[*number].disturb(now),
            (None, EventData::World(_)) => self.disturb_all(now),
            (None, _) => false,
        }
    }

    /// Notes an event that concerns every load. Returns whether one was calm.
    pub fn disturb_all(&mut self, now: Instant) -> bool {
        self.all.iter_mut().fold(false, |was_calm, load| load.disturb(now) | was_calm)
    }

    /// Returns the calm loads, in the order of their numbers. Each gets this [`CalmLoad::sync_time`].
    pub fn calm(&mut self, view: &ClusterView, now: Instant, sync_time: Duration) -> Vec<CalmLoad> {
        let calm = self.all.iter_mut().enumerate().filter_map(|(number, load)| {
            load.measure(view, now);
            let leaders = load.leaders.clone()?;
            Some(CalmLoad { number, batching: load.batching.clone(), leaders, sync_time })
        });
        calm.collect()
    }
}
