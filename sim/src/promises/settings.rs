//! The inputs of the rules: effective settings, resolved in the same way as brokers and clients resolve them.

use broker::TRANSACTION_STATE_TOPIC;
use broker::config::{BrokerConfig, TopicConfig};
use broker::group::OFFSETS_TOPIC;
use broker::metadata::ELIGIBLE_LEADER_REPLICAS;
use broker::time::Duration;
use scenarios::model::{ConfigMap, DiskMode, ExceptionHandler, FaultAction, OnFailure};

use super::idle::DroppedConnections;
use super::removal::Removed;
use super::rules::Setting;
use super::{racks, recovery, storage};
use crate::client::{ConsumerConfig, ProducerConfig};
use crate::plan::{
    Misconfiguration, Plan, PlannedMember, PlannedTopic, ReplicationKeys, SlowPoll, max_timestamp_age,
};
use crate::workload::{group_misconfiguration, slow_poll};

/// The settings of a client that writes to a topic.
#[derive(Clone, Default)]
pub(super) struct Writer {
    /// The client's name.
    pub name: String,
    /// The producer config.
    pub config: ProducerConfig,
    /// Whether the application resends records whose delivery failed.
    pub resends: bool,
    /// Whether it is a `[[producer]]`. An application that also consumes can write failed records again.
    pub is_producer: bool,
    /// Whether it is a `[[producer]]` whose records have keys.
    pub has_keys: bool,
    /// Whether it exits without waiting for its records or committing its transaction.
    pub exits_without_flush: bool,
    /// Whether the scenario sets `delivery.timeout.ms`, which overrides librdkafka's own key.
    sets_java_key: bool,
    /// `transactional.id`, if another producer has it too.
    pub shared_transactional_id: Option<String>,
    /// How long a transaction of a `[[producer]]` stays open without a failure.
    pub transaction_length: Option<Duration>,
    /// What `[network] idle_timeout` can cost it.
    pub dropped_connections: Option<DroppedConnections>,
    /// How far record timestamps may lag behind the real time.
    pub timestamps_behind: Duration,
    /// How far record timestamps may be ahead of the real time.
    pub timestamps_ahead: Duration,
}

impl Writer {
    /// Returns all clients that write to a topic. Transactional writers use `acks=all` and idempotence.
    pub fn all(plan: &Plan, topic: &str) -> Vec<Writer> {
        let producers =
            plan.producers.iter().filter(|producer| producer.topic == topic).map(|producer| Writer {
                name: plan.host_name(producer.host).to_owned(),
                // An invalid config is rejected when the client is created.
                config: producer.config.typed().clone(),
                resends: producer.resends,
                is_producer: true,
                has_keys: producer.keys != scenarios::model::Keys::None,
                exits_without_flush: producer.exit == Some(plan::ProducerExit::WithoutFlush),
                sets_java_key: plan.source.java_names.iter().any(|name| name == "delivery.timeout.ms"),
                shared_transactional_id: plan.shared_transactional_id(producer).map(str::to_owned),
                transaction_length: producer.transactions.map(|planned| {
                    Duration::from_micros(planned.longest_open_us().unwrap_or(planned.commit_interval_us))
                }),
                dropped_connections: DroppedConnections::of(plan, producer),
                timestamps_behind: max_timestamp_age(producer),
                timestamps_ahead: Duration::from_micros(
                    producer.timestamps.as_ref().map_or(0, |shift| shift.ahead.0),
                ),
            });
        let writes_here = |member: &&PlannedMember| member.writes().any(|to| to == topic);
        let transforms = plan.members.iter().filter(writes_here).map(|member| Writer {
            name: plan.host_name(member.host).to_owned(),
            config: member
                .stream
                .as_ref()
                .map(|_| member.config.typed().producer.clone())
                .unwrap_or_default(),
            ..Writer::default()
        });
        producers.chain(transforms).collect()
    }

    /// Returns the key of the delivery timeout in the client's library.
    pub fn delivery_timeout_key(&self) -> &'static str {
        if self.config.is_java() || self.sets_java_key { "delivery.timeout.ms" } else { "message.timeout.ms" }
    }
}

/// The durability settings of a topic, together with one of its writers.
#[derive(Clone)]
pub(super) struct Log {
    /// The noun for the topic's contents in messages. For an internal topic it includes the topic name.
    pub records: &'static str,
    /// The name of the topic, if it belongs to a coordinator.
    pub internal_topic: Option<&'static str>,
    /// The replication factor.
    pub replicas: u32,
    /// `min.insync.replicas`, capped at the replication factor.
    pub min_isr: u32,
    /// `min.insync.replicas` as it is set.
    pub configured_min_isr: u32,
    /// The number of brokers.
    pub brokers: u32,
    /// How long it can take to replace a leader.
    pub failover: Duration,
    /// The restart policy that keeps a crashed broker down.
    pub failing_restart: Option<Setting>,
    /// The replication throttle that keeps a follower from catching up.
    pub low_throttle: Option<Setting>,
    /// The replicas on brokers that the scenario removes.
    pub removed: Option<Removed>,
    /// The most replicas of one partition that share a rack.
    pub most_in_rack: u32,
    /// The names of the configs that set the replication factor and the minimum ISR.
    pub replication_keys: ReplicationKeys,
    /// The release of the cluster.
    pub release: broker::release::Release,
    /// Whether `unclean.leader.election.enable` is set.
    pub is_unclean: bool,
    /// Whether every write is synced (`flush.messages=1`).
    pub is_synced: bool,
    /// Whether the scenario has disks that ignore fsync.
    pub ignores_fsync: bool,
    /// Whether eligible leader replicas are enabled (KIP-966).
    pub has_elr: bool,
    /// Whether the cluster runs with ZooKeeper, where they cannot be.
    pub is_zookeeper_mode: bool,
    /// `segment.bytes`.
    pub segment_bytes: i64,
    /// `max.message.bytes`.
    pub max_message_bytes: i64,
    /// The client that writes to the topic.
    pub writer: Writer,
}

