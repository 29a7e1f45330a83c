//! Tests that the binary, scenario and seed determine a run, down to the bytes of its report, regardless of
//! earlier runs, the number of workers and the build profile.
//!
//! To compare two profiles, compare the output of their binaries:
//!
//! ```text
//! target/release/kafkasim run chaos/random-faults --seeds 1..200 -j 2 --out out-release
//! target/debug/kafkasim   run chaos/random-faults --seeds 1..200 -j 2 --out out-debug
//! diff -r -x run-meta.json out-release out-debug
//! ```
//!
//! `golden.json` holds the fingerprints of ten runs. **Change it only when you can say which event changed**,
//! because a change invalidates the seeds that users have saved. `UPDATE_GOLDEN=1 cargo test -p kafkasim --test
//! suite golden` regenerates it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use broker::io::{Address, ConnectionId, Disk, Effect, Input, Listener};
use broker::time::{Duration, Instant};
use bytes::Bytes;
use engine::client::SlowRecordsSeen;
use engine::world::{Boot, Machine, Outputs, Program, StartError};
use plan::trace::Fingerprint;
use plan::{HostId, Plan};
use reports::json::to_canonical_json;
use run::determinism::{self, Comparison, Divergence};
use run::{
    KafkaChecker, KafkaPrograms, ProgramFactory, RunError, RunOptions, RunOutcome, RunSetup, simulate,
};
use scenarios::Overrides;
use simulator::report::report;

use super::runs::{PlannedRun, planned_runs, run_all, scenario};

fn chaos(seeds: u64) -> Vec<PlannedRun> {
    planned_runs(&scenario("chaos/random-faults.toml", &Overrides::default()), 1..=seeds)
}

/// Returns the observable output of a run: its fingerprint and its report.
fn seen(planned: &PlannedRun, outcome: &RunOutcome) -> (String, String) {
    let report = report(outcome, &planned.origin);
    let contradictions = report.contradictions();
    assert!(contradictions.is_empty(), "{}: {contradictions:#?}", outcome.key());
    (outcome.fingerprint.clone(), to_canonical_json(&report))
}

#[test]
fn a_seed_gives_the_same_bytes_again_and_with_more_workers() {
    repeated(2);
}

#[test]
#[ignore = "a campaign"]
fn many_seeds_give_the_same_bytes_again_and_with_more_workers() {
    repeated(20);
}

fn repeated(seeds: u64) {
    let planned_runs = chaos(seeds);
    let pass = |workers| run_all(&planned_runs, workers, RunOptions::default(), seen);
    let first = pass(1);
    for (pass_number, workers) in [(2, 1), (3, 2), (4, 2)] {
        for (index, (expected, found)) in first.iter().zip(pass(workers)).enumerate() {
            let what = format!("seed {}, pass {pass_number} with {workers} workers", index + 1);
            assert_eq!(expected.0, found.0, "{what}: another fingerprint");
            assert!(expected.1 == found.1, "{what}: another report\n{}\n---\n{}", expected.1, found.1);
        }
    }
    let mut fingerprints: Vec<&String> = first.iter().map(|(fingerprint, _)| fingerprint).collect();
    fingerprints.sort_unstable();
    fingerprints.dedup();
    assert_eq!(fingerprints.len() as u64, seeds, "two seeds gave the same run");
    let all: String = first.iter().map(|(_, report)| report.as_str()).collect();
    println!("{seeds} seeds: reports {}", reports::digest::of_bytes(all.as_bytes()));
}

/// The number of earlier runs in this process, which no run may depend on.
static RUNS: AtomicU64 = AtomicU64::new(0);

/// A deliberately nondeterministic client: it creates the topics and also sends a broker one frame with a
/// number.
struct NondeterministicFactory {
    at: Instant,
    number: fn() -> u64,
}

struct NondeterministicProgram {
    inner: Box<dyn Program>,
    at: Instant,
    number: fn() -> u64,
    to: Address,
}

struct NondeterministicMachine {
    inner: Box<dyn Machine>,
    /// The time at which it connects; `None` once it has.
    at: Option<Instant>,
    number: fn() -> u64,
    to: Address,
}

/// A connection id far above those that the client itself allocates.
const NONDETERMINISTIC: u64 = 1 << 40;

impl ProgramFactory for NondeterministicFactory {
    fn program(
        &self,
        plan: &Plan,
        host: HostId,
        seen: &SlowRecordsSeen,
    ) -> Result<Box<dyn Program>, RunError> {
        let inner = KafkaPrograms.program(plan, host, seen)?;
        if host != plan.setup {
            return Ok(inner);
        }
        let to = Address::new(Arc::from(plan.host_name(plan.brokers()[0])), Listener::Client.port());
        Ok(Box::new(NondeterministicProgram { inner, at: self.at, number: self.number, to }))
    }
}

impl Program for NondeterministicProgram {
    fn boot(&self, boot: Boot<'_>) -> Result<Box<dyn Machine>, StartError> {
        let inner = self.inner.boot(boot)?;
        let at = Some(self.at);
        let number = self.number;
        let to = self.to.clone();
        Ok(Box::new(NondeterministicMachine { inner, at, number, to }))
    }
}

