//! Serving Fetch (KIP-595) and FetchSnapshot (KIP-630) for the metadata log: request validation and long
//! polling.

use super::fetch_messages::{FetchOutcome, ReplicaFetch, fetch_response, read_fetch_request, with_endpoint};
use super::snapshot_messages::{SnapshotChunk, SnapshotFetch, read_snapshot_request, snapshot_response};
use super::state::{HeldOutputs, RaftState};
use super::timing::MAX_FETCH_SIZE_BYTES;
use super::{Leadership, RaftError};
use crate::collections::VecMap;
use crate::idle::IdleTimers;
use crate::ids::{LeaderEpoch, NodeId, Offset};
use crate::io::Disk;
use crate::rpc::ReplyTo;
use crate::time::Instant;
use crate::wire::ErrorCode;
use crate::wire::messages::{
    BrokerId, FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse,
};

/// Validates and parses a Fetch request.
///
/// # Errors
///
/// Returns the error response if the request is invalid or this node is not the leader of the request's
/// epoch. It includes the leader's endpoint if the sender may not know it.
pub fn validate_fetch(
    request: &FetchRequest,
    at: Leadership,
    state: &RaftState,
) -> Result<ReplicaFetch, Box<FetchResponse>> {
    let refuse = |error: ErrorCode| Box::new(FetchResponse::default().with_error_code(error.code()));
    if let Some(error) = state.recipient_error(request.cluster_id.as_ref(), BrokerId(-1)) {
        return Err(refuse(error));
    }
    let fetch = read_fetch_request(request).ok_or_else(|| refuse(ErrorCode::InvalidRequest))?;
    let Some(error) = fetch_error(fetch.epoch, at, state.me) else { return Ok(fetch) };
    let refusal = fetch_response(FetchOutcome::Refused(error), at, None);
    Err(Box::new(match state.leader_endpoint_hint(at) {
        Some((leader, address)) => with_endpoint(refusal, leader, address),
        None => refusal,
    }))
}

/// Returns the error for a fetch from another epoch or sent to a non-leader. A leader does not step down for
/// a fetch with a higher epoch: it learns of that epoch from a Vote request or from its successor.
fn fetch_error(epoch: LeaderEpoch, at: Leadership, me: NodeId) -> Option<ErrorCode> {
    if epoch < at.epoch {
        Some(ErrorCode::FencedLeaderEpoch)
    } else if epoch > at.epoch {
        Some(ErrorCode::UnknownLeaderEpoch)
    } else if at.leader != Some(me) {
        Some(ErrorCode::NotLeaderOrFollower)
    } else {
        None
    }
}

/// Builds the response to a FetchSnapshot request. Also returns the replica's id if a chunk was served.
///
/// # Errors
///
/// Returns any disk error.
pub fn handle_fetch_snapshot(
    request: &FetchSnapshotRequest,
    at: Leadership,
    state: &RaftState,
    disk: &dyn Disk,
) -> Result<(FetchSnapshotResponse, Option<NodeId>), RaftError> {
    let refuse =
        |error: ErrorCode| Ok((FetchSnapshotResponse::default().with_error_code(error.code()), None));
    if let Some(error) = state.recipient_error(request.cluster_id.as_ref(), BrokerId(-1)) {
        return refuse(error);
    }
    let Some(fetch) = read_snapshot_request(request) else { return refuse(ErrorCode::InvalidRequest) };
    let outcome = match fetch_error(fetch.epoch, at, state.me) {
        Some(error) => Err(error),
        None => snapshot_chunk(&fetch, state, disk)?,
    };
    let served = outcome.is_ok().then_some(fetch.replica);
    Ok((snapshot_response(outcome, at), served))
}

