//! Tests of the guarantees. Each shipped recipe must be reported as at risk, and its `safe` variant must not.

use std::path::Path;

use reports::model::FailureMode::{self, *};
use reports::model::Guarantee;
use scenarios::Overrides;

use super::promises;
use crate::language::LANGUAGE;
use crate::plan::Plan;
use crate::seed::Seed;

/// For each recipe: its name, the subject at risk, the failure mode, and part of the setting responsible.
const RECIPES: &[(&str, &str, FailureMode, &str)] = &[
    ("P01-acks-one", "orders", BrokerCrash, "acks=1"),
    ("P02-acks-zero", "orders", BrokerCrash, "acks=0"),
    ("P03-lone-leader", "orders", DiskLoss, "min.insync.replicas=1"),
    ("P04-two-replicas", "orders", BrokerPowerLoss, "min.insync.replicas=1"),
    ("P05-unclean-election", "orders", BrokerCrash, "unclean.leader.election.enable=true"),
    ("P06-no-eligible-leader-replicas", "orders", BrokerPowerLoss, "eligible.leader.replicas.version=0"),
    ("P07-power-loss-everywhere", "orders", ClusterPowerLoss, "flush.messages"),
    ("P08-one-replica", "orders", DiskLoss, "replication.factor=1"),
    ("P10-application-resends", "orders", ProducerRetry, "delivery.timeout.ms=1000"),
    ("P11-work-in-background", "group billing", Rebalance, "enable.auto.commit=true"),
    ("P12-reset-to-latest", "group billing", Rebalance, "auto.offset.reset=latest"),
    ("P13-offsets-retention", "group billing", Rebalance, "offsets.retention.minutes=1"),
    ("P14-offsets-with-one-replica", "group billing", DiskLoss, "offsets.topic.replication.factor=1"),
    ("P17-missed-tombstones", "orders", LongOutage, "delete.retention.ms=2000"),
    ("P18-two-controllers", "cluster", NodeOutage, "2 controllers"),
    ("P20-min-isr-of-all", "orders", NodeOutage, "min.insync.replicas=3"),
    ("P22-batch-above-segment", "orders", ProducerRetry, "segment.bytes=9000"),
    ("P23-restart-between-rebalances", "group billing", Rebalance, "group.instance.id"),
    ("P24-deploy-during-a-rebalance", "group billing", BrokerCrash, "group.instance.id"),
    ("P25-reset-by-duration", "group billing", Rebalance, "by_duration:PT5S"),
    ("P26-librdkafka-commits-early", "group billing", Rebalance, "enable.auto.commit=true"),
    ("P27-librdkafka-stays-paused", "group billing", Rebalance, "keeps a partition paused"),
    ("P30-backfill", "orders", ClockSkew, "retention.ms=604800000"),
    ("P31-one-topic-fills-the-disk", "orders", LimitedDiskSpace, "retention.bytes in effect for logs"),
    ("P32-clock-ahead", "orders", ClockSkew, "retention.ms=1800000"),
    ("P33-record-from-the-future", "orders <- p-0", ClockSkew, "segment.ms=1000"),
    ("P34-disk-ignores-fsync", "orders", ClusterPowerLoss, "disks that ignore fsync"),
    ("P35-replica-misses-a-marker", "orders", LongOutage, "delete.retention.ms=1000"),
    ("P36-replaced-log-directory", "orders", DiskLoss, "min.insync.replicas=1"),
    ("P37-clock-set-back", "orders", ClockSkew, "message.timestamp.after.max.ms"),
    ("P38-share-start-offset", "group jobs", BrokerCrash, "share.auto.offset.reset=latest"),
    ("P39-share-poison-batch", "group jobs", Rebalance, "share.delivery.count.limit=2"),
    ("P40-share-renewal", "group jobs", Rebalance, "RENEW without commitSync()"),
    ("P41-share-dead-letters", "group jobs", BrokerCrash, "min.insync.replicas=2 of dlq.jobs"),
    ("P42-share-unclean-election", "orders", BrokerCrash, "unclean.leader.election.enable=true"),
    ("P43-tiering-reenabled", "orders", FailureMode::MoveToObjectStore, "remote.log.delete.on.disable=true"),
    ("P44-divergent-remote-read", "orders", FailureMode::MoveToObjectStore, "unclean.leader.election.enable"),
    ("P45-stale-upload-offset", "orders", FailureMode::ObjectStoreOutage, "unclean.leader.election.enable"),
];

