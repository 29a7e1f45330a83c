//! The ZooKeeper control plane of a broker (`KafkaServer`).
//!
//! A broker never fences itself: without ZooKeeper it keeps its roles and its metadata, however long that lasts.
//!
//! | file | responsibility |
//! |---|---|
//! | `lifecycle.rs` | startup, registration in each session, and shutdown |
//! | `controlled_shutdown.rs` | asks the controller to move this broker's leaderships away |
//! | `control_requests.rs` | fences and applies LeaderAndIsr, UpdateMetadata and StopReplica |
//! | `metadata_cache.rs` | applies UpdateMetadata to the broker's image |
//! | `quorum_link.rs` | a migrating broker's registration with the KRaft quorum (KIP-866) |

mod control_requests;
mod controlled_shutdown;
mod lifecycle;
mod metadata_cache;
mod quorum_link;

use rand::RngCore;

use super::broker_role::BrokerRole;
use super::channels::CompletedCall;
use super::control_plane::{Context, ControlPlane};
use super::node::BootError;
use crate::config::NodeConfig;
use crate::controller::not_controller::not_controller;
use crate::controller::scrape_image;
use crate::idle::IdleTimers;
use crate::ids::NodeId;
use crate::io::{Address, Disk, DiskError, ExitReason, Input, SyncToken};
use crate::metadata::{MetadataDelta, MetadataImage};
use crate::metrics::{Metric, Scrape};
use crate::rpc::{Caller, Outbox, Outgoing, ReplyTo};
use crate::time::{Instant, earliest};
use crate::wire::{ApiKey, Component, Request};
use crate::zookeeper_client::CreateMode;
use crate::zookeeper_controller::znodes::{self, LogDirEvent};
use crate::zookeeper_controller::{
    AdminManager, ConfigWatcher, Session, SessionEvent, Task, Zk, ZkController,
};
use control_requests::{BrokerEpochs, ControlRequests, KnownController};
use lifecycle::Lifecycle;
use quorum_link::QuorumLink;

/// The control plane of a broker in ZooKeeper mode. Every such broker can be the controller.
pub(super) struct ZooKeeperPlane {
    zk: Zk,
    session: Session,
    lifecycle: Lifecycle,
    configs: ConfigWatcher,
    requests: ControlRequests,
    controller: ZkController,
    admin: AdminManager,
    /// Exists on a broker with the migration flag, until it has closed its logs.
    quorum: Option<QuorumLink>,
    /// The notifications of failed log directories that are being written.
    notifications: Vec<Task<()>>,
    /// Whether a component may be able to continue.
    has_work: bool,
}

impl ZooKeeperPlane {
    /// Opens the broker's logs and starts to connect to ZooKeeper.
    pub fn boot(
        config: &NodeConfig,
        seed: u64,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Outbox,
    ) -> Result<(ZooKeeperPlane, BrokerRole), BootError> {
        let quorum =
            if config.is_migrating() { Some(QuorumLink::boot(config, seed, now, disk, out)?) } else { None };
        let (broker, mut rng) = BrokerRole::boot(config, seed, now, disk, out)?;
        let zk = Zk::default();
        let plane = ZooKeeperPlane {
            session: Session::new(config, zk.clone(), rng.next_u64(), now),
            lifecycle: Lifecycle::new(config, zk.clone(), now),
            configs: ConfigWatcher::new(zk.clone()),
            controller: ZkController::new(config, zk.clone()),
            admin: AdminManager::new(zk.clone(), rng.next_u64()),
            requests: ControlRequests::new(config.delays.metadata, rng),
            quorum,
            notifications: Vec::new(),
            has_work: false,
            zk,
        };
        Ok((plane, broker))
    }

    fn handle_session_event(&mut self, event: SessionEvent, out: &mut Outbox) {
        match event {
            SessionEvent::Opened => self.configs.load_all(),
            SessionEvent::Disconnected => self.controller.on_disconnected(out),
            SessionEvent::Expired => {
                self.controller.on_session_expired(out);
                self.lifecycle.on_session_expired();
            }
            SessionEvent::Closed => self.lifecycle.on_session_closed(out),
            SessionEvent::Watch(event) => {
                self.configs.on_watch(&event);
                self.controller.on_watch(&event);
            }
            SessionEvent::Completed => {}
        }
    }

    /// Applies the configs that have been read from ZooKeeper.
    fn apply_configs(&mut self, broker: &mut BrokerRole, cx: &mut Context<'_>) {
        let mut delta = MetadataDelta::default();
        for record in self.configs.poll() {
            broker.image.apply(broker.image.applied_offset + 1, &record, &mut delta);
        }
        if !delta.is_empty() {
            broker.with_replica(cx.now, cx.disk, cx.out, |replica, scope| replica.apply(&delta, scope));
            self.controller.on_configs_changed(&broker.image);
        }
    }

