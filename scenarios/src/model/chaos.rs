//! Random faults: what may strike, how often, and how much at once.

use serde::{Deserialize, Serialize};

use super::hardware::DISK_MODES;
use super::verb::LINKS;
use super::{CrashMode, DiskMode, Distribution, Links, Message, Micros, Milli, Ppm, Span, Target, Value};
use crate::table::table;
use crate::walk::Walk;

/// Alternatives with their weights, in file order; never empty, the sum is positive.
pub type Weighted<T> = Vec<(T, u32)>;

table! {
    /// Limits of random faults: each seed enables a random subset of the chaos kinds.
    /// Scripted faults are not limited.
    SWARM "[swarm]" => struct Swarm or Default {
        /// Probability that a seed enables a kind.
        enable_each: Ppm = probability() as Probability, "1", Ppm::ONE;
        /// Factor of every chaos rate.
        /// `mean_every` is divided by it.
        rate_scale: Value<Milli> = draw(Walk::factor) as DecimalDraw, "1.0", Value::Fixed(Milli::ONE);
        /// Leave a majority of controllers running and connected.
        keep_quorum: bool = boolean() as Bool, "true", true;
        /// Brokers that may be down, paused or isolated at once.
        max_down: MaxDown = max_down() as MaxDown, "floor((replication_factor - 1) / 2)", MaxDown::ReplicaMinority;
        /// Probability that a fault waits for one of `points` and strikes at that very event.
        at_points: Ppm = probability() as Probability, "0", Ppm(0);
        /// Which points, with weights, as listed by `kafkasim list points`.
        /// Empty by default: the simulator has the points ([`Swarm::waiting_for`]).
        points: Weighted<String> = weights(Walk::point_name) as PointWeights, "where somebody's part changes", Vec::new();
    }
}

impl Swarm {
    /// The defaults, with these points.
    pub fn waiting_for(points: &[&str]) -> Self {
        let points = points.iter().map(|point| ((*point).to_owned(), 1)).collect();
        Swarm { points, ..Swarm::default() }
    }
}

/// How many brokers may be down at once.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum MaxDown {
    /// `max_down = 1`.
    Count(Value<u32>),
    /// `max_down = "floor((replication_factor - 1) / 2)"`, with the smallest replication factor of the topics.
    ReplicaMinority,
}

table! {
    /// Random faults.
    CHAOS "[chaos]" => struct Chaos or Default {
        /// Crash and restart nodes.
        crash: Option<ChaosCrash> = table(&CRASH) as Table(&CRASH.spec), "none";
        /// Pause and resume nodes or clients.
        pause: Option<ChaosPause> = table(&PAUSE) as Table(&PAUSE.spec), "none";
        /// Cut the network.
        partition: Option<ChaosPartition> = table(&PARTITION) as Table(&PARTITION.spec), "none";
        /// Make links slow or lossy.
        link: Option<ChaosLink> = table(&LINK) as Table(&LINK.spec), "none";
        /// Hold a message back, and what follows it.
        hold: Option<ChaosHold> = table(&HOLD) as Table(&HOLD.spec), "none";
        /// Let brokers hear nothing new about the cluster.
        metadata_lag: Option<ChaosNodes> = table(&METADATA_LAG) as Table(&METADATA_LAG.spec), "none";
        /// Let brokers be fenced that live.
        fence: Option<ChaosNodes> = table(&FENCE) as Table(&FENCE.spec), "none";
        /// Shut nodes down in order.
        shutdown: Option<ChaosNodes> = table(&SHUTDOWN) as Table(&SHUTDOWN.spec), "none";
        /// Replace disks, as far as nothing may be lost by it.
        wipe: Option<ChaosNodes> = table(&WIPE) as Table(&WIPE.spec), "none";
        /// Let disks fail, as far as nothing may be lost by it.
        disk: Option<ChaosDisk> = table(&DISK) as Table(&DISK.spec), "none";
        /// Let clocks go wrong.
        clock: Option<ChaosClock> = table(&CLOCK) as Table(&CLOCK.spec), "none";
        not_yet admin;
    }
}

impl Chaos {
    /// Whether there is any kind.
    pub fn is_some(&self) -> bool {
        self.crash.is_some()
            || self.pause.is_some()
            || self.partition.is_some()
            || self.link.is_some()
            || self.hold.is_some()
            || self.disk.is_some()
            || self.clock.is_some()
            || [&self.metadata_lag, &self.fence, &self.shutdown, &self.wipe].iter().any(|kind| kind.is_some())
    }
}

/// A wiped disk is a fault of its own kind among the random ones.
const CRASH_MODES: &[&str] = &["process", "power"];

