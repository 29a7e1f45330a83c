//! A test machine, whose config and disk persist while its process crashes and restarts.

use kafkasim_broker::config::NodeConfig;
use kafkasim_broker::ids::BrokerEpoch;
use kafkasim_broker::testing::ReplicaManager;
use kafkasim_broker::time::Instant;
use kafkasim_broker::{MemoryDisk, Outbox, UnsyncedData};

/// A machine that runs a whole node, or only the component under test.
pub struct Machine<P> {
    pub config: NodeConfig,
    pub disk: MemoryDisk,
    /// The running process, or `None` while the machine is down.
    pub process: Option<P>,
    /// The number of boots so far. Messages for an earlier incarnation do not reach a later one.
    pub boots: u64,
}

impl<P> Machine<P> {
    /// Creates a stopped machine with an empty disk.
    pub fn new(config: NodeConfig) -> Self {
        Machine { config, disk: MemoryDisk::new(), process: None, boots: 0 }
    }

    /// Starts a process from the disk, with a seed unique to this boot.
    pub fn boot<E: std::fmt::Debug>(
        &mut self,
        start: impl FnOnce(&NodeConfig, u64, &mut MemoryDisk) -> Result<P, E>,
    ) -> &mut P {
        self.boots += 1;
        let seed = self.boots * 1000 + self.config.node_id.0 as u64;
        self.process.insert(start(&self.config, seed, &mut self.disk).expect("the disk is readable"))
    }

    /// Returns the process. Panics if the machine is down.
    pub fn running(&self) -> &P {
        self.process.as_ref().expect("the machine is up")
    }

    /// Runs `act` with the process and its disk, if the machine is up.
    pub fn act(&mut self, act: impl FnOnce(&mut P, &mut MemoryDisk)) {
        if let Some(process) = &mut self.process {
            act(process, &mut self.disk);
        }
    }

    /// Kills the process, if it is up. With `power`, the page cache is lost too.
    pub fn crash(&mut self, power: Option<UnsyncedData<'_>>) {
        if self.process.take().is_some() {
            match power {
                Some(remains) => _ = self.disk.power_loss(remains),
                None => self.disk.process_crash(),
            }
        }
    }
}

impl Machine<ReplicaManager> {
    /// Boots the replica manager of a broker that is registered with `epoch`.
    pub fn boot_registered(&mut self, epoch: BrokerEpoch, now: Instant, out: &mut Outbox) {
        let manager = self.boot(|config, seed, disk| ReplicaManager::boot(config, seed, now, disk, out));
        manager.set_broker_epoch(epoch);
    }
}
