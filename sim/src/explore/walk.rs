//! Short sequences of few moves, the next one a moment later or when somebody's part in the cluster changes.

use std::sync::Arc;

use broker::time::{Duration, Instant};
use scenarios::model::{Micros, Point, Trigger, Value};

use super::moves::Menu;
use super::script::Script;
use super::tree::Chooser;
use crate::nemesis::TURNING_POINTS;
use crate::plan::HostId;
use crate::run::{Course, Guide, Moment};
use crate::seed::Seed;
use crate::soak::Dice;
use crate::trace::Fact;
use crate::world::Control;

/// Time between two moves, in milliseconds.
const GAPS: [u32; 3] = [100, 400, 900];
/// So long a change of somebody's part is waited for.
const PATIENCE: Duration = Duration::from_secs(3);
/// What the last move has begun goes on for so long before everything is healed. Source: ours.
const AFTERMATH: Duration = Duration::from_secs(1);

/// Makes moves in a run.
pub(super) struct Walk {
    pub menu: Arc<Menu>,
    pub seed: Seed,
    /// In how many ways the first move is made, the second one after each of them, and so on.
    pub ways: Arc<Vec<u32>>,
    pub chooser: Chooser,
    pub script: Script,
    pub next: Next,
    /// The machine that the last move was about.
    pub about: Option<HostId>,
    /// The change that this event is.
    pub turn: Option<Point>,
}

/// When the next move is made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Next {
    At(Instant),
    /// At the first change of somebody's part after `from`, and at `until` if there is none.
    Turn {
        from: Instant,
        until: Instant,
    },
    Never,
}

impl Next {
    fn draw(dice: &mut Dice, now: Instant) -> Next {
        let later = |ms: u32| now + Duration::from_millis(ms.into());
        match dice.one_in(3) {
            true => Next::Turn { from: later(1), until: now + PATIENCE },
            false => Next::At(later(dice.number(&GAPS))),
        }
    }
}

impl Walk {
    /// What the next move waited for, if it is time for it.
    fn trigger(&mut self, now: Instant) -> Option<Trigger> {
        let (turn, is_past) = (self.turn.take(), |at| now >= at);
        let at = |at: Instant| Trigger::At { at: Value::Fixed(Micros(at.as_micros())) };
        match self.next {
            Next::At(time) | Next::Turn { until: time, .. } if is_past(time) => Some(at(time)),
            Next::Turn { from, .. } if is_past(from) => {
                Some(Trigger::On { point: turn?, after: None, within: None })
            }
            _ => None,
        }
    }
}

impl Guide for Walk {
    fn observe(&mut self, moment: &Moment<'_>, host: Option<HostId>, fact: &Fact) {
        if self.script.begins(moment, fact) {
            let mut dice = Dice::new(self.seed, "explore/start");
            let pause = Duration::from_millis(dice.between(500, 2_500).into());
            self.next = Next::At(moment.now + pause);
        }
        let turn = self.script.reached(TURNING_POINTS, moment, host, fact);
        self.turn = self.turn.take().or(turn);
    }

    fn steer(&mut self, moment: &Moment<'_>, _: &dyn Control) -> Option<Course> {
        let trigger = self.trigger(moment.now)?;
        self.chooser.choose(*self.ways.get(self.script.len())?);
        let (menu, made, now) = (self.menu.clone(), self.script.len(), moment.now);
        let mut dice = Dice::new(self.seed, &format!("explore/{:?}/{made}", self.chooser.path()));
        let is_last = made + 1 == self.ways.len();
        let what = match made {
            0 => menu.opening(&mut dice),
            _ => menu.draw(self.about, &mut dice),
        };
        self.about = what.about.or(self.about);
        self.next = match made {
            _ if is_last => Next::Never,
            // It comes back.
            0 => Next::Turn { from: now + menu.absence, until: now + menu.absence + PATIENCE },
            _ => Next::draw(&mut dice, now),
        };
        self.script.strike(trigger, what, now, is_last.then_some(AFTERMATH))
    }

    fn wake(&self) -> Option<Instant> {
        match self.next {
            Next::At(at) | Next::Turn { until: at, .. } => Some(at),
            Next::Never => None,
        }
    }
}
