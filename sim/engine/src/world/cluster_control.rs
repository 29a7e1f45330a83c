//! The control of the world by one of several clusters.

use broker::ids::TopicPartition;
use broker::io::Input;
use broker::log::LogDir;
use broker::time::{Duration, Instant};
use plan::seed::Seed;
use plan::trace::{CrashMode, HostState};
use plan::{HostId, NodeMode};
use scenarios::model::{DiskMode, Milli};

use super::control::{
    Control, DiskImpairment, EffectId, InFlightMessage, Intercept, LinkEffect, NetworkPartition,
};

/// A [`Control`] that sees only the messages of one cluster, and has an alarm of its own.
pub struct ClusterControl<'a> {
    /// The whole world.
    pub world: &'a mut dyn Control,

    /// The cluster's nodes. A fault intercepts only the messages that they serve.
    pub servers: &'a [HostId],
    /// Receives the time of the cluster's alarm.
    pub alarm: &'a mut Option<Instant>,
}

/// Implements methods by those of the world.
macro_rules! forward {
    ($($name:ident($($parameter:ident: $type:ty),*) $(-> $result:ty)?;)+) => {$(
        fn $name(&mut self $(, $parameter: $type)*) $(-> $result)? {
            self.world.$name($($parameter),*)
        }
    )+};
}

impl Control for ClusterControl<'_> {
    forward! {
        crash(host: HostId, mode: CrashMode) -> bool;
        start_after(host: HostId, delay: Duration) -> bool;
        configure(host: HostId, mode: NodeMode);
        install(host: HostId, release: broker::release::Release);
        back_up_disk(host: HostId);
        restore_disk(host: HostId) -> bool;
        delete_log(host: HostId, partition: &TopicPartition);
        pause(host: HostId) -> bool;
        resume(host: HostId) -> bool;
        impair_disk(host: HostId, dir: Option<LogDir>, impairment: DiskImpairment) -> EffectId;
        damage_disk(host: HostId, dir: Option<LogDir>, mode: DiskMode) -> bool;
        skew_clock(host: HostId, jump_us: u64, speed: Option<Milli>) -> EffectId;
        set_wall_clock_back(host: HostId, back_us: u64);
        deliver(host: HostId, input: Input);
        partition(partition: NetworkPartition) -> EffectId;
        degrade(effect: LinkEffect) -> EffectId;
        heal(id: EffectId) -> bool;
        reset(from: &[HostId], to: &[HostId], notifies_peer: bool) -> usize;
        route_client(client_id: &str, host: HostId);
        keep_idle_connections();
        reseed(seed: Seed);
        end_run();
    }

    fn now(&self) -> Instant {
        self.world.now()
    }

    fn state(&self, host: HostId) -> HostState {
        self.world.state(host)
    }

    fn in_flight_messages(&self) -> Vec<InFlightMessage> {
        let mut all = self.world.in_flight_messages();
        all.retain(|message| self.servers.contains(&message.from) || self.servers.contains(&message.to));

        all
    }

    fn intercept(&mut self, mut what: Intercept) -> EffectId {
        let servers = if what.is_response { &mut what.from } else { &mut what.to };
        servers.get_or_insert_with(|| self.servers.to_vec());
        self.world.intercept(what)
    }

    fn wake_at(&mut self, at: Instant) {
        *self.alarm = Some(at);
    }
}
