//! The world's state of one machine.

use std::collections::VecDeque;

use broker::io::Input;
use broker::time::Instant;
use plan::trace::HostState;
use plan::{HostId, NodeMode};

use super::HostTiming;
use super::clock::SkewedClock;
use super::disk::SimDisk;
use super::event_queue::{Event, EventQueue};
use super::machine::{Machine, Program};

/// A machine's timer. Queued events cannot be cancelled, so they are validated when they fire.
#[derive(Debug, Default)]
pub(crate) struct Timer {
    /// The machine's deadline, in simulated time.
    deadline: Option<u64>,
    /// The time of the earliest timer event in the queue.
    armed: Option<u64>,
    /// Whether `TimerDue` is waiting in the mailbox.
    is_queued: bool,
}

/// One machine with its mailbox, timer, clock and disk.
pub(crate) struct HostSlot {
    pub(crate) id: u32,
    pub(crate) name: String,
    pub(crate) program: Box<dyn Program>,
    pub(crate) is_node: bool,
    pub timing: HostTiming,
    /// The index of the cluster in whose site the machine is. It is set only if metrics are sampled.
    pub(crate) site: usize,
    /// The hosts that stand for its further threads.
    pub(crate) threads: Vec<HostId>,
    /// The machine that runs this host, if it stands for a thread.
    pub(crate) process: Option<HostId>,
    /// The mode in the node's config files, if a migration has changed them.
    pub(crate) mode: Option<NodeMode>,
    /// The release that has been installed since the last boot.
    pub(crate) new_release: Option<broker::release::Release>,
    pub(crate) clock: SkewedClock,
    pub(crate) disk: SimDisk,
    pub(crate) state: HostState,
    /// Whether the machine has power, so that its kernel responds on the network.
    pub(crate) is_powered: bool,
    /// The number of the current or last process on this host, counting boots from 0.
    pub(crate) incarnation: u32,
    pub(crate) boots: u32,
    /// The end of a pending boot. Until then the machine is down for the network and the checker.
    pub(crate) runs_at: Option<u64>,
    /// The running node or client; `None` while the host is down or has not run its boot step.
    pub(crate) machine: Option<Box<dyn Machine>>,
    pub(crate) mailbox: VecDeque<Input>,
    /// Whether the event queue lists it as ready.
    pub(crate) is_listed: bool,
    /// The time from which the lag of this reader is the real one again, after its records were batched.
    pub(crate) detailed_at: Instant,
    pub(crate) timer: Timer,
}

impl HostSlot {
    pub(crate) fn new(
        id: u32,
        name: String,
        program: Box<dyn Program>,
        is_node: bool,
        timing: HostTiming,
        clock: SkewedClock,
        disk: SimDisk,
    ) -> HostSlot {
        HostSlot {
            id,
            name,
            threads: program.threads(),
            process: None,
            program,
            is_node,
            timing,
            site: 0,
            mode: None,
            new_release: None,
            clock,
            disk,
            state: HostState::Down,
            is_powered: true,
            incarnation: 0,
            boots: 0,
            runs_at: None,
            machine: None,
            mailbox: VecDeque::new(),
            is_listed: false,
            detailed_at: Instant::ZERO,
            timer: Timer::default(),
        }
    }

    /// Puts an input into the mailbox.
    pub(crate) fn enqueue(&mut self, input: Input, event_queue: &mut EventQueue) {
        self.mailbox.push_back(input);
        self.wake(event_queue);
    }

    /// Has the scheduler look for a step of the machine.
    pub(crate) fn wake(&mut self, event_queue: &mut EventQueue) {
        if !std::mem::replace(&mut self.is_listed, true) {
            event_queue.add_ready(self.id);
        }
    }

    /// Returns whether the machine has a step to take now.
    pub(crate) fn is_ready(&self) -> bool {
        self.state == HostState::Up && (self.machine.is_none() || !self.mailbox.is_empty())
    }

    /// Takes the next input. `TimerDue` is skipped if the machine has postponed its deadline meanwhile.
    pub(crate) fn next_input(&mut self, now: u64, event_queue: &mut EventQueue) -> Option<Input> {
        loop {
            let input = self.mailbox.pop_front()?;
            if !matches!(input, Input::TimerDue) {
                return Some(input);
            }
            self.timer.is_queued = false;
            if self.timer.deadline.is_some_and(|deadline| deadline <= now) {
                return Some(input);
            }
            self.arm(event_queue);
        }
    }

    /// Reads the machine's next deadline and arms its timer.
    pub(crate) fn update_deadline(&mut self, now: u64, event_queue: &mut EventQueue) {
        let deadline = self.machine.as_ref().and_then(|machine| machine.next_deadline());
        self.timer.deadline = deadline.and_then(|at| self.clock.to_world_time(at)).map(|at| at.max(now));
        self.arm(event_queue);
    }

    /// Handles a timer event from the queue.
    pub(crate) fn on_timer(&mut self, now: u64, event_queue: &mut EventQueue) {
        if self.timer.armed.is_some_and(|armed| armed <= now) {
            self.timer.armed = None;
        }
        if self.timer.is_queued {
            return;
        }
        if self.timer.deadline.is_some_and(|deadline| deadline <= now) {
            self.timer.is_queued = true;
            self.enqueue(Input::TimerDue, event_queue);
        } else {
            self.arm(event_queue);
        }
    }

    fn arm(&mut self, event_queue: &mut EventQueue) {
        let Some(deadline) = self.timer.deadline else { return };
        if !self.timer.is_queued && self.timer.armed.is_none_or(|armed| deadline < armed) {
            self.timer.armed = Some(deadline);
            event_queue.schedule(deadline, Event::Deadline { host: self.id, incarnation: self.incarnation });
        }
    }
}
