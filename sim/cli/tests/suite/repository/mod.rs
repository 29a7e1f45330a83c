//! Rules for the sources and the documentation.

mod architecture;
mod build;
mod language;
mod rules;
mod style;
mod timers;
