//! The entry point of the ZooKeeper controller, and its event queue (`ControllerEventManager`).

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::channels::{BrokerChannels, Delivered};
use super::election::Candidate;
use super::event::{Event, Host, Output};
use super::leaders::unclean_override;
use crate::collections::VecSet;
use crate::config::NodeConfig;
use crate::controller::not_controller::not_controller;
use crate::defects::Defect;
use crate::ids::NodeId;
use crate::io::Address;
use crate::metadata::{MetadataImage, ResourceType};
use crate::rpc::{CallResult, Outbox, Outgoing, ReplyTo};
use crate::time::{Instant, earliest};
use crate::timing::{Periodic, ProcessTiming};
use crate::trace::Observation;
use crate::wire::control::ControlledShutdownResponse;
use crate::wire::{ErrorCode, Request, Response};
use crate::zookeeper_client::WatchedEvent;
use crate::zookeeper_controller::{Shared, Task, Zk};

/// A request that has not been responded to, with the response to send if its event is abandoned.
struct Waiting {
    to: ReplyTo,
    not_controller: Response,
}

/// A broker's part in the controller election and, once it has won, the controller.
pub struct ZkController {
    host: Host,
    queue: VecDeque<(Event, Option<Waiting>)>,
    /// The state of the event handlers, unless `task` has it.
    idle: Option<Box<Candidate>>,
    task: Task<Box<Candidate>>,
    /// The request that `task` handles.
    waiting: Option<Waiting>,
    /// The controller epoch, while this broker believes that it is the controller.
    epoch: Option<i32>,
    channels: BrokerChannels,
    rebalance_at: Option<Instant>,
    timing: ProcessTiming,
    /// The topics whose own config enables unclean elections.
    unclean_topics: VecSet<Arc<str>>,
    /// Whether the controller continues in a new session without an election (only with the known bug Z04).
    skips_election: bool,
    is_shut_down: bool,
}

impl ZkController {
    /// Creates the controller of a broker. It does nothing before [`ZkController::on_registered`].
    pub fn new(config: &NodeConfig, zk: Zk) -> ZkController {
        let host = Host {
            node_id: config.node_id,
            zk,
            settings: Arc::new(config.broker.clone()),
            defects: config.defects.clone(),
            is_unclean_by_default: Shared::default(),
            unclean_elections: Shared::default(),
            outputs: Shared::default(),
        };
        host.is_unclean_by_default.with(|default| *default = config.broker.unclean_leader_election);
        ZkController {
            queue: VecDeque::new(),
            idle: Some(Candidate::new(host.clone())),
            task: Task::default(),
            waiting: None,
            epoch: None,
            channels: BrokerChannels::new(config.broker.request_timeout),
            rebalance_at: None,
            timing: config.timing,
            unclean_topics: VecSet::new(),
            skips_election: false,
            is_shut_down: false,
            host,
        }
    }

    /// Watches `/controller` and runs for election. Call it after every registration of the broker.
    pub fn on_registered(&mut self) {
        if !std::mem::take(&mut self.skips_election) {
            self.enqueue(Event::Reelect);
        }
    }

    /// Abandons the current event and all queued ones, and resigns. Their requests get NOT_CONTROLLER.
    pub fn on_session_expired(&mut self, out: &mut Outbox) {
        self.skips_election = self.is_active() && self.host.defects.has(Defect::ControllerOutlivesSession);
        if !self.skips_election {
            self.abandon_events(out);
        }
    }

    /// Handles a lost connection to ZooKeeper. The controller stays active, because its session may be valid.
    pub fn on_disconnected(&mut self, out: &mut Outbox) {
        if self.is_active() && self.host.defects.has(Defect::ResignedControllerKeepsZnode) {
            self.abandon_events(out);
        }
    }

    fn abandon_events(&mut self, out: &mut Outbox) {
        self.task = Task::default();
        self.idle = Some(Candidate::new(self.host.clone()));
        let queued = self.queue.drain(..).filter_map(|(_, waiting)| waiting);
        for waiting in self.waiting.take().into_iter().chain(queued) {
            out.reply(waiting.to, waiting.not_controller);
        }
        self.resign(out);
    }

    /// Handles a notification of the broker's session. Paths that are not the controller's are ignored.
    pub fn on_watch(&mut self, event: &WatchedEvent) {
        if let Some(event) = Event::of_watch(event) {
            self.enqueue(event);
        }
    }

    /// Queues an AlterPartition, ControlledShutdown, ElectLeaders, AlterPartitionReassignments,
    /// ListPartitionReassignments or AllocateProducerIds request.
    ///
    /// Differs from Kafka: a request that the ZooKeeper controller fails to handle always gets NOT_CONTROLLER.
    /// Kafka sends UNKNOWN_SERVER_ERROR or no response for some of them.
    pub fn handle_request(&mut self, to: ReplyTo, request: Request, out: &mut Outbox) {
        let rejection = match request {
            Request::ControlledShutdown(_) => {
                let error_code = ErrorCode::NotController.code();
                Some(ControlledShutdownResponse { error_code, remaining_partitions: Vec::new() }.into())
            }
            _ => not_controller(to.api_version, &request),
        };
        match rejection {
            None => out.list.push(Outgoing::Disconnect { to }),
            Some(response) if self.is_shut_down => out.reply(to, response),
            Some(not_controller) => {
                let waiting = Waiting { to, not_controller };
                self.queue.push_back((Event::Request(to.api_version, request), Some(waiting)));
            }
        }
    }

