//! DeleteGroups that wait: their groups fall on several partitions, which commit each in its own time.

use crate::collections::VecMap;
use crate::rpc::{Outbox, ReplyTo};
use crate::wire::messages::delete_groups_response::DeletableGroupResult;
use crate::wire::messages::{DeleteGroupsResponse, GroupId};
use crate::wire::{ErrorCode, NO_ERROR};

/// Groups that an operator wants deleted: the answer waits until all of them are, or cannot be.
#[derive(Debug)]
struct Deletion {
    to: ReplyTo,
    results: Vec<DeletableGroupResult>,
    /// Of how many nothing is known yet.
    left: usize,
}

/// What operators want deleted, and is not yet.
#[derive(Debug, Default)]
pub(super) struct Deletions {
    waiting: VecMap<u64, Deletion>,
}

impl Deletions {
    /// A request waits for these groups: its number.
    pub fn begin(&mut self, to: ReplyTo, groups: &[GroupId]) -> u64 {
        let result = |id: &GroupId| DeletableGroupResult::default().with_group_id(id.clone());
        let results = groups.iter().map(result).collect();
        let deletion = self.waiting.last_key_value().map_or(0, |(last, _)| last + 1);
        self.waiting.insert(deletion, Deletion { to, results, left: groups.len() });
        deletion
    }

    /// One of the groups of a deletion is gone, or cannot be deleted.
    pub fn settle(&mut self, deletion: u64, place: usize, result: Result<(), ErrorCode>, out: &mut Outbox) {
        let Some(known) = self.waiting.get_mut(&deletion) else { return };
        known.results[place].error_code = result.map_or_else(|error| error.code(), |()| NO_ERROR);
        known.left -= 1;
        if known.left == 0
            && let Some(Deletion { to, results, .. }) = self.waiting.remove(&deletion)
        {
            out.reply(to, DeleteGroupsResponse::default().with_results(results));
        }
    }
}
