//! Throttles clients that exceed their byte rate quota by muting their channel (QUO-1, KIP-219).

use super::node::Node;
use crate::io::{Disk, Effects, Listener};
use crate::rpc::ReplyTo;
use crate::time::{Duration, Instant};
use crate::wire::{ApiKey, Response};

impl Node {
    /// Charges a completed Produce request to the client's quota (`response` is `None` for acks=0), and mutes
    /// the channel for the response's throttle time. A Fetch was already charged when its response was built.
    pub(super) fn throttle(
        &mut self,
        to: ReplyTo,
        response: Option<&mut Response>,
        now: Instant,
        out: &mut Effects,
    ) {
        let Some(broker) = &mut self.broker else { return };
        let quotas = &broker.image.client_quotas;
        if quotas.is_empty() || to.listener != Listener::Client {
            return;
        }
        let throttled = match (to.api_key, response) {
            (ApiKey::Produce, response) => {
                let client = &self.server.client_identity(to.connection);
                let bytes = self.server.request_bytes(to.connection);
                let throttled = broker.producer_quota.record(client, bytes, quotas, now);
                out.observe(broker.producer_quota.observation(client, bytes, throttled));
                if let Some(Response::Produce(body)) = response {
                    body.throttle_time_ms = throttled.as_millis() as i32;
                }
                throttled
            }
            (_, Some(Response::Fetch(body))) => {
                Duration::from_millis(u64::from(body.throttle_time_ms.unsigned_abs()))
            }
            _ => Duration::ZERO,
        };
        if !throttled.is_zero() {
            self.server.throttle(to.connection, now + throttled);
        }
    }

    /// Resumes reading from the connections whose throttle time has ended.
    pub(super) fn unmute_throttled(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Effects) {
        while let Some(connection) = self.server.pop_throttled(now) {
            let next = self.server.next(connection, out);
            self.dispatch_next(next, now, disk);
        }
    }
}
