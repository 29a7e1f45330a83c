//! The causes that can explain an anomaly. `docs/concepts/verdicts-and-causes.md` describes them for users.
//!
//! Detectors watch the trace and the model, and record each instance of a [`Cause`] as a [`Taint`] with an
//! exact scope. [`Taints::explain`] alone decides whether a taint explains an anomaly; what it does not
//! explain is a violation.
//!
//! A false alarm is fixed by correcting a scope or a derivation, never by widening a scope beyond what the
//! cause can affect. A new cause needs a source in Kafka, its three traces in `tests/scopes.rs`, and a
//! prelude in `sim/tests/suite/simulator/masking.rs`.
//!
//! | file | contents |
//! |---|---|
//! | `cause.rs`, `table.rs`, `text.rs` | the causes, the anomalies that each may explain, and their text |
//! | `catalogue.rs` | the description of each cause for users |
//! | `similarity.rs` | whether the causes of two runs are the same behaviour |
//! | `taint.rs` | instances of causes, and `explain` |
//! | `planned.rs` | causes that follow from client settings alone |
//! | `budget.rs`, `forks.rs` | which losses of committed records are allowed, and the discarded branches |
//! | `weak_acks.rs` | leader changes that can lose records written with `acks=1` |
//! | `coordinators.rs` | the commits, generations and transactions that were stored on a discarded branch |
//! | `deletions.rs` | retention, deletion by request, and state that expires through compaction |
//! | `retries.rs` | retries of producers without idempotence |
//! | `external.rs` | weak acknowledgements, retries and seeks of external clients |
//! | `sequences.rs` | sequence resets and expired producers |
//! | `sends.rs`, `exits.rs` | failed sends, and clients that exit with an error |
//! | `aborts.rs`, `poison.rs` | aborted transactions of producers, and records that cannot be processed |
//! | `shared_ids.rs` | producers that share a `transactional.id`, or fence themselves |
//! | `late_requests.rs` | InitProducerId requests that arrive on a closed connection |
//! | `deployments.rs` | groups whose members differ |
//! | `oversized.rs` | groups whose records are too large for `__consumer_offsets` |
//! | `refused_members.rs` | static members whose previous session is still open |
//! | `outages.rs`, `partition_waits.rs`, `remedies/` | the root causes of outages, and the remedy for each cause |
//! | `throttles.rs` | followers that a replication throttle keeps out of the ISR |
//! | `resets.rs` | how far `auto.offset.reset` can move a group |
//! | `groups.rs` | offset resets, early commits, expired offsets, stale coordinators and re-created topics |
//! | `offset_resets.rs` | an operator's reset of a group's offsets, and deletion of a group |
//! | `streams.rs` | what the other causes mean for stream applications, and at-least-once processing |
//! | `stream_timeouts.rs` | stream threads that fail after timeouts |
//! | `shares/` | the stored state, the delivery limit and the dead letters of share groups |
//! | `tiered.rs` | turning tiered storage off, its defects in Kafka 4.4.0, and slow remote reads |
//! | `permanent.rs` | what cannot recover because hosts stay out of service |
//! | `migration.rs` | the breakdowns of a migration to KRaft |
//! | `mirror/` | what MirrorMaker skips or repeats, and what a failover costs |
//! | `bootstrap.rs` | clients that reach no broker of their `bootstrap.servers` |
//! | `zk_defects.rs` | resent writes of the ZooKeeper controller, and metadata that lacks partitions |
//! | `blocked.rs` | clients that cannot make progress |

mod aborts;
mod blocked;
mod bootstrap;
mod budget;
mod catalogue;
mod cause;
mod coordinators;
mod deletions;
mod deployments;
mod exits;
mod external;
mod failed_commits;
mod forks;
mod groups;
mod late_requests;
mod migration;
mod mirror;
mod offset_resets;
mod outages;
mod oversized;
mod partition_waits;
mod permanent;
mod planned;
mod poison;
mod quotas;
mod refused_members;
mod remedies;
mod resets;
mod retries;
mod sends;
mod sequences;
mod shared_ids;
mod shares;
mod similarity;
mod stream_timeouts;
mod streams;
mod table;
mod taint;
#[cfg(test)]
mod tests;
mod text;
mod throttles;
mod tiered;
mod weak_acks;
mod workers;
mod zk_defects;

