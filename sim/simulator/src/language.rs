//! The scenario language, populated with the names of the checks, configs, APIs and defects that this
//! simulator implements.

use std::sync::LazyLock;

use broker::config::{
    BrokerConfig, ConfigDef, ConfigKind as Kind, ConfigRow, SocketLimits, TopicConfig, check_configs,
};
use broker::defects::Defect;
use broker::release::{self, Release};
use broker::wire::ApiKey;
use checks::{CHECKS, Coverage};
use engine::client::{ConsumerConfig, ProducerConfig, StreamsConfig};
use engine::nemesis::{POINTS, TRANSITION_POINTS};
use plan::config::{MAX_IDLE, MirrorConfig, MirrorSettings, ShareModes};
use plan::history::{error_codes, error_name};
use reports::model::{Anomaly, CauseKind};
use scenarios::catalogue::{ConfigKind, ConfigSpec, Configs, Effect, Section};
use scenarios::model::{ConfigMap, Coordination, Message, ShareGroup, Span, Stream};
use scenarios::{
    CheckName, ConfigRule, DefectName, Diagnostic, KafkaRelease, Language, Partitions, ReleaseRules,
    SqlReader,
};
use streams::{SqlError, Topology, compile};

/// The reason why a generated or edited scenario does not yield a valid plan.
#[derive(Debug, thiserror::Error)]
pub enum ScenarioError {
    /// The file is not a valid scenario.
    #[error("{0}")]
    File(scenarios::Report),
    /// The scenario's values are inconsistent.
    #[error("{0}")]
    Plan(#[from] plan::PlanError),
}

/// The language of every scenario file. `LANGUAGE.load(path)` and `LANGUAGE.parse(name, text)` read one.
pub static LANGUAGE: LazyLock<Language> = LazyLock::new(|| language(false));

/// The language of the scenarios of `serve`, whose faults may name what only external clients use.
pub static SERVED_LANGUAGE: LazyLock<Language> = LazyLock::new(|| language(true));

fn language(has_external_clients: bool) -> Language {
    Language {
        has_external_clients,
        checks: CHECKS.iter().map(|row| CheckName { id: row.name, bounds: row.bounds }).collect(),
        anomalies: Anomaly::ALL
            .map(Anomaly::name)
            .into_iter()
            .chain(CauseKind::acceptable().map(CauseKind::name))
            .collect(),
        goals: Coverage::default().all().into_iter().map(|(name, _)| name).collect(),
        defects: Defect::ALL
            .iter()
            .map(|defect| DefectName { id: defect.id(), name: defect.name() })
            .collect(),
        apis: (0..i16::MAX).filter_map(|key| Some((format!("{:?}", ApiKey::from_code(key)?), key))).collect(),
        rejectable_apis: broker::wire::REJECTABLE.iter().map(|api| *api as i16).collect(),
        errors: error_codes().map(|error| (error_name(error), error.code())).collect(),
        points: POINTS,
        sql: SqlReader(topics_of),
        transition_points: TRANSITION_POINTS,
        features: Release::LATEST
            .features()
            .map(|name| (name, Release::LATEST.supported_levels(name)))
            .map(|(name, levels)| (name, levels.min..=levels.max))
            .collect(),
        missing_configs: missing_configs(),
        releases: Release::all().map(kafka_release).collect(),
        release_rules: ReleaseRules {
            find: |version| version.parse().map(Release::name).map_err(|error| error.nearest.name()),
            initial_level: |release, feature, given| {
                release
                    .parse::<Release>()
                    .unwrap_or_default()
                    .initial_level(feature, |name| given.get(name).copied())
            },
            required_metadata_version: broker::metadata::required_metadata_version,
        },
        config_rule: Some(ConfigRule(config_rule)),
        configs: Configs::new(
            [
                (Section::Broker, Effect::Modelled, BrokerConfig::ROWS),
                (Section::Broker, Effect::Served, SocketLimits::ROWS),
                (Section::Topic, Effect::Modelled, TopicConfig::ROWS),
                (Section::Producer, Effect::Modelled, ProducerConfig::ROWS),
                (Section::Consumer, Effect::Modelled, ConsumerConfig::ROWS),
                (Section::Stream, Effect::Modelled, StreamsConfig::ROWS),
                (Section::ShareGroup, Effect::Modelled, ShareModes::ROWS),
                (Section::Mirror, Effect::Modelled, MirrorSettings::ROWS),
            ]
            .into_iter()
            .flat_map(|(section, effect, rows)| {
                // The simulated network enforces one of the socket limits too.
                let effect =
                    move |row: &ConfigRow| if row.name == MAX_IDLE { Effect::Modelled } else { effect };
                rows.iter().map(move |row| (section, config(row, section, effect(row))))
            })
            .chain(documented())
            .chain(internal_configs())
            .chain(share_group_configs())
            .chain(mirror_configs()),
        ),
    }
}

fn kafka_release(release: Release) -> KafkaRelease {
    let mut later_configs = Vec::new();
    for section in [Section::Broker, Section::Topic] {
        let names = ConfigDef::all(section.name()).map(|definition| definition.name);
        later_configs.extend(
            names.filter(|name| release.predates_config(section.name(), name)).map(|name| (section, name)),
        );
    }
    KafkaRelease {
        name: release.name(),
        has_zookeeper_mode: release.behaviour().has_zookeeper_mode,
        elects_uncleanly: release.behaviour().elects_uncleanly,
        max_levels: release.features().map(|name| (name, release.supported_levels(name).max)).collect(),
        later_configs,
    }
}

/// Returns the broker configs that each kind of cluster lacks, with the reason.
fn missing_configs() -> Vec<(Coordination, &'static str, &'static str)> {
    let modelled = BrokerConfig::ROWS.iter().map(|row| row.name);
    let names = modelled.chain(ConfigDef::all("broker").map(|definition| definition.name));
    let kinds = [
        (Coordination::Kraft, release::Coordination::KRaft),
        (Coordination::Zookeeper, release::Coordination::ZooKeeper),
    ];
    let of = |name| kinds.map(|(kind, release)| Some((kind, name, release.lacks_config(name)?)));
    names.flat_map(of).flatten().collect()
}

/// Returns the requests of an API, as a kind of message that a fault can hold or drop.
pub fn request(api: ApiKey) -> Message {
    Message { api: format!("{api:?}"), key: api as i16, is_response: false }
}

/// Returns the responses of an API, as a kind of message that a fault can hold or drop.
pub fn response(api: ApiKey) -> Message {
    Message { is_response: true, ..request(api) }
}

/// Validates a topic's configs as the controller would, and checks that a broker cordons only its own log
/// directories.
fn config_rule(section: Section, values: &ConfigMap) -> Result<(), scenarios::RuleError> {
    if section == Section::Topic {
        return Ok(check_configs("topic", values)?);
    }
    let BrokerConfig { log_dirs, cordoned_log_dirs, .. } = BrokerConfig::from_map(values)?;
    let unknown = cordoned_log_dirs
        .iter()
        .find(|path| *path != "*" && !log_dirs.is_empty() && !log_dirs.contains(path));
    unknown.map_or(Ok(()), |path| {
        Err(format!("cordoned.log.dirs contains {path}, which is not in log.dirs").into())
    })
}

/// Converts an SQL error into a diagnostic for the scenario file.
pub fn sql_diagnostic(SqlError { span, message, help }: SqlError) -> Diagnostic {
    Diagnostic::error("scn::sql", message).at(Span::new(span.start, span.end), "").help(help)
}

fn topics_of(stream: &Stream, existing: &Partitions) -> Result<Partitions, Vec<Diagnostic>> {
    let script =
        compile(&stream.sql, &[]).map_err(|all| all.into_iter().map(sql_diagnostic).collect::<Vec<_>>())?;
    let global_tables = stream.global_tables.iter().map(|name| {
        script.global_table(name).map_err(|why| {
            let found = script.relations.iter().find(|relation| relation.name.eq_ignore_ascii_case(name));
            vec![sql_diagnostic(SqlError {
                span: found.map_or(0..0, |relation| relation.span.clone()),
                message: format!("`global_tables` cannot have {name}: {why}"),
                help: "a global table is declared with its columns, and is used only in joins with streams"
                    .to_owned(),
            })]
        })
    });
    let global_tables = global_tables.collect::<Result<_, _>>()?;
    let topology = Topology::with_global_tables(&stream.name, script, global_tables);
    let refuse = |topic: usize, message: String, help: &str| {
        let span = topology.script.relations.get(topic).map_or(0..0, |relation| relation.span.clone());
        vec![sql_diagnostic(SqlError { span, message, help: help.to_owned() })]
    };
    if topology.subtopologies.is_empty() {
        return Err(refuse(
            0,
            "the script has no persistent query".to_owned(),
            "add `CREATE TABLE name AS SELECT ...;`",
        ));
    }
    if stream.pull_queries.is_some() {
        if topology.script.pulls.is_empty() {
            let message = "`pull_queries` is set, but the script has no pull query".to_owned();
            return Err(refuse(usize::MAX, message, "add `SELECT * FROM table WHERE key = ...;`"));
        }
        for pull in &topology.script.pulls {
            topology.queried_store(pull).map_err(|why| {
                let message =
                    format!("an instance cannot query {}: {why}", topology.script.relations[pull.from].name);
                let help = if topology.global_tables.contains(&pull.from) {
                    "queries of global stores are not simulated: remove the table from `global_tables`"
                } else {
                    "query a copy: `CREATE TABLE copy AS SELECT * FROM ...;`"
                };
                refuse(pull.from, message, help)
            })?;
        }
    }
    match topology.partitions(|name| existing.get(name).copied()) {
        Ok(counts) => Ok(topology.topics.iter().map(|topic| topic.name.to_string()).zip(counts).collect()),
        Err((topic, why)) => Err(refuse(
            topic,
            why,
            "Kafka Streams would exit with a TopologyException; give the topic the count that it needs in its [[topic]] \
                 table",
        )),
    }
}

/// Returns all configs that Kafka documents, marked as having no effect. They are accepted so that a real
/// cluster's config files can be used unchanged.
fn documented() -> impl Iterator<Item = (Section, ConfigSpec)> {
    Section::ALL.into_iter().flat_map(|section| {
        ConfigDef::all(section.name())
            .map(move |definition| as_documented(definition, section, Effect::NoEffect))
    })
}

/// Returns the broker configs that Kafka 4.4.0 accepts and does not document (`ConfigDef.defineInternal`), marked as
/// having no effect.
fn internal_configs() -> impl Iterator<Item = (Section, ConfigSpec)> {
    include_str!("internal_configs.txt").lines().map(|name| {
        let about = "An internal config of Kafka.";
        let row = ConfigRow {
            name,
            default: "null",
            about,
            unit: "none",
            kind: Kind::Text,
            is_for_controllers: false,
        };
        (Section::Broker, config(&row, Section::Broker, Effect::NoEffect))
    })
}

/// Returns the group configs of share groups.
fn share_group_configs() -> impl Iterator<Item = (Section, ConfigSpec)> {
    let share_configs =
        ConfigDef::all("group").filter(|definition| ShareGroup::is_group_config(definition.name));
    share_configs.map(|definition| as_documented(definition, Section::ShareGroup, Effect::Modelled))
}

/// Returns the configs of MirrorMaker's clients under their prefixes, and common configs that have no effect.
fn mirror_configs() -> impl Iterator<Item = (Section, ConfigSpec)> {
    static OVERRIDES: LazyLock<Vec<(String, &ConfigRow)>> = LazyLock::new(MirrorConfig::client_overrides);
    let overrides =
        OVERRIDES.iter().map(|(name, row)| (ConfigRow { name, default: "null", ..**row }, Effect::Modelled));
    let ignored = MirrorConfig::IGNORED.iter().map(|name| {
        let default = "null";
        let about = "As Kafka documents it.";
        (
            ConfigRow { name, default, about, unit: "none", kind: Kind::Text, is_for_controllers: false },
            Effect::NoEffect,
        )
    });
    overrides.chain(ignored).map(|(row, effect)| (Section::Mirror, config(&row, Section::Mirror, effect)))
}

fn as_documented(definition: &ConfigDef, section: Section, effect: Effect) -> (Section, ConfigSpec) {
    let name = definition.name;
    let default = definition.default;
    let about = "As Kafka documents it.";
    let row =
        ConfigRow { name, default, about, unit: "none", kind: definition.kind(), is_for_controllers: false };
    (section, config(&row, section, effect))
}

fn config(row: &ConfigRow, section: Section, effect: Effect) -> ConfigSpec {
    let kind = match row.kind {
        Kind::Bool => ConfigKind::Bool,
        Kind::Int { min, max } => ConfigKind::Int { min: min.into(), max: max.into() },
        Kind::Long { min } => ConfigKind::Int { min, max: i64::MAX },
        Kind::Decimal => ConfigKind::Decimal,
        Kind::OneOf(words) => ConfigKind::OneOf(words),
        Kind::OffsetReset => ConfigKind::OffsetReset,
        Kind::Acks => ConfigKind::Acks,
        Kind::List => ConfigKind::List,
        Kind::Text => ConfigKind::Text,
    };
    ConfigSpec {
        name: row.name,
        default: row.default,
        kind,
        unit: row.unit,
        doc: row.about.trim(),
        effect,
        is_for_controllers: row.is_for_controllers,
        is_read_only: section == Section::Broker
            && ConfigDef::find("broker", row.name).is_none_or(ConfigDef::is_read_only),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every modelled config has the default that Kafka documents, and that default is valid for the config's
    /// type.
    #[test]
    fn defaults_are_those_of_kafka_and_have_their_type() {
        let documented = Configs::new(documented());
        let mut seen = 0;
        for section in Section::ALL {
            for config in LANGUAGE.configs.of(section) {
                assert!(!config.doc.is_empty(), "{}", config.name);
                if config.default != "null" {
                    assert_eq!(
                        config.kind.canonical(config.default).as_deref(),
                        Ok(config.default),
                        "{config:?}"
                    );
                }
                let Some(definition) = documented.find(section, config.name) else { continue };
                // Assignors are given without their package.
                if !matches!(config.effect, Effect::NoEffect | Effect::Security)
                    && config.name != "partition.assignment.strategy"
                {
                    assert_eq!(config.default, definition.default, "{section:?} {}", config.name);
                    seen += 1;
                }
            }
        }
        assert!(seen > 100, "{seen}");
    }

    /// The two crates cannot share the function.
    #[test]
    fn brokers_and_scenarios_agree_on_the_security_configs() {
        for config in Section::ALL.into_iter().flat_map(|section| LANGUAGE.configs.of(section)) {
            let is_refused = config.effect == Effect::Security;
            assert_eq!(broker::config::is_security_config(config.name), is_refused, "{}", config.name);
        }
    }

    #[test]
    fn unknown_config_help_suggests_the_right_section_or_a_similar_name() {
        for (section, name, help) in [
            (Section::Broker, "segment.bytes", "`segment.bytes` is a topic config"),
            (Section::Topic, "linger.ms", "`linger.ms` is a producer config"),
            (Section::Topic, "min.insync.replica", "did you mean `min.insync.replicas`?"),
            (
                Section::Producer,
                "isolation.lvel",
                "did you mean `isolation.level`? that is a consumer config",
            ),
            (Section::Producer, "message.max.bytes", "that is librdkafka's name"),
            (Section::Topic, "message.max.bytes", "`message.max.bytes` is a broker config"),
            (Section::Producer, "zzz.zzz.zzz", "only names from"),
        ] {
            let got = LANGUAGE.configs.help_for_unknown(section, name);
            assert!(got.starts_with(help), "{name}: {got}");
        }
    }

    #[test]
    fn operations_that_kafka_would_not_honour_are_warned_about_before_the_run() {
        let warnings = |broker: &str, fault: &str| {
            let text = format!(
                "format = 1\nname = \"a\"\n[broker.config]\n{broker}\n[[topic]]\nname = \"t\"\n[[producer]]\ntopic = \"t\"\n\
                 [[fault]]\nat = \"9s\"\n{fault}\n"
            );
            let parsed = LANGUAGE.parse("a.toml", &text).unwrap_or_else(|report| panic!("{report}"));
            parsed.warnings.diagnostics.iter().map(|diagnostic| diagnostic.code).collect::<Vec<_>>()
        };
        let alter = |config: &str| format!("alter = {{ brokers = true, config = {{ {config} }} }}");
        assert_eq!(warnings("", &alter("replica.lag.time.max.ms = 5000")), ["scn::read_only_config"]);
        assert!(warnings("", &alter("log.retention.ms = 5000")).is_empty());
    }

    #[test]
    fn librdkafka_clients_have_the_measured_defaults() {
        use scenarios::catalogue::librdkafka::{java_name, java_value, properties};
        let library = scenarios::model::ClientLibrary::Librdkafka;
        let none = Default::default();
        let mut different = std::collections::BTreeSet::new();
        for (section, defaults) in [
            (Section::Producer, library.producer_config(&none)),
            (Section::Consumer, library.member_config(&none)),
        ] {
            for property in properties() {
                let spec = LANGUAGE.configs.find(section, java_name(property.name));
                let Some((spec, default)) =
                    spec.filter(|spec| spec.effect == Effect::Modelled).zip(property.default)
                else {
                    continue;
                };
                let measured = spec.kind.canonical(&java_value(property.name, default).unwrap()).unwrap();
                if defaults.get(spec.name).map_or(spec.default, String::as_str) != measured {
                    different.insert(property.name);
                }
            }
        }
        // In librdkafka, metadata.max.age.ms is not the refresh interval. A scenario names its own clients.
        assert_eq!(different.into_iter().collect::<Vec<_>>(), ["client.id", "metadata.max.age.ms"]);
    }

    #[test]
    fn librdkafka_clients_start_with_the_configs_that_librdkafka_starts_with() {
        for line in include_str!("../../interop/librdkafka/starts.tsv").lines().skip(1) {
            let cells: Vec<&str> = line.split('\t').collect();
            let table = if cells[0] == "producer" {
                "[[producer]]\ntopic = 't'"
            } else {
                "[[group]]\nid = 'g'\ntopics = ['t']"
            };
            let config = cells[1].replace('=', "='").replace(' ', "',");
            let text = format!(
                "format = 1\nname = 'a'\n[[topic]]\nname = 't'\n{table}\nclient = 'librdkafka'\nconfig = {{ {config}' }}\n"
            );
            let parsed = LANGUAGE.parse("a.toml", &text);
            let plan = parsed.map(|parsed| plan::Plan::build(&parsed, plan::seed::Seed(1)).expect(line));
            assert_eq!(plan.is_ok(), cells[2] == "starts", "{line}");
        }
    }

    #[test]
    fn apis_have_the_names_and_keys_of_the_protocol() {
        let key = |name| LANGUAGE.apis.iter().find(|(api_name, _)| api_name == name).map(|(_, key)| *key);
        assert_eq!((key("Produce"), key("AlterPartition"), key("alterpartition")), (Some(0), Some(56), None));
    }
}
