//! SASL: every mechanism in both versions of the handshake, and what a client can do before it.

use std::num::NonZeroU32;

use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use bytes::Bytes;
use kafkasim_broker::config::{AuthorizerConfig, BrokerConfig, SaslConfig, SecurityConfig};
use kafkasim_broker::ids::NodeId;
use kafkasim_broker::io::{ConnectionId, Listener};
use kafkasim_broker::security::scram::Mechanism;
use kafkasim_broker::testing::text;
use kafkasim_broker::time::Duration;
use kafkasim_broker::wire::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafkasim_broker::wire::messages::*;
use kafkasim_broker::wire::{self, ApiKey, ErrorCode, NO_ERROR, Request, Response};

use super::samples::{Fixture, TIMEOUT, TOPIC, all_on, encode, sample};
use super::versions::error_of;
use crate::harness::net::{TestCluster, metadata};

const PASSWORD: &str = "right";
const ITERATIONS: i32 = 4_096;
const LIFETIME: Duration = Duration::from_secs(60);

fn salted(mechanism: Mechanism, password: &str) -> Bytes {
    mechanism.salted_password(password, b"salt", NonZeroU32::new(ITERATIONS as u32).unwrap())
}

/// Returns a cluster with an authorizer, the PLAIN users alice and admin (a super user), and the SCRAM user
/// carol.
pub fn secured(session_lifetime: Option<Duration>) -> Fixture {
    let sasl = SaslConfig {
        mechanisms: ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"].map(String::from).into(),
        plain_passwords: ["alice", "admin"].map(|user| (user.into(), PASSWORD.into())).into_iter().collect(),
        session_lifetime,
    };
    let credential = |mechanism: Mechanism| {
        mechanism.credential("carol", &salted(mechanism, PASSWORD), "salt".into(), ITERATIONS)
    };
    let super_users = ["User:admin".to_owned()].into();
    let security = SecurityConfig {
        sasl: Some(sasl),
        authorizer: Some(AuthorizerConfig { super_users, allows_without_acl: false }),
        initial_credentials: [Mechanism::Sha256, Mechanism::Sha512].map(credential).into(),
        ..SecurityConfig::default()
    };
    Fixture::of(TestCluster::secured(3, 3, &BrokerConfig::default(), Some(security)))
}

/// The connection of an external client.
#[derive(Debug, Clone, Copy)]
pub struct Client(ConnectionId);

impl Client {
    fn connect(cluster: &mut TestCluster, node: NodeId) -> Client {
        Client(cluster.dial_external(node))
    }

    /// Connects and authenticates with PLAIN.
    pub fn of(cluster: &mut TestCluster, node: NodeId, user: &str) -> Client {
        let client = Client::connect(cluster, node);
        assert!(client.log_in(cluster, "PLAIN", 1, user, PASSWORD), "{user} cannot authenticate");
        client
    }

    /// Returns the response to a request, or `None` if the connection is closed.
    pub fn call(self, cluster: &mut TestCluster, request: &Request, version: i16) -> Option<Response> {
        cluster.send(self.0, encode(request, version));
        let frame = cluster.receive(self.0, TIMEOUT)?;
        Some(wire::decode_response(request.api_key(), version, frame).expect("readable in its version").1)
    }

    pub fn is_closed(self, cluster: &mut TestCluster) -> bool {
        cluster.run_for(Duration::from_millis(2));
        cluster.closed.contains(&self.0)
    }

    fn handshake(self, cluster: &mut TestCluster, mechanism: &str, version: i16) -> Option<i16> {
        let request = SaslHandshakeRequest::default().with_mechanism(text(mechanism));
        self.call(cluster, &request.into(), version).map(|response| error_of(&response))
    }

    /// Sends a SASL message as the handshake of this version requires. Returns `None` if it is refused.
    fn exchange(self, cluster: &mut TestCluster, version: i16, message: &str) -> Option<String> {
        let response = if version == 0 {
            cluster.send(self.0, [&(message.len() as u32).to_be_bytes(), message.as_bytes()].concat().into());
            cluster.receive(self.0, TIMEOUT)?.slice(4..)
        } else {
            let request = SaslAuthenticateRequest::default().with_auth_bytes(message.to_owned().into());
            let Response::SaslAuthenticate(response) = self.call(cluster, &request.into(), 2)? else {
                panic!()
            };
            assert!([NO_ERROR, ErrorCode::SaslAuthenticationFailed.code()].contains(&response.error_code));
            if response.error_code != NO_ERROR {
                return None;
            }
            response.auth_bytes
        };
        Some(String::from_utf8(response.into()).unwrap())
    }

    /// Authenticates with a mechanism and a version of the handshake, and returns whether that succeeds.
    fn log_in(
        self,
        cluster: &mut TestCluster,
        mechanism: &str,
        version: i16,
        user: &str,
        password: &str,
    ) -> bool {
        assert_eq!(self.handshake(cluster, mechanism, version), Some(NO_ERROR));
        let Some(scram) = Mechanism::from_name(mechanism) else {
            return self.exchange(cluster, version, &format!("\0{user}\0{password}")).is_some();
        };
        let Some(challenge) = self.exchange(cluster, version, &format!("n,,n={user},r=own")) else {
            return false;
        };
        let last = format!("c=biws,{}", challenge.split(',').next().unwrap());
        let signed = format!("n={user},r=own,{challenge},{last}");
        let salted = salted(scram, password);
        let keys = scram.credential(user, &salted, Bytes::new(), ITERATIONS);
        let signature = scram.hmac(&keys.stored_key, signed.as_bytes());
        let proof: Vec<_> =
            scram.hmac(&salted, b"Client Key").iter().zip(&signature).map(|(a, b)| a ^ b).collect();
        let verifier = format!("v={}", BASE64.encode(scram.hmac(&keys.server_key, signed.as_bytes())));
        let response = self.exchange(cluster, version, &format!("{last},p={}", BASE64.encode(proof)));
        response.inspect(|response| assert_eq!(*response, verifier)).is_some()
    }
}

