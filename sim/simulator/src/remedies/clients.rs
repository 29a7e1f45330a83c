//! The tables of a scenario file that describe clients, and the names of their configs.

use plan::{ClientNames, Plan};
use scenarios::catalogue::Section;
use scenarios::catalogue::librdkafka::{self, JAVA_NAMES, OWN_CONSUMER_CONFIGS, OWN_PRODUCER_CONFIGS};
use scenarios::draft::Draft;
use scenarios::model::{ClientLibrary, ConfigMap};

use super::cluster::ClusterTables;
use crate::language::LANGUAGE;

/// One table of clients.
pub struct ClientTable<'a> {
    /// The name of its list, such as `producer`.
    pub list: &'static str,
    pub path: String,
    pub name: &'a str,
    pub group: Option<&'a str>,
    pub reads: Vec<String>,
    pub writes: Vec<String>,
    pub section: Section,
    library: ClientLibrary,
    /// The configs under Java's names, with the defaults of another library.
    config: ConfigMap,
}

/// Returns the tables of all clusters.
pub fn tables<'a>(clusters: &[ClusterTables<'a>]) -> Vec<ClientTable<'a>> {
    let mut all = Vec::new();
    for cluster in clusters {
        let scenario = cluster.scenario;
        for (list, section, names) in [
            (
                "producer",
                Section::Producer,
                scenario.producers.iter().map(|table| &*table.name).collect::<Vec<_>>(),
            ),
            ("consumer", Section::Consumer, scenario.consumers.iter().map(|table| &*table.name).collect()),
            ("group", Section::Consumer, scenario.groups.iter().map(|table| table.name()).collect()),
            (
                "share_group",
                Section::ShareGroup,
                scenario.share_groups.iter().map(|table| table.name()).collect(),
            ),
            ("transform", Section::Transform, scenario.transforms.iter().map(|table| &*table.name).collect()),
            ("stream", Section::Stream, scenario.streams.iter().map(|table| &*table.name).collect()),
        ] {
            for (index, name) in cluster.indexes(list).zip(names) {
                let path = format!("{list}.{index}");
                let (group, reads, writes, config) = Default::default();
                let table = ClientTable {
                    list,
                    path,
                    name,
                    group,
                    reads,
                    writes,
                    section,
                    library: ClientLibrary::Java,
                    config,
                };
                all.extend(table.with_first_client(cluster.plan));
            }
        }
    }
    all
}

impl<'a> ClientTable<'a> {
    fn with_first_client(mut self, plan: &'a Plan) -> Option<Self> {
        let host = *plan.clients_of_table(self.name).first()?;
        self.group = plan.group_of(host).map(String::as_str);
        if let Some(producer) = plan.producers.iter().find(|producer| producer.host == host) {
            self.writes = vec![producer.topic.clone()];
            self.library = producer.client;
            self.config = ConfigMap::clone(&producer.config);
        } else if let Some(consumer) = plan.consumers.iter().find(|consumer| consumer.host == host) {
            self.reads = vec![consumer.topic.clone()];
            self.config = ConfigMap::clone(&consumer.config);
        } else if let Some(member) = plan.members.iter().find(|member| member.host == host) {
            self.reads = member.topics.clone();
            self.writes = member.writes().cloned().collect();
            self.library = member.client;
            self.config = ConfigMap::clone(&member.config);
        } else {
            let (id, member) = plan.share_members().find(|(_, member)| member.host == host)?;
            self.group = Some(id.as_str());
            self.reads = member.topics.clone();
            self.config = ConfigMap::clone(&member.config);
            self.config.extend(plan.share_groups[id].config.clone());
        }
        Some(self)
    }

    /// Returns whether the library of these clients lets a scenario give this value to a config.
    pub fn accepts(&self, name: &str, value: &str) -> bool {
        self.library.row().is_none_or(|row| row.covers(self.section == Section::Producer, name, value))
    }

    /// Returns the key under which this table sets a config, and its current value; `None` if its clients have no such config.
    pub fn config(&self, java: &'static str, draft: &Draft) -> Option<(&'static str, &str)> {
        // librdkafka's `request.timeout.ms` is only sent to the leader.
        let name = if java == "request.timeout.ms" && self.library.is_librdkafka() {
            "socket.timeout.ms"
        } else {
            java
        };
        let default = LANGUAGE.configs.default(self.section, name)?;
        let current = self.config.get(name).map_or(default, String::as_str);
        let is_classic = self.config.get("group.protocol").is_none_or(|protocol| protocol == "classic");
        let applies = match name {
            "session.timeout.ms"
            | "heartbeat.interval.ms"
            | "partition.assignment.strategy"
            | "num.standby.replicas" => self.group.is_some() && is_classic,
            "transaction.timeout.ms" => {
                self.list != "producer" || self.config.contains_key("transactional.id")
            }
            _ => {
                self.library.is_librdkafka()
                    || !OWN_PRODUCER_CONFIGS.contains(&name) && !OWN_CONSUMER_CONFIGS.contains(&name)
            }
        };
        if !applies || !self.library.is_librdkafka() {
            return applies.then_some((name, current));
        }
        let aliases = JAVA_NAMES.iter().filter(|(_, other)| *other == name).map(|(alias, _)| *alias);
        let written =
            aliases.chain([name]).find(|key| draft.get(&format!("{}.config.{key}", self.path)).is_some());
        let key =
            written.or(ClientNames::in_librdkafka(name)).or(librdkafka::is_known(name).then_some(name))?;
        Some((key, current))
    }
}

/// The beginnings of the names of Connect worker configs. MirrorMaker reads them after the target's alias.
const WORKER_CONFIGS: [&str; 6] =
    ["exactly.once.", "heartbeat.", "offset.flush.", "offset.storage.", "scheduled.", "session."];

/// Returns the keys from which MirrorMaker reads a config of a flow. Later ones have precedence.
pub fn mirror_keys(name: &str, from: &str, to: &str) -> Vec<String> {
    let flow = format!("{from}->{to}");
    let of_target = format!("{to}.{name}");
    match name.split_once('.') {
        Some(("consumer", _)) => {
            vec![format!("{flow}.{name}"), format!("{from}.{name}"), format!("{flow}.source.{name}")]
        }
        Some(("producer", config_name)) => vec![of_target, format!("{flow}.producer.override.{config_name}")],
        Some(("source" | "target", _)) => Vec::new(),
        _ => {
            if name.starts_with("offset.storage.") {
                vec![of_target, name.to_owned()]
            } else if WORKER_CONFIGS.iter().any(|start| name.starts_with(start)) {
                vec![of_target]
            } else {
                vec![name.to_owned(), format!("{flow}.{name}")]
            }
        }
    }
}
