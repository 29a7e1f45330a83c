//! Runs the user's `--on-fault` command, which injects a fault. `docs/guides/real-clusters.md` lists its variables.

use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::time::Duration;

use broker::collections::VecSet;
use broker::io::Address;
use scenarios::model::Verb;
use serde_json::json;

use super::Site;
use super::faults::FaultAction;
use super::resolver::Victim;
use crate::remote::Link;

/// A broker that does not respond within this time is considered down.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Returns the variables that describe a fault action to the command and in the history.
pub fn variables(action: &FaultAction, site: &Site) -> BTreeMap<&'static str, String> {
    let fault = &site.plan.faults[action.fault];
    let list = |victims: &VecSet<Victim>, word: &dyn Fn(Victim) -> Option<String>| {
        victims.iter().copied().filter_map(word).collect::<Vec<_>>().join(" ")
    };
    let node = |victim| if let Victim::Node(id) = victim { Some(id) } else { None };
    let id = |victim| node(victim).map(|id| id.to_string());
    let address = |victim| site.addresses.get(&node(victim)?).map(|at| format!("{}:{}", at.host, at.port));
    let client = |victim| {
        if let Victim::Client(host) = victim { Some(site.plan.host_name(host).to_owned()) } else { None }
    };
    BTreeMap::from([
        ("fault", fault.id.clone()),
        ("verb", fault.verb.word().to_owned()),
        ("action", if action.is_undo { "undo" } else { "strike" }.to_owned()),
        ("nodes", list(&action.victims, &id)),
        ("addresses", list(&action.victims, &address)),
        ("others", list(&action.others, &id)),
        ("clients", list(&(&action.victims | &action.others), &client)),
        ("detail", json!(fault.verb).to_string()),
        ("prefix", site.prefix.clone()),
    ])
}

/// Runs the command to completion, with its output redirected to standard error.
///
/// # Errors
///
/// Returns a message for the report if the command fails.
pub fn call(command: &str, variables: &BTreeMap<&str, String>) -> Result<(), String> {
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).stdin(Stdio::null()).stdout(std::io::stderr());
    shell.envs(variables.iter().map(|(name, value)| (format!("KAFKASIM_{}", name.to_uppercase()), value)));
    // Ctrl-C must reach only this process, not a broker that the command has started.
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut shell, 0);
    let why = match shell.status() {
        Ok(status) if status.success() => return Ok(()),
        Ok(status) => status.to_string(),
        Err(error) => error.to_string(),
    };
    Err(format!("--on-fault failed to {} fault {}: {why}", variables["action"], variables["fault"]))
}

/// Returns the addresses of the brokers that should be unreachable after this fault action.
pub fn silenced(action: &FaultAction, site: &Site) -> Vec<Address> {
    let silences = !action.is_undo
        && matches!(site.plan.faults[action.fault].verb, Verb::Crash { .. } | Verb::Pause { .. });
    let targeted =
        site.addresses.iter().filter(|(id, _)| silences && action.victims.contains(&Victim::Node(**id)));
    targeted.map(|(_, address)| address.clone()).collect()
}

/// Verifies that the given brokers are unreachable, since a command that hits the wrong machine also
/// succeeds.
///
/// # Errors
///
/// Returns a message for the report if one of them responds.
pub fn verify(fault: &str, silenced: &[Address]) -> Result<(), String> {
    match silenced.iter().find(|address| Link::open(address, TIMEOUT).is_ok()) {
        Some(at) => Err(format!(
            "fault {fault} had no effect: {}:{} still responds after --on-fault",
            at.host, at.port
        )),
        None => Ok(()),
    }
}
