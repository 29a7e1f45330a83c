//! Measures a run by what a real cluster shows too: the clients' history, the metadata log and the leaders' logs.
//!
//! `writes.rs` follows the producers, and `reads.rs` the consumers and groups.

mod reads;
mod writes;

use std::collections::BTreeSet;

use broker::ids::{LogId, TopicPartition};
use broker::time::Instant;
use broker::trace::{MetadataEvent, Observation, PartitionSnapshot};
use plan::trace::{EventData, HostState, WorldEvent};
use plan::{HostId, Plan};
use reports::model::{InjectedFault, LeaderAndIsr, Observed, Quantity};
use scenarios::model::PhaseKind;
use state::FinalLogs;
use state::run_state::ClusterState;

use self::reads::Reads;
use self::writes::Writes;

/// Returns the host of a partition's leader, if its process runs.
pub(super) fn running_leader(state: &ClusterState, partition: &TopicPartition) -> Option<HostId> {
    state
        .host_of(state.partition(partition)?.leader?)
        .filter(|host| state.cluster.state(*host) == HostState::Up)
}

/// Returns whether a topic is read, and all its producers choose partitions by key.
fn needs_key_order(plan: &Plan, topic: &str) -> bool {
    let has_consumer = plan.consumers.iter().any(|consumer| !consumer.is_verifier && consumer.topic == topic);
    let has_group =
        plan.members.iter().any(|member| member.topics.iter().any(|subscribed| subscribed == topic));
    let mut producers = plan.producers.iter().filter(|producer| producer.topic == topic);
    (has_consumer || has_group) && producers.all(|producer| producer.config.typed().key_hash().is_some())
}

fn topic_subject(topic: &str) -> String {
    format!("topic {topic}")
}

/// The results so far.
#[derive(Default)]
struct Totals {
    observed: Observed,
    /// The time from which waits count: that of the first fault, if the plan has any.
    waits_from: Option<Instant>,
}

impl Totals {
    /// The shortest wait that is kept, in milliseconds.
    const MIN_WAIT_MS: u64 = 100;

    fn entry(&mut self, subject: &str, quantity: Quantity) -> &mut u64 {
        self.observed.measures.entry(subject.to_owned()).or_default().entry(quantity).or_default()
    }

    fn count(&mut self, subject: &str, quantity: Quantity) {
        *self.entry(subject, quantity) += 1;
    }

    fn waited(&mut self, subject: &str, quantity: Quantity, since: Instant, until: Instant) {
        let Some(from) = self.waits_from else { return };
        let time = until.saturating_since(since.max(from)).as_millis() as u64;
        if time >= Self::MIN_WAIT_MS {
            let longest = self.entry(subject, quantity);
            *longest = time.max(*longest);
        }
    }
}

/// The measurement of one run.
pub(super) struct Measurement {
    plan: Plan,
    has_started: bool,
    /// The partitions whose leaders are compared. Those that are created later get their replicas by chance.
    initial_logs: BTreeSet<LogId>,
    writes: Writes,
    reads: Reads,
    totals: Totals,
}

impl Measurement {
    pub fn new(plan: &Plan) -> Measurement {
        let totals =
            Totals { waits_from: plan.faults.is_empty().then_some(Instant::ZERO), ..Totals::default() };
        Measurement {
            plan: plan.clone(),
            has_started: false,
            initial_logs: BTreeSet::new(),
            writes: Writes::default(),
            reads: Reads::new(plan),
            totals,
        }
    }

