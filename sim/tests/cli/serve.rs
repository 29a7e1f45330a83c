//! `serve`, as a client sees it over TCP.

pub mod client;
mod disks;
mod limits;

use std::net::TcpListener;

use broker::wire::Response;
use broker::wire::messages::ApiVersionsRequest;

use crate::support::root;
use client::{Served, ask, fetch, name, read, topic, write, write_and_leave};

#[test]
fn a_client_writes_and_reads_over_tcp_and_the_checks_have_watched() {
    let served = Served::start(&[]);
    let mut stream = served.connect();
    let Response::ApiVersions(offered) = ask(&mut stream, ApiVersionsRequest::default(), 3) else { panic!() };
    assert!(offered.api_keys.len() > 20, "{offered:?}");
    let orders = name("orders");
    let known = topic(&mut stream, &orders);
    let (host, port) = (known.brokers[0].host.as_str(), known.brokers[0].port);
    assert_eq!((host, port), ("127.0.0.1", i32::from(served.ports[0])), "where clients find it");

    write(&mut stream, &orders, b"hello");
    assert_eq!(read(&mut stream, &orders, 1), [b"hello"]);

    let ended = served.stop();
    assert_eq!(ended.code, Some(0), "{}{}", ended.out, ended.err);
    assert!(ended.out.starts_with("PASS"), "{}", ended.out);
}

#[test]
fn what_a_client_sends_before_it_closes_is_written() {
    let (served, orders) = (Served::start(&[]), name("orders"));
    let mut leader = served.leader(&orders);
    (0..50).for_each(|_| write_and_leave(leader.peer_addr().unwrap().port(), &orders, b"bye"));
    assert_eq!(read(&mut leader, &orders, 50), [b"bye"; 50]);
}

/// Clients may outlive a cluster: what the next one hands out must not be what they have.
#[test]
fn no_cluster_hands_out_the_ids_of_another() {
    let id = || topic(&mut Served::start(&[]).connect(), &name("orders")).topics[0].topic_id;
    assert_ne!(id(), id());
}

/// What is kept is in memory: without this a cluster could not be used for long.
#[test]
fn retention_removes_what_is_old_or_too_much_while_clients_write() {
    for limit in ["broker.config.log.retention.bytes=1000", "broker.config.log.retention.ms=1"] {
        let often = "broker.config.log.retention.check.interval.ms=10";
        let served =
            Served::start(&["--set", limit, "--set", often, "--set", "broker.config.log.segment.bytes=500"]);
        let (mut stream, orders) = (served.connect(), name("orders"));
        topic(&mut stream, &orders);
        (0..100).for_each(|_| write(&mut stream, &orders, &[7; 100]));
        let is_removed = (0..10_000).any(|_| fetch(&mut stream, &orders, 100).log_start_offset >= 90);
        assert!(is_removed, "{limit}");
        let ended = served.stop();
        assert_eq!(ended.code, Some(0), "{}", ended.out);
    }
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
