//! Sinks: one model, several readers.
//!
//! A sink turns a document into text and does nothing else: whoever calls it says how wide the screen is and whether
//! colours are wanted, and prints. So every sink is a pure function with snapshots.
//!
//! | sink | function | for whom |
//! |---|---|---|
//! | terminal | [`run`] in `terminal.rs` | a person who has just run one seed |
//! | terminal | [`suite`] in `suite.rs` | a person who has just run many |
//! | terminal | [`museum`] in `museum.rs` | a person who wonders how good the judge is |
//! | terminal | [`certificate`](fn@certificate) in `certificate.rs` | a person who wants to know what a configuration survives |
//! | terminal | [`promises`](fn@promises) in `promises.rs` | a person who asks before anything runs |
//! | terminal | [`history`](fn@history) in `history.rs` | a person who has a log of what real clients were told |
//! | terminal | [`moment`](fn@moment) in `moment.rs` | a person who wants to see the cluster at one moment of a run |
//! | terminal | [`explanation`](fn@explanation) in `explanation.rs` | a person who has to decide whose fault it is |
//! | terminal | [`diff`](fn@diff) in `diff.rs` | a person who compares two runs |
//! | terminal, CSV | [`sweep`](fn@sweep), [`csv`] in `sweep.rs` | a person who has to choose a configuration |
//! | JUnit XML | [`junit`](fn@junit) in `junit.rs` | the list of tests of any CI |
//! | annotations, Markdown | [`github`] | a person who looks at a pull request |
//! | JSON | [`to_canonical_json`](crate::json::to_canonical_json) | programs |
//!
//! | helper | what it does |
//! |---|---|
//! | `style.rs` | [`Style`]: width, the ANSI switch, wrapping, columns |
//! | `verdict.rs` | the first word with its reason, and what decided it |
//! | `details.rs` | what comes with `-v` |
//! | `story.rs` | the steps of a witness, under the sentence that says what is wrong |
//! | `standstill.rs` | how long clients got no further |
//! | `failovers.rs` | what the failovers cost, one by one and together |
//! | `timeline.rs` | what else happened, merged by time |
//!
//! The page for browsers has a room of its own: [`crate::page`].

mod certificate;
mod details;
mod diff;
pub(crate) mod explanation;
mod failovers;
pub mod github;
mod groups;
mod history;
mod junit;
mod moment;
mod museum;
mod promises;
mod standstill;
pub(crate) mod story;
pub(crate) mod style;
mod suite;
pub(crate) mod sweep;
mod terminal;
pub(crate) mod timeline;
pub(crate) mod verdict;

pub use certificate::certificate;
pub use diff::diff;
pub use explanation::{explanation, headline};
pub use history::history;
pub use junit::junit;
pub use moment::moment;
pub use museum::museum;
pub use promises::promises;
pub use style::{Style, counted};
pub use suite::{complaint, suite};
pub use sweep::{csv, sweep};
pub use terminal::{run, written};
pub use verdict::is_about_records;
