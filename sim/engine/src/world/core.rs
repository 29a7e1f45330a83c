//! The state of a world, and the operations on it.

use std::collections::BTreeMap;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::config::Delay;
use broker::ids::TopicPartition;
use broker::io::Input;
use broker::log::LogDir;
use broker::time::{Duration, Instant};
use plan::seed::Seed;
use plan::trace::{CrashMode, EventData, HostState, StopKind, WorldEvent};
use plan::{HostId, NodeMode};
use scenarios::model::{DiskMode, Milli};

use super::calm::Calm;
use super::clock::SkewedClock;
use super::control::{
    Control, DiskImpairment, EffectId, InFlightMessage, Intercept, LinkEffect, NetworkPartition,
    PartitionPeriod,
};
use super::disk::SimDisk;
use super::event_queue::{ConnectionHandle, Event, EventQueue, NetEvent};
use super::host_slot::HostSlot;
use super::latency::Sampler;
use super::metrics::MetricSampler;
use super::net::{Links, NetContext, SimNet, Termination};
use super::panics::catch_panic;
use super::skip::Skipper;
use super::spec::WorldSpec;

/// The reason why a run ended.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EndReason {
    /// The observer ended the run (`Control::end_run`).
    Ended,
    /// The user has ended a run with processes before its end.
    Interrupted,
    /// No further event is scheduled.
    Quiet,
    /// [`WorldSpec::event_budget`] inputs were delivered.
    EventBudget,
    /// Simulated time has hardly advanced in [`WorldSpec::wall_watchdog`] of real time.
    WallWatchdog,
    /// The process uses more memory than its budget.
    MemoryBudget,
    /// The run exceeded a limit of the simulator.
    LimitExceeded { message: String },
    /// The simulator itself failed.
    Failed { message: String },
}

/// A change of a machine's state, which a run with real processes applies to them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lifecycle {
    Start(u32),
    Kill(u32),
    Pause(u32),
    Resume(u32),
}

/// The complete state of a simulation: time, hosts, network and scheduled events.
pub(crate) struct Core {
    /// Simulated time in microseconds.
    pub(crate) now: u64,
    pub(crate) seed: Seed,
    pub(crate) hosts: Vec<HostSlot>,
    /// How long a node takes from its start until it runs.
    boot: Delay,
    pub(crate) net: SimNet,
    pub(crate) event_queue: EventQueue,
    /// Events not yet reported to the observer.
    pub(crate) events: Vec<(Option<HostId>, EventData)>,
    /// Lifecycle changes that have not been applied yet.
    pub(crate) lifecycle: Vec<Lifecycle>,
    pub(crate) end: Option<EndReason>,
    pub(crate) inputs: u64,
    pub(crate) event_budget: u64,
    pub(crate) calm: Calm,
    pub(crate) skipper: Skipper,
    pub(crate) metrics: Option<Box<MetricSampler>>,
    /// Every network partition so far.
    pub(crate) partitions: BTreeMap<EffectId, PartitionPeriod>,
}

