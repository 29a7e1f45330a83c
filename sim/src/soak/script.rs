//! Generates the faults of a random scenario, with their triggers and durations.

use reports::model::CauseKind;

use super::Kind;
use super::base::BaseScenario;
use super::rng::SimRng;

/// The generator of a scenario's faults.
pub(super) struct Script<'a> {
    pub base: &'a BaseScenario,
    pub rng: &'a mut SimRng,
    /// The ids of the faults generated so far.
    pub ids: Vec<String>,
    /// The ids of those faults that catch messages.
    pub nets: Vec<String>,
    /// The names that earlier faults have bound to their targets.
    pub bound: Vec<String>,
    /// Whether a data-losing crash has been generated. A safe plan has at most one.
    pub had_hazard: bool,
    /// The current time, in milliseconds since the start of the phase.
    clock_ms: u32,
}

/// The action of one fault, as lines of TOML.
pub(super) struct FaultAction {
    pub verb: String,
    /// Whether the fault has a duration, after which it is undone.
    pub lasts: bool,
    /// Whether the fault catches messages, so that `caught` conditions may refer to it.
    pub is_net: bool,
    /// The trigger that the fault requires; `None` if any trigger will do.
    pub trigger: Option<String>,
}

impl FaultAction {
    pub fn done(verb: String) -> FaultAction {
        FaultAction { verb, lasts: false, is_net: false, trigger: None }
    }

    pub fn lasting(verb: String) -> FaultAction {
        FaultAction { lasts: true, ..FaultAction::done(verb) }
    }

    pub fn net(verb: String) -> FaultAction {
        FaultAction { is_net: true, ..FaultAction::lasting(verb) }
    }
}

type Make = for<'a, 'b> fn(&'a mut Script<'b>) -> FaultAction;

/// The generator of each fault action, with its weight.
const ACTIONS: [(Make, u32); 20] = [
    (|s| s.crash(), 6),
    (|s| s.restart(), 2),
    (|s| s.shutdown(), 4),
    (|s| s.rolling_restart(), 1),
    (|s| s.pause(), 3),
    (|s| s.partition_network(), 5),
    (|s| s.link(), 2),
    (|s| s.connections(), 2),
    (|s| s.net(), 5),
    (|s| s.degrade_brokers(), 3),
    (|s| s.heal(), 1),
    (|s| s.elect(), 3),
    (|s| s.move_leader(), 3),
    (|s| s.reassign(), 3),
    (|s| s.alter(), 2),
    (|s| s.delete(), 3),
    (|s| s.add_partitions(), 1),
    (|s| s.quota(), 1),
    (|s| s.membership(), 2),
    (|s| s.hazard(), 3),
];

/// Generates the faults, phases, checks and expectations of a scenario.
pub(super) fn draw(base: &BaseScenario, rng: &mut SimRng) -> String {
    let (ids, nets, bound) = (Vec::new(), Vec::new(), Vec::new());
    let mut script = Script { base, rng, ids, nets, bound, had_hazard: false, clock_ms: 0 };
    let faults = script.faults();
    let chaos_ms = script.clock_ms + 3_000;
    let accepted = accepted(base, &faults);
    format!(
        "{faults}[[phase]]\nname = \"chaos\"\nfor = \"{chaos_ms}ms\"\n\n\
         [[phase]]\nname = \"settle\"\nheal = \"all\"\nuntil = \"drained && all_isr_full\"\nwithin = \"3m\"\n\n\
         [checks]\ndefault = \"error\"\nliveness = {{ level = \"error\", settle_within = \"3m\" }}\n\n\
         [expect]\nunfired = \"accepted\"\naccept = {accepted:?}\n"
    )
}

