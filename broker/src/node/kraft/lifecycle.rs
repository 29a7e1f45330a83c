//! The broker's side of its lifecycle: registration, heartbeats, unfencing and controlled shutdown
//! (`BrokerLifecycleManager`, KIP-631; CTL-2, CTL-3).
//!
//! ```text
//! Starting ──registered──▶ Recovery ──caught up──▶ Unfencing ──unfenced──▶ Running ──▶ ShuttingDown
//!                                                      ▲                      │
//!                                                      └─────── fenced ───────┘
//! ```
//!
//! A broker exits if it cannot register within `initial.broker.registration.timeout.ms`. It registers once per
//! incarnation. If its registration is removed or replaced, it keeps sending
//! heartbeats, which fail with STALE_BROKER_EPOCH, until it is restarted.

use crate::config::NodeConfig;
use crate::idle::IdleTimers;
use crate::ids::{BrokerEpoch, NodeId, Offset, Uuid};
use crate::io::ExitReason;
use crate::metadata::Endpoint;
use crate::metrics::BrokerState;
use crate::release::Release;
use crate::replica::LogDirIds;
use crate::rpc::{CallResult, Caller, Outbox};
use crate::time::{Duration, Instant, earliest};
use crate::timing::{Periodic, ProcessTiming};
use crate::trace::Observation;
use crate::wire::messages::broker_registration_request::{
    BrokerRegistrationRequest, Feature, Listener as WireListener,
};
use crate::wire::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerId};
use crate::wire::{ErrorCode, NO_ERROR, Request, Response, StrBytes};

/// How long a broker waits for the controller to approve a controlled shutdown before it stops anyway.
/// Source: `KafkaBroker.shutdown`.
pub const CONTROLLED_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(300);

/// The time between the first refusal of a controlled shutdown and the next heartbeat.
const SECOND_SHUTDOWN_HEARTBEAT: Duration = Duration::from_millis(50);

/// The state name that a broker reports while it waits for approval of its controlled shutdown.
pub const SHUTTING_DOWN: &str = "shutting-down";

/// A broker's lifecycle state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// The broker is not registered yet.
    Starting,
    /// The broker is registered, but has not recovered its logs or applied its own registration.
    Recovery,
    /// The broker is caught up and is requesting to be unfenced.
    Unfencing,
    /// The broker is unfenced.
    Running,
    /// The broker is requesting a controlled shutdown, which moves its leaderships away.
    ShuttingDown,
}

impl State {
    fn name(self) -> &'static str {
        match self {
            State::Starting => "starting",
            State::Recovery => "recovery",
            State::Unfencing => "fenced",
            State::Running => "running",
            State::ShuttingDown => SHUTTING_DOWN,
        }
    }
}

/// What the node must act on after a registration or heartbeat response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LifecycleEvent {
    /// No action is needed.
    None,
    /// The broker registered with this broker epoch.
    Registered(BrokerEpoch),
    /// The controller approved the shutdown, so the broker must stop now.
    ShutDownNow,
}

/// Registration and heartbeats of one broker.
#[derive(Debug)]
pub struct LifecycleManager {
    node_id: NodeId,
    cluster_id: StrBytes,
    incarnation_id: Uuid,
    /// Whether the broker is in ZooKeeper mode (KIP-866). Its state is then reported by its own lifecycle.
    is_migrating: bool,
    endpoints: Vec<Endpoint>,
    /// The release, whose features the broker registers.
    release: Release,
    rack: Option<StrBytes>,
    heartbeat_interval: Duration,
    timing: ProcessTiming,
    previous_broker_epoch: BrokerEpoch,
    state: State,
    /// Whether this incarnation has ever been unfenced.
    was_unfenced: bool,
    broker_epoch: BrokerEpoch,
    /// Whether the controller has rejected this broker epoch, because the registration was replaced or
    /// removed.
    is_replaced: bool,
    /// The id of the in-flight call. There is at most one.
    in_flight: Option<u64>,
    next_call: u64,
    /// When the next request is due. While one is in flight, `None` unless a change of state asks for the next one.
    next_at: Option<Instant>,
    /// Whether the controller has already answered a request for a controlled shutdown.
    has_shutdown_response: bool,
    /// The time at which the broker exits, until it has registered.
    registration_deadline: Option<Instant>,
    /// The time at which the broker stops, with or without the controller's approval.
    shutdown_deadline: Option<Instant>,
    /// Whether the shutdown was approved, after which no more heartbeats are sent.
    is_closing: bool,
    log_dirs: LogDirIds,
    /// Whether the log directories have changed since the last heartbeat was sent.
    log_dirs_changed: bool,
    log_dir_failure_timeout: Duration,
    /// The time at which the broker halts unless the controller has acknowledged a failed log directory.
    /// Until then it may lead partitions that it cannot serve.
    log_dir_failure_deadline: Option<Instant>,
}

