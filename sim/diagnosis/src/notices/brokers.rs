//! Detects broker failures that clients may not notice: an offline log directory, a stray log, a slow shutdown, a lost controller quorum, the fencing of all brokers, and internal partitions
//! that stay offline.

use broker::TRANSACTION_STATE_TOPIC;
use broker::collections::VecMap;
use broker::config::TopicConfig;
use broker::group::OFFSETS_TOPIC;
use broker::ids::{LogId, NodeId};
use broker::log::Codec;
use broker::time::{Duration, Instant};
use broker::trace::{MetadataEvent, Observation};
use broker::zookeeper_controller::ZkModeEvent;
use checks::causes::outages::running_voters;
use checks::measure::micros;
use plan::trace::{EventData, StopKind, TraceEvent, WorldEvent};
use plan::{HostId, MetadataQuorum};
use reports::model::{Notice, NoticeKind};
use reports::time::seconds;
use state::{Model, ModelStep};

use super::{add_once, notice};

/// The time within which a broker exits after the failure of a directory that it needs. Source: ours.
const EXIT_DELAY: Duration = Duration::from_secs(1);

/// The shortest time without a majority of the voters that is reported. Source: ours.
const LONG_WITHOUT_QUORUM: Duration = Duration::from_secs(15);

/// The shortest time for which the fencing of all brokers is reported. Source: ours.
const LONG_FENCING: Duration = Duration::from_secs(5);

/// The shortest controlled shutdown that is reported: the default grace period of a Kubernetes pod.
const LONG_SHUTDOWN: Duration = Duration::from_secs(30);

/// The collector of the notices about brokers.
#[derive(Debug, Clone, Default)]
pub struct BrokerNotices {
    found: Vec<Notice>,
    /// Since when no majority of a quorum that the brokers need has been running, and its kind.
    without_quorum: Option<(Instant, MetadataQuorum)>,
    /// The length of the longest such period that has ended.
    longest_without_quorum: Option<(Duration, MetadataQuorum)>,
    /// Since when all brokers have been fenced while they run.
    all_fenced: Option<Instant>,
    /// When each broker that is in a controlled shutdown began it.
    shutting_down: VecMap<HostId, Instant>,
    /// The offline log directories of each running broker: the path, the error, and the time of the failure.
    offline: VecMap<HostId, Vec<(String, String, Instant)>>,
}

/// Returns a quorum that the brokers need and of which no majority runs. In the hybrid phase of a migration, they
/// need both.
pub(crate) fn quorum_without_majority(model: &Model) -> Option<MetadataQuorum> {
    let cluster = model.cluster();
    let (running, voters) = running_voters(model);
    // A rollback stops the controllers on purpose.
    let is_removed = cluster.migration().is_kraft_in_charge() && !cluster.migration().has_quorum();
    if running * 2 <= voters && !is_removed {
        return Some(cluster.quorum());
    }
    let servers = cluster.ensemble().servers();
    let lacks_servers = servers.iter().filter(|host| model.is_running(**host)).count() * 2 <= servers.len();
    if !model.is_dual_writing() || !model.has_zookeeper_brokers() || !lacks_servers {
        return None;
    }
    Some(MetadataQuorum::ZooKeeper)
}

/// Returns the notice for a replica that a broker has refused because of a stray log.
fn refused_replica(host: HostId, log: &LogId, now: Instant, model: &Model) -> Notice {
    let broker = model.name(host);
    let partition = &log.partition;
    let at = seconds(now.0);
    let detail = if model.cluster().is_zookeeper_mode() {
        format!(
            "it still has the log of a deleted topic with that name, and stays out of the ISR; stop it, delete \
             the directory {}-{} and start it",
            partition.topic, partition.partition
        )
    } else {
        "it had missed the deletion of the previous topic in the hybrid phase, and stays out of the ISR \
             until another controller becomes active, so restart the active one"
            .to_owned()
    };
    let description =
        format!("{broker} refused its replica of {partition} at {at} with INCONSISTENT_TOPIC_ID");
    notice(NoticeKind::InconsistentTopicId, description, detail)
}

