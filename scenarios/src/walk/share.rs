//! Validates share groups.

use super::{Fields, Walk};
use crate::catalogue::Section;
use crate::catalogue::librdkafka::OWN_CONSUMER_CONFIGS;
use crate::diagnostic::Diagnostic;
use crate::model::{
    ConfigMap, Coordination, Fault, FaultAction, OnPoison, Operation, Scenario, ShareGroup, SharePoison,
};
use crate::syntax::tree::Node;

/// The consumer configs with which a share consumer does not start, each with the config that replaces it. Source:
/// `ShareConsumerConfig`.
const REFUSED_CONFIGS: [(&str, Option<&str>); 10] = [
    ("auto.offset.reset", Some("share.auto.offset.reset")),
    ("isolation.level", Some("share.isolation.level")),
    ("session.timeout.ms", Some("share.session.timeout.ms")),
    ("heartbeat.interval.ms", Some("share.heartbeat.interval.ms")),
    ("enable.auto.commit", Some("share.acknowledgement.mode")),
    ("group.instance.id", None),
    ("group.protocol", None),
    ("group.remote.assignor", None),
    ("interceptor.classes", None),
    ("partition.assignment.strategy", None),
];

impl Walk<'_> {
    pub(crate) fn share_config(&mut self, node: &Node) -> Option<ConfigMap> {
        let config = self.config(node, Section::ShareGroup)?;
        let refused =
            REFUSED_CONFIGS.into_iter().chain(OWN_CONSUMER_CONFIGS.iter().map(|name| (*name, None)));
        for (name, other) in refused.filter(|(name, _)| config.contains_key(*name)) {
            let help = other.map_or("leave it out".to_owned(), |other| format!("use `{other}`"));
            self.report_conflict(node, name, &format!("a share consumer cannot set `{name}`"), help);
        }
        Some(config)
    }

    /// Reports the keys that need explicit acknowledgement in a table without it.
    pub(crate) fn share_group_rules(
        &mut self,
        fields: &Fields<'_>,
        config: &Option<ConfigMap>,
        poison: &Option<SharePoison>,
    ) {
        let mode = config.as_ref().and_then(|config| config.get("share.acknowledgement.mode"));
        if mode.is_some_and(|mode| mode == "explicit") {
            return;
        }
        let acknowledges_poison = poison.as_ref().is_some_and(|poison| poison.on_failure != OnPoison::Crash);
        for key in
            ["releases", "rejects", "renew_every"].into_iter().chain(acknowledges_poison.then_some("poison"))
        {
            let Some(node) = fields.node(key) else { continue };
            let message =
                format!("`{key}` needs explicit acknowledgement: by default a poll accepts all records");
            let crash = if key == "poison" { ", or use `on_failure = \"crash\"`" } else { "" };
            let help = format!("set `share.acknowledgement.mode = \"explicit\"` in `config`{crash}");
            self.report(Diagnostic::error("scn::config_conflict", message).at(node.span, "").help(help));
        }
    }
}

/// Returns whether a simulated client writes a topic, or derives output from it. Dead letters lack the ids by which checks
/// follow records from input to output.
fn needs_record_ids(scenario: &Scenario, topic: &str) -> bool {
    let mut used = (scenario.producers.iter().map(|producer| &producer.topic))
        .chain(scenario.transforms.iter().flat_map(|transform| [&transform.from, &transform.to]))
        .chain(scenario.stream_topics.keys());
    used.any(|name| name == topic)
}

/// Returns whether a fault can limit the fetches of a member.
fn is_fetch_quota_of(group: &ShareGroup, fault: &Fault) -> bool {
    let FaultAction::Operate { operation: Operation::Quota { client, rates }, .. } = &fault.action else {
        return false;
    };
    let prefix = format!("{}-", group.name.as_ref().unwrap_or(&group.id));
    rates.get("consumer_byte_rate") > Some(&0)
        && client
            .as_ref()
            .is_none_or(|client| client.starts_with(&prefix) || group.config.contains_key("client.id"))
}

/// Checks share groups against the cluster and the other groups, after the whole file has been read.
pub(super) fn check(walk: &mut Walk<'_>, scenario: &Scenario) {
    for (index, group) in scenario.share_groups.iter().enumerate() {
        let id = &group.id;
        let span = walk.first_line(group.span);
        let mut report = |code, message: String, help: &str| {
            walk.report(Diagnostic::error(code, message).at(span, "").help(help));
        };
        if scenario.cluster.coordination == Coordination::Zookeeper {
            let message = "share groups do not exist in ZooKeeper mode (Kafka 3.9)".to_owned();
            report(
                "scn::not_in_this_mode",
                message,
                "use a [[group]], or set `coordination = \"kraft\"` in [cluster]",
            );
        }
        if scenario.faults.iter().any(|fault| is_fetch_quota_of(group, fault)) {
            let message = format!("consumer_byte_rate is not simulated for share group `{id}`");
            report(
                "scn::config_conflict",
                message,
                "give the quota a `client` that is no member, or remove it",
            );
        }
        if scenario.group_ids().any(|other| other == id) {
            let message = format!("group `{id}` is already used by another kind of group");
            report("scn::duplicate_id", message, "give the share group an `id` of its own");
        }
        if let Some(topic) = group.dead_letter_topic().filter(|topic| {
            needs_record_ids(scenario, topic) || group.topics.iter().any(|subscribed| subscribed == topic)
        }) {
            let message = format!(
                "only consumers and other groups can use `{topic}`, which has the dead letters of group `{id}`"
            );
            report("scn::config_conflict", message, "give the dead letters a topic of their own");
        }
        let earlier = scenario.share_groups[..index].iter().filter(|other| other.id == *id);
        for (name, value) in earlier.flat_map(|other| &other.config) {
            if ShareGroup::is_group_config(name)
                && group.config.get(name).is_some_and(|existing| existing != value)
            {
                let message = format!("`{name}` applies to all of group `{id}`, and is already `{value}`");
                report("scn::config_conflict", message, "set it in one table only");
            }
        }
    }
}
