//! Generates the faults of a random scenario, with their triggers and durations.

use reports::model::CauseKind;
use scenarios::faults::admin;
use scenarios::model::{Condition, CrashMode, Fault, FaultAction, Micros, Operation, Point, Trigger, Value};

use super::Kind;
use super::base::BaseScenario;
use super::rng::SimRng;

/// The generator of a scenario's faults.
pub(super) struct FaultGenerator<'a> {
    pub base: &'a BaseScenario,
    pub rng: &'a mut SimRng,
    /// The faults generated so far.
    pub faults: Vec<Fault>,
    /// The names that earlier faults have bound to their targets.
    pub bound: Vec<String>,
    /// The current time, in milliseconds since the start of the phase.
    clock_ms: u64,
    /// How long the migration takes without faults, in milliseconds, if there is one.
    migration_ms: Option<u64>,
}

type ActionGenerator = fn(&mut FaultGenerator<'_>) -> FaultAction;

/// The generator of each fault action, with its weight.
const ACTIONS: [(ActionGenerator, u32); 20] = [
    (|s| s.crash(), 6),
    (|s| FaultAction::Restart { target: s.nodes() }, 2),
    (|s| FaultAction::Shutdown { target: s.any_host(), bind: s.bind() }, 4),
    (|s| s.rolling_restart(), 1),
    (|s| FaultAction::Pause { target: s.any_host(), bind: s.bind() }, 3),
    (|s| s.partition_network(), 5),
    (|s| s.degrade_links(), 2),
    (|s| s.break_connections(), 2),
    (|s| s.intercept_messages(), 5),
    (|s| s.degrade_brokers(), 3),
    (|s| s.heal(), 1),
    (|s| admin(s.elect()), 3),
    (|s| admin(Operation::MoveLeader { partition: s.partition(), to: s.broker() }), 3),
    (|s| admin(s.reassign()), 3),
    (|s| admin(s.alter()), 2),
    (|s| admin(s.delete()), 3),
    (|s| admin(s.add_partitions()), 1),
    (|s| admin(s.quota()), 1),
    (|s| if s.base.is_zookeeper { s.disturb_zookeeper() } else { admin(s.membership()) }, 2),
    (|s| s.lossy_crash(), 3),
];

/// The further generators of ZooKeeper mode.
const ZOOKEEPER_ACTIONS: [(ActionGenerator, u32); 3] =
    [(|s| s.disturb_zookeeper(), 6), (|s| s.disturb_zookeeper(), 6), (|s| s.reset_zookeeper(), 2)];

/// The further generators for tiered topics.
const TIERED_ACTIONS: [(ActionGenerator, u32); 3] =
    [(|s| s.disturb_store(), 5), (|s| s.disturb_store(), 5), (|s| admin(s.alter_tiering()), 5)];

/// Generates the faults of a scenario. Also returns the TOML text of its phases, checks and expectations.
pub(super) fn generate(base: &BaseScenario, rng: &mut SimRng) -> (Vec<Fault>, String) {
    // The first segments of a tiered topic have left the disks by then.
    let clock_ms = if base.is_tiered { 3_000 } else { 0 };
    let mut script =
        FaultGenerator { base, rng, faults: Vec::new(), bound: Vec::new(), clock_ms, migration_ms: None };
    script.migration_ms = base.migrates.then(|| script.add_migration());
    script.add_faults();
    let chaos_ms =
        script.clock_ms.max(script.migration_ms.unwrap_or(0)) + if base.is_tiered { 8_000 } else { 3_000 };
    let accepted = accepted(base, &script.faults);
    let footer = format!(
        "[[phase]]\nname = \"chaos\"\nfor = \"{chaos_ms}ms\"\n\n\
         [[phase]]\nname = \"settle\"\nheal = \"all\"\nuntil = \"drained && all_isr_full\"\nwithin = \"3m\"\n\n\
         [checks]\ndefault = \"error\"\nliveness = {{ level = \"error\", settle_within = \"3m\" }}\n\n\
         [expect]\nunfired = \"accepted\"\naccept = {accepted:?}\n"
    );
    (script.faults, footer)
}

/// Returns whether an action is a crash that loses unsynced data or the whole disk.
pub(super) fn loses_data(action: &FaultAction) -> bool {
    matches!(action, FaultAction::Crash { mode: CrashMode::Power | CrashMode::Wipe, .. })
}

/// Returns the causes that a plan with these faults may show. A safe plan accepts only those that its own
/// operations bring about, and those that no configuration of Kafka rules out.
fn accepted(base: &BaseScenario, faults: &[Fault]) -> Vec<&'static str> {
    let has = |is_wanted: fn(&Operation) -> bool| {
        faults.iter().any(
            |fault| matches!(&fault.action, FaultAction::Operate { operation, .. } if is_wanted(operation)),
        )
    };
    let recreates_topic = has(|operation| matches!(operation, Operation::RecreateTopic { .. }));
    let deletes_records = has(|operation| matches!(operation, Operation::DeleteRecords { .. }));
    let adds_partitions = has(|operation| matches!(operation, Operation::AddPartitions { .. }));
    let sets_quota = has(|operation| matches!(operation, Operation::Quota { .. }));
    let is_accepted = |cause: &&CauseKind| match cause {
        // No configuration avoids these defects of Kafka 3.9.
        CauseKind::ResentWrite | CauseKind::PartialMetadata => base.is_zookeeper,
        _ if base.kind == Kind::Any => true,
        // Every producer has a delivery timeout (KIP-91), and a node that has been replaced learns of it
        // late.
        CauseKind::SendFailed | CauseKind::SequenceReset | CauseKind::StaleAuthority => true,
        CauseKind::DeletedByRequest => recreates_topic || deletes_records,
        CauseKind::TopicReplaced => recreates_topic,
        CauseKind::Repartitioned => adds_partitions,
        CauseKind::QuerySemantics => adds_partitions && base.has_stream,
        CauseKind::Blocked => {
            // A migration can block elections in any configuration, as KAFKA-20488 does.
            sets_quota
                || base.has_poison
                || base.migrates
                || base.has_exclusive_instances
                || recreates_topic
                || adds_partitions && (base.has_static_leader || base.has_stream)
        }
        CauseKind::ClientSetting => base.resends,
        CauseKind::Retention => base.retention.is_some(),
        // Every share group has a delivery limit, and dead letters are best effort.
        CauseKind::DeliveryLimit | CauseKind::DeadLetterDropped => base.has_share_group,
        CauseKind::CommittedSuffixLost
        | CauseKind::ShareStartReset
        | CauseKind::TieringReenabled
        | CauseKind::DivergentRemoteRead
        | CauseKind::StaleUploadOffset
        | CauseKind::MetadataLost
        | CauseKind::WeakAck
        | CauseKind::OffsetsReset
        | CauseKind::StateExpired
        | CauseKind::NoEligibleLeader
        | CauseKind::NotMirrored
        | CauseKind::MirrorGap
        | CauseKind::MirroredAgain
        | CauseKind::GroupMoved
        | CauseKind::DiskDamaged => false,
    };
    CauseKind::ALL.iter().filter(is_accepted).map(|cause| cause.name()).collect()
}

