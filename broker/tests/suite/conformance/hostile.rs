//! Truncated, mutated and malicious frames. A node must respond, close the connection, or park a request that
//! asks to wait. Other connections must be unaffected. A panic or a halted node fails the test.

use bytes::Bytes;
use kafkasim_broker::ids::NodeId;
use kafkasim_broker::io::Listener;
use kafkasim_broker::time::Duration;
use kafkasim_broker::wire::{self, ApiKey, Request, Response};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::samples::*;
use crate::harness::net::metadata;
use crate::hostile_bytes::mutations::{mutated, mutation};

/// How long to wait for a response: longer than any node timeout, shorter than a parked request may wait.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(35);

/// Sets the frame's length prefix to its actual length.
fn with_actual_length(mut bytes: Vec<u8>) -> Bytes {
    let length = (bytes.len() - 4) as u32;
    bytes[..4].copy_from_slice(&length.to_be_bytes());
    bytes.into()
}

/// Returns whether this request may legitimately stay without a response indefinitely.
fn may_be_silent(frame: Bytes) -> bool {
    match wire::decode_request(frame) {
        Ok((_, Request::Produce(request))) => {
            request.acks == 0 || i64::from(request.timeout_ms) > RESPONSE_TIMEOUT.as_millis() as i64
        }
        Ok((_, Request::Fetch(request))) => {
            i64::from(request.max_wait_ms) > RESPONSE_TIMEOUT.as_millis() as i64
        }
        _ => false,
    }
}

/// Returns whether this is a valid request to unregister one of the cluster's brokers, which would then stay
/// unregistered.
fn unregisters_a_broker(frame: Bytes) -> bool {
    let request = wire::decode_request(frame);
    matches!(request, Ok((_, Request::UnregisterBroker(request))) if (0..3).contains(&request.broker_id.0))
}

/// A cluster that receives hostile frames, with a well-behaved client connection that must stay unaffected.
struct FuzzTarget {
    fixture: Fixture,
    listener: Listener,
    bystander: kafkasim_broker::io::ConnectionId,
    responded: usize,
    closed: usize,
}

impl FuzzTarget {
    fn of(listener: Listener) -> FuzzTarget {
        let mut fixture = Fixture::new();
        let bystander = fixture.cluster.dial(fixture.leader, Listener::Client);
        FuzzTarget { fixture, listener, bystander, responded: 0, closed: 0 }
    }

    /// Sends one frame over a new connection.
    fn send_frame(&mut self, what: &str, frame: Bytes) {
        if unregisters_a_broker(frame.clone()) {
            return;
        }
        let target = match self.listener {
            // Vote requests may have moved the leadership. Any voter must handle any frame.
            Listener::ZooKeeper | Listener::ZooKeeperPeer => unreachable!("not a listener of Kafka"),
            Listener::Controller => self.fixture.cluster.active_controller().unwrap_or(NodeId(0)),
            Listener::Client | Listener::Replication => self.fixture.leader,
        };
        let connection = self.fixture.cluster.dial(target, self.listener);
        self.fixture.cluster.send(connection, frame.clone());
        if self.fixture.cluster.receive(connection, RESPONSE_TIMEOUT).is_some() {
            self.responded += 1;
        } else if self.fixture.cluster.closed.contains(&connection) {
            self.closed += 1;
        } else {
            let request = wire::decode_request(frame.clone());
            assert!(may_be_silent(frame), "{what} on {:?}: stuck on {request:?}", self.listener);
        }
    }

    /// Asserts that other clients are still served and that a record is still acknowledged with acks=all.
    fn assert_healthy(mut self) {
        self.bystander_is_served();
        self.fixture.assert_healthy();
    }

    fn bystander_is_served(&mut self) {
        self.fixture.cluster.run_for(Duration::from_secs(30));
        let frame = encode(&metadata(TOPIC), 12);
        self.fixture.cluster.send(self.bystander, frame);
        let reply = self.fixture.cluster.receive(self.bystander, TIMEOUT).expect("the bystander is served");
        let (_, response) = wire::decode_response(ApiKey::Metadata, 12, reply).expect("readable");
        let Response::Metadata(response) = response else { panic!("Metadata") };
        assert_eq!(response.brokers.len(), 3, "no broker was fenced");
    }
}

#[test]
fn a_frame_truncated_anywhere_is_rejected() {
    for listener in LISTENERS {
        let mut fuzzed = FuzzTarget::of(listener);
        for (api_key, version) in all_on(listener) {
            let frame = encode(&sample(&fuzzed.fixture, listener, api_key, version), version);
            for cut in 4..frame.len() {
                let what = format!("{api_key:?} v{version} truncated at {cut}");
                fuzzed.send_frame(&what, with_actual_length(frame[..cut].to_vec()));
            }
        }
        assert_eq!(fuzzed.responded, 0, "{listener:?}: no truncated frame is a valid request");
        fuzzed.assert_healthy();
    }
}

