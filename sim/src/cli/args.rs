//! What can be typed.

use std::num::NonZeroUsize;
use std::path::PathBuf;

use clap::{Args, Parser, Subcommand, ValueEnum};
use clap_complete::Shell;

use super::exit::Exit;
use crate::report::{TraceLevel, tool};

const ABOUT: &str = "A deterministic cluster simulator of Apache Kafka";
const LONG_ABOUT: &str = "\
A deterministic cluster simulator of Apache Kafka: brokers, controllers, producers and consumers run in one process under a \
simulated network, clock and disk that are a pure function of a seed. A scenario file says what the cluster is and what \
breaks; checkers watch every step; the report says what held, what broke and how to see it again.";

/// What one needs first, for whoever does not know yet what to type.
pub const START: &str = "\
Begin with one of these:
  kafkasim run replaced-disk         a question that nobody guesses right, and its answer
  kafkasim promises FILE.toml        what a configuration promises, without running it
  kafkasim list scenarios            what else there is to run";

const SERVED_MEMORY: &str = "\
Examples:
  kafkasim serve
  kafkasim serve failover/leader-crash --port 19092 --report kafkasim-out
  kafkasim serve --set broker.config.log.retention.bytes=100000000 --set broker.config.log.segment.bytes=10000000

Memory: brokers read from memory, with --data-dir too, so that every replica of every record takes some until retention removes \
it. Kafka's defaults keep a week, in segments of 1 GB that go as a whole: the last example keeps 100 MB of each replica. \
--html keeps everything that happens until the end.";

/// The command line.
#[derive(Debug, Parser)]
#[command(name = "kafkasim", version = tool().build(), about = ABOUT, long_about = LONG_ABOUT, before_help = START, after_long_help = Exit::table(), propagate_version = true)]
pub struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
    /// Colours on the terminal [NO_COLOR is respected].
    #[arg(long, global = true, value_enum, default_value_t = Colour::Auto)]
    pub color: Colour,
}

/// When to use colours.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Colour {
    /// If standard output is a terminal.
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}