fn promise_of(recipe: &str, variant: Option<&str>, subject: &str, failure_mode: FailureMode) -> Guarantee {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../scenarios/recipes/{recipe}.toml"));
    let overrides = Overrides { variant: variant.map(str::to_owned), ..Overrides::default() };
    let parsed = LANGUAGE.load_with(&path, &overrides).unwrap_or_else(|error| panic!("{error}"));
    let all = promises(&Plan::build(&parsed, Seed(1)).unwrap());
    let found = all.iter().find(|promise| promise.subject == subject && promise.failure_mode == failure_mode);
    found.cloned().unwrap_or_else(|| panic!("{recipe} has no such promise: {all:#?}"))
}

#[test]
fn each_recipe_is_at_risk_and_its_safe_variant_is_not() {
    for (recipe, subject, failure_mode, setting) in RECIPES {
        let bad = promise_of(recipe, None, subject, *failure_mode);
        let because = bad.reason.clone().unwrap_or_default();
        assert!(!bad.holds && because.contains(setting), "{recipe}: {bad:?}");
        let safe = promise_of(recipe, Some("safe"), subject, *failure_mode);
        assert!(safe.holds, "{recipe}@safe: {safe:?}");
    }
}

#[test]
fn a_node_outage_puts_records_at_risk_without_acks_all() {
    for (recipe, setting) in [("P01-acks-one", "acks=1"), ("P02-acks-zero", "acks=0")] {
        let guarantee = promise_of(recipe, None, "orders", NodeOutage);
        assert!(guarantee.reason.as_ref().is_some_and(|reason| reason.contains(setting)), "{guarantee:?}");
        assert!(!guarantee.holds, "{guarantee:?}");
    }
}

#[test]
fn every_shipped_recipe_is_covered() {
    let shipped =
        scenarios::shipped::files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("../scenarios/recipes"));
    let shipped: Vec<String> = shipped.unwrap().into_iter().map(|file| file.name).collect();
    let actual: Vec<&str> = RECIPES.iter().map(|(name, ..)| *name).collect();
    assert_eq!(shipped, actual);
}

fn plan(text: &str) -> Plan {
    let text = format!("format = 1\nname = \"a\"\n[cluster]\nbrokers = 3\n{text}");
    let parsed = LANGUAGE.parse("a.toml", &text).unwrap_or_else(|report| panic!("{report}"));
    Plan::build(&parsed, Seed(1)).unwrap()
}

const TOPIC: &str = "[[topic]]\nname = \"t\"\nreplication_factor = 3\n";

#[test]
fn producers_with_different_settings_get_separate_guarantees() {
    let all = promises(&plan(&format!(
        "{TOPIC}config = {{ min.insync.replicas = 2 }}\n[[producer]]\ntopic = \"t\"\n[[producer]]\nname = \"q\"\ntopic = \"t\"\nconfig = {{ acks = \"1\" }}"
    )));
    let retry: Vec<(&str, bool)> = all
        .iter()
        .filter(|promise| promise.failure_mode == ProducerRetry)
        .map(|promise| (promise.subject.as_str(), promise.holds))
        .collect();
    assert_eq!(retry, [("t <- p-0", true), ("t <- q-0", false)]);
    let duplicated =
        all.iter().find(|promise| promise.failure_mode == ProducerRetry && !promise.holds).unwrap();
    assert_eq!(duplicated.reason.as_deref(), Some("acks=1, which disables idempotence"));
}

#[test]
fn a_transactional_group_depends_on_the_transaction_state_topic() {
    let disk = |broker: &str| {
        let all = promises(&plan(&format!(
            "[controller.config]\nmin.insync.replicas = 2\n[broker.config]\n{broker}\n{TOPIC}[[topic]]\nname = \"u\"\n\
             [[transform]]\nname = \"copy\"\nfrom = \"t\"\nto = \"u\""
        )));
        let own = all
            .into_iter()
            .find(|guarantee| guarantee.subject == "group copy" && guarantee.failure_mode == DiskLoss);
        own.and_then(|promise| promise.reason)
    };
    assert_eq!(disk("transaction.state.log.min.isr = 2"), None);
    let unreplicated = disk("transaction.state.log.replication.factor = 1");
    assert_eq!(unreplicated.as_deref(), Some("transaction.state.log.replication.factor=1"));
}

