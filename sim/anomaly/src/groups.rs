//! Checks the deliveries and offset commits of consumer groups. These checks are not part of Jepsen.
//!
//! A process belongs to the group that it named last. Processes that subscribe without naming a group form
//! one group, as Jepsen's clients do.

use ahash::AHashMap;
use broker::ids::Offset;
use reports::model::Severity;
use serde_json::json;

use super::Anomaly;
use super::findings::{EvidenceStep, Findings};
use super::model::{Function, Name, Observation, Op};
use super::order::{Access, VersionOrder};

/// An offset, and the operation that reported it.
type OffsetAtOp = (Offset, usize);

/// One group's progress on one key (partition).
#[derive(Default)]
struct Progress {
    /// The offset commits, in completion order.
    commits: Vec<OffsetAtOp>,
    /// The highest position that any member reached.
    reached: Option<OffsetAtOp>,
    /// For each process, its last seek and the group's highest position at that time.
    seeks: AHashMap<Name, OffsetAtOp>,
    /// For each observed pair of record and offset, the first operation that received it.
    delivered: AHashMap<u32, usize>,
}

pub fn check(order: &VersionOrder<'_>, findings: &mut Findings<'_>) {
    let history = order.history;
    let has_markers = history.ops.iter().any(|op| history.is_transaction(op));
    let mut groups: AHashMap<Name, Option<Name>> = AHashMap::new();
    let mut all: AHashMap<(Option<Name>, usize), Progress> = AHashMap::new();
    let completions =
        history.events.iter().enumerate().filter(|(at, event)| history.ops[event.op].completed == Some(*at));
    for (number, op) in completions.map(|(_, event)| (event.op, &history.ops[event.op])) {
        if op.function == Function::Assign && op.reassigns() {
            groups.remove(&op.process);
        } else if op.group.is_some() {
            groups.insert(op.process, op.group);
        } else if op.function == Function::Subscribe && op.reassigns() {
            groups.entry(op.process).or_default();
        }
        let Some(&group) = groups.get(&op.process) else { continue };
        let key_of = |observation: &u32| history.observations[*observation as usize].key;
        for reads in op.reads.chunk_by(|a, b| key_of(a) == key_of(b)) {
            let progress = all.entry((group, key_of(&reads[0]))).or_default();
            for observation in reads {
                progress.deliver(order, number, *observation, findings);
            }
        }
        if op.is_ok() {
            for &(key, offset) in &op.offsets {
                let progress = all.entry((group, key)).or_default();
                if op.function == Function::Seek {
                    // A commit can be beyond all reads, after aborted records and transaction markers.
                    let highest = progress.reached.max(progress.commits.last().copied());
                    progress.seeks.insert(op.process, (highest.map_or(0, |(offset, _)| offset), number));
                    progress.reached = progress.reached.max(Some((offset, number)));
                } else {
                    progress.check_regression(order, key, (offset, number), findings);
                    progress.check_commit_beyond_read(order, key, (offset, number), has_markers, findings);
                    progress.commits.push((offset, number));
                }
            }
        }
    }
}

fn step(order: &VersionOrder<'_>, action: &str, key: usize, (offset, op): OffsetAtOp) -> EvidenceStep {
    EvidenceStep::Described(op, format!("{action} {}@{offset}", order.history.keys[key].name))
}