    /// Processes an event that `state` has seen.
    pub fn observe(&mut self, state: &ClusterState, at: Instant, host: Option<HostId>, data: &EventData) {
        if !self.has_started {
            self.totals.observed.controller = state.active_controller().map(|node| node.0);
        }
        match (data, host) {
            (EventData::Client(event), Some(host)) => {
                self.writes.observe(at, host, event, &mut self.totals);
                self.reads.observe(at, host, event, &self.writes, &mut self.totals);
            }
            (EventData::Node(Observation::MetadataCommitted { record, .. }), _)
                if state.is_new_metadata() =>
            {
                match record {
                    MetadataEvent::PartitionChanged { log, state, .. } => self.on_partition(log, state),
                    MetadataEvent::TopicDeleted { topic, .. } => self.writes.on_topic_deleted(topic),
                    _ => {}
                }
            }
            (EventData::World(WorldEvent::PhaseStarted { name }), _) => {
                self.has_started |=
                    self.plan.phases.iter().any(|phase| phase.name == *name && phase.kind == PhaseKind::Run);
            }
            (EventData::World(WorldEvent::FaultFired { id, targets, .. }), _) => {
                self.totals.waits_from.get_or_insert(at);
                let targets = targets.iter().map(|host| self.plan.host_name(*host).to_owned()).collect();
                self.totals.observed.faults.push(InjectedFault {
                    id: id.clone(),
                    at_ms: at.0 / 1000,
                    targets,
                });
            }
            (EventData::World(WorldEvent::BufferLost { values }), _) => {
                self.writes.on_buffer_lost(values, &mut self.totals)
            }
            (EventData::World(WorldEvent::Started { .. }), Some(host)) => self.reads.on_started(host),
            (EventData::World(WorldEvent::Stopped { kind }), Some(host)) => {
                self.writes.on_stopped(at, host, &mut self.totals);
                if kind.is_error_exit() {
                    self.totals.observed.client_exits += u64::from(!self.plan.is_server(host));
                    // Which member gets a partition is a matter of chance.
                    let group = self.plan.group_of(host).map(|group| format!("group {group}"));
                    *self
                        .totals
                        .entry(group.as_deref().unwrap_or(self.plan.host_name(host)), Quantity::Exited) = 1;
                }
            }
            _ => {}
        }
    }

    fn on_partition(&mut self, log: &LogId, state: &PartitionSnapshot) {
        if !self.has_started && self.plan.topic(&log.partition.topic).is_some() {
            self.initial_logs.insert(log.clone());
        } else if !self.initial_logs.contains(log) {
            return;
        }
        let states = self.totals.observed.partitions.entry(log.partition.to_string()).or_default();
        if !self.has_started {
            states.clear();
        }
        let mut isr: Vec<_> = state.isr.iter().map(|node| node.0).collect();
        isr.sort_unstable();
        states.push(LeaderAndIsr(state.leader.map(|node| node.0), isr));
        states.dedup();
    }

    /// Returns the results of a run that has ended with these logs.
    pub fn finish(&mut self, state: &ClusterState, logs: &FinalLogs, at: Instant) -> Observed {
        for (host, _) in self.plan.hosts() {
            self.writes.on_stopped(at, host, &mut self.totals);
        }
        for (partition, snapshot) in state.named_partitions() {
            let Some(topic) = self.plan.topic(&partition.topic) else { continue };
            if running_leader(state, partition).is_none() {
                self.totals.count(&topic_subject(&topic.name), Quantity::Offline);
            } else if let Some(records) = logs.get(partition) {
                let end = state.high_watermark(partition, None).unwrap_or(0);
                let log = writes::LeaderLog {
                    partition,
                    records,
                    offsets: records.iter().next().map_or(end, |first| first.offset)..end,
                    is_compacted: self.plan.topic_config(topic).cleanup_policy.compacts,
                    may_have_more: snapshot.isr.len()
                        < snapshot.replicas.len().min(snapshot.min_isr as usize),
                };
                let readable = self.writes.finish(&log, &mut self.totals);
                self.reads.finish(&log, &readable, &mut self.totals);
            }
        }
        for topic in &self.plan.topics {
            let added = TopicPartition::new(topic.name.as_str(), topic.partitions as i32);
            if state.partition(&added).is_some() && needs_key_order(&self.plan, &topic.name) {
                self.writes.count_moved_keys(&topic.name, logs, &mut self.totals);
            }
        }
        std::mem::take(&mut self.totals.observed)
    }
}
