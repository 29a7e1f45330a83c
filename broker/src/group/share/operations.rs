//! The group coordinator's calls to share coordinators.
//!
//! A change of state takes three steps: the group's record marks the partitions as being initialized or deleted; once
//! that is committed, the share coordinators are called; then another record stores the outcome. After a failover in
//! between, the next heartbeat or request repeats the calls.

use std::sync::Arc;

use super::group::ShareGroup;
use super::offsets;
use crate::collections::{VecMap, VecSet};
use crate::group::context::{CoordinatorContext, client_error};
use crate::group::groups::{Groups, PendingOperation};
use crate::ids::Offset;
use crate::rpc::{CallResult, Caller, ReplyTo};
use crate::share::{PartitionState, RemoteOperation, RetryingClient, ShareKey, StateOperation, StateResult};
use crate::time::{Duration, Instant};
use crate::trace::Observation;
use crate::wire::ErrorCode;
use crate::wire::messages::alter_share_group_offsets_response::AlterShareGroupOffsetsResponseTopic as AlteredTopic;
use crate::wire::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic as DeletedTopic;
use crate::wire::messages::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponseGroup as GroupOffsets;

/// The result for each share-partition: its state, and the high watermark if it was looked up.
pub(super) type Results = VecMap<ShareKey, Result<(PartitionState, Offset), ErrorCode>>;

/// Why share coordinators are called. A response is prepared except for the results of the calls.
#[derive(Debug)]
pub(super) enum Purpose {
    /// A heartbeat has found partitions without state.
    Initialize,
    DescribeOffsets(ReplyTo, Vec<GroupOffsets>),
    AlterOffsets(ReplyTo, Vec<AlteredTopic>),
    DeleteOffsets(ReplyTo, Vec<DeletedTopic>),
    DeleteGroup(PendingOperation),
}

#[derive(Debug)]
struct Operation {
    /// The `__consumer_offsets` partition and the id of the group whose state changes, if any does.
    group: Option<(i32, Arc<str>)>,
    purpose: Purpose,
    calls: VecMap<ShareKey, StateOperation>,
    results: Results,
}

/// One call of an operation.
#[derive(Debug)]
struct Token {
    operation: u64,
    key: ShareKey,
    /// The state that was read, if this call looks up the high watermark for its lag.
    summary: Option<PartitionState>,
}

/// The operations that wait for share coordinators.
#[derive(Debug)]
pub(in crate::group) struct ShareOperations {
    client: RetryingClient<Token>,
    waiting: VecMap<u64, Operation>,
    last_id: u64,
}

impl ShareOperations {
    /// Creates the state with no operations. Requests time out after `timeout`.
    pub fn new(timeout: Duration) -> Self {
        ShareOperations {
            client: RetryingClient::new(Caller::ShareGroupState, timeout),
            waiting: VecMap::new(),
            last_id: 0,
        }
    }

    /// Returns whether a share-partition is being initialized or deleted.
    pub(super) fn is_changing(&self, key: &ShareKey) -> bool {
        self.waiting.values().any(|operation| operation.group.is_some() && operation.calls.contains_key(key))
    }

    /// Returns when to call [`Groups::retry_share_calls`] next.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.client.next_deadline()
    }

    fn add(
        &mut self,
        group: Option<(i32, Arc<str>)>,
        purpose: Purpose,
        calls: Vec<(ShareKey, StateOperation)>,
    ) -> u64 {
        self.last_id += 1;
        self.waiting.insert(
            self.last_id,
            Operation { group, purpose, calls: calls.into_iter().collect(), results: Results::new() },
        );
        self.last_id
    }
}

impl Groups {
    /// Initializes or deletes the state of a group's share-partitions. Fails if the first record cannot be appended.
    pub(super) fn change_share_state(
        &mut self,
        partition: i32,
        id: &Arc<str>,
        purpose: Purpose,
        calls: Vec<(ShareKey, StateOperation)>,
        context: &mut CoordinatorContext<'_>,
    ) -> Result<(), ErrorCode> {
        let image = context.image;
        self.update_share(partition, id, context, |group| {
            let mut known = group.known.clone();
            for (ShareKey { partition, .. }, operation) in &calls {
                if *operation == StateOperation::Delete {
                    known.initializing.remove(partition);
                    known.initialized.remove(partition);
                    known.without_partitions.remove(&partition.0);
                    known.deleting.insert(partition.0);
                } else {
                    known.initializing.insert(*partition);
                    known.deleting.remove(&partition.0);
                }
            }
            if calls.is_empty() { Vec::new() } else { vec![known.to_record(image)] }
        })?;
        let operation = self.share_operations.add(Some((partition, id.clone())), purpose, calls);
        self.write(partition, Vec::new(), PendingOperation::ShareCalls(operation), context);
        Ok(())
    }

    /// Reads the start offset and the lag of share-partitions.
    pub(super) fn read_share_state(
        &mut self,
        purpose: Purpose,
        keys: Vec<ShareKey>,
        context: &mut CoordinatorContext<'_>,
    ) {
        let calls = keys.into_iter().map(|key| (key, StateOperation::Summarize)).collect();
        let operation = self.share_operations.add(None, purpose, calls);
        self.send_share_calls(operation, Ok(()), context);
    }

