//! Renders the documents as text.
//!
//! Every renderer is a pure function. The caller passes the screen width and the colour setting in a
//! [`Style`], and prints the result.
//!
//! | format | function | renders |
//! |---|---|---|
//! | terminal | [`run`] in `terminal.rs` | one run |
//! | terminal | [`rerun`](fn@rerun) in `rerun.rs` | a run with the settings that another one advises |
//! | terminal | [`suite`](fn@suite) in `suite.rs` | many runs |
//! | terminal | [`museum`](fn@museum) in `museum.rs` | which known defects the checks catch |
//! | terminal | [`certificate`](fn@certificate) in `certificate.rs` | the faults that a configuration survived |
//! | terminal | [`guarantees`](fn@guarantees) in `guarantees.rs` | the guarantees of a configuration |
//! | terminal | [`history`](fn@history) in `history.rs` | the anomalies in a history of real clients |
//! | terminal | [`cluster_state`](fn@cluster_state) in `cluster_state.rs` | the cluster at one time |
//! | terminal | [`explanation_start`], [`explanation_rest`] in `explanation.rs` | the causes of a finding |
//! | terminal | [`diff`](fn@diff) in `diff.rs` | the differences between two runs |
//! | terminal, CSV | [`sweep`](fn@sweep), [`csv`] in `sweep.rs` | a comparison of configurations |
//! | JUnit XML | [`junit`](fn@junit) in `junit.rs` | a suite for a CI server |
//! | annotations, Markdown | [`github`] | a suite for GitHub Actions |
//! | JSON | [`to_canonical_json`](crate::json::to_canonical_json) | any document |
//!
//! | helper | contents |
//! |---|---|
//! | `style.rs` | [`Style`]: width, colours, wrapping and columns |
//! | `verdict.rs` | the verdict line and the findings that decided it |
//! | `details.rs` | the sections that `-v` adds |
//! | `witness.rs` | the events that show a violation |
//! | `outage.rs` | how long writes and reads were unavailable |
//! | `operations.rs` | process exits, permanent faults, and faults that the settle phase undid |
//! | `failovers.rs` | the duration of each failover, and totals |
//! | `groups.rs` | rebalances and lag of consumer groups |
//! | `application.rs` | stalls, lag and dropped records |
//! | `named_events.rs` | the timeline entries for what the verdict names |
//! | `timeline.rs` | faults, elections and ISR changes in chronological order |
//!
//! HTML output is in [`crate::page`].

mod application;
mod certificate;
mod cluster_state;
pub(crate) mod delays;
mod details;
mod diff;
pub(crate) mod explanation;
mod external;
mod failovers;
pub mod github;
mod groups;
mod guarantees;
mod history;
mod junit;
pub(crate) mod mirroring;
mod museum;
mod named_events;
pub(crate) mod operations;
mod outage;
mod rerun;
pub(crate) mod root_causes;
pub(crate) mod style;
mod suite;
pub(crate) mod sweep;
mod terminal;
mod tiered;
pub(crate) mod timeline;
pub(crate) mod unmodelled;
pub(crate) mod verdict;
pub(crate) mod witness;

pub use certificate::certificate;
pub use cluster_state::cluster_state;
pub use diff::diff;
pub use explanation::{explanation_rest, explanation_start, headline};
pub use guarantees::guarantees;
pub use history::history;
pub use junit::junit;
pub use museum::museum;
pub use rerun::{omitted_reruns, rerun};
pub use style::{Style, counted};
pub use suite::{failure_details, suite};
pub use sweep::{csv, sweep};
pub(crate) use terminal::client_lines;
pub use terminal::{run, written};
pub use unmodelled::unmodelled;
pub use verdict::{control_plane_failure, counts_records, is_about_records, verdict_line};
