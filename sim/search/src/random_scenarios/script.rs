//! Generates the faults of a random scenario, with their triggers and durations.

use std::collections::BTreeSet;

use reports::model::{Anomaly, CauseKind};
use scenarios::faults::{self, admin};
use scenarios::model::{
    Condition, CrashMode, Fault, FaultAction, Micros, Operation, Point, RollingMode, SiteAction, Target,
    Trigger, Value,
};

use super::base::BaseScenario;
use super::endings::EndingScript;
use super::rng::SimRng;
use super::sequences::Needs;

/// The name of the phase with the faults.
pub(super) const CHAOS: &str = "chaos";

/// The faults, phases, checks and expectations of a scenario.
pub(super) struct Script {
    /// The `[[fault]]` tables.
    faults: String,
    /// The length of the phase with the faults, in milliseconds.
    pub chaos_ms: u64,
    /// The lines of `[checks]` that make errors of warnings.
    strict: &'static str,
    /// Whether `groups-read` is an error. A named check must be exercised, and this one needs a healed cluster.
    requires_reads: bool,
    /// The lines of `[expect]`.
    expect: String,
}

impl Script {
    /// Returns the TOML text, with an ending or without.
    pub fn text(&self, ending: Option<&EndingScript>) -> String {
        let Script { faults, chaos_ms, strict, expect, .. } = self;
        let further = ending.map_or(&[][..], |ending| &ending.faults);
        let is_healed = !further.iter().any(|fault| fault.is_permanent);
        format!(
            "{faults}{}\n[[phase]]\nname = \"{CHAOS}\"\nfor = \"{chaos_ms}ms\"\n\n{}\
             [[phase]]\nname = \"settle\"\nheal = \"all\"\nuntil = \"drained && all_isr_full\"\nwithin = \"3m\"\n\n\
             [checks]\ndefault = \"error\"\nliveness = {{ level = \"error\", settle_within = \"3m\" }}\n{strict}{}\n\
             [expect]\nunfired = \"accepted\"\n{expect}",
            further.iter().map(|fault| format!("\n{fault}")).collect::<String>(),
            ending.map_or("", |ending| &ending.phases),
            if self.requires_reads && is_healed { "groups-read = \"error\"\n" } else { "" },
        )
    }
}

/// The generator of a scenario's faults.
pub(super) struct FaultGenerator<'a> {
    pub base: &'a BaseScenario,
    pub rng: &'a mut SimRng,
    /// The faults generated so far.
    pub faults: Vec<Fault>,
    /// The names that earlier faults have bound to their targets.
    pub bound: Vec<String>,
    /// The current time, in milliseconds since the start of the phase.
    pub clock_ms: u64,
    /// How long the migration takes without faults, in milliseconds, if there is one.
    migration_ms: Option<u64>,
}

