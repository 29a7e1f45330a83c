//! Embeds the shipped scenarios in the binary, computes the digest of its sources, and orders its functions.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// Packages at the top level of the workspace. The others are subdirectories of `sim`.
const PACKAGES: [&str; 4] = ["broker", "reports", "scenarios", "sim"];

/// Files and directories outside of the packages' `src` that are compiled into the binary.
const OTHER_SOURCES: [&str; 4] =
    ["Cargo.lock", "Cargo.toml", "docs/reference/differences.tsv", "reports/schema"];

/// Entries of `scenarios/` that belong to the Rust package and are not scenarios.
const NOT_SCENARIOS: [&str; 4] = ["Cargo.toml", "schema", "src", "tests"];

fn main() -> io::Result<()> {
    let directory = |name| PathBuf::from(env::var_os(name).expect("Cargo sets this variable"));
    // All paths below are relative to the workspace, so the digest does not depend on where it is.
    env::set_current_dir(directory("CARGO_MANIFEST_DIR").join(".."))?;
    fs::write(directory("OUT_DIR").join("scenarios.rs"), scenario_table()?)?;
    println!("cargo::rustc-env=KAFKASIM_SOURCE_DIGEST=b3:{}", source_digest()?);
    if can_order_functions() {
        let script = directory("OUT_DIR").join("function-order.ld");
        fs::write(&script, linker_script()?)?;
        println!("cargo::rustc-link-arg-bins=-T{}", script.display());
    }
    Ok(())
}

/// Returns whether this is a release build that is linked by Rust's own LLD. Some other linkers reject the script.
fn can_order_functions() -> bool {
    let variable = |name| env::var(name).unwrap_or_default();
    variable("PROFILE") == "release"
        && variable("TARGET") == "x86_64-unknown-linux-gnu"
        && variable("RUSTC_LINKER").is_empty()
        && !variable("CARGO_ENCODED_RUSTFLAGS").contains("link")
}

/// Returns a linker script that places the most used functions next to each other, so that they occupy fewer pages.
fn linker_script() -> io::Result<String> {
    println!("cargo::rerun-if-changed=function-order.txt");
    let list = fs::read_to_string("sim/function-order.txt")?;
    let names = list.lines().filter(|line| !line.starts_with('#'));
    let sections: String = names.map(|name| format!("*(.text.{name})\n")).collect();
    Ok(format!("SECTIONS {{ .text.hot : {{\n{sections}}} }} INSERT BEFORE .text;\n"))
}

/// Returns a Rust slice expression with the path and the text of every shipped scenario.
fn scenario_table() -> io::Result<String> {
    let directory = Path::new("scenarios");
    let is_scenario = |path: &PathBuf| {
        path.extension().is_some_and(|extension| extension == "toml" || extension == "json")
            && !NOT_SCENARIOS.iter().any(|name| path.starts_with(directory.join(name)))
    };
    let mut rows = String::new();
    for path in watched_files(directory)?.into_iter().filter(is_scenario) {
        rows += &format!("({path:?}, {:?}),\n", fs::read_to_string(&path)?);
    }
    Ok(format!("&[\n{rows}]"))
}

/// Returns the BLAKE3 digest, in hexadecimal, of the names and contents of all source files.
///
/// Scenarios are left out: a report has a separate digest of its scenario.
fn source_digest() -> io::Result<String> {
    let nested = entries(Path::new("sim"))?.into_iter().filter(|path| path.join("Cargo.toml").is_file());
    let packages = PACKAGES.map(PathBuf::from).into_iter().chain(nested);
    let sources = packages.flat_map(|package| [package.join("Cargo.toml"), package.join("src")]);
    let mut hasher = blake3::Hasher::new();
    for source in sources.chain(OTHER_SOURCES.map(PathBuf::from)) {
        for path in watched_files(&source)? {
            let bytes = fs::read(&path)?;
            hasher.update(format!("{} {}\n", path.display(), bytes.len()).as_bytes()).update(&bytes);
        }
    }
    Ok(hasher.finalize().to_string())
}

/// Returns the files at or below `path`, and makes Cargo run this script again when they change.
fn watched_files(path: &Path) -> io::Result<Vec<PathBuf>> {
    println!("cargo::rerun-if-changed=../{}", path.display());
    files(path)
}

fn files(path: &Path) -> io::Result<Vec<PathBuf>> {
    if !path.is_dir() {
        return Ok(vec![path.to_owned()]);
    }
    let nested: io::Result<Vec<_>> = entries(path)?.iter().map(|entry| files(entry)).collect();
    Ok(nested?.concat())
}

/// Returns the sorted entries of a directory, without hidden files and editor backups.
fn entries(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        if !name.starts_with(['.', '#']) && !name.ends_with('~') {
            paths.push(entry.path());
        }
    }
    paths.sort();
    Ok(paths)
}
