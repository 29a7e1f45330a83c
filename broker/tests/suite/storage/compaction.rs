//! Which records, batches and markers the cleaner keeps.

use kafkasim_broker::time::Duration;

use super::node::Producer::{Idempotent, Plain, Transactional};
use super::node::{MINUTE, Node};

const YEAR: i64 = 365 * 24 * 60 * MINUTE;

/// k=A is committed, k=B aborted. Aborted records do not replace older ones; compaction removes them.
#[test]
fn an_aborted_value_replaces_nothing_and_is_removed() {
    let mut node = Node::new(&[
        ("cleanup.policy", "compact"),
        ("segment.ms", "600000"),
        ("min.cleanable.dirty.ratio", "0.01"),
    ]);
    let t = node.now_ms();
    node.init(Transactional);
    assert_eq!(node.write(Transactional, "k", "A", t), 0);
    node.commit();
    assert_eq!(node.write(Transactional, "k", "B", t), 2);
    node.abort();

    // Before cleaning.
    assert_eq!(node.read_uncommitted(), "0: k=A, 2: k=B");
    assert_eq!(node.read_committed(), "0: k=A");
    assert_eq!(node.offsets(), 0..4);
    node.assert_batches(&[
        "segment=0 offsets=0-0 count=1 [0: k=A] producer=1 epoch=0 sequence=0 transactional",
        "segment=0 offsets=1-1 count=1 [] producer=1 epoch=1 sequence=-1 COMMIT",
        "segment=0 offsets=2-2 count=1 [2: k=B] producer=1 epoch=1 sequence=0 transactional",
        "segment=0 offsets=3-3 count=1 [] producer=1 epoch=2 sequence=-1 ABORT",
    ]);

    assert_eq!(node.write(Plain, "r", "1", t + 11 * MINUTE), 4);
    node.wait_for_cleaner();
    assert_eq!(node.cleaner_checkpoint(), 4);

    // After cleaning.
    assert_eq!(node.read_uncommitted(), "0: k=A, 4: r=1");
    assert_eq!(node.read_committed(), "0: k=A, 4: r=1");
    assert_eq!(node.offsets(), 0..5);
    node.assert_batches(&[
        "segment=0 offsets=0-0 count=1 [0: k=A] producer=1 epoch=0 sequence=0 transactional",
        "segment=0 offsets=1-1 count=1 [] producer=1 epoch=1 sequence=-1 COMMIT",
        "segment=0 offsets=3-3 count=1 [] producer=1 epoch=2 sequence=-1 ABORT",
        "segment=4 offsets=4-4 count=1 [4: r=1]",
    ]);

    assert_eq!(node.write(Plain, "r", "2", t + 22 * MINUTE), 5);
    node.wait_for_cleaner();
    assert_eq!(node.cleaner_checkpoint(), 5);

    // After the second pass.
    assert_eq!(node.read_uncommitted(), "0: k=A, 4: r=1, 5: r=2");
    assert_eq!(node.read_committed(), "0: k=A, 4: r=1, 5: r=2");
    assert_eq!(node.offsets(), 0..6);
    node.assert_batches(&[
        "segment=0 offsets=0-0 count=1 [0: k=A] producer=1 epoch=0 sequence=0 transactional",
        "segment=0 offsets=1-1 count=1 [] producer=1 epoch=1 sequence=-1 COMMIT",
        "segment=0 offsets=3-3 count=1 [] producer=1 epoch=2 sequence=-1 ABORT delete-horizon",
        "segment=0 offsets=4-4 count=1 [4: r=1]",
        "segment=5 offsets=5-5 count=1 [5: r=2]",
    ]);
}

