//! Detects dependency cycles between operations (Adya's G0 and G1c). As in Elle, each strongly connected
//! component is classified by those of its cycles that no other one implies.
//!
//! Edges point to the past. After the operation nodes, the graph has one node for each time at which an
//! operation completed successfully, so real-time order needs only three edges per operation.

use reports::model::Severity;
use serde_json::json;

use super::Anomaly;
use super::findings::{EvidenceStep, Findings, Witness, tolerated_if};
use super::graph::Dependency::{self, Realtime, Wr, Ww};
use super::graph::Graph;
use super::model::Observation;
use super::order::{Access, VersionOrder};

/// The number of operations in a component from which the shortest cycle is searched.
const MAX_SEARCH_STARTS: usize = 16;

/// A cycle of operations, each with the dependency that orders the next one after it.
type Cycle = Vec<(usize, Dependency)>;

pub fn check(order: &VersionOrder<'_>, findings: &mut Findings<'_>) {
    let ops = &order.history.ops;
    let options = &order.history.options;
    let graph = dependencies(order);
    if (0..ops.len()).all(|op| graph.edges(op).next().is_none()) {
        let severity = if options.is_jepsen_compatible { Severity::Error } else { Severity::Vacuous };
        findings.add(Anomaly::EmptyGraph, severity, None, || (Vec::new(), json!({})));
    }
    let has_future_reads = !options.is_jepsen_compatible && future_reads(order, findings);
    let is_early = options.reads_uncommitted && !options.is_jepsen_compatible;
    let read_severity = tolerated_if(options.has_ww_deps || is_early);
    for component in graph.components() {
        let mut report_cycle = |kinds: &[Dependency], names: [Anomaly; 2], severity| {
            let Some(cycle) = cycle(&graph, &component, kinds, ops.len()) else { return false };
            let is_reported = has_future_reads && names[0] == Anomaly::G1cRealtime && cycle.len() == 2;
            if !is_reported {
                for name in names {
                    findings.add(name, severity, None, || witness(order, &cycle));
                }
            }
            true
        };
        if report_cycle(&[Ww], [Anomaly::G0, Anomaly::Pl1Cycle], Severity::Tolerated) {
            continue;
        }
        let by_reads = report_cycle(&[Ww, Wr], [Anomaly::G1c, Anomaly::Pl2Cycle], read_severity);
        let by_time = report_cycle(
            &[Ww, Realtime],
            [Anomaly::G0Realtime, Anomaly::StrongPl1Cycle],
            Severity::Tolerated,
        );
        if !by_reads && !by_time {
            report_cycle(&[Ww, Wr, Realtime], [Anomaly::G1cRealtime, Anomaly::StrongPl2Cycle], read_severity);
        }
    }
}

/// Reports reads that completed before their record was sent, and returns whether there are any.
///
/// Differs from Jepsen: such a read is an error regardless of the options.
fn future_reads(order: &VersionOrder<'_>, findings: &mut Findings<'_>) -> bool {
    let history = order.history;
    // For each record, the event at which it was first sent.
    let mut sent_at = vec![None; history.records.len()];
    for op in history.ops.iter().rev() {
        for seen in history.seen(&op.sends) {
            sent_at[seen.record] = op.invoked;
        }
    }
    let mut is_found = false;
    for (number, op) in history.ops.iter().enumerate() {
        let later =
            |seen: Observation| Some((seen.key, sent_at[seen.record].filter(|at| op.last_event() < *at)?));
        if let Some((key, at)) = history.seen(&op.reads).find_map(later) {
            findings.error(Anomaly::G1cRealtime, key, || {
                witness(order, &[(history.events[at].op, Wr), (number, Realtime)])
            });
            is_found = true;
        }
    }
    is_found
}

