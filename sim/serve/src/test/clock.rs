//! The clock that the cluster shares with the processes under test: real time, plus a lead that grows with each skip.
//!
//! The processes map one file, which has the lead and their timers. `clock.c` has its layout.

use std::collections::BTreeSet;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;
use std::path::Path;

use broker::time::Duration;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rustix::fs::{MemfdFlags, memfd_create};

use super::threads::Threads;

/// The name of the shared file.
pub(super) const CLOCK_FILE: &str = "kafkasim-shared-clock";
/// `clock.c` as a shared library.
const LIBRARY: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/clock.so"));

/// The positions of the fields of `struct shared`, in bytes.
const LEADS_AT: u64 = 0;
const VERSION_AT: u64 = 16;
const TIMERS_USED_AT: u64 = 20;
const TIMERS_AT: u64 = 24;
const TIMER_BYTES: usize = 16;
const MAX_TIMERS: usize = 4096;
const REQUESTS_AT: u64 = TIMERS_AT + (MAX_TIMERS * TIMER_BYTES) as u64;
const MAX_REQUESTS: usize = 256;

/// A thread that waits with a timeout.
struct Timer {
    index: usize,
    thread: u32,
    process: u32,
    /// The time until it is due.
    remaining: Duration,
}

/// The shared clock.
pub(super) struct SharedClock {
    /// Both files exist only in memory, so that nothing is left behind.
    library: File,
    shared: File,
    #[expect(clippy::disallowed_types, reason = "the processes under test run in real time")]
    started: std::time::Instant,
    lead: Duration,
    version: u8,
}

#[expect(clippy::disallowed_types, reason = "the processes under test run in real time")]
impl SharedClock {
    pub fn start() -> io::Result<SharedClock> {
        let mut library = File::from(memfd_create("kafkasim-clock.so", MemfdFlags::CLOEXEC)?);
        library.write_all(LIBRARY)?;
        let shared = File::from(memfd_create(CLOCK_FILE, MemfdFlags::CLOEXEC)?);
        shared.set_len(REQUESTS_AT + 8 * MAX_REQUESTS as u64)?;
        Ok(SharedClock {
            library,
            shared,
            started: std::time::Instant::now(),
            lead: Duration::ZERO,
            version: 0,
        })
    }

    /// Returns the environment variables that give a process this clock.
    pub fn environment(&self) -> [(&'static str, OsString); 2] {
        let path =
            |file: &File| OsString::from(format!("/proc/{}/fd/{}", std::process::id(), file.as_raw_fd()));
        let mut preload = std::env::var_os("LD_PRELOAD").unwrap_or_default();
        preload.push(" ");
        preload.push(path(&self.library));
        [("LD_PRELOAD", preload), ("KAFKASIM_CLOCK", path(&self.shared))]
    }

    /// Returns the real time since the start.
    pub fn real_time(&self) -> Duration {
        self.started.elapsed()
    }

    /// Returns how far the clock is ahead of real time.
    pub fn lead(&self) -> Duration {
        self.lead
    }

    /// Sets the clock forward.
    pub fn skip(&mut self, time: Duration) {
        if time.is_zero() {
            return;
        }
        self.lead += time;
        self.version = self.version.wrapping_add(1);
        self.write(LEADS_AT + 8 * u64::from(self.version % 2), &(self.lead.as_nanos() as u64).to_ne_bytes());
        self.write(VERSION_AT, &[self.version]);
    }

    /// Wakes the threads whose timers are due, and frees the timers of threads that were killed.
    pub fn wake_due_threads(&self, threads: &Threads) {
        let mut woken = BTreeSet::new();
        for timer in self.timers().into_iter().filter(|timer| timer.remaining.is_zero()) {
            if !threads.can_run(timer.thread) && !Path::new(&format!("/proc/{}", timer.thread)).exists() {
                self.write(TIMERS_AT + (timer.index * TIMER_BYTES) as u64, &[0; TIMER_BYTES]);
            } else if woken.insert(timer.process) {
                // The library passes the signal on to the other threads. The process may just have exited.
                let _ = kill(Pid::from_raw(timer.thread as i32), Signal::SIGURG);
            }
        }
    }

    /// Returns the time until the first timer of a thread that can run is due.
    pub fn next_timer(&self, threads: &Threads) -> Option<Duration> {
        self.timers().iter().filter(|timer| threads.can_run(timer.thread)).map(|timer| timer.remaining).min()
    }

    /// Returns whether a process awaits a response of a service that is not the cluster.
    pub fn is_service_awaited(&self) -> bool {
        let mut bytes = [0; 8 * MAX_REQUESTS];
        self.read(REQUESTS_AT, &mut bytes);
        let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as u64;
        bytes.as_chunks::<8>().0.iter().any(|until| u64::from_ne_bytes(*until) > now)
    }

    fn timers(&self) -> Vec<Timer> {
        let mut used = [0; 4];
        self.read(TIMERS_USED_AT, &mut used);
        let mut bytes = vec![0; MAX_TIMERS.min(u32::from_ne_bytes(used) as usize) * TIMER_BYTES];
        self.read(TIMERS_AT, &mut bytes);
        let now = std::time::UNIX_EPOCH.elapsed().unwrap_or_default() + self.lead;
        let mut timers = Vec::new();
        for (index, [due, ids]) in bytes.as_chunks::<8>().0.as_chunks::<2>().0.iter().enumerate() {
            let due = u64::from_ne_bytes(*due);
            let ids = u64::from_ne_bytes(*ids);
            let process = (ids >> 32) as u32;
            let thread = ids as u32;
            if due > 0 && (1..=i32::MAX as u32).contains(&thread) {
                timers.push(Timer {
                    index,
                    thread,
                    process,
                    remaining: Duration::from_nanos(due).saturating_sub(now),
                });
            }
        }
        timers
    }

    fn read(&self, position: u64, bytes: &mut [u8]) {
        self.shared.read_exact_at(bytes, position).expect("the file is in memory, and has this length");
    }

    fn write(&self, position: u64, bytes: &[u8]) {
        self.shared.write_all_at(bytes, position).expect("the file is in memory, and has this length");
    }
}
