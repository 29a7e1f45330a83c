//! Measures the simulated seconds that an application test covers in one CPU-second:
//! `cargo bench -p kafkasim-example`.

#[path = "../tests/simulated/support.rs"]
mod support;

use kafkasim_application::Test;
use shop::{Version, billing};
use support::{StoreDatabase, config};

/// The allocator of the `kafkasim` binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const TARGET: u128 = 1_000;

fn main() {
    let test = Test::new("benches/failover.toml")
        .application("billing", |app| billing::run(config(&app), StoreDatabase(app.store()), Version::Fixed));
    let start = cpu_time::ProcessTime::now();
    let summary = test.seeds(1..=20).try_run().expect("the fixed version passes");
    let speed = summary.simulated.as_micros() / start.elapsed().as_micros().max(1);
    let result = if speed >= TARGET { "reached" } else { "MISSED" };
    println!("application_simulated_s_per_cpu_s {speed:>8} target >= {TARGET}: {result}");
    println!(
        "    {} seeds of benches/failover.toml with {} simulated seconds; the runs that look for nondeterminism \
         count only as cost",
        summary.seeds,
        summary.simulated.as_secs()
    );
}
