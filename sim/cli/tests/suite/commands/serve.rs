//! `serve`, as a client sees it over TCP.

pub mod client;
mod command;
mod control;
mod disks;
mod external;
mod limits;
mod metrics;
mod security;
mod share_groups;
mod transactions;

use std::net::TcpListener;

use broker::wire::Response;
use broker::wire::messages::ApiVersionsRequest;

use crate::support::root;
use client::{Served, fetch, name, read, send_request, topic, write, write_and_disconnect};

#[test]
fn a_client_produces_and_fetches_over_tcp_and_the_checks_pass() {
    let served = Served::start(&[]);
    let mut stream = served.connect();
    let Response::ApiVersions(offered) = send_request(&mut stream, ApiVersionsRequest::default(), 3) else {
        panic!()
    };
    assert!(offered.api_keys.len() > 20, "{offered:?}");
    let orders = name("orders");
    let metadata = topic(&mut stream, &orders);
    let host = metadata.brokers[0].host.as_str();
    let port = metadata.brokers[0].port;
    assert_eq!((host, port), ("127.0.0.1", i32::from(served.ports[0])), "the advertised address");

    write(&mut stream, &orders, b"hello");
    assert_eq!(read(&mut stream, &orders, 1), [b"hello"]);

    let ended = served.stop();
    assert_eq!(ended.code, Some(0), "{}{}", ended.out, ended.err);
    assert!(ended.out.starts_with("PASS"), "{}", ended.out);
}

#[test]
fn requests_sent_before_a_client_disconnects_are_processed() {
    let served = Served::start(&[]);
    let orders = name("orders");
    let mut leader = served.leader(&orders);
    for _ in 0..50 {
        write_and_disconnect(leader.peer_addr().unwrap().port(), &orders, b"bye");
    }
    assert_eq!(read(&mut leader, &orders, 50), [b"bye"; 50]);
}

/// Clients may outlive a cluster, so a new cluster must not reuse the topic ids that they have cached.
#[test]
fn topic_ids_differ_between_clusters() {
    let id = || topic(&mut Served::start(&[]).connect(), &name("orders")).topics[0].topic_id;
    assert_ne!(id(), id());
}

/// Without `--data-dir` the logs are in memory, so a long session depends on retention.
#[test]
fn retention_by_size_and_time_works_while_clients_produce() {
    for limit in ["broker.config.log.retention.bytes=1000", "broker.config.log.retention.ms=1"] {
        let often = "broker.config.log.retention.check.interval.ms=10";
        let served =
            Served::start(&["--set", limit, "--set", often, "--set", "broker.config.log.segment.bytes=500"]);
        let mut stream = served.connect();
        let orders = name("orders");
        topic(&mut stream, &orders);
        for _ in 0..100 {
            write(&mut stream, &orders, &[7; 100]);
        }
        let is_removed = (0..10_000).any(|_| fetch(&mut stream, &orders, 100).log_start_offset >= 90);
        assert!(is_removed, "{limit}");
        let ended = served.stop();
        assert_eq!(ended.code, Some(0), "{}", ended.out);
    }
}

#[test]
fn broker_ids_can_start_at_any_number() {
    let served = Served::with(&["--first-broker-id", "7"]);
    let mut replicas =
        topic(&mut served.connect(), &name("orders")).topics[0].partitions[0].replica_nodes.clone();
    replicas.sort();
    assert_eq!(replicas, [7, 8, 9]);
    let run = |target: &str| {
        let fault = format!("fault=[{{ at = \"1s\", crash = \"{target}\", for = \"1s\" }}]");
        crate::support::kafkasim(
            &root(),
            &["run", "quickstart", "--set", "cluster.first_broker_id=7", "--set", &fault],
        )
    };
    let known = run("broker(9)");
    let unknown = run("broker(0)");
    assert_eq!(known.code, Some(0), "{}{}", known.out, known.err);
    assert!(unknown.err.contains("brokers are numbered from 7 to 9"), "{}", unknown.err);
}

#[test]
fn a_port_that_is_taken_is_74() {
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let ended = crate::support::kafkasim(&root(), &["serve", "--brokers", "1", "--port", &port]);
    assert_eq!(ended.code, Some(74), "{}", ended.err);
    assert!(
        ended.err.contains(&format!("127.0.0.1:{port}")) && ended.err.contains("--port"),
        "{}",
        ended.err
    );
}

#[test]
fn a_topic_is_placed_on_all_brokers_of_a_large_cluster() {
    let orders = "topic=[{ name = 'orders', partitions = 27, replication_factor = 3 }]";
    let served = Served::with(&["--brokers", "9", "--set", orders]);
    let mut replicas = [0; 9];
    for partition in &topic(&mut served.connect(), &name("orders")).topics[0].partitions {
        for broker in &partition.replica_nodes {
            replicas[broker.0 as usize] += 1;
        }
    }
    assert_eq!(replicas, [9; 9]);
}
