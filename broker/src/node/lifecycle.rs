//! A broker's life as the controller sees it: registration, heartbeats, unfencing, controlled shutdown
//! (`BrokerLifecycleManager`, KIP-631; CTL-2, CTL-3).
//!
//! ```text
//! Starting ──registered──▶ Recovery ──caught up──▶ Unfencing ──heartbeat says so──▶ Running ──▶ ShuttingDown
//!     ▲                        └───────────── registration lost ◀──────────────────────┘
//! ```

use crate::config::NodeConfig;
use crate::ids::{BrokerEpoch, NodeId, Offset, Uuid};
use crate::io::{Address, Listener};
use crate::metadata::{CORDONED_TAG, FEATURES, listener_name};
use crate::records::tagged;
use crate::replica::LogDirIds;
use crate::rpc::{Call, CallResult, Caller, Outbox};
use crate::time::{Duration, Instant, earliest};
use crate::trace::Observation;
use crate::wire::messages::broker_registration_request::{
    BrokerRegistrationRequest, Feature, Listener as WireListener,
};
use crate::wire::messages::{BrokerHeartbeatRequest, BrokerId};
use crate::wire::{ErrorCode, NO_ERROR, Request, Response, StrBytes};

/// How long a broker asks to be let go; then it ends all the same. Source: `KafkaBroker.shutdown`.
pub const ASKS_TO_GO: Duration = Duration::from_secs(300);

/// How a broker calls it that it asks to be let go.
pub const SHUTTING_DOWN: &str = "shutting-down";

/// Where a broker is in its life.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    /// Not registered.
    Starting,
    /// Registered; metadata up to the own registration is not applied yet.
    Recovery,
    /// Caught up; asks to be unfenced.
    Unfencing,
    /// Unfenced.
    Running,
    /// Asks to be relieved of its leaderships.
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

/// What the lifecycle tells the node after a heartbeat.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LifecycleEvent {
    /// Nothing new.
    None,
    /// Registered with this broker epoch.
    Registered(BrokerEpoch),
    /// The controller lets the broker go: stop now.
    ShutDownNow,
}

/// Registration and heartbeats of one broker.
#[derive(Debug)]
pub struct Lifecycle {
    node_id: NodeId,
    cluster_id: StrBytes,
    incarnation_id: Uuid,
    host: StrBytes,
    advertised: Option<Address>,
    rack: Option<StrBytes>,
    heartbeat_interval: Duration,
    request_timeout: Duration,
    previous_broker_epoch: BrokerEpoch,
    state: State,
    /// Was it ever unfenced?
    has_run: bool,
    broker_epoch: BrokerEpoch,
    /// The controller knows another registration by now, or none.
    is_replaced: bool,
    controller: Option<NodeId>,
    /// The one call in flight.
    waiting_for: Option<u64>,
    next_call: u64,
    next_at: Instant,
    /// When it ends whatever the controller says.
    ends_at: Option<Instant>,
    /// It was let go, and has nothing more to say.
    is_closing: bool,
    log_dirs: LogDirIds,
    /// They have changed since the last heartbeat was sent.
    has_news: bool,
    log_dir_failure_timeout: Duration,
    /// When it ends unless the controller has heard of a failed log directory: it may lead what it cannot serve.
    unheard_until: Option<Instant>,
}

impl Lifecycle {
    /// A broker that just booted. `previous_broker_epoch` is that of its last clean shutdown, -1 if it was not clean.
    pub fn new(
        config: &NodeConfig,
        incarnation_id: Uuid,
        previous_broker_epoch: BrokerEpoch,
        log_dirs: LogDirIds,
        now: Instant,
    ) -> Self {
        Lifecycle {
            node_id: config.node_id,
            cluster_id: StrBytes::from_string(config.cluster_id.clone()),
            incarnation_id,
            host: StrBytes::from_string(config.host.to_string()),
            advertised: config.advertised.clone(),
            rack: config.rack.clone().map(StrBytes::from_string),
            heartbeat_interval: config.broker.heartbeat_interval,
            request_timeout: config.broker.session_timeout / 2,
            previous_broker_epoch,
            state: State::Starting,
            has_run: false,
            broker_epoch: -1,
            is_replaced: false,
            controller: None,
            waiting_for: None,
            next_call: 0,
            next_at: now,
            ends_at: None,
            is_closing: false,
            log_dirs,
            has_news: false,
            log_dir_failure_timeout: config.broker.log_dir_failure_timeout,
            unheard_until: None,
        }
    }