impl FaultGenerator<'_> {
    /// Generates two to sixteen faults from a random subset of the fault types, since common types would
    /// otherwise mask rare failures.
    fn add_faults(&mut self) {
        let mut enabled: Vec<ActionGenerator> = Vec::new();
        let more: &[_] = if self.base.is_zookeeper {
            &ZOOKEEPER_ACTIONS
        } else if self.base.is_tiered {
            &TIERED_ACTIONS
        } else {
            &[]
        };
        for &(generate, weight) in ACTIONS.iter().chain(more) {
            if self.rng.one_in(2) {
                enabled.extend(std::iter::repeat_n(generate, weight as usize));
            }
        }
        if enabled.is_empty() {
            enabled.push(ACTIONS[0].0);
        }
        for _ in 0..self.rng.between(2, 16) {
            let action = self.rng.pick(&enabled)(self);
            self.schedule(action);
        }
    }

    /// Adds a fault with this action and a random trigger and duration.
    fn schedule(&mut self, action: FaultAction) {
        // ZooKeeper's shortest session is longer than most of those with KRaft.
        let scale = if self.base.is_zookeeper { 2 } else { 1 };
        self.clock_ms += scale * self.rng.pick(&[0, 20, 50, 100, 200, 500, 1_000, 2_500]);
        // Kafka guarantees to survive the loss of a replica's data only while the others are in sync.
        let needs_full_isr = self.base.is_safe() && loses_data(&action) && !self.base.is_zookeeper;
        let trigger = match self.migration_ms {
            _ if needs_full_isr => Trigger::when(Condition::AllIsrFull),
            Some(length_ms) if !self.rng.one_in(3) => self.migration_trigger(length_ms),
            _ => self.trigger(),
        };
        // A fault without a duration holds up a migration until the settle phase.
        let endless_one_in = if self.base.migrates { 32 } else { 8 };
        let duration = (action.lasts() && !self.rng.one_in(endless_one_in)).then(|| {
            Micros::from_millis(scale * self.rng.pick(&[100, 300, 700, 1_200, 2_000, 5_000, 10_000]))
        });
        let (id, phase) = (format!("f{}", self.faults.len()), Some("chaos".to_owned()));
        self.faults.push(Fault { id, phase, ..Fault::new(trigger, action, duration) });
    }

    fn trigger(&mut self) -> Trigger {
        let (has_earlier, within) = (!self.faults.is_empty(), None);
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
