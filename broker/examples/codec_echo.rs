//! Decodes and re-encodes the frames and batches on standard input with the broker's codec.
//! `sim/interop/codec` runs this program and compares its output with that of another codec.
//!
//! Each input line gives one output line. Fields are separated by tabs, bytes are hexadecimal, and messages
//! are in `Debug` format.
//!
//! | input | output |
//! |---|---|
//! | `apis` | key, smallest and largest version of every API |
//! | `request FRAME` | the message, and the frame encoded again |
//! | `response KEY VERSION FRAME` | the same |
//! | `stamp BATCH` | its header, and the batch as a leader of epoch 7 keeps it at offset 1000 |
//! | `records BATCH` | its records, and a batch built from them |
//!
//! Input that cannot be decoded gives `error` and the reason.

use std::error::Error;
use std::io::{BufRead, Write};

use bytes::Bytes;
use kafkasim_broker::log::{Batch, BatchBuilder, Record, stamp};
use kafkasim_broker::wire::{self, ApiKey};

fn main() -> Result<(), Box<dyn Error>> {
    let mut responses = std::io::stdout().lock();
    for case in std::io::stdin().lock().lines() {
        match respond(&case?) {
            Ok(fields) => writeln!(responses, "{}", fields.join("\t"))?,
            Err(error) => writeln!(responses, "error\t{error}")?,
        }
        responses.flush()?;
    }
    Ok(())
}

fn respond(case: &str) -> Result<Vec<String>, Box<dyn Error>> {
    let words: Vec<&str> = case.split(' ').collect();
    match words[..] {
        ["apis"] => Ok(vec![apis()]),
        ["request", frame] => {
            let (head, request) = wire::decode_request(from_hex(frame)?)?;
            let client_id = head.client_id.ok_or("a request without client.id")?;
            let again = wire::encode_request(&request, head.api_version, head.correlation_id, &client_id)?;
            Ok(vec![format!("{request:?}"), to_hex(&again)])
        }
        ["response", key, version, frame] => {
            let api_key = ApiKey::from_code(key.parse()?).ok_or("unknown API key")?;
            let version = version.parse()?;
            let (correlation_id, response) = wire::decode_response(api_key, version, from_hex(frame)?)?;
            let again = wire::encode_response(&response, version, correlation_id)?;
            Ok(vec![format!("{response:?}"), to_hex(&again)])
        }
        ["stamp", batch] => {
            let batch = checked(batch)?;
            Ok(vec![format!("{:?}", batch.header), to_hex(&stamp(batch.bytes, 1_000, 7))])
        }
        ["records", batch] => {
            let batch = checked(batch)?;
            let records: Vec<Record> = batch.records().collect::<Result<_, _>>()?;
            Ok(vec![format!("{records:?}"), to_hex(&rebuilt(&batch, &records))])
        }
        _ => Err("no such case".into()),
    }
}

fn apis() -> String {
    let ranges = wire::SUPPORTED.iter().map(|api_key| {
        let (lowest, highest) = wire::versions(*api_key);
        (*api_key as i16, lowest, highest)
    });
    format!("{:?}", ranges.collect::<Vec<_>>())
}

/// Parses bytes that must hold exactly one record batch.
fn checked(batch: &str) -> Result<Batch, Box<dyn Error>> {
    let bytes = from_hex(batch)?;
    let batch = Batch::parse(&bytes)?;
    batch.validate()?;
    if batch.bytes.len() == bytes.len() { Ok(batch) } else { Err("bytes after the batch".into()) }
}

fn rebuilt(batch: &Batch, records: &[Record]) -> Bytes {
    let header = &batch.header;
    let mut builder = BatchBuilder::new()
        .base_offset(header.base_offset)
        .leader_epoch(header.leader_epoch)
        .producer(header.producer_id, header.producer_epoch, header.base_sequence);
    if header.is_transactional() {
        builder = builder.transactional();
    }
    for record in records {
        builder.push(record.timestamp, record.key, record.value, &record.headers);
    }
    builder.build()
}

fn from_hex(text: &str) -> Result<Bytes, Box<dyn Error>> {
    let digits = text.as_bytes().chunks(2).map(|digits| {
        let digits = std::str::from_utf8(digits)?;
        Ok(u8::from_str_radix(digits, 16)?)
    });
    digits.collect::<Result<Vec<u8>, Box<dyn Error>>>().map(Bytes::from)
}

fn to_hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
