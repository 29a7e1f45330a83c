//! Reads a ksqlDB script, and derives records that fit the columns of its sources.

use std::path::Path;

use serde_json::json;
use streams::format::{Encoding, Schema};
use streams::{Column, Script, Type};
use toml_edit::{Array, InlineTable, Table, Value};

use crate::init::application::{Application, Source};
use crate::init::write::{sanitize, set_dotted};
use crate::init::{ClusterDescription, FileError};

/// The number of keys. Strings and integers in values are keys too, so that joins find matches.
const KEYS: u32 = 10;

/// The number of values of a column that is not an integer.
const SAMPLES: u32 = 4;

/// Returns whether a file's name is that of a script.
pub fn is_script(name: &str) -> bool {
    Path::new(name)
        .extension()
        .is_some_and(|end| ["sql", "ksql"].iter().any(|extension| end.eq_ignore_ascii_case(extension)))
}

/// Adds the script as an application that has the name of its file.
pub fn read(description: &mut ClusterDescription, name: &str, text: &str) -> Result<(), FileError> {
    if description.application.is_some() {
        return Err(FileError::Unsupported {
            what: "a second SQL script",
            remedy: "join the scripts in one file",
        });
    }
    let script = streams::compile(text, &[]).map_err(|mut errors| {
        let error = errors.remove(0);
        let line = text.bytes().take(error.span.start).filter(|byte| *byte == b'\n').count() + 1;
        FileError::Sql { line, message: error.message, help: error.help }
    })?;
    let name = sanitize(&Path::new(name).file_stem().unwrap_or_default().to_string_lossy());
    description.application = Some(Application { name, sql: text.to_owned(), sources: sources(&script)? });
    Ok(())
}

/// Returns the relations that a query reads and none writes.
fn sources(script: &Script) -> Result<Vec<Source>, FileError> {
    let is_source = |id: usize| {
        script.queries.iter().any(|query| query.inputs().any(|input| input == id))
            && script.queries.iter().all(|query| query.into != id)
    };
    let relations = script.relations.iter().enumerate().filter(|(id, _)| is_source(*id));
    relations
        .map(|(_, relation)| {
            let records = producer_settings(&relation.schema)
                .map_err(|what| FileError::Records { relation: relation.name.clone(), what })?;
            Ok(Source {
                topic: relation.topic.clone(),
                partitions: relation.partitions.map(|count| count as usize),
                replication_factor: relation.replicas.map(|count| count as usize),
                records,
            })
        })
        .collect()
}

/// Returns the keys of a `[[producer]]` whose records fit a schema, or what a producer cannot write.
fn producer_settings(schema: &Schema) -> Result<Table, &'static str> {
    if !schema.value_encoding.is_object() {
        return Err("values that are not JSON objects");
    }
    let time_column = match &schema.timestamp {
        Some(column) if column.pattern.is_some() => return Err("a TIMESTAMP_FORMAT"),
        Some(column) => Some(column.index.checked_sub(schema.keys.len()).ok_or("a TIMESTAMP in the key")?),
        None => None,
    };
    let mut table = Table::from_iter([("keys", inline! { "dist" = "uniform", "n" = i64::from(KEYS) })]);
    table.extend(key_format(schema)?.map(|format| ("key_format", format)));
    for (index, Column { name, kind }) in schema.values.iter().enumerate() {
        let field = if time_column == Some(index) { values(&Type::Timestamp) } else { values(kind) };
        set_dotted(&mut table, &["values", name], field);
    }
    Ok(table)
}

/// Returns the `key_format` that the key columns need, or `None` if the default fits.
fn key_format(schema: &Schema) -> Result<Option<String>, &'static str> {
    let field = |column: &Column, quote: &str| match column.kind {
        Type::String => Ok(format!("{quote}k{{n}}{quote}")),
        Type::Int | Type::Bigint => Ok("{n}".to_owned()),
        _ => Err("keys of other types than STRING, INT and BIGINT"),
    };
    let member = |column: &Column| Ok(format!("{}:{}", json!(column.name), field(column, "\"")?));
    let format = if schema.is_windowed {
        return Err("windowed keys");
    } else {
        match (schema.key_encoding, &schema.keys[..]) {
            (_, []) => return Ok(None),
            (encoding, all @ [_, _, ..]) if encoding.is_object() => {
                format!("{{{}}}", all.iter().map(member).collect::<Result<Vec<_>, &str>>()?.join(","))
            }
            (Encoding::Delimited(delimiter), all) => all
                .iter()
                .map(|column| field(column, ""))
                .collect::<Result<Vec<_>, _>>()?
                .join(&delimiter.to_string()),
            (_, [only, ..]) => field(only, "")?,
        }
    };
    Ok(Some(format).filter(|format| format != "k{n}"))
}

/// Returns a field of a producer's `values` for a column.
fn values(kind: &Type) -> Value {
    match kind {
        Type::Int | Type::Bigint => inline! { "uniform" = Array::from_iter([0, i64::from(KEYS - 1)]) }.into(),
        Type::Timestamp => inline! { "record" = "timestamp" }.into(),
        Type::Boolean => Value::from_iter([true, false]),
        _ => (0..SAMPLES).map(|digit| sample(kind, digit)).collect(),
    }
}

/// Returns a value of a type that is made from a digit.
fn sample(kind: &Type, digit: u32) -> Value {
    match kind {
        Type::Boolean => digit.is_multiple_of(2).into(),
        Type::Decimal { scale: 1.., .. } => (f64::from(digit) / 10.0).into(),
        Type::Double => (f64::from(digit) + 0.5).into(),
        Type::String => format!("k{digit}").into(),
        Type::Bytes => format!("AAA{digit}").into(),
        Type::Array(element) => Value::from_iter([sample(element, digit)]),
        Type::Map(_, value) => InlineTable::from_iter([(format!("k{digit}"), sample(value, digit))]).into(),
        Type::Struct(fields) => {
            fields.iter().map(|column| (&*column.name, sample(&column.kind, digit))).collect()
        }
        _ => i64::from(digit).into(),
    }
}
