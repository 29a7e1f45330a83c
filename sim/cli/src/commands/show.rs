//! `kafkasim show`: prints a built-in scenario.

use std::path::Path;

use clap::Args;
use scenarios::shipped;

use super::support::screen::Screen;
use super::support::{built_in, select};
use super::{Exit, Failure};

/// The name and the text of the alert rules for the shipped incidents.
const ALERT_RULES: (&str, &str) =
    ("incidents/alerts.yml", include_str!("../../../../scenarios/incidents/alerts.yml"));

/// The arguments of `show`.
#[derive(Debug, Args)]
#[command(
    arg_required_else_help = true,
    after_help = "Example:\n  kafkasim show quickstart > my-scenario.toml"
)]
pub struct ShowArgs {
    /// The name of a built-in scenario, as `kafkasim list scenarios` prints it, or of a random one: `soak/KIND-SEED`,
    /// with a kind of `explore --kind`. `incidents/alerts.yml` is a file of alert rules.
    scenario: String,
}

/// Prints the scenario. Local files are ignored, because in `show NAME > scenarios/NAME.toml` the shell
/// has already created an empty one.
pub fn show(args: &ShowArgs, screen: &Screen) -> Result<Exit, Failure> {
    let name = args.scenario.as_str();
    if name == ALERT_RULES.0 {
        return screen.print(ALERT_RULES.1);
    }
    if let Some(text) = search::random_scenarios::file_named(name) {
        return screen.print(&text);
    }
    let path = match built_in::text(Path::new(name)) {
        Some(_) => name.into(),
        None => shipped::find(&[&built_in::files(Path::new(select::SHIPPED))], name)?,
    };
    screen.print(built_in::text(&path).expect("the path is that of a built-in scenario"))
}
