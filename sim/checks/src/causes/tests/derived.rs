//! Tests of the taints that are derived from the contents of a discarded branch.

use broker::TRANSACTION_STATE_TOPIC;
use broker::group::OFFSETS_TOPIC;
use broker::ids::{LeaderEpoch, LogId, NodeId, Offset, ProducerEpoch, TopicId, TopicPartition};
use broker::trace::{
    AppendRole, BatchSummary, Election, LeaderView, MetadataEvent, Observation, PartitionSnapshot,
    TransactionState,
};
use broker::wire::ErrorCode;
use plan::history::HistoryEvent;
use plan::trace::{CrashMode, WorldEvent};
use reports::model::CauseKind::{Blocked, CommittedSuffixLost};
use state::CheckerConfig;

use super::{assert_explained, assert_unexplained};
use crate::Finding;
use crate::fixture::*;
use crate::properties::group::fixture::{GROUP, group_config};

/// A trace with a coordinator: broker 0 leads the only partition of an internal topic until broker 1 is
/// elected uncleanly.
struct Coordinator {
    trace: TraceBuilder,
    log: LogId,
    /// The leader's host, which is also its epoch.
    leader: u32,
    /// The log end offsets of brokers 0 and 1.
    ends: [Offset; 2],
    /// Whether broker 1 has stopped fetching, so that what broker 0 stores will be lost.
    is_isolated: bool,
}

impl Coordinator {
    fn new(mut config: CheckerConfig, topic: &str) -> Coordinator {
        if topic == TRANSACTION_STATE_TOPIC {
            // Replaces the topic's own `unclean.leader.election.enable=false`.
            config
                .plan
                .topics
                .push(plan::PlannedTopic { name: topic.to_owned(), ..config.plan.topics[0].clone() });
        }
        let log = LogId { partition: TopicPartition::new(topic, 0), topic_id: TopicId::from_u128(78) };
        let trace = TraceBuilder::started(config.with_unclean_elections());
        let mut coordinator = Coordinator { trace, log, leader: 0, ends: [0; 2], is_isolated: false };
        coordinator.elect(0, Election::Clean);
        coordinator
    }

    fn elect(&mut self, leader: u32, election: Election) {
        self.commit_leader(leader, election).lead(leader);
    }

    /// Makes the controller commit a new leader, which does not know that yet.
    fn commit_leader(&mut self, leader: u32, election: Election) -> &mut Coordinator {
        let (log, epoch) = (self.log.clone(), leader as LeaderEpoch);
        let state = PartitionSnapshot {
            leader: Some(NodeId(epoch)),
            leader_epoch: epoch,
            partition_epoch: epoch,
            isr: nodes(&[epoch]),
            min_isr: 1,
            ..self.trace.registration()
        };
        self.trace.commit_metadata(MetadataEvent::PartitionChanged { log, election, state });
        self
    }

    fn lead(&mut self, leader: u32) -> &mut Coordinator {
        self.leader = leader;
        let (log, epoch) = (self.log.clone(), leader as LeaderEpoch);
        let epoch_start = self.ends[leader as usize];
        self.report(Observation::BecameLeader {
            log,
            leader_epoch: epoch,
            partition_epoch: epoch,
            epoch_start,
        });
        self.advance_high_watermark()
    }

    fn isolate(&mut self) -> &mut Coordinator {
        self.is_isolated = true;
        self
    }

    fn fail_over(&mut self) -> &mut Coordinator {
        self.elect(1, Election::Unclean);
        self
    }

    fn report(&mut self, observation: Observation) -> &mut Coordinator {
        self.trace.node(self.leader, observation);
        self
    }

    fn advance_high_watermark(&mut self) -> &mut Coordinator {
        let (log, to, leader_epoch) = (self.log.clone(), self.ends[self.leader as usize], self.leader as i32);
        let isr = nodes(&[leader_epoch]);
        let leader = Some(LeaderView { leader_epoch, isr: isr.clone(), maximal_isr: isr, min_isr: 1 });
        self.report(Observation::HighWatermark { log, from: 0, to, log_start: 0, log_end: to, leader })
    }

