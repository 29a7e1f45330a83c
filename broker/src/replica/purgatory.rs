//! Requests that wait, each until its deadline at the latest (`DelayedOperationPurgatory`).

use crate::collections::{VecMap, VecSet};
use crate::time::Instant;

/// Numbers the waiting requests of one kind in order of arrival.
pub type OperationId = u64;

/// The requests of one kind that wait. Asking for the next deadline costs nothing.
#[derive(Debug)]
pub(super) struct Purgatory<T> {
    last_id: OperationId,
    waiting: VecMap<OperationId, (T, Instant)>,
    deadlines: VecSet<(Instant, OperationId)>,
}

impl<T> Default for Purgatory<T> {
    fn default() -> Self {
        Purgatory { last_id: 0, waiting: VecMap::new(), deadlines: VecSet::new() }
    }
}

impl<T> Purgatory<T> {
    /// Parks a request until `deadline`.
    pub fn park(&mut self, request: T, deadline: Instant) -> OperationId {
        self.last_id += 1;
        self.deadlines.insert((deadline, self.last_id));
        self.waiting.insert(self.last_id, (request, deadline));
        self.last_id
    }

    /// A waiting request.
    pub fn get(&self, id: OperationId) -> Option<&T> {
        self.waiting.get(&id).map(|(request, _)| request)
    }

    /// The same, to be changed.
    pub fn get_mut(&mut self, id: OperationId) -> Option<&mut T> {
        self.waiting.get_mut(&id).map(|(request, _)| request)
    }

    /// The requests of which this is so, in order of arrival.
    pub fn find(&self, is_so: impl Fn(&T) -> bool) -> Vec<OperationId> {
        self.waiting.iter().filter(|(_, (request, _))| is_so(request)).map(|(id, _)| *id).collect()
    }

    /// A request waits no more.
    pub fn take(&mut self, id: OperationId) -> Option<T> {
        let (request, deadline) = self.waiting.remove(&id)?;
        self.deadlines.remove(&(deadline, id));
        Some(request)
    }

    /// The earliest deadline.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    /// The requests whose time is up, earliest first.
    pub fn due(&self, now: Instant) -> Vec<OperationId> {
        self.deadlines.iter().take_while(|(at, _)| *at <= now).map(|(_, id)| *id).collect()
    }
}
