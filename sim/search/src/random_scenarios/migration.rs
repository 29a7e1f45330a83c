//! Generates a migration to KRaft, sometimes its rollback, and the triggers that spread faults over it.

use engine::nemesis::POINTS;
use scenarios::model::{
    DeletedZnode, Fault, FaultAction, MIGRATION_POINT_PREFIX, Micros, Migrate, MigrationPhase, Point,
    Trigger, ZnodeEdit,
};

use super::script::FaultGenerator;

/// When the migration begins, in milliseconds since the start of the phase.
const START_MS: u64 = 3_000;

/// The usual time for one restart without the gap, in milliseconds: on instant machines, and on others.
const RESTART_MS: (u64, u64) = (3_000, 8_000);

/// The points at which a rollback may interrupt the migration.
const ROLLBACK_POINTS: [&str; 5] = [
    "migration.broker_registered",
    "migration.takeover",
    "migration.copy",
    "migration.dual_write",
    "migration.roll_kraft",
];

fn on(point: &str) -> Trigger {
    Trigger::on(Point { point: point.to_owned(), node: None, partition: None, nth: 1 })
}

pub(super) fn after(fault: &str) -> Trigger {
    Trigger::After { fault: fault.to_owned(), condition: None, once: true, within: None }
}

impl FaultGenerator<'_> {
    /// Adds the operator's actions. Returns how long they take without faults, in milliseconds.
    pub fn add_migration(&mut self) -> u64 {
        let gap_ms = self.rng.pick(&[0, 500, 2_000]);
        let migrate =
            |to| FaultAction::Migrate(Migrate { gap: Micros::from_millis(gap_ms), ..Migrate::to(to) });
        let restart_ms = gap_ms + if self.base.is_instant { RESTART_MS.0 } else { RESTART_MS.1 };
        let rolls_ms = restart_ms * u64::from(2 * self.base.brokers);
        let whole_ms = rolls_ms + restart_ms * u64::from(self.base.controllers);
        let mut start = Trigger::at(Micros::from_millis(START_MS));
        if self.rng.one_in(4) {
            // A controller epoch above the quorum's epochs avoids KAFKA-20488.
            let edit = ZnodeEdit { controller_epoch: Some(100), delete: Some(DeletedZnode::Controller) };
            self.add("reelect", Trigger::at(Micros(0)), FaultAction::Znode(edit));
            start = after("reelect");
        }
        if !self.rng.one_in(3) {
            self.add("migration", start, migrate(MigrationPhase::Finalized));
            return START_MS + whole_ms;
        }
        let phase = self.rng.pick(&[MigrationPhase::Hybrid, MigrationPhase::KraftBrokers]);
        self.add("migration", start, migrate(phase));
        let trigger = match self.rng.between(0, 2) {
            0 => on(self.rng.pick(&ROLLBACK_POINTS)),
            1 => self.trigger_within(START_MS + rolls_ms),
            _ => after("migration"),
        };
        self.add("rollback", trigger, migrate(MigrationPhase::Zookeeper));
        let is_repeated = self.rng.one_in(3);
        if is_repeated {
            self.add("again", after("rollback"), migrate(MigrationPhase::Finalized));
        }
        START_MS + rolls_ms * 3 / 2 + if is_repeated { whole_ms } else { 0 }
    }

    /// Adds an action of the operator.
    pub fn add(&mut self, id: &str, trigger: Trigger, action: FaultAction) {
        let id = id.to_owned();
        let phase = Some("chaos".to_owned());
        self.faults.push(Fault { id, phase, ..Fault::new(trigger, action, None) });
    }

    fn trigger_within(&mut self, length_ms: u64) -> Trigger {
        Trigger::at(Micros::from_millis(self.rng.between(0, length_ms as u32).into()))
    }

    /// Samples a trigger at an event of the migration, or at any time during it.
    pub fn migration_trigger(&mut self, length_ms: u64) -> Trigger {
        let points =
            POINTS.iter().map(|(name, _)| *name).filter(|name| name.starts_with(MIGRATION_POINT_PREFIX));
        if self.rng.one_in(2) {
            on(self.rng.pick(&points.into_iter().collect::<Vec<_>>()))
        } else {
            self.trigger_within(length_ms)
        }
    }
}