#[test]
fn every_api_refuses_a_client_that_has_not_authenticated() {
    let mut fixture = secured(None);
    for (api, version) in all_on(Listener::Client) {
        let request = sample(&fixture, Listener::Client, api, version);
        let cluster = &mut fixture.cluster;
        let client = Client::connect(cluster, fixture.leader);
        let is_open = matches!(api, ApiKey::ApiVersions | ApiKey::SaslHandshake);
        assert_eq!(client.call(cluster, &request, version).is_some(), is_open, "{api:?} v{version}");
        assert_eq!(client.is_closed(cluster), !is_open, "{api:?} v{version}");

        let client = Client::connect(cluster, fixture.leader);
        client.handshake(cluster, "PLAIN", 1);
        let response = client.call(cluster, &request, version).expect("an error response");
        let expected = match (api, version) {
            (ApiKey::SaslAuthenticate, _) => ErrorCode::SaslAuthenticationFailed.code(),
            // These responses have no field for the error of such a request.
            (ApiKey::DescribeTopicPartitions, _) | (ApiKey::DescribeLogDirs, ..3) => NO_ERROR,
            _ => ErrorCode::IllegalSaslState.code(),
        };
        assert_eq!(error_of(&response), expected, "{api:?} v{version} after the handshake");
        assert!(client.is_closed(cluster), "{api:?} v{version} after the handshake");
    }
}

#[test]
fn each_mechanism_accepts_only_the_right_password() {
    let cluster = &mut secured(None).cluster;
    for (mechanism, user) in [("PLAIN", "alice"), ("SCRAM-SHA-256", "carol"), ("SCRAM-SHA-512", "carol")] {
        for version in [0, 1] {
            for (name, password) in [(user, PASSWORD), (user, "wrong"), ("stranger", PASSWORD)] {
                let client = Client::connect(cluster, NodeId(0));
                let is_right = (name, password) == (user, PASSWORD);
                let case = format!("{mechanism} v{version} as {name} with {password}");
                assert_eq!(client.log_in(cluster, mechanism, version, name, password), is_right, "{case}");
                assert_eq!(client.call(cluster, &metadata(TOPIC), 12).is_some(), is_right, "{case}");
            }
        }
    }
    let client = Client::connect(cluster, NodeId(0));
    assert_eq!(client.handshake(cluster, "GSSAPI", 1), Some(ErrorCode::UnsupportedSaslMechanism.code()));
    assert!(client.is_closed(cluster));
    for (mechanism, as_admin) in
        [("PLAIN", "admin\0alice\0right"), ("SCRAM-SHA-256", "n,a=admin,n=carol,r=own")]
    {
        let client = Client::connect(cluster, NodeId(0));
        client.handshake(cluster, mechanism, 1);
        assert_eq!(client.exchange(cluster, 1, as_admin), None, "{mechanism} lets a user act as another");
    }
}

#[test]
fn a_session_ends_unless_the_same_user_authenticates_again() {
    let cluster = &mut secured(Some(LIFETIME)).cluster;
    let [renewed, expired, changed] = [(); 3].map(|()| Client::of(cluster, NodeId(0), "alice"));
    cluster.run_for(LIFETIME * 2);
    assert!(renewed.log_in(cluster, "PLAIN", 1, "alice", PASSWORD));
    assert!(!changed.log_in(cluster, "PLAIN", 1, "admin", PASSWORD));
    let is_served = [renewed, expired, changed]
        .map(|connection| connection.call(cluster, &metadata(TOPIC), 12).is_some());
    assert_eq!(is_served, [true, false, false]);
}

#[test]
fn changed_credentials_survive_a_controller_failover() {
    let cluster = &mut secured(None).cluster;
    let deletion = ScramCredentialDeletion::default().with_name(text("carol")).with_mechanism(1);
    let upsertion = ScramCredentialUpsertion::default()
        .with_name(text("dave"))
        .with_mechanism(1)
        .with_iterations(ITERATIONS)
        .with_salt("salt".into())
        .with_salted_password(salted(Mechanism::Sha256, PASSWORD));
    let request = AlterUserScramCredentialsRequest::default()
        .with_deletions(vec![deletion])
        .with_upsertions(vec![upsertion]);
    assert_eq!(cluster.call(NodeId(0), request.into()).map(|response| error_of(&response)), Some(NO_ERROR));
    let controller = cluster.active_controller().unwrap();
    cluster.crash(controller);
    cluster.run_for(Duration::from_secs(15));
    cluster.restart(controller);
    cluster.run_for(Duration::from_secs(15));
    let log_in =
        |user| Client::connect(cluster, controller).log_in(cluster, "SCRAM-SHA-256", 1, user, PASSWORD);
    assert_eq!(["carol", "dave"].map(log_in), [false, true]);
    let all = cluster.call(controller, DescribeUserScramCredentialsRequest::default().into());
    let Some(Response::DescribeUserScramCredentials(all)) = all else { panic!("no response") };
    let users: Vec<_> = all
        .results
        .iter()
        .map(|result| (result.user.as_str(), result.credential_infos[0].mechanism))
        .collect();
    assert_eq!(users, [("carol", 2), ("dave", 1)]);
}
