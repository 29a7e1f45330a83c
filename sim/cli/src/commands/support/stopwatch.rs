//! Measures wall and CPU time for metadata and progress output. These times never enter a report.

#![expect(
    clippy::disallowed_types,
    reason = "outside of any simulation: wall time for run-meta.json and progress"
)]

use cpu_time::ProcessTime;

/// A stopwatch for the wall and CPU time elapsed since it was started.
#[derive(Debug, Clone, Copy)]
pub struct Stopwatch {
    wall: std::time::Instant,
    cpu: ProcessTime,
}

impl Stopwatch {
    /// Starts a stopwatch.
    pub fn start() -> Stopwatch {
        Stopwatch { wall: std::time::Instant::now(), cpu: ProcessTime::now() }
    }

    /// Returns the elapsed wall-clock time in microseconds.
    pub fn wall_us(&self) -> u64 {
        u64::try_from(self.wall.elapsed().as_micros()).unwrap_or(u64::MAX)
    }

    /// Returns the elapsed CPU time of the whole process in microseconds.
    pub fn cpu_us(&self) -> u64 {
        u64::try_from(self.cpu.elapsed().as_micros()).unwrap_or(u64::MAX)
    }
}
