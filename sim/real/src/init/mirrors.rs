//! Adds what MirrorMaker's flows need: a topic and a group to copy, and the variants that fail over.

use plan::config::MirrorConfig;
use scenarios::model::ConfigMap;

use super::description::{Group, Topic};
use super::write::sanitize;
use super::{ClusterDescription, FaultVariant};

/// A flow of MirrorMaker. The source of the first is the cluster that the other files describe.
#[derive(Debug)]
pub(super) struct Flow {
    pub from: String,
    pub to: String,
    /// The imported configs, which `config` has in typed form.
    pub values: ConfigMap,
    pub config: MirrorConfig,
}

impl Flow {
    /// Returns `usual` if it is selected, or else a selected name that is made from a pattern of `filter`.
    fn example(&self, filter: &str, usual: &str, is_selected: impl Fn(&str) -> bool) -> String {
        let patterns = self.values.get(filter).into_iter().flat_map(|list| list.split([',', '|']));
        let is_plain = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
        let names = patterns.map(|pattern| pattern.replace(".*", "1").replace(|c| !is_plain(c), ""));
        let mut names = std::iter::once(usual.to_owned()).chain(names);
        names.find(|name| !name.is_empty() && is_selected(name)).unwrap_or(usual.to_owned())
    }
}

impl ClusterDescription {
    /// Returns the names of the clusters, that of the described one first. Empty without MirrorMaker.
    pub(super) fn cluster_names(&self) -> Vec<&str> {
        let mut names = Vec::new();
        for name in self.flows.iter().flat_map(|flow| [flow.from.as_str(), flow.to.as_str()]) {
            if !names.contains(&name) {
                names.push(name);
            }
        }
        names
    }

    /// Assumes a topic and a group that the first flow copies, unless some are known.
    pub(super) fn complete_flows(&mut self) {
        let Some(flow) = self.flows.first() else { return };
        let topic = flow.example("topics", "orders", |name| flow.config.mirrors_topic(name, &flow.to));
        let id = flow.example("groups", "readers", |name| flow.config.mirrors_group(&sanitize(name)));
        self.note(format!("the clients use {}; every cluster is assumed to have its brokers, and each flow one MirrorMaker node", flow.from));
        if self.topics.is_empty() && self.producers.iter().all(|producer| producer.topic.is_none()) {
            self.topics.push(Topic { name: topic, ..Topic::default() });
        }
        if self.groups.is_empty() {
            self.note(
                "a consumer group with auto.offset.reset=earliest is assumed: add --from consumer.properties",
            );
            let config = ConfigMap::from([("auto.offset.reset".into(), "earliest".into())]);
            self.groups.push(Group { id, config, ..Group::default() });
        }
    }

    /// Returns the variants that fail over along the first flow, once MirrorMaker has found the groups and has
    /// synced their offsets.
    pub(super) fn failover_variants(&self) -> Vec<FaultVariant> {
        let Some(Flow { from, to, config, .. }) = self.flows.first() else { return Vec::new() };
        let first_sync =
            config.refresh_groups_interval + config.checkpoint_interval + config.group_sync_interval;
        // At most half of the scenario's time limit.
        let at = (first_sync.as_secs() + 40).min(1_800);
        let loss = vec![
            inline! { "at" = format!("{at}s"), "lose_site" = from },
            inline! { "at" = format!("{}s", at + 10), "failover" = inline! { "to" = to } },
        ];
        let planned =
            vec![inline! { "at" = format!("{at}s"), "failover" = inline! { "to" = to, "planned" = true } }];
        vec![
            FaultVariant {
                name: "site-loss",
                title: "What is lost or read again if the whole site is lost?",
                faults: loss,
            },
            FaultVariant {
                name: "planned-failover",
                title: "How long does a planned failover take?",
                faults: planned,
            },
        ]
    }
}
