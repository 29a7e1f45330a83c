//! Compares the processors with the reference evaluator on random input, with caches and restarts, and checks
//! that the comparison detects wrong results.

use std::collections::{BTreeSet, VecDeque};

use kafkasim_streams::reference::{Difference, DifferenceCause, Entry, StoreHistory, compare};
use kafkasim_streams::{GlobalStores, Key, Position, Record, Task, Topology, Value, table};
use rand::{Rng, SeedableRng};
use rand_chacha::ChaCha8Rng;

const SOURCES: &str = "CREATE STREAM a (k STRING KEY, g STRING, n BIGINT); CREATE STREAM b (k STRING KEY, g STRING, n BIGINT);
    CREATE TABLE s (k STRING PRIMARY KEY, g STRING, n BIGINT); CREATE TABLE t (k STRING PRIMARY KEY, g STRING, n BIGINT);
    CREATE TABLE u (k STRING PRIMARY KEY, g STRING, n BIGINT);";
const QUERIES: &[&str] = &[
    "g, n + 1 FROM a WHERE n > 2 PARTITION BY g",
    "EXPLODE(SPLIT(g + k, '')), SPLIT(g, 'x') FROM a",
    "k, COUNT(*), MIN(n), MAX(g), AVG(n), EARLIEST_BY_OFFSET(n), LATEST_BY_OFFSET(g) FROM a GROUP BY k",
    "g, k, SUM(n * 0.1) FROM a GROUP BY g, k HAVING COUNT(*) % 3 > 0",
    "g, SUM(n), COUNT(*) FROM s WHERE n > 1 GROUP BY g",
    "g, SUM(CASE WHEN n = 8 THEN 1e12 ELSE n * 0.7e0 END) FROM s GROUP BY g HAVING SUM(n * 0.1e0) > 0",
    "g, SUM(n) FROM a WINDOW HOPPING (SIZE 10 SECONDS, ADVANCE BY 3 SECONDS, GRACE PERIOD 5 SECONDS) GROUP BY g",
    "k, COUNT(*) FROM a WINDOW TUMBLING (SIZE 5 SECONDS, RETENTION 1 HOUR, GRACE PERIOD 5 SECONDS) GROUP BY k EMIT FINAL",
    "k, SUM(n) FROM a WINDOW SESSION (3 SECONDS, GRACE PERIOD 5 SECONDS) GROUP BY k",
    "k, SUM(n) FROM a WINDOW SESSION (3 SECONDS, GRACE PERIOD 5 SECONDS) GROUP BY k EMIT FINAL",
    "k, SUM(n) FROM a WINDOW SLIDING (SIZE 9 SECONDS, GRACE PERIOD 5 SECONDS) GROUP BY k",
    "* FROM a JOIN b WITHIN (2 SECONDS, 6 SECONDS) GRACE PERIOD 5 SECONDS ON a.g = b.k",
    "* FROM a FULL JOIN b WITHIN 4 SECONDS GRACE PERIOD 5 SECONDS ON a.k = b.k",
    "* FROM a LEFT JOIN t ON a.g = t.k",
    "t.g, COUNT(*) FROM a JOIN t ON a.k = t.k GROUP BY t.g",
    "* FROM s FULL JOIN t ON s.k = t.k",
    "* FROM s LEFT JOIN t ON s.g = t.k",
    "t.g, SUM(s.n) FROM s JOIN t ON s.g = t.k GROUP BY t.g",
    "g, k, n, ROWOFFSET FROM a PARTITION BY g, n",
    "EXPLODE(ARRAY[a.n, t.n]), EXPLODE(SPLIT(a.g, '')) FROM a LEFT JOIN t ON a.k = t.k",
    "k, COLLECT_LIST(g), COLLECT_SET(n), COUNT_DISTINCT(g), TOPK(n, g, 3), TOPKDISTINCT(n, 2), HISTOGRAM(g) FROM a GROUP BY k",
    "g, EARLIEST_BY_OFFSET(k, false), LATEST_BY_OFFSET(k, 3, false), EARLIEST_BY_OFFSET(k, 4), MAX(ROWOFFSET) FROM a GROUP BY g",
    "g, COLLECT_LIST(n), HISTOGRAM(k), ATTR(n), SUM(n * 0.25), SUM(CAST(n AS INT) * 200000000) FROM s GROUP BY g",
    "k, COLLECT_LIST(n), COLLECT_SET(g), TOPK(n, 2), HISTOGRAM(g) FROM a WINDOW SESSION (3 SECONDS, GRACE PERIOD 5 SECONDS) GROUP BY k",
    "k, COLLECT_LIST(n) FROM a WINDOW SLIDING (SIZE 9 SECONDS, GRACE PERIOD 5 SECONDS) GROUP BY k",
    "* FROM a LEFT JOIN s ON a.k = s.k LEFT JOIN t ON s.g = t.k",
    "* FROM a JOIN b WITHIN 4 SECONDS GRACE PERIOD 5 SECONDS ON a.k = b.k LEFT JOIN t ON b.k = t.k",
    "* FROM s JOIN t ON s.k = t.k LEFT JOIN u ON t.k = u.k",
    "* FROM s LEFT JOIN t ON s.g = t.k FULL JOIN u ON s.k = u.k",
];
/// The index of the relation that the query creates.
const RESULT: usize = 5;

