//! Generates the targets and faults that only ZooKeeper mode has.

use broker::wire::ApiKey;
use scenarios::faults;
use scenarios::model::{FaultAction, Links, Message, Target};
use simulator::language::{request, response};

use super::script::FaultGenerator;

/// Returns the messages between the controller and brokers.
pub(super) fn control_messages() -> Vec<Message> {
    let apis = [
        ApiKey::LeaderAndIsr,
        ApiKey::UpdateMetadata,
        ApiKey::StopReplica,
        ApiKey::ControlledShutdown,
        ApiKey::AlterPartition,
    ];
    apis.into_iter().flat_map(|api| [request(api), response(api)]).collect()
}

impl FaultGenerator<'_> {
    /// Samples a target for one or several ZooKeeper servers.
    fn servers(&mut self) -> Target {
        match self.rng.between(0, 5) {
            0 => Target::Zookeepers,
            1 => Target::Zookeepers.random(2),
            2 => Target::Zookeeper(self.rng.between(0, self.base.controllers - 1)),
            3 => (Target::Zookeepers - Target::ZookeeperLeader).random(1),
            _ => Target::ZookeeperLeader,
        }
    }

    fn brokers_or_controller(&mut self) -> Target {
        if self.rng.one_in(3) { Target::ActiveController } else { self.brokers() }
    }

    /// Generates a fault of sessions or servers that loses no committed transaction.
    pub fn disturb_zookeeper(&mut self) -> FaultAction {
        match self.rng.between(0, 9) {
            0..=2 => faults::expire_session(self.brokers_or_controller()),
            3 | 4 => faults::isolate_from(self.brokers_or_controller(), self.servers(), Links::Zookeeper),
            5 => faults::isolate_from(self.servers(), Target::Zookeepers, Links::Zookeeper),
            6 => faults::crash(self.servers()),
            7 => faults::power_loss(self.servers()),
            8 => faults::pause(self.servers()),
            _ => faults::reset(self.servers()),
        }
    }

    /// Generates the loss of servers' disks, or a backup and later a restore.
    pub fn reset_zookeeper(&mut self) -> FaultAction {
        if self.rng.one_in(3) {
            faults::disk_loss(self.servers())
        } else if self.faults.iter().any(|fault| matches!(fault.action, FaultAction::BackupZookeeper { .. }))
        {
            FaultAction::RestoreZookeeper { target: self.servers() }
        } else {
            FaultAction::BackupZookeeper { target: Target::Zookeepers }
        }
    }
}
