//! TLS, SASL and ACLs over real sockets, and the settings that are refused. The broker's tests go over every
//! API.

use std::io::{Read, Write};
use std::path::Path;
use std::sync::Arc;

use broker::wire::messages::create_acls_request::AclCreation;
use broker::wire::messages::{
    CreateAclsRequest, DescribeAclsRequest, DescribeUserScramCredentialsRequest, SaslAuthenticateRequest,
    SaslHandshakeRequest,
};
use broker::wire::{ErrorCode, NO_ERROR, Response};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DistinguishedName, DnType, IsCa, KeyPair};
use tokio_rustls::rustls::pki_types::PrivateKeyDer;
use tokio_rustls::rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};

use super::client::{SHORT_SESSIONS, Served, send_request, try_send_request};
use crate::support::{TINY, directory, kafkasim, root};

const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const SASL: &str = "listener.security.protocol.map=CLIENT:SASL_PLAINTEXT";
const PLAIN_USERS: &str = "listener.name.client.plain.sasl.jaas.config=\
    org.apache.kafka.common.security.plain.PlainLoginModule required \\\n \
    user_admin=\"swordfish 2\" user_alice=a;";

/// Writes a file with these lines and returns its path.
fn write_lines(dir: &Path, name: &str, lines: &[&str]) -> String {
    std::fs::write(dir.join(name), lines.join("\n")).unwrap();
    dir.join(name).display().to_string()
}

/// Returns the number of ACLs, or the error code; `None` if the connection is closed.
fn acl_count(stream: &mut (impl Read + Write)) -> Option<Result<usize, i16>> {
    let mut all =
        DescribeAclsRequest::default().with_resource_type_filter(1).with_operation(1).with_permission_type(1);
    all.resource_name_filter = None;
    all.principal_filter = None;
    all.host_filter = None;
    let Response::DescribeAcls(response) = try_send_request(stream, all, 3)? else {
        panic!("not DescribeAcls")
    };
    Some(if response.error_code == NO_ERROR {
        Ok(response.resources.len())
    } else {
        Err(response.error_code)
    })
}

fn authority(name: &str) -> CertifiedIssuer<'static, KeyPair> {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

fn certificate(name: &str, issuer: &CertifiedIssuer<'_, KeyPair>) -> (rcgen::Certificate, KeyPair) {
    let mut params = CertificateParams::new(["localhost".to_owned()]).unwrap();
    let key = KeyPair::generate().unwrap();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::OrganizationName, "Shop, Inc");
    params.distinguished_name.push(DnType::CommonName, name);
    (params.signed_by(&key, issuer).unwrap(), key)
}

#[test]
fn a_trusted_certificate_names_the_principal_and_others_are_refused() {
    let dir = tempfile::tempdir().unwrap();
    let trusted = authority("trusted");
    let other = authority("other");
    let (broker_certificate, key) = certificate("broker", &trusted);
    let keystore = write_lines(dir.path(), "broker.pem", &[&key.serialize_pem(), &broker_certificate.pem()]);
    let truststore = write_lines(dir.path(), "ca.pem", &[&trusted.pem()]);
    let denied = Some(Err(ErrorCode::ClusterAuthorizationFailed.code()));
    for (mode, without_certificate) in [("required", None), ("requested", denied)] {
        let configs = format!(
            "listener.security.protocol.map=CLIENT:SSL\nssl.keystore.type=PEM\n\
             ssl.keystore.location={keystore}\n\
             ssl.client.auth={mode}\nssl.truststore.type=PEM\nssl.truststore.location={truststore}\n\
             super.users=User:CN=admin,O=Shop\\\\, Inc"
        );
        let served = Served::start(&["--security", &write_lines(dir.path(), "tls", &[&configs, AUTHORIZER])]);
        let count_as = |identity: Option<(rcgen::Certificate, KeyPair)>| {
            let mut roots = RootCertStore::empty();
            roots.add(trusted.der().clone()).unwrap();
            #[expect(deprecated, reason = "the only provider is ring")]
            let config = ClientConfig::builder().with_root_certificates(roots);
            let config = match identity {
                None => config.with_no_client_auth(),
                Some((client_certificate, key)) => {
                    let key = PrivateKeyDer::Pkcs8(key.serialize_der().into());
                    config.with_client_auth_cert(vec![client_certificate.der().clone()], key).unwrap()
                }
            };
            let connection =
                ClientConnection::new(Arc::new(config), "localhost".try_into().unwrap()).unwrap();
            acl_count(&mut StreamOwned::new(connection, served.connect()))
        };
        assert_eq!(count_as(Some(certificate("admin", &trusted))), Some(Ok(0)), "{mode}");
        assert_eq!(count_as(Some(certificate("alice", &trusted))), denied, "{mode}");
        assert_eq!(count_as(Some(certificate("admin", &other))), None, "{mode}");
        assert_eq!(count_as(None), without_certificate, "{mode}");
        assert_eq!(acl_count(&mut served.connect()), None, "without TLS");
    }
}

