//! The Kafka releases that are simulated, and what differs between them.
//!
//! Other code asks a [`Release`] for a behaviour, a level or a default. It never compares version numbers.
//!
//! | file | contents |
//! |---|---|
//! | `table.rs` | one row for each release, with its [`Behaviour`]; the [`KNOWN_BUGS`] |
//! | `facts.tsv` | feature levels, API versions and config defaults, derived from each release's jars |
//! | `coordination.rs` | the APIs and configs that exist only with KRaft, or only with ZooKeeper |

mod coordination;
mod table;

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};

use crate::metadata::{METADATA_VERSION, SupportedLevels};
use crate::wire::{self, ApiKey};
pub use coordination::Coordination;
pub use table::{Behaviour, KNOWN_BUGS, KnownBug};
use table::{ROWS, WHEN_ABSENT};

/// The oldest `metadata.version` that is simulated, 3.3-IV3.
const OLDEST_METADATA_VERSION: i16 = 7;

/// The value of each fact in each release, by kind and name. `None` if the release lacks it.
type Facts = BTreeMap<(&'static str, &'static str), Vec<Option<&'static str>>>;

static FACTS: LazyLock<Facts> = LazyLock::new(|| {
    let mut facts = Facts::new();
    for line in include_str!("facts.tsv").lines().filter(|line| !line.starts_with('#')) {
        let cells: Vec<_> = line.split('\t').collect();
        let values = cells[2..].iter().map(|cell| (*cell != "-").then_some(*cell));
        facts.insert((cells[0], cells[1]), values.collect());
    }
    facts
});

/// A minor release of Apache Kafka, such as 3.9. Older ones compare as smaller. It is serialised as its name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct Release(u8);

/// The error for a version that is not simulated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Kafka {version} is not simulated; the nearest release is {nearest}")]
pub struct UnknownRelease {
    /// The rejected text.
    pub version: String,
    /// The newest release before it, or else the oldest. The newest of all if the text is no version.
    pub nearest: Release,
}

impl Release {
    /// The newest release, whose defaults are those of [`crate::config::BrokerConfig`].
    pub const LATEST: Release = Release(ROWS.len() as u8 - 1);

    /// Returns all releases, oldest first.
    pub fn all() -> impl DoubleEndedIterator<Item = Release> {
        (0..=Release::LATEST.0).map(Release)
    }

    /// Returns the release that ZooKeeper mode simulates.
    pub fn of_zookeeper_mode() -> Release {
        Release::all().rfind(|release| release.behaviour().has_zookeeper_mode).expect("one row has it")
    }

