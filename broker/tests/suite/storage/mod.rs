//! Each file in `tests/storage/` records the result of some operations on Kafka 4.4.0. The same operations
//! run against a whole node, and every response, read result and batch on disk must match the file.
//! `execute.rs` executes the operations and `describe.rs` describes the log.

mod describe;
mod execute;

use execute::Node;

/// Returns the backticked `name=value` pairs on the line that starts with `beginning`.
fn configs<'a>(text: &'a str, beginning: &str) -> Vec<(&'a str, &'a str)> {
    let line = text.lines().find(|line| line.starts_with(beginning)).expect("a line with configs");
    line.split('`').filter_map(|config| config.split_once('=')).collect()
}

fn compare(name: &str, text: &str) {
    let mut node = Node::new(&configs(text, "Broker:"), &configs(text, "Topic"));
    node.t_ms -= if text.contains("T is one hour before") { 3_600_000 } else { 0 };
    for paragraph in text.split("\n\n") {
        let rows = paragraph.lines().skip(2);
        if paragraph.starts_with("| step") {
            for row in rows {
                let cells: Vec<&str> = row.split('|').map(str::trim).collect();
                assert_eq!(node.execute(cells[2]), cells[3], "{name}: {row}");
            }
        } else if paragraph.starts_with("| segment") {
            assert_eq!(node.batches(), rows.collect::<Vec<_>>(), "{name}");
        } else if paragraph.starts_with("- ") {
            for line in paragraph.lines() {
                match line.split_once("reader from the beginning: ") {
                    Some((label, records)) => {
                        assert_eq!(node.read(label == "- read_committed "), records, "{name}")
                    }
                    None => assert_eq!(
                        format!("- log start {} end {}", node.offset(-2).0, node.offset(-1).0),
                        line,
                        "{name}"
                    ),
                }
            }
        }
    }
}

#[test]
fn logs_match_kafkas() {
    let files: Vec<_> =
        std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/storage")).unwrap().collect();
    assert!(files.len() >= 10);
    for file in files {
        let path = file.unwrap().path();
        compare(&path.to_string_lossy(), &std::fs::read_to_string(&path).unwrap());
    }
}