impl Core {
    /// Creates the world at time 0, before any machine has taken a step.
    pub(crate) fn new(spec: WorldSpec) -> Core {
        let count = spec.hosts.len();
        let links = Links::new(spec.seed, count, &spec.net);
        let names: VecMap<Arc<str>, u32> =
            spec.hosts.iter().zip(0..).map(|(host, i)| (host.address.clone(), i)).collect();
        let write = Arc::new(Sampler::new(&spec.disk.write));
        let fsync = Arc::new(Sampler::new(&spec.disk.fsync));
        let mut starting = Vec::new();
        let mut hosts = Vec::with_capacity(count);
        for (host, i) in spec.hosts.into_iter().zip(0..) {
            if host.starts {
                starting.push(HostId(i));
            }
            let mut disk = SimDisk::new(spec.seed, i, write.clone(), fsync.clone());
            disk.connect(host.object_store, spec.seed, i);
            let clock = SkewedClock::new(host.clock);
            hosts.push(HostSlot::new(i, host.name, host.program, host.is_node, host.timing, clock, disk));
        }
        for process in 0..count {
            for thread in hosts[process].threads.clone() {
                hosts[thread.0 as usize].process = Some(HostId(process as u32));
            }
        }
        for (site, site_hosts) in spec.sampled_clusters.iter().flatten().enumerate() {
            for host in site_hosts.iter() {
                hosts[host.0 as usize].site = site;
            }
        }
        let mut core = Core {
            now: 0,
            seed: spec.seed,
            hosts,
            boot: spec.timing.boot,
            net: SimNet::new(links, spec.timing, spec.net.idle, names, count),
            event_queue: EventQueue::default(),
            events: Vec::new(),
            lifecycle: Vec::new(),
            end: None,
            inputs: 0,
            event_budget: spec.event_budget,
            calm: Calm::default(),
            skipper: Skipper::default(),
            partitions: BTreeMap::new(),
            metrics: spec.sampled_clusters.map(|clusters| Box::new(MetricSampler::new(clusters))),
        };
        for host in starting {
            core.start_incarnation(host.0);
        }
        core
    }

    /// Returns the network and the parts of the world that it needs.
    pub(crate) fn net(&mut self) -> (&mut SimNet, NetContext<'_>) {
        let ctx = NetContext {
            now: self.now,
            event_queue: &mut self.event_queue,
            hosts: &mut self.hosts,
            events: &mut self.events,
        };
        (&mut self.net, ctx)
    }

    /// Processes an event from the queue. Returns whether it is the observer's alarm.
    pub(crate) fn process_event(&mut self, event: Event) -> bool {
        match event {
            Event::Net(handle, event) => self.net_event(handle, event),
            Event::Disk { host, incarnation, token } => {
                let token = broker::io::SyncToken(token);
                let slot = &mut self.hosts[host as usize];
                if slot.incarnation == incarnation
                    && let Some(result) = slot.disk.complete(token)
                {
                    slot.enqueue(Input::DiskSynced { token, result }, &mut self.event_queue);
                }
            }
            Event::Deadline { host, incarnation } => {
                let slot = &mut self.hosts[host as usize];
                if slot.incarnation == incarnation && slot.state != HostState::Down {
                    slot.on_timer(self.now, &mut self.event_queue);
                }
            }
            Event::Booted { host } => {
                if self.hosts[host as usize].runs_at.is_some_and(|at| at <= self.now) {
                    self.start_incarnation(host);
                }
            }
            Event::DetailReturns => {}
            Event::Alarm => return true,
        }
        false
    }

    fn net_event(&mut self, handle: ConnectionHandle, event: NetEvent) {
        let (net, mut ctx) = self.net();
        net.on(&mut ctx, handle, event);
    }

    /// Schedules the syncs that a machine asked for in its step, and its next deadline.
    pub(crate) fn schedule_syncs_and_timer(&mut self, host: u32) {
        let slot = &mut self.hosts[host as usize];
        while let Some((token, latency)) = slot.disk.take_requested() {
            let event = Event::Disk { host, incarnation: slot.incarnation, token: token.0 };
            self.event_queue.schedule(self.now.saturating_add(latency), event);
        }
        slot.update_deadline(self.now, &mut self.event_queue);
    }

    /// Starts the next incarnation of a machine.
    fn start_incarnation(&mut self, host: u32) {
        let slot = &mut self.hosts[host as usize];
        slot.state = HostState::Up;
        slot.runs_at = None;
        slot.incarnation = slot.boots;
        slot.boots += 1;
        slot.wake(&mut self.event_queue);
        let incarnation = slot.incarnation;
        if let Some(mode) = slot.mode {
            slot.program.set_mode(mode);
            self.record(host, WorldEvent::Configured { mode });
        }
        if let Some(release) = self.hosts[host as usize].new_release.take() {
            self.hosts[host as usize].program.set_release(release);
            self.record(host, WorldEvent::Installed { release });
        }
        self.record_with_threads(host, WorldEvent::Started { incarnation });
        self.lifecycle.push(Lifecycle::Start(host));
    }

