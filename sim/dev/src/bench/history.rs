//! Generates a benchmark history of the size for which Jepsen's checker needs 161.7 s and 7.76 GB.

use super::{BenchError, Stopwatch};
use kafkasim::anomaly::{check_history, read};

/// The name of this benchmark for `--one-run-of`.
pub const NAME: &str = "history";

const TRANSACTIONS: usize = 100_000;
/// Number of clients. Each reads every record.
const CLIENTS: usize = 25;
/// Number of keys written concurrently. Each is written until it has `RECORDS_PER_KEY` records.
const ACTIVE_KEYS: usize = 4;
const RECORDS_PER_KEY: usize = 118;

/// Parses and checks the history, and returns the CPU time this takes in milliseconds. `is_edn` selects
/// Jepsen's EDN syntax.
pub fn cpu_ms(is_edn: bool) -> Result<u64, BenchError> {
    let failed = |why| BenchError::BenchScenario { name: NAME, why };
    let text = text(is_edn);
    let clock = Stopwatch::start();
    let report =
        check_history(&read(text.as_bytes(), false).map_err(|error| failed(error.to_string()))?, NAME);
    match report.counts.is_empty() && report.reads >= 2_840_000 {
        true => Ok(clock.cpu_us().div_ceil(1_000)),
        false => Err(failed(format!("{} reads, {:?}", report.reads, report.counts))),
    }
}

/// Returns the key and value of the n-th record. Its offset is twice its value, because transaction markers
/// lie between records.
fn record(n: usize) -> (usize, usize) {
    let row = n / ACTIVE_KEYS;
    (row / RECORDS_PER_KEY * ACTIVE_KEYS + n % ACTIVE_KEYS, row % RECORDS_PER_KEY)
}

/// Generates the history. Clients take turns: each polls the records it has not seen and, except in the last
/// transaction, sends one or two.
fn text(is_edn: bool) -> String {
    let (mut text, mut positions, mut sent) = (String::new(), [0; CLIENTS], 0);
    for n in 0..TRANSACTIONS {
        let client = n % CLIENTS;
        let mut unread: Vec<_> =
            (std::mem::replace(&mut positions[client], sent)..sent).map(record).collect();
        unread.sort_unstable();
        let polled = unread.chunk_by(|a, b| a.0 == b.0).map(|records| {
            let pairs: Vec<_> = records.iter().map(|(_, value)| format!("[{},{value}]", 2 * value)).collect();
            format!("\"{}\":[{}]", records[0].0, pairs.join(","))
        });
        let mut done = format!("[\"poll\",{{{}}}]", polled.collect::<Vec<_>>().join(","));
        let mut invoked = "[\"poll\"]".to_owned();
        let count = if n + 1 == TRANSACTIONS { 0 } else { 1 + usize::from(n % 7 == 0) };
        for (key, value) in (sent..sent + count).map(record) {
            invoked += &format!(",[\"send\",{key},{value}]");
            done += &format!(",[\"send\",{key},[{},{value}]]", 2 * value);
        }
        sent += count;
        for (i, ty, mops) in [(2 * n, "invoke", invoked), (2 * n + 1, "ok", done)] {
            let t = i * 1_000_000;
            text += &if is_edn {
                let value = mops.replace([',', ':'], " ").replace("[\"", "[:").replace('"', "");
                format!(
                    "{{:index {i}, :time {t}, :type :{ty}, :process {client}, :f :txn, :value [{value}]}}"
                )
            } else {
                format!(
                    r#"{{"kind":"op","i":{i},"t":{t},"p":{client},"ty":"{ty}","f":"txn","mops":[{mops}]}}"#
                )
            };
            text.push('\n');
        }
    }
    text
}
