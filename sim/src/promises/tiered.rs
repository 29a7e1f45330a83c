//! The rules for tiered topics (KIP-405), with the known defects of Kafka 4.4.0.

use broker::config::TopicConfig;
use broker::defects::{DefectSet, TieringDefect};
use broker::time::Duration;
use reports::model::CauseKind::{
    Blocked, DivergentRemoteRead, SendFailed, StaleUploadOffset, TieringReenabled,
};
use reports::model::FailureMode::{self, MoveToObjectStore, ObjectStoreOutage};
use scenarios::model::{AlterTarget, ConfigMap, FaultAction, Operation};

use super::rules::{Rule, Setting, Settings, with_remedy};
use crate::plan::{Plan, PlannedTopic};

/// The failure modes that are reported only for tiered topics.
pub(super) const FAILURE_MODES: [FailureMode; 2] = [ObjectStoreOutage, MoveToObjectStore];

/// The settings of a topic that is tiered at some time.
pub(super) struct Tiered {
    defects: DefectSet,
    has_unclean_elections: bool,
    /// Whether `remote.log.delete.on.disable` is set at some time.
    may_be_turned_off: bool,
    /// The typical duration of a call to the store.
    latency: Duration,
    fetch_max_wait: Duration,
    /// The smallest disk size in the scenario.
    disk_bytes: Option<u64>,
}

impl Tiered {
    /// Returns the settings of a topic, or `None` if neither its config nor an operator makes it tiered.
    pub fn of(plan: &Plan, topic: &PlannedTopic, disk_bytes: Option<u64>) -> Option<Tiered> {
        let changes = plan.faults.iter().filter_map(|fault| match &fault.action {
            FaultAction::Operate {
                operation: Operation::Alter { whose: AlterTarget::Topic(name), config },
                ..
            } if *name == topic.name => Some(config),
            _ => None,
        });
        let parse = |values: &ConfigMap| TopicConfig::from_map(values).ok();
        let configs = || changes.clone().chain([&topic.config]).filter_map(parse);
        if !plan.has_tiered_storage() || !configs().any(|config| config.is_tiered) {
            return None;
        }
        Some(Tiered {
            defects: plan.defect_set(),
            has_unclean_elections: plan.topic_config(topic).unclean_leader_election,
            may_be_turned_off: configs().any(|config| config.deletes_on_disable),
            latency: Duration::from_micros(plan.infrastructure.tiered_storage.typical_latency().0),
            fetch_max_wait: plan.first_broker_config().remote_fetch_max_wait,
            disk_bytes,
        })
    }

    fn unclean_elections(&self, defect: TieringDefect) -> Option<Setting> {
        if !self.has_unclean_elections || self.defects.corrects(defect) {
            return None;
        }

        Some(with_remedy(
            "unclean.leader.election.enable=true in Kafka 4.4.0",
            "unclean.leader.election.enable=false",
        ))
    }
}

impl Settings for Tiered {
    fn records(&self) -> &'static str {
        "records"
    }
}

pub(super) const RULES: &[Rule<Tiered>] = &[
    Rule {
        modes: &[MoveToObjectStore],
        effect: "may be lost if tiered storage is turned off and on",
        setting: |topic| {
            if !topic.may_be_turned_off || topic.defects.corrects(TieringDefect::Reenabled) {
                return None;
            }

            Some(with_remedy(
                "remote.log.delete.on.disable=true in Kafka 4.4.0",
                "remote.log.copy.disable=true to pause uploads",
            ))
        },
        causes: &[TieringReenabled],
        source: "recipe P43",
    },
    Rule {
        modes: &[MoveToObjectStore],
        effect: "that an election has discarded may be read in place of later ones",
        setting: |topic| topic.unclean_elections(TieringDefect::DivergentRead),
        causes: &[DivergentRemoteRead],
        source: "recipe P44",
    },
    Rule {
        modes: &[ObjectStoreOutage],
        effect: "written after an unclean election may be deleted without an upload",
        setting: |topic| topic.unclean_elections(TieringDefect::StaleUploadOffset),
        causes: &[StaleUploadOffset],
        source: "recipe P45",
    },
    Rule {
        modes: &[MoveToObjectStore],
        effect: "may not reach consumers, which see no error",
        setting: |topic| {
            let (wait, latency) = (topic.fetch_max_wait.as_millis(), topic.latency.as_millis());
            if latency < wait {
                return None;
            }

            Some(with_remedy(
                format!("remote.fetch.max.wait.ms={wait}"),
                format!("remote.fetch.max.wait.ms above {latency}"),
            ))
        },
        causes: &[Blocked],
        source: "KIP-1018",
    },
    Rule {
        modes: &[ObjectStoreOutage],
        effect: "may fill the disks, because no retention deletes them before their upload",
        setting: |topic| {
            Some(with_remedy(
                format!("disks of {} bytes", topic.disk_bytes?),
                "disk space for the writes of the longest outage",
            ))
        },
        causes: &[SendFailed],
        source: "KIP-405",
    },
];
