//! Remedies as typed values. Both the printed advice and the change to a scenario that tests it are derived
//! from them.

use std::fmt;

use plan::{ClientNames, ReplicationKeys};
use reports::model::{Advice, OutageCause};

use crate::Suggestion;

/// What can be done about an anomaly or an outage.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Remedy {
    /// No remedy is known to be sufficient for the faults of this run.
    #[default]
    Unknown,
    /// The anomaly is the direct effect of a request.
    Unavoidable,
    /// A change that helps, but is not known to be sufficient.
    Suggestion(Suggestion),
    /// Together, these changes prevent the anomaly or outage. `trade_off` says what happens instead.
    Changes { changes: Vec<Change>, trade_off: Option<String> },
}

/// One change to a deployment. Configs are given by name and value.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Change {
    /// Sets a config on every client that supports it.
    Clients(&'static str, String),
    /// A config of all topics, internal ones included.
    Topics(&'static str, String),
    /// A config of all brokers.
    Brokers(&'static str, String),
    /// A config of all MirrorMaker flows.
    Mirrors(&'static str, &'static str),
    /// `retention.bytes` and `segment.bytes` of one topic.
    SizeLimit { topic: String, bytes: u64 },
    /// The minimum ISR of one topic.
    MinIsr { topic: String, count: usize },
    /// The replication factor of one topic. `needs_brokers` is set if the cluster must grow to that size.
    Replicas { topic: String, count: usize, needs_brokers: bool },
    /// No replicas on the brokers with these ids.
    Reassign(Vec<u32>),
    /// The number of controllers.
    Controllers(usize),
    /// Enables this feature at level 1.
    Feature(&'static str),
    /// No quota of this name.
    NoQuota(&'static str),
    /// At least this rate, in bytes per second, in every quota of this name.
    Quota(&'static str, u64),
    /// No replication throttle.
    NoThrottle,
    /// No static group membership.
    DynamicMembers,
    /// No two producers with the same `transactional.id`.
    OwnTransactionalIds,
    /// Every client lists every broker in `bootstrap.servers`.
    AllBootstrapServers,
    /// Members commit an offset only when all earlier records are processed.
    OrderedCommits,
    /// Stream instances leave their group when they close.
    LeaveGroup,
    /// Stream instances replace a thread that has failed (KIP-671).
    ReplaceThread,
    /// The members of this group are restarted when they exit.
    RestartPolicy(String),
    /// A rolling restart waits until each node is back in its ISRs.
    AwaitReady,
    /// The same for a rolling restart on ephemeral storage.
    AwaitReadyAfterWipe,
}

/// The remedy for the write outages of one topic that have the same root cause.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutageRemedy {
    /// The topic.
    pub topic: String,
    /// The root cause.
    pub cause: OutageCause,
    /// What can be done about it.
    pub remedy: Remedy,
}

impl Remedy {
    pub(crate) fn of(changes: impl IntoIterator<Item = Change>) -> Remedy {
        Remedy::Changes { changes: changes.into_iter().collect(), trade_off: None }
    }

    /// Creates a remedy that is not known to be sufficient.
    pub fn suggest(suggestion: impl Into<Suggestion>) -> Remedy {
        Remedy::Suggestion(suggestion.into())
    }

    /// Returns the changes that are claimed to prevent the anomaly; empty if there is no such claim.
    pub fn changes(&self) -> &[Change] {
        match self {
            Remedy::Changes { changes, .. } => changes,
            _ => &[],
        }
    }

    /// Returns whether both remedies begin with a change of the same setting, whatever its value.
    pub fn changes_same_setting(&self, other: &Remedy) -> bool {
        use Change::{Brokers, Clients, Topics};
        match (self.changes().first(), other.changes().first()) {
            (
                Some(Clients(own, _) | Topics(own, _) | Brokers(own, _)),
                Some(Clients(name, _) | Topics(name, _) | Brokers(name, _)),
            ) => own == name,
            (Some(own), Some(other)) => std::mem::discriminant(own) == std::mem::discriminant(other),
            _ => false,
        }
    }

    /// Describes the changes, if there are any: `replication.factor=3 with min.insync.replicas=2`.
    pub fn prevented_by(&self) -> Option<String> {
        describe(self.changes())
    }

    /// Returns the remedy as reports give it.
    pub fn advice(&self) -> Advice {
        let mut advice = Advice { prevented_by: self.prevented_by(), ..Advice::default() };
        match self {
            Remedy::Unknown => {}
            Remedy::Unavoidable => advice.is_unavoidable = true,
            Remedy::Suggestion(suggestion) => advice.suggestion = Some(suggestion.to_string()),
            Remedy::Changes { trade_off, .. } => advice.trade_off.clone_from(trade_off),
        }
        advice
    }
}

/// Describes changes that are made together, if there are any.
pub fn describe(changes: &[Change]) -> Option<String> {
    let (first, rest) = changes.split_first()?;
    // The same change of several topics is named once.
    let rest = Vec::from_iter(rest.iter().map(Change::to_string).filter(|text| *text != first.to_string()));
    Some(if rest.is_empty() { first.to_string() } else { format!("{first} with {}", rest.join(" and ")) })
}

impl Change {
    /// Returns the change that lets a client connect that is limited to this list.
    pub(crate) fn to_connect(list: state::BrokerList) -> Change {
        match list {
            state::BrokerList::Bootstrap => Change::AllBootstrapServers,
            state::BrokerList::Known => {
                Change::Clients("metadata.recovery.strategy", "rebootstrap".to_owned())
            }
        }
    }

    /// Returns three replicas for a topic, in a cluster that has the brokers for them.
    pub(crate) fn three_replicas(topic: &str) -> Change {
        Change::Replicas { topic: topic.to_owned(), count: 3, needs_brokers: false }
    }

    /// Returns a quota of twice this rate, rounded up to two digits.
    pub(crate) fn quota_above(name: &'static str, rate: u64) -> Change {
        let rate = rate.clamp(10, u64::MAX / 8) * 2;
        Change::Quota(name, rate.next_multiple_of(10u64.pow(rate.ilog10() - 1)))
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Change::Clients(name, value) => f.write_str(&ClientNames::describe(name, value)),
            Change::Topics(name, value) | Change::Brokers(name, value) => {
                write!(f, "{name}={value}")
            }
            Change::Mirrors(name, value) => write!(f, "{name}={value} in MirrorMaker"),
            Change::SizeLimit { topic, bytes } => {
                write!(f, "retention.bytes={bytes} and segment.bytes={bytes} on {topic}")
            }
            Change::MinIsr { topic, count } => write!(f, "{}={count}", ReplicationKeys::of(topic).min_isr),
            Change::Replicas { topic, count, needs_brokers } => {
                write!(f, "{}={count}", ReplicationKeys::of(topic).factor)?;
                if *needs_brokers { write!(f, " on {count} brokers") } else { Ok(()) }
            }
            Change::Reassign(brokers) => {
                let names: Vec<String> = brokers.iter().map(|id| format!("broker-{id}")).collect();
                write!(f, "reassigning all replicas away from {} first", names.join(", "))
            }
            Change::Controllers(count) => write!(f, "a quorum of {count} controllers"),
            Change::Feature(name) => write!(f, "{name}=1"),
            Change::NoQuota(name) => write!(f, "removing the {name} quota"),
            Change::Quota(name, rate) => write!(f, "{name}={rate}"),
            Change::LeaveGroup => f.write_str("leaving the group on close (`leaves_group = true`)"),
            Change::ReplaceThread => {
                f.write_str("REPLACE_THREAD (`uncaught_exception_handler = \"replace_thread\"`)")
            }
            Change::RestartPolicy(group) => {
                write!(f, "exiting in the state ERROR, with a [[restart_policy]] for members({group})")
            }
            Change::AwaitReady => f.write_str(
                "stopping the next broker only when no partition is under-replicated (`await_ready = true`)",
            ),
            Change::AwaitReadyAfterWipe => f.write_str(
                "using persistent volumes or waiting for a full ISR before the next broker stops \
                 (`await_ready = true`)",
            ),
            Change::OrderedCommits => {
                f.write_str("committing only up to the first unfinished record (`out_of_order = false`)")
            }
            Change::NoThrottle => f.write_str("removing the replication throttle"),
            Change::DynamicMembers => f.write_str("a group without group.instance.id"),
            Change::AllBootstrapServers => f.write_str("listing all brokers in bootstrap.servers"),
            Change::OwnTransactionalIds => f.write_str("a transactional.id of its own for each producer"),
        }
    }
}