fn snapshot_chunk(
    fetch: &SnapshotFetch,
    state: &RaftState,
    disk: &dyn Disk,
) -> Result<Result<SnapshotChunk, ErrorCode>, RaftError> {
    let Some(file) = state.log.snapshots().read(fetch.id, disk)? else {
        return Ok(Err(ErrorCode::SnapshotNotFound));
    };
    let position = usize::try_from(fetch.position).ok().filter(|at| *at < file.len());
    let Some(position) = position else { return Ok(Err(ErrorCode::PositionOutOfRange)) };
    let wanted = usize::try_from(fetch.max_bytes.min(MAX_FETCH_SIZE_BYTES)).unwrap_or(0);
    let end = position.saturating_add(wanted).min(file.len());
    Ok(Ok(SnapshotChunk {
        id: fetch.id,
        size: file.len() as i64,
        position: fetch.position,
        bytes: file.slice(position..end),
    }))
}

/// A Fetch request that waits for new records or a new high watermark, for at most `MAX_FETCH_WAIT`.
#[derive(Debug, Clone)]
struct ParkedFetch {
    to: ReplyTo,
    fetch: ReplicaFetch,
    /// The time at which to respond even if there is nothing new.
    deadline: Instant,
}

/// The leader's waiting Fetch requests. The `high_watermark` argument of its methods is the one that the
/// leader exposes.
#[derive(Debug, Clone, Default)]
pub struct FetchPurgatory {
    parked: Vec<ParkedFetch>,
    /// The high watermark last sent to each replica.
    sent_high_watermarks: VecMap<NodeId, Option<Offset>>,
}

impl FetchPurgatory {
    /// Responds to a fetch from a replica whose log is a prefix of the leader's, or parks it if there is
    /// nothing new.
    ///
    /// # Errors
    ///
    /// Returns any disk error.
    pub fn complete_or_park(
        &mut self,
        to: ReplyTo,
        fetch: ReplicaFetch,
        high_watermark: Option<Offset>,
        state: &mut RaftState,
        now: Instant,
        disk: &dyn Disk,
    ) -> Result<(), RaftError> {
        let deadline = now + fetch.max_wait;
        self.try_complete(ParkedFetch { to, fetch, deadline }, high_watermark, state, now, disk)
    }

    /// Completes the parked fetches for which there is something new, or whose wait has expired.
    ///
    /// # Errors
    ///
    /// Returns any disk error.
    pub fn complete_ready(
        &mut self,
        high_watermark: Option<Offset>,
        state: &mut RaftState,
        now: Instant,
        disk: &dyn Disk,
    ) -> Result<(), RaftError> {
        let parked = std::mem::take(&mut self.parked);
        parked.into_iter().try_for_each(|parked| self.try_complete(parked, high_watermark, state, now, disk))
    }

    /// Responds to a fetch if its wait has expired, there are new records, or the replica's high watermark is
    /// stale. Otherwise parks it.
    ///
    /// The last condition is KIP-1166: followers learn of a commit immediately instead of with the next
    /// record or timeout, so less has to be committed again after a failover. A replica that does not send
    /// its high watermark (before v18) is assumed to know the one last sent to it. If that response was lost,
    /// it learns it from the next one.
    fn try_complete(
        &mut self,
        parked: ParkedFetch,
        high_watermark: Option<Offset>,
        state: &mut RaftState,
        now: Instant,
        disk: &dyn Disk,
    ) -> Result<(), RaftError> {
        let fetch = &parked.fetch;
        let follower_high_watermark =
            fetch.high_watermark.or_else(|| self.sent_high_watermarks.get(&fetch.replica).copied().flatten());
        if parked.deadline <= now
            || fetch.offset < state.log.end()
            || follower_high_watermark < high_watermark
        {
            let records =
                state.log.read(fetch.offset, usize::try_from(fetch.max_bytes).unwrap_or(0), disk)?;
            self.reply(parked.to, fetch, FetchOutcome::Records(records), high_watermark, state);
        } else {
            self.parked.push(parked);
        }
        Ok(())
    }

    /// Responds to a fetch immediately.
    pub fn reply(
        &mut self,
        to: ReplyTo,
        fetch: &ReplicaFetch,
        reply: FetchOutcome,
        high_watermark: Option<Offset>,
        state: &mut RaftState,
    ) {
        self.sent_high_watermarks.insert(fetch.replica, high_watermark);
        let response = fetch_response(reply, state.recorded_leadership(), high_watermark);
        state.held.reply(to, response);
    }

