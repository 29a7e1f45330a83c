//! `kafkasim sql`: runs ksqlDB statements on records in files, without a cluster.

use std::path::{Path, PathBuf};

use broker::collections::{VecMap, sort_by_key};
use clap::Args;
use scenarios::Report;
use serde_json::{Value as Json, json};
use streams::driver::Driver;
use streams::format::{self, Column, RawRecord, Schema, to_json};
use streams::query::{Relation, Script};
use streams::topology::{TopicId, Topology};
use streams::value::{Record, Type};

use super::args::Format;
use super::screen::Screen;
use super::{Exit, Failure};
use crate::language::sql_diagnostic;

const HELP: &str = "\
Evaluates the statements as Kafka Streams would.

Example:
  kafkasim sql 'SELECT shop, SUM(amount) FROM orders GROUP BY shop' --topic-file orders.jsonl";

/// The arguments of `sql`.
#[derive(Debug, Args)]
#[command(arg_required_else_help = true, after_help = HELP)]
pub struct SqlArgs {
    /// Statements in ksqlDB's dialect. An undeclared topic is a stream with the column ROWKEY and a
    /// column for each JSON field, or ROWVAL if its values are plain text.
    #[arg(allow_hyphen_values = true)]
    pub statements: String,
    /// A file of JSON lines, each a value or an object with "topic", "key", "value" and "timestamp". The
    /// topic defaults to the file name. Several files are merged by timestamp (repeatable).
    #[arg(long, value_name = "FILE", required = true)]
    pub topic_file: Vec<PathBuf>,
    /// Stop after this many input records; pull queries see the tables at that point.
    #[arg(long, value_name = "N")]
    pub until: Option<usize>,
    /// The output format: `human`, or `json` for one line per record.
    #[arg(long, value_enum, hide_possible_values = true, default_value_t = Format::Human)]
    pub format: Format,
}

/// The fields of an object that describes a whole record. An object with any other field is a record's
/// value.
const ENVELOPE: [&str; 8] = ["topic", "key", "value", "timestamp", "partition", "offset", "headers", "n"];

/// One record of a file.
struct Line {
    /// The location of the input record, as `file:line`.
    place: String,
    topic: String,
    raw: RawRecord,
    /// The highest record timestamp in the input file up to this record, in milliseconds.
    time: i64,
}

/// An output record, with the number of the input record that caused it (from 1) and its topic.
type OutputRecord = (usize, TopicId, Record);

/// Prints the records that the queries write and the results of pull queries. If there are pull queries,
/// intermediate topics are omitted.
pub fn sql(args: &SqlArgs, screen: &Screen) -> Result<Exit, Failure> {
    let mut lines = Vec::new();
    for path in &args.topic_file {
        lines.extend(read(path)?);
    }
    sort_by_key(&mut lines, |line| line.time);
    let script = streams::sql::compile(&args.statements, &infer_streams(&lines)).map_err(|errors| {
        Failure::diagnostics(vec![Report::new(
            "sql",
            &args.statements,
            errors.into_iter().map(sql_diagnostic).collect(),
        )])
    })?;
    let topology = Topology::new("sql", script);
    if let Some(line) =
        lines.first().filter(|_| lines.iter().all(|line| topology.find(&line.topic).is_none()))
    {
        let why = format!(
            "{}: no statement reads the topic {1}; write WITH (kafka_topic='{1}')",
            line.place, line.topic
        );
        return Err(Failure::new(Exit::ScenarioInvalid, why));
    }
    let (mut driver, mut written) = (Driver::new(&topology), Vec::new());
    for (n, line) in (1..).zip(lines).take(args.until.unwrap_or(usize::MAX)) {
        let Some(topic) = topology.find(&line.topic) else { continue };
        let results = driver.pipe(topic, line.raw);
        if results.is_empty() {
            eprintln!(
                "kafkasim: {}: skipped a record that does not match the columns of {}",
                line.place, line.topic
            );
        }
        let declared = results.into_iter().filter(|(topic, _)| *topic < topology.script.relations.len());
        written.extend(declared.map(|(topic, record)| (n, topic, record)));
    }
    screen.print(
        &(changes(&topology, &written, args.format) + &pull_results(&topology.script, &written, args.format)),
    )
}

fn read(path: &Path) -> Result<Vec<Line>, Failure> {
    let text = std::fs::read_to_string(path)
        .map_err(|error| Failure::new(Exit::Io, format!("failed to read {}: {error}", path.display())))?;
    let (name, mut time) = (path.file_stem().unwrap_or_default().to_string_lossy(), 0);
    let bytes = |json: &Json| {
        (!json.is_null()).then(|| json.as_str().map_or_else(|| json.to_string(), str::to_owned).into_bytes())
    };
    let line = |(n, line): (usize, &str)| {
        let place = format!("{}:{n}", path.display());
        let refuse = |why: &str| Failure::new(Exit::ScenarioInvalid, format!("{place}: {why}"));
        let json: Json =
            serde_json::from_str(line).map_err(|_| refuse("invalid JSON; expected one record per line"))?;
        let is_envelope =
            json.get("value").is_some() && ["key", "topic"].iter().any(|field| json.get(field).is_some());
        let own_time = json.get("timestamp").and_then(Json::as_u64).unwrap_or(0);
        let is_envelope = is_envelope
            && json.as_object().is_some_and(|all| all.keys().all(|field| ENVELOPE.contains(&field.as_str())));
        let record = if is_envelope { json } else { json!({ "value": json, "timestamp": own_time }) };
        let timestamp = record.get("timestamp").map_or(Some(0), Json::as_i64).filter(|at| *at >= 0);
        let timestamp =
            timestamp.ok_or_else(|| refuse("expected a timestamp in milliseconds since the Unix epoch"))?;
        time = timestamp.max(time);
        let raw = RawRecord { key: bytes(&record["key"]), value: bytes(&record["value"]), timestamp };
        Ok(Line { place, topic: record["topic"].as_str().unwrap_or(&name).to_owned(), raw, time })
    };
    (1..).zip(text.lines()).filter(|(_, line)| !line.trim().is_empty()).map(line).collect()
}