use broker::trace::{AppendRole, Observation};
use plan::history::HistoryEvent;
use plan::trace::{Blocked, EventData, TraceEvent};

pub use catalogue::{CAUSES, CauseRow};
pub use cause::Cause;
pub use exits::ExplainedExit;
pub(crate) use mirror::MirrorCause;
pub(crate) use outages::running_voters;
pub(crate) use quotas::{CONSUMER_RATE, describe_quota};
pub use remedies::Remedies;
pub use taint::{ExplainedPart, Taint, Taints};

use state::{CheckerConfig, EndOfRun, Model, Step};

use crate::Measurements;

/// One event, with what it changed and the model after it.
#[derive(Clone, Copy)]
struct Observed<'a> {
    event: &'a TraceEvent,
    step: &'a Step,
    model: &'a Model,
}

/// Detects the documented behaviours of Kafka that can explain anomalies, and records each occurrence in a
/// run.
#[derive(Debug, Default)]
pub struct Causes {
    taints: Taints,
    forks: forks::Forks,
    coordinators: coordinators::Coordinators,
    deletions: deletions::Deletions,
    sequences: sequences::Sequences,
    sends: sends::Sends,
    outages: outages::Outages,
    partition_waits: partition_waits::PartitionWaits,
    weak_acks: weak_acks::WeakAcks,
    quotas: quotas::Quotas,
    throttles: throttles::Throttles,
    tiered: tiered::Tiered,
    exits: exits::Exits,
    oversized: oversized::OversizedBatches,
    aborts: aborts::Aborts,
    shared_ids: shared_ids::SharedIds,
    deployments: deployments::Deployments,
    poison: poison::PoisonRecords,
    workers: workers::Workers,
    groups: groups::Groups,
    offset_resets: offset_resets::OffsetResets,
    shares: shares::Shares,
    streams: streams::Streams,
    stream_timeouts: stream_timeouts::StreamTimeouts,
    partial_topics: zk_defects::PartialTopics,
    /// Whether the quorum has lost committed metadata, because the disks of voters were replaced, or a
    /// migration has broken down.
    is_metadata_lost: bool,
}

impl Causes {
    /// Returns the causes before the first event: those that follow from the plan.
    pub fn new(config: &CheckerConfig) -> Causes {
        let mut causes = Causes::default();
        planned::record(config, &mut causes.taints);
        causes
    }

    /// Returns the occurrences of causes that have been recorded so far.
    pub fn taints(&self) -> &Taints {
        &self.taints
    }

    /// Returns the exits of clients whose error has several possible reasons, and adds their symptoms.
    pub fn explain_exits(&self, measured: &mut Measurements, model: &Model) -> Vec<ExplainedExit> {
        [self.exits.explained.clone(), self.stream_timeouts.finish(measured, model)].concat()
    }

    /// Returns whether committed metadata was lost. After that, the cluster is effectively a different one.
    pub fn is_metadata_lost(&self) -> bool {
        self.is_metadata_lost
    }

    /// Processes one event. Call it after the model is updated and before the checks run.
    pub fn observe(&mut self, event: &TraceEvent, step: &Step, model: &Model) {
        let (observed, taints) = (Observed { event, step, model }, &mut self.taints);
        taints.next_event();
        self.outages.observe(observed);
        self.partition_waits.observe(observed);
        self.throttles.count_transfer(observed);
        if let Some(taint) = budget::quorum_taint(observed) {
            self.is_metadata_lost = step.is_quorum_incomplete;
            taints.add_for_current_event(taint);
        }
        if model.cluster().migration().breakdown().is_some() {
            self.is_metadata_lost = true;
            migration::breakdown_taint(observed)
                .into_iter()
                .for_each(|taint| taints.add_for_current_event(taint));
        }
        if matches!(
            event.data,
            EventData::Node(Observation::Share(_)) | EventData::Client(HistoryEvent::Share(_))
        ) {
            return self.shares.observe(observed, taints);
        }
        if step.log.is_some_and(|log| model.log(log).id.is_metadata())
            || self.forks.is_empty() && is_routine(observed)
        {
            return;
        }
        self.run_detectors(observed);
    }

