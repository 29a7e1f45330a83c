//! Every trouble at every moment that differs from those before it.
//!
//! Two moments are one if the cluster has the same shape and the same kinds of messages on their way. Runs are compared once more, shortly
//! after their last move, and there much more strictly: a trouble may lose what it has lost only much later.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use broker::time::{Duration, Instant};
use scenarios::model::{Point, Trigger};
use serde::{Deserialize, Serialize};

use super::script::Script;
use super::tree::Chooser;
use crate::nemesis::POINTS;
use crate::plan::HostId;
use crate::run::{Course, Guide, Moment};
use crate::trace::Fact;
use crate::world::Control;

/// A cluster that has shown nothing new for so long shows nothing new any more. Source: ours.
const CALM: Duration = Duration::from_secs(1);
/// What was healed goes on for so long. Source: ours.
const AFTERMATH: Duration = Duration::from_secs(1);
/// Runs are compared at whole multiples of this, in microseconds of world time: the first one that gives what was on its way at the last
/// move so much time to arrive. Source: ours.
const MEETINGS_US: u64 = 500_000;
const ARRIVAL: Duration = Duration::from_millis(100);

static ALL_POINTS: LazyLock<Vec<&str>> = LazyLock::new(|| POINTS.iter().map(|(name, _)| *name).collect());

/// What is tried only once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Merging {
    /// Every moment is tried.
    Nothing,
    /// A moment counts only if its state is new.
    Moments,
    /// Also, a run ends where an earlier one was in the very same state at the same time.
    Runs,
}

/// Moments at which something could be done.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moments {
    /// Distinct ones: the trouble came at each.
    pub tried: u64,
    /// Those before the first move whose state was met before.
    pub merged: u64,
    /// Time ran out before the cluster had shown everything.
    pub is_cut: bool,
    /// For so long from the start of its clients the run was looked at, in microseconds.
    pub span_us: u64,
}

/// Does one thing at every moment, and another one at every moment after it.
pub(super) struct Census {
    /// What is done: first this, then one of those, if there are any, in so long a time.
    pub first: String,
    pub second: Vec<String>,
    pub between: Duration,
    /// How long somebody is away whom others miss.
    pub absence: Duration,
    /// The run is looked at for so long at most.
    pub window: Duration,
    pub merging: Merging,
    /// Nothing more is tried once copies have taken so much CPU time, in microseconds.
    pub budget_us: Option<u64>,
    pub chooser: Chooser,
    pub script: Script,
    pub moments: Arc<Mutex<Moments>>,
    pub state: State,
}

/// Where the run stands.
#[derive(Debug, Clone, Default)]
pub(super) struct State {
    /// What is happening.
    reached: Option<Point>,
    /// Since when there may be another move.
    since: Instant,
    /// When the last new state came.
    news: Instant,
    /// Which move the last one was, of those that could be made.
    way: u32,
    /// When the run is compared with others, unless it was.
    meeting: Option<Instant>,
    /// Everything is healed, or will be.
    is_over: bool,
    /// Another run stands for the rest of this one.
    is_cut: bool,
}

