//! Compares the output, record by record, with recorded output of Kafka Streams 4.4.0: the files in
//! `tests/cases`, or in the directory `STREAMS_CASES`.

use kafkasim_streams::Driver;
use kafkasim_streams::format::RawRecord;
use kafkasim_streams::format::json::untyped as to_json;
use serde_json::{Value as Json, json};

/// Returns a case's query, preceded by the declarations that the case describes in prose. The value column is
/// `v`, and its two halves have several names.
fn script(case: &Json) -> String {
    let query = case["sql"].as_str().unwrap().rsplit("...;").next().unwrap().replace("FROM rows", "FROM in");
    // A persistent query would have to select its key.
    let query = query.split_once(" AS SELECT").map_or(query.clone(), |(_, rest)| format!("SELECT{rest}"));
    let words = case["topology"].to_string();
    let key = if query.contains(".id") { "id" } else { "k" };
    let topics: std::collections::BTreeSet<_> =
        case["input"].as_array().unwrap().iter().map(|record| record["topic"].as_str().unwrap()).collect();
    let declared = topics.iter().map(|topic| {
        let (kind, constraint) = if words.contains("tables `") || words.contains(&format!("table `{topic}`")) { ("TABLE", "PRIMARY KEY") } else { ("STREAM", "KEY") };
        format!("CREATE {kind} {topic} ({key} STRING {constraint}, v STRING, customer STRING, product STRING, amount BIGINT);")
    });
    declared.chain([query]).collect()
}

fn raw(input: &Json) -> RawRecord {
    let value = input["value"].as_str().map(|whole| {
        let (name, amount) = whole.split_once(',').unwrap_or_default();
        let name = Some(name).filter(|name| !name.is_empty());
        json!({ "v": whole, "customer": name, "product": name, "amount": amount.parse::<i64>().ok() })
            .to_string()
            .into()
    });
    RawRecord {
        key: input["key"].as_str().map(Vec::from),
        value,
        timestamp: input["timestamp"].as_i64().unwrap(),
    }
}

fn outputs(case: &Json) -> Vec<Json> {
    let topology = crate::topology(&script(case));
    let mut driver = Driver::new(&topology);
    let mut all = Vec::new();
    for input in case["input"].as_array().unwrap() {
        let written = driver.pipe(topology.find(input["topic"].as_str().unwrap()).unwrap(), raw(input));
        for (_, record) in written.iter().filter(|(topic, _)| topic + 1 == topology.script.relations.len()) {
            let key = to_json(&record.key.value);
            let value = record.value.fields().last().map(to_json);
            let mut output =
                json!({ "after": input["n"], "key": key, "value": value, "timestamp": record.timestamp });
            if let Some(window) = record.key.window {
                output["window"] = json!(window);
            }
            all.push(output);
        }
    }
    all
}

#[test]
fn every_output_record_matches_kafka_streams() {
    let directory = std::env::var("STREAMS_CASES").unwrap_or("tests/cases".to_owned());
    let files = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    let files: Vec<_> = files.filter(|path| path.extension() == Some("json".as_ref())).collect();
    assert!(!files.is_empty());
    let wrong = files.iter().filter_map(|path| {
        let case: Json = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
        let ours = outputs(&case);
        let theirs = case["output"].as_array().unwrap();
        let n = (0..=ours.len()).find(|n| ours.get(*n) != theirs.get(*n))?;
        Some(format!("{}: ours {}, Kafka's {}\n", path.display(), json!(ours.get(n)), json!(theirs.get(n))))
    });
    let wrong: String = wrong.collect();
    assert!(wrong.is_empty(), "{wrong}");
}