    /// The broker epoch of the current registration, -1 before.
    pub fn broker_epoch(&self) -> BrokerEpoch {
        self.broker_epoch
    }

    /// What is new about the log directories is told at once (KIP-858).
    pub fn set_log_dirs(&mut self, log_dirs: LogDirIds, now: Instant) {
        if log_dirs.offline != self.log_dirs.offline {
            self.unheard_until.get_or_insert(now + self.log_dir_failure_timeout);
        }
        if log_dirs != self.log_dirs {
            (self.log_dirs, self.has_news, self.next_at) = (log_dirs, true, now);
        }
    }

    /// Another controller is active: talk to it at once.
    pub fn set_controller(&mut self, controller: Option<NodeId>, now: Instant) {
        if controller != self.controller {
            self.controller = controller;
            self.waiting_for = None;
            self.next_at = now;
        }
    }

    /// The metadata up to `applied` (inclusive) is applied: a broker past its own registration asks to be unfenced.
    pub fn metadata_applied(&mut self, applied: Offset, now: Instant, out: &mut Outbox) {
        if self.state == State::Recovery && applied >= self.broker_epoch {
            self.enter(State::Unfencing, out);
            self.next_at = now;
        }
    }

    /// The operator wants a controlled shutdown. `false`: the broker is still booting, and nobody is asked. Source:
    /// `BrokerServer.shutdown`, which does nothing before the broker has started; the process just ends.
    pub fn shut_down(&mut self, now: Instant, out: &mut Outbox) -> bool {
        if self.has_run {
            self.enter(State::ShuttingDown, out);
            self.next_at = now;
            self.ends_at.get_or_insert(now + ASKS_TO_GO);
        }
        self.has_run
    }

    /// It was let go, and needs until then to close down.
    pub fn close_until(&mut self, end: Instant) {
        (self.is_closing, self.ends_at) = (true, Some(end));
    }

    /// Has it closed down, or asked to be let go for long enough? Nobody may answer: there is no controller, or the broker was
    /// unregistered. Says so once.
    pub fn is_over(&mut self, now: Instant) -> bool {
        self.ends_at.take_if(|at| *at <= now).is_some()
    }

    /// When it next wants to talk.
    pub fn next_deadline(&self) -> Option<Instant> {
        let talks_at = (self.waiting_for.is_none() && self.controller.is_some() && !self.is_closing)
            .then_some(self.next_at);
        earliest(talks_at, earliest(self.ends_at, self.unheard_until))
    }

    /// Talks to the controller if it is time. `applied` is the last metadata offset applied.
    pub fn handle_timer(&mut self, applied: Offset, now: Instant, out: &mut Outbox) {
        if self.unheard_until.is_some_and(|at| at <= now) {
            return out
                .halt("no controller has heard of a failed log directory in log.dir.failure.timeout.ms");
        }
        let Some(controller) = self.controller else { return };
        if self.waiting_for.is_some() || self.is_closing || now < self.next_at {
            return;
        }
        let request = match self.state {
            State::Starting => self.registration(),
            _ => self.heartbeat(applied),
        };
        self.has_news &= self.state == State::Starting;
        self.next_call += 1;
        self.waiting_for = Some(self.next_call);
        out.call(Call {
            caller: Caller::Lifecycle,
            id: self.next_call,
            to: controller,
            listener: Listener::Controller,
            request,
            timeout: self.request_timeout,
        });
    }

