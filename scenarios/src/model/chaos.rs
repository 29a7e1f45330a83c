//! Random faults: their types, rates and limits on concurrent failures.

use serde::{Deserialize, Serialize};

use super::action::LINKS;
use super::hardware::DISK_MODES;
use super::tiered::{STORE_CALLS, StoreCall};
use super::{CrashMode, DiskMode, Distribution, Links, Message, Micros, Milli, Ppm, Span, Target, Value};
use crate::table::table;
use crate::walk::Walk;

/// Alternatives with their weights, in file order. The list is never empty and the weights have a positive
/// sum.
pub type Weighted<T> = Vec<(T, u32)>;

table! {
    /// Limits of random faults: each seed enables a random subset of the chaos kinds.
    /// Scripted faults are not limited.
    SWARM "[swarm]" => struct Swarm or Default {
        /// Probability that a seed enables a kind.
        enable_each: Ppm = probability() as Probability, "1", Ppm::ONE;
        /// Factor applied to every chaos rate.
        /// `mean_every` is divided by it.
        rate_scale: Value<Milli> = draw(Walk::factor) as DecimalDraw, "1.0", Value::Fixed(Milli::ONE);
        /// Leave a majority of controllers running and connected.
        keep_quorum: bool = boolean() as Bool, "true", true;
        /// Maximum number of brokers that may be down, paused or isolated at once.
        max_down: MaxDown = max_down() as MaxDown, "floor((replication_factor - 1) / 2)", MaxDown::ReplicaMinority;
        /// Probability that a fault waits for one of `points` and fires at that event.
        at_points: Ppm = probability() as Probability, "0", Ppm(0);
        /// The injection points, with weights, as listed by `kafkasim list points`.
        /// Empty by default: the simulator supplies the points ([`Swarm::with_points`]).
        points: Weighted<String> = weights(Walk::point_name) as PointWeights, "the points at which a node's role changes", Vec::new();
    }
}

impl Swarm {
    /// Returns the default limits of random faults, with equal weights for the node events in `points` that a
    /// fault may wait for.
    pub fn with_points(points: &[&str]) -> Self {
        let points = points.iter().map(|point| ((*point).to_owned(), 1)).collect();
        Swarm { points, ..Swarm::default() }
    }
}

/// The maximum number of brokers that may be down at once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MaxDown {
    /// A fixed or sampled number: `max_down = 1`.
    Count(Value<u32>),
    /// A minority of the replicas, for the smallest replication factor of any topic: `max_down =
    /// "floor((replication_factor - 1) / 2)"`.
    ReplicaMinority,
}

table! {
    /// Random faults.
    CHAOS "[chaos]" => struct Chaos or Default {
        /// Crash and restart nodes.
        crash: Option<ChaosCrash> = table(&CRASH) as Table(&CRASH.spec), "none";
        /// Pause and resume nodes or clients.
        pause: Option<ChaosPause> = table(&PAUSE) as Table(&PAUSE.spec), "none";
        /// Partition the network.
        partition: Option<ChaosPartition> = table(&PARTITION) as Table(&PARTITION.spec), "none";
        /// Make links slow or lossy.
        link: Option<ChaosLink> = table(&LINK) as Table(&LINK.spec), "none";
        /// Hold back a message and those that follow it on its connection.
        hold: Option<ChaosHold> = table(&HOLD) as Table(&HOLD.spec), "none";
        /// Hold back metadata updates from brokers.
        metadata_lag: Option<ChaosNodes> = table(&METADATA_LAG) as Table(&METADATA_LAG.spec), "none";
        /// Get running brokers fenced by blocking their heartbeats.
        fence: Option<ChaosNodes> = table(&FENCE) as Table(&FENCE.spec), "none";
        /// Shut nodes down with a controlled shutdown.
        shutdown: Option<ChaosNodes> = table(&SHUTDOWN) as Table(&SHUTDOWN.spec), "none";
        /// Replace disks, as long as no acknowledged record can be lost.
        wipe: Option<ChaosNodes> = table(&WIPE) as Table(&WIPE.spec), "none";
        /// Make disks fail, as long as no acknowledged record can be lost.
        disk: Option<ChaosDisk> = table(&DISK) as Table(&DISK.spec), "none";
        /// Skew clocks.
        clock: Option<ChaosClock> = table(&CLOCK) as Table(&CLOCK.spec), "none";
        /// Make the object store of tiered storage fail or slow.
        object_store: Option<ChaosStore> = table(&STORE) as Table(&STORE.spec), "none";
        not_yet admin;
    }
}

