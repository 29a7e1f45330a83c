//! `query-semantics`: by design, the results of Kafka Streams differ from the reference evaluation of a query.

use reports::model::CauseKind;
use state::CheckerConfig;
use streams::reference::DifferenceCause;

use crate::anomaly::{AnomalyKind, QueryRule, Subject};
use crate::causes::behaviour::{Explains, UNREAD, WRONG_RESULTS};
use crate::causes::{Behaviour, Cause, CauseRow, Detector, Label, Labels};

impl Behaviour for QueryRule {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::QuerySemantics,
        recorded_when: "The scenario has a `[[stream]]`.",
        source: "KAFKA-9368",
    }];

    const LIMITS: &[&str] = &[
        "A cause that touches one record behind a stream result explains any value of that result, except \
        a count above the number of deliveries. All keys count as behind an aggregation of joined tables, all keys within \
        the window as behind a stream-stream join, and all records as behind a stream with a `TIMESTAMP` column. Of a \
        result with uncommitted input, only the count is compared. A stream record may be joined with any version of a \
        table's row, so timestamp synchronization (KIP-695) is not checked.",
    ];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        match self {
            QueryRule::Row(_) => &[WRONG_RESULTS],
            QueryRule::Malformed(_) => &[&[(Unread, UNREAD)]],
        }
    }

    fn text(&self) -> String {
        match self {
            QueryRule::Row(DifferenceCause::Late) => {
                "the records arrived after their windows had closed".to_owned()
            }
            QueryRule::Row(DifferenceCause::Reopened) => {
                "a restarted task reopens closed windows (KAFKA-9368)".to_owned()
            }
            QueryRule::Row(DifferenceCause::Overtaken) => {
                "a foreign-key inner join misses a deletion when the row changes concurrently".to_owned()
            }
            QueryRule::Row(DifferenceCause::DeletedTogether) => {
                "with a record cache, an inner join keeps a row that both tables delete".to_owned()
            }
            QueryRule::Row(DifferenceCause::Expired) => {
                "without a record cache, EMIT FINAL loses a window that has left its retention when it closes"
                    .to_owned()
            }
            QueryRule::Row(DifferenceCause::Scattered) => {
                "the records of a key are in several partitions".to_owned()
            }
            QueryRule::Malformed(relation) => {
                format!("the records do not match the columns of {relation} and are skipped")
            }
        }
    }
}

/// Records the rules of each stream application.
#[derive(Debug, Default)]
pub struct QueryRules;

impl Detector for QueryRules {
    fn start(config: &CheckerConfig, labels: &mut Labels) {
        for rule in query_rules(config) {
            labels.add(Label::new(Cause::QuerySemantics(rule.clone()), Subject::Rows(rule).whole(), 0));
        }
    }
}

fn query_rules(config: &CheckerConfig) -> impl Iterator<Item = QueryRule> {
    config.streams.values().flat_map(|stream| {
        let relations = stream.topology.script.relations.iter();
        let rows = [
            DifferenceCause::Late,
            DifferenceCause::Reopened,
            DifferenceCause::Overtaken,
            DifferenceCause::DeletedTogether,
            DifferenceCause::Expired,
            DifferenceCause::Scattered,
        ]
        .map(QueryRule::Row);
        relations.map(|relation| QueryRule::Malformed(relation.name.as_str().into())).chain(rows)
    })
}
