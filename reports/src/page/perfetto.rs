//! Exports a recording in Chrome's trace event format, for Perfetto (ui.perfetto.dev) and `chrome://tracing`.
//!
//! Each machine is a process. Its state and its partition leaderships are slices, and its offsets are
//! counters.

use std::collections::BTreeMap;

use serde::Serialize;
use serde_json::Value;

use super::{Machine, Partition, Recording, State, Track};
use crate::model::Report;

/// One trace event, as defined by Google's Trace Event Format.
#[derive(Debug, Default, Serialize)]
struct Event {
    /// The event type: `M` metadata, `X` slice, `C` counter, `i` instant, `b` and `e` begin and end of an
    /// async span.
    ph: &'static str,
    name: String,
    cat: &'static str,
    pid: u32,
    tid: u32,
    /// The timestamp in microseconds.
    ts: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    dur: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    id: Option<u32>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    args: BTreeMap<&'static str, Value>,
}

/// The process id for events that belong to no machine. Machines have the following ids.
const WORLD: u32 = 1;

/// Renders a run as JSON in Chrome's trace event format, from the recording of each of its clusters.
pub fn perfetto(report: &Report, recordings: &[Recording]) -> String {
    #[derive(Serialize)]
    #[serde(rename_all = "camelCase")]
    struct Trace {
        display_time_unit: &'static str,
        trace_events: Vec<Event>,
    }
    let mut events = vec![named("process_name", WORLD, 0, "faults")];
    events.extend(faults(report));
    for recording in recordings {
        events.extend(
            Writer { recording, machines: &recordings[0].machines, end_us: report.run.time.end_us }.events(),
        );
    }
    let trace = Trace { display_time_unit: "ms", trace_events: events };
    serde_json::to_string(&trace).expect("events have string keys")
}

/// Returns the metadata event that names a process or thread.
fn named(kind: &str, pid: u32, tid: u32, name: &str) -> Event {
    let args = BTreeMap::from([("name", Value::from(name))]);
    Event { ph: "M", name: kind.to_owned(), cat: "name", pid, tid, args, ..Event::default() }
}

/// Returns the faults as async spans, because they may overlap.
fn faults(report: &Report) -> impl Iterator<Item = Event> {
    (1..).zip(&report.faults).flat_map(|(id, fault)| {
        let event = |ph, ts| Event {
            ph,
            name: fault.description.clone(),
            cat: "fault",
            pid: WORLD,
            ts,
            id: Some(id),
            ..Event::default()
        };
        [event("b", fault.fired_at_us), event("e", fault.healed_at_us.unwrap_or(fault.fired_at_us))]
    })
}

struct Writer<'a> {
    recording: &'a Recording,
    /// The machines in the first cluster's order. Each cluster lists all, beginning with its own.
    machines: &'a [Machine],
    end_us: u64,
}

impl Writer<'_> {
    fn events(&self) -> Vec<Event> {
        let mut events = Vec::new();
        for (index, machine) in (0..).zip(&self.recording.machines) {
            events.extend(self.machine(self.process(index), machine));
        }
        let user_partitions =
            self.recording.partitions.iter().filter(|partition| !partition.name.is_internal());
        for (thread, partition) in (2..).zip(user_partitions) {
            events.extend(self.roles(thread, partition));
            events.extend(self.log_ends(partition));
        }
        events.extend(self.recording.lines.iter().map(|line| Event {
            ph: "i",
            name: line.description.clone(),
            cat: "line",
            pid: line.machine.map_or(WORLD, |machine| self.process(machine)),
            ts: self.time(line.at),
            ..Event::default()
        }));
        events
    }

    fn process(&self, machine: u32) -> u32 {
        let name = self.recording.machines.get(machine as usize).map(|entry| &entry.name);
        let index = self.machines.iter().position(|entry| Some(&entry.name) == name);
        index.map_or(WORLD, |index| WORLD + 1 + index as u32)
    }

    fn time(&self, point: u32) -> u64 {
        self.recording.time_axis.get(point).map_or(self.end_us, |(_, t_us)| t_us)
    }

    fn slice(&self, pid: u32, tid: u32, from: u32, to: Option<u32>, name: String) -> Event {
        let ts = self.time(from);
        let end = to.map_or(self.end_us, |to| self.time(to));
        Event {
            ph: "X",
            name,
            cat: "state",
            pid,
            tid,
            ts,
            dur: Some(end.saturating_sub(ts)),
            ..Event::default()
        }
    }

    fn machine(&self, pid: u32, machine: &Machine) -> Vec<Event> {
        let mut events =
            vec![named("process_name", pid, 0, &machine.name), named("thread_name", pid, 1, "state")];
        let changes: Vec<(u32, i64)> = machine.state.changes().collect();
        for (index, (from, state)) in changes.iter().enumerate() {
            let to = changes.get(index + 1).map(|(to, _)| *to);
            events.push(self.slice(pid, 1, *from, to, State::name(*state).to_owned()));
        }
        let clients =
            [("acknowledged", &machine.acked), ("in flight", &machine.in_flight), ("read", &machine.read)];
        events.extend(clients.into_iter().flat_map(|(name, track)| self.counter(pid, name, track)));
        events
    }

    /// Returns a slice for each state of a partition, on a thread of its leader's process.
    fn roles(&self, tid: u32, partition: &Partition) -> Vec<Event> {
        let mut events = Vec::new();
        for (index, committed) in partition.committed.iter().enumerate() {
            let is_match = |machine: &Machine| machine.node.is_some() && machine.node == committed.leader;
            let Some(leader) = self.recording.machines.iter().position(is_match) else { continue };
            let pid = self.process(leader as u32);
            let to = partition.committed.get(index + 1).map(|next| next.at);
            events.push(named("thread_name", pid, tid, partition.name.as_str()));
            let name = format!("leader in epoch {}, ISR {:?}", committed.leader_epoch, committed.isr);
            events.push(self.slice(pid, tid, committed.at, to, name));
        }
        events
    }

    fn log_ends(&self, partition: &Partition) -> Vec<Event> {
        let of = |replica: &super::Replica| {
            let pid = self.process(replica.machine);
            let tracks = [("log end offset", &replica.end), ("high watermark", &replica.high_watermark)];
            tracks.map(|(name, track)| self.counter(pid, &format!("{} {name}", partition.name), track))
        };
        partition.replicas.iter().flat_map(of).flatten().collect()
    }

    fn counter(&self, pid: u32, name: &str, track: &Track) -> Vec<Event> {
        let event = |(point, value): (u32, i64)| Event {
            ph: "C",
            name: name.to_owned(),
            cat: "records",
            pid,
            ts: self.time(point),
            args: BTreeMap::from([("records", Value::from(value.max(0)))]),
            ..Event::default()
        };
        track.changes().map(event).collect()
    }
}
