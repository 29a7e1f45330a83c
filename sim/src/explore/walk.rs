//! Short sequences of moves, the next one a moment later or when somebody's part in the cluster changes.

use std::hash::{DefaultHasher, Hasher};
use std::ops::Range;
use std::sync::LazyLock;

use broker::ids::TopicPartition;
use broker::time::{Duration, Instant};
use scenarios::model::{Micros, Point, Trigger, Value};

use super::aim::{Aim, any, beat};
use super::moves::{Hand, OPENINGS, lasts};
use super::script::Script;
use super::tree::Chooser;
use crate::nemesis::TURNING_POINTS;
use crate::plan::{HostId, Plan};
use crate::run::{Course, Guide, Moment};
use crate::soak::Dice;
use crate::trace::Fact;
use crate::world::Control;

// Times are in beats, so that they mean the same whatever the time-outs of a cluster are. Source: ours.
/// Between two moves.
const GAPS: [u32; 5] = [0, 1, 1, 4, 12];
/// How long a move lasts: less than anybody's patience, until it is noticed, and while others come and go.
const LENGTHS: [u32; 6] = [1, 3, 14, 25, 25, 50];
/// How long an opening lasts.
const AWAY: u32 = 25;
/// So long a change of somebody's part is waited for.
const PATIENCE: u32 = 14;
/// What the last move has begun goes on for so long before everything is healed.
const AFTERMATH: u32 = 14;
/// No time is set so soon after a change that was waited for. A walk and its file do not know of the same times beforehand; that
/// makes no difference to the scheduler as long as something else, such as a heartbeat, is due before.
const NOTICE: u32 = 2;
/// Sooner than a message arrives.
const AT_ONCE: Duration = Duration::from_micros(10);

/// The changes that a move may wait for.
static TURNS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    [TURNING_POINTS, &["quorum.became_leader", "quorum.voters_changed", "cleaner.swapping"]].concat()
});

/// In how many ways one run goes on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ways {
    /// First moves.
    pub openings: u32,
    /// Sequences after each of them.
    pub sequences: u32,
    /// Ways in which a sequence goes on when it first comes near to a loss.
    pub when_near: u32,
    /// Moves of one run, the opening among them.
    pub moves: usize,
}

impl Ways {
    /// Much of a run comes after its last move: what sequences could share would save little, and cost variety.
    pub const USUAL: Ways = Ways { openings: 3, sequences: 8, when_near: 2, moves: 10 };

    /// Those of a search that has made so many starts: one run at first, and twice as many each time. What any move shows needs no more.
    pub fn after(starts: u32) -> Ways {
        match 2_u32.saturating_pow(starts) {
            sequences if sequences > Ways::USUAL.sequences => Ways::USUAL,
            sequences => Ways { openings: 1, sequences, when_near: 1, ..Ways::USUAL },
        }
    }
}

/// Makes moves in a run.
pub(super) struct Walk {
    ways: Ways,
    beat: Duration,
    chooser: Chooser,
    script: Script,
    /// When the next move is made at the latest.
    next: Option<Instant>,
    /// The changes at which it is made before, and in which time.
    awaited: (Vec<&'static str>, Range<Instant>),
    /// The one of them that this event is.
    turn: Option<Point>,
    /// What is played after the opening.
    hand: Option<Hand>,
    partition: Option<TopicPartition>,
    group: Option<String>,
    struck: Vec<HostId>,
}

impl Walk {
    pub fn new(plan: &Plan, ways: Ways, chooser: Chooser, script: Script) -> Walk {
        let (beat, awaited, struck) = (beat(plan), (Vec::new(), Instant::ZERO..Instant::ZERO), Vec::new());
        Walk {
            ways,
            beat,
            chooser,
            script,
            next: None,
            awaited,
            turn: None,
            hand: None,
            partition: None,
            group: None,
            struck,
        }
    }

    /// What the next move waited for, if it is time for it.
    fn trigger(&mut self, now: Instant) -> Option<Trigger> {
        match (self.turn.take(), self.next?) {
            (_, at) if now >= at => Some(Trigger::At { at: Value::Fixed(Micros(at.as_micros())) }),
            (turn, _) => Some(Trigger::On { point: turn?, after: None, within: None }),
        }
    }

