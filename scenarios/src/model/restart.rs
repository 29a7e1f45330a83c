//! Restart policies and liveness probes: what a process supervisor such as Kubernetes or systemd does.

use super::mirror::ON_CLUSTER;
use super::{Micros, Target};
use crate::table::table;

table! {
    /// What happens when a process exits with an error, fails its liveness probe, or is crashed without `for`.
    /// The defaults are those of CrashLoopBackOff in Kubernetes.
    RESTART_POLICY "[[restart_policy]]" => struct RestartPolicy {
        /// The nodes or clients that the policy applies to. If several policies name a host, the last applies.
        target: Target = fixed_target() as Target;
        /// Whether the process is restarted. With false it stays down, also in the settle phase.
        restart: bool = boolean() as Bool, "true", true;
        /// The delay before the first restart. It doubles with each further failure.
        backoff: Micros = positive_duration() as Duration, "10s", Micros::from_secs(10);
        /// The delay at which the doubling stops.
        max_backoff: Micros = positive_duration() as Duration, "5m", Micros::from_secs(300);
        /// How long a process must run for the delay to return to `backoff`.
        reset_after: Micros = positive_duration() as Duration, "10m", Micros::from_secs(600);
        /// The time after which a process that a fault has shut down is killed (`terminationGracePeriodSeconds`).
        grace_period: Option<Micros> = duration() as Duration, "no limit";
        /// A liveness probe that kills the process.
        probe: Option<Probe> = table(&PROBE) as Table(&PROBE.spec), "none";
        also ON_CLUSTER;
    }
}

table! {
    /// A liveness probe. It fails for a paused process, a node that does not serve yet, and a stalled client.
    PROBE "probe" => struct Probe {
        /// The time from the start of the process to the first probe.
        initial_delay: Micros = duration() as Duration, "0s", Micros(0);
        /// A startup probe: until its first success, a process is not killed for this long after its start.
        startup: Option<Micros> = duration() as Duration, "none";
        /// The time between two probes.
        period: Micros = positive_duration() as Duration, "10s", Micros::from_secs(10);
        /// The number of consecutive failed probes at which the process is killed.
        failure_threshold: u32 = small_int(1, u32::MAX) as Int, "3", 3;
    }
}

impl RestartPolicy {
    /// Returns the delay before the restart that follows this many consecutive failures, counted from 1.
    pub fn delay(&self, failures: u32) -> Micros {
        let doubled = self.backoff.saturating_mul(2_u64.saturating_pow(failures.saturating_sub(1)));
        doubled.min(self.max_backoff).max(self.backoff)
    }

    /// Returns the time from its start after which a process that fails every probe is killed; 0 without a
    /// probe.
    pub fn startup_limit(&self) -> Micros {
        self.probe.as_ref().map_or(Micros(0), |probe| {
            let failing = probe.period.saturating_mul(u64::from(probe.failure_threshold - 1));
            probe.initial_delay.saturating_add(failing).max(probe.startup.unwrap_or(Micros(0)))
        })
    }
}