/// How results are printed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For people.
    Human,
    /// Exactly one JSON document on standard output and nothing else.
    Json,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Run one scenario: one seed, or a range of seeds.
    #[command(
        arg_required_else_help = true,
        after_help = "Examples:\n  kafkasim run scenarios/quickstart.toml\n  kafkasim run quickstart --seeds 1..20\n  kafkasim run recipes/P05-unclean-election --variant safe --seed 7 --format json"
    )]
    Run(RunArgs),
    /// Say what a configuration promises, without running it: what survives which trouble, and which setting prevents it.
    #[command(
        arg_required_else_help = true,
        after_help = "Examples:\n  kafkasim promises scenarios/quickstart.toml\n  kafkasim promises quickstart --set topic.orders.config.min.insync.replicas=1"
    )]
    Promises(PromisesArgs),
    /// Run ksqlDB's SQL on records in files, as Kafka Streams would, without a cluster.
    #[command(
        arg_required_else_help = true,
        after_help = "Examples:\n  kafkasim sql 'SELECT shop, SUM(amount) FROM orders GROUP BY shop' --topic-file orders.jsonl"
    )]
    Sql(super::sql::SqlArgs),
    /// Run every scenario of a directory, all variants, over a range of seeds.
    #[command(after_help = super::suite::HELP)]
    Suite(super::suite::SuiteArgs),
    /// Make one report of the shards of a suite. A missing shard or seed, another suite or version: exit code 5.
    #[command(
        arg_required_else_help = true,
        after_help = "Example:\n  kafkasim merge kafkasim-out --junit junit.xml"
    )]
    Merge(super::merge::MergeArgs),
    /// Compare configurations on equal seeds: what each loses, how long it stands still, and which nobody should choose. What a
    /// setting permits is an answer (exit code 0).
    #[command(arg_required_else_help = true, after_help = super::sweep::HELP)]
    Sweep(super::sweep::SweepArgs),
    /// See a run again: from its report, or from a scenario and a seed.
    #[command(
        arg_required_else_help = true,
        after_help = "Examples:\n  kafkasim replay kafkasim-out/quickstart/seed-1/report.json\n  kafkasim replay quickstart --seed 1 --until 12s --trace info\n  kafkasim replay quickstart --at 18.33s\n  kafkasim replay kafkasim-out/suite.json --html suite.html"
    )]
    Replay(ReplayArgs),
    /// Cut a scenario down to what is needed to see the same again: a failing seed that fits on a screen.
    #[command(
        arg_required_else_help = true,
        after_help = "Examples:\n  kafkasim shrink kafkasim-out/replaced-disk/seed-1/report.json\n  kafkasim shrink museum/swarm-replication --set 'defects=[\"R01\"]' --time 1m"
    )]
    Shrink(ShrinkArgs),
    /// Say why a run went wrong: by which events, when it became inevitable, and what would have prevented it.
    #[command(
        arg_required_else_help = true,
        after_help = "Examples:\n  kafkasim explain replaced-disk\n  kafkasim explain recipes/P01-acks-one --runs 50 --html why.html"
    )]
    Explain(ExplainArgs),
    /// Compare two runs: the first event that differs and why, and what differs in the result. Exit code 1 if anything does.
    #[command(
        arg_required_else_help = true,
        after_help = "Examples:\n  kafkasim diff replaced-disk replaced-disk@two-in-sync\n  kafkasim diff quickstart:1 quickstart:2\n  kafkasim diff quickstart quickstart --set fault.0.for=5s"
    )]
    Diff(DiffArgs),
    /// Keep what was found as small scenarios, and see which still show it.
    #[command(
        arg_required_else_help = true,
        after_help = "Examples:\n  kafkasim regress add kafkasim-out/replaced-disk/seed-1/report.json --name new-disk\n  kafkasim regress run"
    )]
    Regress(RegressArgs),
    /// Serve a cluster to clients that speak Kafka, in real time; the faults of a scenario strike it.
    #[command(
        after_help = "Examples:\n  kafkasim serve\n  kafkasim serve failover/leader-crash --port 19092 --report kafkasim-out",
        after_long_help = SERVED_MEMORY
    )]
    Serve(ServeArgs),
    /// Judge what the clients of a real cluster were told: our JSON lines, or a history of Jepsen.
    #[command(
        arg_required_else_help = true,
        after_help = "Examples:\n  kafkasim check history.jsonl\n  kafkasim check store/latest/history.edn --tolerate unseen --format json"
    )]
    Check(super::check::CheckArgs),
    /// Write the scenario of a real cluster, from its files or by asking it, with five questions worth asking.
    #[command(
        arg_required_else_help = true,
        after_help = "Examples:\n  kafkasim init --from server.properties --from producer.properties\n  kafkasim init --bootstrap localhost:9092 --topic orders"
    )]
    Init(super::init::InitArgs),
    /// Run a scenario's clients against a real cluster, and judge what they are told. Your command carries out the faults.
    #[command(
        arg_required_else_help = true,
        after_help = "Examples:\n  kafkasim drive quickstart --bootstrap localhost:9092 --no-faults --time 10s\n  kafkasim drive quickstart --bootstrap localhost:9092 --on-fault ./fault.sh"
    )]
    Drive(super::drive::DriveArgs),
    /// List what exists: scenarios, checks, faults, defects, configs.
    #[command(arg_required_else_help = true)]
    List(ListArgs),
    /// Print a built-in scenario, to read it or to edit a copy.
    #[command(
        arg_required_else_help = true,
        after_help = "Example:\n  kafkasim show quickstart > my-scenario.toml"
    )]
    Show(ShowArgs),
    /// Print a JSON Schema: of scenario files or of reports.
    #[command(arg_required_else_help = true)]
    Schema(SchemaArgs),
    /// Print what completes commands in your shell, e.g. `source <(kafkasim completions bash)`.
    #[command(arg_required_else_help = true)]
    Completions(CompletionsArgs),
    /// Plant every known bug: is each caught, and how soon by random faults?
    #[command(
        after_help = "Examples:\n  kafkasim museum --campaigns 0\n  kafkasim museum --only R06 --format json"
    )]
    Museum(MuseumArgs),
    /// Say what a cluster survives: tries every kind of trouble at every distinct moment of a run. What a setting permits is an answer
    /// (exit code 0); with --expect whatever is weaker than before is not (1).
    #[command(
        arg_required_else_help = true,
        after_help = "Examples:\n  kafkasim certify quickstart\n  kafkasim certify quickstart --set topic.orders.config.min.insync.replicas=1 --expect certificate.json"
    )]
    Certify(CertifyArgs),
    /// Look for a way to lose something: continues runs by short sequences of moves, from where something is in motion.
    #[command(
        arg_required_else_help = true,
        after_help = "Examples:\n  kafkasim explore quickstart --time 5m\n  kafkasim explore recipes/P01-acks-one --runs 1000"
    )]
    Explore(ExploreArgs),
    /// Run random plans: any legal cluster, any faults. What looks wrong leaves a file that shows it again.
    #[command(
        after_help = "Examples:\n  kafkasim soak --time 10m\n  kafkasim soak --kind safe --plans 1000 --first 5000"
    )]
    Soak(SoakArgs),
    /// Measure speed: figures per CPU-second, as ratios within one run.
    Bench(BenchArgs),
}

