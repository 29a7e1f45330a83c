//! A machine: its configuration and its disk stay, its process comes and goes.

use broker::config::NodeConfig;
use broker::disk::{MemoryDisk, Remains};
use broker::ids::{BrokerEpoch, NodeId};
use broker::replica::ReplicaManager;
use broker::rpc::Outbox;
use broker::time::Instant;

/// Runs a whole node, or the one component that is tested.
pub struct Machine<P> {
    pub config: NodeConfig,
    pub disk: MemoryDisk,
    /// `None` while it is down.
    pub process: Option<P>,
    /// How often it was booted: what was meant for an earlier process does not reach a later one.
    pub boots: u64,
}

impl<P> Machine<P> {
    /// Down, with an empty disk.
    pub fn new(config: NodeConfig) -> Self {
        Machine { config, disk: MemoryDisk::new(), process: None, boots: 0 }
    }

    /// Starts a process from the disk, with a seed that no other boot has.
    pub fn boot<E: std::fmt::Debug>(
        &mut self,
        start: impl FnOnce(&NodeConfig, u64, &mut MemoryDisk) -> Result<P, E>,
    ) -> &mut P {
        self.boots += 1;
        let seed = self.boots * 1000 + self.config.node_id.0 as u64;
        self.process.insert(start(&self.config, seed, &mut self.disk).expect("the disk is readable"))
    }

    /// The process, which must be up.
    pub fn running(&self) -> &P {
        self.process.as_ref().expect("the machine is up")
    }

    /// Lets the process act, if it is up.
    pub fn act(&mut self, act: impl FnOnce(&mut P, &mut MemoryDisk)) {
        if let Some(process) = &mut self.process {
            act(process, &mut self.disk);
        }
    }

    /// Ends the process, if it is up; with `power`, its page cache too.
    pub fn crash(&mut self, power: Option<Remains<'_>>) {
        if self.process.take().is_some() {
            match power {
                Some(remains) => _ = self.disk.power_loss(remains),
                None => self.disk.process_crash(),
            }
        }
    }
}

impl Machine<ReplicaManager> {
    /// Boots the partitions of a broker that is registered under `epoch` and knows the active controller.
    pub fn boot_registered(
        &mut self,
        epoch: BrokerEpoch,
        controller: NodeId,
        now: Instant,
        out: &mut Outbox,
    ) {
        let manager = self.boot(|config, seed, disk| ReplicaManager::boot(config, seed, now, disk, out));
        manager.set_broker_epoch(epoch);
        manager.set_controller(Some(controller), now, out);
    }
}
