//! The errors of building a plan.

use broker::config::ConfigError;
use scenarios::model::Span;

/// The reason why no plan can be built from a scenario and a seed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PlanError {
    /// A cluster needs brokers and voters.
    #[error("the cluster has {brokers} brokers and {controllers} controllers: it needs at least one of each")]
    EmptyCluster { brokers: u32, controllers: u32 },
    /// There are more combined controllers than brokers to host them.
    #[error("{controllers} combined controllers do not fit on {brokers} brokers: use mode = \"isolated\"")]
    TooManyControllers { brokers: u32, controllers: u32 },
    /// More replicas than brokers.
    #[error("topic {topic} has replication factor {wanted}, but there are {brokers} brokers")]
    ReplicationFactor { topic: String, wanted: u32, brokers: u32 },
    /// The cluster cannot provide the tiered storage that the scenario uses.
    #[error("{reason}")]
    TieredStorage { reason: String, span: Option<Span> },
    /// More replicas than brokers that take new logs.
    #[error(
        "topic {topic} has replication factor {wanted}, but cordoned.log.dirs leaves only {open} brokers a usable log directory: lower the factor or cordon less"
    )]
    Cordoned { topic: String, wanted: u32, open: usize },
    /// In ZooKeeper mode, only some brokers have a rack (`AdminUtils.assignReplicasToBrokers`).
    #[error(
        "{broker} has no rack, and in ZooKeeper mode Kafka places no replicas while only some brokers have one: add it to [cluster] racks"
    )]
    MissingRack { broker: String },
    /// An assignment names a broker that the cluster does not have.
    #[error("topic {topic} is assigned to broker {broker}, which this seed's cluster does not have")]
    Assignment { topic: String, broker: u32 },
    /// A client uses a topic that the scenario does not declare.
    #[error("client {client} uses the topic {topic}, which the scenario does not have")]
    UnknownTopic { client: String, topic: String },
    /// The scenario names an unknown defect.
    #[error("unknown defect {0}")]
    UnknownDefect(String),
    /// A streams application is incompatible with the sampled topics.
    #[error("stream {name}: {reason}")]
    Stream {
        /// The application's name.
        name: String,
        /// A description of the problem.
        reason: String,
    },
    /// A client cannot run as the scenario describes it.
    #[error("client {name}: {reason}")]
    Client { name: String, reason: String },
    /// A MirrorMaker flow cannot run between the sampled clusters.
    #[error("mirror {flow}: {reason}")]
    Mirror { flow: String, reason: String, span: Span },
    /// A failover cannot be simulated.
    #[error("failover to {to}: {reason}")]
    Failover { to: String, reason: String, span: Span },
    /// A config value is invalid.
    #[error("{place}: {source}")]
    Config {
        /// The host or topic that has the config.
        place: String,
        /// The config error.
        source: ConfigError,
    },
}

impl PlanError {
    /// Returns the table of the scenario that the error is about, if it is known.
    pub fn span(&self) -> Option<Span> {
        match self {
            PlanError::TieredStorage { span, .. } => *span,
            PlanError::Mirror { span, .. } | PlanError::Failover { span, .. } => Some(*span),
            _ => None,
        }
    }
}
