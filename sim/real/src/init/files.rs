//! Detects the format of each file from its content, and passes the files of each format to its reader.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use broker::collections::sort_by_key;
use scenarios::model::ConfigMap;
use serde_json::Value;

use super::formats::{
    compose, environment, helm, mirror_maker, properties, spring, sql, strimzi, terraform, topic_list, yaml,
};
use super::{ClusterDescription, FileError, ImportError};

/// The formats that describe all nodes of a cluster.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Deployment {
    /// Read first, because it may have only the topics of a cluster that another format describes.
    Terraform,
    Compose,
    Helm,
    Strimzi,
}

enum Content {
    Deployment(Deployment, Vec<Value>),
    Spring(Vec<ConfigMap>),
    TopicList,
    MirrorMaker(ConfigMap),
    Variables(ConfigMap),
    Properties(ConfigMap),
}

/// The names and documents of files that are read together.
type Files<'a, T> = Vec<(&'a str, Vec<T>)>;

/// The files that others may refer to: variables and properties.
#[derive(Default)]
pub(super) struct SideFiles {
    variables: Vec<(String, ConfigMap)>,
    properties: Vec<(String, ConfigMap)>,
    used: BTreeSet<String>,
}

impl SideFiles {
    /// Returns the variables of all files. Those of this process are not used.
    pub fn variables(&mut self) -> ConfigMap {
        self.used.extend(self.variables.iter().map(|(name, _)| name.clone()));
        self.variables.iter().flat_map(|(_, variables)| variables.clone()).collect()
    }

    /// Returns the contents of the file whose path has the longest ending in common with `path`.
    pub fn find(&mut self, path: &str) -> Option<ConfigMap> {
        let common = |name: &str| {
            Path::new(name).iter().rev().zip(Path::new(path).iter().rev()).take_while(|(a, b)| a == b).count()
        };
        let candidates = self.variables.iter().chain(&self.properties).filter(|(name, _)| common(name) > 0);
        let (name, contents) = candidates.max_by_key(|(name, _)| common(name))?;
        self.used.insert(name.clone());
        Some(contents.clone())
    }
}

/// The parts of the files that the user has chosen.
#[derive(Debug, Clone, Copy)]
pub struct FileSelection<'a> {
    /// The active Spring profiles; empty means those that the files activate.
    pub profiles: &'a [String],
    /// The addresses of Terraform resources or modules; empty means all.
    pub resources: &'a [String],
}

/// Builds a cluster description from files (name and text).
///
/// # Errors
///
/// Fails if a file, or a setting that affects the result, is not understood.
pub fn from_files(
    files: &[(String, String)],
    FileSelection { profiles, resources }: FileSelection<'_>,
) -> Result<ClusterDescription, ImportError> {
    let mut description = ClusterDescription::default();
    let mut side = SideFiles::default();
    let mut deployments: BTreeMap<Deployment, Files<Value>> = BTreeMap::new();
    let mut applications: BTreeMap<&Path, Files<ConfigMap>> = BTreeMap::new();
    for (name, text) in files {
        let text = text.trim_start_matches('\u{feff}');
        if sql::is_script(name) {
            read(&mut description, name, |into| sql::read(into, name, text))?;
            continue;
        }
        let values = deployments.get(&Deployment::Helm).map(|files| &files[0].1[0]);
        match read(&mut description, name, |_| detect(text, values))? {
            Content::Deployment(kind, documents) => {
                deployments.entry(kind).or_default().push((name, documents))
            }
            Content::Spring(documents) => {
                applications.entry(application_of(name).0).or_default().push((name, documents))
            }
            Content::TopicList => read(&mut description, name, |into| topic_list::read(into, text))?,
            Content::MirrorMaker(settings) => {
                read(&mut description, name, |into| mirror_maker::read(into, &settings))?
            }
            Content::Variables(variables) => side.variables.push((name.clone(), variables)),
            Content::Properties(settings) => side.properties.push((name.clone(), settings)),
        }
    }
    for (kind, files) in deployments {
        read(&mut description, &names(&files), |into| deployment(into, kind, files, resources, &mut side))?;
    }
    for files in applications.into_values() {
        read(&mut description, &names(&files), |into| application(into, files, profiles, &side.variables()))?;
    }
    for (name, settings) in side.properties.iter().filter(|(name, _)| !side.used.contains(name)) {
        read(&mut description, name, |into| properties::read(into, name, settings.clone()))?;
    }
    for (name, variables) in &side.variables {
        let is_node =
            variables.keys().any(|key| key.ends_with("PROCESS_ROLES") || key.ends_with("_LISTENERS"));
        if side.used.contains(name) && (description.hints.has_all_brokers || !is_node) {
            continue;
        }
        let settings = environment::broker_settings(&mut description, "", variables);
        read(&mut description, name, |into| properties::read(into, name, settings))?;
    }
    Ok(description)
}

