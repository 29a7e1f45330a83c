//! `throttling-legal` (KIP-13, KIP-219): a client is throttled only as much as its quota requires.

use std::collections::VecDeque;

use broker::collections::{VecMap, VecSet};
use broker::metadata::QuotaKey;
use broker::time::{Duration, Instant};
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, TraceEvent};
use state::{CheckerConfig, Model, ModelStep};
use thiserror::Error;

use crate::{Check, Findings, Interest, Problem};

/// The ways in which the check of this file can be violated.
#[derive(Debug, Error)]
enum QuotaViolation {
    #[error("throttles {client_id}, which has no {quota}")]
    ThrottledWithoutQuota { client_id: String, quota: &'static str },
    #[error(
        "throttles {client_id} for {ms} ms after {bytes} bytes, expected at most {max_ms} ms with \
         {quota}={rate}"
    )]
    ThrottledTooLong { client_id: String, ms: u64, bytes: u64, max_ms: u64, quota: &'static str, rate: u64 },
}

/// Checks that a client is throttled only while it has a quota, and no longer than it takes to
/// bring its recent traffic on that broker down to the quota. Source: KIP-13, KIP-219,
/// `QuotaUtils.throttleTime`.
#[derive(Debug, Default)]
pub struct ThrottlingLegal {
    /// The traffic by broker, client id and name of the quota.
    traffic: VecMap<(HostId, String, &'static str), Traffic>,
    reported: VecSet<HostId>,
}

/// The times and sizes, in bytes, of the requests or responses that can still count towards a quota.
#[derive(Debug, Default)]
struct Traffic {
    recent: VecDeque<(Instant, u64)>,
    bytes: u64,
}

impl Traffic {
    fn add(&mut self, now: Instant, bytes: u64) {
        self.recent.push_back((now, bytes));
        self.bytes += bytes;
    }

    fn expire(&mut self, now: Instant, window: Duration) {
        while let Some((_, bytes)) = self.recent.pop_front_if(|(at, _)| now - *at > window) {
            self.bytes -= bytes;
        }
    }
}

/// Returns the shortest and the longest time over which a broker measures a rate: one sample less and one
/// more than `quota.window.num`.
fn windows(config: &CheckerConfig) -> (Duration, Duration) {
    let of_nodes = |extra: i32| {
        config.nodes().map(move |node| {
            let samples = node.quota_window_num.saturating_add(extra) as u64;
            Duration::from_secs(samples * node.quota_window_size_seconds as u64)
        })
    };
    (of_nodes(-1).min().unwrap_or_default(), of_nodes(1).max().unwrap_or_default())
}

impl ThrottlingLegal {
    /// Records a broker's quota decision. Returns a problem if the throttle time is too long.
    fn check_broker(
        &mut self,
        broker: HostId,
        observation: &Observation,
        model: &Model,
    ) -> Option<QuotaViolation> {
        let &Observation::QuotaChecked { ref client_id, quota, bytes, throttle_time } = observation else {
            return None;
        };
        let config = model.config();
        let ms = throttle_time.as_millis() as u64;
        let Some(rate) = model.lowest_quota(broker, client_id, quota, model.now()) else {
            return if ms > 0 {
                Some(QuotaViolation::ThrottledWithoutQuota { client_id: client_id.clone(), quota })
            } else {
                None
            };
        };
        let (shortest, longest) = windows(config);
        let traffic = self.traffic.entry((broker, client_id.clone(), quota)).or_default();
        traffic.expire(model.now(), longest + model.clock_drift(broker, Instant::ZERO).1);
        let total = traffic.bytes + bytes;
        // A throttled Fetch returns no records and is not charged (KIP-219).
        if ms == 0 || quota != QuotaKey::ConsumerByteRate.name() {
            traffic.add(model.now(), bytes);
        }
        let most = (total * 1_000).div_ceil(rate).saturating_sub(shortest.as_millis() as u64);
        if ms <= most {
            return None;
        }

        Some(QuotaViolation::ThrottledTooLong {
            client_id: client_id.clone(),
            ms,
            bytes: total,
            max_ms: most,
            quota,
            rate,
        })
    }
}

impl Check for ThrottlingLegal {
    fn interest(&self) -> Interest {
        Interest::THROTTLED
    }

    fn observe(&mut self, event: &TraceEvent, _step: &ModelStep, model: &Model, findings: &mut Findings) {
        // Outside clients may set quotas that the plan does not know.
        let Some(host) = event.host else { return };
        if model.config().has_external_clients {
            return;
        }
        let EventData::Node(observation) = &event.data else { return };
        let problem = self.check_broker(host, observation, model);
        findings.count_comparison(1);
        if let Some(problem) = problem
            && self.reported.insert(host)
        {
            let problem = Problem::by(model.name(host), problem);
            findings.report(event, model, None, problem);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use scenarios::model::Operation;

    use super::*;
    use crate::fixture::Outcome::{Held, Violated};
    use crate::fixture::*;

    /// Returns a trace in which the operator has set these rates, one after another.
    fn with_quotas(client: Option<&str>, name: &str, rates: &[u64]) -> TraceBuilder {
        let mut config = config();
        for rate in rates {
            let rates = BTreeMap::from([(name.to_owned(), *rate)]);
            config = config.with_operation(
                &rate.to_string(),
                Operation::Quota { client: client.map(str::to_owned), rates },
            );
        }
        let mut trace = TraceBuilder::started(config);
        for rate in rates {
            trace.operate(&rate.to_string());
        }
        trace
    }

    #[test]
    fn a_raised_or_removed_quota_applies_until_the_broker_has_fetched_the_change() {
        let quota = QuotaKey::ConsumerByteRate.name();
        let throttle_time = Duration::from_secs(2);
        for (rate, broker, expected) in [(9_000, 0, Violated), (0, 0, Violated), (9_000, 1, Held)] {
            let mut trace = with_quotas(None, quota, &[1_000, rate]);
            for end in 20..23 {
                trace.wait(1_000).quorum_high_watermark(0, 0, end, None);
            }
            trace.node(
                broker,
                Observation::QuotaChecked { client_id: "c".to_owned(), quota, bytes: 12_000, throttle_time },
            );
            assert_eq!(trace.outcome("throttling-legal"), expected, "{rate} on broker {broker}");
        }
    }

    #[test]
    fn the_throttle_time_follows_from_the_bytes_in_the_window() {
        let quota = QuotaKey::ConsumerByteRate.name();
        let fetch = |ms| {
            let throttle_time = Duration::from_millis(ms);
            Observation::QuotaChecked { client_id: "c".to_owned(), quota, bytes: 6_000, throttle_time }
        };
        for (pause, ms, expected) in [(11_000, 2_000, Held), (0, 2_001, Violated), (13_000, 1, Violated)] {
            let mut trace = with_quotas(None, quota, &[1_000]);
            trace.node(0, fetch(0)).node(0, fetch(2_000)).wait(pause).node(0, fetch(ms));
            assert_eq!(trace.outcome("throttling-legal"), expected, "{ms} ms after a pause of {pause} ms");
        }
    }
}
