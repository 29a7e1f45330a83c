//! The main thread of a node: a member of a group on the target that runs its assigned jobs
//! (`DistributedHerder`, `WorkerCoordinator`).

use broker::collections::VecMap;
use broker::io::ExitReason;
use broker::time::{Duration, Instant, earliest};
use broker::timing::Periodic;
use broker::wire::ClientError;
use broker::wire::messages::join_group_request::JoinGroupRequestProtocol;
use broker::wire::messages::leave_group_request::MemberIdentity;
use broker::wire::messages::sync_group_request::SyncGroupRequestAssignment;
use broker::wire::messages::{
    GroupId, HeartbeatRequest, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest, MetadataRequest,
    SyncGroupRequest,
};
use broker::wire::{ErrorCode, Request, Response, StrBytes};
use broker::zookeeper_controller::Shared;
use bytes::Bytes;

use super::admin::{AdminClient, AdminResult, BACKOFF, MAX_BACKOFF, To, body, check, text};
use super::assignment::{Assignment, Job, JobResults, NodeKey, Subscription};
use super::internal_topics::{self, encode, partition_of};
use super::node::{Context, Thread};
use super::{checkpoints, source_connector, source_task};

const PROTOCOL_TYPE: &str = "connect";
const PROTOCOL: &str = "sessioned";
/// `rebalance.timeout.ms`.
const REBALANCE_TIMEOUT: Duration = Duration::from_secs(60);
/// How long JoinGroup and SyncGroup wait for their response.
const JOIN_TIMEOUT: Duration = Duration::from_secs(65);
/// How long a node waits before it first joins, with [`super::MirrorLoad::joins_late`]. Source: ours.
const LATE_JOIN: Duration = Duration::from_secs(2);

/// A job's access to the main thread.
#[derive(Clone)]
pub(super) struct WorkerHandle {
    main: Context,
    results: Shared<JobResults>,
    /// The number of calls of [`WorkerHandle::confirm_assignment`], and of those that a heartbeat has followed.
    confirmations: Shared<(u64, u64)>,
}

impl WorkerHandle {
    /// Records a job's result. A new one causes a rebalance.
    pub fn publish(&self, change: impl FnOnce(&mut JobResults)) {
        self.results.with(change);
        self.main.wake();
    }

    /// Waits until the coordinator has confirmed that the node's assignment is still the current one.
    pub async fn confirm_assignment(&self, context: &Context) {
        let request = self.confirmations.with(|(requested, _)| {
            *requested += 1;
            *requested
        });
        self.main.wake();
        while self.confirmations.with(|(_, confirmed)| *confirmed < request) {
            context.sleep(BACKOFF).await;
        }
    }
}

struct Worker {
    context: Context,
    handle: WorkerHandle,
    admin: AdminClient,
    node: NodeKey,
    group: GroupId,
    member_id: StrBytes,
    /// The generation of the assignment; `None` while the node has to join.
    generation: Option<i32>,
    assignment: Assignment,
    delay_end: Option<Instant>,
    /// The jobs that were started. One that has failed stays here, so that it is not started again.
    jobs: VecMap<Job, Thread>,
    /// The jobs that were revoked, until the next rebalance.
    revoked: Vec<(Job, Thread)>,
}

/// Runs a node until it is stopped.
pub(super) async fn run(context: Context, incarnation: u32) {
    let mut worker = Worker {
        context: context.clone(),
        handle: WorkerHandle {
            main: context.clone(),
            results: Shared::default(),
            confirmations: Shared::default(),
        },
        admin: AdminClient::new(&context, &context.target),
        node: (context.name.clone(), incarnation),
        group: GroupId(text(&context.group_id())),
        member_id: StrBytes::default(),
        generation: None,
        assignment: Assignment::default(),
        delay_end: None,
        jobs: VecMap::new(),
        revoked: Vec::new(),
    };
    context.until_stopped(worker.stay_in_group()).await;
    worker.revoke_all_but(&[]);
    while !worker.have_revoked_jobs_stopped() {
        context.wait(None).await;
    }
    if !worker.member_id.is_empty() {
        let member = MemberIdentity::default().with_member_id(worker.member_id.clone());
        let leave =
            LeaveGroupRequest::default().with_group_id(worker.group.clone()).with_members(vec![member]);
        context.timeout(MAX_BACKOFF, worker.send(leave.into(), MAX_BACKOFF)).await;
    }
}

