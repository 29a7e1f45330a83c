//! The scenario language of kafkasim: what a scenario file may say, and what is wrong with one.
//!
//! A scenario is a TOML (or JSON) file that describes a cluster, its clients, what breaks, and what must hold. This
//! crate turns it into plain data ([`model::Scenario`]) or into a list of all its mistakes ([`Report`]). It knows
//! nobody else in the workspace: the language is a public promise. Whoever acts upon scenarios says what can be named in them.
//!
//! | door | what is behind it |
//! |---|---|
//! | [`catalogue`] | Kafka's configs: default, type, unit, effect |
//! | [`model`] | the typed scenario, nothing drawn yet |
//! | [`Language`], [`Parsed`] | from a path or a text to a scenario; the names that the simulator defines |
//! | [`diagnostic`] | findings with code, places and help; plain and coloured rendering |
//! | [`names`] | names that the language defines: verbs, triggers, anomalies |
//! | `schema.rs` | the JSON Schema of the language |
//! | [`shipped`] | scenario files in a directory, by name |
//! | `table.rs` | how a table is declared: its type, its schema and its reader in one |
//! | `spec/` | types of keys, and the tables that are too special for that |
//! | `syntax/` | TOML, JSON, and the small languages inside strings |
//! | `walk/` | from the spanned tree to the typed scenario |
//! | `overrides.rs` | variants and `--set` |
//! | [`draft`] | a file that a program changes |

pub mod catalogue;
pub mod diagnostic;
pub mod draft;
mod language;
pub mod load;
pub mod model;
pub mod names;
mod overrides;
mod schema;
pub mod shipped;
mod spec;
mod syntax;
mod table;
mod walk;

pub use diagnostic::{Diagnostic, Report, Severity};
pub use language::{CheckName, ConfigRule, DefectName, Language, Partitions, SqlReader};
pub use load::{LoadError, Overrides, Parsed};