/// How a scenario is chosen and changed.
#[derive(Debug, Clone, Args)]
pub struct Selection {
    /// A scenario file, or the name of a shipped one such as `failover/leader-crash`.
    pub scenario: String,
    /// Run this variant of the scenario.
    #[arg(long)]
    pub variant: Option<String>,
    /// Override one value, e.g. `topic.orders.config.min.insync.replicas=1` (repeatable).
    #[arg(long = "set", value_name = "PATH=VALUE")]
    pub set: Vec<String>,
}

/// The `-j` option of every command that runs simulations in parallel.
#[derive(Debug, Clone, Copy, Args)]
pub struct Jobs {
    /// Number of simulations to run in parallel [default: the number of cores].
    #[arg(short = 'j', long, value_name = "N", value_parser = job_count)]
    jobs: Option<NonZeroUsize>,
}

impl Jobs {
    /// Returns the number of workers. The default respects CPU affinity and container limits.
    pub fn count(self) -> usize {
        self.jobs.or_else(|| std::thread::available_parallelism().ok()).map_or(1, NonZeroUsize::get)
    }
}

fn job_count(text: &str) -> Result<NonZeroUsize, &'static str> {
    text.parse().map_err(|_| "expected a number of at least 1; omit -j to use all cores")
}

/// Where a page for browsers goes.
#[derive(Debug, Clone, Args)]
pub struct PageArgs {
    /// Write what happened as a page too: one HTML file that needs nothing else.
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
    /// Show the page.
    #[arg(long, requires = "html")]
    pub open: bool,
}

/// `run`.
#[derive(Debug, Args)]
pub struct RunArgs {
    #[command(flatten)]
    pub selection: Selection,
    /// The seed [default: the scenario's own, else 1].
    #[arg(long, value_name = "N", conflicts_with = "seeds")]
    pub seed: Option<u64>,
    /// A range of seeds, both ends included.
    #[arg(long, value_name = "A..B")]
    pub seeds: Option<SeedRange>,
    /// Stop at this simulated time, e.g. `12s`.
    #[arg(long, value_name = "T")]
    pub until: Option<String>,
    /// Where reports go: `<DIR>/<scenario>[@variant]/seed-<N>/`.
    #[arg(long, value_name = "DIR", default_value = "kafkasim-out")]
    pub out: PathBuf,
    /// How the result is printed.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    pub format: Format,
    #[command(flatten)]
    pub page: PageArgs,
    /// Say everything: each check, failover and group.
    #[arg(short = 'v', long)]
    pub verbose: bool,
    /// Run every seed twice and compare the fingerprints; the first diverging event is shown.
    #[arg(long)]
    pub determinism_check: bool,
    #[command(flatten)]
    pub jobs: Jobs,
    /// Faults are planned but never delivered: every run must then be inconclusive.
    #[arg(long, hide = true)]
    pub inert_faults: bool,
}

