//! The integration tests of the scenario language.

mod language;
mod rejects;
mod shipped;
