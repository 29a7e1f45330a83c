//! `kafkasim completions`: prints a shell completion script.

use clap::Args;
use clap_complete::Shell;

use super::support::screen::Screen;
use super::{Exit, Failure, command};

/// The arguments of `completions`.
#[derive(Debug, Args)]
#[command(arg_required_else_help = true, after_help = "Example:\n  source <(kafkasim completions bash)")]
pub struct CompletionsArgs {
    /// The shell to generate the script for.
    #[arg(value_enum)]
    shell: Shell,
}

/// Prints the completion script for the selected shell.
pub fn completions(args: &CompletionsArgs, screen: &Screen) -> Result<Exit, Failure> {
    let mut script = Vec::new();
    clap_complete::generate(args.shell, &mut command::definition(), "kafkasim", &mut script);
    screen.print(&String::from_utf8_lossy(&script))
}