    /// Handles the result of a request to a broker.
    pub fn handle_result(&mut self, id: u64, from: NodeId, result: CallResult, now: Instant) {
        match self.channels.handle_result(id, from, result, now) {
            Some(Delivered { response: Response::LeaderAndIsr(response), .. }) => {
                self.enqueue(Event::LeaderAndIsrResponse(from, response));
            }
            Some(Delivered { request: Request::StopReplica(sent), response: Response::StopReplica(got) }) => {
                self.enqueue(Event::StopReplicaResponse(from, sent, got));
            }
            _ => {}
        }
    }

    /// Handles a change of the broker's dynamic configs. Turning `unclean.leader.election.enable` on starts
    /// elections immediately.
    pub fn on_configs_changed(&mut self, image: &MetadataImage) {
        let dynamic = |broker| unclean_override(image.broker_config(broker));
        let default = dynamic(Some(self.host.node_id)).or_else(|| dynamic(None));
        let default = default.unwrap_or(self.host.settings.unclean_leader_election);
        if !self.host.is_unclean_by_default.with(|old| std::mem::replace(old, default)) && default {
            self.enqueue(Event::UncleanElectionEnabled(None));
        }
        let enabled = |((kind, name), config): (&(ResourceType, String), &BTreeMap<String, String>)| {
            if *kind == ResourceType::Topic && unclean_override(config)? {
                Some(Arc::from(name.as_str()))
            } else {
                None
            }
        };
        let topics: VecSet<Arc<str>> = image.configs.iter().filter_map(enabled).collect();
        let before = std::mem::take(&mut self.unclean_topics);
        for topic in topics.difference(&before) {
            self.enqueue(Event::UncleanElectionEnabled(Some(topic.clone())));
        }
        self.unclean_topics = topics;
    }

    /// Handles events until one has to wait for ZooKeeper, and sends the requests that are due. Call it after
    /// every other method that changes the controller, after results from ZooKeeper, and at its deadline.
    pub fn poll(&mut self, now: Instant, out: &mut Outbox) {
        if self.rebalance_at.take_if(|at| *at <= now).is_some() {
            self.enqueue(Event::AutoPreferredElection);
        }
        while self.task.is_running() || self.start_next_event() {
            self.idle = self.task.poll();
            for output in self.host.outputs.with(std::mem::take) {
                self.apply(output, now, out);
            }
            if self.idle.is_none() {
                break;
            }
            if let Some(waiting) = self.waiting.take() {
                out.reply(waiting.to, waiting.not_controller);
            }
        }
        self.channels.poll(now, out);
    }

    /// Returns the time of the next check for leader imbalance.
    pub fn next_rebalance(&self) -> Option<Instant> {
        self.rebalance_at
    }

    /// Returns when [`ZkController::poll`] has to be called next.
    pub fn next_deadline(&self) -> Option<Instant> {
        earliest(self.rebalance_at, self.channels.next_deadline())
    }

    /// Returns the address of a registered broker's controller listener.
    pub fn address_of(&self, broker: NodeId) -> Option<Address> {
        self.channels.address_of(broker)
    }

    /// Returns whether this broker believes that it is the controller. Several brokers may at the same time.
    pub fn is_active(&self) -> bool {
        self.epoch.is_some()
    }

    /// Returns the number of unclean elections that this process has attempted.
    pub fn unclean_elections(&self) -> usize {
        self.host.unclean_elections.with(|count| *count)
    }

    /// Resigns and stops for good. `/controller` stays until the broker's session ends.
    pub fn shut_down(&mut self, out: &mut Outbox) {
        self.abandon_events(out);
        self.is_shut_down = true;
    }

    fn enqueue(&mut self, event: Event) {
        if !self.is_shut_down {
            self.queue.push_back((event, None));
        }
    }

    fn start_next_event(&mut self) -> bool {
        let Some((event, waiting)) = self.queue.pop_front() else { return false };
        let mut candidate = self.idle.take().unwrap_or_else(|| Candidate::new(self.host.clone()));
        self.waiting = waiting;
        self.task = Task::new(async move {
            candidate.handle(event).await;
            candidate
        });
        true
    }

    fn apply(&mut self, output: Output, now: Instant, out: &mut Outbox) {
        match output {
            Output::Elected(epoch) => {
                self.epoch = Some(epoch);
                out.emit(Observation::ControllerActive { epoch, active: true });
            }
            Output::Resigned => self.resign(out),
            Output::AddChannel(broker, address) => self.channels.add(broker, address, out),
            Output::RemoveChannel(broker) => self.channels.remove(broker, out),
            Output::Send(broker, request) => self.channels.send(broker, request),
            Output::Reply(response) => {
                if let Some(waiting) = self.waiting.take() {
                    out.reply(waiting.to, response);
                }
            }
            Output::ScheduleRebalance(delay) => {
                let period = self.host.settings.leader_imbalance_check_interval;
                let in_startup = self.timing.in_startup(Periodic::LeaderImbalanceCheck, period, now);
                self.rebalance_at = Some(in_startup.unwrap_or(now + delay));
            }
            Output::Emit(event) => out.emit(Observation::ZkMode(event)),
        }
    }

    fn resign(&mut self, out: &mut Outbox) {
        self.rebalance_at = None;
        self.channels.remove_all(out);
        if let Some(epoch) = self.epoch.take() {
            out.emit(Observation::ControllerActive { epoch, active: false });
        }
    }
}
