//! `kafkasim serve`: a cluster for clients from outside, until Ctrl-C.

use std::net::IpAddr;

use scenarios::load::Overrides;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::prelude::*;

use super::args::{ServeArgs, SpeedLimit};
use super::screen::Screen;
use super::work::coherent;
use super::{Exit, Failure, page, select};
use crate::language::LANGUAGE;
use crate::plan::{HostId, Plan};
use crate::report::{Origin, report};
use crate::serve::{Cluster, PLAIN, Place, unlimit};

/// Serves until Ctrl-C, then says what the checks found.
pub fn serve(args: &ServeArgs, screen: &Screen) -> Result<Exit, Failure> {
    start_logging();
    page::prepare("--html", args.page.html.as_deref())?;
    let origin = origin(args)?;
    let (plan, outside) = plan(args, &origin)?;
    let cluster = Cluster::open(plan, outside, place(args))?;
    if let Some(bound) = cluster.bound() {
        tell_who_can_connect(bound);
    }
    if let Err(error) = ctrlc::set_handler(cluster.stopper()) {
        eprintln!("kafkasim: Ctrl-C will end the process without a report: {error}");
    }
    let servers = cluster.servers();
    screen.print(&format!("bootstrap.servers={}\n", servers.join(",")))?;
    eprintln!("kafkasim: {} brokers; Ctrl-C ends them and prints the report", servers.len());
    let outcome = cluster.run(args.page.html.is_some())?;
    let report = coherent(report(&outcome, &origin));
    let about = &origin.parsed.scenario.about;
    page::of_run(&args.page, &report, page::recording(&outcome).as_ref(), about)?;
    if let Some(dir) = &args.report {
        reports::write::write_document(dir, &report)?;
    }
    screen.print(&reports::render::run(&report, &screen.style))?;
    Ok(Exit::of_code(i32::from(report.exit_code)))
}

fn place(args: &ServeArgs) -> Place<'_> {
    let ServeArgs { bind, port, advertise, data_dir, .. } = args;
    Place { bind, port: *port, advertise: advertise.as_deref(), data_dir: data_dir.as_deref() }
}

/// What brokers log goes to standard error: warnings, or what `RUST_LOG` asks for.
fn start_logging() {
    let filter = std::env::var("RUST_LOG").ok().and_then(|asked| asked.parse().ok());
    let filter = filter.unwrap_or_else(|| Targets::new().with_default(LevelFilter::WARN));
    let lines = tracing_subscriber::fmt::layer().with_writer(std::io::stderr);
    // Somebody who has set up logging before keeps it.
    let _ = tracing_subscriber::registry().with(lines).with(filter).try_init();
}

fn origin(args: &ServeArgs) -> Result<Origin, Failure> {
    let set: Vec<String> = args.brokers.into_iter().flat_map(sized).chain(args.set.iter().cloned()).collect();
    if let Some(scenario) = &args.scenario {
        return select::scenario(scenario, args.variant.as_deref(), &set);
    }
    let overrides = Overrides { variant: None, set: select::pairs(&set)? };
    let parsed = LANGUAGE.parse_with("serve.toml", PLAIN, &overrides);
    let parsed = parsed.map_err(|report| Failure::findings(vec![report]))?;
    Ok(Origin::new(parsed, &select::directory()?))
}

/// What `--brokers` means: topics that make themselves cannot have more replicas than there are brokers.
fn sized(brokers: u32) -> [String; 5] {
    let replicas = brokers.min(3);
    [
        format!("cluster.brokers={brokers}"),
        format!("broker.config.default.replication.factor={replicas}"),
        format!("broker.config.offsets.topic.replication.factor={replicas}"),
        format!("broker.config.transaction.state.log.replication.factor={replicas}"),
        format!("broker.config.transaction.state.log.min.isr={}", replicas.min(2)),
    ]
}

fn plan(args: &ServeArgs, origin: &Origin) -> Result<(Plan, HostId), Failure> {
    let mut plan = select::plan(origin, select::own_seed(origin))?;
    if args.speed_limit == SpeedLimit::None {
        unlimit(&mut plan);
    }
    Ok(plan.opened())
}

/// Nobody has to say who he is here.
fn tell_who_can_connect(bound: IpAddr) {
    if bound.is_loopback() {
        eprintln!("kafkasim: only this machine can connect; --bind lets others in");
    } else {
        eprintln!("kafkasim: open to everybody who reaches {bound}: there are no passwords here");
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use scenarios::model::{Distribution, Micros};

    use super::*;
    use crate::cli::args::{Cli, Command};

    /// What a frame and a sync take.
    fn latencies(speed_limit: &str) -> [Distribution; 3] {
        let scenario = concat!(env!("CARGO_MANIFEST_DIR"), "/../scenarios/quickstart.toml");
        let words = ["kafkasim", "serve", scenario, "--speed-limit", speed_limit];
        let Command::Serve(args) = Cli::parse_from(words).command else { panic!("it is `serve`") };
        let (plan, _) = plan(&args, &origin(&args).unwrap()).unwrap();
        [plan.network.latency, plan.disk.write, plan.disk.fsync]
    }

    #[test]
    fn without_a_speed_limit_network_and_disks_add_nothing() {
        let at_once = Distribution::Constant { value: Micros(0) };
        assert!(latencies("scenario").iter().all(|latency| *latency != at_once));
        assert!(latencies("none").iter().all(|latency| *latency == at_once));
    }
}
