//! Executes admin tasks one at a time, in submission order.

use std::collections::VecDeque;
use std::sync::Arc;

use broker::collections::VecMap;
use broker::ids::NodeId;
use broker::ids::Uuid;
use broker::io::{Address, Input};
use broker::time::{Duration, Instant, earliest};
use broker::wire::{ErrorCode, Request, Response};
use plan::config::{AdminConfig, Backoff};
use plan::history::HistoryEvent;
use plan::seed::{ChaCha8Rng, Seed};

use super::groups::{GroupCall, Offsets};
use super::step::{Destination, StepOutcome};
use super::task::{AdminStep, AdminTask};
use super::topics::NewTopic;
use super::voters;
use crate::client::cluster::ClusterClient;
use crate::client::errors::error_name;
use crate::client::network::RequestFailure;
use crate::host::Outputs;

/// The admin task that is being executed, with its retry state.
#[derive(Debug)]
struct RunningTask {
    task: AdminTask,
    /// Index of the current step.
    step: usize,
    is_in_flight: bool,
    /// Whether the request is a retry. An earlier attempt may have taken effect whatever its response: a
    /// controller that lost leadership returns NOT_CONTROLLER while its successor finds the change in the
    /// log, and a voter change continues after it times out (KIP-853).
    is_retry: bool,
    failures: u32,
    retry_at: Instant,
    /// When the step's partition first went missing from the metadata, and the metadata version at that time.
    missing_since: Option<(Instant, u64)>,
    /// The progress of the current step, if it is an [`AdminStep::Group`].
    group_call: Option<GroupCall>,
    /// The directory id for the next request of the current step, if it changes a voter.
    directory_id: Option<Uuid>,
}

impl RunningTask {
    /// Builds the next request of the current step, and returns it with the node that it must go to.
    fn request(
        &mut self,
        declared: &VecMap<Arc<str>, NewTopic>,
        timeout_ms: i32,
        now: Instant,
    ) -> Option<(Request, Destination)> {
        match self.task.steps.get(self.step)? {
            AdminStep::Group { group, action } => {
                let call = self.group_call.get_or_insert_with(|| GroupCall::new(group, action.clone(), now));
                Some(call.request(timeout_ms))
            }
            step @ (AdminStep::AddVoter { .. } | AdminStep::RemoveVoter { .. }) => {
                let request = match self.directory_id {
                    Some(id) => step.voter_request(id, timeout_ms)?,
                    None => voters::describe_quorum(),
                };
                Some((request, step.destination()))
            }
            step => Some((step.request(declared, timeout_ms)?, step.destination())),
        }
    }

    /// Returns the group and the offsets that the current step commits, once they are known.
    fn reset_offsets(&self) -> Option<(Arc<str>, Offsets)> {
        let call = self.group_call.as_ref()?;
        Some((call.group.clone(), call.offsets()?))
    }
}

/// How long a partition may be missing before its topic is assumed to be deleted or re-created with fewer
/// partitions. Source: ours.
const MISSING_PARTITION_TIMEOUT: Duration = Duration::from_secs(10);

/// Number of metadata polls after which a reassignment is resubmitted. A request that lists all replicas in a
/// different order cancels it, and metadata does not show that. Source: ours; KIP-455.
const POLLS_BEFORE_RESUBMIT: u32 = 12;

/// How often the operator repeats CreateTopics while the topic's deletion is in progress: for some seconds.
const DELETION_RETRIES: u32 = 10;

/// An admin client that executes operator tasks and records the outcome of each in the history.
///
/// Limit (simulation): unlike Kafka's tools, the operator retries transient errors indefinitely, and switches
/// to another broker when one does not respond or reports that the operation is not complete. A reassignment
/// that did not produce the target replicas is resubmitted.
pub struct Operator {
    cluster: ClusterClient<()>,
    declared: VecMap<Arc<str>, NewTopic>,
    waiting: VecDeque<AdminTask>,
    work: Option<RunningTask>,
    /// The node whose last response was missing or showed no progress; other nodes are tried first.
    avoided: Option<NodeId>,
    timeout_ms: i32,
    retry: Backoff,
    rng: ChaCha8Rng,
    now: Instant,
}

