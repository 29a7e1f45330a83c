//! From a real cluster to a scenario: its files or its brokers fill a [`Survey`], and that is written out.
//!
//! | file | what |
//! |---|---|
//! | `survey.rs` | [`Survey`]: nodes, topics, clients, and which of their settings count |
//! | `properties.rs` | Java's `.properties` |
//! | `files.rs` | [`from_files`]: whose file each is, and what it says |
//! | `cluster.rs` | [`from_cluster`]: what a running cluster says; nothing there is changed |
//! | `write.rs` | [`scenario`]: the text of the file |
//! | `questions.rs` | [`questions`]: five variants, each with its faults |
//!
//! *Invariant:* a value is written or printed only if the simulator acts upon its setting and understands it. No secret is such a value.

mod cluster;
mod files;
mod properties;
mod questions;
mod survey;
mod write;

pub use cluster::from_cluster;
pub use files::from_files;
pub use questions::{Question, questions};
pub use survey::Survey;
pub use write::scenario;
