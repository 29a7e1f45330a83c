//! Generates fault actions on machines, links and messages.

use broker::wire::ApiKey;
use scenarios::faults::{self, HostFault};
use scenarios::model::{
    ClockFault, CrashMode, Direction, DiskMode, Distribution, FaultAction, Halves, Heal, LinkScope, Links,
    Message, MessageFilter, Micros, Milli, PartitionShape, Ppm, RollingMode, Target,
};

use super::script::{FaultGenerator, loses_data};
use crate::language::{request, response};

/// Returns the kinds of messages that are worth delaying or dropping.
pub fn messages() -> [Message; 18] {
    [
        request(ApiKey::AlterPartition),
        response(ApiKey::AlterPartition),
        request(ApiKey::Fetch),
        response(ApiKey::Fetch),
        request(ApiKey::Produce),
        response(ApiKey::Produce),
        request(ApiKey::BrokerRegistration),
        response(ApiKey::BrokerRegistration),
        request(ApiKey::BrokerHeartbeat),
        response(ApiKey::Vote),
        response(ApiKey::InitProducerId),
        response(ApiKey::OffsetCommit),
        response(ApiKey::JoinGroup),
        response(ApiKey::SyncGroup),
        response(ApiKey::ConsumerGroupHeartbeat),
        request(ApiKey::WriteTxnMarkers),
        response(ApiKey::EndTxn),
        request(ApiKey::TxnOffsetCommit),
    ]
}

