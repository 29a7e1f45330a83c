//! Allocation of producer id blocks to brokers.

use super::ControllerResult;
use super::brokers::check_broker_epoch;
use crate::ids::NodeId;
use crate::metadata::{MetadataImage, ProducerIdsRecord};
use crate::wire::NO_ERROR;
use crate::wire::messages::{AllocateProducerIdsRequest, AllocateProducerIdsResponse, ProducerId};

/// The number of producer ids in a block allocated to a broker (`ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`,
/// KIP-730).
pub const PRODUCER_ID_BLOCK: i32 = 1000;

/// Allocates the next block of producer ids to a broker. No block is handed out twice: each is computed from
/// the uncommitted image, and the response is sent only once it is committed. Error in the response:
/// STALE_BROKER_EPOCH. Source: IDM-5.
pub(super) fn allocate_producer_ids(
    image: &MetadataImage,
    request: &AllocateProducerIdsRequest,
) -> ControllerResult {
    let broker_id = NodeId(request.broker_id.0);
    if let Err(code) = check_broker_epoch(image, broker_id, request.broker_epoch) {
        let response = AllocateProducerIdsResponse::default().with_error_code(code.code());
        return ControllerResult { records: Vec::new(), response: response.into() };
    }
    let first = image.next_producer_id;
    let next_producer_id = first + i64::from(PRODUCER_ID_BLOCK);
    let record = ProducerIdsRecord { broker_id, broker_epoch: request.broker_epoch, next_producer_id };
    let response = AllocateProducerIdsResponse::default()
        .with_error_code(NO_ERROR)
        .with_producer_id_start(ProducerId(first))
        .with_producer_id_len(PRODUCER_ID_BLOCK);
    ControllerResult { records: vec![record.into()], response: response.into() }
}
