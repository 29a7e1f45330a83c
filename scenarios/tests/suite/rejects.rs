//! Tests of the diagnostics for invalid scenario files. Each file in `rejects/` has a snapshot of all its
//! diagnostics, without colour and 100 columns wide. A changed snapshot is a user-visible change, so review
//! it.

use std::path::Path;

use kafkasim_scenarios::Severity;
use simulator::language::LANGUAGE;

fn cases() -> Vec<(String, String)> {
    let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/rejects");
    let mut cases: Vec<(String, String)> = std::fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap())
        .map(|entry| {
            (entry.file_name().into_string().unwrap(), std::fs::read_to_string(entry.path()).unwrap())
        })
        .collect();
    cases.sort();
    cases
}

#[test]
fn invalid_files_are_reported_with_location_and_help() {
    let cases = cases();
    assert!(cases.len() >= 15);
    for (name, text) in cases {
        let report = match LANGUAGE.parse(&name, &text) {
            Ok(parsed) => parsed.warnings,
            Err(report) => report,
        };
        assert!(!report.diagnostics.is_empty(), "{name} has no diagnostics");
        let is_sorted = report.diagnostics.is_sorted_by_key(|diagnostic| diagnostic.start());
        assert!(is_sorted, "{name}: diagnostics must be in source order");
        insta::assert_snapshot!(name, report.render_plain(100));
    }
}

#[test]
fn ten_mistakes_are_ten_errors_in_one_pass() {
    let (name, text) = cases().into_iter().find(|(name, _)| name == "01-ten-mistakes.toml").unwrap();
    let report = LANGUAGE.parse(&name, &text).unwrap_err();
    assert_eq!(report.error_count(), 10, "{report}");
}

#[test]
fn warnings_do_not_reject_a_file() {
    let (name, text) = cases().into_iter().find(|(name, _)| name == "18-warnings-only.toml").unwrap();
    let parsed = LANGUAGE.parse(&name, &text).unwrap_or_else(|report| panic!("{report}"));
    assert!(parsed.warnings.diagnostics.iter().all(|warning| warning.severity == Severity::Warning));
    assert_eq!(
        parsed.unmodelled_configs,
        ["broker: log.preallocate", "broker: num.network.threads", "broker: queued.max.requests"]
    );
}

#[test]
fn no_prefix_of_a_file_makes_the_reader_panic() {
    for (name, text) in cases() {
        for end in (0..text.len()).filter(|end| text.is_char_boundary(*end)).step_by(7) {
            if let Err(report) = LANGUAGE.parse(&name, &text[..end]) {
                assert!(report.error_count() > 0, "{name} truncated at {end} is rejected without an error");
            }
        }
    }
}

/// Drops each line of the file with all keys once, and replaces each value with values of other types. The
/// reader may accept or reject the result, but it must not panic, and every error must point inside the text.
#[test]
#[ignore = "a campaign"]
fn no_wrong_type_makes_the_reader_panic() {
    let text = include_str!("../all-keys.toml");
    let lines: Vec<&str> = text.lines().collect();
    for index in 0..lines.len() {
        let mut mutants = vec![String::new()];
        if let Some((key, _)) = lines[index].split_once('=') {
            let values = [
                "1",
                "-1",
                "0.5",
                "nan",
                "true",
                "\"x\"",
                "\"\"",
                "[]",
                "[1]",
                "[[]]",
                "{}",
                "{ uniform = [] }",
                "{ dist = \"exp\" }",
                "1979-05-27",
                "99999999999999999999",
            ];
            // Use a different third of the values for each line, to keep the test fast.
            let some = values.iter().enumerate().filter(|(at, _)| (at + index) % 3 == 0);
            mutants.extend(some.map(|(_, value)| format!("{key}= {value}")));
        }
        for mutant in mutants {
            let mut changed = lines.clone();
            changed[index] = &mutant;
            let changed = changed.join("\n");
            if let Err(report) = LANGUAGE.parse("mutant.toml", &changed) {
                assert!(report.error_count() > 0);
                let spans = report.diagnostics.iter().flat_map(|finding| &finding.labels);
                for (span, _) in spans {
                    let is_inside = report.source.get(span.start..span.end).is_some();
                    assert!(is_inside, "{mutant}: {span:?}\n{report}");
                }
            }
        }
    }
}
