//! The catalogue of fault generators: functions that build a fault action for a given target.
//!
//! `[chaos]`, random scenarios, `explore` and `certify` choose from these, each with its own weights and targets.
//! The results are typed values. [`Fault`](crate::model::Fault) prints them in scenario file syntax.
//!
//! ```
//! use kafkasim_scenarios::faults;
//! use kafkasim_scenarios::model::{Fault, Micros, Target, Trigger};
//!
//! let action = faults::pause(Target::Brokers - Target::Broker(0));
//! let fault = Fault::new(Trigger::at(Micros::from_secs(2)), action, None);
//! assert_eq!(fault.to_string(), "[[fault]]\nat = \"2s\"\npause = \"brokers - broker(0)\"\n");
//! ```

use crate::model::{
    CrashMode, DiskFault, DiskMode, Distribution, FaultAction, LinkScope, Links, MessageFilter, Micros,
    Operation, PartitionShape, Ppm, StoreCall, StoreFault, Target,
};

/// A generator that needs only the hosts to affect.
pub type HostFault = fn(Target) -> FaultAction;

/// Kills the process. The page cache survives.
pub fn crash(target: Target) -> FaultAction {
    FaultAction::Crash { target, mode: CrashMode::Process, bind: None }
}

/// Powers the machine off, which loses unsynced data.
pub fn power_loss(target: Target) -> FaultAction {
    FaultAction::Crash { target, mode: CrashMode::Power, bind: None }
}

/// Powers the machine off and replaces its disk with an empty one.
pub fn disk_loss(target: Target) -> FaultAction {
    FaultAction::Crash { target, mode: CrashMode::Wipe, bind: None }
}

/// Stops the process with a controlled shutdown.
pub fn shutdown(target: Target) -> FaultAction {
    FaultAction::Shutdown { target, bind: None }
}

/// Suspends the process, as a garbage collection pause does.
pub fn pause(target: Target) -> FaultAction {
    FaultAction::Pause { target, bind: None }
}

/// Blocks the heartbeats of brokers, so that the controller fences them.
pub fn fence(target: Target) -> FaultAction {
    FaultAction::Fence { target, bind: None }
}

/// Ends the ZooKeeper sessions of brokers at once.
pub fn expire_session(target: Target) -> FaultAction {
    FaultAction::ExpireSession { target }
}

/// Withholds metadata updates from brokers.
pub fn metadata_lag(target: Target) -> FaultAction {
    FaultAction::MetadataLag { target, bind: None }
}

/// Fails the disk of the log directory `dir`, or all disks if it is `None`.
pub fn disk_failure(target: Target, mode: DiskMode, dir: Option<String>) -> FaultAction {
    FaultAction::Disk(DiskFault { target, mode, dir, delay: None, bytes: None, bind: None })
}

/// Adds `delay` to every disk sync.
pub fn slow_syncs(target: Target, delay: Micros) -> FaultAction {
    let mode = DiskMode::SlowSync;
    let delay = Some(delay);
    FaultAction::Disk(DiskFault { target, mode, dir: None, delay, bytes: None, bind: None })
}

/// Fails all calls of the target to the object store.
pub fn store_outage(target: Target) -> FaultAction {
    store_fault(target, &StoreCall::ALL, None)
}

/// Delays these calls of the target to the object store, or without a delay fails them.
pub fn store_fault(target: Target, calls: &[StoreCall], delay: Option<Micros>) -> FaultAction {
    FaultAction::ObjectStore(StoreFault { target, calls: calls.to_vec(), delay, errors: None })
}

/// Blocks all traffic between the target and every other host.
pub fn isolate(target: Target) -> FaultAction {
    let shape = PartitionShape::Isolate { isolate: target, from: None };
    FaultAction::Partition { shape, one_way: None, links: Links::All, bind: None }
}

/// Blocks one class of traffic between the target and the hosts of `from`.
pub fn isolate_from(target: Target, from: Target, links: Links) -> FaultAction {
    let shape = PartitionShape::Isolate { isolate: target, from: Some(from) };
    FaultAction::Partition { shape, one_way: None, links, bind: None }
}

/// Adds `delay` to every message between two hosts of `among`.
pub fn slow_links(among: Target, delay: Micros) -> FaultAction {
    let scope = LinkScope::Between { one: among.clone(), other: among };
    FaultAction::Link { scope, delay: Some(Distribution::constant(delay)), loss: Ppm(0), bandwidth: None }
}

/// Resets all connections of the target.
pub fn reset(target: Target) -> FaultAction {
    FaultAction::Reset { scope: LinkScope::Node { target } }
}

/// Holds the matching messages until the fault ends.
pub fn hold(messages: impl Into<MessageFilter>) -> FaultAction {
    FaultAction::Hold { what: messages.into(), bind: None }
}

/// Drops the next matching message and resets its connection.
pub fn drop_next(messages: impl Into<MessageFilter>) -> FaultAction {
    FaultAction::Drop { what: MessageFilter { nth: Some(1), ..messages.into() }, bind: None }
}

/// Requests an admin operation that is expected to succeed.
pub fn admin(operation: Operation) -> FaultAction {
    FaultAction::Operate { operation, refused: None }
}
