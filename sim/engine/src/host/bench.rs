//! Benchmarks of the simulator without Kafka: frames circulating in a ring of machines, and a bare heap loop
//! as the upper bound.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use broker::io::{Address, ConnectionId, Disk, Effect, Input};
use broker::time::Instant;
use bytes::Bytes;
use cpu_time::ProcessTime;
use plan::HostId;
use plan::seed::Seed;
use plan::trace::EventData;
use rand::Rng;

use super::run;
use crate::world::{
    Boot, ClockSpec, Control, DiskSpec, HostSpec, LatencyDist, Machine, NetSpec, Observer, Outputs, Program,
    StartError, WorldSpec,
};

/// Machines in the ring.
const HOSTS: u32 = 3;
/// Number of frames in flight at any time.
const IN_FLIGHT: u64 = 100;
/// The size of one frame.
const FRAME_BYTES: usize = 200;

/// The result of a benchmark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BenchResult {
    /// Messages delivered.
    pub messages: u64,
    /// CPU time of the whole process, in microseconds; run nothing else in it during the measurement.
    pub cpu_us: u64,
}

impl BenchResult {
    /// Returns the number of messages per second of CPU time.
    pub fn per_second(&self) -> u64 {
        self.messages.saturating_mul(1_000_000) / self.cpu_us.max(1)
    }
}

/// Delivers about `n` frames of 200 bytes among three machines, with 100 in flight. Call it outside a run,
/// because CPU clocks cannot be read inside one.
pub fn messages(n: u64) -> BenchResult {
    let hosts = (0..HOSTS).map(ring_host).collect();
    let spec = WorldSpec {
        seed: Seed(1),
        hosts,
        timing: crate::world::Timing::INSTANT,
        net: NetSpec {
            latency: LatencyDist::Uniform { min: 100, max: 1_000 },
            loss_ppm: 0,
            links: Vec::new(),
            idle: Default::default(),
        },
        disk: DiskSpec { write: LatencyDist::Constant(0), fsync: LatencyDist::Constant(0) },
        event_budget: n,
        wall_watchdog: Duration::from_secs(3_600),
        sampled_clusters: None,
    };
    let start = ProcessTime::now();
    let end = run(spec, Box::new(NullObserver));
    BenchResult { messages: end.frames, cpu_us: micros(start.elapsed()) }
}

/// Pops `n` messages from a heap of 100 and pushes each back at a random later time.
pub fn bare_loop(n: u64) -> BenchResult {
    let mut rng = Seed(1).stream("bench");
    let start = ProcessTime::now();
    let mut heap: BinaryHeap<Reverse<(u64, u64)>> = (0..IN_FLIGHT).map(|i| Reverse((i, i))).collect();
    for sequence in IN_FLIGHT..IN_FLIGHT + n {
        if let Some(Reverse((at, _))) = heap.pop() {
            heap.push(Reverse((at + rng.gen_range(100..=1_000u64), sequence)));
        }
    }
    let cpu_us = micros(start.elapsed());
    // Use the heap's content, so that the loop is not optimised away.
    let messages = if heap.len() as u64 == IN_FLIGHT { n } else { 0 };
    BenchResult { messages, cpu_us }
}

fn micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}

fn ring_host(id: u32) -> HostSpec {
    let name = |id: u32| format!("ring-{id}");
    let program = RingProgram { next: Address::new(name((id + 1) % HOSTS), 9092), sends: id == 0 };
    HostSpec {
        id: HostId(id),
        name: name(id),
        address: name(id).into(),
        program: Box::new(program),
        starts: true,
        is_node: true,
        clock: ClockSpec::default(),
        object_store: None,
    }
}

struct RingProgram {
    next: Address,
    sends: bool,
}

impl Program for RingProgram {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        let connection = ConnectionId::outgoing(0);
        boot.out.effects.push(Effect::Connect { connection, to: self.next.clone() });
        Ok(Box::new(RingMachine { connection, sends: self.sends }))
    }
}

struct RingMachine {
    connection: ConnectionId,
    sends: bool,
}

impl Machine for RingMachine {
    fn step(&mut self, _: Instant, input: Input, _: &mut dyn Disk, out: &mut Outputs) {
        let connection = self.connection;
        match input {
            Input::FrameReceived { frame, .. } => out.effects.push(Effect::Send { connection, frame }),
            Input::ConnectionOpened { .. } if self.sends => {
                let frame = Bytes::from(vec![7; FRAME_BYTES]);
                for _ in 0..IN_FLIGHT {
                    out.effects.push(Effect::Send { connection, frame: frame.clone() });
                }
            }
            _ => {}
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        None
    }
}

struct NullObserver;

impl Observer for NullObserver {
    fn input(&mut self, _: Instant, _: HostId, _: &Input) {}
    fn event(&mut self, _: Instant, _: Option<HostId>, _: EventData) {}
    fn after_step(&mut self, _: &mut dyn Control) {}
    fn alarm(&mut self, _: &mut dyn Control) {}
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_ring_delivers_the_requested_number_of_frames() {
        let result = messages(2_000);
        assert!((1_900..=2_000).contains(&result.messages), "{result:?}");
        assert_eq!(bare_loop(1_000).messages, 1_000);
    }
}
