//! Several clusters: the links and MirrorMaker 2 flows between them, and the actions on whole sites.

use serde::{Deserialize, Serialize};

use super::{ConfigMap, Distribution, FaultType, Micros, Ppm, Scenario, Value};
use crate::catalogue::Section;
use crate::spec::{KeySpec, Kind, optional};
use crate::table::table;

/// The key that assigns a table to a cluster. It is read when the file is split by cluster.
pub(crate) const ON_CLUSTER: KeySpec =
    optional("cluster", Kind::Text, "the first", "With several [[cluster]] tables: the name of its cluster.");

/// What a file with several `[[cluster]]` tables adds to the scenario of its first cluster.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Sites {
    /// The further clusters, each with its own topics, clients and faults.
    pub others: Vec<Scenario>,
    /// `[[link]]`, in file order; later ones win.
    pub links: Vec<ClusterLink>,
    /// `[[mirror]]`, in file order. Names are unique among all clients.
    pub mirrors: Vec<Mirror>,
}

impl Sites {
    /// Returns whether the file has only one cluster.
    pub fn is_empty(&self) -> bool {
        self.others.is_empty()
    }
}

table! {
    /// A MirrorMaker 2 flow (KIP-382), whose nodes run at the site of its target.
    MIRROR "[[mirror]]" => struct Mirror {
        /// The nodes are named NAME-0, NAME-1 and so on.
        name: String = name() as Text, "mirror, mirror2, ...", String::new();
        /// The source cluster.
        from: String = cluster_name() as Text;
        /// The target cluster.
        to: String = cluster_name() as Text;
        /// The number of nodes, which share the tasks.
        nodes: Value<u32> = int_draw(1, 100) as IntDraw, "1", Value::Fixed(1);
        /// MirrorMaker's configs, without the prefix of the flow.
        config: ConfigMap = config(Section::Mirror) as Config(Section::Mirror), "{}", ConfigMap::new();
        ..span
    }
}

table! {
    /// The network between the sites of two clusters, in both directions.
    CLUSTER_LINK "[[link]]" => struct ClusterLink {
        /// The names of the two clusters.
        between: [String; 2] = two_clusters() as Texts;
        /// One-way latency of a message.
        latency: Option<Distribution> = distribution() as Distribution, "that of [network]";
        /// Probability that a message is lost.
        loss: Option<Ppm> = probability() as Probability, "that of [network]";
    }
}

/// An action that concerns more than one cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SiteAction {
    /// `lose_site = "NAME"`: the cluster, its clients and the MirrorMaker nodes at its site are gone for good.
    Lose(String),
    /// `partition_sites = ["A", "B"]`: no traffic passes between the two sites.
    Partition([String; 2]),
    /// `failover = { to, ... }`: an operator moves clients to another cluster.
    Failover(Failover),
}

impl SiteAction {
    /// Returns the type of the fault.
    pub fn fault_type(&self) -> FaultType {
        match self {
            SiteAction::Lose(_) => FaultType::LoseSite,
            SiteAction::Partition(_) => FaultType::PartitionSites,
            SiteAction::Failover(_) => FaultType::Failover,
        }
    }
}

const MOVED_CLIENTS: &[&str] = &["all", "producers", "groups"];

/// The clients that a failover moves.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MovedClients {
    /// Producers and consumer groups.
    All,
    /// Only producers.
    Producers,
    /// Only consumer groups.
    Groups,
}

table! {
    /// An operator moves the producers and consumer groups of the first cluster to another one, or back.
    FAILOVER "failover" => struct Failover {
        /// The cluster that they use afterwards.
        to: String = cluster_name() as Text;
        /// Whether they shut down, and start again only when MirrorMaker has caught up. Otherwise they are killed.
        planned: bool = boolean() as Bool, "false", false;
        /// The clients that move.
        clients: MovedClients = one_of(MOVED_CLIENTS) as Word(MOVED_CLIENTS), "all", MovedClients::All;
        /// The time after which a planned failover stops waiting.
        timeout: Micros = duration() as Duration, "5m", Failover::DEFAULT_TIMEOUT;
    }
}

impl Failover {
    /// The default of [`Failover::timeout`]. It covers an offset flush, a checkpoint and a group offset sync at their
    /// default intervals.
    pub const DEFAULT_TIMEOUT: Micros = Micros::from_secs(300);

    /// Returns an unplanned failover of all clients to this cluster.
    pub fn to(cluster: &str) -> Failover {
        Failover {
            to: cluster.to_owned(),
            planned: false,
            clients: MovedClients::All,
            timeout: Self::DEFAULT_TIMEOUT,
        }
    }
}
