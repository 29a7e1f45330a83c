//! Measures the simulated seconds that an application test covers in one CPU-second:
//! `cargo bench -p kafkasim-example`.

#[path = "../tests/simulated/support.rs"]
mod support;

use kafkasim_application::{Application, Test};
use rdkafka::Message;
use rdkafka::consumer::{Consumer, StreamConsumer};
use rdkafka::ext::ConsumerExt;
use shop::{Database, Version, billing};
use support::{StoreDatabase, config};

/// The allocator of the `kafkasim` binary.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const SCENARIO: &str = "benches/failover.toml";
const TARGET: u128 = 1_000;

/// Like [`billing::run`], but stores each offset for librdkafka's periodic commit.
async fn commit_periodically(app: Application) -> shop::Result {
    let mut config = shop::member_config(&config(&app), "billing");
    config.set("enable.auto.commit", "true").set("enable.auto.offset.store", "false");
    let (consumer, database): (StreamConsumer, _) = (config.create()?, StoreDatabase(app.store()));
    consumer.subscribe(&["orders"])?;
    loop {
        let order = consumer.recv().await?;
        database.put(&format!("charge/{}", order.offset()), "charged").await;
        consumer.processed(&order);
        consumer.store_offset_from_message(&order)?;
    }
}

fn measure(name: &str, test: Test) {
    let start = cpu_time::ProcessTime::now();
    let summary = test.seeds(1..=20).try_run().expect("the application has no bug");
    let speed = summary.simulated.as_micros() / start.elapsed().as_micros().max(1);
    let result = if speed >= TARGET { "reached" } else { "MISSED" };
    println!("{name:<20}{speed:>8} target >= {TARGET}: {result}");
}

fn main() {
    println!(
        "Simulated seconds per CPU-second of {SCENARIO}. Runs that look for nondeterminism count only as cost."
    );
    measure("periodic commits", Test::new(SCENARIO).application("billing", commit_periodically));
    let billing = |app| billing::run(config(&app), StoreDatabase(app.store()), Version::Fixed);
    measure("a commit per record", Test::new(SCENARIO).application("billing", billing));
    // The limit for any application: the cluster, the producer and the checks alone.
    let idle = Test::new(SCENARIO).application("billing", |_| std::future::pending::<()>());
    measure("an idle application", idle.set("application.billing.reads", "[]"));
}
