//! `[network] idle_timeout`, and the settings that keep a connection from being dropped.

use crate::support::{group, run, scenario};

const REASON: &str = "the network had silently dropped an idle connection (idle_timeout=40s)";
const LIBRDKAFKA: &str = "client = 'librdkafka'\nconfig.enable.idempotence = true\n";

/// Returns a scenario with one record a minute, and these keys in the producer's table and in `[network]`.
fn rare_records(producer: &str, network: &str) -> String {
    let tables = format!("{}[network]\nidle_timeout = '40s'\n{network}\n", group(""));
    scenario(&format!("records = 3\n{producer}"), &tables).replace("'2/s'", "'1/m'")
}

#[test]
fn only_a_limit_below_the_idle_timeout_keeps_the_connection_usable() {
    let keepalive = format!("{LIBRDKAFKA}config.socket.keepalive.enable = true");
    let frequent = "tcp_keepalive_time = '30s'";
    let on_broker = "[broker.config]\nconnections.max.idle.ms = 30000";
    for (text, is_dropped) in [
        (rare_records("config.connections.max.idle.ms = 30000", ""), false),
        (rare_records("config.connections.max.idle.ms = 9223372036854775807", ""), true),
        (rare_records(&format!("{LIBRDKAFKA}config.connections.max.idle.ms = 0"), ""), true),
        (rare_records("config.metadata.max.age.ms = 30000", ""), false),
        (rare_records("", "").replace("[broker.config]", on_broker), false),
        (rare_records("", "").replace("[broker.config]", &on_broker.replace('3', "5")), true),
        (rare_records("", frequent), false),
        (rare_records(LIBRDKAFKA, frequent), true),
        (rare_records(&keepalive, ""), true),
        (rare_records(&keepalive, frequent), false),
    ] {
        let out = run(&text, 0);
        assert_eq!(out.contains(REASON), is_dropped, "{text}\n{out}");
        assert!(!out.contains("NOT SIMULATED"), "{out}");
    }
}

#[test]
fn a_dropped_connection_harms_only_a_producer_that_cannot_wait_for_it() {
    let short = format!("{LIBRDKAFKA}config.message.timeout.ms = 10000\n");
    for (keys, is_harmed) in [
        ("config.acks = 0", true),
        ("config.retries = 0", true),
        ("config.delivery.timeout.ms = 50000", true),
        (&short, true),
        ("checkpoints = true\ncommit_interval = '45s'\nconfig.transactional.id = 'x'", true),
        ("", false),
        ("config.acks = 0\nconfig.metadata.max.age.ms = 30000", false),
        (&format!("{short}config.connections.max.idle.ms = 30000"), false),
    ] {
        run(&rare_records(keys, ""), is_harmed.into());
    }
}
