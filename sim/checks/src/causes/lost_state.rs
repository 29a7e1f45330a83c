//! What a loss of committed records takes out of Kafka's guarantees, for the rest of the run: the groups and
//! transactional ids that the partition stores, its transactions, and the share groups and state stores that read it.

use std::sync::Arc;

use broker::TRANSACTION_STATE_TOPIC;
use broker::collections::VecSet;
use broker::ids::Offset;
use broker::trace::Observation;
use plan::trace::EventData;
use state::{EndOfRun, Model};

use crate::anomaly::{ReaderClass, Subject};
use crate::causes::label::Consequence;
use crate::causes::scopes::{group_reads, records_of};
use crate::causes::{Context, Detector, Label, Labels, Observed};

/// Records the subjects that depend on a partition when it loses committed records.
#[derive(Debug, Default)]
pub struct LostState {
    /// The groups that a coordinator has reported, those of external clients included.
    groups: VecSet<Arc<str>>,
}

impl Detector for LostState {
    fn observe(&mut self, observed: Observed<'_>, context: &Context, labels: &mut Labels) {
        let Observed { event, step, model } = observed;
        if let EventData::Node(
            Observation::OffsetCommitAccepted { group, .. }
            | Observation::GroupAssigned { group, .. }
            | Observation::GroupTarget { group, .. }
            | Observation::GroupMembers { group, .. },
        ) = &event.data
            && !self.groups.contains(group)
        {
            self.groups.insert(group.clone());
        }
        let Some((branch, log)) = context.branch.zip(step.log) else { return };
        let loss = labels.get(branch).clone();
        for group in self.groups.iter().filter(|group| model.offsets_log(group) == Some(log)) {
            let mut subjects =
                vec![Subject::Commits(group.clone(), None), Subject::Membership(group.clone())];
            subjects.extend(model.logs().map(|(input, _)| Subject::Input(input, group.clone())));
            for subject in subjects {
                labels.add(loss.derive_as(Consequence::GroupState, subject.whole()));
            }
        }
        add_transactions(&loss, log, model, labels);
        add_share_groups(&loss, log, model, labels);
    }

    fn finish(&self, _: &EndOfRun, _: &Context, model: &Model, labels: &mut Labels) {
        let mut states = model.logs().filter(|(_, log)| *log.id.partition.topic == *TRANSACTION_STATE_TOPIC);
        let lost_state = states.find_map(|(index, _)| labels.of(&Subject::Branch(index)).next()).cloned();
        for (index, log) in model.logs() {
            let Some(first) = model.first_unstable_offset(log) else { continue };
            if let Some(loss) = labels.at(&Subject::Transactions(index), first).or(lost_state.as_ref()) {
                let scope = Subject::Reads(index, ReaderClass::ReadCommitted).over(first..Offset::MAX);
                labels.add(loss.derive_as(Consequence::OpenTransaction, scope).stalling());
            }
        }
        if model.config().has_streams() {
            add_stores(model, labels);
        }
    }
}

/// Records the state stores that may have been restored from other rows than their changelogs end up with.
fn add_stores(model: &Model, labels: &mut Labels) {
    for label in labels.all().to_vec() {
        let (log, from) = match &label.scope.subject {
            Subject::Branch(log) | Subject::Transactions(log) | Subject::Results(log, _) => {
                (Some(*log), label.scope.range.start)
            }
            Subject::Records(Some(partition)) => (model.log_of(partition), 0),
            _ => continue,
        };
        if let Some(log) = log {
            labels.add(label.derive(Subject::Store(log).over(from..Offset::MAX)));
        }
    }
}

/// Records the transactions whose markers or whose state the log may have lost.
fn add_transactions(loss: &Label, log: usize, model: &Model, labels: &mut Labels) {
    let forked = model.log(log);
    if forked.forks.last().is_some_and(|fork| forked.discarded_batches(fork).any(|batch| batch.is_control)) {
        let earlier = Subject::Transactions(log).over(0..loss.scope.range.start);
        labels.add(loss.derive_as(Consequence::OpenTransaction, earlier));
    }
    for producer in &model.config().producers {
        if producer.transactional_id.as_ref().and_then(|id| model.transaction_log(id)) != Some(log) {
            continue;
        }
        let lost =
            loss.derive_as(Consequence::Transactions, Subject::Records(None).over(records_of(producer)));
        labels.add(lost.derive(Subject::Client(producer.host).whole()).stalling());
        if let Some(group) = model.config().group_of(producer.host) {
            labels.add(lost.derive(Subject::Commits(group.into(), None).whole()));
            labels.add(lost.derive(Subject::Group(group.into()).whole()).stalling());
        }
        labels.add(lost);
    }
}

/// Records the share-partitions that read the log, or are stored in it.
fn add_share_groups(loss: &Label, log: usize, model: &Model, labels: &mut Labels) {
    for key @ (group, input) in model.shares().partitions.keys() {
        let reads = group_reads(group, *input);
        if *input == log {
            let reused = reads.over(loss.scope.range.start..Offset::MAX);
            labels.add(loss.derive_as(Consequence::ReusedOffsets, reused));
        } else if [model.share_state_log(key), model.offsets_log(group)].contains(&Some(log)) {
            for subject in [Subject::ShareState(*input, group.clone()), reads] {
                labels.add(loss.derive_as(Consequence::ShareState, subject.whole()));
            }
        }
    }
}
