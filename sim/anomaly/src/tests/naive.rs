//! Compares the checker with a slow, literal implementation of the anomaly definitions.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;

use super::history;
use crate::check_history;

/// Key and value.
type Record = (char, usize);
type Seen = (Record, Option<usize>);
type Counts = BTreeMap<&'static str, usize>;

#[derive(Debug, Clone)]
struct Op {
    process: usize,
    outcome: &'static str,
    start: usize,
    end: usize,
    sends: Vec<Seen>,
    reads: Vec<Seen>,
}

/// Generates operations whose values count up in each key and mostly equal their offset.
fn ops() -> impl Strategy<Value = Vec<Op>> {
    let micro_op = (any::<bool>(), prop::sample::select(&['x', 'y'][..]), 0..4usize, 0..20usize);
    let outcome = prop::sample::select(&["ok", "ok", "ok", "fail", "info"][..]);
    let op = (0..3usize, outcome, 1..4usize, prop::collection::vec(micro_op, 0..4));
    prop::collection::vec(op, 1..9).prop_map(|drawn| {
        let mut clocks = [0, 1, 2];
        let mut sent = BTreeMap::new();
        let mut ops = Vec::new();
        for (process, outcome, length, micro_ops) in drawn {
            let start = clocks[process] + 3;
            clocks[process] = start + 3 * length;
            let mut op = Op { process, outcome, start, end: clocks[process], sends: vec![], reads: vec![] };
            for (is_send, key, read, position) in micro_ops {
                let value =
                    if is_send { *sent.entry(key).and_modify(|n| *n += 1).or_insert(0) } else { read };
                let offset = (position != 5).then_some(if position < 5 { position } else { value });
                if is_send { &mut op.sends } else { &mut op.reads }.push(((key, value), offset));
            }
            ops.push(op);
        }
        ops.sort_by_key(|op| op.start);
        ops
    })
}

fn short(ops: &[Op]) -> String {
    let description = |sign: &str, list: &[Seen]| -> String {
        let offset = |offset: &Option<usize>| offset.map_or("?".to_owned(), |offset| offset.to_string());
        list.iter().map(|((key, value), at)| format!(" {sign}{key}{}={value}", offset(at))).collect()
    };
    let mut lines = BTreeMap::new();
    for op in ops {
        lines.insert(op.start, format!("{} invoke", op.process));
        lines.insert(
            op.end,
            format!(
                "{} {}{}{}",
                op.process,
                op.outcome,
                description("+", &op.sends),
                description("", &op.reads)
            ),
        );
    }
    lines.into_values().collect::<Vec<_>>().join(";")
}

fn has(list: &[Seen], record: Record) -> bool {
    list.iter().any(|seen| seen.0 == record)
}

fn count(counts: &mut Counts, name: &'static str, is_so: bool) {
    *counts.entry(name).or_default() += usize::from(is_so);
}

struct Naive(Vec<Op>);

impl Naive {
    fn is_read(&self, record: Record) -> bool {
        self.0.iter().any(|op| op.outcome == "ok" && has(&op.reads, record))
    }

    fn is_committed(&self, op: &Op) -> bool {
        op.outcome == "ok" || (op.outcome == "info" && op.sends.iter().any(|seen| self.is_read(seen.0)))
    }

    /// Returns all records observed at each observed offset of a key.
    fn log(&self, key: char) -> Vec<Vec<Record>> {
        let observed = || {
            self.0.iter().flat_map(|op| {
                let sends = if self.is_committed(op) { &op.sends[..] } else { &[] };
                sends.iter().chain(&op.reads)
            })
        };
        let mut log: BTreeMap<usize, Vec<Record>> = BTreeMap::new();
        for (record, offset) in
            observed().filter_map(|seen| Some((seen.0, seen.1?))).filter(|seen| seen.0.0 == key)
        {
            log.entry(offset).or_default().push(record);
        }
        log.into_values().collect()
    }

    fn positions(&self, record: Record) -> Vec<usize> {
        (0..)
            .zip(self.log(record.0))
            .filter(|(_, slot)| slot.contains(&record))
            .map(|(index, _)| index)
            .collect()
    }

    fn delta(&self, from: Record, to: Record) -> Option<i64> {
        let index = |record: Record| self.log(record.0).iter().rposition(|slot| slot[0] == record);
        if from.0 != to.0 {
            return None;
        }
        Some(index(to)? as i64 - index(from)? as i64)
    }

    fn records(&self, key: char, counts: &mut Counts) {
        for slot in &self.log(key) {
            count(counts, "inconsistent-offsets", slot.iter().any(|value| *value != slot[0]));
        }
        let all = self.0.iter().flat_map(|op| op.sends.iter().chain(&op.reads)).map(|seen| seen.0);
        let all: BTreeSet<Record> = all.filter(|record| record.0 == key).collect();
        for &record in &all {
            let writer = self.0.iter().find(|op| has(&op.sends, record));
            let positions = self.positions(record);
            count(counts, "duplicate", positions.len() > 1);
            count(counts, "phantom-read", writer.is_none());
            let Some(writer) = writer else { continue };
            let is_beyond =
                |other: &Record| self.is_read(*other) && self.positions(*other).first() >= positions.last();
            let is_passed = !positions.is_empty() && all.iter().any(is_beyond);
            count(counts, "lost-write", !self.is_read(record) && self.is_committed(writer) && is_passed);
            count(counts, "unseen", !self.is_read(record) && writer.outcome == "ok");
            for op in
                self.0.iter().flat_map(|op| op.reads.iter().filter(|seen| seen.0 == record).map(move |_| op))
            {
                count(counts, "G1a", op.outcome == "ok" && writer.outcome == "fail");
                count(counts, "precommitted-read", op.start == writer.start);
            }
        }
    }