/// One would expect that a value older than `retention.ms` goes. The cleaner merges old segments with new ones, and
/// a segment is removed by its NEWEST record.
///
/// Also measured, and not tested here: in a longer run with a write a second `user` was still there after 70 s,
/// seven times `retention.ms`. Beside it, with `cleanup.policy=delete` and the same writes, and with
/// `compact,delete` and no further writes, it was gone at the first look (19 s). It takes a cleaner that comes by
/// within `retention.ms`: in two runs on a busy machine, with 24 topics to clean, `user` went.
#[test]
fn compact_and_delete_keeps_an_old_key_while_others_are_written() {
    let mut node = Node::new(&[
        ("cleanup.policy", "compact,delete"),
        ("retention.ms", "10000"),
        ("segment.ms", "1000"),
        ("min.cleanable.dirty.ratio", "0.01"),
    ]);
    assert_eq!(node.write(Plain, "user", "address", node.now_ms()), 0);
    node.wait(Duration::from_millis(1_200));
    for n in 0..25 {
        assert_eq!(node.write(Plain, "busy", &n.to_string(), node.now_ms()), 1 + n);
        node.wait_for_cleaner();
        node.wait(Duration::from_millis(1_200));
    }

    // More than 30 s after `user` was written.
    assert_eq!(node.read_uncommitted(), "0: user=address, 24: busy=23, 25: busy=24");
    assert_eq!(node.offsets(), 0..26);
    node.assert_batches(&[
        "segment=0 offsets=0-0 count=1 [0: user=address]",
        "segment=0 offsets=24-24 count=1 [24: busy=23]",
        "segment=25 offsets=25-25 count=1 [25: busy=24]",
    ]);

    node.wait(Duration::from_secs(17));

    // After 17 s more without writes.
    assert_eq!(node.read_uncommitted(), "");
    assert_eq!(node.offsets(), 26..26);
    node.assert_batches(&["segment=26 empty"]);
}

/// Four producers (default Java settings: idempotent) write the same key once each. The last batch of every
/// producer that the broker remembers stays, with count 0 (61 bytes).
///
/// Also measured, and not tested here: a run with 300 such producers left 299 empty batches and 18,311 bytes for
/// one live record.
#[test]
fn an_empty_batch_stays_for_each_idempotent_producer() {
    let mut node = Node::new(&[
        ("cleanup.policy", "compact"),
        ("segment.ms", "600000"),
        ("min.cleanable.dirty.ratio", "0.01"),
    ]);
    let t = node.now_ms();
    assert_eq!(node.write(Idempotent(1), "k", "1", t), 0);
    assert_eq!(node.write(Idempotent(2), "k", "2", t), 1);
    assert_eq!(node.write(Idempotent(3), "k", "3", t), 2);
    assert_eq!(node.write(Idempotent(4), "k", "4", t), 3);
    assert_eq!(node.write(Plain, "r", "1", t + 11 * MINUTE), 4);
    node.wait_for_cleaner();
    assert_eq!(node.cleaner_checkpoint(), 4);

    // After the first pass.
    assert_eq!(node.read_uncommitted(), "3: k=4, 4: r=1");
    assert_eq!(node.offsets(), 0..5);
    node.assert_batches(&[
        "segment=0 offsets=0-0 count=0 [] producer=1 epoch=0 sequence=0",
        "segment=0 offsets=1-1 count=0 [] producer=2 epoch=0 sequence=0",
        "segment=0 offsets=2-2 count=0 [] producer=3 epoch=0 sequence=0",
        "segment=0 offsets=3-3 count=1 [3: k=4] producer=4 epoch=0 sequence=0",
        "segment=4 offsets=4-4 count=1 [4: r=1]",
    ]);

    assert_eq!(node.write(Plain, "r", "2", t + 22 * MINUTE), 5);
    node.wait_for_cleaner();
    assert_eq!(node.cleaner_checkpoint(), 5);

    // After the second pass.
    assert_eq!(node.read_uncommitted(), "3: k=4, 4: r=1, 5: r=2");
    assert_eq!(node.offsets(), 0..6);
    node.assert_batches(&[
        "segment=0 offsets=0-0 count=0 [] producer=1 epoch=0 sequence=0",
        "segment=0 offsets=1-1 count=0 [] producer=2 epoch=0 sequence=0",
        "segment=0 offsets=2-2 count=0 [] producer=3 epoch=0 sequence=0",
        "segment=0 offsets=3-3 count=1 [3: k=4] producer=4 epoch=0 sequence=0",
        "segment=0 offsets=4-4 count=1 [4: r=1]",
        "segment=5 offsets=5-5 count=1 [5: r=2]",
    ]);

    assert_eq!(node.write(Idempotent(1), "k", "5", t + 22 * MINUTE), 6);
    assert_eq!(node.write(Plain, "r", "3", t + 33 * MINUTE), 7);
    node.wait_for_cleaner();
    assert_eq!(node.cleaner_checkpoint(), 7);

    // I1 has written again: only its newest batch is kept for it.
    assert_eq!(node.read_uncommitted(), "5: r=2, 6: k=5, 7: r=3");
    assert_eq!(node.offsets(), 0..8);
    node.assert_batches(&[
        "segment=0 offsets=1-1 count=0 [] producer=2 epoch=0 sequence=0",
        "segment=0 offsets=2-2 count=0 [] producer=3 epoch=0 sequence=0",
        "segment=0 offsets=3-3 count=0 [] producer=4 epoch=0 sequence=0",
        "segment=0 offsets=5-5 count=1 [5: r=2]",
        "segment=0 offsets=6-6 count=1 [6: k=5] producer=1 epoch=0 sequence=1",
        "segment=7 offsets=7-7 count=1 [7: r=3]",
    ]);
}