fn log_in(served: &Served, message: &'static str) -> std::net::TcpStream {
    let mut stream = served.connect();
    send_request(&mut stream, SaslHandshakeRequest::default().with_mechanism("PLAIN".into()), 1);
    send_request(&mut stream, SaslAuthenticateRequest::default().with_auth_bytes(message.into()), 2);
    stream
}

#[test]
fn acls_and_credentials_survive_a_restart_and_passwords_stay_out_of_the_output() {
    let dir = tempfile::tempdir().unwrap();
    let mechanisms = "sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512";
    let file = write_lines(
        dir.path(),
        "sasl",
        &[SASL, mechanisms, PLAIN_USERS, AUTHORIZER, "super.users=User:admin"],
    );
    let data = dir.path().join("data").display().to_string();
    let out = dir.path().display().to_string();
    let again =
        [&["--security", &file, "--data-dir", &data, "--out", &out][..], &SHORT_SESSIONS[..]].concat();
    let first = [&again[..], &["--add-scram", "SCRAM-SHA-512=[name=carol,password=swordfish3]"][..]].concat();
    let served = Served::start(&first);
    assert_eq!(acl_count(&mut served.connect()), None);
    assert_eq!(acl_count(&mut log_in(&served, "\0alice\0wrong")), None);
    assert_eq!(
        acl_count(&mut log_in(&served, "\0alice\0a")),
        Some(Err(ErrorCode::ClusterAuthorizationFailed.code()))
    );
    let describe_cluster = AclCreation::default()
        .with_resource_type(4)
        .with_resource_name("kafka-cluster".into())
        .with_principal("User:alice".into())
        .with_host("127.0.0.1".into())
        .with_operation(8)
        .with_permission_type(3);
    let request = CreateAclsRequest::default().with_creations(vec![describe_cluster]);
    send_request(&mut log_in(&served, "\0admin\0swordfish 2"), request, 3);
    let ended = served.stop();
    let report = std::fs::read_to_string(dir.path().join("report.json")).unwrap();
    assert_eq!(ended.code, Some(0), "{}{}", ended.out, ended.err);
    assert!(![ended.out, ended.err, report].concat().contains("swordfish"));

    let refused = kafkasim(&root(), &[&["serve", "--brokers", "1", "--port", "0"][..], &first[..]].concat());
    assert!(refused.code == Some(64) && refused.err.contains("already holds a cluster"), "{}", refused.err);
    let served = Served::start(&again);
    let mut alice = log_in(&served, "\0alice\0a");
    assert_eq!(acl_count(&mut alice), Some(Ok(1)));
    let Response::DescribeUserScramCredentials(users) =
        send_request(&mut alice, DescribeUserScramCredentialsRequest::default(), 0)
    else {
        panic!("unexpected response type")
    };
    assert_eq!(users.results[0].user.as_str(), "carol");
}