impl Worker {
    async fn stay_in_group(&mut self) {
        let context = self.context.clone();
        if self.look_up_clusters().await.is_err() {
            let detail = Some("a cluster did not respond at the start");
            context.exit(ExitReason::Client { error: ClientError::Timeout, detail });
            return std::future::pending().await;
        }
        internal_topics::create(&context, &context.config.positions_topic(&context.source.alias)).await;
        if context.joins_late && self.node.1 == 0 {
            context.sleep(LATE_JOIN).await;
        }
        let mut backoff = BACKOFF;
        loop {
            let result = match self.find_coordinator().await.map(|()| self.generation) {
                Ok(Some(generation)) if !self.needs_rebalance() => self.heartbeat(generation).await,
                Ok(_) => self.rebalance().await,
                Err(error) => Err(error),
            };
            match result {
                Ok(()) => {
                    backoff = BACKOFF;
                    self.wait_for_next_request().await;
                    continue;
                }
                Err(ErrorCode::MemberIdRequired) => continue,
                Err(ErrorCode::RebalanceInProgress | ErrorCode::IllegalGeneration) => self.generation = None,
                Err(ErrorCode::UnknownMemberId) => (self.generation, self.member_id) = Default::default(),
                Err(_) => self.admin.forget_brokers(),
            }
            context.sleep(backoff).await;
            backoff = MAX_BACKOFF.min(backoff * 2);
        }
    }

    /// Asks the target of each flow to describe itself, as a node does when it starts (`MirrorMaker.addHerder`).
    /// Heartbeats have a flow to the source. Fails after `default.api.timeout.ms`.
    async fn look_up_clusters(&mut self) -> AdminResult<()> {
        let request = || MetadataRequest::default().with_topics(Some(Vec::new()));
        if self.context.config.emits_heartbeats {
            AdminClient::new(&self.context, &self.context.source).call(To::AnyBroker, request(), Ok).await?;
        }
        self.admin.call(To::AnyBroker, request(), Ok).await?;
        Ok(())
    }

    /// Connects to the coordinator. If none is found within `heartbeat.interval.ms`, the node stops all its jobs, so that
    /// they do not run outside the group (`WorkerCoordinator.poll`).
    async fn find_coordinator(&mut self) -> AdminResult<()> {
        let context = self.context.clone();
        let search = self.admin.connect_to_coordinator(self.group.as_str());
        if context.timeout(context.config.heartbeat_interval, search).await.is_some() {
            return Ok(());
        }
        self.revoke_all_but(&[]);
        self.generation = None;
        Err(ErrorCode::CoordinatorNotAvailable)
    }

    async fn wait_for_next_request(&mut self) {
        let heartbeat_at =
            self.context.next_run(Periodic::MemberHeartbeat, self.context.config.heartbeat_interval);
        while self.context.now() < heartbeat_at
            && !self.needs_rebalance()
            && self.handle.confirmations.with(|(requested, confirmed)| requested == confirmed)
        {
            self.context.wait(earliest(Some(heartbeat_at), self.delay_end)).await;
        }
    }

    fn have_revoked_jobs_stopped(&self) -> bool {
        self.revoked.iter().all(|(_, thread)| thread.is_finished())
    }

    fn needs_rebalance(&self) -> bool {
        let has_result = |job: &Job| self.handle.results.with(|all| self.assignment.lacks_result(*job, all));
        self.jobs.keys().any(has_result)
            || !self.revoked.is_empty() && self.have_revoked_jobs_stopped()
            || self.delay_end.is_some_and(|end| end <= self.context.now())
    }

    async fn send(&mut self, request: Request, timeout: Duration) -> AdminResult<Response> {
        self.admin.attempt(To::Coordinator(self.group.as_str()), request, timeout).await
    }

    async fn heartbeat(&mut self, generation: i32) -> AdminResult<()> {
        let requested = self.handle.confirmations.with(|(requested, _)| *requested);
        let request = HeartbeatRequest::default()
            .with_group_id(self.group.clone())
            .with_member_id(self.member_id.clone())
            .with_generation_id(generation);
        let response = self.send(request.into(), self.context.config.session_timeout).await?;
        check(body!(Heartbeat, response).error_code)?;
        self.handle.confirmations.with(|(_, confirmed)| *confirmed = requested);
        Ok(())
    }

