//! The moves of one run so far, and the plan that they make.

use std::sync::{Arc, Mutex, PoisonError};

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use scenarios::model::{Fault, Micros, PhaseKind, Point, Trigger, Value};
use serde::{Deserialize, Serialize};

use super::ground::Ground;
use crate::language::LANGUAGE;
use crate::nemesis::point_of;
use crate::plan::HostId;
use crate::run::{Course, Moment};
use crate::seed::Seed;
use crate::trace::{Fact, WorldFact};

/// One more thing has to happen, and records are lost.
const NEAR: u32 = 1;

/// What was done to a cluster, as a scenario file says it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Moves {
    /// The tables of its faults.
    pub faults: String,
    /// How many there are.
    pub count: usize,
    /// How long the phase lasts in which they strike, in microseconds.
    pub length_us: u64,
    /// Digests of the states in which a walk has made them.
    pub states: Vec<u64>,
    /// The least distance to a loss of any of these states.
    pub nearest: Option<u32>,
    /// The run was cut where another one stands for the rest of it.
    pub is_cut: bool,
    /// No move was made: the file's own faults struck.
    pub is_own: bool,
}

/// Moves that are read when the run is over.
pub(super) type Made = Arc<Mutex<Moves>>;

/// Makes moves in a run.
pub(super) struct Script {
    ground: Arc<Ground>,
    seed: Seed,
    made: Made,
    faults: Vec<Fault>,
    /// When clients began.
    began: Option<Instant>,
    /// How often each point was reached since, by the point without its number.
    counts: VecMap<String, u32>,
}

impl Script {
    pub fn new(ground: Arc<Ground>, seed: Seed, made: Made) -> Script {
        Script { ground, seed, made, faults: Vec::new(), began: None, counts: VecMap::new() }
    }

    /// Number of moves.
    pub fn len(&self) -> usize {
        self.faults.len()
    }

    /// Does the run begin with this fact?
    pub fn begins(&mut self, moment: &Moment<'_>, fact: &Fact) -> bool {
        let Fact::World(WorldFact::PhaseStarted { name }) = fact else { return false };
        let phase = moment.plan.phases.iter().find(|phase| phase.name == *name);
        let begins = phase.is_some_and(|phase| phase.kind == PhaseKind::Run);
        if begins {
            self.began = Some(moment.now);
        }
        begins
    }

    /// Is this fact one of these points? Counts it, so that `on` finds the same one again.
    pub fn reached(
        &mut self,
        points: &[&str],
        moment: &Moment<'_>,
        host: Option<HostId>,
        fact: &Fact,
    ) -> Option<Point> {
        let (Fact::Node(fact), Some(host), Some(_)) = (fact, host, self.began) else { return None };
        let mut point = point_of(points, host, fact, moment.plan, moment.view)?;
        // A file can name only topics that it declares.
        point.partition.take_if(|one| moment.plan.topics.iter().all(|topic| topic.name != one.topic));
        if point.partition.is_some() {
            // Without a partition `on` waits for what happens in any.
            *self.counts.entry(Point { partition: None, ..point.clone() }.to_string()).or_default() += 1;
        }
        let nth = self.counts.entry(point.to_string()).or_default();
        *nth += 1;
        Some(Point { nth: *nth, ..point })
    }

    /// Notes a state with its distance to a loss. Is it the first one that is near?
    pub fn passes(&self, state: u64, distance: Option<u32>) -> bool {
        let mut made = self.made.lock().unwrap_or_else(PoisonError::into_inner);
        let before = made.nearest;
        made.states.push(state);
        made.nearest = before.into_iter().chain(distance).min();
        let is_near = |distance: Option<u32>| distance.is_some_and(|steps| steps <= NEAR);
        is_near(distance) && !is_near(before)
    }

    /// Makes a move now. `trigger`: what it has waited for. With `ends_in` it is the last one.
    pub fn strike(
        &mut self,
        trigger: Trigger,
        verb: &str,
        now: Instant,
        ends_in: Option<Duration>,
    ) -> Option<Course> {
        let id = name(self.faults.len() + 1);
        let when = match &trigger {
            Trigger::On { point, .. } => format!("on = {point}"),
            Trigger::At { at: Value::Fixed(at) } => format!("at = \"{at}\""),
            _ => unreachable!("nobody waits for anything else"),
        };
        let keys = format!("id = \"{id}\"\n{when}\n{verb}\n\n");
        self.faults.push(LANGUAGE.parse_fault(&id, &keys).unwrap_or_else(|error| panic!("no move: {error}")));
        let mut made = self.made.lock().unwrap_or_else(PoisonError::into_inner);
        made.faults.extend(["[[fault]]\n", &keys]);
        made.count += 1;
        drop(made);
        self.course(now, ends_in, matches!(trigger, Trigger::On { .. }))
    }

    /// The id of the last move.
    pub fn last(&self) -> String {
        name(self.faults.len())
    }

    /// Heals everything after this time, and ends the run.
    pub fn end(&mut self, now: Instant, ends_in: Duration) -> Option<Course> {
        self.course(now, Some(ends_in), false)
    }

    /// Another run stands for the rest of this one.
    pub fn cut(&self) {
        self.made.lock().unwrap_or_else(PoisonError::into_inner).is_cut = true;
    }

    fn course(&self, now: Instant, ends_in: Option<Duration>, is_due: bool) -> Option<Course> {
        let length = ends_in.map(|rest| {
            let length = now.saturating_since(self.began.unwrap_or(now)) + rest;
            Micros(length.as_micros() as u64)
        });
        if let Some(length) = length {
            self.made.lock().unwrap_or_else(PoisonError::into_inner).length_us = length.0;
        }
        let plan = self.ground.plan(self.seed, &self.faults, length).ok()?;
        Some(Course { due: is_due.then(|| plan.faults.len() - 1), plan })
    }
}

fn name(number: usize) -> String {
    format!("move-{number}")
}

/// Is this the id of a move?
pub(super) fn is_move(id: &str) -> bool {
    id.starts_with("move-")
}
