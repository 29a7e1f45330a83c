//! The operator of a migration from ZooKeeper to KRaft, and of its rollback. Source: KIP-866, and the section
//! "ZooKeeper to KRaft Migration" of Kafka 3.9's documentation.
//!
//! A `migrate` action becomes a list of [`MigrationStep`]s. Each step waits for its precondition, begins, and
//! waits until it is complete. It is recorded as one firing of the fault, of the type that it resembles.

mod roll;

use std::collections::VecDeque;

use broker::collections::VecMap;
use broker::metadata::ZkMigrationState;
use broker::time::{Duration, Instant};
use broker::zookeeper_controller::migration::DriverState;
use plan::trace::{CrashMode, MigrationStep, WorldEvent};
use plan::{HostId, NodeMode, Plan};
use scenarios::model::{DeletedZnode, FaultType, Migrate, MigrationPhase};
use state::Unsettled;

use self::roll::{DOWN_TIME, Roll};
use super::{ActiveFaults, ClusterView};
use crate::client::ZnodeTask;
use crate::world::{Control, HostState};

/// How long the operator waits for a quorum without a leader, or for a cluster that has lost its metadata.
/// Source: ours.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a rollback waits for the brokers to elect a controller. Source: ours.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);

/// The steps of a migration, each with the phase that it leads to.
const FORWARD_STEPS: [(MigrationStep, MigrationPhase); 4] = [
    (MigrationStep::Provision, MigrationPhase::Provisioned),
    (MigrationStep::RollMigrating, MigrationPhase::Hybrid),
    (MigrationStep::RollKRaft, MigrationPhase::KraftBrokers),
    (MigrationStep::Finalize, MigrationPhase::Finalized),
];

/// The steps of a rollback, each with the step of the migration that makes it necessary.
const ROLLBACK_STEPS: [(MigrationStep, MigrationStep); 4] = [
    (MigrationStep::RollMigrating, MigrationStep::RollKRaft),
    (MigrationStep::RemoveQuorum, MigrationStep::Provision),
    (MigrationStep::DeleteZnodes, MigrationStep::Provision),
    (MigrationStep::RollZooKeeper, MigrationStep::RollMigrating),
];

/// What the operator sees and acts on.
pub(super) struct Context<'a> {
    pub plan: &'a Plan,
    pub view: &'a ClusterView,
    pub active_faults: &'a mut ActiveFaults,
    pub control: &'a mut dyn Control,
    pub events: &'a mut Vec<WorldEvent>,
}

/// What the operator waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Wait {
    Until(Instant),
    /// A node to serve, and to be in the ISR of all its partitions.
    Node(HostId),
    Ensemble,
    Controller,
    /// The migration driver to reach the state that the step needs.
    Driver,
    /// ZooKeeper to have every committed change. The wait ends at this time if the quorum has no leader.
    WriteBehind(Option<Instant>),
    Finalization,
}

/// The steps that one firing of a `migrate` action has left.
#[derive(Debug)]
struct Procedure {
    /// The index of the fault in the plan.
    fault: usize,
    action: Migrate,
    steps: VecDeque<MigrationStep>,
    /// The number of the first step's firing, once that step has begun.
    firing: Option<u32>,
    roll: Option<Roll>,
}

impl Procedure {
    fn is_rollback(&self) -> bool {
        self.action.to == MigrationPhase::Zookeeper
    }

    /// Records the end of the step that has begun.
    fn end_step(&mut self, cx: &mut Context<'_>) {
        if let (Some(n), Some(_)) = (self.firing.take(), self.roll.take()) {
            cx.events.push(WorldEvent::FaultHealed { id: cx.plan.faults[self.fault].id.clone(), n });
        }
        self.steps.pop_front();
    }

    /// Ends the procedure, and returns its fault. A node that it has stopped comes back.
    fn cancel(mut self, cx: &mut Context<'_>) -> usize {
        if let Some(host) = self.roll.as_ref().and_then(Roll::current) {
            cx.active_faults.finish_restart(host, cx.control);
        }
        self.end_step(cx);
        self.fault
    }
}