impl Progress {
    fn deliver(
        &mut self,
        order: &VersionOrder<'_>,
        number: usize,
        observation: u32,
        findings: &mut Findings<'_>,
    ) {
        let history = order.history;
        let op = &history.ops[number];
        let seen = history.observations[observation as usize];
        self.reached = self.reached.max(order.offset(seen).map(|offset| (offset.saturating_add(1), number)));
        if !op.is_ok() {
            return;
        }
        let first = *self.delivered.entry(observation).or_insert(number);
        if history.ops[first].process == op.process {
            return;
        }
        // A commit from before the record's first delivery is about an earlier record at that offset, which
        // was truncated, or it skipped the offset. Both are anomalies of their own.
        let first_began = history.ops[first].invoked.or(history.ops[first].completed);
        let commit = self
            .ignored_commit(&history.ops, op, seen)
            .filter(|(_, commit)| history.ops[*commit].completed >= first_began);
        let severity = if commit.is_some() { Severity::Error } else { Severity::Info };
        findings.add(Anomaly::GroupDoubleDelivery, severity, Some(seen.key), || {
            let read = |op| Some(EvidenceStep::Access(Access::read(op, seen)));
            let steps =
                [read(first), commit.map(|commit| step(order, "committed", seen.key, commit)), read(number)];
            (
                steps.into_iter().flatten().collect(),
                json!({"offset": seen.offset, "value": history.value(seen.record)}),
            )
        });
    }

    /// Returns the commit beyond this record that its consumer must have known of: the last one before it
    /// took its position. Returns `None` if the consumer was from an older generation.
    fn ignored_commit(&self, ops: &[Op], reader: &Op, seen: Observation) -> Option<OffsetAtOp> {
        let since = self.seeks.get(&reader.process).map_or(reader, |(_, seek)| &ops[*seek]);
        let commits_before = self
            .commits
            .partition_point(|(_, commit)| ops[*commit].completed < since.invoked.or(since.completed));
        let (offset, commit) = *self.commits[..commits_before].last()?;
        let is_zombie = since.generation.zip(ops[commit].generation).is_some_and(|(own, other)| own < other);
        if seen.offset? < offset && !is_zombie { Some((offset, commit)) } else { None }
    }

    fn check_regression(
        &self,
        order: &VersionOrder<'_>,
        key: usize,
        commit: OffsetAtOp,
        findings: &mut Findings<'_>,
    ) {
        let Some(&before) = self.commits.last().filter(|before| commit.0 < before.0) else { return };
        let ops = &order.history.ops;
        let earlier = &ops[before.1];
        let later = &ops[commit.1];
        let is_later = earlier.precedes(later) || (earlier.process == later.process && !later.is_pipelined);
        let is_same_generation = earlier.generation == later.generation
            && (later.generation.is_some() || earlier.process == later.process);
        // A member that has seeked since the group reached that offset rewinds on purpose.
        let is_intentional = self.seeks.get(&later.process).is_some_and(|(reached, _)| commit.0 < *reached);
        if is_later && is_same_generation && !is_intentional {
            findings.error(Anomaly::CommitRegression, key, || {
                (
                    [before, commit].map(|commit| step(order, "committed", key, commit)).into(),
                    json!({"offsets": [before.0, commit.0]}),
                )
            });
        }
    }

    /// Reports a commit beyond the highest position read. Transaction markers and compaction leave gaps that
    /// a position may pass without a read.
    fn check_commit_beyond_read(
        &self,
        order: &VersionOrder<'_>,
        key: usize,
        commit: OffsetAtOp,
        has_markers: bool,
        findings: &mut Findings<'_>,
    ) {
        let Some(reached) = self.reached.filter(|reached| reached.0 < commit.0) else { return };
        let log = &order.logs[key];
        let passed = log[log.partition_point(|slot| slot.offset < reached.0)..]
            .iter()
            .take_while(|slot| slot.offset < commit.0);
        let missed = passed.map(|slot| slot.claims[0]).find(|claim| order.is_required(claim.seen));
        if missed.is_some() || !(has_markers || order.history.keys[key].may_be_deleted(Some(reached.0))) {
            findings.error(Anomaly::CommitBeyondRead, key, || {
                let steps = [
                    step(order, "only reached position", key, reached),
                    step(order, "committed", key, commit),
                ];
                (
                    steps.into_iter().chain(missed.map(EvidenceStep::Access)).collect(),
                    json!({"committed": commit.0, "position": reached.0}),
                )
            });
        }
    }
}
