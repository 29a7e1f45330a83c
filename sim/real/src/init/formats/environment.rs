//! Environment variables: `.env` files, `${NAME}` references, and the configs that Kafka's images derive from
//! variables.

use scenarios::catalogue::Section;
use scenarios::model::ConfigMap;

use crate::init::ClusterDescription;
use crate::init::description::is_modelled;

/// Parses a file of `NAME=VALUE` lines. Returns `None` for any other file.
pub fn parse(text: &str) -> Option<ConfigMap> {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'));
    let variable = |line: &str| {
        let (name, value) = line.trim_start_matches("export ").split_once('=')?;
        let value = value.split(" #").next()?.trim().trim_matches(['"', '\'']);
        if !name.chars().all(is_in_name) {
            return None;
        }
        Some((name.to_owned(), value.to_owned()))
    };
    let variables: ConfigMap = lines.map(variable).collect::<Option<_>>()?;
    if !variables.keys().any(|name| name.contains(char::is_uppercase)) {
        return None;
    }
    Some(variables)
}

fn is_in_name(c: char) -> bool {
    c.is_ascii_alphanumeric() || c == '_'
}

/// Replaces each `${...}` and `$NAME` with what `resolve` returns for its contents, innermost first. A
/// reference without a value stays as `$`, which no imported value may contain.
pub fn substitute(text: &str, mut resolve: impl FnMut(&str) -> Option<String>) -> String {
    let mut result = text.to_owned();
    let starts = text.rmatch_indices('$');
    for (start, _) in starts {
        let rest = &result[start + 1..];
        let (contents, length) = match rest.strip_prefix('{').and_then(|rest| rest.split_once('}')) {
            Some((contents, _)) => (contents, contents.len() + 2),
            None => rest.split(|c| !is_in_name(c)).next().map_or(("", 0), |name| (name, name.len())),
        };
        let value = resolve(contents).unwrap_or_else(|| "$".to_owned());
        result.replace_range(start..start + 1 + length, &value);
    }
    result
}

/// Substitutes variables with the syntax of Compose, such as `${NAME:-default}`.
pub fn interpolate(text: &str, variables: &ConfigMap) -> String {
    substitute(text, |contents| {
        let (name, rest) = contents.split_at(contents.find(|c| !is_in_name(c)).unwrap_or(contents.len()));
        let value = variables.get(name).filter(|value| !(value.is_empty() && rest.starts_with(':'))).cloned();
        match rest.strip_prefix(':').unwrap_or(rest).split_at_checked(1) {
            Some(("-", default)) => value.or(Some(default.to_owned())),
            Some(("+", other)) => Some(value.map_or("", |_| other).to_owned()),
            _ => value,
        }
    })
}

/// The prefixes of the modelled configs that Bitnami's image also reads without `CFG_`. Source: its
/// `kafka_create_alias_environment_variables`.
const BITNAMI_ALIASES: [&str; 12] = [
    "auto.create.",
    "default.replication.",
    "log.dirs",
    "log.flush.interval.",
    "log.retention.bytes",
    "log.retention.check.",
    "log.retention.hours",
    "log.segment.",
    "message.max.",
    "num.",
    "offsets.topic.replication.",
    "transaction.state.log.",
];

/// Returns the broker configs that an image derives from these variables. An unknown image is assumed to read
/// both `KAFKA_` and `KAFKA_CFG_`. Source: `KafkaDockerWrapper`.
pub fn broker_settings(
    description: &mut ClusterDescription,
    image: &str,
    variables: &ConfigMap,
) -> ConfigMap {
    let mut settings = ConfigMap::new();
    for (variable, value) in variables {
        let Some(rest) = variable.strip_prefix("KAFKA_") else { continue };
        let has_cfg = rest.starts_with("CFG_");
        let name = rest.trim_start_matches("CFG_").to_ascii_lowercase().replace('_', ".");
        let (is_ignored, prefix) = if has_cfg {
            (
                ["apache/", "confluentinc/", "wurstmeister/"].iter().any(|maker| image.contains(maker)),
                "KAFKA_",
            )
        } else {
            (
                image.contains("bitnami") && !BITNAMI_ALIASES.iter().any(|alias| name.starts_with(alias)),
                "KAFKA_CFG_",
            )
        };
        if is_ignored && is_modelled(Section::Broker, &name) {
            description
                .note(format!("{variable} has NO EFFECT: this image reads {name} with the prefix {prefix}"));
        } else if has_cfg || !settings.contains_key(&name) {
            settings.insert(name, value.clone());
        }
    }
    settings
}
