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

/// `p-0` resumes after the election, and writes to the isolated leader. The other producer then fills those offsets.
#[test]
fn records_lost_on_a_stale_leader_are_counted_after_their_offsets_were_summarised() {
    let lost = |rate: &str| {
        let text = format!(
            "format = 1
             name = 'a'
             cluster = {{ brokers = 3, controllers = 1, mode = 'isolated' }}
             topic = [{{ name = 't', assignment = [[0, 1, 2]], config.min.insync.replicas = 2 }}]
             producer = [
               {{ topic = 't', rate = '10/s', records = 40, config = {{ acks = '1', enable.idempotence = false }} }},
               {{ topic = 't', rate = '{rate}' }},
             ]
             consumer = [{{ topic = 't' }}]
             fault = [
               {{ at = '4s', pause = 'client(p-0)', for = '12s' }},
               {{ at = '4.5s', partition = {{ isolate = 'broker(0)', from = 'brokers + controllers' }}, for = '15s' }},
             ]
             phase = [{{ name = 'run', for = '30s' }}]"
        );
        let ended = kafkasim(directory(&[("a.toml", &text)]).path(), &["run", "a.toml", "--reruns", "0"]);
        ended.out.split(',').next().unwrap().to_owned()
    };
    assert_eq!(["100/s", "5000/s"].map(lost), ["PERMITTED: 7 records were lost"; 2]);
}
