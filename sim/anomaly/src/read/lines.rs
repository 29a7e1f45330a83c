//! Interprets each kind of history line. Error messages include how to fix the problem.

use std::collections::BTreeMap;

use ahash::AHashMap;

use super::HistoryError;
use super::names::Interner;
use super::tape::Item;
use crate::model::{Event, Function, History, Name, Observation, Op, OperationOutcome};

const NO_OPERATION: &str = "not a history operation: expected a map with :process, :type and :f (in JSON: p, ty and f); \
                            from a Jepsen run, use history.edn";

/// The fields of a line, which may use this project's names or Jepsen's.
#[derive(Default)]
struct Fields<'a> {
    kind: Option<Item<'a>>,
    version: Option<Item<'a>>,
    index: Option<Item<'a>>,
    time: Option<Item<'a>>,
    process: Option<Item<'a>>,
    call: Option<Item<'a>>,
    outcome: Option<Item<'a>>,
    function: Option<Item<'a>>,
    value: Option<Item<'a>>,
    keys: Option<Item<'a>>,
    offsets: Option<Item<'a>>,
    rebalances: Option<Item<'a>>,
    seeks_to_beginning: Option<Item<'a>>,
    group: Option<Item<'a>>,
    generation: Option<Item<'a>>,
    /// The name of the first unknown field that has a list or a map.
    unread: Option<&'a str>,
}

impl<'a> Fields<'a> {
    fn of(line: Item<'a>) -> Self {
        let mut fields = Fields::default();
        for (name, value) in line.entries().filter(|(_, value)| line.is_map() && !value.is_nil()) {
            let field = match name.text().unwrap_or_default() {
                "kind" => &mut fields.kind,
                "v" => &mut fields.version,
                "i" | "index" => &mut fields.index,
                "t" | "time" => &mut fields.time,
                "p" | "process" => &mut fields.process,
                "call" => &mut fields.call,
                "ty" | "type" => &mut fields.outcome,
                "f" => &mut fields.function,
                "mops" | "value" => &mut fields.value,
                "keys" => &mut fields.keys,
                "offsets" => &mut fields.offsets,
                "rebalance" | "rebalance-log" => &mut fields.rebalances,
                "seek_to_beginning" | "seek-to-beginning?" => &mut fields.seeks_to_beginning,
                "group" => &mut fields.group,
                "gen" => &mut fields.generation,
                unknown => {
                    fields.unread = fields.unread.or((value.is_list() || value.is_map()).then_some(unknown));
                    continue;
                }
            };
            *field = Some(value);
        }
        fields
    }
}

/// Returns the name of a field that lists sends or polls.
fn field_with_records<'a>(line: Item<'a>) -> Option<&'a str> {
    let is_record = |item: Item<'_>| {
        item.is_list() && matches!(item.items().next().and_then(Item::text), Some("send" | "poll"))
    };
    let mut fields = line.entries().filter(|(_, value)| line.is_map() && value.is_list());
    fields.find(|(_, value)| value.items().any(is_record))?.0.text()
}

/// Fails if an operation has its records, keys or offsets in a field that would be ignored. `word` names its function.
fn check_fields_are_read(
    line: Item<'_>,
    fields: &Fields<'_>,
    function: Function,
    word: &str,
    outcome: Option<OperationOutcome>,
) -> Result<(), String> {
    let (content, expected) = match function {
        Function::Send | Function::Poll | Function::Txn => (fields.value, "mops"),
        _ if field_with_records(line).is_some() => {
            return Err(format!(
                "the records of this `{word}` would be ignored: move them to a send, poll or txn"
            ));
        }
        Function::Assign | Function::Subscribe => (fields.keys.or(fields.value), "keys"),
        Function::Seek | Function::Commit => (fields.offsets.or(fields.value), "offsets"),
    };
    // An operation that has not succeeded may have a description of its error instead.
    let unread = fields.unread.filter(|_| outcome == Some(OperationOutcome::Ok));
    match field_with_records(line).or(unread).filter(|_| content.is_none()) {
        Some(name) => Err(format!(
            "this `{word}` has no {expected}, because the field `{name}` is unknown: call it {expected}"
        )),
        None => Ok(()),
    }
}