/// `promises`.
#[derive(Debug, Args)]
pub struct PromisesArgs {
    #[command(flatten)]
    pub selection: Selection,
    /// How the result is printed.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    pub format: Format,
}

/// A run that was or could be.
#[derive(Debug, Args)]
pub struct Again {
    /// A `report.json`, a scenario file, or the name of a shipped scenario.
    pub source: String,
    /// The seed, when the source is a scenario.
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// Run this variant, when the source is a scenario.
    #[arg(long)]
    pub variant: Option<String>,
    /// Override one value, when the source is a scenario (repeatable).
    #[arg(long = "set", value_name = "PATH=VALUE")]
    pub set: Vec<String>,
}

/// Something that went wrong in a run.
#[derive(Debug, Args)]
pub struct RedArgs {
    #[command(flatten)]
    pub again: Again,
    /// What this check found [default: what the file is about, else what a client could see, else the first].
    #[arg(long, value_name = "NAME")]
    pub check: Option<String>,
}

/// How long a scenario is shrunk, and where.
#[derive(Debug, Args)]
pub struct ShrinkBudget {
    /// At most so many smaller scenarios are run [default: until none is left to try].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub runs: Option<u64>,
    /// No run is begun after so much time, e.g. `10m`.
    #[arg(long, value_name = "T")]
    pub time: Option<String>,
    /// Where the smallest file so far is: `<DIR>/<scenario>.toml`, with a number if that is taken.
    #[arg(long, value_name = "DIR", default_value = "kafkasim-out/shrunk")]
    pub out: PathBuf,
}

/// `shrink`.
#[derive(Debug, Args)]
pub struct ShrinkArgs {
    #[command(flatten)]
    pub red: RedArgs,
    #[command(flatten)]
    pub budget: ShrinkBudget,
}

/// `explain`.
#[derive(Debug, Args)]
pub struct ExplainArgs {
    #[command(flatten)]
    pub red: RedArgs,
    /// How often the run is continued for each moment, setting and fault.
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = clap::value_parser!(u32).range(4..=100_000))]
    pub runs: u32,
    #[command(flatten)]
    pub jobs: Jobs,
    #[command(flatten)]
    pub page: PageArgs,
    /// Say everything: also the changes that do not help.
    #[arg(short = 'v', long)]
    pub verbose: bool,
    /// How the result is printed.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    pub format: Format,
}

/// `diff`.
#[derive(Debug, Args)]
pub struct DiffArgs {
    /// A `report.json`, or `SCENARIO[@VARIANT][:SEED]`.
    pub a: String,
    /// Another one.
    pub b: String,
    /// Override one value of B (repeatable).
    #[arg(long = "set", value_name = "PATH=VALUE")]
    pub set: Vec<String>,
    /// How the result is printed.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    pub format: Format,
}

/// `regress`.
#[derive(Debug, Args)]
pub struct RegressArgs {
    #[command(subcommand)]
    pub command: RegressCommand,
    /// Where regressions are kept.
    #[arg(long, global = true, value_name = "DIR", default_value = "scenarios/regressions")]
    pub dir: PathBuf,
}

/// What is done with regressions.
#[derive(Debug, Subcommand)]
pub enum RegressCommand {
    /// Shrink a red run, and keep it with the expectation that it shows the same.
    #[command(arg_required_else_help = true)]
    Add {
        #[command(flatten)]
        red: RedArgs,
        /// What it is called, after its number [default: as its check].
        #[arg(long, value_parser = file_stem)]
        name: Option<String>,
        #[command(flatten)]
        budget: ShrinkBudget,
    },
    /// Say which still show what they were kept for: on their own seed, else on another.
    Run {
        #[command(flatten)]
        jobs: Jobs,
    },
    /// Move those away that `run` calls gone. Those that expect a pass, or violate anything, stay.
    Prune {
        #[command(flatten)]
        jobs: Jobs,
        /// Where they go.
        #[arg(long, value_name = "DIR", default_value = "kafkasim-out/pruned")]
        out: PathBuf,
    },
}