type Logs = Vec<Vec<Vec<Entry>>>;

fn topology(query: &str) -> Topology {
    crate::topology(&format!("{SOURCES} SELECT {query}"))
}

fn sample(rng: &mut ChaCha8Rng, timestamp: i64) -> Record {
    let [key, group] = [(); 2].map(|()| {
        ["x", "y", "z"].repeat(3).get(rng.gen_range(0..10)).map_or(Value::Null, |text| (*text).into())
    });
    let row = Value::row([group, Value::Int(rng.gen_range(0..9))]);
    Record::new(key, if rng.gen_ratio(1, 10) { Value::Null } else { row }, timestamp)
}

/// Returns the size of the record cache. A third of the seeds have none.
fn cache_bytes(seed: u64) -> u64 {
    seed % 3 * 500
}

/// Returns all topics after processing 300 records, each up to `disorder` seconds out of order. The task is
/// occasionally restored from its changelogs.
fn run(topology: &Topology, seed: u64, disorder: i64) -> Logs {
    let rng = &mut ChaCha8Rng::seed_from_u64(seed);
    let mut logs: Logs = vec![vec![Vec::new()]; topology.topics.len()];
    let mut task = Task::new(cache_bytes(seed));
    let mut begun = BTreeSet::new();
    for n in 1..=300 {
        let timestamp = (n / 3 + rng.gen_range(0..=disorder)) * 1_000 + rng.gen_range(0..2);
        let mut waiting = VecDeque::from([(rng.gen_range(0..RESULT), sample(rng, timestamp))]);
        while let Some((topic, record)) = waiting.pop_front() {
            let codec = &topology.topics[topic].codec;
            let record = codec.decode(&codec.encode(&record)).unwrap();
            let position = Position { partition: 0, offset: logs[topic][0].len() as i64 };
            logs[topic][0].push(Entry {
                position,
                record: record.clone(),
                is_from_application: true,
                follows_task_start: begun.insert(topic),
            });
            task.process(topology, &GlobalStores::new(), topic, position, record, n * 300);
            if n % 30 == 0 {
                task.flush(topology, n * 300);
            }
            waiting.extend(task.output.drain(..));
        }
        if n % 60 == 0 {
            begun.clear();
            for (id, old) in std::mem::replace(&mut task, Task::new(cache_bytes(seed))).stores {
                let store = task.stores.entry(id).or_default();
                for entry in &logs[id][0] {
                    store.put(&entry.record);
                }
                assert_eq!(store.digest(), old.digest(), "{}", topology.topics[id].name);
            }
        }
    }
    logs
}

fn differences(topology: &Topology, logs: &Logs) -> Vec<Difference> {
    compare(topology, logs, logs, RESULT).differences
}

