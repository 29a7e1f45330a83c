//! The state directory that the threads of an instance share (`StateDirectory`). A thread locks the state of a task
//! by taking it.

use broker::collections::VecMap;
use broker::defects::Defect;
use broker::io::Disk;
use streams::assignor::TaskId;

use super::Application;
use super::state::TaskState;

/// The state of each task that the instance knows; `None` while a thread has it.
pub(super) struct StateDirectory(VecMap<TaskId, Option<TaskState>>);

impl StateDirectory {
    /// Loads the state of all tasks from disk.
    pub fn load(application: &Application, disk: &mut dyn Disk) -> StateDirectory {
        let tasks = application.tasks(&application.partitions);
        StateDirectory(tasks.map(|id| (id, Some(TaskState::load(application, id, disk)))).collect())
    }

    /// Takes the state of a task. Returns `None` if another thread has it (`LockException`). A task without stores
    /// needs no lock.
    pub fn lock(&mut self, application: &Application, id: TaskId, disk: &mut dyn Disk) -> Option<TaskState> {
        let needs_lock = || {
            application.changelogs(id).next().is_some()
                && !application.defects.has(Defect::StateDirectoryUnlocked)
        };
        match self.0.insert(id, None) {
            Some(Some(state)) => Some(state),
            Some(None) if needs_lock() => None,
            _ => Some(TaskState::load(application, id, disk)),
        }
    }

    /// Writes the state of a task to disk, and leaves it to any thread.
    pub fn unlock(&mut self, id: TaskId, mut state: TaskState, disk: &mut dyn Disk) {
        state.save(disk);
        self.0.insert(id, Some(state));
    }

    /// Returns the [sum of changelog offsets](TaskState::offset_sum) of each task that is not locked.
    pub fn offset_sums(&self) -> impl Iterator<Item = (TaskId, i64)> {
        self.0.iter().filter_map(|(id, state)| Some((*id, state.as_ref()?.offset_sum())))
    }
}
