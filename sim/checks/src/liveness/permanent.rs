//! The part of the `liveness` check that reports what never recovers because hosts stay out of service.

use broker::ids::{Offset, TopicPartition};
use broker::transaction::TRANSACTION_STATE_TOPIC;

use super::partitions;
use crate::anomaly::{Anomaly, AnomalyKind, Subject};
use crate::{Findings, Model, WHOLE_TOPIC};

/// Reports a lost quorum, each process that failed and stays down, and each partition in use that stays
/// unwritable.
pub(super) fn report_unavailable(model: &Model, findings: &mut Findings) {
    let mut report = |subject: Subject, location: TopicPartition| {
        let summary = format!("{} stays unavailable", location.topic);
        let anomaly = Anomaly::new(AnomalyKind::Unavailable, [subject.at(Offset::MAX - 1)], summary);
        findings.anomaly(anomaly.reported_under(location).with_record_count(1));
    };
    if model.is_quorum_lost_permanently() {
        report(Subject::Quorum, TopicPartition::new("the metadata quorum", WHOLE_TOPIC));
    }
    for (host, _) in model.out_of_service().filter(|(_, state)| state.failure.is_some()) {
        report(Subject::Client(host), TopicPartition::new(&*model.name(host), WHOLE_TOPIC));
    }
    for (index, log) in partitions(model).filter(|(_, log)| model.permanent_outage(log).is_some()) {
        if !log.id.partition.topic.starts_with("__") || has_coordinator_in_use(index, model) {
            report(Subject::Log(index), log.id.partition.clone());
        }
    }
}

/// Returns whether a group or a transactional id of the scenario is stored in this log.
fn has_coordinator_in_use(log: usize, model: &Model) -> bool {
    let config = model.config();
    let mut ids = config.producers.iter().filter_map(|one| one.transactional_id.as_ref());
    config.groups.keys().any(|group| model.offsets_log(group) == Some(log))
        || ids.any(|id| model.coordinator_log(TRANSACTION_STATE_TOPIC, id) == Some(log))
}