#[test]
fn a_setting_that_would_not_be_enforced_is_refused_at_the_start() {
    let dir = tempfile::tempdir().unwrap();
    let plain = "sasl.enabled.mechanisms=PLAIN";
    let scram = "sasl.enabled.mechanisms=SCRAM-SHA-256";
    let tls = "listener.security.protocol.map=CLIENT:SSL";
    let cases: [(&[&str], &[&str], &str); 12] = [
        (&[plain, PLAIN_USERS], &[], "sasl.jaas.config: it would not be enforced"),
        (&["super.users=User:admin"], &[], "super.users: it would not be enforced"),
        (&["ssl.key.password=swordfish2"], &[], "ssl.key.password: it would not be enforced"),
        (&[SASL], &[], "sasl.enabled.mechanisms: expected one or more"),
        (&[SASL, "sasl.enabled.mechanisms=GSSAPI"], &[], "sasl.enabled.mechanisms: expected one or more"),
        (&[SASL, plain], &[], "user_NAME"),
        (&["listener.security.protocol.map=REPLICATION:SSL"], &[], "found REPLICATION:SSL"),
        (&[tls, "ssl.keystore.location=a.jks"], &[], "ssl.keystore.type: expected PEM"),
        (&["authorizer.class.name=my.Authorizer"], &[], "StandardAuthorizer"),
        (&[SASL, scram], &["--add-scram", "SCRAM-SHA-512=[name=a,password=swordfish2]"], "is not enabled"),
        (&[AUTHORIZER], &["--set", "cluster.coordination=zookeeper"], "ZooKeeper mode stores neither"),
        (&[SASL, scram], &["--set", "cluster.coordination=zookeeper"], "ZooKeeper mode stores neither"),
    ];
    for (lines, more, message) in cases {
        let file = write_lines(dir.path(), "refused", lines);
        let ended = kafkasim(&root(), &[&["serve", "--port", "0", "--security", &file], more].concat());
        assert_eq!(ended.code, Some(64), "{lines:?}: {}", ended.err);
        assert!(ended.err.contains(message) && !ended.err.contains("swordfish"), "{lines:?}: {}", ended.err);
    }
}

#[test]
fn a_scenario_can_set_a_security_config_only_to_its_default() {
    for (client, config, is_refused) in [
        ("java", "broker.config.super.users='User:a'", true),
        ("java", "broker.config.ssl.client.auth=required", true),
        ("java", "producer.0.config.security.protocol=SASL_SSL", true),
        ("librdkafka", "producer.0.config.sasl.username=a", true),
        ("librdkafka", "producer.0.config.security.protocol=plaintext", false),
        ("java", "broker.config.ssl.client.auth=none", false),
    ] {
        let client = format!("producer.0.client={client}");
        let ended = kafkasim(
            directory(&[("a.toml", TINY)]).path(),
            &["run", "a.toml", "--set", &client, "--set", config],
        );
        assert_eq!(ended.err.contains("scn::security_config"), is_refused, "{config}: {}", ended.err);
        assert_eq!(ended.code == Some(0), !is_refused, "{config}: {}", ended.err);
    }
}

/// Returns a PKCS12 key store.
fn pkcs12(certificate: &rcgen::Certificate, key: &KeyPair, password: &str) -> Vec<u8> {
    use p12_keystore::{Certificate, KeyStore, KeyStoreEntry, PrivateKey, PrivateKeyChain};
    let key = PrivateKey::from_der(&key.serialize_der()).unwrap();
    let chain = PrivateKeyChain::new(vec![1], key, [Certificate::from_der(certificate.der()).unwrap()]);
    let mut store = KeyStore::new();
    store.add_entry("client", KeyStoreEntry::PrivateKeyChain(chain));
    store.writer(password).encryption_iterations(10).mac_iterations(10).write().unwrap()
}

