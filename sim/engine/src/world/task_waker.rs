//! Wakes a task that waits.

use std::task::Waker;

/// The waker of a task, which is used at most once for each wait. It is kept between waits, because cloning and dropping it are
/// atomic operations.
#[derive(Debug, Default)]
pub(crate) struct TaskWaker {
    waker: Option<Waker>,
    is_waiting: bool,
}

impl TaskWaker {
    /// Records that the task with this waker waits.
    pub fn wait(&mut self, waker: &Waker) {
        match &mut self.waker {
            Some(registered) => registered.clone_from(waker),
            None => self.waker = Some(waker.clone()),
        }
        self.is_waiting = true;
    }

    /// Wakes the task if it waits.
    pub fn wake(&mut self) {
        if let Some(waker) = self.waker.as_ref()
            && std::mem::take(&mut self.is_waiting)
        {
            waker.wake_by_ref();
        }
    }
}