table! {
    /// Crash and restart nodes.
    CRASH "[chaos.crash]" => struct ChaosCrash {
        /// Whom, with weights.
        targets: Weighted<Target> = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// Mean time between two.
        mean_every: Micros = period() as Duration;
        /// What survives, with weights.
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
        /// Whom, with weights.
        targets: Weighted<Target> = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// Mean time between two.
        mean_every: Micros = period() as Duration;
        /// How long.
        hold: Distribution = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

pub(crate) const SHAPES: &[&str] = &["isolate", "halves", "one_way", "groups", "bridge", "ring"];

table! {
    /// Cut the network.
    PARTITION "[chaos.partition]" => struct ChaosPartition {
        /// How, with weights.
        shapes: Weighted<ChaosShape> = weights(Walk::shape) as Weights(SHAPES), "isolate", vec![(ChaosShape::Isolate, 1)];
        /// Whom `isolate` and `one_way` cut off, with weights.
        targets: Option<Weighted<Target>> =
            weights(Walk::target) as TargetWeights, "[\"random(brokers + controllers)\"]";
        /// Which traffic, with weights.
        links: Option<Weighted<Links>> = weights(Walk::links) as Weights(LINKS), "all";
        /// Mean time between two.
        mean_every: Micros = period() as Duration;
        /// How long.
        hold: Distribution = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

/// A random cut, over brokers and controllers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChaosShape {
    /// One target from everyone else, both ways.
    Isolate,
    /// Two random halves, both ways.
    Halves,
    /// One target from everyone else, one random direction only.
    OneWay,
    /// One random node reaches both random halves of the rest.
    Bridge,
    /// Every node reaches only its two neighbours.
    Ring,
}

table! {
    /// Make links slow or lossy.
    LINK "[chaos.link]" => struct ChaosLink {
        /// Mean time between two.
        mean_every: Micros = period() as Duration;
        /// How long.
        hold: Distribution = distribution() as Distribution, "exp, mean 5s", five_seconds();
        /// What happens to messages.
        effect: LinkEffect = table(&EFFECT) as Table(&EFFECT.spec);
        ..span
    }
}

table! {
    /// What happens to messages.
    EFFECT "effect" => struct LinkEffect {
        /// Added to the latency of each message.
        delay: Option<Distribution> = distribution() as Distribution, "nothing";
        /// Probability that a message is lost.
        loss: Ppm = probability() as Probability, "0", Ppm(0);
        /// Bits per second of each direction.
        bandwidth: Option<u64> = bandwidth() as Bandwidth, "no limit";
        not_yet duplicate;
        not_yet reorder;
        not_yet corrupt;
        rule effect_does_something();
    }
}

table! {
    /// Hold the first message of a kind back, and what follows it on its connection.
    HOLD "[chaos.hold]" => struct ChaosHold {
        /// Which, with weights: "AlterPartition response".
        messages: Weighted<Message> = weights(Walk::message) as MessageWeights;
        /// Mean time between two.
        mean_every: Micros = period() as Duration;
        /// How long.
        hold: Distribution = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

/// Something that strikes nodes and lasts: metadata lag, fencing, shutdown, a replaced disk.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChaosNodes {
    /// Whom. Default `random(brokers)`.
    pub targets: Weighted<Target>,
    /// Mean time between two (exponential). Required.
    pub mean_every: Micros,
    /// How long it lasts, or nodes stay down. Default exponential, mean 5 s.
    pub hold: Distribution,
    /// The table.
    pub span: Span,
}

table! {
    /// Let brokers hear nothing new about the cluster.
    METADATA_LAG "[chaos.metadata_lag]" => make ChaosNodes {
        /// Whom, with weights.
        targets = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// Mean time between two.
        mean_every = period() as Duration;
        /// How long.
        hold = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

table! {
    /// Let brokers be fenced that live.
    FENCE "[chaos.fence]" => make ChaosNodes {
        /// Whom, with weights.
        targets = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// Mean time between two.
        mean_every = period() as Duration;
        /// How long.
        hold = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

table! {
    /// Shut nodes down in order.
    SHUTDOWN "[chaos.shutdown]" => make ChaosNodes {
        /// Whom, with weights.
        targets = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// Mean time between two.
        mean_every = period() as Duration;
        /// How long until they boot again.
        hold "down" = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

table! {
    /// Replace disks; a strike by which acknowledged records might be lost is skipped.
    WIPE "[chaos.wipe]" => make ChaosNodes {
        /// Whom, with weights.
        targets = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// Mean time between two.
        mean_every = period() as Duration;
        /// How long nodes stay down.
        hold "down" = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

table! {
    /// Let disks fail; a strike by which acknowledged records might be lost is skipped.
    DISK "[chaos.disk]" => struct ChaosDisk {
        /// Whose, with weights.
        targets: Weighted<Target> = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// How, with weights.
        mode: Weighted<DiskMode> = weights(|walk, node| walk.one_of(node, DISK_MODES)) as Weights(DISK_MODES);
        /// Mean time between two.
        mean_every: Micros = period() as Duration;
        /// How long.
        hold: Distribution = distribution() as Distribution, "exp, mean 5s", five_seconds();
        ..span
    }
}

const CLOCK_MODES: &[&str] = &["jump", "back", "drift", "freeze"];

/// Which key of a `clock` fault is drawn.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ClockMode {
    /// It is set forward.
    Jump,
    /// Its date is set back.
    Back,
    /// It runs too fast or too slowly.
    Drift,
    /// It stands still.
    Freeze,
}

table! {
    /// Let clocks go wrong.
    CLOCK "[chaos.clock]" => struct ChaosClock {
        /// Whose, with weights.
        targets: Weighted<Target> = weights(Walk::target) as TargetWeights, "[\"random(brokers)\"]", any_broker();
        /// How, with weights.
        mode: Weighted<ClockMode> = weights(|walk, node| walk.one_of(node, CLOCK_MODES)) as Weights(CLOCK_MODES);
        /// Mean time between two.
        mean_every: Micros = period() as Duration;
        /// How far a clock is set forward or back.
        by: Distribution = distribution() as Distribution, "exp, mean 5s", five_seconds();
        /// How many times as fast as it should one runs that drifts.
        drift: Value<Milli> = draw(Walk::factor) as DecimalDraw, "2.0", Value::Fixed(Milli(2_000));
        /// How long it drifts or stands still.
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
