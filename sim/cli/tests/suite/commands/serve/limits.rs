//! Limits on connections and requests, and their effect on other clients.

use std::io::{Read, Write};
use std::net::TcpStream;

use broker::wire::Response;
use broker::wire::messages::{ApiVersionsRequest, MetadataRequest};

use super::client::{Served, fetch, name, send_request, topic, try_send_request, write};
use crate::support::{kafkasim, root};

fn is_served(stream: &mut TcpStream) -> bool {
    matches!(try_send_request(stream, ApiVersionsRequest::default(), 3), Some(Response::ApiVersions(_)))
}

fn is_closed(stream: &mut TcpStream) -> bool {
    matches!(stream.read(&mut [0; 1]), Ok(0) | Err(_))
}

#[test]
fn an_invalid_request_closes_only_its_own_connection() {
    let served = Served::start(&["--set", "broker.config.socket.request.max.bytes=1000"]);
    let mut valid = served.connect();
    let hostile: [&[u8]; 5] = [
        b"GET / HTTP/1.1\r\n\r\n",
        &[0xff; 64],
        // A length prefix one byte above the limit, without a body.
        &[0, 0, 3, 0xe9],
        // An unknown API key.
        &[0, 0, 0, 8, 0x7f, 0x7f, 0, 0, 0, 0, 0, 1],
        // A Metadata request for two billion topics.
        &[0, 0, 0, 14, 0, 3, 0, 1, 0, 0, 0, 1, 0xff, 0xff, 0x7f, 0xff, 0xff, 0xff],
    ];
    for bytes in hostile {
        let mut invalid = served.connect();
        invalid.write_all(bytes).unwrap();
        assert!(is_closed(&mut invalid), "{bytes:?}");
        assert!(is_served(&mut valid), "{bytes:?}");
    }
}

#[test]
fn a_connection_above_max_connections_waits_for_a_free_slot() {
    let served = Served::start(&["--set", "broker.config.max.connections=1"]);
    let mut first = served.connect();
    assert!(is_served(&mut first));
    let second = served.connect();
    let waiting = std::thread::spawn(move || {
        let mut second = second;
        topic(&mut second, &name("made-by-the-second"));
    });
    for _ in 0..1_000 {
        let every = MetadataRequest::default().with_topics(None);
        let Response::Metadata(metadata) = send_request(&mut first, every, 12) else { panic!("no metadata") };
        assert!(metadata.topics.is_empty(), "the second connection was accepted");
    }
    drop(first);
    waiting.join().expect("the second connection is served");
}

#[test]
fn a_connection_above_max_connections_per_ip_is_closed() {
    let served = Served::start(&["--set", "broker.config.max.connections.per.ip=1"]);
    let mut first = served.connect();
    assert!(is_served(&mut first));
    assert!(is_closed(&mut served.connect()));
    assert!(is_served(&mut first));
    drop(first);
    let is_let_in = (0..100_000).any(|_| is_served(&mut served.connect()));
    assert!(is_let_in, "the slot is free again");
}

#[test]
fn an_idle_connection_is_closed_unless_a_request_is_in_flight() {
    let served = Served::start(&["--set", "broker.config.connections.max.idle.ms=50"]);
    let orders = name("orders");
    let mut client = served.connect();
    topic(&mut client, &orders);
    write(&mut client, &orders, b"x");
    // The fetch finds no records, so the broker delays its response for more than the 50 ms.
    assert_eq!(fetch(&mut client, &orders, 1).high_watermark, 1);
    assert!(is_closed(&mut client));
}

#[test]
fn queued_max_request_bytes_must_fit_the_largest_request() {
    let small = ["serve", "--port", "0", "--set", "broker.config.queued.max.request.bytes=1000"];
    let ended = kafkasim(&root(), &small);
    assert_eq!(ended.code, Some(65), "{}", ended.err);
    assert!(ended.err.contains("at least socket.request.max.bytes"), "{}", ended.err);
}

#[test]
fn a_wildcard_bind_address_requires_advertise() {
    let ended = kafkasim(&root(), &["serve", "--port", "0", "--bind", "0.0.0.0"]);
    assert_eq!(ended.code, Some(64), "{}", ended.err);
    assert!(ended.err.contains("--advertise"), "{}", ended.err);
}