/// Builds a history line by line.
#[derive(Default)]
pub struct Reader {
    names: Interner,
    ignores_times: bool,
    /// The latest timestamp and its line number.
    clock: Option<(i64, usize)>,
    /// The invoked operations that are not complete yet, by process and call id.
    open: AHashMap<(Name, Option<Name>), usize>,
    /// The number of history lines read so far that describe a client operation or an injected fault.
    count: i64,
    /// Unknown operation types, each with the first line on which it occurs.
    unknown_functions: BTreeMap<String, usize>,
}

impl Reader {
    pub fn new(ignores_times: bool) -> Self {
        Reader { ignores_times, ..Reader::default() }
    }

    pub fn line(&mut self, item: Item<'_>, line: usize) -> Result<(), String> {
        let fields = Fields::of(item);
        if fields.version.is_some_and(|version| version.number() != Some(1)) {
            return Err("this version of kafkasim only reads histories with \"v\":1; use a newer one".into());
        }
        match fields.kind.and_then(Item::text).unwrap_or("op") {
            "op" => self.event(item, &fields, line)?,
            "header" => self.header(item)?,
            "retention" => self.retention(item)?,
            "end" => self.end(item, &fields)?,
            "fault" => self.names.history.faults += 1,
            kind if field_with_records(item).is_some() => {
                return Err(format!(
                    "the kind `{kind}` is unknown, so its records would be ignored: call it op"
                ));
            }
            _ => self.names.history.ignored_lines += 1,
        }
        Ok(())
    }

    pub fn finish(self) -> Result<History, HistoryError> {
        let history = self.names.history;
        match self.unknown_functions.into_iter().min_by_key(|(_, line)| *line) {
            Some((name, line)) if history.ops.is_empty() => {
                let what = format!(
                    "the history has no sends or polls, and `{name}` is unknown; only histories of Jepsen's Kafka workload can be checked"
                );
                Err(HistoryError { line, what })
            }
            _ => Ok(history),
        }
    }

