//! Serves the page on which a scenario is changed and run.
//!
//! The text of the scenario file is the only state, and the page holds it. The server turns an action into a new text,
//! and a text into a run. The page knows nothing about Kafka: what can be changed comes with each run, as a form.
//!
//! | file | contents |
//! |---|---|
//! | `server.rs` | the routes, and which requests are admitted |
//! | `documents.rs` | the texts to start from: examples, imported configs, and the user's file, which it also saves |
//! | `action.rs` | [`Action`]: what a click does to a scenario |
//! | `patch.rs` | writes a changed scenario into its text, and keeps the comments |
//! | `form.rs` | the settings, faults and targets that the page offers |
//! | `run.rs` | runs a text, and reports diagnostics, progress, the result, the other seeds and the remedies |
//! | `app.js` | the page: its history of texts, and the requests |
//! | `start.js`, `panel.js`, `results.js`, `inject.js` | its start screen, side panel, comparison and fault editing |
//! | `ui.css` | its additions to the style sheet of a run |

mod action;
mod documents;
mod form;
mod patch;
mod run;
mod server;

pub use action::Action;
pub use documents::{Document, Example, QUESTIONS, Source};
pub use server::{Server, Start};
