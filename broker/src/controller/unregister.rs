//! UnregisterBroker: permanently removes a broker from the cluster (KIP-500).

use super::elections::on_broker_down;
use super::{ControllerContext, ControllerResult};
use crate::ids::NodeId;
use crate::metadata::UnregisterBrokerRecord;
use crate::wire::messages::{UnregisterBrokerRequest, UnregisterBrokerResponse};
use crate::wire::{ErrorCode, StrBytes};

/// Handles an UnregisterBroker request: removes the broker from every ISR, then deletes its registration. Its
/// replicas stay assigned to it. Error: BROKER_ID_NOT_REGISTERED. Source:
/// `QuorumController.unregisterBroker`, `handleBrokerUnregistered`.
pub(super) fn unregister_broker(
    context: ControllerContext<'_>,
    request: &UnregisterBrokerRequest,
) -> ControllerResult {
    let id = NodeId(request.broker_id.0);
    let Some(broker) = context.image.broker(id) else {
        let message = StrBytes::from_string(format!("Broker ID {id} is not currently registered"));
        let response = UnregisterBrokerResponse::default()
            .with_error_code(ErrorCode::BrokerIdNotRegistered.code())
            .with_error_message(Some(message));
        return ControllerResult { records: Vec::new(), response: response.into() };
    };
    let mut records = on_broker_down(context, id);
    records.push(UnregisterBrokerRecord { broker_id: id, broker_epoch: broker.broker_epoch }.into());
    let response = UnregisterBrokerResponse::default().with_error_message(None);
    ControllerResult { records, response: response.into() }
}
