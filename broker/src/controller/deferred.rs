//! Controller responses that are held back until the state they report is committed.

use crate::collections::VecMap;
use crate::ids::Offset;
use crate::rpc::{Outbox, ReplyTo};
use crate::wire::Response;

#[derive(Debug)]
struct DeferredResponse {
    to: ReplyTo,
    response: Response,
    error_response: Response,
}

/// Pending responses, keyed by the offset that must be committed first (`DeferredEventQueue`). They are sent
/// in offset order, then in request order.
#[derive(Debug)]
pub(super) struct DeferredQueue {
    committed: Offset,
    waiting: VecMap<Offset, Vec<DeferredResponse>>,
}

impl DeferredQueue {
    /// Creates an empty queue. `committed` is the last committed offset (inclusive).
    pub(super) fn new(committed: Offset) -> Self {
        DeferredQueue { committed, waiting: VecMap::new() }
    }

    /// Returns the last offset (inclusive) that is known to be committed.
    pub(super) fn committed(&self) -> Offset {
        self.committed
    }

    /// Sends `response` as soon as `offset` is committed, or `error_response` if this controller becomes
    /// inactive first.
    pub(super) fn respond_at(
        &mut self,
        offset: Offset,
        to: ReplyTo,
        response: Response,
        error_response: Response,
        out: &mut Outbox,
    ) {
        if offset <= self.committed {
            out.reply(to, response);
        } else {
            self.waiting.entry(offset).or_default().push(DeferredResponse { to, response, error_response });
        }
    }

    /// Advances the committed offset to `offset` (inclusive) and sends the responses that were waiting for
    /// it.
    pub(super) fn complete_up_to(&mut self, offset: Offset, out: &mut Outbox) {
        self.committed = self.committed.max(offset);
        let later = self.waiting.split_off(&(self.committed + 1));
        for waiting in std::mem::replace(&mut self.waiting, later).into_values().flatten() {
            out.reply(waiting.to, waiting.response);
        }
    }

    /// Fails all pending requests with their error response, because this controller is no longer active.
    pub(super) fn fail_all(self, out: &mut Outbox) {
        for waiting in self.waiting.into_values().flatten() {
            out.reply(waiting.to, waiting.error_response);
        }
    }
}
