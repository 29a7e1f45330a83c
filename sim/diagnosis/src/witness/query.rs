//! The input for an explanation: the finding to explain.

use broker::ids::{Offset, TopicPartition};
use broker::time::Instant;
use checks::{Harm, Violation};
use plan::HostId;

/// A finding to explain.
#[derive(Debug, Clone)]
pub struct ExplainQuery<'a> {
    /// The name of the check that reported the finding. It determines which kinds of events the explanation
    /// includes.
    pub check: &'a str,
    /// The partition concerned.
    pub partition: Option<TopicPartition>,
    /// First and last offset concerned.
    pub offsets: Option<(Offset, Offset)>,
    /// The consumer group concerned.
    pub group: Option<&'a str>,
    /// The event at which the finding was detected, which is the last step of the explanation.
    pub event: u64,
    /// The simulated time at which the finding was detected.
    pub at: Instant,
    /// The host on which the finding was detected.
    pub host: Option<HostId>,
    /// A one-sentence summary of the finding, used as the text of the last step.
    pub summary: &'a str,
    /// Whether the finding is a harm, and not a violation.
    pub is_harm: bool,
}

impl<'a> ExplainQuery<'a> {
    /// Creates the query that explains a violation.
    pub fn of_violation(check: &'a str, violation: &'a Violation) -> ExplainQuery<'a> {
        ExplainQuery {
            check,
            partition: violation.partition.clone(),
            offsets: violation.offsets,
            group: violation.group.as_deref(),
            event: violation.event,
            at: violation.at,
            host: violation.host,
            summary: &violation.summary,
            is_harm: false,
        }
    }

    /// Creates the query that explains a harm.
    pub fn of_harm(harm: &'a Harm) -> ExplainQuery<'a> {
        ExplainQuery {
            check: harm.check,
            partition: harm.partition(),
            offsets: Some(harm.offsets),
            group: harm.group.as_deref(),
            event: harm.event,
            at: harm.at,
            host: None,
            summary: &harm.reason,
            is_harm: true,
        }
    }
}