impl Machine for NondeterministicMachine {
    fn step(&mut self, now: Instant, input: Input, disk: &mut dyn Disk, out: &mut Outputs) {
        let connection = ConnectionId::outgoing(NONDETERMINISTIC);
        match input {
            Input::ConnectionOpened { connection: of } if of == connection => {
                let mut frame = 8_u32.to_be_bytes().to_vec();
                frame.extend((self.number)().to_be_bytes());
                out.effects.push(Effect::Send { connection, frame: Bytes::from(frame) });
            }
            Input::ConnectionClosed { connection: of } if of == connection => {}
            input => self.inner.step(now, input, disk, out),
        }
        if self.at.is_some_and(|at| at <= now) {
            self.at = None;
            out.effects.push(Effect::Connect { connection, to: self.to.clone() });
        }
    }

    fn next_deadline(&self) -> Option<Instant> {
        self.inner.next_deadline().into_iter().chain(self.at).min()
    }
}

fn compare(plan: &Plan, at: Instant, number: fn() -> u64) -> Comparison {
    let stage = RunSetup { factory: &NondeterministicFactory { at, number }, checker: &KafkaChecker::boxed };
    determinism::check(plan, &stage, RunOptions::default())
}

fn count_runs() -> u64 {
    RUNS.fetch_add(1, Ordering::Relaxed)
}

/// Asserts that the nondeterminism is detected, and returns the divergence.
fn divergence(plan: &Plan, at: Instant) -> Divergence {
    let Comparison::Differs(divergence) = compare(plan, at, count_runs) else {
        panic!("a run that depends on earlier runs was not detected");
    };
    assert_ne!(divergence.fingerprints[0], divergence.fingerprints[1]);
    let Some([Some(first), Some(second)]) = &divergence.first else {
        panic!("the first diverging event is not named: {divergence:#?}");
    };
    assert_eq!((first.event, first.at, &first.host), (second.event, second.at, &second.host));
    assert_eq!(first.host, plan.host_name(plan.brokers()[0]), "{divergence:#?}");
    assert!(first.at >= at && first.what.starts_with("frame of 12 bytes"), "{divergence:#?}");
    assert_ne!(first.what, second.what);
    *divergence
}

#[test]
fn injected_nondeterminism_is_detected_at_its_first_event() {
    let plan = planned_runs(&scenario("quickstart.toml", &Overrides::default()), [1]).remove(0).plan;
    let at = Instant(3_000_000);
    // With a constant number the runs are identical, so it is the number that is detected, not the wrapper.
    assert!(matches!(compare(&plan, at, || 7), Comparison::Same { .. }));
    assert_eq!(divergence(&plan, at).agree_up_to, 0);
}

#[test]
fn a_late_divergence_is_found_behind_the_checkpoints_that_agree() {
    let overrides = Overrides { variant: Some("control".to_owned()), ..Overrides::default() };
    let parsed = scenario("museum/R06-no-maximal-isr.toml", &overrides);
    let plan = Plan { simulates_steady_state: true, ..planned_runs(&parsed, [1]).remove(0).plan };
    let whole = simulate(&plan, &RunSetup::kafka(), RunOptions::default());
    let checkpoint = whole.checkpoints.first().expect("the run is longer than one interval");
    let at = checkpoint.at + Duration::from_secs(1);
    assert!(at + Duration::from_secs(1) < whole.at, "the run ends before the frame can be sent");
    let found = divergence(&plan, at);
    assert_eq!(found.agree_up_to, Fingerprint::INTERVAL);
}

/// The scenario, variant and seed of each run in `golden.json`.
const GOLDEN: [(&str, Option<&str>, u64); 10] = [
    ("quickstart.toml", None, 1),
    ("failover/leader-crash.toml", None, 1),
    ("failover/leader-pause.toml", None, 1),
    ("failover/controller-crash.toml", None, 1),
    ("durability/power-loss-one-broker.toml", None, 1),
    ("museum/R06-no-maximal-isr.toml", Some("control"), 1),
    ("recipes/P05-unclean-election.toml", None, 1),
    ("chaos/random-faults.toml", None, 1),
    ("chaos/random-faults.toml", None, 2),
    ("chaos/random-faults.toml", None, 3),
];

#[test]
fn ten_runs_match_their_golden_fingerprints() {
    let planned = |(file, variant, seed): (&str, Option<&str>, u64)| {
        let overrides = Overrides { variant: variant.map(str::to_owned), ..Overrides::default() };
        planned_runs(&scenario(file, &overrides), [seed]).remove(0)
    };
    let planned_runs: Vec<PlannedRun> = GOLDEN.into_iter().map(planned).collect();
    let keep = |_: &PlannedRun, outcome: &RunOutcome| (outcome.key(), outcome.fingerprint.clone());
    let now: BTreeMap<String, String> =
        run_all(&planned_runs, 2, RunOptions::default(), keep).into_iter().collect();
    assert_eq!(now.len(), GOLDEN.len());
    let path = crate::support::root().join("sim/cli/tests/suite/simulator/golden.json");
    if std::env::var_os("UPDATE_GOLDEN").is_some() {
        std::fs::write(&path, to_canonical_json(&now)).unwrap_or_else(|error| panic!("{error}"));
    }
    let text = std::fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    let golden: BTreeMap<String, String> = serde_json::from_str(&text).expect("it holds names and digests");
    let moved: Vec<&String> = now.keys().filter(|key| golden.get(*key) != now.get(*key)).collect();
    assert!(
        moved.is_empty(),
        "fingerprints changed: {moved:?}. Which event changed? See the top of this file"
    );
    assert_eq!(golden.len(), now.len(), "golden.json holds runs that are not compared");
}
