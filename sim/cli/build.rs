//! Embeds the shipped scenarios and the list of differences from Kafka in the binary, and records the digest and the
//! commit of its sources. Also collects the limits for their reference page.

#[path = "build/commit.rs"]
mod commit;

use std::path::{Path, PathBuf};
use std::{env, fs, io};

/// The directories at or below which the packages of the workspace are.
const PACKAGE_ROOTS: [&str; 4] = ["broker", "reports", "scenarios", "sim"];

/// Files and directories outside of the packages' `src` that are compiled into the binary.
const OTHER_SOURCES: [&str; 3] = ["Cargo.lock", "Cargo.toml", "reports/schema"];

/// The words with which a paragraph of a comment states a difference from Kafka.
const MARKER: &str = "Differs from Kafka";

/// Entries of `scenarios/` that are not embedded: the Rust package.
const NOT_EMBEDDED: [&str; 4] = ["Cargo.toml", "schema", "src", "tests"];

fn main() -> io::Result<()> {
    let directory = |name| PathBuf::from(env::var_os(name).expect("Cargo sets this variable"));
    // All paths below are relative to the workspace, so the digest does not depend on where it is.
    env::set_current_dir(directory("CARGO_MANIFEST_DIR").join("../.."))?;
    fs::write(directory("OUT_DIR").join("scenarios.rs"), scenario_table()?)?;
    let roots = source_roots()?;
    let sources = source_files(&roots)?;
    fs::write(directory("OUT_DIR").join("differences.rs"), difference_table(&sources)?)?;
    fs::write(directory("OUT_DIR").join("limits.rs"), limit_table(&sources)?)?;
    println!("cargo::rustc-env=KAFKASIM_SOURCE_DIGEST=b3:{}", source_digest(&sources)?);
    record_commit(roots);
    Ok(())
}

/// Sets `KAFKASIM_COMMIT`, which is empty if the commit is unknown. The embedded scenarios count as sources here.
fn record_commit(mut sources: Vec<PathBuf>) {
    let root = Path::new(".");
    sources.push(PathBuf::from("scenarios"));
    for file in commit::files_of_head(root) {
        println!("cargo::rerun-if-changed={}", file.display());
    }
    println!("cargo::rustc-env=KAFKASIM_COMMIT={}", commit::checked_out(root, &sources).unwrap_or_default());
}

/// Returns a Rust slice expression with the path and the text of every shipped scenario.
fn scenario_table() -> io::Result<String> {
    let mut rows = String::new();
    for entry in entries(Path::new("scenarios"))? {
        if NOT_EMBEDDED.iter().any(|name| entry.ends_with(name)) {
            continue;
        }
        for path in files(&entry)? {
            if path.extension().is_some_and(|extension| extension == "toml" || extension == "json") {
                rows += &format!("({path:?}, {:?}),\n", fs::read_to_string(&path)?);
            }
        }
    }
    println!("cargo::rerun-if-changed=../../scenarios");
    Ok(format!("&[\n{rows}]"))
}

/// Returns a Rust slice expression with the file, the class and the text of every difference from Kafka.
fn difference_table(sources: &[PathBuf]) -> io::Result<String> {
    let mut rows = String::new();
    for path in sources.iter().filter(|path| path.extension().is_some_and(|extension| extension == "rs")) {
        for paragraph in comment_paragraphs(&fs::read_to_string(path)?) {
            if let Some(text) = paragraph.strip_prefix(&format!("{MARKER}: ")) {
                rows += &format!("({path:?}, false, {text:?}),\n");
            } else if let Some(text) = paragraph.strip_prefix(&format!("{MARKER} (affects results): ")) {
                rows += &format!("({path:?}, true, {text:?}),\n");
            } else if paragraph.contains(MARKER) {
                let expected = format!("`{MARKER}: ` or `{MARKER} (affects results): `");
                let message = format!("{}: expected {expected} at the start of: {paragraph}", path.display());
                return Err(io::Error::other(message));
            }
        }
    }
    Ok(format!("&[\n{rows}]"))
}

/// Returns a Rust slice expression with the file, the subject and the text of every `Limit (SUBJECT): ` paragraph.
fn limit_table(sources: &[PathBuf]) -> io::Result<String> {
    let mut rows = String::new();
    for path in sources.iter().filter(|path| path.extension().is_some_and(|extension| extension == "rs")) {
        for paragraph in comment_paragraphs(&fs::read_to_string(path)?) {
            let limit = paragraph.strip_prefix("Limit (").and_then(|rest| rest.split_once("): "));
            if let Some((subject, text)) = limit {
                rows += &format!("({path:?}, {subject:?}, {text:?}),\n");
            } else if paragraph.starts_with("Limit:") || paragraph.contains("Limit (") {
                let path = path.display();
                let message = format!("{path}: expected `Limit (SUBJECT): ` at the start of: {paragraph}");
                return Err(io::Error::other(message));
            }
        }
    }
    Ok(format!("&[\n{rows}]"))
}

/// Returns the paragraphs of a file's comments, each as one line.
fn comment_paragraphs(source: &str) -> Vec<String> {
    let mut paragraphs = Vec::new();
    let mut lines = Vec::new();
    for line in source.lines().chain([""]) {
        let text = line.trim().strip_prefix("//").unwrap_or("").trim_start_matches(['/', '!']).trim();
        if !text.is_empty() {
            lines.push(text);
        } else if !lines.is_empty() {
            paragraphs.push(std::mem::take(&mut lines).join(" "));
        }
    }
    paragraphs
}

/// Returns the files and directories of the sources. Scenarios are left out: a report has a separate digest of its
/// scenario.
fn source_roots() -> io::Result<Vec<PathBuf>> {
    let mut sources = Vec::from(OTHER_SOURCES.map(PathBuf::from));
    for root in PACKAGE_ROOTS {
        add_packages(Path::new(root), &mut sources)?;
    }
    Ok(sources)
}

/// Returns all files at or below the `roots`.
fn source_files(roots: &[PathBuf]) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for root in roots {
        paths.extend(watched_files(root)?);
    }
    Ok(paths)
}

/// Returns the BLAKE3 digest, in hexadecimal, of the names and contents of these files.
fn source_digest(sources: &[PathBuf]) -> io::Result<String> {
    let mut hasher = blake3::Hasher::new();
    for path in sources {
        let bytes = fs::read(path)?;
        hasher.update(format!("{} {}\n", path.display(), bytes.len()).as_bytes()).update(&bytes);
    }
    Ok(hasher.finalize().to_string())
}

/// Adds the manifest and the sources of the package in `directory`, if there is one, and of the packages in it.
fn add_packages(directory: &Path, sources: &mut Vec<PathBuf>) -> io::Result<()> {
    let package_paths = ["Cargo.toml", "src"].map(|name| directory.join(name));
    if package_paths.iter().all(|path| path.exists()) {
        sources.extend(package_paths);
    }
    for entry in entries(directory)? {
        if entry.join("Cargo.toml").exists() {
            add_packages(&entry, sources)?;
        }
    }
    Ok(())
}

/// Returns the files at or below `path`, and makes Cargo run this script again when they change.
fn watched_files(path: &Path) -> io::Result<Vec<PathBuf>> {
    println!("cargo::rerun-if-changed=../../{}", path.display());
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
