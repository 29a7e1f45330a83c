//! The client side of a fetch session (`FetchSessionHandler`).

use std::ops::Bound;

use super::{INITIAL_EPOCH, NO_SESSION, SessionId, next_epoch};
use crate::collections::{VecMap, VecSet};
use crate::replica::PartitionKey;
use crate::wire::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use crate::wire::messages::fetch_response::PartitionData;
use crate::wire::messages::{FetchRequest, FetchResponse};
use crate::wire::{ErrorCode, NO_ERROR};

/// One partition: the entry wanted for the next fetch, and the entry last sent to the server.
#[derive(Debug, Default)]
struct Entry {
    wanted: Option<FetchPartition>,
    sent: Option<FetchPartition>,
}

/// The client's record of one server's fetch session, which lets a fetch list only the partitions that
/// changed.
///
/// Only one fetch may be in flight: nothing is sent between [`FetchSessionHandler::build_request`] and the
/// response.
#[derive(Debug, Default)]
pub struct FetchSessionHandler {
    id: SessionId,
    /// The session epoch of the in-flight fetch, or of the next one.
    epoch: i32,
    partitions: VecMap<PartitionKey, Entry>,
    wanted: usize,
    changed: VecSet<PartitionKey>,
    /// The last partition that returned records. For fairness, a full fetch starts after it.
    last_served: Option<PartitionKey>,
}

impl FetchSessionHandler {
    /// Sets the partition's entry for subsequent fetches. `None` removes the partition.
    pub fn set_partition(&mut self, key: PartitionKey, requested: Option<FetchPartition>) {
        if self.partitions.get(&key).and_then(|entry| entry.wanted.as_ref()) == requested.as_ref() {
            return;
        }
        let entry = self.partitions.entry(key).or_default();
        self.wanted += usize::from(requested.is_some());
        self.wanted -= usize::from(entry.wanted.is_some());
        entry.wanted = requested;
        self.changed.insert(key);
    }

    /// Returns the partitions to fetch, with their entries.
    pub fn wanted(&self) -> impl Iterator<Item = (&PartitionKey, &FetchPartition)> {
        self.partitions.iter().filter_map(|(key, entry)| Some((key, entry.wanted.as_ref()?)))
    }

    /// Returns whether there are no partitions to fetch.
    pub fn is_idle(&self) -> bool {
        self.wanted == 0
    }

    /// Returns the session id and epoch of the in-flight fetch, or of the next one.
    pub fn position(&self) -> (SessionId, i32) {
        (self.id, self.epoch)
    }

    /// Fills in the session id, session epoch and partitions of a request that is about to be sent.
    pub fn build_request(&mut self, request: FetchRequest) -> FetchRequest {
        let request = request.with_session_id(self.id).with_session_epoch(self.epoch);
        let changed = std::mem::take(&mut self.changed);
        if self.epoch == INITIAL_EPOCH {
            self.partitions.retain(|_, entry| {
                entry.sent.clone_from(&entry.wanted);
                entry.wanted.is_some()
            });
            return request.with_topics(self.all_round_robin());
        }
        let mut topics = Vec::new();
        let mut forgotten = Vec::new();
        for key in changed {
            let Some(entry) = self.partitions.get_mut(&key) else { continue };
            match &entry.wanted {
                Some(wanted) if entry.sent.as_ref() == Some(wanted) => {}
                Some(wanted) => {
                    add_topic(&mut topics, &key, wanted.clone());
                    entry.sent = Some(wanted.clone());
                }
                None => {
                    if entry.sent.is_some() {
                        add_forgotten(&mut forgotten, &key);
                    }
                    self.partitions.remove(&key);
                }
            }
        }
        request.with_topics(topics).with_forgotten_topics_data(forgotten)
    }

    fn all_round_robin(&self) -> Vec<FetchTopic> {
        let mut topics = Vec::new();
        let (behind, rest) = match self.last_served {
            Some(last) => ((Bound::Excluded(last), Bound::Unbounded), Some(..=last)),
            None => ((Bound::Unbounded, Bound::Unbounded), None),
        };
        let rest = rest.map(|rest| self.partitions.range(rest)).into_iter().flatten();
        for (key, entry) in self.partitions.range(behind).chain(rest) {
            if let Some(wanted) = &entry.wanted {
                add_topic(&mut topics, key, wanted.clone());
            }
        }
        topics
    }

    /// Updates the session from a response. Returns false if the response must be discarded, in which case
    /// the next fetch is a full fetch. Partitions omitted from an incremental response are unchanged.
    pub fn handle_response(&mut self, response: &FetchResponse) -> bool {
        if response.error_code != NO_ERROR {
            if response.error_code == ErrorCode::FetchSessionIdNotFound.code() {
                self.id = NO_SESSION;
            }
            self.epoch = INITIAL_EPOCH;
            return false;
        }
        let is_full = self.epoch == INITIAL_EPOCH;
        let mut known = 0;
        let mut unknown = 0;
        for (key, data) in partitions(response) {
            let is_known = self.partitions.get(&key).is_some_and(|entry| entry.sent.is_some());
            *if is_known { &mut known } else { &mut unknown } += 1;
            if data.records.as_ref().is_some_and(|records| !records.is_empty()) {
                self.last_served = Some(key);
            }
        }
        let sent = || self.partitions.values().filter(|entry| entry.sent.is_some()).count();
        if unknown > 0 || (is_full && known < sent()) {
            self.id = if is_full { NO_SESSION } else { self.id };
            self.epoch = INITIAL_EPOCH;
            return false;
        }
        (self.id, self.epoch) = match response.session_id {
            NO_SESSION => (NO_SESSION, INITIAL_EPOCH),
            id => (id, next_epoch(self.epoch)),
        };
        true
    }

