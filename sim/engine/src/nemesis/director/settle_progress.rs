//! The work of clients and brokers that the settle phase gives time to finish.

use broker::ids::Offset;
use broker::time::{Duration, Instant};
use plan::Plan;

/// How long the settle phase continues after log recovery or a coordinator's load, so that clients that are
/// backing off try again. Source: ours.
const TIME_AFTER_LOAD: Duration = Duration::from_secs(10);

/// The progress towards a settled cluster, from which the deadlines of the settle phase follow.
pub(super) struct SettleProgress {
    /// The last time at which this cluster had settled, and waited for others.
    pub(super) settled_at: Instant,
    /// The longest time that a group's application takes to process one poll.
    pub(super) max_processing_time: Duration,
    /// The longest `delivery.timeout.ms` of any producer that the phase waits for.
    max_delivery_timeout: Duration,
    /// Whether a producer has records in flight during the final recovery phase.
    pub(super) is_delivering: bool,
    /// Whether a partition waits for the controller's next preferred leader election.
    pub(super) awaits_election: bool,
    /// The last value of the counter of client and replication progress.
    progress_count: u64,
    /// The time at which that counter last increased.
    pub(super) progressed_at: Instant,
    /// Whether any broker was recovering logs or loading a coordinator partition at the last step.
    is_loading: bool,
    /// The last time that such work was in progress.
    loaded_at: Option<Instant>,
    /// The last time at which a broker was requesting controlled shutdown, or a process restarted after a shutdown.
    pub(super) last_shutdown_at: Instant,
    /// The end of the committed metadata when the phase began.
    pub(super) metadata_end: Offset,
}

impl SettleProgress {
    pub(super) fn new(plan: &Plan) -> SettleProgress {
        let processing_us = plan.members.iter().map(|member| member.max_processing_us()).max();
        // An invalid config was already rejected when the producer's program was built.
        let delivery_timeouts =
            plan.producers.iter().map(|producer| producer.config.typed().delivery_timeout);
        SettleProgress {
            settled_at: Instant::ZERO,
            max_processing_time: Duration::from_micros(processing_us.unwrap_or(0)),
            max_delivery_timeout: delivery_timeouts
                .filter(|timeout| Plan::awaits(*timeout))
                .max()
                .unwrap_or_default(),
            is_delivering: false,
            awaits_election: false,
            progress_count: 0,
            progressed_at: Instant::ZERO,
            is_loading: false,
            loaded_at: None,
            last_shutdown_at: Instant::ZERO,
            metadata_end: 0,
        }
    }

    /// Notes the current value of the progress counter.
    pub(super) fn note_progress(&mut self, count: u64, now: Instant) {
        if count > self.progress_count {
            self.progress_count = count;
            self.progressed_at = now;
        }
    }

    /// Notes whether a partition waits for a periodic election. The end of that wait is progress.
    pub(super) fn note_awaited_election(&mut self, is_awaited: bool, now: Instant) {
        if self.awaits_election && !is_awaited {
            self.progressed_at = now;
        }
        self.awaits_election = is_awaited;
    }

    /// Notes whether any broker is recovering logs or loading a coordinator partition.
    pub(super) fn note_loading(&mut self, is_loading: bool, now: Instant) {
        if is_loading || self.is_loading {
            self.is_loading = is_loading;
            self.loaded_at = Some(now);
        }
    }

    /// Returns until when the phase waits after the last load, if there was one.
    pub(super) fn load_wait_end(&self) -> Option<Instant> {
        self.loaded_at.map(|at| at + TIME_AFTER_LOAD)
    }

    /// Returns how long clients may need for the records that they are processing or delivering.
    pub(super) fn client_time(&self) -> Duration {
        let delivery = if self.is_delivering { self.max_delivery_timeout } else { Duration::ZERO };
        self.max_processing_time + delivery
    }
}