    /// Takes one of the ways from here, and gives its dice.
    fn branch(&mut self, moment: &Moment<'_>) -> Dice {
        let mut state = DefaultHasher::new();
        moment.view.shape(&mut state);
        let is_near = self.script.passes(state.finish(), moment.view.distance_to_loss());
        self.chooser.choose(match self.script.len() {
            0 => self.ways.openings,
            1 => self.ways.sequences,
            _ if is_near => self.ways.when_near,
            _ => 1,
        });
        Dice::new(moment.plan.seed, &format!("explore/{:?}/{}", self.chooser.path(), self.script.len()))
    }

    /// The next move, as a scenario file says it.
    fn draw(&mut self, moment: &Moment<'_>, world: &dyn Control, dice: &mut Dice) -> String {
        let (partition, group, struck) = (self.partition.as_ref(), self.group.as_deref(), &mut self.struck);
        let mut aim = Aim { moment, passing: world.passing(), partition, group, struck, dice };
        loop {
            let (verb, beats) = match self.script.len() {
                0 => (aim.dice.pick(OPENINGS), AWAY),
                _ => {
                    let hand = self.hand.get_or_insert_with(|| Hand::deal(moment.plan, aim.dice));
                    (hand.draw(aim.dice), aim.dice.number(&LENGTHS))
                }
            };
            match aim.fill(verb) {
                Some(text) if lasts(verb) => {
                    return format!("{text}\nfor = \"{}\"", Micros((self.beat * beats).as_micros() as u64));
                }
                Some(text) => return text,
                // Perhaps nothing in this hand has anybody to strike.
                None if aim.dice.one_in(20) => self.hand = None,
                None => {}
            }
        }
    }

    /// Decides what the move after this one waits for.
    fn wait(&mut self, trigger: &Trigger, now: Instant, dice: &mut Dice) {
        let (turns, beats) = match self.script.len() {
            // Whoever is away is missed, is about to return, or is back.
            0 => (Vec::new(), dice.number(&[AWAY - 8, AWAY - 1, AWAY + 10])),
            _ if dice.one_in(3) => (TURNS.iter().copied().filter(|_| dice.one_in(2)).collect(), PATIENCE),
            _ if matches!(trigger, Trigger::On { .. }) => (Vec::new(), dice.number(&GAPS).max(NOTICE)),
            _ => (Vec::new(), dice.number(&GAPS)),
        };
        self.awaited = (turns, now + AT_ONCE..now + self.beat * (PATIENCE - NOTICE));
        self.next = (self.script.len() + 1 < self.ways.moves).then(|| now + AT_ONCE + self.beat * beats);
    }
}

impl Guide for Walk {
    fn observe(&mut self, moment: &Moment<'_>, host: Option<HostId>, fact: &Fact) {
        if self.script.begins(moment, fact) {
            let mut dice = Dice::new(moment.plan.seed, "explore/start");
            self.next = Some(moment.now + Duration::from_millis(dice.between(500, 2_500).into()));
            let partitions = moment.plan.topics.iter().flat_map(|one| moment.view.partitions_of(&one.name));
            self.partition = any(&partitions.collect::<Vec<_>>(), &mut dice);
            self.group = any(&moment.plan.members, &mut dice).map(|member| member.group);
        }
        if self.next.is_none() {
            return;
        }
        let (turns, time) = &self.awaited;
        let is_awaited = |turn: &Point| time.contains(&moment.now) && turns.contains(&turn.point.as_str());
        let turn = self.script.reached(&TURNS, moment, host, fact).filter(is_awaited);
        self.turn = self.turn.take().or(turn);
    }

    fn steer(&mut self, moment: &Moment<'_>, world: &dyn Control) -> Option<Course> {
        let trigger = self.trigger(moment.now)?;
        let mut dice = self.branch(moment);
        let text = self.draw(moment, world, &mut dice);
        self.wait(&trigger, moment.now, &mut dice);
        self.script.strike(trigger, &text, moment.now, self.next.is_none().then(|| self.beat * AFTERMATH))
    }

    fn wake(&self) -> Option<Instant> {
        self.next
    }
}
