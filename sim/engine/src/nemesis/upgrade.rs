//! Upgrades to another Kafka release, and changes of feature levels.

use broker::metadata::{METADATA_VERSION, SHARE_VERSION, STREAMS_VERSION, TRANSACTION_VERSION};
use broker::release::Release;
use plan::{HostId, Plan};
use scenarios::model::{FaultAction, FinalizedFeatures, Operation, Target};

use super::ClusterView;
use super::active_faults::ActiveFaults;
use super::injection::{Injection, InjectionOutcome};
use super::rolling::RollingParams;
use crate::world::Control;

/// The downgrades whose effects on Kafka's own clients have not been measured: a feature, and its new level.
const UNMEASURED_DOWNGRADES: [(&str, i16); 3] =
    [(STREAMS_VERSION, 0), (SHARE_VERSION, 1), (TRANSACTION_VERSION, 0)];

/// The part of a rolling restart that makes it an upgrade.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Upgrade {
    release: Release,
    /// All nodes of the cluster.
    nodes: Vec<HostId>,
    /// The node for which the next restart waits.
    pub awaited: Option<HostId>,
}

impl Upgrade {
    /// Installs the release on a node if it can be stopped, and returns whether it can: every node that will ever
    /// run again is in service and in all its ISRs.
    pub fn try_install(
        &mut self,
        host: HostId,
        view: &ClusterView,
        faults: &ActiveFaults,
        control: &mut dyn Control,
    ) -> bool {
        let is_expected = |node: &HostId| !faults.is_standby(*node) && !faults.is_stopped_permanently(*node);
        let is_healthy = |node: HostId| {
            control.state(node).is_running() && view.is_in_service(node) && view.is_ready(node)
        };
        self.awaited = self.nodes.iter().copied().filter(is_expected).find(|node| !is_healthy(*node));
        if self.awaited.is_none() {
            control.install(host, self.release);
        }
        self.awaited.is_none()
    }
}

/// Begins to restart the targets that run another release. Those that are down get the new one at their next start.
pub(super) fn begin(
    injection: &mut Injection<'_>,
    target: &Target,
    release: Release,
    params: RollingParams,
) -> InjectionOutcome {
    let mut nodes = injection.resolve(target);
    nodes.retain(|host| injection.plan.node_id(*host).is_some());
    if nodes.is_empty() {
        return InjectionOutcome::NoTarget;
    }
    for host in
        nodes.extract_if(.., |host| injection.view.cluster.release_of(*host, injection.plan) == release)
    {
        // A cancelled upgrade may have installed another release for its next start.
        injection.control.install(host, release);
    }
    if nodes.is_empty() {
        return InjectionOutcome::NoEffect;
    }
    let is_rollback =
        nodes.iter().all(|host| injection.view.cluster.release_of(*host, injection.plan) > release);
    let what = format!(
        "{} of {} to Kafka {release}",
        if is_rollback { "rollback" } else { "upgrade" },
        injection.names(&nodes)
    );
    let brokers = injection.plan.brokers();
    broker::collections::sort_by_key(&mut nodes, |host| brokers.contains(host));
    let (targets, stopped): (Vec<_>, Vec<_>) =
        nodes.into_iter().partition(|host| injection.control.state(*host).is_running());
    for host in stopped {
        injection.control.install(host, release);
    }
    let upgrade = Upgrade { release, nodes: [brokers, injection.plan.controllers()].concat(), awaited: None };
    InjectionOutcome::RollingRestartStarted {
        targets,
        what,
        params: RollingParams { upgrade: Some(upgrade), ..params },
    }
}

/// Returns the release whose levels a `finalize` requests.
pub(super) fn finalized_release(to: Option<&str>, plan: &Plan, view: &ClusterView) -> Release {
    let nodes = plan.brokers().into_iter().chain(plan.controllers());
    let newest = nodes.map(|host| view.cluster.release_of(host, plan)).max().unwrap_or(plan.release);
    to.and_then(|name| name.parse().ok()).unwrap_or(newest)
}

/// Returns the levels that `kafka-features upgrade` requests for a release. It leaves out those that are 0.
pub(super) fn finalized_levels(release: Release, features: FinalizedFeatures) -> Vec<(String, i16)> {
    let mut levels = Vec::new();
    for name in release.features() {
        let level = release.default_level(name);
        if level > 0 && (features == FinalizedFeatures::All || name == METADATA_VERSION) {
            levels.push((name.to_owned(), level));
        }
    }
    levels
}

/// Returns why an action cannot be simulated in the present state of the cluster, if that is so.
///
/// Limit (releases): the run is `INCONCLUSIVE` after a rollback to a release that lacks a feature level which
/// the cluster has ever had, and after lowering `streams.version` or `transaction.version` to 0 or
/// `share.version` to 1.
pub(super) fn limit(action: &FaultAction, plan: &Plan, view: &ClusterView) -> Option<String> {
    if let Some(release) = action.new_release().and_then(|name| name.parse::<Release>().ok()) {
        let (name, level) = view
            .cluster
            .highest_levels()
            .find(|(name, level)| release.supported_levels(name).max < *level)?;
        return Some(format!(
            "a rollback to Kafka {release} after {name}={level} is not simulated: its nodes do not start while their metadata log has that level"
        ));
    }
    let levels = match action {
        FaultAction::Operate { operation: Operation::UpdateFeature { name, level }, .. } => {
            vec![(name.clone(), *level)]
        }
        FaultAction::Operate { operation: Operation::Finalize { features, to }, .. } => {
            finalized_levels(finalized_release(to.as_deref(), plan, view), *features)
        }
        _ => return None,
    };
    for (name, level) in &levels {
        if *level < view.feature_level(name) && UNMEASURED_DOWNGRADES.contains(&(name, *level)) {
            return Some(format!("lowering {name} to {level} is not simulated"));
        }
    }
    // The active controller knows only its own levels and those of the brokers.
    let is_behind = |host| {
        let release = view.cluster.release_of(host, plan);
        levels.iter().any(|(name, level)| release.supported_levels(name).max < *level)
    };
    let is_refused = plan.brokers().into_iter().filter(|host| !plan.standby.contains(host)).any(is_behind)
        || plan.controllers().into_iter().all(is_behind);
    if is_refused {
        return None;
    }
    let old = plan.controllers().into_iter().find(|host| is_behind(*host))?;
    Some(format!(
        "Kafka refuses the level because of the release of {}, which is not simulated",
        plan.host_name(old)
    ))
}