#[test]
fn a_wrong_length_is_refused() {
    let mut fuzzed = FuzzTarget::of(Listener::Client);
    let frame = encode(&metadata(TOPIC), 12);
    for cut in 0..frame.len() {
        fuzzed.send_frame("a prefix", frame.slice(..cut));
    }
    fuzzed.send_frame("a byte too many", [&frame[..], &[0]].concat().into());
    assert_eq!(fuzzed.responded, 0);
    fuzzed.send_frame("a byte too many, announced", with_actual_length([&frame[..], &[0]].concat()));
    assert_eq!(fuzzed.responded, 1, "as Kafka does");
    fuzzed.assert_healthy();
}

/// Replaces every byte of every sample request with other values.
fn mutate(listener: Listener, api_key: ApiKey, runner: &mut TestRunner) {
    let mut fuzzed = FuzzTarget::of(listener);
    let (min, max) = wire::versions(api_key);
    for version in min..=max {
        let frame = encode(&sample(&fuzzed.fixture, listener, api_key, version), version);
        for at in 4..frame.len() {
            let mask = (1..=255u8).new_tree(runner).expect("a value").current();
            let mut bytes = frame.to_vec();
            bytes[at] ^= mask;
            fuzzed.send_frame(&format!("{api_key:?} v{version} byte {at} ^ {mask}"), bytes.into());
        }
    }
    assert!(fuzzed.responded > 0 && fuzzed.closed > 0, "{api_key:?}: both sides were seen");
    fuzzed.assert_healthy();
}

#[test]
fn a_mutated_byte_is_harmless_on_the_client_listener() {
    let mut runner = TestRunner::deterministic();
    for key in offered(Listener::Client) {
        mutate(Listener::Client, key, &mut runner);
    }
}

#[test]
fn a_mutated_byte_is_harmless_on_the_replication_listener() {
    let mut runner = TestRunner::deterministic();
    for key in offered(Listener::Replication) {
        mutate(Listener::Replication, key, &mut runner);
    }
}

#[test]
fn a_mutated_byte_is_harmless_on_the_controller_listener() {
    let mut runner = TestRunner::deterministic();
    for key in offered(Listener::Controller) {
        mutate(Listener::Controller, key, &mut runner);
    }
}

/// Writes values that overflow arithmetic at every position where a number could be.
fn extremes(listener: Listener, api_key: ApiKey) {
    let numbers: [&[u8]; 6] = [
        &i32::MAX.to_be_bytes(),
        &i32::MIN.to_be_bytes(),
        &(-1i32).to_be_bytes(),
        &i64::MAX.to_be_bytes(),
        &i64::MIN.to_be_bytes(),
        &(-1i64).to_be_bytes(),
    ];
    let mut fuzzed = FuzzTarget::of(listener);
    let (min, max) = wire::versions(api_key);
    for version in min..=max {
        let frame = encode(&sample(&fuzzed.fixture, listener, api_key, version), version);
        for at in 12..frame.len() {
            for number in numbers.iter().filter(|number| at + number.len() <= frame.len()) {
                let mut bytes = frame.to_vec();
                bytes[at..at + number.len()].copy_from_slice(number);
                fuzzed.send_frame(&format!("{api_key:?} v{version} {number:?} at {at}"), bytes.into());
            }
        }
    }
    match api_key {
        // As in Kafka, a voter that claims the maximum epoch makes further elections impossible. Only voters
        // can reach this listener. The brokers continue without a controller.
        ApiKey::Vote | ApiKey::BeginQuorumEpoch | ApiKey::EndQuorumEpoch => fuzzed.bystander_is_served(),
        _ => fuzzed.assert_healthy(),
    }
}

#[test]
#[ignore = "a campaign"]
fn extreme_numbers_are_harmless() {
    for listener in LISTENERS {
        for key in offered(listener) {
            extremes(listener, key);
        }
    }
}

/// Applies several mutations to a request at once: invalid lengths, and missing, duplicated or zeroed ranges.
#[test]
fn mutated_requests_are_harmless() {
    let mut runner = TestRunner::deterministic();
    let mutations = proptest::collection::vec(mutation(), 1..4);
    for listener in LISTENERS {
        let mut fuzzed = FuzzTarget::of(listener);
        // Election requests are special: see `extremes`.
        let is_vote = |key| matches!(key, ApiKey::Vote | ApiKey::BeginQuorumEpoch | ApiKey::EndQuorumEpoch);
        for (api_key, version) in all_on(listener).filter(|(key, _)| !is_vote(*key)) {
            let frame = encode(&sample(&fuzzed.fixture, listener, api_key, version), version);
            for _ in 0..25 {
                let mutations = mutations.new_tree(&mut runner).expect("a value").current();
                let bytes = mutated(&frame, &mutations);
                if bytes.len() >= 4 {
                    fuzzed.send_frame(
                        &format!("{api_key:?} v{version} {mutations:?}"),
                        with_actual_length(bytes.into()),
                    );
                }
            }
        }
        assert!(fuzzed.responded > 0 && fuzzed.closed > 0, "{listener:?}: both sides were seen");
        fuzzed.assert_healthy();
    }
}

