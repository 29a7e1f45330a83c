//! Finds the Git commit that the sources are from.

use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns the hash of the commit that is checked out in `root`, with `-dirty` appended if a file at or below one of
/// the `sources` differs from it.
///
/// Returns `None` if Git is not installed, or if `root` is not the top of a repository. A copy of kafkasim inside of
/// another repository thus never claims a commit of that one.
pub fn checked_out(root: &Path, sources: &[PathBuf]) -> Option<String> {
    let commit = output(git(root).args(["rev-parse", "--verify", "HEAD"]))?;
    let changes =
        output(git(root).args(["status", "--porcelain", "--untracked-files=all", "--"]).args(sources))?;
    Some(if changes.is_empty() { commit } else { format!("{commit}-dirty") })
}

/// Returns the files that Git changes at a commit or a checkout in `root`.
pub fn files_of_head(root: &Path) -> Vec<PathBuf> {
    let Some(directory) = output(git(root).args(["rev-parse", "--absolute-git-dir"])) else {
        return Vec::new();
    };
    let files = ["HEAD", "logs/HEAD", "reftable"].map(|name| Path::new(&directory).join(name));
    files.into_iter().filter(|file| file.exists()).collect()
}

/// Returns a Git command that reads only the repository whose top is `root`, and writes nothing.
fn git(root: &Path) -> Command {
    let mut command = Command::new("git");
    command.current_dir(root).args(["--git-dir=.git", "--work-tree=.", "--no-optional-locks"]);
    // Git sets this for its hooks, also for those of another repository.
    command.env_remove("GIT_INDEX_FILE");
    command
}

/// Returns the trimmed output of a command, if it succeeds.
fn output(command: &mut Command) -> Option<String> {
    let output = command.output().ok().filter(|output| output.status.success())?;
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