    /// Passes an event to every detector. Not inlined, so that skipping a routine event stays cheap.
    #[inline(never)]
    fn run_detectors(&mut self, observed: Observed<'_>) {
        let (Observed { event, step, model }, taints) = (observed, &mut self.taints);
        let leaderless =
            step.partition.as_ref().and_then(|change| blocked::without_leader(change.log, model));
        leaderless.into_iter().for_each(|taint| taints.add_for_current_event(taint));
        let branch = self.forks.observe(observed, taints);
        self.coordinators.observe(observed, branch, taints);
        branch.into_iter().for_each(|branch| self.shares.on_fork(branch, observed, taints));
        self.weak_acks.observe(observed, taints);
        self.throttles.observe(observed, taints);
        retries::observe(observed, taints);
        self.tiered.observe(observed, taints);
        branch.into_iter().for_each(|branch| self.tiered.on_fork(branch, observed, taints));
        self.deletions.observe(observed, taints);
        self.groups.observe(observed, taints);
        self.offset_resets.observe(observed, taints);
        self.oversized.observe(observed);
        self.streams.observe(observed, branch, &self.forks, taints);
        let failure = self.sends.observe(observed, &self.quotas, &self.outages, taints);
        self.sequences.observe(observed, branch, failure.as_ref(), taints);
        self.shared_ids.observe(observed);
        self.aborts.observe(observed, failure.as_ref(), &self.shared_ids, taints);
        if matches!(event.data, EventData::Node(_)) {
            self.exits.observe_node(observed);
            self.partial_topics.observe(observed, taints);
        } else {
            external::observe(observed, taints);
            self.poison.observe(observed, taints);
            self.workers.observe(observed, taints);
            self.deployments.observe(event);
            self.quotas.observe(observed);
            match self
                .stream_timeouts
                .observe(observed, &self.outages)
                .or_else(|| self.shares.exit(observed, taints))
            {
                Some(exit) => self.exits.record(observed, exit, taints),
                None => self.exits.observe(observed, failure, (&self.oversized, &self.shared_ids), taints),
            }
        }
    }

    /// Records what blocks progress after the last event. A temporary block counts only if the run has not settled.
    pub fn record_blocks(&mut self, is_settled: bool, model: &Model) {
        self.taints.next_event();
        for block in self.blocks(model).into_iter().filter(|block| block.is_permanent || !is_settled) {
            self.taints.add(Taint { only_blocks: true, ..block.taint });
        }
    }

    /// Records the causes that depend on the state in which the run ends.
    pub fn finish(&mut self, end: &EndOfRun, model: &Model) {
        self.record_blocks(end.settled, model);
        self.forks.finish(end, model, &mut self.taints);
        end.sites.iter().for_each(|sites| mirror::record(sites, &mut self.taints));
        weak_acks::finish(model, &mut self.taints);
        external::finish(model, &mut self.taints);
        self.groups.finish(model, &mut self.taints);
        self.shares.finish(model, &mut self.taints);
        self.streams.finish(end, model, &mut self.taints);
    }

    /// Returns the clients and partitions that cannot make progress, so that the end of the run need not wait
    /// for them: first the permanently blocked ones, then those together with the ones that may be blocked.
    pub fn blocked(&self, model: &Model) -> [Blocked; 2] {
        let blocks = self.blocks(model);
        let permanent = blocks.iter().filter(|block| block.is_permanent);
        let lost_transactions = self.coordinators.lost_ids(model).map(str::to_owned).collect();
        [
            blocked::summary(permanent, model),
            Blocked { lost_transactions, ..blocked::summary(blocks.iter(), model) },
        ]
    }
}

/// Returns whether this is one of the frequent events of normal operation that no detector needs while no log
/// has forked.
fn is_routine(Observed { event, step, model }: Observed<'_>) -> bool {
    let is_frequent = match &event.data {
        EventData::Node(
            Observation::HighWatermark { .. } | Observation::Appended { role: AppendRole::Follower, .. },
        ) => step.log.is_some_and(|log| model.log(log).compacted.end == 0),
        EventData::Node(
            Observation::QuorumFetched { .. }
            | Observation::MetadataApplied { .. }
            | Observation::FetchSessionPartitions { .. },
        ) => true,
        EventData::Client(HistoryEvent::Sent { .. }) => {
            !model.config().has_streams() && !model.config().has_standalone_transactions()
        }
        _ => false,
    };
    is_frequent && step.fork.is_none() && step.deletion.is_none()
}
