//! Work that takes time in proportion to data has the duration that the sizes and rates give.

use reports::model::{DelayKind, Report};

use crate::support::{directory, kafkasim, read};

/// Runs a shipped scenario. Returns the whole seconds of each delay of one kind, and whether it finished.
fn delays(name: &str, options: &[&str], kind: DelayKind) -> Vec<(u64, bool)> {
    let dir = directory(&[]);
    let output = kafkasim(dir.path(), &[&["run", name, "-v"], options].concat());
    assert!(matches!(output.code, Some(0 | 1)) && !output.out.starts_with("FAIL"), "{output:?}");
    let path = output.out.split_whitespace().last().unwrap();
    let report: Report = serde_json::from_str(&read(dir.path(), path)).unwrap();
    let summary = output.out.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(report.cluster.delays.iter().all(|delay| summary.contains(&delay.description)), "{summary}");
    let of_kind = report.cluster.delays.iter().filter(|delay| delay.kind == kind);
    of_kind.map(|delay| (delay.duration_us / 1_000_000, delay.is_finished)).collect()
}

#[test]
fn an_interrupted_log_recovery_starts_again_and_threads_shorten_it() {
    for (threads, seconds) in [(2, 100), (4, 50)] {
        let set = format!("broker.config.num.recovery.threads.per.data.dir={threads}");
        let found = delays("long-log-recovery", &["--set", &set], DelayKind::LogRecovery);
        assert!(matches!(found[..], [(15..=21, false), (time, true)] if time == seconds), "{found:?}");
    }
}

#[test]
fn a_new_coordinator_loads_the_declared_size() {
    assert_eq!(delays("large-offsets-partition", &[], DelayKind::CoordinatorLoad), [(100, true)]);
}

#[test]
fn state_is_restored_only_without_a_checkpoint() {
    assert_eq!(delays("large-state-store", &[], DelayKind::StateRestoration), [(100, true)]);
    let set = ["--set", "stream.totals.config.processing.guarantee=at_least_once"];
    assert_eq!(delays("large-state-store", &set, DelayKind::StateRestoration), []);
}

#[test]
fn a_slow_disk_delays_acknowledgements() {
    let found = delays("one-slow-disk", &[], DelayKind::SlowDisk);
    assert!(matches!(found[..], [(2..=12, true)]), "{found:?}");
}

#[test]
fn a_reassignment_completes_when_its_throttle_is_removed() {
    let found = delays("throttled-reassignment", &[], DelayKind::ReplicationThrottle);
    assert!(matches!(found[..], [(28..=33, true)]), "{found:?}");
}
