//! Records the clients' operations and results as the lines of a history (`docs/reference/histories.md`).

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::time::Duration;

use broker::ids::{Offset, TopicPartition};
use plan::history::{HistoryEvent, PositionReason, Value};
use serde_json::{Value as Json, json};

use super::TargetCluster;
use super::clients::{Client, Role};
use super::progress::Progress;

/// The recorder's state for one incarnation of a client.
#[derive(Default)]
struct Process {
    generation: Option<i32>,
    /// The records sent in the client's open transaction; `None` outside a transaction.
    transaction: Option<BTreeMap<Value, (TopicPartition, Option<Offset>)>>,
    /// The number of non-transactional sends in flight.
    in_flight: usize,
}

/// Writes a history.
pub struct Recorder<'a> {
    /// The time since the run began.
    pub now: Duration,
    pub progress: Progress,
    cluster: &'a TargetCluster,
    /// Lines that have not been written to the file yet.
    pending: String,
    count: u64,
    processes: BTreeMap<String, Process>,
}

/// Returns the key that identifies a partition in the history.
pub fn key(partition: &TopicPartition) -> String {
    format!("{}/{}", partition.topic, partition.partition)
}

/// Formats a record's value. `1.0#17` is the 17th record of the first producer before any restart.
fn name(value: Value) -> String {
    format!("{}.{}#{}", value.load(), value.producer() % Value::INCARNATIONS, value.n())
}

fn send(partition: &TopicPartition, offset: Option<Offset>, value: Value) -> Json {
    json!(["send", key(partition), offset, name(value)])
}

impl<'a> Recorder<'a> {
    pub fn new(cluster: &'a TargetCluster) -> Self {
        let pending = format!("{}\n", cluster.header());
        Recorder {
            now: Duration::ZERO,
            progress: Progress::default(),
            cluster,
            pending,
            count: 0,
            processes: BTreeMap::new(),
        }
    }

    /// Writes the pending lines. Only whole lines are written, so a killed run leaves a valid history.
    pub fn flush(&mut self, file: &mut dyn Write) -> io::Result<()> {
        file.write_all(std::mem::take(&mut self.pending).as_bytes())
    }

    pub fn line(&mut self, kind: &str, mut line: Json) {
        line["kind"] = kind.into();
        line["i"] = self.count.into();
        line["t"] = (self.now.as_nanos() as u64).into();
        self.count += 1;
        self.pending += &format!("{line}\n");
    }

    /// Returns whether the client has a send in flight.
    pub fn has_in_flight(&self, client: &Client) -> bool {
        client.is_running()
            && self.processes.get(&client.process()).is_some_and(|process| process.in_flight > 0)
    }

    /// Records the transactions that are still open as having an unknown outcome.
    pub fn close_open_transactions(&mut self) {
        for process in self.processes.keys().cloned().collect::<Vec<_>>() {
            self.end_transaction(&process, None);
        }
    }