impl LifecycleManager {
    /// Creates the lifecycle of a broker that just booted. `previous_broker_epoch` is its epoch before a
    /// clean shutdown, or -1 after an unclean one.
    pub fn new(
        config: &NodeConfig,
        incarnation_id: Uuid,
        previous_broker_epoch: BrokerEpoch,
        log_dirs: LogDirIds,
        now: Instant,
    ) -> Self {
        LifecycleManager {
            node_id: config.node_id,
            cluster_id: StrBytes::from_string(config.cluster_id.clone()),
            incarnation_id,
            is_migrating: config.is_migrating(),
            endpoints: config.broker_endpoints(),
            release: config.broker.release,
            rack: config.rack.clone().map(StrBytes::from_string),
            heartbeat_interval: config.broker.heartbeat_interval,
            timing: config.timing,
            previous_broker_epoch,
            state: State::Starting,
            was_unfenced: false,
            broker_epoch: -1,
            is_replaced: false,
            in_flight: None,
            next_call: 0,
            next_at: Some(now),
            has_shutdown_response: false,
            registration_deadline: Some(now + config.broker.registration_timeout),
            shutdown_deadline: None,
            is_closing: false,
            log_dirs,
            log_dirs_changed: false,
            log_dir_failure_timeout: config.broker.log_dir_failure_timeout,
            log_dir_failure_deadline: None,
        }
    }

    /// Updates the state of the log directories. A change triggers an immediate heartbeat (KIP-858).
    pub fn set_log_dirs(&mut self, log_dirs: LogDirIds, now: Instant) {
        if log_dirs.offline != self.log_dirs.offline {
            self.log_dir_failure_deadline.get_or_insert(now + self.log_dir_failure_timeout);
        }
        if log_dirs != self.log_dirs {
            self.log_dirs = log_dirs;
            self.log_dirs_changed = true;
            self.next_at = Some(now);
        }
    }

    /// Records that the metadata up to `applied` (inclusive) is applied. Once that includes its own
    /// registration, the broker requests to be unfenced.
    pub fn metadata_applied(&mut self, applied: Offset, now: Instant, out: &mut Outbox) {
        if self.state == State::Recovery && applied >= self.broker_epoch {
            self.enter(State::Unfencing, out);
            self.next_at = Some(now);
        }
    }

    /// Starts a controlled shutdown. Returns `false` without contacting the controller if the broker is still
    /// booting, in which case the process just exits. Source: `BrokerServer.shutdown`, which does nothing
    /// before the broker has started.
    pub fn shut_down(&mut self, now: Instant, out: &mut Outbox) -> bool {
        if self.was_unfenced {
            self.enter(State::ShuttingDown, out);
            self.next_at = Some(now);
            self.shutdown_deadline.get_or_insert(now + CONTROLLED_SHUTDOWN_TIMEOUT);
        }
        self.was_unfenced
    }

    /// Starts closing, after an approved shutdown or with `controlled.shutdown.enable=false`. The broker stops at `end`.
    pub fn close_until(&mut self, end: Instant) {
        self.is_closing = true;
        self.shutdown_deadline = Some(end);
    }

    /// Returns true, once, when the broker has finished closing or its controlled shutdown has timed out.
    /// Approval may never come if there is no controller or the broker was unregistered.
    pub fn take_shutdown_due(&mut self, now: Instant) -> bool {
        self.shutdown_deadline.take_if(|at| *at <= now).is_some()
    }

    /// Returns the state that the broker reports as a metric.
    pub(crate) fn broker_state(&self) -> BrokerState {
        match self.state {
            State::Starting => BrokerState::Starting,
            State::Recovery | State::Unfencing => BrokerState::Recovery,
            State::Running => BrokerState::Running,
            State::ShuttingDown => BrokerState::PendingControlledShutdown,
        }
    }

    /// Returns when the next request to the controller is due or a timeout expires.
    pub fn next_deadline(&self) -> Option<Instant> {
        let next_request_at = self.next_at.filter(|_| self.in_flight.is_none() && !self.is_closing);
        let timeouts = [self.registration_deadline, self.shutdown_deadline, self.log_dir_failure_deadline];
        timeouts.into_iter().fold(next_request_at, earliest)
    }

    /// Lists the next heartbeat of a running broker.
    pub fn idle_timers(&mut self, idle: &mut IdleTimers) {
        idle.prevent_if(self.state != State::Running || self.log_dirs_changed);
        if let Some(next_at) = &mut self.next_at {
            idle.timer(next_at);
        }
    }

    /// Sends a registration or heartbeat if one is due. `applied` is the last applied metadata offset.
    pub fn handle_timer(&mut self, applied: Offset, now: Instant, out: &mut Outbox) {
        if self.log_dir_failure_deadline.is_some_and(|at| at <= now) {
            return out
                .halt(ExitReason::fatal("a failed log directory could not be reported to the controller within log.dir.failure.timeout.ms"));
        }
        if self.registration_deadline.is_some_and(|at| at <= now) {
            return out.halt(ExitReason::RegistrationTimeout);
        }
        if self.in_flight.is_some() || self.is_closing || self.next_at.take_if(|at| *at <= now).is_none() {
            return;
        }
        let request = match self.state {
            State::Starting => self.registration(),
            _ => self.heartbeat(applied),
        };
        self.log_dirs_changed &= self.state == State::Starting;
        self.next_call += 1;
        self.in_flight = Some(self.next_call);
        out.call_controller(Caller::Lifecycle, self.next_call, request);
    }

