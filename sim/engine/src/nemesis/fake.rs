//! A fake world for tests, which runs no machines and records the calls made to it.

use broker::io::Input;
use broker::log::LogDir;
use broker::time::{Duration, Instant};
use plan::HostId;
use plan::trace::CrashMode;
use scenarios::model::{DiskMode, Milli};

use crate::client::AdminTask;
use crate::world::{
    Control, DiskImpairment, EffectId, HostState, InFlightMessage, Intercept, LinkEffect, NetworkPartition,
};

/// A [`Control`] for tests that only tracks host states and records the calls made to it.
#[derive(Debug, Default)]
pub struct FakeControl {
    pub now: Instant,
    pub states: Vec<HostState>,
    pub cuts: Vec<(u64, NetworkPartition)>,
    pub effects: Vec<(u64, LinkEffect)>,
    pub intercepts: Vec<(u64, Intercept)>,
    pub resets: Vec<(Vec<HostId>, Vec<HostId>, bool)>,
    pub wakes: Vec<Instant>,
    pub notified: Vec<HostId>,
    pub crashed: Vec<HostId>,
    /// The tasks submitted to the operator.
    pub tasks: Vec<AdminTask>,
    pub is_ended: bool,
    next_id: u64,
}

impl FakeControl {
    pub fn new(hosts: usize) -> FakeControl {
        FakeControl { states: vec![HostState::Up; hosts], ..FakeControl::default() }
    }

    fn shift(&mut self, host: HostId, from: &[HostState], to: HostState) -> bool {
        let state = &mut self.states[host.0 as usize];
        let changes = from.contains(state);
        if changes {
            *state = to;
        }
        changes
    }

    fn id(&mut self) -> u64 {
        self.next_id += 1;
        self.next_id
    }
}

impl Control for FakeControl {
    fn now(&self) -> Instant {
        self.now
    }
    fn state(&self, host: HostId) -> HostState {
        self.states[host.0 as usize]
    }
    fn in_flight_messages(&self) -> Vec<InFlightMessage> {
        Vec::new()
    }
    fn crash(&mut self, host: HostId, mode: CrashMode) -> bool {
        let is_crashed = self.shift(host, &[HostState::Up, HostState::Paused], HostState::Down);
        if is_crashed {
            self.crashed.push(host);
        }
        is_crashed || mode == CrashMode::Wipe
    }
    fn configure(&mut self, _: HostId, _: plan::NodeMode) {}

    fn install(&mut self, _: HostId, _: broker::release::Release) {}
    fn back_up_disk(&mut self, _: HostId) {}

    fn delete_log(&mut self, _: HostId, _: &broker::ids::TopicPartition) {}

    fn restore_disk(&mut self, host: HostId) -> bool {
        self.crash(host, CrashMode::Wipe)
    }

    fn start_after(&mut self, host: HostId, _: Duration) -> bool {
        self.shift(host, &[HostState::Down], HostState::Up)
    }
    fn pause(&mut self, host: HostId) -> bool {
        self.shift(host, &[HostState::Up], HostState::Paused)
    }
    fn resume(&mut self, host: HostId) -> bool {
        self.shift(host, &[HostState::Paused], HostState::Up)
    }
    fn partition(&mut self, cut: NetworkPartition) -> EffectId {
        let id = self.id();
        self.cuts.push((id, cut));
        EffectId(id)
    }
    fn degrade(&mut self, effect: LinkEffect) -> EffectId {
        let id = self.id();
        self.effects.push((id, effect));
        EffectId(id)
    }
    fn intercept(&mut self, what: Intercept) -> EffectId {
        let id = self.id();
        self.intercepts.push((id, what));
        EffectId(id)
    }
    fn impair_disk(&mut self, _: HostId, _: Option<LogDir>, _: DiskImpairment) -> EffectId {
        EffectId(self.id())
    }
    fn damage_disk(&mut self, host: HostId, _: Option<LogDir>, _: DiskMode) -> bool {
        self.crash(host, CrashMode::Power)
    }
    fn set_wall_clock_back(&mut self, _: HostId, _: u64) {}
    fn skew_clock(&mut self, _: HostId, _: u64, _: Option<Milli>) -> EffectId {
        EffectId(self.id())
    }
    fn heal(&mut self, id: EffectId) -> bool {
        let before = self.cuts.len() + self.effects.len() + self.intercepts.len();
        self.cuts.retain(|(cut, _)| *cut != id.0);
        self.effects.retain(|(effect, _)| *effect != id.0);
        self.intercepts.retain(|(rule, _)| *rule != id.0);
        self.cuts.len() + self.effects.len() + self.intercepts.len() < before
    }
    fn reset(&mut self, from: &[HostId], to: &[HostId], notifies_peer: bool) -> usize {
        self.resets.push((from.to_vec(), to.to_vec(), notifies_peer));
        1
    }
    fn deliver(&mut self, host: HostId, input: Input) {
        self.tasks.extend(AdminTask::from_input(&input));
        self.notified.push(host);
    }
    fn wake_at(&mut self, at: Instant) {
        self.wakes.push(at);
    }
    fn reseed(&mut self, _: plan::seed::Seed) {}
    fn route_client(&mut self, _: &str, _: HostId) {}
    fn keep_idle_connections(&mut self) {}

    fn end_run(&mut self) {
        self.is_ended = true;
    }
}
