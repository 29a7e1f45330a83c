//! Delayed requests with deadlines (`DelayedOperationPurgatory`).

use crate::collections::{VecMap, VecSet};
use crate::time::Instant;

/// The id of a delayed request within its purgatory, assigned in arrival order.
pub type OperationId = u64;

/// The delayed requests of one type. The next deadline is available in constant time.
#[derive(Debug)]
pub(super) struct Purgatory<T> {
    last_id: OperationId,
    /// The requests are boxed, because each removal moves the later entries.
    waiting: VecMap<OperationId, (Box<T>, Instant)>,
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
        self.waiting.insert(self.last_id, (Box::new(request), deadline));
        self.last_id
    }

    /// Returns a delayed request.
    pub fn get(&self, id: OperationId) -> Option<&T> {
        self.waiting.get(&id).map(|(request, _)| &**request)
    }

    /// Returns a delayed request mutably.
    pub fn get_mut(&mut self, id: OperationId) -> Option<&mut T> {
        self.waiting.get_mut(&id).map(|(request, _)| &mut **request)
    }

    /// Returns the ids of the requests that match the predicate, in arrival order.
    pub fn find(&self, predicate: impl Fn(&T) -> bool) -> Vec<OperationId> {
        self.waiting.iter().filter(|(_, (request, _))| predicate(request)).map(|(id, _)| *id).collect()
    }

    /// Removes and returns a delayed request.
    pub fn take(&mut self, id: OperationId) -> Option<T> {
        let (request, deadline) = self.waiting.remove(&id)?;
        self.deadlines.remove(&(deadline, id));
        Some(*request)
    }

    /// Returns the earliest deadline.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(at, _)| *at)
    }

    /// Lets `change` move the deadline of a waiting request, and returns the new one.
    pub fn reschedule(
        &mut self,
        id: OperationId,
        change: impl FnOnce(Instant) -> Instant,
    ) -> Option<Instant> {
        let (_, deadline) = self.waiting.get_mut(&id)?;
        self.deadlines.remove(&(*deadline, id));
        *deadline = change(*deadline);
        self.deadlines.insert((*deadline, id));
        Some(*deadline)
    }

    /// Lets `change` move the deadline of each waiting request.
    pub fn reschedule_each(&mut self, mut change: impl FnMut(&T, &mut Instant)) {
        self.deadlines.clear();
        for (id, (request, deadline)) in self.waiting.iter_mut() {
            change(request, deadline);
            self.deadlines.insert((*deadline, *id));
        }
    }

    /// Returns the ids of the expired requests, earliest first.
    pub fn due(&self, now: Instant) -> Vec<OperationId> {
        self.deadlines.iter().take_while(|(at, _)| *at <= now).map(|(_, id)| *id).collect()
    }
}
