//! One Kafka process.

use bytes::Bytes;

use super::broker_role::BrokerRole;
use super::channels::{Channels, CompletedCall};
use super::server::{NextRequest, Server};
use super::slow_appends::SlowAppends;
use crate::config::NodeConfig;
use crate::controller::Controller;
use crate::ids::NodeId;
use crate::io::{
    Address, ConnectionId, Disk, DiskError, Effect, Effects, ExitReason, Input, Listener, SyncToken,
};
use crate::log::LogError;
use crate::raft::{Raft, RaftError, RaftEvent};
use crate::rpc::{Caller, Outbox, Outgoing, ReplyTo};
use crate::time::{Duration, Instant, earliest};
use crate::wire::Request;

/// Why a node cannot start.
#[derive(Debug, thiserror::Error)]
pub enum BootError {
    /// The metadata quorum's state cannot be read.
    #[error("failed to open the metadata log: {0}")]
    Raft(#[from] RaftError),
    /// A partition's log cannot be read.
    #[error("failed to open the partition logs: {0}")]
    Log(#[from] LogError),
}

/// A Kafka node (broker, controller or both), implemented as a state machine without I/O.
pub struct Node {
    pub(super) config: NodeConfig,
    pub(super) server: Server,
    pub(super) channels: Channels,
    pub(super) raft: Raft,
    pub(super) controller: Option<Controller>,
    pub(super) broker: Option<BrokerRole>,
    pub(super) outbox: Outbox,
    pub(super) slow_appends: SlowAppends,
    is_halted: bool,
    /// Whether the broker has not yet seen itself unfenced. Until then it does not serve clients, since it
    /// could report existing topics as unknown.
    is_booting: bool,
}

impl Node {
    /// Boots a node from the state on its disk.
    ///
    /// # Errors
    ///
    /// Fails if the metadata log or a partition log cannot be opened.
    pub fn boot(
        config: NodeConfig,
        disk: &mut dyn Disk,
        now: Instant,
        seed: u64,
        out: &mut Effects,
    ) -> Result<Node, BootError> {
        let mut outbox = Outbox::default();
        let raft = Raft::boot(&config, seed, now, disk, &mut outbox)?;
        let controller = config.is_controller.then(|| Controller::new(&config, seed));
        let broker = match config.is_broker {
            true => Some(BrokerRole::boot(&config, seed, now, disk, &mut outbox)?),
            false => None,
        };
        let channels = Channels::new(format!("node-{}", config.node_id));
        let mut node = Node {
            is_booting: config.is_broker,
            config,
            server: Server::default(),
            channels,
            raft,
            controller,
            broker,
            outbox,
            slow_appends: SlowAppends::default(),
            is_halted: false,
        };
        node.drain(now, disk, out);
        Ok(node)
    }

    /// Processes one input. A halted node ignores all input.
    pub fn step(&mut self, now: Instant, input: Input, disk: &mut dyn Disk, out: &mut Effects) {
        if self.is_halted {
            return;
        }
        self.release_slow_appends(now, disk);
        match input {
            Input::ConnectionAccepted { connection, listener } => self.accepted(connection, listener, out),
            Input::ConnectionOpened { connection } => self.channels.opened(connection, out),
            Input::ConnectionClosed { connection } => self.connection_closed(connection, now, disk),
            Input::FrameReceived { connection, frame } if connection.is_outgoing() => {
                let finished = self.channels.received(connection, frame, out);
                self.finish_calls(finished, now, disk);
            }
            Input::FrameReceived { connection, frame } => {
                self.request_received(connection, frame, now, disk, out)
            }
            Input::TimerDue => self.timer_due(now, disk, out),
            Input::DiskSynced { token, result } => self.disk_synced(token, &result, now, disk),
            Input::ShutdownRequested => {
                // Shut down the broker role first: a controlled shutdown needs a controller, possibly this
                // node.
                let broker = self.broker.as_mut();
                if !broker.is_some_and(|broker| broker.lifecycle.shut_down(now, &mut self.outbox)) {
                    self.raft.shut_down(now, disk, &mut self.outbox);
                }
            }
        }
        self.halt_if_stopped(now, disk);
        self.drain(now, disk, out);
        if self.is_booting
            && !self.is_halted
            && self.broker.as_ref().is_some_and(|broker| broker.is_unfenced(self.config.node_id))
        {
            self.is_booting = false;
            for connection in self.server.release() {
                let next = self.server.next(connection, out);
                self.dispatch_next(next, now, disk);
            }
            self.drain(now, disk, out);
        }
    }

    /// Sets how far the wall clock lags the monotonic clock in total. Logs use the wall clock to timestamp,
    /// validate, delete and compact records.
    ///
    /// Differs from Kafka: timers and coordinators are not affected.
    pub fn set_wall_clock_lag(&mut self, lag: Duration) {
        if let Some(broker) = &mut self.broker {
            broker.replica.set_wall_clock_lag(lag);
        }
    }

    /// Returns when this node must next receive `Input::TimerDue`.
    pub fn next_deadline(&self) -> Option<Instant> {
        if self.is_halted {
            return None;
        }
        let controller = self.controller.as_ref().and_then(Controller::next_deadline);
        let broker = self.broker.as_ref().and_then(BrokerRole::next_deadline);
        let own = earliest(self.raft.next_deadline(), self.channels.next_deadline());
        let own = earliest(own, earliest(self.server.next_deadline(), self.slow_appends.due_at));
        earliest(own, earliest(controller, broker))
    }

    /// Handles an incoming connection. A booting broker refuses clients, as its port is not open yet
    /// (KAFKA-14658). If it has an advertised address, the connection is held until it is ready instead.
    fn accepted(&mut self, connection: ConnectionId, listener: Listener, out: &mut Effects) {
        self.server.accepted(connection, listener);
        match self.is_booting && listener == Listener::Client {
            true if self.config.advertised.is_some() => self.server.hold(connection),
            true => self.server.disconnect(connection, out),
            false => {}
        }
    }

    fn request_received(
        &mut self,
        connection: ConnectionId,
        frame: Bytes,
        now: Instant,
        disk: &mut dyn Disk,
        out: &mut Effects,
    ) {
        let next = self.server.received(connection, frame, out);
        self.dispatch_next(next, now, disk);
    }

    pub(super) fn dispatch_next(&mut self, next: NextRequest, now: Instant, disk: &mut dyn Disk) {
        if let NextRequest::Request { to, request } = next
            && let Some(request) = self.admit_request(to, request, now, disk)
        {
            self.dispatch(to, request, now, disk);
        }
    }

    pub(super) fn dispatch(&mut self, to: ReplyTo, request: Request, now: Instant, disk: &mut dyn Disk) {
        let mut outbox = std::mem::take(&mut self.outbox);
        self.route(to, request, now, disk, &mut outbox);
        self.outbox = outbox;
    }

    fn connection_closed(&mut self, connection: ConnectionId, now: Instant, disk: &mut dyn Disk) {
        if connection.is_outgoing() {
            let finished = self.channels.closed(connection);
            self.finish_calls(finished, now, disk);
        } else if self.server.closed(connection)
            && let Some(broker) = &mut self.broker
        {
            broker.connection_closed(connection);
        }
    }

    fn timer_due(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Effects) {
        let late = self.channels.expire(now, out);
        self.finish_calls(late, now, disk);
        self.unmute_throttled(now, disk, out);
        if self.raft.next_deadline().is_some_and(|at| at <= now) {
            self.raft.handle_timer(now, disk, &mut self.outbox);
        }
        if let Some(controller) = &mut self.controller
            && controller.next_deadline().is_some_and(|at| at <= now)
        {
            controller.handle_timer(now, &mut self.raft, &mut self.outbox);
        }
        if self.broker.as_ref().is_some_and(|broker| broker.backlog.is_due(now)) {
            self.load_backlog(now, disk);
            self.publish(now, disk);
        }
        if let Some(broker) = &mut self.broker
            && broker.next_deadline().is_some_and(|at| at <= now)
        {
            broker.handle_timer(now, disk, &mut self.outbox);
            if broker.lifecycle.take_shutdown_due(now) {
                broker.replica.shutdown(disk, &mut self.outbox);
            }
        }
    }

    fn disk_synced(
        &mut self,
        token: SyncToken,
        result: &Result<(), DiskError>,
        now: Instant,
        disk: &mut dyn Disk,
    ) {
        if self.raft.handle_synced(token, result, now, disk, &mut self.outbox) {
            return;
        }
        if let Some(broker) = &mut self.broker {
            broker.with_replica(now, disk, &mut self.outbox, |replica, scope| {
                replica.handle_synced(token, result, scope)
            });
        }
    }

    /// Halts the node if its shutdown is complete. A broker waits until its checkpoints and clean-shutdown
    /// marker are durable, and a controller until the quorum has another leader. A broker that is stopped
    /// while booting writes no marker.
    fn halt_if_stopped(&mut self, now: Instant, disk: &mut dyn Disk) {
        let is_clean = self.broker.as_ref().is_none_or(|broker| broker.replica.is_stopped());
        if is_clean && self.broker.is_some() {
            self.raft.shut_down(now, disk, &mut self.outbox);
        }
        if self.raft.is_shut_down(now) {
            let all_dirs_online =
                self.broker.as_ref().is_none_or(|broker| !broker.replica.has_failed_log_dir());
            self.outbox.halt(match (is_clean, all_dirs_online) {
                (true, true) => ExitReason::ControlledShutdown,
                (true, false) => ExitReason::fatal("shutdown with a failed log directory"),
                (false, _) => ExitReason::ShutdownDuringStartup,
            });
        }
    }

    fn finish_calls(&mut self, finished: Vec<CompletedCall>, now: Instant, disk: &mut dyn Disk) {
        for call in finished {
            if let Some(call) = self.admit_result(call, now, disk) {
                self.finish_call(call, now, disk);
            }
        }
    }

    pub(super) fn finish_call(&mut self, call: CompletedCall, now: Instant, disk: &mut dyn Disk) {
        if call.caller == Caller::Raft {
            self.raft.handle_result(call.id, call.from, call.result, now, disk, &mut self.outbox);
        } else if let Some(broker) = &mut self.broker
            && broker.handle_result(call, now, disk, &mut self.outbox)
        {
            broker.replica.shutdown(disk, &mut self.outbox);
        }
    }

    /// Processes the components' outputs in order, then the Raft events. Repeats until nothing is left, since
    /// each round may cause more.
    fn drain(&mut self, now: Instant, disk: &mut dyn Disk, out: &mut Effects) {
        loop {
            if let Some(broker) = &mut self.broker {
                broker.update_coordinators(now, disk, &mut self.outbox);
            }
            let outbox = std::mem::take(&mut self.outbox);
            let was_quiet = outbox.list.is_empty();
            for outgoing in outbox.list {
                self.send(outgoing, now, disk, out);
            }
            let events = self.raft.take_events();
            if was_quiet && events.is_empty() {
                return;
            }
            for event in events {
                self.handle_raft_event(event, now, disk);
            }
            self.publish(now, disk);
        }
    }

    fn send(&mut self, outgoing: Outgoing, now: Instant, disk: &mut dyn Disk, out: &mut Effects) {
        match outgoing {
            Outgoing::Event(observation) => out.observe(observation),
            Outgoing::Reply { to, mut response } => {
                self.throttle(to, Some(&mut response), now, out);
                self.server.reply(to, &response, out);
                let next = self.server.next(to.connection, out);
                self.dispatch_next(next, now, disk);
            }
            Outgoing::ReplyEncoded { to, body } => {
                self.server.reply_encoded(to, &body, out);
                let next = self.server.next(to.connection, out);
                self.dispatch_next(next, now, disk);
            }
            Outgoing::NoReply { to } => {
                self.throttle(to, None, now, out);
                self.server.unmute(to);
                let next = self.server.next(to.connection, out);
                self.dispatch_next(next, now, disk);
            }
            Outgoing::Disconnect { to } => {
                self.server.disconnect(to.connection, out);
                if let Some(broker) = &mut self.broker {
                    broker.connection_closed(to.connection);
                }
            }
            Outgoing::Call(call) => {
                let address = self.address(call.to, call.listener);
                if let Some(failed) = self.channels.call(call, address, now, out) {
                    self.finish_calls(vec![failed], now, disk);
                }
            }
            Outgoing::CloseChannel { caller, to } => self.channels.abandon(caller, to, out),
            Outgoing::LogDirFailed { log_dir, reason } => {
                if let Some(broker) = &mut self.broker {
                    broker.with_replica(now, disk, &mut self.outbox, |replica, scope| {
                        replica.fail_log_dir(log_dir, reason.to_string(), scope)
                    });
                    broker.report_log_dirs(now);
                }
            }
            Outgoing::Halt { reason } => {
                self.is_halted = true;
                out.push(Effect::Halt { reason });
            }
        }
    }

    fn handle_raft_event(&mut self, event: RaftEvent, now: Instant, disk: &mut dyn Disk) {
        match event {
            RaftEvent::Committed(batch) => self.on_batch_committed(batch, now, disk),
            RaftEvent::SnapshotLoaded(snapshot) => self.snapshot_loaded(&snapshot, now, disk),
            RaftEvent::BecameLeader { epoch } => {
                if let Some(controller) = &mut self.controller {
                    controller.on_election(epoch, now, &mut self.raft, &mut self.outbox);
                }
            }
            RaftEvent::Resigned { .. } => {
                if let Some(controller) = &mut self.controller {
                    controller.on_resignation(now, &mut self.outbox);
                }
            }
            RaftEvent::LeaderChanged { leader, .. } => {
                if let Some(broker) = &mut self.broker {
                    broker.set_controller(leader, now, &mut self.outbox);
                }
            }
        }
    }

    /// Returns the address of a peer's listener. Voters are looked up in the metadata log or the config, and
    /// brokers in their registration.
    fn address(&self, to: NodeId, listener: Listener) -> Option<Address> {
        if listener == Listener::Controller {
            return self.raft.address_of(to).or_else(|| self.config.voters.get(&to)).cloned();
        }
        self.broker.as_ref()?.image.broker(to)?.address(listener)
    }
}
