//! Hands out producer ids from blocks that the controller allocates (IDM-5, KIP-730).

use std::collections::VecDeque;

use crate::ids::{BrokerEpoch, NodeId, ProducerId};
use crate::rpc::{CallResult, Caller, Outbox, ReplyTo};
use crate::time::{Duration, Instant, earliest};
use crate::wire::messages::{AllocateProducerIdsRequest, BrokerId, InitProducerIdResponse};
use crate::wire::{ErrorCode, NO_ERROR, Response};

/// The base of this module's call ids, which keeps them distinct from other calls of [`Caller::Forward`].
const FIRST_CALL: u64 = 1 << 63;
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// How long InitProducerId waits for a block: the default `retry.backoff.ms` of a producer.
const MAX_WAIT: Duration = Duration::from_millis(100);

/// This broker's current block of producer ids, and the requests waiting for an id.
#[derive(Debug)]
pub struct ProducerIdManager {
    node_id: NodeId,
    next: ProducerId,
    end: ProducerId,
    /// The requests that wait for a block, each with its deadline.
    waiting: VecDeque<(ReplyTo, Instant)>,
    /// Whether the transaction coordinator needed a producer id when none was left, so a new block is
    /// required.
    is_exhausted: bool,
    in_flight: Option<u64>,
    next_call: u64,
    retry_at: Option<Instant>,
}

impl ProducerIdManager {
    /// Creates a producer id manager that has no block of ids yet.
    pub fn new(node_id: NodeId) -> Self {
        ProducerIdManager {
            node_id,
            next: 0,
            end: 0,
            waiting: VecDeque::new(),
            is_exhausted: false,
            in_flight: None,
            next_call: FIRST_CALL,
            retry_at: None,
        }
    }

    /// Returns whether `id` identifies one of this broker's AllocateProducerIds requests.
    pub fn owns(id: u64) -> bool {
        id >= FIRST_CALL
    }

    /// Handles InitProducerId without a transactional id. Responds with a new producer id and epoch 0, or with
    /// COORDINATOR_LOAD_IN_PROGRESS if the broker has none (`RPCProducerIdManager.generateProducerId`).
    ///
    /// Differs from Kafka: a broker without producer ids waits up to 100 ms for them before it refuses InitProducerId.
    /// Kafka refuses at once, and the producer retries after that time.
    pub fn init(&mut self, to: ReplyTo, now: Instant, out: &mut Outbox) {
        self.waiting.push_back((to, now + MAX_WAIT));
        self.serve(out);
    }

    /// Takes a new producer id if one is available. Otherwise returns `None` and causes a new block to be
    /// requested.
    pub fn take(&mut self) -> Option<ProducerId> {
        let id = self.next;
        self.is_exhausted = id >= self.end;
        if self.is_exhausted {
            return None;
        }
        self.next += 1;
        Some(id)
    }

    fn needs_block(&self) -> bool {
        self.is_exhausted || !self.waiting.is_empty()
    }

    /// Drops the waiting requests of a closed client connection.
    pub fn connection_closed(&mut self, connection: crate::io::ConnectionId) {
        self.waiting.retain(|(to, _)| to.connection != connection);
    }

    /// Refuses the requests that have waited too long, and requests a block of producer ids from the controller if one
    /// is needed and no request is in flight.
    pub fn poll(&mut self, epoch: BrokerEpoch, now: Instant, out: &mut Outbox) {
        while let Some((to, _)) = self.waiting.pop_front_if(|(_, deadline)| *deadline <= now) {
            self.is_exhausted = true;
            let refusal = InitProducerIdResponse::default().with_producer_epoch(-1);
            out.reply(to, refusal.with_error_code(ErrorCode::CoordinatorLoadInProgress.code()));
        }
        self.retry_at = self.retry_at.filter(|at| *at > now);
        if !self.needs_block() || self.in_flight.is_some() || self.retry_at.is_some() {
            return;
        }
        self.next_call += 1;
        self.in_flight = Some(self.next_call);
        let request = AllocateProducerIdsRequest::default()
            .with_broker_id(BrokerId(self.node_id.0))
            .with_broker_epoch(epoch);
        out.call_controller(Caller::Forward, self.next_call, request);
    }

    /// Handles the result of an AllocateProducerIds call. A failure is retried after a backoff.
    pub fn handle_result(&mut self, id: u64, result: CallResult, now: Instant, out: &mut Outbox) {
        if self.in_flight != Some(id) {
            return;
        }
        self.in_flight = None;
        match result {
            Ok(Response::AllocateProducerIds(block))
                if block.error_code == NO_ERROR && block.producer_id_len > 0 =>
            {
                self.next = block.producer_id_start.0;
                self.end = self.next + i64::from(block.producer_id_len);
                self.is_exhausted = false;
                self.serve(out);
            }
            _ => self.retry_at = Some(now + RETRY_BACKOFF),
        }
    }

    /// Returns when the failed block request is retried, or a waiting request is refused.
    pub fn next_deadline(&self) -> Option<Instant> {
        let retry_at = self.retry_at.filter(|_| self.needs_block());
        earliest(retry_at, self.waiting.front().map(|(_, deadline)| *deadline))
    }

    fn serve(&mut self, out: &mut Outbox) {
        while self.next < self.end {
            let Some((to, _)) = self.waiting.pop_front() else { return };
            out.reply(to, InitProducerIdResponse::default().with_producer_id(self.next.into()));
            self.next += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::Listener;
    use crate::rpc::CallError;
    use crate::testing::reply_to;
    use crate::wire::ApiKey;

    #[test]
    fn a_failed_request_is_sent_again_after_the_backoff() {
        let mut ids = ProducerIdManager::new(NodeId(1));
        let mut out = Outbox::default();
        ids.init(reply_to(ApiKey::InitProducerId, 5, Listener::Client), Instant(0), &mut out);
        ids.poll(1, Instant(0), &mut out);
        ids.handle_result(FIRST_CALL + 1, Err(CallError::TimedOut), Instant(0), &mut out);
        let due = Instant(0) + RETRY_BACKOFF;
        assert_eq!(ids.next_deadline(), Some(due));
        ids.poll(1, due, &mut out);
        assert_eq!((ids.next_deadline(), out.list.len()), (Some(Instant(0) + MAX_WAIT), 2));
    }
}
