//! The lifecycle of a broker in ZooKeeper mode (`KafkaServer.startup`, `KafkaServer.shutdown`).
//!
//! ```text
//! Connecting ─▶ Joining ─▶ Recovering ─▶ Registering ─▶ Running ─▶ ShuttingDown ─▶ ClosingLogs ─▶ ClosingSession
//! ```
//!
//! A broker whose session expires registers again, with a new broker epoch, and keeps everything else.

use bytes::Bytes;

use super::controlled_shutdown::ControlledShutdown;
use crate::config::NodeConfig;
use crate::defects::Defect;
use crate::ids::{BrokerEpoch, NodeId};
use crate::io::ExitReason;
use crate::metrics::BrokerState;
use crate::node::SHUTTING_DOWN;
use crate::node::broker_role::BrokerRole;
use crate::node::control_plane::{Context, exit_reason};
use crate::rpc::{CallResult, Outbox};
use crate::time::Instant;
use crate::trace::Observation;
use crate::wire::ClientError;
use crate::zookeeper_client::{KeeperError, SessionId};
use crate::zookeeper_controller::znodes::BrokerInfo;
use crate::zookeeper_controller::{Task, Zk, ZkModeEvent, ZkResult, join_cluster, register};

/// The file in which a broker keeps the cluster id. Kafka uses `meta.properties`.
const CLUSTER_ID_FILE: &str = "cluster.id";

enum State {
    /// Waiting for the first session, at most until this time.
    Connecting(Instant),
    /// Reading the cluster id.
    Joining(Task<ZkResult<String>>),
    /// Reading the configs and recovering the logs.
    Recovering,
    /// Creating the broker's znode for the first time.
    Registering,
    Running,
    ShuttingDown(ControlledShutdown),
    /// Flushing the logs. If the start has failed, the reason is set.
    ClosingLogs(Option<ExitReason>),
    ClosingSession(ExitReason),
    Stopped,
}

/// The startup, registration and shutdown of one broker process.
pub(super) struct Lifecycle {
    node_id: NodeId,
    info: BrokerInfo,
    zk: Zk,
    state: State,
    registration: Task<ZkResult<BrokerEpoch>>,
    /// The session in which this process last registered, or 0.
    registered_in: SessionId,
    /// Whether a session has expired since then before the response to its registration arrived.
    has_unknown_session: bool,
    broker_epoch: BrokerEpoch,
}

impl Lifecycle {
    pub fn new(config: &NodeConfig, zk: Zk, now: Instant) -> Lifecycle {
        Lifecycle {
            node_id: config.node_id,
            info: BrokerInfo::new(&config.broker_endpoints(), config.rack.clone()),
            zk,
            // `zookeeper.connection.timeout.ms` defaults to the session timeout.
            state: State::Connecting(now + config.broker.zookeeper_session_timeout),
            registration: Task::default(),
            registered_in: 0,
            has_unknown_session: false,
            broker_epoch: -1,
        }
    }

    /// Returns whether the broker's ports are open: it has registered, and is not closing its logs yet.
    pub fn is_serving(&self) -> bool {
        matches!(self.state, State::Running | State::ShuttingDown(_))
    }

    /// Returns the epoch of the last registration in ZooKeeper, or -1.
    pub fn broker_epoch(&self) -> BrokerEpoch {
        self.broker_epoch
    }

    pub fn is_closing_logs(&self) -> bool {
        matches!(self.state, State::ClosingLogs(_))
    }

    /// Returns whether only the session is left. A broker closes it after its logs.
    pub fn must_close_session(&self) -> bool {
        matches!(self.state, State::ClosingSession(_))
    }

    fn register(&mut self) {
        self.registration =
            Task::new(register(self.zk.clone(), self.node_id, self.info.clone(), self.registered_in));
    }

    pub fn on_session_expired(&mut self) {
        if self.is_serving() || matches!(self.state, State::Registering) {
            self.has_unknown_session |= self.registration.is_running();
            self.register();
        }
    }

    pub fn on_session_closed(&mut self, out: &mut Outbox) {
        if let State::ClosingSession(reason) = std::mem::replace(&mut self.state, State::Stopped) {
            out.halt(reason);
        }
    }

    /// Starts a controlled shutdown. A broker that has not started just closes its session. With a KRaft
    /// controller it waits for [`Lifecycle::approve_shutdown`]. Returns whether the broker was running.
    pub fn shut_down(&mut self, is_kraft: bool, cx: &mut Context<'_>) -> bool {
        self.state = match self.state {
            State::Running => {
                cx.out.emit(Observation::BrokerState { state: SHUTTING_DOWN });
                if let Some(broker) = &mut cx.broker {
                    broker.replica.start_no_more_fetchers();
                }
                State::ShuttingDown(if is_kraft {
                    ControlledShutdown::awaiting_approval()
                } else {
                    ControlledShutdown::new(&cx.config.broker, cx.now)
                })
            }
            State::Connecting(_) | State::Joining(_) | State::Recovering | State::Registering => {
                self.registration = Task::default();
                State::ClosingSession(ExitReason::ShutdownDuringStartup)
            }
            _ => return false,
        };
        self.is_serving()
    }

    /// Continues a shutdown that waits for a KRaft controller.
    pub fn approve_shutdown(&mut self, now: Instant) {
        if let State::ShuttingDown(shutdown) = &mut self.state {
            shutdown.approve(now);
        }
    }

