//! The KRaft control plane (KIP-500): the metadata quorum, the quorum controller, and a broker's link to them.
//!
//! | file | responsibility |
//! |---|---|
//! | `link.rs` | a broker's registration and its copy of the metadata |
//! | `lifecycle.rs` | registration and heartbeats (CTL-2, CTL-3) |
//! | `metadata_flow.rs` | passes committed metadata and snapshots from Raft to the roles |

mod lifecycle;
mod link;
mod metadata_flow;

use bytes::Bytes;

pub use lifecycle::{CONTROLLED_SHUTDOWN_TIMEOUT, SHUTTING_DOWN};
pub(super) use lifecycle::{LifecycleEvent, LifecycleManager};

use super::api;
use super::broker_role::BrokerRole;
use super::channels::CompletedCall;
use super::control_plane::{Context, ControlPlane, exit_reason};
use super::node::BootError;
use crate::config::NodeConfig;
use crate::controller::Controller;
use crate::idle::IdleTimers;
use crate::ids::NodeId;
use crate::io::{Address, Disk, DiskError, Input, SyncToken};
use crate::metadata::{MetadataImage, MetadataLog, NotLeader};
use crate::metrics::{Metric, Scrape};
use crate::raft::{Raft, RaftEvent};
use crate::rpc::{Caller, Outbox, Outgoing, ReplyTo};
use crate::time::{Instant, earliest};
use crate::wire::{Component, Request};
use crate::zookeeper_controller::migration::MigrationDriver;
use link::BrokerLink;

impl MetadataLog for Raft {
    fn append(&mut self, epoch: i32, records: Vec<Bytes>, now: Instant) -> Result<i64, NotLeader> {
        Raft::append(self, epoch, records, now)
    }

    fn next_offset(&self) -> Option<i64> {
        Raft::next_offset(self)
    }

    fn kraft_version(&self) -> i16 {
        Raft::kraft_version(self)
    }

    fn make_quorum_dynamic(&mut self, validate_only: bool) -> bool {
        Raft::make_quorum_dynamic(self, validate_only)
    }
}

/// The control plane of a KRaft node, which is a voter or an observer of the metadata quorum.
pub(super) struct KRaftPlane {
    raft: Raft,
    controller: Option<Controller>,
    link: Option<BrokerLink>,
    /// Exists on a controller with the migration flag (KIP-866).
    driver: Option<Box<MigrationDriver>>,
}

