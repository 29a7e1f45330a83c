//! The requests that got no response for a long time, as their clients report them.

use broker::collections::VecMap;
use broker::time::{Duration, Instant};
use broker::wire::ApiKey;
use plan::HostId;
use plan::history::UnansweredRequest;
use reports::model::WaitReason;
use state::Model;

use super::reason::Reason;

/// The long waits of each client for a response, each with its end.
#[derive(Debug, Clone, Default)]
pub(crate) struct Unanswered(VecMap<HostId, Vec<(Instant, UnansweredRequest)>>);

impl Unanswered {
    /// Notes the end of a long wait.
    pub fn add(&mut self, at: Instant, host: HostId, request: &UnansweredRequest) {
        self.0.entry(host).or_default().push((at, *request));
    }

    /// Returns the request for which a client has waited longest during a period, if it has waited for more than `min` in
    /// total. Requests of the `ignored` types do not count. The text names the timeout only if that has ended the wait.
    pub(super) fn reason(
        &self,
        host: HostId,
        from: Instant,
        to: Instant,
        min: Duration,
        ignored: &[ApiKey],
        model: &Model,
    ) -> Option<Reason> {
        let overlap = |(end, request): &(Instant, UnansweredRequest)| {
            request.waited.min(end.saturating_since(from)).saturating_sub(end.saturating_since(to))
        };
        let all = self
            .0
            .get(&host)?
            .iter()
            .filter(|(_, request)| request.api_key.is_none_or(|key| !ignored.contains(&key)));
        if all.clone().map(overlap).sum::<Duration>() <= min {
            return None;
        }
        let (_, request) = all.max_by_key(|wait| overlap(wait))?;
        let broker = model.host_of(request.node).map_or("a broker".to_owned(), |host| model.name(host));
        let mut text = match request.api_key {
            Some(key) => format!("{key:?} to {broker} got no response"),
            None => format!("connecting to {broker} got no response"),
        };
        // The timeout of a JoinGroup is longer than the config that it comes from.
        if request.waited >= request.timeout && request.api_key != Some(ApiKey::JoinGroup) {
            text += &format!(": {}={}", request.timeout_config(), request.timeout.as_millis());
        }
        Some(Reason::new(WaitReason::Unanswered, text))
    }
}
