//! Standard output, colors and line width.

use std::io::ErrorKind;

use clap::ValueEnum;
use reports::json::Document;
use reports::render::Style;

use super::{Exit, Failure};
use crate::console::{self, Stream};

/// The values of `--color`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Colour {
    Auto,
    Always,
    Never,
}

/// The output settings of the terminal.
#[derive(Debug, Clone, Copy)]
pub struct Screen {
    /// The layout of reports.
    pub style: Style,
    /// Whether standard error gets colors.
    has_colour_on_errors: bool,
}

impl Screen {
    /// Detects the terminal's settings. `NO_COLOR` (no-color.org) applies only with `--color auto`.
    pub fn new(colour: Colour) -> Screen {
        let uses_colour = |is_terminal: bool| match colour {
            Colour::Always => true,
            Colour::Never => false,
            Colour::Auto => is_terminal && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty()),
        };
        let columns = if console::is_captured() { None } else { std::env::var("COLUMNS").ok() };
        let width = columns.and_then(|columns| columns.parse().ok());
        let style = Style { colour: uses_colour(Stream::Out.is_terminal()), ..Style::default() };
        Screen {
            style: Style { width: width.unwrap_or(style.width).clamp(60, 160), ..style },
            has_colour_on_errors: uses_colour(Stream::Err.is_terminal()),
        }
    }

    /// Returns the layout of a report, with or without details.
    pub fn style(&self, has_details: bool) -> Style {
        Style { has_details, ..self.style }
    }

    /// Writes text to standard output. A closed pipe (`| head`) is not an error.
    pub fn print(&self, text: &str) -> Result<Exit, Failure> {
        match Stream::Out.write(text) {
            Err(error) if error.kind() != ErrorKind::BrokenPipe => {
                Err(Failure::new(Exit::Io, format!("failed to write to standard output: {error}")))
            }
            _ => Ok(Exit::AsExpected),
        }
    }

    /// Writes a document to standard output.
    pub fn print_document(&self, document: &impl Document) -> Result<Exit, Failure> {
        self.print(&document.to_json())
    }

    /// Names a scenario's configs that are not simulated, on standard error. Commands that print no run report
    /// call it before their result.
    pub fn warn_unmodelled(&self, configs: &[String]) {
        let style = Style { colour: self.has_colour_on_errors, ..self.style };
        eprint!("{}", reports::render::unmodelled(configs, &style));
    }

    /// Renders the diagnostics of a scenario file for standard error.
    pub fn render_diagnostics(&self, report: &scenarios::Report) -> String {
        if self.has_colour_on_errors {
            report.render_colored(self.style.width)
        } else {
            report.render_plain(self.style.width)
        }
    }
}
