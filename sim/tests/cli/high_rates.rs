//! Tests runs whose records are sent as ranges, and whose logs are packed.

use reports::model::{Report, Verdict};

use crate::applications::assert_caught;
use crate::support::{directory, kafkasim};

/// The leader has written about 10 MB, and so has packed its log, when it loses power.
const BUSY: &str = "format = 1
    name = 'a'
    cluster = { brokers = 3 }
    topic = [{ name = 't', assignment = [[0, 1, 2]], config.min.insync.replicas = 2 }]
    producer = [{ topic = 't', rate = '40000/s', records = 120000 }]
    fault = [{ at = '3.2s', crash = { target = 'broker(0)', mode = 'power' }, for = '1s' }]
    phase = [{ name = 'run', for = '5s' }]";

#[test]
fn every_record_is_acknowledged_with_fewer_events_than_records() {
    let ended = kafkasim(directory(&[("a.toml", BUSY)]).path(), &["run", "a.toml", "--format", "json"]);
    let Report { verdict, clients, fingerprint, .. } = reports::json::read(&ended.out).unwrap();
    assert_eq!(verdict, Verdict::Pass);
    assert_eq!([clients.produced, clients.acked], [120_000; 2]);
    assert!(fingerprint.events < 60_000, "{}", fingerprint.events);
}

#[test]
fn a_planted_duplicate_is_found() {
    assert_caught(BUSY, "retry-appended-again", "no-duplicates");
}
