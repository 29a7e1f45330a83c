//! Broker registration, heartbeats, and fencing of brokers whose session expires.

use super::elections::{on_broker_down, on_broker_unfenced, on_unclean_shutdown};
use super::sessions::Sessions;
use super::{ControllerContext, ControllerResult, migration};
use crate::defects::Defect;
use crate::ids::{BrokerEpoch, NodeId, Offset};
use crate::metadata::{
    BrokerRegistration, BrokerRegistrationChangeRecord, Endpoint, MetadataImage, MetadataRecord,
    RegisterBrokerRecord, SupportedLevels,
};
use crate::time::Instant;
use crate::wire::messages::{
    BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerRegistrationRequest, BrokerRegistrationResponse,
};
use crate::wire::{ErrorCode, NO_ERROR};

/// The cluster state against which a broker registration is validated.
#[derive(Debug)]
pub(super) struct Cluster<'a> {
    pub(super) id: &'a str,
    pub(super) context: ControllerContext<'a>,
    pub(super) sessions: &'a Sessions,
}

/// The result of a BrokerRegistration request. The session of the broker in `registered` starts once the
/// records are written.
#[derive(Debug)]
pub(super) struct RegistrationResult {
    pub(super) result: ControllerResult,
    pub(super) registered: Option<(NodeId, BrokerEpoch)>,
}

/// Returns the broker's registration if it has the given broker epoch. Fails with STALE_BROKER_EPOCH if the
/// broker is not registered or has another epoch.
pub(super) fn check_broker_epoch(
    image: &MetadataImage,
    broker: NodeId,
    epoch: BrokerEpoch,
) -> Result<&BrokerRegistration, ErrorCode> {
    image.broker(broker).filter(|b| b.broker_epoch == epoch).ok_or(ErrorCode::StaleBrokerEpoch)
}

/// Handles a BrokerRegistration request. `next_offset` is the offset of the next record in the metadata log.
/// Source: CTL-2, KIP-631.
///
/// A new incarnation is rejected while the previous incarnation's session is valid. Otherwise the previous
/// one is first removed from every ISR, as if it had been fenced, and the new one starts fenced with a new
/// broker epoch. A request from the same incarnation only amends the registration and keeps the epoch.
///
/// After an unclean shutdown the broker may have lost the tails of its logs, so it is also removed from every
/// ELR. A shutdown counts as clean if the broker sends its previous broker epoch, read from the
/// clean-shutdown file (KIP-966). A broker that was unregistered in the meantime cannot prove a clean
/// shutdown. Without ELR the two cases are the same: the last member of an ISR stays in it (CTL-6).
///
/// Differs from Kafka: the broker epoch is the offset of the registration record itself. In Kafka it is the
/// offset of the first record of the batch, which is lower if the broker has ISRs to leave. Both increase
/// with every registration.
pub(super) fn register(
    cluster: &Cluster<'_>,
    next_offset: Offset,
    request: &BrokerRegistrationRequest,
    now: Instant,
) -> RegistrationResult {
    let reject = |code: ErrorCode| RegistrationResult {
        result: ControllerResult {
            records: Vec::new(),
            response: BrokerRegistrationResponse::default()
                .with_error_code(code.code())
                .with_broker_epoch(-1)
                .into(),
        },
        registered: None,
    };
    if request.cluster_id.as_str() != cluster.id {
        return reject(ErrorCode::InconsistentClusterId);
    }
    if !migration::allows_registration(cluster.context.image, request) {
        return reject(ErrorCode::BrokerIdNotRegistered);
    }
    let id = NodeId(request.broker_id.0);
    let existing = cluster.context.image.broker(id);
    let same = existing.filter(|b| b.incarnation_id == request.incarnation_id);
    let skips_fencing = cluster.context.defects.has(Defect::RegisterWithoutFencing);
    let is_new = same.is_none() && !skips_fencing;
    let replaced = if is_new { existing } else { None };
    let outlasts_fencing = cluster.context.settings.release.behaviour().session_outlasts_fencing;
    let alive = replaced.filter(|old| outlasts_fencing || !old.fenced);
    if alive.is_some_and(|old| cluster.sessions.is_valid(id, old.broker_epoch, now)) {
        return reject(ErrorCode::DuplicateBrokerRegistration);
    }
    let mut records = match replaced {
        Some(old) if old.broker_epoch == request.previous_broker_epoch => on_broker_down(cluster.context, id),
        _ => {
            if is_new {
                on_unclean_shutdown(cluster.context, id)
            } else {
                Vec::new()
            }
        }
    };
    let broker_epoch = same.map_or(next_offset + records.len() as i64, |b| b.broker_epoch);
    let mut record = register_record(request, broker_epoch);
    if let Some(same) = same {
        record.fenced = same.fenced;
        record.in_controlled_shutdown = same.in_controlled_shutdown;
    }
    records.push(record.into());
    RegistrationResult {
        result: ControllerResult {
            records,
            response: BrokerRegistrationResponse::default()
                .with_error_code(NO_ERROR)
                .with_broker_epoch(broker_epoch)
                .into(),
        },
        registered: Some((id, broker_epoch)),
    }
}