#[test]
fn a_risk_to_an_internal_topic_names_that_topic() {
    let all = promises(&plan(&format!(
        "[broker.config]\ntransaction.state.log.min.isr = 1\n{TOPIC}[[topic]]\nname = \"u\"\n\
             [[transform]]\nname = \"copy\"\nfrom = \"t\"\nto = \"u\""
    )));
    let own = all
        .into_iter()
        .find(|guarantee| guarantee.subject == "group copy" && guarantee.failure_mode == DiskLoss);
    let effect = own.and_then(|promise| promise.risk).unwrap();
    for topic in ["__consumer_offsets", "__transaction_state"] {
        assert!(effect.split(' ').any(|word| word == topic), "{effect}");
    }
}

#[test]
fn process_crashes_lose_committed_records_only_with_unclean_elections() {
    let because = |config: &str, failure_mode: FailureMode| {
        let all = promises(&plan(&format!("{TOPIC}config = {{ min.insync.replicas = 2{config} }}")));
        all.into_iter()
            .find(|guarantee| guarantee.subject == "t" && guarantee.failure_mode == failure_mode)
            .and_then(|guarantee| guarantee.reason)
    };
    assert_eq!(because("", MultipleBrokerCrashes), None);
    let unclean = ", unclean.leader.election.enable = true";
    assert_eq!(because(unclean, BrokerCrash), None, "the ELR has a replica with all committed records");
    assert_eq!(
        because(unclean, MultipleBrokerCrashes).as_deref(),
        Some("unclean.leader.election.enable=true")
    );
}

#[test]
fn a_group_that_always_exceeds_max_poll_interval_is_at_risk() {
    let because = |config: &str| {
        let group = "[[group]]\nid = \"g\"\ntopics = [\"t\"]\nprocessing = \"20s\"";
        let all = promises(&plan(&format!(
            "{TOPIC}{group}\nconfig = {{ auto.offset.reset = \"earliest\"{config} }}"
        )));
        let own = all
            .into_iter()
            .find(|guarantee| guarantee.subject == "group g" && guarantee.failure_mode == Rebalance);
        own.and_then(|promise| promise.reason)
    };
    assert_eq!(because(""), None);
    let actual = because(", max.poll.interval.ms = 10000");
    assert_eq!(
        actual.as_deref(),
        Some("max.poll.interval.ms=10000 is less than the processing time per poll (20s)")
    );
}

#[test]
fn every_responsible_setting_and_remedy_is_named() {
    let all = promises(&plan(&format!("{TOPIC}[[producer]]\ntopic = \"t\"\nconfig = {{ acks = \"1\" }}")));
    let power = all.iter().find(|promise| promise.failure_mode == BrokerPowerLoss).unwrap();
    assert_eq!(power.reason.as_deref(), Some("acks=1 and min.insync.replicas=1"));
    assert_eq!(power.remedy.as_deref(), Some("acks=all and min.insync.replicas=2"));
}

#[test]
fn a_later_admin_operation_can_break_a_guarantee() {
    let since = |action: &str, subject: &str, failure_mode: FailureMode| {
        let config = "config = { min.insync.replicas = 2 }\n[[producer]]\ntopic = \"t\"";
        let fault = format!("[[fault]]\nid = \"later\"\nat = \"9s\"\n{action}\n");
        let all =
            promises(&plan(&format!("{TOPIC}{config}\n{}", if action.is_empty() { "" } else { &fault })));
        all.into_iter()
            .find(|guarantee| guarantee.subject == subject && guarantee.failure_mode == failure_mode)
            .and_then(|guarantee| guarantee.reason)
    };
    let elr = "admin = { update_feature = { name = \"eligible.leader.replicas.version\", level = 0 } }";
    for (action, subject, failure_mode, because) in [
        ("", "t", DiskLoss, None),
        ("", "cluster", NodeOutage, None),
        (
            "alter = { topic = \"t\", config = { min.insync.replicas = 1 } }",
            "t",
            DiskLoss,
            Some("min.insync.replicas=1 after fault later"),
        ),
        (
            "reassign = { partition = \"t/0\", replicas = [0] }",
            "t",
            DiskLoss,
            Some("replication.factor=1 after fault later"),
        ),
        ("reassign = { partition = \"t/0\", replicas = [2, 1, 0] }", "t", DiskLoss, None),
        (elr, "t", DiskLoss, Some("eligible.leader.replicas.version=0 after fault later")),
        (
            "admin = { remove_voter = \"controller(0)\" }",
            "cluster",
            NodeOutage,
            Some("2 controllers after fault later"),
        ),
    ] {
        assert_eq!(since(action, subject, failure_mode).as_deref(), because, "{action}");
    }
}