impl BrokerNotices {
    /// Processes one event.
    pub fn observe(&mut self, event: &TraceEvent, step: &ModelStep, model: &Model) {
        let Some(host) = event.host else { return };
        if matches!(event.data, EventData::World(_)) {
            self.track_quorum(event, model);
        }
        match &event.data {
            EventData::World(WorldEvent::Paused) => {
                self.shutting_down.remove(&host);
            }
            EventData::Node(Observation::ZkMode(ZkModeEvent::RegistrationBlocked)) => {
                let description =
                    format!("{} failed to register again at {}", model.name(host), seconds(event.at.0));
                let detail = "NodeExists: its znode belongs to a session that expired during its registration \
                              (KAFKA-14845); it keeps running outside the cluster, so restart it";
                self.found.push(notice(NoticeKind::RegistrationBlocked, description, detail))
            }
            EventData::Node(Observation::ZkMode(ZkModeEvent::TopicIdRefused { log })) => {
                add_once(&mut self.found, refused_replica(host, log, event.at, model))
            }
            EventData::Node(Observation::BrokerState { state: "shutting-down" }) => {
                self.shutting_down.entry(host).or_insert(event.at);
            }
            EventData::World(WorldEvent::Stopped { kind }) => {
                self.end_shutdown(host, kind, model);
                // The summary names an exit, and with it a directory that has just caused it.
                let is_exit_reason = |since: Instant| kind.is_error_exit() && event.at - since < EXIT_DELAY;
                let offline = self.offline.remove(&host).into_iter().flatten();
                let offline = offline.filter(|(.., since)| !is_exit_reason(*since));
                self.found.extend(offline.map(|dir| offline_directory(host, dir, event.at, model)));
            }
            EventData::Node(Observation::MetadataCommitted { record, .. }) if step.is_new_metadata => {
                match record {
                    MetadataEvent::BrokerFenced { .. } => self.start_fencing(model),
                    MetadataEvent::BrokerUnfenced { .. } => self.end_fencing(event.at, model),
                    _ => {}
                }
            }
            EventData::Node(Observation::LogDirFailed { path, reason, .. }) => {
                self.offline.entry(host).or_default().push((path.clone(), reason.clone(), event.at));
            }
            _ => {}
        }
    }

    fn track_quorum(&mut self, event: &TraceEvent, model: &Model) {
        match (&event.data, quorum_without_majority(model)) {
            (EventData::World(WorldEvent::Stopped { kind: StopKind::End }), _) | (_, None) => {
                self.end_quorum_loss(event.at)
            }
            (EventData::World(WorldEvent::Stopped { .. } | WorldEvent::Paused), Some(quorum)) => {
                self.without_quorum.get_or_insert((event.at, quorum));
            }
            _ => {}
        }
    }

    fn end_quorum_loss(&mut self, now: Instant) {
        let ended = self.without_quorum.take().map(|(since, quorum)| (now - since, quorum));
        self.longest_without_quorum = self.longest_without_quorum.max(ended);
    }

    /// Returns the notice for a long loss of the quorum.
    fn lost_quorum(&self, model: &Model) -> Option<Notice> {
        let (length, quorum) = self.longest_without_quorum?;
        let hosts = quorum.host_name();
        let time = seconds(micros(length));
        if length < LONG_WITHOUT_QUORUM {
            return None;
        }
        let description = if quorum == MetadataQuorum::ZooKeeper && model.config().zookeepers().count() == 1 {
            format!("the only ZooKeeper server was down for {time}")
        } else {
            format!("the {hosts}s had no quorum for {time}")
        };
        let detail = "no election, ISR change or admin operation was possible".to_owned();
        Some(notice(NoticeKind::QuorumLost, description, detail))
    }

    /// Starts a period in which all of several brokers are fenced although they run, if this is one.
    fn start_fencing(&mut self, model: &Model) {
        let cluster = model.cluster();
        let brokers: Vec<_> =
            cluster.nodes().filter(|(node, _)| cluster.is_fenced(*node).is_some()).collect();
        let is_cut_off = |(node, host): &(NodeId, HostId)| {
            cluster.is_fenced(*node) == Some(true)
                && model.is_running(*host)
                && !cluster.has_stale_registration(*node)
                && !self.shutting_down.contains_key(host)
        };
        if brokers.len() > 1 && brokers.iter().all(is_cut_off) {
            self.all_fenced.get_or_insert(model.now());
        }
    }

