//! The reasons why files are refused. No message quotes a value, because it may be a secret.

/// The reason why a set of files does not describe a cluster.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// The file with this name is not understood.
    #[error("{name}: {error}")]
    File { name: String, error: FileError },
    /// The files describe this many brokers, which contradicts the user's count.
    #[error("the files describe {0} brokers; omit --brokers")]
    BrokerCount(usize),
}

/// The reason why a file is not understood.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FileError {
    /// The file has none of the supported formats.
    #[error(
        "the file contains no Kafka config in a known format; expected Kafka properties, Strimzi resources, a \
         Compose file, Helm values, Spring Boot configuration, mm2.properties, the output of kafka-topics --describe or of \
         terraform show -json, or a script named *.sql"
    )]
    NoConfig,
    /// The YAML is invalid at this line.
    #[error(
        "the file contains no Kafka config that can be read: it is not properties, and line {0} is not valid YAML \
         or is nested too deeply; for a Helm template, use the output of `helm template`"
    )]
    Yaml(usize),
    /// The configs fit more than one of broker, producer and consumer.
    #[error("cannot determine what the file configures; put broker, producer or consumer into its name")]
    Ambiguous,
    /// This setting affects the result, and has no usable value.
    #[error(
        "the value of {0} is missing or not valid; for a variable of Compose or Spring, add --from .env with a line NAME=VALUE"
    )]
    Value(String),
    /// This setting affects the result, and is in a place that is not read.
    #[error("{0} is set in a way that is not understood; use the properties that Kafka receives instead")]
    Unread(&'static str),
    /// The configs are in another file, of this kind, which was not given.
    #[error("Kafka's configs are in {0}; add that file with --from")]
    Elsewhere(&'static str),
    /// The file uses a feature that is not read.
    #[error("{what} cannot be imported; {remedy}")]
    Unsupported { what: &'static str, remedy: &'static str },
    /// A SQL script has an error at this line.
    #[error("line {line}: {message}; {help}")]
    Sql { line: usize, message: String, help: String },
    /// A source of a SQL script needs records that a simulated producer cannot write.
    #[error(
        "{relation} has {what}, which a simulated producer cannot write; change its declaration in a copy of the file"
    )]
    Records { relation: String, what: &'static str },
    /// The nodes belong to more than one cluster.
    #[error("the files describe more than one cluster; pass the files of only one cluster")]
    SeveralClusters,
    /// Terraform's output has no supported resource, or none of those that the user selected.
    #[error(
        "found no aws_msk_cluster, aws_msk_topic, kafka_topic, confluent_kafka_topic or aiven_kafka_topic; check the workspace and any --resource"
    )]
    NoResources,
    /// The Terraform resources with these addresses belong to different clusters.
    #[error("{0} and {1} belong to different clusters; select the resources of one with --resource ADDRESS")]
    UnrelatedResources(String, String),
    /// An attribute of a Terraform resource affects the result, and has no usable value.
    #[error("{name} of {address} is missing, not valid or known only after apply")]
    Attribute { address: String, name: String },
    /// Two nodes have this `node.id`.
    #[error("another file has node.id={0} too; give each node once")]
    DuplicateNodeId(i32),
}