impl Operator {
    /// Creates an operator for the cluster at `bootstrap`. `declared` holds the definitions of the topics
    /// that it may create, and `name` is the `client.id`.
    pub fn new(
        config: AdminConfig,
        name: &str,
        bootstrap: &[Address],
        declared: Vec<NewTopic>,
        seed: u64,
    ) -> Self {
        let retry = config.retry();
        let settings = super::cluster_settings(&config, name);
        Operator {
            cluster: ClusterClient::new(settings, bootstrap, seed),
            declared: declared.into_iter().map(|topic| (topic.name.clone(), topic)).collect(),
            waiting: VecDeque::new(),
            work: None,
            avoided: None,
            timeout_ms: i32::try_from(config.request_timeout.as_millis()).unwrap_or(i32::MAX),
            retry,
            rng: Seed(seed).stream("operator/retry"),
            now: Instant::ZERO,
        }
    }

    /// Handles one input (a new task or a network event), then continues the current task.
    pub fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) {
        if let Some(task) = AdminTask::from_input(&input) {
            self.waiting.push_back(task);
            self.cluster.request_update();
        } else {
            for completed in self.cluster.step(now, input, out) {
                self.on_response(completed.node, completed.result, now, out);
            }
        }
        self.pump(now, out);
    }

    /// Continues the current task, or starts the next one.
    pub fn pump(&mut self, now: Instant, out: &mut Outputs) {
        self.now = now;
        self.yield_to_throttle_change();
        if self.work.is_none() {
            self.work = self.waiting.pop_front().map(|task| RunningTask {
                task,
                step: 0,
                is_in_flight: false,
                is_retry: false,
                failures: 0,
                retry_at: now,
                missing_since: None,
                group_call: None,
                directory_id: None,
            });
        }
        self.send_request(now, out);
        self.cluster.refresh(now, out);
    }

    /// Runs a queued throttle change ahead of a reassignment in progress, which may never finish at the old rate.
    /// The reassignment is then submitted again.
    fn yield_to_throttle_change(&mut self) {
        let is_waiting = |work: &mut RunningTask| {
            !work.is_in_flight
                && matches!(work.task.steps.get(work.step), Some(AdminStep::AwaitReplicas { .. }))
        };
        if let Some(position) = self.waiting.iter().position(AdminTask::changes_throttle)
            && let Some(RunningTask { mut task, step, .. }) = self.work.take_if(is_waiting)
            && let Some(change) = self.waiting.remove(position)
        {
            task.steps.drain(..step.saturating_sub(1));
            self.waiting.push_front(task);
            self.waiting.push_front(change);
        }
    }

    fn send_request(&mut self, now: Instant, out: &mut Outputs) {
        let Some(work) = self.work.as_mut().filter(|work| !work.is_in_flight && work.retry_at <= now) else {
            return;
        };
        if work.step >= work.task.steps.len() {
            return self.finish_task(None, now, out);
        }
        let Some((request, destination)) = work.request(&self.declared, self.timeout_ms, now) else {
            return self.finish_task(Some((ErrorCode::InvalidRequest, None)), now, out);
        };
        let node = match destination {
            Destination::AnyBroker => self.cluster.any_ready_except(self.avoided, now, out),
            Destination::Coordinator(node)
                if self.cluster.is_unavailable(node, now)
                    || !self.cluster.metadata().nodes().contains(&node) =>
            {
                return self.on_outcome(StepOutcome::Retry, now, out);
            }
            Destination::Coordinator(node) => {
                if self.cluster.ready(node, now, out) {
                    Some(node)
                } else {
                    None
                }
            }
            Destination::Broker(node) if self.cluster.metadata().nodes().contains(&node) => {
                if self.cluster.ready(node, now, out) { Some(node) } else { None }
            }
            Destination::Broker(_) => {
                self.cluster.request_update();
                None
            }
            Destination::Leader(partition) => {
                self.cluster.add_topic(&partition.topic);
                let metadata = self.cluster.metadata();
                let leader = metadata.leader(&partition).map(|(node, _)| node);
                let is_missing = metadata.partition(&partition).is_none();
                if leader.is_none() {
                    self.cluster.request_update();
                }
                if self.is_partition_deleted(is_missing, now) {
                    return self.finish_task(Some((ErrorCode::UnknownTopicOrPartition, None)), now, out);
                }
                leader.filter(|node| self.cluster.ready(*node, now, out))
            }
        };
        if let (Some(node), Some(work)) = (node, &mut self.work) {
            work.is_in_flight = true;
            if let (Request::OffsetCommit(_), Some((group, offsets))) = (&request, work.reset_offsets()) {
                let fault = work.task.fault.clone();
                let n = work.task.n;
                out.history.push(HistoryEvent::ResetRequested { fault, n, group, offsets });
            }
            self.cluster.send(node, request, (), now, out);
        }
    }

    /// Returns whether the current step's partition has been missing for too long, including from a Metadata
    /// response requested since then.
    fn is_partition_deleted(&mut self, is_missing: bool, now: Instant) -> bool {
        let (Some(work), version) = (&mut self.work, self.cluster.metadata().version()) else { return false };
        work.missing_since =
            if is_missing { Some(work.missing_since.unwrap_or((now, version))) } else { None };
        work.missing_since
            .is_some_and(|(since, then)| now - since >= MISSING_PARTITION_TIMEOUT && version > then + 1)
    }

    fn on_response(
        &mut self,
        node: NodeId,
        result: Result<Response, RequestFailure>,
        now: Instant,
        out: &mut Outputs,
    ) {
        let Some(work) = &mut self.work else { return };
        work.is_in_flight = false;
        let Some(step) = work.task.steps.get(work.step) else { return };
        if let Some(controller) = step.voter()
            && work.directory_id.take().is_none()
        {
            return self.on_quorum_described(node, controller, result, now);
        }
        let progress = match (&result, &mut work.group_call) {
            (Ok(response), Some(call)) => call.handle_response(response, work.is_retry),
            (Ok(response), None) => step.handle_response(response, work.is_retry),
            (Err(_), _) => {
                out.history
                    .push(HistoryEvent::AttemptAbandoned { fault: work.task.fault.clone(), n: work.task.n });
                StepOutcome::Retry
            }
        };
        if matches!(step, AdminStep::CreateTopic { awaits_deletion: true, .. })
            && matches!(progress, StepOutcome::Rejected(ErrorCode::TopicAlreadyExists, _))
            && work.failures < DELETION_RETRIES
        {
            work.failures += 1;
            work.retry_at = now + self.retry.after(work.failures, &mut self.rng);
            return;
        }
        let is_resubmit_due = matches!(step, AdminStep::AwaitReplicas { .. })
            && work.failures % POLLS_BEFORE_RESUBMIT == POLLS_BEFORE_RESUBMIT - 1;
        let progress = match progress {
            StepOutcome::Retry if is_resubmit_due => StepOutcome::Overridden,
            progress => progress,
        };
        // A broker that reports no progress may simply have stale metadata.
        let is_stalled = matches!(progress, StepOutcome::Retry | StepOutcome::Overridden);
        self.avoided = (result.is_err() || is_stalled).then_some(node);
        self.on_outcome(progress, now, out);
    }

    /// Handles the end of the request that precedes a voter change. A failure is retried after the backoff.
    fn on_quorum_described(
        &mut self,
        node: NodeId,
        controller: i32,
        result: Result<Response, RequestFailure>,
        now: Instant,
    ) {
        let Some(work) = &mut self.work else { return };
        if let Ok(Response::DescribeQuorum(response)) = result {
            work.directory_id = voters::directory_id(&response, controller);
        }
        if work.directory_id.is_none() {
            self.avoided = Some(node);
            work.failures = work.failures.saturating_add(1);
            work.retry_at = now + self.retry.after(work.failures, &mut self.rng);
        }
    }

    fn on_outcome(&mut self, progress: StepOutcome, now: Instant, out: &mut Outputs) {
        let Some(work) = &mut self.work else { return };
        match progress {
            StepOutcome::Continue => {}
            StepOutcome::Done => {
                if let Some((group, offsets)) = work.reset_offsets() {
                    out.history.push(HistoryEvent::OffsetsCommitted { group, offsets });
                }
                work.group_call = None;
                work.step += 1;
                work.is_retry = false;
                work.failures = 0;
                work.retry_at = now;
                work.missing_since = None;
                if work.step == work.task.steps.len() {
                    self.finish_task(None, now, out);
                }
            }
            StepOutcome::Retry | StepOutcome::Overridden => {
                work.step -= usize::from(progress == StepOutcome::Overridden && work.step > 0);
                work.is_retry = true;
                if let Some(call) = &mut work.group_call {
                    call.coordinator = None;
                }
                work.failures = work.failures.saturating_add(1);
                work.retry_at = now + self.retry.after(work.failures, &mut self.rng);
                self.cluster.request_update();
            }
            StepOutcome::Rejected(error, message) => self.finish_task(Some((error, message)), now, out),
        }
    }

    /// Records the outcome of the current task and starts the next one.
    fn finish_task(&mut self, refused: Option<(ErrorCode, Option<String>)>, now: Instant, out: &mut Outputs) {
        let Some(work) = self.work.take() else { return };
        let (refused, message) =
            refused.map_or((None, None), |(error, message)| (Some(error_name(error)), message));
        out.history.push(HistoryEvent::Operated { fault: work.task.fault, n: work.task.n, refused, message });
        if !self.waiting.is_empty() {
            self.pump(now, out);
        }
    }

    /// Returns when the operator next needs `Input::TimerDue`; `None` while it is idle.
    pub fn next_deadline(&self) -> Option<Instant> {
        let work = self.work.as_ref()?;
        let retry = (!work.is_in_flight && work.retry_at > self.now).then_some(work.retry_at);
        earliest(retry, self.cluster.next_deadline())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use broker::wire::Request;
    use broker::wire::StrBytes;
    use broker::wire::messages::create_partitions_response::CreatePartitionsTopicResult;
    use broker::wire::messages::create_topics_response::CreatableTopicResult;
    use broker::wire::messages::delete_records_response::{
        DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
    };
    use broker::wire::messages::delete_topics_response::DeletableTopicResult;
    use broker::wire::messages::{
        AddRaftVoterResponse, AlterPartitionReassignmentsResponse, CreatePartitionsResponse,
        CreateTopicsResponse, DeleteRecordsResponse, DeleteTopicsResponse, RemoveRaftVoterResponse,
        TopicName, UnregisterBrokerResponse,
    };

    use super::*;
    use crate::client::testing::{FakeCluster, ReceivedRequest, TOPIC, bootstrap, topic};

    fn operator() -> FakeCluster<Operator> {
        let declared = NewTopic {
            name: topic(),
            partitions: 2,
            replication_factor: 3,
            assignments: VecMap::new(),
            configs: BTreeMap::new(),
        };
        let config = AdminConfig::default();
        FakeCluster::new(Operator::new(config, "operator", &bootstrap(), vec![declared], 5))
    }

    fn recreate(fault: &str) -> AdminTask {
        let topic = TOPIC.to_owned();
        let steps = vec![
            AdminStep::DeleteTopic { topic: topic.clone() },
            AdminStep::CreateTopic { topic, awaits_deletion: false },
        ];
        AdminTask { fault: fault.to_owned(), n: 1, steps }
    }

    fn name() -> TopicName {
        TopicName::from(StrBytes::from_static_str(TOPIC))
    }

    fn deleted(cluster: &mut FakeCluster<Operator>, received: &ReceivedRequest, code: i16) {
        let result = DeletableTopicResult::default().with_name(Some(name())).with_error_code(code);
        cluster.respond(received, DeleteTopicsResponse::default().with_responses(vec![result]));
    }

    fn created(cluster: &mut FakeCluster<Operator>, received: &ReceivedRequest, code: i16) {
        let result = CreatableTopicResult::default().with_name(name()).with_error_code(code);
        cluster.respond(received, CreateTopicsResponse::default().with_topics(vec![result]));
    }

    fn ended(cluster: &FakeCluster<Operator>) -> Vec<(String, Option<String>)> {
        let ends = cluster.history.iter().filter_map(|event| match event {
            HistoryEvent::Operated { fault, refused, .. } => Some((fault.clone(), refused.clone())),
            _ => None,
        });
        ends.collect()
    }

    #[test]
    fn steps_run_in_order_and_transient_errors_are_retried() {
        let mut cluster = operator();
        assert!(cluster.client.next_deadline().is_none(), "there is nothing to do");
        cluster.input(recreate("again").to_input());
        cluster.advance_ms(100);
        let received = cluster.next();
        assert!(matches!(received.request, Request::DeleteTopics(_)));
        deleted(&mut cluster, &received, ErrorCode::NotController.code());
        cluster.advance_ms(2_000);
        let received = cluster.next();
        deleted(&mut cluster, &received, 0);
        cluster.advance_ms(100);
        let received = cluster.next();
        let Request::CreateTopics(request) = &received.request else { panic!("{:?}", received.request) };
        assert_eq!(request.topics[0].num_partitions, 2);
        assert!(ended(&cluster).is_empty());
        created(&mut cluster, &received, 0);
        assert_eq!(ended(&cluster), [("again".to_owned(), None)]);
        assert!(cluster.client.next_deadline().is_none());
    }

    #[test]
    fn a_stale_controller_may_have_applied_the_request() {
        let mut cluster = operator();
        cluster.input(recreate("again").to_input());
        cluster.advance_ms(100);
        let received = cluster.next();
        deleted(&mut cluster, &received, ErrorCode::NotController.code());
        cluster.advance_ms(2_000);
        let received = cluster.next();
        deleted(&mut cluster, &received, ErrorCode::UnknownTopicOrPartition.code());
        cluster.advance_ms(100);
        assert!(matches!(cluster.next().request, Request::CreateTopics(_)));
    }

    #[test]
    fn a_topic_is_created_again_as_soon_as_there_are_enough_brokers() {
        let mut cluster = operator();
        cluster.input(recreate("again").to_input());
        cluster.advance_ms(100);
        let received = cluster.next();
        deleted(&mut cluster, &received, 0);
        cluster.advance_ms(100);
        let received = cluster.next();
        created(&mut cluster, &received, ErrorCode::InvalidReplicationFactor.code());
        cluster.advance_ms(2_000);
        let received = cluster.next();
        created(&mut cluster, &received, 0);
        assert_eq!(ended(&cluster), [("again".to_owned(), None)]);
    }

    #[test]
    fn a_rejection_ends_the_task_and_starts_the_next() {
        let mut cluster = operator();
        cluster.input(recreate("one").to_input());
        cluster.input(recreate("two").to_input());
        cluster.advance_ms(100);
        let received = cluster.next();
        deleted(&mut cluster, &received, ErrorCode::UnknownTopicOrPartition.code());
        assert_eq!(ended(&cluster), [("one".to_owned(), Some("UNKNOWN_TOPIC_OR_PARTITION".to_owned()))]);
        cluster.advance_ms(100);
        assert!(matches!(cluster.next().request, Request::DeleteTopics(_)));
    }

    #[test]
    fn a_request_whose_response_was_lost_may_have_been_applied() {
        let mut cluster = operator();
        cluster.input(recreate("again").to_input());
        cluster.advance_ms(100);
        let received = cluster.next();
        let silent = received.broker;
        cluster.disconnect(&received);
        cluster.advance_ms(2_000);
        let received = cluster.next();
        assert_ne!(received.broker, silent, "another broker is tried");
        deleted(&mut cluster, &received, ErrorCode::UnknownTopicOrPartition.code());
        cluster.advance_ms(100);
        assert!(matches!(cluster.next().request, Request::CreateTopics(_)));
    }

    /// Returns a task that reassigns partition 0 to replicas 2 and 1.
    fn reassignment() -> Input {
        let topic = TOPIC.to_owned();
        let partitions = vec![0];
        let replicas = vec![2, 1];
        let reassign = AdminStep::Reassign {
            topic: topic.clone(),
            partitions: partitions.clone(),
            replicas: replicas.clone(),
        };
        let steps =
            vec![reassign, AdminStep::AwaitReplicas { topic, partitions, replicas, in_sync: Vec::new() }];
        AdminTask { fault: "move".to_owned(), n: 1, steps }.to_input()
    }

    #[test]
    fn an_overridden_reassignment_is_resubmitted() {
        let mut cluster = operator();
        cluster.input(reassignment());
        for _ in 0..2 {
            cluster.advance_ms(2_000);
            let received = cluster.next();
            assert!(
                matches!(received.request, Request::AlterPartitionReassignments(_)),
                "{:?}",
                received.request
            );
            cluster.respond(&received, AlterPartitionReassignmentsResponse::default());
        }
        assert!(ended(&cluster).is_empty(), "partition 0 has other replicas");
    }

    /// The replica set is unchanged, with the replicas to be removed listed last. Found by the random plan
    /// any-660017034.
    #[test]
    fn a_cancelled_reassignment_is_resubmitted() {
        let mut cluster = operator();
        cluster.replicas = vec![2, 1, 3];
        cluster.input(reassignment());
        for ms in [2_000, 20_000] {
            cluster.advance_ms(ms);
            let received = cluster.next();
            assert!(
                matches!(received.request, Request::AlterPartitionReassignments(_)),
                "{:?}",
                received.request
            );
            cluster.respond(&received, AlterPartitionReassignmentsResponse::default());
        }
        assert!(ended(&cluster).is_empty());
    }

    #[test]
    fn delete_records_goes_to_the_partition_leader() {
        let mut cluster = operator();
        cluster.leaders.insert(1, (2, 1));
        let steps = vec![AdminStep::DeleteRecords { topic: TOPIC.to_owned(), partition: 1, before: 40 }];
        cluster.input(AdminTask { fault: "purge".to_owned(), n: 1, steps }.to_input());
        cluster.advance_ms(2_000);
        let received = cluster.next();
        let Request::DeleteRecords(request) = &received.request else { panic!("{:?}", received.request) };
        assert_eq!((received.broker, request.topics[0].partitions[0].offset), (2, 40));
        cluster.leaders.insert(1, (3, 2));
        records_deleted(&mut cluster, &received, ErrorCode::NotLeaderOrFollower.code());
        cluster.advance_ms(2_000);
        let received = cluster.next();
        assert_eq!(received.broker, 3);
        records_deleted(&mut cluster, &received, ErrorCode::OffsetOutOfRange.code());
        assert_eq!(ended(&cluster), [("purge".to_owned(), Some("OFFSET_OUT_OF_RANGE".to_owned()))]);
    }

    #[test]
    fn a_task_fails_when_its_partition_no_longer_exists() {
        let mut cluster = operator();
        let steps = vec![AdminStep::DeleteRecords { topic: TOPIC.to_owned(), partition: 9, before: 40 }];
        cluster.input(AdminTask { fault: "purge".to_owned(), n: 1, steps }.to_input());
        cluster.advance_ms(8_000);
        assert!(ended(&cluster).is_empty(), "the metadata may still be stale");
        cluster.advance_ms(8_000);
        assert_eq!(ended(&cluster), [("purge".to_owned(), Some("UNKNOWN_TOPIC_OR_PARTITION".to_owned()))]);
    }

    #[test]
    fn add_voter_succeeds_if_a_timed_out_attempt_added_it() {
        let mut cluster = operator();
        let steps = vec![AdminStep::AddVoter { controller: 3003, host: "c3".to_owned(), port: 9093 }];
        for fault in ["early", "again"] {
            cluster.input(AdminTask { fault: fault.to_owned(), n: 1, steps: steps.clone() }.to_input());
        }
        cluster.advance_ms(100);
        let timed_out = ErrorCode::RequestTimedOut.code();
        for code in [timed_out, ErrorCode::DuplicateVoter.code(), ErrorCode::DuplicateVoter.code()] {
            describe_quorum(&mut cluster, 3003);
            let received = cluster.next();
            let Request::AddRaftVoter(request) = &received.request else { panic!("{:?}", received.request) };
            assert_eq!(request.voter_directory_id, Uuid::from_u128(7));
            assert_eq!((request.voter_id, request.listeners[0].host.as_str()), (3003, "c3"));
            cluster.respond(&received, AddRaftVoterResponse::default().with_error_code(code));
            cluster.advance_ms(2_000);
        }
        let twice = Some("DUPLICATE_VOTER".to_owned());
        assert_eq!(ended(&cluster), [("early".to_owned(), None), ("again".to_owned(), twice)]);
    }

    #[test]
    fn a_step_applied_before_its_response_was_lost_counts_as_done() {
        let grow = AdminStep::AddPartitions { topic: TOPIC.to_owned(), count: 4 };
        for (step, code) in [
            (grow, ErrorCode::InvalidPartitions),
            (AdminStep::Unregister { broker: 3 }, ErrorCode::BrokerIdNotRegistered),
            (AdminStep::RemoveVoter { controller: 3000 }, ErrorCode::VoterNotFound),
        ] {
            for is_lost in [false, true] {
                let mut cluster = operator();
                let steps = vec![step.clone()];
                cluster.input(AdminTask { fault: "f".to_owned(), n: 1, steps }.to_input());
                cluster.advance_ms(100);
                let next = |cluster: &mut FakeCluster<Operator>| {
                    if let Some(controller) = step.voter() {
                        describe_quorum(cluster, controller);
                    }
                    cluster.next()
                };
                if is_lost {
                    let received = next(&mut cluster);
                    cluster.disconnect(&received);
                    cluster.advance_ms(2_000);
                }
                let received = next(&mut cluster);
                let response = refusal(&received.request, code.code());
                cluster.respond(&received, response);
                let refused = (!is_lost).then(|| error_name(code));
                assert_eq!(ended(&cluster), [("f".to_owned(), refused)], "{step:?}");
            }
        }
    }

    /// Answers the next request with a quorum in which this observer has the directory id 7.
    fn describe_quorum(cluster: &mut FakeCluster<Operator>, controller: i32) {
        use broker::wire::messages::describe_quorum_response::*;
        let observer = ReplicaState::default()
            .with_replica_id(controller.into())
            .with_replica_directory_id(Uuid::from_u128(7));
        let topic = TopicData::default()
            .with_partitions(vec![PartitionData::default().with_observers(vec![observer])]);
        let received = cluster.next();
        assert!(matches!(received.request, Request::DescribeQuorum(_)), "{:?}", received.request);
        cluster.respond(&received, DescribeQuorumResponse::default().with_topics(vec![topic]));
    }

    fn refusal(request: &Request, code: i16) -> Response {
        match request {
            Request::CreatePartitions(request) => {
                assert_eq!((request.topics[0].count, &request.topics[0].assignments), (4, &None));
                let result = CreatePartitionsTopicResult::default().with_error_code(code);
                CreatePartitionsResponse::default().with_results(vec![result]).into()
            }
            Request::UnregisterBroker(request) => {
                assert_eq!(request.broker_id.0, 3);
                UnregisterBrokerResponse::default().with_error_code(code).into()
            }
            Request::RemoveRaftVoter(request) => {
                assert_eq!(request.voter_id, 3000);
                RemoveRaftVoterResponse::default().with_error_code(code).into()
            }
            request => panic!("{request:?}"),
        }
    }

    fn records_deleted(cluster: &mut FakeCluster<Operator>, received: &ReceivedRequest, code: i16) {
        let partition = DeleteRecordsPartitionResult::default().with_partition_index(1).with_error_code(code);
        let topic = DeleteRecordsTopicResult::default().with_name(name()).with_partitions(vec![partition]);
        cluster.respond(received, DeleteRecordsResponse::default().with_topics(vec![topic]));
    }

    #[test]
    fn errors_have_kafkas_names() {
        assert_eq!(error_name(ErrorCode::ElectionNotNeeded), "ELECTION_NOT_NEEDED");
        assert_eq!(error_name(ErrorCode::NotLeaderOrFollower), "NOT_LEADER_OR_FOLLOWER");
    }
}
