//! The real values are from Kafka 4.4.0, and from the sources of the other releases.

use super::*;
use crate::release::Release;
use crate::rpc::CallResult;
use crate::testing::node_config;
use crate::wire::ErrorCode;
use crate::wire::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};

const OLD: NodeId = NodeId(8);
const NEW: NodeId = NodeId(9);

struct Broker {
    channels: ControllerChannels,
    caller: Caller,
    now: Instant,
}

impl Broker {
    fn new(release: Release, caller: Caller) -> Broker {
        let mut config = node_config(NodeId(1));
        config.broker.release = release;
        Broker { channels: ControllerChannels::new(&config), caller, now: Instant::ZERO }
    }

    fn learn(&mut self, controller: Option<NodeId>) {
        self.channels.set_quorum_leader(controller);
        self.channels.set_controller(controller);
    }

    fn submit(&mut self) {
        let call =
            ControllerCall { caller: self.caller, id: 7, request: BrokerHeartbeatRequest::default().into() };
        self.channels.submit(call, self.now);
    }

    /// Waits for the next attempt, and returns its destination and timeout in ms. `None` if the request is given up.
    fn next_attempt(&mut self) -> Option<(NodeId, u128)> {
        loop {
            self.now = self.now.max(self.channels.next_deadline().expect("a request is waiting"));
            let mut out = Outbox::default();
            if !self.channels.poll(self.now, &mut out).is_empty() {
                return None;
            }
            if let [Outgoing::Call(call)] = &out.list[..] {
                return Some((call.to, call.timeout.as_millis()));
            }
        }
    }

    /// Ends the attempt after `ms`, and returns whether the caller gets the result.
    fn finish(&mut self, from: NodeId, ms: u64, result: CallResult) -> bool {
        self.now += Duration::from_millis(ms);
        let call = CompletedCall { caller: self.caller, id: 7, from, result };
        self.channels.handle_result(call, self.now, &mut Outbox::default()).is_some()
    }
}

#[test]
fn an_unused_channel_waits_30_s_for_a_controller_that_was_replaced() {
    for caller in [Caller::AlterPartition, Caller::Forward, Caller::DirAssignments] {
        let mut broker = Broker::new(Release::default(), caller);
        for controller in [Some(OLD), None, Some(NEW)] {
            broker.learn(controller);
        }
        broker.submit();
        assert_eq!(broker.next_attempt(), Some((OLD, 30_000)));
        assert!(!broker.finish(OLD, 30_000, Err(CallError::TimedOut)));
        assert_eq!(broker.next_attempt(), Some((NEW, 30_000)));
        assert!(broker.finish(NEW, 1, Ok(BrokerHeartbeatResponse::default().into())));
        assert_eq!(broker.channels.next_deadline(), None);
    }
}

#[test]
fn not_controller_is_retried_after_the_backoff_until_the_broker_learns_of_the_successor() {
    let refusal =
        || Ok(BrokerHeartbeatResponse::default().with_error_code(ErrorCode::NotController.code()).into());
    let mut broker = Broker::new(Release::default(), Caller::Lifecycle);
    broker.learn(Some(OLD));
    broker.submit();
    broker.next_attempt();
    assert!(!broker.finish(OLD, 0, refusal()));
    assert_eq!((broker.next_attempt(), broker.now), (Some((OLD, 2_000)), Instant(50_000)));
    broker.learn(Some(NEW));
    assert!(!broker.finish(OLD, 0, refusal()));
    assert_eq!((broker.next_attempt(), broker.now), (Some((NEW, 2_000)), Instant(50_000)));
}

#[test]
fn a_heartbeat_is_given_up_after_the_timeout_of_its_release() {
    for (name, ms) in [("3.7", 4_500), ("3.9", 2_000), ("4.0", 4_500), ("4.1", 2_000), ("4.4", 2_000)] {
        let release = Release::all().find(|release| release.name() == name).unwrap();
        let mut broker = Broker::new(release, Caller::Lifecycle);
        broker.learn(Some(OLD));
        broker.submit();
        assert_eq!(broker.next_attempt(), Some((OLD, u128::from(ms))), "{name}");
        assert!(!broker.finish(OLD, ms, Err(CallError::TimedOut)));
        assert_eq!(broker.next_attempt(), None, "{name}");
    }
}

#[test]
fn a_forwarded_request_waits_60_s_for_a_controller() {
    let mut broker = Broker::new(Release::default(), Caller::Forward);
    broker.submit();
    assert_eq!((broker.next_attempt(), broker.now), (None, Instant(60_000_000)));
}