    /// Sends the calls of an operation whose first record is `committed`, or else fails them.
    pub fn send_share_calls(
        &mut self,
        id: u64,
        committed: Result<(), ErrorCode>,
        context: &mut CoordinatorContext<'_>,
    ) {
        let ShareOperations { client, waiting, .. } = &mut self.share_operations;
        let Some(Operation { calls, results, .. }) = waiting.get_mut(&id) else { return };
        for (key, call) in calls.iter() {
            let token = Token { operation: id, key: key.clone(), summary: None };
            match committed {
                Ok(()) => client.send(
                    RemoteOperation::State(key.clone(), call.clone()),
                    token,
                    context.image,
                    context.now,
                    context.out,
                ),
                Err(error) => _ = results.insert(key.clone(), Err(error)),
            }
        }
        self.complete_share_operation(id, context);
    }

    /// Handles the result of a call of [`Caller::ShareGroupState`].
    pub fn handle_share_result(&mut self, id: u64, result: CallResult, context: &mut CoordinatorContext<'_>) {
        if let Some((token, result)) = self.share_operations.client.handle_result(id, result, context.now) {
            self.finish_share_call(token, result, context);
        }
    }

    /// Retries the calls whose backoff has ended.
    pub fn retry_share_calls(&mut self, context: &mut CoordinatorContext<'_>) {
        for (token, result) in self.share_operations.client.retry(context.image, context.now, context.out) {
            self.finish_share_call(token, result, context);
        }
    }

    fn finish_share_call(&mut self, token: Token, result: StateResult, context: &mut CoordinatorContext<'_>) {
        let ShareOperations { client, waiting, .. } = &mut self.share_operations;
        let Some(operation) = waiting.get_mut(&token.operation) else { return };
        let result = match (&token.summary, result) {
            (None, Ok(state)) if state.has_lag() => {
                let lookup = RemoteOperation::HighWatermark(token.key.partition);
                let token = Token { summary: Some(state), ..token };
                return client.send(lookup, token, context.image, context.now, context.out);
            }
            (None, result) => result.map(|state| (state, -1)),
            (Some(state), result) => result.map(|found| (state.clone(), found.start_offset)),
        };
        operation.results.insert(token.key, result);
        self.complete_share_operation(token.operation, context);
    }

    /// Stores the outcome of an operation and responds, if all its calls have ended.
    fn complete_share_operation(&mut self, id: u64, context: &mut CoordinatorContext<'_>) {
        let waiting = &mut self.share_operations.waiting;
        let is_complete =
            waiting.get(&id).is_some_and(|operation| operation.results.len() == operation.calls.len());
        if !is_complete {
            return;
        }
        let Some(operation) = waiting.remove(&id) else { return };
        let stored = self.store_outcome(&operation, context).map_err(client_error);
        let group = operation.group.as_ref().map(|(_, id)| id);
        let response = offsets::response(operation.purpose, group, &operation.results);
        let stored_group = if stored.is_ok() { operation.group } else { None };
        match stored_group {
            Some((partition, _)) => self.write(partition, Vec::new(), response, context),
            None => self.finish(vec![response], stored, context),
        }
    }

    fn store_outcome(
        &mut self,
        operation: &Operation,
        context: &mut CoordinatorContext<'_>,
    ) -> Result<(), ErrorCode> {
        let (Some((partition, id)), image) = (&operation.group, context.image) else { return Ok(()) };
        if operation.calls.is_empty() && !matches!(operation.purpose, Purpose::DeleteGroup(_)) {
            return Ok(());
        }
        self.runtime.shard(*partition)?;
        let group = self.share_group(*partition, id).ok_or(ErrorCode::GroupIdNotFound)?;
        let failures = || {
            operation
                .results
                .iter()
                .filter_map(|(key, result)| Some((key.partition, *result.as_ref().err()?)))
        };
        if matches!(operation.purpose, Purpose::DeleteGroup(_)) {
            failures().next().map_or(Ok(()), |(_, error)| Err(error))?;
            if !group.members.is_empty() {
                return Err(ErrorCode::NonEmptyGroup);
            }
            return self.update_share(*partition, id, context, |_| ShareGroup::tombstones());
        }
        let mut known = group.known.clone();
        let mut topics = VecSet::new();
        for (ShareKey { partition: key, .. }, call) in operation.calls.iter() {
            if *call != StateOperation::Delete {
                let is_initialized =
                    known.initializing.remove(key) && failures().all(|(failed, _)| failed != *key);
                if is_initialized {
                    known.initialized.insert(*key);
                    topics.insert(key.0);
                }
            } else if failures().all(|(failed, _)| failed.0 != key.0) {
                known.deleting.remove(&key.0);
            }
        }
        self.update_share(*partition, id, context, |_| vec![known.to_record(image)])?;
        let event = |topic_id| Observation::ShareTopicInitialized { group: id.clone(), topic_id };
        self.emit_on_commit(*partition, topics.into_iter().map(event).collect(), context);
        Ok(())
    }
}
