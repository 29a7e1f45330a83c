//! The control of the world by one of several clusters.

use broker::ids::TopicPartition;
use broker::io::Input;
use broker::log::LogDir;
use broker::time::{Duration, Instant};
use plan::seed::Seed;
use plan::trace::{CrashMode, HostState};
use plan::{HostId, HostIds, NodeMode};
use scenarios::model::{DiskMode, Milli};

use super::control::{
    Control, DiskImpairment, EffectId, InFlightMessage, Intercept, LinkEffect, NetworkPartition,
};

/// A [`Control`] that takes the host ids of one cluster's plan, and has an alarm of its own.
pub struct ClusterControl<'a> {
    /// The whole world.
    pub world: &'a mut dyn Control,
    /// The conversion of host ids.
    pub ids: HostIds,
    /// The cluster's nodes, by the world's ids. A fault intercepts only the messages that they serve.
    pub servers: &'a [HostId],
    /// Receives the time of the cluster's alarm.
    pub alarm: &'a mut Option<Instant>,
}

impl ClusterControl<'_> {
    fn all(&self, hosts: &[HostId]) -> Vec<HostId> {
        hosts.iter().map(|host| self.ids.to_world(*host)).collect()
    }
}

/// Implements methods whose first parameter is the only host.
macro_rules! forward {
    ($($name:ident($($parameter:ident: $type:ty),*) $(-> $result:ty)?;)+) => {$(
        fn $name(&mut self, host: HostId $(, $parameter: $type)*) $(-> $result)? {
            self.world.$name(self.ids.to_world(host) $(, $parameter)*)
        }
    )+};
}

impl Control for ClusterControl<'_> {
    forward! {
        crash(mode: CrashMode) -> bool;
        start_after(delay: Duration) -> bool;
        configure(mode: NodeMode);
        back_up_disk();
        restore_disk() -> bool;
        delete_log(partition: &TopicPartition);
        pause() -> bool;
        resume() -> bool;
        impair_disk(dir: Option<LogDir>, impairment: DiskImpairment) -> EffectId;
        damage_disk(dir: Option<LogDir>, mode: DiskMode) -> bool;
        skew_clock(jump_us: u64, speed: Option<Milli>) -> EffectId;
        set_wall_clock_back(back_us: u64);
        deliver(input: Input);
    }

    fn now(&self) -> Instant {
        self.world.now()
    }

    fn state(&self, host: HostId) -> HostState {
        self.world.state(self.ids.to_world(host))
    }

    fn in_flight_messages(&self) -> Vec<InFlightMessage> {
        let mut all = self.world.in_flight_messages();
        all.retain(|one| self.servers.contains(&one.from) || self.servers.contains(&one.to));
        all.iter_mut().for_each(|one| {
            (one.from, one.to) = (self.ids.to_cluster(one.from), self.ids.to_cluster(one.to))
        });
        all
    }

    fn partition(&mut self, partition: NetworkPartition) -> EffectId {
        let (from, to) = (self.all(&partition.from), self.all(&partition.to));
        self.world.partition(NetworkPartition { from, to, ..partition })
    }

    fn degrade(&mut self, effect: LinkEffect) -> EffectId {
        let (from, to) = (self.all(&effect.from), self.all(&effect.to));
        self.world.degrade(LinkEffect { from, to, ..effect })
    }

    fn intercept(&mut self, what: Intercept) -> EffectId {
        let [mut from, mut to] =
            [&what.from, &what.to].map(|hosts| hosts.as_ref().map(|hosts| self.all(hosts)));
        let servers = if what.is_response { &mut from } else { &mut to };
        servers.get_or_insert_with(|| self.servers.to_vec());
        self.world.intercept(Intercept { from, to, ..what })
    }

    fn heal(&mut self, id: EffectId) -> bool {
        self.world.heal(id)
    }

    fn reset(&mut self, from: &[HostId], to: &[HostId], notifies_peer: bool) -> usize {
        let (from, to) = (self.all(from), self.all(to));
        self.world.reset(&from, &to, notifies_peer)
    }

    fn route_client(&mut self, client_id: &str, host: HostId) {
        self.world.route_client(client_id, self.ids.to_world(host))
    }

    fn keep_idle_connections(&mut self) {
        self.world.keep_idle_connections()
    }

    fn wake_at(&mut self, at: Instant) {
        *self.alarm = Some(at);
    }

    fn reseed(&mut self, seed: Seed) {
        self.world.reseed(seed)
    }

    fn end_run(&mut self) {
        self.world.end_run()
    }
}
