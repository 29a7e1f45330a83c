//! `disk-damaged`: a batch was damaged in a segment that recovery does not verify.

use broker::ids::Offset;
use broker::trace::Observation;
use plan::HostId;
use plan::trace::{EventData, WorldEvent};
use reports::model::{Anomaly as Harm, CauseKind};
use state::Model;

use crate::anomaly::{AnomalyKind, Subject};
use crate::causes::behaviour::{Explains, FAILED, LOST, NO_PROGRESS};
use crate::causes::blocked::unreadable::{block_readers_below, has_follower_below};
use crate::causes::{Behaviour, Blocking, CauseRow, Context, Detector, Observed, Taint, Taints};

/// A batch was damaged in a closed segment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DamagedBatch;

impl Behaviour for DamagedBatch {
    const SITUATIONS: &[CauseRow] = &[CauseRow {
        kind: CauseKind::DiskDamaged,
        recorded_when: "A fault damages a batch in a closed segment.",
        scope: "That batch. While its replica leads: the readers and followers that have not passed it.",
        closes: "When the replica no longer has the batch.",
        explains: "The damaged batch, unread records, readers that stall, followers that stay out of the ISR",
        source: "`LogLoader`",
    }];

    fn explains(&self) -> Explains {
        use AnomalyKind::*;
        &[
            &[(Damaged, Some(Harm::Damaged)), (Lost, LOST), (LostAfterRead, None), (Unresolved, FAILED)],
            NO_PROGRESS,
        ]
    }

    fn text(&self) -> String {
        "a corrupt batch in a closed segment, which log recovery does not verify".to_owned()
    }
}

/// The damaged batches that replicas still have: the log, the host, and the cause with the batch's offsets.
#[derive(Debug, Default)]
pub struct DamagedBatches(Vec<(usize, HostId, Taint)>);

impl Detector for DamagedBatches {
    fn observe(&mut self, Observed { event, step, model }: Observed<'_>, _: &Context, taints: &mut Taints) {
        let Some(host) = event.host else { return };
        let kept = match &event.data {
            EventData::World(WorldEvent::BatchDamaged { log, batch, is_in_open_segment: false }) => {
                let Some(log) = model.index_of(log) else { return };
                let scope = Subject::Replica(log, host).over(batch.base_offset..batch.last_offset + 1);
                let taint = Taint::new(DamagedBatch, scope, event.event);
                return self.0.push((log, host, taint.with_responsible(model.fault_at(host, u64::MAX))));
            }
            EventData::Node(Observation::LogOpened { log_start, log_end, .. }) => *log_start..*log_end,
            EventData::Node(Observation::LogStartAdvanced { to, .. }) => *to..Offset::MAX,
            EventData::Node(Observation::Truncated { to, .. }) => 0..*to,
            EventData::Node(Observation::LogCreated { .. }) => 0..0,
            _ => return,
        };
        let is_own = |log: usize, holder: HostId| Some(log) == step.log && holder == host;
        self.0.retain(|(log, holder, taint)| {
            !is_own(*log, *holder) || kept.contains(&(taint.scope.range.end - 1))
        });
        for (.., taint) in self.0.iter().filter(|(log, holder, _)| is_own(*log, *holder)) {
            taints.add_for_current_event(taint.clone());
        }
    }

    fn blocks(&self, _: &Taints, model: &Model) -> Vec<Blocking> {
        let mut all = Vec::new();
        for (index, holder, taint) in &self.0 {
            let (log, batch) = (model.log(*index), taint.scope.range.clone());
            if model.leader_of(log) != Some(*holder) {
                continue;
            }
            let block = Blocking::permanent(taint.derive(Subject::Log(*index).over(batch.clone())));
            for mut reader in block_readers_below(&block, *index, batch.end, model) {
                reader.taint.scope.range.start = batch.start;
                all.push(reader);
            }
            if has_follower_below(log, batch.end, model) {
                all.extend(
                    [Subject::Isr(*index), Subject::Remote(*index)]
                        .map(|subject| block.derive(subject.whole())),
                );
            }
            all.push(block);
        }
        all
    }
}