    pub fn record(&mut self, client: &Client, event: HistoryEvent) {
        let process_name = client.process();
        let process = self.processes.entry(process_name.clone()).or_default();
        let prefix = &self.cluster.prefix;
        let planned = |partition: &TopicPartition| {
            TopicPartition::new(
                partition.topic.strip_prefix(prefix).unwrap_or(&partition.topic),
                partition.partition,
            )
        };
        match event {
            HistoryEvent::Sent { partition, values } => {
                for value in values.iter() {
                    self.sent(&process_name, planned(&partition), value);
                }
            }
            HistoryEvent::Acked { partition, base_offset, values, .. } => {
                let partition = planned(&partition);
                *self.progress.acked.entry(partition.topic.to_string()).or_default() += values.len() as i64;
                // With acks=0 there is no response.
                let ty = if base_offset.is_some() { "ok" } else { "info" };
                for (n, value) in (0..).zip(values) {
                    let offset = base_offset.filter(|base| *base >= 0).map(|base| base.saturating_add(n));
                    self.on_send_result(&process_name, &partition, offset, value, json!({"ty": ty}));
                }
            }
            HistoryEvent::Failed { partition, is_definite, error, values, .. } => {
                let line = json!({"ty": if is_definite { "fail" } else { "info" }, "err": error.to_string()});
                for value in values {
                    self.on_send_result(&process_name, &planned(&partition), None, value, line.clone());
                }
            }
            HistoryEvent::TransactionBegun => {
                process.transaction = Some(BTreeMap::new());
                self.line("op", json!({"p": process_name, "ty": "invoke", "f": "txn", "call": "txn"}));
            }
            HistoryEvent::TransactionEnded { is_committed } => {
                self.end_transaction(&process_name, is_committed)
            }
            HistoryEvent::Polled { partition, records, .. } => {
                let records: Vec<_> =
                    records.into_iter().map(|(offset, value)| (offset, name(value))).collect();
                self.record_consumer_op(
                    client,
                    json!({"f": "poll", "mops": [["poll", {key(&planned(&partition)): records}]]}),
                );
            }
            HistoryEvent::Positioned { partition, offset, reason } => {
                let partition = planned(&partition);
                let is_log_start =
                    client.role == Role::Verifier && reason != PositionReason::TruncationDetected;
                if is_log_start && self.cluster.may_delete(&partition.topic, self.now) {
                    self.line("retention", json!({"key": key(&partition), "log_start": offset}));
                }
                self.record_consumer_op(
                    client,
                    json!({"f": "seek", "offsets": {key(&partition): offset}, "why": format!("{reason:?}")}),
                );
            }
            HistoryEvent::OffsetsCommitted { offsets, .. } => {
                let offsets: BTreeMap<_, _> =
                    offsets.iter().map(|(partition, offset)| (key(&planned(partition)), offset)).collect();
                self.record_consumer_op(client, json!({"f": "commit", "offsets": offsets}));
            }
            HistoryEvent::GroupAssigned { generation, .. } => process.generation = Some(generation),
            HistoryEvent::CaughtUp { partition, offset } => {
                self.progress.on_caught_up(client, planned(&partition), offset)
            }
            _ => {}
        }
    }

    fn sent(&mut self, process_name: &str, partition: TopicPartition, value: Value) {
        let process = self.processes.entry(process_name.to_owned()).or_default();
        if let Some(sends) = &mut process.transaction {
            sends.insert(value, (partition, None));
        } else {
            process.in_flight += 1;
            self.line("op", json!({"p": process_name, "ty": "invoke", "f": "send", "call": value.n(), "mops": [send(&partition, None, value)]}));
        }
    }

    /// Records the result of a send, given in `line`. Within a transaction only the transaction's outcome is
    /// recorded.
    fn on_send_result(
        &mut self,
        process_name: &str,
        partition: &TopicPartition,
        offset: Option<Offset>,
        value: Value,
        mut line: Json,
    ) {
        let process = self.processes.entry(process_name.to_owned()).or_default();
        if let Some(sent) = process.transaction.as_mut().and_then(|sends| sends.get_mut(&value)) {
            sent.1 = offset;
        } else if process.in_flight > 0 {
            process.in_flight -= 1;
            self.progress.on_written(partition, offset);
            line["p"] = process_name.into();
            line["f"] = "send".into();
            line["call"] = value.n().into();
            line["mops"] = json!([send(partition, offset, value)]);
            self.line("op", line);
        }
    }

    fn end_transaction(&mut self, process_name: &str, is_committed: Option<bool>) {
        let Some(sends) = self.processes.get_mut(process_name).and_then(|process| process.transaction.take())
        else {
            return;
        };
        if is_committed == Some(true) {
            for (partition, offset) in sends.values() {
                self.progress.on_written(partition, *offset);
            }
        }
        let ty = is_committed.map_or("info", |committed| if committed { "ok" } else { "fail" });
        let mops: Vec<_> =
            sends.iter().map(|(value, (partition, offset))| send(partition, *offset, *value)).collect();
        self.line("op", json!({"p": process_name, "ty": ty, "f": "txn", "call": "txn", "mops": mops}));
    }

    /// Records a consumer operation as a completion without an invocation: consumers prefetch, so its start
    /// time is unknown.
    fn record_consumer_op(&mut self, client: &Client, mut line: Json) {
        let process_name = client.process();
        if let Role::Member { group } = &client.role {
            line["group"] = json!(group);
            line["gen"] = json!(self.processes[&process_name].generation);
        }
        line["p"] = process_name.into();
        line["ty"] = "ok".into();
        self.line("op", line);
    }
}
