//! Runs several clusters in one world. Each has its own recorder, with its view, director and checker.
//!
//! | file | contents |
//! |---|---|
//! | `mod.rs` | [`ClusterSet`]: the observer of all clusters, which keeps their phases in step |
//! | `routing.rs` | decides which cluster an event belongs to, and whether its checker sees it |
//! | `failover.rs` | the loss of a site, and the operator that moves clients |
//! | `outcome.rs` | combines the results of all clusters |

mod failover;
mod outcome;
mod routing;

use std::collections::VecDeque;

use broker::collections::VecSet;
use broker::io::{Effect, Input};
use broker::time::{Duration, Instant};

pub(super) use outcome::merge;

use engine::world::{ClusterControl, Control, Observer};
use plan::trace::EventData;
use plan::{HostId, Plan, Sites};
use state::SiteModel;

use super::recorder::Recorder;

/// How often a failover and the end of the run look whether the flows and groups have caught up. Source: ours.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

struct Cluster {
    recorder: Recorder,

    /// Its nodes.
    servers: Vec<HostId>,
    /// The groups whose events its checker sees.
    groups: VecSet<String>,
    alarm: Option<Instant>,
    /// Whether it has had an input or an event since its director's last step.
    is_changed: bool,
}

/// The observer of a run with several clusters.
///
/// Limit (several clusters): the conditions and the `after` of a fault see only its own cluster, and
/// `certify` searches only the states of the first.
///
/// Limit (several clusters): steady state is not skipped.
pub(super) struct ClusterSet {
    clusters: Vec<Cluster>,
    /// The cluster that each host belongs to.
    cluster_of: Vec<usize>,
    /// The cluster whose recorder has the run's fingerprint, which numbers the events of all.
    recording: usize,
    model: SiteModel,
    clients: failover::Clients,
    /// The failovers that have not completed. The first is in progress.
    failovers: VecDeque<failover::Procedure>,
    next_poll: Option<Instant>,
    /// The time of the world's alarm.
    alarm: Option<Instant>,
}

impl ClusterSet {
    /// Creates the observer from the recorder of the first cluster. `recorder_of` creates those of the others, by index.
    pub fn new(first: Recorder, sites: &Sites, recorder_of: impl Fn(usize, Plan) -> Recorder) -> ClusterSet {
        let plan = first.plan.clone();
        let others =
            (1..).zip(&sites.others).map(|(index, other)| recorder_of(index, plan.with_run_settings(other)));
        let mut clusters = Vec::new();
        let mut cluster_of = Vec::new();
        let mut configs = Vec::new();
        for mut recorder in std::iter::once(first).chain(others) {
            let cluster_plan = &recorder.plan;
            cluster_of.resize(
                cluster_plan.hosts.len() - cluster_plan.multi_cluster.hosts_after as usize,
                clusters.len(),
            );
            configs.push(super::checker::checker_config(cluster_plan));
            let servers = cluster_plan
                .hosts()
                .map(|(host, _)| host)
                .filter(|host| cluster_plan.is_server(*host))
                .collect();
            let applications = cluster_plan.applications.iter().map(|application| &application.group);
            let groups =
                cluster_plan.all_members().map(|(group, ..)| group).chain(applications).cloned().collect();
            for host in &cluster_plan.multi_cluster.moved_clients {
                recorder.nemesis.retire(*host);
            }
            recorder.directed = Some(Vec::new());
            clusters.push(Cluster { recorder, servers, groups, alarm: None, is_changed: true });
        }
        ClusterSet {
            clusters,
            cluster_of,
            recording: 0,
            model: SiteModel::new(&plan, sites, configs),
            clients: failover::Clients::of(&plan),
            failovers: VecDeque::new(),
            next_poll: None,
            alarm: None,
        }
    }

    /// Returns a cluster, ready to record.
    fn cluster(&mut self, index: usize) -> &mut Cluster {
        if let Ok([last, next]) = self.clusters.get_disjoint_mut([self.recording, index]) {
            std::mem::swap(&mut last.recorder.fingerprint, &mut next.recorder.fingerprint);
            self.recording = index;
        }
        self.clusters[index].is_changed = true;
        &mut self.clusters[index]
    }