    /// Completes a pending boot at once, because the machine is about to be paused or given an input.
    fn finish_boot(&mut self, host: HostId) {
        if self.state(host) == HostState::Starting {
            self.start_incarnation(host.0);
        }
    }

    /// Stops a machine for the given reason.
    pub(crate) fn stop(&mut self, host: u32, kind: StopKind) {
        self.stop_by(host, HostId(host), kind)
    }

    /// Like [`Core::stop`], but an error or a panic is that of this thread of the machine.
    pub(crate) fn stop_by(&mut self, host: u32, thread: HostId, kind: StopKind) {
        let termination = match &kind {
            StopKind::Crash(CrashMode::Power | CrashMode::Wipe) => Termination::PowerLoss,
            StopKind::Halt { .. } | StopKind::OtherThreadFailed | StopKind::End => Termination::Exit,
            StopKind::Crash(CrashMode::Process) | StopKind::Panic { .. } => Termination::Crash,
        };
        let slot = &mut self.hosts[host as usize];
        match &kind {
            StopKind::Halt { reason } if !kind.is_controlled_shutdown() => {
                tracing::error!("{} ends: {reason}", slot.name)
            }
            StopKind::Panic { message } => tracing::error!("{} ends: {message}", slot.name),
            _ => {}
        }
        slot.state = HostState::Down;
        slot.runs_at = None;
        slot.is_powered = termination != Termination::PowerLoss;
        slot.mailbox.clear();
        slot.timer = Default::default();
        let machine = slot.machine.take();
        let loses_buffer = matches!(kind, StopKind::Crash(_) | StopKind::Halt { .. });
        let buffered =
            if loses_buffer { machine.as_ref().map(|machine| machine.buffered_records()) } else { None };
        // A machine may panic again while it is dropped; ignore that.
        let _ = catch_panic(move || drop(machine));
        let lost_syncs =
            if termination == Termination::PowerLoss { slot.disk.lost_sync_events() } else { Vec::new() };
        let lost = match termination {
            Termination::PowerLoss if kind == StopKind::Crash(CrashMode::Wipe) => {
                slot.disk.replaced();
                Default::default()
            }
            Termination::PowerLoss => slot.disk.power_lost(),
            _ => {
                slot.disk.process_stopped();
                Default::default()
            }
        };
        if kind != StopKind::End {
            let (net, mut ctx) = self.net();
            net.host_stopped(&mut ctx, host, termination);
        }
        self.record_stop(host, thread, kind);
        if let Some(values) = buffered.filter(|values| !values.is_empty()) {
            self.record(host, WorldEvent::BufferLost { values });
        }
        if lost != Default::default() {
            self.record(host, WorldEvent::DiskLost { bytes: lost.bytes, entries: lost.entries });
        }
        for data in lost_syncs {
            self.record(host, data);
        }
        self.lifecycle.push(Lifecycle::Kill(host));
    }

    fn record(&mut self, host: u32, data: WorldEvent) {
        self.events.push((Some(HostId(host)), EventData::World(data)));
    }

    fn record_with_threads(&mut self, host: u32, data: WorldEvent) {
        let all = [HostId(host)].into_iter().chain(self.hosts[host as usize].threads.iter().copied());
        self.events.extend(all.map(|thread| (Some(thread), EventData::World(data.clone()))));
    }

    /// Records the stop of each thread of a machine, beginning with the one that caused it.
    fn record_stop(&mut self, host: u32, first: HostId, kind: StopKind) {
        let has_failed = kind.is_error_exit() || matches!(kind, StopKind::Panic { .. });
        let of_others = if has_failed { StopKind::OtherThreadFailed } else { kind.clone() };
        self.record(first.0, WorldEvent::Stopped { kind });
        let all = [HostId(host)].into_iter().chain(self.hosts[host as usize].threads.clone());
        for other in all.filter(|thread| *thread != first) {
            self.record(other.0, WorldEvent::Stopped { kind: of_others.clone() });
        }
    }