impl KRaftPlane {
    /// Opens the metadata log, and then the broker's logs if the node has that role.
    pub fn boot(
        config: &NodeConfig,
        seed: u64,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(KRaftPlane, Option<BrokerRole>), BootError> {
        let raft = Raft::boot(config, seed, now, disk, out)?;
        let controller = config.is_controller.then(|| Controller::new(config, seed));
        let booted =
            if config.is_broker { Some(BrokerRole::boot(config, seed, now, disk, out)?) } else { None };
        let link = booted.as_ref().map(|(broker, rng)| BrokerLink::new(config, broker, rng.clone(), now));
        let driver = config.is_migrating().then(|| Box::new(MigrationDriver::new(config, seed, now)));
        Ok((KRaftPlane { raft, controller, link, driver }, booted.map(|(broker, _)| broker)))
    }

    /// Returns this node's image of the committed metadata.
    fn image<'a>(&'a self, cx: &'a Context<'_>) -> Option<&'a MetadataImage> {
        self.controller.as_ref().map(Controller::image).or(cx.broker.as_ref().map(|broker| &broker.image))
    }

    fn handle_quorum_request(&mut self, to: ReplyTo, request: Request, cx: &mut Context<'_>) {
        match request {
            Request::ApiVersions(_) => {
                let response = api::api_versions(to, cx.config, self.image(cx));
                cx.out.reply(to, response)
            }
            Request::DescribeQuorum(request) => {
                let mut response = self.raft.describe_quorum(&request, &cx.config.voters, cx.now);
                if to.api_version < 2 {
                    super::forward::clear_v2_quorum_fields(&mut response);
                }
                cx.out.reply(to, response);
            }
            request => self.raft.handle_request(to, request, cx.now, cx.disk, cx.out),
        }
    }

    fn handle_raft_event(&mut self, event: RaftEvent, cx: &mut Context<'_>) {
        match event {
            RaftEvent::Committed(batch) => self.on_batch_committed(batch, cx),
            RaftEvent::SnapshotLoaded(snapshot) => self.snapshot_loaded(&snapshot, cx),
            RaftEvent::BecameLeader { epoch } => {
                if let Some(controller) = &mut self.controller {
                    controller.on_election(epoch, cx.now, &mut self.raft, cx.out);
                }
            }
            RaftEvent::Resigned { .. } => {
                if let Some(controller) = &mut self.controller {
                    controller.on_resignation(cx.now, cx.out);
                }
            }
            RaftEvent::LeaderChanged { leader, .. } => {
                if let Some(broker) = &mut cx.broker {
                    broker.controller_channels.set_quorum_leader(leader);
                    broker.set_controller(leader);
                }
            }
        }
    }

    /// Runs `call` with the broker's link, if the node has the broker role.
    fn with_link(
        &mut self,
        cx: &mut Context<'_>,
        call: impl FnOnce(&mut BrokerLink, &mut BrokerRole, Instant, &mut dyn Disk, &mut Outbox),
    ) {
        if let (Some(link), Some(broker)) = (&mut self.link, &mut cx.broker) {
            call(link, broker, cx.now, cx.disk, cx.out);
        }
    }
}

impl ControlPlane for KRaftPlane {
    fn take_input(&mut self, input: Input, now: Instant) -> Option<Input> {
        match &mut self.driver {
            Some(driver) => driver.take_input(input, now),
            None => Some(input),
        }
    }

    fn handle_request(&mut self, component: Component, to: ReplyTo, request: Request, cx: &mut Context<'_>) {
        match (component, &mut self.controller) {
            (Component::Quorum, _) => self.handle_quorum_request(to, request, cx),
            (Component::Controller, Some(controller)) => {
                controller.handle_request(to, request, cx.now, &mut self.raft, cx.out);
            }
            _ => cx.out.list.push(Outgoing::Disconnect { to }),
        }
    }

    fn handle_result(&mut self, call: CompletedCall, cx: &mut Context<'_>) {
        match call.caller {
            Caller::Raft => self.raft.handle_result(call.id, call.from, call.result, cx.now, cx.disk, cx.out),
            Caller::ControllerChannel => {
                if let Some(driver) = &mut self.driver {
                    driver.handle_result(call.id, call.from, call.result, cx.now);
                }
            }
            _ => self.with_link(cx, |link, broker, now, disk, out| {
                link.handle_result(call, broker, now, disk, out)
            }),
        }
    }

    fn handle_timer(&mut self, cx: &mut Context<'_>) {
        let now = cx.now;
        if self.raft.next_deadline().is_some_and(|at| at <= now) {
            self.raft.handle_timer(now, cx.disk, cx.out);
        }
        if let Some(controller) = &mut self.controller
            && controller.next_deadline().is_some_and(|at| at <= now)
        {
            controller.handle_timer(now, &mut self.raft, cx.out);
        }
        if let Some(driver) = &mut self.driver {
            driver.handle_timer(now);
        }
        if self.link.as_ref().is_some_and(|link| link.backlog.is_due(now)) {
            self.load_backlog(cx);
            self.with_link(cx, BrokerLink::publish);
        }
        self.with_link(cx, BrokerLink::handle_timer);
    }

    fn handle_synced(
        &mut self,
        token: SyncToken,
        result: &Result<(), DiskError>,
        cx: &mut Context<'_>,
    ) -> bool {
        self.raft.handle_synced(token, result, cx.now, cx.disk, cx.out)
    }