#[test]
fn results_agree_within_grace_and_every_difference_beyond_it_has_a_cause() {
    assert_results_agree(2);
}

#[test]
#[ignore = "a campaign"]
fn results_agree_on_many_seeds() {
    assert_results_agree(12);
}

fn assert_results_agree(seeds: u64) {
    let mut causes = Vec::new();
    for query in QUERIES {
        let topology = topology(query);
        for seed in 0..seeds {
            let mut within_grace = differences(&topology, &run(&topology, seed, 4));
            if cache_bytes(seed) > 0 {
                // Kafka Streams does the same: findings/cached-table-join-keeps-row.sh.
                within_grace.retain(|difference| difference.cause != Some(DifferenceCause::DeletedTogether));
            }
            assert_eq!(within_grace, [], "{query}, seed {seed}");
            for difference in differences(&topology, &run(&topology, seed, 20)) {
                causes
                    .push(difference.cause.unwrap_or_else(|| panic!("{query}, seed {seed}: {difference:?}")));
            }
        }
    }
    assert!(causes.contains(&DifferenceCause::Late) && causes.contains(&DifferenceCause::Reopened));
}

#[test]
fn missing_results_and_results_of_other_input_are_detected() {
    for query in QUERIES {
        let topology = topology(query);
        let mut logs = run(&topology, 1, 4);
        for wrong in [vec![], run(&topology, 2, 4).remove(RESULT)] {
            logs[RESULT] = wrong;
            assert!(
                differences(&topology, &logs).iter().any(|difference| difference.cause.is_none()),
                "{query}"
            );
        }
    }
}

#[test]
fn a_list_may_have_another_order_only_for_a_table_or_a_session_and_never_other_elements() {
    let reverse: fn(&mut Vec<Value>) = |list| list.reverse();
    let duplicate: fn(&mut Vec<Value>) = |list| list.extend(list.first().cloned());
    let session = "a WINDOW SESSION (3 SECONDS)";
    for (function, source, change, is_accepted) in [
        ("LIST", "s", reverse, true),
        ("LIST", "s", duplicate, false),
        ("LIST", "a", reverse, false),
        ("LIST", session, reverse, true),
        ("LIST", session, duplicate, false),
        ("SET", session, reverse, true),
        ("SET", session, duplicate, false),
        ("SET", "a", reverse, false),
    ] {
        let query = format!("COLLECT_{function}(k) FROM {source} GROUP BY n * 0");
        let topology = topology(&query);
        let mut logs = run(&topology, 1, 0);
        let store = topology.aggregations[0].unwrap().store;
        let before = differences(&topology, &logs);
        for topic in [store, RESULT] {
            for Entry { record, .. } in
                logs[topic][0].iter_mut().filter(|entry| !entry.record.value.is_null())
            {
                let mut fields = record.value.fields().to_vec();
                let mut list = fields.pop().unwrap().fields().to_vec();
                change(&mut list);
                record.value = Value::row(fields.into_iter().chain([Value::row(list)]));
            }
        }
        assert_eq!((before, differences(&topology, &logs).is_empty()), (vec![], is_accepted), "{query}");
    }
}

#[test]
fn an_extra_contribution_is_counted() {
    let topology = topology(QUERIES[2]);
    let mut logs = run(&topology, 1, 0);
    let counted = logs[0][0]
        .iter()
        .position(|entry| !entry.record.key.value.is_null() && !entry.record.value.is_null());
    logs[0][0].remove(counted.unwrap());
    assert!(matches!(differences(&topology, &logs)[..], [Difference { surplus: 1, cause: None, .. }]));
}

