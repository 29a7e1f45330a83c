//! Tests of remedies on constructed traces.

use checks::fixture::TraceBuilder;
use checks::{Checker, Measurements};

use crate::{Diagnoser, Diagnosis};

/// Checks and diagnoses a trace.
pub fn diagnosed(trace: &TraceBuilder) -> (Measurements, Diagnosis) {
    let mut checker = Checker::new(trace.model().config().clone());
    let mut diagnoser = Diagnoser::default();
    for event in &trace.events {
        checker.observe(event, &mut diagnoser);
    }
    let mut results = checker.finish(&trace.end());
    let diagnosis = diagnoser.finish(&checker, &mut results, &trace.end());
    (results.measurements, diagnosis)
}
