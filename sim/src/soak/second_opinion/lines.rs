//! Writes collected operations as JSON lines (`docs/reference/histories.md`).
//!
//! The lines are formatted directly, because building `serde_json` values would cost more than checking them.
//! No name needs escaping in the plans that soak generates.

use std::fmt::{self, Write as _};

use broker::ids::Offset;
use serde_json::{Map, json};

use super::collector::{Collector, Entry, Read, Send};
use super::keys::KeyId;
use crate::history::Value;
use crate::run::FinalState;

/// Returns the history of a run.
pub fn write(run: &Collector, ending: &FinalState) -> String {
    let mut lines = Lines { run, is_visible: visible_writes(run), text: String::new() };
    lines.all(ending).expect("writing to a string cannot fail");
    lines.text
}

/// Says for each write whether its records stay in the polls of `read_uncommitted` consumers.
///
/// A history has one isolation level and a run can have both. So the history is checked as `read_committed`,
/// and the other consumers' polls keep the records of a transaction only if it is known to have committed.
fn visible_writes(run: &Collector) -> Vec<bool> {
    let mut is_visible: Vec<bool> =
        run.writes.iter().map(|write| !write.is_transaction || write.is_ok == Some(true)).collect();
    if is_visible.contains(&false) {
        for entry in &run.entries {
            if let Entry::Read { process, read: Read::Poll(records), .. } = entry
                && run.processes[*process].is_read_committed
            {
                let sends = records.iter().filter_map(|(_, value)| send_of(run, *value));
                for send in sends {
                    is_visible[send.write] = true;
                }
            }
        }
    }
    is_visible
}

fn send_of(run: &Collector, value: Value) -> Option<&Send> {
    run.by_value.get(&value).map(|send| &run.sends[*send])
}

struct Lines<'a> {
    run: &'a Collector,
    is_visible: Vec<bool>,
    text: String,
}

impl Lines<'_> {
    fn all(&mut self, ending: &FinalState) -> fmt::Result {
        let run = self.run;
        let (mut keys, mut ends) = (Map::new(), Map::new());
        for key in &run.keys.all {
            // As in a compacted log, any record of a deleted topic may be missing.
            let is_deleted = run.keys.deleted.contains(&key.log.topic_id);
            keys.insert(key.name.clone(), json!({"compacted": key.is_compacted || is_deleted}));
            // Consumers have read a log to its end only if the run settled and the partition has a leader.
            let is_read = ending.is_settled && !is_deleted && ending.logs.contains_key(&key.log.partition);
            if is_read {
                ends.extend(key.end.map(|end| (key.name.clone(), end.into())));
            }
        }
        // Every change of position is recorded as a seek, so group members get no allowance for rebalances.
        let header =
            json!({"kind": "header", "has_end": true, "keys": keys, "options": {"sub_via": "assign"}});
        writeln!(self.text, "{header}")?;
        run.entries.iter().try_for_each(|entry| self.entry(entry))?;
        let mut open = (0..run.writes.len()).filter(|write| !run.writes[*write].is_completed);
        open.try_for_each(|write| self.entry(&Entry::Complete(write)))?;
        writeln!(self.text, "{}", json!({"kind": "end", "log_end": ends}))
    }

    fn entry(&mut self, entry: &Entry) -> fmt::Result {
        let run = self.run;
        match entry {
            Entry::Invoke(write) => self.begin_write(*write, "invoke")?,
            Entry::Complete(number) => {
                let write = &run.writes[*number];
                self.begin_write(
                    *number,
                    write.is_ok.map_or("info", |is_ok| if is_ok { "ok" } else { "fail" }),
                )?;
                self.text += r#","mops":["#;
                for send in write.sends.iter().map(|send| &run.sends[*send]) {
                    let (key, offset) = (&run.keys.all[send.key].name, send.offset.unwrap_or(-1));
                    write!(self.text, r#"["send","{key}",{offset},{}],"#, send.value.0)?;
                }
                self.end_list();
            }
            Entry::Read { process, group, key, read } => {
                if let Read::Poll(records) = read {
                    self.sends_to_other_incarnations(*key, records)?;
                }
                write!(self.text, r#"{{"p":"{}","ty":"ok","#, run.processes[*process].name)?;
                if let Some((group, generation)) = group {
                    write!(self.text, r#""group":"{group}","gen":{generation},"#)?;
                }
                self.read(&run.keys.all[*key].name, read, run.processes[*process].is_read_committed)?;
            }
            Entry::LogStart(key, offset) => {
                let key = &run.keys.all[*key].name;
                write!(self.text, r#"{{"kind":"retention","key":"{key}","log_start":{offset}"#)?;
            }
        }
        self.text += "}\n";
        Ok(())
    }

    fn begin_write(&mut self, number: usize, outcome: &str) -> fmt::Result {
        let write = &self.run.writes[number];
        let process = &self.run.processes[write.process].name;
        let function = if write.is_transaction { "txn" } else { "send" };
        write!(self.text, r#"{{"p":"{process}","ty":"{outcome}","f":"{function}","call":{number}"#)
    }

    fn read(&mut self, key: &str, read: &Read, is_read_committed: bool) -> fmt::Result {
        match read {
            Read::Seek(offset) => write!(self.text, r#""f":"seek","offsets":{{"{key}":{offset}}}"#),
            Read::Commit(offset) => write!(self.text, r#""f":"commit","offsets":{{"{key}":{offset}}}"#),
            Read::Poll(records) => {
                write!(self.text, r#""f":"poll","mops":[["poll",{{"{key}":["#)?;
                for (offset, value) in records {
                    if is_read_committed
                        || send_of(self.run, *value).is_none_or(|send| self.is_visible[send.write])
                    {
                        write!(self.text, "[{offset},{}],", value.0)?;
                    }
                }
                self.end_list();
                self.text += "}]]";
                Ok(())
            }
        }
    }

    /// A producer that retries while its topic is re-created can write a record to both incarnations, and
    /// gets one result. For a record that is read from the other incarnation, adds a send with an unknown
    /// outcome.
    fn sends_to_other_incarnations(&mut self, key: KeyId, records: &[(Offset, Value)]) -> fmt::Result {
        let (run, keys) = (self.run, &self.run.keys.all);
        if run.keys.deleted.is_empty() {
            return Ok(());
        }
        for send in records.iter().filter_map(|(_, value)| send_of(run, *value)) {
            if send.key != key && keys[send.key].log.partition == keys[key].log.partition {
                let (key, value) = (&keys[key].name, send.value.0);
                let mops = format!(r#"[["send","{key}",null,{value}]]"#);
                writeln!(self.text, r#"{{"p":"retry","ty":"info","f":"send","call":0,"mops":{mops}}}"#)?;
            }
        }
        Ok(())
    }

    /// Closes a list whose items each end with a comma.
    fn end_list(&mut self) {
        self.text.truncate(self.text.trim_end_matches(',').len());
        self.text.push(']');
    }
}