/// A transaction stays open while other producers overwrite a key. Nothing from the transaction's first offset on
/// is cleaned.
///
/// The whole segment that holds the transaction's first offset is left alone: offset 2 was written before the
/// transaction, but does not yet replace offset 1.
#[test]
fn an_open_transaction_stops_compaction() {
    let mut node = Node::new(&[
        ("cleanup.policy", "compact"),
        ("segment.ms", "600000"),
        ("min.cleanable.dirty.ratio", "0.01"),
    ]);
    let t = node.now_ms();
    node.init(Transactional);
    assert_eq!(node.write(Plain, "k", "0", t), 0);
    assert_eq!(node.write(Plain, "k", "1", t), 1);
    assert_eq!(node.write(Plain, "k", "2", t + 11 * MINUTE), 2);
    assert_eq!(node.write(Transactional, "t", "open", t + 11 * MINUTE), 3);
    assert_eq!(node.write(Plain, "k", "3", t + 11 * MINUTE), 4);
    assert_eq!(node.write(Plain, "k", "4", t + 22 * MINUTE), 5);
    assert_eq!(node.write(Plain, "k", "5", t + 22 * MINUTE), 6);
    assert_eq!(node.write(Plain, "k", "6", t + 33 * MINUTE), 7);
    node.wait(Duration::from_secs(10));
    assert_eq!(node.cleaner_checkpoint(), 2);

    // While the transaction is open.
    assert_eq!(node.read_uncommitted(), "1: k=1, 2: k=2, 3: t=open, 4: k=3, 5: k=4, 6: k=5, 7: k=6");
    assert_eq!(node.read_committed(), "1: k=1, 2: k=2");
    assert_eq!(node.offsets(), 0..8);
    node.assert_batches(&[
        "segment=0 offsets=1-1 count=1 [1: k=1]",
        "segment=2 offsets=2-2 count=1 [2: k=2]",
        "segment=2 offsets=3-3 count=1 [3: t=open] producer=1 epoch=0 sequence=0 transactional",
        "segment=2 offsets=4-4 count=1 [4: k=3]",
        "segment=5 offsets=5-5 count=1 [5: k=4]",
        "segment=5 offsets=6-6 count=1 [6: k=5]",
        "segment=7 offsets=7-7 count=1 [7: k=6]",
    ]);

    node.abort();
    node.wait_for_cleaner();
    assert_eq!(node.cleaner_checkpoint(), 7);

    // After the abort.
    assert_eq!(node.read_uncommitted(), "6: k=5, 7: k=6");
    assert_eq!(node.read_committed(), "6: k=5, 7: k=6");
    assert_eq!(node.offsets(), 0..9);
    node.assert_batches(&[
        "segment=0 offsets=6-6 count=1 [6: k=5]",
        "segment=7 offsets=7-7 count=1 [7: k=6]",
        "segment=7 offsets=8-8 count=1 [] producer=1 epoch=1 sequence=-1 ABORT",
    ]);

    assert_eq!(node.write(Plain, "z", "end", t + 44 * MINUTE), 9);
    node.wait_for_cleaner();
    assert_eq!(node.cleaner_checkpoint(), 9);

    // After one more write that closes a segment.
    assert_eq!(node.read_uncommitted(), "7: k=6, 9: z=end");
    assert_eq!(node.read_committed(), "7: k=6, 9: z=end");
    assert_eq!(node.offsets(), 0..10);
    node.assert_batches(&[
        "segment=0 offsets=7-7 count=1 [7: k=6]",
        "segment=0 offsets=8-8 count=1 [] producer=1 epoch=1 sequence=-1 ABORT delete-horizon",
        "segment=9 offsets=9-9 count=1 [9: z=end]",
    ]);
}