    fn slot(&mut self, host: HostId) -> Option<&mut HostSlot> {
        self.hosts.get_mut(host.0 as usize)
    }

    /// Ends the run, unless it has ended already.
    pub(crate) fn end(&mut self, reason: EndReason) {
        self.end.get_or_insert(reason);
    }
}

impl Control for Core {
    fn now(&self) -> Instant {
        Instant(self.now)
    }

    fn state(&self, host: HostId) -> HostState {
        match self.hosts.get(host.0 as usize) {
            Some(HostSlot { process: Some(process), .. }) => self.state(*process),
            Some(slot) => slot.runs_at.map_or(slot.state, |_| HostState::Starting),
            None => HostState::Down,
        }
    }

    fn scrape(&self, host: HostId) -> Option<broker::metrics::Scrape> {
        self.scrape_node(host, Instant(self.now))
    }

    fn in_flight_messages(&self) -> Vec<InFlightMessage> {
        self.net.in_flight_messages()
    }

    fn crash(&mut self, host: HostId, mode: CrashMode) -> bool {
        let is_alive = self.state(host) != HostState::Down;
        let has_disk = self.slot(host).is_some_and(|slot| slot.boots > 0);
        let is_crashed = is_alive || (mode == CrashMode::Wipe && has_disk);
        if is_crashed {
            self.stop(host.0, StopKind::Crash(mode));
        }
        is_crashed
    }

    fn start_after(&mut self, host: HostId, delay: Duration) -> bool {
        let is_down = self.state(host) == HostState::Down;
        let slot = self.hosts.get_mut(host.0 as usize).filter(|slot| is_down && slot.process.is_none());
        let Some(slot) = slot else { return false };
        slot.is_powered = true;
        if slot.is_node && self.boot != Delay::NONE || !delay.is_zero() {
            let time = self.boot.sample(&mut self.seed.stream(&format!("boot/{}/{}", host.0, slot.boots)));
            let Instant(at) = Instant(self.now) + delay + time;
            slot.runs_at = Some(at);
            self.event_queue.schedule(at, Event::Booted { host: host.0 });
        } else {
            self.start_incarnation(host.0);
        }
        true
    }

    fn configure(&mut self, host: HostId, mode: NodeMode) {
        self.hosts[host.0 as usize].mode = Some(mode);
    }

    fn install(&mut self, host: HostId, release: broker::release::Release) {
        self.hosts[host.0 as usize].new_release = Some(release);
    }

    fn back_up_disk(&mut self, host: HostId) {
        self.hosts[host.0 as usize].disk.back_up();
    }

    fn restore_disk(&mut self, host: HostId) -> bool {
        let is_stopped = self.hosts[host.0 as usize].disk.has_backup() && self.crash(host, CrashMode::Wipe);
        if is_stopped {
            self.hosts[host.0 as usize].disk.restore();
        }
        is_stopped
    }

    fn delete_log(&mut self, host: HostId, partition: &TopicPartition) {
        // After an error the log remains, and the broker refuses the partition again.
        _ = broker::log::delete_log(partition, &mut self.hosts[host.0 as usize].disk);
    }

    fn pause(&mut self, host: HostId) -> bool {
        self.finish_boot(host);
        let Some(slot) = self.slot(host).filter(|slot| slot.state == HostState::Up) else { return false };
        slot.state = HostState::Paused;
        self.record_with_threads(host.0, WorldEvent::Paused);
        self.lifecycle.push(Lifecycle::Pause(host.0));
        true
    }

    fn resume(&mut self, host: HostId) -> bool {
        let Some(slot) = self.slot(host).filter(|slot| slot.state == HostState::Paused) else { return false };
        slot.state = HostState::Up;
        self.hosts[host.0 as usize].wake(&mut self.event_queue);
        self.record_with_threads(host.0, WorldEvent::Resumed);
        self.lifecycle.push(Lifecycle::Resume(host.0));
        true
    }