impl Chaos {
    /// Returns whether any kind of random fault is configured.
    pub fn is_some(&self) -> bool {
        let of_processes = self.crash.is_some() || self.pause.is_some() || self.shutdown.is_some();
        let of_network = self.partition.is_some() || self.link.is_some() || self.hold.is_some();
        let of_storage = self.disk.is_some() || self.wipe.is_some() || self.object_store.is_some();
        let of_metadata = self.metadata_lag.is_some() || self.fence.is_some();
        of_processes || of_network || of_storage || of_metadata || self.clock.is_some()
    }
}

/// The modes of random crashes. Wiping a disk is a separate kind, `[chaos.wipe]`.
const CRASH_MODES: &[&str] = &["process", "power"];

table! {
    /// Crash and restart nodes.
    CRASH "[chaos.crash]" => struct ChaosCrash {
        /// The targets to choose from, with weights.
        targets: Weighted<Target> = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// Mean time between two faults.
        mean_every: Micros = period() as Duration;
        /// The crash modes, with weights: process keeps the page cache, power loses it.
        mode: Weighted<CrashMode> = weights(|walk, node| walk.one_of(node, CRASH_MODES)) as Weights(CRASH_MODES),
            "process", vec![(CrashMode::Process, 1)];
        /// How long nodes stay down.
        down: Distribution = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

table! {
    /// Pause and resume nodes or clients.
    PAUSE "[chaos.pause]" => struct ChaosPause {
        /// The targets to choose from, with weights.
        targets: Weighted<Target> = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// Mean time between two faults.
        mean_every: Micros = period() as Duration;
        /// How long each fault lasts.
        hold: Distribution = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

pub(crate) const SHAPES: &[&str] = &["isolate", "halves", "one_way", "groups", "bridge", "ring"];

table! {
    /// Partition the network.
    PARTITION "[chaos.partition]" => struct ChaosPartition {
        /// The shapes of the network partition, with weights.
        shapes: Weighted<ChaosShape> = weights(Walk::shape) as Weights(SHAPES), "isolate", vec![(ChaosShape::Isolate, 1)];
        /// The targets that `isolate` and `one_way` disconnect, with weights.
        targets: Option<Weighted<Target>> =
            weights(Walk::target) as TargetWeights, "[\"random(brokers + controllers)\"]";
        /// The classes of traffic to block, with weights.
        links: Option<Weighted<Links>> = weights(Walk::links) as Weights(LINKS), "all";
        /// Mean time between two faults.
        mean_every: Micros = period() as Duration;
        /// How long each fault lasts.
        hold: Distribution = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

/// The shape of a random network partition among brokers and controllers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChaosShape {
    /// Isolates one target from all other hosts, in both directions.
    Isolate,
    /// Splits the nodes into two random halves, in both directions.
    Halves,
    /// Isolates one target from all other hosts, in one random direction only.
    OneWay,
    /// Splits the nodes into two random halves, except for one node that still reaches both.
    Bridge,
    /// Every node reaches only its two neighbours.
    Ring,
}

table! {
    /// Make links slow or lossy.
    LINK "[chaos.link]" => struct ChaosLink {
        /// Mean time between two faults.
        mean_every: Micros = period() as Duration;
        /// How long each fault lasts.
        hold: Distribution = distribution() as Distribution, "exp, mean 5s", five_seconds();
        /// The effect on messages.
        effect: LinkEffect = table(&EFFECT) as Table(&EFFECT.spec);
        ..span
    }
}

table! {
    /// The effect on messages.
    EFFECT "effect" => struct LinkEffect {
        /// Extra latency added to each message.
        delay: Option<Distribution> = distribution() as Distribution, "nothing";
        /// Probability that a message is lost.
        loss: Ppm = probability() as Probability, "0", Ppm(0);
        /// Bandwidth limit in bits per second, in each direction.
        bandwidth: Option<u64> = bandwidth() as Bandwidth, "no limit";
        not_yet duplicate;
        not_yet reorder;
        not_yet corrupt;
        rule effect_does_something();
    }
}

table! {
    /// Hold back the next message of a kind, and those that follow it on its connection.
    HOLD "[chaos.hold]" => struct ChaosHold {
        /// The kinds of messages, with weights, such as "AlterPartition response".
        messages: Weighted<Message> = weights(Walk::message) as MessageWeights;
        /// Mean time between two faults.
        mean_every: Micros = period() as Duration;
        /// How long each fault lasts.
        hold: Distribution = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

/// A random fault that affects nodes for a duration: metadata lag, fencing, shutdown or disk replacement.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChaosNodes {
    /// The targets to choose from, with weights. Default `random(brokers)`.
    pub targets: Weighted<Target>,
    /// Mean time between two faults (exponentially distributed). Required.
    pub mean_every: Micros,
    /// How long the fault lasts, or the nodes stay down. Default exponential, mean 5 s.
    pub hold: Distribution,
    /// The span of the table in the file.
    pub span: Span,
}

table! {
    /// Hold back metadata updates from brokers.
    METADATA_LAG "[chaos.metadata_lag]" => make ChaosNodes {
        /// The targets to choose from, with weights.
        targets = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// Mean time between two faults.
        mean_every = period() as Duration;
        /// How long each fault lasts.
        hold = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

table! {
    /// Get running brokers fenced by blocking their heartbeats.
    FENCE "[chaos.fence]" => make ChaosNodes {
        /// The targets to choose from, with weights.
        targets = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// Mean time between two faults.
        mean_every = period() as Duration;
        /// How long each fault lasts.
        hold = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

table! {
    /// Shut nodes down with a controlled shutdown.
    SHUTDOWN "[chaos.shutdown]" => make ChaosNodes {
        /// The targets to choose from, with weights.
        targets = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// Mean time between two faults.
        mean_every = period() as Duration;
        /// How long nodes stay down.
        hold "down" = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

table! {
    /// Replace disks. A fault that could lose acknowledged records is skipped.
    WIPE "[chaos.wipe]" => make ChaosNodes {
        /// The targets to choose from, with weights.
        targets = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// Mean time between two faults.
        mean_every = period() as Duration;
        /// How long nodes stay down.
        hold "down" = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

table! {
    /// Make disks fail. A fault that could lose acknowledged records is skipped.
    DISK "[chaos.disk]" => struct ChaosDisk {
        /// The targets to choose from, with weights.
        targets: Weighted<Target> = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// The failure modes, with weights.
        mode: Weighted<DiskMode> = weights(|walk, node| walk.one_of(node, DISK_MODES)) as Weights(DISK_MODES);
        /// Mean time between two faults.
        mean_every: Micros = period() as Duration;
        /// How long each fault lasts.
        hold: Distribution = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

const CLOCK_MODES: &[&str] = &["jump", "back", "drift", "freeze"];

/// The kind of a random `clock` fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClockMode {
    /// The clock jumps forward.
    Jump,
    /// The wall clock is set back.
    Back,
    /// The clock runs too fast or too slowly.
    Drift,
    /// The clock stops.
    Freeze,
}

table! {
    /// Skew clocks.
    CLOCK "[chaos.clock]" => struct ChaosClock {
        /// The targets to choose from, with weights.
        targets: Weighted<Target> = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// The kinds of clock fault, with weights.
        mode: Weighted<ClockMode> = weights(|walk, node| walk.one_of(node, CLOCK_MODES)) as Weights(CLOCK_MODES);
        /// Mean time between two faults.
        mean_every: Micros = period() as Duration;
        /// How far a clock is set forward or back.
        by: Distribution = distribution() as Distribution, "exp, mean 5s", five_seconds();
        /// The speed of a drifting clock, as a multiple of the correct speed.
        drift: Value<Milli> = draw(Walk::factor) as DecimalDraw, "2.0", Value::Fixed(Milli(2_000));
        /// How long a clock drifts or is frozen.
        hold: Distribution = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

table! {
    /// Make the object store of tiered storage fail or slow.
    STORE "[chaos.object_store]" => struct ChaosStore {
        /// The brokers whose calls are affected, with weights.
        targets: Weighted<Target> = weights(Walk::target) as TargetWeights, "[\"brokers\"]", vec![(Target::Brokers, 1)];
        /// The calls to choose from. Half of the faults affect all of them, and the others one.
        calls: Vec<StoreCall> = some_of(STORE_CALLS) as Words(STORE_CALLS), "all", StoreCall::ALL.to_vec();
        /// If set, half of the faults add this latency instead of failing the calls.
        delay: Option<Distribution> = distribution() as Distribution, "none";
        /// Mean time between two faults.
        mean_every: Micros = period() as Duration;
        /// How long each fault lasts.
        hold: Distribution = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

fn any_broker() -> Weighted<Target> {
    vec![(Target::Random { count: 1, of: Box::new(Target::Brokers) }, 1)]
}

fn five_seconds() -> Distribution {
    Distribution::Exponential { mean: Micros::from_secs(5) }
}
