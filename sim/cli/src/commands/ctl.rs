//! `kafkasim ctl`: steers a served cluster through its control port.

use clap::{Args, Subcommand};
use serde_json::{Value, json};
use serve::control::{ControlClient, ControlError, DEFAULT_ADDRESS};

use super::support::screen::Screen;
use super::support::select;
use super::support::until::duration_us;
use super::{Exit, Failure};

const HELP: &str = "\
Exits with 2 if a fault has no effect or a condition does not hold in time. `verdict` exits as `serve` would.

Examples:
  kafkasim ctl fault crash='leader(orders/0)' for=5s
  kafkasim ctl fault 'expire={ group = \"billing\" }'
  kafkasim ctl wait 'lag(billing) == 0' --timeout 10s
  kafkasim ctl verdict";

/// The arguments of `ctl`.
#[derive(Debug, Args)]
#[command(after_help = HELP)]
pub struct CtlArgs {
    #[command(subcommand)]
    operation: Operation,
    /// The control.url that `serve --control` has printed.
    #[arg(long, global = true, env = "KAFKASIM_URL", hide_env_values = true)]
    #[arg(default_value = format!("http://{DEFAULT_ADDRESS}"))]
    url: String,
    /// The token that `serve` was given.
    #[arg(long, global = true, value_name = "SECRET", env = "KAFKASIM_TOKEN", hide_env_values = true)]
    token: Option<String>,
}

#[derive(Debug, Subcommand)]
enum Operation {
    /// Inject a fault, at once unless it has a trigger.
    Fault {
        /// The keys of a `[[fault]]` table. A value is TOML, or else text.
        #[arg(value_name = "KEY=VALUE", required = true)]
        keys: Vec<String>,
    },
    /// Undo all active faults, or those with these ids.
    Heal {
        #[arg(value_name = "ID")]
        faults: Vec<String>,
    },
    /// Wait until a condition holds.
    Wait {
        /// A condition of the scenario language.
        condition: String,
        /// How long to wait.
        #[arg(long, value_name = "DURATION", default_value = "30s")]
        timeout: String,
    },
    /// Print leaders, ISRs, assignments, offsets and lag as JSON.
    State,
    /// Report records that the application has processed.
    Processed {
        /// The application's group.id.
        group: String,
        /// The records, such as orders/0@17.
        #[arg(value_name = "TOPIC/PARTITION@OFFSET", required = true, value_parser = record)]
        records: Vec<Value>,
    },
    /// Report records that the application has sent, each once, with its final result.
    Sent {
        /// A name for the sending process.
        producer: String,
        /// The topic.
        topic: String,
        /// The value of each record, as text.
        #[arg(value_name = "VALUE", required = true)]
        values: Vec<String>,
        /// The key of the records, as text.
        #[arg(long)]
        key: Option<String>,
        /// The position of the first record among the producer's sends, which checks their order.
        #[arg(long, value_name = "N")]
        sequence: Option<u64>,
        /// The error with which the sends have failed.
        #[arg(long, value_name = "TEXT")]
        error: Option<String>,
    },
    /// Print the verdict so far.
    Verdict,
    /// Print the JSON report so far.
    Report,
    /// Print the HTML page of the run so far.
    Page,
    /// Replace the cluster with a new one on the same ports.
    Reset,
}

fn record(text: &str) -> Result<Value, &'static str> {
    let parse = || {
        let (partition, offset) = text.rsplit_once('@')?;
        let (topic, index) = partition.rsplit_once('/')?;
        Some(
            json!({ "topic": topic, "partition": index.parse::<u32>().ok()?, "offset": offset.parse::<u64>().ok()? }),
        )
    };
    parse().ok_or("expected TOPIC/PARTITION@OFFSET, such as orders/0@17")
}

/// Returns the TOML text of a fault's keys.
fn fault_table(keys: &[String]) -> Result<String, Failure> {
    let usage = |_| Failure::new(Exit::Usage, "expected KEY=VALUE, such as crash='leader(orders/0)' for=5s");
    let lines = select::parse_overrides(keys).map_err(usage)?.into_iter().map(|(key, value)| {
        let is_toml =
            value.starts_with(['{', '[', '"', '\'']) || serde_json::from_str::<Value>(&value).is_ok();
        format!("{key} = {}\n", if is_toml { value } else { Value::from(value).to_string() })
    });
    Ok(lines.collect())
}

/// Sends one request, and prints the result.
pub fn ctl(args: &CtlArgs, screen: &Screen) -> Result<Exit, Failure> {
    let client = ControlClient { url: &args.url, token: args.token.as_deref() };
    let post = |path, body: Value| client.send(path, Some(("application/json", body.to_string())));
    let text = match &args.operation {
        Operation::Fault { keys } => {
            fired(&client.send("/faults", Some(("application/toml", fault_table(keys)?)))?)
        }
        Operation::Heal { faults } => {
            fired(&post("/heal", json!({ "faults": (!faults.is_empty()).then_some(faults) }))?)
        }
        Operation::Wait { condition, timeout } => {
            let timeout_ms = duration_us("--timeout", timeout)? / 1_000;
            post("/wait", json!({ "condition": condition, "timeout_ms": timeout_ms }))
                .map(|_| String::new())?
        }
        Operation::Processed { group, records } => {
            post("/processed", json!({ "group": group, "records": records })).map(|_| String::new())?
        }
        Operation::Sent { producer, topic, values, key, sequence, error } => {
            let records: Vec<_> = (0..).zip(values).map(|(index, value)| {
                let sequence = sequence.map(|first| first.saturating_add(index));
                json!({ "topic": topic, "key": key, "value": value, "sequence": sequence, "error": error })
            }).collect();
            post("/sent", json!({ "producer": producer, "records": records })).map(|_| String::new())?
        }
        Operation::Reset => post("/reset", json!({})).map(|_| String::new())?,
        Operation::State => client.send("/state", None)?,
        Operation::Report => client.send("/report", None)?,
        Operation::Page => client.send("/page", None)?,
        Operation::Verdict => {
            let verdict: Value = serde_json::from_str(&client.send("/verdict", None)?).unwrap_or_default();
            screen.print(verdict["text"].as_str().unwrap_or_default())?;
            return Ok(verdict["exit_code"].as_i64().map_or(Exit::Io, |code| Exit::from_code(code as i32)));
        }
    };
    screen.print(&text)
}

/// Describes the response to a fault in one line that begins with its id.
fn fired(response: &str) -> String {
    let fault: Value = serde_json::from_str(response).unwrap_or_default();
    format!(
        "{}: {}\n",
        fault["id"].as_str().unwrap_or_default(),
        fault["description"].as_str().unwrap_or("pending")
    )
}

impl From<ControlError> for Failure {
    fn from(error: ControlError) -> Failure {
        let exit = match error {
            ControlError::InvalidUrl(_) | ControlError::Refused { status: 401 | 403, .. } => Exit::Usage,
            ControlError::Refused { status: 400, .. } => Exit::ScenarioInvalid,
            ControlError::Refused { status: 409, .. } => Exit::Inconclusive,
            ControlError::Refused { .. } | ControlError::Unreachable { .. } => Exit::Io,
        };
        Failure::new(exit, error.to_string().trim_end())
    }
}
