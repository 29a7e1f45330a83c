//! The faults that a configuration was shown to survive: `kafkasim.certificate/2`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Anomaly, Seed};

/// The result of `kafkasim certify`, which injects each fault type in every distinct cluster state of one
/// run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Certificate {
    /// Always `kafkasim.certificate/2`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.certificate/2")))]
    pub schema: String,
    /// The name of the scenario that supplied the cluster and the clients.
    pub scenario: String,
    /// The seed of the run.
    pub seed: Seed,
    /// The duration of each fault, in microseconds. A power loss of all machines lasts one second, and a
    /// fault from the scenario file lasts as long as the file says.
    #[serde(default)]
    pub fault_duration_us: u64,
    /// Whether the cluster migrates to KRaft, so that each fault was injected at every stage of the migration
    /// instead of in every distinct cluster state. Omitted if it does not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_migration: bool,
    /// The results, one for each fault type.
    pub results: Vec<FaultTypeResult>,
    /// The configs that are set but not simulated, each as `section: name`. Omitted if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unmodelled: Vec<String>,
}

/// The worst results of all runs in which `kafkasim certify` injected one fault type.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FaultTypeResult {
    /// The name of the fault type, e.g. `any 1 crash`.
    pub fault_type: String,
    /// The number of runs: the possible targets of the fault, multiplied by the times at which it was
    /// injected.
    pub runs: u64,
    /// The number of times at which the fault was not injected, because it had already been injected in the
    /// same cluster state.
    pub skipped_points: u64,
    /// The number of runs that ended early because, soon after the fault, they reached the state that an
    /// earlier run had at the same time.
    #[serde(default)]
    pub converged_runs: u64,
    /// The length of the period in which the fault was injected, in microseconds from the start of the
    /// clients.
    #[serde(default)]
    pub span_us: u64,
    /// Whether the fault was injected in every distinct cluster state.
    pub is_complete: bool,
    /// The reason why the fault type was not fully tested; null if it was.
    #[serde(default)]
    pub incomplete_reason: Option<String>,
    /// A violated check with its summary; null if none was violated.
    pub violation: Option<String>,
    /// For each explained anomaly, the largest number of application records that it affected in one run.
    pub anomalies: BTreeMap<Anomaly, u64>,
    /// The largest number of committed offsets and other internal records lost in one run.
    #[serde(default)]
    pub internal_records_lost: u64,
    /// The longest time for which a partition was unavailable for writes, in microseconds.
    pub write_unavailable_us: u64,
    /// The longest time for which a group made no progress in a partition, in microseconds.
    #[serde(default)]
    pub group_stall_us: u64,
    /// The largest number of records that were lost in producers' buffers or deleted early in one run.
    #[serde(default)]
    pub dropped_records: u64,
    /// The scenario file that reproduces the longest write unavailability; null if there was none.
    pub longest_outage_file: Option<String>,
    /// The scenario files that reproduce the worst case of each anomaly.
    pub files: Vec<String>,
}

/// The tolerance for comparing outages of two certificates: 10 means that one may be a tenth longer.
const TOLERANCE_DIVISOR: u64 = 10;
/// The longest write outage, in microseconds, that `certify --expect` never reports as a regression.
const SHORT_US: u64 = 1_000_000;

impl Certificate {
    /// Creates a certificate from the results of each fault type.
    pub fn new(
        scenario: &str,
        seed: Seed,
        fault_duration_us: u64,
        results: Vec<FaultTypeResult>,
    ) -> Certificate {
        let schema = <Self as crate::json::Document>::SCHEMA.to_owned();
        Certificate {
            schema,
            scenario: scenario.to_owned(),
            seed,
            fault_duration_us,
            is_migration: false,
            results,
            unmodelled: Vec::new(),
        }
    }

    /// Returns whether every fault type was injected in every distinct cluster state.
    pub fn is_complete(&self) -> bool {
        self.results.iter().all(|result| result.is_complete)
    }

