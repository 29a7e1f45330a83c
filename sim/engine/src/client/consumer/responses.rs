//! Updates fetch positions from responses (`OffsetFetcher`, `FetchCollector`).

use broker::collections::{VecMap, VecSet};
use broker::defects::Defect;
use broker::ids::{LeaderEpoch, NO_EPOCH, NodeId, Offset};
use broker::time::Instant;
use broker::wire::ClientError;
use broker::wire::messages::FetchResponse;
use broker::wire::messages::fetch_response::PartitionData;
use broker::wire::{ApiKey, ErrorCode, NO_ERROR, Response};
use plan::config::OffsetReset;
use plan::history::aborted::aborted_in;
use plan::history::{HistoryEvent, PositionReason};

use super::fetcher::{Consumer, RequestedPosition};
use super::position::{Position, Stage};
use super::reader::CompletedFetch;
use crate::client::metadata::LeaderHint;
use crate::client::network::RequestFailure;
use crate::client::reactions::{ClientKind, Reaction, exit};
use crate::host::Outputs;

impl Consumer {
    pub(super) fn on_list_offsets_response(
        &mut self,
        requested: &[RequestedPosition],
        result: Result<Response, RequestFailure>,
        now: Instant,
        out: &mut Outputs,
    ) {
        let is_by_duration = matches!(self.config.auto_offset_reset, OffsetReset::ByDuration(_));
        let mut by_partition = VecMap::new();
        if let Ok(Response::ListOffsets(response)) = &result {
            by_partition
                .extend(response.topics.iter().flat_map(|t| &t.partitions).map(|p| (p.partition_index, p)));
        }
        for asked in requested {
            let keeps_position = self.keeps_position(asked.partition);
            let Some(position) = self.complete_request(asked.partition) else { continue };
            let Stage::Reset(reason) = position.stage else { continue };
            match by_partition.get(&asked.partition) {
                Some(entry)
                    if entry.error_code == NO_ERROR && keeps_position && entry.offset <= position.offset =>
                {
                    position.transition_to(Stage::Fetch);
                    self.back_off(asked.partition, now);
                }
                Some(entry) if entry.error_code == NO_ERROR && position.is_all_too_old => {
                    self.wait_for_recent_record(asked.partition, entry.offset, reason, now, out);
                }
                Some(entry) if entry.error_code == NO_ERROR && entry.offset < 0 && is_by_duration => {
                    position.is_all_too_old = true
                }
                Some(entry) if entry.error_code == NO_ERROR && entry.offset >= 0 => {
                    position.failures = 0;
                    // No epoch: nothing has been read, so there is nothing to validate (KIP-320).
                    position.move_to(entry.offset, NO_EPOCH, Some(asked.leader));
                    if self.config.auto_offset_reset == OffsetReset::Latest && !keeps_position {
                        let partition = self.topic_partition(asked.partition);
                        out.history.push(HistoryEvent::EndOffset { partition, offset: entry.offset });
                    }
                    self.record_position(asked.partition, reason, out);
                }
                entry => self.on_offset_error(
                    asked.partition,
                    ApiKey::ListOffsets,
                    entry.map(|a| a.error_code),
                    now,
                    out,
                ),
            }
            self.recheck_leader(asked.partition);
        }
    }

    /// Handles a `by_duration` reset that found no recent enough record below `offset`. The partition has no
    /// position until `request.timeout.ms` has passed, and records written meanwhile may be too old by then.
    /// Source: `OffsetFetcher.resetPositionsAsync`; seen with both protocols of 4.4.0.
    ///
    /// Differs from Kafka: in a `by_duration` reset the consumer also requests the end offset, only to record
    /// the skipped records in the history.
    fn wait_for_recent_record(
        &mut self,
        number: i32,
        offset: Offset,
        reason: PositionReason,
        now: Instant,
        out: &mut Outputs,
    ) {
        let partition = self.topic_partition(number);
        let Some(position) = self.positions.get_mut(&number) else { return };
        position.is_all_too_old = false;
        position.retry_at = now + self.config.request_timeout;
        self.retries.insert((position.retry_at, number));
        out.history.push(HistoryEvent::Positioned { partition: partition.clone(), offset, reason });
        out.history.push(HistoryEvent::CaughtUp { partition, offset });
    }

