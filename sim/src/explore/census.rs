//! Every trouble at every moment that differs from those before it.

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

static ALL_POINTS: LazyLock<Vec<&str>> = LazyLock::new(|| POINTS.iter().map(|(name, _)| *name).collect());

/// Moments at which something could be done.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Moments {
    /// Distinct ones: the trouble came at each.
    pub tried: u64,
    /// Those before the first move whose state was met before.
    pub merged: u64,
    /// Time ran out before the cluster had shown everything.
    pub is_cut: bool,
}

/// Does one thing at every moment, and another one at every moment after it.
pub(super) struct Census {
    /// What is done: first this, then one of those, if there are any, in so long a time.
    pub first: Arc<String>,
    pub second: Arc<Vec<String>>,
    pub between: Duration,
    /// How long somebody is away whom others miss.
    pub absence: Duration,
    /// The run is looked at for so long at most.
    pub window: Duration,
    /// Does a moment count only if its state is new?
    pub merges: bool,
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
    is_over: bool,
}

impl Census {
    fn count(&self, count: impl FnOnce(&mut Moments)) {
        count(&mut self.moments.lock().unwrap_or_else(PoisonError::into_inner));
    }

    /// What can be done next; `None`: everything was done.
    fn moves(&self) -> Option<Vec<&String>> {
        match self.script.len() {
            0 => Some(vec![&self.first]),
            1 if !self.second.is_empty() => Some(self.second.iter().collect()),
            _ => None,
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
}

impl Guide for Census {
    fn observe(&mut self, moment: &Moment<'_>, host: Option<HostId>, fact: &Fact) {
        if self.script.begins(moment, fact) {
            (self.state.since, self.state.news) = (moment.now, moment.now);
        }
        let reached = self.script.reached(&ALL_POINTS, moment, host, fact);
        self.state.reached = self.state.reached.take().or(reached);
    }

    fn steer(&mut self, moment: &Moment<'_>, world: &dyn Control) -> Option<Course> {
        let point = self.state.reached.take().filter(|_| !self.state.is_over)?;
        let now = moment.now;
        let Some(moves) = self.moves() else {
            // Whoever was away is back, and writes have gone on since the trouble, if anybody waits for that.
            let has_recovered = moment.view.acked_since(&self.script.last()) > 0
                || now >= self.state.since + self.absence * 3;
            let is_over = now >= self.state.since + self.absence && has_recovered;
            return is_over.then(|| self.end(now))?;
        };
        let is_late = self.budget_us.is_some_and(|budget| self.chooser.cpu_us() >= budget);
        if is_late || self.is_past(now) {
            let is_cut = is_late || (self.script.len() == 0 && now < self.state.news + CALM);
            self.count(|moments| moments.is_cut |= is_cut);
            return self.end(now);
        }
        let mut hasher = DefaultHasher::new();
        hasher.write_usize(self.script.len());
        moment.view.shape(&mut hasher);
        // Who has sent whom which kind of message; how many there are of it makes no difference.
        let mut passing = world.passing();
        passing.dedup();
        passing.hash(&mut hasher);
        let is_new = self.chooser.is_new(hasher.finish());
        if self.merges && !is_new {
            self.count(|moments| moments.merged += 1);
            return None;
        }
        let ways = moves.len() as u32;
        let way = self.chooser.choose(ways + 1);
        self.count(|moments| moments.tried += 1);
        if way == ways {
            if is_new {
                self.state.news = now;
            }
            return None;
        }
        let what = moves[way as usize].clone();
        self.state.since = now;
        self.script.strike(Trigger::On { point, after: None, within: None }, &what, now, None)
    }

    fn wake(&self) -> Option<Instant> {
        None
    }
}
