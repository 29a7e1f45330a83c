//! The groups in the help, and `SCENARIO@VARIANT:SEED`.

use crate::support::{TINY, directory, ends, kafkasim};

/// Returns [`TINY`] with the variants `more` (four brokers) and `buggy` (a defect that violates a check).
fn with_variants() -> String {
    let variant = |name, set| format!("\n[[variant]]\nname = \"{name}\"\nset = {{ {set} }}\n");
    format!("{TINY}{}{}", variant("more", "cluster.brokers = 4"), variant("buggy", "defects = [\"K01\"]"))
}

#[test]
fn the_help_lists_commands_by_group() {
    let dir = directory(&[]);
    let help = ends(dir.path(), "--help", 0).out;
    let groups = ["Run", "Find failures", "Debug", "Real systems", "Reference"];
    let positions = groups.map(|group| help.find(&format!("\n{group}:\n")).expect(group));
    assert!(positions.is_sorted(), "{help}");
}

#[test]
fn options_select_the_same_variant_and_seed_as_suffixes() {
    for (options, suffixes) in [
        ("run s/tiny.toml --variant more --seed 7", "run s/tiny.toml@more:7"),
        ("replay s/tiny.toml --variant more --seed 7", "replay s/tiny.toml@more:7"),
        (
            "sweep s/tiny.toml --variant more --seeds 7..7 --set fault.stop.for=1s,2s",
            "sweep s/tiny.toml@more:7 --set fault.stop.for=1s,2s",
        ),
    ] {
        let [expected, seen] = [options, suffixes]
            .map(|line| ends(directory(&[("s/tiny.toml", &with_variants())]).path(), line, 0).out);
        assert_eq!(expected, seen, "{suffixes}");
    }
}

#[test]
fn conflicting_arguments_are_usage_errors() {
    let dir = directory(&[("tiny.toml", &with_variants())]);
    for line in [
        "run tiny.toml:x",
        "run tiny.toml:1 --seed 2",
        "run tiny.toml:1 --seeds 1..2",
        "run tiny.toml@more --variant more",
        "explore tiny.toml --kind safe",
        "explore tiny.toml:1 --seed 2",
        "explore --set cluster.brokers=4",
        "serve --variant more",
        "shrink tiny.toml --save-dir r",
        "suite --prune",
        "suite --regressions --seeds 1..2",
    ] {
        ends(dir.path(), line, 64);
    }
    assert!(!dir.path().join("kafkasim-out").exists());
}

#[test]
fn an_existing_file_may_have_the_separators_in_its_name() {
    let dir = directory(&[("a@b:1", TINY)]);
    let ended = kafkasim(dir.path(), &["run", "a@b:1"]);
    assert_eq!(ended.code, Some(0), "{ended:?}");
}