    fn header(&mut self, item: Item<'_>) -> Result<(), &'static str> {
        let history = &mut self.names.history;
        if !history.events.is_empty() {
            return Err(
                "a header follows operations; if this file holds two histories, check each separately",
            );
        }
        let option = |name| item.get("options")?.get(name);
        if let Some(ways) = option("sub_via") {
            let ways: Vec<&str> = ways.items().chain([ways]).filter_map(Item::text).collect();
            if ways.iter().any(|way| !["assign", "subscribe"].contains(way)) {
                return Err("sub_via must be \"assign\", \"subscribe\" or a list of them");
            }
            history.options.subscribes = Some(ways.contains(&"subscribe"));
        }
        history.options.has_ww_deps = option("ww_deps").is_some_and(Item::is_true);
        history.options.has_transactions = option("txn").map(Item::is_true);
        history.options.reads_uncommitted = match option("isolation").map(Item::text) {
            None | Some(Some("read_committed")) => false,
            Some(Some("read_uncommitted")) => true,
            _ => return Err("isolation must be \"read_committed\" or \"read_uncommitted\""),
        };
        history.reports_log_ends = item.get("has_end").is_some_and(Item::is_true);
        history.is_truncated = history.reports_log_ends;
        for (key, about) in item.get("keys").into_iter().flat_map(Item::entries) {
            let key = self.names.key(key)?;
            let key = &mut self.names.history.keys[key];
            key.is_compacted = about.get("compacted").is_some_and(Item::is_true);
            let permits = about.get("permits").into_iter().flat_map(Item::entries);
            key.permits = permits
                .filter_map(|(what, cause)| Some((what.text()?.into(), cause.text()?.into())))
                .collect();
        }
        Ok(())
    }

    fn retention(&mut self, item: Item<'_>) -> Result<(), &'static str> {
        let reported = item.get("key").zip(item.get("log_start").and_then(Item::number));
        let (key, start) = reported.ok_or("a retention line needs \"key\" and \"log_start\"")?;
        let key = self.names.key(key)?;
        let History { keys, events, .. } = &mut self.names.history;
        if keys[key].log_starts.last().is_none_or(|(_, before)| *before < start) {
            keys[key].log_starts.push((events.len(), start));
        }
        Ok(())
    }

    fn end(&mut self, item: Item<'_>, fields: &Fields<'_>) -> Result<(), String> {
        if let Some(name) = fields.unread.filter(|name| *name != "unsure" && item.get("log_end").is_none()) {
            return Err(format!(
                "this `end` has no offsets, because the field `{name}` is unknown: call it log_end"
            ));
        }
        let ends = item.get("log_end").map(|ends| self.names.offsets(ends)).transpose()?;
        let history = &mut self.names.history;
        for (key, end) in ends.into_iter().flatten() {
            history.keys[key].log_end = Some(end);
        }
        let unsure = item.get("unsure").into_iter().flat_map(Item::items);
        history.inconclusive_reasons.extend(unsure.filter_map(Item::text).map(str::to_owned));
        history.is_truncated = false;
        Ok(())
    }

    fn event(&mut self, item: Item<'_>, fields: &Fields<'_>, line: usize) -> Result<(), String> {
        let (process, outcome) = fields.process.zip(fields.outcome).ok_or(NO_OPERATION)?;
        let index = fields.index.and_then(Item::number).unwrap_or(self.count);
        self.count += 1;
        if process.text() == Some("nemesis") {
            self.names.history.faults += 1;
            return Ok(());
        }
        let outcome = match outcome.text() {
            Some("invoke") => None,
            Some("ok") => Some(OperationOutcome::Ok),
            Some("fail") => Some(OperationOutcome::Fail),
            Some("info") => Some(OperationOutcome::Info),
            _ => return Err("the type of an operation must be invoke, ok, fail or info".into()),
        };
        self.check_time(fields.time, line)?;
        let word = fields.function.and_then(Item::text).ok_or(NO_OPERATION)?;
        let Some(function) = self.function(word, line) else {
            if field_with_records(item).is_some() {
                return Err(format!(
                    "`{word}` is unknown, so its records would be ignored: call it send, poll or txn"
                ));
            }
            self.names.history.ignored_lines += 1;
            return Ok(());
        };
        check_fields_are_read(item, fields, function, word, outcome)?;
        let event = Some(self.names.history.events.len());
        let call = fields.call.map(|call| self.names.name(call)).transpose()?;
        let mut op = Op {
            process: self.names.name(process)?,
            function,
            outcome: outcome.unwrap_or(OperationOutcome::Info),
            invoked: if outcome.is_none() { event } else { None },
            completed: if outcome.is_some() { event } else { None },
            is_pipelined: call.is_some(),
            sends: Vec::new(),
            reads: Vec::new(),
            keys: Vec::new(),
            seeks_to_beginning: fields.seeks_to_beginning.is_some_and(Item::is_true),
            offsets: Vec::new(),
            group: fields.group.map(|group| self.names.name(group)).transpose()?,
            generation: fields.generation.and_then(Item::number),
        };
        self.fill(&mut op, fields)?;
        let op = self.pair(op, call)?;
        if function == Function::Send && outcome.is_some() && self.names.history.ops[op].sends.is_empty() {
            return Err(
                "this `send` has no record: give it mops, such as [[\"send\", KEY, OFFSET, VALUE]]".into()
            );
        }
        self.names.history.events.push(Event { op, index, line });
        Ok(())
    }

    /// Parses an operation type. Returns `None` if it is unknown or does not concern records.
    fn function(&mut self, word: &str, line: usize) -> Option<Function> {
        Some(match word {
            "send" => Function::Send,
            "poll" => Function::Poll,
            "txn" => Function::Txn,
            "assign" => Function::Assign,
            "subscribe" => Function::Subscribe,
            "seek" => Function::Seek,
            "commit" => Function::Commit,
            "crash" | "debug-topic-partitions" => return None,
            _ => {
                self.unknown_functions.entry(word.to_owned()).or_insert(line);
                return None;
            }
        })
    }

    fn check_time(&mut self, time: Option<Item<'_>>, line: usize) -> Result<(), String> {
        if self.ignores_times {
            return Ok(());
        }
        let Some(time) = time else { return Ok(()) };
        let time = time.number().ok_or("a timestamp must be an integer number of nanoseconds")?;
        // Jepsen writes -1 if there is no timestamp.
        if time == -1 {
            return Ok(());
        }
        match self.clock.replace((time, line)) {
            Some((before, at)) if time < before => Err(format!(
                "time runs backwards: {time} after {before} in line {at}; take all times from one clock and sort the lines by them, \
                 or pass --ignore-times if the order of the lines is right"
            )),
            _ => Ok(()),
        }
    }

    fn fill(&mut self, op: &mut Op, fields: &Fields<'_>) -> Result<(), &'static str> {
        let mut offsets = fields.offsets;
        let mut lists = Vec::new();
        match op.function {
            Function::Send | Function::Poll | Function::Txn => {
                fields.value.map(|list| self.names.micro_ops(list, op)).transpose()?;
                let rebalances = fields.rebalances.into_iter().flat_map(Item::items);
                lists.extend(rebalances.filter_map(|rebalance| rebalance.get("keys")));
            }
            Function::Assign | Function::Subscribe => lists.extend(fields.keys.or(fields.value)),
            Function::Seek | Function::Commit => {
                offsets = offsets.or(fields.value.filter(|value| value.is_map()))
            }
        }
        for list in lists {
            if !list.is_list() {
                return Err("expected keys as a list");
            }
            for key in list.items() {
                op.keys.push(self.names.key(key)?);
            }
        }
        op.keys.sort_unstable();
        op.offsets = offsets.map(|map| self.names.offsets(map)).transpose()?.unwrap_or_default();
        Ok(())
    }

    /// Adds a new operation, or completes the matching invoked one. Returns the operation's index.
    fn pair(&mut self, op: Op, call: Option<Name>) -> Result<usize, String> {
        let history = &mut self.names.history;
        let Some(number) = self.open.remove(&(op.process, call)) else {
            if op.invoked.is_some() {
                self.open.insert((op.process, call), history.ops.len());
            }
            history.ops.push(op);
            return Ok(history.ops.len() - 1);
        };
        let invocation = &history.ops[number];
        let is_same =
            invocation.function == op.function || (invocation.sends_or_polls() && op.sends_or_polls());
        if op.invoked.is_some() || !is_same {
            let name = history.text(op.process);
            let line = history.events[invocation.last_event()].line;
            return Err(format!(
                "client {name} has not completed its operation of line {line}: give each client a unique name, or give \
                 each overlapping operation of one client its own \"call\""
            ));
        }
        let is_sent =
            |seen: Observation| history.seen(&op.sends).any(|reported| reported.record == seen.record);
        let lists_records = op.is_ok() && !(op.sends.is_empty() && op.reads.is_empty());
        if lists_records && !history.seen(&invocation.sends).all(is_sent) {
            let line = history.events[invocation.last_event()].line;
            return Err(format!(
                "this ok line lacks a value that its invoke in line {line} produces: list the same keys and \
                 values in both lines"
            ));
        }
        complete(&mut history.ops[number], op);
        Ok(number)
    }
}

/// Merges a completion into its invocation. Fields that the completion omits keep the invocation's values.
fn complete(op: &mut Op, completion: Op) {
    fn keep<T>(current: &mut Vec<T>, before: Vec<T>) {
        if current.is_empty() {
            *current = before;
        }
    }
    let invocation = std::mem::replace(op, completion);
    op.invoked = invocation.invoked;
    op.seeks_to_beginning |= invocation.seeks_to_beginning;
    op.group = op.group.or(invocation.group);
    op.generation = op.generation.or(invocation.generation);
    keep(&mut op.sends, invocation.sends);
    keep(&mut op.keys, invocation.keys);
    keep(&mut op.offsets, invocation.offsets);
}
