//! What a configuration survives, tried out: `kafkasim.certificate/1`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Anomaly, Seed};

/// What `kafkasim certify` found: each kind of trouble, at every distinct moment of one run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Certificate {
    /// Always `kafkasim.certificate/1`.
    #[cfg_attr(test, schemars(extend("const" = "kafkasim.certificate/1")))]
    pub schema: String,
    /// The scenario whose cluster and clients were tried.
    pub scenario: String,
    /// The seed of the run.
    pub seed: Seed,
    /// How long a trouble lasts, in microseconds; a power loss of all machines lasts a second, and a fault of the file as long as that says.
    #[serde(default)]
    pub outage_us: u64,
    /// One per kind of trouble.
    pub lines: Vec<CertificateLine>,
}

/// One kind of trouble.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CertificateLine {
    /// Its name, e.g. `any 1 crash`.
    pub trouble: String,
    /// How often it was tried: whom it can befall, times the distinct moments.
    pub tried: u64,
    /// Moments before the trouble that were passed over because the cluster was in a state that had been tried.
    pub merged: u64,
    /// Of the tries, those that ended early: soon after the trouble they were in the very state of an earlier one, at the same time.
    #[serde(default)]
    pub joined: u64,
    /// The moments lie within so long a time from the start of the clients, in microseconds.
    #[serde(default)]
    pub span_us: u64,
    /// Every distinct moment was tried.
    pub is_complete: bool,
    /// Why the line says less than its name promises, in a few words; null if it does not.
    #[serde(default)]
    pub gap: Option<String>,
    /// A check that was violated, with one sentence; null if nothing was.
    pub violation: Option<String>,
    /// How many records of applications something happened to that a setting permits, at most, by what happened.
    pub harm: BTreeMap<Anomaly, u64>,
    /// How many committed offsets and other records of Kafka itself were lost, at most.
    #[serde(default)]
    pub internal: u64,
    /// The longest time in which a partition took no writes, in microseconds.
    pub standstill_us: u64,
    /// The scenario file that shows that standstill again; null if there was none.
    pub slowest: Option<String>,
    /// The scenario files that show the worst of each anomaly again.
    pub files: Vec<String>,
}

/// Standstills that differ by less than this part are alike: the moments at which they begin are not the same ones.
const ALIKE: u64 = 10;
/// And those that are shorter than this, in microseconds.
const SHORT_US: u64 = 1_000_000;

impl Certificate {
    /// A document of these lines.
    pub fn new(scenario: &str, seed: Seed, outage_us: u64, lines: Vec<CertificateLine>) -> Certificate {
        let schema = <Self as crate::json::Document>::SCHEMA.to_owned();
        Certificate { schema, scenario: scenario.to_owned(), seed, outage_us, lines }
    }

    /// Was everything tried?
    pub fn is_complete(&self) -> bool {
        self.lines.iter().all(|line| line.is_complete)
    }

    /// In what this one promises less than another, one sentence each: a trouble that was not tried, something that did not
    /// happen there, or a standstill that is longer by more than a tenth.
    pub fn weaker_than(&self, expected: &Certificate) -> Vec<String> {
        let of = |wanted: &CertificateLine| {
            let Some(line) = self.lines.iter().find(|line| line.trouble == wanted.trouble) else {
                return vec![format!("{}: not tried", wanted.trouble)];
            };
            line.weaker_than(wanted).into_iter().map(|how| format!("{}: {how}", line.trouble)).collect()
        };
        // What nobody tried promises nothing.
        expected.lines.iter().filter(|line| line.tried > 0).flat_map(of).collect()
    }
}

impl CertificateLine {
    fn weaker_than(&self, expected: &CertificateLine) -> Vec<String> {
        let mut how = Vec::new();
        if expected.is_complete && !self.is_complete {
            how.push("not every moment was tried".to_owned());
        }
        if let (Some(violation), None) = (&self.violation, &expected.violation) {
            how.push(violation.clone());
        }
        let news = self.harm.iter().filter(|(anomaly, _)| !expected.harm.contains_key(anomaly));
        how.extend(news.map(|(anomaly, records)| format!("records {anomaly}: up to {records}")));
        if self.internal > 0 && expected.internal == 0 {
            how.push(format!("committed offsets or internal records lost: up to {}", self.internal));
        }
        let bound = expected.standstill_us + expected.standstill_us / ALIKE;
        if self.standstill_us > bound.max(SHORT_US) {
            let seconds = |us: u64| us as f64 / 1e6;
            how.push(format!(
                "writes stand still for up to {:.1}s instead of {:.1}s",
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
    fn what_is_not_worse_is_not_weaker() {
        let lossy = CertificateLine { harm: BTreeMap::from([(Anomaly::Lost, 3)]), ..line() };
        assert_eq!(weaker(line(), lossy.clone()), [""; 0]);
        assert_eq!(weaker(CertificateLine { standstill_us: 9_900_000, ..line() }, line()), [""; 0]);
        let more = CertificateLine { harm: BTreeMap::from([(Anomaly::Lost, 30)]), ..line() };
        assert_eq!(weaker(more, lossy), [""; 0]);
    }

    #[test]
    fn every_way_to_promise_less_is_named() {
        let lossy = CertificateLine { harm: BTreeMap::from([(Anomaly::Lost, 3)]), ..line() };
        assert_eq!(weaker(lossy, line()), ["any 1 crash: records lost: up to 3"]);
        let forgetful = CertificateLine { internal: 2, ..line() };
        assert_eq!(
            weaker(forgetful, line()),
            ["any 1 crash: committed offsets or internal records lost: up to 2"]
        );
        let slow = CertificateLine { standstill_us: 30_000_000, ..line() };
        assert_eq!(weaker(slow, line()), ["any 1 crash: writes stand still for up to 30.0s instead of 9.0s"]);
        let cut = CertificateLine { is_complete: false, ..line() };
        assert_eq!(weaker(cut, line()), ["any 1 crash: not every moment was tried"]);
        let wrong = CertificateLine { violation: Some("two leaders".to_owned()), ..line() };
        assert_eq!(weaker(wrong, line()), ["any 1 crash: two leaders"]);
        let other = CertificateLine { trouble: "other".to_owned(), ..line() };
        assert_eq!(weaker(other, line()), ["any 1 crash: not tried"]);
        let untried = CertificateLine { tried: 0, standstill_us: 0, ..line() };
        assert_eq!(weaker(line(), untried), [""; 0]);
    }
}