impl Census {
    fn count(&self, count: impl FnOnce(&mut Moments)) {
        count(&mut self.moments.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// What can be done next; nothing if everything was.
    fn moves(&self) -> &[String] {
        match self.script.len() {
            0 => std::slice::from_ref(&self.first),
            1 => &self.second,
            _ => &[],
        }
    }

    /// Is the time over in which something can be done?
    fn is_past(&self, now: Instant) -> bool {
        let (since, news) = (self.state.since, self.state.news);
        match self.script.len() {
            0 => now >= news.max(since) + CALM || now >= since + self.window,
            _ => now >= since + self.between,
        }
    }

    fn end(&mut self, now: Instant) -> Option<Course> {
        self.state.is_over = true;
        self.script.end(now, AFTERMATH)
    }

    fn cut(&mut self) -> Option<Course> {
        (self.state.is_over, self.state.is_cut) = (true, true);
        self.script.cut();
        None
    }

    /// Has no run been in a state of this shape after as many moves? `more` takes in what else must be the same.
    fn is_new(
        &self,
        moment: &Moment<'_>,
        world: &dyn Control,
        more: impl FnOnce(&mut DefaultHasher),
    ) -> bool {
        let mut hasher = DefaultHasher::new();
        hasher.write_usize(self.script.len());
        moment.view.shape(&mut hasher);
        // Who has sent whom which kind of message; how many there are of it makes no difference.
        let mut passing = world.passing();
        passing.dedup();
        passing.hash(&mut hasher);
        more(&mut hasher);
        self.chooser.is_new(hasher.finish())
    }

    /// Everything was done: the run goes on until it has shown what comes of it.
    fn see_through(&mut self, moment: &Moment<'_>, world: &dyn Control) -> Option<Course> {
        let now = moment.now;
        if let Some(meeting) = self.state.meeting.take_if(|meeting| now >= *meeting) {
            let exactly = |hasher: &mut DefaultHasher| {
                (meeting, self.state.way).hash(hasher);
                moment.view.progress(hasher);
            };
            if !self.is_new(moment, world, exactly) {
                return self.cut();
            }
        }
        // Whoever was away is back, and writes have gone on since the trouble, if anybody waits for that.
        let has_recovered =
            || moment.view.acked_since(&self.script.last()) > 0 || now >= self.state.since + self.absence * 3;
        (now >= self.state.since + self.absence && has_recovered()).then(|| self.end(now))?
    }

    /// Takes each way from this moment, the one in which nothing is done last.
    fn branch(&mut self, point: Point, now: Instant, is_new: bool) -> Option<Course> {
        let moves = self.moves();
        let way = self.chooser.choose(moves.len() as u32 + 1);
        self.count(|moments| moments.tried += 1);
        let Some(what) = moves.get(way as usize).cloned() else {
            if is_new {
                self.state.news = now;
            }
            return None;
        };
        let meeting = Instant((now + ARRIVAL).as_micros().next_multiple_of(MEETINGS_US));
        (self.state.since, self.state.way) = (now, way);
        self.state.meeting = (self.merging == Merging::Runs).then_some(meeting);
        self.script.strike(Trigger::On { point, after: None, within: None }, &what, now, None)
    }
}

impl Guide for Census {
    fn observe(&mut self, moment: &Moment<'_>, host: Option<HostId>, fact: &Fact) {
        if self.script.begins(moment, fact) {
            (self.state.since, self.state.news) = (moment.now, moment.now);
        }
        if !self.state.is_over && !self.moves().is_empty() {
            let reached = self.script.reached(&ALL_POINTS, moment, host, fact);
            self.state.reached = self.state.reached.take().or(reached);
        }
    }

    fn steer(&mut self, moment: &Moment<'_>, world: &dyn Control) -> Option<Course> {
        if self.state.is_over {
            return None;
        }
        if self.moves().is_empty() {
            return self.see_through(moment, world);
        }
        let (point, now) = (self.state.reached.take()?, moment.now);
        let is_late = self.budget_us.is_some_and(|budget| self.chooser.cpu_us() >= budget);
        if is_late || self.is_past(now) {
            let is_cut = is_late || (self.script.len() == 0 && now < self.state.news + CALM);
            let span_us = now.saturating_since(self.state.since).as_micros() as u64;
            self.count(|moments| *moments = Moments { is_cut, span_us, ..*moments });
            // What the first move does by itself is another inquiry.
            return if self.script.len() == 0 { self.end(now) } else { self.cut() };
        }
        let is_new = self.is_new(moment, world, |_| ());
        if self.merging >= Merging::Moments && !is_new {
            self.count(|moments| moments.merged += 1);
            return None;
        }
        self.branch(point, now, is_new)
    }

    fn wake(&self) -> Option<Instant> {
        None
    }

    fn is_done(&self) -> bool {
        self.state.is_cut
    }
}