    /// Returns the recorder of a host's cluster.
    fn recorder_of(&mut self, host: HostId) -> &mut Recorder {
        &mut self.cluster(self.cluster_of[host.0 as usize]).recorder
    }

    /// Lets a cluster's recorder act on the world, and follows up on the faults that it injects.
    fn direct(
        &mut self,
        index: usize,
        world: &mut dyn Control,
        act: impl FnOnce(&mut Recorder, &mut dyn Control),
    ) {
        let Cluster { recorder, servers, alarm, is_changed, .. } = self.cluster(index);
        *is_changed = false;
        act(recorder, &mut ClusterControl { world, servers, alarm });
        for event in recorder.directed.replace(Vec::new()).unwrap_or_default() {
            self.model.observe(index, &event);
            if index == 0 {
                self.on_fault(&event, world);
            }
        }
    }

    /// Steps the directors and the operator, and begins the next phase when every cluster is ready for it.
    fn step(&mut self, world: &mut dyn Control) {
        let now = world.now();
        self.step_directors(world);
        let is_polling = self.next_poll.take_if(|at| *at <= now).is_some();
        // The clusters see the clients that a failover starts only at a later poll.
        let is_failing_over = !self.failovers.is_empty();
        if is_polling {
            self.advance_failovers(world);
            self.step_directors(world);
        }
        let is_over = self.clusters.iter().all(|cluster| cluster.recorder.nemesis.is_phase_over());
        if is_over && (!self.is_settling() || is_polling && !is_failing_over && self.have_flows_settled(now))
        {
            self.advance_phase(world);
        }
        if self.is_settling() || !self.failovers.is_empty() {
            self.next_poll.get_or_insert(now + POLL_INTERVAL);
        }
        let next = self.clusters.iter().filter_map(|cluster| cluster.alarm).chain(self.next_poll).min();
        if let Some(at) = next
            && std::mem::replace(&mut self.alarm, next) != next
        {
            world.wake_at(at);
        }
    }

    fn step_directors(&mut self, world: &mut dyn Control) {
        let now = world.now();
        for index in 0..self.clusters.len() {
            if self.clusters[index].alarm.take_if(|at| *at <= now).is_some() {
                self.direct(index, world, Recorder::alarm);
            } else if self.clusters[index].is_changed {
                self.direct(index, world, Recorder::after_step);
            }
        }
    }

    fn advance_phase(&mut self, world: &mut dyn Control) {
        for index in 0..self.clusters.len() {
            self.direct(index, world, |recorder, control| {
                recorder.nemesis.advance_phase(&recorder.view, control);
                recorder.alarm(control);
            });
        }
    }

    fn is_settling(&self) -> bool {
        self.clusters[0].recorder.nemesis.is_settling()
    }

    /// Returns whether the flows have finished, or have had all the time that they can need.
    fn have_flows_settled(&self, now: Instant) -> bool {
        let phase =
            self.clusters[0].recorder.nemesis.phases().last().map_or(Instant::ZERO, |phase| phase.start);
        let is_late = now >= phase.max(self.model.progress_at) + self.model.sites.settle_timeout();
        is_late || self.model.have_flows_caught_up(|_, _| true)
    }
}

impl Observer for ClusterSet {
    fn input(&mut self, at: Instant, host: HostId, input: &Input) {
        self.recorder_of(host).input(at, host, input);
    }

    fn effect(&mut self, at: Instant, host: HostId, effect: &Effect) {
        self.recorder_of(host).effect(at, host, effect);
    }

    fn event(&mut self, at: Instant, host: Option<HostId>, data: EventData) {
        self.route(at, host, data);
    }

    fn after_step(&mut self, control: &mut dyn Control) {
        self.step(control);
    }

    fn alarm(&mut self, control: &mut dyn Control) {
        self.alarm = None;
        self.step(control);
    }
}