#[test]
fn the_lineage_of_a_window_has_only_the_records_of_its_key_and_bounds() {
    let topology = topology("k, COUNT(*) FROM a WINDOW TUMBLING (SIZE 10 SECONDS) GROUP BY k");
    let mut logs = run(&topology, 1, 0);
    let key = logs[RESULT][0][0].record.key.clone();
    remove_key(&mut logs, RESULT, &key);
    let (start, end) = key.window.unwrap();
    let input = logs[0][0].iter().map(|entry| &entry.record).filter(|record| record.key.value == key.value);
    let expected: BTreeSet<_> =
        input.map(|record| record.timestamp).filter(|at| (start..end).contains(at)).collect();
    let lineage = differences(&topology, &logs).remove(0).lineage;
    assert_eq!(lineage.timestamps, expected.into_iter().map(|at| at..=at).collect::<Vec<_>>());
}

/// Removes all records of a key from a topic.
fn remove_key(logs: &mut Logs, topic: usize, key: &Key) {
    logs[topic][0].retain(|entry| entry.record.key != *key);
}

#[test]
fn only_a_window_that_has_expired_may_lack_its_final_result() {
    let topology = topology("k, COUNT(*) FROM a WINDOW TUMBLING (SIZE 1 SECOND) GROUP BY k EMIT FINAL");
    let mut logs = run(&topology, 3, 0);
    let causes = |logs: &Logs| {
        differences(&topology, logs).iter().map(|difference| difference.cause).collect::<BTreeSet<_>>()
    };
    assert_eq!(causes(&logs), [Some(DifferenceCause::Expired)].into());
    let emitted = logs[RESULT][0][0].record.key.clone();
    remove_key(&mut logs, RESULT, &emitted);
    assert!(causes(&logs).contains(&None));
}

#[test]
fn a_row_that_a_foreign_key_join_retains_explains_only_its_own_results() {
    let topology = topology("* FROM s JOIN t ON s.g = t.k FULL JOIN u ON s.k = u.k");
    let mut logs = run(&topology, 1, 0);
    let joined = topology.table_stores[0][0];
    let last = |logs: &Logs, topic: usize, key: &Key| {
        logs[topic][0].iter().rfind(|entry| entry.record.key == *key).unwrap().clone()
    };
    let key = table(logs[joined][0].iter().map(|entry| entry.record.clone())).into_keys().next().unwrap();
    let causes = |logs: &Logs| {
        differences(&topology, logs).iter().map(|difference| difference.cause).collect::<Vec<_>>()
    };
    // The left row is deleted, and the join misses that.
    let mut deletion = last(&logs, 2, &key);
    deletion.record.value = Value::Null;
    logs[2][0].push(deletion);
    assert_eq!(causes(&logs), [Some(DifferenceCause::Overtaken)]);
    // The result has a row that the join does not have.
    remove_key(&mut logs, joined, &key);
    assert_eq!(causes(&logs), [None]);
}

#[test]
fn a_store_gives_a_pull_query_the_rows_of_its_changelog() {
    for (query, condition) in [
        ("g AS k, SUM(n) AS n FROM a WHERE n > 1 GROUP BY g HAVING COUNT(*) > 1", "k = 'y'"),
        ("k, COUNT(*) AS n FROM a WINDOW SESSION (3 SECONDS) GROUP BY k", "k = 'x' AND n > 1"),
        ("s.k AS k, t.n AS n FROM s LEFT JOIN t ON s.g = t.k WHERE s.n >= 0", "k <> 'w'"),
        ("k, n + 1 AS n FROM s", "n > 0"),
    ] {
        let topology = crate::topology(&format!(
            "{SOURCES} CREATE TABLE r AS SELECT {query}; SELECT * FROM r WHERE {condition}"
        ));
        let logs = run(&topology, 0, 0);
        let pull = &topology.script.pulls[0];
        let mut task = Task::new(0);
        let store = topology.queried_store(pull).unwrap();
        let history = StoreHistory::new(
            logs[store][0].iter().map(|entry| (entry.position.offset, entry.record.clone())),
        );
        let mut rows = 0;
        for Entry { record, position, .. } in &logs[store][0] {
            task.stores.entry(store).or_default().put(record);
            let expected = history.query(&topology.script, pull, position.offset + 1);
            assert_eq!(task.query(&topology, pull), expected, "{query}");
            rows += expected.len();
        }
        assert!(rows > 0, "{query}");
    }
}