/// The result of [`Migration::request`].
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Request {
    /// The steps will follow. These faults were cancelled by a rollback.
    Accepted { cancelled: Vec<usize> },
    /// The cluster is in that phase or beyond it, or will be.
    Needless,
    /// A rollback came after the finalization had begun.
    TooLate,
}

/// The operator of a migration.
#[derive(Debug, Default)]
pub(super) struct Migration {
    /// The actions that are not complete. The first is in progress.
    procedures: VecDeque<Procedure>,
    /// The last step of the migration requested since the last rollback, and the last one begun.
    requested: Option<MigrationStep>,
    begun: Option<MigrationStep>,
    /// The number of steps that each fault has begun.
    firings: VecMap<usize, u32>,
    /// The last time that a step began or ended, or that a restarted node was back in service.
    last_progress: Instant,
    is_editing_znodes: bool,
    wait: Option<Wait>,
    /// When the action in progress fails, if the cluster has lost its metadata.
    deadline: Option<Instant>,
}

impl Migration {
    /// Takes a `migrate` action. A migration waits for earlier actions; a rollback cancels migrations.
    pub fn request(&mut self, fault: usize, action: &Migrate, cx: &mut Context<'_>) -> Request {
        let mut cancelled = Vec::new();
        let steps: VecDeque<MigrationStep> = if action.to != MigrationPhase::Zookeeper {
            let steps = FORWARD_STEPS.iter().filter(|(_, phase)| *phase <= action.to).map(|(step, _)| *step);
            let steps: VecDeque<_> = steps.filter(|step| Some(*step) > self.requested).collect();
            self.requested = self.requested.max(steps.back().copied());
            steps
        } else if self.begun == Some(MigrationStep::Finalize) {
            return Request::TooLate;
        } else {
            while let Some(procedure) = self.procedures.pop_back_if(|procedure| !procedure.is_rollback()) {
                cancelled.push(procedure.cancel(cx));
            }
            let begun = self.begun.take();
            self.requested = None;
            ROLLBACK_STEPS
                .iter()
                .filter(|(_, undone)| Some(*undone) <= begun)
                .map(|(step, _)| *step)
                .collect()
        };
        if steps.is_empty() && cancelled.is_empty() {
            return Request::Needless;
        }
        self.procedures.push_back(Procedure {
            fault,
            action: action.clone(),
            steps,
            firing: None,
            roll: None,
        });
        Request::Accepted { cancelled }
    }

    /// Does what is due, and begins at most one step. Returns the fault whose action this has completed.
    pub fn step(&mut self, cx: &mut Context<'_>) -> Option<usize> {
        let mut procedure = self.procedures.pop_front()?;
        restart_stuck_controllers(cx);
        let result = match procedure.steps.front().copied() {
            None => Ok(()),
            Some(step) if procedure.firing.is_none() => self.begin(step, &mut procedure, cx),
            Some(step) => self.complete(step, &mut procedure, cx).map(|()| procedure.end_step(cx)),
        };
        // After any progress, the next step may be due without a further event.
        let now = cx.control.now();
        self.wait = Some(result.err().unwrap_or(Wait::Until(now + Duration::from_micros(1))));
        if result.is_ok() {
            self.last_progress = now;
        }
        let timeout = WAIT_TIMEOUT + Duration::from_micros(procedure.action.gap.0);
        self.deadline = if cx.view.is_metadata_lost() && result.is_err() {
            Some(self.last_progress + timeout)
        } else {
            None
        };
        if procedure.steps.is_empty() {
            return Some(procedure.fault);
        }
        self.procedures.push_front(procedure);
        None
    }

