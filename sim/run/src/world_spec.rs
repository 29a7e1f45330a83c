//! Builds the simulated world for a plan: hosts, network and disks.

use std::sync::Arc;

use broker::time::Duration;
use engine::client::SlowRecordsSeen;
use engine::world::{
    ClockSpec, DiskSpec, HostSpec, HostTiming, LatencyDist, LinkSpec, NetSpec, SharedStore, Timing, WorldSpec,
};
use plan::Plan;
use scenarios::model::Distribution;

use super::{ProgramFactory, RunError};

/// Builds the world in which a plan runs. Clients do not start by themselves: the first run phase starts
/// them.
///
/// # Errors
///
/// Fails if a host's program cannot be created.
pub(super) fn world_spec(
    plan: &Plan,
    factory: &dyn ProgramFactory,
    wall_watchdog: Duration,
) -> Result<WorldSpec, RunError> {
    let mut hosts = host_specs(plan, factory)?;
    for other in plan.clusters().skip(1) {
        hosts.extend(host_specs(&plan.with_run_settings(other), factory)?);
    }
    Ok(WorldSpec {
        seed: plan.seed,
        hosts,
        net: net(plan),
        timing: Timing::of(plan),
        disk: DiskSpec {
            write: LatencyDist::of(&plan.infrastructure.disk.write),
            fsync: LatencyDist::of(&plan.infrastructure.disk.fsync),
        },
        event_budget: plan.event_budget,
        wall_watchdog,
        sampled_clusters: None,
    })
}

/// Builds the hosts of one cluster.
fn host_specs(plan: &Plan, factory: &dyn ProgramFactory) -> Result<Vec<HostSpec>, RunError> {
    let mut hosts = Vec::new();
    let seen = SlowRecordsSeen::default();
    let provisioned_later = plan.migration_controllers();
    let mut applications = factory.application_programs(plan);
    let store = if plan.has_tiered_storage() {
        Some(SharedStore::new(
            &LatencyDist::of(&plan.infrastructure.tiered_storage.latency),
            plan.infrastructure.tiered_storage.errors.0,
        ))
    } else {
        None
    };
    for (id, host) in plan.hosts().filter(|(id, _)| !plan.is_foreign(*id)) {
        let is_node = host.kind.is_server();
        hosts.push(HostSpec {
            id,
            name: host.name.clone(),
            address: Arc::from(host.name.as_str()),
            program: applications.remove(&id).map_or_else(|| factory.program(plan, id, &seen), Ok)?,
            starts: (is_node && !plan.standby.contains(&id) && !provisioned_later.contains(&id))
                || id == plan.setup
                || Some(id) == plan.operator,
            timing: HostTiming::of(plan, id),
            is_node,
            clock: ClockSpec::default(),
            object_store: if is_node { store.clone() } else { None },
        });
    }
    Ok(hosts)
}

fn net(plan: &Plan) -> NetSpec {
    let network = &plan.infrastructure.network;
    let mut links = Vec::new();
    for link in &network.links {
        for (from, to) in [(&link.one, &link.other), (&link.other, &link.one)] {
            links.push(LinkSpec {
                from: from.clone(),
                to: to.clone(),
                latency: link.latency.as_ref().map(LatencyDist::of),
                loss_ppm: link.loss_ppm,
            });
        }
    }
    let mut idle = super::idle_limits::idle_spec(plan);
    for other in plan.clusters().skip(1) {
        idle.hosts.extend(super::idle_limits::idle_spec(other).hosts);
    }
    NetSpec { latency: LatencyDist::of(&network.latency), loss_ppm: network.loss_ppm, links, idle }
}

/// Returns warnings about latency distributions that the simulator only approximates.
pub(super) fn approximation_warnings(plan: &Plan) -> Vec<String> {
    let disk =
        [("disk.write", &plan.infrastructure.disk.write), ("disk.fsync", &plan.infrastructure.disk.fsync)];
    let links = plan.infrastructure.network.links.iter().filter_map(|link| link.latency.as_ref());
    let all = disk
        .into_iter()
        .chain([
            ("network.latency", &plan.infrastructure.network.latency),
            ("tiered_storage.latency", &plan.infrastructure.tiered_storage.latency),
        ])
        .chain(links.map(|latency| ("network.link.latency", latency)));
    let is_known = |distribution: &Distribution| {
        !matches!(distribution, Distribution::Normal { .. } | Distribution::Pareto { .. })
    };
    let unknown = all.filter(|(_, distribution)| !is_known(distribution));
    unknown
        .map(|(place, _)| {
            format!("{place}: approximated as log-normal with the same median and 99th percentile")
        })
        .collect()
}
