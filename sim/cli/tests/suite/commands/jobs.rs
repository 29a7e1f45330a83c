//! `-j` changes how long a command takes and nothing else.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use reports::{RunMeta, json};

use crate::support::{TINY, directory, kafkasim, read};

/// Returns the files below `dir`, except those that record wall-clock times.
fn results(dir: &Path) -> BTreeMap<PathBuf, String> {
    let mut files = BTreeMap::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let entry = entry.unwrap();
        let name = PathBuf::from(entry.file_name());
        if entry.path().is_dir() {
            files.extend(results(&entry.path()).into_iter().map(|(path, text)| (name.join(path), text)));
        } else if name != Path::new("run-meta.json") {
            files.insert(name, std::fs::read_to_string(entry.path()).unwrap());
        }
    }
    files
}

/// `suite` is covered in `output.rs`, and `explore` in `explore.rs`.
#[test]
fn results_are_identical_for_any_number_of_jobs() {
    for line in [
        "run s/tiny.toml --seeds 1..4",
        "sweep s/tiny.toml --set cluster.brokers=3,4 --seeds 1..2",
        "certify s/tiny.toml --only application --window 1s --outage 1s",
        "explore --runs 3",
        "suite s --regressions",
    ] {
        let [serial, parallel] = ["1", "3"].map(|jobs| {
            let dir = directory(&[("s/tiny.toml", TINY), ("s/other.toml", &TINY.replace("tiny", "other"))]);
            let ended = kafkasim(dir.path(), &line.split(' ').chain(["-j", jobs]).collect::<Vec<_>>());
            assert!(matches!(ended.code, Some(0 | 2)), "{line}: {ended:?}");
            (ended.code, ended.out, results(dir.path()))
        });
        assert_eq!(serial, parallel, "{line}");
    }
}

#[test]
fn all_cores_are_used_by_default() {
    let dir = directory(&[("tiny.toml", TINY)]);
    kafkasim(dir.path(), &["run", "tiny.toml", "--seeds", "1..2"]);
    let meta: RunMeta = json::read(&read(dir.path(), "kafkasim-out/tiny/seed-1/run-meta.json")).unwrap();
    assert_eq!(meta.workers, std::thread::available_parallelism().unwrap().get() as u64);
}