impl Log {
    /// Returns the settings of a scenario topic with one of its writers.
    pub fn of_topic(plan: &Plan, topic: &PlannedTopic, writer: Writer) -> Log {
        let settings = plan.topic_config(topic);
        let config = TopicConfig::resolve(plan.first_broker_config(), &topic.config).unwrap_or_default();
        let configured_min_isr = u32::try_from(settings.min_insync_replicas).unwrap_or(1);
        Log {
            records: "records",
            internal_topic: None,
            replicas: topic.replication_factor,
            min_isr: configured_min_isr.clamp(1, topic.replication_factor.max(1)),
            configured_min_isr,
            brokers: plan.brokers().len() as u32,
            failover: plan.broker_session_timeout(),
            failing_restart: recovery::failing_restart(plan),
            low_throttle: recovery::low_throttle(plan, topic),
            removed: Removed::replicas(plan, topic),
            most_in_rack: racks::most_replicas_in_one_rack(plan, topic) as u32,
            replication_keys: ReplicationKeys::of(&topic.name),
            is_unclean: settings.unclean_leader_election,
            is_synced: config.flush_messages <= 1,
            ignores_fsync: plan
                .faults
                .iter()
                .any(|fault| matches!(&fault.action, FaultAction::Disk(disk) if disk.mode == DiskMode::Lost)),
            has_elr: plan.initial_level(ELIGIBLE_LEADER_REPLICAS) > 0,
            release: plan.release,
            is_zookeeper_mode: plan.is_zookeeper_mode(),
            segment_bytes: i64::from(config.segment_bytes),
            max_message_bytes: i64::from(config.max_message_bytes),
            writer,
        }
    }

    /// Returns the settings of `__consumer_offsets`.
    pub fn of_offsets(plan: &Plan) -> Log {
        let replicas = plan.first_broker_config().offsets_topic_replication_factor;
        Log::internal(
            plan,
            OFFSETS_TOPIC,
            replicas,
            ConfigMap::new(),
            "committed offsets in __consumer_offsets",
        )
    }

    /// Returns the settings of `__transaction_state`.
    pub fn of_transactions(plan: &Plan) -> Log {
        let broker = plan.first_broker_config();
        let config = ConfigMap::from([
            ("min.insync.replicas".to_owned(), broker.transaction_topic_min_isr.to_string()),
            ("unclean.leader.election.enable".to_owned(), "false".to_owned()),
        ]);
        let replicas = broker.transaction_topic_replication_factor;
        Log::internal(
            plan,
            TRANSACTION_STATE_TOPIC,
            replicas,
            config,
            "transaction states in __transaction_state",
        )
    }

    /// Returns the settings of `__share_group_state`.
    pub fn of_share_state(plan: &Plan) -> Log {
        let broker = plan.first_broker_config();
        let config =
            ConfigMap::from([("min.insync.replicas".to_owned(), broker.share_topic_min_isr.to_string())]);
        let (topic, replicas) = (broker::share::SHARE_STATE_TOPIC, broker.share_topic_replication_factor);
        Log::internal(plan, topic, replicas, config, "acknowledgements in __share_group_state")
    }

    fn internal(
        plan: &Plan,
        name: &'static str,
        replicas: i32,
        config: ConfigMap,
        records: &'static str,
    ) -> Log {
        let topic = PlannedTopic {
            name: name.to_owned(),
            partitions: 1,
            replication_factor: u32::try_from(replicas).unwrap_or(1),
            assignment: None,
            config,
        };
        let coordinator = Writer::default();
        Log { records, internal_topic: Some(name), ..Log::of_topic(plan, &topic, coordinator) }
    }
}