fn file_stem(text: &str) -> Result<String, &'static str> {
    let is_plain = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c));
    is_plain.then(|| text.to_owned()).ok_or("expected letters, digits, - and _, such as lost-after-restart")
}

/// `replay`.
#[derive(Debug, Args)]
pub struct ReplayArgs {
    #[command(flatten)]
    pub again: Again,
    /// Stop at a simulated time (`12s`) or at an event number (`151002`).
    #[arg(long, value_name = "T|EVENT")]
    pub until: Option<String>,
    /// Print the whole cluster as it was at a simulated time (`18.33s`) or after an event (`53212`).
    #[arg(long, value_name = "T|EVENT", conflicts_with_all = ["trace", "format"])]
    pub at: Option<String>,
    /// Go on from there, back and forth.
    #[arg(long, requires = "at")]
    pub step: bool,
    /// How much of the trace to print.
    #[arg(long, value_enum, default_value_t = TraceLevel::Info)]
    pub trace: TraceLevel,
    #[command(flatten)]
    pub page: PageArgs,
    /// Write what happened for Chrome's trace viewers too, such as ui.perfetto.dev.
    #[arg(long, value_name = "FILE")]
    pub perfetto: Option<PathBuf>,
    /// Say everything: each check, failover and group.
    #[arg(short = 'v', long)]
    pub verbose: bool,
    /// How the result is printed.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    pub format: Format,
}

/// How fast network and disks of a served cluster are.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum SpeedLimit {
    /// As the scenario says: a message between brokers takes 0.4 ms and a sync 1 ms if it says nothing.
    Scenario,
    /// As fast as this machine. Faults still slow them down.
    None,
}

/// `serve`.
#[derive(Debug, Args)]
pub struct ServeArgs {
    /// A scenario file, or the name of a shipped one [default: three brokers and no faults].
    pub scenario: Option<String>,
    /// This variant of the scenario.
    #[arg(long, requires = "scenario")]
    pub variant: Option<String>,
    /// Override one value, e.g. `broker.config.min.insync.replicas=2` (repeatable).
    #[arg(long = "set", value_name = "PATH=VALUE")]
    pub set: Vec<String>,
    /// How many brokers.
    #[arg(long, value_name = "N")]
    pub brokers: Option<u32>,
    /// Port of the first broker; the others have the next ones. 0: whatever is free.
    #[arg(long, value_name = "P", default_value_t = 9092)]
    pub port: u16,
    /// The address on which brokers listen. Whoever reaches it can do everything.
    #[arg(long, value_name = "IP", default_value = "127.0.0.1")]
    pub bind: String,
    /// The host name that brokers tell their clients [default: the address of --bind].
    #[arg(long, value_name = "HOST")]
    pub advertise: Option<String>,
    /// Keep what brokers store in this directory too, for the next time. It stays in memory as well.
    #[arg(long, value_name = "DIR")]
    pub data_dir: Option<PathBuf>,
    /// Are network and disks of the brokers as slow as the scenario says?
    #[arg(long, value_enum, default_value_t = SpeedLimit::Scenario)]
    pub speed_limit: SpeedLimit,
    /// Write the report into this directory too.
    #[arg(long, value_name = "DIR")]
    pub report: Option<PathBuf>,
    #[command(flatten)]
    pub page: PageArgs,
}

/// `list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// What to list.
    #[arg(value_enum)]
    pub what: Listable,
    /// How it is printed.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    pub format: Format,
}