#[test]
fn a_clock_jump_expires_tombstones_early() {
    let because = |jump: &str| {
        let text = format!(
            "format = 1\nname = 't'\n[cluster]\nbrokers = 3\n[[topic]]\nname = 'orders'\n\
             config = {{ cleanup.policy = 'compact', delete.retention.ms = 600000 }}\n\
             [[producer]]\ntopic = 'orders'\nkeys = {{ dist = 'uniform', n = 3 }}\n\
             [[fault]]\nat = '1s'\nclock = {{ target = 'broker(0)', jump = '{jump}' }}\n"
        );
        let all = promises(&Plan::build(&LANGUAGE.parse("t.toml", &text).unwrap(), Seed(1)).unwrap());
        all.into_iter().find(|promise| promise.failure_mode == ClockSkew).unwrap().reason
    };
    assert!(because("11m").unwrap().contains("delete.retention.ms=600000"));
    assert_eq!(because("9m"), None);
}

/// Returns the guarantees of a subject in a cluster with the topic `t` and these tables.
fn guarantees_of(subject: &str, tables: &str) -> Vec<Guarantee> {
    let text = format!("format = 1\nname = 't'\ntopic = [{{ name = 't' }}]\n{tables}");
    let mut all = promises(&Plan::build(&LANGUAGE.parse("t.toml", &text).unwrap(), Seed(1)).unwrap());
    all.retain(|guarantee| guarantee.subject == subject);
    all
}

#[test]
fn a_producer_id_that_expires_during_retries_is_a_risk() {
    for (ms, holds) in [(119_000, false), (120_000, true)] {
        let all = guarantees_of("t", &format!("broker.config.producer.id.expiration.ms = {ms}"));
        assert_eq!(
            all.iter().find(|guarantee| guarantee.failure_mode == ProducerRetry).unwrap().holds,
            holds
        );
    }
}

#[test]
fn a_group_that_cannot_work_survives_nothing() {
    for (replicas, survives) in [(3, true), (4, false)] {
        let tables = format!(
            "group = [{{ id = 'g', topics = ['t'] }}]\nbroker.config.offsets.topic.replication.factor = {replicas}"
        );
        assert_eq!(guarantees_of("group g", &tables).iter().any(|guarantee| guarantee.holds), survives);
    }
}

#[test]
fn a_static_instance_can_be_refused_for_good_unless_its_process_is_restarted() {
    let sql = "CREATE STREAM t (k STRING KEY, n BIGINT) WITH (kafka_topic='t', format='JSON'); CREATE STREAM u AS SELECT * FROM t;";
    let tables =
        format!("[[stream]]\nname = 's'\nsql = {sql:?}\nstatic = true\nconfig.group.protocol = 'streams'\n");
    let policy = "[[restart_policy]]\ntarget = 'clients'\nrestart = true";
    let replaces = "uncaught_exception_handler = 'replace_thread'";
    for (handler, policy, is_at_risk) in [("", policy, false), (replaces, policy, true), ("", "", true)] {
        let all = guarantees_of("group s", &format!("{tables}{handler}\n{policy}"));
        assert_eq!(
            all.iter()
                .flat_map(|guarantee| &guarantee.risk)
                .any(|risk| risk.contains("UNRELEASED_INSTANCE_ID")),
            is_at_risk
        );
    }
}

#[test]
fn zookeeper_mode_excepts_a_resent_write() {
    for (mode, has_condition) in [("kraft", false), ("zookeeper", true)] {
        let all = guarantees_of("cluster", &format!("cluster.coordination = '{mode}'"));
        assert_eq!(
            all.iter().any(|guarantee| guarantee.holds && guarantee.condition.is_some()),
            has_condition
        );
    }
}