    /// Rechecks the leader, which may have changed while a request was in flight; the response is not valid
    /// for the new leader.
    fn recheck_leader(&mut self, number: i32) {
        let leader = self.cluster.metadata().leader(&self.topic_partition(number));
        if let (Some(leader), Some(position)) = (leader, self.positions.get_mut(&number)) {
            position.on_leader(leader);
        }
    }

    pub(super) fn on_epoch_end_offsets_response(
        &mut self,
        requested: &[RequestedPosition],
        result: Result<Response, RequestFailure>,
        now: Instant,
        out: &mut Outputs,
    ) {
        let mut by_partition = VecMap::new();
        if let Ok(Response::OffsetForLeaderEpoch(response)) = &result {
            by_partition.extend(response.topics.iter().flat_map(|t| &t.partitions).map(|p| (p.partition, p)));
        }
        for asked in requested {
            let Some(position) = self.complete_request(asked.partition) else { continue };
            // Ignore a response about an earlier position.
            if position.stage != Stage::Validate || position.fetch_offset() != asked.offset {
                continue;
            }
            match by_partition.get(&asked.partition) {
                Some(entry) if entry.error_code == NO_ERROR => {
                    position.failures = 0;
                    if entry.end_offset < asked.offset && !position.fetched.is_empty() {
                        // The leader lacks queued records, so the position before them is validated next.
                        position.transition_to(Stage::Validate);
                    } else if entry.end_offset < 0 || entry.leader_epoch < 0 {
                        // The leader has no epoch as old as the position's.
                        self.reset(asked.partition);
                    } else if entry.end_offset < position.offset {
                        self.handle_truncation(asked, entry.leader_epoch, entry.end_offset, out);
                    } else {
                        position.leader = Some(asked.leader);
                        position.stage = Stage::Fetch;
                    }
                }
                entry => self.on_offset_error(
                    asked.partition,
                    ApiKey::OffsetForLeaderEpoch,
                    entry.map(|a| a.error_code),
                    now,
                    out,
                ),
            }
            self.recheck_leader(asked.partition);
        }
    }

    pub(super) fn on_fetch_response(
        &mut self,
        node: NodeId,
        result: Result<Response, RequestFailure>,
        now: Instant,
        out: &mut Outputs,
    ) {
        let Some(fetch_state) = self.fetch_states.get_mut(&node) else { return };
        fetch_state.is_fetching = false;
        // A failed fetch needs no backoff of its own: the connection has one.
        let Ok(Response::Fetch(response)) = result else {
            fetch_state.session.handle_error();
            let partitions: Vec<i32> = fetch_state.requested.keys().copied().collect();
            for number in partitions {
                self.clear_preferred_replica(number);
            }
            return;
        };
        if !fetch_state.session.handle_response(&response) {
            // The session is lost, so the next fetch is a full one.
            return;
        }
        let topic_id = self.topic_id();
        let redirected = self.apply_leader_hints(&response);
        for topic in &response.responses {
            for data in &topic.partitions {
                let key = (topic.topic_id, data.partition_index);
                let Some(fetch_state) = self.fetch_states.get_mut(&node) else { continue };
                let Some(requested) = fetch_state.on_partition_response(&key) else { continue };
                if data.error_code == NO_ERROR {
                    let is_committed = self.config.is_read_committed;
                    let end = if is_committed { data.last_stable_offset } else { data.high_watermark };
                    fetch_state.ends.insert(requested.partition, end);
                }
                self.changed.insert(requested.partition);
                if Some(topic.topic_id) != topic_id || !self.is_current(&requested) {
                    continue;
                }
                match ErrorCode::try_from_code(data.error_code) {
                    None => self.on_data(&requested, data, now, out),
                    Some(error) if self.reaction(ApiKey::Fetch, error).resets => {
                        // A follower may lag behind, or have a higher log start offset than its leader.
                        if !self.clear_preferred_replica(requested.partition) {
                            self.reset_when_delivered(requested.partition);
                        }
                    }
                    Some(_) if redirected.contains(&requested.partition) => self.cluster.request_update(),
                    Some(error) => self.on_error(requested.partition, ApiKey::Fetch, error, now, out),
                }
            }
        }
        self.handle_omitted(node, out);
        for number in redirected {
            self.recheck_leader(number);
        }
    }

