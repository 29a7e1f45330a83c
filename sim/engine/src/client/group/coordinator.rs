//! A member's connection to its group coordinator (`AbstractCoordinator`).

use std::sync::Arc;

use broker::IdleTimers;
use broker::collections::VecMap;
use broker::ids::{NodeId, TopicId};
use broker::io::{Address, Input};
use broker::time::{Duration, Instant, earliest};
use broker::timing::ProcessTiming;
use broker::wire::messages::{FindCoordinatorRequest, FindCoordinatorResponse, MetadataResponse};
use broker::wire::{NO_ERROR, Request, Response};
use plan::config::{Backoff, ConsumerConfig};
use plan::seed::{ChaCha8Rng, Seed};

use super::consumer::GroupMember;
use super::subscription::text;
use crate::client::cluster::{ClientResponse, ClusterClient, ClusterSettings};
use crate::client::metadata::Metadata;
use crate::client::network::RequestFailure;
use crate::host::Outputs;

/// The tag of a request to the coordinator. `attempt` distinguishes responses to the current join attempt
/// from earlier ones.
#[derive(Debug)]
pub(in crate::client) enum RequestTag {
    /// FindCoordinator.
    FindCoordinator,
    JoinGroup {
        attempt: u64,
    },
    SyncGroup {
        attempt: u64,
    },
    Heartbeat {
        attempt: u64,
    },
    LeaveGroup,
    /// The heartbeat of a protocol with server-side assignment (KIP-848).
    GroupHeartbeat {
        attempt: u64,
    },
    OffsetCommit {
        attempt: u64,
    },
    /// OffsetFetch.
    OffsetFetch {
        attempt: u64,
        at: Instant,
    },
}

/// Discovers the group coordinator, sends requests to it, and rediscovers it when it is lost.
#[derive(Debug)]
pub(in crate::client) struct Coordinator {
    cluster: ClusterClient<RequestTag>,
    group: Arc<str>,
    topics: Vec<Arc<str>>,
    node: Option<NodeId>,
    /// Whether the member closes the connection to a coordinator that it gives up, as Java's classic consumer does.
    pub disconnects: bool,
    is_finding: bool,
    /// Number of successful discoveries; a new coordinator may have different group state.
    discovery_count: u64,
    /// When the coordinator last confirmed the membership.
    last_response_at: Instant,
    failures: u32,
    retry_at: Instant,
    retry: Backoff,
    rng: ChaCha8Rng,
}

impl Coordinator {
    /// Creates the coordinator connection for this member's group, using `bootstrap`.
    pub fn new(member: &GroupMember, config: &ConsumerConfig, bootstrap: &[Address], seed: u64) -> Self {
        let retry = config.retry();
        let mut cluster =
            ClusterClient::new(ClusterSettings::of_member(config, &member.client_id), bootstrap, seed);
        cluster.report_bootstrap(config.bootstrap_servers.is_some());
        for topic in &member.topics {
            cluster.add_topic(topic);
        }
        cluster.allow_topic_creation(config.allow_auto_create_topics);
        cluster.provide_metadata();
        Coordinator {
            cluster,
            group: member.group.clone(),
            topics: member.topics.clone(),
            node: None,
            disconnects: false,
            is_finding: false,
            discovery_count: 0,
            last_response_at: Instant::ZERO,
            failures: 0,
            retry_at: Instant::ZERO,
            retry,
            rng: Seed(seed).stream("group/retry"),
        }
    }

    /// Sets the phases of its timers, and the orders that Kafka leaves open.
    pub fn set_timing(&mut self, timing: ProcessTiming) {
        self.cluster.set_timing(timing);
    }

    /// Handles one input and returns the completed requests.
    pub fn step(&mut self, now: Instant, input: Input, out: &mut Outputs) -> Vec<ClientResponse<RequestTag>> {
        let responses = self.cluster.step(now, input, out);
        for response in &responses {
            if response.result.is_err() && self.node == Some(response.node) {
                self.node = None;
            }
        }
        if let Some(found) =
            responses.iter().find(|response| matches!(response.tag, RequestTag::FindCoordinator))
        {
            self.on_find_response(&found.result, now);
        }
        responses
    }

    fn on_find_response(&mut self, result: &Result<Response, RequestFailure>, now: Instant) {
        self.is_finding = false;
        let coordinator = match result {
            Ok(Response::FindCoordinator(response)) => coordinator_of(response),
            _ => None,
        };
        match coordinator {
            Some((node, address)) => {
                self.cluster.set_address(node, address);
                self.node = Some(node);
                self.discovery_count += 1;
                self.last_response_at = now;
            }
            None => self.back_off(now),
        }
    }

    /// Discovers the coordinator if it is unknown, and refreshes metadata. The coordinator is forgotten if it
    /// is unreachable or has not responded for longer than `response_timeout`.
    pub fn pump(&mut self, response_timeout: Option<Duration>, now: Instant, out: &mut Outputs) {
        if let Some(node) = self.node {
            let is_silent = response_timeout
                .is_some_and(|response_timeout| now - self.last_response_at >= response_timeout);
            if is_silent || self.cluster.is_unavailable(node, now) {
                self.give_up(now);
                self.last_response_at = now;
            }
        }
        if self.node.is_none() && !self.is_finding && self.retry_at <= now {
            self.find(now, out);
        }
        self.cluster.refresh(now, out);
    }

