//! A member of a share group, with the behaviour of the Java `KafkaShareConsumer` (KIP-932).
//!
//! | file | contents |
//! |---|---|
//! | `mod.rs` | [`ShareConsumer`]: poll, acknowledge, commit and close (`ShareConsumerImpl`) |
//! | `membership.rs` | heartbeats and the assignment (`ShareMembershipManager`) |
//! | `fetcher.rs` | share sessions, fetches and acknowledgements (`ShareConsumeRequestManager`) |
//! | `records.rs` | reads acquired records, and encodes acknowledgements |

mod fetcher;
mod membership;
mod records;

use broker::ids::{LogId, Offset};
use broker::io::{Address, Input};
use broker::time::{Duration, Instant, earliest};
use broker::timing::ProcessTiming;
use broker::wire::ErrorCode;

pub use records::ShareRecords;

use plan::config::ShareConsumerConfig;
use plan::history::{HistoryEvent, ShareMemberEvent};

use super::GroupMember;
use crate::host::Outputs;
use fetcher::Fetcher;
use membership::Membership;

/// The timeout of `close()`. Source: `ConsumerUtils.DEFAULT_CLOSE_TIMEOUT_MS`.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

fn record(event: ShareMemberEvent, out: &mut Outputs) {
    out.history.push(HistoryEvent::Share(event));
}

/// A consumer that acquires records for a share group, and acknowledges each.
#[derive(Debug)]
pub struct ShareConsumer {
    membership: Membership,
    fetcher: Fetcher,
    /// When `close()` gives up, once it has been called.
    close_deadline: Option<Instant>,
    now: Instant,
}

impl ShareConsumer {
    /// Creates a consumer that joins its group at the first poll.
    pub fn new(member: &GroupMember, config: &ShareConsumerConfig, bootstrap: &[Address], seed: u64) -> Self {
        let membership = Membership::new(member, &config.consumer, bootstrap, seed);
        let fetcher = Fetcher::new(member, membership.id.clone(), config, bootstrap, seed);
        ShareConsumer { membership, fetcher, close_deadline: None, now: Instant::ZERO }
    }

    /// Sets the phases of its timers, and the orders that Kafka leaves open.
    pub fn set_timing(&mut self, timing: ProcessTiming) {
        self.membership.timing = timing;
        self.membership.coordinator.set_timing(timing);
    }

    /// Handles one input. Call [`ShareConsumer::pump`] afterwards.
    pub fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        self.membership.step(now, input.clone(), out);
        if let Some(response) = self.membership.coordinator.take_metadata_response() {
            self.fetcher.cluster.update_metadata(&response, now, out);
        }
        self.fetcher.step(now, input, out);
    }

    /// Sends the requests that are due, as the background thread does.
    pub fn pump(&mut self, now: Instant, out: &mut Outputs) {
        self.now = now;
        self.membership.apply_assignment(out);
        self.fetcher.pump(&self.membership.assignment, now, out);
        if self.fetcher.cluster.take_update_request() {
            self.membership.coordinator.request_update();
        }
        if self.fetcher.is_closed() {
            self.membership.close();
        }
        self.membership.pump(now, out);
    }

    /// Returns buffered records, and sends the acknowledgements so far. If there are no records, the application waits in
    /// the poll, and the consumer fetches until it has acquired some.
    pub fn poll(&mut self, now: Instant, out: &mut Outputs) -> Vec<ShareRecords> {
        let polled = self.fetcher.poll();
        self.membership.on_poll(now, polled.is_empty());
        for ShareRecords { log, records } in &polled {
            record(ShareMemberEvent::Polled { log: log.clone(), records: records.clone() }, out);
        }
        polled
    }

    /// Polls while records are being renewed. Such a poll returns only those, so whatever the consumer acquires stays
    /// hidden. It fetches unless the renewal was already sent by [`ShareConsumer::commit_sync`].
    pub fn poll_during_renewal(&mut self, now: Instant) {
        self.membership.on_poll(now, false);
        self.fetcher.poll_during_renewal();
    }

    /// Acknowledges a record with an [`acknowledge_type`](broker::wire::share::acknowledge_type). The next poll, commit or
    /// close sends it.
    pub fn acknowledge(&mut self, log: &LogId, offset: Offset, kind: i8) {
        self.fetcher.acknowledge(log, offset, kind);
    }

    /// Begins to send the acknowledgements so far (`commitSync`). See [`ShareConsumer::is_committing`].
    pub fn commit_sync(&mut self, now: Instant) {
        self.fetcher.commit_sync(now);
    }

    /// Returns whether the application still waits in `commitSync`.
    pub fn is_committing(&self) -> bool {
        self.fetcher.is_committing()
    }

    /// Returns the error that ends the membership for good, which a poll throws.
    pub fn fatal_error(&self) -> Option<ErrorCode> {
        self.membership.fatal_error
    }

    /// Begins to send the last acknowledgements, close the sessions, which releases all other records, and leave the group.
    pub fn close(&mut self, now: Instant, out: &mut Outputs) {
        if self.close_deadline.is_none() {
            self.close_deadline = Some(now + CLOSE_TIMEOUT);
            record(ShareMemberEvent::Closing, out);
        }
        self.fetcher.close();
    }

    /// Returns whether `close` has finished or timed out.
    pub fn is_closed(&self) -> bool {
        self.close_deadline.is_some_and(|at| at <= self.now || self.membership.is_closed())
    }

    /// Returns when the consumer next needs `Input::TimerDue`.
    pub fn next_deadline(&self) -> Option<Instant> {
        let parts = earliest(self.membership.next_deadline(self.now), self.fetcher.next_deadline(self.now));
        earliest(parts, self.close_deadline)
    }
}