/// Returns the causes that a plan with these faults may show. A safe plan accepts only those that its own
/// operations bring about, and those that no configuration of Kafka rules out.
fn accepted(base: &BaseScenario, faults: &str) -> Vec<&'static str> {
    let has = |request: &str| faults.contains(request);
    let is_accepted = |cause: &&CauseKind| match cause {
        _ if base.kind == Kind::Any => true,
        // Every producer has a delivery timeout (KIP-91), and a node that has been replaced learns of it
        // late.
        CauseKind::SendFailed | CauseKind::SequenceReset | CauseKind::StaleAuthority => true,
        CauseKind::DeletedByRequest => has("recreate_topic") || has("delete_records"),
        CauseKind::TopicReplaced => has("recreate_topic"),
        CauseKind::Repartitioned => has("add_partitions"),
        CauseKind::QuerySemantics => has("add_partitions") && base.has_stream,
        CauseKind::Blocked => {
            has("quota")
                || has("recreate_topic")
                || has("add_partitions") && (base.has_static_leader || base.has_stream)
        }
        CauseKind::ClientSetting => base.resends,
        CauseKind::Retention => base.retention.is_some(),
        CauseKind::CommittedSuffixLost
        | CauseKind::WeakAck
        | CauseKind::StateExpired
        | CauseKind::NoEligibleLeader
        | CauseKind::MetadataLost
        | CauseKind::DiskDamaged => false,
    };
    CauseKind::ALL.iter().filter(is_accepted).map(|cause| cause.name()).collect()
}

impl Script<'_> {
    /// Generates two to sixteen faults from a random subset of the fault types, since common types would
    /// otherwise mask rare failures.
    fn faults(&mut self) -> String {
        let mut menu: Vec<Make> = Vec::new();
        for (make, weight) in ACTIONS {
            if self.rng.one_in(2) {
                menu.extend(std::iter::repeat_n(make, weight as usize));
            }
        }
        if menu.is_empty() {
            menu.push(ACTIONS[0].0);
        }
        let count = self.rng.between(2, 16);
        let mut faults = String::new();
        for _ in 0..count {
            let make = menu[self.rng.place(menu.len())];
            faults += &self.fault(make);
        }
        faults
    }

    fn fault(&mut self, make: Make) -> String {
        let action = make(self);
        self.clock_ms += self.rng.number(&[0, 20, 50, 100, 200, 500, 1_000, 2_500]);
        let trigger = action.trigger.unwrap_or_else(|| self.trigger());
        let lasts = match action.lasts && !self.rng.one_in(8) {
            true => {
                format!("for = \"{}ms\"\n", self.rng.number(&[100, 300, 700, 1_200, 2_000, 5_000, 10_000]))
            }
            false => String::new(),
        };
        let id = format!("f{}", self.ids.len());
        if action.is_net {
            self.nets.push(id.clone());
        }
        self.ids.push(id.clone());
        format!("[[fault]]\nid = \"{id}\"\nphase = \"chaos\"\n{trigger}\n{}\n{lasts}\n", action.verb)
    }

    fn trigger(&mut self) -> String {
        let now = self.clock_ms;
        match self.rng.between(0, 9) {
            0 => {
                let period = self.rng.number(&[500, 1_500, 4_000]);
                format!("every = \"{period}ms\"\njitter = \"300ms\"\ncount = {}", self.rng.between(1, 3))
            }
            1 => {
                let once = if self.rng.one_in(4) { "\nonce = false" } else { "" };
                format!("when = \"{}\"{once}", self.condition())
            }
            2 => self.on(),
            3 if !self.ids.is_empty() => format!("after = \"{}\"", self.earlier()),
            4 if !self.ids.is_empty() => {
                format!("after = \"{}\"\nwhen = \"{}\"", self.earlier(), self.condition())
            }
            5 if !self.ids.is_empty() => format!("after = \"{}\"\n{}", self.earlier(), self.on()),
            _ => format!("at = \"{now}ms\""),
        }
    }

    fn on(&mut self) -> String {
        let node = if self.rng.one_in(3) { format!(", node = \"{}\"", self.nodes()) } else { String::new() };
        let nth = self.rng.number(&[1, 1, 2, 5]);
        format!("on = {{ point = \"{}\"{node}, nth = {nth} }}", self.point())
    }
}