    /// Returns the major and minor version, such as `3.9`.
    pub fn name(self) -> &'static str {
        ROWS[usize::from(self.0)].name
    }

    /// Returns the patch release that was measured, such as `3.9.2`.
    pub fn measured(self) -> &'static str {
        ROWS[usize::from(self.0)].measured
    }

    /// Returns what follows the release's binaries.
    pub fn behaviour(self) -> Behaviour {
        ROWS[usize::from(self.0)].behaviour
    }

    /// Returns whether the release has a known bug.
    pub fn has_bug(self, bug: &KnownBug) -> bool {
        let [first, last] =
            bug.releases.map(|name| name.parse().expect("the table names simulated releases"));
        (first..=last).contains(&self)
    }

    fn fact(self, kind: &str, name: &str) -> Option<&'static str> {
        FACTS.get(&(kind, name))?[usize::from(self.0)]
    }

    /// Returns the features that the release knows, `metadata.version` first (KIP-584).
    pub fn features(self) -> impl Iterator<Item = &'static str> {
        let others = FACTS
            .keys()
            .filter(move |(kind, name)| *kind == "default-levels" && self.fact(kind, name).is_some());
        [METADATA_VERSION].into_iter().chain(others.map(|(_, name)| *name))
    }

    /// Returns the levels of a feature that a node supports. Of an unknown feature that is only 0, which means off.
    pub fn supported_levels(self, feature: &str) -> SupportedLevels {
        let min = if feature == METADATA_VERSION { OLDEST_METADATA_VERSION } else { 0 };
        SupportedLevels { min, max: self.fact("max-level", feature).map_or(0, number) }
    }

    /// Returns the level of a feature in a new cluster that is formatted with these `--feature` options. The default
    /// of a feature depends on the `metadata.version`. Source: `Feature.defaultLevel`.
    pub fn initial_level(self, feature: &str, given: impl Fn(&str) -> Option<i16>) -> i16 {
        let metadata_version = given(METADATA_VERSION).unwrap_or(self.supported_levels(METADATA_VERSION).max);
        if feature == METADATA_VERSION {
            return metadata_version;
        }
        let mut default = 0;
        for step in self.fact("default-levels", feature).unwrap_or_default().split(',') {
            if let Some((from, level)) = step.split_once(':')
                && number(from) <= metadata_version
            {
                default = number(level);
            }
        }
        given(feature).unwrap_or(default)
    }

    /// Returns the level of a feature in a new cluster with all defaults.
    pub fn default_level(self, feature: &str) -> i16 {
        self.initial_level(feature, |_| None)
    }

    /// Returns the first release that has a feature, if this one lacks it.
    pub fn needed_for(self, feature: &str) -> Option<Release> {
        Release::all().find(|other| other.supported_levels(feature).max > 0).filter(|first| *first > self)
    }

    /// Returns whether lowering `metadata.version` undoes a level that has changed the format of the metadata.
    pub fn downgrade_loses_metadata(self, from: i16, to: i16) -> bool {
        let changes = self.fact("format-changes", METADATA_VERSION).unwrap_or_default();
        changes.split(',').map(number).any(|level| to < level && level <= from)
    }

    /// Returns the highest version of an API that nodes advertise, or `None` if the release lacks it.
    ///
    /// Limit (simulation): the nodes of every release accept the requests of the newest one, which the
    /// simulated clients and brokers send because they do not negotiate versions. `serve` advertises the
    /// versions of its release.
    pub fn max_version(self, api: ApiKey) -> Option<i16> {
        let implemented = wire::versions(api).1;
        let name = format!("{api:?}");
        if !FACTS.contains_key(&("api", &name)) {
            return Some(implemented);
        }
        let (_, max) = self.fact("api", &name)?.split_once('-')?;
        Some(implemented.min(number(max)))
    }

    /// Returns whether a `"broker"` or `"topic"` config was added after this release.
    pub fn predates_config(self, kind: &str, name: &str) -> bool {
        self.fact(kind, name).is_none() && Release::LATEST.fact(kind, name).is_some()
    }

    /// Returns the last release with a broker config, if the config has been removed since.
    pub fn last_with_broker_config(name: &str) -> Option<Release> {
        Release::all()
            .rfind(|release| release.fact("broker", name).is_some())
            .filter(|last| *last < Release::LATEST)
    }

    /// Returns the broker configs whose default is not that of the newest release, each with its value.
    pub fn broker_defaults(self) -> Vec<(&'static str, &'static str)> {
        let mut defaults = Vec::new();
        for (kind, name) in FACTS.keys().filter(|(kind, _)| *kind == "broker") {
            let when_absent = WHEN_ABSENT.iter().find(|(config, _)| config == name).map(|(_, value)| *value);
            if let (Some(default), Some(newest)) =
                (self.fact(kind, name).or(when_absent), Release::LATEST.fact(kind, name))
                && default != newest
            {
                defaults.push((*name, default));
            }
        }
        defaults
    }
}

fn number(text: &str) -> i16 {
    text.parse().expect("the table has a number here, which a test checks")
}

impl Default for Release {
    fn default() -> Self {
        Release::LATEST
    }
}

impl fmt::Display for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl fmt::Debug for Release {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

/// Parses a version such as `3.9` or `3.9.1`. Whatever follows the minor version is ignored.
impl FromStr for Release {
    type Err = UnknownRelease;

    fn from_str(version: &str) -> Result<Release, UnknownRelease> {
        let minor_version = |text: &str| {
            let mut numbers = text.split(['.', '-']).map_while(|part| part.parse::<u32>().ok());
            Some((numbers.next()?, numbers.next()))
        };
        let wanted = minor_version(version);
        let nearest = match wanted {
            Some((major, minor)) => Release::all()
                .rfind(|release| minor_version(release.name()) <= Some((major, minor.or(Some(0)))))
                .unwrap_or(Release(0)),
            None => Release::LATEST,
        };
        if minor_version(nearest.name()) == wanted {
            Ok(nearest)
        } else {
            Err(UnknownRelease { version: version.to_owned(), nearest })
        }
    }
}

impl TryFrom<String> for Release {
    type Error = UnknownRelease;

