//! Runs the user's `--on-fault` command, which injects a fault. `docs/guides/real-clusters.md` lists its
//! variables.

use std::collections::BTreeMap;
use std::process::{Command, ExitStatus, Stdio};
use std::time::Duration;

use broker::collections::VecSet;
use broker::io::Address;
use scenarios::model::FaultAction;
use serde_json::json;

use super::TargetCluster;
use super::faults::FaultStep;
use super::resolver::ResolvedTarget;
use crate::remote::{BrokerConnection, ClientSecurity};

/// A broker that does not respond within this time is considered down.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The reason why the `--on-fault` command did not perform an action.
#[derive(Debug, thiserror::Error)]
pub enum HookError {
    /// The shell could not be started.
    #[error("--on-fault failed to {action}: {source}")]
    Start { action: String, source: std::io::Error },
    /// The command did not exit with status 0.
    #[error("--on-fault failed to {action}: {status}")]
    Exit { action: String, status: ExitStatus },
    /// A broker that the fault should have stopped still responds.
    #[error("fault {fault} had no effect: {}:{} still responds after --on-fault", .broker.host, .broker.port)]
    NoEffect { fault: String, broker: Address },
}

/// Returns the variables that describe a fault action to the command and in the history.
pub fn variables(action: &FaultStep, cluster: &TargetCluster) -> BTreeMap<&'static str, String> {
    let fault = &cluster.plan.faults[action.fault];
    let list = |victims: &VecSet<ResolvedTarget>, word: &dyn Fn(ResolvedTarget) -> Option<String>| {
        victims.iter().copied().filter_map(word).collect::<Vec<_>>().join(" ")
    };
    let node = |victim| if let ResolvedTarget::Node(id) = victim { Some(id) } else { None };
    let id = |victim| node(victim).map(|id| id.to_string());
    let address = |victim| cluster.addresses.get(&node(victim)?).map(|at| format!("{}:{}", at.host, at.port));
    let client = |victim| {
        if let ResolvedTarget::Client(host) = victim {
            Some(cluster.plan.host_name(host).to_owned())
        } else {
            None
        }
    };
    BTreeMap::from([
        ("fault", fault.id.clone()),
        ("verb", fault.action.fault_type().key().to_owned()),
        ("action", if action.is_undo { "undo" } else { "inject" }.to_owned()),
        ("nodes", list(&action.targets, &id)),
        ("addresses", list(&action.targets, &address)),
        ("others", list(&action.others, &id)),
        ("clients", list(&(&action.targets | &action.others), &client)),
        ("detail", json!(fault.action).to_string()),
        ("prefix", cluster.prefix.clone()),
    ])
}

/// Runs the command to completion, with its output redirected to standard error.
///
/// # Errors
///
/// Fails if the command cannot be started or does not succeed.
pub fn call(command: &str, variables: &BTreeMap<&str, String>) -> Result<(), HookError> {
    let mut shell = Command::new("sh");
    shell.args(["-c", command]).stdin(Stdio::null()).stdout(std::io::stderr());
    shell.envs(variables.iter().map(|(name, value)| (format!("KAFKASIM_{}", name.to_uppercase()), value)));
    // Ctrl-C must reach only this process, not a broker that the command has started.
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut shell, 0);
    match shell.status() {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(HookError::Exit { action: describe(variables), status }),
        Err(source) => Err(HookError::Start { action: describe(variables), source }),
    }
}

/// Returns what a call with these variables does, for example `inject fault stop`.
pub fn describe(variables: &BTreeMap<&str, String>) -> String {
    format!("{} fault {}", variables["action"], variables["fault"])
}

/// Returns the addresses of the brokers that should be unreachable after this fault action.
pub fn expected_down(action: &FaultStep, cluster: &TargetCluster) -> Vec<Address> {
    let stops_node = !action.is_undo
        && matches!(
            cluster.plan.faults[action.fault].action,
            FaultAction::Crash { .. } | FaultAction::Pause { .. }
        );
    let targeted = cluster
        .addresses
        .iter()
        .filter(|(id, _)| stops_node && action.targets.contains(&ResolvedTarget::Node(**id)));
    targeted.map(|(_, address)| address.clone()).collect()
}

/// Verifies that the given brokers are unreachable, since a command that hits the wrong machine also
/// succeeds.
///
/// # Errors
///
/// Fails if one of them responds.
pub fn verify(fault: &str, expected_down: &[Address], security: &ClientSecurity) -> Result<(), HookError> {
    match expected_down.iter().find(|address| BrokerConnection::open(address, security, TIMEOUT).is_ok()) {
        Some(broker) => Err(HookError::NoEffect { fault: fault.to_owned(), broker: broker.clone() }),
        None => Ok(()),
    }
}
