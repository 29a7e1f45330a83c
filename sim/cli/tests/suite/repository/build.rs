//! What the build scripts record and advise.

#[path = "../../../build/commit.rs"]
mod commit;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use tempfile::TempDir;

use crate::support::{directory, read, root};

fn git(dir: &Path, line: &str) -> String {
    let mut command = Command::new("git");
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).current_dir(dir);
    command.args(["-c", "user.name=test", "-c", "user.email=test@example.org"]).args(line.split(' '));
    let output = command.output().unwrap();
    assert!(output.status.success(), "git {line}: {output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Returns a repository with one commit, and the hash of that.
fn repository() -> (TempDir, String) {
    let dir = directory(&[("src/lib.rs", ""), ("README.md", ""), ("vendor/src/lib.rs", "")]);
    for line in ["init", "add .", "commit --message first"] {
        git(dir.path(), line);
    }
    let hash = git(dir.path(), "rev-parse HEAD");
    (dir, hash)
}

fn checked_out(root: &Path) -> Option<String> {
    commit::checked_out(root, &[PathBuf::from("src")])
}

#[test]
fn changes_outside_of_the_sources_keep_the_commit() {
    let (dir, hash) = repository();
    fs::write(dir.path().join("README.md"), "changed").unwrap();
    fs::write(dir.path().join(".cargo-ok"), "").unwrap();
    assert_eq!(checked_out(dir.path()), Some(hash));
}

#[test]
fn a_changed_or_added_source_makes_the_commit_dirty() {
    for file in ["src/lib.rs", "src/added.rs"] {
        let (dir, hash) = repository();
        fs::write(dir.path().join(file), "changed").unwrap();
        assert_eq!(checked_out(dir.path()), Some(format!("{hash}-dirty")), "{file}");
    }
}

#[test]
fn a_copy_inside_of_another_repository_has_no_commit() {
    let (dir, _) = repository();
    assert_eq!(checked_out(&dir.path().join("vendor")), None);
}

#[test]
fn a_worktree_has_its_own_commit() {
    let (dir, _) = repository();
    let worktree = dir.path().join("other");
    git(dir.path(), "worktree add other");
    git(&worktree, "commit --allow-empty --message second");
    assert_eq!(checked_out(&worktree), Some(git(&worktree, "rev-parse HEAD")));
}

#[test]
fn a_new_commit_changes_a_file_that_the_build_watches() {
    let (dir, _) = repository();
    let files = commit::files_of_head(dir.path());
    let contents = || files.iter().map(|file| fs::read(file).unwrap()).collect::<Vec<_>>();
    let before = contents();
    git(dir.path(), "commit --allow-empty --message second");
    assert_ne!(contents(), before);
}

/// `.ci/nightly install-git` runs the README's command.
#[test]
fn the_guard_and_the_installation_page_have_the_install_command_of_the_readme() {
    let readme = read(&root(), "README.md");
    let command = readme.lines().find(|line| line.starts_with("cargo install --locked --git")).unwrap();
    for file in ["sim/engine/build.rs", "docs/installation.md"] {
        assert!(read(&root(), file).contains(command), "{file} lacks: {command}");
    }
}
