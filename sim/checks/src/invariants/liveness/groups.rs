//! `groups-read` (L-G1): in a healed cluster, a group with a running member reads its partitions.

use broker::collections::VecSet;
use broker::ids::{Offset, TopicPartition};
use plan::HostId;
use plan::history::HistoryEvent;
use plan::trace::{EventData, TraceEvent};
use state::ledger::{LedgerReader, ReaderProgress};
use state::{CheckerConfig, EndOfRun, GroupSpec, Model, ModelStep, SettleEnd};
use thiserror::Error;

use crate::anomaly::{AnomalyKind, ObservedAnomaly, Scope};
use crate::{Check, Findings, Interest};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum ReadViolation {
    #[error(
        "group {group} does not read {partition} from offset {offset}, expected it to: the cluster is healed, and \
         {member} runs and is idle"
    )]
    Stuck { group: String, partition: TopicPartition, offset: Offset, member: String },
}

/// Checks that a run does not end with readable records that wait for a group whose members run and are idle. What a
/// cause explains is left to `group-reads-all`, which counts the records. Source: L-G1.
#[derive(Debug, Default)]
pub struct GroupsRead {
    /// The partitions that a member's library has left paused.
    left_paused: VecSet<TopicPartition>,
}

impl GroupsRead {
    /// Returns whether the scenario has a simulated group.
    pub fn applies(config: &CheckerConfig) -> bool {
        config.has_groups() && !config.has_external_clients
    }
}

/// Returns a running member that subscribes to a topic, unless any member is still at work.
fn idle_member(group: &GroupSpec, topic: &str, model: &Model) -> Option<HostId> {
    let is_busy = |host: &HostId| {
        let client = model.client(*host);
        model.is_running(*host) && (client.is_processing || client.in_flight > 0)
    };
    let mut subscribers =
        group.subscriptions.iter().filter(|(_, topics)| topics.iter().any(|name| name == topic));
    let member = subscribers.find(|(host, _)| model.is_running(*host))?.0;
    (!group.members.iter().any(is_busy)).then_some(member)
}

/// Returns the first record that a group could read and has not passed.
fn first_waiting(group: &GroupSpec, log: usize, read: &ReaderProgress, model: &Model) -> Option<Offset> {
    let log = model.log(log);
    let unstable = model.first_unstable_offset(log).filter(|_| group.is_read_committed);
    let end = unstable.unwrap_or(Offset::MAX).min(log.committed.end());
    let from = read.done.end().max(read.advanced_to).max(read.start).max(log.start);
    log.first_readable(from, end, group.is_read_committed)
        .filter(|_| !log.is_deleted && model.is_writable(log))
}

impl Check for GroupsRead {
    fn interest(&self) -> Interest {
        Interest::GROUP_CLIENT.and(Interest::OTHER_CLIENT)
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, _model: &Model, _findings: &mut Findings) {
        if let EventData::Client(HistoryEvent::LeftPaused { partition }) = &event.data {
            self.left_paused.insert(partition.clone());
        }
    }

    fn finish(&mut self, end: &EndOfRun, model: &Model, findings: &mut Findings) {
        if !end.is_final() || !model.is_healed() {
            findings.not_checked = Some("the cluster was never fully healed");
            return;
        }
        for (id, group) in model.config().groups.iter().filter(|(id, _)| !model.is_on_other_cluster(id)) {
            findings.count_comparison(1);
            if end.settle != SettleEnd::Stuck {
                continue;
            }
            for (log, read) in model.ledger().reads_of(&LedgerReader::Group(id.as_str().into())) {
                let partition = &model.log(log).id.partition;
                let Some(member) = idle_member(group, &partition.topic, model) else { continue };
                let Some(offset) = first_waiting(group, log, read, model) else { continue };
                if self.left_paused.contains(partition) {
                    continue;
                }
                let member = model.name(member);
                let problem =
                    ReadViolation::Stuck { group: id.clone(), partition: partition.clone(), offset, member };
                let scopes = Scope::of_unread_by(id, log, offset..offset + 1, group.is_read_committed);
                let anomaly =
                    ObservedAnomaly::new(AnomalyKind::Unread, scopes, problem).in_group(id).in_log(log);
                findings.anomaly(anomaly.counted_elsewhere());
            }
        }
    }
}