/// Infers a stream for each topic, with a column for each field that occurs in its records.
fn infer_streams(lines: &[Line]) -> Vec<Relation> {
    let mut topics = VecMap::<&String, Vec<Column>>::new();
    for line in lines {
        let columns = topics.entry(&line.topic).or_default();
        let fields: Option<serde_json::Map<_, _>> =
            line.raw.value.as_ref().and_then(|value| serde_json::from_slice(value).ok());
        for (name, field) in fields.into_iter().flatten() {
            let kind = match field {
                Json::Null => continue,
                Json::Bool(_) => Type::Boolean,
                Json::Number(number) if number.is_i64() => Type::Bigint,
                Json::Number(_) => Type::Double,
                _ => Type::Varchar,
            };
            match columns.iter_mut().find(|column| column.name.eq_ignore_ascii_case(&name)) {
                None => columns.push(Column { name, kind }),
                Some(known) if known.kind == kind => {}
                Some(known)
                    if [known.kind, kind].iter().all(|one| matches!(one, Type::Bigint | Type::Double)) =>
                {
                    known.kind = Type::Double
                }
                Some(known) => known.kind = Type::Varchar,
            }
        }
    }
    let relation = |(name, fields): (&String, Vec<Column>)| {
        let text = |name: &str| vec![Column { name: name.to_owned(), kind: Type::Varchar }];
        let (values, format) = if fields.is_empty() {
            (text("ROWVAL"), format::Format::Kafka)
        } else {
            (fields, format::Format::Json)
        };
        let schema = Schema { keys: text("ROWKEY"), values, format, is_windowed: false, timestamp: None };
        Relation {
            name: name.clone(),
            topic: name.clone(),
            is_table: false,
            schema,
            partitions: None,
            replicas: None,
            span: 0..0,
        }
    };
    topics.into_iter().map(relation).collect()
}

fn changes(topology: &Topology, written: &[OutputRecord], format: Format) -> String {
    let pulls = &topology.script.pulls;
    let is_sink =
        |id: usize| topology.subtopology_of(id).is_none() && pulls.iter().all(|pull| pull.from != id);
    let is_shown = |id: usize| topology.topics[id].is_written && (pulls.is_empty() || is_sink(id));
    let sinks = topology.script.relations.iter().enumerate().filter(|(id, _)| is_shown(*id));
    let section = |(id, Relation { topic, schema, .. }): (usize, &Relation)| {
        let own = written.iter().filter(|(_, topic, _)| *topic == id);
        let line = |(after, _, Record { key, value, timestamp, .. }): &OutputRecord| {
            let mut line = json!({ "after": after, "topic": topic, "key": to_json(&key.value), "value": schema.object(value), "timestamp": timestamp });
            key.window.into_iter().for_each(|window| line["window"] = json!(window));
            format!("{line}\n")
        };
        let row = |(.., Record { key, value, timestamp, .. }): &OutputRecord| {
            let times = [timestamp.to_string()]
                .into_iter()
                .chain(key.window.map(|(start, end)| format!("{start}..{end}")));
            let fields =
                schema.key_fields(key).chain(value.fields().iter().cloned()).map(|field| field.to_string());
            times.chain(fields).chain(value.is_null().then(|| "<TOMBSTONE>".to_owned())).collect()
        };
        let times = ["ROWTIME"].into_iter().chain(schema.is_windowed.then_some("WINDOW")).map(str::to_owned);
        let head = times.chain(schema.keys.iter().chain(&schema.values).map(|column| column.name.clone()));
        match format {
            Format::Json => own.map(line).collect(),
            Format::Human => table(topic, head.collect(), own.map(row)),
        }
    };
    sinks.map(section).collect()
}

fn pull_results(script: &Script, written: &[OutputRecord], format: Format) -> String {
    let sections = script.pulls.iter().map(|pull| {
        let rows = pull.evaluate(
            script,
            written.iter().filter(|(_, topic, _)| *topic == pull.from).map(|(.., record)| record.clone()),
        );
        let rows = rows.iter().map(|row| row.fields().iter());
        match format {
            Format::Json => rows
                .map(|row| format!("{}\n", Json::from_iter(pull.names.iter().zip(row.map(to_json)))))
                .collect(),
            Format::Human => {
                table(&pull.text, pull.names.clone(), rows.map(|row| row.map(ToString::to_string).collect()))
            }
        }
    });
    sections.collect()
}

fn table(title: &str, head: Vec<String>, rows: impl Iterator<Item = Vec<String>>) -> String {
    let rows: Vec<Vec<String>> = [head].into_iter().chain(rows).collect();
    let width = |n: usize| {
        rows.iter().filter_map(|row| row.get(n)).map(|cell| cell.chars().count().min(60)).max().unwrap_or(0)
    };
    let widths: Vec<usize> = (0..=rows[0].len()).map(width).collect();
    let line = |row: &Vec<String>| {
        let cells: String = row.iter().zip(&widths).map(|(cell, width)| format!("  {cell:width$}")).collect();
        format!("{}\n", cells.trim_end().replace(char::is_control, "?"))
    };
    format!("{title}\n{}", rows.iter().map(line).collect::<String>())
}
