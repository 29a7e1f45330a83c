//! Tests of all output of this crate, in one binary so that the fixtures are compiled once.
//!
//! | file | contents |
//! |---|---|
//! | `support.rs` | constructed reports, one for each verdict |
//! | `terminal.rs` | terminal output |
//! | `documents.rs` | JSON documents and schemas |
//! | `files.rs` | atomic file writes |
//! | `page.rs` | HTML pages |

mod documents;
mod files;
mod page;
mod support;
mod terminal;
