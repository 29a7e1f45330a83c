//! Passes transaction requests and timers to the transaction coordinator.

use super::broker_role::BrokerRole;
use super::coordinators::InternalLog;
use crate::io::Disk;
use crate::rpc::{Outbox, Outgoing, ReplyTo};
use crate::time::Instant;
use crate::transaction::{CoordinatorContext, TRANSACTION_STATE_TOPIC, TransactionCoordinator};
use crate::wire::Request;

impl BrokerRole {
    /// Runs `call` with the transaction coordinator and its scope (log, producer ids, metadata, time,
    /// outbox).
    pub(super) fn with_transactions(
        &mut self,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
        call: impl FnOnce(&mut TransactionCoordinator, &mut CoordinatorContext<'_>),
    ) {
        let topic = TRANSACTION_STATE_TOPIC;
        let replica = &mut self.replica;
        let image = &self.image;
        let mut log = InternalLog { topic, replica, image, now, disk };
        let mut new_producer_id = || self.producer_ids.take();
        let new_producer_id = &mut new_producer_id;
        call(
            &mut self.transactions,
            &mut CoordinatorContext { log: &mut log, new_producer_id, image, now, out },
        );
    }

    /// Runs the transaction coordinator's timers that are due.
    pub(super) fn handle_transaction_timers(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Outbox) {
        if self.transactions.next_deadline().is_some_and(|at| at <= now) {
            self.with_transactions(now, disk, out, TransactionCoordinator::handle_timer);
        }
    }

    /// Handles a request routed to [`Component::Transactions`](crate::wire::Component).
    pub(super) fn handle_transaction_request(
        &mut self,
        to: ReplyTo,
        request: Request,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) {
        if matches!(&request, Request::InitProducerId(request) if request.transactional_id.is_none()) {
            return self.producer_ids.init(to, now, out);
        }
        self.with_transactions(now, disk, out, |transactions, scope| match request {
            Request::InitProducerId(request) => transactions.init_producer_id(to, &request, scope),
            Request::AddPartitionsToTxn(request) => transactions.add_partitions(to, &request, scope),
            Request::AddOffsetsToTxn(request) => transactions.add_offsets(to, &request, scope),
            Request::EndTxn(request) => transactions.end(to, &request, scope),
            Request::ListTransactions(request) => {
                let response = transactions.list(&request, scope);
                scope.out.reply(to, response);
            }
            Request::DescribeTransactions(request) => {
                let response = transactions.describe(&request, scope);
                scope.out.reply(to, response);
            }
            _ => scope.out.list.push(Outgoing::Disconnect { to }),
        });
    }
}
