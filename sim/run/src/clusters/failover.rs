//! The loss of a site, and the operator that moves clients to another cluster.

use broker::io::Input;
use broker::time::{Duration, Instant};
use engine::world::{Control, Observer};
use plan::history::HistoryEvent;
use plan::trace::{CrashMode, EventData, HostState, TraceEvent, WorldEvent};
use plan::{HostId, Plan};
use scenarios::model::{Failover, FaultAction, MovedClients, SiteAction};
use state::ContributingEvent;

use super::ClusterSet;

/// The kinds of client that move, as indexes of [`Clients`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    Producers,
    Groups,
}

impl Kind {
    /// Returns the processes of this kind in a plan: either the originals or their successors.
    fn hosts(self, plan: &Plan, are_successors: bool) -> Vec<HostId> {
        let mut hosts: Vec<HostId> = match self {
            Kind::Producers => plan.producers.iter().map(|producer| producer.host).collect(),
            Kind::Groups => plan
                .all_members()
                .map(|(_, host, _)| host)
                .chain(plan.pull_clients.iter().map(|client| client.host))
                .collect(),
        };
        hosts.retain(|host| {
            plan.multi_cluster.moved_clients.contains(host) == are_successors
                && plan.process_of(*host) == *host
        });
        hosts
    }
}

/// For each kind of client, the cluster that it uses and its current hosts.
pub(super) struct Clients([(usize, Vec<HostId>); 2]);

impl Clients {
    pub fn of(plan: &Plan) -> Clients {
        Clients([Kind::Producers, Kind::Groups].map(|kind| (0, kind.hosts(plan, false))))
    }
}

/// One step of a failover, for one kind of client.
#[derive(Debug, Clone, Copy)]
enum Step {
    ShutDown,
    AwaitExit,
    AwaitCopies,
    AwaitReads,
    AwaitOffsets,
    /// Kills the clients that still run, and starts those of the new cluster.
    Switch,
}

const UNPLANNED: &[(Kind, Step)] = &[(Kind::Producers, Step::Switch), (Kind::Groups, Step::Switch)];
const PLANNED: &[(Kind, Step)] = &[
    (Kind::Producers, Step::ShutDown),
    (Kind::Producers, Step::AwaitExit),
    (Kind::Producers, Step::AwaitCopies),
    (Kind::Producers, Step::Switch),
    (Kind::Groups, Step::AwaitReads),
    (Kind::Groups, Step::ShutDown),
    (Kind::Groups, Step::AwaitExit),
    (Kind::Groups, Step::AwaitOffsets),
    (Kind::Groups, Step::Switch),
];

/// A failover that has fired.
pub(super) struct Procedure {
    fault: (String, u32),
    action: Failover,
    fired: ContributingEvent,
    /// The remaining steps, last first, and the time from which none of them waits. `None` until it begins.
    progress: Option<(Vec<(Kind, Step)>, Instant)>,
}

impl ClusterSet {
    /// Carries out the action on sites that the first cluster's director has fired with this event, if any.
    pub(super) fn on_fault(&mut self, event: &TraceEvent, world: &mut dyn Control) {
        let EventData::World(WorldEvent::FaultFired { id, n, what, .. }) = &event.data else { return };
        let mut faults = self.clusters[0].recorder.plan.faults.iter();
        let fault = faults.find(|fault| fault.id == *id);
        let fired = ContributingEvent::fault(event, id, *n, what);
        match fault.map(|fault| fault.action.clone()) {
            Some(FaultAction::Site(SiteAction::Lose(name))) => {
                self.lose_site(self.model.sites.index_of(&name), fired, world)
            }
            Some(FaultAction::Site(SiteAction::Failover(action))) => {
                self.failovers.push_back(Procedure {
                    fault: (id.clone(), *n),
                    action,
                    fired,
                    progress: None,
                });
                self.next_poll = Some(event.at);
            }
            _ => {}
        }
    }

    /// Stops every machine of a site. Their disks keep what the cluster's checker expects at that time.
    fn lose_site(&mut self, index: usize, fired: ContributingEvent, world: &mut dyn Control) {
        self.clusters[index].recorder.lose_site(fired.at);
        self.model.lose_site(index, fired);
        for host in self.model.sites.all[index].hosts.clone() {
            self.retire(host);
            if self.recorder_of(host).plan.process_of(host) == host {
                world.crash(host, CrashMode::Process);
            }
        }
    }

    fn retire(&mut self, host: HostId) {
        self.recorder_of(host).nemesis.retire(host);
    }

