//! Renders the state of the cluster at one point of a run.

use super::style::{Style, Tone, columns, left, printable};
use super::verdict::is_internal;
use crate::page::{Committed, Partition, Recording, Replica, State, Track};
use crate::time::seconds;

/// The numbers of trace lines shown before and after the selected point.
const AROUND: (usize, usize) = (4, 3);

/// Renders the nodes, partitions and clients at one point of a run, with the trace lines around it. `moment`
/// is an index into [`Recording::moments`].
pub fn moment(recording: &Recording, moment: u32, style: &Style) -> String {
    let Some((event, t_us)) = recording.moments.get(moment) else {
        return "nothing happened in this run\n".to_owned();
    };
    let title = format!("at {}, event {event}", seconds(t_us));
    let sections = [nodes(recording, moment), partitions(recording, moment), clients(recording, moment)];
    let tables: String = sections.iter().map(|rows| aligned(rows, style)).collect();
    format!("{}\n{tables}\n{}", style.paint(Tone::Strong, &title), lines(recording, moment, style))
}

type Row = Vec<String>;

fn titles(words: &[&str]) -> Row {
    words.iter().map(|word| (*word).to_owned()).collect()
}

fn nodes(recording: &Recording, moment: u32) -> Vec<Row> {
    let mut rows = vec![titles(&["node", "state", ""])];
    let active = recording.controller.get(moment);
    for (place, machine) in (0..).zip(&recording.machines).filter(|(_, machine)| machine.node.is_some()) {
        let state = machine.state.get(moment).unwrap_or(State::Down as i64);
        let note = if active == Some(place) { "active controller" } else { "" };
        rows.push(vec![machine.name.clone(), State::word(state).to_owned(), note.to_owned()]);
    }
    rows
}

/// Returns the rows of the partition table, without internal topics.
fn partitions(recording: &Recording, moment: u32) -> Vec<Row> {
    let mut rows =
        vec![titles(&["partition", "leader", "epoch", "ISR", "ELR", "log end offset (high watermark)"])];
    for partition in recording.partitions.iter().filter(|partition| !is_internal(&partition.name)) {
        let committed = partition.committed_at(moment).filter(|committed| !committed.replicas.is_empty());
        let Some(Committed { leader, leader_epoch, isr, elr, .. }) = committed else { continue };
        let leader = leader.map_or("none".to_owned(), |leader| leader.to_string());
        rows.push(vec![
            partition.name.clone(),
            leader,
            leader_epoch.to_string(),
            super::timeline::ids(isr),
            super::timeline::ids(elr),
            logs(recording, partition, moment),
        ]);
    }
    rows
}

/// Formats the log end offset and high watermark of each replica: `0: 2340 (2339)  1: 2870 (2869)`.
fn logs(recording: &Recording, partition: &Partition, moment: u32) -> String {
    let log = |replica: &Replica| {
        let end = replica.end.get(moment).filter(|end| *end >= 0)?;
        let node = recording.machines.get(replica.machine as usize)?.node?;
        Some((node, format!("{node}: {end} ({})", replica.high_watermark.get(moment).unwrap_or(0))))
    };
    let mut logs: Vec<(i32, String)> = partition.replicas.iter().filter_map(log).collect();
    logs.sort();
    logs.into_iter().map(|(_, log)| log).collect::<Vec<String>>().join("  ")
}

fn clients(recording: &Recording, moment: u32) -> Vec<Row> {
    let mut rows = vec![titles(&["client", "acknowledged", "in flight", "consumed"])];
    for machine in recording.machines.iter().filter(|machine| machine.node.is_none()) {
        let tracks = [&machine.acked, &machine.waiting, &machine.read];
        let is_idle = |track: &&Track| track.changes().all(|(_, value)| value == 0);
        if tracks.iter().all(is_idle) {
            continue;
        }
        let figures = tracks.map(|track| track.get(moment).unwrap_or(0).to_string());
        rows.push([vec![machine.name.clone()], figures.to_vec()].concat());
    }
    rows
}

/// Renders rows as aligned columns after an empty line. Returns an empty string if there is only the header.
fn aligned(rows: &[Row], style: &Style) -> String {
    let mut out = String::new();
    for (place, row) in rows.iter().enumerate().filter(|_| rows.len() > 1) {
        let cell = |(column, cell): (usize, &String)| {
            let width = rows.iter().map(|row| columns(&row[column])).max().unwrap_or(0);
            left(&printable(cell), width)
        };
        let cells: Vec<String> = row.iter().enumerate().map(cell).collect();
        let line = format!("  {}", cells.join("  "));
        let tone = if place == 0 { Tone::Faint } else { Tone::Plain };
        let gap = if place == 0 { "\n" } else { "" };
        out.push_str(&format!("{gap}{}\n", style.paint(tone, line.trim_end())));
    }
    out
}

/// Renders the trace lines around `moment`, and marks the latest one that has happened.
fn lines(recording: &Recording, moment: u32, style: &Style) -> String {
    let past = recording.lines.partition_point(|line| line.at <= moment);
    let (from, to) = (past.saturating_sub(AROUND.0), (past + AROUND.1).min(recording.lines.len()));
    let line = |place: usize| {
        let line = &recording.lines[place];
        let (event, t_us) = recording.moments.get(line.at).unwrap_or_default();
        let machine = line.machine.and_then(|machine| recording.machines.get(machine as usize));
        let mark = if place + 1 == past { '>' } else { ' ' };
        let who = printable(machine.map_or("world", |machine| &machine.name));
        let first = format!("{mark} {event:>9} {:>11}  {who:<14} ", seconds(t_us));
        style.wrapped(&first, if place < past { Tone::Plain } else { Tone::Faint }, &line.what)
    };
    (from..to).map(line).collect()
}
