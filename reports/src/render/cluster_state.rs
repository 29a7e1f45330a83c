//! Renders the state of the cluster at one point of a run.

use super::style::{Style, Tone, columns, left, printable};
use crate::page::{Partition, PartitionState, Recording, Replica, State, Track};
use crate::time::seconds;

/// The numbers of trace lines shown before and after the selected point.
const AROUND: (usize, usize) = (4, 3);

/// Renders the nodes, partitions and clients at one point of a run, with the trace lines around it. `point`
/// is an index into [`Recording::time_axis`].
pub fn cluster_state(recording: &Recording, point: u32, style: &Style) -> String {
    let Some((event, t_us)) = recording.time_axis.get(point) else {
        return "nothing happened in this run\n".to_owned();
    };
    let title = format!("at {}, event {event}", seconds(t_us));
    let sections = [nodes(recording, point), partitions(recording, point), clients(recording, point)];
    let tables: String = sections.iter().map(|rows| aligned(rows, style)).collect();
    format!("{}\n{tables}\n{}", style.paint(Tone::Strong, &title), lines(recording, point, style))
}

type Row = Vec<String>;

fn titles(words: &[&str]) -> Row {
    words.iter().map(|word| (*word).to_owned()).collect()
}

fn nodes(recording: &Recording, point: u32) -> Vec<Row> {
    let mut rows = vec![titles(&["node", "state", ""])];
    let active = recording.controller.get(point);
    for (index, machine) in
        (0..).zip(&recording.machines).filter(|(_, machine)| machine.node.is_some() || machine.is_zookeeper)
    {
        let state = machine.state.get(point).unwrap_or(State::Down as i64);
        let note = if active == Some(index) { "active controller" } else { "" };
        rows.push(vec![machine.name.clone(), State::name(state).to_owned(), note.to_owned()]);
    }
    rows
}

/// Returns the rows of the partition table, without internal topics.
fn partitions(recording: &Recording, point: u32) -> Vec<Row> {
    let mut rows =
        vec![titles(&["partition", "leader", "epoch", "ISR", "ELR", "log end offset (high watermark)"])];
    for partition in recording.partitions.iter().filter(|partition| !partition.name.is_internal()) {
        let committed = partition.committed_at(point).filter(|committed| !committed.replicas.is_empty());
        let Some(PartitionState { leader, leader_epoch, isr, elr, .. }) = committed else { continue };
        let leader = leader.map_or("none".to_owned(), |leader| leader.to_string());
        rows.push(vec![
            partition.name.to_string(),
            leader,
            leader_epoch.to_string(),
            super::timeline::ids(isr),
            super::timeline::ids(elr),
            logs(recording, partition, point),
        ]);
    }
    rows
}

/// Formats the log end offset and high watermark of each replica: `0: 2340 (2339)  1: 2870 (2869)`.
fn logs(recording: &Recording, partition: &Partition, point: u32) -> String {
    let log = |replica: &Replica| {
        let end = replica.end.get(point).filter(|end| *end >= 0)?;
        let node = recording.machines.get(replica.machine as usize)?.node?;
        Some((node, format!("{node}: {end} ({})", replica.high_watermark.get(point).unwrap_or(0))))
    };
    let mut logs: Vec<(i32, String)> = partition.replicas.iter().filter_map(log).collect();
    logs.sort();
    logs.into_iter().map(|(_, log)| log).collect::<Vec<String>>().join("  ")
}

fn clients(recording: &Recording, point: u32) -> Vec<Row> {
    let mut rows = vec![titles(&["client", "acknowledged", "in flight", "consumed"])];
    for machine in recording.machines.iter().filter(|machine| machine.node.is_none() && !machine.is_zookeeper)
    {
        let tracks = [&machine.acked, &machine.in_flight, &machine.read];
        let is_idle = |track: &&Track| track.changes().all(|(_, value)| value == 0);
        if tracks.iter().all(is_idle) {
            continue;
        }
        let measurements = tracks.map(|track| track.get(point).unwrap_or(0).to_string());
        rows.push([vec![machine.name.clone()], measurements.to_vec()].concat());
    }
    rows
}

/// Renders rows as aligned columns after an empty line. Returns an empty string if there is only the header.
fn aligned(rows: &[Row], style: &Style) -> String {
    let mut out = String::new();
    if rows.len() > 1 {
        for (index, row) in rows.iter().enumerate() {
            let cell = |(column, cell): (usize, &String)| {
                let width = rows.iter().map(|row| columns(&row[column])).max().unwrap_or(0);
                left(&printable(cell), width)
            };
            let cells: Vec<String> = row.iter().enumerate().map(cell).collect();
            let line = format!("  {}", cells.join("  "));
            let tone = if index == 0 { Tone::Faint } else { Tone::Plain };
            let gap = if index == 0 { "\n" } else { "" };
            out.push_str(&format!("{gap}{}\n", style.paint(tone, line.trim_end())));
        }
    }
    out
}

/// Renders the trace lines around `point`, and marks the latest one that has happened.
fn lines(recording: &Recording, point: u32, style: &Style) -> String {
    let past = recording.lines.partition_point(|line| line.at <= point);
    let from = past.saturating_sub(AROUND.0);
    let to = (past + AROUND.1).min(recording.lines.len());
    let line = |index: usize| {
        let line = &recording.lines[index];
        let (event, t_us) = recording.time_axis.get(line.at).unwrap_or_default();
        let machine = line.machine.and_then(|machine| recording.machines.get(machine as usize));
        let mark = if index + 1 == past { '>' } else { ' ' };
        let host = printable(machine.map_or("world", |machine| &machine.name));
        let first = format!("{mark} {event:>9} {:>11}  {host:<14} ", seconds(t_us));
        style.wrapped(&first, if index < past { Tone::Plain } else { Tone::Faint }, &line.description)
    };
    (from..to).map(line).collect()
}