    fn broker_epochs(&self) -> BrokerEpochs {
        let quorum = self.quorum.as_ref().map(QuorumLink::broker_epoch);
        BrokerEpochs { zookeeper: self.lifecycle.broker_epoch(), quorum }
    }

    /// Directs the broker's requests to the kind of controller that has last sent it metadata, with the broker
    /// epoch that this controller knows (`MetadataCacheControllerNodeProvider`, `ZkBrokerEpochManager`).
    fn follow_controller(&mut self, broker: &mut BrokerRole) {
        let (controller, epoch) = match (self.requests.controller(), &self.quorum) {
            (KnownController::KRaft, Some(quorum)) => (quorum.leader(), quorum.broker_epoch()),
            _ => (broker.image.zookeeper_controller, self.lifecycle.broker_epoch()),
        };
        if epoch != broker.broker_epoch {
            broker.broker_epoch = epoch;
            broker.replica.set_broker_epoch(epoch);
        }
        if controller != broker.controller {
            broker.set_controller(controller);
        }
    }

    /// Lets every component continue, each after those that it waits for.
    fn run_components(&mut self, broker: &mut BrokerRole, cx: &mut Context<'_>) {
        self.apply_configs(broker, cx);
        if let Some(quorum) = &mut self.quorum {
            quorum.poll(cx);
            broker.controller_channels.set_quorum_leader(quorum.leader());
        }
        self.requests.poll(self.broker_epochs(), &mut self.configs, broker, cx);
        self.admin.poll(cx.config, &broker.image, &mut self.configs, cx.now, cx.out);
        self.apply_configs(broker, cx);
        if self.quorum.as_ref().is_some_and(QuorumLink::may_stop) {
            self.lifecycle.approve_shutdown(cx.now);
        }
        if self.lifecycle.poll(self.configs.is_idle(), broker, cx) {
            self.controller.on_registered();
            if let Some(quorum) = &mut self.quorum {
                quorum.start(broker, cx);
            }
        }
        self.follow_controller(broker);
        if self.lifecycle.is_closing_logs() || self.lifecycle.must_close_session() {
            self.quorum.take_if(|quorum| quorum.close(cx));
        }
        if self.lifecycle.must_close_session() && self.quorum.is_none() && !self.session.is_closing() {
            self.controller.shut_down(cx.out);
            self.session.close(cx.now);
            self.has_work = true;
        }
        self.controller.poll(cx.now, cx.out);
        self.notifications.retain_mut(|task| task.poll().is_none());
    }
}

/// Runs `call` with the broker role, which a node in ZooKeeper mode always has.
fn with_broker(cx: &mut Context<'_>, call: impl FnOnce(&mut BrokerRole, &mut Context<'_>)) {
    if let Some(broker) = cx.broker.take() {
        call(broker, cx);
        cx.broker = Some(broker);
    }
}

impl ControlPlane for ZooKeeperPlane {
    fn take_input(&mut self, input: Input, now: Instant) -> Option<Input> {
        if !Session::owns(&input) {
            return Some(input);
        }
        self.session.step(now, input);
        self.has_work = true;
        None
    }

    fn handle_request(&mut self, component: Component, to: ReplyTo, request: Request, cx: &mut Context<'_>) {
        self.has_work = true;
        let refusal = || not_controller(to.api_version, &request);
        // The port is closed until the broker has registered.
        if !self.lifecycle.is_serving() {
            cx.out.list.push(Outgoing::Disconnect { to });
            return;
        }
        match component {
            Component::Quorum if to.api_key == ApiKey::ApiVersions => {
                cx.out.reply(to, super::api::api_versions(to, cx.config, None))
            }
            Component::Controller if AdminManager::handles(&request) => match refusal() {
                Some(refusal) if !self.controller.is_active() => cx.out.reply(to, refusal),
                _ => self.admin.submit(to, request),
            },
            Component::ZooKeeperMode if to.api_key != ApiKey::ControlledShutdown => {
                self.requests.submit(to, request, cx.now)
            }
            Component::Controller | Component::ZooKeeperMode => {
                self.controller.handle_request(to, request, cx.out)
            }
            _ => cx.out.list.push(Outgoing::Disconnect { to }),
        }
    }

    fn handle_result(&mut self, call: CompletedCall, cx: &mut Context<'_>) {
        self.has_work = true;
        match (call.caller, &mut self.quorum) {
            (Caller::ControllerChannel, _) => {
                self.controller.handle_result(call.id, call.from, call.result, cx.now)
            }
            (Caller::Raft | Caller::Lifecycle, Some(quorum)) => quorum.handle_result(call, cx),
            _ => self.lifecycle.handle_result(call.result, cx.now),
        }
    }

