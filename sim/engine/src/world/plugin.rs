//! The world as a madsim plugin, which madsim notifies when a node is created or killed.

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};

use madsim::plugin::Simulator;
use madsim::rand::GlobalRng;
use madsim::task::NodeId;
use madsim::time::TimeHandle;

use super::control::Observer;
use super::core::{Core, EndReason};
use super::machine::Outputs;

/// The simulation state, and the observer that records events and injects faults.
pub(crate) struct Sim {
    pub(crate) core: Core,
    /// The observer; absent only while it acts, and after the run.
    pub(crate) observer: Option<Box<dyn Observer>>,
    /// The output buffer, reused for every step.
    pub(crate) outputs: Outputs,
}

/// The state shared by the tasks of one run. During the run only its own thread takes the lock.
pub(crate) struct Shared {
    sim: Mutex<Sim>,
    /// Set from another thread to end the run.
    pub(crate) stop: OnceLock<EndReason>,
    /// The simulated time in microseconds, for other threads.
    pub(crate) now: AtomicU64,
}

impl Shared {
    pub(crate) fn new(sim: Sim) -> Shared {
        Shared { sim: Mutex::new(sim), stop: OnceLock::new(), now: AtomicU64::new(0) }
    }

    /// Locks the world. Poisoning is ignored, so that results can still be returned after a panic of the
    /// simulator.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Sim> {
        self.sim.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The network, disks and clocks as one madsim simulator. It does not use madsim's random generator, and its
/// hooks do not depend on the order of simulators.
#[derive(Default)]
pub(crate) struct WorldPlugin {
    shared: OnceLock<Arc<Shared>>,
    nodes: Mutex<Nodes>,
}

#[derive(Default)]
struct Nodes {
    /// The simulated host for which madsim is about to create a node.
    expected: Option<u32>,
    /// The madsim node of each machine; absent before its first start.
    ids: Vec<Option<NodeId>>,
}

impl WorldPlugin {
    /// Gives the plugin its world. Called once, before any node exists.
    pub(crate) fn install(&self, shared: Arc<Shared>) {
        let hosts = shared.lock().core.hosts.len();
        self.nodes().ids.resize(hosts, None);
        let _ = self.shared.set(shared);
    }

    /// Associates the next madsim node to be created with this machine.
    pub(crate) fn expect(&self, host: u32) {
        self.nodes().expected = Some(host);
    }

    /// Returns the madsim node of a machine, if it ever ran.
    pub(crate) fn node(&self, host: u32) -> Option<NodeId> {
        self.nodes().ids.get(host as usize).copied().flatten()
    }

    fn nodes(&self) -> MutexGuard<'_, Nodes> {
        self.nodes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Simulator for WorldPlugin {
    fn new(_rand: &GlobalRng, _time: &TimeHandle, _config: &madsim::Config) -> Self {
        WorldPlugin::default()
    }

    fn create_node(&self, id: NodeId) {
        let mut nodes = self.nodes();
        if let Some(host) = nodes.expected.take() {
            nodes.ids[host as usize] = Some(id);
        }
    }

    /// Drops the waker of a node whose task is gone.
    fn reset_node(&self, id: NodeId) {
        let host = self.nodes().ids.iter().position(|node| *node == Some(id));
        if let (Some(host), Some(shared)) = (host, self.shared.get()) {
            shared.lock().core.hosts[host].waker = Default::default();
        }
    }
}
