//! The observer that ties fingerprint, view, nemesis and judge together.

use broker::io::Input;
use broker::time::{Duration, Instant};
use scenarios::model::PhaseKind;

use super::detour::Detour;
use super::guide::{Guide, Moment};
use super::judging::Judging;
use super::tally::Tally;
use crate::nemesis::{Change, ClusterView, Director, LeftOut};
use crate::plan::{HostId, Plan};
use crate::trace::{Fact, Fingerprint, TraceEvent, WorldFact};
use crate::world::{Control, Observer};

/// Where a run is stopped early.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Until {
    /// After the event with this number.
    Event(u64),
    /// At this world time.
    Time(Instant),
}

/// One event as a line: enough to see in what two runs differ.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EventLine {
    /// Number of the event.
    pub event: u64,
    /// World time.
    pub at: Instant,
    /// Name of the machine.
    pub host: String,
    /// What.
    pub what: String,
}

/// What is kept beside the fingerprint.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Keep {
    /// Every fact, up to the event with this number.
    pub trace_until: Option<u64>,
    /// Every input and fact with a number in this range, as a line.
    pub lines: Option<(u64, u64)>,
    /// Stop here.
    pub until: Option<Until>,
    /// Stop soon after the first violation.
    pub until_violation: bool,
}

/// Everything that a run leaves behind.
pub(super) struct Recorder {
    pub plan: Plan,
    pub fingerprint: Fingerprint,
    pub view: ClusterView,
    pub director: Director,
    pub judge: Box<dyn Judging>,
    pub tally: Tally,
    pub trace: Vec<TraceEvent>,
    pub lines: Vec<EventLine>,
    /// The run was stopped where it was asked to.
    pub was_cut: bool,
    /// Still to be taken.
    detour: Option<Detour>,
    /// Facts that nobody has judged yet.
    pending: Vec<TraceEvent>,
    /// The round of events in which the judge was last asked for a violation.
    asked_in: u64,
    /// When the checker is next asked what is blocked.
    next_blocked: Instant,
    /// Whether anything was blocked for good when it was last asked.
    is_any_blocked: bool,
    keep: Keep,
    guide: Option<Box<dyn Guide>>,
}

impl Recorder {
    /// The judge is told so many facts at once: one by one, its code and the brokers' drive each other out of the processor's
    /// caches.
    const HEARING: usize = 256;
    /// The view learns this often, in simulated time, what the checker has found to be blocked.
    const BLOCKED_INTERVAL: Duration = Duration::from_secs(1);

    pub fn new(plan: Plan, is_inert: bool, judge: Box<dyn Judging>, keep: Keep) -> Recorder {
        Recorder {
            fingerprint: Fingerprint::default(),
            view: ClusterView::new(&plan),
            director: Director::new(&plan, is_inert),
            judge,
            tally: Tally::default(),
            trace: Vec::new(),
            lines: Vec::new(),
            was_cut: false,
            detour: None,
            pending: Vec::new(),
            asked_in: 0,
            next_blocked: Instant::ZERO,
            is_any_blocked: false,
            keep,
            guide: None,
            plan,
        }
    }

    /// The same with somebody who decides on the way how the run goes on.
    pub fn guided_by(self, guide: Box<dyn Guide>) -> Recorder {
        Recorder { guide: Some(guide), ..self }
    }

    /// The same with a detour. A single fault is left out from the start: it may be due in the very step with the detour's event.
    pub fn taking(mut self, detour: Option<Detour>) -> Recorder {
        if let Some(Detour { left_out: one @ LeftOut::Fault(_), .. }) = detour {
            self.director.left_out = one;
        }
        Recorder { detour, ..self }
    }

    fn line(&mut self, event: u64, at: Instant, host: Option<HostId>, what: impl FnOnce() -> String) {
        if self.keep.lines.is_some_and(|(from, to)| (from..=to).contains(&event)) {
            let host = host.map_or("", |host| self.plan.host_name(host)).to_owned();
            self.lines.push(EventLine { event, at, host, what: what() });
        }
    }

    fn record(&mut self, at: Instant, host: Option<HostId>, fact: Fact) {
        let number = self.fingerprint.fact(at, host, &fact);
        self.line(number, at, host, || format!("{fact:?}"));
        self.view.observe(host, &fact);
        self.director.observe(&self.view, host, &fact);
        if let Some(mut guide) = self.guide.take() {
            guide.observe(&self.moment(at), host, &fact);
            self.guide = Some(guide);
        }
        self.pending.push(TraceEvent { event: number, at, host, fact });
        if self.pending.len() == Self::HEARING {
            self.judge_pending();
        }
    }

