//! Generates faults that respond to requests with an error code.

use broker::wire::{ApiKey, ErrorCode};
use scenarios::model::{ErrorFault, Fault, FaultAction, KafkaError, Micros, Trigger};

use super::rng::SimRng;
use crate::client::measured_errors;
use crate::history::error_name;
use crate::language::request;

/// Errors that any cluster can return, whether or not it has applied the request.
const ERRORS: [(ApiKey, ErrorCode); 8] = [
    (ApiKey::Produce, ErrorCode::RequestTimedOut),
    (ApiKey::Produce, ErrorCode::NotLeaderOrFollower),
    (ApiKey::Fetch, ErrorCode::NotLeaderOrFollower),
    (ApiKey::SyncGroup, ErrorCode::NotCoordinator),
    (ApiKey::ConsumerGroupHeartbeat, ErrorCode::NotCoordinator),
    (ApiKey::OffsetCommit, ErrorCode::CoordinatorNotAvailable),
    (ApiKey::TxnOffsetCommit, ErrorCode::CoordinatorNotAvailable),
    (ApiKey::EndTxn, ErrorCode::NotCoordinator),
];

/// Generates, for one plan in twenty, a fault that responds to requests with one of `ERRORS`.
pub(super) fn generate(rng: &mut SimRng) -> Option<Fault> {
    if !rng.one_in(20) {
        return None;
    }
    let (api, error) = rng.pick(&ERRORS);
    let action = error_action(api, error, rng);
    let trigger = Trigger::at(Micros::from_millis(rng.pick(&[0, 500, 1_500])));
    let fault = Fault::new(trigger, action, Some(Micros::from_secs(1)));
    Some(Fault { id: "answer".to_owned(), phase: Some("chaos".to_owned()), ..fault })
}

/// Generates an action with any error that the table of reactions lists for one of these kinds of client.
pub(super) fn measured(client_kinds: &[&str], rng: &mut SimRng) -> FaultAction {
    let listed: Vec<_> = client_kinds.iter().flat_map(|kind| measured_errors(kind)).collect();
    let (api, error) = rng.pick(&listed);
    error_action(api, error, rng)
}

fn error_action(api: ApiKey, error: ErrorCode, rng: &mut SimRng) -> FaultAction {
    FaultAction::Error(ErrorFault {
        request: request(api),
        code: KafkaError { name: error_name(error), code: error.code() },
        from: None,
        to: None,
        client_id: None,
        nth: rng.pick(&[None, Some(1), Some(3)]),
        applied: rng.one_in(2) && ERRORS.contains(&(api, error)),
    })
}