    /// Handles the result of a registration or heartbeat call.
    pub fn handle_result(
        &mut self,
        id: u64,
        result: CallResult,
        now: Instant,
        out: &mut Outbox,
    ) -> LifecycleEvent {
        if self.in_flight != Some(id) {
            return LifecycleEvent::None;
        }
        self.in_flight = None;
        let after_interval = self.timing.next(Periodic::BrokerHeartbeat, self.heartbeat_interval, now);
        let is_wanted_again = self.next_at.replace(after_interval).is_some();
        match result {
            Ok(Response::BrokerRegistration(response)) if response.error_code == NO_ERROR => {
                self.broker_epoch = response.broker_epoch;
                self.registration_deadline = None;
                self.enter(State::Recovery, out);
                LifecycleEvent::Registered(response.broker_epoch)
            }
            Ok(Response::BrokerHeartbeat(response)) => {
                self.on_heartbeat_response(&response, is_wanted_again, now, out)
            }
            // After any failure the broker waits a whole interval (`scheduleNextCommunicationAfterFailure`).
            Ok(_) | Err(_) => LifecycleEvent::None,
        }
    }

    fn on_heartbeat_response(
        &mut self,
        response: &BrokerHeartbeatResponse,
        is_wanted_again: bool,
        now: Instant,
        out: &mut Outbox,
    ) -> LifecycleEvent {
        let BrokerHeartbeatResponse { error_code, is_fenced, should_shut_down, .. } = *response;
        // A running broker that was unregistered, or replaced by a delayed registration of its previous
        // incarnation, keeps sending heartbeats and never registers again.
        if error_code == ErrorCode::StaleBrokerEpoch.code() && !std::mem::replace(&mut self.is_replaced, true)
        {
            out.emit(Observation::BrokerReplaced);
        }
        if error_code != NO_ERROR {
            return LifecycleEvent::None;
        }
        if is_wanted_again || self.log_dirs_changed {
            self.next_at = Some(now);
        }
        if !self.log_dirs_changed {
            self.log_dir_failure_deadline = None;
        }
        match self.state {
            State::ShuttingDown if should_shut_down => {
                self.shutdown_deadline = None;
                return LifecycleEvent::ShutDownNow;
            }
            State::ShuttingDown if !is_wanted_again && !self.has_shutdown_response => {
                self.has_shutdown_response = true;
                self.next_at = Some(now + SECOND_SHUTDOWN_HEARTBEAT);
            }
            State::Unfencing if !is_fenced => {
                self.was_unfenced = true;
                self.enter(State::Running, out);
            }
            State::Running if is_fenced => {
                self.enter(State::Unfencing, out);
                self.next_at = Some(now);
            }
            _ => {}
        }
        LifecycleEvent::None
    }

    fn enter(&mut self, state: State, out: &mut Outbox) {
        if std::mem::replace(&mut self.state, state) != state && !self.is_migrating {
            out.emit(Observation::BrokerState { state: state.name() });
        }
    }

    fn registration(&self) -> Request {
        let listener = |endpoint: &Endpoint| {
            WireListener::default()
                .with_name(StrBytes::from_string(endpoint.name.clone()))
                .with_host(StrBytes::from_string(endpoint.host.to_string()))
                .with_port(endpoint.port)
                .with_security_protocol(endpoint.security_protocol)
        };
        let feature = |name| {
            let levels = self.release.supported_levels(name);
            Feature::default()
                .with_name(StrBytes::from_static_str(name))
                .with_min_supported_version(levels.min)
                .with_max_supported_version(levels.max)
        };
        BrokerRegistrationRequest::default()
            .with_broker_id(BrokerId(self.node_id.0))
            .with_is_migrating_zk_broker(self.is_migrating)
            .with_cluster_id(self.cluster_id.clone())
            .with_incarnation_id(self.incarnation_id)
            .with_listeners(self.endpoints.iter().map(listener).collect())
            .with_features(self.release.features().map(feature).collect())
            .with_log_dirs(self.log_dirs.online.clone())
            .with_rack(self.rack.clone())
            .with_previous_broker_epoch(self.previous_broker_epoch)
            .into()
    }

    fn heartbeat(&self, applied: Offset) -> Request {
        let cordoned = Some(self.log_dirs.cordoned.clone()).filter(|ids| !ids.is_empty());
        BrokerHeartbeatRequest::default()
            .with_broker_id(BrokerId(self.node_id.0))
            .with_broker_epoch(self.broker_epoch)
            .with_current_metadata_offset(applied)
            .with_offline_log_dirs(self.log_dirs.offline.clone())
            .with_cordoned_log_dirs(cordoned)
            .with_want_fence(self.state == State::Recovery)
            .with_want_shut_down(self.state == State::ShuttingDown)
            .into()
    }
}