    /// The controller answered, or did not.
    pub fn handle_result(
        &mut self,
        id: u64,
        result: CallResult,
        now: Instant,
        out: &mut Outbox,
    ) -> LifecycleEvent {
        if self.waiting_for != Some(id) {
            return LifecycleEvent::None;
        }
        self.waiting_for = None;
        self.next_at = now + self.heartbeat_interval;
        match result {
            Ok(Response::BrokerRegistration(response)) if response.error_code == NO_ERROR => {
                self.broker_epoch = response.broker_epoch;
                self.enter(State::Recovery, out);
                LifecycleEvent::Registered(response.broker_epoch)
            }
            // The session of an earlier incarnation still runs, even after a controlled shutdown: it asks again a heartbeat later.
            Ok(Response::BrokerRegistration(response))
                if response.error_code == ErrorCode::DuplicateBrokerRegistration.code() =>
            {
                LifecycleEvent::None
            }
            Ok(Response::BrokerHeartbeat(response)) => self.heartbeat_answered(
                response.error_code,
                response.is_fenced,
                response.should_shut_down,
                now,
                out,
            ),
            Ok(_) | Err(_) => {
                self.next_at = now + self.heartbeat_interval / 4;
                LifecycleEvent::None
            }
        }
    }

    fn heartbeat_answered(
        &mut self,
        error_code: i16,
        is_fenced: bool,
        should_shut_down: bool,
        now: Instant,
        out: &mut Outbox,
    ) -> LifecycleEvent {
        // Whoever was unregistered while it runs, or replaced by a registration of its last life that came late, asks on and on and
        // never registers again.
        if error_code == ErrorCode::StaleBrokerEpoch.code() && !std::mem::replace(&mut self.is_replaced, true)
        {
            out.fact(Observation::BrokerReplaced);
        }
        if error_code != NO_ERROR {
            return LifecycleEvent::None;
        }
        match self.has_news {
            true => self.next_at = now,
            false => self.unheard_until = None,
        }
        match self.state {
            State::ShuttingDown if should_shut_down => {
                self.ends_at = None;
                return LifecycleEvent::ShutDownNow;
            }
            State::Unfencing if !is_fenced => {
                self.has_run = true;
                self.enter(State::Running, out);
            }
            State::Running if is_fenced => {
                self.enter(State::Unfencing, out);
                self.next_at = now;
            }
            _ => {}
        }
        LifecycleEvent::None
    }

    fn enter(&mut self, state: State, out: &mut Outbox) {
        if self.state != state {
            self.state = state;
            out.fact(Observation::BrokerState { state: state.name() });
        }
    }

    fn registration(&self) -> Request {
        let listener = |listener: Listener| {
            let advertised = self.advertised.as_ref().filter(|_| listener == Listener::Client);
            let (host, port) = match advertised {
                Some(address) => (StrBytes::from_string(address.host.to_string()), address.port),
                None => (self.host.clone(), listener.port()),
            };
            WireListener::default()
                .with_name(StrBytes::from_static_str(listener_name(listener)))
                .with_host(host)
                .with_port(port)
                .with_security_protocol(0)
        };
        BrokerRegistrationRequest::default()
            .with_broker_id(BrokerId(self.node_id.0))
            .with_cluster_id(self.cluster_id.clone())
            .with_incarnation_id(self.incarnation_id)
            .with_listeners(vec![listener(Listener::Client), listener(Listener::Replication)])
            .with_features(
                FEATURES
                    .iter()
                    .map(|feature| {
                        Feature::default()
                            .with_name(StrBytes::from_static_str(feature.name))
                            .with_min_supported_version(feature.supported.min)
                            .with_max_supported_version(feature.supported.max)
                    })
                    .collect(),
            )
            .with_log_dirs(self.log_dirs.online.clone())
            .with_rack(self.rack.clone())
            .with_previous_broker_epoch(self.previous_broker_epoch)
            .into()
    }

    fn heartbeat(&self, applied: Offset) -> Request {
        let cordoned = tagged(&self.log_dirs.cordoned).map(|ids| (CORDONED_TAG, ids));
        BrokerHeartbeatRequest::default()
            .with_broker_id(BrokerId(self.node_id.0))
            .with_broker_epoch(self.broker_epoch)
            .with_current_metadata_offset(applied)
            .with_offline_log_dirs(self.log_dirs.offline.clone())
            .with_unknown_tagged_fields(cordoned.into_iter().collect())
            .with_want_fence(self.state == State::Recovery)
            .with_want_shut_down(self.state == State::ShuttingDown)
            .into()
    }
}
