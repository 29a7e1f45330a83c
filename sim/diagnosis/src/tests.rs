//! Tests of remedies on hand-written traces.

use broker::time::Duration;
use broker::wire::ClientError;
use checks::fixture::{ConfigEdits, TraceBuilder, batch, config, values};
use checks::{Checker, Measurements};
use plan::history::Acks;
use plan::trace::CrashMode::{Power, Process, Wipe};

use crate::{Diagnoser, Diagnosis};

/// Checks and diagnoses a trace.
pub fn diagnosed(trace: &TraceBuilder) -> (Measurements, Diagnosis) {
    let (mut checker, mut diagnoser) = (Checker::new(trace.model().config().clone()), Diagnoser::default());
    for event in &trace.events {
        checker.observe(event, &mut diagnoser);
    }
    let mut results = checker.finish(&trace.end());
    let diagnosis = diagnoser.finish(&checker, &mut results, &trace.end());
    (results.measurements, diagnosis)
}

fn first_remedy(trace: &TraceBuilder) -> Option<String> {
    diagnosed(trace).1.remedies[0].1.prevented_by()
}

#[test]
fn acks_all_prevents_the_loss_of_an_unreplicated_write() {
    let mut trace = TraceBuilder::started(config().with_producer(|producer| producer.acks = Acks::Leader));
    trace.write(0, &[], batch(0, 2, 0, 1)).ack_as(Acks::Leader, 0, values(1..3));
    trace.crash(0, Process).elect(Some(1), 1, &[1, 2]).lead(1, 1, 0);
    assert_eq!(first_remedy(&trace).as_deref(), Some("acks=all"));
}

#[test]
fn a_flush_prevents_a_loss_unless_a_disk_is_lost() {
    for (modes, remedy) in [
        ([Power, Power], "flush.messages=1"),
        ([Wipe, Wipe], "min.insync.replicas=3"),
        ([Wipe, Power], "min.insync.replicas=3"),
    ] {
        let mut trace = TraceBuilder::started(config());
        trace.feature("eligible.leader.replicas.version", 1);
        trace.write(0, &[1, 2], batch(0, 2, 0, 1)).write(0, &[1, 2], batch(2, 2, 0, 2));
        trace.commit(0, 0, 0, 4).elect(Some(0), 0, &[0]);
        for (host, mode) in [1, 0].into_iter().zip(modes) {
            trace.crash(host, mode).open(host, 1, &[batch(0, 2, 0, 1)]).register(host);
        }
        trace.elect(Some(0), 1, &[0]).lead(0, 1, 2);
        assert_eq!(first_remedy(&trace).as_deref(), Some(remedy));
    }
}

#[test]
fn a_longer_timeout_is_no_remedy_for_a_deleted_topic() {
    for (is_deleted, remedy) in [(false, Some("delivery.timeout.ms=120000")), (true, None)] {
        let config =
            config().with_producer(|producer| producer.limits.delivery_timeout = Duration::from_secs(5));
        let mut trace = TraceBuilder::started(config);
        trace.send(values(3..5));
        if is_deleted {
            trace.delete_topic();
        }
        trace.wait(5_000).fail(ClientError::Timeout, values(3..5));
        assert_eq!(first_remedy(&trace).as_deref(), remedy);
    }
}
