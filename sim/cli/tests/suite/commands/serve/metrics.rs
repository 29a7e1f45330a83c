//! `serve --metrics`.

use std::io::{Read, Write};
use std::net::TcpStream;

use super::client::Served;
use crate::support::assert_has;

/// Returns the response to a scrape.
fn scrape(target: &str) -> String {
    let mut stream = TcpStream::connect(target).unwrap();
    let mut response = String::new();
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    stream.read_to_string(&mut response).unwrap();
    response
}

#[test]
fn each_node_reports_its_own_metrics_unless_it_is_down() {
    let served = Served::controlled(&["--metrics", "0", "--metric-label", "env=test"]);
    let gauge = |value: u32| {
        format!("\nkafka_server_replicamanager_underreplicatedpartitions{{env=\"test\"}} {value}\n")
    };
    assert_has(&scrape(&served.targets[0]), &["200 OK", &gauge(0), "_leadercount{env=\"test\"} 1\n"]);
    served.ctl(&["fault", "shutdown=broker(0)"]);
    served.ctl(&["wait", "leader(orders/0) == 1 && state(broker(0)) == down"]);
    assert_has(&scrape(&served.targets[0]), &["503 Service Unavailable"]);
    assert!((0..10_000).any(|_| scrape(&served.targets[1]).contains(&gauge(1))));
}