    /// Returns when the first parked fetch expires.
    pub fn next_deadline(&self) -> Option<Instant> {
        self.parked.iter().map(|parked| parked.deadline).min()
    }

    /// Lists the deadline of each parked fetch.
    pub fn idle_timers(&mut self, idle: &mut IdleTimers) {
        for parked in &mut self.parked {
            idle.timer(&mut parked.deadline);
        }
    }

    /// Fails all parked fetches with NOT_LEADER_OR_FOLLOWER, because this node is no longer the leader.
    pub fn fail_all(self, at: Leadership, held: &mut HeldOutputs) {
        for parked in self.parked {
            held.reply(
                parked.to,
                fetch_response(FetchOutcome::Refused(ErrorCode::NotLeaderOrFollower), at, None),
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::Harness;
    use super::*;
    use bytes::Bytes;

    fn error(code: ErrorCode) -> Option<i16> {
        Some(code.code())
    }

    #[test]
    fn only_replicas_of_the_same_epoch_are_served() {
        let mut harness = Harness::new(1);
        let follower_error = harness.fetch(2, 0, 0, 0).map(|f| f.head.error);
        assert_eq!(follower_error, error(ErrorCode::NotLeaderOrFollower));
        let epoch = harness.elect();
        let mut code = |e| harness.fetch(2, e, 0, 0).map(|f| f.head.error);
        assert_eq!(code(epoch - 1), error(ErrorCode::FencedLeaderEpoch));
        assert_eq!(code(epoch + 1), error(ErrorCode::UnknownLeaderEpoch));
        assert_eq!(code(epoch), Some(0));
        assert!(harness.raft.is_leader(), "a higher epoch in a fetch does not make the leader step down");
    }

    #[test]
    fn a_diverging_replica_gets_the_diverging_epoch_and_is_not_counted() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        let response = harness.fetch(2, epoch, 1, epoch - 1).unwrap();
        assert_eq!((response.diverging, response.records.is_empty()), (Some((epoch - 1, 0)), true));
        assert_eq!(harness.fetch(2, epoch, 7, epoch).unwrap().diverging, Some((epoch, 1)));
        assert_eq!(harness.raft.high_watermark(), 0);
        assert_eq!(harness.fetch(2, epoch, 1, epoch).unwrap().diverging, None);
        assert_eq!(harness.raft.high_watermark(), 1);
    }

    #[test]
    fn a_leader_shows_no_high_watermark_before_its_first_record_is_committed() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        assert_eq!(harness.fetch(3, epoch, 0, 0).unwrap().high_watermark, None);
        assert_eq!(harness.fetch(2, epoch, 1, epoch).unwrap().high_watermark, Some(1));
    }

    #[test]
    fn a_fetch_at_the_log_end_waits_for_records() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        harness.fetch(2, epoch, 1, epoch);
        assert_eq!(harness.fetch(2, epoch, 1, epoch), None, "parked");
        let now = harness.now;
        assert_eq!(harness.raft.append(epoch, vec![Bytes::from_static(b"v")], now), Ok(1));
        let list = harness.tick();
        assert!(list.iter().any(|o| matches!(o, crate::rpc::Outgoing::Reply { .. })), "{list:?}");
    }

    #[test]
    fn a_parked_fetch_completes_at_max_wait_or_when_the_leader_steps_down() {
        let mut harness = Harness::new(1);
        let epoch = harness.elect();
        harness.fetch(2, epoch, 1, epoch);
        assert_eq!(harness.fetch(2, epoch, 1, epoch), None);
        let parked_at = harness.now;
        let responses = |list: &[crate::rpc::Outgoing]| {
            list.iter().any(|o| matches!(o, crate::rpc::Outgoing::Reply { .. }))
        };
        while !responses(&harness.tick()) {}
        assert_eq!(harness.now.saturating_since(parked_at).as_millis(), 500);
        assert_eq!(harness.fetch(2, epoch, 1, epoch), None);
        let now = harness.now;
        let mut out = crate::rpc::Outbox::default();
        harness.raft.resign(now, &mut harness.disk, &mut out);
        assert!(responses(&out.list));
    }
}
