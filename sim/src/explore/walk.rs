//! Random walks: short sequences of moves, each made after a short delay or when a node's role in the cluster
//! changes.

use std::hash::{DefaultHasher, Hasher};
use std::ops::Range;
use std::sync::LazyLock;

use broker::ids::TopicPartition;
use broker::time::{Duration, Instant};
use scenarios::model::{Micros, Point, Trigger, Verb};

use super::aim::{Aim, any, beat, micros};
use super::moves::{MoveSet, OPENINGS};
use super::script::{Script, Step};
use super::tree::Chooser;
use crate::nemesis::TURNING_POINTS;
use crate::plan::{HostId, Plan};
use crate::run::{PlanUpdate, RunState, SearchStrategy};
use crate::soak::SimRng;
use crate::trace::Fact;
use crate::world::Control;

// Times are in beats (a tenth of the broker session timeout), so they scale with the cluster's timeouts.
// Source: ours.
/// The possible delays between two moves, in beats.
const GAPS: [u32; 5] = [0, 1, 1, 4, 12];
/// The possible durations of a move, in beats: shorter than any timeout, long enough to be detected, or
/// spanning other moves.
const LENGTHS: [u32; 6] = [1, 3, 14, 25, 25, 50];
/// The duration of the first move, in beats.
const AWAY: u32 = 25;
/// How long a move waits for a role change, in beats.
const ROLE_CHANGE_WAIT: u32 = 14;
/// The time between the last move and the healing of all faults, in beats.
const AFTERMATH: u32 = 14;
/// The minimum delay, in beats, of a timed move after one that waited for a role change. A walk and the
/// scenario file that reproduces it do not know the same times in advance. This does not affect the scheduler
/// as long as something else, such as a heartbeat, is due first.
const NOTICE: u32 = 2;
/// A delay shorter than the delivery of any message.
const AT_ONCE: Duration = Duration::from_micros(10);

/// The injection points that a move may wait for: the role changes.
static TURNS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    [TURNING_POINTS, &["quorum.became_leader", "quorum.voters_changed", "cleaner.swapping"]].concat()
});

/// The branching factors of a random walk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Branching {
    /// The number of different first moves.
    pub openings: u32,
    /// The number of sequences after each first move.
    pub sequences: u32,
    /// The number of branches when a sequence first comes near data loss.
    pub when_near: u32,
    /// The number of moves in one run, including the first.
    pub moves: usize,
}

impl Branching {
    /// The default branching factors. Much of a run comes after its last move, so longer shared prefixes
    /// would save little and reduce variety.
    pub const USUAL: Branching = Branching { openings: 3, sequences: 8, when_near: 2, moves: 10 };

    /// Returns the branching factors for a search that has tried `starts` seeds: one run at first, doubling
    /// each time, so that easy bugs are found cheaply.
    pub fn after(starts: u32) -> Branching {
        match 2_u32.saturating_pow(starts) {
            sequences if sequences > Branching::USUAL.sequences => Branching::USUAL,
            sequences => Branching { openings: 1, sequences, when_near: 1, ..Branching::USUAL },
        }
    }
}

/// The search strategy that makes random moves.
pub(super) struct Walk {
    ways: Branching,
    beat: Duration,
    chooser: Chooser,
    script: Script,
    /// The latest time for the next move.
    next: Option<Instant>,
    /// The injection points that trigger the next move earlier, and the time range in which they do.
    awaited: (Vec<&'static str>, Range<Instant>),
    /// The awaited injection point that the current event has reached.
    turn: Option<Point>,
    /// The moves available after the first one.
    move_set: Option<MoveSet>,
    partition: Option<TopicPartition>,
    group: Option<String>,
    targeted: Vec<HostId>,
}

impl Walk {
    pub fn new(plan: &Plan, ways: Branching, chooser: Chooser, script: Script) -> Walk {
        let (beat, awaited, targeted) = (beat(plan), (Vec::new(), Instant::ZERO..Instant::ZERO), Vec::new());
        Walk {
            ways,
            beat,
            chooser,
            script,
            next: None,
            awaited,
            turn: None,
            move_set: None,
            partition: None,
            group: None,
            targeted,
        }
    }

    /// Returns the trigger of the next move, if the move is due.
    fn trigger(&mut self, now: Instant) -> Option<Trigger> {
        match (self.turn.take(), self.next?) {
            (_, at) if now >= at => Some(Trigger::at(Micros(at.as_micros()))),
            (turn, _) => Some(Trigger::on(turn?)),
        }
    }