/// The settings of a consumer group.
pub(super) struct Group {
    /// The consumer config of the members.
    pub config: ConsumerConfig,
    /// The setting that keeps the members from ever finishing a record, such as a `max.poll.interval.ms`
    /// below the processing time, and its remedy.
    pub blocking_setting: Option<Misconfiguration>,
    /// The poll interval that the processing of a full poll exceeds, and its remedy.
    pub slow_poll: Option<SlowPoll>,
    /// Whether the members have a `group.instance.id`.
    pub is_static: bool,
    /// Whether the members are instances of a stream application.
    pub is_stream: bool,
    /// Whether no restart policy starts a member again after a fatal error.
    pub stays_down: bool,
    /// Whether a stream instance replaces a thread that has failed (KIP-671).
    pub replaces_threads: bool,
    /// The liveness probe that can kill a member before it has finished a record.
    pub short_probe: Option<Setting>,
    /// Whether the members never get past a record that they fail to process.
    pub stops_at_poison: bool,
    /// Whether the members use the Java client.
    pub is_java: bool,
    /// Whether an automatic commit, if enabled, would cover records that are still being processed.
    pub may_commit_early: bool,
    /// Whether concurrent workers commit their offsets regardless of earlier records.
    pub commits_out_of_order: bool,
    /// Whether the members pause partitions that stay paused after a rebalance.
    pub keeps_pauses: bool,
    /// Whether the group has committed offsets from the start.
    pub has_offsets: bool,
    /// Whether the members commit offsets in the transaction that contains their output.
    pub is_transactional: bool,
    /// Whether a transactional producer writes to a subscribed topic.
    pub reads_transactions: bool,
    /// `offsets.retention.minutes`.
    pub offsets_retention: Duration,
    /// The retention of a subscribed topic that can delete records within `max_downtime`.
    pub short_retention: Option<Setting>,
    /// The longest downtime to consider: the scenario's time limit, capped at Kafka's default offset
    /// retention.
    pub max_downtime: Duration,
}

impl Group {
    /// Returns the settings of a group as one of its members has them.
    pub fn of(plan: &Plan, member: &PlannedMember) -> Group {
        Group {
            config: member.config.typed().consumer.clone(),
            blocking_setting: group_misconfiguration(plan, &member.group).filter(|setting| {
                *setting != Misconfiguration::no_reset_policy()
                    || !plan.groups_with_offsets.contains(&member.group)
            }),
            slow_poll: slow_poll(member).filter(|slow| slow.repeats),
            is_static: member.is_static,
            is_stream: member.stream.is_some(),
            is_java: member.client.is_java(),
            stays_down: plan.restart_policy(member.host).is_none_or(|policy| !policy.restart),
            replaces_threads: member
                .stream
                .as_ref()
                .is_some_and(|stream| stream.handler == ExceptionHandler::ReplaceThread),
            short_probe: recovery::short_probe(plan, member),
            stops_at_poison: member
                .processing
                .as_ref()
                .and_then(|work| work.poison)
                .is_some_and(|(.., reaction)| reaction != OnFailure::Skip),
            may_commit_early: member.may_commit_early(),
            commits_out_of_order: member.processing.as_ref().is_some_and(|work| work.out_of_order),
            has_offsets: plan.groups_with_offsets.contains(&member.group),
            keeps_pauses: !member.client.is_java()
                && member.processing.as_ref().is_some_and(|work| work.backlog.is_some()),
            is_transactional: member.transactional_id().is_some(),
            reads_transactions: member.topics.iter().any(|topic| has_transactional_writer(plan, topic)),
            offsets_retention: plan.first_broker_config().offsets_retention,
            short_retention: short_retention(plan, &member.topics),
            max_downtime: max_downtime(plan),
        }
    }
}

/// Returns whether any client writes to a topic in transactions.
pub(super) fn has_transactional_writer(plan: &Plan, topic: &str) -> bool {
    let members = plan.members.iter().filter(|member| member.transactional_id().is_some());
    let producers = plan.producers.iter().filter(|producer| producer.transactions.is_some());
    members
        .flat_map(PlannedMember::writes)
        .chain(producers.map(|producer| &producer.topic))
        .any(|own| own == topic)
}

fn max_downtime(plan: &Plan) -> Duration {
    Duration::from_micros(plan.time_limit_us).min(BrokerConfig::default().offsets_retention)
}

/// Returns the retention of these topics that can delete records while their reader is down.
pub(super) fn short_retention(plan: &Plan, topics: &[String]) -> Option<Setting> {
    let of_topic = |name: &String| {
        let config = TopicConfig::resolve(plan.first_broker_config(), &plan.topic(name)?.config).ok()?;
        storage::short_retention(&config, max_downtime(plan).as_millis() as i64)
    };
    topics.iter().filter_map(of_topic).reduce(Setting::with_remedy_of)
}

/// The settings of the controller quorum or the ZooKeeper ensemble.
pub(super) struct Quorum {
    /// What one member is called.
    pub noun: &'static str,
    /// The number of voters.
    pub voters: usize,
    /// The most voters that share a rack.
    pub most_in_rack: usize,
    /// The number of voters whose rack is not given.
    pub without_rack: usize,
    /// The voters that the scenario removes.
    pub removed: Option<Removed>,
}

impl Quorum {
    /// Returns the quorum settings of a plan.
    pub fn of(plan: &Plan) -> Quorum {
        let voters = plan.quorum_members();
        Quorum {
            noun: plan.quorum().host_name(),
            voters: voters.len(),
            most_in_rack: racks::most_in_one_rack(plan, &voters),
            without_rack: racks::without_rack(plan, &voters),
            removed: Removed::voters(plan),
        }
    }
}
