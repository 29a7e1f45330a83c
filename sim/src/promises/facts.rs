//! What the rules look at: effective settings, resolved as nodes and clients resolve them.

use broker::config::{BrokerConfig, TopicConfig};
use broker::group::OFFSETS_TOPIC;
use broker::metadata::{ELIGIBLE_LEADER_REPLICAS, find_feature};
use broker::time::Duration;
use broker::transaction::TRANSACTION_STATE_TOPIC;
use scenarios::model::{ConfigMap, DiskMode, Verb};

use crate::client::{ConsumerConfig, ProducerConfig};
use crate::plan::{KeptBy, Plan, PlannedMember, PlannedTopic, apparent_age};
use crate::run::topic_facts;
use crate::workload::obstacle;

/// Who writes.
#[derive(Default)]
pub(super) struct Writer {
    /// The client's name.
    pub name: String,
    /// Its settings.
    pub config: ProducerConfig,
    /// Its application sends again what could not be delivered.
    pub resends: bool,
    /// How much older than they are its records may look.
    pub behind: Duration,
    /// How much younger.
    pub ahead: Duration,
}

impl Writer {
    /// Everybody who writes to a topic. Transactions bring `acks=all` and idempotence with them.
    pub fn all(plan: &Plan, topic: &str) -> Vec<Writer> {
        let producers =
            plan.producers.iter().filter(|producer| producer.topic == topic).map(|producer| Writer {
                name: plan.host_name(producer.host).to_owned(),
                // A config that cannot be used is refused when the client is cast.
                config: ProducerConfig::from_map(&producer.config).unwrap_or_default(),
                resends: producer.resends,
                behind: apparent_age(producer),
                ahead: Duration::from_micros(producer.timestamps.as_ref().map_or(0, |shift| shift.ahead.0)),
            });
        let writes_here = |member: &&PlannedMember| member.writes().any(|to| to == topic);
        let transforms = plan.members.iter().filter(writes_here).map(|member| Writer {
            name: plan.host_name(member.host).to_owned(),
            config: member
                .stream
                .as_ref()
                .and_then(|_| ProducerConfig::from_map(&member.config).ok())
                .unwrap_or_default(),
            ..Writer::default()
        });
        producers.chain(transforms).collect()
    }
}

/// Records, who writes them and how they are kept.
pub(super) struct Log {
    /// What is kept there, for sentences.
    pub records: &'static str,
    /// Copies.
    pub replicas: u32,
    /// `min.insync.replicas` as far as there are replicas.
    pub min_isr: u32,
    /// The names of the settings that say how many.
    pub kept_by: KeptBy,
    /// `unclean.leader.election.enable`.
    pub is_unclean: bool,
    /// `flush.messages=1`.
    pub is_synced: bool,
    /// The scenario has disks whose syncs do nothing.
    pub syncs_lie: bool,
    /// Eligible leader replicas are on (KIP-966).
    pub has_elr: bool,
    /// `segment.bytes`.
    pub segment_bytes: i64,
    /// Who writes.
    pub writer: Writer,
}

impl Log {
    /// A topic of the scenario with one of its writers.
    pub fn of_topic(plan: &Plan, topic: &PlannedTopic, writer: Writer) -> Log {
        let facts = topic_facts(plan, topic);
        let config = TopicConfig::over(&plan.first_broker(), &topic.config).unwrap_or_default();
        let level = plan.features.get(ELIGIBLE_LEADER_REPLICAS).copied();
        Log {
            records: "records",
            replicas: topic.replication_factor,
            min_isr: u32::try_from(facts.min_isr).unwrap_or(1).clamp(1, topic.replication_factor.max(1)),
            kept_by: KeptBy::of(&topic.name),
            is_unclean: facts.unclean_elections,
            is_synced: config.flush_messages <= 1,
            syncs_lie: plan
                .faults
                .iter()
                .any(|fault| matches!(&fault.verb, Verb::Disk(disk) if disk.mode == DiskMode::Lost)),
            has_elr: level.or(find_feature(ELIGIBLE_LEADER_REPLICAS).map(|known| known.initial)) > Some(0),
            segment_bytes: i64::from(config.segment_bytes),
            writer,
        }
    }

    /// The topic in which groups keep their offsets.
    pub fn of_offsets(plan: &Plan) -> Log {
        let replicas = plan.first_broker().offsets_topic_replication_factor;
        Log::internal(plan, OFFSETS_TOPIC, replicas, ConfigMap::new(), "committed offsets")
    }

    /// The topic in which coordinators write down how far transactions are.
    pub fn of_transactions(plan: &Plan) -> Log {
        let broker = plan.first_broker();
        let config = ConfigMap::from([
            ("min.insync.replicas".to_owned(), broker.transaction_topic_min_isr.to_string()),
            ("unclean.leader.election.enable".to_owned(), "false".to_owned()),
        ]);
        let replicas = broker.transaction_topic_replication_factor;
        Log::internal(plan, TRANSACTION_STATE_TOPIC, replicas, config, "transactions")
    }

    fn internal(plan: &Plan, name: &str, replicas: i32, config: ConfigMap, records: &'static str) -> Log {
        let topic = PlannedTopic {
            name: name.to_owned(),
            partitions: 1,
            replication_factor: u32::try_from(replicas).unwrap_or(1),
            assignment: None,
            config,
        };
        let coordinator = Writer::default();
        Log { records, ..Log::of_topic(plan, &topic, coordinator) }
    }
}

/// A consumer group.
pub(super) struct Readers {
    /// Settings of its members.
    pub config: ConsumerConfig,
    /// The setting with which they never get a record done, and what would prevent that.
    pub obstacle: Option<(String, String)>,
    /// They have a `group.instance.id`.
    pub is_static: bool,
    /// Their consumer goes on while the application works.
    pub works_in_background: bool,
    /// They pause partitions, and a rebalance does not end that.
    pub keeps_pauses: bool,
    /// They commit with the transaction that holds their results.
    pub transforms: bool,
    /// Somebody writes to what they read in transactions.
    pub reads_transactions: bool,
    /// `offsets.retention.minutes`.
    pub offsets_retention: Duration,
    /// The longest that anybody is away: as long as the scenario may take, and no longer than Kafka keeps offsets by default.
    pub longest_absence: Duration,
}

impl Readers {
    /// The group of this member. All members of a group have the same settings.
    pub fn of(plan: &Plan, member: &PlannedMember) -> Readers {
        let outputs: Vec<&str> = plan
            .members
            .iter()
            .filter(|other| other.transactional_id().is_some())
            .flat_map(|other| other.writes().map(String::as_str))
            .collect();
        let time_limit = Duration::from_micros(plan.time_limit_us);
        Readers {
            config: ConsumerConfig::from_map(&member.config).unwrap_or_default(),
            obstacle: obstacle(plan, &member.group),
            is_static: member.is_static,
            works_in_background: member.works_in_background(),
            keeps_pauses: !member.client.is_java()
                && member.processing.as_ref().is_some_and(|work| work.backlog.is_some()),
            transforms: member.transactional_id().is_some(),
            reads_transactions: member.topics.iter().any(|topic| outputs.contains(&topic.as_str())),
            offsets_retention: plan.first_broker().offsets_retention,
            longest_absence: time_limit.min(BrokerConfig::default().offsets_retention),
        }
    }
}

/// The controllers.
pub(super) struct Quorum {
    /// How many have a vote.
    pub voters: usize,
}

impl Quorum {
    /// Of a plan.
    pub fn of(plan: &Plan) -> Quorum {
        Quorum { voters: plan.voters().len() }
    }
}