    fn sequences(&self, key: char, counts: &mut Counts) {
        let of_key = |list: &[Seen]| -> Vec<Record> {
            list.iter().map(|seen| seen.0).filter(|record| record.0 == key).collect()
        };
        let mut step = |skip: Option<&'static str>, back, from: Option<Record>, to: Option<&Record>| {
            let delta = from.zip(to).and_then(|(from, to)| self.delta(from, *to)).unwrap_or(1);
            if let Some(skip) = skip {
                count(counts, skip, delta > 1);
            }
            count(counts, back, delta < 1);
        };
        for op in &self.0 {
            let reads = of_key(&op.reads);
            let sends = of_key(&op.sends);
            for two in reads.windows(2) {
                step(Some("int-poll-skip"), "int-nonmonotonic-poll", Some(two[0]), two.last());
            }
            for two in sends.windows(2) {
                step(Some("int-send-skip"), "int-nonmonotonic-send", Some(two[0]), two.last());
            }
            let before =
                || self.0.iter().rev().filter(|other| other.process == op.process && other.start < op.start);
            let read = before().filter(|op| op.outcome == "ok").find_map(|op| of_key(&op.reads).pop());
            step(Some("poll-skip"), "nonmonotonic-poll", read, reads.first());
            let sent = before().filter(|op| op.outcome != "fail").find_map(|op| of_key(&op.sends).pop());
            let first_send = if op.outcome != "fail" { sends.first() } else { None };
            step(None, "nonmonotonic-send", sent, first_send);
        }
    }

    /// Returns the transitive closure of the selected dependencies between operations.
    fn closure(&self, ww: bool, wr: bool, realtime: bool) -> Vec<Vec<bool>> {
        let follows = |a: Record, b: Record| {
            let log = self.log(b.0);
            log.iter().rposition(|slot| slot[0] == b).is_some_and(|index| index > 0 && log[index - 1][0] == a)
        };
        let edge = |a: &Op, b: &Op| {
            let by = |sent: &Seen| {
                (wr && has(&b.reads, sent.0)) || (ww && b.sends.iter().any(|next| follows(sent.0, next.0)))
            };
            a.start != b.start
                && (a.sends.iter().any(by) || (realtime && a.outcome == "ok" && a.end < b.start))
        };
        let mut reach: Vec<Vec<bool>> =
            self.0.iter().map(|a| self.0.iter().map(|b| edge(a, b)).collect()).collect();
        for via in 0..reach.len() {
            let onwards = reach[via].clone();
            for row in reach.iter_mut().filter(|row| row[via]) {
                for (reachable, other) in row.iter_mut().zip(&onwards) {
                    *reachable |= other;
                }
            }
        }
        reach
    }

    fn cycles(&self, ww: bool, counts: &mut Counts) {
        let all = self.closure(ww, true, true);
        let n = self.0.len();
        count(counts, "empty-transaction-graph", !all.concat().contains(&true));
        let component = |a: usize| (0..n).filter(|b| all[a][*b] && all[*b][a]).collect::<Vec<_>>();
        for component in (0..n).map(component).filter(|members| !members.is_empty()).collect::<BTreeSet<_>>()
        {
            let [g0, g1c, timed] = [(false, false), (true, false), (false, true)].map(|(wr, realtime)| {
                let reach = self.closure(ww, wr, realtime);
                component.iter().any(|op| reach[*op][*op])
            });
            for (names, is_so) in [
                (["G0", "PL-1-cycle-exists"], g0),
                (["G1c", "PL-2-cycle-exists"], g1c && !g0),
                (["G0-realtime", "strong-PL-1-cycle-exists"], timed && !g0),
                (["G1c-realtime", "strong-PL-2-cycle-exists"], !g1c && !timed),
            ] {
                for name in names {
                    count(counts, name, is_so);
                }
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn the_checker_counts_what_the_definitions_count(ops in ops(), ww in any::<bool>()) {
        let mut history = history(&short(&ops));
        let naive = Naive(ops);
        let mut counts = Counts::new();
        for key in ['x', 'y'] {
            naive.records(key, &mut counts);
            naive.sequences(key, &mut counts);
        }
        naive.cycles(ww, &mut counts);
        counts.retain(|_, count| *count > 0);

        history.options.has_ww_deps = ww;
        let ours = check_history(&history, "");
        history.options.is_jepsen_compatible = true;
        let report = check_history(&history, "");
        let fast: BTreeMap<&str, usize> = report.counts.iter().map(|row| (&*row.anomaly, row.count as usize)).collect();
        prop_assert_eq!(&fast, &counts, "{}", short(&naive.0));
        for name in counts.keys().filter(|name| !name.ends_with("cycle-exists")) {
            prop_assert!(super::names(&ours).contains(name), "only Jepsen finds {}", name);
        }
    }
}
