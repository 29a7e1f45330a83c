//! The part of the `liveness` check that reports what never recovers because hosts stay out of service.

use broker::ids::{Offset, TopicPartition};
use state::Model;

use super::partitions;
use crate::anomaly::{Anomaly, AnomalyKind, Subject};
use crate::{Findings, WHOLE_TOPIC};

/// Reports a lost quorum, each process that failed and stays down, and each partition in use that stays
/// unwritable or keeps an ISR that its leader cannot change.
pub(super) fn report_unavailable(model: &Model, findings: &mut Findings) {
    let clients = model.out_of_service().filter(|(host, _)| !model.is_server(*host));
    let killed = clients
        .filter(|(host, _)| model.was_killed_by_probe(*host) && !model.fails_without_reason(*host))
        .count();
    findings.skip(
        killed as u64,
        "a liveness probe killed a client, so it is unknown whether the client would have recovered",
    );
    let mut report = |subject: Subject, location: TopicPartition| {
        let summary = format!("{} stays unavailable, which no fault or setting explains", location.topic);
        let anomaly = Anomaly::new(AnomalyKind::Unavailable, [subject.at(Offset::MAX - 1)], summary);
        findings.anomaly(anomaly.reported_under(location).with_record_count(1));
    };
    if model.is_quorum_lost_permanently() {
        report(Subject::Quorum, TopicPartition::new("the metadata quorum", WHOLE_TOPIC));
    }
    for (host, _) in model.out_of_service().filter(|(_, state)| state.failure.is_some()) {
        report(Subject::Client(host), TopicPartition::new(&*model.name(host), WHOLE_TOPIC));
    }
    for (index, log) in partitions(model) {
        let is_used = || !log.id.partition.topic.starts_with("__") || has_coordinator_in_use(index, model);
        if model.permanent_outage(log).is_some() && is_used() {
            report(Subject::Log(index), log.id.partition.clone());
        } else if log.resent_write.is_some() && is_used() {
            let TopicPartition { topic, partition } = &log.id.partition;
            let name = format!("AlterPartition for partition {partition} of {topic}");
            report(Subject::Isr(index), TopicPartition::new(name, WHOLE_TOPIC));
        }
    }
}

/// Returns whether a group or a transactional id of the scenario is stored in this log.
fn has_coordinator_in_use(log: usize, model: &Model) -> bool {
    let config = model.config();
    let mut ids = config.producers.iter().filter_map(|producer| producer.transactional_id.as_ref());
    config.groups.keys().any(|group| model.offsets_log(group) == Some(log))
        || ids.any(|id| model.transaction_log(id) == Some(log))
}

#[cfg(test)]
mod tests {
    use broker::trace::Observation;
    use plan::HostId;
    use plan::trace::WorldEvent;
    use reports::model::ProcessExit;
    use scenarios::model::FaultType;

    use crate::fixture::Outcome;
    use crate::fixture::{TraceBuilder, config};

    #[test]
    fn a_crash_loop_is_a_violation_if_the_broker_had_time_to_start() {
        for (ms, expected) in [(5_000, Outcome::Harm), (60_000, Outcome::Violated)] {
            let (mut trace, host) = (TraceBuilder::started(config()), HostId(2));
            trace.node(0, Observation::ControllerActive { epoch: 1, active: true });
            for n in 1..=3 {
                let (id, kind, what) = (ProcessExit::PROBE.to_owned(), FaultType::Crash, String::new());
                trace.world(2, WorldEvent::Started { incarnation: n }).wait(ms);
                trace.world(2, WorldEvent::FaultFired { id, n, kind, what, targets: vec![host] });
            }
            let failure = plan::trace::HostFailure::CrashLoop { error: ProcessExit::PROBE.to_owned() };
            trace.world(2, WorldEvent::OutOfService { host, failure: Some(failure) });
            let end = state::EndOfRun { settle_started: None, ..trace.end() };
            assert_eq!(trace.verdict_at(&end, "liveness").outcome(), expected, "{ms} ms");
        }
    }
}
