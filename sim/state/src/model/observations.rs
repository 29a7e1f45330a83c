//! Applies the events of Kafka nodes to the model.

use broker::trace::{Observation, QuorumRole, TruncationReason};
use plan::HostId;
use plan::trace::TraceEvent;

use super::{ContributingEvent, Model, ModelStep, QuorumState};

impl Model {
    fn on_producer_expiry(&mut self, event: &TraceEvent, log: usize, host: HostId) {
        let clock_ms = self.max_wall_clock_ms(host);
        let expiry = &mut self.logs[log].replica_mut(host).producer_expiry;
        expiry.event = event.event;
        expiry.clock_ms = clock_ms;
    }

    pub(super) fn node(
        &mut self,
        event: &TraceEvent,
        host: HostId,
        observation: &Observation,
        step: &mut ModelStep,
    ) {
        match observation {
            Observation::LogOpened { log, log_start, log_end, high_watermark, batches } => {
                let index = self.event_log(log, step);
                self.on_log_opened(index, host, *log_start..*log_end, *high_watermark, batches, step);
                self.on_producer_expiry(event, index, host);
                self.on_log_start_advanced(event, index, host, *log_start, step);
            }
            Observation::LogCreated { log } => {
                let index = self.event_log(log, step);
                self.on_log_opened(index, host, 0..0, 0, &[], step);
            }
            Observation::LogDeleted { log } => {
                let index = self.event_log(log, step);
                let log = &mut self.logs[index];
                if let Some(replica) = log.replicas.remove(&host) {
                    log.keep_former_chains(replica.before_truncations.into_iter().chain([replica.chain]));
                }
            }
            Observation::Appended { log, role, batch } => {
                let index = self.event_log(log, step);
                self.on_append(event, index, host, *role, batch, step);
            }
            Observation::Truncated { log, from, to, reason } => {
                let index = self.event_log(log, step);
                if *reason != TruncationReason::Recovery {
                    step.high_watermark_before_truncation =
                        self.logs[index].replica(host).map(|replica| replica.high_watermark);
                    step.first_truncated =
                        self.logs[index].replica(host).and_then(|replica| replica.chain.batch_end(*to));
                    self.on_truncation(index, host, *to, *reason);
                    self.on_producer_expiry(event, index, host);
                    if *reason == TruncationReason::OutOfRange {
                        self.on_log_start_advanced(event, index, host, *to, step);
                    }
                    let description = format!(
                        "{} truncates {log} from offset {from} to {to} ({reason:?})",
                        self.name(host)
                    );
                    self.record_evidence(event, Some(index), description);
                }
            }
            Observation::ProducersExpired { log } => {
                let index = self.index(log);
                self.on_producer_expiry(event, index, host);
            }
            Observation::Flushed { log, up_to } => {
                let index = self.event_log(log, step);
                let replica = self.logs[index].replica_mut(host);
                replica.flushed = replica.flushed.max(*up_to);
            }
            Observation::HighWatermark { log, to, leader, .. } => {
                let index = self.event_log(log, step);
                if Some(index) == self.log_index.metadata {
                    self.on_metadata_fetched(host, *to);
                }
                if leader.is_none() {
                    self.logs[index].align_below_log_start(host);
                }
                self.logs[index].replica_mut(host).high_watermark = *to;
                self.logs[index].max_high_watermark = self.logs[index].max_high_watermark.max(*to);
                if let Some(view) = leader {
                    self.committed(index, host, *to, view, step);
                    self.commit_dead_letters(index, host);
                    if step.is_current_leader
                        && self.logs[index].uses_old_min_isr(view)
                        && self.was_min_isr_valid(index, view.min_isr)
                    {
                        let description =
                            format!("{} commits with min.insync.replicas={}", self.name(host), view.min_isr);
                        self.logs[index]
                            .copies
                            .committed_under_old_min_isr
                            .get_or_insert(ContributingEvent::event(event, description));
                    }
                    if view.leader_epoch == self.logs[index].newest_epoch {
                        let log = &mut self.logs[index];
                        log.update_caught_up_at(host, event.at);
                        let end = log.replica(host).map_or(0, |replica| replica.chain.end());
                        log.progress.record_commit(*to, end, event.at);
                    }
                    self.summarise(index, step);
                }
            }
            Observation::BecameLeader { log, leader_epoch, epoch_start, .. } => {
                let index = self.event_log(log, step);
                let description =
                    format!("{} leads {log} in epoch {leader_epoch} from {epoch_start}", self.name(host));
                self.record_evidence(event, Some(index), description);
                let log = &mut self.logs[index];
                if *leader_epoch <= log.takeover.started_epoch {
                    log.takeover.resumed_epoch = log.takeover.started_epoch;
                }
                log.takeover.started_epoch = log.takeover.started_epoch.max(*leader_epoch);
                if let Some(replica) = log.replicas.get_mut(&host) {
                    replica.led_until = u64::MAX;
                    replica.resigned_at = None;
                }
                if *leader_epoch == log.newest_epoch {
                    log.epoch_start = Some(*epoch_start);
                    log.takeover.newest_leader = Some(host);
                    log.update_caught_up_at(host, event.at);
                }
                self.logs[index].takeover.event = event.event;
                self.on_become_leader(index, host, *leader_epoch, step);
            }
            Observation::LogStartAdvanced { log, to, .. } => {
                let index = self.event_log(log, step);
                self.on_log_start_advanced(event, index, host, *to, step);
                self.logs[index].replica_mut(host).start = *to;
                if self.config.has_external_clients {
                    self.prune_deleted(index);
                }
            }
            Observation::TransactionAborted { log, producer_id, first_offset, last_offset } => {
                let index = self.event_log(log, step);
                self.logs[index].record_abort(host, *producer_id, *first_offset, *last_offset);
            }
            Observation::CleaningBegan { log, .. }
            | Observation::SegmentCleaned { log, .. }
            | Observation::Cleaning { log, .. }
            | Observation::Uncleanable { log, .. }
            | Observation::FoundCompacted { log, .. } => {
                let index = self.event_log(log, step);
                self.on_cleaner_event(event, index, host, observation, step);
            }
            Observation::OffsetCommitAccepted { group, partition, offset, member, .. } => {
                self.commits.accepted(group, partition, *offset, event.event, !member.is_empty());
            }
            Observation::LogDirFailed { path, logs, .. } => self.log_dir_failed(event, host, path, logs),
            Observation::LogMoved { log, path } => {
                let index = self.index(log);
                self.record_evidence(
                    event,
                    Some(index),
                    format!("{} has moved {log} to {path}", self.name(host)),
                );
            }
            Observation::FirstUndecided { log, offset } => {
                let index = self.event_log(log, step);
                self.logs[index].replica_mut(host).first_unstable_offset = *offset;
            }
            Observation::IsrProposed { log, from, to, .. } => {
                let index = self.event_log(log, step);
                let joining = to.iter().filter(|node| !from.contains(node));
                for host in joining.filter_map(|node| self.cluster.host_of(*node)) {
                    self.logs[index].align_below_log_start(host);
                }
            }
            Observation::FetcherChanged { log, leader_epoch, leader } => {
                let index = self.event_log(log, step);
                if let Some(replica) = self.logs[index].replicas.get_mut(&host) {
                    replica.fetch_epoch = leader.map(|_| *leader_epoch);
                }
            }
            Observation::BecameFollower { log, .. } => {
                let index = self.event_log(log, step);
                if let Some(replica) = self.logs[index].replicas.get_mut(&host) {
                    replica.resign(event);
                }
            }
            Observation::SegmentsExpired { log, .. } => {
                self.expiring = Some((self.event_log(log, step), host));
            }
            Observation::IsrCommitted { log, isr, .. } => {
                let index = self.event_log(log, step);
                if let Some(replica) = self.logs[index].replicas.get_mut(&host) {
                    replica.known_isr_size = isr.len();
                }
            }
            Observation::ProducerStates { log, .. }
            | Observation::ProduceRejected { log, .. }
            | Observation::AppendedWithoutAck { log, .. }
            | Observation::FollowerStopped { log } => step.log = Some(self.index(log)),
            Observation::ReplicaThrottled { log, follower, side, rate } => {
                self.on_throttled(host, log, *follower, *side, *rate)
            }
            Observation::ControllerActive { .. } => self.on_controller_changed(),
            Observation::MetadataCommitted { record, .. } if step.is_new_metadata => {
                self.on_metadata_record(event, record, step)
            }
            Observation::QuorumRoleChanged { epoch, role, leader } => {
                let quorum_state =
                    QuorumState { epoch: *epoch, role: *role, leader: *leader, since: event.at };
                if let Some(host) = self.hosts.get_mut(host.0 as usize) {
                    step.quorum_state_before = host.quorum_state.replace(quorum_state);
                }
                if *role == QuorumRole::Leader {
                    self.on_quorum_leader(host, *epoch, step);
                }
            }
            Observation::VotersKnown { offset, voters } | Observation::VotersChanged { offset, voters } => {
                self.on_voter_set(*offset, voters);
                if let Some(host) = self.hosts.get_mut(host.0 as usize) {
                    host.voters.clone_from(voters);
                }
            }
            Observation::MarkerSkipped { partition, .. } => {
                if let Some(index) = self.log_of(partition) {
                    self.logs[index].has_skipped_marker = true;
                }
            }
            Observation::Tiered(tiered) => self.on_tiered_event(event, host, tiered, step),
            Observation::DeadLettersAppended { log, batches } => {
                let index = self.event_log(log, step);
                for batch in broker::log::readable_batches(batches.clone()) {
                    let letters = self.dead_letters_in(index, &batch);
                    self.shares.uncommitted_letters.extend(letters);
                }
            }
            Observation::Share(share) => self.on_share_event(event, host, share),
            Observation::ShareTopicInitialized { group, topic_id } => {
                self.on_share_topic_initialized(group, *topic_id)
            }
            Observation::QuorumStatePersisted { .. }
            | Observation::ErrorReturned { .. }
            | Observation::BranchTaken(_)
            | Observation::VoteGranted { .. }
            | Observation::PreVoteGranted { .. }
            | Observation::QuorumFetched { .. }
            | Observation::SnapshotWritten { .. }
            | Observation::SnapshotLoaded { .. }
            | Observation::MetadataApplied { .. }
            | Observation::FetchSessionPartitions { .. }
            | Observation::GroupAssigned { .. }
            | Observation::AssignmentStands { .. }
            | Observation::GroupTarget { .. }
            | Observation::GroupMembers { .. }
            | Observation::GroupEmpty { .. }
            | Observation::GroupTombstonesAppended { .. }
            | Observation::GroupDeleted { .. }
            | Observation::ZooKeeper(_)
            | Observation::ZkMode(_)
            | Observation::GroupBatchTooLarge { .. }
            | Observation::GroupUpgradeFailed { .. }
            | Observation::GroupDowngraded { .. }
            | Observation::TasksExchanged { .. }
            | Observation::BatchRestamped { .. }
            | Observation::HeartbeatInOtherEpoch { .. }
            | Observation::OffsetForgotten { .. }
            | Observation::TransactionTimedOut { .. }
            | Observation::TransactionChanged { .. }
            | Observation::ProducerInitialized { .. }
            | Observation::QuotaChecked { .. }
            | Observation::SessionExpired { .. }
            | Observation::MetadataCommitted { .. }
            | Observation::BrokerState { .. }
            | Observation::LoadStarted { .. }
            | Observation::LoadEnded { .. }
            | Observation::LogCopied { .. }
            | Observation::BrokerReplaced
            | Observation::SteadyStateSkipped { .. } => {}
        }
    }
}