#[test]
fn random_bytes_are_refused() {
    let mut runner = TestRunner::deterministic();
    // Use a valid header, so that the decoder reaches the random bytes after it.
    let keys = proptest::sample::select(wire::SUPPORTED);
    let shape = (keys, -1..20i16, proptest::collection::vec(any::<u8>(), 0..200));
    for listener in LISTENERS {
        let mut fuzzed = FuzzTarget::of(listener);
        for _ in 0..2_000 {
            let (key, version, tail) = shape.new_tree(&mut runner).expect("a value").current();
            let mut bytes = vec![0; 4];
            bytes.extend_from_slice(&(key as i16).to_be_bytes());
            bytes.extend_from_slice(&version.to_be_bytes());
            bytes.extend_from_slice(&tail);
            fuzzed.send_frame(&format!("random {key:?} v{version}"), with_actual_length(bytes));
        }
        fuzzed.assert_healthy();
    }
}

/// Puts a huge number wherever a length could be. Without a guard the decoder would allocate hundreds of
/// gigabytes.
#[test]
fn declared_arrays_without_elements_allocate_nothing() {
    let mut fuzzed = FuzzTarget::of(Listener::Client);
    for listener in LISTENERS {
        for (api_key, version) in all_on(listener) {
            let frame = encode(&sample(&fuzzed.fixture, listener, api_key, version), version);
            for at in 12..frame.len() {
                let plain = [&frame[..at], &i32::MAX.to_be_bytes(), &frame[(at + 4).min(frame.len())..]];
                let compact = [&frame[..at], &[0xff, 0xff, 0xff, 0xff, 0x0f][..], &frame[at + 1..]];
                for lie in [plain.concat(), compact.concat()] {
                    let _ = wire::decode_request(with_actual_length(lie));
                }
            }
        }
    }
    let frame = encode(&metadata(TOPIC), 12);
    let lie = [&frame[..frame.len() - 40], &[0xff, 0xff, 0xff, 0xff, 0x0f][..], &frame[frame.len() - 39..]];
    fuzzed.send_frame("four thousand million topics", with_actual_length(lie.concat()));
    fuzzed.assert_healthy();
}

#[test]
fn an_unknown_version_closes_the_connection_except_for_api_versions() {
    for listener in LISTENERS {
        let mut fixture = Fixture::new();
        for api_key in offered(listener) {
            let (min, max) = wire::versions(api_key);
            for unknown in [min - 1, max + 1, i16::MAX] {
                let mut bytes = encode(&sample(&fixture, listener, api_key, max), max).to_vec();
                bytes[6..8].copy_from_slice(&unknown.to_be_bytes());
                let connection = fixture.cluster.dial(fixture.target(listener), listener);
                fixture.cluster.send(connection, bytes.into());
                let reply = fixture.cluster.receive(connection, TIMEOUT);
                if api_key != ApiKey::ApiVersions {
                    assert!(reply.is_none() && fixture.cluster.closed.contains(&connection), "{api_key:?}");
                    continue;
                }
                let reply = reply.expect("ApiVersions responds in any version (KIP-511)");
                let decoded = wire::decode_response(ApiKey::ApiVersions, 0, reply).expect("the v0 layout");
                let (7, Response::ApiVersions(response)) = decoded else { panic!("the same correlation id") };
                assert_eq!(response.error_code, wire::ErrorCode::UnsupportedVersion.code());
                let supported =
                    response.api_keys.iter().find(|api| api.api_key == ApiKey::ApiVersions as i16);
                let supported = supported.map(|api| (api.min_version, api.max_version));
                assert_eq!(supported, Some((min, max)), "the range to try again with");
            }
        }
    }
}

/// Truncates one in twenty frames between nodes.
#[test]
fn truncated_frames_between_nodes_are_retried() {
    let mut runner = TestRunner::deterministic();
    for _ in 0..10 {
        let mut fixture = Fixture::new();
        let mut rng = runner.new_rng();
        fixture.cluster.tamper = Some(Box::new(move |frame: Bytes| {
            if rng.random_range(0..20) > 0 {
                return frame;
            }
            let at = rng.random_range(4..frame.len());
            with_actual_length(frame[..at].to_vec())
        }));
        for _ in 0..50 {
            let request = produce_request(fixture.topic_id, 13, -1, batch());
            let connection = fixture.cluster.dial(fixture.leader, Listener::Client);
            fixture.cluster.send(connection, encode(&request, 13));
            fixture.cluster.run_for(Duration::from_millis(700));
        }
        fixture.cluster.tamper = None;
        fixture.cluster.run_for(Duration::from_secs(60));
        fixture.assert_healthy();
    }
}
