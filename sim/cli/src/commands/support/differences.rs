//! The known differences from Apache Kafka, for `kafkasim list differences` and its reference page.
//!
//! Each is stated once, in a comment beside its code. `build.rs` collects these comments, and `CONTRIBUTING.md`
//! describes their form.

use serde::Serialize;

/// The file, whether the difference affects results, and the text of each comment.
const COMMENTS: &[(&str, bool, &str)] = include!(concat!(env!("OUT_DIR"), "/differences.rs"));

/// The subjects in the order of the list, each with the beginnings of the paths of its files. The longest match counts.
const SUBJECTS: [(&str, &[&str]); 19] = [
    ("Brokers", &["broker/", "sim/diagnosis/"]),
    ("Replication", &["broker/src/replica/"]),
    ("Storage", &["broker/src/log/", "broker/src/replica/log_dirs/", "broker/src/replica/flushing"]),
    ("Tiered storage", &["broker/src/tiered/", "broker/src/replica/remote/", "broker/src/log/tiering"]),
    ("Controller", &["broker/src/controller/", "broker/src/metadata/"]),
    ("Quorum", &["broker/src/raft/"]),
    (
        "ZooKeeper mode",
        &["broker/src/zookeeper_controller/", "broker/src/node/zk_mode/", "broker/src/release"],
    ),
    ("Coordinators", &["broker/src/group/", "broker/src/coordinator/"]),
    ("Transactions", &["broker/src/transaction/", "sim/engine/src/workload/transactions"]),
    ("Share groups", &["broker/src/share/", "broker/src/group/share/", "sim/engine/src/client/share/"]),
    ("Quotas", &["broker/src/quota/", "broker/src/metadata/client_quotas"]),
    ("Clients", &["sim/engine/", "sim/plan/", "sim/run/", "scenarios/"]),
    ("Producers", &["sim/engine/src/client/producer/"]),
    ("Consumers", &["sim/engine/src/client/consumer/", "sim/engine/src/client/group/", "sim/state/"]),
    ("Operator", &["sim/engine/src/client/admin/"]),
    ("Streams", &["sim/streams/", "sim/engine/src/client/streams/", "scenarios/src/model/stream"]),
    ("MirrorMaker", &["sim/engine/src/client/mirror/", "sim/plan/src/config/mirror"]),
    ("Long runs", &["sim/engine/src/world/skip"]),
    ("Other", &[""]),
];

/// A way in which kafkasim behaves differently from Apache Kafka.
#[derive(Debug, Serialize)]
pub(in crate::commands) struct Difference {
    pub subject: &'static str,
    /// Whether it can change a verdict, a count or an outage.
    pub affects_results: bool,
    pub difference: String,
    /// The file with the comment.
    pub path: &'static str,
}

/// Returns all differences by subject, first those that affect results.
pub(in crate::commands) fn all() -> Vec<Difference> {
    let mut all = Vec::new();
    for class in [true, false] {
        for (subject, _) in SUBJECTS {
            for &(path, affects_results, text) in COMMENTS {
                if affects_results == class && subject_of(path) == subject {
                    let mut difference = text.to_owned();
                    difference[..1].make_ascii_uppercase();
                    all.push(Difference { subject, affects_results, difference, path });
                }
            }
        }
    }
    all
}

/// Returns the differences that can change a verdict, a count or an outage.
pub(in crate::commands) fn affecting_results() -> Vec<Difference> {
    all().into_iter().filter(|difference| difference.affects_results).collect()
}

fn subject_of(path: &str) -> &'static str {
    let mut best = ("", 0);
    for (subject, prefixes) in SUBJECTS {
        for prefix in prefixes {
            if path.starts_with(prefix) && prefix.len() >= best.1 {
                best = (subject, prefix.len());
            }
        }
    }
    best.0
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_that_users_read_is_short() {
        let count = affecting_results().len();
        assert!(count <= 30, "expected at most 30 differences that affect results, found {count}");
    }

    #[test]
    fn every_response_that_the_comparison_with_kafka_accepts_quotes_one_difference() {
        let mut all: Vec<String> = all().into_iter().map(|listed| listed.difference).collect();
        all.extend(crate::commands::reference::LIMIT_COMMENTS.iter().map(|(.., text)| text.to_string()));
        for line in include_str!("../../../../interop/kafka/accepted.tsv").lines() {
            if let Some((quote, _)) = line.split_once('\t')
                && !line.starts_with('#')
            {
                let count = all.iter().filter(|listed| listed.contains(quote)).count();
                assert_eq!(count, 1, "the number of differences and limits that contain `{quote}`");
            }
        }
    }
}