/// What can be listed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Listable {
    /// Shipped scenarios with their variants.
    Scenarios,
    /// Properties that are checked, each with its source.
    Checks,
    /// Faults that a scenario can inject.
    Faults,
    /// Facts of nodes at which a fault can strike (`on`).
    Points,
    /// Known bugs that a scenario can turn on.
    Defects,
    /// Kafka configs: default, type, unit, effect.
    Configs,
    /// Where a client is answered otherwise than by Apache Kafka, and why.
    Differences,
}

/// Arguments of `show`.
#[derive(Debug, Args)]
pub struct ShowArgs {
    /// The name of a built-in scenario, as `kafkasim list scenarios` prints it.
    pub scenario: String,
}

/// `schema`.
#[derive(Debug, Args)]
pub struct SchemaArgs {
    /// Which schema.
    #[arg(value_enum)]
    pub what: SchemaKind,
}

/// Which JSON Schema to print.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum SchemaKind {
    /// Scenario files.
    Scenario,
    /// `report.json`.
    Report,
    /// `suite.json`.
    Suite,
    /// `sweep.json`.
    Sweep,
    /// `run-meta.json`.
    RunMeta,
    /// The output of `bench --json`.
    Bench,
    /// The output of `museum --format json`.
    Museum,
    /// The output of `check --format json`.
    HistoryReport,
    /// The output of `certify --format json`.
    Certificate,
    /// The output of `explain --format json`.
    Explanation,
    /// The output of `diff --format json`.
    Diff,
}

/// `certify`.
#[derive(Debug, Args)]
pub struct CertifyArgs {
    #[command(flatten)]
    pub selection: Selection,
    /// The seed of the run whose moments are tried [default: the scenario's own, else 1].
    #[arg(long, value_name = "N")]
    pub seed: Option<u64>,
    /// Tries only troubles whose names contain this; may be given several times.
    #[arg(long, value_name = "TEXT")]
    pub only: Vec<String>,
    /// Also tries every pair of them: the second one in each distinct state that the first leads to before it is over. These are many: see --only and --budget.
    #[arg(long)]
    pub twice: bool,
    /// The run is looked at for so long at most; it is over sooner when it shows nothing new.
    #[arg(long, value_name = "T", default_value = "30s")]
    pub window: String,
    /// How long each trouble lasts [default: a quarter longer than broker.session.timeout.ms].
    #[arg(long, value_name = "T")]
    pub outage: Option<String>,
    /// No further moment is tried after about so much CPU time for each job, e.g. `5m`; the lines say how far it got.
    #[arg(long, value_name = "T")]
    pub budget: Option<String>,
    /// An earlier certificate: whatever is weaker than there fails.
    #[arg(long, value_name = "FILE")]
    pub expect: Option<PathBuf>,
    #[command(flatten)]
    pub jobs: Jobs,
    /// Where the certificate and the files of what was found go: `<DIR>/<scenario>/`.
    #[arg(long, value_name = "DIR", default_value = "kafkasim-out/certify")]
    pub out: PathBuf,
    /// How the result is printed.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    pub format: Format,
}

/// `explore`.
#[derive(Debug, Args)]
pub struct ExploreArgs {
    #[command(flatten)]
    pub selection: Selection,
    /// How many runs, at least [default: 1000, or as many as --time allows].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub runs: Option<u64>,
    /// Nothing is begun after so much time, e.g. `10m`.
    #[arg(long, value_name = "T")]
    pub time: Option<String>,
    /// The first seed; the next starts have the next ones.
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    pub first: u64,
    #[command(flatten)]
    pub jobs: Jobs,
    /// Where the files of finds go: `<DIR>/<scenario>/`.
    #[arg(long, value_name = "DIR", default_value = "kafkasim-out/explore")]
    pub out: PathBuf,
}

/// `completions`.
#[derive(Debug, Args)]
pub struct CompletionsArgs {
    /// Which shell.
    #[arg(value_enum)]
    pub shell: Shell,
}

