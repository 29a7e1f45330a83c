//! Checks that every shipped scenario and its variants are accepted, and that its name matches its path. The
//! four example files from the format's design may be rejected only for features that are not modelled yet.

use std::path::Path;

use kafkasim_scenarios::model::{Fault, Span};
use kafkasim_scenarios::{Parsed, Severity, shipped};
use simulator::language::LANGUAGE;

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

#[test]
fn every_shipped_file_parses_without_a_warning() {
    let files = shipped::files(root()).unwrap();
    assert!(files.len() >= 10, "{files:?}");
    for file in files {
        let parsed = match LANGUAGE.load(&file.path) {
            Ok(parsed) => parsed,
            Err(error) => panic!("{error}"),
        };
        assert_eq!(parsed.scenario.name, file.name);
        assert_eq!(parsed.warnings.to_string(), "", "{}", file.name);
        assert!(parsed.unmodelled_configs.is_empty());
        for variant in &parsed.scenario.variants {
            let varied = parsed.apply_variant(&variant.name).unwrap_or_else(|report| panic!("{report}"));
            assert_ne!(varied.scenario, parsed.scenario, "{}: {} changes nothing", file.name, variant.name);
            assert_eq!(varied.scenario.variant.as_deref(), Some(variant.name.as_str()));
        }
    }
}

#[test]
fn the_reference_documents_every_fault_type_and_trigger() {
    let page = include_str!("../../../docs/reference/scenario-format.md");
    for (name, _) in kafkasim_scenarios::names::actions().chain(kafkasim_scenarios::names::triggers()) {
        assert!(page.contains(&format!("`{name} = ")), "{name} is not in scenario-format.md");
    }
}

/// Returns whether a name is that of a known-bug scenario. Swarm and base scenarios inject no defect
/// themselves.
fn is_known_bug(name: &str) -> bool {
    let has_no_defect = ["museum/swarm-", "museum/base-"].iter().any(|start| name.starts_with(start));
    name.starts_with("museum/") && !has_no_defect
}

#[test]
fn known_bug_scenarios_inject_the_defect_of_their_name_and_have_a_control() {
    let files = shipped::files(root()).unwrap();
    let known_bugs: Vec<_> = files.iter().filter(|file| is_known_bug(&file.name)).collect();
    assert!(known_bugs.len() >= 3);
    for file in known_bugs {
        let parsed = LANGUAGE.load(&file.path).unwrap();
        let planted = &parsed.scenario.defects;
        let defect = LANGUAGE.defect(&planted[0]).unwrap();
        assert_eq!(file.name, format!("museum/{}-{}", defect.id, defect.name));
        assert!(parsed.apply_variant("control").unwrap().scenario.defects.is_empty());
    }
}

#[test]
fn the_examples_are_rejected_only_for_unmodelled_features() {
    for (name, text) in [
        ("1-quickstart", include_str!("../examples/1-quickstart.toml")),
        ("2-leader-failover", include_str!("../examples/2-leader-failover.toml")),
        ("3-chaos-soak", include_str!("../examples/3-chaos-soak.toml")),
        ("4-museum-unclean", include_str!("../examples/4-museum-unclean.toml")),
    ] {
        let rendered = match LANGUAGE.parse(name, text) {
            Ok(parsed) => format!("accepted\n{}", parsed.warnings),
            Err(report) => {
                let mut errors = report.diagnostics.iter().filter(|d| d.severity == Severity::Error);
                let is_only_missing = errors.all(|error| error.code == "scn::not_modelled_yet");
                assert!(is_only_missing, "{}", report.render_plain(100));
                report.to_string()
            }
        };
        insta::assert_snapshot!(format!("example_{name}"), rendered);
    }
}

#[test]
fn the_committed_schema_is_fresh() {
    let committed = root().join("schema/scenario.v1.json");
    let text = LANGUAGE.schema_text();
    if std::env::var_os("UPDATE_SCHEMAS").is_some() {
        std::fs::write(&committed, &text).unwrap();
    }
    let is_fresh = std::fs::read_to_string(&committed).unwrap_or_default() == text;
    assert!(is_fresh, "run the tests with UPDATE_SCHEMAS=1 to write {}", committed.display());
}

/// Replaces a scenario's faults with their printed form, and asserts that they parse to the same values.
fn assert_faults_round_trip(parsed: &Parsed) {
    let without_spans = |parsed: &Parsed| -> Vec<Fault> {
        let faults = parsed.scenario.faults.iter().cloned();
        let span = Span::default();
        faults.map(|fault| Fault { span, trigger_span: span, action_span: span, ..fault }).collect()
    };
    let faults = without_spans(parsed);
    let rest = parsed.to_toml(|key| !["fault", "variant", "sweep"].contains(&key));
    let tables: String = faults.iter().map(Fault::to_string).collect();
    let inline: Vec<String> = faults.iter().map(Fault::to_inline_table).collect();
    for text in [format!("{rest}\n{tables}"), format!("fault = [{}]\n{rest}", inline.join(", "))] {
        let again = LANGUAGE.parse("printed.toml", &text).unwrap_or_else(|report| panic!("{report}\n{text}"));
        assert_eq!(without_spans(&again), faults, "{text}");
    }
}

#[test]
fn every_shipped_fault_round_trips_through_the_printer() {
    let paths = shipped::files(root()).unwrap().into_iter().map(|file| file.path);
    for path in paths.chain(
        ["tests/all-keys.toml", "tests/all-keys-zookeeper.toml", "tests/all-keys-clusters.toml"]
            .map(|path| root().join(path)),
    ) {
        assert_faults_round_trip(&LANGUAGE.load(&path).unwrap());
    }
}

#[test]
fn rare_values_round_trip_through_the_printer() {
    let base = LANGUAGE.load(&root().join("quickstart.toml")).unwrap().to_toml(|key| key != "variant");
    for effect in [
        "loss = 0",
        "loss = 0.000001, bandwidth = '1500kbit'",
        "delay = { dist = 'uniform', min = '0s', max = '1000001us' }",
        "delay = { dist = 'normal', mean = '5ms', stddev = '1ms' }",
        "delay = { dist = 'lognormal', median = '5ms', p99 = '1m' }",
        "delay = { dist = 'pareto', min = '1ms', alpha = 2 }",
    ] {
        let times = "at = { log_uniform = ['1s', '2s'] }\nfor = { choice = ['1s', '2.5s'] }";
        let text = format!("{base}\n[[fault]]\n{times}\nlink = {{ target = 'brokers', {effect} }}");
        assert_faults_round_trip(&LANGUAGE.parse("rare.toml", &text).unwrap());
    }
}
