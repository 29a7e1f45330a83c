//! How the timestamps of records decide on retention, segments and searches.

use kafkasim_broker::time::Duration;

use super::node::Producer::Plain;
use super::node::{MINUTE, Node};

/// The timestamp of 2099-01-01.
const YEAR_2099: i64 = 4_070_908_800_000;

/// A record dated 2099 starts a segment of its own. Age is measured from that segment's first record, so
/// `segment.ms` never closes it and all later records go into it; `retention.ms` never removes it.
///
/// Also measured, and not tested here: a larger run (`segment.bytes=1048576`, 3.5 MB after the 2099 record):
/// segments closed by size, still nothing removed by `retention.ms=5000` in 12 s. With `retention.bytes=1500000`
/// added, the log was empty at the next check (start = end = 36): once the first segment had gone by size, the
/// others went by time. The same record in a topic with `cleanup.policy=compact, segment.ms=1000`: 20 values of one
/// key over 12 s, none cleaned.
#[test]
fn a_record_from_the_future_stops_retention_by_time() {
    let mut node = Node::new(&[
        ("retention.ms", "5000"),
        ("segment.ms", "1000"),
        ("message.timestamp.after.max.ms", "9000000000000"),
    ]);
    assert_eq!(node.write(Plain, "n", "first", node.now_ms()), 0);
    assert_eq!(node.write(Plain, "f", "2099", YEAR_2099), 1);
    for n in 0..5 {
        assert_eq!(node.write(Plain, "n", &n.to_string(), node.now_ms()), 2 + n);
        node.wait(Duration::from_millis(1_500));
    }
    node.wait(Duration::from_secs(13));

    // 13 s of silence later.
    assert_eq!(node.read_uncommitted(), "1: f=2099, 2: n=0, 3: n=1, 4: n=2, 5: n=3, 6: n=4");
    assert_eq!(node.offsets(), 1..7);
    node.assert_batches(&[
        "segment=1 offsets=1-1 count=1 [1: f=2099]",
        "segment=1 offsets=2-2 count=1 [2: n=0]",
        "segment=1 offsets=3-3 count=1 [3: n=1]",
        "segment=1 offsets=4-4 count=1 [4: n=2]",
        "segment=1 offsets=5-5 count=1 [5: n=3]",
        "segment=1 offsets=6-6 count=1 [6: n=4]",
    ]);

    assert_eq!(node.delete_records(4), 4);
    node.wait(Duration::from_secs(7));

    // 7 s after DeleteRecords: hidden, but no disk space freed.
    assert_eq!(node.read_uncommitted(), "4: n=2, 5: n=3, 6: n=4");
    assert_eq!(node.offsets(), 4..7);
    node.assert_batches(&[
        "segment=1 offsets=1-1 count=1 [1: f=2099]",
        "segment=1 offsets=2-2 count=1 [2: n=0]",
        "segment=1 offsets=3-3 count=1 [3: n=1]",
        "segment=1 offsets=4-4 count=1 [4: n=2]",
        "segment=1 offsets=5-5 count=1 [5: n=3]",
        "segment=1 offsets=6-6 count=1 [6: n=4]",
    ]);
}

/// The new record's timestamp is compared with that of the FIRST batch in the segment; the difference must be
/// larger than `segment.ms`, not equal. The clock does not count.
///
/// So a replay in steps of exactly `segment.ms` makes a segment for every second record (400 records: 200
/// segments), in slightly larger steps one for each (400).
#[test]
fn segments_roll_by_the_timestamps_of_records() {
    let mut node = Node::new(&[("segment.ms", "600000"), ("retention.ms", "-1")]);
    let t = node.now_ms() - 60 * MINUTE;
    assert_eq!(node.write(Plain, "k", "0", t), 0);
    assert_eq!(node.write(Plain, "k", "1", t + 10 * MINUTE), 1);
    assert_eq!(node.write(Plain, "k", "2", t + 600_001), 2);
    assert_eq!(node.write(Plain, "k", "3", t), 3);
    assert_eq!(node.write(Plain, "k", "4", t + 1_200_001), 4);
    assert_eq!(node.write(Plain, "k", "5", t + 1_200_002), 5);
    assert_eq!(node.write(Plain, "k", "6", t + 25 * MINUTE), 6);
    assert_eq!(node.write(Plain, "k", "7", t + 1_800_002), 7);
    assert_eq!(node.write(Plain, "k", "8", t + 1_800_003), 8);

    // Segments.
    assert_eq!(
        node.read_uncommitted(),
        "0: k=0, 1: k=1, 2: k=2, 3: k=3, 4: k=4, 5: k=5, 6: k=6, 7: k=7, 8: k=8"
    );
    assert_eq!(node.offsets(), 0..9);
    node.assert_batches(&[
        "segment=0 offsets=0-0 count=1 [0: k=0]",
        "segment=0 offsets=1-1 count=1 [1: k=1]",
        "segment=2 offsets=2-2 count=1 [2: k=2]",
        "segment=2 offsets=3-3 count=1 [3: k=3]",
        "segment=2 offsets=4-4 count=1 [4: k=4]",
        "segment=5 offsets=5-5 count=1 [5: k=5]",
        "segment=5 offsets=6-6 count=1 [6: k=6]",
        "segment=5 offsets=7-7 count=1 [7: k=7]",
        "segment=8 offsets=8-8 count=1 [8: k=8]",
    ]);
}