/// `museum`.
#[derive(Debug, Args)]
pub struct MuseumArgs {
    /// Campaigns of random faults for each defect; 0: directed scenarios only.
    #[arg(long, value_name = "N", default_value_t = 20)]
    pub campaigns: u64,
    /// Seeds after which a campaign gives up.
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    pub seed_limit: u64,
    /// Seeds on which each directed scenario must be red and its control green, both ends included.
    #[arg(long, value_name = "A..B", default_value = "1..20")]
    pub seeds: SeedRange,
    /// Only defects whose id begins with this or whose name contains it.
    #[arg(long, value_name = "TEXT")]
    pub only: Option<String>,
    #[command(flatten)]
    pub jobs: Jobs,
    /// How the result is printed.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    pub format: Format,
}

/// `soak`.
#[derive(Debug, Args)]
pub struct SoakArgs {
    /// How many plans [default: 500, or as many as --time allows].
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub plans: Option<u64>,
    /// No plan is begun after so much time, e.g. `10m`.
    #[arg(long, value_name = "T")]
    pub time: Option<String>,
    /// The first seed; the next plans have the next ones.
    #[arg(long, value_name = "SEED", default_value_t = 1)]
    pub first: u64,
    /// Only plans of this kind [default: both in turn].
    #[arg(long, value_enum)]
    pub kind: Option<PlanKind>,
    #[command(flatten)]
    pub jobs: Jobs,
    /// Where the files of finds go.
    #[arg(long, value_name = "DIR", default_value = "kafkasim-out/soak")]
    pub out: PathBuf,
}

/// What a random plan is to show.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum PlanKind {
    /// A configuration that promises everything, and faults that it survives: nothing may go wrong.
    Safe,
    /// Any configuration and any faults: what goes wrong must be permitted by a setting.
    Any,
}

/// `bench`.
#[derive(Debug, Args)]
pub struct BenchArgs {
    /// Print one JSON document.
    #[arg(long)]
    pub json: bool,
    /// Only figures whose name contains this.
    #[arg(long, value_name = "TEXT")]
    pub only: Option<String>,
    /// Used by the memory figures: run one seed of this scene in this process, print its peak of memory, and exit.
    #[arg(long, hide = true, value_name = "SCENE")]
    pub one_run_of: Option<String>,
}

/// A range of seeds, both ends included: `1..20`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SeedRange {
    /// First seed.
    pub first: u64,
    /// Last seed.
    pub last: u64,
}

impl SeedRange {
    /// The seeds, in order.
    pub fn seeds(self) -> std::ops::RangeInclusive<u64> {
        self.first..=self.last
    }
}

impl std::str::FromStr for SeedRange {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let help = "expected A..B with A <= B, both ends included, such as 1..20";
        let (first, last) = text.split_once("..").ok_or(help)?;
        let last = last.strip_prefix('=').unwrap_or(last);
        let number = |s: &str| s.trim().parse::<u64>().map_err(|_| format!("{s:?} is not a seed: {help}"));
        let range = SeedRange { first: number(first)?, last: number(last)? };
        if range.first > range.last { Err(help.into()) } else { Ok(range) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::CommandFactory;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn every_jobs_option_defaults_to_the_number_of_cores() {
        fn check(command: &clap::Command) -> usize {
            let own = command.get_arguments().filter(|argument| argument.get_short() == Some('j'));
            let own = own.inspect(|argument| assert!(argument.get_default_values().is_empty(), "{command}"));
            own.count() + command.get_subcommands().map(check).sum::<usize>()
        }
        assert!(check(&Cli::command()) >= 10);
        assert_eq!(Jobs { jobs: None }.count(), std::thread::available_parallelism().unwrap().get());
        assert_eq!(Jobs { jobs: job_count("7").ok() }.count(), 7);
        assert!(job_count("0").is_err());
    }

    #[test]
    fn seed_ranges_include_both_ends() {
        let range: SeedRange = "3..5".parse().unwrap();
        assert_eq!(range.seeds().collect::<Vec<_>>(), [3, 4, 5]);
        assert!("5..3".parse::<SeedRange>().is_err());
        assert!("x..3".parse::<SeedRange>().unwrap_err().contains("\"x\" is not a seed"));
    }
}
