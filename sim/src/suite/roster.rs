//! The runs of a suite or a shard, and digests of all that their answers depend on.

use std::ops::RangeInclusive;
use std::path::Path;
use std::sync::Arc;

use reports::digest;
use reports::model::{Seed, Shard, SuiteItem};

use super::{Head, SuiteError, Times, shard};
use crate::report::{Origin, tool};

/// One run that is asked for.
#[derive(Debug, Clone)]
pub struct Run {
    /// Its scenario and variant.
    pub origin: Arc<Origin>,
    /// Its seed.
    pub seed: u64,
    /// `<scenario>[@variant]/seed-<N>`.
    pub key: String,
    /// As [`SuiteItem::input_digest`].
    pub input_digest: String,
}

/// What one command has to answer.
#[derive(Debug, Clone)]
pub struct Roster {
    /// Which suite it is, and which part of it.
    pub head: Head,
    /// The runs of that part, the longest first: workers end together.
    pub runs: Vec<Run>,
}

impl Roster {
    /// Of scenarios with their seeds. `build`: as [`build`] gives it; `options`: whatever else changes an answer, as text.
    pub fn new(
        scenarios: &[(Arc<Origin>, RangeInclusive<u64>)],
        (build, options): (&str, &str),
        part: Option<Shard>,
        times: &Times,
    ) -> Roster {
        let mut all = Vec::new();
        for (origin, seeds) in scenarios {
            let scenario = &origin.parsed.scenario;
            for seed in seeds.clone() {
                let key = SuiteItem::new(&scenario.name, scenario.variant.as_deref(), Seed(seed)).key;
                // The plan is a function of these, so no shard has to draw the plans of the others.
                let inputs = [build, options, &origin.path, &origin.parsed.source_digest, &key];
                let input_digest = digest::of_parts(inputs.map(str::as_bytes));
                all.push(Run { origin: origin.clone(), seed, key, input_digest });
            }
        }
        let inputs = digest::of_parts(all.iter().map(|run| run.input_digest.as_bytes()));
        let plan_digest = keys_digest(all.iter().map(|run| run.key.as_str()));
        all.sort_by_cached_key(|run| std::cmp::Reverse(times.expected_us(&run.key)));
        if let Some(part) = part {
            let work = all.iter().map(|run| times.expected_us(&run.key));
            let mut owners = shard::deal(work, part.count).into_iter();
            all.retain(|_| owners.next() == Some(part.index));
        }
        let mut keys: Vec<String> = all.iter().map(|run| run.key.clone()).collect();
        keys.sort_unstable();
        let head = Head { tool: tool(), build: build.to_owned(), inputs, plan_digest, shard: part, keys };
        Roster { head, runs: all }
    }
}

/// The digest of the keys of a suite, in any order: its `plan_digest`.
pub fn keys_digest<'a>(keys: impl Iterator<Item = &'a str>) -> String {
    let mut sorted: Vec<&[u8]> = keys.map(str::as_bytes).collect();
    sorted.sort_unstable();
    digest::of_parts(sorted)
}

/// The digest of the binary that runs: a version number does not change with every commit. Errors: it cannot be read.
pub fn build() -> Result<String, SuiteError> {
    let failed = |path: &Path, error| SuiteError::file(path, error, "let kafkasim read its own binary");
    let path = std::env::current_exe().map_err(|error| failed(Path::new("kafkasim"), error))?;
    Ok(digest::of_bytes(&std::fs::read(&path).map_err(|error| failed(&path, error))?))
}
