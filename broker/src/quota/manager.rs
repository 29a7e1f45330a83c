//! Enforces one type of client quota on one broker.

use super::rate::{Rate, Window};
use crate::collections::VecMap;
use crate::config::BrokerConfig;
use crate::metadata::{ClientQuotas, Quota, QuotaEntity, QuotaKey, QuotaName};
use crate::time::{Duration, Instant};
use crate::trace::Observation;

/// `KafkaPrincipal.ANONYMOUS`: the principal of unauthenticated clients.
///
/// Differs from Kafka (affects results): for quotas, every client is the user ANONYMOUS, even if it has
/// authenticated.
const ANONYMOUS: &str = "ANONYMOUS";

/// The user and client id that share a rate. Each is empty if the applicable quota is not scoped to it.
type RateKey = (&'static str, String);

/// The tracker of clients' byte rates, which computes their throttle times (`ClientQuotaManager`).
///
/// Differs from Kafka (affects results): only the byte rates of clients with a quota are tracked. Kafka
/// tracks all clients from the time the first quota is set until the broker restarts.
#[derive(Debug)]
pub struct ClientQuotaManager {
    key: QuotaKey,
    window: Window,
    rates: VecMap<RateKey, Rate>,
}

impl ClientQuotaManager {
    /// Creates a manager for one quota type, with no recorded usage.
    pub fn new(key: QuotaKey, config: &BrokerConfig) -> Self {
        let window = Window {
            samples: config.quota_window_num.unsigned_abs(),
            sample_ms: u64::from(config.quota_window_size_seconds.unsigned_abs()) * 1_000,
        };
        ClientQuotaManager { key, window, rates: VecMap::new() }
    }

    /// Records `bytes` and returns the client's throttle time, which is zero if it is within its quota or has
    /// none.
    pub fn record(&mut self, client_id: &str, bytes: usize, quotas: &ClientQuotas, now: Instant) -> Duration {
        let Some((rate_key, limit)) = self.quota(client_id, quotas) else { return Duration::ZERO };
        let window = self.window;
        if !self.rates.contains_key(&rate_key) {
            // An idle rate is equivalent to a new one, so drop it.
            self.rates.retain(|_, rate| !rate.is_idle(window, now));
        }
        let rate = self.rates.entry(rate_key).or_default();
        rate.record(bytes as i64, window, now);
        rate.throttle_time(limit, window, now)
    }

    /// Like [`ClientQuotaManager::record`], but the bytes are not counted if the client is throttled, because
    /// they are then not sent.
    pub fn record_if_sent(
        &mut self,
        client_id: &str,
        bytes: usize,
        quotas: &ClientQuotas,
        now: Instant,
    ) -> Duration {
        let throttled = self.record(client_id, bytes, quotas, now);
        if !throttled.is_zero()
            && let Some((rate_key, _)) = self.quota(client_id, quotas)
            && let Some(rate) = self.rates.get_mut(&rate_key)
        {
            rate.record(-(bytes as i64), self.window, now);
        }
        throttled
    }

    /// Returns the trace event for a request or response that was compared with this quota.
    pub fn observation(&self, client_id: &str, bytes: usize, throttle_time: Duration) -> Observation {
        let (client_id, quota) = (client_id.to_owned(), self.key.name());
        Observation::QuotaChecked { client_id, quota, bytes: bytes as u64, throttle_time }
    }

    /// Returns the largest response in bytes that would not always be throttled, or `None` if the client has
    /// no quota.
    pub fn max_response_bytes(&self, client_id: &str, quotas: &ClientQuotas) -> Option<usize> {
        let (_, limit) = self.quota(client_id, quotas)?;
        Some(usize::try_from(self.window.burst(limit)).unwrap_or(usize::MAX))
    }

    /// Returns the quota that applies to a client, and the entity that shares it.
    fn quota(&self, client_id: &str, quotas: &ClientQuotas) -> Option<(RateKey, i64)> {
        let limit = |(entity, limits): (_, &VecMap<QuotaKey, Quota>)| {
            Some((entity, limits.get(&self.key)?.get() as i64))
        };
        let mut by_precedence =
            quotas.iter().rev().filter(|(entity, _)| entity.matches(ANONYMOUS, client_id));
        let (entity, limit): (&QuotaEntity, i64) = by_precedence.find_map(limit)?;
        let user = if entity.user == QuotaName::Any { "" } else { ANONYMOUS };
        let client_id = if entity.client_id == QuotaName::Any { "" } else { client_id };
        Some(((user, client_id.to_string()), limit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entity(user: QuotaName, client_id: QuotaName) -> QuotaEntity {
        QuotaEntity { user, client_id, ip: QuotaName::Any }
    }

    fn manager() -> ClientQuotaManager {
        ClientQuotaManager::new(QuotaKey::ProducerByteRate, &BrokerConfig::default())
    }

    fn limits(key: QuotaKey, limit: i64) -> VecMap<QuotaKey, Quota> {
        VecMap::from_iter([(key, Quota::of(limit as f64))])
    }

    #[test]
    fn most_specific_quota_applies() {
        use QuotaName::*;
        let of = QuotaKey::ProducerByteRate;
        let quotas = ClientQuotas::from_iter([
            (entity(Any, Default), limits(of, 1)),
            (entity(Any, Named("p".into())), limits(of, 2)),
            (entity(Default, Any), limits(QuotaKey::ConsumerByteRate, 3)),
            (entity(Named("alice".into()), Any), limits(of, 4)),
        ]);
        let manager = manager();
        assert_eq!(manager.quota("p", &quotas), Some((("", "p".into()), 2)));
        assert_eq!(manager.quota("q", &quotas), Some((("", "q".into()), 1)));
        assert_eq!(manager.max_response_bytes("p", &quotas), Some(20));
        assert_eq!(manager.quota("p", &ClientQuotas::new()), None);
    }

    #[test]
    fn a_user_quota_spans_its_clients_and_a_default_quota_is_per_client() {
        use QuotaName::*;
        let throttled = |entity: QuotaEntity| {
            let mut manager = manager();
            let quotas = ClientQuotas::from_iter([(entity, limits(QuotaKey::ProducerByteRate, 1_000))]);
            ["p", "q"].map(|client| manager.record(client, 8_000, &quotas, Instant::ZERO).as_millis())
        };
        assert_eq!(throttled(entity(Default, Any)), [0, 6_000]);
        assert_eq!(throttled(entity(Any, Default)), [0, 0]);
    }

    #[test]
    fn unsent_bytes_do_not_count() {
        let quotas = ClientQuotas::from_iter([(
            entity(QuotaName::Any, QuotaName::Default),
            limits(QuotaKey::ProducerByteRate, 1_000),
        )]);
        let mut manager = manager();
        let mut record = |bytes| manager.record_if_sent("c", bytes, &quotas, Instant::ZERO).as_millis();
        assert_eq!([record(9_000), record(2_000), record(1_000), record(1)], [0, 1_000, 0, 1]);
    }
}
