//! Runs the three services of the example with the real rdkafka against `serve`, until their output is
//! complete. No service crashes here, so the buggy versions must succeed too.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::time::Duration;

use rdkafka::ClientConfig;
use shop::{Database, Result, Version, audit, billing, invoices, outbox};

/// The number of orders in `cluster.toml`, and of events.
const COUNT: usize = 60;

static ROWS: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

struct Memory;

impl Database for Memory {
    async fn put(&self, key: &str, value: &str) {
        ROWS.lock().unwrap().insert(key.to_owned(), value.to_owned());
    }

    async fn delete(&self, key: &str) {
        ROWS.lock().unwrap().remove(key);
    }

    async fn first(&self, prefix: &str) -> Option<(String, String)> {
        ROWS.lock().unwrap().clone().into_iter().find(|(key, _)| key.starts_with(prefix))
    }
}

async fn all_orders_charged() -> Result {
    while ROWS.lock().unwrap().keys().filter(|key| key.starts_with("charge/")).count() < COUNT {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

async fn run(servers: &str, version: Version) -> Result {
    let config =
        |id: &str| ClientConfig::new().set("bootstrap.servers", servers).set("client.id", id).clone();
    tokio::spawn(outbox::fill(Memory, COUNT));
    let audits = async {
        let events = audit::events(config("audit"), COUNT);
        let invoices = audit::invoices(config("audit"), COUNT);
        tokio::try_join!(all_orders_charged(), events, invoices).map(drop)
    };
    tokio::select! {
        result = tokio::time::timeout(Duration::from_secs(120), audits) => result?,
        result = tokio::spawn(billing::run(config("billing"), Memory, version)) => result?,
        result = tokio::spawn(outbox::relay(config("relay"), Memory, version)) => result?,
        result = tokio::spawn(invoices::run(config("invoices"), "invoices-0".to_owned(), version)) => result?,
    }
}

fn main() -> Result {
    let arguments: Vec<_> = std::env::args().skip(1).collect();
    let [kafkasim, scenario, out, version] = &arguments[..] else {
        return Err("usage: shop KAFKASIM SCENARIO OUT fixed|buggy".into());
    };
    let version = if version == "fixed" { Version::Fixed } else { Version::Buggy };
    let mut serve = Command::new(kafkasim);
    let mut server =
        serve.args(["serve", scenario, "--port", "0", "--out", out]).stdout(Stdio::piped()).spawn()?;
    let mut lines = BufReader::new(server.stdout.take().unwrap()).lines().map_while(std::io::Result::ok);
    let servers = lines.find_map(|line| Some(line.strip_prefix("bootstrap.servers=")?.to_owned()));
    let result =
        tokio::runtime::Runtime::new()?.block_on(run(&servers.ok_or("serve has not started")?, version));

    Command::new("kill").arg(server.id().to_string()).status()?;
    for line in lines {
        println!("{line}");
    }
    let status = server.wait()?;
    result?;
    assert!(status.success(), "the verdict of serve is not the expected one: {status}");
    println!("{version:?}: {COUNT} charges, events and invoices are complete");
    Ok(())
}
