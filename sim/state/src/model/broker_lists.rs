//! The brokers through which a client can reach the cluster, if those are not all of them.

use plan::HostId;

use super::Model;

/// The list to which a client's connections are limited.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum BrokerList {
    /// A `bootstrap.servers` that omits a broker, while the client has no metadata.
    Bootstrap,
    /// The brokers of the last Metadata response, with `metadata.recovery.strategy=none` (KAFKA-7931).
    Known,
}

impl Model {
    /// Returns the brokers to which a running client is limited now, if it is.
    pub fn broker_list(&self, host: HostId) -> Option<(BrokerList, &[HostId])> {
        if !self.is_running(host) {
            return None;
        }
        let client = self.client(host);
        if let Some(listed) = self.config.bootstrap_lists.get(&host) {
            let has_both = self.config.group_of(host).is_some()
                && self.config.producers.iter().any(|producer| producer.host == host);
            if client.bootstrapped < 1 + i32::from(has_both) {
                return Some((BrokerList::Bootstrap, listed));
            }
        }
        Some((BrokerList::Known, client.known_brokers.as_deref()?))
    }

    /// Returns the list of a running client, if no broker in it serves the client although another one would.
    /// `is_cut_off` selects the running brokers that count as unreachable.
    pub fn unusable_list(&self, client: HostId, is_cut_off: impl Fn(HostId) -> bool) -> Option<BrokerList> {
        let (list, listed) = self.broker_list(client)?;
        let usable = || {
            let brokers =
                self.cluster.nodes().filter(|(node, host)| self.is_running(*host) && self.is_serving(*node));
            brokers.map(|(_, host)| host).filter(|host| !is_cut_off(*host))
        };
        if usable().next().is_none() || usable().any(|host| listed.contains(&host)) {
            return None;
        }
        Some(list)
    }
}

impl BrokerList {
    /// Describes why a client cannot connect.
    pub fn describe(self, client: HostId, model: &Model) -> String {
        let reason = match self {
            BrokerList::Bootstrap => {
                let listed = model.config().bootstrap_lists.get(&client).into_iter().flatten();
                let names: Vec<_> = listed.map(|broker| model.name(*broker).to_string()).collect();
                format!("its bootstrap.servers lists only {}", names.join(", "))
            }
            BrokerList::Known => {
                "all brokers that it knew were unavailable, with metadata.recovery.strategy=none".to_owned()
            }
        };
        format!("{} could not connect, because {reason}", model.name(client))
    }
}