    /// Begins a step, if its precondition holds.
    fn begin(&mut self, step: MigrationStep, of: &mut Procedure, cx: &mut Context<'_>) -> Result<(), Wait> {
        let brokers = cx.plan.brokers();
        let controllers = cx.plan.controllers();
        let roll = match step {
            MigrationStep::RollMigrating => Some(Roll::new(brokers, NodeMode::Migrating)),
            MigrationStep::RollKRaft => Some(Roll::new(brokers, NodeMode::KRaft)),
            MigrationStep::RollZooKeeper => Some(Roll::new(brokers, NodeMode::ZooKeeper)),
            MigrationStep::Finalize => Some(Roll::new(controllers, NodeMode::KRaft)),
            MigrationStep::Provision | MigrationStep::RemoveQuorum | MigrationStep::DeleteZnodes => None,
        };
        match &roll {
            // A broker that a fault restarts meanwhile must not return in the mode that is being undone.
            Some(roll) if of.is_rollback() => roll.configure_all(cx),
            Some(_) => self.check_next_restart(step, &of.action, cx)?,
            None if step == MigrationStep::RemoveQuorum => {
                cx.check_shutdowns().and(self.check_write_behind(cx))?
            }
            None => {}
        }
        let n = self.firings.entry(of.fault).or_default();
        *n += 1;
        let id = cx.plan.faults[of.fault].id.clone();
        let n = *n;
        let (kind, what, targets) = describe(step, &of.action, cx.plan);
        let what = format!("{}: {what}", if of.is_rollback() { "rollback" } else { "migration" });
        cx.events.push(WorldEvent::MigrationStep { step });
        cx.events.push(WorldEvent::FaultFired { id: id.clone(), n, kind, what, targets });
        of.firing = Some(n);
        of.roll = roll;
        self.begun = if of.is_rollback() { self.begun } else { Some(step) };
        match step {
            MigrationStep::Provision => provision(cx),
            MigrationStep::RemoveQuorum => remove_quorum(cx),
            MigrationStep::DeleteZnodes => {
                let migration = (!of.action.keep_migration_znode).then_some(DeletedZnode::Migration);
                let delete = std::iter::once(DeletedZnode::Controller).chain(migration).collect();
                let task = ZnodeTask { fault: id, n, controller_epoch: None, delete };
                if let Some(host) = cx.plan.operator {
                    cx.control.deliver(host, task.to_input());
                }
                self.is_editing_znodes = true;
            }
            _ => _ = self.advance_roll(step, of, cx),
        }
        Ok(())
    }

    /// Continues a step that has begun. Succeeds once it is complete.
    fn complete(
        &mut self,
        step: MigrationStep,
        of: &mut Procedure,
        cx: &mut Context<'_>,
    ) -> Result<(), Wait> {
        self.advance_roll(step, of, cx)?;
        let migration = cx.view.migration();
        let driver = cx.view.driver_state();
        let (is_complete, wait) = match step {
            MigrationStep::Provision => {
                (driver.is_some_and(|state| state != DriverState::WaitForControllerQuorum), Wait::Driver)
            }
            MigrationStep::RollMigrating if !of.is_rollback() => {
                (driver == Some(DriverState::DualWrite), Wait::Driver)
            }
            MigrationStep::Finalize => {
                (migration.state() == ZkMigrationState::PostMigration, Wait::Finalization)
            }
            MigrationStep::DeleteZnodes => (!self.is_editing_znodes, Wait::Ensemble),
            _ => return Ok(()),
        };
        if is_complete { Ok(()) } else { Err(wait) }
    }

    /// Continues the step's rolling restart, if any. Succeeds once every node is in the new mode and in sync.
    fn advance_roll(
        &mut self,
        step: MigrationStep,
        of: &mut Procedure,
        cx: &mut Context<'_>,
    ) -> Result<(), Wait> {
        let is_rollback = of.is_rollback();
        let Some(roll) = &mut of.roll else { return Ok(()) };
        if roll.current().is_some() {
            roll.finish_restart(cx)?;
            self.last_progress = cx.control.now();
        }
        // A broker whose old mode has no controller any more never becomes healthy.
        let lacks_controller = |host: HostId| match step {
            // The quorum is gone, so the broker cannot complete its start.
            MigrationStep::RollZooKeeper => !cx.view.has_started(host),
            // The quorum has taken over without this broker, which had no replicas and was not registered in
            // ZooKeeper then (`KRaftMigrationDriver.areZkBrokersReadyForMigration`).
            MigrationStep::RollMigrating => !is_rollback && cx.view.migration().is_kraft_in_charge(),
            _ => false,
        };
        let is_stuck = |host: &HostId| cx.control.state(*host) == HostState::Up && lacks_controller(*host);
        let stuck = roll.remaining(cx).find(is_stuck);
        let next = roll.remaining(cx).next();
        let Some(host) = stuck.or(next) else {
            roll.configure_all(cx);
            return cx.check_isrs();
        };
        // A broker that misses the deletion of /controller runs for election only when it restarts.
        if step == MigrationStep::RollZooKeeper && stuck.is_none() && cx.awaits_election(host) {
            let due = self.last_progress + ELECTION_TIMEOUT;
            if cx.control.now() < due {
                return Err(Wait::Until(due));
            }
        } else if stuck.is_none() {
            self.check_next_restart(step, &of.action, cx)?;
        }
        roll.restart(host, cx);
        Err(Wait::Node(host))
    }

