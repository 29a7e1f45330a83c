//! The admin operations that the operator has been given and has not finished.

/// The operator's unfinished tasks, each as the index of its fault.
#[derive(Default)]
pub(super) struct OperatorQueue {
    /// The faults whose operator tasks are pending, in order; the first is in progress.
    pub(super) pending: Vec<usize>,
    /// The number of operator results processed so far.
    results_read: usize,
}

impl OperatorQueue {
    /// Returns those of all results so far that have not been returned before.
    pub(super) fn take_unread<'a, T>(&mut self, results: &'a [T]) -> &'a [T] {
        let unread = results.get(self.results_read..).unwrap_or_default();
        self.results_read += unread.len();
        unread
    }

    /// Removes the oldest task of a fault.
    pub(super) fn finish(&mut self, fault: usize) {
        if let Some(position) = self.pending.iter().position(|pending| *pending == fault) {
            self.pending.remove(position);
        }
    }
}
