//! The programs of the hosts that the first cluster's plan does not describe.

use engine::world::HostSpec;
use plan::{Plan, PlannedMember, Sites};

use crate::world_spec::host_specs;
use crate::{ProgramFactory, RunError};

/// Adds the hosts of the further clusters and the standby clients to those of the first cluster.
///
/// # Errors
///
/// Fails if a host's program cannot be created.
pub(crate) fn add_other_hosts(
    hosts: &mut Vec<HostSpec>,
    first: &Plan,
    sites: &Sites,
    factory: &dyn ProgramFactory,
) -> Result<(), RunError> {
    for (plan, site) in first.clusters().zip(&sites.all) {
        // A standby client is built like a client of the cluster that it connects to.
        let (mut plan, ids) = (first.with_run_settings(plan).with_standby_producers(site), site.ids);
        plan.members.extend(
            site.standby_members
                .iter()
                .map(|one| PlannedMember { host: ids.to_cluster(one.host), ..one.clone() }),
        );
        let is_new = |host| first.is_foreign(ids.to_world(host)) && site.hosts.contains(&ids.to_world(host));
        hosts.extend(
            host_specs(&plan, factory, is_new)?
                .into_iter()
                .map(|host| HostSpec { id: ids.to_world(host.id), ..host }),
        );
    }
    hosts.sort_by_key(|host| host.id);
    Ok(())
}