/// `sim/interop/kafka/command_config.py` tries more combinations with Apache Kafka.
#[test]
fn init_and_drive_reach_a_secured_cluster_and_write_no_secret() {
    let home = tempfile::tempdir().unwrap();
    let trusted = authority("trusted");
    let dir = home.path();
    let (broker_certificate, key) = certificate("broker", &trusted);
    let keystore = write_lines(dir, "broker.pem", &[&key.serialize_pem(), &broker_certificate.pem()]);
    let truststore = write_lines(dir, "ca.pem", &[&trusted.pem()]);
    write_lines(dir, "other.pem", &[&authority("other").pem()]);
    let (carol, carol_key) = certificate("carol", &trusted);
    std::fs::write(dir.join("client.p12"), pkcs12(&carol, &carol_key, "swordfish")).unwrap();
    let server = format!(
        "listener.security.protocol.map=CLIENT:SASL_SSL\nsasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512\n\
         ssl.keystore.type=PEM\nssl.keystore.location={keystore}\n\
         ssl.client.auth=required\nssl.truststore.type=PEM\nssl.truststore.location={truststore}"
    );
    let server = write_lines(dir, "server", &[&server, PLAIN_USERS]);
    let served = Served::start(&[
        "--security",
        &server,
        "--add-scram",
        "SCRAM-SHA-512=[name=carol,password=swordfish3]",
    ]);
    let client = "\u{feff}security.protocol=SASL_SSL\nsasl.mechanism=SCRAM-SHA-512\n\
        sasl.jaas.config=Module required username=carol password=swordfish3;\n\
        ssl.endpoint.identification.algorithm=\nssl.truststore.location=ca.pem\n\
        ssl.keystore.location=client.p12\nssl.keystore.password=swordfish";
    let run = |command: &[&str], change: &str| {
        let address = format!("127.0.0.1:{}", served.ports[0]);
        let file = write_lines(dir, "client", &[client, change]);
        let ended = kafkasim(dir, &[command, &["--bootstrap", &address, "--command-config", &file]].concat());
        assert!(!format!("{ended:?}").contains("swordfish"), "{ended:?}");
        ended
    };
    for (change, error) in [
        ("", None),
        (
            "sasl.mechanism=PLAIN\nsasl.jaas.config=Module required username=admin password='swordfish 2';",
            None,
        ),
        ("sasl.jaas.config=Module required username=carol password=swordfish4;", Some("refused the login")),
        ("sasl.mechanism=SCRAM-SHA-256", Some("the listener has PLAIN, SCRAM-SHA-512")),
        ("ssl.endpoint.identification.algorithm=https", Some("subject alternative names")),
        ("ssl.truststore.location=other.pem", Some("has its issuer")),
        ("ssl.keystore.password=swordfish5", Some("check ssl.keystore.password")),
        ("ssl.keystore.location=a password=swordfish", Some("failed to read")),
        ("ssl.keystore.location=", Some("no response")),
        ("ssl.cipher.suites=TLS_AES_256_GCM_SHA384", Some("ssl.cipher.suites: not supported")),
    ] {
        let ended = run(&["init", "--no-run", "--force"], change);
        assert!(
            (ended.code == Some(0)) == error.is_none() && ended.err.contains(error.unwrap_or("")),
            "{change}: {ended:?}"
        );
    }
    let tables = "topic = [{ name = 't', replication_factor = 1 }]\nproducer = [{ topic = 't', rate = '5/s', value_bytes = 100000 }]";
    write_lines(dir, "a.toml", &["format = 1", "name = 'a'", tables]);
    let ended = run(&["drive", "a.toml", "--time", "1s", "--out", "out"], "");
    assert_eq!(ended.code, Some(0), "{ended:?}");
    let written = std::fs::read_dir(dir.join("out")).unwrap().map(|entry| entry.unwrap().path());
    for path in written.chain([dir.join("my-cluster.toml")]) {
        assert!(!std::fs::read_to_string(&path).unwrap().contains("swordfish"), "{}", path.display());
    }
}
