//! `no-eligible-leader`: a config change has left a partition without a replica that may lead (KIP-966).

use reports::model::CauseKind;
use state::{LogModel, Model};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{Explains, FAILED, LOST, NO_PROGRESS};
use crate::causes::{Behaviour, Cause, CauseRow, Context, Detector, Observed, Taint, Taints};

/// The eligible leader replicas were cleared when `setting` changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClearedElr {
    pub setting: &'static str,
    pub had_no_leader: bool,
}

impl Behaviour for ClearedElr {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::NoEligibleLeader,
        recorded_when: "A configuration change clears the eligible leader replicas, so that only an unclean \
                election can give the partition a leader.",
        scope: "That partition, and the applications and groups that depend on it.",
        closes: "When the partition can have a leader again.",
        explains: "Acknowledged records that are unavailable, unread records, stalled clients and their unresolved sends",
        source: "KIP-966",
    }];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[&[(Lost, LOST), (Unresolved, FAILED), (OutputNotDelivered, None)], NO_PROGRESS]
    }

    fn text(&self) -> String {
        let ClearedElr { setting, had_no_leader } = self;
        let state = if *had_no_leader { "the partition had no leader" } else { "the ISR was empty" };
        format!("{setting} changed while {state}")
    }
}

/// Records the partitions that only an unclean election can give a leader.
#[derive(Debug, Default)]
pub struct LeaderlessPartitions;

impl Detector for LeaderlessPartitions {
    fn observe(&mut self, observed: Observed<'_>, _: &Context, taints: &mut Taints) {
        let Observed { step, model, .. } = observed;
        if let Some(change) = &step.partition
            && let Some(taint) = without_leader(change.log, model)
        {
            taints.add_for_current_event(taint);
        }
    }
}

/// Returns the cause to record for a subject that needs this log, if no replica may lead it.
pub fn leaderless(log: &LogModel, subject: Subject) -> Option<Taint> {
    let state = log.leaderless.as_ref()?;
    let cause =
        Cause::NoEligibleLeader(ClearedElr { setting: state.setting, had_no_leader: state.had_no_leader });
    Some(Taint::caused_by(cause, subject.whole(), state.since.clone()))
}

/// Returns the cause to record if a config change has left this partition without an eligible leader.
pub fn without_leader(index: usize, model: &Model) -> Option<Taint> {
    leaderless(model.log(index), Subject::Log(index))
}
