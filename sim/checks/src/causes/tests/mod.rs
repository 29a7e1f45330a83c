//! Constructed traces that test the scopes of causes through the [`crate::Checker`].
//!
//! | file | tests |
//! |---|---|
//! | `scopes.rs` | three traces for each cause with an exact scope: inside its scope, just outside, and after its end |
//! | `rules.rs` | the rules that hold for every cause |

mod rules;
mod scopes;
mod tiered;

use plan::trace::CrashMode;
use reports::model::CauseKind;

use crate::Finding;
use crate::fixture::Outcome;
use crate::fixture::{ConfigEdits, TraceBuilder, batch, config, values};

/// Asserts that a check reported anomalies, and that this cause and no other explained all of them.
#[track_caller]
fn assert_explained(finding: &Finding, cause: CauseKind) {
    let causes: Vec<CauseKind> = finding.causes.iter().copied().collect();
    assert!(matches!(finding.outcome(), Outcome::Harm | Outcome::NotChecked), "{finding:#?}");
    assert_eq!(causes, [cause], "{finding:#?}");
    assert!(finding.explained > 0, "{finding:#?}");
}

#[track_caller]
fn assert_unexplained(finding: &Finding) {
    assert!(finding.is_unexplained(), "{finding:#?}");
}

/// Returns a trace in which offsets 0..4 are committed and read, and only broker 0 has offsets 2..4.
fn under_replicated() -> TraceBuilder {
    let mut trace = TraceBuilder::started(config().with_unclean_elections());
    trace.write(0, &[1, 2], batch(0, 2, 0, 1)).elect(Some(0), 0, &[0]).write(0, &[], batch(2, 2, 0, 2));
    trace.commit(0, 0, 0, 4).poll(0, values(0..4));
    trace
}

impl TraceBuilder {
    /// Crashes broker 0 and elects broker 1, whose log ends at `log_end`, uncleanly.
    fn elect_unclean(&mut self, log_end: i64) -> &mut TraceBuilder {
        self.crash(0, CrashMode::Process).elect(Some(1), 1, &[1]).lead(1, 1, log_end)
    }
}