    /// Branches the run and returns the random number generator of the current branch.
    fn branch(&mut self, run_state: &RunState<'_>) -> SimRng {
        let mut state = DefaultHasher::new();
        run_state.view.shape(&mut state);
        let is_near = self.script.passes(state.finish(), run_state.view.distance_to_loss());
        self.chooser.choose(match self.script.len() {
            0 => self.ways.openings,
            1 => self.ways.sequences,
            _ if is_near => self.ways.when_near,
            _ => 1,
        });
        SimRng::new(run_state.plan.seed, &format!("explore/{:?}/{}", self.chooser.path(), self.script.len()))
    }

    /// Samples the next move.
    fn draw(&mut self, run_state: &RunState<'_>, world: &dyn Control, rng: &mut SimRng) -> Step {
        let (partition, group, targeted) =
            (self.partition.as_ref(), self.group.as_deref(), &mut self.targeted);
        let mut aim = Aim { run_state, passing: world.passing(), partition, group, targeted, rng };
        loop {
            let (generate, beats) = match self.script.len() {
                0 => (aim.rng.pick(OPENINGS), AWAY),
                _ => {
                    let move_set =
                        self.move_set.get_or_insert_with(|| MoveSet::deal(run_state.plan, aim.rng));
                    (move_set.draw(aim.rng), aim.rng.pick(&LENGTHS))
                }
            };
            match generate(&mut aim) {
                Some(action) => {
                    // A drop ends with the one message that it matches.
                    let lasts = action.lasts() && !matches!(action, Verb::Drop { .. });
                    return Step { action, duration: lasts.then(|| micros(self.beat * beats)) };
                }
                // It may be that no move in this set has a target.
                None if aim.rng.one_in(20) => self.move_set = None,
                None => {}
            }
        }
    }

    /// Chooses the trigger of the next move.
    fn wait(&mut self, trigger: &Trigger, now: Instant, rng: &mut SimRng) {
        let (turns, beats) = match self.script.len() {
            // The first move's target has been detected as down, is about to return, or is back.
            0 => (Vec::new(), rng.pick(&[AWAY - 8, AWAY - 1, AWAY + 10])),
            _ if rng.one_in(3) => {
                (TURNS.iter().copied().filter(|_| rng.one_in(2)).collect(), ROLE_CHANGE_WAIT)
            }
            _ if matches!(trigger, Trigger::On { .. }) => (Vec::new(), rng.pick(&GAPS).max(NOTICE)),
            _ => (Vec::new(), rng.pick(&GAPS)),
        };
        self.awaited = (turns, now + AT_ONCE..now + self.beat * (ROLE_CHANGE_WAIT - NOTICE));
        self.next = (self.script.len() + 1 < self.ways.moves).then(|| now + AT_ONCE + self.beat * beats);
    }
}

impl SearchStrategy for Walk {
    fn observe(&mut self, run_state: &RunState<'_>, host: Option<HostId>, fact: &Fact) {
        if self.script.begins(run_state, fact) {
            let mut rng = SimRng::new(run_state.plan.seed, "explore/start");
            self.next = Some(run_state.now + Duration::from_millis(rng.between(500, 2_500).into()));
            let partitions =
                run_state.plan.topics.iter().flat_map(|one| run_state.view.partitions_of(&one.name));
            self.partition = any(&partitions.collect::<Vec<_>>(), &mut rng);
            self.group = any(&run_state.plan.members, &mut rng).map(|member| member.group);
        }
        if self.next.is_none() {
            return;
        }
        let (turns, time) = &self.awaited;
        let is_awaited = |turn: &Point| time.contains(&run_state.now) && turns.contains(&turn.point.as_str());
        let turn = self.script.reached(&TURNS, run_state, host, fact).filter(is_awaited);
        self.turn = self.turn.take().or(turn);
    }

    fn steer(&mut self, run_state: &RunState<'_>, world: &dyn Control) -> Option<PlanUpdate> {
        let trigger = self.trigger(run_state.now)?;
        let mut rng = self.branch(run_state);
        let step = self.draw(run_state, world, &mut rng);
        self.wait(&trigger, run_state.now, &mut rng);
        self.script.inject(trigger, step, run_state.now, self.next.is_none().then(|| self.beat * AFTERMATH))
    }

    fn wake(&self) -> Option<Instant> {
        self.next
    }
}