    /// Makes the leader append and commit one batch.
    fn store(&mut self) -> &mut Coordinator {
        let batch = batch(self.ends[self.leader as usize], 1, self.leader as i32, 1);
        let role = AppendRole::Leader(batch.leader_epoch);
        self.report(Observation::Appended { log: self.log.clone(), role, batch });
        self.ends[self.leader as usize] += 1;
        if !self.is_isolated {
            self.trace
                .node(1, Observation::Appended { log: self.log.clone(), role: AppendRole::Follower, batch });
            self.ends[1] += 1;
        }
        self.advance_high_watermark()
    }

    fn commit_offset(&mut self, offset: Offset) -> &mut Coordinator {
        let (group, partition, member) = (GROUP.into(), partition(), "a".into());
        self.report(Observation::OffsetCommitAccepted { group, partition, offset, member, generation: 1 });
        self.store().trace.commit_acked(offset);
        self
    }

    fn assign(&mut self, generation: i32) -> &mut Coordinator {
        let assignment = vec![("a".into(), vec![partition()])];
        self.store().report(Observation::GroupAssigned { group: GROUP.into(), generation, assignment })
    }

    /// Makes the producer commit a transaction with record `n`.
    fn transact(&mut self, n: u64, producer_epoch: ProducerEpoch) -> &mut Coordinator {
        self.trace.client(PRODUCER, HistoryEvent::TransactionBegun).send(values(n..n + 1));
        for state in [TransactionState::Ongoing, TransactionState::CompleteCommit] {
            let changed = Observation::TransactionChanged {
                transactional_id: "copy".into(),
                producer_id: 9,
                producer_epoch,
                state,
                coordinator_epoch: self.leader as i32,
                partitions: vec![partition()],
            };
            self.store().report(changed);
        }
        self
    }
}

#[test]
fn a_lost_batch_explains_only_the_offset_commits_in_it() {
    let fetch = |later: Option<Offset>, returned: Option<Offset>| {
        let mut coordinator = Coordinator::new(group_config(), OFFSETS_TOPIC);
        coordinator.commit_offset(3).commit_offset(5).isolate().commit_offset(7).commit_offset(9).fail_over();
        if let Some(offset) = later {
            coordinator.commit_offset(offset);
        }
        let mut trace = coordinator.trace;
        let (group, requested_at, offsets) = (GROUP.into(), trace.at(), vec![(partition(), returned)]);
        trace.client(
            CONSUMER,
            HistoryEvent::OffsetsFetched { group, by: NodeId(1), sent_at: requested_at, offsets },
        );
        trace.verdict("committed-offsets-durable")
    };
    assert_explained(&fetch(None, Some(5)), CommittedSuffixLost);
    assert_unexplained(&fetch(None, Some(3)));
    assert_unexplained(&fetch(None, None));
    assert_unexplained(&fetch(Some(11), Some(5)));
}

#[test]
fn a_lost_commit_explains_one_more_copy_only_of_the_input_that_it_covered() {
    let copy_again = |offset: Offset, times: u64| {
        let mut config = transform_config();
        config.groups = config.groups.into_values().map(|group| (GROUP.to_owned(), group)).collect();
        let mut coordinator = Coordinator::new(config, OFFSETS_TOPIC);
        coordinator.trace.write(0, &[1, 2], batch(0, 3, 0, 1)).commit(0, 0, 0, 3).transform_input(0..3, 0);
        coordinator.commit_offset(1).isolate().commit_offset(2).fail_over();
        for n in 0..times {
            coordinator.trace.transform_input(offset..offset + 1, 3 + n);
        }
        coordinator.trace.poll_output(0, values(0..3 + times));
        coordinator.trace.verdict("exactly-once")
    };
    assert_unexplained(&copy_again(0, 1));
    assert_explained(&copy_again(1, 1), CommittedSuffixLost);
    assert_unexplained(&copy_again(2, 1));
    assert_unexplained(&copy_again(1, 2));
}

#[test]
fn a_generation_may_repeat_once_and_only_if_its_record_was_lost() {
    let owners = |write: fn(&mut Coordinator) -> &mut Coordinator| {
        let mut coordinator = Coordinator::new(group_config(), OFFSETS_TOPIC);
        write(coordinator.assign(1));
        coordinator.trace.verdict("group-owners")
    };
    assert_explained(&owners(|trace| trace.isolate().assign(2).fail_over().assign(2)), CommittedSuffixLost);
    assert_unexplained(&owners(|trace| trace.assign(2).isolate().commit_offset(1).fail_over().assign(2)));
    assert_unexplained(&owners(|trace| trace.isolate().assign(2).fail_over().assign(2).assign(2)));
}