    fn check_next_restart(
        &self,
        step: MigrationStep,
        action: &Migrate,
        cx: &Context<'_>,
    ) -> Result<(), Wait> {
        let due = self.last_progress + Duration::from_micros(action.gap.0);
        if cx.control.now() < due {
            return Err(Wait::Until(due));
        }
        cx.check_health(step != MigrationStep::Finalize)
    }

    /// Checks that ZooKeeper has every change of the quorum (`ZkWriteBehindLag`), or will never get it.
    fn check_write_behind(&self, cx: &Context<'_>) -> Result<(), Wait> {
        let migration = cx.view.migration();
        let now = cx.control.now();
        let deadline = if cx.view.driver_state().is_some() {
            None
        } else {
            match self.wait {
                Some(Wait::WriteBehind(Some(deadline))) => Some(deadline),
                _ => Some(now + WAIT_TIMEOUT),
            }
        };
        let waits = migration.is_zookeeper_behind() && deadline.is_none_or(|deadline| now < deadline);
        if waits { Err(Wait::WriteBehind(deadline)) } else { Ok(()) }
    }

    /// Notes that the operator's machine has deleted the znodes of a rollback.
    pub fn on_znodes_edited(&mut self) {
        self.is_editing_znodes = false;
    }

    /// Returns whether any action is not complete.
    pub fn is_busy(&self) -> bool {
        !self.procedures.is_empty()
    }

    /// Returns whether the action of this fault is not complete.
    pub fn is_pending(&self, fault: usize) -> bool {
        self.procedures.iter().any(|procedure| procedure.fault == fault)
    }

    /// Returns the last time that a step began or ended, or that a restarted node was back in service.
    pub fn last_progress(&self) -> Instant {
        self.last_progress
    }

    /// Returns whether the cluster has lost its metadata, and the action in progress has stalled since.
    pub fn has_failed(&self, now: Instant) -> bool {
        self.deadline.is_some_and(|deadline| now >= deadline)
    }

    /// Ends the action that is in progress, and returns its fault.
    pub fn abandon(&mut self, cx: &mut Context<'_>) -> Option<usize> {
        let procedure = self.procedures.pop_front()?;
        self.last_progress = cx.control.now();
        self.deadline = None;
        self.wait = Some(Wait::Until(self.last_progress + DOWN_TIME));
        Some(procedure.cancel(cx))
    }

    /// Returns the next time at which something is due.
    pub fn wake(&self) -> Option<Instant> {
        if !self.is_busy() {
            return None;
        }
        match self.wait? {
            Wait::Until(at) | Wait::WriteBehind(Some(at)) => Some(at),
            _ => self.deadline,
        }
    }

    /// Describes the step that is in progress or next, and what it waits for.
    pub fn describe_wait(&self, plan: &Plan, view: &ClusterView) -> String {
        self.pending_step(plan, view).map(|step| step.to_string()).unwrap_or_default()
    }