impl FaultGenerator<'_> {
    /// Generates a process crash, which loses no data.
    pub fn crash(&mut self) -> FaultAction {
        FaultAction::Crash { target: self.any_host(), mode: CrashMode::Process, bind: self.bind() }
    }

    /// Generates a crash that loses unsynced data or the whole disk.
    pub fn lossy_crash(&mut self) -> FaultAction {
        if self.base.is_safe() {
            return self.survivable_lossy_crash();
        }
        // The metadata quorum gives no guarantees if a voter forgets its vote.
        match self.rng.one_in(3) {
            true => faults::disk_loss((Target::Brokers - Target::Controllers).random(1)),
            false => faults::power_loss(self.nodes()),
        }
    }

    /// Generates a data-losing crash that a safe plan must survive: of one broker, at most once per plan. It
    /// needs eligible leader replicas (KIP-966); without them the last ISR member may be the one that lost
    /// data.
    fn survivable_lossy_crash(&mut self) -> FaultAction {
        if self.faults.iter().any(|fault| loses_data(&fault.action)) || !self.base.has_elr {
            return self.crash();
        }
        let loses_disk = self.base.is_isolated && self.rng.one_in(3);
        let broker = Target::Broker(self.rng.between(0, self.base.brokers - 1));
        if loses_disk { faults::disk_loss(broker) } else { faults::power_loss(broker) }
    }

    pub fn rolling_restart(&mut self) -> FaultAction {
        use RollingMode::{Power, Process, Shutdown};
        let modes: &[_] =
            if self.base.is_safe() { &[Shutdown, Process] } else { &[Shutdown, Process, Power] };
        FaultAction::RollingRestart {
            target: self.rng.pick(&[Target::Brokers, Target::Controllers, Target::nodes()]),
            mode: self.rng.pick(modes),
            gap: Micros::from_millis(self.rng.pick(&[100, 1_000, 3_000])),
            down: Micros::from_secs(1),
            replace_with: None,
            surge: false,
            await_ready: false,
        }
    }

    pub fn partition_network(&mut self) -> FaultAction {
        use PartitionShape::{Bridge, Groups, Isolate, Ring};
        let one_way = self.rng.pick(&[None, None, Some(Direction::Inbound), Some(Direction::Outbound)]);
        let links = self.rng.pick(&[Links::All, Links::Replication, Links::Controller, Links::Client]);
        let (shape, one_way) = match self.rng.between(0, 9) {
            0 => (PartitionShape::Halves(Halves::Drawn { of: Target::nodes() }), None),
            1 => (
                PartitionShape::Halves(Halves::Given { one: self.broker(), other: Target::Brokers }),
                one_way,
            ),
            2 => (Groups(vec![Target::Brokers.random(1), Target::Controllers]), None),
            3 => (Bridge { bridge: Target::Brokers.random(1) }, None),
            4 => (Ring { ring: Target::Brokers }, None),
            5 | 6 => (Isolate { isolate: self.any_host(), from: None }, one_way),
            _ => (Isolate { isolate: self.nodes(), from: Some(Target::nodes()) }, one_way),
        };
        FaultAction::Partition { shape, one_way, links, bind: None }
    }

    pub fn degrade_links(&mut self) -> FaultAction {
        let (delay, loss, bandwidth) = self.rng.pick(&[
            (Some(Distribution::constant(Micros::from_millis(100))), Ppm(0), None),
            (Some(Distribution::Exponential { mean: Micros::from_millis(300) }), Ppm(0), None),
            (None, Ppm(100_000), None),
            (None, Ppm(0), Some(1_000_000)),
        ]);
        let scope = match self.rng.one_in(2) {
            true => LinkScope::Node { target: self.any_host() },
            false => LinkScope::Between { one: self.nodes(), other: self.any_host() },
        };
        FaultAction::Link { scope, delay, loss, bandwidth }
    }

    pub fn break_connections(&mut self) -> FaultAction {
        let is_reset = self.rng.one_in(2);
        let scope = match self.rng.one_in(2) {
            true => LinkScope::Node { target: self.any_host() },
            false => LinkScope::Between { one: self.any_host(), other: self.nodes() },
        };
        if is_reset { FaultAction::Reset { scope } } else { FaultAction::HalfOpen { scope } }
    }

    /// Generates a fault that holds messages, or drops them along with their connection.
    pub fn intercept_messages(&mut self) -> FaultAction {
        let holds = self.rng.pick(&[true, true, false]);
        let what = MessageFilter {
            message: match self.base.is_zookeeper && self.rng.one_in(2) {
                true => self.rng.pick(&super::zookeeper::control_messages()),
                false => self.rng.pick(&messages()),
            },
            from: self.rng.one_in(4).then(|| self.nodes()),
            to: self.rng.one_in(4).then(|| self.nodes()),
            nth: self.rng.pick(&[None, Some(1), Some(3)]),
        };
        if holds { faults::hold(what) } else { FaultAction::Drop { what, bind: None } }
    }

    /// Generates a fault that degrades brokers: metadata lag, fencing, a slow or failed disk, or a skewed
    /// clock.
    pub fn degrade_brokers(&mut self) -> FaultAction {
        let disk: HostFault = match self.base.has_log_dirs {
            true => |target| faults::disk_failure(target, DiskMode::Error, Some("/b".to_owned())),
            false => |target| faults::slow_syncs(target, Micros::from_millis(20)),
        };
        let clock: HostFault = |target| {
            let (back, drift) = (Some(Micros::from_secs(2)), Some(Milli(1_010)));
            FaultAction::Clock(ClockFault { target, jump: None, back, drift, freeze: false, bind: None })
        };
        let generate = self.rng.pick(&[faults::metadata_lag, faults::fence, disk, clock]);
        generate(self.brokers())
    }

    pub fn heal(&mut self) -> FaultAction {
        let heals_all = self.faults.is_empty() || self.rng.one_in(3);
        FaultAction::Heal { heal: if heals_all { Heal::All } else { Heal::Faults(vec![self.earlier_id()]) } }
    }

    /// Occasionally returns a new name to which a fault binds its target with `as`.
    pub fn bind(&mut self) -> Option<String> {
        let name = self.rng.one_in(4).then(|| format!("victim{}", self.bound.len()))?;
        self.bound.push(name.clone());
        Some(name)
    }
}