/// `max.compaction.lag.ms` does not help: it closes the active segment only when something is written.
#[test]
fn a_deleted_value_stays_on_a_quiet_partition() {
    let mut node = Node::new(&[("cleanup.policy", "compact"), ("max.compaction.lag.ms", "5000")]);
    assert_eq!(node.write(Plain, "k", "secret", node.now_ms()), 0);
    assert_eq!(node.write_tombstone("k", node.now_ms()), 1);
    node.wait(Duration::from_secs(25));

    // 25 s later.
    assert_eq!(node.read_uncommitted(), "0: k=secret, 1: k=null");
    assert_eq!(node.offsets(), 0..2);
    node.assert_batches(&[
        "segment=0 offsets=0-0 count=1 [0: k=secret]",
        "segment=0 offsets=1-1 count=1 [1: k=null]",
    ]);

    assert_eq!(node.write(Plain, "z", "1", node.now_ms()), 2);
    node.wait_for_cleaner();
    assert_eq!(node.cleaner_checkpoint(), 2);

    // After a write to another key.
    assert_eq!(node.read_uncommitted(), "1: k=null, 2: z=1");
    assert_eq!(node.offsets(), 0..3);
    node.assert_batches(&[
        "segment=0 offsets=1-1 count=1 [1: k=null] delete-horizon",
        "segment=2 offsets=2-2 count=1 [2: z=1]",
    ]);
}

/// Tombstones copied in with timestamps of last year. `delete.retention.ms` counts from the first cleaning pass
/// that meets the tombstone. When the time is over it stays until another write makes the cleaner come again.
#[test]
fn a_tombstone_expires_from_the_first_cleaning_and_goes_only_after_a_write() {
    let mut node = Node::new(&[
        ("cleanup.policy", "compact"),
        ("segment.ms", "600000"),
        ("min.cleanable.dirty.ratio", "0.01"),
        ("delete.retention.ms", "30000"),
    ]);
    let t = node.now_ms();
    assert_eq!(node.write(Plain, "k", "v", t - YEAR), 0);
    assert_eq!(node.write_tombstone("k", t - YEAR), 1);
    assert_eq!(node.write(Plain, "r", "1", t), 2);
    node.wait_for_cleaner();
    assert_eq!(node.cleaner_checkpoint(), 2);

    // After the first pass.
    assert_eq!(node.read_uncommitted(), "1: k=null, 2: r=1");
    assert_eq!(node.offsets(), 0..3);
    node.assert_batches(&[
        "segment=0 offsets=1-1 count=1 [1: k=null] delete-horizon",
        "segment=2 offsets=2-2 count=1 [2: r=1]",
    ]);

    assert_eq!(node.write(Plain, "r", "2", t + 11 * MINUTE), 3);
    node.wait_for_cleaner();
    assert_eq!(node.cleaner_checkpoint(), 3);

    // Second pass, before the horizon.
    assert_eq!(node.read_uncommitted(), "1: k=null, 2: r=1, 3: r=2");
    assert_eq!(node.offsets(), 0..4);
    node.assert_batches(&[
        "segment=0 offsets=1-1 count=1 [1: k=null] delete-horizon",
        "segment=0 offsets=2-2 count=1 [2: r=1]",
        "segment=3 offsets=3-3 count=1 [3: r=2]",
    ]);

    node.wait(Duration::from_secs(32));

    // The horizon is over, no writes meanwhile.
    assert_eq!(node.read_uncommitted(), "1: k=null, 2: r=1, 3: r=2");
    assert_eq!(node.offsets(), 0..4);
    node.assert_batches(&[
        "segment=0 offsets=1-1 count=1 [1: k=null] delete-horizon",
        "segment=0 offsets=2-2 count=1 [2: r=1]",
        "segment=3 offsets=3-3 count=1 [3: r=2]",
    ]);

    assert_eq!(node.write(Plain, "r", "3", t + 22 * MINUTE), 4);
    node.wait_for_cleaner();
    assert_eq!(node.cleaner_checkpoint(), 4);

    // After a write that closes a segment.
    assert_eq!(node.read_uncommitted(), "3: r=2, 4: r=3");
    assert_eq!(node.offsets(), 0..5);
    node.assert_batches(&[
        "segment=0 offsets=3-3 count=1 [3: r=2]",
        "segment=4 offsets=4-4 count=1 [4: r=3]",
    ]);
}

