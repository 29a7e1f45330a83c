//! The checks and counts of `serve` for the share groups of its clients.

use std::net::TcpStream;

use broker::ids::TopicId;
use broker::wire::share::acknowledge_type::{ACCEPT, RELEASE};
use broker::wire::share::*;
use broker::wire::{NO_ERROR, Response};

use super::client::{Served, attempts, name, send_request, write};
use super::external::coordinator;

/// Joins the group `jobs`, and returns the id of `orders` once it is assigned.
fn join(served: &Served) -> TopicId {
    let mut stream = coordinator(served, "jobs", 0);
    let mut member_epoch = 0;
    let assigned = attempts().find_map(|_| {
        let group_id = "jobs".into();
        let member_id = "m".into();
        let subscribed_topic_names = Some(vec!["orders".into()]);
        let request = ShareGroupHeartbeatRequest {
            group_id,
            member_id,
            member_epoch,
            rack_id: None,
            subscribed_topic_names,
        };
        let Response::ShareGroupHeartbeat(response) = send_request(&mut stream, request, 1) else { panic!() };
        member_epoch = response.member_epoch;
        Some(response.assignment?.partitions.first()?.0)
    });
    assigned.expect("an assignment")
}

/// Fetches from `orders/0`, after it has acknowledged offset 0 if there is a type. Returns the delivery counts.
fn fetch(leader: &mut TcpStream, topic: TopicId, share_session_epoch: i32, kind: Option<i8>) -> Vec<i16> {
    let batch =
        |kind| AcknowledgementBatch { first_offset: 0, last_offset: 0, acknowledge_types: vec![kind] };
    let request = ShareFetchRequest {
        group_id: Some("jobs".into()),
        member_id: Some("m".into()),
        share_session_epoch,
        max_wait_ms: 200,
        min_bytes: 1,
        max_bytes: 1_000,
        max_records: 10,
        batch_size: 10,
        topics: by_topic([(topic, (0, kind.map(batch).into_iter().collect::<Vec<_>>()))]),
        ..Default::default()
    };
    let Response::ShareFetch(response) = send_request(leader, request, 1) else { panic!() };
    assert_eq!(response.error_code, NO_ERROR);
    let acquired = each_partition(&response.responses).flat_map(|(_, partition)| &partition.acquired_records);
    acquired.map(|range| range.delivery_count).collect()
}

/// Returns the verdict after a record was delivered, released, delivered again and accepted.
fn verdict(more: &[&str]) -> String {
    let served = Served::controlled(more);
    let topic = join(&served);
    let mut leader = served.connect();
    let mut epochs = 0..;
    let mut next = |kind| fetch(&mut leader, topic, epochs.next().unwrap(), kind);
    assert_eq!(next(None), [0; 0]);
    write(&mut served.connect(), &name("orders"), b"job");
    for (count, first) in [(1, None), (2, Some(RELEASE))] {
        let mut counts = [first].into_iter().chain([None; 100]).map(&mut next);
        assert_eq!(counts.find(|counts| !counts.is_empty()), Some(vec![count]));
    }
    served.ctl(&["wait", "lag(jobs) == 1"]);
    next(Some(ACCEPT));
    served.ctl(&["wait", "lag(jobs) == 0"]);
    served.verdict()
}

#[test]
fn the_deliveries_of_an_external_member_are_counted_and_checked() {
    let correct = verdict(&[]);
    assert!(correct.starts_with("PASS") && correct.contains("1 record accepted, 1 redelivered"), "{correct}");
    let wrong = verdict(&["--set", "defects=['Q02']"]);
    assert!(
        wrong.starts_with("FAIL") && wrong.contains("share group jobs, orders/0: m acquires offset 0"),
        "{wrong}"
    );
}
