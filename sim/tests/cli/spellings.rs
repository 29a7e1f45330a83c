//! The groups in the help, `SCENARIO@VARIANT:SEED`, and the former spellings of commands and options.

use clap::Parser;
use kafkasim::cli::Cli;

use super::suite::ends;
use super::support::{TINY, directory, kafkasim};

/// Returns [`TINY`] with the variants `more` (four brokers) and `buggy` (a defect that violates a check).
fn with_variants() -> String {
    let variant = |name, set| format!("\n[[variant]]\nname = \"{name}\"\nset = {{ {set} }}\n");
    format!("{TINY}{}{}", variant("more", "cluster.brokers = 4"), variant("buggy", "defects = [\"K01\"]"))
}

#[test]
fn the_help_lists_commands_by_group_and_hides_former_names() {
    let dir = directory(&[]);
    let help = ends(dir.path(), "--help", 0).out;
    let groups = ["Run", "Find failures", "Debug", "Real systems", "Reference", "Development"];
    let positions = groups.map(|group| help.find(&format!("\n{group}:\n")).expect(group));
    assert!(positions.is_sorted() && help.contains("\n  dev museum "), "{help}");
    for former in ["soak", "regress", "museum", "bench"] {
        assert!(!help.contains(&format!("\n  {former} ")), "{former}: {help}");
    }
    for command in ["run", "replay", "sweep", "certify", "explore", "serve", "drive", "dev bench"] {
        let help = ends(dir.path(), &format!("{command} --help"), 0).out;
        for former in ["--variant", "--seed ", "--budget", "--plans", "--report", "--json"] {
            assert!(!help.contains(former), "{command} {former}: {help}");
        }
    }
}

/// These pairs are only parsed, because running them takes long or does not end.
#[test]
fn former_names_parse_like_the_current_ones() {
    let parse = |line: &str| {
        let parsed = Cli::try_parse_from(["kafkasim"].into_iter().chain(line.split(' ')));
        format!("{:?}", parsed.unwrap_or_else(|error| panic!("{line}: {error}")))
    };
    for (former, current) in [
        ("soak", "explore"),
        (
            "soak --plans 3 --kind safe --first 7 --time 1m --out o",
            "explore --runs 3 --kind safe --first 7 --time 1m --out o",
        ),
        ("sweep s --budget 1m", "sweep s --time 1m"),
        ("certify s --budget 1m", "certify s --time 1m"),
        ("serve --report o", "serve --out o"),
    ] {
        assert_eq!(parse(former), parse(current));
    }
    for command in ["run", "replay", "explain", "shrink", "regress add", "certify", "drive --bootstrap a:1"] {
        parse(&format!("{command} s --variant v --seed 7"));
    }
    for command in ["promises", "explore", "sweep", "serve"] {
        parse(&format!("{command} s --variant v"));
    }
}

#[test]
fn former_spellings_print_the_same_as_the_current_ones() {
    for (former, current, code) in [
        ("run s/tiny.toml --variant more --seed 7", "run s/tiny.toml@more:7", 0),
        ("replay s/tiny.toml --variant more --seed 7", "replay s/tiny.toml@more:7", 0),
        ("promises s/tiny.toml --variant more", "promises s/tiny.toml@more", 0),
        (
            "sweep s/tiny.toml --variant more --seeds 7..7 --set fault.stop.for=1s,2s",
            "sweep s/tiny.toml@more:7 --set fault.stop.for=1s,2s",
            0,
        ),
        (
            "regress add s/tiny.toml --variant buggy --seed 5 --runs 2 --name vote --dir r",
            "shrink s/tiny.toml@buggy:5 --runs 2 --save vote --save-dir r",
            0,
        ),
        ("regress run --dir s", "suite s --regressions", 0),
        ("regress prune --dir s", "suite s --regressions --prune", 0),
        (
            "museum --only R06 --campaigns 0 --seeds 1..1",
            "dev museum --only R06 --campaigns 0 --seeds 1..1",
            0,
        ),
        ("bench --json --only none", "dev bench --format json --only none", 4),
    ] {
        let [old, new] = [former, current]
            .map(|line| ends(directory(&[("s/tiny.toml", &with_variants())]).path(), line, code).out);
        assert_eq!(old, new, "{current}");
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
        "explore tiny.toml:1 --first 2",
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
    let ended = kafkasim(dir.path(), &["promises", "a@b:1"]);
    assert_eq!(ended.code, Some(0), "{ended:?}");
}