/// Default topic settings accept timestamps up to an hour ahead. A search by time answers the first offset whose
/// timestamp is not smaller. So until the clock has caught up, every search for a time after that record was
/// written answers that one record, however much has come since.
///
/// Also measured, and not tested here: seen with the tools too, on a topic with default settings and one record 50
/// minutes ahead at offset 5 of 60: a new group with `auto.offset.reset=by_duration:PT5S` began at offset 5, and
/// `kafka-consumer-groups --reset-offsets --to-datetime` (20 s ago) answered 5.
#[test]
fn every_search_by_time_finds_a_record_from_the_future() {
    let mut node = Node::new(&[]);
    let t = node.now_ms() - 60 * MINUTE;
    assert_eq!(node.write(Plain, "n", "0", t), 0);
    assert_eq!(node.write(Plain, "n", "1", t + 5 * MINUTE), 1);
    assert_eq!(node.write(Plain, "n", "2", t + 10 * MINUTE), 2);
    assert_eq!(node.write(Plain, "n", "3", t + 15 * MINUTE), 3);
    assert_eq!(node.write(Plain, "n", "4", t + 20 * MINUTE), 4);
    assert_eq!(node.write(Plain, "n", "5", t + 25 * MINUTE), 5);
    assert_eq!(node.offset_for_time(t + 15 * MINUTE), Some((3, t + 15 * MINUTE)));
    assert_eq!(node.offset_for_time(t + 30 * MINUTE), None);
    assert_eq!(node.write(Plain, "f", "fast clock", t + 90 * MINUTE), 6);
    assert_eq!(node.write(Plain, "n", "6", t + 30 * MINUTE), 7);
    assert_eq!(node.write(Plain, "n", "7", t + 35 * MINUTE), 8);
    assert_eq!(node.write(Plain, "n", "8", t + 40 * MINUTE), 9);
    assert_eq!(node.write(Plain, "n", "9", t + 45 * MINUTE), 10);
    assert_eq!(node.offset_for_time(t + 15 * MINUTE), Some((3, t + 15 * MINUTE)));
    assert_eq!(node.offset_for_time(t + 30 * MINUTE), Some((6, t + 90 * MINUTE)));
    assert_eq!(node.offset_for_time(t + 45 * MINUTE), Some((6, t + 90 * MINUTE)));
    assert_eq!(node.offset_for_time(t + 60 * MINUTE), Some((6, t + 90 * MINUTE)));
    assert_eq!(node.offset_for_time(t + 90 * MINUTE), Some((6, t + 90 * MINUTE)));
    assert_eq!(node.offset_for_time(t + 91 * MINUTE), None);

    // The log.
    assert_eq!(
        node.read_uncommitted(),
        "0: n=0, 1: n=1, 2: n=2, 3: n=3, 4: n=4, 5: n=5, 6: f=fast clock, 7: n=6, 8: n=7, 9: n=8, 10: n=9"
    );
    assert_eq!(node.offsets(), 0..11);
    node.assert_batches(&[
        "segment=0 offsets=0-0 count=1 [0: n=0]",
        "segment=0 offsets=1-1 count=1 [1: n=1]",
        "segment=0 offsets=2-2 count=1 [2: n=2]",
        "segment=0 offsets=3-3 count=1 [3: n=3]",
        "segment=0 offsets=4-4 count=1 [4: n=4]",
        "segment=0 offsets=5-5 count=1 [5: n=5]",
        "segment=0 offsets=6-6 count=1 [6: f=fast clock]",
        "segment=0 offsets=7-7 count=1 [7: n=6]",
        "segment=0 offsets=8-8 count=1 [8: n=7]",
        "segment=0 offsets=9-9 count=1 [9: n=8]",
        "segment=0 offsets=10-10 count=1 [10: n=9]",
    ]);
}