fn dependencies(order: &VersionOrder<'_>) -> Graph {
    let history = order.history;
    let ops = &history.ops;
    let writers: Vec<Option<usize>> = order.record_infos.iter().map(|info| Some(info.writer?.op)).collect();
    let mut completion_times: Vec<usize> =
        ops.iter().filter(|op| op.is_ok() && op.sends_or_polls()).map(|op| op.last_event()).collect();
    completion_times.sort_unstable();
    let mut graph = Graph::with_capacity(ops.iter().map(|op| op.reads.len() + op.sends.len() + 3).sum());
    for (number, op) in ops.iter().enumerate() {
        let sends = history.seen(if history.options.has_ww_deps { &op.sends } else { &[] });
        let before = sends.filter_map(|seen| Some((previous_writer(order, seen)?.op, Ww)));
        let read = history.seen(&op.reads).filter_map(|seen| Some((writers[seen.record]?, Wr)));
        for (other, dependency) in before.chain(read).filter(|(other, _)| *other != number) {
            graph.add_edge(other, dependency);
        }
        let past = completion_times.partition_point(|at| Some(*at) < op.invoked);
        if past > 0 && op.sends_or_polls() && op.completed.is_some() {
            graph.add_edge(ops.len() + past - 1, Realtime);
        }
        graph.close_node();
    }
    for (number, at) in completion_times.iter().enumerate() {
        graph.add_edge(history.events[*at].op, Realtime);
        if number > 0 {
            graph.add_edge(ops.len() + number - 1, Realtime);
        }
        graph.close_node();
    }
    graph
}

/// Returns the send of the record that precedes this one in the log.
fn previous_writer(order: &VersionOrder<'_>, seen: Observation) -> Option<Access> {
    let slot = &order.logs[seen.key][order.index[seen.record]?.checked_sub(1)?];
    order.record_infos[slot.claims[0].seen.record].writer
}

/// Returns a short cycle with edges of these kinds, if the component has one. Nodes numbered `ops` and above
/// are completion times.
fn cycle(graph: &Graph, component: &[usize], kinds: &[Dependency], ops: usize) -> Option<Cycle> {
    let part = graph.subgraph(component, kinds);
    let smallest = part.components().into_iter().min_by_key(Vec::len)?;
    let is_op = |node: usize| component[node] < ops;
    let starts = smallest.into_iter().filter(|node| is_op(*node)).take(MAX_SEARCH_STARTS);
    let of_ops = |cycle: Cycle| -> Cycle {
        cycle
            .into_iter()
            .filter(|(node, _)| is_op(*node))
            .map(|(node, dependency)| (component[node], dependency))
            .collect()
    };
    starts.filter_map(|start| part.shortest_cycle(start, is_op)).map(of_ops).min_by_key(Vec::len)
}

fn witness(order: &VersionOrder<'_>, cycle: &[(usize, Dependency)]) -> Witness {
    let history = order.history;
    let steps = cycle.iter().zip(cycle.iter().cycle().skip(1)).map(|(&(number, dependency), &(next, _))| {
        let next = &history.ops[next];
        let line = history.events[next.last_event()].line;
        let is_own = |writer: &Access| writer.op == number;
        let sent = |writer: Option<Access>| {
            writer.map_or("a record".to_owned(), |writer| history.describe(writer.seen))
        };
        let (name, description) = match dependency {
            Ww => {
                let writer =
                    history.seen(&next.sends).filter_map(|seen| previous_writer(order, seen)).find(is_own);
                (
                    "ww",
                    format!(
                        "produced {}, which directly precedes a record produced in line {line}",
                        sent(writer)
                    ),
                )
            }
            Wr => {
                let writer = history
                    .seen(&next.reads)
                    .filter_map(|seen| order.record_infos[seen.record].writer)
                    .find(is_own);
                ("wr", format!("produced {}, which was read in line {line}", sent(writer)))
            }
            Realtime => ("realtime", format!("completed before the operation of line {line} began")),
        };
        (EvidenceStep::Described(number, description), name)
    });
    let (steps, names): (_, Vec<&str>) = steps.unzip();
    (steps, json!({"steps": names}))
}