    /// Lists the ways in which this certificate is weaker than `expected`: a fault type that was not fully
    /// tried, a new violation or anomaly, or a write outage that is more than 10 % longer.
    pub fn weaker_than(&self, expected: &Certificate) -> Vec<String> {
        let of = |wanted: &FaultTypeResult| {
            let Some(result) = self.results.iter().find(|result| result.fault_type == wanted.fault_type)
            else {
                return vec![format!("{}: not tried", wanted.fault_type)];
            };
            result
                .weaker_than(wanted)
                .into_iter()
                .map(|regressions| format!("{}: {regressions}", result.fault_type))
                .collect()
        };
        // A fault type that `expected` did not try sets no expectation.
        expected.results.iter().filter(|result| result.runs > 0).flat_map(of).collect()
    }
}

impl FaultTypeResult {
    fn weaker_than(&self, expected: &FaultTypeResult) -> Vec<String> {
        let mut regressions = Vec::new();
        if expected.is_complete && !self.is_complete {
            regressions.push("not all injection points were tried".to_owned());
        }
        if let (Some(violation), None) = (&self.violation, &expected.violation) {
            regressions.push(violation.clone());
        }
        let new_anomalies =
            self.anomalies.iter().filter(|(anomaly, _)| !expected.anomalies.contains_key(anomaly));
        regressions
            .extend(new_anomalies.map(|(anomaly, records)| format!("records {anomaly}: up to {records}")));
        if self.internal_records_lost > 0 && expected.internal_records_lost == 0 {
            regressions.push(format!(
                "committed offsets or internal records lost: up to {}",
                self.internal_records_lost
            ));
        }
        let bound = expected.write_unavailable_us + expected.write_unavailable_us / TOLERANCE_DIVISOR;
        if self.write_unavailable_us > bound.max(SHORT_US) {
            let seconds = |us: u64| us as f64 / 1e6;
            regressions.push(format!(
                "writes unavailable for up to {:.1}s instead of {:.1}s",
                seconds(self.write_unavailable_us),
                seconds(expected.write_unavailable_us)
            ));
        }
        regressions
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn result() -> FaultTypeResult {
        FaultTypeResult {
            fault_type: "any 1 crash".to_owned(),
            runs: 5,
            is_complete: true,
            write_unavailable_us: 9_000_000,
            ..FaultTypeResult::default()
        }
    }

    fn weaker(result: FaultTypeResult, expected: FaultTypeResult) -> Vec<String> {
        let certificate = |result| Certificate::new("a", Seed(1), 11_250_000, vec![result]);
        certificate(result).weaker_than(&certificate(expected))
    }

    #[test]
    fn an_equal_or_better_certificate_is_not_weaker() {
        let lossy = FaultTypeResult { anomalies: BTreeMap::from([(Anomaly::Lost, 3)]), ..result() };
        assert_eq!(weaker(result(), lossy.clone()), [""; 0]);
        assert_eq!(
            weaker(FaultTypeResult { write_unavailable_us: 9_900_000, ..result() }, result()),
            [""; 0]
        );
        let more = FaultTypeResult { anomalies: BTreeMap::from([(Anomaly::Lost, 30)]), ..result() };
        assert_eq!(weaker(more, lossy), [""; 0]);
    }

    #[test]
    fn each_kind_of_regression_is_reported() {
        let lossy = FaultTypeResult { anomalies: BTreeMap::from([(Anomaly::Lost, 3)]), ..result() };
        assert_eq!(weaker(lossy, result()), ["any 1 crash: records lost: up to 3"]);
        let internal_loss = FaultTypeResult { internal_records_lost: 2, ..result() };
        assert_eq!(
            weaker(internal_loss, result()),
            ["any 1 crash: committed offsets or internal records lost: up to 2"]
        );
        let slow = FaultTypeResult { write_unavailable_us: 30_000_000, ..result() };
        assert_eq!(
            weaker(slow, result()),
            ["any 1 crash: writes unavailable for up to 30.0s instead of 9.0s"]
        );
        let incomplete = FaultTypeResult { is_complete: false, ..result() };
        assert_eq!(weaker(incomplete, result()), ["any 1 crash: not all injection points were tried"]);
        let wrong = FaultTypeResult { violation: Some("two leaders".to_owned()), ..result() };
        assert_eq!(weaker(wrong, result()), ["any 1 crash: two leaders"]);
        let other = FaultTypeResult { fault_type: "other".to_owned(), ..result() };
        assert_eq!(weaker(other, result()), ["any 1 crash: not tried"]);
        let untried = FaultTypeResult { runs: 0, write_unavailable_us: 0, ..result() };
        assert_eq!(weaker(result(), untried), [""; 0]);
    }
}