    async fn rebalance(&mut self) -> AdminResult<()> {
        self.generation = None;
        self.revoked.retain(|(_, thread)| !thread.is_finished());
        let joined = body!(JoinGroup, self.send(self.join_request().into(), JOIN_TIMEOUT).await?);
        if matches!(check(joined.error_code), Ok(()) | Err(ErrorCode::MemberIdRequired)) {
            self.member_id = joined.member_id.clone();
        }
        check(joined.error_code)?;
        let synced = body!(SyncGroup, self.send(self.sync_request(&joined).into(), JOIN_TIMEOUT).await?);
        check(synced.error_code)?;
        let next: Assignment =
            serde_json::from_slice(&synced.assignment).map_err(|_| ErrorCode::UnknownMemberId)?;
        if next.has_gap_after(&self.assignment) {
            self.revoke_all_but(&[]);
        }
        self.assignment = next;
        self.generation = Some(joined.generation_id);
        self.delay_end = self.assignment.delay.map(|delay| self.context.now() + delay);
        let assigned = self.assignment.jobs_of(&self.node, &self.context.config);
        self.revoke_all_but(&assigned);
        for job in assigned {
            if !self.assignment.is_revoking && self.revoked.is_empty() && !self.jobs.contains_key(&job) {
                self.jobs.insert(job, self.start(job));
            }
        }
        Ok(())
    }

    fn join_request(&self) -> JoinGroupRequest {
        let mut last = self.assignment.clone();
        last.delay = self.delay_end.map(|end| end - self.context.now());
        let subscription = Subscription {
            node: self.node.clone(),
            last,
            running: self.jobs.keys().chain(self.revoked.iter().map(|(job, _)| job)).copied().collect(),
            results: self.handle.results.with(|results| results.clone()),
        };
        let protocol = JoinGroupRequestProtocol::default()
            .with_name(text(PROTOCOL))
            .with_metadata(encode(&subscription).into());
        JoinGroupRequest::default()
            .with_group_id(self.group.clone())
            .with_member_id(self.member_id.clone())
            .with_session_timeout_ms(self.context.config.session_timeout.as_millis() as i32)
            .with_rebalance_timeout_ms(REBALANCE_TIMEOUT.as_millis() as i32)
            .with_protocol_type(text(PROTOCOL_TYPE))
            .with_protocols(vec![protocol])
    }

    /// Builds the SyncGroup request. Only the leader has received members to assign jobs to.
    fn sync_request(&self, joined: &JoinGroupResponse) -> SyncGroupRequest {
        let members: Vec<Subscription> = joined
            .members
            .iter()
            .filter_map(|member| serde_json::from_slice(&member.metadata).ok())
            .collect();
        let order = self.context.node_order;
        let next = Assignment::next(&self.node, &members, joined.generation_id, &self.context.config, order);
        let assignment = Bytes::from(encode(&next));
        let assignments = joined.members.iter().map(|member| {
            SyncGroupRequestAssignment::default()
                .with_member_id(member.member_id.clone())
                .with_assignment(assignment.clone())
        });
        SyncGroupRequest::default()
            .with_group_id(self.group.clone())
            .with_member_id(self.member_id.clone())
            .with_generation_id(joined.generation_id)
            .with_protocol_type(Some(text(PROTOCOL_TYPE)))
            .with_protocol_name(Some(text(PROTOCOL)))
            .with_assignments(assignments.collect())
    }

    fn revoke_all_but(&mut self, kept: &[Job]) {
        for (job, thread) in std::mem::take(&mut self.jobs) {
            if kept.contains(&job) {
                self.jobs.insert(job, thread);
                continue;
            }
            thread.stop();
            self.revoked.push((job, thread));
            self.handle.results.with(|results| {
                results.partitions.take_if(|_| job == Job::SourceConnector);
                results.groups.take_if(|_| job == Job::CheckpointConnector);
            });
        }
    }

    fn start(&self, job: Job) -> Thread {
        let worker = self.handle.clone();
        let assignment = self.assignment.clone();
        self.context.spawn(|context| async move {
            let config = &context.config;
            let context = &context;
            match job {
                Job::SourceConnector => {
                    _ = context.until_stopped(source_connector::run(context, &worker)).await
                }
                Job::CheckpointConnector => {
                    _ = context.until_stopped(checkpoints::run_connector(context, &worker)).await
                }
                Job::HeartbeatTask => {
                    _ = context.until_stopped(internal_topics::emit_heartbeats(context)).await
                }
                Job::Fencing { version } => {
                    let done = context.until_stopped(source_task::fence_all(context)).await;
                    worker.publish(|results| results.fenced = done.map(|()| version));
                }
                Job::SourceTask { task, .. } => {
                    let partitions: Vec<_> =
                        assignment.partitions.of_task(task, config).iter().map(partition_of).collect();
                    source_task::run(context, &worker, task, &partitions).await;
                }
                Job::CheckpointTask { task, .. } => {
                    let groups = assignment.groups.of_task(task, config);
                    context.until_stopped(checkpoints::run_task(context, groups)).await;
                }
            }
        })
    }
}