    fn handle_timer(&mut self, cx: &mut Context<'_>) {
        if self.next_deadline().is_some_and(|at| at <= cx.now) {
            self.session.step(cx.now, Input::TimerDue);
            if let Some(quorum) = &mut self.quorum {
                quorum.handle_timer(cx);
            }
            self.has_work = true;
        }
        with_broker(cx, |broker, cx| {
            if broker.next_deadline().is_some_and(|at| at <= cx.now) {
                self.has_work |= broker.finish_recovery(cx.now, cx.out);
                broker.handle_timer(cx.now, cx.disk, cx.out);
                broker.poll(cx.now, cx.out);
            }
        });
    }

    fn handle_synced(
        &mut self,
        token: SyncToken,
        result: &Result<(), DiskError>,
        cx: &mut Context<'_>,
    ) -> bool {
        let is_own = self.quorum.as_mut().is_some_and(|quorum| quorum.handle_synced(token, result, cx));
        self.has_work |= is_own;
        is_own
    }

    /// A migrating broker halts instead (KIP-858).
    fn report_failed_log_dir(&mut self, cx: &mut Context<'_>) {
        if self.quorum.is_some() {
            return cx.out.halt(ExitReason::fatal("a log directory has failed during the migration"));
        }
        let zk = self.zk.clone();
        let event = znodes::encode(&LogDirEvent { broker: cx.config.node_id });
        self.notifications.push(Task::new(async move {
            let path = format!("{}/log_dir_event_", znodes::LOG_DIR_EVENTS);
            // After an expiry the controller learns of the directory when the broker registers again.
            _ = zk.create(&path, event, CreateMode::PersistentSequential).await;
        }));
        self.has_work = true;
    }

    fn shut_down(&mut self, cx: &mut Context<'_>) {
        let is_kraft =
            self.requests.controller() == KnownController::KRaft && cx.config.broker.controlled_shutdown;
        if self.lifecycle.shut_down(is_kraft, cx)
            && is_kraft
            && let Some(quorum) = &mut self.quorum
        {
            quorum.shut_down(cx);
        }
        self.has_work = true;
    }

    fn halt_if_stopped(&mut self, _: &mut Context<'_>) {
        self.has_work |= self.lifecycle.is_closing_logs();
    }

    fn poll(&mut self, is_quiet: bool, cx: &mut Context<'_>) -> bool {
        if !std::mem::take(&mut self.has_work) {
            return !is_quiet;
        }
        // A task must see each result before a later event, such as the expiry of its session.
        loop {
            let event = self.session.next_event(cx.now);
            let is_last = event.is_none();
            if let Some(event) = event {
                self.handle_session_event(event, cx.out);
            }
            with_broker(cx, |broker, cx| self.run_components(broker, cx));
            if is_last {
                break;
            }
        }
        self.session.send_requests(cx.now);
        cx.out.list.extend(self.session.effects.list.drain(..).map(Outgoing::Effect));
        true
    }

    fn next_deadline(&self) -> Option<Instant> {
        let deadline = earliest(self.session.next_deadline(), self.lifecycle.next_deadline());
        let quorum = self.quorum.as_ref().and_then(QuorumLink::next_deadline);
        let deadline = earliest(deadline, earliest(self.requests.next_deadline(), quorum));
        earliest(deadline, earliest(self.controller.next_deadline(), self.admin.next_deadline()))
    }

    /// The session's pings are not skipped.
    fn idle_timers(&mut self, idle: &mut IdleTimers) {
        idle.prevent_if(self.quorum.is_some());
        idle.change(self.controller.next_rebalance(), || true);
    }

    /// Every broker has the controller's metrics. Its gauges are 0 unless it is the controller.
    fn scrape(&self, broker: Option<&BrokerRole>, _: Instant, scrape: &mut Scrape) {
        scrape.add(Metric::BrokerState, self.lifecycle.broker_state() as i64);
        scrape.add(Metric::ActiveControllerCount, self.controller.is_active());
        scrape.add(Metric::UncleanLeaderElections, self.controller.unclean_elections());
        let active_broker = if self.controller.is_active() { broker } else { None };
        match active_broker {
            Some(broker) => scrape_image(&broker.image, scrape),
            None => scrape_image(&MetadataImage::default(), scrape),
        }
    }

    /// A broker accepts clients as soon as it has registered, before it has any metadata.
    fn has_started(&self, _: &BrokerRole) -> bool {
        self.lifecycle.is_serving()
    }

    fn controller_address(&self, node: NodeId, config: &NodeConfig) -> Option<Address> {
        self.controller.address_of(node).or_else(|| config.voters.get(&node).cloned())
    }
}
