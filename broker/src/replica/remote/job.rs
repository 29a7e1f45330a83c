//! Uploads and deletions, as sequences of metadata writes and calls to the store.

use std::collections::VecDeque;
use std::sync::Arc;

use super::RemoteState;
use crate::ids::NodeId;
use crate::replica::Scope;
use crate::tiered::{
    CallId, Pool, RemoteSegment, SegmentObjects, SegmentState, StoreError, TieredChange, WriteId,
};

#[derive(Debug)]
enum Step {
    Record(SegmentState),
    Upload(SegmentObjects),
    Delete,
}

const DELETION: [Step; 3] =
    [Step::Record(SegmentState::DeleteStarted), Step::Delete, Step::Record(SegmentState::DeleteFinished)];

#[derive(Debug, Clone, Copy)]
enum Awaited {
    Write(WriteId),
    Call(CallId),
}

/// Steps that run one after another. The first failure ends the job.
#[derive(Debug, Default)]
pub(super) struct Job {
    steps: VecDeque<(Arc<RemoteSegment>, Step)>,
    /// What the first step waits for, once it has begun.
    awaited: Option<Awaited>,
    has_failed: bool,
}

impl Job {
    /// Returns the job that uploads a segment. It deletes the segment again if the upload fails.
    pub fn upload(segment: &Arc<RemoteSegment>, objects: SegmentObjects) -> Job {
        let steps = [
            Step::Record(SegmentState::CopyStarted),
            Step::Upload(objects),
            Step::Record(SegmentState::CopyFinished),
        ];
        Job { steps: steps.map(|step| (segment.clone(), step)).into(), ..Job::default() }
    }

    /// Returns the job that deletes segments one by one.
    pub fn delete(segments: &[Arc<RemoteSegment>]) -> Job {
        let steps = segments.iter().flat_map(|segment| DELETION.map(|step| (segment.clone(), step)));
        Job { steps: steps.collect(), ..Job::default() }
    }

    /// Returns the job that marks all segments as deleted before it deletes the first (`deleteRemoteLogPartition`).
    pub fn purge(segments: &[Arc<RemoteSegment>]) -> Job {
        let is_mark = |(_, step): &(_, Step)| matches!(step, Step::Record(SegmentState::DeleteStarted));
        let (mut steps, rest): (VecDeque<_>, VecDeque<_>) =
            Job::delete(segments).steps.into_iter().partition(is_mark);
        steps.extend(rest);
        Job { steps, ..Job::default() }
    }

    /// Interrupts the job. A record that is being written is still written.
    pub fn cancel(self, remote: &mut RemoteState) {
        if let Some(Awaited::Call(id)) = self.awaited {
            remote.calls.release(id);
        }
    }

    /// Runs the job until it has to wait. Returns its result if it has ended.
    pub fn poll(
        &mut self,
        remote: &mut RemoteState,
        me: NodeId,
        scope: &mut Scope<'_>,
    ) -> Option<Result<(), StoreError>> {
        while let Some((segment, step)) = self.steps.front() {
            let awaited = *self.awaited.get_or_insert_with(|| match step {
                Step::Record(state) => Awaited::Write(remote.metadata.write(segment, *state, me, scope.now)),
                Step::Upload(_) => Awaited::Call(remote.calls.start(Pool::Copiers, &segment.log, scope.now)),
                Step::Delete => Awaited::Call(remote.calls.start(Pool::Expiration, &segment.log, scope.now)),
            });
            let result = match awaited {
                Awaited::Write(id) if remote.metadata.is_complete(id) => Ok(()),
                Awaited::Write(_) => return None,
                Awaited::Call(id) => remote.calls.result(id).inspect(|_| remote.calls.release(id))?,
            };
            self.awaited = None;
            let (segment, step) = self.steps.pop_front()?;
            let leftover = matches!(step, Step::Upload(_)).then(|| segment.clone());
            if result.and_then(|()| finish(&segment, step, scope)).is_err() {
                *self = Job { has_failed: true, ..Job::delete(leftover.as_slice()) };
            }
        }
        Some(if self.has_failed { Err(StoreError) } else { Ok(()) })
    }
}

/// Applies a step that has had its time to the store.
fn finish(segment: &Arc<RemoteSegment>, step: Step, scope: &mut Scope<'_>) -> Result<(), StoreError> {
    let store = scope.disk.object_store().ok_or(StoreError);
    let change = match step {
        Step::Record(_) => return Ok(()),
        Step::Upload(objects) => {
            segment.upload(objects, store?).map(|()| TieredChange::Stored(segment.clone()))
        }
        Step::Delete => segment.delete(store?).map(|()| TieredChange::Removed(segment.clone())),
    };
    change.map(|change| change.emit(&segment.log, scope.out))
}
