//! Clients create a deleted topic again.

use crate::support::{assert_has, fault, run, scenario, with_broker};

const RECREATED: &str = "topic t re-created by a client";

/// Returns a scenario in which an operator deletes a topic with three partitions at 12 s.
fn deleted(producer: &str, tables: &str) -> String {
    scenario(producer, &(fault("admin.delete_topic = 't'") + tables))
        .replace("{ name = 't' }", "{ name = 't', partitions = 3, config.retention.ms = -1 }")
}

#[test]
fn a_producer_creates_a_deleted_topic_with_the_defaults_unless_brokers_forbid_it() {
    let text = with_broker(&deleted("", ""), "num.partitions = 2");
    assert_has(
        &run(&text, 1),
        &[
            RECREATED,
            "with 2 partitions instead of 3 (num.partitions) and 1 replica (default.replication.factor)",
            "without retention.ms=-1",
            "brokers: auto.create.topics.enable=false",
        ],
    );
    let out = run(&with_broker(&text, "auto.create.topics.enable = false"), 1);
    assert!(!out.contains(RECREATED) && out.contains("HARM"), "{out}");
}

#[test]
fn a_lint_says_that_a_stream_application_does_not_create_its_output() {
    let stream = "[[stream]]\nname = 's'\ninstances = 1
                  sql = 'CREATE STREAM t (id STRING KEY, shop STRING); CREATE STREAM u AS SELECT * FROM t'\n";
    let text = scenario("values.shop = ['a']", &(fault("admin.delete_topic = 'u'") + stream));
    let parsed =
        simulator::language::LANGUAGE.parse("a.toml", &text).unwrap_or_else(|report| panic!("{report}"));
    assert!(parsed.warnings.diagnostics.iter().any(|warning| warning.code == "scn::recreated_by_clients"));
}
