//! `kafkasim schema`: prints a JSON Schema.

use clap::{Args, ValueEnum};
use simulator::language::LANGUAGE;

use super::support::screen::Screen;
use super::{Exit, Failure};

/// The arguments of `schema`.
#[derive(Debug, Args)]
#[command(arg_required_else_help = true, after_help = "Example:\n  kafkasim schema scenario > scenario.json")]
pub struct SchemaArgs {
    /// The type of document.
    #[arg(value_enum)]
    document: SchemaKind,
}

/// A type of document that has a JSON Schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum SchemaKind {
    /// Scenario files.
    Scenario,
    /// `report.json`.
    Report,
    /// `suite.json`.
    Suite,
    /// `sweep.json`.
    Sweep,
    /// `run-meta.json`.
    RunMeta,
    /// The output of `cargo dev museum --format json`.
    Museum,
    /// The output of `check --format json`.
    HistoryReport,
    /// The output of `certify --format json`.
    Certificate,
    /// The output of `confirm --format json`.
    Confirmation,
}

/// Prints the schema of the selected type of document.
pub fn schema(args: &SchemaArgs, screen: &Screen) -> Result<Exit, Failure> {
    let name = match args.document {
        SchemaKind::Scenario => return screen.print(&LANGUAGE.schema_text()),
        SchemaKind::Report => "report",
        SchemaKind::Suite => "suite",
        SchemaKind::Sweep => "sweep",
        SchemaKind::RunMeta => "run-meta",
        SchemaKind::Museum => "museum",
        SchemaKind::HistoryReport => "history-report",
        SchemaKind::Certificate => "certificate",
        SchemaKind::Confirmation => "confirmation",
    };
    let schema = reports::schema::SCHEMAS.iter().find(|schema| schema.name == name);
    screen.print(schema.expect("each document has its schema").text)
}