    fn report_failed_log_dir(&mut self, cx: &mut Context<'_>) {
        self.with_link(cx, |link, broker, now, _, _| link.report_log_dirs(broker, now));
    }

    /// Shuts down the broker role first: a controlled shutdown needs a controller, possibly this node.
    fn shut_down(&mut self, cx: &mut Context<'_>) {
        if !self.link.as_mut().is_some_and(|link| link.lifecycle.shut_down(cx.now, cx.out)) {
            self.raft.shut_down(cx.now, cx.disk, cx.out);
        } else if !cx.config.broker.controlled_shutdown {
            self.with_link(cx, |link, broker, now, _, _| {
                link.lifecycle.close_until(now + broker.shutdown_time)
            });
        }
    }

    /// A broker waits until its checkpoints and clean-shutdown marker are durable, and a controller until the
    /// quorum has another leader.
    fn halt_if_stopped(&mut self, cx: &mut Context<'_>) {
        if cx.broker.as_ref().is_some_and(|broker| broker.replica.is_stopped()) {
            self.raft.shut_down(cx.now, cx.disk, cx.out);
        }
        if self.raft.is_shut_down(cx.now) {
            cx.out.halt(exit_reason(cx.broker.as_deref()));
        }
    }

    fn poll(&mut self, is_quiet: bool, cx: &mut Context<'_>) -> bool {
        let events = self.raft.take_events();
        if is_quiet && events.is_empty() && !self.driver.as_ref().is_some_and(|driver| driver.has_work()) {
            return false;
        }
        let has_records = events.iter().any(|event| matches!(event, RaftEvent::Committed(_)));
        for event in events {
            self.handle_raft_event(event, cx);
        }
        if has_records && let Some(controller) = &mut self.controller {
            controller.on_caught_up();
        }
        self.with_link(cx, BrokerLink::publish);
        if let (Some(driver), Some(controller)) = (&mut self.driver, &mut self.controller) {
            driver.poll(controller, &mut self.raft, cx.now, cx.out);
        }
        true
    }

    fn next_deadline(&self) -> Option<Instant> {
        let controller = self.controller.as_ref().and_then(Controller::next_deadline);
        let link = self.link.as_ref().and_then(BrokerLink::next_deadline);
        let driver = self.driver.as_ref().and_then(|driver| driver.next_deadline());
        earliest(earliest(self.raft.next_deadline(), driver), earliest(controller, link))
    }

    fn idle_timers(&mut self, idle: &mut IdleTimers) {
        idle.prevent_if(self.driver.is_some());
        self.raft.idle_timers(idle);
        if let Some(controller) = &mut self.controller {
            controller.idle_timers(idle);
        }
        if let Some(link) = &mut self.link {
            link.lifecycle.idle_timers(idle);
            idle.start_of_age(&mut link.applied_record_time);
        }
    }

    fn scrape(&self, _: Option<&BrokerRole>, now: Instant, scrape: &mut Scrape) {
        if let Some(controller) = &self.controller {
            controller.scrape(now, scrape);
        }
        if let Some(link) = &self.link {
            scrape.add(Metric::BrokerState, link.lifecycle.broker_state() as i64);
            scrape.add(Metric::LastAppliedRecordLagMs, (now - link.applied_record_time).as_millis());
        }
    }

    /// A broker has started once it has seen itself unfenced. Before that, it could report existing topics as
    /// unknown.
    fn has_started(&self, broker: &BrokerRole) -> bool {
        let registration = self.link.as_ref().and_then(|link| broker.image.broker(link.node_id));
        registration.is_some_and(|registration| {
            !registration.fenced && registration.broker_epoch == broker.broker_epoch
        })
    }

    /// Voters are looked up in the metadata log or the config, and brokers in ZooKeeper mode by the driver.
    fn controller_address(&self, node: NodeId, config: &NodeConfig) -> Option<Address> {
        let voter = self.raft.address_of(node).or_else(|| config.voters.get(&node));
        voter.cloned().or_else(|| self.driver.as_ref()?.address_of(node))
    }
}