    fn end_fencing(&mut self, now: Instant, model: &Model) {
        let Some(length) = self.all_fenced.take().map(|since| now - since) else { return };
        let (state, detail) = match model.cluster().quorum() {
            MetadataQuorum::KRaft => (
                "were fenced",
                "their heartbeats did not reach the active controller within broker.session.timeout.ms, so no \
                 partition had a leader; a broker that does not learn of that keeps serving clients",
            ),
            MetadataQuorum::ZooKeeper => (
                "had no ZooKeeper session",
                "there was no controller, so no leader or ISR could change; the brokers kept their roles",
            ),
        };
        if length >= LONG_FENCING {
            let description = format!("all brokers {state} for {}", seconds(micros(length)));
            add_once(&mut self.found, notice(NoticeKind::AllBrokersFenced, description, detail));
        }
    }

    /// Reports the first long controlled shutdown. The summary names one that is killed together with that exit.
    fn end_shutdown(&mut self, host: HostId, kind: &StopKind, model: &Model) {
        let Some(took) = self.shutting_down.remove(&host).map(|since| model.now() - since) else { return };
        if took >= LONG_SHUTDOWN && kind.is_controlled_shutdown() {
            let description =
                format!("the controlled shutdown of {} took {}", model.name(host), seconds(micros(took)));
            let detail = match model.cluster().quorum() {
                MetadataQuorum::KRaft => {
                    "a broker waits for up to 5 minutes until an active controller has moved its \
                     leaderships, and every other unfenced broker has learned of that"
                }
                MetadataQuorum::ZooKeeper => {
                    "a broker asks the controller to move its leaderships up to \
                     controlled.shutdown.max.retries times, and then closes its ZooKeeper session"
                }
            };
            add_once(&mut self.found, notice(NoticeKind::SlowShutdown, description, detail));
        }
    }

    /// Ends the run and returns the notices, sorted by kind.
    pub fn finish(mut self, now: Instant, model: &Model) -> Vec<Notice> {
        self.end_quorum_loss(now);
        self.found.extend(self.lost_quorum(model));
        self.end_fencing(now, model);
        for topic in [OFFSETS_TOPIC, TRANSACTION_STATE_TOPIC] {
            self.found.extend(offline_partitions(topic, model));
        }
        self.found.extend(compressed_topic(model));
        for (host, dirs) in self.offline {
            self.found.extend(dirs.into_iter().map(|dir| offline_directory(host, dir, now, model)));
        }
        broker::collections::sort_by_key(&mut self.found, |notice| notice.kind as u8);
        self.found
    }
}

/// Returns the notice for the partitions of an internal topic whose replicas are all on brokers that stay out of
/// service, while other partitions of it have a leader.
fn offline_partitions(topic: &str, model: &Model) -> Option<Notice> {
    let states: Vec<_> = model.logs_of(topic).filter_map(|log| log.partition.as_ref()).collect();
    let lost = states
        .iter()
        .filter(|state| state.replicas.iter().all(|node| model.is_node_out_of_service(*node)))
        .count();
    let users = if topic == OFFSETS_TOPIC { "group.id" } else { "transactional.id" };
    if !(1..states.len()).contains(&lost) {
        return None;
    }
    let description = format!("{topic} has no replica left for {lost} of {} partitions", states.len());
    let detail = format!(
        "a {users} that hashes to one of them has no coordinator; remove a broker only after all its partitions, \
         internal ones too, have been reassigned"
    );
    Some(notice(NoticeKind::OfflineInternalPartitions, description, detail))
}

/// Returns the notice for a topic that stores the records of a simulated producer compressed.
fn compressed_topic(model: &Model) -> Option<Notice> {
    let compresses = |config: &TopicConfig| config.codec.is_some_and(|codec| codec != Codec::None);
    let mut producers = model.config().plan.producers.iter();
    let topic =
        &producers.find(|producer| model.topic_configs(&producer.topic).iter().any(compresses))?.topic;
    let description = format!("topic {topic} is much smaller than with real data");
    let detail = "its compression.type shrinks simulated values to almost nothing; to test limits on bytes, remove it, \
                  and set value_bytes to your compressed size";
    Some(notice(NoticeKind::CompressedValues, description, detail))
}

fn offline_directory(
    host: HostId,
    directory: (String, String, Instant),
    until: Instant,
    model: &Model,
) -> Notice {
    let (path, error, since) = directory;
    let time = seconds(micros(until - since));
    let description = format!("log directory {path} of {} was offline for {time}", model.name(host));
    let detail = format!(
        "{error}; until the broker restarts, its replicas stay out of sync and reassignments to them do not complete, \
         even if the disk recovers"
    );
    notice(NoticeKind::OfflineLogDirectory, description, detail)
}