    fn try_from(version: String) -> Result<Release, UnknownRelease> {
        version.parse()
    }
}

impl From<Release> for String {
    fn from(release: Release) -> String {
        release.name().to_owned()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::BrokerConfig;
    use crate::metadata::{ELIGIBLE_LEADER_REPLICAS, GROUP_VERSION, SHARE_VERSION, STREAMS_VERSION};

    fn release(name: &str) -> Release {
        name.parse().unwrap()
    }

    #[test]
    fn the_facts_have_a_column_for_each_row() {
        let measured: Vec<_> = Release::all().map(|release| Some(release.measured())).collect();
        assert_eq!(FACTS[&("kind", "name")], measured);
        assert!(FACTS.values().all(|values| values.len() == ROWS.len()));
    }

    #[test]
    fn a_release_has_the_bugs_that_were_fixed_later() {
        let ids = |name| -> Vec<&str> {
            KNOWN_BUGS.iter().filter(|bug| release(name).has_bug(bug)).map(|bug| bug.defect.id()).collect()
        };
        assert_eq!(ids("3.9"), ["K06", "K07", "T04"]);
        assert_eq!(ids("4.0"), ["R12b", "G12", "T04"]);
        assert_eq!(ids("4.4"), [""; 0]);
    }

    #[test]
    fn a_new_cluster_has_the_measured_levels() {
        let levels =
            |feature| Release::all().map(|release| release.default_level(feature)).collect::<Vec<_>>();
        assert_eq!(levels(METADATA_VERSION)[..8], [19, 20, 21, 25, 27, 29, 30, 33]);
        assert_eq!(levels("transaction.version")[..8], [0, 0, 0, 2, 2, 2, 2, 2]);
        assert_eq!(levels(GROUP_VERSION)[..8], [0, 0, 0, 1, 1, 1, 1, 1]);
        assert_eq!(levels(ELIGIBLE_LEADER_REPLICAS)[..8], [0, 0, 0, 0, 1, 1, 1, 1]);
        assert_eq!(levels(SHARE_VERSION)[..8], [0, 0, 0, 0, 0, 1, 1, 2]);
        assert_eq!(levels(STREAMS_VERSION)[..8], [0, 0, 0, 0, 0, 1, 1, 1]);
    }

    #[test]
    fn an_old_metadata_version_brings_its_own_defaults() {
        let given = |name: &str| (name == METADATA_VERSION).then_some(25);
        assert_eq!(release("4.4").initial_level(ELIGIBLE_LEADER_REPLICAS, given), 0);
        assert_eq!(release("4.4").initial_level(GROUP_VERSION, given), 1);
    }

    #[test]
    fn a_version_selects_its_minor_release_or_names_the_nearest() {
        assert_eq!([release("3.9"), release("3.9.1"), release("3.9-IV0")].map(Release::name), ["3.9"; 3]);
        let nearest = |version: &str| version.parse::<Release>().unwrap_err().nearest;
        assert_eq!(["2.8.2", "3.10", "4"].map(nearest).map(Release::name), ["3.7", "3.9", "4.0"]);
        assert_eq!(["99.0", "newest"].map(nearest), [Release::LATEST; 2]);
    }

    #[test]
    fn a_release_advertises_its_own_api_versions() {
        assert_eq!(release("3.7").max_version(ApiKey::Produce), Some(10));
        assert_eq!(release("4.0").max_version(ApiKey::ShareFetch), None);
        for api in wire::SUPPORTED.iter().filter(|api| Coordination::KRaft.offers(**api)) {
            assert_eq!(Release::LATEST.max_version(*api), Some(wire::versions(*api).1), "{api:?}");
        }
    }

    #[test]
    fn a_node_has_the_defaults_of_its_release_and_ignores_later_configs() {
        let values = BTreeMap::from([("group.consumer.assignment.interval.ms".to_owned(), "7".to_owned())]);
        let of = |name| BrokerConfig::from_map(&values).unwrap().in_release(release(name));
        assert_eq!([of("3.9"), of("4.0")].map(|config| config.timestamp_after_max_ms), [i64::MAX, 3_600_000]);
        let intervals =
            [of("4.2"), of("4.3")].map(|config| config.group_consumer_assignment_interval.as_millis());
        assert_eq!(intervals, [0, 7]);
        assert_eq!(of("3.7").in_release(Release::LATEST), BrokerConfig::from_map(&values).unwrap());
    }
}