    /// Takes the steps of the first pending failover, until it has to wait. The next begins at a later poll, when the
    /// clusters have seen the clients of this one start.
    pub(super) fn advance_failovers(&mut self, world: &mut dyn Control) {
        if let Some(mut procedure) = self.failovers.pop_front() {
            let to = self.model.sites.index_of(&procedure.action.to);
            let refused = if procedure.progress.is_none() {
                self.begin(&mut procedure, to, world.now()).err()
            } else {
                None
            };
            if let Some((steps, deadline)) = &mut procedure.progress {
                while steps
                    .pop_if(|&mut (kind, step)| {
                        self.take_step(kind, step, to, world) || world.now() >= *deadline
                    })
                    .is_some()
                {}
                if !steps.is_empty() {
                    return self.failovers.push_front(procedure);
                }
            }
            let (fault, n) = procedure.fault;
            let recorder = &mut self.cluster(0).recorder;
            recorder.event(
                world.now(),
                Some(recorder.plan.setup),
                EventData::Client(HistoryEvent::Operated { fault, n, refused, message: None }),
            );
        }
    }

    /// Begins a failover to a cluster. Fails with the reason if it cannot be done.
    fn begin(&mut self, procedure: &mut Procedure, to: usize, now: Instant) -> Result<(), String> {
        let Procedure { action, fired, .. } = procedure;
        let moves = |(kind, _): &(Kind, Step)| {
            let other = if *kind == Kind::Producers { MovedClients::Groups } else { MovedClients::Producers };
            action.clients != other && self.clients.0[*kind as usize].0 != to
        };
        let steps: Vec<_> =
            if action.planned { PLANNED } else { UNPLANNED }.iter().copied().rev().filter(moves).collect();
        let (first, _) = steps.last().ok_or_else(|| format!("the clients already use {}", action.to))?;
        if self.model.is_lost(to) {
            return Err(format!("the site {} is lost", action.to));
        }
        self.model.begin_failover(action.clone(), self.clients.0[*first as usize].0, fired.clone());
        procedure.progress = Some((steps, now + Duration::from_micros(action.timeout.0)));
        Ok(())
    }

    /// Takes one step. Returns `false` if it has to wait.
    fn take_step(&mut self, kind: Kind, step: Step, to: usize, world: &mut dyn Control) -> bool {
        let (from, hosts) = self.clients.0[kind as usize].clone();
        match step {
            Step::AwaitExit => {
                let sends_queries =
                    |host| self.model.plans[from].pull_clients.iter().any(|client| client.host == host);
                return hosts
                    .iter()
                    .all(|host| world.state(*host) == HostState::Down || sends_queries(*host));
            }
            Step::AwaitCopies => {
                return self.model.have_flows_caught_up(|source, target| (source, target) == (from, to));
            }
            Step::AwaitReads => {
                return self.clients.0[Kind::Producers as usize].0 == from
                    || self.model.have_groups_caught_up(from);
            }
            Step::AwaitOffsets => return self.model.are_offsets_synced(from, to),
            Step::ShutDown => {
                for host in hosts.iter() {
                    world.deliver(*host, Input::ShutdownRequested);
                }
            }
            Step::Switch => {
                for host in hosts.iter() {
                    world.crash(*host, CrashMode::Process);
                }
                self.start_clients(kind, to, world);
            }
        }
        for host in hosts {
            self.retire(host);
        }
        true
    }

    fn start_clients(&mut self, kind: Kind, to: usize, world: &mut dyn Control) {
        let mut hosts = kind.hosts(&self.model.plans[to], true);
        let now = world.now();
        match kind {
            Kind::Producers => {
                self.model.start_producers(now);
                if self.is_settling() {
                    hosts.clear();
                }
            }
            Kind::Groups => {
                self.model.start_groups(to, now);
                let from = self.clients.0[kind as usize].0;
                for group in self.model.groups.keys().map(ToString::to_string).collect::<Vec<_>>() {
                    let moved = WorldEvent::GroupMoved { group: group.clone() };
                    self.cluster(from).recorder.event(now, None, EventData::World(moved));
                    if !self.model.is_lost(to) {
                        let arrived = WorldEvent::GroupArrived { group };
                        self.cluster(to).recorder.event(now, None, EventData::World(arrived));
                    }
                }
            }
        }
        if !self.model.is_lost(to) {
            for host in &hosts {
                self.cluster(to).recorder.nemesis.adopt(*host);
                world.start(*host);
            }
        }
        self.clients.0[kind as usize] = (to, hosts);
    }
}
