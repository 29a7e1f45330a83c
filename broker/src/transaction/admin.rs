//! Admin APIs for transactions: ListTransactions and DescribeTransactions (KIP-664).

use std::sync::Arc;

use regex::Regex;

use super::metadata::TransactionMetadata;
use super::service::{CoordinatorContext, TransactionCoordinator};
use super::state::TransactionState;
use crate::wire::messages::describe_transactions_response::{TopicData, TransactionState as Described};
use crate::wire::messages::list_transactions_response::TransactionState as Listed;
use crate::wire::messages::{
    DescribeTransactionsRequest, DescribeTransactionsResponse, ListTransactionsRequest,
    ListTransactionsResponse, TopicName, TransactionalId,
};
use crate::wire::{ErrorCode, StrBytes};

fn text(value: &str) -> StrBytes {
    StrBytes::from_string(value.to_owned())
}

impl TransactionCoordinator {
    /// Handles ListTransactions: returns the transactional ids that this broker coordinates, filtered by
    /// producer id, state, transaction duration (KIP-994) and id pattern (KIP-1152). An invalid pattern gives
    /// INVALID_REGULAR_EXPRESSION.
    pub fn list(
        &self,
        request: &ListTransactionsRequest,
        context: &CoordinatorContext<'_>,
    ) -> ListTransactionsResponse {
        let pattern = request.transactional_id_pattern.as_deref().filter(|pattern| !pattern.is_empty());
        let Ok(pattern) = pattern.map(|pattern| Regex::new(&format!("^(?:{pattern})$"))).transpose() else {
            let error = ErrorCode::InvalidRegularExpression.code();
            return ListTransactionsResponse::default().with_error_code(error);
        };
        let unknown = request.state_filters.iter().filter(|name| !TransactionState::is_name(name));
        let oldest_ms = context.now.as_unix_ms() - request.duration_filter.max(0);
        let is_wanted = |id: &str, value: &TransactionMetadata| {
            let ids = &request.producer_id_filters;
            let states = &request.state_filters;
            let has_producer = ids.is_empty() || ids.iter().any(|id| *id == value.producer.id);
            let has_state = states.is_empty() || states.iter().any(|name| **name == *value.state.name());
            let is_old_enough = request.duration_filter < 0 || value.start_ms < oldest_ms;
            has_producer
                && has_state
                && is_old_enough
                && pattern.as_ref().is_none_or(|pattern| pattern.is_match(id))
        };
        let transactions = self.runtime.partitions().flat_map(|(_, shard)| &shard.committed.transactions);
        let listed = transactions.filter(|(id, value)| is_wanted(id, value)).map(|(id, value)| {
            Listed::default()
                .with_transactional_id(TransactionalId(text(id)))
                .with_producer_id(value.producer.id.into())
                .with_transaction_state(text(value.state.name()))
        });
        ListTransactionsResponse::default()
            .with_transaction_states(listed.collect())
            .with_unknown_state_filters(unknown.cloned().collect())
    }

    /// Handles DescribeTransactions from committed state only. Per-id errors: INVALID_REQUEST for an empty
    /// id, NOT_COORDINATOR, TRANSACTIONAL_ID_NOT_FOUND.
    pub fn describe(
        &self,
        request: &DescribeTransactionsRequest,
        context: &CoordinatorContext<'_>,
    ) -> DescribeTransactionsResponse {
        let described = request.transactional_ids.iter().map(|id| {
            let response = Described::default().with_transactional_id(id.clone());
            let found = self.coordinator_partition(id, context.image).and_then(|coordinator_partition| {
                let transactions = &self.runtime.shard(coordinator_partition)?.committed.transactions;
                transactions.get(id.as_str()).ok_or(ErrorCode::TransactionalIdNotFound)
            });
            match found {
                Err(error) => response.with_error_code(error.code()),
                Ok(value) => describe(response, value),
            }
        });
        DescribeTransactionsResponse::default().with_transaction_states(described.collect())
    }
}

fn describe(response: Described, value: &Arc<TransactionMetadata>) -> Described {
    let mut topics: Vec<TopicData> = Vec::new();
    for partition in &value.partitions {
        match topics.last_mut().filter(|last| **last.topic == *partition.topic) {
            Some(last) => last.partitions.push(partition.partition),
            None => topics.push(
                TopicData::default()
                    .with_topic(TopicName(text(&partition.topic)))
                    .with_partitions(vec![partition.partition]),
            ),
        }
    }
    response
        .with_producer_id(value.producer.id.into())
        .with_producer_epoch(value.producer.epoch)
        .with_transaction_state(text(value.state.name()))
        .with_transaction_timeout_ms(value.timeout_ms)
        .with_transaction_start_time_ms(value.start_ms)
        .with_topics(topics)
}
