//! From a file to a [`super::History`]. Both syntaxes become the same tape, one line at a time, and only that is understood.
//!
//! | file | what |
//! |---|---|
//! | `tape.rs` | one line as a flat list, and JSON to that |
//! | `edn.rs` | EDN to that |
//! | `file.rs` | [`read`]: which syntax it is, and where a mistake is |
//! | `lines.rs` | what each kind of line means; invocations find their completions |
//! | `names.rs` | keys, values, sends and polls become numbers |

mod edn;
mod file;
mod lines;
mod names;
mod tape;

pub use file::{HistoryError, read};