    /// Handles the result of a ControlledShutdown request.
    pub fn handle_result(&mut self, result: CallResult, now: Instant) {
        if let State::ShuttingDown(shutdown) = &mut self.state {
            shutdown.handle_result(result, now);
        }
    }

    /// Advances as far as possible. Returns whether the broker has just registered.
    pub fn poll(&mut self, has_configs: bool, broker: &mut BrokerRole, cx: &mut Context<'_>) -> bool {
        while let Some(next) = self.next_state(has_configs, broker, cx) {
            if let State::ClosingLogs(_) = next {
                self.registration = Task::default();
                broker.replica.shutdown(cx.disk, cx.out);
            }
            self.state = next;
        }
        let Some(result) = self.registration.poll() else { return false };
        match result {
            Ok(epoch) => self.on_registered(epoch, cx),
            Err(KeeperError::NodeExists) if matches!(self.state, State::Registering) => {
                let detail = "its znode belongs to another session, which has not expired yet";
                let reason = ExitReason::Client { error: ClientError::NodeExists, detail: Some(detail) };
                // It has opened its logs, and closes them cleanly.
                self.state = State::ClosingLogs(Some(reason));
                broker.replica.shutdown(cx.disk, cx.out);
            }
            // A running broker stays unregistered until its next session.
            Err(KeeperError::NodeExists) if self.has_unknown_session => {
                cx.out.emit(Observation::ZkMode(ZkModeEvent::RegistrationBlocked))
            }
            Err(_) => {}
        }
        result.is_ok()
    }

    fn on_registered(&mut self, epoch: BrokerEpoch, cx: &mut Context<'_>) {
        if !cx.config.defects.has(Defect::OldEphemeralBlocksRegistration) {
            self.registered_in = self.zk.session();
        }
        self.broker_epoch = epoch;
        self.has_unknown_session = false;
        cx.out.emit(Observation::ZkMode(ZkModeEvent::Registered { broker_epoch: epoch }));
        if let State::Registering = self.state {
            self.state = State::Running;
            cx.out.emit(Observation::BrokerState { state: "running" });
        }
    }

    fn next_state(
        &mut self,
        has_configs: bool,
        broker: &mut BrokerRole,
        cx: &mut Context<'_>,
    ) -> Option<State> {
        Some(match &mut self.state {
            State::Connecting(_) if self.zk.session() != 0 => self.join(broker, cx),
            State::Connecting(until) if *until <= cx.now => State::ClosingSession(ExitReason::Client {
                error: ClientError::ZooKeeperTimeout,
                detail: Some("it could not connect to ZooKeeper at startup"),
            }),
            State::Joining(task) => match task.poll()? {
                Ok(cluster_id) => check_cluster_id(cluster_id, cx),
                Err(_) => self.join(broker, cx),
            },
            State::Recovering if has_configs => {
                broker.configure_recovery(cx.config.node_id);
                broker.start_recovery(cx.now, cx.out);
                if !broker.is_recovered() {
                    return None;
                }
                self.register();
                State::Registering
            }
            State::ShuttingDown(shutdown) => {
                if !shutdown.poll(broker, cx) {
                    return None;
                }
                State::ClosingLogs(None)
            }
            State::ClosingLogs(failure) if broker.replica.is_stopped() => {
                State::ClosingSession(failure.take().unwrap_or_else(|| exit_reason(Some(broker))))
            }
            _ => return None,
        })
    }

    /// Starts to read the cluster id. If ZooKeeper has none, the broker proposes a new one.
    ///
    /// Differs from Kafka: if ZooKeeper has no cluster id, a broker with a new disk proposes the configured
    /// one, not a random one.
    fn join(&self, broker: &BrokerRole, cx: &Context<'_>) -> State {
        let proposed = match stored_cluster_id(cx) {
            Some(_) => broker.incarnation_id.simple().to_string(),
            None => cx.config.cluster_id.clone(),
        };
        State::Joining(Task::new(join_cluster(self.zk.clone(), proposed)))
    }

    /// Returns the state that the broker reports as a metric.
    pub fn broker_state(&self) -> BrokerState {
        match self.state {
            State::Connecting(_) | State::Joining(_) => BrokerState::Starting,
            State::Recovering | State::Registering => BrokerState::Recovery,
            State::Running => BrokerState::Running,
            _ => BrokerState::PendingControlledShutdown,
        }
    }

    pub fn next_deadline(&self) -> Option<Instant> {
        match &self.state {
            State::Connecting(until) => Some(*until),
            State::ShuttingDown(shutdown) => shutdown.next_deadline(),
            _ => None,
        }
    }
}

fn stored_cluster_id(cx: &Context<'_>) -> Option<Bytes> {
    cx.disk.read_file(CLUSTER_ID_FILE).ok().flatten()
}

/// Compares ZooKeeper's cluster id with the one on the disk, or stores it. Returns the next state.
fn check_cluster_id(id: String, cx: &mut Context<'_>) -> State {
    match stored_cluster_id(cx) {
        Some(stored) if stored != id => {
            let detail =
                format!("ZooKeeper has cluster id {id}, expected {}", String::from_utf8_lossy(&stored));
            let error = "Invalid cluster.id".to_owned();
            return State::ClosingSession(ExitReason::Fatal { error, detail: Some(detail) });
        }
        Some(_) => {}
        None => {
            if let Err(error) = cx.disk.replace(CLUSTER_ID_FILE, id.into()) {
                return State::ClosingSession(ExitReason::failed("failed to store the cluster id", error));
            }
        }
    }
    State::Recovering
}