/// Three committed transactions overwrite one key. A marker stays until its transaction's records are gone, then
/// gets a delete horizon at the next pass, and goes at a pass after that.
#[test]
fn a_marker_goes_two_passes_after_the_records_of_its_transaction() {
    let mut node = Node::new(&[
        ("cleanup.policy", "compact"),
        ("segment.ms", "600000"),
        ("min.cleanable.dirty.ratio", "0.01"),
        ("delete.retention.ms", "3000"),
    ]);
    let t = node.now_ms();
    node.init(Transactional);
    assert_eq!(node.write(Transactional, "k", "0", t), 0);
    node.commit();
    assert_eq!(node.write(Transactional, "k", "1", t), 2);
    node.commit();
    assert_eq!(node.write(Transactional, "k", "2", t), 4);
    node.commit();
    assert_eq!(node.write(Plain, "r", "1", t + 11 * MINUTE), 6);
    node.wait_for_cleaner();
    assert_eq!(node.cleaner_checkpoint(), 6);

    // Pass 1.
    assert_eq!(node.read_uncommitted(), "4: k=2, 6: r=1");
    assert_eq!(node.read_committed(), "4: k=2, 6: r=1");
    assert_eq!(node.offsets(), 0..7);
    node.assert_batches(&[
        "segment=0 offsets=1-1 count=1 [] producer=1 epoch=1 sequence=-1 COMMIT",
        "segment=0 offsets=3-3 count=1 [] producer=1 epoch=2 sequence=-1 COMMIT",
        "segment=0 offsets=4-4 count=1 [4: k=2] producer=1 epoch=2 sequence=0 transactional",
        "segment=0 offsets=5-5 count=1 [] producer=1 epoch=3 sequence=-1 COMMIT",
        "segment=6 offsets=6-6 count=1 [6: r=1]",
    ]);

    node.wait(Duration::from_secs(4));
    assert_eq!(node.write(Plain, "r", "2", t + 22 * MINUTE), 7);
    node.wait_for_cleaner();
    assert_eq!(node.cleaner_checkpoint(), 7);

    // Pass 2.
    assert_eq!(node.read_uncommitted(), "4: k=2, 6: r=1, 7: r=2");
    assert_eq!(node.read_committed(), "4: k=2, 6: r=1, 7: r=2");
    assert_eq!(node.offsets(), 0..8);
    node.assert_batches(&[
        "segment=0 offsets=1-1 count=1 [] producer=1 epoch=1 sequence=-1 COMMIT delete-horizon",
        "segment=0 offsets=3-3 count=1 [] producer=1 epoch=2 sequence=-1 COMMIT delete-horizon",
        "segment=0 offsets=4-4 count=1 [4: k=2] producer=1 epoch=2 sequence=0 transactional",
        "segment=0 offsets=5-5 count=1 [] producer=1 epoch=3 sequence=-1 COMMIT",
        "segment=0 offsets=6-6 count=1 [6: r=1]",
        "segment=7 offsets=7-7 count=1 [7: r=2]",
    ]);

    node.wait(Duration::from_secs(4));
    assert_eq!(node.write(Plain, "r", "3", t + 33 * MINUTE), 8);
    node.wait_for_cleaner();
    assert_eq!(node.cleaner_checkpoint(), 8);

    // Pass 3.
    assert_eq!(node.read_uncommitted(), "4: k=2, 7: r=2, 8: r=3");
    assert_eq!(node.read_committed(), "4: k=2, 7: r=2, 8: r=3");
    assert_eq!(node.offsets(), 0..9);
    node.assert_batches(&[
        "segment=0 offsets=4-4 count=1 [4: k=2] producer=1 epoch=2 sequence=0 transactional",
        "segment=0 offsets=5-5 count=1 [] producer=1 epoch=3 sequence=-1 COMMIT",
        "segment=0 offsets=7-7 count=1 [7: r=2]",
        "segment=8 offsets=8-8 count=1 [8: r=3]",
    ]);

    node.wait(Duration::from_secs(4));
    assert_eq!(node.write(Plain, "r", "4", t + 44 * MINUTE), 9);
    node.wait_for_cleaner();
    assert_eq!(node.cleaner_checkpoint(), 9);

    // Pass 4.
    assert_eq!(node.read_uncommitted(), "4: k=2, 8: r=3, 9: r=4");
    assert_eq!(node.read_committed(), "4: k=2, 8: r=3, 9: r=4");
    assert_eq!(node.offsets(), 0..10);
    node.assert_batches(&[
        "segment=0 offsets=4-4 count=1 [4: k=2] producer=1 epoch=2 sequence=0 transactional",
        "segment=0 offsets=5-5 count=1 [] producer=1 epoch=3 sequence=-1 COMMIT",
        "segment=0 offsets=8-8 count=1 [8: r=3]",
        "segment=9 offsets=9-9 count=1 [9: r=4]",
    ]);

    node.wait(Duration::from_secs(4));
}
