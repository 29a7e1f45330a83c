//! Pending DeleteGroups requests. The groups of one request can map to several `__consumer_offsets`
//! partitions, which commit independently.

use crate::collections::VecMap;
use crate::rpc::{Outbox, ReplyTo};
use crate::wire::messages::delete_groups_response::DeletableGroupResult;
use crate::wire::messages::{DeleteGroupsResponse, GroupId};
use crate::wire::{ErrorCode, NO_ERROR};

/// A pending DeleteGroups request. The response is sent once every group has a result.
#[derive(Debug)]
struct Deletion {
    to: ReplyTo,
    results: Vec<DeletableGroupResult>,
    /// The number of groups in the DeleteGroups request that have no result yet.
    remaining: usize,
}

/// All pending DeleteGroups requests.
#[derive(Debug, Default)]
pub(super) struct Deletions {
    waiting: VecMap<u64, Deletion>,
}

impl Deletions {
    /// Registers a DeleteGroups request for these groups and returns its id.
    pub fn begin(&mut self, to: ReplyTo, groups: &[GroupId]) -> u64 {
        let result = |id: &GroupId| DeletableGroupResult::default().with_group_id(id.clone());
        let results = groups.iter().map(result).collect();
        let deletion = self.waiting.last_key_value().map_or(0, |(last, _)| last + 1);
        self.waiting.insert(deletion, Deletion { to, results, remaining: groups.len() });
        deletion
    }

    /// Records the result for one group of a pending request, and sends the response if it was the last one.
    pub fn complete(&mut self, deletion: u64, index: usize, result: Result<(), ErrorCode>, out: &mut Outbox) {
        let Some(pending) = self.waiting.get_mut(&deletion) else { return };
        pending.results[index].error_code = result.map_or_else(|error| error.code(), |()| NO_ERROR);
        pending.remaining -= 1;
        if pending.remaining == 0
            && let Some(Deletion { to, results, .. }) = self.waiting.remove(&deletion)
        {
            out.reply(to, DeleteGroupsResponse::default().with_results(results));
        }
    }
}
