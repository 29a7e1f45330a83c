//! The state of a streams group that is lost when its coordinator changes.

use std::sync::Arc;

use crate::collections::VecMap;
use crate::time::Instant;
use crate::wire::streams::{StreamsGroupHeartbeatRequest, TaskOffset};

/// The in-memory state of a streams group. It is not persisted, so the next coordinator starts without it.
#[derive(Debug, Default)]
pub(in crate::group) struct TransientState {
    /// The group's `__consumer_offsets` partition.
    pub coordinator_partition: i32,
    /// The end of the initial rebalance delay.
    pub initial_delay_until: Instant,
    /// The member that requested an application shutdown, if any.
    pub shutdown_by: Option<Arc<str>>,
    /// The endpoint information epoch, bumped when an interactive query endpoint or its partitions change.
    pub endpoint_epoch: i32,
    /// Each member's reported state store offsets and changelog end offsets.
    pub offsets: VecMap<Arc<str>, [Vec<TaskOffset>; 2]>,
}

impl TransientState {
    /// Records the member's shutdown request, if this heartbeat has one and it is the first.
    pub fn record_shutdown_request(&mut self, request: &StreamsGroupHeartbeatRequest) {
        if request.shutdown_application {
            self.shutdown_by.get_or_insert_with(|| request.member_id.clone());
        }
    }

    /// Records the shutdown request and the task offsets that a heartbeat reports.
    pub fn record_heartbeat(&mut self, request: &StreamsGroupHeartbeatRequest) {
        self.record_shutdown_request(request);
        for (n, reported) in [&request.task_offsets, &request.task_end_offsets].into_iter().enumerate() {
            if let Some(reported) = reported {
                self.offsets.entry(request.member_id.clone()).or_default()[n].clone_from(reported);
            }
        }
    }
}