type ActionGenerator = fn(&mut FaultGenerator<'_>) -> FaultAction;

type Precondition = fn(&BaseScenario) -> bool;

/// A fault action: its weight, the scenarios that can have it, and its generator.
pub(super) type ActionRow = (usize, Precondition, ActionGenerator);

pub(super) const ALWAYS: Precondition = |_| true;

/// Every fault action.
const ACTIONS: &[ActionRow] = &[
    (6, ALWAYS, |s| s.crash()),
    (3, ALWAYS, |s| s.lossy_crash()),
    (2, ALWAYS, |s| FaultAction::Restart { target: s.nodes() }),
    (4, ALWAYS, |s| FaultAction::Shutdown { target: s.any_host(), bind: s.bind() }),
    (2, ALWAYS, |s| s.rolling_restart()),
    (3, ALWAYS, |s| FaultAction::Pause { target: s.any_host(), bind: s.bind() }),
    (5, ALWAYS, |s| s.partition_network()),
    (2, ALWAYS, |s| s.degrade_links()),
    (2, ALWAYS, |s| s.break_connections()),
    (5, ALWAYS, |s| s.intercept_messages()),
    (1, ALWAYS, |s| s.respond_with_error()),
    (3, ALWAYS, |s| s.degrade_brokers()),
    (1, ALWAYS, |s| s.heal()),
    (3, ALWAYS, |s| admin(s.elect())),
    (3, ALWAYS, |s| admin(Operation::MoveLeader { partition: s.partition(), to: s.broker() })),
    (3, ALWAYS, |s| admin(s.reassign())),
    (2, ALWAYS, |s| admin(s.alter())),
    (3, ALWAYS, |s| admin(s.delete())),
    // A stream application exits when the partitions of its input and of its internal topics differ.
    (1, |base| !(base.has.safety && base.has.stream), |s| admin(s.add_partitions())),
    (1, ALWAYS, |s| admin(s.quota())),
    (4, |base| !base.has.safety, |s| admin(s.change_min_isr())),
    (8, ALWAYS, |s| s.stop_leader()),
    (8, |base| base.brokers > 1, |s| s.block_replication()),
    (4, |base| base.brokers > 1, |s| s.hold_isr_changes()),
    (4, |base| base.controllers > 1, |s| s.stop(Target::ActiveController)),
    (8, |base| !base.groups.is_empty(), |s| s.intercept_member()),
    (8, |base| !base.groups.is_empty(), |s| s.stop_member()),
    (2, |base| !base.has.zookeeper, |s| admin(s.membership())),
    (16, |base| base.has.zookeeper, |s| s.disturb_zookeeper()),
    (2, |base| base.has.zookeeper && !base.has.safety && !base.has.migration, |s| s.reset_zookeeper()),
    (10, |base| base.has.tiered_storage, |s| s.disturb_store()),
    (
        5,
        |base| {
            base.has.tiered_storage
                && !base.has.zookeeper
                && !base.has.release.predates_config("topic", "remote.log.copy.disable")
        },
        |s| admin(s.alter_tiering()),
    ),
    (16, |base| base.has.stream, |s| s.stop(Target::Members("app".to_owned()).random(1))),
    (20, |base| base.has.deployment, |s| s.respond_with_error()),
    (6, |base| base.has.deployment, |s| admin(s.change_offsets())),
    // Clients create the topic again, with one replica.
    (
        4,
        |base| base.has.deployment && !base.has.safety,
        |s| admin(Operation::DeleteTopic { topic: s.topic() }),
    ),
    (16, |base| base.has.mirror, |s| s.stop(Target::Client("mirror-0".to_owned()))),
    (8, |base| base.has.mirror, |_| FaultAction::Site(SiteAction::Partition(["a", "b"].map(str::to_owned)))),
];

/// Generates a scenario's faults, phases, checks and expectations.
pub(super) fn generate(base: &BaseScenario, rng: &mut SimRng) -> Script {
    let has = base.has;
    let mut script =
        FaultGenerator { base, rng, faults: Vec::new(), bound: Vec::new(), clock_ms: 0, migration_ms: None };
    script.migration_ms = has.migration.then(|| script.add_migration());
    // Segments must have left the disks, stores must have rows, and flows must have found the groups.
    let needs_time = has.tiered_storage || has.stream || has.mirror || has.deployment;
    if needs_time && !script.rng.one_in(4) {
        script.clock_ms = if has.mirror { 8_000 } else { 3_000 };
    }
    if let Some(sequence) = has.sequence {
        script.clock_ms = script.rng.between(0, sequence.length_ms as u32 / 2).into();
    }
    let upgrade_ms = has.upgrade_to.map_or(0, |release| script.add_upgrade(release));
    let mut elsewhere = String::new();
    if has.everyday {
        script.add_everyday_faults();
    } else {
        script.add_client_changes();
        script.add_faults();
        if has.long_pause {
            script.add_long_pause();
        }
        if has.mirror {
            script.add_disaster();
            elsewhere = script.fault_of_second_cluster();
        }
    }
    let mut limits = String::new();
    if has.safety {
        limits += "max_exits = 0\n";
        for group in groups_that_may_exit(base, &script.faults) {
            limits += &format!("group.{group}.max_exits = 1000\n");
        }
    }
    // The defect `resent-write` can leave a partition without a leader for good.
    if has.safety && !has.zookeeper && !has.zookeeper_target {
        limits += "max_stuck = 0\n";
    }
    let loses_site = |fault: &Fault| matches!(fault.action, FaultAction::Site(SiteAction::Lose(_)));
    let tables: Vec<String> = script.faults.iter().map(Fault::to_string).collect();
    let sequence = has.sequence.map(|sequence| sequence.tables(script.rng)).unwrap_or_default();
    let planned_ms = script.migration_ms.unwrap_or(upgrade_ms).max(script.clock_ms)
        + if needs_time { 8_000 } else { 3_000 };
    Script {
        faults: format!("{}{sequence}\n{elsewhere}", tables.join("\n")),
        chaos_ms: planned_ms.max(has.sequence.map_or(0, |sequence| sequence.length_ms)),
        strict: if has.safety { "isr-stable = \"error\"\nmembers-kept = \"error\"\n" } else { "" },
        // A migration retires hosts, after which the cluster does not count as healed.
        requires_reads: has.safety && !has.walks && !has.migration && !script.faults.iter().any(loses_site),
        expect: format!("accept = {:?}\n{limits}", accepted(base, &script.faults)),
    }
}

/// Returns the groups whose members Kafka lets exit in a safe plan with these faults.
///
/// A fault can last for a whole migration, which exceeds the timeouts at which the transform and the stream application exit.
/// The latter also shuts down if DeleteRecords passes its position in a global table. A member with the consumer protocol exits if
/// it joins during the first rebalance of a classic group.
fn groups_that_may_exit(base: &BaseScenario, faults: &[Fault]) -> Vec<&'static str> {
    let deletes_records = |fault: &Fault| {
        matches!(fault.action, FaultAction::Operate { operation: Operation::DeleteRecords { .. }, .. })
    };
    let loses_position = base.has_global_table && faults.iter().any(deletes_records);
    let may_exit = |group: &&str| {
        base.has.migration && matches!(*group, "copy" | "app")
            || loses_position && *group == "app"
            || base.has.needs == Some(Needs::MixedGroup) && *group == "billing"
    };
    base.groups.iter().copied().filter(may_exit).collect()
}

