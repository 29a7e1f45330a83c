//! `no-eligible-leader`: a config change has left a partition without a replica that may lead (KIP-966).

use reports::model::CauseKind;
use state::{EndOfRun, Model};

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{Explains, LOST, NO_PROGRESS};
use crate::causes::{Behaviour, CauseRow, Context, Detector, Label, Labels, Observed};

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
        source: "KIP-966",
    }];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[&[(Lost, LOST), (OutputNotDelivered, None)], NO_PROGRESS]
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
    fn observe(&mut self, observed: Observed<'_>, _: &Context, labels: &mut Labels) {
        let Observed { step, model, .. } = observed;
        if let Some(change) = &step.partition
            && let Some(label) = without_leader(change.log, model)
        {
            labels.add_for_current_event(label);
        }
    }

    fn finish(&self, _: &EndOfRun, _: &Context, model: &Model, labels: &mut Labels) {
        for (index, _) in model.logs() {
            let Some(label) = without_leader(index, model) else { continue };
            labels.add(label.derive(Subject::Isr(index).whole()).stalling());
            labels.add(label);
        }
    }
}

/// Returns the cause to record if a config change has left this partition without an eligible leader.
fn without_leader(index: usize, model: &Model) -> Option<Label> {
    let state = model.log(index).leaderless.as_ref()?;
    let cause = ClearedElr { setting: state.setting, had_no_leader: state.had_no_leader };
    Some(Label::caused_by(cause, Subject::Log(index).whole(), state.since.clone()))
}