    fn partition(&mut self, links: NetworkPartition) -> EffectId {
        let id = self.net.links.partition(links.clone());
        self.partitions.insert(id, PartitionPeriod { links, start: Instant(self.now), end: None });
        id
    }

    fn degrade(&mut self, effect: LinkEffect) -> EffectId {
        self.net.links.degrade(effect)
    }

    fn intercept(&mut self, what: Intercept) -> EffectId {
        self.net.intercept(what)
    }

    fn impair_disk(&mut self, host: HostId, dir: Option<LogDir>, impairment: DiskImpairment) -> EffectId {
        let id = self.net.links.next_id();
        self.hosts[host.0 as usize].disk.impairment(id, dir, impairment);
        id
    }

    fn damage_disk(&mut self, host: HostId, dir: Option<LogDir>, mode: DiskMode) -> bool {
        if mode == DiskMode::Wipe && dir.is_none() {
            return self.crash(host, CrashMode::Wipe);
        }
        let is_crashed = self.crash(host, CrashMode::Power)
            || mode == DiskMode::Wipe && self.hosts[host.0 as usize].boots > 0;
        if is_crashed && let Some(data) = self.hosts[host.0 as usize].disk.damage(dir, mode) {
            self.record(host.0, data);
        }
        is_crashed
    }

    fn skew_clock(&mut self, host: HostId, jump_us: u64, speed: Option<Milli>) -> EffectId {
        let id = self.net.links.next_id();
        self.hosts[host.0 as usize].clock.skew(id, self.now, jump_us, speed);
        self.schedule_syncs_and_timer(host.0);
        id
    }

    fn set_wall_clock_back(&mut self, host: HostId, back_us: u64) {
        let slot = &mut self.hosts[host.0 as usize];
        slot.clock.wall_clock_lag += Duration::from_micros(back_us);
        if let Some(machine) = &mut slot.machine {
            machine.set_wall_clock_lag(slot.clock.wall_clock_lag);
        }
    }

    fn heal(&mut self, id: EffectId) -> bool {
        if let Some(host) = self
            .hosts
            .iter_mut()
            .position(|slot| slot.disk.heal_fault(id) || slot.clock.heal_fault(id, self.now))
        {
            self.schedule_syncs_and_timer(host as u32);
            return true;
        }
        if let Some(period) = self.partitions.get_mut(&id) {
            period.end.get_or_insert(Instant(self.now));
        }
        let (net, mut ctx) = self.net();
        net.heal_intercept(&mut ctx, id) || net.heal_links(&mut ctx, id)
    }

    fn reset(&mut self, from: &[HostId], to: &[HostId], notifies_peer: bool) -> usize {
        let (net, mut ctx) = self.net();
        net.reset_between(&mut ctx, from, to, notifies_peer)
    }

    fn deliver(&mut self, host: HostId, input: Input) {
        self.finish_boot(host);
        if let Some(slot) = self.hosts.get_mut(host.0 as usize).filter(|slot| slot.state != HostState::Down) {
            slot.enqueue(input, &mut self.event_queue);
        }
    }

    fn wake_at(&mut self, at: Instant) {
        self.event_queue.set_alarm(at.0.max(self.now));
    }

    fn reseed(&mut self, seed: Seed) {
        self.seed = seed;
        self.net.links.reseed(seed);
        for (slot, host) in self.hosts.iter_mut().zip(0..) {
            slot.disk.reseed(seed, host);
        }
    }

    fn route_client(&mut self, client_id: &str, host: HostId) {
        self.net.route_client(client_id, host.0);
    }

    fn keep_idle_connections(&mut self) {
        self.net.keeps_idle_connections = true;
    }

    fn end_run(&mut self) {
        self.end(EndReason::Ended);
    }
}
