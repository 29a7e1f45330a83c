//! Faults of whole sites. The observer of all clusters carries out the loss of a site and a failover when it sees them fire.

use plan::HostId;
use scenarios::model::{MovedClients, SiteAction};

use super::active_faults::Undo;
use super::injection::{Injection, InjectionOutcome};
use crate::world::NetworkPartition;

/// Injects an action on sites.
pub(super) fn inject(injection: &mut Injection<'_>, action: &SiteAction) -> InjectionOutcome {
    let Some(sites) = &injection.plan.sites else { return InjectionOutcome::NoTarget };
    let hosts = |name: &str| &sites.all[sites.index_of(name)].hosts;
    let mut partition = |left: &[HostId], right: &[HostId]| {
        [(left, right), (right, left)].map(|(from, to)| {
            let partition = NetworkPartition { from: from.to_vec(), to: to.to_vec(), classes: Vec::new() };
            Undo::Heal(injection.control.partition(partition))
        })
    };
    let (what, undo) = match action {
        SiteAction::Partition([left, right]) => (
            format!("network partition between the sites {left} and {right}"),
            partition(hosts(left), hosts(right)).to_vec(),
        ),
        SiteAction::Lose(name) => {
            // Peers get no reset.
            partition(hosts(name), &injection.plan.hosts().map(|(host, _)| host).collect::<Vec<_>>());
            (format!("loss of the site {name}"), Vec::new())
        }
        SiteAction::Failover(failover) => {
            let clients = match failover.clients {
                MovedClients::All => "producers and groups",
                MovedClients::Producers => "producers",
                MovedClients::Groups => "groups",
            };
            let kind = if failover.planned { "planned" } else { "unplanned" };
            (format!("{kind} failover of {clients} to {}", failover.to), Vec::new())
        }
    };
    InjectionOutcome::Applied { targets: Vec::new(), what, undo, isolated: Vec::new() }
}