    /// Returns the step at which the operator waits, if there is one.
    pub fn pending_step(&self, plan: &Plan, view: &ClusterView) -> Option<Unsettled> {
        let procedure = self.procedures.front()?;
        let (_, step, _) = describe(*procedure.steps.front()?, &procedure.action, plan);
        let awaited = match (self.wait?, view.driver_state()) {
            (Wait::Until(_), _) => "the next restart".to_owned(),
            (Wait::Node(host), _) => match view.why_not_ready(host) {
                Some(why) if view.is_in_service(host) => format!("{} ({why})", plan.host_name(host)),
                _ => format!("{} to be in service", plan.host_name(host)),
            },
            (Wait::Ensemble, _) => "a ZooKeeper quorum".to_owned(),
            (Wait::Controller, _) | (Wait::Driver, None) => "an active controller".to_owned(),
            (Wait::Driver, Some(DriverState::WaitForBrokers)) => {
                let hosts = view.awaited_brokers().iter().filter_map(|node| plan.node(*node));
                format!("{} to register with the quorum", names(plan, &hosts.into_iter().collect::<Vec<_>>()))
            }
            (Wait::Driver, Some(state)) => format!("the migration driver to leave {state}"),
            (Wait::WriteBehind(_), _) => "ZooKeeper to have all changes of the quorum".to_owned(),
            (Wait::Finalization, _) => "the quorum to commit POST_MIGRATION".to_owned(),
        };
        Some(Unsettled::MigrationStep { awaited, step: step.to_owned() })
    }
}

/// Restarts a controller whose migration driver has failed, or from which a broker needs a full LeaderAndIsr
/// request. Nothing else recovers these.
fn restart_stuck_controllers(cx: &mut Context<'_>) {
    let now = cx.control.now();
    for host in cx.view.brokers_to_restart().filter(|host| cx.plan.controllers().contains(host)) {
        let is_due = !cx.view.is_metadata_lost() && !cx.active_faults.has_restarted_at(now);
        if is_due && cx.control.crash(host, CrashMode::Process) && cx.control.start_after(host, DOWN_TIME) {
            cx.active_faults.record_restart(host, now);
        }
    }
}

fn provision(cx: &mut Context<'_>) {
    for host in cx.plan.controllers() {
        cx.active_faults.provision(host);
        cx.control.configure(host, NodeMode::Migrating);
        cx.control.start(host);
    }
}

fn remove_quorum(cx: &mut Context<'_>) {
    for host in cx.plan.controllers() {
        // The process ends first, so that its connections are reset.
        cx.control.crash(host, CrashMode::Process);
        cx.control.crash(host, CrashMode::Wipe);
        cx.active_faults.deprovision(host);
    }
}

fn names(plan: &Plan, hosts: &[HostId]) -> String {
    hosts.iter().map(|host| plan.host_name(*host)).collect::<Vec<_>>().join(", ")
}

/// Returns the type of fault that a step resembles, a description, and the nodes that it affects.
fn describe(step: MigrationStep, action: &Migrate, plan: &Plan) -> (FaultType, &'static str, Vec<HostId>) {
    let brokers = plan.brokers();
    let controllers = plan.controllers();
    match step {
        MigrationStep::Provision => (FaultType::Restart, "start of the KRaft controllers", controllers),
        MigrationStep::RollMigrating => {
            (FaultType::RollingRestart, "rolling restart of the brokers into migration mode", brokers)
        }
        MigrationStep::RollKRaft => {
            (FaultType::RollingRestart, "rolling restart of the brokers into KRaft mode", brokers)
        }
        MigrationStep::Finalize => {
            (FaultType::RollingRestart, "rolling restart of the controllers without ZooKeeper", controllers)
        }
        MigrationStep::RemoveQuorum => (FaultType::Shutdown, "removal of the KRaft controllers", controllers),
        MigrationStep::DeleteZnodes if action.keep_migration_znode => {
            (FaultType::Znode, "deletion of /controller", Vec::new())
        }
        MigrationStep::DeleteZnodes => {
            (FaultType::Znode, "deletion of /controller and /migration", Vec::new())
        }
        MigrationStep::RollZooKeeper => {
            (FaultType::RollingRestart, "rolling restart of the brokers into ZooKeeper mode", brokers)
        }
    }
}