#[test]
fn a_lost_member_id_explains_only_the_fencing_of_the_process_that_received_it() {
    fn join(coordinator: &mut Coordinator) -> &mut Coordinator {
        coordinator.store().trace.owns(1, vec![partition()]);
        coordinator
    }
    fn restart(coordinator: &mut Coordinator) -> &mut Coordinator {
        coordinator.trace.crash(CONSUMER, CrashMode::Process);
        coordinator.trace.world(CONSUMER, WorldEvent::Started { incarnation: 1 });
        coordinator
    }
    let fenced = |write: fn(&mut Coordinator) -> &mut Coordinator| {
        let mut coordinator = Coordinator::new(group_config(), OFFSETS_TOPIC);
        let trace = &mut write(coordinator.assign(1)).trace;
        trace.client(CONSUMER, HistoryEvent::GroupFenced { group: GROUP.into(), is_written: true });
        trace.halt(CONSUMER, ErrorCode::FencedInstanceId);
        coordinator.trace.verdict("no-fatal-errors")
    };
    assert_explained(&fenced(|trace| join(trace.isolate()).fail_over()), CommittedSuffixLost);
    assert_unexplained(&fenced(|trace| join(trace).isolate().commit_offset(1).fail_over()));
    assert_unexplained(&fenced(|trace| join(restart(join(trace.isolate()).fail_over()))));
}

/// Returns the finding for a trace in which transactions 0 to 2 are stored, the state of transaction 3 is
/// lost, `later` more commit, and record `n` is delivered twice.
fn duplicate_after_lost_state(later: u64, n: u64) -> Finding {
    let config = config().with_producer(|producer| producer.transactional_id = Some("copy".to_owned()));
    let mut coordinator = Coordinator::new(config, TRANSACTION_STATE_TOPIC);
    coordinator.transact(0, 0).transact(1, 1).transact(2, 2).isolate().transact(3, 3).fail_over();
    for more in 0..later {
        coordinator.transact(4 + more, 3 + more as ProducerEpoch);
    }
    coordinator.trace.poll(0, values(n..n + 1)).poll(1, values(n..n + 1));
    coordinator.trace.verdict("no-duplicates")
}

#[test]
fn lost_transaction_state_explains_nothing_before_the_previous_transaction() {
    assert_unexplained(&duplicate_after_lost_state(0, 1));
    assert_explained(&duplicate_after_lost_state(0, 2), CommittedSuffixLost);
    assert_explained(&duplicate_after_lost_state(0, 3), CommittedSuffixLost);
}

#[test]
fn lost_transaction_state_explains_nothing_after_two_more_commits() {
    assert_explained(&duplicate_after_lost_state(1, 5), CommittedSuffixLost);
    assert_explained(&duplicate_after_lost_state(3, 5), CommittedSuffixLost);
    assert_unexplained(&duplicate_after_lost_state(3, 6));
}

#[test]
fn a_retried_epoch_bump_is_fenced_only_by_a_coordinator_that_has_loaded_since_the_abort() {
    fn elect(coordinator: &mut Coordinator) -> &mut Coordinator {
        coordinator.commit_leader(1, Election::Clean)
    }
    fn abort(coordinator: &mut Coordinator) -> &mut Coordinator {
        coordinator.trace.client(PRODUCER, HistoryEvent::TransactionEnded { is_committed: Some(false) });
        coordinator
    }
    fn bump(coordinator: &mut Coordinator) -> &mut Coordinator {
        coordinator.report(Observation::TransactionChanged {
            transactional_id: "copy".into(),
            producer_id: 9,
            producer_epoch: 1,
            state: TransactionState::Empty,
            coordinator_epoch: coordinator.leader as i32,
            partitions: Vec::new(),
        })
    }
    let fenced = |steps: fn(&mut Coordinator) -> &mut Coordinator| {
        let config = config().with_producer(|producer| producer.transactional_id = Some("copy".to_owned()));
        let mut coordinator = Coordinator::new(config, TRANSACTION_STATE_TOPIC);
        steps(&mut coordinator).trace.halt(PRODUCER, ErrorCode::ProducerFenced);
        coordinator.trace.verdict("no-fatal-errors")
    };
    assert_explained(&fenced(|trace| elect(bump(abort(trace))).lead(1)), Blocked);
    assert_explained(&fenced(|trace| bump(abort(elect(trace))).lead(1)), Blocked);
    assert_unexplained(&fenced(|trace| bump(abort(elect(trace).lead(1)))));
    assert_unexplained(&fenced(|trace| elect(bump(abort(trace)))));
    assert_unexplained(&fenced(|trace| abort(elect(trace)).lead(1)));
}

