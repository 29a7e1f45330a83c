//! Enforces one type of client quota on one broker.

use std::sync::Arc;

use super::rate::{Rate, Window};
use crate::collections::VecMap;
use crate::config::BrokerConfig;
use crate::metadata::{ClientQuotas, Quota, QuotaEntity, QuotaKey, QuotaName};
use crate::time::{Duration, Instant};
use crate::trace::Observation;
use crate::wire::StrBytes;

/// The sender of a request, by which its quota is chosen.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClientIdentity {
    /// The principal of a client that has a session, such as `User:alice`.
    pub principal: Option<Arc<str>>,
    /// `client.id`.
    pub client_id: StrBytes,
}

impl ClientIdentity {
    /// Returns the name of the principal. Without one it is that of `KafkaPrincipal.ANONYMOUS`.
    fn user(&self) -> &str {
        self.principal.as_ref().and_then(|principal| principal.strip_prefix("User:")).unwrap_or("ANONYMOUS")
    }
}

/// The user and client id that share a rate. Each is empty if the applicable quota is not scoped to it.
type RateKey = (String, String);

/// The tracker of clients' byte rates, which computes their throttle times (`ClientQuotaManager`).
///
/// Differs from Kafka: only the byte rates of clients with a quota are tracked. Kafka tracks all clients from
/// the time the first quota is set until the broker restarts.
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
    pub fn record(
        &mut self,
        client: &ClientIdentity,
        bytes: usize,
        quotas: &ClientQuotas,
        now: Instant,
    ) -> Duration {
        let Some((rate_key, limit)) = self.quota(client, quotas) else { return Duration::ZERO };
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
        client: &ClientIdentity,
        bytes: usize,
        quotas: &ClientQuotas,
        now: Instant,
    ) -> Duration {
        let throttled = self.record(client, bytes, quotas, now);
        if !throttled.is_zero()
            && let Some((rate_key, _)) = self.quota(client, quotas)
            && let Some(rate) = self.rates.get_mut(&rate_key)
        {
            rate.record(-(bytes as i64), self.window, now);
        }
        throttled
    }

    /// Returns the trace event for a request or response that was compared with this quota.
    pub fn observation(&self, client: &ClientIdentity, bytes: usize, throttle_time: Duration) -> Observation {
        Observation::QuotaChecked {
            client_id: client.client_id.to_string(),
            quota: self.key.name(),
            bytes: bytes as u64,
            throttle_time,
        }
    }

    /// Returns the largest response in bytes that would not always be throttled, or `None` if the client has
    /// no quota.
    pub fn max_response_bytes(&self, client: &ClientIdentity, quotas: &ClientQuotas) -> Option<usize> {
        let (_, limit) = self.quota(client, quotas)?;
        Some(usize::try_from(self.window.burst(limit)).unwrap_or(usize::MAX))
    }

    /// Returns the quota that applies to a client, and the entity that shares it.
    fn quota(&self, client: &ClientIdentity, quotas: &ClientQuotas) -> Option<(RateKey, i64)> {
        let limit = |(entity, limits): (_, &VecMap<QuotaKey, Quota>)| {
            Some((entity, limits.get(&self.key)?.get() as i64))
        };
        let mut by_precedence = quotas
            .iter()
            .rev()
            .filter(|(entity, _)| entity.matches(client.user(), client.client_id.as_str()));
        let (entity, limit): (&QuotaEntity, i64) = by_precedence.find_map(limit)?;
        let user = if entity.user == QuotaName::Any { "" } else { client.user() };
        let client_id = if entity.client_id == QuotaName::Any { "" } else { client.client_id.as_str() };
        Some(((user.to_owned(), client_id.to_owned()), limit))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entity(user: QuotaName, client_id: QuotaName) -> QuotaEntity {
        QuotaEntity { user, client_id, ip: QuotaName::Any }
    }

    fn anonymous(client_id: &'static str) -> ClientIdentity {
        ClientIdentity { principal: None, client_id: client_id.into() }
    }

    #[test]
    fn an_authenticated_user_has_its_own_quota() {
        let alice = entity(QuotaName::Named("alice".into()), QuotaName::Any);
        let quotas: ClientQuotas = [(alice, limits(QuotaKey::ProducerByteRate, 4))].into();
        let of = |principal: Option<&str>| {
            manager()
                .quota(&ClientIdentity { principal: principal.map(Arc::from), ..anonymous("p") }, &quotas)
        };
        assert_eq!(of(Some("User:alice")), Some((("alice".into(), String::new()), 4)));
        assert_eq!(of(Some("User:bob")), None);
        assert_eq!(of(None), None);
    }

    fn manager() -> ClientQuotaManager {
        ClientQuotaManager::new(QuotaKey::ProducerByteRate, &BrokerConfig::default())
    }

    fn limits(key: QuotaKey, limit: i64) -> VecMap<QuotaKey, Quota> {
        [(key, Quota::of(limit as f64))].into()
    }

    #[test]
    fn most_specific_quota_applies() {
        use QuotaName::*;
        let of = QuotaKey::ProducerByteRate;
        let quotas: ClientQuotas = [
            (entity(Any, Default), limits(of, 1)),
            (entity(Any, Named("p".into())), limits(of, 2)),
            (entity(Default, Any), limits(QuotaKey::ConsumerByteRate, 3)),
            (entity(Named("alice".into()), Any), limits(of, 4)),
        ]
        .into_iter()
        .collect();
        let manager = manager();
        assert_eq!(manager.quota(&anonymous("p"), &quotas), Some(((String::new(), "p".into()), 2)));
        assert_eq!(manager.quota(&anonymous("q"), &quotas), Some(((String::new(), "q".into()), 1)));
        assert_eq!(manager.max_response_bytes(&anonymous("p"), &quotas), Some(20));
        assert_eq!(manager.quota(&anonymous("p"), &ClientQuotas::new()), None);
    }

    #[test]
    fn a_user_quota_spans_its_clients_and_a_default_quota_is_per_client() {
        use QuotaName::*;
        let throttled = |entity: QuotaEntity| {
            let mut manager = manager();
            let quotas: ClientQuotas = [(entity, limits(QuotaKey::ProducerByteRate, 1_000))].into();
            ["p", "q"]
                .map(|client| manager.record(&anonymous(client), 8_000, &quotas, Instant::ZERO).as_millis())
        };
        assert_eq!(throttled(entity(Default, Any)), [0, 6_000]);
        assert_eq!(throttled(entity(Any, Default)), [0, 0]);
    }

    #[test]
    fn unsent_bytes_do_not_count() {
        let quotas: ClientQuotas =
            [(entity(QuotaName::Any, QuotaName::Default), limits(QuotaKey::ProducerByteRate, 1_000))]
                .into_iter()
                .collect();
        let mut manager = manager();
        let mut record =
            |bytes| manager.record_if_sent(&anonymous("c"), bytes, &quotas, Instant::ZERO).as_millis();
        assert_eq!([record(9_000), record(2_000), record(1_000), record(1)], [0, 1_000, 0, 1]);
    }
}
