//! A migration to KRaft as part of a search: it runs in every branch, and the steps are spread over it.

use broker::time::Duration;
use plan::Plan;
use scenarios::model::{Fault, FaultAction, MIGRATION_POINT_PREFIX, Micros, MigrationPhase, Trigger};

/// The usual time for one restart of a node, without the operator's gap. Source: ours.
const RESTART_TIME: Duration = Duration::from_secs(6);

/// The injection points at which a restart begins and ends, and at which the controller moves.
const RESTART_POINTS: [&str; 3] = ["broker.fenced", "broker.registered", "controller.active"];

/// Returns the `migrate` actions among `faults`, each triggered by the end of the previous one.
///
/// The original triggers may refer to faults that a search leaves out. A migration that a rollback follows
/// therefore ends before the finalization.
pub(super) fn procedure(faults: &[Fault]) -> Vec<Fault> {
    let actions = faults.iter().filter_map(|fault| match &fault.action {
        FaultAction::Migrate(action) => Some((fault.id.clone(), action.clone())),
        _ => None,
    });
    let is_rollback = |to: MigrationPhase| to == MigrationPhase::Zookeeper;
    let actions: Vec<_> = actions.skip_while(|(_, action)| is_rollback(action.to)).collect();
    let last_rollback = actions.iter().rposition(|(_, action)| is_rollback(action.to));
    let mut trigger = Trigger::at(Micros(0));
    let in_turn = actions.into_iter().enumerate().map(|(index, (id, mut action))| {
        if Some(index) < last_rollback {
            action.to = action.to.min(MigrationPhase::KraftBrokers);
        }
        let next = Trigger::After { fault: id.clone(), condition: None, once: true, within: None };
        Fault { id, ..Fault::new(std::mem::replace(&mut trigger, next), FaultAction::Migrate(action), None) }
    });
    in_turn.collect()
}

/// Returns whether an injection point is an event of the migration or of one of its restarts.
pub(super) fn is_stage(point: &str) -> bool {
    point.starts_with(MIGRATION_POINT_PREFIX) || RESTART_POINTS.contains(&point)
}

/// Estimates how long the `migrate` actions of a plan take without faults. Zero if it has none.
pub(super) fn usual_length(plan: &Plan) -> Duration {
    let brokers = plan.brokers().len() as u32;
    let controllers = plan.controllers().len() as u32;
    let length = |action: &FaultAction| {
        let FaultAction::Migrate(action) = action else { return Duration::ZERO };
        let restarts = match action.to {
            MigrationPhase::Provisioned => 1,
            MigrationPhase::Hybrid | MigrationPhase::Zookeeper => brokers,
            MigrationPhase::KraftBrokers => 2 * brokers,
            MigrationPhase::Finalized => 2 * brokers + controllers,
        };
        (RESTART_TIME + Duration::from_micros(action.gap.0)) * restarts
    };
    plan.faults.iter().map(|fault| length(&fault.action)).sum()
}