#[test]
fn lost_transaction_state_explains_only_the_exit_of_a_fenced_or_unknown_producer() {
    let finding = |error: ErrorCode| {
        let config = config().with_producer(|producer| producer.transactional_id = Some("copy".to_owned()));
        let mut coordinator = Coordinator::new(config, TRANSACTION_STATE_TOPIC);
        coordinator.transact(0, 0).isolate().transact(1, 1).fail_over();
        coordinator.trace.halt(PRODUCER, error);
        coordinator.trace.verdict("no-fatal-errors")
    };
    assert_explained(&finding(ErrorCode::ProducerFenced), CommittedSuffixLost);
    assert_explained(&finding(ErrorCode::InvalidProducerIdMapping), CommittedSuffixLost);
    assert_unexplained(&finding(ErrorCode::UnknownServerError));
}

/// Offset 0 is aborted, and the transaction at offset 2 is aborted after the batch at offset 3 was lost. A
/// `read_committed` consumer receives one of them.
fn aborted_read(is_marker_lost: bool, read: Offset) -> Finding {
    let mut config = transform_config()
        .with_unclean_elections()
        .with_group(|group| group.transform.output_topic = Some("orders".to_owned()));
    config.consumers[0].topic = "orders".to_owned();
    let transactional =
        |base, epoch, is_control| BatchSummary { producer_id: 9, is_control, ..batch(base, 1, epoch, 1) };
    let lost = if is_marker_lost { transactional(3, 0, true) } else { batch(3, 1, 0, 1) };
    let mut trace = TraceBuilder::started(config);
    trace.transaction(0, true).write(0, &[1, 2], transactional(2, 0, false)).elect(Some(0), 0, &[0]);
    trace.write(0, &[], lost).commit(0, 0, 0, 4).poll(read, values(0..1));
    trace.elect_unclean(3).write(1, &[], transactional(3, 1, true));
    trace.node(
        1,
        Observation::TransactionAborted { log: log(), producer_id: 9, first_offset: 2, last_offset: 3 },
    );
    trace.commit(1, 1, 3, 4);
    trace.verdict("no-aborted-reads")
}

#[test]
fn a_lost_marker_explains_only_reads_of_its_own_transaction() {
    assert_explained(&aborted_read(true, 2), CommittedSuffixLost);
    assert_unexplained(&aborted_read(true, 0));
    assert_unexplained(&aborted_read(false, 2));
}

/// A `read_committed` consumer has read the transaction at offset 2. After offset 3 is lost, it gets this end offset.
fn earlier_stable_offset(is_marker_lost: bool, offset: Offset) -> Finding {
    let mut config = transform_config()
        .with_unclean_elections()
        .with_group(|group| group.transform.output_topic = Some("orders".to_owned()));
    config.consumers[0].topic = "orders".to_owned();
    let transactional =
        |base, is_control| BatchSummary { producer_id: 9, is_control, ..batch(base, 1, 0, 1) };
    let mut trace = TraceBuilder::started(config);
    trace.transaction(0, false).write(0, &[1, 2], transactional(2, false)).elect(Some(0), 0, &[0]);
    trace.write(0, &[], transactional(3, is_marker_lost)).commit(0, 0, 0, 4).poll(2, values(0..1));
    trace.elect_unclean(3).client(CONSUMER, HistoryEvent::EndOffset { partition: partition(), offset });
    trace.verdict("high-watermark-visible")
}

#[test]
fn a_lost_marker_moves_the_last_stable_offset_only_to_its_own_transaction() {
    assert_explained(&earlier_stable_offset(true, 2), CommittedSuffixLost);
    assert_unexplained(&earlier_stable_offset(true, 0));
    assert_unexplained(&earlier_stable_offset(false, 2));
}
