//! The faults that a configuration was shown to survive: `kafkasim.certificate/1`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Anomaly, Seed};

/// The result of `kafkasim certify`, which injects each fault type in every distinct cluster state of one
/// run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Certificate {
    /// Always `kafkasim.certificate/1`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.certificate/1")))]
    pub schema: String,
    /// The name of the scenario that supplied the cluster and the clients.
    pub scenario: String,
    /// The seed of the run.
    pub seed: Seed,
    /// The duration of each fault, in microseconds. A power loss of all machines lasts one second, and a
    /// fault from the scenario file lasts as long as the file says.
    #[serde(default)]
    pub outage_us: u64,
    /// The results, one for each fault type.
    pub lines: Vec<CertificateLine>,
}

/// The result of certifying one fault type.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CertificateLine {
    /// The name of the fault type, e.g. `any 1 crash`.
    pub trouble: String,
    /// The number of runs: the possible targets times the distinct injection points.
    pub tried: u64,
    /// The number of injection points skipped because the cluster was in a state that had already been tried.
    pub merged: u64,
    /// The number of runs that ended early because, soon after the fault, they reached the state that an
    /// earlier run had at the same time.
    #[serde(default)]
    pub joined: u64,
    /// The length of the period that contains the injection points, in microseconds from the start of the
    /// clients.
    #[serde(default)]
    pub span_us: u64,
    /// Whether every distinct injection point was tried.
    pub is_complete: bool,
    /// The reason why the fault type was not fully tested; null if it was.
    #[serde(default)]
    pub gap: Option<String>,
    /// A violated check with its summary; null if none was violated.
    pub violation: Option<String>,
    /// For each permitted anomaly, the largest number of application records that it affected in one run.
    pub harm: BTreeMap<Anomaly, u64>,
    /// The largest number of committed offsets and other internal records lost in one run.
    #[serde(default)]
    pub internal: u64,
    /// The longest time for which a partition was unavailable for writes, in microseconds.
    pub standstill_us: u64,
    /// The scenario file that reproduces the longest write unavailability; null if there was none.
    pub slowest: Option<String>,
    /// The scenario files that reproduce the worst case of each anomaly.
    pub files: Vec<String>,
}

/// Outages that differ by at most one part in this many count as equal, because the injection points may
/// differ.
const TOLERANCE_DIVISOR: u64 = 10;
/// Outages up to this length, in microseconds, never make a certificate weaker.
const SHORT_US: u64 = 1_000_000;

impl Certificate {
    /// Creates a certificate from the results of each fault type.
    pub fn new(scenario: &str, seed: Seed, outage_us: u64, lines: Vec<CertificateLine>) -> Certificate {
        let schema = <Self as crate::json::Document>::SCHEMA.to_owned();
        Certificate { schema, scenario: scenario.to_owned(), seed, outage_us, lines }
    }

    /// Returns whether every injection point was tried for every fault type.
    pub fn is_complete(&self) -> bool {
        self.lines.iter().all(|line| line.is_complete)
    }

    /// Lists the ways in which this certificate is weaker than `expected`: a fault type that was not fully
    /// tried, a new violation or anomaly, or a write outage that is more than 10 % longer.
    pub fn weaker_than(&self, expected: &Certificate) -> Vec<String> {
        let of = |wanted: &CertificateLine| {
            let Some(line) = self.lines.iter().find(|line| line.trouble == wanted.trouble) else {
                return vec![format!("{}: not tried", wanted.trouble)];
            };
            line.weaker_than(wanted).into_iter().map(|how| format!("{}: {how}", line.trouble)).collect()
        };
        // A fault type that `expected` did not try sets no expectation.
        expected.lines.iter().filter(|line| line.tried > 0).flat_map(of).collect()
    }
}

impl CertificateLine {
    fn weaker_than(&self, expected: &CertificateLine) -> Vec<String> {
        let mut how = Vec::new();
        if expected.is_complete && !self.is_complete {
            how.push("not all injection points were tried".to_owned());
        }
        if let (Some(violation), None) = (&self.violation, &expected.violation) {
            how.push(violation.clone());
        }
        let new_anomalies = self.harm.iter().filter(|(anomaly, _)| !expected.harm.contains_key(anomaly));
        how.extend(new_anomalies.map(|(anomaly, records)| format!("records {anomaly}: up to {records}")));
        if self.internal > 0 && expected.internal == 0 {
            how.push(format!("committed offsets or internal records lost: up to {}", self.internal));
        }
        let bound = expected.standstill_us + expected.standstill_us / TOLERANCE_DIVISOR;
        if self.standstill_us > bound.max(SHORT_US) {
            let seconds = |us: u64| us as f64 / 1e6;
            how.push(format!(
                "writes unavailable for up to {:.1}s instead of {:.1}s",
                seconds(self.standstill_us),
                seconds(expected.standstill_us)
            ));
        }
        how
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn line() -> CertificateLine {
        CertificateLine {
            trouble: "any 1 crash".to_owned(),
            tried: 5,
            is_complete: true,
            standstill_us: 9_000_000,
            ..CertificateLine::default()
        }
    }

    fn weaker(line: CertificateLine, expected: CertificateLine) -> Vec<String> {
        let certificate = |line| Certificate::new("a", Seed(1), 11_250_000, vec![line]);
        certificate(line).weaker_than(&certificate(expected))
    }

    #[test]
    fn an_equal_or_better_certificate_is_not_weaker() {
        let lossy = CertificateLine { harm: BTreeMap::from([(Anomaly::Lost, 3)]), ..line() };
        assert_eq!(weaker(line(), lossy.clone()), [""; 0]);
        assert_eq!(weaker(CertificateLine { standstill_us: 9_900_000, ..line() }, line()), [""; 0]);
        let more = CertificateLine { harm: BTreeMap::from([(Anomaly::Lost, 30)]), ..line() };
        assert_eq!(weaker(more, lossy), [""; 0]);
    }

    #[test]
    fn each_kind_of_regression_is_reported() {
        let lossy = CertificateLine { harm: BTreeMap::from([(Anomaly::Lost, 3)]), ..line() };
        assert_eq!(weaker(lossy, line()), ["any 1 crash: records lost: up to 3"]);
        let internal_loss = CertificateLine { internal: 2, ..line() };
        assert_eq!(
            weaker(internal_loss, line()),
            ["any 1 crash: committed offsets or internal records lost: up to 2"]
        );
        let slow = CertificateLine { standstill_us: 30_000_000, ..line() };
        assert_eq!(weaker(slow, line()), ["any 1 crash: writes unavailable for up to 30.0s instead of 9.0s"]);
        let cut = CertificateLine { is_complete: false, ..line() };
        assert_eq!(weaker(cut, line()), ["any 1 crash: not all injection points were tried"]);
        let wrong = CertificateLine { violation: Some("two leaders".to_owned()), ..line() };
        assert_eq!(weaker(wrong, line()), ["any 1 crash: two leaders"]);
        let other = CertificateLine { trouble: "other".to_owned(), ..line() };
        assert_eq!(weaker(other, line()), ["any 1 crash: not tried"]);
        let untried = CertificateLine { tried: 0, standstill_us: 0, ..line() };
        assert_eq!(weaker(line(), untried), [""; 0]);
    }
}