    /// Clears the preferred read replica, so that the partition is read from its leader. Returns whether
    /// there was one.
    fn clear_preferred_replica(&mut self, number: i32) -> bool {
        let was_preferred = self.positions.get_mut(&number).and_then(|position| position.preferred.take());
        if was_preferred.is_some() {
            self.changed.insert(number);
        }
        was_preferred.is_some()
    }

    /// Handles requested partitions that the Fetch response omits: their end offsets are unchanged.
    fn handle_omitted(&mut self, node: NodeId, out: &mut Outputs) {
        let Some(fetch_state) = self.fetch_states.get_mut(&node) else { return };
        for number in std::mem::take(&mut fetch_state.awaiting_response) {
            let Some(fetch_state) = self.fetch_states.get(&node) else { return };
            let end = fetch_state.ends.get(&number).copied();
            if fetch_state.requested.get(&number).is_some_and(|(_, requested)| self.is_current(requested)) {
                // The position may be newer than the last reported end offset.
                let position = self.positions.get_mut(&number);
                if let Some(position) = position {
                    position.end = end.unwrap_or(position.end);
                }
                self.record_caught_up(number, out);
            }
        }
    }

    /// Returns whether the position and leader are unchanged since the request was sent.
    fn is_current(&self, requested: &RequestedPosition) -> bool {
        self.positions.get(&requested.partition).is_some_and(|position| {
            position.stage == Stage::Fetch
                && position.fetch_offset() == requested.offset
                && position.leader == Some(requested.leader)
        })
    }

    /// Applies the leader hints of a Fetch response (KIP-951) and returns the partitions whose leader
    /// changed. They are fetched from the new leader without backoff.
    fn apply_leader_hints(&mut self, response: &FetchResponse) -> VecSet<i32> {
        let mut redirected = VecSet::new();
        for topic in &response.responses {
            for data in &topic.partitions {
                let leader = data.current_leader.leader_id;
                let epoch = data.current_leader.leader_epoch;
                let endpoint = response.node_endpoints.iter().find(|endpoint| endpoint.node_id == leader);
                let endpoint = endpoint.map(|endpoint| (endpoint.host.as_str(), endpoint.port));
                let Some(hint) = LeaderHint::from_response(leader.0, epoch, endpoint) else { continue };
                let partition = self.topic_partition(data.partition_index);
                if self.cluster.apply_leader_hint(&partition, topic.topic_id, &hint) {
                    redirected.insert(data.partition_index);
                }
            }
        }
        redirected
    }

    fn on_data(&mut self, asked: &RequestedPosition, data: &PartitionData, now: Instant, out: &mut Outputs) {
        let preferred = NodeId(data.preferred_read_replica.0);
        let until = now + self.config.fixed_replica_lease().unwrap_or(self.config.metadata_max_age);
        let partition = self.topic_partition(asked.partition);
        let topic_id = self.topic_id();
        let Some(position) = self.positions.get_mut(&asked.partition) else { return };
        let records = data.records.clone().unwrap_or_default();
        if preferred.0 >= 0 {
            position.preferred = Some((preferred, until));
            self.retries.insert((until, asked.partition));
            out.history.push(HistoryEvent::Referred { partition: partition.clone(), replica: preferred });
        }
        position.failures = 0;
        position.end =
            if self.config.is_read_committed { data.last_stable_offset } else { data.high_watermark };
        if records.is_empty() {
            return self.record_caught_up(asked.partition, out);
        }
        let end = if self.library.is_librdkafka() { position.queue_end_with(&records) } else { None };
        let aborted =
            if self.library.behaviour().drops_aborted { aborted_in(data) } else { Default::default() };
        position.fetched.push_back(CompletedFetch { records, aborted, topic_id, end });
        self.update_prefetching(asked.partition);
        self.fetched.push_back(asked.partition);
        let limit = self.config.max_poll_records as usize;
        while !self.is_polled && !self.poll(limit, now, out).is_empty() {}
    }