    /// Handles a fetch that got no response. The server may or may not have processed it, so the next fetch
    /// is a full fetch that closes the session.
    pub fn handle_error(&mut self) {
        self.epoch = INITIAL_EPOCH;
    }
}

/// Iterates over the partitions of a response.
fn partitions(response: &FetchResponse) -> impl Iterator<Item = (PartitionKey, &PartitionData)> {
    response
        .responses
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|data| ((topic.topic_id, data.partition_index), data)))
}

fn add_topic(topics: &mut Vec<FetchTopic>, key: &PartitionKey, requested: FetchPartition) {
    match topics.last_mut().filter(|topic| topic.topic_id == key.0) {
        Some(topic) => topic.partitions.push(requested),
        None => topics.push(FetchTopic::default().with_topic_id(key.0).with_partitions(vec![requested])),
    }
}

fn add_forgotten(topics: &mut Vec<ForgottenTopic>, key: &PartitionKey) {
    match topics.last_mut().filter(|topic| topic.topic_id == key.0) {
        Some(topic) => topic.partitions.push(key.1),
        None => topics.push(ForgottenTopic::default().with_topic_id(key.0).with_partitions(vec![key.1])),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Uuid;
    use crate::wire::messages::fetch_response::FetchableTopicResponse;

    const A: PartitionKey = (Uuid::from_u128(7), 0);
    const B: PartitionKey = (Uuid::from_u128(7), 1);

    fn at(key: PartitionKey, offset: i64) -> Option<FetchPartition> {
        Some(FetchPartition::default().with_partition(key.1).with_fetch_offset(offset))
    }

    /// Builds the next fetch and returns its session id, epoch, requested partitions and forgotten
    /// partitions.
    fn next(handler: &mut FetchSessionHandler) -> (i32, i32, Vec<(i32, i64)>, Vec<i32>) {
        let request = handler.build_request(FetchRequest::default());
        let requested = request.topics.iter().flat_map(|topic| &topic.partitions);
        let forgotten = request.forgotten_topics_data.iter().flat_map(|topic| topic.partitions.clone());
        (
            request.session_id,
            request.session_epoch,
            requested.map(|requested| (requested.partition, requested.fetch_offset)).collect(),
            forgotten.collect(),
        )
    }

    fn response_with(session_id: i32, partitions: &[PartitionKey]) -> FetchResponse {
        let data = partitions.iter().map(|key| PartitionData::default().with_partition_index(key.1));
        let topic = FetchableTopicResponse::default().with_topic_id(A.0).with_partitions(data.collect());
        FetchResponse::default().with_session_id(session_id).with_responses(vec![topic])
    }

    /// A handler whose session 9 holds A and B.
    fn begun() -> FetchSessionHandler {
        let mut handler = FetchSessionHandler::default();
        handler.set_partition(A, at(A, 5));
        handler.set_partition(B, at(B, 3));
        assert_eq!(next(&mut handler), (0, 0, vec![(0, 5), (1, 3)], vec![]));
        assert!(handler.handle_response(&response_with(9, &[A, B])));
        handler
    }

    #[test]
    fn incremental_fetch_lists_only_changes() {
        let mut handler = begun();
        handler.set_partition(A, at(A, 6));
        handler.set_partition(B, at(B, 3));
        assert_eq!(next(&mut handler), (9, 1, vec![(0, 6)], vec![]));
        assert!(handler.handle_response(&response_with(9, &[])));
        handler.set_partition(B, None);
        assert_eq!(next(&mut handler), (9, 2, vec![], vec![1]));
        assert!(handler.handle_response(&response_with(9, &[A])));
        assert_eq!(next(&mut handler), (9, 3, vec![], vec![]));
    }

    #[test]
    fn full_fetches_continue_if_the_server_creates_no_session() {
        let mut handler = begun();
        next(&mut handler);
        assert!(handler.handle_response(&response_with(0, &[])));
        assert_eq!(next(&mut handler), (0, 0, vec![(0, 5), (1, 3)], vec![]));
    }

    #[test]
    fn session_errors_cause_a_full_fetch_that_closes_any_existing_session() {
        for (error, id) in [(ErrorCode::FetchSessionIdNotFound, 0), (ErrorCode::InvalidFetchSessionEpoch, 9)]
        {
            let mut handler = begun();
            next(&mut handler);
            assert!(!handler.handle_response(&response_with(9, &[]).with_error_code(error.code())));
            assert_eq!(next(&mut handler), (id, 0, vec![(0, 5), (1, 3)], vec![]));
        }
        let mut handler = begun();
        next(&mut handler);
        handler.handle_error();
        assert_eq!(next(&mut handler), (9, 0, vec![(0, 5), (1, 3)], vec![]));
    }

    #[test]
    fn response_with_extra_or_missing_partitions_is_discarded() {
        let mut handler = begun();
        handler.set_partition(B, None);
        next(&mut handler);
        assert!(!handler.handle_response(&response_with(9, &[B])), "B was forgotten");
        assert_eq!(next(&mut handler), (9, 0, vec![(0, 5)], vec![]));
        assert!(!handler.handle_response(&response_with(10, &[])), "A is missing");
        assert_eq!(next(&mut handler).1, 0);
    }

    #[test]
    fn full_fetch_starts_after_the_last_served_partition() {
        let mut handler = begun();
        next(&mut handler);
        let mut served = response_with(0, &[A]);
        served.responses[0].partitions[0].records = Some(bytes::Bytes::from_static(b"x"));
        assert!(handler.handle_response(&served));
        assert_eq!(next(&mut handler).2, [(1, 3), (0, 5)]);
    }
}