fn register_record(request: &BrokerRegistrationRequest, broker_epoch: BrokerEpoch) -> RegisterBrokerRecord {
    RegisterBrokerRecord {
        broker_id: NodeId(request.broker_id.0),
        is_migrating_zk_broker: request.is_migrating_zk_broker,
        incarnation_id: request.incarnation_id,
        broker_epoch,
        endpoints: request
            .listeners
            .iter()
            .map(|l| Endpoint {
                name: l.name.to_string(),
                host: l.host.as_str().into(),
                port: l.port,
                security_protocol: l.security_protocol,
            })
            .collect(),
        features: request
            .features
            .iter()
            .map(|f| {
                let levels = SupportedLevels { min: f.min_supported_version, max: f.max_supported_version };
                (f.name.to_string(), levels)
            })
            .collect(),
        rack: request.rack.as_ref().map(|r| r.to_string()).filter(|r| !r.is_empty()),
        fenced: true,
        in_controlled_shutdown: false,
        log_dirs: request.log_dirs.clone(),
        cordoned_log_dirs: Vec::new(),
    }
}

/// The lifecycle state of a registered broker, as tracked by the controller (`BrokerControlState`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum BrokerState {
    /// The broker is fenced and cannot lead partitions.
    Fenced,
    /// The broker is active and can lead partitions.
    Unfenced,
    /// The broker is shutting down, and its leaderships are being moved to other brokers.
    ControlledShutdown,
    /// The broker may shut down immediately.
    ShutdownNow,
}

/// The result of a BrokerHeartbeat request. `next` is `None` if the request was rejected.
#[derive(Debug)]
pub(super) struct HeartbeatResult {
    pub(super) result: ControllerResult,
    pub(super) broker: NodeId,
    pub(super) next: Option<BrokerState>,
}

/// Handles a BrokerHeartbeat request. Error in the response: STALE_BROKER_EPOCH. Source: CTL-3, KIP-631.
pub(super) fn heartbeat(
    context: ControllerContext<'_>,
    sessions: &Sessions,
    request: &BrokerHeartbeatRequest,
) -> HeartbeatResult {
    let id = NodeId(request.broker_id.0);
    let broker = match check_broker_epoch(context.image, id, request.broker_epoch) {
        Ok(broker) => broker,
        Err(code) => {
            let response = BrokerHeartbeatResponse::default().with_error_code(code.code());
            let result = ControllerResult { records: Vec::new(), response: response.into() };
            return HeartbeatResult { result, broker: id, next: None };
        }
    };
    let next = next_state(context.image, sessions, broker, request);
    let response = BrokerHeartbeatResponse::default()
        .with_error_code(NO_ERROR)
        .with_is_caught_up(request.current_metadata_offset >= broker.registration_offset)
        .with_is_fenced(matches!(next, BrokerState::Fenced | BrokerState::ShutdownNow))
        .with_should_shut_down(next == BrokerState::ShutdownNow);
    let records = transition(context, broker, next);
    HeartbeatResult {
        result: ControllerResult { records, response: response.into() },
        broker: id,
        next: Some(next),
    }
}

/// Returns the broker's state after this heartbeat (`BrokerHeartbeatManager.calculateNextBrokerState`).
fn next_state(
    image: &MetadataImage,
    sessions: &Sessions,
    broker: &BrokerRegistration,
    request: &BrokerHeartbeatRequest,
) -> BrokerState {
    let leads = || image.partitions().any(|(_, _, p)| p.leader == Some(broker.id));
    if let Some(shutdown_offset) = sessions.shutdown_offset(broker.id) {
        let is_propagated = shutdown_offset <= sessions.lowest_active_offset(image);
        return if !leads() && is_propagated {
            BrokerState::ShutdownNow
        } else {
            BrokerState::ControlledShutdown
        };
    }
    match (broker.fenced, request.want_fence, request.want_shut_down) {
        (true, _, true) | (false, true, true) => BrokerState::ShutdownNow,
        (true, true, false) | (false, true, false) => BrokerState::Fenced,
        (true, false, false) if request.current_metadata_offset < broker.registration_offset => {
            BrokerState::Fenced
        }
        (true, false, false) | (false, false, false) => BrokerState::Unfenced,
        (false, false, true) if leads() => BrokerState::ControlledShutdown,
        (false, false, true) => BrokerState::ShutdownNow,
    }
}

/// Returns the records that move the broker to state `next`, or none if it is already in that state.
fn transition(
    context: ControllerContext<'_>,
    broker: &BrokerRegistration,
    next: BrokerState,
) -> Vec<MetadataRecord> {
    let id = broker.id;
    let epoch = broker.broker_epoch;
    match next {
        BrokerState::Fenced | BrokerState::ShutdownNow if !broker.fenced => fence(context, broker),
        BrokerState::Unfenced if broker.fenced => {
            let mut records = vec![BrokerRegistrationChangeRecord::fenced(id, epoch, false).into()];
            records.extend(on_broker_unfenced(context, id));
            records
        }
        BrokerState::ControlledShutdown => {
            let mut records = Vec::new();
            if !broker.in_controlled_shutdown {
                records.push(BrokerRegistrationChangeRecord::controlled_shutdown(id, epoch).into());
            }
            records.extend(on_broker_down(context, id));
            records
        }
        BrokerState::Fenced | BrokerState::ShutdownNow | BrokerState::Unfenced => Vec::new(),
    }
}

fn fence(context: ControllerContext<'_>, broker: &BrokerRegistration) -> Vec<MetadataRecord> {
    let mut records = on_broker_down(context, broker.id);
    records.push(BrokerRegistrationChangeRecord::fenced(broker.id, broker.broker_epoch, true).into());
    records
}

/// Returns the records that fence a broker whose session expired, or none if it is already fenced or has
/// re-registered.
pub(super) fn fence_expired(
    context: ControllerContext<'_>,
    broker: NodeId,
    epoch: BrokerEpoch,
) -> Vec<MetadataRecord> {
    match check_broker_epoch(context.image, broker, epoch) {
        Ok(broker) if !broker.fenced => fence(context, broker),
        _ => Vec::new(),
    }
}