fn names<T>(files: &Files<T>) -> String {
    files.iter().map(|(name, _)| *name).collect::<Vec<_>>().join(", ")
}

/// Runs a reader, and fails with the file's name if it fails or has met an invalid value.
fn read<T>(
    description: &mut ClusterDescription,
    name: &str,
    reader: impl FnOnce(&mut ClusterDescription) -> Result<T, FileError>,
) -> Result<T, ImportError> {
    let result = reader(description);
    let result = description.invalid.take().map_or(result, |config| Err(FileError::Value(config)));
    result.map_err(|error| ImportError::File { name: name.to_owned(), error })
}

/// Detects a file's format. `values` are the Helm values of earlier files; a file that overrides one of their keys
/// also counts as Helm values.
fn detect(text: &str, values: Option<&Value>) -> Result<Content, FileError> {
    if let Some(document) = terraform::parse(text)? {
        return Ok(Content::Deployment(Deployment::Terraform, vec![document]));
    }
    if topic_list::is_topic_list(text) {
        return Ok(Content::TopicList);
    }
    if let Some(variables) = environment::parse(text) {
        return Ok(Content::Variables(variables));
    }
    let is_flat = properties::is_flat(text);
    if let Some(settings) = mirror_maker::parse(text)
        && is_flat
    {
        return Ok(Content::MirrorMaker(settings));
    }
    let documents = properties::documents(text);
    if is_flat && documents.iter().any(spring::is_spring) {
        return Ok(Content::Spring(documents));
    }
    let documents =
        yaml::documents(text).or_else(|error| if is_flat { Ok(Vec::new()) } else { Err(error) })?;
    let flattened: Vec<_> = documents.iter().map(yaml::flatten).collect();
    let overrides = |document: &Value| {
        values.is_some_and(|values| yaml::entries(document).any(|(key, _)| !values[key].is_null()))
    };
    if documents.iter().any(strimzi::is_strimzi) {
        Ok(Content::Deployment(Deployment::Strimzi, documents))
    } else if flattened.iter().any(spring::is_spring) {
        Ok(Content::Spring(flattened))
    } else if documents.iter().any(compose::is_compose) {
        Ok(Content::Deployment(Deployment::Compose, documents))
    } else if documents.iter().any(|document| helm::is_helm(document) || overrides(document)) {
        Ok(Content::Deployment(Deployment::Helm, documents))
    } else if is_flat {
        properties::require_kafka_syntax(text)?;
        Ok(Content::Properties(properties::parse(text)))
    } else {
        Err(FileError::NoConfig)
    }
}

fn deployment(
    description: &mut ClusterDescription,
    kind: Deployment,
    files: Files<Value>,
    resources: &[String],
    side: &mut SideFiles,
) -> Result<(), FileError> {
    if description.has_brokers() {
        return Err(FileError::SeveralClusters);
    }
    let documents: Vec<_> = files.into_iter().flat_map(|(_, documents)| documents).collect();
    match kind {
        Deployment::Terraform => terraform::read(description, &documents, resources)?,
        Deployment::Compose => compose::read(description, &documents, side)?,
        Deployment::Helm => helm::read(description, &documents, side)?,
        Deployment::Strimzi => strimzi::read(description, &documents)?,
    }
    description.hints.has_all_brokers = description.has_brokers();
    Ok(())
}

/// Returns a path that identifies a Spring file's application, and the profile of `application-PROFILE.yml`.
fn application_of(name: &str) -> (&Path, Option<&str>) {
    let path = Path::new(name);
    match path.file_stem().and_then(|stem| stem.to_str()?.strip_prefix("application")) {
        Some(rest) => (path.parent().unwrap_or(path), rest.strip_prefix('-')),
        None => (path, None),
    }
}

/// Reads the files of one Spring application. Giving the file of only one profile activates that profile.
fn application(
    description: &mut ClusterDescription,
    mut files: Files<ConfigMap>,
    profiles: &[String],
    variables: &ConfigMap,
) -> Result<(), FileError> {
    let profile = |name: &str| application_of(name).1.map(str::to_owned);
    let given: Vec<_> = files.iter().filter_map(|(name, _)| profile(name)).collect();
    let profiles = if profiles.is_empty() && given.len() == 1 { &given } else { profiles };
    sort_by_key(&mut files, |(name, _)| {
        profile(name).map(|file_profile| profiles.iter().position(|active| *active == file_profile))
    });
    let mut all = Vec::new();
    for (name, documents) in files {
        for mut document in documents {
            document.extend(profile(name).map(|profile| (spring::ON_PROFILE.to_owned(), profile)));
            all.push(document);
        }
    }
    spring::read(description, &all, profiles, variables)
}