    /// Brings the judge, the tally and the trace up to date.
    pub fn judge_pending(&mut self) {
        for event in self.pending.drain(..) {
            self.tally.observe(&self.plan, &event);
            self.judge.observe(&event);
            if self.keep.trace_until.is_some_and(|until| event.event <= until) {
                self.trace.push(event);
            }
        }
    }

    /// Tells the view what the checker has found to be blocked, if that is due.
    fn update_blocked(&mut self, now: Instant) {
        // A block can end, as when a deleted topic is created again. The run must not count as drained by an outdated one.
        let is_settling =
            || self.director.phases().last().is_some_and(|phase| phase.kind == PhaseKind::Settle);
        let is_relied_on =
            self.is_any_blocked && is_settling() && !self.pending.is_empty() && self.view.drained();
        if now >= self.next_blocked || is_relied_on {
            self.next_blocked = now + Self::BLOCKED_INTERVAL;
            self.judge_pending();
            let blocked = self.judge.blocked();
            self.is_any_blocked = blocked[0] != Default::default();
            self.view.set_blocked(blocked);
        }
    }

    fn moment(&self, now: Instant) -> Moment<'_> {
        Moment { now, plan: &self.plan, view: &self.view }
    }

    /// Asks the guide, if there is one, for another course.
    fn steer(&mut self, world: &dyn Control) {
        let Some(mut guide) = self.guide.take() else { return };
        let now = world.now();
        if let Some(course) = guide.steer(&self.moment(now), world) {
            self.judge_pending();
            self.director.follow(&course.plan, course.due, now);
            self.judge.follow(&course.plan);
            self.plan = course.plan;
        }
        self.director.wake_too(guide.wake());
        self.guide = Some(guide);
    }

    /// Lets the nemesis act until nothing comes of it any more.
    fn direct(&mut self, mut change: Change, control: &mut dyn Control) {
        self.steer(control);
        loop {
            if let Some(detour) = self.detour.take_if(|detour| self.fingerprint.events() >= detour.after) {
                control.reseed(detour.seed);
                self.director.left_out = detour.left_out;
            }
            let facts = self.director.step(&self.view, change, control);
            if facts.is_empty() {
                return;
            }
            let at = control.now();
            for fact in facts {
                self.record(at, fact_host(&fact), Fact::World(fact));
            }
            self.view.look_at_hosts(control);
            change = self.view.take_change();
        }
    }

    /// The judge is asked once in so many events as it hears at once.
    fn has_violation(&mut self) -> bool {
        let round = self.fingerprint.events() / Self::HEARING as u64;
        if std::mem::replace(&mut self.asked_in, round) == round {
            return false;
        }
        self.judge_pending();
        self.judge.has_violation()
    }

    fn cut_if_asked(&mut self, control: &mut dyn Control) {
        let is_there = match self.keep.until {
            None => false,
            Some(Until::Event(event)) => self.fingerprint.events() >= event,
            Some(Until::Time(at)) => control.now() >= at,
        };
        let is_there = is_there
            || self.guide.as_ref().is_some_and(|guide| guide.is_done())
            || (self.keep.until_violation && self.has_violation());
        if is_there && !self.was_cut {
            self.was_cut = true;
            control.end_run();
        }
    }
}

/// One line about an input, for people.
fn describe(input: &Input) -> String {
    match input {
        Input::FrameReceived { connection, frame } => {
            let digest = blake3::hash(frame).to_hex();
            format!("frame of {} bytes on {connection}, {}", frame.len(), &digest[..12])
        }
        other => format!("{other:?}"),
    }
}

/// A strike concerns the whole world, unless it concerns one machine only.
fn fact_host(fact: &WorldFact) -> Option<HostId> {
    match fact {
        WorldFact::FaultFired { targets, .. } if targets.len() == 1 => targets.first().copied(),
        _ => None,
    }
}

impl Observer for Recorder {
    fn input(&mut self, at: Instant, host: HostId, input: &Input) {
        let number = self.fingerprint.input(at, host, input);
        self.line(number, at, Some(host), || describe(input));
    }

    fn fact(&mut self, at: Instant, host: Option<HostId>, fact: Fact) {
        self.record(at, host, fact);
    }

    fn after_step(&mut self, control: &mut dyn Control) {
        self.update_blocked(control.now());
        let change = self.view.take_change();
        self.direct(change, control);
        self.cut_if_asked(control);
    }

    fn alarm(&mut self, control: &mut dyn Control) {
        let change = self.view.take_change().and(Change::TIME);
        self.direct(change, control);
        self.cut_if_asked(control);
    }
}