/// Returns whether an action is a crash that loses unsynced data or the whole disk.
pub(super) fn loses_data(action: &FaultAction) -> bool {
    matches!(action, FaultAction::Crash { mode: CrashMode::Power | CrashMode::Wipe, .. })
}

/// Returns the value of `[expect] accept`. A plan that is not safe accepts all harm, and so tests only the invariants, and
/// that each harm has a cause.
fn accepted(base: &BaseScenario, faults: &[Fault]) -> Vec<&'static str> {
    if !base.has.safety {
        return Anomaly::ALL.map(Anomaly::name).into();
    }
    safe_causes(base, faults).into_iter().map(CauseKind::name).collect()
}

/// Returns the causes that a safe plan with these faults may show: those that its own operations bring about, and
/// those that no configuration of Kafka rules out.
fn safe_causes(base: &BaseScenario, faults: &[Fault]) -> BTreeSet<CauseKind> {
    use CauseKind::*;
    let has = base.has;
    let mut causes = base.causes.clone();
    // Every producer has a delivery timeout (KIP-91), and a node that has been replaced learns of it late.
    causes.extend([SendFailed, SequenceReset, StaleAuthority]);
    // No configuration avoids these defects of Kafka 3.9.
    if has.zookeeper || has.zookeeper_target {
        causes.extend([ResentWrite, PartialMetadata]);
    }
    for fault in faults {
        let FaultAction::Operate { operation, .. } = &fault.action else { continue };
        causes.extend(match operation {
            Operation::DeleteRecords { .. } => &[DeletedByRequest][..],
            Operation::AddPartitions { .. } => &[Repartitioned],
            Operation::ResetOffsets { .. } | Operation::DeleteGroup { .. } => &[OffsetsReset],
            _ => &[],
        });
    }
    causes
}