    /// Forgets the coordinator (`AbstractCoordinator.markCoordinatorUnknown`).
    fn give_up(&mut self, now: Instant) {
        if let Some(node) = self.node.take().filter(|_| self.disconnects) {
            self.cluster.close(node, now);
        }
    }

    fn find(&mut self, now: Instant, out: &mut Outputs) {
        let Some(node) = self.cluster.any_ready(now, out) else { return };
        let request = FindCoordinatorRequest::default().with_coordinator_keys(vec![text(&self.group)]);
        self.is_finding = true;
        self.cluster.send(node, request, RequestTag::FindCoordinator, now, out);
    }

    /// Returns whether the coordinator is known.
    pub fn is_known(&self) -> bool {
        self.node.is_some()
    }

    /// Returns whether the coordinator is known, and no request has waited for longer than in a healthy cluster.
    pub fn is_answered(&self, now: Instant) -> bool {
        self.is_known() && self.cluster.is_answered(now)
    }

    /// Returns the number of coordinator discoveries so far. State sent to one coordinator must be sent again
    /// to the next.
    pub fn discovery_count(&self) -> u64 {
        self.discovery_count
    }

    /// Returns whether a request can be sent to the coordinator now. Starts connecting if necessary.
    pub fn ready(&mut self, now: Instant, out: &mut Outputs) -> bool {
        self.retry_at <= now && self.node.is_some_and(|node| self.cluster.ready(node, now, out))
    }

    /// Sends a request to the coordinator, which must be ready. `response_timeout` overrides the request
    /// timeout.
    pub fn send(
        &mut self,
        request: impl Into<Request>,
        tag: RequestTag,
        response_timeout: Option<Duration>,
        now: Instant,
        out: &mut Outputs,
    ) {
        let Some(node) = self.node else { return };
        match response_timeout {
            Some(response_timeout) => {
                self.cluster.send_with_timeout(response_timeout, node, request, tag, now, out)
            }
            None => self.cluster.send(node, request, tag, now, out),
        }
    }

    /// Records a response that confirms the membership.
    pub fn on_success(&mut self, now: Instant) {
        self.failures = 0;
        self.last_response_at = now;
    }

    /// Handles a retriable error: backs off, and with `rediscovers` forgets the coordinator.
    pub fn on_retriable_error(&mut self, rediscovers: bool, now: Instant) {
        if rediscovers {
            self.give_up(now);
        }
        self.back_off(now);
    }

    /// Delays the next request by the retry backoff.
    pub fn back_off(&mut self, now: Instant) {
        self.failures = self.failures.saturating_add(1);
        self.retry_at = now + self.retry.after(self.failures, &mut self.rng);
    }

    /// Returns the name of the topic with this id, if known.
    pub fn name_of(&self, topic: TopicId) -> Option<&Arc<str>> {
        self.cluster.metadata().name_of(topic)
    }

    /// Takes the latest Metadata response, to be passed to the per-topic consumers.
    pub fn take_metadata_response(&mut self) -> Option<Box<MetadataResponse>> {
        self.cluster.take_metadata_response()
    }

    /// Returns the member's view of the cluster.
    pub fn metadata(&self) -> &Metadata {
        self.cluster.metadata()
    }

    /// Returns whether any broker beyond `bootstrap.servers` is known.
    pub fn knows_brokers(&self) -> bool {
        self.cluster.metadata().broker_count() > 0
    }

    /// Requests a metadata refresh.
    pub fn request_update(&mut self) {
        self.cluster.request_update();
    }

    /// Sets the topics that the member assigns as the leader: those that any member subscribes to.
    pub fn set_group_topics(&mut self, topics: Vec<Arc<str>>) {
        for topic in topics.iter().filter(|topic| !self.topics.contains(topic)) {
            self.cluster.add_topic(topic);
        }
        self.topics = topics;
    }

    /// Returns the partition counts of the subscribed topics that are known.
    pub fn partition_counts(&self) -> VecMap<Arc<str>, i32> {
        let count = |topic: &Arc<str>| Some(self.cluster.metadata().topic(topic)?.partitions.len() as i32);
        self.topics.iter().filter_map(|topic| Some((topic.clone(), count(topic)?))).collect()
    }

    /// Returns whether the metadata has every topic of the subscription.
    pub fn knows_topics(&self) -> bool {
        self.topics.iter().all(|topic| self.cluster.metadata().topic(topic).is_some())
    }

    /// Returns the number of metadata responses received.
    pub fn metadata_version(&self) -> u64 {
        self.cluster.metadata().version()
    }

    /// Returns when `Input::TimerDue` is next needed; `response_timeout` is as for [`Coordinator::pump`].
    pub fn next_deadline(&self, response_timeout: Option<Duration>, now: Instant) -> Option<Instant> {
        let silence = response_timeout.map(|response_timeout| self.last_response_at + response_timeout);
        let deadline = earliest(Some(self.retry_at).filter(|at| *at > now), silence.filter(|at| *at > now));
        earliest(deadline, self.cluster.next_deadline())
    }

    /// Lists the time of the coordinator's last response, and the connection of the heartbeats.
    pub fn idle_timers(&mut self, idle: &mut IdleTimers) {
        idle.timer(&mut self.last_response_at);
        self.cluster.idle_timers(self.node, idle);
    }
}

fn coordinator_of(response: &FindCoordinatorResponse) -> Option<(NodeId, Address)> {
    let found = response.coordinators.first().filter(|found| found.error_code == NO_ERROR)?;
    let port = u16::try_from(found.port).ok()?;
    Some((NodeId(found.node_id.0), Address::new(found.host.as_str(), port)))
}
