//! Completes the remedies of a topic. One setting can hide another: with one replica, `acks=1` does no harm, so
//! `replication.factor=3` alone is no remedy.

use std::fmt;

use reports::model::FailureMode;

use super::rules::{self, BrokenRule};
use super::settings::Log;
use super::{idle, racks, recovery, removal, timeouts};
use crate::history::Acks;
use crate::plan::ReplicationKeys;

/// One change to a configuration, as part of a remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Change {
    AcksAll,
    Idempotence,
    /// The name and the new value of the config for the replication factor.
    Replicas(&'static str, u32),
    /// The name and the new value of the config for the minimum ISR size.
    MinIsr(&'static str, u32),
    /// Three replicas in three racks, two of which must be in sync.
    ThreeRacks(ReplicationKeys),
    /// The description of a change that cannot reveal another risk.
    Other(String),
}

impl Change {
    fn apply(&self, log: &mut Log) {
        match self {
            Change::AcksAll => log.writer.config.acks = Acks::All,
            Change::Idempotence => log.writer.config.enable_idempotence = true,
            Change::Replicas(_, count) => log.replicas = *count,
            Change::MinIsr(_, count) => log.configured_min_isr = *count,
            Change::ThreeRacks(_) => (log.replicas, log.configured_min_isr, log.most_in_rack) = (3, 2, 1),
            Change::Other(_) => {}
        }
        log.min_isr = log.configured_min_isr.min(log.replicas);
    }
}

impl<Text: Into<String>> From<Text> for Change {
    fn from(text: Text) -> Change {
        Change::Other(text.into())
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Change::AcksAll => f.write_str("acks=all"),
            Change::Idempotence => f.write_str("enable.idempotence=true"),
            Change::Replicas(name, count) | Change::MinIsr(name, count) => write!(f, "{name}={count}"),
            Change::ThreeRacks(keys) => write!(f, "{}=3 across 3 racks with {}=2", keys.factor, keys.min_isr),
            Change::Other(text) => f.write_str(text),
        }
    }
}

/// Returns the rules that a topic breaks. The remedy of the last rule lists all needed changes, including changes
/// that become necessary only after earlier ones are applied.
pub(super) fn broken_rules(log: &Log, failure_mode: FailureMode) -> Vec<BrokenRule> {
    let broken = |log: &Log| {
        [rules::LOGS, racks::LOGS, recovery::LOGS, removal::LOGS, idle::LOGS, timeouts::LOGS]
            .map(|all| rules::broken(all, log, failure_mode))
            .concat()
    };
    let mut all = broken(log);
    let Some(last) = all.last_mut() else { return all };
    let (mut changed, mut applied) = (log.clone(), Vec::new());
    while let Some(rule) = broken(&changed).into_iter().find(|rule| !applied.contains(&rule.setting.remedy)) {
        for change in &rule.setting.remedy {
            change.apply(&mut changed);
        }
        applied.push(rule.setting.remedy);
    }
    last.setting.remedy = applied.concat();
    if changed.replicas > log.brokers {
        last.setting.remedy.push(Change::Other(format!("{} brokers", changed.replicas)));
    }
    all
}