impl FaultGenerator<'_> {
    /// Adds the faults that some clients of the scenario exist for.
    fn add_client_changes(&mut self) {
        if self.base.has.tiered_storage {
            // This consumer reads all tiers in the settle phase.
            self.add_now(faults::crash(Target::Client("late-0".to_owned())), None);
        }
        if self.base.has_new_members && self.base.has.needs.is_none() {
            let update = self.roll(Target::Members("billing".to_owned()), RollingMode::Shutdown, Some("v2"));
            self.add_now(update, None);
        }
    }

    /// Stops a group, the producer or both for longer than the brokers keep offsets, which is at least a minute.
    fn add_long_pause(&mut self) {
        let [producer, group] = [Target::Client("p-0".to_owned()), Target::Members("billing".to_owned())];
        self.clock_ms += 3_000;
        let target = self.rng.pick(&[producer.clone(), group.clone(), producer + group]);
        let stop = self.rng.pick(&[faults::crash, faults::shutdown]);
        let length_ms = self.rng.pick(&[55_000, 72_000, 72_000]);
        self.add_now(stop(target), Some(Micros::from_millis(length_ms)));
        self.clock_ms += length_ms / 2;
        if self.rng.one_in(2) {
            let failover = self.stop_leader();
            self.add_now(failover, Some(Micros::from_secs(12)));
        }
        self.clock_ms += length_ms / 2;
    }

    /// Generates one of the actions that the scenario can have.
    pub fn pick_action(&mut self, actions: &[ActionRow]) -> FaultAction {
        let mut enabled: Vec<ActionGenerator> = Vec::new();
        for &(weight, applies, generate) in actions {
            if applies(self.base) {
                enabled.extend(std::iter::repeat_n(generate, weight));
            }
        }
        self.rng.pick(&enabled)(self)
    }

    /// Generates faults from a random subset of the actions, since common ones would otherwise mask rare failures.
    fn add_faults(&mut self) {
        let mut enabled: Vec<ActionGenerator> = Vec::new();
        for &(weight, applies, generate) in ACTIONS {
            if applies(self.base) && self.rng.one_in(2) {
                enabled.extend(std::iter::repeat_n(generate, weight));
            }
        }
        if enabled.is_empty() {
            enabled.push(ACTIONS[0].2);
        }
        let has = self.base.has;
        let count = match has.needs {
            Some(_) if has.walks => self.rng.between(2, 8),
            // Other faults can make a static member exit.
            Some(Needs::StaticGroup) if has.safety => 0,
            Some(Needs::Upgrade) => self.rng.between(0, 3),
            Some(_) => self.rng.pick(&[0, 0, 1, 3]),
            // After more permanent faults, or before a failover, little would be left to run.
            None => self.rng.between(2, if has.deployment || has.mirror { 6 } else { 16 }),
        };
        for _ in 0..count {
            let action = self.rng.pick(&enabled)(self);
            self.schedule(action);
        }
    }

    /// Adds a fault with this action and a random trigger and duration.
    fn schedule(&mut self, action: FaultAction) {
        // ZooKeeper's shortest session is longer than most of those with KRaft.
        let scale = if self.base.has.zookeeper { 2 } else { 1 };
        self.clock_ms += scale * self.rng.pick(&[0, 20, 50, 100, 200, 500, 1_000, 2_500]);
        // Kafka guarantees to survive the loss of a replica's data only while the others are in sync.
        let needs_full_isr = self.base.has.safety && loses_data(&action) && !self.base.has.zookeeper;
        let trigger = if needs_full_isr {
            Trigger::when(Condition::AllIsrFull)
        } else {
            match self.migration_ms {
                Some(length_ms) if !self.rng.one_in(3) => self.migration_trigger(length_ms),
                _ => self.trigger(),
            }
        };
        // A fault without a duration holds up a migration until the settle phase.
        let endless_one_in = if self.base.has.migration { 32 } else { 8 };
        let duration = if action.lasts() && !self.rng.one_in(endless_one_in) {
            Some(Micros::from_millis(scale * self.rng.pick(&[100, 300, 700, 1_200, 2_000, 5_000, 10_000])))
        } else {
            None
        };
        let stops_hosts = matches!(
            action,
            FaultAction::Crash { .. } | FaultAction::Shutdown { .. } | FaultAction::Pause { .. }
        );
        let mut fault = Fault::new(trigger, action, duration);
        if self.base.has.deployment && stops_hosts && self.rng.one_in(2) {
            // For good, or for longer than the clients' timeouts.
            fault.is_permanent = self.rng.one_in(2);
            fault.duration = (!fault.is_permanent).then_some(Value::Fixed(Micros::from_secs(17)));
        }
        self.push(fault);
    }

    /// Adds a fault at the current time.
    pub fn add_now(&mut self, action: FaultAction, duration: Option<Micros>) {
        self.push(Fault::new(Trigger::at(Micros::from_millis(self.clock_ms)), action, duration));
    }

    fn push(&mut self, fault: Fault) {
        self.faults.push(Fault {
            id: format!("f{}", self.faults.len()),
            phase: Some(CHAOS.to_owned()),
            ..fault
        });
    }

    fn trigger(&mut self) -> Trigger {
        let has_earlier = !self.faults.is_empty();
        let within = None;
        match self.rng.between(0, 9) {
            0 => Trigger::Every {
                every: Value::Fixed(Micros::from_millis(self.rng.pick(&[500, 1_500, 4_000]))),
                jitter: Micros::from_millis(300),
                count: Some(self.rng.between(1, 3)),
            },
            1 => Trigger::When { once: !self.rng.one_in(4), condition: self.condition(), within },
            2 => Trigger::on(self.trigger_point()),
            3 if has_earlier => {
                Trigger::After { fault: self.earlier_id(), condition: None, once: true, within }
            }
            4 if has_earlier => Trigger::After {
                fault: self.earlier_id(),
                condition: Some(self.condition()),
                once: true,
                within,
            },
            5 if has_earlier => {
                Trigger::On { after: Some(self.earlier_id()), point: self.trigger_point(), within }
            }
            _ => Trigger::at(Micros::from_millis(self.clock_ms)),
        }
    }

    fn trigger_point(&mut self) -> Point {
        let node = self.rng.one_in(3).then(|| self.nodes());
        let nth = self.rng.pick(&[1, 1, 2, 5]);
        self.point(node, nth)
    }
}