    pub(super) fn record_caught_up(&mut self, number: i32, out: &mut Outputs) {
        let partition = self.topic_partition(number);
        let Some(position) = self.positions.get_mut(&number) else { return };
        let is_at_end = position.end >= 0 && position.offset >= position.end;
        if is_at_end && position.caught_up_at.replace(position.offset) != Some(position.offset) {
            out.history.push(HistoryEvent::CaughtUp { partition, offset: position.offset });
        }
    }

    fn complete_request(&mut self, number: i32) -> Option<&mut Position> {
        self.changed.insert(number);
        let position = self.positions.get_mut(&number)?;
        position.is_in_flight = false;
        Some(position)
    }

    /// Handles log truncation below the position (KIP-320) by moving the position back to the divergence
    /// offset. Without a reset policy, that is left to the application.
    fn handle_truncation(
        &mut self,
        asked: &RequestedPosition,
        epoch: LeaderEpoch,
        end: Offset,
        out: &mut Outputs,
    ) {
        if self.defects.has(Defect::ResetOnTruncation) {
            return self.reset(asked.partition);
        }
        let Some(position) = self.positions.get_mut(&asked.partition) else { return };
        let is_moved = end < position.offset;
        if is_moved && self.config.auto_offset_reset == OffsetReset::None {
            self.exception.get_or_insert(ClientError::LogTruncation);
            return position.transition_to(Stage::Stopped);
        }
        position.move_to(end.min(position.offset), epoch, Some(asked.leader));
        if is_moved && self.defects.has(Defect::NoFetchAfterTruncation) {
            position.transition_to(Stage::Stopped);
        }
        if is_moved {
            self.record_position(asked.partition, PositionReason::TruncationDetected, out);
        }
    }

    /// Resets a position that is out of range. Prefetched records are delivered first, and the error then
    /// recurs.
    fn reset_when_delivered(&mut self, number: i32) {
        match self.positions.get_mut(&number).filter(|position| !position.fetched.is_empty()) {
            Some(position) => position.prefetches = false,
            None => self.reset(number),
        }
    }

    fn reset(&mut self, number: i32) {
        let Some(position) = self.positions.get_mut(&number) else { return };
        if self.config.auto_offset_reset == OffsetReset::None {
            self.exception.get_or_insert(ClientError::OffsetOutOfRange);
            position.transition_to(Stage::Stopped);
        } else {
            position.transition_to(Stage::Reset(PositionReason::Reset));
        }
    }

    fn record_position(&self, number: i32, reason: PositionReason, out: &mut Outputs) {
        if let Some(position) = self.positions.get(&number) {
            let partition = self.topic_partition(number);
            out.history.push(HistoryEvent::Positioned { partition, offset: position.offset, reason });
        }
    }

    /// Handles a response without an offset. Metadata is refreshed whatever the error (`OffsetFetcherUtils`):
    /// a leader that does not know the epoch may belong to an earlier topic of the same name.
    fn on_offset_error(
        &mut self,
        number: i32,
        api: ApiKey,
        code: Option<i16>,
        now: Instant,
        out: &mut Outputs,
    ) {
        self.cluster.request_update();
        match code.and_then(ErrorCode::try_from_code) {
            Some(error) => self.on_error(number, api, error, now, out),
            None => self.back_off(number, now),
        }
    }

    fn reaction(&self, api: ApiKey, error: ErrorCode) -> Reaction {
        Reaction::of(self.library, ClientKind::Classic, api, error)
    }

    /// Handles the error of one partition. Unless it is fatal, the request is retried after the backoff.
    fn on_error(&mut self, number: i32, api: ApiKey, error: ErrorCode, now: Instant, out: &mut Outputs) {
        let reaction = self.reaction(api, error);
        if reaction.is_fatal {
            exit(error, out);
        } else if reaction.refreshes {
            self.clear_preferred_replica(number);
            self.cluster.request_update();
        }
        self.back_off(number, now);
    }

    pub(super) fn back_off(&mut self, number: i32, now: Instant) {
        if let Some(position) = self.positions.get_mut(&number) {
            position.failures = position.failures.saturating_add(1);
            position.retry_at = now + self.retry.after(position.failures, &mut self.rng);
            self.retries.insert((position.retry_at, number));
        }
    }
}
