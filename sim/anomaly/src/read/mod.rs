//! Parses a file into a [`super::History`]. Both syntaxes are converted, one line at a time, to the same flat
//! token tape, which is then interpreted.
//!
//! | file | content |
//! |---|---|
//! | `tape.rs` | the token tape of one line, and parsing JSON into it |
//! | `edn.rs` | parsing EDN into the tape |
//! | `file.rs` | [`read`]: syntax detection and error locations |
//! | `lines.rs` | interprets each kind of line, and pairs invocations with completions |
//! | `names.rs` | interns keys, values, sends and polls as numbers |

mod edn;
mod file;
mod lines;
mod names;
mod tape;

pub use file::{HistoryError, read};
